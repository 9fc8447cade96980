# SPDX-License-Identifier: Apache-2.0
"""Compares random queries with the same rows in plain SQLite tables without indexes.

LIGHTCONE_SEED and LIGHTCONE_QUERIES choose another run. The reference stores times as fixed-width UTC text, and gets each time literal in that form.
"""
import collections
import datetime
import json
import os
import random
import re
import sqlite3
import unittest

from query_case import QueryCase

STRINGS = ["", "a", "A", "a ", "ab", "b", "B", "7", "07", "7.0", "-1", "é", "\U0001f600", "\uffff", "it's", "2027-01-01", "x" * 1600]
INTEGERS = [-2**53 + 1, -3, -1, 0, 1, 2, 3, 7, 8, 2**53 - 1]
WIDE = [-2**63, -2**53 - 1, 0, 7, 2**53, 2**53 + 1, 2**63 - 1]
NUMBERS = [-2.0**70, -1.5, -0.0, 0.25, 1, 2.5, 7, 2**53 - 1, 2.0**53 + 2]
START = datetime.datetime(2027, 1, 1, tzinfo=datetime.timezone.utc)
TIMES = [START + datetime.timedelta(seconds=s) for s in (-2e9, -1e-6, 0, 1e-6, 0.5, 1, 60, 36000, 86400, 31 * 86400)]
KEYS = [*range(-3, 60), *WIDE, *STRINGS, *((name, n) for name in "ab" for n in range(3)), '["a",1]', *(f"k{n}" for n in range(60))]

# The SQL name of each field, its type in an index and in the reference, and its values.
FIELDS = {"s": ("string", "TEXT", STRINGS), '"o.s"': ("string", "TEXT", STRINGS), "u": ("string", "TEXT", STRINGS),
          "i": ("integer", "INTEGER", INTEGERS), "w": ("int64", "INTEGER", WIDE), "n": ("number", "REAL", NUMBERS),
          "b": ("boolean", "BOOLEAN", [False, True]), "t": ("time", "TEXT", TIMES), "tags": ("string[]", "TEXT", STRINGS),
          "ids": ("integer[]", "TEXT", INTEGERS)}
INDEXES = [["s", "i"], ["i", "t"], ["t"], ["w"], ["n", "b"], ["b", '"o.s"', "n"], ["tags", "i"], ["i", "ids"]]
UNIQUE = ["u", "w"]
SCALARS = ["key", "s", '"o.s"', "u", "i", "w", "n", "b"]
ODD = ["NULL", "7", "7.0", "7.5", "-0.5", "'7'", "'07'", "' 7'", "'abc'", "x'37'", "1e300", "-1e300", "9007199254740993", "9223372036854775808",
       "CAST(7 AS INTEGER)", "CAST('07' AS TEXT)", "3 + 4", "lower('A')", "true"]
# Joins on a field without its index, against each affinity and the time collation.
FIELD_LINKS = [("«y.doc->>'t'¦y.t»", "x.t"),
               *((f"y.doc->>'{field}'", other) for field in "swn" for other in ("x.key", "x.s", "x.w", "x.n", "x.doc->>'s'", "x.doc->>'n'"))]


def key_text(key):
    return json.dumps(key, separators=(",", ":")) if isinstance(key, tuple) else key


def quote(value):
    return "'" + value.replace("'", "''") + "'" if isinstance(value, str) else repr(value)


def fixed(time):
    return time.strftime("%Y-%m-%d %H:%M:%S.%f")


def has(array, value):
    return None if None in (array, value) else value in json.loads(array)


