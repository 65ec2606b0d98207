"""The shop's orders on a cluster whose answers come late, now and not in production. `run` starts these tests."""

import json
import os
import subprocess
import urllib.request
from collections import Counter

import orders
import pytest
from confluent_kafka import Consumer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

TRIAL = os.environ.get("TRIAL", "trial")
LISTEN, CONTROL = "127.0.0.1:29092", "127.0.0.1:29091"


@pytest.fixture
def cluster(tmp_path):
    """A simulated cluster that other tests know nothing of."""
    ready = tmp_path / "ready"
    options = [
        "--listen",
        LISTEN,
        "--control",
        CONTROL,
        "--ready-file",
        ready,
        "--record",
        tmp_path / "recording",
    ]
    served = subprocess.Popen([TRIAL, "serve", "--check", *options])
    while not ready.exists():
        assert served.poll() is None, "the cluster did not start"
    admin = AdminClient({"bootstrap.servers": LISTEN})
    admin.create_topics([NewTopic(orders.TOPIC, 1, 3)])[orders.TOPIC].result()
    yield served, tmp_path / "recording"
    served.terminate()
    assert served.wait() == 0, "the simulated cluster violated an invariant"


def fault(words, lasts):
    asked = json.dumps({"fault": words, "for": lasts}).encode()
    urllib.request.urlopen(f"http://{CONTROL}/fault", asked).read()


def stored():
    """How often each order is in the log."""
    consumer = Consumer(
        {
            "bootstrap.servers": LISTEN,
            "group.id": "auditor",
            "enable.partition.eof": True,
        }
    )
    consumer.assign([TopicPartition(orders.TOPIC, 0, 0)])
    found = Counter()
    while (message := consumer.poll(10)) is not None:
        if message.error():
            break
        found[message.value().decode()] += 1
    consumer.close()
    return found


def test_an_order_that_is_sent_again_is_there_twice(cluster):
    producer = orders.producer(LISTEN, patience_ms=1_000)
    orders.place_carelessly(producer, "first")
    fault(
        'slow { of = "leader of orders/0", latency = "1500ms", direction = "out" }',
        "3s",
    )
    orders.place_carelessly(producer, "second")
    assert stored()["second"] > 1, "the resent order should be in the log more than once"


def test_an_order_is_placed_once(cluster):
    producer = orders.careful_producer(LISTEN)
    orders.place(producer, "first")
    fault(
        'slow { of = "leader of orders/0", latency = "1500ms", direction = "out" }',
        "3s",
    )
    orders.place(producer, "second")
    assert stored() == {"first": 1, "second": 1}


def test_the_same_run_comes_again_without_the_application(cluster):
    served, recording = cluster
    orders.place(orders.careful_producer(LISTEN), "first")
    urllib.request.urlopen(f"http://{CONTROL}/stop", b"").read()
    served.wait()
    replayed = subprocess.run([TRIAL, "replay", recording], check=False, capture_output=True, text=True)
    assert "the same digest" in replayed.stdout
