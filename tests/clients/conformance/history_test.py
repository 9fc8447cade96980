# SPDX-License-Identifier: Apache-2.0
"""A key's history, notes and writers, and watches from the oldest change."""
import functools
import json
import os
import tempfile

from case import BATCHED, LIBRARIES, LONG, MIB, Case, Keyspace, add, for_clients, item, put, shared_cluster
from cluster import cli, wait
from stubs import pb

NOTE = 'grüße\x1b[2J\r\n\t\x7f\x9b\u202e\u2066\u2028"; user="root" \\ <b>,%s'


@functools.cache
def long_history():
    """Returns a keyspace, and the versions of its key `a`, newest first. They exceed a page in number and in size."""
    stored = Keyspace(shared_cluster(1, None))
    values = [b"%d" % number for number in range(1002)] + [bytes([letter]) * MIB for letter in b"vwxyz"] + [None, b""]
    return stored, [{"key": b"a", "value": value, "timestamp": stored.write({b"a": value})} for value in values][::-1]


@functools.cache
def collected():
    """Returns a cluster and a keyspace whose GC threshold has moved, though not as far as its rows."""
    cluster = shared_cluster(1, None, "restarted")
    stored = Keyspace(cluster)
    for value in (b"1", b"2"):
        stored.write({b"a": value})
    stored.node.stop()
    stored.node.start()
    words = "watch", stored.name, "--after", "1", "--until", "now"
    wait(lambda: "retention" in cli(*words, address=cluster.addresses, check=False).stderr, 60, "a GC threshold")
    return cluster, stored


class History:
    def test_notes_reach_history_and_watches(self):
        db, txn_id = self.connect(), os.urandom(16)
        first = db.commit(put(b"a", b"1", ttl_ms=LONG), add(b"z"), txn_id=txn_id, note=NOTE)
        db.commit(put(b"a", b"2"))
        db.transact(lambda ask: ask("write", mutations=[item("delete", b"a")]), note="é" * 64)
        versions = db("history", key=b"a")["versions"][::-1]
        writers = [{"txn_id": txn_id, "user": "", "note": NOTE}]
        self.assertEqual(versions[0], {"key": b"a", "value": b"1", "timestamp": first, "writers": writers})
        self.assertEqual([(it["value"], [by["note"] for by in it.get("writers", [])]) for it in versions[1:]], [(b"2", []), (None, ["é" * 64])])
        self.assertEqual(db("history", key=b"z")["versions"], [{**versions[0], "key": b"z"}])
        db("watch", name="with", key=b"a", after=first - 1, writers=True)
        self.assertEqual([db.next("with") for _ in versions], versions)
        db("watch", name="without", key=b"a", after=first - 1)
        self.assertNotIn("writers", db.next("without"))
        self.assertIn("128", self.fails("INVALID_ARGUMENT", db.commit, put(b"b"), note="é" * 65).message)
        self.fails("INVALID_ARGUMENT", db.transact, lambda ask: ask("write", mutations=[put(b"b")]), note="x" * 129)
        self.assertEqual(db("history", key=b"b"), {"versions": []})


class Pages(History):
    def test_history_is_complete(self):
        self.stored, versions = long_history()
        db = self.connect(relay := self.relay())
        self.assertTrue(db("history", key=b"a")["versions"] == versions)
        self.assertLess(max(message.body.ByteSize() for message in relay.messages if message.method == "KeyHistory"), MIB + 1000)
        self.assertEqual(db("history", key=b"a", before=versions[-3]["timestamp"])["versions"], versions[-2:])

    def test_pages_never_mix_two_keyspaces(self):
        def swap_once(message):
            if message.method == "KeyHistory" and not message.is_request and len(relay.requests("KeyHistory")) == 1:
                cli("keyspace", "alter", other.name, "--name", self.stored.name, "--replace", address=self.cluster.addresses)
            message.forward()
        other = Keyspace(self.cluster)
        for stored in (other, self.stored, self.stored):
            stored.write({b"a": bytes(MIB)})
        db = self.connect(relay := self.relay(swap_once))
        self.fails("NOT_FOUND" if self.client == "C" else "SNAPSHOT_TOO_OLD", db, "history", key=b"a")  # C uses the keyspace's id.

    def test_only_the_first_stream_of_a_watch_may_skip_ahead(self):
        def break_once(message):
            is_hit = message.method == "Watch" and not message.is_request and message.body.changes and len(relay.requests("Watch")) == 1
            return message.lose() if is_hit else message.forward()
        self.cluster, self.stored = collected()
        db = self.connect(relay := self.relay(break_once))
        db("watch", name="watch", prefix=b"", oldest=True)
        self.assertEqual([db.next("watch")["value"] for _ in range(2)], [b"1", b"2"])
        self.assertEqual([it.oldest and not it.cursor for it in relay.requests("Watch")], [True, False])


