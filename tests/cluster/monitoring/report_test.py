# SPDX-License-Identifier: Apache-2.0
"""`lightcone report` on real clusters: it names each injected fault, with its nodes and time, and nothing else."""
import contextlib
import json
import pathlib
import re
import shutil
import threading
import time
import unittest

import grpc

from cluster import Cluster, cli, put, transfer, wait
from log_lines import line, lines
from regions import regions
from slow_sync import slow_sync_library
from stalls import repeat_after_stall
from stubs import pb

SHIM = str(pathlib.Path("bazel-bin/tests/upgrade/clock_shim.so").resolve())
TOLERANCE_S = 2
FAULT_S = 5


class ReportCase(unittest.TestCase):
    maxDiff = None

    def use(self, cluster):
        self.cluster, self.nodes, self.injected = cluster, cluster.node_ids(), []
        self.settle()
        self.start = time.time()

    def three_nodes(self, extra="log:\n  slow_ms: 500\ndisk:\n  recover_ms: 3000"):
        cluster = Cluster(3, extra)
        library = slow_sync_library(cluster.directory.name)
        for node in cluster.nodes:
            node.environment = {"LD_PRELOAD": library}
        self.enterContext(cluster).found().create("t", shards=1)
        self.shard = cluster.shards("t", cluster.nodes[0])[0].id
        self.use(cluster)

    def keep_writing(self, node, keyspace="t"):
        done = threading.Event()

        def write():
            while not done.wait(0.02):
                with contextlib.suppress(grpc.RpcError):
                    put(node, keyspace, b"k", b"v")
        writer = threading.Thread(target=write)
        writer.start()
        self.addCleanup(writer.join)
        self.addCleanup(done.set)

    def report(self, *arguments):
        return json.loads(cli("report", "--format", "json", *map(str, arguments), address=self.cluster.addresses).stdout)

    def settle(self):
        def settled():
            report = self.report()
            return not any(entry["open"] for entry in report["faults"] + report["recoveries"]) and all(log["lines"] for log in report["logs"])
        self.cluster.wait_until_whole(120)
        try:
            wait(settled, 120, "the end of all faults")
        except AssertionError:
            self.fail(cli("report", address=self.cluster.addresses).stdout)

    @contextlib.contextmanager
    def fault(self, kind, nodes, begin, end):
        """Records the periods in which the fault began and ended."""
        position, times = len(self.injected), [time.time()]
        begin()
        times.append(time.time())
        time.sleep(FAULT_S)
        yield
        times.append(time.time())
        end()
        self.injected.insert(position, (kind, nodes, *times, time.time()))

    def inject(self, *fault):
        with self.fault(*fault):
            pass
        self.settle()

    def restart(self, node):
        starts = len(lines(node, "node.core.started"))
        node.start()
        wait(lambda: len(lines(node, "node.core.started")) > starts, 60)

    def check(self, *sources):
        report = self.report("--from", f"@{self.start:.3f}", *sources)
        self.assertEqual([(fault["kind"], fault["nodes"]) for fault in report["faults"]], [item[:2] for item in self.injected], report["faults"])
        for fault, (_, _, *times) in zip(report["faults"], self.injected):
            errors = [max(low - fault[key] / 1e6, fault[key] / 1e6 - high, 0) for key, (low, high) in (("from_us", times[:2]), ("to_us", times[2:]))]
            print(f"{fault['kind']}: start off by {errors[0]:.2f} s, end by {errors[1]:.2f} s")
            self.assertLessEqual(max(errors), TOLERANCE_S, fault)
            self.assertFalse(fault["open"] or fault["uncertain"], fault)
        self.assertEqual([gap for gap in report["missing_logs"] if gap["reason"] != "suppressed"], [])
        return report

    def check_live_and_saved(self):
        self.check(*(node.log for node in self.cluster.nodes))
        return self.check()

    def set_clock(self, number, offset_ms):
        self.nodes[number].admin.DevClock(pb.DevClockRequest(offset_ms=offset_ms), timeout=10)

    def inject_clock_step(self, number, offset_ms):
        self.inject("clock", [number], lambda: self.set_clock(number, offset_ms), lambda: self.set_clock(number, 0))


