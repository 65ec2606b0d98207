"""What the installed wheel contains. `packaging/python/test` runs these tests."""

import re
import subprocess
import sys
from importlib import metadata
from pathlib import Path

import pytest

PROGRAMS = Path(sys.executable).parent


@pytest.mark.parametrize(("program", "name"), [("broker", "broker"), ("trial", "trial"), ("trial-kafka", "trial")])
def test_the_programs_have_the_version_of_the_wheel(program, name):
    output = subprocess.check_output([PROGRAMS / program, "--version"], text=True)
    assert output.split()[:2] == [name, metadata.version("trial-kafka")]


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has glibc")
@pytest.mark.parametrize("program", ["broker", "trial"])
def test_the_platform_tag_covers_the_glibc_that_a_program_needs(program):
    tags = re.findall(r"manylinux_2_(\d+)", metadata.distribution("trial-kafka").read_text("WHEEL"))
    needed = re.findall(r"GLIBC_2\.(\d+)", subprocess.check_output(["readelf", "--version-info", PROGRAMS / program], text=True))
    assert max(map(int, needed)) <= min(map(int, tags))
