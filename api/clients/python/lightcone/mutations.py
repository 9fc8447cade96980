# SPDX-License-Identifier: Apache-2.0
"""The parts of a commit: mutations and conditions."""
import math
from collections.abc import Iterable, Mapping
from typing import Any, overload

from . import json_values
from . import lightcone_pb2 as pb
from .effects import Effect
from .errors import InvalidArgument
from .expiry import Duration, Instant, to_end, to_optional_ttl_ms, to_seconds, to_timestamp, to_ttl_ms
from .values import Data, Key, PlainKey, T, TypedKey, expect, prefix_range, to_bytes, to_key


def _int64(number: int, name: str) -> int:
    if isinstance(number, bool) or not isinstance(number, int):
        raise TypeError(f"the {name} must be an integer, not {type(number).__name__}")
    if not -2**63 <= number < 2**63:
        raise InvalidArgument(f"the {name} does not fit in 64 bits")
    return number


def end_of(ttl: Duration | None, expires_at: Instant | None) -> dict[str, Any]:
    """Returns the `end` of a PutExpiring or a DocMutation."""
    if ttl is None:
        return {} if expires_at is None else {"expires_at": to_end(expires_at)}
    if expires_at is not None:
        raise InvalidArgument("a put takes ttl or expires_at, not both")
    return {"expires_at": 0} if (seconds := to_seconds(ttl, "ttl")) == math.inf else {"ttl_ms": to_ttl_ms(seconds)}


def put(key: Key, value: Data, *, ttl: Duration | None = None, expires_at: Instant | None = None) -> pb.Mutation:
    """Writes a key. It expires `ttl` seconds after the commit or at `expires_at` (default: the keyspace's TTL).

    `ttl=math.inf` or `expires_at=0` disables expiry.
    """
    key, value = to_key(key), to_bytes(value, "value")
    if ttl is None and expires_at is None:
        mutation = pb.Mutation()
        fields = mutation.put  # A constructor would copy its argument.
        fields.key, fields.value = key, value
        return mutation
    return pb.Mutation(put_expiring=pb.PutExpiring(key=key, value=value, **end_of(ttl, expires_at)))


@overload
def put_json(key: TypedKey[T], value: T, *, ttl: Duration | None = None, expires_at: Instant | None = None) -> pb.Mutation: ...


@overload
def put_json(key: PlainKey, value: object, *, ttl: Duration | None = None, expires_at: Instant | None = None) -> pb.Mutation: ...


def put_json(key: Key, value: object, *, ttl: Duration | None = None, expires_at: Instant | None = None) -> pb.Mutation:
    """Like `put`, but encodes the value as JSON."""
    return put(key, json_values.encode(value), ttl=ttl, expires_at=expires_at)


def delete(key: Key) -> pb.Mutation:
    """Deletes a key. A missing key is not an error."""
    return pb.Mutation(delete=pb.Delete(key=to_key(key)))


def delete_range(start: Key, end: Key) -> pb.Mutation:
    """Deletes the keys in [start, end). The commit fails if a shard has more than 10,000 of them."""
    start, end = to_key(start, "start") or b"\0", to_key(end, "end")
    if start >= end:
        raise InvalidArgument("the end of a range to delete must be greater than its start")
    return pb.Mutation(delete_range=pb.DeleteRange(start=start, end=end))


def delete_prefix(prefix: Key) -> pb.Mutation:
    """Like `delete_range`, for the keys with a nonempty prefix."""
    start, end = prefix_range(prefix)
    if not start or not end:
        raise InvalidArgument("the prefix to delete must not be empty or consist only of 0xff bytes; use delete_range")
    return delete_range(start, end)


def _bounds(min: int | None, max: int | None) -> tuple[pb.MergeBound | None, pb.MergeBound | None]:
    low, high = (None if bound is None else pb.MergeBound(value=_int64(bound, "bound")) for bound in (min, max))
    if min is not None and max is not None and min > max:
        raise InvalidArgument(f"min ({min}) is greater than max ({max})")
    return low, high


