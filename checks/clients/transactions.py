"""Tests transactions with each client, and prints a table of clients and features.

Each client is a small program in `clients/`, a pipeline:

    pipeline BOOTSTRAP ID TARGET TIMEOUT [GROUP SOURCE]

ID is its `transactional.id`, and TIMEOUT its `transaction.timeout.ms`. It produces to the topic TARGET. As a member of
GROUP it consumes the topic SOURCE from the earliest offset. It reads one command per line from stdin:

    begin             begin a transaction. The first one requests a producer id, which fences earlier users of ID
    send 1 2 3        produce each number as a record: even ones to partition 0, odd ones to partition 1
    copy 5            consume the next 5 records, produce them, and add the group's offset to the transaction
    commit
    abort

It first prints `{"version": "2.2.4"}`, and then one JSON line after each command: `{"done": "begin"}` or
`{"error": "the client's message"}`. At the end of stdin it leaves the group and exits. To add a client, write that
program, build it in `run`, and list it in the function `pipelines`.

The same consumer verifies the records of all clients: confluent-kafka with `isolation.level=read_committed`.
"""

import argparse
import collections
import json
import pathlib
import queue
import re
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor

from clients import HERE, SETTINGS, ApacheKafka, java, make_the_topic_of_groups
from cluster import Cluster
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

PATIENCE = 40.0
"""Seconds for whatever is awaited."""
LONG_MS, SHORT_MS = 120_000, 6_000
"""Timeouts of transactions: one that nobody here lives to see, and one that a test waits for."""
AT_ONCE = 8
"""Features that are tried at the same time, two to four processes each."""
WITHOUT = {"kafka-go": "its Writer has no transactions"}


def pipelines(home: pathlib.Path) -> dict[str, list[str]]:
    return {
        "confluent-kafka": [sys.executable, f"{HERE}/confluent-kafka/pipeline.py"],
        "kafka-python": [sys.executable, f"{HERE}/kafka-python/pipeline.py"],
        "kafkajs": ["node", f"{home}/kafkajs/pipeline.js"],
        "franz-go": [f"{home}/franz-go", "pipeline"],
        "sarama": [f"{home}/sarama", "pipeline"],
        "Java client": [*java(home), "Pipeline"],
    }


class Pipeline:
    """A process that does what it is asked."""

    def __init__(self, command: list[str], *arguments: str) -> None:
        self.log: collections.deque[str] = collections.deque(maxlen=10)
        self.said: queue.Queue[dict[str, str]] = queue.Queue()
        command = [*command, *arguments]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        threading.Thread(target=self.hear).start()
        threading.Thread(target=lambda: self.log.extend(line[:300].rstrip() for line in self.process.stderr or [])).start()
        self.version = self.answer("startup")["version"]

    def hear(self) -> None:
        for line in self.process.stdout or []:
            if line.startswith("{"):
                self.said.put(json.loads(line))

    def answer(self, to: str) -> dict[str, str]:
        try:
            return self.said.get(timeout=PATIENCE)
        except queue.Empty:
            raise AssertionError(f"the pipeline printed nothing after {to!r} for {PATIENCE:.0f} s") from None

    def ask(self, *words: object) -> dict[str, str]:
        asked = " ".join(map(str, words))
        assert self.process.stdin
        self.process.stdin.write(asked + "\n")
        self.process.stdin.flush()
        return self.answer(asked)

    def do(self, *words: object) -> None:
        answer = self.ask(*words)
        assert "done" in answer, f"{words[0]} failed: {answer['error']}"

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def end(self) -> None:
        assert self.process.stdin
        self.process.stdin.close()
        try:
            self.process.wait(PATIENCE)
        except subprocess.TimeoutExpired:
            raise AssertionError("the pipeline did not exit at the end of its input") from None


