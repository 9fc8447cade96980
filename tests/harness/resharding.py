# SPDX-License-Identifier: Apache-2.0
"""Splits and merges shards by key, through one node."""
import random
from typing import Any

from cluster import Cluster, Node, cli, wait

DEADLINE = 120


def flush(node: Node) -> None:
    """Changes the catalog, which makes all nodes flush. Sizes and garbage collection would otherwise wait up to a minute."""
    cli("cluster", "settings", f"keyspaces.keep_ms={random.randrange(10**8, 10**9)}", address=node.rpc)


def boundaries(node: Node, keyspace: str) -> list[bytes]:
    return [shard.start[4:] for shard in Cluster.shards(keyspace, node)[1:]]


def shard_at(node: Node, keyspace: str, key: bytes) -> Any:
    return [shard for shard in Cluster.shards(keyspace, node) if shard.start[4:] <= key][-1]


def shard_before(node: Node, keyspace: str, key: bytes) -> Any:
    return [shard for shard in Cluster.shards(keyspace, node) if shard.start[4:] < key][-1]


def merge_at(node: Node, keyspace: str, *keys: bytes) -> None:
    """Removes these boundaries, in this order."""
    for key in keys:
        wait(lambda: key in boundaries(node, keyspace), DEADLINE, f"a boundary at {key!r}")
        cli("shard", "merge", str(shard_before(node, keyspace, key).id), address=node.rpc, timeout=DEADLINE)
        wait(lambda: key not in boundaries(node, keyspace), DEADLINE, f"no boundary at {key!r}")


def split_at(node: Node, keyspace: str, *keys: bytes) -> None:
    def is_split(key: bytes) -> bool:
        done = cli("shard", "split", str(shard_at(node, keyspace, key).id), "".join(f"\\x{it:02x}" for it in key), address=node.rpc, check=False)
        assert done.returncode == 0 or "catching up" in done.stderr, done.stderr
        return key in boundaries(node, keyspace)
    for key in keys:
        wait(lambda: is_split(key), DEADLINE, f"a boundary at {key!r}")
