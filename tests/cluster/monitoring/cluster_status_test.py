# SPDX-License-Identifier: Apache-2.0
"""Each fault shows alike in `cluster status`, its exit code and the metrics; a full disk stops no writes."""
import contextlib
import datetime
import json
import pathlib
import re
import shutil
import tempfile
import time
import unittest

import grpc

from apart import cluster_apart
from cluster import Cluster, Node, cli, get, put, transfer, wait
from ports import free_ports
from scrape import is_ready, page, series
from secure import DAY, SecureCluster, install, reload, tls_dir
from slow_sync import slow_sync_library
from stubs import pb

VERDICTS = ["healthy", "degraded", "unavailable"]
RESERVE_MB_MAX = 1 << 20
PATIENT_DISK = "disk: {slow_ms: 3000, sick_ms: 500000, stop_ms: 600000, recover_ms: 1000}"


def delay_syncs(node, delay_ms):
    pathlib.Path(f"{node.data}.sync_ms").write_text(str(delay_ms))


def try_put(node, key, value=b"v"):
    with contextlib.suppress(grpc.RpcError):
        return put(node, "t", key, value)
    return None


class VerdictTest(unittest.TestCase):
    def begin(self, count=3, kind=Cluster, slow_disks=False):
        self.cluster = kind(count, extra=PATIENT_DISK if slow_disks else "", http=True)
        if slow_disks:
            library = slow_sync_library(self.enterContext(tempfile.TemporaryDirectory()))
            for node in self.cluster.nodes:
                node.environment = {"LD_PRELOAD": library}
        self.enterContext(self.cluster).found()
        self.options = ["--certs", str(self.cluster.root)] if kind is SecureCluster else []
        self.command("cluster settings disks.low_percent=0 disks.full_percent=0 balance=off")
        self.cluster.create("t", 3, replicas=0, splits=[b"h", b"p"])
        self.expect("healthy")
        return self.cluster.nodes

    def command(self, line, check=True, node=None):
        return cli(*self.options, *line.split(), address=(node or self.cluster.nodes[0]).rpc, check=check)

    def expect(self, verdict, frozen=None, **patterns):
        """Waits for the verdict, with a finding of each named check. Returns the texts of all findings."""
        seen = {}

        def agree():
            done = self.command("cluster status --check --format json", check=False)
            seen.update(json.loads(done.stdout or '{"health": "", "findings": []}'))
            self.assertEqual(done.returncode, int(seen["health"] != "healthy"))
            if seen["health"] != verdict:
                return False
            scrapes = [series(node) for node in self.cluster.nodes if node.alive and node is not frozen]
            return max(it.get("health_status", -1) for it in scrapes) == VERDICTS.index(verdict) and all(
                any(it["check"] == check and re.search(pattern, it["text"]) for it in seen["findings"]) and
                any(it.get(f'health_problems{{check="{check}"}}') for it in scrapes) for check, pattern in patterns.items())
        try:
            wait(agree, 90, f"{verdict} with {patterns}")
        except AssertionError as error:
            raise AssertionError(f"{error}: {seen}") from None
        return [it["text"] for it in seen["findings"]]

    def fill_disk(self, node):
        """Restarts the node with a reserve above its free space."""
        free_mb = shutil.disk_usage(node.data).free >> 20
        if free_mb >= RESERVE_MB_MAX:
            self.skipTest("the disk has more free space than disk.reserve_mb can claim")
        node.stop()
        node.config.write_text(node.config.read_text() + f"disk: {{reserve_mb: {min(2 * free_mb, RESERVE_MB_MAX)}}}\n")
        node.start()
        wait(lambda: is_ready(node), 60, "the restart")

    # Regression: a node with a full disk kept its leaderships and refused commits although a quorum had space.
    def test_a_full_node_leads_nothing_and_adds_to_no_margin(self):
        one, _, three = self.begin()
        self.command("keyspace alter t --leaders region3")
        self.fill_disk(three)
        texts = self.expect("degraded", disk="node 3 is full", replication="4 shards under-replicated")
        self.assertEqual(texts.count("the disk of node 3 is full"), 1)

        def has_led():
            self.command("--timeout 2000 shard transfer 16 --to 3", check=False)
            return "won shard=16" in three.log_text().rpartition("daemon.stopping")[2]
        wait(has_led, 60, "a leadership at the full node")
        wait(lambda: all(try_put(one, key) for key in (b"a", b"i", b"z")), 60, "writes to every shard")
        self.assertRegex(self.command("node drain 2 --plan", check=False).stdout, "no majority: .*full or slow disks")
        self.assertIn("full or slow disk", self.command("shard place 16 --voters 3", check=False).stderr)
        waited = self.command("cluster status --wait-healthy --timeout 1000", check=False)
        self.assertEqual(waited.returncode, 1)
        self.assertIn("timed out: ", waited.stderr)
        self.assertRegex(self.command("node list").stdout, r"(?m)^ *1 .* [1-9]\d*% +\d+%\n.*\n *3 .* full +0% +\d+%$")
        self.assertRegex(self.command("node show 3").stdout, r"space +[\d.]+ .iB free, reserve .*\nwrites +refused")

    # Regression: --wait-healthy succeeded although a restart would have cost a shard its quorum.
    def test_wait_healthy_waits_for_an_under_replicated_shard(self):
        self.begin()
        self.command("cluster settings repair=off")
        self.command("shard place 16 --voters 1 --wait")
        self.expect("degraded", replication="under-replicated")

        def refusal():
            waited = self.command("cluster status --wait-healthy --timeout 1000", check=False)
            self.assertEqual(waited.returncode, 1)
            return waited.stderr
        wait(lambda: "under-replicated" in refusal(), 60, "the cause")
        self.command("shard place 16 --voters 1,2,3 --wait")
        self.command("cluster status --wait-healthy --timeout 60s")

    # Regression: --wait-healthy counted a voter that a recovery had removed from the cluster.
    def test_wait_healthy_waits_until_a_removed_voter_is_replaced(self):
        first = self.begin(5)[0]
        nodes = self.cluster.node_ids(first)
        self.command("cluster settings repair=off")
        self.command("keyspace create lost")
        for shard, voters in (16, "1,2,3"), (17, "1,2,3"), (18, "1,2,3"), (19, "2,3,4"):
            self.command(f"shard place {shard} --voters {voters} --wait")
        nodes[3].kill()
        nodes[4].kill()
        recovery = "shard unsafe-recover --gone 3,4 --format json"
        wait(lambda: self.command(recovery, check=False).returncode == 0, 60, "a plan")
        self.command(f"{recovery} --confirm {json.loads(self.command(recovery).stdout)['token']} --reason test")
        self.command("keyspace delete lost")
        self.command("keyspace erase lost")
        wait(lambda: all("under-replicated" in text for text in self.expect("degraded", replication="16")), 60, "no other finding")
        self.assertRegex(self.command("cluster status --wait-healthy --timeout 3s", check=False).stderr, "timed out.*under-replicated")
        for shard in 16, 17, 18:
            self.command(f"shard place {shard} --voters 1,2,5 --wait")
        self.expect("degraded", replication="1 shard under-replicated: 1$")
        self.assertRegex(self.command("cluster status --wait-healthy --timeout 3s", check=False).stderr, "timed out.*under-replicated")
        self.command("cluster settings repair=on")
        self.command("cluster status --wait-healthy --timeout 60s")

    # Regression: --wait-healthy hung on a cluster with fewer nodes than a keyspace wants replicas.
    def test_wait_healthy_does_not_wait_for_more_nodes(self):
        self.options = []
        for count, replicas in ((2, 3), (3, 5)):
            with Cluster(count, http=True) as self.cluster:
                self.cluster.found(3 if count == 3 else 1)
                self.cluster.create("t", 1, replicas=0)
                self.command(f"keyspace alter t --voters {replicas}")
                self.expect("degraded", replication="under-replicated")
                self.command("cluster status --wait-healthy --timeout 30s")

    # Regression: the health verdict was only `degraded` when a quorum had full disks.
    def test_full_disks_count_towards_no_quorum(self):
        _, two, three = self.begin()
        self.fill_disk(two)
        self.fill_disk(three)
        self.expect("unavailable", disk="3 shards without disk space")

    # Regression: the health verdict was `unavailable` when a deleted keyspace had no leader.
    def test_a_deleted_keyspace_causes_no_outage(self):
        _, _, three = self.begin()
        self.command("keyspace create gone --regions region3 --voters 1")
        self.command("keyspace delete gone")
        three.kill()
        wait(lambda: any("1 shard of deleted keyspaces" in text for text in self.expect("degraded")), 90, "the notice")

    # Regression: `cluster status --check` passed with a full disk.
    def test_a_single_node_is_healthy_until_its_disk_fills(self):
        node, = self.begin(1)
        self.assertRegex(self.command("cluster status").stdout, r"notice +3 shards under-replicated: 16, 17, 18\n")
        self.command("cluster settings disks.low_percent=100 disks.full_percent=100")
        self.expect("degraded", capacity=r"node 1 has \d+% free")
        self.fill_disk(node)
        self.expect("unavailable", disk="3 shards without disk space")

    # Regression: `cluster status --check` passed with missing replicas or a violated policy.
    def test_policies_lost_copies_and_lost_regions(self):
        _, two, three = self.begin()
        self.command("keyspace alter t --regions europe")
        self.expect("degraded", placement="3 shards .*--regions.* keyspace t")
        self.command("keyspace alter t --regions region1,region2,region3")
        self.expect("healthy")
        self.command("cluster settings repair=off")
        self.command("shard place 16 --voters 1 --wait")
        self.expect("degraded", replication="1 shard under-replicated: 16$")
        three.kill()
        self.expect("degraded", nodes="node 3 is unreachable", regions="region region3 is down")
        two.kill()
        self.expect("unavailable", leaders="3 shards without a leader: 1, 17, 18")

    # Regression: a decommissioned node stayed in the metrics as a peer that is down.
    def test_the_last_node_of_a_region_is_decommissioned(self):
        nodes = self.begin()
        one, _, three = nodes
        self.command("keyspace alter t --survive region")
        self.command("cluster settings catalog.grow_after_ms=500")
        four = Node(pathlib.Path(self.cluster.directory.name), 4, free_ports(3), [one.peer])
        four.config.write_text(four.config.read_text().replace("region4", "region1"))
        nodes.append(four)
        four.start()
        wait(lambda: is_ready(four), 60, "a fourth node")
        self.command("cluster settings leaders=off")
        self.command("shard transfer 1 --to 2")
        wait(lambda: "led by node 2" in self.command("cluster status", node=four).stdout, 60, "the catalogue's leader, at a node without a replica")
        wait(lambda: "keyspace t would violate --survive region" in self.command("node decommission 3 --plan", check=False).stdout, 60, "a warning")
        wait(lambda: 'peer_up{peer="3"}' in series(one), 60, "the series of node 3")
        self.command("node decommission 3 --wait")
        three.close()
        self.expect("degraded", placement="3 shards .*--survive.* keyspace t")
        self.expect("degraded", placement="the catalog would not survive the loss of a region")
        wait(lambda: not any('peer="3"' in name for name in series(one)), 60, "metrics without node 3")
        self.assertIn('peer_up{peer="2"}', series(one))

    # Regression: `node list` did not show a quarantine.
    def test_a_wrong_clock_and_cluster_time_that_is_ahead(self):
        nodes = self.begin()

        def shift(some, offset_ms):
            for node in some:
                node.admin.DevClock(pb.DevClockRequest(offset_ms=offset_ms), timeout=30)

        def commits_ahead():
            done = try_put(nodes[0], b"a")
            return done and (done.timestamp >> 12) / 1e6 > time.time() + 3000
        shift(nodes[2:], 3600000)
        self.assertNotIn("cluster time", " ".join(self.expect("degraded", clock="node 3 is quarantined")))
        wait(lambda: re.search(r"(?m)^ *3 +live .* quarantined +ok ", self.command("node list").stdout), 60, "the quarantine in the list")
        shift(nodes, 3600000)
        wait(commits_ahead, 90, "a commit in the future")
        shift(nodes, 0)
        until, = re.findall(r"until (\S+ \S+) UTC", " ".join(self.expect("degraded", cluster_time="nothing expires until")))
        self.assertAlmostEqual(datetime.datetime.fromisoformat(until + "Z").timestamp(), time.time() + 3600, delta=600)

    # Regression: `cluster status --check` passed for two seconds after nodes froze.
    def test_the_first_check_after_a_freeze_fails(self):
        _, two, three = self.begin()
        three.pause()
        self.assertRegex(self.command("--timeout 3000 cluster status --check", check=False).stdout,
                         "warning +node 3 (sent no heartbeat|is unreachable)")
        two.pause()
        done = self.command("cluster status --check --format json", check=False)
        shown = json.loads(done.stdout)
        self.assertEqual((done.returncode, shown["health"], shown["away"]), (1, "unavailable", [2, 3]))

    # Regression: the health verdict was `unavailable` during a leadership transfer.
    def test_a_leader_transfer_between_regions_is_no_outage(self):
        cluster = self.enterContext(cluster_apart(100))
        cli("cluster", "settings", "leaders=off", address=cluster.addresses)
        cli("cluster", "status", "--wait-healthy", address=cluster.addresses)
        request = pb.ClusterStatusRequest(health=pb.HEALTH_SCOPE_CLUSTER)
        checks, transfers = [], []

        def elections():
            checks.append(cluster.nodes[0].admin.ClusterStatus.future(request, timeout=30))
            if len(checks) % 40 == 10:
                leader = cluster.leader_of(16, cluster.nodes[0])
                order = pb.ShardTransferLeaderRequest(shard=16, target_node=leader.number % 3 + 1)
                transfers.append(leader.admin.ShardTransferLeader.future(order, timeout=30))
            return [it.result() for it in checks if it.done() and it.result().leaderless == [16]]
        wait(elections, 60, "a check during a transfer")
        self.assertEqual([(it.severity, it.text) for it in elections()[0].findings if it.check == "leaders"],
                         [("notice", "1 shard electing a leader: 16")])

    def test_an_election_that_does_not_end_is_an_outage(self):
        one, two, three = self.begin(slow_disks=True)
        self.command("cluster settings leaders=off")
        transfer(self.cluster, 16, 3)
        delay_syncs(two, 400000)  # it is heard, but cannot store its vote
        three.kill()
        wait(lambda: not try_put(one, b"a"), 60, "a failed write")
        self.expect("unavailable", leaders="without a leader: .*16")

    # Regression: a wrong clock hid the node's slow disk, which then counted toward safety margins.
    def test_a_wrong_clock_hides_no_slow_disk(self):
        one, _, three = self.begin(slow_disks=True)
        three.admin.DevClock(pb.DevClockRequest(offset_ms=3600000), timeout=30)
        self.expect("degraded", clock="node 3 is quarantined")
        wait(lambda: not three.admin.NodeShow(pb.NodeShowRequest(), timeout=30).leader_count, 60, "the handover")
        delay_syncs(three, 400000)
        wait(lambda: try_put(one, b"a"), 60, "a write")
        self.expect("degraded", clock="node 3 is quarantined", disk="node 3 is slow", replication="4 shards under-replicated")
        self.assertRegex(self.command("node list").stdout, r"(?m)^ *3 +live .* quarantined +slow ")
        self.assertRegex(self.command("node drain 2 --plan", check=False).stdout, "no majority: .* full or slow disks")

    # Regression: a replica counted as caught up until it lacked 10,000 entries, whatever their size.
    def test_a_replica_falls_behind(self):
        one, _, three = self.begin(slow_disks=True)
        self.command("cluster settings leaders=off")
        self.cluster.create("bench", 1)
        for shard in (1, 16, 17, 18, 19):
            transfer(self.cluster, shard, 1)
        delay_syncs(three, 400000)
        put(one, "bench", b"key", b"value")
        self.expect("degraded", lag="1 shard with a replica over a second behind: 19$")
        self.assertEqual(self.command("cluster status --wait-healthy --timeout 1s", check=False).returncode, 1)
        delay_syncs(three, 0)
        self.expect("healthy")

    def test_a_broken_link_is_bypassed_and_stays_visible(self):
        self.begin()
        nodes = self.cluster.node_ids()
        nodes[1].admin.DevBlock(pb.DevBlockRequest(nodes=[2]), timeout=30)
        for value in b"a" * 500_000, b"b" * 500_000:
            self.expect("degraded", nodes="only through node 3|between nodes 1 and 2")
            for node in nodes.values():
                wait(lambda: series(node).get('health_problems{check="nodes"}'), 60, "a finding on every node")
                for key in b"a", b"h", b"p":
                    wait(lambda: try_put(node, key, value), 60, "a write")
                    self.assertEqual(get(node, "t", key), value)
            wait(lambda: series(nodes[1])['peer_up{peer="2"}'] == 0, 30, "the link's metric")
            nodes[2].kill()
            nodes[2].start()
        nodes[1].admin.DevBlock(pb.DevBlockRequest(), timeout=30)
        self.expect("healthy")
        wait(lambda: series(nodes[1])['peer_up{peer="2"}'] == 1, 30, "the repaired link's metric")

    def test_a_lock_is_stuck(self):
        one, _, three = self.begin()
        self.command("cluster settings repair=off")
        self.command("shard place 18 --voters 3 --wait")
        three.pause()
        wait(lambda: try_put(one, b"a"), 60, "a leader of the first shard")
        both = [pb.Mutation(put=pb.Put(key=key, value=b"v")) for key in (b"a", b"z")]
        self.assertRaises(grpc.RpcError, one.data_service.Commit, pb.CommitRequest(keyspace="t", mutations=both), timeout=3)
        self.expect("unavailable", frozen=three, locks="keys on node [12] have been locked for over 10 s")
        three.resume()
        wait(lambda: "locked" not in " ".join(self.expect("degraded")), 60, "the release of the lock")

    def test_one_replica_is_singular_and_requests_are_counted(self):
        node, = self.begin(1)
        self.assertRegex(self.command("keyspace create u --voters 1").stdout, r"(?s), 1 replica\n.*\b1 voter, ")
        put(node, "t", b"a", b"v")
        for _ in range(3):
            get(node, "t", b"a")
        self.assertRaises(grpc.RpcError, put, node, "absent", b"a", b"v")

        def counts():
            traffic = json.loads(self.command("node show 1 --format json").stdout)["traffic"]
            return sum(traffic["read_buckets"]), sum(traffic["commit_buckets"]), traffic["failed"]
        wait(lambda: counts() == (3, 1, 0), 30, "three reads, a commit and no failure")

    # Regression: `cluster status --check` passed with an expired certificate.
    def test_a_certificate_expires(self):
        node = self.begin(kind=SecureCluster)[2]
        install(self.cluster.pki.node("n3", days=(-1, 8 / DAY)), tls_dir(node))
        reload(node)
        self.expect("degraded", certificate="node 3 .*has expired")
        self.assertEqual(page(node, "/readyz"), (503, "the node's certificate or its CA has expired\n"))
        reload(node, "tls.expired")
        install(self.cluster.pki.node("n3", days=(-300, 2)), tls_dir(node))
        reload(node)
        wait(lambda: "expires within 14 days" in " ".join(self.expect("healthy")), 60, "a notice")
        self.assertTrue(is_ready(node))


if __name__ == "__main__":
    unittest.main()
