# SPDX-License-Identifier: Apache-2.0
"""Kills everything that a test started, when the test ends or its launcher is killed.

Nodes run in sessions of their own and `dev up` daemonizes them, so a signal to a process group misses them. The supervisor is a subreaper instead:
every orphan becomes its child. It runs in its own session to survive a SIGKILL to the launcher's group, which it notices by a pipe that closes.
"""
import contextlib
import ctypes
import os
import pathlib
import select
import signal
import sys
import time

PR_SET_CHILD_SUBREAPER = 36
GRACE_S = 5  # for an interrupted test to remove its mounts and network namespaces


def exit_code(status: int) -> int:
    code = os.waitstatus_to_exitcode(status)
    return code if code >= 0 else 128 - code


def become_subreaper() -> None:
    if ctypes.CDLL(None, use_errno=True).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) != 0:
        raise OSError(ctypes.get_errno(), "cannot become a subreaper")


def detach() -> int:
    """Forks, and returns only in the child, with a descriptor that becomes readable when the parent is signalled or dies."""
    lifeline, held = os.pipe()
    become_subreaper()
    child = os.fork()
    if child:
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            signal.signal(number, lambda *_: os.write(held, b"x"))
        status = os.waitpid(child, 0)[1]
        kill_descendants()  # in case the supervisor itself was killed
        sys.exit(exit_code(status))
    os.close(held)
    os.setsid()
    become_subreaper()
    return lifeline


def children() -> list[int]:
    found = []
    for name in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            if int(pathlib.Path("/proc", name, "stat").read_bytes().rpartition(b")")[2].split()[1]) == os.getpid():
                found.append(int(name))
    return found


def kill_descendants() -> None:
    """Kills one generation at a time. A child's id cannot be reused until it is reaped here, so no other process is hit."""
    while generation := children():
        for child in generation:
            os.kill(child, signal.SIGKILL)
        os.wait()


def reap(test: int) -> int | None:
    """Reaps the children that have exited. Returns the test's exit code if it is one of them."""
    while (ended := os.waitpid(-1, os.WNOHANG))[0]:
        if ended[0] == test:
            return exit_code(ended[1])
    return None


def supervise(command: list[str], environment: dict[str, str], lifeline: int) -> int:
    """Runs a command, and returns its exit code once all its descendants are gone."""
    # Ignored signals are inherited, from `nohup` or a background job for example, and tests send these.
    defaults = (signal.SIGINT, signal.SIGQUIT, signal.SIGHUP, signal.SIGPIPE, signal.SIGXFSZ)
    test = os.posix_spawnp(command[0], command, environment, setpgroup=0, setsigdef=defaults)
    try:
        while not select.select([lifeline], [], [], 0.05)[0]:
            if (code := reap(test)) is not None:
                return code
        os.kill(test, signal.SIGINT)
        end = time.monotonic() + GRACE_S
        while reap(test) is None and time.monotonic() < end:
            time.sleep(0.05)
        return 128 + signal.SIGTERM
    finally:
        kill_descendants()
