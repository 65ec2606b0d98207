"""The pytest plugin: the fixtures `kafka` and `trial_test`, the `kafka` marker, and the verdict as the result of the test."""

import json
import shutil
from collections.abc import Callable, Generator, Iterator
from contextlib import closing
from dataclasses import dataclass
from importlib import metadata
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal

import pytest

from trial_kafka.application import ApplicationTest
from trial_kafka.cluster import Cluster, ClusterError

if TYPE_CHECKING:
    from _pytest.fixtures import SubRequest

MARKER = "kafka(expect=PIPELINES, seed=N, seeds=N, scenario=FILE_OR_NAME, set={KEY: VALUE})"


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


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """With `seeds`, each seed is a test of its own."""
    chosen = marker_keywords(metafunc.definition)
    first, count = chosen.get("seed") or 1, chosen.get("seeds")
    if "kafka" in metafunc.fixturenames and count is not None:
        if not (isinstance(first, int) and isinstance(count, int) and count > 0):
            pytest.fail(f"seed and seeds must be whole numbers, and seeds at least 1; write @pytest.mark.{MARKER}", pytrace=False)
        metafunc.parametrize("kafka", range(first, first + count), indirect=True, ids="seed-{}".format)


@pytest.fixture
def trial_test(request: "SubRequest", tmp_path_factory: pytest.TempPathFactory) -> ApplicationTest:
    """Runs `trial test`: `trial_test(["python3", "billing.py"], feed="orders: 20/s", seeds=3)`, or `trial_test("trial.toml")`."""
    try:
        return ApplicationTest(find_trial(request.config), request.path.parent, tmp_path_factory)
    except ClusterError as error:
        raise pytest.fail.Exception(str(error), pytrace=False) from None


@pytest.fixture
def kafka(request: "SubRequest", tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """A simulated Kafka cluster for this test alone. The test fails if the application loses, duplicates or skips records."""
    try:
        cluster = Cluster(find_trial(request.config), tmp_path_factory.mktemp("kafka"), serve_options(request.node, getattr(request, "param", None)))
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


def marker_keywords(item: pytest.Item) -> dict[str, Any]:
    """From the markers of the module, the class and the test. For each keyword, the closest marker counts."""
    return {name: value for marker in reversed(list(item.iter_markers("kafka"))) for name, value in marker.kwargs.items()}


def serve_options(item: pytest.Item, own_seed: int | None) -> list[str]:
    for marker in item.iter_markers("kafka"):
        known = {"expect", "seed", "seeds", "scenario", "set"}
        if marker.args or marker.kwargs.keys() - known or not isinstance(marker.kwargs.get("set", {}), dict):
            raise ClusterError(f"invalid arguments of the kafka marker; write @pytest.mark.{MARKER}")
    chosen: dict[str, Any] = marker_keywords(item) | ({} if own_seed is None else {"seed": own_seed})
    pipelines = chosen.get("expect") or []
    options = [f"--expect={pipeline}" for pipeline in ([pipelines] if isinstance(pipelines, str) else pipelines)]
    options += [f"--set={key}={value if isinstance(value, str) else json.dumps(value)}" for key, value in chosen.get("set", {}).items()]
    if (seed := chosen.get("seed")) is not None:
        options.append(f"--seed={seed}")
    if (scenario := chosen.get("scenario")) is not None:
        file = item.path.parent / scenario
        options += ["--", str(file if file.is_file() else scenario)]
    return options
