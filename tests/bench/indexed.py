#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Compares a collection on one node with a PostgreSQL table that has the same two indexes, from JavaScript, 64 calls at a time.

At each size it measures the inserts that led there. Unique lookups, pages of 100 and updates then run for a fixed time, in rounds that
alternate between the two. Both sync every commit, and have a cache of 256 MiB. Exits with 1 if a ratio misses its goal.
"""
import argparse
import json
import pathlib
import statistics
import sys

sys.dont_write_bytecode = True
sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[1] / "harness")]

from goals.commands import output_of  # noqa: E402
from goals.languages import install  # noqa: E402
from measure import cpu_seconds  # noqa: E402
from peers import Ours, Postgres  # noqa: E402

GOALS = {"insert": 2, "lookup": 1.5, "page": 1, "update": 2}  # relative to PostgreSQL
SIZE_MIN, SIZE_STEP = 10_000, 100_000  # so that every city fills a page


def compare(ours: Ours, postgres: Postgres, work: tuple[object, ...], rounds: int) -> tuple[float, str]:
    """Returns the ratio of the median rates, and a description."""
    program = install("JavaScript", "collection_load")
    runs = []
    for _ in range(rounds):
        before = cpu_seconds(ours.pids)
        our = json.loads(output_of(*program, f"lightcone://{ours.address}/users", *work))
        node_us = 1e6 * (cpu_seconds(ours.pids) - before) / our["calls"]
        their = json.loads(output_of(*program, f"postgresql://bench@127.0.0.1:{postgres.port}/postgres", *work))
        runs.append((our["ops_s"], their["ops_s"], node_us, our["client_cpu_us_per_op"], their["client_cpu_us_per_op"]))
    our_rate, their_rate, node_us, client_us, pg_us = (float(statistics.median(column)) for column in zip(*runs))
    return our_rate / their_rate, (f"{our_rate:,.0f} per second, PostgreSQL {their_rate:,.0f}; "
                                   f"CPU per call: node {node_us:.0f} µs, client {client_us:.0f} µs, pg {pg_us:.0f} µs")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("sizes", nargs="*", type=int, default=[100_000, 1_000_000], help="ascending numbers of documents")
    parser.add_argument("--seconds", type=float, default=4, help="of each round, after a warm-up of a quarter as long")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    steps = list(zip([0, *options.sizes], options.sizes))
    if any(size <= before or size < SIZE_MIN or (size > SIZE_STEP and size % SIZE_STEP) for before, size in steps):
        parser.error(f"the sizes must ascend from at least {SIZE_MIN}, and beyond {SIZE_STEP} be multiples of that")
    missed = False
    with Ours(empty=True, nodes=1) as ours, Postgres() as postgres:
        ours.cluster.create("users", shards=1, replicas=1)
        print(postgres.release(), flush=True)
        for before, size in steps:
            for operation, goal in GOALS.items():
                if operation == "insert":
                    ratio, text = compare(ours, postgres, (operation, before, size), 1)
                    postgres.sql("vacuum analyze users")
                else:
                    ratio, text = compare(ours, postgres, (operation, size, options.seconds), options.rounds)
                missed |= ratio < goal
                shards = len(ours.cluster.shards("users", ours.cluster.nodes[0]))
                print(f"{size:,} documents, {operation}: {ratio:.2f} (goal {goal}); {text}; {shards} shards", flush=True)
    return missed


if __name__ == "__main__":
    sys.exit(main())
