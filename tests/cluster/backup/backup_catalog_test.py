# SPDX-License-Identifier: Apache-2.0
"""Continuous backups while keyspaces come, go and change names; expired base backups; the backup alert."""
import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile
import unittest

import grpc
import lightcone
from active_case import place
from backup_files import edited
from cluster import LIGHTCONE, Cluster, cli, free_ports, put, wait
from grpc_proxy import Breakpoint
from scrape import series
from secure import SecureCluster
from stubs import pb, restore_id

SHIM = str(pathlib.Path("bazel-bin/tests/upgrade/clock_shim.so").resolve())


def flip(path):
    content = bytearray(path.read_bytes())
    content[-2] ^= 1
    path.write_bytes(content)


class Follower:
    """A `backup follow` process, with its output in files."""

    def __init__(self, case, *words, interval="1s", environment=None, pass_fds=()):
        self.out, self.err = (pathlib.Path(case.enterContext(tempfile.NamedTemporaryFile()).name) for _ in range(2))
        words = [LIGHTCONE, "--address", case.node.rpc, "--format", "json", "backup", "follow", "--to", case.saved, "--interval", interval, *words]
        with self.out.open("w") as out, self.err.open("w") as err:
            self.process = case.enterContext(subprocess.Popen(list(map(str, words)), stdout=out, stderr=err, pass_fds=pass_fds,
                                                              env={**os.environ, **(environment or {})}))
        case.addCleanup(self.process.kill)

    def saves(self, name, timestamp=0):
        def has_saved():
            assert self.process.poll() is None, self.err.read_text()
            lines = map(json.loads, self.out.read_text().split("\n")[:-1])
            return any(line["keyspace"] == name and int(line["saved_until"]) >= timestamp for line in lines)
        wait(has_saved, 90, f"the log of {name}")
        return self

    def says(self, text):
        wait(lambda: text in self.err.read_text(), 90, text)

    def stop(self, code=0):
        self.process.terminate()
        assert self.process.wait(90) == code, self.err.read_text()


class CatalogCase(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(1, http=True)).found()
        self.node = self.cluster.nodes[0]
        self.saved = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def cli(self, *words, code=0, node=None):
        done = cli(*map(str, words), address=(node or self.node).rpc, check=False, timeout=180)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done

    def ask(self, *words, **more):
        return json.loads(self.cli("--format", "json", *words, **more).stdout)

    def create(self, *names):
        for name in names:
            self.cluster.create(name, shards=1, replicas=1)
            self.write(name, name)

    def write(self, name, value):
        return put(self.node, name, b"k", value.encode(), timeout=60).timestamp

    def rename(self, old, new, *words):
        self.cli("keyspace", "alter", old, "--name", new, *words)

    def delete(self, name):
        self.cli("keyspace", "delete", name)

    def restore(self, name, until, *words):
        """Returns the restored value and the warnings."""
        self.copies = getattr(self, "copies", 0) + 1
        done = self.cli("backup", "restore", self.saved, "--keyspace", name, "--until", until, "--into", f"copy{self.copies}", *words)
        return self.cli("kv", "get", f"copy{self.copies}", "k").stdout.strip(), done.stderr

    def refusal(self, name, until):
        return self.cli("backup", "restore", self.saved, "--keyspace", name, "--until", until, "--into", "refused", code=1).stderr

    def restore_all(self, until, *words, code=0):
        """Restores into a new cluster, `self.target`. Returns the value in each keyspace, and the report."""
        self.target = self.enterContext(Cluster(1)).found().nodes[0]
        report = self.ask("backup", "restore", self.saved, "--all", "--until", until, *words, code=code, node=self.target)
        names = [it["name"] for it in self.ask("keyspace", "list", node=self.target)["keyspaces"]]
        return {name: self.cli("kv", "get", name, "k", node=self.target).stdout.strip() for name in names}, report

    def erase(self, name):
        self.cli("keyspace", "erase", name)
        wait(lambda: name not in [it["name"] for it in self.ask("keyspace", "list", "--deleted")["keyspaces"]], 60, "the erasure")

    def backups(self):
        return [it["id"] for it in self.ask("backup", "list", self.saved)["backups"] if it["finished"]]


class NamesTest(CatalogCase):
    # Regression: a restore went by the name in the last backup, and brought back the retired keyspace.
    def test_a_name_means_the_keyspace_that_had_it_at_the_time(self):
        self.create("shop", "v2")
        Follower(self, "--all").saves("shop").saves("v2").stop()
        before = self.write("shop", "before")
        self.rename("shop", "old")
        between = self.write("old", "retired")
        self.rename("v2", "shop")
        after = self.write("shop", "after")
        self.node.stop()  # The times of the renames are stored.
        self.node.start()
        self.cluster.wait_until_whole()
        Follower(self, "--all").saves("shop", after).saves("old", after).stop()
        self.assertEqual(len(self.backups()), 2)
        for name, until, value in (("shop", before, "before"), ("v2", between, "v2"), ("shop", after, "after"), ("shop", "latest", "after"),
                                   ("old", after, "retired")):
            self.assertEqual(self.restore(name, until), (value, ""))
        self.assertIn("shop was renamed to old", self.refusal("shop", between))
        self.assertIn("at or before that time", self.refusal("old", before))
        self.assertEqual(self.restore_all(between)[0], {"old": "retired", "v2": "v2"})
        self.assertRegex(self.cli("backup", "list", self.saved).stdout, "keyspace v2 was renamed to shop")
        self.cli("backup", "restore", self.saved, "--keyspace", "shop", "--into", "plain")
        self.assertEqual(self.cli("kv", "get", "plain", "k").stdout.strip(), "after")
        self.cli("backup", "restore", self.saved, "--keyspace", "old", "--into", "renamed")  # no backup has that name
        self.assertEqual(self.cli("kv", "get", "renamed", "k").stdout.strip(), "retired")

    # Regression: a deleted keyspace blocked later times, `latest` brought it back, and a new one was omitted without a word.
    def test_a_cluster_restore_has_the_keyspaces_of_that_time(self):
        self.create("scratch", "shop")
        self.cli("backup", "create", "--all", "--to", self.saved)
        follower = Follower(self, "shop").saves("shop")
        self.delete("scratch")
        early = self.write("shop", "early")
        self.create("new")
        late = self.write("shop", "late")
        follower.stop()
        self.assertEqual(self.restore_all(early)[0], {"shop": "early"})
        for until in late, "latest":
            values, report = self.restore_all(until, code=4)
            self.assertEqual((values, report["keyspaces_missing"]), ({"shop": "late"}, ["new"]))
        self.assertIn("keyspace new existed, but has no finished backup", self.refusal("new", late))
        self.assertIn("keyspace scratch was deleted", self.refusal("scratch", late))
        self.assertRegex(self.restore("scratch", "latest")[1], "keyspace scratch was deleted.*last commits")
        self.create("scratch")
        Follower(self, "shop").saves("shop").stop()
        self.assertIn("for the former one, use --backup scratch-", self.refusal("scratch", "latest"))


class SharedDirectoryTest(CatalogCase):
    def follow_second_cluster(self):
        """Its keyspace `shop` is saved under another name."""
        self.cluster = self.enterContext(Cluster(1)).found()
        self.node = self.cluster.nodes[0]
        self.create("v2")
        follower = Follower(self, "--all").saves("v2")
        self.rename("v2", "shop")
        self.write("shop", "second")
        follower.stop()

    # Regression: the restore took the other cluster's keyspace, whose backup had the name.
    def test_a_renamed_keyspace_is_not_taken_from_another_cluster(self):
        self.create("shop", "first")
        follower = Follower(self, "--all").saves("shop").saves("first")
        self.rename("first", "only")
        follower.stop()
        self.follow_second_cluster()
        self.assertEqual([self.restore(name, "latest")[0] for name in ("shop", "only")], ["second", "first"])
        self.node = self.enterContext(Cluster(1)).found().nodes[0]
        self.assertIn("several clusters", self.refusal("shop", "latest"))

    # Regression: --backup could not name a cluster that was only followed, and it brought back revoked grants.
    def test_any_backup_chooses_the_cluster(self):
        self.create("shop")
        self.cli("grant", "add", "ann", "operator")
        first = self.ask("backup", "create", "--all", "--to", self.saved)["id"]
        self.cli("grant", "remove", "ann")
        Follower(self, "--all").saves("shop").stop()
        self.follow_second_cluster()
        self.assertEqual(self.restore_all("latest", "--backup", first)[0], {"shop": "shop"})
        self.assertNotIn("ann", self.cli("grant", "list", node=self.target).stdout)
        refused = self.cli("backup", "restore", self.saved, "--all", "--until", "latest", code=1, node=self.target)
        self.assertIn("choose one with --backup", refused.stderr)
        self.assertEqual(self.restore_all("latest", "--backup", self.backups()[-1])[0], {"shop": "second"})
        self.write("shop", "mistake")
        self.cli("backup", "restore", self.saved, "--all", "--until", "latest", "--replace")
        self.assertEqual(self.cli("kv", "get", "shop", "k").stdout.strip(), "second")


