# SPDX-License-Identifier: Apache-2.0
"""`backup restore --replace`: what survives it, and kills of the command and the nodes in every phase."""
import collections
import concurrent.futures
import contextlib
import itertools
import json
import os
import pathlib
import re
import shlex
import signal
import subprocess
import tempfile
import threading
import unittest

import grpc

from cluster import LIGHTCONE, Cluster, channel, cli, get, put, transfer, wait
from grpc_proxy import Breakpoint
from secure import SecureCluster
from stubs import pb, rpc

NUMBERS = itertools.count()
ROWS = 9000  # more than the command has in flight, so that it can be stopped halfway
UNDECIDED = ("fill", "list", "fence", "write", "decide")
DECIDED = ("reopen", "copy", "delete")


class ReplaceCase(unittest.TestCase):
    size = 1

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(cls.size)).found()
        cls.node = cls.cluster.nodes[0]

    def setUp(self):
        self.name = f"k{next(NUMBERS)}"
        self.cluster.create(self.name, 0, self.size, splits=[b"m"])
        self.dir = self.enterContext(tempfile.TemporaryDirectory())
        self.keyspace_id = self.keyspaces()[self.name]["id"]

    def words(self, line):
        return line.replace("KS", self.name).replace("DIR", self.dir).split()

    def command(self, line, **more):
        return cli(*self.words(line), address=self.cluster.addresses, timeout=180, **more)

    def ask(self, line, **more):
        return json.loads(self.command("--format json " + line, **more).stdout)

    def refused(self, line, text):
        done = self.command(line, check=False)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        self.assertIn(text, done.stderr)

    def start(self, line, address=None):
        process = self.enterContext(subprocess.Popen([LIGHTCONE, "--address", address or self.cluster.addresses, *self.words(line)],
                                                     stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True))
        self.addCleanup(process.kill)
        return process

    def keyspaces(self):
        return {it["name"]: it for it in self.ask("keyspace list")["keyspaces"]}

    def staging(self):
        return [name for name in self.keyspaces() if name.startswith(f"restoring-{self.name}-")]

    def txn(self, *statements):
        return int(self.ask("txn run KS -", stdin="\n".join(statements))["timestamp"])

    def commit(self, *mutations, **more):
        return self.node.data_service.Commit(pb.CommitRequest(keyspace=self.name, mutations=mutations, **more), timeout=60).timestamp

    def rows(self, suffix="", **more):
        pages = self.node.data_service.Scan(pb.ScanRequest(keyspace=self.name + suffix, **more), timeout=60)
        return {row.key: (row.value, row.type, row.expires_at) for page in pages for row in page.rows}

    def values(self, suffix="", **more):
        return dict(collections.Counter(row[0] for row in self.rows(suffix, **more).values()))

    def effects(self, **more):
        request = pb.OutboxShowRequest(keyspace=self.name, topic="mail", **more)
        return {it.effect.payload: (it.id, it.position) for it in rpc.OutboxStub(self.node.channel).Show(request, timeout=60).effects}

    def undo(self, at, options=""):
        return self.ask(f"backup restore KS --from live --at {at} --into KS --replace {options}")

    def spoil(self, count=2):
        """Overwrites good rows with bad ones. Returns the command that undoes this."""
        keys = [b"a%d" % number for number in range(count - 1)] + [b"z-last"]
        good, _ = (self.commit(*(pb.Mutation(put=pb.Put(key=key, value=value)) for key in keys)) for value in (b"good", b"spoilt"))
        return f"backup restore KS --from live --at {good} --into KS --replace"

    @contextlib.contextmanager
    def stopped(self, line, step):
        """Runs a command up to a step, and freezes it as `self.frozen`. Kills it at the exit."""
        fenced, filled = threading.Event(), threading.Event()

        def step_of(method, message):
            if method == "KeyspaceFence" and (request := pb.KeyspaceFenceRequest.FromString(message)).keyspace_id == self.keyspace_id:
                if request.action == pb.FENCE_ACTION_FENCE:
                    fenced.set()
                return {pb.FENCE_ACTION_FENCE: "fence", pb.FENCE_ACTION_DECIDE: "decide", pb.FENCE_ACTION_FINISH: "reopen"}.get(request.action)
            if method == "Batch" and b"z-last\x12\x04good" in message:
                filled.set()
                return "write" if fenced.is_set() else "fill"
            if method == "Batch" and b"z-last\x12\x06spoilt" in message:
                return "copy"
            if method == "Watch" and filled.is_set():
                return "list"
            return {"KeyspaceDelete": "delete", "RecordExport": "export", "KeyspaceAlter": "alter"}.get(method)

        def go_on():
            proxy.release()
            process.send_signal(signal.SIGCONT)
            return process.wait(180), process.stderr.read()
        with Breakpoint(self.node.rpc, lambda *request: step_of(*request) == step) as proxy:
            process = self.frozen = self.start(line, proxy.address)
            wait(lambda: proxy.reached.is_set() or process.poll() is not None, 120, step)
            if not proxy.reached.is_set():
                self.fail(f"the restore ended before {step}: {process.communicate()}")
            process.send_signal(signal.SIGSTOP)
            yield go_on
            process.kill()
            process.wait()

    def kill_at(self, line, step):
        with self.stopped(line, step):
            pass

    @contextlib.contextmanager
    def readers(self):
        """Checks through every node that the first and the last row always agree."""
        done = threading.Event()

        def read(address, consistency):
            with channel(address) as connection:
                while True:
                    last = done.wait(0.03)
                    try:
                        request = pb.ReadRequest(keyspace=self.name, keys=[b"a0", b"z-last"], consistency=consistency)
                        first, second = rpc.DataStub(connection).Read(request, timeout=30 if last else 0.5, wait_for_ready=True).rows
                        self.assertEqual(first.value, second.value)
                    except grpc.RpcError:
                        if last:
                            raise
                    if last:
                        return
        with concurrent.futures.ThreadPoolExecutor(2 * self.size) as pool:
            jobs = [pool.submit(read, node.rpc, kind) for node in self.cluster.nodes for kind in (pb.CONSISTENCY_STRONG, pb.CONSISTENCY_ANY)]
            try:
                yield
            finally:
                done.set()
        for job in jobs:
            job.result()

    def check_end(self, restored, count=2):
        self.assertEqual(self.values(), {b"good" if restored else b"spoilt": count})
        self.assertEqual((self.keyspaces()[self.name]["id"], self.staging(), self.ask("pin list KS")["pins"]), (self.keyspace_id, [], []))
        self.txn("put a0 open", "put z-last open")
        if restored:
            self.command("keyspace restore KS --name KS-old")
            self.assertEqual(self.values("-old"), {b"spoilt": count})

    def interrupt(self, step, option, fault=lambda: None):
        self.setUp()
        count = ROWS if step == "write" else 2
        line = self.spoil(count)
        with self.readers():
            self.kill_at(line, step)
            if step == "write":
                self.assertEqual(set(self.values(ignore_fence=True)), {b"good", b"spoilt"})
            fault()
            if option == "--abort" and step in DECIDED:
                self.refused("backup restore --into KS --abort", "too late to abort")
            else:
                self.command(f"backup restore --into KS {option}")
        self.check_end(option == "--resume" or step in DECIDED, count)


