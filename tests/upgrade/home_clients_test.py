# SPDX-License-Identifier: Apache-2.0
"""The released CLIs, and so their liblightcone, use a home like an ordinary keyspace. Their backups of homes can be restored."""
import subprocess
import tempfile

import lightcone
from active_case import ActiveCase, place
from cluster import Cluster, cli
from versions import RELEASES


class ReleasedClientsTest(ActiveCase):
    def test_a_home_works_under_its_full_name(self) -> None:
        self.eu.add("seats", 10, min=0)
        self.conflict()
        for sold, release in enumerate(RELEASES[:2], 1):  # those that know no homes
            def run(*words: str, code: int = 0) -> str:
                done = subprocess.run([release.built("lightcone"), "--address", self.nodes["us"].rpc, *words], capture_output=True, text=True,
                                      timeout=60, check=False)
                self.assertEqual(done.returncode, code, done.stderr)
                return done.stdout
            run("kv", "incr", self.in_eu, "seats", "--min", "0", "--", "-1")
            run("kv", "put", self.name, "k", "lost", code=1)
            self.assertEqual(run("kv", "get", self.in_eu, "k").strip(), "new")
            self.assertEqual(run("kv", "scan", self.in_eu).split(), ["k", "new", "seats", str(10 - sold)])
            self.assertIn("old", run("history", self.in_eu, "k"))


class ReleasedBackupTest(ActiveCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = Cluster(len(cls.REGIONS))
        cls.nodes = place(cls.cluster, cls.REGIONS)
        for node in cls.cluster.nodes:
            node.program = RELEASES[2].daemon()
        cls.enterClassContext(cls.cluster).found(deadline=90)

    # Regression: the stock was not listed, and the retry of the lost sale reported success.
    def test_a_lost_sale_is_listed_and_not_confirmed(self) -> None:
        def sell(db: lightcone.Database, region: str) -> int:
            return db.commit(lightcone.add("seats", -1, min=0), lightcone.put(region, ""), txn_id=region.encode() * 8)
        folder = self.enterContext(tempfile.TemporaryDirectory())
        self.eu.add("seats", 10, min=0)
        self.converge()
        with self.partitioned():
            times = {region: sell(self.connect(region, f"{self.name}@{region}"), region) for region in ("us", "eu")}
            for region in times:
                words = ["--address", self.nodes[region].rpc, "backup", "create", f"{self.name}@{region}", "--to", folder]
                subprocess.run([RELEASES[2].built("lightcone"), *words], timeout=120, check=True)
        other = Cluster(1)
        place(other, ("eu",))
        address = self.enterContext(other).found().nodes[0].rpc
        report = cli("backup", "restore", folder, "--into", self.name, "--stocks", "seats", address=address, timeout=120).stdout
        self.assertRegex(report, "lost: .* us\nunverified: .*: seats\n  to see its rows: lightcone backup restore DIR --backup")
        db = self.enterContext(lightcone.connect(f"lightcone://{address}/{self.in_eu}", timeout=60))
        self.assertRaises(lightcone.InvalidArgument, sell, db, "us")
        self.assertEqual((sell(db, "eu"), db.get("seats")), (times["eu"], b"9"))