class FollowerTest(CatalogCase):
    # Regression: the restore silently took the retired keyspace.
    def test_an_unobserved_rollback_of_a_migration_is_refused(self):
        self.create("shop", "v2")
        Follower(self, "--all").saves("shop").saves("v2").stop()
        self.rename("shop", "old")
        self.rename("v2", "shop")
        migrated = self.write("shop", "migrated")
        self.rename("shop", "v2")
        self.rename("old", "shop")
        after = self.write("shop", "after")
        Follower(self, "--all").saves("shop", after).saves("v2", after).stop()
        self.assertIn("cannot tell which keyspace", self.refusal("shop", migrated))
        self.assertEqual(self.restore_all(migrated, "--resume", "--replace", code=4)[0], {})
        self.assertEqual(self.restore("shop", after), ("after", ""))

    # Regression: it advised raising --retention, although the swap had ended the history.
    def test_a_follower_blames_no_retention_for_a_swap(self):
        self.create("shop", "v2")
        follower = Follower(self, "--all", interval="2m").saves("shop").saves("v2")
        self.rename("v2", "shop", "--replace")
        follower.says("starting a new chain")
        self.assertNotIn("retention", follower.err.read_text())

    # Regression: the pin was released although the swap failed, which left a gap in the log.
    def test_a_refused_swap_keeps_the_pin(self):
        self.create("shop", "v2")
        Follower(self, "v2").saves("v2").stop()
        ids = {it["name"]: it["id"] for it in self.ask("keyspace", "list")["keyspaces"]}
        pin = pb.Pin(id=2**64 - 2, owner="export")
        self.node.admin.ShardRetain(pb.ShardRetainRequest(keyspace_id=ids["v2"], pin=pin, ttl_ms=600000), timeout=30)
        pins = self.ask("pin", "list", "v2")["pins"]
        self.assertIn("(export) holds history", self.cli("keyspace", "alter", "v2", "--name", "shop", "--replace", code=1).stderr)
        self.assertEqual([it["id"] for it in self.ask("pin", "list", "v2")["pins"]], [it["id"] for it in pins])

    # Regression: the follower released its pin, so an undeleted keyspace had a gap in its log, and no alert.
    def test_the_log_continues_after_an_undelete(self):
        self.create("a")
        follower = Follower(self, "--all").saves("a")
        last = self.write("a", "last")
        self.delete("a")
        follower.says("keyspace a was deleted")
        follower.stop()
        wait(lambda: series(self.node)["backup_lag_seconds"] == 0, 60, "no lag")
        self.cli("keyspace", "restore", "a")
        self.assertEqual([it["kind"] for it in self.ask("backup", "status")["backups"]], ["continuous"])
        Follower(self, "--all").saves("a", self.write("a", "back")).stop()
        self.assertEqual((len(self.backups()), self.restore("a", last)[0], self.restore("a", "latest")[0]), (1, "last", "back"))
        self.delete("a")
        self.cli("keyspace", "erase", "a")
        wait(lambda: not self.ask("keyspace", "list", "--deleted")["keyspaces"], 60, "the erasure, despite the pin")

    # Regression: the follower removed its status and recorded it again, so a kill in between ended the alert.
    def test_a_new_chain_never_interrupts_the_alert(self):
        self.create("a", "staging")
        Follower(self, "a").saves("a").stop()
        shutil.rmtree(next(self.saved.glob("a-*")))
        keyspace, staging = (it["id"] for it in self.ask("keyspace", "list")["keyspaces"])
        fence = pb.KeyspaceFenceRequest(keyspace_id=keyspace, action=pb.FENCE_ACTION_FENCE, restore=restore_id(staging))
        self.node.admin.KeyspaceFence(fence, timeout=30)
        follower = Follower(self, "a", "--timeout", "1s")

        def has_failed():
            self.assertTrue(self.node.admin.ShardRetain(pb.ShardRetainRequest(keyspace_id=keyspace), timeout=30).backups)
            return "retrying: keyspace a" in follower.err.read_text()
        wait(has_failed, 90, "a failed attempt")
        self.assertEqual(list(self.saved.glob("a-*")), [])

    # Regression: a swap ended the alert of a stopped follower.
    def test_a_swap_keeps_the_alert(self):
        self.create("shop", "v2")
        Follower(self, "--all").saves("shop").saves("v2").stop()
        status = self.ask("backup", "status", "v2")["backups"][0]
        self.rename("v2", "shop", "--replace")
        self.assertIn({**status, "keyspace": "shop"}, self.ask("backup", "status")["backups"])
        Follower(self, "--all").saves("shop", self.write("shop", "new")).stop()
        self.assertEqual([it["id"] for it in self.ask("backup", "status")["backups"]], [status["id"]])

    # Regression: the first follower of the new keyspace ended the alert, although another store had no backup of it.
    def test_each_store_ends_its_own_inherited_alert(self):
        def lagging(timestamp):
            return [int(it["saved_until"]) < timestamp for it in self.ask("backup", "status")["backups"]]
        self.create("shop")
        stores = [pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) for _ in range(3)]
        for self.saved in stores[:2]:
            Follower(self, "shop").saves("shop").stop()
        for name in "v2", "v3":
            self.create(name)
            self.rename(name, "shop", "--replace")
        written = self.write("shop", "new")
        for self.saved, expected in zip(reversed(stores), (2, 1, 0)):
            Follower(self, "shop").saves("shop", written).stop()
            self.assertEqual((sum(lagging(written)), len(lagging(written))), (expected, 3))

    # Regression: the alerts ended with the replaced keyspace, although its backups were stopped.
    def test_a_restored_keyspace_inherits_the_alerts(self):
        def statuses():
            return sorted(self.ask("backup", "status")["backups"], key=lambda it: it["kind"])
        self.create("shop")
        self.cli("backup", "create", "shop", "--to", self.saved, "--alert-after", "1h")
        Follower(self, "shop").saves("shop").stop()
        followed, scheduled = statuses()
        for _ in range(2):
            self.cli("backup", "restore", self.saved, "--into", "shop", "--replace", "--swap")
            self.assertEqual([it["kind"] for it in statuses()], ["continuous", "scheduled"])
            self.assertEqual(statuses()[0]["saved_until"], followed["saved_until"])
            self.assertGreaterEqual(int(statuses()[1]["due"]), int(scheduled["due"]))
        written = self.write("shop", "new")
        Follower(self, "shop").saves("shop", written).stop()
        followed, scheduled = statuses()
        self.assertGreaterEqual(int(followed["saved_until"]), written)

    # Regression: the CLI released the pin and then swapped, and lost the race if the follower pinned again in between.
    def test_a_swap_overrides_the_pin_of_a_running_follower(self):
        self.create("shop")
        self.cluster.create("v2", shards=3, replicas=1)
        follower = Follower(self, "--all").saves("shop").saves("v2", self.write("v2", "v2"))
        swap = self.node.admin.KeyspaceAlter(pb.KeyspaceAlterRequest(keyspace="v2", name="shop", replace=True), timeout=60)
        self.assertIn("will take a new backup", " ".join(swap.warnings))
        follower.says("starting a new chain")
        follower.saves("shop", self.write("shop", "new")).stop()
        self.assertEqual(self.restore("shop", "latest")[0], "new")

    # Regression: the follower of a renamed keyspace retried forever, and kept the lock.
    def test_a_follower_gives_up_a_keyspace_that_has_lost_the_name(self):
        self.create("shop", "v2")
        shop, v2 = (Follower(self, name, "--timeout", "5s").saves(name) for name in ("shop", "v2"))
        last = self.write("shop", "last")
        self.rename("shop", "old")
        self.rename("v2", "shop")
        self.assertEqual(v2.process.wait(90), 1)
        v2.says("no keyspace is named v2")
        shop.saves("shop", self.write("shop", "new"))
        Follower(self, "old").saves("old").stop()
        self.assertEqual(len(self.backups()), 2)
        self.assertEqual([self.restore("shop", until)[0] for until in (last, "latest")], ["last", "new"])
        self.delete("shop")
        self.assertEqual(shop.process.wait(120), 1)
        shop.says("keyspace shop was deleted")
        value, warnings = self.restore("shop", "latest")
        self.assertEqual(value, "new")
        self.assertRegex(warnings, "keyspace shop was deleted.*anyway\n")

    def test_all_follows_new_recreated_and_swapped_keyspaces(self):
        follower = Follower(self, "--all")
        self.create("a", "b")
        follower.saves("a").saves("b")
        self.assertIn("another `backup follow`", self.cli("backup", "follow", "a", "--to", self.saved, code=1).stderr)
        first = self.write("a", "first")
        follower.saves("a", first).saves("b", first)
        self.cli("cluster", "settings", "splits=off")
        self.cli("grant", "add", "ann", "operator")
        self.delete("a")
        self.create("a", "c")
        follower.saves("c")
        self.rename("c", "b", "--replace")
        second = self.write("a", "second")
        follower.saves("a", second)
        follower.saves("b", self.write("b", "swapped"))
        follower.stop()
        self.cli("backup", "verify", self.saved)
        values, report = self.restore_all(first)
        self.assertEqual((values, report["settings"]), ({"a": "first", "b": "b"}, {}))
        values, report = self.restore_all("latest")
        self.assertEqual((values, report["settings"]), ({"a": "second", "b": "swapped"}, {"splits": "off"}))
        self.assertIn("ann", self.cli("grant", "list", node=self.target).stdout)

    def test_a_keyspace_created_just_before_the_stop_is_saved(self):
        self.create("a")
        follower = Follower(self, "--all").saves("a")
        self.create("b")
        follower.stop()
        self.assertEqual(self.restore_all("latest")[0], {"a": "a", "b": "b"})

    def test_a_new_cluster_at_the_same_address_does_not_continue_the_logs(self):
        self.create("a")
        follower = Follower(self, "--all").saves("a", self.write("a", "old"))
        follower.process.send_signal(signal.SIGSTOP)
        self.node.kill()
        shutil.rmtree(self.node.data)
        self.node.start()
        self.cluster.found()
        self.create("other")
        follower.process.send_signal(signal.SIGCONT)
        self.assertEqual(follower.process.wait(90), 1)
        follower.says("another cluster")
        self.assertEqual(self.restore_all("latest")[0], {"a": "old"})

    def test_another_cluster_at_an_advertised_address_does_not_make_an_outage_final(self):
        self.cluster = self.enterContext(Cluster(1, advertise=[(f"127.0.0.1:{free_ports(1)[0]}", self.node.rpc)])).found()
        self.node = self.cluster.nodes[0]
        self.create("a")
        follower = Follower(self, "--all").saves("a")
        self.node.kill()
        with self.assertRaises(subprocess.TimeoutExpired):
            follower.process.wait(4)
        self.node.start()
        self.cluster.wait_until_whole()
        follower.saves("a", self.write("a", "new")).stop()

    def test_a_log_that_ends_early_is_named(self):
        self.create("a", "b")
        Follower(self, "--all").saves("a").saves("b").stop()
        follower = Follower(self, "a").saves("a")
        self.write("b", "lost")
        late = self.write("a", "late")
        follower.stop()
        refused = self.cli("backup", "restore", self.saved, "--all", "--replace", "--until", late, code=1)
        self.assertRegex(refused.stderr, "(?s)keyspace b: .*--partial")
        values, report = self.restore_all(late, "--partial", code=4)
        self.assertEqual((values, report["keyspaces_incomplete"]), ({"a": "late", "b": "b"}, ["b"]))

    def test_a_log_without_catalog_history_restores(self):
        """Release 0.3 writes the same files, except for that history."""
        self.create("a")
        self.cli("backup", "create", "--all", "--to", self.saved)
        follower = Follower(self, "a").saves("a")
        at = self.write("a", "new")
        follower.stop()
        shutil.rmtree(next(self.saved.glob("catalog.*")))
        self.assertEqual((self.restore("a", at), self.restore_all(at)[0]), (("new", ""), {"a": "new"}))

    # Regression: the last backup under the former name stayed forever, and all the log after it.
    def test_prune_counts_a_renamed_keyspace_once(self):
        self.create("a")
        follower = Follower(self, "--all").saves("a")
        for old, new in ("a", "b"), ("b", "c"):
            self.rename(old, new)
            follower.saves(new)
        self.cli("backup", "create", "c", "--to", self.saved)
        self.write("c", "last")
        follower.stop()
        self.assertEqual(self.ask("backup", "prune", self.saved, "--keep", 1)["kept"], 1)
        self.assertEqual((len(list(self.saved.glob("catalog.*/names-*"))), self.restore_all("latest")[0]), (1, {"c": "last"}))

    # Regression: the last backup and the log of a deleted keyspace stayed forever, and so did the catalog history.
    def test_prune_removes_deleted_keyspaces_on_request(self):
        def prune(age, *words):
            done = self.cli("--format", "json", "backup", "prune", self.saved, "--older-than", age, *words)
            return sorted(it["keyspace"] for it in json.loads(done.stdout)["removed"]), done.stderr

        self.create("gone", "erased", "back", "late")
        follower = Follower(self, "--all").saves("gone").saves("erased").saves("back").saves("late")
        for name in "gone", "erased", "back", "late":
            self.delete(name)
            follower.says(f"keyspace {name} was deleted")
        self.erase("gone")
        self.erase("erased")
        self.cli("keyspace", "restore", "back")
        follower.saves("back", self.write("back", "again")).stop()
        self.cli("keyspace", "restore", "late")  # Only its next backup shows this.
        self.cli("backup", "create", "late", "--to", self.saved)
        self.assertEqual(prune("1h", "--deleted"), ([], ""))
        wait(lambda: prune("1s", "--deleted", "--dry-run")[0] == ["erased", "gone", "late"], 60, "the cutoff")
        removed, notes = prune("1s")
        self.assertEqual(removed, ["late"])
        self.assertRegex(notes, "kept 1 backup of deleted keyspace gone.*--deleted")
        self.assertEqual(prune("1s", "--deleted", "--keyspace", "gone"), (["gone"], ""))
        self.assertEqual(prune("1s", "--deleted"), (["erased"], ""))
        self.assertEqual((len(self.backups()), len(list(self.saved.glob("log-*")))), (2, 2))
        self.assertEqual(self.restore("back", "latest")[0], "again")
        self.cli("backup", "create", "back", "--to", self.saved)
        self.cli("backup", "prune", self.saved, "--keep", 1)
        self.assertEqual(len(list(self.saved.glob("catalog.*/names-*"))), 1)
        self.cli("backup", "verify", self.saved)

    def test_prune_removes_a_keyspace_that_was_deleted_and_erased_between_two_polls(self):
        self.create("a")
        follower = Follower(self, "--all").saves("a")
        follower.process.send_signal(signal.SIGSTOP)
        self.delete("a")
        self.erase("a")
        follower.process.send_signal(signal.SIGCONT)
        follower.says("keyspace a was deleted")
        follower.stop()
        self.assertEqual(self.ask("backup", "prune", self.saved, "--keep", 1, "--deleted")["kept"], 0)

    def test_the_backups_of_a_recreated_keyspace_age_out(self):
        for _ in range(2):
            self.create("a")
            self.cli("backup", "create", "a", "--to", self.saved)
            self.delete("a")
        self.assertEqual([self.ask("backup", "prune", self.saved, *words)["kept"] for words in (("--keep", 1), ("--older-than", "1ms"))], [2, 1])

    def test_a_cluster_backup_keeps_its_deleted_keyspace(self):
        self.create("a")
        follower = Follower(self, "--all").saves("a")
        self.cli("backup", "create", "--all", "--to", self.saved)
        self.delete("a")
        follower.says("keyspace a was deleted")
        self.erase("a")
        follower.stop()
        self.assertIn("a remaining backup needs", self.cli("backup", "prune", self.saved, "--keep", 1, "--deleted").stderr)
        self.assertEqual(len(self.backups()), 1)
        self.cli("backup", "verify", self.saved)


