"""Measures how close `trial why` comes to the statement that a mutant has changed."""

import json
import os
import subprocess
import tempfile
from pathlib import Path

from simulations import Simulation, simulate

NEAR = 10
"""The distance in events that counts as pointing at the mutant."""


def explain(trial: Path, simulation: Simulation, mutant: int) -> tuple[str, str]:
    """`near`, `far`, `unknown` or `no run`, and details."""
    with tempfile.TemporaryDirectory() as folder:
        simulate(trial, simulation, mutant, report=folder)
        if not Path(folder, "run.jsonl").exists():
            return "no run", "the failure leaves no saved run"
        why = json.loads(subprocess.check_output([trial, "why", folder, "--no-forks", "--json"], env=os.environ | {"MUTANT": str(mutant)}))
    near = {event for acted in why["planted_checks"] for event in range(acted - NEAR, acted + NEAR + 1)}
    chance = sum(0 <= event <= why["failed_at"] for event in near) / (why["failed_at"] + 1)
    result = "unknown" if not why["has_suspect"] else "near" if why["cause"] in near else "far"
    return result, f"{chance:.0%} of all events are near"
