# SPDX-License-Identifier: Apache-2.0
"""The checker accepts what the reported loss explains, and nothing else."""
import unittest

from drill_checker import check_messages, check_retry, check_rows, check_sellout, check_settled, retryable
from drill_model import BASE, SEATS, STOCK, Commit, Ledger, Loss


def sale(number, **more):
    fields = {"order": b"o/%d" % number, "puts": (b"p",), "counter": b"c", "digit": number, "seats": 1, "emits": True, "timestamp": 10 * number}
    return Commit(b"v%d" % number, **{**fields, **more})


def rows_of(*numbers):
    """Returns the state after exactly these sales."""
    return {**{b"o/%d" % n: b"v%d" % n for n in numbers}, b"p": b"v%d" % max(numbers), b"c": b"%d" % sum(BASE ** n for n in numbers),
            SEATS: b"%d" % (STOCK - len(numbers))}


def messages_of(*numbers):
    return [(b"o/%d" % n, b"v%d" % n) for n in numbers]


class Case(unittest.TestCase):
    def setUp(self):
        self.ledger = Ledger(commits=[sale(1), sale(2), sale(3)])

    def expect(self, problems, *kinds):
        problems = list(problems)
        self.assertEqual({problem.split(":")[0] for problem in problems}, set(kinds), problems)

    def expect_rows(self, rows, *kinds):
        self.expect(check_rows(self.ledger, rows), *kinds)


class RowsTest(Case):
    def test_a_complete_state_passes(self):
        self.expect_rows(rows_of(1, 2, 3))

    def test_an_unreported_loss_fails(self):
        self.expect_rows(rows_of(1, 2), "missing", "resurrected", "stock")

    # Regression: a report also excused what was lost later, while nodes and homes were replaced.
    def test_a_report_excuses_nothing_after_the_first_check(self):
        self.ledger.announce(Loss(10))
        self.ledger.settle(rows_of(1, 2))
        self.expect(check_settled(self.ledger, rows_of(1, 2)))
        self.expect(check_settled(self.ledger, rows_of(1)), "missing")
        self.expect(check_settled(self.ledger, rows_of(1, 2, 3)), "resurrected")

    def test_a_possible_loss_excuses_only_later_commits(self):
        self.ledger.announce(Loss(20))
        self.expect_rows(rows_of(1, 2))
        self.expect_rows(rows_of(1, 2, 3))
        self.expect_rows(rows_of(1, 3), "missing", "stock")

    def test_an_undone_commit_must_be_gone(self):
        self.ledger.announce(Loss(20, certain=True))
        self.expect_rows(rows_of(1, 2))
        self.expect_rows(rows_of(1, 2, 3), "resurrected", "stock")

    def test_no_report_excuses_a_secured_commit(self):
        self.ledger.secure()
        self.ledger.announce(Loss(0, partial=True))
        self.expect_rows(rows_of(1, 3), "missing", "stock")

    def test_a_rewind_gives_up_only_later_commits(self):
        self.ledger.secure()
        self.ledger.rewind(20)
        self.ledger.announce(Loss(10, certain=True))
        self.expect_rows(rows_of(1, 2))
        self.expect_rows(rows_of(1), "missing", "resurrected", "stock")

    def test_a_report_does_not_excuse_the_future(self):
        self.ledger.announce(Loss(0))
        self.ledger.commits.append(sale(4))
        self.expect_rows(rows_of(4))
        self.expect_rows(rows_of(1, 2, 3), "missing", "resurrected", "stock")

    def test_a_report_is_for_its_home(self):
        self.ledger = Ledger(commits=[sale(1, region="eu"), sale(2, region="us"), sale(3, region="eu")])
        self.ledger.announce(Loss(0, region="us"))
        self.expect_rows(rows_of(1, 3))
        self.expect_rows(rows_of(2, 3), "missing", "stock")

    def test_a_report_is_for_its_keys(self):
        self.ledger.announce(Loss(0, partial=True, start=b"o/2", end=b"o/3"))
        self.expect_rows(rows_of(1, 3))
        self.expect_rows(rows_of(2, 3), "missing")

    def test_half_a_commit_needs_a_report_that_says_so(self):
        torn = {**rows_of(1, 2), b"o/3": b"v3"}
        self.ledger.announce(Loss(20))
        self.expect_rows(torn, "missing", "resurrected", "stock")
        self.ledger.announce(Loss(20, partial=True))
        self.expect_rows(torn)

    def test_an_unacknowledged_commit_is_whole_or_absent(self):
        self.ledger.commits[2].timestamp = None
        self.expect_rows(rows_of(1, 2))
        self.expect_rows(rows_of(1, 2, 3))
        self.expect_rows({**rows_of(1, 2), b"p": b"v3"}, "resurrected")

    def test_a_deleted_row_must_stay_deleted(self):
        self.ledger.commits.append(Commit(b"v4", deletes=(b"p",), timestamp=40))
        self.expect_rows(rows_of(1, 2, 3), "resurrected")

    def test_a_foreign_row_or_value_fails(self):
        self.expect_rows({**rows_of(1, 2, 3), b"x": b"v1"}, "invented")
        self.expect_rows({**rows_of(1, 2, 3), b"p": b"other"}, "invented")

    def test_a_counter_shows_each_increment(self):
        for change, kind in ((BASE ** 2, "duplicated"), (-BASE ** 2, "missing"), (BASE ** 5, "invented")):
            rows = rows_of(1, 2, 3)
            self.expect_rows({**rows, b"c": b"%d" % (int(rows[b"c"]) + change)}, kind)


