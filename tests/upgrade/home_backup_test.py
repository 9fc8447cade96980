# SPDX-License-Identifier: Apache-2.0
"""The backups of homes that were taken at cluster version 11 can be restored."""
import subprocess
import tempfile

import lightcone
from active_case import ActiveCase, place
from cluster import Cluster, cli
from versions import FORMER, RELEASES


class ReleasedBackupTest(ActiveCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = Cluster(len(cls.REGIONS))
        cls.nodes = place(cls.cluster, cls.REGIONS)
        for node in cls.cluster.nodes:
            node.program = FORMER[11].daemon()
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
                subprocess.run([RELEASES[-1].built("lightcone"), *words], timeout=120, check=True)
        other = Cluster(1)
        place(other, ("eu",))
        address = self.enterContext(other).found().nodes[0].rpc
        report = cli("backup", "restore", folder, "--into", self.name, "--stocks", "seats", address=address, timeout=120).stdout
        self.assertRegex(report, "lost: .* us\nunverified: .*: seats\n  to see its rows: lightcone backup restore DIR --backup")
        db = self.enterContext(lightcone.connect(f"lightcone://{address}/{self.in_eu}", timeout=60))
        self.assertRaises(lightcone.InvalidArgument, sell, db, "us")
        self.assertEqual((sell(db, "eu"), db.get("seats")), (times["eu"], b"9"))