class SurvivalTest(ReplaceCase):
    def test_types_and_expiry_are_exact_and_other_rows_keep_their_versions(self):
        def write(key, kind):
            if kind == "absent":
                return pb.Mutation(delete=pb.Delete(key=key))
            if kind == "plain":
                return pb.Mutation(put=pb.Put(key=key, value=b"5"))
            if kind == "expiring":
                return pb.Mutation(put_expiring=pb.PutExpiring(key=key, value=b"5", ttl_ms=3600000))
            return pb.Mutation(merge=pb.Merge(key=key, type=kind, **({"amount": 5} if kind <= 2 else {"element": b"5"})))
        pairs = {f"{old}-{new}".encode(): (old, new) for old, new in itertools.product(("absent", "plain", "expiring", 1, 2, 3, 4, 5), repeat=2)}
        good = self.commit(write(b"same", "plain"), *(write(key, old) for key, (old, _) in pairs.items()))
        self.commit(*(write(key, "absent") for key in pairs))
        for _ in range(2):
            self.commit(*(write(key, new) for key, (_, new) in pairs.items()))
        self.command("keyspace alter KS --ttl 1h")
        before, after = self.rows(at=good), self.rows()
        result = self.undo(good)
        self.assertEqual(self.rows(), before)
        self.assertEqual(result["rows_changed"], sum(before.get(key) != after.get(key) for key in pairs))
        self.assertEqual(self.node.data_service.Read(pb.ReadRequest(keyspace=self.name, keys=[b"same"]), timeout=60).rows[0].version, good)
        self.command("keyspace restore KS --name KS-old")
        self.assertEqual((self.rows("-old"), self.keyspaces()[self.name + "-old"]["ttl_ms"]), (after, 3600000))
        past = self.node.data_service.Read.future(pb.ReadRequest(keyspace=self.name + "-old", keys=[b"same"], at=good), timeout=60)
        self.assertEqual(past.code(), grpc.StatusCode.OUT_OF_RANGE)

    # Regression: an undo to a time before the keyspace existed emptied it.
    def test_an_undo_can_be_repeated_and_undone(self):
        times = [self.txn(f"put a {number}") for number in range(3)]
        previous = self.undo(times[1])["previous"]
        for at, value in (times[0], b"0"), (times[0], b"0"), (previous, b"2"):
            self.undo(at)
            self.assertEqual(self.values(), {value: 1})
        self.refused("backup restore KS --from live --at -1h --into KS --replace", "had no rows")
        self.assertEqual((self.values(), self.ask("pin list KS")["pins"]), ({b"2": 1}, []))

    # Regression: `restore --replace` dropped topics, pending messages, policy and outcomes, and hid its deletes from watches.
    def test_policy_outbox_outcomes_and_watches_survive(self):
        self.command("keyspace alter KS --regions region1")
        self.command("outbox topics create KS mail")
        payment, txn_id = pb.Mutation(merge=pb.Merge(key=b"paid", type=pb.MERGE_TYPE_COUNTER, amount=100)), os.urandom(16)
        paid = self.commit(payment, txn_id=txn_id)
        good = self.txn("emit mail a early")
        bad = self.txn("put wrong 1", *(f"emit mail {'az'[number % 2]} late{number}" for number in range(600)))
        pending = self.effects()
        watch = self.node.data_service.Watch(pb.WatchRequest(keyspace=self.name, after=bad), timeout=60)
        self.addCleanup(watch.cancel)
        self.undo(good, "--effects keep")
        self.assertEqual(self.effects(), pending)
        self.assertEqual(next((it.key, it.deleted) for message in watch for it in message.changes), (b"wrong", True))
        self.assertEqual(self.undo(good)["dead_letters"], 600)
        self.assertEqual((self.effects(), self.effects(dead=True)), ({b"early": pending.pop(b"early")}, pending))
        self.assertEqual((self.commit(payment, txn_id=txn_id), self.values()), (paid, {b"100": 1}))
        self.assertEqual(self.keyspaces()[self.name]["policy"]["regions"], "region1")

    # Regression: undoing an in-place restore brought the rows back but left their messages dead-lettered.
    def test_undoing_an_undo_requeues_its_dead_letters(self):
        self.command("outbox topics create KS mail")
        first, second, _ = (self.txn(f"put {key} 1", f"emit mail {key} {key}") for key in "azb")
        self.assertEqual(self.undo(first)["dead_letters"], 2)
        self.assertEqual(self.undo(second)["requeued"], 1)
        self.assertEqual((set(self.effects()), set(self.effects(dead=True))), ({b"a", b"z"}, {b"b"}))

    # Regression: a requeue counted as the message's commit, so the next restore to the same time dead-lettered it.
    def test_a_requeued_message_is_pending_whenever_its_row_exists(self):
        def restore(at, *keys):
            self.undo(at)
            self.assertEqual((set(self.rows()), set(self.effects()), set(self.effects(dead=True))), (set(keys), set(keys), {b"a", b"z"} - set(keys)))
        self.command("outbox topics create KS mail")
        first, second = (self.txn(f"put {key} 1", f"emit mail {key} {key}") for key in "az")
        restore(first, b"a")
        undone = self.txn("put a 2")
        for at in second, second, undone, undone, second, first, second:
            restore(at, b"a", *([b"z"] if at == second else []))
        self.command("backup create KS --to DIR")
        self.command("backup restore DIR --into KS-new")
        request = pb.OutboxShowRequest(keyspace=self.name + "-new", topic="mail", start=b"z")
        periods = rpc.OutboxStub(self.node.channel).Show(request, timeout=60).effects[0].earlier_periods
        self.assertEqual((periods[0], len(periods)), (second, 6))
        exports = (pb.RecordExportRequest(keyspace_id=self.keyspace_id, at=self.txn("put a 3"), earlier_periods=it) for it in (False, True))
        self.assertEqual([periods[1].to_bytes(8, "little") in self.exported(it) for it in exports], [False, True])
        with Cluster(1, extra="dev_max_cluster_version: 13") as older:
            node = older.found().nodes[0]
            cli("backup", "restore", self.dir, "--into", request.keyspace, address=node.rpc, timeout=180)
            message, = rpc.OutboxStub(node.channel).Show(request, timeout=60).effects
        self.assertEqual((message.effect.payload, list(message.earlier_periods)), (b"z", []))

    def exported(self, request):
        page = self.node.admin.RecordExport(request, timeout=60)
        request.resume = page.resume
        return page.records + (self.exported(request) if page.resume else b"")

    # Regression: an in-place restore from an old backup shortened the retention, which discarded history.
    def test_the_retention_never_shrinks(self):
        self.command("backup create KS --to DIR")
        for retention, expected in ("30d", 30 * 24), ("forever", 0), ("1h", 4):
            self.command(f"keyspace alter KS --retention {retention}")
            self.command("backup restore DIR --into KS --replace")
            self.assertEqual(self.keyspaces()[self.name]["retention_ms"], expected * 3600000)

    def test_a_changed_ttl_can_be_reverted(self):
        self.command("keyspace alter KS --ttl 1h")
        self.command("backup create KS --to DIR")
        for ttl, ms in ("never", 0), ("90s", 90000):
            self.command(f"keyspace alter KS --ttl {ttl}")
            warning = self.command("backup restore DIR --into KS --replace").stderr
            self.assertIn(f"from {ttl} to 1h", warning)
            self.command(re.search("run: lightcone (.*)", warning)[1])
            self.assertEqual(self.keyspaces()[self.name]["ttl_ms"], ms)

    def test_an_ambiguous_undelete_names_the_last_deletion(self):
        for _ in range(2):
            self.command(self.spoil())
        self.command("keyspace delete KS")
        self.refused("keyspace restore KS", f"keyspace list --deleted`; the most recently deleted is {self.keyspace_id}\n")

    def test_a_future_time_is_refused(self):
        self.refused("backup restore KS --from live --at 2099-01-01T00:00:00Z --into KS --replace", "is in the future: the cluster's time")
        self.assertEqual(self.ask("pin list KS")["pins"], [])

    # Regression: `restore --replace` returned a lock to a former owner, or gave it two holders.
    def test_locks_are_not_rolled_back(self):
        def hold(key):
            holder = self.start(f"lock KS {key} --ttl 1h")
            return holder, holder.stdout.readline().split()[1].encode()

        def release(holders):
            for holder, _ in holders:
                holder.terminate()
                self.assertEqual(holder.wait(60), 0)
        former = [hold("passed"), hold("freed")]
        good = self.txn("put data 1", f"put token {'f' * 32} ttl 1h")
        release(former)
        present = [hold("passed"), hold("taken")]
        self.txn("delete token")
        expected = {**self.rows(), b"token": self.rows(at=good)[b"token"]}
        self.txn(f"put undone {'e' * 32} ttl 1h")
        result = self.undo(good)
        self.assertEqual((self.rows(), result["locks"], result["possible_lock_keys"]), (expected, 3, []))
        self.undo(good, "--include-locks")
        self.assertEqual(self.rows(), expected)
        release(present)
        self.undo(good, "--swap")
        self.assertEqual(list(self.rows()), [b"data", b"token"])

    # Regression: a restored keyspace, and the copy of the replaced rows, held the locks of former owners.
    def test_no_copy_revives_a_lock(self):
        self.start("lock KS early --ttl 1h").stdout.readline()
        good = self.txn(f"put token {'f' * 32} ttl 1h")
        self.command("backup create KS --to DIR")
        self.start("lock KS late --ttl 1h").stdout.readline()
        result = self.ask("backup restore DIR --into KS-new")
        self.undo(good)
        self.command("keyspace restore KS --name KS-old")
        self.assertEqual([list(self.rows(it)) for it in ("", "-new", "-old")], [[b"early", b"late", b"token"], [b"token"], [b"token"]])
        self.assertEqual(result["locks"], 1)

    # Regression: `restore --from live` accepted a time before the source existed, and refused a time when it was empty.
    def test_an_empty_past_is_restored_only_if_the_keyspace_existed(self):
        self.undo("now")
        _, emptied, _ = (self.txn(statement) for statement in ("put z 1", "delete z", "put a 2"))
        line = "backup restore KS --from live --at -1h --into KS-new"
        self.refused(line, "--allow-empty")
        self.command(line + " --allow-empty")
        self.undo(emptied)
        self.assertEqual((self.rows(), self.rows("-new")), ({}, {}))

    def test_a_swap_keeps_topics_and_policy_and_has_no_history(self):
        self.command("keyspace alter KS --regions region1")
        self.command("outbox topics create KS mail")
        line = self.spoil()
        self.assertIn("warning", self.command(line + " --swap").stderr)
        keyspace = self.keyspaces()[self.name]
        self.assertNotEqual(keyspace["id"], self.keyspace_id)
        self.assertEqual((self.values(), self.effects(), keyspace["policy"]["regions"]), ({b"good": 2}, {}, "region1"))
        self.refused("--format json " + line, "SNAPSHOT_TOO_OLD")

    # Regression: only the response to the swap had this warning, so a kill or a lost response hid it.
    def test_a_swap_warns_before_it_leaves_messages_behind(self):
        self.kill_at(self.spoil() + " --swap", "alter")
        self.assertIn("does not carry over the pending messages", self.frozen.stderr.read())

    def test_the_messages_and_outcomes_that_a_swap_leaves_can_be_recovered(self):
        def after_swap(method, _):
            calls.append(method)
            return "KeyspaceAlter" in calls[:-1]
        self.command("outbox topics create KS mail")
        line, txn_id = self.spoil() + " --swap", os.urandom(16)
        self.commit(pb.Mutation(emit=pb.Effect(topic="mail", key=b"a", payload=b"ship")), txn_id=txn_id)
        pending, calls = self.effects(), []
        with Breakpoint(self.node.rpc, after_swap) as proxy:
            run = self.start(line, proxy.address)
            self.assertTrue(proxy.reached.wait(120))
            run.kill()
        self.assertEqual(self.effects(), {})
        self.assertIn(f"lightcone keyspace restore {self.name} --name NAME", run.stderr.read())
        self.command("keyspace restore KS --name KS-old")
        self.name += "-old"
        self.assertEqual((self.effects(), self.ask(f"txn status KS a {txn_id.hex()}")["outcome"]), (pending, "committed"))

    # Regression: delivered messages came back without a warning.
    def test_a_restore_warns_if_it_brings_back_delivered_messages(self):
        self.command("outbox topics create KS mail")
        self.commit(pb.Mutation(emit=pb.Effect(topic="mail", key=b"a", payload=b"ship")))
        saved = self.effects()
        self.command("backup create KS --to DIR")
        for options, returns in ("--rows-only", False), ("", True), ("--swap", True), ("", True), ("--rows-only", False):
            if self.effects():
                self.command(f"outbox skip KS mail a {saved[b'ship'][1]}")
            warnings = self.command(f"backup restore DIR --into KS --replace {options}").stderr
            self.assertEqual((self.effects(), "even if they have been delivered" in warnings), (saved if returns else {}, returns))

    # Regression: the message that an earlier backup had brought back stayed pending, so its work was done twice.
    def test_a_message_is_pending_only_if_the_backup_has_it(self):
        self.command("outbox topics create KS mail")
        self.txn("put a 1", "emit mail a consumed", "emit mail z waiting")
        self.command("backup create KS --to DIR")
        first = self.ask("backup list DIR")["backups"][0]["timestamp"]
        self.command(f"outbox skip KS mail a {self.effects()[b'consumed'][1]}")
        self.command("backup create KS --to DIR")
        line = "backup restore DIR --into KS --replace"
        self.command(f"{line} --at {first}")
        self.assertEqual([self.ask(f"{line} {it}")["dead_letters"] for it in ("--plan", "--rows-only")], [1, 0])
        self.kill_at(line, "reopen")
        self.command("backup restore --into KS --resume")
        self.assertEqual((set(self.effects()), set(self.effects(dead=True))), ({b"waiting"}, {b"consumed"}))
        for options, returned in ("", set()), (f"--at {first}", {b"consumed"}), ("--prefix a", set()):
            self.command(f"{line} {options}")
            self.assertEqual(set(self.effects()), {b"waiting"} | returned)

    # Regression: a job's row went back to `queued`, but its consumed message did not return.
    def test_consumed_messages_return_with_their_rows(self):
        for topic in "mail", "unused":
            self.command(f"outbox topics create KS {topic}")
        self.txn("put other 1")
        self.txn("put a queued", "emit mail a consumed", "emit mail b moved", "emit mail z waiting")
        saved = self.effects()
        self.command("backup create KS --to DIR")
        self.command("outbox topics delete KS unused")
        self.commit(pb.Mutation(put=pb.Put(key=b"a", value=b"done")),
                    pb.Mutation(consume=pb.EffectRef(topic="mail", key=b"a", position=saved[b"consumed"][1])))
        bury = pb.OutboxAmendRequest(keyspace=self.name, amendment=pb.AMENDMENT_BURY, reason="refused",
                                     effects=[pb.EffectRef(topic="mail", key=b"b", position=saved[b"moved"][1])])
        rpc.OutboxStub(self.node.channel).Amend(bury, timeout=60)
        line = "backup restore DIR --into KS --replace"
        self.assertEqual([self.ask(f"{line} --plan {it}")["requeued"] for it in ("", "--prefix a", "--prefix o")], [1, 1, 0])
        self.assertEqual(self.ask(line + " --prefix o")["requeued"], 0)
        self.kill_at(line, "reopen")
        self.assertEqual(self.command("backup restore --into KS --resume").stderr, "")
        self.assertEqual((self.effects(dead=True), self.effects()), ({b"moved": saved.pop(b"moved")}, saved))
        self.command(f"outbox skip KS mail a {saved[b'consumed'][1]}")
        self.assertEqual((self.ask(line + " --prefix a")["requeued"], self.effects(), self.rows()[b"a"][0]), (1, saved, b"queued"))
        self.assertEqual([it["name"] for it in self.ask("outbox topics list KS")["topics"]], ["mail"])

    def test_a_recreated_keyspace_gets_the_outbox_outcomes_and_settings_of_the_backup(self):
        self.command("keyspace alter KS --regions region1 --retention 36h")
        self.command("outbox topics create KS mail")
        order = [pb.Mutation(put=pb.Put(key=b"a", value=b"paid")), pb.Mutation(emit=pb.Effect(topic="mail", key=b"a", payload=b"ship"))]
        txn_id = os.urandom(16)
        at, pending = self.commit(*order, txn_id=txn_id), self.effects()
        self.command("backup create KS --to DIR")
        self.command("keyspace delete KS")
        self.command("keyspace create KS --ttl 1h --replicas 1")
        self.keyspace_id = self.keyspaces()[self.name]["id"]
        self.refused("backup restore DIR --into KS --replace", "--ignore-policy")
        self.command("keyspace alter KS --regions region1")
        self.kill_at("backup restore DIR --into KS --replace", "decide")
        self.command("backup restore --into KS --resume")
        keyspace = self.keyspaces()[self.name]
        self.assertEqual((self.values(), self.effects(), keyspace["retention_ms"], keyspace["ttl_ms"]), ({b"paid": 1}, pending, 36 * 3600000, 0))
        self.assertEqual(self.node.data_service.TxnStatus(pb.TxnStatusRequest(keyspace=self.name, txn_id=txn_id, key=b"a"), timeout=60).timestamp, at)

    def test_rows_larger_than_one_read(self):
        good, _ = ([put(self.node, self.name, b"%c" % key, byte * (1 << 20), 60).timestamp for key in range(90, 112)][-1] for byte in (b"g", b"b"))
        self.assertEqual(self.undo(good)["rows_changed"], 22)
        self.assertTrue(self.values() == {b"g" * (1 << 20): 22})


