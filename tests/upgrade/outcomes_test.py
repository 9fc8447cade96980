# SPDX-License-Identifier: Apache-2.0
"""The outcomes of shards that were split and merged at cluster version 12 survive the migration to receipts."""
from cluster import Cluster, wait
from merge_case import MergeCase
from resharding import DEADLINE
from topic_case import put
from versions import FORMER, stop_and_migrate, use_old_cli

import lightcone

REQUESTS = ((b"a",), (b"z",), (b"b", b"y"), (b"r", b"u"))


class OutcomesTest(MergeCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster()
        for node in cls.cluster.nodes:
            node.program = FORMER[12].daemon()
        cls.enterClassContext(cls.cluster).found()
        cls.old_cli = cls.enterClassContext(use_old_cli())

    def send(self, keys, txn_id):
        return self.commit(*(put(key) for key in keys), txn_id=txn_id).timestamp

    def commit_and_reshard(self):
        for change in (self.split, self.merge):
            for keys in REQUESTS:
                txn_id = len(self.outcomes).to_bytes(2, "big").ljust(16, b"x")
                self.outcomes[txn_id] = keys, self.send(keys, txn_id)
            change(b"t")

    def check_outcomes(self):
        db = self.client()
        for txn_id, (keys, timestamp) in self.outcomes.items():
            self.assertEqual(self.send(keys, txn_id), timestamp)
            self.assertIn(str(timestamp), self.cli("--format", "json", "txn", "status", self.name, keys[-1].decode(), txn_id.hex()).stdout)
            with self.assertRaisesRegex(lightcone.LightconeError, "INVALID_ARGUMENT|different"):
                db.commit(lightcone.put(keys[-1], "another request"), txn_id=txn_id)

    def test_retries_get_their_outcomes_at_every_stage(self):
        self.outcomes = {}
        self.commit_and_reshard()
        stop_and_migrate(self.cluster)
        self.old_cli.close()
        self.commit_and_reshard()
        self.check_replicas_agree()
        self.check_outcomes()
        wait(lambda: self.cli("cluster", "upgrade", check=False).returncode == 0, DEADLINE, "the upgrade")
        self.commit_and_reshard()
        self.split(b"s")
        self.check_outcomes()
        self.check_replicas_agree()
