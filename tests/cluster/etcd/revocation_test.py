#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Revoked certificates on the client, etcd and peer ports, through faults and restores."""
import json
import os
import pathlib
import queue
import re
import subprocess
import time
import unittest
from typing import Any, Optional

import grpc

from cluster import LIGHTCONE, cli, pb, put, rpc, serves, wait
from etcd_client import DEADLINE, Client
from etcd_servers import SecureEtcdCluster
from json_client import JsonClient, b64, next_chunk
from log_lines import line
from secure import Pki, credentials, install, reload, tls_dir

REVOKED = "the certificate was revoked"
OLD = (-5, 365)


class Case(unittest.TestCase):
    cluster: SecureEtcdCluster

    def run_cli(self, words: str, certs: Optional[pathlib.Path] = None, node: int = 0, check: bool = True) -> Any:
        return cli("--certs", str(certs or self.cluster.root), *words.split(), address=self.cluster.nodes[node].rpc, check=check)

    def ask(self, words: str) -> Any:
        return json.loads(self.run_cli(f"--format json {words}").stdout)

    def refused(self, words: str, text: str, certs: Optional[pathlib.Path] = None) -> None:
        done = self.run_cli(words, certs, check=False)
        self.assertEqual((done.returncode > 0, text in done.stderr), (True, True), done.stderr)

    def is_revoked(self, certs: pathlib.Path, node: int = 0) -> bool:
        with self.cluster.channel(certs, node) as channel:
            call = rpc.AdminStub(channel).WhoAmI.future(pb.WhoAmIRequest(), timeout=DEADLINE, wait_for_ready=True)
            if call.code() != grpc.StatusCode.OK:
                self.assert_ended(call)
            return bool(call.code() != grpc.StatusCode.OK)

    def assert_ended(self, call: Any) -> None:
        self.assertIn(REVOKED, call.details())
        self.assertEqual(call.code(), grpc.StatusCode.UNAUTHENTICATED)