class InterruptionTest(ReplaceCase):
    def test_resume_in_every_phase(self):
        for step in UNDECIDED + DECIDED:
            with self.subTest(step):
                self.interrupt(step, "--resume")

    def test_abort_in_every_phase(self):
        for step in UNDECIDED + DECIDED:
            with self.subTest(step):
                self.interrupt(step, "--abort")

    def test_writes_just_before_the_fence_are_undone(self):
        self.txn("put same good")
        with self.stopped(self.spoil(), "fence") as go_on:
            self.txn("put late spoilt", "delete same")
            self.assertEqual(go_on(), (0, ""))
        self.check_end(True, 3)

    def test_a_resume_keeps_commits_made_after_the_reopening(self):
        line = self.spoil()
        self.kill_at(line, "copy")
        self.txn("put a0 later")
        self.assertEqual(self.command(line + " --resume", check=False).stderr, "")
        self.assertEqual(self.values(), {b"good": 1, b"later": 1})

    # Regression: `restore --at -1h --resume` started a second restore at a later time.
    def test_a_relative_time_resumes_at_the_original_one(self):
        for step in "fill", "write":
            self.setUp()
            line = self.spoil()
            self.kill_at(line, step)
            self.command("backup restore KS --from live --at -1ms --into KS --replace --resume")
            self.check_end(True)

    def test_an_unfinished_restore_blocks_others_and_can_be_aborted_without_its_staging_keyspace(self):
        other = self.txn("put a0 other")
        line = self.spoil()
        for option in "--resume", "--abort":
            self.refused(f"backup restore --into KS {option}", "no unfinished")
        self.kill_at(line, "decide")
        for wrong in line, f"{line} --resume --at {other}", f"{line} --resume --effects keep":
            self.refused(wrong, f"lightcone backup restore --into {self.name} --resume")
        self.command(f"keyspace delete {self.staging()[0]}")
        self.refused("backup restore --into KS --resume", f"can only be aborted\n  next: lightcone backup restore --into {self.name} --abort\n")
        self.command("backup restore --into KS --abort")
        self.check_end(False)

    def test_an_error_names_the_command_that_resumes(self):
        self.dir += "/it's"
        self.txn("put a0 good", "put z-last good")
        self.command("backup create KS --to DIR")
        self.txn("put a0 spoilt", "put z-last spoilt")
        rows, = pathlib.Path(self.dir).glob("*/000001.rows")
        moved = rows.rename(rows.with_name("moved"))
        hint = re.search("next: lightcone (.*);", self.command("backup restore DIR --into KS --replace", check=False).stderr)[1]
        moved.rename(rows)
        self.command("backup create KS --to DIR")
        cli(*shlex.split(hint), address=self.cluster.addresses)
        self.check_end(True)

    def test_a_resume_keeps_the_original_options(self):
        for step in "fill", "write":
            self.setUp()
            self.command("outbox topics create KS mail")
            line = self.spoil()
            self.txn("emit mail a late")
            self.kill_at(line + " --effects keep", step)
            self.command("backup restore --into KS --resume")
            self.assertEqual(list(self.effects()), [b"late"])
            self.check_end(True)

    def test_a_resume_checks_the_policy_of_the_staging_keyspace(self):
        self.command("keyspace alter KS --regions region1")
        self.kill_at(self.spoil(), "fill")
        staging, = self.staging()
        self.assertEqual(self.keyspaces()[staging]["policy"]["regions"], "region1")
        self.command(f"keyspace alter {staging} --regions any")
        self.refused("backup restore --into KS --resume", "--regions any instead of region1")
        self.assertIsNone(get(self.node, staging, b"z-last"))

    def test_a_run_that_wakes_late_changes_nothing(self):
        for step in "fill", "fence", "write", "decide":
            self.setUp()
            with self.stopped(self.spoil(), step) as go_on:
                self.command("backup restore --into KS --abort")
                self.assertNotEqual(go_on()[0], 0)
            self.check_end(False)

    def test_a_run_that_wakes_late_reports_how_the_restore_ended(self):
        for step, option, verb in ("fill", "--resume", "finished"), ("list", "--resume", "finished"), ("fill", "--abort", "ended"):
            self.setUp()
            with self.stopped(self.spoil(), step) as go_on:
                self.command(f"backup restore --into KS {option}")
                code, errors = go_on()
            self.assertEqual(code, 1)
            self.assertIn(f"another process has {verb}", errors)
            self.assertNotIn("next:", errors)

    def test_two_concurrent_resumes_after_a_split(self):
        line = self.spoil(ROWS)
        with self.readers():
            self.kill_at(line, "write")
            self.command(f"shard split {Cluster.shards(self.name, self.node)[0].id} a5")
            runs = [self.start("backup restore --into KS --resume") for _ in range(2)]
            self.assertIn(0, [run.wait(180) for run in runs], [run.stderr.read() for run in runs])
        self.check_end(True, ROWS)


