# SPDX-License-Identifier: Apache-2.0
"""Runs the parts in turn, and prints each ratio as soon as its results are checked."""
import argparse
import dataclasses
import json
import os
import time
from collections.abc import Callable, Collection, Iterator
from typing import NamedTuple

from goals import (backups, bulk, capacity, clients, collection_calls, collection_commands, encryption, feeds, indexes, migration, queues, restores,
                   tenants, transactions, yielding)
from goals.ratio import HEADER, Ratio
from measure import Result, busy_seconds
from peers import child_seconds

EXIT_MISSED = 3


class Part(NamedTuple):
    run: Callable[..., Iterator[Ratio]]  # takes the arguments, and the chosen rows if the part has any
    rows: Collection[str] = ()


PARTS = {
    "follower": Part(clients.through_a_follower, clients.LANGUAGES),
    "locks": Part(clients.with_waiters, clients.LOCKS),
    "mongodb": Part(clients.beside_mongo, clients.MONGO),
    "etcd": Part(transactions.beside_etcd, transactions.ROWS),
    "languages": Part(clients.beside_postgres, clients.POSTGRES),
    "bulk": Part(bulk.beside_postgres, bulk.GOALS),
    "backups": Part(backups.run, backups.ROWS),
    "index": Part(indexes.beside_the_last_release),
    "memory": Part(clients.memory_under_load),
    "bystander": Part(yielding.cost_to_a_client, yielding.JOBS),
    "calls": Part(collection_calls.through_each_library, clients.LANGUAGES),
    "commands": Part(collection_commands.through_the_cli),
    "query": Part(collection_commands.through_sql, collection_commands.QUERIES),
    "restore": Part(restores.of_a_tenant),
    "feed": Part(feeds.to_each_sink, feeds.SINKS),
    "migrate": Part(migration.of_a_node),
    "encrypted": Part(encryption.on_encrypted_nodes),
    "go": Part(clients.go_beside_c),
    "lone": Part(clients.lone_calls),
    "nodes": Part(capacity.of_more_nodes),
    "queue": Part(queues.behind_dead_rows),
    "yield": Part(yielding.cost_to_the_job),
    "tenants": Part(tenants.beside_a_neighbor),
}
GROUPS = {
    "headline": ["follower", "locks:one-node", "mongodb", "etcd:transfer-1", "etcd:zipf-1", "etcd:transfer-8", "etcd:zipf-8",
                 *(f"languages:{row}" for row in ("js-scan", "js-scan-aged", "python-get", "python-put", "python-transfer")),
                 "bulk:count", "bulk:range-delete", "backups", "index", "memory", "bystander"],
    "growth": ["calls", "commands", "query", "restore", "feed", "migrate", "encrypted"],
    "all": list(PARTS),
}
CHOICES = (f"Groups: {', '.join(GROUPS)}. Parts, with their rows: "
           + ", ".join(f"{name} ({' '.join(part.rows)})" if part.rows else name for name, part in PARTS.items()))


def select(text: str) -> dict[str, list[str]]:
    """Returns the chosen parts, each with its chosen rows in their usual order."""
    chosen: dict[str, set[str]] = {}
    for word in (word for item in text.split(",") for word in GROUPS.get(item, [item])):
        name, has_row, row = word.partition(":")
        if name not in PARTS or (has_row and row not in PARTS[name].rows):
            raise argparse.ArgumentTypeError(f"unknown part or row {word!r}. {CHOICES}")
        chosen.setdefault(name, set()).update([row] if has_row else PARTS[name].rows)
    return {name: [row for row in PARTS[name].rows if row in rows] for name, rows in chosen.items()}


def clocks() -> tuple[float, float, float]:
    """Returns the time, the CPU time of this process and its finished descendants, and that of the machine."""
    return time.monotonic(), time.process_time() + child_seconds(), busy_seconds()


def run(arguments: argparse.Namespace) -> int:
    """Returns the exit code."""
    rows: list[Result] = []
    print(HEADER, flush=True)
    for part, chosen in arguments.goals.items():
        before = clocks()
        for ratio in PARTS[part].run(arguments, *([chosen] if chosen else [])):
            print(ratio, flush=True)
            rows.append({"part": part, "ratio": ratio.value, "missed": ratio.missed, **dataclasses.asdict(ratio)})
            if arguments.json:
                arguments.json.write_text(json.dumps(rows, indent=1))
        seconds, own, machine = (now - then for now, then in zip(clocks(), before))
        others = max(0, machine - own) / seconds / (os.cpu_count() or 1)
        print(f"{part}: {seconds:.0f} s, CPU {own:.0f} s; others took {others:.0%} of the machine\n", flush=True)
    print(f"goals missed: {sum(row['missed'] for row in rows)} of {sum(row['goal'] is not None for row in rows)}")
    return EXIT_MISSED if any(row["missed"] for row in rows) else 0
