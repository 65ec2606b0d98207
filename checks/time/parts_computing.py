"""Parts that keep a CPU busy."""

import hashlib
import os
import select
import threading
import time

from plan import Step

BLOCK = bytes(16384)
BLOCKS_PER_SECOND = 30_000
"""About what one core does. The amount of work is the same on every machine."""
BURSTS = 50
PAUSE_SECONDS = 0.0002


def work(seconds: float) -> None:
    # The CPU time of MD5 varies little with what else the core runs.
    for _ in range(round(seconds * BLOCKS_PER_SECOND)):
        hashlib.md5(BLOCK, usedforsecurity=False)


def compute_long(step: Step) -> None:
    work(step.seconds)


def compute_and_sleep(step: Step) -> None:
    for _ in range(BURSTS):
        work(step.seconds / BURSTS)
        time.sleep(PAUSE_SECONDS)


def compute_and_poll(step: Step) -> None:
    for _ in range(BURSTS * step.pieces):
        work(step.seconds / BURSTS / step.pieces)
        select.select([], [], [], 0)
        time.monotonic()


def poll_clock(step: Step) -> None:
    deadline = time.monotonic() + step.seconds
    while time.monotonic() < deadline:
        pass


def poll_pipe(step: Step) -> None:
    reader, writer = os.pipe()
    threading.Timer(step.seconds, os.close, [writer]).start()
    while not select.select([reader], [], [], 0)[0]:
        pass
    os.close(reader)
