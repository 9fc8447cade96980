# SPDX-License-Identifier: Apache-2.0
"""Locks: keys that expire unless renewed. All clients follow the protocol in docs/how-to/locks.md."""
import asyncio
import contextlib
import functools
import math
import os
import threading
import time
from collections.abc import Callable

from . import clock, fork, mutations, outcome
from . import lightcone_pb2 as pb
from .call import Call, may_repeat
from .errors import ConditionFailed, InvalidArgument, LightconeError, LockBusy, NotFound, named
from .expiry import Duration, to_seconds
from .facade import blocking
from .holder import Leader, leader_of
from .runtime import Flag
from .values import new_txn_id

_TTL_MIN, _TTL_MAX = 0.1, 86400
_TEXT_MAX = 1024
_PAUSE = 0.1
_SERVER_WAIT = 5.0  # seconds per Acquire
_UNDO_WAIT = 10.0
_MARK = "10cc10cc10cc"  # marks the value as a lock, for restores


def _now() -> float:
    """Reads a clock that is never set and, on Linux, runs on while the machine sleeps."""
    return time.clock_gettime(time.CLOCK_BOOTTIME) if hasattr(time, "CLOCK_BOOTTIME") else clock.now()


class BaseLock:
    """An acquired lock, renewed in the background until `release` or the end of a `with` block. Thread-safe.

    It can be lost at any time. To prevent stale writes, add `condition` to commits or have external systems check `token`.
    """

    def __init__(self, core: "Ownership") -> None:
        self.key = core.key
        self.owner = core.owner  # 32 hex digits
        self.value = core.value  # the key's value: `owner`, plus a space and the text for `campaign`
        self.token = core.token  # the fencing token, greater than any previous owner's
        self.condition = core.condition  # a commit condition that holds while this owner has the lock
        self.lost = core.lost  # an event that is set when the lock is lost
        self._core = core

    def __repr__(self) -> str:
        return f"Lock(key={self.key!r}, owner={self.owner!r}, token={self.token})"

    @property
    def held(self) -> bool:
        """True until the lock is lost or released. Checked locally."""
        return not fork.is_unsafe and self._core.held


