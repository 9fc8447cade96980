# SPDX-License-Identifier: Apache-2.0
"""Returns whether this thread is collecting garbage. Finalizers run on any thread, including those that send and receive for others."""
import collections
import functools
import gc
import threading
from typing import Any

_RUNNING = collections.OrderedDict(stop=None, start=None)
_phases: Any = collections.OrderedDict(start=None, stop=None)  # the latest one last
_details: dict[str, object] = {}  # by phase; each collection has its own object
_own_details = threading.local()
# Python code in a callback would swallow KeyboardInterrupt.
gc.callbacks.extend([_details.__setitem__, functools.partial(setattr, _own_details), _phases.move_to_end])


def is_running() -> bool:
    return bool(_phases == _RUNNING) and getattr(_own_details, "start", None) is _details["start"]
