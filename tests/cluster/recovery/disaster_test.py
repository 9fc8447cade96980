# SPDX-License-Identifier: Apache-2.0
"""Recovery keeps every survivor, also one that missed splits and merges, and reports what is lost."""
import json
import unittest

from cluster import Cluster, cli, put, wait
from log_lines import lines
from scrape import total
from stubs import pb, rpc


class DisasterCase(unittest.TestCase):
    def command(self, line, via=None, check=True):
        return cli(*line.split(), address=(via or self.via).rpc, check=check)

    def ask(self, line, via=None):
        return json.loads(self.command(f"--format json {line}", via).stdout)

    def plan(self, line):
        wait(lambda: self.command(line, check=False).returncode == 0, 60, "a plan")
        return self.ask(line)

    def rows(self, line, via=None):
        return {row["key"]: row["value"] for row in map(json.loads, self.command(line, via, check=False).stdout.splitlines())}

    def await_equal_logs(self):
        def is_replicated(shard):
            return len({it.last for it in self.via.admin.ShardShow(pb.ShardShowRequest(shard=shard.id), timeout=10).replicas}) == 1
        wait(lambda: all(map(is_replicated, self.via.admin.MapGet(pb.MapGetRequest(), timeout=10).shards)), 60, "equal logs")

    def states(self, keyspace):
        return [(it["start"], it["end"], it["state"]) for it in keyspace["ranges"]]


class MissedRangesTest(DisasterCase):
    # Regression: a survivor that had missed a split or a merge was refused, and a rescue of its rows timed out.
    def test_a_survivor_that_missed_a_split_and_a_merge(self):
        cluster = self.enterContext(Cluster(5)).found(replicas=5)
        node = cluster.node_ids()
        self.via = node[1]
        self.command("cluster settings balance=off disks.low_percent=0 disks.full_percent=0")
        cluster.create("t", 4, splits=[b"g", b"n", b"t"], no_strict=True)  # it will lose its first shard
        for shard, voters in zip(cluster.shards("t", self.via), ("4", "3,4,5", "3,4,5", "3,4,5")):
            if {it.node for it in shard.replicas} != set(map(int, voters.split(","))):
                self.command(f"shard place {shard.id} --voters {voters} --wait")
        for key in "ahovz":
            self.command(f"kv put t {key} kept")
        self.await_equal_logs()
        self.command("cluster settings repair=off")
        node[3].stop()
        self.command("shard merge 17")
        self.command("shard split 19 w")
        written = int(self.ask("kv put t z lost")["timestamp"])
        node[4].kill()
        node[5].kill()
        node[3].start()

        kept = dict.fromkeys("hovz", "kept")
        wait(lambda: self.rows("kv export t --rescue --timeout 1000", node[3]) == kept, 60, "the rescued rows")
        rescue = self.command("kv export t --rescue --timeout 1000", node[3], check=False)
        self.assertEqual(rescue.returncode, 4)
        self.assertIn('keys from "" to "g" are missing', rescue.stderr)

        recover = "shard unsafe-recover --gone 4,5"
        wait(lambda: sum("refused" in it for it in self.plan(recover)["shards"]) == 1, 60, "a plan for all but one shard")
        done = self.command(f"--format json {recover} --confirm {self.plan(recover)['token']} --reason fire", check=False)
        (keyspace,) = json.loads(done.stdout)["keyspaces"]
        self.assertEqual(self.states(keyspace), [("", "g", "lost"), ("g", "n", "recovered"), ("n", "t", "recovered"), ("t", None, "recovered")])
        self.assertLess(int(keyspace["complete_until"]), written)
        self.assertEqual(self.rows("kv export t --start g"), kept)
        self.command("kv put t z new")


