# SPDX-License-Identifier: Apache-2.0
"""When calls share a Batch stream, how such a stream ends, and how clients spread over nodes."""
import collections
import os

import grpc

from case import BATCHED, LIBRARIES, MIB, add, for_clients, put
from cluster import wait
from relay import Message
from stubs import pb


def methods(relay):
    return {message.method for message in relay.messages} - {"Hello", "Check", "MapGet"}


def transfer(ask):
    ask("get", key=b"a")
    ask("write", mutations=[add(b"a", -1), add(b"x")])


class Batched:
    def test_all_short_calls_share_streams(self):
        db = self.connect(relay := self.relay())
        db.commit(put(b"b", b"v"))
        db.transact(transfer)
        self.assertEqual([db.get(b"x"), db.scan(b"b", limit=10)], [b"1", [(b"b", b"v")]])
        self.assertEqual(methods(relay), {"Batch"})
        db.finish()

    def test_large_values_make_no_large_messages(self):
        db, value = self.connect(relay := self.relay()), os.urandom(MIB)
        db.commit(put(b"a", value))
        values = [db.get(b"a"), db.scan(b"a", limit=1)[0][1], db.transact(lambda ask: ask("get", key=b"a")["row"]["value"])[0]]
        self.assertTrue(values == [value] * 3)
        self.assertLess(max(message.body.ByteSize() for message in relay.messages if message.method == "Batch"), MIB / 2)

    def test_an_oversized_write_stays_off_the_shared_stream(self):
        def body(ask):
            ask("get", key=b"a")
            ask("write", mutations=[put(b"a", bytes(18 * MIB))])
        self.fails("INVALID_ARGUMENT", self.connect(relay := self.relay()).transact, body)
        self.assertLess(max(message.body.ByteSize() for message in relay.messages if message.method == "Batch"), 17 * MIB)

    def test_requests_without_a_response_are_sent_again(self):
        def truncate(message):
            for item in message.items("transact"):
                del item.requests[1:]
            message.forward()
        self.assertEqual(self.connect(self.relay(truncate)).transact(transfer)[1], 1)
        self.assertEqual(self.stored.rows(), {b"a": b"-1", b"x": b"1"})

    def test_a_transaction_without_a_commit_releases_its_locks(self):
        holder, other = self.connect(timeout_ms=600000), self.connect(timeout_ms=30000)
        for end in ("return", "raise"):
            holder("transact")
            holder("get", key=b"a", for_update=True)
            holder(end)
            self.assertIsNone(other.transact(lambda ask: ask("get", key=b"a", for_update=True)["row"])[0])

    def test_an_idle_transaction_runs_again_if_its_stream_ends(self):
        def body(ask):
            ask("write", mutations=[add(b"b")])
            ask("get", key=b"a")
            if not ended:
                ended.append(next(it.call for it in relay.messages if it.items("transact")))
                detail = pb.ErrorDetail(status="UNAVAILABLE", action="ACTION_NEXT_NODE", retryable=True).SerializeToString()
                ended[0].end(grpc.StatusCode.UNAVAILABLE, trailers=[("lightcone-error-bin", detail)])
            ask("write", mutations=[add(b"x")])
        ended, relay = [], self.relay()
        self.assertEqual(self.connect(relay).transact(body)[1], 2)
        self.assertEqual(self.stored.rows(), {b"b": b"1", b"x": b"1"})

    def test_a_node_that_rejects_items_gets_separate_calls(self):
        def downgrade(message):
            if message.method == "Batch" and message.is_request:
                for item in message.body.items:
                    item.ClearField("scan")
                    item.ClearField("transact")
            message.forward()
        self.connect(self.relay(downgrade)).transact(transfer)
        self.assertEqual(self.connect(self.relay(downgrade)).scan(limit=5), [(b"a", b"-1"), (b"x", b"1")])


class Automatic:
    """Not for liblightcone, which always batches reads and commits, and sends them to leaders."""

    def test_a_burst_shares_messages_on_streams_that_nginx_accepts(self):
        self.connect(relay := self.relay())("burst", prefix=b"k", count=2000, value=bytes(1000))
        self.assertEqual(len(self.stored.rows()), 2000)
        self.assertLess(sum(bool(message.commits()) for message in relay.messages), 1500)
        sent = collections.Counter()
        for message in relay.messages:
            sent[message.call] += message.body.ByteSize() if message.commits() else 0
        self.assertLess(max(sent.values()), 1000000)

    def test_batching_can_be_turned_off(self):
        self.connect(relay := self.relay(), wrapper=["env", "LIGHTCONE_BATCH=never"])("burst", prefix=b"k", count=200, value=b"")
        self.assertEqual(methods(relay), {"Commit"})
        self.assertIn("LIGHTCONE_BATCH", self.fails("INVALID_ARGUMENT", self.connect, wrapper=["env", "LIGHTCONE_BATCH=no"]).message)

    def test_clients_spread_within_the_first_region(self):
        def elsewhere(message):
            if message.method == "Hello" and not message.is_request:
                message.body.region = "far"
            message.forward()

        def is_used(relay):
            return any(map(Message.commits, relay.messages))

        def has_spread():
            others = [self.standby(relay.address) for relay in (far, far, far, near, near, near)]
            db("connect", url=self.url(self.relay(), *others), timeout_ms=120000)
            db.get(b"k")
            for other in others:
                other.open()
            for _ in range(10):
                db("burst", prefix=b"k", count=300, value=b"")
            db("disconnect")
            return is_used(near)
        near, far, db = self.relay(), self.relay(elsewhere), self.start()
        wait(has_spread, 300, "a move to another node")
        self.assertFalse(is_used(far))


for_clients(globals(), Batched, BATCHED)
for_clients(globals(), Automatic, LIBRARIES[1:])
