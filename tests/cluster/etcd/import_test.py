# SPDX-License-Identifier: Apache-2.0
"""`lightcone etcd import` from a real etcd."""
import concurrent.futures
import itertools
import json
import pathlib
import re
import signal
import subprocess
import time
import unittest
import urllib.request

import grpc

from cluster import LIGHTCONE, wait
from etcd_client import DEADLINE, EVERYTHING, METHODS, epb
from etcd_servers import KEYSPACE, Program, RealEtcd, etcd_cluster, etcdctl, loopback
from importer import EtcdPki, Follower
from kube_programs import programs
from resharding import split_at
from stubs import pb, restore_id

STAGING = "restoring-etcd-etcdcopy"


def contents(client):
    return [(kv.key, hash(kv.value), kv.create_revision, kv.mod_revision, kv.version, kv.lease) for kv in client.Range(**EVERYTHING).kvs]


class Proxy(grpc.GenericRpcHandler):
    """Forwards calls to etcd. Runs each action once, before the first request that it matches."""

    def __init__(self, etcd):
        self.etcd, self.actions, self.alter = etcd, [], lambda response: response
        self.call = etcd.client.call
        address, = loopback(1)
        self.url = f"http://{address}"
        self.server = grpc.server(concurrent.futures.ThreadPoolExecutor(8), [self])
        self.server.add_insecure_port(address)
        self.server.start()

    def before(self, method, action, matches=lambda request: True):
        self.actions.append((method, matches, action))

    def service(self, details):
        method = details.method.split("/")[-1]

        def forward(requests, context):
            request = next(requests)
            if self.actions and self.actions[0][0] == method and self.actions[0][1](request):
                self.actions.pop(0)[2]()
            try:
                if method != "Watch":
                    yield self.call(method, request)
                    return
                stream = self.etcd.client.stream(method).send(request)
                context.add_callback(stream.__exit__)
                while True:
                    yield self.alter(stream.receive())
            except grpc.RpcError as error:
                context.abort(error.code(), error.details())
        return grpc.stream_stream_rpc_method_handler(forward, METHODS[method][1].FromString, METHODS[method][2].SerializeToString)


class ImportTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(etcd_cluster(3 if "nodes" in self.id() else 1))
        self.etcd = self.enterContext(RealEtcd("--max-request-bytes=4000000", "--bcrypt-cost=4"))
        self.source, self.target = self.etcd.client, self.cluster.clients[0]
        self.fill(b"k", 100)

    def fill(self, stem, count, value=b"v"):
        puts = [{"request_put": {"key": b"%s%05d" % (stem, i), "value": value}} for i in range(count)]
        for i in range(0, count, 100):
            self.source.Txn(success=puts[i:i + 100])

    def proxy(self):
        proxy = Proxy(self.etcd)
        self.addCleanup(proxy.server.stop, 0)
        self.addCleanup(lambda: self.assertEqual(proxy.actions, []))
        return proxy

    def run_import(self, *options, url=None, error=None, keyspace=KEYSPACE):
        done = self.cluster.lightcone("etcd", "import", keyspace, "--from", url or self.etcd.url, *options, check=error is None)
        if error is not None:
            self.assertEqual(done.returncode, 2 if error.startswith("--") else 1, done.stderr)
            self.assertRegex(done.stderr, error)
        return done

    def follow(self, *options, url=None):
        return self.enterContext(Follower([LIGHTCONE, "--address", self.cluster.addresses, "etcd", "import", KEYSPACE, "--follow",
                                           "--from", url or self.etcd.url, *options]))

    def compact(self):
        self.source.Compact(revision=self.source.Range(key=b"a").header.revision)

    def assert_copied(self):
        self.cluster.wait_until_served()
        self.assertEqual(contents(self.target), contents(self.source))

    def assert_not_served(self):
        for serializable in (False, True):
            with self.assertRaises(grpc.RpcError) as caught:
                self.target.Range(key=b"k00000", serializable=serializable)
            self.assertEqual(caught.exception.code(), grpc.StatusCode.UNAVAILABLE)

    def test_keys_keep_their_metadata_and_old_revisions_are_compacted(self):
        self.fill(b"n", 4200)
        for key, value in ((b"\0", b""), (b"k00001", b"again"), (b"\xff\xfe", b"\0"), (b"z" * 4000, b"1"), (b"large", bytes(3 << 19))):
            revision = self.source.Put(key=key, value=value).header.revision
        done = self.run_import("--format", "json", url=f"http://{loopback(1)[0]},{self.etcd.url}/")
        self.assertEqual((json.loads(done.stdout), done.stderr), ({"keyspace": KEYSPACE, "keys": 4304, "leases": 0, "source_revision": revision}, ""))
        self.assert_copied()
        with self.target.watch(key=b"large", start_revision=revision + 1) as stream:
            stream.receive()
            self.assertGreater(stream.receive().compact_revision, revision)
        self.target.Put(key=b"k00001")
        self.assertEqual([(kv.create_revision, kv.version) for kv in self.target.Range(key=b"k00001").kvs], [(2, 3)])
        self.run_import(error="has had an import")
        self.assertTrue(self.target.serves())

    def test_a_queue_keeps_its_order_and_its_revisions_can_be_compared(self):
        revisions = {key: self.source.Put(key=key).header.revision for key in (b"q/c", b"q/a", b"q/d", b"q/b")}
        self.run_import()
        self.assert_copied()
        queue = self.target.Range(key=b"q/", range_end=b"q0", sort_target="MOD", sort_order="ASCEND")
        self.assertEqual([kv.key for kv in queue.kvs], list(revisions))
        swap = {"compare": [{"key": b"q/c", "target": "MOD", "mod_revision": revisions[b"q/c"]}], "success": [{"request_put": {"key": b"q/c"}}]}
        won, lost = self.target.Txn(**swap), self.target.Txn(**swap)
        self.assertEqual((won.succeeded, lost.succeeded), (True, False))
        with self.target.watch(key=b"q/c", start_revision=won.header.revision, prev_kv=True) as stream:
            stream.receive()
            event, = stream.receive().events
        self.assertEqual((event.prev_kv.mod_revision, event.kv.mod_revision), (revisions[b"q/c"], won.header.revision))

    def test_leases_keep_their_keys_and_expire(self):
        for lease in (-7, 8, 9):
            self.source.LeaseGrant(ID=lease, TTL=3600)
        self.source.Put(key=b"z" * 4000, lease=-7)
        self.source.Put(key=b"ends-during-the-import", lease=9)
        proxy = self.proxy()
        proxy.before("LeaseLeases", lambda: self.source.LeaseGrant(ID=10, TTL=3))
        proxy.before("LeaseTimeToLive", lambda: self.source.LeaseRevoke(ID=9))
        self.run_import(url=proxy.url)
        self.assert_copied()
        wait(lambda: sorted(it.ID for it in self.target.LeaseLeases().leases) == [-7, 8], DEADLINE, "the short lease's end")
        lease = self.target.LeaseTimeToLive(ID=-7, keys=True)
        self.assertEqual((lease.grantedTTL, list(lease.keys)), (3600, [b"z" * 4000]))
        self.target.LeaseRevoke(ID=-7)
        self.assertEqual(self.target.Range(key=b"z" * 4000).count, 0)

    def test_follow_outlasts_restarts_of_etcd_and_of_nodes(self):
        follower = self.follow()
        split_at(self.cluster.nodes[0], STAGING, b"k00015")
        for node in self.cluster.nodes:
            node.kill()
            self.fill(b"k", 300, b"%d" % node.number)
            self.etcd.kill()
            self.etcd.start()
            wait(self.source.serves, DEADLINE, "etcd")
            self.source.DeleteRange(key=b"k00010", range_end=b"k00020")
            node.start()
            self.cluster.wait_until_whole(DEADLINE)
        self.assertNotIn("comparing", follower.finish())
        self.assert_copied()

    def test_follow_outlasts_members_that_hang_lag_and_die(self) -> None:
        members = first, second, third = [RealEtcd(f"--name=m{i}", "--election-timeout=500") for i in range(3)]
        for member in members:
            member.command.append("--initial-cluster=" + ",".join(f"m{i}={it.peer_url}" for i, it in enumerate(members)))
            self.enterContext(member)
        self.source = third.client
        wait(self.source.serves, DEADLINE, "etcd")
        follower = self.follow("--timeout", "3s", url=",".join(it.url for it in members))
        second.kill()
        wait(self.source.serves, DEADLINE, "a leader")
        self.fill(b"missed", 500)
        self.source.LeaseGrant(ID=1, TTL=3600)
        self.source.Put(key=b"leased", lease=1)
        assert first.process is not None
        first.process.send_signal(signal.SIGSTOP)
        second.start()
        wait(self.source.serves, DEADLINE, "a quorum")
        self.source.DeleteRange(key=b"missed00001")
        self.assertIn("500 keys, with 1 lease,", follower.finish())
        self.assert_copied()

    def test_follow_gives_up_the_watch_on_a_frozen_member(self) -> None:
        follower = self.follow()
        wait(lambda: b"etcd_debugging_mvcc_watcher_total 1" in urllib.request.urlopen(f"{self.etcd.url}/metrics").read(), DEADLINE, "the watch")
        assert self.etcd.process is not None
        self.etcd.process.send_signal(signal.SIGSTOP)
        self.addCleanup(self.etcd.process.send_signal, signal.SIGCONT)
        wait(lambda: "resuming after" in follower.log.read_text(), 75, "keepalive")  # gRPC 1.83 would take 80 s by default.
        self.etcd.process.send_signal(signal.SIGCONT)
        follower.finish()
        self.assert_copied()

    def test_a_lagging_member_hides_no_lease(self) -> None:
        def lagging(method: str, request: object) -> object:
            response = self.source.call(method, request)
            asked.append(method)
            if method == "LeaseLeases" and "Range" not in asked:  # only a read waits for the leader's log
                response.ClearField("leases")
            return response
        asked: list[str] = []
        self.source.LeaseGrant(ID=1, TTL=3600)
        first, second = self.proxy(), self.proxy()
        first.before("LeaseLeases", lambda: first.server.stop(0))
        second.call = lagging
        self.assertIn("with 1 lease,", self.run_import(url=f"{first.url},{second.url}").stdout)

    def test_changes_and_compactions_in_every_phase(self):
        self.source.LeaseGrant(ID=1, TTL=3600)
        self.source.Put(key=b"leased", lease=1)
        proxy = self.proxy()
        proxy.before("Range", lambda: (self.source.DeleteRange(key=b"k00000"), self.fill(b"k00040", 200), self.compact()),
                     lambda request: request.key > b"k")
        proxy.before("Watch", lambda: None)
        proxy.before("Range", lambda: (self.source.LeaseRevoke(ID=1), self.compact()), lambda request: request.revision)
        follower = self.follow(url=proxy.url)
        wait(lambda: "comparing all keys instead" in follower.log.read_text(), DEADLINE, "a second pass")
        self.assertIn("comparing again", follower.finish())
        self.assert_copied()

    def test_the_comparison_finds_what_the_watch_got_wrong(self):
        def alter(response):
            for event in response.events:
                event.type, event.kv.version, event.kv.create_revision = epb.Event.PUT, 99, 2
            return response
        proxy = self.proxy()
        proxy.alter = alter
        follower = self.follow(url=proxy.url)
        self.source.Put(key=b"k00001")
        self.source.DeleteRange(key=b"k00099")
        self.assertIn("differed from etcd in 2 keys", follower.finish())
        self.assert_copied()

    def test_a_writer_that_was_not_stopped_fails_the_import(self):
        self.source.LeaseGrant(ID=1, TTL=3600)
        proxy = self.proxy()
        for write in (self.source.Put, self.source.DeleteRange):
            proxy.before("LeaseLeases", lambda: write(key=b"late\xff"))
            self.run_import(url=proxy.url, error='still writes to etcd .key "late.xff"')
            self.assert_not_served()
        self.source.LeaseRevoke(ID=1)
        self.run_import()
        self.assert_copied()
        self.assertEqual(len(self.target.LeaseLeases().leases), 0)

    def test_an_interrupted_import_is_not_served_and_continues(self):
        for number in (signal.SIGKILL, signal.SIGTERM):
            self.follow().finish(-number, number)
            self.assert_not_served()
            self.source.DeleteRange(key=b"k%05d" % number)
        self.cluster.lightcone("keyspace", "create", KEYSPACE, "--etcd")
        self.cluster.lightcone("backup", "create", "--all", "--to", f"{self.etcd.folder}/backup")
        self.run_import(error=f"both etcd and the unfinished import {STAGING}")
        self.cluster.lightcone("keyspace", "delete", STAGING)
        self.follow().finish(-signal.SIGKILL, signal.SIGKILL)
        self.source.DeleteRange(key=b"k00050")
        self.run_import()
        self.assert_copied()
        backup = f"{self.etcd.folder}/after"
        self.cluster.lightcone("backup", "create", KEYSPACE, "--to", backup)
        self.target.Put(key=b"undone")
        self.cluster.lightcone("backup", "restore", backup, "--into", KEYSPACE, "--replace")
        self.assert_copied()

    def test_an_unfinished_import_continues_under_its_real_name(self) -> None:
        self.follow().finish(-signal.SIGKILL, signal.SIGKILL)
        self.cluster.lightcone("keyspace", "delete", STAGING)
        self.cluster.lightcone("keyspace", "restore", STAGING, "--name", KEYSPACE)
        self.assertIn("unfinished import", self.cluster.lightcone("--timeout", "2s", "kv", "get", KEYSPACE, "a", check=False).stderr)
        self.source.DeleteRange(key=b"k00050")
        self.run_import()
        self.assert_copied()

    def test_a_continuous_backup_picks_up_the_imported_keys(self):
        def restores(name):
            done = self.cluster.lightcone("backup", "restore", str(backup.folder / "to"), "--keyspace", KEYSPACE, "--into", name, check=False)
            return done.returncode == 0 and self.cluster.lightcone("kv", "count", name).stdout.strip()

        backup, names = Program(), (f"copy{i}" for i in itertools.count())
        backup.command = [LIGHTCONE, "--address", self.cluster.addresses, "backup", "follow", "--all", "--to", "to", "--interval", "1s"]
        with backup:
            wait(lambda: restores(next(names)) == "0", DEADLINE, "a backup of the empty keyspace")
            follower = self.follow()
            time.sleep(3)  # the backup meets the fence
            follower.finish()
            wait(lambda: time.sleep(1) or restores(next(names)) == "100", DEADLINE, "a backup of the imported keys")

    def test_an_interruption_at_the_last_step_names_the_way_forward(self):
        self.follow().finish(-signal.SIGKILL, signal.SIGKILL)
        admin = self.cluster.nodes[0].admin
        keyspace, = admin.KeyspaceList(pb.KeyspaceListRequest(), timeout=DEADLINE).keyspaces
        fence = admin.KeyspaceFence(pb.KeyspaceFenceRequest(keyspace_id=keyspace.id), timeout=DEADLINE)
        admin.KeyspaceFence(pb.KeyspaceFenceRequest(keyspace_id=keyspace.id, action=pb.FENCE_ACTION_DECIDE, restore=fence.restore, run=fence.run),
                            timeout=DEADLINE)
        for _ in range(2):
            hint = self.run_import(error="interrupted before its last step").stderr
        self.cluster.lightcone(*re.search("`lightcone (.*?)`", hint)[1].split())
        self.assert_copied()

    def test_an_earlier_run_cannot_write_to_the_finished_keyspace(self):
        earlier = self.follow()
        self.run_import()
        self.source.Put(key=b"late")
        earlier.finish(1)
        self.source.DeleteRange(key=b"late")
        self.assert_copied()

    def test_keys_that_do_not_fit_are_named(self):
        unfit = {b"a" * 4001: b"", b"huge": bytes((3 << 19) + 1), b"\xff\xffc": b""}
        for key, value in unfit.items():
            self.source.Put(key=key, value=value)
        self.run_import(error=r'(?s)"aaa.*4000 bytes.*"huge".*1.5 MiB.*xffc".*reserved.*3 of the keys')
        self.assert_not_served()
        for key in unfit:
            self.source.DeleteRange(key=key)
        self.run_import()
        self.assert_copied()

    def test_mistakes_leave_the_keyspace_alone(self):
        self.run_import(url=self.etcd.endpoints[0], error="--from: expected")
        self.run_import("--user", "root", error="--password-file")
        self.run_import("--timeout", "2s", url=f"http://{loopback(1)[0]}", error="check --from")
        self.run_import(keyspace="plain", error="keyspace create")
        self.cluster.lightcone("keyspace", "create", "plain")
        self.run_import(keyspace="plain", error="not an etcd keyspace")
        self.target.Put(key=b"mine")
        self.run_import(error="is not empty")
        self.assertEqual(self.target.DeleteRange(key=b"mine").deleted, 1)
        self.target.LeaseGrant(ID=1, TTL=3600)
        self.run_import(error="is not empty")
        self.target.LeaseRevoke(ID=1)
        self.run_import()
        self.assert_copied()

    def test_a_write_just_before_the_fence_is_kept(self):
        admin = self.cluster.nodes[0].admin
        self.target.Put(key=b"mine")
        keyspace, = admin.KeyspaceList(pb.KeyspaceListRequest(), timeout=DEADLINE).keyspaces
        admin.KeyspaceFence(pb.KeyspaceFenceRequest(keyspace_id=keyspace.id, action=pb.FENCE_ACTION_FENCE, restore=restore_id(keyspace.id),
                                                    note=KEYSPACE.encode()), timeout=DEADLINE)
        self.run_import(error="is not empty")
        self.assertEqual([row[0] for row in contents(self.target)], [b"mine"])

    def test_a_source_with_higher_revisions_is_refused(self):
        etcdctl(self.etcd.endpoints, "snapshot", "save", f"{self.etcd.folder}/saved")
        self.etcd.kill()
        subprocess.run([f"{programs()}/etcdutl", "snapshot", "restore", "saved", f"--bump-revision={2**60}", "--mark-compacted", "--data-dir=bumped",
                        *(word for word in self.etcd.command if word.startswith(("--name", "--initial")))],
                       cwd=self.etcd.folder, check=True, capture_output=True)
        self.etcd.command.append("--data-dir=bumped")
        self.etcd.start()
        self.run_import(error="is above this cluster's")
        self.assertTrue(self.target.serves())

    def test_members_of_two_clusters_are_refused(self):
        other = self.enterContext(RealEtcd())
        follower = self.follow(url=f"{self.etcd.url},{other.url}")
        self.etcd.kill()
        self.assertEqual(follower.process.wait(DEADLINE), 1)
        self.assertIn("a different cluster", follower.log.read_text())

    def test_a_password_also_renews_the_token(self):
        for words in (("user", "add", "root:secret"), ("auth", "enable")):
            etcdctl(self.etcd.endpoints, *words)
        password = self.etcd.folder / "password"
        login = ("--user", "root", "--password-file", str(password))
        self.run_import(error="user name is empty")
        password.write_text("wrong\n")
        self.run_import(*login, error="invalid user ID or password")
        self.run_import(*login, error="check --from")
        password.write_text("secret\n")
        follower = self.follow(*login)
        etcdctl(self.etcd.endpoints, "--user=root:secret", "user", "passwd", "root", "--interactive=false", stdin="secret\n")  # ends all tokens
        self.source.metadata = [("token", self.source.Authenticate(name="root", password="secret").token)]
        self.source.Put(key=b"later")
        follower.finish()
        self.assert_copied()

    def test_tls_verifies_the_source(self):
        pki, stranger = (EtcdPki(self.etcd.folder / name) for name in "ab")
        self.etcd = self.enterContext(pki.etcd())
        self.source = self.etcd.client
        self.source.Put(key=b"secret")
        for ca, key in ((stranger.ca, pki.key), (pki.ca, stranger.key)):
            self.run_import("--cacert", ca, "--cert", pki.cert, "--key", key, "--timeout", "2s", error="the certificates")
        self.run_import("--cacert", pki.ca, "--cert", pki.cert, "--key", pki.key)
        self.assert_copied()

    def test_memory_does_not_grow_with_the_source(self):
        self.fill(b"large", 8000, bytes(25000))
        follower = self.follow()
        status = pathlib.Path(f"/proc/{follower.process.pid}/status").read_text()
        self.assertLess(int(re.search(r"VmHWM:\s*(\d+)", status)[1]), 130_000)
        self.source.DeleteRange(key=b"large00000", range_end=b"large01000")  # one revision, in several fragments
        self.assertRegex(follower.finish(), "Ctrl-C\nimported and verified 7100 keys")
