# SPDX-License-Identifier: Apache-2.0
"""Requests that change nothing need no admin role, and tell a user nothing new."""
import unittest

from cluster import cli
from secure import SecureCluster


class StartupTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(SecureCluster(1)).found()
        cls.certs = {"root": cls.cluster.root, "app": cls.cluster.pki.client("app")}
        for line in ("keyspace create shop", "keyspace create secret", "keyspace create carts --everywhere", "outbox topics create shop jobs",
                     "outbox topics create secret jobs", "outbox topics alter shop jobs --deliveries-max 5", "grant add app writer shop",
                     "grant add app reader carts"):
            assert (done := cls.run_as("root", line)).returncode == 0, done.stderr

    @classmethod
    def run_as(cls, user, line):
        return cli("--certs", str(cls.certs[user]), *line.split(), address=cls.cluster.addresses, check=False)

    def test_a_request_that_changes_nothing_gets_the_answer_of_an_administrator(self):
        for line in ("keyspace create shop", "keyspace create carts", "outbox topics create shop jobs", "outbox topics delete shop gone",
                     "outbox topics alter shop jobs --deliveries-max 5"):
            with self.subTest(line):
                app, root = self.run_as("app", line), self.run_as("root", line)
                self.assertEqual((app.returncode, app.stdout), (root.returncode, root.stdout))
                self.assertNotIn("admin role", app.stderr)

    def test_a_change_or_a_keyspace_without_a_grant_is_refused_alike(self):
        before = [self.run_as("root", f"{it} --format json").stdout for it in ("keyspace list", "outbox topics list shop")]
        refusals = {self.run_as("app", line).stderr.split(": ", 1)[1] for line in (
            "keyspace create new", "keyspace create secret", "outbox topics create shop new", "outbox topics create secret jobs",
            "outbox topics create new jobs", "outbox topics delete shop jobs", "outbox topics delete secret gone",
            "outbox topics alter shop jobs --deliveries-max 6", "outbox topics alter shop jobs --deliveries-max 5 --refusals-max 77")}
        self.assertEqual(len(refusals), 1, refusals)
        self.assertIn("needs the admin role", refusals.pop())
        self.assertIn("jobs", before[1])
        self.assertEqual([self.run_as("root", f"{it} --format json").stdout for it in ("keyspace list", "outbox topics list shop")], before)


if __name__ == "__main__":
    unittest.main()
