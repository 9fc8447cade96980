# SPDX-License-Identifier: Apache-2.0
"""Follows docs/how-to/corruption.md on real nodes, with the runbook's own commands."""
import base64
import contextlib
import os
import pathlib
import re
import subprocess
import time
import unittest

from bad_page import BadPages
from cluster import Cluster, cli, get, put, run_daemon, transfer, wait
from slow_sync import slow_sync_library

RUNBOOK = (pathlib.Path(__file__).parents[3] / "docs/how-to/corruption.md").read_text()


def commands(heading, node):
    section = RUNBOOK.split(f"## {heading}\n")[1].split("\n## ")[0]
    section = section.replace("/var/lib/lightcone", str(node.data)).replace("/etc/lightcone/node.yaml", str(node.config))
    return [line.split() for line in re.findall(r"(?m)^ *(?:\$ )?((?:mv|rm|touch|lightconed?) .*)$", section)]


def output(node, command):
    done = cli(*command.split(), address=node.rpc, check=False)
    return done.stdout + done.stderr


def fill(node, keyspace="t"):
    rows = {b"k%02d" % number: base64.b64encode(os.urandom(4000)) for number in range(30)}
    for key, value in rows.items():
        put(node, keyspace, key, value)
    return rows


def copies(paths, value):
    """Returns the file and offset of each copy of the value. A sector's stamp can split only one of the two samples."""
    found = []
    for path in paths:
        data = path.read_bytes()
        at = max(data.find(value[2000:2016]), data.find(value[2016:2032]))
        if at >= 0:
            found.append((path, at))
    assert found
    return found


def flip(paths, value):
    for path, at in copies(paths, value):
        with path.open("r+b") as file:
            os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, at)[0] ^ 1]), at)


