# SPDX-License-Identifier: Apache-2.0
"""Slow disks, emulated by preloading slow_disk.c: as a fault of one store, or as the disk of a benchmark."""
import functools
import os
import pathlib
import re
import subprocess
import sys
import tempfile

TRAP = {"SLOW_DISK_TRAP": "1"}  # for the environment of a program that bypasses the C library


def slow_sync_library(folder: str | pathlib.Path, store: str = "log") -> str:
    """Returns the value for LD_PRELOAD that delays each sync of a node's `log` or `data` store by the milliseconds in DATA_DIR.sync_ms.

    Emptying that file releases a sync that is waiting.
    """
    library = os.path.join(folder, "slow_disk.so")
    subprocess.run([os.environ.get("CC", "gcc"), "-D_GNU_SOURCE", f'-DSTORE="/{store}/"', "-shared", "-fPIC", "-pthread", "-o", library,
                    str(pathlib.Path(__file__).with_name("slow_disk.c")), "-ldl"], check=True)
    return library


class SlowDisk:
    """A disk on which every sync, and every random read of a table, takes a fixed time. Servers that share it do not delay each other."""

    def __init__(self, sync_ms: int = 0, read_ms: int = 0) -> None:
        self.folder = tempfile.TemporaryDirectory(prefix="lightcone-disk-")
        os.chmod(self.folder.name, 0o755)  # PostgreSQL runs as another user.
        self.library = slow_sync_library(self.folder.name)
        self.control = pathlib.Path(self.folder.name, "disk")
        self.set(sync_ms, read_ms)

    def set(self, sync_ms: int, read_ms: int) -> None:
        """Takes effect at once."""
        self.control.with_suffix(".sync_ms").write_text(str(sync_ms))
        self.control.with_suffix(".read_ms").write_text(str(read_ms))

    def preload(self, environment: dict[str, str]) -> dict[str, str]:
        """Returns the environment with this disk behind any other preloaded library."""
        return {**environment, "SLOW_DISK_CONTROL": str(self.control), "LD_PRELOAD": f"{environment.get('LD_PRELOAD', '')} {self.library}"}


@functools.cache
def default_disk() -> SlowDisk | None:
    """Returns the disk that SLOW_DISK=SYNC_MS[,READ_MS] selects for all servers."""
    if not (text := os.environ.get("SLOW_DISK")):
        return None
    if not (match := re.fullmatch(r"(\d+)(?:,(\d+))?", text)):
        raise SystemExit(f"SLOW_DISK: expected SYNC_MS or SYNC_MS,READ_MS, but got {text!r}")
    sync_ms, read_ms = map(int, match.groups("0"))
    print(f"emulating disks with syncs of {sync_ms} ms and reads of {read_ms} ms", file=sys.stderr)
    return SlowDisk(sync_ms, read_ms)
