# SPDX-License-Identifier: Apache-2.0
"""`backup restore --prefix` and `--plan`: one tenant goes back in time, and the others do not."""
import concurrent.futures
import itertools
import os
import pathlib
import re
import threading
import unittest

import grpc

from cluster import wait
from lightcone import connect
from replace_test import DECIDED, UNDECIDED, ReplaceCase
from stubs import pb

MANUAL = pathlib.Path(__file__).resolve().parents[3] / "docs/how-to/restore-tenant.md"
GOOD = {"acme": "outside", "acme/a": "good", "acme/gone": "good", "acme/z-last": "good", "acme0": "outside", "zulu/a": "outside"}
SPOILT = {"acme": "later", "acme/a": "spoilt", "acme/new": "spoilt", "acme/z-last": "spoilt", "acme0": "later", "zulu/new": "later"}


def inside(rows):
    return {key: value for key, value in rows.items() if key.startswith("acme/")}


RESTORED = {**{key: value for key, value in SPOILT.items() if key not in inside(SPOILT)}, **inside(GOOD)}


class PrefixCase(ReplaceCase):
    def setUp(self):
        super().setUp()
        self.command("outbox topics create KS mail")
        self.good = self.txn(*(f"put {key} {value}" for key, value in GOOD.items()), "emit mail acme/a early", "emit mail zulu/a other-early")
        self.line = f"backup restore KS --from live --at {self.good} --prefix acme/ --into KS --replace"

    def damage(self):
        self.txn("delete acme/gone", *(f"put {key} {value}" for key, value in inside(SPOILT).items()), "emit mail acme/a undone")
        return self.txn("put acme later", "put acme0 later", "delete zulu/a", "put zulu/new later", "emit mail acme0 other-late")

    def texts(self, suffix=""):
        return {key.decode(): row[0].decode() for key, row in self.rows(suffix).items()}

    def messages(self, **more):
        return {it.decode() for it in self.effects(**more)}

    def check(self, restored):
        self.assertEqual(self.texts(), RESTORED if restored else SPOILT)
        undone = {"undone"} if restored else set()
        self.assertEqual((self.messages(), self.messages(dead=True)), ({"early", "other-early", "undone", "other-late"} - undone, undone))
        self.assertEqual((self.staging(), self.ask("pin list KS")["pins"]), ([], []))