class ResumeTest(ReplaceCase):
    def test_with_nothing_to_continue_resume_restores_again(self):
        """Scripts for the releases rely on that to reset a keyspace."""
        self.txn("put a0 good", "put z-last good")
        self.command("backup create KS --to DIR")
        for line in self.spoil(), "backup restore DIR --into KS --replace", "backup restore DIR --into KS --replace --swap":
            self.command(line + " --resume")
            self.txn("put a0 later")
            self.assertIn("a new one starts", self.command(line + " --resume").stderr)
            self.assertEqual((self.values(), self.staging(), self.ask("pin list KS")["pins"]), ({b"good": 2}, [], []))

    def test_a_swap_is_resumed_and_aborted(self):
        line = self.spoil() + " --swap"
        self.kill_at(line, "fill")
        self.command("backup restore --into KS --abort")
        self.check_end(False)
        self.refused("keyspace restore KS --name KS-old", self.name)
        self.kill_at(line, "fill")
        self.command("backup restore --into KS --resume")
        self.assertEqual((self.values(), self.staging()), ({b"good": 2}, []))

    # Regression: the search for the pin asserted that the staging keyspace still has its name.
    def test_an_abort_after_the_staging_keyspace_was_renamed(self):
        def opens_staging(method, message):
            return method == "KeyspaceFence" and pb.KeyspaceFenceRequest.FromString(message).action == pb.FENCE_ACTION_FINISH
        line = self.spoil() + " --swap"
        with Breakpoint(self.node.rpc, opens_staging) as proxy:
            process = self.start(line, proxy.address)
            wait(proxy.reached.is_set, 120, "the end of the staging keyspace's fence")
            process.kill()
            process.wait()
        staging, = self.staging()
        self.command(f"keyspace delete {staging}")
        self.command(f"keyspace restore {staging} --name KS_copy")
        self.command("backup restore --into KS_copy --abort")
        self.assertEqual([name for name in self.keyspaces() if self.name in name], [self.name])

    # Regression: an abort looked for the pin only in the target.
    def test_an_abort_releases_the_pin_of_another_source(self):
        self.kill_at(self.spoil().replace("--into KS --replace", "--into KS-copy"), "fill")
        self.assertNotEqual(self.ask("pin list KS")["pins"], [])
        self.command("backup restore --into KS-copy --abort")
        self.check_end(False)

    # Regression: `restore --resume` with a relative time left its first staging keyspace behind.
    def test_a_relative_time_keeps_its_backup(self):
        self.txn("put a0 good", "put z-last good")
        self.command("backup create KS --to DIR")
        self.spoil()
        line = "backup restore DIR --at now --into KS --replace"
        self.kill_at(line, "fill")
        self.command("backup create KS --to DIR")
        self.refused(line + " --resume --effects keep", self.staging()[0])
        self.command(line + " --resume")
        self.check_end(True)

    # Regression: `restore --resume` with `--until latest` left its first staging keyspace behind.
    def test_latest_keeps_its_time_while_the_log_grows(self):
        def save(value):
            at = self.txn(f"put a0 {value}", f"put z-last {value}")
            while int(json.loads(follower.stdout.readline())["saved_until"]) < at:
                pass
        follower = self.start("--format json backup follow KS --to DIR --interval 1s")
        follower.stdout.readline()
        save("good")
        line = "backup restore DIR --until latest --into KS --replace"
        self.kill_at(line, "fill")
        save("spoilt")
        self.command(line + " --resume")
        self.assertEqual((self.values(), self.staging()), ({b"good": 2}, []))

    def test_latest_warns_without_a_log(self):
        self.command("backup create KS --to DIR")
        self.assertIn("has no change log", self.command("backup restore DIR --until latest --into KS-new").stderr)

    # Regression: `kv scan`, `export` and `checksum` ignored `--timeout`.
    def test_a_scan_at_a_fence_times_out(self):
        self.kill_at(self.spoil(), "decide")
        for verb in "scan", "export", "checksum":
            self.refused(f"--format json kv {verb} KS --timeout 1000", "DEADLINE_EXCEEDED")
        self.command("backup restore --into KS --abort")


