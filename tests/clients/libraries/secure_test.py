# SPDX-License-Identifier: Apache-2.0
"""TLS, tokens and refusals. Each test runs both packages at once, against nodes of its own."""
import contextlib
import json
import os
import shutil
import time
from unittest import mock

from cluster import cli, free_ports, get, put, wait
from grpc_relay import Relay
from job_case import JobCase
from library_jobs import ACCOUNTS
from secure import WEAK, Pki, SecureCluster, as_secret, install, reload, tls_dir

LANGUAGES = ("python", "javascript")


class SecureCase(JobCase):
    def setUp(self):
        self.name = "shop"

    def found(self, count=1, secure=True):
        self.cluster = self.enterContext(SecureCluster(count, secure=secure)).found().create("shop", shards=1, replicas=count)
        self.node, self.pki = self.cluster.nodes[0], self.cluster.pki
        self.command("--certs", f"prefer:{self.cluster.root}", "outbox", "topics", "create", "shop", "mails")

    def command(self, *words):
        return cli(*map(str, words), address=self.cluster.addresses).stdout

    def as_root(self, *words):
        return self.command("--certs", self.cluster.root, *words)

    def both(self, certs, *words, addresses=(), **more):
        url = self.url(*addresses) + (f"?tls={certs}" if certs else "")
        return [self.start(url, *words or ["steps"], language=language, **more) for language in LANGUAGES]

    def step(self, jobs, name):
        """Returns the line of each job, one after the other."""
        for job in jobs:
            count = len(job.lines)
            job.process.stdin.write(f"{name}\n".encode())
            job.process.stdin.flush()
            wait(lambda: len(job.lines) > count, 150, f"{name} of {job.process.args}")
        return [job.lines[-1] for job in jobs]

    def works(self, jobs, *names):
        for name in names or ("add", "scan"):
            for line in self.step(jobs, name):
                self.assertNotIn("error", line, name)

    def check_errors(self, lines, error, text):
        for language, line in zip(LANGUAGES, lines):
            self.assertEqual(line.get("error"), error, (language, line))
            self.assertIn(text, line["message"], language)
            self.assertNotIn("gave up", line["message"], language)

    def fails(self, jobs, error, text="", names=("add", "write_twice", "scan")):
        for name in names:
            self.check_errors(self.step(jobs, name), error, text)

    def open_bank(self, certs):
        for account in ACCOUNTS:
            put(self.node, "shop", account.encode(), b"100", timeout=60)
        self.bank = self.both(certs, "bank", "teller")
        self.let_bank_work()

    def let_bank_work(self):
        for job, count in [(job, len(job.lines)) for job in self.bank]:
            job.wait_for(count + 6)

    def close_bank(self):
        """Checks that no call has failed, and that each transfer was applied once."""
        self.let_bank_work()
        lines = [line for job in self.bank for line in job.finish()]
        self.assertEqual([line for line in lines if line != {"total": 100 * len(ACCOUNTS)}], [])
        self.assertEqual(int(self.cluster_get("count/teller")), len(lines))

    def cluster_get(self, key):
        return get(self.node, "shop", key.encode(), timeout=60)


