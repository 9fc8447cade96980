# SPDX-License-Identifier: Apache-2.0
"""One call of the program, over all its tries: the deadline, the pauses, and which errors allow another try."""
import functools
import random
import re
from collections.abc import Callable
from typing import Any

from . import batched, clock, collector, encoding, fork, greeting, homes, wire
from . import lightcone_pb2 as pb
from .errors import DeadlineExceeded, InvalidArgument, LightconeError, ResourceExhausted, Unauthenticated, Unavailable, UnknownOutcome
from .expiry import Duration, to_seconds
from .nodes import Link, Nodes
from .runtime import Metadata
from .throttle import SMALL_MAX, Slot

HEARTBEAT = 2.0  # Seconds between two messages of a watch or a subscription, at most.
_ATTEMPT_TIMEOUT = 3.0  # seconds; it doubles each time that it expires
_ATTEMPT_TIMEOUT_MAX = 30.0
_BYTES_PER_SECOND = 256 << 10  # A large request gets more time, as on a link this slow.
_PAUSE_MAX = 0.25
_DAY = 86400
_TRACEPARENT = re.compile(r"(?!ff)[0-9a-f]{2}-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}")


def check_timeout(timeout: Duration, name: str = "timeout") -> float:
    if not (seconds := to_seconds(timeout, name)) > 0:
        raise InvalidArgument(f"the {name} must be greater than 0, not {seconds}")
    return seconds


def is_settled(error: LightconeError) -> bool:
    """Returns whether the transaction's id is permanently aborted."""
    return error._action == pb.ACTION_NEW_ID


def leaves_doubt(error: LightconeError) -> bool:
    """Returns whether a commit that was sent may have been applied despite this error."""
    return not error.from_node or error._action == pb.ACTION_RESOLVE


def may_repeat(error: LightconeError) -> bool:
    return error._action not in (pb.ACTION_GIVE_UP, pb.ACTION_NEW_ID)


def _clamp(value: float, low: float, high: float) -> float:
    """Equals max(low, min(value, high)), at a fraction of the cost."""
    value = value if value < high else high
    return value if value > low else low


