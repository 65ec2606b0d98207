"""`trial test` with a real client, through the fixture `trial_test`."""

import json
import shlex
import sys
from pathlib import Path

import pytest

SERVICE = [sys.executable, str(Path(__file__).with_name("service.py"))]


def test_a_file_is_fed_over_tls_and_the_check_gets_the_committed_records(trial_test, tmp_path):
    records = [{"key": "a", "value_base64": "AP8=", "headers": {"source": "web"}}, {"value": {"id": "$(exit 1)"}}]
    (tmp_path / "orders.json").write_text(json.dumps(records, indent=1), encoding="utf-8-sig", newline="\r\n")
    trial_test(
        [*SERVICE, "orders", "invoices", "copy"],
        feed=f"orders: 20/s from {tmp_path}/orders.json",
        expect="orders -> invoices: exactly-once by value",
        check='cp "$TRIAL_TOPICS_DIR/invoices.jsonl" "$COPY"',
        env={"COPY": tmp_path / "invoices.jsonl"},
        security_protocol="SASL_SSL",
        user="alice=secret",
        client_files=tmp_path / "clients",
        faults="none",
        for_="1s",
    )
    invoices = sorted(map(json.loads, (tmp_path / "invoices.jsonl").read_text().splitlines()), key=lambda record: record["key"] is None)
    assert [(one["key"], one.get("value_base64", one.get("value")), one["headers"]) for one in invoices[:1]] == [("a", "AP8=", {"source": "web"})]
    assert [json.loads(one["value"]) for one in invoices[1:]] == [{"id": "$(exit 1)"}]


def test_an_aggregation_that_counts_twice_differs_from_the_run_without_faults(trial_test):
    with pytest.raises(pytest.fail.Exception) as failure:
        trial_test(
            [*SERVICE, "orders", "totals", "total"],
            feed='orders: 20/s like {"key": "customer-{{number % 3}}", "value": {"amount": {{random 1..9}}}}',
            compare="totals ignoring at",
            fault="at 1s: kill application between a fetch and its commit",
            for_="3s",
            drain="5s",
            shrink_for="0s",
        )
    assert "reference without faults  passed" in str(failure.value)
    assert "different-output: totals has" in str(failure.value)


def test_services_behind_a_shell_get_their_grace_period_and_a_failed_check_is_a_finding(trial_test, tmp_path):
    def service(name, *words):
        return f"[[services]]\nname = '{name}'\ncommand = {json.dumps(shlex.join([*SERVICE, *words]) + '; true')}\n"

    (tmp_path / "trial.toml").write_text(
        "feed = 'orders: 20/s'\nexpect = 'orders -> parcels: at-least-once'\nfor = '3s'\nfault = 'at 1s: restart application shipping'\n"
        "check = 'echo stopped: $(sort \"$TRIAL_STATE_DIR/stopped\"); false'\nshrink_for = '0s'\n"
        + service("billing", "orders", "invoices", "copy")
        + service("shipping", "invoices", "parcels", "copy")
    )
    with pytest.raises(pytest.fail.Exception) as failure:
        trial_test(tmp_path / "trial.toml")
    assert "1 fault\nfailed-check: the check command ended with exit status: 1\n    stopped: invoices parcels parcels\n" in str(failure.value)


def test_a_consumer_of_aborted_records_has_output_without_input(trial_test):
    options = {"feed": "orders: 20/s with aborts", "expect": "orders -> invoices: exactly-once", "faults": "none", "for_": "2s"}
    assert "seed 2  passed" in trial_test([*SERVICE, "orders", "invoices", "copy"], seeds=2, jobs=2, **options)
    with pytest.raises(pytest.fail.Exception, match=r"unexpected-output: .*\n    key orders-10 "):
        trial_test([*SERVICE, "orders", "invoices", "uncommitted"], **options)


def test_each_seed_of_the_marker_is_a_test_with_a_cluster_of_its_own(pytester):
    pytester.makepyfile(
        "import pytest\n@pytest.mark.kafka(seed=5, seeds=2)\ndef test_seed(kafka, request):\n"
        "    header = (kafka.recording / 'traffic.trial').read_bytes()\n"
        "    assert f'\"seed\":{request.node.name[-2]},'.encode() in header"
    )
    result = pytester.runpytest_subprocess("-v")
    result.stdout.fnmatch_lines(["*test_seed?seed-5? PASSED*", "*test_seed?seed-6? PASSED*"])
