# SPDX-License-Identifier: Apache-2.0
"""`grant` and `token` on real processes: changes reach every node, last, and follow their keyspaces.

What a grant allows is the subject of users_test.py.
"""
import concurrent.futures
import hashlib
import json
import unittest

import grpc

from cluster import Cluster, cli, put, wait
from secure import SecureCluster, tls_dir
from stubs import pb, rpc

DAY_US = 86400 * 10**6


def ask(node, line):
    return json.loads(cli("--format", "json", *line.split(), address=node.rpc).stdout)


def scopes(node, user=""):
    return [(it["user"], it["role"], it["keyspace"], it["prefix"]) for it in ask(node, f"grant list {user}")["grants"]]


class OneNodeTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(1))
        self.cluster.found().create("orders", 1, replicas=1)
        self.node = self.cluster.nodes[0]

    def command(self, line):
        return cli(*line.split(), address=self.node.rpc)

    def test_grants_are_added_once_and_removed(self):
        self.assertRegex(self.command("grant add app writer orders --prefix eu/").stdout, r"1 +app +writer +orders +eu/ ")
        self.assertIn("already", self.command("grant add app writer orders --prefix eu/").stderr)
        again = ask(self.node, "grant add app writer orders --prefix eu/")
        self.assertEqual((again["id"], again["existed"], again["nodes_behind"]), (1, True, []))
        self.assertEqual(ask(self.node, r"grant add raw reader orders --prefix \xff\x00")["prefix_base64"], "/wA=")
        for line in ("grant add app reader *", "grant add app operator", "grant add boss admin", "token create app"):
            self.command(line)
        self.assertEqual(scopes(self.node, "app"), [("app", "writer", "orders", "eu/"), ("app", "reader", "*", ""), ("app", "operator", None, "")])
        self.assertEqual(self.command("grant remove app --id 3").stdout, "removed 1 grant and 0 tokens of app\n")
        removed = ask(self.node, "grant remove app")
        self.assertEqual((removed["grants_removed"], removed["tokens_removed"]), (2, 1))
        self.assertEqual([line.split()[1] for line in self.command("grant list").stdout.splitlines()], ["USER", "raw", "boss"])
        me = ask(self.node, "whoami")
        self.assertEqual((me["user"], me["proof"], me["role"], me["grants"]), (None, "plain", "admin", []))
        self.assertIn("does not use TLS", self.command("whoami").stdout)

    def test_wrong_lines_name_the_cause(self):
        self.command("grant add other admin")
        for line, code, text in (("grant add app boss", 2, "not one of reader, writer"), ("grant add app reader", 1, "keyspace: required"),
                                 ("grant add app admin orders", 1, "whole cluster"), ("grant add app operator --prefix a", 1, "whole cluster"),
                                 ("grant add app reader orders --prefix=", 2, "--prefix is empty"),
                                 ("grant add app reader orders --prefix " + "p" * 257, 1, "at most 256"),
                                 ("grant add app reader none", 1, 'no such keyspace "none"'), ("grant add a/b admin", 1, "letters, digits"),
                                 (f"grant add {'u' * 64} admin", 1, "1 to 63"), ("grant add root reader orders", 1, "by its certificate"),
                                 ("token create root", 1, "by its certificate"), ("grant remove app", 1, "no grant and no token"),
                                 ("grant remove app --id 1", 1, "app has no grant 1"), ("token create app --ttl 0s", 2, "--ttl"),
                                 ("token create app --ttl 90", 2, "--ttl"), ("token create app --ttl 4000d", 1, "10 years"),
                                 ("token revoke 5", 1, "no token 5"), ("token revoke lc_5_abc", 2, "only the token's number"),
                                 ("cluster settings auth=off", 1, "neither on nor log")):
            with self.subTest(line=line):
                done = cli(*line.split(), address=self.node.rpc, check=False)
                self.assertEqual(done.returncode, code, done.stderr)
                self.assertIn(text, done.stderr)
        admin = self.node.admin
        for method, request in ((admin.GrantAdd, pb.GrantAddRequest(user="app")), (admin.GrantAdd, pb.GrantAddRequest(user="app", role=260)),
                                (admin.GrantAdd, pb.GrantAddRequest(user="app", role=pb.ROLE_WRITER)),
                                (admin.GrantAdd, pb.GrantAddRequest(user="app", role=pb.ROLE_ADMIN, keyspace="*")),
                                (admin.GrantRemove, pb.GrantRemoveRequest()),
                                (admin.TokenCreate, pb.TokenCreateRequest(user="app", ttl_ms=1, never_expires=True))):
            self.assertEqual(method.future(request, timeout=30).code(), grpc.StatusCode.INVALID_ARGUMENT, request)
        self.assertEqual(scopes(self.node), [("other", "admin", None, "")])

    def test_a_token_is_shown_once_and_only_its_hash_is_kept(self):
        made = self.command("token create ci")
        self.assertRegex(made.stdout, r"\Alc_1_[0-9a-f]{64}\n\Z")
        self.assertIn("no grants yet", made.stderr)
        secret = made.stdout.strip().split("_")[2]
        forever = ask(self.node, "token create ci --ttl never")
        self.assertNotIn(secret, forever["token"])
        self.assertIsNone(forever["expires_text"])
        self.command("token create short --ttl 1ms")
        wait(lambda: [it["expired"] for it in ask(self.node, "token list")["tokens"]] == [False, False, True])
        first = ask(self.node, "token list ci")["tokens"][0]
        self.assertEqual((int(first["expires"]) - int(first["at"])) >> 12, 90 * DAY_US)
        listed = self.command("token list").stdout
        self.assertRegex(listed, r"2 +ci +valid +never .*\n +3 +short +expired ")
        self.assertEqual(self.command("token revoke 2").stdout, "token 2 of ci was revoked\n")
        self.assertEqual([it["id"] for it in ask(self.node, "token list")["tokens"]], [1, 3])
        self.node.kill()  # the log's records lie uncompressed in its write-ahead file
        kept = b"".join(path.read_bytes() for path in self.node.data.rglob("*") if path.is_file())
        self.assertTrue(hashlib.sha256(secret.encode()).digest() in kept)
        for form in (secret.encode(), bytes.fromhex(secret)):
            self.assertFalse(form in kept + self.node.log_text().encode() + listed.encode())

    def test_grants_follow_the_keyspace_and_not_its_name(self):
        def held():
            return [(it["keyspace"], it["keyspace_id"], it["keyspace_deleted"]) for it in ask(self.node, "grant list")["grants"]]
        self.command("grant add app writer orders")
        first = ask(self.node, "keyspace show orders")["id"]
        self.command("keyspace alter orders --name sales")
        self.assertEqual(held(), [("sales", first, False)])
        put(self.node, "sales", b"key", b"value")
        folder = f"{self.cluster.directory.name}/backup"
        self.command(f"backup create sales --to {folder}")
        self.command(f"backup restore {folder} --into sales --replace")
        self.assertEqual(held(), [("sales", first, False)])
        self.command(f"backup restore {folder} --into sales --replace --swap")
        swapped = ask(self.node, "keyspace show sales")["id"]
        self.assertNotEqual(swapped, first)
        self.assertEqual(held(), [("sales", swapped, False)])
        self.command("keyspace delete sales")
        self.cluster.create("sales", 1, replicas=1)
        self.assertEqual(held(), [("sales", swapped, True)])
        self.assertIn("sales (deleted)", self.command("grant list").stdout)
        self.command(f"keyspace erase sales --id {swapped}")
        self.assertEqual(held(), [])


