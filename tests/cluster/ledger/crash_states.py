# SPDX-License-Identifier: Apache-2.0
"""Runs a command step by step, and computes what a power cut at each step could leave in a directory.

Only a sync makes anything durable: a file's sync its data, and a directory's sync its entries. A rename is atomic.
"""
import contextlib
import os
import pathlib
import shutil
import socket
import subprocess
from collections.abc import Generator, Iterator
from typing import NamedTuple

Tree = tuple[tuple[str, bytes | None], ...]  # paths and their contents, parents first; None is a directory
Loss = tuple[str, int]  # an inode's "data", the second "half" of its data, or the changes of its "name"


class Image(NamedTuple):
    """Contents by inode."""
    files: dict[int, bytes]
    directories: dict[int, dict[str, int]]


class Step(NamedTuple):
    """The moment before a call."""
    call: str
    inode: int
    path: str
    image: Image


class Disk:
    """Takes what the directory holds at first as durable."""

    def __init__(self, root: pathlib.Path, shim: str) -> None:
        self.root, self.shim = root, shim
        self._paths: dict[int, str] = {}
        self._open = contextlib.ExitStack()
        self._image = Image({}, {})
        self._top = self._scan(root)
        self.initial = self._step("", 0).image

    def close(self) -> None:
        self._open.close()

    def _scan(self, path: pathlib.Path) -> int:
        inode = path.stat().st_ino
        if inode not in self._paths:  # While it is open, no other file gets its inode.
            self._open.callback(os.close, os.open(path, os.O_RDONLY))
        self._paths[inode] = str(path.relative_to(self.root))
        if path.is_dir():
            self._image.directories[inode] = {child.name: self._scan(child) for child in path.iterdir()}
        else:
            self._image.files[inode] = path.read_bytes()
        return inode

    def _step(self, call: str, inode: int) -> Step:
        self._scan(self.root)
        return Step(call, inode, self._paths.get(inode, ""), Image(dict(self._image.files), dict(self._image.directories)))

    def run(self, command: list[str]) -> Generator[Step, None, None]:
        """The command waits while the caller handles a step. Closing the generator kills it."""
        ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        ours.settimeout(120)
        environment = {**os.environ, "LD_PRELOAD": self.shim, "STEP_SHIM_FD": str(theirs.fileno())}
        with ours, subprocess.Popen(command, env=environment, pass_fds=[theirs.fileno()], stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
            theirs.close()
            try:
                while words := ours.recv(64).decode().split():
                    yield self._step(words[0], int(words[1]))
                    ours.send(b".")
                output = process.communicate()
                assert process.returncode == 0 or b"already erased" in output[1], output
            finally:
                process.kill()
        yield self._step("exit", 0)

    def durable(self, steps: list[Step]) -> Image:
        """Returns what is safe after these calls."""
        safe = Image(dict(self.initial.files), dict(self.initial.directories))
        for step in steps:
            synced = {"fsync": {step.inode}, "syncfs": set(self._paths)}.get(step.call, set())
            safe.files.update({inode: data for inode, data in step.image.files.items() if inode in synced})
            safe.directories.update({inode: names for inode, names in step.image.directories.items() if inode in synced})
        return safe

    def _tree(self, now: Image, safe: Image, lost: set[Loss]) -> Tree:
        def walk(directory: int, prefix: str) -> Iterator[tuple[str, bytes | None]]:
            new, old = now.directories[directory], safe.directories.get(directory, {})
            for name in sorted(new | old):
                inode = (old if ("name", (old | new)[name]) in lost else new).get(name, 0)
                if inode in now.directories:
                    yield prefix + name, None
                    yield from walk(inode, f"{prefix}{name}/")
                elif inode:
                    data, synced = now.files[inode], safe.files.get(inode, b"")
                    torn = data[:(len(synced) + len(data)) // 2]
                    yield prefix + name, synced if ("data", inode) in lost else torn if ("half", inode) in lost else data
        return tuple(walk(self._top, ""))

    def crashes(self, now: Image, safe: Image, is_thorough: bool) -> Iterator[tuple[str, Tree]]:
        """Loses all that is unsynced, nothing, or half of all data. If thorough, also each change alone, and all but each change."""
        data = {("data", inode) for inode, contents in now.files.items() if contents != safe.files.get(inode, b"")}
        unsynced = set(data)
        for directory, new in now.directories.items():
            old = safe.directories.get(directory, {})
            unsynced |= {("name", inode) for name, inode in (old | new).items() if old.get(name) != new.get(name)}
        choices: list[tuple[str, set[Loss]]] = [("all", unsynced), ("nothing", set()), ("half of the data", {("half", inode) for _, inode in data})]
        for loss in sorted(unsynced) if is_thorough else ():
            what = f"the {loss[0]} of {self._paths[loss[1]]}"
            choices += [(what, {loss}), (f"all but {what}", unsynced - {loss})]
        for what, lost in choices:
            yield what, self._tree(now, safe, lost)

    def restore(self, tree: Tree) -> None:
        for child in self.root.iterdir():
            shutil.rmtree(child)
        for path, data in tree:
            if data is None:
                (self.root / path).mkdir()
            else:
                (self.root / path).write_bytes(data)
