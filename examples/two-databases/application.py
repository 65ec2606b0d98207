"""Consumes readings and stores each in a database, with a flag that says whether it raises an alarm.

A row's key is the record's partition and offset. A record that is consumed again, after a crash or an offset reset,
replaces its row, so the database has each reading once.
"""

import argparse
import json
import signal
import sqlite3
from collections import deque
from contextlib import closing

from confluent_kafka import Consumer

HOT = 25.0
TABLE = """
CREATE TABLE IF NOT EXISTS readings (
    partition INTEGER, place INTEGER, at REAL, celsius REAL, alarm INTEGER, rule TEXT, PRIMARY KEY (partition, place)
)"""


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__)
    arguments.add_argument("--bootstrap", default="localhost:9092")
    arguments.add_argument("--group", required=True)
    arguments.add_argument("--database", required=True)
    arguments.add_argument(
        "--rule", choices=["peak", "mean"], default="peak", help="what raises an alarm: one hot reading, or the mean of the last three"
    )
    options = arguments.parse_args()
    stopped: list[int] = []
    signal.signal(signal.SIGTERM, lambda number, _: stopped.append(number))
    consumer = Consumer(
        {
            "bootstrap.servers": options.bootstrap,
            "group.id": options.group,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
        }
    )
    consumer.subscribe(["metrics"])
    recent: deque[float] = deque(maxlen=3 if options.rule == "mean" else 1)
    with closing(sqlite3.connect(options.database)) as database:
        database.execute(TABLE)
        while not stopped:
            messages = [message for message in consumer.consume(100, timeout=0.2) if message.error() is None]
            if not messages:
                continue
            with database:
                for message in messages:
                    reading = json.loads(message.value() or b"null")
                    if reading is None:
                        continue
                    recent.append(reading["celsius"])
                    alarm = sum(recent) / len(recent) > HOT
                    row = (message.partition(), message.offset(), reading["at"], reading["celsius"], alarm, options.rule)
                    database.execute("INSERT OR REPLACE INTO readings VALUES (?, ?, ?, ?, ?, ?)", row)
            # Only now: whoever dies in between reads these again, and loses none.
            consumer.commit(asynchronous=False)
    consumer.close()


if __name__ == "__main__":
    main()
