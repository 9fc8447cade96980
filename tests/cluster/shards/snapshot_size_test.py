# SPDX-License-Identifier: Apache-2.0
"""A snapshot sends at most 1.2 times the shard's size on disk, whatever its rows are like."""
import random
import unittest
from collections.abc import Callable

from cluster import Cluster, cli, table_bytes
from resharding import shard_at, split_at
from scrape import series
from stubs import pb

RECEIVED = 'snapshot_bytes_total{direction="in"}'
ROWS_PER_COMMIT = 500


class SnapshotSizeTest(unittest.TestCase):
    def check(self, row_count: int, row: Callable[[int], tuple[bytes, bytes]]) -> None:
        cluster = self.enterContext(Cluster(2, http=True)).found(replicas=1)
        cli("cluster", "settings", "splits=off", "balance=off", address=cluster.addresses)
        cluster.create("t", shards=1, replicas=1)
        split_at(cluster.nodes[0], "t", b"\0")  # the log of a right half has no beginning, so a new replica needs a snapshot
        shard, nodes = shard_at(cluster.nodes[0], "t", b"\0"), cluster.node_ids()
        source_id = shard.replicas[0].node
        target_id, = nodes.keys() - {source_id}
        source, target = nodes[source_id], nodes[target_id]
        rows = [row(number) for number in range(row_count)]
        for first in range(0, row_count, ROWS_PER_COMMIT):
            puts = [pb.Mutation(put=pb.Put(key=key, value=value)) for key, value in rows[first:first + ROWS_PER_COMMIT]]
            source.data_service.Commit(pb.CommitRequest(keyspace="t", mutations=puts), timeout=60)
        self.assertEqual(source.stop(), 0)  # which flushes
        disk_size = table_bytes(source)
        source.start()
        cluster.wait_until_whole()

        cli("shard", "move", str(shard.id), "--from", str(source_id), "--to", str(target_id), "--wait", address=source.rpc, timeout=120)
        sent_size = series(target)[RECEIVED]
        print(f"{sent_size:.0f} bytes sent, {disk_size} on disk")
        self.assertGreater(sent_size, 0)
        self.assertLessEqual(sent_size, 1.2 * disk_size)
        expected = dict(rows)
        keys = random.sample(sorted(expected), 100)
        read = target.data_service.Read(pb.ReadRequest(keyspace="t", keys=keys), timeout=60)
        self.assertEqual([item.value for item in read.rows], [expected[key] for key in keys])

    def test_many_small_versions_of_each_key(self) -> None:
        self.check(40000, lambda number: (b"orders/by-customer/%08d" % (number % ROWS_PER_COMMIT), random.randbytes(8)))

    def test_incompressible_values(self) -> None:
        self.check(4000, lambda number: (random.randbytes(16).hex().encode(), random.randbytes(1000)))

    def test_highly_compressible_values(self) -> None:
        self.check(20000, lambda number: (b"%08d" % number, b"v" * 1000))


if __name__ == "__main__":
    unittest.main()
