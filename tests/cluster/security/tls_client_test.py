#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The command and liblightcone (visit.c) over TLS: each mistake names its cause, and running clients follow changes."""
import contextlib
import json
import os
import pathlib
import select
import shutil
import socketserver
import ssl
import subprocess
import tempfile
import threading
import time
import unittest

from cluster import LIGHTCONE, LIGHTCONED, ROOT, wait
from ports import dev_port
from secure import DAY, Pki, SecureCluster, install, tls_dir

VISIT = os.environ.get("VISIT", str(ROOT / "bazel-bin/tests/cluster/security/visit"))
# Requests get far more time than the test waits for them: an error that comes only at the deadline fails.
PATIENCE_S, TIMEOUT_MS = 60, "600000"
VERBS = ("put", "get", "run", "once", "scan", "watch")


def environment(**more):
    return {key: value for key, value in os.environ.items() if not key.startswith("LIGHTCONE")} | {k: str(v) for k, v in more.items()}


def command(*words, stdin=None, **variables):
    return subprocess.run([LIGHTCONE, *map(str, words)], env=environment(**variables), input=stdin, capture_output=True, text=True,
                          timeout=PATIENCE_S, check=False)


@contextlib.contextmanager
def running(*words, **variables):
    with subprocess.Popen(list(map(str, words)), env=environment(**variables), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


class Visit:
    def __init__(self, process):
        self.process = process
        self.connected = self.line()

    def line(self):
        assert select.select([self.process.stdout], [], [], PATIENCE_S)[0], "visit does not answer"
        return self.process.stdout.readline()

    def __call__(self, verb, key="k"):
        print(verb, key, file=self.process.stdin, flush=True)
        return self.line()


@contextlib.contextmanager
def visit(node, *credentials, mode="batch", keyspace="t", **variables):
    with running(VISIT, node.rpc, keyspace, mode, *credentials, **variables) as process:
        yield Visit(process)


@contextlib.contextmanager
def impostor(folder):
    """Yields the address of a server that shows the folder's node.crt, with which a real node would not start."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(folder / "node.crt", folder / "node.key")
    context.set_alpn_protocols(["h2"])

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            with contextlib.suppress(OSError):
                context.wrap_socket(self.request, server_side=True).close()
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        try:
            yield f"127.0.0.1:{server.server_address[1]}"
        finally:
            server.shutdown()


class Case(unittest.TestCase):
    def passes(self, *words, **more):
        done = command(*words, **more)
        self.assertEqual(done.returncode, 0, (words, done.stderr))
        return done.stdout

    def fails(self, text, *words, code=1, **more):
        done = command(*words, **more)
        self.assertEqual(done.returncode, code, (words, done.stdout, done.stderr))
        self.assertIn(text, done.stderr)
        return done.stderr

    def works(self, client, verbs=VERBS):
        self.assertRegex(client.connected, "^OK")
        for verb in verbs:
            self.assertRegex(client(verb), "^OK", verb)


class OneNodeTest(Case):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(SecureCluster(1)).found().create("t", replicas=1).create("other", replicas=1)
        cls.node, cls.pki = cls.cluster.nodes[0], cls.cluster.pki
        cls.at = ("--address", cls.node.rpc, "--timeout", TIMEOUT_MS)
        cls.root = (*cls.at, "--certs", cls.cluster.root)

    def token(self, user):
        self.passes(*self.root, "grant", "add", user, "writer", "t")
        return next(word for word in self.passes(*self.root, "token", "create", user).split() if word.startswith("lc_"))

    def test_option_and_variable_reach_every_kind_of_connection(self):
        for words in (["kv", "put", "t", "k", "v"], ["cluster", "status", "--wait-healthy"], ["txn", "list"], ["op", "list"]):
            self.passes(*self.root, *words, LIGHTCONE_CERTS="no-such-folder")
            self.passes(*self.at, *words, LIGHTCONE_CERTS=self.cluster.root)
        self.assertIn(self.node.rpc, self.passes(*self.root, "shell", "t", stdin="put a 1\nnode list\n"))
        for mode in ("batch", "unary"):
            with visit(self.node, mode=mode, LIGHTCONE_CERTS=self.cluster.root) as client:
                self.works(client)

    def test_each_wrong_folder_has_its_own_message(self):
        foreign = Pki(self.cluster.path / "foreign")
        stranger, open_key = foreign.client("root"), self.pki.client("root")
        (stranger / "ca.crt").write_text(foreign.ca + self.pki.ca)
        (open_key / "client.key").chmod(0o644)
        for folder, text in ((foreign.client("root"), "not signed by any CA in ca.crt"), (foreign.anonymous(), "not signed by any CA in ca.crt"),
                             (stranger, "rejected your certificate"), (self.pki.client("root", days=(-9, -2)), "client.crt expired"),
                             (self.pki.client("root", days=(2, 9)), "not valid before"), (open_key, "client.key is open"),
                             (self.cluster.path / "nowhere", "nowhere"), (self.cluster.path, "ca.crt")):
            for certs in (str(folder), f"prefer:{folder}"):
                with self.subTest(certs=certs, text=text), visit(self.node, certs, "") as client:
                    self.assertIn(text, client.connected)
                    self.fails(text, *self.at, "--certs", certs, "kv", "get", "t", "k")

    def test_each_wrong_certificate_of_a_node_has_its_own_message(self):
        nameless = self.pki.issue("node", "URI:lightcone://test/node/n9,DNS:elsewhere.test", "serverAuth")
        for folder, text in ((self.pki.node("n9", days=(-9, -2)), "has expired"), (self.pki.node("n9", days=(2, 9)), "not valid yet"),
                             (nameless, "lacks the name node.lightcone")):
            with impostor(folder) as address:
                self.fails(text, "--address", address, "--certs", f"prefer:{self.cluster.root}", "node", "list")
                self.passes("--address", f"{address},{self.node.rpc}", "--certs", self.cluster.root, "kv", "put", "t", "k", "v")

    def test_a_client_without_certificates_is_told_to_bring_them(self):
        for words in (["kv", "get", "t", "k"], ["cluster", "init"], ["cluster", "status", "--wait-healthy"], ["watch", "t"],
                      ["outbox", "send", "t", "mail", "--file", self.cluster.path / "mail"]):
            self.fails(f"{self.node.rpc}: the node requires TLS", *self.at, *words)
        with visit(self.node) as client:
            self.assertRegex(client.connected, "^UNAUTHENTICATED .* requires TLS")
        self.fails("--certs", *self.at, "--certs", "", "node", "list", code=2)

    def test_a_user_with_one_grant_runs_the_ordinary_commands(self):
        self.passes(*self.root, "grant", "add", "app", "writer", "t", "--prefix", "eu/")
        app, rows = (*self.at, "--certs", self.pki.client("app")), self.cluster.path / "rows.jsonl"
        self.passes(*app, "kv", "put", "t", "eu/1", "one")
        self.assertEqual(self.passes(*app, "kv", "get", "t", "eu/1").strip(), "one")
        self.passes(*app, "txn", "run", "t", "-", stdin="get eu/1\nput eu/2 two\n")
        self.passes(*app, "shell", "t", stdin="begin\nput eu/3 three\ncommit\n")
        self.assertIn("three", self.passes(*app, "kv", "scan", "t", "--prefix", "eu/"))
        self.passes(*app, "kv", "export", "t", rows, "--prefix", "eu/")
        self.passes(*app, "kv", "delete", "t", "eu/1")
        self.passes(*app, "kv", "import", "t", rows)
        self.assertEqual(self.passes(*app, "kv", "count", "t", "--prefix", "eu/").strip(), "3")
        with running(LIGHTCONE, *app, "watch", "t", "--prefix", "eu/", "--scan") as watch:
            self.assertIn("eu/1", Visit(watch).connected)
        for words in (["kv", "put", "t", "us/1", "v"], ["kv", "get", "other", "k"], ["kv", "scan", "t"], ["watch", "t"], ["node", "list"]):
            self.fails("lightcone grant add", *app, *words)

    def test_refusals_are_final_in_every_call(self):
        self.passes(*self.root, "grant", "add", "narrow", "writer", "t", "--prefix", "eu/")
        for mode in ("batch", "unary"):
            with visit(self.node, self.pki.client("narrow"), "", mode=mode) as client:
                for verb in (*VERBS, "subscribe"):
                    self.assertRegex(client(verb), "^PERMISSION_DENIED (ABORTED|-) .", verb)
                self.assertRegex(client("put", "eu/k"), "^OK")

    def test_a_revoked_certificate_is_replaced_without_a_restart(self):
        self.passes(*self.root, "grant", "add", "robbed", "writer", "t")
        folder = self.pki.client("robbed")
        clients = {verb: self.enterContext(visit(self.node, folder, "")) for verb in VERBS}
        for verb, client in clients.items():
            self.works(client, ["run", verb])
        self.passes(*self.root, "cert", "revoke", folder / "client.crt")
        for verb, client in clients.items():
            self.assertRegex(client(verb), "^UNAUTHENTICATED", verb)
        install(self.pki.client("robbed"), folder)
        for verb, client in clients.items():
            wait(lambda: client(verb).startswith("OK"))  # An open stream lasts until the node ends it.
            self.works(client, [verb])

    # Regression: each call failed once, which ended `backup follow` and `ledger follow`.
    def test_no_call_fails_if_the_certificate_was_replaced_before_its_revocation(self):
        self.passes(*self.root, "grant", "add", "renewed", "admin")
        folder = self.pki.client("renewed")
        old = shutil.copy(folder / "client.crt", self.cluster.path / "old.crt")
        clients = [(verb, self.enterContext(visit(self.node, folder, "", mode=mode))) for verb in VERBS for mode in ("batch", "unary")]
        for verb, client in clients:
            self.works(client, ["run", verb])
        words = "--certs", folder, "--format", "json", "backup", "follow", "t", "--to", self.cluster.path / "saved", "--interval", "1s"
        follower = self.enterContext(running(LIGHTCONE, *self.at, *words))
        self.assertIn("saved_until", follower.stdout.readline())
        install(self.pki.client("renewed"), folder)
        self.passes(*self.root, "cert", "revoke", old)
        for verb, client in clients:
            if verb == "once":  # The library cannot repeat an explicit transaction.
                self.assertRegex(client(verb), "^(OK|UNAVAILABLE)")
            self.works(client, [verb])
        written = int(json.loads(self.passes(*self.root, "--format", "json", "kv", "put", "t", "k", "v"))["timestamp"])
        while int(json.loads(follower.stdout.readline())["saved_until"]) < written:
            self.assertIsNone(follower.poll())
        self.passes(*self.root, "cert", "revoke", folder / "client.crt")
        self.assertEqual(follower.wait(60), 1)

    def test_a_keyspace_is_looked_up_again_after_not_found(self):
        self.passes(*self.root, "keyspace", "create", "again", "--replicas", 1)
        clients = {verb: self.enterContext(visit(self.node, self.cluster.root, "", keyspace="again")) for verb in VERBS}
        self.passes(*self.root, "keyspace", "delete", "again")
        self.passes(*self.root, "keyspace", "create", "again", "--replicas", 1)
        for verb, client in clients.items():
            self.assertRegex(client(verb), "^NOT_FOUND", verb)
            self.assertRegex(client("use", "again"), "^OK")
            self.works(client, [verb])

    def test_a_token_names_the_user_until_it_is_removed(self):
        token, folder = self.token("ci"), self.pki.anonymous()
        self.passes(*self.at, "--certs", folder, "kv", "put", "t", "k", "v", LIGHTCONE_TOKEN=token)
        for wrong in ("", token[:-1] + ("1" if token[-1] == "0" else "0")):
            self.fails("LIGHTCONE_TOKEN", *self.at, "--certs", folder, "kv", "get", "t", "k", LIGHTCONE_TOKEN=wrong)
        self.assertNotIn(token, self.fails("newline", *self.at, "--certs", folder, "node", "list", LIGHTCONE_TOKEN=token + "\n"))
        with visit(self.node, folder, token) as client:
            self.works(client)
            self.passes(*self.root, "grant", "remove", "ci")
            for verb in ("get", *VERBS, "subscribe"):
                self.assertRegex(client(verb), "^UNAUTHENTICATED (ABORTED|-) .", verb)

    def test_puts_that_a_removal_aborts_are_absent(self):
        token, journal = self.token("busy"), self.cluster.path / "journal"
        self.cluster.create("load", replicas=1)
        self.passes(*self.root, "grant", "add", "busy", "writer", "load")
        with running(LIGHTCONE, *self.at, "--certs", self.pki.anonymous(), "--format", "json", "bench", "--keyspace", "load", "--warmup", "0",
                     "--seconds", "3", "--unique", "--journal", journal, LIGHTCONE_TOKEN=token) as load:
            wait(lambda: journal.exists() and journal.stat().st_size > 0, PATIENCE_S, "a put of the bench")
            self.passes(*self.root, "grant", "remove", "busy")
            told = json.loads(load.communicate(timeout=PATIENCE_S)[0])
        unacknowledged = int(self.passes(*self.root, "kv", "count", "load")) - len(journal.read_text().splitlines())
        self.assertIn(unacknowledged, range(told["unknown"] + 1), told)


class ChangeTest(Case):
    def test_a_plain_node_gets_plain_calls_by_prefer_only(self):
        with SecureCluster(1, secure=False) as cluster:
            node = cluster.found().create("t", replicas=1).nodes[0]
            self.fails("does not use TLS", "--address", node.rpc, "--timeout", TIMEOUT_MS, "--certs", cluster.root, "node", "list")
            # A node refuses any token that comes in plain text.
            with visit(node, f"prefer:{cluster.pki.anonymous()}", "lc_1_secret") as client:
                self.works(client)
            with visit(node, f"prefer:{cluster.root}", "") as following, visit(node) as left_behind:
                self.works(following)
                self.works(left_behind)
                node.stop()
                cluster.set_tls(node)
                node.start()
                cluster.wait_until_whole()
                self.works(following, ("once", *VERBS))
                self.assertRegex(left_behind("put"), "^UNAUTHENTICATED ABORTED .* requires TLS")

    def test_prefer_follows_a_rolling_change_under_load(self):
        with SecureCluster(3, secure=False) as cluster, contextlib.ExitStack() as stack:
            cluster.found().create("t")
            certs, journal = f"prefer:{cluster.root}", cluster.path / "journal"
            clients = [stack.enter_context(visit(cluster.nodes[0], certs, "", mode=mode)) for mode in ("batch", "unary")]

            def bench():
                journal.unlink(missing_ok=True)
                process = stack.enter_context(running(
                    LIGHTCONE, "--address", cluster.addresses, "--certs", certs, "--timeout", TIMEOUT_MS, "--format", "json", "bench",
                    "--keyspace", "t", "--outstanding", "4", "--warmup", "0", "--seconds", "3", "--unique", "--journal", journal))
                wait(lambda: journal.exists() and journal.stat().st_size > 0, PATIENCE_S, "a put of the bench")
                return process
            for node in cluster.nodes:
                load = bench()
                node.stop()
                cluster.set_tls(node, plain_peers=True)
                node.start()
                cluster.wait_until_whole(PATIENCE_S)
                told = json.loads(load.communicate(timeout=PATIENCE_S)[0])
                self.assertEqual((told["aborted"], told["unknown"]), (0, 0))
                for client in clients:
                    self.works(client)

    def test_a_certificate_that_is_installed_early_is_used_once_valid(self):
        with SecureCluster(1) as cluster:
            node = cluster.found().create("t", replicas=1).nodes[0]
            new, folder = Pki(cluster.path / "new"), cluster.pki.client("root")
            with visit(node, folder, "") as client:
                node.stop()
                install(new.node("n1"), tls_dir(node))
                install(new.client("root", days=(2 / DAY, 1)), folder)
                self.assertRegex(client("once"), "^UNAVAILABLE")
                time.sleep(2)
                node.start()
                wait(lambda: client("put").startswith("OK"))

    def test_a_running_client_takes_the_files_of_a_new_ca(self):
        with SecureCluster(1) as cluster:
            node = cluster.found().create("t", replicas=1).nodes[0]
            new, folder = Pki(cluster.path / "new"), cluster.path / "mine"
            install(cluster.root, folder)
            with visit(node, folder, "") as renewed, visit(node, cluster.root, "") as forgotten:
                self.works(renewed)
                install(new.client("root"), folder)
                install(new.node("n1"), tls_dir(node))
                node.stop()
                node.start()
                wait(lambda: command("--address", node.rpc, "--certs", folder, "kv", "get", "t", "k").returncode == 0, PATIENCE_S)
                self.works(renewed, ("once", *VERBS))
                for verb in (*VERBS, "subscribe"):
                    self.assertRegex(forgotten(verb), "^UNAUTHENTICATED (ABORTED|-) .*not signed by any CA", verb)
                # Files that do not fit each other change nothing.
                (folder / "client.key").write_text("half written")
                node.stop()
                node.start()
                self.works(renewed, ("put", "get"))


class DevTest(Case):
    def setUp(self):
        self.path = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="lightcone-secure-")))
        self.dev = {"LIGHTCONE_DEV_DIR": self.path, "LIGHTCONED": LIGHTCONED}
        self.addCleanup(command, "dev", "down", **self.dev)

    def test_commands_act_as_root_at_a_secure_cluster(self):
        self.fails("--distance", "dev", "up", "--secure", "--distance", code=2, **self.dev)
        self.passes("dev", "up", "--secure", "--nodes", "1", "--port", str(dev_port()), **self.dev)
        told = json.loads(self.passes("--format", "json", "dev", "up", "--nodes", "2", **self.dev))
        self.assertEqual([node["state"] for node in told["nodes"]], ["running"] * 2)
        self.assertIn("root", self.passes("whoami", **self.dev))
        address = told["nodes"][1]["rpc_address"]
        self.fails("requires TLS", "--address", address, "node", "list")
        self.passes("--address", address, "--certs", told["certs"], "node", "list")
        self.fails("LIGHTCONE_TOKEN", "node", "list", LIGHTCONE_TOKEN="lc_1_wrong", **self.dev)
        self.passes("dev", "down", "--wipe", **self.dev)
        self.assertEqual([path.name for path in self.path.iterdir()], ["lock"])

    def test_a_plain_cluster_stays_plain(self):
        told = json.loads(self.passes("--format", "json", "dev", "up", "--nodes", "1", "--port", str(dev_port()),
                                      LIGHTCONE_CERTS="no-such-folder", **self.dev))
        self.assertIsNone(told["certs"])
        self.fails("created without --secure", "dev", "up", "--secure", **self.dev)


if __name__ == "__main__":
    unittest.main(verbosity=2)
