# SPDX-License-Identifier: Apache-2.0
"""Both packages behind a relay that loses, keeps and refuses single messages."""
import itertools
import os
import unittest

import grpc

import lightcone
from cluster import free_ports
from job_case import JobCase
from stubs import pb

TRACEPARENT = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
SHORT = 3  # seconds, for calls that are meant to run into their timeout


class Lost:
    def behind(self, relay):
        """Returns a URL with the relay first, and a node behind it."""
        return self.url(relay.address, self.cluster.nodes[1].rpc)

    def assert_applied(self, times):
        self.assertEqual([int(value or 0) for value in self.db.get_many(["a", "x"])], [times, times])

    def test_a_commit_whose_answer_is_lost_is_applied_once(self):
        for times, harm in enumerate(("dies", "freezes"), 1):
            relay = self.relay()
            relay.rules["Commit"] = iter([relay.after_the_answer(getattr(relay, harm))])
            timestamp = int(self.result(self.behind(relay), "add")["timestamp"])
            self.assertEqual(relay.harms, 1)
            self.assert_applied(times)
            self.assertEqual([int(self.db.get("x", at=at) or 0) for at in (timestamp - 1, timestamp)], [times - 1, times])

    def test_a_commit_that_is_never_answered_is_settled(self):
        relay = self.relay()
        relay.rules["Commit"] = itertools.repeat(relay.after_the_answer(relay.fails))
        self.assertIn("timestamp", self.result(self.url(relay.address), "add", timeout=SHORT))
        self.assertIn("TxnStatus", [step.name for step in relay.steps])
        self.assert_applied(1)

    def test_a_commit_that_was_told_failed_cannot_come_late(self):
        relay = self.relay()
        relay.rules["Commit"] = itertools.repeat(relay.fails)
        self.assertEqual(self.result(self.url(relay.address), "add", timeout=SHORT)["error"], "Unavailable")
        with self.assertRaises(grpc.RpcError) as caught:
            relay.held[0]()
        self.assertEqual(caught.exception.code(), grpc.StatusCode.CANCELLED)
        self.assert_applied(0)

    def test_the_callers_own_id_is_not_spent(self):
        relay, txn_id = self.relay(), os.urandom(16).hex()
        relay.rules["Commit"] = itertools.repeat(relay.fails)
        told = self.result(self.url(relay.address), "add", txn_id, timeout=SHORT)
        self.assertEqual((told["error"], told["txn_id"]), ("UnknownOutcome", txn_id))
        self.assertIn("timestamp", self.result(self.url(), "add", txn_id))
        self.assert_applied(1)

    def test_a_transaction_whose_answer_is_lost_runs_once(self):
        relay = self.relay()
        relay.rules["Transact.commit"] = iter([relay.after_the_answer(relay.dies)])
        self.assertEqual(self.result(self.behind(relay), "increment"), {"value": 1, "runs": 1})
        self.assertEqual((relay.harms, self.waiting()), (1, [b"sent"]))
        self.assert_applied(1)

    def test_a_late_copy_does_not_commit_beside_the_repeat(self):
        relay = self.relay()
        relay.rules["Transact.commit"] = iter([relay.freezes])
        self.assertEqual(self.result(self.behind(relay), "increment"), {"value": 1, "runs": 2})
        self.assertEqual(pb.TransactResponse.FromString(relay.held[0]()).error.status, "CANCELLED")
        self.assertEqual(self.waiting(), [b"sent"])
        self.assert_applied(1)

    def test_a_transaction_that_loses_a_read_runs_again(self):
        relay = self.relay()
        relay.rules["Transact.get"] = iter([relay.dies])
        self.assertEqual(self.result(self.behind(relay), "increment"), {"value": 1, "runs": 2})

    def test_the_outcome_is_unknown_when_settling_fails_too(self):
        for job, step, is_applied in (("increment", "Transact.commit", True), ("add", "Commit", False)):
            relay = self.relay()
            relay.rules[step] = iter([relay.after_the_answer(relay.dies) if is_applied else relay.dies])
            told = self.result(self.url(relay.address), job, timeout=SHORT)
            self.assertEqual((told["error"], told["key"]), ("UnknownOutcome", "x"))
            self.assertIn(told["txn_id"], told["message"])
            self.assertEqual(self.result(self.url(), "settle", told["txn_id"], told["key"]), {"committed": is_applied})
            self.assert_applied(1)

    def test_a_commit_that_reached_no_node_leaves_no_doubt(self):
        addresses = [f"127.0.0.1:{port}" for port in free_ports(2)]
        for job in [self.start(self.url(*addresses), name, timeout=SHORT) for name in ("add", "write_twice")]:
            told, = job.finish()
            self.assertEqual(told["error"], "Unavailable")
            for text in (*addresses, "cannot be reached"):
                self.assertIn(text, told["message"])

    def test_a_repeat_keeps_id_and_age_and_the_next_transaction_names_the_commit(self):
        relay = self.relay()
        relay.rules["Transact.write"] = iter([relay.overloaded(1, in_reply=True)])
        timestamps = self.result(self.url(relay.address), "write_twice")["timestamps"]
        first, repeat, *_, following = relay.begins
        self.assertEqual((repeat.txn_id, bool(repeat.begin)), (first.txn_id, True))
        self.assertEqual((following.begin, following.hlc), (0, int(timestamps[0])))

    def test_overloaded_is_tried_again_after_its_time(self):
        for job, name in (("add", "Commit"), ("increment", "Transact.get")):
            relay = self.relay()
            relay.rules[name] = iter([relay.overloaded(400, in_reply=job == "increment")])
            self.assertNotIn("error", self.result(self.behind(relay), job))
            first, second = [step.time for step in relay.steps if step.name == name][:2]
            self.assertGreater(second - first, 0.39)
        self.assert_applied(2)
        relay.rules["Commit"] = itertools.repeat(relay.overloaded(3600000))
        self.assertEqual(self.result(self.url(relay.address), "add")["error"], "Overloaded")

    def test_a_scan_goes_on_at_its_snapshot(self):
        for harm in ("dies", "freezes"):
            relay, rows = self.relay(), [[key, harm] for key in "abijxy"]
            self.db.commit(*(lightcone.put(*row) for row in rows))

            def change_and_harm(forward, context):
                self.db.commit(lightcone.put("x", "newer"), lightcone.delete("j"))
                return getattr(relay, harm)(forward, context)
            relay.rules["Scan"] = iter([relay.passes, change_and_harm])
            self.assertEqual(self.result(self.behind(relay), "scan"), {"rows": rows})
            self.assertEqual(relay.harms, 1)

    def test_a_watch_that_breaks_inside_a_commit_shows_it_once(self):
        relay, keys, seen = self.relay(), [f"a{number}" for number in range(8)], []

        def break_after_a_part(forward, context):
            if seen:
                return relay.fails(forward, context)
            seen.extend(pb.WatchResponse.FromString(forward()).changes)
            return forward()
        relay.rules["Watch"] = itertools.repeat(break_after_a_part)
        job = self.start(self.behind(relay), "watch", "a")
        job.wait_for(1)
        self.db.commit(*(lightcone.put(key, b"v" * (1 << 20)) for key in keys))
        self.db.put("az", "last")
        job.wait_for(10)
        self.assertIn(len(seen), range(1, 8))
        self.assertEqual(sorted(line["key"] for line in job.finish()[1:]), [*keys, "az"])

    def test_the_traceparent_goes_with_each_call(self):
        relay = self.relay()
        self.db.commit(lightcone.emit("mails", "stop"))
        for words in (["consume"], ["add"], ["increment"], ["scan"], ["watch", ""]):
            job = self.start(self.url(relay.address), *words, TRACEPARENT=TRACEPARENT)
            if words[0] == "watch":
                job.wait_for(1)
            job.finish()
        sent = {(step.name.partition(".")[0], step.metadata.get("traceparent")) for step in relay.steps if step.name != "Check"}
        self.assertEqual(sent, {(name, TRACEPARENT) for name in ("Subscribe", "Commit", "KeyspaceList", "Transact", "Scan", "Watch")})
        self.assertIn("rows", self.result(self.url(relay.address), "scan", TRACEPARENT=TRACEPARENT + "\n"))
        self.assertNotIn("traceparent", relay.steps[-1].metadata)


class PythonTest(Lost, JobCase):
    language = "python"


class JavaScriptTest(Lost, JobCase):
    language = "javascript"


if __name__ == "__main__":
    unittest.main()
