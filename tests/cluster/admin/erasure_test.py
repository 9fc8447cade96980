# SPDX-License-Identifier: Apache-2.0
"""Follows docs/how-to/erase-personal-data.md, and then searches every file of the nodes and the ledger."""
import json
import os
import pathlib
import re
import shlex
import subprocess
import time
import unittest

from cluster import LIGHTCONE, ROOT, Cluster, Node, get, put, wait
from file_search import files_with
from stubs import pb, rpc
from topic_case import consume

KEY = "user/4711"


def secret(label: str) -> str:
    """Repeats itself, so that a compressed block does not contain it literally."""
    return f"{label}-{os.urandom(6).hex() * 8}"


class ErasureTest(unittest.TestCase):
    cluster: Cluster
    root: pathlib.Path

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(Cluster(3)).found()
        cls.root = pathlib.Path(cls.cluster.directory.name)

    def start(self, command: str) -> subprocess.Popen[str]:
        process = self.enterContext(subprocess.Popen(
            [os.path.abspath(LIGHTCONE), "--address", self.cluster.addresses, *shlex.split(command)], cwd=self.root, text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT))
        self.addCleanup(process.kill)
        return process

    def cli(self, command: str, stdin: str = "", code: int = 0) -> str:
        process = self.start(command)
        try:
            output, _ = process.communicate(stdin, timeout=120)
        except subprocess.TimeoutExpired as error:
            self.fail(f"{command}: {error.output!r}")
        self.assertEqual(process.returncode, code, f"{command}: {output}")
        return output

    def expect(self, process: subprocess.Popen[str], pattern: str) -> None:
        assert process.stdout is not None
        seen = ""
        while not re.search(pattern, seen):
            line = process.stdout.readline()
            self.assertTrue(line, f"{pattern} is missing from: {seen}")
            seen += line

    def id_of(self, keyspace: str) -> int:
        return int(json.loads(self.cli(f"--format json keyspace show {keyspace}"))["id"])

    def follow_page(self, heading: str) -> None:
        section = (ROOT / "docs/how-to/erase-personal-data.md").read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
        for command in re.findall(r"^ *\$ lightcone (.*)", section, re.MULTILINE):
            self.cli(command)

    def restart_nodes(self) -> None:
        for node in self.cluster.nodes:
            self.assertEqual(node.stop(), 0)
            node.start()
            self.cluster.wait_until_whole()

    def isolate(self, alone: Node) -> None:
        alone.admin.DevBlock(pb.DevBlockRequest(nodes=[number for number, node in self.cluster.node_ids().items() if node is not alone]), timeout=30)
        self.addCleanup(alone.admin.DevBlock, pb.DevBlockRequest(), timeout=30)

    def assert_on_every_node(self, suffix: str, *needles: str) -> None:
        for node in self.cluster.nodes:
            for needle in needles:
                wait(lambda: suffix in {path.suffix for path in files_with(node.data, needle)}, 60, f"{needle} in a {suffix} file")

    def test_a_key(self) -> None:
        self.cli("keyspace create users --provenance on --split-at m")
        self.cli("outbox topics create users mail")
        self.cli("ledger keygen example.com/users --out users")
        self.cli("ledger follow users --to ledger --signing-key users.key --once")
        old, note, prepared, message, dead, binary, unflushed, kept = map(secret, "old note prepared message dead binary unflushed kept".split())
        self.cli(f"kv put users {KEY} {old} --note {note}")
        put(self.cluster.nodes[0], "users", KEY.encode(), b"\xff" + binary.encode())
        self.cli("txn run users -", f"emit mail {KEY} {dead}\n")
        outbox = rpc.OutboxStub(self.cluster.nodes[0].channel)
        pending, = outbox.Show(pb.OutboxShowRequest(keyspace="users", topic="mail"), timeout=30).effects
        outbox.Amend(pb.OutboxAmendRequest(keyspace="users", amendment="AMENDMENT_BURY", effects=[consume(pending).consume]), timeout=30)
        self.cli("txn run users -", f"put a {kept}\nput {KEY} {prepared}\nemit mail {KEY} {message}\n")
        stored = [KEY, old, note, prepared, binary, message, dead]
        self.assert_on_every_node(".seg", *stored)
        self.restart_nodes()
        self.assert_on_every_node(".sst", *stored)
        self.assertFalse(any(old.encode() in path.read_bytes() for path in self.root.rglob("*.sst")), "the tables are not compressed")
        self.cli(f"kv put users {KEY} {unflushed}")
        self.start("--quiet ledger follow users --to ledger --signing-key users.key --interval 1s")
        for needle in (KEY, old, note, prepared, binary, unflushed):
            wait(lambda: files_with(self.root / "ledger", needle), 60, f"{needle} in the ledger")

        self.follow_page("Erase a key")
        self.assertEqual(files_with(self.root, *stored[1:], unflushed), [])
        self.assertEqual([path for path in files_with(self.root, KEY) if not path.name.startswith("MANIFEST-")], [])
        self.assert_on_every_node(".sst", kept)

        for node in self.cluster.nodes:
            node.kill()
        for node in self.cluster.nodes:
            node.start()
        self.cluster.wait_until_whole()
        self.assertEqual(get(self.cluster.nodes[0], "users", b"a"), kept.encode())
        self.assertEqual(files_with(self.root, *stored, unflushed), [])

    def test_a_keyspace_on_a_node_that_was_down(self) -> None:
        value = secret("visitor")
        self.cli("keyspace create visitors")
        self.cli("keyspace alter visitors --retention forever")
        self.cli(f"kv put visitors a {value}")
        self.assert_on_every_node(".seg", value)
        self.cli("keyspace create missed")
        self.cli(f"kv put missed a {value}")
        late = self.cluster.nodes[2]
        number = next(number for number, node in self.cluster.node_ids().items() if node is late)
        late.stop()
        self.cli("keyspace delete missed")
        output = self.cli("--timeout 3s cluster purge --erased --wait-seconds 1", code=1)
        self.assertIn(f"node {number} must be started or decommissioned", output)
        self.assertIn("the deleted keyspace missed keeps its data", output)
        self.cli("keyspace erase missed")
        late.start()
        self.follow_page("Erase a keyspace")
        self.assertEqual(files_with(self.root, value), [])

    def test_retention_a_pin_and_a_crash_only_delay_it(self) -> None:
        self.cli("keyspace create held")
        self.cli("keyspace alter held --retention forever")
        node, value = self.cluster.nodes[0], secret("held")
        at = put(node, "held", b"a", value.encode()).timestamp
        self.cli("kv delete held a")
        purge = self.start("cluster purge held --wait-seconds 120")
        self.expect(purge, r"the retention period of held \(forever\)")
        self.cli("keyspace alter held --retention 1h")
        self.expect(purge, r"the retention period of held \(1 ?h")
        keyspace = self.id_of("held")
        node.admin.ShardRetain(pb.ShardRetainRequest(keyspace_id=keyspace, pin=pb.Pin(id=7, at=at, owner="report"), ttl_ms=600000), timeout=30)
        self.cli("keyspace alter held --retention 10s")
        self.expect(purge, r"pin 0+7 \(report\)")
        self.assertIn(value, self.cli(f"kv get held a --at {at}"))
        self.cli("pin release held 0000000000000007")
        self.expect(purge, "rewriting files")
        node.kill()
        node.start()
        self.expect(purge, r"purged all nodes \(3\)")
        self.assertEqual(files_with(self.root, value), [])

    def test_homes_etcd_keyspaces_and_expired_keys(self) -> None:
        self.cli("keyspace create carts --everywhere")
        self.cli("keyspace alter carts --retention 10s")
        self.cli("keyspace create config --etcd")
        self.cli("keyspace alter config --retention 10s")
        self.cli("keyspace create sessions")
        self.cli("keyspace alter sessions --retention 10s")
        cart, setting, session = map(secret, ("cart", "setting", "session"))
        self.cli(f"kv put sessions a {session} --ttl 1s")
        self.cli(f"kv put carts@region1 a {cart}")
        self.cli(f"kv put config a {setting}")
        self.assert_on_every_node(".seg", cart, setting, session)
        wait(lambda: get(self.cluster.nodes[0], "sessions", b"a") is None)
        self.cli("kv delete config a")
        first, _, last = self.cluster.nodes
        self.isolate(last)
        first.data_service.Commit(pb.CommitRequest(keyspace="carts@region1", mutations=[pb.Mutation(delete=pb.Delete(key=b"a"))]), timeout=30)
        purge = self.start("cluster purge carts config sessions --wait-seconds 120")
        self.expect(purge, "may lack deletes from other homes")
        last.admin.DevBlock(pb.DevBlockRequest(), timeout=30)
        self.expect(purge, "purged all nodes")
        self.assertEqual(files_with(self.root, cart, setting, session), [])

    def test_a_watched_key_that_had_yet_to_expire(self) -> None:
        self.cli("keyspace create visits")
        self.cli("keyspace alter visits --retention 10s")
        key = secret("visitor")
        watch = self.start("watch visits --after 0")
        self.cli("kv put visits first x")
        self.expect(watch, "first")
        self.cli(f"kv put visits {key} x --ttl 1h")
        self.cli(f"kv delete visits {key}")
        self.expect(self.start("cluster purge visits --wait-seconds 120"), "purged all nodes")
        self.assertEqual([path for path in files_with(self.root, key) if not path.name.startswith("MANIFEST-")], [])
        self.cli("kv put visits last x")
        self.expect(watch, "last")

    def test_a_home_that_is_removed_before_it_has_the_delete(self) -> None:
        self.cli("keyspace create baskets --everywhere")
        self.cli("keyspace alter baskets --retention 10s")
        first, _, last = self.cluster.nodes
        value = secret("basket")
        self.cli(f"kv put baskets@region1 a {value}")
        wait(lambda: get(last, "baskets@region3", b"a"))
        self.isolate(last)
        first.data_service.Commit(pb.CommitRequest(keyspace="baskets@region1", mutations=[pb.Mutation(delete=pb.Delete(key=b"a"))]), timeout=30)
        purge = self.start("cluster purge baskets --wait-seconds 60")
        self.expect(purge, "may lack deletes from other homes")
        wait(lambda: self.start("keyspace alter baskets --homes region1,region2 --force").wait() == 0, 60, "the removal")
        last.admin.DevBlock(pb.DevBlockRequest(), timeout=30)
        self.expect(purge, "changed during the purge")
        self.assertEqual(purge.wait(), 1)
        self.cli(re.findall(r"`(keyspace erase baskets.*)`", self.cli("cluster purge baskets", code=1))[0])
        self.cli("cluster purge baskets")
        self.assertEqual(files_with(self.root, value), [])

    def test_a_log_that_a_lagging_replica_needs_stays(self) -> None:
        self.cli("keyspace create lagging")
        first, _, last = self.cluster.nodes
        self.isolate(last)
        at = max(put(first, "lagging", b"a", b"", timeout=60).timestamp for _ in range(3))
        request = pb.NodePurgeRequest(before=at)
        for _ in range(10):  # each poll may start a flush, which would truncate the log
            self.assertEqual(first.admin.NodePurge(request, timeout=30).done, False)
            time.sleep(0.1)
        self.assertIn("keeps its Raft log", first.admin.NodePurge(request, timeout=30).waiting_for)
        last.admin.DevBlock(pb.DevBlockRequest(), timeout=30)
        wait(lambda: first.admin.NodePurge(request, timeout=30).done, 90, "the truncation")

    def test_a_node_that_gains_a_replica_is_no_longer_ready(self) -> None:
        self.cluster.create("moving", shards=1, replicas=1)
        shard, = self.cluster.shards("moving", self.cluster.nodes[0])
        number, node = next(item for item in self.cluster.node_ids().items() if item[0] != shard.leader)
        request = pb.NodePurgeRequest(before=put(node, "moving", b"a", b"").timestamp, keyspace_ids=[self.id_of("moving")])
        wait(lambda: node.admin.NodePurge(request, timeout=30).done, 90, "the node without a replica")
        self.cli(f"shard move {shard.id} --from {shard.leader} --to {number} --wait")
        self.assertFalse(node.admin.NodePurge(request, timeout=30).done)

    def test_it_starts_after_the_messages_of_a_deleted_topic_are_gone(self) -> None:
        self.cli("keyspace create news")
        self.cli("outbox topics create news mail")
        self.cli("txn run news -", "emit mail a hello\n")
        request = pb.NodePurgeRequest(keyspace_ids=[self.id_of("news")])

        def reasons() -> str:
            return "".join(node.admin.NodePurge(request, timeout=30).waiting_for for node in self.cluster.nodes)
        self.start("outbox topics delete news mail --force")
        wait(lambda: "deleted topics" in reasons())
        wait(lambda: not reasons(), 90, "the removal")

    def test_the_copies_that_a_restore_leaves(self) -> None:
        self.cli("keyspace create shop")
        self.cli("keyspace create restoring-shop-0123abcd")
        self.assertIn("an unfinished restore keeps its data in restoring-shop-", self.cli("cluster purge shop --wait-seconds 1", code=1))
        erase = f"keyspace erase shop --id {self.id_of('shop')}"
        self.cli("keyspace alter restoring-shop-0123abcd --name shop --replace")
        self.assertIn(erase, self.cli("cluster purge shop --wait-seconds 1", code=1))
        self.cli(erase)
        self.expect(self.start("cluster purge shop --wait-seconds 120"), "the retention period of shop")

    def test_keyspaces_that_change_while_it_waits(self) -> None:
        purges = []
        for name in "undone", "renamed":
            self.cli(f"keyspace create {name}")
            purges.append(self.start(f"cluster purge {name} --wait-seconds 60"))
            self.expect(purges[-1], "retention period")
        for command in ("alter undone --name aside", "create undone", "delete undone", "alter aside --name undone",
                        "alter renamed --name aside", "alter undone --retention 10s", "alter aside --retention 10s"):
            self.cli(f"keyspace {command}")
        undone, renamed = (purge.communicate(timeout=120)[0] for purge in purges)
        self.assertIn("same name may hold a copy", undone)
        self.assertIn("changed during the purge", renamed)
        self.assertNotIn("continue it with --before", renamed)
        self.assertEqual([purge.returncode for purge in purges], [1, 1])

    def test_a_split_in_the_middle_keeps_no_key(self) -> None:
        self.cli("keyspace create halved")
        self.cli("keyspace alter halved --retention 10s")
        keys = [f"{letter}{secret('')}@example.org/{row}" for letter in "abcdefghijklmnopqrstuvwxy" for row in range(3)]
        self.cli("txn run halved -", "".join(f"put {key} 1\n" for key in keys))
        self.cli(f"shard split {self.cluster.shards('halved', self.cluster.nodes[0])[0].id}")
        self.assertEqual(len(self.cluster.shards("halved", self.cluster.nodes[0])), 2)
        self.cli("txn run halved -", "".join(f"delete {key}\n" for key in keys))
        self.assertNotIn("boundar", self.cli("cluster purge halved"))
        self.assertNotIn("example.org", self.cli("shard list halved"))

    def test_it_fails_on_a_boundary_that_was_a_key(self) -> None:
        self.cli("keyspace create bounded --shards 40")
        self.cli("keyspace alter bounded --retention 10s")
        kept, deleted, merged = (f"~/415555010{digit}" for digit in "345")
        self.cli("txn run bounded -", "".join(f"put {key} 1\n" for key in (kept, deleted, merged)))
        self.cli(f"shard split {self.cluster.shards('bounded', self.cluster.nodes[0])[-1].id} {kept} {deleted} {merged}")
        wait(lambda: len(self.cluster.shards("bounded", self.cluster.nodes[0])) == 43, what="the splits")
        self.cli(f"shard merge {self.cluster.shards('bounded', self.cluster.nodes[0])[-2].id}")
        self.cli("txn run bounded -", f"delete {deleted}\ndelete {merged}\n")
        output = self.cli("cluster purge bounded", code=1)
        self.assertCountEqual(re.findall("may be part of a deleted key: (.*)", output), [deleted, merged])
        advice, = re.findall(r"--keep-boundaries --before \d+", output)
        self.assertIn(deleted, self.cli(f"cluster purge bounded {advice}"))

    def test_mistakes(self) -> None:
        self.assertIn("give a KEYSPACE or --erased", self.cli("cluster purge", code=2))
        self.assertIn("use --erased", self.cli("cluster purge absent", code=1))
        self.assertIn("in the past", self.cli("cluster purge --erased --before 2040-01-01T00:00:00Z", code=2))