class ClusterTest(unittest.TestCase):
    def test_changes_reach_every_node_and_outlast_restarts(self):
        with Cluster(4) as cluster:
            cluster.found()
            ids = cluster.node_ids()
            first, second, follower = ids[1], ids[2], ids[4]

            def add(number):
                request = pb.GrantAddRequest(user=f"u{number // 2}", role=pb.ROLE_READER, keyspace="*")
                answer = cluster.nodes[number % 4].admin.GrantAdd(request, timeout=30)
                for node in (node for number, node in ids.items() if number not in answer.nodes_behind):
                    self.assertEqual(len(node.admin.GrantList(pb.GrantListRequest(user=request.user), timeout=30).grants), 1)
                return answer
            with concurrent.futures.ThreadPoolExecutor(8) as pool:
                answers = list(pool.map(add, range(40)))
            self.assertEqual(sum(answer.existed for answer in answers), 20)
            self.assertTrue(any(not answer.nodes_behind for answer in answers))
            ask(follower, "token create u0")
            ask(follower, "cluster settings auth=log")

            second.kill()
            follower.kill()
            cluster.wait_until_whole()
            self.assertLessEqual({2, 4}, set(ask(first, "grant remove u0")["nodes_behind"]))
            self.assertIn("node 4 has not confirmed", cli("token", "create", "u1", address=first.rpc).stderr)
            wanted = [ask(first, line) for line in ("grant list", "token list")]
            self.assertEqual((len(wanted[0]["grants"]), len(wanted[1]["tokens"])), (19, 1))
            for node in cluster.nodes:
                if node.alive:
                    node.kill()
                node.start()
            cluster.wait_until_whole()
            for node in cluster.nodes:
                wait(lambda: [ask(node, line) for line in ("grant list", "token list")] == wanted)
                self.assertEqual(ask(node, "whoami")["auth"], "log")

    def test_whoami_and_by_name_the_caller_that_was_proved(self):
        with SecureCluster(1) as cluster:
            node = cluster.nodes[0]
            app = cluster.pki.client("app")

            def me(folder):
                answer = ask(node, f"whoami --certs {folder}")
                return answer["user"], answer["proof"], answer["role"], [it["role"] for it in answer["grants"]]
            wait(lambda: cli("whoami", "--certs", str(cluster.root), address=node.rpc, check=False).returncode == 0)
            self.assertEqual(me(cluster.root), ("root", "certificate", "admin", []))
            cluster.found()
            wait(lambda: cli("whoami", "--certs", str(app), address=node.rpc, check=False).returncode == 0)
            self.assertEqual(me(app), ("app", "certificate", None, []))
            for user in ("app", "n1"):
                request = pb.GrantAddRequest(user=user, role=pb.ROLE_ADMIN, by="claimed")
                self.assertEqual(node.admin.GrantAdd(request, timeout=30).grant.by, "root")
            self.assertEqual(me(app), ("app", "certificate", None, ["admin"]))
            self.assertRegex(cli("whoami", "--certs", str(app), address=node.rpc).stdout, r"(?s)user +app.*as granted.*app +admin")
            with cluster.channel(tls_dir(node)) as channel:
                answer = rpc.AdminStub(channel).WhoAmI(pb.WhoAmIRequest(), timeout=30)
            self.assertEqual((answer.user, answer.proof, answer.role, len(answer.grants)), ("n1", "node certificate", pb.ROLE_OPERATOR, 0))
            made = ask(node, f"token create app --certs {app}")
            with cluster.channel(cluster.pki.anonymous()) as channel:
                answer = rpc.AdminStub(channel).WhoAmI(pb.WhoAmIRequest(), timeout=30, metadata=[("authorization", f"Bearer {made['token']}")])
            self.assertEqual((answer.user, answer.proof, answer.token.id, answer.token.by, len(answer.grants)), ("app", "token", 1, "app", 1))


if __name__ == "__main__":
    unittest.main()