class Call:
    def __init__(self, nodes: Nodes, keyspace: str, timeout: float, traceparent: str | None, no_bare_name: str = "") -> None:
        self.nodes, self.keyspace = nodes, keyspace
        self._no_bare_name = no_bare_name  # why the client must not choose a home for this call; empty = it may
        self.is_in_doubt = False  # a commit was sent, and may have been applied
        self.is_strict = False  # the timeout includes the time behind a queue that is moving
        self.is_urgent = False  # it bypasses the queue, so that a burst cannot cost a lock
        self.goes_first = False  # it waits at the head of the queue
        self.server_wait = 0.0  # how long the request asks the node to wait
        self.timeout, self._traceparent = timeout, traceparent
        # W3C Trace Context asks to ignore a malformed value, which mostly comes from outside the program.
        self._metadata: Metadata = (("traceparent", traceparent),) if traceparent and _TRACEPARENT.fullmatch(traceparent) else ()
        self.may_batch = not self._metadata
        self._link: Link | None = None
        self._overtaken: LightconeError | None = None  # a timeout while other calls got responses, which is no reason to leave the link
        self._failures = 0
        self._reasons: dict[str, LightconeError] = {}  # by address, the latest one last
        self._attempt_timeout = _clamp(timeout / 3, 0, _ATTEMPT_TIMEOUT)
        self.renew()

    def renew(self) -> None:
        """Restarts the timeout, after a stream has made progress."""
        self._deadline = clock.now() + self.timeout
        self._reasons.clear()

    def sequel(self, timeout: float | None = None) -> "Call":
        """Returns a call with the same settings and a timeout of its own."""
        call = Call(self.nodes, self.keyspace, timeout or self.timeout, self._traceparent, self._no_bare_name)
        call.is_strict, call.is_urgent = self.is_strict, self.is_urgent
        return call

    @property
    def full_name(self) -> str:
        home = self.nodes.homes.get(self.keyspace)
        return self.keyspace if home is None else home.keyspace

    def addressed(self, request: Any) -> Any:
        """Points a data request at the chosen home. Unlike its name, its ID survives a rename. Also takes the results of `encoding`."""
        home = None if self._no_bare_name else self.nodes.homes.get(self.keyspace)
        if type(request) is bytes:
            return (encoding.address(self.keyspace, 0) if home is None else encoding.address("", home.keyspace_id)) + request
        if home is not None:
            request.keyspace, request.keyspace_id = "", home.keyspace_id
        return request

    def expect_slow_response(self) -> None:
        """Gives one attempt the whole timeout. Health checks still detect a frozen node."""
        self._attempt_timeout = min(self.timeout, _DAY)

    def left(self) -> float:
        return self._deadline - clock.now()

    def attempt_timeout(self) -> float:
        return _clamp(self._attempt_timeout, 0.001, self.left())

    def limit(self) -> float:
        """Returns how long an attempt may last on a link that makes progress. That leaves time to try another node."""
        return _clamp(self.left() / 2, self.attempt_timeout(), _ATTEMPT_TIMEOUT_MAX)

    async def _greet(self, link: Link) -> None:
        """Checks the link's cluster before any request, so that a node that was never reached leaves no doubt. A failure gives the link back."""
        try:
            await greeting.greet(self.nodes, link, self.attempt_timeout())
        except BaseException:
            self.nodes.give_back(link)
            raise

    def _silence(self, alone: float) -> float:
        """HTTP/2 interleaves requests, so none may finish before those that were sent later."""
        return max(alone, self._attempt_timeout + self.nodes.throttles.bytes / _BYTES_PER_SECOND)

    async def _send(self, method: str, request: bytes) -> Any:
        link = self._link = self.nodes.take()
        if not link.is_greeted:
            await self._greet(link)
        began, batch = clock.now(), None
        left = self._deadline - began
        alone = _clamp(self._attempt_timeout + self.server_wait + len(request) / _BYTES_PER_SECOND, 0.001, left)
        calls, limit = self.nodes.throttles.calls, _clamp(left / 2, alone, _ATTEMPT_TIMEOUT_MAX)
        timeout = limit if calls > 1 else alone  # A call on its own gets the node's verdict sooner.
        silence = functools.partial(Call._silence, self, alone)
        try:
            if collector.is_running():  # Only a plain call needs no other thread.
                return await wire.unary(self.nodes, link, method, request, timeout, self._metadata)
            if self.may_batch and not self.is_urgent and method in batched.UNARY and len(request) <= SMALL_MAX:
                batch = link.batcher.join(self.nodes, link, self, calls, is_unary=True)
            if batch is not None:
                return await wire.item(self.nodes, batch, method, request, timeout, silence, (alone, limit), began + left)
            # gRPC cannot extend a deadline, and a long one costs a thread and the node's verdict. So a read needs evidence of a narrow link,
            # which may be its own first attempt.
            if began < self.nodes.narrow_until and method in ("Read", "DocGet", "DocFind", "KeyHistory", "Show"):
                return await wire.unary(self.nodes, link, method, request, _clamp(left, timeout, _DAY), self._metadata, silence, timeout)
            return await wire.unary(self.nodes, link, method, request, timeout, self._metadata, silence if timeout > alone else None)
        except LightconeError as error:
            if isinstance(error, DeadlineExceeded) and not error.from_node and link.progress_at > began:
                self._overtaken = error
            is_unread = batch is None and isinstance(error, ResourceExhausted)  # a proxy's 413
            self.is_in_doubt |= method in ("Commit", "DocWrite", "Acquire") and leaves_doubt(error) and not is_unread
            raise
        finally:
            if batch is not None:
                batch.leave(self)
            self.nodes.give_back(link)

    async def _queue(self, slot: Slot) -> None:
        self.nodes.runtime.check()
        began = clock.now()
        if not await slot.throttle.wait(slot, self.left(), self.is_strict, self.goes_first):
            self._link = None
            raise DeadlineExceeded("the call timed out in the client's queue, behind earlier calls")
        if not self.is_strict:
            self._deadline += max(0, slot.throttle.progress_at - began)

    async def once(self, method: str, request: bytes) -> Any:
        if self.is_urgent and method != "Acquire":
            return await self._send(method, request)
        fork.check()
        slot = Slot(self.nodes.throttles.of(method, len(request)), len(request))
        try:
            if not slot.throttle.try_enter(slot):
                await self._queue(slot)
            response = await self._send(method, request)
            slot.leave(method != "Acquire" or response.token != 0)
            return response
        except BaseException:  # Unlike `finally`, this also covers an interrupted `leave`.
            slot.leave()
            raise

    async def ask(self, method: str, request: Any) -> Any:
        """Sends the same request until it has an answer."""
        while True:
            encoded = wire.encode(request if wire.is_admin(method) else self.addressed(request))
            try:
                return await self.once(method, encoded)
            except LightconeError as error:
                await self.recover(error)

    async def open(self, method: str, build: Callable[[], Any] | None = None) -> wire.Stream:
        """Builds the request once the node is known. Without one, the stream is bidirectional."""
        fork.check()
        place = Slot(self.nodes.throttles.transactions) if method == "Transact" else None
        slot = Slot(self.nodes.throttles.of(method, 0)) if method in ("Transact", "Scan") else None
        try:
            for held in (place, slot):
                if held and not held.throttle.try_enter(held):
                    await self._queue(held)
            link = self._link = self.nodes.take()
            if not link.is_greeted:
                await self._greet(link)
            timeout = max(0.001, self.left()) if method == "Transact" and self.left() < _DAY else None
            may_batch = self.may_batch and method in ("Transact", "Scan")
            stream = wire.Stream(self.nodes, link, method, build and self.addressed(build()), timeout, self._metadata, may_batch)
        except BaseException:
            for held in filter(None, (slot, place)):
                held.leave()
            raise
        stream.slot, stream.place = slot, place
        return stream

    def leave_node(self) -> None:
        if self._link is not None:
            self.nodes.leave(self._link)

    async def recover(self, error: LightconeError) -> None:
        """Prepares the next attempt, or raises an error if there is none."""
        if not may_repeat(error):
            raise error
        if error._homes:
            if self._no_bare_name:
                raise homes.refusal(self.keyspace, self._no_bare_name, error._homes) from None
            self.nodes.homes.setdefault(self.keyspace, error._homes[0])  # This is atomic, so the first of concurrent calls decides.
        cause = ""
        if isinstance(error, Unavailable) and not error.from_node and self._link is not None:
            cause = await self.nodes.examine(self._link, self.attempt_timeout())
        if error._action in (pb.ACTION_NEXT_NODE, pb.ACTION_RESOLVE) and error is not self._overtaken:
            self.leave_node()
        if cause:  # The fault may be this node's alone, so it is final only when all have it.
            error = Unauthenticated(cause, address=error.address)
            if all(it == error.address or isinstance(self._reasons.get(it), Unauthenticated) for it in self.nodes.cluster.addresses):
                raise error from None
        if error._homes:
            error = DeadlineExceeded("the call timed out while choosing a home", address=error.address)
        elif isinstance(error, (DeadlineExceeded, UnknownOutcome)):
            self._attempt_timeout = min(2 * self._attempt_timeout, _ATTEMPT_TIMEOUT_MAX)
        self._failures += 1
        pause = error.retry_after_ms / 1000 + random.uniform(0, min(_PAUSE_MAX, 0.002 * 2 ** min(self._failures, 10)))
        is_last = pause >= self.left()
        if not (is_last and isinstance(error, DeadlineExceeded) and self._reasons):  # An attempt that was cut short is less informative.
            self._reasons.pop(error.address, None)
            self._reasons[error.address] = error
        if is_last:
            # A node's error is the most informative, then a failed handshake.
            *others, last = sorted(self._reasons.values(), key=lambda reason: (reason.from_node, isinstance(reason, Unauthenticated)))
            last.message += f"; gave up after {self.timeout:g} s" + "".join(f"; {other.address}: {other.message}" for other in others)
            raise last from None
        await self.nodes.closed.wait(pause)
