"""Mistake: acks=1. The leader acknowledges a record that no follower has, and the next leader never gets it."""

from confluent_kafka import Producer
from shop import BOOTSTRAP, FIXED, orders

producer = Producer(BOOTSTRAP | ({"acks": "all", "enable.idempotence": True} if FIXED else {"acks": 1}))
for order in orders():
    producer.produce("orders", key=order)
    producer.poll(0)
producer.flush()