class DonorTest(DisasterCase):
    # Regression: a copy whose first key had a newer copy was removed, although nobody else had its other keys.
    def test_an_old_copy_fills_the_gap_beside_a_newer_one(self):
        cluster = self.enterContext(Cluster(5)).found(replicas=5)
        node = cluster.node_ids()
        self.via = node[1]
        self.command("cluster settings balance=off disks.low_percent=0 disks.full_percent=0")
        cluster.create("t", 1)
        self.command("shard place 16 --voters 3,4,5 --learners 2 --wait")
        for key in "az":
            self.command(f"kv put t {key} old")
        self.await_equal_logs()
        self.command("cluster settings repair=off")
        node[3].stop()
        self.command("shard split 16 m")
        self.command("shard place 17 --voters 4 --wait")
        self.command("kv put t a new")
        wait(lambda: self.rows("kv export t --rescue --end m", node[2]) == {"a": "new"}, 60, "the row on the learner")
        node[4].kill()
        node[5].kill()
        node[3].start()
        recover = "shard unsafe-recover --gone 4,5"
        (keyspace,) = self.ask(f"{recover} --confirm {self.plan(recover)['token']} --reason fire")["keyspaces"]
        self.assertEqual([(it["state"], it.get("node")) for it in keyspace["ranges"]], [("recovered", 2), ("recovered", 3)])
        node[3].kill()
        node[3].start()
        wait(lambda: self.rows("kv export t") == {"a": "new", "z": "old"}, 60, "both rows")
        self.command("kv put t z new")


class DeletedKeyspaceTest(DisasterCase):
    # Regression: a lost shard of a deleted keyspace made every later recovery exit with 1.
    def test_a_shard_without_a_copy_is_skipped(self):
        cluster = self.enterContext(Cluster(3)).found()
        node = cluster.node_ids()
        self.via = node[1]
        self.command("cluster settings balance=off disks.low_percent=0 disks.full_percent=0")
        region = f"region{node[3].number}"
        self.command(f"keyspace create old --replicas 1 --regions {region} --wait")
        self.command(f"keyspace create t --replicas 1 --regions {region} --read-regions region{self.via.number} --wait")
        self.command("kv put t a kept")
        self.await_equal_logs()
        self.command("keyspace delete old")
        node[3].kill()
        recover = "shard unsafe-recover --gone 3"
        done = self.command(f"{recover} --confirm {self.plan(recover)['token']} --reason fire")
        self.assertIn("of deleted keyspace old", done.stderr)
        self.assertEqual(self.rows("kv export t"), {"a": "kept"})
        self.assertIn("every other shard has a quorum", self.command(recover).stdout)


class TwoRegionsTest(DisasterCase):
    # Regression: the recovery of the catalog kept one node, and lost the shards that only its neighbors had.
    def test_the_region_with_the_catalog_is_lost(self):
        cluster = Cluster(5)
        for node in cluster.nodes:
            node.config.write_text(node.config.read_text().replace(f"region{node.number}", "eu" if node.number < 3 else "us"))
        self.enterContext(cluster).found(replicas=1)
        self.via = cluster.nodes[-1]
        lost = [number for number, node in cluster.node_ids().items() if node.number < 3]
        self.command("cluster settings catalog.voters_max=1 disks.low_percent=0 disks.full_percent=0")
        self.command("keyspace create carts --everywhere --homes eu,us --split-at g --split-at n")
        self.command("keyspace create prices --replicas 1 --regions eu --read-regions us --split-at g --split-at n")
        wait(lambda: all(len(it.replicas) == 2 for it in cluster.shards("prices", self.via)), 60, "read replicas")
        kept = dict.fromkeys("aho", "kept")
        for key in kept:
            self.command(f"kv put carts@eu {key} kept")
            self.command(f"kv put prices {key} kept")
        wait(lambda: self.rows("kv export carts@us") == kept, 60, "the rows in the other home")
        self.await_equal_logs()
        self.assertIn("the catalog loses its quorum with region eu", self.command("cluster status").stdout)
        for node in cluster.nodes[:2]:
            node.kill()

        recover = f"cluster unsafe-recover --gone {lost[0]},{lost[1]}"
        plan = self.plan(recover)
        self.assertEqual(len(plan["survivors"]), 3)
        self.assertEqual({it["name"]: {state for *_, state in self.states(it)} for it in plan["keyspaces"]},
                         {"carts@eu": {"lost"}, "carts@us": {"intact"}, "prices": {"recovered"}})
        (advice,) = (line for line in self.command(recover).stdout.splitlines() if "keyspace alter" in line)
        result = self.ask(f"{recover} --confirm {plan['token']} --force --reason fire")
        self.assertEqual([it["ranges"] for it in result["keyspaces"]], [it["ranges"] for it in plan["keyspaces"]])
        self.command(advice)
        for node in cluster.nodes[2:]:
            self.assertEqual((self.rows("kv export carts", node), self.rows("kv export prices", node)), (kept, kept))
        self.command("kv put prices a new")
        self.assertNotIn("detached", self.command("keyspace show carts").stdout)


