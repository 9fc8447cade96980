# SPDX-License-Identifier: Apache-2.0
"""The documents of the collection `users`. clients/collection_load.mjs computes the same ones."""
import hashlib
import json
import uuid
from typing import Any

from goals import baseline
from goals.commands import write
from peers import Ours

CITIES, CITY_SIZE, AGES = 100, 1000, 89


def digest(text: str) -> str:
    return hashlib.md5(text.encode(), usedforsecurity=False).hexdigest()


def key_of(number: int) -> str:
    return str(uuid.UUID(digest(f"key {number}")))


def document(number: int) -> dict[str, Any]:
    return {"number": number, "email": digest(f"email {number}")[:16] + "@example.com", "name": "Ann Example",
            "city": f"city {number // (CITIES * CITY_SIZE)} {number % CITIES}", "age": number % AGES}


def text_of(value: object) -> str:
    return json.dumps(value, separators=(",", ":"))


def put(peer: Ours, keyspace: str, numbers: range) -> int:
    """Writes raw rows, which every release understands. Returns the last commit's timestamp."""
    rows = ((b"\2users\0\2doc\0\2%s\0" % key_of(number).encode(), text_of(document(number)).encode()) for number in numbers)
    return write(peer, keyspace, rows)


def create(peer: Ours, keyspace: str, count: int) -> None:
    baseline.create(peer, keyspace)
    put(peer, keyspace, range(count))
