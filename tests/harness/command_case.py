# SPDX-License-Identifier: Apache-2.0
"""A test case with one node, a keyspace and a folder of its own, that runs the command on bytes."""
import itertools
import os
import pathlib
import subprocess
import tempfile
import unittest

from cluster import LIGHTCONE, TOLERATE_SLOW_DISK, Cluster, Node
from stubs import pb

NUMBERS = itertools.count()


class CommandCase(unittest.TestCase):
    cluster: Cluster
    node: Node

    @classmethod
    def setUpClass(cls) -> None:
        # Commands warn of a slow disk, and these tests expect no warnings however busy the machine is.
        cls.cluster = cls.enterClassContext(Cluster(1, TOLERATE_SLOW_DISK)).found()
        cls.node = cls.cluster.nodes[0]

    def setUp(self) -> None:
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.renew()

    def renew(self) -> None:
        """Makes $KS name a new keyspace of two shards."""
        self.keyspace = f"space{next(NUMBERS)}"
        self.cluster.create(self.keyspace, 2, 1, splits=[b"m"])
        self.environment = {"PATH": f"{os.path.dirname(LIGHTCONE)}:{os.environ['PATH']}", "LIGHTCONE_ADDRESS": self.node.rpc, "KS": self.keyspace}

    def sh(self, script: str, stdin: bytes = b"", code: int = 0, says: str = r"\A\Z") -> bytes:
        """Runs bash, checks its exit code and what stderr says, and returns stdout."""
        done = subprocess.run(["bash", "-eo", "pipefail", "-c", script], input=stdin, cwd=self.folder, env=self.environment,
                              capture_output=True, timeout=120, check=False)
        self.assertEqual(done.returncode, code, (script, done.stderr))
        self.assertRegex(done.stderr.decode(), says, script)
        return done.stdout

    def rows(self) -> dict[bytes, bytes]:
        """Reads the keyspace with a stock client."""
        pages = self.node.data_service.Scan(pb.ScanRequest(keyspace=self.keyspace), timeout=60)
        return {row.key: row.value for page in pages for row in page.rows}
