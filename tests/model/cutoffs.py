#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Checks that a commit always uses the schema that is current at its timestamp, in every order of a small run.

See docs/internals/protocols/schema-changes.md. A collection has two keys, its schema and a document, on one shard or two.
One writer runs beside one or two changes. Clocks are counters that only messages synchronize, and any of them may jump ahead.
A transaction may have a participant elsewhere, so it may commit far above its prepare. Anyone may resolve it.
"""

import sys
from collections.abc import Iterator
from typing import NamedTuple

SCHEMA, DOCUMENT = KEYS = (0, 1)
LEAD = 10  # of a cutoff, ahead of the changer's clock
SKEW = 12  # of a clock that jumps

# The changes of a run, in order, and its numbers of clock jumps and of splits or merges.
# change: by rule 9. unaware: by a gateway that has not heard of version 14. range: a range delete, or an in-place restore.
SCOPES = (
    (("unaware",), 1, 2),
    (("range",), 1, 2),
    (("change",), 0, 2),
    (("change",), 1, 1),
    (("change", "change"), 0, 0),
    (("range", "change"), 0, 1),
)
MUTANTS = """NO_CUTOFF NO_WAIT NO_COMMIT_BEFORE RAISED_AFTER FIRST_SHARD_ONLY CLOCK_NOT_OBSERVED BELOW_SNAPSHOT FALLBACK_UNCHECKED
SPLIT_FORGETS MERGE_KEEPS_LEFT MERGE_IGNORES_NONE RANGE_UNNOTED NONE_ADMITS NO_GUARD GUARD_SKIPS_PREPARES""".split()


class Violation(Exception):
    pass


class Shard(NamedTuple):
    keys: tuple[int, ...]
    clock: int = 0
    cutoff: int = 0  # 0 = none


class Writer(NamedTuple):
    step: str = "guard"  # then read, cached or fallback, prepared, done
    clock: int = 0
    schema_at: int = 0  # 0 = it assumes the version instead
    version: int = 0
    commit: int = 0
    locks: tuple[int, ...] = ()


class Changer(NamedTuple):
    todo: tuple[str, ...]
    step: str = "begin"  # then raise, prepare, resolve
    clock: int = 0
    cutoff: int = 0
    left: tuple[int, ...] = ()  # the keys whose shards this step has yet to reach
    commit: int = 0
    locks: tuple[int, ...] = ()


class State(NamedTuple):
    shards: tuple[Shard, ...]
    changer: Changer
    jumps: int
    reshapes: int
    writer: Writer = Writer()
    versions: tuple[int, ...] = (0,)  # of the schema, from the moment they are decided

    def shard(self, key: int) -> Shard:
        return next(it for it in self.shards if key in it.keys)

    def put(self, shard: Shard) -> "State":
        return self._replace(shards=tuple(shard if it.keys == shard.keys else it for it in self.shards))

    def log(self, key: int, above: int = 0) -> "State":
        """Appends an entry, whose timestamp is the shard's new clock."""
        shard = self.shard(key)
        return self.put(shard._replace(clock=max(shard.clock, above) + 1))

    def with_cutoff(self, key: int, cutoff: int) -> "State":
        shard = self.shard(key)
        return self.put(shard._replace(cutoff=max(shard.cutoff or shard.clock, cutoff)))

    def with_writer(self, **fields: object) -> "State":
        return self._replace(writer=self.writer._replace(**fields))  # type: ignore[arg-type]

    def with_changer(self, **fields: object) -> "State":
        return self._replace(changer=self.changer._replace(**fields))  # type: ignore[arg-type]

    def commit_times(self, prepared: int) -> Iterator[tuple["State", int]]:
        yield self, prepared
        if self.jumps:
            yield self._replace(jumps=self.jumps - 1), prepared + SKEW


