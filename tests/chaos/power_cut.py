# SPDX-License-Identifier: Apache-2.0
"""Turns kills into power cuts, which lose some or all of a node's unsynced writes.

Sectors are atomic. Creations, renames and deletions are not undone; the simulator's disk does that.
"""
import pathlib
import random
import struct
import tempfile
from collections.abc import Iterator

from cluster import Cluster
from nemeses import HERE, build_shim

SECTOR = 512
HEADER = struct.Struct("=QQQ")


def _records(journal: bytes) -> Iterator[tuple[int, int, bytes]]:
    """Yields the file size, offset and old bytes of each write. An incomplete record's write has not begun."""
    at = 0
    while at + HEADER.size <= len(journal):
        size, offset, count = HEADER.unpack_from(journal, at)
        at += HEADER.size + count
        if at <= len(journal):
            yield size, offset, journal[at - count:at]


class PageCache:
    """The unsynced writes below one directory, as power_shim.c records them."""

    def __init__(self, data: pathlib.Path, library: str, chance: random.Random) -> None:
        self.data, self.library, self.chance = data, library, chance
        self.journals = tempfile.TemporaryDirectory(prefix="lightcone-unsynced-")

    def begin(self, environment: dict[str, str]) -> dict[str, str]:
        """Takes all earlier writes as durable, and returns the environment for a new process."""
        for journal in pathlib.Path(self.journals.name).iterdir():
            journal.unlink()
        return {**environment, "POWER_SHIM_DATA": f"{self.data.resolve()}/", "POWER_SHIM_JOURNALS": self.journals.name,
                "LD_PRELOAD": f"{self.library} {environment.get('LD_PRELOAD', '')}"}

    def lose(self) -> None:
        """Call it once the process has exited."""
        for path in sorted(self.data.rglob("*")):
            journal = pathlib.Path(self.journals.name, str(path.stat().st_ino))
            if path.is_file() and journal.exists():
                self._undo(path, list(_records(journal.read_bytes())))
                journal.unlink()

    def _undo(self, path: pathlib.Path, records: list[tuple[int, int, bytes]]) -> None:
        loses_all = self.chance.random() < 0.5
        size = path.stat().st_size
        synced_size = min([size] + [before for before, _, _ in records])
        lost: dict[int, bool] = {}
        with path.open("r+b") as file:
            for _, offset, old in reversed(records):
                for start in range(offset - offset % SECTOR, offset + len(old), SECTOR):
                    if lost.setdefault(start, loses_all or self.chance.random() < 0.5):
                        file.seek(max(start, offset))
                        file.write(old[max(start - offset, 0):start + SECTOR - offset])
            file.truncate(synced_size if loses_all else self.chance.randint(synced_size, size))


def arm(cluster: Cluster, seed: int) -> None:
    """Call it before the nodes start."""
    library = build_shim(cluster.directory.name, HERE / "power_shim.c")
    for node in cluster.nodes:
        node.page_cache = PageCache(node.data, library, random.Random(f"{seed} {node.number}"))
