"""A MinIO server on loopback, as the object store of tiered storage. It is installed from conda-forge if it is not on the PATH."""

import os
import pathlib
import shutil
import socket
import subprocess
import sys
import time
from typing import Self

BUCKET, USER, PASSWORD = "tiered", "trial", "not-a-real-secret"
INSTALLED = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", "target"), "minio").resolve()


def program() -> str:
    if found := shutil.which("minio") or shutil.which("minio", path=INSTALLED / "bin"):
        return found
    if not shutil.which("micromamba"):
        sys.exit("this needs MinIO: put `minio` on the PATH, or `micromamba` to have conda-forge's minio-server installed")
    subprocess.run(["micromamba", "create", "-q", "-y", "-p", INSTALLED, "-c", "conda-forge", "minio-server"], check=True)
    return str(INSTALLED / "bin" / "minio")


class Minio:
    def __init__(self, directory: pathlib.Path) -> None:
        shutil.rmtree(directory, ignore_errors=True)
        (directory / "objects").mkdir(parents=True)
        with socket.create_server(("127.0.0.1", 0)) as free:
            self.address = f"127.0.0.1:{free.getsockname()[1]}"
        self.directory = directory
        self.start()

    @property
    def settings(self) -> dict[str, str]:
        """With the endpoint and the keys, the broker looks for neither elsewhere."""
        store = {"url": f"s3://{BUCKET}/logs", "endpoint": f"http://{self.address}", "access.key": USER, "secret.key": PASSWORD}
        return {f"remote.log.storage.{key}": value for key, value in store.items()}

    def curl(self, *arguments: str) -> list[str]:
        return ["curl", "-sf", "--noproxy", "*", "--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{USER}:{PASSWORD}", *arguments]

    def url(self, name: str = "") -> str:
        return f"http://{self.address}/{BUCKET}/{name}".rstrip("/")

    def segments(self) -> list[str]:
        root = self.directory / "objects" / BUCKET
        return sorted(str(path.parent.relative_to(root)) for path in root.glob("*/*/*/*/*.segment/xl.meta"))

    def start(self) -> None:
        environment = {"MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": PASSWORD, "MINIO_UPDATE": "off", "MINIO_BROWSER": "off"}
        with open(self.directory / "log.txt", "ab") as log:
            command = [program(), "server", "--address", self.address, str(self.directory / "objects")]
            self.process = subprocess.Popen(command, env=environment | {"HOME": str(self.directory)}, stdout=log, stderr=log)
        deadline = time.monotonic() + 60
        requests = [self.curl("-I", self.url()), self.curl("-X", "PUT", self.url())]
        while all(subprocess.run(request, stdout=subprocess.DEVNULL, check=False).returncode for request in requests):
            if deadline < time.monotonic() or self.process.poll() is not None:
                self.kill()
                sys.exit(f"MinIO did not start: see {self.directory / 'log.txt'}")
            time.sleep(0.1)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()