class BackupWarningTest(ReplaceCase):
    # Regression: a backup waited at a fence without saying why.
    def test_a_backup_at_a_fence_says_why_it_waits(self):
        self.kill_at(self.spoil(), "decide")
        for source in "KS", "--all":
            backup = self.start(f"backup create {source} --to DIR --timeout 2000")
            self.assertRegex(next(line for line in backup.stderr if "skipping" not in line), f"^waiting for keyspace {self.name}: .*fenced")
            backup.kill()

    def test_verify_warns_of_an_inexact_backup_only_after_an_exact_one(self):
        for warnings in 0, 1:
            with self.stopped("backup create KS --to DIR", "export") as go_on:
                self.command(f"pin release KS {self.ask('pin list KS')['pins'][0]['id']}")
                self.assertIn("is inexact", go_on()[1])
            self.command("backup create KS --to DIR")
            self.assertEqual(self.command("backup verify DIR").stderr.count("is inexact"), warnings)


class KilledAllTest(ReplaceCase):
    # Regression: `restore --all --resume` reported success after an interrupted `--replace`, and skipped the remaining keyspaces.
    # Regression: a killed `restore --all` lost the undo timestamps in its output buffer.
    def test_undo_times_are_printed_and_resume_needs_replace(self):
        line = "backup restore DIR --all"
        for finished in 0, 1:
            if finished:
                self.txn("delete z-last")  # the restore stops at this key
                self.setUp()
            self.txn("put a0 good", "put z-last good")
            self.command("backup create --all --to DIR")
            self.spoil()
            self.kill_at(line + " --replace", "fill")
            self.assertEqual(self.frozen.stdout.read().count("to undo this restore"), finished)
            self.refused(line + " --resume", "use --replace")
            if finished:
                self.command("backup restore --into KS --abort")  # as if killed between two keyspaces
                self.refused(line + " --resume", f"stopped at keyspace {self.name}: use --replace")
            self.command(line + " --resume --replace")
            self.command(line + " --resume")
            self.assertEqual((self.values(), self.staging()), ({b"good": 2}, []))


