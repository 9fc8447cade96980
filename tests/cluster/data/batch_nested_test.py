# SPDX-License-Identifier: Apache-2.0
"""Scans, transactions and large replies on a Batch stream."""
import contextlib
import os
import random
import unittest

import grpc

from batch_stream import BatchStream
from cluster import Cluster, get, put, wait
from scrape import series
from secure import SecureCluster
from stubs import pb, rpc

MIB = 1 << 20
BEGIN = {"begin": {"keyspace": "t"}}
COMMIT = {"commit": {}}


def step(number, *requests, **more):
    return {"transact": {"id": number, "requests": requests}, **more}


def read(*keys, **more):
    return {"get": {"keys": keys, **more}}


def write(key, value=b"v"):
    return {"write": {"mutations": [{"put": {"key": key, "value": value}}]}}


def lock(key):
    return read(key, for_update=True)


def kinds(reply):
    """Names each response, or its error."""
    if reply.HasField("error"):
        return [reply.error.status]
    return [it.error.status or it.WhichOneof("response") for it in reply.transact.responses]


class Case(unittest.TestCase):
    def open(self, stub=None):
        return self.enterContext(contextlib.closing(BatchStream(stub or self.node.data_service)))


class NestedTest(Case):
    @classmethod
    def setUpClass(cls):
        cls.node = cls.enterClassContext(Cluster(1)).found().create("t", shards=2, splits=[b"m"], replicas=1).nodes[0]

    def setUp(self):
        self.stream, self.key = self.open(), b"k" + os.urandom(8)

    def ask(self, *arguments, **more):
        return kinds(self.stream.ask(step(*arguments, **more)))

    def blocked_commit(self):
        """Starts transaction 1, which waits for the lock of the idle transaction 2. Returns its tag."""
        self.assertEqual(self.ask(1, BEGIN), ["begun"])
        self.assertEqual(self.ask(2, BEGIN, lock(self.key)), ["begun", "rows"])
        tag, = self.stream.send(step(1, lock(self.key), write(self.key), COMMIT))
        return tag

    def test_transactions_on_one_stream_are_isolated(self):
        for number in (1, 2):
            reply = self.stream.ask(step(number, BEGIN, read(self.key), write(self.key, b"%d" % number), read(self.key)))
            self.assertEqual([it.rows.rows[0].value for it in reply.transact.responses[1::2]], [b"", b"%d" % number])
        self.assertEqual(self.ask(2, write(b"z"), COMMIT), ["written", "committed"])
        error = self.stream.ask(step(1, COMMIT)).transact.responses[0].error
        self.assertEqual((error.status, bool(error.retry), get(self.node, "t", self.key)), ("ABORTED_RETRY", True, b"2"))
        self.assertEqual([self.ask(number, COMMIT) for number in (1, 2, 3)], [["UNAVAILABLE"]] * 3)

    def test_an_error_skips_the_rest_of_its_item(self):
        self.assertEqual(self.ask(1, BEGIN, write(self.key), write(b""), COMMIT), ["begun", "written", "INVALID_ARGUMENT"])
        self.assertEqual([self.ask(1, COMMIT), self.ask(0, BEGIN)], [["UNAVAILABLE"], ["INVALID_ARGUMENT"]])
        self.assertIsNone(get(self.node, "t", self.key))

    def test_a_refused_item_ends_its_transaction(self):
        self.ask(1, BEGIN, write(self.key))
        request = pb.BatchRequest(items=[step(1, tag=99)])
        request.items[0].transact.MergeFromString(b"\x10\x01")  # `requests` with the wrong wire type
        self.stream.send_raw(request)
        self.assertEqual([kinds(self.stream.reply(99)), self.ask(1, COMMIT)], [["INVALID_ARGUMENT"], ["UNAVAILABLE"]])

    def test_a_reply_is_bounded(self):
        self.assertEqual(self.ask(1, BEGIN, *[write(self.key)] * 70, COMMIT), ["begun"] + ["written"] * 63)
        self.assertEqual(self.ask(1, write(self.key, bytes(MIB)), read(self.key), COMMIT), ["written", "rows"])
        self.assertIsNone(get(self.node, "t", self.key))
        self.assertEqual(self.ask(1, COMMIT), ["committed"])

    def test_a_lock_wait_delays_no_other_item(self):
        tag = self.blocked_commit()
        self.assertEqual(self.ask(3, BEGIN, write(b"other"), COMMIT), ["begun", "written", "committed"])
        self.assertNotIn(tag, self.stream.replies)
        self.assertEqual(self.ask(2), [])
        self.assertEqual(kinds(self.stream.reply(tag)), ["rows", "written", "committed"])

    def test_an_abandoned_commit_is_in_doubt(self):
        tag, _ = self.stream.send(step(1, BEGIN, write(self.key), write(b"z"), COMMIT), step(1))
        self.assertEqual(self.stream.reply(tag).error.action, pb.ACTION_RESOLVE)

    def test_a_second_item_in_flight_ends_the_transaction(self):
        tag = self.blocked_commit()
        self.assertEqual([self.ask(1, write(b"late")), kinds(self.stream.reply(tag))], [["INVALID_ARGUMENT"], ["CANCELLED"]])

    def test_a_half_close_ends_only_idle_transactions(self):
        tag = self.blocked_commit()
        self.stream.half_close()
        self.assertEqual(kinds(self.stream.reply(tag)), ["rows", "written", "committed"])
        self.assertEqual(list(self.stream.responses), [])

    def test_an_idle_transaction_expires(self):
        self.ask(1, BEGIN, timeout_ms=1)
        with contextlib.suppress(AssertionError):
            wait(lambda: self.ask(1, write(self.key)) != ["written"], 15)
        self.assertEqual(self.ask(1, write(self.key)), ["UNAVAILABLE"])

    def test_a_scan_returns_its_first_page(self):
        keys = [self.key + b"%d" % i for i in range(5)]
        for size in (1, 100000):  # A worker thread encodes large pages.
            for key in keys:
                put(self.node, "t", key, bytes(size))
            request = {"keyspace": "t", "start": self.key, "end": self.key + b"z", "page_rows": 3, "one_snapshot": True}
            first = self.stream.ask({"scan": request}).scan
            put(self.node, "t", keys[4], b"later")
            rest = self.stream.ask({"scan": {**request, "cursor": first.cursor}}).scan
            self.assertEqual([(row.key, len(row.value)) for row in (*first.rows, *rest.rows)], [(key, size) for key in keys])
            self.assertEqual((first.more, rest.more), (True, False))
        self.assertEqual(self.stream.ask({"scan": {"keyspace": "missing"}}).error.status, "NOT_FOUND")

    def test_large_replies_arrive_in_parts(self):
        put(self.node, "t", self.key, value := os.urandom(MIB))
        large = self.stream.send(*[{"read": {"keyspace": "t", "keys": [self.key] * 3}, "accepts_parts": True}] * 8)
        self.stream.reply(large[0])
        self.assertLess(self.stream.largest_message, MIB)
        small, = self.stream.send({"read": {"keyspace": "t", "keys": [b"small"]}})
        self.stream.half_close()
        self.assertTrue(all([row.value for row in self.stream.reply(tag).read.rows] == [value] * 3 for tag in large))
        self.assertFalse(self.stream.reply(small).read.rows[0].found)

    def test_a_small_reply_overtakes_a_large_one(self):
        self.ask(1, BEGIN, write(self.key, bytes(MIB)))
        large, small = self.stream.send(step(1, read(self.key)), step(2, BEGIN))
        self.stream.reply(large)
        self.assertEqual(list(self.stream.replies)[-2:], [small, large])

    def test_a_long_item_takes_several_turns(self):
        long, short = self.stream.send(step(1, BEGIN, *[write(self.key, bytes(100000))] * 9), step(2))
        self.assertEqual(kinds(self.stream.reply(long)), ["begun"] + ["written"] * 9)
        self.assertEqual(list(self.stream.replies), [short, long])

    def test_many_scans_take_several_turns(self):
        scans = [{"scan": {"keyspace": "missing"}}] * 200  # Each fails as soon as it starts.
        *tags, short = self.stream.send(*scans, step(1))
        self.stream.half_close()
        self.assertEqual({self.stream.reply(tag).error.status for tag in tags}, {"NOT_FOUND"})
        self.assertEqual(list(self.stream.replies)[:100].count(short), 1)

    def test_an_item_that_never_got_its_turn_fails(self):
        _, waiting, _ = self.stream.send(step(1, BEGIN, write(self.key, bytes(MIB))), step(2, BEGIN), step(2))
        self.assertEqual(kinds(self.stream.reply(waiting)), ["CANCELLED"])


