# SPDX-License-Identifier: Apache-2.0
"""The key-value state machine that all three protocols replicate."""
import json
from dataclasses import dataclass

from wire_format import Message

KEYS_MAX = 1000  # A snapshot must fit in one message.


@dataclass(frozen=True)
class Request(Message):
    number: int  # increases with each request of a client
    action: str  # get, set or cas
    key: str
    value: str = ""  # An empty value is the same as an absent key.
    expected: str = ""


@dataclass(frozen=True)
class Reply(Message):
    request_digest: str
    result: str  # the value for a get; otherwise ok, mismatch or full


class Machine:
    def __init__(self, state: str = "[{}, []]") -> None:
        values, sessions = json.loads(state)
        self.values: dict[str, str] = values
        # The number, digest and result of each client's last request.
        self.sessions: dict[int, tuple[int, str, str]] = dict(sessions)

    def dump(self) -> str:
        """Equal states give equal text."""
        return json.dumps([self.values, sorted(self.sessions.items())], sort_keys=True)

    def is_new(self, request: Request) -> bool:
        return request.sender not in self.sessions or request.number > self.sessions[request.sender][0]

    def last_reply(self, client: int) -> Reply:
        _, digest, result = self.sessions[client]
        return Reply(digest, result)

    def execute(self, request: Request) -> bool:
        """Does nothing and returns False for a duplicate."""
        if not self.is_new(request):
            return False
        self.sessions[request.sender] = (request.number, request.digest, self._apply(request))
        return True

    def _apply(self, request: Request) -> str:
        current = self.values.get(request.key, "")
        if request.action == "get":
            return current
        if request.action == "cas" and current != request.expected:
            return "mismatch"
        if not request.value:
            self.values.pop(request.key, None)
        elif current or len(self.values) < KEYS_MAX:
            self.values[request.key] = request.value
        else:
            return "full"
        return "ok"