class ResumeAllTest(ReplaceCase):
    # Regression: `restore --all --replace --resume` repeated a finished restore over later writes.
    def test_finished_keyspaces_keep_later_writes(self):
        def write(value):
            for name in others:
                put(self.node, name, b"a", value)
        self.command("keyspace delete KS")
        others = "kept", "deleted", "last"
        self.cluster.create("kept", 1, 1).create("deleted", 1, 1)
        self.setUp()
        self.cluster.create("last", 1, 1)
        write(b"saved")
        self.txn("put a0 good", "put z-last good")
        self.command("backup create --all --to DIR")
        self.command("keyspace delete deleted")
        line = "backup restore DIR --all --replace"
        for options, step in ("", "fill"), ("", "copy"), (" --swap", "fill"):
            self.spoil()
            self.kill_at(line + options, step)
            write(b"later")
            self.assertEqual(self.ask(f"{line}{options} --resume")["keyspaces_skipped"], ["kept", "deleted"])
            self.assertEqual([get(self.node, name, b"a") for name in others], [b"later", b"later", b"saved"])
            self.assertEqual((self.values(), self.staging()), ({b"good": 2}, []))
            self.assertEqual(self.ask(f"{line}{options} --resume")["keyspaces"], [])
        self.kill_at(line, "fill")
        self.command("backup create --all --to DIR")
        self.refused(line + " --resume", "not to the newest backup")
        self.refused(line + " --resume --at -1s", "not a relative time")


