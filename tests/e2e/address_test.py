# SPDX-License-Identifier: Apache-2.0
"""Nodes that come back elsewhere: they find each other again, whoever lives at their old addresses now."""
import time
import unittest

from cluster import Cluster, free_ports, get, move, put, wait
from stubs import pb


def writes(node, key):
    try:
        put(node, "t", key, b"v", timeout=2)
        return True
    except Exception:  # noqa: B902 - whatever it is, it is tried again
        return False


class AddressTest(unittest.TestCase):
    def founded(self, count=3):
        cluster = Cluster(count).__enter__()
        self.addCleanup(lambda: cluster.__exit__(None, None, None))
        cluster.found()
        cluster.create("t", shards=2)
        put(cluster.nodes[0], "t", b"before", b"kept")
        return cluster

    def stop_all(self, cluster):
        for node in cluster.nodes:
            self.assertEqual(node.stop(), 0)

    def live_within(self, cluster, seconds):
        begin = time.monotonic()
        for number, node in enumerate(cluster.nodes):
            wait(lambda node=node, number=number: writes(node, f"after{number}".encode()), 30, f"a write through node {node.number}")
        taken = time.monotonic() - begin
        self.assertLess(taken, seconds, "seconds until every node took a write")
        self.assertEqual(get(cluster.nodes[0], "t", b"before"), b"kept")
        # Cluster finds its nodes by the addresses that the catalogue has, and a node registers its new ones a moment later.
        wanted = {node.rpc for node in cluster.nodes}
        for node in cluster.nodes:
            wait(lambda node=node: wanted == {item.rpc_address for item in node.admin.NodeList(pb.NodeListRequest(), timeout=5).nodes},
                 15, f"the new addresses in the catalogue of node {node.number}")

    # Regression: nodes that all changed their addresses at once never found each other.
    def test_all_move_at_once_with_one_valid_seed(self):
        cluster = self.founded()
        self.stop_all(cluster)
        ports = free_ports(6)
        seed = f"127.0.0.1:{ports[0]}"
        stale = "127.0.0.1:1"
        for i, node in enumerate(cluster.nodes):
            move(node, f"127.0.0.1:{ports[i]}", f"127.0.0.1:{ports[3 + i]}", join=[stale, seed])
        for node in cluster.nodes:
            node.start()
        self.live_within(cluster, 5)
        cluster.wait_until_whole()

    # Regression: a changed region was not registered in the catalog.
    def test_a_node_says_where_it_stands_now(self):
        """Region and zone are the configuration's, at each start, not those of the first one."""
        cluster = self.founded()
        node = cluster.nodes[2]
        self.assertEqual(node.stop(), 0)
        node.config.write_text(node.config.read_text().replace("region: region3", "region: elsewhere"))
        node.start()
        request = pb.NodeListRequest()
        wait(lambda: "elsewhere" in [item.region for item in cluster.nodes[0].admin.NodeList(request, timeout=5).nodes], 15,
             "the new region in the catalogue")

    def test_two_nodes_swap_their_addresses(self):
        cluster = self.founded()
        self.stop_all(cluster)
        first, second, _ = cluster.nodes
        peers = first.peer, second.peer
        move(first, peers[1])
        move(second, peers[0])
        for node in cluster.nodes:
            node.start()
        self.live_within(cluster, 5)
        cluster.wait_until_whole()

    def test_the_rest_has_moved_while_one_was_away(self):
        """It has no seed at all: the others know it from before, and it answers where it always was."""
        cluster = self.founded()
        self.stop_all(cluster)
        for node, port in zip(cluster.nodes[:2], free_ports(2)):
            move(node, f"127.0.0.1:{port}")
        seeds = [node.peer for node in cluster.nodes[:2]]
        for node in cluster.nodes[:2]:
            move(node, node.peer, join=seeds)
            node.start()
        wait(lambda: writes(cluster.nodes[0], b"two"), 30, "a write on two nodes")
        cluster.nodes[2].start()
        self.live_within(cluster, 5)
        cluster.wait_until_whole()


if __name__ == "__main__":
    unittest.main()