def increment(key: Key, amount: int, ttl: Duration | None, min: int | None, max: int | None) -> pb.Mutation:
    low, high = _bounds(min, max)
    return pb.Mutation(increment=pb.Increment(key=to_key(key), amount=_int64(amount, "amount"), min=low, max=high, ttl_ms=to_optional_ttl_ms(ttl)))


def add(key: Key, amount: int, *, ttl: Duration | None = None, min: int | None = None, max: int | None = None) -> pb.Mutation:
    """Increments a counter. Concurrent increments do not conflict. The commit fails if a bound would be exceeded.

    `ttl` counts from the increment that creates the counter. The keyspace's default TTL never applies to counters.
    """
    if to_optional_ttl_ms(ttl):
        return increment(key, amount, ttl, min, max)
    low, high = _bounds(min, max)
    return pb.Mutation(merge=pb.Merge(key=to_key(key), type=pb.MERGE_TYPE_COUNTER, amount=_int64(amount, "amount"), min=low, max=high))


def set_counter(key: Key, value: int) -> pb.Mutation:
    """Replaces any value with a counter that does not expire."""
    return pb.Mutation(assign=pb.Assign(key=to_key(key), type=pb.MERGE_TYPE_COUNTER, value=b"%d" % _int64(value, "value")))


def add_element(key: Key, element: Data) -> pb.Mutation:
    """Adds an element to a set. A commit can change one element of each set. `elements` decodes the value."""
    return pb.Mutation(merge=pb.Merge(key=to_key(key), type=pb.MERGE_TYPE_SET, element=to_bytes(element, "element")))


def remove_element(key: Key, element: Data) -> pb.Mutation:
    """Removes an element from a set. A commit can change one element of each set."""
    return pb.Mutation(merge=pb.Merge(key=to_key(key), type=pb.MERGE_TYPE_SET, element=to_bytes(element, "element"), remove=True))


def emit(topic: str, key: Key, payload: Data = b"", *, headers: Mapping[str, str] | None = None, not_before: Instant | None = None) -> pb.Mutation:
    """Adds an outbox message to a topic. Delivery is ordered per key. `not_before` delays this message, and later ones with its key."""
    if headers is not None and not (isinstance(headers, Mapping) and all(isinstance(text, (str, bytes)) for text in (*headers, *headers.values()))):
        raise TypeError("the headers must map strings to strings")
    return pb.Mutation(emit=pb.Effect(topic=expect(topic, str, "the topic"), key=to_key(key), payload=to_bytes(payload, "payload"), headers=headers,
                                      not_before=to_timestamp(not_before, "not_before")))


def consume(effect: Effect) -> pb.Mutation:
    """Removes an outbox message. The commit fails if it is already gone, so its writes apply exactly once."""
    return pb.Mutation(consume=pb.EffectRef(topic=effect.topic, key=effect.key, position=effect.position))


def exists(key: Key) -> pb.Condition:
    """Holds if the key exists."""
    return pb.Condition(key=to_key(key), exists=True)


def absent(key: Key) -> pb.Condition:
    """Holds if the key does not exist."""
    return pb.Condition(key=to_key(key), absent=True)


def equals(key: Key, value: Data) -> pb.Condition:
    """Holds if the key exists and has this value."""
    return pb.Condition(key=to_key(key), value_equals=to_bytes(value, "value"))


def version_equals(key: Key, version: int) -> pb.Condition:
    """Holds if the key is unchanged since it was read with this `Row.version`. For a missing key, use `absent`."""
    return pb.Condition(key=to_key(key), version_equals=to_timestamp(expect(version, int, "the version"), "version"))


def to_conditions(when: Iterable[pb.Condition] | None) -> list[pb.Condition]:
    if isinstance(when, (pb.Condition, str, bytes, bool)):
        raise TypeError(f"when must be a list of conditions, not {type(when).__name__}")
    return [expect(condition, pb.Condition, "each item of when") for condition in when or ()]
