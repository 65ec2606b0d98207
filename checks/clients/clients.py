"""Tests consumer groups with each client, and prints a table of clients and features.

Each client is a small program in `clients/` that acts as one member of a group:

    member BOOTSTRAP GROUP TOPIC PROTOCOL [INSTANCE]

PROTOCOL is `classic` or `consumer`, and INSTANCE is the member's `group.instance.id`. The member consumes from the
earliest offset and commits what it has read. Its session timeout is 30 seconds (10 if the client has no static
membership) and its heartbeat interval 500 ms; with the consumer protocol, the broker sets both. It prints JSON lines:

    {"version": "2.2.4"}        the client's version, first
    {"assigned": [0, 1]}        partitions added to its assignment
    {"revoked": [1]}            partitions removed from its assignment
    {"read": ["17", "21"]}      record values, which it commits next

It continues after a failed commit. On SIGTERM it leaves the group and exits with 0; a static member exits without
leaving. With TLS_CA in its environment it connects securely; see secure_clients.py.
To add a client, write that program, build it in `run`, and list it in the function `clients`.

All clients run the same test concurrently. Two members share four partitions. The broker that coordinates all groups
is killed while they consume, and they continue. One member leaves, and the other gets all partitions. After both have
left, a new member resumes at the committed offsets: it skips no record and rereads none that was committed. Finally,
a static member restarts: it gets its partitions back, and the other member sees no rebalance.
"""

import argparse
import itertools
import json
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import IO, Any, Self

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "bench"))
import systems
from cluster import Cluster
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

HERE = pathlib.Path(__file__).resolve().parent / "clients"
PARTITIONS = 4
PATIENCE = 60.0
"""Seconds for whatever is awaited. Some clients look for a new coordinator rarely."""
SETTINGS = """
"group.initial.rebalance.delay.ms" = 500
"group.consumer.session.timeout.ms" = 30000
"group.consumer.heartbeat.interval.ms" = 500
"""
PROTOCOLS = ["classic", "consumer"]
FEATURES = ["coordinator killed", "rebalance", "started again", "static member"]

Said = Iterator[tuple[str, Any]]


def said_in_json(line: str) -> Said:
    if line.startswith("{"):
        yield from json.loads(line).items()


@dataclass
class Client:
    name: str
    command: list[str]
    """Of a member, but for its arguments."""
    lacks: dict[str, str] = field(default_factory=dict)
    """By protocol or feature: why it is not tried."""
    arguments: Callable[..., list[str]] = lambda *these: list(these)
    understand: Callable[[str], Said] = said_in_json
    """A line of a program that was not written for this."""
    left: Callable[[str, str], int] | None = None
    """How many records a group has yet to read, if the client has a tool that says so."""


def kcat_arguments(bootstrap: str, group: str, topic: str, _: str, *instance: str) -> list[str]:
    settings = ["auto.offset.reset=earliest", "session.timeout.ms=30000", "heartbeat.interval.ms=500", "auto.commit.interval.ms=500"]
    settings += [f"group.instance.id={name}" for name in instance]
    return ["-b", bootstrap, *(f"-X{setting}" for setting in settings), "-u", "-f", "value %s\n", "-G", group, topic]


def said_by_kcat(line: str) -> Said:
    if version := re.match(r"Version (\S+)", line):
        yield "version", version[1]
    elif line.startswith("value "):
        yield "read", [line.split()[1]]
    elif change := re.search(r"rebalanced .*: (assigned|revoked): (.*)", line):
        yield change[1], [int(number) for number in re.findall(r"\[(\d+)\]", change[2])]


def console_arguments(bootstrap: str, group: str, topic: str, protocol: str, *instance: str) -> list[str]:
    settings = [f"group.protocol={protocol}", "auto.commit.interval.ms=500", *(f"group.instance.id={name}" for name in instance)]
    if protocol == "classic":
        settings += ["session.timeout.ms=30000", "heartbeat.interval.ms=500"]
    to = ["--bootstrap-server", bootstrap, "--group", group, "--topic", topic, "--from-beginning"]
    return to + [word for setting in settings for word in ("--command-property", setting)]


def said_by_console(line: str) -> Said:
    """Records are their values; the client's log has the rest, worded by each protocol in its own way."""
    if line.isdecimal():
        yield "read", [line]
    elif version := re.search(r"Kafka version: (\S+)", line):
        yield "version", version[1]
    elif change := re.search(r"(Adding newly|Added|Revoke previously|Lost previously|Revoked)( assigned)? partitions[^[]*(\[.*)", line):
        yield "assigned" if change[1].startswith("Add") else "revoked", [int(number) for number in re.findall(r"-(\d+)[],]", change[3])]


