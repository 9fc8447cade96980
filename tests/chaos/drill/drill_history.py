# SPDX-License-Identifier: Apache-2.0
"""Everything before the disaster: the setup, and the steps of a plan under writes."""
import concurrent.futures
import dataclasses
import itertools
from typing import Optional

from cluster import wait
from drill_app import CARTS, LETTERS, SHOP, TOPIC, App, Catalog
from drill_model import SEATS, STOCK, Ledger
from drill_site import CATALOG, DEADLINE, voters

# These run while the application writes. The others change what it writes to.
CONCURRENT = ("split", "merge", "backup", "restart", "revoke")


@dataclasses.dataclass
class Mark:
    """A time that the operator may go back to."""
    timestamp: int
    catalog: Catalog
    homes: dict[str, dict[str, int]]  # of each keyspace


class History:
    def __init__(self, app: App) -> None:
        self.app, self.site, self.plan = app, app.site, app.site.plan
        self.rng = self.plan.random("history")
        self.writes = self.plan.random("writes")
        self.numbers = itertools.count(1)
        self.earlier: Optional[Mark] = None  # within the history

    def set_up(self) -> None:
        plan, site = self.plan, self.site
        # Regions take turns, so that the first nodes span them.
        site.add([region for turn in range(max(plan.regions.values())) for region, count in plan.regions.items() if turn < count])
        site.run("cluster", "settings", f"catalog.voters_max={plan.catalog_voters}")
        if plan.tls:
            self.app.tokens = {user: site.run("token", "create", user)["token"] for user in ("app", "guest")}
        self.create_keyspace(SHOP, is_shop=True)
        if plan.homes:
            self.create_keyspace(CARTS, homes=plan.homes)
        self.backup()
        if plan.follows:
            site.start_follower()

    def run(self) -> None:
        marked = self.rng.randrange(len(self.plan.steps))
        for index, step in enumerate(self.plan.steps):
            self.site.note(f"--- {step}")
            if step in CONCURRENT:
                with concurrent.futures.ThreadPoolExecutor(1) as pool:
                    writer = pool.submit(self.app.write_all, self.writes)
                    getattr(self, step)()
                    writer.result()
            else:
                getattr(self, step)()
            self.app.write_all(self.writes, 3)
            if index == marked and self.plan.rewinds:
                self.await_log(self.mark())  # the log of a new keyspace begins a moment after its creation
                self.earlier = self.mark()
                self.await_log(self.earlier)

    def await_log(self, mark: Mark) -> None:
        self.site.await_follower([self.app.full_name(*copy) for copy in self.app.copies()], mark.timestamp)

    def mark(self) -> Mark:
        """All homes have all earlier commits at the marked time."""
        ledgers = self.app.ledgers
        if CARTS in ledgers:
            self.app.converge(CARTS)
        self.app.write(SHOP, "", self.writes, 1)
        timestamp = max(commit.timestamp or 0 for ledger in ledgers.values() for commit in ledger.commits)
        catalog = dataclasses.replace(self.app.catalog, ledgers=dict(ledgers))
        return Mark(timestamp, catalog, {name: dict(ledger.homes) for name, ledger in ledgers.items()})

    def secure(self) -> Mark:
        """Waits until every commit so far has all the copies that it will ever have."""
        self.site.note("--- waiting for all copies")
        count = len(self.site.running())
        wanted = min(self.plan.catalog_voters, count - 1 + count % 2)
        wait(lambda: len(voters(self.site.show(CATALOG).shard)) == wanted, DEADLINE, f"{wanted} catalog voters")
        if self.plan.follows:
            self.await_log(self.mark())
        mark = self.mark()
        if self.plan.follows:
            self.await_log(mark)
        else:
            self.backup()
        self.site.await_replicas()
        for ledger in self.app.ledgers.values():
            ledger.secure()
        return mark

    def create_keyspace(self, name: str, is_shop: bool = False, homes: tuple[str, ...] = ()) -> None:
        plan, site = self.plan, self.site
        boundaries = sorted(self.rng.sample("gmr", self.rng.randint(1, 2))) if is_shop or homes else []
        options = [word for key in boundaries for word in ("--split-at", key)]
        if homes:
            options += ["--everywhere", "--homes", ",".join(homes)]
        elif is_shop and plan.read_replicas:
            first, *others = plan.regions
            options += ["--regions", first, "--voters", "3" if plan.regions[first] >= 3 else "1", "--read-regions", ",".join(others), "--wait"]
        site.run("keyspace", "create", name, *options)
        site.run("outbox", "topics", "create", name, TOPIC)
        site.run("kv", "incr", name, SEATS.decode(), STOCK, "--min", 0)
        if plan.tls:
            site.run("grant", "add", "app", "writer", name)
        if plan.tls and is_shop and self.app.catalog.has_guest:
            site.run("grant", "add", "guest", "reader", name)
        self.app.ledgers[name] = Ledger({region: next(self.numbers) for region in homes})
        self.app.converge(name)

    # --- Steps

    def some_copy(self) -> str:
        return self.app.full_name(*self.rng.choice([copy for copy in self.app.copies() if copy[0] in (SHOP, CARTS)]))

    def split(self, keyspace: str = "", around: Optional[bytes] = None) -> None:
        """Splits any shard, or the one with the key `around`."""
        def shard_of(key: bytes) -> int:
            return int([shard for shard in shards if shard.start[4:] <= key][-1].id)

        keyspace = keyspace or self.some_copy()
        shards = self.site.shards(keyspace)
        keys = [f"{letter}/{rest}".encode() for letter in LETTERS for rest in ("", "order/", "p")]
        keys = [key for key in keys if all(shard.start[4:] != key for shard in shards)]
        key = self.rng.choice([key for key in keys if around is None or shard_of(key) == shard_of(around)] or keys)
        self.site.insist("shard", "split", shard_of(key), key.decode())
        wait(lambda: len(self.site.shards(keyspace)) > len(shards), DEADLINE, f"a split of {keyspace}")

    def merge(self, keyspace: str = "", around: Optional[bytes] = None) -> None:
        """Merges any two shards, or the one with the key `around` and a neighbor."""
        keyspace = keyspace or self.some_copy()
        if len(self.site.shards(keyspace)) == 1:
            self.split(keyspace)
        shards = self.site.shards(keyspace)
        lefts = shards[:-1] if around is None else [shard for shard in shards if shard.start[4:] <= around][-2:]
        self.site.insist("shard", "merge", self.rng.choice([shard for shard in lefts if shard is not shards[-1]]).id)
        wait(lambda: len(self.site.shards(keyspace)) < len(shards), DEADLINE, f"a merge in {keyspace}")

    def successor(self) -> str:
        name = f"shop-v{next(self.numbers)}"
        self.create_keyspace(name, is_shop=True)
        self.app.write(name, "", self.writes)
        return name

    def rename(self) -> None:
        """Another keyspace takes the application's name, and the old one stays under another."""
        new, old = self.successor(), f"old-{next(self.numbers)}"
        for before, after in ((SHOP, old), (new, SHOP)):
            self.site.run("keyspace", "alter", before, "--name", after)
            self.app.ledgers[after] = self.app.ledgers.pop(before)

    def swap(self) -> None:
        new = self.successor()
        self.site.run("keyspace", "alter", new, "--name", SHOP, "--replace", "--force")
        self.app.ledgers[SHOP] = self.app.ledgers.pop(new)

    def create(self) -> None:
        self.create_keyspace(f"extra-{next(self.numbers)}")

    def delete(self) -> None:
        if self.app.ledgers.keys() <= {SHOP, CARTS}:
            self.create()
            self.backup()
        name = self.rng.choice(sorted(self.app.ledgers.keys() - {SHOP, CARTS}))
        self.site.run("keyspace", "delete", name)
        del self.app.ledgers[name]

    def backup(self) -> None:
        self.site.run("backup", "create", "--all", "--to", self.site.backups, "--since", "last")

    def restart(self) -> None:
        node = self.rng.choice(self.site.running())
        self.site.kill([node])
        self.site.start([node])

    def consume(self) -> None:
        for name, region in self.app.copies():
            self.app.consume(name, region, limit=3)

    def revoke(self) -> None:
        if self.app.catalog.has_guest:
            self.site.run("grant", "remove", "guest")
            self.app.catalog.has_guest = False

    def add_home(self, region: str = "") -> None:
        homes = self.app.ledgers[CARTS].homes
        region = region or self.rng.choice([region for region in self.plan.regions if region not in homes])
        self.site.run("keyspace", "alter", CARTS, "--homes", ",".join([*homes, region]))
        homes[region] = next(self.numbers)
        self.site.insist("keyspace", "show", CARTS, until=lambda shown: [home["state"] for home in shown["homes"]] == ["serving"] * len(homes))

    def remove_home(self) -> None:
        homes = self.app.ledgers[CARTS].homes
        region = self.rng.choice(sorted(homes))
        self.app.consume(CARTS, region)
        del homes[region]
        self.site.run("keyspace", "alter", CARTS, "--homes", ",".join(homes))
