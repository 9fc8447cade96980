# SPDX-License-Identifier: Apache-2.0
"""Finds, backfills and verification on real nodes, through the generated stubs."""
import concurrent.futures
import itertools
import json
import threading
import unittest
from collections.abc import Callable, Iterable
from typing import Any

import grpc

from cluster import Cluster, cli, detail, get, wait
from lightcone.tuples import pack
from stubs import generated_id, pb
from transaction import Transaction

SPLITS = [pack(("c", "doc", 40)), pack(("c", "index")), pack(("c", "index", 2)), pack(("c", "schema"))]


class Collection:
    """The collection "c" of the keyspace "t", through one node. Keys are integers."""

    def __init__(self, node: Any) -> None:
        self.node = node

    def call(self, method: str, **fields: Any) -> Any:
        request = getattr(pb, f"{method}Request")(keyspace="t", collection="c", **fields)
        return getattr(self.node.data_service, method)(request, timeout=60)

    def write(self, *writes: Any) -> Any:
        response = self.node.data_service.DocWrite(pb.DocWriteRequest(keyspace="t", writes=writes, txn_id=generated_id()), timeout=60)
        assert response.result == pb.COMMIT_RESULT_COMMITTED, response
        return response

    def put(self, documents: dict[int, Any]) -> Any:
        return self.write(*(write(key, put=json.dumps(document)) for key, document in documents.items()))

    def raw(self, pairs: Iterable[tuple[tuple[Any, ...], bytes | None]], **expiry: Any) -> None:
        mutations = [pb.Mutation(delete=pb.Delete(key=pack(("c", *key)))) if value is None else
                     pb.Mutation(put_expiring=pb.PutExpiring(key=pack(("c", *key)), value=value, **expiry)) if expiry else
                     pb.Mutation(put=pb.Put(key=pack(("c", *key)), value=value)) for key, value in pairs]
        self.node.data_service.Commit(pb.CommitRequest(keyspace="t", mutations=mutations, txn_id=generated_id()), timeout=60)

    def change(self, **change: Any) -> list[Any]:
        steps = [self.call("IndexChange", **change)]
        while not steps[-1].done:
            steps.append(self.call("IndexChange", index_id=steps[-1].index_id, **change))
        return steps

    def find(self, index: str, *values: Any, **fields: Any) -> Any:
        return self.call("DocFind", index=index, values=[json.dumps(value) for value in values], **fields)

    def pages(self, index: str, *values: Any, between: Callable[[], object] = lambda: None, **fields: Any) -> list[Any]:
        pages = [self.find(index, *values, **fields)]
        while pages[-1].resume:
            between()
            pages.append(self.find(index, *values, **fields, after=pages[-1].resume, consistency=pb.CONSISTENCY_AT, at=pages[0].snapshot))
        return pages

    def verify(self, repair: bool = False) -> set[tuple[str, str, int, bool]]:
        steps = [self.call("IndexVerify", repair=repair)]
        while steps[-1].resume:
            steps.append(self.call("IndexVerify", repair=repair, after=steps[-1].resume))
        return {(it.kind, it.index, it.key.integer, it.repaired) for step in steps for it in step.problems}

    def index_rows(self) -> int:
        request = pb.ScanRequest(keyspace="t", start=pack(("c", "index")), end=pack(("c", "schema")))
        return int(self.node.data_service.Count(request, timeout=60).count)


def write(key: int, **action: Any) -> Any:
    return pb.DocMutation(collection="c", key=pb.DocKey(integer=key), **action)


def definition(name: str, kind: str, unique: bool = False) -> Any:
    return pb.IndexDefinition(name=name, fields=[pb.IndexField(path=name, type=kind)], unique=unique)


def keys(*pages: Any) -> list[int]:
    return [document.key.integer for page in pages for document in page.documents]


def user(key: int) -> dict[str, Any]:
    return {"email": f"u{key}", "group": key % 4, "n": 0}


class Case(unittest.TestCase):
    def refusal(self, call: Callable[[], object]) -> Any:
        with self.assertRaises(grpc.RpcError) as caught:
            call()
        return detail(caught.exception)