class Model:
    def __init__(self, mutant: str) -> None:
        self.mutant = mutant
        self.commits: set[tuple[bool, bool]] = set()  # whether the writer used its cache, and whether it saw a change

    # The writer

    def guard(self, state: State) -> Iterator[State]:
        if self.mutant == "NO_GUARD":
            yield state.with_writer(step="read")
            return
        if not state.shard(SCHEMA).cutoff:
            yield state.log(SCHEMA).with_cutoff(SCHEMA, 0)
        elif SCHEMA not in state.changer.locks or state.changer.todo[0] != "unaware" or self.mutant == "GUARD_SKIPS_PREPARES":
            state = state.log(SCHEMA)
            yield state.with_writer(step="read", clock=max(state.writer.clock, state.shard(SCHEMA).clock))

    def read(self, state: State) -> Iterator[State]:
        shard = state.shard(SCHEMA)
        for at in {state.writer.clock + 1, max(state.writer.clock, shard.clock) + 1}:
            # The read waits for a lock, and then sees the change only if that has committed low enough.
            if SCHEMA not in state.changer.locks or at < state.changer.commit:
                version = max(it for it in state.versions if it <= at)
                read = state.put(shard._replace(clock=max(shard.clock, at)))
                yield read.with_writer(step="cached", schema_at=at, version=version, clock=0)
                yield read.with_writer(step="fallback", version=version, clock=0)

    def admits(self, shard: Shard, schema_at: int) -> bool:
        if not shard.cutoff and self.mutant != "NONE_ADMITS":
            return False
        is_above = schema_at < shard.clock or self.mutant == "BELOW_SNAPSHOT"
        return is_above and (schema_at >= shard.cutoff or self.mutant == "NO_CUTOFF")

    def prepare_write(self, state: State) -> Iterator[State]:
        writer = state.writer
        keys = KEYS if writer.step == "fallback" and self.mutant != "FALLBACK_UNCHECKED" else (DOCUMENT,)
        if set(keys) & set(state.changer.locks) or SCHEMA in keys and writer.version != max(state.versions):
            return
        for key in keys:
            state = state.log(key)
        if writer.step == "fallback" or self.admits(state.shard(DOCUMENT), writer.schema_at):
            for after, commit in state.commit_times(max(state.shard(key).clock for key in keys)):
                yield after.with_writer(step="prepared", commit=commit, locks=keys)

    def write(self, state: State) -> Iterator[State]:
        writer = state.writer
        if writer.step == "guard":
            yield from self.guard(state)
        elif writer.step == "read":
            yield from self.read(state)
        elif writer.step in ("cached", "fallback"):
            yield from self.prepare_write(state)
        elif writer.step == "prepared":
            self.commits.add((writer.schema_at != 0, writer.version != 0))
            for key in writer.locks:
                state = state.log(key, writer.commit)
            yield state.with_writer(step="done", locks=())

    # The changer

    def following(self, state: State) -> State:
        return state._replace(changer=Changer(state.changer.todo[1:]))

    def raise_cutoffs(self, state: State) -> Iterator[State]:
        changer, writer = state.changer, state.writer
        for key in changer.left:
            if state.shard(key).cutoff < changer.cutoff:
                yield state.log(key).with_cutoff(key, changer.cutoff)
                continue
            is_prepared = set(writer.locks) & set(state.shard(key).keys) and 0 < writer.schema_at < changer.cutoff
            if is_prepared and self.mutant != "NO_WAIT":
                continue
            after = state.log(key)
            shard = after.shard(key)
            left = tuple(it for it in changer.left if it not in shard.keys)
            clock = changer.clock if self.mutant == "CLOCK_NOT_OBSERVED" else max(changer.clock, shard.clock)
            yield after.with_changer(left=left, clock=clock, step="raise" if left else "prepare")

    def prepare_change(self, state: State) -> Iterator[State]:
        changer = state.changer
        kind = changer.todo[0]
        keys = KEYS if kind == "range" else (SCHEMA,)
        if set(keys) & set(state.writer.locks) or kind == "unaware" and state.shard(SCHEMA).cutoff:
            return
        for key in keys:
            state = state.log(key, changer.clock)
        for after, commit in state.commit_times(max(state.shard(key).clock for key in keys)):
            if kind != "change" or commit < changer.cutoff or self.mutant == "NO_COMMIT_BEFORE":
                yield after._replace(versions=(*state.versions, commit)).with_changer(step="resolve", commit=commit, locks=keys, clock=0)

    def resolve_change(self, state: State) -> Iterator[State]:
        changer = state.changer
        for key in changer.locks:
            after = state.log(key, changer.commit)
            if changer.todo[0] == "range" and after.shard(key).cutoff and self.mutant != "RANGE_UNNOTED":
                after = after.with_cutoff(key, changer.commit)
            locks = tuple(it for it in changer.locks if it not in after.shard(key).keys)
            if locks:
                yield after.with_changer(locks=locks)
            elif self.mutant == "RAISED_AFTER":
                yield self.following(after.with_cutoff(DOCUMENT, changer.cutoff))
            else:
                yield self.following(after)

    def change(self, state: State) -> Iterator[State]:
        changer = state.changer
        if changer.step == "begin":
            raises = changer.todo[0] == "change" and self.mutant != "RAISED_AFTER"
            left = (SCHEMA,) if self.mutant == "FIRST_SHARD_ONLY" else KEYS
            for clock in {changer.clock, max(changer.clock, *(it.clock for it in state.shards))}:
                yield state.with_changer(step="raise" if raises else "prepare", clock=clock, cutoff=clock + LEAD, left=left)
        elif changer.step == "resolve":
            yield from self.resolve_change(state)
        else:
            yield self.following(state)  # it crashes, or gives up
            yield from self.raise_cutoffs(state) if changer.step == "raise" else self.prepare_change(state)

    # Shards and clocks

    def merged(self, left: int, right: int, now: int) -> int:
        cutoff = left or right if self.mutant == "MERGE_KEEPS_LEFT" else max(left, right)
        has_one = bool(left) != bool(right) and self.mutant != "MERGE_IGNORES_NONE"
        return max(cutoff, now) if has_one else cutoff

    def layouts(self, state: State) -> Iterator[tuple[Shard, ...]]:
        now = max(it.clock for it in state.shards) + 1
        left, right = state.shard(SCHEMA), state.shard(DOCUMENT)
        if left == right:
            cutoff = min(left.cutoff, 1) if self.mutant == "SPLIT_FORGETS" else left.cutoff
            yield Shard((SCHEMA,), now, left.cutoff), Shard((DOCUMENT,), now, cutoff)
            return
        yield (Shard(KEYS, now, self.merged(left.cutoff, right.cutoff, now)),)
        # A neighbor with an old cutoff, and none of the modeled keys, absorbs the document's shard.
        yield left, Shard((DOCUMENT,), right.clock + 1, self.merged(1, right.cutoff, right.clock + 1))

    def successors(self, state: State) -> Iterator[State]:
        yield from self.write(state)
        if state.changer.todo:
            yield from self.change(state)
        if state.reshapes and not state.writer.locks and not state.changer.locks:
            for shards in self.layouts(state):
                yield state._replace(shards=shards, reshapes=state.reshapes - 1)
        if state.writer.step in ("prepared", "done") and not state.changer.todo:
            return
        if not state.shard(DOCUMENT).cutoff and state.writer.step == "cached":
            yield state.log(DOCUMENT).with_cutoff(DOCUMENT, 0)  # a commit with `schema_at` is refused
        if state.jumps:
            jumped = state._replace(jumps=state.jumps - 1)
            for shard in state.shards:
                yield jumped.put(shard._replace(clock=shard.clock + SKEW))
            if state.writer.step == "read":
                yield jumped.with_writer(clock=state.writer.clock + SKEW)
            if state.changer.todo and state.changer.step == "begin":
                yield jumped.with_changer(clock=state.changer.clock + SKEW)

    def check(self, state: State) -> None:
        writer = state.writer
        # A change at the commit's own timestamp is harmless, because its backfill sees the document.
        if writer.commit and (writer.commit <= writer.version or any(writer.version < it < writer.commit for it in state.versions)):
            raise Violation(f"the commit has used another schema: {state}")

    def search(self, changes: tuple[str, ...], jumps: int, reshapes: int) -> int:
        layouts = ((Shard(KEYS),), (Shard((SCHEMA,)), Shard((DOCUMENT,))), (Shard((SCHEMA,), 1, 1), Shard((DOCUMENT,), 1, 1)))
        frontier = [State(shards, Changer(changes), jumps, reshapes) for shards in layouts]
        seen = set(frontier)
        for state in frontier:
            self.check(state)
            for successor in self.successors(state):
                if successor not in seen:
                    seen.add(successor)
                    frontier.append(successor)
        return len(seen)


def verdict_of(mutant: str) -> str:
    model = Model(mutant)
    try:
        states = sum(model.search(*scope) for scope in SCOPES)
    except Violation as violation:
        return "broken" if mutant else f"broken: {violation}"
    return f"holds in {states} states" if len(model.commits) == 4 else "vacuous: some kind of write never commits"


def main() -> int:
    failed = 0
    mutants = sys.argv[1:] or ["", *MUTANTS]
    for mutant in mutants:
        verdict = verdict_of(mutant)
        failed += not verdict.startswith("broken" if mutant else "holds")
        print(f"{mutant or 'cutoffs':22} {verdict}", flush=True)
    print(f"{len(mutants) - failed} passed, {failed} failed")
    return failed != 0


if __name__ == "__main__":
    sys.exit(main())
