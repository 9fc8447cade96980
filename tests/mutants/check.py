# SPDX-License-Identifier: Apache-2.0
"""Checks that every mutant is killed: by a known seed, or else by its directed cases."""
import argparse
import os
import sys
from collections.abc import Callable

import runs
import table


class Survived(Exception):
    pass


def kill_by_seed(mutant: table.Mutant) -> str:
    return next(filter(None, (runs.kill(seed, mutant.name) for seed in mutant.seeds)), "")


def kill_by_cases(mutant: table.Mutant, with_baseline: bool) -> str:
    kills = [runs.kill(case, mutant.name, with_baseline) for case in mutant.cases]
    if not all(kills):
        raise Survived(f"survives {mutant.cases[kills.index('')]}")
    return kills[0]


def check_baselines(mutant: table.Mutant) -> str:
    for case in mutant.cases:
        runs.check_baseline(case)
    return "has cases that pass without it"


def needs_cluster(mutant: table.Mutant) -> bool:
    return not mutant.seeds and mutant.cases[0].program.endswith(".py")


# "quick" and "cluster" together have every mutant.
PARTS: dict[str, Callable[[table.Mutant], bool]] = {
    "all": lambda mutant: True,
    "quick": lambda mutant: not needs_cluster(mutant),
    "cluster": needs_cluster,
    "seeded": lambda mutant: bool(mutant.seeds),
}


def shard(mutants: list[table.Mutant]) -> list[table.Mutant]:
    """Returns this Bazel shard's part. Mutants with the same seeds stay together, to share the run without a mutant."""
    groups: dict[str, list[table.Mutant]] = {}
    for mutant in mutants:
        groups.setdefault(str(mutant.seeds or mutant.cases), []).append(mutant)
    mine = list(groups.values())[int(os.environ.get("TEST_SHARD_INDEX", 0))::int(os.environ.get("TEST_TOTAL_SHARDS", 1))]
    return [mutant for group in mine for mutant in group]


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--directed", action="store_true", help="ignore the seeds, and run every directed case")
    parser.add_argument("--part", choices=PARTS, default="all", help="cluster: those that only a real cluster kills; quick: the others")
    parser.add_argument("--only", choices=("mutated", "baseline"), help="run the directed cases only with their mutants, or only without")
    parser.add_argument("mutant", nargs="*", help="default: all")
    options = parser.parse_args(arguments)
    mutants = shard(list(filter(PARTS[options.part], table.load(options.mutant))))
    passed = failed = stale = 0
    for mutant in mutants:
        try:
            how = ""
            if mutant.seeds and not options.directed and not (how := kill_by_seed(mutant)):
                stale += 1
                print(f"stale seed: {mutant.name} survives {mutant.seeds[0]}; tests/mutants/search.py finds another")
            verdict = check_baselines(mutant) if options.only == "baseline" else f"killed by {how or kill_by_cases(mutant, not options.only)}"
            print(f"[       OK ] {mutant.name} {verdict}", flush=True)
            passed += 1
        except (runs.NoVerdict, Survived) as error:
            print(f"[  FAILED  ] {mutant.name} {error}", flush=True)
            failed += 1
    # Otherwise the directed cases would hide a simulator that detects nothing.
    if not options.mutant and 2 * stale > sum(bool(mutant.seeds) for mutant in mutants):
        print("[  FAILED  ] seeds: more than half are stale")
        failed += 1
    print(f"{passed} passed, {failed} failed")
    return 0 if passed and not failed else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
