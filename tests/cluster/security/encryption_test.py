# SPDX-License-Identifier: Apache-2.0
"""Encryption at rest on real nodes. Every case searches all of their files for planted keys and values."""
import base64
import contextlib
import json
import os
import pathlib
import random
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest

import grpc

from cluster import TOLERATE_SLOW_DISK, Cluster, Node, cli, get, put, put_request, run_daemon, wait
from encryption import encrypt, key_file, key_id, new_key, write_keys
from file_search import files_with
from load import Load
from log_lines import line, lines
from ports import free_ports
from stubs import pb

sys.path.append(str(pathlib.Path(__file__).parents[2] / "chaos"))
import power_cut  # noqa: E402

# The key sorts after all others, so the MANIFEST has it as a table's bound. The log quotes a keyspace's name.
KEY, VALUE, KEYSPACE = "~planted-key-5c41e9", "planted-value-b70a23", "planted_name_90d6f2"
MASTER = new_key()


def plant(node, count=8):
    rows = {f"{KEY}{number}".encode(): os.urandom(2000) + VALUE.encode() for number in range(count)}
    for key, value in rows.items():
        put(node, KEYSPACE, key, value, timeout=30)
    return rows


def leaks(node):
    """Returns the kinds of the files that have a planted text."""
    return {re.sub(r"\d+", "", str(path.relative_to(node.data))) for path in files_with(node.data, KEY, VALUE, KEYSPACE)}


def snapshot(directory, pattern="*"):
    return {path: path.read_bytes() for path in directory.rglob(pattern) if path.is_file()}


def status(node):
    return cli("cluster", "status", address=node.rpc).stdout


def reload(node, *keys):
    write_keys(node, *keys)
    node.process.send_signal(signal.SIGHUP)
    wait(lambda: node.admin.ClusterStatus(pb.ClusterStatusRequest(), timeout=5).encryption_key_id == key_id(keys[0]))


class EncryptionCase(unittest.TestCase):
    def start(self, count=3, plain=0, extra="", prepare=lambda cluster: None):
        """The first `plain` nodes are not encrypted."""
        cluster = Cluster(count, f"  write_buffer_mb: 4\n{extra or TOLERATE_SLOW_DISK}")
        for node in cluster.nodes[plain:]:
            encrypt(node, MASTER)
        prepare(cluster)
        return self.enterContext(cluster).found().create(KEYSPACE, shards=1, replicas=count)

    def assert_rows(self, node, rows):
        """Reads the node's own replica."""
        request = pb.ReadRequest(keyspace=KEYSPACE, keys=list(rows), consistency=pb.CONSISTENCY_ANY)

        def has_rows():
            with contextlib.suppress(grpc.RpcError):
                return [row.value for row in node.data_service.Read(request, timeout=10).rows] == list(rows.values())
        wait(has_rows, 60, f"the rows on node {node.number}")

    def assert_status(self, node, pattern):
        """On a busy machine, a node may answer too late."""
        wait(lambda: re.search(pattern, status(node)), 30, pattern)

    def assert_no_leak(self, *nodes):
        self.assertEqual([leaks(node) for node in nodes], [set()] * len(nodes))
        self.assertEqual([path for node in nodes for path in files_with(node.data, MASTER)], [])

    def assert_refused(self, node, cause):
        """Only the identity may change: it counts the starts."""
        before = snapshot(node.data)
        done = run_daemon("--config", str(node.config), timeout=60)
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stderr.splitlines()[-1], cause)
        self.assertNotRegex(done.stderr, r"store\.|corruption\.md")
        self.assertLessEqual({path.name for path, _ in before.items() ^ snapshot(node.data).items()}, {"identity", "LOCK"})


