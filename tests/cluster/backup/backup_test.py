# SPDX-License-Identifier: Apache-2.0
"""Backups and restores on real processes: beside writes, with nodes and commands killed, and with damaged files."""
import base64
import json
import pathlib
import random
import shutil
import signal
import subprocess
import tempfile
import unittest

import grpc

from bank_load import Transfers, balances
from cluster import LIGHTCONE, Cluster, cli, get, put, shard_space, wait
from load import Load
from stubs import pb


class BackupTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3).__enter__()
        cls.addClassCleanup(cls.cluster.__exit__, None, None, None)
        cls.cluster.found()

    def setUp(self):
        self.name = f"k{random.getrandbits(40)}"
        self.cluster.create(self.name, shards=0, splits=[b"5", b"M", b"m"])
        self.node = self.cluster.nodes[0]
        self.dir = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "my backups" / "daily"

    def command(self, *words, **more):
        return cli(*map(str, words), address=self.cluster.addresses, **more)

    def ask(self, *words):
        return json.loads(self.command("--format", "json", *words).stdout)

    def refused(self, text, *words):
        answer = self.command(*words, check=False)
        self.assertNotEqual(answer.returncode, 0)
        self.assertIn(text, answer.stderr)

    def start(self, *words):
        process = subprocess.Popen([LIGHTCONE, "--address", self.cluster.addresses, "--format", "json", *map(str, words)],
                                   stdout=subprocess.PIPE, text=True)
        self.addCleanup(process.communicate)
        self.addCleanup(process.kill)
        return process

    def fill(self, count, size=200):
        rows = ({"key": f"{random.choice('1Bkx')}{number:06}", "value_base64": base64.b64encode(random.randbytes(size)).decode()}
                for number in range(count))
        self.command("kv", "import", self.name, "-", "--replace", stdin="".join(json.dumps(row) + "\n" for row in rows))

    def export(self, name, *words):
        return self.command("kv", "export", name, *words).stdout

    def create(self, *words):
        return self.ask("backup", "create", self.name, "--to", self.dir, *words)["backup"]

    def restored(self, *words):
        name = f"r{random.getrandbits(40)}"
        self.command("backup", "restore", self.dir, "--into", name, *words)
        return self.export(name)

    def pins(self):
        return self.ask("pin", "list", self.name)["pins"]

    def test_every_kind_of_row_comes_back(self):
        first = self.create("--since", "last")
        self.assertEqual((first["rows"], first["parent"], self.restored()), (0, None, ""))
        rows = {b"\x00": b"", b"\xff\xff\xff": bytes(range(256)), b"k" * 4096: random.randbytes(1 << 20), b"line\n": b"\r\n"}
        for key, value in rows.items():
            put(self.node, self.name, key, value)
        merges = [pb.Merge(key=b"typed-%d" % kind, type=kind, **({"amount": 5} if kind <= 2 else {"element": b"x"})) for kind in range(1, 6)]
        commit = self.node.data_service.Commit
        old = commit(pb.CommitRequest(keyspace=self.name, mutations=[pb.Mutation(merge=merge) for merge in merges]), timeout=10).timestamp
        self.command("keyspace", "alter", self.name, "--retention", "36h")
        self.assertEqual(self.create("--object-size", 1000)["rows"], 9)
        copy = self.name + "-copy"
        self.command("backup", "restore", self.dir, "--into", copy)
        self.assertEqual(self.export(copy), self.export(self.name))
        self.assertEqual(len(Cluster.shards(copy, self.node)), 4)
        self.assertEqual([item["retention_ms"] for item in self.ask("keyspace", "list")["keyspaces"] if item["name"] == copy], [36 * 3600000])
        stale = pb.CommitRequest(keyspace=copy, conditions=[pb.Condition(key=b"typed-1", version_equals=old)])
        self.assertEqual(commit(stale, timeout=10).result, pb.COMMIT_RESULT_CONDITION_FAILED)
        commit(pb.CommitRequest(keyspace=copy, mutations=[pb.Mutation(merge=merges[0])]), timeout=10)
        self.assertEqual(get(self.node, copy, b"typed-1"), b"10")
        self.refused("exists", "backup", "restore", self.dir, "--into", copy)

    def test_no_transaction_is_saved_in_half_while_nodes_die_and_shards_split(self):
        self.fill(5000)
        self.cluster.create(self.name + "-load")
        with Transfers(self.cluster, self.name) as transfers, Load(self.cluster, self.name + "-load") as load:
            wait(lambda: transfers.committed > 50)
            saving = self.start("backup", "create", self.name, "--to", self.dir, "--rate", "300k", "--object-size", "100k")
            wait(lambda: list(self.dir.glob("*/000001.rows")))
            saving.send_signal(signal.SIGSTOP)  # so that it outlasts a slow split
            self.command("shard", "split", Cluster.shards(self.name, self.node)[-1].id, "x003")
            self.assertEqual([pin["shards"] for pin in self.pins()], [5])
            self.node.kill()
            self.assertIsNone(saving.poll())
            saving.send_signal(signal.SIGCONT)
            backups = [json.loads(saving.stdout.read())["backup"]]
            self.node.start()
            self.cluster.wait_until_whole()
            backups.append(self.create("--since", "last"))
            for backup, victim in zip(backups, self.cluster.nodes[1:]):
                name = f"r{random.getrandbits(40)}"
                restoring = self.start("backup", "restore", self.dir, "--backup", backup["id"], "--into", name, "--rate", "500k")
                wait(lambda: f"restoring-{name}" in self.command("keyspace", "list").stdout)
                victim.kill()
                self.assertEqual(restoring.wait(120), 0)
                victim.start()
                self.cluster.wait_until_whole()
                rows = self.export(name)
                self.assertEqual(rows, self.export(self.name, "--at", backup["timestamp"]))
                self.assertTrue(any(balances(rows)))
                self.assertEqual(sum(balances(rows)), 0)
        load.check(self.cluster, 0)
        self.assertEqual(self.pins(), [])
        self.command("backup", "verify", self.dir, "--live")

    def test_an_incremental_backup_has_what_changed_and_what_is_gone(self):
        self.fill(2000)
        states, backups = [self.export(self.name)], [self.create()]
        for prefix in "1xk":
            self.command("kv", "delete", self.name, "--prefix", prefix + "000")
            put(self.node, self.name, b"new-" + prefix.encode(), b"value")
            put(self.node, self.name, b"same", prefix.encode())
            states.append(self.export(self.name))
            backups.append(self.create("--since", "last"))
            self.assertEqual(backups[-1]["parent"], backups[-2]["id"])
            self.assertLess(backups[-1]["size"], backups[0]["size"] / 20)
        self.assertEqual(self.create("--since", "last")["size"], 0)
        for state, backup in zip(states, backups):
            self.assertEqual(self.restored("--at", backup["timestamp"]), state)
        self.assertEqual(len(self.ask("backup", "verify", self.dir)["sound"]), 5)
        shutil.rmtree(self.dir / backups[1]["id"])
        self.refused(f"parent {backups[1]['id']} is missing", "backup", "verify", self.dir)
        self.refused("is missing", "backup", "restore", self.dir, "--into", "never")
        self.assertIsNone(self.create("--since", "last")["parent"])

    def test_a_slow_or_failed_backup_stops_the_journal(self):
        keyspace, = (item for item in self.ask("keyspace", "list")["keyspaces"] if item["name"] == self.name)

        def journals():
            request = pb.ShardRetainRequest(keyspace_id=keyspace["id"])
            return [pin.effects for pin in self.node.admin.ShardRetain(request, timeout=10).pins]
        self.fill(2000)
        first = self.create()
        (self.dir / first["id"] / "000001.rows").write_bytes(b"damaged")
        self.refused("000001.rows", "backup", "create", self.name, "--to", self.dir, "--since", "last")
        self.assertEqual(journals(), [False])
        self.start("backup", "create", self.name, "--to", self.dir, "--rate", "4k")
        wait(lambda: True in journals())
        wait(lambda: journals() == [False, False], 60)

    def break_off(self, *words):
        saving = self.start("backup", "create", self.name, "--to", self.dir, "--rate", "100k", "--object-size", "20k", *words)
        wait(lambda: self.dir.exists() and any(not item["finished"] and item["objects"] > 2
                                               for item in self.ask("backup", "list", self.dir)["backups"]))
        self.refused("is being written", "backup", "create", self.name, "--to", self.dir, "--resume")
        saving.kill()
        saving.wait()
        return self.ask("backup", "list", self.dir)["backups"][-1]

    def test_a_backup_and_a_restore_go_on_where_they_were_killed(self):
        for words in ((), ("--since", "last")):
            self.fill(5000)
            before = self.export(self.name)
            broken = self.break_off(*words)
            first = self.dir / broken["id"] / "000001.rows"
            written = first.stat().st_ino
            self.command("kv", "delete", self.name, "--prefix", "x")
            done = self.create("--resume")
            self.assertEqual((done["id"], first.stat().st_ino), (broken["id"], written))
            self.assertEqual(self.restored(), before)
        name = self.name + "-again"
        restoring = self.start("backup", "restore", self.dir, "--into", name, "--rate", "100k")

        def some_rows():
            names = [item["name"] for item in self.ask("keyspace", "list")["keyspaces"] if name in item["name"]]
            return names and self.export(names[0], "--prefix", "1")
        wait(some_rows)
        restoring.kill()
        with self.assertRaises(grpc.RpcError):
            get(self.node, name, b"1")
        self.refused("--resume", "backup", "restore", self.dir, "--into", name)
        self.assertRegex(self.command("backup", "restore", self.dir, "--into", name, "--resume").stderr, "(row was|rows were) already restored")
        self.assertEqual(self.export(name), before)

    def test_a_pin_outlasts_the_retention_and_a_backup_without_one_starts_over(self):
        self.command("keyspace", "alter", self.name, "--retention", "10s")
        self.fill(5000)
        broken = self.break_off()
        late = put(self.node, self.name, b"0", b"late").timestamp
        witness = self.name + "-witness"
        self.cluster.create(witness, 1)
        self.command("keyspace", "alter", witness, "--retention", "12s")
        put(self.node, witness, b"0", b"later")

        def frontier(name):
            return int(shard_space(Cluster.shards(name, self.node)[0].id, self.cluster.addresses)["gc"])
        wait(lambda: frontier(witness) > late, 60)
        self.assertEqual(self.export(self.name, "--at", broken["timestamp"]).count("\n"), 5000)
        self.command("pin", "release", self.name, self.pins()[0]["id"])
        wait(lambda: frontier(self.name) >= late, 60)
        self.refused("older than the retention", "backup", "restore", self.name, "--from", "live", "--at", broken["timestamp"], "--into", "never")
        self.assertEqual(self.create("--resume")["rows"], 5001)
        self.assertEqual((len(list(self.dir.iterdir())), self.pins()), (1, []))
        self.break_off()
        self.command("backup", "verify", self.dir, "--clean")
        self.assertEqual(len(list(self.dir.iterdir())), 1)

    def test_damage_is_found_and_nothing_half_gets_the_name(self):
        self.fill(2000)
        folder = self.dir / self.create("--object-size", "100k")["id"]
        second, manifest = folder / "000002.rows", folder / "MANIFEST"
        whole, text = second.read_bytes(), manifest.read_bytes()
        for path, content, message in ((second, whole[:5000] + bytes([whole[5000] ^ 1]) + whole[5001:], "000002.rows is damaged"),
                                       (second, whole[:-1], "is truncated"), (second, b"", "does not match the manifest"),
                                       (second, (folder / "000001.rows").read_bytes(), "does not match the manifest"),
                                       (manifest, text.replace(b'"rows": 2000', b'"rows": 1999'), "manifest is damaged"),
                                       (manifest, text[:100], "manifest is damaged")):
            path.write_bytes(content)
            self.refused(message, "backup", "verify", self.dir)
            self.refused(message, "backup", "restore", self.dir, "--into", self.name, "--replace", "--resume")
            second.write_bytes(whole)
            manifest.write_bytes(text)
        manifest.write_bytes(text.replace(b"\n", b"\r\n"))  # as a copy through another system may leave it
        self.command("backup", "verify", self.dir)
        self.assertNotIn(self.name, self.command("keyspace", "list", "--deleted").stdout)
        self.assertEqual(self.export(self.name).count("\n"), 2000)
        self.refused("No such file", "backup", "list", self.dir / "nothing")
        self.refused("Not a directory", "backup", "create", self.name, "--to", second)
        self.refused("lowercase letters", "backup", "restore", self.dir, "--into", "Users")
        self.assertEqual(self.pins(), [])

    def test_a_mistake_is_undone_without_a_backup(self):
        self.fill(1000)
        good = put(self.node, self.name, b"last", b"good").timestamp
        before = self.export(self.name)
        self.command("kv", "delete", self.name, "--prefix", "k")
        put(self.node, self.name, b"last", b"bad")
        self.command("backup", "restore", self.name, "--from", "live", "--at", good, "--into", self.name, "--replace")
        self.assertEqual(self.export(self.name), before)
        self.assertEqual([get(node, self.name, b"last") for node in self.cluster.nodes], [b"good"] * 3)
        self.command("keyspace", "restore", self.name, "--name", self.name + "-bad")
        self.assertEqual(get(self.node, self.name + "-bad", b"last"), b"bad")
        self.assertEqual(self.ask("pin", "list", self.name + "-bad")["pins"], [])
        self.refused("is called", "keyspace", "alter", self.name + "-bad", "--name", self.name)
        self.command("keyspace", "alter", self.name + "-bad", "--name", self.name, "--replace")
        self.assertEqual([get(node, self.name, b"last") for node in self.cluster.nodes], [b"bad"] * 3)


if __name__ == "__main__":
    unittest.main()
