#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Emits and consumes a million effects on one node, and prints what a look at the drained topic takes."""
import os
import pathlib
import statistics
import sys
import time

sys.dont_write_bytecode = True
sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[1] / "harness")]

from cluster import Cluster, Node  # noqa: E402
from stubs import pb, rpc  # noqa: E402


def churn(node: Node, keyspace: str) -> None:
    keys = [os.urandom(8).hex().encode() for _ in range(2000)]
    emits = [{"emit": {"topic": "t", "key": key, "payload": bytes(100)}} for key in keys]
    at = node.data_service.Commit(pb.CommitRequest(keyspace=keyspace, mutations=emits)).timestamp
    consumes = [{"consume": {"topic": "t", "key": key, "position": f"{at:016x}{i:04x}"}} for i, key in enumerate(keys)]
    node.data_service.Commit(pb.CommitRequest(keyspace=keyspace, mutations=consumes))


def look_ms(node: Node, keyspace: str) -> float:
    begin = time.monotonic()
    assert not rpc.OutboxStub(node.channel).Show(pb.OutboxShowRequest(keyspace=keyspace, topic="t", ready=True)).effects
    return 1000 * (time.monotonic() - begin)


def main() -> None:
    with Cluster(1) as cluster:
        node = cluster.found().nodes[0]
        for keyspace in ("polled", "unseen"):
            cluster.create(keyspace, 1, replicas=1)
            node.admin.TopicCreate(pb.TopicCreateRequest(keyspace=keyspace, name="t"))
        looks = []
        for _ in range(250):
            churn(node, "polled")
            churn(node, "unseen")
            looks.append(look_ms(node, "polled"))
        print(f"a shard that is polled: median {statistics.median(looks):.1f} ms, at most {max(looks):.1f} ms")
        print(f"the first look at a shard: {look_ms(node, 'unseen'):.1f} ms")


if __name__ == "__main__":
    main()
