# SPDX-License-Identifier: Apache-2.0
"""Compares the CPU time per unit of work at two sizes, ten times apart. Each size has its own cluster of three nodes."""
import argparse
import contextlib
import dataclasses
import itertools
import pathlib
import time
from collections.abc import Callable, Iterator

from goals import baseline, documents
from goals.commands import cli
from goals.ratio import Ratio, alternate, median
from measure import Result, cpu_seconds, settle
from peers import Ours, child_seconds

FACTOR = 10
GOAL = 1.5  # a linear cost gives 1, n log n about 1.25, and a quadratic one up to 10
SERIALS = itertools.count()


@dataclasses.dataclass
class Site:
    peer: Ours
    size: int

    @property
    def folder(self) -> pathlib.Path:
        return pathlib.Path(self.peer.cluster.directory.name)

    @property
    def city_size(self) -> int:
        return min(documents.CITY_SIZE, self.size // documents.CITIES)

    def cli(self, *words: object) -> str:
        return cli(self.peer, *words)

    def create_users(self) -> None:
        """Fills the keyspace `shop` with indexed documents."""
        baseline.create(self.peer, "shop")
        self.cli("doc", "index", "create", "shop", "users", "email", "email:string", "--unique")
        self.cli("doc", "index", "create", "shop", "users", "city", "city:string", "age:integer")
        documents.put(self.peer, "shop", range(self.size))

    def cost(self, units: int, work: Callable[[], object]) -> Result:
        """Includes the CPU time of the programs that `work` runs to their end."""
        settle(self.peer.pids, 5)
        began, nodes, client = time.monotonic(), cpu_seconds(self.peer.pids), child_seconds()
        work()
        return cost_of(units / (time.monotonic() - began), 1e6 * (cpu_seconds(self.peer.pids) - nodes) / units,
                       1e6 * (child_seconds() - client) / units)


def cost_of(rate: float, nodes_us: float, client_us: float) -> Result:
    return {"ops_s": rate, "nodes_us": nodes_us, "client_us": client_us, "cpu_us": nodes_us + client_us}


def new_name() -> str:
    return f"run{next(SERIALS)}"


def sizes(arguments: argparse.Namespace) -> tuple[int, int]:
    """Returns the large and the small size. At both, all cities have equally many documents."""
    full = documents.CITIES * documents.CITY_SIZE
    if arguments.keys % (FACTOR * (documents.CITIES if arguments.keys <= full else full)):
        raise SystemExit(f"compare: for this part, --keys must be a multiple of 1000, and beyond {full} of {FACTOR * full}")
    return arguments.keys, arguments.keys // FACTOR


@contextlib.contextmanager
def two_sites(arguments: argparse.Namespace, prepare: Callable[[Site], object], settings: str = "") -> Iterator[list[Site]]:
    with contextlib.ExitStack() as stack:
        sites = [Site(stack.enter_context(baseline.current(settings=settings)), size) for size in sizes(arguments)]
        for site in sites:
            prepare(site)
        yield sites


def ratio_of(title: str, large: list[Result], small: list[Result], arguments: argparse.Namespace) -> Ratio:
    return Ratio(title, f"at {sizes(arguments)[1]:,}", large, small, GOAL, "cpu_us",
                 f"{median(large, 'ops_s'):,.0f}/s; nodes {median(large, 'nodes_us'):,.1f} us, client {median(large, 'client_us'):,.1f} us")


def compare(title: str, job: Callable[[Site], Result], sites: list[Site], arguments: argparse.Namespace) -> Ratio:
    return ratio_of(title, *alternate(lambda: job(sites[0]), lambda: job(sites[1]), arguments.rounds), arguments)


def compare_steps(job: Callable[[Site], dict[str, Result]], sites: list[Site], arguments: argparse.Namespace) -> Iterator[Ratio]:
    """Compares each step of a job that returns their costs by title."""
    large, small = alternate(lambda: job(sites[0]), lambda: job(sites[1]), arguments.rounds)
    for title in large[0]:
        yield ratio_of(title, [steps[title] for steps in large], [steps[title] for steps in small], arguments)
