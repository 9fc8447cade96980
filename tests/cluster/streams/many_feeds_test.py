#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A feed for each of 200 tenants, beside the keyspace's backups."""
import json
import unittest

from cluster import wait
from topic_case import TopicCase, put

FEEDS, DEADLINE = 200, 180


class ManyFeedsTest(TopicCase):
    def reach(self, timestamp):
        def count():
            return sum(int(it["at"] or 0) >= timestamp for it in json.loads(self.cli("--format", "json", "pin", "list", self.name).stdout)["pins"])
        wait(lambda: count() == FEEDS + 1, DEADLINE, "all followers")

    def test_backups_work_beside_them(self):
        keys, out = [f"z{number}/order" for number in range(FEEDS)], self.folder / "out"
        for number, key in enumerate(keys):
            self.command("feed", "send", self.name, f"tenant{number}", key, "--file", out, "--after", "now")
        self.command("backup", "follow", self.name, "--to", self.folder / "log", "--interval", "1s")
        wait(lambda: any(self.folder.glob("log/*/MANIFEST")), DEADLINE, "the base backup")
        self.reach(1)
        self.reach(self.commit(*(put(key.encode()) for key in keys)).timestamp)
        events = map(json.loads, out.read_text().split("\n")[:-1])
        self.assertEqual({it["key"] for it in events if it["kind"] == "put"}, set(keys))
        self.cli("backup", "create", self.name, "--to", self.folder / "full")
        for store in "log", "full":
            self.cli("backup", "restore", self.folder / store, "--into", "from-" + store)
            self.assertEqual(len(self.cli("kv", "export", "from-" + store).stdout.splitlines()), FEEDS)


if __name__ == "__main__":
    unittest.main()
