# SPDX-License-Identifier: Apache-2.0
"""Sends the same random calls to real etcd and to a sharded cluster, and compares every answer and event.

Requests are written with etcd's revisions. A watch of all keys on each side pairs them with ours.
DIFFERENTIAL_SEED and DIFFERENTIAL_CALLS choose another run.
"""
import bisect
import contextlib
import copy
import os
import random
import unittest
from collections.abc import Callable
from typing import Any

import grpc

from etcd_client import EVERYTHING, METHODS, Client, Stream, epb, prefix
from etcd_servers import RealEtcd, etcd_cluster

# At most 12, because etcd sorts longer lists without keeping ties in order.
KEYS = [b"\0", b"a", b"a\0", b"b", b"c", b"d/1", b"d/2", b"m", b"t", b"\xff"]
BOUNDS = [*KEYS, b"d/", b"d0", b"z", b"\xff\xff", b"\xff\xffc", b"\xff\xff\xff", b"b" * 5000]
VALUES = [b"", b"1", b"2", b"10", b"\xff" * 300]
LEASES = [1, 2, 2**63 - 1, -1]
FUTURE = 2**60


def renumber(message: Any, convert: Callable[[int, bool], int]) -> Any:
    """Converts all revisions in place. The flag is true in a header."""
    is_header = message.DESCRIPTOR.name == "ResponseHeader"
    for field, value in message.ListFields():
        if field.message_type is not None:
            for part in value if field.label == field.LABEL_REPEATED else [value]:
                renumber(part, convert)
        elif field.name.endswith("revision") or field.name == "rev":
            setattr(message, field.name, convert(value, is_header) if 0 < value < FUTURE else value)
        elif is_header:
            message.ClearField(field.name)
    return message


def outcome(future: Any) -> Any:
    try:
        return future.result()
    except grpc.RpcError as error:
        return error.code(), error.details()


def in_order(events: list[Any]) -> list[Any]:
    """Within a revision, etcd's events follow the operations, and ours the keys."""
    revisions = [event.kv.mod_revision for event in events]
    assert revisions == sorted(revisions), revisions
    return sorted(events, key=lambda event: (event.kv.mod_revision, event.kv.key))


class Pair:
    """Both servers, in the same state."""

    def __init__(self, real: Client, gateways: list[Client], stack: contextlib.ExitStack, rng: random.Random) -> None:
        self.real = real
        self.gateways = gateways
        self.rng = rng
        self.revisions = [0, gateways[0].Range(key=b"a").header.revision]  # ours, indexed by etcd's
        self.watches = [stack.enter_context(client.watch(**EVERYTHING, prev_kv=True)) for client in (real, gateways[0])]
        assert all(watch.receive().created for watch in self.watches)
        self.errors: set[str] = set()

    @property
    def revision(self) -> int:
        return len(self.revisions) - 1

    def to_ours(self, request: Any) -> Any:
        return renumber(copy.deepcopy(request), lambda revision, _: self.revisions[revision])

    def to_real(self, revision: int, is_header: bool) -> int:
        index = bisect.bisect_right(self.revisions, revision) - 1
        return index if is_header or self.revisions[index] == revision else revision

    def expect_same(self, expected: Any, actual: Any, context: Any) -> None:
        if not isinstance(expected, tuple):
            renumber(expected, lambda revision, _: revision)
        if not isinstance(actual, tuple):
            renumber(actual, self.to_real)
        assert expected == actual, f"\n{context!s:.3000}\n--- etcd\n{expected!s:.3000}\n--- Lightcone\n{actual!s:.3000}"

    def expect_same_events(self, expected: list[Any], actual: list[Any], context: Any) -> None:
        self.expect_same(epb.WatchResponse(events=in_order(expected)), epb.WatchResponse(events=in_order(actual)), context)

    def follow_change(self, context: Any) -> None:
        expected, actual = (watch.events(1) for watch in self.watches)
        self.revisions.append(actual[0].kv.mod_revision)
        self.expect_same_events(expected, actual, context)

    def start(self, method: str, **fields: Any) -> list[Any]:
        request = METHODS[method][1](**fields)
        gateway = self.rng.choice(self.gateways)
        if "'serializable': True" in str(fields):
            gateway.Range(key=b"a")  # so that it is not behind
        return [self.real.future(method, request), gateway.future(method, self.to_ours(request))]

    def call(self, method: str, **fields: Any) -> Any:
        """Returns etcd's response, or its error as a tuple."""
        expected, actual = map(outcome, self.start(method, **fields))
        if isinstance(expected, tuple):
            self.errors.add(expected[1])
        elif not isinstance(actual, tuple):
            if self.real.Range(key=b"a").header.revision > self.revision:
                self.follow_change((method, fields))
                assert method not in ("Put", "DeleteRange", "Txn") or actual.header.revision == self.revisions[-1]
            for response in (expected, actual):
                if method == "LeaseTimeToLive":
                    response.TTL = min(response.TTL, 1)
                    response.keys.sort()
                elif method == "LeaseLeases":
                    response.leases.sort(key=lambda lease: lease.ID)
        self.expect_same(expected, actual, (method, fields))
        return expected

    def streams(self, stack: contextlib.ExitStack, method: str, **fields: Any) -> list[Stream]:
        request = METHODS[method][1](**fields)
        return [stack.enter_context(self.real.stream(method)).send(request),
                stack.enter_context(self.rng.choice(self.gateways).stream(method)).send(self.to_ours(request))]

    def receive(self, streams: list[Stream]) -> None:
        self.expect_same(streams[0].receive(), streams[1].receive(), "a stream's response")


