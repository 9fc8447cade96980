# SPDX-License-Identifier: Apache-2.0
"""A bank, a consumer and a watch in each language, while the node that they use is killed or frozen."""
import unittest

import lightcone
from cluster import wait
from job_case import JobCase
from library_jobs import ACCOUNTS

LANGUAGES = ("python", "javascript")


class BankTest(JobCase):
    def test_the_bank_keeps_its_money_and_streams_miss_nothing(self):
        self.db.commit(*(lightcone.put(account, "100") for account in ACCOUNTS))
        watches = [self.start(self.url(), "watch", f"count/{name}", language=name) for name in LANGUAGES]
        for watch in watches:
            watch.wait_for(1)
        banks = [self.start(self.url(), "bank", name, language=name) for name in LANGUAGES]
        consumers = [self.start(self.url(), "consume", language=name) for name in LANGUAGES]

        def progress():
            for job, goal in [(job, len(job.lines) + 10) for job in banks + watches]:
                job.wait_for(goal)
            # The consumers share the effects, so each one needs more keys than the banks use.
            for job, before in [(job, len(job.lines)) for job in consumers]:
                wait(lambda: self.db.commit(*(lightcone.emit("mails", f"x{number}") for number in range(4))) and len(job.lines) > before, 120)

        # Each program begins at the first address, and a failure sends it to the next.
        first, second, third = self.cluster.nodes
        for harm, heal in ((first.kill, first.start), (second.pause, second.resume), (third.kill, third.start)):
            progress()
            harm()
            try:
                progress()
            finally:
                heal()
                self.cluster.wait_until_whole(120)

        for name, bank, watch in zip(LANGUAGES, banks, watches):
            lines = bank.finish()
            self.assertEqual(lines, [{"total": 600}] * len(lines))
            self.assertEqual(int(self.db.get(f"count/{name}")), len(lines))
            watch.wait_for(1 + len(lines))
            self.assertEqual([int(line["value"]) for line in watch.finish()[1:]], list(range(1, 1 + len(lines))))
        wait(lambda: not self.waiting(), 120, "an empty topic")
        for name in LANGUAGES:
            self.assertEqual(self.db.get(f"done/{name}"), self.db.get(f"count/{name}"))
        done = [line["done"] for consumer in consumers for line in consumer.lines]
        self.assertEqual(len(done), len(set(done)))


if __name__ == "__main__":
    unittest.main()
