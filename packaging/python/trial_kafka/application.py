"""Runs `trial test` from a test, and fails that test with its findings."""

import json
import os
import subprocess
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

import pytest

Word = str | os.PathLike[str]


@dataclass(frozen=True)
class ApplicationTest:
    trial: Path
    directory: Path
    """Where commands run and paths begin."""
    temporary: pytest.TempPathFactory

    def __call__(self, application: Word | Sequence[Word], **options: object) -> str:
        """Returns what `trial test` has printed, if every seed passes.

        Args:
            application: the path of a test file, or a command as a list of words.
            options: the flags of `trial test`, with `for_` for `--for`. A list repeats its flag; `env` and `set` are dictionaries.
        """
        __tracebackhide__ = True
        words = [application] if isinstance(application, str | os.PathLike) else ["--", *application]
        flags = [flag for name, value in {"out": self.temporary.mktemp("trial-test"), **options}.items() for flag in as_flags(name, value)]
        command = [self.trial, "test", *flags, *words]
        with subprocess.Popen(command, cwd=self.directory, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
            try:
                output = process.communicate()[0].decode(errors="replace")
            finally:
                # After a timeout or ctrl-c. SIGKILL would leave the application's processes running.
                process.terminate()
        if process.returncode != 0:
            pytest.fail(output, pytrace=False)
        return output


def as_flags(name: str, value: object) -> list[str]:
    flag = "--" + name.rstrip("_").replace("_", "-")
    if value is None or isinstance(value, bool):
        return [flag] if value else []
    if isinstance(value, Mapping):
        return [f"{flag}={key}={one if isinstance(one, str | os.PathLike) else json.dumps(one)}" for key, one in value.items()]
    return [f"{flag}={one}" for one in (value if isinstance(value, list | tuple) else [value])]
