# SPDX-License-Identifier: Apache-2.0
"""`lightcone query` as users run it. The planner and the sandbox also have unit tests."""
import concurrent.futures
import csv
import datetime
import io
import json
import os
import pathlib
import re
import signal
import subprocess
import threading
import unittest
import uuid

from cluster import ROOT
from query_case import QueryCase, put

ENDLESS = "WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c) "


class CommandTest(QueryCase):
    def test_the_guide_shows_real_output(self):
        page = (ROOT / "docs/how-to/query.md").read_text()
        self.sh(re.search(r"(?s)```sh\nexport [^\n]*\n(.*?)```", page)[1], says="1 of 3 replicas")
        examples = re.findall(r"(?ms)^```console\n\$ (.*?\"(?: --[^\n]*)?)\n(.*?)^```", page)
        self.assertGreaterEqual(len(examples), 5)
        for command, output in examples:
            self.assertEqual(self.sh(command).decode(), output, command)

    def test_last_week_is_exact_in_any_zone(self):
        self.index("payments", "history", {"customer": "integer", "placed": "time"})
        edge = datetime.datetime.now(datetime.timezone.utc) - datetime.timedelta(days=7)
        zones = [datetime.timezone(datetime.timedelta(hours=hours)) for hours in (-11, 0, 13)]
        self.fill("payments", {f"{side}{n}": {"customer": 7, "placed": (edge + datetime.timedelta(minutes=minutes)).astimezone(zone).isoformat()}
                               for side, minutes in (("out", -10), ("in", 10)) for n, zone in enumerate(zones)})
        sql = "SELECT key FROM payments WHERE {}customer = :who AND placed >= datetime('now', '-7 days') ORDER BY key"
        indexed, scanned = (self.query(sql.format(sign), "--param", "who=7") for sign in ("", "+"))
        self.assertEqual((indexed.rows, indexed.documents), ([["in0"], ["in1"], ["in2"]], 3))
        self.assertEqual((scanned.rows, scanned.documents), (indexed.rows, 6))

    def test_uuid_keys_match_their_text(self):
        ids = [uuid.UUID(int=n * 0xabcdef0123456789abcdef012345) for n in range(60)]
        self.fill("typed", {(it,): {"n": n} for n, it in enumerate(ids)})
        self.fill("plain", {str(it): {"n": n} for n, it in enumerate(ids)})
        self.fill("orders", {n: {"customer": str(it)} for n, it in enumerate(ids)})
        for name in ("typed", "plain"):
            found = self.query(f"SELECT key, doc->>'n' FROM {name} WHERE key IN ('a', '{ids[0]}', '{ids[7]}') ORDER BY 2")
            self.assertEqual((found.rows, found.documents), ([[str(ids[0]), 0], [str(ids[7]), 7]], 2))
            joined = self.query(f"SELECT count(*), sum(c.doc->>'n' = o.key) FROM orders o CROSS JOIN {name} c ON c.key = o.doc->>'customer'")
            self.assertEqual(joined.rows, [[60, 60]])
            self.assertLess(joined.round_trips, 15)

    def test_imported_text_joins_integer_keys(self):
        self.sh("lightcone kv import $KS - --collection customers", b"id,name\n" + b"".join(b"%d,c%d\n" % (n, n) for n in range(300)))
        self.sh("lightcone kv import $KS - --collection payments", b"id,customer,cents\n" + b"".join(b"p%d,%d,%d\n" % (n, n, n) for n in range(300)))
        for tables in ("payments p CROSS JOIN customers c", "customers c CROSS JOIN payments p"):
            found = self.query(f"SELECT count(*), sum(c.key) FROM {tables} ON c.key = p.doc->>'customer' WHERE p.doc->>'cents' < 100")
            self.assertEqual(found.rows, [[100, 4950]])
            self.assertLess(found.round_trips, 25)
        self.assertEqual(self.query("SELECT key FROM customers WHERE key IN ('7', 7, 'x')").rows, [[7]])
        both = "WITH a AS MATERIALIZED (SELECT key FROM customers WHERE key = 1 UNION ALL SELECT '007') SELECT key FROM a"
        self.assertEqual(self.query(both).rows, [[1], ["007"]])

    def test_text_never_misses_integer_keys_silently_in_a_compound(self):
        self.fill("c", {7: {}, 8: {}})
        self.index("p", "s", {"s": "string"})
        self.fill("p", {"a": {"c": "7", "s": "7", "n": 7, "zip": "007"}})
        keys = "(SELECT key FROM c UNION SELECT key FROM c)"
        for sql in (f"SELECT u.key FROM p JOIN {keys} u ON u.key = FIELD",
                    "WITH x AS (SELECT 1 UNION SELECT 1) SELECT c.key FROM x, p JOIN c ON FIELD = c.key",
                    f"WITH u(id) AS {keys} SELECT id FROM p JOIN u ON id = FIELD",
                    f"WITH u(id) AS {keys} SELECT id FROM p JOIN u ON FIELD IS id",
                    f"SELECT u.key FROM p JOIN {keys} u ON u.key IS NOT DISTINCT FROM FIELD",
                    f"SELECT u.key FROM p JOIN {keys} u ON u.key IN (9, FIELD)",
                    f"SELECT u.key FROM p JOIN {keys} u ON CASE u.key WHEN FIELD THEN 1 END",
                    f"WITH u(id) AS {keys}, t(ref) AS (SELECT FIELD FROM p) SELECT id FROM u JOIN t ON id = ref",
                    "WITH u(id) AS (SELECT FIELD FROM p UNION SELECT NULL) SELECT key FROM c JOIN u ON id = key",
                    "SELECT 7 FROM p WHERE FIELD IN (SELECT key FROM c EXCEPT SELECT 8)",
                    "SELECT key FROM c WHERE key IN (SELECT FIELD FROM p UNION SELECT 9)",
                    f"SELECT key FROM {keys} JOIN (SELECT FIELD AS key FROM p) USING (key)",
                    "SELECT key FROM c INTERSECT SELECT FIELD FROM p"):
            with self.subTest(sql=sql):
                for text in "p.doc->>'c'", "trim(p.doc->>'c')", "'' || (p.doc->>'n')", "CASE WHEN 1 THEN p.doc->>'c' END", "p.s":
                    done = subprocess.run(self.command(sql.replace("FIELD", text)), capture_output=True, text=True, check=False)
                    self.assertEqual(done.returncode, 1, (text, done.stdout))
                    self.assertIn("CAST(FIELD AS INTEGER)", done.stderr)
                for field in "CAST(p.doc->>'c' AS INTEGER)", "p.doc->>'n'", "p.doc->>'c' + 0":
                    self.assertEqual(self.query(sql.replace("FIELD", field)).rows, [[7]])
        shown = "SELECT * FROM (SELECT key, doc->>'zip' AS zip FROM p UNION ALL SELECT key, NULL FROM c) WHERE zip = '007'"
        self.assertEqual(self.query(shown).rows, [["a", "007"]])
        self.fill("p", {"a": {"s": "x"}})
        named = "SELECT s FROM (SELECT s FROM p EXCEPT SELECT key FROM c) WHERE s IS NOT NULL AND (s, 1) IN (SELECT s, 1 FROM p)"
        self.assertEqual(self.query(named).rows, [["x"]])

    def test_the_guard_of_integer_keys_leaves_other_compounds_alone(self):
        self.index("o", "zip", {"zip": "string"})
        self.fill("o", {1: {"zip": "0150", "n": 10, "ref": 1}, 2: {"zip": "N1", "n": 20, "ref": 1}})
        both = "WITH u(key, total, doc) AS (SELECT key, doc->>'n', doc FROM o UNION ALL SELECT key, doc->>'n', doc FROM o) "
        for sql, rows in [(both + "SELECT count(*) FROM u WHERE total > 12 * doc->>('$.' || 'ref')", [[2]]),
                          (both + "SELECT DISTINCT key, total > avg(total) OVER () FROM u ORDER BY 1", [[1, 0], [2, 1]]),
                          (both + "SELECT key FROM u GROUP BY key HAVING key < count(*) FILTER (WHERE total > 0)", [[1]]),
                          (both + "SELECT count(*) FROM u WHERE key IN (VALUES (1), (3))", [[2]]),
                          ("SELECT key FROM o WHERE zip IN (SELECT 'N1' UNION SELECT 'N2')", [[2]]),
                          ("SELECT key, zip FROM o EXCEPT SELECT key, zip FROM o WHERE key = 2", [[1, "0150"]]),
                          ("SELECT o.zip FROM o WHERE key > 0 EXCEPT SELECT 'N1' ORDER BY o.zip", [["0150"]]),
                          ("SELECT key IS DISTINCT FROM (1 + 1) FROM o EXCEPT SELECT 0 UNION VALUES (5), (6)", [[1], [5], [6]])]:
            with self.subTest(sql=sql):
                self.assertEqual(self.query(sql).rows, rows)

    def test_formats_and_standard_input(self):
        self.index("t", "n", {"n": "int64"})
        documents = {1: {"n": 2**63 - 1, "text": 'a,"b"\n\x1b', "huge": 10**30}, "1": {"text": "=1+1"}, ("eu", 1): {"text": "[]"}}
        self.fill("t", documents)
        sql = b"SELECT key, n, doc->>'text' AS text, doc FROM t ORDER BY key;\n"
        expected = [{"key": list(key) if isinstance(key, tuple) else key, "n": it.get("n"), "text": it["text"], "doc": it}
                    for key, it in documents.items()]
        self.assertEqual(json.loads(self.sh("lightcone query $KS --format json", sql)), expected)
        self.assertEqual(json.loads(self.sh("lightcone --format json query $KS -", sql)), expected)
        self.assertEqual(list(map(json.loads, self.sh("lightcone query $KS - --format jsonl", sql).splitlines())), expected)
        rows = list(csv.DictReader(io.StringIO(self.sh("lightcone query $KS --format csv", sql).decode())))
        self.assertEqual([(row["n"], row["text"]) for row in rows], [(str(2**63 - 1), 'a,"b"\n\x1b'), ("", "'=1+1"), ("", "[]")])
        self.assertEqual([json.loads(row["doc"]) for row in rows], list(documents.values()))
        table = self.sh("lightcone query $KS", sql)
        self.assertEqual((table.count(b"\n"), b"\x1b" in table), (4, False))

    def test_refusals_name_the_cause_and_leave_no_file(self):
        self.fill("users", {1: {"name": "Ann"}})
        for sql, says in {"ATTACH 'file.db' AS a": "read-only", "VACUUM INTO 'file.db'": "read-only", "PRAGMA temp_store = FILE": "read-only",
                          "DELETE FROM users": "read-only", "WITH a AS (SELECT 1) DELETE FROM users": "may not be modified",
                          "SELECT load_extension('file.db')": "not authorized", "SELECT 1; SELECT 2": "several", "SELECT FROM": "syntax error",
                          "SELECT name FROM users": "(?s)no such column: name.*doc->>'name'",
                          "SELECT count(*) FROM user": '"user" has no documents and no indexes; did you mean users',
                          "SELECT '" + "a" * 2**20 + "'": "exceeds 1 MiB"}.items():
            self.assertEqual(self.sh("lightcone query $KS", sql.encode(), code=1, says=says), b"")
        self.assertEqual(list(self.folder.iterdir()), [])
        self.index("empty", "n", {"n": "integer"})
        self.assertEqual(self.query("SELECT (SELECT count(*) FROM users), count(*) FROM empty").rows, [[1, 0]])

    def test_at_reads_the_documents_and_indexes_of_that_time(self):
        first = self.write(put("a", 1, {"n": 1}), put("z", 1, {"n": 1}))
        self.write(put("a", 1, {"n": 2}), put("z", 2, {"n": 2}), put("later", 1, {}))
        self.index("a", "n", {"n": "integer"})
        sql = "SELECT a.doc->>'n', count(*) FROM a, z"
        self.assertEqual(self.query(sql).rows, [[2, 2]])
        result = self.query(sql, "--at", first)
        self.assertEqual((result.rows, result.snapshot), ([[1, 1]], first))
        self.sh(f"lightcone query $KS 'SELECT n FROM a' --at {first}", code=1, says="no such column")
        self.sh(f"lightcone query $KS 'SELECT * FROM later' --at {first}", code=1, says="no documents")


