# SPDX-License-Identifier: Apache-2.0
"""The orders service of docs/examples: the manual's commands and the example's own tests, with the installed Python package."""
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

from cluster import LIGHTCONE, LIGHTCONED, ROOT, Cluster


class OrdersTest(unittest.TestCase):
    def test_the_manuals_commands(self):
        def run(*words):
            done = subprocess.run(words, cwd=folder, env=environment, capture_output=True, text=True, timeout=300, check=False)
            self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
            return done.stdout
        folder, cluster = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())), self.enterContext(Cluster(3)).found()
        shutil.copytree(ROOT / "api/clients/python", folder / "source")
        shutil.copytree(ROOT / "docs/examples/orders", folder / "examples/orders")
        for program in (LIGHTCONE, LIGHTCONED):
            shutil.copy(program, folder)
        environment = {**os.environ, "PATH": f"{folder}:{os.environ['PATH']}", "PYTHONPATH": str(folder / "site"), "NODES": cluster.addresses,
                       "LIGHTCONE_ADDRESS": cluster.addresses, "EXAMPLES": str(folder / "examples")}
        run(sys.executable, "-m", "pip", "--isolated", "install", "--no-index", "--no-deps", "--target", "site", "./source")
        commands = re.search(r"(?s)\n## The orders service\n.*?```sh\n(.*?)```", (ROOT / "docs/examples/README.md").read_text())[1]
        output = run("bash", "-ec", f"trap 'kill $(jobs -p) 2>/dev/null || true' EXIT\n{commands}")
        self.assertIn("4 passed", output)
        self.assertRegex(output, r"(?m)^email +cents\nann@example.com +250$")
        first, second, history = (json.loads(line) for line in output.splitlines() if re.match(r'"|\[\{', line))
        self.assertEqual((first, [(order["cents"], order["status"]) for order in history]), (second, [(250, "shipped")]))
        events = [json.loads(line) for line in (folder / "orders.jsonl").read_text().splitlines()]
        last = [it for it in events if it["kind"] in ("row", "put")][-1]
        self.assertEqual((last["key"], last["document"]["status"]), (first, "shipped"))
