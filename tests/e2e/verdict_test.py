# SPDX-License-Identifier: Apache-2.0
"""Each fault shows alike in `cluster status`, its exit code and the metrics; a full disk stops no writes."""
import contextlib
import datetime
import json
import pathlib
import re
import shutil
import time
import unittest

import grpc

from cluster import Cluster, Node, cli, put, wait
from ports import free_ports
from scrape import is_ready, page, series
from secure import DAY, SecureCluster, install, reload, tls_dir
from stubs import pb

VERDICTS = ["healthy", "degraded", "unavailable"]
RESERVE_MB_MAX = 1 << 20


def try_put(node, key):
    with contextlib.suppress(grpc.RpcError):
        return put(node, "t", key, b"v")
    return None


class VerdictTest(unittest.TestCase):
    def begin(self, count=3, kind=Cluster):
        self.cluster = self.enterContext(kind(count, http=True)).found()
        self.options = ["--certs", str(self.cluster.root)] if kind is SecureCluster else []
        self.command("cluster settings disks.low_percent=0 disks.full_percent=0 balance=off")
        self.cluster.create("t", 3, replicas=0, splits=[b"h", b"p"])
        self.expect("healthy")
        return self.cluster.nodes

    def command(self, line, check=True, node=None):
        return cli(*self.options, *line.split(), address=(node or self.cluster.nodes[0]).rpc, check=check)

    def expect(self, verdict, **patterns):
        """Waits for the verdict, with a finding of each named check. Returns the texts of all findings."""
        seen = {}

        def agree():
            done = self.command("cluster status --check --format json", check=False)
            seen.update(json.loads(done.stdout or '{"health": "", "findings": []}'))
            self.assertEqual(done.returncode, int(seen["health"] != "healthy"))
            if seen["health"] != verdict:
                return False
            scrapes = [series(node) for node in self.cluster.nodes if node.alive]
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
        self.assertIn("full or slow disks: no majority", self.command("node drain 2 --plan", check=False).stdout)
        self.assertIn("full or slow disk", self.command("shard place 16 --voters 3", check=False).stderr)
        self.assertEqual(self.command("cluster status --wait-healthy --timeout 1000", check=False).returncode, 1)
        self.assertRegex(self.command("node list").stdout, r"(?m)^ *1 .* [1-9]\d*%\n.*\n *3 .* full +0%$")
        self.assertRegex(self.command("node show 3").stdout, r"space +[\d.]+ .iB free, reserve .*\nwrites +refused")

    def test_a_single_node_is_healthy_until_its_disk_fills(self):
        node, = self.begin(1)
        self.assertRegex(self.command("cluster status").stdout, r"notice +3 shards under-replicated: 16, 17, 18\n")
        self.command("cluster settings disks.low_percent=100 disks.full_percent=100")
        self.expect("degraded", capacity=r"node 1 has \d+ % free")
        self.fill_disk(node)
        self.expect("unavailable", disk="3 shards without disk space")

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
        wait(lambda: not any('peer="3"' in name for name in series(one)), 60, "metrics without node 3")
        self.assertIn('peer_up{peer="2"}', series(one))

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
        shift(nodes, 3600000)
        wait(commits_ahead, 90, "a commit in the future")
        shift(nodes, 0)
        until = re.search(r"until (\S+ \S+) UTC", " ".join(self.expect("degraded", cluster_time="nothing expires until")))[1]
        self.assertAlmostEqual(datetime.datetime.fromisoformat(until + "Z").timestamp(), time.time() + 3600, delta=600)

    def test_a_certificate_expires(self):
        node = self.begin(kind=SecureCluster)[2]
        install(self.cluster.pki.node("n3", days=(-1, 8 / DAY)), tls_dir(node))
        reload(node)
        self.expect("degraded", certificate="node 3 .*has expired")
        self.assertEqual(page(node, "/readyz"), (503, "the certificate of the node or of its CA has expired\n"))
        reload(node, "tls.expired")
        install(self.cluster.pki.node("n3", days=(-1, 2)), tls_dir(node))
        reload(node)
        wait(lambda: "expires within 14 days" in " ".join(self.expect("healthy")), 60, "a notice")
        self.assertTrue(is_ready(node))


if __name__ == "__main__":
    unittest.main()
