# SPDX-License-Identifier: Apache-2.0
"""Founding a cluster and creating keyspaces while nodes are late, silent or taken."""
import contextlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import threading
import time
import unittest

import grpc

from cluster import LIGHTCONE, LIGHTCONED, ROOT, Cluster, cli, free_ports, move, wait
from stubs import pb


class FoundTest(unittest.TestCase):
    def nodes(self):
        """Returns three nodes that are not started."""
        cluster = Cluster()
        self.addCleanup(cluster.__exit__, None, None, None)
        return cluster.nodes

    def start_late(self, node, seconds):
        timer = threading.Timer(seconds, node.start)
        timer.start()
        self.addCleanup(timer.join)

    # Regression: a keyspace silently got one replica while the initial members were still joining.
    # Regression: `cluster init` bootstrapped a single node while its seeds were starting.
    def test_init_waits_for_its_node_and_the_seeds(self):
        one, two, three = nodes = self.nodes()
        one.config.write_text(one.config.read_text().replace(f"- {one.peer}", f"- {one.peer.replace('127.0.0.1', 'localhost')}"))
        for node, seconds in ((one, 0.3), (three, 0.8), (two, 1.6)):
            self.start_late(node, seconds)
        self.assertEqual(json.loads(cli("cluster", "init", "--format", "json", address=one.rpc).stdout)["replicas"], 3)
        listed = json.loads(cli("node", "list", "--format", "json", address=one.rpc).stdout)["nodes"]
        self.assertEqual([it["rpc_address"] for it in listed], [node.rpc for node in nodes])
        done = cli("keyspace", "create", "t", "--shards", "8", address=one.rpc)
        self.assertRegex(done.stdout, r"\Akeyspace t, id \d+, 3 replicas\nmode strict\n8 shards, split at 3 8 L a e l r\n\Z")
        self.assertEqual(done.stderr, "")

    def test_a_machine_image_may_hold_a_node_that_has_not_joined(self):
        with contextlib.ExitStack() as stack:
            cluster = Cluster(4)
            stack.callback(cluster.__exit__, None, None, None)
            original, *clones = cluster.nodes
            original.start()
            original.admin.ClusterStatus(pb.ClusterStatusRequest(), timeout=60, wait_for_ready=True)
            original.stop()
            for node in clones:
                shutil.copytree(original.data, node.data)
            for node in cluster.nodes:
                node.start()
            cli("cluster", "init", "--replicas", "3", address=original.rpc, timeout=60)
            cluster.wait_until_whole()
            self.assertEqual(len(cluster.node_ids()), 4)

    # Regression: further nodes joined first, so init returned early and called the initial members silent.
    def test_init_waits_for_the_initial_members_among_more_nodes(self):
        with Cluster(6) as cluster:
            first = cluster.nodes[0]
            request = pb.ClusterInitRequest(replicas=9)
            wait(lambda: "only 6 of" in first.admin.ClusterInit.future(request, timeout=0.5).details(), 60, "all join requests")
            response = first.admin.ClusterInit(pb.ClusterInitRequest(replicas=3), timeout=60)
            self.assertEqual((response.replicas, list(response.missing)), (3, []))

    def test_a_silent_seed_needs_a_number(self):
        one, two, three = self.nodes()
        one.start()
        done = cli("--timeout", "3000", "cluster", "init", address=one.rpc, check=False)
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stderr, rf"{two.peer}.*silent.*--replicas N")
        cli("cluster", "init", "--replicas", "1", address=one.rpc)
        self.assertIn("1 of 3 replicas", cli("--timeout", "3000", "keyspace", "create", "a", address=one.rpc).stderr)
        told = json.loads(cli("--timeout", "3000", "keyspace", "create", "b", "--format", "json", address=one.rpc).stdout)
        self.assertEqual((told["keyspace"]["replicas"], told["replicas_wanted"], told["warning"][:15]), (1, 3, "1 of 3 replicas"))
        self.start_late(two, 0.3)
        self.start_late(three, 0.3)
        self.assertIn("3 replicas", cli("keyspace", "create", "c", address=one.rpc).stdout)

    # Regression: `cluster init` bootstrapped a second cluster although its seeds belonged to one.
    def test_no_second_cluster_beside_one_without_a_majority(self):
        with Cluster() as cluster:
            one, two, three = cluster.found().nodes
            two.kill()
            three.kill()
            shutil.rmtree(three.data)
            three.start()
            for options in (("--replicas", "1"), ()):
                done = cli("cluster", "init", *options, address=three.rpc, check=False)
                self.assertEqual(done.returncode, 1)
                self.assertRegex(done.stderr, f"{one.peer}.*belongs to a cluster already")

    # Regression: each node bootstrapped its own cluster, and the clusters refused each other.
    def test_init_on_every_node_at_once_creates_one_cluster(self):
        with Cluster() as cluster:
            request = pb.ClusterInitRequest(replicas=9)
            for node in cluster.nodes:
                wait(lambda: "only 3 of" in node.admin.ClusterInit.future(request, timeout=0.5).details(), 60, "all join requests")
            for node in cluster.nodes:
                node.pause()
            request = pb.ClusterInitRequest(replicas=3)
            calls = [node.admin.ClusterInit.future(request, timeout=60) for node in cluster.nodes]
            for node in cluster.nodes:
                node.resume()
            codes = [call.code() for call in calls]
            self.assertEqual(codes.count(grpc.StatusCode.OK), 1)
            self.assertEqual(codes.count(grpc.StatusCode.ALREADY_EXISTS), 2)
            cluster.wait_until_whole()

    def test_the_manual_can_be_pasted(self):
        page = "".join((ROOT / f"docs/how-to/{name}.md").read_text() for name in ("deploy", "troubleshooting", "placement"))
        sections = ("Bootstrap a cluster", "Inspect the cluster", "Moving replicas")
        script = "".join(re.search(rf"(?s)## {name}\n.*?```sh\n(.*?)```", page)[1] for name in sections)
        backup = (ROOT / "docs/how-to/backup.md").read_text().split("## Take a backup\n")[1]
        script += "".join(re.findall(r"(?m)^ *\$ (.*\n)", backup)).replace("/srv/backups", "backups")
        script = script.replace("--at -1h", "--at now")  # the keyspace did not exist an hour ago
        ports = free_ports(8)
        script = re.sub(r"74([1-4])([01])\b", lambda port: str(ports[2 * int(port[1]) - 2 + int(port[2])]), script)
        path = os.pathsep.join([str(pathlib.Path(program).parent) for program in (LIGHTCONE, LIGHTCONED)] + [os.environ["PATH"]])
        with tempfile.TemporaryDirectory() as folder:
            done = subprocess.run(["bash", "-exc", "trap 'kill $(jobs -p); wait' EXIT\n" + script], cwd=folder, env={"PATH": path},
                                  capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)