def java(home: pathlib.Path) -> list[str]:
    """Many start at once: each is to start fast, not to run fast."""
    return ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx256m", "-cp", f"{home}/java:{home}/java/*"]


def clients(home: pathlib.Path) -> list[Client]:
    tools = "org.apache.kafka.tools.consumer"

    def left(bootstrap: str, group: str) -> int:
        command = [*java(home), f"{tools}.group.ConsumerGroupCommand", "--bootstrap-server", bootstrap, "--describe", "--group", group]
        told = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=True).stdout
        lags = [line.split()[5] for line in told.splitlines() if line.startswith(group)]
        assert len(lags) == PARTITIONS, f"unexpected output of kafka-consumer-groups: {told!r}"
        return sum(int(lag) for lag in lags)

    no_static = {"static member": "no group.instance.id"}
    no_consumer = {"consumer": "classic protocol only"}
    return [
        Client("kcat", ["sh", "-c", 'kcat -V; exec kcat "$@"', "kcat"], no_consumer, kcat_arguments, said_by_kcat),
        Client("confluent-kafka", [sys.executable, f"{HERE}/confluent-kafka/member.py"]),
        Client("kafka-python", [sys.executable, f"{HERE}/kafka-python/member.py"], no_consumer),
        Client("kafkajs", ["node", f"{home}/kafkajs/member.js"], no_consumer | no_static),
        Client("franz-go", [f"{home}/franz-go"]),
        Client("sarama", [f"{home}/sarama"], no_consumer),
        Client("kafka-go", [f"{home}/kafka-go"], no_consumer | no_static),
        Client("Java client", [*java(home), "Member"]),
        Client("Kafka's console tools", [*java(home), f"{tools}.ConsoleConsumer"], {}, console_arguments, said_by_console, left),
    ]


class ApacheKafka:
    """Three brokers of Apache Kafka with the same settings. They tell whose fault it is when a client fails."""

    def __init__(self, jars: str, directory: str) -> None:
        self.brokers = systems.ApacheKafka(jars, f"{directory}/kafka", 3)
        self.bootstrap: str = self.brokers.bootstrap
        least = "group.consumer.min.session.timeout.ms=30000\ngroup.consumer.min.heartbeat.interval.ms=500\n"
        for properties in self.brokers.directory.glob("*/server.properties"):
            properties.write_text(properties.read_text() + re.sub('[" ]', "", SETTINGS) + least)

    def start_all(self) -> None:
        self.brokers.start()

    def kill(self, node: int) -> None:
        self.brokers.processes[node - 1].kill()
        self.brokers.processes[node - 1].wait()

    def start(self, node: int) -> None:
        command = self.brokers.processes[node - 1].args
        self.brokers.processes[node - 1] = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for process in self.brokers.processes:
            process.kill()
            process.wait()


class Member:
    """A process, and what it said so far."""

    def __init__(self, client: Client, *arguments: str) -> None:
        self.understand = client.understand
        self.version = "?"
        self.partitions: set[int] = set()
        self.changes = 0
        self.read: set[int] = set()
        self.log: deque[str] = deque(maxlen=10)
        command = client.command + client.arguments(*arguments)
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        self.ears = [threading.Thread(target=self.hear, args=[stream]) for stream in (self.process.stdout, self.process.stderr)]
        for ear in self.ears:
            ear.start()

    def hear(self, stream: IO[str]) -> None:
        for line in stream:
            said = dict(self.understand(line.strip()))
            if "read" in said:
                self.read |= {int(value) for value in said["read"]}
                continue
            self.log.append(line[:300].rstrip())
            self.version = said.get("version", self.version)
            if "revoked" in said or "assigned" in said:
                self.partitions = self.partitions - set(said.get("revoked", [])) | set(said.get("assigned", []))
                self.changes += 1

    def stop(self) -> None:
        self.process.send_signal(signal.SIGTERM)
        try:
            code = self.process.wait(PATIENCE)
        except subprocess.TimeoutExpired:
            raise AssertionError(f"a member did not exit after SIGTERM: {self}") from None
        for ear in self.ears:
            ear.join()
        # A Java process that was asked to end says 143 however well it ended.
        assert code in (0, 143), f"a member exited with code {code} after SIGTERM"

    def __str__(self) -> str:
        end = "" if self.process.poll() is None else f", exited with code {self.process.returncode}"
        return f"{len(self.read)} records, partitions {sorted(self.partitions)}{end}"