class FindTest(Case):
    no_strict = True

    def setUp(self) -> None:
        self.cluster = self.enterContext(Cluster()).found().create("t", len(SPLITS) + 1, splits=SPLITS, no_strict=self.no_strict)
        self.all = [Collection(node) for node in self.cluster.nodes]
        self.c = self.all[0]
        self.c.put({key: user(key) for key in range(80)})
        self.c.change(create=definition("email", "string", unique=True))
        self.c.change(create=definition("group", "integer"))

    def test_finds_across_shards_at_each_level(self) -> None:
        token = self.c.write(write(42, update=pb.DocUpdate(patch='{"n": 1}'))).timestamp
        levels: list[dict[str, Any]] = [
            {}, {"consistency": pb.CONSISTENCY_STRONG_READ_INDEX}, {"consistency": pb.CONSISTENCY_STRICT},
            {"consistency": pb.CONSISTENCY_SESSION, "at_least": token}, {"consistency": pb.CONSISTENCY_AT, "at": token}]
        for c, level in itertools.product(self.all, levels):
            with self.subTest(node=c.node.number, level=level):
                self.assertEqual(json.loads(c.find("email", "u42", **level).documents[0].json)["n"], 1)
                self.assertEqual(keys(c.find("group", 2, **level)), list(range(2, 80, 4)))
                self.assertEqual(c.find("", count_only=True, **level).count, 80)
                self.assertEqual([it.name for it in c.call("IndexList", **level).indexes], ["email", "group"])

        def is_local(c: Collection) -> bool:
            page = c.find("group", 2, consistency=pb.CONSISTENCY_ANY)
            return len(page.documents) == 20 and page.header.certificate.method == pb.CERTIFICATE_METHOD_CLOSED
        for c in self.all:
            wait(lambda: is_local(c), what="a find at closed timestamps")

        later = itertools.count(100)
        pages = self.c.pages("group", 2, limit=7, reverse=True, between=lambda: self.c.put({-next(later): user(4 * next(later) + 2)}))
        self.assertEqual([keys(page) for page in pages], [list(range(78, 0, -4))[at:at + 7] for at in (0, 7, 14)])

    def test_a_follower_serves_a_find_without_a_quorum(self) -> None:
        last = self.all[-1]
        wait(lambda: self.sees_indexes(last), what="the indexes at a follower")
        for node in self.cluster.nodes[:-1]:
            node.kill()
        self.assertEqual(keys(last.find("email", "u7", consistency=pb.CONSISTENCY_ANY)), [7])
        self.assertEqual(keys(last.find("group", 3, consistency=pb.CONSISTENCY_ANY)), list(range(3, 80, 4)))

    @staticmethod
    def sees_indexes(c: Collection) -> bool:
        return [it.ready for it in c.call("IndexList", consistency=pb.CONSISTENCY_ANY).indexes] == [True, True]

    def test_a_strong_find_sees_acknowledged_updates_that_leave_entries_alone(self) -> None:
        self.cluster.nodes[1].admin.DevClock(pb.DevClockRequest(offset_ms=100), timeout=10)
        stop, acknowledged = threading.Event(), [0]

        def count_up() -> None:
            while not stop.is_set():
                self.all[1].write(*(write(key, update=pb.DocUpdate(add=[pb.DocField(path="n", json="1")])) for key in (2, 78)))
                acknowledged[0] += 1

        writer = self.enterContext(concurrent.futures.ThreadPoolExecutor()).submit(count_up)
        self.addCleanup(stop.set)
        for c in itertools.cycle(self.all):
            if (floor := acknowledged[0]) >= 60 or writer.done():
                break
            self.assertGreaterEqual(json.loads(c.find("email", "u78").documents[0].json)["n"], floor)
            for limit in (0, 8):
                floor = acknowledged[0]
                found = [json.loads(it.json)["n"] for page in c.pages("group", 2, limit=limit) for it in page.documents]
                self.assertEqual((found[0], found[-1]), (max(floor, found[0]),) * 2)
        stop.set()
        writer.result()

    def test_a_transaction_finds_its_own_writes(self) -> None:
        txn = Transaction(self.c.node.data_service)
        self.addCleanup(txn.close)

        def find(index: str, value: Any, limit: int = 0) -> list[int]:
            return keys(txn.ask(doc_find=pb.DocFindRequest(collection="c", index=index, values=[json.dumps(value)], limit=limit)).doc_find)
        txn.ask(doc_write=pb.DocWriteRequest(writes=[write(2, delete=True), write(-2, insert=json.dumps(user(-2)))]))
        txn.put(pack(("c", "doc", 7)), json.dumps({"email": "raw", "group": 2}).encode())
        self.assertEqual((find("group", 2, limit=4), find("email", "raw"), find("email", "u7")), ([-2, 6, 7, 10], [7], []))
        self.c.put({102: user(102)})  # beyond the page
        self.assertEqual(txn.commit().result, pb.COMMIT_RESULT_COMMITTED)
        self.assertEqual(self.c.verify(), set())


class StrictFindTest(FindTest):
    no_strict = False


