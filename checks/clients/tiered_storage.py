"""A tiered topic on three brokers and MinIO, written in transactions while fifty processes are killed, the store among them.

Afterwards librdkafka, kcat, kafka-python and Java's console consumer read it from its start, which no broker has on its disk.
"""

import argparse
import json
import pathlib
import random
import subprocess
import sys
import threading
import time

import kafka
from clients import java
from cluster import Cluster
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from minio import Minio

TOPIC, PARTITIONS, RECORDS = "ledger", 3, 30
PATIENCE = 120
SETTINGS = {
    "remote.log.storage.system.enable": True,
    "remote.log.manager.task.interval.ms": 200,
    "broker.session.timeout.ms": 2000,
    "broker.heartbeat.interval.ms": 300,
}


def until(what: str, holds) -> None:
    deadline = time.monotonic() + PATIENCE
    while not holds():
        if deadline < time.monotonic():
            sys.exit(f"timed out waiting until {what}")
        time.sleep(0.2)


def broker(cluster: Cluster, command: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([cluster.binary, *command.split(), "--bootstrap", cluster.bootstrap], capture_output=True, text=True, check=False)


class Writer(threading.Thread):
    """Aborts every fourth transaction."""

    def __init__(self, bootstrap: str) -> None:
        super().__init__(daemon=True)
        self.settings = {"bootstrap.servers": bootstrap, "transactional.id": "ledger", "log_level": 0}
        self.committed: set[int] = set()
        self.in_doubt: set[int] = set()
        self.stopping = threading.Event()

    def run(self) -> None:
        producer, number = None, 0
        while not self.stopping.wait(0.02) or producer is None:
            number += 1
            try:
                if producer is None:
                    producer = Producer(self.settings)
                    producer.init_transactions(PATIENCE)
                producer.begin_transaction()
                for index in range(RECORDS):
                    producer.produce(TOPIC, f"{number} {index} {'x' * 500}", partition=index % PARTITIONS)
                producer.flush(PATIENCE)
                if number % 4:
                    self.in_doubt.add(number)
                    producer.commit_transaction(PATIENCE)
                    self.committed.add(number)
                else:
                    producer.abort_transaction(PATIENCE)
            except KafkaException:
                producer = None

    def check(self, who: str, values: list[str]) -> None:
        records = [(int(number), int(index)) for number, index, _ in map(str.split, values)]
        seen = {number for number, _ in records}
        if not self.committed <= seen <= self.in_doubt:
            sys.exit(f"{who}: lacks the transactions {sorted(self.committed - seen)}, and has the aborted {sorted(seen - self.in_doubt)}")
        for partition in range(PARTITIONS):
            expected = [(number, index) for number in sorted(seen) for index in range(partition, RECORDS, PARTITIONS)]
            if [record for record in records if record[1] % PARTITIONS == partition] != expected:
                sys.exit(f"{who}: the records of partition {partition} are not there once and in order")
        print(f"  {who}: {len(records)} records of {len(seen)} transactions", flush=True)


def kill_processes(cluster: Cluster, store: Minio, kills: int, chance: random.Random) -> None:
    for kill in range(kills):
        time.sleep(chance.uniform(0.3, 1.5))
        if kill % 5 == 4:
            store.kill()
            if kill == 4:
                until("`broker doctor` reports the store", lambda: "tiered storage is failing" in broker(cluster, "doctor").stdout)
            time.sleep(chance.uniform(0, 2))
            store.start()
        else:
            node = chance.randint(1, 3)
            cluster.kill(node)
            time.sleep(chance.uniform(0, 1))
            cluster.start(node)
            cluster.wait_for(cluster.ports[node - 1])


def read_with_librdkafka(bootstrap: str) -> list[str]:
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "ledger", "enable.partition.eof": True})
    consumer.assign([TopicPartition(TOPIC, partition, 0) for partition in range(PARTITIONS)])
    values, ended = [], set()
    while len(ended) < PARTITIONS and (message := consumer.poll(PATIENCE)) is not None:
        if (error := message.error()) is None:
            values.append(message.value().decode())
        elif error.name() == "_PARTITION_EOF":
            ended.add(message.partition())
    consumer.close()
    return values


