# SPDX-License-Identifier: Apache-2.0
"""Today's clients with the nodes of release 0.5."""
import subprocess

import calls_test
import connection_test
import faults_test
from case import COMMANDS, LIBRARIES, Keyspace, for_clients, start_cluster
from cluster import ROOT

PROGRAM = subprocess.check_output([ROOT / "tests/upgrade/former", "ae4b5e5"], text=True).strip() + "/lightconed"


class Cases(calls_test.Released, connection_test.Sessions, faults_test.Outcomes):
    pass


class OldCluster:
    def setUp(self):
        self.cluster = start_cluster(self.enterContext, 1, PROGRAM, extra="dev_max_cluster_version: 12")
        self.stored = Keyspace(self.cluster)

    def test_a_cluster_below_version_13_is_refused(self):
        refusal = self.fails("NOT_SUPPORTED", lambda: self.connect().increment(b"a"))
        self.assertRegex(refusal.message, "release 0.5 at cluster version 12.*lightcone cluster upgrade")
        self.assertEqual(self.stored.rows(), {})


for_clients(globals(), Cases, ("C", "Python", "JavaScript", "Go"), program=PROGRAM)
for_clients(globals(), OldCluster, LIBRARIES + COMMANDS, "OldCluster")
