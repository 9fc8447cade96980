# SPDX-License-Identifier: Apache-2.0
"""Fork safety. A child shares gRPC's sockets and poller with its parent, so using gRPC there can hang or crash either process."""
import contextlib
import ctypes
import os
import pathlib
import threading
import time
import weakref
from typing import Any, TypeVar

import grpc

from . import clock
from .errors import FailedPrecondition

T = TypeVar("T")

_GRPC_THREADS = ("grpc", "event_engine", "lifeguard", "default-execut", "resolver-execut")
_SHUTDOWN_WAIT = 3.0
_NEW_THREAD_TICKS = 2  # of CPU time, by which a thread of gRPC has named itself
_FORK_SUPPORT = "GRPC_ENABLE_FORK_SUPPORT"

connected: set[object] = set()  # one token per database that has been used and not closed
is_unsafe = False  # this process was forked while gRPC was in use
_objects: weakref.WeakSet[Any] = weakref.WeakSet()
_may_be_running = False  # gRPC was used, and has not been seen to shut down
_wait = 0.0  # seconds that the next fork waits for that


def protect(grpc_object: T) -> T:
    """Keeps a child from finalizing the object, which would cancel the parent's calls."""
    global _may_be_running, _wait
    _may_be_running, _wait = True, _SHUTDOWN_WAIT
    _objects.add(grpc_object)
    return grpc_object


def check() -> None:
    if is_unsafe:
        raise FailedPrecondition("gRPC cannot be used in a process that was forked while a database was connected: connect only after "
                                 "the fork, close() every blocking database before it, or use the 'spawn' start method")


def _has_shut_down() -> bool:
    """gRPC has no API for this, so look for its threads. Without /proc, the answer is no."""
    with contextlib.suppress(OSError):
        return not any((task / "comm").read_text(errors="replace").startswith(_GRPC_THREADS) for task in pathlib.Path("/proc/self/task").iterdir())
    return False


def has_busy_threads() -> bool:
    """Returns whether one of gRPC's threads is running or waiting for a CPU. Until it first runs, a thread has the name of its creator."""
    python_threads = {threading.get_native_id(), *(thread.native_id for thread in threading.enumerate())}
    with contextlib.suppress(OSError):
        for task in pathlib.Path("/proc/self/task").iterdir():
            with contextlib.suppress(OSError):  # It has exited.
                name, _, fields = (task / "stat").read_text(errors="replace").partition("(")[2].rpartition(") ")
                is_new = sum(map(int, fields.split()[11:13])) < _NEW_THREAD_TICKS  # utime and stime
                if fields.startswith(("R", "D")) and int(task.name) not in python_threads and (is_new or name.startswith(_GRPC_THREADS)):
                    return True
    return False


def _disable_grpc_handlers() -> bool:
    """gRPC's fork handler blocks gRPC's threads and then joins them, which can deadlock the parent. Returns False if it is too late.

    gRPC reads the variable when it starts, not when it is imported. Bypassing os.environ leaves the application free to set it.
    """
    if _FORK_SUPPORT in os.environ:
        return True
    os.putenv(_FORK_SUPPORT, "0")
    return _has_shut_down() or not os.path.exists("/proc/self/task")


def has_python_handlers() -> bool:
    return os.environ.get(_FORK_SUPPORT, "").lower() in ("1", "t", "true", "y", "yes")


def has_core_handlers() -> bool:
    return hasattr(os, "register_at_fork") and (not _was_in_time or has_python_handlers())


def keep_running() -> Any:
    """Returns an idle channel that keeps gRPC running until it is closed, or None if a fork has to wait for gRPC to shut down.

    gRPC 1.51 aborts if it shuts down during a fork, even with its handlers turned off. A database has no other channel between two attempts.
    """
    return None if has_python_handlers() else protect(grpc.insecure_channel("ipv4:127.0.0.1:0", [("grpc.enable_http_proxy", 0)]))


def has_used_asyncio() -> bool:
    return grpc.aio in connected


def wait_for_shutdown() -> None:
    """gRPC shuts down in the background after its last channel closes. A child that is forked before then hangs."""
    global _may_be_running, _wait
    deadline, _wait = clock.now() + _wait, 0
    while _may_be_running:
        _may_be_running = not _has_shut_down()
        if clock.now() >= deadline:
            return
        time.sleep(0.01)


def _before_fork() -> None:
    if not connected and not is_unsafe:
        wait_for_shutdown()


def _in_child() -> None:
    global is_unsafe
    is_unsafe = is_unsafe or _may_be_running or bool(connected)
    if is_unsafe:
        ctypes.pythonapi.Py_IncRef(ctypes.py_object(list(_objects)))  # A global would be finalized at exit.


if hasattr(os, "register_at_fork"):
    _was_in_time = _disable_grpc_handlers()
    os.register_at_fork(before=_before_fork, after_in_child=_in_child)
