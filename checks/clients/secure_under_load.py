"""Secures an open cluster by the procedure in docs/security.md while producers write. No write may fail or be lost."""

import argparse
import json
import pathlib
import subprocess
import tempfile
import threading
import time

from certificates import Authority
from cluster import Cluster, free_ports
from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

NODES = (1, 2, 3)
PARTITIONS = 6
PATIENCE = 60.0
Settings = dict[str, str]


class Writer(threading.Thread):
    def __init__(self, name: str, settings: Settings) -> None:
        super().__init__(name=name, daemon=True)
        self.producer = Producer({**settings, "enable.idempotence": "true", "log_level": "0"})
        self.sent: list[str] = []
        self.errors: list[KafkaError] = []
        self.is_over = threading.Event()
        self.start()

    def run(self) -> None:
        while not self.is_over.wait(0.002):
            self.sent.append(f"{self.name} {len(self.sent)}")
            self.producer.produce("orders", self.sent[-1], partition=len(self.sent) % PARTITIONS, on_delivery=self.delivered)
            self.producer.poll(0)

    def delivered(self, error: KafkaError | None, _: Message) -> None:
        self.errors += [error] if error else []

    def finish(self) -> list[str]:
        self.is_over.set()
        self.join()
        assert self.producer.flush(PATIENCE) == 0 and not self.errors, f"writes of {self.name} failed: {self.errors[:3]}"
        return self.sent


def wait_until_in_sync(client: Settings) -> None:
    admin, deadline = AdminClient({**client, "log_level": "0"}), time.monotonic() + PATIENCE
    while True:
        try:
            partitions = admin.list_topics("orders", timeout=2).topics["orders"].partitions.values()
            if [len(partition.isrs) for partition in partitions] == [len(NODES)] * PARTITIONS:
                return
        except KafkaException:
            pass
        assert time.monotonic() < deadline, "a restarted node did not get back in sync"
        time.sleep(0.1)


def read_all(client: Settings, count: int) -> list[str]:
    consumer = Consumer({**client, "group.id": "check", "enable.auto.commit": "false"})
    consumer.assign([TopicPartition("orders", index, 0) for index in range(PARTITIONS)])
    values: list[str] = []
    while messages := consumer.consume(10_000, timeout=5 if len(values) < count else 0.5):
        assert not any(message.error() for message in messages), messages[0].error()
        values += [(message.value() or b"").decode() for message in messages]
    consumer.close()
    return values


def secure(cluster: Cluster, authority: Authority) -> None:
    ports = free_ports(2 * len(NODES))
    addresses = {"PLAINTEXT": cluster.ports, "SECURE": ports[: len(NODES)], "QUORUM": ports[len(NODES) :]}
    open_client = {"bootstrap.servers": cluster.bootstrap}
    secure_client = {
        "bootstrap.servers": ",".join(f"127.0.0.1:{port}" for port in addresses["SECURE"]),
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": str(authority.truststore),
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.username": "alice",
        "sasl.password": "alice-password",
    }
    settings = {"cluster.id": "compat", "log.dirs": "data", "default.replication.factor": "3", "min.insync.replicas": "2"}

    def administer(words: str, given: str = "") -> None:
        command = [cluster.binary, *words.split(), "--bootstrap", cluster.bootstrap]
        subprocess.run(command, input=given, text=True, stdout=subprocess.DEVNULL, check=True)

    def voters(listener: str) -> Settings:
        return {"controller.quorum.voters": ",".join(f"{node}@127.0.0.1:{addresses[listener][node - 1]}" for node in NODES)}

    def roll(changes: Settings, client: Settings) -> None:
        settings.update(changes)
        for node in NODES:
            listeners = ",".join(f"{name}://127.0.0.1:{ports[node - 1]}" for name, ports in addresses.items())
            own = settings | {"node.id": str(node), "listeners": listeners}
            lines = (f'"{key}" = {value if value.isdecimal() else json.dumps(value)}\n' for key, value in own.items())
            (cluster.directory / f"broker-{node}/broker.toml").write_text("".join(lines))
            cluster.processes[node].terminate()
            assert cluster.processes[node].wait(PATIENCE) == 0
            cluster.start(node)
            wait_until_in_sync(client)

    deadline = time.monotonic() + PATIENCE
    while not all("\nready" in log.read_text() for log in cluster.directory.glob("*/log.txt")) and time.monotonic() < deadline:
        time.sleep(0.05)
    administer(f"topic create orders --partitions {PARTITIONS}")
    before = Writer("open", open_client)
    for user in ("node", "alice"):
        administer(f"user set {user}", f"{user}-password")
    first = {
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SECURE:SASL_SSL,QUORUM:SASL_SSL",
        "inter.broker.listener.name": "PLAINTEXT",
        "controller.listener.names": "PLAINTEXT,QUORUM",
        "ssl.keystore.location": str(authority.keystore("node")),
        "ssl.truststore.location": str(authority.truststore),
        "sasl.enabled.mechanisms": "SCRAM-SHA-512",
        "sasl.mechanism.inter.broker.protocol": "SCRAM-SHA-512",
        "sasl.mechanism.controller.protocol": "SCRAM-SHA-512",
        "sasl.jaas.config": 'org.apache.kafka.common.security.scram.ScramLoginModule required username=node password="node-password";',
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:node;User:ANONYMOUS",
    }
    roll(first | voters("PLAINTEXT"), open_client)
    administer("acl add --allow alice --operation Read,Write --topic orders")
    administer("acl add --allow alice --operation Read --group check")
    wait_until_in_sync(secure_client)
    after = Writer("secure", secure_client)
    sent = before.finish()
    second = {"controller.listener.names": "QUORUM,PLAINTEXT", "inter.broker.listener.name": "SECURE"}
    roll(second | voters("QUORUM"), secure_client)
    del addresses["PLAINTEXT"]
    roll({"controller.listener.names": "QUORUM", "super.users": "User:node"}, secure_client)
    sent += after.finish()
    assert sorted(read_all(secure_client, len(sent))) == sorted(sent), "records were lost or written twice"
    print(f"ok: {len(sent)} records were written during nine restarts; none failed, and each was read once")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--broker", required=True)
    with tempfile.TemporaryDirectory() as directory, Cluster(parser.parse_args().broker, f"{directory}/cluster") as cluster:
        cluster.start_all()
        try:
            secure(cluster, Authority(pathlib.Path(directory)))
        except AssertionError:
            for log in sorted(cluster.directory.glob("*/log.txt")):
                print(log, *log.read_text().splitlines()[-15:], sep="\n")
            raise


if __name__ == "__main__":
    main()