class UnobservedTest(CatalogCase):
    # Regression: only the last rename of each keyspace counted, so the restore silently took the retired one.
    def test_two_renames_need_a_choice(self):
        self.create("shop", "v2", "other")
        follower = Follower(self, "--all").saves("shop").saves("v2").saves("other")
        observed = self.write("shop", "observed")
        follower.stop()
        self.rename("shop", "old")
        self.rename("v2", "shop")
        migrated = self.write("shop", "migrated")
        self.rename("old", "archive")
        self.rename("shop", "store")
        Follower(self, "--all").saves("archive").saves("store").saves("other").stop()
        choice = re.search(r"--backup (v2-\S+)", self.refusal("shop", migrated))[1]
        self.assertIn("cannot tell", self.refusal("old", migrated))
        self.assertEqual(self.restore("v2", migrated, "--backup", choice)[0], "migrated")
        self.assertEqual(self.restore("shop", observed), ("observed", ""))
        values, report = self.restore_all(migrated, code=4)
        self.assertEqual((values, report["keyspaces_missing"]), ({"other": "other"}, ["shop", "v2"]))
        shutil.rmtree(next(self.saved.glob("catalog.*")))  # as in release 0.3
        self.assertRegex(self.restore("shop", "latest")[1], "no record of renames.*`backup list`.*--backup ID --until TIME --into NAME\n")
        self.cli("backup", "restore", self.saved, "--backup", choice, "--until", "latest", "--into", "chosen")
        self.assertEqual(self.cli("kv", "get", "chosen", "k").stdout.strip(), "migrated")

    # Regression: the log of a deleted keyspace lacked its last interval.
    def test_the_log_reaches_a_deletion(self):
        self.create("a")
        self.cluster.create("b", shards=3, replicas=1)
        follower = Follower(self, "--all", interval="1h").saves("a").saves("b")
        self.write("a", "last")
        self.delete("a")
        follower.stop()
        self.cli("outbox", "topics", "create", "b", "jobs")
        subprocess.run([LIGHTCONE, "--address", self.node.rpc, "txn", "run", "b", "-"], input=b"emit jobs k the-job\n", check=True,
                       capture_output=True)
        last = self.write("b", "last")
        self.create("c")
        self.delete("b")
        self.delete("c")
        self.erase("a")
        self.create("d")
        Follower(self, "--all").saves("d").stop()
        for name, until in ("a", "latest"), ("b", last), ("b", "latest"):
            value, warnings = self.restore(name, until)
            self.assertEqual((value, "last commits" in warnings), ("last", False))
        self.assertIn("the-job", self.cli("outbox", "show", "copy3", "jobs").stdout)

    # Regression: prune removed all backups of an existing keyspace.
    def test_prune_keeps_a_keyspace_that_may_have_been_undeleted(self):
        self.create("a")
        follower = Follower(self, "--all").saves("a")
        self.delete("a")
        follower.stop()
        self.cli("keyspace", "restore", "a")
        self.assertEqual(self.ask("backup", "prune", self.saved, "--keep", 1, "--deleted")["removed"], [])

    def test_keyspaces_that_a_reset_undid_are_neither_erased_nor_renamed(self):
        def restart(*words):
            self.node.kill()
            subprocess.run(["sh", "-c", 'rm -rf "$1" && cp -a --sparse=always "$0" "$1"', *words], check=True)
            self.node.start()
            self.cluster.wait_until_whole()

        def prune():
            return [it["keyspace"] for it in self.ask("backup", "prune", self.saved, "--keep", 1, "--deleted")["removed"]]

        copy = self.enterContext(tempfile.TemporaryDirectory())
        restart(self.node.data, copy)
        self.create("a", "b", "c")
        follower = Follower(self, "--all").saves("a").saves("b").saves("c")
        last = self.write("a", "last")
        follower.stop()
        restart(copy, self.node.data)
        self.create("x", "y")  # with the ids of a and b
        for number in range(20):  # raises the catalog's version
            self.cli("grant", "add", f"user{number}", "admin")
        Follower(self, "x").saves("x").stop()
        for name in "a", "y":
            with self.subTest(name):
                self.assertIn("--backup", self.refusal(name, "latest"))
        with self.subTest("all"):
            self.assertEqual(self.restore_all("latest", code=4)[0], {"x": "x"})
        self.assertEqual(prune(), [])
        segments = sorted(self.saved.glob(f"log-*-{self.ask('keyspace', 'show', 'x')['id']}/*.log"))
        self.cli("backup", "create", "x", "--to", self.saved)
        self.assertEqual((prune(), segments[-1].exists()), (["x"], False))
        self.delete("x")
        Follower(self, "y").saves("y").stop()
        self.erase("x")
        Follower(self, "y").saves("y").stop()
        self.assertEqual((prune(), prune()), (["x"], []))
        self.assertEqual(self.restore("a", last)[0], "last")

    # Regression: the backups of the keyspace that had taken its name displaced its only one.
    def test_prune_keeps_a_renamed_keyspace(self):
        self.create("shop")
        self.cli("backup", "create", "shop", "--to", self.saved)
        self.rename("shop", "archive")
        self.create("shop")
        Follower(self, "shop").saves("shop").stop()
        self.assertEqual(self.ask("backup", "prune", self.saved, "--older-than", "1ms")["removed"], [])

    # Regression: prune skipped an unreadable snapshot, which may be the only one to show that a keyspace exists.
    def test_prune_keeps_the_last_backups_while_a_snapshot_is_unreadable(self):
        self.create("shop", "erased")
        follower = Follower(self, "--all").saves("shop").saves("erased")
        self.rename("shop", "archive")
        self.delete("erased")
        follower.says("keyspace erased was deleted")
        self.erase("erased")
        self.create("shop")
        follower.saves("shop").stop()
        prune = "backup", "prune", self.saved, "--older-than", "1ms", "--deleted"
        first, *_, last = sorted(self.saved.glob("catalog.*/names-*"))
        for snapshot in first, last:
            content = snapshot.read_bytes()
            snapshot.write_text("{")
            with self.subTest(snapshot.name):
                done = self.cli(*prune, "--dry-run")
                self.assertEqual(done.stdout, "backups kept: 3\n")
                self.assertIn(snapshot.name, done.stderr)
            snapshot.write_bytes(content)
        wait(lambda: [it["keyspace"] for it in self.ask(*prune)["removed"]] == ["erased"], 60, "the removal")