class CliTest(Case):
    def command(self, *words, **more):
        return cli(*words, address=self.cluster.addresses, **more)

    def test_notes_stay_plain_text(self):
        name = self.stored.name
        for verb, *rest in (("put", "a", "x\ty"), ("delete", "a"), ("incr", "a"), ("add", "s", "e"), ("remove", "s", "e"), ("register", "r", "v")):
            self.command("kv", verb, name, *rest, "--note", NOTE)
        self.command("txn", "run", name, "-", "--note", NOTE, stdin="delete-range a b")
        self.assertIn("txn run", self.command("kv", "delete", name, "--all", "--note", "x", check=False).stderr)
        history, watch = ("history", name, "a"), ("watch", name, "--after", "0", "--until", "now", "--writers")
        table, lines, document, objects = [self.command(*words, *more).stdout for more in ((), ("--format", "json")) for words in (history, watch)]
        self.assertEqual({it for it in table + lines + document + objects if not it.isprintable()}, set("\t\n\1"))  # \1 is in the set.
        self.assertEqual([line.count("\t") for line in lines.splitlines()], [4, 3, 4, 4, 4, 4, 3])
        shown = table.splitlines()[1:] + lines.splitlines()
        self.assertEqual([json.loads(line.partition(" note=")[2]) for line in shown], [NOTE] * 11)
        items = json.loads(document)["versions"] + [it for it in map(json.loads, objects.splitlines()) if "key" in it]
        self.assertEqual([by["note"] for it in items for by in it["writers"]], [NOTE] * 11)

    def test_history_is_complete(self):
        stored, versions = long_history()
        words = "history", stored.name, "a"
        shown = json.loads(self.command(*words, "--all", "--full", "--format", "json").stdout)
        self.assertTrue([it["value"].encode() if "value" in it else None for it in shown["versions"]] == [it["value"] for it in versions])
        self.assertFalse(shown["more"])
        self.assertLess(len(self.command(*words, "--all", "--full").stdout), 6 * MIB)
        before = self.command(*words, "--limit", "1000").stderr.split()[-1]
        self.assertEqual([line.split()[-1] for line in self.command(*words, "--before", before).stdout.splitlines()], ["VALUE", *"876543210"])
        self.assertEqual(json.loads(self.command(*words, "--before", "0", "--format", "json").stdout)["versions"], [])

    def test_a_request_without_paging_gets_its_limit(self):
        for _ in range(300):
            self.stored.write({b"a": bytes(4096)})
        request = pb.KeyHistoryRequest(keyspace=self.stored.name, key=b"a", limit=300, value_size_max=4096)
        self.assertEqual(len(self.stored.node.admin.KeyHistory(request, timeout=60).versions), 300)

    def test_a_scan_from_zero_works_in_a_restored_keyspace(self):
        folder, copy = self.enterContext(tempfile.TemporaryDirectory()), f"{self.stored.name}-copy"
        self.stored.write({b"a": b"1"})
        self.command("backup", "create", self.stored.name, "--to", folder)
        self.command("backup", "restore", folder, "--into", copy)
        self.assertEqual(self.command("watch", copy, "--after", "0", "--until", "now", "--scan").stdout.split()[2:], ["a", "1"])

    def test_a_watch_from_zero_reports_its_start(self):
        self.cluster, stored = collected()
        done = self.command("watch", stored.name, "--after", "0", "--until", "now")
        self.assertEqual([line.split("\t")[3] for line in done.stdout.splitlines()], ["1", "2"])
        self.assertRegex(done.stderr, r"history starts after 2\d\d\d-")
        overtaken = cli("watch", stored.name, "--after", "1", address=self.cluster.addresses, check=False)
        self.assertIn("keyspace alter --retention", overtaken.stderr)
        with self.assertRaisesRegex(Exception, "oldest requires after = 1"):
            next(stored.node.data_service.Watch(pb.WatchRequest(keyspace=stored.name, after=2, oldest=True), timeout=60))


for_clients(globals(), Pages, LIBRARIES)
for_clients(globals(), History, BATCHED)
