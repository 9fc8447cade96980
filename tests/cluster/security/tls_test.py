# SPDX-License-Identifier: Apache-2.0
"""TLS at both ports of real nodes: wrong files, wrong peers, reloads, the change-over and the exchange of the CA."""
import contextlib
import itertools
import os
import pathlib
import re
import socket
import ssl
import subprocess
import tempfile
import time
import unittest

import grpc

from cluster import LIGHTCONED, Cluster, channel, free_ports, get, put, run_daemon, wait
from load import Load
from log_lines import line, lines
from scrape import series
from secure import Pki, SecureCluster, credentials, install, reload, tls_dir
from stubs import pb, rpc

# Gives localhost two addresses, and holds the start of one handshake from when HOLD appears until HELD is deleted.
HOLD_HANDSHAKE = """
#include <dlfcn.h>
#include <netdb.h>
#include <openssl/ssl.h>
#include <string.h>
#include <unistd.h>
#define REAL(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))
static SSL_CTX *_Atomic held;
int getaddrinfo(const char *host, const char *port, const struct addrinfo *hints, struct addrinfo **out) {
    if (!host || strcmp(host, "localhost")) return REAL(getaddrinfo)(host, port, hints, out);
    return getaddrinfo("127.0.0.1", port, hints, out) ?: getaddrinfo("127.0.0.2", port, hints, &(*out)->ai_next);
}
SSL *SSL_new(SSL_CTX *context) {
    if (rename(HOLD, HELD) == 0) {
        for (held = context; access(HELD, F_OK) == 0;) usleep(10000);
        held = NULL;
    }
    return REAL(SSL_new)(context);
}
void SSL_CTX_free(SSL_CTX *context) {
    if (context && context == held) abort();
    REAL(SSL_CTX_free)(context);
}
"""


def connect(address):
    host, port = address.rsplit(":", 1)
    return socket.create_connection((host, int(port)), timeout=20)


def context(folder=None):
    made = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    made.check_hostname, made.verify_mode = False, ssl.CERT_NONE
    for key in folder.glob("*.key") if folder else ():
        made.load_cert_chain(key.with_suffix(".crt"), key)
    return made


def served(address):
    with connect(address) as raw, contextlib.closing(context_with_h2().wrap_socket(raw)) as sealed:
        return ssl.DER_cert_to_PEM_cert(sealed.getpeercert(binary_form=True))


def context_with_h2():
    made = context()
    made.set_alpn_protocols(["h2"])
    return made


def status_code(made):
    with made:
        try:
            rpc.AdminStub(made).NodeList(pb.NodeListRequest(), timeout=20)
        except grpc.RpcError as error:
            return error.code()
    return grpc.StatusCode.OK


