# SPDX-License-Identifier: Apache-2.0
"""Acquire, Observe, watch cursors and initial rows on raw stubs, with kills, a partition, restores and revoked grants."""
import concurrent.futures
import itertools
import os
import threading
import time
import unittest
from collections.abc import Callable, Iterator
from typing import Any

import grpc

from cluster import Cluster, Node, cli, detail, get, wait
from consumer import Consumer
from secure import SecureCluster
from stubs import pb, restore_id, rpc
from topic_case import TopicCase, emit, put

import lightcone

MS = 1000 << 12  # in a timestamp
KEY = b"lock"


def status_of(call: Callable[[], Any]) -> str:
    try:
        call()
    except grpc.RpcError as error:
        return str(detail(error).status if detail(error) else error.code().name)
    return "OK"


def acquisition(keyspace: str, **fields: Any) -> Any:
    return pb.AcquireRequest(**{"keyspace": keyspace, "key": KEY, "owner": os.urandom(10), "ttl_ms": 600000, "txn_id": os.urandom(16), **fields})


def owners(call: Any) -> Iterator[str]:
    return (owner for owner, _ in itertools.groupby(message.holder.owner for message in call))


class Mirror:
    """Applies the batches of a watch, as a thin client does."""

    def __init__(self, **fields: Any) -> None:
        self.request = pb.WatchRequest(**{"initial": True, "resolved_interval_ms": 200, **fields})
        self.rows: dict[bytes, bytes] = {}
        self.resolved, self.resets = 0, 0
        self.call: Any = None

    def open(self, stub: Any) -> "Mirror":
        self.close()
        self.call = stub.Watch(self.request, timeout=120)
        return self

    def close(self) -> None:
        if self.call is not None:
            self.call.cancel()

    def batch(self) -> list[Any]:
        changes: list[Any] = []
        is_reset = False
        for message in self.call:
            if message.reset:
                changes, is_reset = [], True
            changes += message.changes
            if message.cursor:
                break
        if is_reset:
            self.rows, self.resolved, self.resets = {}, 0, self.resets + 1
        assert all(self.resolved < change.timestamp <= message.resolved for change in changes), (self.resolved, message.resolved)
        for change in changes:
            if change.deleted:
                self.rows.pop(change.key, None)
            else:
                self.rows[change.key] = change.value
        self.resolved, self.request.cursor = message.resolved, message.cursor
        return changes

    def until(self, timestamp: int) -> dict[bytes, bytes]:
        while self.resolved < timestamp:
            self.batch()
        return self.rows


class Case(TopicCase):
    def mirror(self, node: Node | None = None, **fields: Any) -> Mirror:
        mirror = Mirror(**{"keyspace": self.name, **fields})
        self.addCleanup(mirror.close)
        return mirror.open((node or self.node()).data_service)

    def acquire(self, node: Node | None = None, **fields: Any) -> Any:
        return (node or self.node()).data_service.Acquire(acquisition(self.name, **fields), timeout=60)

    def waiter(self, request: Any, node: Node | None = None) -> Any:
        request.wait_ms = 600000
        future = (node or self.node()).data_service.Acquire.future(request, timeout=120)
        self.addCleanup(future.cancel)
        return future

    def observe(self, node: Node | None = None, key: bytes = KEY) -> Any:
        call = (node or self.node()).data_service.Observe(pb.ObserveRequest(keyspace=self.name, key=key), timeout=120)
        self.addCleanup(call.cancel)
        return call

    def release(self, held: Any, key: bytes = KEY) -> int:
        done = self.commit(pb.Mutation(delete={"key": key}), conditions=[pb.Condition(key=key, value_equals=held.value)])
        self.assertEqual(done.result, pb.COMMIT_RESULT_COMMITTED)
        return int(done.timestamp)

    def swap(self, *mutations: Any) -> None:
        self.cluster.create("next", shards=1)
        self.node().data_service.Commit(pb.CommitRequest(keyspace="next", mutations=mutations), timeout=30)
        self.cli("keyspace", "alter", "next", "--name", self.name, "--replace")


