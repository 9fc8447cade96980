#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""What long links carry, and how soon a leader follows a lost one. usage: long_link.py [ONE_WAY_MS [KILLS]]"""
import pathlib
import statistics
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "harness"))
from apart import ROWS, cluster_apart, outrun, roles, wires  # noqa: E402
from cluster import Cluster, channel, free_ports, put, wait  # noqa: E402
from stubs import pb, rpc  # noqa: E402

VALUE_SIZE = 2000


def tell(what: str, size: int, begun: float) -> None:
    print(f"{what}: {size / 1e6 / (time.monotonic() - begun):.1f} MB/s", flush=True)


def scan(what: str, address: str, keys_only: bool = False) -> None:
    with channel(address) as link:
        begun = time.monotonic()
        pages = rpc.DataStub(link).Scan(pb.ScanRequest(keyspace="bench", keys_only=keys_only), timeout=600)
        tell(what, sum(page.ByteSize() for page in pages), begun)


def transfers(cluster: Cluster, one_way_ms: float) -> None:
    leader, follower = roles(cluster)
    put(leader, "bench", b"a state", b"to keep")
    time.sleep(1)
    outrun(cluster, leader, follower, VALUE_SIZE)
    follower.start()
    wait(lambda: "replica.snapshot.receive" in follower.log_text(), 60)
    begun = time.monotonic()
    wait(lambda: "replica.snapshot.installed" in follower.log_text(), 600)
    tell("snapshot, until it is installed", ROWS * VALUE_SIZE, begun)
    scan("strong scan, near gateway and distant leader", follower.rpc)
    scan("the same, keys only", follower.rpc, keys_only=True)
    far = f"127.0.0.1:{free_ports(1)[0]}"
    with wires(one_way_ms, {far: leader.rpc}), channel(far) as link:
        scan("strong scan at the distant leader", far)
        request = pb.ReadRequest(keyspace="bench", keys=[b"k" * VALUE_SIZE])
        read = rpc.DataStub(link).Read
        begun = time.monotonic()
        for _ in range(10):
            for call in [read.future(request, timeout=600) for _ in range(500)]:
                call.result()
        tell("requests of 2 KB to a distant node, 500 at a time", 5000 * VALUE_SIZE, begun)


def failover(cluster: Cluster) -> tuple[float, float]:
    """Returns the seconds until a survivor leads, and until it has acknowledged a write."""
    leader, _ = roles(cluster)
    others = {number: node for number, node in cluster.node_ids().items() if node is not leader}
    begun = time.monotonic()
    leader.kill()
    while not (heirs := [node for number, node in others.items() if cluster.shards("bench", node)[0].leader == number]):
        assert time.monotonic() - begun < 60, "no leader"
        time.sleep(0.005)
    led = time.monotonic() - begun
    put(heirs[0], "bench", b"key", b"value")
    written = time.monotonic() - begun
    leader.start()
    cluster.wait_until_whole()
    time.sleep(5)
    return led, written


def main(one_way_ms: float = 150, kills: float = 10) -> None:
    with cluster_apart(one_way_ms) as cluster:
        transfers(cluster, one_way_ms)
        for what, times in zip(("a leader", "a write"), zip(*(failover(cluster) for _ in range(int(kills))))):
            print(f"leader killed, {what} after: median {statistics.median(times):.2f} s, at most {max(times):.2f} s")


if __name__ == "__main__":
    main(*map(float, sys.argv[1:]))