class CalmTest(ReportCase):
    @repeat_after_stall
    def test_ordinary_work_is_no_fault(self):
        self.three_nodes("")
        self.keep_writing(self.nodes[1])
        for number in 1, 2, 3:
            transfer(self.cluster, self.shard, number)
        self.cluster.create("more", shards=8)
        cli("shard", "split", str(self.shard), "m", address=self.cluster.addresses)
        time.sleep(2 * FAULT_S)
        report = self.check_live_and_saved()
        self.assertEqual((report["recoveries"], report["errors"], report["notes"]), ([], [], []))
        self.assertEqual({(change["reason"], "cause" in change) for change in report["leader_changes"]}, {("transfer", False)})


class FaultTest(ReportCase):
    @repeat_after_stall
    def test_a_partition_a_clock_step_a_slow_disk_and_a_kill(self):
        self.three_nodes()
        one, two, three = (self.nodes[number] for number in (1, 2, 3))
        self.keep_writing(one)
        transfer(self.cluster, self.shard, 3)
        self.inject("partition", [3], lambda: three.admin.DevBlock(pb.DevBlockRequest(nodes=[1, 2]), timeout=10),
                    lambda: three.admin.DevBlock(pb.DevBlockRequest(), timeout=10))
        transfer(self.cluster, self.shard, 2)
        self.inject_clock_step(2, 3600_000)
        transfer(self.cluster, self.shard, 3)
        delay = three.data.with_suffix(".sync_ms")
        with self.fault("disk", [3], lambda: delay.write_text("900"), lambda: delay.write_text("")):
            # A slow leader stays while the other disks lag too, as they may on a busy machine.
            wait(lambda: self.cluster.leader_of(self.shard, one) is not three, 60, "the slow leader's handover")
        self.settle()
        transfer(self.cluster, self.shard, 2)
        self.inject("down", [2], two.kill, lambda: self.restart(two))

        report = self.check_live_and_saved()
        self.assertEqual(report["faults"][0]["peers"], [1, 2])
        self.assertAlmostEqual(report["faults"][1]["offset_ms"], 3600_000, delta=200)
        causes = {(change["previous"], change["reason"], change["cause"]["id"], change["cause"]["basis"])
                  for change in report["leader_changes"] if change["shard"] == self.shard and "cause" in change}
        self.assertEqual(causes, {(3, "leader_silent", "F1", "logged"), (2, "clock", "F2", "logged"), (3, "disk", "F3", "logged"),
                                  (2, "leader_silent", "F4", "logged")}, report["leader_changes"])
        self.assertIn(("Commit", "leader", "F1"),
                      {(call["method"], call["waited"], call.get("cause", {}).get("id")) for call in report["slow_calls"]})
        self.assertIn("node 3 could not reach the leader", next(entry["text"] for entry in report["recoveries"] if "F1" in entry["faults"]))
        for fault in report["faults"][0], report["faults"][3]:
            converged = max(entry["to_us"] for entry in report["recoveries"] if fault["id"] in entry["faults"])
            self.assertGreater(converged, fault["to_us"] - 500_000)

    @repeat_after_stall
    def test_a_majority_of_clocks_step(self):
        def step(offset_ms, *numbers):
            for number in numbers:
                self.nodes[number].admin.DevClock(pb.DevClockRequest(offset_ms=offset_ms), timeout=10)
                time.sleep(0.5)
        self.three_nodes()
        self.inject("clock", [1], lambda: step(3600_000, 1, 2), lambda: step(0, 1, 2))
        self.injected.append(("clock", [2], *self.injected[0][2:]))
        self.assertEqual(self.check_live_and_saved()["notes"], [])

        step(7200_000, 1, 2, 3)
        wait(lambda: all(lines(node, "node.clock.adopted") for node in self.cluster.nodes), 180, "the new time")
        report = self.report("--from", f"@{self.start:.3f}")
        self.assertEqual([(*fault["nodes"], fault["open"]) for fault in report["faults"]], [(number, False) for number in (1, 2, 1, 2, 3)])
        self.assertEqual((report["missing_logs"], len(report["notes"])), ([], 3))

    @repeat_after_stall
    def test_a_node_that_starts_with_a_wrong_clock(self):
        self.three_nodes()
        node = self.nodes[3]
        node.stop()
        node.environment = {"LD_PRELOAD": SHIM, "CLOCK_SHIM_OFFSET_S": "-86400"}
        self.restart(node)
        line(node, "node.clock.skewed", state="began")
        stop, clock = self.report("--from", f"@{self.start:.3f}")["faults"]
        self.assertEqual((stop["kind"], stop["open"], clock["kind"], clock["nodes"], clock["open"]), ("stopped", False, "clock", [3], True))
        self.assertAlmostEqual(clock["offset_ms"], -86400_000, delta=200)
        self.assertTrue(self.start < stop["to_us"] / 1e6 < time.time())

    @repeat_after_stall
    def test_replicas_have_not_converged_while_a_follower_lags(self):
        self.three_nodes("disk:\n  slow_ms: 100000\n  sick_ms: 200000\n  stop_ms: 300000")
        self.keep_writing(self.nodes[1])
        for shard in 1, self.shard:
            transfer(self.cluster, shard, 1)
        delay = self.nodes[3].data.with_suffix(".sync_ms")
        delay.write_text("90000")
        wait(lambda: any(entry["open"] for entry in self.report()["recoveries"]), 60, "a lag")
        time.sleep(1)
        released = time.time()
        delay.write_text("")
        self.settle()
        self.assertGreater(self.report()["recoveries"][-1]["to_us"] / 1e6, released)


