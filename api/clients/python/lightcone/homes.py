# SPDX-License-Identifier: Apache-2.0
"""Active-active keyspaces: concurrent values, and the reasons for which a call does not choose a home."""
from collections.abc import Iterable
from typing import NamedTuple

from . import lightcone_pb2 as pb
from .errors import InvalidArgument

NO_LOCKS = "locks and elections need an ordinary keyspace, because each region would have its own owner"

_TYPES = {1: "counter", 2: "grow_counter", 3: "grow_set", 4: "set", 5: "register"}


class Other(NamedTuple):
    """A value that was written concurrently with a row's own."""
    value: bytes
    type: str | None  # "counter", "grow_counter", "grow_set", "set" or "register"; None = plain
    home: str  # the region of the home that wrote it
    timestamp: int


def others_of(values: Iterable[pb.OtherValue]) -> tuple[Other, ...]:
    return tuple(Other(it.value, _TYPES.get(it.type), it.home, it.timestamp) for it in values)


def needs_full_name(what: str) -> str:
    return f"{what} is valid in one home only, so use that home's full name"


def refusal(keyspace: str, reason: str, homes: Iterable[pb.HomeRef] = ()) -> InvalidArgument:
    names = ", ".join(home.keyspace for home in homes)
    error = InvalidArgument(f'keyspace "{keyspace}" is active-active{f" ({names})" if names else ""}: {reason}')
    error.field = "keyspace"
    return error