class ClientTest(Case):
    etcd_pki: Pki

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cluster = SecureEtcdCluster(1)
        cls.etcd_pki, node = Pki(cluster.path / "etcd-ca"), cluster.nodes[0]
        folder = cls.etcd_pki.issue("node", "DNS:node.lightcone,IP:127.0.0.1", "serverAuth")
        node.config.write_text(f"{node.config.read_text()}etcd: {{tls_dir: {folder}}}\n")
        cls.enterClassContext(cluster).found(deadline=DEADLINE)
        cluster.create("etcd", shards=1, replicas=1, etcd=True)
        cluster.create("shop", shards=1, replicas=1)
        node.admin.TopicCreate(pb.TopicCreateRequest(keyspace="shop", name="mail"), timeout=DEADLINE)
        cluster.lightcone("cert", "revoke", f"{cluster.pki.client('earlier')}/client.crt")

    def requests(self, first: Any) -> Any:
        """Returns a stream of requests that stays open."""
        items: queue.Queue[Any] = queue.Queue()
        items.put(first)
        self.addCleanup(items.put, None)
        return iter(items.get, None)

    def test_every_stream_of_root_ends(self) -> None:
        lost, node = self.cluster.pki.client("root"), self.cluster.nodes[0]
        channel = self.enterContext(self.cluster.channel(lost))
        data, read = rpc.DataStub(channel), pb.ReadRequest(keyspace="shop", keys=[b"k"])
        first, second = (pb.AcquireRequest(keyspace="shop", key=b"lock", owner=os.urandom(10), ttl_ms=600000, txn_id=os.urandom(16),
                                           wait_ms=60000) for _ in range(2))
        data.Acquire(first, timeout=DEADLINE)
        waiter = data.Acquire.future(second, timeout=DEADLINE)
        transaction = data.Transact(self.requests(pb.TransactRequest(begin=pb.TransactBegin(keyspace="shop"))), timeout=DEADLINE)
        streams = [
            data.Watch(pb.WatchRequest(keyspace="shop"), timeout=DEADLINE),
            data.Observe(pb.ObserveRequest(keyspace="shop", key=b"lock"), timeout=DEADLINE),
            data.Batch(self.requests(pb.BatchRequest(items=[pb.BatchItem(tag=1, read=read)])), timeout=DEADLINE),
            rpc.OutboxStub(channel).Subscribe(self.requests(pb.SubscribeRequest(keyspace="shop", topic="mail")), timeout=DEADLINE),
            transaction]
        for stream in streams:
            next(stream)
        added = self.ask(f"cert revoke {lost}/client.crt")
        put(node, "shop", b"k", b"confidential")
        for stream in streams:
            seen = ""
            try:
                for message in stream:
                    seen += str(message)
                    self.assertEqual(seen.count("confidential"), 0)
                self.assertIn(REVOKED, seen)
            except grpc.RpcError as error:
                self.assert_ended(error)
        self.assert_ended(waiter)
        self.assert_ended(data.Read.future(read, timeout=DEADLINE))
        line(node, "audit.refused", user="root", method="Data.Watch", reason="certificate_revoked")
        self.assertIn(f"subject:user/root key_sha256:{added['key_sha256']}", node.log_text())
        self.run_cli(f"cert revoked --remove {added['id']}")
        data.Read(read, timeout=DEADLINE)

    def test_both_etcd_ports_under_auth_log(self) -> None:
        self.run_cli("cluster settings auth=log")
        self.addCleanup(self.run_cli, "cluster settings auth=on")
        old, new = (self.etcd_pki.issue("client", "DNS:app", "clientAuth", days=days) for days in (OLD, (-1, 365)))
        root, good = self.etcd_pki.client("root"), self.enterContext(Client(self.cluster.endpoints[0], credentials(new)))
        wait(good.serves, DEADLINE)
        for lost, words, subject in (old, f"--older-than {new}", "cn/leaf"), (root, str(root), "user/root"):
            client = self.enterContext(Client(self.cluster.endpoints[0], credentials(lost)))
            http, watcher = (self.enterContext(JsonClient(self.cluster.http_endpoints[0], lost)) for _ in range(2))
            watch = self.enterContext(client.watch(key=b"k"))
            renewals = self.enterContext(client.stream("LeaseKeepAlive")).send(ID=int(http.call("lease/grant", TTL=600)["ID"]))
            response = watcher.open("watch", {"create_request": {"key": b64(b"k")}})
            self.assertTrue(watch.receive().created and renewals.receive().TTL and next_chunk(response)["result"]["created"])
            self.assertEqual(self.ask(f"cert revoke {words}/client.crt")["subject"], subject)
            good.Put(key=b"k")
            self.assertRaises(grpc.RpcError, watch.receive)
            client.metadata = [("token", "lc_1_0")]
            for call in watch.call, renewals.call, client.future("Put", key=b"k"):
                self.assert_ended(call)
            self.assertIn(REVOKED, next_chunk(response)["error"]["message"])
            self.assertIn(REVOKED, http.ask("kv/put", {"key": b64(b"k")})[1]["message"])

    def test_mistakes_change_nothing(self) -> None:
        pki, root, before = self.cluster.pki, self.cluster.root, self.ask("cert revoked")
        both = self.cluster.path / "both.pem"
        both.write_bytes(b"".join((pki.client(user) / "client.crt").read_bytes() for user in ("billing", "shipping")))
        for words, text in (
                (str(both), "several certificates"),
                (f"{root}/client.key", "no certificate"), (f"{root}/ca.crt", "is a CA"), (f"{root}/none", "No such file"),
                (str(root), "such as certs/alice/client.crt"), (f"--force {root}/client.crt", "that you are using"),
                (f"--older-than {pki.client('root', days=(0, 9))}/client.crt", "that you are using"),
                (f"--force --older-than {pki.client('ann', days=(1, 9))}/client.crt", "not valid yet"),
                (f"{pki.client('ann', cluster='other')}/client.crt", "another cluster"),
                (f"{Pki(self.cluster.path / 'staging').client('ann')}/client.crt", "does not accept"),
                (f"{tls_dir(self.cluster.nodes[0])}/node.crt", "including node 1")):
            self.refused(f"cert revoke {words}", text)
        self.refused("cert revoked --remove 999", "no revocation 999")
        for add in None, {"subject": "ann", "key_sha256": "0" * 64}, *({"subject": "user/a", "key_sha256": "0" * n} for n in (0, 63, 66)):
            call = self.cluster.nodes[0].admin.CertRevoke.future(pb.CertRevokeRequest(add=add), timeout=DEADLINE)
            self.assertEqual(call.code(), grpc.StatusCode.INVALID_ARGUMENT)
        self.assertEqual(self.ask("cert revoked"), before)

    def test_root_gets_back_in(self) -> None:
        pki = self.cluster.pki
        lost, good, new = (pki.client("root", days=(day, 365)) for day in (-5, -4, -3))
        for words in f"cert revoke {good}/client.crt", "grant add eve admin", "token create eve":
            self.run_cli(words, lost)
        self.refused(f"cert revoke --older-than {good}/client.crt", "revoked itself", new)
        self.assertIn("1 token and 1 grant, which stay valid", self.run_cli(f"cert revoke --older-than {new}/client.crt", new).stderr)
        self.assertEqual([self.is_revoked(it) for it in (lost, good, new)], [True, True, False])
        eve, last = pki.client("eve"), self.ask("cert revoked")["revocations"][-1]
        self.refused(f"cert revoked --remove {last['id']}", "only root", eve)
        self.refused(f"cert revoke --older-than {self.cluster.root}/client.crt", "only root", eve)

    def test_a_certificate_can_start_now(self) -> None:
        folder, now = self.cluster.path / "issued", time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        self.run_cli(f"cert ca test --dir {folder}")
        early, late = (self.ask(f"cert client ann --dir {folder} {flag}")["certificates"][0]["begins"] for flag in ("", "--no-backdate"))
        self.assertTrue(early < now <= late)