class CertificatesTest(SecureCase):
    def test_each_way_to_name_the_folder(self):
        self.found()
        root, wrong = str(self.cluster.root), str(self.pki.anonymous())
        watches = self.both(root, "watch", "x")
        for job in watches:
            job.wait_for(1)
        self.works(self.both("", LIGHTCONE_CERTS=root), "increment", "scan")
        self.works(self.both(root, LIGHTCONE_CERTS=wrong, LIGHTCONE_TOKEN="lc_1_unused"), "increment")
        self.works(self.both(wrong, OPTIONS=json.dumps({"certs": root})), "increment")
        for job in watches:
            job.wait_for(7)
            self.assertEqual([line["value"] for line in job.finish()[1:]], list("123456"))
        for language in LANGUAGES:
            consumer = self.start(f"{self.url()}?tls={root}", "consume", language=language)
            consumer.wait_for(1)
            consumer.close()
            self.result(f"{self.url()}?tls={root}", "increment", language=language)

    def test_a_failed_handshake_says_whose_fault_it_is(self):
        self.found()
        other = Pki(self.cluster.path / "other")
        foreign = other.client("root")
        shutil.copy(self.cluster.root / "ca.crt", foreign)
        for folder, text in [(foreign, f"rejected the certificate in {foreign}"),
                             (self.pki.client("root", days=(-9, -2)), "rejected the certificate"),
                             (other.client("root"), "the node's certificate failed verification")]:
            self.fails(self.both(folder), "Unauthenticated", text)
            self.fails(self.both(f"prefer:{folder}"), "Unauthenticated", text, ["add"])
        self.fails(self.both(""), "Unauthenticated", "requires TLS")
        self.assertIsNone(self.cluster_get("x"))

    # Regression: ca.crt had to contain the root, and tls.crt was ignored.
    def test_an_issuing_ca_and_a_kubernetes_secret(self):
        self.found()
        self.as_root("grant", "add", "alice", "writer", "shop")
        token = self.as_root("token", "create", "alice").strip()
        team, sibling = (Pki(self.cluster.path / name, parent=self.pki) for name in ("team", "sibling"))
        install(team.node("n1"), tls_dir(self.node))
        reload(self.node)
        self.works(self.both(as_secret(team.client("root"))), "add")
        unrelated = as_secret(team.client("nobody"))
        self.works(self.both(unrelated, LIGHTCONE_TOKEN=token), "add")
        with mock.patch.dict(os.environ, LIGHTCONE_TOKEN=token):
            self.assertIn("alice", self.command("--certs", unrelated, "whoami"))
        self.fails(self.both(sibling.client("root")), "Unauthenticated", "the node's certificate failed verification", ["add"])
        for options, text in WEAK:
            self.check_errors([job.finish()[0] for job in self.both(team.client("root", **options))], "InvalidArgument", text)

    def test_a_wrong_node_is_passed_over(self):
        self.found()
        wrong = self.enterContext(SecureCluster(1)).found().nodes[0].rpc
        dead = f"127.0.0.1:{free_ports(1)[0]}"
        self.works(self.both(self.cluster.root, addresses=[wrong, dead, self.node.rpc]))
        for line in self.step(self.both(self.cluster.root, addresses=[dead], timeout=1), "add"):
            self.assertIn(line["error"], ("Unavailable", "DeadlineExceeded"))

    def test_a_bad_folder_or_token_is_refused_at_once(self):
        self.cluster = SecureCluster(1)  # never started
        self.addCleanup(self.cluster.directory.cleanup)
        pki = self.cluster.pki
        for name, content, text in [
            ("ca.crt", "", "ca.crt does not contain a valid"), ("ca.crt", pki.ca + pki.ca[:200], "ca.crt does not contain a valid"),
            ("client.key", None, "client.key: "), ("client.crt", "text", "are not a certificate and its unencrypted key"),
            ("client.key", (self.cluster.root / "client.key").read_text(), "are not a certificate and its unencrypted key"),
        ]:
            folder = pki.client("app")
            (folder / name).unlink()
            if content is not None:
                (folder / name).write_text(content)
            self.check_errors([job.finish()[0] for job in self.both(folder)], "InvalidArgument", text)
        for certs, token, text in [(pki.anonymous(), "lc_1_secret\n", "invalid character"), ("", "lc_1_secret", "token requires TLS")]:
            lines = [job.finish()[0] for job in self.both(certs, OPTIONS=json.dumps({"token": token}))]
            self.check_errors(lines, "InvalidArgument", text)
            self.assertNotIn("secret", str(lines))


