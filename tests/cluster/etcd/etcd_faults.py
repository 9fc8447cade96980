# SPDX-License-Identifier: Apache-2.0
"""Faults under a program that uses etcd's API. `progress` must wait until the program has done new work."""
import time
from collections.abc import Callable

from cluster import Node, wait
from etcd_client import DEADLINE
from etcd_servers import KEYSPACE, EtcdCluster
from resharding import merge_at, shard_at, split_at
from stubs import pb

Progress = Callable[[], None]


def leader_at(cluster: EtcdCluster, key: bytes) -> Node:
    return cluster.leader_of(shard_at(cluster.nodes[0], KEYSPACE, key).id, cluster.nodes[0])


def kill_each_node(cluster: EtcdCluster, progress: Progress) -> None:
    """So every connection and every leader is lost at least once."""
    for node in cluster.nodes:
        node.kill()
        progress()
        node.start()
        cluster.wait_until_whole(DEADLINE)
        cluster.wait_until_served()


def isolate(cluster: EtcdCluster, node: Node, progress: Progress) -> None:
    """The node's clients can still reach it. As with etcd, they may be stuck until the partition heals."""
    node.admin.DevBlock(pb.DevBlockRequest(nodes=[number for number, peer in cluster.node_ids().items() if peer is not node]), timeout=DEADLINE)
    other = cluster.clients[cluster.nodes.index(node) - 1]
    time.sleep(5)  # long enough for streams to lose their leader
    wait(other.serves, DEADLINE, "the majority")
    node.admin.DevBlock(pb.DevBlockRequest(), timeout=DEADLINE)
    progress()


def skew(cluster: EtcdCluster, offsets_ms: tuple[int, ...], progress: Progress) -> None:
    for node, offset_ms in zip(cluster.nodes, offsets_ms):
        node.admin.DevClock(pb.DevClockRequest(offset_ms=offset_ms), timeout=DEADLINE)
    progress()


def all_faults(cluster: EtcdCluster, busy_key: bytes, progress: Progress) -> None:
    """The clocks stay apart from the split to the merge."""
    progress()
    kill_each_node(cluster, progress)
    skew(cluster, (200, 0, -2000), progress)
    split_at(cluster.nodes[0], KEYSPACE, busy_key)
    progress()
    isolate(cluster, leader_at(cluster, b""), progress)
    merge_at(cluster.nodes[0], KEYSPACE, busy_key)
    progress()
    skew(cluster, (0, 0, 0), progress)
