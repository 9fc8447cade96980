#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Nodes of release 0.5 and of today in one cluster: there, back, there again, and then for good.

Release 0.5 with a cap also writes the older data that some cases migrate (versions.py).
"""
import json
import pathlib
import queue
import subprocess
import tempfile
import unittest

import cluster as clusters
from apart import ROWS, outrun, replica_of, roles
from cluster import Cluster, Node, cli, free_ports, get, put, wait
from encryption import encrypt, new_key
from load import Load
from log_lines import line, lines
from secure import SecureCluster
from stubs import pb, rpc
from versions import FORMER, LATEST, OLDEST, RELEASES, capped, migrate, stop_and_migrate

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


def upgrade(node, *arguments):
    return cli("cluster", "upgrade", *arguments, address=node.rpc, check=False)


def old_cli(node, words, stdin=None):
    """Today's CLI refuses a cluster below version 13."""
    return subprocess.run([RELEASES[-1].built("lightcone"), "--address", node.rpc, *words.split()], input=stdin, stdout=subprocess.PIPE, text=True,
                          timeout=60, check=True).stdout


def start_fails(node, program):
    """What a program says that does not start."""
    done = subprocess.run([program, "--config", str(node.config)], capture_output=True, text=True, timeout=20, check=False)
    if done.returncode != 1:
        raise AssertionError(f"exit code {done.returncode}: {done.stderr}")
    return done.stderr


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
                self.assertIn(f"version {LATEST}", cli("cluster", "upgrade", address=cluster.nodes[1].rpc).stdout)
                self.assertEqual([version(node) for node in cluster.nodes], [LATEST] * 3)
                load.wait_for_progress()
                self.assertEqual(upgrade(cluster.nodes[2]).returncode, 0)  # again: nothing to do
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

    def test_a_rolling_upgrade_from_the_oldest_format(self):
        self.roll(OLDEST, capped(OLDEST))


