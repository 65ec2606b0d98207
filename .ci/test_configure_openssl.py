"""Tests which OpenSSL .cargo/configure-openssl chooses. The installations here are small C libraries with OpenSSL's names."""

import os
import subprocess
from pathlib import Path

import pytest

SCRIPT = Path(__file__).resolve().parents[1] / ".cargo/configure-openssl"
HOST = "x86_64-unknown-linux-gnu"
VENDORED = "4.1.0"
DECLARATIONS = """
#include <stddef.h>
void *OSSL_PROVIDER_load(void *, const char *), *SSL_CTX_new(void *), *TLS_method(void);
void *EVP_CIPHER_fetch(void *, const char *, void *), *EVP_MD_fetch(void *, const char *, void *);
"""
DEFINITIONS = """
#include <string.h>
void *OSSL_PROVIDER_load(void *_, const char *name) { return strstr(PROVIDERS, name); }
void *SSL_CTX_new(void *method) { return method; }
void *TLS_method(void) { return "tls"; }
void *EVP_CIPHER_fetch(void *_, const char *name, void *query) { return "cipher"; }
void *EVP_MD_fetch(void *_, const char *name, void *query) { return "digest"; }
"""


def install(prefix, version="3.0.0", providers="default legacy"):
    (prefix / "include/openssl").mkdir(parents=True)
    (prefix / "include/openssl/provider.h").write_text(f"#define OPENSSL_VERSION_MAJOR {version[0]}{DECLARATIONS}")
    (prefix / "include/openssl/ssl.h").touch()
    (prefix / "lib/pkgconfig").mkdir(parents=True)
    variables = f"includedir={prefix}/include\nlibdir={prefix}/lib\n"
    (prefix / "lib/pkgconfig/openssl.pc").write_text(f"{variables}Name: OpenSSL\nDescription: a test\nVersion: {version}\n")
    (prefix / "lib/all.c").write_text(f'#define PROVIDERS "{providers}"{DEFINITIONS}')
    subprocess.run("cc -c all.c && ar rcs libssl.a all.o && cp libssl.a libcrypto.a", shell=True, cwd=prefix / "lib", check=True)


def out_directory(home, profile):
    return home / f"target/{profile}/build/openssl-sys-1/out"


def compiles(home, profile="debug", target=HOST):
    """Runs the commands of openssl-src. True if the script has called Perl; otherwise the libraries must be installed."""
    out = out_directory(home, profile)
    source = out / "openssl-build/build/src"
    source.mkdir(parents=True)
    (source / "VERSION.dat").write_text("MAJOR={}\nMINOR={}\nPATCH={}\nSHLIB_VERSION=4\n".format(*VENDORED.split(".")))
    environment = {"PATH": os.environ["PATH"], "PERL": "echo", "OUT_DIR": str(out), "HOST": HOST, "TARGET": target}
    environment["PKG_CONFIG_LIBDIR"] = str(home / "system/lib/pkgconfig")
    output = subprocess.check_output([SCRIPT, "./Configure", "no-shared"], cwd=source, env=environment, text=True)
    if output == "./Configure no-shared\n":
        return True
    for goal in ("depend", "build_libs", "install_dev"):
        subprocess.run(["make", goal, f"DESTDIR={out}/openssl-build/install"], cwd=source, env=environment, check=True)
    for name in ("include/openssl/ssl.h", "lib/libssl.a", "lib/libcrypto.a"):
        assert (out / "openssl-build/install/usr/local" / name).is_file()
    return False


@pytest.mark.parametrize(("profile", "expected"), [("debug", False), ("release", False), ("dist", True), (f"{HOST}/dist", True)])
def test_only_debug_and_release_builds_use_the_openssl_of_the_system(tmp_path, profile, expected):
    install(tmp_path / "system")
    assert compiles(tmp_path, profile) == expected


def test_a_machine_without_headers_compiles(tmp_path):
    assert compiles(tmp_path)


@pytest.mark.parametrize("properties", [{"providers": "default"}, {"version": "5.0.0"}])
def test_an_openssl_that_does_not_serve_is_not_used(tmp_path, properties):
    install(tmp_path / "system", **properties)
    assert compiles(tmp_path)


def test_a_cross_build_compiles(tmp_path):
    install(tmp_path / "system")
    assert compiles(tmp_path, target="aarch64-unknown-linux-gnu")


@pytest.mark.parametrize(("version", "expected"), [(VENDORED, False), ("4.0.9", True)])
def test_a_second_profile_reuses_a_build_of_the_same_version(tmp_path, version, expected):
    install(out_directory(tmp_path, "debug") / "openssl-build/install/usr/local", version)
    assert compiles(tmp_path, "release") == expected
