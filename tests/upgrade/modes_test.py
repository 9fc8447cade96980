# SPDX-License-Identifier: Apache-2.0
"""Strict and record keyspaces beside the programs of release 0.3."""
import subprocess
import tempfile
import unittest

from cluster import LIGHTCONE, LIGHTCONED, Cluster, get
from versions import FORMER


class ModesTest(unittest.TestCase):
    def test_an_upgraded_cluster_and_an_old_cli(self) -> None:
        folder = self.enterContext(tempfile.TemporaryDirectory())
        cluster, old = Cluster(1), FORMER[11].built("lightcone")
        node = cluster.nodes[0]
        node.program = FORMER[11].daemon()
        self.enterContext(cluster).found()

        def run(line: str, program: str = LIGHTCONE, code: int = 0) -> str:
            done = subprocess.run([program, "--address", node.rpc, *line.split()], capture_output=True, text=True, timeout=120, check=False)
            self.assertEqual(done.returncode, code, done.stderr)
            return done.stderr

        for option in ("--strict", "--etcd"):
            self.assertIn("cluster upgrade", run(f"keyspace create k {option}", code=1))
        node.stop()
        node.program = LIGHTCONED
        node.start()
        cluster.wait_until_whole()
        run("cluster upgrade")
        run("keyspace create k --etcd")
        run("kv put k a saved", old)
        run(f"backup create k --to {folder}", old)
        run("kv put k a later", old)
        self.assertIn("cannot restore a strict keyspace", run(f"backup restore {folder} --into k --replace", old, code=1))
        self.assertEqual(get(node, "k", b"a"), b"later")
        [staging] = [word for word in subprocess.check_output([old, "--address", node.rpc, "keyspace", "list"], text=True).split()
                     if word.startswith("restoring-")]
        run(f"keyspace delete {staging}")
        self.assertIn("lacks versions and leases", run(f"backup restore {folder} --into k --replace"))
        self.assertEqual(get(node, "k", b"a"), b"saved")
