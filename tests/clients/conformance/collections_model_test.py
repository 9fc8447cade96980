# SPDX-License-Identifier: Apache-2.0
"""Compares random calls of all clients with SQLite, while nodes are killed and shards split. LIGHTCONE_SEED repeats the calls of a run."""
import concurrent.futures
import contextlib
import json
import os
import random
import sqlite3
import threading

import grpc

from case import Case
from collection_calls import CLIENTS, Collection, Rejected
from stubs import pb

CALLS, FAULTS = 3000, 6  # at least
KEYS = range(-20, 100)
VALUES = {
    "email": ("string", [f"{number}@example.com" for number in range(150)]),
    "city": ("string", ["", "O", "O\0", "O\0slo", "Os", "Oslo", "Łódź", "\uffff", "\U00010000"]),
    "age": ("integer", [1 - 2**53, -256, -255, -1, 0, 1, 9, 10, 255, 256, 2**53 - 1]),
    "score": ("number", [-1e300, -1.5, -1, 0, 5e-324, 0.1, 1, 9.5, 10, 1e300]),
    "vip": ("boolean", [False, True]),
}
INDEXES = {"email": (["email"], True), "place": (["city", "age"], False), "rank": (["vip", "score"], False),
           "seat": (["age", "score", "city"], True)}


class Model:
    """Has the methods of a collection, but returns the reason of a refusal, and all pages of a `find`."""

    def __init__(self):
        self.sql = sqlite3.connect(":memory:", isolation_level=None)
        self.sql.execute(f"create table users (key integer primary key, document, {', '.join(VALUES)})")

    def get(self, key):
        return json.loads(self.sql.execute("select coalesce((select document from users where key = ?), 'null')", [key]).fetchone()[0])

    def put(self, key, document):
        updates = ", ".join(f"{column} = excluded.{column}" for column in ("document", *VALUES))
        try:
            self.sql.execute(f"insert into users values (?, ?{', ?' * len(VALUES)}) on conflict (key) do update set {updates}",
                             [key, json.dumps(document), *map(document.get, VALUES)])
        except sqlite3.IntegrityError:
            return "DUPLICATE"
        return None

    def insert(self, key, document):
        return self.put(key, document) if self.get(key) is None else "ALREADY_EXISTS"

    def update(self, key, patch, add):
        if (document := self.get(key)) is None:
            return "NOT_FOUND"
        document = {field: value for field, value in (document | patch).items() if value is not None or field not in patch}
        document["visits"] = document.get("visits", 0) + add["visits"]
        return self.put(key, document) or document

    def count(self, *arguments, **bounds):
        return found if isinstance(found := self.find(*arguments, **bounds), str) else len(found)

    def delete(self, key):
        return self.sql.execute("delete from users where key = ?", [key]).rowcount == 1

    def has(self, name):
        return self.sql.execute("select 1 from sqlite_master where name = ?", [name]).fetchone() is not None

    def create_index(self, name, fields, unique):
        is_new = not self.has(name)
        try:
            self.sql.execute(f"create {'unique' if unique else ''} index if not exists {name} on users ({', '.join(path for path, _ in fields)})")
        except sqlite3.IntegrityError:
            return "DUPLICATE"
        return is_new

    def drop_index(self, name):
        existed = self.has(name)
        self.sql.execute(f"drop index if exists {name}")
        return existed

    def find(self, name, *values, start=None, end=None, reverse=False, limit=None):
        columns, unique = INDEXES[name]
        if unique and len(values) == len(columns) and None in values:
            return "WRONG_TYPE"
        tests = [(f"{column} is ?", value) for column, value in zip(columns, values)]
        tests += [(f"{columns[len(values)]} {operator} ?", bound) for operator, bound in ((">=", start), ("<", end)) if bound is not None]
        order = ", ".join(f"{column} {'desc' if reverse else 'asc'}" for column in (*columns, "key"))
        query = f"select key, document from users where {' and '.join(['true', *(test for test, _ in tests)])} order by {order}"
        return [[key, json.loads(document)] for key, document in self.sql.execute(query, [value for _, value in tests])]


