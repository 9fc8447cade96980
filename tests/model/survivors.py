#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Checks unsafe recovery on every small history; see recovery.md."""

import argparse
import sys
from collections.abc import Iterator
from itertools import combinations, permutations
from typing import NamedTuple

KEYS = range(4)
RANGE_MUTANTS = "SHORTEST_LOG OLDER_RANGE DROPS_TAIL NO_DONOR MOVES_START KEEPS_EPOCH IGNORES_ROUTES KEEPS_CEDE RECOVERS_INTACT LOST_IS_EMPTY".split()
CATALOG_MUTANTS = "OWN_CATALOG BY_VERSION MENDS_CATALOG ANSWERS_WHILE_CONFIRMING".split()


class Violation(Exception):
    pass


def require(condition: bool, message: str) -> None:
    if not condition:
        raise Violation(message)


class Shard(NamedTuple):
    """A shard as it was at one step of the history. A later step means a longer log."""

    id: int
    keys: range
    epoch: int
    step: int = 0
    ceded: bool = False


class Tile(NamedTuple):
    shard: Shard
    fate: str
    copy: Shard | None = None


Map = tuple[Shard, ...]


def successors(shards: Map, step: int) -> Iterator[Map]:
    for i, it in enumerate(shards):
        before, after = shards[:i], shards[i + 1:]
        if it.ceded:
            left = before[-1]
            if not left.ceded:
                yield (*before[:-1], Shard(left.id, range(left.keys.start, it.keys.stop), max(left.epoch, it.epoch) + 1, step), *after)
            continue
        for key in it.keys[1:]:
            half = Shard(it.id, range(it.keys.start, key), it.epoch + 1, step)
            yield (*before, half, half._replace(id=step, keys=range(key, it.keys.stop)), *after)
        if before:
            yield (*before, it._replace(step=step, ceded=True), *after)


def histories(history: list[Map], steps: int) -> Iterator[list[Map]]:
    yield history
    if len(history) <= steps:
        for shards in successors(history[-1], len(history)):
            yield from histories([*history, shards], steps)


def overlaps(a: Shard, b: Shard) -> bool:
    return a.keys.start < b.keys.stop and b.keys.start < a.keys.stop


def free_runs(tiles: list[Tile], keys: range) -> list[range]:
    runs: list[range] = []
    for key in keys:
        if any(key in it.shard.keys for it in tiles):
            continue
        if runs and runs[-1].stop == key:
            runs[-1] = range(runs[-1].start, key + 1)
        else:
            runs.append(range(key, key + 1))
    return runs


def recover(copies: tuple[Shard, ...], intact: set[Shard], catalog: Map, routes: Map, mutant: str) -> list[Tile]:
    """The algorithm of controlplane/node/recovery/node_layout.c."""
    by_log = sorted(copies, key=lambda it: it.step, reverse=mutant != "SHORTEST_LOG")
    tiles: list[Tile] = []

    def claim(shard: Shard, fate: str) -> None:
        for run in free_runs(tiles, shard.keys)[:1 if mutant == "DROPS_TAIL" and fate != "lost" else None]:
            is_new = run.start != shard.keys.start and mutant != "MOVES_START"
            tiles.append(Tile(shard._replace(id=100 + len(tiles) if is_new else shard.id, keys=run), fate, shard))

    for it in sorted(by_log, key=lambda it: it.epoch, reverse=mutant != "OLDER_RANGE"):
        if mutant != "NO_DONOR" or free_runs(tiles, it.keys[:1]):
            claim(it, "intact" if it in intact and mutant != "RECOVERS_INTACT" else "recovered")
    for it in catalog:
        claim(it._replace(ceded=False), "recovered" if mutant == "LOST_IS_EMPTY" else "lost")
    tiles.sort(key=lambda it: it.shard.keys.start)
    seen = (*catalog, *copies, *(() if mutant == "IGNORES_ROUTES" else routes))
    top = max(it.epoch for it in (*seen, *routes)) + 1
    for i, (shard, fate, copy) in enumerate(tiles):
        stranded = shard.ceded and mutant != "KEEPS_CEDE" and tiles[i - 1].fate != "intact"
        if stranded and tiles[i - 1].fate == "lost":
            fate = "recovered"
        stale = mutant != "KEEPS_EPOCH" and any(overlaps(it, shard) and it.epoch >= shard.epoch and it[:3] != shard[:3] for it in seen)
        if copy is None or shard.keys != copy.keys or fate == "recovered" and (stale or stranded):
            shard = shard._replace(epoch=top, ceded=False)
        tiles[i] = Tile(shard, fate, copy)
    return tiles


