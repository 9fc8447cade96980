# SPDX-License-Identifier: Apache-2.0
"""A replica is moved to a new node while its shard is written to faster than that replica could follow unaided."""
import concurrent.futures
import pathlib
import subprocess
import tempfile
import threading
import time
import unittest

from cluster import LIGHTCONE, Cluster, cli, put, wait
from scrape import series
from slow_sync import slow_sync_library
from stubs import pb

VALUE = b"v" * 100000
WRITERS = 6
WRITE_INTERVAL_S = 0.1  # 6 MB/s in all


class CatchUpTest(unittest.TestCase):
    def start(self, extra="", environment=None):
        self.cluster = Cluster(4, extra, http=True)
        for node in self.cluster.nodes:
            node.environment = environment or {}
        self.enterContext(self.cluster).found()
        cli("cluster", "settings", "splits=off", "balance=off", address=self.cluster.addresses)
        self.cluster.create("t", shards=1)
        self.shard = Cluster.shards("t", self.cluster.nodes[0])[0]
        self.leader = self.cluster.leader_of(self.shard.id, self.cluster.nodes[0])
        self.nodes = self.cluster.node_ids()
        members = {replica.node for replica in self.shard.replicas}
        self.source = next(number for number in members if self.nodes[number] is not self.leader)
        self.target, = self.nodes.keys() - members

    def move(self):
        cli("shard", "move", str(self.shard.id), "--from", str(self.source), "--to", str(self.target), "--wait", "--wait-seconds", "240",
            address=self.leader.rpc, timeout=260)

    def test_a_move_finishes_under_small_writes_at_full_speed(self):
        self.start()
        load = self.enterContext(subprocess.Popen([LIGHTCONE, "--address", self.leader.rpc, "bench", "--keyspace", "t", "--value-size", "8",
                                                   "--outstanding", "2048", "--seconds", "400"], stdout=subprocess.DEVNULL))
        self.addCleanup(load.kill)

        def last_index():
            return max(replica.last for replica in self.leader.admin.ShardShow(pb.ShardShowRequest(shard=self.shard.id), timeout=30).replicas)
        wait(lambda: last_index() > 100000, 120, "a log that is far longer than its cache")
        self.move()
        self.assertIsNone(load.poll())

    def test_writes_are_slowed_for_a_node_with_a_slower_disk(self):
        """With this much memory, the node gets 1 MiB per one or two syncs."""
        library = slow_sync_library(self.enterContext(tempfile.TemporaryDirectory(prefix="lightcone-disk-")))
        self.start("  memory_mb: 256", {"LD_PRELOAD": library})
        pathlib.Path(f"{self.nodes[self.target].data}.sync_ms").write_text("200", encoding="ascii")
        stop = threading.Event()

        def write(key):
            while not stop.is_set():
                began = time.monotonic()
                put(self.leader, "t", key, VALUE, timeout=60)
                stop.wait(began + WRITE_INTERVAL_S - time.monotonic())
        pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(WRITERS + 1))
        self.addCleanup(stop.set)
        for _ in range(200):
            put(self.leader, "t", b"before", VALUE)
        writers = [pool.submit(write, b"%d" % number) for number in range(WRITERS)]
        move = pool.submit(self.move)
        leader_id = next(number for number, node in self.nodes.items() if node is self.leader)
        wait(lambda: "slowed for a lagging replica" in cli("node", "show", str(leader_id), address=self.leader.rpc).stdout, 120, "throttling")
        self.assertIn(f"event=node.writes.catch_up shard={self.shard.id} node={self.target}", self.leader.log_text())
        self.assertGreater(series(self.leader)['writes_slowed_total{size="large"}'], 0)
        move.result()
        stop.set()
        for writer in writers:
            writer.result()


if __name__ == "__main__":
    unittest.main()
