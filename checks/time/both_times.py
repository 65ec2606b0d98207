"""Generates small Kafka applications, and checks that simulated and real time give the same verdicts and durations."""

import argparse
import os
import shlex
import shutil
import signal
import sys
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import outcome
from durations import Deviation, deviations
from generate import ROUND, generate
from parts import PARTS
from plan import Measurement, Plan
from slow_server import serve
from temporary_postgres import postgres

from checks.clients.certificates import Authority


@dataclass(frozen=True)
class Comparison:
    problems: list[str]
    deviations: list[Deviation]


@contextmanager
def outside_services() -> Iterator[None]:
    """The applications inherit the variables that point to these services."""
    with tempfile.TemporaryDirectory(prefix="trial-time-") as folder:
        authority = Authority(Path(folder))
        with serve() as http_port, serve(authority.keystore("service")) as tls_port, postgres():
            os.environ.update(HTTP_PORT=str(http_port), TLS_PORT=str(tls_port), TRUSTSTORE=str(authority.truststore))
            yield


def compare(arguments: argparse.Namespace, plan: Plan, folder: Path) -> Comparison:
    problems: list[str] = []
    measurements: dict[str, list[Measurement]] = {"simulated": [], "real": []}

    def run(clock: str, name: str) -> list[Deviation]:
        result = outcome.run(arguments.trial.resolve(), plan, clock, folder / name)
        problems.extend(f"{name}: {problem}" for problem in result.problems)
        measurements[clock] += [one for one in result.measurements if not one.error]
        return deviations(plan, measurements["simulated"], measurements["real"], arguments.time)

    for clock in measurements if arguments.time == "both" else [arguments.time]:
        found = run(clock, clock)
    # A busy machine may have delayed every real measurement of a step.
    if not problems and measurements["real"] and any(one.share_of_bound > 1 for one in found):
        found = run("real", "real-again")
    return Comparison(problems + [f"{one.part}: {one}" for one in found if one.share_of_bound > 1], found)


def check(arguments: argparse.Namespace, seed: int) -> Comparison:
    plan = generate(seed, [name for name in PARTS if not arguments.only or name in arguments.only])
    folder = arguments.out / f"seed-{seed}"
    shutil.rmtree(folder, ignore_errors=True)
    comparison = compare(arguments, plan, folder)
    lines = [f"{'FAILED' if comparison.problems else 'ok    '} seed {seed}, {plan.mistake}: {' '.join(step.part for step in plan.steps)}"]
    if comparison.problems:
        only = ["--only", *arguments.only] if arguments.only else []
        again = ["checks/time/run", str(arguments.trial), "--from", str(seed), "--seeds", "1", "--time", arguments.time, *only]
        lines += [*comparison.problems, f"files: {folder}", f"rerun: {shlex.join(again)}"]
    else:
        shutil.rmtree(folder)
    # One write, so that the reports of two threads do not interleave.
    print("\n         ".join(lines) + "\n", end="", flush=True)
    return comparison


def summarize(comparisons: list[Comparison]) -> None:
    print("\nworst deviation of each part:")
    for name in PARTS:
        if own := [one for comparison in comparisons for one in comparison.deviations if one.part == name]:
            worst = max(own, key=lambda one: one.share_of_bound)
            print(f"  {name:<21} {worst} (seed {worst.seed})")
    print(f"{sum(not one.problems for one in comparisons)} of {len(comparisons)} applications show no difference")


def main() -> None:
    parser = argparse.ArgumentParser(prog="checks/time/run", description=__doc__)
    parser.add_argument("trial", type=Path, help="the path of the trial binary")
    parser.add_argument("--from", dest="first", metavar="SEED", type=int, default=0, help="the first seed")
    parser.add_argument("--seeds", type=int, default=len(ROUND), help="the number of applications")
    parser.add_argument("--jobs", type=int, default=10, help="how many applications run at once")
    parser.add_argument("--time", choices=["simulated", "real", "both"], default="both")
    parser.add_argument("--only", nargs="+", metavar="PART", choices=PARTS, help="use only these parts: %(choices)s")
    parser.add_argument("--out", type=Path, default=Path("runs/time"), help="the folder for applications that show a difference")
    arguments = parser.parse_args()
    if not shutil.which(arguments.trial.resolve()):
        parser.error(f"{arguments.trial} is not a program: give the path of the trial binary")
    if arguments.first < 0 or arguments.seeds < 1 or arguments.jobs < 1:
        parser.error("--from must be at least 0, and --seeds and --jobs at least 1")
    # Unwind on SIGTERM too, so that PostgreSQL is stopped.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    with outside_services(), ThreadPoolExecutor(arguments.jobs) as pool:
        comparisons = list(pool.map(lambda seed: check(arguments, seed), range(arguments.first, arguments.first + arguments.seeds)))
    summarize(comparisons)
    sys.exit(any(one.problems for one in comparisons))


if __name__ == "__main__":
    main()
