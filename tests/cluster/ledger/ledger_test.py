# SPDX-License-Identifier: Apache-2.0
"""The `ledger` commands against real clusters. The other files here have power cuts and an independent verifier."""
import base64
import json
import pathlib
import shutil
import signal
import subprocess
import tempfile
from typing import Any

from active_case import ActiveCase
from cluster import LIGHTCONE, Cluster, cli, wait
from stubs import pb, restore_id
from topic_case import TopicCase, put


class LedgerCase(TopicCase):
    nodes = 1

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(Cluster(cls.nodes)).found(cls.nodes)

    def setUp(self) -> None:
        self.name = self._testMethodName[:40]
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.book = self.folder / "book"
        self.cluster.create(self.name, shards=3, replicas=self.nodes, splits=self.splits)
        self.keygen("k")

    def keygen(self, name: str) -> None:
        self.signed = "--signing-key", self.folder / f"{name}.key"
        self.public = "--public-key", self.folder / f"{name}.pub"
        self.cli("ledger", "keygen", "example.com/test", "--out", self.folder / name)

    def ask(self, *words: Any) -> Any:
        return json.loads(self.cli("--format", "json", *words).stdout)

    def runs_out_of_space(self, size: int, *words: Any) -> None:
        """A preexec_fn would run gRPC's fork handler, which can hang."""
        process = self.spawn("prlimit", f"--fsize={size}", LIGHTCONE, "--address", self.cluster.addresses, *words, stderr=subprocess.PIPE)
        self.ends(process, 1, "0.jsonl: File too large")

    def refused(self, says: str, *words: Any) -> None:
        done = self.cli(*words, check=False)
        self.assertEqual(done.returncode, 1, done.stderr)
        self.assertRegex(done.stderr, says)

    def following(self, *words: Any) -> list[Any]:
        return ["ledger", "follow", self.name, "--to", self.book, *self.signed, *words]

    def once(self, *words: Any) -> None:
        self.cli(*self.following("--once", *words))

    def follow(self, interval: str) -> Any:
        """Returns the follower after its first seal."""
        follower = self.command("--format", "json", *self.following("--interval", interval), stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self.assertIn("sealed_until", follower.stdout.readline())
        return follower

    def ends(self, follower: Any, code: int, says: str = "") -> None:
        said = follower.communicate(timeout=90)[1]
        self.assertIn(says, said)
        self.assertEqual(follower.returncode, code, said)

    def verify(self) -> Any:
        return self.ask("ledger", "verify", self.book, *self.public, "--live", self.name)

    def records(self, *kinds: str) -> list[Any]:
        found = (json.loads(line) for path in sorted(self.book.glob("records/*.jsonl")) for line in path.read_bytes().splitlines())
        return [record for record in found if record and record["kind"] in kinds]

    def keys(self, kind: str = "put") -> list[str]:
        return [record["key"] for record in self.records(kind)]

    def pins(self) -> Any:
        return self.ask("pin", "list", self.name)["pins"]

    def fence(self, action: str, **more: Any) -> Any:
        keyspace = next(it.id for it in self.node().admin.KeyspaceList(pb.KeyspaceListRequest()).keyspaces if it.name == self.name)
        return self.node().admin.KeyspaceFence(pb.KeyspaceFenceRequest(keyspace_id=keyspace, action="FENCE_ACTION_" + action, **more), timeout=30)


class LedgerTest(LedgerCase):
    def test_every_kind_of_change_is_recorded_and_can_be_erased_while_following(self) -> None:
        self.commit(put(b"a\0\n", b""))
        follower = self.follow("1h")
        self.refused("another `ledger follow`", *self.following("--once"))
        self.cli("kv", "put", self.name, "session", "s", "--ttl", "1ms", "--note", "ticket 7")
        self.cli("kv", "incr", self.name, "count")
        self.cli("kv", "add", self.name, "set", "x")
        self.commit(put(b"\xfe\0", b"\xffsecret"))
        self.cli("kv", "delete", self.name, r"\xfe\x00")
        self.assertEqual(self.ask("ledger", "erase", self.book, r"\xfe\x00", *self.signed, "--reason", "request"), {"erased": 2})
        version = self.commit(put(b"\xfe\0", b"\xffreused")).timestamp
        self.refused("sealed only up to", "ledger", "prove", self.book, r"\xfe\x00", "--at", version)
        follower.terminate()
        self.ends(follower, 0)

        report = self.verify()
        self.assertEqual((report["erased"], report["live_rows"], report["gaps"]), (2, 4, []))
        self.assertEqual(self.keys("row"), ["a\0\n"])
        session, count, _, reused = self.records("put")
        self.assertEqual((session["writers"][0]["note"], count["type"]), ("ticket 7", "counter"))
        self.assertEqual(base64.b64decode(reused["value_base64"]), b"\xffreused")
        self.assertEqual([(it["key"], it["expired"]) for it in self.records("delete")], [("session", True)])
        (self.folder / "proof").write_text(self.cli("ledger", "prove", self.book, r"\xfe\x00").stdout)
        self.assertEqual(self.ask("ledger", "verify", self.folder / "proof", *self.public)["record"], reused)

    def test_a_copy_or_another_key_cannot_continue(self) -> None:
        self.commit(put(b"a"))
        self.once()
        old = shutil.copytree(self.book, self.folder / "old")
        self.commit(put(b"b"))
        self.once()
        self.cli("backup", "stop", self.name, check=False)
        for directory in old, self.folder / "empty":
            self.refused("would fork", *self.following("--once", "--accept-gap", "--to", directory))
        self.refused("has only 3", "ledger", "verify", old, *self.public, "--since", self.book / "checkpoint")
        self.refused("k.key: File exists", "ledger", "keygen", "x", "--out", self.folder / "k")
        self.cli("ledger", "keygen", "example.com/test", "--out", self.folder / "other")
        self.refused("checkpoint: not signed by this key", *self.following("--once", "--signing-key", self.folder / "other.key"))
        (self.book / "checkpoint").unlink()
        self.refused("checkpoint: the file is missing", *self.following("--once"))
        shutil.copy(old / "checkpoint", self.book)
        self.refused("would fork", *self.following("--once"))
        self.assertEqual(self.keys(), ["b"])

    def test_another_keyspace_does_not_allow_a_fork(self) -> None:
        self.cli("keyspace", "create", "second")
        self.once()
        old = shutil.copytree(self.book, self.folder / "old")
        self.once()
        self.refused("would fork", "ledger", "follow", "second", "--to", self.folder / "second", *self.signed, "--once")
        self.cli("keyspace", "alter", "second", "--name", self.name, "--replace")
        self.refused("would fork", *self.following("--once", "--accept-gap", "--to", old))
        self.once("--accept-gap")

    def test_a_stopped_ledger_can_erase_a_key_that_it_never_saw_deleted(self) -> None:
        self.commit(put(b"a"), put(b"b"))
        self.once()
        self.cli("keyspace", "delete", self.name)
        words = "ledger", "erase", self.book, "a", *self.signed, "--reason", "request"
        self.refused("still exists.*--force", *words)
        self.cli(*words, "--force")
        self.refused("misspelled", "ledger", "erase", self.book, "B", *self.signed, "--reason", "request")
        self.assertEqual((self.ask("ledger", "verify", self.book, *self.public)["erased"], self.keys("row")), (1, ["b"]))

    def test_saved_files_may_have_other_line_endings(self) -> None:
        self.commit(put(b"a"))
        self.once()
        saved, proof = self.folder / "saved", self.cli("ledger", "prove", self.book, "a").stdout
        for change in lambda text: text.replace("\n", "\r\n"), str.rstrip, lambda text: text + "\n", lambda text: text[:-1] + "\r":
            saved.write_bytes(change((self.book / "checkpoint").read_text()).encode())
            self.cli("ledger", "verify", self.book, *self.public, "--since", saved)
            saved.write_bytes(change(proof).encode())
            self.cli("ledger", "verify", saved, *self.public)

    def test_prove_does_not_skip_a_blanked_record(self) -> None:
        for value in b"earlier", b"latest":
            self.commit(put(b"a", value))
            self.once()
        subprocess.run(["sed", "-i", "s/.*latest.*/null/", *self.book.glob("records/*")], check=True)
        self.refused("line 4 is null, but no erasure", "ledger", "prove", self.book, "a")

    def test_erase_refuses_a_copy(self) -> None:
        self.commit(put(b"a"), put(b"b"))
        self.once()
        self.book = shutil.copytree(self.book, self.folder / "copy")
        words = "ledger", "erase", self.book, *self.signed, "--reason", "request", "--force"
        self.refused("would fork.*--moved", *words, "a")
        self.cli(*words, "a", "--moved")
        self.once()
        self.cli(*words, "b")

    def test_a_pin_request_that_arrives_late_is_no_gap(self) -> None:
        """A node that was paused can deliver a request long after the follower has retried it elsewhere."""
        self.once()
        keyspace = int(self.ask("keyspace", "show", self.name)["id"])
        retain = self.node().admin.ShardRetain
        old, = retain(pb.ShardRetainRequest(keyspace_id=keyspace), timeout=30).pins
        self.commit(put(b"a"))
        self.once()
        self.node().admin.FollowerSet(pb.FollowerSetRequest(keyspace_id=keyspace, pin=old, ttl_ms=7 * 24 * 3600 * 1000, claim=True), timeout=30)
        self.once()

    def test_a_full_disk_loses_nothing(self) -> None:
        def fail() -> None:
            self.runs_out_of_space(4096, *self.following("--once"))
        self.commit(put(b"a", b"v" * 5000))
        fail()
        self.once()
        self.commit(put(b"b"))
        fail()
        self.assertEqual([pin["at"] for pin in self.pins()], [self.verify()["sealed_until"]])
        self.once()
        self.assertEqual((self.keys("row"), self.keys(), self.verify()["gaps"]), (["a"], ["b"], []))

    def test_another_keyspace_needs_a_gap(self) -> None:
        self.cli("keyspace", "create", "other")
        self.commit(put(b"a"))
        self.once()
        self.name = "other"
        self.refused("(?s)another keyspace.*--accept-gap", *self.following("--once"))
        self.refused("another keyspace", "ledger", "verify", self.book, *self.public, "--live", self.name)
        self.once("--accept-gap")
        self.assertEqual([gap["index"] for gap in self.verify()["gaps"]], [3])


class EventTest(LedgerCase):
    def test_strict_and_etcd_keyspaces(self) -> None:
        for self.name in "strict", "etcd":
            self.book = self.folder / self.name
            self.keygen(self.name)
            self.cli("keyspace", "create", self.name, "--" + self.name)
            self.cli("kv", "put", self.name, "a", "1")
            self.once()
            self.cli("kv", "put", self.name, "b", "2")
            self.once()
            self.assertEqual(self.verify()["live_rows"], 2)
            self.assertEqual([it["value"] for it in self.records("row", "put")], ["1", "2"])

    def test_a_lost_pin_is_a_gap_once_history_is_gone(self) -> None:
        self.once()
        self.assertRegex(self.cli("pin", "release", self.name, self.pins()[0]["id"]).stdout, r"\Areleased pin \w{16} \(ledger\)\n\Z")
        since = "--since", self.book / "checkpoint"
        self.refused("pin is gone.*--since", *self.following("--once"))
        self.once(*since)
        self.cli("pin", "release", self.name, self.pins()[0]["id"])
        self.commit(put(b"a"))
        self.fence("FLOOR")
        self.refused("no longer has the changes", *self.following("--once", *since))
        self.refused("wait for the next", "ledger", "verify", self.book, *self.public, "--live", self.name)
        self.once("--accept-gap", *since)
        self.assertEqual((len(self.verify()["gaps"]), self.keys("row")), (1, ["a"]))

    def test_the_changes_before_a_swap_or_deletion_are_sealed(self) -> None:
        follower = self.follow("1h")
        at = self.commit(put(b"a")).timestamp
        self.cli("backup", "restore", self.name, "--from", "live", "--at", at, "--into", self.name, "--replace", "--swap")
        follower.terminate()
        self.ends(follower, 0)
        self.assertEqual(self.keys(), ["a"])
        self.refused("--accept-gap", *self.following("--once"))
        self.once("--accept-gap")
        self.assertEqual(len(self.verify()["gaps"]), 1)
        follower = self.follow("1s")
        self.commit(put(b"last"))
        self.cli("keyspace", "delete", self.name)
        self.ends(follower, 1, "deleted or renamed")
        self.assertEqual(self.keys()[-1], "last")

    def test_a_seal_inside_a_restore(self) -> None:
        self.once()
        staging = restore_id(self.node().admin.KeyspaceCreate(pb.KeyspaceCreateRequest(name="staging"), timeout=30).keyspace.id)
        run = self.fence("FENCE", restore=staging).run
        self.once()
        self.refused("inside a restore", "ledger", "verify", self.book, *self.public, "--live", self.name)
        self.fence("ABORT", restore=staging, run=run)
        self.once()
        self.assertEqual(self.verify()["gaps"], [])

    def test_another_cluster(self) -> None:
        self.once()
        old = shutil.copytree(self.book, self.folder / "old")
        self.once()
        since = "--since", str(shutil.copy(self.book / "checkpoint", self.folder))
        with Cluster(1) as other:
            other.found(1).create(self.name, replicas=1)
            words = list(map(str, self.following("--once")))
            self.assertIn("another cluster", cli(*words, address=other.addresses, check=False).stderr)
            words.append("--accept-gap")
            self.assertRegex(cli(*words, address=other.addresses, check=False).stderr, "old copy.*--since")
            self.assertRegex(cli(*words, *since, "--to", str(old), address=other.addresses, check=False).stderr, "would fork.*has only")
            cli(*words, *since, address=other.addresses)
        self.assertRegex(self.cli("ledger", "verify", self.book, *self.public).stdout, "1 gap\ngap from .*another cluster")

    def test_live_finds_what_the_nodes_have_lost(self) -> None:
        """The node gets its old files back, without each of the changes that these ledgers have."""
        node, names = self.node(), {"from the keyspace": ("put", "b", "v"), "different value": ("put", "a", "w"), "from the ledger": ("delete", "a")}
        for number in range(len(names)):
            self.cli("keyspace", "create", f"lost{number}")
            self.cli("kv", "put", f"lost{number}", "a", "v")
        early = self.following("--once")
        self.cli(*early)
        node.stop()
        subprocess.run(["cp", "-a", node.data, self.folder / "data"], check=True)
        node.start()
        self.cluster.wait_until_whole()
        self.cli("kv", "put", self.name, "a", "v")
        self.cli(*early)
        for number, (verb, *words) in enumerate(names.values()):
            self.name, self.book = f"lost{number}", self.folder / str(number)
            self.keygen(self.name)
            self.cli("kv", verb, self.name, *words)
            self.once()
        node.stop()
        shutil.rmtree(node.data)
        shutil.move(self.folder / "data", node.data)
        node.start()
        self.cluster.wait_until_whole()
        for number, says in enumerate(names):
            name = f"lost{number}"
            self.refused(says, "ledger", "verify", self.folder / str(number), "--public-key", self.folder / f"{name}.pub", "--live", name)
        self.refused("(?s)older files.*--accept-gap", *early)
        self.runs_out_of_space(512, *early, "--accept-gap")
        self.refused("older files", *early)
        self.cli(*early, "--accept-gap")
        self.assertEqual(self.cli(*early).stderr, "")
        for _ in range(2):
            self.refused("(?s)reset to older files\n.*--accept-gap", *self.following("--once"))
        self.once("--accept-gap", "--since", self.book / "checkpoint")
        self.assertEqual(len(self.verify()["gaps"]), 1)

    def test_a_reset_to_a_snapshot_of_running_nodes_is_a_gap(self) -> None:
        """The snapshot has the epoch of both ledgers' last seals, but only the first one's pin."""
        node, early = self.node(), self.following("--once")
        self.cli(*early)
        node.process.send_signal(signal.SIGSTOP)
        subprocess.run(["cp", "-a", node.data, self.folder / "data"], check=True)
        node.process.send_signal(signal.SIGCONT)
        self.commit(put(b"a"))
        self.cli(*early)
        self.assertEqual(len({seal["epoch"] for seal in self.records("seal")}), 1)
        self.book = self.folder / "late"
        self.keygen("late")
        self.once()
        node.stop()
        shutil.rmtree(node.data)
        shutil.move(self.folder / "data", node.data)
        node.start()
        self.cluster.wait_until_whole()
        self.refused("(?s)older files.*--accept-gap", *early)
        self.refused("(?s)cannot be ruled out.*--accept-gap", *self.following("--once", "--since", self.book / "checkpoint"))

    def test_a_huge_timestamp_is_recorded_once_although_its_stream_breaks(self) -> None:
        keys = [b"%c%05d" % (first, number) + b"." * 2000 for first in b"aiq" for number in range(8000)]
        for start in range(0, len(keys), 1000):
            self.commit(*map(put, keys[start:start + 1000]))
        follower = self.follow("1h")
        files = len(list(self.book.glob("tile/0/*")))
        self.commit(pb.Mutation(delete_range=pb.DeleteRange(start=b"a", end=b"z")))
        wait(lambda: len(list(self.book.glob("tile/0/*"))) > files)
        follower.send_signal(signal.SIGSTOP)
        node = self.node()
        node.kill()
        node.start()
        self.cluster.wait_until_whole()
        follower.send_signal(signal.SIGCONT)
        follower.terminate()
        self.ends(follower, 0)
        self.assertTrue(sorted(key.encode() for key in self.keys("delete")) == keys)
        self.assertEqual(self.verify()["live_rows"], 0)

    # Regression: a follower that was retrying exited without the last changes.
    def test_a_deletion_during_a_retry_is_sealed(self) -> None:
        follower = self.command("--timeout", "3s", "--format", "json", *self.following(), stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self.assertIn("sealed_until", follower.stdout.readline())
        self.cluster.nodes[0].kill()
        wait(lambda: "retrying: " in follower.stderr.readline(), 120, "a failed attempt")
        follower.send_signal(signal.SIGSTOP)
        self.cluster.nodes[0].start()
        self.cluster.wait_until_whole()
        self.cli("kv", "put", self.name, "last", "v")
        self.cli("keyspace", "delete", self.name)
        follower.send_signal(signal.SIGCONT)
        self.ends(follower, 1, "was deleted or renamed")
        self.cli("ledger", "prove", self.book, "last")


class HomeTest(ActiveCase):
    def test_each_home_has_its_own_ledger_with_concurrent_values(self) -> None:
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

        def follow(book: str, name: str, code: int = 0) -> str:
            return self.cli("ledger", "follow", name, "--to", folder / book, "--signing-key", folder / f"{book}.key", "--once", code=code)
        books = {"eu": self.in_eu, "us": self.in_us, "late": self.in_eu}
        for book in books:
            self.cli("ledger", "keygen", book, "--out", folder / book)
        self.assertIn("full name", follow("eu", self.name, 1))
        follow("eu", self.in_eu)
        follow("us", self.in_us)
        for home in self.in_eu, self.in_us:
            self.cli("kv", "incr", home, "count")
            self.cli("kv", "incr", home, "gone")
            self.cli("kv", "add", home, "set", "x")
        self.conflict()
        self.eu.delete("gone")
        self.converge()
        for book, name in books.items():
            follow(book, name)
            self.assertEqual(self.json("ledger", "verify", folder / book, "--public-key", folder / f"{book}.pub", "--live", name)["live_rows"], 3)
            self.assertIn('"others":[{"value":"old"', next((folder / book).glob("records/*")).read_text())


class StallTest(LedgerCase):
    nodes = 3

    def test_a_lost_quorum_is_reported_before_a_seal_is_due(self) -> None:
        """The watch fails at about the time that it counts as stalled."""
        follower = self.follow("1h")
        for node in self.cluster.nodes[1:]:
            node.kill()
        self.assertRegex(follower.stderr.readline(), "retrying: (the watch is stalled|.* attempts on shard)")


class RecoveryTest(LedgerCase):
    nodes = 3

    def test_a_failover_is_hidden_and_an_unsafe_recovery_is_a_gap(self) -> None:
        survivor, *others = self.cluster.nodes
        gone = ",".join(str(number) for number, node in self.cluster.node_ids().items() if node in others)
        follower = self.follow("1s")
        survivor.stop()
        lost = self.commit(put(b"lost")).timestamp
        while int(json.loads(follower.stdout.readline())["sealed_until"]) < lost:
            pass
        for node in others:
            node.kill()
        survivor.start()
        words = "cluster", "unsafe-recover", "--gone", gone
        wait(lambda: self.cli(*words, check=False).returncode == 0, 60)
        self.cli(*words, "--confirm", self.ask(*words)["token"], "--force", "--reason", "test")
        self.ends(follower, 1, "--accept-gap")
        self.once("--accept-gap")
        report = self.verify()
        self.assertEqual((self.keys(), report["live_rows"]), (["lost"], 0))
        self.assertEqual([gap["reason"] for gap in report["gaps"]], ["an unsafe recovery may have lost commits"])
