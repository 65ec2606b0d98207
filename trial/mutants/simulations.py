"""The tests of a mutant: scenario files, random scenarios and Kafka's recorded programs, all in the simulator."""

import json
import os
import re
import subprocess
import tempfile
import time
import tomllib
from collections import Counter
from dataclasses import dataclass, field, replace
from itertools import accumulate
from pathlib import Path

RANDOM_SEEDS = 30
RUN_SECONDS_MAX = 40
RUN_KIB_MAX = 12 << 20
GOALS = ("never reached", "this scenario expects a violation")


@dataclass
class Simulation:
    name: str
    input: dict[str, str] | Path
    """A scenario as `trial worker` takes it, or a file for `trial conform`."""
    seed: int = 1


@dataclass
class Result:
    failure: str | None = None
    missed_goals: set[str] = field(default_factory=set)
    digest: str = ""
    seconds: float = 0
    reached: Counter[int] = field(default_factory=Counter)
    """By mutant, the binary logarithm of how often the run passed its statement."""


def simulations(tree: Path) -> list[Simulation]:
    texts = {path.stem: path.read_text() for path in sorted(tree.glob("scenarios/*/*.toml"))}
    return [
        *(Simulation(name, {"file": text}, tomllib.loads(text).get("seed", 1)) for name, text in texts.items()),
        *(Simulation(f"random seed {seed}", {"random": "standard"}, seed) for seed in range(1, RANDOM_SEEDS + 1)),
        *(Simulation(path.name, path) for path in sorted(tree.glob("trial/conform/recorded/*.jsonl"))),
    ]


def simulate(trial: Path, simulation: Simulation, mutant: int | None, report: str | None = None) -> Result:
    if isinstance(simulation.input, Path):
        arguments, job = ["conform", str(simulation.input), "--jobs=1"], ""
    else:
        request = {"seed": simulation.seed, "what": simulation.input, "source": simulation.name, "report": report}
        arguments, job = ["worker"], json.dumps({"run": request})
    # A mutant may allocate in an endless loop.
    command = ["sh", "-c", f'ulimit -v {RUN_KIB_MAX}; exec "$0" "$@"', str(trial), *arguments]
    environment, began = os.environ | {"MUTANT": str(mutant)}, time.monotonic()
    try:
        with tempfile.TemporaryDirectory() as folder:
            ran = subprocess.run(
                command, input=job, cwd=folder, env=environment, capture_output=True, text=True, timeout=RUN_SECONDS_MAX, check=False
            )
    except subprocess.TimeoutExpired:
        return Result("the run does not end")
    result = Result(seconds=time.monotonic() - began, reached=Counter(map(int, re.findall(r"reached mutant (\d+)", ran.stderr))))
    if ran.returncode:
        result.failure = f"trial {arguments[0]} ended with status {ran.returncode}"
    elif job:
        run = json.loads(ran.stdout)
        reasons = [reason["promise"] or details for reason, details in run["reasons"]]
        result.digest, result.missed_goals = run["digest"], {reason for reason in reasons if reason.startswith(GOALS)}
        result.failure = next((reason for reason in reasons if reason not in result.missed_goals), None)
    return result


def confirmed_goal(trial: Path, simulation: Simulation, mutant: int, goals: set[str]) -> str | None:
    """Any change of timing can make a run miss a goal. It counts if three more seeds miss it, and only with the mutant."""
    for seed in range(simulation.seed + 1, simulation.seed + 4):
        if goals:
            other = replace(simulation, seed=seed)
            goals = (goals & simulate(trial, other, mutant).missed_goals) - simulate(trial, other, None).missed_goals
    return min(goals, default=None)


def test(trial: Path, mutant: int, baseline: list[tuple[Simulation, Result]], seconds: int) -> tuple[Simulation | None, str]:
    """The simulation that catches the mutant, if any, and details. Short scenarios that reach the mutant often come first."""
    reaching = [pair for pair in baseline if pair[1].reached[mutant]]
    programs = [pair for pair in reaching if isinstance(pair[0].input, Path)]
    scenarios = sorted((pair for pair in reaching if pair not in programs), key=lambda pair: pair[1].seconds ** 2 / 2 ** pair[1].reached[mutant])
    starts = accumulate((result.seconds for _, result in scenarios), initial=0.0)
    scenarios = [pair for pair, start in zip(scenarios, starts, strict=False) if start < seconds]
    changed = 0
    for simulation, unmutated in scenarios + programs:
        result = simulate(trial, simulation, mutant)
        if failure := result.failure or confirmed_goal(trial, simulation, mutant, result.missed_goals):
            return simulation, f"{simulation.name}: {failure}"
        changed += result.digest != unmutated.digest
    return None, f"{changed} of {len(scenarios)} scenarios changed their digest" if reaching else "no simulation reaches it"
