# SPDX-License-Identifier: Apache-2.0
"""Each rule of PBFT, on one replica or client. The test plays all the other nodes."""
import asyncio
import json
import unittest
from dataclasses import replace
from unittest import mock

import consensus_path  # noqa: F401
from kv_clients import PbftClient
from kv_machine import KEYS_MAX, Machine, Reply, Request
from pbft_messages import (GENESIS, REQUEST_SIZE_MAX, WINDOW, Checkpoint, Commit, Committed, Group, NewView, Prepare, Prepared, Proposal,
                           Snapshot, Stable, Status, ViewChange, carry_over)
from pbft_replica import RESEND_TICKS, VIEW_TIMEOUT_TICKS, PbftReplica
from tcp_driver import LINE_SIZE_MAX, Driver
from wire_format import KeyPair, decode, encode, sha256

KEYS = [KeyPair(node, bytes([node]) * 32) for node in range(6)]
GROUP = Group(1, [key.public for key in KEYS])
A = KEYS[4].sign(Request(1, "set", "x", "a"))
B = KEYS[5].sign(Request(1, "set", "x", "b"))


def by(node, message):
    return KEYS[node].sign(message)


def proposal(request=A, view=0, seq=1):
    return by(view % 4, Proposal(view, seq, request))


def votes(kind, proposed, *nodes):
    return tuple(by(node, kind(*proposed.subject)) for node in nodes)


def prepared(request=A, view=0, seq=1):
    proposed = proposal(request, view, seq)
    return Prepared(proposed, votes(Prepare, proposed, (view + 1) % 4, (view + 2) % 4))


def committed(request=A, seq=1):
    proposed = proposal(request, 0, seq)
    return Committed(proposed, votes(Commit, proposed, 0, 1, 2))


def snapshot(seq=8, signers=(0, 1, 2)):
    machine = Machine()
    machine.execute(A)
    digest = sha256(machine.dump())
    return Snapshot(Stable(seq, digest, tuple(by(node, Checkpoint(0, seq, digest)) for node in signers)), machine.dump())


def change(node, view, *certificates, stable=GENESIS.stable):
    return by(node, ViewChange(view, stable, certificates))


def new_view(view, *certificates, stable=GENESIS.stable):
    changes = (change(0, view, *certificates, stable=stable), change(1, view), change(2, view))
    return by(view % 4, NewView(view, changes, tuple(by(view % 4, each) for each in carry_over(view, changes))))


P = proposal()


