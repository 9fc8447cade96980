# SPDX-License-Identifier: Apache-2.0
"""The table in versions.txt, and the binaries that stand for each of its rows."""
import atexit
import contextlib
import functools
import pathlib
import shlex
import shutil
import subprocess
import tempfile
from typing import NamedTuple
from unittest import mock

from cluster import LIGHTCONED, Cluster, Node, run_daemon

HERE = pathlib.Path(__file__).resolve().parent
OLDEST = 13  # at which today's binary runs shards
LATEST = 14  # the format version of today's binary; the tests compare it with what a node reports


class Former(NamedTuple):
    commit: str
    version: int
    released: bool

    def built(self, program: str) -> str:
        """Returns this commit's own `lightcone` or `lightconed`, and builds it if necessary."""
        return subprocess.run([HERE / "former", self.commit], check=True, stdout=subprocess.PIPE, text=True).stdout.strip() + "/" + program

    def package(self) -> pathlib.Path:
        return pathlib.Path(subprocess.check_output([HERE / "former", "--package", self.commit], text=True).strip(), "lightcone.deb")

    def daemon(self) -> str:
        """Returns the last release's lightconed, capped at this version. It can still write every earlier format."""
        program = RELEASES[-1].built("lightconed")
        return program if self.version == RELEASES[-1].version else capped(self.version, program)


@functools.cache
def capped(version: int, program: str = LIGHTCONED) -> str:
    """Returns a script that starts the program with no format version above this one."""
    folder = tempfile.mkdtemp(prefix="lightcone-capped-")
    atexit.register(shutil.rmtree, folder, True)
    script = pathlib.Path(folder, "lightconed")
    script.write_text(f'#!/bin/sh\nexec {shlex.quote(program)} --set dev_max_cluster_version={version} "$@"\n')
    script.chmod(0o755)
    return str(script)


def use_old_cli() -> contextlib.ExitStack:
    """Makes the harness run the last release's CLI until the result is closed. Today's refuses a cluster below OLDEST."""
    stack = contextlib.ExitStack()
    stack.enter_context(mock.patch("cluster.LIGHTCONE", RELEASES[-1].built("lightcone")))
    return stack


def migrate(node: Node) -> None:
    done = run_daemon("migrate", str(node.data), timeout=120)
    assert done.returncode == 0, done.stderr


def stop_and_migrate(cluster: Cluster, nodes: list[Node] | None = None) -> None:
    """Follows the upgrade guide for these nodes, or for all, and returns when today's binary serves."""
    for node in nodes or cluster.nodes:
        if node.alive:
            assert node.stop() == 0
    for node in nodes or cluster.nodes:
        migrate(node)
        node.program = LIGHTCONED
        node.start()
    cluster.wait_until_whole(120)


_ROWS = [line.split() for line in (HERE / "versions.txt").read_text().splitlines() if not line.startswith("#")]
TABLE = [Former(commit, int(version), released == "yes") for commit, version, released in _ROWS]
RELEASES = [former for former in TABLE if former.released]
FORMER = {former.version: former for former in TABLE}  # the last commit of each version
