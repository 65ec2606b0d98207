"""The systems that are compared, as clusters of real processes on loopback, and what their processes use."""

import json
import os
import pathlib
import resource
import shutil
import socket
import ssl
import subprocess
import sys
import time
import uuid
from collections.abc import Mapping, Sequence

# Last, because checks/clients/ also has a transactions.py.
sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "checks/clients"))
from certificates import Authority  # type: ignore[import-not-found]
from cluster import Cluster  # type: ignore[import-not-found]

HEAP = ["-Xms1g", "-Xmx1g", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35"]
"""The options of Kafka's start script."""

PORTS = range(22000, 22200)
"""Below the ephemeral range, so that no client takes a port before the broker binds it."""


def free_ports(count: int) -> list[int]:
    free: list[int] = []
    for port in PORTS:
        with socket.socket() as tried:
            tried.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                tried.bind(("127.0.0.1", port))
            except OSError:
                continue
        free.append(port)
        if len(free) == count:
            return free
    raise OSError(f"{count} ports are needed, and too few from {PORTS.start} to {PORTS.stop - 1} are free")


def allow_files() -> None:
    """Lets this process and its children open as many files as the system allows: Kafka holds about ten for each partition."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))


def java(jars: str | pathlib.Path, *arguments: str, options: Sequence[str] = ()) -> list[str]:
    return ["java", *options, "-cp", f"{jars}/*", *arguments]


class Tls:
    """Turns the listener for clients into one with TLS, for either system."""

    def __init__(self, directory: pathlib.Path) -> None:
        authority = Authority(directory.resolve())
        trust = {"ssl.truststore.type": "PEM", "ssl.truststore.location": str(authority.truststore)}
        self.settings = trust | {
            "listener.security.protocol.map": "PLAINTEXT:SSL,CONTROLLER:PLAINTEXT",
            "inter.broker.listener.name": "PLAINTEXT",
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": str(authority.keystore("node")),
        }
        properties = directory / "client.properties"
        properties.write_text("".join(f"{key}={value}\n" for key, value in (trust | {"security.protocol": "SSL"}).items()))
        self.client_options = ["--command-config", str(properties)]
        self.context = ssl.create_default_context(cafile=authority.truststore)


class Ours:
    """Trial's default: a record is synced before it is acknowledged."""

    name = "Trial"
    settings = ""

    def __init__(
        self, binary: str, directory: str | pathlib.Path, nodes: int, extra: Mapping[str, object] | None = None, tls: Tls | None = None
    ) -> None:
        keys = {**(extra or {}), **(tls.settings if tls else {})}
        settings = self.settings + "".join(f"{json.dumps(key)} = {json.dumps(value)}\n" for key, value in keys.items())
        self.context = tls.context if tls else None
        self.cluster = Cluster(binary, directory, nodes, settings, ports=free_ports(nodes))
        self.directory = pathlib.Path(directory)
        self.bootstrap: str = self.cluster.bootstrap

    def start(self) -> float:
        """Returns the seconds until every node responds to a request."""
        began = time.monotonic()
        self.cluster.start_all(self.context)
        return time.monotonic() - began

    @property
    def pids(self) -> list[int]:
        return [process.pid for process in self.cluster.processes.values()]

    def stop(self) -> None:
        """Kills the brokers and deletes their data."""
        self.cluster.kill_all()
        shutil.rmtree(self.directory)


class OursUnsynced(Ours):
    """An acknowledged record is in the page cache, as with Kafka's default."""

    name = "Trial, flush.policy = os"
    settings = '"flush.policy" = "os"\n'


class ApacheKafka:
    """Kafka's default: an acknowledged record is in the page cache."""

    name = "Apache Kafka"
    settings = ""

    def __init__(
        self, jars: str | pathlib.Path, directory: str | pathlib.Path, nodes: int, extra: Mapping[str, int] | None = None, tls: Tls | None = None
    ) -> None:
        keys = {**(extra or {}), **(tls.settings if tls else {})}
        settings = self.settings + "".join(f"{key}={value}\n" for key, value in keys.items())
        self.context = tls.context if tls else None
        self.jars = jars
        self.directory = pathlib.Path(directory)
        shutil.rmtree(self.directory, ignore_errors=True)
        ports = free_ports(2 * nodes)
        self.clients, controllers = ports[:nodes], ports[nodes:]
        self.bootstrap = ",".join(f"127.0.0.1:{port}" for port in self.clients)
        self.processes: list[subprocess.Popen[bytes]] = []
        voters = ",".join(f"{node}@127.0.0.1:{port}" for node, port in enumerate(controllers, 1))
        for node, (client, controller) in enumerate(zip(self.clients, controllers, strict=True), 1):
            home = self.directory / f"broker-{node}"
            home.mkdir(parents=True)
            (home / "server.properties").write_text(
                "process.roles=broker,controller\n"
                f"node.id={node}\n"
                f"controller.quorum.voters={voters}\n"
                f"listeners=PLAINTEXT://127.0.0.1:{client},CONTROLLER://127.0.0.1:{controller}\n"
                f"advertised.listeners=PLAINTEXT://127.0.0.1:{client}\n"
                "controller.listener.names=CONTROLLER\n"
                "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT\n"
                f"log.dirs={(home / 'data').resolve()}\n"
                f"offsets.topic.replication.factor={min(3, nodes)}\n"
                f"transaction.state.log.replication.factor={min(3, nodes)}\n"
                f"transaction.state.log.min.isr={min(2, nodes)}\n"
                f"default.replication.factor={min(3, nodes)}\n"
                f"min.insync.replicas={min(2, nodes)}\n" + settings
            )

    def start(self) -> float:
        """Returns the seconds until every node responds to a request, not counting the formatting of its directory."""
        cluster_id = uuid.uuid4().hex[:22]
        for home in sorted(self.directory.iterdir()):
            settings = str(home / "server.properties")
            subprocess.run(
                java(self.jars, "kafka.tools.StorageTool", "format", "-t", cluster_id, "-c", settings),
                check=True,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
            )
        began = time.monotonic()
        for home in sorted(self.directory.iterdir()):
            command = java(self.jars, "kafka.Kafka", str(home / "server.properties"), options=HEAP)
            with open(home / "log.txt", "wb") as log:
                self.processes.append(subprocess.Popen(command, stdout=log, stderr=log))
        for port in self.clients:
            Cluster.wait_for(port, seconds=120, tls=self.context)
        return time.monotonic() - began

    @property
    def pids(self) -> list[int]:
        return [process.pid for process in self.processes]

    def stop(self) -> None:
        """Kills the brokers and deletes their data."""
        for process in self.processes:
            process.kill()
        for process in self.processes:
            process.wait()
        shutil.rmtree(self.directory)


class ApacheKafkaSynced(ApacheKafka):
    """Each broker syncs a log after every append, which gives the durability of Trial's default."""

    settings = "log.flush.interval.messages=1\n"


def processor_seconds(pids: Sequence[int]) -> float:
    """The CPU time of the processes so far, in user and kernel mode."""
    ticks = 0
    for pid in pids:
        with open(f"/proc/{pid}/stat") as stat:
            fields = stat.read().rpartition(")")[2].split()
        ticks += int(fields[11]) + int(fields[12])
    return ticks / os.sysconf("SC_CLK_TCK")


def busy_seconds() -> float:
    """The CPU time of the whole machine so far."""
    with open("/proc/stat") as stat:
        user, nice, kernel, _idle, _waits, *interrupts = map(int, stat.readline().split()[1:9])
    return (user + nice + kernel + sum(interrupts)) / os.sysconf("SC_CLK_TCK")


def forget_peak(pids: Sequence[int]) -> None:
    """Resets `peak_bytes`."""
    for pid in pids:
        with open(f"/proc/{pid}/clear_refs", "w") as clear:
            clear.write("5")


def peak_bytes(pids: Sequence[int]) -> int:
    """The sum of the peak resident memory of the processes."""
    total = 0
    for pid in pids:
        with open(f"/proc/{pid}/status") as status:
            (line,) = (line for line in status if line.startswith("VmHWM:"))
        total += int(line.split()[1]) * 1024
    return total


def touch_memory(path: pathlib.Path, gigabytes: float) -> None:
    """Fills this much of the page cache and frees it again.

    The host of a virtual machine reclaims unused memory within half a minute, and the next write to it is slow: `dd` into the page cache
    reached 0.3 GB/s in reclaimed memory, and 1.2 to 2.5 GB/s when it used the same memory again.
    """
    block = bytes(1 << 20)
    with open(path, "wb", buffering=0) as file:
        file.writelines(block for _ in range(int(gigabytes * 1e9) >> 20))
    path.unlink()


def evict(path: pathlib.Path) -> None:
    """Drops the clean pages of a file from the page cache."""
    with open(path, "rb") as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
