# SPDX-License-Identifier: Apache-2.0
"""/metrics: each figure moves with what it counts, and none multiplies with shards. tests/cluster/alerts has the incidents."""
import contextlib
import ctypes
import os
import pathlib
import queue
import subprocess
import time
import unittest

import grpc

import procfs
from cluster import LIGHTCONE, Cluster, cli, get, put, put_request, wait
from scrape import page, series, total
from stubs import generated_id, pb, rpc

PTRACE_SEIZE, PTRACE_INTERRUPT, PTRACE_DETACH, WAIT_FOR_THREADS = 0x4206, 0x4207, 17, 0x40000000


def requests(method, code="OK"):
    return f'rpc_requests_total{{method="{method}",code="{code}"}}'


class CountTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(3, http=True)).found().create("t", shards=2, splits=[b"m"])
        cls.nodes = cls.cluster.nodes
        cls.node = cls.nodes[0]

    @contextlib.contextmanager
    def moves(self, wanted):
        before = {name: total(self.nodes, name) for name in wanted}
        yield
        with contextlib.suppress(AssertionError):
            wait(lambda: all(total(self.nodes, name) - before[name] >= by for name, by in wanted.items()), 20)
        self.assertEqual({name: total(self.nodes, name) - before[name] for name in wanted}, wanted)

    def test_unary_calls_and_commits(self):
        both = pb.CommitRequest(keyspace="t", mutations=[pb.Mutation(put=pb.Put(key=key, value=b"v")) for key in (b"a", b"z")])
        with self.moves({requests("Data.Commit"): 4, requests("Data.Read"): 1,
                         requests("Data.Read", "NOT_FOUND"): 1, 'rpc_duration_seconds_count{method="Data.Commit"}': 4,
                         'txn_commits_total{shards="one"}': 2, 'txn_commits_total{shards="many"}': 1,
                         'txn_aborts_total{reason="CONDITION_FAILED"}': 1, 'txn_commit_duration_seconds_count{shards="one"}': 3}):
            put(self.node, "t", b"a", b"1")
            put(self.node, "t", b"z", b"2")
            self.node.data_service.Commit(both, timeout=10)
            put(self.node, "t", b"a", b"3", conditions=[pb.Condition(key=b"a", absent=True)])
            get(self.node, "t", b"a")
            self.assertRaises(grpc.RpcError, get, self.node, "none", b"a")

    def test_requests_in_streams_count_by_their_own_answers(self):
        items = [pb.BatchItem(tag=1, commit=put_request("t", b"b", b"v", txn_id=generated_id())),
                 pb.BatchItem(tag=2, read=pb.ReadRequest(keyspace="t", keys=[b"b"]))]
        with self.moves({requests("Data.Commit"): 1, requests("Data.Read"): 1, requests("Data.Batch"): 1,
                         requests("Data.Transact", "NOT_FOUND"): 1, requests("Data.Transact"): 0}):
            list(self.node.data_service.Batch(iter([pb.BatchRequest(items=items)]), timeout=10))
            list(self.node.data_service.Transact(iter([pb.TransactRequest(begin=pb.TransactBegin(keyspace="none"))]), timeout=10))

    def test_names_of_unknown_methods_make_no_series(self):
        with self.moves({requests("unknown", "UNIMPLEMENTED"): 2}):
            for name in ("One", "Two"):
                self.assertRaises(grpc.RpcError, self.node.channel.unary_unary(f"/lightcone.v1.Data/{name}"), b"", timeout=10)

    def test_a_transfer_counts_at_both_nodes(self):
        other = next(number for number, node in self.cluster.node_ids().items() if node is not self.cluster.leader_of(16, self.node))
        before = total(self.nodes, 'raft_elections_total{result="won"}')
        with self.moves({'raft_leader_changes_total{reason="transfer"}': 1}):
            cli("shard", "transfer", "16", "--to", str(other), address=self.cluster.addresses)
        wait(lambda: total(self.nodes, 'raft_elections_total{result="won"}') > before, 30, "an election that was won")
        wait(lambda: [total(self.nodes, f'replicas{{role="{role}"}}') for role in ("leader", "follower")] == [3, 6], 30, "three groups of three")

    def test_effects_wait_until_they_are_answered(self):
        cli("outbox", "topics", "create", "t", "mail", address=self.cluster.addresses)
        effects = [pb.Mutation(emit=pb.Effect(topic="mail", key=b"%c%d" % (b"az"[i % 2], i))) for i in range(2500)]  # more than one step counts
        self.node.data_service.Commit(pb.CommitRequest(keyspace="t", mutations=effects), timeout=30)
        wait(lambda: total(self.nodes, "outbox_pending_messages") == 2500 and total(self.nodes, "outbox_oldest_seconds") > 1, 60, "a backlog")
        sink = pathlib.Path(self.cluster.directory.name, "mail.jsonl")
        sender = self.enterContext(subprocess.Popen([LIGHTCONE, "--quiet", "--address", self.cluster.addresses, "outbox", "send", "t", "mail",
                                                     "--file", sink]))
        self.addCleanup(sender.kill)
        wait(lambda: total(self.nodes, "outbox_pending_messages") == 0 == total(self.nodes, "outbox_oldest_seconds"), 60, "an empty outbox")
        self.assertGreaterEqual(total(self.nodes, 'outbox_deliveries_total{result="done"}'), 2500)

    def test_only_due_messages_age(self):
        # Regression: a reminder for next week looked like a stuck job, and no gauge named the topic.
        topics = ("stuck", "later", "paused")
        for topic in topics:
            cli("outbox", "topics", "create", "t", topic, address=self.cluster.addresses)
            self.addCleanup(cli, "outbox", "topics", "delete", "t", topic, "--force", address=self.cluster.addresses)
        self.node.admin.TopicAlter(pb.TopicAlterRequest(keyspace="t", name="paused", paused=True), timeout=30)
        scheduled = pb.Effect(topic="later", key=b"a", not_before=put(self.node, "t", b"a", b"1").timestamp + (3600 * 10**6 << 12))
        effects = [scheduled, *(pb.Effect(topic=topic, key=b"a") for topic in topics)]
        self.node.data_service.Commit(pb.CommitRequest(keyspace="t", mutations=[pb.Mutation(emit=it) for it in effects]), timeout=30)

        def aged():
            return {name for node in self.nodes for name, age in series(node).items() if name.startswith("outbox_due") and age and "mail" not in name}
        wait(aged, 60, "a due message")
        self.assertEqual(aged(), {'outbox_due_seconds{keyspace="t",topic="stuck"}'})
        outbox = rpc.OutboxStub(self.node.channel)
        keyspace_id = next(it.id for it in self.node.admin.KeyspaceList(pb.KeyspaceListRequest(), timeout=30).keyspaces if it.name == "t")
        tallies = [outbox.Tally(pb.OutboxTallyRequest(keyspace_id=keyspace_id, topic=topic), timeout=30).topics for topic in topics]
        self.assertEqual([(it.topic, it.due_age_us > 0) for it, in tallies], [("stuck", True), ("later", False), ("paused", False)])
        self.assertRaisesRegex(grpc.RpcError, "NOT_FOUND", outbox.Tally, pb.OutboxTallyRequest(keyspace="t", topic="none"), timeout=30)
        waiting, = outbox.Show(pb.OutboxShowRequest(keyspace="t", topic="stuck"), timeout=30).effects
        effect = pb.EffectRef(topic="stuck", key=b"a", position=waiting.position)
        outbox.Amend(pb.OutboxAmendRequest(keyspace_id=keyspace_id, amendment=pb.AMENDMENT_SKIP, effects=[effect]), timeout=30)
        wait(lambda: not aged(), 60, "no due message")

    def test_a_message_that_keeps_failing_ages(self):
        # Regression: each retry restarted the wait, so a worker that always failed raised no alert.
        outbox = rpc.OutboxStub(self.node.channel)
        for topic, failures, last_delay_ms in (("postponed", 10, 3600000), ("flaky", 9, 300000), ("failing", 10, 300000)):
            cli("outbox", "topics", "create", "t", topic, address=self.cluster.addresses)
            self.addCleanup(cli, "outbox", "topics", "delete", "t", topic, "--force", address=self.cluster.addresses)
            self.node.data_service.Commit(pb.CommitRequest(keyspace="t", mutations=[pb.Mutation(emit={"topic": topic, "key": b"a"})]), timeout=30)
            requests = queue.SimpleQueue()
            requests.put(pb.SubscribeRequest(keyspace="t", topic=topic))
            deliveries = (it for batch in outbox.Subscribe(iter(requests.get, None), timeout=90) for it in batch.effects)
            for delay_ms, it in zip([1] * (failures - 1) + [last_delay_ms], deliveries):
                effect = pb.EffectRef(key=b"a", position=it.position)
                requests.put(pb.SubscribeRequest(answers=[pb.Answer(effect=effect, later_ms=delay_ms, tries=it.tries)]))
            requests.put(None)
            self.assertEqual(list(deliveries), [])

        def aged(seconds):
            return {name for node in self.nodes for name, age in series(node).items()
                    if name.startswith("outbox_due") and age > seconds and "mail" not in name}
        failing = 'outbox_due_seconds{keyspace="t",topic="failing"}'
        wait(lambda: aged(3) == aged(0) == {failing}, 30, "only the failing topic")

    def test_past_backlogs_do_not_use_up_the_series(self):
        # Regression: once 256 names had had a backlog, a node reported all later ones as "(other)".
        name, topics = "renamed", [f"mail{number}" for number in range(60)]
        self.cluster.create(name, shards=1)
        self.addCleanup(lambda: cli("keyspace", "delete", name, address=self.cluster.addresses))
        for topic in topics:
            self.node.admin.TopicCreate(pb.TopicCreateRequest(keyspace=name, name=topic), timeout=30)
        self.node.data_service.Commit(pb.CommitRequest(keyspace=name, mutations=[{"emit": {"topic": it, "key": b"a"}} for it in topics]), timeout=30)
        for _ in range(5):
            cli("keyspace", "alter", name, "--name", name + "x", address=self.cluster.addresses)
            name += "x"
            wanted = {f'outbox_due_seconds{{keyspace="{name}",topic="{topic}"}}' for topic in topics}
            wait(lambda: wanted <= {it for node in self.nodes for it in series(node)}, 30, "a series for each topic")

    def test_peers_stores_and_the_process(self):
        put(self.node, "t", b"a", b"1")
        wait(lambda: series(self.node)['peer_up{peer="2"}'] == 1 and series(self.node)["clock_synced"] == 1, 30, "a peer, and a good clock")
        found = series(self.node)
        for name in ('peer_round_trip_seconds{peer="3"}', 'peer_bytes_total{direction="in"}', "log_sync_duration_seconds_sum", "disk_healthy",
                     'disk_free_bytes{store="log"}', 'store_memtable_bytes{store="log"}', "loop_turn_duration_seconds_sum", "cluster_version",
                     "process_cpu_seconds_total"):
            self.assertGreater(found[name], 0, name)
        process = pathlib.Path(f"/proc/{self.node.process.pid}")
        self.assertAlmostEqual(found["process_open_fds"], len(os.listdir(process / "fd")), delta=5)
        resident = int((process / "statm").read_text().split()[1]) * os.sysconf("SC_PAGESIZE")
        self.assertAlmostEqual(found["process_resident_memory_bytes"] / resident, 1, delta=0.3)


