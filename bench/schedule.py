"""The order of a run: start the clusters of one size, warm up each, then measure them in alternating rounds."""

import contextlib
import dataclasses
import itertools
import pathlib
import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TypeVar

import limits
import rules
from client import Failed
from results import JAVA_CLIENTS, MACHINE, Results, Sample, WarmUp
from rows import HALF_PEAK, JAVA, KAFKA, KAFKA_SYNCED, MEMORY, PEAK, RECORD_BYTES, SYNCING, SYSTEMS, TRIAL, Kind, Row, counted, named
from testbed import Testbed, Tools

WATCHED = ("p1", "p100", "txn-rdkafka-1", "txn-java-10")
"""The rows whose rates must be level. The other rows take turns between their windows."""
WARM_UP_RATE_MAX = 20_000
"""Records per second of the latency rows during a warm-up."""
WARM_UP_PARTITIONS_MAX = 100
"""With more, creating and deleting the topic would take most of the warm-up."""
JAVA_WARM_UP_SECONDS = (15, 30)
"""The minimum and the cap for the load generator's JVM, which has already run in the warm-up of every cluster."""
PROBE_SECONDS = 0.3
BUSY_LOADS_MAX = 10
"""A run for publication stops after this many loads in a row on a busy machine."""

Value = TypeVar("Value")


@dataclass(frozen=True)
class Plan:
    systems: Sequence[str]
    rounds: int
    seconds: int
    warm_up_seconds_min: int
    """For Kafka. Trial needs only the windows of the level rule."""
    warm_up_seconds_max: int
    is_for_publication: bool


def half_of(megabytes_per_second: float) -> int:
    """In records per second."""
    return max(1, round(megabytes_per_second * 1e6 / RECORD_BYTES / 2))


