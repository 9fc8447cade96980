# SPDX-License-Identifier: Apache-2.0
"""Conversions for TTLs, expiry times and timestamps."""
import datetime
import math

from .errors import InvalidArgument

Duration = float | datetime.timedelta  # A number is seconds.
Instant = int | datetime.datetime  # A number is a cluster timestamp.

EPOCH = datetime.datetime.fromtimestamp(0, datetime.timezone.utc)
MICROSECOND = datetime.timedelta(microseconds=1)
_TTL_DAYS_MAX = 3660
_YEAR_2001 = 978307200_000000 << 12  # Unix times are smaller, even in nanoseconds.


def to_seconds(duration: Duration, name: str) -> float:
    if isinstance(duration, datetime.timedelta):
        return duration.total_seconds()
    if isinstance(duration, bool) or not isinstance(duration, (int, float)):
        raise TypeError(f"the {name} must be seconds or a timedelta, not {type(duration).__name__}")
    return duration


def to_ttl_ms(seconds: float) -> int:
    if not 0 < seconds <= _TTL_DAYS_MAX * 86400:
        raise InvalidArgument(f"the ttl must be greater than 0 and at most {_TTL_DAYS_MAX} days, or infinite, not {seconds} s")
    return max(1, math.ceil(round(seconds * 1000, 3)))


def to_optional_ttl_ms(ttl: Duration | None) -> int:
    """Returns 0 for no TTL."""
    return 0 if ttl is None or ttl == math.inf else to_ttl_ms(to_seconds(ttl, "ttl"))


def to_ms(duration: Duration, name: str, low_ms: int, high_ms: int) -> int:
    if not low_ms <= (seconds := to_seconds(duration, name)) * 1000 <= high_ms:
        raise InvalidArgument(f"the {name} must be between {low_ms / 1000:g} and {high_ms // 1000} s, not {seconds}")
    return math.ceil(round(seconds * 1000, 6))


def to_end(end: Instant, name: str = "expires_at") -> int:
    if isinstance(end, datetime.datetime):
        if end.utcoffset() is None:
            raise InvalidArgument(f"{name} is a datetime without a time zone, so it could be local time or UTC; "
                                  "pass one with a zone, such as datetime.now(timezone.utc)")
        end = max(1, (end - EPOCH) // MICROSECOND << 12)  # 0 would mean never.
    elif isinstance(end, bool) or not isinstance(end, int):
        raise TypeError(f"{name} must be a timestamp or a datetime, not {type(end).__name__}")
    if not 0 <= end < 2**64:
        raise InvalidArgument(f"{name} is outside the range of timestamps")
    return end


def to_timestamp(instant: Instant | None, name: str, sentinel_max: int = 0) -> int:
    """Rejects a number that is too small for a timestamp, unless it has a special meaning."""
    timestamp = 0 if instant is None else to_end(instant, name)
    if sentinel_max < timestamp < _YEAR_2001 and not isinstance(instant, datetime.datetime):
        raise InvalidArgument(f"{name}={instant} is before 2001; pass a datetime, or a timestamp: microseconds since 1970, times 4096")
    return timestamp


def time_of(timestamp: int) -> datetime.datetime | None:
    """Converts a timestamp to a UTC datetime. Returns None for 0 (no expiry)."""
    timestamp = to_timestamp(timestamp, "timestamp", sentinel_max=1)
    return EPOCH + (timestamp >> 12) * MICROSECOND if timestamp else None
