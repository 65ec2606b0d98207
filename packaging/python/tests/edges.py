"""Services with an edge that is not Kafka, for test_services.py: `edges.py SHAPE`. MISTAKE names the mistake to make."""

import contextlib
import json
import os
import signal
import socket
import sys
import threading
import time
import urllib.error
import urllib.request
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from confluent_kafka import Consumer, KafkaException, Producer

MISTAKE = os.environ.get("MISTAKE") or None
CLUSTER = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
STATE = Path(os.environ["TRIAL_STATE_DIR"])


def serve(handle):
    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            self.send_response(handle(self.rfile.read(int(self.headers["content-length"]))))
            self.end_headers()

    HTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()


def consume(handle, topics=("orders",)):
    reset = "latest" if MISTAKE == "latest" else "earliest"
    timeouts = {"session.timeout.ms": 6000, "heartbeat.interval.ms": 2000}
    consumer = Consumer(CLUSTER | timeouts | {"group.id": "shop", "auto.offset.reset": reset, "enable.auto.commit": False})
    consumer.subscribe(list(topics))
    while True:
        if (record := consumer.poll(1)) and not record.error():
            handle(record)
            try:
                consumer.commit(record, asynchronous=False)
            except KafkaException as error:
                print(error)


def send(producer, topic, key, value):
    """Returns whether the record was acknowledged."""
    errors = []
    producer.produce(topic, value, key, on_delivery=lambda error, _: errors.append(error))
    while not errors:
        producer.poll(1)
    return errors[0] is None


def store():
    """A dependency that appends each body to a file."""

    def append(body):
        with (STATE / "rows").open("ab") as file:
            file.write(body + b"\n")
        return 200

    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    serve(append)


def post():
    def call(record):
        key = str(record.offset()) if MISTAKE == "offset as key" else record.key().decode()
        headers = {"Idempotency-Key": key} if MISTAKE != "no key" else {}
        while True:
            try:
                return urllib.request.urlopen(urllib.request.Request(os.environ["URL"], record.value(), headers), timeout=10).close()
            except OSError as error:
                kind = "timeout" if isinstance(error, TimeoutError) else str(getattr(error, "code", ""))
                if MISTAKE in ("swallows", kind):
                    return None
                time.sleep(0.5)

    consume(call)


def write_only():
    """Never reads from its dependency, which closes the connection after the first request."""
    host, port = os.environ["URL"].split("/")[2].split(":")
    connection = socket.create_connection((host, int(port)))

    def write(_):
        try:
            connection.sendall(b"POST / HTTP/1.0\r\nContent-Length: 0\r\n\r\n")
        except OSError:
            (STATE / "noticed").touch()

    consume(write)


def web():
    producer = Producer(CLUSTER | {"enable.idempotence": True})

    def accept(body):
        if MISTAKE == "late":
            threading.Timer(0.02, send, [producer, "orders", json.loads(body)["id"], body]).start()
            return 202
        is_safe = send(producer, "orders", json.loads(body)["id"], body)
        return 202 if is_safe or MISTAKE else 500

    serve(accept)


def outbox():
    producer, done = Producer(CLUSTER | {"enable.idempotence": True}), 0
    while True:
        for line in (STATE / "outbox").read_bytes().split(b"\n")[done:-1]:
            while not send(producer, "orders", json.loads(line)["id"], line) and not MISTAKE:
                pass
            done += 1
        time.sleep(0.2)


def dead_letters():
    """Gives up on a call after two attempts, so that only an outage leads to the dead-letter topic."""
    producer = Producer(CLUSTER | {"enable.idempotence": True})

    failures = []

    def call(record):
        for _ in range(2):
            if MISTAKE == "gives up for good" and failures:
                break
            try:
                return urllib.request.urlopen(os.environ["URL"], record.value(), timeout=3).close()
            except OSError as error:
                failures.append(error)
        if not send(producer, "orders-dlt", record.key(), record.value()) and MISTAKE != "unchecked":
            os._exit(1)
        return None

    consume(call)


def lookup():
    """Asks for a token once, when it has its first record."""
    producer, tokens = Producer(CLUSTER | {"enable.idempotence": True}), []

    def copy(record):
        with contextlib.suppress(OSError):
            tokens.extend([] if tokens else [urllib.request.urlopen(os.environ["URL"], timeout=3).read()])
        if tokens and not send(producer, "invoices", record.key(), record.value()):
            os._exit(1)

    consume(copy)


def retry():
    """Moves every tenth order through a retry topic. With TOPICS it subscribes to those, before the retry topic exists."""
    producer = Producer(CLUSTER | {"enable.idempotence": True})
    topics = os.environ.get("TOPICS", "").split()
    if not topics:
        producer.list_topics("orders-retry")

    def route(record):
        is_put_off = record.topic() == "orders" and json.loads(record.value())["number"] % 10 == 0
        is_sent = send(producer, "orders-retry" if is_put_off else "invoices", record.key(), record.value())
        if not is_sent and not (is_put_off and MISTAKE == "unchecked"):
            os._exit(1)

    consume(route, topics or ["orders", "orders-retry"])


globals()[sys.argv[1]]()
