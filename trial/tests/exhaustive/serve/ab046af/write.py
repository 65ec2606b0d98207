#!/usr/bin/env python3
"""Writes this fixture with a build of ab046af: write.py TRIAL DIR PORT. Needs checks/clients/requirements.txt.

DIR/traffic.trial is the kept cluster; DIR/expected.txt is what that build serves from a copy of it.
With a fourth argument, only prints what TRIAL serves from DIR.
"""

import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.request

import kafka
from confluent_kafka import (
    Consumer,
    ConsumerGroupTopicPartitions,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewPartitions,
    NewTopic,
)

trial, folder, port = sys.argv[1], sys.argv[2], int(sys.argv[3])
address, control = f"127.0.0.1:{port}", f"127.0.0.1:{port + 4}"
base = {"bootstrap.servers": address, "log_level": 0}


def serve(data, *more):
    ready = tempfile.mktemp()
    command = [trial, "serve", "--data", data, "--listen", address, "--control", control, "--ready-file", ready, "--for", "5m"]
    process = subprocess.Popen(command + list(more), stdout=sys.stderr)
    while not os.path.exists(ready):
        assert process.poll() is None
        time.sleep(0.05)
    os.remove(ready)
    return process


def post(path, **body):
    urllib.request.urlopen(f"http://{control}/{path}", json.dumps(body).encode()).read()


def done(futures):
    return [future.result() for future in futures.values()]


def send(producer, topic, partitions, tag, count):
    for number in range(count):
        producer.produce(topic, f"{tag}-{number}", f"k{number % 3}", number % partitions)
    assert producer.flush(60) == 0


def transactional(name):
    producer = Producer({**base, "transactional.id": name})
    producer.init_transactions()
    return producer


def first_session():
    admin = AdminClient(base)
    done(
        admin.create_topics(
            [
                NewTopic("orders", 3, 3, config={"min.insync.replicas": "2"}),
                NewTopic("payments", 2, 3),
                NewTopic("gone", 1, 1),
                NewTopic("again", 1, 1),
                NewTopic("stamped", 1, 2, config={"message.timestamp.type": "LogAppendTime"}),
                NewTopic("small", 1, 1, config={"max.message.bytes": "200", "cleanup.policy": "compact"}),
            ]
        )
    )
    for refused in [NewTopic("orders", 7, 1), NewTopic("invalid", 1, 1, config={"retention.ms": "soon"})]:
        assert admin.create_topics([refused])[refused.topic].exception()
    idempotent = Producer({**base, "enable.idempotence": True, "batch.num.messages": 2, "compression.type": "gzip"})
    plain = Producer({**base, "acks": 1})
    send(idempotent, "orders", 3, "idempotent", 18)
    for topic in ["orders", "gone", "again", "stamped", "small", "automatic"]:
        send(plain, topic, 1, "plain", 3)
    plain.produce("small", "too large" * 40, "k0")
    plain.flush(60)
    # The leader appends these, and loses its power before it can respond. The producer sends them again.
    post("fault", fault='slow { of = "all brokers", latency = "150ms" }', **{"for": "1s"})
    for number in range(6):
        idempotent.produce("orders", f"retried-{number}", None, number % 3)
    idempotent.poll(0.55)
    post("fault", fault="crash leader of orders/0", **{"for": "1s"})
    send(idempotent, "orders", 3, "after-the-crash", 6)
    time.sleep(2)
    post("heal")
    time.sleep(2)
    payer = transactional("payer")
    for tag, end in [("committed", payer.commit_transaction), ("aborted", payer.abort_transaction), ("committed-too", payer.commit_transaction)]:
        payer.begin_transaction()
        send(payer, "payments", 2, tag, 4)
        end()
    reader = Consumer({**base, "group.id": "readers", "auto.offset.reset": "earliest", "enable.auto.commit": False})
    reader.subscribe(["orders", "payments"])
    for _ in range(30):
        reader.commit(reader.poll(30), asynchronous=False)
    outsider = Consumer({**base, "group.id": "readers"})
    try:
        outsider.commit(offsets=[TopicPartition("automatic", 0, 1)], asynchronous=False)
        sys.exit("a commit from outside a group with members must be refused")
    except KafkaException:
        outsider.close()
    reader.close()
    done(admin.delete_topics(["gone", "again"]))


