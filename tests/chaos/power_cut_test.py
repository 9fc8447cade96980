# SPDX-License-Identifier: Apache-2.0
"""A power cut keeps what was synced, and loses all or part of the rest."""
import pathlib
import random
import subprocess
import sys
import tempfile
import unittest

from nemeses import HERE, build_shim
from power_cut import SECTOR, PageCache

WRITER = """
import os
file = os.open("file", os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
os.write(file, b"a" * 8192)
os.fdatasync(file)
os.pwrite(file, b"b" * 4096, 4096)
os.pwrite(file, b"c" * 4096, 4096)
os.write(file, b"d" * 1000)
"""


class PowerCutTest(unittest.TestCase):
    def test_only_unsynced_writes_are_lost(self):
        data = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        cache = PageCache(data, build_shim(data, HERE / "power_shim.c"), random.Random(1))
        results = set()
        for _ in range(10):
            subprocess.run([sys.executable, "-S", "-c", WRITER], cwd=data, env=cache.begin({}), check=True)
            cache.lose()
            results.add((data / "file").read_text())
        for text in results:
            self.assertRegex(text, rf"\Aa{{4096}}(a{{{SECTOR}}}|c{{{SECTOR}}}){{8}}d*\Z")
        self.assertIn("a" * 8192, results)
        self.assertTrue(any("ca" in text for text in results))
