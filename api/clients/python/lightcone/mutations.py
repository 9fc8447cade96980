# SPDX-License-Identifier: Apache-2.0
"""The parts of a commit: mutations and conditions."""
import datetime
import math
from collections.abc import Mapping

from . import lightcone_pb2 as pb
from .effects import Effect
from .errors import InvalidArgument
from .expiry import Duration, End, to_end, to_seconds, to_ttl_ms
from .values import Data, to_bytes


def _int64(number: int, name: str) -> int:
    if not isinstance(number, int):
        raise TypeError(f"the {name} must be an integer, not {type(number).__name__}")
    if not -2**63 <= number < 2**63:
        raise InvalidArgument(f"the {name} does not fit in 64 bits")
    return number


def put(key: Data, value: Data, *, ttl: Duration | None = None, expires_at: End | None = None) -> pb.Mutation:
    """Writes a key. It expires `ttl` seconds after the commit or at `expires_at` (default: the keyspace's TTL).

    `ttl=math.inf` or `expires_at=0` disables expiry.
    """
    key, value = to_bytes(key, "key"), to_bytes(value, "value")
    if ttl is None:
        if expires_at is None:
            return pb.Mutation(put=pb.Put(key=key, value=value))
        return pb.Mutation(put_expiring=pb.PutExpiring(key=key, value=value, expires_at=to_end(expires_at)))
    if expires_at is not None:
        raise InvalidArgument("a put takes ttl or expires_at, not both")
    if (seconds := to_seconds(ttl, "ttl")) == math.inf:
        return put(key, value, expires_at=0)
    return pb.Mutation(put_expiring=pb.PutExpiring(key=key, value=value, ttl_ms=to_ttl_ms(seconds)))


def delete(key: Data) -> pb.Mutation:
    return pb.Mutation(delete=pb.Delete(key=to_bytes(key, "key")))


def add(key: Data, amount: int, *, min: int | None = None, max: int | None = None) -> pb.Mutation:
    """Increments a counter. Concurrent increments do not conflict. The commit fails if a bound would be exceeded."""
    low, high = (None if bound is None else pb.MergeBound(value=_int64(bound, "bound")) for bound in (min, max))
    return pb.Mutation(merge=pb.Merge(key=to_bytes(key, "key"), type=pb.MERGE_TYPE_COUNTER, amount=_int64(amount, "amount"), min=low, max=high))


def emit(topic: str, key: Data, payload: Data = b"", *, headers: Mapping[str, str] | None = None,
         not_before: datetime.datetime | None = None) -> pb.Mutation:
    """Adds an outbox message to a topic. Delivery is ordered per key."""
    due = 0 if not_before is None else max(0, round(not_before.timestamp() * 1e6)) << 12
    return pb.Mutation(emit=pb.Effect(topic=topic, key=to_bytes(key, "key"), payload=to_bytes(payload, "payload"), headers=headers, not_before=due))


def consume(effect: Effect) -> pb.Mutation:
    """Removes an outbox message. The commit fails if it is already gone, so its writes apply exactly once."""
    return pb.Mutation(consume=pb.EffectRef(topic=effect.topic, key=effect.key, position=effect.position))


def exists(key: Data) -> pb.Condition:
    return pb.Condition(key=to_bytes(key, "key"), exists=True)


def absent(key: Data) -> pb.Condition:
    return pb.Condition(key=to_bytes(key, "key"), absent=True)


def equals(key: Data, value: Data) -> pb.Condition:
    return pb.Condition(key=to_bytes(key, "key"), value_equals=to_bytes(value, "value"))
