# SPDX-License-Identifier: Apache-2.0
"""Good and bad histories for each checker of all_checkers.py."""
import unittest

from all_checkers import check
from all_history import (ABORTED, COMMITTED, REFUSED, TICKS_PER_MS, UNKNOWN, Add, Change, Commit, Consume, Delivery, Done, Emit, Expect, History,
                         Hold, Ledger, Member, Put, Read, Restore, Retry, Row, View, WatchBatch, Writer, Written)

K, A, B = b"k", b"a", b"b"


def ts(seconds):
    return int(seconds * 1000) * TICKS_PER_MS


def commit(time, *ops, **more):
    return Commit(**{"txn_id": b"\1", "ops": ops, "start": time - 0.1, "end": time + 0.1, "outcome": COMMITTED, "timestamp": ts(time), **more})


def refusal(time, *ops, **more):
    return commit(time, *ops, outcome=REFUSED, **more)


def read(time, row, at=None, **more):
    return Read(View([K], {K: row} if row else {}), ts(at or time), time - 0.1, time + 0.1, **more)


def delivered(time, payload, committed, **more):
    delivery = Delivery(Emit(K, payload), "01-0", str(committed), ts(committed), time)._replace(**more)
    return delivery, Done(Consume(K, delivery.position), time + 0.5)


