# SPDX-License-Identifier: Apache-2.0
"""A MongoDB replica set of three members on loopback, with default settings. The first use installs conda-forge's build."""
import contextlib
import os
import pathlib
import shutil
import subprocess
import tempfile

from peers import free_ports, server_environment

VERSION = "8.3.7"
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / f"lightcone/mongodb-{VERSION}"
MEMBERS = 3


def install() -> pathlib.Path:
    if not (CACHE / "bin/mongod").exists():
        if not shutil.which("micromamba"):
            raise SystemExit("compare: installing MongoDB needs micromamba on the PATH")
        subprocess.run(["micromamba", "create", "-qy", "-p", CACHE, "--override-channels", "-c", "conda-forge", f"mongodb={VERSION}"], check=True)
    return CACHE / "bin/mongod"


class Mongo:
    """Starts the members. clients/mongodb_admin.mjs makes a replica set of them."""
    name = "mongodb"

    def __enter__(self) -> "Mongo":
        program, ports = install(), free_ports(MEMBERS)
        self.url = f"mongodb://{','.join(f'127.0.0.1:{port}' for port in ports)}/bench?replicaSet=bench"
        with contextlib.ExitStack() as stack:
            for port in ports:
                folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="lightcone-mongodb-"))
                command = [str(program), "--replSet=bench", "--bind_ip=127.0.0.1", f"--port={port}", "--nounixsocket", f"--dbpath={folder}",
                           "--quiet", f"--logpath={folder}/log"]
                # A session each, as our nodes have: the kernel shares processors between sessions.
                process = stack.enter_context(subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, start_new_session=True,
                                                               env=server_environment({})))
                stack.callback(process.kill)
            self.stack = stack.pop_all()
        return self

    def __exit__(self, *details: object) -> None:
        self.stack.close()

    @staticmethod
    def release() -> str:
        return f"MongoDB {VERSION}"
