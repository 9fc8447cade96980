#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Prints the short table at the end of the quickstart, from what its steps wrote.

usage: figures.py STATE_DIR TOTAL_MS
"""
import json
import pathlib
import sys


def milliseconds(ns):
    return f"{ns / 1e6:,.1f} ms" if ns < 1e8 else f"{ns / 1e6:,.0f} ms"


def main():
    state = pathlib.Path(sys.argv[1])
    imported, bench, verified = (json.loads((state / f"{name}.json").read_text(encoding="utf-8"))
                                 for name in ("import", "bench", "verify"))
    rows = [
        ("package records imported and verified", f"{imported['keys']:,}"),
        ("  bytes of keys and values", f"{imported['bytes']:,}"),
        ("  rows synced to three replicas", f"{imported['rows_per_second']:,.0f} /s"),
        ("writes acknowledged during the failover test", f"{verified['writes']:,}"),
        ("  lost", f"{verified['missing'] + verified['different']:,}"),
        ("  with an unknown outcome", f"{bench['unknown']:,}"),
        ("  latency (p50, p99)", f"{milliseconds(bench['put']['p50_ns'])}, {milliseconds(bench['put']['p99_ns'])}"),
        ("  longest write pause", milliseconds(bench["longest_pause_ns"])),
        ("total time, excluding the build", f"{int(sys.argv[2]) / 1000:.1f} s"),
    ]
    width = max(len(name) for name, _ in rows)
    for name, value in rows:
        print(f"  {name:<{width}}  {value:>18}")


if __name__ == "__main__":
    main()
