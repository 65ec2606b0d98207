"""A temporary PostgreSQL server, for checks/time."""

import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path


def find_pg_ctl() -> str | None:
    # Debian keeps the server's programs out of PATH.
    return shutil.which("pg_ctl") or max(map(str, Path("/usr/lib/postgresql").glob("*/bin/pg_ctl")), default=None)


@contextmanager
def postgres() -> Iterator[None]:
    """Runs a temporary server that listens only on a socket in its own folder, and points libpq's variables to it."""
    # PostgreSQL refuses to run as root.
    user = "postgres" if os.geteuid() == 0 else None
    for name in [name for name in os.environ if name.startswith("PG")]:
        del os.environ[name]
    with tempfile.TemporaryDirectory(prefix="trial-postgres-") as folder:

        def pg_ctl(*arguments: str) -> None:
            command = [str(find_pg_ctl()), "--silent", "--pgdata", f"{folder}/data", *arguments]
            subprocess.run(command, cwd=folder, user=user, group=user, stdout=subprocess.DEVNULL, check=True)

        if user:
            shutil.chown(folder, user, user)
        pg_ctl("init", "-o", "--username=postgres --auth=trust --no-locale --encoding=UTF8 --no-sync")
        pg_ctl("start", "--log", f"{folder}/log", "-o", f"-c listen_addresses='' -c unix_socket_directories='{folder}' -c fsync=off")
        try:
            os.environ.update(PGHOST=folder, PGUSER="postgres")
            yield
        finally:
            pg_ctl("stop", "--mode", "immediate")
