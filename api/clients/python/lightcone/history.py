# SPDX-License-Identifier: Apache-2.0
"""The versions of a key, and who wrote them."""
from collections.abc import Iterable
from typing import NamedTuple

from . import lightcone_pb2 as pb
from .call import Call
from .errors import SnapshotTooOld


class Writer(NamedTuple):
    """A commit that wrote a version."""
    txn_id: bytes  # all zeros stands for further writers that were not recorded
    user: str  # authenticated; empty without TLS
    note: str  # the caller's own claim, which may contain control characters


class Version(NamedTuple):
    """A retained version of a key."""
    value: bytes | None  # None for a deletion
    timestamp: int
    expires_at: int  # a timestamp; 0 = never
    writers: tuple[Writer, ...]  # empty if the writer is unknown


def writers_of(writers: Iterable[pb.Writer]) -> tuple[Writer, ...]:
    return tuple(Writer(it.txn_id, it.user, it.note) for it in writers)


class Versions:
    def __init__(self, call: Call, key: bytes, before: int) -> None:
        self._call, self._is_closed, self._is_continued = call, False, False
        self._request = pb.KeyHistoryRequest(keyspace=call.keyspace, key=key, limit=1000, before=before or 2**64 - 1, full=True)

    async def next(self) -> list[Version] | None:
        if self._is_closed:
            return None
        self._call.renew()
        page: pb.KeyHistoryResponse = await self._call.ask("KeyHistory", self._request)
        if self._is_continued:
            await self._check_last_version()
        if page.more:
            self._request.before, self._is_continued = page.versions[-1].timestamp, True
        else:
            self.close()
        return [Version(None if it.kind == pb.VERSION_KIND_DELETE else it.value, it.timestamp, it.expires_at, writers_of(it.writers))
                for it in page.versions]

    async def _check_last_version(self) -> None:
        """A page continues the previous one only if the keyspace of this name still has that page's last version."""
        last = self._request.before
        page = await self._call.ask("KeyHistory", pb.KeyHistoryRequest(keyspace=self._call.keyspace, key=self._request.key, limit=1, before=last + 1))
        if [it.timestamp for it in page.versions] != [last]:
            raise SnapshotTooOld("the keyspace was replaced, or the rest of the history is no longer retained; read it again")

    def close(self) -> None:
        self._is_closed = True
