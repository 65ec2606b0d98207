"""Measures one node whose partition has few or many segments, to show that the size of a log hardly matters."""

import argparse
import pathlib
import statistics
import sys
import time

import systems
import tables
from client import TIMEOUT_SECONDS, Client, Failed
from confluent_kafka import Consumer, TopicPartition
from rows import RECORD_BYTES

TOPIC = "large"
ROLL_RATE = 200
"""Records per second while each one rolls a segment."""
LATENCY_RATE, LATENCY_SECONDS = 1000, 3
LOOKUPS = 100
COLUMNS = {
    "start": "kill to first acknowledgement, s",
    "memory": "peak memory, MB",
    "latency": f"produce p99 at {LATENCY_RATE:,} records/s, ms",
    "lookup": "median lookup by timestamp, ms",
}


class Node:
    def __init__(self, broker: str, directory: pathlib.Path) -> None:
        self.system = systems.Ours(broker, directory, 1)
        self.client = Client(broker, self.system.bootstrap)
        self.log = directory / "broker-1" / "data" / f"{TOPIC}-0"

    def write(self, *options: object) -> dict[str, float]:
        latency: dict[str, float] = self.client.bench("produce", TOPIC, "--size", str(RECORD_BYTES), "--linger-ms", "0", *map(str, options))[
            "latency_ms"
        ]
        return latency

    def fill(self, segments: int) -> range:
        """Rolls this many small segments. Returns the timestamps that they span."""
        self.client.make_topic(TOPIC, 1, 1, ["segment.ms=1"])
        began = time.time()
        while (missing := segments - len(list(self.log.glob("*.log")))) > 0:
            self.write("--records", missing, "--rate", ROLL_RATE)
        ended = time.time()
        self.client.run("topic", "alter", TOPIC, "--config", f"segment.ms={7 * 24 * 3_600_000}")
        return range(int(1000 * began), int(1000 * ended) + 1)

    def measure(self, timestamps: range) -> dict[str, float]:
        self.system.cluster.kill_all()
        for path in self.log.iterdir():
            systems.evict(path)
        began = time.monotonic()
        self.system.start()
        self.write("--records", 1)
        return {
            "start": time.monotonic() - began,
            "latency": self.write("--rate", LATENCY_RATE, "--seconds", LATENCY_SECONDS)["p99"],
            "lookup": self.look_up(timestamps),
            "memory": systems.peak_bytes(self.system.pids) / 1e6,
        }

    def look_up(self, timestamps: range) -> float:
        consumer, durations = Consumer({"bootstrap.servers": self.system.bootstrap, "group.id": "unused"}), []
        for number in range(LOOKUPS):
            timestamp = timestamps[number * len(timestamps) // LOOKUPS]
            began = time.perf_counter()
            (found,) = consumer.offsets_for_times([TopicPartition(TOPIC, 0, timestamp)], TIMEOUT_SECONDS)
            durations.append(1000 * (time.perf_counter() - began))
            if found.offset < 0:
                raise Failed(f"a lookup of timestamp {timestamp} found no record")
        consumer.close()
        return statistics.median(durations)


def main() -> None:
    parser = argparse.ArgumentParser(prog="bench/run segments", description=__doc__)
    parser.add_argument("--segments", type=int, nargs="+", default=[10, 1000, 10_000], metavar="N", help="(default: 10 1000 10000)")
    parser.add_argument("--rounds", type=int, default=3, help="kills of each node; the table has the medians (default: 3)")
    parser.add_argument("--home", type=pathlib.Path, default="target/bench", help="the directory for the node's data (default: target/bench)")
    parser.add_argument("--broker", default="target/release/broker", help=argparse.SUPPRESS)
    parser.add_argument("--jars", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if min(options.rounds, *options.segments) < 1:
        parser.error("--segments and --rounds must be at least 1")
    rows = []
    for segments in options.segments:
        node = Node(options.broker, options.home / "segments")
        try:
            node.system.start()
            timestamps = node.fill(segments)
            rounds = [node.measure(timestamps) for _ in range(options.rounds)]
        except (Failed, OSError) as error:
            sys.exit(f"error: {error}")
        finally:
            node.system.stop()
        rows.append([f"{segments:,}", *(tables.number(statistics.median(each[name] for each in rounds)) for name in COLUMNS)])
    print(tables.table([], ["segments", *COLUMNS.values()], rows))


if __name__ == "__main__":
    main()
