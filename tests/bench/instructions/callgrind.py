#!/usr/bin/python3 -B
# SPDX-License-Identifier: Apache-2.0
"""Runs the workload under callgrind, and prints the product's instructions per operation."""
import argparse
import collections
import dataclasses
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[3]
WORKLOAD = ROOT / "bazel-bin/tests/bench/instructions/workload"
# Bazel compiles in /proc/self/cwd, wherever the checkout is.
SOURCE = re.compile(r"/proc/self/cwd/(?:\./)?(.*)")
# The harness uses these too, so they count only when the product calls them.
UTILITIES = ("dataplane/base/", "dataplane/codec/")

Profile = dict[str, float]  # instructions per request, by function


@dataclasses.dataclass
class Context:
    """A function with its chain of callers, named "function'caller'caller"."""
    source: str = ""  # empty for a system library
    instructions: int = 0
    callees: set[str] = dataclasses.field(default_factory=set)


def parse(dump: str) -> dict[str, Context]:
    contexts: dict[str, Context] = collections.defaultdict(Context)
    context, source = Context(), ""
    lines = iter(dump.splitlines())
    for line in lines:
        key, _, value = line.partition("=")
        if line[:1].isdigit():
            context.instructions += int(line.split()[1])
            if source and not context.source.endswith(".c"):  # code from headers belongs to the file that inlines it
                context.source = source
        elif key in ("fl", "fi", "fe"):
            source = match[1] if (match := SOURCE.match(value)) else ""
        elif key == "fn":
            context = contexts[value]
        elif key == "cfn":
            context.callees.add(value)
        elif key == "calls":
            next(lines)  # the inclusive cost of the call
    return contexts


def product_profile(dump: str, requests: int) -> Profile:
    unseen = {name: context for name, context in parse(dump).items() if not context.source.startswith("tests/")}
    queue = [name for name, context in unseen.items() if context.source.endswith(".c") and not context.source.startswith(UTILITIES)]
    totals: collections.Counter[str] = collections.Counter()
    while queue:
        name = queue.pop()
        if context := unseen.pop(name, None):
            queue += context.callees
            if context.source and not name.startswith("crc32c_"):  # like libc, CRC32C picks its code by the CPU's features
                totals[name.partition("'")[0]] += context.instructions
    if not totals:
        raise ValueError("callgrind found no product code: the workload needs debug information")
    return {name: count / requests for name, count in totals.most_common()}


def measure(*arguments: str, workload: pathlib.Path = WORKLOAD, env: dict[str, str] | None = None) -> dict[str, Profile]:
    """Returns the profile of each operation."""
    valgrind = shutil.which("valgrind")
    if valgrind is None:
        raise FileNotFoundError("valgrind is missing: run deploy/install-deps")
    with tempfile.TemporaryDirectory() as directory:
        output = subprocess.check_output(
            [valgrind, "--tool=callgrind", "--quiet", "--vgdb=no", "--callgrind-out-file=dump", "--dump-before=checkpoint", "--separate-callers=5",
             "--compress-strings=no", "--compress-pos=no", str(workload), *arguments], cwd=directory, env=env or {}, text=True)
        return {name: product_profile(pathlib.Path(directory, f"dump.{2 * number}").read_text(), int(requests))
                for number, (name, requests) in enumerate(map(str.split, output.splitlines()), 1)}


def totals(profiles: dict[str, Profile]) -> dict[str, int]:
    return {name: round(sum(profile.values())) for name, profile in profiles.items()}


def report(profiles: dict[str, Profile], top: int = 0) -> None:
    for name, total in totals(profiles).items():
        print(f"{name:18}{total:8}")
        for function, count in list(profiles[name].items())[:top]:
            print(f"{count:26.0f}  {function}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--top", type=int, default=0, metavar="N", help="print the N most expensive functions of each operation")
    options = parser.parse_args()
    try:
        subprocess.run(["deploy/bazel/run", "build", "//tests/bench/instructions:workload"], cwd=ROOT, check=True)
        report(measure(), options.top)
    except (OSError, ValueError, subprocess.CalledProcessError) as error:
        sys.exit(f"callgrind.py: {error}")


if __name__ == "__main__":
    main()