class SecondDisasterTest(DisasterCase):
    # Regression: of two survivors, one lost its copies and got no new ones, so the other's failure lost everything.
    def test_two_survivors_keep_two_copies(self):
        cluster = self.enterContext(Cluster(5)).found(replicas=5)
        node = cluster.node_ids()
        self.via = node[4]
        self.command("cluster settings disks.low_percent=0 disks.full_percent=0")
        cluster.create("t", 1, replicas=5)
        self.command("kv put t a kept")
        self.await_equal_logs()
        for number in (1, 2, 3):
            node[number].kill()
        recover = "cluster unsafe-recover --gone 1,2,3"
        self.command(f"{recover} --confirm {self.plan(recover)['token']} --force --reason fire")
        wait(lambda: {it.node for it in cluster.shards("t", self.via)[0].replicas} == {4, 5}, 30, "a replica on each survivor")
        self.command("kv put t b kept")
        kept = dict.fromkeys("ab", "kept")
        wait(lambda: len({it.last for it in self.via.admin.ShardShow(pb.ShardShowRequest(shard=16), timeout=10).replicas}) == 1, 60, "equal logs")

        node[4].kill()
        self.via = node[5]
        recover = "cluster unsafe-recover --gone 4"
        self.command(f"{recover} --confirm {self.plan(recover)['token']} --force --reason flood")
        self.assertEqual(self.rows("kv export t"), kept)


class RescueTest(DisasterCase):
    # Regression: a rescue of an idle shard exported expired rows, and CSV has no column for the expiry.
    def test_expired_rows_are_left_out(self):
        cluster = self.enterContext(Cluster(1)).found()
        self.via = cluster.nodes[0]
        cluster.create("t", 1, replicas=1)
        self.command("kv put t a kept")
        self.command("kv put t b expired --ttl 1s")
        wait(lambda: self.rows("kv export t") == {"a": "kept"}, 60, "the expiry")
        wait(lambda: "b" not in self.command("kv scan t --consistency any").stdout, 60, "a closed timestamp after the expiry")
        self.assertEqual(self.rows("kv export t --rescue"), {"a": "kept"})

    # Regression: any reader could stall the shard loop, which walked all deleted rows in one turn.
    def test_each_page_is_read_by_a_job(self) -> None:
        cluster = self.enterContext(Cluster(1, http=True)).found()
        self.via = cluster.create("t", 1, replicas=1).nodes[0]
        rows = {key: key * 800_000 for key in "abcdz"}
        for key, value in rows.items():
            put(self.via, "t", key.encode(), value.encode())
        self.assertTrue(self.rows("kv export t --rescue") == rows)
        pages = 200  # far more than the node's own jobs
        for _ in range(pages):
            self.via.admin.NodeRescue(pb.NodeRescueRequest(keyspace="t", end=b"a"), timeout=30)
        wait(lambda: total(cluster.nodes, 'read_jobs_total{rank="long"}') >= pages, what="a job for each page")