class LinksAndClocksTest(unittest.TestCase):
    def test_a_stalled_peer_shows_in_the_tail_of_its_round_trips(self):
        node, *_, stalled = (cluster := self.enterContext(Cluster(3, http=True)).found()).nodes
        peer = next(number for number, it in cluster.node_ids().items() if it is stalled)

        def fast_and_slow():
            found = series(node)
            fast, every = (found.get(f'peer_round_trip_duration_seconds_bucket{{peer="{peer}",le="{le}"}}', 0) for le in ("0.262144", "+Inf"))
            return fast, every - fast

        def counts_a_stall():
            _, before = fast_and_slow()
            stalled.pause()
            time.sleep(0.8)
            stalled.resume()
            time.sleep(0.3)
            return fast_and_slow()[1] >= before + 3
        wait(lambda: fast_and_slow()[0] > 0, 30, "fast round trips")
        wait(counts_a_stall, 30, "slow round trips")

    def test_drift_shows_only_at_the_node_that_drifts(self):
        nodes = self.enterContext(Cluster(3, http=True)).found().nodes
        start = time.monotonic()

        def shows():
            nodes[0].admin.DevClock(pb.DevClockRequest(offset_ms=round(-5 * (time.monotonic() - start))), timeout=10)
            return all(abs(series(node)["clock_drift_ppm"] - ppm) < 1500 for node, ppm in zip(nodes, (-5000, 0, 0)))
        wait(shows, 60, "a loss of 5 ms per second")

    def test_a_clock_that_jumps_back_leaves_the_hlc_ahead(self):
        node = self.enterContext(Cluster(1, http=True)).found().create("t", 1, 1).nodes[0]
        put(node, "t", b"k", b"v")
        jumps = series(node)["clock_jumps_total"]
        for offset_s, lead_s in ((-3600, 3600), (0, 0)):
            node.admin.DevClock(pb.DevClockRequest(offset_ms=1000 * offset_s), timeout=10)
            wait(lambda: abs(series(node)["clock_hlc_lead_seconds"] - lead_s) < 60, 30, f"a lead of {lead_s} s")
        self.assertEqual(series(node)["clock_jumps_total"], jumps + 2)


