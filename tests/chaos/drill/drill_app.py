# SPDX-License-Identifier: Apache-2.0
"""A ticket shop that records every commit in a ledger, and reads its data back for the checker."""
import concurrent.futures
import dataclasses
import itertools
import random
import time
from collections.abc import Iterator
from typing import Any, Optional, Union

import lightcone

from cluster import Node, wait
from drill_checker import Rows, check_messages, check_retry, check_rows, check_sellout, check_settled, retryable
from drill_model import BASE, SEATS, STOCK, Commit, Ledger
from drill_site import DEADLINE, DrillError, Site
from stubs import pb, rpc

SHOP = "shop"
CARTS = "carts"
TOPIC = "mail"
LETTERS = "bfkptx"  # that keys begin with, so that commits span shards
DIGITS = 25         # increments per counter; a home can add at most 10^17 to one


@dataclasses.dataclass
class Catalog:
    """What the application expects to exist."""
    ledgers: dict[str, Ledger] = dataclasses.field(default_factory=dict)
    has_guest: bool = True  # the user `guest` may still read SHOP


def mutations(commit: Commit) -> list[Any]:
    return [*(lightcone.put(key, commit.name) for key in (commit.order, *commit.puts) if key is not None),
            *(lightcone.delete(key) for key in commit.deletes),
            *([lightcone.add(commit.counter, BASE ** commit.digit)] if commit.counter else []),
            *([lightcone.add(SEATS, -commit.seats, min=0)] if commit.seats else []),
            *([lightcone.emit(TOPIC, commit.order, commit.name)] if commit.emits and commit.order else [])]


