# SPDX-License-Identifier: Apache-2.0
"""How long an etcd keyspace keeps its history, and the limit on the operations of a transaction."""
import json
import os
import re
import shutil
import tempfile
import unittest
import urllib.request

import grpc

from cluster import shard_space, wait
from etcd_client import DEADLINE, EVERYTHING, epb
from etcd_servers import KEYSPACE, etcd_cluster

RESERVED = b"\xff\xff"
NOTE = "mostly for history: run `etcdctl compact` regularly, or `lightcone keyspace alter etcd --compaction auto`"


class Case(unittest.TestCase):
    def start(self, count=1, **more):
        self.cluster = self.enterContext(etcd_cluster(count, [b"m"], **more))
        self.client = self.cluster.clients[0]
        self.backups = self.enterContext(tempfile.TemporaryDirectory())

    def cli(self, line, check=True):
        done = self.cluster.lightcone(*line.replace("DIR", self.backups).split(), check=check)
        return done.stdout if check else done.stderr

    def put(self, key, value=b"", **more):
        return self.client.Put(key=key, value=value, **more).header.revision

    def is_manual(self, name=KEYSPACE):
        keyspace, = (it for it in json.loads(self.cli("keyspace list --format json"))["keyspaces"] if it["name"] == name)
        return keyspace.get("options", {}).get("manual_compaction", False)

    def replay(self, revision, count):
        with self.client.watch(**EVERYTHING, start_revision=revision) as stream:
            return [event.kv.value for event in stream.events(count)]

    def assert_compacted(self, revision):
        self.assertRaisesRegex(grpc.RpcError, "has been compacted", self.client.Range, key=b"a", revision=revision)


class OptionTest(Case):
    def test_only_etcd_keyspaces_have_a_compaction_mode(self):
        self.start()
        self.assertIn("compaction manual", self.cli("keyspace show etcd"))
        self.cli("keyspace create other --etcd --compaction auto")
        self.cli("keyspace create plain")
        self.assertEqual([self.is_manual(name) for name in ("etcd", "other", "plain")], [True, False, False])
        self.assertIn("provenance on, compaction manual", self.cli("keyspace alter other --compaction manual --provenance on"))
        for line in ("create wrong --compaction manual", "alter plain --compaction manual", "alter plain --compaction auto"):
            self.assertIn("only for etcd keyspaces", self.cli(f"keyspace {line}", check=False))
        self.assertIn("expected manual or auto", self.cli("keyspace alter etcd --compaction 1h", check=False))

    def test_a_copy_gets_the_saved_mode_and_a_replacement_the_current_one(self):
        self.start()
        for saved, current in (("manual", "auto"), ("auto", "manual")):
            self.cli(f"keyspace alter etcd --compaction {saved}")
            self.cli(f"backup create etcd --to DIR/{saved}")
            self.cli(f"keyspace alter etcd --compaction {current}")
            self.cli(f"backup restore DIR/{saved} --into {saved}")
            self.cli(f"backup restore DIR/{saved} --into etcd --replace --swap")
            self.assertEqual((self.is_manual(saved), self.is_manual()), (saved == "manual", current == "manual"))

    def test_the_first_revisions_of_etcd_mean_the_beginning(self):
        self.start()
        former = self.put(b"a", b"former")
        self.cli("keyspace delete etcd")
        self.cli("keyspace create etcd --etcd")
        self.cluster.wait_until_served()
        self.put(b"a", b"1")
        self.put(b"a", b"2")
        self.assertEqual([self.replay(revision, 2) for revision in (1, 2)], [[b"1", b"2"]] * 2)
        self.assertEqual([self.client.Range(**EVERYTHING, revision=revision).count for revision in (1, 2)], [0, 0])
        self.assert_compacted(former)
        self.cli("keyspace alter etcd --name away")
        self.cli("keyspace alter away --name etcd")
        self.cluster.wait_until_served()
        self.assert_compacted(1)

    def test_the_operation_limit_is_a_setting(self):
        self.start(extra="etcd: {max_txn_ops: 1024}")
        lease = self.client.LeaseGrant(TTL=600).ID
        keys = [b"%c%d" % (b"az"[i % 2], i) for i in range(1025)]
        absent = [epb.Compare(key=key, target="VERSION", version=0) for key in keys]
        puts = [epb.RequestOp(request_put=epb.PutRequest(key=key, value=key, lease=lease)) for key in keys]
        gets = [epb.RequestOp(request_range=epb.RangeRequest(key=key)) for key in keys]
        self.assertRaisesRegex(grpc.RpcError, "too many operations", self.client.Txn, success=puts)
        largest = {"compare": absent[1:], "success": puts[1:], "failure": gets[1:]}
        self.assertTrue(self.client.Txn(**largest).succeeded)
        self.assertEqual([it.response_range.kvs[0].value for it in self.client.Txn(**largest).responses], keys[1:])


