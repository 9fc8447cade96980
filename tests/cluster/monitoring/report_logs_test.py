# SPDX-License-Identifier: Apache-2.0
"""`lightcone report` on constructed logs: ambiguous evidence, missing logs, and files as people save them."""
import csv
import datetime
import gzip
import io
import json
import pathlib
import random
import subprocess
import tarfile
import tempfile
import unittest

from cluster import LIGHTCONE

EPOCH = 1795176000
END = 1000


class Logs:
    """The events of some nodes, in seconds since the cluster's first start."""

    def __init__(self, count=3):
        self.events = {node: [(0, f"node.core.started node={node} boot=1")] for node in range(1, count + 1)}
        for node in self.events:
            for at in range(1, END, 60):
                self.add(node, at, "node.alive", peers=",".join(map(str, self.others(node))), lines="LINES")

    def others(self, node):
        return [other for other in self.events if other != node]

    def add(self, node, at, event, **fields):
        signed = {} if event.startswith(("rpc.", "transport.", "daemon.", "log.")) or "suppressed" in fields else {"node": node}
        self.events[node].append((at, " ".join([event, *(f"{key}={value}" for key, value in {**signed, **fields}.items())])))

    def condition(self, node, event, start, end, **fields):
        self.add(node, start + 1, event, state="began", for_ms=1000, **fields)
        if end is not None:
            self.add(node, end, event, state="ended", for_ms=round((end - start) * 1000), **fields)

    def silent(self, node, peer, start, end, reason="no_messages"):
        self.condition(node, "peer.silent", start, end, peer=peer, reason=reason)

    def partition(self, side, rest, start, end):
        for node in side:
            for peer in rest:
                self.silent(node, peer, start, end)
                self.silent(peer, node, start, end)

    def erase(self, node, start, end=END):
        self.events[node] = [(at, text) for at, text in self.events[node] if not start < at <= end]

    def crash(self, node, start, end):
        self.erase(node, start, end)
        self.add(node, end, "node.core.started", boot=2)
        self.add(node, end + 0.1, "node.alive", peers='""', lines="LINES")

    def closed(self, node, peer, at):
        self.add(node, at, "transport.disconnected", peer=peer, reason='"closed by the peer"', direction="in")

    def freeze(self, node, start, end):
        self.erase(node, start, end)
        self.add(node, end, "node.paused", for_ms=round((end - start) * 1000))

    def kill(self, node, start, end):
        self.crash(node, start, end)
        for other in self.others(node):
            self.closed(other, node, start)
            self.add(other, end + 0.1, "transport.connected", peer=node, boot=2, direction="in")
            self.silent(other, node, start, end + 0.2, "restarted")

    def lines(self, node):
        for number, (at, text) in enumerate(sorted(self.events[node])):
            skew = int(text.partition(" skew_ms=")[2] or 0) / 1000
            time = datetime.datetime.fromtimestamp(EPOCH + at + skew, datetime.timezone.utc)
            level = "error" if text.startswith("node.fatal") else "info"
            hlc = int((EPOCH + at) * 1e6 + node) * 4096 + number
            yield f"ts={time:%Y-%m-%dT%H:%M:%S.%f}Z hlc={hlc} level={level} event={text.replace('LINES', str(number))}\n"

    def text(self, node):
        return "".join(self.lines(node))


def periods(entries, key="kind"):
    return [(entry[key], entry["nodes"], round(entry["from_us"] / 1e6 - EPOCH), None if entry["open"] else round(entry["to_us"] / 1e6 - EPOCH))
            for entry in entries]


