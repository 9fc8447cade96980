# SPDX-License-Identifier: Apache-2.0
"""Native clients on a record keyspace: plain values, hidden reserved keys, size limits and raw requests."""
import contextlib
import functools
import itertools
import os
import unittest
from collections.abc import Callable
from typing import Any

import grpc

from cluster import Cluster, cli, detail, wait
from secure import SecureCluster
from stubs import pb, rpc
from transaction import Failed, Transaction

NAMES = (f"t{number}" for number in itertools.count())
RESERVED = b"\xff\xffz"
LAST = b"\xff" * 8
VALUE_SIZE_MAX = 3 << 19


def put(key: bytes, value: bytes = b"v") -> Any:
    return pb.Mutation(put=pb.Put(key=key, value=value))


def assign(key: bytes, value: bytes) -> Any:
    return pb.Mutation(assign=pb.Assign(key=key, type=pb.MERGE_TYPE_RECORD, value=value))


def delete_range(start: bytes, end: bytes) -> Any:
    return pb.Mutation(delete_range=pb.DeleteRange(start=start, end=end))


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def record(create_revision: int, version: int, lease: int, value: bytes) -> bytes:
    return varint(create_revision) + varint(version) + varint(lease) + value


def revision(timestamp: int) -> int:
    return (timestamp - (1767225600000000 << 12)) >> 9


def error_of(call: Callable[[], Any]) -> Any:
    try:
        call()
    except grpc.RpcError as error:
        return detail(error)
    except Failed as failed:
        return failed.error
    return pb.ErrorDetail(status="OK")


class RecordCase(unittest.TestCase):
    """Gives each test a keyspace of two shards that holds one reserved key."""

    cluster: Cluster

    def setUp(self) -> None:
        self.node = self.cluster.nodes[0]
        self.data = self.node.data_service
        self.name = next(NAMES)
        self.cluster.create(self.name, 2, replicas=len(self.cluster.nodes), splits=[b"m"], etcd=True)
        self.start = self.commit(assign(RESERVED, record(1, 1, 0, b"hidden")), raw=True).timestamp

    def commit(self, *mutations: Any, **fields: Any) -> Any:
        return self.data.Commit(pb.CommitRequest(keyspace=self.name, mutations=mutations, txn_id=os.urandom(16), **fields), timeout=30)

    def get(self, key: bytes, **fields: Any) -> Any:
        return self.data.Read(pb.ReadRequest(keyspace=self.name, keys=[key], **fields), timeout=30).rows[0]

    def scan(self, **fields: Any) -> list[tuple[bytes, bytes]]:
        return [(row.key, row.value) for page in self.data.Scan(pb.ScanRequest(keyspace=self.name, **fields), timeout=30) for row in page.rows]

    def changes(self, count: int, **fields: Any) -> list[Any]:
        stream = self.data.Watch(pb.WatchRequest(keyspace=self.name, **fields), timeout=30)
        self.addCleanup(stream.cancel)
        return list(itertools.islice((change for message in stream for change in message.changes), count))

    def begin(self) -> Transaction:
        return self.enterContext(contextlib.closing(Transaction(self.data, 60, self.name)))

    def assert_refused(self, text: str, call: Callable[[], Any]) -> None:
        error = error_of(call)
        self.assertEqual(error.status, "INVALID_ARGUMENT", error)
        self.assertIn(text, error.message)