class NodeFaultTest(ReplaceCase):
    size = 3

    def restart_all(self):
        for node in self.cluster.nodes:
            node.kill()
        for node in self.cluster.nodes:
            node.start()
        self.cluster.wait_until_whole(120)

    def test_the_command_and_all_nodes_are_killed_in_every_phase(self):
        for step in UNDECIDED + DECIDED:
            self.interrupt(step, "--resume", self.restart_all)
        self.interrupt("write", "--abort", self.restart_all)

    # Regression: backups and restores waited silently at a lost shard, and errors suggested a stale keyspace or an impossible `--resume`.
    def test_a_swap_replaces_a_keyspace_with_a_lost_shard(self):
        self.name += "-single"
        self.cluster.create(self.name, 0, 1, splits=[b"h", b"p"])
        self.txn("put a good", "put z good")
        self.command("backup create KS --to DIR")
        leaders = (self.cluster.leader_of(shard.id, self.node) for shard in Cluster.shards(self.name, self.node))
        victim = next(node for node in leaders if node is not self.node)
        victim.kill()
        self.addCleanup(self.cluster.wait_until_whole, 120)
        self.addCleanup(victim.start)
        lines = "create --all --to DIR", "create KS --to DIR", "restore DIR --keyspace KS --into KS --replace"
        partial, *failing = [self.start(f"backup {line} --timeout 2000") for line in lines]
        for run in failing:
            self.assertEqual(run.wait(180), 1)
            self.assertRegex(run.stderr.read(), f"(?s)waiting for keyspace {self.name}: .*next: .*--swap")
        self.assertEqual(partial.wait(180), 4)
        self.assertRegex(partial.stderr.read(), f"leaving out keyspace {self.name}: ")
        self.command("backup restore DIR --keyspace KS --into KS --replace --swap")
        self.assertEqual(self.values(), {b"good": 2})
        # Regression: the lost shard of the replaced keyspace counted as leaderless for a day.
        wait(lambda: self.node.admin.ClusterStatus(pb.ClusterStatusRequest(), timeout=60).shard_leaderless_count == 0, 60, "no leaderless shard")

    def test_the_command_outlasts_a_leader_in_every_phase(self):
        victim_id, victim = next(item for item in self.cluster.node_ids().items() if item[1] is not self.node)
        for step in UNDECIDED + DECIDED:
            self.setUp()
            line = self.spoil()
            with self.readers(), self.stopped(line, step) as go_on:
                transfer(self.cluster, Cluster.shards(self.name, self.node)[0].id, victim_id)
                victim.kill()
                result = go_on()
                victim.start()
                self.cluster.wait_until_whole(120)
            unconfirmed = f"warning: node {victim_id} has not confirmed the change, and may use the previous retention until it reconnects\n"
            self.assertIn(result, [(0, ""), (0, unconfirmed)], step)
            self.check_end(True)


