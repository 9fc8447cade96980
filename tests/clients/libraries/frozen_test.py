# SPDX-License-Identifier: Apache-2.0
"""Clients leave a node that is frozen, and stay with one that is only slow. tests/bench/frozen.py measures how soon."""
import itertools
import threading
import time
import unittest

import lightcone
from apart import cluster_apart, wires
from cluster import Cluster, cli, free_ports, wait
from job_case import JobCase
from secure import SecureCluster

TIMEOUT = 19  # seconds; after 20, HTTP/2 keepalive would begin to help liblightcone
LOCK_TTL = 9
SERVING = b"\x08\x01"  # a HealthCheckResponse


def attempts(*relays):
    return sum(relay.calls[method] for relay in relays for method in ("Batch", "Commit", "Transact"))


class Failover:
    steps = [(step, {}) for step in ("get", "add", "transact", "scan", "acquire")]

    def choose_leader(self):
        """Returns the leader of the first shard, a URL that names it first, and a connection to the other nodes."""
        nodes = self.cluster.nodes
        frozen = self.cluster.leader_of(self.cluster.shards(self.name, nodes[0])[0].id, nodes[0])
        others = [node.rpc for node in nodes if node is not frozen]
        return frozen, self.url(frozen.rpc, *others), self.enterContext(lightcone.connect(self.url(*others), timeout=120))

    def test_a_holder_keeps_its_lock_and_a_waiter_gets_one(self):
        frozen, url, db = self.choose_leader()
        wanted = db.lock("b", ttl=600)
        waiter, holder = (self.start(url, "own", key, LOCK_TTL, 600) for key in "ba")
        holder.wait_for(1)
        frozen.pause()
        self.addCleanup(self.cluster.wait_until_whole)
        self.addCleanup(frozen.resume)
        self.assertTrue(wanted.release())
        waiter.wait_for(1)
        expiries = set()

        def has_outlived_its_ttl():
            found = db.leader("a")
            self.assertEqual(found and found.owner, holder.lines[0]["owner"])
            expiries.add(found.expires_at)
            return (max(expiries) - min(expiries) >> 12) / 1e6 > LOCK_TTL
        wait(has_outlived_its_ttl, 120, "the renewals")
        self.assertEqual(holder.lines[1:], [])

    def test_calls_and_streams_continue_on_another_node(self):
        frozen, url, db = self.choose_leader()
        db.put("seed", "")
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
        relay.rules["Check"] = itertools.repeat(lambda forward, context: SERVING)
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
        has_one_probe = self.language in ("c", "cli")  # liblightcone asks again only when its probe has ended.
        other.rules["Check"] = itertools.repeat(other.fails if has_one_probe else other.freezes)
        cancelled = self.silent_watch(relay, [other.address])
        relay.rules["Check"] = itertools.repeat(relay.freezes)
        self.wait_for_probes(other, 30 if has_one_probe else 2)
        self.assertFalse(cancelled.is_set())

    def test_the_timeout_follows_the_round_trip(self):
        def distant(forward, context):
            time.sleep(0.9)  # A near node would be left by now.
            return SERVING
        relay, other = self.relay(), self.relay()
        other.rules["Check"] = itertools.repeat(other.fails)  # until the client has measured
        cancelled = self.silent_watch(relay, [other.address])
        relay.rules["Check"] = itertools.repeat(distant)
        self.wait_for_probes(relay, relay.calls["Check"] + 6)
        other.rules["Check"] = itertools.repeat(other.passes)
        asked = other.calls["Check"]
        self.wait_for_probes(relay, relay.calls["Check"] + 2)
        self.assertEqual((cancelled.is_set(), other.calls["Check"]), (False, asked))
        relay.rules["Check"] = itertools.repeat(relay.freezes)
        wait(cancelled.is_set, 60, "the end of the watch")

    def test_retries_do_not_pile_onto_a_busy_node(self):
        relays = [self.relay(), self.relay()]

        def busy(forward, context):
            wait(lambda: sum(relay.calls["Check"] for relay in relays) >= 12, 60, "the probes")
            return forward()
        for relay in relays:
            relay.rules["Check"] = itertools.repeat(lambda forward, context: SERVING)
            relay.rules["Commit"] = relay.rules["Batch"] = itertools.repeat(busy)
        job = self.start(self.url(*(relay.address for relay in relays)), "steps")
        job.send("add")
        job.wait_for(1)
        # The packages retry a call after 3 s, and then after 6 s more.
        self.assertIn(attempts(*relays), (1,) if self.language in ("c", "cli") else (1, 2))
        self.assertEqual(self.db.get("a"), b"1")


