# SPDX-License-Identifier: Apache-2.0
"""The network of the pods: a bridge and a name server in a namespace that has no link to this machine."""
import concurrent.futures
import contextlib
import ctypes
import http.client
import os
import pathlib
import signal
import subprocess
from collections.abc import Iterator

from programs import run, until

DOMAIN = "cluster.local"
SUBNET = "10.74.0"
CLONE_NEWNET = 0x40000000


def move_thread(pid: int) -> None:
    """Moves the calling thread, and all that it starts from now on, to the network of a process."""
    with open(f"/proc/{pid}/ns/net", "rb") as file:
        if ctypes.CDLL(None, use_errno=True).setns(file.fileno(), CLONE_NEWNET) != 0:
            raise OSError(os.strerror(ctypes.get_errno()))


class Namespace:
    """A process that holds a network and a host name."""

    def __init__(self) -> None:
        self.holder = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", "unshare", "--net", "--uts", "sleep", "infinity"])
        until("a namespace", lambda: pathlib.Path(f"/proc/{self.holder.pid}/comm").read_text() == "sleep\n")
        self.enter = ("nsenter", f"--target={self.holder.pid}", "--net", "--uts")

    @contextlib.contextmanager
    def entered(self) -> Iterator[None]:
        move_thread(self.holder.pid)
        try:
            yield
        finally:
            move_thread(os.getppid())

    def ip(self, *lines: str) -> None:
        run(*self.enter, "ip", "-batch", "-", input="\n".join(lines) + "\n")

    def close(self) -> None:
        self.holder.kill()
        self.holder.wait()


class Network:
    def __init__(self, folder: pathlib.Path):
        self.hub = Namespace()
        # A bridge without a hardware address takes the lowest of its ports'. When that pod goes, the others ask the name server in vain.
        self.hub.ip("link set lo up", "link add pods address 02:00:0a:4a:00:01 type bridge",
                    f"address add {SUBNET}.1/24 dev pods", "link set pods up")
        self.count = 1
        self.hosts = folder / "names"
        self.hosts.touch()
        self.log = folder / "names.log"
        self.log.touch()
        self.server = subprocess.Popen([*self.hub.enter, "setpriv", "--pdeathsig", "KILL", "dnsmasq", "--no-daemon", "--conf-file=/dev/null",
                                        "--no-resolv", "--no-hosts", "--local=/#/", f"--addn-hosts={self.hosts}", f"--log-facility={self.log}"],
                                       stderr=subprocess.DEVNULL)
        until("the name server", self.readings)
        self.prober = concurrent.futures.ThreadPoolExecutor(1)
        self.prober.submit(move_thread, self.hub.holder.pid).result()

    def readings(self) -> int:
        return self.log.read_text().count(f"read {self.hosts}")

    def attach(self, namespace: Namespace) -> str:
        """Returns the namespace's address, which no other has had."""
        self.count += 1
        self.hub.ip(f"link add pod{self.count} type veth peer name eth0 netns {namespace.holder.pid}", f"link set pod{self.count} master pods up")
        namespace.ip("link set lo up", f"address add {SUBNET}.{self.count}/24 dev eth0", "link set eth0 up")
        return f"{SUBNET}.{self.count}"

    def publish(self, names: list[tuple[str, str]]) -> None:
        """Replaces all pairs of address and name."""
        text = "".join(f"{address} {name}\n" for address, name in names)
        if text != self.hosts.read_text():
            before = self.readings()
            self.hosts.write_text(text)
            self.server.send_signal(signal.SIGHUP)
            until("the new names", lambda: self.readings() > before)

    def get(self, address: str, port: int, path: str) -> tuple[int, str]:
        """Asks from outside the pod, as a kubelet does. Status 0 means no answer."""
        def ask() -> tuple[int, str]:
            connection = http.client.HTTPConnection(address, port, timeout=5)
            try:
                connection.request("GET", path)
                answer = connection.getresponse()
                return answer.status, answer.read().decode()
            except (OSError, http.client.HTTPException) as error:
                return 0, str(error)
            finally:
                connection.close()
        return self.prober.submit(ask).result()

    def close(self) -> None:
        self.prober.shutdown()
        self.server.kill()
        self.server.wait()
        self.hub.close()
