#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Certificates, tokens, grants and the audit log on both etcd ports."""
import pathlib
import re
import socket
import ssl
import unittest
from typing import Any

import grpc

from cluster import pb, rpc, wait
from etcd_client import DEADLINE, Client, prefix
from etcd_servers import SecureEtcdCluster, etcdctl
from json_client import JsonClient, b64, next_chunk
from log_lines import line, lines
from scrape import series
from secure import Pki, credentials, install, reload

DENIED = (7, "etcdserver: permission denied")
INVALID_TOKEN = (16, "etcdserver: invalid auth token")
OK = (0, "")


def outcome(call: Any) -> tuple[int, str]:
    return call.code().value[0], call.details() or ""


class AccessCase(unittest.TestCase):
    cluster: SecureEtcdCluster

    def clients(self, certs: pathlib.Path, token: str = "") -> tuple[Client, JsonClient]:
        client = self.enterContext(Client(self.cluster.endpoints[0], credentials(certs)))
        http = self.enterContext(JsonClient(self.cluster.http_endpoints[0], certs))
        if token:
            client.metadata, http.headers = [("token", token)], {"Authorization": token}
        return client, http

    def put(self, certs: pathlib.Path, key: bytes, token: str = "") -> tuple[int, str]:
        """Returns the outcome, which must be the same on both ports."""
        client, http = self.clients(certs, token)
        answer = http.ask("kv/put", {"key": b64(key)})[1]
        result = outcome(client.future("Put", key=key))
        self.assertEqual((answer.get("code", 0), answer.get("message", "")), result)
        return result

    def user(self, name: str) -> str:
        """Lets the user write under its name, and returns a token."""
        self.cluster.lightcone("grant", "add", name, "writer", "etcd", "--prefix", f"{name}/")
        return str(re.findall(r"lc_\w+", self.cluster.lightcone("token", "create", name).stdout)[0])


class LostAuditTest(AccessCase):
    def test_an_audited_client_is_sent_to_another_node(self) -> None:
        self.cluster = SecureEtcdCluster(1, extra="audit: {file: /dev/full}")
        self.enterContext(self.cluster).serve()
        self.cluster.lightcone("grant", "add", "aud", "writer", "etcd", "--audit")
        certs = self.cluster.pki.client("aud")
        self.assertEqual(self.put(certs, b"key")[0], grpc.StatusCode.UNAVAILABLE.value[0])
        self.assertEqual(self.cluster.clients[0].Range(key=b"key").count, 0)