class CTest(Failover, Probes, JobCase):
    language = "c"
    steps = [*Failover.steps, ("count", {}), ("get", {"UNARY": "1"}), ("add", {"UNARY": "1"})]


class CliTest(Failover, Probes, JobCase):
    language = "cli"
    steps = [*Failover.steps, ("admin", {}), ("add", {"GATEWAY": "1"}), ("add", {"SESSION": "1"}), ("add", {"SESSION": "1", "GATEWAY": "1"})]


class PythonTest(Failover, Probes, JobCase):
    language = "python"

    def test_a_fast_answer_lowers_the_round_trip(self):
        address = self.cluster.nodes[0].rpc
        db = self.enterContext(lightcone.connect(self.url(address), timeout=120))
        db._core.nodes.round_trips[address] = 3600  # Each freeze raises it.
        db.get("a")
        self.assertLess(db._core.nodes.round_trips[address], 3600)


class JavaScriptTest(Failover, Probes, JobCase):
    language = "javascript"

    # Regression: a consumer has its own connection, so the database had to detect the same frozen node again.
    def test_calls_avoid_a_node_that_a_consumer_has_left(self) -> None:
        relay, other = self.relay(), self.relay()
        consumer = self.start(self.url(relay.address, other.address), "consume")
        wait(lambda: relay.calls["Subscribe"], 60, "the subscription")
        relay.rules["Check"] = itertools.repeat(relay.freezes)
        wait(lambda: other.calls["Subscribe"], 60, "the failover")
        self.db.commit(lightcone.emit("mails", "b"))
        consumer.wait_for(1)
        self.assertEqual(attempts(relay), 0)


class OwnClusterTest(JobCase):
    def setUp(self):
        self.name = "bench"

    # Regression: clients of a distant node kept dialing the other nodes.
    def test_distance_causes_no_failover(self):
        self.cluster = self.enterContext(cluster_apart(50))
        for language in ("c", "cli", "python", "javascript"):
            relays = {f"127.0.0.1:{port}": self.relay() for port in free_ports(2)}
            with self.subTest(language), wires(150, {end: relay.address for end, relay in relays.items()}):
                job = self.start(self.url(*relays), "steps", language=language)
                for count, step in enumerate(("add", "transact"), 1):
                    job.send(step)
                    job.wait_for(count)
                job.finish()
                self.assertEqual(attempts(*relays.values()), 2)

    def check_failover_and_exit(self, **environment):
        """One job of each client is connected at the freeze, and one dials afterwards. All exit while the node is frozen."""
        def start_all():
            return [self.start(self.url(), "steps", language=language, timeout=TIMEOUT, GATEWAY="1", **environment)
                    for language in ("c", "cli", "python", "javascript")]

        def add(jobs):
            for job in jobs:
                count = len(job.lines)
                job.send("add")
                job.wait_for(count + 1)
        jobs = start_all()
        add(jobs)
        self.cluster.nodes[0].pause()
        jobs += start_all()
        add(jobs)
        for job in jobs:
            job.process.stdin.close()
        self.assertEqual([job.process.wait(30) for job in jobs], [0] * len(jobs))

    # Regression: a Node.js process did not exit while its TLS handshake with a frozen node was pending.
    def test_clients_fail_over_and_exit(self):
        self.cluster = self.enterContext(Cluster()).found().create(self.name, shards=1)
        self.check_failover_and_exit()

    def test_clients_with_a_token_fail_over_and_exit(self):
        self.cluster = self.enterContext(SecureCluster()).found().create(self.name, shards=1)
        cli("--certs", str(self.cluster.root), "grant", "add", "app", "writer", self.name, address=self.cluster.addresses)
        created = cli("--certs", str(self.cluster.root), "token", "create", "app", address=self.cluster.addresses)
        self.check_failover_and_exit(LIGHTCONE_CERTS=str(self.cluster.pki.anonymous()), LIGHTCONE_TOKEN=created.stdout.strip())


if __name__ == "__main__":
    unittest.main()