class HistoryTest(Case):
    def shards(self):
        return self.cluster.shards(KEYSPACE, self.cluster.nodes[0])

    def thresholds(self):
        return [int(shard_space(shard.id, self.cluster.addresses)["gc"]) for shard in self.shards()]

    def timestamp(self, key):
        return int(json.loads(self.cli(f"kv get etcd {key} --format json"))["version"])

    def test_history_lasts_until_it_is_compacted_but_that_of_leases_does_not(self):
        self.start(3)
        self.cli("keyspace alter etcd --retention 10s")
        lease = self.client.LeaseGrant(TTL=600).ID
        first = self.put(b"a", b"1")
        self.put(b"z", b"2", lease=lease)
        self.put(b"a", b"3")
        kept = self.put(b"z", b"4", lease=lease)
        written = self.timestamp("z")
        wait(lambda: self.shards()[-1].start.endswith(RESERVED) and self.thresholds()[-1] > written, 90, "collection of the leases")
        self.assertEqual(self.thresholds()[:2], [0, 0])
        self.assertEqual(self.replay(first, 4), [b"1", b"2", b"3", b"4"])
        self.assertIn("a shard of their own", self.cli(f"shard merge {self.shards()[1].id}", check=False))

        self.assertEqual(len(self.cli("kv export etcd --lossy").splitlines()), 2)
        self.cli("backup create etcd --to DIR")
        self.cli("backup restore DIR --into copy")
        self.assertEqual(self.cli("kv count copy").strip(), "2")

        self.put(b"a", b"5")
        self.put(b"z", b"6", lease=lease)
        latest = self.timestamp("a")
        self.client.Compact(revision=kept)
        wait(lambda: self.thresholds()[:2] == [written - 1] * 2, 90, "collection up to the compacted revision")
        self.assertEqual(self.replay(kept, 3), [b"4", b"5", b"6"])
        self.assertEqual(self.client.Range(key=b"a", revision=kept).kvs[0].value, b"3")

        self.cli("keyspace alter etcd --compaction auto")
        wait(lambda: min(self.thresholds()) >= latest, 90, "automatic compaction")
        self.assert_compacted(kept)
        self.client.LeaseRevoke(ID=lease)
        self.assertEqual(self.client.Range(key=b"z").count, 0)

    def test_a_full_disk_does_not_prevent_compaction(self):
        self.start()
        revision, (node,) = self.put(b"a"), self.cluster.nodes
        node.stop()
        node.config.write_text(f"{node.config.read_text()}\ndisk: {{reserve_mb: {int(1.3 * shutil.disk_usage(node.data).free) >> 20}}}\n")
        node.start()

        def is_full():
            try:
                return not self.put(b"b")
            except grpc.RpcError as error:
                return "database space exceeded" in error.details()
        wait(is_full, 90, "the full disk")
        self.client.Compact(revision=revision)
        self.assert_compacted(revision - 1)

    def test_status_warns_of_history_until_a_compaction_frees_it(self):
        self.start(http=True)
        self.cli("keyspace create full --etcd --max-size 2MiB")
        for name in ("etcd", "full"):
            self.cli(f"keyspace alter {name} --retention 10s --max-size 2MiB")

        def fill(name, key):
            done = self.cluster.lightcone("kv", "put", name, key, os.urandom(50_000).hex(), check=False)
            return "quota exceeded" in done.stderr

        def uncompacted():
            with urllib.request.urlopen(f"http://{self.cluster.nodes[0].http}/metrics", timeout=DEADLINE) as page:
                return float(re.search(rb"(?m)^lightcone_etcd_uncompacted_bytes (.*)", page.read())[1])
        wait(lambda: fill("full", os.urandom(8).hex()), 90, "the quota")
        wait(lambda: fill("etcd", "a"), 90, "the quota")
        self.assertIn("etcdctl compact", self.cli("kv put etcd a b", check=False))
        wait(lambda: NOTE in self.cli("cluster status"), 90, "the warning")
        self.assertEqual(self.cli("cluster status").count("mostly for history"), 1)
        wait(lambda: uncompacted() > 1 << 20, DEADLINE, "the metric")
        self.assertEqual(len(self.shards()), 2)  # it has no leases

        self.client.Compact(revision=self.client.Range(key=b"a").header.revision)
        wait(lambda: not self.cli("kv put etcd a b", check=False).count("quota"), 4 * DEADLINE, "free space")
        wait(lambda: NOTE not in self.cli("cluster status") and uncompacted() == 0, DEADLINE, "the end of the warning")


if __name__ == "__main__":
    unittest.main()
