#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Topics, emits and consumes on real processes. LIGHTCONE_OUTBOX_ROUNDS sets how often nodes and workers are struck."""
import concurrent.futures
import json
import os
import signal
import subprocess
import sys
import threading
import time
import unittest

import grpc

from apart import ROWS, outrun, replica_of, roles
from cluster import Cluster, cli, get, wait
from stubs import pb, rpc
from topic_case import TopicCase, consume, emit, put


class OutboxTest(TopicCase):
    def test_effects_come_by_key_and_position(self):
        later = (time.time_ns() // 1000 + 3600 * 10**6) * 4096
        first = emit(b"a", b"1", headers={"to": "zoë", "empty": ""})
        done = self.commit(emit(b"z", b"5"), first, put(b"a"), emit(b"h", b"3", not_before=later))
        self.commit(emit(b"h", b"4"), emit(b"a", b"2"))
        self.commit(emit(b"a", b"never"), conditions=[pb.Condition(key=b"z", exists=True)])
        self.assertEqual(self.show()[0], pb.WaitingEffect(
            effect=first.emit, position=f"{done.timestamp:016x}0001", id=f"{done.txn_id.hex()}-1", timestamp=done.timestamp))
        for limit in range(4):
            self.assertEqual(self.payloads(limit=limit), b"12345")
            self.assertEqual(self.payloads(limit=limit, ready=True), b"15")
            self.assertEqual(self.payloads(limit=limit, start=b"b", end=b"z"), b"34")

    def test_a_repeat_in_another_order_emits_nothing(self):
        headers = [(f"h{number}", "v") for number in range(20)]
        for other in (b"b", b"z"):
            txn_id = os.urandom(16)
            first = self.commit(emit(b"a", b"1", headers=dict(headers)), emit(other, b"2"), txn_id=txn_id)
            again = self.commit(emit(other, b"2"), emit(b"a", b"1", headers=dict(headers[::-1])), txn_id=txn_id)
            self.assertEqual(again.timestamp, first.timestamp)
        self.assertEqual(self.payloads(), b"1122")

    def test_a_failed_consume_is_named_wherever_the_keys_lie(self):
        self.commit(emit(b"z", b"1"), emit(b"z", b"2"))
        gone, there = self.show()
        self.assertEqual(self.commit(consume(gone)).result, pb.COMMIT_RESULT_COMMITTED)
        for key in (b"z", b"a"):
            done = self.commit(consume(there), put(key), emit(b"z"), consume(gone), conditions=[pb.Condition(key=key, absent=True)])
            told = self.node().data_service.TxnStatus(pb.TxnStatusRequest(keyspace=self.name, txn_id=done.txn_id, key=key), timeout=30)
            for answer in (done, told):
                self.assertEqual((answer.result, answer.failed_condition), (pb.COMMIT_RESULT_CONDITION_FAILED, 4))
        self.assertEqual(self.show(), [there])

    def test_a_transaction_numbers_the_emits_of_all_its_writes(self):
        writes = [emit(b"z", b"1"), put(b"a"), emit(b"z", b"1"), pb.Mutation(delete=pb.Delete(key=b"z")), emit(b"z", b"2")]
        for end in ({"rollback": pb.TransactRollback()}, {"commit": pb.TransactCommit()}):
            requests = [{"begin": pb.TransactBegin(keyspace=self.name)}, *({"write": {"mutations": [one]}} for one in writes), end]
            list(self.node().data_service.Transact((pb.TransactRequest(**request) for request in requests), timeout=30))
        self.assertEqual([(it.effect.payload, it.id[-2:]) for it in self.show()], [(b"1", "-0"), (b"1", "-1"), (b"2", "-2")])

    def test_the_largest_effects_reach_a_stock_client(self):
        effects = [emit(bytes([97 + number]) + bytes(4095), os.urandom(256 << 10), headers={"h": "x" * 8191}) for number in range(26)]
        for effect in effects:
            self.commit(effect)
        shown = self.show()
        self.assertTrue([waiting.effect for waiting in shown] == [effect.emit for effect in effects])
        with grpc.insecure_channel(self.node().rpc) as stock:
            self.assertTrue(rpc.OutboxStub(stock).Show(pb.OutboxShowRequest(keyspace=self.name, topic="mail"), timeout=30).resume)
        self.commit(*map(consume, shown))
        self.assertEqual(self.show(), [])

    def test_refusals_name_their_cause(self):
        some = consume(pb.WaitingEffect(effect={"key": b"a"}, position="1" * 20))
        for text, *mutations in (
                ("no such topic", emit(b"a", topic="post")), ("no such topic", emit(b"a", topic="")), ("key", emit(b"")),
                ("at most 262144", emit(b"a", bytes(262145))), ("at most 8192", emit(b"a", headers={"h": "x" * 8192})),
                ("128", emit(b"a", headers={str(number): "" for number in range(129)})), ("NUL", emit(b"a", headers={"h": "\0"})),
                ("times 4096", emit(b"a", not_before=time.time_ns())), ("consume it once", some, some),
                ("20 hex digits", consume(pb.WaitingEffect(effect={"key": b"a"}, position="g" * 20)))):
            with self.assertRaisesRegex(grpc.RpcError, text):
                self.commit(put(b"a"), *mutations)
        self.assertIsNone(get(self.node(), self.name, b"a"))
        for text, more in (("no such topic", {"topic": "post"}), ("1 to 10000", {"limit": 10001}), ("no answer", {"resume": b"x"}),
                           ("4096", {"resume": bytes(5000)}), ("before its end", {"start": b"b", "end": b"a"})):
            with self.assertRaisesRegex(grpc.RpcError, text):
                self.show(**more)
        for number in range(63):
            self.node().admin.TopicCreate(pb.TopicCreateRequest(keyspace=self.name, name=f"{number:063}"), timeout=30)
        for text, name in (("already", "mail"), ("only a-z", "Mail"), ("between 1 and 63", "x" * 64), ("at most 64", "more")):
            self.assertIn(text, self.cli("outbox", "topics", "create", self.name, name, check=False).stderr)

    def test_the_command_is_a_work_queue(self):
        self.assertRegex(self.cli("outbox", "topics", "list", self.name).stdout, rf"^KEYSPACE +TOPIC .*\n{self.name} +mail +0 +0 B +- +0 +0 +-\n$")
        self.cli("txn", "run", self.name, "-", stdin="emit mail z 'thank you' to=a=b\nput a paid\nemit mail z second\n")
        shown = json.loads(self.cli("outbox", "show", self.name, "mail", "--limit", "1", "--format", "json").stdout)
        effect, = shown["effects"]
        self.assertEqual((effect["payload"], effect["headers"], shown["more"]), ("thank you", {"to": "a=b"}, True))
        script = f"consume mail z {effect['position']}\nincr count\n"
        self.cli("txn", "run", self.name, "-", stdin=script)
        again = self.cli("txn", "run", self.name, "-", stdin=script, check=False)
        self.assertEqual((again.returncode, get(self.node(), self.name, b"count")), (1, b"1"))
        self.assertRegex(again.stderr, "(?s)key 'z'.*changed: the outbox message to consume is missing\n")
        self.assertRegex(self.cli("outbox", "show", self.name, "mail").stdout, r"PAYLOAD\nz +[0-9a-f]{20} .* second\n$")
        self.assertIn("KEYSPACE TOPIC", self.cli("help", "outbox", "topics", "create").stdout)
        complete = "COMP_WORDS=(lightcone outbox topics ''); COMP_CWORD=3; _lightcone; echo ${COMPREPLY[*]}"
        self.assertEqual(subprocess.check_output(["bash", "-c", self.cli("completion", "bash").stdout + complete]), b"create list alter delete\n")

    def test_a_list_without_counts_is_a_partial_result(self):
        with Cluster() as cluster:
            cluster.found().create("shop", 6, 1)
            cluster.nodes[0].admin.TopicCreate(pb.TopicCreateRequest(keyspace="shop", name="mail"), timeout=30)
            cluster.nodes[2].kill()
            listed = cli("outbox", "topics", "list", "--quiet", "--timeout", "3s", "--format", "json", address=cluster.nodes[0].rpc, check=False)
        topic, = json.loads(listed.stdout)["topics"]
        self.assertEqual((listed.returncode, topic["name"], "not_counted" in topic, "effects" in topic), (4, "mail", True, False))
        self.assertIn("cannot count the messages of topic mail in shop", listed.stderr)

    def test_a_replica_that_returns_by_a_snapshot_has_the_effects(self):
        with Cluster() as self.cluster:
            self.name = "bench"
            self.cluster.found().create("bench", 1)
            self.cli("outbox", "topics", "create", "bench", "mail")
            self.commit(emit(b"a", b"gone"), emit(b"b", b"kept "))
            leader, follower = roles(self.cluster)
            change = pb.CommitRequest(keyspace="bench", mutations=[consume(self.show()[0]), emit(b"c", b"new")])
            outrun(self.cluster, leader, follower, 1000)
            leader.data_service.Commit(change, timeout=30)
            follower.start()
            wait(lambda: replica_of(self.cluster, follower).get("applied", 0) > ROWS, 120, "the replica's return")
            wait(lambda: "replica.snapshot.installed shard=16" in follower.log_text())
            self.cluster.wait_until_whole()
            to = str(replica_of(self.cluster, follower)["node"])
            wait(lambda: self.cli("shard", "transfer", "16", "--to", to, check=False).returncode == 0, what="a transfer")
            self.assertEqual(self.payloads(), b"kept new")

    def produce(self, key, stop):
        count = 0
        while not stop.wait(0.02):
            txn_id, end = os.urandom(16), time.monotonic() + 60
            while True:
                try:
                    self.commit(put(b"ordered/" + key), emit(key, b"%d " % count), txn_id=txn_id, timeout=1)
                    break
                except (grpc.RpcError, ValueError):  # ValueError: the channel went with its node
                    self.assertLess(time.monotonic(), end)
                    time.sleep(0.02)
            count += 1
        return count

    def test_work_is_done_once_while_nodes_and_workers_die(self):
        keys, stop = [b"a", b"i", b"x", b"y"], threading.Event()
        self.alter(visibility_ms=1000)
        workers = [self.example("work_queue.py", "mail") for _ in range(3)]

        def total(node):
            return int(get(node, self.name, b"total", timeout=30) or 0)

        def progress(node, or_until=lambda: False):
            goal = total(node) + 40
            wait(lambda: total(node) > goal or or_until(), 60, "more work")

        with concurrent.futures.ThreadPoolExecutor(len(keys)) as pool:
            producers = [pool.submit(self.produce, key, stop) for key in keys]
            try:
                for turn in range(int(os.environ.get("LIGHTCONE_OUTBOX_ROUNDS", 4))):
                    victim, other = self.cluster.nodes[turn % 3], self.cluster.nodes[turn % 3 - 1]
                    strike, heal = (victim.pause, victim.resume) if turn % 4 == 3 else (victim.kill, victim.start)
                    progress(other)
                    workers.pop(0).kill()
                    workers[0].send_signal(signal.SIGSTOP)
                    strike()
                    workers.append(self.example("work_queue.py", "mail"))
                    progress(other)
                    workers[0].send_signal(signal.SIGCONT)
                    heal()
                    self.cluster.wait_until_whole()
            finally:
                stop.set()
        counts = [producer.result() for producer in producers]
        while self.show():  # On a busy machine, the producers have left a long backlog.
            progress(other, or_until=lambda: not self.show())
            self.assertLessEqual(total(other), sum(counts))
        self.assertEqual(total(other), sum(counts))
        for key, count in zip(keys, counts):
            self.assertEqual([int(word) for word in get(other, self.name, b"done/" + key).split()], list(range(count)))
        print(f"{sum(counts)} effects", file=sys.stderr)


if __name__ == "__main__":
    unittest.main()
