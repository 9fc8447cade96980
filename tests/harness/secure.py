# SPDX-License-Identifier: Apache-2.0
"""Certificates made by the `openssl` program, right and wrong ones, and a cluster that speaks TLS."""
import pathlib
import signal
import subprocess
import threading
import time
from typing import Any, Optional

import grpc

from cluster import Cluster, Node, channel, wait
from log_lines import lines

DAY = 86400
SIGNING = """[ca]
default_ca = this
[this]
database = index
new_certs_dir = .
rand_serial = yes
unique_subject = no
default_md = sha256
policy = any
[any]
commonName = supplied
[leaf]
basicConstraints = critical,CA:FALSE
keyUsage = critical,digitalSignature
"""
NEW_KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
# Arguments of Pki.issue for certificates that TLS rejects, and a part of the expected error.
WEAK = [({"digest": "sha1"}, "too weak"), ({"key": ["-newkey", "rsa:1024", "-nodes"]}, "too weak"),
        ({"key": ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:secp256k1", "-nodes"]}, "cannot be used with TLS 1.3")]


class Pki:
    """One CA in a folder of its own; an intermediate one if it has a parent."""

    def __init__(self, folder: pathlib.Path, cluster: str = "test", parent: Optional["Pki"] = None) -> None:
        self.folder, self.cluster = folder, cluster
        self.count = 0
        self.lock = threading.Lock()  # for the count and the files that openssl shares
        folder.mkdir(parents=True)
        (folder / "index").touch()
        issuer = ["-CA", f"{parent.folder}/ca.crt", "-CAkey", f"{parent.folder}/ca.key"] if parent else []
        self._openssl("req", "-x509", *NEW_KEY, "-keyout", "ca.key", "-out", "ca.crt", "-days", "3650", "-subj", f"/CN=CA {folder.name}",
                      "-addext", "keyUsage = critical,keyCertSign", *issuer)
        self.ca = (folder / "ca.crt").read_text()

    def _openssl(self, *words: str) -> None:
        subprocess.run(["openssl", *words], cwd=self.folder, check=True, capture_output=True)

    def _folder(self) -> pathlib.Path:
        with self.lock:
            self.count += 1
            made = self.folder / str(self.count)
        made.mkdir()
        (made / "ca.crt").write_text(self.ca)
        return made

    def issue(self, stem: str, names: str, usage: str, days: tuple[int, int] = (-1, 365), key: Optional[list[str]] = None,
              digest: str = "sha256") -> pathlib.Path:
        """Returns a new folder with ca.crt, STEM.crt and STEM.key. days: the first and the last of its life, from today."""
        made = self._folder()
        begin, end = (time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + day * DAY)) for day in days)
        with self.lock:
            (self.folder / "signing").write_text(f"{SIGNING}extendedKeyUsage = {usage}\nsubjectAltName = {names}\n")
            self._openssl("req", "-new", *(key or NEW_KEY), "-keyout", f"{made}/{stem}.key", "-out", "request", "-subj", "/CN=leaf")
            self._openssl("ca", "-batch", "-notext", "-config", "signing", "-extensions", "leaf", "-cert", "ca.crt", "-keyfile", "ca.key",
                          "-in", "request", "-out", f"{made}/{stem}.crt", "-startdate", begin, "-enddate", end, "-md", digest)
        (made / f"{stem}.key").chmod(0o600)
        return made

    def node(self, name: str, cluster: Optional[str] = None, **more: Any) -> pathlib.Path:
        return self.issue("node", f"URI:lightcone://{cluster or self.cluster}/node/{name},DNS:node.lightcone", "serverAuth,clientAuth", **more)

    def client(self, name: str, cluster: Optional[str] = None, **more: Any) -> pathlib.Path:
        return self.issue("client", f"URI:lightcone://{cluster or self.cluster}/user/{name}", "clientAuth", **more)

    def anonymous(self) -> pathlib.Path:
        """Returns a folder with ca.crt alone, as a client with a token has it."""
        return self._folder()


def credentials(folder: pathlib.Path) -> grpc.ChannelCredentials:
    own = [next(folder.glob(pattern), None) for pattern in ("*.key", "[nc][ol]*.crt")]
    return grpc.ssl_channel_credentials((folder / "ca.crt").read_bytes(), *(path and path.read_bytes() for path in own))


def install(source: pathlib.Path, target: pathlib.Path, cas: Optional[str] = None) -> None:
    """Copies a folder of certificates over another, with other CAs if they are given."""
    target.mkdir(exist_ok=True)
    for path in source.iterdir():
        (target / path.name).write_bytes(path.read_bytes())
        (target / path.name).chmod(0o600)
    if cas is not None:
        (target / "ca.crt").write_text(cas)


def as_secret(folder: pathlib.Path) -> pathlib.Path:
    """Renames the certificate and key as in a Kubernetes TLS secret."""
    key, = folder.glob("*.key")
    key.with_suffix(".crt").rename(folder / "tls.crt")
    key.rename(folder / "tls.key")
    return folder


def tls_dir(node: Node) -> pathlib.Path:
    return node.data.with_name(f"tls{node.number}")


def reload(node: Node, event: str = "tls.loaded") -> None:
    """Sends SIGHUP, and waits for one more line of that event."""
    before = len(lines(node, event))
    assert node.process is not None
    node.process.send_signal(signal.SIGHUP)
    wait(lambda: len(lines(node, event)) > before, 60, f"{event} at node {node.number}")


class SecureCluster(Cluster):
    """Nodes n1, n2 ... of the cluster "test". Their stubs call as root, whose folder is `root`.

    With secure=False the nodes begin in plain text, and set_tls() changes them over.
    """

    def __init__(self, count: int = 3, secure: bool = True, **more: Any) -> None:
        super().__init__(count, **more)
        self.path = pathlib.Path(self.directory.name)
        self.pki = Pki(self.path / "pki")
        self.root = self.pki.client("root")
        self._plain = [node.config.read_text() for node in self.nodes]
        for node in self.nodes:
            install(self.pki.node(f"n{node.number}"), tls_dir(node))
            if secure:
                self.set_tls(node)

    def set_tls(self, node: Node, plain_peers: bool = False) -> None:
        """Writes the settings of a node that does not run."""
        node.close()
        node.config.write_text(f"{self._plain[node.number - 1]}tls: {{dir: {tls_dir(node)}, plain_peers: {str(plain_peers).lower()}}}\n")
        node.credentials = credentials(self.root)

    def channel(self, folder: pathlib.Path, node: int = 0) -> grpc.Channel:
        """Returns a new channel with the certificates of that folder."""
        return channel(self.nodes[node].rpc, credentials(folder))
