"""Measures the throughput of a share group on this broker and on Apache Kafka. docs/results.md has the method."""

import argparse
import contextlib
import pathlib
import statistics
import subprocess
import sys
import time
from typing import NamedTuple

import machine
from systems import ApacheKafkaSynced, Ours, allow_files

BUSY_SHARE_MAX = 0.1


class Load(NamedTuple):
    workers: int
    mode: str
    records: int


LOADS = [Load(workers, mode, records) for mode, records in [("batch_optimized", 500), ("record_limit", 1)] for workers in (1, 50)]
System = Ours | ApacheKafkaSynced


def command(clients: "subprocess.Popen[str]", *words: object) -> float:
    assert clients.stdin and clients.stdout
    print(*words, file=clients.stdin, flush=True)
    return float(clients.stdout.readline() or sys.exit("error: the Java clients have failed"))


def start(arguments: argparse.Namespace, stack: contextlib.ExitStack) -> list[System]:
    settings = {
        "share.coordinator.state.topic.replication.factor": arguments.nodes,
        "share.coordinator.state.topic.min.isr": min(2, arguments.nodes),
        # So that assignments are stable before a measurement begins.
        "group.share.heartbeat.interval.ms": 500,
        "group.share.min.heartbeat.interval.ms": 500,
    }
    systems: list[System] = []
    for kind, program in (Ours, arguments.broker), (ApacheKafkaSynced, arguments.jars):
        system = kind(program, arguments.home / f"queues-{len(systems)}", arguments.nodes, settings)
        stack.callback(system.stop)
        system.start()
        systems.append(system)
    return systems


def measure(arguments: argparse.Namespace, systems: list[System], clients: "subprocess.Popen[str]") -> dict[Load, list[list[float]]]:
    def run(system: System, load: Load, phase: str) -> float:
        rate = command(clients, "work", system.bootstrap, *load, arguments.seconds)
        print(f"{phase}: {system.name}, {load}: {rate:,.0f} records/s", file=sys.stderr)
        return rate

    for system in systems:
        command(clients, "fill", system.bootstrap)
        # Only a JVM needs more than one pass.
        warm_at = time.monotonic() + (1 if isinstance(system, Ours) else arguments.warm_up)
        while time.monotonic() < warm_at:
            for load in LOADS:
                run(system, load, "warm-up")
    rates: dict[Load, list[list[float]]] = {load: [[], []] for load in LOADS}
    for number in range(arguments.rounds):
        for load in LOADS:
            for place in (1, 0) if number % 2 else (0, 1):
                rates[load][place].append(run(systems[place], load, f"round {number + 1}"))
    return rates


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    for supplied in "--home", "--jars", "--broker":
        parser.add_argument(supplied, required=True, type=pathlib.Path, help=argparse.SUPPRESS)
    parser.add_argument("--nodes", type=int, choices=[1, 3], default=1)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=5, help="of each measurement")
    parser.add_argument("--warm-up", type=int, default=330, help="the least seconds of load before Kafka is measured")
    arguments = parser.parse_args()
    if min(arguments.rounds, arguments.seconds) < 1:
        parser.error("--rounds and --seconds must be at least 1")
    if machine.busy_share(2) > BUSY_SHARE_MAX:
        sys.exit("error: the machine is busy; stop other work first")
    allow_files()
    java = ["java", "-Xms2g", "-Xmx2g", "-XX:+UseParallelGC", "-cp", f"{arguments.home}/classes:{arguments.jars}/*", "ShareWorkers"]
    with contextlib.ExitStack() as stack:
        systems = start(arguments, stack)
        clients = stack.enter_context(subprocess.Popen(java, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        rates = measure(arguments, systems, clients)
    print(f"{machine.description()}\n\n| records per poll | workers | Trial | Apache Kafka | ratio |\n|--:|--:|--:|--:|--:|")
    for load, (ours, kafka) in rates.items():
        cells = " | ".join(f"{statistics.median(each):,.0f} ({min(each):,.0f} to {max(each):,.0f})" for each in (ours, kafka))
        print(f"| {load.records} | {load.workers} | {cells} | {statistics.median(ours) / statistics.median(kafka):.2f} |")


if __name__ == "__main__":
    main()
