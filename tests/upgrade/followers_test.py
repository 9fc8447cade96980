# SPDX-License-Identifier: Apache-2.0
"""The backups, ledgers and feeds of the last release continue through a rolling upgrade, as jobs and as commands."""
import itertools
import json
import subprocess

from cluster import LIGHTCONE, LIGHTCONED, Cluster, wait
from merge_case import MergeCase
from resharding import DEADLINE
from stubs import pb
from versions import RELEASES

OLD = RELEASES[-1]


class FollowersTest(MergeCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster()
        for node in cls.cluster.nodes:
            node.program = OLD.daemon()
        cls.enterClassContext(cls.cluster).found()

    def start(self, program):
        """Starts a runner, and a feed that is no job."""
        address = [program, "--address", self.cluster.addresses]
        return [self.spawn(*address, "job", "run", "--secrets", self.folder, stderr=None),
                self.spawn(*address, "feed", "send", self.name, "manual", "--prefix", "z", "--file", self.folder / "manual", "--after", "now",
                           stderr=None)]

    def stop(self, processes):
        for process in processes:
            process.terminate()
            self.assertEqual(process.wait(DEADLINE), 0)

    def old(self, *words):
        return subprocess.run([OLD.built("lightcone"), "--address", self.cluster.addresses, *map(str, words)],
                              capture_output=True, text=True, timeout=DEADLINE, check=False)

    def pins(self, key=b""):
        request = pb.ShardRetainRequest(keyspace_id=int.from_bytes(self.shard(b"a").start[:4], "big"), key=key)
        return self.gateway.admin.ShardRetain(request, timeout=DEADLINE, wait_for_ready=True).pins

    def add_rows(self):
        number = str(next(self.numbers))
        for key in ("a" + number, "z" + number):
            self.db.put(key, "v")
            self.keys.add(key)

    def catch_up(self):
        self.add_rows()
        timestamp = self.write_marker()
        wait(lambda: sum(it.at >= timestamp for it in self.pins()) == 4, DEADLINE, "all followers")

    def write_marker(self):
        return self.gateway.data_service.Commit(
            pb.CommitRequest(keyspace=self.name, mutations=[pb.Mutation(delete={"key": b"marker"})]), timeout=DEADLINE, wait_for_ready=True).timestamp

    def sent(self, file):
        return {it["key"] for it in map(json.loads, (self.folder / file).read_text().splitlines()) if it["kind"] == "put"}

    def test_nothing_is_missed(self):
        self.db, self.numbers, self.keys = self.client(), itertools.count(), set()
        self.cli("ledger", "keygen", "example.com/a", "--out", self.folder / "books")
        for job in (f"feed search --to {self.folder}/search", f"backup saved --to {self.folder}/backup --interval 1s",
                    f"ledger books --to {self.folder}/ledger --signing-key books.key --interval 1s"):
            created = self.old("job", "create", *job.split(), "--keyspace", self.name)
            self.assertEqual(created.returncode, 0, created.stderr)
        running = self.start(OLD.built("lightcone"))
        wait(lambda: sum(it.owner.startswith("backup follow by") for it in self.pins()) == 4, DEADLINE, "the pins")
        for node in self.cluster.nodes:
            self.catch_up()
            self.assertEqual(node.stop(), 0)
            self.add_rows()
            node.program = LIGHTCONED
            node.start()
            self.cluster.wait_until_whole(DEADLINE)
        self.stop(running)
        self.add_rows()
        running = self.start(LIGHTCONE)
        self.catch_up()
        self.assertEqual(len(self.pins(b"z")), 4)

        self.cli("cluster", "upgrade")
        self.catch_up()
        self.catch_up()
        self.assertEqual([it.HasField("follower") for it in self.pins()], [True] * 4)
        self.assertEqual(len(self.pins(b"z")), 0)
        self.stop(running)
        self.add_rows()
        refused = self.old("feed", "send", self.name, "manual", "--prefix", "z", "--file", self.folder / "manual", "--after", "now")
        self.assertIn("upgrade this program", refused.stderr)
        running = self.start(LIGHTCONE)
        self.catch_up()
        self.stop(running)

        self.assertEqual(self.sent("search"), self.keys)
        self.assertEqual(self.sent("manual"), {key for key in self.keys if key[0] == "z"})
        self.assertEqual(len(list((self.folder / "backup").glob("*/MANIFEST"))), 1)
        self.cli("backup", "restore", self.folder / "backup", "--into", "again")
        self.assertEqual({key.decode() for key in self.rows("again")}, self.keys)
        self.cli("ledger", "verify", self.folder / "ledger", "--public-key", self.folder / "books.pub", "--live", self.name)
        self.check_replicas_agree()