class FaultTest(Case):
    def setUp(self) -> None:
        self.cluster = self.enterContext(SecureEtcdCluster(3))
        self.cluster.found(deadline=DEADLINE)
        self.cluster.create("shop", shards=1)

    def test_a_node_is_cut_off_until_it_has_a_new_certificate(self) -> None:
        first, second, third = self.cluster.nodes
        self.refused(f"cert revoke {tls_dir(third)}/node.crt", "cut off 1 of the live nodes")
        self.run_cli(f"cert revoke --force {tls_dir(third)}/node.crt")
        for node in first, second:
            line(node, "tls.peer.refused", reason="REVOKED")
        wait(lambda: not serves(third), DEADLINE, "its isolation, without a detour")
        self.assertTrue(self.is_revoked(tls_dir(third)))
        self.run_cli("kv put shop k during")
        self.run_cli(f"cert revoke --force {tls_dir(second)}/node.crt", check=False)
        wait(lambda: not serves(first), DEADLINE, "the loss of the quorum")
        for node in second, third:
            install(self.cluster.pki.node(f"n{node.number}"), tls_dir(node))
            reload(node)
        wait(lambda: "during" in self.run_cli("kv get shop k", node=2, check=False).stdout, DEADLINE)

    def test_the_guard_allows_for_certificates_that_it_cannot_see(self) -> None:
        first, second, third = self.cluster.nodes
        pki, other = self.cluster.pki, Pki(self.cluster.path / "other")
        install(pki.node("n2"), tls_dir(second), pki.ca + other.ca)
        reload(second)
        self.refused(f"cert revoke {tls_dir(second)}/node.crt", "cut off 1 of the live nodes")
        self.run_cli(f"cert revoke {pki.node('n2', days=OLD)}/node.crt")

        third.kill()  # from now on, only the second node trusts it
        install(other.node("*", days=OLD), tls_dir(third), pki.ca + other.ca)
        third.start()
        line(first, "tls.peer.refused", reason="UNKNOWN_CA")
        wait(lambda: not self.ask("grant add ann admin")["nodes_behind"], DEADLINE, "a detour")
        for name in "n3", "*":
            self.refused(f"cert revoke --older-than {pki.node(name)}/node.crt", "cut off 1 of the live nodes")

    def test_the_list_outlasts_restarts_repair_and_recovery(self) -> None:
        first, second, third = self.cluster.nodes
        lost, ids = self.cluster.pki.client("root", days=OLD), {node: number for number, node in self.cluster.node_ids().items()}
        revoke = f"cert revoke --older-than {self.cluster.root}/client.crt"
        (third.data / "revoked.tmp").mkdir()
        self.assertIn(ids[third], self.ask(revoke)["nodes_behind"])
        line(third, "node.revoked.not_stored")
        (third.data / "revoked.tmp").rmdir()
        wait(lambda: not self.ask(revoke)["nodes_behind"], DEADLINE)
        for node in self.cluster.nodes:
            node.kill()

        for name in "CORRUPT", "REDUNDANT":
            (third.data / "data" / name).touch()
        third.start()
        self.assertFalse(self.is_revoked(self.cluster.root, 2))
        line(third, "store.quarantined")
        self.assertEqual(self.is_revoked(lost, 2), True)
        third.kill()

        (first.data / "revoked").write_bytes(b"damaged")
        first.start()
        self.assertTrue(self.is_revoked(lost))
        line(first, "node.revoked.unreadable")
        self.assertEqual((first.data / "revoked").read_bytes(), (second.data / "revoked").read_bytes())
        recover = f"cluster unsafe-recover --gone {ids[second]},{ids[third]}"
        wait(lambda: "--confirm" in self.run_cli(recover, check=False).stdout, DEADLINE)
        token = re.findall(r"--confirm (\w+)", self.run_cli(recover).stdout)[0]
        self.run_cli(f"{recover} --confirm {token} --force --reason test")
        self.assertTrue(self.is_revoked(lost))
        self.run_cli("cert revoked --remove 1")
        self.assertFalse(self.is_revoked(lost))


