"""A pipeline that works in transactions, with confluent-kafka. What it is asked and what it says is written down in ../../transactions.py."""

import json
import sys

from confluent_kafka import (
    Consumer,
    KafkaError,
    KafkaException,
    Message,
    Producer,
    __version__,
)

PATIENCE = 30.0


def say(what: str, value: object) -> None:
    print(json.dumps({what: value}), flush=True)


class Pipeline:
    def __init__(self, bootstrap: str, name: str, target: str, timeout_ms: str, group: str = "", source: str = "") -> None:
        self.target = target
        self.failed: list[KafkaError] = []
        self.is_new = True
        self.producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": name, "transaction.timeout.ms": int(timeout_ms)})
        self.consumer = None
        if group:
            settings = {"enable.auto.commit": False, "auto.offset.reset": "earliest", "isolation.level": "read_committed"}
            self.consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": group, **settings})
            self.consumer.subscribe([source])

    def begin(self) -> None:
        if self.is_new:
            self.producer.init_transactions(PATIENCE)
            self.is_new = False
        self.producer.begin_transaction()

    def send(self, *values: str) -> None:
        for value in values:
            self.producer.produce(self.target, value, partition=int(value) % 2, on_delivery=self.delivered)
        self.producer.flush(PATIENCE)
        if self.failed:
            raise KafkaException(self.failed.pop())

    def delivered(self, error: KafkaError | None, _: Message) -> None:
        if error is not None:
            self.failed.append(error)

    def copy(self, count: str) -> None:
        assert self.consumer is not None
        messages = self.consumer.consume(int(count), PATIENCE)
        self.send(*((message.value() or b"").decode() for message in messages))
        after = self.consumer.position(self.consumer.assignment())
        self.producer.send_offsets_to_transaction(after, self.consumer.consumer_group_metadata(), PATIENCE)

    def commit(self) -> None:
        self.producer.commit_transaction(PATIENCE)

    def abort(self) -> None:
        self.producer.abort_transaction(PATIENCE)


def main() -> None:
    say("version", __version__)
    pipeline = Pipeline(*sys.argv[1:])
    for line in sys.stdin:
        word, *arguments = line.split()
        try:
            getattr(pipeline, word)(*arguments)
            say("done", word)
        except KafkaException as error:
            say("error", str(error))
    if pipeline.consumer:
        pipeline.consumer.close()


if __name__ == "__main__":
    main()
