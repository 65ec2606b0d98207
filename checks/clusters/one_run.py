"""Runs `trial run --json`, and reads what it prints."""

import json
import pathlib
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass

ROOT = pathlib.Path(__file__).resolve().parents[2]
# What is printed for a scenario that needs the simulator, and for one with timeouts that the binary refuses as unsafe.
REFUSALS = ["cannot run on a real cluster", "too large for replica.lag.time.max.ms"]


@dataclass(frozen=True)
class Result:
    """One run. `problems` is empty if it went as the scenario expects."""

    problems: Sequence[str]
    violated: Sequence[str] = ()
    acknowledged: int = 0
    lost: int = 0
    seconds_without_writes: float = 0.0
    is_lower_bound: bool = False
    is_refused: bool = False


def run(trial: pathlib.Path, scenario: str, flags: Sequence[str]) -> Result:
    """Runs the first seed of a scenario. A run that cannot start has its error as its only problem."""
    done = subprocess.run([trial, "run", scenario, "--json", *flags], capture_output=True, text=True, check=False)
    if done.returncode not in (0, 1):
        error = " ".join(done.stderr.replace("│", " ").split())
        return Result([error], is_refused=any(refusal in error for refusal in REFUSALS))
    printed = json.loads(done.stdout)

    def total(kind: str) -> int:
        return sum(finding["amount"] for finding in printed["findings"] if finding["kind"] == kind)

    return Result(
        problems=printed["disappointments"],
        violated=[verdict["name"] for verdict in printed["promises"] if verdict["verdict"] == "broken"],
        acknowledged=printed["acknowledged"],
        lost=total("lost"),
        seconds_without_writes=total("unavailable") / 1000,
        is_lower_bound=any("no writes for at least" in finding["what"] for finding in printed["findings"]),
    )