class ScaleTest(unittest.TestCase):
    def test_ten_thousand_shards_add_no_series(self):
        with Cluster(1, http=True) as cluster:
            node = cluster.found().create("first", 1, 1).nodes[0]
            wait(lambda: series(node).get('replicas{role="leader"}') == 2, 30, "two leaders")
            before = set(series(node))
            for i in range(10):
                node.admin.KeyspaceCreate(pb.KeyspaceCreateRequest(name=f"many{i}", shard_count=1000, replicas=1), timeout=120)
            wait(lambda: series(node)['replicas{role="leader"}'] == 10002, 120, "all leaders")
            self.assertEqual(set(series(node)) - before, set())

    def test_reads_of_files_count_in_the_cache(self):
        with Cluster(1, "  write_buffer_mb: 1", http=True) as cluster:
            node = cluster.found().create("t", 1, 1).nodes[0]
            for i in range(300):  # more than the cache holds
                put(node, "t", b"%d" % i, os.urandom(100000))
            wait(lambda: series(node)['store_size_bytes{store="data"}'] > 1000000, 60, "a flush")
            before = series(node)
            for name in ('store_cache_requests_total{result="miss"}', 'store_cache_requests_total{result="hit"}'):
                wait(lambda: all(get(node, "t", b"%d" % (i // 2)) for i in range(600)) and series(node)[name] > before[name], 60, name)

    def test_a_stopped_loop_delays_no_scrape(self):
        with Cluster(1, http=True) as cluster:
            node = cluster.found().create("t", 1, 1).nodes[0]
            loop = int(procfs.threads(node.process.pid, "shard")[0].name)
            ptrace = ctypes.CDLL(None).ptrace
            if ptrace(PTRACE_SEIZE, loop, None, None) != 0:
                self.skipTest("this machine lets no parent stop a thread of its child")
            try:
                ptrace(PTRACE_INTERRUPT, loop, None, None)
                os.waitpid(loop, WAIT_FOR_THREADS)
                self.assertRaises(grpc.RpcError, get, node, "t", b"k", timeout=1)
                self.assertGreater(series(node)["loop_queue_tasks"], 0)
                self.assertEqual(page(node, "/healthz")[0], 200)
                wait(lambda: page(node, "/healthz") == (503, "the shard loop has not turned for 30 s\n"), 90, "a failing probe")
            finally:
                ptrace(PTRACE_DETACH, loop, None, None)
            wait(lambda: page(node, "/healthz")[0] == 200, 30, "a loop that turns")


if __name__ == "__main__":
    unittest.main()
