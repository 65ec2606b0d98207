"""A pipeline that works in transactions, with kafka-python. What it is asked and what it says is written down in ../../transactions.py."""

import json
import logging
import sys

from kafka import KafkaConsumer, KafkaProducer, OffsetAndMetadata, __version__
from kafka.errors import KafkaError

PATIENCE = 30


def say(what: str, value: object) -> None:
    print(json.dumps({what: value}), flush=True)


class Pipeline:
    def __init__(self, bootstrap: str, name: str, target: str, timeout_ms: str, group: str = "", source: str = "") -> None:
        self.target = target
        self.is_new = True
        servers = bootstrap.split(",")
        self.producer = KafkaProducer(bootstrap_servers=servers, transactional_id=name, transaction_timeout_ms=int(timeout_ms))
        self.consumer = None
        if group:
            self.consumer = KafkaConsumer(
                source,
                bootstrap_servers=servers,
                group_id=group,
                enable_auto_commit=False,
                auto_offset_reset="earliest",
                isolation_level="read_committed",
            )

    def begin(self) -> None:
        if self.is_new:
            self.producer.init_transactions()
            self.is_new = False
        self.producer.begin_transaction()

    def send(self, *values: str) -> None:
        sent = [self.producer.send(self.target, value.encode(), partition=int(value) % 2) for value in values]
        self.producer.flush(PATIENCE)
        for each in sent:
            each.get(PATIENCE)

    def copy(self, count: str) -> None:
        assert self.consumer is not None
        polled = self.consumer.poll(timeout_ms=PATIENCE * 1000, max_records=int(count))
        for place, records in polled.items():
            self.send(*(record.value.decode() for record in records))
            after = OffsetAndMetadata(records[-1].offset + 1, "", -1)
            self.producer.send_offsets_to_transaction({place: after}, self.consumer.group_metadata())

    def commit(self) -> None:
        self.producer.commit_transaction()

    def abort(self) -> None:
        self.producer.abort_transaction()


def main() -> None:
    logging.basicConfig(level=logging.WARNING)
    say("version", __version__)
    pipeline = Pipeline(*sys.argv[1:])
    for line in sys.stdin:
        word, *arguments = line.split()
        try:
            getattr(pipeline, word)(*arguments)
            say("done", word)
        except KafkaError as error:
            say("error", repr(error))
    if pipeline.consumer:
        pipeline.consumer.close()


if __name__ == "__main__":
    main()