class Trial:
    """One client and one feature, with topics of their own."""

    def __init__(self, client: str, command: list[str], feature: str, bootstrap: str) -> None:
        self.client, self.command, self.feature, self.bootstrap = client, command, feature, bootstrap
        self.name = re.sub(r"\W+", "-", f"{client}-{feature}")
        self.source = f"{self.name}-source"
        self.version = "?"
        self.cell = "FAILED: not reached"
        self.pipelines: list[Pipeline] = []

    def start(self, name: str = "", timeout_ms: int = LONG_MS, reads: bool = False) -> Pipeline:
        group = [self.name, self.source] if reads else []
        arguments = [self.bootstrap, name or self.name, self.name, str(timeout_ms), *group]
        self.pipelines.append(Pipeline(self.command, *arguments))
        self.version = self.pipelines[-1].version
        return self.pipelines[-1]

    def expect(self, values: Iterable[int]) -> None:
        """A reader from the start is given these and no others, each once. They may come a little later: a commit is answered before all its markers
        are written."""
        expected = sorted(values)
        settings = {"isolation.level": "read_committed", "enable.partition.eof": True, "group.id": "judge", "log_level": 2}
        reader = Consumer({"bootstrap.servers": self.bootstrap, **settings})
        reader.assign([TopicPartition(self.name, partition, 0) for partition in (0, 1)])
        read: list[int] = []
        at_end: set[int | None] = set()
        deadline = time.monotonic() + PATIENCE
        while (len(read) < len(expected) or len(at_end) < 2) and time.monotonic() < deadline:
            message = reader.poll(0.5)
            if message is None:
                continue
            if (error := message.error()) is None:
                read.append(int(message.value() or b""))
                at_end.discard(message.partition())
            elif error.code() == KafkaError._PARTITION_EOF:
                at_end.add(message.partition())
        reader.close()
        assert sorted(read) == expected, f"a read_committed consumer read {sorted(read)}; expected {expected}"

    def offset(self, isolation: str = "read_committed") -> int:
        """What the group committed, or -1001. With `read_committed` the answer waits for open transactions."""
        reader = Consumer({"bootstrap.servers": self.bootstrap, "group.id": self.name, "isolation.level": isolation, "log_level": 2})
        (committed,) = reader.committed([TopicPartition(self.source, 0)], timeout=PATIENCE)
        reader.close()
        return committed.offset

    def commit(self) -> None:
        one = self.start()
        one.do("begin")
        one.do("send", 0, 1, 2, 3)
        self.expect([])
        one.do("commit")
        self.expect([0, 1, 2, 3])
        one.do("begin")
        one.do("send", 4, 5)
        one.do("commit")
        self.expect(range(6))

    def abort(self) -> None:
        one = self.start()
        one.do("begin")
        one.do("send", 0, 1, 2, 3)
        one.do("abort")
        one.do("begin")
        one.do("send", 4, 5)
        one.do("commit")
        self.expect([4, 5])

    def send_offsets(self) -> None:
        one = self.start(reads=True)
        one.do("begin")
        one.do("copy", 5)
        assert (early := self.offset("read_uncommitted")) < 0, f"offset {early} is visible before the transaction commits"
        one.do("commit")
        assert (after := self.offset()) == 5, f"the committed offset is {after}; expected 5"
        one.do("begin")
        one.do("copy", 3)
        one.do("abort")
        assert (after := self.offset()) == 5, f"the committed offset is {after} after an abort; expected 5"
        one.end()
        other = self.start(reads=True)
        other.do("begin")
        other.do("copy", 5)
        other.do("commit")
        assert (after := self.offset()) == 10, f"the committed offset is {after}; expected 10"
        self.expect(range(10))

    def fencing(self) -> None:
        old, new = self.start(), self.start()
        old.do("begin")
        old.do("send", 0, 1)
        new.do("begin")
        assert "error" in old.ask("commit"), "the fenced producer's commit succeeded"
        new.do("send", 2, 3)
        new.do("commit")
        self.expect([2, 3])

    def same_id_after_a_crash(self) -> None:
        one = self.start()
        one.do("begin")
        one.do("send", 0, 1)
        one.kill()
        other = self.start()
        other.do("begin")
        other.do("send", 2, 3)
        other.do("commit")
        self.expect([2, 3])

    def other_id_after_a_crash(self) -> None:
        one, other = self.start(f"{self.name}-one", SHORT_MS), self.start(f"{self.name}-other")
        other.do("begin")
        one.do("begin")
        began = time.monotonic()
        one.do("send", 0, 1)
        one.kill()
        other.do("send", 2, 3)
        other.do("commit")
        self.expect([2, 3])
        seconds = time.monotonic() - began
        assert seconds > SHORT_MS / 1000, f"the open transaction was aborted after {seconds:.1f} s, before its timeout"

    def run(self) -> None:
        try:
            FEATURES[self.feature](self)
            self.cell = "yes"
        except AssertionError as error:
            self.cell = f"FAILED: {error}"
            logs = "".join("\n    ".join(["\n  stderr of a pipeline:", *pipeline.log]) for pipeline in self.pipelines)
            print(f"{self.client}, {self.feature}: {error}{logs}", file=sys.stderr, flush=True)
        finally:
            for pipeline in self.pipelines:
                pipeline.kill()


