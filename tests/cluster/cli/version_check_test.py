# SPDX-License-Identifier: Apache-2.0
"""The CLI refuses a cluster below the minimum version, except to repair or diagnose it."""
import subprocess
import unittest

from canned_node import CannedNode
from cluster import LIGHTCONE

# One command that connects a client, one that calls a node directly, and one that waits for the cluster.
REFUSED = ["keyspace list", "token list", "job run"]
ALLOWED = ["cluster status", "node list", "cluster upgrade", "cluster unsafe-recover --gone 3"]


class MigratingNode(CannedNode):
    def required(self, name, index):
        finding = {"check": "migration", "text": "waiting for node 3"} if name == "HealthFinding" else {}
        return {**super().required(name, index), **finding}


class VersionCheckTest(unittest.TestCase):
    def start(self, kind=CannedNode, **status):
        self.node = kind()
        self.node.status = status
        self.addCleanup(self.node.server.stop, 0)

    def run_cli(self, line):
        self.node.requests.clear()
        return subprocess.run([LIGHTCONE, "--address", self.node.addresses[0], *line.split()], capture_output=True, text=True, timeout=60)

    def check_refusal(self, *texts):
        for line in REFUSED:
            with self.subTest(line):
                done = self.run_cli(line)
                self.assertEqual((done.returncode, done.stdout), (1, ""))
                for text in texts:
                    self.assertIn(text, done.stderr)
                self.assertEqual({method for method, _ in self.node.requests}, {"ClusterStatus"})
        for line in ALLOWED:
            with self.subTest(line):
                done = self.run_cli(line)
                self.assertEqual(done.returncode, 0, done.stderr)

    def test_an_unfinalized_cluster_is_refused(self):
        self.start(cluster_version=12)
        self.check_refusal("at version 12", "lightcone cluster upgrade")

    def test_a_migrating_cluster_is_refused(self):
        self.start(MigratingNode, cluster_version=12)
        self.check_refusal("waiting for node 3", "wait for the migration")

    def test_version_1_is_refused_only_if_the_node_has_the_catalog(self):
        self.start(cluster_version=1, node_count=0)
        self.assertEqual(self.run_cli("token list").returncode, 0)
        self.node.status["node_count"] = 3
        self.assertIn("at version 1,", self.run_cli("token list").stderr)
