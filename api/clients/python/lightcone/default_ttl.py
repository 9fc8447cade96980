# SPDX-License-Identifier: Apache-2.0
"""Warns, once per process and keyspace, that a default TTL does not apply to counters."""
import contextlib
import math
import time
from collections.abc import Iterable

from . import lightcone_pb2 as pb
from .call import Call
from .errors import LightconeError
from .runtime import log

_INTERVAL = 600.0  # seconds between lookups, since a keyspace can get a TTL later
_TIMEOUT = 3.0

_next_lookup: dict[tuple[str, ...], float] = {}


def _skips_default(mutation: pb.Mutation) -> bool:
    kind = mutation.WhichOneof("kind")
    return kind in ("merge", "assign") or (kind == "increment" and not mutation.increment.ttl_ms)


async def warn_if_skipped(call: Call, committed: Iterable[pb.Mutation]) -> None:
    """The commit has succeeded, so a failed lookup is not an error."""
    target = (call.keyspace, *call.nodes.addresses)
    if time.monotonic() < _next_lookup.get(target, 0) or not any(map(_skips_default, committed)) or (left := call.left()) <= 0:
        return
    _next_lookup[target] = time.monotonic() + _INTERVAL
    with contextlib.suppress(LightconeError):
        for keyspace in (await call.sequel(min(left, _TIMEOUT)).once("KeyspaceList", b"")).keyspaces:
            if keyspace.name == call.keyspace and keyspace.ttl_ms and not keyspace.HasField("deletion"):
                _next_lookup[target] = math.inf
                log.warning('the default TTL of keyspace "%s" does not apply to counters: a counter expires only if the add or increment '
                            "that creates it has a ttl, and a set never does", call.keyspace)
