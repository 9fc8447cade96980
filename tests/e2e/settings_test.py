# SPDX-License-Identifier: Apache-2.0
"""`cluster settings`: a change reaches every node, and outlasts a restart."""
import json
import unittest

from cluster import Cluster, cli, wait


def settings(node, *changes):
    listed = json.loads(cli("--format", "json", "cluster", "settings", *changes, address=node.rpc).stdout)["settings"]
    return {item["name"]: item["value"] for item in listed}


class SettingsTest(unittest.TestCase):
    def test_a_change_spreads_and_lasts(self):
        with Cluster(2) as cluster:
            founder, other = cluster.found(replicas=1).nodes
            self.assertEqual(settings(other)["splits"], "on")
            self.assertEqual(settings(other, "splits=off", "ranges.size_max_mb=64")["splits"], "off")
            for words, code, text in ((["splits=on", "ranges.size_max_mb=0"], 1, "from 1 to"), (["splits"], 2, "KEY=VALUE"),
                                      (["split=on"], 1, "no setting")):
                done = cli("cluster", "settings", *words, address=other.rpc, check=False)
                self.assertEqual(done.returncode, code)
                self.assertIn(text, done.stderr)
            for node in cluster.nodes:
                node.stop()
                node.start()
            cluster.wait_until_whole()
            for node in cluster.nodes:
                wait(lambda: settings(node)["splits"] == "off")
                self.assertEqual(settings(node)["ranges.size_max_mb"], "64")
            self.assertEqual(settings(founder, "ranges.size_max_mb=default")["ranges.size_max_mb"], "512")


if __name__ == "__main__":
    unittest.main()
