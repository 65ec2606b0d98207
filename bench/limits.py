"""The machine's limits: what a plain program gets from the disk and from loopback."""

import contextlib
import errno
import mmap
import os
import pathlib
import socket
import statistics
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import cache, partial

from rows import MIB, RECORD_BYTES, Kind, Row
from systems import evict, touch_memory

FILE_BYTES = 128 * MIB
"""The pre-written space of each replica."""
PAGE_BYTES = 4096
"""The write size for a single record or transaction."""
CACHE_BYTES_MAX = 512 * MIB
"""Bounds the unsynced probe, which would otherwise write gigabytes."""


def measure(rows: Sequence[Row], directory: pathlib.Path, replicas: int, seconds: float) -> dict[Row, dict[str, float]]:
    """For each row, in its unit: `synced` and `unsynced` (the disk with and without a sync) and `loopback`, where they apply.

    All replicas share one disk and one loopback interface, so each gets its share.
    """
    directory.mkdir(parents=True, exist_ok=True)
    files = [directory / f"written-{replica}" for replica in range(replicas)]
    for path in files:
        path.write_bytes(os.urandom(MIB) * (FILE_BYTES // MIB))
    os.sync()
    synced = cache(partial(synced_writes, files, seconds))
    unsynced = cache(partial(unsynced_rate, directory / "cached", seconds))
    stream, trips = stream_rate(seconds), round_trips(seconds)

    def limits_of(row: Row) -> dict[str, float]:
        match row.kind:
            case Kind.PRODUCE:
                size = row.bytes_in_flight
                disk = max(map(per_second, synced(size))) * size / 1e6
                return {"synced": disk, "unsynced": unsynced(size) / replicas, "loopback": stream / replicas}
            case Kind.READ_DISK:
                disk = read_rate(files[0])
                return {"synced": disk, "unsynced": disk, "loopback": stream}
            case Kind.READ_CACHE:
                return {"loopback": stream}
            case Kind.TRANSACTIONS:
                return {"synced": max(map(per_second, synced(PAGE_BYTES))), "loopback": per_second(trips)}
            case Kind.LATENCY | Kind.COMMIT_LATENCY:
                return {"synced": min(map(p99_ms, synced(PAGE_BYTES))), "loopback": p99_ms(trips)}
            case Kind.MEMORY:
                return {}

    limits = {row: limits_of(row) for row in rows}
    for path in files:
        path.unlink()
    os.sync()
    return limits


def per_second(durations: Sequence[float]) -> float:
    return 1 / statistics.mean(durations)


def p99_ms(durations: Sequence[float]) -> float:
    return 1000 * sorted(durations)[int(0.99 * len(durations))]


def repeat(step: Callable[[int], object], seconds: float) -> list[float]:
    """Calls `step` with 0, 1, ... for this long, and returns the duration of each call."""
    durations: list[float] = []
    began = last = time.perf_counter()
    while last < began + seconds:
        step(len(durations))
        now = time.perf_counter()
        durations.append(now - last)
        last = now
    return durations


def synced_writes(files: Sequence[pathlib.Path], seconds: float, size: int) -> list[list[float]]:
    """Durations of a write and its sync, with one writer per file: for appending, overwriting, and overwriting with O_DIRECT."""
    appended = [path.with_suffix(".appended") for path in files]
    touch_memory(files[0].with_suffix(".touched"), 0.25)
    ways = []
    for paths, flags in ((appended, os.O_CREAT | os.O_TRUNC | os.O_APPEND), (files, 0), (files, os.O_DIRECT)):
        try:
            with ThreadPoolExecutor(len(paths)) as writers:
                ways.append([each for durations in writers.map(partial(write_and_sync, flags, size, seconds), paths) for each in durations])
        except OSError as error:
            if error.errno != errno.EINVAL:  # The file system does not support O_DIRECT.
                raise
    for path in appended:
        path.unlink()
    os.sync()
    return ways


def write_and_sync(flags: int, size: int, seconds: float, path: pathlib.Path) -> list[float]:
    # O_DIRECT needs an aligned buffer.
    with mmap.mmap(-1, size) as block, open(os.open(path, os.O_WRONLY | flags, 0o644), "wb", buffering=0) as file:
        block.write(os.urandom(size))

        def step(number: int) -> None:
            # With O_APPEND, Linux ignores the position.
            os.pwrite(file.fileno(), block, number % (FILE_BYTES // size) * size)
            os.fdatasync(file.fileno())

        return repeat(step, seconds)


def unsynced_rate(path: pathlib.Path, seconds: float, size: int) -> float:
    """MB/s of appending to the page cache."""
    touch_memory(path, CACHE_BYTES_MAX / 1e9)
    block, written = os.urandom(size), 0
    with open(path, "wb", buffering=0) as file:
        began = time.perf_counter()
        while written < CACHE_BYTES_MAX and time.perf_counter() < began + seconds:
            written += file.write(block)
        took = time.perf_counter() - began
    path.unlink()
    return written / took / 1e6


def read_rate(path: pathlib.Path) -> float:
    """MB/s of reading a file that is not in the page cache."""
    evict(path)
    block = bytearray(MIB)
    with open(path, "rb", buffering=0) as file:
        began = time.perf_counter()
        while file.readinto(block):
            pass
        return FILE_BYTES / (time.perf_counter() - began) / 1e6


@contextlib.contextmanager
def connection(serve: Callable[[socket.socket], None]) -> Iterator[socket.socket]:
    """A TCP connection over loopback, with `serve` on a thread at the other end."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        client = socket.create_connection(listener.getsockname())
        server, _ = listener.accept()
    with server, ThreadPoolExecutor(1) as thread, client:
        for end in (client, server):
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        thread.submit(serve, server)
        yield client


def stream_rate(seconds: float) -> float:
    """MB/s of one connection."""

    def discard(server: socket.socket) -> None:
        buffer = bytearray(MIB)
        while server.recv_into(buffer):
            pass

    block = os.urandom(MIB)
    with connection(discard) as client:
        return per_second(repeat(lambda _: client.sendall(block), seconds)) * MIB / 1e6


def round_trips(seconds: float) -> list[float]:
    """Durations of sending one record and receiving it back."""

    def echo(server: socket.socket) -> None:
        while record := server.recv(RECORD_BYTES, socket.MSG_WAITALL):
            server.sendall(record)

    with connection(echo) as client:

        def step(_: int) -> None:
            client.sendall(bytes(RECORD_BYTES))
            client.recv(RECORD_BYTES, socket.MSG_WAITALL)

        return repeat(step, seconds)