class Story:
    """One client in groups of one protocol."""

    def __init__(self, client: Client, protocol: str, bootstrap: str, producer: Producer, group: str) -> None:
        self.client, self.protocol, self.bootstrap, self.producer, self.group = client, protocol, bootstrap, producer, group
        self.topic = f"topic-of-{group}"
        self.written = 0
        self.members: list[Member] = []
        self.cells: dict[str, str] = {}

    def join(self, group: str, *instance: str) -> Member:
        self.members.append(Member(self.client, self.bootstrap, group, self.topic, self.protocol, *instance))
        return self.members[-1]

    def write(self, count: int = 400) -> None:
        for number in range(self.written, self.written + count):
            self.producer.produce(self.topic, str(number), partition=number % PARTITIONS)
        self.written += count
        assert self.producer.flush(PATIENCE) == 0, "the producer timed out with unacknowledged records"

    def until(self, what: str, members: list[Member], is_so: Callable[[], bool]) -> None:
        deadline = time.monotonic() + PATIENCE
        while not is_so():
            is_late = time.monotonic() > deadline
            if is_late or any(member.process.poll() is not None for member in members):
                raise AssertionError(f"expected {what}; the members have {'; '.join(map(str, members))}")
            time.sleep(0.1)

    def has_all(self, members: list[Member]) -> bool:
        return len(set[int]().union(*(member.read for member in members))) == self.written

    def share(self, group: str, *instances: list[str]) -> tuple[Member, Member]:
        one, other = (self.join(group, *instance) for instance in instances)
        what = f"2 partitions per member and {self.written} records"
        self.until(what, [one, other], lambda: len(one.partitions) == len(other.partitions) == 2 and self.has_all([one, other]))
        assert one.partitions.isdisjoint(other.partitions), f"two members own the same partition: {one}; {other}"
        return one, other

    def tell_of_two(self) -> None:
        self.write()
        self.share(self.group, [], [])

    def tell_of_a_death(self) -> None:
        for _ in range(20):
            self.write(20)
            time.sleep(0.1)
        self.until(f"{self.written} records", self.members, lambda: self.has_all(self.members))

    def tell_of_one(self) -> None:
        one, other = self.members
        one.stop()
        self.write()

        def is_alone() -> bool:
            return len(other.partitions) == PARTITIONS and self.has_all(self.members)

        self.until(f"all partitions on one member and {self.written} records", [other], is_alone)

    def tell_of_another(self) -> None:
        self.members[1].stop()
        if self.client.left:
            left = self.client.left(self.bootstrap, self.group)
            assert left == 0, f"all records were consumed, but the client's tool reports a lag of {left}"
        committed = self.written
        self.write()
        last = self.join(self.group)
        expected = set(range(committed, self.written))
        self.until(f"{len(expected)} records", [last], lambda: expected <= last.read)
        last.stop()
        assert last.read == expected, f"{len(last.read - expected)} committed records were consumed again"

    def tell_of_a_return(self) -> None:
        group = f"{self.group}-static"
        one, other = self.share(group, ["one"], ["other"])
        # To some clients it is one more change that there is nothing more to change.
        time.sleep(1)
        had, changes = one.partitions, other.changes
        one.stop()
        again = self.join(group, "one")
        self.write()

        def is_back() -> bool:
            return again.partitions == had and self.has_all([one, other, again])

        self.until(f"partitions {sorted(had)} again and {self.written} records in all", [again, other], is_back)
        time.sleep(1)
        assert other.changes == changes, "the other member saw a rebalance"

    def tell(self, feature: str, part: Callable[[], None], after: str = "") -> None:
        if after and self.cells.get(after) != "yes":
            return
        try:
            part()
            self.cells[feature] = "yes"
        except (AssertionError, subprocess.SubprocessError) as error:
            self.cells[feature] = f"FAILED: {error}"
            logs = "".join("\n    ".join([f"\n  {member}", *member.log]) for member in self.members[-3:])
            print(f"{self.client.name}, {self.protocol}, {feature}: {error}{logs}", file=sys.stderr, flush=True)

    def begin(self) -> None:
        self.tell("coordinator killed", self.tell_of_two)

    def live_through_a_death(self) -> None:
        self.tell("coordinator killed", self.tell_of_a_death, after="coordinator killed")

    def end(self) -> None:
        self.tell("rebalance", self.tell_of_one, after="coordinator killed")
        self.tell("started again", self.tell_of_another, after="rebalance")
        if "static member" not in self.client.lacks:
            self.tell("static member", self.tell_of_a_return)


def make_the_topic_of_groups(bootstrap: str) -> None:
    """The first who looks for a coordinator has it made, and it takes a moment until all know who leads its partitions."""
    first = Consumer({"bootstrap.servers": bootstrap, "group.id": "first"})
    deadline = time.monotonic() + PATIENCE
    while True:
        try:
            first.committed([TopicPartition("none", 0)], timeout=PATIENCE)
            return first.close()
        except KafkaException as error:
            assert time.monotonic() < deadline, f"timed out waiting for a group coordinator: {error}"
            time.sleep(0.1)


