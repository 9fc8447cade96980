# SPDX-License-Identifier: Apache-2.0
"""Clients leave a node that is frozen, and stay with one that is only slow. tests/bench/frozen.py measures how soon."""
import itertools
import threading
import unittest

import lightcone
from cluster import free_ports, wait
from job_case import JobCase

TIMEOUT = 19  # seconds; after 20, HTTP/2 keepalive would begin to help liblightcone


class Failover:
    steps = [(step, {}) for step in ("get", "add", "transact", "scan")]

    def test_calls_and_streams_continue_on_another_node(self):
        nodes = self.cluster.nodes
        frozen = self.cluster.leader_of(self.cluster.shards(self.name, nodes[0])[0].id, nodes[0])
        others = [node.rpc for node in nodes if node is not frozen]
        url = self.url(frozen.rpc, *others)
        db = self.enterContext(lightcone.connect(self.url(*others), timeout=120))
        watch, consumer = self.start(url, "watch", "b", timeout=3600), self.start(url, "consume", timeout=3600)
        jobs = [(step, self.start(url, "steps", timeout=TIMEOUT, **more)) for step, more in self.steps]
        watch.wait_for(1)

        def run_round(number):
            for step, job in jobs:
                job.send(step)
            db.commit(lightcone.put(f"b{number}", ""), lightcone.emit("mails", f"b{number}"))
            for _, job in jobs:
                job.wait_for(number)
            watch.wait_for(1 + number)
            wait(lambda: len({line["done"] for line in consumer.lines}) == number, 120, "the delivery")
        run_round(1)
        frozen.pause()
        try:
            run_round(2)
        finally:
            frozen.resume()  # It now finds the abandoned copies of the commits.
        self.cluster.wait_until_whole()
        run_round(3)
        self.assertEqual([len(job.finish()) for _, job in jobs], [3] * len(jobs))
        self.assertEqual(int(db.get("a")), 3 * sum(step in ("add", "transact") for step, _ in jobs))
        self.assertEqual([line["key"] for line in watch.lines[1:]], ["b1", "b2", "b3"])


class Probes:
    def silent_watch(self, relay, other):
        """Starts a watch that gets only its first message. Returns an event that is set when the client cancels it."""
        cancelled = threading.Event()

        def first(forward, context):
            context.add_callback(cancelled.set)
            return forward()
        relay.rules["Watch"] = iter([first, relay.freezes])
        relay.rules["Check"] = itertools.repeat(lambda forward, context: b"")
        self.start(self.url(relay.address, *other), "idle").wait_for(1)
        return cancelled

    def wait_for_probes(self, relay, count):
        wait(lambda: sum(step.name == "Check" for step in relay.steps) >= count, 60, "the probes")

    def test_a_node_is_kept_until_it_stops_answering_probes(self):
        relay, dead = self.relay(), f"127.0.0.1:{free_ports(1)[0]}"
        cancelled = self.silent_watch(relay, [dead, self.relay().address])
        self.wait_for_probes(relay, 6)
        self.assertFalse(cancelled.is_set())
        relay.rules["Check"] = itertools.repeat(relay.freezes)
        wait(cancelled.is_set, 60, "the end of the watch")

    def test_a_silent_node_is_kept_while_no_other_answers(self):
        relay, other = self.relay(), self.relay()
        other.rules["Check"] = itertools.repeat(other.freezes)
        cancelled = self.silent_watch(relay, [other.address])
        relay.rules["Check"] = itertools.repeat(relay.freezes)
        self.wait_for_probes(other, 2)
        self.assertFalse(cancelled.is_set())


class CTest(Failover, JobCase):
    language = "c"
    steps = [*Failover.steps, ("count", {}), ("get", {"UNARY": "1"}), ("add", {"UNARY": "1"})]


class PythonTest(Failover, Probes, JobCase):
    language = "python"


class JavaScriptTest(Failover, Probes, JobCase):
    language = "javascript"


if __name__ == "__main__":
    unittest.main()
