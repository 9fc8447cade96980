# SPDX-License-Identifier: Apache-2.0
"""A node whose catalog may be out of date hides nothing from clients or backups."""
import concurrent.futures
import contextlib
import json
import pathlib
import shutil
import signal
import subprocess
import tempfile
import unittest

import grpc
from cluster import LIGHTCONE, Cluster, cli, pb, put, wait
from secure import SecureCluster


def read(node, keyspace):
    return node.data_service.Read.future(pb.ReadRequest(keyspace=keyspace, keys=[b"k"]), timeout=60)


def wait_for_code(node, code):
    wait(lambda: read(node, "missing").code() == code, 60, code.name)


def isolate(cluster, alone):
    alone.admin.DevBlock(pb.DevBlockRequest(nodes=[number for number, node in cluster.node_ids().items() if node is not alone]), 60)


def create_new(node):
    create = pb.KeyspaceCreateRequest(name="new")
    done = (grpc.StatusCode.OK, grpc.StatusCode.ALREADY_EXISTS)
    wait(lambda: node.admin.KeyspaceCreate.future(create, timeout=30).code() in done, 120, "the keyspace")


def start(case, line):
    process = case.enterContext(subprocess.Popen([LIGHTCONE, *line.split()], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True))
    case.addCleanup(process.kill)
    return process


def is_saving(follower):
    return "saving the changes" in follower.stdout.readline()


def saved_until(folder):
    backups = json.loads(subprocess.check_output([LIGHTCONE, "--format", "json", "backup", "list", folder]))["backups"]
    return int(backups[-1]["restorable_until"] or 0)


def ttl_hours(node, keyspace):
    return next(it.ttl_ms for it in node.admin.KeyspaceList(pb.KeyspaceListRequest(), 60).keyspaces if it.name == keyspace) / 3_600_000


class StaleCatalogTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(3)).found()
        self.nodes = self.cluster.nodes
        wait_for_code(self.nodes[2], grpc.StatusCode.NOT_FOUND)

    def lose_the_catalog(self):
        for node in self.nodes[:2]:
            node.close()
        wait_for_code(self.nodes[2], grpc.StatusCode.UNAVAILABLE)

    def test_a_node_that_wakes_up_denies_no_new_keyspace(self):
        first, _, sleeper = self.nodes
        sleeper.pause()
        create_new(first)
        reads = [read(sleeper, "new") for _ in range(20)]
        sleeper.resume()
        self.assertNotIn(grpc.StatusCode.NOT_FOUND, [it.code() for it in reads])
        wait_for_code(sleeper, grpc.StatusCode.NOT_FOUND)

    def test_the_losers_of_a_race_to_create_find_what_exists(self):
        def create(node, name):
            steps = [(node.admin.KeyspaceCreate, pb.KeyspaceCreateRequest(name=name)),
                     (node.admin.TopicCreate, pb.TopicCreateRequest(keyspace=name, name="jobs")),
                     (node.admin.TopicAlter, pb.TopicAlterRequest(keyspace=name, name="jobs", deliveries_max=5))]
            return [method.future(request, timeout=60).code() for method, request in steps]
        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            for number in range(20):
                codes = [code for result in pool.map(create, 2 * self.nodes, 6 * [f"race{number}"]) for code in result]
                self.assertEqual(set(codes), {grpc.StatusCode.OK, grpc.StatusCode.ALREADY_EXISTS})

    def test_an_isolated_node_denies_no_keyspace(self):
        for node in self.nodes[:2]:
            node.pause()
        wait_for_code(self.nodes[2], grpc.StatusCode.UNAVAILABLE)
        for command in ("kv get missing k", "keyspace delete missing", "keyspace erase missing", "grant add app reader missing",
                        "cluster purge missing"):
            with self.subTest(command):
                self.assertIn("may be out of date", cli("--timeout", "2s", *command.split(), address=self.nodes[2].rpc, check=False).stderr)
        self.nodes[0].resume()
        wait_for_code(self.nodes[2], grpc.StatusCode.NOT_FOUND)

    def test_a_cluster_backup_without_the_catalog_warns(self):
        self.cluster.create("local", shards=1, replicas=1, policy={"regions": "region3"})
        self.lose_the_catalog()
        done = cli("backup", "create", "--all", "--to", self.enterContext(tempfile.TemporaryDirectory()), address=self.nodes[2].rpc)
        self.assertIn("may be out of date", done.stderr)

    def delete_behind(self, command, has_started):
        """Pauses a follower of "local" during a write, the deletion and the loss of the catalog. Returns the write's timestamp."""
        node = self.nodes[2]
        self.cluster.create("local", shards=1, replicas=1, policy={"regions": "region3"})
        follower = start(self, f"--address {node.rpc} {command}")
        wait(lambda: has_started(follower), 60, "the follower's start")
        follower.send_signal(signal.SIGSTOP)
        written = put(node, "local", b"last-key", b"v").timestamp
        cli("keyspace", "delete", "local", address=node.rpc)
        self.lose_the_catalog()
        follower.send_signal(signal.SIGCONT)
        return written

    def test_a_deleted_keyspace_gets_its_last_log_without_the_catalog(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        written = self.delete_behind(f"backup follow local --to {folder}", is_saving)
        wait(lambda: saved_until(folder) >= written, 60, "the last write in the log")

    def test_a_deleted_keyspace_gets_its_last_seal_without_the_catalog(self):
        folder, node = self.enterContext(tempfile.TemporaryDirectory()), self.nodes[2]
        checkpoint = pathlib.Path(folder, "ledger/checkpoint")
        cli("ledger", "keygen", "example.com/ledger", "--out", f"{folder}/k", address=node.rpc)

        def is_sealed(key):
            return cli("ledger", "prove", str(checkpoint.parent), key, address=node.rpc, check=False).returncode == 0

        def is_watching(_):
            if checkpoint.exists():
                put(node, "local", b"first-key", b"v")
            return is_sealed("first-key")
        self.delete_behind(f"ledger follow local --to {checkpoint.parent} --signing-key {folder}/k.key --interval 1s", is_watching)
        wait(lambda: is_sealed("last-key"), 30, "the last write in the ledger")


class MissedDefinitionTest(unittest.TestCase):
    """The third node is the CLI's first address. It keeps serving a home while it is partitioned."""

    def setUp(self):
        self.cluster = self.enterContext(SecureCluster(3)).found()
        self.first, self.second, self.stale = self.cluster.nodes
        self.stale_first = ",".join(node.rpc for node in reversed(self.cluster.nodes))
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.cli("keyspace create carts --everywhere --homes region3 --replicas 1 --shards 1")
        self.cli("kv put carts k v", self.stale.rpc)

    def cli(self, line, address=None):
        return cli("--certs", str(self.cluster.root), *line.split(), address=address or self.first.rpc).stdout

    def change_behind_a_partition(self):
        isolate(self.cluster, self.stale)
        wait_for_code(self.stale, grpc.StatusCode.UNAVAILABLE)
        wait_for_code(self.first, grpc.StatusCode.NOT_FOUND)
        for line in ("outbox topics create carts newtopic", "grant add newreader reader carts", "token create newbearer",
                     f"cert revoke {self.cluster.pki.client('lostuser')}/client.crt"):
            self.cli(line)

    def lose_the_quorum(self):
        self.second.kill()
        wait_for_code(self.first, grpc.StatusCode.UNAVAILABLE)

    @contextlib.contextmanager
    def following(self):
        follower = start(self, f"--certs {self.cluster.root} --address {self.stale_first} backup follow --all --to {self.folder} --interval 1s")
        wait(lambda: is_saving(follower), 60, "the follower's start")
        yield
        follower.kill()
        follower.wait()

    def save_a_write(self):
        written = put(self.stale, "carts@region3", b"k", b"v").timestamp
        wait(lambda: saved_until(self.folder) >= written, 60, "a write in the log")

    def create_local(self):
        self.cluster.create("local", shards=1, replicas=1, policy={"regions": "region3"})
        self.cli("keyspace alter local --ttl 1h", self.stale.rpc)
        put(self.stale, "local", b"k", b"v")

    def interrupt_backup(self, what, keyspace):
        # At this rate, saving the transaction outcomes takes about a minute.
        slow = start(self, f"--certs {self.cluster.root} --address {self.stale_first} backup create {what} --to {self.folder} --rate 1")
        wait(lambda: list(self.folder.glob(f"{keyspace}*/progress")), 60, "an unfinished backup")
        slow.kill()
        slow.wait()

    def heal(self):
        self.second.start()
        self.stale.admin.DevBlock(pb.DevBlockRequest(), 60)
        self.cluster.wait_until_whole()
        for node in self.cluster.nodes:
            wait_for_code(node, grpc.StatusCode.NOT_FOUND)

    def restored_topics(self):
        self.heal()
        self.cli(f"backup restore {self.folder} --into copy --until latest")
        return [it.name for it in self.first.admin.TopicList(pb.TopicListRequest(keyspace="copy"), 60).topics]

    def restore_elsewhere(self, *options):
        """Restores everything into a new cluster, and returns the warnings."""
        for node in self.cluster.nodes:
            node.close()
        new = self.enterContext(SecureCluster(3)).found()
        return cli("--certs", str(new.root), "backup", "restore", "--all", str(self.folder), *options, address=new.addresses).stderr

    def assert_stale(self, warnings, *names):
        for name in names:
            self.assertRegex(warnings, f"warning: {name} was saved without the catalog's quorum")

    def save_access(self):
        with self.following():
            self.save_a_write()
            wait(lambda: list(self.folder.glob("catalog.*/access-" + "?" * 16)), 60, "a snapshot of access")

    @contextlib.contextmanager
    def stopped(self):
        for node in self.cluster.nodes:
            node.close()
        yield self.cluster.nodes
        for node in self.cluster.nodes:
            node.start()
        self.cluster.wait_until_whole()

    def unsaved(self, *names):
        return [name for name in names if subprocess.run(["grep", "-rqs", name, self.folder], check=False).returncode != 0]

    def test_a_backup_has_the_newest_topics_and_access(self):
        self.change_behind_a_partition()
        self.cli(f"backup create --all --to {self.folder}", self.stale_first)
        self.assertEqual(self.unsaved("newtopic", "newreader", "newbearer", "lostuser"), [])

    def test_a_stale_backup_does_not_hide_a_saved_revocation(self):
        self.change_behind_a_partition()
        self.cli(f"backup create --all --to {self.folder}", self.stale_first)
        self.lose_the_quorum()
        self.cli(f"backup create --all --to {self.folder}", self.stale_first)
        warnings = self.restore_elsewhere()
        self.assertRegex(warnings, "added a revocation of .*lostuser")
        self.assert_stale(warnings, r"\S*all-\S+", "carts@region3")

    def test_a_stale_backup_keeps_what_the_previous_one_knew(self):
        self.cli("grant add fired writer carts")
        self.create_local()
        self.change_behind_a_partition()
        create_new(self.first)
        for line in ("grant remove fired", "keyspace alter local --ttl 1000h", f"backup create new --to {self.folder}"):
            self.cli(line)
        # A cluster backup waits only briefly for all keyspaces together, and may give up before it reaches the partitioned node.
        self.cli(f"backup create local --to {self.folder}", self.stale_first)
        create = f"--certs {self.cluster.root} backup create --all --to {self.folder}".split()
        cli(*create, address=self.stale_first, check=False)
        self.lose_the_quorum()
        self.assertEqual(cli(*create, address=self.stale_first, check=False).returncode, 4)
        self.cli(f"backup prune {self.folder} --keep 1")
        other = self.enterContext(SecureCluster(3)).found()

        def run(line):
            return cli("--certs", str(other.root), *line.split(), address=other.addresses, check=False)
        done = run(f"backup restore --all {self.folder}")
        self.assertEqual(done.returncode, 4, done.stderr)
        self.assertRegex(done.stderr, r"restore with --backup \S+ --into new")
        self.assertRegex(done.stderr, "added a revocation of .*lostuser")
        self.assertEqual([user in run("grant list").stdout for user in ("fired", "newreader")], [False, True])
        self.assertIn("newtopic", run("outbox topics list carts").stdout)
        self.assertEqual(ttl_hours(other.nodes[0], "local"), 1000)

    def test_a_backup_lists_the_keyspaces_again_if_the_quorum_returns(self):
        self.cluster.create("wide", shards=1)
        self.change_behind_a_partition()
        create_new(self.first)
        self.lose_the_quorum()
        backup = start(self, f"--certs {self.cluster.root} --address {self.stale_first} backup create --all --to {self.folder}")
        self.assertIn("may be out of date", backup.stdout.readline())
        backup.send_signal(signal.SIGSTOP)
        self.heal()
        backup.send_signal(signal.SIGCONT)
        self.assertIn("3 keyspaces", backup.stdout.read())

    def test_a_resumed_backup_corrects_a_stale_ttl(self):
        self.create_local()
        self.change_behind_a_partition()
        self.cli("keyspace alter local --ttl 1000h")
        self.lose_the_quorum()
        self.interrupt_backup("local", "local")
        self.heal()
        self.cli(f"backup create local --to {self.folder} --resume")
        self.cli(f"backup restore {self.folder} --into copy")
        self.assertEqual(ttl_hours(self.first, "copy"), 1000)

    def test_a_snapshot_from_before_a_reset_does_not_hide_a_revocation(self):
        with self.stopped() as nodes:
            for node in nodes:
                shutil.copytree(node.data, f"{node.data}.copy")
        for number in range(30):  # gives the snapshot the highest catalog version
            self.cli(f"grant add user{number} reader carts")
        self.save_access()
        with self.stopped() as nodes:
            for node in nodes:
                shutil.rmtree(node.data)
                shutil.move(f"{node.data}.copy", node.data)
        wait_for_code(self.first, grpc.StatusCode.NOT_FOUND)
        self.cluster.create("local", shards=1, replicas=1, policy={"regions": "region3"})
        self.cli(f"backup create --all --to {self.folder}")
        self.cli(f"cert revoke {self.cluster.pki.client('lostuser')}/client.crt")
        wait(lambda: "lostuser" in self.cli("cert revoked", self.stale.rpc), 60, "the revocation on the third node")
        self.first.kill()
        self.second.kill()
        wait_for_code(self.stale, grpc.StatusCode.UNAVAILABLE)
        self.cli(f"backup create --all --rows-only --to {self.folder}", self.stale.rpc)
        warnings = self.restore_elsewhere("--rows-only")
        self.assertRegex(warnings, "added a revocation of .*lostuser")
        self.assert_stale(warnings, "local", "carts@region3")

    def test_restoring_a_stale_log_warns(self):
        self.change_behind_a_partition()
        self.lose_the_quorum()
        self.save_access()
        self.assert_stale(self.restore_elsewhere("--until", "latest"), r"catalog\.\S+", "carts@region3", "the log")

    def test_a_stale_log_does_not_hide_the_topics_of_its_resumed_backup(self):
        with self.following():
            self.save_a_write()
        self.change_behind_a_partition()
        self.interrupt_backup("--all", "carts")
        self.cli(f"backup create --all --to {self.folder} --resume", self.stale_first)
        self.lose_the_quorum()
        with self.following():
            self.save_a_write()
        self.assertEqual(self.restored_topics(), ["newtopic"])

    def test_a_log_gets_them_and_keeps_them_after_the_quorum_is_lost(self):
        with self.following():
            self.change_behind_a_partition()
            self.save_a_write()
            wait(lambda: not self.unsaved("newbearer", "lostuser"), 30, "the changes to access")
            self.lose_the_quorum()
            self.save_a_write()
        with self.following():
            self.save_a_write()
        self.assertEqual(self.restored_topics(), ["newtopic"])


class MissedCreationTest(unittest.TestCase):
    """The third node was partitioned while the keyspace "new" was created."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(SecureCluster(3)).found()
        first, _, cls.stale = cls.cluster.nodes
        cls.cluster.create("old", shards=1)
        first.admin.GrantAdd(pb.GrantAddRequest(user="app", role=pb.ROLE_READER, keyspace="old"), 60)
        isolate(cls.cluster, cls.stale)
        create_new(first)
        cls.new = next(it.id for it in first.admin.KeyspaceList(pb.KeyspaceListRequest(), 60).keyspaces if it.name == "new")

    def test_a_user_who_passes_the_id_may_retry(self):
        channel = self.enterContext(self.cluster.channel(self.cluster.pki.client("app"), 2))
        for path, request in (("Data/Read", pb.ReadRequest(keyspace_id=self.new, keys=[b"k"])), ("Data/Watch", pb.WatchRequest(keyspace_id=self.new)),
                              ("Admin/KeyHistory", pb.KeyHistoryRequest(keyspace_id=self.new, key=b"k"))):
            with self.subTest(path):
                with self.assertRaises(grpc.RpcError) as caught:
                    list(channel.unary_stream(f"/lightcone.v1.{path}")(request.SerializeToString(), 60))
                self.assertEqual(caught.exception.code(), grpc.StatusCode.UNAVAILABLE)

    def test_listings_fail_only_if_they_must_be_fresh(self):
        for method, request in (("MapGet", pb.MapGetRequest), ("KeyspaceList", pb.KeyspaceListRequest)):
            stale, fresh = (getattr(node.admin, method) for node in (self.stale, self.cluster.nodes[0]))
            self.assertEqual([it.name for it in stale(request(), 60).keyspaces], ["old"])
            self.assertEqual(stale.future(request(require_fresh=True), 60).code(), grpc.StatusCode.UNAVAILABLE)
            self.assertEqual([it.name for it in fresh(request(require_fresh=True), 60).keyspaces], ["old", "new"])

    def test_the_cli_finds_it_on_another_node(self):
        self.assertIn("new", cli("--certs", str(self.cluster.root), "keyspace", "show", "new", address=self.stale.rpc).stdout)

    def test_a_cluster_backup_includes_it(self):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        stale_first = ",".join(node.rpc for node in reversed(self.cluster.nodes))
        self.assertIn("2 keyspaces", cli("--certs", str(self.cluster.root), "backup", "create", "--all", "--to", folder, address=stale_first).stdout)


class PartitionedGatewayTest(unittest.TestCase):
    """The CLI's first address is partitioned. It passes health checks, because it still serves a home."""

    def setUp(self):
        self.cluster = self.enterContext(Cluster(3)).found()
        self.first, _, self.alone = self.cluster.nodes
        self.addresses = ",".join(node.rpc for node in reversed(self.cluster.nodes))
        self.folder = self.enterContext(tempfile.TemporaryDirectory())
        cli(*"keyspace create carts --everywhere --homes region3 --replicas 1 --shards 1".split(), address=self.first.rpc)
        self.cluster.create("orders", shards=2)

    def write_behind_a_partition(self):
        isolate(self.cluster, self.alone)
        wait_for_code(self.alone, grpc.StatusCode.UNAVAILABLE)
        return put(self.first, "orders", b"k", b"v").timestamp

    def test_a_watch_moves_to_another_node(self):
        put(self.first, "orders", b"early", b"v")
        line = f"timeout 60 {LIGHTCONE} --address {self.addresses} watch orders --after 0"
        with subprocess.Popen(line.split(), stdout=subprocess.PIPE, text=True) as watch:
            self.assertIn("early", watch.stdout.readline())
            self.write_behind_a_partition()
            change = watch.stdout.readline()
            watch.terminate()
        self.assertEqual(change.split()[1:], ["put", "k", "v"])

    def test_a_backup_moves_to_another_node(self):
        self.write_behind_a_partition()
        done = cli("--timeout", "5s", "backup", "create", "orders", "--to", self.folder, address=self.addresses, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn("1 row", done.stdout)

    def test_a_log_moves_to_another_node(self):
        follower = start(self, f"--timeout 5s --address {self.addresses} backup follow orders --to {self.folder} --interval 1s")
        wait(lambda: is_saving(follower), 60, "the follower's start")
        written = self.write_behind_a_partition()
        wait(lambda: saved_until(self.folder) >= written, 90, "the write in the log")
