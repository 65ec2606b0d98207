"""Tests kafka-streams-groups, kafka-reassign-partitions with log directories, and kafka-features, while Kafka Streams counts words."""

import argparse
import json
import pathlib
import subprocess
import sys
import time

from clients import SETTINGS, java
from cluster import Cluster
from word_count import PARTITIONS, PATIENCE, STREAMS_SETTINGS, Reader, prepare

MOVED = ["lines", "counts"]


class Tools:
    def __init__(self, cluster: Cluster, home: pathlib.Path) -> None:
        self.cluster, self.home = cluster, home

    def run(self, tool: str, arguments: str, *expected: str) -> str:
        command = [*java(self.home), f"org.apache.kafka.tools.{tool}", "--bootstrap-server", self.cluster.bootstrap, *arguments.split()]
        done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=PATIENCE)
        if done.returncode or not all(words in done.stdout for words in expected):
            sys.exit(f"{tool} {arguments}: expected {expected}, got exit code {done.returncode}:\n{done.stdout}{done.stderr[-2000:]}")
        return done.stdout

    def streams_groups(self, arguments: str, *expected: str) -> str:
        return self.run("streams.StreamsGroupCommand", arguments, *expected)

    def reassign(self, directory: str, arguments: str, *expected: str) -> str:
        partitions = [
            {"topic": topic, "partition": index, "replicas": [1, 2, 3], "log_dirs": [directory] * 3} for topic in MOVED for index in range(PARTITIONS)
        ]
        file = self.cluster.directory / "reassignment.json"
        file.write_text(json.dumps({"version": 1, "partitions": partitions}))
        return self.run("reassign.ReassignPartitionsCommand", f"--reassignment-json-file {file} {arguments}", *expected)


def until(what: str, holds) -> None:
    deadline = time.monotonic() + PATIENCE
    while not holds():
        if deadline < time.monotonic():
            sys.exit(f"timed out waiting until {what}")


def test(cluster: Cluster, home: pathlib.Path) -> None:
    story, tools = prepare(cluster, home, "streams"), Tools(cluster, home)
    reader, counting = Reader(cluster.bootstrap), story.start()
    try:
        story.write()
        reader.read_to(story.by_hand.total())
        tools.streams_groups("--list --state", "word-count", "Stable")
        tools.streams_groups("--describe --group word-count --members --verbose", "ACTIVE: 0:[", "TARGET-ACTIVE")
        tools.streams_groups("--describe --group word-count --offsets", "lines", "-repartition")
        for directory in ("second", "data"):
            tools.reassign(directory, "--execute --replica-alter-log-dirs-throttle 200000", f"moving log directory to {directory}")
            story.write()
            until("the moves are complete", lambda to=directory: tools.reassign(to, "--verify").count("completed successfully") == 18)
            if stayed := [path for topic in MOVED for path in cluster.directory.glob(f"*/*/{topic}-?") if path.parent.name != directory]:
                sys.exit(f"these logs have not moved: {stayed}")
        reader.read_to(story.by_hand.total())
    finally:
        counting.kill()
        counting.wait()
    if wrong := [word for word, count in story.by_hand.items() if reader.counts[word] != list(range(1, count + 1))]:
        sys.exit(f"{len(wrong)} words have wrong counts, such as {wrong[0]}")
    until("the group is empty", lambda: "Empty" in tools.streams_groups("--list --state"))
    tools.streams_groups("--reset-offsets --group word-count --input-topic lines --to-earliest --execute", "lines")
    tools.streams_groups("--delete --group word-count --delete-all-internal-topics", "successful")

    subprocess.run([cluster.binary, "features", "downgrade", "--to", "4", "--bootstrap", cluster.bootstrap], check=True, capture_output=True)
    tools.run("FeatureCommand", "upgrade --release-version 4.3", "metadata.version was upgraded to 30")
    until("the level is 4.4", lambda: "FinalizedVersionLevel: 4.4-IV2" in tools.run("FeatureCommand", "describe"))


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__)
    arguments.add_argument("--broker", required=True, help="path of the broker binary")
    arguments.add_argument("--home", required=True, type=pathlib.Path, help="directory in which checks/clients/run built the clients")
    arguments.add_argument("--directory", type=pathlib.Path, default=pathlib.Path("target/compat/admin-tools"), help="for broker data and logs")
    given = arguments.parse_args()
    began = time.monotonic()
    with Cluster(given.broker, given.directory.resolve(), extra=SETTINGS + STREAMS_SETTINGS) as cluster:
        for file in cluster.directory.glob("*/broker.toml"):
            file.write_text(file.read_text().replace('"log.dirs" = "data"', '"log.dirs" = "data,second"'))
        test(cluster, given.home)
    print(f"admin tools: streams groups, moves between log directories and features work; {time.monotonic() - began:.0f} s", flush=True)


if __name__ == "__main__":
    main()