class QuickTest(EncryptionCase):
    def test_only_a_plain_node_has_plaintext_and_a_rotation_rewrites_no_data(self):
        cluster = self.start(plain=1)
        plain, *encrypted = cluster.nodes
        rows = plant(plain)
        for node in cluster.nodes:
            self.assert_rows(node, rows)
        self.assert_no_leak(*encrypted)
        self.assert_status(plain, r"health +degraded\n(?s:.*)warning +only some nodes are encrypted")
        for node in cluster.nodes:
            findings = node.admin.ClusterStatus(pb.ClusterStatusRequest(health="HEALTH_SCOPE_CLUSTER"), timeout=10).findings
            self.assertRegex("".join(it.text for it in findings if it.check == "encryption"), "replace node 1, ")
            dumped = int(pathlib.Path(f"/proc/{node.process.pid}/coredump_filter").read_text(), 16)
            self.assertEqual(dumped != 0, node is plain)
        self.assert_status(plain, rf"encrypted +2 of 3: not node 1; node 2, 3 \(key {key_id(MASTER)}\)\n")
        node = encrypted[0]
        self.assertIn(b"event=encryption.enabled", node.admin.NodeLog(pb.NodeLogRequest(), timeout=10).lines)
        for each in plain, node:
            self.assertEqual(each.stop(), 0)
        self.assertLessEqual({"data/.sst", "data/MANIFEST-", "log/.seg", "events/.log"}, leaks(plain))
        self.assertEqual(list(plain.data.glob("keys*")), [])
        self.assert_status(encrypted[1], r"encrypted +1 of 3: node \d \(key \w+\); 2 did not answer\n")

        newer = new_key()
        node.start()
        self.assert_rows(node, rows)
        tables = snapshot(node.data, "*.sst")
        self.assertTrue(tables)
        reload(node, newer, MASTER)
        self.assertLessEqual(tables.items(), snapshot(node.data, "*.sst").items())
        node.kill()
        write_keys(node, MASTER)
        self.assert_refused(node, f"wrong master key: the data needs key {key_id(newer)}")
        write_keys(node, newer)
        node.start()
        self.assert_rows(node, rows)
        self.assert_no_leak(*encrypted)


