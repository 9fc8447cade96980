# SPDX-License-Identifier: Apache-2.0
"""Installs the load generators in tests/bench/clients with the checkout's clients, and runs them.

A client_load program takes a lightcone://, postgresql:// or mongodb:// URL, an operation, the number of keys, the calls in flight, and
the seconds of its warm-up and its window. $TABLE names the other system's table. It prints one JSON line, and fails on any error or
wrong result.
"""
import atexit
import dataclasses
import functools
import pathlib
import shutil
import sys
import tempfile

from goals import baseline
from goals.commands import output_of
from measure import Generator, Result
from mongodb import Mongo
from peers import BIN, ROOT, Ours, Postgres

SOURCES = ROOT / "tests/bench/clients"
CLIENTS = ROOT / "api/clients"
Store = Ours | Postgres | Mongo


def copy_sources() -> pathlib.Path:
    folder = pathlib.Path(tempfile.mkdtemp(prefix="lightcone-bench-"))
    atexit.register(shutil.rmtree, folder)
    shutil.copytree(SOURCES, folder, dirs_exist_ok=True)
    return folder


@functools.cache
def node_folder() -> pathlib.Path:
    folder = copy_sources()
    output_of("npm", "ci", "--no-audit", "--no-fund", "--ignore-scripts", "--prefer-offline", cwd=folder)
    shutil.copytree(CLIENTS / "javascript", folder / "node_modules/lightcone-db")
    return folder


@functools.cache
def former_package() -> str:
    """Installs the last release's JavaScript client beside ours, and returns its name."""
    name, archive = "lightcone-db-former", node_folder() / "former.tar"
    output_of("git", "archive", f"--prefix={name}/", "--output", archive, f"{baseline.COMMIT}:api/clients/javascript", cwd=baseline.CHECKOUT)
    shutil.unpack_archive(archive, node_folder() / "node_modules")
    return name


@functools.cache
def install(language: str, program: str = "client_load") -> list[object]:
    """Returns the program's command, as arguments for env."""
    if language in ("Python", "asyncio"):
        style = "blocking" if language == "Python" else "asyncio"
        return [f"PYTHONPATH={CLIENTS / 'python'}", sys.executable, "-B", SOURCES / f"{program}.py", style]
    if language == "Go":
        folder = copy_sources()
        shutil.copytree(CLIENTS / "go", folder / "src/lightcone")
        output_of(ROOT / "tests/clients/conformance/with_go", folder, "go", "build", f"{program}.go")
        return [folder / program]
    if language == "C":
        return [BIN / "tests/bench" / program]
    return ["node", node_folder() / f"{program}.mjs"]


def client_of(peer: Store) -> list[object]:
    """Returns the arguments for env that give a cluster of the last release its own JavaScript client."""
    return [f"CLIENT_PACKAGE={former_package()}"] if isinstance(peer, Ours) and peer.program else []


@dataclasses.dataclass(frozen=True)
class Load:
    language: str
    operation: str
    outstanding: int
    batch: str = "auto"
    table: str = ""  # by default, the operation's usual one
    calls: int | None = None  # JavaScript stops after about so many, and has no warm-up

    def __str__(self) -> str:
        return f"{self.language}, {self.outstanding} at a time: {self.operation}{f', {self.table}' if self.table else ''}"

    @property
    def keyspace(self) -> str:
        return self.table or ("accounts" if "transfer" in self.operation else "fresh" if "scan" in self.operation else "items")

    def c_command(self, address: str, keys: int, warmup: float, seconds: float) -> list[object]:
        if self.operation == "transfer":
            words = [*install("C", "txn_load"), "--op=transfer-gets", "--library", "--shards=1"]
        else:
            words = [*install("C", "load"), f"--op={self.operation}", "--value-size=1", f"--mode={'unary' if self.batch == 'never' else 'batch'}"]
        words += [] if "," in address else ["--via-gateway"]  # or the library would find the leader
        return [*words, f"--address={address}", f"--keyspace={self.keyspace}", f"--keys={keys}", f"--outstanding={self.outstanding}",
                f"--warmup-ms={round(1000 * warmup)}", f"--seconds={seconds}"]

    def command(self, peer: Store, keys: int, seconds: float, address: str) -> list[object]:
        warmup = 0 if self.calls else min(seconds, 1) if self.language == "JavaScript" else min(seconds / 4, 0.5)  # for its compiler
        if isinstance(peer, Postgres):
            url = f"postgresql://bench@127.0.0.1:{peer.port}/postgres"
        elif isinstance(peer, Mongo):
            url, warmup = peer.url, 3 * warmup  # its driver makes fewer calls, and so is compiled later
        elif self.language == "C":
            return self.c_command(address or peer.address, keys, warmup, seconds)
        else:
            url = f"lightcone://{address or peer.address}/{self.keyspace}"
        limit = [self.calls] if self.calls else []
        return [*client_of(peer), *install(self.language), url, self.operation, keys, self.outstanding, warmup, seconds, *limit]

    def run(self, peer: Store, keys: int, seconds: float, address: str = "") -> Result:
        """`address` lists the nodes that the client is given; by default, all."""
        words = ["env", f"LIGHTCONE_BATCH={self.batch}", f"TABLE={self.keyspace}", *self.command(peer, keys, seconds, address)]
        with Generator(list(map(str, words)), seconds) as generator:
            return generator.finish()
