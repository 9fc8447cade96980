# SPDX-License-Identifier: Apache-2.0
"""The CLI sends an admin change to a node that answers, and sends it only once."""
import itertools
import unittest

from cluster import cli
from job_case import JobCase

NOT_SERVING = b"\x10\x01"  # HelloResponse{node: 1}


class AdminTest(JobCase):
    def changes(self):
        """Returns a command that dials for its call, and one that uses a session."""
        return {"KeyspaceAlter": ["keyspace", "alter", self.name, "--ttl", "1h"], "TopicCreate": ["outbox", "topics", "create", self.name, "new"]}

    def test_a_change_works_while_the_first_address_is_frozen(self):
        self.cluster.nodes[0].pause()
        self.addCleanup(self.cluster.wait_until_whole)
        self.addCleanup(self.cluster.nodes[0].resume)
        for words in self.changes().values():
            cli(*words, address=self.cluster.addresses)

    def test_a_change_avoids_a_node_that_freezes_after_connecting(self):
        for method, words in self.changes().items():
            first, second = self.relay(), self.relay()
            # A connection that is made for one call is checked by its greeting.
            first.rules["Hello" if method == "KeyspaceAlter" else "Check"] = itertools.repeat(first.freezes)
            cli(*words, address=f"{first.address},{second.address}")
            self.assertEqual((first.calls[method], second.calls[method]), (0, 1), method)

    # Regression: the CLI resent an admin change to the next address after a lost response, so it could apply twice.
    def test_a_change_whose_answer_is_lost_is_not_sent_again(self):
        for method, words in self.changes().items():
            relays = [self.relay(), self.relay()]
            for relay in relays:
                relay.rules[method] = itertools.repeat(relay.after_the_answer(relay.fails))
            done = cli(*words, address=",".join(relay.address for relay in relays), check=False)
            self.assertEqual(sum(relay.calls[method] for relay in relays), 1, method)
            self.assertEqual(done.returncode, 1)
            self.assertIn("may have been applied", done.stderr)

    def test_a_change_prefers_a_node_that_serves_but_needs_none(self):
        first, second = self.relay(), self.relay()
        words, address = self.changes()["KeyspaceAlter"], f"{first.address},{second.address}"
        first.rules["Hello"] = itertools.repeat(lambda forward, context: NOT_SERVING)
        cli(*words, address=address)
        self.assertEqual(first.calls["KeyspaceAlter"], 0)
        second.rules["Hello"] = first.rules["Hello"]
        cli(*words, address=address)


if __name__ == "__main__":
    unittest.main()