class StreamTest(Case):
    def test_a_lock_is_shared_with_the_clients(self) -> None:
        seen = owners(self.observe())
        self.assertEqual(next(seen), "")
        held = self.acquire(owner=b"\xab" * 10, text=b"a b")
        owner = "ab" * 10 + "10cc10cc10cc"
        self.assertEqual((held.value, get(self.node(), self.name, KEY), next(seen)), (f"{owner} a b".encode(),) * 2 + (owner,))
        self.assertEqual(self.cli("elect", self.name, "lock", "--leader").stdout, f"{owner}\ta b\n")
        for wait_ms in (0, 50):
            busy = self.acquire(wait_ms=wait_ms)
            self.assertEqual((busy.token, len(busy.value)), (0, 32))
            self.assertEqual(busy.holder, pb.LockHolder(owner=owner, text=b"a b", expires_at=held.token + 600000 * MS))
        self.assertEqual(self.node().data_service.Acquire(acquisition(self.name, wait_ms=600000), timeout=4).token, 0)
        self.release(held)
        self.assertEqual(next(seen), "")

    def test_waiters_wake_on_release_and_on_expiry(self) -> None:
        for key in (KEY, b"\xff" * 4096):
            held = self.acquire(key=key)
            waiter = self.waiter(acquisition(self.name, key=key, ttl_ms=700))
            call = self.observe(key=key)
            self.assertEqual([next(call).holder.owner.encode() for _ in range(2)], [held.value] * 2)
            self.assertFalse(waiter.done())
            released = self.release(held, key)
            self.assertGreater(waiter.result().token, released)
            self.assertGreaterEqual(self.acquire(key=key, wait_ms=600000, ttl_ms=100).token, waiter.result().token + 700 * MS)
            self.assertIn("", owners(call))

    # Regression: the waiters on the leader's node won nearly every race.
    def test_waiters_on_all_nodes_share_a_busy_lock(self) -> None:
        def compete(node: Node) -> None:
            while len(turns) < 300:
                held = self.acquire(node, wait_ms=5000)
                if held.token:
                    turns.append(node)
                    time.sleep(0.03)
                    self.release(held)
        turns: list[Node] = []
        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            list(pool.map(compete, self.cluster.nodes * 2))
        shares = [turns.count(node) for node in self.cluster.nodes]
        self.assertGreaterEqual(min(shares), 15, shares)

    def test_a_resent_request_has_one_outcome(self) -> None:
        request = acquisition(self.name)
        held = self.waiter(request).result()
        self.assertEqual(self.waiter(request).result().token, held.token)
        late = acquisition(self.name, wait_ms=50)
        self.assertEqual(self.node().data_service.Acquire(late, timeout=30).token, 0)
        self.release(held)
        self.assertEqual(self.waiter(late).result().token, 0)
        successor = self.acquire()
        self.assertEqual(self.waiter(request).result().token, held.token)
        request = acquisition(self.name)
        twins = [self.waiter(request, node) for node in self.cluster.nodes]
        released = self.release(successor)
        tokens = {twin.result().token for twin in twins}
        self.assertEqual((len(tokens), min(tokens) > released), (1, True))

    def test_a_waiter_that_has_gone_takes_nothing(self) -> None:
        held, request = self.acquire(), acquisition(self.name)
        waiter = self.waiter(request, self.cluster.nodes[0])
        call = self.observe(self.cluster.nodes[0])
        for _ in range(2):
            next(call), next(call)
            waiter.cancel()
        self.release(held)
        self.assertEqual(next(itertools.dropwhile(bool, owners(call))), "")
        self.assertNotEqual(self.acquire().token, 0)

    def test_bad_requests_are_refused(self) -> None:
        self.commit(put(b"plain"), put(b"upper", b"A" * 32))
        fields: Any
        for fields in ({"key": b""}, {"key": bytes(4097)}, {"owner": bytes(9)}, {"text": bytes(1025)}, {"ttl_ms": 99}, {"ttl_ms": 86400001},
                       {"txn_id": b""}, {"txn_id": bytes(16)}, {"key": b"plain"}, {"key": b"upper", "wait_ms": 600000}):
            self.assertEqual(status_of(lambda: self.acquire(**fields)), "INVALID_ARGUMENT", fields)
        self.assertEqual(detail(self.waiter(acquisition(self.name, key=b"plain")).exception()).key, b"plain")
        self.assertEqual(status_of(lambda: self.acquire(hlc=2**63 + 2**62)), "CLOCK_AHEAD")
        call = self.observe()
        next(call)
        self.commit(put(KEY))
        self.assertEqual(status_of(lambda: list(call)), "INVALID_ARGUMENT")
        mirror = self.mirror()
        mirror.batch()
        cursor = mirror.request.cursor
        for fields in ({"after": 1}, {"home_state": True}, {"cursor": b"x"}, {"cursor": cursor + b"x"}, {"cursor": cursor[:5] + bytes(8)}):
            self.assertEqual(status_of(self.mirror(**fields).batch), "INVALID_ARGUMENT", fields)
        self.assertEqual(status_of(self.mirror(cursor=cursor[:5] + b"\xff" * 8).batch), "CLOCK_AHEAD")

    def test_initial_rows_and_large_commits_come_in_whole_batches(self) -> None:
        keys = [bytes([letter]) + b"%03d" % number for letter in b"aiq" for number in range(300)]
        first = self.commit(*(put(key, bytes(8000)) for key in keys), put(b"z"), timeout=60).timestamp
        mirror = self.mirror(start=b"a001", end=b"z", old_values=True)
        self.assertEqual([(row.key, row.timestamp, row.HasField("old")) for row in mirror.batch()], [(key, first, False) for key in keys[1:]])
        before = mirror.request.cursor
        for value in (b"1", b"2"):
            last = self.commit(*(put(key, value * 3000) for key in keys), timeout=60).timestamp
        for follower in (mirror, self.mirror(start=b"a001", end=b"z", initial=False, cursor=before, after=1)):
            sizes = []
            while follower.resolved < last:
                sizes.append(len(follower.batch()))
            self.assertEqual([size for size in sizes if size], [len(keys) - 1] * 2)
        self.assertEqual((mirror.resets, self.mirror(start=b"zz").batch()), (1, []))

    def test_a_swap_resets_a_mirror_and_moves_a_waiter(self) -> None:
        self.commit(put(b"old"))
        self.acquire()
        mirror, waiter = self.mirror(), self.waiter(acquisition(self.name))
        mirror.batch()
        cursor = mirror.request.cursor
        self.swap(put(b"new"))
        while mirror.resets == 1:
            mirror.batch()
        self.assertEqual(set(mirror.until(waiter.result().token)), {b"new", KEY})
        self.assertEqual(set(self.mirror(cursor=cursor).until(waiter.result().token)), {b"new", KEY})

    def test_a_waiter_takes_no_lock_in_a_renamed_keyspace(self) -> None:
        node = self.node()

        def rename(old: str, new: str) -> None:
            node.admin.KeyspaceAlter(pb.KeyspaceAlterRequest(keyspace=old, name=new), timeout=30)

        def unlock(keyspace: str) -> None:
            node.data_service.Commit(pb.CommitRequest(keyspace=keyspace, mutations=[pb.Mutation(delete={"key": KEY})]), timeout=30)
        self.cluster.create("successor", shards=1)
        node.data_service.Acquire(acquisition("successor", text=b"rival"), timeout=30)
        for retired, has_successor in (("first", True), ("second", False)):
            self.acquire(node)
            waiter, call = self.waiter(acquisition(self.name), node), self.observe(node)
            next(call), next(call)
            rename(self.name, retired)
            if has_successor:
                rename("successor", self.name)
            unlock(retired)
            if has_successor:
                self.assertIn(b"rival", (message.holder.text for message in call))
                unlock(self.name)
                self.assertEqual(waiter.result().value, get(node, self.name, KEY))
            else:
                self.assertEqual(status_of(waiter.result), "NOT_FOUND")
            self.assertEqual(get(node, retired, KEY), None)

    def test_a_cursor_is_bound_to_its_keyspace(self) -> None:
        self.cluster.create("other", shards=1)
        mirror = self.mirror(keyspace="other")
        mirror.batch()
        self.assertEqual(status_of(self.mirror(initial=False, cursor=mirror.request.cursor).batch), "SNAPSHOT_TOO_OLD")

    def test_a_restore_is_one_batch(self) -> None:
        self.commit(put(b"a", b"old"), put(b"q", b"old"))
        admin = self.node().admin
        self.cluster.create("staging", shards=1)
        ids = {it.name: it.id for it in admin.KeyspaceList(pb.KeyspaceListRequest(), timeout=30).keyspaces}
        mirror = self.mirror(atomic_restores=True)
        mirror.batch()

        def fence(action: str, **fields: Any) -> Any:
            request = pb.KeyspaceFenceRequest(keyspace_id=ids[self.name], restore=restore_id(ids["staging"]), action=f"FENCE_ACTION_{action}",
                                              **fields)
            return admin.KeyspaceFence(request, timeout=30)
        held = fence("FENCE")
        self.commit(put(b"a", b"new"), restore=held.restore, run=held.run)
        late = self.mirror(atomic_restores=True)
        self.assertEqual(status_of(lambda: self.node().data_service.Acquire(acquisition(self.name), timeout=2)), "UNAVAILABLE")
        self.commit(put(b"q", b"new"), restore=held.restore, run=held.run)
        fence("DECIDE", run=held.run)
        reopened = fence("FINISH", run=held.run).reopened
        for follower in (mirror, late):
            while follower.resolved < reopened:
                follower.batch()
                self.assertEqual(follower.rows[b"a"], follower.rows[b"q"])
            self.assertEqual(follower.rows[b"a"], b"new")

    def test_a_cursor_beyond_the_retention_resets(self) -> None:
        self.cli("keyspace", "alter", self.name, "--retention", "10s")
        self.commit(put(b"a"), put(b"b"))
        mirror = self.mirror(end=b"h")
        mirror.batch()
        mirror.close()
        self.commit(pb.Mutation(delete={"key": b"a"}))

        def is_collected() -> bool:
            last = self.commit(put(b"b", b"later")).timestamp
            plain = [self.mirror(node, end=b"h", initial=False, cursor=mirror.request.cursor) for node in self.cluster.nodes]
            return {status_of(lambda: it.until(last)) for it in plain} == {"SNAPSHOT_TOO_OLD"}
        wait(is_collected, 90)
        last = self.commit(put(b"c")).timestamp
        self.assertEqual((mirror.open(self.node().data_service).until(last), mirror.resets), ({b"b": b"later", b"c": b"v"}, 2))


