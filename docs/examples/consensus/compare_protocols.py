#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Compares gossip, Raft and PBFT on a simulated network, and prints the tables of README.md."""
import argparse
import statistics
from collections.abc import Iterator

from raft_node import LIBRARY
from seeded_run import PROTOCOLS, Run, Scenario

DELAY_MS = 10
SEEDS = 5


def scenarios(f: int) -> dict[str, Scenario]:
    return {
        "Calm": Scenario(),
        "20% message loss": Scenario(loss=0.2),
        "f crash": Scenario(crashed=range(f)),
        "f + 1 crash": Scenario(crashed=range(f + 1)),
        "f are partitioned": Scenario(isolated=range(f)),
        "f send wrong replies": Scenario(false_witnesses=range(f)),
        "f equivocate": Scenario(two_faced=range(f)),
        "f forge evidence": Scenario(forgers=range(1, f + 1), isolated=[0]),
        "f + 1 send wrong replies": Scenario(false_witnesses=range(f + 1)),
        "f + 1 equivocate": Scenario(two_faced=range(f + 1)),
    }


def row(*cells: object) -> str:
    return "| " + " | ".join(map(str, cells)) + " |"


def cost_table() -> Iterator[str]:
    yield row("Protocol", "f", "Replicas", "Messages per call", "Round trips per call")
    yield "|---|---|---|---|---|"
    for protocol in PROTOCOLS:
        for f in (1, 2, 3):
            run = Run(protocol, f, Scenario(delay_ms=(DELAY_MS, DELAY_MS)), seed=1)
            run.finish()
            round_trips = statistics.median(call.end - call.start for call in run.calls) / (2 * DELAY_MS)
            yield row(protocol, f, run.size, f"{run.messages / len(run.calls):.1f}", f"{round_trips:g}")


def outcome(protocol: str, f: int, scenario: Scenario, seeds: int) -> str:
    """Returns the worst violation with any seed, and the slowest call if its result is meaningful."""
    if scenario.forgers and protocol != "PBFT":
        return "n/a"
    runs = [Run(protocol, f, scenario, seed) for seed in range(1, seeds + 1)]
    violations = {violation for run in runs for violation in run.finish()}
    for violation in ("forked", "fabricated", "stalled", "diverged"):
        if violation in violations:
            return violation
    slowest = max(call.end - call.start for run in runs for call in run.calls)
    return f"{'nonlinearizable' if violations else '**correct**'}, {slowest} ms"


def fault_table(f: int, seeds: int) -> Iterator[str]:
    yield row("Scenario", *PROTOCOLS)
    yield "|---|---|---|---|"
    for name, scenario in scenarios(f).items():
        yield row(name, *(outcome(protocol, f, scenario, seeds) for protocol in PROTOCOLS))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("-f", type=int, choices=(1, 2, 3), default=1, help="faulty replicas to tolerate (default: 1)")
    parser.add_argument("--seeds", type=int, default=SEEDS, help="runs per scenario (default: %(default)s)")
    options = parser.parse_args()
    if options.seeds < 1:
        parser.error("--seeds must be at least 1")
    if not LIBRARY.exists():
        parser.error("the Raft core is not built; in a source checkout, run: bazel build //docs/examples/consensus")
    print(*cost_table(), "", sep="\n")
    for line in fault_table(options.f, options.seeds):
        print(line, flush=True)


if __name__ == "__main__":
    main()