class BackfillTest(Case):
    def test_another_node_resumes_after_a_kill(self) -> None:
        cluster = self.enterContext(Cluster()).found().create("t", len(SPLITS) + 1, splits=SPLITS)
        first, second = Collection(cluster.nodes[0]), Collection(cluster.nodes[1])
        count, email = 6000, definition("email", "string", unique=True)
        for start in range(0, count, 1000):
            first.put({key: user(key) for key in range(start, start + 1000)})
        cli("keyspace", "alter", "t", "--max-ops", "1000", address=first.node.rpc)  # so that the kill comes in time
        building = self.enterContext(concurrent.futures.ThreadPoolExecutor()).submit(lambda: first.change(create=email))
        wait(lambda: get(second.node, "t", pack(("c", "index", 1))) is not None, what="the backfill's position")
        first.node.kill()
        self.assertIsInstance(building.exception(), grpc.RpcError)
        cluster.wait_until_whole()
        cli("keyspace", "alter", "t", "--max-ops", "none", address=second.node.rpc)
        self.assertEqual(self.refusal(lambda: second.find("email", "u1")).reason, "INDEX_INCOMPLETE")

        steps = second.change(create=email)
        self.assertFalse(any(step.changed for step in steps))
        self.assertIn(sum(step.indexed for step in steps), range(1, count))
        self.assertEqual((second.index_rows(), second.verify()), (count, set()))
        self.assertEqual(sum(page.count for page in second.pages("email", count_only=True)), count)

        second.put({count: {"group": "none"}})
        error = self.refusal(lambda: second.change(create=definition("group", "integer")))
        self.assertEqual((error.reason, error.field), ("WRONG_TYPE", "group"))
        self.assertIn(f"document {count} ", error.message)
        self.assertEqual(second.index_rows(), count + 1)
        self.assertTrue(second.change(drop="email")[0].changed)
        self.assertEqual(second.index_rows(), 0)


class KeyspaceTest(Case):
    def test_an_etcd_keyspace_takes_documents_but_no_index(self) -> None:
        cluster = self.enterContext(Cluster(1)).found().create("t", 1, replicas=1, etcd=True)
        c = Collection(cluster.nodes[0])
        c.put({1: user(1)})
        error = self.refusal(lambda: c.change(create=definition("email", "string")))
        self.assertEqual((error.status, keys(c.find("")), c.verify()), ("NOT_SUPPORTED", [1], set()))
        self.assertIn("cannot have indexes", error.message)


class RepairTest(Case):
    def test_damage_from_before_the_upgrade(self) -> None:
        cluster = self.enterContext(Cluster(1, extra="dev_max_cluster_version: 13")).found()
        cluster.create("t", len(SPLITS) + 1, replicas=1, splits=SPLITS)
        c = Collection(node := cluster.nodes[0])
        self.assertIn("lightcone cluster upgrade", self.refusal(lambda: c.verify()).message)
        index = {"id": 1, "name": "email", "fields": [["email", "string"]], "unique": True, "ready": True}
        c.raw([(("schema",), json.dumps({"format": 1, "next": 2, "indexes": [index], "dropped": []}).encode())])
        c.raw([(("doc", key), json.dumps(user(key)).encode()) for key in range(80)])
        c.raw([(("index", 1, f"u{key}"), pack((key,))) for key in range(80)])
        c.raw([(("index", 1, "u1"), None), (("doc", 2), None), (("doc", 43), b'{"email": "u4"}'), (("doc", 45), b'{"email": "u45"'),
               (("doc", 46), b'{"email": 46}')])
        c.raw([(("index", 1, "u7"), pack((7,)))], ttl_ms=3600000)
        node.stop()
        node.config.write_text(node.config.read_text().replace("dev_max_cluster_version: 13", ""))
        node.start()
        cluster.wait_until_whole()
        wait(lambda: cli("cluster", "upgrade", address=node.rpc, check=False).returncode == 0, what="the upgrade")
        wait(lambda: node.admin.ClusterStatus(pb.ClusterStatusRequest(), timeout=10).cluster_version >= 14, what="the new version")

        self.assertEqual([keys(c.find("email", f"u{key}")) for key in (1, 2, 43)], [[], [], []])
        error = self.refusal(lambda: c.find("email", "u45"))
        self.assertEqual((error.reason, error.field), ("UNREADABLE_DOCUMENT", "email"))
        self.assertIn("document 45 ", error.message)
        repairable = {("missing", "email", 1), ("stale", "email", 2), ("stale", "email", 43), ("stale", "email", 46), ("expiry", "email", 7)}
        lasting = {("duplicate", "email", 43, False), ("invalid", "", 45, False), ("stale", "email", 45, False), ("invalid", "email", 46, False)}
        self.assertEqual(c.verify(), lasting | {(*it, False) for it in repairable})
        self.assertEqual(c.verify(repair=True), lasting | {(*it, True) for it in repairable})
        self.assertEqual(c.verify(), lasting)
        self.assertEqual(keys(c.find("email", "u1")), [1])
        c.put({key: user(key) for key in (43, 45, 46)})
        self.assertEqual(c.verify(), set())
