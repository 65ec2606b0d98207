"""`trial test` with sources, sinks and dependencies."""

import json
import shlex
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest

EDGES = [sys.executable, str(Path(__file__).with_name("edges.py"))]
TRIAL = str(Path(sys.executable).with_name("trial"))
SIMULATED = ["--time", "simulated", "--timer-slack", "5ms"]
FEED = ["--feed", "orders: 5/s", "--for", "3s"]
ROWS = 'rows: run cat "$TRIAL_STATE_DIR/rows"'
TO_ROWS = [*FEED, "--sink", ROWS, "--expect", "orders -> rows: at-least-once by field id"]
TO_CRM = [*FEED, "--sink", "crm: http", "--env", "URL=http://{crm}/orders", "--expect", "orders -> crm: exactly-once by field id"]
FROM_WEB = ["--source", "web: POST /orders", "--env", "PORT={web.port}", "--feed", "web: 5/s", "--for", "3s"]
REFUSED_SEND = ["--fault", "at 1s: fail the next Produce with UNKNOWN_SERVER_ERROR"]
STORE = f"""
command = {json.dumps([*EDGES, "post"])}
env = {{ URL = "http://{{store}}/" }}
[[dependencies]]
name = "store"
command = {json.dumps([*EDGES, "store"])}
env = {{ PORT = "{{store.port}}" }}
"""


@pytest.fixture
def run(tmp_path):
    """Returns the exit code, and the first run as JSON or else the error."""

    def run(shape, *options, mistake=""):
        command = [TRIAL, "test", "--json", "--keep-going", "--drain", "10s", "--env", f"MISTAKE={mistake}", *options]
        result = subprocess.run([*command, *(["--", *EDGES, shape] if shape else [])], cwd=tmp_path, capture_output=True, text=True, check=False)
        return result.returncode, json.loads(result.stdout)["runs"][0] if result.stdout else " ".join(result.stderr.replace("│", "").split())

    (tmp_path / "store.toml").write_text(STORE)
    return run


def finding(outcome, kind):
    code, result = outcome
    assert code == 1, result
    return next(one for one in result["findings"] if one["kind"] == kind)


def test_an_undeclared_service_gets_faults_in_simulated_time_and_its_run_replays(run, unused_port):
    setup = f"PORT={unused_port} {shlex.join(EDGES)} store & sleep 1"
    options = [*SIMULATED, *TO_ROWS, "--setup", setup, "--env", f"URL=http://127.0.0.1:{unused_port}/", "--faults", "requests"]
    outcome = run("post", *options, mistake="swallows")
    lost = finding(outcome, "missing-output")
    assert lost["fault"] == f"drop the next call to localhost:{unused_port}"
    assert f"called localhost:{unused_port} with it: the connection closed before the call arrived" in lost["wire"][1]
    replay = subprocess.run([TRIAL, "replay", outcome[1]["folder"]], capture_output=True, text=True, check=False)
    assert "the same digest" in replay.stdout and lost["what"] in replay.stdout


def test_a_correct_service_survives_every_fault_of_a_dependency_that_the_test_starts(run):
    code, result = run(None, "store.toml", *SIMULATED, *TO_ROWS)
    assert (code, result["time"]) == (0, "simulated"), result
    for words in ["drop the response to the next call", "with 503", "delay the next call", "refuse connections", "restart dependency", "reset idle"]:
        assert any(words in fault for fault in result["faults"]), words
    assert not any("store" in line for line in result["untested"])
    assert any("36 seconds before a kill" in line for line in result["untested"])
    assert any("first commit" in line for line in result["untested"])


@pytest.mark.parametrize(
    ("mistake", "fault"),
    [("429", "fail the next call to crm with 429"), ("timeout", "delay the next call to crm for 36s")],
)
def test_generated_faults_find_an_error_that_is_taken_for_final(run, mistake, fault):
    assert finding(run("post", *SIMULATED, *TO_CRM, "--faults", "requests", mistake=mistake), "missing-output")["fault"] == fault


def test_a_lost_response_is_a_duplicate_only_without_an_idempotency_key(run):
    options = [*SIMULATED, *TO_CRM, "--fault", "at 1s: drop the response to the next call to crm"]
    assert run("post", *options)[0] == 0
    duplicate = finding(run("post", *options, mistake="no key"), "duplicate-output")
    assert (duplicate["count"], duplicate["fault"]) == (1, "drop the response to the next call to crm")


