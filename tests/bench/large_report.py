# SPDX-License-Identifier: Apache-2.0
"""Measures the time and memory that `lightcone report` needs for large logs, beside grep on the same files.

The logs are generated. In `calls` nearly every line is a slow call. In `storm`, faults, elections and errors overflow every list of the report.
"""
import argparse
import json
import os
import pathlib
import subprocess
import tempfile
import time
from collections.abc import Iterator

from cluster import LIGHTCONE

NODES = 5


def events(node: int, minute: int, storm: bool) -> Iterator[tuple[int, str]]:
    """Yields one minute's events, with their times in milliseconds."""
    victim = minute % NODES + 1
    if minute == 0 or storm and node == victim:
        yield 0, f"info event=node.core.started node={node} boot={minute + 1}"
    yield 1, f"info event=node.alive node={node} peers=1,2,3,4,5"
    for at, state, lasted in ((2000, "began", 1000), (9000, "ended", 8000)) if storm or minute % 61 == 0 else ():
        condition = f"node={node} state={state} for_ms={lasted}"
        for peer in range(1, NODES + 1):
            if (peer == victim) != (node == victim):
                yield at + peer, f"info event=peer.silent {condition} peer={peer} reason=no_messages"
        yield at + 10, f"info event=replicas.degraded {condition} leaderless=0 behind=9 lagging_homes=0"
        yield at + 11, f"info event=node.clock.skewed {condition} by_ms=900"
        yield at + 12, f"warn event=node.disk.changed to={'slow' if state == 'began' else 'ok'} pending_ms=600 recover_ms=1000 node={node}"
        yield at + 13, f"info event=raft.leader.lost shard={node} term={minute * 4 + at // 4000} reason=disk node={node} successor=0"
        yield at + 14, f"info event=raft.leader.won shard={node} term={minute * 4 + at // 4000 + 1} reason=transfer node={node} previous={victim}"
        yield at + 15, "error event=tls.expired certificate=node"
    for at in range(10_000, 60_000, 25_000 if storm else 50):
        yield at, (f"warn event=rpc.slow method=Commit keyspace=shop ms={1000 + at * minute % 4999} status=OK shard=17 asked={victim} attempts=5 "
                   f"waited=leader peer_ms=3 leader_ms=990 txn={at * minute:032x}")


def generate(path: pathlib.Path, node: int, size: int, kind: str) -> None:
    with path.open("w") as file:
        minute = 0
        while size > 0:
            start = 1795176000 + minute * 60
            stamp = time.strftime("%Y-%m-%dT%H:%M", time.gmtime(start))
            for at, event in events(node, minute, kind == "storm"):
                line = f"ts={stamp}:{at / 1000:09.6f}Z hlc={(start * 1000 + at) * 4096_000} level={event}\n"
                size -= file.write(json.dumps({"log": line, "stream": "stderr"}) + "\n" if kind == "calls as JSON" else line)
            minute += 1


def measure(*command: str) -> str:
    began = time.monotonic()
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        process.stdout.read()
        _, status, usage = os.wait4(process.pid, 0)
    assert status == 0, command
    return f"{time.monotonic() - began:.1f} s ({usage.ru_utime + usage.ru_stime:.1f} s of CPU), {usage.ru_maxrss // 1024} MiB"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--mib", type=int, default=1024, help="total size of the logs")
    size = parser.parse_args().mib << 20
    for kind in "calls", "storm", "calls as JSON":
        with tempfile.TemporaryDirectory() as folder:
            paths = [f"{folder}/n{node}.log" for node in range(1, NODES + 1)]
            for node, path in enumerate(paths, 1):
                generate(pathlib.Path(path), node, size // NODES, kind)
            report = measure(str(LIGHTCONE), "report", "--html", f"{folder}/report.html", *paths)
            print(f"{kind}: report {report}; grep {measure('grep', '-c', 'event=rpc.slow', *paths).split(',')[0]}", flush=True)


if __name__ == "__main__":
    main()
