# SPDX-License-Identifier: Apache-2.0
"""The real time. An application's tests may replace `time.time` and `time.monotonic`, as freezegun does."""
import functools
import time
import types

now = functools.partial(time.clock_gettime, time.CLOCK_MONOTONIC) if hasattr(time, "clock_gettime") else functools.partial(time.monotonic)


def is_mocked() -> bool:
    """Returns whether the event loop's timers follow a mocked clock."""
    return not isinstance(time.monotonic, types.BuiltinFunctionType)


def for_grpc(timeout: float | None) -> float | None:
    """gRPC adds a timeout to `time.time()`, but compares the sum with the real clock."""
    if timeout is None or isinstance(time.time, types.BuiltinFunctionType) or not hasattr(time, "clock_gettime"):
        return timeout
    return timeout + time.clock_gettime(time.CLOCK_REALTIME) - time.time()
