# SPDX-License-Identifier: Apache-2.0
"""Incremental backups take unchanged values from their parent, and still equal the keyspace."""
import json
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest
from collections.abc import Iterable, Iterator
from typing import Any

import grpc

from cluster import Cluster, cli, wait
from grpc_proxy import Proxy
from stubs import pb

VALUE_SIZE = 400


def key_of(number: int) -> bytes:
    return b"k%06d" % number


def put(key: bytes, size: int = VALUE_SIZE) -> Any:
    return pb.Mutation(put=pb.Put(key=key, value=os.urandom(size)))


def delete(key: bytes) -> Any:
    return pb.Mutation(delete=pb.Delete(key=key))


class Meter(Proxy):
    """Counts the bytes of all responses. With `key_pages`, a scan without values fails after that many pages."""

    def __init__(self, target: str, key_pages: int | None) -> None:
        self.sizes: list[int] = []
        self.key_pages = key_pages
        self.has_failed = False
        super().__init__(target)

    def serve(self, path: str, requests: Iterator[bytes], context: Any) -> Iterator[bytes]:
        is_keys_only = False
        if path.endswith("/Scan"):
            request = next(requests)
            is_keys_only, requests = pb.ScanRequest.FromString(request).keys_only, iter([request])
        for count, response in enumerate(super().serve(path, requests, context)):
            if is_keys_only and count == self.key_pages:
                self.has_failed = True
                context.abort(grpc.StatusCode.INVALID_ARGUMENT, "injected")
            self.sizes.append(len(response))
            yield response


class IncrementalCase(unittest.TestCase):
    cluster: Cluster

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(Cluster(1))
        cls.cluster.found()

    def setUp(self) -> None:
        self.name = "k" + os.urandom(4).hex()
        self.node = self.cluster.nodes[0]
        self.cluster.create(self.name, shards=0, replicas=1, splits=[key_of(500)])
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.saved = self.folder / "saved"

    def cli(self, *words: object, **more: Any) -> Any:
        return cli(*map(str, words), address=self.node.rpc, **more)

    def commit(self, *mutations: Any) -> int:
        response = self.node.data_service.Commit(pb.CommitRequest(keyspace=self.name, mutations=mutations), timeout=30)
        self.assertEqual(response.result, pb.COMMIT_RESULT_COMMITTED)
        return int(response.timestamp)

    def fill(self, numbers: Iterable[int]) -> None:
        puts = [put(key_of(number)) for number in numbers]
        for start in range(0, len(puts), 2000):
            self.commit(*puts[start:start + 2000])

    def back_up(self, key_pages: int | None = None) -> int:
        """Takes a backup, compares it with the keyspace, and returns how many bytes the node sent for it."""
        with Meter(self.node.rpc, key_pages) as meter:
            done = cli("--format", "json", "backup", "create", self.name, "--to", str(self.saved), "--since", "last", address=meter.address)
        self.assertEqual(meter.has_failed, key_pages is not None)
        self.backup = json.loads(done.stdout)["backup"]
        self.cli("backup", "verify", self.saved, "--backup", self.backup["id"], "--live")
        return sum(meter.sizes)