class Generator:
    """Writes statements in which «ours¦reference» marks the parts that differ."""

    def __init__(self, dice):
        self.dice, self.choice = dice, dice.choice

    def spell(self, time):
        return time.astimezone(datetime.timezone(datetime.timedelta(minutes=self.choice([0, 0, 60, -570])))).isoformat(self.choice("T "))

    def document(self, taken):
        document, row = {"extra": self.choice([1, 2, "a", None])}, []
        for name, (kind, _, values) in FIELDS.items():
            value = None if self.dice.random() < 0.15 else self.choice(values)
            if name == "w" and value is not None and row[2] is not None:
                value = None if (row[2], value) in taken else value
                taken.add((row[2], value))
            if kind.endswith("[]"):
                value = self.dice.choices(values, k=self.dice.randrange(4))
            stored = self.spell(value) if kind == "time" and value else float(value) if kind == "integer" and value == 7 else value
            if stored is not None or self.dice.random() < 0.5:
                document.update({"o": {"s": stored}} if name == '"o.s"' else {name: stored})
            row.append(json.dumps(value) if kind.endswith("[]") else fixed(value) if kind == "time" and value else value)
        return document, row

    def value(self, column):
        if column == "t":
            time = self.choice(TIMES)
            spellings = [quote(self.spell(time)), quote(fixed(time))]
            spellings += [f"datetime({int(time.timestamp())}, 'unixepoch')"] * (time.microsecond == 0)
            spellings += [quote(str(time.date()))] * (time.time() == datetime.time())
            return f"«{self.choice(spellings)}¦{quote(fixed(time))}»"
        if self.dice.random() < 0.3:
            return self.choice(ODD)
        return quote(key_text(self.choice(KEYS if column == "key" else FIELDS[column][2])))

    def comparison(self, table, column, operators):
        name, operator = f"{table}.{column}", self.choice(operators)
        if column in ("tags", "ids"):
            return f"has({name}, {self.value(column)})"
        collate = self.choice([""] * 9 + [" COLLATE NOCASE", " COLLATE RTRIM", " COLLATE BINARY"]) if column != "t" else ""
        if operator == "IN":
            return f"{name}{collate} IN ({', '.join(self.value(column) for _ in range(self.dice.randrange(5)))})"
        if operator == "SELECT":
            other = column if column == "t" else self.choice([column, self.choice(SCALARS)])
            return f"{name} IN (SELECT z.{other}{collate} FROM y z WHERE z.i = {self.value('i')})"
        if column == "t" and not operator.startswith("IS") and self.dice.random() < 0.3:
            name = f"«{table}.doc->>'t'¦{name}»"
        if operator == "BETWEEN":
            return f"{name} BETWEEN {self.value(column)} AND {self.value(column)}"
        if "NULL" in operator:
            return f"{name} {operator}"
        sides = [name, self.value(column) + collate]
        return f" {operator} ".join(sides if self.dice.random() < 0.8 else reversed(sides))

    def condition(self, table):
        """Mostly follows an index. Returns the condition and the index's remaining columns."""
        index = self.choice([*INDEXES, UNIQUE, ["key"], ["key"]])
        count = self.dice.randrange(len(index) + 1)
        parts = [self.comparison(table, column, ["=", "=", "=", "IS", "IS NULL", "IN", "SELECT"]) for column in index[:count]]
        for column in index[count:count + 1] * self.dice.randrange(3):
            parts.append(self.comparison(table, column, ["<", "<=", ">", ">=", "BETWEEN", "<>", "IS NOT NULL"]))
        if self.dice.random() < 0.2:
            rows = ", ".join(f"({self.value('s')}, {self.value('i')})" for _ in range(3))
            parts.append(self.choice([f"{table}.doc->>'extra' = 1", f"{table}.s LIKE 'a%'", f"{table}.s GLOB 'a*'", f"NOT {table}.b",
                                      f"({table}.s, {table}.i) > ({self.value('s')}, {self.value('i')})",
                                      f"({table}.s, {table}.i) IN (VALUES {rows})"]))
        text = " AND ".join(parts) or "1"
        if self.dice.random() < 0.15:
            text = f"(({text}) OR ({self.condition(table)[0]}))"
        return text, [column for column in index[count:] if column not in ("tags", "ids")]

    def link(self):
        if self.dice.random() < 0.3:
            return " = ".join(self.dice.sample(self.choice(FIELD_LINKS), 2))
        if self.dice.random() < 0.15:
            return self.choice(["y.t = x.t", "y.i = x.i AND y.t > x.t", "has(y.tags, x.s)", "y.key = x.doc->>'extra'", "y.s = x.s AND y.i = x.i"])
        column = self.choice(["key", "key", "s", "i", "w", "n", "u"])
        return f"y.{column} {self.choice(['=', '=', '=', 'IS'])} x.{self.choice([column, self.choice(SCALARS)])}"

    def statement(self):
        """Returns the statement, and whether the order of its rows is defined."""
        where, rest = self.condition("x")
        kind = self.choice(["filter"] * 3 + ["order"] * 2 + ["join"] * 2 + ["group", "subquery"])
        if kind == "order":
            columns = rest or [self.choice(SCALARS)]
            direction = self.choice(["", " DESC"])
            order = ", ".join(f"x.{column}{self.choice([direction] * 6 + [' DESC', ' NULLS LAST'])}" for column in columns)
            shown = ", ".join("julianday(x.t)" if column == "t" else f"typeof(x.{column}), +x.{column}" for column in columns)
            return f"SELECT {shown} FROM x WHERE {where} ORDER BY {order} {self.choice(['', 'LIMIT 3', 'LIMIT 40 OFFSET 5'])}", True
        if kind == "join":
            join = self.choice(["JOIN", "JOIN", "CROSS JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN"])
            on = self.link() + self.choice(["", "", f" AND {self.condition('y')[0]}"])
            return f"SELECT x.doc->>'id', y.doc->>'id' FROM x {join} y ON {on} WHERE {where}", False
        if kind == "group":
            column = self.choice(rest or SCALARS)
            return f"SELECT count(*), min(x.doc->>'id'), max(x.w), count(DISTINCT x.t) FROM x WHERE {where} GROUP BY x.{column}", False
        if kind == "subquery":
            inner = self.choice([f"SELECT count(*) FROM y WHERE {self.link()}", "SELECT julianday(t) FROM y WHERE y.i = x.i ORDER BY t DESC LIMIT 1"])
            return f"SELECT x.doc->>'id', ({inner}) FROM x WHERE {where}", False
        return f"SELECT x.doc->>'id', +x.key, x.s, x.i, x.w, x.n, x.b FROM x WHERE {where}", False