class Evidence(unittest.TestCase):
    def check(self, valid, **invalid):
        self.assertTrue(GROUP.is_valid(valid))
        self.assertEqual(decode(encode(valid).encode()), valid)
        self.assertEqual([name for name, record in invalid.items() if GROUP.is_valid(record)], [])

    def test_request(self):
        self.check(A, altered=replace(A, value="b"), impersonated=replace(A, sender=5), stranger=replace(A, sender=6), from_replica=by(0, A),
                   unknown_action=by(4, replace(A, action="drop")), oversized=by(4, replace(A, value="v" * REQUEST_SIZE_MAX)),
                   padded=replace(A, signature=A.signature + " "), not_hex=replace(A, signature="z" * 128))

    def test_proposal(self):
        self.check(P, from_backup=by(1, P), forged_request=proposal(replace(A, value="b")))

    def test_vote(self):
        vote = by(1, Prepare(*P.subject))
        self.check(vote, from_primary=by(0, vote), from_client=by(4, vote), retyped=Commit(*P.subject, sender=1, signature=vote.signature))

    def test_prepared(self):
        one, two = prepared().votes
        self.check(prepared(), too_few=Prepared(P, (one,)), repeated=Prepared(P, (one, one)), padded=Prepared(P, (one, two, two)),
                   impersonated=Prepared(P, (one, replace(one, sender=2))), from_backup=Prepared(by(1, P), (one, two)),
                   other_request=Prepared(proposal(B), (one, two)), other_view=Prepared(proposal(view=4), (one, two)),
                   other_seq=Prepared(proposal(seq=2), (one, two)))

    def test_committed(self):
        self.check(committed(), too_few=Committed(P, votes(Commit, P, 0, 1)), other_request=replace(committed(), proposal=proposal(B)))

    def test_snapshot(self):
        self.check(snapshot(), too_few=snapshot(signers=(0, 1)), other_state=replace(snapshot(), state=GENESIS.state),
                   not_text=replace(snapshot(), state="\ud800"))

    def test_view_change(self):
        self.check(change(0, 1, prepared()), unproven=change(0, 1, Prepared(P, ())), too_new=change(0, 1, prepared(view=1)),
                   false_checkpoint=change(0, 1, stable=snapshot(signers=[0]).stable), beyond_window=change(0, 1, prepared(seq=WINDOW + 1)),
                   padded=change(0, 1, *[prepared()] * (WINDOW + 1)))

    def test_new_view(self):
        new = new_view(1, prepared())

        def altered(**fields):
            return by(1, replace(new, **fields))
        self.check(new, from_backup=by(2, new), too_few=altered(changes=new.changes[:2]), repeated=altered(changes=new.changes[:1] * 3),
                   other_view=altered(changes=(*new.changes[:2], change(2, 2))), dropped=altered(proposals=()),
                   replaced=altered(proposals=(proposal(B, view=1),)), unsigned=altered(proposals=(Proposal(1, 1, A),)))

    def test_carry_over_takes_the_latest_certificate_and_fills_gaps(self):
        changes = [change(0, 2, prepared(B, 1, 10)), change(1, 2, prepared(A, 0, 10), prepared(A, 0, 3)), change(2, 2, stable=snapshot().stable)]
        for order in (changes, changes[::-1]):
            self.assertEqual(carry_over(2, order), [Proposal(2, 9, None), Proposal(2, 10, B)])


class ReplicaCase(unittest.TestCase):
    def setUp(self):
        self.replica = PbftReplica(KEYS[3], GROUP)

    def sent(self, kind, *records, ticks=0):
        """Delivers records and then ticks. Returns the distinct records of one kind that the replica sends."""
        for record in records:
            self.replica.receive(record)
        for _ in range(ticks):
            self.replica.tick()
        return list(dict.fromkeys(record for _, record in self.replica.drain() if isinstance(record, kind)))

    def restart(self):
        self.replica = PbftReplica(self.replica.identity, GROUP, decode(encode(self.replica.save()).encode()))
        self.replica.drain()


class Ordering(ReplicaCase):
    def test_each_phase_waits_for_its_quorum(self):
        self.assertFalse(self.sent(Commit, P, *votes(Prepare, P, 0), *votes(Prepare, proposal(B), 1)))
        self.assertTrue(self.sent(Commit, *votes(Prepare, P, 2)))
        self.assertFalse(self.sent(Reply, *votes(Commit, P, 0, 0), *votes(Commit, proposal(view=1), 1)))
        self.assertEqual(self.sent(Reply, *votes(Commit, P, 2)), [by(3, Reply(A.digest, "ok"))])

    def test_accepts_one_proposal_per_position(self):
        self.assertEqual([vote.choice for vote in self.sent(Prepare, P, proposal(B))], [A.digest])

    def test_ignores_other_views_and_positions_beyond_the_window(self):
        far = committed(seq=WINDOW + 1)
        self.assertFalse(self.sent(Prepare, proposal(view=1), far.proposal, far, *far.votes))
        self.assertEqual((self.replica.votes, self.replica.committed), ({}, {}))

    def test_executes_in_order_and_only_once(self):
        self.assertFalse(self.sent(Reply, committed(A, 3), committed(B, 2)))
        self.assertTrue(self.sent(Reply, committed(A, 1)))
        self.assertEqual((self.replica.executed, self.replica.machine.values), (3, {"x": "b"}))
        self.assertEqual(self.sent(Reply, A), [by(3, Reply(A.digest, "ok"))])

    def test_the_primary_pauses_at_the_end_of_the_window(self):
        self.replica = PbftReplica(KEYS[0], GROUP)
        self.assertEqual(len(self.sent(Proposal, *(by(5, replace(B, number=n)) for n in range(WINDOW + 1)))), WINDOW)
        self.assertEqual([each.seq for each in self.sent(Proposal, snapshot())], [WINDOW + 1])


