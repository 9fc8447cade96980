# SPDX-License-Identifier: Apache-2.0
"""Closed-loop load through the Python client, or through psycopg2 and asyncpg. goals/languages.py describes the arguments.

usage: client_load.py blocking|asyncio URL OPERATION KEYS OUTSTANDING WARMUP SECONDS
"""
import asyncio
import contextlib
import itertools
import json
import os
import random
import sys
import time
from collections.abc import Awaitable, Callable
from typing import Any

import asyncpg
import lightcone
import psycopg2
from lightcone import aio

STYLE, URL, OPERATION = sys.argv[1:4]
KEYS = [f"key-{number:012}" for number in range(int(sys.argv[4]))]
OUTSTANDING, WARMUP, SECONDS = int(sys.argv[5]), float(sys.argv[6]), float(sys.argv[7])
TABLE = os.environ["TABLE"]  # of PostgreSQL
SCAN_ROWS, POOL_SIZE = 100, 16


def expect(found: object, expected: object) -> None:
    if found != expected:
        raise ValueError(f"wrong result: {found!r}, expected {expected!r}")


def any_key() -> str:
    return random.choice(KEYS)


def any_span() -> tuple[str, str]:
    first = random.randint(0, len(KEYS) - SCAN_ROWS)
    return KEYS[first], KEYS[first + SCAN_ROWS - 1]


def any_transfer() -> list[tuple[str, int]]:
    return sorted(zip(random.sample(KEYS, 2), (-1, 1)))


def blocking_lightcone(db: Any) -> dict[str, Callable[[], None]]:
    def scan() -> None:
        first, last = any_span()
        rows = list(db.scan(start=first, limit=SCAN_ROWS))
        expect((len(rows), rows[-1].key.decode()), (SCAN_ROWS, last))

    def scan_pages() -> None:
        first, last = any_span()
        rows = list(itertools.chain.from_iterable(db.scan_pages(start=first, limit=SCAN_ROWS)))
        expect((len(rows), rows[-1][0].decode()), (SCAN_ROWS, last))

    def transfer() -> None:
        changes = any_transfer()
        db.transact(lambda txn: [txn.put(key, str(int(txn.get(key)) + amount)) for key, amount in changes])

    return {"get": lambda: expect(db.get(any_key()), b"v"), "put": lambda: db.put(any_key(), "v"),
            "scan": scan, "scan_pages": scan_pages, "transfer": transfer}


def blocking_postgres(connection: Any) -> dict[str, Callable[[], None]]:
    connection.autocommit = True
    cursor = connection.cursor()

    def sql(text: str, *values: object) -> Any:
        cursor.execute(text, values)
        return cursor.fetchall() if cursor.description else cursor.rowcount

    def scan() -> None:
        first, last = any_span()
        rows = sql(f"select * from {TABLE} where key >= %s order by key limit %s", first, SCAN_ROWS)
        expect((len(rows), rows[-1][0]), (SCAN_ROWS, last))

    def transfer() -> None:
        sql("begin isolation level serializable")
        for key, amount in any_transfer():
            [(balance,)] = sql("select value from accounts where key = %s", key)
            sql("update accounts set value = %s where key = %s", str(int(balance) + amount), key)
        sql("commit")

    return {"get": lambda: expect(sql("select value from items where key = %s", any_key()), [("v",)]),
            "put": lambda: expect(sql("update items set value = %s where key = %s", "v", any_key()), 1),
            "scan": scan, "scan_pages": scan, "transfer": transfer}


def async_lightcone(db: Any) -> dict[str, Callable[[], Awaitable[None]]]:
    async def get() -> None:
        expect(await db.get(any_key()), b"v")

    async def put() -> None:
        await db.put(any_key(), "v")

    async def transfer() -> None:
        changes = any_transfer()

        async def apply(txn: Any) -> None:
            for key, amount in changes:
                txn.put(key, str(int(await txn.get(key)) + amount))
        await db.transact(apply)

    return {"get": get, "put": put, "transfer": transfer}


def async_postgres(pool: Any) -> dict[str, Callable[[], Awaitable[None]]]:
    async def get() -> None:
        expect(await pool.fetchval("select value from items where key = $1", any_key()), "v")

    async def put() -> None:
        expect(await pool.execute("update items set value = $2 where key = $1", any_key(), "v"), "UPDATE 1")

    return {"get": get, "put": put}


class Window:
    def __init__(self, seconds: float) -> None:
        self.began, self.cpu = time.monotonic(), time.process_time()
        self.end, self.ops = self.began + seconds, 0

    def admits(self) -> bool:
        """Counts the operation that it admits. The first one always runs."""
        admitted = self.ops == 0 or time.monotonic() < self.end
        self.ops += admitted
        return admitted

    def report(self) -> None:
        print(json.dumps({"ops": self.ops, "ops_s": self.ops / (time.monotonic() - self.began),
                          "client_cpu_us_per_op": 1e6 * (time.process_time() - self.cpu) / self.ops}))


def run_blocking(ours: bool) -> None:
    with contextlib.closing(lightcone.connect(URL) if ours else psycopg2.connect(URL)) as db:
        call = (blocking_lightcone(db) if ours else blocking_postgres(db))[OPERATION]
        for window in map(Window, (WARMUP, SECONDS)):
            while window.admits():
                call()
        window.report()


async def run_async(ours: bool) -> None:
    async def work(window: Window) -> None:
        while window.admits():
            await call()

    async with aio.connect(URL) if ours else asyncpg.create_pool(URL, min_size=POOL_SIZE, max_size=POOL_SIZE) as db:
        call = (async_lightcone(db) if ours else async_postgres(db))[OPERATION]
        for window in map(Window, (WARMUP, SECONDS)):
            await asyncio.gather(*(work(window) for _ in range(OUTSTANDING)))
        window.report()


if STYLE == "asyncio":
    asyncio.run(run_async(URL.startswith("lightcone:")))
else:
    assert OUTSTANDING == 1
    run_blocking(URL.startswith("lightcone:"))