def second_session():
    admin = AdminClient(base)
    done(admin.create_topics([NewTopic("again", 2, 2)]))
    done(admin.create_partitions([NewPartitions("orders", 4)]))
    entry = ConfigEntry("segment.ms", "86400000", incremental_operation=AlterConfigOpType.SET)
    done(admin.incremental_alter_configs([ConfigResource("topic", "orders", incremental_configs=[entry])]))
    done(admin.delete_records([TopicPartition("orders", 1, 3)]))
    time.sleep(1)
    # This client puts several partitions into one request.
    several = kafka.KafkaProducer(bootstrap_servers=address, linger_ms=50)
    for topic, partitions in [("orders", 4), ("again", 2), ("stamped", 1)]:
        for number in range(8):
            several.send(topic, f"python-{number}".encode(), partition=number % partitions)
    several.close()
    send(Producer({**base, "acks": 0}), "automatic", 1, "unacknowledged", 2)
    zombie = transactional("payer")
    zombie.begin_transaction()
    send(zombie, "payments", 2, "fenced", 2)
    payer, member = transactional("payer"), Consumer({**base, "group.id": "pipeline"})
    for offset, end in [(4, payer.commit_transaction), (6, payer.abort_transaction)]:
        payer.begin_transaction()
        send(payer, "payments", 1, f"pipeline-{offset}", 2)
        payer.send_offsets_to_transaction([TopicPartition("orders", 2, offset, "note")], member.consumer_group_metadata())
        end()
    member.close()
    time.sleep(0.5)


def read(topic, partition, isolation):
    consumer = Consumer(
        {
            **base,
            "group.id": "unused",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "isolation.level": isolation,
            "fetch.wait.max.ms": 10,
        }
    )
    start, end = consumer.get_watermark_offsets(TopicPartition(topic, partition))
    consumer.assign([TopicPartition(topic, partition, start)])
    records = []
    while not (record := consumer.poll(30)).error():
        records.append(record)
    assert record.error().code() == KafkaError._PARTITION_EOF
    consumer.close()
    return start, end, records


def contents():
    admin = AdminClient(base)
    for name, topic in sorted(admin.list_topics().topics.items()):
        if name.startswith("__"):
            continue
        [settings] = done(admin.describe_configs([ConfigResource("topic", name)]))
        own = "".join(f" {key}={entry.value}" for key, entry in sorted(settings.items()) if entry.source == 1)
        yield f"topic {name} replicas={len(topic.partitions[0].replicas)}{own}"
        for partition in sorted(topic.partitions):
            start, end, records = read(name, partition, "read_uncommitted")
            committed = {record.offset() for record in read(name, partition, "read_committed")[2]}
            yield f"  partition {partition} {start}..{end}"
            for record in records:
                key, aborted = (record.key() or b"-").decode(), "" if record.offset() in committed else " aborted"
                yield f"    {record.offset()} {record.timestamp()[1]} {key} {record.value().decode()}{aborted}"
    for group in ["pipeline", "readers"]:
        [offsets] = done(admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)]))
        for one in sorted(offsets.topic_partitions, key=lambda one: (one.topic, one.partition)):
            yield f"group {group} {one.topic}-{one.partition} {one.offset} {one.metadata or '-'}"


def served_from(data):
    process = serve(data)
    try:
        return "".join(f"{line}\n" for line in contents())
    finally:
        process.terminate()
        process.wait()


if len(sys.argv) == 5:
    sys.exit(print(served_from(folder), end=""))
# Without retention, the records are still there when the test runs in a later year.
for session, more, end in [(first_session, ["--set", 'cluster.config."log.retention.ms"=-1'], "terminate"), (second_session, [], "kill")]:
    process = serve(folder, *more)
    try:
        session()
    finally:
        getattr(process, end)()
        process.wait()
with tempfile.TemporaryDirectory() as copy, open(f"{folder}/expected.txt", "w") as expected:
    shutil.copy(f"{folder}/traffic.trial", copy)
    expected.write(served_from(copy))
