# SPDX-License-Identifier: Apache-2.0
"""Restores of one tenant out of ten, from a backup and from the live keyspace."""
import argparse
from collections.abc import Iterator

from goals import baseline, growth
from goals.commands import expect, write
from goals.growth import Site
from goals.ratio import Ratio
from measure import Result

TENANTS = 10


def rows_of(site: Site, tenant: int, value: bytes = b"saved") -> list[tuple[bytes, bytes]]:
    return [(b"tenant%d/%012d" % (tenant, number), b"%s %0100d" % (value, number)) for number in range(site.size // TENANTS)]


def prepare(site: Site) -> None:
    baseline.create(site.peer, "shop")
    for tenant in range(TENANTS):
        write(site.peer, "shop", rows_of(site, tenant))
    site.cli("backup", "create", "shop", "--to", site.folder / "backups")


def restore(site: Site) -> dict[str, Result]:
    """Each run in place finds all rows of tenant 3 changed, and must keep the changes of tenant 4."""
    count, backups, copy = site.size // TENANTS, site.folder / "backups", growth.new_name()
    saved, neighbor = rows_of(site, 3), rows_of(site, 4, b"newer")
    live = ["shop", "--from=live", "--at", write(site.peer, "shop", saved)]
    write(site.peer, "shop", neighbor)
    sources: dict[str, list[object]] = {"from a backup, new keyspace": [backups, "--into", copy], "from a backup, plan": [backups, "--plan"],
                                        "from a backup, in place": [backups], "live, in place": live}
    steps = {}
    for title, words in sources.items():
        target = [] if "--into" in words else ["--into=shop", "--replace"]
        write(site.peer, "shop", rows_of(site, 3, b"wrong"))
        steps[f"Tenant restore {title}, per row"] = site.cost(count, lambda: site.cli("backup", "restore", *words, *target, "--prefix=tenant3/"))
        if target:
            expected = (rows_of(site, 3, b"wrong") if "--plan" in words else saved) + neighbor
            expect(f"the rows are right after a restore {title}", list(site.peer.rows("shop", b"tenant3/", b"tenant5/")) == expected, True)
    expect("the restored copy has only the tenant's rows", list(site.peer.rows(copy, b"", b"")) == saved, True)
    return steps


def of_a_tenant(arguments: argparse.Namespace) -> Iterator[Ratio]:
    with growth.two_sites(arguments, prepare) as sites:
        yield from growth.compare_steps(restore, sites, arguments)