def test_records_that_share_an_idempotency_key_are_lost_without_a_fault(run):
    lost = finding(run("post", *SIMULATED, *TO_CRM, "--fault", "move leader of orders/0", mistake="offset as key"), "missing-output")
    assert lost["fault"] is None and any("had its Idempotency-Key" in line for line in lost["wire"])


def test_in_real_time_a_declared_dependency_gets_a_proxy_and_is_there_for_the_check(run):
    check = "python3 -c \"import socket; socket.create_connection(('{store.host}', {store.port}))\" && test -s $TRIAL_TOPICS_DIR/rows.jsonl"
    options = ["store.toml", *TO_ROWS, "--check", check, "--fault", "at 1s: restart dependency store for 1s before the next call to store"]
    assert run(None, *options)[0] == 0
    assert "restart dependency" in finding(run(None, *options, mistake="swallows"), "missing-output")["fault"]


def test_a_client_that_only_writes_learns_that_its_dependency_has_closed_the_connection(run):
    assert run("write_only", "store.toml", *SIMULATED, *FEED, "--faults", "none", "--check", 'test -e "$TRIAL_STATE_DIR/noticed"')[0] == 0


def test_a_pass_lists_the_dependency_that_it_has_not_disturbed(run):
    code, result = run(None, "store.toml", *SIMULATED, *TO_ROWS, "--faults", "none")
    assert code == 0 and result["untested"][0].startswith("failures of store ")


def test_only_a_record_with_a_2xx_response_is_owed(run):
    options = [*SIMULATED, *FROM_WEB, "--expect", "web -> orders: exactly-once", *REFUSED_SEND]
    assert run("web", *options)[0] == 0
    lost = finding(run("web", *options, mistake="202"), "missing-output")
    assert lost["count"] == 1 and any("web responded: status 202" in line for line in lost["wire"]) and "2xx" in lost["fix"]


def test_a_kill_just_after_a_response_finds_a_record_that_was_not_yet_sent(run):
    outcome = run("web", *SIMULATED, *FROM_WEB, "--expect", "web -> orders: at-least-once", "--faults", "application", mistake="late")
    assert "kill application after the next request to web for 1s" in outcome[1]["faults"]
    assert finding(outcome, "missing-output")["count"] > 0


def test_a_source_that_accepts_nothing_does_not_pass(run):
    options = ["--source", "web: PUT /orders", *FROM_WEB[2:], "--expect", "web -> orders: exactly-once", "--faults", "none"]
    code, result = run("web", *SIMULATED, *options)
    assert code == 1 and any("web accepted no record; the last result was: status 501" in line for line in result["incomplete"])


def test_rows_that_a_command_inserts_are_owed(run):
    source = ["--setup", 'touch "$TRIAL_STATE_DIR/outbox"', "--source", 'outbox: run cat >> "$TRIAL_STATE_DIR/outbox"']
    options = [*SIMULATED, *source, "--feed", "outbox: 5/s", "--for", "4s", "--expect", "outbox -> orders: exactly-once", *REFUSED_SEND]
    assert run("outbox", *options)[0] == 0
    assert finding(run("outbox", *options, mistake="unchecked"), "missing-output")["count"] == 1


def test_a_table_that_cannot_be_read_does_not_pass(run):
    options = [*FEED, "--sink", "rows: run echo no such table >&2; exit 3", "--expect", "orders -> rows: at-least-once", "--faults", "none"]
    code, result = run(None, "store.toml", *SIMULATED, *options)
    assert code == 1 and "no such table" in result["incomplete"][0]


def test_a_quiet_retry_topic_gets_a_refused_send_and_is_in_the_trail(run):
    options = [*SIMULATED, *FEED, "--expect", "orders -> invoices: at-least-once", "--faults", "requests"]
    lost = finding(run("retry", *options, mistake="unchecked"), "missing-output")
    assert lost["fault"] == "fail the next Produce to orders-retry with UNKNOWN_SERVER_ERROR"
    assert any("sent it on to orders-retry/" in line for line in lost["wire"])


