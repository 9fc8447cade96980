#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Followers of an idle keyspace with many shards: what they write, and that they still keep up."""
import json
import pathlib
import tempfile
import unittest

from cluster import Cluster, cli, wait
from stubs import pb
from topic_case import TopicCase, emit, put

DEADLINE = 80  # ends before a lazy watch of 1,000 shards advances by itself


class IdleFollowerTest(TopicCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(1)).found()
        for name, shards in ("small", 10), ("large", 1000):
            cls.cluster.create(name, shards, 1)
        cli("outbox", "topics", "create", "large", "mail", address=cls.cluster.addresses)

    def setUp(self):
        self.name = "large"
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.cli("ledger", "keygen", "example.com/a", "--out", self.folder / "key")

    def follow(self, label, *words):
        """Starts a follower, which prints to the files LABEL and LABEL.err."""
        with open(self.folder / label, "w") as out, open(self.folder / f"{label}.err", "w") as err:
            return self.command("--format", "json", *words, stdout=out, stderr=err)

    def feed(self, keyspace):
        return self.follow(keyspace, "feed", "send", keyspace, "search", "--after", "now", "--file", self.folder / f"{keyspace}.events")

    def backup(self, interval):
        return self.follow("saved_until", "backup", "follow", self.name, "--to", self.folder / "backup", "--interval", interval)

    def ledger(self, interval):
        return self.follow("sealed_until", "ledger", "follow", self.name, "--to", self.folder / "ledger", "--signing-key",
                           self.folder / "key.key", "--interval", interval)

    def lines(self, label):
        path = self.folder / label
        return [json.loads(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []

    def reach(self, timestamp, deadline=DEADLINE):
        for label in "saved_until", "sealed_until":
            wait(lambda: any(int(it.get(label, 0)) >= timestamp for it in self.lines(label)), deadline, label)

    def await_snapshots(self):
        """The followers first copy all shards, which takes long on a busy machine."""
        self.reach(1, deadline=300)

    def send_message(self):
        """Returns the timestamp of a commit that no watch sees."""
        return self.commit(emit(b"a")).timestamp

    def rounds(self, keyspace):
        """Returns the number of entries of the last shard."""
        last = Cluster.shards(keyspace, self.node())[-1]
        return self.node().admin.ShardShow(pb.ShardShowRequest(shard=last.id), timeout=30).replicas[0].commit

    def let_small_advance(self, rounds):
        goal = self.rounds("small") + rounds
        wait(lambda: self.rounds("small") >= goal, 300, "the small keyspace's entries")

    def test_a_hundred_times_the_shards_cost_no_more_entries(self):
        self.feed("small")
        self.feed("large")
        followers = self.backup("1h"), self.ledger("1h")
        self.await_snapshots()
        self.let_small_advance(5)
        before = self.rounds("large")
        self.let_small_advance(40)  # outlasts the followers' patience with a stalled watch
        self.assertLessEqual(self.rounds("large") - before, 3)
        for label in "large", "saved_until", "sealed_until":
            self.assertNotIn("retrying", (self.folder / f"{label}.err").read_text())
        self.commit(put(b"late"))
        wait(lambda: any(it.get("key") == "late" for it in self.lines("large.events")), DEADLINE, "the change")
        self.stop(followers)

    def test_backups_and_ledgers_reach_the_present_in_each_interval(self):
        followers = self.backup("2s"), self.ledger("2s")
        self.await_snapshots()
        for _ in range(3):
            self.reach(self.send_message())
        self.stop(followers)

    def stop(self, followers):
        last = self.send_message()
        for follower in followers:
            follower.terminate()
            self.assertEqual(follower.wait(DEADLINE), 0)
        self.reach(last)


if __name__ == "__main__":
    unittest.main()
