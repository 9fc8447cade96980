#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Nodes of former releases and of today in one cluster: there, back, there again, and then for good.

A release runs its own binaries. An unreleased version is today's binary with a cap, except under `run --history` (versions.py).
"""
import concurrent.futures
import contextlib
import json
import os
import pathlib
import queue
import subprocess
import tempfile
import unittest

import grpc

import cluster as clusters
from apart import ROWS, outrun, replica_of, roles
from cluster import Cluster, Node, cli, free_ports, get, put, wait
from load import Load
from stubs import pb, rpc
from versions import FORMER, LATEST, RELEASES, TABLE, capped

NEW = clusters.LIGHTCONED
REFUSED_TEXT = "version: it needs a newer release"


def begin(programs):
    """A cluster whose nodes start with these programs."""
    made = Cluster(len(programs))
    for node, program in zip(made.nodes, programs):
        node.program = program
    return made


def restart(cluster, node, program):
    """As an operator does it: stop, the other program, wait until the cluster is whole."""
    if node.stop() != 0:
        raise AssertionError(f"node {node.number} did not end well")
    node.program = program
    node.start()
    cluster.wait_until_whole()


def version(node):
    return node.admin.ClusterStatus(pb.ClusterStatusRequest(), timeout=5).cluster_version


def log_suffixes(node: Node) -> set[str]:
    return {path.suffix for path in (node.data / "log").iterdir() if path.name not in ("CURRENT", "ballast")}


def upgrade(node, *arguments):
    return cli("cluster", "upgrade", *arguments, address=node.rpc, check=False)


def start_fails(node, program):
    """What a program says that does not start."""
    done = subprocess.run([program, "--config", str(node.config)], capture_output=True, text=True, timeout=20, check=False)
    if done.returncode != 1:
        raise AssertionError(f"exit code {done.returncode}: {done.stderr}")
    return done.stderr


def refusals(node, keyspace, mutations):
    """Returns what Commit, Batch and Transact say against the mutations; an empty text where one of them has taken them."""
    data = node.data_service
    request = pb.CommitRequest(keyspace=keyspace, txn_id=os.urandom(16), mutations=mutations)
    batch = pb.BatchRequest(items=[pb.BatchItem(tag=1, commit=request)])
    steps = [pb.TransactRequest(begin={"keyspace": keyspace}), pb.TransactRequest(write={"mutations": mutations}), pb.TransactRequest(commit={})]
    return [data.Commit.future(request, timeout=30).details(), next(data.Batch(iter([batch]), timeout=30)).replies[0].error.message,
            list(data.Transact(iter(steps), timeout=30))[-1].error.message]


@contextlib.contextmanager
def ignoring_ttl(node):
    """Yields the address of a proxy that drops the TTL from KeyspaceAlter, as a node that does not know the field does."""
    class Proxy(rpc.AdminServicer):
        def KeyspaceAlter(self, request, context):
            request.ClearField("ttl_ms")
            return node.admin.KeyspaceAlter(request, timeout=30)
    server = grpc.server(concurrent.futures.ThreadPoolExecutor(1))
    rpc.add_AdminServicer_to_server(Proxy(), server)
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    try:
        yield f"127.0.0.1:{port}"
    finally:
        server.stop(None)


class RollingCase(unittest.TestCase):
    def roll(self, release, old):
        with begin([old] * 3) as cluster:
            cluster.found().create("load", 4)
            with Load(cluster, "load") as load:
                for node in cluster.nodes[:2]:
                    restart(cluster, node, NEW)
                    load.wait_for_progress()
                if release < LATEST:
                    refused = upgrade(cluster.nodes[0])
                    self.assertEqual(refused.returncode, 1)
                    self.assertIn(f"supports cluster version {release}, not {LATEST}", refused.stderr)
                status = json.loads(cli("cluster", "status", "--format", "json", address=cluster.nodes[0].rpc).stdout)
                self.assertEqual(status["cluster_version"], release)
                self.assertEqual(sorted(item["cluster_version"] for item in status["spoken_versions"]),
                                 [release, LATEST, LATEST])
                restart(cluster, cluster.nodes[2], NEW)
                load.wait_for_progress()
                for node in cluster.nodes:  # all the way back
                    restart(cluster, node, old)
                    load.wait_for_progress()
                for node in cluster.nodes:
                    restart(cluster, node, NEW)
                    load.wait_for_progress()
                self.assertEqual([version(node) for node in cluster.nodes], [release] * 3)
                self.assertEqual([".seg" in log_suffixes(node) for node in cluster.nodes], [release >= 11] * 3)
                self.assertIn(f"version {LATEST}", cli("cluster", "upgrade", address=cluster.nodes[1].rpc).stdout)
                self.assertEqual([version(node) for node in cluster.nodes], [LATEST] * 3)
                load.wait_for_progress()
                self.assertEqual(upgrade(cluster.nodes[2]).returncode, 0)  # again: nothing to do
                wait(lambda: all(log_suffixes(node) == {".seg"} for node in cluster.nodes), 30, "converted logs, without a restart")
                for node in cluster.nodes:
                    self.assertEqual(node.stop(), 0)
                    if release < LATEST:
                        self.assertIn("newer version", start_fails(node, old))
                    node.start()
                    cluster.wait_until_whole()
                self.assertEqual([version(node) for node in cluster.nodes], [LATEST] * 3)
                load.wait_for_progress()
            for number in range(3):
                load.check(cluster, number)
            sums = {cli("kv", "checksum", "load", address=node.rpc).stdout for node in cluster.nodes}
            self.assertEqual(len(sums), 1, sums)


class CappedTest(RollingCase):
    """The default tier's share: it needs no old binary."""

    def test_a_rolling_upgrade_from_the_first_format(self):
        self.roll(1, capped(1))

    # Regression: scans return no types below cluster version 5, so every set was refused.
    def test_members_of_a_set_in_the_first_format(self):
        with begin([capped(1)]) as cluster:
            node = cluster.found().create("some", 1, replicas=1).nodes[0]
            cli(*"kv add some set a".split(), address=node.rpc)
            self.assertEqual(cli(*"kv members some set".split(), address=node.rpc).stdout, "a\n")


