# SPDX-License-Identifier: Apache-2.0
"""The arm64 tarball under QEMU, on glibc 2.34. An amd64 host cannot show the effects of weak memory ordering."""
import random
import re
import unittest

from artifacts import CACHE, SOURCE, image, oldest_root, scratch, tarball
from cluster import Cluster, get, put, transfer
from packages import VERSION
from programs import run

# The keys lie on both sides of 0x80, where a signed and an unsigned char differ.
ROWS = {bytes([first]) * 9: random.Random(first).randbytes(first * 37) for first in range(1, 256, 6)}


class Arm64(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.qemu = ("qemu-aarch64", "-cpu", "neoverse-n1", "-L", oldest_root("arm64"))

    def emulate(self, node):
        node.command, node.program = self.qemu, tarball("arm64") / "bin/lightconed"

    def check_rows(self, node, keyspace):
        self.assertEqual({key: get(node, keyspace, key, timeout=60) for key in ROWS}, ROWS)

    def test_it_leads_amd64_nodes_which_restore_its_backup(self):
        cluster = Cluster(3)
        amd, _, arm = cluster.nodes
        self.emulate(arm)
        self.enterContext(cluster).found(deadline=180).create("t", shards=1)
        (shard,) = cluster.shards("t", amd)
        ids = {node: number for number, node in cluster.node_ids().items()}
        for key, value in ROWS.items():
            transfer(cluster, shard.id, ids[arm])
            put(amd, "t", key, value, timeout=60)
        self.check_rows(arm, "t")
        backup = scratch()
        run(*self.qemu, tarball("arm64") / "bin/lightcone", "--address", arm.rpc, "backup", "create", "t", "--to", backup, "--compress")
        transfer(cluster, shard.id, ids[amd])
        self.check_rows(amd, "t")
        run(tarball("amd64") / "bin/lightcone", "--address", amd.rpc, "--timeout", "1m", "backup", "restore", backup, "--into", "copy")
        self.check_rows(amd, "copy")
        self.assertEqual(arm.stop(), 0)

    def test_amd64_opens_its_tables_and_log(self):
        cluster = Cluster(1)  # no peer can replace what is unreadable
        (node,) = cluster.nodes
        self.emulate(node)
        self.enterContext(cluster).found(deadline=180)
        for keyspace, end in (("flushed", node.stop), ("logged", node.kill)):
            cluster.create(keyspace, shards=1, replicas=1)
            for key, value in ROWS.items():
                put(node, keyspace, key, value, timeout=60)
            end()
            self.assertTrue(any(node.data.rglob("*.sst")))
            if keyspace == "logged":
                node.command, node.program = (), tarball("amd64") / "bin/lightconed"
            node.start()
            cluster.wait_until_whole(180)
        self.check_rows(node, "flushed")
        self.check_rows(node, "logged")

    def test_crc32c_is_correct_and_uses_the_instructions(self):
        (sysroot,), work = CACHE.glob("release/arm64/root-*"), scratch()
        sources = [f"dataplane/base/{name}.c" for name in ("assert", "checksum", "prng")]
        run(sysroot / "cross/cc", "-O2", "-I.", "-D_GNU_SOURCE", "tests/unit/dataplane/base/checksum_test.c", *sources, "-lcmocka",
            "-lisal", "-lxxhash", "-o", work / "test", cwd=SOURCE)
        self.assertIn("PASSED", run("qemu-aarch64", "-L", sysroot, "-d", "in_asm", "-D", work / "executed", work / "test"))
        self.assertEqual(set(re.findall(r"\bcrc32c[bx]\b", (work / "executed").read_text())), {"crc32cb", "crc32cx"})

    def test_it_allows_64_kib_pages(self):
        top = tarball("arm64")
        for file in (*top.glob("bin/*"), *top.glob("lib/**/*.so*")):
            self.assertEqual(set(re.findall(r"LOAD .* (\S+)\n", run("readelf", "-lW", file))), {"0x10000"}, file)
        # jemalloc refuses to start on pages larger than those it was built for.
        self.assertIn("Page size: 65536", run(*self.qemu, "-E", "MALLOC_CONF=stats_print:true", top / "bin/lightconed", "--version"))

    def test_it_needs_no_symbol_that_rhel_9_lacks(self):
        needs = run("readelf", "--version-info", *tarball("arm64").glob("bin/*"), *tarball("arm64").glob("lib/**/*.so*"))
        for prefix, newest in {"GLIBC_2.": 34, "GLIBCXX_3.4.": 29, "CXXABI_1.3.": 13, "GCC_": 11}.items():
            self.assertLessEqual(max(map(int, re.findall(rf"Name: {prefix}(\d+)", needs))), newest, prefix)

    def test_the_programs_of_the_image_start(self):
        root = image("arm64")
        for name in ("lightcone", "lightconed"):
            self.assertIn(VERSION, run("qemu-aarch64", "-L", root, root / "usr/bin" / name, "--version"))
        self.assertEqual(run("qemu-aarch64", "-L", root, root / "bin/sh", "-c", "echo hello"), "hello\n")
