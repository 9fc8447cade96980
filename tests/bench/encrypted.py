#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures what encryption at rest costs: the same loads on a plain and an encrypted node, by turns.

The reads are uniform over far more data than the block cache holds. The files stay in the kernel's cache, which is the worst case
for the ratio: waiting for a disk would hide the decryption. Exits with code 1 if a ratio misses the goal.
"""
import argparse
import pathlib
import statistics
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "harness"))

from cluster import Cluster, Node, wait  # noqa: E402
from cold_reads import LOAD, fill, is_at_rest  # noqa: E402
from encryption import encrypt, new_key  # noqa: E402
from measure import measure, settle  # noqa: E402

GOAL = 0.9


def run(node: Node, seconds: int, load: str) -> tuple[float, float]:
    """Returns the operations per second, and the node's CPU time for one in microseconds."""
    result = measure([LOAD, "--address", node.rpc, f"--seconds={seconds}", *load.split()], seconds, [node.process.pid])
    settle([node.process.pid], 30)
    return result["ops_s"], 1e6 * result["server_cpu_s"] / result["ops"]


def compare(name: str, nodes: list[Node], load: str, options: argparse.Namespace) -> bool:
    rounds = [[run(node, options.seconds, f"{load} --seed={seed}") for node in nodes] for seed in range(1, options.rounds + 1)]
    (plain, plain_us), (encrypted, encrypted_us) = ([statistics.median(column) for column in zip(*runs)] for runs in zip(*rounds))
    print(f"{name}: plain {plain:.0f}/s, encrypted {encrypted:.0f}/s, ratio {encrypted / plain:.2f} (goal {GOAL}); "
          f"CPU per operation {plain_us:.1f} and {encrypted_us:.1f} us", flush=True)
    return encrypted >= GOAL * plain


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name, default, text in (("mebibytes", 512, "of data to read"), ("rounds", 5, "their median counts"), ("seconds", 3, "of a run")):
        parser.add_argument(f"--{name}", type=int, default=default, help=f"{text} ({default})")
    options = parser.parse_args()
    rows = options.mebibytes << 10
    clusters = Cluster(1, "  write_buffer_mb: 16"), Cluster(1, "  write_buffer_mb: 16")
    nodes = [it.nodes[0] for it in clusters]
    encrypt(nodes[1], new_key())
    with clusters[0], clusters[1]:
        for cluster, node in zip(clusters, nodes):
            cluster.found().create("cold", 1, 1).create("written", 1, 1)
            fill(node, rows)
            wait(lambda: is_at_rest(node), 600, "the end of compactions")
        met = [compare(name, nodes, f"{load} --outstanding=64", options) for name, load in {
            "uncached reads of 1 KiB": f"--op=get --keyspace=cold --keys={rows}",
            "puts of 100 bytes": "--op=put --keyspace=written --keys=1000000 --value-size=100",
            "puts of 4 KiB": "--op=put --keyspace=written --keys=100000 --value-size=4096"}.items()]
    sys.exit(not all(met))


if __name__ == "__main__":
    main()
