# SPDX-License-Identifier: Apache-2.0
"""Locks: keys that expire unless renewed. All clients follow the protocol in docs/how-to/locks.md."""
import math
import os
import threading
import time
from collections.abc import Callable

from . import holder, mutations, outcome
from . import lightcone_pb2 as pb
from .call import Call, may_repeat
from .errors import ConditionFailed, InvalidArgument, LightconeError, LockBusy, NotFound
from .expiry import Duration, to_seconds

_TTL_MIN, _TTL_MAX = 0.1, 86400
_TEXT_MAX = 1024
_PAUSE = 0.1
_MARK = "10cc10cc10cc"  # tells a restore that the value is a lock


def _now() -> float:
    """Reads a clock that is never set and, on Linux, runs on while the machine sleeps."""
    return time.clock_gettime(time.CLOCK_BOOTTIME) if hasattr(time, "CLOCK_BOOTTIME") else time.monotonic()


class Lock:
    """An acquired lock, renewed in the background until `release` or the end of a `with` block. Thread-safe.

    It can be lost at any time. To prevent stale writes, add `condition` to commits or have external systems check `token`.
    """

    def __init__(self, call: Call, key: bytes, ttl: float, text: str | None) -> None:
        self.key = key
        self.owner = os.urandom(10).hex() + _MARK
        self.value = (self.owner if text is None else f"{self.owner} {text}").encode()  # the key's value
        self.token = 0  # fencing token, greater than any previous owner's
        self.condition = mutations.equals(key, self.value)  # true while this owner holds the lock
        self.lost = threading.Event()
        self._call, self._ttl = call, ttl
        self._put = mutations.put(key, self.value, ttl=ttl)
        self._sent = -math.inf  # when the last put that committed was first sent
        self._over = threading.Event()  # lost or given back
        self._mutex = threading.RLock()

    def __repr__(self) -> str:
        return f"Lock(key={self.key!r}, owner={self.owner!r}, token={self.token})"

    def __enter__(self) -> "Lock":
        return self

    def __exit__(self, *error: object) -> None:
        self.release()

    @property
    def held(self) -> bool:
        """True until the lock is lost or released. Checked locally."""
        with self._mutex:
            if self._left() <= 0:
                self._lose()
            return not self._over.is_set()

    def release(self) -> bool:
        """Releases the lock. Returns False if it was already gone, or if the call failed and it is left to expire."""
        with self._mutex:
            self._over.set()
        try:
            self._commit(mutations.delete(self.key), self.condition, min(self._ttl, self._call.timeout))
        except LightconeError:
            return False
        return True

    def _left(self) -> float:
        return self._sent + self._ttl - _now()

    def _lose(self) -> None:
        with self._mutex:
            if not self._over.is_set():
                self.lost.set()
                self._over.set()

    def _commit(self, mutation: pb.Mutation, condition: pb.Condition, timeout: float) -> int:
        request = pb.CommitRequest(keyspace=self._call.keyspace, txn_id=os.urandom(16), mutations=[mutation], conditions=[condition],
                                   hlc=self._call.nodes.newest)
        return outcome.commit(self._call.sequel(timeout), request, may_settle=False)

    def _take(self) -> bool:
        """Tries once. Returns False if the key is another's."""
        try:
            self._sent = _now()
            self.token = self._commit(self._put, mutations.absent(self.key), self._call.timeout)
            if _now() > self._sent + self._ttl / 3:  # The answer was slow, so the key may have ended already.
                self._sent = _now()
                self._commit(self._put, self.condition, self._call.timeout)
            return True
        except ConditionFailed:
            return False
        except BaseException as error:
            if self.token or not isinstance(error, LightconeError) or error.txn_id:  # The key may be this owner's.
                self.release()
            raise

    def _keep_once(self) -> None:
        sent = _now()
        try:
            self._commit(self._put, self.condition, max(0.001, self._left()))
        except (ConditionFailed, NotFound):
            self._lose()
        except LightconeError:
            self._over.wait(max(0, min(_PAUSE, self._ttl / 10, self._left())))
        else:
            with self._mutex:
                if self.held:  # An answer after the deadline revives nothing.
                    self._sent = sent

    def _keep(self, on_lost: Callable[[], object] | None) -> None:
        try:
            with self._call.nodes.at_close(self._lose):
                while self.held:
                    if (due := self._left() - self._ttl * 2 / 3) > 0:
                        self._over.wait(due)
                    else:
                        self._keep_once()
        finally:
            self._lose()
            if on_lost and self.lost.is_set():
                on_lost()


def _await_free(call: Call, key: bytes, end: float) -> None:
    while True:
        found, header = holder.read(call, key)
        if found is None:
            return
        if _now() >= end:
            raise LockBusy(f"{holder.named(key)} is held by {found.owner} {found.text}".rstrip(), key=key)
        holder.pause(call, key, found, header, end - _now())


def take(call: Call, key: bytes, text: str | None, *, ttl: Duration, wait: Duration, on_lost: Callable[[], object] | None) -> Lock:
    ttl, wait = to_seconds(ttl, "ttl"), to_seconds(wait, "wait")
    if not _TTL_MIN <= ttl <= _TTL_MAX:
        raise InvalidArgument(f"the lock TTL must be {_TTL_MIN} to {_TTL_MAX} s, not {ttl}")
    if not wait >= 0:
        raise InvalidArgument(f"the wait must be 0 or more, not {wait}")
    if not key:
        raise InvalidArgument("the lock key must not be empty")
    if text is not None and len(text.encode()) > _TEXT_MAX:
        raise InvalidArgument(f"the text has {len(text.encode())} bytes; the limit is {_TEXT_MAX}")
    end = _now() + wait
    while True:
        lock = Lock(call, key, ttl, text)
        try:
            if not lock._take():
                _await_free(call, key, end)
                if lock.token and _now() >= end:
                    raise LockBusy(f"{holder.named(key)} expired before the node responded: the TTL is too short", key=key)
                continue
        except LightconeError as error:
            if not may_repeat(error) or _now() >= end:
                raise
            call.nodes.closed.wait(_PAUSE)
            continue
        threading.Thread(target=lock._keep, args=(on_lost,), name="lightcone-lock", daemon=True).start()
        return lock
