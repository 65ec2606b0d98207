"""Measures transactions on this broker and on Apache Kafka, in turns, and prints tables: transactions per second, and
the latency from a commit until a read_committed consumer has the records."""

import argparse
import os
import pathlib
import queue
import signal
import statistics
import subprocess
import sys
import threading
import time

from compare import (
    KAFKA,
    OURS,
    PROMISES,
    Client,
    Failed,
    compared,
    machine,
    section_of,
    versions,
)
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from systems import (
    ApacheKafka,
    Ours,
    allow_files,
    busy_seconds,
    java,
    processor_seconds,
)

HERE = pathlib.Path(__file__).resolve().parent

TOPIC = "records"
RECORDS, SIZE = 10, 100
"""Of each transaction, and the bytes of each."""
PARTITIONS = 2
"""That each producer writes to; no other one does."""
MANY = 10
"""Producers at once."""
PERIOD = 0.02
"""Seconds from one transaction to the next while latencies are measured: most are over by then, even Kafka's."""
LEAST = 10
"""Latencies, however long they take."""
PATIENCE = 60.0

LIBRDKAFKA, JAVA = "librdkafka", "java"
"""Clients of the first generation of the protocol and of the second (KIP-890)."""
ONE_C, MANY_C = "one producer, librdkafka: transactions/s", f"{MANY} producers, librdkafka: transactions/s"
ONE_JAVA, MANY_JAVA = "one producer, Java: transactions/s", f"{MANY} producers, Java: transactions/s"
MEDIAN, P99 = "commit-to-consumer latency: median, ms", "commit-to-consumer latency: p99, ms"
OTHERS = "CPU used by other processes: %"
AIMS = {ONE_C: 2.0, MANY_C: 2.0, ONE_JAVA: 2.0, MANY_JAVA: 2.0, MEDIAN: 0.5, P99: 0.5, OTHERS: None}
"""Ours beside Kafka's."""

System = Ours | ApacheKafka
Figures = dict[tuple[str, int, str], list[float]]
"""The value of every round, by promise, nodes and what was measured."""


class Writer:
    """A producer with a transactional id of its own."""

    def __init__(self, bootstrap: str, name: str, number: int = 0) -> None:
        self.producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": f"{name}-{number}"})
        self.partitions = [PARTITIONS * number + each for each in range(PARTITIONS)]
        self.producer.init_transactions(PATIENCE)

    def commit(self) -> float:
        """One transaction. When its commit was called."""
        self.producer.begin_transaction()
        for record in range(RECORDS):
            self.producer.produce(TOPIC, bytes(SIZE), partition=self.partitions[record % PARTITIONS])
        called = time.monotonic()
        self.producer.commit_transaction(PATIENCE)
        return called


