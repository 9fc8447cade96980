# SPDX-License-Identifier: Apache-2.0
"""An application in Python, run inside a root. apps.py says what it reads and prints."""
import functools
import sys

from lightcone import Database, LightconeError, Transaction, connect


@functools.cache
def database(keyspace: str) -> Database:
    addresses, certs = sys.argv[1:]
    return connect(f"lightcone://{addresses}/{keyspace}" + (f"?tls={certs}" if certs else ""), timeout=60)


def count(txn: Transaction, keys: list[str]) -> None:
    number = int(txn.get(keys[0]) or 0) + 1
    for key in keys:
        txn.put(key, str(number))


def call(verb: str, keyspace: str, *keys: str) -> object:
    db = database(keyspace)
    if verb == "get":
        return (db.get(keys[0]) or b"").decode()
    if verb == "scan":
        return len(list(db.scan(keys[0])))
    if verb == "put":
        db.put(keys[0], "0")
    elif verb == "delete":
        db.delete(keys[0])
    else:
        db.transact(lambda txn: count(txn, list(keys)))
    return ""


for line in sys.stdin:
    try:
        print("OK", call(*line.split()), flush=True)
    except LightconeError as error:
        print(error.status, repr(error.message), flush=True)
