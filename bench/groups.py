"""Measures consumer groups on this broker and on Apache Kafka, in turns, and prints a table: how long 100 members take
to share 1,000 partitions, and how long a new coordinator takes to load 100,000 committed offsets."""

import argparse
import itertools
import math
import os
import pathlib
import socket
import statistics
import struct
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from typing import Any

from confluent_kafka import Consumer, TopicPartition
from kafka import KafkaAdminClient
from kafka import TopicPartition as Place
from kafka.admin import NewTopic
from kafka.errors import KafkaError
from kafka.protocol.admin import ElectLeadersRequest
from kafka.protocol.consumer import OffsetFetchRequest, OffsetFetchResponse
from kafka.protocol.metadata import MetadataRequest, MetadataResponse
from kafka.structs import OffsetAndMetadata
from systems import ApacheKafka, Ours, busy_seconds, processor_seconds

NODES = 3
TOPIC, OFFSETS = "records", "__consumer_offsets"
STILL = 11.0
"""Seconds without a change after which a group has settled: members of a consumer group hear of changes every 5 s."""
QUIET = 1.5
"""Seconds after which followers have heard that all is committed: they ask every half second."""
PATIENCE = 180.0
OTHERS = "CPU used by other processes"

System = Ours | ApacheKafka
Figures = dict[str, list[float]]
"""What was measured, with its unit, and how it came out each time."""


class Wrong(Exception):
    """What came out is not right: how long it took says nothing."""


def until(what: str, is_so: Callable[[], bool], pause: float = 0.05) -> None:
    deadline = time.monotonic() + PATIENCE
    while not is_so():
        if deadline < time.monotonic():
            raise Wrong(f"timed out after {PATIENCE:g} s waiting until {what}")
        time.sleep(pause)


class Group:
    """Members of one group, each with a thread of its own, and who has which partition."""

    def __init__(self, bootstrap: str, protocol: str, members: int, partitions: int) -> None:
        self.partitions = partitions
        self.lock = threading.Lock()
        self.owners: dict[int, int] = {}
        self.changed_at = 0.0
        self.wrongs: list[str] = []
        self.leaves = [threading.Event() for _ in range(members)]
        self.left_at: dict[int, float] = {}
        settings = {"bootstrap.servers": bootstrap, "group.id": f"{protocol}-{members}", "group.protocol": protocol}
        self.consumers = [Consumer({**settings, "client.id": f"member-{member}"}) for member in range(members)]
        self.threads = [threading.Thread(target=self.live, args=[member]) for member in range(members)]

    def subscribe(self) -> float:
        began = time.monotonic()
        for thread in self.threads:
            thread.start()
        return began

    def live(self, member: int) -> None:
        consumer = self.consumers[member]

        def assigned(_: Consumer, places: list[TopicPartition]) -> None:
            self.change(member, places, is_given=True)

        def revoked(_: Consumer, places: list[TopicPartition]) -> None:
            self.change(member, places, is_given=False)

        consumer.subscribe([TOPIC], on_assign=assigned, on_revoke=revoked, on_lost=revoked)
        while not self.leaves[member].is_set():
            consumer.poll(0.2)
        self.left_at[member] = time.monotonic()
        consumer.close()

    def change(self, member: int, places: list[TopicPartition], is_given: bool) -> None:
        with self.lock:
            self.changed_at = time.monotonic()
            for place in places:
                owner = self.owners.pop(place.partition, None)
                if owner != (None if is_given else member):
                    change = "assigned to" if is_given else "revoked from"
                    self.wrongs.append(f"partition {place.partition} was {change} member {member} while its owner was {owner}")
                if is_given:
                    self.owners[place.partition] = member

    def is_shared(self) -> bool:
        """Has each partition an owner, and each member that is there its share?"""
        there = [member for member, leaves in enumerate(self.leaves) if not leaves.is_set()]
        with self.lock:
            shares = [0] * len(self.leaves)
            for owner in self.owners.values():
                shares[owner] += 1
            least, most = self.partitions // len(there), math.ceil(self.partitions / len(there))
            return len(self.owners) == self.partitions and all(least <= shares[member] <= most for member in there)

    def settled_at(self) -> float:
        until("the assignment is balanced and stable", lambda: self.is_shared() and self.changed_at + STILL < time.monotonic())
        if self.wrongs:
            raise Wrong(self.wrongs[0])
        return self.changed_at

    def leave(self, member: int) -> float:
        self.leaves[member].set()
        self.threads[member].join()
        return self.left_at[member]

    def end(self) -> None:
        for leaves in self.leaves:
            leaves.set()
        for thread in self.threads:
            thread.join()


