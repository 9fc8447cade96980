# SPDX-License-Identifier: Apache-2.0
"""Measures what a maximum read age costs an idle cluster of three nodes.

usage: tests/harness/run tests/bench/read_age.py [--shards N] [--seconds S] [AGE...]
"""
import argparse
import time

from cluster import Cluster, cli
from measure import cpu_seconds
from scrape import total


def totals(cluster: Cluster) -> tuple[float, float]:
    """Returns the CPU seconds of all nodes, and the bytes that they have sent."""
    return (cpu_seconds([node.process.pid for node in cluster.nodes]),
            total(cluster.nodes, 'peer_bytes_total{direction="out"}'))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--shards", type=int, default=1000)
    parser.add_argument("--seconds", type=int, default=30)
    parser.add_argument("ages", nargs="*", default=["none", "60s", "10s", "1s"])
    options = parser.parse_args()
    with Cluster(http=True) as cluster:
        cluster.found().create("idle", shards=options.shards)
        for age in options.ages:
            cli("keyspace", "alter", "idle", "--max-read-age", age, address=cluster.addresses)
            time.sleep(10)
            before = totals(cluster)
            time.sleep(options.seconds)
            cpu, sent = ((b - a) / options.seconds / len(cluster.nodes) for a, b in zip(before, totals(cluster)))
            print(f"{age}: {cpu:.1%} of a core and {sent / 1000:.0f} kB/s sent, per node", flush=True)


if __name__ == "__main__":
    main()
