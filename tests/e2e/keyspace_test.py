# SPDX-License-Identifier: Apache-2.0
"""Keyspaces that are created with a placement policy, warnings about policies, and `keyspace show`."""
import json
import os
import unittest

from cluster import Cluster, cli, put, wait


class KeyspaceTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(4)).found()
        cls.command("cluster settings disks.low_percent=0 disks.full_percent=0")

    @classmethod
    def command(cls, line, check=True):
        return cli(*line.split(), address=cls.cluster.addresses, check=check)

    def ask(self, line):
        return json.loads(self.command(f"--format json {line}").stdout)

    def test_create_places_shards_by_the_policy(self):
        done = self.command("keyspace create placed --shards 3 --survive region --regions region2,region3,region4 --leaders region4 --wait")
        self.assertNotIn("warning", done.stderr)
        allowed = {number for number, node in self.cluster.node_ids().items() if node is not self.cluster.nodes[0]}
        self.assertEqual([{item["node"] for item in shard["replicas"]} for shard in self.ask("shard list placed")["shards"]], [allowed] * 3)
        shown = self.ask("keyspace show placed")
        self.assertEqual(shown["policy"], {"voters": 3, "survive": "region", "regions": "region2,region3,region4", "leaders": "region4"})
        self.assertEqual(shown["placement_problems"], [])

    def test_an_invalid_policy_creates_nothing(self):
        for options, text in (("--voters 2", "odd"), ("--voters 3 --replicas 1", "differ"), ("--survive planet", "zone or region"),
                              ("--regions a,,b", "different names"), ("--regions a --leaders b", "none of the regions allowed"),
                              ("--regions " + "r" * 400, "at most")):
            done = self.command(f"keyspace create invalid {options}", check=False)
            self.assertEqual(done.returncode, 1, options)
            self.assertIn(text, done.stderr)
        self.assertEqual(self.command("keyspace show invalid", check=False).returncode, 1)
        self.assertNotIn("invalid", self.command("keyspace list").stdout)

    def test_create_leaves_the_policy_of_an_existing_keyspace(self):
        self.command("keyspace create taken")
        self.assertEqual(self.command("keyspace create taken --voters 1", check=False).returncode, 1)
        self.assertEqual(self.ask("keyspace show taken")["policy"]["voters"], 3)

    def test_a_policy_that_cannot_be_met_gets_a_warning(self):
        for line, text in (("create typo --regions europe", 'no node is in region "europe"'),
                           ("alter typo --regions any --leaders region1,mars", 'no node is in region "mars"'),
                           ("create five --voters 5", "the allowed regions have 4"), ("create one --voters 1", "lost with its node"),
                           ("create narrow --survive region --regions region1,region2", "the policy can use 2")):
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
        self.assertRegex(self.command("keyspace list --sizes").stdout, r" sized +2 +3\n")
        self.assertEqual([shard["size_mib"] for shard in self.ask("shard list sized")["shards"]], [3, 0])