class QuorumLossTest(ReplaceCase):
    size = 3

    def test_restores_that_an_unsafe_recovery_interrupts(self):
        def is_replicated(shard):
            return len({it.last for it in self.node.admin.ShardShow(pb.ShardShowRequest(shard=shard.id), timeout=10).replicas}) == 1
        restores = {}
        for step in "decide", "reopen", "copy":
            self.setUp()
            line = self.spoil()
            self.kill_at(line, step)
            restores[step] = self.name, self.keyspace_id, line
        wait(lambda: all(map(is_replicated, self.node.admin.MapGet(pb.MapGetRequest(), timeout=10).shards)), 30, "equal logs")
        for node in self.cluster.nodes[1:]:
            node.kill()
        recover = "cluster unsafe-recover --gone 2,3"
        wait(lambda: self.command(recover, check=False).returncode == 0, 30, "a plan")
        plan = self.command(recover).stdout
        self.command(f"{recover} --confirm {self.ask(recover)['token']} --force --reason fire")

        self.name, self.keyspace_id, _ = restores["decide"]
        self.refused("backup restore --into KS --resume", "may have lost rows")
        self.assertIn(f"Unfinished restore: {self.staging()[0]}", plan)
        self.command("backup restore --into KS --abort")
        self.check_end(False)
        self.command(self.spoil() + " --replicas 1")
        self.check_end(True)

        self.name, self.keyspace_id, line = restores["reopen"]
        for option in "--resume", "--abort":
            self.refused(f"backup restore --into KS {option}", "--replace --swap")
        self.command(line + " --swap --replicas 1")
        self.assertEqual(self.values(), {b"good": 2})

        self.name, self.keyspace_id, _ = restores["copy"]
        self.command("backup restore --into KS --resume")
        self.check_end(True)


class CatalogLossTest(ReplaceCase):
    size = 3

    def test_a_fence_is_lifted_without_the_catalog(self):
        outcomes = {"abort": b"spoilt", "resume": b"good"}
        for self.name in outcomes:
            self.cluster.create(self.name, 1, 1, policy={"regions": "region1"})
            self.keyspace_id = self.keyspaces()[self.name]["id"]
            self.kill_at(self.spoil(), "decide")
        for node in self.cluster.nodes[1:]:
            node.close()
        wait(lambda: self.node.admin.MapGet.future(pb.MapGetRequest(require_fresh=True), 60).exception(), 60, "a stale catalog")
        for self.name, value in outcomes.items():
            self.start("backup restore --into KS --KS")
            wait(lambda: self.command("kv get KS a0", check=False).returncode == 0, 30, "the end of the fence")
            self.assertEqual(self.values(), {value: 2})


class UsersTest(unittest.TestCase):
    def test_an_admin_restores_over_tls_and_grants_survive(self):
        cluster = self.enterContext(SecureCluster(1)).found().create("shop", 2, 1)
        users = {"root": cluster.root, "ops": cluster.pki.client("ops"), "app": cluster.pki.client("app")}

        def run(user, line, **more):
            return cli("--certs", str(users[user]), "--format", "json", *line.split(), address=cluster.addresses, **more)
        run("root", "grant add ops admin")
        run("root", "grant add app writer shop")
        good = json.loads(run("app", "kv put shop a good").stdout)["timestamp"]
        run("app", "kv put shop a bad")
        line = f"backup restore shop --from live --at {good} --into shop --replace"
        self.assertIn("PERMISSION_DENIED", run("app", line, check=False).stderr)
        run("ops", line)
        self.assertIn("good", run("app", "kv get shop a").stdout)
        # Regression: a copy got the grants that were removed after the backup.
        saved = self.enterContext(tempfile.TemporaryDirectory())
        run("root", "grant add former reader shop")
        run("ops", f"backup create shop --to {saved}")
        run("root", "grant remove former")
        self.assertIn("grant of former", run("ops", f"backup restore {saved} --into drill").stderr)
        self.assertNotIn("former", run("root", "grant list").stdout)
        self.assertIn("good", run("app", "kv get drill a").stdout)


if __name__ == "__main__":
    unittest.main()