class App:
    def __init__(self, site: Site) -> None:
        self.site = site
        self.catalog = Catalog()
        self.numbers = itertools.count(1)
        self.tokens: dict[str, str] = {}
        self.certs = str(site.pki.anonymous()) if site.pki else None

    @property
    def ledgers(self) -> dict[str, Ledger]:
        return self.catalog.ledgers

    def copies(self) -> list[tuple[str, str]]:
        """Returns the name and region of each home, and of each ordinary keyspace with an empty region."""
        return [(name, region) for name, ledger in self.ledgers.items() for region in ledger.homes or [""]]

    def connect(self, name: str, region: str, via: Optional[list[Node]] = None, user: str = "app") -> lightcone.Database:
        """Uses the name that the application was configured with. Only its own transaction IDs need the home's full name."""
        nodes = via or self.site.nodes_for(region)
        db = lightcone.connect(f"lightcone://{','.join(node.rpc for node in nodes)}/{name}", timeout=DEADLINE / 2, certs=self.certs,
                               token=self.tokens.get(user))
        if region:
            home = db.home() or ""
            if home.partition("~")[0] != f"{name}@{region}":
                db.close()
                raise DrillError(f"{name} resolves to {home!r} in {region}")
            db.keyspace = home
        return db

    def full_name(self, name: str, region: str) -> str:
        if not region:
            return name
        with self.connect(name, region) as db:
            return str(db.home())

    # --- Writing

    def new_commit(self, name: str, region: str, **fields: Any) -> Commit:
        ledger = self.ledgers[name]
        ledger.commits.append(Commit(b"commit-%09d" % next(self.numbers), region, ledger.homes.get(region, 0), **fields))
        return ledger.commits[-1]

    def draw_commit(self, name: str, region: str, rng: random.Random) -> Commit:
        """Homes write different rows, because concurrent values have no order to check. They share counters and the stock."""
        def key(text: str) -> bytes:
            return f"{rng.choice(LETTERS)}/{text}".encode()

        page, digit = divmod(sum(commit.counter is not None for commit in self.ledgers[name].commits), DIGITS)
        commit = self.new_commit(name, region, counter=f"{LETTERS[(page + 1) % len(LETTERS)]}/count/{page}".encode(), digit=digit,
                                 seats=rng.randint(0, 1), emits=rng.random() < 0.4)
        commit.order = key(f"order/{commit.name.decode()}")
        profile = (key(f"profile/{region}{commit.home}"),)
        commit.puts, commit.deletes = (profile, ()) if rng.random() < 0.7 else ((), profile)
        return commit

    def write(self, name: str, region: str, rng: random.Random, count: int = 5) -> None:
        with self.connect(name, region) as db:
            for _ in range(count):
                commit = self.draw_commit(name, region, rng)
                commit.timestamp = db.commit(*mutations(commit), txn_id=commit.name)

    def write_all(self, rng: random.Random, count: int = 5) -> None:
        for name, region in self.copies():
            self.write(name, region, rng, count if name in (SHOP, CARTS) else 1)

    def try_writing(self, name: str, region: str, rng: random.Random, via: list[Node]) -> None:
        """During a disaster: writes until a commit is not acknowledged in time."""
        try:
            with self.connect(name, region, via) as db:
                for _ in range(4):
                    commit = self.draw_commit(name, region, rng)
                    commit.timestamp = db.commit(*mutations(commit), txn_id=commit.name, timeout=2)
        except lightcone.ConditionFailed as error:  # the home could not borrow a seat, so nothing was written
            self.site.note(f"a commit to {name} {region} was refused: {error!r}")
            self.ledgers[name].commits.pop()
        except (lightcone.UnknownOutcome, lightcone.Unavailable, lightcone.DeadlineExceeded) as error:
            self.site.note(f"a commit to {name} {region} failed: {error!r}")

    def consume(self, name: str, region: str, limit: Optional[int] = None) -> list[tuple[bytes, bytes]]:
        """Consumes pending messages, each in a commit. Returns their keys and payloads."""
        seen: dict[str, tuple[bytes, bytes]] = {}
        with self.connect(name, region) as db:
            request = pb.OutboxTallyRequest(keyspace=db.home() if region else name)
            tally = rpc.OutboxStub(self.site.running()[0].channel).Tally(request, timeout=DEADLINE)
            pending = sum(topic.effects for topic in tally.topics)
            messages = db.consume(TOPIC)
            while len(seen) < min(pending, limit or pending):
                message = next(messages)
                if message.id not in seen:
                    seen[message.id] = (message.key, message.payload)
                    commit = self.new_commit(name, region, consumes=message.key)
                    commit.timestamp = db.commit(lightcone.consume(message))
            messages.close()
        return list(seen.values())

    # --- Checking

    def read(self, name: str, region: str) -> Rows:
        with self.connect(name, region) as db:
            return {key: value for key, value in db.scan(b"")}

    def converge(self, name: str) -> Rows:
        """Returns the rows of a keyspace, once all of its homes have the same."""
        def are_equal() -> bool:
            found[:] = [self.read(name, region) for region in self.ledgers[name].homes or [""]]
            return all(rows == found[0] for rows in found)
        found: list[Rows] = []
        wait(are_equal, DEADLINE / 2, f"equal rows in all homes of {name}")
        return found[0]

    def retry(self, name: str, rows: Rows) -> Iterator[str]:
        ledger = self.ledgers[name]
        for region in ledger.homes or [""]:
            with self.connect(name, region) as db:
                for commit in (commit for commit in retryable(ledger, rows) if commit.region == region):
                    outcome: Union[int, Exception]
                    try:
                        outcome = db.commit(*mutations(commit), txn_id=commit.name)
                    except lightcone.LightconeError as error:
                        outcome = error
                    yield from check_retry(commit, outcome)

    def check_keyspace(self, name: str) -> Iterator[str]:
        """Retries go first, so that whatever they apply again shows in the data."""
        ledger = self.ledgers[name]
        yield from self.retry(name, self.converge(name))
        rows = self.converge(name)
        yield from check_rows(ledger, rows)
        yield from check_settled(ledger, rows)
        ledger.settle(rows.keys())
        for region in ledger.homes or [""]:
            before = dataclasses.replace(ledger, commits=list(ledger.commits))
            yield from check_messages(before, region, rows, self.consume(name, region))
        lost = sum(commit.order is not None and commit.timestamp is not None and commit.order not in rows for commit in ledger.commits)
        self.site.note(f"checked {name}: {len(ledger.commits)} commits, of which {lost} acknowledged ones are gone")

    def check_catalog(self) -> Iterator[str]:
        listed = sorted(keyspace["name"].partition("~")[0] for keyspace in self.site.run("keyspace", "list")["keyspaces"])
        expected = sorted(f"{name}@{region}" if region else name for name, region in self.copies())
        if listed != expected:
            raise DrillError(f"names: the cluster has {listed}, and the application expects {expected}")
        for node in self.site.running() if self.tokens else []:
            with self.connect(SHOP, "", [node], user="guest") as db:
                try:
                    is_served = db.count(b"") >= 0
                except (lightcone.PermissionDenied, lightcone.NotFound, lightcone.Unauthenticated):
                    is_served = False
            if is_served != self.catalog.has_guest:
                yield f"access: the guest is {'served after the revocation' if is_served else 'locked out'} on {self.site.describe([node])}"

    def check(self) -> list[str]:
        return [*self.check_catalog(), *(f"{name}: {problem}" for name in self.ledgers for problem in self.check_keyspace(name))]

    def sell(self, name: str, region: str) -> int:
        """Returns how many seats one home sells before it refuses a single one."""
        sold, amount = 0, 128
        with self.connect(name, region) as db:
            while amount > 0 and sold <= STOCK:
                try:
                    db.commit(lightcone.add(SEATS, -amount, min=0))
                    sold += amount
                except lightcone.ConditionFailed:
                    amount //= 2
        return sold

    def sell_apart(self, name: str) -> int:
        """A connected home stops at 0 even if two homes own one share, so only a partition reveals that."""
        homes = self.ledgers[name].homes
        if len(homes) < 2:
            return 0
        self.site.partition(self.site.region.__getitem__)
        with concurrent.futures.ThreadPoolExecutor(len(homes)) as pool:
            sold = sum(pool.map(lambda region: self.sell(name, region), homes))
        self.site.partition(lambda _: None)
        return sold

    def sell_out(self, name: str) -> list[str]:
        """A loan between homes may time out, so seats count as frozen only after many rounds."""
        rows = self.converge(name)
        sold, end = self.sell_apart(name), time.monotonic() + DEADLINE / 3
        while True:
            sold += sum(self.sell(name, region) for region in self.ledgers[name].homes or [""])
            if sold >= int(rows[SEATS]) or time.monotonic() > end:
                return [f"{name}: {problem}" for problem in check_sellout(self.ledgers[name], rows, sold)]
