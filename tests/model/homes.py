#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the model of active-active keyspaces on random schedules; see homes.md."""

import argparse
import random
import sys
from collections.abc import Callable
from dataclasses import dataclass
from itertools import permutations

from homes_replication import KEYS, Home, Join, Page, Row
from homes_state import HOMES, ZERO, Entry, Vector
from homes_state import accepts, add, assign, clear, plus, rights

MUTANTS = """
    JOIN_REPLACES JOIN_REVIVES DELETE_DROPS_SHARES BASE_NOT_JOINED BASE_UNDATED
    ANY_HOME_REMOVES_DEAD DEAD_SHARE_STAYS DEAD_REMOVAL_SILENT GC_DROPS_RETAINED
    SALE_BY_VALUE LOAN_UNCOVERED LOAN_REPEATED FULL_STOCK_DELETED STOCK_HIDDEN
    OWN_WRITES_ONLY LAST_NEWS_ONLY NEWS_CIRCULATES UNCHANGED_SKIPPED PROGRESS_UNCHECKED
    COALESCED_NEWS_LOST COALESCED_LAST_VECTOR GAP_IGNORED HORIZON_IGNORED
    SCAN_RAISES_ALL SCAN_SKIPS_LOCAL SCAN_SKIPS_RETAINED SCAN_SKIPS_LOCAL_RETAINED
    RESUME_FROM_BEST_SPAN BASELINE_IGNORED BASELINE_NEVER_SCANS REMOVED_HOME_AWAITED
    RETRY_AT_OTHER_HOME HOME_NUMBER_REUSED LARGE_JOIN_REFUSED PAGE_SPANS_BASELINE
""".split()
KINDS = ("put", "set", "counter", "stock")
MUTANT_SEEDS = 2000
STEPS = 150
HEAL_ROUNDS = 30


class Violation(Exception):
    pass


def require(condition: bool, message: str) -> None:
    if not condition:
        raise Violation(message)


@dataclass(frozen=True)
class Write:
    """The oracle's record of one write: what it added, and the earlier writes that it undid."""

    entry: Entry
    undoes: frozenset[Entry]


