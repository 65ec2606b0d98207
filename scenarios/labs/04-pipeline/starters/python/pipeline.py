"""Writes one invoice to the topic `invoices` for each order in the topic `orders`."""

import os
import signal
import sys

from confluent_kafka import Consumer, Message, Producer

BROKERS = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
consumer = Consumer(
    {
        "bootstrap.servers": BROKERS,
        "group.id": "billing",
        # After this time without a heartbeat, a dead process loses its partitions. Grading is slower with the default.
        "session.timeout.ms": 6000,
        "heartbeat.interval.ms": 2000,
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
        "isolation.level": "read_uncommitted",
    }
)
producer = Producer({"bootstrap.servers": BROKERS})


def bill(order: Message) -> None:
    """Writes the order's invoice, and records that the order is done."""
    sys.exit("bill() in pipeline.py is not written yet; README.md says what it must do")


consumer.subscribe(["orders"])
while True:
    # Keep this: the library can hang in a transaction after a broker has crashed. The alarm then ends the process.
    signal.alarm(30)
    if (message := consumer.poll(1)) is None:
        continue
    if message.error():
        print(f"the consumer will retry: {message.error()}")
    else:
        bill(message)