class FallbackTest(CatalogCase):
    # Regression: a damaged backup blocked the times after it, although the log of an earlier one covered them.
    def test_the_log_stands_in_for_a_damaged_backup(self):
        self.create("a")
        follower = Follower(self, "--all").saves("a")
        for number in range(4):  # a block each, so that the damage comes after some rows
            put(self.node, "a", b"big%d" % number, os.urandom(300_000), timeout=60)
        follower.saves("a", self.write("a", "before"))
        self.cli("backup", "create", "a", "--to", self.saved)
        manual = self.saved / self.backups()[-1]
        at = self.write("a", "after")
        wait(lambda: self.write("a", "later") - at > 1 << 32, 60, "the next second, by which a backup's folder is dated")
        follower.saves("a", self.write("a", "last")).stop()
        expected = self.cli("kv", "export", "a", "--at", at).stdout
        rows, = manual.glob("*.rows")
        records, = manual.glob("*.records")
        for path, damage in (rows, flip), (records, flip), (manual / "MANIFEST", flip), (rows, pathlib.Path.unlink):
            with self.subTest(f"{damage.__name__} {path.name}"):
                sound = path.read_bytes()
                damage(path)
                self.assertIn(f"replaying the log from backup {self.backups()[0]}", self.restore("a", at)[1])
                self.assertTrue(self.cli("kv", "export", f"copy{self.copies}").stdout == expected)
                self.assertEqual(self.restore_all("latest")[0], {"a": "last"})
                self.assertEqual(self.restore("a", "latest")[0], "last")
                path.write_bytes(sound)
        flip(rows)
        self.cli("backup", "restore", self.saved, "--backup", manual.name, "--into", "bare", code=1)
        min(self.saved.glob("log-*/*"), key=lambda it: -it.stat().st_size).unlink()
        self.assertIn(manual.name, self.refusal("a", at))


