# SPDX-License-Identifier: Apache-2.0
"""Searches for seeds that kill mutants, and writes them into table.txt."""
import argparse
import math
import sys
import time

import check
import runs
import table


def try_seed(name: str, seed: runs.Seed) -> bool:
    try:
        if how := runs.kill(seed, name):
            print(f"{name} killed by {how}", flush=True)
            table.set_seed(name, seed)
            return True
    except runs.NoVerdict as error:
        print(f"{name}: {error}", flush=True)
    return False


def search(plans: dict[str, str], numbers: range, seconds: float) -> bool:
    """Tries each number on all remaining mutants, so that a rare bug does not use up the time of the others."""
    deadline = time.monotonic() + seconds
    tried = 0
    for tried, number in enumerate(numbers, 1):
        plans = {name: plan for name, plan in plans.items() if not try_seed(name, runs.Seed(plan, number))}
        if not plans or time.monotonic() >= deadline:
            break
    for name, plan in plans.items():
        print(f"{name}: none of {tried} seeds of plan {plan} kills it", flush=True)
    return not plans


def is_stale(mutant: table.Mutant) -> bool:
    try:
        return bool(mutant.seeds) and not check.kill_by_seed(mutant)
    except runs.NoVerdict as error:
        raise SystemExit(f"{mutant.name}: {error}") from error


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--plan", help="a frozen plan; default: that of the mutant's seed, or v10")
    parser.add_argument("--first", type=int, default=1, help="the first seed to try; default: 1")
    parser.add_argument("--count", type=int, default=300, help="seeds to try per mutant; default: 300")
    parser.add_argument("--minutes", type=float, default=math.inf, help="start no further seed after searching for so long")
    parser.add_argument("mutant", nargs="*", help="default: those whose seeds are stale")
    options = parser.parse_args(arguments)
    numbers = range(options.first, options.first + options.count)
    plans = {mutant.name: options.plan or (mutant.seeds[0].plan if mutant.seeds else "v10")
             for mutant in table.load(options.mutant) if options.mutant or is_stale(mutant)}
    return 0 if search(plans, numbers, 60 * options.minutes) else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
