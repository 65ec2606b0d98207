"""The load generators: `broker bench`, Kafka's Java client and `rdkafka_performance`, with equal settings."""

import contextlib
import json
import os
import pathlib
import re
import select
import subprocess
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from client import TIMEOUT_SECONDS, Client, Failed
from rows import IN_FLIGHT, MIB, RECORD_BYTES, Row

RAMP_SECONDS = 0.5
"""The start of a load, which is not counted. `broker bench` has its own, as long as the window."""
BURST_RAMP_RECORDS = 2000
"""Not counted, so that a burst does not include the time to connect."""
LINGER_MS = 5
BUFFER_BYTES = 16 * MIB
"""The most that `broker bench` buffers."""


@dataclass(frozen=True)
class Transfer:
    megabytes_per_second: float
    gigabytes: float
    """Including the ramp-up."""

    @staticmethod
    def of(records_per_second: float, records: float) -> "Transfer":
        return Transfer(records_per_second * RECORD_BYTES / 1e6, records * RECORD_BYTES / 1e9)


@contextlib.contextmanager
def running(command: Sequence[str]) -> Iterator["subprocess.Popen[str]"]:
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def producer_settings(row: Row) -> list[str]:
    """The settings of `broker bench produce`, under the names that the Java client and librdkafka share."""
    fixed = ["acks=all", "enable.idempotence=true", f"max.in.flight.requests.per.connection={IN_FLIGHT}", f"linger.ms={LINGER_MS}"]
    return [*fixed, f"batch.size={row.batch_bytes}"]


def broker_bench(client: Client, topic: str, row: Row, seconds: int) -> Transfer:
    # The ramp-up is as long as the window.
    seconds = row.seconds // 2 if row.seconds else seconds
    length = ["--records", str(row.records), "--warmup", str(BURST_RAMP_RECORDS)] if row.records else ["--seconds", str(seconds)]
    options = ["--size", str(RECORD_BYTES), *length, "--batch-bytes", str(row.batch_bytes), "--linger-ms", str(LINGER_MS)]
    if row.producers == 1 and not row.seconds:
        figures = client.bench("produce", topic, *options)
        return Transfer.of(figures["records_per_second"], figures["records"] + figures["warmup_records"])
    # The windows of separate processes do not line up, and the sum of their rates would be too high. So the whole run counts.
    command = client.command("bench", "produce", topic, *options, "--json")
    began, records = time.monotonic(), 0
    with contextlib.ExitStack() as stack:
        commands = [[*command, "--partition", str(number)] for number in range(row.producers)] if row.producers > 1 else [command]
        for process in [stack.enter_context(running(each)) for each in commands]:
            output, _ = process.communicate()
            if process.returncode != 0:
                raise Failed(f"{' '.join(command)}: {output[-2000:]}")
            figures = json.loads(output.splitlines()[-1])
            records += figures["records"] + figures["warmup_records"]
    return Transfer.of(records / (time.monotonic() - began), records)


def consume(client: Client, topic: str, consumers: int) -> Transfer:
    """The rate is the sum of all consumers, until the last one has finished."""
    began = time.monotonic()
    with ThreadPoolExecutor(consumers) as pool:
        reads = list(pool.map(lambda _: client.bench("consume", topic), range(consumers)))
    total = sum(read["bytes"] for read in reads)
    rate = reads[0]["bytes_per_second"] if consumers == 1 else total / (time.monotonic() - began)
    return Transfer(rate / 1e6, total / 1e9)


def rdkafka_performance(program: pathlib.Path, bootstrap: str, topic: str, row: Row, seconds: int) -> Transfer:
    """The tool has no time limit, so this reads its progress reports and then kills it."""
    settings = [*producer_settings(row), f"queue.buffering.max.kbytes={BUFFER_BYTES // 1024}"]
    # Its own defaults give up on a new topic's leader too early, and wait half a second between retries.
    settings += ["message.send.max.retries=1000", "retry.backoff.ms=100"]
    # The other clients always set TCP_NODELAY.
    settings += ["socket.nagle.disable=true"]
    command = ["stdbuf", "-oL", str(program), "-P", "-b", bootstrap, "-t", topic, "-s", str(RECORD_BYTES), "-i", "50"]
    command += [word for setting in settings for word in ("-X", setting)]
    first_ms: int | None = None
    start: tuple[int, int] | None = None
    line = ""
    with running(command) as process:
        assert process.stdout
        for line in process.stdout:
            if not (report := re.search(r"(\d+) delivered \(offset -?\d+, (\d+) failed\) in (\d+)ms", line)):
                continue
            delivered, failed, ms = map(int, report.groups())
            if failed or ms > 1000 * (TIMEOUT_SECONDS + seconds):
                break
            if first_ms is None:
                first_ms = ms if delivered else None
            elif start is None:
                start = (delivered, ms) if ms >= first_ms + 1000 * RAMP_SECONDS else None
            elif ms >= start[1] + 1000 * seconds:
                return Transfer.of(1000 * (delivered - start[0]) / (ms - start[1]), delivered)
    raise Failed(f"{' '.join(command)}: {line}")


class JavaClients:
    """The JVM of java/Clients.java. It starts with the first load and runs until `stop`."""

    def __init__(self, home: pathlib.Path, jars: pathlib.Path, directory: pathlib.Path) -> None:
        self.command = ["java", "-Xms1g", "-Xmx1g", "-XX:+AlwaysPreTouch", "-cp", f"{home / 'classes'}:{jars}/*", "Clients"]
        self.log, self.payload = directory / "java-clients.txt", directory / "payload.txt"
        self.process: subprocess.Popen[str] | None = None

    @property
    def pids(self) -> list[int]:
        return [self.process.pid] if self.process else []

    def run(self, *arguments: object) -> dict[str, float]:
        if self.process is None:
            with open(self.log, "wb") as log:
                self.process = subprocess.Popen(self.command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True)
        assert self.process.stdin and self.process.stdout
        print(*arguments, sep="\t", file=self.process.stdin, flush=True)
        is_ready = select.select([self.process.stdout], [], [], TIMEOUT_SECONDS)[0]
        if not is_ready or not (response := self.process.stdout.readline()):
            # Not `Failed`, which is retried: a new JVM would be cold.
            raise SystemExit(f"error: the Java clients stopped responding:\n{self.log.read_text()[-2000:]}")
        figures: dict[str, float] | None = json.loads(response)
        if figures is None:
            raise Failed(f"{arguments[0]}: {self.log.read_text()[-2000:]}")
        return figures

    def perf_test(self, bootstrap: str, topic: str, row: Row, seconds: int) -> Transfer:
        # With --record-size the tool draws every byte of every record at random, which limits its rate. The other generators repeat one value.
        self.payload.write_text(os.urandom(RECORD_BYTES // 2).hex())
        settings = [f"bootstrap.servers={bootstrap}", *producer_settings(row), f"buffer.memory={BUFFER_BYTES}"]
        options = ["--topic", topic, "--num-records", 10**10, "--throughput", -1, "--payload-file", self.payload, "--command-property", *settings]
        figures = self.run("perf-test", RAMP_SECONDS, seconds, *options)
        return Transfer.of(figures["records_per_second"], figures["records"])

    def stop(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()
