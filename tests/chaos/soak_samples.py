# SPDX-License-Identifier: Apache-2.0
"""Takes the soak's samples, between faults and while the clients wait. They are raw; soak_trends.py interprets them."""
import collections
import contextlib
import os
import pathlib
import random
import re
import statistics
import time
from collections.abc import Callable
from typing import Any

import scrape
from all_history import Commit
from all_workload import DEADLINE, GROUPS, KEYSPACE, TIMEOUT, Workload
from cluster import Cluster, Node, cli, get, put, transfer
from power_cut import PageCache
from resharding import shard_at
from secure import SecureCluster
from soak_features import OPTIONS, Limits, persist
from soak_trends import TABLES
from stubs import pb

PROBE = "probe"
HOT_KEY = GROUPS[-1] + b"counter"  # has the longest history
CALLS = 21
FILLER_SIZES = (7900, 7900, 7900, 7900, Limits.VALUE_SIZE)  # half the bytes in ordinary 8 KiB blocks
FILLER_PASSES = 8
UNFLUSHED = 32 << 20  # Reads of a memtable do not fill the cache.
PIN_S = 300  # longer than any cursor should live
METRICS = ("memory_", "txn_commits", "replicas", "store_size_bytes")


def use_defaults(cluster: Cluster) -> None:
    """The cache gets its default for 2 GiB, because that of a large machine would take too long to fill."""
    for node in cluster.with_cache(256).nodes:
        assert "limits:\n  cache_mb: 256\n" in node.config.read_text()


def found(cluster: Cluster) -> None:
    cluster.found(deadline=DEADLINE)
    cluster.create(KEYSPACE, shards=0, splits=GROUPS[2::2], options=OPTIONS)
    cluster.create(PROBE, shards=0, splits=[b"b"], options=OPTIONS, policy={"regions": "region1,region2,region3", "leaders": "region1"})


def fill_cache(cluster: Cluster, cache_mb: int | None) -> None:
    """Brings the first node's block cache to a steady state, because the way there would look like a leak.

    The cache counts a block's whole allocation, whose last pages become resident only once blocks of other sizes have used them.
    """
    first, name = cluster.nodes[0], "filler"
    cluster.create(name, shards=1, replicas=1, policy={"regions": "region1"})
    budget = cache_mb << 20 if cache_mb else scrape.series(first)['memory_budget_bytes{owner="block_cache"}']
    keys = [b"%06d" % number for number in range(int(max(1.3 * budget, budget + UNFLUSHED) / statistics.mean(FILLER_SIZES)))]
    batches = [keys[start:start + 32] for start in range(0, len(keys), 32)]
    for batch in batches:
        puts = [{"put": {"key": key, "value": random.randbytes(random.choice(FILLER_SIZES))}} for key in batch]
        first.data_service.Commit(pb.CommitRequest(keyspace=name, mutations=puts), DEADLINE)
    for batch in batches * FILLER_PASSES:
        first.data_service.Read(pb.ReadRequest(keyspace=name, keys=batch), DEADLINE)
    assert scrape.series(first)['memory_used_bytes{owner="block_cache"}'] > 0.95 * budget
    cli("keyspace", "delete", name, address=first.rpc)
    cli("keyspace", "erase", name, address=first.rpc)


def _probes(cluster: Cluster) -> dict[str, Callable[[], object]]:
    """Every call goes to its leader, so that the number of hops is always the same. The first node leads PROBE."""
    first = cluster.nodes[0]
    number = next(number for number, node in cluster.node_ids().items() if node is first)
    for shard in cluster.shards(PROBE, first):
        if shard.leader != number:
            transfer(cluster, shard.id, number)
    views = [shard_at(node, KEYSPACE, HOT_KEY) for node in cluster.nodes]  # A node without a replica may know an old leader.
    leader = cluster.node_ids().get(max(views, key=lambda it: (it.epoch, it.term)).leader, first)
    scan = pb.ScanRequest(keyspace=KEYSPACE, start=HOT_KEY, end=HOT_KEY + b"\0")  # No split can divide it.

    def commit(*keys: bytes) -> None:
        first.data_service.Commit(pb.CommitRequest(keyspace=PROBE, mutations=[{"put": {"key": key}} for key in keys]), TIMEOUT)
    return {"put": lambda: commit(b"a"), "commit on two shards": lambda: commit(b"a2", b"b"), "get": lambda: get(first, PROBE, b"a"),
            "scan of a hot key": lambda: list(leader.data_service.Scan(scan, TIMEOUT))}


