# SPDX-License-Identifier: Apache-2.0
"""After a kill or a power cut at any step, a ledger extends every checkpoint that was ever visible, and has each change once."""
import collections
import contextlib
import itertools
import os
import re
import sys

from cluster import ROOT
from crash_states import Disk
from ledger_case import SECRET_KEY, SECRET_VALUE, LedgerCase
from stubs import pb

sys.path.append(str(ROOT / "tests/chaos"))
from nemeses import build_shim  # noqa: E402

IS_THOROUGH = "LIGHTCONE_THOROUGH" in os.environ
# What outlives a power cut elsewhere: the checkpoint that an auditor may have copied, and the ledger's record in the cluster.
Moment = collections.namedtuple("Moment", "step checkpoint pins")


class CrashCase(LedgerCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.shim = build_shim(cls.cluster.directory.name, ROOT / "tests/cluster/ledger/step_shim.c")

    def setUp(self):
        super().setUp()
        self.keyspace_id = next(it.id for it in self.node.admin.KeyspaceList(pb.KeyspaceListRequest()).keyspaces if it.name == self.keyspace)

    def retain(self, **order):
        return self.node.admin.ShardRetain(pb.ShardRetainRequest(keyspace_id=self.keyspace_id, **order), timeout=60).pins

    def pins(self):
        return tuple((pin.id, pin.at, pin.follower.state) for pin in self.retain() if pin.HasField("follower"))

    def restore_pins(self, pins):
        for number, _, _ in self.pins():
            self.retain(release=number)
        for number, at, state in pins:
            pin = {"id": number, "at": at, "follower": {"state": state}}
            self.node.admin.FollowerSet(pb.FollowerSetRequest(keyspace_id=self.keyspace_id, pin=pin, ttl_ms=3600000, claim=True), timeout=60)

    def begin(self):
        self.disk, self.moments = self.enterContext(contextlib.closing(Disk(self.book.parent, self.shim))), []

    def record(self, words, syncs_max=None):
        """Runs a command, and kills it if it tries more syncs. Returns whether it finished."""
        checkpoint, syncs = self.book / "checkpoint", itertools.count()
        with contextlib.closing(self.disk.run(self.command(*words))) as steps:
            for step in steps:
                is_killed = "sync" in step.call and next(syncs) == syncs_max
                visible = checkpoint.read_bytes() if checkpoint.exists() else None
                self.moments.append(Moment(step._replace(call="kill") if is_killed else step, visible, self.pins()))
                if is_killed:
                    return False
        return True

    def crashes(self, index, skipped_syncs="^$"):
        steps = itertools.pairwise(moment.step for moment in self.moments[:index + 1])
        done = [step for step, then in steps if not re.search(skipped_syncs, f"{step.call} {step.path} before {then.call}")]
        return self.disk.crashes(self.moments[index].step.image, self.disk.durable(done), IS_THOROUGH)

    def check(self, index, loss, tree):
        step, checkpoint, pins = self.moments[index]
        self.disk.restore(tree)
        self.restore_pins(pins)
        (self.folder / "seen").write_bytes(checkpoint or b"")
        try:
            if (self.book / "checkpoint").exists():
                self.ledger(*self.verify)
            self.resume(step.call == "exit")
            self.ledger(*self.verify, *(("--since", self.folder / "seen") if checkpoint else ()))
            records = list(filter(None, self.records()))
            self.assertEqual(sum(record["kind"] == "start" for record in records), 1)
            self.assertCountEqual([(int(it["timestamp"]), it["key"], it.get("value")) for it in records if "key" in it], self.changes)
            if checkpoint:
                sealed = int(self.records()[int(checkpoint.splitlines()[1]) - 1]["timestamp"])
                self.assertEqual([at <= sealed for _, at, _ in pins], [True], "unsealed changes were not pinned")
        except AssertionError as error:
            self.fail(f"losing {loss} before step {index}, {step.call} {step.path}: {error}")

    def check_every_step(self, skipped_syncs="^$"):
        """Goes backwards. Of the steps that can leave the same files, the last has published the most."""
        seen = set()
        for index, moment in reversed(list(enumerate(self.moments))):
            for loss, tree in self.crashes(index, skipped_syncs):
                if (tree, moment.pins) not in seen:
                    seen.add((tree, moment.pins))
                    self.check(index, loss, tree)
        print(f"{len(self.moments)} steps, {len(seen)} states")

    def check_syncs_are_needed(self, *patterns):
        """Tests the test: it must fail if the syncs that match a pattern do nothing."""
        for pattern in patterns:
            with self.subTest(pattern), self.assertRaisesRegex(AssertionError, "losing"):
                self.check_every_step(pattern)

    def check_kills(self, prepare, words):
        """A killed command leaves unsynced files, which the next one must not trust. The power fails as that one publishes or exits."""
        for syncs_max in itertools.count():
            prepare()
            self.begin()
            if self.record(words, syncs_max):
                self.assertGreater(syncs_max, 2)
                return
            first = len(self.moments)
            self.record(words)
            for index, moment in enumerate(self.moments[first:], first):
                if moment.checkpoint != self.moments[index - 1].checkpoint or moment.step.call == "exit":
                    self.check(index, f"all, after a kill at step {first - 1},", next(self.crashes(index))[1])


class FollowTest(CrashCase):
    def resume(self, had_finished):
        self.ledger(*self.follow)

    def test_the_first_snapshot(self):
        self.add_rows(3)
        self.begin()
        self.record(self.follow)
        self.add_rows(2)
        self.check_every_step()
        self.check_syncs_are_needed("syncfs")

    def test_a_seal_that_completes_a_tile(self):
        self.add_rows(250)
        self.ledger(*self.follow)
        self.add_rows(10)
        self.write({"a/0": "again", "z/1": None})
        self.begin()
        self.record(self.follow)
        self.add_rows(2)
        self.check_every_step()
        self.check_syncs_are_needed("syncfs", "fsync book/checkpoint.next", "fsync book before rename")

    if IS_THOROUGH:
        def test_a_seal_that_starts_a_file(self):
            self.ledger(*self.follow)
            self.add_a_file_of_rows()
            self.begin()
            self.record(self.follow)
            self.assertEqual(len(self.record_files()), 2)
            self.check_every_step()

    def test_a_kill_and_then_a_power_cut(self):
        def prepare():
            self.disk.restore(())
            self.restore_pins(())
        self.add_rows(3)
        self.begin()
        self.check_kills(prepare, self.follow)


class EraseTest(CrashCase):
    def setUp(self):
        super().setUp()
        for value in (SECRET_VALUE, None):
            self.write({SECRET_KEY: value})
            self.add_rows(2)
            self.ledger(*self.follow)
            if IS_THOROUGH and value:
                self.add_a_file_of_rows()
        self.changes = [change for change in self.changes if change[1] != SECRET_KEY]
        self.begin()
        self.record(self.erase)

    def resume(self, had_finished):
        if not had_finished:
            done = self.attempt(*self.erase)
            self.assertTrue(done.returncode == 0 or "already erased" in done.stderr, done.stderr)
        for path in filter(lambda path: path.is_file(), self.book.rglob("*")):
            self.assertFalse(any(text.encode() in path.read_bytes() for text in (SECRET_KEY, SECRET_VALUE)), f"{path} has erased data")
        self.ledger(*self.follow)

    def test_an_erasure(self):
        self.check_every_step()
        self.check_syncs_are_needed("fsync book/records/", "sync.* before exit")

    def test_a_kill_and_then_a_power_cut(self):
        def prepare():
            self.disk.restore(tree)
            self.restore_pins(pins)
        tree, pins = next(self.crashes(0))[1], self.moments[0].pins
        self.check_kills(prepare, self.erase)
