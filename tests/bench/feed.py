#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Measures the lag and peak memory of `feed send` to a webhook on loopback, under a steady load.

The lag is the time from a change's commit timestamp to its arrival. Exits with 1 if a goal is missed.
"""
import argparse
import base64
import http.server
import json
import os
import pathlib
import statistics
import subprocess
import sys
import threading
import time

sys.dont_write_bytecode = True
sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[1] / "harness")]

from cluster import LIGHTCONE, Cluster, wait  # noqa: E402
from stubs import pb  # noqa: E402

COMMIT_SIZE = 100
LAG_GOAL_S, MEMORY_GOAL_MIB = 0.2, 256
lags: dict[str, float] = {}
has_begun = threading.Event()


class Receiver(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self) -> None:
        for event in json.loads(self.rfile.read(int(self.headers["content-length"]))):
            if event["kind"] == "put":
                lags.setdefault(event["key"], time.time() - (int(event["timestamp"]) >> 12) / 1e6)
        has_begun.set()
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


def write_steadily(cluster: Cluster, rate: int, commits: int) -> float:
    """Returns the rate that was reached. Each commit writes new keys of one shard."""
    start, calls = time.monotonic(), []
    for number in range(commits):
        time.sleep(max(0, start + number * COMMIT_SIZE / rate - time.monotonic()))
        puts = [{"put": {"key": b"%d/%08d/%03d" % (number % 4, number, index), "value": b"v" * 100}} for index in range(COMMIT_SIZE)]
        calls.append(cluster.nodes[0].data_service.Commit.future(pb.CommitRequest(keyspace="bench", mutations=puts), timeout=60))
        if len(calls) > 16:
            calls.pop(0).result()
    for call in calls:
        call.result()
    return commits * COMMIT_SIZE / max(time.monotonic() - start, commits * COMMIT_SIZE / rate)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rate", type=int, default=10000, help="changes per second")
    parser.add_argument("--seconds", type=int, default=30)
    parser.add_argument("--shards", type=int, default=4, help="of which the load writes to four")
    options = parser.parse_args()
    commits = options.rate * options.seconds // COMMIT_SIZE
    with Cluster().with_cache() as cluster, http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        idle = [b"z%05d" % number for number in range(options.shards - 4)]
        cluster.found().create("bench", options.shards, splits=[b"1", b"2", b"3", *idle])
        cluster.wait_until_whole(300)
        secret = pathlib.Path(cluster.directory.name) / "secret"
        secret.write_bytes(base64.b64encode(os.urandom(32)))
        words = f"--quiet feed send bench bench --after now --webhook http://127.0.0.1:{server.server_port} --secret-file".split()
        with subprocess.Popen([LIGHTCONE, "--address", cluster.addresses, *words, secret], env={**os.environ, "no_proxy": "*"}) as sender:
            try:
                wait(has_begun.is_set, 60, "the first resolved timestamp")
                rate = write_steadily(cluster, options.rate, commits)
                wait(lambda: len(lags) == commits * COMMIT_SIZE, 600, "all changes")
                peak_mib = int(pathlib.Path(f"/proc/{sender.pid}/status").read_text().partition("VmHWM:")[2].split()[0]) / 1024
            finally:
                sender.terminate()
        server.shutdown()
    median = statistics.median(lags.values())
    print(f"{len(lags):,} changes at {rate:,.0f}/s: median lag {median:.2f} s (goal: {LAG_GOAL_S} s), maximum {max(lags.values()):.2f} s; "
          f"peak memory {peak_mib:.0f} MiB (goal: {MEMORY_GOAL_MIB} MiB)")
    return int(rate < 0.99 * options.rate or median >= LAG_GOAL_S or peak_mib > MEMORY_GOAL_MIB)


if __name__ == "__main__":
    sys.exit(main())
