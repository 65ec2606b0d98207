"""Mistake: librdkafka's default, enable.idempotence=false. A retry after a lost response writes the record again."""

from confluent_kafka import Producer
from shop import BOOTSTRAP, FIXED, orders

producer = Producer(BOOTSTRAP | {"enable.idempotence": FIXED})
for order in orders():
    producer.produce("orders", key=order)
    producer.poll(0)
producer.flush()
