#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Exhaustive models of records and of unique timestamps (docs/internals/protocols/strict-keyspaces.md).

Each must hold as designed, and fail with each of its mutants.
"""
import itertools
import sys
from collections.abc import Iterator
from typing import Any, NamedTuple, TypeVar

T = TypeVar("T")
Meta = tuple[int, int] | None  # create revision and version; None is a delete


def replaced(items: tuple[T, ...], index: int, item: T) -> tuple[T, ...]:
    return (*items[:index], item, *items[index + 1:])


class Write(NamedTuple):
    deletes: bool
    prepared: int = 0
    commit: int = 0
    is_resolved: bool = False


class Key(NamedTuple):
    writes: tuple[Write, ...]
    clock: int = 0
    stored: tuple[tuple[int, Meta], ...] = ()  # by timestamp
    batch: tuple[tuple[int, Meta], ...] = ()


class Records:
    """Four blind writes of one key. Another shard may raise a commit above its prepare, or abort it."""

    MUTANTS = ("shared_lock", "commit_not_adopted", "created_at_prepare", "batch_ignored", "delete_ignored",
               "gc_drops_newest", "gc_drops_delete_first")

    def __init__(self, mutant: str) -> None:
        self.mutant = mutant

    def starts(self) -> list[Key]:
        return [Key(tuple(map(Write, kinds))) for kinds in itertools.product((False, True), repeat=4)]

    def resolve(self, key: Key, index: int, commit: int) -> Key:
        write = key.writes[index]
        visible = sorted(key.stored + (() if self.mutant == "batch_ignored" else key.batch))
        below = [meta for at, meta in visible if at < commit and (meta or self.mutant != "delete_ignored")]
        created, version = (below[-1] if below else None) or (write.prepared if self.mutant == "created_at_prepare" else commit, 0)
        return key._replace(writes=replaced(key.writes, index, write._replace(commit=commit, is_resolved=True)),
                            clock=key.clock if self.mutant == "commit_not_adopted" else max(key.clock, commit),
                            batch=(*key.batch, (commit, None if write.deletes else (created, version + 1))))

    def steps(self, key: Key) -> Iterator[Key]:
        holders = [index for index, write in enumerate(key.writes) if write.prepared and not write.is_resolved]
        waiting = [index for index, write in enumerate(key.writes) if not write.prepared]
        if waiting and (not holders or self.mutant == "shared_lock"):
            now = key.clock // 2 * 2 + 2  # the other shard has the odd timestamps
            yield key._replace(writes=replaced(key.writes, waiting[0], key.writes[waiting[0]]._replace(prepared=now)), clock=now)
        for index in holders:
            write = key.writes[index]
            yield key._replace(writes=replaced(key.writes, index, write._replace(is_resolved=True)))
            yield self.resolve(key, index, write.prepared)
            yield self.resolve(key, index, write.prepared + 3)
        yield key._replace(stored=tuple(sorted(key.stored + key.batch)), batch=())
        if key.stored and (len(key.stored) > 1 or key.stored[0][1] is None or self.mutant == "gc_drops_newest"):
            yield key._replace(stored=key.stored[1:])
        if self.mutant == "gc_drops_delete_first":
            yield key._replace(stored=tuple(version for version in key.stored if version[1]))

    def holds(self, key: Key) -> bool:
        """Every version is what a serial run in timestamp order gives."""
        serial: dict[int, Meta] = {}
        meta: Meta = None
        for commit, deletes in sorted((write.commit, write.deletes) for write in key.writes if write.commit):
            meta = serial[commit] = None if deletes else (meta[0], meta[1] + 1) if meta else (commit, 1)
        return all(serial[at] == found for at, found in key.stored + key.batch)


END = 7  # of time
WINDOW = 2


class User(NamedTuple):
    """One boot of a node."""

    clock: int = 0
    mark: int = -WINDOW
    used: int = END
    probed: int = 0  # shards
    highest: int = 0


class Slot(NamedTuple):
    user: User = User()
    mark: int = 0
    logs: tuple[tuple[int, ...], ...] = ((), ())


class Stamps:
    """The successive users of the slot with the even timestamps. An heir is the same as a restart.

    Every entry may commit, and none is published. A shard without a leader is one whose probe never happens.
    """

    MUTANTS = ("no_slots", "slot_not_adopted", "boot_without_bound", "round_skips_leaderless", "slot_freed_early", "beyond_window", "stale_floor")

    def __init__(self, mutant: str) -> None:
        self.mutant = mutant

    def starts(self) -> list[Slot]:
        return [Slot(logs=((), (3,)))]  # from another node

    def steps(self, slot: Slot) -> Iterator[Slot]:
        user = slot.user
        yield slot._replace(user=User(used=0 if self.mutant == "boot_without_bound" else END))
        yield slot._replace(user=user._replace(clock=min(user.clock + 1, END)))
        mark = max(slot.mark, user.clock)
        floor = user.clock if self.mutant == "stale_floor" else mark
        yield slot._replace(user=user._replace(mark=mark, used=min(user.used, floor + WINDOW)), mark=mark)
        if user.probed == len(slot.logs):
            yield slot._replace(user=user._replace(used=min(user.used, user.highest)))
        else:
            yield slot._replace(user=user._replace(probed=user.probed + 1, highest=max((user.highest, *slot.logs[user.probed]))))
            if self.mutant == "round_skips_leaderless":
                yield slot._replace(user=user._replace(probed=user.probed + 1))
        stamp = user.clock + 1 if self.mutant == "no_slots" else user.clock // 2 * 2 + 2
        if user.used <= user.clock and stamp < END and (stamp <= user.mark + WINDOW or self.mutant == "beyond_window"):
            after = user._replace(clock=user.clock + 1 if self.mutant == "slot_not_adopted" else stamp)
            for shard, log in enumerate(slot.logs):
                if stamp > max(log, default=0):
                    logs = replaced(slot.logs, shard, (*log, stamp))
                    yield slot._replace(user=after, logs=logs)
                    if self.mutant == "slot_freed_early":  # the heir has learned its bound already
                        yield slot._replace(logs=logs)

    def holds(self, slot: Slot) -> bool:
        return set(slot.logs[0]).isdisjoint(slot.logs[1])


def explore(model: Any) -> tuple[int, Any]:
    """Returns the number of states, and the first that violates the model's property."""
    queue = model.starts()
    seen = set(queue)
    for state in queue:
        if not model.holds(state):
            return len(seen), state
        for successor in model.steps(state):
            if successor not in seen:
                seen.add(successor)
                queue.append(successor)
    return len(seen), None


def main() -> int:
    passes = failures = 0
    for kind, mutants in ((Records, Records.MUTANTS), (Stamps, Stamps.MUTANTS)):
        for mutant in ("", *mutants):
            count, violation = explore(kind(mutant))
            passed = (violation is not None) == bool(mutant)
            passes += passed
            failures += not passed
            print(f"{kind.__name__} {mutant or 'as designed'}: {count} states, {'ok' if passed else f'FAILED {violation}'}")
    print(f"{passes} passed, {failures} failed")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
