"""Runs cargo-semver-checks on two folders of rustdoc JSON. Part of .ci/semver.

The tool does not follow a re-export into another crate. So each released item of `trial` and `tls` is compared with the crate
that it now comes from, where it has the same path.
"""

import json
import subprocess
import sys
import tempfile
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Any

PARTS = ("runner", "campaigns", "gateway", "tls_core")
FACADES = ("trial", "tls")


def root(crate: Any) -> Any:
    return crate["index"][str(crate["root"])]


def top_level(crate: Any) -> Iterator[tuple[int, str, str]]:
    """The id, the name and the defining crate of each item in the root of a crate."""
    for number in root(crate)["inner"]["module"]["items"]:
        item = crate["index"][str(number)]
        use = item["inner"].get("use", {"name": item["name"], "source": ""})
        source = use["source"].split("::")[0]
        yield number, use["name"], source if source in PARTS else root(crate)["name"]


def split(released: Path, current: Path, out: Path) -> Iterator[Path]:
    """Writes the released API as one file for each crate that has a part of it now."""
    homes = {name: home for _, name, home in top_level(json.loads(current.read_bytes()))}
    crate, parts = json.loads(released.read_bytes()), defaultdict(list)
    for number, name, _ in top_level(crate):
        parts[homes.get(name, released.stem)].append(number)
    for home, items in parts.items():
        root(crate)["name"], root(crate)["inner"]["module"]["items"] = home, items
        file = out / f"{home}.json"
        file.write_text(json.dumps(crate))
        yield file


def is_compatible(tool: Path, released: Path, current: Path) -> bool:
    options = ["--release-type=minor", f"--baseline-rustdoc={released}", f"--current-rustdoc={current}"]
    ran = subprocess.run([str(tool), "semver-checks", *options], capture_output=True, text=True, check=False)
    if ran.returncode == 0:
        print(f"{released.stem} is compatible", flush=True)
    else:
        print(f"{ran.stdout}{ran.stderr}error: {released.stem} breaks released programs; see docs/compatibility.md", flush=True)
    return ran.returncode == 0


def main() -> None:
    tool, released, current = map(Path, sys.argv[1:])
    with tempfile.TemporaryDirectory() as folder:
        files = [file for file in sorted(released.glob("*.json")) if file.stem not in FACADES]
        for name in FACADES:
            files += split(released / f"{name}.json", current / f"{name}.json", Path(folder))
        results = [is_compatible(tool, file, current / file.name) for file in files]
    sys.exit(not all(results))


if __name__ == "__main__":
    main()
