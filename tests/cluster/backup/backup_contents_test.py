# SPDX-License-Identifier: Apache-2.0
"""What a backup holds besides rows: messages, outcomes, topics, policy and users, of one keyspace or of all."""
import concurrent.futures
import json
import os
import shutil
import threading

import grpc

from cluster import Cluster, cli, get, wait
from command_case import CommandCase
from consumer import Consumer
from secure import SecureCluster
from stubs import generated_id, pb
from topic_case import TopicCase, consume, emit, put


def count(key):
    return pb.Mutation(merge=pb.Merge(key=key, type=2, amount=1))


class ContentsTest(TopicCase):
    def ask(self, *words):
        return json.loads(self.cli("--format", "json", *words).stdout)

    def create(self, *words):
        return self.ask("backup", "create", self.name, "--to", self.folder / "saved", *words)["backup"]

    def restore(self, *words):
        """From here on the test works on the restored keyspace."""
        self.name = "copy-" + os.urandom(4).hex()
        self.cli("backup", "restore", self.folder / "saved", "--into", self.name, *words)

    def keys(self):
        return {row.key for page in self.node().data_service.Scan(pb.ScanRequest(keyspace=self.name), timeout=30) for row in page.rows}

    def committed(self, txn, key):
        return self.node().data_service.TxnStatus(pb.TxnStatusRequest(keyspace=self.name, txn_id=txn, key=key), timeout=30).known

    # Regression: a restored keyspace lacked its topics and pending messages.
    def test_messages_keep_their_ids_positions_and_topics(self):
        def outbox():
            topics = self.node().admin.TopicList(pb.TopicListRequest(keyspace=self.name), timeout=30).topics
            return [(it.name, it.paused, it.refusals_max) for it in topics], self.show(), self.show(dead=True), self.show("bulk")
        self.cli("outbox", "topics", "create", self.name, "bulk")
        self.alter(refusals_max=1)
        self.alter("bulk", paused=True)
        self.commit(emit(b"bad"))
        self.create()
        consumer = Consumer(self)
        consumer.take(refused="no such address")
        wait(lambda: self.show(dead=True))
        consumer.leave()
        self.commit(emit(b"\xff" * 4096, headers={"a": "b"}, not_before=1 << 63), *(emit(b"h", os.urandom(256 << 10)) for _ in range(10)))
        self.commit(*(emit(b"%d" % number, topic="bulk") for number in range(5000)))
        before = outbox()
        backup = self.create("--since", "last", "--object-size", "1M")
        self.restore()
        self.assertEqual(outbox(), before)
        (self.folder / "saved" / backup["id"] / "000002.records").write_bytes(b"")
        for words in ["verify"], ["restore", "--into", "never"]:
            self.assertIn("000002.records does not match the manifest", self.cli("backup", *words, self.folder / "saved", check=False).stderr)
        self.restore("--rows-only")
        self.assertEqual(outbox(), (before[0], [], [], []))

    def test_each_job_is_pending_or_done_across_a_split_and_a_resume(self):
        self.commit(*(emit(b"%c%d" % (letter, number), bytes(200)) for letter in b"aix" for number in range(300)))
        jobs = {os.urandom(16): job for job in self.show()}
        done, stop = [], threading.Event()

        def work():
            for txn, job in sorted(jobs.items()):
                if not stop.wait(0.01):
                    done.append(self.commit(consume(job), put(b"done-" + job.effect.key), txn_id=txn).timestamp)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            worker = pool.submit(work)
            try:
                wait(lambda: len(done) > 10)
                saving = self.command("backup", "create", self.name, "--to", self.folder / "saved", "--rate", "2k", "--object-size", 1000)
                wait(lambda: list(self.folder.glob("saved/*/000001.records")))
                self.cli("shard", "split", Cluster.shards(self.name, self.node())[-1].id, "x2")
                saving.kill()
                saving.wait()
                backup = self.create("--resume")
            finally:
                stop.set()
            worker.result()
        self.assertTrue(backup["records_exact"])
        self.assertGreater(done[-1], int(backup["timestamp"]))
        self.restore()
        results = self.keys()
        self.assertEqual([it.id for it in self.show()], [job.id for job in jobs.values() if b"done-" + job.effect.key not in results])
        for txn, job in sorted(jobs.items())[:len(done)]:
            self.assertEqual(self.committed(txn, job.effect.key), b"done-" + job.effect.key in results)

    # Regression: a restored keyspace applied a retried commit again.
    # Regression: a retry was refused as a different commit, because the keyspace had another id.
    def test_a_retried_commit_gets_its_outcome(self):
        first, mailed, lost = (os.urandom(16) for _ in range(3))
        second = generated_id()  # its outcome is on one shard only
        commits = {first: [count(b"a"), count(b"z")], second: [count(b"z")], mailed: [emit(b"k", topic="late")]}
        self.cli("outbox", "topics", "create", self.name, "late")
        times = {txn: self.commit(*commits[txn], txn_id=txn).timestamp for txn in (first, mailed)}
        self.cli("outbox", "topics", "delete", self.name, "mail")  # so a restore gives `late` another id
        self.create()
        self.cli("shard", "split", Cluster.shards(self.name, self.node())[-1].id, "x")
        times[second] = self.commit(*commits[second], txn_id=second).timestamp
        self.assertEqual(self.create("--since", "last")["records"], 2)
        self.commit(count(b"z"), txn_id=lost)

        def check():
            for txn, mutations in commits.items():
                self.assertEqual(self.commit(*mutations, txn_id=txn).timestamp, times[txn])
                self.assertRaisesRegex(grpc.RpcError, "different commit", self.commit, *mutations, put(b"zz"), txn_id=txn)
            self.commit(count(b"z"), txn_id=lost)
            self.assertEqual([get(self.node(), self.name, key) for key in (b"a", b"z", b"zz")], [b"1", b"3", None])
        self.restore()
        check()
        self.restore("--backup", self.create()["id"])
        check()
        source, self.name = self.name, self.name + "-live"
        self.cli("backup", "restore", source, "--from", "live", "--at", "now", "--into", self.name)
        check()
        source, self.name = self.name, self.name + "-replaced"
        self.cli("keyspace", "create", self.name)
        self.cli("outbox", "topics", "create", self.name, "other")
        self.cli("backup", "restore", source, "--from", "live", "--at", "now", "--into", self.name, "--replace")
        check()

    def test_restored_outcomes_are_exported_with_their_origin(self):
        txn = os.urandom(16)
        self.commit(put(b"a"), txn_id=txn)
        self.create()
        self.restore()
        keyspace = next(it["id"] for it in self.ask("keyspace", "list")["keyspaces"] if it["name"] == self.name)
        at = self.commit(put(b"a"), put(b"z")).timestamp
        request = pb.RecordExportRequest(keyspace_id=keyspace, at=at)
        while txn not in (page := self.node().admin.RecordExport(request, timeout=30)).records and page.resume:
            request.resume = page.resume
        self.assertEqual(page.records[page.records.index(txn) - 1], ord("O"))

    def test_a_receiver_drops_restored_messages_and_takes_new_ones(self):
        def send():
            sender = self.command("outbox", "send", self.name, "mail", "--file", self.folder / "sent")
            wait(lambda: not self.show())
            sender.kill()
        self.commit(emit(b"a", b"old"))
        self.create()
        send()
        self.restore()
        self.commit(emit(b"a", b"new"))
        send()
        lines = [json.loads(line) for line in (self.folder / "sent").read_text().splitlines()]
        self.assertEqual(lines[0], lines[1])
        self.assertEqual([payload for _, _, payload in sorted({(it["position"], it["id"], it["payload"]) for it in lines})], ["old", "new"])

    # Regression: a restore stored rows outside their keyspace's regions.
    def test_rows_are_restored_only_into_their_regions(self):
        self.name = "regional"
        self.cli("keyspace", "create", self.name, "--regions", "region2", "--voters", 1, "--shards", 3)
        self.commit(put(b"a"))
        at = self.create()["timestamp"]
        self.cli("backup", "restore", self.name, "--from", "live", "--at", at, "--into", "undone")
        self.restore()
        nodes = self.cluster.node_ids()
        for name in self.name, "undone":
            self.assertEqual([nodes[it.node].number for shard in Cluster.shards(name, self.node()) for it in shard.replicas], [2] * 3)
        abroad = self.enterContext(Cluster(1)).found().addresses
        words = "backup", "restore", str(self.folder / "saved"), "--into", "abroad"
        self.assertIn("--ignore-policy", cli(*words, address=abroad, check=False).stderr)
        self.assertNotIn("abroad", cli("keyspace", "list", address=abroad).stdout)
        cli(*words, "--ignore-policy", address=abroad)


