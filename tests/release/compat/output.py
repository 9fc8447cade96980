# SPDX-License-Identifier: Apache-2.0
"""The output of the admin commands for canned responses.

usage: tests/harness/run tests/release/compat/output.py OTHER_CLI [SEEDS]

As a program, it compares this checkout's CLI with another, byte for byte: output, errors, exit codes and requests.
"""
import json
import subprocess
import sys
from typing import Any, Iterable, Iterator

import grpc

from canned_node import CannedNode
from cluster import LIGHTCONE

TXN = "01" * 16
WAIT = "--wait --wait-seconds 100ms"
COMMANDS = f"""cluster init; cluster status; cluster settings; cluster upgrade; cluster unsafe-recover --gone 3
    cluster unsafe-recover --confirm 0000000000000001 --force --reason test --wait-seconds 100ms
    node list; node show 1; node skew; node skew 1; node skew 1 --trust; node drain 1 --plan; node undrain 1; node decommission 1 --plan
    keyspace create t --split-at m; keyspace list; keyspace list --deleted; keyspace list --sizes; keyspace list --lag; keyspace show t
    keyspace alter t --retention 1h; keyspace delete t; keyspace restore t; keyspace erase t
    shard list; shard list --worst; shard hot; shard hot --history; shard show 1; shard why 1; shard place 1 --voters 1
    shard place 1 --voters 1 --plan; shard move 1 --from 1 --to 3; shard cancel 1; shard split 1 k; shard merge 1 --no-wait
    shard transfer 1 --to 1; shard unsafe-recover 1 --gone 1; pin list t; pin release t 1; op list; op why node 1; op cancel shard 1
    grant add ann admin; grant remove ann; grant list; token create ann; token revoke 1; token list; whoami
    txn list; txn why {TXN}; trace {TXN}; history t k"""
# These print no other members, or only time out.
MORE_COMMANDS = f"""cluster status --check; cluster status --wait-healthy --timeout 500ms; cluster settings a=1; node drain 1 --wait-seconds 100ms
    keyspace alter t --leaders a {WAIT}; shard place 1 --voters 1,2,3 {WAIT}; shard cancel 1 {WAIT}; shard merge 1 --wait-seconds 100ms
    shard transfer-leader 1 2 --timeout 500ms; shard unsafe-recover --gone 1,2; txn list --node 2; node show 9; op cancel node 1"""
VERSION_CHECK = ("ClusterStatus", b"")
FAILURES = [(grpc.StatusCode.NOT_FOUND, "no such keyspace"), (grpc.StatusCode.PERMISSION_DENIED, "denied")]


def lines(commands: str) -> list[str]:
    return [line.strip() for line in commands.replace("\n", ";").split(";")]


def run(cli: str, node: CannedNode, line: str, form: str) -> tuple[int, str, str]:
    done = subprocess.run([cli, "--address", node.addresses[0], "--format", form, *line.split()], capture_output=True, text=True, timeout=60)
    return done.returncode, done.stdout, done.stderr


def members(value: Any, path: str) -> Iterator[str]:
    """Yields the path and type of each scalar, in order. The first element of an array stands for all."""
    if isinstance(value, dict):
        for name, member in value.items():
            yield from members(member, f"{path}.{name}")
    elif isinstance(value, list):
        yield from members(value[0], f"{path}[]") if value else [f"{path}[]"]
    else:
        yield f"{path[1:]}:{type(value).__name__}"


def shapes(cli: str) -> dict[str, list[str]]:
    """Returns the members that each command prints when every field is set."""
    node = CannedNode()
    try:
        return {line: list(members(json.loads(run(cli, node, line, "json")[1] or "{}"), "")) for line in lines(COMMANDS)}
    finally:
        node.server.stop(0)


def missing(released: Iterable[str], now: list[str]) -> list[str]:
    """Returns the released members that are gone, have another type, or have moved ahead of an earlier one."""
    lost, start = [], 0
    for member in released:
        if member in now[start:]:
            start = now.index(member, start) + 1
        else:
            lost.append(member)
    return lost


def compare(other: str, seeds: int) -> int:
    node = CannedNode()
    runs = differences = 0
    for node.seed, node.failure in [*((seed, None) for seed in range(seeds)), *((0, failure) for failure in FAILURES)]:
        for line in lines(COMMANDS) + lines(MORE_COMMANDS):
            for form in "table", "json":
                results = []
                for cli in other, LIGHTCONE:
                    node.requests = set()
                    results.append((*run(cli, node, line, form), sorted(node.requests - {VERSION_CHECK})))
                runs += 1
                if results[0] != results[1] or results[1][0] < 0:
                    differences += 1
                    print(f"seed {node.seed}, failure {node.failure}, {form}: {line}", *results, sep="\n  ", flush=True)
    node.server.stop(0)
    print(f"{differences} of {runs} runs differ or crash")
    return differences


if __name__ == "__main__":
    sys.exit(compare(sys.argv[1], int(sys.argv[2]) if len(sys.argv) > 2 else 8) > 0)