def settle(system: System, protocol: str, members: int, partitions: int) -> Figures:
    """From the first subscription to the last change, and from one member's farewell to the last change after it."""
    group = Group(system.bootstrap, protocol, members, partitions)
    try:
        began = group.subscribe()
        settled = group.settled_at()
        left = group.leave(members // 2)
        what = f"{members} members share {partitions} partitions, `group.protocol={protocol}`"
        return {f"{what} | s": [settled - began], f"{what}: one member leaves | s": [group.settled_at() - left]}
    finally:
        group.end()


def warm_up(system: System, protocol: str, members: int, partitions: int) -> None:
    """The first group that a young JVM sees takes twice as long as the third."""
    group = Group(system.bootstrap, protocol, members, partitions)
    group.subscribe()
    try:
        until("the assignment is balanced", group.is_shared)
    finally:
        group.end()


class Peer:
    """A connection to one broker, for questions whose answers are timed."""

    def __init__(self, address: str) -> None:
        host, port = address.split(":")
        self.socket = socket.create_connection((host, int(port)), timeout=PATIENCE)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.answers = self.socket.makefile("rb")

    def send(self, request: Any) -> None:
        request.with_header(client_id="groups")
        self.socket.sendall(request.encode(header=True, framed=True))

    def receive(self) -> bytes:
        (length,) = struct.unpack(">i", self.answers.read(4))
        return self.answers.read(length)

    def ask(self, request: Any) -> bytes:
        self.send(request)
        return self.receive()

    def ask_until(self, request: Any, is_it: Callable[[bytes], bool]) -> tuple[float, float]:
        """When it was last asked in vain, and when the answer was there that it is."""
        deadline = time.monotonic() + PATIENCE
        in_vain = time.monotonic()
        while in_vain < deadline:
            asked = time.monotonic()
            answer = self.ask(request)
            answered = time.monotonic()
            if is_it(answer):
                return in_vain, answered
            in_vain = asked
            time.sleep(0.001)
        raise Wrong(f"no expected response to {type(request).__name__} within {PATIENCE:g} s")


def partition_of(group: str, partitions: int) -> int:
    """Where Kafka puts a group: Java's hash of its name, without the sign."""
    value = 0
    for unit in group.encode():
        value = (31 * value + unit) & 0xFFFFFFFF
    return min(value, (1 << 32) - value) % partitions


def leaders_in(answer: bytes) -> dict[int, int]:
    """Of each partition of the one topic that was asked for."""
    (topic,) = MetadataResponse[7].decode(answer, header=True).topics
    return {one.partition_index: one.leader_id for one in topic.partitions}


def asks_leaders(topic: str) -> Any:
    return MetadataRequest[7](topics=[MetadataRequest.MetadataRequestTopic(name=topic)], allow_auto_topic_creation=False)


def offsets_in(answer: bytes) -> dict[int, int]:
    """Of each partition; of none if the answer is an error."""
    topics = OffsetFetchResponse[7].decode(answer, header=True).topics
    return {one.partition_index: one.committed_offset for topic in topics for one in topic.partitions}


def asks_offsets(group: str) -> Any:
    return OffsetFetchRequest[7](group_id=group, topics=None, require_stable=False)


class Offsets:
    """What many groups have committed that share the first partition of __consumer_offsets."""

    def __init__(self, admin: KafkaAdminClient, peers: dict[int, Peer], groups: int, partitions: int) -> None:
        self.admin, self.peers = admin, peers
        self.leader = self.leader_known_by(1)
        count = len(leaders_in(peers[1].ask(asks_leaders(OFFSETS))))
        names = (name for name in map("reader-{}".format, itertools.count()) if partition_of(name, count) == 0)
        numbers = itertools.count(1)
        self.groups = {name: {partition: next(numbers) for partition in range(partitions)} for name in itertools.islice(names, groups)}

    def leader_known_by(self, node: int) -> int:
        return leaders_in(self.peers[node].ask(asks_leaders(OFFSETS)))[0]

    def commit(self, group: str) -> None:
        offsets = self.groups[group].items()
        asked = {Place(TOPIC, partition): OffsetAndMetadata(offset, "", -1) for partition, offset in offsets}

        def is_committed() -> bool:
            told = self.admin.alter_group_offsets(group, asked, group_coordinator_id=self.leader)
            return not any(error.errno for error in told.values())

        until(f"group {group} has committed its offsets", is_committed)

    def move(self, is_busy: bool) -> float:
        """Has the next broker lead. Seconds from when that one knows until it tells what a group has committed: just before, if it is busy."""
        new = self.leader % NODES + 1
        order = [new, *(node for node in self.peers if node != new)]

        def is_preferred() -> bool:
            (topic,) = self.admin.describe_topics([OFFSETS])
            (first,) = (one for one in topic["partitions"] if one["partition_index"] == 0)
            return first["replica_nodes"] == order and len(first["isr_nodes"]) == NODES

        self.admin.alter_partition_reassignments({Place(OFFSETS, 0): order})
        until(f"broker {new} is the preferred leader and all replicas are in sync", is_preferred)
        group, offsets = next(iter(self.groups.items()))
        if is_busy:
            offsets.update({partition: offset + 1 for partition, offset in offsets.items()})
            self.commit(group)
        else:
            time.sleep(QUIET)
        self.peers[self.leader].send(ElectLeadersRequest[2](election_type=0, topic_partitions=[(OFFSETS, [0])], timeout_ms=30000))
        known, _ = self.peers[new].ask_until(asks_leaders(OFFSETS), lambda answer: leaders_in(answer)[0] == new)
        _, told = self.peers[new].ask_until(asks_offsets(group), lambda answer: offsets_in(answer) == offsets)
        self.peers[self.leader].receive()
        self.leader = new
        for group, offsets in self.groups.items():
            if offsets_in(self.peers[new].ask(asks_offsets(group))) != offsets:
                raise Wrong(f"the new coordinator returned other offsets for group {group} than it committed")
        return told - known


def load(system: System, peers: dict[int, Peer], groups: int, partitions: int) -> Figures:
    with KafkaAdminClient(bootstrap_servers=system.bootstrap.split(",")) as admin:
        offsets = Offsets(admin, peers, groups, partitions)
        for group in offsets.groups:
            offsets.commit(group)
        what = f"a new coordinator loads {groups * partitions} committed offsets"
        return {
            f"{what} | s": [offsets.move(is_busy=False) for _ in peers],
            f"{what}, having been the coordinator before | s": [offsets.move(is_busy=False) for _ in peers],
            f"{what}, right after a commit | s": [offsets.move(is_busy=True) for _ in peers],
        }


def prepare(system: System, partitions: int) -> dict[int, Peer]:
    """Waits until every broker knows the topic that is read, and __consumer_offsets, which is made when the first group is looked for."""

    def works(action: Callable[[KafkaAdminClient], Any]) -> Callable[[], bool]:
        def tried() -> bool:
            try:
                with KafkaAdminClient(bootstrap_servers=system.bootstrap.split(",")) as admin:
                    return bool(action(admin))
            except KafkaError:
                return False

        return tried

    until("all brokers are registered", works(lambda admin: len(admin.describe_cluster()["brokers"]) == NODES))
    until("the topic is created", works(lambda admin: admin.create_topics([NewTopic(TOPIC, partitions, 1)])))
    until("a group has a coordinator", works(lambda admin: admin.list_group_offsets({"first": None})))
    peers = {node: Peer(address) for node, address in enumerate(system.bootstrap.split(","), 1)}
    for peer in peers.values():
        for topic in (TOPIC, OFFSETS):
            peer.ask_until(asks_leaders(topic), lambda answer: min(leaders_in(answer).values(), default=-1) > 0)
    return peers


def measure(system: System, chosen: argparse.Namespace) -> Figures:
    system.start()
    peers = prepare(system, chosen.partitions)

    def others() -> float:
        return busy_seconds() - processor_seconds(system.pids) - time.process_time()

    began, used = time.monotonic(), others()
    figures = load(system, peers, chosen.groups, chosen.partitions)
    for protocol in ("classic", "consumer"):
        warm_up(system, protocol, chosen.members, chosen.partitions)
        figures |= settle(system, protocol, chosen.members, chosen.partitions)
    share = (others() - used) / (time.monotonic() - began) / (os.cpu_count() or 1)
    return figures | {f"{OTHERS} | %": [100 * share]}


def aim_of(what: str) -> float | None:
    return None if what.startswith(OTHERS) else 0.1 if "committed offsets" in what else 1


def table(ours: Figures, kafka: Figures) -> str:
    def told(figures: list[float]) -> str:
        return f"{statistics.median(figures):.3g} ({min(figures):.3g} to {max(figures):.3g})"

    lines = ["| | unit | Trial | Apache Kafka | Trial / Kafka | target | |", "|---|---|--:|--:|--:|---|---|"]
    for what, figures in ours.items():
        line = f"| {what} | {told(figures)} | {told(kafka[what])} |"
        if aim := aim_of(what):
            ratio = round(statistics.median(figures) / statistics.median(kafka[what]), 2)
            line += f" {ratio:.2f} | at most {aim:g} | {'met' if ratio <= aim else 'missed'} |"
        else:
            line += " | | |"
        lines.append(line)
    return "\n".join(lines) + "\n"


def main() -> None:
    parser = argparse.ArgumentParser(prog="bench/run groups", description=__doc__)
    parser.add_argument("--broker", default="target/release/broker", help=argparse.SUPPRESS)
    parser.add_argument("--home", type=pathlib.Path, default="target/bench", help=argparse.SUPPRESS)
    parser.add_argument("--jars", default="target/bench/kafka", help=argparse.SUPPRESS)
    parser.add_argument("--rounds", type=int, default=3, help="measurements of each system (default: 3)")
    parser.add_argument("--members", type=int, default=100, help="members per group (default: 100)")
    parser.add_argument("--partitions", type=int, default=1000, help="partitions of the topic (default: 1000)")
    parser.add_argument("--groups", type=int, default=100, help="groups that commit an offset for every partition (default: 100)")
    chosen = parser.parse_args()
    measured: dict[str, Figures] = {Ours.name: {}, ApacheKafka.name: {}}
    with tempfile.TemporaryDirectory(prefix="groups-", dir=chosen.home) as directory:
        for number in range(chosen.rounds):
            for name, figures in measured.items():
                home = pathlib.Path(directory) / "data"
                system = Ours(chosen.broker, home, NODES) if name == Ours.name else ApacheKafka(chosen.jars, home, NODES)
                try:
                    for what, times in measure(system, chosen).items():
                        figures.setdefault(what, []).extend(times)
                        print(f"round {number + 1}: {name}: {what}: {', '.join(f'{one:.3g}' for one in times)}", file=sys.stderr)
                except Wrong as wrong:
                    sys.exit(f"{name}: {wrong}")
                finally:
                    system.stop()
    print(table(*measured.values()))


if __name__ == "__main__":
    main()