class ModelTest(Case):
    nodes = 3
    kills = 0  # odd from a kill until the cluster has recovered

    def value(self, field):
        return None if self.chance.random() < 0.1 else self.chance.choice(VALUES[field][1])

    def data_call(self):
        chance, names = self.chance, [name for name in INDEXES if self.model.has(name)]
        method = chance.choice(["put", "put", "insert", "update", "update", "get", "delete"] + ["find", "find", "find", "count"] * bool(names))
        if method == "update":
            return method, (chance.choice(KEYS), {field: self.value(field) for field in chance.sample(list(VALUES), 2)}), {"add": {"visits": 1}}
        if method in ("put", "insert"):
            return method, (chance.choice(KEYS), {field: self.value(field) for field in VALUES if chance.random() < 0.9}), {}
        if method in ("get", "delete"):
            return method, (chance.choice(KEYS),), {}
        columns = INDEXES[name := chance.choice(names)][0]
        given = chance.randint(0, len(columns))
        bounds = {bound: self.value(columns[given]) for bound in ("start", "end") if given < len(columns) and chance.random() < 0.5}
        paging = {"reverse": chance.random() < 0.5, "limit": chance.choice([None, 7, 30])} if method == "find" else {}
        return method, (name, *map(self.value, columns[:given])), bounds | paging

    def index_call(self):
        columns, unique = INDEXES[name := self.chance.choice(list(INDEXES))]
        if self.chance.random() < 0.25:
            return "drop_index", (name,), {}
        return "create_index", (name, [[column, VALUES[column][0]] for column in columns]), {"unique": unique}

    def compare(self, users, calls):
        for method, arguments, options in calls:
            kills = self.kills
            try:
                result = getattr(users, method)(*arguments, **options)
            except Rejected as error:
                result = error.reason
            if method == "find" and isinstance(result, list):
                while options["limit"] and result and (page := users.find(*arguments, **options, after=result[-1][2])):
                    self.assertLessEqual(len(page), options["limit"])
                    result += page
                result = [found[:2] for found in result]
            expected = getattr(self.model, method)(*arguments, **options)
            if method in ("create_index", "drop_index"):
                self.assertEqual({it[0] for it in users.indexes()}, set(filter(self.model.has, INDEXES)))
                if (result, expected) == (False, True) and (kills % 2 or self.kills != kills):  # The response that said so was lost.
                    continue
            self.assertEqual(result, expected, (method, arguments, options))

    def step(self, db):
        def body(ask):
            self.model.sql.execute("rollback to attempt")
            self.compare(Collection(ask), calls)
        kind, calls = self.chance.random(), [self.data_call() for _ in range(self.chance.randint(2, 5))]
        if kind < 0.2:
            # A refused lookup would end the transaction.
            calls = [it for it in calls if it[0] not in ("find", "count") or self.model.count(*it[1]) != "WRONG_TYPE"]
            self.model.sql.execute("savepoint attempt")
            db.transact(body)
            self.model.sql.execute("release attempt")
        else:
            self.compare(Collection(db), [self.index_call()] if kind < 0.25 else calls[:1])

    def disturb(self, chance, stop):
        """Returns once it has killed and split enough."""
        splits = kills = 0
        while min(splits, kills) < FAULTS and not stop.wait(chance.uniform(0.2, 1)):
            with contextlib.suppress(grpc.RpcError):
                key = chance.choice([b"\x02users\x00", *self.stored.rows()])
                shards = self.cluster.shards(self.stored.name, self.stored.node)
                shard = [it for it in shards if it.start <= shards[0].start + key][-1]
                self.stored.node.admin.ShardSplit(pb.ShardSplitRequest(shard=shard.id, key=key), timeout=60)
                splits += 1
            self.kills += 1
            (node := chance.choice(self.cluster.nodes)).kill()
            stop.wait(chance.uniform(0, 3))
            node.start()
            self.cluster.wait_until_whole(120)
            self.kills, kills = self.kills + 1, kills + 1

    def test_random_calls(self):
        seed = int(os.environ.get("LIGHTCONE_SEED", random.randrange(2**32)))
        print(f"LIGHTCONE_SEED={seed}", flush=True)
        self.chance, self.model, stop, count = random.Random(seed), Model(), threading.Event(), 0
        clients = [self.connect(client=client) for client in CLIENTS]
        with concurrent.futures.ThreadPoolExecutor(1) as pool, contextlib.ExitStack() as stack:
            stack.callback(stop.set)
            faults = pool.submit(self.disturb, random.Random(seed), stop)
            while (count := count + 1) <= CALLS or not faults.done():
                self.step(self.chance.choice(clients))
        faults.result()
        for db in clients:
            self.compare(Collection(db), [("get", (key,), {}) for key in KEYS])
            self.assertEqual(Collection(db).verify(), [])
