# SPDX-License-Identifier: Apache-2.0
"""Go's tlog and note packages accept a ledger and its proofs, and reject altered ones."""
import base64
import json
import subprocess

from cluster import ROOT
from ledger_case import LedgerCase, flip, replaced


class GoTest(LedgerCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        folder = cls.cluster.directory.name
        cls.verifier = f"{folder}/verifier"
        subprocess.run([ROOT / "tests/clients/conformance/with_go", folder, "go", "build", ROOT / "tests/cluster/ledger/verifier.go"], check=True)

    def setUp(self):
        super().setUp()
        self.fill()

    def go(self, *words, error=""):
        done = subprocess.run([self.verifier, self.key if words[0] == "sign" else self.public_key, *words], capture_output=True, text=True)
        self.assertEqual(done.returncode, 1 if error else 0, done.stderr)
        self.assertIn(error, done.stderr)
        return done.stdout

    def test_a_ledger(self):
        self.assertEqual(int(self.go("ledger", self.book)), len(self.records()))
        first = self.record_files()[0]
        for path, alter, error in (
                (self.book / "checkpoint", lambda data: data.replace(b"\n", b"\n1", 1), "invalid signature"),
                (self.book / "tile/0/000", lambda data: flip(data, 99), "wrong tile"),
                (self.book / "tile/1/000.p/1", lambda data: flip(data, 9), "wrong tile"),
                (self.book / "tile/entries/000", lambda data: flip(data, 9), "another root"),
                (first, lambda data: data.replace(b"value 10", b"value 11"), "wrong record"),
                (first, lambda data: data.partition(b"\n")[2], "wrong number"),
                (first, lambda data: data.replace(data.splitlines()[5], b"null"), "no erasure")):
            with replaced(path, alter(path.read_bytes())):
                self.go("ledger", self.book, error=error)

    def test_a_consistency_proof(self):
        self.assertGreater(int(self.go("consistency", self.book, self.older)), 1)
        body = self.older.read_text().partition("\n\n")[0] + "\n"
        self.assertEqual(self.go("sign", body), self.older.read_text())
        self.older.write_text(self.go("sign", body.replace(body.splitlines()[2], base64.b64encode(bytes(32)).decode())))
        self.go("consistency", self.book, self.older, error="invalid transparency proof")
        self.assertEqual(self.attempt(*self.verify, "--since", self.older).returncode, 1)

    def test_an_inclusion_proof(self):
        record, text = self.go("inclusion", self.proof).strip().encode(), self.proof.read_bytes()
        self.assertEqual(json.loads(record)["value"], "value 10")
        lines = text.splitlines(keepends=True)
        for old, new in ((base64.b64encode(record), base64.b64encode(record.replace(b"value 10", b"value 11"))),
                         (lines[2], flip(lines[2], -2)), (lines[3], lines[4]), (lines[3], b"")):
            with replaced(self.proof, text.replace(old, new)):
                self.go("inclusion", self.proof, error="invalid transparency proof")
                self.assertEqual(self.attempt("verify", self.proof, "--public-key", self.public_key).returncode, 1)

    def test_after_an_erasure_and_on_three_levels_of_tiles(self):
        self.ledger(*self.erase)
        for _ in range(14):
            self.add_rows(4700)
        self.ledger(*self.follow)
        self.assertGreater(int(self.go("ledger", self.book)), 256 * 256)
        self.go("consistency", self.book, self.older)
        self.proof.write_text(self.ledger("prove", self.book, self.changes[-1][1]))
        self.assertEqual(json.loads(self.go("inclusion", self.proof))["value"], self.changes[-1][2])
