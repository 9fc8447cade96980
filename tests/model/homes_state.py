# SPDX-License-Identifier: Apache-2.0
"""One key of an active-active keyspace (docs/internals/protocols/active-active.md)."""

from dataclasses import dataclass, replace

HOMES = 6  # home numbers over a run
Vector = tuple[int, ...]
ZERO: Vector = (0,) * HOMES


def upper(a: Vector, b: Vector) -> Vector:
    return tuple(map(max, a, b))


def plus(a: Vector, b: Vector, sign: int = 1) -> Vector:
    return tuple(x + sign * y for x, y in zip(a, b))


def assign(vector: Vector, home: int, value: int) -> Vector:
    return vector[:home] + (value,) + vector[home + 1:]


def beyond(a: Vector, b: Vector) -> Vector:
    """Returns the components of a that b has not reached."""
    return tuple(x if x > y else 0 for x, y in zip(a, b))


@dataclass(frozen=True)
class Entry:
    """A value, a set element or a share. A share's amounts are its effect on each home's rights."""

    kind: str
    home: int
    ts: int
    element: int = 0
    amounts: Vector = ZERO
    base_ts: int = 0
    base: Vector = ZERO

    @property
    def is_share(self) -> bool:
        return self.kind in ("counter", "stock")

    @property
    def is_dead(self) -> bool:
        return self.base_ts == self.ts

    @property
    def slot(self) -> tuple[str, int, int]:
        return self.kind, self.home, self.element


State = frozenset[Entry]
EMPTY: State = frozenset()


def rights(state: State, kind: str = "stock") -> Vector:
    total = ZERO
    for entry in state:
        if entry.kind == kind:
            total = plus(total, plus(entry.amounts, entry.base, -1))
    return total


def accepts(state: State, kind: str, mutant: str) -> bool:
    """A merge needs the newest entry's type, but a hidden stock can still be sold."""
    if kind == "stock" and any(rights(state)) and mutant != "STOCK_HIDDEN":
        return True
    live = [(entry.ts, entry.home, entry.kind) for entry in state if not entry.is_dead]
    return not live or max(live)[2] == kind


def clear(state: State, home: int, mutant: str) -> State:
    if mutant == "DELETE_DROPS_SHARES":
        return EMPTY
    foreign = (entry for entry in state if entry.is_share and entry.home != home)
    return frozenset(replace(entry, base_ts=entry.ts, base=entry.amounts) for entry in foreign)


def add(state: State, new: Entry, mutant: str) -> State:
    old = next((entry for entry in state if entry.slot == new.slot), None)
    if new.is_share and old:
        new = replace(old, ts=new.ts, amounts=plus(old.amounts, new.amounts))
    elif new.is_share and mutant != "BASE_UNDATED":
        new = replace(new, base_ts=new.ts - 1)
    return state.difference([old]) | {new}


def join(ours: State, our_vector: Vector, theirs: State, vector: Vector, mutant: str) -> State:
    unmatched = {entry.slot: entry for entry in theirs}
    kept = set()
    for entry in ours:
        other = unmatched.pop(entry.slot, None)
        if other:
            older, newer = sorted((entry, other), key=lambda e: e.ts)
            if older.base_ts > newer.base_ts and mutant != "BASE_NOT_JOINED":
                newer = replace(newer, base_ts=older.base_ts, base=older.base)
            kept.add(newer)
        elif entry.ts > vector[entry.home] and mutant != "JOIN_REPLACES":
            kept.add(entry)
    for entry in unmatched.values():
        if entry.ts > our_vector[entry.home] or mutant == "JOIN_REVIVES":
            kept.add(entry)
    return frozenset(kept)