FEATURES: dict[str, Callable[[Trial], None]] = {
    "commit": Trial.commit,
    "abort": Trial.abort,
    "offsets": Trial.send_offsets,
    "fencing": Trial.fencing,
    "crash, same id": Trial.same_id_after_a_crash,
    "crash, other id": Trial.other_id_after_a_crash,
}


def try_all(bootstrap: str, chosen: dict[str, list[str]]) -> list[Trial]:
    make_the_topic_of_groups(bootstrap)
    trials = [Trial(client, command, feature, bootstrap) for client, command in chosen.items() for feature in FEATURES]
    topics = [NewTopic(trial.name, 2, 3) for trial in trials]
    topics += [NewTopic(trial.source, 1, 3) for trial in trials if trial.feature == "offsets"]
    admin, producer = AdminClient({"bootstrap.servers": bootstrap}), Producer({"bootstrap.servers": bootstrap})
    for made in admin.create_topics(topics).values():
        made.result(timeout=PATIENCE)
    for trial in trials:
        if trial.feature == "offsets":
            for number in range(10):
                producer.produce(trial.source, str(number))
    assert producer.flush(PATIENCE) == 0, "the producer timed out with unacknowledged records"
    with ThreadPoolExecutor(AT_ONCE) as pool:
        # Those that wait for a timeout begin first.
        list(pool.map(Trial.run, sorted(trials, key=lambda trial: trial.feature != "crash, other id")))
    return trials


def table(trials: list[Trial]) -> str:
    lines = [["client", "version", *FEATURES], ["---"] * (2 + len(FEATURES))]
    for client in dict.fromkeys(trial.client for trial in trials):
        own = [trial for trial in trials if trial.client == client]
        lines.append([client, own[0].version, *(trial.cell for trial in own)])
    notes = "; ".join(f"{client}: {why}" for client, why in WITHOUT.items())
    return "\n".join(f"| {' | '.join(line)} |" for line in lines) + f"\n\nNot in the table: {notes}."


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    tried = arguments.add_mutually_exclusive_group(required=True)
    tried.add_argument("--broker", help="path of the broker binary")
    tried.add_argument("--apache-kafka", metavar="JARS", help="test Apache Kafka instead, from the directory of jars that bench/run downloads")
    arguments.add_argument("--home", required=True, type=pathlib.Path, help="directory in which checks/clients/run built the clients")
    arguments.add_argument("client", nargs="*", help="clients to test (default: all)")
    given = arguments.parse_args()
    known = pipelines(given.home)
    if unknown := set(given.client) - set(known):
        arguments.error(f"unknown transactional client {', '.join(unknown)}; choose from {', '.join(known)}")
    chosen = {name: command for name, command in known.items() if not given.client or name in given.client}
    began = time.monotonic()
    with tempfile.TemporaryDirectory() as directory:
        apache = given.apache_kafka
        with ApacheKafka(apache, directory) if apache else Cluster(given.broker, directory, extra=SETTINGS) as cluster:
            cluster.start_all()
            trials = try_all(cluster.bootstrap, chosen)
    print(table(trials), flush=True)
    print(f"\ntransactions: {time.monotonic() - began:.0f} s", flush=True)
    sys.exit(any(trial.cell != "yes" for trial in trials))


if __name__ == "__main__":
    main()