class UnreleasedTest(RollingCase):
    """One case for each version, so that they spread over the shards."""


for row in TABLE:
    if not row.released:
        setattr(UnreleasedTest, f"test_a_rolling_upgrade_from_version_{row.version}", lambda self, row=row: self.roll(row.version, row.daemon()))


class UpgradeTest(RollingCase):
    @classmethod
    def setUpClass(cls):
        cls.oldest = FORMER[1].daemon()

    def test_a_rolling_upgrade_there_back_and_for_good(self):
        for former in RELEASES:
            with self.subTest(former):
                self.roll(former.version, former.daemon())

    def test_what_committed_before_the_upgrade_is_known_after_it(self):
        with begin([self.oldest]) as cluster:
            node = cluster.nodes[0]
            cluster.found().create("some", 4, replicas=1)

            def commit(number, keys):
                return node.data_service.Commit(pb.CommitRequest(
                    keyspace="some", txn_id=b"%016d" % number,
                    mutations=[pb.Mutation(put=pb.Put(key=key, value=key)) for key in keys]), timeout=10)
            requests = {1: [b"\x01"], 2: [b"\x01", b"\x02"], 3: [b"\x01", b"\x50", b"\xd0"]}  # three shards for the last
            first = {number: commit(number, keys) for number, keys in requests.items()}
            restart(cluster, node, NEW)
            for upgraded in (False, True):
                if upgraded:
                    cli("cluster", "upgrade", address=node.rpc)
                for number, keys in requests.items():
                    again = commit(number, keys)
                    self.assertEqual((again.result, again.timestamp),
                                     (pb.COMMIT_RESULT_COMMITTED, first[number].timestamp), f"{number} {upgraded}")

    def test_a_directory_of_a_former_release_opens_whole(self):
        for former in TABLE:
            with self.subTest(former):
                self.open_old(former.version, former.daemon())

    def open_old(self, release, old):
        with begin([old]) as cluster:
            node = cluster.nodes[0]
            cluster.found().create("rows", 4, replicas=1)
            lines = "".join(json.dumps({"key": f"{row:05}", "value": "x" * (row % 700)}) + "\n" for row in range(5000))
            cli("kv", "import", "rows", "-", address=node.rpc, stdin=lines)
            cli("kv", "delete", "rows", "00007", address=node.rpc)
            put(node, "rows", b"00008", b"again")
            node.kill()  # what was not flushed is replayed by the new program
            node.start()
            cluster.wait_until_whole()
            before = [cli(*words, "rows", address=node.rpc).stdout for words in (("kv", "checksum"), ("kv", "export"))]
            node.kill()
            node.program = NEW
            node.start()
            cluster.wait_until_whole()
            after = [cli(*words, "rows", address=node.rpc).stdout for words in (("kv", "checksum"), ("kv", "export"))]
            self.assertEqual(before[0], after[0])
            self.assertEqual(before[1], after[1])
            self.assertEqual(len(after[1].splitlines()), 4999)
            self.assertEqual(version(node), release)

    def test_snapshots_go_from_one_release_to_the_other(self):
        for sender, receiver in ((self.oldest, NEW), (NEW, self.oldest)):
            with begin([self.oldest] * 3) as cluster:
                cluster.found().create("bench", 1)
                for node in cluster.nodes:
                    restart(cluster, node, sender)
                put(node, "bench", b"early", b"row")
                leader, follower = roles(cluster)
                outrun(cluster, leader, follower, 1000)
                follower.program = receiver
                follower.start()
                wait(lambda: replica_of(cluster, follower).get("applied", 0) > ROWS, 120, "the replica's return")
                wait(lambda: "replica.snapshot.installed shard=16" in follower.log_text())
                since = put(leader, "bench", b"late", b"row").timestamp
                wait(lambda: int(replica_of(cluster, follower)["closed"]) >= since)
                for node in cluster.nodes:
                    if node is not follower:
                        node.kill()
                pages = follower.data_service.Scan(pb.ScanRequest(keyspace="bench", consistency=pb.CONSISTENCY_ANY), timeout=60)
                self.assertEqual(sum(len(page.rows) for page in pages), ROWS + 2)

    def test_no_emit_is_dropped_before_the_upgrade(self):
        script = "put a 1\nemit mail a hello\n"
        for former in (FORMER[1], FORMER[2]):
            with begin([NEW, NEW, former.daemon()]) as cluster:
                cluster.found().create("some", 2)
                new, _, old = cluster.nodes
                create = ("outbox", "topics", "create", "some", "mail")
                self.assertIn("cluster upgrade", cli(*create, address=new.rpc, check=False).stderr)
                request = clusters.put_request("some", b"a", b"1")
                request.mutations.add(emit=pb.Effect(topic="mail", key=b"a"))
                for node, text in ((old, "neither put" if former.is_real else "no such topic"), (new, "no such topic")):
                    self.assertIn(text, node.data_service.Commit.future(request, timeout=10).details())
                self.assertIsNone(get(new, "some", b"a"))
                restart(cluster, old, NEW)
                cli("cluster", "upgrade", address=new.rpc)
                cli(*create, address=new.rpc)
                cli("txn", "run", "some", "-", address=old.rpc, stdin=script)
                self.assertIn("hello", cli("outbox", "show", "some", "mail", address=old.rpc).stdout)

    def test_effects_and_versions_of_version_3_are_sent_and_watched_after_the_upgrade(self):
        old = FORMER[3].daemon()
        with begin([old] * 3) as cluster:
            cluster.found().create("some", 2, splits=[b"m"])
            node = cluster.nodes[0]

            def command(line, **more):
                return cli(*line.split(), address=node.rpc, **more)

            def waiting():
                return json.loads(command("outbox show some mail --format json").stdout)["effects"]
            command("outbox topics create some mail")
            command("txn run some -", stdin="put a 1\nemit mail a first\nemit mail a second\n")
            restart(cluster, node, NEW)
            command("outbox topics create some post")
            command("txn run some -", stdin=f"consume mail a {waiting()[0]['position']}\nemit mail z third\n")
            for line in ("watch some", "outbox pause some mail", "outbox topics list", f"outbox skip some mail a {waiting()[0]['position']}",
                         f"outbox send some mail --file {cluster.directory.name}/out"):
                self.assertIn("cluster upgrade", command(line, check=False).stderr)
            restart(cluster, node, old)
            before = waiting()
            for each in cluster.nodes:
                restart(cluster, each, NEW)
            command("cluster upgrade")
            self.assertIn("paused: refusals-max 10", command("outbox pause some post").stdout)
            self.assertRegex(command(f"watch some --after 0 --until {before[1]['timestamp']}").stdout, r"^\S+\tput\ta\t1\n$")
            requests = queue.SimpleQueue()
            requests.put(pb.SubscribeRequest(keyspace="some", topic="mail"))
            self.addCleanup(requests.put, None)
            sent = (it.id for batch in rpc.OutboxStub(node.channel).Subscribe(iter(requests.get, None), timeout=30) for it in batch.effects)
            self.assertEqual({next(sent), next(sent)}, {it["id"] for it in before})

    def test_high_keys_and_types_wait_for_version_5(self):
        for former in FORMER[1], FORMER[4]:
            with self.subTest(former):
                self.high_keys_and_types(former)

    def high_keys_and_types(self, former):
        with begin([former.daemon(), NEW, NEW]) as cluster:
            cluster.found().create("some", 3, splits=[b"m", b"\xff\xff"])
            cli("kv", "incr", "some", "n", "41", address=cluster.nodes[0].rpc)
            news = [pb.Mutation(put=pb.Put(key=b"\xff\xff1", value=b"high")),
                    pb.Mutation(assign=pb.Assign(key=b"n", type=pb.MERGE_TYPE_COUNTER, value=b"7"))]
            # This range has a part that begins with FF FF, which only the leaders see.
            across = pb.Mutation(delete_range=pb.DeleteRange(start=b"a", end=b"\xff\xff\xff"))

            def rows(node):
                pages = node.data_service.Scan(pb.ScanRequest(keyspace="some", end=b"z"), timeout=10)
                return [(row.key, row.value, row.type) for page in pages for row in page.rows]

            def refusal(node, mutation):
                with self.assertRaises(grpc.RpcError) as refused:
                    node.data_service.Commit(pb.CommitRequest(keyspace="some", mutations=[mutation]), timeout=5)
                self.assertEqual(rows(node), [(b"n", b"41", 0)])
                return refused.exception.details()
            for mutation in news:
                refusal(cluster.nodes[0], mutation)
                self.assertIn("cluster upgrade", refusal(cluster.nodes[1], mutation))
            node = cluster.nodes[0]
            restart(cluster, node, NEW)
            refusal(node, across)
            cli("cluster", "upgrade", address=node.rpc)
            self.assertEqual(rows(node), [(b"n", b"41", pb.MERGE_TYPE_COUNTER)])
            node.data_service.Commit(pb.CommitRequest(keyspace="some", mutations=news), timeout=10)
            self.assertEqual((get(node, "some", b"n"), get(node, "some", b"\xff\xff1")), (b"7", b"high"))

    def test_shards_of_version_5_split_after_the_upgrade(self):
        with begin([FORMER[5].daemon()] * 3) as cluster:
            cluster.found().create("some", 2, splits=[b"m"])
            first, away = cluster.nodes[0], cluster.nodes[2]
            puts = [pb.Mutation(put=pb.Put(key=key, value=b"old")) for key in (b"a", b"g")]
            request = pb.CommitRequest(keyspace="some", txn_id=bytes(range(16)), mutations=puts)
            committed = first.data_service.Commit(request, timeout=10).timestamp
            for node in cluster.nodes:
                restart(cluster, node, NEW)
            shard = str(Cluster.shards("some", first)[0].id)
            self.assertIn("cluster upgrade", cli("shard", "split", shard, "f", address=first.rpc, check=False).stderr)
            cli("cluster", "upgrade", address=first.rpc)
            away.stop()
            cluster.wait_until_whole()
            wait(lambda: cli("shard", "split", shard, "f", address=first.rpc, check=False).returncode == 0)
            # This node finds a catalogue that has split, and a store that has not.
            away.start()
            cluster.wait_until_whole()
            first.stop()
            self.assertEqual(away.data_service.Commit(request, timeout=30).timestamp, committed)
            self.assertEqual(get(away, "some", b"g", timeout=30), b"old")
            self.assertNotIn("replica.snapshot.receive", away.log_text())

    def test_keyspaces_of_version_6_are_deleted_after_the_upgrade(self):
        with begin([FORMER[6].daemon()] * 3) as cluster:
            cluster.found()
            first = cluster.nodes[0]
            for name in ("some", "other"):
                cluster.create(name, 1)
                put(first, name, b"key", b"old")
            cli("shard", "split", str(Cluster.shards("some", first)[0].id), "f", address=first.rpc)
            cli("cluster", "settings", "balance=off", address=first.rpc)
            for node in cluster.nodes:
                restart(cluster, node, NEW)
            for words in (["keyspace", "delete", "some"], ["cluster", "settings", "keyspaces.keep_ms=5"],
                          ["shard", "unsafe-recover", "16", "--gone", "3"]):
                self.assertIn("cluster upgrade", cli(*words, address=first.rpc, check=False).stderr)
            cli("cluster", "upgrade", address=first.rpc)
            for verb in ("delete", "restore"):
                cli("keyspace", verb, "some", address=first.rpc)
            self.assertEqual(get(first, "some", b"key"), b"old")
            for verb in ("delete", "erase"):
                cli("keyspace", verb, "some", address=first.rpc)
            for node in cluster.nodes:
                restart(cluster, node, NEW)
                wait(lambda: node.admin.NodeShow(pb.NodeShowRequest(), timeout=10).replica_count == 2)
            self.assertEqual(get(first, "other", b"key"), b"old")

    def test_keyspaces_of_version_7_keep_every_version_until_they_are_altered(self):
        with begin([FORMER[7].daemon()] * 3) as cluster:
            cluster.found().create("old", 1)
            first = cluster.nodes[0]
            then = put(first, "old", b"key", b"first").timestamp
            put(first, "old", b"key", b"second")
            for node in cluster.nodes:
                restart(cluster, node, NEW)
            for words in (["keyspace", "alter", "old", "--retention", "10s"], ["keyspace", "alter", "old", "--name", "other"],
                          ["backup", "create", "old", "--to", cluster.directory.name]):
                self.assertIn("cluster upgrade", cli(*words, address=first.rpc, check=False).stderr)
            cli("cluster", "upgrade", address=first.rpc)
            cluster.create("new", 1)
            listed = first.admin.KeyspaceList(pb.KeyspaceListRequest(), timeout=10).keyspaces
            self.assertEqual([item.retention_ms for item in listed], [0, 4 * 3600000])

            def read_then():
                return cli("kv", "get", "old", "key", "--at", str(then), address=first.rpc, check=False)
            self.assertIn("first", read_then().stdout)
            cli("keyspace", "alter", "old", "--retention", "10s", address=first.rpc)
            wait(lambda: "retention" in read_then().stderr, 60)
            self.assertEqual(get(first, "old", b"key"), b"second")

    def test_a_catalogue_of_version_8_takes_grants_after_the_upgrade(self):
        old = FORMER[8].daemon()
        with begin([old, NEW, old, NEW]) as cluster:
            cluster.found().create("some", 1)
            first, new = cluster.nodes[:2]
            put(first, "some", b"key", b"old")
            cluster.create("gone", 1)
            for line in ("cluster settings balance=off", "keyspace delete gone", "keyspace erase gone", "keyspace alter some --retention 1h"):
                cli(*line.split(), address=new.rpc)
            changes = ("grant add app writer some", "token create app", "cluster settings auth=log")
            for line in (*changes, "grant remove app", "token revoke 1"):
                self.assertIn("cluster upgrade", cli(*line.split(), address=new.rpc, check=False).stderr)

            def listed(node, noun):
                return json.loads(cli(noun, "list", "--format", "json", address=node.rpc).stdout)[noun + "s"]
            self.assertEqual(listed(new, "grant"), [])
            before = listed(new, "keyspace")
            for program in (old, NEW):  # each program reads the stores and the deltas of the other
                for node in cluster.nodes:
                    restart(cluster, node, program)
                    wait(lambda: listed(node, "keyspace") == before)
            cli("cluster", "upgrade", address=first.rpc)
            for line in changes:
                cli(*line.split(), address=first.rpc)
            for node in cluster.nodes:
                restart(cluster, node, NEW)
                wait(lambda: [item["user"] for item in listed(node, "grant") + listed(node, "token")] == ["app", "app"])
            self.assertEqual(get(first, "some", b"key"), b"old")

    def test_no_key_outlives_its_end_before_the_upgrade(self):
        self.expiry(FORMER[1], "neither put")
        self.expiry(FORMER[9], "none of put" if FORMER[9].is_real else "cluster upgrade")

    def expiry(self, former, old_refusal):
        with begin([NEW, NEW, former.daemon()]) as cluster:
            cluster.found().create("some", 2, splits=[b"m"])
            new, _, old = cluster.nodes
            plain = pb.Mutation(put=pb.Put(key=b"z", value=b"plain"))
            earlier = [pb.CommitRequest(keyspace="some", txn_id=os.urandom(16), mutations=[pb.Mutation(put=pb.Put(key=key)) for key in keys])
                       for keys in ([b"b"], [b"c", b"d"], [b"e", b"x"])]
            times = [old.data_service.Commit(request, timeout=30).timestamp for request in earlier]

            def ends(node):
                return {row.key: row.expires_at for page in node.data_service.Scan(pb.ScanRequest(keyspace="some"), timeout=30) for row in page.rows}

            def refuse(node, text):
                for end in {"ttl_ms": 1000}, {"expires_at": times[0] + (1 << 50)}:
                    ending = pb.Mutation(put_expiring=pb.PutExpiring(key=b"a", **end))
                    for mutations in [ending], [plain, ending]:
                        for message in refusals(node, "some", mutations):
                            self.assertIn(text, message)
                self.assertEqual(ends(node), dict.fromkeys([b"b", b"c", b"d", b"e", b"x"], 0))
            alter = pb.KeyspaceAlterRequest(keyspace="some", ttl_ms=3600000)
            refuse(old, old_refusal)
            self.assertRaises(grpc.RpcError, old.admin.KeyspaceAlter, alter, timeout=30)
            refuse(new, "cluster upgrade")
            self.assertRaisesRegex(grpc.RpcError, "TTL requires .*cluster upgrade", new.admin.KeyspaceAlter, alter, timeout=30)
            self.assertRaisesRegex(grpc.RpcError, "cluster upgrade", cluster.create, "other", ttl_ms=1000)
            restart(cluster, old, NEW)
            wait(lambda: clusters.serves(old))
            refuse(old, "cluster upgrade")
            cli("cluster", "upgrade", address=new.rpc)
            new.admin.KeyspaceAlter(alter, timeout=30)
            self.assertEqual([old.data_service.Commit(request, timeout=30).timestamp for request in earlier], times)
            end = put(old, "some", b"a", b"1").timestamp + (alter.ttl_ms * 1000 << 12)
            self.assertEqual(ends(new), {b"a": end, **dict.fromkeys([b"b", b"c", b"d", b"e", b"x"], 0)})

    def test_a_backup_of_version_10_has_its_messages_and_the_release_reads_it(self):
        def waiting(cluster):
            requests = (pb.OutboxShowRequest(keyspace="some", topic="mail", dead=dead) for dead in (False, True))
            return [it for request in requests for it in rpc.OutboxStub(cluster.nodes[0].channel).Show(request, timeout=30).effects]
        with begin([NEW]) as new, begin([FORMER[10].daemon()]) as old, tempfile.TemporaryDirectory() as folder:
            new.found()
            old.found().create("some", 2, replicas=1)
            cli(*"outbox topics create some mail".split(), address=old.addresses)
            emits = [{"emit": {"topic": "mail", "key": key, "payload": key, "headers": {"a": "b"}}} for key in (b"a", b"\xf0")]
            old.nodes[0].data_service.Commit(pb.CommitRequest(keyspace="some", mutations=emits), timeout=30)
            old.nodes[0].admin.TopicAlter(pb.TopicAlterRequest(keyspace="some", name="mail", refusals_max=1), timeout=30)
            requests = queue.SimpleQueue()
            requests.put(pb.SubscribeRequest(keyspace="some", topic="mail"))
            stream = rpc.OutboxStub(old.nodes[0].channel).Subscribe(iter(requests.get, None), timeout=60)
            bad = next(it for batch in stream for it in batch.effects)
            requests.put(pb.SubscribeRequest(answers=[{"effect": {"key": bad.effect.key, "position": bad.position}, "refused": "no"}]))
            requests.put(None)
            wait(lambda: waiting(old)[-1].buried)
            self.assertIn("may lack", cli("backup", "create", "--all", "--to", folder, address=old.addresses).stderr)
            cli("backup", "restore", folder, "--all", address=new.addresses)
            self.assertEqual((len(waiting(new)), waiting(new)), (2, waiting(old)))
            self.assertIn("not restored", cli("backup", "restore", folder, "--into", "copy", address=old.addresses).stderr)
            subprocess.run([FORMER[10].built("lightcone"), "--address", old.addresses, "backup", "restore", folder, "--into", "plain"],
                           capture_output=True, timeout=60, check=True)

    def test_backups_between_version_9_and_today_lose_no_end(self):
        former = FORMER[9 if FORMER[9].is_real else 10].built("lightcone")
        with begin([NEW]) as new, begin([FORMER[9].daemon()]) as old, tempfile.TemporaryDirectory() as folder:
            def run(program, cluster, line, refusal=None):
                done = subprocess.run([program, "--address", cluster.addresses, *line.split()], cwd=folder, capture_output=True, text=True,
                                      timeout=60, check=False)
                self.assertEqual(done.returncode, 1 if refusal else 0, f"{line}: {done.stderr}")
                self.assertIn(refusal or "", done.stderr)
            new.found()
            old.found().create("some", 1, replicas=1)
            put(old.nodes[0], "some", b"a", b"1")
            run(former, old, "backup create some --to saved")
            run(clusters.LIGHTCONE, new, "backup restore saved --into some")
            run(clusters.LIGHTCONE, new, "backup create some --to saved --since last")
            run(former, old, "backup restore saved --into plain")
            self.assertEqual(get(old.nodes[0], "plain", b"a"), b"1")
            run(clusters.LIGHTCONE, new, "kv put some a 1 --ttl 1h")
            run(clusters.LIGHTCONE, new, "backup create some --to saved --since last")
            for line in "backup restore saved --into other", "keyspace create other --ttl 1h":
                run(clusters.LIGHTCONE, old, line, "cluster upgrade")
            manifests = sorted(pathlib.Path(folder).rglob("MANIFEST"), key=lambda path: int(json.loads(path.read_text())["timestamp"]))
            self.assertEqual([json.loads(path.read_text())["format"] for path in manifests], [1, 1, 2])  # version 9 reads only format 1
            if not FORMER[9].is_real:  # the CLI of version 10 gets the first format that it does not read
                manifests[-1].write_text(json.dumps({**json.loads(manifests[-1].read_text()), "format": 3}))
            run(former, new, "backup restore saved --into other", "a newer release")
            with contextlib.nullcontext(old.addresses) if FORMER[9].is_real else ignoring_ttl(old.nodes[0]) as address:
                done = cli(*"keyspace alter some --ttl 1h --retention 1d".split(), address=address, check=False)
            self.assertEqual(done.returncode, 1)
            self.assertIn("older release", done.stderr)

    def test_a_replace_swaps_keyspaces_below_version_11(self):
        with begin([FORMER[10].daemon()]) as cluster:
            node = cluster.found().create("some", 1, replicas=1).nodes[0]
            cli(*"outbox topics create some mail".split(), address=node.rpc)
            for program in FORMER[10].daemon(), NEW:
                restart(cluster, node, program)
                good, _ = (put(node, "some", b"a", value).timestamp for value in (b"good", b"bad"))
                undo = f"backup restore some --from live --at {good} --into some --replace".split()
                self.assertIn("cluster version 11", cli(*undo, address=node.rpc).stderr)
                self.assertEqual(cli(*undo, address=node.rpc, check=False).returncode, 1)
                self.assertEqual(get(node, "some", b"a"), b"good")
                cli(*"outbox show some mail".split(), address=node.rpc)

    # Regression: below cluster version 11, a keyspace with `--regions` could only be restored with `--ignore-policy`.
    def test_a_restore_waits_for_its_regions_below_version_11(self):
        with begin([FORMER[10].daemon()] * 3) as cluster:
            node = cluster.found().create("some", 3, replicas=1).nodes[0]
            for voters in 1, 3:
                cli(*f"keyspace alter some --regions region2 --voters {voters}".split(), address=node.rpc)
                good, _ = (put(node, "some", b"a", value).timestamp for value in (b"good", b"bad"))
                cli(*f"backup restore some --from live --at {good} --into some --replace".split(), address=node.rpc)
                nodes = cluster.node_ids()
                self.assertEqual({nodes[it.node].number for shard in Cluster.shards("some", node) for it in shard.replicas}, {2})
                self.assertEqual(get(node, "some", b"a"), b"good")

    def test_a_watch_gets_expirations_after_the_upgrade(self):
        with begin([NEW, NEW, FORMER[10].daemon()]) as cluster:
            new, _, old = cluster.found().create("some", 1).nodes
            written = int(json.loads(cli(*"kv put some k v --ttl 100ms --format json".split(), address=old.rpc).stdout)["timestamp"])
            watch = f"watch some --after {written} --until {written + 100000 * 4096}".split()
            for node in new, old:
                self.assertIn("expired keys are not reported", cli(*watch, address=node.rpc).stderr)
                self.assertIn('"expirations":false', cli(*watch, "--format", "json", address=node.rpc).stdout)
            call = new.data_service.Watch(pb.WatchRequest(keyspace="some", expirations=True), timeout=90)
            self.assertFalse(next(call).expirations)
            restart(cluster, old, NEW)
            self.assertEqual(upgrade(new).returncode, 0)
            with self.assertRaisesRegex(grpc.RpcError, "resume the watch"):
                list(call)
            for node in new, old:
                self.assertRegex(cli(*watch, address=node.rpc).stdout, r"^\S+\tdelete\tk\texpired\n$")

    def test_a_creation_with_a_policy_waits_for_the_upgrade(self):
        create = "keyspace create resident --regions region2 --voters 1".split()
        with begin([NEW, NEW, FORMER[10].daemon()]) as cluster:
            new = cluster.found().nodes[0]
            self.assertIn("cluster upgrade", cli(*create, address=new.rpc, check=False).stderr)
            restart(cluster, cluster.nodes[2], NEW)
            self.assertEqual(upgrade(new).returncode, 0)
            cli(*create, address=new.rpc)
            restart(cluster, new, NEW)
            self.assertIn("regions region2", cli("keyspace", "show", "resident", address=new.rpc).stdout)

    def test_a_new_cluster_begins_with_what_all_its_nodes_speak(self):
        for programs, wanted in (([NEW] * 3, LATEST), ([NEW, NEW, self.oldest], 1)):
            with begin(programs) as cluster:
                wait(lambda: all(node.log.exists() for node in cluster.nodes))
                cluster.found()
                self.assertEqual(version(cluster.nodes[0]), wanted)
                cluster.create("some", 2)
                put(cluster.nodes[2], "some", b"key", b"value")
                self.assertEqual(get(cluster.nodes[0], "some", b"key"), b"value")

    def test_an_old_program_is_refused_by_an_upgraded_cluster(self):
        with begin([NEW] * 3) as cluster:
            cluster.found()
            late = Node(pathlib.Path(cluster.directory.name), 4, free_ports(2), [node.peer for node in cluster.nodes])
            late.program = self.oldest
            late.start()
            try:
                wait(lambda: REFUSED_TEXT in late.log_text(), 20, "the reason in the log of the old program")
                self.assertIn("TOO_OLD", cluster.nodes[0].log_text())
            finally:
                late.close()
            late.program = NEW
            late.start()
            cluster.nodes.append(late)  # closed with the others
            cluster.wait_until_whole()
            self.assertEqual(version(late), LATEST)

    def test_a_lost_node_is_left_out_and_may_come_back_with_the_new_program(self):
        with begin([self.oldest] * 3) as cluster:
            cluster.found().create("some", 2)
            lost = cluster.nodes[2]
            lost_id = next(number for number, node in cluster.node_ids().items() if node is lost)
            lost.kill()
            for node in cluster.nodes[:2]:
                node.kill()
                node.program = NEW
                node.start()
            cluster.wait_until_whole()
            refused = upgrade(cluster.nodes[0])
            self.assertEqual(refused.returncode, 1)
            self.assertIn(f"--without {lost_id}", refused.stderr)
            other = next(number for number in cluster.node_ids() if number != lost_id)
            self.assertIn("is alive", upgrade(cluster.nodes[0], "--without", str(other)).stderr)
            self.assertEqual(version(cluster.nodes[0]), 1)
            cli("cluster", "upgrade", "--without", str(lost_id), address=cluster.nodes[0].rpc)
            self.assertEqual([version(node) for node in cluster.nodes[:2]], [LATEST, LATEST])
            lost.start()
            wait(lambda: REFUSED_TEXT in lost.log_text(), 20, "the reason in the log of the old program")
            lost.kill()
            lost.program = NEW
            lost.start()
            cluster.wait_until_whole()
            wait(lambda: version(lost) == LATEST, 20, "the new version at the node that came back")
            put(cluster.nodes[0], "some", b"key", b"value")
            self.assertEqual(get(lost, "some", b"key"), b"value")

    def test_a_released_node_takes_a_setting_with_a_unit_from_the_new_cli(self):
        with begin([FORMER[10].daemon()]) as cluster:
            (node,) = cluster.found(replicas=1).nodes
            self.assertRegex(cli("cluster", "settings", "nodes.dead_after_ms=1.5m", address=node.rpc).stdout, r"dead_after_ms\s+90s\s")

    def test_the_former_command_works_with_new_nodes(self):
        with begin([NEW]) as cluster:
            cluster.found().create("some", 2, replicas=1)
            address = cluster.nodes[0].rpc
            for program in (former.built("lightcone") for former in RELEASES):
                for words in (["cluster", "status"], ["cluster", "status", "--format", "json"], ["node", "list"],
                              ["kv", "put", "some", "a", "1"], ["kv", "get", "some", "a"], ["shard", "list"]):
                    done = subprocess.run([program, "--address", address, *words], capture_output=True, text=True,
                                          timeout=30, check=False)
                    self.assertEqual(done.returncode, 0, f"{program} {words}: {done.stderr}")
