"""What the Python applications share."""

import os
import signal
import sys
import threading
import uuid
from collections.abc import Iterator

BOOTSTRAP = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
FIXED = "--fixed" in sys.argv

stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())


def orders() -> Iterator[str]:
    """Fifty new order ids a second, until SIGTERM."""
    while not stopping.wait(0.02):
        yield str(uuid.uuid4())
