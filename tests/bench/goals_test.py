# SPDX-License-Identifier: Apache-2.0
"""Runs each row of `compare --goals` at a tiny size, and checks that wrong results are noticed."""
import argparse
import collections
import json
import pathlib
import re
import subprocess
import sys
import tempfile
import unittest

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE))
from cluster import put  # noqa: E402
from datasets import BANK  # noqa: E402
from goals import baseline, collection_calls, collection_commands, documents, parts, queues, rows as bulk_rows, tables  # noqa: E402
from goals.clients import LANGUAGES  # noqa: E402
from goals.growth import Site  # noqa: E402
from goals.languages import Load  # noqa: E402
from goals.ratio import Ratio, alternate  # noqa: E402
from peers import ROOT, Ours  # noqa: E402

KEYS = 1000


class PartsCase(unittest.TestCase):
    def check_parts(self, counts, seconds):
        """`counts` has the number of goals of each part to run."""
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        # No figure matters here, so the unoptimized build of the upgrade tests will do.
        (folder / "former").symlink_to(subprocess.check_output([ROOT / "tests/upgrade/former", baseline.COMMIT], text=True).strip())
        done = subprocess.run([HERE / "compare", "--goals", ",".join(counts), "--no-build", f"--keys={KEYS}", "--rows=3000", f"--seconds={seconds}",
                               "--rounds=1", "--settle=0", "--baseline", folder / "former", "--json", folder / "rows.json"],
                              capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, parts.EXIT_MISSED if "MISSED" in done.stdout else 0, done.stdout + done.stderr)
        rows = [row for row in json.loads((folder / "rows.json").read_text()) if row["goal"]]
        self.assertEqual(collections.Counter(row["part"] for row in rows), counts)
        for row in rows:
            verdict = "MISSED" if row["missed"] else "met"
            self.assertRegex(done.stdout, f"{re.escape(row['load'])} .* {row['ratio']:.2f} .*= {row['goal']} +{verdict}")
        return done.stdout


class HeadlineTest(PartsCase):
    def test_clients(self):
        self.assertIn("an uncontended lock", self.check_parts({"follower": 5, "locks": 1}, 0.5))

    def test_mongodb(self):
        self.assertRegex(self.check_parts({"mongodb": 4}, 0.05), r"hot_transfer; a follower .* MongoDB \d")

    def test_etcd(self):
        self.assertRegex(self.check_parts({"etcd": 4}, 0.5), r"8 shards: Hot transfer by additions .* etcd 3\.5")

    def test_postgresql(self):
        self.assertRegex(self.check_parts({"languages": 12, "bulk": 4}, 0.05), r"scan, aged; three nodes .* PostgreSQL \d")

    def test_the_last_release(self):
        self.assertIn(baseline.NAME, self.check_parts({"backups": 3, "index": 2, "memory": 1, "bystander": 13}, 0.2))


class GrowthTest(PartsCase):
    def test_libraries(self):
        self.check_parts({"calls": 35}, 0.01)

    def test_commands(self):
        self.check_parts({"commands": 10, "query": 10, "restore": 4, "feed": 6, "migrate": 1}, 0.01)

    def test_encrypted_nodes(self):
        self.check_parts({"encrypted": 14}, 0.01)


class OtherPartsTest(PartsCase):
    def test_queues(self):
        self.check_parts({"queue": 4}, 0.05)

    def test_parts_with_a_fixed_window(self):
        self.assertIn("12 nodes, calculated", self.check_parts({"go": 2, "lone": 10, "nodes": 2, "yield": 3}, 1))

    def test_tenants(self):
        self.assertIn("no fair sharing", self.check_parts({"tenants": 4}, 0.5))


class SelectionTest(unittest.TestCase):
    def test_rows_are_merged_into_their_usual_order(self):
        self.assertEqual(parts.select("bulk:range-delete,index,bulk:count"), {"bulk": ["count", "range-delete"], "index": []})

    def test_groups_name_only_what_exists(self):
        self.assertEqual(list(parts.select(",".join(parts.GROUPS))), list(parts.PARTS))

    def test_unknown_names_are_refused(self):
        for text in ("none", "bulk:none", "bulk:", "index:build"):
            with self.subTest(text), self.assertRaisesRegex(argparse.ArgumentTypeError, "unknown part or row"):
                parts.select(text)


class ChecksTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.peer = cls.enterClassContext(Ours(empty=True, nodes=1))
        cls.node = cls.peer.cluster.nodes[0]
        for table in ("items", "accounts"):
            tables.fill(cls.peer, table, BANK.size(KEYS))

    def test_a_rate_has_a_minimum_and_a_cost_a_maximum(self):
        for field, goal, verdict in (("ops_s", 2, "met"), ("ops_s", 4, "MISSED"), ("p99_us", 2, "MISSED"), ("p99_us", 4, "met"),
                                     ("peak_mib", 2, "MISSED")):
            sides = alternate(lambda: {field: 30}, lambda: {field: 10}, 2)
            self.assertRegex(str(Ratio("load", "peer", *sides, goal, field)), f" 3.00 .* {verdict}$")

    def test_a_wrong_value_is_noticed(self):
        put(self.node, "items", b"key-%012d" % 0, b"wrong")
        for language in ("JavaScript", "asyncio", "Python", "Go"):
            with self.subTest(language), self.assertRaisesRegex(SystemExit, "wrong result: .*wrong"):
                Load(language, "get", 1).run(self.peer, 1, 0.01)

    def test_lost_money_is_noticed(self):
        put(self.node, "accounts", b"key-%012d" % 0, b"999")
        with self.assertRaisesRegex(SystemExit, "accounts and their total"):
            tables.run_slice(Load("Python", "transfer", 1), self.peer, argparse.Namespace(keys=KEYS, seconds=0.01))

    def test_missing_documents_are_noticed(self):
        site = Site(self.peer, KEYS)
        site.create_users()
        site.cli("doc", "delete", "shop", "users", documents.key_of(7))
        for name in ("lookup", "count", "key-join"):
            with self.subTest(name), self.assertRaisesRegex(SystemExit, "the rows of SELECT"):
                collection_commands.run_query(site, collection_commands.QUERIES[name])
        site.cli("--tuples", "kv", "delete", "shop", "--prefix", '["users","doc"]')
        for language in LANGUAGES.values():
            with self.subTest(language), self.assertRaisesRegex(SystemExit, "wrong result of count"):
                collection_calls.run_calls(site, language, "count", range(KEYS), 0.01)

    def test_a_dead_row_that_returns_is_noticed(self):
        for reverse in (False, True):
            queue = queues.Queue(self.peer, reverse, dead=10)
            queue.take()
            put(self.node, queue.name, queue.key(5), b"job")
            with self.assertRaisesRegex(SystemExit, "first row"):
                queue.take()

    def test_a_changed_export_is_noticed(self):
        with bulk_rows.generated(10) as rows:
            rows.check_export(rows.path)
            rows.path.write_bytes(rows.path.read_bytes()[:-2])
            with self.assertRaisesRegex(SystemExit, "checksum"):
                rows.check_export(rows.path)
