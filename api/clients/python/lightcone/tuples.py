# SPDX-License-Identifier: Apache-2.0
"""Order-preserving tuple keys, in the encoding of FoundationDB's tuple layer."""
import io
import struct
import uuid
from typing import Any

from .errors import InvalidArgument

_NULL, _BYTES, _STRING, _NESTED = 0x00, 0x01, 0x02, 0x05
_LONG_NEGATIVE, _ZERO, _LONG_POSITIVE = 0x0b, 0x14, 0x1d
_FLOAT, _DOUBLE, _FALSE, _TRUE, _UUID = 0x20, 0x21, 0x26, 0x27, 0x30


class Packed(bytes):
    """The result of `pack`. As a prefix, it matches only whole elements."""


def _invert(data: bytes) -> bytes:
    return bytes(byte ^ 0xff for byte in data)


def _flip_sign(data: bytes) -> bytes:
    return bytes([data[0] ^ 0x80]) + data[1:]


def _encode_int(number: int) -> bytes:
    size = (number.bit_length() + 7) // 8
    if size > 255:
        raise InvalidArgument(f"an integer in a tuple has {size} bytes; the limit is 255")
    body = (bytes([size]) if size > 8 else b"") + abs(number).to_bytes(size, "big")
    return bytes([_ZERO + min(size, 9)]) + body if number >= 0 else bytes([_ZERO - min(size, 9)]) + _invert(body)


def _encode(item: object) -> bytes:
    if item is None:
        return bytes([_NULL])
    if isinstance(item, bool):
        return bytes([_TRUE if item else _FALSE])
    if isinstance(item, int):
        return _encode_int(item)
    if isinstance(item, (str, bytes, bytearray, memoryview)):
        code, data = (_STRING, item.encode()) if isinstance(item, str) else (_BYTES, bytes(item))
        return bytes([code]) + data.replace(b"\0", b"\0\xff") + b"\0"
    if isinstance(item, float):
        data = struct.pack(">d", item)
        return bytes([_DOUBLE]) + (_invert(data) if data[0] & 0x80 else _flip_sign(data))
    if isinstance(item, uuid.UUID):
        return bytes([_UUID]) + item.bytes
    if isinstance(item, (tuple, list)):
        return bytes([_NESTED]) + b"".join(b"\0\xff" if inner is None else _encode(inner) for inner in item) + b"\0"
    raise TypeError(f"a tuple element must be None, bytes, str, int, float, bool, UUID or a tuple, not {type(item).__name__}")


def pack(items: tuple[Any, ...] | list[Any]) -> bytes:
    """Encodes a tuple as a key. Keys sort element by element: first by type, then by value."""
    if not isinstance(items, (tuple, list)):
        raise TypeError(f"pack expects a tuple, not {type(items).__name__}")
    return Packed(b"".join(map(_encode, items)))


class _Decoder(io.BytesIO):
    def _take(self, size: int) -> bytes:
        if len(data := self.read(size)) < size:
            raise ValueError("it is truncated")
        return data

    def _until_terminator(self) -> int | None:
        """Returns the next byte of a string or nested tuple, or None at its end."""
        if byte := self._take(1)[0]:
            return byte
        if (following := self.read(1)) == b"\xff":
            return 0
        self.seek(-len(following), io.SEEK_CUR)
        return None

    def _integer(self, code: int) -> int:
        size = abs(code - _ZERO)
        if size > 8:
            size = self._take(1)[0] ^ (0xff if code < _ZERO else 0)
        data = self._take(size)
        return -int.from_bytes(_invert(data), "big") if code < _ZERO else int.from_bytes(data, "big")

    def element(self, code: int) -> object:
        if code in (_NULL, _FALSE, _TRUE):
            return None if code == _NULL else code == _TRUE
        if code in (_BYTES, _STRING):
            data = bytes(iter(self._until_terminator, None))
            return data.decode() if code == _STRING else data
        if code == _NESTED:
            return tuple([self.element(inner) for inner in iter(self._until_terminator, None)])
        if _LONG_NEGATIVE <= code <= _LONG_POSITIVE:
            return self._integer(code)
        if code in (_FLOAT, _DOUBLE):
            layout = ">f" if code == _FLOAT else ">d"
            data = self._take(struct.calcsize(layout))
            return struct.unpack(layout, _flip_sign(data) if data[0] & 0x80 else _invert(data))[0]
        if code == _UUID:
            return uuid.UUID(bytes=self._take(16))
        raise ValueError(f"unsupported type code 0x{code:02x} at offset {self.tell() - 1}")


def unpack(key: bytes | bytearray | memoryview) -> tuple[Any, ...]:
    """Decodes a key that was made by `pack`."""
    if not isinstance(key, (bytes, bytearray, memoryview)):
        raise TypeError(f"unpack expects bytes, not {type(key).__name__}")
    decoder = _Decoder(key)
    try:
        return tuple(decoder.element(code[0]) for code in iter(lambda: decoder.read(1), b""))
    except (ValueError, RecursionError) as error:
        raise InvalidArgument(f"the key is not a packed tuple: {error}") from None
