"""Tests that Kafka Streams counts words exactly once while a broker and the Streams application are killed.

`clients/java/WordCount.java` produces every update of a word's count. For each word, a read_committed consumer must see
the counts from 1 to its number of occurrences, each once and in order.
"""

import argparse
import collections
import pathlib
import random
import subprocess
import sys
import time

from clients import SETTINGS, java, make_the_topic_of_groups
from cluster import Cluster
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

LINES = 1_500
"""In each part of the story."""
PARTITIONS = 3
OUTAGE = 4.0
"""Seconds for which a broker is dead."""
PATIENCE = 60.0
STREAMS_SETTINGS = """
"group.streams.session.timeout.ms" = 6000
"group.streams.heartbeat.interval.ms" = 500
"group.streams.initial.rebalance.delay.ms" = 500
"""
VOCABULARY = [f"word{number}" for number in range(300)]


class Reader:
    """Reads all counts, and says how far it is."""

    def __init__(self, bootstrap: str) -> None:
        settings = {"isolation.level": "read_committed", "group.id": "judge", "log_level": 2}
        self.consumer = Consumer({"bootstrap.servers": bootstrap, **settings})
        self.consumer.assign([TopicPartition("counts", partition, 0) for partition in range(PARTITIONS)])
        self.counts: dict[str, list[int]] = collections.defaultdict(list)
        self.read = 0

    def read_to(self, wanted: int) -> None:
        deadline = time.monotonic() + PATIENCE
        while self.read < wanted:
            if time.monotonic() > deadline:
                sys.exit(f"only {self.read} of {wanted} counts arrived within {PATIENCE:.0f} s; see the application's log, streams.txt")
            for message in self.consumer.consume(1000, 0.2):
                if message.error() is None:
                    self.counts[(message.key() or b"").decode()].append(int(message.value() or b""))
                    self.read += 1


class Story:
    def __init__(self, cluster: Cluster, command: list[str], log: pathlib.Path) -> None:
        self.cluster, self.command, self.log = cluster, command, log
        self.chance = random.Random(1)
        self.producer = Producer({"bootstrap.servers": cluster.bootstrap, "log_level": 2})
        self.by_hand: collections.Counter[str] = collections.Counter()

    def start(self) -> subprocess.Popen[bytes]:
        with open(self.log, "ab") as log:
            return subprocess.Popen(self.command, stdout=log, stderr=log)

    def write(self) -> None:
        for _ in range(LINES):
            words = self.chance.choices(VOCABULARY, k=5)
            self.by_hand.update(words)
            self.producer.produce("lines", " ".join(words))
        if self.producer.flush(PATIENCE):
            sys.exit("the producer timed out with unacknowledged input lines")

    def tell(self) -> None:
        reader = Reader(self.cluster.bootstrap)
        counting = self.start()
        try:
            self.write()
            reader.read_to(1)
            victim = self.producer.list_topics("counts", timeout=PATIENCE).topics["counts"].partitions[0].leader
            self.cluster.kill(victim)
            self.write()
            # Others take over. It comes back, since Kafka's admin client, which Streams asks for offsets, can wait for a leader that is gone
            # (KAFKA-20673).
            time.sleep(OUTAGE)
            self.cluster.start(victim)
            reader.read_to(self.by_hand.total())
            self.write()
            reader.read_to(2 * 5 * LINES + 1)
            counting.kill()
            counting.wait()
            at_death = reader.read
            counting = self.start()
            self.write()
            reader.read_to(self.by_hand.total())
        finally:
            counting.kill()
            counting.wait()
        if wrong := [word for word, count in self.by_hand.items() if reader.counts[word] != list(range(1, count + 1))]:
            sys.exit(f"{len(wrong)} words have wrong counts; {wrong[0]} has {reader.counts[wrong[0]]}, expected 1 to {self.by_hand[wrong[0]]}")
        total = self.by_hand.total()
        print(f"word count: {total} words, each counted once; killed a broker, and the application after {at_death} words", flush=True)


def prepare(cluster: Cluster, home: pathlib.Path, protocol: str) -> Story:
    cluster.start_all()
    make_the_topic_of_groups(cluster.bootstrap)
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 2})
    for made in admin.create_topics([NewTopic(name, PARTITIONS, 3) for name in ("lines", "counts")]).values():
        made.result(timeout=PATIENCE)
    times = ["-Dorg.slf4j.simpleLogger.showDateTime=true", "-Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS"]
    command = [*java(home), *times, "WordCount", cluster.bootstrap, f"{cluster.directory}/state", protocol]
    return Story(cluster, command, cluster.directory / "streams.txt")


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__)
    arguments.add_argument("--broker", required=True, help="path of the broker binary")
    arguments.add_argument("--home", required=True, type=pathlib.Path, help="directory in which checks/clients/run built the clients")
    arguments.add_argument("--directory", type=pathlib.Path, default=pathlib.Path("target/compat/word-count"), help="for broker data and logs")
    given = arguments.parse_args()
    for protocol in ("classic", "streams"):
        began = time.monotonic()
        with Cluster(given.broker, given.directory.resolve() / protocol, extra=SETTINGS + STREAMS_SETTINGS) as cluster:
            prepare(cluster, given.home, protocol).tell()
        print(f"word count, {protocol} protocol: {time.monotonic() - began:.0f} s", flush=True)


if __name__ == "__main__":
    main()