class FaultTest(Case):
    def test_a_frozen_consumer_does_not_dead_letter_a_message(self) -> None:
        self.assertEqual(status_of(Consumer(self, heartbeat_ms=99).take), "INVALID_ARGUMENT")
        self.alter(visibility_ms=400, deliveries_max=2)
        frozen = Consumer(self, heartbeat_ms=100)
        self.commit(emit(b"a", b"healthy"))
        for _ in range(5):  # heartbeats of the node, which outlast the visibility timeout and the backoff
            next(frozen.call)
        self.assertEqual(self.show(dead=True), [])
        self.alter(visibility_ms=600000)

        def beat() -> bool:
            frozen.requests.put(pb.SubscribeRequest())
            return bool(next(frozen.call).effects)
        wait(beat, 60)

    def test_a_mirror_gets_each_change_once_while_nodes_die(self) -> None:
        db, done = self.client(), threading.Event()
        self.commit(put(b"a", b"0"), put(b"q", b"0"))

        def write() -> None:
            for number in itertools.takewhile(lambda _: not done.is_set(), itertools.count(1)):
                db.commit(lightcone.put("a", str(number)), lightcone.put("q", str(number)))
        writer = self.enterContext(concurrent.futures.ThreadPoolExecutor()).submit(write)
        self.addCleanup(done.set)
        mirror = self.mirror()
        numbers: list[int] = []

        def follow(node: Node) -> None:
            mirror.open(node.data_service)
            goal = len(numbers) + 20
            while len(numbers) < goal:
                numbers.extend(int(change.value) for change in mirror.batch() if change.key == b"a")
                self.assertEqual(mirror.rows[b"a"], mirror.rows[b"q"])
        for node in self.cluster.nodes[:2]:
            wait(lambda: status_of(lambda: follow(node)) == "OK", 90)
            node.kill()
            wait(lambda: status_of(lambda: follow(self.node())) == "OK", 90)
            node.start()
            self.cluster.wait_until_whole()
        done.set()
        writer.result()
        self.assertEqual((numbers, mirror.resets), (list(range(numbers[0], numbers[0] + len(numbers))), 1))

    def test_waiters_leave_a_partitioned_or_stopping_node(self) -> None:
        held, request = self.acquire(), acquisition(self.name)
        first, second, third = self.cluster.nodes
        for node, fault in ((first, self.cut_off), (second, Node.stop)):
            waiter, call = self.waiter(request, node), self.observe(node)
            mirror = self.mirror(node)
            next(call), next(call), mirror.batch()
            fault(node)
            late = self.mirror(node)
            for follow in (waiter.result, lambda: list(call), lambda: mirror.until(2**64), late.batch):
                self.assertEqual(status_of(follow), "UNAVAILABLE")
            first.admin.DevBlock(pb.DevBlockRequest(), timeout=30)
            self.cluster.wait_until_whole()
        waiter = self.waiter(request, third)
        released = self.release(held)
        self.assertGreater(waiter.result().token, released)
        second.start()


