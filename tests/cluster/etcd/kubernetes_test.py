# SPDX-License-Identifier: Apache-2.0
"""An unchanged Kubernetes control plane on several shards, through faults and restores."""
import itertools
import time
import unittest

from cluster import wait
from etcd_client import DEADLINE
from etcd_faults import all_faults
from etcd_servers import KEYSPACE, etcd_cluster
from kube_load import CONFIG_MAPS, DEPLOYMENTS, Counters, deploy, scale, wait_for_pods, wait_until_gone
from kube_programs import ApiServer, ControllerManager

SPLITS = (b"/registry/configmaps/default/f", b"/registry/events/", b"/registry/pods/")


class KubernetesTest(unittest.TestCase):
    def test_with_the_watch_cache(self):
        self.run_control_plane("--watch-cache=true")

    def test_without_the_watch_cache(self):
        self.run_control_plane("--watch-cache=false")

    def run_control_plane(self, option):
        with etcd_cluster(splits=SPLITS) as cluster:
            servers = ",".join(f"http://{address}" for address in cluster.endpoints)
            with ApiServer(servers, option, "--etcd-compaction-interval=20s") as server, ControllerManager(server):
                deploy(server, 3)
                self.check_faults(cluster, server)
                self.check_restores(cluster, server)
                server.call("DELETE", f"{DEPLOYMENTS}/web")
                wait_for_pods(server, 0)
                self.check_compaction(cluster.clients[0])

    def check_compaction(self, client):
        def is_compacted():
            time.sleep(0.5)
            error = client.future("Range", key=b"a", revision=revision).exception()
            return error is not None and "has been compacted" in error.details()
        revision = client.Range(key=b"a").header.revision
        wait(is_compacted, 2 * DEADLINE, "a compaction by the API server")

    def check_faults(self, cluster, server):
        counts = itertools.cycle((5, 2))
        with Counters(server, "faults") as counters:
            def progress():
                counters.progress()
                scale(server, next(counts))
            all_faults(cluster, b"/registry/configmaps/default/p", progress)

    def check_restores(self, cluster, server):
        def contents(query=""):
            return {item["metadata"]["uid"]: item.get("data") for item in server.call("GET", CONFIG_MAPS + query)["items"]}

        saved, backup = contents(), f"{cluster.directory.name}/backup"
        cluster.lightcone("backup", "create", KEYSPACE, "--to", backup)
        for kind, options in (("in-place", ()), ("swap", ("--swap",))):
            with Counters(server, kind) as counters:
                counters.progress()
            server.call("DELETE", f"{CONFIG_MAPS}/a-faults")
            version = server.call("PATCH", f"{CONFIG_MAPS}/s-faults", {"data": {"n": "wrong"}})["metadata"]["resourceVersion"]
            cluster.lightcone("backup", "restore", backup, "--into", KEYSPACE, "--replace", *options)
            self.assertEqual(contents(), saved, kind)
            wait(lambda: contents("?resourceVersion=0") == saved, DEADLINE, "restored objects in the cache")
            wait_until_gone(server, version)
        scale(server, 7)
