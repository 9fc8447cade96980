# SPDX-License-Identifier: Apache-2.0
"""Follows the guides for developers on a local cluster, and compares what it gets with the output that they show.

A `console` block runs in a shell, and a `pycon` block in Python. A `python` block that begins with `# NAME.py` is saved under that name.
"""
import contextlib
import doctest
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import textwrap
import unittest
from unittest import mock

import lightcone
from cluster import LIGHTCONE, LIGHTCONED, ROOT
from ports import dev_port

BLOCK = re.compile(r"(?ms)^( *)```(\w+)\n(.*?)^\1```$")
COMMAND = re.compile(r"(?m)^\$ (.*)\n((?:(?!\$ ).*\n)*)")
# Times, IDs, timestamps and durations differ in every run.
VARIES = re.compile(r"\d{4}-\d\d-\d\dT[\d:.]+Z\+\d+|\b[0-9a-f]{16,}\b|\b\d{9}\b|\bpid \d+|\b\d[\d.]* (ms|s)\b")
# A local cluster has the default settings, so commands warn of a slow disk on a busy machine.
SLOW_DISK = re.compile(r"(?m)^warning: .*\bdisk.*$")


def steady(output):
    return " ".join(VARIES.sub("#", SLOW_DISK.sub("", output)).split())


def matches(shown, printed):
    """An ellipsis stands for any text."""
    return bool(re.fullmatch(".*".join(re.escape(part.strip()) for part in steady(shown).split("...")), steady(printed)))


class Checker(doctest.OutputChecker):
    def check_output(self, want, got, optionflags):
        return matches(want, got)


def run_shell(commands):
    """Returns the output of each command. Exported variables also apply to later blocks."""
    done = subprocess.run(["bash", "-c", "\nprintf '\\f'\n".join(commands)], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, timeout=180, check=False)
    os.environ.update(re.findall(r"(?m)^export (\w+)=(\S+)$", "\n".join(commands)))
    return done.stdout.split("\f")


class GuideTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.port = dev_port()
        path = os.pathsep.join([os.path.dirname(os.path.abspath(LIGHTCONE)), os.path.dirname(sys.executable), os.environ["PATH"]])
        state = cls.enterClassContext(tempfile.TemporaryDirectory())
        cls.enterClassContext(mock.patch.dict(os.environ, PATH=path, LIGHTCONED=os.path.abspath(LIGHTCONED), LIGHTCONE_DEV_DIR=state))
        for name in "LIGHTCONE_ADDRESS", "LIGHTCONE_URL", "LIGHTCONE_CERTS":
            os.environ.pop(name, None)
        cls.addClassCleanup(subprocess.run, ["lightcone", "dev", "down"], capture_output=True, timeout=120, check=True)
        subprocess.run(["lightcone", "dev", "up", "--port", str(cls.port)], stdout=subprocess.DEVNULL, timeout=120, check=True)

    def setUp(self):
        self.folder = self.enterContext(tempfile.TemporaryDirectory())
        self.enterContext(contextlib.chdir(self.folder))
        self.enterContext(mock.patch.dict(os.environ))
        self.enterContext(mock.patch.object(sys, "path", [self.folder, *sys.path]))
        connect = lightcone.connect
        self.enterContext(mock.patch.object(lightcone, "connect", lambda *words: self.enterContext(connect(*words))))
        self.names = {}

    def console(self, text):
        steps = COMMAND.findall(text)
        for (command, shown), printed in zip(steps, run_shell([command for command, _ in steps]), strict=True):
            self.assertTrue(matches(shown, printed), f"{command}\nshown:\n{shown}printed:\n{printed}")

    def pycon(self, text):
        session, report = doctest.DocTestParser().get_doctest(text, self.names, self.id(), None, 0), []
        result = doctest.DocTestRunner(Checker(), verbose=False).run(session, out=report.append, clear_globs=False)
        self.assertEqual(result.failed, 0, "".join(report))
        self.names = session.globs

    def follow(self, page):
        text = (ROOT / "docs" / page).read_text().replace(":7401", f":{self.port}").replace(":7402", f":{self.port + 1}")
        blocks = [(language, textwrap.dedent(body)) for _, language, body in BLOCK.findall(text)]
        self.assertEqual(2 * len(blocks), text.count("```"), "a block would be ignored")
        self.assertIn("console", dict(blocks))
        for language, body in blocks:
            if language == "console":
                self.console(body)
            elif language == "pycon":
                self.pycon(body)
            elif language == "python" and (name := re.match(r"# (\w+\.py)\n", body)):
                pathlib.Path(name[1]).write_text(body)

    def test_active_active(self):
        self.follow("how-to/active-active.md")

    def test_change_feeds(self):
        self.follow("how-to/change-feeds.md")

    def test_collections(self):
        self.follow("how-to/collections.md")

    def test_consistency(self):
        self.follow("tutorial/consistency.md")

    def test_counters(self):
        self.follow("how-to/counters.md")

    def test_documents_cli(self):
        self.follow("how-to/documents-cli.md")

    def test_locks(self):
        self.follow("how-to/locks.md")

    def test_outbox(self):
        self.follow("how-to/outbox.md")

    def test_outbox_senders(self):
        self.follow("how-to/outbox-senders.md")

    def test_safe_retries(self):
        self.follow("how-to/safe-retries.md")

    def test_transactions(self):
        self.follow("how-to/transactions.md")

    def test_watch(self):
        self.follow("how-to/watch.md")
