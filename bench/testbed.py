"""One cluster under test: runs the load of a row on it, cleans up afterwards, and is suspended while other clusters are measured."""

import contextlib
import itertools
import os
import pathlib
import signal
import statistics
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import generators
import machine
import systems
import transactions
from client import TIMEOUT_SECONDS, Client, Failed
from confluent_kafka import KafkaException
from generators import RAMP_SECONDS, JavaClients, Transfer
from rows import JAVA, KAFKA, KAFKA_SYNCED, LIBRDKAFKA, MIB, RECORD_BYTES, TRIAL, TRIAL_OS, Kind, Row

DAY_MS = 86_400_000
SETTINGS = {
    # A suspended cluster must not fence a broker, elect a controller or shrink an ISR when it resumes.
    "broker.session.timeout.ms": DAY_MS,
    "controller.quorum.fetch.timeout.ms": DAY_MS,
    "replica.lag.time.max.ms": DAY_MS,
    # A deleted topic must be off the disk before the next load starts.
    "log.segment.delete.delay.ms": 100,
    "log.retention.check.interval.ms": 5000,
}
KAFKA_SETTINGS = {**SETTINGS, "log.initial.task.delay.ms": 100}
"""By default Kafka deletes no files in its first 30 s."""

TOUCHED_GIGABYTES_MAX = 5.0
IDLE_CORES_MAX = 0.25
IDLE_WAIT_SECONDS_MAX = 3.0
MEMORY_TOPIC_PARTITIONS = 1000

Figures = dict[str, float]
"""`value` is the row's figure, in the row's unit. `results.Sample` describes the other keys."""


@dataclass(frozen=True)
class Tools:
    broker: str
    jars: pathlib.Path
    rdkafka_performance: pathlib.Path
    java: JavaClients
    directory: pathlib.Path
    """Holds the data of all clusters."""
    backlog_records: int
    tls: systems.Tls | None = None


