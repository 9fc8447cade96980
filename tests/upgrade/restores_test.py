# SPDX-License-Identifier: Apache-2.0
"""Interrupted restores that pass between this CLI and that of release 0.5."""
import pathlib
import subprocess
import sys
import unittest

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "cluster/backup"))

import replace_test  # noqa: E402
from versions import FORMER  # noqa: E402


class HandoverTest(replace_test.ReplaceCase):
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


if __name__ == "__main__":
    unittest.main()
