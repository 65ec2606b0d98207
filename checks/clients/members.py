"""Members of a group that read and commit while brokers die, and write down what they ask and what they are told."""

import threading
import time
from collections.abc import Callable
from typing import Any, Protocol

from kafka import KafkaConsumer, TopicPartition
from kafka.consumer.subscription_state import ConsumerRebalanceListener
from kafka.errors import KafkaError

GROUP = "auditors"
Offsets = dict[str, int]


class History(Protocol):
    def process(self) -> int: ...

    def say(self, process: int, kind: str, f: str, value: Any, error: str | None = None) -> None: ...


def key(place: TopicPartition) -> str:
    return f"{place.topic}/{place.partition}"


def consumer_of(bootstrap: str) -> KafkaConsumer:
    return KafkaConsumer(
        bootstrap_servers=bootstrap.split(","),
        group_id=GROUP,
        enable_auto_commit=False,
        auto_offset_reset="earliest",
        session_timeout_ms=6000,
        heartbeat_interval_ms=500,
        request_timeout_ms=10000,
        reconnect_backoff_max_ms=500,
    )


class Told(ConsumerRebalanceListener):  # type: ignore[misc]
    """What a member is told to read, and to read no more."""

    def __init__(self, history: History, process: int, consumer: KafkaConsumer) -> None:
        self.history, self.process, self.consumer = history, process, consumer
        self.generation = -1
        self.is_over = False

    def on_partitions_assigned(self, assigned: list[TopicPartition]) -> None:
        self.generation = self.consumer.group_metadata().generation_id
        self.say("assigned", assigned)

    def on_partitions_revoked(self, revoked: list[TopicPartition]) -> None:
        self.say("revoked", revoked)

    def on_partitions_lost(self, lost: list[TopicPartition]) -> None:
        self.say("lost", lost)

    def say(self, what: str, places: list[TopicPartition]) -> None:
        if not self.is_over:
            value = {"group": GROUP, "generation": self.generation, "keys": [key(place) for place in places]}
            self.history.say(self.process, "ok", what, value)


class Members:
    """Some threads, each a member, until they are told to stop."""

    def __init__(self, bootstrap: str, history: History, topic: str, partitions: int, count: int) -> None:
        self.bootstrap, self.history = bootstrap, history
        self.places = [TopicPartition(topic, partition) for partition in range(partitions)]
        self.is_over = threading.Event()
        self.commits = 0
        self.threads = [threading.Thread(target=self.live) for _ in range(count)]

    def start(self) -> None:
        for thread in self.threads:
            thread.start()

    def stop(self) -> None:
        self.is_over.set()
        for thread in self.threads:
            thread.join()

    def live(self) -> None:
        while not self.is_over.is_set():
            process = self.history.process()
            consumer = consumer_of(self.bootstrap)
            told = Told(self.history, process, consumer)
            keys = [key(place) for place in self.places]
            self.history.say(process, "invoke", "subscribe", keys)
            consumer.subscribe([self.places[0].topic], listener=told)
            self.history.say(process, "ok", "subscribe", keys)
            while not self.is_over.is_set() and self.step(process, consumer):
                pass
            # Of a process that does not know what became of its commit nothing more may be heard.
            told.is_over = True
            consumer.close()

    def step(self, process: int, consumer: KafkaConsumer) -> bool:
        """Reads and commits. False if it is not known what became of that."""
        read: Offsets = {}

        def poll() -> Any:
            polled = consumer.poll(timeout_ms=300, max_records=100)
            read.update({key(place): records[-1].offset + 1 for place, records in polled.items()})
            records = {key(place): [[record.offset, int(record.value)] for record in of] for place, of in polled.items()}
            return [["poll", records]]

        if not self.ask(process, "poll", [["poll"]], poll):
            return False
        if not read:
            return True
        value = {"group": GROUP, "offsets": read}
        self.commits += 1

        def commit() -> Any:
            consumer.commit(timeout_ms=20000)
            return value

        return self.ask(process, "commit", value, commit)

    def ask(self, process: int, f: str, value: Any, call: Callable[[], Any]) -> bool:
        self.history.say(process, "invoke", f, value)
        try:
            self.history.say(process, "ok", f, call())
        except KafkaError as error:
            self.history.say(process, "info", f, value, repr(error))
            return False
        return True

    def await_ends(self, ends: dict[TopicPartition, int], seconds: float) -> Offsets:
        """Waits until the group has committed all there is, and says what it is told then."""
        consumer = consumer_of(self.bootstrap)
        process = self.history.process()
        deadline = time.monotonic() + seconds
        while True:
            self.history.say(process, "invoke", "committed", {"group": GROUP, "offsets": {}})
            known = {place: consumer.committed(place, timeout_ms=20000) for place in self.places}
            told = {key(place): offset for place, offset in known.items()}
            self.history.say(process, "ok", "committed", {"group": GROUP, "offsets": told})
            if known == ends or deadline < time.monotonic():
                consumer.close()
                return told
            time.sleep(0.2)
