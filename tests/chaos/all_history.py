# SPDX-License-Identifier: Apache-2.0
"""The records of a run of all features. `start`, `end` and `time` are true time in seconds; timestamps are the cluster's."""
import dataclasses
import math
import pathlib
from collections.abc import Sequence
from typing import NamedTuple, TypeVar

COMMITTED, REFUSED, ABORTED, UNKNOWN = "committed", "refused", "aborted", "unknown"
TICKS_PER_MS = 1000 << 12
Kind = TypeVar("Kind")


class Row(NamedTuple):
    value: bytes
    expires_at: int = 0


class Put(NamedTuple):
    key: bytes
    value: bytes | None  # None deletes the key
    ttl_ms: int = 0


class Add(NamedTuple):
    key: bytes
    amount: int
    low: float = -math.inf
    high: float = math.inf


class Member(NamedTuple):
    key: bytes
    element: bytes
    remove: bool = False


class Emit(NamedTuple):
    key: bytes
    payload: bytes  # unique


class Consume(NamedTuple):
    key: bytes
    position: str


class Expect(NamedTuple):
    """A condition."""
    key: bytes
    value: bytes | None


class View(NamedTuple):
    """The rows found under some keys, or under a prefix."""
    span: list[bytes] | bytes
    rows: dict[bytes, Row]


Op = Put | Add | Member | Emit | Consume | Expect


@dataclasses.dataclass
class Commit:
    txn_id: bytes
    ops: Sequence[Op]
    start: float
    end: float = math.inf  # when the outcome became known
    outcome: str = UNKNOWN
    timestamp: int = 0
    key: bytes = b""  # the one that a refusal names, or that settles an unknown outcome
    views: Sequence[View] = ()  # what an interactive transaction read
    note: str = ""


class Retry(NamedTuple):
    first: Commit
    again: Commit


class Read(NamedTuple):
    view: View
    timestamp: int
    start: float
    end: float
    is_strong: bool = True
    at_least: int = 0
    node: int = 0


class Change(NamedTuple):
    timestamp: int
    key: bytes
    row: Row | None
    expired: bool = False


class WatchBatch(NamedTuple):
    prefix: bytes
    after: int
    resolved: int
    changes: list[Change]


class Writer(NamedTuple):
    txn_id: bytes
    note: str = ""
    user: str = ""  # empty without TLS


class Written(NamedTuple):
    """The writers that were reported for a version or an expiry."""
    timestamp: int
    key: bytes
    writers: list[Writer]
    source: str = ""


class Ledger(NamedTuple):
    start: float  # of the last `follow --once`
    starts: list[int]  # the timestamps of its snapshots
    rows: list[Change]
    seals: list[WatchBatch]


class Delivery(NamedTuple):
    effect: Emit
    id: str
    position: str
    timestamp: int
    time: float


class Done(NamedTuple):
    """Recorded just before a consumer acknowledges an effect."""
    effect: Consume
    time: float


class Hold(NamedTuple):
    """A period in which a client believed that it held a lock."""
    key: bytes
    owner: bytes
    token: int
    start: float
    end: float


class Restore(NamedTuple):
    start: float  # of the backup
    timestamp: int  # of the backup
    read_at: int  # the snapshot of `rows`
    rows: dict[bytes, Row]
    spared: bytes = b""  # the lock, which no restore brings back


class Note(NamedTuple):
    """A fault or an error, for the reader of a saved history."""
    time: float
    text: str


class History(list[object]):
    """Any thread may append."""
    user = ""  # who made the commits

    def of(self, kind: type[Kind]) -> list[Kind]:
        return [record for record in self if isinstance(record, kind)]

    def save(self, path: pathlib.Path) -> None:
        with path.open("w") as file:
            file.writelines(f"{record}\n" for record in self)
