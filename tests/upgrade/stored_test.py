# SPDX-License-Identifier: Apache-2.0
"""Today's binary migrates and opens the data directories and backups that the binary of each format version wrote (generate_data.py)."""
import contextlib
import unittest

import lightcone
from cluster import LIGHTCONE, Cluster, get, wait
from stored import (DAY_MS, HOMES, RUN_JOBS, TIMEOUT, admin, archive_of, changes, cluster_at, collection, command, etcd, etcd_history, feed_events,
                    messages, observe, restorable, rows, running, unpack, wait_until_open, written_at_s)
from stubs import pb
from versions import FORMER, LATEST, OLDEST, RELEASES, TABLE, migrate

MINUTES_S, YEAR_S = 600, 365 * DAY_MS // 1000


def unversioned(found):
    return [{**row, "version": 0} for row in found]


@contextlib.contextmanager
def opened(former, age_s, nodes=1):
    cluster = cluster_at(former, age_s, nodes)
    expected = unpack(archive_of(former, "cluster" if nodes > 1 else ""), cluster)
    for node in cluster.nodes:
        migrate(node)
    with cluster:
        wait_until_open(cluster)
        yield cluster, expected


class StoredTest(unittest.TestCase):
    def test_every_format_version_has_a_directory(self):
        with Cluster(1) as cluster:
            self.assertEqual(admin(cluster.found().nodes[0], "ClusterStatus").cluster_version, LATEST)
        self.assertEqual([it for it in FORMER if it != LATEST], list(range(1, LATEST)))  # The latest may still be in development.

    def test_a_directory_opens_upgrades_and_restarts_with_all_its_data(self):
        for former in TABLE:
            with self.subTest(former), opened(former, MINUTES_S) as (cluster, expected):
                self.check_upgrade(cluster, former, expected)

    def test_the_cluster_of_a_release_opens_upgrades_and_restarts_with_all_its_data(self):
        for former in RELEASES[1:]:
            with self.subTest(former), opened(former, MINUTES_S, nodes=3) as (cluster, expected):
                self.check_upgrade(cluster, former, expected)
                if former.version >= 11:
                    self.check_stock(cluster.nodes[0])
                    self.check_change_log(cluster.nodes[0], former, expected["inputs"]["followed"])
                if former.version >= 12:
                    self.check_home_restores(cluster.nodes[0])

    def check_upgrade(self, cluster, former, expected):
        node = cluster.nodes[0]
        self.check(cluster, former, expected, OLDEST)
        admin(node, "ClusterUpgrade")
        self.check(cluster, former, expected, LATEST)
        for each in cluster.nodes:
            each.kill()
        for each in cluster.nodes:
            each.start()
        wait_until_open(cluster)
        self.check(cluster, former, expected, LATEST)
        admin(node, "KeyspaceAlter", keyspace="main", ttl_ms=DAY_MS)  # from now on the gateway adds a TTL to the retried puts
        self.assertEqual(observe(cluster, former.version, expected["inputs"])["outcomes"], expected["seen"]["outcomes"])
        self.check_writes(cluster, former)
        if former.version >= 13:
            self.check_feed(node, expected["inputs"]["fed"])
            self.check_indexes(node)

    def check_feed(self, node, first):
        """The feed job resumes with the first commit that it had not delivered."""
        def delivered():
            return sorted(int(event["timestamp"]) for event in feed_events(node) if event["kind"] != "resolved")
        missed = [change["timestamp"] for change in changes(node, first - 1) if change["key"] >= "a"]
        with running(LIGHTCONE, node, RUN_JOBS):
            wait(lambda: len(delivered()) >= len(missed), 120, "the missed changes")
        self.assertEqual(delivered(), missed)

    def check_indexes(self, node):
        with lightcone.connect(f"lightcone://{node.rpc}/people", timeout=TIMEOUT) as db:
            users = db.collection("users")
            with self.assertRaises(lightcone.Duplicate):
                users.put("impostor", {"email": "ada@unflushed.example"})
            users.delete("ada-flushed")
        found = collection(node)
        self.assertEqual((len(found["by city"]), found["by email"], found["problems"]), (3, [], 0))

    def check_stock(self, node):
        """One home can sell what both have left, and no more."""
        def sell(amount):
            merge = {"key": b"stock", "type": pb.MERGE_TYPE_COUNTER, "amount": -amount, "min": {"value": 0}}
            request = pb.CommitRequest(keyspace=HOMES[0], mutations=[{"merge": merge}])
            return node.data_service.Commit(request, timeout=TIMEOUT).result == pb.COMMIT_RESULT_COMMITTED
        wait(lambda: sell(18), 120, "the sale")
        self.assertFalse(sell(1))
        wait(lambda: get(node, HOMES[1], b"stock") == b"0", 120, "the sale in the other home")

    def check_home_restores(self, node):
        command(LIGHTCONE, node, "kv incr tickets@region1 stock --min 0 -- -5")  # the share that it has inherited
        command(LIGHTCONE, node, "keyspace restore tickets@region2")
        command(LIGHTCONE, node, "backup restore all --keyspace carts --into saved")
        self.assertEqual(get(node, "saved@region1", b"stock", TIMEOUT), b"20")

    def check_change_log(self, node, former, points):
        command(LIGHTCONE, node, "backup verify followed --key-file key")
        for until, stored in points:
            command(LIGHTCONE, node, f"backup restore followed --key-file key --until {until} --into at{until}")
            self.assertEqual(unversioned(rows(node, former.version, f"at{until}")), unversioned(stored))

    def check(self, cluster, former, expected, cluster_version):
        self.assertEqual(admin(cluster.nodes[0], "ClusterStatus").cluster_version, cluster_version)
        seen = observe(cluster, former.version, expected["inputs"])
        for found in seen["rows"], expected["seen"]["rows"]:  # A replicated row gets its version when it arrives.
            found.update({home: unversioned(found[home]) for home in HOMES if home in found})
        for name, answer in expected["seen"].items():
            self.assertEqual(seen[name], answer, f"{name} at cluster version {cluster_version}")

    def check_writes(self, cluster, former):
        """Old records must also work as the input of new commits."""
        node = cluster.nodes[0]
        mutations = [{"merge": {"key": b"counter", "type": pb.MERGE_TYPE_COUNTER, "amount": 2}},
                     {"merge": {"key": b"set", "type": pb.MERGE_TYPE_SET, "element": b"unflushed", "remove": True}}]
        if former.version >= 3:
            first, *rest = messages(node)
            mutations.append({"consume": {"topic": "mail", "key": first.effect.key, "position": first.position}})
        node.data_service.Commit(pb.CommitRequest(keyspace="main", mutations=mutations), timeout=TIMEOUT)
        self.assertEqual(get(node, "main", b"counter"), b"42")
        self.assertIn(b"flushed", get(node, "main", b"set"))
        self.assertNotIn(b"unflushed", get(node, "main", b"set"))
        if former.version >= 3:
            self.assertEqual(messages(node), rest)
        if former.version >= 7:
            admin(node, "KeyspaceRestore", keyspace="deleted")
            self.assertEqual(get(node, "deleted", b"key", timeout=TIMEOUT), b"deleted")
        if former.version >= 12:
            client = etcd(cluster)
            client.LeaseRevoke(ID=client.Range(key=b"flushed").kvs[0].lease)
            self.assertEqual(client.Range(key=b"flushed").count, 0)
            for line in ("kv put books key new", "ledger follow books --to ledger --signing-key books.key --once",
                         "ledger verify ledger --public-key books.pub --live books"):
                command(LIGHTCONE, node, line)

    def test_a_directory_opened_a_year_later_lacks_only_expired_rows(self):
        for former in TABLE:
            now = (written_at_s(former) + YEAR_S) * 1000000 << 12
            with self.subTest(former), opened(former, YEAR_S) as (cluster, expected):
                for keyspace, stored in expected["seen"]["rows"].items():
                    self.assertEqual(rows(cluster.nodes[0], former.version, keyspace), [row for row in stored if not 0 < row["expires_at"] < now])
                if former.version >= 13:
                    self.assertEqual(etcd_history(cluster, expected["inputs"]["revisions"]), expected["seen"]["etcd history"])

    def test_a_full_and_an_incremental_backup_restore_into_a_new_cluster(self):
        for former in (former for former in TABLE if former.version >= 8):
            cluster = cluster_at(former, MINUTES_S)
            node = cluster.nodes[0]
            with self.subTest(former), cluster:
                stored = unpack(archive_of(former), cluster.found(), "backups/")["seen"]["rows"]["main"]
                command(LIGHTCONE, node, "backup verify backups")
                command(LIGHTCONE, node, "backup restore backups --into restored")
                self.assertEqual(unversioned(rows(node, former.version, "restored")), unversioned(stored))

    def test_a_cluster_backup_restores_into_a_new_cluster(self):
        for former in (former for former in TABLE if former.version >= 12):
            with self.subTest(former), cluster_at(former, MINUTES_S) as cluster:
                stored = unpack(archive_of(former), cluster.found(), "all/")["seen"]
                command(LIGHTCONE, cluster.nodes[0], "backup restore all --all")
                for name, found in restorable(cluster, former.version).items():
                    self.assertEqual(found, stored[name], name)
