# SPDX-License-Identifier: Apache-2.0
"""A Batch stream through the generated gRPC stubs."""
import itertools
import queue
from typing import Any

from stubs import pb


class BatchStream:
    def __init__(self, stub: Any, **options: Any) -> None:
        self._requests: queue.SimpleQueue[Any] = queue.SimpleQueue()
        self.responses = stub.Batch(iter(self._requests.get, None), timeout=120, **options)
        self.replies: dict[int, Any] = {}  # by tag, in order of completion
        self.largest_message = 0
        self._tags = itertools.count(1)
        self._parts: list[bytes] = []

    def send(self, *items: dict[str, Any]) -> list[int]:
        """Sends one message, and returns the tags of its items."""
        request = pb.BatchRequest(items=[{"tag": next(self._tags), **item} for item in items])
        self._requests.put(request)
        return [item.tag for item in request.items]

    def reply(self, tag: int) -> Any:
        while tag not in self.replies:
            response = next(self.responses)
            self.largest_message = max(self.largest_message, response.ByteSize())
            for reply in response.replies:
                if reply.HasField("part"):
                    self._parts.append(reply.part)
                    if reply.more_parts:
                        continue
                    reply, self._parts = pb.BatchReply.FromString(b"".join(self._parts)), []
                assert reply.tag not in self.replies, f"two replies to item {reply.tag}"
                self.replies[reply.tag] = reply
        return self.replies[tag]

    def ask(self, item: dict[str, Any]) -> Any:
        return self.reply(*self.send(item))

    def half_close(self) -> None:
        self._requests.put(None)

    def close(self) -> None:
        self.responses.cancel()
        self.half_close()

    def send_raw(self, request: Any) -> None:
        self._requests.put(request)