class AccessTest(CatalogCase):
    def grants(self, node):
        return sorted((it.user, it.keyspace) for it in node.admin.GrantList(pb.GrantListRequest(), timeout=60).grants)

    # Regression: a new cluster got the grants and tokens of the restored time, including those removed later.
    def test_a_new_cluster_gets_the_newest_access_rules(self):
        for source in "log", "backup":
            with self.subTest(source):
                self.setUp()
                self.create("shop")
                for words in ("boss", "admin"), ("fired", "operator"), ("fired", "reader", "shop"), ("app", "writer", "shop"):
                    self.cli("grant", "add", *words)
                stolen = self.node.admin.TokenCreate(pb.TokenCreateRequest(user="app"), timeout=60).token.id
                self.cli("cluster", "settings", "auth=log")
                first = self.ask("backup", "create", "--all", "--to", self.saved)
                follower = Follower(self, "--all").saves("shop") if source == "log" else None
                self.cli("grant", "remove", "fired")
                self.cli("grant", "add", "hired", "reader", "shop")
                self.cli("cluster", "settings", "auth=on")
                self.cli("token", "revoke", stolen)
                fresh = self.node.admin.TokenCreate(pb.TokenCreateRequest(user="app"), timeout=60).token.id
                if follower:
                    follower.saves("shop", self.write("shop", "later")).stop()
                else:
                    self.cli("backup", "create", "--all", "--to", self.saved)
                target = self.enterContext(Cluster(1)).found().nodes[0]
                done = self.cli("--format", "json", "backup", "restore", self.saved, "--all", "--tokens", "--backup", first["id"], node=target)
                self.assertEqual(self.grants(target), [("app", "shop"), ("boss", ""), ("hired", "shop")])
                self.assertEqual((json.loads(done.stdout)["settings"], done.stderr.count("grant of fired")), ({}, 2))
                self.assertEqual([it.id for it in target.admin.TokenList(pb.TokenListRequest(), timeout=60).tokens], [fresh])
                self.cli("backup", "restore", self.saved, "--at", first["timestamp"], "--into", "copy", node=target)
                self.assertEqual([user for user, keyspace in self.grants(target) if keyspace == "copy"], ["app", "hired"])

    def test_a_grant_stays_removed_if_a_swap_had_moved_it(self):
        self.create("shop", "v2")
        for user in "app", "fired":
            self.cli("grant", "add", user, "reader", "shop")
        follower = Follower(self, "--all").saves("shop").saves("v2")
        before = self.write("shop", "before")
        follower.saves("shop", before).saves("v2", before)
        self.rename("v2", "shop", "--replace")
        self.cli("grant", "remove", "fired")
        self.cli("grant", "add", "stranger", "reader", "shop")
        follower.saves("shop", self.write("shop", "after")).stop()
        self.assertEqual(self.restore_all(before)[0]["shop"], "before")
        self.assertEqual([user for user, keyspace in self.grants(self.target) if keyspace == "shop"], ["app"])

    # Regression: a second restore brought back the grants and the `auth` setting that the new cluster had since withdrawn.
    def test_another_restore_adds_no_access_that_the_target_has_removed(self):
        def restore(*words, code):
            return self.cli("backup", "restore", self.saved, *words, code=code, node=target)
        self.create("shop")
        for words in ("boss", "admin"), ("fired", "operator"), ("fired", "reader", "shop"):
            self.cli("grant", "add", *words)
        self.cli("cluster", "settings", "auth=log")
        self.cli("backup", "create", "--all", "--to", self.saved)
        target = self.enterContext(Cluster(1)).found().nodes[0]
        self.assertIn("setting auth: log", restore("--all", code=0).stdout)
        self.cli("cluster", "settings", "auth=on", node=target)
        self.assertNotIn("setting auth", restore("--all", "--resume", code=0).stdout)
        self.cli("grant", "remove", "fired", node=target)
        for words in ("--all", "--resume"), ("--all", "--replace"), ("--into", "copy"):
            errors = restore(*words, code=4).stderr
            self.assertEqual((self.grants(target), "grant of fired" in errors, "grant of boss" in errors), ([("boss", "")], True, False))
        restore("--into", "trusted", "--grants", code=0)
        self.assertEqual(self.grants(target), [("boss", ""), ("fired", "trusted")])

    # Regression: it got the grants that it had at its deletion, including those removed later.
    def test_a_deleted_keyspace_gets_no_grants_in_another_cluster(self):
        for source in "log", "backup":
            with self.subTest(source):
                self.setUp()
                self.create("shop", "wiki")
                self.cli("grant", "add", "fired", "reader", "shop")
                self.cli("grant", "add", "app", "reader", "wiki")
                first = self.ask("backup", "create", "--all", "--to", self.saved)["id"]
                follower = Follower(self, "--all").saves("shop") if source == "log" else None
                self.delete("shop")
                if follower:
                    follower.says("keyspace shop was deleted")
                    follower.stop()
                self.cli("grant", "remove", "fired")
                if not follower:
                    self.cli("backup", "create", "--all", "--to", self.saved)
                target = self.enterContext(Cluster(1)).found().nodes[0]
                line = "backup", "restore", self.saved, "--all", "--backup", first
                self.assertIn("shop was deleted", self.cli(*line, code=4, node=target).stderr)
                self.assertEqual((self.cli("kv", "get", "shop", "k", node=target).stdout.strip(), self.grants(target)), ("shop", [("app", "wiki")]))
                self.cli("backup", "restore", self.saved, "--keyspace", "shop", "--into", "trusted", "--grants", node=target)
                self.assertIn(("fired", "trusted"), self.grants(target))


class RepeatedRestoreTest(CatalogCase):
    GRANTS = [("app", "shop"), ("app", "wiki")]
    SHOP = "--keyspace", "shop", "--into", "shop"
    grants = AccessTest.grants

    def setUp(self):
        super().setUp()
        self.create("shop", "wiki")
        for user, keyspace in self.GRANTS:
            self.cli("grant", "add", user, "writer", keyspace)
        self.cli("cluster", "settings", "auth=log")
        self.cli("backup", "create", "--all", "--to", self.saved)
        self.node = self.enterContext(Cluster(1)).found().nodes[0]

    def recover(self, *words, code=0):
        return self.cli("backup", "restore", self.saved, *words, code=code)

    def kill_after_a_grant(self, method, *words):
        seen = set()

        def stops(name, _):
            seen.add(name)
            return name == method and "GrantAdd" in seen
        with Breakpoint(self.node.rpc, stops) as proxy:
            line = [LIGHTCONE, "--address", proxy.address, "backup", "restore", self.saved, *words]
            with subprocess.Popen(line, stdout=subprocess.DEVNULL) as process:
                reached = proxy.reached.wait(90)
                process.kill()
        self.assertTrue(reached)

    # Regression: only a new keyspace got grants, so --grants added none and exited with 0.
    def test_withheld_grants_are_added_on_request(self):
        self.cli("grant", "add", "typo", "admin")
        self.cli("grant", "remove", "typo")
        self.assertIn("--all --resume --grants", self.recover("--all", code=4).stderr)
        for words in ("--all", "--resume"), ("--all", "--replace"), (*self.SHOP, "--replace"):
            self.recover(*words)
            self.assertEqual(self.grants(self.node), [])
            self.recover(*words, "--grants")
            self.assertEqual(self.grants(self.node), self.GRANTS if "--all" in words else self.GRANTS[:1])
            self.cli("grant", "remove", "app")

    # Regression: the first run's grants passed for rules of the cluster's own.
    def test_a_resumed_restore_has_the_auth_setting(self):
        self.kill_after_a_grant("KeyspaceCreate", "--all")
        self.recover("--all", "--resume")
        self.assertRegex(self.cli("cluster", "settings").stdout, "auth +log")
        self.assertEqual(self.grants(self.node), self.GRANTS)

    # Regression: the grants of an erased keyspace passed for removed ones.
    def test_an_abort_or_an_erasure_removes_no_grant(self):
        self.kill_after_a_grant("KeyspaceAlter", *self.SHOP)
        self.cli("backup", "restore", "--into", "shop", "--abort")
        self.erase(self.ask("keyspace", "list", "--deleted")["keyspaces"][0]["name"])
        self.recover(*self.SHOP)
        self.delete("shop")
        self.erase("shop")
        self.node.stop()  # The difference is stored.
        self.node.start()
        wait(lambda: cli("grant", "list", address=self.node.rpc, check=False).returncode == 0, 60, "the restart")
        self.recover(*self.SHOP)
        self.assertEqual(self.grants(self.node), self.GRANTS[:1])


