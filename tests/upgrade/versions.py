# SPDX-License-Identifier: Apache-2.0
"""The table in versions.txt, and the binaries that stand for each of its rows."""
import atexit
import functools
import os
import pathlib
import shlex
import shutil
import subprocess
import tempfile
from typing import NamedTuple

from cluster import LIGHTCONED

HERE = pathlib.Path(__file__).resolve().parent
LATEST = 14  # the format version of today's binary; the tests compare it with what a node reports


class Former(NamedTuple):
    commit: str
    version: int
    released: bool

    @property
    def is_real(self) -> bool:
        """Whether the tests run this commit's own binaries."""
        return self.released or os.environ.get("LIGHTCONE_HISTORY") == "1"

    def built(self, program: str) -> str:
        """Returns this commit's own `lightcone` or `lightconed`, and builds it if necessary."""
        return subprocess.run([HERE / "former", self.commit], check=True, stdout=subprocess.PIPE, text=True).stdout.strip() + "/" + program

    def package(self) -> pathlib.Path:
        return pathlib.Path(subprocess.check_output([HERE / "former", "--package", self.commit], text=True).strip(), "lightcone.deb")

    def daemon(self) -> str:
        return self.built("lightconed") if self.is_real else capped(self.version)


@functools.cache
def capped(version: int) -> str:
    """Returns a script that starts today's lightconed with no format version above this one."""
    folder = tempfile.mkdtemp(prefix="lightcone-capped-")
    atexit.register(shutil.rmtree, folder, True)
    script = pathlib.Path(folder, "lightconed")
    script.write_text(f'#!/bin/sh\nexec {shlex.quote(LIGHTCONED)} --set dev_max_cluster_version={version} "$@"\n')
    script.chmod(0o755)
    return str(script)


_ROWS = [line.split() for line in (HERE / "versions.txt").read_text().splitlines() if not line.startswith("#")]
TABLE = [Former(commit, int(version), released == "yes") for commit, version, released in _ROWS]
RELEASES = [former for former in TABLE if former.released]
FORMER = {former.version: former for former in TABLE}  # the last commit of each version
