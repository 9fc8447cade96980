# SPDX-License-Identifier: Apache-2.0
"""Clusters whose nodes are apart (`lightcone dev relay`), and nodes that the log has left behind."""
import contextlib
import json
import subprocess
from typing import Any, Iterator

from cluster import LIGHTCONE, ROOT, Cluster, Node, cli, free_ports, wait
from stubs import pb

BENCH = ROOT / "bazel-bin/tests/bench"
ROWS = 70000


def start_relay(*words: str) -> subprocess.Popen[bytes]:
    """Starts `lightcone dev relay`, and returns once it listens. The caller ends it."""
    relay = subprocess.Popen([LIGHTCONE, "dev", "relay", *words], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
    assert relay.stdout is not None
    with relay.stdout:
        if relay.stdout.readline() != b"ready\n":
            relay.kill()
            raise AssertionError(f"the relay did not start: exit code {relay.wait()}")
    return relay


def start_wires(one_way_ms: float, ends: dict[str, str]) -> subprocess.Popen[bytes]:
    """Starts a relay that forwards each address of 127.0.0.1 to its end, with that delay."""
    pairs = (f"{near}={far}".replace("127.0.0.1:", "") for near, far in ends.items())
    return start_relay("--delay", f"{int(1000 * one_way_ms)}us", *pairs)


@contextlib.contextmanager
def wires(one_way_ms: float, ends: dict[str, str]) -> Iterator[None]:
    """Runs start_wires for the length of a block."""
    with start_wires(one_way_ms, ends) as wire:
        try:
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


def write_without(leader: Node, follower: Node, value_size: int) -> None:
    """Stops the follower, writes ROWS rows, and makes the others flush."""
    follower.stop()
    subprocess.run([str(BENCH / "load"), "--address", leader.rpc, "--op", "get", "--preload", "--keys", str(ROWS), "--value-size",
                    str(value_size), "--outstanding", "2048", "--seconds", "1"], check=True, stdout=subprocess.DEVNULL)
    leader.admin.KeyspaceCreate(pb.KeyspaceCreateRequest(name="flushes", replicas=1), timeout=30)


def outrun(cluster: Cluster, leader: Node, follower: Node, value_size: int) -> None:
    """Stops the follower, and writes ROWS rows, after which the others have trimmed what the follower needs."""
    for node in cluster.nodes:
        if node is not follower:
            node.stop()
            node.config.write_text(node.config.read_text() + "disk.log_mb: 4\n")
            node.start()
            cluster.wait_until_whole()
    last = replica_of(cluster, follower)["last"]
    write_without(leader, follower, value_size)
    wait(lambda: all(replica_of(cluster, node)["trim"] > last + 100 for node in cluster.nodes if node.alive), 90, "trimmed logs")