class ViewChanges(ReplicaCase):
    def test_a_timeout_reports_what_was_prepared(self):
        self.assertFalse(self.sent(ViewChange, ticks=2 * VIEW_TIMEOUT_TICKS))
        self.assertEqual(self.sent(ViewChange, A, *prepared().votes, P, ticks=VIEW_TIMEOUT_TICKS), [change(3, 1, prepared())])

    def test_certificates_outlive_views_until_replaced(self):
        self.sent(Commit, *prepared().votes, P, new_view(1))
        self.assertEqual(self.sent(ViewChange, change(0, 4), change(1, 4)), [change(3, 4, prepared())])
        later = prepared(B, view=4)
        self.assertEqual(self.sent(ViewChange, new_view(4), *later.votes, later.proposal, change(0, 5), change(1, 5)), [change(3, 5, later)])

    def test_forwards_a_request_before_blaming_the_primary(self):
        self.assertEqual(self.sent((Request, ViewChange), A, ticks=RESEND_TICKS), [A])

    def test_serving_others_does_not_excuse_starving_a_client(self):
        self.assertFalse(self.sent(ViewChange, A, B, ticks=VIEW_TIMEOUT_TICKS - 1))
        self.assertTrue(self.sent(ViewChange, committed(B), ticks=1))

    def test_joins_f_plus_one_others_at_the_lowest_view(self):
        self.assertFalse(self.sent(ViewChange, change(0, 9), change(0, 1)))
        self.assertEqual(self.sent(ViewChange, change(1, 2)), [change(3, 2)])

    def test_does_not_vote_between_views(self):
        self.sent(ViewChange, P, change(0, 1), change(1, 1))
        self.assertFalse(self.sent((Prepare, Commit), *prepared().votes, proposal(seq=2), proposal(view=1, seq=3)))

    def test_waits_for_a_quorum_and_then_twice_as_long(self):
        self.assertEqual(self.sent(ViewChange, A, ticks=10 * VIEW_TIMEOUT_TICKS), [change(3, 1)])
        self.assertFalse(self.sent(ViewChange, change(0, 1), change(2, 2), ticks=2 * VIEW_TIMEOUT_TICKS - 1))
        self.assertEqual(self.sent(ViewChange, ticks=1), [change(3, 2)])

    def test_the_new_primary_repeats_prepared_requests_first(self):
        sent = self.sent((NewView, Proposal), B, change(0, 3, prepared()), change(1, 3))
        self.assertTrue(all(map(GROUP.is_valid, sent)))
        self.assertEqual([*sent[0].proposals, *sent[1:]], [proposal(A, 3, 1), proposal(B, 3, 2)])

    def test_enters_a_view_once_and_never_goes_back(self):
        self.assertTrue(self.sent(Prepare, new_view(2, prepared())))
        self.assertFalse(self.sent(Prepare, new_view(2), proposal(B, 2), new_view(1), proposal(B, 1)))

    def test_a_lagging_replica_respects_the_new_view(self):
        new = new_view(1, prepared(seq=WINDOW + 1), stable=snapshot(WINDOW).stable)
        self.assertFalse(self.sent(Prepare, new, proposal(B, 1, 1)))
        self.assertEqual([vote.subject for vote in self.sent(Prepare, snapshot(WINDOW))], [(1, WINDOW + 1, A.digest)])


