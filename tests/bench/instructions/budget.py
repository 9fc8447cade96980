#!/usr/bin/python3 -B
# SPDX-License-Identifier: Apache-2.0
"""Builds the workload, and compares its instruction counts with the baseline."""
import argparse
import json
import pathlib
import platform
import subprocess
import sys

import callgrind

BASELINE = pathlib.Path(__file__).resolve().with_name(f"baseline-{platform.machine()}.json")
TOLERANCE_PERCENT = 3
ADVICE = "Find the cause with `tests/bench/instructions/budget.py --top 30`, or accept it with `tests/bench/instructions/budget.py --update --reason TEXT`."


def load(path: pathlib.Path) -> dict[str, int]:
    return json.loads(path.read_text())["instructions"] if path.exists() else {}


def exceeded(counts: dict[str, int], baseline: dict[str, int], percent: int = TOLERANCE_PERCENT) -> list[str]:
    """Returns the operations that rose by more than `percent`, or have no baseline."""
    return [name for name, count in counts.items() if 100 * count > (100 + percent) * baseline.get(name, 0)]


def report(counts: dict[str, int], baseline: dict[str, int]) -> str:
    return "\n".join(f"{name:18}{count:8}  " + (f"{count / baseline[name] - 1:+.1%} from {baseline[name]}" if name in baseline else "no baseline")
                     for name, count in counts.items())


def update(path: pathlib.Path, counts: dict[str, int], reason: str) -> None:
    """Even a rise within the tolerance needs a reason, or small ones would add up unnoticed."""
    baseline, reason = load(path), reason.strip()
    risen = exceeded(counts, baseline, percent=0)
    if risen and not reason:
        raise ValueError(f"raising the baseline of {', '.join(risen)} requires --reason")
    if counts != baseline:
        path.write_text(json.dumps({"instructions": counts, "reason": reason}, indent=2) + "\n")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--top", type=int, default=0, metavar="N", help="print the N most expensive functions of each operation")
    parser.add_argument("--update", action="store_true", help="save the counts as the new baseline")
    parser.add_argument("--reason", default="", metavar="TEXT", help="why the counts rose; saved by --update")
    options = parser.parse_args()
    subprocess.run(["bazel", "build", "//tests/bench/instructions:workload"], cwd=callgrind.ROOT, check=True)
    profiles = callgrind.measure()
    for name, profile in profiles.items():
        for function, count in list(profile.items())[:options.top]:
            print(f"{name:18}{count:8.0f}  {function}")
    counts, baseline = callgrind.totals(profiles), load(BASELINE)
    print(report(counts, baseline))
    if options.update:
        update(BASELINE, counts, options.reason)
    elif risen := exceeded(counts, baseline):
        raise ValueError(f"more than {TOLERANCE_PERCENT}% above the baseline: {', '.join(risen)}. {ADVICE}")


if __name__ == "__main__":
    try:
        main()
    except (OSError, ValueError, subprocess.CalledProcessError) as error:
        sys.exit(f"budget.py: {error}")
