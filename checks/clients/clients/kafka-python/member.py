"""A member of a group, with kafka-python. What it is asked and what it says is written down in ../../clients.py."""

import json
import logging
import os
import signal
import sys
import threading

from kafka import ConsumerRebalanceListener, KafkaConsumer, TopicPartition, __version__
from kafka.errors import KafkaError
from kafka.net.sasl.oauth import AbstractTokenProvider


def say(what: str, value: object) -> None:
    print(json.dumps({what: value}), flush=True)


class Told(ConsumerRebalanceListener):  # type: ignore[misc]
    def on_partitions_assigned(self, assigned: list[TopicPartition]) -> None:
        say("assigned", [each.partition for each in assigned])

    def on_partitions_revoked(self, revoked: list[TopicPartition]) -> None:
        say("revoked", [each.partition for each in revoked])


class Token(AbstractTokenProvider):  # type: ignore[misc]
    def token(self) -> str:
        return os.environ["SASL_PASSWORD"]


def security() -> dict[str, object]:
    mechanism = os.environ.get("SASL_MECHANISM")
    settings = {
        "security_protocol": "SASL_SSL" if mechanism else "SSL",
        "ssl_cafile": os.environ.get("TLS_CA"),
        "ssl_certfile": os.environ.get("TLS_KEYSTORE"),
        "ssl_keyfile": os.environ.get("TLS_KEYSTORE"),
        "sasl_mechanism": mechanism,
        "sasl_plain_username": os.environ.get("SASL_USER"),
        "sasl_plain_password": os.environ.get("SASL_PASSWORD"),
        "sasl_oauth_token_provider": Token(),
    }
    return {key: value for key, value in settings.items() if value and "TLS_CA" in os.environ}


def main() -> None:
    bootstrap, group, topic, _, *instance = sys.argv[1:]
    is_over = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: is_over.set())
    logging.basicConfig(level=logging.WARNING)
    say("version", __version__)
    consumer = KafkaConsumer(
        bootstrap_servers=bootstrap.split(","),
        group_id=group,
        group_instance_id=instance[0] if instance else None,
        auto_offset_reset="earliest",
        enable_auto_commit=False,
        session_timeout_ms=30000,
        heartbeat_interval_ms=500,
        **security(),
    )
    consumer.subscribe([topic], listener=Told())
    while not is_over.is_set():
        # Where a member joins just between two polls, the library has it join again, which is a rebalance for all.
        polled = consumer.poll(timeout_ms=2000, max_records=100)
        if polled:
            say("read", [record.value.decode() for records in polled.values() for record in records])
            try:
                consumer.commit()
            except KafkaError as error:
                print(repr(error), file=sys.stderr)
    consumer.close()


if __name__ == "__main__":
    main()