class KeyTest(EncryptionCase):
    def test_a_wrong_or_missing_key_stops_the_node_and_starts_no_repair(self):
        cluster = self.start(plain=1)
        plain, _, node = cluster.nodes
        rows = plant(node)
        wait((node.data / "data/REDUNDANT").exists, 60, "the permission to rebuild the store")
        node.kill()
        self.assertTrue((node.data / "data/REDUNDANT").exists())
        write_keys(node, new_key())
        self.assert_refused(node, f"wrong master key: the data needs key {key_id(MASTER)}")
        key_file(node).write_bytes(bytes(range(32)))
        self.assert_refused(node, "encryption.key_file: .*is binary")
        key_file(node).unlink()
        self.assert_refused(node, "encryption.key_file: .*No such file")
        node.config.write_text(node.config.read_text().partition("encryption.key_file")[0])
        self.assert_refused(node, "is encrypted, but encryption.key_file is not set")
        encrypt(node, MASTER)
        saved = (node.data / "keys").read_bytes()
        for name in "keys", "keys.copy":
            (node.data / name).unlink()
        self.assert_refused(node, "`keys` is missing, and `keys.copy` is missing")
        shutil.copy(cluster.nodes[1].data / "keys", node.data)
        self.assert_refused(node, "`keys` is another node's")
        (node.data / "keys.copy").write_bytes(saved)
        self.assertIn("needs no migration", run_daemon("migrate", str(node.data)).stdout)
        key_file(node).write_bytes(f"\ufeff# from the vault\r\n{MASTER}\r\n".encode())
        node.start()
        self.assert_rows(node, rows)
        self.assertEqual((node.data / "keys").read_bytes(), saved)
        self.assertEqual(lines(node, "store.quarantined"), [])
        self.assert_no_leak(node)
        plain.stop()
        encrypt(plain, MASTER)
        self.assert_refused(plain, "is not encrypted, and only a new node can be")

    def test_a_first_start_can_be_repeated_after_a_bad_key_file_or_a_crash(self):
        cluster = Cluster(1)
        (node,) = cluster.nodes
        encrypt(node, "hunter2")
        self.assert_refused(node, r"line 1 \(7 characters\) is not a 256-bit key")
        self.assertFalse(node.data.exists())
        write_keys(node, MASTER)
        self.enterContext(cluster)
        line(node, "daemon.rpc.listening")
        node.kill()
        for path in node.data.iterdir():  # as before the keys are stored
            if path.name != "identity":
                shutil.rmtree(path) if path.is_dir() else path.unlink()
        node.start()
        cluster.found().create(KEYSPACE, shards=1, replicas=1)
        self.assert_rows(node, plant(node))
        self.assert_no_leak(node)

    def test_keys_rotate_under_load_and_a_bad_file_changes_nothing(self):
        cluster = self.start()
        first, second, third = cluster.nodes
        rows, newer = plant(first), new_key()
        with Load(cluster, KEYSPACE) as load:
            key_file(first).write_text(newer[:20])
            first.process.send_signal(signal.SIGHUP)
            self.assertIn("20 characters", line(first, "encryption.reload_failed")["reason"])
            reload(second, newer, MASTER)
            self.assert_status(first, rf"3 of 3: node 1, \d \(key {key_id(MASTER)}\); node \d \(key {key_id(newer)}\)\n")
            load.wait_for_progress()
            for node in first, third:
                write_keys(node, newer, MASTER)  # without a signal
            for node in first, third:
                line(node, "encryption.rotated", to=key_id(newer))
            load.wait_for_progress()
        expected = [{"node": number, "encrypted": True, "key_id": key_id(newer)} for number in (1, 2, 3)]
        wait(lambda: json.loads(cli("--format", "json", "cluster", "status", address=third.rpc).stdout)["encryption"] == expected)
        for node in cluster.nodes:
            node.kill()
            self.assertNotIn(newer[:20], node.log_text())
            write_keys(node, newer)
            node.start()
        cluster.wait_until_whole()
        load.check(cluster, 0)
        self.assert_rows(first, rows)
        self.assert_no_leak(*cluster.nodes)

    def test_a_lost_or_stray_key_file_is_a_finding_and_replaces_no_key(self):
        (node,) = self.start(1).nodes
        rows, stored, stray = plant(node), snapshot(node.data, "keys*"), new_key()
        for damage, finding in ((key_file(node).unlink, "cannot read its key file"),
                                (lambda: key_file(node).write_text("# no key\n"), "cannot read its key file"),
                                (lambda: write_keys(node, stray), f"lacks master key {key_id(MASTER)}"),
                                (lambda: write_keys(node, stray, f"lost {key_id(stray)}"), f"lacks master key {key_id(MASTER)}")):
            damage()
            node.process.send_signal(signal.SIGHUP)
            self.assert_status(node, rf"health +degraded\nwarning +node 1 .*{finding}")
            self.assertIn(finding, cli("cluster", "status", "--wait-healthy", "--timeout", "1s", address=node.rpc, check=False).stderr)
            self.assertEqual(snapshot(node.data, "keys*"), stored)
            reload(node, MASTER)
            self.assert_status(node, r"health +healthy")
        reload(node, stray, f"lost {key_id(MASTER)}")
        self.assert_status(node, r"health +healthy")
        node.kill()
        write_keys(node, stray)
        node.start()
        self.assert_rows(node, rows)

    def test_the_commands_of_the_guide_understand_any_key_file(self):
        guide = (pathlib.Path(__file__).parents[3] / "docs/how-to/encryption.md").read_text()
        file = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "master.key"

        def follow(name):
            script = re.search(rf"(?s)# {name}\n(.*?)```", guide)[1]
            return subprocess.run(["sh", "-c", script], cwd=file.parent, capture_output=True, text=True, check=False)
        self.assertEqual(follow("create the first key").returncode, 0)
        key = file.read_text().strip()
        self.assertNotEqual(follow("create the first key").returncode, 0)
        self.assertEqual(file.read_text().strip(), key)
        for spelling in key, base64.b64decode(key).hex():
            file.write_bytes(f"\ufeff# replaces {MASTER}\r\n\r\nlost 01234567\r\n {spelling} # new\r\n{MASTER}\r\n".encode())
            self.assertEqual(follow("show the ID of the first key").stdout, f"{key_id(key)}\n")
            follow("remove the old keys")
            self.assertEqual(file.read_text(), f"{spelling}\n")

    def test_a_cluster_converts_by_replacing_its_nodes(self):
        cluster = self.start(plain=3)
        rows = plant(cluster.nodes[0])
        self.assertNotIn("encrypted", status(cluster.nodes[0]))
        for old_id, old in cluster.node_ids().items():
            new = Node(pathlib.Path(cluster.directory.name), old.number + 3, free_ports(2), [it.peer for it in cluster.nodes], TOLERATE_SLOW_DISK)
            encrypt(new, MASTER)
            cluster.nodes.append(new)
            new.start()
            cluster.wait_until_whole()
            self.assertTrue(leaks(old))
            self.assert_status(new, "only some nodes are encrypted")
            cli("node", "decommission", str(old_id), "--wait", address=new.rpc, timeout=180)
            old.kill()
            cluster.nodes.remove(old)
            old.close()
            cli("cluster", "status", "--wait-healthy", address=new.rpc, timeout=180)
        self.assert_status(new, r"encrypted +3 of 3: node 4, 5, 6 ")
        self.assert_status(new, r"health +healthy")
        for node in cluster.nodes:
            self.assert_rows(node, rows)
            node.stop()
        self.assert_no_leak(*cluster.nodes)


