"""Parts that wait for a server or a subprocess."""

import asyncio
import os
import socket
import ssl
import struct
import subprocess
import sys
import time
from contextlib import closing
from functools import cache
from http.client import HTTPConnection, HTTPSConnection
from pathlib import Path
from typing import TYPE_CHECKING

from plan import Step

if TYPE_CHECKING:
    import psycopg

HOST = "127.0.0.1"
SHORT_CALL_SECONDS = 0.015


def http_port() -> int:
    return int(os.environ["HTTP_PORT"])


def request(step: Step) -> bytes:
    return f"GET /{step.seconds}/1 HTTP/1.1\r\nHost: {HOST}\r\n\r\n".encode()


def get(connection: HTTPConnection, seconds: float, chunks: int = 1) -> None:
    try:
        connection.request("GET", f"/{seconds}/{chunks}")
        assert connection.getresponse().read() == b"x" * chunks, "the response is incomplete"
    except TimeoutError:
        connection.close()
        raise


@cache
def tls_context() -> ssl.SSLContext:
    return ssl.create_default_context(cafile=os.environ["TRUSTSTORE"])


def tls_connection(step: Step) -> HTTPSConnection:
    return HTTPSConnection(HOST, int(os.environ["TLS_PORT"]), timeout=step.timeout, context=tls_context())


kept_tls_connection = cache(tls_connection)


def tls_new(step: Step) -> None:
    with closing(tls_connection(step)) as connection:
        get(connection, step.seconds)


def tls_kept_alive(step: Step) -> None:
    get(kept_tls_connection(step), step.seconds)


def tls_chunked(step: Step) -> None:
    get(kept_tls_connection(step), step.seconds, step.pieces)


def http_chunked(step: Step) -> None:
    with closing(HTTPConnection(HOST, http_port(), timeout=step.timeout)) as connection:
        get(connection, step.seconds, step.pieces)


def short_calls(step: Step) -> list[float]:
    count = round(step.seconds / SHORT_CALL_SECONDS)
    return [step.seconds / count] * count


def http_short_calls(step: Step) -> None:
    with closing(HTTPConnection(HOST, http_port(), timeout=step.timeout)) as connection:
        for seconds in short_calls(step):
            get(connection, seconds)


def poll_job(step: Step) -> None:
    """Sleeps and asks again, until the time has passed on the server's clock."""
    with closing(HTTPConnection(HOST, http_port(), timeout=step.timeout)) as connection:

        def server_time() -> float:
            connection.request("GET", "/0/1")
            with connection.getresponse() as response:
                response.read()
                return float(response.headers["Clock"])

        end = server_time() + step.seconds
        while server_time() < end:
            time.sleep(SHORT_CALL_SECONDS)


def asyncio_calls(step: Step) -> None:
    async def call() -> None:
        reader, writer = await asyncio.open_connection(HOST, http_port())
        with closing(writer):
            writer.write(request(step))
            await reader.readuntil(b"\r\n\r\nx")

    async def call_together() -> None:
        await asyncio.wait_for(asyncio.gather(*(call() for _ in range(step.pieces))), step.timeout)

    asyncio.run(call_together())


def receive(connection: socket.socket, timeout: float) -> None:
    """Lets the kernel keep the timeout. Python's own timeouts use poll."""
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, struct.pack("ll", *divmod(round(timeout * 1e6), 10**6)))
    try:
        assert connection.recv(1024), "the connection was closed"
    except BlockingIOError as error:
        raise TimeoutError from error


def rcvtimeo_call(step: Step) -> None:
    with socket.create_connection((HOST, http_port())) as connection:
        connection.sendall(request(step))
        receive(connection, step.timeout)


@cache
def child_server() -> tuple[subprocess.Popen[bytes], int]:
    child = subprocess.Popen([sys.executable, Path(__file__).with_name("slow_server.py")], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    assert child.stdout
    return child, int(child.stdout.readline())


def own_server(step: Step) -> None:
    _, port = child_server()
    with closing(HTTPConnection(HOST, port, timeout=step.timeout)) as connection:
        get(connection, step.seconds, step.pieces)


@cache
def database() -> "psycopg.Connection":
    # The import is slow, and most applications do not need it.
    import psycopg

    return psycopg.connect(autocommit=True)


def postgres_sleep(step: Step) -> None:
    database().execute("SELECT pg_sleep(%s)", [step.seconds])


def postgres_short_calls(step: Step) -> None:
    for seconds in short_calls(step):
        database().execute("SELECT pg_sleep(%s)", [seconds])


def subprocess_sleep(step: Step) -> None:
    try:
        subprocess.run(["sleep", str(step.seconds)], stdout=subprocess.PIPE, timeout=step.timeout, check=True)
    except subprocess.TimeoutExpired as error:
        raise TimeoutError from error


def timeout_command(step: Step) -> None:
    child = subprocess.run(["timeout", str(step.timeout), "sleep", str(step.seconds)], check=False)
    if child.returncode == 124:
        raise TimeoutError
    child.check_returncode()
