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

    def test_units_are_accepted_and_shown_but_json_has_bare_numbers(self):
        with Cluster(1) as cluster:
            (node,) = cluster.found(replicas=1).nodes
            values = settings(node, "ranges.size_max_mb=2GiB", "nodes.dead_after_ms=1.5m")
            self.assertEqual((values["ranges.size_max_mb"], values["nodes.dead_after_ms"]), ("2048", "90000"))
            table = cli("cluster", "settings", address=node.rpc).stdout
            for row in (r"size_max_mb\s+2GiB\s+512MiB\s", r"dead_after_ms\s+90s\s+5m\s", r"voters_max\s+5\s+5\s"):
                self.assertRegex(table, row)
            for value in ("1s", "5GiB"):
                done = cli("cluster", "settings", f"nodes.dead_after_ms={value}", address=node.rpc, check=False)
                self.assertEqual(done.returncode, 1)
                self.assertIn("2s to 7d", done.stderr)


if __name__ == "__main__":
    unittest.main()
