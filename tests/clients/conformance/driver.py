# SPDX-License-Identifier: Apache-2.0
"""The driver of the Python client; see driver.md.

usage: driver.py blocking|asyncio

Both forms share these coroutines. In the blocking form they never suspend.
"""
import asyncio
import concurrent.futures
import contextlib
import contextvars
import datetime
import inspect
import itertools
import json
import sys

import lightcone

IS_ASYNC = sys.argv[1] == "asyncio"
REJECTIONS = ("ALREADY_EXISTS", "CONDITION_FAILED", "DUPLICATE", "INDEX_INCOMPLETE", "INEXACT_NUMBER", "NOT_FOUND", "OVERFLOW",
              "TOO_LONG", "UNREADABLE_DOCUMENT", "WRONG_TYPE")
binary = bytes.fromhex


class Raised(Exception):
    pass


async def result(value):
    return await value if inspect.iscoroutine(value) or hasattr(value, "send") and inspect.isawaitable(value) else value


def finish(coroutine):
    try:
        coroutine.send(None)
    except StopIteration as stop:
        return stop.value
    raise RuntimeError("a blocking call was suspended")


async def take(items, count=None):
    items = await result(items)
    if not hasattr(items, "__aiter__"):
        return list(itertools.islice(items, count))
    taken = []
    async for item in items:
        taken.append(item)
        if len(taken) == count:
            break
    return taken


async def read_order():
    line = await asyncio.to_thread(sys.stdin.readline) if IS_ASYNC else sys.stdin.readline()
    return json.loads(line) if line else None


def say(answer):
    print(json.dumps(answer), flush=True)


def optional(order, **conversions):
    return {name: convert(order[name]) for name, convert in conversions.items() if name in order}


def mutate(target, item):
    """Makes the mutation with `lightcone`, or writes it to a transaction."""
    kind, key = item["kind"], binary(item["key"])
    if kind == "put":
        return target.put(key, binary(item["value"]), ttl=item["ttl_ms"] / 1000 if "ttl_ms" in item else None)
    if kind == "add":
        return target.add(key, int(item["amount"]), **optional(item, min=int, max=int))
    if kind == "emit":
        due = datetime.datetime.fromtimestamp(item["not_before_ms"] / 1000, datetime.timezone.utc) if "not_before_ms" in item else None
        return target.emit(item["topic"], key, binary(item["payload"]), not_before=due)
    return getattr(target, kind)(key)


def condition(item):
    return getattr(lightcone, item["kind"])(*optional(item, key=binary, value=binary, version=int).values())


def show_get(row):
    return {"row": row and {"value": row.value.hex(), "version": str(row.version), "expires_at": str(row.expires_at)}}


def show_row(row):
    return {"key": row.key.hex(), "value": row.value.hex()}


def show_change(change, key=None):
    item = {"key": key or change.key.hex(), "value": None if change.value is None else change.value.hex(), "timestamp": str(change.timestamp)}
    if change.writers:
        item["writers"] = [{"txn_id": it.txn_id.hex(), "user": it.user, "note": it.note} for it in change.writers]
    return item