class World:
    def __init__(self, seed: int, mutant: str) -> None:
        self.rng = random.Random(seed)
        self.mutant = mutant
        self.created = self.rng.randint(2, 4)
        self.homes = [Home(n, mutant, self.rng.randint(1, 50)) for n in range(self.created)]
        self.kinds = [self.rng.sample(KINDS, self.rng.choice((1, 1, 2))) for _ in KEYS]
        self.writes: dict[int, list[Write]] = {key: [] for key in KEYS}
        self.causes: dict[tuple[int, int], Vector] = {}
        self.requests: list[Home] = []  # by transaction id
        self.pages: dict[tuple[int, int], list[Page]] = {}
        self.scans: dict[int, tuple[Page, int]] = {}
        self.delayed: list[tuple[Home, Join]] = []

    def surviving(self, home: Home, key: int) -> set[Entry]:
        """Returns the writes that the vector covers, less those that a covered write undid."""
        vector = home.vector(key)
        seen = [w for w in self.writes[key] if w.entry.ts <= vector[w.entry.home]]
        added = {w.entry for w in seen if w.entry.kind in KINDS}
        return added.difference(*(w.undoes for w in seen))

    def check(self, home: Home) -> None:
        for key, state in home.states.items():
            expected = frozenset(self.surviving(home, key))
            require(all(entry.is_share for entry in state ^ expected), "wrong values or elements")
            for kind in ("counter", "stock"):
                require(rights(state, kind) == rights(expected, kind), f"inexact {kind}")
            live = {entry.slot for entry in state if not entry.is_dead}
            require(live == {entry.slot for entry in expected}, "wrong live shares")
            require(min(rights(state)) >= 0, "negative rights")
            vector = home.vector(key)
            for (writer, ts), cause in self.causes.items():
                if ts <= vector[writer]:
                    require(min(plus(vector, cause, -1)) >= 0, "an effect precedes its cause")

    def commit(self, home: Home, entries: dict[int, Entry]) -> None:
        rows = {}
        for key, entry in entries.items():
            state, undone = home.states[key], self.surviving(home, key)
            if entry.kind in ("put", "delete"):
                state = clear(state, home.number, self.mutant)
            elif entry.kind == "remove":
                state = frozenset(e for e in state if e.element != entry.element)
                undone = {e for e in undone if e.element == entry.element}
            else:
                undone = {e for e in undone if e.slot == entry.slot and not e.is_share}
            if entry.kind in KINDS:
                state = add(state, entry, self.mutant)
            self.writes[key].append(Write(entry, frozenset(undone)))
            rows[key] = Row(state, assign(ZERO, home.number, entry.ts))
        home.commit(rows)
        self.causes[home.number, home.clock] = tuple(map(min, *home.progress.vectors))

    def draw_write(self, home: Home, key: int) -> Entry | None:
        """Returns None if the home refuses the write."""
        kind = self.rng.choice(self.kinds[key] * 2 + ["delete"])
        own, ts, held = home.number, home.clock + 1, rights(home.states[key])
        if kind in ("put", "delete"):
            allowed = sum(held) == 0 or self.mutant == "FULL_STOCK_DELETED"
            return Entry(kind, own, ts) if allowed else None
        if not accepts(home.states[key], kind, self.mutant):
            return None
        if kind == "set":
            return Entry(self.rng.choice(("set", "remove")), own, ts, self.rng.randint(1, 2))
        if kind == "counter":
            return Entry(kind, own, ts, amounts=assign(ZERO, own, self.rng.randint(-9, 99)))
        if sum(held) == 0:
            owners = [self.rng.choice(self.homes).number for _ in range(self.rng.randint(1, 3))]
            return Entry(kind, own, ts, amounts=tuple(map(owners.count, range(HOMES))))
        allowed = held[own] > 0 or self.mutant == "SALE_BY_VALUE"
        return Entry(kind, own, ts, amounts=assign(ZERO, own, -1)) if allowed else None

    def submit(self, home: Home, txn: int) -> None:
        if txn not in home.outcomes:
            home.outcomes.add(txn)
            keys = self.rng.sample(KEYS, self.rng.choice((1, 1, 1, 1, 2, len(KEYS))))
            self.commit(home, {k: entry for k in keys if (entry := self.draw_write(home, k))})
        require(sum(txn in h.outcomes for h in self.homes) == 1, "a transaction ran twice")

    def lend(self, lender: Home, borrower: Home, key: int) -> bool:
        def given(view: Home) -> int:
            share = frozenset(e for e in view.states[key] if e.home == lender.number)
            return rights(share)[borrower.number]

        held = rights(lender.states[key])[lender.number]
        if held == 0 and self.mutant != "LOAN_UNCOVERED":
            return False
        if given(lender) != given(borrower) and self.mutant != "LOAN_REPEATED":
            return False
        amount = max(held // 2, 1)
        amounts = assign(assign(ZERO, lender.number, -amount), borrower.number, amount)
        self.commit(lender, {key: Entry("stock", lender.number, lender.clock + 1, 0, amounts)})
        return True

    def apply(self, home: Home, plan: Join | None) -> None:
        if plan and self.rng.random() < 0.2:
            self.delayed.append((home, plan))
        elif plan:
            home.apply(plan)

    def step_write(self, home: Home, _: Home) -> None:
        self.requests.append(home)
        self.submit(home, len(self.requests) - 1)

    def step_retry(self, gateway: Home, _: Home) -> None:
        if self.requests and self.requests[-1] in self.homes:
            home = gateway if self.mutant == "RETRY_AT_OTHER_HOME" else self.requests[-1]
            self.submit(home, len(self.requests) - 1)

    def step_lend(self, home: Home, borrower: Home) -> None:
        key = self.rng.choice(KEYS)
        if self.lend(home, borrower, key):
            require(not self.lend(home, borrower, key), "a duplicate request got a loan")

    def step_send(self, home: Home, source: Home) -> None:
        queue = self.pages.setdefault((home.number, source.number), [])
        for _ in range(self.rng.randint(1, 3)):
            start = queue[-1].end if queue else home.position(source.number)
            end = min(source.clock, start + self.rng.choice((1, 3, 100)))
            if page := source.page(home, start, end):
                queue.append(page)

    def step_receive(self, home: Home, source: Home) -> None:
        self.step_send(home, source)
        sent = self.pages.pop((home.number, source.number))
        if pages := [p for p in sent for _ in range(self.rng.choices((0, 1, 2), (1, 18, 1))[0])]:
            self.apply(home, home.plan_stream(pages))

    def step_scan(self, home: Home, source: Home) -> None:
        snapshot, start = self.scans.pop(home.number, (source.snapshot(), 0))
        end = min(len(KEYS), start + self.rng.randint(1, 3))
        self.apply(home, home.plan_scan(snapshot, range(start, end)))
        if end < len(KEYS) and self.rng.random() < 0.8:
            self.scans[home.number] = snapshot, end

    def step_delayed(self, *_: Home) -> None:
        if self.delayed:
            home, plan = self.delayed.pop(self.rng.randrange(len(self.delayed)))
            home.apply(plan)
            self.check(home)

    def step_gc(self, home: Home, _: Home) -> None:
        home.collect_garbage()

    def step_replace(self, home: Home, _: Home) -> None:
        if self.mutant == "HOME_NUMBER_REUSED":
            self.homes[self.homes.index(home)] = Home(home.number, self.mutant, home.clock)
        elif self.created < HOMES:
            self.homes[self.homes.index(home)] = Home(self.created, self.mutant, 1)
            self.created += 1

    def follow(self, home: Home, source: Home) -> str:
        """Streams all that the source has, and returns what came of it."""
        result = "idle"
        while (start := home.position(source.number)) < source.clock:
            page = source.page(home, start, source.clock)
            if page and home.is_below_baseline(page):
                return "idle" if self.mutant == "BASELINE_NEVER_SCANS" else "scan"
            if page and not home.plan_stream([page]):
                page = source.page(home, start, min(c.ts for c in source.history if c.ts > start))
            plan = home.plan_stream([page]) if page else None
            if not plan:
                return "idle" if page and self.mutant == "LARGE_JOIN_REFUSED" else "scan"
            home.apply(plan)
            result = "joined" if plan.rows else result
        return result

    def heal(self, links: list[tuple[Home, Home]]) -> None:
        """Scans run in lockstep, which is the worst case for baselines."""
        for _ in range(HEAL_ROUNDS):
            passes = [[self.follow(*link) for link in links] for _ in self.homes]
            if all(result == "idle" for results in passes for result in results):
                return
            stuck = [link for link, result in zip(links, passes[-1]) if result == "scan"]
            sources = {home.number: (home, source.snapshot()) for home, source in stuck}
            for home, snapshot in sources.values():
                for key in KEYS:
                    home.apply(home.plan_scan(snapshot, range(key, key + 1)))
        raise Violation("replication never goes idle")

    def check_end(self) -> None:
        current = [home.number for home in self.homes]
        awaited = range(HOMES) if self.mutant == "REMOVED_HOME_AWAITED" else current
        for home in self.homes:
            self.check(home)
            require(home.states == self.homes[0].states, "homes differ")
            spans = {tuple(vector[n] for n in awaited) for vector in home.progress.vectors}
            require(len(spans) == 1, "a home never catches up")
        for state in self.homes[0].states.values():
            require(not any(e.is_dead and e.home in current for e in state), "a dead share stays")
            sellable = accepts(state, "stock", self.mutant)
            require(sellable or not any(rights(state)), "a stock can be neither sold nor deleted")

    def run(self) -> None:
        rare = self.rng.choice((0, 1, 1))
        weights: dict[Callable[[Home, Home], None], int] = {
            self.step_write: self.rng.choice((10, 30)),
            self.step_retry: 1,
            self.step_lend: 6,
            self.step_send: 10,
            self.step_receive: 40,
            self.step_delayed: 8,
            self.step_scan: rare * self.rng.choice((3, 30)),
            self.step_gc: rare * self.rng.choice((0, 2)),
            self.step_replace: rare * self.rng.choice((0, 1)),
        }
        for step in self.rng.choices(list(weights), list(weights.values()), k=STEPS):
            home, other = self.rng.sample(self.homes, 2)
            before = home.clock
            step(home, other)
            if home.clock != before:
                self.check(home)
            require(bool(rare) or len(set(home.progress.vectors)) == 1, "a partial transaction")
        reach = self.rng.choice((HOMES, 1))  # 1 makes a chain
        pairs = permutations(enumerate(self.homes), 2)
        links = [(a, b) for (i, a), (k, b) in pairs if abs(i - k) <= reach]
        self.rng.shuffle(links)
        if self.rng.random() < 0.3:  # a partition outlasts the retention
            for home in self.homes:
                home.commit({})
                home.collect_garbage()
        self.heal(links)
        self.check_end()


def first_violation(mutant: str, seeds: int) -> str | None:
    for seed in range(seeds):
        try:
            World(seed, mutant).run()
        except Violation as violation:
            return f"seed {seed}: {violation}"
    return None


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=int, default=200)
    seeds = parser.parse_args().seeds
    failed = 0
    for mutant in ["", *MUTANTS]:
        violation = first_violation(mutant, MUTANT_SEEDS if mutant else seeds)
        wrong = bool(violation) != bool(mutant)
        print("FAIL" if wrong else "ok  ", mutant or "protocol", violation or "no violation")
        failed += wrong
    print(f"{len(MUTANTS) + 1 - failed} passed, {failed} failed")
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main())