class OverlapTest(ReportCase):
    @repeat_after_stall
    def test_a_clock_step_a_pause_and_a_kill_during_a_partition(self):
        self.three_nodes("")
        one, two, three = (self.nodes[number] for number in (1, 2, 3))

        def block(*numbers):
            for node in one, two:
                node.admin.DevBlock(pb.DevBlockRequest(nodes=numbers), timeout=10)

        with self.fault("partition", [3], lambda: block(3), block):
            with self.fault("clock", [3], lambda: self.set_clock(3, -60_000), lambda: self.set_clock(3, 0)):
                with self.fault("frozen", [2], two.pause, two.resume):
                    pass
            line(three, "node.clock.skewed", state="ended")
            with self.fault("down", [3], three.kill, lambda: self.restart(three)):
                pass
            line(three, "peer.silent", reason="never_heard")
        self.settle()
        self.assertEqual(self.check_live_and_saved()["faults"][0]["text"], "Node 3 was partitioned from nodes 1 and 2.")
        without = self.report("--from", f"@{self.start:.3f}", one.log, two.log)
        self.assertEqual([(fault["kind"], fault["nodes"]) for fault in without["faults"]], [("unreachable", [3]), ("frozen", [2])])

    @repeat_after_stall
    def test_a_node_that_never_reached_a_majority_does_not_know_its_skew(self):
        self.three_nodes("")
        for node in self.cluster.nodes:
            node.kill()
        self.restart(self.nodes[1])
        line(self.nodes[1], "peer.silent", reason="never_heard")
        self.set_clock(1, 60_000)
        line(self.nodes[1], "node.clock.stepped")
        time.sleep(1)
        [clock] = [fault for fault in self.report()["faults"] if fault["kind"] == "clock"]
        self.assertIn("stepped forward", clock["text"])


class OutageTest(ReportCase):
    @repeat_after_stall
    def test_it_works_without_a_quorum_and_at_any_log_level(self):
        self.three_nodes("log:\n  level: error")
        self.nodes[2].kill()
        self.nodes[3].pause()

        def outages():
            return {(fault["kind"], *fault["nodes"], fault["uncertain"]) for fault in self.report()["faults"] if fault["open"]}
        wait(lambda: outages() == {("down", 2, True), ("unreachable", 3, True)}, 60, "both outages")
        report = self.report()
        self.assertEqual([(gap["reason"], gap["nodes"]) for gap in report["missing_logs"]], [("absent", [2]), ("absent", [3])])
        self.assertTrue(report["recoveries"][-1]["open"])


class RegionsTest(ReportCase):
    @repeat_after_stall
    def test_faults_between_distant_regions_with_an_active_active_keyspace(self):
        world = self.enterContext(regions({"eu-west": 2, "us-east": 2, "ap-southeast": 1}, distance=True))
        world.cluster.create("t")
        cli("keyspace", "create", "carts", "--everywhere", "--replicas", "1", address=world.cluster.addresses)
        self.use(world.cluster)
        self.keep_writing(world.nodes["eu-west"][0])
        self.keep_writing(world.nodes["eu-west"][0], "carts@eu-west")
        far = world.nodes["ap-southeast"][0]
        self.inject("partition", sorted(world.ids[node] for node in world.nodes["us-east"]),
                    lambda: world.partition({"eu-west", "ap-southeast"}), world.heal)
        self.inject("frozen", [world.ids[far]], far.pause, far.resume)
        self.inject_clock_step(world.ids[far], -30_000)
        self.inject("stopped", [world.ids[far]], far.stop, lambda: self.restart(far))
        self.inject("down", [world.ids[far]], far.kill, lambda: self.restart(far))
        self.assertIn("F1", self.check_live_and_saved()["recoveries"][0]["faults"])


