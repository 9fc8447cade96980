# SPDX-License-Identifier: Apache-2.0
"""Collection calls through each library, with 64 in flight, or one in blocking Python.

A collection_load program takes a URL, an operation, a file, the number of documents per city, and seconds. Each line of the file has a
document's key, email, city and JSON, separated by tabs. `insert` and `delete` use each line once, and the other operations use random
lines until the time is up. The JavaScript program computes its documents instead. Each prints one JSON line, and fails on a wrong result.
"""
import argparse
import functools
import json
from collections.abc import Iterator, Sequence

from goals import documents, growth
from goals.clients import LANGUAGES
from goals.commands import expect, output_of
from goals.growth import Site
from goals.languages import install
from goals.ratio import Ratio
from measure import Result, cpu_seconds, settle

TIMED = ["get", "lookup", "page", "count", "update"]
PAGE = 100
INSERTS_SHARE = 20  # of the large size


def run_calls(site: Site, language: str, operation: str, numbers: range, seconds: float) -> Result:
    words: list[object] = [site.size, seconds] if operation in TIMED else [numbers.start, numbers.stop]
    if language != "JavaScript":
        words = [site.folder / f"users-from-{numbers.start}.tsv", site.city_size, seconds]
        if not (path := site.folder / str(words[0])).exists():
            users = ((documents.key_of(number), documents.document(number)) for number in numbers)
            path.write_text("".join(f"{key}\t{user['email']}\t{user['city']}\t{documents.text_of(user)}\n" for key, user in users))
    command = install(language, "collection_load")
    settle(site.peer.pids, 5)
    before = cpu_seconds(site.peer.pids)
    result = json.loads(output_of("env", *command, f"lightcone://{site.peer.address}/shop", operation, *words))
    units = {"count": site.city_size, "page": min(PAGE, site.city_size)}.get(operation, 1)
    return growth.cost_of(result["ops_s"] * units, 1e6 * (cpu_seconds(site.peer.pids) - before) / result["calls"] / units,
                          result["client_cpu_us_per_op"] / units)


def run_language(site: Site, language: str, arguments: argparse.Namespace) -> dict[str, Result]:
    """Leaves the collection with the documents that it had."""
    steps = {f"{language}: {operation}, per {'document' if operation in ('count', 'page') else 'call'}":
             run_calls(site, language, operation, range(site.size), arguments.seconds) for operation in TIMED}
    added = range(site.size, site.size + arguments.keys // INSERTS_SHARE)
    for operation, count in ("insert", added.stop), ("delete", site.size):
        steps[f"{language}: {operation}, per call"] = run_calls(site, language, operation, added, arguments.seconds)
        expect(f"documents after {operation} in {language}", int(site.cli("doc", "count", "shop", "users")), count)
    return steps


def through_each_library(arguments: argparse.Namespace, rows: Sequence[str]) -> Iterator[Ratio]:
    with growth.two_sites(arguments, Site.create_users) as sites:
        for row in rows:
            yield from growth.compare_steps(functools.partial(run_language, language=LANGUAGES[row], arguments=arguments), sites, arguments)
        for site in sites:
            site.cli("doc", "index", "verify", "shop", "users")
