# SPDX-License-Identifier: Apache-2.0
"""Complete runs: agreement and progress with f liars, violations with f + 1, the checker, and the page's figures."""
import os
import unittest
from dataclasses import replace

from consensus_path import EXAMPLE
from compare_protocols import SEEDS, cost_table, fault_table, scenarios
from kv_machine import Request
from pbft_messages import WINDOW, Commit, Committed, NewView, Snapshot, ViewChange
from pbft_replica import PbftReplica
from run_checker import Call, check
from seeded_run import PROTOCOLS, Run, Scenario

MANY_SEEDS = range(1, 1 + int(os.environ.get("LIGHTCONE_CONSENSUS_SEEDS", 25)))


class Storm(Run):
    """Adds restarts, late duplicates and shifting partitions. It hides commits from most replicas, so views change at the worst time."""
    END_MS = 6000

    def step(self):
        if self.now % 600 == 0:
            self.deaf = self.random.randrange(2 * self.size)
            self.uninformed = self.random.sample(range(self.size), self.random.choice([0, self.size - 1, self.size - 1]))
        if self.now < self.END_MS:
            arriving = self.in_flight[self.now + 1]
            arriving[:] = [(to, record) for to, record in arriving if self.reaches(to, record)]
            if arriving and self.random.random() < 0.1:
                self.in_flight[self.now + self.random.randint(2, 1000)].append(self.random.choice(arriving))
            if self.random.random() < 0.001:
                old = self.random.choice(self.honest)
                self.nodes[old.id] = PbftReplica(old.identity, self.group, old.save())
                self.nodes[old.id].on_execute = old.on_execute
        super().step()

    def reaches(self, to, record):
        return to != self.deaf and not (to in self.uninformed and isinstance(record, (Commit, Committed, Snapshot)))


def liars(kind, f, seed):
    """Consecutive primaries lie, starting with the first or the second."""
    return Scenario(**{kind: range(seed % 2, seed % 2 + f)}, loss=0.1, delay_ms=(1, 40))


class Checker(unittest.TestCase):
    WRITE = Call(Request(1, "set", "x", "a"), 0, 10, "ok")

    def verdict(self, *calls):
        return check(calls, set(), [])

    def read(self, start, result):
        return Call(Request(1, "get", "x"), start, start + 1, result)

    def test_reads(self):
        self.assertEqual(self.verdict(self.WRITE, self.read(2, ""), self.read(4, "a")), set())
        self.assertEqual(self.verdict(self.WRITE, self.read(2, "a"), self.read(4, "")), {"nonlinearizable"})
        self.assertEqual(self.verdict(self.WRITE, self.read(11, "")), {"nonlinearizable"})
        self.assertEqual(self.verdict(self.WRITE, self.read(11, "z")), {"nonlinearizable", "fabricated"})

    def test_one_compare_and_set_wins(self):
        first, second = (Call(Request(1, "cas", "x", value), 0, 10, "ok") for value in "ab")
        self.assertEqual(self.verdict(first, replace(second, result="mismatch")), set())
        self.assertEqual(self.verdict(first, second), {"nonlinearizable"})

    def test_an_unfinished_write_may_take_effect(self):
        for result in ("", "a"):
            self.assertEqual(self.verdict(Call(self.WRITE.request, 0), self.read(5, result)), {"stalled"})

    def test_replicas(self):
        self.assertEqual(check([], {(1, "a"), (2, "b")}, [{}, {}]), set())
        self.assertEqual(check([], {(1, "a"), (1, "b")}, [{}, {"x": "a"}]), {"forked", "diverged"})


class Quick(unittest.TestCase):
    def test_pbft_survives_f_faults(self):
        for name, scenario in scenarios(1).items():
            if not name.startswith("f + 1"):
                self.assertEqual(Run("PBFT", 1, scenario, 1, 5).finish(), set(), name)
        self.assertEqual(Run("PBFT", 2, Scenario(two_faced=[0, 1]), 1, 3).finish(), set())

    def test_one_more_liar_forks_pbft(self):
        self.assertIn("forked", Run("PBFT", 1, Scenario(two_faced=[0, 1]), 1, 2).finish())

    def test_raft_survives_a_crash_but_not_a_liar(self):
        self.assertEqual(Run("Raft", 1, Scenario(crashed=[0]), 1, 6).finish(), set())
        self.assertIn("forked", Run("Raft", 1, Scenario(two_faced=[0]), 1, 2).finish())

    def test_gossip_converges_but_is_not_linearizable(self):
        self.assertEqual(Run("gossip", 1, Scenario(isolated=[0]), 1).finish(), {"nonlinearizable"})

    def test_the_seed_determines_the_run(self):
        for protocol in PROTOCOLS:
            runs = [Run(protocol, 1, Scenario(), seed, 2) for seed in (1, 1, 2)]
            for run in runs:
                run.finish()
            self.assertEqual([run.calls == runs[0].calls for run in runs], [True, True, False])


class Slow(unittest.TestCase):
    def survive(self, kind):
        for f in (1, 2):
            views = set()
            for seed in MANY_SEEDS:
                run = Storm("PBFT", f, liars(kind, f, seed), seed, 10)
                self.assertEqual(run.finish(), set(), f"f = {f}, seed {seed}")
                for replica in run.honest:
                    self.assertLessEqual(len({*replica.proposals, *replica.votes, *replica.prepared, *replica.committed}), WINDOW)
                    views.add(replica.view)
            self.assertGreater(max(views), f + 1)

    def test_f_equivocate(self):
        self.survive("two_faced")

    def test_f_forge_evidence_and_replies(self):
        self.survive("forgers")

    def test_f_crash(self):
        self.survive("crashed")

    def test_the_forger_attempts_every_forgery(self):
        rejected = set()
        for seed in range(5):
            run = Storm("PBFT", 1, Scenario(forgers=[1]), seed)
            while run.now < run.END_MS:
                rejected |= {type(record) for _, record in run.in_flight[run.now + 1] if not run.group.is_valid(record)}
                run.step()
        self.assertEqual(rejected, {ViewChange, NewView, Committed, Snapshot})

    def test_the_checker_catches_f_plus_one_liars(self):
        for f in (1, 2):
            for seed in range(5):
                self.assertIn("forked", Run("PBFT", f, Scenario(two_faced=range(f + 1)), seed, 2).finish())
                self.assertIn("fabricated", Run("PBFT", f, Scenario(false_witnesses=range(f + 1)), seed, 2).finish())

    def test_the_page_is_current(self):
        page = (EXAMPLE / "README.md").read_text()
        for table in map("\n".join, (cost_table(), fault_table(1, SEEDS))):
            self.assertTrue(f"\n\n{table}\n\n" in page, f"README.md should contain:\n{table}")
