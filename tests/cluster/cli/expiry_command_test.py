# SPDX-License-Identifier: Apache-2.0
"""Keys that end, through the command: puts, what shows them, import and export, backups."""
import json
import re
import signal
import subprocess
import unittest

import grpc

from cluster import LIGHTCONE, ROOT, wait
from command_case import CommandCase
from stubs import pb
from terminal import Terminal

SECOND = 1_000_000 << 12
FAR = "2090-01-01T00:00:00.000000Z+7"
FAR_TS = 3786912000 * SECOND + 7


class ExpiryCase(CommandCase):
    def ask(self, line, stdin=b"", **expected):
        return json.loads(self.sh(f"lightcone --format json {line}", stdin, **expected))

    def scan(self, keyspace=None):
        pages = self.node.data_service.Scan(pb.ScanRequest(keyspace=keyspace or self.keyspace), timeout=60)
        return {row.key.decode(): row for page in pages for row in page.rows}

    def ends(self, keyspace=None):
        return {key: row.expires_at for key, row in self.scan(keyspace).items()}

    def lives(self):
        """Returns the seconds from each key's commit to its end."""
        return {key: row.expires_at and (row.expires_at - row.version) / SECOND for key, row in self.scan().items()}

    def ttl_ms(self, name):
        return {item["name"]: item["ttl_ms"] for item in self.ask("keyspace list")["keyspaces"]}[name]


