"""Mistake: the offset is committed before the invoice is written. A crash in between loses the order."""

import contextlib
import sys

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer
from shop import BOOTSTRAP, FIXED, stopping

group = {"group.id": "billing", "auto.offset.reset": "earliest", "enable.auto.commit": False}
consumer = Consumer(BOOTSTRAP | group | {"session.timeout.ms": 6000, "heartbeat.interval.ms": 1000})
producer = Producer(BOOTSTRAP | {"enable.idempotence": True})


def exit_on_error(error: KafkaError | None, _: Message) -> None:
    if error:
        sys.exit(f"an invoice was not written: {error}")


def commit() -> None:
    # After a failed commit the orders are billed again, which at-least-once allows.
    with contextlib.suppress(KafkaException):
        consumer.commit(asynchronous=False)


consumer.subscribe(["orders"])
while not stopping.is_set():
    batch = [order for order in consumer.consume(100, 0.2) if not order.error()]
    if batch and not FIXED:
        commit()
    for order in batch:
        producer.produce("invoices", key=order.key(), value=order.value(), on_delivery=exit_on_error)
    producer.flush()
    if batch and FIXED:
        commit()
consumer.close()
