"""Real broker processes on loopback, one a node, that can be killed and started again."""

import contextlib
import json
import os
import pathlib
import shutil
import signal
import socket
import struct
import subprocess
import sys
import time
import tomllib
import urllib.request


def free_ports(count):
    sockets = [socket.socket() for _ in range(count)]
    for each in sockets:
        each.bind(("127.0.0.1", 0))
    ports = [each.getsockname()[1] for each in sockets]
    for each in sockets:
        each.close()
    return ports


def ports_in_a_row(count: int) -> range:
    """Free ones, below those that the system gives to clients."""
    for first in range(20_000 + os.getpid() % 1_000 * 10, 32_000, count):
        with contextlib.suppress(OSError):
            for port in range(first, first + count):
                socket.create_server(("127.0.0.1", port)).close()
            return range(first, first + count)
    raise OSError(f"no {count} ports in a row are free")


def api_versions(port, timeout=0.5, tls=None):
    """The answer to one ApiVersions request of version 0: bytes, or an OSError."""
    plain = socket.create_connection(("127.0.0.1", port), timeout=timeout)
    with tls.wrap_socket(plain, server_hostname="127.0.0.1") if tls else plain as peer:
        request = struct.pack(">hhih", 18, 0, 1, -1)
        peer.sendall(struct.pack(">i", len(request)) + request)
        (length,) = struct.unpack(">i", read_exactly(peer, 4))
        return read_exactly(peer, length)


def read_exactly(peer, count):
    data = b""
    while len(data) < count:
        part = peer.recv(count - len(data))
        if not part:
            raise ConnectionError("the broker closed the connection")
        data += part
    return data


class Cluster:
    """`brokers` nodes, all of them voters, below `directory`. With `trial` as the binary they are simulated."""

    def __new__(cls, binary, *_, **__):
        return super().__new__(Simulated if pathlib.Path(binary).name == "trial" else cls)

    def __init__(self, binary, directory, brokers=3, extra="", racks=(), ports=()):
        self.binary = str(pathlib.Path(binary).resolve())
        self.directory = pathlib.Path(directory)
        shutil.rmtree(self.directory, ignore_errors=True)
        self.ports = ports or free_ports(brokers)
        self.processes = {}
        voters = ", ".join(f'"{i + 1}@127.0.0.1:{port}"' for i, port in enumerate(self.ports))
        for i, port in enumerate(self.ports):
            node = self.directory / f"broker-{i + 1}"
            node.mkdir(parents=True)
            (node / "broker.toml").write_text(
                f'"node.id" = {i + 1}\n'
                f'"cluster.id" = "compat"\n'
                f'"listeners" = "127.0.0.1:{port}"\n'
                f'"controller.quorum.voters" = [{voters}]\n'
                f'"log.dirs" = "data"\n'
                f'"default.replication.factor" = {min(3, brokers)}\n'
                f'"min.insync.replicas" = {min(2, brokers)}\n'
                + (f'"broker.rack" = "{racks[i]}"\n' if racks else "")
                + extra
            )

    @property
    def bootstrap(self):
        return ",".join(f"127.0.0.1:{port}" for port in self.ports)

    def start(self, node):
        home = self.directory / f"broker-{node}"
        log = open(home / "log.txt", "ab")
        self.processes[node] = subprocess.Popen(
            [self.binary, "serve", "--config", "broker.toml"], cwd=home, stdout=log, stderr=log
        )

    def start_all(self, tls=None):
        for node in range(1, len(self.ports) + 1):
            self.start(node)
        for port in self.ports:
            self.wait_for(port, tls=tls)

    @staticmethod
    def wait_for(port, seconds=20, tls=None):
        deadline = time.monotonic() + seconds
        while True:
            try:
                return api_versions(port, tls=tls)
            except OSError:
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.02)

    def kill(self, node):
        process = self.processes.pop(node)
        process.send_signal(signal.SIGKILL)
        process.wait()

    def kill_all(self):
        for node in list(self.processes):
            self.kill(node)

    def stop_all(self):
        for process in self.processes.values():
            process.send_signal(signal.SIGTERM)
        for process in self.processes.values():
            process.wait(timeout=30)
        self.processes.clear()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for node in list(self.processes):
            self.kill(node)


class Simulated(Cluster):
    """The same of `trial serve`: what it is told to do to a node happens there. All that clients send is kept in runs/compat, for `trial replay`."""

    def __init__(self, binary, directory, brokers=3, extra="", racks=(), ports=()):
        self.binary = str(pathlib.Path(binary).resolve())
        self.directory = pathlib.Path(directory)
        shutil.rmtree(self.directory, ignore_errors=True)
        self.directory.mkdir(parents=True)
        self.control, first, *self.ports = ports_in_a_row(brokers + 2)
        keys = {"default.replication.factor": min(3, brokers), "min.insync.replicas": min(2, brokers)}
        keys |= {key: value for key, value in tomllib.loads(extra).items()}
        config = "".join(f"{json.dumps(key)} = {json.dumps(value)}\n" for key, value in keys.items())
        (self.directory / "scenario.toml").write_text(
            'title = "Foreign clients"\nteaches = "What people have works."\n'
            f"[cluster]\nbrokers = {brokers}\n"
            + (f"racks = {json.dumps(list(racks))}\n" if racks else "")
            + f"[cluster.config]\n{config}"
        )
        self.first = first
        self.processes = {}
        self.served = None

    def start(self, node):
        if self.served is None:
            log = open(self.directory / "log.txt", "ab")
            listen, control = f"127.0.0.1:{self.first}", f"127.0.0.1:{self.control}"
            command = [self.binary, "serve", "scenario.toml", "--listen", listen, "--control", control]
            recording = pathlib.Path("runs/compat", pathlib.Path(sys.argv[0]).stem).resolve()
            print(f"  replay: {self.binary} replay {recording}", flush=True)
            command += ["--record", recording]
            self.served = subprocess.Popen(command, cwd=self.directory, stdout=log, stderr=log)
            self.wait_for(self.first)
        elif node not in self.processes:
            # Whoever starts one again has no other that is to stay down.
            self.ask("/heal", {})
            self.processes = {other: None for other in range(1, len(self.ports) + 1)}
        self.processes[node] = None

    def ask(self, path, what):
        request = urllib.request.Request(f"http://127.0.0.1:{self.control}{path}", json.dumps(what).encode())
        with urllib.request.urlopen(request, timeout=20) as answer:
            return json.load(answer)

    def kill(self, node):
        self.ask("/fault", {"fault": f"crash broker {node}"})
        self.processes.pop(node)

    def stop_all(self):
        self.processes.clear()
        if self.served is not None:
            self.served.send_signal(signal.SIGTERM)
            self.served.wait(timeout=30)
            self.served = None

    def __exit__(self, *_):
        self.stop_all()


def resident_bytes(pid):
    with open(f"/proc/{pid}/statm") as statm:
        return int(statm.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")
