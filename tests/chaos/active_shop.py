# SPDX-License-Identifier: Apache-2.0
"""A workload for an active-active keyspace, and its checker. Each order takes from a stock, counts the sale, and fills a cart."""
import collections
import dataclasses
import random
from typing import Any

import lightcone

SPLITS = ("order/", "stock/")  # make every order span three shards
LATEST = b"latest"  # all homes overwrite it
State = dict[bytes, Any]


@dataclasses.dataclass(frozen=True)
class Order:
    id: bytes
    item: bytes
    amount: int
    cart: bytes
    removes: "Order | None" = None  # an earlier order, which leaves its cart

    def mutations(self) -> list[Any]:
        return [lightcone.add(b"stock/" + self.item, -self.amount, min=0), lightcone.add(b"sold/" + self.item, self.amount),
                lightcone.put(b"order/" + self.id, b"%d" % self.amount), lightcone.add_element(self.cart, self.id), lightcone.put(LATEST, self.id),
                *([lightcone.remove_element(self.removes.cart, self.removes.id)] if self.removes else [])]


class Till:
    """Sells at one home. An order with an unknown outcome is retried before the next one."""

    def __init__(self, db: lightcone.Database, chance: random.Random) -> None:
        self.db, self.chance = db, chance
        self.sold: list[Order] = []
        self.pending: Order | None = None

    def send(self, order: Order) -> int:
        return int(self.db.commit(*order.mutations(), txn_id=order.id))

    def finish(self) -> None:
        if self.pending:
            try:
                self.send(self.pending)
            except lightcone.ConditionFailed:
                self.pending = None
                raise
            self.sold.append(self.pending)
            self.pending = None

    def sell(self, item: bytes, amount: int) -> None:
        self.finish()
        cart = b"cart/%d" % self.chance.randrange(8)
        removes = self.chance.choice([None, *(order for order in self.sold[-3:] if order.cart != cart)])
        self.pending = Order(b"%016x" % self.chance.getrandbits(64), item, amount, cart, removes)
        self.finish()


def read(db: lightcone.Database) -> State:
    state: State = {}
    for row in db.scan():
        if row.key == LATEST:
            state[row.key] = (row.value, *sorted(other.value for other in row.others))
        else:
            state[row.key] = set(lightcone.elements(row.value)) if row.key.startswith(b"cart/") else int(row.value)
    return state


def expected(stocks: dict[bytes, int], orders: list[Order]) -> State:
    sums = collections.Counter({b"stock/" + item: amount for item, amount in stocks.items()})
    carts: State = collections.defaultdict(set)
    for order in orders:
        sums.update({b"stock/" + order.item: -order.amount, b"sold/" + order.item: order.amount, b"order/" + order.id: order.amount})
        carts[order.cart].add(order.id)
    for order in orders:
        if order.removes:
            carts[order.removes.cart].discard(order.removes.id)
    return {**sums, **carts}


def check(state: State, stocks: dict[bytes, int], orders: list[Order]) -> None:
    """Requires the effects of exactly these orders."""
    wanted = expected(stocks, orders)
    wrong = [(key, state.get(key), wanted.get(key)) for key in sorted({*state, *wanted} - {LATEST}) if state.get(key) != wanted.get(key)]
    assert not wrong, f"{len(wrong)} keys are wrong (key, found, expected): {wrong[-5:]}"
    assert all(state[b"stock/" + item] >= 0 for item in stocks), "a stock is oversold"


def check_snapshot(state: State, stocks: dict[bytes, int], tills: list[Till]) -> None:
    """Requires whole orders, and a prefix of those of each till. The tills may be running."""
    orders = []
    for till in tills:
        pending = till.pending  # read first, since it moves to `sold`
        known = {order.id: order for order in (*till.sold, pending) if order}
        orders += list(known.values())[:sum(b"order/" + name in state for name in known)]
    check(state, stocks, orders)


def has_converged(stocks: dict[bytes, int], tills: list[Till]) -> bool:
    """Returns whether all homes are equal, and checks them if so. The tills must have finished."""
    first, *others = (read(till.db) for till in tills)
    if any(state != first for state in others):
        return False
    check(first, stocks, [order for till in tills for order in till.sold])
    assert set(first[LATEST]) <= {till.sold[-1].id for till in tills if till.sold}, f"an overwritten value is left: {first[LATEST]}"
    return True
