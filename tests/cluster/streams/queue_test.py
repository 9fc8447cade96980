# SPDX-License-Identifier: Apache-2.0
"""Delivery limits, durable retries, confirmed answers and topic deletion, through a stock client."""
import json
import os
import subprocess
from concurrent.futures import ThreadPoolExecutor

import grpc

from cluster import ROOT, wait
from consumer import Consumer
from stubs import pb, rpc
from topic_case import TopicCase, consume, emit, put
from transaction import Failed, Transaction


class QueueTest(TopicCase):
    def topics(self, verb, *words, **more):
        return self.cli("outbox", "topics", verb, self.name, *words, **more)

    def tallies(self):
        return {it["name"]: it for it in json.loads(self.topics("list", "--format", "json").stdout)["topics"]}

    def confirm(self, delivery, **outcome):
        """Answers on a new stream, which breaks after the confirmation."""
        consumer = Consumer(self, confirm=True, answers=[pb.Answer(effect=consume(delivery).consume, tries=delivery.tries, **outcome)])
        self.assertTrue(next(it for it in consumer.call if it.confirmed == 1).confirms)
        consumer.call.cancel()

    # Regression: a job that crashed its worker blocked the jobs prefetched with it.
    def test_only_the_job_that_crashes_its_worker_is_dead_lettered(self):
        self.assertIn("deliveries-max 2", self.topics("alter", "mail", "--deliveries-max", 2).stdout)
        self.commit(emit(b"a", b"poison"), *(emit(bytes([key])) for key in b"bcijxy"))
        consumer = Consumer(self)
        consumer.take(7)
        consumer.call.cancel()
        consumer, done = Consumer(self), set()
        while len(done) < 7:
            job, = consumer.take()
            done.add(job.id)
            if job.effect.payload:
                consumer.call.cancel()
                consumer = Consumer(self)
            else:
                consumer.requests.put(pb.SubscribeRequest(answers=[pb.Answer(effect=consume(job).consume, done=True)]))
        wait(lambda: not self.show())
        self.assertEqual([(it.effect.key, it.reason) for it in self.show(dead=True)],
                         [(b"a", "delivery limit of 2 reached: the consumer disconnected without acknowledging")])
        self.cli("outbox", "dead", "back", self.name, "mail", "a")
        self.assertEqual(consumer.take()[0].tries, 1)

    def test_a_delivery_that_was_not_read_does_not_count(self):
        self.alter(deliveries_max=1)
        self.commit(emit(b"a"))
        consumer = Consumer(self)
        consumer.take()
        consumer.requests.put(pb.SubscribeRequest(received=0))
        consumer.leave()
        self.assertEqual(Consumer(self).take(later_ms=0, reason="ü" * 128)[0].tries, 1)
        wait(lambda: self.show(dead=True))
        self.assertRegex(self.show(dead=True)[0].reason, "^delivery limit of 1 reached: ü+$")

    # Regression: liblightcone resent a rejected answer on every new stream, and never recovered.
    def test_a_c_consumer_recovers_from_an_invalid_answer(self):
        self.commit(emit(b"a"))
        output = subprocess.check_output([ROOT / "bazel-bin/tests/cluster/security/visit", self.node().rpc, self.name, "unary"],
                                         input="misanswer mail\n", text=True, timeout=90)
        self.assertEqual([line.split()[0] for line in output.splitlines()], ["OK", "OK", "INVALID_ARGUMENT", "OK"])
        self.assertEqual(self.show(), [])

    # Regression: a split ended the delay of `later`.
    def test_confirmed_answers_survive_a_split_and_a_restart(self):
        self.commit(emit(b"a"), emit(b"e"), emit(b"f"))
        consumer = Consumer(self)
        jobs = {it.effect.key: it for it in consumer.take(3)}
        self.alter(paused=True)
        consumer.leave()
        self.confirm(jobs[b"a"], done=True)
        self.confirm(jobs[b"e"], later_ms=3600000)
        for _ in range(2):
            self.confirm(jobs[b"f"], later_ms=1)
        shard = self.node().admin.ShardList(pb.ShardListRequest(keyspace=self.name), timeout=30).shards[0].id
        self.cli("shard", "split", shard, "d")
        for node in self.cluster.nodes:
            node.kill()
        for node in self.cluster.nodes:
            node.start()
        self.cluster.wait_until_whole()
        self.cli("outbox", "resume", self.name, "mail")
        self.assertEqual([self.tallies()["mail"][name] for name in ("effects", "keys_parked")], [2, 1])
        self.assertEqual([(it.effect.key, it.tries) for it in Consumer(self).take()], [(b"f", 2)])

    def test_a_deleted_topic_is_purged_and_its_successor_starts_empty(self):
        def stored():
            keyspaces = self.node().admin.KeyspaceList(pb.KeyspaceListRequest(), timeout=30).keyspaces
            request = pb.RecordExportRequest(keyspace_id=next(it.id for it in keyspaces if it.name == self.name), at=self.commit(put(b"a")).timestamp)
            return self.node().admin.RecordExport(request, timeout=30).records
        self.commit(*(emit(b"a%d" % number, b"obsolete") for number in range(600)))
        request = pb.OutboxAmendRequest(keyspace=self.name, amendment=pb.AMENDMENT_BURY, effects=[consume(self.show()[0]).consume])
        rpc.OutboxStub(self.node().channel).Amend(request, timeout=30)
        self.assertIn("599 pending messages and 1 dead letter;", self.topics("delete", "mail", check=False).stderr)
        self.assertIn(b"obsolete", stored())
        consumer = Consumer(self, room=1)
        consumer.take()
        txn = Transaction(self.node().data_service, keyspace=self.name, timeout=90)
        self.addCleanup(txn.close)
        txn.write(put(b"z"), emit(b"a"))
        self.topics("delete", "mail", "--force")
        with self.assertRaisesRegex(Failed, "NOT_FOUND.*topic was deleted"):
            txn.commit()
        self.assertEqual(self.tallies(), {})
        self.assertIn("no such topic", self.topics("delete", "mail", check=False).stderr)
        self.topics("create", "mail")
        self.commit(emit(b"a1", b"current"))
        self.assertEqual((self.payloads(), self.show(dead=True), self.tallies()["mail"]["effects"]), (b"current", [], 1))
        with self.assertRaisesRegex(grpc.RpcError, "(?s)NOT_FOUND.*was deleted"):
            consumer.take()
        wait(lambda: b"obsolete" not in stored())
        self.assertEqual(Consumer(self).take()[0].effect.payload, b"current")

    # Regression: both succeeded, and the message was lost.
    def test_either_an_emit_or_a_concurrent_deletion_fails(self):
        pool = self.enterContext(ThreadPoolExecutor())
        for number in range(12):
            topic = {"keyspace": self.name, "name": f"race{number}"}
            self.node().admin.TopicCreate(pb.TopicCreateRequest(**topic), timeout=30)
            deletion = self.node().admin.TopicDelete.future(pb.TopicDeleteRequest(**topic), timeout=30)
            for _ in range(number // 4):  # Lets the deletion get further.
                self.commit(put(b"a"))
            commit = pool.submit(self.commit, emit(b"a", topic=topic["name"]), put(b"z" if number % 2 else b"b"))
            codes = [it.exception() and it.exception().code().name for it in (deletion, commit)]
            self.assertIn(codes, ([None, "NOT_FOUND"], ["FAILED_PRECONDITION", None]))

    # Regression: the resent commit got a definite error, although it had been applied.
    def test_a_commit_resent_after_a_deletion_gets_its_outcome(self):
        self.commit(emit(b"c"))
        commits = {os.urandom(16): it for it in ([emit(b"a")], [put(b"z"), emit(b"b")], [consume(self.show()[0])])}
        causes = {"NOT_FOUND": "no such topic", "UNKNOWN": "before a topic was deleted", "INVALID_ARGUMENT": "already used"}

        def outcome(txn, mutations):
            try:
                return self.commit(*mutations, txn_id=txn).timestamp
            except grpc.RpcError as error:
                if error.code().name not in causes:
                    raise
                self.assertIn(causes[error.code().name], error.details())
                return error.code().name

        def send():
            return [outcome(txn, mutations) for txn, mutations in commits.items()]
        first = send()
        self.topics("delete", "mail", "--force")
        self.assertEqual(send(), first)
        for mutations in commits.values():
            self.assertEqual(outcome(os.urandom(16), mutations), "NOT_FOUND")
        self.topics("create", "mail")
        self.assertEqual((send(), self.show()), (first, []))
        commits[os.urandom(16)] = [emit(b"d")]
        second = send()
        self.assertEqual([type(it) for it in second], [int] * len(commits))
        self.topics("delete", "mail", "--force")
        self.assertEqual(send(), second)
        for name in ("takes-the-slot", "mail"):
            self.topics("create", name)
        self.assertEqual(send(), ["UNKNOWN"] * len(commits))
        self.assertEqual(self.show(), [])

    def test_cancel_removes_all_messages_of_one_key(self):
        later = self.commit(emit(b"a1", b"kept")).timestamp + (3600_000_000 << 12)
        for _ in range(3):  # more than one page
            self.commit(*[emit(b"a", b"x", not_before=later) for _ in range(100)])
        self.assertEqual(self.cli("outbox", "cancel", self.name, "mail", "a").stdout, "300 canceled\n")
        self.assertEqual(self.payloads(), b"kept")
        again = self.cli("outbox", "cancel", self.name, "mail", "a", check=False)
        self.assertEqual((again.returncode, again.stderr), (1, "lightcone outbox cancel: no such outbox message\n"))

    def test_the_help_for_dead_letters_names_the_delivery_limit(self):
        self.assertIn("--deliveries-max", self.cli("outbox", "dead", "list", "--help").stdout)

    def test_a_backup_after_deletions_keeps_topics_limits_and_delays(self):
        for name in ("unused", "audit"):
            self.topics("create", name)
        self.commit(emit(b"a", b"old"), emit(b"a", b"entry", topic="audit"))
        self.topics("delete", "unused")
        self.topics("delete", "mail", "--force")
        self.topics("create", "mail")
        self.alter(deliveries_max=7)
        self.commit(emit(b"a", b"new"))
        self.confirm(Consumer(self).take()[0], later_ms=3600000)
        self.cli("backup", "create", self.name, "--to", self.folder / "saved")
        self.name = "restored"
        self.cli("backup", "restore", self.folder / "saved", "--into", self.name)
        self.assertEqual({name: (it["deliveries_max"], it["keys_parked"]) for name, it in self.tallies().items()}, {"mail": (7, 1), "audit": (0, 0)})
        self.assertEqual((self.payloads(), self.payloads(topic="audit")), (b"new", b"entry"))
