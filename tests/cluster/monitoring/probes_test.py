# SPDX-License-Identifier: Apache-2.0
"""/healthz, /readyz and /servingz, and the port that serves them."""
import concurrent.futures
import http.client
import json
import pathlib
import select
import socket
import threading
import time
import unittest

from cluster import Cluster, cli, run_daemon, serves, wait
from scrape import is_ready, page, series, total
from stubs import pb


class ReadyTest(unittest.TestCase):
    def test_a_rolling_restart_by_readyz_alone_fails_no_call(self):
        with Cluster(3, http=True) as cluster:
            cluster.found().create("bench", shards=8).create("idle", shards=200)
            done = threading.Event()

            def write(seconds, *how):
                """Runs of different lengths overlap, so that the load has no gap."""
                reports = []
                while not done.is_set():
                    journal = pathlib.Path(cluster.directory.name, f"{seconds}-{len(reports)}").as_posix()
                    report = cli("--format", "json", "bench", "--unique", "--journal", journal, "--seconds", seconds, "--warmup", "0",
                                 "--outstanding", "8", *how, address=cluster.addresses)
                    reports.append((json.loads(report.stdout), journal))
                return reports
            with concurrent.futures.ThreadPoolExecutor() as pool:
                loads = [pool.submit(write, "3"), pool.submit(write, "4", "--gateway"), pool.submit(write, "5", "--mode", "unary")]
                try:
                    wait(lambda: total(cluster.nodes, 'txn_commits_total{shards="one"}') > 1000, 60, "load")
                    for node in cluster.nodes * 2:
                        self.assertEqual(node.stop(), 0)
                        node.start()
                        wait(lambda: is_ready(node), 60, "a ready node")
                finally:
                    done.set()
            for report, journal in (run for load in loads for run in load.result()):
                self.assertEqual((report["aborted"], report["unknown"]), (0, 0), report)
                self.assertGreater(report["operations"], 0)
                cli("kv", "verify", "bench", journal, address=cluster.addresses)

    def test_a_node_is_not_ready_before_its_replicas_have_caught_up(self):
        with Cluster(3, http=True) as cluster:
            cluster.found().create("bench", shards=2)
            late = cluster.nodes[2]
            late.kill()
            cli("bench", "--seconds", "2", "--warmup", "0", "--value-size", "20000", address=cluster.nodes[0].rpc)
            shards = [cluster.nodes[0].admin.ShardShow(pb.ShardShowRequest(shard=shard), timeout=10) for shard in (16, 17)]
            committed = [max(replica.commit for replica in shown.replicas) for shown in shards]
            late.start()
            end = time.monotonic() + 120
            while not is_ready(late):  # without a pause: the moment after matters
                self.assertLess(time.monotonic(), end, page(late, "/readyz"))
            for shard, commit in zip((16, 17), committed):
                replicas = late.admin.ShardShow(pb.ShardShowRequest(shard=shard), timeout=10).replicas
                self.assertGreaterEqual(next(replica.applied for replica in replicas if replica.node == 3), commit)

    def test_the_checks_for_load_balancers_follow_the_quorum(self):
        def statuses():
            return [page(node, path)[0] for path in ("/healthz", "/readyz", "/readyz?quorum", "/servingz")]
        with Cluster(3, http=True) as cluster:
            node = cluster.nodes[2]
            wait(lambda: "cluster init" in page(node, "/readyz?quorum")[1], 30, "a node that waits for a cluster")
            self.assertEqual(statuses(), [200, 503, 503, 503])
            others = [number for number, it in cluster.found().create("t", 1).node_ids().items() if it is not node]
            wait(lambda: statuses() == [200] * 4, 30, "a node that serves")
            node.admin.DevBlock(pb.DevBlockRequest(nodes=others), timeout=10)
            wait(lambda: not serves(node, "lightcone.v1.Data"), 30, "an isolated node")
            self.assertEqual(statuses(), [200, 200, 503, 503])
            node.admin.DevBlock(pb.DevBlockRequest(), timeout=10)
            wait(lambda: statuses() == [200] * 4, 30, "a node that serves again")

    def test_a_node_that_reaches_no_other_is_alive_and_not_ready(self):
        with Cluster(3, http=True) as cluster:
            first, second, third = cluster.nodes
            wait(lambda: "cluster init" in page(first, "/readyz")[1], 30, "a node that waits to be founded")
            self.assertEqual((page(first, "/healthz")[0], page(first, "/readyz")[0]), (200, 503))
            self.assertNotIn("clock_synced", series(first))
            cluster.found().create("t")
            wait(lambda: is_ready(first), 30, "a ready node")
            second.kill()
            third.kill()
            wait(lambda: not serves(first), 30, "a node that misses its majority")
            self.assertTrue(is_ready(first))

            first.kill()
            first.start()
            wait(lambda: "catalog replicas" in page(first, "/readyz")[1], 30, "a node that waits for the catalogue")
            time.sleep(4)  # a node serves by the catalogue that it has after 3 s
            self.assertEqual((page(first, "/healthz")[0], page(first, "/readyz")[0]), (200, 503))
            second.start()
            wait(lambda: is_ready(first) and is_ready(second), 30, "two ready nodes")

    def test_a_shard_without_a_majority_keeps_no_node_from_being_ready(self):
        with Cluster(5, http=True) as cluster:
            cluster.found().create("t", shards=1)
            nodes = cluster.node_ids()
            if {replica.node for replica in Cluster.shards("t", nodes[1])[0].replicas} != {1, 4, 5}:
                cli("shard", "place", "16", "--voters", "1,4,5", "--wait", address=cluster.addresses)
            for number in (4, 5, 1):
                nodes[number].kill()
            nodes[1].start()
            wait(lambda: is_ready(nodes[1]), 60, "a ready node")
            wait(lambda: series(nodes[1])["shards_without_leader"] == 1, 30, "one shard without a leader")

    def test_a_stopping_node_is_not_ready(self):
        with Cluster(1, http=True) as cluster:
            node = cluster.found().nodes[0]
            wait(lambda: is_ready(node), 30, "a ready node")
            for _ in range(10):  # it refuses calls for a tenth of a second, which a busy machine may miss
                node.process.terminate()
                while (answer := page(node, "/readyz"))[0] == 200:
                    pass
                node.process.wait()
                if answer[0] != 0:
                    break
                node.start()
                wait(lambda: is_ready(node), 30, "a ready node")
            self.assertEqual(answer, (503, "the node is stopping\n"))


