# SPDX-License-Identifier: Apache-2.0
"""`lightconed migrate`, the refusal to start without it, and a cluster that waits for its migration. stored_test.py checks the data."""
import contextlib
import itertools
import json
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
import unittest
import urllib.error
import urllib.request

import grpc

from cluster import LIGHTCONE, LIGHTCONED, TOLERATE_SLOW_DISK, Cluster, Node, cli, detail, free_ports, get, put, run_daemon, serves, wait
from crashed import DEADLINE, Commit, check_data, check_outcomes, wait_until_served
from log_lines import line, lines
from ports import dev_port
from stored import admin, archive_of, cluster_at, unpack, wait_until_open
from versions import FORMER, HERE, OLDEST, RELEASES, TABLE, migrate

NEEDS_MIGRATION = 3
NOBODY = 65534
SECTOR_SIZE, PAYLOAD_SIZE = 512, 496


def files(folder):
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def result_of(node):
    """Returns the files that a migration must produce, without the random salts of the segments."""
    found = files(node.data)
    for name, contents in found.items():
        if name.endswith(".seg"):
            found[name] = b"".join(contents[at:at + PAYLOAD_SIZE] for at in range(0, len(contents), SECTOR_SIZE))
    return {**found, "LOCK": None, "log/CURRENT": len(found["log/CURRENT"])}


class DirectoryCase(unittest.TestCase):
    def unpacked(self, version):
        cluster = Cluster(1)
        self.addCleanup(cluster.directory.cleanup)
        unpack(archive_of(FORMER[version]), cluster, "data1/")
        return cluster.nodes[0]

    def migration(self, folder, code):
        done = run_daemon("migrate", str(folder), timeout=120)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stdout + done.stderr

    def refusal(self, node):
        before = files(node.data)
        done = run_daemon("--config", str(node.config), timeout=60)
        self.assertEqual(done.returncode, NEEDS_MIGRATION, done.stderr)
        self.assertIn(f"lightconed migrate {node.data}", done.stderr)
        self.assertTrue(files(node.data) == before, "the refusal has changed the directory")
        return done.stderr