class BackupTest(Case):
    def test_a_restore_adds_the_newest_list_but_locks_nobody_out(self) -> None:
        source, target = (self.enterContext(SecureEtcdCluster(1)) for _ in range(2))
        for cluster in source, target:
            cluster.found(deadline=DEADLINE)
        self.cluster, folder = source, source.path / "backups"
        source.create("shop", shards=1, replicas=1)
        self.run_cli(f"backup create --all --to {folder}")
        restore = f"backup restore --all --resume {folder} --backup {next(folder.glob('cluster.all-*')).name}"
        ann, bob = target.pki.client("ann", days=OLD), target.pki.client("bob")
        for words in f"{target.root}/client.crt", f"{tls_dir(target.nodes[0])}/node.crt", f"--older-than {target.pki.client('ann')}/client.crt":
            self.run_cli(f"cert revoke --force {words}")
        self.run_cli(f"backup create --all --to {folder}")
        self.run_cli(f"cert revoke --force {bob}/client.crt")

        self.cluster = target
        self.assertEqual([it["subject"] for it in self.ask(restore)["revocations_skipped"]], ["user/root", "node/n1"])
        self.assertEqual([self.is_revoked(it) for it in (ann, bob, target.root)], [True, False, False])

        follow = f"--address {source.addresses} --certs {source.root} backup follow --all --to {folder}"
        follower = self.enterContext(subprocess.Popen([LIGHTCONE, *follow.split()], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        self.addCleanup(follower.kill)
        new_root = target.pki.client("root")
        wait(lambda: self.run_cli(restore, new_root) and self.is_revoked(bob), DEADLINE)
        self.assertTrue(self.is_revoked(target.root))

        self.run_cli("cert revoked --remove 1", new_root)
        self.assertEqual(re.findall(r"added a revocation of (\S+)", self.run_cli(restore, new_root).stderr), ["user/ann"])

    def test_revoking_works_after_the_catalog_went_back(self) -> None:
        self.cluster = cluster = self.enterContext(SecureEtcdCluster(1)).found(deadline=DEADLINE)
        node, copy, bob = cluster.nodes[0], cluster.path / "copy", cluster.pki.client("bob")
        node.kill()
        subprocess.run(["cp", "-a", "--sparse=always", node.data, copy], check=True)
        node.start()
        cluster.wait_until_whole(DEADLINE)
        for key in range(10):
            node.admin.CertRevoke(pb.CertRevokeRequest(add={"subject": "user/ann", "key_sha256": f"{key:064}"}), timeout=DEADLINE)
        node.kill()
        (node.data.rename(cluster.path / "newer") / "revoked").rename(copy / "revoked")
        copy.rename(node.data)
        node.start()
        cluster.wait_until_whole(DEADLINE)
        wait(lambda: not self.ask(f"cert revoke {bob}/client.crt")["nodes_behind"], DEADLINE)
        self.assertTrue(self.is_revoked(bob))


if __name__ == "__main__":
    unittest.main()
