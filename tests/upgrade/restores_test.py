# SPDX-License-Identifier: Apache-2.0
"""Restores that involve the CLI or a node of release 0.5."""
import pathlib
import subprocess
import sys
import unittest
from unittest import mock

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "cluster/backup"))

import backup_catalog_test  # noqa: E402
import replace_test  # noqa: E402
from cluster import Cluster  # noqa: E402
from versions import FORMER  # noqa: E402


class HandoverTest(replace_test.ReplaceCase):
    def test_a_restore_of_the_former_cli_is_resumed(self):
        for step, source in ("fill", "live"), ("fill", "backup"), ("write", "live"):
            self.setUp()
            self.txn("put a0 good", "put z-last good")
            self.command("backup create KS --to DIR")
            live = self.spoil()
            line = live if source == "live" else "backup restore DIR --into KS --replace"
            with mock.patch.object(replace_test, "LIGHTCONE", FORMER[13].built("lightcone")):
                self.kill_at(line + " --include-locks", step)
            self.command("backup restore --into KS --resume" if source == "live" else line + " --include-locks --resume")
            self.check_end(True)

    def test_the_former_cli_does_not_widen_a_prefix(self):
        for step in "fill", "write":
            self.setUp()
            line = self.spoil()
            self.command("backup create KS --to DIR")
            self.kill_at(line + " --prefix z", step)
            for other in line, "backup restore DIR --into KS --replace", "backup restore --into KS":
                done = subprocess.run([FORMER[13].built("lightcone"), "--address", self.node.rpc, *self.words(other), "--resume"],
                                      capture_output=True, text=True, timeout=120, check=False)
                self.assertEqual((done.returncode, "newer release" in done.stderr), (1, True), done.stderr)
            self.command("backup restore --into KS --resume")
            self.assertEqual({key: row[0] for key, row in self.rows().items()}, {b"a0": b"spoilt", b"z-last": b"good"})


class FormerNodeTest(backup_catalog_test.CatalogCase):
    # Regression: the node does not report removals, which passed for there being none.
    def test_a_removed_grant_stays_removed(self):
        self.create("shop")
        self.cli("grant", "add", "app", "writer", "shop")
        self.cli("grant", "add", "fired", "admin")
        self.cli("backup", "create", "--all", "--to", self.saved)
        cluster = Cluster(1)
        cluster.nodes[0].program = FORMER[13].built("lightconed")
        self.node = self.enterContext(cluster).found().nodes[0]
        self.cli("backup", "restore", self.saved, "--all")
        self.cli("grant", "remove", "fired")
        self.cli("backup", "restore", self.saved, "--all", "--resume", code=4)
        self.assertEqual([it["user"] for it in self.ask("grant", "list")["grants"]], ["app"])


if __name__ == "__main__":
    unittest.main()
