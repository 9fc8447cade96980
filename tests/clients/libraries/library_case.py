# SPDX-License-Identifier: Apache-2.0
"""What the tests share: one cluster, one installation for Node, and for each test a keyspace of three shards with the topic `mails`."""
import atexit
import contextlib
import functools
import itertools
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest
from typing import Any

import fixture_cache
import lightcone
from cluster import ROOT, Cluster, cli
from stubs import pb, rpc

HERE = pathlib.Path(__file__).resolve().parent
CLIENTS = ROOT / "api/clients"
EXAMPLES = ROOT / "docs/examples"
NODE = os.environ.get("LIGHTCONE_NODE", "node")
NPM_OPTIONS = ["--no-audit", "--no-fund", "--ignore-scripts", "--prefer-offline"]

_lasting = contextlib.ExitStack()
atexit.register(_lasting.close)
_numbers = itertools.count()


def run(*words: Any, **more: Any) -> str:
    """Returns the output of a program that must succeed."""
    done = subprocess.run(list(map(str, words)), capture_output=True, text=True, timeout=600, check=False, **more)
    if done.returncode != 0:
        raise AssertionError(f"{' '.join(map(str, words))}: exit {done.returncode}\n{done.stdout}{done.stderr}")
    return done.stdout


def outside(function: Any, *arguments: Any) -> Any:
    """Calls a function as another part of the program would, even from a transaction's function."""
    with lightcone.outside_transaction():
        return function(*arguments)


@functools.cache
def shared_cluster() -> Cluster:
    cluster = _lasting.enter_context(Cluster())
    atexit.register(_lasting.close)  # Again, so that the nodes stop before their directory is removed.
    return cluster.found()


def install_packages(folder: pathlib.Path) -> None:
    for file in HERE.glob("package*.json"):
        shutil.copy(file, folder)
    run("npm", "ci", *NPM_OPTIONS, cwd=folder)
    archive = run("npm", "pack", "--silent", CLIENTS / "javascript", cwd=folder).strip()
    run("npm", "install", *NPM_OPTIONS, folder / archive, cwd=folder)


@functools.cache
def node_project() -> pathlib.Path:
    """Returns a folder outside the checkout with the programs for Node, and the package as `npm pack` makes it."""
    folder = pathlib.Path(_lasting.enter_context(tempfile.TemporaryDirectory()))
    fixture_cache.fill(folder, install_packages, [CLIENTS / "javascript", *HERE.glob("package*.json")])
    for file in (*HERE.glob("*.mjs"), *HERE.glob("*.mts"), EXAMPLES / "shop.mjs"):
        shutil.copy(file, folder)
    return folder


class LibraryCase(unittest.TestCase):
    no_strict = False

    def setUp(self) -> None:
        self.cluster, self.name = shared_cluster(), f"test{next(_numbers)}"
        self.cluster.create(self.name, shards=3, splits=[b"h", b"p"], no_strict=self.no_strict)
        cli("outbox", "topics", "create", self.name, "mails", address=self.cluster.addresses)
        self.db = self.enterContext(lightcone.connect(self.url(), timeout=120))

    def url(self, *addresses: str) -> str:
        return f"lightcone://{','.join(addresses) or self.cluster.addresses}/{self.name}"

    def waiting(self) -> list[bytes]:
        """Returns the payloads in the topic, as a stock client sees them."""
        request = pb.OutboxShowRequest(keyspace=self.name, topic="mails")
        return [it.effect.payload for it in rpc.OutboxStub(self.cluster.nodes[0].channel).Show(request, timeout=60, wait_for_ready=True).effects]
