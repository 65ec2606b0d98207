"""The measurements of one or more runs, saved as results.json, and whether they may be published."""

import json
import pathlib
import statistics
from dataclasses import asdict, dataclass, field

import rules
from rows import MEMORY, PEAK, SYSTEMS, Row, counted, in_order

MACHINE = "machine"
"""Takes the place of a system in the samples of the machine's limits."""
JAVA_CLIENTS = "java-clients"
"""Takes the place of a system in the warm-up of the load generator's JVM."""
WINDOW_SECONDS_MIN = 2


@dataclass
class Run:
    """One invocation of bench/run."""

    date: str
    machine: str
    versions: dict[str, str]
    command: str
    seconds: int
    warm_up_seconds_min: int
    retries: list[str] = field(default_factory=list)


@dataclass
class Sample:
    """One round of one row on one system."""

    run: int
    nodes: int
    system: str
    row: str
    figures: dict[str, float]
    """`value` in the row's unit; `median` (ms) and `rate` (records/s) of a latency; `cpu` (s/GB) and `memory` (MB) of the brokers;
    `broker_cores`, `generator_cores` and `others_share`. For `MACHINE`, the keys of `limits.measure`."""


@dataclass
class WarmUp:
    run: int
    nodes: int
    system: str
    start_seconds: float = 0.0
    """From starting the brokers to their first response."""
    seconds: float = 0.0
    is_level: bool = False
    windows: dict[str, list[tuple[float, float]]] = field(default_factory=dict)
    """By row: the seconds since the warm-up began, and the rate."""


@dataclass
class Results:
    runs: list[Run] = field(default_factory=list)
    samples: list[Sample] = field(default_factory=list)
    warm_ups: list[WarmUp] = field(default_factory=list)

    @staticmethod
    def read(path: pathlib.Path) -> "Results":
        data = json.loads(path.read_text())
        return Results(
            [Run(**each) for each in data["runs"]], [Sample(**each) for each in data["samples"]], [WarmUp(**each) for each in data["warm_ups"]]
        )

    def to_json(self) -> str:
        return json.dumps(asdict(self), indent=1)

    def save(self, path: pathlib.Path) -> None:
        partial = path.with_suffix(".partial")
        partial.write_text(self.to_json())
        partial.replace(path)

    def add(self, sample: Sample) -> None:
        """Adds a round, and drops the rounds that earlier runs have of the same row and system."""
        key = (sample.nodes, sample.system, sample.row)
        self.samples = [each for each in self.samples if each.run == sample.run or (each.nodes, each.system, each.row) != key]
        self.samples.append(sample)

    def of(self, nodes: int, system: str, row: Row) -> list[Sample]:
        return [each for each in self.samples if (each.nodes, each.system, each.row) == (nodes, system, row.name)]

    def rounds(self, nodes: int, system: str, row: Row, figure: str = "value") -> list[float]:
        return [each.figures[figure] for each in self.of(nodes, system, row) if figure in each.figures]

    def median(self, nodes: int, system: str, row: Row, figure: str = "value") -> float | None:
        rounds = self.rounds(nodes, system, row, figure)
        return statistics.median(rounds) if rounds else None

    def sizes(self) -> list[int]:
        return sorted({each.nodes for each in self.samples})

    def rows(self, nodes: int) -> list[Row]:
        return in_order([each.row for each in self.samples if each.nodes == nodes and each.system != MACHINE])

    def current_warm_ups(self) -> list[WarmUp]:
        """Those that preceded a sample that has not been replaced."""
        used = {(each.run, each.nodes) for each in self.samples if each.row != MEMORY.name}
        return [each for each in self.warm_ups if (each.run, each.nodes) in used]

    def was_level(self, nodes: int, system: str, row: Row) -> bool:
        runs = {each.run for each in self.of(nodes, system, row)}
        return all(each.is_level for each in self.warm_ups if each.run in runs and (each.nodes, each.system) == (nodes, system))

    def obstacles(self) -> list[str]:
        """Why these results may not be published, each with the command that fixes it. Empty if they may."""
        found = [] if PEAK in self.rows(1) else ["The single node has not been measured: bench/run --write --merge --nodes 1"]
        for nodes in self.sizes():
            problems = {row.name: problem for row in self.rows(nodes) if (problem := self.problem(nodes, row))}
            found += [f"{counted(nodes, 'node')}, {name}: {problem}" for name, problem in problems.items()]
            if problems:
                found.append(f"Measure these rows again on an idle machine: bench/run --write --merge --nodes {nodes} --only {' '.join(problems)}")
        return found

    def problem(self, nodes: int, row: Row) -> str | None:
        if row == MEMORY:
            return None
        samples = [self.of(nodes, system, row) for system in SYSTEMS]
        if min(map(len, samples)) < rules.ROUNDS_MIN:
            return f"each of the four systems needs {rules.ROUNDS_MIN} rounds"
        if len({each.run for rounds in samples for each in rounds}) > 1:
            return "the systems were measured in different runs"
        run = self.runs[samples[0][0].run]
        if run.warm_up_seconds_min < rules.JVM_WARM_UP_SECONDS_MIN or run.seconds < WINDOW_SECONDS_MIN:
            return "the warm-up or the windows were too short"
        # The systems take turns, so a busy machine shows in Kafka's rounds too. Steal in Trial's rounds alone comes from the
        # hypervisor's work on Trial's own writes, and only lowers Trial's figure.
        for title, share in self.disturbed(nodes, row).items():
            if title.startswith("Kafka") or share > 2 * rules.OTHERS_SHARE_MAX:
                return f"other processes and steal took {share:.0%} of the CPU while measuring {title}"
        return None

    def disturbed(self, nodes: int, row: Row) -> dict[str, float]:
        """The share of other processes and steal by the title of each system for which it was above the limit."""
        shares = {title: self.rounds(nodes, system, row, "others_share") for system, title in SYSTEMS.items()}
        return {title: statistics.mean(rounds) for title, rounds in shares.items() if rounds and rules.is_busy(rounds)}
