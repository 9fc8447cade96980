# SPDX-License-Identifier: Apache-2.0
"""Keyspaces that are created with a placement policy, warnings about policies, and `keyspace show`."""
import json
import os
import shutil
import unittest

from cluster import Cluster, cli, put, wait

RESERVE_MB_MAX = 1 << 20


def read_if_present(path):
    try:
        return path.read_bytes()
    except FileNotFoundError:
        return b""


class KeyspaceCase(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(4)).found()
        cls.command("cluster settings disks.low_percent=0 disks.full_percent=0")
        cls.ids = {node.number: number for number, node in cls.cluster.node_ids().items()}

    @classmethod
    def command(cls, line, check=True):
        return cli(*line.split(), address=cls.cluster.addresses, check=check)

    def ask(self, line):
        return json.loads(self.command(f"--format json {line}").stdout)

    def holders(self, keyspace):
        return {item["node"] for shard in self.ask(f"shard list {keyspace}")["shards"] for item in shard["replicas"]}


class KeyspaceTest(KeyspaceCase):
    # Regression: the first rows could be stored outside `--regions`, and a crash could leave the keyspace without its policy.
    def test_the_first_row_stays_in_its_regions(self):
        self.command("keyspace create resident --shards 8 --regions region1,region2,region3")
        self.assertEqual(len(self.holders("resident") & {self.ids[4]}), 0)
        secret = os.urandom(32)
        for shard in self.cluster.shards("resident", self.cluster.nodes[3]):
            put(self.cluster.nodes[3], "resident", shard.start[4:] + b"!", secret)
        logs = list(self.cluster.nodes[3].data.rglob("*.seg"))
        self.assertTrue(logs)
        self.assertFalse(any(secret in read_if_present(path) for path in logs))

    def test_a_small_region_gets_fewer_voters(self):
        self.assertIn("1 of 3 replicas", self.command("keyspace create small --shards 2 --regions region2").stderr)
        self.assertEqual(self.holders("small"), {self.ids[2]})

    # Regression: `--wait` ignored `--leaders`, and hung on a mistyped region.
    def test_wait_fails_on_a_mistyped_region(self):
        for line in ("create astray --leaders mars", "alter astray --leaders any --regions mars", "alter astray --regions region1,mars"):
            done = self.command(f"--quiet keyspace {line} --wait", check=False)
            self.assertEqual(done.returncode, 1)
            self.assertRegex(done.stderr, r'no node is in region "mars"; known regions: (region\d, ){3}region\d')

    def test_create_places_shards_by_the_policy(self):
        done = self.command("keyspace create placed --shards 3 --survive region --regions region2,region3,region4 --leaders region4 --wait")
        self.assertNotIn("warning", done.stderr)
        self.assertEqual([shard.leader for shard in self.cluster.shards("placed", self.cluster.nodes[3])], [self.ids[4]] * 3)
        allowed = {number for number, node in self.cluster.node_ids().items() if node is not self.cluster.nodes[0]}
        self.assertEqual([{item["node"] for item in shard["replicas"]} for shard in self.ask("shard list placed")["shards"]], [allowed] * 3)
        shown = self.ask("keyspace show placed")
        self.assertEqual(shown["policy"], {"voters": 3, "survive": "region", "regions": "region2,region3,region4", "leaders": "region4"})
        self.assertEqual(shown["placement_problems"], [])

    def test_an_invalid_policy_creates_nothing(self):
        for options, text in (("--voters 2", "odd"), ("--voters 3 --replicas 1", "differ"), ("--survive planet", "zone or region"),
                              ("--regions a,,b", "distinct names"), ("--regions a --leaders b", "none of the regions allowed"),
                              ("--regions " + "r" * 400, "at most"), ("--regions europe --wait", '"europe"; known regions: region'),
                              ("--regions region1 --replicas 3", "the allowed regions have 1")):
            done = self.command(f"keyspace create invalid {options}", check=False)
            self.assertEqual(done.returncode, 1, options)
            self.assertIn(text, done.stderr)
        self.assertEqual(self.command("keyspace show invalid", check=False).returncode, 1)
        self.assertNotIn("invalid", self.command("keyspace list").stdout)

    def test_create_leaves_the_policy_of_an_existing_keyspace(self):
        self.command("keyspace create taken")
        self.assertEqual(self.command("keyspace create taken --voters 1", check=False).returncode, 1)
        for options in ("", "--voters 1"):
            self.assertIn('keyspace "taken" already exists', self.command(f"keyspace create taken {options}", check=False).stderr)
        self.assertEqual(self.ask("keyspace show taken")["policy"]["voters"], 3)

    def test_a_policy_that_cannot_be_met_gets_a_warning(self):
        for line, text in (("create typo --regions region1,europe", 'no node is in region "europe"'),
                           ("alter typo --regions any --leaders region1,mars", 'no node is in region "mars"'),
                           ("create five --voters 5", "the allowed regions have 4"), ("create one --voters 1", "losing a node loses its shards"),
                           ("create narrow --survive region --regions region1,region2", "the policy can use only 2")):
            self.assertRegex(self.command(f"keyspace {line}").stderr, f"warning: .*{text}")
            for report in ("keyspace show", "op why keyspace"):
                self.assertIn(text, self.command(f"{report} {line.split()[1]}").stdout)

    def test_show_and_lists_have_sizes(self):
        self.command("keyspace create sized --split-at m --ttl 2h")
        for number in range(5):
            put(self.cluster.nodes[0], "sized", b"a%d" % number, os.urandom(700000))
        self.command("outbox topics create sized mail")  # nodes flush at a change of the catalogue, and only files count
        wait(lambda: self.ask("keyspace show sized")["size_mib"] == 3, 90, "the size")
        self.assertRegex(self.command("keyspace show sized").stdout, r"shards +2\nsize +3 MiB\nretention +4.*\nttl +2h\ntopics +mail\npolicy +3 ")
        self.assertRegex(self.command("keyspace list --sizes").stdout, r" sized +2 +3 MiB\n")
        self.assertEqual([shard["size_mib"] for shard in self.ask("shard list sized")["shards"]], [3, 0])


