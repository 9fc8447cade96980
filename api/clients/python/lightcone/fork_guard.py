# SPDX-License-Identifier: Apache-2.0
"""Quiesces the client before a fork, if gRPC's own fork handlers could not be turned off.

Those of gRPC's core can deadlock the parent if its threads have work left, even from a finished call. GRPC_ENABLE_FORK_SUPPORT=1 adds Python
handlers, which hang the child if a call is in progress, and can make it exit if a channel is open. This uses an audit hook because an at-fork
hook cannot raise.
"""
import os
import sys
import threading
import time
import weakref
from typing import Protocol

from . import clock, fork
from .errors import FailedPrecondition

_NEVER_MS = 2**31 - 1
_SETTLE = 0.1  # seconds for gRPC's threads to finish connecting or closing a channel
_DRAIN = 1.0  # seconds for calls in progress to finish
_BUSY_MAX = 4.0  # seconds for gRPC's threads to go idle
_PAUSE_MAX = 10.0
_FORK_TIME = 1.0  # The pause then ends by itself, since some forks run no at-fork hooks.
_POLL = 0.005


class Connections(Protocol):
    def disconnect_if_idle(self) -> bool: ...


_databases: list[weakref.ref[Connections]] = []  # Unlike a WeakSet, a list can be copied while other threads change it.
_pauses: dict[int, float] = {}  # deadlines, by forking thread
_changed_at = 0.0
_installed = threading.Lock()  # never released


def register(database: Connections) -> None:
    if not fork.has_core_handlers():
        return
    if weakref.ref(database) not in _databases:
        _databases.append(weakref.ref(database, _databases.remove))
    if _installed.acquire(blocking=False):
        os.register_at_fork(after_in_parent=_resume, after_in_child=_pauses.clear)
        sys.addaudithook(_audit)


def channel_options() -> list[tuple[str, int]]:
    """A failed connection's backoff timer outlives its channel, and deadlocks a fork during which it fires. `nodes` redials by itself.

    With the Python handlers, a fork instead waits for gRPC to shut down, which a pending timer would prevent.
    """
    return [("grpc.initial_reconnect_backoff_ms", _NEVER_MS)] if fork.has_core_handlers() and not fork.has_python_handlers() else []


def wait() -> None:
    """Blocks while another thread is forking."""
    while _pauses and any(thread != threading.get_ident() and clock.now() < deadline for thread, deadline in _pauses.copy().items()):
        time.sleep(_POLL)


def note_channel_change() -> None:
    global _changed_at
    _changed_at = clock.now()


def _resume() -> None:
    _pauses.pop(threading.get_ident(), None)


def _disconnect() -> None:
    deadline = clock.now() + _DRAIN
    while fork.has_used_asyncio() or not all(database.disconnect_if_idle() for ref in _databases.copy() if (database := ref())):
        if fork.has_used_asyncio() or clock.now() >= deadline:
            raise FailedPrecondition("with GRPC_ENABLE_FORK_SUPPORT=1, fork can hang during a call or stream, or after using lightcone.aio: "
                                     "unset the variable, close watches, mirrors and consumers first, or use the 'spawn' start method")
        time.sleep(_POLL)
    fork.wait_for_shutdown()


def _quiesce() -> None:
    _pauses[threading.get_ident()] = clock.now() + _PAUSE_MAX
    try:
        if fork.has_python_handlers():
            _disconnect()
        deadline = clock.now() + _DRAIN
        while clock.now() < min(_changed_at + _SETTLE, deadline):
            time.sleep(_POLL)
        deadline = clock.now() + _BUSY_MAX
        while fork.has_busy_threads() and clock.now() < deadline:
            time.sleep(_POLL)
    except BaseException:
        _resume()
        raise
    _pauses[threading.get_ident()] = clock.now() + _FORK_TIME


def _audit(event: str, _: object) -> None:
    if event not in ("os.fork", "os.forkpty", "subprocess.Popen") or fork.is_unsafe:
        return
    # Without these options, which the event omits, subprocess uses vfork, and that runs no handlers.
    if event == "subprocess.Popen":
        options = sys._getframe(1).f_locals
        if all(options.get(name) is None for name in ("preexec_fn", "uid", "gid", "gids")):
            return
    _quiesce()
