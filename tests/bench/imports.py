#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures `kv import` into three nodes, alone and beside a client that puts one key after the other.

usage: tests/bench/imports.py [OTHER_LIGHTCONE...]    other releases of the command take turns with this one
"""
import json
import pathlib
import random
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "clients"))

from cluster import LIGHTCONE, Cluster, put  # noqa: E402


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


def main() -> None:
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
