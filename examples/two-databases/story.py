"""Two applications consume one topic, each into its own database. One is changed and replays the topic while the other
keeps running.

Each part is a separate process. Both databases are kept for inspection.
"""

import argparse
import shutil
import sqlite3
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack, closing
from itertools import pairwise
from pathlib import Path

HERE = Path(__file__).parent
PATIENCE = 60.0
Row = tuple[float, float, int, str]


class Story:
    def __init__(self, broker: str, out: Path, address: str, every: float, processes: ExitStack) -> None:
        self.broker, self.out, self.address, self.every, self.processes = broker, out, address, every, processes

    def start(self, name: str, *command: str) -> subprocess.Popen[bytes]:
        with (self.out / f"{name}.log").open("ab") as log:
            process = subprocess.Popen(command, stdout=log, stderr=log)
        self.processes.callback(stop, process)
        return process

    def python(self, name: str, program: str, *arguments: str) -> subprocess.Popen[bytes]:
        return self.start(name, sys.executable, str(HERE / program), "--bootstrap", self.address, *arguments)

    def application(self, name: str, rule: str) -> subprocess.Popen[bytes]:
        return self.python(name, "application.py", "--group", name, "--database", str(self.database(name)), "--rule", rule)

    def database(self, name: str) -> Path:
        return self.out / f"{name}.db"

    def ask(self, *arguments: str) -> str:
        command = [self.broker, *arguments, "--bootstrap", self.address]
        told = subprocess.run(command, capture_output=True, text=True, check=False)
        if told.returncode != 0:
            sys.exit(told.stderr)
        return told.stdout

    def rows(self, name: str) -> list[Row]:
        path = self.database(name)
        if not path.exists():
            return []
        with closing(sqlite3.connect(path)) as database:
            if not database.execute("SELECT 1 FROM sqlite_master WHERE name = 'readings'").fetchone():
                return []
            return database.execute("SELECT at, celsius, alarm, rule FROM readings ORDER BY partition, place").fetchall()

    def until(self, what: str, holds: Callable[[], bool], readings: int = 0) -> None:
        deadline = time.monotonic() + PATIENCE + readings * self.every
        while not holds():
            if deadline < time.monotonic():
                sys.exit(f"timed out waiting for {what}; see the logs in {self.out}")
            time.sleep(0.1)


def stop(process: subprocess.Popen[bytes]) -> None:
    process.terminate()
    process.wait()


def tell(story: Story) -> None:
    story.start("broker", story.broker, "serve", "--listen", story.address, "--data", str(story.out / "data"))
    story.until("the broker", lambda: "\nready: " in "\n" + (story.out / "broker.log").read_text())
    story.ask("topic", "create", "metrics")
    story.python("sensor", "sensor.py", "--every", str(story.every))
    story.application("production", "peak")
    candidate = story.application("candidate", "peak")
    print(f"A sensor sends a reading every {story.every:g} s; two applications, production and candidate, each fill their own database.", flush=True)
    story.until("the first readings", lambda: min(len(story.rows("production")), len(story.rows("candidate"))) >= 5, 5)

    stop(candidate)
    before = len(story.rows("candidate"))
    print(f"After {before} readings the candidate is stopped. The sensor keeps producing, so its lag grows:", flush=True)
    story.until("more readings", lambda: len(story.rows("production")) >= before + 3, 4)
    print(story.ask("group", "describe", "candidate"))

    print("The candidate gets a new alarm rule. Its offsets are reset to the earliest, so it replays the topic:", flush=True)
    print(story.ask("group", "reset", "candidate", "--to", "earliest", "--execute"))
    story.application("candidate", "mean")

    def has_caught_up() -> bool:
        candidate, production = story.rows("candidate"), story.rows("production")
        return len(production) <= len(candidate) and all(rule == "mean" for *_, rule in candidate)

    story.until("the candidate's replay", has_caught_up, 2)
    production = story.rows("production")
    candidate_rows = story.rows("candidate")[: len(production)]
    if [row[:2] for row in production] != [row[:2] for row in candidate_rows]:
        sys.exit("the databases do not have the same readings")
    gap = max(after[0] - before[0] for before, after in pairwise(production))
    alarms = [sum(alarm for _, _, alarm, _ in rows) for rows in (production, candidate_rows)]
    print(f"Both databases have the same {len(production)} readings; production has {alarms[0]} alarms, the candidate {alarms[1]} with its new rule.")
    print(f"The sensor was not affected: at most {gap:.1f} s between two readings.")
    print(f"To inspect a database: sqlite3 {story.database('candidate')} 'SELECT * FROM readings'")


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__)
    arguments.add_argument("--broker", required=True)
    arguments.add_argument("--out", type=Path, default=Path("runs/two-databases"))
    arguments.add_argument("--listen", default="127.0.0.1:19092")
    arguments.add_argument("--every", type=float, default=3.0, metavar="SECONDS")
    options = arguments.parse_args()
    shutil.rmtree(options.out, ignore_errors=True)
    options.out.mkdir(parents=True)
    with ExitStack() as processes:
        tell(Story(options.broker, options.out, options.listen, options.every, processes))


if __name__ == "__main__":
    main()