class MissedSplitTest(DisasterCase):
    def test_several_survivors_of_which_one_missed_a_split(self):
        cluster = self.enterContext(Cluster(4)).found()
        node = cluster.node_ids()
        self.via = node[1]
        self.command("cluster settings balance=off disks.low_percent=0 disks.full_percent=0")
        cluster.create("t", 1)
        if {it.node for it in cluster.shards("t", self.via)[0].replicas} != {2, 3, 4}:
            self.command("shard place 16 --voters 2,3,4 --wait")
        kept = dict.fromkeys("az", "kept")
        for key in kept:
            self.command(f"kv put t {key} kept")
        self.await_equal_logs()
        self.command("cluster settings repair=off")
        node[4].stop()
        self.command("shard split 16 m")
        node[1].stop()
        for number in (2, 3):
            node[number].kill()
        for number in (1, 4):
            node[number].start()
        self.via = node[4]
        recover = "cluster unsafe-recover --gone 2,3"
        plan = self.plan(recover)
        self.assertEqual(self.states(plan["keyspaces"][0]), [("", None, "recovered")])
        self.command(f"{recover} --confirm {plan['token']} --force --reason fire")
        self.assertEqual(self.rows("kv export t", node[1]), kept)
        self.command("kv put t z new", node[1])


class RemnantTest(DisasterCase):
    """Node 3 misses a split. The right half moves to nodes 4 and 5 and is lost, and the left half sends node 3 a snapshot."""

    def commit(self, number, value):
        mutations = [pb.Mutation(put=pb.Put(key=b"z", value=value)), pb.Mutation(emit=pb.Effect(topic="mail", key=b"z", payload=value))]
        return self.via.data_service.Commit(pb.CommitRequest(keyspace="t", txn_id=bytes([number]) * 16, mutations=mutations), timeout=30)

    def lose_the_right_half(self):
        cluster = self.enterContext(Cluster(5)).found(replicas=5)
        self.node = node = cluster.node_ids()
        self.via = node[1]
        self.command("cluster settings balance=off disks.low_percent=0 disks.full_percent=0")
        cluster.create("t", 1)
        self.command("outbox topics create t mail")
        self.command("shard place 16 --voters 3,4,5 --wait")
        self.command("kv put t a old")
        self.kept = self.commit(1, b"old")
        self.await_equal_logs()
        self.command("cluster settings repair=off")
        node[3].stop()
        self.command("shard split 16 m")
        self.command("shard place 17 --voters 4 --wait")
        self.command("shard place 16 --voters 1,2,3 --wait")  # the new logs begin after the split
        self.command("kv put t a new")
        self.lost = self.commit(2, b"lost")
        node[4].kill()
        node[5].kill()
        node[3].start()
        wait(lambda: lines(node[3], "replica.snapshot.installed", shard=16), 60, "the snapshot")
        node[3].kill()
        node[3].start()
        wait(lambda: self.rows("kv export t --rescue --timeout 1000", node[3]) == {"a": "new", "z": "old"}, 60, "the rescued rows")

    def recover(self, line, options=""):
        (keyspace,) = self.ask(f"{line} --confirm {self.plan(line)['token']} --reason fire {options}")["keyspaces"]
        self.assertEqual([(it["state"], it["node"]) for it in keyspace["ranges"] if it["start"] == "m"], [("recovered", 3)])
        self.assertIn(int(keyspace["complete_until"]), range(self.kept.timestamp, self.lost.timestamp))
        wait(lambda: self.rows("kv export t") == {"a": "new", "z": "old"}, 60, "both rows")
        self.assertEqual(self.rows(f"kv export t --at {keyspace['complete_until']}"), {"a": "old", "z": "old"})
        self.assertEqual(self.commit(1, b"old").timestamp, self.kept.timestamp)
        self.assertGreater(self.commit(2, b"lost").timestamp, self.lost.timestamp)
        waiting = rpc.OutboxStub(self.via.channel).Show(pb.OutboxShowRequest(keyspace="t", topic="mail"), timeout=30).effects
        self.assertEqual([it.effect.payload for it in waiting], [b"old", b"lost"])

    def test_the_shard_is_recovered(self):
        self.lose_the_right_half()
        self.recover("shard unsafe-recover --gone 4,5")

    def test_the_cluster_is_recovered(self):
        self.lose_the_right_half()
        self.node[2].kill()
        self.recover("cluster unsafe-recover --gone 2,4,5", "--force")


if __name__ == "__main__":
    unittest.main()
