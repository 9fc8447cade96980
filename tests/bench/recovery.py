# SPDX-License-Identifier: Apache-2.0
"""Time and peak memory of a backup, a log, restores and an undo, on one node.

    tests/harness/run tests/bench/recovery.py --mib 400
"""
import argparse
import base64
import json
import os
import pathlib
import subprocess
import time
from typing import Any

from cluster import LIGHTCONE, Cluster, Node


def write_rows(node: Node, numbers: range, size: int) -> None:
    command = [LIGHTCONE, "--address", node.rpc, "kv", "import", "rows", "-", "--replace"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as process:
        assert process.stdin
        process.stdin.writelines(b'{"key":"k%09d","value":"%s"}\n' % (number, base64.b64encode(os.urandom(size * 3 // 4))) for number in numbers)
    assert process.returncode == 0


def cpu_seconds(node: Node) -> float:
    fields = pathlib.Path(f"/proc/{node.process.pid}/stat").read_text().rsplit(") ", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def measure(node: Node, name: str, *words: str) -> Any:
    """Runs a backup command, and returns its result. The CPU time includes the node's."""
    begin, before = time.monotonic(), cpu_seconds(node)
    with subprocess.Popen([LIGHTCONE, "--address", node.rpc, "--format", "json", "backup", *words, "--rate", "0"], stdout=subprocess.PIPE) as process:
        assert process.stdout
        output = process.stdout.read()
        _, status, usage = os.wait4(process.pid, 0)
    assert status == 0, name
    cpu = cpu_seconds(node) - before + usage.ru_utime + usage.ru_stime
    print(f"{name}: {time.monotonic() - begin:.1f} s, CPU {cpu:.1f} s, peak memory {usage.ru_maxrss >> 10} MiB", flush=True)
    return json.loads(output)


def measure_log(node: Node, folder: str, rows: range, size: int) -> None:
    """Follows the import of all rows, and restores them from the log alone."""
    command = [LIGHTCONE, "--address", node.rpc, "--format", "json", "backup", "follow", "rows", "--to", folder]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as follower:
        assert follower.stdout and follower.stdout.readline()
        write_rows(node, rows, size)
        follower.terminate()
        _, status, usage = os.wait4(follower.pid, 0)
    assert status == 0
    print(f"follow: its own CPU {usage.ru_utime + usage.ru_stime:.1f} s, peak memory {usage.ru_maxrss >> 10} MiB", flush=True)
    assert measure(node, "restore from the log", "restore", folder, "--until", "latest", "--into", "replayed")["rows"] == len(rows)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--mib", type=int, default=400, help="total size of the values")
    parser.add_argument("--value-size", type=int, default=4096)
    parser.add_argument("--changed", type=int, default=1000, help="rows to undo, evenly spread")
    options = parser.parse_args()
    rows = range((options.mib << 20) // options.value_size)
    changed = rows[::max(1, len(rows) // options.changed)][:options.changed]
    with Cluster(1) as cluster:
        node, folder = cluster.found().create("rows", 1, 1).nodes[0], f"{cluster.directory.name}/backups"
        measure_log(node, f"{folder}-log", rows, options.value_size)
        at = measure(node, "create", "create", "rows", "--to", folder)["backup"]["timestamp"]
        write_rows(node, changed, options.value_size)
        undo = measure(node, "undo", "restore", "rows", "--from", "live", "--at", at, "--into", "rows", "--replace")
        print(f"undo: {undo['rows_changed']} rows changed, unavailable for {undo['fenced_us'] / 1e6:.2f} s", flush=True)
        assert undo["rows_changed"] == len(changed)
        assert measure(node, "restore", "restore", folder, "--into", "copy")["rows"] == len(rows)
    print("1 passed, 0 failed")


if __name__ == "__main__":
    main()
