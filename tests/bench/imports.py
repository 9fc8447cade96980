#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures `kv import` into three nodes, alone and beside a client that puts one key after the other.

usage: tests/bench/imports.py [OTHER_LIGHTCONE...]    other releases of the command take turns with this one
       tests/bench/imports.py --long GIB [SETTINGS]   one long import: how evenly it moves. SETTINGS end the nodes' files
"""
import collections
import json
import pathlib
import random
import subprocess
import sys
import tempfile
import threading
import time
from typing import IO

import grpc

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "harness"))

from cluster import LIGHTCONE, Cluster, put  # noqa: E402
from scrape import series  # noqa: E402
from stubs import pb  # noqa: E402

ROW_SIZE = 1000


def measure(program: str, file: pathlib.Path, shards: int, beside: bool) -> str:
    with Cluster() as cluster:
        cluster.found().create("rows", shards, splits=[b"%x" % (16 * i // shards) for i in range(1, shards)])
        put(cluster.nodes[0], "rows", b"other", b"v")
        waits = []
        with subprocess.Popen([program, "--address", cluster.addresses, "--format", "json", "kv", "import", "rows", file],
                              stdout=subprocess.PIPE) as process:
            while beside and process.poll() is None:
                began = time.monotonic()
                put(cluster.nodes[0], "rows", b"other", b"v", timeout=60)
                waits.append(1000 * (time.monotonic() - began))
            told = json.loads(process.communicate()[0])
    waits.sort()
    other = f"; the other client: p50 {waits[len(waits) // 2]:.0f} ms, p99 {waits[len(waits) * 99 // 100]:.0f} ms" if waits else ""
    return f"{told['seconds']:.2f} s, {told['rows_per_second']:.0f} rows/s, {told['retries']} repeated attempts{other}"


def feed(pipe: IO[bytes], size: int, moved: collections.Counter[int]) -> None:
    """Writes rows with random keys, and counts by second what the command takes: it holds 32 MiB at most."""
    pool = random.randbytes(8 << 20).hex().encode()
    began = time.monotonic()
    for _ in range(size // (256 * ROW_SIZE)):
        at = random.randrange(len(pool) - 256 * ROW_SIZE)
        pipe.write(b"".join(b'{"key":"%016x","value":"%s"}\n' % (random.getrandbits(64), pool[start:start + ROW_SIZE])
                            for start in range(at, at + 256 * ROW_SIZE, ROW_SIZE)))
        moved[int(time.monotonic() - began)] += 256 * ROW_SIZE
    pipe.close()


def told_time(cluster: Cluster) -> int:
    """Puts a large value. Returns the time that came with OVERLOADED, or 0."""
    try:
        put(cluster.nodes[0], "rows", b"large", bytes(8192), timeout=60)
    except grpc.RpcError as error:
        detail = pb.ErrorDetail.FromString(dict(error.trailing_metadata())["lightcone-error-bin"])
        assert detail.status == "OVERLOADED" and detail.retry_after_ms > 0, detail
        return int(detail.retry_after_ms)
    return 0


def counted(cluster: Cluster, name: str) -> dict[str, int]:
    sums: collections.Counter[str] = collections.Counter()
    for node in cluster.nodes:
        sums.update({key[len(name):]: int(value) for key, value in series(node).items() if key.startswith(name) and value})
    return dict(sums)


def long_import(gib: float, settings: str = "") -> None:
    moved: collections.Counter[int] = collections.Counter()
    waits: dict[bool, list[float]] = {False: [], True: []}  # of small puts, by whether a node slows writes
    times = []
    debts: dict[int, list[int]] = {}
    with Cluster(3, settings, http=True) as cluster:
        cluster.found().create("rows", 8, splits=[b"%x" % (2 * i) for i in range(1, 8)])
        lost_before = counted(cluster, "raft_leader_changes_total")
        command = [LIGHTCONE, "--address", cluster.addresses, "kv", "import", "--last-wins", "rows", "-"]
        with subprocess.Popen(command, stdin=subprocess.PIPE) as process:
            threading.Thread(target=feed, args=(process.stdin, int(gib * 2**30), moved), daemon=True).start()
            start = time.monotonic()
            while process.poll() is None:
                shows = [node.admin.NodeShow(pb.NodeShowRequest(), timeout=60) for node in cluster.nodes]
                debts[int(time.monotonic() - start)] = [show.debt_percent for show in shows]
                times.append(told_time(cluster))
                for _ in range(10):
                    began = time.monotonic()
                    put(cluster.nodes[0], "rows", b"other", b"v", timeout=60)
                    waits[any(show.write_state != "free" for show in shows)].append(1000 * (time.monotonic() - began))
                    time.sleep(0.02)
        assert process.returncode == 0
        seconds = [moved[second] / 2**20 for second in range(1, max(moved))]  # the first and the last are parts
        print("MiB (debts in %) by second:", *(f"{size:.0f}{debts.get(i + 1, '')}" for i, size in enumerate(seconds)))
        mean = sum(seconds) / len(seconds)
        print(f"mean {mean:.1f} MiB/s; slowest second {min(seconds):.1f} MiB, {min(seconds) / mean:.2f} of the mean; "
              f"{sum(size < mean / 3 for size in seconds)} of {len(seconds)} seconds below a third")
        print(f"leaderships lost: {counted(cluster, 'raft_leader_changes_total')}, before the import: {lost_before}")
        for line in sorted(line for node in cluster.nodes for line in node.log_text().splitlines() if "raft.leader.lost" in line):
            if "reason=transfer" not in line:
                print("  " + line)
        print("slowest sync of each log, ms:", *(show.disk_worst_sync_us // 1000 for show in shows))
        print(f"OVERLOADED: {counted(cluster, 'writes_slowed_total')}; stalls: {counted(cluster, 'write_stalls_total')}")
    times = sorted(filter(None, times))
    if times:
        print(f"a client of large puts was told a time {len(times)} times: median {times[len(times) // 2]} ms, at most {times[-1]} ms")
    for slowed, took in waits.items():
        if took:
            took.sort()
            print(f"{len(took)} small puts while {'a' if slowed else 'no'} node slows writes: "
                  f"p50 {took[len(took) // 2]:.0f} ms, p99 {took[len(took) * 99 // 100]:.0f} ms")


def main() -> None:
    if sys.argv[1:2] == ["--long"]:
        long_import(float(sys.argv[2]), *sys.argv[3:4])
        return
    with tempfile.TemporaryDirectory() as folder:
        file = pathlib.Path(folder) / "rows.jsonl"
        for count, size, shards, order in ((500000, 200, 1, "sorted"), (500000, 200, 8, "random"), (300, 1000000, 1, "random")):
            keys = [random.randbytes(8).hex() for _ in range(count)]
            with file.open("w") as out:
                for key in sorted(keys) if order == "sorted" else keys:
                    print(json.dumps({"key": key, "value": random.randbytes(size // 2).hex()}), file=out)
            print(f"{count} rows of {size} bytes, {order} keys, shards: {shards}")
            for beside in (False, True):
                for program in (LIGHTCONE, *sys.argv[1:]):
                    print(f"  {'this' if program == LIGHTCONE else program}: {measure(program, file, shards, beside)}", flush=True)


if __name__ == "__main__":
    main()
