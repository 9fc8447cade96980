# SPDX-License-Identifier: Apache-2.0
"""A replica that catches up reaches the same state as one of the last release that applied the log as it came."""
import subprocess

from cluster import Cluster, wait
from merge_case import MergeCase
from resharding import DEADLINE
from topic_case import emit
from versions import RELEASES

import lightcone


class DigestTest(MergeCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster()
        cls.cluster.nodes[0].program = RELEASES[-1].daemon()
        cls.enterClassContext(cls.cluster).found()

    def test_retried_messages_are_consumed_during_a_backup(self):
        # With this interval, the journal is not truncated before the digests.
        self.command("backup", "follow", self.name, "--to", self.folder / "backup", "--interval", "5m", stdout=subprocess.DEVNULL)
        wait(lambda: "backup follow" in self.cli("shard", "show", self.shard(b"a").id).stdout, DEADLINE, "the backup's pin")
        lagging = self.cluster.nodes[2]
        lagging.stop()
        counters = [b"a", b"z"] * 4  # in the messages' shard, and in another
        self.commit(*(emit(b"b", key) for key in counters))
        db, retried, consumed = self.client(), set(), 0
        for message in db.consume("mail"):
            if consumed not in retried:
                retried.add(consumed)
                message.later(0.05)
                continue
            db.commit(lightcone.add(message.payload, 1), lightcone.consume(message))
            message.done()
            consumed += 1
            if consumed == len(counters):
                break
        lagging.start()
        self.cluster.wait_until_whole(DEADLINE)
        self.check_replicas_agree()
        self.assertEqual(self.rows(), {b"a": b"4", b"z": b"4"})