class FilesTest(unittest.TestCase):
    def setUp(self):
        self.path = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.pki = Pki(self.path / "pki")

    def refused(self, *sets):
        peer, client = free_ports(2)
        sets = [f"data_dir={self.path}/data", f"listen.peer=127.0.0.1:{peer}", f"listen.rpc=127.0.0.1:{client}", *sets]
        done = run_daemon(*(word for item in sets for word in ("--set", item)), timeout=60)
        self.assertEqual(done.returncode, 1, done.stderr)
        return done.stderr

    def changed(self, name, change):
        folder = self.pki.node("n1")
        change(folder / name)
        return folder

    def test_a_node_does_not_start_with_wrong_files_and_says_why(self):
        other = Pki(self.path / "other")
        both = "serverAuth,clientAuth"
        cases = {
            "cannot be opened as a folder": self.path / "nothing",
            "node.crt cannot be opened": self.pki.client("root"),
            "ca.crt cannot be opened": self.changed("ca.crt", pathlib.Path.unlink),
            "ca.crt holds no certificate": self.changed("ca.crt", lambda path: path.write_text("")),
            "node.crt is damaged or cut short": self.changed("node.crt", lambda path: path.write_text(path.read_text()[:300])),
            "node.key holds no private key": self.changed("node.key", lambda path: path.write_text(self.pki.ca)),
            "node.key is open to other users": self.changed("node.key", lambda path: path.chmod(0o644)),
            "node.key is not the key of node.crt": self.changed("node.key", lambda path: path.write_text((other.folder / "ca.key").read_text())),
            "no CA in ca.crt has signed node.crt": self.changed("ca.crt", lambda path: path.write_text(other.ca)),
            "node.crt expired at .*; this clock shows": self.pki.node("n1", days=(-9, -1)),
            "node.crt is not valid before": self.pki.node("n1", days=(1, 9)),
            "certificate of the user app": self.pki.issue("node", "URI:lightcone://test/user/app", both),
            "needs exactly one URI": self.pki.issue("node", "URI:lightcone://test/node/a,URI:lightcone://test/node/b", both),
            "lacks the DNS name node.lightcone": self.pki.issue("node", "URI:lightcone://test/node/n1", both),
            "lacks a key usage": self.pki.issue("node", "URI:lightcone://test/node/n1,DNS:node.lightcone", "clientAuth"),
        }
        for reason, folder in cases.items():
            with self.subTest(reason):
                self.assertRegex(self.refused(f"tls.dir={folder}"), f"tls.dir: {folder}: .*{reason}")
        self.assertFalse((self.path / "data").exists())

    def test_plain_peers_are_not_safe_beyond_the_loopback(self):
        wide = ["listen.peer=0.0.0.0:0", "advertise.peer=127.0.0.1:1"]
        self.assertIn("needs insecure", self.refused(*wide, f"tls.dir={self.pki.node('n1')}", "tls.plain_peers=true"))
        self.assertIn("tls.plain_peers: needs tls.dir", self.refused("tls.plain_peers=true"))

    def test_a_vulnerable_grpc_serves_a_network_only_on_request_or_after_an_upgrade(self):
        isolated = ["unshare", "--net", "--map-root-user", "sh", "-ec", 'ip link set lo up; exec "$@"', "-"]
        if subprocess.run([*isolated, "true"], capture_output=True, check=False).returncode != 0:
            self.skipTest("network namespaces are unavailable")
        is_vulnerable = int(re.findall(r"libgrpc\.so\.(\d+)", subprocess.check_output(["ldd", LIGHTCONED], text=True))[0]) < 37
        wide = ["listen.rpc=0.0.0.0:7401", "advertise.rpc=127.0.0.1:7401"]
        etcd = ["listen.etcd=0.0.0.0:2379", "advertise.etcd=127.0.0.1:2379"]

        def start(*sets, data=self.path / "data"):
            words = [f"--set={item}" for item in (f"data_dir={data}", f"tls.dir={self.pki.node('n1')}", *sets)]
            with subprocess.Popen([*isolated, LIGHTCONED, *words], stderr=subprocess.PIPE, text=True) as process:
                text = "".join(itertools.takewhile(lambda it: "daemon.rpc.listening" not in it, process.stderr))
                process.terminate()
            return "refuses" if "set allow_vulnerable_grpc" in text else "warns" if "daemon.grpc_vulnerable" in text else text and "starts"

        def member(version):
            cluster = self.enterContext(Cluster(1, extra=f"dev_max_cluster_version: {version}")).found()
            cluster.nodes[0].stop()
            return cluster.nodes[0].data
        self.assertEqual([start(), start(*wide), start(*etcd), start(*wide, data=member(14)), start(*wide, "allow_vulnerable_grpc=true"),
                          start(*wide, data=member(13))], ["starts", *["refuses"] * 3, *["warns"] * 2] if is_vulnerable else ["starts"] * 6)

    def test_a_wrong_setting_on_the_command_line_is_named(self):
        for item, reason in (("tls", "is not KEY=VALUE"), ("tls.folder=x", 'unknown key "tls.folder"'), ("join=a:1,b", '--set join: "b"'),
                             ("limits.cache_mb=1", "--set limits.cache_mb: 1 is out of range")):
            self.assertIn(reason, self.refused(item))


