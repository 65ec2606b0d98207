"""Produces a temperature reading at a fixed interval."""

import argparse
import json
import math
import time

from confluent_kafka import Producer


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__)
    arguments.add_argument("--bootstrap", default="localhost:9092")
    arguments.add_argument("--every", type=float, default=3.0, metavar="SECONDS")
    options = arguments.parse_args()
    producer = Producer({"bootstrap.servers": options.bootstrap, "enable.idempotence": True, "linger.ms": 0})
    number = 0
    while True:
        # Now and then somebody opens the door to the oven.
        celsius = round(22 + 2 * math.sin(number / 2) + (4 if number % 5 == 4 else 0), 1)
        reading = {"at": time.time(), "celsius": celsius}
        producer.produce("metrics", json.dumps(reading), key="hall")
        producer.flush()
        number += 1
        time.sleep(options.every)


if __name__ == "__main__":
    main()
