#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Checks etcd leases on every small history; see docs/internals/protocols/etcd.md.

The store is strictly serializable: a transaction reads a snapshot, and commits at any later time, even after its
node has crashed, unless a row that it validates has changed. There is one lease id, which is granted again and again.
"""

import sys
from collections import deque
from collections.abc import Iterator
from typing import NamedTuple

TTL = 2
LEAD = 2  # how far a keeper's clock may run ahead of the stored one
SEALED = -1  # the deadline of a lease that is being revoked


class Violation(Exception):
    pass


class Scope(NamedTuple):
    keys: str
    keepers: int
    in_flight: int
    clock_max: int
    mutants: str


SCOPES = {
    "time": Scope("", 2, 3, 5, "WALL_AGE DEADLINE_WITHOUT_LEAD CLOCK_UNCAPPED CLOCK_BLIND RENEWAL_BLIND EXPIRY_BLIND NEW_KEEPER_RESTARTS"),
    "keys": Scope("ab", 0, 4, 0, "PUT_UNCHECKED PUT_KEEPS_INDEX GRANT_WHILE_SEALED RENEWS_SEALED TRUSTS_INDEX KEY_UNVALIDATED "
                  "INDEX_UNVALIDATED PRUNE_BLIND ENDS_AT_FIRST_PAGE"),
}


class Txn(NamedTuple):
    kind: str
    reads: str  # rows are letters: m, n and t; a key; its index row in upper case
    writes: tuple[tuple[str, int], ...]  # 0 deletes; a key is 1 while it has the lease
    promise: int = 0  # real time for which the lease must last if this commits


class State(NamedTuple):
    rows: tuple[tuple[str, int], ...] = ()
    keepers: tuple[tuple[int, int], ...] = ()  # each has a clock, and the stored clock that it last saw
    pending: frozenset[Txn] = frozenset()
    promise: int = 0


class Model:
    def __init__(self, scope: Scope, mutant: str) -> None:
        self.scope, self.mutant = scope, mutant

    def unless(self, mutant: str, reads: str) -> str:
        return "" if self.mutant == mutant else reads

    def revocation(self, kind: str, rows: dict[str, int]) -> Txn:
        """One commit of a revocation, with a page of one key."""
        indexed = [key for key in self.scope.keys if key.upper() in rows]
        last = len(indexed) <= 1 or self.mutant == "ENDS_AT_FIRST_PAGE"
        doomed = "".join(key for key in indexed[:1] if key in rows or self.mutant == "TRUSTS_INDEX")
        page = (self.scope.keys if last else indexed[0]).upper()
        reads = self.unless("EXPIRY_BLIND", "n") + self.unless("KEY_UNVALIDATED", doomed) + self.unless("INDEX_UNVALIDATED", page)
        return Txn(kind, reads, (*((row, 0) for row in "m" + doomed + page), ("n", 0 if last else SEALED)))

    def calls(self, rows: dict[str, int]) -> Iterator[Txn]:
        deadline = rows.get("t", 0) + TTL + (0 if self.mutant == "DEADLINE_WITHOUT_LEAD" else LEAD)
        if ("m" if self.mutant == "GRANT_WHILE_SEALED" else "n") not in rows:
            yield Txn("grant", "n", (("m", 1), ("n", deadline)), TTL)
        if ("n" if self.mutant == "RENEWS_SEALED" else "m") in rows:
            yield Txn("renew", "m" + self.unless("RENEWAL_BLIND", "n"), (("n", deadline),) if deadline > rows["n"] else (), TTL)
        if "n" in rows and self.scope.keys:
            yield self.revocation("revoke", rows)
            yield Txn("revoke", "n", (("m", 0), ("n", SEALED)))  # after conflicts
        for key in self.scope.keys:
            index = key.upper()
            if "m" in rows:
                written = key if self.mutant == "PUT_KEEPS_INDEX" and index in rows else key + index
                yield Txn("put", self.unless("PUT_UNCHECKED", "m"), tuple((row, 1) for row in written))
            yield Txn("detach", "", ((key, 0),))
            if index in rows and key not in rows:
                yield Txn("prune", self.unless("PRUNE_BLIND", index), ((index, 0),))

    def duties(self, state: State) -> Iterator[Txn]:
        rows = dict(state.rows)
        for clock, _ in state.keepers:
            if clock > rows.get("t", 0):
                yield Txn("clock", self.unless("CLOCK_BLIND", "t"), (("t", clock),))
            if "n" in rows and rows["n"] <= clock:
                yield self.revocation("expire", rows)

    def commit(self, state: State, txn: Txn) -> State:
        before, writes = dict(state.rows), dict(txn.writes)
        rows = {row: value for row, value in (before | writes).items() if value}
        attached = [key for key in self.scope.keys if key in rows]
        for broken, message in (
            (txn.kind == "expire" and "m" in before and state.promise > 0, "a lease ends early"),
            (attached and ("n" not in rows or txn.kind == "grant"), "a key outlives its lease"),
            (txn.kind == "revoke" and any(key in writes and key not in before for key in self.scope.keys), "a detached key is deleted"),
            (txn.kind == "renew" and "m" not in rows, "a revoked lease is renewed"),
        ):
            if broken:
                raise Violation(message)
        pending = frozenset(it for it in state.pending if it != txn and writes.keys().isdisjoint(it.reads))
        return State(tuple(sorted(rows.items())), state.keepers, pending, max(state.promise, txn.promise) if "m" in rows else 0)

    def elapse(self, state: State) -> State:
        lead = 99 if self.mutant == "CLOCK_UNCAPPED" else LEAD
        keepers = sorted((min(clock + 1, seen + lead), seen) for clock, seen in state.keepers)
        pending = frozenset(it._replace(promise=max(it.promise - 1, 0)) for it in state.pending)
        return State(state.rows, tuple(keepers), pending, max(state.promise - 1, 0))

    def new_keeper(self, state: State) -> tuple[int, int]:
        stored = 0 if self.mutant == "NEW_KEEPER_RESTARTS" else dict(state.rows).get("t", 0)
        return stored + (self.mutant == "WALL_AGE"), stored  # a wall clock may overstate the age of the row

    def successors(self, state: State) -> Iterator[State]:
        rows = dict(state.rows)
        for txn in (*self.calls(rows), *self.duties(state)):
            yield self.commit(state, txn)
            if len(state.pending) + 1 < self.scope.in_flight:
                yield state._replace(pending=state.pending | {txn})
        for txn in state.pending:
            yield self.commit(state, txn)
            yield state._replace(pending=state.pending - {txn})
        stored = rows.get("t", 0)
        for i, (clock, seen) in enumerate(state.keepers):
            for keeper in (self.new_keeper(state), (max(clock, stored), max(seen, stored))):
                yield state._replace(keepers=tuple(sorted((*state.keepers[:i], keeper, *state.keepers[i + 1:]))))
        if state.keepers:
            yield self.elapse(state)

    def check_expiry(self, state: State) -> None:
        """Once the clients stop, the lease ends, even if each keeper lasts for only one unit of time."""
        for _ in range(TTL + LEAD + len(self.scope.keys)):
            state = self.elapse(state._replace(keepers=(self.new_keeper(state),)))
            for txn in self.duties(state):
                state = self.commit(state, txn)
        if "n" in dict(state.rows):
            raise Violation("a dead lease stays")

    def search(self) -> int:
        queue = deque([State(keepers=((0, 0),) * self.scope.keepers)])
        seen = set(queue)
        while queue:
            for state in self.successors(queue.popleft()):
                if state not in seen and all(clock <= self.scope.clock_max for clock, _ in state.keepers):
                    seen.add(state)
                    queue.append(state)
        for rows, promise in {(it.rows, it.promise) for it in seen}:
            self.check_expiry(State(rows, promise=promise))
        return len(seen)


def main() -> int:
    survived = 0
    for name, scope in SCOPES.items():
        print(f"{name}: {Model(scope, '').search()} states")
        for mutant in scope.mutants.split():
            try:
                Model(scope, mutant).search()
            except Violation as violation:
                print(f"{mutant}: {violation}")
            else:
                print(f"{mutant} SURVIVED")
                survived += 1
    print(f"{sum(1 + len(it.mutants.split()) for it in SCOPES.values()) - survived} passed, {survived} failed")
    return int(survived > 0)


if __name__ == "__main__":
    sys.exit(main())
