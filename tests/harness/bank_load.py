# SPDX-License-Identifier: Apache-2.0
"""Transfers between counters in different shards: every snapshot of them sums to zero."""
import json
import random
import threading
import time
from typing import Any

import grpc

from cluster import Cluster, channel
from stubs import generated_id, pb, rpc

ACCOUNTS = [f"{letter}-account-{number}" for letter in "0Az" for number in range(4)]


class Transfers:
    """Runs inside `with`, through all nodes."""

    def __init__(self, cluster: Cluster, keyspace: str) -> None:
        self.keyspace = keyspace
        self.committed = 0
        self.stop = threading.Event()
        self.channels = [channel(node.rpc) for node in cluster.nodes]
        self.threads = [threading.Thread(target=self.run, args=(item,)) for item in self.channels]

    def __enter__(self) -> "Transfers":
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *details: object) -> None:
        self.stop.set()
        for thread in self.threads:
            thread.join()
        for item in self.channels:
            item.close()

    def run(self, connection: Any) -> None:
        data = rpc.DataStub(connection)
        while not self.stop.wait(0.003):
            amount = random.randint(1, 1000)
            moves = [pb.Mutation(merge=pb.Merge(key=key.encode(), type=pb.MERGE_TYPE_COUNTER, amount=sign * amount))
                     for key, sign in zip(random.sample(ACCOUNTS, 2), (1, -1))]
            try:
                data.Commit(pb.CommitRequest(keyspace=self.keyspace, txn_id=generated_id(), mutations=moves), timeout=2)
                self.committed += 1
            except grpc.RpcError:
                time.sleep(0.05)


def balances(export: str) -> list[int]:
    """Returns the accounts of what `kv export` has written."""
    return [int(json.loads(line)["value"]) for line in export.splitlines() if "-account-" in line]
