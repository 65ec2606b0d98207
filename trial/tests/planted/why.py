#!/usr/bin/env python3
"""Measures how close `trial why` comes to the check of a planted bug. docs/debugging.md has the results.

It takes every Nth bug of scenarios_by_bug.rs, saves the first run of its scenario that fails, and asks `trial why`.
"""

import argparse
import json
import re
import subprocess
import tempfile
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
NEAR = 10
"""The distance in events that counts as pointing at a check."""


def bugs() -> list[tuple[str, str, int]]:
    """Each bug's name, its scenario, and the number of seeds within which it fails."""
    names = dict(re.findall(r'(\w+) = "([a-z-]+)", had:', (ROOT / "broker/model/src/bug.rs").read_text()))
    listed = re.findall(r'told\(\s*Bug::(\w+),\s*"([a-z0-9-]+)",\s*(\d+)', Path(__file__).with_name("scenarios_by_bug.rs").read_text())
    return [(names[variant], scenario, int(seeds)) for variant, scenario, seeds in listed]


def failed_run(trial: str, bug: str, scenario: str, seeds: int, folder: Path) -> Path:
    for seed in range(1, seeds + 1):
        command = [trial, "run", scenario, "--seed", str(seed), "--plant", bug, "--report", str(folder), "--json"]
        if subprocess.run(command, capture_output=True, check=False).returncode == 1:
            return folder / f"{scenario}-{seed}"
    raise SystemExit(f"{scenario} does not fail with {bug}")


def distance(event: int, checks: list[int]) -> float:
    return min((abs(event - check) for check in checks), default=float("inf"))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--trial", default=str(ROOT / "target/release/trial"))
    parser.add_argument("--every", type=int, default=10, metavar="N")
    parser.add_argument("--first", type=int, default=0, metavar="I")
    arguments = parser.parse_args()
    print(f"{'bug':34} {'seconds':>7} {'cause':>7} {'failure':>7} {'chance':>7}")
    for bug, scenario, seeds in bugs()[arguments.first :: arguments.every]:
        with tempfile.TemporaryDirectory() as folder:
            run = failed_run(arguments.trial, bug, scenario, seeds, Path(folder))
            began = time.monotonic()
            why = json.loads(subprocess.run([arguments.trial, "why", str(run), "--json"], stdout=subprocess.PIPE, check=True).stdout)
        checks, last = why["planted_checks"], why["failed_at"]
        # Some checks are passed so often that any event is near one.
        near = {event for check in checks for event in range(check - NEAR, check + NEAR + 1) if 0 <= event <= last}
        cause, failure = distance(why["cause"], checks), distance(last, checks)
        print(f"{bug:34} {time.monotonic() - began:7.0f} {cause:7} {failure:7} {len(near) / (last + 1):7.0%}", flush=True)


if __name__ == "__main__":
    main()
