"""Runs the standard Kafka load generators against this broker and Apache Kafka, in turns, and prints the medians.

`kafka-producer-perf-test` and `kafka-consumer-perf-test` come from Kafka's jars, `rdkafka_performance` from librdkafka.
`kafka-producer-perf-test` and `broker bench produce` warm up with as many records as they measure;
`rdkafka_performance` and the consumers start cold."""

import argparse
import json
import pathlib
import statistics
import sys
from collections.abc import Callable
from functools import partial
from typing import Any

from loads import Failed, Loads, generators_seconds
from systems import (
    ApacheKafka,
    Ours,
    OursUnsynced,
    allow_files,
    peak_bytes,
    processor_seconds,
    touch_memory,
)

GENERATOR = "CPU time of the load generator"
"""The generator and the brokers share the machine, so this time is not available to the brokers."""

System = Ours | ApacheKafka
Figures = dict[tuple[str, str], float]
"""By name and unit."""


class Measured:
    """Figures of loads on one system, by name and unit: how fast, and who used the processors for it."""

    def __init__(self, system: System) -> None:
        self.system = system
        self.figures: Figures = {}

    def load(self, name: str, gigabytes: float, generate: Callable[[], dict[str, float]], written: float = 0) -> None:
        """Of so many gigabytes of records; brokers write that many."""
        touch_memory(self.system.directory / "touched", written)
        brokers, generators = processor_seconds(self.system.pids), generators_seconds()
        self.figures[name, "MB/s"] = generate()["megabytes_per_second"]
        brokers, generators = processor_seconds(self.system.pids) - brokers, generators_seconds() - generators
        self.figures[f"{name}: CPU time of all brokers", "s/GB"] = brokers / gigabytes
        self.figures[f"{name}: {GENERATOR}", "s/GB"] = generators / gigabytes


