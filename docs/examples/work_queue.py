#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Works off a topic: appends each effect's payload to the value of `done/KEY` and counts it, exactly once and in order.

usage: work_queue.py ADDRESS[,ADDRESS...] KEYSPACE TOPIC

Run several; each may die or stand still at any moment. An effect may reach two of them, but only one commit consumes it.
"""
import functools
import sys

import lightcone_pb2 as pb

from client import Client, add, put, ref


def work(db: Client, delivery: pb.WaitingEffect) -> None:
    key = b"done/" + delivery.effect.key
    # Needs no condition: only the commit that consumes this effect can write the key next.
    db.commit(pb.Mutation(consume=ref(delivery)), put(key, db.get(key) + delivery.effect.payload), add(b"total", 1))


if __name__ == "__main__":
    addresses, keyspace, topic = sys.argv[1:]
    client = Client(addresses, keyspace)
    client.subscribe(topic, functools.partial(work, client))
