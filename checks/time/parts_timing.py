"""Parts that wait for a timer or read a clock. They call libc where Python has no wrapper, or would hide EINTR."""

import asyncio
import ctypes
import os
import queue
import select
import signal
import socket
import struct
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from parts_calling import receive
from plan import Step

LIBC = ctypes.CDLL(None, use_errno=True)
COARSE_CLOCK_ERROR_SECONDS = 0.05
"""File times and `times` advance in ticks of up to 10 ms, and a tick can be late."""


def libc(function: str, *arguments: object) -> int:
    result: int = getattr(LIBC, function)(*arguments)
    assert result >= 0, f"{function}: {os.strerror(ctypes.get_errno())}"
    return result


def timespec(seconds: float) -> bytes:
    return struct.pack("ll", *divmod(round(seconds * 1e9), 10**9))


def threads(step: Step) -> None:
    """Each thread waits for the one before it."""
    queues = [queue.Queue[None]() for _ in range(step.pieces + 1)]

    def relay(index: int) -> None:
        queues[index].get()
        time.sleep(step.seconds / step.pieces)
        queues[index + 1].put(None)

    for index in range(step.pieces):
        threading.Thread(target=relay, args=[index], daemon=True).start()
    queues[0].put(None)
    try:
        queues[-1].get(timeout=step.timeout)
    except queue.Empty as error:
        raise TimeoutError from error


def asyncio_sleep(step: Step) -> None:
    async def tick() -> None:
        for _ in range(step.pieces):
            await asyncio.sleep(step.seconds / step.pieces)

    asyncio.run(asyncio.wait_for(tick(), step.timeout))


def timerfd(step: Step) -> None:
    with open(libc("timerfd_create", time.CLOCK_MONOTONIC, 0), "rb", buffering=0) as timer:
        period = timespec(step.seconds / step.pieces)
        libc("timerfd_settime", timer.fileno(), 0, period + period, None)
        ticks = 0
        while ticks < step.pieces:
            ticks += struct.unpack("Q", timer.read(8))[0]


@contextmanager
def sleep_until_sigalrm(step: Step) -> Iterator[None]:
    """The body sets the timer."""

    def interrupt(*_: object) -> None:
        raise InterruptedError

    signal.signal(signal.SIGALRM, interrupt)
    with suppress(InterruptedError):
        yield
        time.sleep(step.timeout)
        raise TimeoutError


def setitimer(step: Step) -> None:
    with sleep_until_sigalrm(step):
        signal.setitimer(signal.ITIMER_REAL, step.seconds)


def alarm(step: Step) -> None:
    with sleep_until_sigalrm(step):
        signal.alarm(round(step.seconds))


def timer_create(step: Step) -> None:
    timer = ctypes.c_void_p()
    libc("timer_create", time.CLOCK_MONOTONIC, None, ctypes.byref(timer))
    with sleep_until_sigalrm(step):
        libc("timer_settime", timer, 0, timespec(0) + timespec(step.seconds), None)
    libc("timer_delete", timer)


def rcvtimeo_expires(step: Step) -> None:
    listening, silent = socket.socketpair()
    with listening, silent, suppress(TimeoutError):
        receive(listening, step.seconds)


def ignored_signals(step: Step) -> None:
    """Three waits each get SIGUSR1, which is set to be ignored, and SIGWINCH, which is ignored by default."""
    signal.signal(signal.SIGUSR1, signal.SIG_IGN)
    script = f"sleep {step.seconds} & for _ in 1 2 3; do sleep {step.seconds * 0.2}; kill -USR1 $PPID; kill -WINCH $PPID; done; wait"
    event = ctypes.create_string_buffer(16)
    with select.epoll() as epoll, subprocess.Popen(["sh", "-c", script], stdout=subprocess.PIPE) as child:
        assert child.stdout
        epoll.register(child.stdout, select.EPOLLIN)
        libc("nanosleep", timespec(step.seconds * 0.3), None)
        libc("epoll_wait", epoll.fileno(), event, 1, round(step.seconds * 0.25 * 1000))
        libc("epoll_wait", epoll.fileno(), event, 1, -1)


def offset_range(clock: Callable[[], float]) -> tuple[float, float]:
    """The least and the most by which a clock is ahead of the wall clock. A busy machine only widens the range."""
    before, value, after = time.time(), clock(), time.time()
    return value - after, value - before


def file_times(step: Step) -> None:
    file = Path(os.environ["TRIAL_STATE_DIR"], "heartbeat")

    def write() -> float:
        file.write_text("alive")
        return file.stat().st_mtime

    def touch() -> float:
        file.touch()
        return file.stat().st_mtime

    for change in (write, touch):
        least, most = offset_range(change)
        assert max(least, -most) <= COARSE_CLOCK_ERROR_SECONDS, f"after a {change.__name__}, the file's time is off by {most:+.3f} s"
        modified = file.stat().st_mtime
        time.sleep(step.seconds / 2)
        drift = file.stat().st_mtime - modified
        assert drift == 0, f"the time of an unchanged file moved by {drift:+.6f} s"


def os_times(step: Step) -> None:
    least_before, most_before = offset_range(lambda: os.times().elapsed)
    time.sleep(step.seconds)
    least, most = offset_range(lambda: os.times().elapsed)
    drift = max(least - most_before, least_before - most)
    assert drift <= COARSE_CLOCK_ERROR_SECONDS, f"os.times drifted from the wall clock by {drift:.3f} s"


def unique_names(step: Step) -> None:
    for _ in range(step.pieces):
        names = [f"order-{time.time_ns()}" for _ in range(100)]
        assert len(set(names)) == len(names), f"{len(names)} reads of the clock gave {len(set(names))} different names"
        time.sleep(step.seconds / step.pieces)
