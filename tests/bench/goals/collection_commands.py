# SPDX-License-Identifier: Apache-2.0
"""Collections through the CLI: `doc`, imports, exports and `query`. The cost includes the command's start."""
import argparse
import collections
import functools
import json
import pathlib
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from goals import baseline, documents, growth
from goals.commands import expect
from goals.growth import Site
from goals.ratio import Ratio
from measure import Result

SHORT_RUNS = 10  # of a command whose work does not grow


def all_users(site: Site) -> list[Result]:
    return [{"key": documents.key_of(number), "document": documents.document(number)} for number in range(site.size)]


def check_lines(what: str, text: str, expected: list[Result]) -> None:
    """Compares JSON lines in any order."""
    def normal(rows: list[Result]) -> list[str]:
        return sorted(json.dumps(row, sort_keys=True) for row in rows)
    expect(f"the rows of {what} are right", normal([json.loads(line) for line in text.splitlines()]) == normal(expected), True)


def single_documents(site: Site) -> dict[str, Result]:
    numbers = range(0, site.size, site.size // SHORT_RUNS)

    def each(words: Callable[[int], list[object]]) -> Result:
        def run() -> None:
            for number in numbers:
                command = words(number)
                expect(f"the email is in the output of {command}", documents.document(number)["email"] in site.cli("doc", *command), True)
        return site.cost(len(numbers), run)

    return {"doc get, per command": each(lambda number: ["get", "shop", "users", documents.key_of(number)]),
            "doc find by email, per command": each(lambda number: ["find", "shop", "users", "email", documents.document(number)["email"]]),
            "doc update, per command": each(lambda number: ["update", "shop", "users", documents.key_of(number), "--set", "name=Ann Example"])}


def whole_collections(site: Site) -> dict[str, Result]:
    keyspace, users, export = growth.new_name(), all_users(site), pathlib.Path(site.folder, f"{growth.new_name()}.jsonl")
    source = site.folder / "users.jsonl"
    source.write_text("".join(documents.text_of(user) + "\n" for user in users))
    baseline.create(site.peer, keyspace)
    site.cli("doc", "index", "create", keyspace, "users", "email", "email:string", "--unique")
    jobs: dict[str, Callable[[], object]] = {
        "kv import --collection": lambda: site.cli("kv", "import", keyspace, source, "--collection=users"),
        "doc index create": lambda: site.cli("doc", "index", "create", keyspace, "users", "city", "city:string", "age:integer"),
        "doc index verify": lambda: site.cli("doc", "index", "verify", keyspace, "users"),
        "doc count": lambda: expect("counted documents", int(site.cli("doc", "count", keyspace, "users")), site.size),
        "doc find by index": lambda: expect("found documents", site.cli("doc", "find", keyspace, "users", "city").count("\n"), site.size),
        "kv export --collection": lambda: site.cli("kv", "export", keyspace, export, "--collection=users"),
        "doc index drop": lambda: site.cli("doc", "index", "drop", keyspace, "users", "city"),
    }
    steps = {f"{name}, per document": site.cost(site.size, job) for name, job in jobs.items()}
    check_lines("the export", export.read_text(), users)
    return steps


def through_the_cli(arguments: argparse.Namespace) -> Iterator[Ratio]:
    with growth.two_sites(arguments, Site.create_users) as sites:
        yield from growth.compare_steps(single_documents, sites, arguments)
        yield from growth.compare_steps(whole_collections, sites, arguments)


class Query(NamedTuple):
    sql: str
    rows: Callable[[list[Result]], list[Result]]  # computes the result from all documents
    reads_all: bool = True


def counts_by(field: str, users: list[Result]) -> list[Result]:
    return [{field: value, "n": count} for value, count in collections.Counter(user[field] for user in users).items()]


QUERIES = {
    "lookup": Query(f"SELECT doc->>'number' AS n FROM users WHERE email = '{documents.document(7)['email']}'", lambda _: [{"n": 7}], False),
    "page": Query("SELECT age FROM users WHERE city = 'city 0 7' ORDER BY age LIMIT 100",
                  lambda users: [{"age": age} for age in sorted(user["age"] for user in users if user["city"] == "city 0 7")[:100]], False),
    "count": Query("SELECT count(*) AS n FROM users", lambda users: [{"n": len(users)}]),
    "filter": Query("SELECT doc->>'number' AS n FROM users WHERE doc->>'number' % 10 = 0",
                    lambda users: [{"n": number} for number in range(0, len(users), 10)]),
    "sort": Query("SELECT doc->>'number' AS n FROM users ORDER BY n", lambda users: [{"n": number} for number in range(len(users))]),
    "group": Query("SELECT doc->>'age' AS age, count(*) AS n FROM users GROUP BY 1", functools.partial(counts_by, "age")),
    "index-group": Query("SELECT city, count(*) AS n FROM users GROUP BY city", functools.partial(counts_by, "city")),
    "key-join": Query("SELECT count(b.doc) AS n FROM users a CROSS JOIN users b ON b.key = a.key", lambda users: [{"n": len(users)}]),
    "index-join": Query("SELECT count(b.doc) AS n FROM users a CROSS JOIN users b ON b.email = a.doc->>'email'", lambda users: [{"n": len(users)}]),
    "field-join": Query("SELECT count(*) AS n FROM users a JOIN users b ON b.doc->>'number' = a.doc->>'age'", lambda users: [{"n": len(users)}]),
}


def run_query(site: Site, query: Query) -> Result:
    runs = 1 if query.reads_all else SHORT_RUNS
    outputs: list[str] = []
    cost = site.cost(site.size if query.reads_all else runs,
                     lambda: outputs.extend(site.cli("query", "shop", query.sql, "--format=jsonl") for _ in range(runs)))
    check_lines(query.sql, outputs[-1], query.rows([documents.document(number) for number in range(site.size)]))
    return cost


def through_sql(arguments: argparse.Namespace, rows: Sequence[str]) -> Iterator[Ratio]:
    with growth.two_sites(arguments, Site.create_users) as sites:
        for row in rows:
            title = f"query: {row}, per {'document' if QUERIES[row].reads_all else 'command'}"
            yield growth.compare(title, functools.partial(run_query, query=QUERIES[row]), sites, arguments)
