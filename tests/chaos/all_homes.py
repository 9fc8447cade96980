# SPDX-License-Identifier: Apache-2.0
"""An active-active keyspace beside the other features. It has no single order of commits, so active_shop.py checks it, not the model."""
import random

import lightcone

import active_shop as shop
from all_workload import DEADLINE, Feature, Workload
from cluster import cli, wait

STOCKS = {b"books": 10**7, b"tickets": 60}  # The tickets run out, so homes borrow and refuse.


class Homes(Feature):
    goals, clients = ("orders", "snapshots of homes"), 1

    def __init__(self, load: Workload) -> None:
        super().__init__(load)
        cli("keyspace", "create", "shop", "--everywhere", "--split-at", shop.SPLITS[1], address=load.cluster.addresses)
        self.tills = []
        for node in load.cluster.nodes:
            with lightcone.connect(f"lightcone://{node.rpc}/shop", timeout=DEADLINE) as local:
                chance = random.Random(f"{load.seed}/till/{node.number}")
                db = load.cleanups.enter_context(load.connect(chance))  # Any region's node can be its gateway.
                db.keyspace = str(local.home())
            self.tills.append(shop.Till(db, chance))
        db.commit(*(lightcone.add(b"stock/" + item, amount, min=0) for item, amount in STOCKS.items()), timeout=DEADLINE)
        wait(lambda: all(shop.read(till.db) == shop.expected(STOCKS, []) for till in self.tills), DEADLINE, "stock in every home")

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        till = chance.choice(self.tills)
        if chance.random() < 0.2:
            shop.check_snapshot(shop.read(till.db), STOCKS, self.tills)
            self.load.count("snapshots of homes")
        elif till.sold and chance.random() < 0.1:
            till.send(chance.choice(till.sold))
        else:
            till.sell(chance.choice(list(STOCKS)), chance.randint(1, 5))
            self.load.count("orders")

    def is_finished(self) -> bool:
        for till in self.tills:
            till.finish()
        return shop.has_converged(STOCKS, self.tills)
