# SPDX-License-Identifier: Apache-2.0
"""Shard merges together with backups, restores and other administrative commands."""
import contextlib
import json
import os
import subprocess
import time
from collections.abc import Callable, Iterator
from typing import Any

import resharding
from cluster import LIGHTCONE, wait
from grpc_proxy import Breakpoint
from merge_case import KEYS, MergeCase
from resharding import DEADLINE
from stubs import pb
from topic_case import emit, put

Stop = Callable[[str, bytes], bool]


def at_call(name: str) -> Stop:
    return lambda method, message: method == name


def at_fence(action: int, keyspace: bytes) -> Stop:
    def stops(method: str, message: bytes) -> bool:
        request = pb.KeyspaceFenceRequest.FromString(message if method == "KeyspaceFence" else b"")
        return bool(request.action == action and request.keyspace_id == int.from_bytes(keyspace, "big"))
    return stops


class PausingCase(MergeCase):
    @contextlib.contextmanager
    def paused(self, stops: Stop, *words: Any, code: int = 0) -> Iterator[None]:
        """Holds a command at a request during the block, and then lets it finish."""
        with Breakpoint(self.gateway.rpc, stops) as proxy:
            process = self.spawn(LIGHTCONE, "--address", proxy.address, "--timeout", "100s", *words, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
            wait(lambda: proxy.reached.is_set() or process.poll() is not None, DEADLINE, "the breakpoint")
            if not proxy.reached.is_set():
                self.fail(process.communicate())
            yield
            proxy.release()
            self.stdout, self.stderr = process.communicate(timeout=DEADLINE)
            self.assertEqual(process.returncode, code, self.stderr)


class BackupTest(PausingCase):
    def fill(self, value: bytes) -> int:
        self.txn_id = os.urandom(16)
        return int(self.commit(*(part(key, value) for key in reversed(KEYS) for part in (put, emit)), txn_id=self.txn_id).timestamp)

    def check_restored(self, values: bytes, *options: Any) -> None:
        self.name = "copy-" + os.urandom(4).hex()
        self.assertNotIn("warning", self.cli("backup", "restore", self.folder, "--into", self.name, *options).stderr)
        self.assertEqual((self.rows(), self.payloads()), (dict.fromkeys(KEYS, values[-1:]), values * len(KEYS)))
        self.assertTrue(self.gateway.data_service.TxnStatus(pb.TxnStatusRequest(keyspace=self.name, txn_id=self.txn_id, key=b"z"), timeout=30).known)

    def follow(self, address: str, interval: str = "1s") -> Any:
        follower = self.spawn(LIGHTCONE, "--address", address, "--timeout", "100s", "--format", "json", "backup", "follow", self.name,
                              "--to", self.folder, "--interval", interval, stdout=subprocess.PIPE)
        follower.stdout.readline()
        return follower

    def test_a_merge_waits_for_a_running_backup(self) -> None:
        self.fill(b"1")
        with self.paused(at_call("RecordExport"), "backup", "create", self.name, "--to", self.folder):
            self.start_merge(b"p")
            self.wait_for_reason(b"p", "pin")
        self.wait_until_merged(b"p")
        self.check_restored(b"1")

    def test_an_incremental_backup_starts_with_an_outdated_map(self) -> None:
        self.fill(b"1")
        self.cli("backup", "create", self.name, "--to", self.folder)
        self.fill(b"2")
        with self.paused(at_call("ShardRetain"), "backup", "create", self.name, "--to", self.folder, "--since", "last"):
            self.merge(b"p", b"h")
        self.assertEqual(self.ask("pin", "list", self.name)["pins"], [])
        self.check_restored(b"12")

    def test_a_continuous_backup_spans_merges(self) -> None:
        follower = self.follow(self.gateway.rpc)
        self.fill(b"1")
        self.merge(b"p")
        self.fill(b"2")
        self.merge(b"h")
        until = self.fill(b"3")
        follower.terminate()
        self.assertEqual(follower.wait(DEADLINE), 0)
        self.check_restored(b"123", "--until", until)

    def test_a_continuous_backup_finds_changes_that_moved_to_a_shard_it_has_read(self) -> None:
        def at_last_shard(method: str, message: bytes) -> bool:
            request = pb.RecordExportRequest.FromString(message if method == "RecordExport" else b"")
            return bool(request.after and b"p" in request.resume)
        with Breakpoint(self.gateway.rpc, at_last_shard) as proxy:
            follower = self.follow(proxy.address, "10m")
            until = self.fill(b"1")
            follower.terminate()  # it saves one more segment
            self.assertTrue(proxy.reached.wait(DEADLINE))
            self.merge(b"p")
            self.split(b"p")
            proxy.release()
            self.assertEqual(follower.wait(DEADLINE), 0)
        self.check_restored(b"1", "--until", until)

    def test_a_merge_waits_for_an_in_place_restore(self) -> None:
        self.write(b"good")
        self.cli("backup", "create", self.name, "--to", self.folder)
        bad = self.write(b"bad")
        keyspace = self.shard(b"a").start
        with self.paused(at_fence(pb.FENCE_ACTION_DECIDE, keyspace), "backup", "restore", self.folder, "--into", self.name, "--replace"):
            self.start_merge(b"p")
            self.wait_for_reason(b"p", "restore")
        self.wait_until_merged(b"p")
        self.assertEqual(self.rows(), dict.fromkeys(KEYS, b"good"))
        self.assertEqual(self.rows(consistency=pb.CONSISTENCY_AT, at=bad), dict.fromkeys(KEYS, b"bad"))
        self.write(b"new")

    def test_a_staging_keyspace_does_not_merge(self) -> None:
        self.fill(b"1")
        self.cli("backup", "create", self.name, "--to", self.folder)
        with self.paused(at_call("RecordImport"), "backup", "restore", self.folder, "--into", "copy"):
            staging, = (it["name"] for it in self.ask("keyspace", "list")["keyspaces"] if it["name"].startswith("restoring-"))
            self.refused("restored", "shard", "merge", resharding.shard_at(self.gateway, staging, b"").id)
        self.assertEqual(self.rows("copy"), self.rows())

    def test_an_in_place_restore_reaches_back_before_a_merge(self) -> None:
        good = self.write(b"good")
        self.write(b"bad")
        self.merge(b"p")
        self.start_merge(b"h")
        self.cli("backup", "restore", self.name, "--from", "live", "--at", good, "--into", self.name, "--replace")
        self.wait_until_merged(b"h")
        self.assertEqual(self.rows(), dict.fromkeys(KEYS, b"good"))
        self.write(b"new")


class KeyspaceTest(MergeCase):
    def test_a_merge_does_not_cross_keyspaces(self) -> None:
        self.cluster.create("next", shards=1)
        last = self.shard(b"z").id
        self.refused("last", "shard", "merge", last)
        request = pb.ShardMergeRequest(shard=last, right=resharding.shard_at(self.gateway, "next", b"").id)
        self.assertRaisesRegex(Exception, "last", self.gateway.admin.ShardMerge, request, timeout=30)

    def test_a_deleted_keyspace_merges_only_once_it_is_restored(self) -> None:
        self.write(b"1")
        first = self.shard(b"a").id
        self.cli("keyspace", "delete", self.name)
        self.refused("deleted", "shard", "merge", first)
        self.cli("keyspace", "restore", self.name)
        self.merge(b"h")
        self.assertEqual(self.rows(), dict.fromkeys(KEYS, b"1"))

    def test_a_rename_does_not_disturb_a_merge(self) -> None:
        self.write(b"1")
        self.start_merge(b"h")
        self.cli("keyspace", "alter", self.name, "--name", "renamed")
        self.name = "renamed"
        self.wait_until_merged(b"h")
        self.assertEqual((self.boundaries(), self.rows()), ([b"p"], dict.fromkeys(KEYS, b"1")))

    def test_erasure_removes_shards_that_are_merging(self) -> None:
        self.name = "erased"
        self.cluster.create(self.name, shards=32)
        shards = {shard.id for shard in self.cluster.shards(self.name, self.gateway)}
        for key in self.boundaries()[::2]:
            self.start_merge(key)
        wait(lambda: len(self.boundaries()) < 31, DEADLINE, "the first merge")
        self.cli("keyspace", "delete", self.name)
        self.cli("keyspace", "erase", self.name)
        wait(lambda: shards.isdisjoint(it.id for it in self.gateway.admin.MapGet(pb.MapGetRequest(), timeout=30).shards), DEADLINE, "the erasure")
        self.check_no_stray_replicas()


class VanishedShardTest(PausingCase):
    """A command has learned of a shard that is then absorbed."""

    def test_waiting_for_leaders_skips_it(self) -> None:
        with self.paused(at_call("ShardShow"), "keyspace", "alter", self.name, "--leaders", "region1", "--wait", "--wait-seconds", 60):
            self.merge(b"p")

    def test_waiting_for_its_move_ends(self) -> None:
        with self.paused(at_call("ShardShow"), "shard", "place", self.shard(b"z").id, "--voters", 1, "--wait", "--wait-seconds", 5, code=1):
            wait(lambda: not self.shard(b"z").targets, DEADLINE, "the move")
            self.merge(b"p")
        self.assertIn("merged", self.stderr)

    def test_a_cancel_races_with_the_merge(self) -> None:
        self.write(b"1")
        for turn in range(12):
            self.split(b"p")
            right = self.shard(b"z").id
            self.start_merge(b"p")
            time.sleep(0.001 * 2**turn)
            self.cli("op", "cancel", "shard", right, check=False)
            self.assertEqual(self.rows(), dict.fromkeys(KEYS, b"1"))
            wait(lambda: not self.shard(b"z").merge, DEADLINE, "the end of the merge")

    def test_a_listing_shows_each_key_once(self) -> None:
        def at_second_page(method: str, message: bytes) -> bool:
            return method == "ShardList" and bool(pb.ShardListRequest.FromString(message).resume)
        self.cluster.create("many", shards=1002, replicas=1)
        last = self.gateway.admin.ShardList(pb.ShardListRequest(keyspace="many", limit=1000), timeout=30).shards[-1].id
        with self.paused(at_second_page, "--format", "json", "shard", "list", "many"):
            self.cli("shard", "merge", last)
        listings = json.loads(self.stdout), self.ask("shard", "list", "many")
        during, after = ([(it["id"], it["epoch"]) for it in listing["shards"]] for listing in listings)
        self.assertEqual(during[990:], after[990:])
        self.cli("keyspace", "delete", "many")
        self.cli("keyspace", "erase", "many")
