"""Tests that a transactional pipeline copies each record exactly once while it and the brokers are killed.

The copier uses librdkafka, and commits the copied records and its consumer offset in one transaction. One
read_committed consumer reads during the kills, and another one afterwards. Both must see each record once, in order.
`trial check` then checks the history of the transactions and reads.
"""

import argparse
import contextlib
import json
import os
import pathlib
import random
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from cluster import Cluster
from confluent_kafka import (
    Consumer,
    KafkaError,
    KafkaException,
    Message,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, NewTopic
from kafka import KafkaConsumer
from kafka import TopicPartition as Place

SOURCE, TARGET, GROUP = "numbers", "copies", "copier"
PARTITIONS = 3
"""Of the copies: a transaction is one in all of them. A number is in the partition that is the rest of its division."""
AHEAD = 1_000
"""So many numbers wait to be copied: the copier is busy whenever something dies, and done soon after the last kill."""
PATIENCE = 60.0
"""Seconds until all is copied, when nothing dies any more."""
CALL = 8.0
"""Seconds for one call of the copier."""
STUCK = 10
"""Seconds after which a copier that has not reached its next transaction exits. Calls of librdkafka 2.16 can exceed
their timeout and wait forever for a coordinator that has left the cluster's metadata (its issues 5456 and 5511)."""
ABORTED = 0.03
"""The part of the transactions that the copier aborts and does again."""
SEED = 1


class History:
    """Lines as docs/histories.md describes them. Several processes append to one file, and `finish` puts their lines in order."""

    def __init__(self, path: pathlib.Path) -> None:
        self.path = path
        self.file = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT)

    def say(self, process: str, kind: str, f: str, value: object) -> None:
        line = {"time": time.monotonic_ns(), "process": process, "type": kind, "f": f, "value": value}
        # At once, and on a new line: whoever writes here may be killed while it does.
        os.write(self.file, f"\n{json.dumps(line)}".encode())

    def finish(self) -> None:
        said = []
        for line in self.path.read_text().splitlines():
            # What was half written when its process died was not done yet, or nobody was told.
            with contextlib.suppress(json.JSONDecodeError):
                said.append(json.loads(line))
        said.sort(key=lambda line: line["time"])
        claims = {"acks": "all", "idempotent": True, "isolation": "read_committed", "unclean_election": False}
        lines = [{"history": 1, "claims": claims}, *({"index": index, **line} for index, line in enumerate(said))]
        self.path.write_text("".join(json.dumps(line) + "\n" for line in lines))


class Copier:
    """One life of the copying process. It ends when it is killed, or when a transaction cannot go on."""

    def __init__(self, bootstrap: str, life: str, history: History) -> None:
        self.life, self.history = life, history
        self.chance = random.Random(life)
        self.transactions = 0
        self.offsets: dict[str, int | None] = {}
        settings = {"enable.auto.commit": False, "auto.offset.reset": "earliest", "isolation.level": "read_committed"}
        self.reader = Consumer({"bootstrap.servers": bootstrap, "group.id": GROUP, **settings})
        self.reader.assign([TopicPartition(SOURCE, 0)])
        self.writer = Producer({"bootstrap.servers": bootstrap, "transactional.id": GROUP, "transaction.timeout.ms": 30_000})

    def copy(self) -> None:
        signal.alarm(STUCK)
        self.writer.init_transactions(CALL)
        self.look_up_the_offset()
        while True:
            signal.alarm(STUCK)
            messages = self.reader.consume(10, 0.1)
            for message in messages:
                if message.error() is not None:
                    raise KafkaException(message.error())
            if messages:
                self.transact(messages)

    def look_up_the_offset(self) -> None:
        self.history.say(f"copier {self.life}", "invoke", "committed", {"group": GROUP, "offsets": {f"{SOURCE}/0": None}})
        (committed,) = self.reader.committed([TopicPartition(SOURCE, 0)], CALL)
        offset = committed.offset if committed.offset >= 0 else None
        self.history.say(f"copier {self.life}", "ok", "committed", {"group": GROUP, "offsets": {f"{SOURCE}/0": offset}})

    def transact(self, messages: list[Message]) -> None:
        self.transactions += 1
        # The same number is written again after an abort, and a history tells records by their values.
        copies = [(int(message.value() or b""), f"{(message.value() or b'').decode()} {self.life}.{self.transactions}") for message in messages]
        start, end = messages[0].offset() or 0, (messages[-1].offset() or 0) + 1
        commit: dict[str, object] = {"group": GROUP, "offsets": {f"{SOURCE}/0": end}}
        self.say("invoke", [["send", f"{TARGET}/{number % PARTITIONS}", copy] for number, copy in copies], commit)
        self.writer.begin_transaction()
        for number, copy in copies:
            self.writer.produce(TARGET, copy, partition=number % PARTITIONS, on_delivery=self.delivered)
        self.writer.send_offsets_to_transaction([TopicPartition(SOURCE, 0, end)], self.reader.consumer_group_metadata(), CALL)
        self.writer.flush(CALL)
        if self.chance.random() < ABORTED:
            self.writer.abort_transaction(CALL)
            self.say("fail", [["send", f"{TARGET}/{number % PARTITIONS}", copy] for number, copy in copies], commit)
            self.reader.seek(TopicPartition(SOURCE, 0, start))
            return
        self.writer.commit_transaction(CALL)
        self.say("ok", [["send", f"{TARGET}/{number % PARTITIONS}", [self.offsets.pop(copy), copy]] for number, copy in copies], commit)

    def delivered(self, error: KafkaError | None, message: Message) -> None:
        if error is None:
            self.offsets[(message.value() or b"").decode()] = message.offset()

    def say(self, kind: str, sends: list[list[object]], commit: dict[str, object]) -> None:
        """A history has the records and the offset of a transaction as operations of two clients, since they are under way together."""
        self.history.say(f"copier {self.life}", kind, "txn", sends)
        self.history.say(f"offsets of copier {self.life}", kind, "commit", commit)