class FaultTest(KeyspaceCase):
    # Regression: `keyspace create` placed shards on a node that was down.
    def test_a_creation_needs_no_move_and_avoids_a_node_that_is_down(self):
        self.command("cluster settings repair=off balance=off")
        self.command("keyspace create before --regions region4")
        self.cluster.nodes[3].kill()
        for node in self.cluster.nodes[:3]:
            wait(lambda node=node: "is unreachable" in cli("keyspace", "show", "before", address=node.rpc, check=False).stdout, 60, "the loss")
        for name, options, numbers in ("pinned", "--regions region2 --voters 1", [2]), ("plain", "--replicas 1", [1, 2, 3]):
            self.command(f"keyspace create {name} --shards 16 {options}")
            self.assertLessEqual(self.holders(name), {self.ids[number] for number in numbers})
            put(self.cluster.nodes[0], name, b"key", b"value")
        done = self.command("keyspace create led --regions region2,region3,region4 --leaders region4 --wait")
        self.assertIn("warning: leaders stay outside region4", done.stderr)


class FullDiskTest(KeyspaceCase):
    # Regression: `keyspace create` and manual moves used bad disks without a warning.
    def test_commands_name_a_full_disk(self):
        node, full = self.cluster.nodes[3], self.ids[4]
        if shutil.disk_usage(node.data).free >> 20 >= RESERVE_MB_MAX:
            self.skipTest("the disk has more free space than disk.reserve_mb can claim")
        node.stop()
        node.config.write_text(node.config.read_text() + f"disk: {{reserve_mb: {RESERVE_MB_MAX}}}\n")
        node.start()
        wait(lambda: all(" full " in cli("node", "list", address=it.rpc, check=False).stdout for it in self.cluster.nodes), 60, "a full disk")
        for line in ("keyspace create t --regions region2,region3,region4", f"--timeout 2000 shard transfer 16 --to {full}",
                     f"shard place 16 --voters {full} --plan"):
            self.assertRegex(self.command(line, check=False).stderr, f"warning: node {full} .*has a full disk")
        self.assertIn("has a full disk", self.command("keyspace show t").stdout)
        self.command("keyspace create u --shards 8")
        self.assertNotIn(full, self.holders("u"))


class SurvivalTest(KeyspaceCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(4)
        config = cls.cluster.nodes[3].config
        config.write_text(config.read_text().replace("region4", "region1"))
        cls.enterClassContext(cls.cluster).found()
        cls.command("cluster settings disks.low_percent=0 disks.full_percent=0")

    def test_a_lower_goal_gets_a_warning(self):
        for line, text in (("create a", None), ("alter a --survive zone", "is zone instead of region.*use --survive auto"),
                           ("alter a --retention 1d", None), ("alter a --survive region", None), ("alter a --survive auto", None),
                           ("alter a --regions region1,region2", "is zone instead of region.*add regions"), ("alter a --leaders region1", None),
                           ("create b --survive node --format json", r"^\{.*is node instead of region"), ("create c --replicas 1", "with 1 voter")):
            with self.subTest(line):
                self.assertRegex(self.command(f"keyspace {line}").stderr, text or "^$")
        for name in "abc":
            self.command(f"keyspace delete {name}")

    def test_a_goal_that_the_cluster_cannot_meet_yet_is_not_lowered_silently(self):
        with Cluster(1) as cluster:
            cli(*"keyspace create t --survive region".split(), address=cluster.found().addresses)
            warning = cli(*"keyspace alter t --survive zone".split(), address=cluster.addresses).stderr
            self.assertRegex(warning, "is zone instead of region[^;]*\n")  # without advice that the cluster cannot follow

    # Regression: with `--survive zone`, a quorum in one of three regions went unreported.
    def test_health_names_a_region_that_would_stop_a_keyspace(self):
        def risks():
            return [it["text"] for it in self.ask("cluster status --wait-healthy --check")["findings"] if "would stop" in it["text"]]
        self.command("keyspace create shop --survive zone --regions region1,region2 --wait")
        self.assertEqual(risks(), [])
        self.command("cluster settings repair=off balance=off")
        for options, advice in ("--regions any", "`keyspace alter shop --survive auto`"), ("--survive auto", "`op why keyspace shop`"):
            self.command(f"keyspace alter shop {options}")
            wait(lambda: any("region region1 would stop keyspace shop" in it and advice in it for it in risks()), 60, advice)
            self.assertIn("region region1", " ".join(self.ask("keyspace show shop")["placement_problems"]))
        self.command("cluster settings repair=on")
        wait(lambda: not risks(), 60, "the repair")
