# SPDX-License-Identifier: Apache-2.0
"""Immutable records, their JSON encoding, and Ed25519 signatures."""
import dataclasses
import functools
import hashlib
import json
from dataclasses import dataclass, field
from types import UnionType
from typing import Any, ClassVar, TypeVar, get_args, get_origin

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat


@dataclass(frozen=True)
class Record:
    """Anything that nodes send or store. It is encoded as [type name, field, ...]."""
    TYPES: ClassVar[dict[str, type["Record"]]] = {}

    def __init_subclass__(cls) -> None:
        Record.TYPES[cls.__name__] = cls


@dataclass(frozen=True)
class Message(Record):
    """A record with an author."""
    sender: int = field(default=0, kw_only=True)
    signature: str = field(default="", kw_only=True, repr=False)

    @functools.cached_property
    def digest(self) -> str:
        """Covers the type name too, so that a signed PREPARE cannot pass for a COMMIT."""
        return sha256(encode(dataclasses.replace(self, signature="")))


M = TypeVar("M", bound=Message)


def sha256(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


def encode(record: Record) -> str:
    def flatten(item: Record) -> list[object]:
        return [type(item).__name__, *(getattr(item, each.name) for each in dataclasses.fields(item))]
    return json.dumps(record, default=flatten, separators=(",", ":"))


def decode(data: bytes) -> Record:
    """Raises ValueError unless every field has its declared type."""
    try:
        return _parse(json.loads(data), Record)
    except RecursionError:
        raise ValueError("the record is nested too deeply") from None


def _parse(value: Any, expected: Any) -> Any:
    if get_origin(expected) is UnionType:  # X | None
        return None if value is None else _parse(value, get_args(expected)[0])
    if expected is str and isinstance(value, str):
        return value
    if expected is int and type(value) is int and 0 <= value < 2**63:
        return value
    if get_origin(expected) is tuple and isinstance(value, list):
        return tuple(_parse(item, get_args(expected)[0]) for item in value)
    kind = Record.TYPES.get(str(value[0])) if value and isinstance(value, list) else None
    if kind and issubclass(kind, expected):
        fields = zip(dataclasses.fields(kind), value[1:], strict=True)
        return kind(**{each.name: _parse(item, each.type) for each, item in fields})
    raise ValueError(f"expected {expected.__name__}")


class Identity:
    """A node's ID. Raft and gossip take the sender's word for it."""

    def __init__(self, node: int) -> None:
        self.node = node

    def sign(self, message: M) -> M:
        return dataclasses.replace(message, sender=self.node)


class KeyPair(Identity):
    """A node's ID, and the key that proves it."""

    def __init__(self, node: int, secret: bytes) -> None:
        super().__init__(node)
        self._private = Ed25519PrivateKey.from_private_bytes(secret)
        self.public = self._private.public_key().public_bytes(Encoding.Raw, PublicFormat.Raw).hex()

    def sign(self, message: M) -> M:
        message = super().sign(message)
        return dataclasses.replace(message, signature=self._private.sign(message.digest.encode()).hex())


def is_signed_by(public: str, message: Message) -> bool:
    return len(message.signature) == 128 and _verify(public, message.signature, message.digest)


@functools.lru_cache(maxsize=8192)  # Certificates repeat the same votes many times.
def _verify(public: str, signature: str, digest: str) -> bool:
    try:
        Ed25519PublicKey.from_public_bytes(bytes.fromhex(public)).verify(bytes.fromhex(signature), digest.encode())
    except (InvalidSignature, ValueError):
        return False
    return True