class DifferentialTest(QueryCase):
    def load(self, generator, reference, name, keys):
        self.index(name, "unique", {column: FIELDS[column][0] for column in UNIQUE}, unique=True)
        for number, columns in enumerate(INDEXES):
            self.index(name, f"index{number}", {column.strip('"'): FIELDS[column][0] for column in columns})
        affinity = "" if keys is KEYS else "INTEGER"
        fields = ", ".join(f"{column} {kind}" for column, (_, kind, _) in FIELDS.items())
        reference.execute(f"CREATE TABLE {name} (key {affinity}, doc TEXT, {fields})")
        documents, taken = {}, set()
        for number, key in enumerate(dict.fromkeys(generator.dice.sample(keys, min(len(keys), 130)))):
            document, row = generator.document(taken)
            documents[key] = document | {"id": number}
            reference.execute(f"INSERT INTO {name} VALUES (?, ?{', ?' * len(row)})", [key_text(key), json.dumps(documents[key]), *row])
        self.fill(name, documents)
        return len(documents)

    def test_random_queries_agree_with_plain_sqlite(self):
        self.compare(KEYS, 600)

    def test_integer_keys_agree_with_an_integer_column(self):
        self.compare([key for key in KEYS if isinstance(key, int)], 200)

    def compare(self, y_keys, default_count):
        seed, count = os.environ.get("LIGHTCONE_SEED", "1"), int(os.environ.get("LIGHTCONE_QUERIES", default_count))
        generator = Generator(random.Random(seed))
        reference = sqlite3.connect(":memory:")
        self.addCleanup(reference.close)
        reference.execute("PRAGMA automatic_index = OFF")
        reference.create_function("has", 2, has)
        size = self.load(generator, reference, "x", KEYS)
        self.load(generator, reference, "y", y_keys)
        narrowed = 0
        whole_joins = [(f"SELECT x.doc->>'id', y.doc->>'id' FROM x LEFT JOIN y ON {' = '.join(sides)}", False) for sides in FIELD_LINKS]
        for text, is_ordered in whole_joins + [generator.statement() for _ in range(count)]:
            ours, theirs = (re.sub("«(.*?)¦(.*?)»", side, text) for side in (r"\1", r"\2"))
            with self.subTest(seed=seed, sql=ours.replace("x" * 1600, "x…")):
                result = self.query(ours)
                found, expected = list(map(tuple, result.rows)), reference.execute(theirs).fetchall()
                self.assertEqual(*((found, expected) if is_ordered else map(collections.Counter, (found, expected))))
                narrowed += bool(found) and result.documents < size / 2
        print(f"{narrowed} of {count} queries found rows in less than half of a collection")
        self.assertGreater(narrowed, count / 10)


if __name__ == "__main__":
    unittest.main()
