#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Moves an amount between accounts exactly once, despite conflicts, node failures and lost responses.

usage: transact.py ADDRESS[,ADDRESS...] KEYSPACE FROM TO AMOUNT

Accounts are keys whose values are decimal numbers.
"""
import sys

from lightcone import Database, Transaction, connect


def transfer(db: Database, source: str, target: str, amount: int) -> Transaction:
    def move(txn: Transaction) -> Transaction:
        have = int(txn.get(source) or 0)
        if have < amount:
            raise ValueError(f"{source} has {have} only")
        txn.put(source, str(have - amount))
        txn.put(target, str(int(txn.get(target) or 0) + amount))
        return txn
    return db.transact(move)


if __name__ == "__main__":
    addresses, keyspace, source, target, amount = sys.argv[1:]
    committed = transfer(connect(f"lightcone://{addresses}/{keyspace}"), source, target, int(amount))
    print(f"transferred by {committed.id.hex()} at {committed.timestamp}")
