# SPDX-License-Identifier: Apache-2.0
"""Locks and elections of both packages. The owner that is tested is a job, and its rival this process."""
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

    def test_a_frozen_owner_writes_nothing_after_its_successor(self):
        job = self.own(3)
        self.assertEqual(self.ask(job, "commit", "transact"), [True, True])
        self.db.delete("x")
        job.process.send_signal(signal.SIGSTOP)
        with self.db.lock("lock", ttl=LONG) as rival:
            job.process.send_signal(signal.SIGCONT)
            self.assertGreater(rival.token, int(job.lines[0]["token"]))
            self.assertEqual(self.ask(job, "held", "commit", "transact"), [False, "lock", "lock"])
            self.await_loss(job)
            self.assertEqual(self.ask(job, "release"), [False])
            self.assertEqual(self.db.get_many(["lock", "x"]), [rival.value, None])

    def test_a_lock_is_lost_with_its_keyspace(self):
        relay = self.relay()
        job = self.own(9, url=self.url(relay.address))
        self.assertRegex(job.lines[0]["owner"], r"\A[0-9a-f]{20}10cc10cc10cc\Z")
        cli("keyspace", "delete", self.name, address=self.cluster.addresses)
        before = len(relay.steps)
        self.await_loss(job)
        self.assertLessEqual([step.name for step in relay.steps[before:]].count("Commit"), 1)
        self.assertEqual(self.ask(job, "held", "release"), [False, False])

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
