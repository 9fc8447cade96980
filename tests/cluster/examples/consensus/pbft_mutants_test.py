# SPDX-License-Identifier: Apache-2.0
"""Removes one rule at a time from a copy of the example, and expects an assertion to fail."""
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

from consensus_path import EXAMPLE

MUTANTS = {  # rule: (its code, which occurs once in the example; the replacement)
    "signatures": ("_verify(public, message.signature, message.digest)", "True"),
    "signatures cover the type": ('replace(self, signature="")))', 'replace(self, signature="")).partition(",")[2])'),
    "clients and replicas are distinct": ("message.sender in allowed", "message.sender < len(self.public_keys)"),
    "replicas validate input": ("if self.group.is_valid(record):", "if True:"),
    "quorums intersect": ("self.quorum = 2 * f + 1", "self.quorum = f + 1"),
    "only the primary proposes": ("self._is_from_primary(record) and ", ""),
    "proposed requests are signed": ("self.is_valid(record.request)", "True"),
    "the primary votes once": ("not self._is_from_primary(record)", "True"),
    "signers are distinct": (" == len({each.sender for each in messages})", ""),
    "certificates are signed": (" and all(map(self.is_valid, messages))", ""),
    "certificates match": ("all(vote.subject == subject for vote in votes)", "True"),
    "prepared needs a proposal": ("self.is_valid(proposal) and self._certify(prepares", "self._certify(prepares"),
    "prepared needs proof": ("prepares, proposal.subject, self.quorum - 1", "prepares, proposal.subject, len(prepares)"),
    "committed needs proof": ("self.is_valid(proposal) and self._certify(commits, proposal.subject, self.quorum)", "True"),
    "stable needs proof": ("(0, seq, digest), self.quorum", "(0, seq, digest), len(checkpoints)"),
    "snapshots match their proof": (" and sha256(state) == stable.state_digest", ""),
    "view changes prove checkpoints": ("self.is_valid(change.stable)", "True"),
    "view changes prove requests": ("all(map(self.is_valid, change.prepared))", "True"),
    "view changes cite earlier views": ("each.proposal.view < change.view", "True"),
    "view changes stay in the window": ("in_window(change.stable, each.proposal.seq)", "True"),
    "only the primary starts a view": ("self._is_from_primary(new)", "True"),
    "new views need a quorum": ("new.changes, self.quorum", "new.changes, len(new.changes)"),
    "new views cite their own view": ("change.view == new.view", "True"),
    "backups recompute the new view": ("carry_over(new.view, new.changes)", "new.proposals"),
    "carried proposals are signed": ("all(map(self.is_valid, new.proposals))", "True"),
    "the latest certificate wins": ("lambda each: each.view", "lambda each: -each.view"),
    "the latest checkpoint wins": ("start = max(", "start = min("),
    "one proposal per position": ("proposal.seq in self.proposals or ", ""),
    "proposals stay in the view": (" or proposal.view != self.view", ""),
    "proposals stay in the window": (" or not in_window(self.stable, proposal.seq)", ""),
    "votes stay in the window": ("not in_window(self.stable, vote.seq)", "False"),
    "votes match": (" and v.subject == subject", ""),
    "prepare quorum": ("Prepare, proposal.subject, self.group.quorum - 1", "Prepare, proposal.subject, self.group.quorum - 2"),
    "commit quorum": ("Commit, proposal.subject, self.group.quorum", "Commit, proposal.subject, self.group.quorum - 1"),
    "checkpoint quorum": ("digest), self.group.quorum", "digest), self.group.quorum - 1"),
    "execution is in order": ("self.committed.get(self.executed + 1)", "next(iter(list(self.committed.values())[self.executed:]), None)"),
    "deduplication": ("if not self.is_new(request):", "if False:"),
    "retries get a reply": ("self.reply(client)", "pass"),
    "no votes before the new view": ("not self.active or proposal", "proposal"),
    "no votes in the old view": ("= view, {}, 0", "= view, self.proposals, 0"),
    "view changes report certificates": ("self.stable, tuple(self.prepared.values())", "self.stable, ()"),
    "certificates outlive views": ("self.new_view = new_view", "self.new_view, self.prepared = new_view, {}"),
    "certificates are renewed": (" or earlier.proposal.view < proposal.view", ""),
    "settled positions stay settled": ("proposal not in self.new_view.proposals", "False"),
    "views are entered once": ("new_view.view >= self.next_view", "new_view.view >= self.view"),
    "f cannot force a view change": ("len(ahead) > self.group.f", "len(ahead) >= self.group.f"),
    "f + 1 can force a view change": ("len(ahead) > self.group.f", "False"),
    "liars cannot pick the view": ("min(ahead)", "max(ahead)"),
    "primaries time out": ("self.waited >= self.timeout", "False"),
    "timeouts grow": ("self.timeout *= 2", "pass"),
    "no racing ahead": ("values()) >= self.group.quorum", "values()) >= 1"),
    "no starvation": (" and client == next(iter(self.pending), None)", ""),
    "requests are forwarded": ("elif self.pending and", "elif False and"),
    "checkpoints only advance": ("snapshot.stable.seq <= self.stable.seq", "False"),
    "logs are truncated": ("del log[seq]", "pass"),
    "snapshots are resent": ("missed.append(self.snapshot)", "pass"),
    "new views are resent": ("missed.append(self.new_view)", "pass"),
    "view changes are resent": ("missed.append(self.view_changes[self.id])", "pass"),
    "votes are resent": ("missed.append(vote)", "pass"),
    "the view is saved": ("self.view = saved.view", "self.view = 0"),
    "proposals are saved": ("*saved.proposals, ", ""),
    "certificates are saved": ("each for each in saved.prepared", "each for each in ()"),
    "saving precedes sending": ("self.persist()", "pass"),
    "clients need f + 1 replies": ("count(reply.result) > self.group.f", "count(reply.result) >= self.group.f"),
    "clients validate replies": ("self.group.is_valid(reply)", "True"),
    "replies name their request": (" and record.request_digest == self.request.digest", ""),
}