class DamagedNamesTest(CatalogCase):
    # Regression: the restore took the keyspace that had the name before, and exited with 0.
    def test_no_keyspace_is_chosen_by_an_outdated_name(self):
        self.create("blue", "green")
        follower = Follower(self, "--all").saves("blue").saves("green")
        self.rename("blue", "old")
        self.rename("green", "blue")
        follower.saves("blue", self.write("blue", "newest")).stop()
        self.assertEqual(self.restore("blue", "latest")[0], "newest")
        last = max(self.saved.glob("catalog.*/names-*"))
        min(self.saved.glob("catalog.*/names-*")).unlink()  # Release 0.5 prunes no markers.
        self.cli("backup", "verify", self.saved)
        for damage in flip, pathlib.Path.unlink:
            with self.subTest(damage.__name__):
                damage(last)
                self.assertIn(last.name, self.cli("backup", "verify", self.saved, code=1).stderr)
                self.assertIn(last.name, self.refusal("blue", "latest"))
                self.restore_all("latest", code=4)
        backup, = (it for it in self.backups() if it.startswith("green"))
        self.cli("backup", "restore", self.saved, "--backup", backup, "--until", "latest", "--into", "chosen")
        self.assertEqual(self.cli("kv", "get", "chosen", "k").stdout.strip(), "newest")


# Regression: a new cluster got older grants and tokens instead, and the restore exited with 0.
class DamagedAccessTest(CatalogCase):
    grants = AccessTest.grants

    def setUp(self):
        super().setUp()
        self.create("shop", "wiki")
        for words in ("boss", "admin"), ("fired", "operator"), ("fired", "reader", "shop"), ("app", "writer", "shop"), ("app", "reader", "wiki"):
            self.cli("grant", "add", *words)
        self.stolen = self.node.admin.TokenCreate(pb.TokenCreateRequest(user="app"), timeout=60).token.id
        self.cli("cluster", "settings", "auth=log")

    def revoke(self):
        self.cli("grant", "remove", "fired")
        self.cli("token", "revoke", self.stolen)
        self.cli("cluster", "settings", "auth=on")

    def next_second(self):
        """A backup's folder is dated to the second."""
        start = self.write("shop", "tick")
        wait(lambda: self.write("shop", "tick") - start > 1 << 32, 60, "the next second")

    def recover(self, *words, code):
        """Returns the grants, the number of tokens and the settings of a new cluster."""
        with Cluster(1) as cluster:
            target = cluster.found().nodes[0]
            report = self.ask("backup", "restore", self.saved, "--all", "--tokens", *words, code=code, node=target)
            self.assertEqual(self.cli("kv", "get", "wiki", "k", node=target).stdout.strip(), "wiki")
            return self.grants(target), len(target.admin.TokenList(pb.TokenListRequest(), timeout=60).tokens), report.get("settings", {})

    def test_damage_in_a_continuous_backup(self):
        follower = Follower(self, "--all").saves("shop").saves("wiki")
        before = self.write("shop", "before")
        follower.saves("shop", before).saves("wiki", before)
        self.revoke()
        follower.saves("shop", self.write("shop", "after")).stop()
        flip(max(self.saved.glob("catalog.*/access-*")))
        for until in before, "latest":
            self.assertEqual(self.recover("--until", until, code=4), ([("app", "shop"), ("app", "wiki")], 0, {}))
        for log in self.saved.glob("log-*"):
            flip(max(log.glob("*.log")))
        target = self.enterContext(Cluster(1)).found().nodes[0]
        line = "backup", "restore", self.saved, "--keyspace", "shop", "--until", before, "--into", "copy"
        self.assertIn("grant of app", self.cli(*line, code=4, node=target).stderr)
        self.assertEqual((self.cli("kv", "get", "copy", "k", node=target).stdout.strip(), self.grants(target)), ("before", []))
        self.cli(*line)  # the source's cluster knows which grants are current
        self.assertEqual([user for user, keyspace in self.grants(self.node) if keyspace == "copy"], ["app"])

    def test_the_newest_rules_are_deleted(self):
        follower = Follower(self, "--all").saves("shop").saves("wiki")
        self.revoke()
        follower.saves("shop", self.write("shop", "after")).stop()
        for path in sorted(self.saved.glob("catalog.*/access-*"))[1:]:
            path.unlink()
        self.assertEqual(self.recover("--until", "latest", code=4), ([("app", "shop"), ("app", "wiki")], 0, {}))

    def test_damage_in_a_later_backup(self):
        first = self.ask("backup", "create", "--all", "--to", self.saved)["id"]
        self.revoke()
        self.next_second()
        second = self.ask("backup", "create", "--all", "--to", self.saved)["id"]
        flip(max(self.saved.glob("shop-*/MANIFEST")))
        self.assertEqual(self.recover("--backup", first, code=4), ([("app", "wiki"), ("boss", "")], 0, {}))
        flip(*(self.saved / second).glob("[A-Z]*"))
        self.assertEqual(self.recover("--backup", first, code=4), ([("app", "wiki")], 0, {}))
        self.next_second()
        self.cli("backup", "create", "--all", "--to", self.saved)
        self.assertEqual(self.recover("--backup", first, code=0), ([("app", "shop"), ("app", "wiki"), ("boss", "")], 0, {}))


class GrantsTest(CatalogCase):
    def setUp(self):
        self.cluster = self.enterContext(SecureCluster(1)).found()
        self.node = self.cluster.nodes[0]
        self.saved = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.ann = self.cluster.pki.client("ann")
        self.create("a", "b")
        self.cli("grant", "add", "ann", "reader", "a")

    def cli(self, *words, **more):
        return super().cli("--certs", self.cluster.root, *words, **more)

    # Regression: the keyspaces that the user could not see were recorded as erased, and prune removed their backups.
    def test_a_follower_without_the_role_records_nothing(self):
        self.cli("backup", "create", "b", "--to", self.saved)
        self.cli("grant", "add", "ann", "admin")
        follower = Follower(self, "a", "--certs", self.ann, interval="1h").saves("a")
        self.cli("grant", "remove", "ann")
        self.assertEqual(follower.process.wait(90), 1)
        self.assertEqual(self.ask("backup", "prune", self.saved, "--keep", 1, "--deleted")["removed"], [])
        self.cli("grant", "add", "ann", "reader", "a")
        Follower(self, "a", "--certs", self.ann).says("requires the admin role")

    def test_only_an_operator_reads_a_deleted_keyspace(self):
        keyspace = self.ask("keyspace", "list")["keyspaces"][0]["id"]
        self.delete("a")
        channel = self.enterContext(self.cluster.channel(self.ann))
        calls = (("Data/Watch", pb.WatchRequest(keyspace_id=keyspace, allow_deleted=True)),
                 ("Admin/TopicList", pb.TopicListRequest(keyspace_id=keyspace)))

        def ask(path, request):
            return next(channel.unary_stream(f"/lightcone.v1.{path}")(request.SerializeToString(), timeout=30))
        for call in calls:
            self.assertRaisesRegex(grpc.RpcError, "NOT_FOUND", ask, *call)
        self.cli("grant", "add", "ann", "operator")
        for call in calls:
            ask(*call)
        ungranted = self.ask("keyspace", "list")["keyspaces"][0]["id"]
        self.delete("b")
        self.assertRaisesRegex(grpc.RpcError, "PERMISSION_DENIED", ask, "Data/Watch", pb.WatchRequest(keyspace_id=ungranted, allow_deleted=True))


