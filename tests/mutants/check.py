# SPDX-License-Identifier: Apache-2.0
"""Checks that mutants are killed by their directed cases, or by the simulator."""
import argparse
import os
import random
import sys

import runs
import table


class Survived(Exception):
    pass


def kill_by_seeds(mutant: table.Mutant, seeds: range) -> str:
    for number in seeds:
        if how := runs.kill(runs.Seed(number), mutant.name):
            return f"killed by {how}"
    raise Survived(f"survives seeds {seeds[0]}..{seeds[-1]}")


def kill_by_cases(mutant: table.Mutant, with_baseline: bool) -> str:
    kills = [runs.kill(case, mutant.name, with_baseline) for case in mutant.cases]
    if not all(kills):
        raise Survived(f"survives {mutant.cases[kills.index('')]}")
    return f"killed by {kills[0]}"


def check_baselines(mutant: table.Mutant) -> str:
    for case in mutant.cases:
        runs.check_baseline(case)
    return "has cases that pass without it"


def shard(mutants: list[table.Mutant]) -> list[table.Mutant]:
    """Returns this Bazel shard's part. Mutants with the same cases stay together, to share the run without a mutant."""
    groups: dict[str, list[table.Mutant]] = {}
    for mutant in mutants:
        groups.setdefault(str(mutant.cases), []).append(mutant)
    mine = list(groups.values())[int(os.environ.get("TEST_SHARD_INDEX", 0))::int(os.environ.get("TEST_TOTAL_SHARDS", 1))]
    return [mutant for group in mine for mutant in group]


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--only", choices=("mutated", "baseline"), help="run the directed cases only with their mutants, or only without")
    mode.add_argument("--simulate", type=int, metavar="N", help="try up to N seeds per mutant instead of the directed cases")
    parser.add_argument("--first-seed", type=int, default=random.randrange(1, 10**9), help="default: random")
    parser.add_argument("mutant", nargs="*", help="default: all")
    options = parser.parse_args(arguments)
    passed = failed = 0
    for mutant in shard(table.load(options.mutant)):
        try:
            if options.simulate:
                verdict = kill_by_seeds(mutant, range(options.first_seed, options.first_seed + options.simulate))
            elif options.only == "baseline":
                verdict = check_baselines(mutant)
            else:
                verdict = kill_by_cases(mutant, with_baseline=not options.only)
            print(f"[       OK ] {mutant.name} {verdict}", flush=True)
            passed += 1
        except (runs.NoVerdict, Survived) as error:
            print(f"[  FAILED  ] {mutant.name} {error}", flush=True)
            failed += 1
    print(f"{passed} passed, {failed} failed")
    return 0 if passed and not failed else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