class ActionsTest(ReportCase):
    def test_destructive_actions_are_listed(self):
        # Regression: the report said nothing of what operators had done.
        self.cluster = self.enterContext(Cluster(1)).found()
        backups = pathlib.Path(self.cluster.directory.name) / "backups"

        def run(words):
            return cli(*words.split(), address=self.cluster.addresses).stdout
        for words in ("keyspace create shop --shards 1", "keyspace create next --shards 1", "outbox topics create shop mail", "kv put shop k 1",
                      f"backup create shop --to {backups}", "kv put shop k 2", f"backup restore {backups} --into shop --replace",
                      "outbox topics delete shop mail --force", "keyspace alter shop --retention 1h", "keyspace alter next --name shop --replace",
                      "keyspace delete shop"):
            run(words)
        expected = ("Operator actions.*shop was fenced.*shop was restored in place.*mail of keyspace shop was deleted by force"
                    ".*retention of keyspace shop was set to 1 h.*next was swapped in as shop.*Keyspace shop was deleted")
        wait(lambda: re.search(expected, run("report"), re.DOTALL), 30, run("report"))
        texts = [action["text"] for action in self.report()["actions"]]
        self.assertEqual([sum(text.startswith(f"Keyspace shop was {what}") for text in texts) for what in ("restored", "deleted")], [1, 1])

    # Regression: its shutdown never ended if the other logs began after the decommission.
    def test_a_decommission_that_no_log_shows(self) -> None:
        self.cluster = self.enterContext(Cluster(2)).found(replicas=1)
        kept, gone = (self.cluster.node_ids()[number] for number in (1, 2))
        gone.stop()
        cli("node", "decommission", "2", "--wait", address=kept.rpc, timeout=120)
        kept.stop()
        shutil.rmtree(kept.data / "events")
        kept.start()
        wait(lambda: cli("node", "list", address=kept.rpc, check=False).returncode == 0, 60, "the restart")
        report = self.report("--live", gone.log)
        self.assertEqual([it["text"] for it in report["faults"] + report["missing_logs"] if it["nodes"] == [2]], [])

    def test_an_action_that_timed_out_is_listed(self):
        # Regression: only successful requests were logged, although one that times out may still commit.
        self.cluster = self.enterContext(Cluster(3)).found().create("shop", shards=1).create("next", shards=1)
        leader = self.cluster.node_ids()[self.cluster.nodes[0].admin.ClusterStatus(pb.ClusterStatusRequest(), timeout=30).catalog_leader]
        self.assertRaises(grpc.RpcError, leader.admin.KeyspaceDelete, pb.KeyspaceRetireRequest(keyspace="refused"), timeout=30)
        keyspace = leader.admin.KeyspaceList(pb.KeyspaceListRequest(), timeout=30).keyspaces[0].id
        others = [node for node in self.cluster.nodes if node is not leader]
        for node in others:
            node.pause()
        for call, request in ((leader.admin.KeyspaceDelete, pb.KeyspaceRetireRequest(keyspace_id=keyspace)),
                              (leader.admin.KeyspaceAlter, pb.KeyspaceAlterRequest(keyspace="next", retention_ms=3_600_000)),
                              (leader.admin.KeyspaceCreate, pb.KeyspaceCreateRequest(name="harmless"))):
            self.assertRaises(grpc.RpcError, call, request, timeout=2)
        for node in others:
            node.resume()
        wait(lambda: len(self.report()["actions"]) >= 2, 30, "both requests")
        self.assertEqual([it["text"] for it in self.report()["actions"]],
                         [f"A request to {what} failed, but may have taken effect."
                          for what in ("delete keyspace shop", "change the retention of keyspace next")])


if __name__ == "__main__":
    unittest.main()
