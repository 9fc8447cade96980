# SPDX-License-Identifier: Apache-2.0
"""Searches files for bytes, also in compressed table blocks, across log sectors, and as hex or base64.

It parses table files itself, because RocksDB would hide removed records and files that are no longer in the store.
"""
import base64
import ctypes
import pathlib
import time
from collections.abc import Iterator

TABLE_MAGIC = (0x88E241B785F4CFF7).to_bytes(8, "little")
ENCRYPTION_MAGIC = b"lightcone e1"
FOOTER_SIZE = 53
SECTOR_SIZE, PAYLOAD_SIZE = 512, 496
UNCOMPRESSED, SNAPPY, LZ4 = 0, 1, 4


def varints(data: bytes, at: int, count: int) -> list[int]:
    """Returns the numbers, followed by the offset after them."""
    numbers = []
    for _ in range(count):
        end = next(i for i in range(at, at + 10) if data[i] < 128) + 1
        numbers.append(sum((byte & 127) << 7 * i for i, byte in enumerate(data[at:end])))
        at = end
    return [*numbers, at]


def read_block(table: bytes, offset: int, size: int) -> bytes:
    """Returns a block's entries, without its restart points."""
    block, compression = table[offset:offset + size], table[offset + size]
    if compression != UNCOMPRESSED:
        length, at = varints(block, 0, 1)
        out = ctypes.create_string_buffer(length)
        if compression == LZ4:
            assert ctypes.CDLL("liblz4.so.1").LZ4_decompress_safe(block[at:], out, size - at, length) == length
        else:
            assert compression == SNAPPY, compression
            assert ctypes.CDLL("libsnappy.so.1").snappy_uncompress(block, ctypes.c_size_t(size), out, ctypes.byref(ctypes.c_size_t(length))) == 0
        block = out.raw
    return block[:-4 * (int.from_bytes(block[-4:], "little") + 1)]


def entries(table: bytes, block: bytes, index_levels: int) -> Iterator[bytes]:
    """Yields the whole keys and values of a block and of all blocks below it."""
    at, key = 0, b""
    while at < len(block):
        if index_levels > 0:
            shared, length, at = varints(block, at, 2)
            assert shared == 0
            yield block[at:at + length]
            offset, size, at = varints(block, at + length, 2)
            yield from entries(table, read_block(table, offset, size), index_levels - 1)
        else:
            shared, length, size, at = varints(block, at, 3)
            key = key[:shared] + block[at:at + length]
            at += length + size
            yield key + block[at - size:at]


def is_encrypted(table: pathlib.Path, data: bytes) -> bool:
    """A table that a crash has cut off before its header counts too, if its store is encrypted."""
    return data.startswith(ENCRYPTION_MAGIC) or (len(data) < len(ENCRYPTION_MAGIC) and
                                                 table.with_name("CURRENT").read_bytes().startswith(ENCRYPTION_MAGIC))


def contents(path: pathlib.Path) -> bytes:
    """Returns the file, followed by its decoded form."""
    data = path.read_bytes()
    if path.suffix == ".seg":
        return data + b"".join(data[at:at + PAYLOAD_SIZE] for at in range(0, len(data), SECTOR_SIZE))
    if path.suffix != ".sst" or is_encrypted(path, data):
        return data
    if not data.endswith(TABLE_MAGIC):
        raise EOFError(path)
    _, _, offset, size, _ = varints(data, len(data) - FOOTER_SIZE + 1, 4)
    return data + b"".join(entries(data, read_block(data, offset, size), 2))


def spellings(needle: bytes) -> list[bytes]:
    aligned = [needle[skip:len(needle) - (len(needle) - skip) % 3] for skip in range(3)]
    return [needle, needle.hex().encode(), needle.hex().upper().encode(), *map(base64.b64encode, aligned)]


def files_with(directory: pathlib.Path, *needles: str) -> list[pathlib.Path]:
    """Starts over if a file is being written or replaced, since the bytes may have moved to one that it has not listed."""
    wanted = [spelling for needle in needles for spelling in spellings(needle.encode())]

    def matches(path: pathlib.Path) -> bool:
        data = contents(path)
        return any(spelling in data for spelling in wanted)
    for _ in range(100):
        try:
            return [path for path in sorted(directory.rglob("*")) if not path.is_dir() and matches(path)]
        except (FileNotFoundError, EOFError):
            time.sleep(0.1)
    raise AssertionError(f"the files in {directory} keep changing, or a table file is incomplete")
