# SPDX-License-Identifier: Apache-2.0
"""Sells a seat once, and queues an email. Needs LIGHTCONE_URL=lightcone://HOST:PORT/shop, and the topic `mails` in that keyspace."""
from lightcone import Transaction, connect

db = connect()


def buy(txn: Transaction) -> str:  # Runs again after a conflict.
    if txn.get("seat/12") is not None:
        return "taken"
    txn.put("seat/12", "ann")
    txn.emit("mails", "seat/12", "ann has it")
    return "yours"


print(db.transact(buy))
