# SPDX-License-Identifier: Apache-2.0
"""A node that is cut off from its peers says so, and the CLI prefers a node that has a quorum."""
import json
import os
import subprocess
import tempfile
import unittest
import urllib.parse
import urllib.request

from cluster import LIGHTCONE, LIGHTCONED, wait
from ports import dev_port


class IsolationTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.environment = {"LIGHTCONED": os.fspath(LIGHTCONED), "LIGHTCONE_DEV_DIR": cls.enterClassContext(tempfile.TemporaryDirectory())}
        port = dev_port()
        cls.isolated = f"127.0.0.1:{port}"
        cls.all = ",".join(f"127.0.0.1:{port + number}" for number in range(3))
        cls.addClassCleanup(cls.command, "dev down")
        # Its home keeps node 1 passing health checks, so the library alone would stay with it.
        for line in f"dev up --regions a,b,c --port {port}", "keyspace create shop", "keyspace create carts --everywhere", "kv put carts@a k v":
            cls.command(line).check_returncode()
        cls.command("dev partition 1").check_returncode()
        wait(lambda: "isolated" in cls.command("cluster status", cls.isolated).stdout, 60, "the isolation")
        wait(lambda: cls.command("kv put shop k v --timeout 2s", f"127.0.0.1:{port + 1}").returncode == 0, 60, "the majority")

    @classmethod
    def command(cls, line, address=None):
        return subprocess.run([LIGHTCONE, *line.split(), *(["--address", address] if address else [])], env=cls.environment, text=True,
                              capture_output=True, timeout=120, check=False)

    # Regression: it blamed the healthy nodes, and pointed to unsafe recovery.
    def test_the_node_says_that_it_is_isolated(self):
        status = self.command("cluster status --format json", self.isolated).stdout
        first = json.loads(status)["findings"][0]
        self.assertEqual((first["check"], first["severity"]), ("isolation", "critical"))
        failure = self.command("kv get shop k --timeout 2s", self.isolated).stderr
        for text in status, failure:
            self.assertRegex(text, "node 1 is isolated.*ask another node")
            self.assertNotRegex(text, "unsafe|node [23] is unreachable|region . is down")

    def test_commands_prefer_a_node_with_a_quorum(self):
        self.assertEqual(json.loads(self.command("cluster status --format json", self.all).stdout)["away"], [1])
        self.assertRegex(self.command("node list", self.all).stdout, r"1 +suspect.*\n +2 +live")
        for line in "kv put shop k v", "kv get shop k", "kv put carts@b k v", "keyspace alter shop --retention 1h":
            done = self.command(line, self.all)
            self.assertEqual(done.returncode, 0, (line, done.stderr))

    def test_the_isolated_node_keeps_what_only_it_can_serve(self):
        for name in "carts@a", "carts":
            self.assertEqual(json.loads(self.command(f"kv put {name} k w --format json", self.all).stdout)["home"], "carts@a")

    def test_the_console_shows_the_view_of_the_majority(self):
        with subprocess.Popen([LIGHTCONE, "console", "--address", self.all], env=self.environment, stdout=subprocess.PIPE, text=True) as console:
            try:
                url = console.stdout.readline().strip()
                with urllib.request.urlopen(urllib.parse.urljoin(url, "data/status"), timeout=60) as response:
                    self.assertEqual(json.load(response)["away"], [1])
            finally:
                console.terminate()


if __name__ == "__main__":
    unittest.main()
