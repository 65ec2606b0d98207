"""Mistake: retries are off to avoid duplicates, and nothing looks at the results. A failed record is gone."""

from confluent_kafka import Producer
from shop import BOOTSTRAP, FIXED, orders

producer = Producer(BOOTSTRAP | ({"enable.idempotence": True} if FIXED else {"retries": 0}))
for order in orders():
    producer.produce("orders", key=order)
    producer.poll(0)
producer.flush()
