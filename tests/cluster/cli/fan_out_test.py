# SPDX-License-Identifier: Apache-2.0
"""Commands that ask every node do so concurrently, and only within their own cluster."""
import threading
import unittest

from canned_node import CannedNode
from cluster import Cluster, cli
from ports import free_ports
from stubs import pb


class MeetingNodes(CannedNode):
    """Answers one kind of request only when both nodes have received it."""

    def __init__(self, method, request):
        self.wanted = (method, request)
        self.barrier = threading.Barrier(2)
        self.met = threading.Event()
        super().__init__()

    def required(self, name, index):
        return {**super().required(name, index), "silent_ms": 0, "served_by": 3}

    def answer(self, method, request, context):
        if self.wanted in ((method.name, request), (method.name, None)):
            context.add_callback(lambda: self.met.is_set() or self.barrier.abort())
            self.barrier.wait(30)
            self.met.set()
        return super().answer(method, request, context)


class ConcurrencyTest(unittest.TestCase):
    # Regression: nodes were asked in turn, so each frozen node added a timeout.
    def test_nodes_are_asked_at_once(self):
        health = pb.ClusterStatusRequest(health=pb.HEALTH_SCOPE_NODE).SerializeToString()
        for line, method, request in [("node skew", "NodeSkew", None), ("cluster status", "ClusterStatus", health), ("txn list", "TxnList", None)]:
            with self.subTest(line):
                nodes = MeetingNodes(method, request)
                self.addCleanup(nodes.server.stop, 0)
                cli(*line.split(), address=nodes.addresses[0])
                self.assertTrue(nodes.met.is_set())


class OtherClusterTest(unittest.TestCase):
    # Regression: behind a tunnel, the health of whichever cluster had the advertised address was reported.
    def test_an_advertised_address_of_another_cluster_is_reported(self):
        other = self.enterContext(Cluster(1)).found()
        peer, = free_ports(1)
        own = self.enterContext(Cluster(1, advertise=[(f"127.0.0.1:{peer}", other.nodes[0].rpc)])).found()
        for words in (["node", "show", "1"], ["cluster", "status", "--wait-healthy", "--timeout", "3s"]):
            done = cli(*words, address=own.nodes[0].rpc, check=False)
            self.assertEqual(done.returncode, 1)
            self.assertIn("another cluster", done.stderr)
