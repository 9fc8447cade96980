# SPDX-License-Identifier: Apache-2.0
"""Today's binary recovers the cluster of each release that was killed with undecided transactions, diverging logs and a lagging catalog."""
import contextlib
import unittest

import grpc

from cluster import LIGHTCONE, TOLERATE_SLOW_DISK, wait
from crashed import DEADLINE, Commit, check_data, check_outcomes, check_recovered, check_replicas_agree, wait_until_served
from ports import exclusively
from stored import TIMEOUT, admin, archive_of, cluster_at, command, unpack, wait_until_open
from stubs import pb
from versions import LATEST, OLDEST, RELEASES, migrate


class Cases:
    release = None

    def setUp(self):
        # The nodes first dial their stored addresses, where another copy of this cluster might be listening.
        self.enterContext(exclusively(f"crashed-{self.release.version}"))
        self.cluster = cluster_at(self.release, 600, 3, extra=TOLERATE_SLOW_DISK)
        self.enterContext(contextlib.ExitStack()).push(self.cluster)
        expected = unpack(archive_of(self.release, "crashed"), self.cluster)
        self.commits, self.isolated_id = [Commit(*it) for it in expected["commits"]], expected["isolated"]
        self.nodes = self.cluster.nodes
        for node in self.nodes:
            migrate(node)

    def start(self, nodes):
        for node in nodes:
            node.start()
        wait_until_open(self.cluster)

    def check(self, nodes, version):
        wait_until_served(nodes, self.commits)
        self.assertEqual([admin(node, "ClusterStatus").cluster_version for node in nodes], [version] * len(nodes))
        check_outcomes(nodes[-1], self.commits)
        check_data(nodes, self.commits)  # after the retries, which must change nothing

    def retry_unanswered(self):
        """The clients that got no answer try again. Their transactions have aborted or left no trace, so they commit now, once."""
        for index, commit in enumerate(self.commits):
            if not commit.result:
                answer = self.nodes[index % 3].data_service.Commit(commit.request, timeout=TIMEOUT)
                self.assertEqual(answer.result, pb.COMMIT_RESULT_COMMITTED)
                self.commits[index] = commit._replace(result=answer.result, timestamp=answer.timestamp)

    def test_the_cluster_recovers_and_then_upgrades(self):
        self.start(self.nodes)
        check_recovered(self.nodes, self.commits)
        self.check(self.nodes, OLDEST)
        check_replicas_agree(self.cluster)
        command(LIGHTCONE, self.nodes[0], "cluster upgrade")
        self.check(self.nodes, LATEST)
        self.retry_unanswered()
        for node in self.nodes:
            node.kill()
        self.start(self.nodes)
        self.check(self.nodes, LATEST)
        check_replicas_agree(self.cluster)

    def test_the_isolated_node_returns_after_the_upgrade(self):
        def is_upgraded():
            with contextlib.suppress(grpc.RpcError):
                admin(self.nodes[0], "ClusterUpgrade", without=[self.isolated_id])  # The first call ends the migration.
                return all(admin(node, "ClusterStatus").cluster_version == LATEST for node in self.nodes[:2])
            return False
        for node in self.nodes[:2]:
            node.start()
        wait(is_upgraded, DEADLINE, "the upgrade")
        wait_until_open(self.cluster)
        check_recovered(self.nodes[:2], self.commits)
        self.check(self.nodes[:2], LATEST)
        self.start(self.nodes[2:])
        self.check(self.nodes, LATEST)
        self.retry_unanswered()
        self.check(self.nodes, LATEST)
        check_replicas_agree(self.cluster)


for release in RELEASES:
    name = f"Version{release.version}Test"
    globals()[name] = type(name, (Cases, unittest.TestCase), {"release": release})
