"""Writes each order in the topic `orders` to the table `orders`, exactly once. On an error it exits, and is started again."""

import json
import os

import psycopg
from confluent_kafka import Message
from kafka_loop import MISTAKE, consume

if MISTAKE:
    # Mistake: plain inserts into a table without a key. After a crash between an insert and the commit of its offset,
    # the order is read again and gets a second row.
    CREATE = "CREATE TABLE IF NOT EXISTS orders (id text NOT NULL, number bigint NOT NULL)"
    INSERT = "INSERT INTO orders VALUES (%(id)s, %(number)s)"
else:
    CREATE = "CREATE TABLE IF NOT EXISTS orders (id text PRIMARY KEY, number bigint NOT NULL)"
    INSERT = "INSERT INTO orders VALUES (%(id)s, %(number)s) ON CONFLICT (id) DO NOTHING"


def main() -> None:
    with psycopg.connect(os.environ["DATABASE_URL"], autocommit=True) as database:
        database.execute(CREATE)

        def store(message: Message) -> None:
            if value := message.value():
                database.execute(INSERT, json.loads(value))

        consume("orders", {"group.id": "sink", "auto.offset.reset": "earliest"}, store)


if __name__ == "__main__":
    main()
