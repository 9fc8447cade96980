# SPDX-License-Identifier: Apache-2.0
"""What the node does for its clients, on raw stubs: cursors, narrowed scans, retry tokens, settling, ordered commits and warnings."""
import contextlib
import itertools
import json
import os
import unittest
from collections.abc import Callable, Iterable
from typing import Any

import grpc

from cluster import Cluster, cli, detail, get, put, wait
from secure import SecureCluster
from stubs import generated_id, pb, rpc
from transaction import Failed, Transaction

KEYS = [bytes([letter]) for letter in b"abchijpqr"]
NAMES = (f"t{number}" for number in itertools.count())


def write(key: bytes, value: bytes = b"v") -> Any:
    return pb.Mutation(put=pb.Put(key=key, value=value))


def delete(key: bytes) -> Any:
    return pb.Mutation(delete=pb.Delete(key=key))


def add(key: bytes, amount: int = 1, **fields: Any) -> Any:
    return pb.Mutation(increment=pb.Increment(key=key, amount=amount, **fields))


def keys_of(pages: Iterable[Any]) -> list[bytes]:
    return [row.key for page in pages for row in page.rows]


class NodeCase(unittest.TestCase):
    """Gives each test a keyspace with KEYS in three shards."""

    cluster: Cluster

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(Cluster(1)).found()

    def setUp(self) -> None:
        self.node = self.cluster.nodes[0]
        self.data = self.node.data_service
        self.name = self.create()
        self.commit(*map(write, KEYS))

    def create(self, **fields: Any) -> str:
        name = next(NAMES)
        self.cluster.create(name, 3, replicas=1, splits=[b"h", b"p"], **fields)
        return name

    def request(self, *mutations: Any, **fields: Any) -> Any:
        return pb.CommitRequest(**{"keyspace": self.name, "mutations": mutations, "txn_id": os.urandom(16), **fields})

    def commit(self, *mutations: Any, **fields: Any) -> Any:
        return self.data.Commit(self.request(*mutations, **fields), timeout=30)

    def batch(self, request: Any) -> Any:
        return list(self.data.Batch(iter([pb.BatchRequest(items=[pb.BatchItem(commit=request)])]), timeout=30))[0].replies[0]

    def scan(self, **fields: Any) -> list[Any]:
        return list(self.data.Scan(pb.ScanRequest(**{"keyspace": self.name, "one_snapshot": True, "page_rows": 2, **fields}), timeout=30))

    def begin(self, stub: Any = None, **fields: Any) -> Transaction:
        return self.enterContext(contextlib.closing(Transaction(stub or self.data, 60, self.name, **fields)))

    def error(self, call: Callable[[], Any]) -> Any:
        try:
            call()
        except grpc.RpcError as error:
            return detail(error)
        except Failed as failed:
            return failed.error
        return pb.ErrorDetail(status="OK")

    def assert_invalid(self, field: str, call: Callable[[], Any]) -> None:
        error = self.error(call)
        self.assertEqual((error.status, error.field, error.action), ("INVALID_ARGUMENT", field, pb.ACTION_GIVE_UP))

    def lock(self, txn: Transaction, *keys: bytes) -> Any:
        return txn.ask(get=pb.TransactGet(keys=keys, for_update=True))

    def is_locked(self, key: bytes) -> bool:
        """A younger transaction that holds a lock is aborted instead of waiting."""
        probe = self.begin()
        self.lock(probe, os.urandom(8))
        status = self.error(lambda: self.lock(probe, key)).status
        probe.close()
        return bool(status == "ABORTED_RETRY")

    def conflict(self, txn: Transaction, key: bytes, written: bytes) -> dict[str, bytes]:
        """Makes the attempt fail on `key`, and returns the fields that begin the next."""
        txn.get(key)
        txn.put(written, b"mine")
        put(self.node, self.name, key, b"theirs")
        error = self.error(txn.commit)
        self.assertEqual((error.status, error.key, error.action), ("ABORTED_RETRY", key, pb.ACTION_RUN_AGAIN))
        return {"txn_id": txn.txn_id, "retry": error.retry}


