# SPDX-License-Identifier: Apache-2.0
"""Fork safety. A child shares gRPC's sockets and poller with its parent, so using gRPC there can hang or crash either process."""
import ctypes
import os
import weakref
from typing import Any, TypeVar

from .errors import FailedPrecondition

T = TypeVar("T")

connected: set[object] = set()  # one token per database that has been used and not closed
is_unsafe = False  # this process was forked while gRPC was in use
_objects: weakref.WeakSet[Any] = weakref.WeakSet()


def protect(grpc_object: T) -> T:
    """Keeps a child from finalizing the object, which would cancel the parent's calls."""
    _objects.add(grpc_object)
    return grpc_object


def check() -> None:
    if is_unsafe:
        raise FailedPrecondition("gRPC cannot be used in a process that was forked while a database was connected: connect only after "
                                 "the fork, close() every blocking database before it, or use the 'spawn' start method")


def _in_child() -> None:
    global is_unsafe
    is_unsafe = is_unsafe or bool(connected)
    if is_unsafe:
        ctypes.pythonapi.Py_IncRef(ctypes.py_object(list(_objects)))  # A global would be finalized at exit.


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_in_child)
