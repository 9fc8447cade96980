# SPDX-License-Identifier: Apache-2.0
"""A slow transaction commits among quick ones, and a quick retry locks only what it writes."""
import concurrent.futures
import json
import os
import queue
import threading
import time
from unittest import mock

import lightcone
from job_case import JobCase
from library_case import HERE, NODE, LibraryCase, node_project, run
from stubs import pb

KEYS = [b"counter-%d" % number for number in range(4)]
THINK_MS = 1000
PRELUDE = "import { open } from './helpers.mjs'; import { setTimeout as sleep } from 'node:timers/promises'; const db = await open();"


def javascript(url: str, script: str) -> None:
    run(NODE, "--input-type=module", "-e", PRELUDE + script, cwd=node_project(), env={**os.environ, "LIGHTCONE_URL": url})


class StarvationTest(LibraryCase):
    """Regression: cross-shard writers passed locks after 100 ms, and scanned rows were never locked."""

    def setUp(self) -> None:
        def write(key: bytes) -> None:
            while not stop.wait(0.02):
                self.db.commit(lightcone.put(key, "0"), lightcone.put(b"z" + key, ""))
        super().setUp()
        self.db.commit(*(lightcone.put(key, "0") for key in KEYS))
        stop, pool = threading.Event(), self.enterContext(concurrent.futures.ThreadPoolExecutor(len(KEYS)))
        for key in KEYS:
            self.addCleanup(pool.submit(write, key).result)
        self.addCleanup(stop.set)

    def test_c(self) -> None:
        output = run(HERE.parents[1] / "bazel-bin/tests/bench/count_load", "--address", self.cluster.addresses, "--keyspace", self.name,
                     "--writers=1", f"--counters={len(KEYS)}", f"--think-ms={THINK_MS}", "--seconds=1")
        result = json.loads(output.splitlines()[-1])
        self.assertEqual((result["ops"] > 0, result["errors"]), (True, 0))

    def test_python(self) -> None:
        def body(txn: lightcone.Transaction) -> None:
            txn.put("rows", str(txn.count("counter-")))
            time.sleep(THINK_MS / 1000)
        self.db.transact(body)
        self.assertEqual(self.db.get("rows"), b"4")

    def test_javascript(self) -> None:
        javascript(self.url(),
                   f"await db.transact(async (txn) => {{ txn.put('rows', `${{await txn.count('counter-')}}`); await sleep({THINK_MS}); }})")
        self.assertEqual(self.db.get("rows"), b"4")

    def test_transact(self) -> None:
        begin = pb.TransactBegin(keyspace=self.name, txn_id=os.urandom(16))
        for _ in range(20):
            requests: queue.Queue = queue.Queue()
            self.addCleanup(requests.put, None)
            responses = self.cluster.nodes[0].data_service.Transact(iter(requests.get, None), timeout=60)
            requests.put(pb.TransactRequest(begin=begin))
            requests.put(pb.TransactRequest(get=pb.TransactGet(keys=KEYS, for_update=True)))
            begin.begin = next(responses).begun.begin
            next(responses)
            time.sleep(THINK_MS / 1000)
            requests.put(pb.TransactRequest(write={"mutations": [{"put": {"key": b"rows", "value": b"4"}}]}))
            requests.put(pb.TransactRequest(commit={}))
            if list(responses)[-1].HasField("committed"):
                break
        self.assertEqual(self.db.get("rows"), b"4")


class RetryTest(JobCase):
    """Each transaction reads "a" in two attempts, so a third read is the lock. No attempt counts as slow."""

    def reads(self, language: str, written: str) -> int:
        def body(txn: lightcone.Transaction) -> None:
            if txn.get("a") is None:
                self.db.put("a", "conflict")
            txn.put(written, "")
        relay = self.relay()
        self.db.delete("a")
        if language == "python":
            with mock.patch("lightcone.attempt._SLOW_SECONDS", 3600), lightcone.connect(self.url(relay.address)) as db:
                db.transact(body)
        else:
            javascript(self.url(relay.address),
                       "const frozen = performance.now(); performance.now = () => frozen;"
                       f"await db.transact(async (txn) => {{ await txn.get('a') ?? await db.put('a', 'conflict'); txn.put('{written}', ''); }})")
        return [step.name for step in relay.steps].count("Transact.get")

    def test_a_quick_retry_locks_only_a_key_that_it_writes(self) -> None:
        for language in ("python", "javascript"):
            with self.subTest(language):
                self.assertEqual(self.reads(language, "a"), 3)
                self.assertEqual(self.reads(language, "b"), 2)