class NativeTest(RecordCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(Cluster(3)).found()

    def test_clients_see_plain_values(self) -> None:
        created = self.commit(put(b"a", b"first"), put(b"x", b"")).timestamp
        for result in (pb.COMMIT_RESULT_COMMITTED, pb.COMMIT_RESULT_CONDITION_FAILED):
            self.assertEqual(self.commit(put(b"a", b"second"), conditions=[pb.Condition(key=b"a", value_equals=b"first")]).result, result)
        txn = self.begin()
        self.assertEqual(txn.get(b"a", b"b"), [b"second", None])
        txn.put(b"a", b"third")
        self.assertEqual([row.value for row in txn.scan().scanned], [b"third", b""])
        changed = txn.commit().timestamp
        self.assertEqual(self.get(b"a"), pb.ReadRow(found=True, value=b"third", version=changed))
        self.assertEqual(self.scan(keys_only=True), [(b"a", b""), (b"x", b"")])
        self.assertEqual([(it.old.value, it.value, it.type) for it in self.changes(2, after=created, old_values=True, types=True)],
                         [(b"first", b"second", 0), (b"second", b"third", 0)])
        self.assertIn("second", cli("history", self.name, "a", address=self.node.rpc).stdout)
        self.assertEqual(self.get(b"a", raw=True).value, record(revision(created), 3, 0, b"third"))

    def test_ranges_exclude_reserved_keys(self) -> None:
        self.commit(put(b"\xff\xfe"))
        for end in (b"", LAST):
            self.assertEqual(self.scan(end=end), [(b"\xff\xfe", b"v")])
            self.assertEqual(self.scan(end=end, reverse=True, limit=1), [(b"\xff\xfe", b"v")])
            self.assertEqual(self.data.Count(pb.CountRequest(keyspace=self.name, end=end), timeout=30).count, 1)
            self.assertEqual(self.changes(1, end=end, after=self.start - 1)[0].key, b"\xff\xfe")
        txn = self.begin()
        txn.write(delete_range(b"a", LAST))
        txn.commit()
        snapshot = self.commit(delete_range(b"a", LAST)).timestamp
        self.assertEqual(self.scan(raw=True), [(RESERVED, record(1, 1, 0, b"hidden"))])
        self.commit(put(RESERVED), raw=True)
        self.commit(put(b"a"), reads=[pb.ReadSpan(start=b"a", end=LAST)], snapshot=snapshot)

    def test_reserved_keys_are_refused(self) -> None:
        calls: list[Callable[[], Any]] = [
            lambda: self.get(RESERVED), lambda: self.scan(start=RESERVED), lambda: self.changes(1, start=RESERVED),
            lambda: self.commit(put(b"\xff\xff")), lambda: self.commit(delete_range(RESERVED, LAST)),
            lambda: self.commit(put(b"a"), conditions=[pb.Condition(key=RESERVED, exists=True)]),
            lambda: self.commit(put(b"a"), reads=[pb.ReadSpan(start=RESERVED)], snapshot=self.start),
            lambda: self.node.admin.KeyHistory(pb.KeyHistoryRequest(keyspace=self.name, key=RESERVED), timeout=30),
            lambda: self.begin().get(RESERVED), lambda: self.begin().scan(RESERVED), lambda: self.begin().put(RESERVED, b"")]
        for call in calls:
            self.assert_refused("reserved", call)

    def test_other_kinds_of_values_are_refused(self) -> None:
        for mutation in (pb.Mutation(put_expiring=pb.PutExpiring(key=b"a", ttl_ms=1000)), pb.Mutation(increment=pb.Increment(key=b"a", amount=1))):
            self.assert_refused("another keyspace", functools.partial(self.commit, mutation))
            self.assert_refused("another keyspace", functools.partial(self.commit, mutation, put(b"a"), in_order=True))
            self.assert_refused("another keyspace", functools.partial(self.begin().write, mutation))
        self.assertIn("TTLs or locks", cli("lock", self.name, "a", "--", "true", address=self.node.rpc, check=False).stderr)
        self.assertEqual(self.scan(), [])

    def test_raw_requests_keep_whole_records(self) -> None:
        whole = record(5, 9, 2**64 - 1, b"old")
        self.commit(put(b"a"), assign(b"a", whole), assign(b"x", whole), raw=True, in_order=True)
        self.assertEqual(self.scan(end=b"z", raw=True), [(b"a", whole), (b"x", whole)])
        read = pb.BatchItem(read=pb.ReadRequest(keyspace=self.name, keys=[b"a", b"b"], raw=True))
        rows = list(self.data.Batch(iter([pb.BatchRequest(items=[read])]), timeout=30))[0].replies[0].read.rows
        self.assertEqual([(row.type, row.value) for row in rows], [(pb.MERGE_TYPE_RECORD, whole), (0, b"")])
        change = self.changes(1, after=self.commit(put(b"a", b"new")).timestamp - 1, raw=True, old_values=True)[0]
        self.assertEqual((change.type, change.old.value, change.value), (pb.MERGE_TYPE_RECORD, whole, record(5, 10, 0, b"new")))
        self.assert_refused("only a raw commit", lambda: self.commit(assign(b"a", whole)))
        self.assert_refused("only a raw commit", lambda: self.begin().write(assign(b"a", whole)))
        for malformed in (b"", b"\x01\x01", record(0, 1, 0, b""), record(2**63, 1, 0, b"")):
            self.assert_refused("not a record", functools.partial(self.commit, assign(b"a", malformed), raw=True))

    def test_the_largest_values_fit_every_message(self) -> None:
        # This channel has gRPC's default limit of 4 MiB.
        self.data = rpc.DataStub(self.enterContext(grpc.insecure_channel(self.node.rpc)))
        large, key = os.urandom(VALUE_SIZE_MAX), b"b" * 4096
        after = self.commit(put(key, large), put(b"c", large), put(b"x", large)).timestamp
        self.commit(put(b"a", large[:(1 << 20) - 200]), put(key, large), conditions=[pb.Condition(key=b"x", value_equals=large)])
        change = self.changes(2, after=after, old_values=True)[1]
        self.assertTrue(change.value == change.old.value == self.get(key).value == large)
        self.assertEqual(len(self.scan(raw=True)), 5)
        self.assertEqual(len(self.changes(4, initial=True)), 4)
        txn = self.begin()
        txn.put(b"d", large)
        self.assertTrue(txn.scan().more)
        txn.commit()
        self.commit(assign(b"a", record(2**62, 2**62, 2**63, large)), raw=True)
        self.assert_refused(f"at most {VALUE_SIZE_MAX}", lambda: self.commit(put(b"a", large + b"!")))

    def test_other_keyspaces_are_unchanged(self) -> None:
        self.name = next(NAMES)
        self.cluster.create(self.name, 1, strict=True)
        self.commit(put(RESERVED))
        self.assertEqual(self.scan() + self.scan(raw=True), [(RESERVED, b"v")] * 2)
        self.assert_refused("at most 1048576", lambda: self.commit(put(b"a", bytes(VALUE_SIZE_MAX))))
        self.assert_refused("record keyspace", lambda: self.commit(assign(b"a", record(1, 1, 0, b"")), raw=True))


class GrantTest(RecordCase):
    cluster: SecureCluster

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(SecureCluster(1)).found()

    def test_a_prefix_grant_does_not_reach_reserved_keys(self) -> None:
        self.node.admin.GrantAdd(pb.GrantAddRequest(user="app", role=pb.ROLE_WRITER, keyspace=self.name, prefix=b"\xff"), timeout=30)
        self.data = rpc.DataStub(self.enterContext(self.cluster.channel(self.cluster.pki.client("app"))))
        wait(lambda: error_of(lambda: self.commit(put(b"\xffa"))).status == "OK")
        self.assertEqual(self.scan(start=b"\xff"), [(b"\xffa", b"v")])
        calls: list[Callable[[], Any]] = [lambda: self.get(RESERVED, raw=True), lambda: self.scan(start=b"\xff", raw=True),
                                          lambda: self.changes(1, start=b"\xff", raw=True), lambda: self.commit(put(b"\xffa"), raw=True)]
        self.assertEqual([error_of(call).status for call in calls], ["PERMISSION_DENIED"] * len(calls))
