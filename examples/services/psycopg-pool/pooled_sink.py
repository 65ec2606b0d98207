"""Writes each order in the topic `orders` to the table `orders`, through a pool that replaces broken connections."""

import json
import os
import sys
import time
from functools import partial

from confluent_kafka import Message
from kafka_loop import MISTAKE, consume
from psycopg import OperationalError
from psycopg_pool import ConnectionPool

INSERT = "INSERT INTO orders VALUES (%(id)s, %(number)s) ON CONFLICT (id) DO NOTHING"


def store(pool: ConnectionPool, message: Message) -> None:
    while value := message.value():
        try:
            with pool.connection() as database:
                database.execute(INSERT, json.loads(value))
            return
        except OperationalError as error:
            print(f"the order was not stored: {error}", file=sys.stderr)
            if MISTAKE:
                # Mistake: the error is only logged, so the order's offset is committed without a row.
                return
            time.sleep(1)


def main() -> None:
    # The pool doubles its pause after each failed attempt to connect. It starts over after reconnect_timeout, by default five minutes.
    with ConnectionPool(os.environ["DATABASE_URL"], reconnect_timeout=10) as pool:
        consume("orders", {"group.id": "sink", "auto.offset.reset": "earliest"}, partial(store, pool))


if __name__ == "__main__":
    main()
