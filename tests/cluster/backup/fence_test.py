# SPDX-License-Identifier: Apache-2.0
"""What clients and operators see of fences, floors and swaps."""
import itertools
import os
import random
import time
import unittest

import grpc

from cluster import Cluster, cli, detail, get, put, put_request, wait
from consumer import Consumer
from stubs import pb, restore_id
from transaction import Failed, Transaction

KEYS = [b"a", b"\xf0"]


def puts(value, keys=KEYS):
    return [pb.Mutation(put=pb.Put(key=key, value=value)) for key in keys]


class FenceCase(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(3)).found()
        cls.node = cls.cluster.nodes[0]
        cls.data, cls.admin = cls.node.data_service, cls.node.admin

    def setUp(self):
        self.name, self.keyspace_id = self.create()
        self.other, self.other_id = self.create()
        self.past = self.commit(b"old").timestamp

    def create(self, shards=2):
        name = f"k{random.getrandbits(40)}"
        self.cluster.create(name, shards)
        return name, self.id_of(name)

    def id_of(self, name):
        return next(it.id for it in self.admin.KeyspaceList(pb.KeyspaceListRequest(), timeout=10).keyspaces if it.name == name)

    def command(self, *words, **more):
        return cli(*map(str, words), address=self.node.rpc, **more)

    def commit(self, value, **more):
        return self.data.Commit(pb.CommitRequest(keyspace=self.name, mutations=puts(value), **more), timeout=10)

    def fence(self, action, **more):
        request = {"keyspace_id": self.keyspace_id, "action": f"FENCE_ACTION_{action}", "restore": restore_id(self.other_id), **more}
        return self.admin.KeyspaceFence(pb.KeyspaceFenceRequest(**request), timeout=20)

    def intervals(self):
        return [(it.after, it.before) for it in self.admin.ShardRetain(pb.ShardRetainRequest(keyspace_id=self.keyspace_id), timeout=10).fences]

    def transaction(self, **more):
        txn = Transaction(self.data, **{"keyspace": self.name, **more})
        self.addCleanup(txn.close)
        return txn

    def swap(self, *options, **more):
        return self.command("keyspace", "alter", self.other, "--name", self.name, "--replace", *options, **more)

    def assert_fails(self, status, call):
        found = "OK"
        try:
            call()
        except grpc.RpcError as error:
            found = detail(error).status
        except Failed as failed:
            found = failed.error.status
        self.assertEqual(found, status)

    def assert_no_history(self, name):
        # A follower that lags may not have the floor yet.
        for node in self.cluster.nodes:
            now = node.data_service.Read(pb.ReadRequest(keyspace=name, keys=KEYS), timeout=10).header.certificate.timestamp
            request = pb.ReadRequest(keyspace=name, keys=KEYS, consistency=pb.CONSISTENCY_ANY)
            wait(lambda: node.data_service.Read(request, timeout=10).header.certificate.timestamp >= now)
        at = {"keyspace": name, "at": self.past}
        pin = pb.ShardRetainRequest(keyspace_id=self.id_of(name), pin=pb.Pin(id=1, at=self.past), ttl_ms=1000)
        for call in (lambda: self.data.Read(pb.ReadRequest(keys=KEYS, **at), timeout=10),
                     lambda: list(self.data.Scan(pb.ScanRequest(**at), timeout=10)),
                     lambda: self.data.Count(pb.CountRequest(**at), timeout=10),
                     lambda: list(self.data.Watch(pb.WatchRequest(keyspace=name, after=self.past), timeout=10)),
                     lambda: self.transaction(keyspace=name, snapshot=self.past).get(b"a"),
                     lambda: self.admin.ShardRetain(pin, timeout=10)):
            self.assert_fails("SNAPSHOT_TOO_OLD", call)
        session = {"keyspace": name, "consistency": pb.CONSISTENCY_SESSION, "at_least": self.past}
        for answer in (self.data.Read(pb.ReadRequest(keys=KEYS, **session), timeout=10), self.data.Count(pb.CountRequest(**session), timeout=10)):
            self.assertGreater(answer.header.certificate.timestamp, self.past)

    def test_clients_wait_or_learn_of_the_restore(self):
        held = self.fence("FENCE", note=b"note")
        self.assertEqual(self.intervals(), [(held.frozen, 0)])
        read = self.data.Read.future(pb.ReadRequest(keyspace=self.name, keys=KEYS), timeout=60)
        write = self.data.Commit.future(put_request(self.name, b"b", b"later"), timeout=60)
        for words in (("get", self.name, "a"), ("put", self.name, "c", "refused")):
            self.assertIn(f"fenced by restore {restore_id(self.other_id)}", self.command("--timeout", 2000, "kv", *words, check=False).stderr)
        status = self.command("cluster", "status", "--check", check=False)
        self.assertNotEqual(status.returncode, 0)
        self.assertRegex(" ".join(status.stdout.split()), f"{self.name} is fenced.*--resume or --abort")
        self.commit(b"new", restore=held.restore, run=held.run)
        pages = self.data.Scan(pb.ScanRequest(keyspace=self.name, one_snapshot=True, ignore_fence=True), timeout=10)
        self.assertEqual([row.value for page in pages for row in page.rows], [b"new"] * 2)
        self.assertFalse(self.fence("DECIDE", run=held.run).opened)
        done = self.fence("ABORT", run=held.run)
        self.assertEqual((done.fenced, done.opened, done.decision, done.note), (False, True, pb.FENCE_DECISION_FINISH, b"note"))
        self.assertEqual([row.value for row in read.result().rows], [b"new"] * 2)
        self.assertGreater(write.result().timestamp, done.reopened)
        self.assertEqual(self.intervals(), [(held.frozen, done.reopened)])

    def test_bad_requests_fence_nothing(self):
        for action, more in (("FENCE", {"restore": 0}), ("FENCE", {"restore": 2**31}), ("FENCE", {"note": bytes(65)}), ("FINISH", {})):
            self.assert_fails("INVALID_ARGUMENT", lambda: self.fence(action, **more))
        self.assertEqual(self.fence("LOOK"), pb.KeyspaceFenceResponse())

    def test_1000_rows_on_64_shards(self):
        self.name, self.keyspace_id = self.create(64)
        rows = puts(b"new", [os.urandom(16) for _ in range(1000)])
        begin = time.monotonic()
        held = self.fence("FENCE")
        self.data.Commit(pb.CommitRequest(keyspace=self.name, mutations=rows, restore=held.restore, run=held.run), timeout=20)
        done = self.fence("FINISH", run=held.run)
        print(f"fenced for {time.monotonic() - begin:.3f} s")
        counts = [self.data.Count(pb.CountRequest(keyspace=self.name, at=at), timeout=20).count for at in (done.frozen, done.reopened)]
        self.assertEqual(counts, [0, 1000])

    def test_dispatch_pauses(self):
        self.command("outbox", "topics", "create", self.name, "mail")
        self.command("txn", "run", self.name, "-", stdin="emit mail a thanks\n")
        held = self.fence("FENCE")
        consumer = Consumer(self, self.node)
        self.assertEqual([len(batch.effects) for batch in itertools.islice(consumer.call, 2)], [0, 0])
        self.assertIn("thanks", self.command("outbox", "show", self.name, "mail").stdout)
        self.fence("FINISH", run=held.run)
        self.assertEqual(consumer.take()[0].effect.payload, b"thanks")

    # Regression: a restored or swapped keyspace read as empty at earlier times, so a second undo emptied it.
    def test_no_history_after_a_restore_or_swap(self):
        self.command("backup", "restore", self.name, "--from", "live", "--at", self.past, "--into", self.name + "-copy")
        self.assert_no_history(self.name + "-copy")
        self.swap()
        self.assert_no_history(self.name)

    # Regression: a re-created keyspace read as empty at times when its name had rows.
    def test_no_history_before_a_name_was_reused(self):
        self.command("keyspace", "delete", self.name)
        self.cluster.create(self.name, 2)
        self.commit(b"new")
        self.assert_no_history(self.name)
        watch = self.data.Watch(pb.WatchRequest(keyspace=self.name, after=1), timeout=30)
        self.addCleanup(watch.cancel)
        self.assertEqual(next(change.value for page in watch for change in page.changes), b"new")

    # Regression: a watch with `after` = 1 failed on a restored or swapped keyspace.
    def test_a_watch_from_the_beginning_and_other_reads_work_above_a_floor(self):
        rows = {b"%c%d" % (number % 256, number): bytes(1000) for number in range(3000)}
        self.data.Commit(pb.CommitRequest(keyspace=self.other, mutations=puts(b"overwritten")), timeout=20)
        self.data.Commit(pb.CommitRequest(keyspace=self.other, mutations=puts(bytes(1000), rows)), timeout=20)
        self.command("txn", "run", self.other, "-", stdin="delete a\n")
        put(self.node, self.other, KEYS[1], b"kept")
        self.swap()
        self.assert_no_history(self.name)
        self.check_readers({**rows, KEYS[1]: b"kept"})
        self.assertIn("\tput\tb98\t", cli("watch", self.name, "b98", "--after", "0", "--until", "now", address=self.node.rpc).stdout)
        self.command("keyspace", "delete", self.name)
        self.cluster.create(self.name, 2)
        self.check_readers({})

    def check_readers(self, rows):
        for node, keys in itertools.product(self.cluster.nodes, (KEYS, KEYS[1:])):
            for more in {"consistency": pb.CONSISTENCY_ANY}, {"consistency": pb.CONSISTENCY_BOUNDED, "max_staleness_us": 60_000_000}:
                answer = node.data_service.Read(pb.ReadRequest(keyspace=self.name, keys=keys, **more), timeout=10)
                self.assertEqual(answer.rows[-1].value, rows.get(KEYS[1], b""))
        history = self.admin.KeyHistory(pb.KeyHistoryRequest(keyspace=self.name, key=KEYS[1]), timeout=10)
        self.assertEqual([it.value for it in history.versions], [rows[KEYS[1]]] if rows else [])
        watch = self.data.Watch(pb.WatchRequest(keyspace=self.name, after=1), timeout=30)
        self.addCleanup(watch.cancel)
        put(self.node, self.name, b"end", b"")
        changes = itertools.takewhile(lambda it: it.key != b"end", (change for page in watch for change in page.changes))
        seen = []
        self.assert_fails("OK", lambda: seen.extend((it.key, it.value) for it in changes))
        self.assertTrue(sorted(seen) == sorted(rows.items()), f"{len(seen)} changes for {len(rows)} rows")

    # Regression: a replaced or deleted keyspace still acknowledged commits.
    # Regression: a swap dropped the topics.
    def test_a_swap_seals_the_old_keyspace_and_copies_topics(self):
        for topic in ("mail", "jobs"):
            self.command("outbox", "topics", "create", self.name, topic)
        self.admin.TopicAlter(pb.TopicAlterRequest(keyspace=self.name, name="jobs", refusals_max=3), timeout=10)
        topics = self.admin.TopicList(pb.TopicListRequest(keyspace=self.name), timeout=10)
        txn = self.transaction()
        txn.put(b"a", b"lost")
        self.assertIn("remain in the replaced keyspace", self.swap().stderr)
        self.assert_fails("UNAVAILABLE", txn.commit)
        self.assertEqual(self.admin.TopicList(pb.TopicListRequest(keyspace=self.name), timeout=10), topics)
        self.command("keyspace", "restore", self.name, "--name", self.other)
        self.command("kv", "put", self.other, "b", "open")
        self.assertEqual(get(self.node, self.other, b"a"), b"old")

    # Regression: pending messages were erased with the replaced keyspace.
    def test_a_swap_does_not_strand_messages(self):
        self.command("outbox", "topics", "create", self.name, "mail")
        self.data.Commit(pb.CommitRequest(keyspace=self.name, mutations=[pb.Mutation(emit=pb.Effect(topic="mail", key=b"z"))]), timeout=10)
        self.assertRegex(self.swap(check=False).stderr, "topic mail has pending messages.*force")
        self.command("kv", "put", self.name, "b", "open")
        self.assertEqual(self.id_of(self.name), self.keyspace_id)
        self.assertIn("pending outbox messages", self.swap("--force").stderr)
        self.assertEqual(self.id_of(self.name), self.other_id)

    def test_a_pin_stops_a_swap_and_the_old_keyspace_reopens(self):
        self.admin.ShardRetain(pb.ShardRetainRequest(keyspace_id=self.other_id, pin=pb.Pin(id=1), ttl_ms=600000), timeout=10)
        self.assertIn("pin release", self.swap(check=False).stderr)
        self.command("kv", "put", self.name, "b", "open")
        self.assertEqual(get(self.node, self.name, b"a"), b"old")

    def test_a_keyspace_is_deleted_under_another_name(self):
        self.admin.KeyspaceDelete(pb.KeyspaceRetireRequest(keyspace=self.name, new_name=self.other), timeout=10)
        self.command("keyspace", "restore", self.other, "--name", self.name)
        self.assertEqual(self.id_of(self.name), self.keyspace_id)


