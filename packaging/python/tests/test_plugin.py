"""The plugin as a user sees it: most tests write a test file and run pytest on it. `packaging/python/test` runs these tests."""

import os
import shlex
import signal
import socket
import subprocess
import sys
import time

import pytest
from confluent_kafka import Producer
from trial_kafka import RefusedError

ORDERS = """
import pytest
from confluent_kafka import Producer

def place_order(kafka, is_idempotent):
    producer = Producer({"bootstrap.servers": kafka.bootstrap, "enable.idempotence": is_idempotent})
    kafka.fault("drop the response to the next Produce")
    producer.produce("orders", b"order 1")
    assert producer.flush(60) == 0
"""


def replay(result):
    """Runs the command that the failure shows."""
    command = result.stdout.get_lines_after("To replay this run*")[0]
    return subprocess.run(shlex.split(command), capture_output=True, text=True, check=False).stdout


def is_listening(address):
    host, port = address.split(":")
    with socket.socket() as connection:
        return connection.connect_ex((host, int(port))) == 0


def wait_until(condition):
    deadline = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.05)


def test_a_mistake_fails_with_its_finding_and_the_fix_passes_under_xdist(pytester):
    pytester.makepyfile(ORDERS + "def test_mistake(kafka): place_order(kafka, False)\ndef test_fix(kafka): place_order(kafka, True)")
    result = pytester.runpytest_subprocess("-n", "2")
    result.assert_outcomes(passed=1, failed=1, errors=0)
    result.stdout.fnmatch_lines(["The application FAILED*", "retry-duplicate: *", "FAILED *::test_mistake*"])
    replayed = replay(result)
    assert "the same digest" in replayed
    assert "retry-duplicate" in replayed
    assert len(list(pytester.path.rglob("recording"))) == 1, "only the failed test keeps its recording"


def test_a_failing_test_keeps_its_own_error_and_shows_the_findings(pytester):
    pytester.makepyfile(ORDERS + "def test_mistake(kafka): place_order(kafka, False); raise ValueError('no invoice')")
    result = pytester.runpytest_subprocess()
    result.assert_outcomes(failed=1, errors=0)
    result.stdout.fnmatch_lines(["E * ValueError: no invoice", "*Captured kafka teardown*", "retry-duplicate: *", "To replay this run*"])


def test_the_verdict_includes_the_teardown_of_fixtures_that_use_the_cluster(pytester):
    pytester.makepyfile(ORDERS + "@pytest.fixture\ndef shop(kafka): yield; place_order(kafka, False)\ndef test_shop(shop): pass")
    result = pytester.runpytest_subprocess()
    result.assert_outcomes(failed=1, errors=0)
    result.stdout.fnmatch_lines(["retry-duplicate: *"])


def test_a_fault_that_never_met_its_request_fails_the_test(pytester):
    pytester.makepyfile("def test_nothing(kafka): kafka.fault('drop the response to the next EndTxn')")
    result = pytester.runpytest_subprocess()
    result.assert_outcomes(failed=1, errors=0)
    result.stdout.fnmatch_lines(["incomplete: *EndTxn*"])


def test_a_cluster_that_dies_fails_the_test(pytester):
    pytester.makepyfile("def test_killed(kafka): kafka._process.kill()")
    result = pytester.runpytest_subprocess()
    result.assert_outcomes(failed=1, errors=0)
    result.stdout.fnmatch_lines(["trial serve ended without a verdict*"])


def test_a_refused_fault_raises_with_the_message_of_the_server(kafka):
    with pytest.raises(RefusedError, match='unknown error "NO_SUCH_ERROR"'):
        kafka.fault("fail the next Produce with NO_SUCH_ERROR")


def test_heal_ends_one_fault_or_all(kafka):
    first, second = kafka.fault("crash broker 1"), kafka.fault("crash broker 2")
    kafka.heal(first)
    assert [fault["id"] for fault in kafka.status()["active"]] == [second]
    kafka.heal()
    assert kafka.status()["active"] == []


@pytest.mark.kafka(expect="orders -> invoices: exactly-once", set={"cluster.brokers": 4})
def test_the_marker_passes_a_pipeline_and_settings(kafka):
    producer = Producer({"bootstrap.servers": kafka.bootstrap})
    cluster = producer.list_topics(timeout=30)
    assert len(cluster.brokers) == 4
    assert {"orders", "invoices"} <= cluster.topics.keys()
    for topic in ["orders", "invoices"]:
        producer.produce(topic, key=b"order 1")
    assert producer.flush(60) == 0


def test_the_closest_marker_chooses_the_seed_and_a_scenario_is_next_to_the_test(pytester):
    pytester.makefile(".toml", **{"shop/shop": 'title = "The corner shop"\nteaches = "Nothing."'})
    test = """
        import pytest
        pytestmark = pytest.mark.kafka(scenario="shop.toml", seed=5)

        @pytest.mark.kafka(seed=77)
        def test_fails(kafka): assert False
    """
    pytester.makepyfile(**{"shop/test_shop": test})
    replayed = replay(pytester.runpytest_subprocess())
    assert "The corner shop" in replayed
    assert "seed 77" in replayed


@pytest.mark.parametrize(
    ("arguments", "message"),
    [("sead=1", "invalid arguments of the kafka marker*"), ("set={'cluster.brokerz': 5}", "*brokerz*")],
)
def test_a_bad_marker_is_explained(pytester, arguments, message):
    pytester.makepyfile(f"import pytest\n@pytest.mark.kafka({arguments})\ndef test_nothing(kafka): pass")
    result = pytester.runpytest_subprocess("--strict-markers")
    result.assert_outcomes(errors=1)
    result.stdout.fnmatch_lines([message])


@pytest.mark.parametrize("ending", [signal.SIGINT, signal.SIGKILL], ids=["ctrl-c", "kill"])
def test_the_cluster_does_not_outlive_pytest(pytester, ending):
    test = """
        import pathlib, time

        def test_waits(kafka):
            pathlib.Path("next").write_text(kafka.control)
            pathlib.Path("next").rename("address")
            time.sleep(60)
    """
    pytester.makepyfile(test)
    address = pytester.path / "address"
    # A shell starts its background jobs with SIGINT ignored, and children inherit that.
    pytester.makeconftest("import signal; signal.signal(signal.SIGINT, signal.default_int_handler)")
    with subprocess.Popen([sys.executable, "-m", "pytest", "--basetemp=temporary"], process_group=0) as child:
        wait_until(address.exists)
        assert is_listening(address.read_text())
        os.killpg(child.pid, ending)
    wait_until(lambda: not is_listening(address.read_text()))
