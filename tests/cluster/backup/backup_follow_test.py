# SPDX-License-Identifier: Apache-2.0
"""`backup follow` and `backup restore --until`."""
import base64
import json
import os
import re
import resource
import shutil
import signal
import subprocess

from cluster import LIGHTCONE, Cluster, wait
from grpc_proxy import Breakpoint
from stubs import pb, restore_id
from topic_case import TopicCase, consume, emit, put


def add(key):
    return pb.Mutation(merge=pb.Merge(key=key, type=pb.MERGE_TYPE_COUNTER, amount=1))


class FollowCase(TopicCase):
    def setUp(self):
        super().setUp()
        self.saved, self.options = self.folder / "saved", []

    def ask(self, *words):
        return json.loads(self.cli("--format", "json", *words).stdout)

    def follow(self, interval="1s", **more):
        self.follower = self.command("--format", "json", "backup", "follow", self.name, "--to", self.saved, "--interval", interval, *self.options,
                                     stdout=subprocess.PIPE, **more)
        self.wait_until_saved(0)

    def wait_until_saved(self, timestamp):
        while int(json.loads(self.follower.stdout.readline())["saved_until"]) < timestamp:
            pass
        return timestamp

    def save(self, *mutations):
        return self.wait_until_saved(self.commit(*mutations).timestamp)

    def stop(self):
        self.follower.terminate()
        self.assertEqual(self.follower.wait(60), 0)

    def rows(self, name=None, at=0):
        request = pb.ScanRequest(keyspace=name or self.name, at=at, consistency=pb.CONSISTENCY_AT if at else pb.CONSISTENCY_STRONG)
        return {row.key: (row.value, row.type, row.expires_at) for page in self.node().data_service.Scan(request, timeout=30) for row in page.rows}

    def restore(self, until="latest"):
        name = "copy-" + os.urandom(4).hex()
        self.warnings = self.cli("backup", "restore", self.saved, "--until", until, "--into", name, *self.options).stderr
        return name

    def refused(self, until, says):
        done = self.cli("backup", "restore", self.saved, "--until", until, "--into", self.name, "--replace", *self.options, check=False)
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stderr, says)

    def backups(self):
        return self.ask("backup", "list", self.saved, *self.options)["backups"]

    def segments(self):
        return sorted(self.saved.glob("log-*/*.log"))


