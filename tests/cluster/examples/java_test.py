# SPDX-License-Identifier: Apache-2.0
"""The Java program of docs/examples, built and run with the manual's commands."""
import os
import re
import subprocess
import tempfile
import unittest

from cluster import ROOT, Cluster


class JavaTest(unittest.TestCase):
    def test_generated_stubs_suffice_for_documents_and_indexes(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        cluster = self.enterContext(Cluster(1)).found().create("shop", shards=2, replicas=1)
        commands = re.search(r"(?s)\n## Java\n.*?```sh\n(.*?)```", (ROOT / "docs/examples/README.md").read_text())[1]
        done = subprocess.run(["bash", "-ec", commands], cwd=folder, capture_output=True, text=True, timeout=600, check=False,
                              env={**os.environ, "NODES": cluster.addresses, "EXAMPLES": str(ROOT / "docs/examples"),
                                   "JAVA_TOOL_OPTIONS": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"})  # less CPU for short runs
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        self.assertEqual(done.stdout.splitlines(),
                         ["ann: written", "bob: DUPLICATE", "ann: written", 'ann: {"email":"ann@example.com","logins":1,"city":"Oslo"}'])