def _latencies(load: Workload) -> dict[str, Any]:
    """Alternates between the cluster and a new one, which shares the machine's load but has no age. Returns microseconds."""
    control = SecureCluster(3, http=True)
    use_defaults(control)
    first = load.cluster.nodes[0]
    for node in control.nodes:  # The shims take time too.
        node.environment, node.page_cache = first.environment, PageCache(node.data, first.page_cache.library, random.Random())
        node.disk = first.disk
    times: dict[str, Any] = collections.defaultdict(lambda: {"soak": [], "control": []})
    with control:
        found(control)
        put(control.nodes[0], KEYSPACE, HOT_KEY, b"0", DEADLINE)
        sides = [("control", _probes(control)), ("soak", persist(load, lambda: _probes(load.cluster)))]
        for name in list(sides[0][1]) * CALLS:
            for side, probes in random.sample(sides, 2):
                start = time.monotonic()
                persist(load, probes[name])
                times[name][side].append(round((time.monotonic() - start) * 1e6))
    return times


def _resources(node: Node) -> dict[str, Any]:
    """Files are grouped by their names without numbers."""
    assert node.process is not None
    process = pathlib.Path(f"/proc/{node.process.pid}")
    metrics = {name: value for name, value in scrape.series(node).items() if name.startswith(METRICS)}
    status = {name: int(value) for name, value in re.findall(r"(RssAnon|VmSwap):\s+(\d+)", (process / "status").read_text())}
    threads: collections.Counter[str] = collections.Counter()
    for path in (process / "task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            threads[(path / "comm").read_text().strip()] += 1
    descriptors: collections.Counter[str] = collections.Counter()
    files: collections.Counter[str] = collections.Counter()
    for path in (process / "fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            name = os.readlink(path).removeprefix(f"{node.data}/")
            descriptors[re.sub(r"\d+", "N", name)] += 1
            files["deleted"] += path.stat().st_size if name.endswith("(deleted)") else 0
    counts: collections.Counter[str] = collections.Counter()
    old_size = 0
    for path in (pathlib.Path(folder, name) for folder, _, names in os.walk(node.data) for name in names):
        with contextlib.suppress(FileNotFoundError):
            name = re.sub(r"\d[\da-f]*", "N", str(path.relative_to(node.data)))
            files[name] += (stat := path.stat()).st_size
            old_size += stat.st_size if name == TABLES and stat.st_mtime < time.time() - PIN_S else 0
            counts[name] += 1
    return {"pid": node.process.pid, "memory": (status["RssAnon"] + status["VmSwap"]) << 10, "threads": threads, "cpus": os.cpu_count(),
            "descriptors": descriptors, "sizes": files, "files": counts, "old tables": old_size, "metrics": metrics}


def _shards(node: Node) -> dict[str, list[dict[str, int]]]:
    """Returns the shards of each keyspace, with the sizes that their leaders report."""
    shards = collections.defaultdict(list)
    for keyspace in node.admin.KeyspaceList(pb.KeyspaceListRequest(), TIMEOUT).keyspaces:
        for shard in Cluster.shards(keyspace.name, node):
            call = node.admin.ShardRetain.future(pb.ShardRetainRequest(keyspace_id=keyspace.id, key=shard.start[4:]), TIMEOUT)
            space = pb.ShardRetainResponse() if call.exception() else call.result()  # It may just have been deleted.
            shards[keyspace.name].append({"replicas": len(shard.replicas), "history": space.versions_size + space.effects_size,
                                          "outcomes": space.outcomes_size, "copies": min(len(shard.replicas), len(shard.targets or shard.replicas))})
    return shards


def take(load: Workload) -> dict[str, Any]:
    nodes = load.cluster.nodes
    participants = sum(len({op.key[:len(GROUPS[0])] for op in commit.ops}) for commit in load.history.of(Commit))  # about one per group
    return {"time": time.time(), "participants": participants, "latencies": _latencies(load),
            "shards": persist(load, lambda: _shards(nodes[0])), "nodes": [_resources(node) for node in nodes]}
