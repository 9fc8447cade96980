# SPDX-License-Identifier: Apache-2.0
"""The consistency conditions of the TPC-C-like workload. app_tpcc.c describes the tables."""
import collections
from collections.abc import Iterable, Mapping

WAREHOUSES, DISTRICTS = 8, 10


def expect(what: str, found: object, expected: object) -> None:
    if found != expected:
        raise SystemExit(f"compare: TPC-C is inconsistent: {what}: found {found}, expected {expected}")


def verify(rows: Iterable[tuple[bytes, bytes]], items: int, acknowledged: Mapping[str, int]) -> None:
    """Checks all rows, in key order, against each other and against the numbers of acknowledged transactions."""
    tables: dict[tuple[str, int, int], list[list[int]]] = collections.defaultdict(list)
    sizes: collections.Counter[str] = collections.Counter()
    for key, value in rows:
        _, warehouse, name, district, number = key.decode().split("/")
        table = tables[name, int(warehouse), int(district)]
        expect(f"id of {key.decode()}", int(number), len(table))
        table.append([int(column) for column in value.split(b" ")[:4]])
        sizes[name] += 1
    for names, size in (("w", WAREHOUSES), ("dnv", WAREHOUSES * DISTRICTS), ("isc", WAREHOUSES * items),
                        ("o", acknowledged["new_order"]), ("h", acknowledged["payment"])):
        for name in names:
            expect(f"rows of table {name}", sizes[name], size)

    balances: collections.Counter[tuple[int, int, int]] = collections.Counter()
    sold: collections.Counter[tuple[int, int]] = collections.Counter()
    latest = {}
    districts = [(w, d) for w in range(WAREHOUSES) for d in range(DISTRICTS)]
    for w, d in districts:
        orders, lines, payments, delivered = tables["o", w, d], tables["l", w, d], tables["h", w, d], tables["v", w, d][0][0]
        expect(f"payments of district {w}/{d}", tables["d", w, d][0][:2], [sum(row[2] for row in payments), len(payments)])
        expect(f"orders and lines of district {w}/{d}", tables["n", w, d][0][:2], [len(orders), len(lines)])
        expect(f"lines of district {w}/{d}", len(lines), sum(row[2] for row in orders))
        expect(f"delivered orders of district {w}/{d}", len(orders[:delivered]), delivered)
        for order, (customer, first, count, amount) in enumerate(orders):
            expect(f"amount of order {w}/{d}/{order}", amount, sum(row[3] for row in lines[first:first + count]))
            balances[w, d, customer] += amount if order < delivered else 0
            latest[w, d, customer] = order + 1
        for home, customer, amount, _zero in payments:
            balances[home, d, customer] -= amount
        for item, supplier, quantity, _amount in lines:
            sold[supplier, item] += quantity
    for w, d in districts:
        for customer, row in enumerate(tables["c", w, d]):
            expect(f"customer {w}/{d}/{customer}", row[:2], [balances[w, d, customer], latest.get((w, d, customer), 0)])
    for w in range(WAREHOUSES):
        expect(f"payments of warehouse {w}", tables["w", w, 0][0][0], sum(tables["d", w, d][0][0] for d in range(DISTRICTS)))
        for item, row in enumerate(tables["s", w, 0]):
            expect(f"stock {w}/{item}", row[1], sold[w, item])
