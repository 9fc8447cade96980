#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Checks the receipts of one transaction id through splits, merges, snapshots, purges and expiry, in every order.

See docs/internals/protocols/transactions.md, "Receipts". Each shard has two replicas. One keeps everything that it has ever
written or inherited. The other may at any time keep only what counts, as after a snapshot or a compaction.
"""

import sys
from collections.abc import Iterator
from typing import NamedTuple

# Keys and ticks. The first two ticks have a write each, and a receipt expires two ticks after its write.
SCOPES = ((2, 3), (3, 1))
MUTANTS = "FIRST_KEY_ONLY NARROW_SETTLE SUPERSEDES_UNCOVERED ONE_PER_ID IGNORES_WATERMARK LOWER_WATERMARK MERGE_REVIVES PURGE_REVIVES".split()


class Violation(Exception):
    pass


class Receipt(NamedTuple):
    kind: str  # abort, settle, commit (on one shard) or part (of a cross-shard commit)
    attempt: int
    at: int
    first: int
    last: int


class Shard(NamedTuple):
    start: int
    end: int
    watermark: int = -1
    lazy: frozenset[Receipt] = frozenset()
    eager: frozenset[Receipt] = frozenset()


class State(NamedTuple):
    shards: tuple[Shard, ...]
    now: int = 0
    resolved: int = -1  # all cross-shard commits up to this time are resolved on all their participants
    promised: frozenset[Receipt] = frozenset()  # each write, with the keys under which it must be found
    is_recovered: bool = False  # a shard has lost its receipts; replicas must still agree


class Model:
    def __init__(self, keys: int, ticks: int, mutant: str) -> None:
        self.keys = keys
        self.ticks = ticks
        self.mutant = mutant

    def counts(self, receipt: Receipt, shard: Shard, now: int) -> bool:
        awaited = receipt.kind == "part" and receipt.at > shard.watermark and self.mutant != "IGNORES_WATERMARK"
        return receipt.first < shard.end and shard.start <= receipt.last and (now - receipt.at < 2 or awaited)

    def supersedes(self, new: Receipt, old: Receipt) -> bool:
        if self.mutant == "ONE_PER_ID":
            return (new.kind != "abort", new) > (old.kind != "abort", old)
        covers = new.first <= old.first and old.last <= new.last or self.mutant == "SUPERSEDES_UNCOVERED"
        outranks = new.kind == "part" or new.kind == "abort" and new.attempt > old.attempt
        return old.kind == "abort" and outranks and covers and new.at >= old.at

    def visible(self, stored: frozenset[Receipt], shard: Shard, now: int) -> frozenset[Receipt]:
        live = [it for it in stored if self.counts(it, shard, now)]
        return frozenset(it for it in live if not any(self.supersedes(other, it) for other in live if other != it))

    def write(self, state: State, shard: Shard, promise: Receipt) -> Shard:
        known = self.visible(shard.lazy, shard, state.now)
        receipt = promise
        if promise.kind == "settle" and self.mutant != "NARROW_SETTLE":
            receipt = promise._replace(first=0, last=self.keys - 1)
        elif promise.kind == "settle" or self.mutant == "FIRST_KEY_ONLY":
            receipt = promise._replace(last=promise.first)
        for old in known:
            if old.kind == "abort" and receipt.kind in ("abort", "part"):
                receipt = receipt._replace(first=min(receipt.first, old.first), last=max(receipt.last, old.last))
        return shard._replace(lazy=shard.lazy | {receipt}, eager=shard.eager | {receipt})

    def writes(self, state: State, shard: Shard) -> Iterator[Receipt]:
        known = self.visible(shard.lazy, shard, state.now)
        attempt = len(state.promised)
        is_open = all(it.kind == "abort" for it in known)
        if is_open:
            yield Receipt("settle", attempt, state.now, shard.start, shard.end - 1)
        for first in range(shard.start, shard.end):
            for last in range(first, shard.end):
                for kind in ("abort", "commit", "part") if is_open else ("abort",):
                    yield Receipt(kind, attempt, state.now, first, last)

    def passed_on(self, stored: frozenset[Receipt], shard: Shard) -> frozenset[Receipt]:
        return frozenset(it for it in stored if it.first < shard.end and shard.start <= it.last or self.mutant == "MERGE_REVIVES")

    def widened(self, stored: frozenset[Receipt], shard: Shard) -> frozenset[Receipt]:
        known = stored if self.mutant == "PURGE_REVIVES" else self.passed_on(stored, shard)
        return frozenset(it._replace(first=0, last=self.keys - 1) for it in known)

    def changes(self, state: State, i: int) -> Iterator[tuple[Shard, ...]]:
        """Yields what may replace the shards from the i-th on, without a write."""
        shard, *rest = state.shards[i:]
        yield (shard._replace(eager=self.visible(shard.eager, shard, state.now)), *rest)
        yield (shard._replace(watermark=state.resolved), *rest)
        yield (shard._replace(lazy=self.widened(shard.lazy, shard), eager=self.widened(shard.eager, shard)), *rest)
        for key in range(shard.start + 1, shard.end):
            yield (shard._replace(end=key), shard._replace(start=key), *rest)
        if rest:
            right = rest[0]
            watermark = (min if self.mutant == "LOWER_WATERMARK" else max)(shard.watermark, right.watermark)
            lazy = self.passed_on(shard.lazy, shard) | self.passed_on(right.lazy, right)
            eager = self.passed_on(shard.eager, shard) | self.passed_on(right.eager, right)
            yield (Shard(shard.start, right.end, watermark, lazy, eager), *rest[1:])

    def successors(self, state: State) -> Iterator[State]:
        has_written = len(state.promised) > min(state.now, 1)
        if has_written and state.now < self.ticks:
            yield state._replace(now=state.now + 1)
        if state.now >= 2 and any(it.kind == "part" for it in state.promised):
            yield state._replace(resolved=1)
        for i, shard in enumerate(state.shards):
            for tail in self.changes(state, i):
                yield state._replace(shards=state.shards[:i] + tail)
            if not state.is_recovered:
                empty = shard._replace(lazy=frozenset(), eager=frozenset())
                yield state._replace(shards=(*state.shards[:i], empty, *state.shards[i + 1:]), is_recovered=True)
            for promise in () if has_written else self.writes(state, shard):
                shards = (*state.shards[:i], self.write(state, shard, promise), *state.shards[i + 1:])
                yield state._replace(shards=shards, promised=state.promised | {promise})

    def check(self, state: State) -> None:
        for shard in state.shards:
            known = self.visible(shard.eager, shard, state.now)
            if known != self.visible(shard.lazy, shard, state.now):
                raise Violation(f"the replicas differ: {state}")
            for it in () if state.is_recovered else state.promised:
                is_needed = state.now - it.at < 2 or it.kind == "part" and it.at > state.resolved
                if not is_needed or it.last < shard.start or it.first >= shard.end:
                    continue
                if it.kind == "abort":
                    found = any(other.kind == "part" or other.kind == "abort" and other.attempt >= it.attempt for other in known)
                else:
                    found = any((other.kind, other.attempt) == (it.kind, it.attempt) for other in known)
                if not found:
                    raise Violation(f"{it} is lost: {state}")

    def search(self) -> int:
        frontier = [State((Shard(0, self.keys),))]
        seen = set(frontier)
        for state in frontier:
            self.check(state)
            for successor in self.successors(state):
                if successor not in seen:
                    seen.add(successor)
                    frontier.append(successor)
        return len(seen)


def main() -> int:
    failed = 0
    for mutant in ["", *MUTANTS]:
        try:
            verdict = f"holds in {sum(Model(*scope, mutant).search() for scope in SCOPES)} states"
        except Violation as violation:
            verdict = "broken" if mutant else f"broken: {violation}"
        failed += verdict.startswith("holds") == bool(mutant)
        print(f"{mutant or 'receipts':22} {verdict}", flush=True)
    print(f"{1 + len(MUTANTS) - failed} passed, {failed} failed")
    return failed != 0


if __name__ == "__main__":
    sys.exit(main())
