# SPDX-License-Identifier: Apache-2.0
"""The public interfaces of this checkout, and their released baselines. As a program, it records a release's baselines (see `update`)."""
import pathlib
import sys
from typing import Callable, Iterable

import lightcone
import lightcone.aio

import abi
import c_header
import clients
import commands
import schema
import tables

ROOT = pathlib.Path(__file__).resolve().parents[3]
FOLDER = ROOT / "tests/release/compat/baseline"
ABIS = sorted(FOLDER.glob("*/liblightcone.abi"))
CLI = ROOT / "bazel-bin/api/cli/lightcone"
DAEMON = ROOT / "bazel-bin/api/daemon/lightconed"
HEADER = ROOT / "bazel-bin/api/client/public/include/lightcone.h"
LIBRARY = ROOT / "bazel-bin/api/client/public/liblightcone.so.0"
TYPINGS = ROOT / "api/clients/javascript/index.d.ts"


def table_sources() -> str:
    return "".join((ROOT / path).read_text() for path in tables.SOURCES)


def go_sources() -> str:
    return "".join(path.read_text() for path in sorted(ROOT.glob("api/clients/go/*.go")))


INTERFACES: dict[str, Callable[[], Iterable[str]]] = {
    "protobuf": lambda: schema.facts(ROOT / "api/proto"),
    "header": lambda: c_header.facts(HEADER.read_text()),
    "cli": lambda: commands.cli_facts(commands.completion(CLI)),
    "daemon": lambda: commands.daemon_facts(DAEMON),
    "tables": lambda: tables.facts(table_sources()),
    "python": lambda: clients.python_facts(lightcone),
    "asyncio": lambda: clients.python_facts(lightcone.aio),
    "go": lambda: clients.go_facts(go_sources()),
    "javascript": lambda: clients.javascript_facts(TYPINGS.read_text()),
}


def broken_on_purpose(name: str) -> set[str]:
    lines = (ROOT / "tests/release/compat/breaks.txt").read_text().splitlines()
    return {line.removeprefix(f"{name}: ") for line in lines if line.startswith(f"{name}: ")}


def released(name: str) -> list[str]:
    """Returns the facts of all releases, except for those in breaks.txt."""
    facts = [fact for path in FOLDER.glob(f"*/{name}.txt") for fact in path.read_text().splitlines()]
    assert facts, f"no release has the baseline {name}"
    excused = broken_on_purpose(name)
    return [fact for fact in facts if fact not in excused]


def lost(before: Iterable[str], now: Iterable[str]) -> str:
    """Returns the facts that no longer hold, one per line."""
    facts = set(before)
    if not facts:
        raise ValueError("the baseline is empty")
    return "\n".join(sorted(facts - set(now)))


def record(folder: pathlib.Path) -> None:
    import output  # needs the cluster harness, which compat_test lacks

    folder.mkdir(exist_ok=True)
    for name, facts in INTERFACES.items():
        (folder / f"{name}.txt").write_text("".join(f"{fact}\n" for fact in sorted(set(facts()))))
    (folder / "output.txt").write_text("".join(f"{line}: {' '.join(members)}\n" for line, members in output.shapes(str(CLI)).items()))
    (folder / "liblightcone.abi").write_text(abi.record(LIBRARY, HEADER.read_text()))


if __name__ == "__main__":
    record(FOLDER / sys.argv[1])