class CommandTest(ExpiryCase):
    def test_the_example_of_the_manual(self):
        script = re.search(r"(?s)```sh\n(.*?)```", (ROOT / "docs/how-to/ttl.md").read_text())[1]
        self.assertTrue(self.sh(script, says="1 of 3 replicas").decode().endswith(script.rsplit("# ", 1)[1]))
        self.keyspace = "sessions"
        self.assertEqual([self.lives()[key] for key in ("7f3a", "settings")], [7200, 0])

    def test_a_put_gets_its_own_end_or_the_default(self):
        self.assertIn(b"ttl 2h\n", self.sh("lightcone kv put $KS before v >/dev/null; lightcone keyspace alter $KS --ttl 2h"))
        self.assertRegex(self.sh("lightcone keyspace list").decode(), rf"(?s)TTL +MODE\n.* {self.keyspace} +1 +2h +strict\n")
        self.assertNotIn(b"TTL", self.sh("lightcone keyspace list --quiet"))
        self.sh(f"""lightcone kv put $KS default v; lightcone kv put $KS own v --ttl 1h --if-absent; lightcone kv put $KS never v --ttl never
                    lightcone kv put $KS far v --expires-at {FAR}; lightcone keyspace alter $KS --retention 1d""")
        self.sh("lightcone txn run $KS -", f"put t1 v ttl 3h\nput t2 v ttl never\nput t3 v\nput far2 v expires-at {FAR}\n".encode())
        self.assertIn(b"ttl never\n", self.sh("lightcone keyspace alter $KS --ttl never; lightcone kv put $KS after v"))
        lives = {key: life for key, life in self.lives().items() if not key.startswith("far")}
        self.assertEqual(lives, {"before": 0, "default": 7200, "own": 3600, "never": 0, "after": 0, "t1": 10800, "t2": 0, "t3": 7200})
        self.assertEqual([self.ends()[key] for key in ("far", "far2")], [FAR_TS] * 2)
        self.assertEqual(self.ask("keyspace create $KS-new --ttl 90s")["keyspace"]["ttl_ms"], 90000)

    def test_a_key_is_there_until_its_end(self):
        end = int(self.ask("kv put $KS k v --ttl 100ms")["timestamp"]) + SECOND // 10
        wait(lambda: not self.scan())
        self.assertEqual(self.ask(f"kv get $KS k --at {end - 1}")["expires_at"], str(end))
        self.sh(f"lightcone kv get $KS k --at {end}", code=1, says="no value")
        self.sh("lightcone kv put $KS k again --if-absent; lightcone kv put $KS k v --expires-at -1h", says="already expired")
        self.assertEqual(self.scan(), {})

    def test_what_reads_a_row_tells_its_end(self):
        first = int(self.ask(f"kv put $KS a 1 --expires-at {FAR}")["timestamp"])
        last = self.ask("kv put $KS b 2")["timestamp"]
        watch = f"watch $KS --after {first - 1} --until {last}"
        steps = b"get a b\nscan\n"
        events = [json.loads(line) for line in self.sh(f"lightcone --format json {watch}", says="to resume").splitlines()]
        for rows in ([self.ask("kv get $KS a"), self.ask("kv get $KS b")], self.ask("kv scan $KS")["rows"],
                     [self.ask(f"history $KS {key}")["versions"][0] for key in "ab"],
                     [event for event in events if event["kind"] == "put"],
                     *(step["rows"] for step in self.ask("txn run $KS -", steps)["results"])):
            self.assertEqual([(row.get("expires_at"), row.get("expires_at_text")) for row in rows], [(str(FAR_TS), FAR), (None, None)])
        for line in ("kv scan $KS", watch, "txn run $KS -", "shell $KS"):
            self.assertRegex(self.sh(f"lightcone {line} --verbose", steps, says=".*").decode(), rf"a\t1\texpires at {re.escape(FAR)}\n.*b\t2\n")
            for words in ("", "--verbose --quiet"):
                self.assertNotIn(b"expires", self.sh(f"lightcone {line} {words}", steps, says=".*"))
        self.assertEqual(self.sh("lightcone kv scan $KS", says="rows with an expiry time: 1;"), b"a\t1\nb\t2\n")
        self.assertEqual(self.sh("lightcone kv get $KS a"), b"1")
        self.assertEqual(self.sh("lightcone kv get $KS a --verbose", says=r"expires at 2090\S+, in about \d+d\n"), b"1")
        self.assertRegex(self.sh("lightcone history $KS a"), rb"EXPIRES\n.*2090")
        self.assertNotIn(b"EXPIRES", self.sh("lightcone history $KS b; lightcone history $KS a --quiet"))
        terminal = Terminal(self.environment, "shell", self.keyspace, "--no-history")
        self.addCleanup(terminal.close)
        terminal.type(b"get a\n")
        terminal.expect(f"1\texpires at {FAR}".encode())
        again = self.ask("kv put $KS a 3")["timestamp"]
        changes = self.sh(f"lightcone --format json watch $KS --after {last} --until {again} --old", says="to resume")
        self.assertIn(f'"old_expires_at":"{FAR_TS}"'.encode(), changes)

    def test_a_wrong_end_is_refused(self):
        for words, says in (("--ttl 30", "not a valid duration"), ("--ttl -5s", "not a valid duration"), ("--ttl 0s", "1ms to 3660d"),
                            ("--ttl 3661d", "out of range"), ("--expires-at 5m", "is a TTL"), ("--expires-at 0", "--ttl never. to keep the key"),
                            ("--expires-at 2090-01-01", "expected a time of day"), (f"--ttl 1s --expires-at {FAR}", "cannot be used with")):
            self.sh(f"lightcone kv put $KS k v {words}", code=2, says=says)
        for line in ("keyspace create other", "keyspace alter $KS", "kv import $KS -"):
            self.sh(f"lightcone {line} --ttl soon", code=2, says="--ttl: .soon. is not a valid duration")
        self.assertEqual(self.scan(), {})

    def test_export_and_import_keep_the_ends(self):
        self.sh("lightcone kv put $KS a 1 --ttl 1h; lightcone kv put $KS z 2; lightcone kv incr $KS n; lightcone kv export $KS all.jsonl")
        ends = self.ends()
        self.renew()
        self.assertEqual(self.ask("kv import $KS all.jsonl")["rows_with_end"], 1)
        self.assertEqual(self.ends(), ends)
        self.sh("lightcone keyspace alter $KS --ttl 2h; lightcone kv import $KS - --replace", b"key,value\nz,2\n", says="keyspace's TTL of 2h: 1;")
        self.assertEqual((self.ends()["a"], self.lives()["z"]), (ends["a"], 7200))
        self.sh("lightcone kv import $KS all.jsonl --replace --ttl 3h", says="cannot have a TTL; rows affected: 1")
        self.assertEqual((self.ends()["a"], self.lives()["z"]), (ends["a"], 10800))
        self.sh("lightcone kv import $KS all.jsonl --replace --ttl never")
        self.assertEqual(self.ends(), ends)
        self.sh("lightcone kv import $KS - --replace --ttl 4h", b"key,value\nc,3\n")
        self.assertEqual(self.lives()["c"], 14400)
        self.renew()
        self.sh("lightcone kv import $KS all.jsonl --value-column value", says="ignored because of --value-column: 1")


