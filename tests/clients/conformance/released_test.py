# SPDX-License-Identifier: Apache-2.0
"""Today's clients with the nodes of each release since 0.2."""
import subprocess

import calls_test
import connection_test
import faults_test
from case import SHORT, for_clients, put
from cluster import ROOT


class Cases(calls_test.Released, connection_test.Sessions, faults_test.Outcomes):
    pass


class Refusal:
    def test_an_old_node_is_refused(self):
        self.assertIn("upgrade", self.fails("NOT_SUPPORTED UNAVAILABLE", self.connect(timeout_ms=SHORT).commit, put(b"a")).message)
        self.assertEqual(self.stored.rows(), {})


for suffix, release, go_cases in (("Release2", "1cc20c6", Refusal), ("Release3", "db2454d", Refusal), ("Release4", "74287c2", Cases),
                                  ("Release5", "ae4b5e5", Cases)):
    program = subprocess.check_output([ROOT / "tests/upgrade/former", release], text=True).strip() + "/lightconed"
    for_clients(globals(), Cases, ("C", "Python", "JavaScript"), suffix, program=program)
    for_clients(globals(), go_cases, ("Go",), suffix, program=program)
