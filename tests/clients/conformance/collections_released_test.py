# SPDX-License-Identifier: Apache-2.0
"""The clients of release 0.5, which write index entries themselves, with today's node and beside today's clients."""
import collections_test
from case import for_clients
from collection_calls import CLIENTS, RELEASED
from collection_case import EMAIL, user


class Cases(collections_test.Released):
    def test_both_releases_keep_each_others_indexes(self):
        old, new = self.indexed(), self.open(client=self.client.removeprefix("Released"))
        new.create_index("joined", [["joined", "time"]])
        old.put(1, {**user(1), "joined": "2026-01-01T12:00:00Z"})
        new.insert(2, user(2))
        new.update(1, {"email": "new@example.com"}, add={"age": 1})
        self.rejects("DUPLICATE", "email", old.put, 3, user(2))
        for users in (old, new):
            self.assertEqual((users.keys("email", "new@example.com"), users.keys("city"), users.verify()), ([1], [2, 1], []))
        self.assertEqual(new.keys("city", after=old.find("city", limit=1)[0][2]), [1])

    def test_an_index_that_the_release_cannot_maintain_stops_it(self):
        old, new = self.open(), self.open(client=self.client.removeprefix("Released"))
        old.create_index("email", EMAIL)
        old.put(1, user(1))
        new.create_index("tags", [["tags", "string[]"]])
        self.fails("NOT_SUPPORTED", old.put, 2, {"tags": ["a"]})
        self.assertEqual(new.keys(), [1])


class MixedTest(collections_test.MixedTest):
    clients = RELEASED + CLIENTS[1:]


for_clients(globals(), Cases, RELEASED)
