"""Runs the tools of Apache Kafka's own system tests while brokers are killed, and audits their output.

VerifiableProducer writes throughout, and a VerifiableConsumer of each group protocol reads. Each broker is killed once,
in the middle of a run of TransactionalMessageCopier, so every leader and coordinator fails at least once.
ClientCompatibilityTest runs last, with one broker dead.
"""

import argparse
import contextlib
import json
import pathlib
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any

from clients import PROTOCOLS, SETTINGS, java, make_the_topic_of_groups
from cluster import Cluster
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic  # type: ignore[attr-defined]

BROKERS = 3
PARTITIONS = 3
COPIED_PER_KILL = 250
TIMEOUT = 120.0

Log = dict[tuple[int, int], str]
"""Record values by partition and offset."""


def require(condition: object, failure: str) -> None:
    if not condition:
        sys.exit(failure)


class Tool:
    """A running tool, which prints events as JSON lines."""

    def __init__(self, command: list[str], output: pathlib.Path) -> None:
        self.output, self.log = output, output.with_suffix(".log")
        with open(output, "wb") as events, open(self.log, "wb") as log:
            self.process = subprocess.Popen(command, cwd=output.parent, stdout=events, stderr=log)
        self.printed: list[dict[str, Any]] = []
        self.position = 0

    def events(self, name: str) -> list[dict[str, Any]]:
        """All events of this name so far; with "*", those of any name."""
        with open(self.output, "rb") as output:
            output.seek(self.position)
            *lines, incomplete = output.read().split(b"\n")
            self.position = output.tell() - len(incomplete)
        self.printed += [json.loads(line) for line in lines if line.startswith(b"{")]
        return [event for event in self.printed if name in ("*", event.get("name"), event.get("stage"))]

    def wait_until(self, condition: Callable[[], object], what: str) -> None:
        deadline = time.monotonic() + TIMEOUT
        while not condition():
            require(self.process.poll() is None, f"{self.output.stem} ended before it {what}; see {self.log}")
            require(time.monotonic() < deadline, f"{self.output.stem} has not {what} after {TIMEOUT:.0f} s; see {self.log}")
            time.sleep(0.05)

    def wait_for_another(self, name: str) -> None:
        before = len(self.events(name))
        self.wait_until(lambda: len(self.events(name)) > before, f"printed another {name}")

    def succeed(self) -> None:
        require(self.process.wait(TIMEOUT) == 0, f"{self.output.stem} failed; see {self.output} and {self.log}")

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait(TIMEOUT)
        require(self.events("shutdown_complete"), f"{self.output.stem} did not shut down cleanly; see {self.log}")


class Test:
    def __init__(self, cluster: Cluster, home: pathlib.Path, stack: contextlib.ExitStack) -> None:
        self.cluster, self.home, self.stack = cluster, home, stack
        self.settings: dict[str, Any] = {"bootstrap.servers": cluster.bootstrap, "log_level": 2}
        self.admin = AdminClient(self.settings)

    def start(self, name: str, tool: str, arguments: str) -> Tool:
        command = [*java(self.home), f"org.apache.kafka.tools.{tool}", *arguments.split()]
        started = Tool(command, self.cluster.directory / f"{name}.jsonl")
        self.stack.callback(started.process.kill)
        return started

    def wait_for_brokers(self, count: int) -> None:
        """Waits until the metadata has so many brokers, and each of them is in sync for every partition."""
        deadline = time.monotonic() + TIMEOUT
        # librdkafka binds this request to one connected broker, which for an older client may be the one just killed.
        admin = AdminClient(self.settings)
        while True:
            metadata = admin.list_topics(timeout=TIMEOUT)
            partitions = [partition for topic in metadata.topics.values() for partition in topic.partitions.values()]
            if len(metadata.brokers) == count and all(len(partition.isrs) == count for partition in partitions):
                return
            require(time.monotonic() < deadline, f"the cluster does not have {count} brokers in sync after {TIMEOUT:.0f} s")
            time.sleep(0.2)

    def read(self, topic: str) -> Log:
        consumer = Consumer({**self.settings, "group.id": "audit", "isolation.level": "read_committed", "enable.partition.eof": True})
        consumer.assign([TopicPartition(topic, partition, 0) for partition in range(PARTITIONS)])
        log: Log = {}
        ended: set[object] = set()
        while len(ended) < PARTITIONS:
            message = consumer.poll(TIMEOUT)
            assert message is not None, f"timed out reading {topic}"
            if (error := message.error()) is None:
                log[message.partition() or 0, message.offset() or 0] = (message.value() or b"").decode()
            elif error.code() == KafkaError._PARTITION_EOF:
                ended.add(message.partition())
        consumer.close()
        return log

    def copy_and_kill(self, victim: int) -> None:
        producer = Producer({**self.settings, "enable.idempotence": True})
        for number in range((victim - 1) * COPIED_PER_KILL, victim * COPIED_PER_KILL):
            producer.produce("input", str(number), partition=0)
        require(producer.flush(TIMEOUT) == 0, "timed out writing the copier's input")
        arguments = f"--broker-list {self.cluster.bootstrap} --input-topic input --input-partition 0 --output-topic output"
        arguments += " --consumer-group copier --transactional-id copier --transaction-size 5 --enable-random-aborts"
        copier = self.start(f"copier-{victim}", "TransactionalMessageCopier", arguments)
        copier.wait_until(lambda: any(event["totalProcessed"] for event in copier.events("ProcessLoop")), "committed a transaction")
        self.cluster.kill(victim)
        require(copier.events("ProcessLoop")[-1]["remaining"] > 5, "the copier finished before the kill; raise COPIED_PER_KILL")
        copier.succeed()

    def run(self) -> Iterator[str]:
        topics = [NewTopic(name, PARTITIONS, BROKERS) for name in ("numbers", "input", "output")] + [NewTopic("compatibility", 1, BROKERS)]
        for created in self.admin.create_topics(topics).values():
            created.result(TIMEOUT)
        to = f"--bootstrap-server {self.cluster.bootstrap} --topic numbers"
        # The tool turns retries off, and idempotence with them.
        (self.cluster.directory / "producer.properties").write_text("enable.idempotence=true\nretries=2147483647\n")
        producer = self.start("producer", "VerifiableProducer", f"{to} --throughput 20 --repeating-keys 30 --command-config producer.properties")
        consumers = {
            protocol: self.start(f"consumer-{protocol}", "VerifiableConsumer", f"{to} --group-id {protocol} --group-protocol {protocol} --verbose")
            for protocol in PROTOCOLS
        }

        def make_progress() -> None:
            producer.wait_for_another("producer_send_success")
            for consumer in consumers.values():
                consumer.wait_for_another("offsets_committed")

        for victim in range(1, BROKERS + 1):
            make_progress()
            self.copy_and_kill(victim)
            make_progress()
            self.cluster.start(victim)
            self.wait_for_brokers(BROKERS)
        producer.stop()

        log = self.read("numbers")
        yield audit_producer(producer, log)
        for protocol, consumer in consumers.items():
            yield f"VerifiableConsumer, {protocol} protocol: {audit_consumer(consumer, log)}"
        yield audit_copy(self.read("output"))

        # This tool allows itself 10 s in all, so it runs when the others have stopped.
        self.cluster.kill(1)
        self.wait_for_brokers(BROKERS - 1)
        features = ("offsets-for-times", "cluster-id", "create-topics", "describe-acls", "describe-configs", "idempotent-producer")
        arguments = f"--bootstrap-server {self.cluster.bootstrap} --topic compatibility --num-cluster-nodes {BROKERS - 1}"
        arguments += " --expect-record-too-large-exception false" + "".join(f" --{feature}-supported true" for feature in features)
        self.start("compatibility", "ClientCompatibilityTest", arguments).succeed()
        yield "ClientCompatibilityTest: passed"


