"""Counts what one broker asks of the kernel for each request, and fails if that exceeds bench/counts.json.

Unlike times, these counts hardly depend on the machine. The script is its own client, so that it decides which requests arrive together.
"""

import argparse
import collections
import json
import pathlib
import socket
import struct
import sys
import tempfile
import time
from collections.abc import Callable

import systems
from client import Client

BOUNDS = pathlib.Path(__file__).with_suffix(".json")
TOPIC = "counted"
PRODUCE, FETCH = (0, 3), (1, 4)
"""API keys and versions."""
BURSTS, BURST_REQUESTS = 1000, 5
VALUE_BYTES = 16_000
FETCH_BYTES = 1 << 20
COUNTERS = ("context_switches", "reads", "writes", "journal_writes")


def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def with_varint_length(data: bytes) -> bytes:
    rest, prefix = len(data) << 1, bytearray()
    while rest >= 0x80:
        prefix.append(rest & 0x7F | 0x80)
        rest >>= 7
    return bytes([*prefix, rest]) + data


def batch() -> bytes:
    """One record without a key, from a producer that is not idempotent."""
    record = with_varint_length(b"\0\0\0\1" + with_varint_length(bytes(VALUE_BYTES)) + b"\0")
    now = int(1000 * time.time())
    checked = struct.pack(">hiqqqhii", 0, 0, now, now, -1, -1, -1, 1) + record
    return struct.pack(">qiibI", 0, 9 + len(checked), -1, 2, crc32c(checked)) + checked


PARTITION = struct.pack(">ih", 1, len(TOPIC)) + TOPIC.encode() + struct.pack(">ii", 1, 0)
"""One topic with one partition, as requests and responses begin them."""


def request(api: tuple[int, int], body: bytes) -> bytes:
    return struct.pack(">ihhih", 10 + len(body), *api, 0, -1) + body


class Connection:
    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=60)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.responses = self.socket.makefile("rb")

    def partition_response(self, start: int) -> bytes:
        """What follows the partition's error code. The list of topics is `start` bytes into the response."""
        response = self.responses.read(int.from_bytes(self.responses.read(4)))[start + len(PARTITION) :]
        if response[:2] != b"\0\0":
            sys.exit(f"error: the broker closed the connection, or responded with error {int.from_bytes(response[:2], signed=True)}")
        return response[2:]


def produce(connection: Connection, records: bytes) -> int:
    """Five batches at a time, as an idempotent producer sends them. Returns the number of requests."""
    burst = BURST_REQUESTS * request(PRODUCE, struct.pack(">hhi", -1, -1, 60_000) + PARTITION + struct.pack(">i", len(records)) + records)
    for _ in range(BURSTS):
        connection.socket.sendall(burst)
        for _ in range(BURST_REQUESTS):
            connection.partition_response(4)
    return BURSTS * BURST_REQUESTS


def catch_up(connection: Connection, records: bytes) -> int:
    """Reads all that `produce` wrote. Returns the number of requests."""
    offset = requests = 0
    while offset < BURSTS * BURST_REQUESTS:
        limits = struct.pack(">iiiib", -1, 500, 1, FETCH_BYTES, 0)
        connection.socket.sendall(request(FETCH, limits + PARTITION + struct.pack(">qi", offset, FETCH_BYTES)))
        # Two offsets, no aborted transactions, and the length of the records come first.
        batches = (len(connection.partition_response(8)) - 24) // len(records)
        if batches == 0:
            sys.exit(f"error: the broker sent no records at offset {offset}")
        offset, requests = offset + batches, requests + 1
    return requests


def counters(pid: int) -> collections.Counter[tuple[str, str]]:
    """By name and by thread, because a thread takes its counts with it when it ends. See proc(5)."""
    found = collections.Counter[tuple[str, str]]()
    for thread in pathlib.Path(f"/proc/{pid}/task").iterdir():
        try:
            fields = dict(line.split(":", 1) for name in ("status", "io") for line in (thread / name).read_text().splitlines())
        except OSError:
            continue
        found["reads", thread.name], found["writes", thread.name] = int(fields["syscr"]), int(fields["syscw"])
        if fields["Name"].strip() == "disk-journal":
            found["journal_writes", thread.name] = int(fields["syscw"])
        # How often the threads of a disk sleep in a sync depends on the file system.
        if not fields["Name"].strip().startswith("disk-"):
            found["context_switches", thread.name] = int(fields["voluntary_ctxt_switches"])
    return found


def count(system: systems.Ours, workload: Callable[[Connection, bytes], int]) -> dict[str, float]:
    Client(system.cluster.binary, system.bootstrap).make_topic(TOPIC, 1, 1)
    pid, connection, records = system.cluster.processes[1].pid, Connection(system.cluster.ports[0]), batch()
    before = counters(pid)
    requests = workload(connection, records)
    totals = collections.Counter[str]()
    for (name, _), value in (counters(pid) - before).items():
        totals[name] += value
    return {f"{workload.__name__}.{name}": totals[name] / requests for name in COUNTERS}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("broker", help="the path of the broker binary")
    with tempfile.TemporaryDirectory(prefix="counts-") as directory:
        system = systems.Ours(parser.parse_args().broker, pathlib.Path(directory), 1)
        with system.cluster:
            system.start()
            counts = count(system, produce)
            # A restart empties the broker's cache of recent appends.
            system.cluster.stop_all()
            system.start()
            counts |= count(system, catch_up)
    bounds: dict[str, float] = json.loads(BOUNDS.read_text())
    for name, bound in bounds.items():
        print(f"{name:<26} {counts[name]:7.2f} for each request, at most {bound:g}")
    if exceeded := [name for name, bound in bounds.items() if bound < counts[name]]:
        sys.exit(f"error: too many {' and '.join(exceeded)}; if the cost is intended, raise the bound in bench/counts.json")


if __name__ == "__main__":
    main()
