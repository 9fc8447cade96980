#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Real processes that are far apart: leases, scans, and a replica that returns by a snapshot."""
import unittest

from apart import ROWS, cluster_apart, outrun, replica_of, roles, write_without
from cluster import put, wait
from stubs import pb


def scan(node, **more):
    return list(node.data_service.Scan(pb.ScanRequest(keyspace="bench", **more), timeout=120))


def rows_of(pages):
    return [(row.key, row.value) for page in pages for row in page.rows]


class DistanceTest(unittest.TestCase):
    def test_grants_outlast_a_long_round_trip(self):
        with cluster_apart(300) as cluster:
            leader, _ = roles(cluster)
            wait(lambda: all(link.support_duration_ms >= 1000 and link.support_remaining_ms > 0
                             for link in leader.admin.NodeShow(pb.NodeShowRequest(), timeout=10).peers), 30, "longer grants")

    def test_a_scan_fetches_several_pages_at_once_from_a_distant_leader(self):
        with cluster_apart(20) as cluster:
            leader, follower = roles(cluster)
            keys = [b"%03d" % number for number in range(200)]
            mutations = [pb.Mutation(put=pb.Put(key=key, value=key)) for key in keys]
            leader.data_service.Commit(pb.CommitRequest(keyspace="bench", mutations=mutations), timeout=30)
            for reverse in (False, True):
                order = keys[::-1] if reverse else keys
                pages = scan(follower, page_rows=7, limit=150, reverse=reverse)
                self.assertEqual(rows_of(pages), [(key, key) for key in order[:150]])
                self.assertEqual([len(page.rows) for page in pages], [7] * 21 + [3])
                self.assertEqual([page.resume for page in pages[:-1]], order[6 if reverse else 7:150:7])
                self.assertLessEqual(len({page.header.certificate.timestamp for page in pages}), 2)

    # Regression: the log kept only 65,536 entries for a replica, however small they were.
    def test_a_replica_that_missed_many_small_commits_needs_no_snapshot(self):
        with cluster_apart(1) as cluster:
            leader, follower = roles(cluster)
            write_without(leader, follower, 8)
            wait(lambda: sum(it.stat().st_size for it in leader.data.rglob("*.sst")) > 8 * ROWS, 60, "a flush")
            follower.start()
            wait(lambda: replica_of(cluster, follower).get("applied", 0) > ROWS, 120, "the replica's return")
            self.assertNotIn("replica.snapshot.receive", follower.log_text())

    def test_a_replica_keeps_its_state_through_a_snapshot_that_breaks_off(self):
        with cluster_apart(50) as cluster:
            leader, follower = roles(cluster)
            written = put(leader, "bench", b"early", b"kept").timestamp
            early = pb.ReadRequest(keyspace="bench", keys=[b"early"], at=written)
            wait(lambda: int(replica_of(cluster, follower)["closed"]) >= written)
            put(leader, "bench", b"later", b"its entry carries what is closed")
            wait(lambda: replica_of(cluster, follower)["applied"] == replica_of(cluster, leader)["last"])
            outrun(cluster, leader, follower, 1000)
            follower.start()
            wait(lambda: "replica.snapshot.receive" in follower.log_text(), 60, "a snapshot")
            others = [node for node in cluster.nodes if node is not follower]
            for node in others:
                node.pause()
            self.assertIn("keeps_state=true", follower.log_text())
            # A node that has just started waits a while for news of the catalogue.
            wait(lambda: follower.data_service.Read.future(early, timeout=30).exception() is None, what="a read")
            self.assertEqual(follower.data_service.Read(early, timeout=30).rows[0].value, b"kept")
            follower.kill()
            for node in others:
                node.resume()
            follower.start()
            wait(lambda: replica_of(cluster, follower).get("applied", 0) > ROWS, 120, "the replica's return")
            wanted = rows_of(scan(leader))
            self.assertEqual(len(wanted), ROWS + 2)
            wait(lambda: replica_of(cluster, follower)["health"] == "whole")
            for node in others:
                node.kill()
            self.assertTrue(rows_of(scan(follower, consistency=pb.CONSISTENCY_ANY)) == wanted)


if __name__ == "__main__":
    unittest.main()