class Mutants(unittest.TestCase):
    def output(self, code, replacement, test):
        with tempfile.TemporaryDirectory() as folder:
            sources = {pathlib.Path(shutil.copy(path, folder)): path.read_text() for path in EXAMPLE.glob("*.py")}
            self.assertEqual(sum(text.count(code) for text in sources.values()), 1)
            for path, text in sources.items():
                path.write_text(text.replace(code, replacement))
            return subprocess.run([sys.executable, "-m", "unittest", test], cwd=pathlib.Path(__file__).parent, text=True,
                                  env={**os.environ, "LIGHTCONE_CONSENSUS": folder}, capture_output=True, timeout=600).stderr

    def test_an_unchanged_copy_passes(self):
        self.assertRegex(self.output("class Group", "class Group", "pbft_rules_test"), r"\nOK\n\Z")

    def test_each_rule_has_a_test(self):
        for rule in MUTANTS:
            with self.subTest(rule):
                self.assertIn("AssertionError", self.output(*MUTANTS[rule], "pbft_rules_test"))

    def test_f_liars_exploit_missing_rules(self):
        """Shows that the seeded runs are hostile enough to mean something."""
        for rule, case, violation in [
            ("quorums intersect", "equivocate", "forked"),
            ("view changes report certificates", "equivocate", "forked"),
            ("primaries time out", "equivocate", "stalled"),
            ("view changes prove requests", "forge_evidence_and_replies", "forked"),
            ("backups recompute the new view", "forge_evidence_and_replies", "forked"),
            ("committed needs proof", "forge_evidence_and_replies", "forked"),
            ("clients need f + 1 replies", "forge_evidence_and_replies", "fabricated"),
        ]:
            with self.subTest(rule):
                self.assertIn(f"'{violation}'", self.output(*MUTANTS[rule], f"seeded_runs_test.Slow.test_f_{case}"))
