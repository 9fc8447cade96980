#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Subscribe by a stock client, failures, and what an operator sees and does about them."""
import json
import os
import time
import unittest

import grpc

from cluster import wait
from consumer import Consumer
from topic_case import TopicCase, consume, emit, put


class SubscribeTest(TopicCase):
    def outbox(self, verb, *words, **more):
        return self.cli("outbox", *verb.split(), self.name, "mail", *words, **more)

    def tally(self):
        return json.loads(self.cli("outbox", "topics", "list", self.name, "--format", "json").stdout)["topics"][0]

    def test_a_backlog_comes_in_order_and_is_gone_when_the_consumer_has_left(self):
        keys = [b"%c%d" % (b"aaaiz"[number % 5], number) for number in range(8000)]
        for payload in (b"1", b"2"):
            self.commit(*(emit(key, payload) for key in keys))
        self.assertEqual([self.tally()[name] for name in ("effects", "keys_ready", "consumers")], [16000, 8000, 0])
        consumer, got = Consumer(self), dict.fromkeys(keys, b"")
        for delivery in consumer.take(16000, done=True):
            got[delivery.effect.key] += delivery.effect.payload
        self.assertEqual((set(got.values()), consumer.leave(), self.show()), ({b"12"}, [], []))

    def test_bytes_bound_what_is_out_and_messages_fit_a_stock_client(self):
        for number in range(60):
            self.commit(emit(b"%c%d" % (b"aiz"[number % 3], number), os.urandom(256 << 10)))
        small = Consumer(self, room_bytes=1 << 20)
        small.take(4)
        time.sleep(1)
        self.assertLess(self.tally()["keys_sent"], 12)
        small.call.cancel()
        large = Consumer(self, room_bytes=16 << 20)
        wait(lambda: self.tally()["keys_sent"] == 60)
        self.assertEqual(len({delivery.id for delivery in large.take(60)}), 60)

    def test_dead_letters_are_told_and_go_back(self):
        self.assertIn("refusals-max 2, visibility 30", self.outbox("topics alter", "--refusals-max", 2).stdout)
        self.commit(emit(b"z", b"other"), emit(b"a", b"bad"), emit(b"a", b"good"))
        self.outbox("skip", "z", self.show()[2].position)
        consumer = Consumer(self)
        first, second = consumer.take(2, refused="x" + "ü" * 200)
        self.assertEqual(second.tries, first.tries + 1)
        good, = consumer.take(done=True)
        letter, = json.loads(self.outbox("dead list", "--format", "json").stdout)["effects"]
        self.assertEqual((letter["payload"], letter["reason"], self.tally()["dead"]), ("bad", "x" + "ü" * 127, 1))
        self.assertRegex(self.outbox("dead list").stdout, r"DEAD SINCE +PAYLOAD +REASON\na .* bad +xü")
        wait(lambda: "dead letter" in self.cli("cluster", "status").stdout, 60, "a notice of the dead letter")
        self.assertEqual(self.outbox("dead back", "a").stdout, "1 requeued\n")
        again, = consumer.take(done=True)
        self.assertEqual((again.id, again.effect, again.position > good.position), (first.id, first.effect, True))
        self.assertIn("no such dead letter", self.outbox("dead back", "a", first.position, check=False).stderr)

    def test_many_dead_letters_go_back_in_their_order(self):
        self.alter(refusals_max=1)
        self.commit(*(emit(key, b"%d" % number) for key in (b"a", b"ab", b"z") for number in range(150)))
        consumer = Consumer(self)
        consumer.take(450, refused="")
        consumer.leave()
        for words in ([], [""], ["a", "--all"]):
            self.assertEqual(self.outbox("dead drop", *words, check=False).returncode, 2)
        self.assertEqual(self.outbox("dead drop", "a").stdout, "150 dropped\n")
        self.assertEqual(self.outbox("dead back", "--all").stdout, "300 requeued\n")
        self.assertEqual([int(it.effect.payload) for it in self.show()], 2 * list(range(150)))

    def test_the_list_tells_why_keys_wait(self):
        self.commit(emit(b"a", b"1"), emit(b"a", b"2"), emit(b"z", not_before=(time.time_ns() // 1000 + 10**10) * 4096))
        consumer = Consumer(self)
        parked, = consumer.take(later_ms=10**7, reason="mailbox full")
        self.outbox("pause")
        self.commit(emit(b"i", b"3"))
        wait(lambda: " 1  paused, 1 ready, 1 not due, 1 parked: mailbox full" in self.cli("outbox", "topics", "list", self.name).stdout)
        self.assertEqual(self.show(ready=True), [])
        self.assertEqual(self.outbox("skip", "a", parked.position).stdout, "1 skipped\n")
        self.assertIn("no such outbox message", self.outbox("skip", "a", parked.position, check=False).stderr)
        wait(lambda: f"Outbox messages of keyspace {self.name} were discarded: 1." in self.cli("report").stdout)
        self.outbox("resume")
        self.assertEqual({it.effect.payload for it in consumer.take(2)}, {b"2", b"3"})

    def test_a_full_shard_refuses_emits_but_lets_a_pipeline_drain(self):
        def is_full():
            try:
                self.commit(emit(b"z", os.urandom(20000)))
                return False
            except grpc.RpcError as error:
                self.assertEqual(error.code(), grpc.StatusCode.RESOURCE_EXHAUSTED)
                return True
        self.outbox("topics alter", "--bytes-max", "100k")
        self.commit(emit(b"a"))
        wait(is_full, 120, "a full shard")
        with self.assertRaisesRegex(grpc.RpcError, "(?s)RESOURCE_EXHAUSTED.*bytes_max"):
            self.commit(put(b"a"), emit(b"z"))
        for waiting in self.show()[:2]:
            self.commit(put(b"z"), consume(waiting), emit(b"z"))
        Consumer(self).take(len(self.show()), done=True)
        wait(lambda: not is_full())

    def test_refusals_name_their_cause(self):
        some = {"key": b"a", "position": "1" * 20}
        for text, more in (
                ("no such topic", {"topic": "post"}), ("at most 4096", {"room": 4097}),
                ("none of done", {"answers": [{"effect": some, "done": False}]}), ("key has 0", {"answers": [{"done": True}]}),
                ("20 hex", {"answers": [{"effect": {"key": b"a"}, "done": True}]}),
                ("its topic is not", {"answers": [{"effect": {**some, "topic": "post"}, "done": True}]}),
                ("at most 10000", {"answers": [{"effect": some, "done": True}] * 10001})):
            with self.assertRaisesRegex(grpc.RpcError, text):
                Consumer(self, **more).take()
        self.assertIn("100 ms to 12 h", self.outbox("topics alter", "--visibility", "1ms", check=False).stderr)
        self.assertEqual([self.outbox("topics alter", "--visibility", it, check=False).returncode for it in ("0s", "50d")], [1, 2])
        self.assertIn("20 hex", self.outbox("skip", "a", "7", check=False).stderr)

    def test_a_node_that_stops_or_is_cut_off_sends_its_consumers_on(self):
        node = self.node()
        self.alter(visibility_ms=1234)
        for text, strike in (("stopping", lambda: self.assertEqual(node.stop(), 0)), ("do not answer", lambda: self.cut_off(node))):
            consumer = Consumer(self, node)
            self.assertEqual(next(consumer.call).visibility_ms, 1234)
            strike()
            with self.assertRaisesRegex(grpc.RpcError, "(?s)UNAVAILABLE.*" + text):
                consumer.take()
            if not node.alive:
                node.start()
                self.cluster.wait_until_whole()


if __name__ == "__main__":
    unittest.main()