def coordinator_of(producer: Producer, group: str) -> int:
    """Who leads the partition of `__consumer_offsets` that the group falls to by the hash that Java has for its name."""
    number = 0
    for letter in group:
        number = (31 * number + ord(letter)) & 0xFFFFFFFF
    number = abs(number - (1 << 32) if number >> 31 else number)
    partitions = producer.list_topics("__consumer_offsets", timeout=PATIENCE).topics["__consumer_offsets"].partitions
    leader: int = partitions[number % len(partitions)].leader
    return leader


def tell_all(cluster: Cluster | ApacheKafka, chosen: list[Client]) -> list[Story]:
    make_the_topic_of_groups(cluster.bootstrap)
    quiet = {"bootstrap.servers": cluster.bootstrap, "log_level": 2}
    admin, producer = AdminClient(quiet), Producer({**quiet, "acks": "all"})
    victim = coordinator_of(producer, "any")
    stories = []
    for client, protocol in itertools.product(chosen, PROTOCOLS):
        if protocol not in client.lacks:
            names = (re.sub(r"\W+", "-", f"{client.name}-{protocol}-{number}") for number in itertools.count())
            group = next(name for name in names if coordinator_of(producer, name) == victim)
            stories.append(Story(client, protocol, cluster.bootstrap, producer, group))
    for made in admin.create_topics([NewTopic(story.topic, PARTITIONS, 3) for story in stories]).values():
        made.result(timeout=PATIENCE)
    try:
        with ThreadPoolExecutor(len(stories)) as pool:
            list(pool.map(Story.begin, stories))
            moved = [story.group for story in stories if coordinator_of(producer, story.group) != victim]
            assert not moved, f"groups {moved} moved away from broker {victim}, which the test is about to kill"
            deaths = pool.map(Story.live_through_a_death, stories)
            time.sleep(0.5)
            cluster.kill(victim)
            list(deaths)
            cluster.start(victim)
            list(pool.map(Story.end, stories))
    finally:
        for member in (member for story in stories for member in story.members):
            member.process.kill()
    return stories


def table(stories: list[Story]) -> str:
    lines = [["client", "version", *(f"{protocol}: {feature}" for protocol in PROTOCOLS for feature in FEATURES)]]
    lines.append(["---"] * len(lines[0]))
    lacks: dict[str, list[str]] = {}
    for client in {story.client.name: story.client for story in stories}.values():
        own = {story.protocol: story for story in stories if story.client is client}
        line = [client.name, next(member.version for story in own.values() for member in story.members)]
        for protocol, feature in itertools.product(PROTOCOLS, FEATURES):
            is_there = protocol in own and feature not in client.lacks
            line.append(own[protocol].cells.get(feature, "FAILED: not reached") if is_there else "–")
        lines.append(line)
        for why in client.lacks.values():
            lacks.setdefault(why, []).append(client.name)
    notes = "; ".join(f"{', '.join(names)}: {why}" for why, names in lacks.items())
    return "\n".join(f"| {' | '.join(line)} |" for line in lines) + (f"\n\n–: {notes}." if notes else "")


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    tried = arguments.add_mutually_exclusive_group(required=True)
    tried.add_argument("--broker", help="path of the broker binary")
    tried.add_argument("--apache-kafka", metavar="JARS", help="test Apache Kafka instead, from the directory of jars that bench/run downloads")
    arguments.add_argument("--home", required=True, type=pathlib.Path, help="directory in which checks/clients/run built the clients")
    arguments.add_argument("client", nargs="*", help="clients to test (default: all)")
    given = arguments.parse_args()
    known = {client.name: client for client in clients(given.home)}
    if unknown := set(given.client) - set(known):
        arguments.error(f"unknown client {', '.join(unknown)}; choose from {', '.join(known)}")
    chosen = [client for name, client in known.items() if not given.client or name in given.client]
    began = time.monotonic()
    with tempfile.TemporaryDirectory() as directory:
        apache = given.apache_kafka
        with ApacheKafka(apache, directory) if apache else Cluster(given.broker, directory, extra=SETTINGS) as cluster:
            cluster.start_all()
            stories = tell_all(cluster, chosen)
    print(table(stories), flush=True)
    print(f"\nclients: {time.monotonic() - began:.0f} s", flush=True)
    sys.exit(any(cell != "yes" for story in stories for cell in story.cells.values()))


if __name__ == "__main__":
    main()
