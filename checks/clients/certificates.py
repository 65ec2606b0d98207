"""Certificates and signed tokens for tests, made with openssl."""

import base64
import json
import pathlib
import subprocess
import time


def openssl(*arguments: object, given: bytes | None = None) -> bytes:
    return subprocess.run(["openssl", *map(str, arguments)], input=given, capture_output=True, check=True).stdout


def base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


class Authority:
    """Signs both certificates and tokens with one RSA key."""

    def __init__(self, directory: pathlib.Path) -> None:
        self.directory = directory
        self.key, self.truststore, self.jwks = (directory / name for name in ("ca.key", "ca.pem", "jwks.json"))
        new = ["-newkey", "rsa:2048", "-nodes", "-keyout", self.key, "-out", self.truststore]
        openssl("req", "-x509", *new, "-subj", "/CN=authority", "-addext", "keyUsage=keyCertSign")
        modulus = bytes.fromhex(openssl("rsa", "-in", self.key, "-noout", "-modulus").decode().split("=")[1])
        self.jwks.write_text(json.dumps({"keys": [{"kty": "RSA", "kid": "1", "n": base64url(modulus), "e": "AQAB"}]}))

    def keystore(self, name: str) -> pathlib.Path:
        """A PEM file with a key and a certificate for `CN=name` on this machine."""
        new = ["-newkey", "rsa:2048", "-nodes", "-keyout", "-", "-CA", self.truststore, "-CAkey", self.key]
        extensions = ["-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"]
        file = self.directory / f"{name}.pem"
        file.write_bytes(openssl("req", "-x509", *new, "-subj", f"/CN={name}", *extensions))
        return file

    def token(self, user: str) -> str:
        now = int(time.time())
        parts = [{"alg": "RS256", "kid": "1"}, {"sub": user, "iat": now, "exp": now + 3600}]
        signed = ".".join(base64url(json.dumps(part).encode()) for part in parts)
        return f"{signed}.{base64url(openssl('dgst', '-sha256', '-sign', self.key, given=signed.encode()))}"
