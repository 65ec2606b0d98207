"""Follows docs/migration.md: MirrorMaker 2 copies topics and a group's offsets from Apache Kafka to three brokers, and back.

The configuration is read from that page. Records, topic settings and the group's position must arrive, and
MirrorMaker's log must have no error.
"""

import argparse
import contextlib
import pathlib
import re
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any

from clients import SETTINGS, make_the_topic_of_groups
from cluster import Cluster, ports_in_a_row
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic  # type: ignore[attr-defined]

ROOT = pathlib.Path(__file__).resolve().parents[2]
TOPICS = {
    "orders": {"retention.ms": "123456789", "max.message.bytes": "2000000", "compression.type": "zstd"},
    "balances": {"cleanup.policy": "compact", "min.compaction.lag.ms": "3600000"},
}
PARTITIONS = 2
GROUP = "billing"
TIMEOUT = 180.0
ERRORS = r"^\[.*\] ERROR .*|Could not alter configuration .*\n\S*Exception.*"
"""MirrorMaker logs that warning after a successful update too, but then without an exception."""

Records = dict[tuple[str, int], list[tuple[Any, ...]]]
"""Key, value, headers and timestamp of each record, by topic and partition."""


def wait_until(condition: Callable[[], object], what: str) -> None:
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        if time.monotonic() > deadline:
            sys.exit(f"timed out waiting until {what}; see MirrorMaker's log")
        time.sleep(1)


class Site:
    """One of the two clusters."""

    def __init__(self, bootstrap: str, replicas: int) -> None:
        self.bootstrap, self.replicas = bootstrap, replicas
        self.settings: dict[str, Any] = {"bootstrap.servers": bootstrap, "log_level": 2}
        self.admin = AdminClient(self.settings)
        self.partitions = [(topic, partition) for topic in TOPICS for partition in range(PARTITIONS)]

    def topics(self) -> set[str]:
        return set(self.admin.list_topics(timeout=TIMEOUT).topics) & TOPICS.keys()

    def write(self, label: str) -> int:
        """Commits records behind aborted ones, so that their offsets differ from those of their copies. Returns their number."""
        producer, count = Producer({**self.settings, "transactional.id": "writer"}), 50
        producer.init_transactions(TIMEOUT)
        for end in (producer.abort_transaction, producer.commit_transaction):
            producer.begin_transaction()
            for topic, partition in self.partitions:
                for number in range(count):
                    value = f"{label} {number}" if number % 10 else None
                    producer.produce(topic, value, f"key {number}", partition=partition, headers=[("label", label.encode())])
            producer.flush(TIMEOUT)
            end(TIMEOUT)
        return count * len(self.partitions)

    def consumer(self, group: str) -> Consumer:
        settings = {"group.id": group, "enable.auto.commit": False, "auto.offset.reset": "earliest", "enable.partition.eof": True}
        return Consumer({**self.settings, **settings, "isolation.level": "read_committed"})

    def read(self, group: str = "audit") -> Records:
        """Reads from the group's offsets to the end. Only GROUP commits."""
        consumer = self.consumer(group)
        consumer.assign([TopicPartition(*partition) for partition in self.partitions])
        records: Records = {partition: [] for partition in self.partitions}
        ended: set[object] = set()
        while len(ended) < len(records):
            message = consumer.poll(TIMEOUT)
            assert message is not None, f"timed out reading from {self.bootstrap}"
            partition = (message.topic() or "", message.partition() or 0)
            if (error := message.error()) is None:
                records[partition].append((message.key(), message.value(), message.headers(), message.timestamp()))
            elif error.code() == KafkaError._PARTITION_EOF:
                ended.add(partition)
        if group == GROUP:
            consumer.commit(asynchronous=False)
        consumer.close()
        return records

    def has_no_lag(self) -> bool:
        with contextlib.closing(self.consumer(GROUP)) as consumer:
            try:
                committed = consumer.committed([TopicPartition(*partition) for partition in self.partitions], TIMEOUT)
                return all(one.offset == consumer.get_watermark_offsets(one, TIMEOUT)[1] for one in committed)
            except KafkaException:
                return False

    def has_settings(self) -> bool:
        described = self.admin.describe_configs([ConfigResource("topic", topic) for topic in TOPICS])
        actual = {topic.name: {key: entry.value for key, entry in entries.result(TIMEOUT).items()} for topic, entries in described.items()}
        return all(settings.items() <= actual[topic].items() for topic, settings in TOPICS.items())

    def run_application(self, label: str) -> None:
        """The group must read exactly the new records: it continues where it stopped on the other cluster."""
        written = self.write(label)
        labels = [dict(headers)["label"] for records in self.read(GROUP).values() for _, _, headers, _ in records]
        if labels != [label.encode()] * written:
            sys.exit(f"group {GROUP} read {len(labels)} records with labels {set(labels)}, expected the {written} new ones")