class SlowReaderTest(unittest.TestCase):
    """The readers have a small window, so that their initial scans stay incomplete."""

    def setUp(self) -> None:
        self.cluster = self.enterContext(Cluster(1, "  memory_mb: 512")).found()
        self.node = self.cluster.nodes[0]
        self.slow = rpc.DataStub(self.enterContext(grpc.insecure_channel(self.node.rpc, [("grpc.http2.bdp_probe", 0)])))
        self.cluster.create("t", 1, replicas=1)
        self.rows = {b"k%02d" % number: bytes(1000000) for number in range(16)}
        for key, value in self.rows.items():
            self.commit("t", put(key, value))

    def commit(self, keyspace: str, mutation: Any) -> int:
        return int(self.node.data_service.Commit(pb.CommitRequest(keyspace=keyspace, mutations=[mutation]), timeout=60).timestamp)

    def test_initial_scans_share_scarce_memory_and_reset_after_a_swap(self) -> None:
        self.cluster.create("next", 1, replicas=1)
        self.commit("next", put(b"new"))
        stalled = [Mirror(keyspace="t").open(self.slow) for _ in range(40)]  # each holds 1 MB or more of 24 MiB
        self.assertEqual({next(it.call).reset for it in stalled}, {True})
        mirror = Mirror(keyspace="t").open(self.node.data_service)
        self.assertEqual(mirror.until(self.commit("t", put(b"z"))), {**self.rows, b"z": b"v"})
        self.node.admin.KeyspaceAlter(pb.KeyspaceAlterRequest(keyspace="next", name="t", replace=True), timeout=30)
        last = self.commit("t", put(b"newer"))
        self.assertEqual([set(it.until(last)) for it in stalled], [{b"new", b"newer"}] * len(stalled))

    def test_an_initial_scan_that_outlasts_the_retention_starts_over(self) -> None:
        cli("keyspace", "alter", "t", "--retention", "10s", address=self.node.rpc)
        mirror = Mirror(keyspace="t").open(self.slow)
        self.assertTrue(next(mirror.call).reset)
        next(message for message in mirror.call if message.changes)
        last = self.commit("t", pb.Mutation(delete={"key": b"k00"}))
        del self.rows[b"k00"]
        for polls in itertools.count(1):
            self.commit("t", put(b"z"))
            if status_of(lambda: self.node.data_service.Read(pb.ReadRequest(keyspace="t", keys=[b"z"], at=last), timeout=30)) == "SNAPSHOT_TOO_OLD":
                break
            time.sleep(0.5)
            if polls % 30 == 0:  # The node ends a stream that stalls for 30 s.
                self.assertFalse(next(mirror.call).cursor)
        self.assertEqual((mirror.until(last) == {**self.rows, b"z": b"v"}, mirror.resets), (True, 1))


