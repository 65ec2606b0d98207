"""Makes the block device of a leader hang, and checks that another broker takes over in time and nothing is lost.

The device is a loop device whose image is on a frozen file system, so it takes no write and its syncs never end.
It needs root and mkfs.ext4.
"""

import argparse
import os
import pathlib
import subprocess
import tempfile
import time
import urllib.error
import urllib.request

from cluster import Cluster, free_ports
from confluent_kafka import KafkaError, KafkaException, Message, Producer
from confluent_kafka.admin import AdminClient, NewTopic
from frozen_disk import file_system, frozen, wait_until

HANDOVER_SECONDS_MAX = 15


def is_ready(port: int) -> bool:
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/ready", timeout=10):
            return True
    except urllib.error.HTTPError:
        return False


def check(cluster: Cluster, metrics_port: int, outer: pathlib.Path) -> float:
    """Returns the seconds until the handover."""

    def command(*arguments: str) -> str:
        words = [cluster.binary, *arguments, "--bootstrap", f"127.0.0.1:{cluster.ports[1]}"]
        return subprocess.run(words, capture_output=True, text=True, timeout=60, check=False).stdout

    def leader() -> int | None:
        """None if the client has asked the hung broker, which closes such connections."""
        try:
            return int(admin.list_topics("orders", timeout=1).topics["orders"].partitions[0].leader)
        except KafkaException:
            return None

    def record(error: KafkaError | None, message: Message) -> None:
        acknowledged.append(error or message.value())

    acknowledged: list[object] = []
    admin = AdminClient({"bootstrap.servers": f"127.0.0.1:{cluster.ports[1]}", "log_level": 0})
    wait_until(lambda: len(admin.list_topics(timeout=10).brokers) == 3, "all brokers are registered")
    admin.create_topics([NewTopic("orders", 1, replica_assignment=[[1, 2, 3]])])["orders"].result(30)
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "log_level": 0, "enable.idempotence": True})
    producer.produce("orders", b"before", on_delivery=record)
    assert producer.flush(30) == 0
    wait_until(lambda: leader() == 1, "broker 1 leads")

    with frozen(outer):
        began = time.monotonic()
        producer.produce("orders", b"during", on_delivery=record)
        wait_until(lambda: leader() in (2, 3), "another broker leads")
        seconds = time.monotonic() - began
        assert seconds < HANDOVER_SECONDS_MAX, seconds
        assert producer.flush(60) == 0
        assert not is_ready(metrics_port)
        assert "offline-log-directory" in (report := command("doctor")) or "fenced-broker" in report, report

    wait_until(lambda: is_ready(metrics_port), "the broker is ready again")
    assert acknowledged == [b"before", b"during"]
    cluster.kill_all()
    cluster.start_all()
    assert command("consume", "orders") == "before\nduring\n"
    return seconds


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--broker", required=True)
    arguments = parser.parse_args()
    if os.geteuid() != 0:
        print("skipped: mounting and freezing a file system needs root")
        return
    (metrics_port,) = free_ports(1)
    with (
        tempfile.TemporaryDirectory() as directory,
        file_system(pathlib.Path(directory, "outer")) as outer,
        file_system(outer / "disk") as disk,
        Cluster(arguments.broker, f"{directory}/cluster") as cluster,
    ):
        config = cluster.directory / "broker-1/broker.toml"
        config.write_text(config.read_text().replace('"data"', f'"{disk}/data"') + f'"metrics.listener" = "127.0.0.1:{metrics_port}"\n')
        cluster.start_all()
        seconds = check(cluster, metrics_port, outer)
    print(f"another broker led after {seconds:.1f} s, and no record was lost")


if __name__ == "__main__":
    main()
