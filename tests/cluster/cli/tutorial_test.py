# SPDX-License-Identifier: Apache-2.0
"""Runs the tutorial and the README's example as they are printed."""
import json
import os
import re
import subprocess
import sys
import tempfile
import unittest

from cluster import LIGHTCONE, LIGHTCONED, ROOT
from ports import dev_port
from topic_case import PACKAGE


class TutorialTest(unittest.TestCase):
    def test_each_step_prints_what_the_page_shows(self):
        page = (ROOT / "docs/tutorial/getting-started.md").read_text().replace("8401", str(dev_port()))
        steps = re.findall(r"(?s)```sh\n(.*?)```\n(?:```text\n(.*?)```)?", page)
        self.assertEqual(2 * sum(bool(block) for step in steps for block in step), page.count("```"), "a block would be ignored")
        steps *= 2  # the cleanup must allow a second run
        path = os.pathsep.join([os.path.dirname(LIGHTCONE), os.path.dirname(sys.executable), os.environ["PATH"]])
        done = subprocess.run(["bash", "-ec", "printf '\\f'\n".join(script for script, _ in steps)],
                              env={"PATH": path, "LIGHTCONED": LIGHTCONED, "PYTHONPATH": PACKAGE, "PYTHONDONTWRITEBYTECODE": "1"},
                              cwd=self.enterContext(tempfile.TemporaryDirectory()), stdout=subprocess.PIPE, text=True, timeout=300)
        self.assertEqual(done.returncode, 0, done.stdout)
        for (script, shown), printed in zip(steps, done.stdout.split("\f"), strict=True):
            if shown:
                self.assertRegex(printed, r"\A" + ".*".join(map(re.escape, shown.strip().split("..."))) + r"\s*\Z", script)


class ReadmeTest(unittest.TestCase):
    def test_the_example_books_one_seat_and_queues_one_message(self):
        state, port = self.enterContext(tempfile.TemporaryDirectory()), dev_port()
        environment = {"PATH": os.environ["PATH"], "LIGHTCONED": LIGHTCONED, "LIGHTCONE_QUICKSTART_DIR": state, "PYTHONDONTWRITEBYTECODE": "1",
                       "LIGHTCONE_PYTHON": os.environ["LIGHTCONE_PYTHON"]}

        def sh(script):
            return subprocess.check_output(["bash", "-ec", script], env=environment, cwd=ROOT, text=True, timeout=120)

        _, example = re.findall(r"(?s)```sh\n(.*?)```", (ROOT / "README.md").read_text().replace("7401", str(port)))
        setup = example.splitlines()[0]
        self.addCleanup(sh, "./deploy/quickstart --stop")
        sh(f"{setup}; lightcone dev up --nodes 3 --regions eu-north,us-east,ap-south --port {port}")  # the quickstart's cluster
        self.assertRegex(sh(example), r"(?s)\nbooked\nsold out\n.*It is yours")
        messages = json.loads(sh(f"{setup}; lightcone outbox show shop mail --format json"))["effects"]
        self.assertEqual([message["payload"] for message in messages], ["It is yours"])
