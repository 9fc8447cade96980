# SPDX-License-Identifier: Apache-2.0
"""Peak memory of three nodes, while every shard is written and one node catches up.

    tests/harness/run tests/bench/memory.py --shards 1000 --mib 1000 --memory-mb 512
"""
import argparse
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import grpc
from cluster import Cluster, Node, cli, pb, wait
from lightcone import connect
from measure import peak_mib
from scrape import is_ready, series

OWNER = 'memory_used_bytes{owner="'
Peaks = dict[str, float]


def key_of(shard: int) -> str:
    return f"{shard:05}"


def sample(cluster: Cluster, peaks: Peaks) -> None:
    for node in cluster.nodes:
        if node.alive and is_ready(node):
            for name, size in series(node).items():
                if name.startswith(OWNER):
                    owner = name.split('"')[1]
                    peaks[owner] = max(peaks.get(owner, 0), size / 2**20)


def write(cluster: Cluster, options: argparse.Namespace, suffixes: list[str], peaks: Peaks) -> None:
    """Writes one row per suffix to each shard."""
    with connect(f"lightcone://{cluster.nodes[0].rpc}/wide", timeout=options.timeout) as db, ThreadPoolExecutor(options.clients) as pool:
        keys = [key_of(shard) + suffix for suffix in suffixes for shard in range(options.shards)]
        for count, _ in enumerate(pool.map(lambda key: db.put(key, os.urandom(options.value_size)), keys)):
            if count % 200 == 0:
                sample(cluster, peaks)


def has_row(node: Node, key: str) -> bool:
    request = pb.ReadRequest(keyspace="wide", keys=[key.encode()], consistency=pb.CONSISTENCY_ANY)
    try:
        return bool(node.data_service.Read(request, timeout=20).rows[0].found)
    except grpc.RpcError:
        assert node.alive, "the node has exited"
        return False


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--shards", type=int, default=1000)
    parser.add_argument("--mib", type=int, default=1000, help="size of the writes that one node misses")
    parser.add_argument("--memory-mb", type=int, default=512, help="limits.memory_mb of each node")
    parser.add_argument("--value-size", type=int, default=100_000)
    parser.add_argument("--clients", type=int, default=16)
    parser.add_argument("--timeout", type=int, default=600, help="seconds to wait for any one step")
    options = parser.parse_args()
    rounds = max(1, round(options.mib * 2**20 / options.value_size / options.shards))
    peaks: Peaks = {}
    cluster = Cluster(3, extra=f"  memory_mb: {options.memory_mb}", http=True).with_cache()
    with cluster:
        first, _, late = cluster.found().nodes
        cli("keyspace", "create", "wide", *(f"--split-at={key_of(shard)}" for shard in range(1, options.shards)), address=first.rpc)
        write(cluster, options, ["/first"], peaks)
        late.kill()
        write(cluster, options, [f"/{number}" for number in range(rounds)], peaks)
        late.start()
        begin = time.monotonic()
        write(cluster, options, ["/last"], peaks)
        behind = list(range(options.shards))

        def has_caught_up() -> bool:
            sample(cluster, peaks)
            while behind and has_row(late, key_of(behind[-1]) + "/last"):
                behind.pop()
            return not behind

        wait(has_caught_up, options.timeout, "the node to catch up")
        print(f"caught up in {time.monotonic() - begin:.0f} s")
        resident = [peak_mib(node.process.pid) for node in cluster.nodes]
    print("sampled peaks by owner, MiB:", ", ".join(f"{owner} {size:.0f}" for owner, size in sorted(peaks.items())))
    print("peak resident memory by node, MiB:", ", ".join(f"{size:.0f}" for size in resident))
    failed = max(resident) > options.memory_mb
    print(f"{not failed:d} passed, {failed:d} failed")
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