class AllTest(CommandCase):
    def ask(self, line, **more):
        return json.loads(self.sh(f"lightcone --format json {line}", **more))

    def use(self, cluster):
        self.environment.update(LIGHTCONE_ADDRESS=cluster.addresses, LIGHTCONE_CERTS=str(cluster.root))
        return cluster.nodes[0]

    def test_a_new_cluster_carries_on_with_its_users(self):
        def access():
            grants = node.admin.GrantList(pb.GrantListRequest(), timeout=30).grants
            return sorted((it.user, it.role, it.keyspace, it.prefix) for it in grants), self.ask("cluster settings")
        old, new = (self.enterContext(SecureCluster(1)).found() for _ in range(2))
        node = self.use(old)
        self.sh("openssl rand -base64 32 > key")
        for line in ("keyspace create shop", "keyspace create logs", "outbox topics create shop mail", "grant add app writer shop --prefix eu/",
                     "grant add audit reader '*'", "grant add boss admin"):
            self.ask(line)
        node.admin.ClusterSettings(pb.ClusterSettingsRequest(set=[pb.Setting(name="splits", value="off")]), timeout=30)
        tokens = [node.admin.TokenCreate(pb.TokenCreateRequest(user="app"), timeout=30) for _ in range(50)]
        for it in tokens[1:-1]:
            node.admin.TokenRevoke(pb.TokenRevokeRequest(id=it.token.id), timeout=30)
        order = pb.CommitRequest(keyspace="shop", txn_id=os.urandom(16), mutations=[count(b"eu/n"), emit(b"eu/n", b"parcel")])
        committed, before = node.data_service.Commit(order, timeout=30).timestamp, access()
        saved = self.ask("backup create --all --to saved --key-file key")
        self.assertEqual([it["timestamp"] for it in saved["backups"]], [saved["timestamp"]] * 2)
        for path in self.folder.glob("saved/*/*"):
            self.assertNotRegex(path.read_bytes(), b"parcel|audit|sha256")

        node = self.use(new)
        self.sh("lightcone token create early", says="no grants yet")
        restore = "backup restore saved --all --key-file key"
        read = f"LIGHTCONE_TOKEN={tokens[-1].secret} lightcone --certs {new.pki.anonymous()} kv get shop eu/n"
        self.assertEqual([it["keyspace"] for it in self.ask(restore, says="tokens were not restored")["keyspaces"]], ["shop", "logs"])
        self.assertEqual(access(), before)
        self.assertEqual(node.data_service.Commit(order, timeout=30).timestamp, committed)
        self.assertEqual(self.sh("lightcone outbox show shop mail").count(b"parcel"), 1)
        self.sh(read, code=1, says="token")
        self.sh(f"lightcone {restore}", code=1, says="keyspace shop exists")
        for _ in range(2):
            self.assertEqual(self.ask(f"{restore} --resume --tokens", says="skipping token 1")["tokens_skipped"], [{"id": 1, "user": "app"}])
        node.stop()
        node.start()
        new.wait_until_whole()
        self.assertEqual(self.sh(read).strip(), b"1")
        self.ask("token revoke 50")
        self.ask(f"{restore} --resume --tokens", says="skipping token 50")
        self.sh(read, code=1, says="token")

    def test_a_restore_into_the_same_cluster_does_not_quietly_open_it(self):
        self.use(self.enterContext(SecureCluster(1)).found())
        for line in ("keyspace create shop", "grant add boss admin", "grant add former admin", "cluster settings auth=log",
                     "backup create --all --to saved", "grant remove former", "cluster settings auth=on"):
            self.ask(line)
        before = self.ask("cluster settings")
        said = self.sh("lightcone --quiet backup restore saved --all --replace 2>&1")
        self.assertEqual(self.ask("cluster settings"), before)
        self.assertIn(b"grant of former", said)
        self.assertNotIn(b"grant of boss", said)

    def test_a_cluster_backup_resumes_and_is_pruned_as_a_whole(self):
        self.sh("lightcone keyspace create last --replicas 1; lightcone kv put last a $(seq -s, 9000)", says=".*")
        self.sh("lightcone backup create --all --to saved --rate 500 & until ls saved/last-*/progress; do sleep 0.05; done; kill -9 $!; wait",
                says=".*")
        self.sh("lightcone kv put last b late; lightcone backup restore saved --all", code=1, says="no matching finished")
        self.ask("backup create $KS --to saved")
        self.assertEqual(self.ask("backup prune saved --keep 1")["removed"], [])
        first = self.ask("backup create --all --to saved --resume")
        self.assertEqual((first["backups"][-1]["rows"], self.ask("pin list last")["pins"]), (1, []))
        self.assertEqual(self.ask("backup prune saved --keep 1")["removed"], [])
        self.assertEqual(self.ask(f"backup verify saved --backup {first['id']}")["sound"], first["backups"])
        second = self.ask("backup create --all --to saved --resume")
        self.ask("backup prune saved --keep 1")
        self.assertEqual({path.name for path in self.folder.glob("saved/*")}, {it["id"] for it in (second, *second["backups"])})
        self.sh("lightcone kv put last b wrong")
        self.ask("backup restore saved --all --replace")
        self.assertEqual(get(self.node, "last", b"b"), b"late")
        shutil.rmtree(self.folder / "saved" / second["backups"][-1]["id"])
        for line in "verify saved", "restore saved --all --replace":
            self.sh(f"lightcone backup {line}", code=1, says="keyspace last is missing")
