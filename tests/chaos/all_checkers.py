# SPDX-License-Identifier: Apache-2.0
"""Each checker compares one kind of answer with the model, and yields the violations."""
import bisect
import collections
import functools
import itertools
import math
from collections.abc import Iterator

from all_history import (REFUSED, TICKS_PER_MS, UNKNOWN, Add, Change, Commit, Consume, Delivery, Done, Emit, Expect, History, Hold, Ledger, Op, Put,
                         Read, Restore, Retry, Row, WatchBatch, Writer, Written)
from all_model import Model, Timeline, Version

# Seconds by which a TTL may differ from true time: clock.max_lead_ms, plus the 0.9 s over which the nemesis spreads all clocks.
CLOCK_SLACK = 1.9
FENCED = b"/fenced"  # Lock holders write their tokens to keys with this suffix.


def _differences(found: dict[bytes, Row], expected: dict[bytes, Row]) -> Iterator[str]:
    for key in sorted(found.keys() | expected.keys()):
        if found.get(key) != expected.get(key):
            yield f"{key!r} is {found.get(key)}, but the model has {expected.get(key)}"


def _value(row: Row | None) -> bytes | None:
    return row.value if row else None


def _expiry_window(version: Version) -> tuple[float, float]:
    """Returns the earliest and the latest true time at which the version may expire."""
    if not version.row or not version.row.expires_at:
        return math.inf, math.inf
    ttl = (version.row.expires_at - version.timestamp) / TICKS_PER_MS / 1000
    return version.commit.start + ttl - CLOCK_SLACK, version.commit.end + ttl + CLOCK_SLACK


def _removals(model: Model) -> dict[Consume, list[float]]:
    """Returns when consumers began to acknowledge or consume each effect."""
    times = collections.defaultdict(list)
    for done in model.history.of(Done):
        times[done.effect].append(done.time)
    for commit in model.commits:
        for op in commit.ops:
            if isinstance(op, Consume):
                times[op].append(commit.start)
    return times


def commits(model: Model) -> Iterator[str]:
    """Reads, conditions and bounds hold at the commit timestamp, which respects real time. Merges commute, and need no order."""
    for commit in model.commits:
        at = commit.timestamp
        for view in commit.views:
            yield from (f"{text}: {commit}" for text in _differences(view.rows, model.rows(view.span, at - 1, at)))
        for op in commit.ops:
            if isinstance(op, Expect) and _value(model.version(op.key, at - 1).row_at(at)) != op.value:
                yield f"{op} did not hold: {commit}"
            if isinstance(op, Add) and not op.low <= int(_value(model.version(op.key, at).row) or 0) <= op.high:
                yield f"{op} left its bounds: {commit}"
            if isinstance(op, Put) and model.version(op.key, at).commit is not commit:
                yield f"{op.key!r} has two writes at one timestamp: {commit}"
            if isinstance(op, (Put, Expect)) and at < model.known(op.key, commit.start):
                yield f"ordered before an earlier change of {op.key!r}: {commit}"


def _values_during(model: Model, key: bytes, call: Commit) -> Iterator[bytes | None]:
    known, versions = model.known(key, call.start), model.versions[key]
    for index in range(model.index(key, known), len(versions)):
        version = versions[index]
        if version.commit.start > call.end:
            return
        earliest, latest = _expiry_window(version)
        if call.start <= latest:
            yield _value(version.row_at(known))
        if call.end >= earliest and (index + 1 == len(versions) or not version.row_at(versions[index + 1].timestamp)):
            yield None


def refusals(model: Model) -> Iterator[str]:
    """The reason for a refusal was true at some point during the call. Aborted transactions are never a reason."""
    removals = _removals(model)

    @functools.cache
    def total(key: bytes, sign: int, moment: str) -> Timeline:
        return Timeline((getattr(version.commit, moment), op.amount) for version in model.versions[key] for op in version.commit.ops
                        if isinstance(op, Add) and op.key == key and op.amount * sign > 0)

    def could_fail(op: Op, call: Commit) -> bool:
        if isinstance(op, Add):  # Acknowledged merges count, and concurrent ones may.
            lowest, highest = (total(op.key, sign, "start").before(call.end) + total(op.key, -sign, "end").before(call.start) for sign in (-1, 1))
            return lowest + op.amount < op.low or highest + op.amount > op.high
        if isinstance(op, Expect):
            return any(value != op.value for value in _values_during(model, op.key, call))
        return isinstance(op, Consume) and any(time < call.end for time in removals[op])

    for commit in model.history.of(Commit):
        if commit.outcome == REFUSED and not any(could_fail(op, commit) for op in commit.ops if commit.key in (b"", op.key)):
            yield f"refused without a reason: {commit}"


