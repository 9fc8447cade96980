# SPDX-License-Identifier: Apache-2.0
"""What an etcd client sees after a restore, or after another keyspace takes the name."""
import tempfile
import unittest

from cluster import wait
from etcd_client import DEADLINE, EVERYTHING
from etcd_servers import etcd_cluster


class RestoredTest(unittest.TestCase):
    def setUp(self) -> None:
        self.cluster = self.enterContext(etcd_cluster(1))
        self.client = self.cluster.clients[0]
        self.folder = self.enterContext(tempfile.TemporaryDirectory())
        self.client.LeaseGrant(ID=7, TTL=3600)
        self.client.Put(key=b"leased", lease=7)
        self.created = self.client.Put(key=b"z").header.revision
        self.client.Put(key=b"z", value=b"saved")
        self.command("backup create etcd --to DIR")

    def command(self, line: str) -> None:
        self.cluster.lightcone(*line.replace("DIR", self.folder).split())

    def check(self, *lines: str) -> None:
        seen = self.client.Put(key=b"z", value=b"undone").header.revision
        for line in lines:
            self.command(line)
        self.cluster.wait_until_served()
        with self.client.watch(start_revision=seen + 1, **EVERYTHING) as stream:
            while not (response := stream.receive()).canceled:
                self.assertFalse(response.events)
            self.assertGreater(response.compact_revision, seen)
        listed = self.client.Range(**EVERYTHING)
        leased, restored = listed.kvs
        self.assertEqual((leased.lease, restored.value, restored.version, restored.create_revision), (7, b"saved", 2, self.created))
        with self.client.watch(start_revision=listed.header.revision + 1, **EVERYTHING) as stream:
            self.client.LeaseRevoke(ID=7)
            self.assertEqual([event.kv.key for event in stream.events(1)], [b"leased"])

    def test_in_place(self) -> None:
        self.check("backup restore DIR --into etcd --replace")

    def test_a_swap(self) -> None:
        self.check("backup restore DIR --into etcd --replace --swap")

    def test_after_a_deletion(self) -> None:
        self.check("keyspace delete etcd", "backup restore DIR --into etcd")

    def test_an_earlier_copy_is_renamed(self) -> None:
        self.command("backup restore DIR --into copy")
        self.check("keyspace alter etcd --name old", "keyspace alter copy --name etcd")

    def test_an_earlier_copy_is_undeleted(self) -> None:
        self.command("backup restore DIR --into copy")
        self.command("keyspace delete copy")
        self.check("keyspace delete etcd", "keyspace restore copy --name etcd")

    # Regression: restored keys got new mod revisions in key order, which reordered a queue.
    def test_mod_revisions_are_kept(self) -> None:
        def revisions() -> list[tuple[bytes, int]]:
            self.cluster.wait_until_served()
            return [(it.key, it.mod_revision) for it in self.client.Range(**EVERYTHING).kvs]

        for key in b"c", b"a", b"d", b"b":
            self.client.Put(key=key)
        self.command("backup create etcd --to DIR")
        saved = revisions()
        for options in "", "--swap", "":
            self.client.DeleteRange(key=b"c")
            self.client.Put(key=b"a", value=b"undone")
            printed = self.cluster.lightcone("backup", "restore", self.folder, "--into", "etcd", "--replace", *options.split()).stdout
            self.assertEqual(revisions(), saved)
            self.assertEqual("rows changed: 2;" in printed, not options, printed)

    def test_a_restored_lease_expires(self) -> None:
        self.client.LeaseGrant(ID=8, TTL=5)
        self.client.Put(key=b"brief", lease=8)
        self.command("backup create etcd --to DIR")
        self.command("backup restore DIR --into etcd --replace --swap")
        self.cluster.wait_until_served()
        wait(lambda: self.client.Range(key=b"brief").count == 0, DEADLINE, "the end of the lease")
        self.assertEqual(self.client.Range(key=b"leased").count, 1)

    def test_leases_expire_under_a_name_that_resembles_staging(self) -> None:
        self.client.Put(key=b"brief", lease=self.client.LeaseGrant(TTL=2).ID)
        self.command("keyspace alter etcd --name restoring-drill")
        wait(lambda: "brief" not in self.cluster.lightcone("kv", "scan", "restoring-drill").stdout, DEADLINE, "the end of the lease")