class CursorTest(NodeCase):
    def test_every_cursor_resumes_at_the_same_snapshot(self) -> None:
        options: list[dict[str, Any]] = [{}, {"reverse": True}, {"limit": 4}, {"limit": 5, "reverse": True}, {"start": b"b", "end": b"q"},
                                         {"partial": True}, {"partial": True, "reverse": True, "one_snapshot": False}]
        scans = [(fields, self.scan(**fields)) for fields in options]
        self.commit(write(b"bb"), write(b"ii"), write(b"pp"), delete(b"i"))
        for fields, pages in scans:
            self.assertEqual([bool(page.cursor) for page in pages], [page.more for page in pages])
            for index, page in enumerate(pages):
                if page.more:
                    rest = self.scan(cursor=page.cursor, **fields)
                    self.assertEqual(keys_of(rest), keys_of(pages[index + 1:]), fields)
                    after_last, = self.scan(cursor=rest[-1].cursor, **fields)
                    self.assertEqual((keys_of([after_last]), after_last.more, bool(after_last.cursor)), ([], False, True))
        self.assertFalse(any(page.cursor for page in self.scan(one_snapshot=False, snapshot_per_page=True)))

    def test_a_cursor_fits_only_its_scan(self) -> None:
        cursor = self.scan()[0].cursor
        others: list[dict[str, Any]] = [{"start": b"a"}, {"end": b"z"}, {"reverse": True}, {"limit": 9}, {"partial": True}, {"at": 1 << 62}]
        for fields in others:
            self.assert_invalid("cursor", lambda: self.scan(cursor=cursor, **fields))
        for damaged in (b"x", cursor[:-1], cursor + b"\0", cursor[:9] + bytes([cursor[9] ^ 1]) + cursor[10:]):
            self.assert_invalid("cursor", lambda: self.scan(cursor=damaged))
        cli("keyspace", "delete", self.name, address=self.node.rpc)
        self.cluster.create(self.name, 1, replicas=1)
        error = self.error(lambda: self.scan(cursor=cursor))
        self.assertEqual((error.status, error.field), ("FAILED_PRECONDITION", "cursor"))

    def test_text_keys_split_as_the_cli_does(self) -> None:
        by_cli = json.loads(cli("--format", "json", "keyspace", "create", "cli", "--shards", "8", address=self.node.rpc).stdout)
        self.cluster.create("text", 8, replicas=1, text_keys=True)
        self.assertEqual([shard.start[4:].decode() for shard in self.cluster.shards("text", self.node)][1:], [it["key"] for it in by_cli["splits"]])
        self.cluster.create("single", 0, replicas=1, text_keys=True)
        self.assertEqual(self.error(lambda: self.cluster.create("many", 4097, replicas=1, text_keys=True)).status, "INVALID_ARGUMENT")


class TransactTest(NodeCase):
    def finish(self, txn: Transaction, *used: tuple[int, int]) -> Any:
        txn.put(b"z", b"v")
        return txn.ask(commit=pb.TransactCommit(used=[pb.ScanUse(scan=scan, rows=rows) for scan, rows in used]))

    def test_only_used_rows_conflict(self) -> None:
        for reverse, rows, changed, status in [(False, 4, b"c", "ABORTED_RETRY"), (False, 4, b"h", "OK"), (False, 0, b"a", "OK"),
                                               (True, 4, b"j", "ABORTED_RETRY"), (True, 4, b"i", "OK"), (False, 0, b"q", "ABORTED_RETRY")]:
            txn = self.begin()
            txn.put(b"bb", b"own")
            txn.scan(end=b"y", reverse=reverse)
            txn.get(b"q")
            put(self.node, self.name, changed, b"v")
            self.assertEqual(self.error(lambda: self.finish(txn, (0, rows))).status, status, (reverse, rows, changed))
        txn = self.begin()
        txn.scan()
        self.assert_invalid("commit.used[1].scan", lambda: self.finish(txn, (0, 1), (1, 1)))

    def test_a_retry_locks_the_contended_key_before_its_first_read(self) -> None:
        first = self.begin()
        second = self.begin(**self.conflict(first, b"i", b"i"))
        self.assertEqual(second.begin, first.begin)
        second.scan(b"a", b"b")
        self.assertEqual((self.is_locked(b"i"), self.is_locked(b"j")), (True, False))
        self.assertEqual(second.get(b"i"), [b"theirs"])
        second.put(b"i", b"mine")
        self.assertEqual(second.commit().result, pb.COMMIT_RESULT_COMMITTED)

    def test_automatic_locks_leave_the_limit_to_the_application(self) -> None:
        second = self.begin(**self.conflict(self.begin(), b"i", b"i"))
        self.assertEqual(self.error(lambda: self.lock(second, *(b"k%d" % number for number in range(100)))).status, "OK")
        self.assert_invalid("get.for_update", lambda: self.lock(second, b"one more"))

    def test_a_token_is_checked(self) -> None:
        fields = self.conflict(self.begin(), b"i", b"i")
        for token in (b"x", fields["retry"][:-1], b"x" + fields["retry"], bytes(1 << 20)):
            self.assert_invalid("begin.retry", lambda: self.begin(txn_id=fields["txn_id"], retry=token))
        self.assert_invalid("begin.txn_id", lambda: self.begin(retry=fields["retry"]))