def retries(model: Model) -> Iterator[str]:
    """A retry gets the first outcome. The model applies it once, so reads and watches would show a second application."""
    for retry in model.history.of(Retry):
        if (retry.first.outcome, retry.first.timestamp) != (retry.again.outcome, retry.again.timestamp):
            yield f"the outcome changed: {retry}"


def reads(model: Model) -> Iterator[str]:
    """A read shows the state at its snapshot. A strong one misses nothing that was reported before it began."""
    for read in model.history.of(Read):
        yield from (f"{text}: {read}" for text in _differences(read.view.rows, model.rows(read.view.span, read.timestamp, read.timestamp)))
        if read.timestamp < read.at_least:
            yield f"older than requested: {read}"
        for key in model.keys(read.view.span) if read.is_strong else ():
            if read.timestamp < (known := model.known(key, read.start)):
                yield f"misses the change of {key!r} at {known}: {read}"


def expiry(model: Model) -> Iterator[str]:
    """Keys expire neither early nor late by true time."""
    for read in model.history.of(Read):
        for key in model.keys(read.view.span):
            version = model.version(key, read.timestamp)
            earliest, latest = _expiry_window(version)
            if key not in read.view.rows and read.end < earliest < math.inf:
                yield f"{key!r} expired {earliest + CLOCK_SLACK - read.end:.1f} s early: {version}, {read}"
            if key in read.view.rows and read.is_strong and read.start > latest:
                yield f"{key!r} outlived its TTL by {read.start - latest + CLOCK_SLACK:.1f} s: {version}, {read}"


def watches(model: Model) -> Iterator[str]:
    """Between two resolved marks a watch shows exactly the model's changes and expirations, in timestamp order."""
    return _batches(model, model.history.of(WatchBatch))


def _batches(model: Model, batches: list[WatchBatch]) -> Iterator[str]:
    # Merges of a key that share a timestamp make one version.
    rows = {(version.timestamp, key): version.row for key, versions in model.versions.items() for version in versions[1:]}
    changes = [Change(timestamp, key, row) for (timestamp, key), row in rows.items()]
    changes += [Change(row.expires_at, key, None, expired=True) for (timestamp, key), row in rows.items()
                if row and row.expires_at and model.version(key, row.expires_at).timestamp == timestamp]
    changes.sort(key=lambda change: change.timestamp)
    timestamps = [change.timestamp for change in changes]
    for batch in batches:
        between = changes[bisect.bisect_right(timestamps, batch.after):bisect.bisect_right(timestamps, batch.resolved)]
        expected = collections.Counter(change for change in between if change.key.startswith(batch.prefix))
        found = collections.Counter(batch.changes)
        if found != expected:
            yield f"({batch.after}, {batch.resolved}] lacks {list(expected - found)} and adds {list(found - expected)}"
        if batch.resolved < batch.after or any(one.timestamp > two.timestamp for one, two in itertools.pairwise(batch.changes)):
            yield f"out of order: {batch}"


def writers(model: Model) -> Iterator[str]:
    """A version names exactly the commits that wrote it, each with the note of its first attempt. An expiry names none."""
    expected = collections.defaultdict(set)
    for key, versions in model.versions.items():
        for version in versions[1:]:
            expected[version.timestamp, key].add(Writer(version.commit.txn_id, version.commit.note, model.history.user))
    for written in model.history.of(Written):
        if sorted(written.writers) != (right := sorted(expected[written.timestamp, written.key])):
            yield f"{written}, but the model has {right}"


