# SPDX-License-Identifier: Apache-2.0
"""The core's iterators. They are not async generators, which a running event loop would adopt even in the blocking client."""
import abc
from collections.abc import Sequence
from typing import Any, Protocol, TypeVar

from . import clock, wire
from .call import Call
from .errors import LightconeError

Item = TypeVar("Item", covariant=True)
_SLOW_RESPONSE = 0.3  # seconds; health checks give up no sooner


class Cursor(Protocol[Item]):
    async def next(self) -> Sequence[Item] | None:
        """Returns zero or more items, or None at the end."""

    def close(self) -> None: ...


class Resumable(abc.ABC):
    """A server stream that continues on another node after a failure. Any thread may close it."""

    def __init__(self, call: Call, method: str, heartbeat: float = 0) -> None:
        self._call, self._method, self._heartbeat = call, method, heartbeat
        self._stream: wire.Stream | None = None
        self._is_closed = False

    @abc.abstractmethod
    def _resume(self) -> Any:
        """Returns the request for a new stream."""

    def _shrink(self) -> bool:
        """Asks for smaller responses, if possible. A proxy or a busy node may not wait for a slow one."""
        return False

    async def _receive(self) -> Any:
        """Returns the next response, or None once closed."""
        self._call.renew()
        while not self._is_closed:
            stream, slow_at = self._stream, clock.now() + _SLOW_RESPONSE
            try:
                if stream is not None:
                    return await stream.receive(self._call.attempt_timeout() + self._heartbeat, 0 if self._heartbeat else self._call.limit())
                self._stream = await self._call.open(self._method, self._resume)
            except LightconeError as error:
                self._disconnect()
                # The meter can miss a response, so only a new timeout requires its evidence.
                if stream is not None and clock.now() > slow_at and self._shrink():
                    if stream.link.meter.receiving_at > slow_at and not stream.link.meter.watches:
                        self._call.renew()
                if not self._is_closed:
                    await self._call.recover(error)
        self._disconnect()
        return None

    def _disconnect(self) -> None:
        stream, self._stream = self._stream, None
        if stream is not None:
            stream.close()

    def close(self) -> None:
        self._is_closed = True
        if (stream := self._stream) is not None:
            stream.close()
