# SPDX-License-Identifier: Apache-2.0
"""Keeps every kind of thread in a node busy at once, for the sanitizers. The nodes then shut down cleanly, which is when leaks are reported."""
import contextlib
import itertools
import json
import os
import unittest

import lightcone

from cluster import OFFLOAD_READS, cli, wait
from load import Load
from scrape import series, total
from secure import SecureCluster, install, reload, tls_dir

ROWS, ORDERS = 3000, 20


class BusyTest(unittest.TestCase):
    def cli(self, *words, **more):
        return cli("--certs", str(self.cluster.root), "--timeout", "120000", *map(str, words), address=self.cluster.addresses, timeout=300, **more)

    def use_streams(self):
        with lightcone.connect(f"lightcone://{self.cluster.addresses}/t", certs=str(self.cluster.root), timeout=120) as db:
            start = db.put("session", "x", ttl=1)
            orders = [b"order%02d" % number for number in range(ORDERS)]
            for order in orders:
                db.commit(lightcone.put(order, "paid"), lightcone.add("0sold", 1), lightcone.emit("mail", "customer", order))
            db.transact(lambda txn: txn.put("0copy", txn.get(orders[0])))
            self.assertEqual([change.key for change in itertools.islice(db.watch("order", after=start), ORDERS)], orders)
            with contextlib.closing(db.consume("mail")) as messages:
                delivered = set()
                while delivered != set(orders):
                    message = next(messages)
                    delivered.add(message.payload)
                    message.done()
            wait(lambda: db.get("session") is None, 60, "the key's expiry")

    def test_many_features_under_load_and_a_clean_shutdown(self):
        cluster = self.cluster = self.enterContext(SecureCluster(4, extra=f"  write_buffer_mb: 1\n  pollers: 3\n{OFFLOAD_READS}", http=True))
        cluster.found(deadline=120)
        self.cli("cluster", "settings", "balance=off")
        cluster.create("t", shards=4).create("bulk", shards=1)
        self.cli("outbox", "topics", "create", "t", "mail")
        rows = [{"key": f"row{number:05}", "value": os.urandom(600).hex()} for number in range(ROWS)]
        with Load(cluster, "t") as load:
            self.cli("kv", "import", "bulk", "-", stdin="".join(json.dumps(row) + "\n" for row in rows))
            self.use_streams()
            self.cli("lock", "t", "job", "--", "true")
            (shard,) = cluster.shards("bulk", cluster.nodes[0])
            wait(lambda: self.cli("shard", "split", shard.id, "row01500", check=False).returncode == 0, 120, "a split")
            voters = {1, 2, 3, 4} - {shard.replicas[0].node}
            self.cli("shard", "place", shard.id, "--voters", ",".join(map(str, voters)), "--wait")
            for node in cluster.nodes:
                install(cluster.pki.node(f"n{node.number}"), tls_dir(node))
                reload(node)
                self.assertTrue(series(node))
            self.assertEqual(cluster.nodes[1].stop(), 0)
            cluster.nodes[1].start()
            cluster.wait_until_whole(120)
            self.cli("backup", "create", "bulk", "--to", cluster.path / "backups")
            self.cli("backup", "restore", cluster.path / "backups", "--into", "restored")
            self.assertTrue(list(map(json.loads, self.cli("kv", "export", "restored").stdout.splitlines())) == rows)
            load.wait_for_progress(deadline=120)
        load.check(cluster, 0)
        self.assertGreater(total(cluster.nodes, 'read_jobs_total{rank="cached"}'), 0)
        self.assertEqual([node.stop() for node in cluster.nodes], [0] * 4)
