"""The `broker` program as a client of any Kafka cluster."""

import json
import re
import subprocess
import time
from collections.abc import Sequence
from typing import Any

from rows import MIB, RECORD_BYTES

TIMEOUT_SECONDS = 180.0
"""Enough for three JVMs on a busy machine to create 1,000 partitions."""


class Failed(Exception):
    """A command or a load failed. The message has the end of its output."""


class Client:
    def __init__(self, binary: str, bootstrap: str, options: Sequence[str] = ()) -> None:
        self.binary, self.bootstrap, self.options = binary, bootstrap, options

    def command(self, *arguments: str) -> list[str]:
        return [self.binary, *arguments, "--bootstrap", self.bootstrap, *self.options]

    def run(self, *arguments: str) -> str:
        command = self.command(*arguments)
        try:
            done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired as error:
            raise Failed(str(error)) from None
        if done.returncode != 0:
            raise Failed(f"{' '.join(command)}: {done.stderr[-2000:]}")
        return done.stdout

    def make_topic(self, topic: str, partitions: int, replicas: int, configs: Sequence[str] = ()) -> None:
        """Returns once every partition has all its replicas in sync."""
        settings = ["--partitions", str(partitions), "--replicas", str(replicas)]
        for config in ("file.delete.delay.ms=100", f"max.message.bytes={2 * MIB}", *configs):
            settings += ["--config", config]
        deadline = time.monotonic() + TIMEOUT_SECONDS
        is_created, problem = False, "some replicas are not in sync"
        while time.monotonic() < deadline:
            # Both commands fail for a while: first not all brokers have registered, then not all know the topic.
            try:
                if not is_created:
                    self.run("topic", "create", topic, *settings)
                    is_created = True
                in_sync = re.findall(r"in sync (\S+)", self.run("topic", "describe", topic))
                if len(in_sync) == partitions and all(len(brokers.split(",")) == replicas for brokers in in_sync):
                    return
            except Failed as failed:
                problem = str(failed)
                is_created = is_created or "exists" in problem
            time.sleep(0.1)
        raise Failed(f"topic {topic} was not ready after {TIMEOUT_SECONDS:g} s: {problem}")

    def bench(self, *arguments: str) -> dict[str, Any]:
        figures: dict[str, Any] = json.loads(self.run("bench", *arguments, "--json"))
        return figures

    def write(self, topic: str, seconds: int) -> dict[str, Any]:
        """One producer with the default settings, at full speed."""
        return self.bench("produce", topic, "--size", str(RECORD_BYTES), "--seconds", str(seconds))
