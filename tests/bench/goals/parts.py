# SPDX-License-Identifier: Apache-2.0
"""Runs the parts in turn, and prints each ratio as soon as its results are checked."""
import argparse
import dataclasses
import json
import os
import time

from goals import bulk, capacity, clients, queues, tenants, yielding
from goals.ratio import HEADER
from measure import Result, busy_seconds
from peers import child_seconds

PARTS = {
    "languages": clients.beside_postgres,
    "go": clients.go_beside_c,
    "lone": clients.lone_calls,
    "bulk": bulk.beside_postgres,
    "nodes": capacity.of_more_nodes,
    "queue": queues.behind_dead_rows,
    "yield": yielding.beside_a_client,
    "tenants": tenants.beside_a_neighbor,
}


def select(text: str) -> list[str]:
    if unknown := set(text.split(",")) - set(PARTS):
        raise argparse.ArgumentTypeError(f"unknown part {min(unknown)!r}; choose from {', '.join(PARTS)}")
    return text.split(",")


def clocks() -> tuple[float, float, float]:
    """Returns the time, the CPU time of this process and its finished descendants, and that of the machine."""
    return time.monotonic(), time.process_time() + child_seconds(), busy_seconds()


def run(arguments: argparse.Namespace) -> None:
    rows: list[Result] = []
    print(HEADER, flush=True)
    for part in arguments.goals:
        before = clocks()
        for ratio in PARTS[part](arguments):
            print(ratio, flush=True)
            rows.append({"part": part, "ratio": ratio.value, "missed": ratio.missed, **dataclasses.asdict(ratio)})
            if arguments.json:
                arguments.json.write_text(json.dumps(rows, indent=1))
        seconds, own, machine = (now - then for now, then in zip(clocks(), before))
        others = max(0, machine - own) / seconds / (os.cpu_count() or 1)
        print(f"{part}: {seconds:.0f} s, CPU {own:.0f} s; others took {others:.0%} of the machine\n", flush=True)
    print(f"goals missed: {sum(row['missed'] for row in rows)} of {sum(row['goal'] is not None for row in rows)}")
