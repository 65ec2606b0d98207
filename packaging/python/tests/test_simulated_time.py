"""`trial test --time simulated` with real clients."""

import json
import os
import platform
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

SERVICE = [sys.executable, str(Path(__file__).with_name("service.py")), "orders", "invoices"]
FED = {"time": "simulated", "feed": "orders: 20/s", "shrink_for": "0s"}
AT_LEAST_ONCE = FED | {"expect": "orders -> invoices: at-least-once"}

pytestmark = pytest.mark.skipif((sys.platform, platform.machine()) != ("linux", "x86_64"), reason="simulated time needs Linux on x86-64")


def failure_of(trial_test, mode, **options):
    with pytest.raises(pytest.fail.Exception) as failure:
        trial_test([*SERVICE, mode], **options)
    assert "real time" not in str(failure.value)
    return str(failure.value)


def test_a_failure_repeats_and_its_recording_replays(trial_test, tmp_path):
    fault = "at 1s: kill application between a fetch and its commit"
    printed = failure_of(trial_test, "copy", expect="orders -> invoices: exactly-once", fault=fault, for_="3s", out=tmp_path, **FED)
    assert "duplicate-output" in printed
    assert re.search("repeat: a second run (repeated it exactly|had the same result)", printed)
    replayed = subprocess.run([trial_test.trial, "replay", tmp_path / "seed-1"], capture_output=True, text=True, check=False).stdout
    assert "the same digest" in replayed
    assert "duplicate-output" in replayed


def test_two_copies_log_in_over_tls_and_each_has_its_process(trial_test, tmp_path):
    security = {"security_protocol": "SASL_SSL", "user": "alice=secret", "client_files": tmp_path}
    printed = trial_test([*SERVICE, "copy"], copies=2, fault="at 2s: kill application 2", for_="5s", **security, **AT_LEAST_ONCE)
    assert "s simulated" in printed
    assert "1 for copy 1 of the application; 2, 3 for copy 2" in printed


def test_a_correct_service_survives_the_long_faults(trial_test):
    run = json.loads(trial_test([*SERVICE, "copy"], faults="none", long_faults=True, json=True, **AT_LEAST_ONCE))["runs"][0]
    assert [fault.split()[0] for fault in run["faults"]] == ["jump", "pause", "partition", "pause", "partition", "suspend"]
    assert run["simulated_seconds"] > 310 + 310 + 720


def test_a_consumer_that_resets_to_the_end_loses_records_after_its_offsets_have_expired(trial_test):
    options = {"for_": "8s", **AT_LEAST_ONCE}
    assert "s simulated" in trial_test([*SERVICE, "latest"], fault="at 3s: suspend application for 1h", **options)
    assert "missing-output" in failure_of(trial_test, "latest", fault="at 3s: suspend application for 192h", **options)


def test_an_exploration_finds_the_request_at_which_a_kill_duplicates_a_record(trial_test):
    printed = failure_of(trial_test, "copy", expect="orders -> invoices: exactly-once", explore=True, for_="3s", **FED)
    assert re.search(r"kill application after the \w+ Fetch following a commit  passed", printed)
    assert re.search(r"kill application \w+ the \w+ Produce following a commit  FAILED", printed)
    assert re.search(r"cycle     from one commit to the next: \d+ Fetch, \d+ Produce, 1 commit", printed)


def test_a_client_that_is_not_traced_makes_the_test_run_in_real_time(trial_test):
    setup = f"{trial_test.trial.with_name('broker')} consume orders --follow --bootstrap $KAFKA_BOOTSTRAP_SERVERS >/dev/null & sleep 1"
    printed = trial_test([*SERVICE, "copy"], setup=setup, faults="none", for_="1s", **AT_LEAST_ONCE)
    assert "running in real time, because a client that the command has not started" in printed
    assert "simulated:" not in printed
    with pytest.raises(pytest.fail.Exception, match="the faults need simulated time, but a client"):
        trial_test([*SERVICE, "copy"], setup=setup, long_faults=True, **AT_LEAST_ONCE)


def test_it_needs_no_privileges(trial_test):
    user = {"user": "nobody", "group": "nogroup", "extra_groups": []} if os.geteuid() == 0 else {}
    with tempfile.TemporaryDirectory() as folder:
        Path(folder).chmod(0o777)
        for program in ("trial", "broker"):
            shutil.copy(trial_test.trial.with_name(program), folder)
        consumer = ["./broker", "consume", "orders", "--group", "readers", "--from", "earliest", "--bootstrap", "{bootstrap}"]
        command = ["./trial", "test", "--time", "simulated", "--feed", "orders: 20/s", "--faults", "brokers", "--json", "--", *consumer]
        run = json.loads(subprocess.run(command, cwd=folder, capture_output=True, check=True, **user).stdout)["runs"][0]
    assert (run["passed"], run["time"]) == (True, "simulated")


def test_a_batch_job_is_started_again_after_each_success(trial_test):
    printed = trial_test([*SERVICE, "batch"], batch=True, faults="none", for_="10s", **AT_LEAST_ONCE)
    assert "untested  a second copy" in printed


def test_a_zombie_is_paused_until_its_session_has_expired(trial_test):
    options = AT_LEAST_ONCE | {"feed": "orders: 4/s"}
    run = json.loads(trial_test([*SERVICE, "copy"], copies=2, faults="application", for_="1s", json=True, **options))["runs"][0]
    assert "pause the sender for 16s before the next commit" in run["faults"]


def test_one_seed_of_the_broker_faults_finds_weak_acks(trial_test):
    printed = failure_of(trial_test, "acks", faults="brokers", for_="1s", drain="5s", **AT_LEAST_ONCE | {"feed": "orders: 2/s"})
    assert re.search(r"lost-after-ack.*with acks=1.*fault .*the receiver", printed, re.DOTALL)
