#!/usr/bin/env python3
"""Tests a sample of the mutants that cargo-mutants makes of `roles` and `storage`, with short simulations only.

It works on a copy of the checkout. docs/mutants.md has the method and the results.
"""

import argparse
import hashlib
import json
import os
import subprocess
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from explanations import explain
from simulations import simulate, simulations, test
from switches import MODULE, Mutant, Position, mutant_at, switch

ROOT = Path(__file__).resolve().parents[2]
CRATES = ["roles", "storage"]
TOOL_VERSION = "27.1.0"
EXCLUDED = ["inspect.rs", "old_index_files.rs", "stocktaking.rs", "audit.rs", "fields.rs", "omission.rs"]
"""The first two serve `broker log dump` and upgrades, which are not simulated. The others are parts of the harness."""


def list_mutants(work: Path) -> list[Mutant]:
    tool = work / "bin/cargo-mutants"
    if not tool.exists():
        subprocess.run(["cargo", "install", "--debug", "--locked", "--root", work, f"cargo-mutants@{TOOL_VERSION}"], check=True)
    options = [f"--package={crate}" for crate in CRATES] + [f"--exclude={file}" for file in EXCLUDED]
    listed = json.loads(subprocess.check_output([tool, "mutants", "--list", "--json", *options], cwd=ROOT))

    def span(of: Any) -> tuple[Position, Position]:
        start, end = of["span"]["start"], of["span"]["end"]
        return (start["line"], start["column"]), (end["line"], end["column"])

    # A constant cannot be switched at run time.
    in_functions = enumerate(one for one in listed if one["function"])
    return [Mutant(number, one["name"], one["file"], span(one["function"]), span(one), one["replacement"]) for number, one in in_functions]


def copy_checkout(tree: Path, mutants: list[Mutant]) -> None:
    """Leaves unchanged files alone, so that cargo does not build them again."""
    for name in subprocess.check_output(["git", "ls-files", "-co", "--exclude-standard"], cwd=ROOT, text=True).splitlines():
        source, copy = ROOT / name, tree / name
        if not source.is_file():
            continue
        content = source.read_bytes()
        if of_file := [mutant for mutant in mutants if mutant.file == name]:
            content = switch(content.decode(), of_file).encode()
        if name in [f"broker/{crate}/src/lib.rs" for crate in CRATES]:
            content += MODULE.encode()
        if not copy.exists() or copy.read_bytes() != content:
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.write_bytes(content)
        copy.chmod(source.stat().st_mode)


def build(work: Path, mutants: list[Mutant]) -> list[Mutant]:
    """Builds `trial` with the mutants that compile, and returns those."""
    tree = work / "tree"
    command = ["cargo", "build", "--release", "-p", "trial", "--keep-going", "--quiet", "--message-format=json", f"--target-dir={work}"]
    while True:
        copy_checkout(tree, mutants)
        built = subprocess.run(command, cwd=tree, capture_output=True, text=True, check=False)
        if built.returncode == 0:
            return mutants
        messages = [json.loads(line).get("message", {}) for line in built.stdout.splitlines()]
        errors = [message for message in messages if message.get("level") == "error"]
        places = [(tree / span["file_name"], span["line_start"]) for error in errors for span in error["spans"] if span["is_primary"]]
        unviable = {mutant_at(file.read_text(), line) for file, line in places if file.exists()} - {None}
        if not unviable:
            sys.exit("".join(error["rendered"] for error in errors) + built.stderr)
        mutants = [mutant for mutant in mutants if mutant.number not in unviable]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--sample", type=int, default=1, help="the seed that selects the mutants")
    parser.add_argument("--size", type=int, default=120, help="the number of mutants, including those that do not compile")
    parser.add_argument("--seconds", type=int, default=20, help="how long each mutant is tested with scenarios, on one core")
    parser.add_argument("--also", action="append", default=[], metavar="TEXT", help="add the mutants whose name has this text")
    parser.add_argument("--why", action="store_true", help="also measure `trial why` on each failure; see docs/debugging.md")
    parser.add_argument("--jobs", type=int, default=os.cpu_count())
    parser.add_argument("--work", type=Path, default=ROOT / "target/mutants", metavar="DIR", help="the folder for the copy and its build")
    arguments = parser.parse_args()
    if min(arguments.size + 1, arguments.seconds, arguments.jobs) < 1:
        parser.error("--seconds and --jobs must be at least 1, and --size at least 0")
    work = arguments.work.resolve()

    listed = list_mutants(work)
    sample = sorted(listed, key=lambda mutant: hashlib.sha256(f"{arguments.sample} {mutant.name}".encode()).digest())[: arguments.size]
    sample += [mutant for mutant in listed if mutant not in sample and any(text in mutant.name for text in arguments.also)]
    print(f"building {len(sample)} of {len(listed)} mutants", file=sys.stderr)
    viable = build(work, sample)
    trial, suite = work / "release/trial", simulations(work / "tree")
    print(f"{len(viable)} compile; running {len(suite)} simulations without a mutant", file=sys.stderr)
    outcomes: Counter[str] = Counter()
    with ThreadPoolExecutor(arguments.jobs) as pool:
        baseline = list(pool.map(lambda simulation: (simulation, simulate(trial, simulation, None)), suite))
        if failures := [f"{simulation.name} fails without a mutant: {result.failure}" for simulation, result in baseline if result.failure]:
            sys.exit("\n".join(failures))
        for mutant, (catcher, details) in zip(
            viable, pool.map(lambda one: test(trial, one.number, baseline, arguments.seconds), viable), strict=True
        ):
            outcome = "caught" if catcher else "survived"
            outcomes[outcome] += 1
            if catcher and arguments.why:
                accuracy, note = explain(trial, catcher, mutant.number)
                outcomes[accuracy] += 1
                details += f"\n{'':8} trial why: {accuracy}; {note}"
            print(f"{outcome:8} {mutant.name}\n{'':8} MUTANT={mutant.number}; {details}", flush=True)
    print(f"{outcomes['caught']} caught, {outcomes['survived']} survived, {len(sample) - len(viable)} do not compile")
    if arguments.why:
        print("trial why:", ", ".join(f"{outcomes[accuracy]} {accuracy}" for accuracy in ("near", "far", "unknown", "no run")))


if __name__ == "__main__":
    main()
