# SPDX-License-Identifier: Apache-2.0
"""Collection calls through the Python client. goals/collection_calls.py describes the arguments.

usage: collection_load.py blocking|asyncio URL OPERATION FILE CITY_SIZE SECONDS
"""
import asyncio
import json
import pathlib
import random
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

import lightcone
from lightcone import aio


class User(NamedTuple):
    key: str
    email: str
    city: str
    json: str


STYLE, URL, OPERATION = sys.argv[1:4]
USERS = [User(*line.split("\t")) for line in pathlib.Path(sys.argv[4]).read_text().splitlines()]
CITY_SIZE, SECONDS = int(sys.argv[5]), float(sys.argv[6])
OUTSTANDING, PAGE = 64, 100

# Each operation is a call, and a check of its result.
OPERATIONS: dict[str, tuple[Callable[[Any, User], Any], Callable[[Any, User], bool]]] = {
    "insert": (lambda users, user: users.insert(user.key, json.loads(user.json)), lambda *_: True),
    "delete": (lambda users, user: users.delete(user.key), lambda existed, _: existed),
    "get": (lambda users, user: users.get(user.key), lambda found, user: found["email"] == user.email),
    "lookup": (lambda users, user: users.find("email", user.email), lambda found, user: [each.key for each in found] == [user.key]),
    "page": (lambda users, user: users.find("city", user.city, limit=PAGE),
             lambda found, user: [each.value["city"] for each in found] == [user.city] * min(PAGE, CITY_SIZE)),
    "count": (lambda users, user: users.count("city", user.city), lambda count, _: count == CITY_SIZE),
    "update": (lambda users, user: users.update(user.key, {"name": "Ann Python"}),
               lambda found, user: (found["email"], found["name"]) == (user.email, "Ann Python")),
}
call, is_right = OPERATIONS[OPERATION]


def check(result: object, user: User) -> None:
    if not is_right(result, user):
        raise ValueError(f"wrong result of {OPERATION} for document {user.key}")


class Window:
    def __init__(self) -> None:
        self.began, self.cpu, self.calls = time.monotonic(), time.process_time(), 0

    def users(self) -> Iterator[User]:
        """Yields the user of each call. Several workers can share the window."""
        is_once_each = OPERATION in ("insert", "delete")
        while self.calls < len(USERS) if is_once_each else self.calls == 0 or time.monotonic() < self.began + SECONDS:
            self.calls += 1
            yield USERS[self.calls - 1] if is_once_each else random.choice(USERS)

    def report(self) -> None:
        print(json.dumps({"calls": self.calls, "ops_s": self.calls / (time.monotonic() - self.began),
                          "client_cpu_us_per_op": 1e6 * (time.process_time() - self.cpu) / self.calls}))


def run_blocking() -> None:
    with lightcone.connect(URL) as db:
        users = db.collection("users")
        users.indexes()  # connects
        window = Window()
        for user in window.users():
            check(call(users, user), user)
        window.report()


async def run_async() -> None:
    async def work() -> None:
        for user in window.users():
            check(await call(users, user), user)

    async with aio.connect(URL) as db:
        users = db.collection("users")
        await users.indexes()
        window = Window()
        await asyncio.gather(*(work() for _ in range(OUTSTANDING)))
        window.report()


if STYLE == "asyncio":
    asyncio.run(run_async())
else:
    run_blocking()
