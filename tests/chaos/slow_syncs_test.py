# SPDX-License-Identifier: Apache-2.0
"""The disk thresholds apply to each sync, although one write to the Raft log may need several."""
import os
import tempfile
import unittest

from cluster import Cluster, put
from nemeses import build_shim, order_syncs


class SlowSyncsTest(unittest.TestCase):
    # Regression: replicas start new segments together, so all of them exited at once.
    def test_a_new_segment_does_not_stop_the_node(self):
        cluster = Cluster(1)
        node, = cluster.nodes
        node.environment = {"LD_PRELOAD": build_shim(self.enterContext(tempfile.TemporaryDirectory()))}
        with cluster:
            cluster.found(1).create("t", shards=1, replicas=1)
            put(node, "t", b"a", b"")
            order_syncs(node, "hang 2500")
            put(node, "t", b"a", os.urandom(900000), 120)
            order_syncs(node, "")
            self.assertIn("to=slow", node.log_text())
            self.assertNotIn("to=failed", node.log_text())
