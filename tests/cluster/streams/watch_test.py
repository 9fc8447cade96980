#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Watch by a stock client, and `lightcone watch` while nodes fail."""
import json
import os
import random
import subprocess
import time
import unittest

import grpc

from cluster import wait
from stubs import pb
from topic_case import TopicCase, emit, put

import lightcone


def add(key, amount):
    return pb.Mutation(merge=pb.Merge(key=key, type=pb.MERGE_TYPE_COUNTER, amount=amount))


def until(call, timestamp):
    changes, resolved = [], 0
    for message in call:
        assert all(change.timestamp > resolved for change in message.changes)
        changes += message.changes
        resolved = message.resolved
        if resolved >= timestamp:
            return changes


class WatchTest(TopicCase):
    def watch(self, **more):
        call = self.node().data_service.Watch(pb.WatchRequest(**{"keyspace": self.name, **more}), timeout=90)
        self.addCleanup(call.cancel)
        self.assertFalse(next(call).changes)
        return call

    def test_a_stalled_watch_says_so_even_if_quiet(self):
        watcher = self.command("--quiet", "--format", "json", "watch", self.name, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self.assertIn("resolved", watcher.stdout.readline())
        self.addCleanup(self.cluster.wait_until_whole)
        for node in self.cluster.nodes[1:]:
            self.addCleanup(node.start)
            node.kill()
        self.assertRegex(watcher.stderr.readline(), "retrying: the (watch is stalled|range is unavailable)")

    def test_all_kinds_of_writes_come_live_and_later_alike(self):
        first = self.commit(put(b"i", b"old")).timestamp
        live = self.watch(start=b"b", end=b"z", old_values=True, types=True)
        self.commit(put(b"c"), conditions=[pb.Condition(key=b"x", exists=True)])
        times = [self.commit(*mutations).timestamp for mutations in (
            [put(b"i", b""), put(b"a"), put(b"z"), emit(b"i")], [add(b"x", 5), put(b"a")], [add(b"x", 2), put(b"a")],
            [pb.Mutation(delete_range={"start": b"a", "end": b"q"})])]
        expected = [
            pb.Change(key=b"i", timestamp=times[0], old={"found": True, "value": b"old", "version": first}),
            pb.Change(key=b"x", timestamp=times[1], value=b"5", type=pb.MERGE_TYPE_COUNTER, old={}),
            pb.Change(key=b"x", timestamp=times[2], value=b"7", type=pb.MERGE_TYPE_COUNTER, old={"found": True, "value": b"5", "version": times[1]}),
            pb.Change(key=b"i", timestamp=times[3], deleted=True, old={"found": True, "version": times[0]})]
        self.assertEqual(until(live, times[3]), expected)
        self.assertEqual(until(self.watch(start=b"b", end=b"z", old_values=True, types=True, after=1), times[3])[1:], expected)
        # Regression: a type that was not requested made changes compare unequal in released clients.
        self.assertEqual({change.type for change in until(self.watch(after=1), times[3])}, {0})
        done = self.cli("watch", self.name, "--prefix", "i", "--old", "--scan", "--after", first, "--until", times[2])
        self.assertRegex(done.stdout, r"^\S+\trow\ti\told\n\S+\tput\ti\t\told\n$")
        rest = self.cli("watch", self.name, "--prefix", "i", "--after", done.stderr.split()[-1], "--until", times[3])
        self.assertRegex(rest.stdout, r"^\S+\tdelete\ti\n$")

    def test_an_expiry_is_a_marked_delete(self):
        # Regression: a watch reported nothing when a key expired.
        live = self.watch(old_values=True, expirations=True, resolved_interval_ms=3600000)
        written = self.commit(pb.Mutation(put_expiring={"key": b"k", "value": b"v", "ttl_ms": 700})).timestamp
        expiry = written + 700000 * 4096
        old = {"found": True, "value": b"v", "version": written, "expires_at": expiry}
        self.assertEqual(until(live, expiry)[1:], [pb.Change(key=b"k", timestamp=expiry, deleted=True, expired=True, old=old)])
        self.assertTrue(next(live).expirations)

        def printed(*words):
            return self.cli("watch", self.name, "--after", written, "--until", expiry, *words).stdout
        self.assertRegex(printed("--verbose"), r"^\S+\tdelete\tk\texpired\n$")
        self.assertRegex(printed("--old"), r"^\S+\tdelete\tk\t\tv\texpired\n$")
        self.assertRegex(printed("--format", "json"), r'"kind":"delete".*"key":"k","expired":true}')
        self.assertEqual(printed("--no-expirations"), "")

    def test_a_counter_expires_once(self):
        live = self.watch(old_values=True, expirations=True, resolved_interval_ms=3600000)
        increment = pb.Mutation(increment={"key": b"n", "amount": 1, "ttl_ms": 500, "returns_value": True})
        last_values = {it.expires_at: b"%d" % it.value for _ in range(3) for it in self.commit(increment).counters}
        for call in live, self.watch(old_values=True, expirations=True, after=1):
            self.assertEqual([(it.timestamp, it.old.value) for it in until(call, max(last_values)) if it.expired], list(last_values.items()))

    def test_the_largest_values_reach_a_stock_client(self):
        live, values = self.watch(old_values=True), [os.urandom(1 << 20) for _ in range(2)]
        for value in values:
            last = self.commit(*(put(bytes([key]) * 4096, value) for key in b"abcijz")).timestamp
        self.assertTrue([(it.value, it.old.value) for it in until(live, last)] == [(values[0], b"")] * 6 + [tuple(values[::-1])] * 6)

    def test_a_history_beyond_one_walk_comes_in_order(self):
        keys = [b"a%0200d" % number for number in range(5000)]
        times = [self.commit(*map(put, keys)).timestamp for _ in range(20)]
        lines = self.cli("watch", self.name, "--after", 0, "--until", times[-1]).stdout.splitlines()
        self.assertTrue([line.split()[2].encode() for line in lines] == keys * 20)

    def test_an_idle_range_is_resolved_as_often_as_asked(self):
        self.assertEqual(until(self.watch(resolved_interval_ms=200), int((time.time() + 1.5) * 10**6) * 4096), [])

    def test_refusals_name_their_cause(self):
        for text, more in (("no such keyspace", {"keyspace": "none"}), ("before its end", {"start": b"b", "end": b"a"}),
                           ("4096", {"end": bytes(4097)}), ("future", {"after": 2**64 - 1}), ("at least 200", {"resolved_interval_ms": 1})):
            with self.assertRaisesRegex(grpc.RpcError, text):
                self.watch(**more)
        self.assertIn("before the start", self.cli("watch", self.name, "--until", "2020-01-01T00:00:00Z", check=False).stderr)

    def test_scan_and_changes_have_each_commit_once_while_nodes_fail(self):
        db, path, keys, times = self.client(), self.folder / "out", [b"a", b"i", b"x"], []

        def events():
            return [json.loads(line) for line in path.read_text().split("\n")[:-1]]

        def transfer(count):
            for _ in range(count):
                source, target = random.sample(keys, 2)
                times.append(db.commit(lightcone.add(source, -1), lightcone.add(target, 1), lightcone.put(b"count", b"%d" % len(times))))

        def catch_up():
            transfer(50)
            wait(lambda: any(it["kind"] == "resolved" and int(it["timestamp"]) >= times[-1] for it in events()), 90, "all changes")
        transfer(10)
        watcher = self.command("watch", self.name, "--scan", "--format", "json", "--timeout", 3000,
                               stdout=self.enterContext(path.open("w")), stderr=subprocess.PIPE)
        first, second, third = self.cluster.nodes
        for strike, heal in ((first.kill, first.start), (second.pause, second.resume), (lambda: self.cut_off(third), None)):
            catch_up()
            strike()
            catch_up()
            if heal:
                heal()
                self.cluster.wait_until_whole()
        watcher.terminate()
        self.assertEqual(watcher.wait(30), 0)
        state = {}
        for event in events():
            if event["kind"] == "resolved":
                self.assertEqual(sum(state.values()), state["count"])
            else:
                self.assertTrue(event["kind"] == "row" or abs(int(event["value"]) - state.get(event["key"], 0)) == 1, event)
                state[event["key"]] = int(event["value"])
        self.assertEqual(state, {key: int(db.get(key.encode())) for key in ("a", "i", "x", "count")})


if __name__ == "__main__":
    unittest.main()