class LostShardCase(unittest.TestCase):
    def test_a_fence_refuses_and_only_a_forced_swap_skips(self):
        cluster = self.enterContext(Cluster(3)).found().create("old", 3, replicas=1).create("new", 1)
        lost = cluster.node_ids()[cluster.shards("old", cluster.nodes[0])[-1].leader]
        node = next(it for it in cluster.nodes if it is not lost)
        ids = {it.name: it.id for it in node.admin.KeyspaceList(pb.KeyspaceListRequest(), timeout=10).keyspaces}
        lost.kill()
        with self.assertRaises(grpc.RpcError) as refused:
            node.admin.KeyspaceFence(pb.KeyspaceFenceRequest(keyspace_id=ids["old"], action=pb.FENCE_ACTION_FENCE, restore=restore_id(ids["new"])),
                                     timeout=3)
        self.assertIn(refused.exception.code(), (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED))
        put(node, "old", b"\x01", b"not fenced")
        put(node, "new", b"a", b"new")
        swap = ("keyspace", "alter", "new", "--name", "old", "--replace")
        self.assertRegex(cli(*swap, address=node.rpc, check=False).stderr, "may still accept commits.*force")
        self.assertIn("will be sealed once reachable", cli(*swap, "--force", address=node.rpc).stderr)
        self.assertEqual(get(node, "old", b"a"), b"new")
