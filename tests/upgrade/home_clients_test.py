# SPDX-License-Identifier: Apache-2.0
"""The released CLIs, and so their liblightcone, use a home like an ordinary keyspace."""
import subprocess

from active_case import ActiveCase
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
