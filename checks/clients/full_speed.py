"""Java clients at full speed on loaded cores, without any fault. Any fatal error fails the test.

The simulator has one thread, so it cannot show a race between threads of the broker or of a client. Here producers commit
transactions back to back, while a classic group, a consumer group and a share group read them.
"""

import argparse
import os
import pathlib
import subprocess
import sys
import tempfile

from clients import java
from cluster import Cluster
from share_groups import await_brokers, kafkas, ours, output

PARTITIONS = 30
TRANSACTIONS_PER_SECOND_MIN = 10


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--broker", required=True)
    parser.add_argument("--home", required=True, type=pathlib.Path, help="where checks/clients/run has installed the clients")
    parser.add_argument("--transactions", type=int, default=200_000)
    parser.add_argument("--busy", type=int, default=os.cpu_count(), help="processes that only use a CPU")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory, Cluster(arguments.broker, pathlib.Path(directory, "node"), brokers=1) as cluster:
        cluster.start_all()
        await_brokers(cluster)
        output(ours(cluster, f"topic create orders --partitions {PARTITIONS}"))
        reset = "--group share --topic orders --reset-offsets --to-earliest --execute"
        output(kafkas(cluster, arguments.home, f"group.ShareGroupCommand {reset}"))
        busy = [subprocess.Popen([sys.executable, "-c", "while True: pass"]) for _ in range(arguments.busy)]
        command = [*java(arguments.home), "FullSpeed", cluster.bootstrap, "orders", str(PARTITIONS), str(arguments.transactions)]
        try:
            subprocess.run(command, check=True, timeout=120 + arguments.transactions / TRANSACTIONS_PER_SECOND_MIN)
        finally:
            for process in busy:
                process.kill()
                process.wait()


if __name__ == "__main__":
    main()
