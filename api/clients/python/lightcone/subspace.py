# SPDX-License-Identifier: Apache-2.0
"""Subspaces: the tuple keys that share a prefix."""
from typing import Any, Generic, cast, overload

from . import json_values
from .errors import InvalidArgument
from .tuples import pack, unpack
from .values import Key, T, TypedKey, prefix_range, to_key


class Subspace(Generic[T]):
    """The keys that begin with the given tuple elements. T is the type of their JSON values, which is not checked at run time."""

    def __init__(self, *elements: Any) -> None:
        """Creates the subspace of the keys that begin with these elements."""
        self.prefix = pack(elements)  # for `scan`, `watch`, `clear_prefix` and so on
        self._elements = elements

    def __repr__(self) -> str:
        return f"Subspace({', '.join(map(repr, self._elements))})"

    def key(self, *elements: Any) -> TypedKey[T]:
        """Returns the packed key with these elements after the prefix. It also works as a longer prefix."""
        return cast(TypedKey[T], pack(self._elements + elements))

    def subspace(self, *elements: Any) -> "Subspace[T]":
        """Returns the nested subspace with these elements after the prefix."""
        return Subspace(*self._elements, *elements)

    def contains(self, key: Key) -> bool:
        """Returns whether a key begins with the subspace's elements."""
        start, end = prefix_range(self.prefix)
        return start <= to_key(key) < end

    def unpack(self, key: Key) -> tuple[Any, ...]:
        """Returns the key's elements after the prefix. Raises InvalidArgument if the key is outside the subspace."""
        if not self.contains(key):
            raise InvalidArgument("the key is outside the subspace", key=to_key(key))
        return unpack(to_key(key)[len(self.prefix):])

    @overload
    def decode(self, value: bytes) -> T: ...

    @overload
    def decode(self, value: bytes | None) -> T | None: ...

    def decode(self, value: bytes | None) -> Any:
        """Decodes the JSON value of a row or change."""
        return json_values.decode(value)