class RefusalTest(unittest.TestCase):
    def test_a_lock_needs_ttls(self) -> None:
        with Cluster(1) as cluster:
            node = cluster.found().nodes[0]
            node.admin.KeyspaceCreate(pb.KeyspaceCreateRequest(name="t", replicas=1, everywhere=True), timeout=30)
            name = "t@" + node.admin.NodeList(pb.NodeListRequest(), timeout=30).nodes[0].region
            commit = pb.CommitRequest(keyspace=name, mutations=[put(KEY, b"0" * 32)])
            wait(lambda: status_of(lambda: node.data_service.Commit(commit, timeout=30)) == "OK")
            commit = pb.CommitRequest(keyspace=name, mutations=[pb.Mutation(put_expiring={"key": KEY, "ttl_ms": 100})])
            errors = [call.exception() for call in (node.data_service.Commit.future(commit, timeout=30),
                                                    node.data_service.Acquire.future(acquisition(name, wait_ms=600000), timeout=600))]
            self.assertEqual(detail(errors[0]), detail(errors[1]))

    def test_streams_follow_their_grants(self) -> None:
        cluster = self.enterContext(SecureCluster(1)).found()
        node = cluster.nodes[0]
        for name in ("t", "next"):
            cluster.create(name, 1, replicas=1)
            node.data_service.Acquire(acquisition(name, text=name.encode()), timeout=30)
        node.admin.GrantAdd(pb.GrantAddRequest(user="app", role=pb.ROLE_WRITER, keyspace="t", prefix=b"l"), timeout=30)
        stub = rpc.DataStub(self.enterContext(cluster.channel(cluster.pki.client("app"))))
        wait(lambda: status_of(lambda: stub.Acquire(acquisition("t"), timeout=30)) == "OK")
        self.assertEqual(status_of(lambda: stub.Acquire(acquisition("t", key=b"other"), timeout=30)), "PERMISSION_DENIED")
        waiter = stub.Acquire.future(acquisition("t", wait_ms=600000), timeout=120)
        call = stub.Observe(pb.ObserveRequest(keyspace="t", key=KEY), timeout=120)
        mirror = Mirror(keyspace="t", start=b"l", end=b"m").open(stub)
        mirror.batch()
        self.assertEqual(next(call).holder.text, b"t")
        node.admin.KeyspaceAlter(pb.KeyspaceAlterRequest(keyspace="next", name="t", replace=True), timeout=30)
        self.assertIn(b"next", (message.holder.text for message in call))
        while mirror.resets == 1:
            mirror.batch()
        self.assertEqual(mirror.rows[KEY][33:], b"next")
        node.admin.GrantRemove(pb.GrantRemoveRequest(user="app"), timeout=30)
        self.assertEqual([status_of(it) for it in (waiter.result, lambda: list(call), lambda: mirror.until(2**64))], ["PERMISSION_DENIED"] * 3)


if __name__ == "__main__":
    unittest.main()
