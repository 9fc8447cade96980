# SPDX-License-Identifier: Apache-2.0
"""Backup, restore, export and import with the homes of an active-active keyspace."""
import json
import pathlib
import subprocess
import tempfile

import lightcone
from active_case import ActiveCase
from cluster import LIGHTCONE, cli
from stubs import pb, rpc

OMITTED = "the concurrent values of 1 row are left out"
ROWS = {b"k": b"new", b"n": b"3", b"seats": b"10", b"set": b"\1a\1b"}


class FilledCase(ActiveCase):
    def setUp(self) -> None:
        super().setUp()
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.eu.create_topic("mails")
        self.cli("grant", "add", "ann", "writer", self.name)
        self.eu.commit(lightcone.add("n", 1), lightcone.add_element("set", "a"), lightcone.emit("mails", "k", "eu"))
        self.us.commit(lightcone.add("n", 2), lightcone.add_element("set", "b"), lightcone.emit("mails", "k", "us"))
        self.us.add("seats", 10, min=0)
        self.conflict()

    def check_restored(self, name: str, region: str, rows: dict[bytes, bytes]) -> None:
        db, node = self.connect("eu", name), self.nodes["eu"]
        self.assertEqual((db.home(), dict(db.scan())), (None, rows))
        self.assertEqual(db.increment("seats", -10, min=0), 0)
        messages = rpc.OutboxStub(node.channel).Show(pb.OutboxShowRequest(keyspace=name, topic="mails")).effects
        self.assertEqual([it.effect.payload for it in messages], [region.encode()])
        self.assertEqual([it.user for it in node.admin.GrantList(pb.GrantListRequest()).grants if it.keyspace == name], ["ann"])
        self.assertEqual([it.policy.regions for it in node.admin.KeyspaceList(pb.KeyspaceListRequest()).keyspaces if it.name == name], [region])


class BackupTest(FilledCase):
    def test_a_home_restores_into_an_ordinary_keyspace(self) -> None:
        self.assertIn(OMITTED, self.cli("backup", "create", self.in_us, "--to", self.folder))
        self.us.put("k", "both")
        self.assertNotIn("warning", self.cli("backup", "create", self.in_us, "--to", self.folder, "--since", "last"))
        self.cli("backup", "verify", self.folder)
        self.cli("backup", "restore", self.folder, "--into", "copy")
        self.check_restored("copy", "us", ROWS | {b"k": b"both"})
        for options in ((), ("--replace",), ("--replace", "--swap")):
            self.assertIn("cannot go back in time", self.cli("backup", "restore", self.folder, "--into", self.in_us, *options, code=1))
        self.assertNotIn("restoring", self.cli("keyspace", "list"))

    def test_a_past_state_restores_from_the_live_home(self) -> None:
        at = self.eu.delete("k") - 1
        restore = "backup", "restore", self.in_eu, "--from", "live", "--at", at, "--into", "past"
        self.assertRegex(self.cli(*restore, code=1), "would lose 1; .*keys: k\n  next: .* --lossy --resume;")
        self.assertIn(OMITTED, self.cli(*restore, "--lossy", "--resume"))
        self.assertEqual(dict(self.connect("eu", "past").scan()), ROWS)

    def test_the_change_log_has_replicated_writes(self) -> None:
        self.assertIn("@REGION", self.cli("backup", "follow", self.name, "--to", self.folder, code=1))
        self.eu.delete("k")
        words = [LIGHTCONE, "--address", self.nodes["eu"].rpc, "--format", "json", "backup", "follow", self.in_eu, "--to", str(self.folder),
                 "--interval", "1s"]
        follower = self.enterContext(subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True))
        self.addCleanup(follower.kill)
        assert follower.stdout is not None
        next(line for line in follower.stdout if "saved_until" in line)
        self.us.delete("n")
        self.us.add("seats", 0, min=0)
        self.conflict()
        follower.terminate()
        self.assertIn(OMITTED, follower.communicate(timeout=120)[1])
        self.cli("backup", "restore", self.folder, "--until", "latest", "--into", "replayed", "--lossy")
        self.check_restored("replayed", "eu", {key: value for key, value in ROWS.items() if key != b"n"})

    def test_an_import_refuses_counters_and_expiry_before_it_writes(self) -> None:
        file = self.folder / "rows.jsonl"
        self.assertIn("has concurrent values", self.cli("kv", "export", self.name, file, code=1))
        self.assertFalse(file.exists())
        self.assertIn(OMITTED, self.cli("kv", "export", self.name, file, "--lossy"))
        exported = file.read_text()
        # Regression: this warning was plain text among the JSON.
        done = cli("--format", "json", "--quiet", "kv", "export", self.name, str(self.folder / "again.jsonl"), "--lossy",
                   address=self.nodes["eu"].rpc)
        self.assertIn(OMITTED, json.loads(done.stderr)["warnings"][0])
        plain = "".join(line for line in exported.splitlines(True) if "counter" not in line)
        self.eu.commit(lightcone.delete("k"), lightcone.delete("set"))
        expiring = plain + json.dumps({"key": "t", "value": "", "expires_at": "2100-01-01T00:00:00Z"})
        for text, options, reason in ((exported, (), "line 2: a counter"), (expiring, (), "line 3: keys"), (plain, ("--ttl", "1h"), "cannot expire")):
            file.write_text(text)
            self.assertIn(reason, self.cli("kv", "import", self.name, file, *options, code=1))
            self.assertIsNone(self.eu.get("k"))
        self.assertIn("rows before that line were imported", self.cli("kv", "import", self.name, "-", stdin=exported, code=1))
        self.cli("kv", "import", self.name, file)
        updates = "".join(json.dumps({"key": "new", "value": str(number)}) + "\n" for number in range(3))
        self.cli("kv", "import", self.name, "-", "--outstanding", "1", stdin=updates)
        self.assertEqual(self.eu.get("new"), b"2")
        self.assertIn("already exists", self.cli("kv", "import", self.name, "-", stdin='{"key": "new", "value": "other"}', code=1))
        self.eu.commit(lightcone.delete("new"))
        self.converge()
        self.assertEqual(dict(self.us.scan()), ROWS)