class MessagesTest(Case):
    def expect_messages(self, rows, delivered, *kinds):
        self.expect(check_messages(self.ledger, "", rows, delivered), *kinds)

    def test_each_message_arrives_under_one_id(self):
        self.expect_messages(rows_of(1, 2, 3), messages_of(1, 2, 3))
        self.expect_messages(rows_of(1, 2, 3), messages_of(1, 3), "missing")
        self.expect_messages(rows_of(1, 2, 3), messages_of(1, 2, 2, 3), "duplicated")

    def test_a_message_shares_the_fate_of_its_commit(self):
        self.ledger.announce(Loss(20, certain=True))
        self.expect_messages(rows_of(1, 2), messages_of(1, 2))
        self.expect_messages(rows_of(1, 2), messages_of(1, 2, 3), "resurrected")

    def test_a_consumed_message_returns_only_as_reported(self):
        self.ledger.commits.append(Commit(b"v4", consumes=b"o/1", timestamp=40))
        self.expect_messages(rows_of(1, 2, 3), messages_of(1, 2, 3), "resurrected")
        self.ledger.announce(Loss(30, certain=True))
        self.expect_messages(rows_of(1, 2, 3), messages_of(1, 2, 3))
        self.expect_messages(rows_of(1, 2, 3), messages_of(2, 3), "missing")

    def test_a_lost_outbox_must_be_reported(self):
        self.ledger.secure()
        self.ledger.announce(Loss(30))
        self.expect_messages(rows_of(1, 2, 3), [], "missing")
        self.ledger.announce(Loss(30, outbox=True))
        self.expect_messages(rows_of(1, 2, 3), [])

    def test_a_message_may_outlive_its_rows_only_as_reported(self):
        self.ledger.announce(Loss(20))
        self.expect_messages(rows_of(1, 2), messages_of(1, 2, 3), "resurrected")
        self.expect_messages(rows_of(1, 2, 3), messages_of(1, 2), "missing")
        self.ledger.losses.clear()
        self.ledger.announce(Loss(20, rows_only=True))
        self.expect_messages(rows_of(1, 2), messages_of(1, 2, 3))
        self.expect_messages(rows_of(1, 2), messages_of(1, 2), "missing")

    def test_a_message_stays_in_its_home(self):
        self.expect(check_messages(self.ledger, "us", rows_of(1, 2, 3), messages_of(1)), "invented")


class RetriesAndSeatsTest(Case):
    def test_a_retry_gets_the_original_timestamp(self):
        commit = self.ledger.commits[0]
        self.expect(check_retry(commit, 10))
        self.expect(check_retry(commit, 99), "retry")
        self.expect(check_retry(commit, ValueError("already used")), "retry")

    def test_surviving_commits_are_retried(self):
        self.ledger.announce(Loss(20))
        self.assertEqual(retryable(self.ledger, rows_of(1, 2)), self.ledger.commits[:2])
        self.assertEqual(retryable(self.ledger, rows_of(1, 2, 3)), self.ledger.commits)

    def test_commits_that_were_undone_in_place_are_retried(self):
        self.ledger.announce(Loss(20, certain=True, keeps_outcomes=True))
        self.assertEqual(retryable(self.ledger, rows_of(1, 2)), self.ledger.commits)

    def test_each_seat_is_sold_exactly_once(self):
        self.expect(check_sellout(self.ledger, rows_of(1, 2, 3), STOCK - 3))
        self.expect(check_sellout(self.ledger, rows_of(1, 2, 3), 2 * (STOCK - 3)), "oversold")
        self.expect(check_sellout(self.ledger, rows_of(1, 2, 3), STOCK - 4), "frozen")

    def test_a_seat_is_sold_again_only_after_a_report(self):
        self.expect(check_sellout(self.ledger, rows_of(1, 2), STOCK - 2), "oversold")
        self.ledger.announce(Loss(20))
        self.expect(check_sellout(self.ledger, rows_of(1, 2), STOCK - 2))