class LogsCase(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.logs = Logs()

    def command(self, *arguments, code=0):
        done = subprocess.run([LIGHTCONE, "report", *arguments], cwd=self.folder, capture_output=True, text=True, timeout=120, check=False)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stderr if code else done.stdout

    def save(self, contents):
        for number, content in enumerate(contents):
            (self.folder / f"{number}.log").write_bytes(content.encode() if isinstance(content, str) else content)
        return [f"{number}.log" for number in range(len(contents))]

    def report(self, *arguments, nodes=None, contents=None):
        files = self.save(contents or [self.logs.text(node) for node in nodes or self.logs.events])
        return json.loads(self.command("--format", "json", *arguments, *files))

    def faults(self, *arguments, **more):
        return periods(self.report(*arguments, **more)["faults"])


class NamesTest(LogsCase):
    def in_regions(self, *regions):
        logs = self.logs = Logs(len(regions))
        for node, region in enumerate(regions, 1):
            logs.events[node] = [(at, text.replace(" lines=", f" region={region} lines=")) for at, text in logs.events[node]]
        return logs

    def test_a_lost_region_is_one_row(self):
        # Regression: it read as a crash of each node, and no region or keyspace was named.
        logs = self.in_regions("eu", "eu", "us", "us", "ap")
        logs.add(3, 5, "keyspace.named", keyspace=7, name="old", version=3)
        logs.add(4, 9, "keyspace.named", keyspace=7, name="shop", version=4)
        for node, start in (1, 100), (2, 102):
            logs.crash(node, start, 200 + node)
            for other in 3, 4, 5:
                logs.silent(other, node, start, 200.2 + node, "restarted")
        logs.add(3, 103.5, "raft.leader.won", shard=16, term=5, reason="leader_silent", previous=2, keyspace=7)
        logs.kill(3, 400, 410)
        report = self.report()
        # Regression: `faults` no longer had an entry for each node, as it did in release 0.3.
        self.assertEqual(periods(report["faults"]), [("down", [1], 100, 201), ("down", [2], 102, 202), ("down", [3], 400, 410)])
        self.assertEqual([(fault["regions"], fault.get("region_outage")) for fault in report["faults"]],
                         [(["eu"], "G1"), (["eu"], "G1"), (["us"], None)])
        self.assertEqual(periods(report["region_outages"]), [("down", [1, 2], 100, 202)])
        self.assertEqual(report["region_outages"][0]["parts"], ["F1", "F2"])
        text = self.command(*self.save([logs.text(node) for node in logs.events]))
        self.assertRegex(text, r"Faults\n +G1 .* Region eu was down: nodes 1 and 2. Faults F1, F2.\n +F3 .* Node 3 was down.* Region us.\n")
        self.assertIn("Shard 16. Keyspace shop. [cause: F2]", text)

    def test_a_rolling_restart_is_no_regional_outage(self):
        logs = self.in_regions("eu", "eu", "us")
        logs.kill(1, 100, 110)
        logs.kill(2, 115, 125)
        self.assertEqual(self.faults(), [("down", [1], 100, 110), ("down", [2], 115, 125)])

    def test_peers_name_the_region_of_nodes_without_logs(self):
        logs = self.in_regions("eu", "eu", "us")
        for node in 1, 2:
            logs.condition(3, "peer.silent", 100, None, peer=node, reason="no_messages", region="eu")
        self.assertEqual([fault["text"] for fault in self.report(nodes=[3])["region_outages"]], ["Region eu was unreachable: nodes 1 and 2."])

    def test_actions_are_listed_once_and_within_the_period(self):
        logs = self.logs
        logs.add(2, 5, "keyspace.named", keyspace=7, name="shop", version=3)
        logs.add(1, 100, "keyspace.homes_changed", keyspace="carts", homes="eu,us", forced=1)
        logs.add(1, 200, "keyspace.deleted", keyspace=7, by="ana")
        logs.add(1, 300, "keyspace.erased", keyspace=8, by='""')
        logs.add(1, 310, "operations.node", subject=4, to="dead")
        logs.add(2, 400, "shard.unsafe_recovery", shard=16, survivor=2, last=9, by="ana", reason="fire")
        report = self.report(contents=[logs.text(node) for node in (1, 2, 3, 1)])
        self.assertIn("4 operator actions", report["summary"])
        for action, text in zip(report["actions"], ["carts were set to eu,us by force", "Keyspace shop was deleted. Requested by ana.",
                                                    "keyspace #8 (id 8) was erased", "Shard 16 was recovered unsafely from node 2"], strict=True):
            self.assertIn(text, action["text"])
        self.assertEqual([action["event"] for action in self.report("--from", str(EPOCH + 350))["actions"]], ["shard.unsafe_recovery"])


class CsvTest(LogsCase):
    def download(self, header, order=1, **options):
        rows = sorted((line[3:30], f"db{node}", line.rstrip()) for node in self.logs.events for line in self.logs.lines(node))
        columns = [{"time": time, "host": host, "message": line, "id": f"x{number}"} for number, (time, host, line) in enumerate(rows[::order])]
        text = io.StringIO()
        writer = csv.DictWriter(text, header, extrasaction="ignore", **options)
        writer.writeheader()
        writer.writerows(columns)
        return text.getvalue()

    def test_a_download_gives_the_same_report(self):
        # Regression: quoted lines were skipped, and the others had no node.
        self.logs.kill(1, 100, 110)
        self.logs.partition([3], [1, 2], 300, 330)
        downloads = [self.download(["time", "host", "message"]), self.download(["message", "id", "host"]),
                     self.download(["host", "message"], quoting=csv.QUOTE_ALL), self.download(["time", "host", "message"]).partition("\n")[2]]
        expected = self.report()
        for download in downloads:
            self.assertEqual(self.report(contents=[download]), expected, download[:300])

    def test_newest_first_is_noted(self):
        self.assertIn("newest lines first", " ".join(self.report(contents=[self.download(["host", "message"], order=-1)])["notes"]))


class FaultTest(LogsCase):
    def test_calm_logs(self):
        report = self.report()
        self.assertEqual((report["summary"], report["notes"]), ("0 faults, 0 leader changes, 0 slow calls.", []))

    def test_shapes_of_partitions(self):
        logs = self.logs = Logs(5)
        logs.partition([2, 4], [1, 3, 5], 100, 130)
        logs.partition([1], [2], 200, 230)
        logs.silent(1, 5, 300, 330)
        logs.partition([5], [1, 2, 3, 4], 900, None)
        faults = self.report()["faults"]
        self.assertEqual([fault["text"] for fault in faults], [
            "Nodes 2 and 4 were partitioned from nodes 1, 3 and 5.", "Node 2 was partitioned from node 1.",
            "Asymmetric partition: node 1 received nothing from node 5.", "Node 5 was partitioned from nodes 1, 2, 3 and 4."])
        self.assertEqual([item[2:] for item in periods(faults)], [(100, 130), (200, 230), (300, 330), (900, None)])

    def test_a_partition_that_moves(self):
        self.logs.partition([1], [3], 100, 110.1)
        self.logs.partition([1], [2], 100, 120)
        self.logs.partition([2], [3], 110, 120)
        self.assertEqual(self.faults(), [("partition", [1], 100, 110), ("partition", [2], 110, 120)])

    def test_logs_of_two_clusters(self):
        self.logs.add(1, 100, "node.alive", peers="2,3", cluster="aa")
        self.logs.add(2, 100, "node.alive", peers="1,3", cluster="aa")
        self.assertEqual(self.report()["notes"], [])
        self.logs.add(3, 100, "node.alive", peers="1,2", cluster="bb")
        self.assertIn("more than one cluster", self.report()["notes"][0])

    def test_outages_are_not_partitions(self):
        logs = self.logs
        logs.kill(1, 100, 250)
        logs.kill(2, 300, 320)
        logs.add(2, 299.9, "daemon.stopping", signal="TERM")
        logs.freeze(3, 400, 600)
        for node in 1, 2:
            logs.silent(node, 3, 400, 601)
        report = self.report()
        self.assertEqual(periods(report["faults"]), [("down", [1], 100, 250), ("stopped", [2], 300, 320), ("frozen", [3], 400, 600)])
        self.assertEqual(report["missing_logs"], [])

    def test_a_restart_during_the_partition_of_another_node(self):
        logs = self.logs
        logs.partition([3], [1, 2], 100, 300)
        logs.erase(2, 299, 300)
        logs.crash(2, 150, 200)
        logs.silent(1, 2, 150, 200.2, "restarted")
        logs.silent(2, 3, 200, 300, "never_heard")
        self.assertEqual(self.faults(), [("partition", [3], 100, 300), ("down", [2], 150, 200)])

    def test_a_power_failure_has_no_witness(self):
        for node in 1, 2, 3:
            self.logs.crash(node, 150, 400)
        self.logs.add(3, 149, "node.fatal", why="test")
        faults = self.report()["faults"]
        self.assertEqual(periods(faults), [("down", [1], 121, 400), ("down", [2], 121, 400), ("down", [3], 149, 400)])
        self.assertEqual([fault["uncertain"] for fault in faults], [True, True, False])

    def test_without_its_log_a_silent_node_is_only_unreachable(self):
        self.logs.partition([3], [1, 2], 100, 130)
        self.logs.partition([3], [1], 200, 230)  # node 2 still hears it
        self.logs.kill(3, 300, 330)
        self.assertEqual(self.faults(nodes=[1, 2]), [("unreachable", [3], 100, 130), ("partition", [3], 200, 230), ("down", [3], 300, 330)])

    def test_a_fault_that_encloses_the_period(self):
        self.logs.partition([3], [1, 2], 100, 700)
        self.logs.kill(1, 800, 810)
        self.assertEqual(self.faults("--from", f"@{EPOCH + 300}", "--to", f"@{EPOCH + 310}"), [("partition", [3], 100, 700)])

    def test_times_are_corrected_for_skew(self):
        self.logs.add(2, 100, "node.disk.changed", to="slow", pending_ms=600, skew_ms=-7200_000)
        self.logs.add(2, 130, "node.disk.changed", to="ok", recover_ms=10_000, skew_ms=-7200_000)
        self.assertEqual(self.faults("--from", f"@{EPOCH}"), [("disk", [2], 99, 120)])

    def test_logs_of_an_older_release(self):
        logs = self.logs
        logs.add(3, 200, "node.core.started", boot=2)
        for node in 1, 2:
            logs.closed(node, 3, 100)
            logs.add(node, 200.1, "transport.connected", peer=3, boot=2, direction="in")
        logs.add(1, 300, "node.skew.changed", to="quarantined", why='"the clock is 900.100 ms behind what 2 of 3 nodes agree on"')
        logs.add(1, 330, "node.skew.changed", to="synced")
        report = self.report(contents=["".join(line for line in logs.lines(node) if "node.alive" not in line) for node in logs.events])
        self.assertEqual(periods(report["faults"]), [("down", [3], 100, 200), ("clock", [1], 300, 330)])
        self.assertEqual({1, 2, 3}, {gap["nodes"][0] for gap in report["missing_logs"] if gap["reason"] == "limited"})

    def test_an_overfull_report_says_where_it_stops(self):
        for i in range(9000):
            self.logs.add(1, 100 + i / 20, "node.paused", for_ms=10)
            self.logs.add(2, 100 + i / 20, "rpc.slow", method="Read", ms=1000 + i, status="OK", waited="disk")
        report = self.report()
        self.assertEqual(report["summary"], "At least 3000 faults, 0 leader changes, 9000 slow calls.")
        self.assertIn("only until 2026-11-20 12:04:09.990", report["notes"][0])
        self.assertEqual([call["to_us"] - call["from_us"] for call in report["slow_calls"]], list(range(9999_000, 8999_000, -1000)))
        self.assertEqual(len(self.faults("--from", f"@{EPOCH + 500}")), 1000)


class OverlapTest(LogsCase):
    def test_a_partition_outlasts_a_restart_and_a_pause(self):
        logs = self.logs
        logs.crash(3, 150, 160)
        logs.freeze(3, 200, 220)
        for node in 1, 2:
            logs.silent(node, 3, 100, 300, "restarted")
            logs.closed(node, 3, 150)
            logs.silent(3, node, 100, None)
            logs.silent(3, node, 160, 300, "never_heard")
        report = self.report()
        self.assertEqual(periods(report["faults"]), [("partition", [3], 100, 300), ("down", [3], 150, 160), ("frozen", [3], 200, 220)])
        self.assertEqual((report["faults"][0]["text"], report["missing_logs"]), ("Node 3 was partitioned from nodes 1 and 2.", []))
        self.assertEqual(self.faults(nodes=[1, 2]), [("unreachable", [3], 100, 300)])

    def test_a_partition_that_grows_during_a_pause(self):
        logs = self.logs
        logs.partition([3], [1], 100, 300)
        logs.freeze(2, 200, 220)
        logs.silent(1, 2, 200, 220)
        logs.silent(3, 2, 200, 300)
        logs.silent(2, 3, 220, 300)
        found = [(fault["text"], periods([fault])[0][2]) for fault in self.report()["faults"] if fault["kind"] == "partition"]
        self.assertEqual(found, [("Node 3 was partitioned from node 1.", 100), ("Node 3 was partitioned from node 2.", 220)])

    def test_a_partition_is_asymmetric_only_if_the_other_direction_worked(self):
        self.logs.silent(1, 3, 100, 110)
        self.logs.silent(3, 1, 102, 110)
        self.logs.silent(1, 3, 200, 201.1)  # the other direction may have stayed just below the threshold
        self.assertEqual([fault["text"] for fault in self.report()["faults"]], ["Node 3 was partitioned from node 1."] * 2)

    def test_a_condition_lasts_until_the_crash_and_no_longer(self):
        self.logs.condition(1, "node.clock.skewed", 125, None, by_ms=500)
        self.logs.kill(1, 170, 175)
        self.assertEqual(self.report()["faults"][0]["to_us"], (EPOCH + 170) * 10**6)
        self.assertEqual(self.faults("--from", f"@{EPOCH + 180}"), [])

    def test_a_frozen_node_cannot_time_a_crash(self):
        logs = self.logs
        logs.crash(1, 130, 200)
        logs.silent(2, 1, 130, 200.2, "restarted")
        logs.freeze(3, 125, 160)
        logs.closed(3, 1, 160)
        logs.silent(3, 1, 160, 200.2, "restarted")
        self.assertEqual(self.faults(), [("frozen", [3], 125, 160), ("down", [1], 130, 200)])

    def test_a_node_that_hangs_until_it_is_killed(self):
        self.logs.crash(1, 130, 162)
        self.logs.silent(2, 1, 130, 162.2, "restarted")
        self.logs.closed(2, 1, 160)
        self.assertEqual([fault["text"] for fault in self.report()["faults"]],
                         ["Node 1 was down: it stopped responding, and later crashed or was killed."])

    def test_without_its_log_the_length_of_an_outage_is_uncertain(self):
        logs = self.logs
        logs.kill(3, 100, 130)
        logs.closed(1, 3, 200)
        logs.silent(1, 3, 200, 210, "restarted")
        logs.silent(2, 3, 200, 300, "restarted")  # it returned behind a partition
        logs.silent(1, 3, 400, 500, "restarted")
        logs.silent(2, 3, 400, 500, "restarted")
        logs.crash(3, -1, 500)
        self.assertEqual([(fault["kind"], fault["uncertain"]) for fault in self.report()["faults"]],
                         [("down", True), ("unreachable", True), ("down", True)])

    def test_a_log_that_begins_as_a_partition_ends(self):
        self.logs.partition([3], [1, 2], 100, 110)
        self.logs.erase(3, -1, 109)
        self.assertEqual([fault["text"] for fault in self.report()["faults"]],
                         ["Node 3 was partitioned from nodes 1 and 2. The log of node 3 begins too late to rule out a pause."])

    def test_a_partition_that_shrinks_before_a_pause(self):
        logs = self.logs
        logs.partition([3], [1], 100, 300)
        logs.partition([3], [2], 100, 150)
        logs.add(2, 150, "node.paused", for_ms=2000)
        logs.freeze(2, 154, 300)
        self.assertEqual([fault["peers"] for fault in self.report()["faults"] if fault["kind"] == "partition"], [[1], [2]])

    def test_a_restart_that_peers_learn_of_late_is_listed_once(self):
        logs = self.logs
        logs.crash(3, 901, 910)
        for node in 1, 2:
            logs.silent(node, 3, 901, 970.1, "restarted")
            logs.silent(3, node, 910, 970, "never_heard")
        self.assertEqual(self.faults(), [("down", [3], 901, 910), ("partition", [3], 910, 970)])

    def test_a_partition_that_shrinks_during_a_pause(self):
        self.logs.partition([3], [1], 100, 300)
        self.logs.partition([3], [2], 100, 293)
        self.logs.add(2, 293, "node.paused", for_ms=50_000)
        self.assertEqual([fault["peers"] for fault in self.report()["faults"] if fault["kind"] == "partition"], [[1], [2]])

    def test_a_decommissioned_node_has_no_faults(self):
        logs = self.logs
        for node in 1, 2:
            logs.erase(node, 100)
            for at in range(100, END, 60):
                logs.add(node, at, "node.alive", peers=3 - node, lines="LINES")
            logs.silent(3, node, 110, None)
        logs.condition(3, "replicas.degraded", 110, None)
        logs.erase(3, 200)
        logs.add(3, 200, "daemon.stopping")
        report = self.report()
        self.assertEqual(report["faults"] + report["recoveries"] + report["missing_logs"], [])
        self.assertEqual(periods(self.report(nodes=[1, 2])["missing_logs"]), [("missing", [3], 0, 100)])

    def outages(self, *arguments: str, **more: object) -> list[tuple[object, ...]]:
        report = self.report(*arguments, **more)
        return [it for it in periods(report["faults"] + report["missing_logs"]) if it[1] == [3]]

    def forget(self, gone: int, start: int, *nodes: int) -> None:
        for node in nodes:
            self.logs.erase(node, start)
            for at in range(start + 1, END, 60):
                self.logs.add(node, at, "node.alive", peers=",".join(str(it) for it in self.logs.others(node) if it != gone), lines="LINES")

    # Regression: it stayed down, and its log stayed missing, since no peer dropped it while running.
    def test_a_node_that_was_abandoned_before_a_restart(self):
        self.logs.erase(3, 100)
        self.forget(3, 300, 1, 2)
        for node in 1, 2:
            self.logs.closed(node, 3, 100)
            self.logs.silent(node, 3, 100, None)
            self.logs.add(node, 250, "daemon.stopping")
            self.logs.add(node, 300, "node.core.started", boot=2)
        self.logs.add(1, 200, "node.abandoned", subject=3)
        self.assertEqual(self.outages(nodes=[1, 2]), [("down", [3], 100, 200), ("missing", [3], 0, 200)])
        self.assertIn("Node 3 was then decommissioned", self.report(nodes=[1, 2])["faults"][0]["text"])

    # Regression: a peer that had not learned of the decommission kept the node a member.
    def test_a_decommission_that_a_peer_has_missed(self):
        self.logs.erase(3, 100)
        self.logs.add(3, 100, "daemon.stopping")
        self.logs.silent(2, 3, 100, None)
        self.forget(3, 200, 1)
        self.logs.add(1, 200, "operations.node", subject=3, to="decommissioned")
        self.assertEqual(self.outages(), [("stopped", [3], 100, 200)])
        self.assertEqual(self.outages("--from", f"{datetime.datetime.fromtimestamp(EPOCH + 500, datetime.timezone.utc):%FT%TZ}", nodes=[1, 2]), [])

    def restart_all(self):
        for node in 1, 2, 3:
            self.logs.crash(node, 150, 200)
            self.logs.add(node, 150, "daemon.stopping")
            for peer in self.logs.others(node):
                self.logs.add(node, 200.2, "transport.connected", peer=peer, boot=2, direction="in")

    def test_lag_continues_across_a_restart_of_the_cluster(self):
        self.restart_all()
        self.logs.condition(1, "replicas.degraded", 140, None)
        self.logs.condition(1, "replicas.degraded", 200, 203)
        self.assertEqual(periods(self.report()["recoveries"]), [("degraded", [1], 140, 203)])

    def test_a_log_that_ends_with_a_restart_of_the_cluster(self):
        self.restart_all()
        self.logs.erase(3, 150)
        report = self.report()
        self.assertEqual(periods(report["faults"] + report["missing_logs"])[2:], [("stopped", [3], 150, 200), ("missing", [3], 200, 961)])

    def test_a_step_of_all_clocks_is_no_gap(self):
        for node in 1, 2, 3:
            self.logs.events[node] = [(at + 3600 * (at > 500), text) for at, text in self.logs.events[node]]
            self.logs.add(node, 500, "node.clock.adopted", by_ms=3599_999)
        report = self.report()
        self.assertEqual(report["missing_logs"], [])
        self.assertIn("new time, 1 h 00 min later.", report["notes"][0])


class CauseTest(LogsCase):
    def test_a_later_crash_is_not_the_cause(self):
        self.logs.partition([3], [1, 2], 100, 130)
        self.logs.add(3, 101.2, "raft.leader.lost", shard=16, term=4, reason="lease")
        self.logs.crash(3, 110, 130)
        self.assertEqual(self.report()["leader_changes"][0]["cause"]["id"], "F1")

    def test_creating_and_merging_a_shard_changes_no_leader(self):
        self.logs.add(1, 100, "raft.leader.won", shard=18, term=2, reason="new_shard", previous=0)
        self.logs.add(1, 200, "raft.leader.lost", shard=18, term=2, reason="removed", successor=0)
        self.assertEqual(self.report()["leader_changes"], [])

    def test_only_a_logged_reason_is_a_cause(self):
        logs = self.logs
        logs.partition([3], [1, 2], 100, 130)
        logs.add(1, 101.2, "raft.leader.won", shard=16, term=5, reason="leader_silent", previous=3)
        logs.add(1, 101.3, "raft.leader.lost", shard=17, term=2, reason="transfer", successor=2)
        logs.add(2, 101.25, "raft.leader.won", shard=17, term=3, reason="transfer", previous=1)
        logs.add(2, 101.4, "raft.leader.won", shard=18, term=3, reason="leader_silent", previous=1)
        logs.add(1, 102, "rpc.slow", method="Commit", ms=1900, status="OK", asked=3, waited="leader")
        logs.add(1, 102, "rpc.slow", method="Commit", ms=1800, status="OK", asked=1, waited="disk")
        report = self.report()
        self.assertEqual([entry.get("cause", {}).get("basis") for entry in report["leader_changes"] + report["slow_calls"]],
                         ["logged", None, None, "inferred", None])
        text = self.command(".")
        self.assertIn("Node 1 took over because node 3 stopped responding. Shard 16. [cause: F1]\n", text)
        self.assertIn("Commit on node 1 waited for a leader. [during F1]\n", text)

    def test_an_election_after_a_restart_points_to_that_restart(self):
        self.logs.crash(1, 100, 110)
        self.logs.crash(3, 105, 115)
        self.logs.add(1, 110.2, "raft.leader.won", shard=18, term=2, reason="no_leader", previous=0)
        self.assertEqual(self.report()["leader_changes"][0]["cause"]["id"], "F1")

    def test_convergence_needs_the_last_node(self):
        self.logs.partition([3], [1, 2], 100, 130)
        self.logs.condition(1, "replicas.degraded", 102, 131)
        self.logs.condition(2, "replicas.degraded", 102, 150)
        self.assertEqual(self.report()["recoveries"][0]["text"], "Replicas had converged by 2026-11-20 12:02:30.000, 20.0 s after F1 ended.")
        self.assertTrue(self.report(nodes=[1, 3])["recoveries"][0]["uncertain"])
        self.logs.erase(2, 130)
        self.assertEqual(periods(self.report()["recoveries"]), [("degraded", [1, 2], 102, None)])


class MissingTest(LogsCase):
    def missing(self, *arguments, **more):
        return periods(self.report(*arguments, **more)["missing_logs"], "reason")

    def test_gaps(self):
        self.logs.erase(1, -1, 200)
        self.logs.erase(2, 300, 500)
        self.logs.erase(2, 800)
        self.assertEqual(self.missing(nodes=[1, 2]), [("gap", [1], 0, 241), ("gap", [2], 241, 541), ("gap", [2], 781, 961), ("absent", [3], 0, 961)])
        for node, at in (1, 230), (2, 400), (2, 250), (2, 530), (2, 790):
            self.assertEqual(self.missing("--from", f"@{EPOCH + at}", "--to", f"@{EPOCH + at + 5}"), [("gap", [node], at, at + 5)])

    def test_a_period_outside_the_logs_is_not_calm(self):
        report = self.report("--from", f"@{EPOCH + 5000}", "--to", f"@{EPOCH + 5010}")
        self.assertIn("incomplete", report["summary"])
        self.assertIn("outside the requested period", report["notes"][0])

    def test_a_node_without_a_log_is_named_in_the_shortest_period(self):
        self.assertEqual(self.missing(contents=[list(self.logs.lines(1))[1]]), [("absent", [2], 1, 1), ("absent", [3], 1, 1)])

    def test_dropped_lines(self):
        logs = self.logs
        logs.add(1, 100, "rpc.slow", suppressed=70)
        logs.add(1, 101, "rpc.slow", suppressed=30)
        logs.add(2, 200, "log.lines_lost", count=9)
        logs.condition(3, "node.clock.skewed", 310, 320, by_ms=500)
        report = self.report(contents=["".join(line for line in logs.lines(node) if "skewed" not in line) for node in logs.events])
        self.assertEqual(periods(report["missing_logs"], "reason"),
                         [("suppressed", [1], 99, 101), ("lost", [2], 181, 200), ("filtered", [3], 301, 361)])
        self.assertEqual([gap["lines"] for gap in report["missing_logs"]] + [report["totals"]["slow_calls"]], [100, 9, 2, 100])


class FilesTest(LogsCase):
    def setUp(self):
        super().setUp()
        logs = self.logs
        logs.partition([3], [1, 2], 100, 600)
        logs.kill(2, 700, 720)
        for node in logs.events:
            logs.add(node, 425, "rpc.slow", method="Read", keyspace=r'"a\" waited=disk"', ms=2000 + node, status="OK", waited="leader")
        self.texts = [logs.text(node) for node in logs.events]

    def merged(self, form):
        return "".join(form(node, line) for line, node in sorted((line, node) for node in self.logs.events for line in self.logs.lines(node)))

    def test_all_forms_give_the_same_report(self):
        def findings(contents):
            report = self.report(contents=contents)
            return [periods(report[name]) for name in ("faults", "slow_calls", "missing_logs")], report["totals"]["waits"], report["notes"]
        texts = self.texts
        rotated = [["".join(text.splitlines(True)[start:end]) for start, end in ((15, None), (10, 20), (0, 10))] for text in texts]
        forms = {
            "gzip": [gzip.compress(text.encode()) for text in texts],
            "PowerShell": [text.replace("\n", "\r\n").encode("utf-16") for text in texts],
            "no final newline": [text.rstrip() for text in texts],
            "copytruncate": ["\0" * 3_000_000 + text for text in texts],
            "twice": texts * 2,
            "rotated and overlapping": sum(rotated, []),
            "concatenated": ["".join(texts)],
            "concatenated newest first": ["".join(pieces) for pieces in rotated],
            "logs merge": [self.merged(lambda node, line: f"n{node}.log: {line}")],
            "journalctl": [self.merged(lambda node, line: f"Nov 20 {line[14:22]} db{node} lightconed[{line[17:19]}]: {line}")],
            "syslog": [self.merged(lambda node, line: f"{line[3:29]}+00:00 10.0.0.{node} lightconed: <6>{line}")],
            "kubectl": [self.merged(lambda node, line: f"[pod/lightcone-{node}/node] {line[3:30]} {line}")],
            "JSON": [self.merged(lambda node, line: json.dumps({"_HOSTNAME": f"db{node}", "MESSAGE": line}) + "\n")],
        }
        expected = findings(texts)
        self.assertEqual(expected[0][0], [("partition", [3], 100, 600), ("down", [2], 700, 720)])
        self.assertEqual(expected[1], [{"waited": "leader", "calls": 3, "mean_ms": 2002, "max_ms": 2003}])
        for name, contents in forms.items():
            with self.subTest(name):
                self.assertEqual(findings(contents), expected)

    def test_it_does_not_guess_who_wrote_a_line(self):
        report = self.report(contents=[self.merged(lambda node, line: line)])
        self.assertEqual(periods(report["faults"]), self.faults())
        self.assertEqual([call["nodes"] for call in report["slow_calls"]], [[], [], []])
        self.assertIn("NODE=FILE", report["notes"][0])
        self.save([line for line in self.logs.lines(2) if "rpc.slow" in line])
        self.assertIn("Read on node 2 ", self.command("2=0.log"))

    def test_earlier_reports_in_the_directory_are_not_logs(self):
        before = self.report("--html", "page.html")
        (self.folder / "report.json").write_text(json.dumps(before, indent=1))
        self.assertEqual(json.loads(self.command(".", "--format", "json", "--html", "page.html"))["totals"], before["totals"])

    def test_bad_input_is_named(self):
        packed = gzip.compress(self.texts[0].encode())
        self.assertIn("truncated", self.report(contents=[packed[:-30]])["notes"][0])
        self.save([self.texts[0], "hello\n", b"\x28\xb5\x2f\xfd...."])
        with tarfile.open(self.folder / "logs.tgz", "w:gz") as archive:
            archive.add(self.folder / "0.log")
        for name, message in ("1.log", "no Lightcone log lines"), ("2.log", "zstdcat"), ("logs.tgz", "extract"), ("none.log", "No such file"):
            self.assertIn(message, self.command(name, code=1))
        self.assertIn("later than", self.command("0.log", "--from", "-1h", "--to", "-2h", code=2))
        self.assertIn("would overwrite", self.command("--html", "0.log", "1.log", code=2))
        self.assertIn("No space", self.command("--html", "/dev/full", "0.log", code=1))

    def test_damage_never_reaches_the_terminal(self):
        rng = random.Random(1)
        for _ in range(30):
            damaged = [bytearray(text.encode()) for text in self.texts]
            for data in damaged * 30:
                at = rng.randrange(len(data))
                data[at:at + 1] = rng.choice([b"\x1b", b"\xff", b"\0", b'"', b"\\", b"=", b" ", b"-", b"9", b"0", b"9999999999", b""])
            self.assertRegex(self.command(*self.save(damaged), "--html", "/dev/null"), r"\A[ -~\n]+\Z")


if __name__ == "__main__":
    unittest.main()