class UnstampedNamesTest(CatalogCase):
    def remove_stamps(self):
        """Rewrites the saved names as a cluster of release 0.3 gave them: with a version in place of their times."""
        for file in self.saved.glob("catalog.*/names-*"):
            with edited(file) as snapshot:
                snapshot["unstamped"] = True
                for keyspace in snapshot["keyspaces"]:
                    keyspace.pop("previous", None)
                    del keyspace["since"]
                    keyspace["version"] = snapshot["version"]

    # Regression: any change may be a rename here, so a restore that named no keyspace was refused too.
    def test_the_only_saved_keyspace_needs_no_name(self):
        self.create("shop")
        Follower(self, "shop").saves("shop").stop()
        unobserved = self.write("shop", "before")
        self.cli("keyspace", "alter", "shop", "--retention", "5h")
        self.create("other")
        Follower(self, "shop").saves("shop", self.write("shop", "after")).stop()
        self.remove_stamps()
        self.assertIn("cannot tell which keyspace", self.refusal("shop", unobserved))
        self.assertIn("may have been renamed", self.cli("backup", "restore", self.saved, "--until", unobserved, "--into", "past").stderr)
        self.assertEqual(self.cli("kv", "get", "past", "k").stdout.strip(), "before")

    def test_a_rename_without_a_time_is_refused(self):
        self.create("shop", "v2")
        Follower(self, "--all").saves("shop").saves("v2").stop()
        unobserved = self.write("shop", "before")
        self.rename("shop", "old")
        self.rename("v2", "shop")
        follower = Follower(self, "--all").saves("shop").saves("old")
        after = self.write("shop", "after")
        follower.stop()
        self.remove_stamps()
        value, warnings = self.restore("shop", after)
        self.assertEqual((value, "renamed" in warnings), ("after", False))
        self.assertIn("cannot tell which keyspace", self.refusal("shop", unobserved))
        self.assertEqual(len(self.ask("backup", "stop", "--all")["stopped"]), 2)
        self.assertEqual(self.ask("pin", "list", "shop")["pins"], [])


class UndoneCatalogTest(CatalogCase):
    def test_a_follower_outlives_a_reset_to_a_lower_catalog_version(self):
        def restart(source, target):
            self.node.kill()
            subprocess.run(["sh", "-c", 'rm -rf "$1" && cp -a --sparse=always "$0" "$1"', source, target], check=True)
            self.node.start()
            self.cluster.wait_until_whole()
        self.create("a")
        follower = Follower(self, "--all").saves("a")
        restart(self.node.data, copy := self.enterContext(tempfile.TemporaryDirectory()))
        for number in range(30):  # raises the catalog's version
            self.cli("grant", "add", f"undone{number}", "admin")
        self.rename("a", "undone")
        follower.saves("undone", self.write("undone", "undone"))
        restart(copy, self.node.data)
        self.create("b")
        follower.saves("b").saves("a", self.write("b", "new")).stop()
        self.assertEqual(self.restore_all("latest")[0], {"a": "a", "b": "new"})
        self.assertNotIn("undone", self.cli("grant", "list", node=self.target).stdout)


class ExpiryTest(CatalogCase):
    def test_a_slow_keyspace_does_not_let_the_pins_of_the_others_expire(self):
        self.create("slow", "next")
        for number in range(100):
            put(self.node, "slow", b"%d" % number, bytes(1000), timeout=60)
        ran = self.enterContext(tempfile.NamedTemporaryFile())
        words = LIGHTCONE, "--address", self.node.rpc, "backup", "create", "--all", "--to", self.saved, "--rate", "500", "--rows-only"
        process = self.enterContext(subprocess.Popen(words, env={**os.environ, "LD_PRELOAD": SHIM, "CLOCK_SHIM_RAN_FILE": ran.name}))
        self.addCleanup(process.kill)
        wait(lambda: list(self.saved.glob("slow-*/progress")), 60)
        until = self.ask("pin", "list", "next")["pins"][0]["until"]
        ran.truncate(3601)
        wait(lambda: self.ask("pin", "list", "next")["pins"][0]["until"] > until, 30, "a renewal")

    # Regression: the log went on with a lag of a second, and nothing could be restored.
    def test_an_expired_base_backup_is_replaced(self):
        self.create("a")
        Follower(self, "--all").saves("a").stop()
        for path in self.saved.glob("a-*/*.rows"):
            path.unlink()
        follower = Follower(self, "--all", "--check-interval", "1s").saves("a")
        self.assertEqual(len(list(self.saved.glob("a-*/*.rows"))), 1)
        for pattern in "a-*/*.rows", "[ac]*/*", "log-*/pin-*":
            known = set(self.backups())
            for path in self.saved.glob(pattern):
                path.unlink()
            wait(lambda: list(self.saved.glob(pattern)) and (pattern.startswith("log") or set(self.backups()) - known), 30, f"a new {pattern}")
        self.write("a", "last")
        follower.stop()
        self.assertEqual((len(self.backups()), len(self.ask("pin", "list", "a")["pins"])), (1, 1))
        self.assertEqual(self.restore_all("latest")[0], {"a": "last"})


class AlertTest(CatalogCase):
    def metric(self, name):
        return series(self.node)[f"backup_{name}_seconds"]

    def restart_after(self, days):
        self.node.stop()
        self.node.environment = {"LD_PRELOAD": SHIM, "CLOCK_SHIM_OFFSET_S": str(days * 86400)}
        self.node.start()
        self.cluster.wait_until_whole()

    # Regression: each keyspace was asked only after the one before it had answered.
    def test_status_asks_all_keyspaces_at_once(self):
        self.create("a", "b", "c")
        asked = set()

        def stops(method, message):
            if method == "ShardRetain":
                asked.add(pb.ShardRetainRequest.FromString(message).keyspace_id)
            return method == "ShardRetain"
        with Breakpoint(self.node.rpc, stops) as proxy:
            line = [LIGHTCONE, "--address", proxy.address, "--timeout", "5m", "--format", "json", "backup", "status"]
            process = self.enterContext(subprocess.Popen(line, stdout=subprocess.PIPE))
            self.addCleanup(process.kill)
            wait(lambda: len(asked) == 3, 30, "a request for each keyspace")
            proxy.release()
            rows = json.loads(process.communicate(timeout=60)[0])["backups"]
        self.assertEqual([(it["keyspace"], it["kind"]) for it in rows], [(name, "none") for name in "abc"])

    # Regression: the alert cleared when the pin expired, after seven days.
    def test_the_lag_outlasts_the_pin(self):
        self.create("a")
        Follower(self, "a").saves("a").stop()
        self.restart_after(days=8)
        release = pb.ShardRetainRequest(keyspace_id=self.ask("keyspace", "list")["keyspaces"][0]["id"], release=2)  # Any entry drops expired pins.
        wait(lambda: not self.node.admin.ShardRetain(release, timeout=30, wait_for_ready=True).pins, 60, "the end of the pin")
        self.restart_after(days=8)
        wait(lambda: self.metric("lag") > 7 * 86400, 60, "the lag")
        self.assertRegex(self.cli("backup", "status").stdout, r"a\s+continuous")
        self.cli("backup", "stop", "a")
        wait(lambda: self.metric("lag") == 0, 60, "the end of the lag")
        self.assertEqual(self.ask("backup", "status")["backups"], [{"keyspace": "a", "kind": "none"}])

    def test_scheduled_backups_become_overdue(self):
        self.create("a", "b")
        nightly = "backup", "create", "--all", "--alert-after", "26h", "--to"
        self.cli(*nightly, "/dev/null/saved", code=1)
        self.restart_after(days=2)
        self.cli(*nightly, "/dev/null/saved", code=1)
        self.cli("backup", "create", "--all", "--to", self.saved)
        wait(lambda: self.metric("overdue") > 20 * 3600, 60, "overdue backups")
        timestamp = self.ask(*nightly, self.saved)["timestamp"]
        wait(lambda: self.metric("overdue") == 0, 60, "timely backups")
        self.assertEqual([(it["kind"], it["saved_until"]) for it in self.ask("backup", "status")["backups"]], [("scheduled", timestamp)] * 2)
        self.assertEqual(len(self.ask("backup", "stop", "--all")["stopped"]), 2)


