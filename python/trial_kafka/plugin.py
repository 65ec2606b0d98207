"""The pytest plugin: the `kafka` fixture, the `kafka` marker, and the verdict as the result of the test."""

import json
import shutil
from collections.abc import Callable, Generator, Iterator
from contextlib import closing
from dataclasses import dataclass
from importlib import metadata
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal

import pytest

from trial_kafka.cluster import Cluster, ClusterError

if TYPE_CHECKING:
    from _pytest.fixtures import SubRequest

MARKER = "kafka(expect=PIPELINES, seed=N, scenario=FILE_OR_NAME, set={KEY: VALUE})"


@dataclass
class Use:
    """One test's use of the fixture."""

    tear_down: Callable[[], None]
    # Of the test function. None if it did not run, was skipped or was interrupted: then no verdict is needed.
    outcome: Literal["passed", "failed"] | None = None


USE = pytest.StashKey[Use]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.getgroup("trial-kafka").addoption("--trial-binary", metavar="PATH", help="the trial program to use instead of the installed one")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", f"{MARKER}: options of the simulated cluster of the kafka fixture")


@pytest.fixture
def kafka(request: "SubRequest", tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """A simulated Kafka cluster for this test alone. The test fails if the application loses, duplicates or skips records."""
    try:
        cluster = Cluster(find_trial(request.config), tmp_path_factory.mktemp("kafka"), serve_options(request.node))
    except ClusterError as error:
        raise pytest.fail.Exception(str(error), pytrace=False) from None
    # pytest has no public way to tear down one fixture early. `finish` first tears down those that depend on it.
    use = request.node.stash[USE] = Use(tear_down=lambda: request._fixturedef.finish(request))
    with closing(cluster):
        yield cluster
        del request.node.stash[USE]
        if use.outcome is None:
            return
        verdict = cluster.stop()
    if use.outcome == "failed":
        # The test's own failure stands. The findings may explain it.
        request.node.add_report_section("teardown", "kafka", f"No findings.\n\n{cluster.replay_hint()}" if verdict.has_passed else verdict.report)
    elif verdict.has_passed:
        shutil.rmtree(cluster.recording)
    else:
        pytest.fail(verdict.report, pytrace=False)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None, None, None]:
    """Tears the fixture down as part of the test. In the teardown phase, a bad verdict would be a passed test and an error."""
    try:
        yield
    except (Exception, pytest.fail.Exception):
        if use := item.stash.get(USE, None):
            use.outcome = "failed"
        raise
    if use := item.stash.get(USE, None):
        use.outcome = "passed"
        use.tear_down()


def find_trial(config: pytest.Config) -> Path:
    if chosen := config.getoption("trial_binary"):
        candidates: list[Path] = [config.invocation_params.dir / chosen]
    else:
        # Not PATH: the environment may not be activated, and Twisted also has a program called trial.
        files = [file for distribution in metadata.distributions(name="trial-kafka") for file in distribution.files or []]
        candidates = [Path(file.locate()) for file in files if file.name == "trial"]
    for path in candidates:
        if shutil.which(path):
            return path.resolve()
    raise ClusterError(f"{chosen or 'trial'} is missing or not executable; install trial-kafka, or pass --trial-binary=PATH")


def serve_options(item: pytest.Item) -> list[str]:
    """The options from the markers of the module, the class and the test. For each keyword, the closest marker counts."""
    chosen: dict[str, Any] = {}
    for marker in item.iter_markers("kafka"):
        if marker.args or marker.kwargs.keys() - {"expect", "seed", "scenario", "set"} or not isinstance(marker.kwargs.get("set", {}), dict):
            raise ClusterError(f"invalid arguments of the kafka marker; write @pytest.mark.{MARKER}")
        chosen = {**marker.kwargs, **chosen}
    pipelines = chosen.get("expect") or []
    options = [f"--expect={pipeline}" for pipeline in ([pipelines] if isinstance(pipelines, str) else pipelines)]
    options += [f"--set={key}={value if isinstance(value, str) else json.dumps(value)}" for key, value in chosen.get("set", {}).items()]
    if (seed := chosen.get("seed")) is not None:
        options.append(f"--seed={seed}")
    if (scenario := chosen.get("scenario")) is not None:
        file = item.path.parent / scenario
        options += ["--", str(file if file.is_file() else scenario)]
    return options
