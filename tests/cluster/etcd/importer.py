# SPDX-License-Identifier: Apache-2.0
"""Runs `lightcone etcd import --follow`, and gives it a source with TLS."""
import pathlib
import signal

from etcd_client import DEADLINE, Client
from etcd_servers import Program, RealEtcd
from secure import Pki, credentials


class Follower(Program):
    def __init__(self, command: list[str]) -> None:
        super().__init__()
        self.command = command

    def is_ready(self) -> bool:
        return "following changes" in self.log.read_text()

    def send(self, number: int) -> None:
        assert self.process is not None
        self.process.send_signal(number)

    def finish(self, code: int = 0, number: int = signal.SIGINT) -> str:
        """Returns all its output."""
        assert self.process is not None
        self.send(number)
        assert self.process.wait(2 * DEADLINE) == code, f"exit code {self.process.returncode}\n{self.log_end()}"
        return self.log.read_text()


class EtcdPki:
    """A CA that knows nothing of Lightcone. The client's common name is "leaf"."""

    def __init__(self, folder: pathlib.Path) -> None:
        pki = Pki(folder)
        self.server = pki.issue("node", "IP:127.0.0.1", "serverAuth,clientAuth")
        self.user = pki.issue("client", "DNS:client.invalid", "clientAuth")
        self.ca, self.cert, self.key = (str(self.user / name) for name in ("ca.crt", "client.crt", "client.key"))

    def client(self, address: str) -> Client:
        return Client(address, credentials(self.user), "127.0.0.1")

    def etcd(self) -> RealEtcd:
        etcd = RealEtcd(f"--cert-file={self.server}/node.crt", f"--key-file={self.server}/node.key", f"--trusted-ca-file={self.ca}",
                        "--client-cert-auth", scheme="https")
        etcd.client = etcd.clients[0] = self.client(etcd.endpoints[0])
        return etcd