class RegionTest(CatalogCase):
    def setUp(self):
        self.cluster = Cluster(3)
        self.nodes = place(self.cluster, ("eu", "us", "ap"))
        self.enterContext(self.cluster).found(deadline=90)
        self.node = self.nodes["eu"]
        self.saved = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def test_all_saves_the_rest_while_a_region_is_absent(self):
        self.cluster.create("shop", shards=1)
        self.cli("keyspace", "create", "carts", "--everywhere", "--homes", "eu,us")
        follower = Follower(self, "--all", "--timeout", "3s").saves("shop").saves("carts@eu").saves("carts@us")
        self.nodes["us"].kill()
        follower.says("keyspace carts@us is not being saved")
        during = max(self.write("carts@eu", "during"), self.write("shop", "during"))
        follower.saves("shop", during).saves("carts@eu", during).stop(code=4)
        follower = Follower(self, "--all", "--timeout", "3s").saves("shop").saves("carts@eu")
        self.assertIn("unknown", self.cli("--timeout", "3s", "backup", "status", code=4).stdout)
        self.nodes["us"].start()
        follower.saves("carts@us", during).stop()
        self.assertEqual((len(self.backups()), self.restore("shop", during)[0]), (3, "during"))

    def isolate(self, isolated):
        """Partitions one node from the others, or heals that for None."""
        ids = self.cluster.node_ids(self.nodes["us"])
        for node in ids.values():
            peers = [number for number, peer in ids.items() if (peer is isolated) != (node is isolated)]
            node.admin.DevBlock(pb.DevBlockRequest(nodes=peers), timeout=30)
        wait(lambda: all((node.admin.ClusterStatus(pb.ClusterStatusRequest(), timeout=30).catalog_leader == 0) == (node is isolated)
                         for node in ids.values()), 60, "the partition")

    def watch_from_isolated_node(self):
        """Runs a follower until it has recorded what that node knows."""
        def snapshots():
            return [path.read_bytes() for path in sorted(self.saved.glob("catalog.*/names-" + "?" * 16))]
        known = snapshots()
        self.node = self.nodes["eu"]
        follower = Follower(self, "--all")
        wait(lambda: snapshots() != known, 60, "a stale snapshot")
        follower.process.kill()
        follower.process.wait()
        self.node = self.nodes["us"]

    def migrate_behind_a_partition(self):
        self.isolate(self.nodes["eu"])
        self.node = self.nodes["us"]
        self.rename("shop", "old")
        self.rename("v2", "shop")
        return self.write("shop", "migrated")

    # Regression: a node with a stale catalog vouched for the old names, so the restore silently took the retired keyspace.
    def test_a_stale_node_hides_no_series_of_renames(self):
        self.cluster.create("shop", shards=1).create("v2", shards=1)
        self.write("shop", "retired")
        Follower(self, "--all").saves("shop").saves("v2").stop()
        migrated = self.migrate_behind_a_partition()
        for old, new in ("old", "a"), ("a", "b"), ("shop", "c"), ("c", "d"):
            self.rename(old, new)
        self.watch_from_isolated_node()
        warnings = self.restore("shop", "latest")[1]
        self.assertEqual(warnings.count("no record of renames"), 1, warnings)
        self.isolate(None)
        Follower(self, "--all").saves("b", migrated).saves("d", migrated).stop()
        self.assertIn("cannot tell which keyspace", self.refusal("shop", migrated))

    # Regression: the first snapshot after the migration came from a stale node, and still had the old names.
    def test_a_stale_snapshot_hides_no_rename(self):
        self.cluster.create("shop", shards=1).create("v2", shards=1).create("other", shards=1)
        self.write("shop", "retired")
        Follower(self, "--all").saves("shop").saves("v2").saves("other").stop()
        self.rename("other", "another")  # so that the isolated node has something new to record
        migrated = self.migrate_behind_a_partition()
        self.watch_from_isolated_node()
        self.isolate(None)
        Follower(self, "--all").saves("shop", migrated).saves("old", migrated).stop()
        self.assertEqual(self.restore("shop", migrated), ("migrated", ""))

    # Regression: a keyspace that a stale or rebuilt catalog lacked counted as erased, and prune removed its only backup.
    def test_prune_keeps_a_keyspace_that_a_survivor_never_saw(self):
        survivor, *others = self.nodes.values()
        gone = ",".join(str(number) for number, node in self.cluster.node_ids().items() if node in others)
        self.cluster.create("erased", shards=1)
        survivor.stop()
        self.node = others[0]
        self.cluster.create("lost", shards=1, node=1)
        Follower(self, "lost").saves("lost").stop()
        for node in others:
            node.kill()
        self.node = survivor
        survivor.start()
        followed, self.saved = self.saved, pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(followed, self.saved, ignore=shutil.ignore_patterns("catalog.*"), dirs_exist_ok=True)
        recover = "cluster", "unsafe-recover", "--gone", gone
        wait(lambda: cli(*recover, address=survivor.rpc, check=False).returncode == 0, 60, "a plan")

        def prune():
            done = self.cli("backup", "prune", self.saved, "--keep", 1, "--deleted")
            self.assertIn("keyspace lost is missing", done.stderr, done.stdout)
            return sorted(it.split("-")[0] for it in self.backups())
        follower = Follower(self, "--all")
        wait(lambda: list(self.saved.glob("catalog.*/names-" + "?" * 16)), 60, "a stale snapshot")
        follower.process.kill()
        with self.subTest("stale"):
            self.assertEqual(prune(), ["lost"])
        self.saved = followed
        self.cli(*recover, "--confirm", self.ask(*recover)["token"], "--force", "--reason", "test")
        self.create("new")
        Follower(self, "erased").saves("erased").stop()
        self.delete("erased")
        self.erase("erased")
        Follower(self, "new").saves("new").stop()
        self.assertEqual(prune(), ["lost", "new"])
        # Regression: the backups of a new keyspace with that name displaced the only one of the lost keyspace.
        self.create("lost")
        self.cli("backup", "create", "lost", "--to", self.saved)
        age = "backup", "prune", self.saved, "--older-than", "1ms", "--dry-run"
        with self.subTest("reused name"):
            self.assertEqual(self.ask(*age)["removed"], [])
        shutil.rmtree(next(self.saved.glob("catalog.*")))
        self.assertEqual(self.ask(*age)["removed"], [])

    # Regression: prune removed the only backup of an active-active keyspace, because that home was gone.
    def test_prune_keeps_a_removed_home_until_another_has_a_backup(self):
        self.cluster.create("shop", shards=1)
        self.cli("keyspace", "create", "carts", "--everywhere", "--homes", "eu,us,ap")
        self.cli("backup", "create", "carts@ap", "--to", self.saved)
        self.cli("keyspace", "alter", "carts", "--homes", "eu,us")
        Follower(self, "shop").saves("shop").stop()
        prune = "backup", "prune", self.saved, "--keep", 1, "--deleted"
        self.assertEqual(self.ask(*prune)["removed"], [])
        follower = Follower(self, "--all").saves("carts@eu").saves("carts@us")
        self.assertEqual([it["keyspace"] for it in self.ask(*prune)["removed"]], ["carts@ap"])
        self.write("carts@eu", "last")
        self.delete("carts")
        follower.stop()
        self.assertNotIn("last commits", self.restore("carts@eu", "latest")[1])
        self.assertEqual(self.cli("kv", "get", "copy1", "k").stdout.strip(), "last")
        self.restore("carts", "latest")

    def test_a_renamed_active_active_keyspace_is_restored_to_a_time_when_a_region_was_absent(self):
        self.cli("keyspace", "create", "v2", "--everywhere", "--homes", "eu,us")
        follower = Follower(self, "--all", "--timeout", "3s").saves("v2@eu").saves("v2@us")
        self.rename("v2", "carts")
        with lightcone.connect(f"lightcone://{self.nodes['us'].rpc}/carts@us", timeout=60) as us:
            us.add("seats", 80, min=0)
        eu = self.enterContext(lightcone.connect(f"lightcone://{self.node.rpc}/carts@eu", timeout=60))
        wait(lambda: eu.get("seats") == b"80", 60, "the stock in eu")
        follower.saves("carts@us", self.write("carts@eu", "before"))
        self.nodes["us"].kill()
        during = self.write("carts@eu", "during")
        follower.saves("carts@eu", self.write("carts@eu", "later")).stop(code=4)
        target = Cluster(3)
        nodes = place(target, ("eu", "us", "ap"))
        self.enterContext(target).found(deadline=90)
        done = self.cli("backup", "restore", self.saved, "--all", "--until", during, node=nodes["eu"])
        self.assertIn("@us was last saved at", done.stdout)
        self.cli("backup", "restore", self.saved, "--keyspace", "carts", "--until", "latest", "--into", "last", node=nodes["eu"])
        sold = 0
        for region in "eu", "us":
            db, last = (self.enterContext(lightcone.connect(f"lightcone://{nodes[region].rpc}/{name}", timeout=60)) for name in ("carts", "last"))
            self.assertEqual((db.home(), db.get("k"), last.get("k")), (f"carts@{region}", b"during", b"later"))
            with contextlib.suppress(lightcone.ConditionFailed):
                while True:
                    db.add("seats", -10, min=0)
                    sold += 10
        self.assertIn(sold, range(10, 81))