@pytest.mark.parametrize(
    ("topics", "check"),
    [
        ("orders orders-retry", ["--expect", "orders -> invoices: exactly-once"]),
        ("^orders.*", ["--check", 'grep -q \'"orders-10"\' "$TRIAL_TOPICS_DIR/invoices.jsonl"']),
    ],
)
def test_the_drain_waits_until_the_consumer_has_found_a_new_retry_topic(run, topics, check):
    code, result = run("retry", *SIMULATED, *FEED, *check, "--faults", "none", "--env", f"TOPICS={topics}")
    assert code == 0 and 300 < result["simulated_seconds"] < 340, result


def test_an_outage_is_repeated_to_reach_the_dead_letter_topic(run):
    options = [*SIMULATED, *TO_CRM[:-1], "orders -> crm | orders-dlt: at-least-once by field id", "--faults", "requests"]
    lost = finding(run("dead_letters", *options, mistake="unchecked"), "missing-output")
    assert lost["fault"] == "fail the next Produce to orders-dlt with UNKNOWN_SERVER_ERROR"


def test_a_service_that_sends_all_later_records_to_its_dead_letter_topic_has_not_recovered(run):
    options = [*SIMULATED, *TO_CRM[:-1], "orders -> crm | orders-dlt: at-least-once by field id", "--faults", "requests"]
    assert run("dead_letters", *options)[0] == 0
    code, result = run("dead_letters", *options, mistake="gives up for good")
    assert code == 1 and "did not call crm again after the fault 'drop the next call to crm'" in result["incomplete"][0]


def test_a_record_in_a_topic_that_nothing_reads_is_found_there(run):
    options = [*SIMULATED, *TO_CRM, "--fault", "at 1s: refuse connections to crm for 500ms"]
    assert any("to orders-dlt/" in line for line in finding(run("dead_letters", *options), "missing-output")["wire"])


def test_a_call_that_is_made_only_once_fails_for_a_new_process(run):
    outcome = run("lookup", *SIMULATED, *TO_CRM[:-1], "orders -> invoices: at-least-once")
    assert finding(outcome, "missing-output")["fault"].endswith("before the next call to crm containing GET")


def test_a_kill_before_the_first_commit_finds_a_consumer_that_starts_at_the_end(run):
    outcome = run("post", *SIMULATED, *TO_CRM, "--faults", "application", "--seed", "2", mistake="latest")
    assert finding(outcome, "missing-output")["fault"] == "kill application before the next commit for 1s"


@pytest.mark.parametrize(
    ("options", "words"),
    [
        (["--source", "web: POST /", "--env", "PORT={web.port}"], "web has no feed"),
        (["--source", "web: POST /", "--feed", "web: 1/s"], "is not told the address of web"),
        (["--sink", ROWS], "rows is judged by nothing"),
        (["--fault", "drop the next call to db"], 'there is no dependency "db"'),
    ],
)
def test_an_edge_that_can_have_no_effect_is_refused(run, options, words):
    code, error = run("post", *options)
    assert code == 2 and words in error


def test_a_dependency_that_fails_to_start_is_named_with_its_log(run, tmp_path):
    (tmp_path / "bad.toml").write_text("command = 'echo {db}'\n[[dependencies]]\nname = 'db'\ncommand = 'echo no disk; exit 4'\n")
    code, error = run(None, "bad.toml")
    assert code == 2 and "the dependency db ended with exit status: 4" in error and "no disk" in error


def test_the_replay_of_an_interrupted_test_has_no_findings(tmp_path, unused_port):
    command = [TRIAL, "test", *SIMULATED, *TO_ROWS, "--env", f"URL=http://127.0.0.1:{unused_port}/", "--faults", "none"]
    # The service reaches no store, so it still retries its first record when it interrupts the test.
    script = f"(sleep 9; kill -INT $PPID) & exec {shlex.join(EDGES)} post"
    assert subprocess.run([*command, "--", "sh", "-c", script], cwd=tmp_path, check=False).returncode == -signal.SIGINT
    replay = subprocess.run([TRIAL, "replay", "runs/test/seed-1"], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert "incomplete: the test was interrupted" in replay.stdout and "stall" not in replay.stdout, replay.stdout


@pytest.fixture
def unused_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]
