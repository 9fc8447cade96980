#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Compares a collection on one node with a PostgreSQL table that has the same two indexes, from JavaScript, 64 calls at a time.

At each size it measures the inserts that led there, and then lookups by a unique value. Exits with 1 if Lightcone is slower.
"""
import argparse
import json
import pathlib
import sys

sys.dont_write_bytecode = True
sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[1] / "harness")]

from goals.commands import output_of  # noqa: E402
from goals.languages import install  # noqa: E402
from measure import cpu_seconds  # noqa: E402
from peers import Ours, Postgres  # noqa: E402

LOOKUPS = 150_000


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("sizes", nargs="*", type=int, default=[100_000, 1_000_000], help="ascending numbers of documents")
    sizes, ratios = parser.parse_args().sizes, []
    program = pathlib.Path(str(install("JavaScript")[1])).with_name("collection_load.mjs")
    with Ours(empty=True, nodes=1, cache_mb=256) as ours, Postgres() as postgres:
        ours.cluster.create("users", shards=1, replicas=1)
        urls = f"lightcone://{ours.address}/users", f"postgresql://bench@127.0.0.1:{postgres.port}/postgres"
        for before, size in zip([0, *sizes], sizes):
            for work, count in ((("insert", before, size), size - before), (("lookup", size, LOOKUPS), LOOKUPS)):
                cpu = cpu_seconds(ours.pids)
                our = json.loads(output_of("node", program, urls[0], *work))
                cpu = cpu_seconds(ours.pids) - cpu
                their = json.loads(output_of("node", program, urls[1], *work))
                ratios.append(our["ops_s"] / their["ops_s"])
                print(f"{size:,} documents, {work[0]}: {our['ops_s']:,.0f} per second, PostgreSQL {their['ops_s']:,.0f} ({ratios[-1]:.2f}); "
                      f"CPU per call: node {1e6 * cpu / count:.0f} µs, client {our['client_cpu_us_per_op']:.0f} µs, "
                      f"pg {their['client_cpu_us_per_op']:.0f} µs; {len(ours.cluster.shards('users', ours.cluster.nodes[0]))} shards", flush=True)
    return min(ratios) < 1


if __name__ == "__main__":
    sys.exit(main())
