# SPDX-License-Identifier: Apache-2.0
"""Without --replace, an import changes no existing row, while new keys and reruns succeed."""
import json
import subprocess
import unittest

from cluster import LIGHTCONE, put, wait
from command_case import CommandCase

IMPORT = "lightcone kv import $KS "


def lines(*rows):
    return "".join(json.dumps({"key": key, "value": value}) + "\n" for key, value in rows).encode()


class ExistingTest(CommandCase):
    def summary(self, words):
        result = json.loads(self.sh(f"lightcone --format json kv import $KS {words}"))
        return result["rows"], result["rows_existing"]

    def versions(self):
        return [(row["key"], row["version"]) for row in json.loads(self.sh("lightcone --format json kv scan $KS"))["rows"]]

    # Regression: a second table with the same IDs replaced the first, and the import exited with 0.
    def test_a_different_row_fails_the_import_in_every_format(self):
        for key, text in [(b"1", b"id,v\n1,new\n"), (b"1", b"id\tv\n1\tnew\n"), (b"1", lines(("1", "new"))), (b"1", b'[{"id": 1}]'),
                          (b"p=1", b"Package: p\nVersion: 1\n")]:
            (self.folder / "file").write_bytes(text)
            put(self.node, self.keyspace, key, b"old")
            for source in "file", "<(cat file)", "file --last-wins":
                self.sh(IMPORT + source, code=1, says="(?s)line [12]: key '.*' already exists with a different value.*--replace")
            self.assertEqual(self.rows()[key], b"old")
            self.sh(IMPORT + "file --replace")
            self.assertNotEqual(self.rows()[key], b"old")

    def test_a_type_or_an_expiry_time_is_a_difference_too(self):
        self.sh("lightcone kv incr $KS n 5; lightcone kv put $KS plain 5; lightcone kv put $KS brief 5 --ttl 1h")
        before = self.versions()
        for row, options, difference in [
                ({"key": "n"}, "", "type"), ({"key": "plain", "type": "counter"}, "", "type"), ({"key": "n", "type": "grow_counter"}, "", "type"),
                ({"key": "n", "type": "counter", "value": "6"}, "", "value"), ({"key": "plain"}, "--ttl 1h", "expiry"),
                ({"key": "plain", "expires_at": "2090-01-01T00:00:00Z"}, "", "expiry"), ({"key": "brief", "expires_at": "never"}, "", "expiry"),
                ({"key": "brief"}, "", "expiry")]:
            self.sh(f"{IMPORT} - {options}", json.dumps({"value": "5", **row}).encode(), 1, f"different {difference}")
        self.sh(IMPORT + "- --ttl 1h", lines(("brief", "5")))
        self.assertEqual(self.versions(), before)

    def test_a_row_that_gets_the_default_ttl_matches_only_an_expiring_key(self):
        self.sh("lightcone kv put $KS plain 5; lightcone keyspace alter $KS --ttl 1h; lightcone kv put $KS brief 5")
        command = IMPORT + "- --value-column v"
        self.assertIn(b"already there: 1", self.sh(command, b"id,v\nbrief,5\n", says="will expire"))
        self.sh(command, b"id,v\nplain,5\n", 1, "different expiry")

    def test_a_rerun_writes_only_what_is_missing(self):
        self.sh("seq 5000 | lightcone kv import $KS - --no-header; lightcone kv put $KS ttl x --ttl 1h; lightcone kv incr $KS n -- -3")
        self.sh("lightcone kv incr $KS quota --ttl 1h; lightcone kv add $KS set x; lightcone kv register $KS register x")
        for name in "all.jsonl", "all.csv":
            wanted = self.sh(f"lightcone kv export $KS {name}; lightcone kv export $KS")
            before = self.versions()
            self.assertEqual(self.summary(name), (5005, 5005))
            self.assertEqual(self.versions(), before)
            self.sh("lightcone kv delete $KS --prefix 30; lightcone kv delete $KS n")
            self.assertEqual(self.summary(name), (5005, 5005 - 112))
            self.assertEqual(self.sh("lightcone kv export $KS"), wanted)

    def test_an_expired_key_is_absent(self):
        self.sh("lightcone kv put $KS a old --ttl 1ms; sleep 0.1")
        self.sh(IMPORT + "-", lines(("a", "new")))
        self.assertEqual(self.rows(), {b"a": b"new"})

    def test_rows_are_compared_with_values_that_exceed_one_read(self):
        keys = [f"k{number}" for number in range(20)]
        for key in keys:
            put(self.node, self.keyspace, key.encode(), b"x" * (1 << 20))
        self.sh(IMPORT + "-", lines(*((key, "") for key in keys)), 1, "already exists with a different value")

    def test_the_last_row_of_a_key_wins_and_a_rerun_succeeds(self):
        (self.folder / "log").write_bytes(lines(*((f"{'az'[number % 2]}{number % 50}", str(number)) for number in range(400))))
        wanted = {b"%c%d" % (b"az"[number % 2], number % 50): b"%d" % number for number in range(400)}
        for source in "log", "log --outstanding 16", "<(cat log) --outstanding 16":
            self.renew()
            self.sh(IMPORT + source)
            self.assertEqual(self.rows(), wanted)
            before = self.versions()
            self.assertEqual(self.summary("log --outstanding 16"), (400, 400))
            self.assertEqual(self.versions(), before)

    def test_an_equal_row_does_not_let_a_later_one_through(self):
        put(self.node, self.keyspace, b"a", b"old")
        (self.folder / "log").write_bytes(lines(("a", "old"), ("a", "new")))
        for options in "", "--outstanding 1", "--duplicate-window 1":
            self.sh(f"{IMPORT} log {options}", code=1, says="line 2: key 'a' already exists")
        self.assertEqual(self.rows(), {b"a": b"old"})

    def test_another_writer_comes_between_two_rows_of_a_key(self):
        with subprocess.Popen([LIGHTCONE, "kv", "import", self.keyspace, "-"], env=self.environment, bufsize=0, stdin=subprocess.PIPE,
                              stderr=subprocess.PIPE) as feed:
            feed.stdin.write(lines(("a", "first")))
            wait(self.rows)
            put(self.node, self.keyspace, b"a", b"theirs")
            feed.stdin.write(lines(("a", "second")))
            self.assertEqual(feed.wait(60), 1)
            self.assertIn(b"already exists", feed.stderr.read())
        self.assertEqual(self.rows(), {b"a": b"theirs"})

    def test_another_writer_enters_a_range_that_was_empty(self):
        with subprocess.Popen([LIGHTCONE, "kv", "import", self.keyspace, "-"], env=self.environment, bufsize=0, stdin=subprocess.PIPE,
                              stderr=subprocess.PIPE) as feed:
            feed.stdin.write(lines(("a", "ours")))
            wait(self.rows)
            put(self.node, self.keyspace, b"d", b"theirs")
            _, errors = feed.communicate(lines(("b", "ours"), ("d", "ours")), 60)
        self.assertIn(b"key 'd' already exists", errors)
        self.assertEqual(self.rows()[b"d"], b"theirs")

    def test_a_neighbor_in_a_range_that_was_empty_is_no_conflict(self):
        with subprocess.Popen([LIGHTCONE, "kv", "import", self.keyspace, "-"], env=self.environment, bufsize=0, stdin=subprocess.PIPE,
                              stdout=subprocess.DEVNULL) as feed:
            feed.stdin.write(lines(("a", "ours")))
            wait(self.rows)
            put(self.node, self.keyspace, b"c", b"theirs")
            feed.communicate(lines(("b", "ours"), ("d", "ours")), 60)
        self.assertEqual((feed.returncode, list(self.rows().values())), (0, [b"ours", b"ours", b"theirs", b"ours"]))

    def race(self, *values):
        """Returns the summary of each import, or None if it failed."""
        for number, value in enumerate(values):
            (self.folder / f"{number}.csv").write_text("id,v\n" + "".join(f"{key},{value}\n" for key in range(20000)))
        runs = [subprocess.Popen([LIGHTCONE, "--format", "json", "kv", "import", self.keyspace, f"{number}.csv",
                                  f"--outstanding={300 + number * 77}"],
                                 cwd=self.folder, env=self.environment, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
                for number in range(len(values))]
        return [json.loads(run.communicate(timeout=120)[0] or "null") for run in runs]

    def test_racing_imports_of_one_file_write_each_row_once(self):
        self.assertEqual(sum(it["rows"] - it["rows_existing"] for it in self.race("x", "x", "x")), 20000)

    def test_racing_imports_of_different_files_do_not_both_succeed(self):
        self.assertIn(None, self.race("x", "y"))
        changes = self.sh("lightcone watch $KS --after 0 --until now", says=".*").splitlines()
        self.assertEqual(len(changes), len(self.rows()))


if __name__ == "__main__":
    unittest.main()
