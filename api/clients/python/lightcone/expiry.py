# SPDX-License-Identifier: Apache-2.0
"""Conversions for TTLs, expiry times and timestamps."""
import datetime
import math

from .errors import InvalidArgument

Duration = float | datetime.timedelta  # A number is seconds.
End = int | datetime.datetime  # A number is a cluster timestamp.

_EPOCH = datetime.datetime.fromtimestamp(0, datetime.timezone.utc)
_MICROSECOND = datetime.timedelta(microseconds=1)
_TTL_DAYS_MAX = 3660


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


def to_end(end: End) -> int:
    if isinstance(end, datetime.datetime):
        end = max(1, (end.astimezone() - _EPOCH) // _MICROSECOND << 12)  # 0 would mean never.
    elif isinstance(end, bool) or not isinstance(end, int):
        raise TypeError(f"expires_at must be a timestamp or a datetime, not {type(end).__name__}")
    if not 0 <= end < 2**64:
        raise InvalidArgument("expires_at is outside the range of timestamps")
    return end


def time_of(timestamp: int) -> datetime.datetime | None:
    """Converts a timestamp to a UTC datetime. Returns None for 0 (no expiry)."""
    return _EPOCH + (timestamp >> 12) * _MICROSECOND if timestamp else None
