"""What a generated application does, and what it logs."""

import json
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path

RECORDS = 3
"""Each record repeats every step, so this is also the number of measurements."""


class Mistake(StrEnum):
    NONE = "correct"
    SHORT_TIMEOUT = "short-timeout"
    SHORT_DEADLINE = "short-deadline"
    OVERRUN = "overrun"
    HANG = "hang"


@dataclass(frozen=True)
class Step:
    """One use of a part. Times are in seconds."""

    part: str
    seconds: float
    pieces: int
    """The number of chunks, threads or ticks, for the parts that have them."""
    in_thread: bool
    timeout: float = 10


@dataclass(frozen=True)
class Plan:
    seed: int
    mistake: Mistake
    steps: list[Step]
    """The mistake is in the last one."""

    @staticmethod
    def read(file: Path) -> "Plan":
        fields = json.loads(file.read_text())
        return Plan(fields["seed"], Mistake(fields["mistake"]), [Step(**step) for step in fields["steps"]])


@dataclass(frozen=True)
class Measurement:
    record: int
    part: str
    seconds: float
    cpu_seconds: float
    timed_out: bool
    error: str
