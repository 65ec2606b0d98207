"""Measures tiered storage against MinIO on the same machine: writes, a catch-up read, and logs with many remote segments."""

import argparse
import contextlib
import pathlib
import re
import shutil
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator

import systems
import tables
from client import TIMEOUT_SECONDS, Client, Failed
from minio import Minio  # type: ignore[import-not-found]
from rows import MIB, RECORD_BYTES

TOPIC = "tiered"
TIERED = ["remote.storage.enable=true", "local.retention.bytes=1"]
SEGMENT = f"segment.bytes={128 * MIB}"
# Segments fill, and are uploaded, every few seconds. A run must contain several such cycles.
SECONDS, READ_RECORDS, TAIL_RECORDS = 15, 1_000_000, 20_000


class Bench:
    def __init__(self, system: systems.Ours, store: Minio, broker: str) -> None:
        self.system, self.store, self.client = system, store, Client(broker, system.bootstrap)

    def until(self, holds: Callable[[], bool], patience: float = TIMEOUT_SECONDS) -> None:
        deadline = time.monotonic() + patience
        while not holds():
            if deadline < time.monotonic():
                raise Failed(f"timed out: see the logs in {self.system.directory}")
            time.sleep(0.05)

    def until_uploaded(self, patience: float = TIMEOUT_SECONDS) -> None:
        logs = list(self.system.directory.glob(f"*/data/{TOPIC}-*"))
        self.until(lambda: all(len(list(log.glob("*.log"))) == 1 for log in logs), patience)

    def write(self, records: int, *options: str) -> None:
        self.client.bench("produce", TOPIC, "--size", str(RECORD_BYTES), "--records", str(records), *options)

    def in_sync(self) -> list[str]:
        with contextlib.suppress(Failed):
            return str(re.findall(r"in sync (\S+)", self.client.run("topic", "describe", TOPIC))[0]).split(",")
        return []


@contextlib.contextmanager
def started(options: argparse.Namespace, nodes: int) -> Iterator[Bench]:
    with Minio((options.store_home or options.home).resolve() / "minio") as store:
        settings = {"remote.log.storage.system.enable": True, "remote.log.manager.task.interval.ms": 500, **store.settings}
        system = systems.Ours(options.broker, options.home / "tiering", nodes, settings)
        try:
            system.start()
            yield Bench(system, store, options.broker)
        finally:
            system.stop()
    shutil.rmtree(store.directory)


def produce(options: argparse.Namespace, settings: list[str]) -> float:
    with started(options, 1) as bench:
        bench.client.make_topic(TOPIC, 4, 1, [SEGMENT, *settings])
        return float(bench.client.write(TOPIC, SECONDS)["bytes_per_second"]) / 1e6


def catch_up(options: argparse.Namespace) -> tuple[float, float]:
    """The rates of one consumer and of curl, which downloads the same objects one after another."""
    with started(options, 1) as bench:
        bench.client.make_topic(TOPIC, 1, 1, [SEGMENT, *TIERED, "local.retention.ms=1"])
        bench.write(READ_RECORDS)
        bench.until(lambda: not any(log.stat().st_size for log in bench.system.directory.glob(f"*/data/{TOPIC}-0/*.log")))
        download = bench.store.curl(*(word for name in bench.store.segments() for word in (bench.store.url(name), "-o", "/dev/null")))
        rounds = []
        for _ in range(options.rounds + 1):
            began = time.monotonic()
            subprocess.run(download, check=True)
            plain = READ_RECORDS * RECORD_BYTES / (time.monotonic() - began)
            rounds.append((bench.client.bench("consume", TOPIC)["bytes_per_second"] / 1e6, plain / 1e6))
        # The first round is the warm-up.
        return statistics.median(ours for ours, _ in rounds[1:]), statistics.median(plain for _, plain in rounds[1:])


def with_segments(options: argparse.Namespace, segments: int) -> list[float]:
    """The seconds until a broker with an empty disk is in sync, and the peak memory of a leader that has served the whole log."""
    with started(options, 3) as bench:
        cluster = bench.system.cluster
        bench.client.make_topic(TOPIC, 1, 3, ["segment.bytes=1024", *TIERED])
        bench.write(segments + 1, "--batch-bytes", "1", "--linger-ms", "0", "--rate", "500")
        bench.until_uploaded(patience=segments)
        bench.client.run("topic", "alter", TOPIC, "--config", SEGMENT)
        bench.write(TAIL_RECORDS)
        durations = []
        for node in (1, 2, 3):
            cluster.kill(node)
            bench.until(lambda: len(bench.in_sync()) == 2)
            shutil.rmtree(bench.system.directory / f"broker-{node}" / "data")
            began = time.monotonic()
            cluster.start(node)
            bench.until(lambda: len(bench.in_sync()) == 3)
            durations.append(time.monotonic() - began)
        bench.client.bench("consume", TOPIC)
        return [len(bench.store.segments()), statistics.median(durations), max(systems.peak_bytes([pid]) for pid in bench.system.pids) / 1e6]


def main() -> None:
    parser = argparse.ArgumentParser(prog="bench/run tiering", description=__doc__)
    parser.add_argument("--only", choices=["produce", "read", "segments"], nargs="+", default=["produce", "read", "segments"])
    parser.add_argument("--segments", type=int, nargs="+", default=[1000, 10_000], metavar="N", help="(default: 1000 10000)")
    parser.add_argument("--rounds", type=int, default=3, help="the tables have the medians (default: 3)")
    parser.add_argument("--home", type=pathlib.Path, default="target/bench", help="the directory for all data (default: target/bench)")
    parser.add_argument("--store-home", type=pathlib.Path, metavar="DIR", help="another directory for MinIO, on a device of its own")
    parser.add_argument("--broker", default="target/release/broker", help=argparse.SUPPRESS)
    parser.add_argument("--jars", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if min(options.rounds, *options.segments) < 1:
        parser.error("--segments and --rounds must be at least 1")
    rates = {}
    try:
        if "produce" in options.only:
            rounds = [(produce(options, TIERED), produce(options, [])) for _ in range(options.rounds)]
            rates["produce, against a topic without tiering"] = statistics.median(a for a, _ in rounds), statistics.median(b for _, b in rounds)
        if "read" in options.only:
            rates["catch-up read, against a plain download"] = catch_up(options)
        rows = [[name, *map(tables.number, (ours, other, ours / other))] for name, (ours, other) in rates.items()]
        print(tables.table([""], ["tiered, MB/s", "other, MB/s", "ratio"], rows), flush=True)
        if "segments" in options.only:
            rows = [list(map(tables.number, with_segments(options, segments))) for segments in options.segments]
            print(tables.table([], ["remote segments", "empty broker in sync, s", "peak memory, MB"], rows))
    except (Failed, OSError) as error:
        sys.exit(f"error: {error}")


if __name__ == "__main__":
    main()
