#!/usr/bin/env python3
"""Measures how close `trial why` comes to the check of a planted bug. docs/debugging.md has the results.

Each bug is planted in its scenario of scenarios_by_bug.rs, or else in random scenarios, and the first run that fails is explained.
"""

import argparse
import json
import re
import subprocess
import tempfile
import time
import tomllib
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
NEAR = 10
"""The distance in events that counts as pointing at a check."""
RANDOM_SEEDS_MAX = 20


def bugs() -> list[tuple[str, str | None, int]]:
    """Each bug's name, and either its scenario and the number of seeds within which it fails, or its first random seed."""
    names = dict(re.findall(r'(\w+) = "([a-z-]+)", had:', (ROOT / "broker/model/src/bug.rs").read_text()))
    listed = re.findall(r'told\(\s*Bug::(\w+),\s*"([a-z0-9-]+)",\s*(\d+)', Path(__file__).with_name("scenarios_by_bug.rs").read_text())
    pinned = tomllib.loads((ROOT / "trial/hunt.toml").read_text())["seeds"]
    in_files = [(names[variant], scenario, int(seeds)) for variant, scenario, seeds in listed]
    return in_files + [(name, None, pinned.get(name, 1)) for name in names.values() if all(name != one[0] for one in in_files)]


def failed_run(trial: str, bug: str, scenario: str | None, seeds: int, folder: Path) -> Path | None:
    if scenario is None:
        options = ["--from", str(seeds), "--seeds", str(RANDOM_SEEDS_MAX), "--until-first", "--no-shrink", "--jobs", "1"]
        subprocess.run([trial, "fuzz", "--plant", bug, "--out", folder, *options], capture_output=True, check=False)
        for drawn in folder.glob("*/drawn.toml"):
            subprocess.run([trial, "run", drawn, "--plant", bug, "--report", folder], capture_output=True, check=False)
        return next((file.parent for file in folder.glob("*/run.jsonl")), None)
    for seed in range(1, seeds + 1):
        command = [trial, "run", scenario, "--seed", str(seed), "--plant", bug, "--json"]
        ran = subprocess.run(command, capture_output=True, check=False)
        # Another seed than its own may miss the scenario's goals, with or without the bug.
        if ran.returncode == 1 and any(not why.startswith("never reached") for why in json.loads(ran.stdout)["disappointments"]):
            subprocess.run([*command, "--report", folder], capture_output=True, check=False)
            return folder / f"{scenario}-{seed}"
    return None


def distance(event: int, checks: list[int]) -> float:
    return min((abs(event - check) for check in checks), default=float("inf"))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--trial", default=str(ROOT / "target/release/trial"))
    parser.add_argument("--every", type=int, default=1, metavar="N", help="take every Nth bug")
    parser.add_argument("--first", type=int, default=0, metavar="I", help="start with the Ith, counted from 0")
    parser.add_argument("--no-forks", action="store_true", help="only trace each failure back")
    arguments = parser.parse_args()
    print(f"{'bug':34} {'seconds':>7} {'cause':>7} {'trigger':>7} {'failure':>7} {'chance':>7}")
    hits = []
    for bug, scenario, seeds in bugs()[arguments.first :: arguments.every]:
        with tempfile.TemporaryDirectory() as folder:
            if not (run := failed_run(arguments.trial, bug, scenario, seeds, Path(folder))):
                print(f"{bug:34} no run failed", flush=True)
                continue
            began = time.monotonic()
            why = json.loads(subprocess.check_output([arguments.trial, "why", run, "--json", *["--no-forks"] * arguments.no_forks]))
        checks, last = why["planted_checks"], why["failed_at"]
        # Some checks are passed so often that any event is near one.
        chance = len({event for check in checks for event in range(check - NEAR, check + NEAR + 1) if 0 <= event <= last}) / (last + 1)
        cause, failure = distance(why["cause"], checks), distance(last, checks)
        trigger = "timeout" if why["is_out_of_time"] else "-" if why["trigger"] is None else distance(why["trigger"], checks)
        print(f"{bug:34} {time.monotonic() - began:7.0f} {cause:7} {trigger:>7} {failure:7} {chance:7.0%}", flush=True)
        hits.append((cause <= NEAR, failure <= NEAR, chance))
    causes, failures, expected = (sum(hit[column] for hit in hits) for column in range(3))
    print(f"of {len(hits)}, within {NEAR} events: {causes} causes, {failures} failures, {expected:.0f} random events")


if __name__ == "__main__":
    main()
