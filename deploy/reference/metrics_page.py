# SPDX-License-Identifier: Apache-2.0
"""The metrics reference."""
import re

from page_kit import Pages, c_table, page, table

INTRO = """
Each node exports these [Prometheus metrics](../how-to/monitoring.md) at `/metrics`.

Histogram buckets double from 64 us to 67 s. Gauges are refreshed every second; with 10,000 shards, shard gauges take
4 s. A scrape never waits for the shard loop. Cardinality does not grow with shards or keys.
"""
# The title and notes of each section, by its first metric in metrics_list.h.
SECTIONS = {
    "rpc_requests_total": ("Requests", """
A request in a `Batch` counts under its own method, such as `Data.Commit`. A `Transact` stream counts once,
under the code of its last response. Calls on both etcd ports have methods such as `etcd.KV.Range`."""),
    "txn_commits_total": ("Transactions", """
Commits are counted at the gateway, and `shards` is `one` or `many`. Every node reports the same cross-shard share.
Locks are counted at the shard leader."""),
    "replicas": ("Shards", """
Leaders report missing voters and replication lag, so aggregate these across nodes. Every node counts the whole cluster
in `shards_without_leader`, so take its maximum."""),
    "clock_offset_seconds": ("Clocks and peers", """
Drift is averaged over up to two minutes. It is noisy at first, and includes steps too small to count as jumps. The
hybrid logical clock (HLC) leads while a peer's clock is slightly ahead, or after most clocks were set back. A large
step on one node shows in its offset instead. A peer's series are
removed when it is decommissioned."""),
    "log_sync_duration_seconds": ("Storage", "Cache lookups on the shard loop are sampled in one turn of 16."),
    "loop_turn_duration_seconds": ("Node", "The `commit` label is `unknown` except in packaged builds."),
    "job_lag_seconds": ("Jobs and active-active keyspaces", """
`name` is a [job](../how-to/jobs.md), or `(pins)` for the slowest backup, ledger or feed on the shards that this node leads.
The leader of a home's first shard exports the home's gauges. `source` is the region of another home."""),
    "outbox_pending_messages": ("Outbox", """
Pending messages include those awaiting a retry or not yet due, but not dead letters. Counting takes at most 1% of the
shard loop, so a large backlog shows late.

A message is due if it is the first of its key, its topic is not paused, and it is neither scheduled for later nor in a
retry backoff. The wait counts from its commit, its scheduled time or the end of its backoff, whichever is latest. A
topic has a series only while a message has been due for over a second. Beyond 256 such topics, the rest share
the label `(other)`."""),
}


def generate() -> Pages:
    sections: dict[tuple[str, str], list[tuple[str, str, str]]] = {}
    for name, kind, labels, text in c_table("metric"):
        if name in SECTIONS:
            rows = sections.setdefault(SECTIONS[name], [])
        series = name if name.startswith("process_") else f"lightcone_{name}"
        if names := re.findall(r'"(\w+)"', labels):
            series += "{" + ",".join(names) + "}"
        rows.append((f"`{series}`", kind.lower(), text))
    blocks = [INTRO]
    for (title, notes), rows in sections.items():
        blocks += [f"## {title}", table(("Metric", "Type", "Description"), rows), notes]
    return {"metrics.md": page("dataplane/obs/metrics_list.h", "Metrics", *blocks)}