def create_topics(bootstrap: str) -> None:
    admin = AdminClient({"bootstrap.servers": bootstrap})
    deadline = time.monotonic() + 30
    while True:
        try:
            topics = admin.create_topics([NewTopic(SOURCE, 1, 3), NewTopic(TARGET, PARTITIONS, 3)])
            for created in topics.values():
                created.result()
            return
        except KafkaException:
            # The brokers may not have registered yet.
            if time.monotonic() > deadline:
                raise
            time.sleep(0.3)


class Reader:
    """Reads all copies, while they come."""

    def __init__(self, bootstrap: str, history: History, name: str) -> None:
        self.bootstrap, self.history, self.name = bootstrap, history, name
        self.found: list[list[int]] = [[] for _ in range(PARTITIONS)]

    @property
    def count(self) -> int:
        return sum(map(len, self.found))

    # Not librdkafka: 2.16 sometimes hangs if a leader is lost during an OffsetForLeaderEpoch request.
    def read(self, is_over: Callable[[], bool]) -> None:
        """Until it is over and nothing more comes."""
        reader = KafkaConsumer(bootstrap_servers=self.bootstrap.split(","), auto_offset_reset="earliest", isolation_level="read_committed")
        keys = [f"{TARGET}/{partition}" for partition in range(PARTITIONS)]
        self.history.say(self.name, "invoke", "assign", keys)
        reader.assign([Place(TARGET, partition) for partition in range(PARTITIONS)])
        self.history.say(self.name, "ok", "assign", keys)
        polled = None
        while polled or not is_over():
            self.history.say(self.name, "invoke", "poll", [["poll"]])
            polled = reader.poll(timeout_ms=300)
            told = {keys[place.partition]: [[each.offset, each.value.decode()] for each in some] for place, some in polled.items()}
            self.history.say(self.name, "ok", "poll", [["poll", told]])
            for place, some in polled.items():
                self.found[place.partition] += [int(each.value.split()[0]) for each in some]
        reader.close()

    def must_have(self, records: int) -> None:
        for partition, numbers in enumerate(self.found):
            expected = list(range(partition, records, PARTITIONS))
            if numbers != expected:
                first = next((place for place, pair in enumerate(zip(numbers, expected, strict=False)) if pair[0] != pair[1]), len(numbers))
                sys.exit(
                    f"the {self.name} found {len(numbers)} copies of {len(expected)} records in partition {partition}, "
                    f"{len(set(numbers))} distinct; the first mismatch is at index {first}"
                )


def write_numbers(bootstrap: str, reader: Reader, is_over: threading.Event) -> int:
    """Says how many."""
    writer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True, "log_level": 2})
    written = 0
    while not is_over.wait(0.01):
        while written < reader.count + AHEAD:
            writer.produce(SOURCE, str(written))
            written += 1
        if writer.flush(PATIENCE):
            sys.exit("the producer timed out with unacknowledged input records")
    return written