def ledger(model: Model) -> Iterator[str]:
    """A ledger has one snapshot, and then each change once, under the right seal, up to the last acknowledged commit."""
    for found in model.history.of(Ledger):
        at = found.starts[0]
        if len(found.starts) > 1:
            yield f"has a gap: it starts at {found.starts}"
        rows = collections.Counter(found.rows)
        expected = collections.Counter(Change(model.version(key, at).timestamp, key, row) for key, row in model.rows(b"", at, at).items())
        if rows != expected:
            yield f"the snapshot at {at} lacks {list(expected - rows)} and adds {list(rows - expected)}"
        yield from _batches(model, found.seals)
        for key in model.versions:
            if found.seals[-1].resolved < (known := model.known(key, found.start)):
                yield f"ends before the change of {key!r} at {known}"


def effects(model: Model) -> Iterator[str]:
    """Exactly the committed effects are delivered, until acknowledged, with a stable identity and in order per key."""
    emitted = {op: commit for commit in model.commits for op in commit.ops if isinstance(op, Emit)}
    firsts: dict[Emit, Delivery] = {}
    for delivery in sorted(model.history.of(Delivery), key=lambda delivery: delivery.time):
        first, commit = firsts.setdefault(delivery.effect, delivery), emitted.get(delivery.effect)
        if commit is None:
            yield f"never committed: {delivery}"
        elif (delivery.id, delivery.position) != (first.id, first.position):
            yield f"the identity changed: {first}, {delivery}"
        elif not delivery.id.startswith(f"{commit.txn_id.hex()}-") or delivery.timestamp != commit.timestamp:
            yield f"names another commit: {delivery}, {commit}"
    removals = _removals(model)
    previous: dict[bytes, tuple[str, float]] = {}
    for effect, commit in emitted.items():
        if effect not in firsts or not (times := removals[Consume(effect.key, firsts[effect].position)]):
            yield f"{effect} was lost: {commit}"
            continue
        position, removed = previous.get(effect.key, ("", 0))
        if firsts[effect].position <= position or firsts[effect].time < removed:
            yield f"overtook the effect at {position}: {firsts[effect]}"
        previous[effect.key] = firsts[effect].position, min(times)
    consumed = collections.Counter(op for commit in model.commits for op in commit.ops if isinstance(op, Consume))
    yield from (f"{op} committed {count} times" for op, count in consumed.items() if count > 1)


def locks(model: Model) -> Iterator[str]:
    """A token is the timestamp at which a free lock was acquired. Holders do not overlap, and no write follows one with a larger token."""
    previous: dict[bytes, Hold] = {}
    for hold in sorted(model.history.of(Hold), key=lambda hold: hold.token):
        before = model.version(hold.key, hold.token - 1)
        if before.row_at(hold.token) or _value(model.version(hold.key, hold.token).row) != hold.owner:
            yield f"did not acquire a free lock: {hold}"
        slack = CLOCK_SLACK if before.row else 0  # Clocks matter only if the lock expired.
        if hold.key in previous and hold.start < previous[hold.key].end - slack:
            yield f"two holders: {previous[hold.key]}, {hold}"
        previous[hold.key] = hold
    for key, versions in model.versions.items():
        for one, two in itertools.pairwise(versions) if key.endswith(FENCED) else ():
            if one.row and two.row and int(two.row.value) < int(one.row.value):
                yield f"a stale holder wrote: {two.commit}"


def backups(model: Model) -> Iterator[str]:
    """A restore equals the state at the backup's timestamp, less what has expired since. That state has all earlier commits."""
    acknowledged = Timeline(((version.commit.end, version.timestamp) for versions in model.versions.values() for version in versions), max)
    for restore in model.history.of(Restore):
        expected = model.rows(b"", restore.timestamp, max(restore.timestamp, restore.read_at))
        expected.pop(restore.spared, None)
        yield from (f"{text}: backup at {restore.timestamp}, read at {restore.read_at}" for text in _differences(restore.rows, expected))
        if restore.timestamp < acknowledged.before(restore.start):
            yield f"the backup at {restore.timestamp} misses the commit at {acknowledged.before(restore.start)}"


ALL = (commits, refusals, retries, reads, expiry, watches, writers, ledger, effects, locks, backups)


def check(history: History) -> list[str]:
    """Returns the first few violations of each checker."""
    if unknown := [commit for commit in history.of(Commit) if commit.outcome == UNKNOWN]:
        return [f"unsettled: {len(unknown)} commits, so there is no model: {unknown[0]}"]
    model = Model(history)
    return [f"{checker.__name__}: {text}" for checker in ALL for text in itertools.islice(checker(model), 3)]