class CorruptionTest(unittest.TestCase):
    def assert_rows(self, node, rows):
        self.assertEqual([key for key, value in rows.items() if get(node, "t", key, timeout=30) != value], [])

    def flushed_leader(self):
        """Returns a cluster, its leader of shard 16, and rows that are in its tables but not in its cache."""
        cluster = self.enterContext(Cluster(3))
        cluster.found().create("t", shards=1)
        bad = cluster.nodes[2]
        rows = fill(bad)
        cli("shard", "split", "16", "k20", address=bad.rpc)
        wait(lambda: cli("kv", "get", "t", "k29", "--consistency", "any", address=bad.rpc, check=False).returncode == 0)
        bad.stop()
        bad.start()
        cluster.wait_until_whole()
        transfer(cluster, 16, next(number for number, node in cluster.node_ids().items() if node is bad))
        wait((bad.data / "data/REDUNDANT").exists, 60, "healthy peers")
        return cluster, bad, rows

    def assert_rebuilt(self, cluster, bad, rows):
        wait(lambda: "store.rebuilt" in bad.log_text(), 120, "the rebuild")
        self.assertEqual(list(bad.data.glob("data.*")), [])
        cli("cluster", "status", "--wait-healthy", address=bad.rpc, timeout=180)
        cluster.nodes[0].stop()
        put(bad, "t", b"after", b"1", timeout=30)
        cluster.nodes[1].stop()
        for key, value in rows.items():
            self.assertIn(value.decode(), cli("kv", "get", "t", key.decode(), "--consistency", "any", address=bad.rpc).stdout)

    def test_a_leader_with_a_corrupt_table_is_rebuilt(self):
        cluster, bad, rows = self.flushed_leader()
        flip(bad.data.glob("data/*.sst"), rows[b"k15"])
        self.assert_rows(cluster.nodes[0], rows)
        self.assertEqual(bad.process.wait(60), 70)
        rows[b"k00"] = b"meanwhile"
        put(cluster.nodes[0], "t", b"k00", rows[b"k00"], timeout=30)
        bad.start()
        self.assert_rows(cluster.nodes[1], rows)
        self.assert_rebuilt(cluster, bad, rows)

    def test_a_rebuild_waits_for_a_quorum_of_other_nodes(self):
        cluster, bad, rows = self.flushed_leader()
        cluster.nodes[0].stop()
        wait(lambda: not (bad.data / "data/REDUNDANT").exists(), 60, "the peer's absence")
        flip(bad.data.glob("data/*.sst"), rows[b"k15"])
        cli("kv", "get", "t", "k15", "--consistency", "any", address=bad.rpc, check=False)
        wait(lambda: "no healthy quorum" in bad.log_text(), 60, "the reason")
        self.assert_rows(bad, rows)
        cluster.nodes[0].start()
        bad.process.wait(60)
        bad.start()
        self.assert_rebuilt(cluster, bad, rows)

    def test_a_store_that_does_not_open_is_kept_until_it_is_rebuilt(self):
        cluster, bad, rows = self.flushed_leader()
        for node in reversed(cluster.nodes):
            node.kill()
        for table in bad.data.glob("data/*.sst"):
            table.write_bytes(b"")
        bad.start()
        wait(lambda: bad.log_text().count("node.core.started") == 3, 60, "the start")
        for command in "keyspace list", "outbox topics list", "grant list", "op list", "kv get t k29":
            done = cli(*command.split(), address=bad.rpc, check=False)
            self.assertNotEqual(done.returncode, 0, command)
            self.assertIn("has not received the catalog", done.stderr)
        time.sleep(2)
        bad.kill()
        self.assertTrue((bad.data / "data.quarantine/CURRENT").exists())
        (bad.data / "data").rename(bad.data / "data.rebuild")  # as after a crash between the two renames
        for node in cluster.nodes:
            node.start()
        self.assert_rebuilt(cluster, bad, rows)

    def test_two_nodes_that_cannot_start_are_rebuilt_by_force(self):
        cluster, bad, rows = self.flushed_leader()
        other = cluster.nodes[1]
        for node in other, bad:
            node.stop()
            (node.data / "data/REDUNDANT").unlink(missing_ok=True)  # as when each has seen the other's corruption
            for table in node.data.glob("data/*.sst"):
                table.write_bytes(b"")
        for node in other, bad:
            self.assertIn("node.store.refused", run_daemon("--config", str(node.config), timeout=60).stderr)
            for step in commands("Force a rebuild", node):
                subprocess.run(step, check=True)
            node.start()
            wait(lambda node=node: "store.rebuilt" in node.log_text(), 120, "the rebuild")
        self.assert_rebuilt(cluster, bad, rows)

    def test_a_quarantined_store_can_be_restored(self):
        cluster, bad, rows = self.flushed_leader()
        flip(bad.data.glob("data/*.sst"), rows[b"k15"])
        cli("kv", "put", "t", "k15", "new", "--if-absent", address=cluster.nodes[0].rpc, check=False)
        bad.process.wait(60)
        for node in cluster.nodes[:2]:
            node.kill()
        bad.start()
        wait(lambda: bad.log_text().count("node.core.started") == 3, 60, "the start")
        for command in "cluster status", "cluster unsafe-recover --gone 1,2":
            wait(lambda command=command: "data.quarantine/" in output(bad, command), 60, command)
        bad.stop()
        for step in commands("Restore a quarantined store", bad):
            subprocess.run(step, check=True)
        bad.start()
        read = "kv get t k29 --consistency any".split()
        wait(lambda: rows[b"k29"].decode() in cli(*read, address=bad.rpc, check=False).stdout, 60, "the old rows")

    def test_a_shard_with_a_different_bad_block_on_every_node_loses_no_rows(self):
        cluster = self.enterContext(Cluster(3))
        cluster.found().create("users", shards=1)
        first = cluster.nodes[0]
        rows = fill(first, "users")
        keys = b"k03", b"k15", b"k25"
        for node in cluster.nodes:
            wait(lambda node=node: rows[b"k29"].decode() in output(node, "kv get users k29 --consistency any"), 60, "the rows")
        for node, key in zip(cluster.nodes, keys, strict=True):
            node.stop()
            flip(node.data.glob("data/*.sst"), rows[key])
            (node.data / "data/REDUNDANT").unlink(missing_ok=True)
            (node.data / "data").symlink_to((node.data / "data").rename(node.data / "elsewhere"))  # prevents an early rebuild
        for node in cluster.nodes:
            node.start()
        cluster.wait_until_whole()
        for node, key in zip(cluster.nodes, keys, strict=True):
            output(node, f"kv get users {key.decode()} --consistency any")

        export, *erase = (command[1:] for command in commands("If every replica is corrupt", first))
        files = [f"{cluster.directory.name}/{number}.jsonl" for number in range(3)]
        for number, file in enumerate(files):
            words = [*export[:-1], file, "--start", f"k{number}", "--end", f"k{number + 1}"]
            wait(lambda words=words: cli(*words, address=first.rpc, check=False).returncode == 0, 60, "the export")
        for node in cluster.nodes:
            node.stop()
            (node.data / "data").unlink()
            (node.data / "elsewhere").rename(node.data / "data")
            for step in commands("Force a rebuild", node):
                subprocess.run(step, check=True)
            node.start()
            if node is first:
                wait(lambda: any("replica.snapshot.export" in peer.log_text() for peer in cluster.nodes), 60, "a failed snapshot")
                for step in erase:
                    cli(*step, address=cluster.nodes[1].rpc)
            wait(lambda node=node: "store.rebuilt" in node.log_text(), 120, "the rebuild")
        cluster.create("users", shards=1)
        for file in files:
            cli("kv", "import", "users", file, address=first.rpc)
        self.assertEqual([key for key, value in rows.items() if get(first, "users", key, timeout=30) != value], [])

    def test_status_reports_a_shard_whose_only_copy_is_quarantined(self):
        cluster, bad, _ = self.flushed_leader()
        cluster.create("single", shards=3, replicas=1)
        bad.stop()
        for step in commands("Force a rebuild", bad):
            subprocess.run(step, check=True)
        bad.start()
        expected = r"(?s)1 shard without a leader.*is rebuilding.*without leader +1: shard"
        wait(lambda: re.search(expected, output(cluster.nodes[0], "cluster status")), 60, "the findings")

    def test_a_failure_to_create_the_new_store_is_the_reported_reason(self):
        _, bad, rows = self.flushed_leader()
        bad.stop()
        flip(bad.data.glob("data/*.sst"), rows[b"k15"])
        (bad.data / "data.rebuild").symlink_to("missing/directory")
        for step in commands("Force a rebuild", bad):
            subprocess.run(step, check=True)
        bad.start()

        def reasons():
            output(bad, "kv get t k15 --consistency any")
            return re.findall(r"store\.repair_blocked.*", bad.log_text())
        wait(lambda: len(reasons()) >= 2, 60, "the reasons")
        self.assertIn("data.rebuild", reasons()[1])

    def test_a_node_that_cannot_rebuild_its_store_is_reported_and_replaced(self):
        cluster = self.enterContext(Cluster(3))
        cluster.found().create("t", shards=1)
        first, second, bad = cluster.nodes
        old_id = next(number for number, node in cluster.node_ids().items() if node is bad)
        transfer(cluster, 16, old_id)
        rows = fill(bad)
        bad.stop()
        (bad.data / "data").symlink_to((bad.data / "data").rename(bad.data / "elsewhere"))
        flip(bad.data.glob("data/*.sst"), rows[b"k15"])
        bad.start()
        cluster.wait_until_whole()
        # Another replica may serve the first reads after the restart.
        wait(lambda: output(bad, "kv get t k15 --consistency any") and "store.corrupt" in bad.log_text(), 60, "a read of the bad block")

        status, nodes = (command[1:] for command in commands("Find out what happened", bad))
        finding = f"node {old_id} has corrupt or unreadable data"
        wait(lambda: finding in cli(*status, address=first.rpc, check=False).stdout, 60, "the finding")
        self.assertIn("corrupt", cli(*nodes, address=first.rpc).stdout)
        self.assertRegex(bad.log_text(), r"store\.corrupt.*\.sst")
        wait(lambda: cli("kv", "get", "t", "k15", address=bad.rpc, check=False).returncode == 0, 60, "another leader")
        self.assertIn(rows[b"k15"].decode(), cli("kv", "get", "t", "k15", "--consistency", "any", address=bad.rpc).stdout)

        # Applying a condition needs the bad block, so the node exits. The others keep serving.
        cli("kv", "put", "t", "k15", "new", "--if-absent", address=first.rpc, check=False)
        wait(lambda: not bad.alive, 60, "the node's exit")
        self.assertIn("docs/how-to/corruption.md", bad.log_text())
        self.assert_rows(first, rows)
        rows = fill(second)

        move, *steps = commands("Replace the node", bad)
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

    # Regression: the log's checkpoint was ahead of the data store, so the node discarded the whole shard.
    def test_an_io_error_after_an_interrupted_stop_loses_nothing(self):
        cluster = Cluster(1)
        node = cluster.nodes[0]
        node.environment = {"LD_PRELOAD": slow_sync_library(cluster.directory.name, "data")}
        self.enterContext(cluster).found().create("t", shards=1, replicas=1)
        node.stop()
        node.start()
        cluster.wait_until_whole()
        time.sleep(3)  # a flush that is still pending would block the stop earlier
        pathlib.Path(f"{node.data}.sync_ms").write_text("600000", encoding="ascii")
        rows = fill(node)
        node.process.terminate()
        with contextlib.suppress(subprocess.TimeoutExpired):
            node.process.wait(5)
        node.kill()

        with BadPages(node).at(*copies(node.data.glob("log/*.seg"), rows[b"k15"])[0]):
            node.start()
            wait(lambda: not node.alive or node.log_text().count("node.core.started") == 3, 60, "a start or a refusal")
            node.stop()
        node.start()
        cluster.wait_until_whole()
        self.assert_rows(node, rows)


if __name__ == "__main__":
    unittest.main()
