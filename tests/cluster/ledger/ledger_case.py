# SPDX-License-Identifier: Apache-2.0
"""A test case with a keyspace, a key pair and a directory for their ledger."""
import contextlib
import json
import pathlib
import subprocess
import tempfile
from collections.abc import Iterator
from typing import Any

from cluster import LIGHTCONE
from command_case import CommandCase
from stubs import pb

SECRET_KEY, SECRET_VALUE = "person/7", "a private address"


def flip(data: bytes, offset: int) -> bytes:
    changed = bytearray(data)
    changed[offset] ^= 1
    return bytes(changed)


@contextlib.contextmanager
def replaced(path: pathlib.Path, data: bytes | None) -> Iterator[None]:
    """Gives a file other contents, or removes it, until the block ends."""
    original, mode = path.read_bytes(), path.stat().st_mode
    assert data != original
    if data is None:
        path.unlink()
    else:
        path.write_bytes(data)
    try:
        yield
    finally:
        path.write_bytes(original)
        path.chmod(mode)


class LedgerCase(CommandCase):
    def setUp(self) -> None:
        self.renew()
        # On a disk, each syncfs would wait for the writes of all other tests.
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="lightcone-", dir="/dev/shm")))
        self.book, self.key, self.public_key = (self.folder / name for name in ("disk/book", "pair.key", "pair.pub"))
        self.book.parent.mkdir()
        self.changes: list[tuple[int, str, str | None]] = []
        self.follow: tuple[object, ...] = ("follow", self.keyspace, "--to", self.book, "--signing-key", self.key, "--once")
        self.verify: tuple[object, ...] = ("verify", self.book, "--public-key", self.public_key)
        self.erase: tuple[object, ...] = ("erase", self.book, SECRET_KEY, "--signing-key", self.key, "--reason", "request 12")
        self.ledger("keygen", "example.com/book", "--out", self.folder / "pair")

    def command(self, *words: object) -> list[str]:
        return [LIGHTCONE, "--address", self.node.rpc, "ledger", *map(str, words)]

    def attempt(self, *words: object) -> subprocess.CompletedProcess[str]:
        return subprocess.run(self.command(*words), capture_output=True, text=True, errors="replace", timeout=120, check=False)

    def ledger(self, *words: object) -> str:
        done = self.attempt(*words)
        self.assertEqual(done.returncode, 0, f"{words[0]}: {done.stderr}")
        return done.stdout

    def write(self, rows: dict[str, str | None]) -> None:
        """Commits the rows together. None deletes a key."""
        mutations = [{"delete": {"key": key.encode()}} if value is None else {"put": {"key": key.encode(), "value": value.encode()}}
                     for key, value in rows.items()]
        timestamp = self.node.data_service.Commit(pb.CommitRequest(keyspace=self.keyspace, mutations=mutations), timeout=60).timestamp
        self.changes += [(timestamp, key, value) for key, value in rows.items()]

    def add_rows(self, count: int) -> None:
        """Writes new keys to both shards."""
        self.write({f"{'az'[number % 2]}/{number}": f"value {number}" for number in range(len(self.changes), len(self.changes) + count)})

    def add_a_file_of_rows(self) -> None:
        """Writes 8 MiB of records: JSON takes six bytes for each of these characters."""
        for _ in range(2):
            self.write({f"large/{len(self.changes)}": "\1" * 700000})

    def record_files(self) -> list[pathlib.Path]:
        return sorted(self.book.glob("records/*.jsonl"))

    def records(self) -> list[Any]:
        return [json.loads(line) for path in self.record_files() for line in path.read_bytes().splitlines()]

    def fill(self) -> None:
        """Makes a ledger with full and partial tiles on two levels, an `older` checkpoint, a `proof`, and a key that can be erased."""
        self.older, self.proof = self.folder / "older", self.folder / "row.tlog-proof"
        self.add_rows(100)
        self.write({SECRET_KEY: SECRET_VALUE})
        self.ledger(*self.follow)
        self.older.write_bytes((self.book / "checkpoint").read_bytes())
        self.add_rows(200)
        self.write({SECRET_KEY: None})
        self.ledger(*self.follow)
        self.proof.write_text(self.ledger("prove", self.book, "a/10"))
