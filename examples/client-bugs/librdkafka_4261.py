"""Writes an invoice for each order. That takes 20 ms, so fetched orders wait in the consumer's queue."""

import os
import signal
import threading
import time

from confluent_kafka import Consumer, Producer

stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())
servers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
producer = Producer(servers | {"enable.idempotence": True})
consumer = Consumer(servers | {"group.id": "billing", "auto.offset.reset": "earliest"})
consumer.subscribe(["orders"])
while not stopping.is_set():
    order = consumer.poll(0.2)
    if order and not order.error():
        time.sleep(0.02)
        producer.produce("invoices", key=order.key(), value=order.value())
        producer.poll(0)
producer.flush()
consumer.close()
