"""Share groups with real clients: Kafka's console tools, `trial test`, and kills of brokers and workers.

Twenty workers (Java, librdkafka and `broker consume`) print each job before they accept it. Brokers and workers are
killed in turns. Every acknowledged job must be printed, and the group must end without lag, also after a restart.
"""

import argparse
import collections
import itertools
import os
import pathlib
import random
import subprocess
import sys
import tempfile
import time

from clients import java
from cluster import Cluster
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient

WORKER = [sys.executable, str(pathlib.Path(__file__).resolve().parent / "clients" / "share_worker.py")]
TOOLS = "org.apache.kafka.tools.consumer"
SETTINGS = """
"offsets.topic.num.partitions" = 3
"share.coordinator.state.topic.num.partitions" = 3
"group.share.heartbeat.interval.ms" = 1000
"group.share.session.timeout.ms" = 10000
"""
PARTITIONS = 6
TIMEOUT = 120


def output(command, text=""):
    done = subprocess.run(command, input=text, capture_output=True, text=True, timeout=TIMEOUT, check=False)
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout


def ours(cluster, command):
    return [cluster.binary, *command.split(), "--bootstrap", cluster.bootstrap]


def kafkas(cluster, home, command):
    return [*java(home), *f"{TOOLS}.{command}".split(), "--bootstrap-server", cluster.bootstrap]


def await_brokers(cluster):
    """A node responds before it is registered, and a topic needs all three."""
    admin, deadline = AdminClient({"bootstrap.servers": cluster.bootstrap}), time.monotonic() + TIMEOUT
    while len(admin.list_topics(timeout=TIMEOUT).brokers) < len(cluster.ports):
        assert time.monotonic() < deadline, "not every broker has registered"
        time.sleep(0.1)


def console_tools(cluster, home):
    def consume(options):
        return output(kafkas(cluster, home, f"ConsoleShareConsumer --topic letters --group tools {options}")).split()

    def groups(options):
        return output(kafkas(cluster, home, f"group.ShareGroupCommand {options}")).split()

    output(ours(cluster, "topic create letters --partitions 1"))
    output(ours(cluster, "produce letters"), "a\nb\nc\n")
    groups("--group tools --topic letters --reset-offsets --to-earliest --execute")
    assert groups("--group tools --describe")[-5:] == ["tools", "letters", "0", "0", "3"]
    assert consume("--max-messages 3 --release") == ["a", "b", "c"]
    assert consume("--max-messages 3 --formatter-property print.delivery=true")[:2] == ["Delivery:2", "a"]
    assert groups("--group tools --describe")[-2:] == ["3", "0"]
    assert groups("--list --state")[-2:] == ["tools", "Empty"]
    assert groups("--group tools --topic letters --delete-offsets")[-2:] == ["letters", "Successful"]
    groups("--group tools --delete")
    assert groups("--list") == []
    print("kafka-console-share-consumer and kafka-share-groups work")


def trial_test(trial, directory):
    for mode, code in ("copy", 0), ("hasty", 1):
        options = ["--feed", "jobs: 20/s", "--expect", "jobs -> results: at-least-once", "--for", "8s", "--seeds", "1"]
        options += ["--fault", "at 3s: kill application after the next commit for 500ms", "--out", str(directory / mode)]
        done = subprocess.run([trial, "test", *options, "--", *WORKER, mode], capture_output=True, text=True, timeout=300, check=False)
        assert (done.returncode, "unprocessed-job" in done.stdout) == (code, mode == "hasty"), done.stdout + done.stderr
    print("trial test passes a careful worker, and finds the jobs that a hasty one loses")


class Workers:
    def __init__(self, cluster, home):
        self.cluster, self.processes, self.numbers = cluster, {}, itertools.count()
        console = kafkas(cluster, home, "ConsoleShareConsumer --topic jobs --group workers")
        self.commands = [console] * 3 + [ours(cluster, "consume jobs --share-group workers")] * 5 + [[*WORKER, "print"]] * 12

    def start(self, place):
        path = self.cluster.directory / f"worker-{next(self.numbers)}"
        environment = os.environ | {"KAFKA_BOOTSTRAP_SERVERS": self.cluster.bootstrap}
        with open(f"{path}.jobs", "wb") as jobs, open(f"{path}.log", "wb") as log:
            self.processes[place] = subprocess.Popen(self.commands[place], stdout=jobs, stderr=log, env=environment), path

    def check_alive(self):
        for process, path in self.processes.values():
            assert process.poll() is None, f"a worker has ended: {path.with_suffix('.log').read_text()[-3000:]}"

    def kill(self, place):
        process, _ = self.processes.pop(place)
        process.kill()
        process.wait()

    def printed(self):
        return collections.Counter(job for path in self.cluster.directory.glob("*.jobs") for job in path.read_text().split())


def lags(cluster):
    return [line.split()[2] for line in output(ours(cluster, "group describe workers")).splitlines()[2:]]


def await_no_lag(cluster):
    deadline = time.monotonic() + TIMEOUT
    while (left := lags(cluster)) != ["0"] * PARTITIONS:
        assert time.monotonic() < deadline, f"the group still has a lag of {left}"
        time.sleep(0.5)


def kills(cluster, home, count):
    output(ours(cluster, f"topic create jobs --partitions {PARTITIONS}"))
    output(ours(cluster, "group alter workers --config share.auto.offset.reset=earliest"))
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True, "reconnect.backoff.max.ms": 500, "log_level": 0})
    workers, chance, numbers, acknowledged = Workers(cluster, home), random.Random(1), itertools.count(), set()

    def produce_for(seconds):
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            producer.produce("jobs", f"<{next(numbers)}>", on_delivery=lambda error, job: error or acknowledged.add(job.value().decode()))
            producer.poll(0)
            time.sleep(0.005)
        workers.check_alive()

    try:
        for place in range(len(workers.commands)):
            workers.start(place)
        produce_for(8)
        for turn in range(count):
            processes, which = (workers, chance.randrange(len(workers.commands))) if turn % 2 else (cluster, chance.randint(1, 3))
            processes.kill(which)
            produce_for(chance.uniform(0.1, 1))
            processes.start(which)
            produce_for(chance.uniform(0.5, 1.5))
        during_faults = len(workers.printed())
        assert producer.flush(TIMEOUT) == 0
        await_no_lag(cluster)
    finally:
        for place in list(workers.processes):
            workers.kill(place)
    cluster.kill_all()
    cluster.start_all()
    await_no_lag(cluster)
    printed = workers.printed()
    assert not acknowledged - printed.keys(), f"lost jobs: {sorted(acknowledged - printed.keys())[:20]}"
    assert len(acknowledged) < 2 * during_faults, f"only {during_faults} of {len(acknowledged)} jobs were processed during the faults"
    print(f"{count} kills: none of {len(acknowledged)} jobs was lost, {sum(times > 1 for times in printed.values())} were processed again")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--broker", required=True)
    parser.add_argument("--trial", required=True)
    parser.add_argument("--home", required=True, type=pathlib.Path, help="where checks/clients/run has installed the clients")
    parser.add_argument("--kills", type=int, default=50)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        with Cluster(arguments.broker, pathlib.Path(directory, "cluster"), extra=SETTINGS) as cluster:
            cluster.start_all()
            await_brokers(cluster)
            console_tools(cluster, arguments.home)
            kills(cluster, arguments.home, arguments.kills)
        trial_test(arguments.trial, pathlib.Path(directory))


if __name__ == "__main__":
    main()
