# SPDX-License-Identifier: Apache-2.0
"""A fresh Debian 12 that runs its own systemd, with a network that has loopback only."""
import atexit
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
from typing import Any

import debian
from programs import run, until

ENVIRONMENT = ("PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "LANG=C.UTF-8", "DEBIAN_FRONTEND=noninteractive")


def own_cgroup() -> pathlib.Path | None:
    """Returns this process's folder in the unified hierarchy."""
    mounts = [row.split()[1] for row in pathlib.Path("/proc/mounts").read_text().splitlines() if row.split()[2] == "cgroup2"]
    paths = [row[3:] for row in pathlib.Path("/proc/self/cgroup").read_text().splitlines() if row.startswith("0::")]
    return pathlib.Path(mounts[0] + paths[0]) if mounts and paths else None


def obstacle() -> str | None:
    """Returns why this machine cannot run a root, or None."""
    if os.geteuid() != 0:
        return "only root may install packages in a fresh Debian"
    if subprocess.run(["unshare", "--mount", "--pid", "--net", "--cgroup", "--fork", "true"], check=False).returncode != 0:
        return "this machine allows no namespaces"
    cgroup = own_cgroup()
    if cgroup is None or not os.access(cgroup, os.W_OK):
        return "systemd needs a control group of version 2, and this machine gives none"
    return None if "bookworm" in debian.mirrors() else "this machine's apt names no HTTP mirror of Debian 12"


class Root:
    def __init__(self, original: "Root | None" = None, network_pid: int | None = None) -> None:
        """Starts from the files of `original` if it is given, and in the network of that process."""
        self.network_pid = network_pid
        self.work = pathlib.Path(tempfile.mkdtemp(prefix="lightcone-root-"))
        self.path = self.work / "root"
        self.cgroup = pathlib.Path(str(own_cgroup()), self.work.name)
        self.keeper: subprocess.Popen[bytes] | None = None  # the parent of systemd
        atexit.register(self.close)
        if original:
            run("cp", "-a", original.path, self.path)
        else:
            debian.unpack(self.path)
        self.boot()
        if not original:
            self.online("apt-get", "update")

    def boot(self) -> None:
        self.cgroup.mkdir()
        network = [str(self.network_pid)] if self.network_pid else []
        with open(self.work / "boot.log", "wb") as log:
            self.keeper = subprocess.Popen([pathlib.Path(__file__).with_name("boot"), self.path, self.cgroup, *network],
                                           stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        self.pid = until("systemd", self.systemd)
        until("the end of the boot", lambda: self.succeeds("systemctl", "is-active", "multi-user.target"))

    def children(self) -> list[int]:
        assert self.keeper is not None
        found = subprocess.run(["pgrep", "--parent", str(self.keeper.pid)], stdout=subprocess.PIPE, check=False)
        return [int(pid) for pid in found.stdout.split()]

    def systemd(self) -> int:
        """Returns the process id once it runs inside the root, else 0."""
        assert self.keeper is not None and self.keeper.poll() is None, (self.work / "boot.log").read_text()
        return next((pid for pid in self.children() if os.path.realpath(f"/proc/{pid}/exe").endswith("/systemd")), 0)

    def enter(self, *namespaces: str) -> tuple[str, ...]:
        assert self.systemd() == self.pid
        return ("nsenter", f"--target={self.pid}", "--mount", "--pid", "--uts", "--ipc", *namespaces, "env", "-i", "--chdir=/srv", *ENVIRONMENT)

    def run(self, *words: object, **options: Any) -> str:
        """Runs a command in /srv of the root."""
        return run(*self.enter("--net"), *words, **options)

    def succeeds(self, *words: object) -> bool:
        return self.run("sh", "-c", '"$@" >/dev/null 2>&1; echo $?', "-", *words) == "0\n"

    def online(self, *words: object) -> str:
        """Runs apt in the root, but in this machine's network. What it starts through systemd is not in that network."""
        proxies = [f"{name}={value}" for name, value in os.environ.items() if name.lower().endswith("_proxy")]
        text = run(*self.enter(), *proxies, *words)
        debian.copy_packages(self.path / "var/cache/apt/archives", debian.CACHE / "downloads")
        return text

    def bring(self, file: pathlib.Path) -> str:
        """Copies a file in, and returns its name there."""
        shutil.copy(file, self.path / "srv")
        return f"/srv/{file.name}"

    def install(self, *packages: str | pathlib.Path) -> str:
        names = [self.bring(each) if isinstance(each, pathlib.Path) else each for each in packages]
        return self.online("apt-get", "install", "--yes", *names)

    def halt(self) -> None:
        """Kills all processes at once."""
        if self.keeper is not None and self.keeper.poll() is None:
            for pid in self.children():
                os.kill(pid, signal.SIGKILL)  # the kernel ends all of a namespace with its first process
            self.keeper.wait()
        self.keeper = None
        for folder, _, _ in os.walk(self.cgroup, topdown=False):
            os.rmdir(folder)

    def close(self) -> None:
        atexit.unregister(self.close)
        self.halt()
        run("rm", "-rf", "--one-file-system", self.work)
