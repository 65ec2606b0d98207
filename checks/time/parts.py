"""The table of parts. A part takes `Step.seconds`, or raises TimeoutError after `Step.timeout`, or asserts what it expects of a clock."""

from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum, auto

import parts_calling as calling
import parts_computing as computing
import parts_timing as timing
from plan import Step


class Kind(Enum):
    WAITING = auto()
    POLLING = auto()
    OUTSIDE = auto()
    """Waits for a service that runs in real time."""
    COMPUTING = auto()


@dataclass(frozen=True)
class Part:
    run: Callable[[Step], None]
    kind: Kind
    prepare: Callable[[], object] = lambda: None
    """Runs once at the start, and is not measured."""
    has_timeout: bool = False
    needs_main_thread: bool = False
    follows_outside_clock: bool = False
    """That clock runs ahead while the simulation is slower than real time, so the part may end early."""
    seconds_range: tuple[float, float] = (0.2, 0.4)
    sleep_seconds: float = 0
    """What a computing part takes besides its CPU time."""


BRIEF = (0.12, 0.16)
PARTS = {
    part.run.__name__: part
    for part in [
        Part(calling.tls_new, Kind.OUTSIDE, calling.tls_context, has_timeout=True),
        Part(calling.tls_kept_alive, Kind.OUTSIDE, calling.tls_context, has_timeout=True),
        Part(calling.tls_chunked, Kind.OUTSIDE, calling.tls_context, has_timeout=True),
        Part(calling.http_chunked, Kind.OUTSIDE, has_timeout=True),
        Part(calling.http_short_calls, Kind.OUTSIDE),
        Part(calling.poll_job, Kind.OUTSIDE, follows_outside_clock=True),
        Part(calling.asyncio_calls, Kind.OUTSIDE, has_timeout=True),
        Part(calling.rcvtimeo_call, Kind.OUTSIDE, has_timeout=True),
        Part(calling.postgres_sleep, Kind.OUTSIDE, calling.database),
        Part(calling.postgres_short_calls, Kind.OUTSIDE, calling.database),
        Part(calling.own_server, Kind.WAITING, calling.child_server, has_timeout=True),
        Part(calling.subprocess_sleep, Kind.WAITING, has_timeout=True),
        Part(calling.timeout_command, Kind.WAITING, has_timeout=True),
        Part(computing.compute_long, Kind.COMPUTING, seconds_range=(0.12, 0.3)),
        Part(computing.compute_and_sleep, Kind.COMPUTING, seconds_range=BRIEF, sleep_seconds=computing.BURSTS * computing.PAUSE_SECONDS),
        Part(computing.compute_and_poll, Kind.COMPUTING, seconds_range=BRIEF),
        Part(computing.poll_clock, Kind.POLLING, seconds_range=BRIEF),
        Part(computing.poll_pipe, Kind.POLLING, seconds_range=BRIEF),
        Part(timing.threads, Kind.WAITING, has_timeout=True),
        Part(timing.asyncio_sleep, Kind.WAITING, has_timeout=True),
        Part(timing.timerfd, Kind.WAITING),
        Part(timing.setitimer, Kind.WAITING, needs_main_thread=True),
        Part(timing.alarm, Kind.WAITING, needs_main_thread=True, seconds_range=(1, 1)),
        Part(timing.timer_create, Kind.WAITING, needs_main_thread=True),
        Part(timing.rcvtimeo_expires, Kind.WAITING),
        Part(timing.ignored_signals, Kind.WAITING, needs_main_thread=True),
        Part(timing.file_times, Kind.WAITING),
        Part(timing.os_times, Kind.WAITING),
        Part(timing.unique_names, Kind.WAITING),
    ]
}
