#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Consumes a topic: appends each message's payload to the value of `done/KEY` and counts it, exactly once and in order.

usage: work_queue.py ADDRESS[,ADDRESS...] KEYSPACE TOPIC

Run several; each may crash or freeze at any moment. A message may reach two of them, but only one commit consumes it.
"""
import sys

from lightcone import add, consume, put

from client import open_keyspace, try_commit

if __name__ == "__main__":
    addresses, keyspace, topic = sys.argv[1:]
    db = open_keyspace(addresses, keyspace)
    for effect in db.consume(topic):
        key = b"done/" + effect.key
        # Needs no condition: only the commit that consumes this message can write the key next.
        try_commit(db, consume(effect), put(key, (db.get(key) or b"") + effect.payload), add("total", 1), when=[])
        effect.done()