class SnapshotTest(QueryCase):
    def test_collections_on_two_shards_share_a_current_snapshot(self):
        self.keyspace = "split"
        self.cluster.create(self.keyspace, 2, 1, splits=[b"\x02m"], no_strict=True)
        for name in "az":
            self.index(name, "n", {"n": "integer"})
            self.fill(name, {key: {"n": 0} for key in range(200)})
        stop, acknowledged = threading.Event(), [0]

        def move():
            while not stop.is_set():
                n = acknowledged[0] + 1
                self.write(put("a", n * 67 % 200, {"n": n}), put("z", n * 67 % 200, {"n": -n}))
                acknowledged[0] = n
        with concurrent.futures.ThreadPoolExecutor() as pool:
            writer = pool.submit(move)
            try:
                for number in range(30):
                    before = acknowledged[0]
                    self.write(put("z", "own", {"n": number}))
                    [[count, total, latest, own]] = self.query("SELECT count(*), sum(abs(a.n + z.n)), max(a.n), (SELECT n FROM z WHERE key = 'own') "
                                                               "FROM a JOIN z USING (key) WHERE a.n >= 0").rows
                    self.assertEqual((count, total, own), (200, 0, number))
                    self.assertGreaterEqual(latest, before)
            finally:
                stop.set()
            writer.result()
        self.assertGreater(acknowledged[0], 30)


