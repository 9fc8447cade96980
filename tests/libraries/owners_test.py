# SPDX-License-Identifier: Apache-2.0
"""Locks and elections of both packages. The owner that is tested is a job, and its rival this process."""
import itertools
import signal
import unittest

from cluster import cli, wait
from job_case import JobCase

LONG = 600  # seconds, for a lock that must not end by itself


class Owners:
    def own(self, ttl, limit=LONG, *text, url=None):
        job = self.start(url or self.url(), "own", "lock", ttl, limit, *text)
        job.wait_for(1)
        return job

    def ask(self, job, *words):
        """Returns the job's answers."""
        def answers():
            return [line[word] for line in job.lines[before:] for word in line if word in words]
        before = len(job.lines)
        job.process.stdin.write("".join(f"{word}\n" for word in words).encode())
        job.process.stdin.flush()
        wait(lambda: len(answers()) == len(words), 120, f"the answers to {words}")
        return answers()

    def await_loss(self, job):
        wait(lambda: {"lost": True} in job.lines, 120, "the loss")

    def test_a_lock_is_waited_for_kept_and_given_back(self):
        relay = self.relay()
        with self.db.campaign("lock", "the rival", ttl=LONG) as rival:
            for limit in (0, 0.1):
                told = self.result(self.url(), "own", "lock", 9, limit)
                self.assertEqual(told["error"], "LockBusy")
                self.assertIn(f'"lock" is held by {rival.owner} the rival', told["message"])
            job = self.start(self.url(relay.address), "own", "lock", 9, LONG)
            wait(lambda: any(step.name == "Watch" for step in relay.steps), 120, "the waiter's watch")
            self.assertEqual(job.lines, [])
        job.wait_for(1)
        self.assertGreater(int(job.lines[0]["token"]), rival.token)
        first = self.db.get_row("lock")
        self.assertEqual(first.value.decode(), job.lines[0]["owner"])
        wait(lambda: self.db.get_row("lock").expires_at > first.expires_at, 120, "a keep")
        self.assertEqual(self.ask(job, "held", "commit", "transact", "release", "held", "commit"), [True, True, True, True, False, "lock"])
        self.assertEqual(self.db.get_many(["lock", "x"]), [None, first.value])
        self.assertNotIn({"lost": True}, job.finish())

    def test_a_frozen_owner_writes_nothing_after_its_successor(self):
        job = self.own(1)
        job.process.send_signal(signal.SIGSTOP)
        with self.db.lock("lock", ttl=LONG) as rival:
            job.process.send_signal(signal.SIGCONT)
            self.assertGreater(rival.token, int(job.lines[0]["token"]))
            self.assertEqual(self.ask(job, "held", "commit", "transact"), [False, "lock", "lock"])
            self.await_loss(job)
            self.assertEqual(self.ask(job, "release"), [False])
            self.assertEqual(self.db.get_many(["lock", "x"]), [rival.value, None])

    def test_the_loss_is_told_while_keeps_commit_without_an_answer(self):
        relay = self.relay()
        job = self.own(1, url=self.url(relay.address))
        relay.rules["Commit"] = itertools.repeat(relay.after_the_answer(relay.freezes))
        self.await_loss(job)
        wait(lambda: self.db.get("lock") is None, 120, "the end of the keeps")
        self.assertEqual(self.ask(job, "held"), [False])

    def test_a_keep_does_not_take_the_key_from_another(self):
        job = self.own(1.5)
        self.db.put("lock", "f" * 32)
        self.await_loss(job)
        self.assertEqual(self.db.leader("lock"), ("f" * 32, "", 0))

    def test_a_lock_is_lost_with_its_keyspace(self):
        relay = self.relay()
        job = self.own(9, url=self.url(relay.address))
        self.assertRegex(job.lines[0]["owner"], r"\A[0-9a-f]{20}10cc10cc10cc\Z")
        cli("keyspace", "delete", self.name, address=self.cluster.addresses)
        before = len(relay.steps)
        self.await_loss(job)
        self.assertLessEqual([step.name for step in relay.steps[before:]].count("Commit"), 1)
        self.assertEqual(self.ask(job, "held", "release"), [False, False])

    def test_a_take_whose_answer_is_lost_has_the_lock(self):
        relay = self.relay()
        relay.rules["Commit"] = iter([relay.after_the_answer(relay.dies)])
        job = self.own(LONG, 0, url=self.url(relay.address, self.cluster.nodes[1].rpc))
        token = int(job.lines[0]["token"])
        self.assertEqual([self.db.get("lock", at=at) for at in (token - 1, token)], [None, job.lines[0]["owner"].encode()])
        self.ask(job, "close")
        self.await_loss(job)
        job.finish()

    def test_a_take_whose_answer_outlasts_the_key_has_no_lock(self):
        relay = self.relay()

        def late(forward, context):
            answer = forward()
            self.db.lock("lock", ttl=LONG)
            return answer
        relay.rules["Commit"] = itertools.chain([late], itertools.repeat(relay.passes))
        self.assertEqual(self.result(self.url(relay.address), "own", "lock", 0.1, 0).get("error"), "LockBusy")

    def test_an_observer_sees_leaders_come_die_and_resign(self):
        def await_leader(*leader):
            wait(lambda: observer.lines[-1] == {"leader": list(leader) or None}, 120, f"the leader {leader}")
        observer = self.start(self.url(), "observe", "lock")
        observer.wait_for(1)
        job = self.own(LONG, 0, "grüße\nfrom n1")
        await_leader(job.lines[0]["owner"], "grüße\nfrom n1")
        self.ask(job, "release")
        await_leader()
        self.db.put("lock", "f" * 32 + " dead", ttl=LONG)
        await_leader("f" * 32, "dead")
        self.db.put("lock", "f" * 32 + " dead", ttl=0.2)
        await_leader()
        self.assertEqual([bool(line["leader"]) for line in observer.finish()], [False, True, False, True, False])


class PythonTest(Owners, JobCase):
    language = "python"


class JavaScriptTest(Owners, JobCase):
    language = "javascript"


if __name__ == "__main__":
    unittest.main()
