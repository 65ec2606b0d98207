"""Writes each order in the topic `orders` to the table `orders`, exactly once."""

import json
import os
import signal
import sys
import threading

from confluent_kafka import Consumer, KafkaException
from database import connect

if os.environ.get("MISTAKE") == "1":
    # Mistake: plain inserts into a table without a key. After a crash between an insert and the commit of its offset,
    # the order is read again and gets a second row.
    CREATE = "CREATE TABLE IF NOT EXISTS orders (id text NOT NULL, number bigint NOT NULL)"
    INSERT = "INSERT INTO orders VALUES (%(id)s, %(number)s)"
else:
    CREATE = "CREATE TABLE IF NOT EXISTS orders (id text PRIMARY KEY, number bigint NOT NULL)"
    INSERT = "INSERT INTO orders VALUES (%(id)s, %(number)s) ON CONFLICT (id) DO NOTHING"


def main() -> None:
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    consumer = Consumer(
        {
            "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
            "group.id": "sink",
            "auto.offset.reset": "earliest",
            # By default poll() stores the offset, and the auto-commit could pass an order before its insert.
            "enable.auto.offset.store": False,
        }
    )
    try:
        with connect() as database:
            database.execute(CREATE)
            consumer.subscribe(["orders"])
            while not stopping.is_set():
                message = consumer.poll(1.0)
                if message is None:
                    continue
                if error := message.error():
                    if error.fatal():
                        raise KafkaException(error)
                    print(f"the consumer reported an error and will retry: {error}", file=sys.stderr)
                elif value := message.value():
                    database.execute(INSERT, json.loads(value))
                    consumer.store_offsets(message)
    finally:
        consumer.close()


if __name__ == "__main__":
    main()