class CommandTest(DirectoryCase):
    def test_an_old_directory_is_refused_unchanged_until_it_is_migrated(self):
        for version in (former.version for former in TABLE if former.version < OLDEST):
            with self.subTest(version):
                node = self.unpacked(version)
                if version % 2:
                    (node.data / "LOCK").write_text("1234\n")
                self.assertRegex(self.refusal(node), f"at cluster version {version}, .*release 0.5 .*`lightcone cluster upgrade`")
                before = files(node.data)
                self.assertIn("migrated", self.migration(node.data, 0))
                after = files(node.data)
                changed = {name for name in {*before, *after} if before.get(name) != after.get(name)}
                self.assertEqual({name for name in changed if version >= 11 or not name.startswith("log/")}, {"identity", "LOCK"})
                self.assertEqual({name.rpartition(".")[2] for name in after if name.startswith("log/")}, {"seg", "log/CURRENT"})
                # The envelope and the versions come first. The incarnation and the boot number must follow unchanged.
                self.assertEqual(after["identity"][11:23], before["identity"][8 if version == 1 else 11:][:12])
                self.assertIn("needs no migration", self.migration(node.data, 0))
                self.assertTrue(files(node.data) == after)

    def test_dev_up_passes_on_the_refusal(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

        def dev(*words):
            return subprocess.run([LIGHTCONE, "dev", *words, "--dir", folder], env={"LIGHTCONED": os.fspath(LIGHTCONED)},
                                  capture_output=True, text=True, timeout=120)
        self.addCleanup(dev, "down")
        dev("up", "--nodes", "1", "--port", str(dev_port())).check_returncode()
        dev("down").check_returncode()
        data = folder / "node-1/data"
        shutil.rmtree(data)
        shutil.copytree(self.unpacked(12).data, data)
        for words in ("up",), ("start", "1"):
            done = dev(*words)
            self.assertEqual(done.returncode, 1)
            self.assertRegex(done.stderr, f"at cluster version 12, .*`lightconed migrate {data}` on each.*\n.*dev down --wipe")
        self.migration(data, 0)
        done = dev("up")
        self.assertEqual(done.returncode, 0, done.stderr)

    def test_a_running_node_is_refused_and_a_current_directory_is_left_alone(self):
        with Cluster(1) as cluster:
            (node,) = cluster.found().nodes
            self.assertIn(f"in use by another process ({node.process.pid})", self.migration(node.data, 1))
            self.assertEqual(node.stop(), 0)
            before = files(node.data)
            self.assertEqual(self.migration(node.data, 0), f"lightconed: {node.data} needs no migration\n")
            self.assertTrue(files(node.data) == before)

    def test_nothing_is_created_in_what_is_no_data_directory(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.assertIn("No such file", self.migration(folder / "missing", 1))
        self.assertIn("not a Lightcone data directory", self.migration(folder, 1))
        (folder / "identity").write_text("of somebody else")
        self.migration(folder, 1)
        self.assertIn("not a directory", self.migration(folder / "identity", 1))
        self.assertEqual(os.listdir(folder), ["identity"])
        for words in (), ("",), (str(folder), "more"), (str(folder), "--pollers=2"):
            self.assertEqual(run_daemon("migrate", *words).returncode, 2)

    def test_a_damaged_log_is_kept_and_never_replaced_by_a_shorter_one(self):
        def overwrite(contents):
            return contents[:len(contents) // 2] + b"\xa5" * 8 + contents[len(contents) // 2 + 8:]
        for name, damage in (("CURRENT", lambda _: b"MANIFEST-999999\n"), ("CURRENT", lambda _: b"garbage"), ("CURRENT", None),
                             ("MANIFEST-000005", overwrite), ("MANIFEST-000005", None), ("000004.log", overwrite)):
            with self.subTest(name=name, damage=damage):
                node = self.unpacked(10)
                path = node.data / "log" / name
                if damage:
                    path.write_bytes(damage(path.read_bytes()))
                else:
                    path.unlink()
                before = files(node.data / "log")
                self.assertIn(str(node.data / "log"), self.migration(node.data, 1))
                self.assertTrue(before.items() <= files(node.data / "log").items())
                self.refusal(node)

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_root_leaves_only_files_of_the_owner(self):
        node = self.unpacked(10)
        subprocess.run(["chown", "-R", f"{NOBODY}:{NOBODY}", node.data.parent], check=True)
        migrate(node)
        self.assertEqual({(path.stat().st_uid, path.stat().st_gid) for path in node.data.rglob("*")}, {(NOBODY, NOBODY)})


class InterruptionTest(DirectoryCase):
    def setUp(self):
        self.node = self.unpacked(10)
        self.original = shutil.copytree(self.node.data, self.node.data.with_name("original"))
        migrate(self.node)
        self.wanted = result_of(self.node)

    def reset(self):
        shutil.rmtree(self.node.data)
        shutil.copytree(self.original, self.node.data)

    def interrupt_at_each_step(self, variable, codes):
        shim = (HERE.parents[1] / "bazel-bin/tests/upgrade/step_shim.so").resolve(strict=True)
        states = []
        for step in itertools.count(1):
            self.reset()
            done = subprocess.run([LIGHTCONED, "migrate", self.node.data], env={**os.environ, "LD_PRELOAD": str(shim), variable: str(step)},
                                  capture_output=True, text=True, timeout=120, check=False)
            if done.returncode != 0:
                self.assertIn(done.returncode, codes, f"step {step}: {done.stderr}")
                found = files(self.node.data)
                states.append((found["identity"] == self.wanted["identity"], not found["log/CURRENT"].startswith(b"MANIFEST")))
                if found.keys() != self.wanted.keys():
                    self.refusal(self.node)
                migrate(self.node)
            self.assertTrue(result_of(self.node) == self.wanted, f"another result after step {step}")
            if done.returncode == 0:
                break
        self.assertEqual(list(dict.fromkeys(states)), [(False, False), (True, False), (True, True)], "the identity first, and then the log")

    def test_a_kill_at_each_step(self):
        self.interrupt_at_each_step("STEP_SHIM_KILL_AT", [-signal.SIGKILL])

    def test_a_full_disk_from_each_step(self):
        self.interrupt_at_each_step("STEP_SHIM_FULL_FROM", [1, os.EX_SOFTWARE])  # A failed sync is fatal.

    @unittest.skipUnless(os.geteuid() == 0, "only root can mount a small file system")
    def test_a_real_full_disk_and_its_ballast(self):
        def fill():
            with contextlib.suppress(OSError), (mount / "filler").open("ab", buffering=0) as filler:
                while filler.write(bytes(4096)):
                    pass
        mount = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=24m", "tmpfs", mount], check=False).returncode != 0:
            self.skipTest("no tmpfs can be mounted")
        self.addCleanup(subprocess.run, ["umount", "-l", mount], check=False)
        self.node.data = shutil.copytree(self.original, mount / "data")
        for free_size in 0, 1 << 16:
            fill()
            os.truncate(mount / "filler", (mount / "filler").stat().st_size - free_size)
            self.assertIn("free some disk space", self.migration(self.node.data, 1))
        os.truncate(mount / "filler", 0)
        (self.node.data / "log/ballast").write_bytes(bytes(8 << 20))
        fill()
        migrate(self.node)
        (self.node.data / "log/ballast").unlink()
        self.assertTrue(result_of(self.node) == self.wanted)


class WaitingTest(unittest.TestCase):
    """Not all nodes of a crashed cluster come back."""

    def begin(self, version, count):
        self.cluster = cluster_at(FORMER[version], 600, 3, extra=TOLERATE_SLOW_DISK, http=True)
        self.enterContext(contextlib.ExitStack()).push(self.cluster)
        expected = unpack(archive_of(FORMER[version], "crashed"), self.cluster)
        self.commits, self.lost = [Commit(*it) for it in expected["commits"]], expected["isolated"]
        self.nodes = self.cluster.nodes[:count]
        for node in self.nodes:
            migrate(node)
            node.start()
        for node in self.nodes:
            line(node, "node.migration.waiting")

    def cli(self, words, check=True):
        return cli(*words.split(), address=self.nodes[0].rpc, check=check)

    def check_refusals(self, node):
        for call in lambda: get(node, "main", b"a"), lambda: put(node, "main", b"a", b""), lambda: admin(node, "KeyspaceCreate", name="new"):
            with self.assertRaisesRegex(grpc.RpcError, "being migrated") as refused:
                call()
            self.assertEqual(detail(refused.exception).status, "UNAVAILABLE")
        self.assertFalse(serves(node))
        with self.assertRaises(urllib.error.HTTPError) as unready:
            urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{node.http}/readyz", timeout=30)
        self.assertIn(b"being migrated", unready.exception.read())

    def test_the_cluster_waits_for_a_node_until_it_is_left_out(self):
        self.begin(12, 2)
        waiting = f"waiting for node {self.lost};.*lightconed migrate.*--without"
        for node in self.nodes:
            wait(lambda: f"node {self.lost};" in lines(node, "node.migration.waiting")[-1]["why"], DEADLINE, "the missing node in the log")
            self.check_refusals(node)
        self.assertRaisesRegex(grpc.RpcError, "being migrated", self.cluster.clients[0].Range, key=b"a")
        status = json.loads(self.cli("cluster status --format json").stdout)
        self.assertEqual((status["health"], status["cluster_version"]), ("unavailable", 12))
        self.assertRegex(status["findings"][0]["text"], waiting)
        self.assertRegex(self.cli("node list").stdout, r"(?m)^ +1 +live ")
        self.assertIn("migrat", self.cli("kv get main a --timeout 1000", check=False).stderr)
        self.assertIn(f"--without {self.lost}", self.cli("cluster upgrade", check=False).stderr)
        joiner = Node(self.nodes[0].data.parent, 4, free_ports(2), [self.nodes[0].peer])
        joiner.environment = self.nodes[0].environment
        self.addCleanup(joiner.close)
        joiner.start()
        # A clean stop flushes, takes checkpoints and seals the log. None of that may touch the closed shards.
        for node in self.nodes:
            self.assertEqual(node.stop(), 0)
            self.assertFalse((node.data / "data/REDUNDANT").exists())
            node.start()
        wait(lambda: all(len(lines(node, "node.migration.started")) == 2 for node in self.nodes), DEADLINE, "the restart")
        self.assertEqual(lines(joiner, "node.joined"), [])

        wait(lambda: f"version {OLDEST};" in self.cli(f"cluster upgrade --without {self.lost}", check=False).stdout, DEADLINE, "the upgrade")
        for node in self.nodes:
            line(node, "node.migration.finished", cluster_version=OLDEST)
        wait_until_served(self.nodes, self.commits)
        check_outcomes(self.nodes[0], self.commits)
        check_data(self.nodes, self.commits)
        line(joiner, "node.ready")

    def test_a_late_node_ends_the_wait(self):
        self.begin(10, 2)
        late = self.cluster.nodes[2]
        migrate(late)
        late.start()
        wait_until_open(self.cluster)
        wait_until_served(self.cluster.nodes, self.commits)
        check_data(self.cluster.nodes, self.commits)

    def test_the_only_survivor_of_the_first_release_is_recovered(self):
        self.recover(1)

    def test_the_only_survivor_of_release_0_4_is_recovered(self):
        self.recover(12)

    def recover(self, version):
        self.begin(version, 1)
        (node,) = self.nodes
        own = admin(node, "ClusterStatus").served_by
        recover = "cluster unsafe-recover --gone " + ",".join(str(it) for it in (1, 2, 3) if it != own)
        wait(lambda: self.cli(recover, check=False).returncode == 0, DEADLINE, "a plan")
        plan = json.loads(self.cli(f"{recover} --format json").stdout)
        self.assertEqual(plan["upgrades_to"], OLDEST)
        self.cli(f"{recover} --confirm {plan['token']} --force --reason fire")
        wait_until_served(self.nodes, self.commits)
        self.assertEqual(admin(node, "ClusterStatus").cluster_version, OLDEST)
        check_data(self.nodes, self.commits)
        put(node, "main", b"new", b"row")


class SurvivorsTest(unittest.TestCase):
    def test_two_survivors_of_which_one_missed_a_split(self):
        def run(words, check=True):
            return cli(*words.split(), address=node[1].rpc, check=check)

        def has_equal_logs(shard):
            return len({it.last for it in admin(node[1], "ShardShow", shard=shard.id).replicas}) == 1
        cluster = Cluster(4)
        for it in cluster.nodes:
            it.program = FORMER[11].daemon()
        node = self.enterContext(cluster).found().node_ids()
        admin(node[1], "KeyspaceCreate", name="t", shard_count=1, replicas=3)
        old_cli = [RELEASES[-1].built("lightcone"), "--address", node[1].rpc]
        subprocess.run([*old_cli, "cluster", "settings", "balance=off", "repair=off"], check=True, capture_output=True)
        if {it.node for it in cluster.shards("t", node[1])[0].replicas} != {2, 3, 4}:
            subprocess.run([*old_cli, "shard", "place", "16", "--voters", "2,3,4", "--wait"], check=True, capture_output=True)
        for key in b"a", b"z":
            put(node[1], "t", key, b"kept")
        wait(lambda: all(map(has_equal_logs, admin(node[1], "MapGet").shards)), DEADLINE, "equal logs")
        node[4].stop()
        subprocess.run([*old_cli, "shard", "split", "16", "m"], check=True, capture_output=True)
        for number in 1, 2, 3:
            node[number].stop()
        for number in 1, 4:
            migrate(node[number])
            node[number].program = LIGHTCONED
            node[number].start()

        recover = "cluster unsafe-recover --gone 2,3"
        wait(lambda: run(recover, check=False).returncode == 0, DEADLINE, "a plan")
        plan = json.loads(run(f"{recover} --format json").stdout)
        self.assertEqual((plan["upgrades_to"], [it["state"] for it in plan["keyspaces"][0]["ranges"]]), (OLDEST, ["recovered"]))
        run(f"{recover} --confirm {plan['token']} --force --reason fire")
        for number, key in (1, "a"), (4, "z"):
            line(node[number], "node.migration.finished", cluster_version=OLDEST)
            self.assertEqual(run(f"kv get t {key}").stdout.strip(), "kept")
        run("kv put t z new")
