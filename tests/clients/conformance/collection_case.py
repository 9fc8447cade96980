# SPDX-License-Identifier: Apache-2.0
"""What the cases on collections share: the rows of the collection `users`, and checks of them."""
import json

from collection_calls import Collection, Rejected
from stubs import pb

EMAIL, CITY_AGE = [["email", "string"]], [["address.city", "string"], ["age", "integer"]]
DOCUMENTS, ENTRIES, SCHEMA = b"\x02users\x00\x02doc\x00", b"\x02users\x00\x02index\x00", b"\x02users\x00\x02schema\x00"


def row_key(number):
    return DOCUMENTS + (b"\x15%c" % number if number < 256 else b"\x16" + number.to_bytes(2, "big"))


def user(number, city="Oslo", age=30):
    return {"address": {"city": city}, "age": age, "email": f"{number}@example.com"}


def documents(count):
    return {row_key(number): json.dumps(user(number)).encode() for number in range(1, count + 1)}


class Users:
    def open(self, *routes, client=None):
        return Collection(self.connect(*routes, client=client))

    def indexed(self):
        users = self.open()
        self.assertTrue(users.create_index("email", EMAIL, unique=True))
        self.assertTrue(users.create_index("city", CITY_AGE))
        return users

    def seed(self, count):
        self.stored.write(documents(count))

    def entries(self):
        return {key: value for key, value in self.stored.rows().items() if key.startswith(ENTRIES)}

    def versions(self, prefix):
        request = pb.ScanRequest(keyspace=self.stored.name, start=prefix, end=prefix + b"\xff")
        return {row.key: (row.version, row.expires_at) for page in self.stored.node.data_service.Scan(request, timeout=120) for row in page.rows}

    def rejects(self, reason, index, method, *arguments, **options):
        before = self.stored.rows()
        with self.assertRaises(Rejected) as caught:
            method(*arguments, **options)
        self.assertEqual((caught.exception.reason, caught.exception.index), (reason, index))
        self.assertIn(f'"{index}"' if index else '"users"', str(caught.exception))
        self.assertEqual(self.stored.rows(), before)
