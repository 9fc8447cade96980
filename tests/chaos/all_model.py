# SPDX-License-Identifier: Apache-2.0
"""The model of a keyspace: every committed write, replayed in timestamp order. Lookups are binary searches, so long histories are cheap."""
import bisect
import collections
import itertools
import operator
from collections.abc import Callable, Iterable
from typing import NamedTuple

from all_history import COMMITTED, TICKS_PER_MS, Add, Commit, History, Member, Put, Read, Row


class Version(NamedTuple):
    timestamp: int
    row: Row | None
    commit: Commit

    def row_at(self, timestamp: int) -> Row | None:
        return None if self.row and 0 < self.row.expires_at <= timestamp else self.row


NEVER_WRITTEN = Version(0, None, Commit(b"", [], 0, 0, COMMITTED))


class Timeline:
    """A running sum or maximum over true time."""

    def __init__(self, events: Iterable[tuple[float, int]], combine: Callable[[int, int], int] = operator.add) -> None:
        ordered = sorted(events)
        self._times = [time for time, _ in ordered]
        self._values = list(itertools.accumulate((value for _, value in ordered), combine, initial=0))

    def before(self, time: float) -> int:
        return self._values[bisect.bisect_left(self._times, time)]


def _with_member(value: bytes, op: Member) -> bytes:
    """A set is its sorted elements, each after its size. Sizes stay below 128, so they take one byte."""
    elements = set()
    while value:
        elements.add(value[1:1 + value[0]])
        value = value[1 + value[0]:]
    elements = elements - {op.element} if op.remove else elements | {op.element}
    return b"".join(bytes([len(element)]) + element for element in sorted(elements))


def _apply(op: Put | Add | Member, old: Row | None, timestamp: int) -> Row | None:
    if isinstance(op, Add):
        return Row(b"%d" % ((int(old.value) if old else 0) + op.amount))
    if isinstance(op, Member):
        return Row(_with_member(old.value if old else b"", op))
    return None if op.value is None else Row(op.value, timestamp + op.ttl_ms * TICKS_PER_MS if op.ttl_ms else 0)


class Model:
    def __init__(self, history: History) -> None:
        self.history = history
        self.commits = sorted((commit for commit in history.of(Commit) if commit.outcome == COMMITTED), key=lambda commit: commit.timestamp)
        self.versions: dict[bytes, list[Version]] = collections.defaultdict(lambda: [NEVER_WRITTEN])
        for commit in self.commits:
            for op in commit.ops:
                if isinstance(op, (Put, Add, Member)):
                    versions = self.versions[op.key]
                    versions.append(Version(commit.timestamp, _apply(op, versions[-1].row_at(commit.timestamp), commit.timestamp), commit))
        self._known = self._index_known()

    def _index_known(self) -> dict[bytes, Timeline]:
        events = {key: [(version.commit.end, version.timestamp) for version in versions] for key, versions in self.versions.items()}
        for read in self.history.of(Read):
            for key in self.keys(read.view.span) if read.is_strong else ():
                version = self.version(key, read.timestamp)
                seen = version.row.expires_at if version.row and not version.row_at(read.timestamp) else version.timestamp
                events.setdefault(key, []).append((read.end, seen))
        return {key: Timeline(found, max) for key, found in events.items()}

    def known(self, key: bytes, time: float) -> int:
        """Returns the timestamp of the key's last write or expiry that a commit or a strong read had reported by then."""
        return self._known[key].before(time) if key in self._known else 0

    def keys(self, span: list[bytes] | bytes) -> list[bytes]:
        return [key for key in self.versions if key.startswith(span)] if isinstance(span, bytes) else span

    def index(self, key: bytes, timestamp: int) -> int:
        return bisect.bisect_right(self.versions[key], timestamp, key=operator.itemgetter(0)) - 1

    def version(self, key: bytes, timestamp: int) -> Version:
        return self.versions[key][self.index(key, timestamp)]

    def rows(self, span: list[bytes] | bytes, written_by: int, alive_at: int) -> dict[bytes, Row]:
        return {key: row for key in self.keys(span) if (row := self.version(key, written_by).row_at(alive_at))}
