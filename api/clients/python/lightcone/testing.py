# SPDX-License-Identifier: Apache-2.0
"""Throwaway databases for tests. For the pytest fixtures, put `pytest_plugins = ["lightcone.testing"]` in conftest.py."""
import contextlib
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator

from .database import Database, connect
from .errors import FailedPrecondition

__all__ = ["temporary_database"]

# The shell cleans up at the first line of its input, or at the end of it, which also comes if the test process is killed.
_SUPERVISOR = """data=$(mktemp -d "${TMPDIR:-/tmp}/lightcone-test-XXXXXX") || exit
"$0" dev --data "$data" --rpc 127.0.0.1:0 --http 127.0.0.1:0 &
exec >/dev/null 2>&1; read -r _; kill -KILL $!; wait; rm -rf "$data" """


@contextlib.contextmanager
def temporary_database() -> Iterator[str]:
    """Starts a node, and yields the URL of an empty keyspace. Runs $LIGHTCONED, or else `lightconed` from the PATH."""
    name = os.environ.get("LIGHTCONED") or "lightconed"
    if not (program := shutil.which(name)):
        raise FailedPrecondition(f"cannot find the server, {name}: install Lightcone's Debian package or tarball (docs/how-to/install.md), "
                                 "and put lightconed on the PATH or set LIGHTCONED to its path")
    with subprocess.Popen(["/bin/sh", "-c", _SUPERVISOR, program], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          bufsize=0, start_new_session=True) as shell:
        assert shell.stdin and shell.stdout
        try:
            output = b""
            while not (listening := re.search(rb"daemon\.rpc\.listening address=(\S+)\s", output)):
                if not (more := shell.stdout.read(4096)):
                    raise FailedPrecondition(f"{program} did not start: {output.decode(errors='replace').strip()}")
                output += more
            url = f"lightcone://{listening[1].decode()}/test?tls=off"  # whatever $LIGHTCONE_CERTS says
            with connect(url) as db:
                db.create_keyspace()
            yield url
        finally:
            with contextlib.suppress(BrokenPipeError):
                shell.stdin.write(b"\n")  # A forked child may keep the pipe open.


if "pytest" in sys.modules:
    import pytest

    @pytest.fixture
    def lightcone_url(monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
        """The URL of an empty database for this test. It is also in $LIGHTCONE_URL."""
        with temporary_database() as url:
            monkeypatch.setenv("LIGHTCONE_URL", url)
            yield url

    @pytest.fixture
    def lightcone_db(lightcone_url: str) -> Iterator[Database]:
        """A connection to `lightcone_url`."""
        with connect(lightcone_url) as db:
            yield db