class LogTest(FollowCase):
    def test_every_commit_can_be_restored_with_its_messages_and_outcome(self):
        self.commit(put(b"a"), put(b"b"), put(b"z"), emit(b"first"))
        self.follow()
        self.cli("outbox", "topics", "create", self.name, "late")
        states, expiring = [], pb.Mutation(put_expiring=pb.PutExpiring(key=b"x", ttl_ms=3600000))
        for mutations in ((add(b"count"), expiring, emit(b"y"), emit(b"a", topic="late")),
                          (add(b"count"), consume(self.show()[0]), put(b"z", b"2"),
                           pb.Mutation(increment=pb.Increment(key=b"rate", amount=3, ttl_ms=3600000, returns_value=True))),
                          (add(b"count"), pb.Mutation(delete_range=pb.DeleteRange(start=b"a", end=b"c")))):
            txn = os.urandom(16)
            states.append((self.commit(*mutations, txn_id=txn).timestamp, txn, (self.rows(), self.show(), self.show("late"))))
        self.stop()
        for until, _, state in states:
            self.name = self.restore(until)
            self.assertEqual(self.rows(), state[0])
            self.assertEqual((self.show(), self.show("late")), state[1:])
            for timestamp, txn, _ in states:
                status = self.node().data_service.TxnStatus(pb.TxnStatusRequest(keyspace=self.name, txn_id=txn, key=b"count"), timeout=30)
                self.assertEqual(status.known, timestamp <= until)

    # Regression: without --until, a restore dropped the commits in the log.
    def test_only_a_named_backup_is_restored_without_its_log(self):
        self.commit(put(b"a"))
        self.follow()
        middle = self.commit(put(b"b")).timestamp
        self.commit(put(b"c"))
        self.stop()
        for name, options, keys in (("end", [], b"abc"), ("middle", ["--at", middle], b"ab"), ("base", ["--backup", self.backups()[0]["id"]], b"a")):
            self.cli("backup", "restore", self.saved, "--into", f"{self.name}-{name}", *options)
            self.assertEqual(b"".join(self.rows(f"{self.name}-{name}")), keys)
        self.commit(put(b"d"))
        self.cli("backup", "restore", self.saved, "--into", self.name, "--replace")
        self.assertEqual(b"".join(self.rows()), b"abc")

    # Regression: a log without its first segment passed for no log, so a restore dropped all its commits.
    def test_a_log_that_lacks_its_start_is_not_ignored(self):
        self.follow()
        last = self.save(put(b"a"))
        self.stop()
        self.segments()[0].unlink()
        for options in [], ["--at", last]:
            done = self.cli("backup", "restore", self.saved, "--into", self.name, "--replace", *options, check=False)
            self.assertEqual((done.returncode, "the log has a gap" in done.stderr, list(self.rows())), (1, True, [b"a"]))

    def test_a_deleted_topic_can_be_restored(self):
        self.follow()
        before = self.commit(emit(b"a", b"job")).timestamp
        self.cli("outbox", "topics", "delete", self.name, "mail", "--force")
        self.stop()
        self.name = self.restore(before)
        self.assertEqual(self.payloads(), b"job")

    # Regression: a topic that no segment's end had seen was omitted without a word.
    def test_a_topic_created_and_deleted_within_a_segment_is_restored(self):
        self.follow(interval="10m")
        self.cli("outbox", "topics", "create", self.name, "brief")
        before = self.commit(emit(b"a", b"job", topic="brief")).timestamp
        self.cli("outbox", "topics", "delete", self.name, "brief", "--force")
        self.stop()
        self.name = self.restore(before)
        self.assertIn("restored to topic deleted-2", self.warnings)
        self.assertEqual(self.payloads(topic="deleted-2"), b"job")

    # Regression: the new topic also got the messages of the old one that were not purged yet.
    def test_a_topic_recreated_within_a_segment_is_not_merged(self):
        self.cli("outbox", "topics", "create", self.name, "ballast")
        self.alter(deliveries_max=7)
        self.follow(interval="10m")
        self.commit(*(emit(b"x%d" % number, topic="ballast") for number in range(9000)))  # The purge scans these first, slowly.
        before = self.commit(emit(b"z", b"old")).timestamp
        self.node().admin.TopicDelete(pb.TopicDeleteRequest(keyspace=self.name, name="mail", force=True), timeout=30)
        self.node().admin.TopicCreate(pb.TopicCreateRequest(keyspace=self.name, name="mail"), timeout=30)
        after = self.commit(emit(b"z", b"new")).timestamp
        self.stop()
        for until, expected in ((after, (b"new", 0)), (before, (b"old", 7))):
            self.name = self.restore(until)
            limits = {it["name"]: it["deliveries_max"] for it in self.ask("outbox", "topics", "list", self.name)["topics"]}
            self.assertEqual((self.payloads(), limits["mail"]), expected)

    def test_a_failed_write_and_a_kill_leave_no_gap(self):
        signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
        self.follow(stderr=subprocess.PIPE, restore_signals=False)
        resource.prlimit(self.follower.pid, resource.RLIMIT_FSIZE, (1, 1))
        at = self.commit(put(b"a"), emit(b"a")).timestamp
        next(line for line in self.follower.stderr if "File too large" in line)
        self.follower.kill()
        self.follower.wait()
        self.commit(put(b"b"), consume(self.show()[0]))
        self.follow()
        self.assertIn("another `backup follow`", self.cli("backup", "follow", self.name, "--to", self.saved, check=False).stderr)
        self.stop()
        self.assertEqual(len(self.backups()), 1)
        self.name = self.restore(at)
        self.assertEqual((list(self.rows()), len(self.show())), ([b"a"], 1))

    def test_damage_and_gaps_leave_the_target_alone(self):
        (self.folder / "key").write_bytes(base64.b64encode(os.urandom(32)))
        self.options = ["--key-file", self.folder / "key"]
        self.follow()
        secret = os.urandom(100)
        self.save(put(b"a", secret))
        self.stop()
        self.assertFalse(any(secret in path.read_bytes() for path in self.segments()))
        self.refused(self.commit(put(b"later")).timestamp, "the log ends before")
        first, *_, last = self.segments()
        data = first.read_bytes()
        for content in b"", data[:-1], data[:-1] + bytes([data[-1] ^ 1]), last.read_bytes():
            first.write_bytes(content)
            self.refused("latest", f"{first.name} is damaged")
            self.assertIn("is damaged", self.cli("backup", "verify", self.saved, *self.options, check=False).stderr)
        first.write_bytes(data)
        self.cli("backup", "verify", self.saved, *self.options)
        first.rename(stretched := first.with_name(first.name[:-20] + last.name[-20:]))
        self.refused("latest", "is damaged or was replaced")
        stretched.unlink()
        self.refused("latest", "the log has a gap")
        self.assertIn("has a gap", self.cli("backup", "verify", self.saved, *self.options, check=False).stderr)
        self.assertEqual(list(self.rows()), [b"a", b"later"])

    def test_no_time_during_an_in_place_restore_is_restored(self):
        self.follow()
        good = self.commit(put(b"a", b"good"), put(b"z", b"good")).timestamp
        bad = self.save(put(b"a", b"bad"), put(b"z", b"bad"))
        self.cli("backup", "restore", self.saved, "--until", good, "--into", self.name, "--replace")
        self.assertEqual(self.rows(), self.rows(at=good))
        written = self.node().data_service.Read(pb.ReadRequest(keyspace=self.name, keys=[b"a"]), timeout=30).rows[0].version
        self.cluster.create("staging", shards=1)
        keyspace, staging = (int.from_bytes(Cluster.shards(name, self.node())[0].start[:4]) for name in (self.name, "staging"))
        request = pb.KeyspaceFenceRequest(keyspace_id=keyspace, action=pb.FENCE_ACTION_FENCE, restore=restore_id(staging))
        request.run, request.action = self.node().admin.KeyspaceFence(request, timeout=30).run, pb.FENCE_ACTION_FINISH
        self.commit(put(b"a", b"half"), restore=restore_id(staging), run=request.run)
        self.stop()
        self.node().admin.KeyspaceFence(request, timeout=30)
        self.refused(written, "an in-place restore was in progress")
        self.assertEqual(self.rows(self.restore()), self.rows(at=good))
        self.assertEqual(self.rows(self.restore(bad)), self.rows(at=bad))