class UpgradeTest(RollingCase):
    @classmethod
    def setUpClass(cls):
        cls.oldest, cls.last = FORMER[1].daemon(), RELEASES[-1].daemon()

    def test_a_rolling_upgrade_there_back_and_for_good(self):
        self.roll(RELEASES[-1].version, self.last)

    def test_the_last_release_opens_a_directory_of_today(self):
        with begin([NEW, NEW, self.last]) as cluster:
            cluster.found().create("some", 2)
            put(cluster.nodes[0], "some", b"key", b"value")
            for node in cluster.nodes[:2]:
                restart(cluster, node, self.last)
            self.assertEqual(get(cluster.nodes[0], "some", b"key"), b"value")

    def test_a_node_that_never_joined_changes_its_release_without_a_migration(self):
        with begin([self.last]) as cluster:
            (node,) = cluster.nodes
            for starts, program in enumerate((NEW, self.last, NEW), 1):
                wait(lambda: len(lines(node, "daemon.rpc.listening")) == starts, 60, "the start")
                self.assertEqual(node.stop(), 0)
                node.program = program
                node.start()
            cluster.found().create("some", 1, replicas=1)
            self.assertFalse((node.data / "log/IDENTITY").exists())

    def test_a_node_that_missed_the_upgrade_of_the_last_release_is_migrated_alone(self):
        with begin([FORMER[10].daemon()] * 3) as cluster:
            first, second, late = cluster.found().create("some", 2).nodes
            late_id = next(number for number, node in cluster.node_ids().items() if node is late)
            late.kill()
            for node in first, second:
                restart(cluster, node, self.last)
            old_cli(first, f"cluster upgrade --without {late_id}")
            put(first, "some", b"key", b"value")
            self.assertIn("migrate it alone", clusters.run_daemon("--config", str(late.config), timeout=60).stderr)
            stop_and_migrate(cluster, [late])
            self.assertEqual((version(late), get(late, "some", b"key")), (OLDEST, b"value"))

    def test_a_migrated_node_upgrades_a_cluster_that_runs_the_last_release_below_its_version(self):
        with begin([FORMER[12].daemon()] * 3) as cluster:
            first, second, absent = cluster.found().create("some", 2).nodes
            put(first, "some", b"key", b"value")
            restart(cluster, second, self.last)
            for node in absent, first:
                self.assertEqual(node.stop(), 0)
            migrate(first)
            first.program, absent.program = NEW, self.last
            first.start()
            line(first, "peer.silent", state="began")  # The other peer has sent several heartbeats by then.
            self.assertEqual((version(second), lines(first, "node.message.refused")), (12, []))
            absent.start()
            line(first, "node.migration.finished")
            wait(lambda: [version(node) for node in cluster.nodes] == [OLDEST] * 3, 60, "the upgrade")
            cluster.wait_until_whole()
            self.assertEqual(get(first, "some", b"key"), b"value")

    def test_a_new_node_joins_only_once_the_cluster_is_upgraded(self):
        with begin([FORMER[12].daemon()]) as cluster:
            (first,) = cluster.found().nodes
            late = Node(pathlib.Path(cluster.directory.name), 2, free_ports(2), [first.peer])
            self.addCleanup(late.close)
            late.start()
            line(late, "transport.peer_unsuitable", reason="TOO_OLD")
            self.assertIn("no cluster version in common", cli("cluster", "init", address=late.rpc, check=False).stderr)
            self.assertEqual(first.stop(), 0)
            first.program = self.last
            first.start()
            self.assertIn("cluster upgrade --without 2", line(late, "node.join.cluster_too_old", cluster_version=12)["what_to_do"])
            self.assertEqual(lines(late, "node.joined"), [])
            old_cli(first, "cluster upgrade --without 2")
            line(late, "node.ready")

    def test_an_encrypted_node_needs_version_14_and_older_releases_refuse_its_directory(self):
        old = RELEASES[-1].daemon()
        with begin([old]) as cluster:
            (first,) = cluster.found().nodes
            late = Node(pathlib.Path(cluster.directory.name), 2, free_ports(2), [first.peer])
            self.addCleanup(late.close)
            plain_config = late.config.read_text()

            def assert_refused():
                late.stop()
                config = late.config.read_text()
                late.config.write_text(plain_config)
                files = {path: path.read_bytes() for path in late.data.rglob("*") if path.is_file() and path.name != "LOCK"}
                self.assertIn("run a newer version", start_fails(late, old))
                self.assertEqual(files, {path: path.read_bytes() for path in files})
                late.config.write_text(config)
            encrypt(late, new_key())
            late.start()
            self.assertIn("cluster upgrade --without 2", line(late, "node.join.cluster_too_old", cluster_version=13, needed=14)["what_to_do"])
            assert_refused()
            first.stop()
            first.program = NEW
            first.start()
            late.start()
            wait(lambda: "is encrypted and waits to join" in upgrade(first).stderr)
            wait(lambda: upgrade(first, "--without", "2").returncode == 0)
            line(late, "node.ready")
            assert_refused()

    def test_an_admin_with_a_certificate_ends_the_migration(self):
        cluster = SecureCluster(3)
        for node in cluster.nodes:
            node.program = FORMER[12].daemon()
        with cluster:
            first, second, lost = cluster.found().nodes
            lost_id = next(number for number, node in cluster.node_ids().items() if node is lost)
            old_cli(first, f"--certs {cluster.root} grant add ann admin")
            for node in cluster.nodes:
                self.assertEqual(node.stop(), 0)
            for node in first, second:
                migrate(node)
                node.program = NEW
                node.start()
            line(first, "node.migration.waiting")
            ann, bob = (["--certs", str(cluster.pki.client(name)), "--without", str(lost_id)] for name in ("ann", "bob"))
            wait(lambda: "grant" in upgrade(first, *bob).stderr, 60, "the refusal of a user without a role")
            self.assertEqual(version(first), 12)
            wait(lambda: upgrade(first, *ann).returncode == 0, 60, "the upgrade")
            line(second, "node.ready")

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
            stop_and_migrate(cluster)
            for upgraded in (False, True):
                if upgraded:
                    cli("cluster", "upgrade", address=node.rpc)
                for number, keys in requests.items():
                    again = commit(number, keys)
                    self.assertEqual((again.result, again.timestamp),
                                     (pb.COMMIT_RESULT_COMMITTED, first[number].timestamp), f"{number} {upgraded}")

    def test_a_directory_of_a_former_release_opens_whole(self):
        for former in RELEASES:
            with self.subTest(former):
                self.open_old(former.daemon())

    def open_old(self, old):
        with begin([old]) as cluster:
            node = cluster.nodes[0]
            cluster.found().create("rows", 4, replicas=1)
            rows = "".join(json.dumps({"key": f"{row:05}", "value": "x" * (row % 700)}) + "\n" for row in range(5000))
            old_cli(node, "kv import rows -", stdin=rows)
            old_cli(node, "kv delete rows 00007")
            put(node, "rows", b"00008", b"again")
            node.kill()  # what was not flushed is replayed by the new program
            node.start()
            cluster.wait_until_whole()
            before = [old_cli(node, f"kv {verb} rows") for verb in ("checksum", "export")]
            node.kill()
            stop_and_migrate(cluster)
            after = [cli(*words, "rows", address=node.rpc).stdout for words in (("kv", "checksum"), ("kv", "export"))]
            self.assertEqual(before[0], after[0])
            self.assertEqual(before[1], after[1])
            self.assertEqual(len(after[1].splitlines()), 4999)
            self.assertEqual(version(node), OLDEST)

    def test_snapshots_go_from_one_release_to_the_other(self):
        for sender, receiver in ((self.last, NEW), (NEW, self.last)):
            with begin([self.last] * 3) as cluster:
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

    def test_effects_and_versions_of_version_3_are_sent_and_watched_after_the_upgrade(self):
        old = FORMER[3].daemon()
        with begin([old] * 3) as cluster:
            cluster.found().create("some", 2, splits=[b"m"])
            node = cluster.nodes[0]

            def command(words):
                return cli(*words.split(), address=node.rpc)

            def waiting():
                return json.loads(old_cli(node, "outbox show some mail --format json"))["effects"]
            old_cli(node, "outbox topics create some mail")
            old_cli(node, "txn run some -", stdin="put a 1\nemit mail a first\nemit mail a second\n")
            old_cli(node, "outbox topics create some post")
            old_cli(node, "txn run some -", stdin=f"consume mail a {waiting()[0]['position']}\nemit mail z third\n")
            before = waiting()
            stop_and_migrate(cluster)
            self.assertIn("paused: refusals-max 10", command("outbox pause some post").stdout)
            self.assertRegex(command(f"watch some --after 0 --until {before[1]['timestamp']}").stdout, r"^\S+\tput\ta\t1\n$")
            requests = queue.SimpleQueue()
            requests.put(pb.SubscribeRequest(keyspace="some", topic="mail"))
            self.addCleanup(requests.put, None)
            sent = (it.id for batch in rpc.OutboxStub(node.channel).Subscribe(iter(requests.get, None), timeout=30) for it in batch.effects)
            self.assertEqual({next(sent), next(sent)}, {it["id"] for it in before})

    def test_shards_of_version_5_split_after_the_upgrade(self):
        with begin([FORMER[5].daemon()] * 3) as cluster:
            cluster.found().create("some", 2, splits=[b"m"])
            first, away = cluster.nodes[0], cluster.nodes[2]
            puts = [pb.Mutation(put=pb.Put(key=key, value=b"old")) for key in (b"a", b"g")]
            request = pb.CommitRequest(keyspace="some", txn_id=bytes(range(16)), mutations=puts)
            committed = first.data_service.Commit(request, timeout=10).timestamp
            stop_and_migrate(cluster)
            shard = str(Cluster.shards("some", first)[0].id)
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
            old_cli(first, f"shard split {Cluster.shards('some', first)[0].id} f")
            old_cli(first, "cluster settings balance=off")
            stop_and_migrate(cluster)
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
            stop_and_migrate(cluster)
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
        with begin([FORMER[8].daemon()] * 4) as cluster:
            cluster.found().create("some", 1)
            first = cluster.nodes[0]
            put(first, "some", b"key", b"old")
            cluster.create("gone", 1)
            for words in ("cluster settings balance=off", "keyspace delete gone", "keyspace erase gone", "keyspace alter some --retention 1h"):
                old_cli(first, words)

            def listed(node, noun):
                return json.loads(cli(noun, "list", "--format", "json", address=node.rpc).stdout)[noun + "s"]
            stop_and_migrate(cluster)
            self.assertEqual((listed(first, "grant"), [item["name"] for item in listed(first, "keyspace")]), ([], ["some"]))
            for words in ("grant add app writer some", "token create app", "cluster settings auth=log"):
                cli(*words.split(), address=first.rpc)
            for node in cluster.nodes:
                restart(cluster, node, NEW)
                wait(lambda: [item["user"] for item in listed(node, "grant") + listed(node, "token")] == ["app", "app"])
            self.assertEqual(get(first, "some", b"key"), b"old")

    def test_a_backup_of_version_10_has_its_messages(self):
        def waiting(cluster):
            requests = (pb.OutboxShowRequest(keyspace="some", topic="mail", dead=dead) for dead in (False, True))
            return [it for request in requests for it in rpc.OutboxStub(cluster.nodes[0].channel).Show(request, timeout=30).effects]
        with begin([NEW]) as new, begin([FORMER[10].daemon()]) as old, tempfile.TemporaryDirectory() as folder:
            new.found()
            old.found().create("some", 2, replicas=1)
            old_cli(old.nodes[0], "outbox topics create some mail")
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
            old_cli(old.nodes[0], f"backup create --all --to {folder}")
            cli("backup", "restore", folder, "--all", address=new.addresses)
            self.assertEqual((len(waiting(new)), waiting(new)), (2, waiting(old)))

    def test_an_etcd_keyspace_of_version_12_keeps_its_compaction_mode(self):
        with begin([FORMER[12].daemon()]) as cluster:
            (node,) = cluster.found().nodes
            old_cli(node, "keyspace create old --etcd")
            stop_and_migrate(cluster)
            cli(*"keyspace create new --etcd".split(), address=node.rpc)
            listed = node.admin.KeyspaceList(pb.KeyspaceListRequest(), timeout=10).keyspaces
            self.assertEqual({item.name: item.options.manual_compaction for item in listed}, {"old": False, "new": True})

    def test_a_new_cluster_begins_with_what_all_its_nodes_speak(self):
        for programs, wanted in (([NEW] * 3, LATEST), ([NEW, NEW, self.last], OLDEST)):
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
            late.program = self.last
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
        with begin([self.last] * 3) as cluster:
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
            self.assertEqual(version(cluster.nodes[0]), OLDEST)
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
        with begin([self.last]) as cluster:
            (node,) = cluster.found(replicas=1).nodes
            self.assertRegex(cli("cluster", "settings", "nodes.dead_after_ms=1.5m", address=node.rpc).stdout, r"dead_after_ms\s+90s\s")

    def test_the_former_command_works_with_new_nodes(self):
        with begin([NEW]) as cluster:
            cluster.found().create("some", 2, replicas=1)
            address = cluster.nodes[0].rpc
            for program in (former.built("lightcone") for former in RELEASES[-1:]):
                for words in (["cluster", "status"], ["cluster", "status", "--format", "json"], ["node", "list"],
                              ["kv", "put", "some", "a", "1"], ["kv", "get", "some", "a"], ["shard", "list"]):
                    done = subprocess.run([program, "--address", address, *words], capture_output=True, text=True,
                                          timeout=30, check=False)
                    self.assertEqual(done.returncode, 0, f"{program} {words}: {done.stderr}")
