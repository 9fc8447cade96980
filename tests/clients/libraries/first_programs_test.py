# SPDX-License-Identifier: Apache-2.0
"""Runs the programs in the guides to the Python and JavaScript clients, and compares their output with the pages."""
import os
import re
import sys
import textwrap

from cluster import ROOT
from library_case import CLIENTS, NODE, LibraryCase, node_project, run


def blocks(guide, language):
    page = (ROOT / f"docs/how-to/{guide}-client.md").read_text()
    return [textwrap.dedent(block) for block in re.findall(rf"(?ms)^ *```{language}\n(.*?)^ *```", page)]


class FirstProgramsTest(LibraryCase):
    def output(self, *command, **more):
        """The URL names a keyspace that does not exist yet."""
        return run(*command, env=os.environ | {"LIGHTCONE_URL": self.url() + "-new", "PYTHONPATH": str(CLIENTS / "python")}, **more)

    def test_python(self):
        blocking, asynchronous = blocks("python", "python")
        self.assertEqual([self.output(sys.executable, "-Bc", blocking)], blocks("python", "text"))
        self.assertEqual(self.output(sys.executable, "-Bc", asynchronous), "b'Ann'\n")

    def test_javascript(self):
        program, = blocks("javascript", "js")
        self.assertEqual([self.output(NODE, "--input-type=module", input=program, cwd=node_project())], blocks("javascript", "text"))
