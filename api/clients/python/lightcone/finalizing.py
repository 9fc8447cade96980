# SPDX-License-Identifier: Apache-2.0
"""Keeps protobuf usable in finalizers that run at exit.

From Python 3.13 on, protobuf's upb backend leaves freed objects in its cache while the interpreter is finalizing, and later returns them as
fields. So from then on, no message or field of this package is freed.
"""
import atexit
import ctypes
import sys
from collections.abc import Iterable
from typing import Any

_kinds: list[Any] = []


def protect(kinds: Iterable[Any]) -> None:
    """Takes message classes."""
    if sys.version_info >= (3, 13):
        _kinds.extend(kind for kind in kinds if "_upb" in type(kind).__module__)


def _patch(kind: Any, kept: list[object]) -> None:
    """The new methods use no globals, which may be gone when they run."""
    create, look_up, is_finalizing = kind.__init__, kind.__getattribute__, sys.is_finalizing

    def keep(value: object) -> object:
        if is_finalizing():
            kept.append(value)
        return value

    def init(self: object, **fields: object) -> None:
        for name in fields:  # The constructor would create temporary objects for them.
            keep(look_up(self, name))
        create(self, **fields)
    kind.__init__, kind.__del__, kind.__getattribute__ = init, keep, lambda self, name: keep(look_up(self, name))


@atexit.register
def _patch_all() -> None:
    kept: list[object] = []
    for kind in _kinds:
        ctypes.pythonapi.Py_IncRef(ctypes.py_object(kept))
        _patch(kind, kept)