class ChainTest(FollowCase):
    def test_more_shards_than_workers(self):
        self.name, keys = "wide", [b"%02d" % number for number in range(37)]
        self.cluster.create(self.name, shards=0, splits=keys[1:])
        self.cli("outbox", "topics", "create", self.name, "mail")
        self.follow()
        self.commit(*map(emit, keys))
        self.stop()
        self.assertEqual([pin["shards"] for pin in self.ask("pin", "list", self.name)["pins"]], [1])
        self.name = self.restore()
        self.assertEqual([waiting.effect.key for waiting in self.show()], keys)

    def test_the_first_backup_is_resumed(self):
        self.commit(put(b"a", bytes(100000)))
        slow = self.command("backup", "follow", self.name, "--to", self.saved, "--rate", 100)
        wait(lambda: list(self.saved.glob("*/progress")))
        slow.kill()
        slow.wait()
        at = self.commit(put(b"b")).timestamp
        self.follow()
        self.stop()
        self.assertEqual((len(self.backups()), list(self.rows(self.restore(at)))), (1, [b"a", b"b"]))

    def test_a_backup_finishes_after_the_quorum_is_lost(self):
        self.commit(put(b"z", bytes(100000)))
        running = self.command("--timeout", "2s", "backup", "create", self.name, "--to", self.saved, "--rate", "25k")
        wait(lambda: any('"records"' in it.read_text() for it in self.saved.glob("*/progress")), 60)
        running.send_signal(signal.SIGSTOP)
        at = int(self.backups()[0]["timestamp"])
        list(self.cluster.nodes[0].data_service.Scan(pb.ScanRequest(keyspace=self.name, at=at, consistency=pb.CONSISTENCY_AT), timeout=30))
        self.addCleanup(self.cluster.wait_until_whole)
        for node in self.cluster.nodes[1:]:
            node.kill()
            self.addCleanup(node.start)
        running.send_signal(signal.SIGCONT)
        self.assertEqual(running.wait(120), 0)
        self.cli("backup", "verify", self.saved)

    def test_a_lost_pin_and_a_swap_start_new_chains(self):
        self.follow()
        first = self.commit(put(b"a")).timestamp
        self.stop()
        self.cli("pin", "release", self.name, self.ask("pin", "list", self.name)["pins"][0]["id"])
        lost = self.commit(put(b"b")).timestamp
        self.follow()
        self.wait_until_saved(lost)
        self.save(put(b"c"))
        self.refused(lost, "the log has a gap")
        self.cli("backup", "restore", self.saved, "--until", first, "--into", self.name, "--replace", "--swap")
        wait(lambda: sum(backup["finished"] for backup in self.backups()) == 3, 60)
        self.save(put(b"d"))
        self.cli("backup", "verify", self.saved)
        self.assertEqual(list(self.rows(self.restore())), [b"a", b"d"])
        self.assertIn("swapped or recreated", self.warnings)
        self.assertEqual(self.ask("backup", "prune", self.saved, "--keep", 1)["kept"], 2)

    def test_prune_keeps_the_log_of_every_backup_that_stays(self):
        self.follow()
        old = self.save(put(b"a"))
        self.save(put(b"b"))
        self.follower.send_signal(signal.SIGSTOP)
        for number in range(20):  # a segment of several files, which spans the backup
            self.commit(put(b"big%d" % number, os.urandom(1 << 20)))
        self.cli("backup", "create", self.name, "--to", self.saved)
        self.follower.send_signal(signal.SIGCONT)
        self.save(put(b"c"))
        first = self.segments()[0]
        self.assertEqual(len(self.ask("backup", "prune", self.saved, "--keep", 1)["removed"]), 1)
        self.assertFalse(first.exists())
        self.save(put(b"d"))
        self.cli("backup", "verify", self.saved)
        self.refused(old, "at or before that time")
        self.assertTrue(self.rows(self.restore()) == self.rows())

    def test_the_log_outlasts_splits_and_node_failures(self):
        self.follow()
        db, times = self.client(), []
        for number, node in enumerate(self.cluster.nodes):
            self.cli("shard", "split", Cluster.shards(self.name, node)[-1].id, f"x{number}")
            node.kill() if number else node.pause()
            times += [db.put(b"x%d-%d" % (index % 3, index), os.urandom(1 << 20)) for index in range(14)]  # in all, more than one sorted run
            self.wait_until_saved(times[-1])
            node.start() if number else node.resume()
            self.cluster.wait_until_whole()
        self.assertEqual(len(self.backups()), 1)
        self.assertTrue(self.rows(self.restore(times[-3])) == self.rows(at=times[-3]))


