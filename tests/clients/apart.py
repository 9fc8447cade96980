# SPDX-License-Identifier: Apache-2.0
"""Clusters whose nodes are apart (tests/bench/wire_delay), and nodes that the log has left behind."""
import contextlib
import json
import subprocess
from typing import Any, Iterator

from cluster import ROOT, Cluster, Node, cli, free_ports, wait
from stubs import pb

BENCH = ROOT / "bazel-bin/tests/bench"
ROWS = 70000  # more entries than a log keeps for a replica that is away


@contextlib.contextmanager
def wires(one_way_ms: float, ends: dict[str, str]) -> Iterator[None]:
    """Forwards each address to its end, with that delay."""
    command = [str(BENCH / "wire_delay"), str(int(1000 * one_way_ms)), *(f"{a}={b}" for a, b in ends.items())]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True) as wire:
        try:
            assert wire.stdout is not None and wire.stdout.readline().strip() == "ready"
            yield
        finally:
            wire.kill()


@contextlib.contextmanager
def cluster_apart(one_way_ms: float) -> Iterator[Cluster]:
    """Founds three nodes with the keyspace `bench` of one shard. Clients are near to each node."""
    ends = [f"127.0.0.1:{port}" for port in free_ports(3)]
    cluster = Cluster(advertise=[(end, None) for end in ends])
    with wires(one_way_ms, {end: node.peer for end, node in zip(ends, cluster.nodes)}), cluster:
        yield cluster.found(deadline=60).create("bench", shards=1)


def roles(cluster: Cluster) -> tuple[Node, Node]:
    """Returns the leader of `bench`, and a follower."""
    leader = cluster.leader_of(cluster.shards("bench", cluster.nodes[0])[0].id, cluster.nodes[0])
    return leader, next(node for node in cluster.nodes if node is not leader)


def replica_of(cluster: Cluster, node: Node) -> Any:
    """Returns what `shard show` at a node says of its own replica of `bench`; {} while it does not answer."""
    asked = next(item for item in cluster.nodes if item.alive and item is not node)
    number = next(number for number, item in cluster.node_ids(asked).items() if item is node)
    shown = cli("shard", "show", str(cluster.shards("bench", asked)[0].id), "--format", "json", address=node.rpc, check=False)
    replicas = json.loads(shown.stdout)["replicas"] if shown.returncode == 0 else []
    return next((item for item in replicas if item["node"] == number), {})


def outrun(cluster: Cluster, leader: Node, follower: Node, value_size: int) -> None:
    """Stops the follower, and writes ROWS rows, after which the others have trimmed what the follower needs."""
    last = replica_of(cluster, follower)["last"]
    follower.stop()
    subprocess.run([str(BENCH / "load"), "--address", leader.rpc, "--op", "get", "--preload", "--keys", str(ROWS), "--value-size",
                    str(value_size), "--outstanding", "2048", "--seconds", "1"], check=True, stdout=subprocess.DEVNULL)
    leader.admin.KeyspaceCreate(pb.KeyspaceCreateRequest(name="flushes", replicas=1), timeout=30)
    wait(lambda: all(replica_of(cluster, node)["trim"] > last + 100 for node in cluster.nodes if node.alive), 90, "trimmed logs")
