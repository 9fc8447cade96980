# SPDX-License-Identifier: Apache-2.0
"""Builds on different versions of RocksDB and gRPC share a cluster, and open each other's data directories.

LIGHTCONE_OTHER_BUILD names a folder with the other build's lightconed and lightcone. The default is the amd64 tarball in LIGHTCONE_PACKAGES.
"""
import os
import pathlib
import re
import subprocess
import tempfile
import unittest
from unittest import mock

from cluster import LIGHTCONED, TOLERATE_SLOW_DISK, Node, wait
from load import Load
from log_lines import lines
from resharding import DEADLINE, flush, shard_at, split_at
from secure import SecureCluster
from stubs import pb
from versions import RELEASES

FAULTS = re.compile(r"event=(?:store\.|replica\.digest\.|apply\.contradiction|daemon\.unprotected hook=rocksdb).*")
ROWS = 1500  # per node; a replica of more than 1,000 is removed with a range deletion


def libraries(node: Node) -> tuple[str, str]:
    """Returns the versions of RocksDB and gRPC in a running node."""
    assert node.process is not None
    options = max((node.data / "data").glob("OPTIONS-*")).read_text()
    mapped = pathlib.Path(f"/proc/{node.process.pid}/maps").read_text()
    return re.findall(r"rocksdb_version=(\S+)", options)[0], re.findall(r"/libgrpc\.so\.(\d+)", mapped)[0]


def tables(node: Node) -> set[pathlib.Path]:
    return set((node.data / "data").glob("*.sst"))


class LibrariesTest(unittest.TestCase):
    def setUp(self) -> None:
        if "LIGHTCONE_OTHER_BUILD" in os.environ:
            self.other = pathlib.Path(os.environ["LIGHTCONE_OTHER_BUILD"]).resolve()
        else:
            (tarball,) = pathlib.Path(os.environ["LIGHTCONE_PACKAGES"]).glob("lightcone-*-linux-amd64.tar.gz")
            self.other = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "bin")
            subprocess.run(["tar", "-xzf", tarball, "-C", self.other.parent, "--strip-components=1"], check=True)
        self.rows: dict[bytes, bytes] = {}

    def test_two_builds(self) -> None:
        self.mix(LIGHTCONED)

    def test_the_last_release_and_the_other_build(self) -> None:
        self.mix(RELEASES[-1].daemon())

    def mix(self, program: str) -> None:
        programs = [program, str(self.other / "lightconed")]
        self.cluster = cluster = SecureCluster(3, extra=f"  write_buffer_mb: 1\n{TOLERATE_SLOW_DISK}")
        for node in cluster.nodes:
            node.program = programs[node.number % 2]
        self.enterContext(mock.patch.dict(os.environ, LIGHTCONE_CERTS=str(cluster.root)))
        # No peer can make up for what a node loses of `rows`.
        self.enterContext(cluster).found().create("load").create("rows", shards=1, replicas=1)
        for one, another in zip(libraries(cluster.nodes[0]), libraries(cluster.nodes[1])):
            self.assertNotEqual(one, another, "both builds use the same library")
        with Load(cluster, "load") as load:
            load.pause = 0.01
            split_at(cluster.nodes[0], "rows", b"2", b"3")
            split_at(cluster.nodes[1], "load", b"\x30")
            for node in cluster.nodes:
                self.write(node, ROWS)
            for step in (1, 2, 0):
                for index, node in enumerate(cluster.nodes):
                    self.move(b"%d" % node.number, cluster.nodes[(index + step) % 3])
            for node in cluster.nodes:
                self.assertTrue(lines(node, "replica.snapshot.sent") and lines(node, "replica.snapshot.installed"))
                for is_clean in (True, True, False, False):
                    self.switch(node, programs[node.program == program], is_clean)
                    load.wait_for_progress(deadline=DEADLINE)
        for index, node in enumerate(cluster.nodes):
            load.check(cluster, index)
            self.assertEqual(FAULTS.findall(node.log_text()), [])

    def write(self, node: Node, count: int) -> None:
        """Writes rows that compress by half into the node's own shard."""
        for first in range(0, count, 100):
            rows = {b"%d/%d" % (node.number, it): os.urandom(250) * 2 for it in range(first, first + 100)}
            request = pb.CommitRequest(keyspace="rows", txn_id=os.urandom(16),
                                       mutations=[pb.Mutation(put=pb.Put(key=key, value=value)) for key, value in rows.items()])
            wait(lambda: node.data_service.Commit.future(request, timeout=10).exception() is None, DEADLINE, "a commit")
            self.rows.update(rows)

    def move(self, key: bytes, target: Node) -> None:
        number = next(number for number, node in self.cluster.node_ids().items() if node is target)
        shard = shard_at(target, "rows", key)
        if [it.node for it in shard.replicas] != [number]:
            words = ["--address", target.rpc, "--quiet", "shard", "place", str(shard.id), "--voters", str(number), "--wait"]
            subprocess.run([self.other / "lightcone", *words], check=True, stdout=subprocess.DEVNULL, timeout=DEADLINE)

    def switch(self, node: Node, program: str, is_clean: bool) -> None:
        """Leaves compacted, flushed and unflushed rows to the other program."""
        def is_compacted() -> bool:
            seen.update(tables(node))
            self.write(node, ROWS)
            return not seen <= tables(node)
        seen: set[pathlib.Path] = set()
        wait(is_compacted, DEADLINE, "a compaction")
        seen = tables(node)
        self.write(node, 200)
        flush(node)
        wait(lambda: tables(node) - seen, DEADLINE, "a flush")
        self.write(node, 100)
        if is_clean:
            self.assertEqual(node.stop(), 0)
        else:
            node.kill()
        node.program = program
        node.start()
        self.cluster.wait_until_whole(DEADLINE)
        pages = node.data_service.Scan(pb.ScanRequest(keyspace="rows"), timeout=DEADLINE)
        self.assertTrue({row.key: row.value for page in pages for row in page.rows} == self.rows, f"rows differ on {program}")
        # Unlike a scan, a lookup depends on the bloom filters.
        found = node.data_service.Read(pb.ReadRequest(keyspace="rows", keys=list(self.rows)[::5]), timeout=DEADLINE).rows
        self.assertTrue([row.value for row in found] == list(self.rows.values())[::5], f"lookups differ on {program}")
