"""What the services on confluent-kafka share: a consumer loop, and a send that waits for its acknowledgement."""

import os
import signal
import sys
import threading
from collections.abc import Callable
from typing import Any

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer

MISTAKE = os.environ.get("MISTAKE") == "1"
CLUSTER = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}


def consume(topic: str, settings: dict[str, Any], handle: Callable[[Message], None]) -> None:
    """Handles each record at least once, until SIGTERM. An exception of the handler ends the loop before the record is committed."""
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    # By default poll() stores the offset, and the auto-commit could pass a record before it is handled.
    consumer = Consumer({**CLUSTER, "enable.auto.offset.store": False, **settings})
    try:
        consumer.subscribe([topic])
        while not stopping.is_set():
            message = consumer.poll(1.0)
            if message is None:
                continue
            if error := message.error():
                if error.fatal():
                    raise KafkaException(error)
                print(f"the consumer reported an error and will retry: {error}", file=sys.stderr)
            else:
                handle(message)
                consumer.store_offsets(message)
    finally:
        consumer.close()


def send(producer: Producer, topic: str, key: bytes | None, value: bytes | None) -> None:
    """Returns once the record is acknowledged, and raises KafkaException if it has failed."""
    results: list[KafkaError | None] = []
    producer.produce(topic, value, key, on_delivery=lambda error, _: results.append(error))
    while not results:
        producer.flush()
    if results[0]:
        raise KafkaException(results[0])