def rate(bootstrap: str, name: str, producers: int, seconds: float) -> float:
    """Transactions a second of all producers together. Each has a thread: the work is librdkafka's, which runs beside Python."""
    writers = [Writer(bootstrap, f"{name}-{producers}", number) for number in range(producers)]
    begins = time.monotonic() + min(1.0, seconds)
    ends = begins + seconds
    counts = [0] * producers
    wrongs: list[KafkaException] = []

    def write(number: int) -> None:
        try:
            while True:
                writers[number].commit()
                now = time.monotonic()
                if ends <= now:
                    return
                counts[number] += begins <= now
        except KafkaException as error:
            wrongs.append(error)

    threads = [threading.Thread(target=write, args=[number]) for number in range(producers)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if wrongs:
        raise Failed(f"transactional producer: {wrongs[0]}")
    return sum(counts) / seconds


def rate_of_java(jars: pathlib.Path, bootstrap: str, producers: int, seconds: float) -> float:
    load = [str(HERE / "Transactions.java"), bootstrap, TOPIC, str(producers), str(RECORDS), str(SIZE), str(seconds)]
    done = subprocess.run(java(jars, *load), capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise Failed(f"Transactions.java: {done.stderr[-2000:]}")
    return float(done.stdout)


def latencies(bootstrap: str, seconds: float) -> list[float]:
    """Of each transaction: milliseconds from the call of commit until a read_committed reader has all its records."""
    settings = {"bootstrap.servers": bootstrap, "group.id": "reader", "isolation.level": "read_committed", "enable.auto.commit": False}
    writer, reader = Writer(bootstrap, "timed"), Consumer(settings)
    places = [TopicPartition(TOPIC, partition) for partition in writer.partitions]
    for place in places:
        _, place.offset = reader.get_watermark_offsets(place, PATIENCE)
    reader.assign(places)
    arrivals: queue.Queue[float | str] = queue.Queue()
    is_over = threading.Event()

    def read() -> None:
        found = 0
        while not is_over.is_set():
            for message in reader.consume(RECORDS - found, 0.5):
                if (error := message.error()) is not None:
                    return arrivals.put(str(error))
                found += 1
            if found == RECORDS:
                arrivals.put(time.monotonic())
                found = 0

    thread = threading.Thread(target=read)
    thread.start()
    measured: list[float] = []
    try:
        begins = time.monotonic() + min(1.0, seconds)
        while (due := time.monotonic() + PERIOD) < begins + seconds or len(measured) < LEAST:
            called = writer.commit()
            arrived = arrivals.get(timeout=PATIENCE)
            if isinstance(arrived, str):
                raise Failed(f"consumer: {arrived}")
            if begins <= called:
                measured.append(1000 * (arrived - called))
            time.sleep(max(0.0, due - time.monotonic()))
    except KafkaException as error:
        raise Failed(f"transactional producer: {error}") from error
    except queue.Empty:
        raise Failed(f"the consumer did not receive all records within {PATIENCE:g} s of their commit") from None
    finally:
        is_over.set()
        thread.join()
        reader.close()
    return measured


class Comparison:
    """All figures of both systems."""

    def __init__(self, chosen: argparse.Namespace) -> None:
        self.chosen = chosen
        self.figures: dict[str, Figures] = {OURS: {}, KAFKA: {}}

    def measure(self) -> None:
        for number in range(1, self.chosen.rounds + 1):
            for nodes in self.chosen.nodes:
                for promise, kinds in PROMISES.items():
                    for kind in kinds:
                        print(f"round {number} of {self.chosen.rounds}: {section_of(nodes, promise)}: {kind.name}", file=sys.stderr, flush=True)
                        programs = self.chosen.broker if issubclass(kind, Ours) else self.chosen.jars
                        system = kind(programs, self.chosen.home / "data", nodes)
                        try:
                            self.round(system, promise, nodes)
                        finally:
                            system.stop()

    def round(self, system: System, promise: str, nodes: int) -> None:
        """One new cluster, with all loads one after the other."""
        system.start()
        bootstrap, seconds, jars = system.bootstrap, self.chosen.seconds, self.chosen.jars
        Client(self.chosen.broker, bootstrap).make_topic(TOPIC, MANY * PARTITIONS, min(3, nodes))
        # A young JVM is slow.
        rate(bootstrap, "warm-up", MANY, 2 * seconds)

        def others() -> float:
            return busy_seconds() - processor_seconds(system.pids) - sum(os.times()[:4])

        def note(what: str, value: float) -> None:
            name = OURS if isinstance(system, Ours) else KAFKA
            self.figures[name].setdefault((promise, nodes, what), []).append(value)
            print(f"  {what} {value:.3g}", file=sys.stderr, flush=True)

        began_all, used = time.monotonic(), others()
        for what, producers in ((ONE_C, 1), (MANY_C, MANY)) if LIBRDKAFKA in self.chosen.clients else ():
            began, brokers, load = time.monotonic(), processor_seconds(system.pids), time.process_time()
            note(what, rate(bootstrap, "counted", producers, seconds))
            took = time.monotonic() - began
            shares = (processor_seconds(system.pids) - brokers) / took, (time.process_time() - load) / took
            print("    CPU cores used: brokers {:.2f}, load generator {:.2f}".format(*shares), file=sys.stderr, flush=True)
        for what, producers in ((ONE_JAVA, 1), (MANY_JAVA, MANY)) if JAVA in self.chosen.clients else ():
            note(what, rate_of_java(jars, bootstrap, producers, seconds))
        measured = latencies(bootstrap, seconds)
        note(MEDIAN, statistics.median(measured))
        note(P99, statistics.quantiles(measured, n=100, method="inclusive")[-1])
        note(OTHERS, 100 * (others() - used) / (time.monotonic() - began_all) / (os.cpu_count() or 1))

    def lines(self) -> list[str]:
        """A table for each promise, with a column for each size of cluster."""
        lines: list[str] = []
        sizes = self.chosen.nodes
        for promise in PROMISES:
            heads = "".join(f" {nodes} {'node' if nodes == 1 else 'nodes'} | Kafka | ratio |" for nodes in sizes)
            lines += [f"**{promise[0].upper()}{promise[1:]}**", "", f"| |{heads}", f"|---|{'--:|--:|--:|' * len(sizes)}"]
            for what, aim in AIMS.items():
                keys = [(promise, nodes, what) for nodes in sizes]
                if keys[0] not in self.figures[OURS]:
                    continue
                cells = (compared(self.figures[OURS][key], self.figures[KAFKA][key], aim) + ("" if aim else " |") for key in keys)
                lines.append(f"| {what} |{''.join(cells)}")
            lines.append("")
        return [*lines, self.about()]

    def about(self) -> str:
        rounds = self.chosen.rounds
        programs = ", ".join(f"{name} {version}" for name, version in versions(self.chosen).items())
        return f"Medians of {rounds} {'round' if rounds == 1 else 'rounds'}, {time.strftime('%Y-%m-%d')}; {machine()}; {programs}."


def main() -> None:
    parser = argparse.ArgumentParser(prog="bench/run transactions", description=__doc__)
    parser.add_argument("--home", type=pathlib.Path, default="target/bench", help=argparse.SUPPRESS)
    parser.add_argument("--jars", type=pathlib.Path, default="target/bench/kafka", help=argparse.SUPPRESS)
    parser.add_argument("--broker", default="target/release/broker", help=argparse.SUPPRESS)
    parser.add_argument("--rounds", type=int, default=3, help="measurements of each system (default: 3)")
    parser.add_argument("--seconds", type=int, default=3, help="duration of each load, after its warm-up (default: 3)")
    parser.add_argument("--nodes", type=int, nargs="+", default=[1, 3], help="cluster sizes (default: 1 3)")
    parser.add_argument("--clients", nargs="+", choices=[LIBRDKAFKA, JAVA], default=[LIBRDKAFKA, JAVA], help="clients to measure (default: both)")
    parser.add_argument("--quick", action="store_true", help="run one round of one-second loads, as a smoke test")
    chosen = parser.parse_args()
    if chosen.quick:
        chosen.rounds = chosen.seconds = 1
    allow_files()
    # Exit through the `finally` clauses, which stop the brokers.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
    comparison = Comparison(chosen)
    try:
        comparison.measure()
    except Failed as failed:
        sys.exit(f"the benchmark failed: {failed}")
    print("\n".join(comparison.lines()))


if __name__ == "__main__":
    main()
