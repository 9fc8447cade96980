#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures the space of one node after overwrites, beside etcd and PostgreSQL; and restart, backup and restore of a large keyspace.

usage: tests/bench/space.py overwrites [WRITES]     on 10 000 keys, 100 rows a transaction (1000000)
       tests/bench/space.py backup [MEBIBYTES]      of rows of 1 KiB, on three nodes (4096)
The programs must be built. Values are random bytes.
"""
import base64
import contextlib
import json
import os
import pathlib
import random
import subprocess
import sys
import tempfile
import time
import urllib.request
from typing import Any, Iterator

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "harness"))
from cluster import LIGHTCONE, Cluster, cli, get, wait  # noqa: E402
from peers import Etcd, Postgres  # noqa: E402
from stubs import pb  # noqa: E402

KEYS, VALUE_SIZE, BATCH = 10000, 200, 100
Rows = list[tuple[bytes, bytes]]


def batches(writes: int) -> Iterator[Rows]:
    for first in range(0, writes, BATCH):
        yield [(b"key-%012d" % ((first + i) % KEYS), random.randbytes(VALUE_SIZE)) for i in range(BATCH)]


def megabytes(folder: str | pathlib.Path, pattern: str = "**/*") -> float:
    """Returns the blocks that the files take."""
    total = 0
    for path in pathlib.Path(folder).glob(pattern):
        with contextlib.suppress(FileNotFoundError):
            total += path.stat().st_blocks * 512
    return total / 1e6


def ours(writes: int) -> None:
    with Cluster(3).with_cache() as cluster:
        node = cluster.found().create("bench", 1).nodes[0]
        cli("keyspace", "alter", "bench", "--retention", "10s", address=node.rpc)
        shard = str(Cluster.shards("bench", node)[0].id)
        for rows in batches(writes):
            mutations = [pb.Mutation(put=pb.Put(key=key, value=value)) for key, value in rows]
            last = node.data_service.Commit(pb.CommitRequest(keyspace="bench", mutations=mutations), timeout=30).timestamp
        began, before = time.monotonic(), megabytes(node.data / "data")

        def space() -> Any:
            time.sleep(1)
            return json.loads(cli("--format", "json", "shard", "show", shard, address=node.rpc).stdout)["space"]
        wait(lambda: int(space().get("sweep", {}).get("gc", 0)) >= last, 400, "the last sweep")
        waited = time.monotonic() - began
        time.sleep(20)
        print(f"lightcone: {before:.1f} MB, by itself {megabytes(node.data / 'data'):.1f} MB after {waited:.0f} s, "
              f"outcomes {space()['outcomes_size'] / 1e6:.1f} MB of them; log {megabytes(node.data / 'log'):.1f} MB", flush=True)


def etcd(writes: int) -> None:
    with Etcd() as peer:
        address = peer.address.split(",")[0]

        def post(path: str, body: object) -> Any:
            with urllib.request.urlopen(f"http://{address}/v3/{path}", json.dumps(body).encode(), timeout=300) as answer:
                return json.load(answer)
        for rows in batches(writes):
            puts = [{"request_put": {"key": base64.b64encode(key).decode(), "value": base64.b64encode(value).decode()}} for key, value in rows]
            revision = post("kv/txn", {"success": puts})["header"]["revision"]
        member = pathlib.Path(peer.directory, "m0", "member")
        before = megabytes(member / "snap")
        post("kv/compaction", {"revision": revision, "physical": True})
        post("maintenance/defragment", {})
        print(f"etcd: {before:.1f} MB, compacted and defragmented {megabytes(member / 'snap'):.1f} MB; "
              f"log {megabytes(member / 'wal'):.1f} MB", flush=True)


def postgres(writes: int) -> None:
    with Postgres() as peer:
        peer.sql("create table kv (key bytea primary key, value bytea)")
        script = os.path.join(peer.directory, "writes.sql")
        with open(script, "w", encoding="ascii") as file:
            for rows in batches(writes):
                values = ",".join(f"('{key.decode()}','\\x{value.hex()}')" for key, value in rows)
                file.write(f"insert into kv values {values} on conflict (key) do update set value = excluded.value;\n")
        os.chmod(script, 0o644)
        peer.sql(f"\\i {script}")
        sizes = []
        for order in ("select 1", "vacuum kv", "vacuum full kv"):
            peer.sql(order)
            sizes.append(int(peer.sql("select pg_total_relation_size('kv')")) / 1e6)
        print(f"postgres {peer.version}: {sizes[0]:.1f} MB, vacuumed {sizes[1]:.1f} MB, after VACUUM FULL {sizes[2]:.1f} MB; "
              f"log {megabytes(pathlib.Path(peer.directory, 'data', 'pg_wal')):.1f} MB", flush=True)


def fill(cluster: Cluster, mebibytes: int) -> None:
    with subprocess.Popen([LIGHTCONE, "--address", cluster.addresses, "--quiet", "kv", "import", "bench", "-"],
                          stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as process:
        assert process.stdin is not None
        for number in range(mebibytes << 10):
            process.stdin.write(b'{"key":"key-%012d","value_base64":"%s"}\n' % (number, base64.b64encode(random.randbytes(1008))))
    if process.returncode != 0:
        raise SystemExit("the import has failed")


def backup(mebibytes: int) -> None:
    @contextlib.contextmanager
    def timed(name: str) -> Iterator[None]:
        began = time.monotonic()
        yield
        print(f"{name}: {time.monotonic() - began:.1f} s", flush=True)

    keys = [b"key-%012d" % ((mebibytes << 10) * i // 16) for i in range(16)]
    with tempfile.TemporaryDirectory(prefix="lightcone-backups-") as folder:
        with Cluster(3).with_cache() as cluster:
            cluster.found().create("bench", 16, splits=keys[1:])
            with timed("import"):
                fill(cluster, mebibytes)
            for name, end in (("SIGKILL", "kill"), ("SIGTERM", "stop")):
                for node in cluster.nodes:
                    getattr(node, end)()
                with timed(f"start of all nodes after {name}, until each shard has answered"):
                    for node in cluster.nodes:
                        node.start()
                    cluster.wait_until_whole(120)
                    for key in keys:
                        get(cluster.nodes[0], "bench", key, timeout=60)
            for name, words in (("full backup", ["create", "bench", "--to", folder, "--rate", "0"]), ("verify", ["verify", folder]),
                                ("incremental backup", ["create", "bench", "--to", folder, "--rate", "0", "--since", "last"])):
                with timed(name):
                    cli("backup", *words, address=cluster.addresses, timeout=3600)
        with Cluster(3).with_cache() as cluster, timed("restore, with reading back"):
            cli("backup", "restore", folder, "--into", "bench", "--rate", "0", address=cluster.found().addresses, timeout=3600)


def main() -> None:
    if sys.argv[1:2] == ["overwrites"]:
        print(f"alive: {KEYS * (16 + VALUE_SIZE) / 1e6:.1f} MB")
        for run in (ours, etcd, postgres):
            run(int(sys.argv[2]) if len(sys.argv) > 2 else 1000000)
    elif sys.argv[1:2] == ["backup"]:
        backup(int(sys.argv[2]) if len(sys.argv) > 2 else 4096)
    else:
        raise SystemExit(__doc__)


if __name__ == "__main__":
    main()
