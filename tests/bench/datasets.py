# SPDX-License-Identifier: Apache-2.0
"""The data that the workloads run on. Each dataset is a keyspace in Lightcone, and a key range in etcd."""
import dataclasses
from typing import Any

import tpcc
from measure import Generator, Result
from peers import BIN, SHARDS, Ours

BALANCE = 1000  # as in txn_wire.c
PRELOAD_S = 3600
SHARED = "shared"


@dataclasses.dataclass(frozen=True)
class Dataset:
    name: str
    divisor: int  # of --keys
    first: int
    value_size: int | None
    preload: str  # the program and its options
    shared: bool = False  # see `share`

    @property
    def keyspace(self) -> str:
        return SHARED if self.shared else self.name

    @property
    def step(self) -> int:
        return self.divisor if self.shared else 1

    def share(self) -> "Dataset":
        """Returns this dataset spread over the keys of PLAIN, in a common keyspace. Filling it overwrites the other shared datasets."""
        return dataclasses.replace(self, first=0, shared=True)

    def size(self, keys: int) -> int:
        return max(100, keys // self.divisor)

    def bounds(self, keys: int) -> list[bytes]:
        """Returns the start, the split keys and the end."""
        return [b"key-%012d" % (self.first + self.step * self.size(keys) * i // SHARDS) for i in range(SHARDS + 1)]

    def command(self, peer: Any, keys: int, words: str) -> list[str]:
        program, *options = words.split()
        options += [f"--first-key={self.first}"] if self.first else []
        options += [f"--key-step={self.step}"] if self.step > 1 else []
        options += [f"--value-size={self.value_size}"] if self.value_size else []
        return [str(BIN / "tests/bench" / program), f"--target={peer.name}", f"--address={peer.address}", f"--keyspace={self.keyspace}",
                f"--keys={self.size(keys)}", *options]

    def create(self, peer: Any, keys: int, presplit: bool = True) -> None:
        if isinstance(peer, Ours) and presplit:
            peer.cluster.create(self.keyspace, shards=SHARDS, splits=self.bounds(keys)[1:-1])
        elif isinstance(peer, Ours):
            peer.cluster.create(self.keyspace, shards=0, replicas=0)  # 0 leaves an option unset
        self.fill(peer, keys)

    def fill(self, peer: Any, keys: int) -> None:
        with Generator(self.command(peer, keys, f"{self.preload} --outstanding=16"), PRELOAD_S) as generator:
            generator.finish()

    def rows(self, peer: Any, keys: int) -> list[tuple[bytes, bytes]]:
        start, *_, end = self.bounds(keys)
        return list(peer.rows(self.keyspace, start, end))

    def verify(self, peer: Any, keys: int, results: list[Result]) -> None:
        """Checks the invariants, if the dataset has any. `results` are those of all slices since it was created."""


class Accounts(Dataset):
    def verify(self, peer: Any, keys: int, results: list[Result]) -> None:
        balances = [int(value) for _, value in self.rows(peer, keys)]
        size = self.size(keys)
        if (len(balances), sum(balances)) != (size, size * BALANCE):
            raise SystemExit(f"compare: {len(balances)} accounts hold {sum(balances)}, expected {size} with {size * BALANCE}")


class Warehouses(Dataset):
    def bounds(self, keys: int) -> list[bytes]:
        return [b"tpcc/%d" % i for i in range(tpcc.WAREHOUSES + 1)]

    def verify(self, peer: Any, keys: int, results: list[Result]) -> None:
        acknowledged = {name: sum(result["totals"][name] for result in results) for name in ("new_order", "payment")}
        tpcc.verify(self.rows(peer, keys), self.size(keys), acknowledged)


RECORDS = "app_load --op=scan --preload-only"
NUMBERS = "txn_load --preload-only"
PLAIN = Dataset("plain", 1, 0, 128, RECORDS)
BANK = Accounts("bank", 10, 1_000_000_000, None, NUMBERS)
ZIPF = Accounts("zipf", 10, 2_000_000_000, None, NUMBERS)
COUNTERS = Accounts("counters", 10, 4_000_000_000, None, f"{NUMBERS} --op=transfer-add")
YCSB = Dataset("ycsb", 10, 3_000_000_000, 1000, RECORDS)
TPCC = Warehouses("tpcc", 100, 0, None, "app_load --op=tpcc --preload-only")
