# SPDX-License-Identifier: Apache-2.0
"""The application's record of its commits, and the losses that commands have reported."""
import dataclasses
import enum
from collections.abc import Container
from typing import Optional

SEATS = b"n/seats"
STOCK = 300
# Each increment of a counter is a different power of this, so the sum shows which were applied, and how often.
BASE = 4


class Fate(enum.Enum):
    KEPT = "kept"
    EITHER = "either"
    UNDONE = "undone"


@dataclasses.dataclass
class Commit:
    name: bytes                       # unique; also its transaction ID, and the value of every row and message that it writes
    region: str = ""                  # of its home; empty in an ordinary keyspace
    home: int = 0                     # tells the successive homes of a region apart
    order: Optional[bytes] = None     # a key that no other commit writes
    puts: tuple[bytes, ...] = ()
    deletes: tuple[bytes, ...] = ()
    counter: Optional[bytes] = None
    digit: int = 0                    # it adds BASE ** digit to the counter
    seats: int = 0                    # sold
    emits: bool = False               # a message with the key `order`
    consumes: Optional[bytes] = None  # the message with this key
    timestamp: Optional[int] = None   # None = not acknowledged
    secured: bool = False             # known to have reached every replica, home and backup
    survived: Optional[bool] = None   # whether an earlier check found its order


@dataclasses.dataclass(frozen=True)
class Loss:
    """A command's statement that commits after a timestamp are lost, or may be."""
    after: int
    certain: bool = False
    partial: bool = False           # a commit may survive in part
    region: Optional[str] = None    # only commits of this home
    start: bytes = b""              # only these keys
    end: Optional[bytes] = None
    outbox: bool = False            # the home's messages are lost too, whatever their age
    rows_only: bool = False         # the commits' messages are not affected
    keeps_outcomes: bool = False    # a retry of a lost commit still gets its outcome

    def is_for(self, commit: Commit) -> bool:
        return self.region in (None, commit.region)

    def covers(self, commit: Commit, key: bytes) -> bool:
        is_late = commit.timestamp is None or commit.timestamp > self.after
        return self.is_for(commit) and is_late and self.start <= key and (self.end is None or key < self.end)


@dataclasses.dataclass
class Ledger:
    """The commits of one keyspace, in the order in which they were sent."""
    homes: dict[str, int] = dataclasses.field(default_factory=dict)  # by region; empty for an ordinary keyspace
    commits: list[Commit] = dataclasses.field(default_factory=list)
    losses: list[tuple[Loss, set[bytes]]] = dataclasses.field(default_factory=list)

    def announce(self, loss: Loss) -> None:
        """A loss excuses only the commits that were sent before it was reported."""
        self.losses.append((loss, {commit.name for commit in self.commits}))

    def losses_of(self, commit: Commit) -> list[Loss]:
        return [loss for loss, names in self.losses if commit.name in names and loss.is_for(commit)]

    def fate(self, commit: Commit, key: bytes, is_message: bool = False) -> Fate:
        """No report excuses the loss of a secured commit, because a copy of it exists."""
        if commit.secured:
            return Fate.KEPT
        if commit.timestamp is None:
            return Fate.EITHER
        losses = [loss for loss in self.losses_of(commit) if loss.covers(commit, key) and not (is_message and loss.rows_only)]
        if any(loss.certain for loss in losses):
            return Fate.UNDONE
        return Fate.EITHER if losses else Fate.KEPT

    def secure(self) -> None:
        for commit in self.commits:
            commit.secured = commit.timestamp is not None

    def settle(self, keys: Container[bytes]) -> None:
        for commit in self.commits:
            commit.survived = commit.order in keys if commit.order is not None else None

    def rewind(self, timestamp: int) -> None:
        """The operator wants the state at this time, so later commits are no longer owed."""
        for commit in self.commits:
            commit.secured = commit.secured and commit.timestamp is not None and commit.timestamp <= timestamp