class UsersTest(SecureCase):
    def test_a_refused_commit_is_known_as_not_applied(self):
        self.found()
        self.as_root("grant", "add", "app", "reader", "shop")
        folder = self.pki.client("app")
        jobs, watches = self.both(folder), self.both(folder, "watch", "x")
        self.works(jobs, "scan")
        self.fails(jobs, "PermissionDenied", names=["add", "increment", "write_twice"])
        self.assertIsNone(self.cluster_get("x"))
        for job in watches:
            job.wait_for(1)
        self.as_root("grant", "remove", "app")
        self.fails(jobs, "PermissionDenied")
        wait(lambda: all(len(job.lines) > 1 for job in watches), 60, "the end of the watches")
        self.check_errors([job.finish()[1] for job in watches], "PermissionDenied", "")

    def test_tokens(self):
        self.found()
        self.as_root("grant", "add", "app", "writer", "shop")
        token, trust = self.as_root("token", "create", "app").strip(), self.pki.anonymous()
        jobs = self.both(trust, LIGHTCONE_TOKEN=token)
        self.works(jobs, "increment", "scan")
        self.works(self.both(f"prefer:{trust}", LIGHTCONE_TOKEN="lc_1_unused", OPTIONS=json.dumps({"token": token})), "increment")
        self.fails(self.both(trust), "Unauthenticated")
        self.as_root("token", "revoke", token.split("_")[1])
        self.fails(jobs, "Unauthenticated")
        self.assertEqual(self.cluster_get("x"), b"4")


class ChangeTest(SecureCase):
    def test_a_plain_node_gets_no_token_and_only_calls_that_prefer(self):
        self.found(secure=False)
        relay = self.enterContext(contextlib.closing(Relay(self.node.rpc)))
        trust, more = self.pki.anonymous(), {"addresses": [relay.address], "LIGHTCONE_TOKEN": "lc_1_secret"}
        self.fails(self.both(trust, **more), "Unauthenticated", "does not use TLS")
        self.assertEqual(relay.steps, [])
        self.works(self.both(f"prefer:{trust}", **more))
        self.works(self.both("", **more))
        self.assertIn("Commit", [step.name for step in relay.steps])
        self.assertNotIn("secret", str(relay.steps))

    def test_prefer_follows_nodes_that_restart_with_tls(self):
        self.found(3, secure=False)
        self.open_bank(f"prefer:{self.cluster.root}")
        idle = self.both(f"prefer:{self.cluster.root}", addresses=[self.node.rpc])
        self.works(idle, "scan")
        for node in self.cluster.nodes:
            node.stop()
            self.cluster.set_tls(node, plain_peers=True)
            node.start()
            self.cluster.wait_until_whole(120)
            self.let_bank_work()
        self.close_bank()
        self.works(idle, "add")
        self.assertEqual(self.cluster_get("x"), b"2")

    def test_running_clients_survive_the_exchange_of_the_ca(self):
        self.cluster = SecureCluster(1)
        self.node, certs = self.cluster.nodes[0], self.cluster.path / "certs"
        self.cluster.root = certs / "root"

        def change(*commands):
            for words in commands:
                self.command("cert", *words.split(), "--dir", certs)
            install(certs / "n1", tls_dir(self.node))
        change("ca test", "node n1", "client root")
        self.cluster.set_tls(self.node)
        self.enterContext(self.cluster).found().create("shop", shards=1, replicas=1)
        self.as_root("outbox", "topics", "create", "shop", "mails")
        self.open_bank(self.cluster.root)
        idle, stale = self.both(self.cluster.root), self.both(shutil.copytree(self.cluster.root, certs.with_name("stale")))
        self.works(idle + stale, "scan")
        for commands in ["ca --renew"], ["node n1", "client root"], ["ca --retire"]:
            change(*commands)
            reload(self.node)
            self.let_bank_work()
        self.node.stop()  # No connection of the old CA is left.
        self.cluster.set_tls(self.node)
        self.node.start()
        self.cluster.wait_until_whole(120)
        self.close_bank()
        self.works(idle)
        self.fails(stale, "Unauthenticated", "failed verification", ["scan"])

    def test_new_files_count_once_they_are_whole(self):
        self.found()
        folder, nobody = self.pki.client("root"), self.pki.client("nobody")
        jobs = self.both(folder)
        self.works(jobs)
        for harm in (lambda: install(self.pki.client("root", days=(1, 2)), folder), lambda: install(self.pki.client("root", days=(-2, -1)), folder),
                     lambda: shutil.copy(nobody / "client.key", folder), lambda: [path.unlink() for path in folder.glob("client.*")]):
            harm()
            time.sleep(1.1)  # A client looks once a second.
            self.works(jobs)
        install(nobody, folder)
        time.sleep(1.1)
        self.fails(jobs, "PermissionDenied")
