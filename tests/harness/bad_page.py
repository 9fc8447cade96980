# SPDX-License-Identifier: Apache-2.0
"""Temporary I/O errors: a library that, preloaded into a node, fails every pread of certain bytes."""
import contextlib
import os
import pathlib
import subprocess
from collections.abc import Iterator

from cluster import Node

PAGE_SIZE = 4096
SOURCE = r"""
#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

ssize_t pread(int fd, void *out, size_t size, off_t offset) {
    char text[96] = "";
    unsigned long inode = 0;
    long start = 0, end = 0;
    struct stat info;
    if (readlink(CONTROL, text, sizeof(text) - 1) > 0 && sscanf(text, "%lu %ld %ld", &inode, &start, &end) == 3 &&
        fstat(fd, &info) == 0 && info.st_ino == inode && offset < end && offset + (off_t)size > start) {
        errno = EIO;
        return -1;
    }
    return syscall(SYS_pread64, fd, out, size, offset);
}

ssize_t pread64(int fd, void *out, size_t size, off_t offset) __attribute__((alias("pread")));
"""


class BadPages:
    """Takes effect at the node's next start."""

    def __init__(self, node: Node) -> None:
        self.control = pathlib.Path(f"{node.data}.bad_pages")
        library = f"{self.control}.so"
        subprocess.run([os.environ.get("CC", "gcc"), f'-DCONTROL="{self.control}"', "-shared", "-fPIC", "-o", library, "-x", "c", "-"],
                       input=SOURCE, text=True, check=True)
        node.environment = {"LD_PRELOAD": library}

    @contextlib.contextmanager
    def at(self, path: pathlib.Path, offset: int, count: int = 1) -> Iterator[None]:
        """Makes `count` pages unreadable, starting with the one that contains the offset."""
        start = offset - offset % PAGE_SIZE
        self.control.symlink_to(f"{path.stat().st_ino} {start} {start + count * PAGE_SIZE}")
        try:
            yield
        finally:
            self.control.unlink()