class AddressesTest(unittest.TestCase):
    def test_a_reload_spares_a_handshake_at_another_address(self) -> None:
        cluster = SecureCluster(1, extra="  pollers: 2", http=True)
        node, = cluster.nodes
        shim, hold, held = (cluster.path / name for name in ("shim.so", "hold", "held"))
        subprocess.run([os.environ.get("CC", "gcc"), "-D_GNU_SOURCE", f'-DHOLD="{hold}"', f'-DHELD="{held}"', "-shared", "-fPIC", "-o", shim,
                        "-x", "c", "-"], input=HOLD_HANDSHAKE, text=True, check=True)
        node.environment = {"LD_PRELOAD": str(shim)}
        node.config.write_text(node.config.read_text().replace(node.rpc, "localhost:0"))
        with cluster:
            wait(lambda: len(lines(node, "daemon.rpc.listening")) == 2)
            first, second = (item["address"] for item in lines(node, "daemon.rpc.listening"))
            self.assertEqual(first.split(":")[1], second.split(":")[1])
            self.assertEqual(served(first), served(second))
            install(cluster.pki.node("n1"), tls_dir(node))
            renewed = (tls_dir(node) / "node.crt").read_text()
            hold.touch()
            with connect(first):
                wait(held.exists)
                reload(node)
                self.assertEqual(served(second), renewed)
                held.unlink()
                self.assertEqual(served(first), renewed)


class HandshakesTest(unittest.TestCase):
    def test_only_failures_at_the_client_port_count_and_grpc_logs_none(self) -> None:
        cluster = self.enterContext(SecureCluster(1, http=True)).found()
        node, = cluster.nodes
        for address, data in (node.rpc, b""), (node.rpc, b"\x16\3\1"), (node.peer, b"\x16\3\1\0\4junk"), (node.rpc, b"not TLS at all"):
            with connect(address) as raw, contextlib.suppress(ConnectionError):
                raw.sendall(data)
                raw.shutdown(socket.SHUT_WR)
                raw.recv(100)
        served(node.rpc)
        expired = context(cluster.pki.client("root", days=(-9, -1)))
        expired.set_alpn_protocols(["h2"])
        with connect(node.rpc) as raw, contextlib.suppress(OSError), expired.wrap_socket(raw) as sealed:
            sealed.recv(1)
        wait(lambda: series(node)['rpc_refused_total{reason="tls"}'] >= 2)
        self.assertEqual(status_code(cluster.channel(cluster.root)), grpc.StatusCode.OK)
        self.assertEqual(series(node)['rpc_refused_total{reason="tls"}'], 2)
        self.assertEqual([text for text in node.log_text().splitlines() if not text.startswith("ts=")], [])

    def test_a_reload_replaces_the_key_the_chain_and_the_names_of_the_cas(self) -> None:
        cluster = SecureCluster(1)
        node, = cluster.nodes
        issuer, other = Pki(cluster.path / "issuer", parent=cluster.pki), Pki(cluster.path / "other")
        install(issuer.node("n1"), tls_dir(node), cas=cluster.pki.ca)
        (tls_dir(node) / "node.crt").write_text((tls_dir(node) / "node.crt").read_text() + issuer.ca)

        def check(chain: str, ca: pathlib.Path) -> None:
            seen = subprocess.run(["openssl", "s_client", "-showcerts", "-alpn", "h2", "-connect", node.rpc], input=b"", capture_output=True,
                                  timeout=60, check=False).stdout.decode(errors="replace")
            self.assertEqual("".join(re.findall(r"(?s)-----BEGIN.*?-----END CERTIFICATE-----\n", seen)), chain)
            name = subprocess.check_output(["openssl", "x509", "-noout", "-subject", "-in", ca], text=True).removeprefix("subject=")
            self.assertIn(f"CA names\n{name}Requested", seen)
        with cluster:
            line(node, "daemon.rpc.listening")
            check((tls_dir(node) / "node.crt").read_text(), tls_dir(node) / "ca.crt")
            install(other.node("n1", key=["-newkey", "rsa:2048", "-nodes"]), tls_dir(node))
            reload(node)
            check((tls_dir(node) / "node.crt").read_text() + other.ca, tls_dir(node) / "ca.crt")


class PortsTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(SecureCluster(3, http=True)).found().create("k")
        cls.pki, cls.node = cls.cluster.pki, cls.cluster.nodes[0]
        cls.other = Pki(cls.cluster.path / "other")

    def foreign(self, folder):
        (folder / "ca.crt").write_text(self.pki.ca)
        return folder

    def test_the_peer_port_has_a_refusal_for_each_wrong_certificate(self):
        cases = [("NO_CERTIFICATE", None), ("EXPIRED", self.pki.node("n9", days=(-9, -1))), ("NOT_YET_VALID", self.pki.node("n9", days=(1, 9))),
                 ("UNKNOWN_CA", self.other.node("n9")), ("OTHER_CLUSTER", self.pki.node("n9", "else")), ("NOT_A_NODE", self.pki.client("root"))]
        for reason, folder in cases:
            with self.subTest(reason), connect(self.node.peer) as raw:
                with self.assertRaisesRegex(ssl.SSLError, "alert"), context(folder).wrap_socket(raw) as sealed:
                    sealed.recv(1)
                line(self.node, "tls.peer.refused", reason=reason)
                wait(lambda reason=reason: series(self.node)[f'peer_refused_total{{reason="{reason}"}}'] == 1)

    def test_the_peer_port_speaks_only_tls_1_3(self):
        made = context(self.pki.node("n9"))
        with connect(self.node.peer) as raw, made.wrap_socket(raw) as sealed:
            self.assertEqual(sealed.version(), "TLSv1.3")
        made.maximum_version = ssl.TLSVersion.TLSv1_2
        with connect(self.node.peer) as raw, self.assertRaisesRegex(ssl.SSLError, "protocol version"):
            made.wrap_socket(raw)

    def test_the_client_port_refuses_each_wrong_certificate(self):
        code = grpc.StatusCode
        cases = [("root", self.cluster.root, code.OK), ("a node", self.pki.node("n9"), code.OK),
                 ("none", self.pki.anonymous(), code.UNAUTHENTICATED), ("other cluster", self.pki.client("root", "else"), code.UNAUTHENTICATED),
                 ("no name", self.pki.issue("client", "DNS:root", "clientAuth"), code.UNAUTHENTICATED),
                 ("two names", self.pki.issue("client", "URI:lightcone://test/user/root,URI:lightcone://test/user/b", "clientAuth"),
                  code.UNAUTHENTICATED),
                 ("no grant", self.pki.client("app"), code.PERMISSION_DENIED),
                 ("expired", self.pki.client("root", days=(-9, -1)), code.UNAVAILABLE),
                 ("future", self.pki.client("root", days=(1, 9)), code.UNAVAILABLE),
                 ("other CA", self.foreign(self.other.client("root")), code.UNAVAILABLE)]
        for name, folder, expected in cases:
            with self.subTest(name):
                self.assertEqual(status_code(self.cluster.channel(folder)), expected)
        self.assertEqual(status_code(channel(self.node.rpc)), code.UNAVAILABLE)
        self.assertGreaterEqual(series(self.node)['rpc_refused_total{reason="tls"}'], 4)

    def test_a_node_with_another_name_or_without_tls_is_refused(self):
        node = self.cluster.nodes[2]
        own, config = self.cluster.path / "own", node.config.read_text()
        install(tls_dir(node), own)
        node.stop()
        try:
            install(self.pki.node("n2"), tls_dir(node))
            node.start()
            line(node, "transport.refused_by_peer", reason="CERTIFICATE")
            node.stop()
            node.config.write_text(config[:config.index("tls:")])
            node.start()
            line(node, "transport.refused_by_peer", reason="PLAIN")
            for other in self.cluster.nodes[:2]:
                self.assertEqual({item["boot"] for item in lines(other, "transport.connected")}, {"1"})
        finally:
            node.close()
            install(own, tls_dir(node))
            node.config.write_text(config)
            node.start()
            self.cluster.wait_until_whole()

    def test_a_reload_takes_good_files_only(self):
        first = served(self.node.rpc)
        for folder, reason in ((self.pki.node("n2"), "but this node is lightcone://test/node/n1"), (self.pki.node("n1", days=(-9, -1)), "expired")):
            install(folder, tls_dir(self.node))
            reload(self.node, "tls.reload.refused")
            self.assertIn(reason, line(self.node, "tls.reload.refused")["reason"])
            self.assertEqual(served(self.node.rpc), first)
        wait(lambda: series(self.node)['health_problems{check="reload"}'] == 1, 10, "a finding")
        install(self.pki.node("n1"), tls_dir(self.node))
        wait(lambda: series(self.node)['health_problems{check="reload"}'] == 0, 20, "a retry without a signal")
        for days, level in ((20, "warn"), (3, "error")):
            folder = self.pki.node("n1", days=(-1, days))
            install(folder, tls_dir(self.node))
            reload(self.node)
            self.assertEqual(served(self.node.rpc), (folder / "node.crt").read_text())
            line(self.node, "tls.expires", certificate="node", level=level)
            end = series(self.node)['certificate_expiry_timestamp_seconds{certificate="node"}']
            self.assertAlmostEqual((end - time.time()) / 86400, days, places=1)

    def test_half_handshakes_get_their_turns_and_no_more(self):
        outgoing = ssl.MemoryBIO()
        with self.assertRaises(ssl.SSLWantReadError):
            context().wrap_bio(ssl.MemoryBIO(), outgoing).do_handshake()
        hello, answered, began = outgoing.read(), 0, time.monotonic()
        for _ in range(8):
            with contextlib.ExitStack() as stack:
                batch = [stack.enter_context(connect(self.node.peer)) for _ in range(30)]
                for raw in batch:
                    raw.sendall(hello)
                put(self.node, "k", b"during", b"handshakes")
                answered += sum(raw.recv(1) == b"\x16" for raw in batch)
        self.assertEqual(answered, 240)
        self.assertLessEqual(answered, 66 + 50 * (time.monotonic() - began))