def full_speed(loads: Loads, system: System, nodes: int, scale: int) -> Figures:
    """Every load once, as fast as it goes: name, unit and figure of each."""
    measured = Measured(system)
    replicas = min(3, nodes)
    measured.figures["start to first response", "s"] = system.start()
    loads.make_topic(system, "warm", 3, replicas)
    loads.produce_by_java(system, "warm", 1024, "all", scale // 4)
    loads.produce_by_rdkafka(system, "warm", 1024, "1", scale // 2)
    for size, records in ((1024, scale), (100, scale * 4)):
        gigabytes = 2 * records * size / 1e9
        written = gigabytes * replicas
        for acks in ("1", "all"):
            what, topic = f"{size} B, acks={acks}", f"records-{size}-{acks}"
            loads.make_topic(system, topic, 1, replicas)
            java = partial(loads.produce_by_java, system, topic, size, acks, records)
            measured.load(f"produce {what}: kafka-producer-perf-test", gigabytes, java, written)
            rdkafka = partial(loads.produce_by_rdkafka, system, topic, size, acks, 2 * records)
            measured.load(f"produce {what}: rdkafka_performance", gigabytes, rdkafka, written)
            ours = partial(loads.produce_by_broker_bench, system, topic, size, acks, records)
            measured.load(f"produce {what}: broker bench", gigabytes, ours, written)
        for name, generate in (
            ("kafka-consumer-perf-test", loads.consume_by_java),
            ("rdkafka_performance", loads.consume_by_rdkafka),
            ("broker bench", loads.consume_by_broker_bench),
        ):
            consume = partial(generate, system, f"records-{size}-all", 6 * records)
            measured.load(f"consume {size} B: {name}", 3 * gigabytes, consume)
    measured.figures["peak memory of all brokers", "MB"] = peak_bytes(system.pids) / 1e6
    return measured.figures


def half_speed(loads: Loads, system: System, nodes: int, per_second: int, seconds: int) -> Figures:
    """Latencies of acknowledgement at a steady rate: half of what Kafka can do at most."""
    system.start()
    loads.make_topic(system, "steady", 1, min(3, nodes))
    figures: Figures = {}
    for name, generate in (
        ("kafka-producer-perf-test", loads.produce_by_java),
        ("broker bench", loads.produce_by_broker_bench),
    ):
        touch_memory(system.directory / "touched", 2 * per_second * seconds * 1024 * min(3, nodes) / 1e9)
        said = generate(system, "steady", 1024, "all", per_second * seconds, per_second)
        what = f"latency at {per_second} records/s, 1024 B, acks=all: {name}"
        figures.update({(f"{what}, {share}", "ms"): said[f"{share}_ms"] for share in ("p50", "p99", "p99.9")})
    return figures


def compared(make: dict[str, Callable[[int], System]], loads: Loads, nodes: int, rounds: int, scale: int) -> dict[tuple[str, str], dict[str, float]]:
    """Of each system the median of each figure: name and unit, to the systems' names, to the figure."""
    figures: dict[tuple[str, str], dict[str, list[float]]] = {}

    def one(name: str, load: Callable[[System], Figures]) -> None:
        system = make[name](nodes)
        try:
            for what, figure in load(system).items():
                figures.setdefault(what, {}).setdefault(name, []).append(figure)
        finally:
            system.stop()

    for number in range(rounds):
        for name in make:
            print(f"{nodes} nodes, round {number + 1} of {rounds}: {name}, maximum throughput", file=sys.stderr)
            one(name, lambda system: full_speed(loads, system, nodes, scale))
    most = figures["produce 1024 B, acks=all: kafka-producer-perf-test", "MB/s"][ApacheKafka.name]
    per_second = int(statistics.median(most) * 1024 * 1024 / 1024 / 2)
    for number in range(rounds):
        for name in make:
            print(f"{nodes} nodes, round {number + 1} of {rounds}: {name}, half of Kafka's throughput", file=sys.stderr)
            one(name, lambda system: half_speed(loads, system, nodes, per_second, seconds=10))
    return {what: {name: statistics.median(all_of) for name, all_of in by.items()} for what, by in figures.items()}


def table(nodes: int, figures: dict[tuple[str, str], dict[str, float]]) -> str:
    lines = [
        f"### {nodes} {'node' if nodes == 1 else 'nodes'}\n",
        "| | unit | Trial | Trial without fsync | Apache Kafka |",
        "|---|---|--:|--:|--:|",
    ]
    for (what, unit), by in figures.items():
        told = " | ".join(f"{by[name]:.3g}" for name in (Ours.name, OursUnsynced.name, ApacheKafka.name))
        lines.append(f"| {what} | {unit} | {told} |")
    return "\n".join(lines) + "\n"


def main() -> None:
    parser = argparse.ArgumentParser(prog="bench/run generators", description=__doc__)
    parser.add_argument("--home", type=pathlib.Path, required=True, help=argparse.SUPPRESS)
    parser.add_argument("--jars", type=pathlib.Path, required=True, help=argparse.SUPPRESS)
    parser.add_argument("--broker", required=True, help=argparse.SUPPRESS)
    parser.add_argument("--nodes", type=int, nargs="+", default=[1, 3], help="cluster sizes (default: 1 3)")
    parser.add_argument("--rounds", type=int, default=3, help="runs of each load on each system (default: 3)")
    parser.add_argument("--records", type=int, default=200_000, help="1 KiB records per half of a load; four times as many at 100 B")
    parser.add_argument("--json", action="store_true", help="print JSON instead of a table")
    chosen = parser.parse_args()
    allow_files()
    make: dict[str, Callable[[int], System]] = {
        Ours.name: lambda nodes: Ours(chosen.broker, chosen.home / "data-ours", nodes),
        OursUnsynced.name: lambda nodes: OursUnsynced(chosen.broker, chosen.home / "data-ours", nodes),
        ApacheKafka.name: lambda nodes: ApacheKafka(chosen.jars, chosen.home / "data-kafka", nodes),
    }
    loads = Loads(chosen.jars, str((chosen.home / "rdkafka_performance").resolve()), chosen.broker)
    try:
        results = {nodes: compared(make, loads, nodes, chosen.rounds, chosen.records) for nodes in chosen.nodes}
    except Failed as failed:
        sys.exit(f"the benchmark failed: {failed}")
    if chosen.json:
        rows: list[dict[str, Any]] = [
            {"nodes": nodes, "what": what, "unit": unit, **by} for nodes, figures in results.items() for (what, unit), by in figures.items()
        ]
        print(json.dumps({"rounds": chosen.rounds, "records": chosen.records, "figures": rows}, indent=1))
        return
    print("\n".join(table(nodes, figures) for nodes, figures in results.items()))


if __name__ == "__main__":
    main()
