# SPDX-License-Identifier: Apache-2.0
"""The input of the bulk jobs: a CSV file of unsorted rows, and the checks of what became of them."""
import base64
import contextlib
import pathlib
import random
import tempfile
import zlib
from collections.abc import Iterator

from goals.commands import TIMEOUT_S, cli, expect
from peers import Ours

VALUE_SIZE = 200
MIDDLE = "k8"  # about half of the keys are below it
SCATTER = 0x9E3779B97F4A7C15  # odd, so its multiples are distinct modulo 2**64


class Rows:
    def __init__(self, path: pathlib.Path, count: int) -> None:
        self.path, self.count = path, count
        self.checksum = self.below_middle = 0
        values = random.Random(1)
        with path.open("wb") as file:
            file.write(b"key,value\n")
            for number in range(count):
                line = b"k%016x,v%s" % (number * SCATTER % 2**64, base64.b64encode(values.randbytes(VALUE_SIZE * 3 // 4))[1:])
                self.checksum += zlib.crc32(line)
                self.below_middle += line < MIDDLE.encode()
                file.write(line + b"\n")

    def check_export(self, path: pathlib.Path) -> None:
        """Ignores the header, and empty columns after the value."""
        with path.open("rb") as file:
            file.readline()
            expect(f"checksum of {path}", sum(zlib.crc32(line.rstrip(b",\r\n")) for line in file), self.checksum)


@contextlib.contextmanager
def generated(count: int) -> Iterator[Rows]:
    with tempfile.NamedTemporaryFile(prefix="lightcone-rows-", suffix=".csv") as file:
        path = pathlib.Path(file.name)
        path.chmod(0o644)  # psql may run as another user
        yield Rows(path, count)


def count_rows(peer: Ours, keyspace: str) -> int:
    return int(cli(peer, "kv", "count", keyspace, f"--timeout={TIMEOUT_S}s"))