class Driver:
    def __init__(self):
        self.db = None
        self.objects, self.streams, self.latest, self.collections = {}, {}, {}, {}

    def open(self, order, source, show):
        self.objects[order["name"]] = source
        self.streams[order["name"]] = aiter(source) if IS_ASYNC else iter(source), show

    async def connect(self, order):
        connect = lightcone.aio.connect if IS_ASYNC else lightcone.connect
        self.db = connect(order["url"], timeout=order["timeout_ms"] / 1000, token=order.get("token"), token_file=order.get("token_file"))

    async def disconnect(self, order):
        db, self.db = self.db, None
        if db:
            await result(db.close())

    async def create_keyspace(self, order):
        return {"created": await result(self.db.create_keyspace(shards=order["shards"], strict=order.get("strict")))}

    async def get(self, order):
        return show_get(await result(self.db.get_row(binary(order["key"]), **optional(order, at=int))))

    async def count(self, order):
        return {"count": await result(self.db.count(binary(order["prefix"])))}

    async def commit(self, order):
        mutations, when = [mutate(lightcone, item) for item in order["mutations"]], [condition(item) for item in order.get("when", [])]
        return {"timestamp": str(await result(self.db.commit(*mutations, when=when, **optional(order, txn_id=binary, note=str))))}

    async def history(self, order):
        versions = await take(self.db.history(binary(order["key"]), **optional(order, before=int)))
        return {"versions": [show_change(it, order["key"]) for it in versions]}

    async def increment(self, order):
        return {"value": str(await result(self.db.increment(binary(order["key"]), int(order["amount"]))))}

    async def settle(self, order):
        timestamp = await result(self.db.settle(binary(order["txn_id"]), binary(order["key"])))
        return {"timestamp": timestamp and str(timestamp)}

    async def burst(self, order):
        keys, value = [binary(order["prefix"]) + b"%d" % number for number in range(order["count"])], binary(order["value"])
        if IS_ASYNC:
            await asyncio.gather(*(self.db.put(key, value) for key in keys))
        else:
            with concurrent.futures.ThreadPoolExecutor(min(len(keys), 500)) as pool:
                list(pool.map(self.db.put, keys, itertools.repeat(value)))

    async def clear(self, order):
        return {"deleted": await result(self.db.clear_prefix(binary(order["prefix"])))}

    async def pack(self, order):
        items = [value for item in order["items"] for value in optional(item, string=str, bytes=binary, integer=int).values()]
        return {"key": lightcone.pack(tuple(items)).hex()}

    async def backlog(self, order):
        backlog = await result(self.db.backlog(order["topic"]))
        return {"pending": backlog.pending, "dead": backlog.dead}

    async def dead_letters(self, order):
        return {"messages": [{"key": it.key.hex(), "payload": it.payload.hex(), "reason": it.reason}
                             for it in await take(self.db.dead_letters(order["topic"]))]}

    async def cancel_messages(self, order):
        return {"canceled": await result(self.db.cancel_messages(order["topic"], binary(order["key"])))}

    async def collection(self, order, txn=None):
        async def call(method, arguments, ttl_ms=None, **options):
            if method == "create_index":
                arguments[1] = dict(arguments[1])
            try:
                if method == "copy":
                    method, arguments = "put", [arguments[1], await result(target.get(arguments[0]))]
                value = await result(getattr(target, method)(*arguments, **options, **({"ttl": ttl_ms / 1000} if ttl_ms else {})))
            except lightcone.LightconeError as error:
                if error.reason not in REJECTIONS:
                    raise
                status = "DUPLICATE" if isinstance(error, lightcone.Duplicate) else error.status
                return {"rejected": error.reason, "index": error.field, "message": str(error), "status": status}
            if method == "get_document" and value:
                value = [value.key, value.value, value.version, value.expires_at]
            elif method == "indexes":
                value = [[it.name, list(it.fields.items()), it.unique, it.ready] for it in value]
            elif options.get("repair"):
                value = [[*it, it.repaired] for it in value]
            return {"result": value}
        target = self.collections.setdefault(order["name"], self.db.collection(order["name"]))
        target, calls = target.within(txn) if txn else target, [call(**it) for it in json.loads(order["calls"])]
        if IS_ASYNC:
            return {"results": json.dumps(await asyncio.gather(*calls))}
        with concurrent.futures.ThreadPoolExecutor(len(calls)) as pool:
            futures = [pool.submit(contextvars.copy_context().run, finish, it) for it in calls]
            return {"results": json.dumps([it.result() for it in futures])}

    async def transact(self, order):
        async def attempt(txn):
            say({"attempt": True})
            while (step := await read_order())["op"] != "return":
                if "via" in step:
                    with lightcone.outside_transaction() if step["via"] == "outside" else contextlib.nullcontext():
                        await self.obey(step)
                elif step["op"] == "get":
                    say(show_get(await result(txn.get_row(binary(step["key"]), **optional(step, for_update=bool)))))
                elif step["op"] == "scan":
                    say({"rows": [show_row(row) for row in await take(txn.scan(binary(step["prefix"])), step["take"])]})
                elif step["op"] == "collection":
                    say(await self.collection(step, txn))
                elif step["op"] == "write":
                    for item in step["mutations"]:
                        mutate(txn, item)
                    say({})
                elif step["op"] == "raise":
                    raise Raised
                else:
                    await self.obey(step)
        try:
            await result(self.db.transact(attempt if IS_ASYNC else lambda txn: finish(attempt(txn)), **optional(order, note=str)))
        except Raised:
            return {"raised": True}
        return {"done": True}

    async def scan(self, order):
        self.open(order, self.db.scan(binary(order["prefix"]), **optional(order, start=binary, end=binary, limit=int, reverse=bool)), show_row)

    async def watch(self, order):
        call, key = (self.db.watch_key, order["key"]) if "key" in order else (self.db.watch, order["prefix"])
        watch = call(binary(key), **optional(order, after=int, oldest=bool, writers=bool))
        await result(watch.start())
        self.open(order, watch, show_change)

    async def observe(self, order):
        self.open(order, self.db.observe(binary(order["key"])), lambda leader: {"holder": leader and leader.text})

    async def consume(self, order):
        self.open(order, self.db.consume(order["topic"], room=order["room"]),
                  lambda it: {"key": it.key.hex(), "payload": it.payload.hex(), "tries": it.tries})

    async def lock(self, order):
        lock = await result(self.db.campaign(binary(order["key"]), order["text"], ttl=order["ttl_ms"] / 1000, wait=order["wait_ms"] / 1000))
        self.objects[order["name"]] = lock
        return {"token": str(lock.token)}

    async def next(self, order):
        items, show = self.streams[order["on"]]
        item = self.latest[order["on"]] = await anext(items, self) if IS_ASYNC else next(items, self)
        return {"item": None if item is self else show(item)}

    async def answer(self, order):
        getattr(self.latest[order["on"]], order["how"])(*optional(order, reason=str).values())

    async def held(self, order):
        return {"held": self.objects[order["on"]].held}

    async def close(self, order):
        target = self.objects.pop(order["on"])
        self.streams.pop(order["on"], None)
        await result(target.release() if hasattr(target, "release") else target.close())

    async def obey(self, order):
        try:
            say(await getattr(self, order["op"])(order) or {})
        except lightcone.LightconeError as error:
            status = "LOCK_BUSY" if isinstance(error, lightcone.LockBusy) else error.status
            say({"error": status, "message": str(error), "key": error.key.hex(), "txn_id": error.txn_id.hex()})

    async def serve(self):
        while order := await read_order():
            await self.obey(order)
        await self.disconnect({})


if __name__ == "__main__":
    (asyncio.run if IS_ASYNC else finish)(Driver().serve())
