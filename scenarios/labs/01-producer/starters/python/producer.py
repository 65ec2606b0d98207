"""A shop that takes orders over HTTP, and stores them in the topic `orders`."""

import os
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer

from confluent_kafka import Producer

# These settings were chosen for speed. You may change them.
producer = Producer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "acks": "1"})


def store(order: bytes) -> bool:
    """Writes the order to the topic. Returns whether the customer may be told that it is stored."""
    sys.exit("store() in producer.py is not written yet; README.md says what it must do")


class Shop(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        order = self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(200 if store(order) else 503)
        self.send_header("Content-Length", "0")
        self.end_headers()


HTTPServer(("127.0.0.1", int(os.environ["PORT"])), Shop).serve_forever()