def audit_producer(producer: Tool, log: Log) -> str:
    errors = producer.events("producer_send_error")
    require(not errors, f"{len(errors)} sends failed: {errors[:3]}")
    acknowledged = producer.events("producer_send_success")
    lost = [event for event in acknowledged if log.get((event["partition"], event["offset"])) != event["value"]]
    require(not lost, f"{len(lost)} acknowledged records are not at their offsets: {lost[:3]}")
    require(len(set(log.values())) == len(log), "a record was written twice")
    for partition in range(PARTITIONS):
        values = [int(value) for (index, _), value in sorted(log.items()) if index == partition]
        require(values == sorted(values), f"the records of partition {partition} are out of order")
    return f"VerifiableProducer: {len(acknowledged)} records acknowledged, each once and in order"


def audit_consumer(consumer: Tool, log: Log) -> str:
    def unread() -> set[tuple[int, int]]:
        return log.keys() - {(event["partition"], event["offset"]) for event in consumer.events("record_data")}

    consumer.wait_until(lambda: not unread(), "read every record")
    consumer.stop()
    committed = dict.fromkeys(range(PARTITIONS), 0)
    for event in consumer.events("*"):
        if event["name"] == "offsets_committed" and event["success"]:
            committed |= {offset["partition"]: offset["offset"] for offset in event["offsets"]}
        elif event["name"] == "record_data":
            require(log.get((event["partition"], event["offset"])) == event["value"], f"the log does not have what was read: {event}")
            require(committed[event["partition"]] <= event["offset"], f"a committed record was read again: {event}")
    return f"{len(log)} records read, none again after its commit"


def audit_copy(log: Log) -> str:
    copied, expected = [int(value) for _, value in sorted(log.items())], list(range(BROKERS * COPIED_PER_KILL))
    missing = sorted(set(expected) - set(copied))
    require(copied == expected, f"the copy differs: {len(copied)} records for {len(expected)}, missing {missing[:10]}")
    return f"TransactionalMessageCopier: {len(copied)} records copied exactly once"


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__)
    arguments.add_argument("--broker", required=True, help="path of the broker binary")
    arguments.add_argument("--home", required=True, type=pathlib.Path, help="directory in which checks/clients/run built the clients")
    arguments.add_argument("--directory", type=pathlib.Path, default=pathlib.Path("target/compat/kafka-tools"), help="for broker data and logs")
    arguments.add_argument("--port", type=int, help="the first of three ports for the brokers; by default, any that are free")
    given = arguments.parse_args()
    ports = range(given.port, given.port + BROKERS) if given.port else ()
    with Cluster(given.broker, given.directory.resolve(), extra=SETTINGS, ports=ports) as cluster, contextlib.ExitStack() as stack:
        cluster.start_all()
        test = Test(cluster, given.home.resolve(), stack)
        test.wait_for_brokers(BROKERS)
        make_the_topic_of_groups(cluster.bootstrap)
        for result in test.run():
            print(result, flush=True)


if __name__ == "__main__":
    main()
