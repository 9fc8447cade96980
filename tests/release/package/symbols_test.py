# SPDX-License-Identifier: Apache-2.0
"""The manual's commands resolve the stack trace of a packaged, stripped node."""
import ctypes
import pathlib
import re
import signal
import tempfile
import unittest

from cluster import Cluster
from log_lines import line, lines
from packages import made
from programs import documented, run


class SymbolsTest(unittest.TestCase):
    def setUp(self):
        self.top = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def crash(self, program):
        """Returns the build ID that the node logs."""
        self.assertNotRegex(run("readelf", "--sections", program), r"\.symtab|\.debug_info")
        cluster = Cluster(1)
        node = cluster.nodes[0]
        node.program = program
        with cluster:
            line(node, "daemon.memory")
            self.assertEqual(lines(node, "daemon.unprotected"), [])
            # Any thread may take a signal that is sent to the process, but only one has main() on its stack.
            ctypes.CDLL(None).tgkill(node.process.pid, node.process.pid, signal.SIGSEGV)
            self.assertEqual(node.process.wait(60), -signal.SIGSEGV)
            (self.top / "crash.log").write_text(node.log_text())
            return line(node, "node.fatal")["build_id"]

    def check(self, build_id):
        text = run("sh", "-ec", documented("resolve a stack trace", "troubleshooting"), cwd=self.top)
        self.assertEqual(re.findall(r"Build ID: (\w+)", text), [build_id])
        self.assertRegex(text, r"main at \S*api/daemon/main\.c:\d+")

    def test_the_tarball(self):
        arch = run("dpkg", "--print-architecture").strip()
        for pattern in (f"*-linux-{arch}.tar.gz", f"*-symbols-{arch}.tar"):
            run("tar", "-xf", made(pattern), "-C", self.top, "--strip-components=1")
        self.check(self.crash(self.top / "bin/lightconed"))

    def test_the_debian_package(self):
        for pattern in ("lightcone_*.deb", "lightcone-dbgsym_*.deb"):
            run("dpkg-deb", "--extract", made(pattern), self.top)
        build_id = self.crash(self.top / "usr/bin/lightconed")
        (self.top / "lightconed.debug").symlink_to(f"usr/lib/debug/.build-id/{build_id[:2]}/{build_id[2:]}.debug")
        self.check(build_id)
