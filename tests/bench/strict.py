# SPDX-License-Identifier: Apache-2.0
"""A strict keyspace beside an ordinary one on the same three nodes, through the C library.

    tests/harness/run tests/bench/strict.py
"""
import argparse
import statistics

from measure import measure
from peers import BIN, NODE_CACHE_MB, Ours

KEYS, SHARDS = 10000, 8
KEYSPACES = ("ordinary", "strict")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=1)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    with Ours(empty=True, cache_mb=NODE_CACHE_MB) as ours:
        def rate(keyspace: str, *arguments: str) -> float:
            command = [str(BIN / "tests/bench/load"), f"--address={ours.address}", f"--keyspace={keyspace}", f"--keys={KEYS}",
                       f"--seconds={options.seconds}", "--warmup-ms=100", *arguments]
            return float(measure(command, options.seconds, ours.pids)["ops_s"])

        for name in KEYSPACES:
            ours.cluster.create(name, SHARDS, splits=[b"key-%012d" % (KEYS * i // SHARDS) for i in range(1, SHARDS)], strict=name == "strict")
            rate(name, "--op=get", "--outstanding=256", "--preload")
        print("| operation | in flight | ordinary, per second | strict, per second | ratio |\n|---|---|---|---|---|")
        for operation in ("get", "put"):
            for count in (1, 256):
                rounds = [[rate(name, f"--op={operation}", f"--outstanding={count}") for name in KEYSPACES] for _ in range(options.rounds)]
                ordinary, strict = (statistics.median(rates) for rates in zip(*rounds))
                print(f"| {operation} | {count} | {ordinary:.0f} | {strict:.0f} | {strict / ordinary:.2f} |", flush=True)


if __name__ == "__main__":
    main()