class PrefixTest(PrefixCase):
    def test_only_the_prefix_is_restored_and_that_can_be_undone(self):
        self.damage()
        result = self.ask(self.line)
        self.assertEqual((result["prefix"], result["rows"], result["rows_changed"], result["dead_letters"]), ("acme/", 3, 4, 1))
        self.check(True)
        self.command("keyspace restore KS --name KS-old")
        self.assertEqual(self.texts("-old"), inside(SPOILT))
        self.undo(result["previous"], "--prefix acme/")
        self.check(False)

    def test_the_commands_of_the_manual_replay_the_log(self):
        self.txn("put acme/a early")
        follower = self.start("backup follow KS --to DIR --interval 1s")
        wait(lambda: list(pathlib.Path(self.dir).glob("*/MANIFEST")), 60, "the base backup")
        good = self.txn("put acme/a good")
        self.damage()
        follower.terminate()
        self.assertEqual(follower.wait(60), 0)
        self.command("backup stop KS")
        self.command("keyspace alter KS --ttl 1h")
        plan, restore = (re.sub(r"--until \S+", f"--until {good}", it).replace("/srv/backups", "DIR").replace("shop", "KS")
                         for it in re.findall(r"\$ lightcone (backup restore .*--prefix.*--replace.*)", MANUAL.read_text(), re.M))
        self.assertIn("rows to overwrite: 2\n  acme/a\n  acme/z-last\n", self.command(plan).stdout)
        self.check(False)
        self.command(restore)
        self.check(True)
        self.assertEqual(self.keyspaces()[self.name]["ttl_ms"], 3600000)

    def test_a_plan_predicts_the_result_and_changes_nothing(self):
        def catalog():
            return [it["id"] for option in ("", "--deleted") for it in self.ask("keyspace list " + option)["keyspaces"]]
        self.damage()
        before = catalog()
        plan, whole = (self.ask(it + " --plan") for it in (self.line, self.line.replace("--prefix acme/", "")))
        self.assertEqual([plan[it]["keys"] for it in ("add", "overwrite", "delete")], [["acme/gone"], ["acme/a", "acme/z-last"], ["acme/new"]])
        self.assertEqual([(it["overwrite"]["rows"], it["dead_letters"]) for it in (plan, whole)], [(2, 1), (4, 2)])
        self.assertEqual(self.ask(self.line.replace("--into KS --replace", "--into KS-new --plan"))["add"]["rows"], 3)
        self.assertEqual(catalog(), before)
        self.check(False)

    def test_another_keyspace_gets_only_the_rows_and_messages_of_the_prefix(self):
        txn_id, order = os.urandom(16), pb.Mutation(put=pb.Put(key=b"bolt/order", value=b"paid"))
        self.commit(order, txn_id=txn_id)
        self.command("backup create KS --to DIR")
        self.command("keyspace create KS-other")
        self.command("kv put KS-other zulu/own kept")
        self.command("kv put KS-other acme/own replaced")
        self.command("backup restore DIR --prefix acme/ --into KS-new")
        self.command("backup restore DIR --prefix acme/ --into KS-other --replace")
        source = self.name
        for suffix, own in ("-new", {}), ("-other", {"zulu/own": "kept"}):
            self.name = source + suffix
            self.assertEqual((self.texts(), self.messages()), ({**inside(GOOD), **own}, {"early"}))
        self.assertEqual(len(self.ask(f"shard list {source}-new")["shards"]), 1)
        with self.assertRaises(grpc.RpcError):  # it must not pass for committed, since its row is not there
            self.commit(order, txn_id=txn_id)

    def test_other_keys_keep_the_writes_made_during_the_restore(self):
        done, written = threading.Event(), []

        def write():
            for number in itertools.takewhile(lambda _: not done.is_set(), itertools.count()):
                key = b"bolt/%d" % number
                self.commit(pb.Mutation(put=pb.Put(key=key, value=b"1")), pb.Mutation(emit=pb.Effect(topic="mail", key=key, payload=key)))
                written.append(key.decode())
        self.damage()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            writer = pool.submit(write)
            try:
                with self.stopped(self.line, "fence") as go_on:
                    self.txn("put acme/late spoilt")
                    count = len(written)
                    wait(lambda: len(written) > count + 1, 60, "more writes")
                    self.assertEqual(go_on()[0], 0)
            finally:
                done.set()
        writer.result()
        self.assertEqual(self.texts(), {**RESTORED, **dict.fromkeys(written, "1")})
        self.assertEqual((self.messages(), self.messages(dead=True)), ({"early", "other-early", "other-late", *written}, {"undone"}))

    def test_an_undone_commit_with_a_message_outside_the_prefix_stops_the_restore(self):
        self.damage()
        with self.stopped(self.line, "fence") as go_on:
            self.txn("delete acme/new", "emit mail receipt/1 stray")
            self.txn("put acme/new spoilt")
            code, errors = go_on()
        self.assertEqual((code, "'receipt/1' in topic mail" in errors), (1, True), errors)
        self.refused(self.line + " --plan", "receipt/1")
        self.refused(self.line, "receipt/1")
        self.command(f"outbox skip KS mail receipt/1 {self.effects()[b'stray'][1]}")
        self.check(False)
        self.txn("put acme/a spoilt", "emit mail receipt/2 stray")
        self.command(self.line + " --effects keep")
        self.assertEqual((self.texts(), self.messages(dead=True)), (RESTORED, set()))

    # Regression: a requeue hid the commit of such a message.
    def test_such_a_message_is_found_after_a_requeue(self):
        self.txn("put acme/a spoilt", "emit mail receipt/1 stray")
        self.undo(self.undo(self.good)["previous"])
        self.refused(self.line, "receipt/1")

    def spoil_and_forget(self):
        spoilt = self.txn("put acme/a spoilt", "emit mail acme/a undone")
        self.command("keyspace alter KS --retention 10s")
        wait(lambda: self.txn("put acme 1") and self.command(f"kv get KS acme/a --at {spoilt}", check=False).returncode, 180, "garbage collection")

    # Regression: another tenant's scheduled message stopped every restore from beyond the retention period.
    def test_old_messages_are_checked_against_the_log(self):
        follower = self.start("backup follow KS --to DIR --interval 1s")
        wait(lambda: list(pathlib.Path(self.dir).glob("*/MANIFEST")), 60, "the base backup")
        line = f"backup restore DIR --until {self.txn('put acme/a good')} --prefix acme/ --into KS --replace"
        self.txn("put zulu/a 1", "emit mail zulu/a reminder")
        self.txn("put acme/a stray", "emit mail receipt/1 stray")
        follower.terminate()
        self.assertEqual(follower.wait(60), 0)
        self.command("backup stop KS")
        self.txn("put zulu/b 1", "emit mail zulu/b unlogged")
        self.spoil_and_forget()
        self.refused(line + " --effects keep-unchecked", "to be undone has a pending message outside the prefix, with key 'receipt/1'")
        self.command(f"outbox skip KS mail receipt/1 {self.effects()[b'stray'][1]}")
        self.refused(line, "too old to check has a pending message outside the prefix, with key 'zulu/b'")
        self.command(line + " --effects keep-unchecked")
        self.assertEqual((self.messages(), self.messages(dead=True)), ({"early", "other-early", "reminder", "unlogged"}, {"undone"}))
        self.command(f"outbox skip KS mail zulu/b {self.effects()[b'unlogged'][1]}")
        self.command(line)
        self.assertEqual((self.texts()["acme/a"], "reminder" in self.messages()), ("good", True))

    # Regression: only the last write of each row was checked.
    def test_such_a_message_is_found_after_the_history_is_gone(self):
        self.command("backup create KS --to DIR")
        self.txn("put acme/a stray", "emit mail receipt/1 stray")
        self.spoil_and_forget()
        line = "backup restore DIR --prefix acme/ --into KS --replace"
        self.refused(line, "too old to check has a pending message outside the prefix, with key 'receipt/1'")
        self.command(f"outbox skip KS mail receipt/1 {self.effects()[b'stray'][1]}")
        self.txn("emit mail zulu/a recent")
        self.command(line)

    def test_a_collection_is_restored_only_as_a_whole(self):
        with connect(f"lightcone://{self.node.rpc}/{self.name}") as db:
            users, other = db.collection("users"), db.collection("users2")
            users.create_index("email", {"email": "string"}, unique=True)
            users.put(("acme", 1), {"email": "good"})
            line = f"backup restore KS --from live --at {self.txn('put a 1')} --tuples --into KS"
            for collection in users, other:
                collection.put(("acme", 1), {"email": "spoilt"})
            self.refused(line + ' --replace --prefix ["users","doc","acme"]', 'part of collection ["users"]')
            self.refused(line + '-new --prefix ["users","schema"]', "not the whole collection")
            self.command(line + ' --replace --prefix ["users"]')
            self.assertEqual((len(users.find("email", "good")), users.verify(), other.get(("acme", 1))), (1, [], {"email": "spoilt"}))

    def test_what_cannot_be_restored_in_part_is_refused(self):
        self.damage()
        self.command("keyspace create KS-etcd --etcd")
        self.command("keyspace create KS-homes --everywhere")
        for line, text in ((self.line + " --swap", "--swap"), (self.line + " --homes region1", "--homes"), (self.line + " --replicas 1", "omit"),
                           ("backup restore DIR --all --prefix acme/", "--all"), ("backup restore DIR --all --plan", "--all"),
                           (self.line + " --prefix=", "--prefix"), (self.line + " --prefix acme/*", "wildcard"),
                           (self.line + " --prefix zulu/new --effects keep", "--allow-empty"), (self.line + " --plan --resume", "--resume"),
                           (self.line + " --into KS-homes", "active-active"),
                           ("backup restore KS-homes --from live --at now --prefix a --into KS-new", "active-active"),
                           ("backup restore KS-etcd --from live --at now --prefix a --into KS-etcd --replace", "leases")):
            with self.subTest(line):
                self.refused(line, text)
        self.check(False)
        self.command(self.line + " --prefix zulu/new --allow-empty --effects keep")
        self.assertEqual(SPOILT.keys() - self.texts().keys(), {"zulu/new"})


