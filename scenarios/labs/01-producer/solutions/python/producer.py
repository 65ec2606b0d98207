"""A shop that takes orders over HTTP, and stores them in the topic `orders`."""

import os
from http.server import BaseHTTPRequestHandler, HTTPServer

from confluent_kafka import KafkaError, Producer

producer = Producer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "acks": "all"})


def store(order: bytes) -> bool:
    """Writes the order to the topic. Returns whether the customer may be told that it is stored."""
    errors: list[KafkaError | None] = []
    producer.produce("orders", order, on_delivery=lambda error, _: errors.append(error))
    producer.flush()
    return errors[0] is None


class Shop(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        order = self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(200 if store(order) else 503)
        self.send_header("Content-Length", "0")
        self.end_headers()


HTTPServer(("127.0.0.1", int(os.environ["PORT"])), Shop).serve_forever()
