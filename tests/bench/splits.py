#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures how long writes wait for a split: three nodes on loopback, writers on both sides of each split.

usage: tests/bench/splits.py [SPLITS]     the programs must be built
"""
import pathlib
import statistics
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "harness"))
from cluster import Cluster, Node  # noqa: E402
from stubs import pb  # noqa: E402


def write(node: Node, keys: list[bytes], calls: list[tuple[float, float]], ends: threading.Event) -> None:
    request = pb.CommitRequest(keyspace="bench", mutations=[pb.Mutation(put=pb.Put(key=key, value=b"x")) for key in keys])
    while not ends.is_set():
        began = time.monotonic()
        node.data_service.Commit(request, timeout=10)
        calls.append((began, time.monotonic()))


def main(count: int) -> None:
    loads = {"put, left half": [b"\x00a"], "put, right half": [b"\xfea"], "commit over several shards": [b"\x00b", b"\xfeb", b"\xffb"]}
    calls: dict[str, list[tuple[float, float]]] = {name: [] for name in loads}
    ends, spans = threading.Event(), []
    with Cluster(3) as cluster:
        cluster.found().create("bench", 2, splits=[b"\xff"])
        node = cluster.nodes[0]
        threads = [threading.Thread(target=write, args=(node, keys, calls[name], ends)) for name, keys in loads.items()]
        for thread in threads:
            thread.start()
        for number in range(1, count + 1):
            time.sleep(0.3)
            began = time.monotonic()
            node.admin.ShardSplit(pb.ShardSplitRequest(shard=Cluster.shards("bench", node)[-2].id, key=bytes([number])), timeout=10)
            spans.append((began, time.monotonic() + 0.1))
        time.sleep(0.3)
        ends.set()
        for thread in threads:
            thread.join()
    for name, times in calls.items():
        worst = [max(end - start for start, end in times if start < last and end > first) * 1000 for first, last in spans]
        usual = statistics.median(end - start for start, end in times) * 1000
        print(f"{name}: usually {usual:.1f} ms; the slowest call of a split: median {statistics.median(worst):.1f} ms, at most {max(worst):.1f} ms")


if __name__ == "__main__":
    main(int(sys.argv[1]) if len(sys.argv) > 1 else 30)
