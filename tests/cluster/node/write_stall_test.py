# SPDX-License-Identifier: Apache-2.0
"""Flushes that fall behind: a preloaded library holds up the syncs of `data`, whose memtables are small."""
import json
import os
import pathlib
import subprocess
import tempfile
import time
import unittest

import grpc

from cluster import LIGHTCONE, Cluster, cli, detail, get, put, wait
from scrape import series
from slow_sync import slow_sync_library
from stubs import pb

VALUE = b"v" * 65536


def show(node):
    return node.admin.NodeShow(pb.NodeShowRequest(), timeout=10)


def hold_flushes(node, holds=True):
    pathlib.Path(f"{node.data}.sync_ms").write_text("600000" if holds else "", encoding="ascii")


class DebtTest(unittest.TestCase):
    def cluster(self, count):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="lightcone-debt-")))
        library = slow_sync_library(self.folder, "data")
        made = Cluster(count, "  write_buffer_mb: 1", http=True)
        for node in made.nodes:
            node.environment = {"LD_PRELOAD": library}
        self.enterContext(made)
        for node in made.nodes:
            self.addCleanup(hold_flushes, node, False)
        self.written = []
        return made.found().create("t", shards=3, replicas=count, splits=[b"b", b"c"])

    def write(self, node, prefix):
        """Puts one large value; one that is refused or takes long is left alone."""
        key = b"%s%d" % (prefix, len(self.written))
        try:
            put(node, "t", key, VALUE, timeout=2)
            self.written.append(key)
        except grpc.RpcError:
            pass

    def test_large_writes_are_told_a_time_and_small_ones_go_on(self):
        node = self.cluster(1).nodes[0]
        self.assertEqual(show(node).write_state, "free")
        hold_flushes(node)
        wait(lambda: self.write(node, b"a") or show(node).debt_percent >= 90, 60, "a debt of 90 %")

        # RocksDB counts whole arena blocks of the active memtable, but only the used bytes of a full one. Its estimate thus
        # falls by up to one block, or 2.5%, at the next switch. Small writes are still admitted, and add that margin.
        def has_margin():
            put(node, "t", b"a" + os.urandom(8), VALUE[:3000])
            return show(node).debt_percent >= 93
        wait(has_margin, 60, "a debt of 93 %")
        for keys in ([b"a"], [b"a", b"b"]):
            with self.assertRaises(grpc.RpcError) as caught:
                mutations = [pb.Mutation(put=pb.Put(key=key, value=VALUE)) for key in keys]
                node.data_service.Commit(pb.CommitRequest(keyspace="t", mutations=mutations), timeout=20)
            told = detail(caught.exception)
            self.assertEqual((told.status, told.retry_after_ms), ("OVERLOADED", 200))
            self.assertIn("the flushes and compactions of node 1 are behind", told.message)
        put(node, "t", b"small", b"v")
        self.assertEqual(get(node, "t", b"small"), b"v")
        self.assertRegex(cli("node", "show", "1", address=node.rpc).stdout, r"writes +slowed, compaction backlog 9\d %")
        self.assertIn("event=node.writes.slowed", node.log_text())

        def refused():
            return series(node)['writes_slowed_total{size="large"}']
        before = refused()
        rows = self.folder / "rows.jsonl"
        rows.write_text("".join(json.dumps({"key": f"c{i}", "value": "v" * 10000}) + "\n" for i in range(500)))
        with subprocess.Popen([LIGHTCONE, "--address", node.rpc, "kv", "import", "t", rows], stdout=subprocess.DEVNULL) as process:
            wait(lambda: refused() > before, 30, "an import that is refused")
            hold_flushes(node, False)
            self.assertEqual(process.wait(60), 0)
        self.assertEqual(get(node, "t", b"c499"), b"v" * 10000)

    def test_a_nearly_full_memtable_is_flushed_before_rocksdb_would(self):
        """Its log is too short for a flush, and the period of a minute is far."""
        with Cluster(1, "  write_buffer_mb: 64", http=True) as cluster:
            node = cluster.found().create("t", shards=1, replicas=1).nodes[0]
            time.sleep(2)  # the change of the catalogue is flushed within a second

            def flushed():
                return series(node)['store_size_bytes{store="data"}'] > 40 << 20
            while series(node)['store_memtable_bytes{store="data"}'] < 60 << 20 and not flushed():
                put(node, "t", os.urandom(8), os.urandom(256 << 10))
            wait(flushed, 30, "a flush at nine tenths")

    def test_a_stalled_node_answers_gives_its_leaderships_away_and_catches_up(self):
        cluster = self.cluster(3)
        shards = Cluster.shards("t", cluster.nodes[0])
        stalled = cluster.leader_of(shards[0].id, cluster.nodes[0])
        other = next(node for node in cluster.nodes if node is not stalled)
        hold_flushes(stalled)
        wait(lambda: self.write(other, b"b") or self.write(other, b"c") or show(stalled).write_state == "stalled", 60, "a stall")
        wait(lambda: show(stalled).leader_count == 0, 30, "a stalled node that leads nothing")
        self.assertIn("event=node.writes.stalled", stalled.log_text())
        count = len(self.written)
        wait(lambda: self.write(stalled, b"a") or len(self.written) >= count + 20, 60, "writes beside the stall")
        self.assertEqual(get(stalled, "t", self.written[-1]), VALUE)
        hold_flushes(stalled, False)
        wait(lambda: "event=node.writes.resumed" in stalled.log_text(), 30, "the end of the stall")

        def leads_again():
            cli("shard", "transfer", str(shards[0].id), "--to", str(show(stalled).node.id), address=other.rpc, check=False)
            return cluster.leader_of(shards[0].id, other) is stalled
        wait(leads_again, 60, "a node that leads again")
        for key in self.written:
            self.assertEqual(get(stalled, "t", key), VALUE)


if __name__ == "__main__":
    unittest.main()
