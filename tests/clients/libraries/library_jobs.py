# SPDX-License-Identifier: Apache-2.0
"""The programs that the tests of failures run with the Python package. library_jobs.mjs has the same ones.

usage: library_jobs.py URL TIMEOUT JOB [ARGUMENT...]

A job prints lines of JSON; an error is the last one. A job without an end of its own stops when its input ends.
$OPTIONS has more arguments of `connect`, as JSON.
"""
import concurrent.futures
import json
import os
import random
import sys
import threading
from collections.abc import Callable

import lightcone
from lightcone import Database, Transaction

ACCOUNTS = [f"{shard}/account/{number}" for shard in "aix" for number in range(2)]
TRACEPARENT = os.environ.get("TRACEPARENT")


def say(**fields: object) -> None:
    os.write(1, json.dumps(fields).encode() + b"\n")


def close_with_input(db: Database) -> None:
    def wait() -> None:
        os.read(0, 1)
        db.close()
    threading.Thread(target=wait, daemon=True).start()


def add(db: Database, txn_id: str = "") -> None:
    say(timestamp=str(db.commit(lightcone.add("x", 1), lightcone.add("a", 1), txn_id=bytes.fromhex(txn_id) or None, traceparent=TRACEPARENT)))


def get(db: Database) -> None:
    say(found=db.get("a") is not None)


def transact(db: Database) -> None:
    db.transact(lambda txn: txn.add("a", 1))
    say()


def acquire(db: Database) -> None:
    say(released=db.lock("a-lock").release())


def idle(db: Database) -> None:
    """Opens a watch and never reads it, so that no timeout runs."""
    changes = db.watch()
    say(start=str(changes.start()))
    sys.stdin.read()


def increment(db: Database) -> None:
    runs = 0

    def body(txn: Transaction) -> int:
        nonlocal runs
        runs += 1
        try:
            value = int(txn.get("x") or 0) + 1
        except lightcone.LightconeError as error:
            raise RuntimeError("a wrapped failure must lead to another try, too") from error
        txn.emit("mails", "i", "sent")
        txn.put("x", str(value))
        txn.add("a", 1)
        return value
    say(value=db.transact(body, traceparent=TRACEPARENT), runs=runs)


def write_twice(db: Database) -> None:
    def body(txn: Transaction) -> Transaction:
        txn.put("x", "blind")
        return txn
    say(timestamps=[str(db.transact(body).timestamp) for _ in range(2)])


def scan(db: Database) -> None:
    say(rows=[[key.decode(), value.decode()] for key, value in db.scan(traceparent=TRACEPARENT)])


def watch(db: Database, prefix: str) -> None:
    close_with_input(db)
    changes = db.watch(prefix, traceparent=TRACEPARENT)
    say(start=str(changes.start()))
    for change in changes:
        say(key=change.key.decode(), value=(change.value or b"")[:20].decode())


def consume(db: Database) -> None:
    """Counts each effect once under `done/KEY`."""
    for effect in db.consume("mails", traceparent=TRACEPARENT):
        if effect.key == b"stop":
            effect.done()
            return
        try:
            db.commit(lightcone.consume(effect), lightcone.add(b"done/" + effect.key, 1))
            say(done=effect.id)
        except lightcone.ConditionFailed:
            pass
        effect.done()


def bank(db: Database, name: str) -> None:
    """Moves money in three threads, and adds it up. Each transfer counts itself under `count/NAME`, and emits an effect."""
    stop = threading.Event()

    def transfer(txn: Transaction) -> None:
        source, target = random.sample(ACCOUNTS, 2)
        have, had = (int(value or 0) for value in txn.get_many([source, target]))
        amount = random.randint(0, have)
        txn.put(source, str(have - amount))
        txn.put(target, str(had + amount))
        txn.add(f"count/{name}", 1)
        txn.emit("mails", name)

    def work() -> None:
        while not stop.wait(0.03):
            db.transact(transfer)
            say(total=sum(int(value) for key, value in db.scan() if b"/account/" in key))
    with concurrent.futures.ThreadPoolExecutor() as pool:
        workers = [pool.submit(work) for _ in range(3)]
        sys.stdin.read()
        stop.set()
    for worker in workers:
        worker.result()


def own(db: Database, key: str, ttl: str, wait: str, text: str | None = None) -> None:
    """Takes a lock, or campaigns with a text. Tells of its loss, and does what each line of the input names."""
    lock = (db.lock(key, ttl=float(ttl), wait=float(wait), on_lost=lambda: say(lost=True)) if text is None else
            db.campaign(key, text, ttl=float(ttl), wait=float(wait), on_lost=lambda: say(lost=True)))
    say(token=str(lock.token), owner=lock.owner)
    acts: dict[str, Callable[[], object]] = {
        "commit": lambda: db.commit(lightcone.put("x", lock.owner), when=[lock.condition]) > lock.token,
        "transact": lambda: db.transact(lambda txn: txn.put("x", lock.owner), when=[lock.condition]) is None,
        "held": lambda: lock.held,
        "release": lock.release,
        "close": lambda: db.close(),
    }
    for word in map(str.strip, sys.stdin):
        try:
            say(**{word: bool(acts[word]())})
        except lightcone.ConditionFailed as failure:
            say(**{word: failure.key.decode()})


def observe(db: Database, key: str) -> None:
    close_with_input(db)
    for leader in db.observe(key):
        say(leader=leader and [leader.owner, leader.text])


def tell(failure: lightcone.LightconeError) -> None:
    say(error=type(failure).__name__, message=str(failure), txn_id=failure.txn_id.hex(), key=failure.key.decode())


def steps(db: Database) -> None:
    """Runs the job that each line of the input names, also after an error."""
    for line in sys.stdin:
        try:
            globals()[line.strip()](db)
        except lightcone.LightconeError as failure:
            tell(failure)


if __name__ == "__main__":
    url, timeout, job, *arguments = sys.argv[1:]
    try:
        globals()[job](lightcone.connect(url, timeout=float(timeout), **json.loads(os.environ.get("OPTIONS", "{}"))), *arguments)
    except lightcone.LightconeError as failure:
        tell(failure)