class GrantTest(AccessCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = SecureEtcdCluster(1)
        cls.enterClassContext(cls.cluster).serve()

    def test_prefix_grants(self) -> None:
        token, certs, anonymous = self.user("ann"), self.cluster.pki.client("ann"), self.cluster.pki.anonymous()
        for folder, secret in ((certs, ""), (anonymous, token), (anonymous, f"Bearer {token}"), (self.cluster.root, token)):
            self.assertEqual((self.put(folder, b"ann/1", secret), self.put(folder, b"bob/1", secret)), (OK, DENIED))
        line(self.cluster.nodes[0], "audit.refused", user="ann", method="etcd.KV.Put", keyspace="etcd", reason="needs_writer")
        client = self.clients(certs)[0]
        self.assertEqual(client.Range(**prefix(b"ann/")).count, 1)
        self.assertEqual(outcome(client.future("Range", key=b"ann/", range_end=b"\0")), DENIED)
        self.assertEqual(outcome(client.future("Compact", revision=1)), DENIED)

    def test_an_audited_grant(self) -> None:
        def recorded() -> list[tuple[str, str]]:
            return [(it["method"], it["use"]) for it in lines(self.cluster.nodes[0], "audit.access", user="aud", keyspace="etcd")]
        self.user("aud")
        certs = self.cluster.pki.client("aud")
        client = self.clients(certs)[0]
        early = self.enterContext(client.watch(key=b"aud/1"))
        self.assertTrue(early.receive().created)
        self.cluster.lightcone("grant", "add", "aud", "writer", "etcd", "--prefix", "aud/", "--audit")
        watch = self.enterContext(client.watch(key=b"aud/1"))
        self.assertTrue(watch.receive().created)
        self.assertEqual(self.put(certs, b"aud/1"), OK)
        self.assertEqual((len(watch.events(2)), client.Range(**prefix(b"aud/")).count), (2, 1))
        self.assertEqual(recorded(), [("etcd.Watch.Watch", "read"), *[("etcd.KV.Put", "write")] * 2, ("etcd.KV.Range", "read")])
        with self.assertRaises(grpc.RpcError) as ended:
            early.receive()
        self.assertEqual(ended.exception.code(), grpc.StatusCode.UNAVAILABLE)

    def test_a_grant_on_another_keyspace_allows_no_lease(self) -> None:
        self.cluster.create("other", shards=1, replicas=1)
        self.cluster.lightcone("grant", "add", "eve", "writer", "other")
        self.assertEqual(outcome(self.clients(self.cluster.pki.client("eve"))[0].future("LeaseGrant", TTL=60)), DENIED)

    def test_a_reader_changes_no_lease(self) -> None:
        self.user("wes")
        self.cluster.lightcone("grant", "add", "rae", "reader", "etcd")
        writer, (reader, http) = self.clients(self.cluster.pki.client("wes"))[0], self.clients(self.cluster.pki.client("rae"))
        lease = writer.LeaseGrant(TTL=600).ID
        self.assertEqual(outcome(reader.future("LeaseGrant", TTL=60)), DENIED)
        self.assertEqual(outcome(reader.future("LeaseRevoke", ID=lease)), DENIED)
        self.assertIn(DENIED[1], str(http.ask("lease/keepalive", {"ID": str(lease)})))
        self.assertEqual(reader.LeaseTimeToLive(ID=lease).grantedTTL, 600)
        writer.LeaseRevoke(ID=lease)

    def test_login(self) -> None:
        token, anonymous = self.user("bob"), self.cluster.pki.anonymous()
        client, http = self.clients(anonymous)
        self.assertTrue(client.AuthStatus().enabled)
        self.assertEqual(http.call("cluster/member/list")["members"][0]["clientURLs"], [f"https://{self.cluster.http_endpoints[0]}"])
        self.assertEqual(http.call("auth/authenticate", name="bob", password=token)["token"], token)
        for name, password in (("ann", token), ("bob", token[:-1]), ("", "")):
            self.assertEqual(outcome(client.future("Authenticate", name=name, password=password)),
                             (3, "etcdserver: authentication failed, invalid user ID or password"))
        line(self.cluster.nodes[0], "audit.refused", method="etcd.Auth.Authenticate", reason="wrong_token")
        self.assertEqual(self.put(anonymous, b"bob/1"), (3, "etcdserver: user name is empty"))
        self.assertEqual(self.put(anonymous, b"bob/1", token[:-1]), INVALID_TOKEN)
        self.assertNotIn(token[-30:-1], self.cluster.nodes[0].log_text())

    def test_revocation_ends_streams(self) -> None:
        token = self.user("cat")
        client, http = self.clients(self.cluster.pki.client("cat"))
        busy = self.enterContext(client.watch(key=b"cat/1"))
        idle = self.enterContext(self.clients(self.cluster.pki.anonymous(), token)[0].watch(key=b"cat/2"))
        response = http.open("watch", {"create_request": {"key": b64(b"cat/1")}})
        self.assertTrue(busy.receive().created and idle.receive().created and next_chunk(response)["result"]["created"])
        client.Put(key=b"cat/1", value=bytes(1 << 20))
        self.assertEqual(b64(busy.events(1)[0].kv.value), next_chunk(response)["result"]["events"][0]["kv"]["value"])
        self.cluster.lightcone("grant", "remove", "cat")
        self.cluster.clients[0].Put(key=b"cat/1")
        self.assertRaises(grpc.RpcError, busy.receive)
        self.assertEqual((outcome(busy.call), outcome(idle.call)), (DENIED, INVALID_TOKEN))
        self.assertEqual(next_chunk(response)["error"]["message"], DENIED[1])

    def test_no_port_resumes_a_session(self) -> None:
        """Resuming would skip the check of a certificate that has expired since."""
        root = self.cluster.root
        for address in (self.cluster.nodes[0].rpc, self.cluster.endpoints[0], self.cluster.http_endpoints[0]):
            host, port = address.rsplit(":", 1)
            for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
                context, session = ssl.create_default_context(cafile=root / "ca.crt"), None
                context.load_cert_chain(root / "client.crt", root / "client.key")
                context.set_alpn_protocols(["h2", "http/1.1"])
                context.maximum_version = version
                for _ in range(2):
                    plain = socket.create_connection((host, int(port)), DEADLINE)
                    tls = self.enterContext(context.wrap_socket(plain, server_hostname="node.lightcone", session=session))
                    if tls.selected_alpn_protocol() != "h2":
                        tls.sendall(b"GET /version HTTP/1.1\r\nHost: node\r\n\r\n")
                    self.assertTrue(tls.recv(1))  # Tickets arrive before any data.
                    session = tls.session
                self.assertEqual(tls.session_reused, False, (address, version))

    def test_the_json_thread_sleeps_during_a_slow_handshake(self) -> None:
        thread, = (it for it in pathlib.Path(f"/proc/{self.cluster.nodes[0].process.pid}/task").iterdir()
                   if (it / "comm").read_text() == "etcd-json\n")

        def sleeps() -> int:
            return int(re.findall(r"\nvoluntary_ctxt_switches:\s+(\d+)", (thread / "status").read_text())[0])
        hello = ssl.MemoryBIO()
        self.assertRaises(ssl.SSLWantReadError, ssl.create_default_context().wrap_bio(ssl.MemoryBIO(), hello, server_hostname="node").do_handshake)
        host, port = self.cluster.http_endpoints[0].rsplit(":", 1)
        with socket.create_connection((host, int(port)), DEADLINE) as slow:
            slow.sendall(hello.read(10))
            before = sleeps()
            wait(lambda: sleeps() > before + 4, DEADLINE)
            slow.sendall(hello.read())
            self.assertTrue(slow.recv(1), "the thread slept only after it had closed the connection")

    def test_invalid_certificates(self) -> None:
        pki = self.cluster.pki
        foreign = Pki(self.cluster.path / "foreign").client("root")
        (foreign / "ca.crt").write_text(pki.ca)
        for certs in (foreign, pki.client("root", days=(-3, -1)), pki.issue("client", "URI:lightcone://test/user/root", "serverAuth")):
            self.assertEqual(self.clients(certs)[1].ask("kv/put", {"key": b64(b"a")})[0], 401)
        self.user("leaf")  # the common name of all these certificates, which counts only with etcd.tls_dir
        for certs in (pki.client("root", cluster="other"), pki.issue("client", "DNS:app", "clientAuth")):
            self.assertIn("does not identify a user", self.put(certs, b"leaf/1")[1])


class OwnCertificatesTest(AccessCase):
    def test_common_names_and_reload(self) -> None:
        self.cluster = cluster = SecureEtcdCluster(1, http=True)
        node, folder = cluster.nodes[0], cluster.path / "etcd"
        old, new = Pki(cluster.path / "old"), Pki(cluster.path / "new")
        server = ("node", "DNS:node.lightcone,IP:127.0.0.1", "serverAuth")
        install(old.issue(*server), folder)
        node.config.write_text(f"{node.config.read_text()}etcd: {{tls_dir: {folder}}}\n")
        self.enterContext(cluster).found(deadline=DEADLINE)
        cluster.create("etcd", shards=1, replicas=1, etcd=True)
        token, certs = self.user("leaf"), old.issue("client", "DNS:app", "clientAuth")
        self.assertEqual((self.put(certs, b"leaf/1"), self.put(certs, b"other")), (OK, DENIED))
        etcdctl([f"https://{cluster.endpoints[0]}"], f"--cacert={certs}/ca.crt", f"--user=leaf:{token}", "put", "leaf/2", "v")
        self.assertIn('certificate_expiry_timestamp_seconds{certificate="etcd"}', series(node))

        install(old.client("root"), cluster.path / "native", cas=cluster.pki.ca)
        with cluster.channel(cluster.path / "native") as channel, self.assertRaises(grpc.RpcError):
            rpc.AdminStub(channel).WhoAmI(pb.WhoAmIRequest(), timeout=DEADLINE)

        kept = self.clients(certs)[1]
        (folder / "node.crt").write_text("damaged")
        reload(node, "tls.reload.refused")
        wait(lambda: kept.ask("/health", verb="GET")[0] == 200, DEADLINE)
        install(new.issue(*server), folder)
        reload(node)
        self.assertEqual(self.put(new.issue("client", "DNS:app", "clientAuth"), b"leaf/1"), OK)
        self.assertEqual(kept.ask("kv/put", {"key": b64(b"leaf/1")})[0], 401)
        self.assertRaises(ssl.SSLError, kept.ask, "/health")
        self.assertEqual(node.stop(), 0)


if __name__ == "__main__":
    unittest.main()
