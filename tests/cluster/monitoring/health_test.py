# SPDX-License-Identifier: Apache-2.0
"""What load balancers, stock clients and operators hear of nodes that are frozen, dead or stopping."""
import json
import queue
import time
import unittest

import grpc

from cluster import Cluster, cli, put, serves, wait
from stubs import pb, rpc


def status(node):
    done = cli("cluster", "status", "--check", "--format", "json", address=node.rpc, check=False)
    told = json.loads(done.stdout)
    return done.returncode, told["away"], sorted(told["leaderless"])


class HealthTest(unittest.TestCase):
    # Regression: health and liveness relied on connections and the catalog instead of received messages.
    def test_a_frozen_node_then_a_lost_majority(self):
        with Cluster() as cluster:
            one, two, three = cluster.found().create("t", 1).nodes
            put(one, "t", b"k", b"v\n")
            wait(lambda: status(one) == (0, [], []))
            two.pause()
            wait(lambda: status(one) == (1, [2], []))
            self.assertTrue(serves(one))
            listed = json.loads(cli("node", "list", "--format", "json", address=one.rpc).stdout)["nodes"]
            self.assertEqual([(it["state"], it["alive"]) for it in listed], [("live", True), ("suspect", False), ("live", True)])
            # The time-out is shorter than an attempt to connect: waiting for the frozen node fails.
            for line, wanted in (("kv get t k", "v\n"), ("kv count t", "1\n"), ("kv scan t --keys-only", "k\n")):
                self.assertEqual(cli("--timeout", "2500", *line.split(), address=f"{two.rpc},{one.rpc}").stdout, wanted)
            three.kill()
            wait(lambda: status(one) == (1, [2, 3], [1, 16]) and not serves(one))
            self.assertEqual([serves(one, f"lightcone.v1.{name}") for name in ("Data", "Data.Read", "Outbox", "Admin")], [False, False, False, True])
            self.assertRegex(cli("cluster", "status", address=one.rpc).stdout,
                             r"(?s)unreachable +2: node 2, 3\n.*leader +2: shard 1, 16\n.*leader unknown")
            two.resume()
            wait(lambda: serves(one))

    def test_keepalive_each_second_and_a_stop(self):
        with Cluster(1) as cluster:
            node = cluster.found().create("t", 1, 1).nodes[0]
            self.assertTrue(serves(node, "grpc.health.v1.Health"))
            requests = queue.SimpleQueue()
            self.addCleanup(requests.put, None)
            with grpc.insecure_channel(node.rpc, [("grpc.keepalive_time_ms", 1000), ("grpc.http2.max_pings_without_data", 0)]) as channel:
                answers = rpc.DataStub(channel).Transact(iter(requests.get, None), timeout=60)
                requests.put(pb.TransactRequest(begin={"keyspace": "t"}))
                next(answers)
                time.sleep(9)
                requests.put(pb.TransactRequest(rollback={}))
                self.assertTrue(next(answers).rolled_back)
            watch = node.channel.unary_stream("/grpc.health.v1.Health/Watch")(b"", timeout=30)
            self.assertEqual(next(watch), b"\x08\x01")
            node.process.terminate()
            self.assertEqual(next(watch), b"\x08\x02")


if __name__ == "__main__":
    unittest.main()
