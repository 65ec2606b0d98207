"""Freezes one of a broker's two file systems with fsfreeze, and checks what clients and the operator see.

It mounts a loop device, so it needs root and mkfs.ext4.
"""

import argparse
import contextlib
import os
import pathlib
import subprocess
import tempfile
import time
import urllib.request

from cluster import Cluster, free_ports
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

STALLED = "kafka_log_logmanager_stalledlogdirectorycount"


def wait_until(condition, what):
    deadline = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(0.2)


@contextlib.contextmanager
def file_system(path):
    image = path.with_suffix(".img")
    path.mkdir()
    for command in (["truncate", "-s", "400M", image], ["mkfs.ext4", "-q", image], ["mount", "-o", "loop", image, path]):
        subprocess.run(command, check=True)
    try:
        yield path
    finally:
        subprocess.run(["umount", "--lazy", path], check=True)


@contextlib.contextmanager
def frozen(path):
    subprocess.run(["fsfreeze", "--freeze", path], check=True)
    try:
        yield
    finally:
        subprocess.run(["fsfreeze", "--unfreeze", path], check=True)


def check(cluster, metrics_port, disk):
    def get(path):
        with urllib.request.urlopen(f"http://127.0.0.1:{metrics_port}{path}", timeout=10) as response:
            return response.read().decode()

    def command(*arguments):
        return subprocess.run([cluster.binary, *arguments, "--bootstrap", cluster.bootstrap], capture_output=True, text=True, timeout=60, check=False)

    def describe_group():
        done = command("group", "describe", group)
        return done.returncode, {line.split()[0]: line.split()[1:4] for line in done.stdout.splitlines()[2:]}

    client = {"bootstrap.servers": cluster.bootstrap, "log_level": 0}
    admin = AdminClient(client)
    admin.create_topics([NewTopic("orders", 2, 1)])["orders"].result(30)
    # One producer for each partition, because a request that has reached the frozen disk blocks its connection.
    producers = [Producer({**client, "enable.idempotence": True}) for _ in range(2)]
    acknowledged = [[], []]

    def send(partition, value):
        def record(error, message):
            acknowledged[partition].append(error or message.value())

        producers[partition].produce("orders", value, partition=partition, on_delivery=record)

    for partition in range(2):
        send(partition, b"before")
        assert producers[partition].flush(30) == 0
    # The partitions of __consumer_offsets for these groups are 0 and 1.
    groups = ["b", "a"]
    consumers = [Consumer({**client, "group.id": group, "enable.auto.commit": False}) for group in groups]
    for consumer in consumers:
        consumer.commit(offsets=[TopicPartition("orders", partition, 0) for partition in range(2)], asynchronous=False)
    (stalled,) = [int(path.name[-1]) for path in disk.glob("data/orders-?")]
    (stalled_group,) = [int(path.name[-1]) for path in disk.glob("data/__consumer_offsets-?")]
    healthy, group = 1 - stalled, groups[1 - stalled_group]

    with frozen(disk):
        send(stalled, b"during")
        consumers[stalled_group].commit(offsets=[TopicPartition("orders", 0, 1)])
        wait_until(lambda: f"{STALLED} 1" in get("/metrics"), "the metric shows the stall")
        assert get("/ready").strip() == "ok, but the disk of a log directory is stalled"
        send(healthy, b"during")
        assert producers[healthy].flush(10) == 0
        assert producers[stalled].flush(0) == 1
        assert describe_group() == (1, {f"orders/{healthy}": ["0", "2", "2"], f"orders/{stalled}": ["0", "-", "-"]})
        assert "stalled" in command("doctor").stdout
        assert "stalled" in command("reassign", "list").stderr
        assert f'"{group}"' in get("/metrics")
        # The list would be incomplete.
        listed = command("group", "list")
        assert listed.returncode == 1 and "coordinator" in listed.stderr.lower(), listed

    assert producers[stalled].flush(30) == 0
    assert acknowledged == [[b"before", b"during"]] * 2
    wait_until(lambda: f"{STALLED} 0" in get("/metrics"), "the stall is over")
    assert get("/ready").strip() == "ok"
    assert describe_group() == (0, {"orders/0": ["0", "2", "2"], "orders/1": ["0", "2", "2"]})
    for consumer in consumers:
        consumer.close()

    cluster.kill_all()
    cluster.start_all()
    for partition in range(2):
        assert command("consume", "orders", "--partition", str(partition)).stdout == "before\nduring\n"


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--broker", required=True)
    arguments = parser.parse_args()
    if os.geteuid() != 0:
        print("skipped: mounting and freezing a file system needs root")
        return
    (metrics_port,) = free_ports(1)
    extra = f'"metrics.listener" = "127.0.0.1:{metrics_port}"\n"offsets.topic.num.partitions" = 2\n'
    with (
        tempfile.TemporaryDirectory() as directory,
        file_system(pathlib.Path(directory, "disk")) as disk,
        Cluster(arguments.broker, f"{directory}/cluster", brokers=1, extra=extra) as cluster,
    ):
        config = cluster.directory / "broker-1/broker.toml"
        config.write_text(config.read_text().replace('"data"', f'"data,{disk}/data"'))
        cluster.start_all()
        check(cluster, metrics_port, disk)
    print("the other disk was served during the freeze, and no record was lost")


if __name__ == "__main__":
    main()
