"""An HTTP server on loopback. `GET /SECONDS/CHUNKS` takes that long, and sends its body in that many chunks.

With one chunk the whole response comes at the end, and has the server's clock. With more, the headers come at once.
As a program it prints its port, and serves until its standard input closes.
"""

import ssl
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from socketserver import StreamRequestHandler, ThreadingTCPServer


class Handler(StreamRequestHandler):
    disable_nagle_algorithm = True

    def handle(self) -> None:
        # A client that times out closes its connection.
        with suppress(OSError):
            while request := self.rfile.readline():
                while self.rfile.readline().strip():
                    pass
                _, seconds, chunks = request.split()[1].split(b"/")
                self.respond(float(seconds), int(chunks))

    def respond(self, seconds: float, chunks: int) -> None:
        if chunks == 1:
            time.sleep(seconds)
            self.wfile.write(b"HTTP/1.1 200 OK\r\nClock: %f\r\nContent-Length: 1\r\n\r\nx" % time.monotonic())
            return
        self.wfile.write(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
        for _ in range(chunks):
            time.sleep(seconds / chunks)
            self.wfile.write(b"1\r\nx\r\n")
        self.wfile.write(b"0\r\n\r\n")


class Server(ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 128


@contextmanager
def serve(keystore: Path | None = None) -> Iterator[int]:
    """Yields the port. With a keystore, the server uses TLS."""
    with Server(("127.0.0.1", 0), Handler) as server:
        if keystore:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(keystore)
            # The handshake runs in the connection's thread, so that a slow client delays no other.
            server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=server.serve_forever).start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()


if __name__ == "__main__":
    with serve() as port:
        print(port, flush=True)
        sys.stdin.read()