class MemoryTest(Case):
    """The pools of requests and replies hold 24 MiB each."""

    def setUp(self):
        self.node = self.enterContext(Cluster(1, "  memory_mb: 512", http=True)).found().create("t", 1, 1).nodes[0]

    def test_a_write_can_take_most_of_the_pool(self):
        mutations = [{"put": {"key": b"%d" % i, "value": bytes(MIB)}} for i in range(15)]
        self.assertEqual(kinds(self.open().ask(step(1, BEGIN, {"write": {"mutations": mutations}}))), ["begun", "written"])

    def wait_for_replies(self, count):
        names = ('rpc_requests_total{method="Data.Read"', 'rpc_requests_total{method="Data.Scan"')
        wait(lambda: sum(value for name, value in series(self.node).items() if name.startswith(names)) >= count)

    def check_unread(self, *items):
        put(self.node, "t", b"large", bytes(MIB))
        put(self.node, "t", b"small", bytes(3800))
        # Without probing, the window stays small, so unread replies remain on the node.
        stub = rpc.DataStub(self.enterContext(grpc.insecure_channel(self.node.rpc, [("grpc.http2.bdp_probe", 0)])))
        self.open(stub).send(*[{"read": {"keyspace": "t", "keys": [b"large"]}, "accepts_parts": True}] * 30)
        self.wait_for_replies(30)
        stream = self.open(stub)
        tags = stream.send(*items * 2000)
        self.wait_for_replies(2030)
        excess = max(0, sum(stream.reply(tag).ByteSize() for tag in tags) - 4 * MIB)
        self.assertEqual(excess, 0)

    def test_small_scans_do_not_add_up_beyond_the_pool(self):
        self.check_unread({"scan": {"keyspace": "t", "start": b"small"}})

    def test_small_reads_do_not_add_up_beyond_the_pool(self):
        self.check_unread({"read": {"keyspace": "t", "keys": [b"small"]}, "accepts_parts": True}, step(1))


