# SPDX-License-Identifier: Apache-2.0
"""Today's clients with the nodes of release 0.5."""
import subprocess

import calls_test
import connection_test
import faults_test
import reset_test
from case import COMMANDS, LIBRARIES, Keyspace, for_clients, start_cluster
from cluster import LIGHTCONED, ROOT, run_daemon
from collection_calls import CLIENTS, Collection

PROGRAM = subprocess.check_output([ROOT / "tests/upgrade/former", "ae4b5e5"], text=True).strip() + "/lightconed"
AT_VERSION_12 = "dev_max_cluster_version: 12"


class Cases(calls_test.Released, connection_test.Sessions, faults_test.Outcomes):
    pass


class OldCluster:
    def setUp(self):
        self.cluster = start_cluster(self.enterContext, 1, PROGRAM, extra=AT_VERSION_12)
        self.stored = Keyspace(self.cluster)

    def test_a_cluster_below_version_13_is_refused(self):
        refusal = self.fails("NOT_SUPPORTED", lambda: self.connect().increment(b"a"))
        self.assertRegex(refusal.message, "release 0.5 at cluster version 12.*lightcone cluster upgrade")
        self.assertEqual(self.stored.rows(), {})


class Collections:
    def test_the_calls_are_refused(self):
        users = Collection(db := self.connect())
        for method, *arguments in (("get", 1), ("insert", 1, {}), ("find",), ("create_index", "a", [["a", "string"]])):
            self.assertNotIn("gave up", self.fails("NOT_SUPPORTED", getattr(users, method), *arguments).message)
        self.fails("NOT_SUPPORTED INVALID_ARGUMENT", db.transact, lambda ask: Collection(ask).insert(1, {}))
        self.assertEqual(self.stored.rows(), {})


class MigrationTest(reset_test.Resets):
    clients, program, config = ("C",), PROGRAM, AT_VERSION_12

    def test_a_reset_that_undoes_the_migration_is_noticed(self):
        def migrate_after(step):
            step()
            done = run_daemon("migrate", str(node.data), timeout=120)
            self.assertEqual(done.returncode, 0, done.stderr)
        node, = self.cluster.nodes
        node.program = LIGHTCONED
        node.config.write_text(node.config.read_text().replace(self.config, ""))
        self.restart(lambda: migrate_after(self.copy_files))
        db = self.connect_all()["C"]
        db.scan()
        self.restart(lambda: migrate_after(self.restore_files))
        self.check_refused(db.scan)


for_clients(globals(), Cases, ("C", "Python", "JavaScript", "Go"), program=PROGRAM)
for_clients(globals(), Collections, [*CLIENTS, *(f"Batched{client}" for client in CLIENTS)], "Collections", program=PROGRAM)
for_clients(globals(), OldCluster, LIBRARIES + COMMANDS, "OldCluster")
