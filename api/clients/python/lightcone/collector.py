# SPDX-License-Identifier: Apache-2.0
"""Tells whether the garbage collector is running. It runs finalizers on any thread, including those that send and receive for others."""
import collections
import gc
from typing import Any

_RUNNING = collections.OrderedDict(stop=None, start=None)
_phases: Any = collections.OrderedDict(start=None, stop=None)  # the latest one last
gc.callbacks.append(_phases.move_to_end)  # Python code in a callback would swallow KeyboardInterrupt.


def is_running() -> bool:
    return bool(_phases == _RUNNING)