class ChangeTest(IncrementalCase):
    def test_only_changed_values_are_transferred(self) -> None:
        self.fill(range(3000))
        self.commit(pb.Mutation(merge=pb.Merge(key=b"counter", type=pb.MERGE_TYPE_COUNTER, amount=1)),
                    pb.Mutation(merge=pb.Merge(key=b"set", type=pb.MERGE_TYPE_SET, element=b"a")),
                    pb.Mutation(put=pb.Put(key=b"same", value=b"v")), pb.Mutation(put=pb.Put(key=b"renewed", value=b"v")))
        full = self.back_up()
        self.assertLess(self.back_up(), full / 5)
        self.assertEqual(self.backup["size"], 0)
        self.commit(put(b"a"), delete(key_of(0)), put(key_of(1)), put(key_of(499), 0), put(key_of(1500) + b"+"), delete(key_of(2999)),
                    pb.Mutation(merge=pb.Merge(key=b"counter", type=pb.MERGE_TYPE_COUNTER, amount=1)),
                    pb.Mutation(merge=pb.Merge(key=b"set", type=pb.MERGE_TYPE_SET, element=b"b")),
                    pb.Mutation(put=pb.Put(key=b"same", value=b"v")),
                    pb.Mutation(put_expiring=pb.PutExpiring(key=b"renewed", value=b"v", ttl_ms=3600000)))
        self.assertLess(self.back_up(), full / 5)
        self.assertLess(self.back_up(), full / 5)
        self.assertEqual(self.backup["size"], 0)
        self.cli("backup", "restore", self.saved, "--into", self.name + "-copy")
        self.assertEqual(self.cli("kv", "export", self.name + "-copy").stdout, self.cli("kv", "export", self.name).stdout)

    def test_values_are_scanned_only_where_many_have_changed(self) -> None:
        self.fill(range(60000))
        full = self.back_up()
        self.fill([*range(100, 1100), *range(30000, 50000, 90), *range(60000, 60100)])
        self.commit(*(delete(key_of(number)) for number in range(50, 2000, 7)))
        self.assertTrue(full / 4 < self.back_up() < full * 3 / 4)

    def test_a_failed_scan_of_keys_is_continued_with_values(self) -> None:
        self.fill(range(6000))
        self.back_up()
        self.back_up(key_pages=0)
        self.back_up(key_pages=1)
        self.commit(put(key_of(400)), delete(key_of(499)), delete(key_of(500)), put(key_of(5000)))
        self.back_up(key_pages=1)

    def test_changed_values_may_exceed_one_read(self) -> None:
        self.fill(range(100))
        self.back_up()
        for number in range(40):
            self.commit(put(key_of(2 * number), 1 << 20))
        self.back_up()
        request = pb.ScanRequest(keyspace=self.name, end=key_of(100), keys_only=True)
        self.assertEqual([len(page.rows) for page in self.node.data_service.Scan(request, timeout=30)], [63, 37])
        self.assertEqual(self.cli("kv", "count", self.name).stdout.strip(), "100")

    def test_an_expired_row_is_gone(self) -> None:
        self.commit(put(b"a"), pb.Mutation(put_expiring=pb.PutExpiring(key=b"b", value=b"v", ttl_ms=4000)))
        self.back_up()
        wait(lambda: self.cli("kv", "count", self.name).stdout.strip() == "1")
        self.back_up()
        self.assertEqual(self.backup["rows"], 1)


class HistoryTest(IncrementalCase):
    def test_restores_in_place_and_by_a_swap(self) -> None:
        self.fill(range(1000))
        self.back_up()
        first = self.backup
        for words in (("--replace",), ("--replace", "--swap")):
            self.commit(put(key_of(1)), delete(key_of(2)), put(b"new"))
            self.back_up()
            self.cli("backup", "restore", self.saved, "--backup", first["id"], "--into", self.name, *words)
            self.back_up()
            self.assertIsNotNone(self.backup["parent"])
            self.back_up()
            self.assertEqual((self.backup["rows"], list((self.saved / self.backup["id"]).glob("*.rows"))), (1000, []))

    def test_an_undo(self) -> None:
        before = self.commit(put(b"a"), put(b"b"))
        self.commit(put(b"a"), delete(b"b"))
        self.back_up()
        self.cli("backup", "restore", self.name, "--from", "live", "--at", before, "--into", self.name, "--replace")
        self.back_up()
        self.assertEqual(self.backup["rows"], 2)

    def test_a_reset_brings_back_versions_from_before_the_parent(self) -> None:
        self.fill(range(100))
        self.node.pause()
        subprocess.run(["cp", "-a", "--sparse=always", self.node.data, self.folder / "copy"], check=True)
        self.node.resume()
        self.commit(put(key_of(1)), delete(key_of(2)))
        self.back_up()
        self.node.kill()
        shutil.rmtree(self.node.data)
        shutil.move(self.folder / "copy", self.node.data)
        self.node.start()
        self.cluster.wait_until_whole()
        wait(lambda: self.cli("kv", "count", self.name, check=False).stdout.strip() == "100")
        self.back_up()
        self.assertIsNotNone(self.backup["parent"])

    def test_a_damaged_parent_fails_the_backup(self) -> None:
        self.fill(range(1000))
        self.back_up()
        rows = self.saved / self.backup["id"] / "000001.rows"
        damaged = bytearray(rows.read_bytes())
        damaged[-10] ^= 1
        rows.write_bytes(damaged)
        done = self.cli("backup", "create", self.name, "--to", self.saved, "--since", "last", check=False)
        self.assertEqual(done.returncode, 1)
        self.assertIn("000001.rows is damaged", done.stderr)
        self.assertEqual(len(list(self.saved.glob("*/MANIFEST"))), 1)


if __name__ == "__main__":
    unittest.main()
