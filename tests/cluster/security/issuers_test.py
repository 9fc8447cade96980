# SPDX-License-Identifier: Apache-2.0
"""Certificates from other issuers, as the node, the CLI and `cert show` see them."""
import contextlib
import json
import subprocess
import unittest

import grpc

from cluster import LIGHTCONE, channel, run_daemon, wait
from log_lines import line, lines
from scrape import series
from secure import DAY, WEAK, Pki, SecureCluster, as_secret, credentials, install, reload, tls_dir
from stubs import pb, rpc


def run(*words):
    return subprocess.run([LIGHTCONE, *map(str, words)], capture_output=True, text=True, timeout=120, check=False)


def show(source):
    return json.loads(run("cert", "show", source, "--format", "json").stdout)["certificates"]


class IssuingCaTest(unittest.TestCase):
    # Regression: a node refused a ca.crt without the root, which `cert show` called valid, and nothing read tls.crt.
    def test_it_is_trusted_without_its_root_and_siblings(self):
        cluster = SecureCluster(2)
        team, sibling = (Pki(cluster.path / name, parent=cluster.pki) for name in ("team", "sibling"))
        full = team.client("root")
        for bundle in team.ca + cluster.pki.ca, cluster.pki.ca + team.ca:
            (full / "ca.crt").write_text(bundle)
            self.assertEqual([item["state"] for item in show(full)], ["valid"] * 3)
        for node in cluster.nodes:
            install(team.node(f"n{node.number}"), tls_dir(node))
            node.credentials = credentials(full)
        first, second = cluster.nodes
        self.assertEqual([item["state"] for item in show(as_secret(tls_dir(first)))], ["valid"] * 2)
        self.enterContext(cluster).found(replicas=1)
        self.assertIn("alice", run("--address", first.rpc, "--certs", as_secret(team.client("alice")), "whoami").stdout)

        outsider = sibling.client("root")
        self.assertIn("not signed by any CA in ca.crt", run("--address", first.rpc, "--certs", outsider, "whoami").stderr)
        (outsider / "ca.crt").write_text(cluster.pki.ca + team.ca + sibling.ca)
        with channel(first.rpc, credentials(outsider)) as made, self.assertRaises(grpc.RpcError) as caught:
            rpc.AdminStub(made).NodeList(pb.NodeListRequest(), timeout=20)
        self.assertEqual(caught.exception.code(), grpc.StatusCode.UNAVAILABLE)
        second.kill()
        install(sibling.node("n2"), tls_dir(second), team.ca + sibling.ca)
        second.start()
        line(first, "tls.peer.refused", reason="UNKNOWN_CA")


class RenewalTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(SecureCluster(1, http=True)).found()
        self.node, self.pki = self.cluster.nodes[0], self.cluster.pki

    def assert_serves(self, folder):
        for address in self.node.rpc, self.node.peer:
            self.assertEqual(show(address)[0]["serial"], show(folder)[-1]["serial"])

    # Regression: the node logged tls.loaded, and then presented no certificate to its peers.
    def test_weak_certificates_are_rejected_everywhere(self):
        good = self.cluster.path / "good"
        install(tls_dir(self.node), good)
        for options, text in WEAK:
            with self.subTest(options):
                install(self.pki.node("n1", **options), tls_dir(self.node))
                reload(self.node, "tls.reload.refused")
                reason = line(self.node, "tls.reload.refused")["reason"]
                self.assertIn(text, reason)
                shown = show(tls_dir(self.node))[-1]
                self.assertEqual((shown["state"], shown["problem"]), ("unusable", reason))
                self.assertIn(text, run_daemon("--config", self.node.config, timeout=60).stderr)
                self.assertIn(text, run("--address", self.node.rpc, "--certs", self.pki.client("root", **options), "whoami").stderr)
        self.assertIn(reason, run("cert", "show", tls_dir(self.node)).stderr)
        self.assert_serves(good)

    # Regression: a fresh 24-hour certificate was logged as an error.
    def test_expiry_warnings_scale_with_the_lifetime(self):
        for left, levels in (0.99, []), (0.23, ["warn"]), (0.05, ["warn", "error"]):
            install(self.pki.node("n1", days=(left - 1, left)), tls_dir(self.node))
            reload(self.node, "daemon.reloaded")
            self.assertEqual([item["level"] for item in lines(self.node, "tls.expires")], levels)
            wait(lambda: ("expires within" in run("--address", self.node.rpc, "--certs", self.cluster.root, "cluster", "status").stdout)
                 == ("error" in levels))
        self.assertAlmostEqual(series(self.node)['certificate_lifetime_seconds{certificate="node"}'] / DAY, 1, places=2)

    def test_client_credentials_in_use_warn_before_they_expire(self):
        def as_user(folder, *words):
            return run("--address", self.node.rpc, "--certs", folder, *words).stdout
        self.assertIn("fresh", as_user(self.pki.client("fresh", days=(-0.1, 1)), "whoami"))
        self.assertNotIn("access.expires", as_user(self.cluster.root, "cluster", "status"))
        old = self.pki.client("old", days=(-300, 10))
        as_user(old, "whoami")
        self.assertEqual(line(self.node, "access.expires", user="old")["token"], "0")
        self.assertIn("access.expires", as_user(self.cluster.root, "cluster", "status"))
        self.assertEqual({it["user"] for it in lines(self.node, "access.expires")}, {"old"})

    def test_a_token_in_use_warns_before_it_expires(self):
        admin = rpc.AdminStub(self.enterContext(self.cluster.channel(self.pki.anonymous())))
        secrets = [self.node.admin.TokenCreate(pb.TokenCreateRequest(user=user, **life), timeout=30).secret for user, life in (
            ("lasting", {"never_expires": True}), ("fresh", {"ttl_ms": 3600000}), *(("app", {"ttl_ms": ms}) for ms in range(5000, 60000, 3000)))]

        def use_all():
            for secret in secrets:
                with contextlib.suppress(grpc.RpcError):
                    admin.WhoAmI(pb.WhoAmIRequest(), metadata=[("authorization", f"Bearer {secret}")], timeout=30)
            return lines(self.node, "access.expires")
        wait(use_all, 90, "a warning")
        self.assertEqual({(it["user"], it["token"] != "0") for it in use_all()}, {("app", True)})

    # Regression: a reload ignored a changed tls.dir.
    def test_a_reload_switches_to_another_directory(self):
        config, new = self.node.config.read_text(), self.pki.node("n1")
        for target in new, self.pki.node("n2"), "null":
            self.node.config.write_text(config.replace(str(tls_dir(self.node)), str(target)))
            install(self.pki.node("n1"), new)
            reload(self.node, "daemon.reloaded")
            self.assert_serves(new)
        self.assertEqual([item["setting"] for item in lines(self.node, "tls.reload.refused")], ["tls.dir"])
        self.assertEqual([item["setting"] for item in lines(self.node, "config.restart_required")], ["tls.dir"])
