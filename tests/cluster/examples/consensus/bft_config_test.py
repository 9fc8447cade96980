# SPDX-License-Identifier: Apache-2.0
"""The configuration service as separate processes, used through its command line."""
import concurrent.futures
import pathlib
import re
import socket
import subprocess
import tempfile
import unittest

from consensus_path import EXAMPLE, ROOT
from pbft_messages import WINDOW
from ports import reserve_block

PROGRAM = EXAMPLE / "bft_config.py"


class ServiceCase(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "group"
        self.port = reserve_block().start
        self.replicas = {}

    def command(self, *words):
        return subprocess.run([PROGRAM, self.folder, *map(str, words)], capture_output=True, errors="surrogateescape", timeout=120)

    def ok(self, *words):
        done = self.command(*words)
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        return done.stdout.removesuffix("\n")

    def refused(self, code, reason, *words):
        done = self.command(*words)
        self.assertEqual((done.returncode, done.stdout), (code, ""))
        self.assertRegex(done.stderr, rf"\Abft_config: .*{reason}.*\n\Z")

    def create(self, f=1, liar=None):
        self.ok("init", "-f", f, "--port", self.port)
        self.start(*range(3 * f + 1), liar=liar)

    def start(self, *nodes, liar=None):
        for node in nodes:
            words = [PROGRAM, self.folder, "serve", str(node), *(["--lie"] if node == liar else [])]
            self.replicas[node] = self.enterContext(subprocess.Popen(words, stderr=subprocess.PIPE, text=True))
            self.addCleanup(self.replicas[node].kill)
        for node in nodes:
            self.assertIn("listening", self.replicas[node].stderr.readline())

    def kill(self, *nodes):
        for node in nodes:
            self.replicas[node].kill()
            self.assertEqual(self.replicas[node].communicate()[1], "")


class Quick(ServiceCase):
    def test_survives_a_killed_primary(self):
        self.create()
        self.ok("set", "theme", "dark")
        self.kill(0)
        self.assertEqual(self.ok("get", "theme"), "dark")


class Slow(ServiceCase):
    def test_the_page(self):
        script = re.search(r"(?s)## The configuration service.*?```sh\n(.*?)```", (EXAMPLE / "README.md").read_text())[1]
        self.assertIn("--port 8040", script)
        with tempfile.TemporaryFile("w+") as output:
            subprocess.run(["bash", "-ec", script.replace("8040", str(self.port))], cwd=ROOT, stdout=output, check=True, timeout=120)
            output.seek(0)
            self.assertEqual(output.read().split(), re.findall(r"# prints (\w+)", script))

    def test_values_and_exit_codes_with_a_lying_primary(self):
        self.create(liar=0)
        for value in ("full", "mismatch", 'two\nlines "é" \udcff'):
            self.ok("set", "k", value)
            self.assertEqual(self.ok("get", "k"), value)
        self.refused(1, "expected value", "cas", "k", "other", "v")
        self.ok("set", "k", "")
        self.refused(1, "not found", "get", "k")
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            codes = list(pool.map(lambda value: self.command("cas", "k", "", value).returncode, range(4)))
        self.assertEqual(sorted(codes), [0, 1, 1, 1])
        self.assertEqual(self.ok("get", "k"), str(codes.index(0)))

    def test_catch_up_and_restarts(self):
        self.create()
        self.kill(3)
        for number in range(WINDOW + 2):
            self.ok("set", number, number)
        self.start(3)
        self.kill(0)  # Every quorum now includes replica 3, which needs a snapshot.
        self.ok("cas", 0, 0, "last")
        self.kill(1)
        self.refused(3, "timed out", "get", 0, "--timeout", 2)
        self.kill(2, 3)
        self.start(0, 2, 3)
        self.assertEqual([self.ok("get", 0), self.ok("get", 1)], ["last", "1"])

    def test_a_malformed_line_closes_only_its_connection(self):
        self.create()
        for node in range(4):
            with socket.create_connection(("127.0.0.1", self.port + node), timeout=60) as connection:
                connection.sendall(b'["Request"]\n')
                self.assertEqual(connection.recv(1), b"")
        self.ok("set", "k", "v")
        self.kill(0, 1, 2, 3)

    def test_a_replica_that_cannot_save_stops(self):
        self.create()
        self.kill(3)
        (self.folder / "3.state.new").mkdir()
        done = self.command("serve", 3)
        self.assertEqual(done.returncode, 2)
        self.assertRegex(done.stderr, r"\A.*listening.*\nbft_config: .*3.state.new.*\n\Z")

    def test_refusals(self):
        self.refused(2, "group.json", "get", "k")
        self.refused(2, "65535", "init", "--port", 65534)
        self.create()
        self.refused(2, "exists", "init", "--port", self.port)
        self.refused(2, "between 0 and 3", "serve", 4)
        self.refused(2, "already running", "serve", 0)
        self.refused(2, "exceeds", "set", "k", "v" * 3000)
        self.assertEqual((self.folder / "0.key").stat().st_mode & 0o077, 0)
        self.kill(0)
        state = self.folder / "0.state"
        for text in (state.read_text().replace(",0,null", ",4,null"), "", (self.folder / "1.state").read_text()):
            state.write_text(text)
            self.refused(2, "cannot safely rejoin", "serve", 0)
        state.unlink()
        self.refused(2, "cannot safely rejoin", "serve", 0)
