"""One `trial serve` process, and the client of its HTTP interface."""

import json
import shlex
import subprocess
import time
from collections.abc import Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any

# Starting, a request and the final check each take about a second. This leaves room for an overloaded CI machine.
WAIT_SECONDS_MAX = 120

# Kills its process group when its standard input closes, which happens however the Python process ends.
WATCHDOG = ["/bin/sh", "-c", "read -r line; kill -s KILL 0"]


class ClusterError(Exception):
    """The cluster did not start, or does not respond."""


class RefusedError(ClusterError):
    """The cluster refused a request. The message is the cluster's."""


@dataclass(frozen=True)
class Verdict:
    has_passed: bool
    report: str


class Cluster:
    """A running cluster.

    Attributes:
        bootstrap: HOST:PORT, the value for `bootstrap.servers`.
        control: HOST:PORT of the HTTP interface.
        recording: the directory for `trial replay`.
    """

    def __init__(self, trial: Path, directory: Path, options: Sequence[str]) -> None:
        """Starts `trial serve` with these extra options and waits until it is ready. Its files go to `directory`."""
        self.recording = directory / "recording"
        self._trial = trial
        # Files, because a pipe that is not read during the test could fill up and block the cluster.
        self._stdout, self._stderr = directory / "stdout", directory / "stderr"
        command = [str(trial), "serve", "--listen=127.0.0.1:0", "--control=127.0.0.1:0", "--ready-json", "--audit"]
        command += [f"--record={self.recording}", *options]
        with ExitStack() as processes:
            watchdog = processes.enter_context(subprocess.Popen(WATCHDOG, stdin=subprocess.PIPE, process_group=0))
            processes.callback(watchdog.kill)
            with self._stdout.open("wb") as stdout, self._stderr.open("wb") as stderr:
                self._process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=stdout, stderr=stderr, process_group=watchdog.pid)
            processes.callback(self._process.wait)
            processes.callback(self._process.kill)
            addresses = self._wait_until_ready()
            self._processes = processes.pop_all()
        self.bootstrap: str = addresses["bootstrap"]
        self.control: str = addresses["control"]

    def fault(self, fault: str) -> int:
        """Injects a fault in the syntax of `trial fault`, such as "crash leader of orders/0 for 5s", and returns its id."""
        __tracebackhide__ = True
        return int(self._request("POST", "/fault", {"fault": fault})["id"])

    def heal(self, fault_id: int | None = None) -> None:
        """Ends one fault, or all of them."""
        __tracebackhide__ = True
        self._request("POST", "/heal", None if fault_id is None else {"id": fault_id})

    def status(self) -> dict[str, Any]:
        """Nodes, leaders, in-sync replicas and faults, as `trial status` prints them."""
        __tracebackhide__ = True
        return self._request("GET", "/status", None)

    def stop(self) -> Verdict:
        """Heals the cluster, checks it and the application, and waits for the process to exit."""
        self._process.terminate()
        try:
            code = self._process.wait(WAIT_SECONDS_MAX)
        except subprocess.TimeoutExpired:
            self.close()
            return self._failure(f"trial serve gave no verdict in {WAIT_SECONDS_MAX} s and was killed\n{read(self._stderr)}")
        # The first line has the addresses, and a failure ends with its own replay command.
        output = "".join(line for line in read(self._stdout).splitlines(keepends=True)[1:] if not line.startswith("replay "))
        if code == 0:
            return Verdict(has_passed=True, report=output)
        if code != 1:
            return self._failure(f"trial serve ended without a verdict, with exit code {code}\n{output}{read(self._stderr)}")
        # The findings follow a long list of the cluster's invariants, and pytest's summary shows only the first line.
        _, heading, findings = output.partition("The application FAILED")
        return self._failure(heading + findings if heading else f"The simulated cluster FAILED\n{output}")

    def replay_hint(self) -> str:
        return "To replay this run without the application:\n  " + shlex.join([str(self._trial), "replay", str(self.recording)])

    def close(self) -> None:
        """Kills the cluster if it is still running."""
        self._processes.close()

    def _wait_until_ready(self) -> dict[str, str]:
        deadline = time.monotonic() + WAIT_SECONDS_MAX
        while "\n" not in (output := read(self._stdout)):
            if self._process.poll() is not None:
                raise ClusterError(f"trial serve did not start:\n{read(self._stderr)}")
            if deadline < time.monotonic():
                raise ClusterError(f"trial serve was not ready in {WAIT_SECONDS_MAX} s:\n{read(self._stderr)}")
            time.sleep(0.01)
        addresses: dict[str, str] = json.loads(output.partition("\n")[0])
        return addresses

    def _request(self, method: str, path: str, body: dict[str, Any] | None) -> dict[str, Any]:
        __tracebackhide__ = True
        # Unlike urllib, http.client ignores the proxy settings of the environment.
        with closing(HTTPConnection(self.control, timeout=WAIT_SECONDS_MAX)) as connection:
            try:
                connection.request(method, path, None if body is None else json.dumps(body))
                response = connection.getresponse()
                content: dict[str, Any] = json.load(response)
            except (OSError, HTTPException) as error:
                raise ClusterError(f"no response to {method} {path}: {error}; the cluster may have stopped, see {self._stderr}") from None
        if response.status != 200:
            raise RefusedError(content["error"])
        return content

    def _failure(self, report: str) -> Verdict:
        return Verdict(has_passed=False, report=f"{report.rstrip()}\n\n{self.replay_hint()}")


def read(path: Path) -> str:
    return path.read_text(encoding="utf-8", errors="replace")