class PauseTest(unittest.TestCase):
    @staticmethod
    def refusal(node, replicas):
        return node.admin.ClusterInit.future(pb.ClusterInitRequest(replicas=replicas), timeout=0.5).details() or ""

    def refused_call(self, cluster):
        """Returns a call on the second node that the first has refused, or None if the second won the tie."""
        first, second, frozen = cluster.nodes
        for node in cluster.nodes:
            move(node, node.peer, join=[first.peer])
        first.start()
        frozen.start()
        wait(lambda: "only 2 of" in self.refusal(first, 9), 60, "the join request")
        frozen.pause()
        self.assertIn("does not respond", self.refusal(first, 1))
        second.start()
        wait(lambda: "only 3 of" in self.refusal(first, 9), 60, "the other join request")
        wait(lambda: "only 1 of" in self.refusal(second, 9), 60, "the second node")
        call = second.admin.ClusterInit.future(pb.ClusterInitRequest(replicas=1), timeout=120)
        wait(lambda: call.done() or "another node is initializing" in self.refusal(second, 1), 60, "the vote")
        return None if call.done() else call

    # Regression: without --replicas this failed, although release 0.3 allowed it.
    def test_a_frozen_node_neither_blocks_init_nor_creates_a_second_cluster(self):
        with Cluster() as cluster:
            first, _, frozen = cluster.nodes
            for node in cluster.nodes:
                wait(lambda: "only 3 of" in self.refusal(node, 9), 60, "all join requests")
            frozen.pause()
            late = frozen.admin.ClusterInit.future(pb.ClusterInitRequest(), timeout=120)
            try:
                done = cli("--timeout", "7s", "cluster", "init", "--format", "json", address=first.rpc)
            finally:
                frozen.resume()
            self.assertEqual((json.loads(done.stdout)["replicas"], late.code()), (3, grpc.StatusCode.ALREADY_EXISTS))
            cluster.wait_until_whole()

    # Regression: the refusal expired during the pause, and the waiting call then created a cluster without asking again.
    def test_a_refused_node_does_not_bootstrap_after_a_pause(self):
        for _ in range(30):
            with contextlib.ExitStack() as stack:
                cluster = Cluster()
                stack.callback(cluster.__exit__, None, None, None)
                call = self.refused_call(cluster)
                if call is None:
                    continue
                cluster.nodes[1].pause()
                time.sleep(8.5)  # the fault: longer than a node yields
                cluster.nodes[1].resume()
                self.assertEqual(call.code(), grpc.StatusCode.FAILED_PRECONDITION)
                return
        self.fail("the second node won every tie")


if __name__ == "__main__":
    unittest.main()
