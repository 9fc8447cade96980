#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Works off a topic: appends each effect's payload to the value of `done/KEY` and counts it, exactly once and in order.

usage: work_queue.py ADDRESS[,ADDRESS...] KEYSPACE TOPIC

Run several; each may die or stand still at any moment. The worker keeps no state and resolves no lost answer: after any
error the effect is gone together with its work, or is shown again. transact.py says how the stubs are made.
"""
import itertools
import random
import sys
import time

import grpc
import lightcone_pb2 as pb
import lightcone_pb2_grpc as rpc

TIMEOUT = 2


def work(data: rpc.DataStub, keyspace: str, waiting: pb.WaitingEffect) -> bool:
    """Returns False when another worker was faster."""
    effect = waiting.effect
    key = b"done/" + effect.key
    # Needs no condition: only the commit that consumes this effect can write the key next.
    before = data.Read(pb.ReadRequest(keyspace=keyspace, keys=[key]), timeout=TIMEOUT).rows[0].value
    answer = data.Commit(pb.CommitRequest(keyspace=keyspace, mutations=[
        pb.Mutation(consume=pb.EffectRef(topic=effect.topic, key=effect.key, position=waiting.position)),
        pb.Mutation(put=pb.Put(key=key, value=before + effect.payload)),
        pb.Mutation(merge=pb.Merge(key=b"total", type=pb.MERGE_TYPE_COUNTER, amount=1)),
    ]), timeout=TIMEOUT)
    return bool(answer.result == pb.COMMIT_RESULT_COMMITTED)


def serve(channel: grpc.Channel, keyspace: str, topic: str) -> None:
    data, outbox = rpc.DataStub(channel), rpc.OutboxStub(channel)
    request = pb.OutboxShowRequest(keyspace=keyspace, topic=topic, ready=True, limit=100)
    while True:
        page = outbox.Show(request, timeout=TIMEOUT)
        request.resume = page.resume
        # Each worker takes another order, so that fewer of them meet.
        done = [work(data, keyspace, waiting) for waiting in random.sample(list(page.effects), len(page.effects))]
        if not any(done) and not page.resume:
            time.sleep(0.5)


def main() -> None:
    addresses, keyspace, topic = sys.argv[1:]
    for address in itertools.cycle(addresses.split(",")):
        try:
            with grpc.insecure_channel(address) as channel:
                serve(channel, keyspace, topic)
        except grpc.RpcError as error:
            if error.code() in (grpc.StatusCode.NOT_FOUND, grpc.StatusCode.INVALID_ARGUMENT):
                sys.exit(error.details())
            print(f"{address}: {error.details()}", file=sys.stderr)
            time.sleep(0.1)


if __name__ == "__main__":
    main()
