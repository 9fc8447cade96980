#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Every way to write records its user, natively and on both etcd ports. Watches run at two nodes, so some are remote."""
import os
import re
import unittest
from typing import Any

import grpc

from cluster import detail, pb, put_request, rpc
from etcd_client import DEADLINE, Client
from etcd_servers import SecureEtcdCluster
from json_client import JsonClient, b64
from secure import credentials
from transaction import Failed, Transaction

Writers = list[tuple[str, str]]


def put(key: bytes, value: bytes = b"v") -> Any:
    return pb.Mutation(put=pb.Put(key=key, value=value))


def request(keyspace: str, *mutations: Any, **more: Any) -> Any:
    return pb.CommitRequest(keyspace=keyspace, txn_id=os.urandom(16), mutations=mutations, **more)


def take(stream: Any, count: int) -> list[tuple[bytes, Writers]]:
    """Returns the next changes, by key and then by time, and ends the watch."""
    changes: list[Any] = []
    while len(changes) < count:
        changes += next(stream).changes
    stream.cancel()
    return [(change.key, [(writer.user, writer.note) for writer in change.writers]) for change in sorted(changes, key=lambda it: it.key)]


class WritersTest(unittest.TestCase):
    cluster: SecureEtcdCluster
    ann: Any

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = SecureEtcdCluster(3)
        cls.enterClassContext(cls.cluster).serve([b"m"])
        cls.cluster.lightcone("grant", "add", "ann", "admin")
        cls.ann = rpc.DataStub(cls.enterClassContext(cls.cluster.channel(cls.cluster.pki.client("ann"))))

    def create(self, name: str, provenance: bool = True) -> None:
        self.cluster.create(name, shards=0, replicas=1, splits=[b"m"], options=pb.KeyspaceOptions(provenance=provenance))

    def watch(self, keyspace: str, node: int = 0, writers: bool = True, **more: Any) -> Any:
        asked = pb.WatchRequest(keyspace=keyspace, writers=writers, resolved_interval_ms=200, **more)
        return self.cluster.nodes[node].data_service.Watch(asked, timeout=DEADLINE)

    def test_native_calls(self) -> None:
        self.create("books")
        live = self.watch("books", expirations=True, old_values=True)
        start = next(live).resolved
        first = request("books", put(b"a"), put(b"z"), note="é" * 64)
        self.ann.Commit(first)
        first.note = "a retry"
        self.cluster.nodes[1].data_service.Commit(first)
        nested = pb.BatchTransact(id=1, requests=[pb.TransactRequest(begin=pb.TransactBegin(keyspace="books")),
                                                  pb.TransactRequest(write=pb.TransactWrite(mutations=[put(b"d")])),
                                                  pb.TransactRequest(commit=pb.TransactCommit(note="nested"))])
        items = [pb.BatchItem(tag=1, commit=request("books", put(b"b"), put(b"b"), in_order=True, note="batch")),
                 pb.BatchItem(tag=2, commit=request("books", put(b"c"))), pb.BatchItem(tag=3, transact=nested)]
        list(self.ann.Batch(iter([pb.BatchRequest(items=items)])))
        txn = Transaction(self.ann, keyspace="books")
        self.addCleanup(txn.close)
        txn.get(b"a")
        txn.write(pb.Mutation(delete_range=pb.DeleteRange(start=b"e", end=b"zz")))
        txn.ask(commit=pb.TransactCommit(note="range"))
        self.ann.Acquire(pb.AcquireRequest(keyspace="books", key=b"lock", owner=bytes(10), ttl_ms=100, txn_id=os.urandom(16)))
        notes = [(b"a", "é" * 64), (b"b", "batch"), (b"c", ""), (b"d", "nested"), (b"lock", ""), (b"lock", None), (b"z", "é" * 64), (b"z", "range")]
        expected = [(key, [] if note is None else [("ann", note)]) for key, note in notes]
        self.assertEqual(take(live, 8), expected)
        for node in (0, 1):
            self.assertEqual(take(self.watch("books", node, after=start, expirations=True), 8), expected)
            self.assertEqual(take(self.watch("books", node, initial=True), 4), expected[:4])
        self.assertEqual(take(self.watch("books", writers=False, after=start, end=b"b"), 1), [(b"a", [])])

    def test_a_note_is_kept_without_provenance(self) -> None:
        self.create("plain", provenance=False)
        for key, note in ((b"a", "why"), (b"b", "")):
            self.ann.Commit(request("plain", put(key), note=note))
            self.ann.Acquire(pb.AcquireRequest(keyspace="plain", key=key * 2, owner=bytes(10), ttl_ms=600000, txn_id=os.urandom(16), note=note))
        self.assertEqual([writers for _, writers in take(self.watch("plain", initial=True), 4)], [[("ann", "why")]] * 2 + [[]] * 2)

    def test_bad_notes(self) -> None:
        commit = self.cluster.nodes[0].channel.unary_unary("/lightcone.v1.Data/Commit")
        for note, text in (("x" * 129, "the limit is 128"), ("a\0b", "NUL"), ("é", "UTF-8")):
            with self.assertRaises(grpc.RpcError) as caught:
                commit(put_request("etcd", b"k", b"v", note=note).SerializeToString().replace("é".encode(), b"\xc3("))
            self.assertEqual((detail(caught.exception).status, detail(caught.exception).field), ("INVALID_ARGUMENT", "note"))
            self.assertIn(text, caught.exception.details())
        txn = Transaction(self.ann, keyspace="etcd")
        self.addCleanup(txn.close)
        self.assertRaisesRegex(Failed, "the limit is 128", txn.ask, commit=pb.TransactCommit(note="x" * 129))
        lock = pb.AcquireRequest(keyspace="etcd", key=b"k", owner=bytes(10), ttl_ms=100, txn_id=os.urandom(16), note="x" * 129)
        self.assertRaisesRegex(grpc.RpcError, "the limit is 128", self.ann.Acquire, lock)

    def test_the_largest_commit(self) -> None:
        self.create("large")
        # The header takes 19 bytes, and each put 10 besides its value.
        puts = [put(bytes([key]), bytes((1 << 20) - 10)) for key in range(15)]
        self.ann.Commit(request("large", *puts, put(b"a", bytes((1 << 20) - 29)), note="x" * 128))
        self.assertEqual(take(self.watch("large", initial=True, start=b"a"), 1), [(b"a", [("ann", "x" * 128)])])
        self.assertRaisesRegex(grpc.RpcError, "16777217 bytes", self.ann.Commit, request("large", *puts, put(b"a", bytes((1 << 20) - 28))))

    def test_restored_rows_belong_to_the_restorer(self) -> None:
        self.create("saved")
        folder = str(self.cluster.path / "backup")
        self.ann.Commit(request("saved", put(b"a"), put(b"z")))
        self.cluster.lightcone("backup", "create", "saved", "--to", folder)
        self.cluster.lightcone("backup", "restore", folder, "--into", "copy")
        self.assertEqual(take(self.watch("copy", initial=True), 2), [(b"a", [("root", "")]), (b"z", [("root", "")])])
        self.ann.Commit(request("saved", put(b"a", b"mistake")))
        self.cluster.lightcone("backup", "restore", folder, "--into", "saved", "--replace")
        self.assertEqual(take(self.watch("saved", initial=True), 2), [(b"a", [("root", "")]), (b"z", [("ann", "")])])

    def test_etcd_ports(self) -> None:
        self.cluster.lightcone("grant", "add", "bob", "writer", "etcd")
        client = self.enterContext(Client(self.cluster.endpoints[0], credentials(self.cluster.pki.client("ann"))))
        http = self.enterContext(JsonClient(self.cluster.http_endpoints[1], self.cluster.pki.anonymous()))
        http.headers = {"Authorization": re.findall(r"lc_\w+", self.cluster.lightcone("token", "create", "bob").stdout)[0]}
        live = self.watch("etcd")
        next(live)
        client.Put(key=b"a")
        self.cluster.lightcone("keyspace", "alter", "etcd", "--provenance", "on")
        http.call("kv/put", key=b64(b"a"))
        client.DeleteRange(key=b"a", range_end=b"z")
        client.Put(key=b"expired", lease=client.LeaseGrant(TTL=2).ID)
        client.Lock(name=b"lock", lease=client.LeaseGrant(ID=7, TTL=600).ID)
        http.call("lease/revoke", ID="7")
        ann, bob = [("ann", "")], [("bob", "")]
        self.assertEqual(take(live, 7), [(b"a", []), (b"a", bob), (b"a", ann), (b"expired", ann), (b"expired", []),
                                         (b"lock/7", ann), (b"lock/7", bob)])


if __name__ == "__main__":
    unittest.main()
