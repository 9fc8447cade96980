# SPDX-License-Identifier: Apache-2.0
"""Merges shards that were written at cluster version 10, while the last release's CLI keeps running."""
import json
import subprocess

from cluster import Cluster, wait
from merge_case import KEYS, MergeCase
from resharding import DEADLINE
from topic_case import put
from versions import FORMER, RELEASES, stop_and_migrate, use_old_cli


class MergeTest(MergeCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = Cluster()
        for node in cls.cluster.nodes:
            node.program = FORMER[10].daemon()
        cls.enterClassContext(cls.cluster).found()
        cls.old_cli = cls.enterClassContext(use_old_cli())

    def test_old_shards_merge_after_the_migration(self) -> None:
        self.split(b"t")
        first = self.commit(put(b"z"), put(b"q"), txn_id=b"x" * 16).timestamp
        stop_and_migrate(self.cluster)
        self.old_cli.close()

        old = [RELEASES[-1].built("lightcone"), "--address", self.cluster.addresses]
        importer = self.spawn(*old, "kv", "import", self.name, "-", stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
        for boundary in (b"t", b"h", b"p", b""):
            rows = {key + boundary: b"old" for key in KEYS}
            importer.stdin.writelines(json.dumps({"key": key.decode(), "value": "old"}) + "\n" for key in rows)
            importer.stdin.flush()
            wait(lambda: rows.items() <= self.rows().items(), DEADLINE, "the imported rows")
            if boundary:
                self.merge(boundary)
        importer.communicate(timeout=DEADLINE)
        self.assertEqual(importer.returncode, 0)
        self.assertEqual(self.commit(put(b"z"), put(b"q"), txn_id=b"x" * 16).timestamp, first)
        self.assertEqual(len(subprocess.check_output([*old, "kv", "export", self.name]).splitlines()), 13)
        self.assertEqual(len(json.loads(subprocess.check_output([*old, "--format", "json", "shard", "list", self.name]))["shards"]), 1)
        self.check_replicas_agree()