class ChangeTest(unittest.TestCase):
    def test_a_running_cluster_changes_over(self):
        with SecureCluster(3, secure=False) as cluster:
            cluster.found().create("k")
            step = 0
            for plain_peers in (True, False):
                for node in cluster.nodes:
                    node.stop()
                    cluster.set_tls(node, plain_peers)
                    node.start()
                    cluster.wait_until_whole()
                    for writer in cluster.nodes:
                        step += 1
                        put(writer, "k", b"key", b"%d" % step, timeout=30)
                        self.assertEqual(get(node, "k", b"key", timeout=30), b"%d" % step)
            line(cluster.nodes[0], "tls.plain_peers")

    def test_the_ca_is_exchanged_under_load(self):
        with SecureCluster(3) as cluster:
            cluster.found().create("k")
            new = Pki(cluster.path / "new")
            both = cluster.pki.ca + new.ca
            root = new.client("root")
            for node in cluster.nodes:
                (tls_dir(node) / "ca.crt").write_text(both)
                reload(node)
            for folder in (root, cluster.root):
                (folder / "ca.crt").write_text(both)
            for node in cluster.nodes:
                node.credentials = credentials(root)
            with Load(cluster, "k") as load:
                for node in cluster.nodes:
                    install(new.node(f"n{node.number}"), tls_dir(node), both)
                    reload(node)
                    load.wait_for_progress()
                self.assertFalse([item for node in cluster.nodes for item in lines(node, "transport.disconnected", direction="in")
                                  if "ca.crt" in item["reason"]])
                for node in cluster.nodes:
                    (tls_dir(node) / "ca.crt").write_text(new.ca)
                    reload(node)

                def closed():
                    return sum(len(lines(node, "transport.disconnected", reason="its CA is no longer in ca.crt")) for node in cluster.nodes)
                wait(lambda: closed() >= 6, 60, "the end of all six connections of the old CA")
                load.wait_for_progress()
            load.check(cluster, 0)
            self.assertEqual(status_code(cluster.channel(cluster.root)), grpc.StatusCode.UNAVAILABLE)
            self.assertEqual(status_code(cluster.channel(root)), grpc.StatusCode.OK)


if __name__ == "__main__":
    unittest.main()
