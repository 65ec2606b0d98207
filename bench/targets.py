"""The speed targets, and the figure that each is judged by."""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

import rules
from results import MACHINE, Results
from rows import DEFAULTS, HALF_PEAK, MEMORY, SYNCED, TRIAL, UNSYNCED, Pair, Row, named


@dataclass(frozen=True)
class Figure:
    value: float
    is_noise: bool = False


@dataclass(frozen=True)
class Target:
    title: str
    case: str
    figure: Callable[[Results, int], Figure | None]
    """For a cluster size. None if it was not measured."""
    is_met: Callable[[Figure], bool]
    unit: str = ""


def ratio(pair: Pair, row: Row, name: str, results: Results, nodes: int) -> Figure | None:
    """Trial's median divided by Kafka's."""
    trial, kafka = (results.median(nodes, system, row, name) for system in (pair.trial, pair.kafka))
    if trial is None or not kafka:
        return None
    rounds = [results.rounds(nodes, system, row, name) for system in (pair.trial, pair.kafka)]
    return Figure(trial / kafka, min(map(len, rounds)) >= rules.ROUNDS_MIN and rules.is_noise(*rounds))


def percent_of_disk(row: Row, results: Results, nodes: int) -> Figure | None:
    trial, disk = results.median(nodes, TRIAL, row), results.median(nodes, MACHINE, row, "synced")
    return Figure(100 * trial / disk) if trial is not None and disk else None


def memory(results: Results, nodes: int) -> Figure | None:
    megabytes = results.median(nodes, TRIAL, MEMORY)
    return None if megabytes is None else Figure(megabytes)


def at_least(bound: float) -> Callable[[Figure], bool]:
    return lambda figure: figure.value >= bound and not figure.is_noise


def at_most(bound: float) -> Callable[[Figure], bool]:
    return lambda figure: figure.value <= bound and not figure.is_noise


PARTITIONS = [named(name) for name in ("p1", "p100", "p1000")]
BIG_BATCHES = named("big-batches")
TRANSACTIONS = [named(name) for name in ("txn-rdkafka-1", "txn-java-10")]
SAME_DURABILITY = (SYNCED, UNSYNCED)
TARGETS = [
    *(
        Target("defaults: at least Kafka's throughput", row.label, partial(ratio, DEFAULTS, row, "value"), lambda figure: figure.value >= 1)
        for row in [*PARTITIONS, named("java-p100")]
    ),
    Target("both synced: 10 times Kafka's throughput", PARTITIONS[1].label, partial(ratio, SYNCED, PARTITIONS[1], "value"), at_least(10)),
    *(Target("neither synced: a third of Kafka's CPU per GB", row.label, partial(ratio, UNSYNCED, row, "cpu"), at_most(1 / 3)) for row in PARTITIONS),
    *(
        Target("small batches, synced: 40% of the disk's limit", row.label, partial(percent_of_disk, row), at_least(40), "%")
        for row in [*PARTITIONS, named("producers-32")]
    ),
    Target("large batches, synced: 70% of the disk's limit", BIG_BATCHES.label, partial(percent_of_disk, BIG_BATCHES), at_least(70), "%"),
    *(
        Target("a third of Kafka's p99, at half of its peak", pair.title.lower(), partial(ratio, pair, HALF_PEAK, "value"), at_most(1 / 3))
        for pair in SAME_DURABILITY
    ),
    *(
        Target(
            "5 times Kafka's transactions per second",
            f"{pair.title.lower()}, {row.label.removeprefix('transactions, ')}",
            partial(ratio, pair, row, "value"),
            at_least(5),
        )
        for pair in SAME_DURABILITY
        for row in TRANSACTIONS
    ),
    Target("under 150 MB of memory", "10,000 partitions", memory, lambda figure: figure.value < 150, " MB"),
]
