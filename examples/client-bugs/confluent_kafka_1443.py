"""Bills orders in batches. A payment fails now and then; the consumer then seeks back to that order to try it again."""

import os
import random
import signal
import threading

from confluent_kafka import Consumer, Producer, TopicPartition

stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())
servers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
producer = Producer(servers | {"enable.idempotence": True})
consumer = Consumer(servers | {"group.id": "billing", "auto.offset.reset": "earliest", "enable.auto.offset.store": False})
consumer.subscribe(["orders"])
while not stopping.is_set():
    rewound = set()
    for order in consumer.consume(10, 0.5):
        partition, offset = order.partition(), order.offset()
        if order.error() or partition is None or offset is None or partition in rewound:
            continue
        if random.random() < 0.05:
            consumer.seek(TopicPartition("orders", partition, offset))
            rewound.add(partition)
        else:
            producer.produce("invoices", key=order.key(), value=order.value())
            producer.flush()
            consumer.store_offsets(order)
consumer.close()
