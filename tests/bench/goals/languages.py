# SPDX-License-Identifier: Apache-2.0
"""Installs the load generators in tests/bench/clients with the checkout's clients, and runs them.

A generator takes a lightcone:// or postgresql:// URL, an operation, the number of keys, the calls in flight, and the seconds of its
warm-up and its window. It prints one JSON line, and fails on any error or wrong result.
"""
import atexit
import dataclasses
import functools
import pathlib
import shutil
import sys
import tempfile

from goals.commands import output_of
from measure import Generator, Result
from peers import BIN, ROOT, Ours, Postgres

SOURCES = ROOT / "tests/bench/clients"
CLIENTS = ROOT / "api/clients"


@functools.cache
def install(language: str) -> list[object]:
    """Returns the generator's command, as arguments for env."""
    if language in ("Python", "asyncio"):
        style = "blocking" if language == "Python" else "asyncio"
        return [f"PYTHONPATH={CLIENTS / 'python'}", sys.executable, "-B", SOURCES / "client_load.py", style]
    folder = pathlib.Path(tempfile.mkdtemp(prefix="lightcone-bench-"))
    atexit.register(shutil.rmtree, folder)
    shutil.copytree(SOURCES, folder, dirs_exist_ok=True)
    if language == "Go":
        shutil.copytree(CLIENTS / "go", folder / "src/lightcone")
        output_of(ROOT / "tests/clients/conformance/with_go", folder, "go", "build", "client_load.go")
        return [folder / "client_load"]
    output_of("npm", "ci", "--no-audit", "--no-fund", "--ignore-scripts", "--prefer-offline", cwd=folder)
    shutil.copytree(CLIENTS / "javascript", folder / "node_modules/lightcone-db")
    return ["node", folder / "client_load.mjs"]


@dataclasses.dataclass(frozen=True)
class Load:
    language: str
    operation: str
    outstanding: int
    batch: str = "auto"

    def __str__(self) -> str:
        return f"{self.language}, {self.outstanding} at a time: {self.operation}"

    def command(self, peer: Ours | Postgres, keys: int, seconds: float) -> list[object]:
        warmup = min(seconds, 1) if self.language == "JavaScript" else min(seconds / 4, 0.5)  # for its compiler
        if isinstance(peer, Postgres):
            url = f"postgresql://bench@127.0.0.1:{peer.port}/postgres"
        elif self.language == "C":
            return [BIN / "tests/bench/load", f"--address={peer.address}", "--keyspace=items", f"--op={self.operation}", f"--keys={keys}",
                    "--value-size=1", f"--mode={'unary' if self.batch == 'never' else 'batch'}", f"--outstanding={self.outstanding}",
                    f"--warmup-ms={round(1000 * warmup)}", f"--seconds={seconds}"]
        else:
            url = f"lightcone://{peer.address}/{'accounts' if self.operation == 'transfer' else 'items'}"
        return [*install(self.language), url, self.operation, keys, self.outstanding, warmup, seconds]

    def run(self, peer: Ours | Postgres, keys: int, seconds: float) -> Result:
        with Generator(["env", f"LIGHTCONE_BATCH={self.batch}", *map(str, self.command(peer, keys, seconds))], seconds) as generator:
            return generator.finish()
