# SPDX-License-Identifier: Apache-2.0
"""A damaged or missing file gives an error that names it."""
from ledger_case import LedgerCase, flip, replaced

DAMAGES = {
    "middle byte": lambda data: flip(data, len(data) // 2),
    "late byte": lambda data: flip(data, -6),
    "truncated": lambda data: data[:len(data) // 2],
    "extended": lambda data: data + b"more\n",
    "empty": lambda data: b"",
    "missing": lambda data: None,
}


class DamageTest(LedgerCase):
    def setUp(self):
        super().setUp()
        self.fill()
        self.edge = [self.book / "checkpoint", *self.book.glob("tile/*/*.p/*")]
        self.assertEqual(len(self.edge), 4)

    def files(self):
        return {path: path.read_bytes() for path in self.book.rglob("*") if path.is_file()}

    def check(self, path, words, damages=tuple(DAMAGES)):
        name = str(path.relative_to(self.book if self.book in path.parents else self.folder))
        for damage in damages:
            with self.subTest(f"{words[0]}, {name}, {damage}"), replaced(path, DAMAGES[damage](path.read_bytes())):
                before, done = self.files(), self.attempt(*words)
                self.assertIn(done.returncode, (1, 2), done.stderr)
                self.assertIn(name, done.stderr.replace("the checkpoint", ""))
                self.assertTrue(self.files() == before, "the command changed a damaged ledger")

    def test_verify(self):
        for path in (*self.edge, self.book / "tile/0/000", self.book / "tile/entries/000", self.public_key, self.older):
            self.check(path, (*self.verify, "--since", self.older))
        self.check(self.record_files()[0], self.verify, DAMAGES.keys() - {"extended"})  # A crash leaves unsealed lines too.
        self.check(self.proof, ("verify", self.proof, "--public-key", self.public_key))
        self.ledger(*self.verify, "--since", self.older)

    def test_the_right_one_of_two_record_files(self):
        self.add_a_file_of_rows()
        self.ledger(*self.follow)
        first, second = self.record_files()
        self.check(first, self.verify, ("truncated", "extended", "missing"))
        self.check(second, self.verify, ("middle byte", "missing"))

    def test_nothing_is_signed_on_top_of_damage(self):
        self.check(self.key, self.follow)
        for path in self.edge:
            self.check(path, self.follow, ("middle byte", "missing"))
        for path in (*self.edge, *self.record_files()):
            self.check(path, self.erase, ("middle byte", "missing"))
        self.ledger(*self.erase)
        self.ledger(*self.follow)

    def test_prove(self):
        for path in (self.book / "checkpoint", self.book / "tile/0/000", *self.record_files()):
            self.check(path, ("prove", self.book, "a/10"), ("truncated", "missing"))