class ClockTest(FollowCase):
    def test_prune_by_age_keeps_the_base_of_recent_times(self):
        self.follow()
        old = int(self.backups()[0]["timestamp"])
        for node in self.cluster.nodes:
            node.admin.DevClock(pb.DevClockRequest(offset_ms=3600000), timeout=10)
        wait(lambda: self.client().put("a", "1") > old + (3000_000_000 << 12), 60)
        wait(lambda: all(node.admin.NodeSkew(pb.NodeSkewRequest(), timeout=10).state == pb.SKEW_STATE_SYNCED for node in self.cluster.nodes), 60)
        self.save(put(b"b"))
        self.cli("backup", "create", self.name, "--to", self.saved)
        self.assertEqual(self.ask("backup", "prune", self.saved, "--older-than", "1us")["removed"], [])


class ResetTest(FollowCase):
    """All nodes go back to copies of their files."""

    def tearDown(self):
        for it in self.ask("keyspace", "list")["keyspaces"]:  # or --all would save them in the next case
            self.cli("keyspace", "delete", it["name"])

    def restart(self, change):
        for node in self.cluster.nodes:
            node.kill()
        for number, node in enumerate(self.cluster.nodes):
            change(node.data, self.folder / f"copy{number}")
            node.start()
        self.cluster.wait_until_whole()

    def copy(self):
        self.restart(lambda data, copy: subprocess.run(["cp", "-a", "--sparse=always", data, copy], check=True))

    def copy_running_nodes(self):
        for number, node in enumerate(self.cluster.nodes):
            node.process.send_signal(signal.SIGSTOP)
            subprocess.run(["cp", "-a", "--sparse=always", node.data, self.folder / f"copy{number}"], check=True)
            node.process.send_signal(signal.SIGCONT)

    def reset(self):
        self.restart(lambda data, copy: (shutil.rmtree(data), shutil.move(copy, data)))

    def test_undone_commits_do_not_return(self):
        self.follow()
        self.save(put(b"kept"))
        for bases, keeps_running in (1, False), (2, True):
            self.copy()
            undone = self.save(put(b"undone"))
            self.assertEqual(len(self.backups()), bases)
            if not keeps_running:
                self.stop()
            self.reset()
            if not keeps_running:
                self.follow(stderr=subprocess.PIPE)
                self.assertTrue(any("starting a new chain: all nodes were reset" in line for line in self.follower.stderr))
            self.save(put(b"new"))
            self.assertEqual(list(self.rows(self.restore())), [b"kept", b"new"])
            self.assertIn(b"undone", self.rows(self.restore(undone)))

    # Regression: the log continued past the undone backup, from which a restore then started.
    def test_an_undone_backup_is_not_continued_by_an_older_log(self):
        self.follow()
        for copy in self.copy, self.copy_running_nodes:
            self.stop()
            copy()
            self.commit(put(b"undone"))
            self.cli("backup", "create", self.name, "--to", self.saved)
            self.reset()
            self.follow()
            self.save(put(b"new"))
            self.assertEqual(list(self.rows(self.restore())), [b"new"])

    def test_no_backup_is_continued(self):
        def start(*words):
            folders.append(self.folder / f"store{len(folders)}")
            process = self.command("backup", *words, "--to", folders[-1], "--rate", "25k")
            wait(lambda: any('"records"' in it.read_text() for it in folders[-1].glob(f"{self.name}-*/progress")), 60)
            process.send_signal(signal.SIGSTOP)
            return process

        self.follow()  # Its pin keeps the journal, which hides the loss of another.
        self.stop()
        self.copy()
        folders, txn = [], os.urandom(16)
        self.commit(put(b"a-undone", bytes(100000)), put(b"z-undone"), txn_id=txn)
        for words in ("create", self.name), ("create", "--all"), ("follow", self.name):
            start(*words).kill()
        running = start("create", self.name)
        last = int(self.ask("backup", "create", self.name, "--to", self.folder / "chain")["backup"]["timestamp"])
        self.reset()
        running.send_signal(signal.SIGCONT)
        with self.subTest("running"):
            self.assertEqual(running.wait(90), 1)
        for scope, folder in zip((self.name, "--all"), folders):
            with self.subTest("resumed", scope=scope):
                report = self.ask("backup", "create", scope, "--to", folder, "--resume")
                self.assertGreater(int(report.get("backup", report)["timestamp"]), last)
        with self.subTest("base"):
            self.saved = folders[2]
            self.follow()
            self.stop()
            self.assertGreater(min(int(it["timestamp"]) for it in self.backups() if it["finished"]), last)
        self.cli("backup", "create", self.name, "--to", self.folder / "chain", "--since", "last")
        self.cli("backup", "restore", self.folder / "chain", "--into", "chained")
        self.assertFalse(self.node().data_service.TxnStatus(pb.TxnStatusRequest(keyspace="chained", txn_id=txn, key=b"z"), timeout=30).known)

    def test_a_follower_dies_while_it_starts_the_new_chain(self):
        self.follow()
        self.copy()
        self.save(put(b"undone"))
        self.stop()
        self.reset()
        self.cluster.create("staging", shards=1)
        keyspace, staging = (int.from_bytes(Cluster.shards(name, self.node())[0].start[:4]) for name in (self.name, "staging"))
        request = pb.KeyspaceFenceRequest(keyspace_id=keyspace, action=pb.FENCE_ACTION_FENCE, restore=restore_id(staging))
        request.run, request.action = self.node().admin.KeyspaceFence(request, timeout=30).run, pb.FENCE_ACTION_ABORT
        waiting = self.command("--timeout", "1s", "backup", "follow", self.name, "--to", self.saved, stderr=subprocess.PIPE)
        self.assertTrue(any("fenced" in line for line in waiting.stderr))
        waiting.kill()
        self.node().admin.KeyspaceFence(request, timeout=30)
        self.follow()
        self.save(put(b"new"))
        self.assertEqual(list(self.rows(self.restore())), [b"new"])

    def test_reset_between_the_check_of_a_pin_and_its_renewal(self):
        def start(*words):
            proxy = self.enterContext(Breakpoint(self.node().rpc, lambda method, message: (
                method == "FollowerSet" or method == "ShardRetain" and pb.ShardRetainRequest.FromString(message).HasField("pin"))))
            process = self.spawn(LIGHTCONE, "--address", proxy.address, "--timeout", "90s", "--format", "json", "backup", *words,
                                 stdout=subprocess.PIPE)
            self.assertTrue(proxy.reached.wait(60))
            process.send_signal(signal.SIGSTOP)
            return proxy, process

        self.follow()
        self.copy()
        self.save(put(b"undone", bytes(100000)))
        self.stop()
        create = "create", self.name, "--to", self.folder / "partial"
        slow = self.command("backup", *create, "--rate", 100)
        wait(lambda: any('"records"' in it.read_text() for it in create[-1].glob("*/progress")), 60)
        slow.kill()
        last = self.commit(put(b"undone")).timestamp
        held = start("follow", self.name, "--to", self.saved, "--interval", "1s"), start(*create, "--resume")
        self.reset()
        for proxy, process in held:
            proxy.release()
            process.send_signal(signal.SIGCONT)
        (_, self.follower), (_, resumed) = held
        with self.subTest("resumed"):
            self.assertGreater(int(json.load(resumed.stdout)["backup"]["timestamp"]), last)
        self.save(put(b"new"))
        self.assertEqual(list(self.rows(self.restore())), [b"new"])

    def test_reset_within_one_segment(self):
        self.options = ["--timeout", "60s"]  # so that the watch outlasts the restarts
        self.follow(interval="1h", stderr=subprocess.PIPE)
        self.copy()
        for number in range(10):
            self.commit(put(b"undone%d" % number, os.urandom(1 << 20)))
        wait(self.segments, 60, "the first part of the segment")
        self.reset()
        self.commit(put(b"new"))
        for _ in range(2):  # No segment has an undone commit, so the log continues.
            next(line for line in self.follower.stderr if "saving the changes" in line)
        self.stop()
        self.assertEqual(list(self.rows(self.restore())), [b"new"])

    def test_later_keyspaces_and_grants_are_saved(self):
        def follow_all(name, backups):
            self.cluster.create(name, shards=1)
            self.cli("grant", "add", name, "admin")
            self.follower = self.command("backup", "follow", "--all", "--to", self.saved)
            wait(lambda: len(list(self.saved.glob("*/MANIFEST"))) == backups, 60, "a new backup of each keyspace")
            self.stop()
            for kind in "names", "access":
                self.assertIn(f'"{name}"'.encode(), max(self.saved.glob(f"catalog.*/{kind}-*")).read_bytes())
        self.copy()
        for number in range(100):  # raises the catalog's version
            self.alter(deliveries_max=number + 1)
        follow_all("undone", 2)
        self.reset()
        self.cluster.create("reuses-the-id", shards=1)
        follow_all("later", 5)
        superseded, = self.saved.glob("reuses-the-id-*")
        self.follower = self.command("backup", "follow", "--all", "--to", self.saved, "--keep", "4s", "--interval", "1s")
        wait(lambda: not superseded.exists(), 60, "the pruning")
        self.stop()
        self.assertEqual(len(list(self.saved.glob("undone-*/MANIFEST"))), 1)


