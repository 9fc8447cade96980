# SPDX-License-Identifier: Apache-2.0
"""The options that select a read's snapshot."""
import math
from typing import Any, Literal

from . import lightcone_pb2 as pb
from .errors import InvalidArgument
from .expiry import Duration, Instant, to_seconds, to_timestamp

Level = Literal["strong", "read-index", "strict", "session", "bounded", "at", "any"]

_LEVELS = {"strong": pb.CONSISTENCY_STRONG, "read-index": pb.CONSISTENCY_STRONG_READ_INDEX, "strict": pb.CONSISTENCY_STRICT,
           "session": pb.CONSISTENCY_SESSION, "bounded": pb.CONSISTENCY_BOUNDED, "at": pb.CONSISTENCY_AT, "any": pb.CONSISTENCY_ANY}


def snapshot_fields(newest: int, at: Instant, level: Level | None, max_staleness: Duration | None, at_least: Instant) -> dict[str, Any]:
    """Returns fields for a Read, Scan or Count request. `newest` is the latest timestamp that the client has seen."""
    if level is None and max_staleness is None and type(at) is type(at_least) is int and at == at_least == 0:
        return {"hlc": newest}
    at, at_least = to_timestamp(at, "at"), to_timestamp(at_least, "at_least")
    if level is None:
        level = "at" if at else "strong" if max_staleness is None else "bounded"
    if level not in _LEVELS:
        raise InvalidArgument(f"consistency must be one of {', '.join(_LEVELS)}, not {level!r}")
    if (level == "at") != bool(at):
        raise InvalidArgument(f'consistency "{level}" {"cannot be combined with" if at else "requires"} at')
    if (level == "bounded") != (max_staleness is not None):
        raise InvalidArgument(f'consistency "{level}" {"requires" if max_staleness is None else "cannot be combined with"} max_staleness')
    if 0 < at < at_least:
        raise InvalidArgument("at is earlier than at_least")
    if at:
        return {"hlc": newest, "at": at}
    fields = {"hlc": newest, "consistency": _LEVELS[level], "at_least": max(at_least, newest) if level == "session" else at_least}
    if max_staleness is not None:
        if not 0 < (seconds := to_seconds(max_staleness, "max_staleness")) < 2**32:
            raise InvalidArgument(f"max_staleness must be greater than 0 and finite, not {seconds}")
        fields["max_staleness_us"] = math.ceil(seconds * 1e6)
    return fields
