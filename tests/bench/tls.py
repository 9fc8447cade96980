#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures what TLS costs: the same loads on a plain and a secure cluster of three, by turns; and puts beside half handshakes.

usage: tests/bench/tls.py [SECONDS [ROUNDS]]     of each load (3, 3); the medians are printed
The programs must be built.
"""
import contextlib
import json
import pathlib
import socket
import ssl
import statistics
import sys
import threading
import time
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "harness"))
from cluster import Cluster, cli  # noqa: E402
from secure import SecureCluster  # noqa: E402

LOADS = ["--op put --outstanding 1", "--op put --outstanding 64", "--op get --outstanding 64", "--op get --outstanding 64 --mode unary",
         "--op put --outstanding 16 --value-size 65536 --keys 100"]


def bench(cluster: Cluster, load: str, seconds: int) -> Any:
    certs = ["--certs", str(cluster.root)] if isinstance(cluster, SecureCluster) else []
    return json.loads(cli(*certs, "--format", "json", "bench", *load.split(), "--seconds", str(seconds), address=cluster.addresses,
                          timeout=600).stdout)


def flood(address: str, count: int, seconds: int) -> None:
    """Begins handshakes at an even pace, and leaves each open for a while."""
    outgoing = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        ssl.create_default_context().wrap_bio(ssl.MemoryBIO(), outgoing, server_hostname="node.lightcone").do_handshake()
    hello, began = outgoing.read(), time.monotonic()
    host, port = address.split(":")
    waiting: list[socket.socket] = []
    for number in range(count):
        time.sleep(max(0, began + seconds * number / count - time.monotonic()))
        waiting.append(socket.create_connection((host, int(port))))
        with contextlib.suppress(OSError):
            waiting[-1].sendall(hello)
        if len(waiting) > 100:
            waiting.pop(0).close()
    for item in waiting:
        item.close()


def p99_us(result: Any) -> float:
    return float(result["put"]["p99_ns"]) / 1000


def main() -> None:
    if len(sys.argv) > 3 or not all(word.isdigit() for word in sys.argv[1:]):
        raise SystemExit(__doc__)
    seconds, rounds = [int(word) for word in sys.argv[1:]] + [3, 3][len(sys.argv) - 1:]
    with Cluster(3).with_cache() as plain, SecureCluster(3).with_cache() as secure:
        plain.found()
        secure.found()
        for load in LOADS:
            runs = [[bench(cluster, load, seconds)["operations_per_second"] for cluster in (plain, secure)] for _ in range(rounds)]
            first, second = (statistics.median(column) for column in zip(*runs))
            print(f"{load}: plain {first:.0f}/s, TLS {second:.0f}/s, ratio {second / first:.2f}", flush=True)
        pairs = []
        for _ in range(rounds):
            quiet = p99_us(bench(secure, LOADS[1], 10))
            stranger = threading.Thread(target=flood, args=(secure.nodes[0].peer, 10000, 11))
            stranger.start()
            pairs.append((quiet, p99_us(bench(secure, LOADS[1], 10))))
            stranger.join()
        first, second = (statistics.median(column) for column in zip(*pairs))
        print(f"p99 of puts: {first:.0f} us; beside 10 000 half handshakes at a peer port: {second:.0f} us")


if __name__ == "__main__":
    main()