class LimitsTest(QueryCase):
    def start(self, sql, *options):
        process = self.enterContext(subprocess.Popen(self.command(sql, *options), stdout=subprocess.PIPE, stderr=subprocess.PIPE))
        self.addCleanup(process.kill)
        return process

    def test_joins_take_few_round_trips(self):
        self.index("payments", "customer", {"customer": "integer"})
        self.fill("customers", {key: {"items": [{"id": key}, {"id": key + 1000}]} for key in range(1000)})
        self.fill("payments", {key: {"customer": key % 1000} for key in range(3000)})
        for join, rows in (("payments p CROSS JOIN customers c ON c.key = p.customer", 3000),
                           ("customers c CROSS JOIN payments p ON p.customer = c.key", 3000),
                           ("customers c, json_each(c.doc, '$.items') i CROSS JOIN payments p ON p.key = i.value->>'id'", 2000)):
            result = self.query(f"SELECT count(*) FROM {join}")
            self.assertEqual(result.rows, [[rows]])
            self.assertLess(result.round_trips, 40, join)
        self.assertLess(self.query("SELECT key FROM payments ORDER BY customer DESC LIMIT 5").documents, 50)
        counted = self.query("SELECT count(*) FROM payments")
        self.assertEqual((counted.rows, counted.documents), ([[3000]], 0))

    def test_more_data_than_memory_streams_but_cannot_be_sorted(self):
        self.index("large", "n", {"n": "integer"})
        self.fill("large", {key: {"n": -key, "text": "x" * 400_000} for key in range(250)}, batch=5)
        for sql in ("SELECT doc FROM large ORDER BY n", "SELECT b.doc FROM large a CROSS JOIN large b ON b.key = -a.n"):
            process = self.start(sql, "--memory", "32MiB", "--format", "jsonl")
            for _ in range(240):
                self.assertGreater(len(process.stdout.readline()), 400_000)
            folder = pathlib.Path(f"/proc/{process.pid}")
            if "libjemalloc" in (folder / "maps").read_text():  # sanitizers replace it, and multiply the memory
                self.assertLess(int((folder / "status").read_text().partition("VmHWM:")[2].split()[0]) >> 10, 150, sql)
            self.assertEqual((len(process.stdout.readlines()), process.wait()), (10, 0))
        self.sh("lightcone query $KS 'SELECT doc FROM large ORDER BY +n' --memory 32MiB", code=1, says="(?s)more than 32.*an index")

    def test_a_signal_a_timeout_or_a_closed_pipe_stops_a_query(self):
        process = self.start(ENDLESS + "SELECT x FROM c WHERE x = 1", "--format", "jsonl")
        self.assertEqual(process.stdout.readline(), b'{"x":1}\n')
        process.send_signal(signal.SIGINT)
        self.assertIn(b"interrupted", process.communicate(timeout=60)[1])
        self.assertEqual(process.returncode, 1)
        self.sh(f"lightcone query $KS '{ENDLESS} SELECT max(x) FROM c' --timeout 3s", code=1, says="the query timed out")
        self.assertEqual(self.sh(f"(lightcone query $KS '{ENDLESS} SELECT x FROM c' || true) | head -2").split(), [b"x", b"1"])

    def test_a_signal_stops_a_query_that_waits_for_a_frozen_node(self):
        self.fill("t", {key: {"text": "x" * 10_000} for key in range(100)})
        process = self.start("SELECT doc FROM t", "--format", "jsonl", "--timeout", "1h")
        process.stdout.readline()  # the first page does not fit in the pipe
        self.node.pause()
        self.addCleanup(self.node.resume)
        for _ in range(31):
            process.stdout.readline()
        os.kill(process.pid, signal.SIGINT)
        self.assertIn(b"interrupted", process.communicate(timeout=60)[1])


if __name__ == "__main__":
    unittest.main()
