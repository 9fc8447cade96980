# SPDX-License-Identifier: Apache-2.0
"""The CLI of release 0.3 saved only the values of an etcd keyspace. This release restores and continues such backups."""
import json
import pathlib
import subprocess
import tempfile
import unittest

from cluster import LIGHTCONE, Cluster, get, wait
from peer_filter import crc32c
from stubs import pb


class OldChainTest(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.cluster = self.enterContext(Cluster(1)).found()
        self.call("keyspace create k --etcd")
        self.call("kv put k a saved")

    def edit_manifests(self, pattern: str, **fields: object) -> None:
        for path in self.folder.glob(pattern):
            manifest = json.loads(path.read_text()) | fields
            del manifest["crc32c"]
            manifest.get("definition", {}).pop("whole_records", None)
            checksum = crc32c(json.dumps(manifest, separators=(",", ":"), sort_keys=True).encode())
            path.write_text(json.dumps({**manifest, "crc32c": checksum}))

    def save_values(self) -> None:
        """Writes what release 0.3 did: the backup of a plain keyspace, under the name and the ID of the etcd keyspace."""
        for line in "keyspace create values", "kv put values a saved", f"backup create values --to {self.folder}/old":
            self.call(line)
        keyspaces = self.cluster.nodes[0].admin.KeyspaceList(pb.KeyspaceListRequest(), timeout=30).keyspaces
        self.edit_manifests("old/*/MANIFEST", keyspace="k", keyspace_id=next(it.id for it in keyspaces if it.name == "k"))
        (self.folder / "to").mkdir(exist_ok=True)
        for backup in self.folder.glob("old/*/MANIFEST"):
            backup.parent.rename(self.folder / "to" / backup.parent.name)

    def words(self, line: str) -> list[str]:
        return [LIGHTCONE, "--address", self.cluster.addresses, *line.replace("DIR", f"{self.folder}/to").split()]

    def call(self, line: str) -> str:
        done = subprocess.run(self.words(line), capture_output=True, text=True, timeout=120, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stderr

    def follow(self, key: str) -> str:
        log = self.folder / "log"
        with log.open("w") as out, subprocess.Popen(self.words("backup follow k --to DIR --interval 1s"), stderr=out) as process:
            try:
                wait(lambda: "saving" in log.read_text(), 60, "the base backup")
                self.call(f"kv put k {key} logged")
            finally:
                process.terminate()
        return log.read_text()

    def assert_whole(self, options: str = "") -> None:
        self.assertNotIn("lacks versions and leases", self.call(f"backup restore DIR --into copy {options}"))
        self.assertEqual(get(self.cluster.nodes[0], "copy", b"a"), b"saved")

    def test_a_restore(self) -> None:
        self.save_values()
        self.call("kv put k a later")
        self.assertIn("lacks versions and leases", self.call("backup restore DIR --into k --replace"))
        self.assertEqual(get(self.cluster.nodes[0], "k", b"a"), b"saved")

    def test_an_incremental_backup(self) -> None:
        self.save_values()
        self.call("backup create k --to DIR --since last")
        self.assert_whole()

    def test_a_resumed_backup(self) -> None:
        self.resume("k")

    def test_a_resumed_cluster_backup(self) -> None:
        self.resume("--all")

    def resume(self, what: str) -> None:
        for i in range(12):
            self.call(f"kv put k b{i} {'v' * 100000}")
        with subprocess.Popen(self.words(f"backup create {what} --to DIR --object-size 65536 --rate 100000")) as process:
            try:
                wait(lambda: any(it.read_bytes().count(b'"sha256"') > 1 for it in self.folder.glob("to/*/progress")), 60, "some rows")
            finally:
                process.kill()
        self.edit_manifests("to/*/progress")
        self.assertIn("an older CLI", self.call(f"backup create {what} --to DIR --resume"))
        self.assert_whole()

    def test_an_old_base(self) -> None:
        self.follow("b")
        self.save_values()
        self.follow("c")
        self.assertIn("an older CLI", self.follow("d"))
        self.assert_whole("--until latest")