def check(tiles: list[Tile], copies: tuple[Shard, ...], intact: set[Shard], maps: tuple[Map, ...], history: list[Map]) -> None:
    require([key for it in tiles for key in it.shard.keys] == list(KEYS), "a key has no shard, or two")
    starts = {it.id: it.keys.start for shards in history for it in shards}
    for i, (shard, fate, copy) in enumerate(tiles):
        require(starts.get(shard.id, shard.keys.start) == shard.keys.start, "a shard has another first key")
        if fate == "lost":
            continue
        require(copy is not None and any(copy[:4] == it[:4] for it in copies), "a range serves without a copy")
        require(fate == "intact" or shard not in intact and copy not in intact or copy is not None and copy.ceded, "an intact shard is recovered")
        require(not shard.ceded or tiles[i - 1].fate != "lost", "a ceded shard has no neighbor to absorb it")
        known = (it for shards in maps for it in shards if overlaps(it, shard) and it[:3] != shard[:3])
        require(all(it.epoch < shard.epoch for it in known), "a shard map refuses the new range")
    for it in copies:
        newer = [other for other in copies if other.step > it.step and overlaps(other, it)]
        for key in (key for key in it.keys if not any(key in other.keys for other in newer)):
            (tile,) = (tile for tile in tiles if key in tile.shard.keys)
            require(tile.fate != "lost" and tile.copy is not None and tile.copy.step >= it.step, "a key loses its most recent copy")


def check_ranges(steps: int, survivors: int, mutant: str) -> int:
    count = 0
    for history in histories([(Shard(0, KEYS, 1),)], steps):
        states = sorted({it for shards in history for it in shards}, key=lambda it: (it.step, it.id))
        for copies in (it for size in range(1, survivors + 1) for it in combinations(states, size)):
            current = [it for it in copies if it in history[-1]]
            for intact in (set(it) for size in range(len(current) + 1) for it in combinations(current, size)):
                for catalog, routes in ((a, b) for i, a in enumerate(history) for b in history[i:]):
                    check(recover(copies, intact, catalog, routes, mutant), copies, intact, (catalog, routes), history)
                    count += 1
    return count


def check_catalog(mutant: str) -> int:
    """A catalog is its list of changes. Term 2 committed a, b, c, and overruled x, y, z of term 1."""
    logs = [(1, "a"), (1, "ax"), (1, "axyz"), (2, "ab"), (2, "abc")]
    holdings = [*logs, *((0, "abc"[:size]) for size in range(4))]  # term 0: a copy without a log
    count = 0
    for nodes in permutations(holdings, 3):
        asked = nodes[:1] if mutant == "OWN_CATALOG" else nodes
        log = max((it for it in asked if it[0]), key=lambda it: (0 if mutant == "BY_VERSION" else it[0], len(it[1])), default=(0, ""))[1]
        chosen = max((log, *(changes for term, changes in asked if not term)), key=len)
        # Only an overruled log that nobody can tell from a valid one may hide committed changes.
        if any(term == 2 for term, _ in nodes):
            require(all(chosen.startswith(changes) for term, changes in nodes if term != 1), "a committed change is lost")
        for _, changes in (it for it in nodes if not it[0]):
            require((changes + chosen[len(changes):] if mutant == "MENDS_CATALOG" else chosen) == chosen, "two catalogs differ")
        count += 1
    # Each of two nodes starts a confirmation, and is later asked by the other.
    for order in permutations(("A starts", "B is asked", "B starts", "A is asked")):
        at = order.index
        if at("A starts") < at("B is asked") and at("B starts") < at("A is asked"):
            refused = [at(f"{node} starts") < at(f"{node} is asked") and mutant != "ANSWERS_WHILE_CONFIRMING" for node in "AB"]
            require(any(refused), "two nodes rebuild the catalog")
            count += 1
    return count


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--steps", type=int, default=4, help="splits, CEDEs and ABSORBs in a history")
    parser.add_argument("--copies", type=int, default=3, help="surviving replicas")
    options = parser.parse_args()
    print(f"ranges: {check_ranges(options.steps, options.copies, '')} cases; catalog: {check_catalog('')} cases")
    survived = 0
    for mutant in RANGE_MUTANTS + CATALOG_MUTANTS:
        try:
            check_ranges(options.steps, options.copies, mutant) if mutant in RANGE_MUTANTS else check_catalog(mutant)
        except Violation as violation:
            print(f"{mutant}: {violation}")
        else:
            print(f"{mutant} SURVIVED")
            survived += 1
    print(f"{2 + len(RANGE_MUTANTS + CATALOG_MUTANTS) - survived} passed, {survived} failed")
    return int(survived > 0)


if __name__ == "__main__":
    sys.exit(main())