class Ownership:
    def __init__(self, call: Call, key: bytes, ttl: float, text: str | None) -> None:
        self.key = key
        self.owner = os.urandom(10).hex() + _MARK
        self.value = (f"{self.owner} {text}" if text else self.owner).encode()  # the key's value
        self.token = 0  # fencing token, greater than any previous owner's
        self.condition = mutations.equals(key, self.value)  # true while this owner holds the lock
        self.lost = call.nodes.runtime.event()
        self.holder: Leader | None = None  # the other owner, if the lock could not be acquired
        self._call, self._ttl, self._text = call, ttl, text or ""
        self._put = mutations.put(key, self.value, ttl=ttl)
        self._sent = -math.inf  # when the last put that committed was first sent
        self._over = Flag(call.nodes.runtime.monitor())  # lost or released
        self._mutex = threading.RLock()

    @property
    def held(self) -> bool:
        with self._mutex:
            if self._left() <= 0:
                self._lose()
            return not self._over.is_set()

    async def release(self) -> bool:
        """Releases the lock. Returns False if it was already gone, or if the call failed and it is left to expire."""
        if fork.is_unsafe:  # The lock is the parent's.
            return False
        with self._mutex:
            self._over.set()
        try:
            await self._commit(mutations.delete(self.key), self.condition, min(self._ttl, self._call.timeout))
        except LightconeError:
            return False
        except asyncio.CancelledError:
            self._call.nodes.runtime.clean_up(self._undo)
            raise
        return True

    async def _undo(self, txn_id: bytes = b"") -> bool:
        """Frees the key after an interruption, and returns whether that worked. Has its own connection, since the database may be closed."""
        with contextlib.closing(self._call.nodes.clone()) as nodes, contextlib.suppress(LightconeError):
            call = Call(nodes, self._call.keyspace, min(self._ttl, self._call.timeout, _UNDO_WAIT), None)
            if txn_id:  # The put may still be in flight.
                await outcome.settle(call, txn_id, self.key)
            request = pb.CommitRequest(keyspace=call.keyspace, txn_id=new_txn_id(), mutations=[mutations.delete(self.key)],
                                       conditions=[self.condition])
            with contextlib.suppress(ConditionFailed):
                await outcome.commit(call, request, may_settle=False)
            return True
        return False

    def _left(self) -> float:
        return self._sent + self._ttl - _now()

    def _lose(self) -> None:
        with self._mutex:
            if not self._over.is_set():
                self.lost.set()
                self._over.set()

    async def _commit(self, mutation: pb.Mutation, condition: pb.Condition, timeout: float) -> int:
        request = pb.CommitRequest(keyspace=self._call.keyspace, txn_id=new_txn_id(), mutations=[mutation], conditions=[condition],
                                   hlc=self._call.nodes.newest)
        return (await outcome.commit(self._call.sequel(timeout), request, may_settle=False)).timestamp

    async def _acquire(self, wait: float, txn_id: bytes) -> int:
        """Returns the token, or 0. The node waits for the lock to be free."""
        call = self._call.sequel(self._call.timeout + wait)
        call.server_wait = wait
        request = pb.AcquireRequest(keyspace=call.keyspace, key=self.key, owner=bytes.fromhex(self.owner.removesuffix(_MARK)), txn_id=txn_id,
                                    text=self._text.encode(), ttl_ms=self._put.put_expiring.ttl_ms, wait_ms=math.ceil(wait * 1000),
                                    hlc=call.nodes.newest)
        try:
            response: pb.AcquireResponse = await call.ask("Acquire", request)
        except LightconeError as error:
            if call.is_in_doubt and not await self._undo(txn_id) and not call.nodes.closed.is_set():
                raise outcome.unknown(call, txn_id, self.key, error) from error
            raise
        call.nodes.observe(response.token)
        self.holder = leader_of(response)
        return response.token

    async def _take(self, wait: float) -> bool:
        """Tries once. Returns False if the lock has another owner."""
        txn_id = new_txn_id()
        try:
            self._sent = _now()
            self.token = await self._acquire(wait, txn_id)
            if not self.token:
                return False
            if _now() > self._sent + self._ttl / 3:  # The response was slow, so the key may already have expired.
                self._sent = _now()
                await self._commit(self._put, self.condition, self._call.timeout)
            return True
        except ConditionFailed:
            return False
        except LightconeError:
            if self.token:
                await self.release()
            raise
        except BaseException:
            self._call.nodes.runtime.clean_up(functools.partial(self._undo, txn_id))
            raise

    async def _renew_once(self) -> None:
        sent = _now()
        try:
            await self._commit(self._put, self.condition, max(0.001, self._left()))
        except (ConditionFailed, NotFound):
            self._lose()
        except LightconeError:
            await self._over.wait(max(0, min(_PAUSE, self._ttl / 10, self._left())))
        else:
            with self._mutex:
                if self.held:  # A response after the deadline does not restore the lock.
                    self._sent = sent

    async def _renew(self, on_lost: Callable[[], object] | None) -> None:
        try:
            with self._call.nodes.at_close(self._lose):
                while self.held:
                    if (due := self._left() - self._ttl * 2 / 3) > 0:
                        await self._over.wait(due)
                    else:
                        await self._renew_once()
        finally:
            self._lose()
            if on_lost and self.lost.is_set():
                await self._call.nodes.runtime.invoke(on_lost)


class Lock(BaseLock):
    __doc__ = BaseLock.__doc__

    lost: threading.Event
    release = blocking(Ownership.release)

    def __enter__(self) -> "Lock":
        return self

    def __exit__(self, *error: object) -> None:
        self.release()


async def acquire(call: Call, key: bytes, text: str | None, *, ttl: Duration, wait: Duration, on_lost: Callable[[], object] | None) -> Ownership:
    ttl, wait = to_seconds(ttl, "ttl"), to_seconds(wait, "wait")
    if not _TTL_MIN <= ttl <= _TTL_MAX:
        raise InvalidArgument(f"the lock TTL must be {_TTL_MIN} to {_TTL_MAX} s, not {ttl}")
    if not wait >= 0:
        raise InvalidArgument(f"the wait must be 0 or more, not {wait}")
    if not key:
        raise InvalidArgument("the lock key must not be empty")
    if text is not None and len(text.encode()) > _TEXT_MAX:
        raise InvalidArgument(f"the text has {len(text.encode())} bytes; the limit is {_TEXT_MAX}")
    if on_lost is not None:
        call.nodes.runtime.check_callback(on_lost, "on_lost")
    end = _now() + wait
    while True:
        lock = Ownership(call, key, ttl, text)
        try:
            if not await lock._take(min(max(0, end - _now()), _SERVER_WAIT)):
                if lock.holder and _now() >= end:
                    raise LockBusy(f"{named(key)} is held by {lock.holder.owner} {lock.holder.text}".rstrip(), key=key)
                if lock.token and _now() >= end:
                    raise LockBusy(f"{named(key)} expired before the node responded: the TTL is too short", key=key)
                continue
        except LightconeError as error:
            if not may_repeat(error) or _now() >= end:
                raise
            await call.nodes.closed.wait(_PAUSE)
            continue
        call.nodes.runtime.spawn(functools.partial(lock._renew, on_lost), "lock")
        return lock
