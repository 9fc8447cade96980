# SPDX-License-Identifier: Apache-2.0
"""A home with its sender and receiver (docs/internals/protocols/active-active.md)."""

from dataclasses import dataclass, field

from homes_state import EMPTY, ZERO, State, Vector, assign, beyond, join, upper

KEYS = range(4)
JOIN_KEYS = 3  # so a transaction on all keys does not fit into a join
COMPLETE = 1 << 60


@dataclass(frozen=True)
class Progress:
    """Each key is a span."""

    vectors: tuple[Vector, ...] = (ZERO,) * len(KEYS)
    baselines: tuple[Vector, ...] = (ZERO,) * len(KEYS)


@dataclass(frozen=True)
class Row:
    state: State
    news: Vector
    vector: Vector = ZERO


@dataclass(frozen=True)
class Commit:
    ts: int
    rows: dict[int, Row]
    progress: Progress


@dataclass(frozen=True)
class Page:
    source: int
    start: int
    end: int
    rows: dict[int, Row]
    progress: Progress


@dataclass(frozen=True)
class Join:
    """A receiver's transaction. Other commits can come between its planning and its commit."""

    old: Progress
    new: Progress
    rows: dict[int, Row]


@dataclass
class Home:
    number: int
    mutant: str
    clock: int
    horizon: int = 0
    progress: Progress = Progress()
    states: dict[int, State] = field(default_factory=lambda: dict.fromkeys(KEYS, EMPTY))
    history: list[Commit] = field(default_factory=list)
    outcomes: set[int] = field(default_factory=set)

    def vector(self, key: int) -> Vector:
        return assign(self.progress.vectors[key], self.number, COMPLETE)

    def position(self, source: int) -> int:
        pick = max if self.mutant == "RESUME_FROM_BEST_SPAN" else min
        return pick(vector[source] for vector in self.progress.vectors)

    def commit(self, rows: dict[int, Row]) -> None:
        self.clock += 1
        self.states.update((key, row.state) for key, row in rows.items())
        self.history.append(Commit(self.clock, rows, self.progress))

    def collect_garbage(self) -> None:
        self.horizon = self.clock
        self.history = [Commit(self.clock, {}, self.progress)]
        if self.mutant == "GC_DROPS_RETAINED":
            self.states = dict.fromkeys(KEYS, EMPTY) | self.existing(retained=False)

    def existing(self, retained: bool) -> dict[int, State]:
        return {k: s for k, s in self.states.items() if any(retained or not e.is_dead for e in s)}

    def progress_at(self, ts: int) -> Progress:
        stored = next((c.progress for c in reversed(self.history) if c.ts <= ts), Progress())
        return Progress(tuple(assign(v, self.number, ts) for v in stored.vectors), stored.baselines)

    def news_in(self, key: int, row: Row) -> Vector:
        return row.news if self.mutant == "NEWS_CIRCULATES" else beyond(row.news, self.vector(key))

    def page(self, receiver: "Home", start: int, end: int) -> Page | None:
        """Returns None if the history is gone."""
        if start < self.horizon and self.mutant != "HORIZON_IGNORED":
            return None
        if self.mutant != "PAGE_SPANS_BASELINE":
            baselines = self.progress_at(start + 1).baselines
            rises = (c.ts for c in self.history if c.ts > start and c.progress.baselines != baselines)
            end = min(end, next(rises, COMPLETE) - 1)
        progress = self.progress_at(end)
        rows: dict[int, Row] = {}
        for commit in (c for c in self.history if start < c.ts <= end):
            for key, row in commit.rows.items():
                merged = key in rows and self.mutant != "LAST_NEWS_ONLY"
                news = upper(row.news, rows[key].news if merged else ZERO)
                if self.mutant == "OWN_WRITES_ONLY":
                    news = assign(ZERO, self.number, news[self.number])
                rows[key] = Row(row.state, news, progress.vectors[key])
        rows = {key: row for key, row in rows.items() if any(receiver.news_in(key, row))}
        return Page(self.number, start, end, rows, progress)

    def snapshot(self) -> Page:
        self.clock += 1
        progress = self.progress_at(self.clock)
        states = self.existing(retained=self.mutant != "SCAN_SKIPS_RETAINED")
        rows = {key: Row(state, ZERO, progress.vectors[key]) for key, state in states.items()}
        return Page(self.number, 0, self.clock, rows, progress)

    def is_below_baseline(self, page: Page) -> bool:
        below = any(any(beyond(page.progress.baselines[key], self.vector(key))) for key in KEYS)
        return below and self.mutant != "BASELINE_IGNORED"

    def raised(self, page: Page, keys: range) -> tuple[Vector, ...]:
        return tuple(
            assign(upper(ours, theirs), self.number, 0) if key in keys else ours
            for key, ours, theirs in zip(KEYS, self.progress.vectors, page.progress.vectors)
        )

    def plan_stream(self, pages: list[Page]) -> Join | None:
        """Coalesces the longest usable prefix of one sender's pages."""
        plan: Join | None = None
        position = self.position(pages[0].source)
        for page in pages:
            if self.is_below_baseline(page) or (page.start > position and self.mutant != "GAP_IGNORED"):
                break
            if page.end <= position:
                continue
            rows = dict(plan.rows) if plan else {}
            for key, row in page.rows.items():
                if any(news := self.news_in(key, row)):
                    merged = key in rows and self.mutant != "COALESCED_NEWS_LOST"
                    news = upper(news, rows[key].news if merged else ZERO)
                    rows[key] = Row(row.state, news, row.vector)
            if len(rows) > JOIN_KEYS:
                break
            if self.mutant == "COALESCED_LAST_VECTOR":
                rows = {k: Row(r.state, r.news, page.progress.vectors[k]) for k, r in rows.items()}
            plan = Join(self.progress, Progress(self.raised(page, KEYS), self.progress.baselines), rows)
            position = page.end
        return plan

    def plan_scan(self, snapshot: Page, keys: range) -> Join:
        local = self.existing(retained=self.mutant != "SCAN_SKIPS_LOCAL_RETAINED")
        rows = {}
        for key in keys:
            if key in snapshot.rows or (key in local and self.mutant != "SCAN_SKIPS_LOCAL"):
                row = snapshot.rows.get(key, Row(EMPTY, ZERO, snapshot.progress.vectors[key]))
                if self.joined(key, row).state != self.states[key]:
                    rows[key] = row
        old = self.progress
        vectors = self.raised(snapshot, KEYS if self.mutant == "SCAN_RAISES_ALL" else keys)
        baselines = tuple(upper(old.baselines[k], beyond(vectors[k], old.vectors[k])) for k in KEYS)
        return Join(old, Progress(vectors, baselines), rows)

    def joined(self, key: int, row: Row) -> Row:
        state = join(self.states[key], self.vector(key), row.state, row.vector, self.mutant)
        anyone = self.mutant == "ANY_HOME_REMOVES_DEAD"
        dead = {entry for entry in state if entry.is_dead and (anyone or entry.home == self.number)}
        if not dead or self.mutant == "DEAD_SHARE_STAYS":
            return Row(state, row.news)
        if self.mutant == "DEAD_REMOVAL_SILENT":
            return Row(state - dead, row.news)
        return Row(state - dead, assign(row.news, self.number, self.clock + 1))

    def apply(self, plan: Join) -> None:
        if plan.old != self.progress and self.mutant != "PROGRESS_UNCHECKED":
            return
        rows = {key: self.joined(key, row) for key, row in plan.rows.items()}
        if self.mutant == "UNCHANGED_SKIPPED":
            rows = {key: row for key, row in rows.items() if row.state != self.states[key]}
        self.progress = plan.new
        self.commit(rows)
