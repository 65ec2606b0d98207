"""A member of a group, with confluent-kafka. What it is asked and what it says is written down in ../../clients.py."""

import json
import os
import signal
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaException, TopicPartition, __version__


def say(what: str, value: object) -> None:
    print(json.dumps({what: value}), flush=True)


def security() -> dict[str, object]:
    settings: dict[str, object] = dict(json.loads(os.environ.get("LIBRDKAFKA_SETTINGS", "{}")))
    if settings.get("sasl.mechanism") == "OAUTHBEARER":
        settings["oauth_cb"] = lambda _: (os.environ["SASL_PASSWORD"], time.time() + 600)
    return settings


def main() -> None:
    bootstrap, group, topic, protocol, *instance = sys.argv[1:]
    is_over = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: is_over.set())
    say("version", __version__)
    # kcat, the same library, has the assignors that stop everyone while partitions move.
    classic = {"session.timeout.ms": 30000, "heartbeat.interval.ms": 500, "partition.assignment.strategy": "cooperative-sticky"}
    consumer = Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": group,
            "group.protocol": protocol,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            **security(),
            **(classic if protocol == "classic" else {}),
            **({"group.instance.id": instance[0]} if instance else {}),
        }
    )

    def assigned(_: Consumer, partitions: list[TopicPartition]) -> None:
        say("assigned", [each.partition for each in partitions])

    def revoked(_: Consumer, partitions: list[TopicPartition]) -> None:
        say("revoked", [each.partition for each in partitions])

    consumer.subscribe([topic], on_assign=assigned, on_revoke=revoked, on_lost=revoked)
    while not is_over.is_set():
        read = [(message.value() or b"").decode() for message in consumer.consume(100, timeout=0.2) if message.error() is None]
        if read:
            say("read", read)
            try:
                consumer.commit(asynchronous=False)
            except KafkaException as error:
                print(error, file=sys.stderr)
    consumer.close()


if __name__ == "__main__":
    main()
