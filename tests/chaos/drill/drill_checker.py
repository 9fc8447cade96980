# SPDX-License-Identifier: Apache-2.0
"""Compares what the application finds after a recovery with its ledger. Each function yields problems as "KIND: details"."""
from collections.abc import Iterator
from typing import Optional, Union

from drill_model import BASE, SEATS, STOCK, Commit, Fate, Ledger

Rows = dict[bytes, bytes]


def describe(commit: Commit) -> str:
    where = f" in {commit.region}" if commit.region else ""
    return f"commit {commit.name.decode()}{where} at {commit.timestamp}{', secured' if commit.secured else ''}"


def keys_of(commit: Commit) -> list[bytes]:
    keys = (commit.order, *commit.puts, *commit.deletes, commit.counter, SEATS if commit.seats else None, commit.consumes)
    return [key for key in keys if key is not None]


def may_be_partial(ledger: Ledger, commit: Commit) -> bool:
    return any(loss.partial and loss.covers(commit, key) for loss in ledger.losses_of(commit) for key in keys_of(commit))


def fate_of(ledger: Ledger, commit: Commit, key: bytes, rows: Rows, is_message: bool = False) -> Fate:
    """A commit that may be lost, but only as a whole, shares the fate of its order row."""
    if may_be_partial(ledger, commit) and not commit.secured:
        return Fate.EITHER  # the other shards abort a transaction whose prepare one shard has lost
    fate = ledger.fate(commit, key, is_message)
    follows_order = not any(loss.rows_only for loss in ledger.losses_of(commit)) if is_message else key != commit.order
    if fate is Fate.EITHER and commit.order is not None and follows_order:
        return Fate.KEPT if commit.order in rows else Fate.UNDONE
    return fate


def check_register(what: str, writes: list[tuple[Commit, Fate, Optional[bytes]]], found: Optional[bytes]) -> Iterator[str]:
    """The value must be that of the last kept write, or of a later one that may have survived."""
    allowed: set[Optional[bytes]] = {None}
    last = None
    for commit, fate, value in writes:
        if fate is Fate.KEPT:
            allowed, last = {value}, commit
        elif fate is Fate.EITHER:
            allowed.add(value)
    if found in allowed:
        return
    source = next((commit for commit, _, value in reversed(writes) if value == found), None)
    if found is None:
        assert last is not None
        yield f"missing: {what} of {describe(last)}"
    elif source is None:
        yield f"invented: {what} is {found!r}, which nobody wrote"
    else:
        yield f"resurrected: {what} is from {describe(source)}" + (f", not from {describe(last)}" if last else "")


def check_counter(ledger: Ledger, key: bytes, rows: Rows) -> Iterator[str]:
    rest = int(rows.get(key, b"0"))
    for commit in ledger.commits:
        if commit.counter != key:
            continue
        times = rest // BASE ** commit.digit % BASE
        rest -= times * BASE ** commit.digit
        fate = fate_of(ledger, commit, key, rows)
        if times > 1:
            yield f"duplicated: counter {key!r} has {times} increments of {describe(commit)}"
        elif times == 0 and fate is Fate.KEPT:
            yield f"missing: counter {key!r} lacks the increment of {describe(commit)}"
        elif times == 1 and fate is Fate.UNDONE:
            yield f"resurrected: counter {key!r} has the increment of {describe(commit)}"
    if rest != 0:
        yield f"invented: counter {key!r} is off by {rest}"


def seats_sold(ledger: Ledger, rows: Rows, *fates: Fate) -> int:
    return sum(commit.seats for commit in ledger.commits if fate_of(ledger, commit, SEATS, rows) in fates)


def check_rows(ledger: Ledger, rows: Rows) -> Iterator[str]:
    """Takes all rows of the keyspace, or of one home once replication has caught up."""
    writes: dict[bytes, list[tuple[Commit, Fate, Optional[bytes]]]] = {}
    for commit in ledger.commits:
        for key in filter(None, (commit.order, *commit.puts, *commit.deletes)):
            writes.setdefault(key, []).append((commit, fate_of(ledger, commit, key, rows), None if key in commit.deletes else commit.name))
    counters = {commit.counter for commit in ledger.commits if commit.counter is not None}
    for key in sorted((writes.keys() | rows.keys()) - counters - {SEATS}):
        yield from check_register(f"row {key!r}", writes.get(key, []), rows.get(key))
    for key in sorted(counters):
        yield from check_counter(ledger, key, rows)
    least, most = STOCK - seats_sold(ledger, rows, Fate.KEPT, Fate.EITHER), STOCK - seats_sold(ledger, rows, Fate.KEPT)
    if SEATS not in rows or not least <= int(rows[SEATS]) <= most:
        yield f"stock: it reads {rows.get(SEATS)!r}, but {least} to {most} seats are left"


def check_settled(ledger: Ledger, rows: Rows) -> Iterator[str]:
    """A report excuses no change after the application has seen what survived."""
    for commit in ledger.commits:
        if commit.survived not in (None, commit.order in rows):
            yield f"{'missing' if commit.survived else 'resurrected'}: the order of {describe(commit)}, since the last check"


def check_messages(ledger: Ledger, region: str, rows: Rows, delivered: list[tuple[bytes, bytes]]) -> Iterator[str]:
    """Takes the key and payload of each distinct message that one home has delivered."""
    writes: dict[bytes, list[tuple[Commit, Fate, Optional[bytes]]]] = {}
    for commit in ledger.commits:
        if commit.region != region:
            continue
        for key, value in ((commit.order if commit.emits else None, commit.name), (commit.consumes, None)):
            if key is not None:
                fate = fate_of(ledger, commit, key, rows, is_message=True)
                is_lost = fate is Fate.KEPT and value is not None and any(loss.outbox for loss in ledger.losses_of(commit))
                writes.setdefault(key, []).append((commit, Fate.EITHER if is_lost else fate, value))
    found = dict(delivered)
    for key in sorted(writes.keys() | found.keys()):
        yield from check_register(f"message {key!r}", writes.get(key, []), found.get(key))
        if sum(other == key for other, _ in delivered) > 1:
            yield f"duplicated: message {key!r} exists under several IDs"


def retryable(ledger: Ledger, rows: Rows) -> list[Commit]:
    """Returns the acknowledged commits whose outcome must have survived, in a home that still exists."""
    def has_outcome(commit: Commit, order: bytes) -> bool:
        if any(loss.keeps_outcomes for loss in ledger.losses_of(commit)):
            return True
        return fate_of(ledger, commit, order, rows, is_message=True) is Fate.KEPT

    return [commit for commit in ledger.commits if commit.timestamp is not None and commit.order is not None
            and commit.home == ledger.homes.get(commit.region, 0) and has_outcome(commit, commit.order)]


def check_retry(commit: Commit, outcome: Union[int, Exception]) -> Iterator[str]:
    if outcome != commit.timestamp:
        yield f"retry: {describe(commit)} got {outcome!r}"


def check_sellout(ledger: Ledger, rows: Rows, sold: int) -> Iterator[str]:
    """Takes the rows before the sellout, and how many seats all homes together then sold."""
    left = STOCK - seats_sold(ledger, rows, Fate.KEPT)
    shown = int(rows.get(SEATS, b"0"))
    if sold > min(left, shown):
        yield f"oversold: {sold} seats were sold, but only {min(left, shown)} were left"
    elif sold < shown:
        yield f"frozen: only {sold} of {shown} seats could be sold"
