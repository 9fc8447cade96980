#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The record that a backup, ledger or feed keeps in the cluster, and what it costs."""
import json
import pathlib
import shutil
import signal
import subprocess
import time
import unittest

import grpc
from cluster import LIGHTCONE, Cluster, cli, shard_space, wait
from merge_case import MergeCase
from resharding import DEADLINE
from stubs import pb
from topic_case import put


class FollowerTest(MergeCase):
    splits = [b"h", b"p"]

    def send(self, *words, file="out"):
        return self.command("feed", "send", self.name, "search", "--file", self.folder / file, "--after", "now", *words, stderr=subprocess.PIPE)

    def events(self, file="out"):
        path = self.folder / file
        return [json.loads(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []

    def pins(self):
        return self.ask("pin", "list", self.name)["pins"]

    def reach(self, timestamp, count=1):
        wait(lambda: sum(int(it["at"] or 0) >= timestamp for it in self.pins()) == count, DEADLINE, "the followers' positions")

    def touch(self, key=b"a"):
        return self.commit(put(key)).timestamp

    def ends(self, process, code, text=""):
        said = process.communicate(timeout=DEADLINE)[1]
        self.assertEqual(process.returncode, code, said)
        self.assertIn(text, said)

    def gc(self, key):
        return int(shard_space(self.shard(key).id, self.gateway.rpc)["gc"] or 0)

    def set(self, number, at=0, **more):
        keyspace = int.from_bytes(self.shard(b"a").start[:4], "big")
        request = pb.FollowerSetRequest(keyspace_id=keyspace, pin=pb.Pin(id=number, at=at, follower={}), ttl_ms=600000, **more)
        return self.gateway.admin.FollowerSet(request, timeout=DEADLINE)

    def test_a_feed_keeps_its_range(self):
        sender = self.send("--prefix", "a")
        self.reach(1)
        sender.terminate()
        self.ends(sender, 0)
        self.touch(b"a-while-down")
        self.ends(self.send("--scan"), 1, "follows another range")
        self.send("--prefix", "a")
        wait(lambda: any(it.get("key") == "a-while-down" for it in self.events()), DEADLINE, "the missed change")

    def test_a_second_sender_is_refused_until_the_first_is_gone(self):
        first = self.send()
        self.reach(1)
        self.ends(self.send(file="copy"), 1, "another sender is running")
        self.assertEqual(self.events("copy"), [])
        first.kill()
        self.touch(b"later")
        self.send()
        wait(lambda: any(it.get("key") == "later" for it in self.events()), DEADLINE, "the next sender")

    def test_idle_followers_write_only_to_the_first_shard_and_are_not_audited(self):
        self.cli("ledger", "keygen", "example.com/a", "--out", self.folder / "key")
        self.send("--prefix", "a")
        self.command("backup", "follow", self.name, "--to", self.folder / "backup", "--interval", "1s")
        self.command("ledger", "follow", self.name, "--to", self.folder / "ledger", "--signing-key", self.folder / "key.key", "--interval", "1s")
        self.reach(self.touch(), 3)
        wait(lambda: len(self.pins()) == 3, DEADLINE, "the end of the base backup")

        def costs():
            last = self.shard(b"z")
            space = self.gateway.admin.ShardRetain(pb.ShardRetainRequest(keyspace_id=int.from_bytes(last.start[:4], "big"), key=b"z"), timeout=30)
            audited = sum("audit.admin" in line for node in self.cluster.nodes for line in node.log_text().splitlines())
            return len(space.pins), audited
        before = costs()
        for _ in range(3):
            self.reach(self.touch(), 3)
        self.assertEqual(costs(), before)
        self.assertEqual(before[0], 0)
        self.assertGreater(before[1], 0)

    def test_every_node_answers_for_the_first_shard(self):
        for self.gateway in self.cluster.nodes:
            self.assertEqual(self.set(1, claim=True).pin.id, 1)
            self.assertEqual(self.set(1).pin.id, 1)

    def test_many_followers_leave_room_for_a_backup(self):
        for number in range(1, 201):
            self.set(number, claim=True)
        self.cli("backup", "create", self.name, "--to", self.folder / "backup")
        self.assertEqual(len(self.pins()), 200)
        with self.assertRaises(grpc.RpcError) as caught:
            self.set(201)
        self.assertIn("expired or was released", caught.exception.details())

    def test_every_shard_follows_the_oldest_position_through_splits_and_merges(self):
        first = self.touch(b"z")
        self.set(1, first, claim=True)
        self.cli("keyspace", "alter", self.name, "--retention", "10s")
        self.split(b"x")
        wait(lambda: self.gc(b"z") >= first, DEADLINE, "garbage collection")
        second, third = self.touch(b"z"), self.touch(b"z")
        self.assertEqual(self.gc(b"z"), first)
        self.set(1, second)
        wait(lambda: self.gc(b"z") >= second, DEADLINE, "the saved position")
        self.merge(b"x", b"p")
        self.assertEqual(self.gc(b"z"), second)
        self.cli("pin", "release", self.name, "1")
        wait(lambda: self.gc(b"z") >= third, DEADLINE, "the release")
        self.check_replicas_agree()


class PartialResetTest(unittest.TestCase):
    """The second shard's node goes back to a copy of its files, and the first shard's keeps its own."""

    def setUp(self):
        self.cluster = self.enterContext(Cluster(2)).found(1)
        self.folder = pathlib.Path(self.cluster.directory.name)
        self.cluster.create("shop", 2, 1, splits=[b"m"])
        self.run_cli("ledger", "keygen", "example.com/a", "--out", self.folder / "key")
        leaders = [self.cluster.node_ids()[it.leader] for it in self.cluster.shards("shop", self.cluster.nodes[0])]
        self.assertIsNot(*leaders)
        self.victim = leaders[1]

    def run_cli(self, *words, **more):
        return cli(*map(str, words), address=self.cluster.addresses, **more)

    def start(self, *words):
        command = [LIGHTCONE, "--address", self.cluster.addresses, "--format", "json", *map(str, words)]
        process = self.enterContext(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True))
        self.addCleanup(process.kill)
        return process

    def restart(self, change):
        for node in self.cluster.nodes:
            node.kill()
        change(self.victim.data, self.folder / "copy")
        for node in self.cluster.nodes:
            node.start()
        self.cluster.wait_until_whole(120)

    def save(self, follower, key):
        request = pb.CommitRequest(keyspace="shop", mutations=[put(key)])
        timestamp = self.cluster.nodes[0].data_service.Commit(request, timeout=DEADLINE, wait_for_ready=True).timestamp
        while int(json.loads(follower.stdout.readline())["saved_until"]) < timestamp:
            pass

    def test_a_backup_starts_a_new_chain_and_a_ledger_reports_a_gap(self):
        ledger = "ledger", "follow", "shop", "--to", self.folder / "ledger", "--signing-key", self.folder / "key.key", "--once"
        backup = "backup", "follow", "shop", "--to", self.folder / "backup", "--interval", "1s"
        follower = self.start(*backup)
        self.save(follower, b"z-kept")
        self.run_cli(*ledger)
        self.restart(shutil.copytree)
        self.run_cli(*ledger)
        self.save(follower, b"z-undone")
        self.run_cli(*ledger)
        self.assertEqual(len(list(self.folder.glob("backup/*/MANIFEST"))), 1)
        follower.kill()
        self.restart(lambda data, copy: (shutil.rmtree(data), shutil.move(copy, data)))
        for _ in range(2):
            self.assertRegex(self.run_cli(*ledger, check=False).stderr, "(?s)reset to older files.*--accept-gap")
        self.run_cli(*ledger, "--accept-gap")
        self.run_cli(*ledger)
        self.save(self.start(*backup), b"z-new")
        self.run_cli("backup", "restore", self.folder / "backup", "--into", "again")
        self.assertEqual([json.loads(it)["key"] for it in self.run_cli("kv", "export", "again").stdout.splitlines()], ["z-kept", "z-new"])

    def test_a_ledger_seals_what_it_has_of_a_shard_that_is_lost(self):
        follower = self.start("ledger", "follow", "shop", "--to", self.folder / "ledger", "--signing-key", self.folder / "key.key",
                              "--interval", "8s")
        before = int(json.loads(follower.stdout.readline())["records"])
        self.run_cli("kv", "put", "shop", "z-last", "v")
        time.sleep(4)  # for the change to arrive
        self.victim.kill()
        self.assertGreater(int(json.loads(follower.stdout.readline())["records"]), before + 1)

    def test_a_running_backup_notices_it_too(self):
        follower = self.start("backup", "follow", "shop", "--to", self.folder / "backup", "--interval", "1s")
        self.save(follower, b"z-kept")
        self.victim.process.send_signal(signal.SIGSTOP)
        shutil.copytree(self.victim.data, self.folder / "copy")
        self.victim.process.send_signal(signal.SIGCONT)
        self.save(follower, b"z-undone")
        follower.send_signal(signal.SIGSTOP)
        self.restart(lambda data, copy: (shutil.rmtree(data), shutil.move(copy, data)))
        follower.send_signal(signal.SIGCONT)
        self.save(follower, b"z-new")
        self.run_cli("backup", "restore", self.folder / "backup", "--into", "again")
        self.assertEqual([json.loads(it)["key"] for it in self.run_cli("kv", "export", "again").stdout.splitlines()], ["z-kept", "z-new"])


class RebuildTest(unittest.TestCase):
    def test_senders_exit_when_another_cluster_has_the_address(self):
        cluster = self.enterContext(Cluster(1)).found()
        node, folder = cluster.nodes[0], pathlib.Path(cluster.directory.name)
        cluster.create("shop", 1, 1)
        cli("outbox", "topics", "create", "shop", "mail", address=node.rpc)
        senders = []
        for words in ("feed send shop search --after now", "outbox send shop mail"):
            command = [LIGHTCONE, "--address", node.rpc, *words.split(), "--file", folder / "out"]
            senders.append(self.enterContext(subprocess.Popen(command, stderr=subprocess.PIPE, text=True)))
            self.addCleanup(senders[-1].kill)
            self.assertIn("Ctrl-C", senders[-1].stderr.readline())
        node.kill()
        shutil.rmtree(node.data)
        node.start()
        cluster.found()
        for sender in senders:
            self.assertIn("another cluster", sender.communicate(timeout=DEADLINE)[1].splitlines()[-1])
            self.assertEqual(sender.returncode, 1)


if __name__ == "__main__":
    unittest.main()
