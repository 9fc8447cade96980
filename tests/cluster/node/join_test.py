# SPDX-License-Identifier: Apache-2.0
"""What a node reports while it joins a cluster."""
import pathlib
import time
import unittest

from cluster import Cluster, Node, pb
from ports import free_ports


class JoinTest(unittest.TestCase):
    def versions_until_it_has_the_catalog(self, node):
        versions, end = set(), time.monotonic() + 60
        while time.monotonic() < end:
            status = node.admin.ClusterStatus(pb.ClusterStatusRequest(), timeout=60)
            if status.initialized:
                versions.add(status.cluster_version)
            if status.node_count > 0:
                return versions
        self.fail("the node did not receive the catalog")

    # Regression: it reported the version of its empty catalog, so a restore left out what needs the newest version.
    def test_a_new_node_reports_the_version_of_its_cluster(self):
        cluster = self.enterContext(Cluster(1)).found()
        first = cluster.nodes[0]
        version = first.admin.ClusterStatus(pb.ClusterStatusRequest(), timeout=10).cluster_version
        for number in range(2, 6):
            node = Node(pathlib.Path(cluster.directory.name), number, free_ports(2), [first.peer])
            cluster.nodes.append(node)
            first.pause()  # until the client is connected, since the catalog arrives soon after the join
            node.start()
            node.admin.ClusterStatus(pb.ClusterStatusRequest(), timeout=60, wait_for_ready=True)
            first.resume()
            self.assertEqual(self.versions_until_it_has_the_catalog(node), {version})