class FaultTest(EncryptionCase):
    def test_power_cuts_lose_and_leak_nothing(self):
        cluster = self.start(1, prepare=lambda made: power_cut.arm(made, 1))
        (node,) = cluster.nodes
        keys = [MASTER]
        for _ in range(8):
            rows = plant(node)
            # The cut comes during writes, flushes and a rotation.
            large = [node.data_service.Commit.future(put_request(KEYSPACE, b"%d" % number, os.urandom(200_000) + VALUE.encode()), timeout=30)
                     for number in range(30)]
            keys.insert(0, new_key())
            write_keys(node, *keys)
            random.choice(large[10:]).exception()
            node.process.send_signal(signal.SIGHUP)
            time.sleep(random.random() / 200)
            node.kill()
            self.assert_no_leak(node)
            for call in large:
                call.cancel()
            node.start()
            cluster.wait_until_whole()
            self.assert_rows(node, rows)
        self.assertNotRegex(node.log_text(), r"store\.(corrupt|unreadable)")

    def test_a_corrupt_store_is_rebuilt_encrypted(self):
        cluster = self.start()
        node = cluster.nodes[2]
        rows = plant(node)
        for _ in range(2):
            self.assert_rows(node, rows)
            node.stop()
            node.start()
        wait((node.data / "data/REDUNDANT").exists, 60, "the permission to rebuild the store")
        for each in reversed(cluster.nodes):
            each.kill()
        for table in node.data.glob("data/*.sst"):
            os.truncate(table, 20)  # inside the header
        node.start()
        line(node, "store.quarantined")
        self.assertTrue((node.data / "data.quarantine/CURRENT").exists())
        self.assert_no_leak(node)
        for each in cluster.nodes[:2]:
            each.start()
        wait(lambda: lines(node, "store.rebuilt"), 120, "the rebuild")
        self.assert_rows(node, rows)
        node.stop()
        self.assert_no_leak(node)

    def test_a_corrupt_log_is_reported_and_can_be_rebuilt(self):
        (node,) = self.start(1).nodes
        rows = plant(node)
        node.stop()
        for segment in node.data.glob("log/*.seg"):
            segment.write_bytes(bytes(byte ^ 1 for byte in segment.read_bytes()))
        self.assertRegex(run_daemon("--config", str(node.config), timeout=60).stderr, r"segment \d+\.seg is corrupt")
        (node.data / "log").rename(node.data / "log.corrupt")
        with node.log.open("ab") as log:
            node.process = subprocess.Popen([node.program, "--config", node.config, "--unsafe-rebuild-log"], stderr=log)
        line(node, "node.log.rebuilt")
        self.assert_rows(node, rows)
        rows = plant(node)
        node.kill()
        node.start()
        self.assert_rows(node, rows)
        self.assert_no_leak(node)

    def test_a_survivor_recovers_the_cluster_and_a_purge_finishes(self):
        survivor, *lost = self.start().nodes
        rows = plant(survivor)
        self.assert_rows(survivor, rows)
        for node in lost:
            node.kill()
        recover = "cluster", "unsafe-recover", "--gone", "2,3"
        wait(lambda: "--confirm" in repr(cli(*recover, address=survivor.rpc, check=False)), 60, "a plan")
        token = json.loads(cli("--format", "json", *recover, address=survivor.rpc).stdout)["token"]
        cli(*recover, "--confirm", str(token), "--reason", "test", "--force", address=survivor.rpc, timeout=120)
        self.assertEqual({key: get(survivor, KEYSPACE, key, timeout=30) for key in rows}, rows)
        cli("cluster", "purge", "--erased", address=survivor.rpc, timeout=120)
        self.assert_rows(survivor, rows)
        self.assert_no_leak(survivor)

    def test_a_node_restarts_and_rotates_on_a_full_disk(self):
        mount = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=96m", "tmpfs", mount], check=False).returncode != 0:
            self.skipTest("only root can mount a small file system")
        self.addCleanup(subprocess.run, ["umount", "-l", mount], check=False)

        def move(cluster):
            (node,) = cluster.nodes
            node.config.write_text(node.config.read_text().replace(str(node.data), str(mount / "node")))
            node.data = mount / "node"

        def fill():
            with (mount / "filler").open("ab", buffering=0) as file, contextlib.suppress(OSError):
                while True:
                    file.write(bytes(1 << 20))
        (node,) = self.start(1, extra="disk: {reserve_mb: 32}", prepare=move).nodes
        rows, newer = plant(node, 200), new_key()
        wait(lambda: all(any(path.stat().st_size for path in (node.data / store).glob("ballast")) for store in ("log", "data")))
        fill()
        line(node, "node.disk.full")
        fill()
        reload(node, newer, MASTER)
        write_keys(node, newer)
        node.kill()
        fill()
        node.start()
        self.assert_rows(node, rows)
        self.assert_no_leak(node)
        (mount / "filler").unlink()
        wait(lambda: cli("kv", "put", KEYSPACE, "after", VALUE, address=node.rpc, check=False).returncode == 0, 60)
        self.assertEqual(node.stop(), 0)
        self.assert_no_leak(node)
