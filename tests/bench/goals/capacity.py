# SPDX-License-Identifier: Apache-2.0
"""The capacity of 12 nodes over that of 3.

Nodes that share a machine cannot show it by throughput. So it is calculated: the rate at which the busiest shard loop would fill a core.
"""
import argparse
from collections.abc import Iterator

from datasets import PLAIN
from goals.ratio import Ratio, median
from loads import Workload
from measure import Result, settle
from peers import Ours
from suite import run_slice

SHARDS_PER_NODE, OUTSTANDING_PER_NODE = 4, 64
LOADS = {"get": "--op=get", "put": "--op=put", "two shards": "--op=put2",
         "put, one gateway": "--op=put --mode=unary --via-gateway --address={first}"}
GOALS = {"get": 3, "put": 3}


def measure_cluster(nodes: int, arguments: argparse.Namespace) -> dict[str, list[Result]]:
    results: dict[str, list[Result]] = {name: [] for name in LOADS}
    with Ours(empty=True, nodes=nodes) as peer:
        peer.create(PLAIN.name, PLAIN.size(arguments.keys), SHARDS_PER_NODE * nodes)
        PLAIN.fill(peer, arguments.keys)
        for name, options in LOADS.items():
            workload = Workload(name, name, "load " + options.format(first=peer.cluster.nodes[0].rpc), OUTSTANDING_PER_NODE * nodes)
            for _ in range(arguments.rounds):
                settle(peer.pids, arguments.seconds / 2)
                result = run_slice(peer, workload, arguments.keys, arguments.seconds)
                results[name].append({**result, "capacity_s": result["ops"] / result["busiest_thread_cpu_s"]["shard"]})
    return results


def of_more_nodes(arguments: argparse.Namespace) -> Iterator[Ratio]:
    few, many = measure_cluster(3, arguments), measure_cluster(12, arguments)
    for name in LOADS:
        yield Ratio(f"12 nodes, calculated: {name}", "3 nodes", many[name], few[name], GOALS.get(name), "capacity_s",
                    f"ran at {median(many[name], 'ops_s'):,.0f} and {median(few[name], 'ops_s'):,.0f}/s")