class InterruptionTest(PrefixCase):
    def interrupt(self, steps, option):
        for step in steps:
            with self.subTest(step):
                self.setUp()
                self.damage()
                self.kill_at(self.line, step)
                if option == "--abort" and step in DECIDED:
                    self.refused("backup restore --into KS --abort", "too late to abort")
                else:
                    self.command(f"backup restore --into KS {option}")
                self.check(option == "--resume" or step in DECIDED)

    def test_resume_in_every_phase(self):
        self.interrupt(UNDECIDED + DECIDED, "--resume")

    def test_abort_in_every_phase(self):
        self.interrupt(UNDECIDED + DECIDED, "--abort")

    def test_no_other_command_widens_it(self):
        self.command("backup create KS --to DIR")
        self.damage()
        line = "backup restore DIR --prefix acme/ --into KS --replace"
        for step in "fill", "decide":
            self.kill_at(line + " --resume", step)
            for other in line.replace("--prefix acme/", ""), line + " --prefix acme", self.line.replace("--prefix acme/", ""):
                self.refused(other + " --resume", "has the prefix 'acme/'")
        self.command(line + " --resume")
        self.check(True)

    def test_a_new_keyspace_keeps_its_prefix(self):
        line = self.line.replace("--into KS --replace", "--into KS-new")
        self.kill_at(line, "fill")
        self.refused(line.replace("--prefix acme/", "--resume"), "unfinished restore")
        self.refused(line + " --prefix acme --resume", "another prefix")
        self.command("backup restore KS --from live --into KS-new --resume")
        self.assertEqual((self.texts("-new"), self.ask("pin list KS")["pins"]), (inside(GOOD), []))

    def test_a_whole_restore_does_not_take_a_prefix(self):
        self.damage()
        for step in "fill", "decide":
            self.kill_at(self.line.replace("--prefix acme/", ""), step)
            self.refused("backup restore --into KS --prefix acme/ --resume", "prefix")
            self.command("backup restore --into KS --abort")
        self.check(False)

    def test_an_abort_needs_no_staging_keyspace(self):
        self.damage()
        self.kill_at(self.line, "decide")
        self.command(f"keyspace delete {self.staging()[0]}")
        self.refused("backup restore --into KS --resume", "can only be aborted")
        self.command("backup restore --into KS --abort")
        self.check(False)

    def test_a_run_that_wakes_late_changes_nothing(self):
        for step in "fill", "fence", "write":
            self.setUp()
            self.damage()
            with self.stopped(self.line, step) as go_on:
                self.command("backup restore --into KS --abort")
                self.assertNotEqual(go_on()[0], 0)
            self.check(False)


if __name__ == "__main__":
    unittest.main()
