# SPDX-License-Identifier: Apache-2.0
"""What the cloud profile adds to the soak: a large keyspace with a lagging watch, and TTLs and queues there and in a second one."""
import random
from typing import NamedTuple

import lightcone

import cloud_profile
from all_client import Part
from all_workload import Feature, Workload
from cloud_profile import LARGE, OTHER, TOPIC, Table
from cluster import Cluster, cli


class Cloud(NamedTuple):
    sync_ms: int
    megabytes: int


def load_data(cluster: Cluster, megabytes: int) -> None:
    """The second keyspace has a short retention, so the disks show a trend unless expired rows and acknowledged messages are freed."""
    Writes.table = Table(LARGE, megabytes)
    Writes.table.load(cluster)
    Table(OTHER, 0).load(cluster)
    cli("keyspace", "alter", OTHER, "--retention", "10s", address=cluster.addresses)


class Writes(Feature):
    """Each commit adds a row with a TTL, and a message."""
    goals, clients, keyspace = ("large writes",), 1, LARGE
    table: Table

    def __init__(self, load: Workload) -> None:
        super().__init__(load)
        self.acknowledged: dict[bytes, int] = {}  # the timestamps of the rows with a TTL

    def commit(self, chance: random.Random, db: lightcone.Database, *more: Part) -> None:
        key = cloud_profile.random_key(chance)
        self.acknowledged[key] = db.commit(*cloud_profile.job(chance, key), *more)
        self.load.count(self.goals[0])

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        key = self.table.some_key(chance)
        assert (db.get(key) or b"").startswith(key), f"{key!r} has the wrong value"
        self.commit(chance, db, self.table.put(chance, key))


class OtherWrites(Writes):
    goals, keyspace = ("other writes",), OTHER

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        self.commit(chance, db)


def _acknowledged(reader: Feature) -> dict[bytes, int]:
    return next(it for it in reader.load.features if isinstance(it, Writes) and it.keyspace == reader.keyspace).acknowledged.copy()


class Queue(Feature):
    """Every acknowledged message is delivered."""
    goals, clients, drains, keyspace = ("large deliveries",), 1, True, LARGE

    def __init__(self, load: Workload) -> None:
        super().__init__(load)
        self.delivered: set[bytes] = set()

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        for message in db.consume(TOPIC):
            self.delivered.add(message.key)
            self.load.count(self.goals[0])
            message.done()

    def is_finished(self) -> bool:
        return self.delivered.issuperset(_acknowledged(self))


class OtherQueue(Queue):
    goals, keyspace = ("other deliveries",), OTHER


class LaggingWatch(Feature):
    """Stays away for up to 100 s, and then catches up. It gets every acknowledged row once."""
    goals, clients, pause, keyspace = ("catch-ups",), 1, 42.0, LARGE

    def __init__(self, load: Workload) -> None:
        super().__init__(load)
        self.seen: set[tuple[bytes, int]] = set()
        with load.connect(random.Random(load.seed), LARGE) as db, db.watch() as watch:
            self.resolved = watch.start()

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        due = _acknowledged(self)
        for changes, self.resolved in db.watch(after=self.resolved).batches():
            for change in changes:
                assert (change.key, change.timestamp) not in self.seen, f"{change.key!r} at {change.timestamp} was delivered twice"
                self.seen.add((change.key, change.timestamp))
            if self.resolved >= max(due.values(), default=0):
                break
        missed = due.items() - self.seen
        assert not missed, f"the watch has missed {len(missed)} rows, such as {min(missed)}"
        self.load.count("catch-ups")

    def is_finished(self) -> bool:
        with self.load.connect(chance := random.Random(self.load.seed), LARGE) as db:
            self.step(chance, db)
        return True


FEATURES = (Writes, OtherWrites, Queue, OtherQueue, LaggingWatch)