class GrantTest(NodeCase):
    cluster: SecureCluster

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(SecureCluster(1)).found()

    def test_a_token_locks_only_what_its_bearer_may_write(self) -> None:
        for role, prefix in ((pb.ROLE_READER, b""), (pb.ROLE_WRITER, b"a")):
            self.node.admin.GrantAdd(pb.GrantAddRequest(user="app", role=role, keyspace=self.name, prefix=prefix), timeout=30)
        stub = rpc.DataStub(self.enterContext(self.cluster.channel(self.cluster.pki.client("app"))))
        wait(lambda: self.error(lambda: self.begin(stub).put(b"a", b"v")).status == "OK")
        fields = self.conflict(self.begin(**self.conflict(self.begin(), b"a", b"a")), b"i", b"i")
        txn = self.begin(stub, **fields)
        txn.get(b"q")
        self.assertEqual((self.is_locked(b"a"), self.is_locked(b"i")), (True, False))


class CommitTest(NodeCase):
    def settle(self, request: Any) -> Any:
        settling = pb.CommitRequest(settle=True)
        settling.MergeFrom(request)
        return self.data.Commit(settling, timeout=30)

    def test_settle_returns_the_whole_outcome(self) -> None:
        absent = [pb.Condition(key=b"new", absent=True), pb.Condition(key=b"q", absent=True)]
        for request in (self.request(add(b"n", 5, returns_value=True)), self.request(write(b"a"), add(b"x", 7, returns_value=True)),
                        self.request(write(b"a"), conditions=absent), self.request(write(b"a"), add(b"y", -1, min=pb.MergeBound())),
                        self.request(conditions=absent)):
            first, again = self.data.Commit(request, timeout=30), self.settle(request)
            request.settle = True
            responses = [first, again, self.batch(request).commit]
            for response in responses:
                response.ClearField("header")
            self.assertEqual(responses[1:], [first, first])
        self.assertEqual((get(self.node, self.name, b"n"), get(self.node, self.name, b"x")), (b"5", b"7"))
        rejected = self.request(add(b"a"))
        self.assertEqual([self.error(lambda: call(rejected)).status for call in (self.data.Commit, self.settle)], ["FAILED_PRECONDITION"] * 2)

    def test_settle_recognizes_a_change_of_stock(self) -> None:
        self.node.admin.KeyspaceCreate(pb.KeyspaceCreateRequest(name="shop", replicas=1, splits=[b"h"], everywhere=True), timeout=30)
        self.name = "shop@" + self.node.admin.NodeList(pb.NodeListRequest(), timeout=30).nodes[0].region
        wait(lambda: self.error(lambda: self.commit(write(b"a"))).status == "OK")
        for amount, others, result in ((5, [], pb.COMMIT_RESULT_COMMITTED), (-3, [delete(b"a")], pb.COMMIT_RESULT_COMMITTED),
                                       (-3, [], pb.COMMIT_RESULT_CONDITION_FAILED)):
            request = self.request(add(b"seats", amount, min=pb.MergeBound()), *others)
            first, again = self.data.Commit(request, timeout=30), self.settle(request)
            self.assertEqual((again.result, again.timestamp), (result, first.timestamp))
            request.mutations[0].increment.amount += 1
            self.assert_invalid("", lambda: self.settle(request))

    def test_settle_aborts_what_has_not_arrived(self) -> None:
        request = self.request(write(b"new"), write(b"z"))
        self.assertEqual([self.settle(request).result for _ in range(2)], [pb.COMMIT_RESULT_ABORTED] * 2)
        self.assertEqual(self.error(lambda: self.data.Commit(request, timeout=30)).action, pb.ACTION_NEW_ID)
        self.assertEqual(keys_of(self.scan()), KEYS)
        self.assert_invalid("txn_id", lambda: self.commit(write(b"a"), txn_id=b"", settle=True))

    def test_settle_rejects_the_id_of_another_request(self) -> None:
        other = self.commit(write(b"a"))
        self.assert_invalid("", lambda: self.commit(write(b"b"), txn_id=other.txn_id, settle=True))

    def test_txn_status_settles_by_any_key(self) -> None:
        def status(request: Any, key: bytes) -> tuple[int, int, int]:
            found = self.data.TxnStatus(pb.TxnStatusRequest(keyspace=self.name, txn_id=request.txn_id, key=key, settle=True), timeout=30)
            return found.result, found.timestamp, found.failed_condition

        for key, holds, is_supplied in itertools.product((b"a", b"i", b"q"), (True, False), (True, False)):
            conditions = [pb.Condition(key=b"a", exists=True), pb.Condition(key=b"q", value_equals=b"v" if holds else b"other")]
            request = self.request(write(b"i"), write(b"a"), conditions=conditions, txn_id=os.urandom(16) if is_supplied else generated_id())
            response = self.data.Commit(request, timeout=30)
            self.assertEqual(status(request, key), (response.result, response.timestamp, response.failed_condition))
            late = self.request(write(b"i", b"late"), write(b"a"), conditions=conditions)
            self.assertEqual(status(late, key)[0], pb.COMMIT_RESULT_ABORTED)
            self.error(lambda: self.data.Commit(late, timeout=30))
            self.assertEqual(get(self.node, self.name, b"i"), b"v")

    def test_in_order_applies_the_net_effect_once(self) -> None:
        mutations = [delete(b"q"), write(b"q", b"new"), write(b"bb"), pb.Mutation(delete_range=pb.DeleteRange(start=b"b", end=b"q")),
                     write(b"i", b"1"), write(b"i", b"2"), add(b"j", 2), add(b"j", 3, returns_value=True)]
        self.assertEqual(self.error(lambda: self.commit(*mutations)).status, "INVALID_ARGUMENT")
        request = self.request(*mutations, in_order=True)
        first, again = self.data.Commit(request, timeout=30), self.batch(request).commit
        self.assertEqual((again.timestamp, again.counters[0].value), (first.timestamp, 5))
        self.assertEqual({row.key: row.value for page in self.scan() for row in page.rows},
                         {b"a": b"v", b"i": b"2", b"j": b"5", b"q": b"new", b"r": b"v"})

    def test_in_order_names_positions_in_the_request(self) -> None:
        mutations = [delete(b"q"), write(b"a"), write(b"a"), add(b"q", -1), add(b"q", -1, min=pb.MergeBound())]
        failed = self.commit(*mutations, conditions=[pb.Condition(key=b"a", exists=True)], in_order=True)
        self.assertEqual((failed.result, failed.failed_condition, failed.failed_key), (pb.COMMIT_RESULT_CONDITION_FAILED, 4, b"q"))
        self.assert_invalid("mutations[2]", lambda: self.commit(write(b"a"), write(b"b"), add(b"a"), in_order=True))

    def test_a_rejected_merge_names_its_cause(self) -> None:
        def element(number: int) -> bytes:
            return b"%04d" % number + bytes(4092)

        elements = b"".join(b"\x80\x20" + element(number) for number in range(255))
        self.commit(add(b"max", (1 << 63) - 1), pb.Mutation(assign=pb.Assign(key=b"long", type=pb.MERGE_TYPE_SET, value=elements)))
        one_more = pb.Mutation(merge=pb.Merge(key=b"long", type=pb.MERGE_TYPE_SET, element=element(255)))
        for key, merge, reason, text in [(b"i", add(b"i"), "WRONG_TYPE", "another type"), (b"max", add(b"max"), "COUNTER_OVERFLOW", "overflow"),
                                         (b"long", one_more, "SET_FULL", "1 MiB")]:
            txns = [self.begin() for _ in range(3)]
            for txn in txns:
                txn.write(merge)
            errors = [self.error(lambda: self.commit(merge)), self.error(lambda: self.commit(write(b"a"), merge)),
                      self.batch(self.request(merge)).error, self.error(txns[0].commit)]
            self.assertEqual([error.key for error in errors], [key] * 4)
            for error in *errors, self.error(lambda: txns[1].get(key)), self.error(txns[2].scan):
                self.assertEqual((error.status, error.reason, error.action), ("FAILED_PRECONDITION", reason, pb.ACTION_GIVE_UP))
                self.assertIn(text, error.message)

    def test_a_counter_without_the_default_ttl_gets_a_warning(self) -> None:
        self.assertEqual(self.commit(add(b"n")).header.warning, "")
        self.name = self.create(ttl_ms=600000)
        txn = self.begin()
        txn.write(add(b"n"))
        txn.put(b"a", b"v")
        for response in (txn.commit(), self.commit(write(b"a"), add(b"n")), self.batch(self.request(add(b"n"))).commit):
            self.assertIn(f'default TTL of keyspace "{self.name}"', response.header.warning)
        never = pb.Mutation(assign_expiring=pb.AssignExpiring(key=b"x", type=pb.MERGE_TYPE_COUNTER, value=b"1", expires_at=0))
        for response in (self.commit(write(b"a"), add(b"m", ttl_ms=600000), never),
                         self.commit(add(b"n"), conditions=[pb.Condition(key=b"a", absent=True)])):
            self.assertEqual(response.header.warning, "")