class Testbed:
    def __init__(self, name: str, nodes: int, tools: Tools) -> None:
        self.name, self.tools, self.replicas = name, tools, min(3, nodes)
        self.system: systems.Ours | systems.ApacheKafka
        if name in (TRIAL, TRIAL_OS):
            trial = systems.Ours if name == TRIAL else systems.OursUnsynced
            self.system = trial(tools.broker, tools.directory / name, nodes, SETTINGS, tools.tls)
        else:
            kafka = {KAFKA: systems.ApacheKafka, KAFKA_SYNCED: systems.ApacheKafkaSynced}[name]
            self.system = kafka(tools.jars, tools.directory / name, nodes, KAFKA_SETTINGS, tools.tls)
        self.client = Client(tools.broker, self.system.bootstrap, tools.tls.client_options if tools.tls else ())
        self.numbers = itertools.count()
        self.lasting_topics: set[str] = set()
        self.written: dict[str, float] = {}
        """Gigabytes per second of window that each row wrote the last time."""

    def suspend(self) -> None:
        self.settle()
        for pid in self.system.pids:
            os.kill(pid, signal.SIGSTOP)

    def resume(self) -> None:
        for pid in self.system.pids:
            os.kill(pid, signal.SIGCONT)
        # Overdue timers fire, and replicas reconnect after a backoff of a second.
        time.sleep(0.2 if self.replicas == 1 else 1.2)

    def check_brokers(self) -> None:
        """Ends the run if a broker has exited."""
        for node, pid in enumerate(self.system.pids, 1):
            if end := os.waitid(os.P_PID, pid, os.WEXITED | os.WNOHANG | os.WNOWAIT):
                how = "with code" if end.si_code == os.CLD_EXITED else "on signal"
                log = (self.system.directory / f"broker-{node}" / "log.txt").read_text(errors="replace")
                raise SystemExit(f"error: broker {node} of {self.name} has exited {how} {end.si_status}. The end of its log:\n{log[-2000:]}")

    def settle(self) -> None:
        """Waits until deleted topics are off the disk, no page is dirty and the brokers are idle."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while any(self.system.directory.glob("*/data/load-*")):
            if deadline < time.monotonic():
                raise Failed(f"{self.name} did not delete its topics within {TIMEOUT_SECONDS:g} s")
            time.sleep(0.05)
        os.sync()
        self.wait_until_idle()

    def wait_until_idle(self) -> None:
        deadline = time.monotonic() + IDLE_WAIT_SECONDS_MAX
        while time.monotonic() < deadline:
            used = systems.processor_seconds(self.system.pids)
            time.sleep(0.1)
            if systems.processor_seconds(self.system.pids) - used <= 0.1 * IDLE_CORES_MAX:
                return

    def exercise(self, row: Row) -> float:
        """A warm-up window of one second, without the waits around a measurement."""
        with self.topic_for(row) as topic:
            return self.load(row, topic, 1)["value"]

    def measure(self, row: Row, seconds: int) -> Figures:
        with self.topic_for(row) as topic:
            self.prepare(row, seconds)
            pids = self.system.pids
            systems.forget_peak(pids)
            others, brokers, generator = machine.others_seconds(), systems.processor_seconds(pids), self.generator_seconds()
            began = time.monotonic()
            figures = self.load(row, topic, seconds)
            took = time.monotonic() - began
            self.check_brokers()
            figures["generator_cores"] = (self.generator_seconds() - generator) / took
            figures["broker_cores"] = (systems.processor_seconds(pids) - brokers) / took
            figures["others_share"] = max(0.0, machine.others_seconds() - others) / took / machine.CORES
            figures["memory"] = systems.peak_bytes(pids) / 1e6
            if gigabytes := figures.pop("gigabytes", 0.0):
                # Work that the brokers deferred belongs to this load.
                self.wait_until_idle()
                figures["cpu"] = (systems.processor_seconds(pids) - brokers) / gigabytes
        self.settle()
        return figures

    def measure_memory(self, row: Row) -> Figures:
        """Peak memory of a new cluster that creates the partitions and takes about two batches in each."""
        for number in range(row.partitions // MEMORY_TOPIC_PARTITIONS):
            topic, records = f"memory-{number}", 2 * MEMORY_TOPIC_PARTITIONS * row.batch_bytes // RECORD_BYTES
            self.client.make_topic(topic, MEMORY_TOPIC_PARTITIONS, self.replicas)
            self.client.bench("produce", topic, "--size", str(RECORD_BYTES), "--records", str(records))
        return {"value": systems.peak_bytes(self.system.pids) / 1e6}

    def generator_seconds(self) -> float:
        """The CPU time of this process, its finished children and the Java clients."""
        return sum(os.times()[:4]) + systems.processor_seconds(self.tools.java.pids)

    @contextlib.contextmanager
    def topic_for(self, row: Row) -> Iterator[str]:
        if row.kind in (Kind.TRANSACTIONS, Kind.COMMIT_LATENCY):
            if transactions.TOPIC not in self.lasting_topics:
                self.client.make_topic(transactions.TOPIC, transactions.PRODUCERS_MAX * transactions.PARTITIONS, self.replicas)
                self.lasting_topics.add(transactions.TOPIC)
            yield transactions.TOPIC
        elif row.kind in (Kind.READ_DISK, Kind.READ_CACHE):
            yield self.backlog(row.partitions)
        else:
            if row.has_catch_up:
                self.backlog(1)
            topic = f"load-{next(self.numbers)}"
            self.client.make_topic(topic, row.partitions, self.replicas, row.topic_configs)
            try:
                # Kafka describes a partition before it has opened its log.
                self.wait_for_logs(topic, row.partitions * self.replicas)
                yield topic
            except Failed:
                self.check_brokers()
                self.client.run("topic", "delete", topic)
                raise
            self.client.run("topic", "delete", topic)

    def backlog(self, partitions: int) -> str:
        """The topic for catch-up reads, which is written at its first use."""
        topic = f"backlog-{partitions}"
        if topic not in self.lasting_topics:
            self.client.make_topic(topic, partitions, self.replicas)
            records = str(self.tools.backlog_records)
            self.client.bench("produce", topic, "--size", str(RECORD_BYTES), "--records", records, "--batch-bytes", str(MIB // 4))
            self.lasting_topics.add(topic)
        return topic

    def segments(self, topic: str) -> list[pathlib.Path]:
        return list(self.system.directory.glob(f"*/data/{topic}-*/*.log"))

    @contextlib.contextmanager
    def catching_up(self) -> Iterator[None]:
        """Meanwhile a consumer reads the backlog from disk, again and again."""
        topic, is_over = self.backlog(1), threading.Event()

        def read() -> None:
            while not is_over.is_set():
                for segment in self.segments(topic):
                    systems.evict(segment)
                generators.consume(self.client, topic, 1)

        with ThreadPoolExecutor(1) as pool:
            reader = pool.submit(read)
            try:
                yield
            finally:
                is_over.set()
            reader.result()

    def wait_for_logs(self, topic: str, count: int) -> None:
        """Waits until the brokers have created this many partition directories, or have stopped creating them."""
        found, deadline = 0, time.monotonic() + IDLE_WAIT_SECONDS_MAX
        while (now := len(list(self.system.directory.glob(f"*/data/{topic}-*")))) < count and time.monotonic() < deadline:
            if now > found:
                found, deadline = now, time.monotonic() + IDLE_WAIT_SECONDS_MAX
            time.sleep(0.1)

    def prepare(self, row: Row, seconds: int) -> None:
        """Puts the page cache into the state that the row needs."""
        if row.kind == Kind.PRODUCE:
            gigabytes = 1.2 * self.written.get(row.name, 0.75) * seconds
            systems.touch_memory(self.tools.directory / "touched", min(gigabytes, TOUCHED_GIGABYTES_MAX))
        os.sync()
        if row.kind in (Kind.READ_DISK, Kind.READ_CACHE):
            for segment in self.segments(self.backlog(row.partitions)):
                with open(segment, "rb") as file, open(os.devnull, "wb") as nowhere:
                    while os.sendfile(nowhere.fileno(), file.fileno(), None, 64 * MIB):
                        pass
                if row.kind == Kind.READ_DISK:
                    systems.evict(segment)
        self.wait_until_idle()

    def load(self, row: Row, topic: str, seconds: int) -> Figures:
        bootstrap, java = self.system.bootstrap, self.tools.java
        try:
            match row.kind:
                case Kind.PRODUCE:
                    transfer = self.produce(row, topic, seconds)
                    self.written[row.name] = transfer.gigabytes * self.replicas / seconds
                    return {"value": transfer.megabytes_per_second, "gigabytes": transfer.gigabytes}
                case Kind.READ_DISK | Kind.READ_CACHE:
                    transfer = generators.consume(self.client, topic, row.consumers)
                    return {"value": transfer.megabytes_per_second, "gigabytes": transfer.gigabytes}
                case Kind.LATENCY:
                    assert row.rate
                    with self.catching_up() if row.has_catch_up else contextlib.nullcontext():
                        latency = java.run("end-to-end", bootstrap, topic, RECORD_BYTES, row.rate, RAMP_SECONDS, seconds)
                    return {"value": latency["p99"], "median": latency["p50"], "rate": row.rate}
                case Kind.TRANSACTIONS if row.client == JAVA:
                    shape = (row.producers, transactions.RECORDS, transactions.RECORD_BYTES)
                    return {"value": java.run("transactions", bootstrap, topic, *shape, RAMP_SECONDS, seconds)["transactions_per_second"]}
                case Kind.TRANSACTIONS:
                    return {"value": transactions.rate(bootstrap, row.producers, seconds)}
                case Kind.COMMIT_LATENCY:
                    latencies = transactions.latencies(bootstrap, seconds)
                    return {"value": statistics.quantiles(latencies, n=100, method="inclusive")[-1], "median": statistics.median(latencies)}
                case Kind.MEMORY:
                    raise AssertionError("the memory row needs a new cluster: use measure_memory")
        except KafkaException as error:
            raise Failed(f"librdkafka: {error}") from error

    def produce(self, row: Row, topic: str, seconds: int) -> Transfer:
        if row.client == JAVA:
            return self.tools.java.perf_test(self.system.bootstrap, topic, row, seconds)
        if row.client == LIBRDKAFKA:
            return generators.rdkafka_performance(self.tools.rdkafka_performance, self.system.bootstrap, topic, row, seconds)
        return generators.broker_bench(self.client, topic, row, seconds)
