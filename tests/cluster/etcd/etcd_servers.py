# SPDX-License-Identifier: Apache-2.0
"""The two servers of etcd's API, on loopback: a Lightcone cluster and a real etcd 3.5.

Both have `endpoints` (gRPC) and `http_endpoints` as HOST:PORT, and `clients`, with one entry per node.
"""
import contextlib
import functools
import os
import pathlib
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from typing import Any, Optional

from cluster import ROOT, Cluster, cli, wait
from etcd_client import DEADLINE, Client
from ports import free_ports
from secure import SecureCluster

KEYSPACE = "etcd"
# Programs must pick up neither a proxy nor the endpoints of the user's own servers.
ENVIRONMENT = {name: os.environ[name] for name in ("PATH", "TMPDIR", "LANG") if name in os.environ}


def loopback(count: int) -> list[str]:
    return [f"127.0.0.1:{port}" for port in free_ports(count)]


def listens(address: str) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", int(address.split(":")[1]))) == 0


class EtcdCluster(Cluster):
    """A Cluster whose nodes listen on both etcd ports."""

    def __init__(self, count: int = 3, **more: Any) -> None:
        super().__init__(count, **more)
        self.endpoints, self.http_endpoints = loopback(count), loopback(count)
        for node, grpc_address, http_address in zip(self.nodes, self.endpoints, self.http_endpoints):
            ports = f"listen:\n  etcd: {grpc_address}\n  etcd_http: {http_address}\n"
            node.config.write_text(node.config.read_text().replace("listen:\n", ports))

    @functools.cached_property
    def clients(self) -> list[Client]:
        return [Client(address, node.credentials) for address, node in zip(self.endpoints, self.nodes)]

    def lightcone(self, *words: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        return cli(*words, address=self.addresses, check=check, timeout=2 * DEADLINE)

    def serve(self, splits: Sequence[bytes] = ()) -> "EtcdCluster":
        """Founds the cluster, creates the keyspace, and waits until every node serves it."""
        self.found(deadline=DEADLINE)
        self.create(KEYSPACE, shards=0, replicas=3 if len(self.nodes) >= 3 else 1, splits=splits, etcd=True)
        self.wait_until_served()
        return self

    def wait_until_served(self) -> None:
        for client, node in zip(self.clients, self.nodes):
            wait(lambda: not node.alive or client.serves(), DEADLINE, f"etcd's API at node {node.number}")


class SecureEtcdCluster(SecureCluster, EtcdCluster):
    """The same with TLS. Its clients call as root."""

    def lightcone(self, *words: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        return super().lightcone("--certs", str(self.root), *words, check=check)


@contextlib.contextmanager
def etcd_cluster(count: int = 3, splits: Sequence[bytes] = (b"c", b"m", b"t"), **more: Any) -> Iterator[EtcdCluster]:
    """`more` is passed to Cluster, for example extra="etcd: {progress_ms: 200}" or http=True."""
    with EtcdCluster(count, **more) as cluster:
        yield cluster.serve(splits)


class Program:
    """A server process with a folder and a log. A subclass sets `command`."""

    def __init__(self) -> None:
        self._directory = tempfile.TemporaryDirectory()
        self.folder = pathlib.Path(self._directory.name)
        self.log = self.folder / "log"
        self.command: list[str] = []
        self.process: Optional[subprocess.Popen[bytes]] = None

    def __enter__(self) -> Any:
        self.start()
        return self

    def __exit__(self, kind: object, *exception: object) -> None:
        self.kill()
        if kind is not None:
            print(self.log_end(), file=sys.stderr)
        self._directory.cleanup()

    def log_end(self) -> str:
        return f"--- end of the log of {type(self).__name__}\n{self.log.read_text(errors='replace')[-4000:]}"

    def is_ready(self) -> bool:
        return True

    def start(self) -> None:
        with self.log.open("ab") as log:
            self.process = process = subprocess.Popen(self.command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=self.folder,
                                                      env={**ENVIRONMENT, "HOME": str(self.folder)}, start_new_session=True)
        try:
            wait(lambda: process.poll() is not None or self.is_ready(), 2 * DEADLINE, "readiness")
            assert process.poll() is None, f"exit code {process.returncode}"
        except AssertionError as error:
            self.kill()
            raise AssertionError(f"{error}\n{self.log_end()}") from None

    def kill(self) -> None:
        if self.process is not None:
            self.process.kill()
            self.process.wait()
            self.process = None


class RealEtcd(Program):
    """One member. It is downloaded on first use, so only tests tagged `full` may start it."""

    def __init__(self, *options: str, scheme: str = "http") -> None:
        super().__init__()
        address, peer = loopback(2)
        self.endpoints = self.http_endpoints = [address]
        self.url = f"{scheme}://{address}"
        self.peer_url = f"http://{peer}"
        self.client = Client(address)
        self.clients = [self.client]
        folder = subprocess.check_output([ROOT / "tests/bench/fetch_etcd"], text=True).strip()
        self.command = [f"{folder}/etcd", "--name=test", "--data-dir=data", "--log-level=warn", f"--initial-cluster=test=http://{peer}",
                        f"--listen-client-urls={self.url}", f"--advertise-client-urls={self.url}", f"--listen-peer-urls=http://{peer}",
                        f"--initial-advertise-peer-urls=http://{peer}", "--heartbeat-interval=20", "--election-timeout=200", *options]

    def is_ready(self) -> bool:
        # etcd accepts the waiting connections once it has a leader.
        return listens(self.endpoints[0])


def etcdctl_command(endpoints: Sequence[str], *words: str) -> list[str]:
    return ["etcdctl", f"--endpoints={','.join(endpoints)}", f"--dial-timeout={DEADLINE}s", f"--command-timeout={DEADLINE}s", *words]


def etcdctl(endpoints: Sequence[str], *words: str, stdin: str = "", check: bool = True) -> subprocess.CompletedProcess[str]:
    done = subprocess.run(etcdctl_command(endpoints, *words), input=stdin, capture_output=True, text=True, env=ENVIRONMENT,
                          timeout=2 * DEADLINE, check=False)
    assert not check or done.returncode == 0, f"etcdctl {' '.join(words)}: {done.stderr}"
    return done
