# SPDX-License-Identifier: Apache-2.0
"""Reads /proc, where a process or thread can exit between any two system calls."""
import pathlib


def read(path: pathlib.Path) -> str:
    """Returns "" if the process or thread has exited."""
    try:
        return path.read_text()
    except (FileNotFoundError, ProcessLookupError):
        return ""


def is_running(pid: int | str) -> bool:
    """A zombie does not count."""
    stat = read(pathlib.Path(f"/proc/{pid}/stat"))
    return stat != "" and stat.rpartition(")")[2].split()[0] not in "ZX"


def threads(pid: int, name: str) -> list[pathlib.Path]:
    """Returns the directories of the threads with that name."""
    return [task for task in pathlib.Path(f"/proc/{pid}/task").iterdir() if read(task / "comm") == name + "\n"]


def children(pid: int) -> list[str]:
    return [child for task in pathlib.Path(f"/proc/{pid}/task").iterdir() for child in read(task / "children").split()]