class Workload:
    def __init__(self, pair: Pair) -> None:
        self.pair = pair
        self.rng = pair.rng
        self.compacted = 1

    def some(self, chance: float, **fields: Any) -> dict[str, Any]:
        return {name: value for name, value in fields.items() if self.rng.random() < chance}

    def revision(self) -> int:
        if self.rng.random() < 0.15:
            return self.rng.choice([0, -1, FUTURE, self.compacted, self.compacted - 1])
        return max(1, self.pair.revision - int(self.rng.expovariate(0.2)))

    def span(self) -> dict[str, Any]:
        low, high = sorted(self.rng.sample(BOUNDS, 2))
        spans = [(self.rng.choice(KEYS), b""), (low, high), (low, b"\0"), (high, b""), (high, low), (low, low)]
        return dict(zip(("key", "range_end"), self.rng.choices(spans, [10, 8, 4, 1, 1, 1])[0]))

    def range(self) -> dict[str, Any]:
        filters = {f"{side}_{field}_revision": self.revision() for side in ("min", "max") for field in ("mod", "create")}
        return {**self.span(), **self.some(0.08, count_only=True, serializable=True, **filters),
                **self.some(0.2, revision=self.revision(), keys_only=True),
                **self.some(0.5, limit=self.rng.choice([-1, 1, 1, 2, 3, 2**62]), sort_order=self.rng.randrange(3),
                            sort_target=self.rng.randrange(5))}

    def put(self) -> dict[str, Any]:
        value = self.some(0.08, ignore_value=True) or {"value": self.rng.choice(VALUES)}
        lease = self.some(0.08, ignore_lease=True) or self.some(0.25, lease=self.rng.choice(LEASES))
        return {"key": self.rng.choice(KEYS), **value, **lease, **self.some(0.5, prev_kv=True)}

    def delete(self) -> dict[str, Any]:
        return {**self.span(), **self.some(0.5, prev_kv=True)}

    def compare(self) -> dict[str, Any]:
        operands: list[dict[str, Any]] = [
            {"version": self.rng.randrange(3)}, {"create_revision": self.revision()}, {"mod_revision": self.revision()},
            {"value": self.rng.choice(VALUES)}, {"lease": self.rng.choice([0, *LEASES])}]
        target = self.rng.randrange(5)
        operand = operands[target] if self.rng.random() < 0.9 else self.rng.choice(operands)
        return {**self.span(), "target": target, "result": self.rng.randrange(5), **operand}

    def branch(self, depth: int) -> list[dict[str, Any]]:
        """etcd 3.5 overlooks duplicate keys in open-ended deletions and between nested transactions, so those are left out."""
        ops = [{"request_txn": self.txn(depth + 1)}] if depth < 2 and self.rng.random() < 0.3 else []
        for _ in range(self.rng.randrange(5)):
            name, make = self.rng.choices([("range", self.range), ("put", self.put), ("delete_range", self.delete)], [4, 3, 2])[0]
            fields = make()
            if name == "delete_range" and fields["range_end"] <= fields["key"]:
                del fields["range_end"]
            ops.append({f"request_{name}": fields})
        self.rng.shuffle(ops)
        return ops

    def txn(self, depth: int = 0) -> dict[str, Any]:
        return {"compare": [self.compare() for _ in range(self.rng.randrange(3))],
                "success": self.branch(depth), "failure": self.branch(depth)}

    def swap(self) -> None:
        put = self.put()
        current = sum(item.mod_revision for item in self.pair.call("Range", key=put["key"]).kvs)
        compare = {"key": put["key"], "target": "MOD", "mod_revision": self.rng.choice([current, current, 0, self.revision()])}
        self.pair.call("Txn", compare=[compare], success=[{"request_put": put}, {"request_range": self.range()}], failure=self.branch(1))

    def pages(self) -> None:
        fields: dict[str, Any] = {**EVERYTHING, "limit": self.rng.randint(1, 3), "revision": self.pair.revision}
        while (page := self.pair.call("Range", **fields)).more:
            fields["key"] = page.kvs[-1].key + b"\0"

    def compact(self) -> None:
        revision = self.revision()
        if not isinstance(self.pair.call("Compact", revision=revision, physical=True), tuple):
            self.compacted = revision

    def lease(self) -> None:
        lease = self.rng.choice(LEASES)
        self.pair.call("LeaseTimeToLive", ID=lease, **self.some(0.8, keys=True))
        if self.rng.random() < 0.3:
            self.pair.call("LeaseRevoke", ID=lease)
        else:
            self.pair.call("LeaseGrant", ID=lease, TTL=self.rng.choice([3600, 7200, 9_000_000_000]))
        self.pair.call("LeaseLeases")
        with contextlib.ExitStack() as stack:
            self.pair.receive(self.pair.streams(stack, "LeaseKeepAlive", ID=lease))

    def replay(self) -> None:
        """Watches the past, up to a final change that passes the filter."""
        key, end = sorted(self.rng.sample(KEYS, 2))
        filters = self.rng.choice([[], ["NOPUT"], ["NODELETE"]])
        self.pair.call("Put", key=key)
        if filters == ["NOPUT"]:
            self.pair.call("DeleteRange", key=key)
        create = {"key": key, "filters": filters, "start_revision": self.rng.randint(self.compacted + 1, self.pair.revision),
                  **self.some(0.6, range_end=end, prev_kv=True, watch_id=7)}
        with contextlib.ExitStack() as stack:
            streams = self.pair.streams(stack, "Watch", create_request=create)
            self.pair.receive(streams)
            events = streams[0].events(1)
            while events[-1].kv.mod_revision < self.pair.revision:
                events += streams[0].events(1)
            self.pair.expect_same_events(events, streams[1].events(len(events)), create)
            self.pair.receive([stream.send(cancel_request={"watch_id": create.get("watch_id", 0)}) for stream in streams])

    def hand_over(self, method: str, release: Callable[[], Any], **fields: Any) -> None:
        """Lease 11 holds, and lease 12 waits."""
        waiting = self.pair.start(method, lease=12, **fields)
        self.pair.follow_change(method)
        self.pair.call("Put", **self.put())
        assert not any(future.done() for future in waiting)
        self.rng.choice([release, lambda: self.pair.call("LeaseRevoke", ID=11)])()
        expected, actual = (future.result() for future in waiting)
        if method == "Campaign":  # etcd reports when the campaign began, and we report when it was won
            expected.header.revision = self.pair.revision
        self.pair.expect_same(expected, actual, method)

    def lock(self, name: bytes) -> None:
        key = self.pair.call("Lock", name=name, lease=11).key
        self.pair.call("Lock", name=name, lease=13)
        self.hand_over("Lock", lambda: self.pair.call("Unlock", key=key), name=name)
        self.pair.call("Unlock", key=key)

    def elect(self, name: bytes) -> None:
        self.pair.call("Leader", name=name)
        leader = self.pair.call("Campaign", name=name, lease=11, value=b"1").leader
        self.pair.call("Campaign", name=name, lease=13)
        with contextlib.ExitStack() as stack:
            observers = self.pair.streams(stack, "Observe", name=name)
            for observer in observers:
                observer.finish()
            self.pair.receive(observers)
            self.pair.call("Proclaim", leader=leader, value=b"new")
            self.pair.receive(observers)
            self.hand_over("Campaign", lambda: self.pair.call("Resign", leader=leader), name=name, value=b"next")
            self.pair.receive(observers)
        self.pair.call("Proclaim", leader=leader, value=b"late")
        self.pair.call("Resign", leader=leader)
        self.pair.call("Leader", name=name)

    def contend(self) -> None:
        """A holder does not repeat its call: that always rewrites its key, unlike in etcd."""
        name = self.rng.choice([b"b", b"n", b"u"])
        for lease in (11, 12):
            self.pair.call("LeaseGrant", ID=lease, TTL=3600)
        self.rng.choice([self.lock, self.elect])(name)
        self.pair.call("Range", **prefix(name))
        for lease in (11, 12):
            self.pair.call("LeaseRevoke", ID=lease)

    def invalid(self) -> None:
        get = {"request_range": {"key": b"a"}}
        for method in ("Range", "Put", "DeleteRange", "Unlock", "Proclaim", "Resign"):
            self.pair.call(method)
        puts: list[dict[str, Any]] = [{"value": b"1", "ignore_value": True}, {"lease": 1, "ignore_lease": True},
                                      {"value": bytes(3 << 19)}, {"lease": 13, "ignore_value": True}]
        for put in puts:
            self.pair.call("Put", key=b"absent", **put)
            self.pair.call("Txn", success=[{"request_put": dict(put, key=b"absent")}])
        self.pair.call("Txn", compare=[{}])
        self.pair.call("Txn", failure=[{}])
        self.pair.call("LeaseGrant", ID=13, TTL=9_000_000_001)
        for count in (127, 128, 129):
            self.pair.call("Txn", success=[get] * count)
            self.pair.call("Txn", failure=[{"request_txn": {"compare": [{"key": b"a"}] * count}}])

    def step(self) -> None:
        call = self.pair.call
        weights: dict[Callable[[], Any], float] = {
            lambda: call("Range", **self.range()): 25, lambda: call("Put", **self.put()): 25, lambda: call("Txn", **self.txn()): 30,
            lambda: call("DeleteRange", **self.delete()): 3, self.swap: 6, self.lease: 4, self.pages: 2, self.compact: 1,
            self.replay: 1, self.contend: 1, self.invalid: 0.2}
        self.rng.choices(list(weights), list(weights.values()))[0]()


