# SPDX-License-Identifier: Apache-2.0
"""Strict and record keyspaces beside the programs of release 0.3."""
import pathlib
import subprocess
import tempfile
import unittest

from cluster import LIGHTCONE, LIGHTCONED, Cluster, get, wait
from versions import FORMER


class ModesTest(unittest.TestCase):
    def test_an_upgraded_cluster_and_an_old_cli(self) -> None:
        folder = self.enterContext(tempfile.TemporaryDirectory())
        cluster, old = Cluster(1), FORMER[11].built("lightcone")
        node = cluster.nodes[0]
        node.program = FORMER[11].daemon()
        self.enterContext(cluster).found()

        def run(line: str, program: str = LIGHTCONE, code: int = 0) -> str:
            done = subprocess.run([program, "--address", node.rpc, *line.split()], capture_output=True, text=True, timeout=120, check=False)
            self.assertEqual(done.returncode, code, done.stderr)
            return done.stderr

        for option in ("--strict", "--etcd"):
            self.assertIn("cluster upgrade", run(f"keyspace create k {option}", code=1))
        node.stop()
        node.program = LIGHTCONED
        node.start()
        cluster.wait_until_whole()
        run("cluster upgrade")
        run("keyspace create k --etcd")
        run("kv put k a saved", old)
        run(f"backup create k --to {folder}", old)
        run("kv put k a later", old)
        self.assertIn("too old to restore this keyspace", run(f"backup restore {folder} --into k --replace", old, code=1))
        self.assertEqual(get(node, "k", b"a"), b"later")
        [staging] = [word for word in subprocess.check_output([old, "--address", node.rpc, "keyspace", "list"], text=True).split()
                     if word.startswith("restoring-")]
        run(f"keyspace delete {staging}")
        self.assertIn("lacks versions and leases", run(f"backup restore {folder} --into k --replace"))
        self.assertEqual(get(node, "k", b"a"), b"saved")


class OldChainTest(unittest.TestCase):
    """This release continues backups in which release 0.3 has saved only the values of records."""

    def setUp(self) -> None:
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.old = FORMER[11].built("lightcone")
        self.start()

    def start(self, settings: str = "") -> None:
        self.cluster = self.enterContext(Cluster(1, extra=settings)).found()
        self.call("keyspace create k --etcd")
        self.call("kv put k a saved")

    def words(self, line: str, program: str) -> list[str]:
        return [program, "--address", self.cluster.addresses, *line.replace("DIR", f"{self.folder}/to").split()]

    def call(self, line: str, program: str = LIGHTCONE) -> str:
        done = subprocess.run(self.words(line, program), capture_output=True, text=True, timeout=120, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stderr

    def follow(self, key: str, program: str = LIGHTCONE) -> str:
        log = self.folder / "log"
        with log.open("w") as out, subprocess.Popen(self.words("backup follow k --to DIR --interval 1s", program), stderr=out) as process:
            try:
                wait(lambda: "saving" in log.read_text(), 60, "the base backup")
                self.call(f"kv put k {key} logged")
            finally:
                process.terminate()
        return log.read_text()

    def assert_whole(self, options: str = "") -> None:
        self.assertNotIn("lacks versions and leases", self.call(f"backup restore DIR --into copy {options}"))
        self.assertEqual(get(self.cluster.nodes[0], "copy", b"a"), b"saved")

    def test_an_incremental_backup(self) -> None:
        self.call("backup create k --to DIR", self.old)
        self.call("backup create k --to DIR --since last")
        self.assert_whole()

    def test_a_resumed_backup(self) -> None:
        self.resume("k")

    def test_a_resumed_cluster_backup(self) -> None:
        self.resume("--all")

    def resume(self, what: str) -> None:
        for i in range(12):
            self.call(f"kv put k b{i} {'v' * 100000}")
        with subprocess.Popen(self.words(f"backup create {what} --to DIR --object-size 65536 --rate 100000", self.old)) as process:
            try:
                wait(lambda: any(it.read_bytes().count(b'"sha256"') > 1 for it in self.folder.glob("to/*/progress")), 60, "some rows")
            finally:
                process.kill()
        self.assertIn("an older CLI", self.call(f"backup create {what} --to DIR --resume"))
        self.assert_whole()

    def test_an_old_base(self) -> None:
        self.follow("b")
        self.call("backup create k --to DIR", self.old)
        self.follow("c")
        self.assertIn("an older CLI", self.follow("d"))
        self.assert_whole("--until latest")

    def test_an_old_log(self) -> None:
        self.start("dev_max_cluster_version: 13")  # from 14 on, an older CLI cannot continue a follower's record
        self.follow("b")
        self.follow("c", self.old)
        self.assertIn("an older CLI", self.follow("d"))
        self.assertNotIn("new backup", self.follow("e"))
        self.assert_whole("--until latest")
