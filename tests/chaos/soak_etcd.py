# SPDX-License-Identifier: Apache-2.0
"""The etcd API in the soak: compare-and-swap, leases, and a watch that mirrors the keyspace."""
import contextlib
import queue
import random
import time
from collections.abc import Iterator
from typing import Any, cast

import grpc
import lightcone

from all_checkers import CLOCK_SLACK
from all_features import unique
from all_workload import DEADLINE, GROUPS, TIMEOUT, Feature, Workload
from etcd_client import EVERYTHING, Client, epb
from etcd_servers import KEYSPACE, EtcdCluster
from soak_features import OPTIONS

TTL = 5


@contextlib.contextmanager
def _only_transient_errors() -> Iterator[None]:
    """etcd's errors lack the detail by which the workload tells them apart. A lease may expire during a fault."""
    try:
        yield
    except grpc.RpcError as error:
        is_refusal = any(text in error.details() for text in ("lease not found", "database space exceeded"))
        assert is_refusal or error.code().name in ("UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED"), error
        raise


class Etcd(Feature):
    goals, clients, pause = ("etcd swaps", "etcd renewals", "etcd revocations"), 1, 0.3

    def __init__(self, load: Workload) -> None:
        super().__init__(load)
        cluster = cast(EtcdCluster, load.cluster)
        cluster.create(KEYSPACE, shards=0, splits=GROUPS[4:5], etcd=True, options=OPTIONS)
        cluster.wait_until_served()
        self.gateways = [load.cleanups.enter_context(client) for client in cluster.clients]
        self.revision = self.gateways[0].Range(key=b"a", timeout=DEADLINE).header.revision
        self.puts: set[tuple[int, bytes, bytes]] = set()  # acknowledged
        self.refused: set[bytes] = set()
        self.latest: dict[bytes, int] = {}  # the revision of each key's last acknowledged put
        self.safe_until: dict[int, float] = {}  # by lease

    def record(self, revision: int, key: bytes, value: bytes) -> None:
        assert revision > self.revision, f"revision {revision} follows {self.revision}"
        self.revision = self.latest[key] = revision
        self.puts.add((revision, key, value))

    def swap(self, chance: random.Random, client: Client) -> None:
        key, value = chance.choice(GROUPS), unique(chance)
        current = sum(it.mod_revision for it in chance.choice(self.gateways).Range(key=key, timeout=TIMEOUT).kvs)
        assert current >= self.latest.get(key, 0), f"a read of {key!r} at {current} misses {self.latest[key]}"
        guess = chance.choice((current, current, 1))
        answer = client.Txn(compare=[{"key": key, "target": epb.Compare.MOD, "mod_revision": guess}], timeout=TIMEOUT,
                            success=[{"request_put": {"key": key, "value": value, "prev_kv": True}}], failure=[{"request_range": {"key": key}}])
        result, = answer.responses
        found = result.response_put.prev_kv.mod_revision + sum(it.mod_revision for it in result.response_range.kvs)
        assert answer.succeeded == (found == guess), f"compared with {guess}: {answer}"
        if answer.succeeded:
            self.record(answer.header.revision, key, value)
            self.load.count("etcd swaps")
        else:
            self.refused.add(value)

    def lease(self, chance: random.Random, client: Client) -> None:
        start, key = time.monotonic(), chance.choice(GROUPS) + unique(chance)
        lease = client.LeaseGrant(TTL=TTL, timeout=TIMEOUT).ID
        self.safe_until[lease] = start + TTL
        self.record(client.Put(key=key, lease=lease, timeout=TIMEOUT).header.revision, key, b"")
        time.sleep(chance.uniform(0, 3))
        start = time.monotonic()
        with chance.choice(self.gateways).stream("LeaseKeepAlive") as stream, contextlib.suppress(queue.Empty):
            if stream.send(ID=lease).receive(TIMEOUT).TTL > 0:
                self.safe_until[lease] = start + TTL
                self.load.count("etcd renewals")
        if chance.random() < 0.5:
            self.safe_until[lease] = 0
            client.LeaseRevoke(ID=lease, timeout=TIMEOUT)
            assert not chance.choice(self.gateways).Range(key=key, timeout=TIMEOUT).kvs, f"{key!r} has outlived its lease"
            self.load.count("etcd revocations")

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        with _only_transient_errors():
            (self.lease if chance.random() < 0.25 else self.swap)(chance, chance.choice(self.gateways))

    def is_finished(self) -> bool:
        client = self.gateways[0]
        return not client.LeaseLeases().leases and all(it.key in GROUPS for it in client.Range(**EVERYTHING).kvs)


class EtcdWatches(Feature):
    """Resumes at another node every few seconds. Each event must continue from the key's previous one."""
    goals, clients, drains = ("etcd events", "etcd expiries"), 1, True

    def __init__(self, load: Workload) -> None:
        super().__init__(load)
        self.writer = next(it for it in load.features if isinstance(it, Etcd))
        self.revision = self.writer.revision
        self.mirror: dict[bytes, Any] = {}
        self.puts: set[tuple[int, bytes, bytes]] = set()

    def apply(self, event: Any) -> None:
        new, old = event.kv, self.mirror.pop(event.kv.key, epb.KeyValue())
        assert new.mod_revision >= self.revision and event.prev_kv == old, f"{event} does not follow {old} and revision {self.revision}"
        if event.type == epb.Event.PUT:
            assert new.version == old.version + 1, f"{event} skips a version"
            self.puts.add((new.mod_revision, new.key, new.value))
            self.mirror[new.key] = new
        elif until := self.writer.safe_until[old.lease]:
            assert time.monotonic() > until - CLOCK_SLACK, f"a lease expired early: {event}"
            self.load.count("etcd expiries")
        self.revision = new.mod_revision
        self.load.count("etcd events")

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        stream = chance.choice(self.writer.gateways).watch(**EVERYTHING, start_revision=self.revision + 1, prev_kv=True)
        with stream, _only_transient_errors(), contextlib.suppress(queue.Empty):
            for _ in range(20):
                response = stream.receive(TIMEOUT)
                assert not response.canceled, response
                for event in response.events:
                    self.apply(event)

    def is_finished(self) -> bool:
        if self.mirror.copy() != {it.key: it for it in self.writer.gateways[0].Range(**EVERYTHING).kvs} or self.revision < self.writer.revision:
            return False
        assert self.writer.puts <= self.puts, f"the watch has missed {self.writer.puts - self.puts}"
        assert not self.writer.refused & {value for _, _, value in self.puts}, "a failed comparison has written"
        return True