class Schedule:
    def __init__(self, plan: Plan, tools: Tools, results: Results, path: pathlib.Path) -> None:
        self.plan, self.tools, self.results, self.path = plan, tools, results, path
        self.run = len(results.runs) - 1
        self.began = time.monotonic()
        self.busy_loads = 0

    def log(self, message: str) -> None:
        minutes, seconds = divmod(int(time.monotonic() - self.began), 60)
        print(f"{minutes:2}:{seconds:02} {message}", file=sys.stderr, flush=True)

    def measure(self, nodes: int, rows: Sequence[Row]) -> None:
        if MEMORY in rows and TRIAL in self.plan.systems:
            self.measure_memory(nodes)
        if HALF_PEAK in rows and PEAK not in rows and not all(self.half_peak(nodes, system) for system in self.plan.systems):
            rows = [PEAK, *rows]
        if not (rows := [row for row in rows if row != MEMORY]):
            return
        with contextlib.ExitStack() as stack:
            testbeds = []
            for system in self.plan.systems:
                testbed = Testbed(system, nodes, self.tools)
                stack.callback(testbed.system.stop)
                self.start(testbed, nodes, rows)
                if system == self.plan.systems[-1]:
                    self.warm_up_java(testbed, nodes, rows)
                testbed.suspend()
                testbeds.append(testbed)
            for number in range(self.plan.rounds):
                self.measure_limits(nodes, rows)
                self.round(number, testbeds, nodes, [row for row in rows if row != HALF_PEAK])
            # This row's rate depends on all rounds of Kafka's peak.
            for number in range(self.plan.rounds if HALF_PEAK in rows else 0):
                self.round(number, testbeds, nodes, [HALF_PEAK])

    def start(self, testbed: Testbed, nodes: int, rows: Sequence[Row]) -> None:
        self.log(f"{counted(nodes, 'node')}: starting {SYSTEMS[testbed.name]}")
        warm_up = WarmUp(self.run, nodes, testbed.name, testbed.system.start())
        seconds_min = self.plan.warm_up_seconds_min if testbed.name in (KAFKA, KAFKA_SYNCED) else 0
        self.warm_up(testbed, warm_up, rows, (seconds_min, self.plan.warm_up_seconds_max))

    def warm_up_java(self, testbed: Testbed, nodes: int, rows: Sequence[Row]) -> None:
        rows = [row for row in rows if row.client == JAVA and row.kind != Kind.TRANSACTIONS]
        if rows and self.plan.warm_up_seconds_max and not any(each.run == self.run and each.system == JAVA_CLIENTS for each in self.results.warm_ups):
            self.log("warming up the Java clients")
            self.warm_up(testbed, WarmUp(self.run, nodes, JAVA_CLIENTS), [*rows, named("java-p1")], JAVA_WARM_UP_SECONDS)

    def warm_up(self, testbed: Testbed, warm_up: WarmUp, rows: Sequence[Row], seconds: tuple[int, int]) -> None:
        """Runs windows until the watched rates are level, within the minimum and the cap of `seconds`."""
        rows = [row for row in rows if row.partitions <= WARM_UP_PARTITIONS_MAX and not row.seconds]
        watched = [row for row in rows if row.name in WATCHED] or [row for row in rows if row.is_more_better][:1] or [PEAK]
        # Latency first: no other load makes the broker serve a waiting consumer.
        others = itertools.cycle(sorted((row for row in rows if row not in watched), key=lambda row: row.kind != Kind.LATENCY))
        began = time.monotonic()
        self.results.warm_ups.append(warm_up)
        while warm_up.seconds < seconds[1] and not (warm_up.is_level and warm_up.seconds >= seconds[0]):
            for row in watched:
                rate = self.retrying(testbed, row, partial(testbed.exercise, row))
                warm_up.windows.setdefault(row.name, []).append((time.monotonic() - began, rate))
            if other := next(others, None):
                if other.kind == Kind.LATENCY:
                    # A cold JVM needs a minute for a second's records at a rate that a warm one keeps up with.
                    peaks = [windows[-1][1] for name, windows in warm_up.windows.items() if named(name).kind == Kind.PRODUCE]
                    other = dataclasses.replace(other, rate=min(half_of(min(peaks, default=1.0)), WARM_UP_RATE_MAX))
                self.retrying(testbed, other, partial(testbed.exercise, other))
            warm_up.seconds = time.monotonic() - began
            warm_up.is_level = all(rules.is_level([rate for _, rate in windows]) for windows in warm_up.windows.values())
            rates = ", ".join(f"{name} {windows[-1][1]:.0f}" for name, windows in warm_up.windows.items())
            self.log(f"  warm-up, {warm_up.seconds:.0f} s: {rates}{' (level)' if warm_up.is_level else ''}")
            self.results.save(self.path)

    def round(self, number: int, testbeds: Sequence[Testbed], nodes: int, rows: Sequence[Row]) -> None:
        # Each round starts with another system.
        first = number % len(testbeds)
        for testbed in [*testbeds[first:], *testbeds[:first]] if rows else []:
            self.log(f"{counted(nodes, 'node')}, round {number + 1} of {self.plan.rounds}: {SYSTEMS[testbed.name]}")
            testbed.resume()
            for row in rows:
                self.measure_row(testbed, nodes, row)
            testbed.suspend()

    def measure_row(self, testbed: Testbed, nodes: int, row: Row) -> None:
        if row == HALF_PEAK:
            if not (rate := self.half_peak(nodes, testbed.name)):
                self.log(f"  {row.name}: skipped, because Kafka's peak has not been measured")
                return
            row = dataclasses.replace(row, rate=rate)
        # A p99 needs more records than a rate does.
        seconds = self.plan.seconds if row.is_more_better else self.plan.seconds * 3 // 2
        figures = self.retrying(testbed, row, partial(testbed.measure, row, seconds))
        self.record(nodes, testbed.name, row, figures)
        is_busy = rules.is_busy([figures["others_share"]])
        cores = f"brokers {figures['broker_cores']:.2f} cores, generator {figures['generator_cores']:.2f}"
        self.log(f"  {row.name}: {figures['value']:,.1f} {row.unit}; {cores}; others {figures['others_share']:.0%}{' (busy)' if is_busy else ''}")
        self.busy_loads = self.busy_loads + 1 if is_busy else 0
        if self.plan.is_for_publication and self.busy_loads >= BUSY_LOADS_MAX:
            raise Failed(f"the machine was busy during the last {BUSY_LOADS_MAX} loads; stop the other processes and run again")

    def half_peak(self, nodes: int, system: str) -> int | None:
        """Records per second: half of what Kafka reached at the durability of `system`."""
        peak = self.results.median(nodes, KAFKA_SYNCED if system in SYNCING else KAFKA, PEAK)
        return None if peak is None else half_of(peak)

    def retrying(self, testbed: Testbed, row: Row, load: Callable[[], Value]) -> Value:
        """Repeats a failed load once, so that one timeout does not cost the whole run. The tables mention it."""
        try:
            return load()
        except Failed as failed:
            testbed.check_brokers()
            self.log(f"  {row.name} failed, and is repeated once: {failed}")
            self.results.runs[self.run].retries.append(f"{row.name} on {testbed.name}")
            return load()

    def measure_limits(self, nodes: int, rows: Sequence[Row]) -> None:
        self.log(f"{counted(nodes, 'node')}: limits of the disk and of loopback")
        for row, figures in limits.measure(rows, self.tools.directory / "limits", min(3, nodes), PROBE_SECONDS).items():
            self.record(nodes, MACHINE, row, figures)

    def measure_memory(self, nodes: int) -> None:
        self.log(f"{counted(nodes, 'node')}: {MEMORY.label}")
        testbed = Testbed(TRIAL, nodes, self.tools)
        try:
            testbed.system.start()
            figures = testbed.measure_memory(MEMORY)
        finally:
            testbed.system.stop()
        self.record(nodes, TRIAL, MEMORY, figures)
        self.log(f"  {MEMORY.name}: {figures['value']:.0f} {MEMORY.unit}")

    def record(self, nodes: int, system: str, row: Row, figures: dict[str, float]) -> None:
        self.results.add(Sample(self.run, nodes, system, row.name, figures))
        self.results.save(self.path)