class CheckersTest(unittest.TestCase):
    def good(self, *records):
        self.assertEqual(check(History(records)), [])

    def bad(self, checker, *records):
        self.assertEqual({text.split(":")[0] for text in check(History(records))}, {checker})

    def test_unknown_outcomes_must_be_settled(self):
        self.bad("unsettled", commit(1, Put(K, A), outcome=UNKNOWN))

    def test_reads_show_their_snapshot(self):
        writes = commit(1, Put(K, A)), commit(2, Put(K, B), outcome=ABORTED), commit(4, Put(K, None))
        self.good(*writes, read(3, Row(A)), read(5, None), read(5, Row(A), at=1, is_strong=False))
        for wrong in (read(3, None), read(3, Row(B)), read(5, Row(A), at=1), read(5, Row(A), at=1, is_strong=False, at_least=ts(4))):
            self.bad("reads", *writes, wrong)

    def test_a_strong_read_does_not_go_back_behind_another(self):
        slow, stale = commit(2, Put(K, A), end=9), read(4, None, at=1)
        self.good(slow, stale)
        self.bad("reads", slow, read(3, Row(A)), stale)

    def test_merges_count_once(self):
        adds = commit(1, Add(K, 5)), commit(2, Add(K, -2))
        self.good(*adds, read(3, Row(b"3")))
        self.bad("reads", *adds, read(3, Row(b"1")))
        members = commit(1, Member(K, B)), commit(2, Member(K, A)), commit(4, Member(K, B, remove=True))
        self.good(*members, read(3, Row(b"\1a\1b")), read(5, Row(b"\1a")))
        self.bad("reads", *members, read(3, Row(b"\1b")))

    def test_a_commit_holds_at_its_timestamp(self):
        first = commit(2, Put(K, A))
        self.good(first, commit(3, Expect(K, A), Put(K, B), Add(B, 1, 0, 1), views=[View(b"", {K: Row(A)})]))
        for wrong in (commit(3, Expect(K, None)), commit(3, Add(B, -1, 0)), commit(3, Add(B, 2, 0, 1)), commit(3, views=[View(b"", {})]),
                      commit(2, Put(K, B)), commit(3, Put(K, B), timestamp=ts(1))):
            self.bad("commits", first, wrong)

    def test_a_refused_bound_needs_a_reason(self):
        deposit, refused = commit(1, Add(K, 5)), refusal(3, Add(K, -5, 0))
        self.good(commit(1, Add(K, 5), end=4), refused)
        self.good(deposit, commit(3, Add(K, -1)), refused)
        self.good(deposit, refusal(3, Add(K, 5, 0, 9)))
        self.bad("refusals", deposit, refused)
        self.bad("refusals", deposit, commit(3, Add(K, -1), outcome=ABORTED), refused)
        self.bad("refusals", deposit, commit(4, Add(K, -1)), refused)

    def test_a_refused_condition_needs_a_reason(self):
        writes = commit(1, Put(K, B)), commit(2, Put(K, A)), commit(5, Put(K, B, 10000))
        self.good(*writes, refusal(2, Expect(K, A)), refusal(5, Expect(K, A)), refusal(15, Expect(K, B)), refusal(15, Expect(K, None)))
        for wrong in (refusal(3, Expect(K, A)), refusal(8, Expect(K, B)), refusal(20, Expect(K, None)), refusal(3, Consume(K, "1")),
                      refusal(3, Expect(K, A), Expect(B, A), key=K)):
            self.bad("refusals", *writes, wrong)

    def test_a_retry_gets_the_first_outcome(self):
        self.good(Retry(commit(1), commit(2, timestamp=ts(1))))
        self.bad("retries", Retry(commit(1), commit(2)))
        self.bad("retries", Retry(refusal(1), commit(1)))

    def test_expiry_follows_true_time(self):
        put, row = commit(1, Put(K, A, 10000)), Row(A, ts(11))
        self.good(put, read(10, row), read(11, None), read(20, row, at=5, is_strong=False))
        self.bad("expiry", put, read(5, None, at=1000))
        self.bad("expiry", put, read(20, row, at=5))
        self.bad("reads", put, read(11, None), read(12, row, at=10))

    def test_a_watch_is_complete_and_ordered(self):
        writes = commit(1, Put(K, A), Put(B, A)), commit(2, Put(K, None))
        one, two = Change(ts(1), K, Row(A)), Change(ts(2), K, None)
        self.good(*writes, WatchBatch(K, 1, ts(1), [one]), WatchBatch(K, ts(1), ts(3), [two]))
        for changes in ([one], [two, one], [one, one, two], [one._replace(row=Row(B)), two]):
            self.bad("watches", *writes, WatchBatch(K, 1, ts(2), changes))
        self.bad("watches", WatchBatch(K, ts(2), ts(1), []))

    def test_a_watch_shows_an_expiry_unless_the_key_was_overwritten(self):
        put, expiry = commit(1, Put(K, A, 10000)), Change(ts(11), K, None, expired=True)
        self.good(put, WatchBatch(K, ts(5), ts(20), [expiry]))
        for changes in ([], [expiry, expiry], [expiry._replace(expired=False)]):
            self.bad("watches", put, WatchBatch(K, ts(5), ts(20), changes))
        self.bad("watches", put, commit(2, Put(K, B)), WatchBatch(K, ts(5), ts(20), [expiry]))

    def test_a_version_names_its_writers(self):
        writes = commit(1, Add(K, 1), txn_id=A, note="why"), commit(1, Add(K, 1), txn_id=B), commit(1, Add(K, 1), outcome=ABORTED)
        one, two = Writer(A, "why"), Writer(B)
        self.good(*writes, Written(ts(1), K, [two, one]))
        for wrong in ([], [one], [one, two, two], [one, two, Writer(b"\1")], [Writer(A, "again"), two], [one, Writer(B, user="root")]):
            self.bad("writers", *writes, Written(ts(1), K, wrong))

    def test_an_expiry_has_no_writer(self):
        put = commit(1, Put(K, A, 10000))
        self.good(put, Written(ts(11), K, []))
        self.bad("writers", put, Written(ts(11), K, [Writer(put.txn_id)]))

    def test_a_ledger_has_a_snapshot_and_each_later_change_once(self):
        writes = commit(1, Put(K, A)), commit(3, Put(K, B)), commit(5, Put(K, None))
        row, one, two = Change(ts(1), K, Row(A)), Change(ts(3), K, Row(B)), Change(ts(5), K, None)

        def sealed(*batches):
            seals = [WatchBatch(b"", ts(2 * number), ts(2 * number + 2), changes) for number, changes in enumerate(batches, 1)]
            return Ledger(6, [ts(2)], [row], seals)
        right = sealed([one], [two])
        self.good(*writes, right, sealed([one])._replace(start=4))
        for wrong in (sealed([one]), sealed([], [two]), sealed([one], [one, two]), sealed([], [one, two]), right._replace(starts=[ts(2), ts(4)]),
                      *(right._replace(rows=rows) for rows in ([], [row, row], [one], [row._replace(timestamp=ts(2))]))):
            self.bad("ledger", *writes, wrong)

    def test_effects_are_delivered_in_order(self):
        base = commit(1, Emit(K, A)), commit(2, Emit(K, B)), commit(2, Emit(K, b"c"), outcome=ABORTED), *delivered(3, A, 1)
        second, consume = delivered(4, B, 2), Consume(K, "2")
        self.good(*base, *second, *delivered(5, A, 1))
        self.good(*base, second[0], commit(5, consume), refusal(6, consume))
        for wrong in ((), second[:1], delivered(3.2, B, 2), delivered(4, B, 2, position="0"), delivered(4, B, 2, id="02-0"),
                      second + delivered(5, B, 2, id="01-1"), second + delivered(5, b"c", 2), (*second, commit(5, consume), commit(6, consume))):
            self.bad("effects", *base, *wrong)

    def test_locks_exclude_and_fence(self):
        base = commit(1, Put(K, A, 9000)), commit(4, Put(K, B, 9000)), Hold(K, B, ts(4), 4, 5)
        release = commit(3, Put(K, None))
        self.good(*base, release, Hold(K, A, ts(1), 1, 2), commit(2, Put(b"/fenced", b"9")), commit(5, Put(b"/fenced", b"10")))
        self.bad("locks", *base)
        self.bad("locks", *base, release, Hold(K, A, ts(1), 1, 4.5))
        self.bad("locks", commit(2, Put(b"/fenced", b"10")), commit(5, Put(b"/fenced", b"9")))

    def test_a_restore_equals_the_model(self):
        writes = commit(1, Put(K, A), Put(B, A, 5000)), commit(3, Put(K, B))
        self.good(*writes, Restore(2, ts(2), ts(4), {K: Row(A), B: Row(A, ts(6))}), Restore(2, ts(2), ts(7), {K: Row(A)}))
        for wrong in (Restore(2, ts(2), ts(4), {K: Row(A)}), Restore(2, ts(2), ts(7), {K: Row(B)}), Restore(4, ts(2), ts(7), {K: Row(A)})):
            self.bad("backups", *writes, wrong)