def read_with_kafka_python(bootstrap: str) -> list[str]:
    settings = {"auto_offset_reset": "earliest", "isolation_level": "read_committed", "consumer_timeout_ms": 5000}
    return [record.value.decode() for record in kafka.KafkaConsumer(TOPIC, bootstrap_servers=bootstrap, **settings)]


def test(cluster: Cluster, store: Minio, given: argparse.Namespace) -> None:
    def tool(name: str, arguments: str) -> list[str]:
        command = [*java(given.home), f"org.apache.kafka.tools.{name}", "--bootstrap-server", cluster.bootstrap, "--topic", TOPIC]
        lines = subprocess.run([*command, *arguments.split()], capture_output=True, text=True, check=True, timeout=PATIENCE).stdout.splitlines()
        return [line for line in lines if line[:1].isdigit() or line.startswith(TOPIC)]

    def offsets(time: str) -> list[int]:
        return [int(line.rsplit(":", 1)[1]) for line in tool("GetOffsetShell", f"--time {time}")]

    cluster.start_all()
    settings = "--config remote.storage.enable=true --config segment.bytes=100000 --config local.retention.ms=2000"
    until("the topic exists", lambda: broker(cluster, f"topic create {TOPIC} --partitions {PARTITIONS} {settings}").returncode == 0)
    writer = Writer(cluster.bootstrap)
    writer.start()
    kill_processes(cluster, store, given.kills, random.Random(given.seed))
    writer.stopping.set()
    writer.join()
    if any("backing off" in log.read_text() for log in given.directory.glob("brokers/*/log.txt")):
        sys.exit("the brokers log every retry of a request to the store")

    until("no broker has a record on its disk", lambda: (latest := offsets("latest")) and offsets("earliest-local") == latest)
    if offsets("earliest") != [0] * PARTITIONS or offsets("1") != [0] * PARTITIONS:
        sys.exit("the topic does not start at offset 0")
    if [offset + 1 for offset in offsets("latest-tiered")] != offsets("latest"):
        sys.exit("the last tiered offsets are not the last ones")
    kcat = ["kcat", "-C", "-q", "-e", "-b", cluster.bootstrap, "-t", TOPIC, "-o", "beginning"]
    writer.check("librdkafka", read_with_librdkafka(cluster.bootstrap))
    writer.check("kcat", subprocess.check_output(kcat, text=True, timeout=PATIENCE).splitlines())
    writer.check("kafka-python", read_with_kafka_python(cluster.bootstrap))
    writer.check("Java", tool("consumer.ConsoleConsumer", "--from-beginning --isolation-level read_committed --timeout-ms 10000"))
    print(f"  {len(store.segments())} objects", flush=True)
    broker(cluster, f"topic delete {TOPIC}")
    until("the objects are deleted", lambda: not store.segments())


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__)
    arguments.add_argument("--broker", required=True, help="path of the broker binary")
    arguments.add_argument("--home", required=True, type=pathlib.Path, help="directory in which checks/clients/run built the clients")
    arguments.add_argument("--directory", type=pathlib.Path, default=pathlib.Path("target/compat/tiered"), help="for data and logs")
    arguments.add_argument("--kills", type=int, default=50)
    arguments.add_argument("--seed", type=int, default=1, help="chooses the victims and the pauses")
    given = arguments.parse_args()
    began = time.monotonic()
    with Minio(given.directory.resolve() / "minio") as store:
        extra = "".join(f"{json.dumps(key)} = {json.dumps(value)}\n" for key, value in (SETTINGS | store.settings).items())
        with Cluster(given.broker, given.directory.resolve() / "brokers", extra=extra) as cluster:
            test(cluster, store, given)
    print(f"tiered storage: every client read the whole topic after {given.kills} kills; {time.monotonic() - began:.0f} s", flush=True)


if __name__ == "__main__":
    main()