def documented_configuration(old: Site, new: Site) -> str:
    (block,) = re.findall(r"```properties\n(.*?)```", (ROOT / "docs/migration.md").read_text(), re.DOTALL)
    return str(block).replace("kafka-1:9092", old.bootstrap).replace("broker-1:9092", new.bootstrap)


def migrate(source: Site, target: Site, configuration: str, jars: pathlib.Path, file: pathlib.Path) -> None:
    file.write_text(configuration.replace("replication.factor = 3", f"replication.factor = {target.replicas}"))
    log = file.with_suffix(".log")
    java = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx512m", "-cp", f"{jars}/*"]
    with open(log, "wb") as output:
        mirror = subprocess.Popen([*java, "org.apache.kafka.connect.mirror.MirrorMaker", file], stdout=output, stderr=output)
    try:
        wait_until(lambda: target.topics() == TOPICS.keys(), "the topics exist on the target")
        source.run_application(f"during {file.stem}")
        expected = source.read()
        wait_until(lambda: target.read() == expected, "the target has the same records")
        wait_until(target.has_no_lag, "the group's offsets have arrived")
        wait_until(target.has_settings, "the topics' settings have arrived")
        # While it stops, MirrorMaker may log errors about the clients that it has just closed.
        logged = log.read_text()
        mirror.terminate()
        mirror.wait(TIMEOUT)
    finally:
        mirror.kill()
    if errors := re.findall(ERRORS, logged, re.MULTILINE):
        sys.exit(f"{log} has {len(errors)} errors; the first is: {errors[0]}")
    target.run_application(f"after {file.stem}")
    print(f"MirrorMaker, {file.stem}: {sum(map(len, expected.values()))} records, settings and group offsets copied; no error", flush=True)


@contextlib.contextmanager
def apache_kafka(port: int, directory: pathlib.Path) -> Iterator[str]:
    with subprocess.Popen([ROOT / "checks/clients/apache-kafka", "--port", str(port), "--data", directory], stdout=subprocess.PIPE) as kafka:
        try:
            if kafka.stdout is None or not kafka.stdout.readline().startswith(b"ready"):
                sys.exit("Apache Kafka did not start")
            yield f"127.0.0.1:{port}"
        finally:
            kafka.terminate()


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__)
    arguments.add_argument("--broker", required=True, help="path of the broker binary")
    arguments.add_argument("--home", required=True, type=pathlib.Path, help="directory in which checks/clients/run built the clients")
    arguments.add_argument("--directory", type=pathlib.Path, default=pathlib.Path("target/compat/mirror-maker"), help="for broker data and logs")
    arguments.add_argument("--port", type=int, help="the first of five ports for the two clusters; by default, any that are free")
    given = arguments.parse_args()
    directory, jars = given.directory.resolve(), given.home.resolve() / "mirror"
    ports = range(given.port, given.port + 5) if given.port else ports_in_a_row(5)
    with Cluster(given.broker, directory, extra=SETTINGS, ports=ports[:3]) as cluster, apache_kafka(ports[3], directory / "kafka") as kafka:
        cluster.start_all()
        old, new = Site(kafka, replicas=1), Site(cluster.bootstrap, replicas=3)
        for site in (old, new):
            make_the_topic_of_groups(site.bootstrap)
        for created in old.admin.create_topics([NewTopic(name, PARTITIONS, 1, config=config) for name, config in TOPICS.items()]).values():
            created.result(TIMEOUT)
        old.run_application("before")
        configuration = documented_configuration(old, new)
        migrate(old, new, configuration, jars, directory / "from-kafka.properties")

        for deleted in old.admin.delete_topics(list(TOPICS)).values():
            deleted.result(TIMEOUT)
        wait_until(lambda: not old.topics(), "Kafka has deleted its topics")
        migrate(new, old, configuration.replace("old->new", "new->old"), jars, directory / "back-to-kafka.properties")


if __name__ == "__main__":
    main()
