# SPDX-License-Identifier: Apache-2.0
"""Partial reads and scans, by gRPC, the CLI and liblightcone, while a node is frozen."""
import concurrent.futures
import json
import subprocess
from collections.abc import Iterable
from typing import Any

import grpc

from cluster import ROOT, cli, detail, put, wait
from outage_case import KEYS, OutageCase
from stubs import pb


def outline(pages: Iterable[Any]) -> str:
    """Returns the keys and missing ranges, as in "abc[h,p)pqr"."""
    return b"".join(b"[%s,%s)" % (page.missing.start, page.missing.end) if page.HasField("missing") else b"".join(row.key for row in page.rows)
                    for page in pages).decode()


class PartialCase(OutageCase):
    def scan(self, timeout: float = 60, **fields: Any) -> Any:
        request = pb.ScanRequest(keyspace=self.name, **{"partial": True, "shard_timeout_ms": 1500, **fields})
        return self.gateway.data_service.Scan(request, timeout=timeout)

    def request(self, *keys: bytes, **fields: Any) -> Any:
        return pb.ReadRequest(keyspace=self.name, keys=keys, **{"partial": True, "shard_timeout_ms": 1500, **fields})

    def cli_scan(self, *words: str) -> Any:
        return cli("kv", "scan", self.name, "--partial", "--shard-timeout", "1500ms", *words, address=self.gateway.rpc, check=False)


class PartialTest(PartialCase):
    def test_a_shard_with_only_silent_replicas_is_explained(self) -> None:
        def is_explained() -> bool:
            pages = self.scan(consistency=pb.CONSISTENCY_ANY, shard_timeout_ms=200, start=b"h", end=b"p")
            reason, = (page.missing.message for page in pages if page.HasField("missing"))
            self.assertNotIn("last tried node 0", reason)
            return f"the nodes of shard {self.shards[1]} have stopped responding" in reason

        self.victim.pause()
        wait(is_explained, 30, "the gateway to stop asking the frozen node")

    def test_reads_and_scans_name_what_is_missing(self) -> None:
        self.assertEqual(outline(self.scan()), "abchijpqr")
        at = put(self.gateway, self.name, b"a", b"a").timestamp
        self.victim.pause()
        service, request = self.gateway.data_service, self.request(b"j", b"a", b"d", b"hh", b"q")
        some, none = (service.Read.future(it, timeout=60) for it in (request, self.request(b"i")))
        batch = service.Batch(iter([pb.BatchRequest(items=[pb.BatchItem(tag=1, read=request)])]), timeout=60)
        ordinary = service.Read.future(pb.ReadRequest(keyspace=self.name, keys=[b"a", b"i"]), timeout=1)
        for pages, expected in [
                (self.scan(), "abc[h,p)pqr"), (self.scan(reverse=True, page_rows=2), "rqp[h,p)cba"), (self.scan(at=at), "abc[h,p)pqr"),
                (self.scan(limit=3), "abc"), (self.scan(limit=4, page_rows=1), "abc[h,p)p"), (self.scan(start=b"i", end=b"k"), "[i,k)"),
                (self.scan(end=b"j"), "abc[h,j)"), (self.scan(end=b"j", reverse=True), "[h,j)cba"),
                (self.scan(start=b"i"), "[i,p)pqr"), (self.scan(start=b"i", reverse=True), "rqp[i,p)"),
                (self.scan(consistency=pb.CONSISTENCY_ANY, at_least=at), "abc[h,p)pqr"),
                (self.scan(timeout=3, shard_timeout_ms=60000), "abc[h,p)pqr")]:
            pages = list(pages)
            self.assertEqual(outline(pages), expected)
            self.assertEqual(len({page.header.certificate.timestamp for page in pages}), 1)
        for response in (some.result(), next(batch).replies[0].read):
            self.assertEqual([(row.missing, row.value) for row in response.rows],
                             [(True, b""), (False, b"a"), (False, b""), (True, b""), (False, b"q")])
            self.assertEqual([(it.start, it.end, it.shard, it.status) for it in response.missing],
                             [(b"hh", b"j\0", self.shards[1], "DEADLINE_EXCEEDED")])
            self.assertRegex(response.missing[0].message, "no replica could serve the read in time.*node 3")
        self.assertEqual((none.result().rows[0].missing, none.result().header.HasField("certificate")), (True, False))
        self.assertEqual(ordinary.code(), grpc.StatusCode.DEADLINE_EXCEEDED)
        for pages, field in [(self.scan(partial=False), "shard_timeout_ms"), (self.scan(partial_token=b"\1junk"), "partial_token")]:
            with self.assertRaises(grpc.RpcError) as caught:
                list(pages)
            self.assertEqual(detail(caught.exception).field, field)