class Lives:
    """The copying process, again and again."""

    def __init__(self, bootstrap: str, history: History) -> None:
        self.bootstrap, self.history = bootstrap, history
        self.count = 0
        self.process: subprocess.Popen[bytes] | None = None

    def go_on(self) -> None:
        if self.process is None or self.process.poll() is not None:
            self.count += 1
            self.process = subprocess.Popen([sys.executable, __file__, "--copy", self.bootstrap, str(self.count), self.history.path])

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()


def kill_one(cluster: Cluster, copier: Lives, chance: random.Random) -> None:
    # None: the copier.
    victim: int | None = chance.choice([None, *cluster.processes])
    if victim is None:
        copier.kill()
    else:
        cluster.kill(victim)
        time.sleep(chance.uniform(0.0, 1.0))
        cluster.start(victim)
        cluster.wait_for(cluster.ports[victim - 1])


def run(cluster: Cluster, kills: int, history: History) -> None:
    cluster.start_all()
    create_topics(cluster.bootstrap)
    chance = random.Random(SEED)
    copier = Lives(cluster.bootstrap, history)
    reader = Reader(cluster.bootstrap, history, "concurrent consumer")
    all_killed, all_copied = threading.Event(), threading.Event()
    with ThreadPoolExecutor() as pool:
        try:
            writing = pool.submit(write_numbers, cluster.bootstrap, reader, all_killed)
            reading = pool.submit(reader.read, all_copied.is_set)
            for _ in range(kills):
                copier.go_on()
                time.sleep(chance.uniform(0.3, 1.2))
                kill_one(cluster, copier, chance)
            all_killed.set()
            records = writing.result()
            deadline = time.monotonic() + PATIENCE
            while reader.count < records and not reading.done():
                if deadline < time.monotonic():
                    sys.exit(f"only {reader.count} of {records} records were copied {PATIENCE:.0f} s after the last kill")
                copier.go_on()
                time.sleep(0.1)
        finally:
            all_killed.set()
            all_copied.set()
            copier.kill()
        reading.result()
    last = Reader(cluster.bootstrap, history, "final consumer")
    began = time.monotonic()
    last.read(lambda: last.count >= records or began + PATIENCE < time.monotonic())
    for each in (reader, last):
        each.must_have(records)
    print(f"exactly once: {records} records copied once and in order, with {kills} kills and {copier.count} starts of the copier", flush=True)


def must_be_judged_right(trial: str, history: pathlib.Path) -> None:
    code, broken = judged(trial, history)
    if code != 0:
        sys.exit(f"`trial check {history}` exited with code {code}: {json.dumps(broken, indent=1)}")
    # The judge is not asleep: it sees that records of a transaction were read which, as we now say, was aborted.
    poorer = history.with_name("one-commit-less.jsonl")
    lines = history.read_text().splitlines(keepends=True)
    committed = next(place for place, line in enumerate(lines) if '"type": "ok", "f": "txn"' in line)
    lines[committed] = lines[committed].replace('"ok"', '"fail"')
    poorer.write_text("".join(lines))
    code, broken = judged(trial, poorer)
    if code != 1 or not broken:
        sys.exit(f"`trial check {poorer}` exited with code {code}; it should report the read of an aborted record")
    print("  `trial check` found no violation in the history", flush=True)


def judged(trial, path):
    """The exit code of `trial check`, and the invariants that are violated."""
    said = subprocess.run([trial, "check", path, "--json"], check=False, stdout=subprocess.PIPE, text=True)
    return said.returncode, [one for one in json.loads(said.stdout)["promises"] if one["verdict"] == "broken"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--broker", default="target/release/broker")
    parser.add_argument("--trial", help="path of the trial binary, to check the history")
    parser.add_argument("--kills", type=int, default=15)
    parser.add_argument("--directory", type=pathlib.Path, default=pathlib.Path("target/compat/exactly-once"), help="for broker data and the history")
    parser.add_argument("--copy", nargs=3, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.copy:
        bootstrap, life, path = arguments.copy
        try:
            return Copier(bootstrap, life, History(pathlib.Path(path))).copy()
        except KafkaException as error:
            # The next life aborts what this one leaves open, and begins at the last committed offset.
            sys.exit(f"the copier exits and will be restarted: {error}")
    with Cluster(arguments.broker, arguments.directory) as cluster:
        history = History(arguments.directory / "history.jsonl")
        try:
            run(cluster, arguments.kills, history)
        except BaseException:
            for log in sorted(arguments.directory.glob("*/log.txt")):
                print(f"--- {log.parent.name}\n{log.read_text(errors='replace')[-3000:]}", flush=True)
            raise
        finally:
            history.finish()
    if arguments.trial:
        must_be_judged_right(arguments.trial, history.path)


if __name__ == "__main__":
    main()