class GrantTest(Case):
    def test_each_item_needs_its_own_grants(self):
        cluster = self.enterContext(SecureCluster(1)).found().create("t", 1, 1)
        self.node = cluster.nodes[0]
        grants = [self.node.admin.GrantAdd(pb.GrantAddRequest(user="app", role=pb.ROLE_WRITER, keyspace="t", prefix=prefix), timeout=30).grant
                  for prefix in (b"a", b"b")]
        stream = self.open(rpc.DataStub(self.enterContext(cluster.channel(cluster.pki.client("app")))))
        wait(lambda: stream.ask({"scan": {"keyspace": "t", "start": b"b", "end": b"c"}}).HasField("scan"))
        self.assertEqual(kinds(stream.ask({"scan": {"keyspace": "t"}})), ["PERMISSION_DENIED"])
        self.assertEqual(kinds(stream.ask(step(1, BEGIN, read(b"c")))), ["begun", "PERMISSION_DENIED"])
        for number, key in ((2, b"a"), (3, b"b")):
            self.assertEqual(kinds(stream.ask(step(number, BEGIN, write(key)))), ["begun", "written"])
        self.node.admin.GrantRemove(pb.GrantRemoveRequest(user="app", id=grants[0].id), timeout=30)
        wait(lambda: stream.ask({"read": {"keyspace": "t", "keys": [b"a"]}}).HasField("error"))
        self.assertIn(kinds(stream.ask(step(2, COMMIT))), (["PERMISSION_DENIED"], ["UNAVAILABLE"]))
        self.assertEqual(kinds(stream.ask(step(3, COMMIT))), ["committed"])
        self.assertEqual([get(self.node, "t", key) for key in (b"a", b"b")], [None, b"v"])


class StopTest(Case):
    def setUp(self):
        self.node = self.enterContext(Cluster(1)).found().create("t", shards=2, splits=[b"m"], replicas=1).nodes[0]

    def test_random_items_get_one_reply_and_leak_nothing(self):
        rng = random.Random(1)
        put(self.node, "t", b"large", bytes(200000))
        requests = [BEGIN, COMMIT, {}, {"rollback": {}}, read(b"large"), lock(b"hot"), write(b"hot"), write(b"z"), {"scan": {"limit": 2}}]
        for _ in range(40):
            stream, tags = self.open(), []
            for _ in range(10):
                tags += stream.send(*(step(rng.randrange(12), *[BEGIN] * rng.randrange(2), *rng.choices(requests, k=rng.randrange(4)))
                                      for _ in range(5)),
                                    {"scan": {"keyspace": "t", "start": b"large", "page_rows": 1}})
                if rng.random() < 0.5:
                    stream.reply(tags[-1])
            if rng.random() < 0.5:
                stream.half_close()
                for tag in tags:
                    stream.reply(tag)
            else:
                stream.reply(stream.send(*[{"scan": {"keyspace": "t", "end": b"a"}}] * 500)[0])
            stream.close()
        self.node.process.terminate()  # It waits for all calls, and asserts that the pools are empty.
        self.assertEqual(self.node.process.wait(60), 0)

    def test_a_node_stops_with_open_transactions(self):
        stream = self.open()
        stream.ask(step(1, BEGIN, lock(b"k"), write(b"k")))
        self.node.process.terminate()
        with self.assertRaises(grpc.RpcError) as caught:
            next(stream.responses)
        self.assertEqual((caught.exception.details(), self.node.process.wait(60)), ("the node is stopping", 0))