class FaultTest(PartialCase):
    def test_the_cli_and_the_c_library(self) -> None:
        whole = self.cli_scan("--format", "json")
        self.assertEqual((whole.returncode, json.loads(whole.stdout)["missing"]), (0, []))
        self.victim.pause()
        done = self.cli_scan("--keys-only", "--quiet")
        self.assertEqual((done.returncode, done.stdout.split()), (4, list("abcpqr")))
        self.assertIn(f'missing: shard {self.shards[1]}, from "h" to "p": no replica', done.stderr)
        # The library first tries the frozen node, which leads the start of this scan.
        for words, keys, bounds in [(["--reverse", "--end", "j"], "cba", ("h", "j")), (["--prefix", "i"], "", ("i", "j"))]:
            done = self.cli_scan("--format", "json", *words)
            self.assertEqual(done.returncode, 4, done.stdout + done.stderr)
            shown = json.loads(done.stdout)
            self.assertEqual(("".join(row["key"] for row in shown["rows"]), [(it["start"], it["end"]) for it in shown["missing"]]), (keys, [bounds]))
        lines = subprocess.check_output([ROOT / "bazel-bin/tests/cluster/data/partial_get", self.gateway.rpc, self.name, "i", "a", "d"],
                                        text=True, timeout=60)
        self.assertEqual(lines.splitlines(), ["missing", "a", "not found", "i DEADLINE_EXCEEDED"])
        self.assertEqual(cli("kv", "scan", self.name, "--shard-timeout", "1s", address=self.gateway.rpc, check=False).returncode, 2)

    def test_a_resumed_scan_skips_what_its_snapshot_skipped(self) -> None:
        self.victim.pause()
        token = list(self.scan(start=b"i", end=b"j"))[0].partial_token
        self.thaw()
        # The gap lies inside a shard, as after a merge.
        at = list(self.scan())[0].header.certificate.timestamp
        self.assertEqual(outline(self.scan(at=at, partial_token=token)), "abch[i,j)jpqr")
        self.assertEqual(outline(self.scan(at=at, partial_token=token, reverse=True)), "rqpj[i,j)hcba")

    def test_a_cursor_keeps_the_missing_ranges(self) -> None:
        self.victim.pause()
        scans = [(reverse, list(self.scan(reverse=reverse, page_rows=2))) for reverse in (False, True)]
        self.thaw()
        for reverse, pages in scans:
            self.assertIn("[h,p)", outline(pages))
            for index, page in enumerate(pages[:-1]):
                self.assertEqual(outline(self.scan(reverse=reverse, cursor=page.cursor)), outline(pages[index + 1:]))

    def test_shards_fail_after_the_snapshot_was_chosen(self) -> None:
        first = list(self.scan())[0]
        cli("shard", "split", str(self.shards[1]), "j", address=self.gateway.rpc)
        put(self.gateway, self.name, b"k", b"later")
        put(self.gateway, self.name, b"z", b"later")
        self.victim.pause()
        resumed = {"at": first.header.certificate.timestamp, "partial_token": first.partial_token}
        self.assertEqual(outline(self.scan(**resumed)), "abc[h,j)[j,p)pqr")
        self.assertEqual(outline(self.scan(**resumed, reverse=True)), "rqp[j,p)[h,j)cba")

    def test_a_lock_of_an_undecided_transaction_is_named(self) -> None:
        self.victim.pause()
        commit = pb.CommitRequest(keyspace=self.name, mutations=[pb.Mutation(put=pb.Put(key=key, value=key)) for key in (b"a", b"i")])
        self.assertIsNotNone(self.gateway.data_service.Commit.future(commit, timeout=2).exception())
        response = self.gateway.data_service.Read(self.request(b"a", b"q"), timeout=60)
        self.assertEqual([row.missing for row in response.rows], [True, False])
        self.assertIn("an unresolved transaction holds a lock", response.missing[0].message)

    def test_one_snapshot_during_splits_merges_and_transactions(self) -> None:
        keys = KEYS[:3] + KEYS[6:]

        def write(number: int) -> None:
            mutations = [pb.Mutation(put=pb.Put(key=key, value=b"%d" % number)) for key in keys]
            self.gateway.data_service.Commit(pb.CommitRequest(keyspace=self.name, mutations=mutations), timeout=60)

        def reshard() -> None:
            for shard, key in [(0, "c"), (2, "r"), (0, "b"), (2, "q")]:
                cli("shard", "split", str(self.shards[shard]), key, address=self.gateway.rpc)
            for shard in (0, 2, 0, 2):
                cli("shard", "merge", str(self.shards[shard]), address=self.gateway.rpc)

        def check(number: int) -> None:
            pages = list(self.scan(page_rows=1, reverse=number % 2 == 1, shard_timeout_ms=3000))
            self.assertEqual(outline(pages), "rqp[h,p)cba" if number % 2 else "abc[h,p)pqr")
            value, = {int(row.value) for page in pages for row in page.rows}
            self.assertGreaterEqual(value, number)

        self.victim.pause()
        with concurrent.futures.ThreadPoolExecutor(100) as pool:
            tasks = [pool.submit(reshard)]
            while len(tasks) < 40 or not tasks[0].done():
                write(len(tasks))
                tasks.append(pool.submit(check, len(tasks)))
                concurrent.futures.wait(tasks, timeout=0.1)
            for task in tasks:
                task.result()
