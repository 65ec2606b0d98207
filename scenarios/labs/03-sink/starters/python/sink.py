"""Reads the topic `orders`, and has the bank charge each order once."""

import os
import sys
import urllib.request
from http.client import HTTPException

from confluent_kafka import Consumer, Message

consumer = Consumer(
    {
        "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        "group.id": "payments",
        # After this time without a heartbeat, a dead process loses its partitions. Grading is slower with the default.
        "session.timeout.ms": 6000,
        "heartbeat.interval.ms": 2000,
    }
)
without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def handle(order: Message) -> None:
    """Charges the order, and records that it is done."""
    sys.exit("handle() in sink.py is not written yet; README.md says what it must do")


def charge(body: bytes | None, key: str) -> bool:
    """Calls the bank once. Returns whether it has confirmed the charge."""
    request = urllib.request.Request(os.environ["BANK_URL"], body, {"Idempotency-Key": key})
    try:
        without_proxy.open(request, timeout=10).close()
    except (OSError, HTTPException) as error:
        print(f"the call to the bank failed: {error}")
        return False
    return True


consumer.subscribe(["orders"])
while True:
    if (message := consumer.poll(1)) is None:
        continue
    if message.error():
        print(f"the consumer will retry: {message.error()}")
    else:
        handle(message)
