# SPDX-License-Identifier: Apache-2.0
"""`watch` and `feed send` with --collection."""
import json
import unittest

from cluster import wait
from kafka_mock import Kafka
from topic_case import TopicCase

BIG = 1234567890123456789
EXPECTED = [{"kind": "row", "key": 7, "document": {"n": BIG}},
            {"kind": "put", "key": ["eu", 1], "document": {"n": 1.5, "s": "\n"}},
            {"kind": "put", "key": 7, "document": {"n": BIG + 1}, "old_document": {"n": BIG}},
            {"kind": "delete", "key": ["eu", 1], "old_document": {"n": 1.5, "s": "\n"}}]


def changes(lines):
    return [{name: value for name, value in it.items() if not name.startswith("timestamp")}
            for it in map(json.loads, lines) if it["kind"] != "resolved"]


class CollectionFeedTest(TopicCase):
    def setUp(self):
        super().setUp()
        self.cli("doc", "index", "create", self.name, "orders", "by_s", "s:string")
        start = json.loads(self.cli("--format", "json", "doc", "put", self.name, "orders", 7, json.dumps({"n": BIG})).stdout)["timestamp"]
        self.cli("--tuples", "kv", "put", self.name, '["orders","doc","eu",1]', '{"n": 1.5,\n "s": "\\n"}')
        self.cli("doc", "put", self.name, "orders2", 7, "{}")
        self.cli("doc", "update", self.name, "orders", 7, "--add", "n=1")
        self.cli("doc", "delete", self.name, "orders", '["eu",1]')
        self.options = ["--collection", "orders", "--after", start, "--scan", "--old"]
        self.expected = [{**it, "collection": "orders"} for it in EXPECTED]

    def test_a_watch_shows_only_documents(self):
        watch = ["watch", self.name, *self.options, "--until", "now"]
        self.assertEqual(changes(self.cli("--format", "json", *watch).stdout.splitlines()), self.expected)
        self.assertEqual([line.split("\t")[1:] for line in self.cli(*watch, '["eu",1]').stdout.splitlines()],
                         [["put", '["eu",1]', '{"n":1.5,"s":"\\n"}'], ["delete", '["eu",1]', "", '{"n":1.5,"s":"\\n"}']])

    def test_kafka_records_have_the_documents_key(self):
        kafka = Kafka()
        self.addCleanup(kafka.close)
        self.command("feed", "send", self.name, "search", "--kafka", kafka.target, *self.options)
        wait(lambda: len(changes(value for _, _, value in kafka.read())) >= 4 and b'["eu",1]' not in kafka.compacted, 120, "the tombstone")
        self.assertCountEqual(changes(value for _, _, value in kafka.read()), self.expected)
        self.assertEqual({key for key, _, _ in kafka.read()} - {b""}, {b"7", b'["eu",1]'})


if __name__ == "__main__":
    unittest.main()
