"""Copies `orders` to `invoices` with kafka-python. An exception ends the process without a commit."""

import logging
import os
from contextlib import suppress

from kafka import KafkaConsumer, KafkaProducer, OffsetAndMetadata
from kafka.errors import CommitFailedError, RebalanceInProgressError

EXACTLY_ONCE, BROKERS = os.environ["GUARANTEE"] == "exactly-once", os.environ["KAFKA_BOOTSTRAP_SERVERS"]
logging.basicConfig()
producer = KafkaProducer(bootstrap_servers=BROKERS, transactional_id=f"billing-{os.environ['TRIAL_COPY']}" if EXACTLY_ONCE else None)
if EXACTLY_ONCE:
    producer.init_transactions()
consumer = KafkaConsumer(
    "orders",
    bootstrap_servers=BROKERS,
    group_id="billing",
    auto_offset_reset="earliest",
    enable_auto_commit=False,
    isolation_level="read_committed",
    session_timeout_ms=6000,
    heartbeat_interval_ms=2000,
)
while True:
    if not (batches := consumer.poll(timeout_ms=1000)):
        continue
    offsets = {partition: OffsetAndMetadata(orders[-1].offset + 1, "", -1) for partition, orders in batches.items()}
    if EXACTLY_ONCE:
        producer.begin_transaction()
    for sent in [producer.send("invoices", order.value, order.key) for orders in batches.values() for order in orders]:
        sent.get()
    if EXACTLY_ONCE:
        producer.send_offsets_to_transaction(offsets, consumer.group_metadata())
        producer.commit_transaction()
    else:
        with suppress(CommitFailedError, RebalanceInProgressError):
            consumer.commit(offsets)
