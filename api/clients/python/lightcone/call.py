# SPDX-License-Identifier: Apache-2.0
"""One call of the program, over all its tries: the deadline, the pauses, and which errors allow another try."""
import random
import re
import time
from typing import Any

from . import homes, wire
from .errors import (AbortedRetry, Cancelled, ClockAhead, DeadlineExceeded, InvalidArgument, LightconeError, NoSpace, Overloaded, Unauthenticated,
                     Unavailable, UnknownOutcome)
from .expiry import Duration, to_seconds
from .nodes import Link, Nodes
from .runtime import Metadata

HEARTBEAT = 2.0  # Seconds between two messages of a watch or a subscription, at most.
_PATIENCE = 3.0  # Seconds that a node gets for an answer. They double when they did not suffice.
_PATIENCE_MAX = 30.0
_PAUSE_MAX = 0.25
_DAY = 86400
_TRACEPARENT = re.compile(r"(?!ff)[0-9a-f]{2}-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}")


def check_timeout(timeout: Duration, name: str = "timeout") -> float:
    if not (seconds := to_seconds(timeout, name)) > 0:
        raise InvalidArgument(f"the {name} must be greater than 0, not {seconds}")
    return seconds


def is_settled(error: LightconeError) -> bool:
    """Tells whether the transaction's id is aborted for good."""
    return isinstance(error, Cancelled) and bool(error.txn_id)


def leaves_doubt(error: LightconeError) -> bool:
    """Tells whether a commit that was sent, and ended so, may have been applied."""
    return not error.from_node or (isinstance(error, (UnknownOutcome, Cancelled)) and not is_settled(error))


def _wants_next_node(error: LightconeError) -> bool:
    if isinstance(error, Cancelled):
        return error.from_node and not is_settled(error)
    return isinstance(error, (Unavailable, DeadlineExceeded, UnknownOutcome, ClockAhead, NoSpace))


def may_repeat(error: LightconeError) -> bool:
    return isinstance(error, (AbortedRetry, Overloaded)) or _wants_next_node(error) or bool(error._homes)


class Call:
    def __init__(self, nodes: Nodes, keyspace: str, timeout: float, traceparent: str | None, no_bare_name: str = "") -> None:
        self.nodes, self.keyspace = nodes, keyspace
        self._no_bare_name = no_bare_name  # why the client must not choose a home for this call; empty = it may
        self.is_in_doubt = False  # a commit was sent, and may have been applied
        self.timeout, self._traceparent = timeout, traceparent
        # W3C Trace Context asks to ignore a malformed value, which mostly comes from outside the program.
        self._metadata: Metadata = (("traceparent", traceparent),) if traceparent and _TRACEPARENT.fullmatch(traceparent) else ()
        self._link: Link | None = None
        self._failures = 0
        self._reasons: dict[str, LightconeError] = {}  # by address, the latest one last
        self._patience = min(_PATIENCE, timeout / 3)
        self.renew()

    def renew(self) -> None:
        """Starts the timeout anew: a stream has made progress."""
        self._deadline = time.monotonic() + self.timeout
        self._reasons.clear()

    def sequel(self, timeout: float | None = None) -> "Call":
        """Returns a call with the same settings and a timeout of its own."""
        return Call(self.nodes, self.keyspace, timeout or self.timeout, self._traceparent, self._no_bare_name)

    @property
    def full_name(self) -> str:
        home = self.nodes.homes.get(self.keyspace)
        return self.keyspace if home is None else home.keyspace

    def addressed(self, request: Any) -> Any:
        """Points a data request at the chosen home. Unlike its name, its ID survives a rename."""
        if not self._no_bare_name and (home := self.nodes.homes.get(self.keyspace)) is not None:
            request.keyspace, request.keyspace_id = "", home.keyspace_id
        return request

    def expect_slow_response(self) -> None:
        """Gives one attempt the whole timeout. Health checks still detect a frozen node."""
        self._patience = min(self.timeout, _DAY)

    def left(self) -> float:
        return self._deadline - time.monotonic()

    def patience(self) -> float:
        return max(0.001, min(self._patience, self.left()))

    async def once(self, method: str, request: bytes) -> Any:
        link = self._link = self.nodes.take()
        is_sent = False
        try:
            if method == "Commit":  # A node that was never reached shall leave no doubt.
                await wire.greet(self.nodes, link, self.patience())
                is_sent = True
            return await wire.unary(self.nodes, link, method, request, self.patience(), self._metadata)
        except LightconeError as error:
            self.is_in_doubt |= is_sent and leaves_doubt(error)
            raise
        finally:
            self.nodes.give_back(link)

    async def ask(self, method: str, request: Any) -> Any:
        """Sends the same request until it has an answer."""
        while True:
            encoded = wire.encode(request if wire.is_admin(method) else self.addressed(request))
            try:
                return await self.once(method, encoded)
            except LightconeError as error:
                await self.recover(error)

    def open(self, method: str, request: Any = None) -> wire.Stream:
        self._link = self.nodes.take()
        timeout = max(0.001, self.left()) if method == "Transact" and self.left() < _DAY else None
        return wire.Stream(self.nodes, self._link, method, None if request is None else self.addressed(request), timeout, self._metadata)

    def is_node_frozen(self) -> bool:
        return self._link is not None and self._link.is_frozen

    def leave_node(self) -> None:
        if self._link is not None:
            self.nodes.leave(self._link)

    async def recover(self, error: LightconeError) -> None:
        """Prepares the next try, or raises an error when there shall be none."""
        if not may_repeat(error):
            raise error
        if error._homes:
            if self._no_bare_name:
                raise homes.refusal(self.keyspace, self._no_bare_name, error._homes) from None
            self.nodes.homes.setdefault(self.keyspace, error._homes[0])  # This is atomic, so the first of concurrent calls decides.
        cause = ""
        if isinstance(error, Unavailable) and not error.from_node and self._link is not None:
            cause = await self.nodes.examine(self._link, self.patience())
        if _wants_next_node(error):
            self.leave_node()
        if cause:  # The fault may be this node's alone, so it is final only when all have it.
            error = Unauthenticated(cause, address=error.address)
            if all(it == error.address or isinstance(self._reasons.get(it), Unauthenticated) for it in self.nodes.addresses):
                raise error from None
        if error._homes:
            error = DeadlineExceeded("the call timed out while choosing a home", address=error.address)
        elif isinstance(error, (DeadlineExceeded, UnknownOutcome)):
            self._patience = min(2 * self._patience, _PATIENCE_MAX)
        self._failures += 1
        pause = error.retry_after_ms / 1000 + random.uniform(0, min(_PAUSE_MAX, 0.002 * 2 ** min(self._failures, 10)))
        is_last = pause >= self.left()
        if not (is_last and isinstance(error, DeadlineExceeded) and self._reasons):  # A try that was cut short tells less than the one before.
            self._reasons.pop(error.address, None)
            self._reasons[error.address] = error
        if is_last:
            # A node's word says most, then a failed handshake.
            *others, last = sorted(self._reasons.values(), key=lambda reason: (reason.from_node, isinstance(reason, Unauthenticated)))
            last.message += f"; gave up after {self.timeout:g} s" + "".join(f"; {other.address}: {other.message}" for other in others)
            raise last from None
        await self.nodes.closed.wait(pause)
