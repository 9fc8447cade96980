# SPDX-License-Identifier: Apache-2.0
"""TLS, tokens and grants."""

from case import BATCHED, LIBRARIES, SHORT, Keyspace, for_clients, put
from cluster import cli
from secure import Pki, SecureCluster, install, tls_dir


class Secure:
    def setUp(self):
        self.cluster = self.enterContext(SecureCluster(1)).found()
        self.stored = Keyspace(self.cluster)

    def connect_with(self, folder, timeout_ms=120000, **more):
        db = self.start()
        db("connect", url=f"{self.url()}?tls={folder}", timeout_ms=timeout_ms, **more)
        return db

    def as_root(self, *words):
        return cli("--certs", str(self.cluster.root), *words, address=self.cluster.addresses).stdout.strip()

    def test_certificates_tokens_and_grants(self):
        self.as_root("grant", "add", "app", "writer", self.stored.name)
        anonymous = self.cluster.pki.anonymous()
        for count, db in enumerate((self.connect_with(self.cluster.pki.client("app")),
                                    self.connect_with(anonymous, token=self.as_root("token", "create", "app"))), 1):
            db.transact(lambda ask: ask("write", mutations=[put(b"b")]), note="why")
            self.assertEqual([it["writers"][0]["user"] for it in db("history", key=b"b")["versions"]], ["app"] * count)
            db("lock", name="lock", key=b"lock%d" % count, text="", ttl_ms=60000, wait_ms=0)
            self.assertEqual((db.increment(b"a"), db.scan(b"b"), db("backlog", topic="mails")["pending"]), (count, [(b"b", b"")], 0))
        self.fails("PERMISSION_DENIED", self.connect_with(self.cluster.pki.client("other")).get, b"a")
        self.fails("UNAUTHENTICATED", self.connect_with(anonymous).get, b"a")

    def test_creating_a_keyspace_that_exists_needs_no_admin_role(self):
        self.as_root("grant", "add", "app", "writer", self.stored.name)
        self.assertEqual(self.connect_with(self.cluster.pki.client("app"))("create_keyspace", shards=1), {"created": False})

    def test_a_node_of_another_ca_is_rejected(self):
        folder = Pki(self.cluster.path / "other").client("root")
        self.assertIn("certificate", self.fails("UNAUTHENTICATED", self.connect_with(folder, SHORT).commit, put(b"a")).message)
        self.assertEqual(self.stored.rows(), {})

    def test_new_certificates_need_no_restart(self):
        db = self.connect_with(folder := self.cluster.pki.client("root"))
        self.assertEqual(db.increment(b"a"), 1)
        node, successor = self.cluster.nodes[0], Pki(self.cluster.path / "successor")
        node.stop()
        install(successor.node("n1"), tls_dir(node))
        install(successor.client("root"), folder)
        node.start()
        self.assertEqual(db.increment(b"a"), 2)


for_clients(globals(), Secure, LIBRARIES + BATCHED)
