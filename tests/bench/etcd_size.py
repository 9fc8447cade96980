# SPDX-License-Identifier: Apache-2.0
"""List, put and restart times of the etcd API as a keyspace grows, on three nodes with little memory.

    tests/harness/run tests/bench/etcd_size.py --gb 1 10 --memory-mb 1024

Objects have 4 KiB, half of it random, in namespaces of 1,000. The keyspace starts as one shard.
"""
import argparse
import hashlib
import random
import statistics
import subprocess
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import grpc
from cluster import wait
from etcd_tool import EtcdCluster, benchmark, lightcone_cluster
from measure import peak_mib

from etcd_client import Client, epb, prefix  # etcd_tool has put it on the path

PODS = b"/registry/pods/"
OBJECT_SIZE, NAMESPACE_OBJECTS, TXN_OBJECTS, PAGE = 4096, 1000, 100, 500
RETRIED = (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.RESOURCE_EXHAUSTED)


def namespace(number: int) -> bytes:
    return PODS + hashlib.sha256(b"%d" % number).hexdigest()[:16].encode() + b"/"


def fill(client: Client, number: int) -> int:
    """Writes one namespace, and returns how many requests had to be retried."""
    retries = 0
    for first in range(0, NAMESPACE_OBJECTS, TXN_OBJECTS):
        request = epb.TxnRequest()
        for index in range(first, first + TXN_OBJECTS):
            put = request.success.add().request_put
            put.key, put.value = namespace(number) + b"pod-%04d" % index, random.randbytes(OBJECT_SIZE // 2).ljust(OBJECT_SIZE)
        while (error := client.future("Txn", request).exception()) is not None:
            retries += 1
            if error.code() not in RETRIED or retries > 1000:
                raise error
            time.sleep(0.1)
    return retries


def list_namespace(client: Client, number: int) -> None:
    """Pages at one revision, as kube-apiserver does."""
    request = epb.RangeRequest(**prefix(namespace(number)), limit=PAGE)
    for left in range(NAMESPACE_OBJECTS, 0, -PAGE):
        page = client.Range(request)
        assert (page.count, len(page.kvs)) == (left, PAGE)
        request.key, request.revision = page.kvs[-1].key + b"\0", request.revision or page.header.revision


def timed(action: Callable[[], Any]) -> tuple[float, Any]:
    begin = time.monotonic()
    result = action()
    return time.monotonic() - begin, result


def report_lists(client: Client, namespaces: int) -> None:
    median = statistics.median(timed(lambda: list_namespace(client, random.randrange(namespaces)))[0] for _ in range(21))
    print(f"  list one namespace: {median * 1000:.0f} ms")
    request = epb.RangeRequest(**prefix(PODS), limit=PAGE)
    first_s, first = timed(lambda: client.Range(request))
    request.key, request.revision = first.kvs[-1].key + b"\0", first.header.revision
    next_s, following = timed(lambda: client.Range(request))
    assert first.count == following.count + PAGE == namespaces * NAMESPACE_OBJECTS
    print(f"  list all {first.count} objects: first page {first_s:.2f} s, next page {next_s * 1000:.0f} ms")


def report_puts(cluster: EtcdCluster) -> None:
    put = f"put --val-size={OBJECT_SIZE} --key-space-size=100000"
    lone = benchmark(cluster.endpoints, f"{put} --total=500")
    many = benchmark(cluster.endpoints, f"{put} --total=10000 --clients=256 --conns=16")
    print(f"  put: alone p50 {lone.p50_ms:.2f} ms; 256 clients {many.per_second:.0f}/s, p99 {many.p99_ms:.0f} ms")


def report_restart(cluster: EtcdCluster) -> None:
    print("  peak resident memory, MiB:", ", ".join(f"{peak_mib(node.process.pid):.0f}" for node in cluster.nodes))
    for node in cluster.nodes:
        node.kill()
    begin = time.monotonic()
    for node in cluster.nodes:
        node.start()
    for number, client in enumerate(cluster.clients):
        wait(lambda: client.future("Put", key=b"/registry/restarted").exception() is None, 300, "a put")
        list_namespace(client, number)
    print(f"  restart after killing all nodes, until each has served a put and a list: {time.monotonic() - begin:.1f} s", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--gb", type=float, nargs="+", default=[1, 10], help="the sizes at which to measure")
    parser.add_argument("--memory-mb", type=int, default=1024, help="limits.memory_mb of each node")
    options = parser.parse_args()
    with lightcone_cluster(extra=f"  memory_mb: {options.memory_mb}") as cluster, ThreadPoolExecutor(6) as pool:
        clients, loaded = cluster.serve().clients, 0
        for gb in sorted(options.gb):
            wanted = max(len(clients), round(gb * 1e9 / OBJECT_SIZE / NAMESPACE_OBJECTS))
            seconds, retries = timed(lambda: sum(pool.map(lambda number: fill(clients[number % 3], number), range(loaded, wanted))))
            loaded = wanted
            disk = subprocess.run(["du", "-sm", cluster.nodes[0].data], capture_output=True, text=True, check=False).stdout.split()[0]
            print(f"{gb:g} GB: loaded in {seconds:.0f} s with {retries} retries; {disk} MiB on the first node's disk", flush=True)
            report_lists(clients[0], loaded)
            report_puts(cluster)
            report_restart(cluster)


if __name__ == "__main__":
    main()
