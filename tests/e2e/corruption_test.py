# SPDX-License-Identifier: Apache-2.0
"""Follows docs/how-to/corruption.md on real nodes, with the runbook's own commands."""
import base64
import os
import pathlib
import re
import subprocess
import unittest

from cluster import Cluster, cli, get, put, run_daemon, transfer, wait

RUNBOOK = (pathlib.Path(__file__).parents[2] / "docs/how-to/corruption.md").read_text()


def commands(heading, node):
    section = RUNBOOK.split(f"## {heading}\n")[1].split("\n## ")[0]
    section = section.replace("/var/lib/lightcone", str(node.data)).replace("/etc/lightcone/node.yaml", str(node.config))
    return [line.split() for line in re.findall(r"(?m)^ *((?:mv|lightconed?) .*)$", section)]


def fill(node):
    rows = {b"k%02d" % number: base64.b64encode(os.urandom(4000)) for number in range(30)}
    for key, value in rows.items():
        put(node, "t", key, value)
    return rows


def flip(paths, value):
    """Flips a bit in each file's copy of the value. A sector's stamp can split only one of the two samples."""
    flipped = 0
    for path in paths:
        data = bytearray(path.read_bytes())
        at = max(data.find(value[2000:2016]), data.find(value[2016:2032]))
        if at >= 0:
            data[at] ^= 1
            path.write_bytes(data)
            flipped += 1
    assert flipped


class CorruptionTest(unittest.TestCase):
    def assert_rows(self, node, rows):
        self.assertEqual([key for key, value in rows.items() if get(node, "t", key, timeout=30) != value], [])

    def test_a_node_with_a_corrupt_table_is_reported_and_replaced(self):
        cluster = self.enterContext(Cluster(3))
        cluster.found().create("t", shards=1)
        first, second, bad = cluster.nodes
        old_id = next(number for number, node in cluster.node_ids().items() if node is bad)
        transfer(cluster, 16, old_id)
        rows = fill(bad)
        bad.stop()
        flip(bad.data.glob("data/*.sst"), rows[b"k15"])
        bad.start()
        cluster.wait_until_whole()
        cli("kv", "get", "t", "k15", "--consistency", "any", address=bad.rpc, check=False)

        status, nodes = (command[1:] for command in commands("Find out what happened", bad))
        finding = f"node {old_id} has corrupt or unreadable data"
        wait(lambda: finding in cli(*status, address=first.rpc, check=False).stdout, 60, "the finding")
        self.assertIn("corrupt", cli(*nodes, address=first.rpc).stdout)
        self.assertRegex(bad.log_text(), r"store\.corrupt.*\.sst")
        wait(lambda: cli("kv", "get", "t", "k15", address=bad.rpc, check=False).returncode == 0, 60, "another leader")
        self.assertIn(rows[b"k15"].decode(), cli("kv", "get", "t", "k15", "--consistency", "any", address=bad.rpc).stdout)

        move, *steps = commands("Replace the node", bad)
        bad.stop()
        (bad.data / "log").rename(bad.data / "log.corrupt")
        self.assertIn("replace this node instead", run_daemon("--config", str(bad.config), "--unsafe-rebuild-log", timeout=60).stderr)
        self.assertFalse((bad.data / "log").exists())
        subprocess.run(move, check=True)
        bad.start()
        for step in steps:
            cli(*(str(old_id) if word == "3" else word for word in step[1:]), address=first.rpc, timeout=180)
        second.stop()
        put(bad, "t", b"after", b"1", timeout=30)  # the quorum needs the new node
        self.assert_rows(bad, rows)

    def test_a_single_node_repairs_its_log_and_rebuilds_a_lost_one(self):
        cluster = self.enterContext(Cluster(1))
        cluster.found().create("t", shards=1, replicas=1)
        node = cluster.nodes[0]
        rows = fill(node)
        node.stop()
        flip(node.data.glob("log/*.seg"), rows[b"k29"])
        node.start()
        cluster.wait_until_whole()
        self.assert_rows(node, rows)

        cli("shard", "split", "16", "k10", address=node.rpc)
        rows = fill(node)
        node.stop()
        for segment in node.data.glob("log/*.seg"):
            segment.write_bytes(b"")
        self.assertIn("docs/how-to/corruption.md", run_daemon("--config", str(node.config), timeout=60).stderr)
        move, rebuild = commands("Rebuild the log of a single node", node)
        self.assertIn("still holds a log", run_daemon(*rebuild[1:], timeout=60).stderr)
        subprocess.run(move, check=True)
        with node.log.open("ab") as log:
            node.process = subprocess.Popen([node.program, *rebuild[1:]], stderr=log)
        wait(lambda: "node.log.rebuilt" in node.log_text(), 60, "the rebuild")
        self.assertEqual(node.stop(), 0)
        node.start()
        cluster.wait_until_whole()
        self.assert_rows(node, rows)
        self.assert_rows(node, fill(node))


if __name__ == "__main__":
    unittest.main()
