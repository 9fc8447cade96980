#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Keys that end, through Python's grpcio against real processes. Timestamps judge each answer, never the test's clock."""
import contextlib
import itertools
import os
import time
import unittest

import grpc

from cluster import Cluster, serves, wait
from stubs import pb
from transaction import Failed, Transaction

MS = 1000 << 12  # a millisecond in a timestamp
HOUR_MS = 3600 * 1000
TTL_MS_MAX = 3660 * 24 * HOUR_MS
COMMITTED, FAILED = pb.COMMIT_RESULT_COMMITTED, pb.COMMIT_RESULT_CONDITION_FAILED


def put(key, value=b"v", **end):
    if end:
        return pb.Mutation(put_expiring=pb.PutExpiring(key=key, value=value, **end))
    return pb.Mutation(put=pb.Put(key=key, value=value))


def add(key):
    return pb.Mutation(merge=pb.Merge(key=key, type=pb.MERGE_TYPE_COUNTER, amount=1))


def detail(call):
    return pb.ErrorDetail.FromString(dict(call.trailing_metadata())["lightcone-error-bin"])


class ExpiryTest(unittest.TestCase):
    """Each test has a keyspace of two shards, cut at "m"."""
    numbers = itertools.count()

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(3)).found()
        cls.node = cls.cluster.nodes[0]

    def setUp(self):
        self.create()

    def create(self, **more):
        self.name = f"k{next(self.numbers)}"
        self.cluster.create(self.name, 2, splits=[b"m"], **more)

    def alter(self, **fields):
        altered = self.node.admin.KeyspaceAlter(pb.KeyspaceAlterRequest(keyspace=self.name, **fields), timeout=30).keyspace
        # The answer does not wait for a node that has been silent.
        wait(lambda: all(altered in node.admin.KeyspaceList(pb.KeyspaceListRequest(), timeout=30).keyspaces for node in self.cluster.nodes))
        return altered

    def request(self, *mutations, **more):
        return pb.CommitRequest(keyspace=self.name, mutations=mutations, **{"txn_id": os.urandom(16), **more})

    def commit(self, *mutations, node=None, **more):
        return (node or self.node).data_service.Commit(self.request(*mutations, **more), timeout=30)

    def batch(self, *mutations):
        message = pb.BatchRequest(items=[pb.BatchItem(tag=1, commit=self.request(*mutations))])
        return next(self.node.data_service.Batch(iter([message]), timeout=30)).replies[0]

    def begin(self, **more):
        return self.enterContext(contextlib.closing(Transaction(self.node.data_service, 60, keyspace=self.name, **more)))

    def read(self, *keys, node=None, **more):
        return (node or self.node).data_service.Read(pb.ReadRequest(keyspace=self.name, keys=keys, **more), timeout=30)

    def ends(self, *keys, **more):
        return [row.expires_at if row.found else None for row in self.read(*keys, **more).rows]

    def scan(self, **more):
        pages = self.node.data_service.Scan(pb.ScanRequest(keyspace=self.name, **more), timeout=30)
        return [(row.key, row.expires_at) for page in pages for row in page.rows]

    def count(self, **more):
        return self.node.data_service.Count(pb.CountRequest(keyspace=self.name, **more), timeout=30).count

    def now(self, node=None):
        return self.read(b"none", node=node).header.hlc

    def outlast(self, end):
        wait(lambda: all(self.now(node) > end for node in self.cluster.nodes), 60, "the end on all clocks")

    def test_a_key_ends_exactly_at_its_time(self):
        fixed = self.now() + HOUR_MS * MS + 7
        written = self.commit(put(b"a", ttl_ms=200), put(b"b"), put(b"x", ttl_ms=200), put(b"y", expires_at=fixed)).timestamp
        end = written + 200 * MS
        self.outlast(end)
        before = [(b"a", end), (b"b", 0), (b"x", end), (b"y", fixed)]
        after = [(b"b", 0), (b"y", fixed)]
        for at, rows in (written, before), (end - 1, before), (end, after), (0, after):
            with self.subTest(since=at and at - written):
                for node in self.cluster.nodes:
                    self.assertEqual(self.ends(b"a", b"b", b"x", b"y", at=at, node=node), [dict(rows).get(key) for key, _ in before])
                self.assertEqual(self.scan(at=at), rows)
                self.assertEqual(self.scan(at=at, reverse=True, keys_only=True, page_rows=1), rows[::-1])
                self.assertEqual(self.scan(at=at, limit=1), rows[:1])
                self.assertEqual(self.count(at=at), len(rows))
        self.assertEqual(list(self.read(b"a", at=end - 1).rows), [pb.ReadRow(found=True, value=b"v", version=written, expires_at=end)])
        self.assertEqual(list(self.read(b"a").rows), [pb.ReadRow(version=end)])
        history = self.node.admin.KeyHistory(pb.KeyHistoryRequest(keyspace=self.name, key=b"a"), timeout=30)
        self.assertEqual([(item.timestamp, item.expires_at) for item in history.versions], [(written, end)])

    def test_a_later_put_replaces_the_end(self):
        first = self.commit(put(b"a", ttl_ms=1), put(b"b", ttl_ms=HOUR_MS), put(b"c"), put(b"d")).timestamp
        second = self.batch(put(b"a", ttl_ms=TTL_MS_MAX), put(b"b"), put(b"c", expires_at=first), put(b"d", expires_at=2**64 - 2)).commit.timestamp
        for at in 0, second:
            self.assertEqual(self.ends(b"a", b"b", b"c", b"d", at=at), [second + TTL_MS_MAX * MS, 0, None, 2**64 - 2])
        self.assertEqual(self.ends(b"c", at=second - 1), [0])
        self.assertEqual(self.read(b"c").rows[0].version, second)

    def test_an_idle_shard_lets_its_keys_end(self):
        for number, look in enumerate((lambda: self.ends(b"a") != [None], lambda: self.ends(b"a", b"x") != [None, None], self.scan, self.count)):
            with self.subTest(look=number):
                end = self.commit(put(b"a", ttl_ms=300)).timestamp + 300 * MS
                self.outlast(end)
                self.assertFalse(look())

    def test_each_replica_answers_as_its_certificate_says(self):
        written = self.commit(put(b"a", ttl_ms=500)).timestamp
        end, ended = written + 500 * MS, set()
        ways = [{"consistency": pb.CONSISTENCY_ANY}, {"consistency": pb.CONSISTENCY_SESSION, "at_least": written}, {},
                {"consistency": pb.CONSISTENCY_BOUNDED, "max_staleness_us": 200000}, {"consistency": pb.CONSISTENCY_STRICT}]

        def have_all_seen_the_end():
            self.commit(put(b"b"))
            for node, (number, way) in itertools.product(self.cluster.nodes, enumerate(ways)):
                answer = self.read(b"a", node=node, **way)
                at = answer.header.certificate.timestamp
                self.assertEqual(answer.rows[0].found, written <= at < end, (way, answer, end))
                if at >= end:
                    ended.add((node, number))
            return len(ended) == len(self.cluster.nodes) * len(ways)
        wait(have_all_seen_the_end, 60)

    def test_conditions_take_an_end_for_a_delete(self):
        written = self.commit(put(b"a", ttl_ms=1), put(b"b", ttl_ms=HOUR_MS)).timestamp
        end = written + MS
        self.outlast(end)
        cases = [(b"a", {"exists": True}, FAILED), (b"a", {"absent": True}, COMMITTED), (b"a", {"value_equals": b"v"}, FAILED),
                 (b"a", {"version_equals": written}, FAILED), (b"a", {"version_equals": end}, COMMITTED),
                 (b"a", {"timestamp_at_most": end - 1}, FAILED), (b"a", {"timestamp_at_most": end}, COMMITTED),
                 (b"b", {"absent": True}, FAILED), (b"b", {"value_equals": b"v"}, COMMITTED), (b"b", {"version_equals": written}, COMMITTED)]
        for (key, test, result), target in itertools.product(cases, (b"c", b"x")):
            with self.subTest(key=key, test=test, target=target):
                self.assertEqual(self.commit(put(target), conditions=[pb.Condition(key=key, **test)]).result, result)
        self.assertEqual(self.commit(add(b"a")).result, COMMITTED)
        self.assertEqual([(row.value, row.expires_at) for row in self.read(b"a").rows], [(b"1", 0)])

    def test_no_commit_over_two_shards_requires_what_has_ended(self):
        for ttl_ms in range(5, 100, 10):
            end = self.commit(put(b"a", ttl_ms=ttl_ms)).timestamp + ttl_ms * MS
            while (answer := self.commit(put(b"x"), conditions=[pb.Condition(key=b"a", exists=True)])).result == COMMITTED:
                self.assertLess(answer.timestamp, end)
            self.assertGreaterEqual(answer.timestamp, end)

    def test_a_transaction_that_read_a_key_cannot_commit_after_its_end(self):
        written = self.commit(put(b"a", ttl_ms=1)).timestamp
        self.outlast(written + MS)
        for look, target in itertools.product((lambda txn: txn.rows(b"a").rows, lambda txn: txn.scan(b"a", b"b").scanned), (b"c", b"x")):
            txn = self.begin(snapshot=written)
            self.assertEqual([row.expires_at for row in look(txn)], [written + MS])
            txn.write(put(target))
            self.assertRaisesRegex(Failed, "ABORTED_RETRY", txn.commit)
        self.assertEqual(self.scan(), [])

    def test_a_transaction_sees_the_ends_of_its_own_writes(self):
        past = self.commit(put(b"a", ttl_ms=HOUR_MS), put(b"d"), put(b"e", ttl_ms=HOUR_MS)).timestamp
        fixed = past + 2 * HOUR_MS * MS
        txn = self.begin()
        txn.write(put(b"b", expires_at=fixed), put(b"c", ttl_ms=1), put(b"d", expires_at=past), put(b"e"), put(b"x", ttl_ms=HOUR_MS))
        txn.write(put(b"c", ttl_ms=HOUR_MS))
        keys = [b"a", b"b", b"c", b"d", b"e", b"x"]
        answer = txn.rows(*keys)
        shown = [row.expires_at if row.found else None for row in answer.rows]
        earliest = max(answer.snapshot, txn.begin) + HOUR_MS * MS
        self.assertEqual(shown, [past + HOUR_MS * MS, fixed, earliest, None, 0, earliest])
        rows = [row for row in zip(keys, shown) if row[1] is not None]
        self.assertEqual([(row.key, row.expires_at) for row in txn.scan().scanned], rows)
        self.assertEqual([(row.key, row.expires_at) for row in txn.scan(reverse=True).scanned], rows[::-1])
        end = txn.commit().timestamp + HOUR_MS * MS
        self.assertGreaterEqual(end, earliest)
        self.assertEqual(self.ends(*keys), [shown[0], fixed, end, None, 0, end])

    def test_a_watch_tells_the_end_with_the_put_and_nothing_when_it_passes(self):
        def watch(**more):
            call = self.node.data_service.Watch(pb.WatchRequest(keyspace=self.name, old_values=True, **more), timeout=90)
            self.addCleanup(call.cancel)
            next(call)
            return call
        live = watch(resolved_interval_ms=200)
        first = self.commit(put(b"a", b"1", ttl_ms=HOUR_MS)).timestamp
        second = self.commit(put(b"a", b"2", ttl_ms=1)).timestamp
        self.outlast(second + MS)
        third = self.commit(put(b"a", b"3")).timestamp
        fourth = self.commit(put(b"a", b"4", expires_at=first)).timestamp
        expected = [
            pb.Change(key=b"a", timestamp=first, value=b"1", expires_at=first + HOUR_MS * MS, old={}),
            pb.Change(key=b"a", timestamp=second, value=b"2", expires_at=second + MS, old=self.read(b"a", at=first).rows[0]),
            pb.Change(key=b"a", timestamp=third, value=b"3", old={"version": second + MS}),
            pb.Change(key=b"a", timestamp=fourth, deleted=True, old={"found": True, "value": b"3", "version": third})]
        for call in live, watch(after=1, resolved_interval_ms=200):
            changes = []
            while len(changes) < len(expected):
                changes += next(call).changes
            self.assertEqual(changes, expected)

    def test_plain_puts_take_the_default_of_their_keyspace(self):
        self.create(ttl_ms=HOUR_MS)
        listed = {item.name: item.ttl_ms for item in self.node.admin.KeyspaceList(pb.KeyspaceListRequest(), timeout=30).keyspaces}
        self.assertEqual(listed[self.name], HOUR_MS)
        assign = pb.Mutation(assign=pb.Assign(key=b"e", type=pb.MERGE_TYPE_COUNTER, value=b"1"))
        first = self.commit(put(b"a"), put(b"b", expires_at=0), put(b"c", ttl_ms=2 * HOUR_MS), add(b"d"), assign).timestamp
        self.assertEqual(self.ends(b"a", b"b", b"c", b"d", b"e"), [first + HOUR_MS * MS, 0, first + 2 * HOUR_MS * MS, 0, 0])
        for change, ttl_ms in ({"ttl_ms": 3 * HOUR_MS}, 3 * HOUR_MS), ({"retention_ms": HOUR_MS}, 3 * HOUR_MS), ({"no_ttl": True}, 0):
            self.assertEqual(self.alter(**change).ttl_ms, ttl_ms)
            txn = self.begin()
            txn.write(put(b"t"))
            self.assertEqual(txn.rows(b"t").rows[0].expires_at, ttl_ms and txn.begin + ttl_ms * MS)
            times = [txn.commit().timestamp, self.batch(put(b"u")).commit.timestamp,
                     *(self.commit(put(b"%d" % node.number), node=node).timestamp for node in self.cluster.nodes)]
            self.assertEqual(self.ends(b"t", b"u", b"1", b"2", b"3"), [ttl_ms and at + ttl_ms * MS for at in times])
        self.assertEqual(self.ends(b"a"), [first + HOUR_MS * MS])

    def test_a_repeat_is_known_whatever_the_default_has_become(self):
        shapes = [[put(b"a")], [put(b"b"), put(b"c")], [put(b"d"), put(b"x")], [put(b"e", ttl_ms=HOUR_MS)], [put(b"f", ttl_ms=HOUR_MS), put(b"y")]]
        sent = []
        for change in {"no_ttl": True}, {"ttl_ms": HOUR_MS}, {"ttl_ms": 2 * HOUR_MS}, {"no_ttl": True}:
            self.alter(**change)
            rows = self.scan()
            for mutations, first in sent:
                again = self.commit(*mutations[::-1], txn_id=first.txn_id, node=self.cluster.nodes[1])
                self.assertEqual((again.result, again.timestamp), (COMMITTED, first.timestamp))
            self.assertEqual(self.scan(), rows)
            sent += [(mutations, self.commit(*mutations)) for mutations in shapes]
        for mutations, first in sent[:len(shapes)]:
            other = put(mutations[0].put.key or mutations[0].put_expiring.key, ttl_ms=5)
            with self.assertRaises(grpc.RpcError) as refused:
                self.commit(other, *mutations[1:], txn_id=first.txn_id)
            self.assertEqual(detail(refused.exception).status, "INVALID_ARGUMENT")

    def test_a_wrong_end_is_refused_with_its_field(self):
        seconds = int(time.time())
        cases = [(pb.Mutation(put_expiring=pb.PutExpiring(key=b"a")), "", "ttl_ms or expires_at"), (put(b"a", ttl_ms=0), ".ttl_ms", "expires_at = 0"),
                 *((put(b"a", ttl_ms=ms), ".ttl_ms", "10 years") for ms in (TTL_MS_MAX + 1, 2**61, 2**64 - 1)),
                 *((put(b"a", expires_at=at), ".expires_at", "times 4096") for at in (1, *(seconds * 1000**power for power in range(4)))),
                 (put(b"a", expires_at=2**64 - 1), ".expires_at", "expires_at = 0"),
                 (put(b"", ttl_ms=1), ".key", "key"), (put(b"a", bytes(2**20 + 1), ttl_ms=1), ".value", "value")]
        for mutation, field, text in cases:
            with self.subTest(field=field, text=text):
                with self.assertRaises(Failed) as failed:
                    self.begin().write(put(b"b"), mutation)
                for error in (detail(self.node.data_service.Commit.future(self.request(put(b"b"), mutation), timeout=30)),
                              self.batch(put(b"b"), mutation).error, failed.exception.error):
                    self.assertEqual((error.status, error.field), ("INVALID_ARGUMENT", "mutations[1].put_expiring" + field))
                    self.assertIn(text, error.message)
        self.assertRaisesRegex(grpc.RpcError, "INVALID_ARGUMENT", self.commit, put(b"a"), put(b"a", ttl_ms=1))
        self.assertEqual(self.scan(), [])
        self.assertRaisesRegex(grpc.RpcError, "10 years", self.alter, ttl_ms=TTL_MS_MAX + 1)
        self.assertRaisesRegex(grpc.RpcError, "not both", self.alter, ttl_ms=1, no_ttl=True)
        self.assertRaisesRegex(grpc.RpcError, "10 years", self.create, ttl_ms=TTL_MS_MAX + 1)


class RestartTest(unittest.TestCase):
    def test_ends_and_the_default_outlive_their_node(self):
        with Cluster(1) as cluster:
            node = cluster.found().create("some", 1, replicas=1, ttl_ms=HOUR_MS).nodes[0]

            def commit(*mutations):
                return node.data_service.Commit(pb.CommitRequest(keyspace="some", mutations=mutations), timeout=30).timestamp

            def rows(at):
                return [(row.key, row.expires_at) for page in node.data_service.Scan(pb.ScanRequest(keyspace="some", at=at), timeout=30)
                        for row in page.rows]
            for end in node.kill, node.stop:  # the log is replayed; the tables are read
                written = commit(put(b"a", ttl_ms=1), put(b"b"))
                end()
                node.start()
                cluster.wait_until_whole()
                wait(lambda: serves(node))
                later = commit(put(b"b"))
                self.assertEqual(rows(written + MS - 1), [(b"a", written + MS), (b"b", written + HOUR_MS * MS)])
                self.assertEqual(rows(0), [(b"b", later + HOUR_MS * MS)])


if __name__ == "__main__":
    unittest.main()