class Differential(unittest.TestCase):
    def test_random_calls(self) -> None:
        with RealEtcd("--unsafe-no-fsync") as real, etcd_cluster() as cluster, contextlib.ExitStack() as stack:
            pair = Pair(real.client, cluster.clients, stack, random.Random(os.environ.get("DIFFERENTIAL_SEED", "1")))
            workload = Workload(pair)
            # Our history begins with the keyspace, as if it had been compacted there.
            pair.call("Put", key=b"a")
            workload.compacted = pair.call("Compact", revision=2).header.revision
            workload.invalid()
            for _ in range(int(os.environ.get("DIFFERENTIAL_CALLS", "1000"))):
                workload.step()
            self.assertGreaterEqual(len(pair.errors), 14, pair.errors)

    def test_large_values(self) -> None:
        """Together, they exceed what one read of a shard can return."""
        with RealEtcd("--unsafe-no-fsync") as real, etcd_cluster(1) as cluster, contextlib.ExitStack() as stack:
            pair = Pair(real.client, cluster.clients, stack, random.Random(0))
            keys = [b"a%d" % number for number in range(12)]
            for key in keys:
                pair.call("Put", key=key, value=key.ljust((3 << 19) - 100))
            pair.call("Txn", success=[{"request_range": {"key": key}} for key in keys])
            pair.call("Range", **EVERYTHING, sort_target="VALUE", sort_order="DESCEND", limit=2)
            pair.call("Put", key=keys[0], ignore_value=True, prev_kv=True)
            self.assertEqual(pair.errors, set())


if __name__ == "__main__":
    unittest.main()
