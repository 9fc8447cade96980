# SPDX-License-Identifier: Apache-2.0
"""Released nodes open a data directory that has a retained log, and `debug bundle` works on a mixed cluster."""
import unittest

from bundle_files import Bundle
from cluster import LIGHTCONED, Cluster, get, put
from versions import RELEASES


class ReleasedBundleTest(unittest.TestCase):
    def test_rollback_and_mixed_cluster(self) -> None:
        for release in RELEASES[:2]:  # those without a retained log
            cluster = Cluster(3)
            old, new, _ = cluster.nodes
            for node in cluster.nodes:
                node.program = release.daemon()
            with self.subTest(release), cluster:
                cluster.found().create("t", shards=1)
                put(old, "t", b"k", b"v")
                for node, program in ((new, LIGHTCONED), (old, LIGHTCONED), (old, release.daemon())):
                    self.assertEqual(node.stop(), 0)
                    node.program = program
                    node.start()
                    cluster.wait_until_whole()
                self.assertTrue(list(old.data.glob("events/*.log")))
                self.assertEqual(get(old, "t", b"k"), b"v")
                ids = {node: number for number, node in cluster.node_ids().items()}
                bundle = Bundle(old.rpc, old.log)
                self.assertEqual(set(bundle.missing.values()), {"the node runs an older release"})
                self.assertIn(f"nodes/{ids[old]}/events.log: the node runs an older release, which retains no log", bundle.warnings)
                self.assertTrue(bundle.json(f"nodes/{ids[old]}/status.json")["version"])
                self.assertIn("event=node.core.started", bundle.files[f"nodes/{ids[new]}/events.log"])
                self.assertEqual(bundle.files["saved/0001.log"].count("event=node.core.started"), 3)