class RecoveryTest(FollowCase):
    def test_commits_that_an_unsafe_recovery_lost_do_not_return(self):
        survivor, *others = self.cluster.nodes
        gone = ",".join(str(number) for number, node in self.cluster.node_ids().items() if node in others)
        self.follow()
        self.save(put(b"kept"))
        wait(lambda: survivor.data_service.Read(pb.ReadRequest(keyspace=self.name, keys=[b"kept"], consistency=pb.CONSISTENCY_ANY)).rows[0].found)
        survivor.stop()
        self.save(put(b"lost", bytes(100000)))
        interrupted = {scope: self.folder / f"partial{scope}" for scope in (self.name, "--all")}
        for scope, folder in interrupted.items():
            slow = self.command("backup", "create", scope, "--to", folder, "--rate", 100)
            wait(lambda: list(folder.glob("*/progress")))
            slow.kill()
        txn = os.urandom(16)
        last = self.commit(put(b"lost"), txn_id=txn).timestamp
        self.cli("backup", "create", self.name, "--to", self.folder / "chain")
        for node in others:
            node.kill()
        survivor.start()
        words = "cluster", "unsafe-recover", "--gone", gone
        wait(lambda: self.cli(*words, check=False).returncode == 0, 60)
        self.cli(*words, "--confirm", self.ask(*words)["token"], "--force", "--reason", "test")
        self.save(put(b"new"))
        self.assertEqual(list(self.rows(self.restore())), [b"kept", b"new"])
        self.assertEqual(list(self.rows(self.restore(re.search(r"--until (\S+)", self.warnings)[1]))), [b"kept", b"lost"])
        for scope, folder in interrupted.items():
            with self.subTest("a backup from before the recovery is not completed with the survivor's rows", scope=scope):
                self.cli("backup", "create", scope, "--to", folder, "--resume")
                times = [int(it["timestamp"]) for it in self.ask("backup", "list", folder)["backups"] if it["finished"]]
                self.assertGreater(min(times), last)
        self.cli("backup", "create", self.name, "--to", self.folder / "chain", "--since", "last")
        self.cli("backup", "restore", self.folder / "chain", "--into", "chained")
        self.assertFalse(survivor.data_service.TxnStatus(pb.TxnStatusRequest(keyspace="chained", txn_id=txn, key=b"lost"), timeout=30).known)
