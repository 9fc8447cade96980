#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Rate limits on a real node: the native API, the CLI and the etcd ports."""
import pathlib
import subprocess
import tempfile
import unittest
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, as_completed
from typing import Any

import grpc

from cluster import LIGHTCONE, cli, detail, get, pb, put_request, wait
from etcd_client import DEADLINE, epb, prefix
from etcd_servers import EtcdCluster, etcd_cluster
import lightcone
from log_lines import line
from scrape import total
from transaction import Failed, Transaction

ROWS = [lightcone.put(f"k{n:03}", "v" * 100) for n in range(200)]
TXN = "000000000000000000000000000000a1"


class RateTest(unittest.TestCase):
    cluster: EtcdCluster

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(etcd_cluster(1, http=True))

    def setUp(self) -> None:
        self.node = self.cluster.nodes[0]
        self.pool = self.enterContext(ThreadPoolExecutor(16))

    def create(self, name: str, *options: str) -> Any:
        self.cluster.lightcone("keyspace", "create", name, "--split-at", "k100", *options)
        db = self.enterContext(lightcone.connect(f"lightcone://{self.cluster.addresses}/{name}", timeout=DEADLINE))
        db.commit(*ROWS)
        return db

    def limit(self, name: str, value: str, option: str = "--max-ops") -> None:
        self.cluster.lightcone("keyspace", "alter", name, option, value)

    def put(self, name: str) -> None:
        self.node.data_service.Commit(put_request(name, b"a", b"v"), timeout=DEADLINE)

    def refusals(self, name: str) -> float:
        return total([self.node], f'gateway_limit_refused_total{{keyspace="{name}"}}')

    def assert_refused(self, call: Callable[[], object], option: str = "--max-ops") -> None:
        error = pb.ErrorDetail(status="OK")
        try:
            call()
        except grpc.RpcError as failure:
            error = detail(failure)
        except Failed as failure:
            error = failure.error
        except lightcone.Overloaded as failure:
            error = failure
        self.assertEqual((error.status, error.reason), ("OVERLOADED", "RATE_LIMITED"))
        self.assertIn(option, error.message)

    def test_every_path_names_the_limit(self) -> None:
        db, neighbor = self.create("paths"), self.create("neighbor")
        self.limit("paths", "1")
        self.assertEqual(db.count(), len(ROWS))  # a minute of debt
        stub = self.node.data_service
        unfenced = put_request("paths", b"a", b"v")
        unfenced.restore = 1
        txn = Transaction(stub, keyspace="paths")
        self.addCleanup(txn.close)
        commands = [self.pool.submit(self.cluster.lightcone, "--timeout", "3s", "kv", verb, "paths", *rest, check=False)
                    for verb, *rest in (["get", "a"], ["put", "a", "v"], ["scan"], ["count"])]
        list(self.pool.map(self.assert_refused, [
            lambda: get(self.node, "paths", b"a"), lambda: self.put("paths"), lambda: txn.get(b"a"),
            lambda: list(stub.Scan(pb.ScanRequest(keyspace="paths", partial=True), timeout=DEADLINE)),
            lambda: db.get("a", timeout=3), lambda: db.put("a", "v", timeout=3), lambda: db.count(timeout=3),
            lambda: list(db.scan(timeout=3)), lambda: db.transact(lambda txn: txn.get("a"), timeout=3),
            lambda: db.lock("a", wait=0, timeout=3), lambda: stub.Commit(unfenced, timeout=DEADLINE)]))
        for done in (command.result() for command in commands):
            self.assertEqual(done.returncode, 1, done)
            self.assertIn("--max-ops", done.stderr)
        self.assertEqual(neighbor.count(), len(ROWS))
        line(self.node, "rpc.slow", keyspace="paths", waited="limit")
        self.limit("paths", "none")
        self.assertIsNone(get(self.node, "paths", b"a"))

    def test_retried_locks_do_not_keep_up_the_debt(self) -> None:
        db = self.create("locks")
        self.limit("locks", "1")
        db.commit(*ROWS[:3])
        locks = [self.pool.submit(db.lock, f"lock{n}") for n in range(16)]
        try:
            next(as_completed(locks, 30))
        finally:
            self.limit("locks", "none")
        for lock in locks:
            lock.result().release()

    def test_results_use_bandwidth(self) -> None:
        db = self.create("bytes")
        db.put("large", bytes(200_000))
        self.limit("bytes", "2KiB", "--max-bandwidth")
        self.assertEqual(db.get("large"), bytes(200_000))
        self.assert_refused(lambda: get(self.node, "bytes", b"a"), "--max-bandwidth")

    def test_history_is_limited(self) -> None:
        db = self.create("past")
        db.put("large", bytes(200_000))
        self.limit("past", "2KiB", "--max-bandwidth")
        self.assertEqual(len(list(db.history("large"))), 1)
        self.assert_refused(lambda: list(db.history("large", timeout=2)), "--max-bandwidth")
        self.assertIn("--max-bandwidth", self.cluster.lightcone("--timeout", "3s", "history", "past", "large", check=False).stderr)
        before = self.refusals("past")
        command = self.pool.submit(self.cluster.lightcone, "history", "past", "large")
        wait(lambda: self.refusals("past") > before, DEADLINE, "a refusal")
        self.limit("past", "none", "--max-bandwidth")
        command.result()

    def finish_in_debt(self, name: str, *options: str) -> None:
        db = self.create(name, *options)
        db.create_topic("mail")
        db.commit(lightcone.emit("mail", "a", "hello"))
        parts = lightcone.put("z", "once"), lightcone.put("a", "once")
        timestamp = db.commit(*parts, txn_id=bytes.fromhex(TXN))
        txn = Transaction(self.node.data_service, keyspace=name)
        self.addCleanup(txn.close)
        txn.get(b"a")
        lock = db.lock("lock", ttl=9)
        self.limit(name, "1")
        db.commit(*ROWS)
        version: Any = self.pool.submit(next, iter(db.watch_key("lock", after=lock.token)))
        self.assertEqual(db.commit(*parts, txn_id=bytes.fromhex(TXN)), timestamp)
        self.assertEqual(txn.get(b"z"), [b"once"])
        txn.put(b"a", b"twice")
        self.assertEqual(txn.commit().result, pb.COMMIT_RESULT_COMMITTED)
        with db.consume("mail") as messages:
            db.commit(lightcone.consume(next(messages)), timeout=20)
        self.assertIsNotNone(version.result(DEADLINE).value)  # a renewal
        self.assert_refused(lambda: self.put(name))
        self.assertTrue(lock.release())

    def test_admitted_work_finishes(self) -> None:
        strict = self.pool.submit(self.finish_in_debt, "strict", "--strict")
        self.finish_in_debt("plain")
        strict.result()

    def test_bulk_jobs_finish(self) -> None:
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        db = self.create("bulk")
        self.limit("bulk", "1")
        db.count()
        jobs = [self.pool.submit(cli, *words, address=self.cluster.addresses) for words in (
            ["--timeout", "60s", "kv", "export", "bulk", f"{folder}/rows.jsonl"], ["backup", "create", "bulk", "--to", f"{folder}/backup"])]
        wait(lambda: self.refusals("bulk") >= 2, DEADLINE, "refusals")
        self.limit("bulk", "150")
        for job in jobs:
            job.result()
        self.limit("bulk", "100")
        self.cluster.lightcone("kv", "import", "bulk", f"{folder}/rows.jsonl", "--replace")
        self.assertEqual(len((folder / "rows.jsonl").read_text().splitlines()), len(ROWS))
        self.limit("bulk", "none")
        self.assertGreaterEqual(len({row.version for row in db.scan()}), 10)  # A large commit would block the application.
        db.delete_prefix("k")
        self.limit("bulk", "1")
        self.cluster.lightcone("backup", "restore", f"{folder}/backup", "--into", "bulk", "--replace")
        self.assertEqual(db.count(), len(ROWS))

    def test_a_deletion_outlasts_the_debt_of_its_count(self) -> None:
        db = self.create("counted")
        self.limit("counted", "1")
        db.count()
        words = [LIGHTCONE, "--address", self.cluster.addresses, "kv", "delete", "counted", "--all"]
        with subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as job:
            assert job.stderr is not None
            self.assertIn("--max-ops", job.stderr.readline())
            self.limit("counted", "none")
            self.assertEqual(job.wait(DEADLINE), 0)
        self.assertEqual(db.count(), 0)

    def test_etcd_calls_pay_once(self) -> None:
        client = self.cluster.clients[0]
        lease = client.LeaseGrant(TTL=600).ID
        client.Txn(success=[epb.RequestOp(request_put=epb.PutRequest(key=b"k%d" % n, lease=lease)) for n in range(100)])
        self.limit("etcd", "20")
        waits = total([self.node], "gateway_limit_wait_duration_seconds_count")
        for _ in range(20):
            client.Put(key=b"a", lease=lease, prev_kv=True)
        self.assertEqual(total([self.node], "gateway_limit_wait_duration_seconds_count"), waits)
        self.limit("etcd", "1")
        self.assertEqual(len(client.Range(**prefix(b"k")).kvs), 100)
        for call in [client.future("Put", key=b"b"), client.future("Range", key=b"a"), client.future("Lock", name=b"l", lease=lease)]:
            self.assertEqual((call.code().name, call.details()), ("RESOURCE_EXHAUSTED", "etcdserver: too many requests"))
        with client.stream("LeaseKeepAlive") as stream:
            self.assertEqual(stream.send(ID=lease).receive().TTL, 600)
        client.Status()
        client.LeaseRevoke(ID=lease)
        self.limit("etcd", "none")
        self.assertEqual(client.Range(**prefix(b"")).count, 0)