class BackupTest(ExpiryCase):
    def backup(self):
        says = r"\A\Z" if (self.folder / "saved").exists() else "no previous backup"
        backup = self.ask("backup create $KS --to saved --since last", says=says)["backup"]
        return backup | {"format": json.loads((self.folder / "saved" / backup["id"] / "MANIFEST").read_text())["format"]}

    def test_backups_keep_ends_and_the_default(self):
        saved = []
        for change in ("kv put $KS a 1; lightcone kv put $KS z 2; lightcone kv incr $KS n", "kv put $KS a 1 --ttl 1h",
                       f"kv put $KS a 1 --expires-at {FAR}", "kv put $KS a 1", "keyspace alter $KS --ttl 2h", "kv put $KS b 3"):
            self.sh(f"lightcone {change}")
            saved.append((self.backup(), self.ends(), self.ttl_ms(self.keyspace)))
        # Former releases refuse every format above 1.
        self.assertEqual([backup["format"] for backup, _, _ in saved], [1, 2, 2, 1, 2, 2])
        self.assertEqual([backup["rows_with_end"] for backup, _, _ in saved], [0, 1, 1, 0, 0, 1])
        self.assertEqual(len(self.ask("backup verify saved --live")["sound"]), 6)
        sources = [f"saved --backup {backup['id']}" for backup, _, _ in saved] + [f"$KS --from live --at {saved[-1][0]['timestamp']}"]
        for number, (source, (_, ends, ttl_ms)) in enumerate(zip(sources, saved + saved[-1:])):
            name = f"{self.keyspace}-{number}"
            self.sh(f"lightcone backup restore {source} --into {name}")
            self.assertEqual((self.ends(name), self.ttl_ms(name)), (ends, ttl_ms), source)

    def restore_halfway(self, name):
        """Starts a slow restore and freezes it behind its first rows. Returns it and the keyspace that it fills."""
        process = subprocess.Popen([LIGHTCONE, "--format", "json", "backup", "restore", "saved", "--into", name, "--rate", "100k"],
                                   cwd=self.folder, env=self.environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        self.addCleanup(process.communicate)
        self.addCleanup(process.kill)

        def filled():
            names = [item["name"] for item in self.ask("keyspace list")["keyspaces"] if item["name"].startswith(f"restoring-{name}-")]
            try:
                return names[0] if names and "b" in self.scan(names[0]) else None
            except grpc.RpcError:  # it has no leader yet, or has its name by now
                return None
        wait(lambda: process.poll() is not None or filled())
        process.send_signal(signal.SIGSTOP)
        return process, filled()

    def test_rows_end_during_a_restore(self):
        """A slow machine may miss the moment before the end; it gets a longer ttl then."""
        rows = "".join(json.dumps({"key": f"k{number:03}", "value": "v" * 1000}) + "\n" for number in range(150))
        for ttl in (3, 12, 48):
            self.renew()
            self.sh(f"rm -rf saved; lightcone kv import $KS -; lightcone kv put $KS b 1 --expires-at {FAR}\n"
                    f"printf 'put a 1 ttl {ttl}s\\nput z 1 ttl {ttl}s\\n' | lightcone txn run $KS -", rows.encode())
            self.backup()
            runs = [self.restore_halfway(f"{self.keyspace}-{name}") for name in ("slow", "killed", "robbed")]
            if all(filled and "a" in self.scan(filled) and "k149" not in self.scan(filled) for _, filled in runs):
                break
        else:
            self.fail("no restore was caught before the end of its rows")
        (slow, _), (killed, _), (robbed, filled) = runs
        wait(lambda: "a" not in self.scan() and "z" not in self.scan(), 60)
        self.sh(f"lightcone kv delete {filled} b")
        killed.kill()
        slow.send_signal(signal.SIGCONT)
        robbed.send_signal(signal.SIGCONT)
        report = json.loads(slow.communicate(timeout=120)[0])
        self.assertEqual((report["rows"], report["rows_ended"]), (153, 2))
        self.assertIn("differ from those that were restored", robbed.communicate(timeout=120)[1])
        self.sh("lightcone backup restore saved --into $KS-killed --resume", says="(row was|rows were) already restored")
        self.assertIn(b"since expired: 2\n", self.sh("lightcone backup restore saved --into $KS-late"))
        for name in ("slow", "killed", "late"):
            self.assertEqual(self.ends(f"{self.keyspace}-{name}"), self.ends())
        self.sh("lightcone backup verify saved --live")


if __name__ == "__main__":
    unittest.main()
