"""Copies `orders` to `invoices` with librdkafka, through confluent-kafka. An exception ends the process without a commit."""

import os
import sys
from contextlib import suppress

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

EXACTLY_ONCE, PROTOCOL = os.environ["GUARANTEE"] == "exactly-once", os.environ["GROUP_PROTOCOL"]
BROKERS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
SESSION = {"session.timeout.ms": 6000, "heartbeat.interval.ms": 2000} if PROTOCOL == "classic" else {}
OFFSETS = {"auto.offset.reset": "earliest", "enable.auto.commit": not EXACTLY_ONCE, "enable.auto.offset.store": False}
consumer = Consumer({**BROKERS, **SESSION, **OFFSETS, "group.id": "billing", "group.protocol": PROTOCOL})
producer = Producer({**BROKERS, "transactional.id": f"billing-{os.environ['TRIAL_COPY']}"} if EXACTLY_ONCE else {**BROKERS})


def raise_error(error: KafkaError | None, _: Message) -> None:
    if error:
        raise KafkaException(error)


def at_least_once(order: Message) -> None:
    producer.produce("invoices", order.value(), order.key(), on_delivery=raise_error)
    producer.flush()
    # This fails if the partition has been revoked.
    with suppress(KafkaException):
        consumer.store_offsets(order)


def exactly_once(order: Message) -> None:
    partition, offset = order.partition(), order.offset()
    assert partition is not None and offset is not None
    try:
        producer.begin_transaction()
        producer.produce("invoices", order.value(), order.key())
        producer.send_offsets_to_transaction([TopicPartition("orders", partition, offset + 1)], consumer.consumer_group_metadata())
        producer.commit_transaction()
    except KafkaException as error:
        if not error.args[0].txn_requires_abort():
            raise
        producer.abort_transaction()
        consumer.seek(TopicPartition("orders", partition, offset))


if EXACTLY_ONCE:
    producer.init_transactions()
consumer.subscribe(["orders"])
while True:
    if (order := consumer.poll(1)) is None:
        continue
    if (error := order.error()) and error.fatal():
        raise KafkaException(error)
    if error:
        print(error, file=sys.stderr)
    else:
        (exactly_once if EXACTLY_ONCE else at_least_once)(order)
