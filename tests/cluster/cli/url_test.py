# SPDX-License-Identifier: Apache-2.0
"""lightcone:// URLs in the CLI: their syntax, their keyspace, and their rank among the other ways to name a cluster."""
import json
import os
import re
import shlex
import subprocess
import unittest

from cluster import LIGHTCONED, ROOT, Cluster
from command_case import CommandCase
from ports import dev_port
from secure import SecureCluster


class UrlTest(CommandCase):
    def setUp(self) -> None:
        super().setUp()
        self.environment["URL"] = f"lightcone://{self.node.rpc}/{self.keyspace}"

    def test_the_invalid_urls_of_the_clients_are_refused(self) -> None:
        for url, _, message in json.loads((ROOT / "tests/clients/libraries/urls.json").read_text()):
            url = re.sub(r"127\.0\.0\.1(:7401|(?=[/,]))", self.node.rpc, url)
            # These two errors concern the directory, which the library opens and reports in its own words.
            if "ca.crt" in message or "expected a directory" in message:
                self.sh(f"lightcone kv get . k --address {shlex.quote(url)}", code=1, says="no such@folder: |expected a directory")
                continue
            script = f"unset LIGHTCONE_ADDRESS; LIGHTCONE_URL={shlex.quote(url)} lightcone kv get . k"
            self.sh(script, code=2, says=rf"(?s)\A(?!.*secret).*{re.escape(message)}")

    def test_a_dot_is_the_keyspace_of_the_url(self) -> None:
        self.sh("lightcone kv put . a 1 --address $URL; LIGHTCONE_ADDRESS=$URL lightcone kv put $KS b 2")
        self.sh("unset LIGHTCONE_ADDRESS; LIGHTCONE_URL=$URL lightcone kv put . c 3")
        self.sh("lightcone shell --address $URL", b"put d 4\nkv put . e 5\n")
        self.assertEqual(self.rows(), {b"a": b"1", b"b": b"2", b"c": b"3", b"d": b"4", b"e": b"5"})
        self.sh("LIGHTCONE_URL=$URL lightcone kv get . a", code=2, says="LIGHTCONE_ADDRESS is set and is not a URL")

    def test_a_dot_works_wherever_a_keyspace_is_an_operand(self) -> None:
        self.assertIn(self.keyspace.encode(), self.sh("lightcone grant add ann reader . --address $URL"))
        self.sh("lightcone keyspace create $KS-b --replicas 1 --quiet; lightcone shell $KS-b --quiet --address $URL", b"use .\nput a 1\n")
        self.assertEqual(self.rows(), {b"a": b"1"})

    def test_the_shell_can_create_the_keyspace_of_the_url(self) -> None:
        self.sh("lightcone shell --address $URL-new", b"get a\n", code=1, says=f"no keyspace '{self.keyspace}-new'")
        script = f"keyspace create {self.keyspace}-new --replicas 1 --quiet\nput a hello\nget a\n".encode()
        self.assertRegex(self.sh("lightcone shell --address $URL-new", script), rb"hello\n\Z")

    def test_a_line_for_another_cluster_does_not_move_the_shell(self) -> None:
        other = self.enterContext(Cluster(1)).found().nodes[0].rpc
        self.sh("lightcone shell", f"keyspace list --address {other}\nuse {self.keyspace}\nput a 1\n".encode())
        self.assertEqual(self.rows(), {b"a": b"1"})

    # Regression: every `dev` command made the shell forget its cluster.
    def test_only_dev_up_lets_the_shell_use_a_new_cluster(self) -> None:
        port = dev_port()
        self.environment.update(LIGHTCONE_ADDRESS=f"127.0.0.1:{port}", LIGHTCONED=os.fspath(LIGHTCONED), LIGHTCONE_DEV_DIR=str(self.folder / "dev"))
        down, up = "dev down --wipe", f"dev up --nodes 1 --port {port}"
        self.addCleanup(self.sh, f"lightcone {down}", says=".*")
        shell = self.enterContext(subprocess.Popen(["lightcone", "shell"], env=self.environment, text=True,
                                                   stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE))
        print(up, "node list", down, up, "keyspace create t --shards 1", "kv count t", sep="\n", file=shell.stdin, flush=True)
        self.assertIn("0\n", shell.stdout or [])
        self.sh(f"lightcone {down}; lightcone {up}", says=".*")
        self.assertIn("another cluster", shell.communicate("dev status\nnode list\n", 60)[1])

    def test_a_grpc_target_is_not_taken_for_a_url(self) -> None:
        self.sh("lightcone kv put $KS a 1 --address dns:///$LIGHTCONE_ADDRESS")
        self.assertEqual(self.rows(), {b"a": b"1"})

    def test_another_keyspace_wins_with_a_warning(self) -> None:
        self.sh("lightcone kv put $KS a 1 --address $URL-other", says=f"using keyspace {self.keyspace}, although the URL names {self.keyspace}-other")
        self.assertEqual(self.rows(), {b"a": b"1"})

    def test_a_home_of_the_keyspace_needs_no_warning(self) -> None:
        self.sh("lightcone keyspace create $KS-carts --everywhere", says=".*")
        home = json.loads(self.sh("lightcone kv put $KS-carts a 1 --format json"))["home"]
        self.assertEqual(self.sh(f"lightcone kv get {home} a --address $URL-carts"), b"1")
        self.sh(f"lightcone kv get {home} a --address $URL", says=f"using keyspace {home}, although the URL names {self.keyspace}")
        self.sh("lightcone kv get $KS-carts a --address $URL-carts@elsewhere", says="although the URL names")

    def test_certificates_come_from_the_option_then_the_url_then_the_variable(self) -> None:
        cluster = self.enterContext(SecureCluster(1)).found()
        (self.folder / "a&b").symlink_to(cluster.root)
        url = f"lightcone://{cluster.nodes[0].rpc}/shop"
        self.assertIn(b"root", self.sh(f"LIGHTCONE_CERTS=missing lightcone whoami --address '{url}?tls=a%26b'"))
        self.assertIn(b"root", self.sh(f"lightcone whoami --address '{url}?tls=missing' --certs 'a&b'"))
        self.assertIn(b"root", self.sh(f"LIGHTCONE_CERTS='a&b' lightcone whoami --address '{url}'"))

    def test_the_variable_wins_over_a_local_cluster(self) -> None:
        """Needs its own network namespace, because it uses the default port."""
        if subprocess.run(["unshare", "-rn", "ip", "link", "set", "lo", "up"], capture_output=True, check=False).returncode != 0:
            self.skipTest("cannot create a network namespace")
        self.environment.update(LIGHTCONED=os.fspath(LIGHTCONED), TMPDIR=str(self.folder), LIGHTCONE_DEV_DIR=str(self.folder / "dev"))
        script = b"""
            ip link set lo up; unset LIGHTCONE_ADDRESS
            trap 'lightcone dev down >/dev/null 2>&1; kill $(jobs -p); wait' EXIT
            fill() {
                until lightcone keyspace create shop --shards 1 --address 127.0.0.1:$1; do sleep 0.1; done
                lightcone kv put shop name "$2 " --address 127.0.0.1:$1
            } >/dev/null 2>&1
            start() { $LIGHTCONED dev --rpc 127.0.0.1:$1 --peer 127.0.0.1:$(($1 + 1)) --http 127.0.0.1:$(($1 + 2)) >/dev/null 2>&1 & fill $1 $2; }
            start 8401 url; url=lightcone://127.0.0.1:8401/shop
            start 7401 default
            lightcone kv get shop name; LIGHTCONE_URL=$url lightcone kv get shop name
            lightcone dev up --nodes 1 --port 9401 >/dev/null 2>&1; fill 9401 dev
            lightcone kv get shop name; export LIGHTCONE_URL=$url
            lightcone kv get shop name; lightcone kv get . name
            LIGHTCONE_ADDRESS=127.0.0.1:7401 lightcone kv get shop name
            LIGHTCONE_URL=lightcone://127.0.0.1:8499/shop lightcone kv get shop name 2>/dev/null || printf 'down '
            LIGHTCONE_URL=127.0.0.1:8401 lightcone kv get shop name 2>/dev/null || printf invalid
        """
        self.assertEqual(self.sh("unshare -rn bash -e", script), b"default url dev url url default down invalid")

    def test_a_development_cluster_lends_its_certificates_only_for_its_own_nodes(self) -> None:
        port = dev_port()
        del self.environment["LIGHTCONE_ADDRESS"]
        self.environment.update(LIGHTCONED=os.fspath(LIGHTCONED), LIGHTCONE_DEV_DIR=str(self.folder / "dev"))
        self.addCleanup(self.sh, "lightcone dev down", says=".*")
        self.sh(f"LIGHTCONE_URL=$URL lightcone dev up --nodes 1 --secure --port {port}", says="LIGHTCONE_URL is set")
        self.assertIn(b"root", self.sh(f"LIGHTCONE_URL=lightcone://localhost:{port}/shop lightcone whoami"))
        self.sh(f"LIGHTCONE_URL=lightcone://localhost:{port}/shop?tls=missing lightcone whoami", code=1, says="missing")
        self.sh("LIGHTCONE_URL=$URL lightcone kv put $KS a 1")
        self.assertEqual(self.rows(), {b"a": b"1"})


if __name__ == "__main__":
    unittest.main()