class PortTest(unittest.TestCase):
    def test_other_pages_and_methods_are_refused_with_a_reason(self):
        with Cluster(1, http=True) as cluster:
            node = cluster.found().nodes[0]
            self.assertEqual(page(node, "/"), (404, "no such page; this port has /metrics /healthz /readyz /servingz\n"))
            self.assertEqual(page(node, "/metrics", "POST"), (405, "only GET and HEAD\n"))
            self.assertEqual(page(node, "/healthz?verbose", "HEAD"), (200, ""))

    def test_slow_clients_get_16_connections_and_lose_them(self):
        with Cluster(1, http=True) as cluster:
            node = cluster.found().nodes[0]
            host, port = node.http.split(":")
            slow = [self.enterContext(socket.create_connection((host, int(port)), 10, ("127.0.0.2", 0))) for _ in range(70)]
            self.assertEqual(page(node, "/healthz"), (200, "ok\n"))
            wait(lambda: len(select.select(slow, [], [], 0)[0]) >= 70 - 16, 30, "the end of all but 16")

            def trickle():
                for one in list(slow):
                    try:
                        one.send(b"G")
                    except OSError:
                        slow.remove(one)
                return not slow
            wait(trickle, 60, "the end of connections that are never silent")
            connection = http.client.HTTPConnection(node.http, timeout=10, source_address=("127.0.0.2", 0))
            self.addCleanup(connection.close)
            connection.request("GET", "/healthz")
            self.assertEqual(connection.getresponse().status, 200)

    def test_a_named_port_must_be_free_and_the_default_need_not(self):
        with Cluster(1, http=True) as cluster:
            taken = cluster.found().nodes[0].http
            done = run_daemon("dev", "--rpc", "127.0.0.1:0", "--http", taken)
            self.assertEqual((done.returncode, done.stderr), (1, f"lightconed: listen.http: listen on {taken}: Address already in use\n"))
        with Cluster(2) as cluster:
            cluster.found(1)
            self.assertTrue(any("event=daemon.http.absent" in node.log_text() for node in cluster.nodes))


if __name__ == "__main__":
    unittest.main()
