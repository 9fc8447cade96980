# SPDX-License-Identifier: Apache-2.0
"""Follows the keyspace into a ledger, kills the follower again and again, and records what the ledger holds at the end."""
import json
import pathlib
import random
import subprocess
import tempfile
import time
from typing import Any

import lightcone

from all_history import Change, Ledger, Row, WatchBatch, Writer, Written
from all_workload import DEADLINE, KEYSPACE, Feature, Workload
from cluster import LIGHTCONE, cli


def _change_of(record: Any) -> Change:
    row = Row(record["value"].encode(), int(record.get("expires_at", 0))) if "value" in record else None
    return Change(int(record["timestamp"]), record["key"].encode(), row, record.get("expired", False))


class Ledgers(Feature):
    """Starts under load, so that the snapshot has rows. Each checkpoint must extend the one before the previous kill."""
    goals, clients, pause = ("ledger kills",), 1, 0.5
    attempts = 0

    def __init__(self, load: Workload) -> None:
        super().__init__(load)
        # On a disk, each syncfs would wait for the writes of all other tests.
        folder = pathlib.Path(load.cleanups.enter_context(tempfile.TemporaryDirectory(prefix="lightcone-", dir="/dev/shm")))
        self.book, self.seen = folder / "book", folder / "seen"
        self.follow = ["follow", KEYSPACE, "--to", str(self.book), "--signing-key", f"{self.book}.key"]
        self.ledger("keygen", "example.com/chaos", "--out", str(self.book))

    def ledger(self, *words: str) -> None:
        cli("ledger", *words, address=self.load.cluster.addresses, timeout=DEADLINE)

    def verify(self, *words: str) -> None:
        since = ["--since", str(self.seen)] if self.seen.exists() else []
        self.ledger("verify", str(self.book), "--public-key", f"{self.book}.pub", *since, *words)

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        words = [LIGHTCONE, "--address", self.load.cluster.addresses, "ledger", *self.follow, "--interval", "1s"]
        with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as follower:
            time.sleep(chance.uniform(0, min(20, 3 + self.attempts)))
            self.attempts += 1
            has_stopped = follower.poll() is not None
            follower.kill()
            assert not has_stopped, f"the follower has stopped: {follower.communicate()[0]}"
        checkpoint = self.book / "checkpoint"
        if checkpoint.exists() and not (self.seen.exists() and self.seen.read_bytes() == checkpoint.read_bytes()):
            self.verify()
            self.seen.write_bytes(checkpoint.read_bytes())
            self.load.count("ledger kills")

    def is_finished(self) -> bool:
        found = Ledger(time.time(), [], [], [])
        self.ledger(*self.follow, "--once")
        self.verify("--live", KEYSPACE)
        changes: list[Change] = []
        for record in (json.loads(line) for path in sorted(self.book.glob("records/*.jsonl")) for line in path.read_bytes().splitlines()):
            kind, timestamp = record["kind"], int(record["timestamp"])
            if kind == "start":
                found.starts.append(timestamp)
            elif kind == "seal":
                found.seals.append(WatchBatch(b"", found.seals[-1].resolved if found.seals else found.starts[0], timestamp, changes))
                changes = []
            elif kind == "row":
                found.rows.append(_change_of(record))
            else:
                changes.append(_change_of(record))
                writers = [Writer(bytes.fromhex(it["txn_id"]), it["note"], it["user"]) for it in record.get("writers", ())]
                self.load.history.append(Written(timestamp, record["key"].encode(), writers, "ledger"))
        self.load.history.append(found)
        return True
