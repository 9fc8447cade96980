# SPDX-License-Identifier: Apache-2.0
"""Runs the comparative benchmark at a tiny size, and checks that it notices wrong results."""
import dataclasses
import json
import pathlib
import re
import subprocess
import sys
import tempfile
import unittest
from xml.etree import ElementTree

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE))
from cluster import LIGHTCONED, pb, put  # noqa: E402
from datasets import BANK, COUNTERS, PLAIN, TPCC  # noqa: E402
from loads import WORKLOADS  # noqa: E402
from measure import measure  # noqa: E402
from peers import Ours  # noqa: E402
from suite import run_slice  # noqa: E402

KEYS, SECONDS = 2000, 1


class CompareTest(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.json = self.directory / "results.json"

    def compare(self, *words):
        done = subprocess.run([HERE / "compare", "--no-build", "--no-etcd", f"--keys={KEYS}", f"--seconds={SECONDS}", "--rounds=1", *words],
                              capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def test_every_workload_is_measured_and_drawn(self):
        self.compare("--loads=all", "--outstanding=2", "--json", self.json, "--charts", self.directory)
        results = {row["load"]: row["rounds"][0] for row in json.loads(self.json.read_text()) if row["target"] == "lightcone"}
        self.assertEqual(list(results), list(WORKLOADS))
        for thread in ("shard", "logwriter", "rpc-poller"):
            self.assertGreater(results["put"]["thread_cpu_s"][thread], 0)
        self.assertIn("cache-reader", results["get-offload"]["thread_cpu_s"])
        self.assertGreater(results["scan-writes"]["writes_s"], 0)
        labels = [text for path in self.directory.glob("*.svg") for text in ElementTree.parse(path).getroot().itertext()]
        for name, result in results.items():
            self.assertIn(WORKLOADS[name].title, labels)
            self.assertIn(f"{result['ops_s']:,.0f}", labels)

    def test_an_unoptimized_baseline_is_refused(self):
        """Regression: the manual compared with the -O0 build of the upgrade tests."""
        cached = self.directory / "lightcone/ae4b5e5"
        cached.mkdir(parents=True)
        (cached / "lightconed").symlink_to(LIGHTCONED)
        done = subprocess.run([HERE / "compare", "--no-build", "--baseline", cached, "--loads=none"], capture_output=True, text=True)
        self.assertEqual(done.returncode, 2)
        self.assertIn("without optimization; use --baseline ae4b5e5", done.stderr)

    def test_goals_are_checked_against_a_baseline(self):
        self.assertIn("throughput to baseline", self.compare("--loads=scan", "--baseline", LIGHTCONED, "--json", self.json))
        ours, baseline = rows = json.loads(self.json.read_text())
        for row, rate, p99, peak in ((ours, 200, 150, 133), (baseline, 100, 100, 100)):
            row.update(load="zipf", outstanding=64)
            row["rounds"][0].update(ops_s=rate, p99_us=p99, peak_mib=peak)
        self.json.write_text(json.dumps(rows))
        text = self.compare("--from-json", self.json)
        self.assertRegex(text, r"throughput to baseline +2.00 .* met\n.*p99 to baseline +1.50 .* MISSED\n")
        self.assertIn("goals missed: 2", text)


class LayoutsTest(unittest.TestCase):
    def compare(self, *words):
        done = subprocess.run([HERE / "compare", *words], capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def test_each_layout_is_measured_and_labeled(self):
        path = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "results.json")
        text = self.compare("--layouts", "--no-build", f"--keys={KEYS}", "--rounds=1", "--settle=1", "--sync-ms=5",
                            "--loads=transfer-gets,put2,get", "--baseline", LIGHTCONED, "--json", path)
        rows = json.loads(path.read_text())
        self.assertEqual([(row["layout"], row["load"], row["shards"]) for row in rows if row["target"] == "lightcone"],
                         [("default", "transfer-gets", 1), ("default", "put2", 1), ("8", "transfer-gets", 8), ("8", "put2", 8), ("new", "get", 8)])
        for row in rows:
            self.assertIn("slow_disk", row["rounds"][0]["thread_cpu_s"], row["target"])
        self.assertIn("comparing with etcd 3.5.", text)
        self.assertRegex(text, r"\ndefault keyspace after 1 s of load, 5 ms syncs .*\n  Two distant keys .*\n"
                               r"  Separate gets +unary .* 1 shard led on 1 node\n")

        for row in rows:
            row["rounds"][0].update(ops_s={"lightcone": 300, "baseline": 400, "etcd": 100}[row["target"]], peak_mib=100)
        path.write_text(json.dumps(rows + [row | {"sync_ms": 0} for row in rows]))
        text = self.compare("--from-json", path)
        self.assertEqual(re.findall(r"(etcd|baseline) +(\S+) .* >= (\S+) +(met|MISSED)", text), 2 * [
            ("etcd", "3.00", "5", "MISSED"), ("etcd", "3.00", "2", "met"), ("etcd", "3.00", "5", "MISSED"), ("baseline", "0.75", "1", "MISSED")])
        self.assertIn("\n8 new shards, real disk", text)
        self.assertIn("goals missed: 6", text)


class MeasureTest(unittest.TestCase):
    def test_cpu_outside_the_window_is_not_counted(self):
        # Regression: the CPU of the warm-up was divided by the operations of the window.
        server = self.enterContext(subprocess.Popen(["sh", "-c", "while :; do :; done"]))
        self.addCleanup(server.kill)
        generator = """sleep 0.5; kill -STOP $0; until grep -q stopped /proc/$0/status; do sleep 0.01; done; sleep 0.1
                       echo 'window: begin' >&2; sleep 0.1; echo 'window: end' >&2; echo '{"seconds": 0.1}'"""
        result = measure(["sh", "-c", generator, str(server.pid)], 1, [server.pid])
        self.assertEqual((result["server_cpu_s"], result["thread_cpu_s"]), (0, {"sh": 0}))


class WrongResultTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.peer = cls.enterClassContext(Ours(empty=True))
        cls.node = cls.peer.cluster.nodes[0]

    def run_slice(self, name, **changes):
        return run_slice(self.peer, dataclasses.replace(WORKLOADS[name], outstanding=4, **changes), KEYS, SECONDS)

    def test_missing_keys_and_errors_fail_the_run(self):
        self.peer.cluster.create("empty")
        for name in ("get", "scan", "ycsb-c", "transfer"):
            for keyspace, reason in (("empty", "missing"), ("unknown", "errors =|errors_total =|exit code 1")):
                with self.subTest(name, keyspace=keyspace), self.assertRaisesRegex(SystemExit, reason):
                    self.run_slice(name, dataset=dataclasses.replace(WORKLOADS[name].dataset, name=keyspace))

    def test_scattered_keys_are_not_adjacent(self):
        self.peer.cluster.create(PLAIN.name)
        self.run_slice("put10")
        rows = [row for page in self.node.data_service.Scan(pb.ScanRequest(keyspace=PLAIN.name), timeout=60) for row in page.rows]
        newest = max(row.version for row in rows)
        numbers = [int(row.key[4:]) for row in rows if row.version == newest]
        self.assertEqual(len(numbers), 10)
        self.assertGreater(numbers[-1] - numbers[0], 100)

    def test_shared_accounts_are_spread_over_the_plain_keys(self):
        accounts = BANK.share()
        accounts.create(self.peer, KEYS)
        self.assertEqual(accounts.bounds(KEYS), PLAIN.bounds(KEYS))
        self.run_slice("transfer-hot", dataset=accounts)
        self.assertEqual([int(key[4:]) for key, _ in accounts.rows(self.peer, KEYS)], list(range(0, KEYS, 10)))
        accounts.verify(self.peer, KEYS, [])

    def test_lost_money_is_noticed(self):
        BANK.create(self.peer, KEYS)
        BANK.verify(self.peer, KEYS, [])
        put(self.node, BANK.name, BANK.bounds(KEYS)[0], b"999")
        with self.assertRaisesRegex(SystemExit, "accounts hold"):
            BANK.verify(self.peer, KEYS, [])

    def test_additions_never_overdraw(self):
        COUNTERS.create(self.peer, KEYS)
        keys = [key for key, _ in COUNTERS.rows(self.peer, KEYS)]
        nearly_empty = [{"assign": {"key": key, "type": pb.MERGE_TYPE_COUNTER, "value": b"1"}} for key in keys]
        self.node.data_service.Commit(pb.CommitRequest(keyspace=COUNTERS.name, mutations=nearly_empty), timeout=60)
        self.assertGreater(self.run_slice("transfer-add")["aborts"], 0)
        balances = [int(value) for _, value in COUNTERS.rows(self.peer, KEYS)]
        self.assertEqual((min(balances), sum(balances)), (0, len(keys)))

    def test_inconsistent_tpcc_rows_are_noticed(self):
        TPCC.create(self.peer, KEYS)
        results = []
        while not any(result["totals"]["new_order"] and result["totals"]["payment"] for result in results):
            results.append(self.run_slice("tpcc"))
        rows = {key.decode().split("/")[2]: (key, value) for key, value in TPCC.rows(self.peer, KEYS)}
        for table, column in {"w": 0, "d": 0, "n": 0, "v": 0, "c": 0, "s": 1, "o": 3, "l": 2, "h": 2}.items():
            key, value = rows[table]
            columns = value.split(b" ")
            columns[column] = b"%d" % (int(columns[column]) + 1)
            put(self.node, TPCC.name, key, b" ".join(columns))
            with self.subTest(table), self.assertRaisesRegex(SystemExit, "inconsistent"):
                TPCC.verify(self.peer, KEYS, results)
            put(self.node, TPCC.name, key, value)
        TPCC.verify(self.peer, KEYS, results)
        results[0]["totals"]["new_order"] += 1
        with self.assertRaisesRegex(SystemExit, "rows of table o"):
            TPCC.verify(self.peer, KEYS, results)
