# SPDX-License-Identifier: Apache-2.0
"""Each incident fires its alert, and the commands that OPERATIONS prints under its name show the cause."""
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

import grpc

from cluster import LIGHTCONE, ROOT, Cluster, cli, put, wait
from encryption import encrypt, key_file, key_id, new_key, write_keys
from prometheus import MONITORING, PROGRAMS, scraping
from scrape import page, series
from secure import SecureCluster, install, reload, tls_dir
from slow_sync import slow_sync_library
from stubs import pb

RULES = (MONITORING / "alerts.yml").read_text()
ALERTS = re.findall(r"alert: (\w+)", RULES)
HERE = pathlib.Path(__file__).parent


def commands_of(alert):
    return re.search(rf"^### {alert}\n(?:(?!\n#).)*?```sh\n(.*?)```", (ROOT / "docs/OPERATIONS.md").read_text(), re.M | re.S)[1]


def promtool(*arguments, text=None):
    done = subprocess.run([PROGRAMS / "promtool", *arguments], input=text, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


class RulesTest(unittest.TestCase):
    def test_each_alert_fires_after_its_time_on_made_series(self):
        promtool("check", "config", MONITORING / "prometheus.yml")
        promtool("test", "rules", HERE / "rules_test.yml")
        self.assertEqual(set(re.findall(r'alertname="(\w+)"', (HERE / "rules_test.yml").read_text())), set(ALERTS))

    def test_each_alert_has_commands_in_its_section(self):
        for alert in ALERTS:
            self.assertIn("lightcone ", commands_of(alert))
            self.assertIn(f"OPERATIONS.md#{alert.lower()}\n", RULES)


class IncidentTest(unittest.TestCase):
    def begin(self, extra="", environment=None, secure=False, prepare=lambda cluster: None):
        """Starts three nodes with the keyspace `bench` in shards 16 and 17, and a Prometheus."""
        self.cluster = (SecureCluster if secure else Cluster)(3, extra=extra, http=True)
        self.variables = {"LIGHTCONE_CERTS": str(self.cluster.root)} if secure else {}
        for node in self.cluster.nodes:
            node.environment = environment or {}
        prepare(self.cluster)
        self.enterContext(self.cluster).found().create("bench", shards=2, splits=[b"m"])
        self.nodes = self.cluster.nodes
        self.prometheus = self.enterContext(scraping(self.nodes))
        wait(lambda: not self.prometheus.firing(), 60, "a cluster without alerts")

    def fires(self, alert, node=None):
        instance = node.http if node else ""
        wait(lambda: instance in self.prometheus.firing().get(alert, ()), 90, f"{alert} for '{instance}'")

    def ends(self, *alerts):
        wait(lambda: not set(alerts) & set(self.prometheus.firing()), 90, f"the end of {alerts}")

    def shows(self, alert, *patterns):
        """Runs the section's commands as they are printed."""
        environment = {"PATH": f"{os.path.dirname(LIGHTCONE)}:{os.environ['PATH']}", "LIGHTCONE_ADDRESS": self.nodes[0].rpc, **self.variables}
        done = subprocess.run(["bash", "-ec", commands_of(alert)], env=environment, capture_output=True, text=True, timeout=120, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)
        if os.environ.get("LIGHTCONE_SHOW"):
            print(f"\n### {alert}\n{done.stdout}{done.stderr}")
        for pattern in patterns:
            self.assertRegex(done.stdout, re.compile(pattern, re.M))

    def lead_all_at_node_1(self):
        for shard in ("1", "16", "17"):
            cli("shard", "transfer", shard, "--to", "1", address=self.cluster.addresses)

    def test_nodes_die(self):
        self.begin()
        self.lead_all_at_node_1()
        self.nodes[2].kill()
        self.fires("NodeDown", self.nodes[2])
        self.fires("FewVoters", self.nodes[0])
        self.fires("ClusterUnhealthy")
        self.shows("ClusterUnhealthy", r"^health +degraded", r"^warning +node 3 is unreachable")
        self.shows("NodeDown", r"2 of 3", r"^ *3 +suspect")
        self.shows("FewVoters", r"^ *16 .*1 voter missing", r"^ *3 +suspect")
        self.assertEqual(set(self.prometheus.firing()) & {"NoLeader", "Errors"}, set())

        self.nodes[1].kill()
        self.fires("NoLeader")
        for _ in range(5):
            self.assertRaises(grpc.RpcError, put, self.nodes[0], "bench", b"k", b"v", timeout=0.3)
        self.fires("Errors")
        self.shows("NoLeader", r"1 of 3", r"^ *16 .*no leader")
        self.shows("Errors", r"^ *16 .*no leader")
        for node in self.nodes[1:]:
            node.start()
        self.ends("ClusterUnhealthy", "NodeDown", "FewVoters", "NoLeader")

    def test_an_isolated_node_raises_no_critical_alert(self):
        # Regression: its own view fired NoLeader, although the majority served.
        self.begin()
        self.lead_all_at_node_1()
        apart = self.cluster.node_ids()[3]
        apart.admin.DevBlock(pb.DevBlockRequest(nodes=[1, 2]), timeout=30)
        wait(lambda: self.prometheus.query("min_over_time(lightcone_shards_without_leader[4s]) == 3"), 90, "the isolated node's view")
        self.fires("ClusterUnhealthy")
        self.assertNotIn("NoLeader", self.prometheus.firing())

    def test_an_even_split_is_critical(self):
        # Regression: half of the nodes served nothing, and were ignored as a minority.
        cluster = self.enterContext(Cluster(4, http=True)).found()
        self.prometheus = self.enterContext(scraping(cluster.nodes))
        wait(lambda: not self.prometheus.firing(), 60, "a cluster without alerts")
        nodes = cluster.node_ids()
        for number in (3, 4):
            nodes[number].admin.DevBlock(pb.DevBlockRequest(nodes=[1, 2]), timeout=30)
        for leaderless in (0, 1):
            query = f"count(avg_over_time(lightcone_shards_without_leader[6s]) == {leaderless}) == 2"
            wait(lambda: self.prometheus.query(query), 90, "a leader on one side")
        self.assertIn("NoLeader", self.prometheus.firing())

    def test_disks_are_slow(self):
        library = slow_sync_library(self.enterContext(tempfile.TemporaryDirectory()))
        self.begin("disk: {slow_ms: 3000, sick_ms: 500000, stop_ms: 600000, recover_ms: 1000}", {"LD_PRELOAD": library})
        self.lead_all_at_node_1()

        def sync_ms(nodes, text):
            for node in nodes:
                pathlib.Path(f"{node.data}.sync_ms").write_text(text)
        sync_ms(self.nodes, "1200")
        for _ in range(3):
            put(self.nodes[0], "bench", b"k", b"v", timeout=60)
        self.shows("SlowCommits", r"^ *16 +bench .*a request took \d+\.\d+ s")
        self.fires("SlowCommits")

        sync_ms(self.nodes, "")
        sync_ms(self.nodes[2:], "400000")
        put(self.nodes[0], "bench", b"k", b"v", timeout=60)
        self.fires("ReplicaBehind", self.nodes[0])
        self.fires("DiskSlow", self.nodes[2])
        self.shows("ReplicaBehind", r"^ *1[67] +bench .*a follower lags by \d+ entr")
        self.shows("DiskSlow", r"too slow to sync")
        sync_ms(self.nodes, "")
        self.ends("ReplicaBehind", "DiskSlow")

    def test_a_transaction_is_stuck(self):
        self.begin()
        for shard, node in (("16", "1"), ("17", "3")):
            cli("shard", "place", shard, "--voters", node, "--wait", address=self.cluster.addresses)
        self.nodes[2].pause()
        both = [pb.Mutation(put=pb.Put(key=key, value=b"v")) for key in (b"alice", b"zoe")]
        self.assertRaises(grpc.RpcError, self.nodes[0].data_service.Commit, pb.CommitRequest(keyspace="bench", mutations=both), timeout=2)
        self.fires("StuckLock", self.nodes[0])
        self.shows("StuckLock", r"alice", r"^ *16 +bench .*locked for", r"^ *17 .*no leader")
        self.nodes[2].resume()
        self.ends("StuckLock")

    def test_a_clock_is_off_and_a_disk_is_nearly_full(self):
        self.begin()
        node = self.nodes[2]
        node.admin.DevClock(pb.DevClockRequest(offset_ms=3600000), timeout=10)
        wait(lambda: abs(series(node)["clock_offset_seconds"] - 3600) < 5, 60, "an hour's offset")
        self.fires("ClockOff", node)
        self.shows("ClockOff", r"^ *3 +quarantined")
        node.admin.DevClock(pb.DevClockRequest(offset_ms=0), timeout=10)
        self.ends("ClockOff")

        # A reserve of half of what is free makes any disk nearly full.
        node.kill()
        with node.config.open("a") as config:
            config.write(f"disk: {{reserve_mb: {min(shutil.disk_usage(node.data).free >> 21, 1 << 20)}}}\n")
        node.start()
        self.fires("DiskFills", node)
        self.shows("DiskFills", r"^replicas +3")

    def test_a_continuous_backup_stops(self):
        self.begin()
        self.variables["KEYSPACE"] = "bench"
        words = [LIGHTCONE, "--address", self.cluster.addresses, "--format", "json", "backup", "follow", "bench"]
        words += ["--interval", "1s", "--to", self.enterContext(tempfile.TemporaryDirectory())]
        with subprocess.Popen(words, stdout=subprocess.PIPE) as follower:
            follower.stdout.readline()
            follower.kill()
        for node in self.nodes:
            node.admin.DevClock(pb.DevClockRequest(offset_ms=400000), timeout=10)
        self.fires("JobStalled")
        self.shows("JobStalled", r"^bench\s+continuous", "backup follow by")
        follower = self.enterContext(subprocess.Popen(words, stdout=subprocess.DEVNULL))
        self.addCleanup(follower.kill)
        self.ends("JobStalled")

    def test_a_home_falls_behind(self) -> None:
        self.begin()
        cli("keyspace", "create", "carts", "--everywhere", address=self.cluster.addresses)
        self.nodes[2].kill()
        self.fires("HomeBehind")
        self.shows("HomeBehind", r"carts@region1 +serving +region3 +disconnected", r"carts@region3 +unreachable")
        self.nodes[2].start()
        self.ends("HomeBehind")

    def test_a_certificate_expires(self):
        self.begin(secure=True)
        node, pki = self.nodes[2], self.cluster.pki
        self.variables["NODE"] = node.rpc
        for days in (1, 365):
            install(pki.node("n3", days=(-300, days)), tls_dir(node))
            reload(node)
            self.shows("CertificateExpires", rf"^node +n3 .* ({days - 1}|{days}) +valid")
            if days == 1:
                self.fires("CertificateExpires", node)
                self.assertEqual(self.prometheus.firing()["CertificateExpires"], {node.http})
        self.ends("CertificateExpires")
        install(pki.node("n1"), tls_dir(node))
        reload(node, "tls.reload.refused")
        self.fires("ReloadRefused", node)
        self.shows("ReloadRefused", "cannot load its certificate files")
        install(pki.node("n3"), tls_dir(node))
        self.ends("ReloadRefused")
        self.assertNotIn("ClientCredentialExpires", self.prometheus.firing())
        cli("--certs", str(pki.client("root", days=(-300, 1))), "whoami", address=node.rpc)
        self.fires("ClientCredentialExpires", node)
        self.shows("ClientCredentialExpires")

    def test_a_key_file_is_lost_and_a_node_is_not_encrypted(self):
        key = new_key()
        self.begin(prepare=lambda cluster: [encrypt(node, key) for node in cluster.nodes])
        node = self.nodes[2]
        key_file(node).unlink()
        self.fires("MasterKeyUnusable", node)
        self.shows("MasterKeyUnusable", rf"may be unable to restart: .* master key {key_id(key)}")
        write_keys(node, key)
        self.ends("MasterKeyUnusable")
        self.assertNotIn("NodeNotEncrypted", self.prometheus.firing())
        node.kill()
        shutil.rmtree(node.data)
        node.config.write_text(node.config.read_text().partition("encryption.key_file")[0])
        node.start()
        self.fires("NodeNotEncrypted", node)
        self.shows("NodeNotEncrypted", "only some nodes are encrypted")

    def test_dashboard_rules_and_docs_name_what_a_scrape_has(self):
        self.begin(secure=True)  # only then a node has the metric of its certificates
        cli("--certs", str(self.cluster.root), "keyspace", "create", "carts", "--everywhere", "--max-size", "1GiB", "--max-ops", "1000",
            address=self.cluster.addresses)
        wait(lambda: "lightcone_home_lag_seconds" in page(self.nodes[0], "/metrics")[1])
        cli("--certs", str(self.cluster.root), "bench", "--op", "mixed", "--seconds", "2", "--keys", "1000", address=self.cluster.addresses)
        wait(lambda: "lightcone_txn_cross_shard_percent" in page(self.nodes[0], "/metrics")[1])
        text = page(self.nodes[0], "/metrics")[1]
        promtool("check", "metrics", text=text)
        scraped = set(re.findall(r"^# TYPE (\w+)", text, re.M))
        panels = json.loads((MONITORING / "dashboard.json").read_text())["panels"]
        queries = [target["expr"] for panel in panels for target in panel.get("targets", ())]

        def named(text):
            return {name.removesuffix("_bucket") for name in re.findall(r"\b(?:lightcone|process)_\w+", text)}
        self.assertEqual(named(" ".join(queries)), scraped)
        self.assertLessEqual(named(RULES), scraped)
        reference = (ROOT / "docs/reference/metrics.md").read_text()
        self.assertEqual(set(re.findall(r"(?m)^\| `(\w+)", reference)), scraped)
        for query in queries:
            query = query.replace("$job", "lightcone").replace("$instance", ".*").replace("$__rate_interval", "1m")
            wait(lambda: self.prometheus.query(query), 30, f"a result of {query}")
        for alert in ("ReplicasDiffer", "DiskReadErrors", "TwoVersions", "QueueStalled", "QuotaFills", "HistoryGrows"):
            self.shows(alert, r"\w")


if __name__ == "__main__":
    result = unittest.main(exit=False, verbosity=2).result
    failed = len(result.failures) + len(result.errors)
    print(f"{result.testsRun - failed} passed, {failed} failed")
    sys.exit(1 if failed or not result.testsRun else 0)