class CatchUp(ReplicaCase):
    def test_a_quorum_of_checkpoints_truncates_the_log(self):
        first, second, _ = snapshot().stable.votes
        self.assertTrue(self.sent(Checkpoint, *(committed(A, seq) for seq in range(1, 9)), first, by(2, Checkpoint(0, 8, "other"))))
        self.assertTrue(self.sent(Checkpoint, by(0, Status(1, 0, 8))))
        self.assertEqual(len(self.replica.committed), 8)
        self.replica.receive(second)
        self.assertEqual((self.replica.stable.seq, self.replica.committed, self.replica.votes), (8, {}, {}))

    def test_a_snapshot_restores_values_and_sessions(self):
        self.assertFalse(self.sent(ViewChange, A, snapshot(16), snapshot(8), ticks=VIEW_TIMEOUT_TICKS))
        self.assertEqual((self.replica.stable.seq, self.replica.machine.values), (16, {"x": "a"}))
        self.assertTrue(self.sent(Reply, A))

    def test_resends_what_a_peer_missed(self):
        known = [snapshot(), new_view(1), committed(B, 9), proposal(A, 1, 10)]
        self.assertEqual(self.sent(Status, *known, ticks=RESEND_TICKS), [by(3, Status(2, 8, 9))])
        self.assertEqual(self.sent(object, by(0, Status(1, 0, 0))), [*known, *votes(Prepare, known[-1], 3)])
        own = self.sent(ViewChange, change(0, 2), change(1, 2))
        self.assertEqual(self.sent(object, by(0, Status(2, 8, 10))), own)


class Restarts(ReplicaCase):
    def test_remembers_its_votes(self):
        self.sent(Commit, *prepared().votes, P)
        self.restart()
        self.assertFalse(self.sent(Prepare, proposal(B)))
        self.assertTrue(self.sent(Commit, by(0, Status(1, 0, 0))))
        self.assertEqual(self.sent(ViewChange, change(0, 1), change(1, 1)), [change(3, 1, prepared())])

    def test_remembers_leaving_a_view(self):
        self.sent(ViewChange, change(0, 1), change(1, 1))
        self.restart()
        self.assertEqual(self.sent(object, P, by(0, Status(1, 0, 0))), [change(3, 1)])

    def test_remembers_its_data(self):
        self.sent(Reply, snapshot(), committed(B, 9))
        self.restart()
        self.assertEqual(self.replica.machine.values, {"x": "b"})

    def test_nothing_is_sent_unless_it_is_durable(self):
        self.replica.receive(P)
        driver = Driver(self.replica, ports=[], persist=mock.Mock(side_effect=OSError))
        with mock.patch.object(driver, "_send") as send, self.assertRaises(OSError):
            asyncio.run(driver.run(until=lambda: send.called))
        send.assert_not_called()


class Clients(unittest.TestCase):
    def test_waits_for_f_plus_one_matching_replies(self):
        client = PbftClient(KEYS[4], GROUP)
        client.submit(A)
        lie, truth = by(0, Reply(A.digest, "no")), Reply(A.digest, "ok")
        for reply in (lie, lie, replace(lie, sender=1), by(5, lie), by(1, Reply(B.digest, "no")), by(2, truth)):
            client.receive(reply)
            self.assertIsNone(client.result)
        client.receive(by(3, truth))
        self.assertEqual(client.result, "ok")


class Input(unittest.TestCase):
    def test_malformed_records_are_rejected(self):
        values = [None, {}, [], [[]], ["Nothing"], ["Status", 0, "", 1, 2], ["Status", 0, "", 1, 2, 3, 4],
                  *(["Status", 0, "", 1, 2, bad] for bad in (-1, 2**63, True, 1.0, "1", None, ["Status"]))]
        texts = ["", "[" * 10_000, encode(Committed(P, prepared().votes)), encode(Committed(P, "")), *map(json.dumps, values)]
        for data in (b"\xff", *map(str.encode, texts)):
            self.assertRaises(ValueError, decode, data)

    def test_a_full_store_refuses_new_keys_and_fits_in_a_message(self):
        machine = Machine()
        machine.values = {str(key): '"' * (REQUEST_SIZE_MAX // 2) for key in range(KEYS_MAX)}
        self.assertLess(len(encode(replace(snapshot(), state=machine.dump()))), LINE_SIZE_MAX)
        for number, (key, value, result) in enumerate([("new", "v", "full"), ("0", "v", "ok"), ("0", "", "ok"), ("new", "v", "ok")]):
            machine.execute(Request(number, "set", key, value))
            self.assertEqual(machine.last_reply(0).result, result)
