# SPDX-License-Identifier: Apache-2.0
"""Active-active keyspaces through gRPC, the CLI and liblightcone, together with each other feature of the data path."""
import concurrent.futures
import contextlib
import json
import os
import subprocess
import unittest
from collections.abc import Callable
from typing import Any

import grpc

import lightcone
from active_case import ActiveCase, place
from apart import wires
from cluster import ROOT, Cluster, cli, detail, free_ports, put_request, wait
from secure import SecureCluster
from stubs import pb, rpc

TXN = "5a" * 16


def refusal(call: Callable[[], Any]) -> Any:
    """Returns the ErrorDetail that a call raises or returns."""
    try:
        return call()
    except grpc.RpcError as error:
        return detail(error)


def homes(error: Any) -> list[str]:
    return [home.keyspace for home in error.homes]


def transact(data: Any, keyspace: str, **request: Any) -> Any:
    return list(data.Transact(iter([pb.TransactRequest(begin=pb.TransactBegin(keyspace=keyspace)), pb.TransactRequest(**request)])))[-1]


def batch(data: Any, **request: Any) -> Any:
    return next(data.Batch(iter([pb.BatchRequest(items=[pb.BatchItem(tag=1, **request)])]))).replies[0]


def data_calls(channel: grpc.Channel, name: str) -> dict[str, Callable[[], Any]]:
    data, outbox, read = rpc.DataStub(channel), rpc.OutboxStub(channel), pb.ReadRequest(keyspace=name, keys=[b"k"])
    return {
        "Read": lambda: data.Read(read),
        "Scan": lambda: next(data.Scan(pb.ScanRequest(keyspace=name))),
        "Count": lambda: data.Count(pb.CountRequest(keyspace=name)),
        "Commit": lambda: data.Commit(put_request(name, b"k", b"v")),
        "TxnStatus": lambda: data.TxnStatus(pb.TxnStatusRequest(keyspace=name, txn_id=os.urandom(16), key=b"k")),
        "Batch": lambda: batch(data, read=read).error,
        "Transact": lambda: transact(data, name, rollback=pb.TransactRollback()).error,
        "Watch": lambda: next(data.Watch(pb.WatchRequest(keyspace=name))),
        "Subscribe": lambda: next(outbox.Subscribe(iter([pb.SubscribeRequest(keyspace=name, topic="mails")]))),
        "Show": lambda: outbox.Show(pb.OutboxShowRequest(keyspace=name, topic="mails")),
        "Tally": lambda: outbox.Tally(pb.OutboxTallyRequest(keyspace=name)),
        "Amend": lambda: outbox.Amend(pb.OutboxAmendRequest(keyspace=name, amendment=pb.AMENDMENT_SKIP)),
        "KeyHistory": lambda: rpc.AdminStub(channel).KeyHistory(pb.KeyHistoryRequest(keyspace=name, key=b"k")),
    }


class WireTest(ActiveCase):
    def test_a_home_records_only_its_own_writers(self) -> None:
        self.cli("keyspace", "alter", self.name, "--provenance", "on")
        self.eu.put("k", "first")
        self.converge()
        self.us.put("k", "second")
        self.converge()
        for home, counts in ((self.in_eu, [0, 1]), (self.in_us, [1, 0])):
            self.assertEqual([len(it.get("writers", [])) for it in self.json("history", home, "k")["versions"]], counts)

    def test_a_bare_name_is_refused_with_the_local_home_first(self) -> None:
        for region, expected in (("eu", [self.in_eu, self.in_us]), ("us", [self.in_us, self.in_eu])):
            for method, call in data_calls(self.nodes[region].channel, self.name).items():
                error = refusal(call)
                self.assertEqual((error.status, error.field, homes(error)), ("INVALID_ARGUMENT", "keyspace", expected), method)
                self.assertIn(", ".join(expected), error.message)

    def test_no_request_reaches_the_progress_key(self) -> None:
        node, name = self.nodes["eu"], self.in_eu
        data = node.data_service
        self.eu.create_topic("mails")
        mutations = [lightcone.put("", "v"), lightcone.put("", "v", expires_at=0), lightcone.delete(""), lightcone.add("", 1),
                     lightcone.set_counter("", 1), lightcone.emit("mails", ""), pb.Mutation(increment=pb.Increment(amount=1)),
                     pb.Mutation(delete_range=pb.DeleteRange(end=b"z")), pb.Mutation(consume=pb.EffectRef(topic="mails", position="0" * 20))]
        errors = [refusal(lambda: data.Read(pb.ReadRequest(keyspace=name, keys=[b""], ignore_fence=True))),
                  refusal(lambda: data.TxnStatus(pb.TxnStatusRequest(keyspace=name, txn_id=os.urandom(16), settle=True))),
                  refusal(lambda: data.Commit(put_request(name, b"k", b"v", conditions=[pb.Condition(absent=True)]))),
                  refusal(lambda: data.Commit(put_request(name, b"k", b"v", reads=[pb.ReadSpan()], snapshot=1))),
                  refusal(lambda: node.admin.KeyHistory(pb.KeyHistoryRequest(keyspace=name))),
                  transact(data, name, get=pb.TransactGet(keys=[b""], for_update=True)).error,
                  transact(data, name, commit=pb.TransactCommit(conditions=[pb.Condition(absent=True)])).error]
        for mutation in (pb.Mutation.FromString(it.SerializeToString()) for it in mutations):
            errors.append(refusal(lambda: data.Commit(pb.CommitRequest(keyspace=name, mutations=[mutation]))))
            errors.append(transact(data, name, write=pb.TransactWrite(mutations=[mutation])).error)
        for error in errors:
            self.assertIn("the key is empty", error.message)
        for reverse in (False, True):
            self.assertEqual([row for page in data.Scan(pb.ScanRequest(keyspace=name, reverse=reverse, ignore_fence=True)) for row in page.rows], [])
        self.assertEqual(self.eu.count(), 0)

    def test_unsupported_writes_are_refused_with_the_reason(self) -> None:
        self.eu.add("seats", 4, min=0)
        for reason, mutation in (("delete_range, because", lightcone.delete_prefix("a")), ("expiry", lightcone.put("k", "v", ttl=60)),
                                 ("expiry", lightcone.add("k", 1, ttl=60)), ("would add up", lightcone.set_counter("k", 1)),
                                 ("bounds other than", lightcone.add("k", 1, max=5)), ("bounds other than", lightcone.add("k", 1, min=1)),
                                 ("over 64000 bytes", lightcone.put("k", bytes(64001))), ("stock", lightcone.delete("seats")),
                                 ("stock", lightcone.put("seats", "9")), ("stock", lightcone.add("seats", -9))):
            kinds = (lightcone.InvalidArgument, lightcone.FailedPrecondition)
            with self.subTest(reason):
                self.assertRaisesRegex(kinds, reason, self.eu.commit, mutation)
                self.assertRaisesRegex(kinds, reason, self.eu.commit, lightcone.put("b", ""), lightcone.put("z", ""), mutation)
                self.assertRaisesRegex(kinds, reason, self.eu.transact, lambda txn: txn._write(mutation))
        self.assertEqual(list(self.eu.scan()), [(b"seats", b"4")])
        self.eu.put("k", bytes(64000), expires_at=0)

    def test_every_read_has_the_concurrent_values(self) -> None:
        before = self.eu.put("a", "")
        expected = [pb.OtherValue(value=b"old", home="eu", timestamp=self.conflict())]
        data = self.nodes["ap"].data_service
        for name in (self.in_eu, self.in_us):
            read = pb.ReadRequest(keyspace=name, keys=[b"k", b"z"])
            rows = [data.Read(read).rows[0], batch(data, read=read).read.rows[0],
                    data.Read(pb.ReadRequest(keyspace=name, keys=[b"k", b"z"], partial=True)).rows[0],
                    data.Read(pb.ReadRequest(keyspace=name, keys=[b"k", b"z"], consistency=pb.CONSISTENCY_STRICT)).rows[0],
                    next(data.Scan(pb.ScanRequest(keyspace=name))).rows[1],
                    transact(data, name, get=pb.TransactGet(keys=[b"k"], for_update=True)).rows.rows[0],
                    transact(data, name, scan=pb.TransactScan(reverse=True)).rows.scanned[0]]
            self.assertEqual([(row.value, list(row.others)) for row in rows], [(b"new", expected)] * len(rows))
            self.assertFalse(next(data.Scan(pb.ScanRequest(keyspace=name, keys_only=True))).rows[1].others)
        self.eu.put("k", "both")
        watch = data.Watch(pb.WatchRequest(keyspace=self.in_eu, end=b"l", after=before, old_values=True), timeout=60)
        changes = ((it.value, list(it.others), list(it.old.others)) for page in watch for it in page.changes)
        self.assertEqual([next(changes) for _ in range(3)], [(b"old", [], []), (b"new", expected, []), (b"both", [], expected)])
        watch.cancel()


class FeaturesTest(ActiveCase):
    def test_transactions_are_serializable_in_a_home_and_arrive_whole(self) -> None:
        def bump(txn: lightcone.Transaction, for_update: bool) -> None:
            value = str(int(txn.get("a", for_update=for_update) or 0) + 1)
            txn.put("a", value)
            txn.put("z", value)

        def is_complete() -> bool:
            a, z = self.us.get_many(["a", "z"])
            self.assertEqual(a, z)
            return a == b"40"
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            results = pool.map(lambda number: self.eu.transact(lambda txn: bump(txn, number % 2 == 0)), range(40))
            wait(is_complete, 120)
            list(results)

    def test_a_replicated_write_conflicts_like_a_local_one(self) -> None:
        def read_then_write(txn: lightcone.Transaction) -> None:
            seen.append(dict(txn.scan(end="l")).get(b"k"))
            if len(seen) == 1:
                with lightcone.outside_transaction():
                    self.us.put(key, "remote")
                    self.converge()
            txn.put("n", "")
        for key, expected in (("x", [None]), ("k", [None, b"remote"])):
            seen: list[bytes | None] = []
            self.eu.transact(read_then_write)
            self.assertEqual(seen, expected)

    def test_conditions_hold_in_one_home(self) -> None:
        with self.partitioned():
            version = self.eu.commit(lightcone.put("k", "ann"), when=[lightcone.absent("k")])
            self.us.commit(lightcone.put("k", "bob"), when=[lightcone.absent("k")])
            self.assertRaises(lightcone.ConditionFailed, self.us.commit, lightcone.put("k", "eve"), when=[lightcone.absent("k")])
        row, = self.eu.scan()
        self.assertEqual({row.value, row.others[0].value}, {b"ann", b"bob"})
        self.assertRaises(lightcone.ConditionFailed, self.eu.commit, lightcone.put("k", "x"), when=[lightcone.version_equals("k", version)])
        self.eu.commit(lightcone.put("k", "both"), when=[lightcone.version_equals("k", row.version), lightcone.equals("k", row.value)])
        self.converge()
        self.assertEqual([(it.value, it.others) for it in self.us.scan()], [(b"both", ())])

    def test_types_merge_and_a_different_type_is_kept(self) -> None:
        self.eu.commit(lightcone.add_element("set", "a"), lightcone.add("n", 1))
        self.converge()
        with self.partitioned():
            self.assertEqual((self.eu.increment("n", 10), self.us.increment("n", 100)), (11, 101))
            timestamp = self.eu.commit(lightcone.add_element("set", "a"), lightcone.add("k", 7))
            wait(lambda: self.us.commit(lightcone.remove_element("set", "a"), lightcone.put("k", "text")) > timestamp)
        self.assertEqual((self.us.increment("n"), lightcone.elements(self.us.get("set"))), (112, [b"a"]))
        row, = self.eu.scan("k")
        self.assertEqual((row.value, row.others), (b"text", ((b"7", "counter", "eu", timestamp),)))
        self.assertEqual(self.json("kv", "get", self.name, "k")["others"][0]["type"], "counter")

    def test_a_stock_reports_what_other_homes_hold(self) -> None:
        self.cli("kv", "incr", self.name, "seats", 10, "--min", 0)
        self.converge()
        with self.partitioned():
            self.assertEqual(self.cli("kv", "incr", self.name, "seats", -5, "--min", 0), "5\n")
            error = self.json("kv", "incr", self.name, "seats", -1, "--min", 0, code=1)["error"]
            self.assertEqual((error["status"], error["stock_elsewhere"]), ("CONDITION_FAILED", 5))
            self.assertRegex(error["message"], "share of the stock is too small, and it could not borrow")
            self.assertIn("outside its bounds", self.cli("kv", "incr", self.name, "seats", -6, "--min", 0, code=1))
            self.assertRegex(self.cli("txn", "run", self.name, "-", stdin="put a 1\nincr seats -1 min 0\n", code=1),
                             "(?s)other homes hold 5.*could not borrow")
        self.assertEqual(self.eu.increment("seats", -5, min=0), 0)
        self.assertNotIn("stock_elsewhere", self.json("kv", "incr", self.name, "seats", -1, "--min", 0, code=1)["error"])

    def test_a_sale_that_has_claimed_its_stock_can_borrow(self) -> None:
        def sell(txn: lightcone.Transaction) -> None:
            txn.get("a", for_update=True)
            txn.add("a", -8, min=0)

        self.eu.add("a", 10, min=0)
        self.converge()
        with contextlib.suppress(lightcone.ConditionFailed):  # The value shows a failed sale.
            self.us.transact(sell)
        self.assertEqual(self.us.get("a"), b"2")

    def test_several_changes_to_one_counter_follow_the_rules(self) -> None:
        self.eu.commit(lightcone.add("seats", 5, min=0), lightcone.add("seats", 3, min=0), lightcone.add("seats", -1, min=0))
        self.eu.transact(lambda txn: (txn.add("seats", 1, min=0), txn.add("seats", 2, min=0)))
        with self.assertRaisesRegex(lightcone.InvalidArgument, "before it takes"):
            self.eu.commit(lightcone.add("seats", -20, min=0), lightcone.add("seats", 20, min=0))
        with self.assertRaisesRegex(lightcone.InvalidArgument, "assigning a counter"):
            self.eu.transact(lambda txn: (txn.set_counter("n", 100), txn.add("n", 1)))
        self.assertEqual(list(self.eu.scan()), [(b"seats", b"10")])

    def test_a_repeat_through_another_region_counts_once(self) -> None:
        for region in ("eu", "us", "ap"):
            self.assertEqual(self.cli("kv", "incr", self.in_eu, "n", "--txn-id", TXN, region=region), "1\n")
        self.assertIn("committed", self.cli("txn", "status", self.in_eu, "n", TXN, region="us"))
        self.converge()
        self.assertEqual(self.us.get("n"), b"1")

    def test_state_from_an_earlier_command_needs_the_full_name(self) -> None:
        written = self.json("kv", "put", self.name, "k", "v", region="us")
        token = written["session_token"]
        self.assertEqual((written["home"], self.cli("kv", "get", written["home"], "k", "--session", token)), (self.in_us, "v"))
        for line in (f"kv incr % n --txn-id {TXN}", f"txn run % - --txn-id {TXN}", f"txn status % k {TXN}", f"kv get % k --session {token}",
                     f"kv scan % --at-least {token}", f"watch % --after {token}", f"outbox send % mails --file {self.cluster.directory.name}/mails"):
            self.assertIn(f"{self.name}@REGION", self.cli(*line.replace("%", self.name).split(), stdin="put n 1", code=1), line)
        self.assertIsNone(self.eu.get("n"))

    def test_outbox_messages_stay_in_their_home(self) -> None:
        self.eu.create_topic("mails")
        for db, payload in ((self.eu, "eu"), (self.us, "us")):
            db.commit(lightcone.put("k", payload), lightcone.emit("mails", "k", payload))
        self.converge()
        outbox = rpc.OutboxStub(self.nodes["ap"].channel)
        for region in ("eu", "us"):
            show = pb.OutboxShowRequest(keyspace=f"{self.name}@{region}", topic="mails")
            self.assertEqual([it.effect.payload for it in outbox.Show(show).effects], [region.encode()])
            db = self.connect(region)
            with db.consume("mails") as consumer:
                message = next(consumer)
                db.commit(lightcone.consume(message), lightcone.add("sent", 1))
                message.done()
            self.assertFalse(outbox.Show(show).effects)

    def test_history_and_watches_use_the_timestamps_of_the_home(self) -> None:
        own = self.conflict()
        last = self.eu.delete("k")
        versions = self.json("history", self.name, "k")["versions"]
        self.assertEqual([(it.get("value"), it["homes"]) for it in versions], [(None, ["eu"]), ("new", ["us"]), ("old", ["eu"])])
        self.assertRegex(self.cli("history", self.in_eu, "k"), r"HOME\n.*eu\n.*new +us\n")
        joined = int(versions[1]["timestamp"])
        self.assertEqual([(row.value, len(row.others)) for at in (joined - 1, joined) for row in self.eu.scan("k", at=at)],
                         [(b"old", 0), (b"new", 1)])
        lines = self.cli("--format", "json", "watch", self.in_eu, "--after", own, "--until", last, "--old", region="us").splitlines()
        put, delete = (it for it in map(json.loads, lines) if it.get("key", "~") != "~")
        self.assertEqual((int(put["timestamp"]), put["others"][0]["value"], delete["old_others"]), (joined, "old", put["others"]))
        self.assertIn(f"to resume: {self.in_eu} --after", self.cli("watch", self.name, "--after", 0, "--until", last))

    def test_commands_show_concurrent_values(self) -> None:
        timestamp = self.conflict()
        rows = [self.json("kv", "get", self.name, "k"), self.json("kv", "scan", self.name)["rows"][0],
                self.json("txn", "run", self.name, "-", stdin="get k")["results"][0]["rows"][0]]
        for row in rows:
            self.assertEqual([(it["value"], it["home"], int(it["timestamp"])) for it in row["others"]], [("old", "eu", timestamp)])
            self.assertIsNone(row.get("expires_at"))
        for line in ("kv get % k", "kv scan %", "txn run % -", "shell %"):
            self.assertRegex(self.cli(*line.replace("%", self.name).split(), stdin="get k\n"), r"k: concurrent value from eu at \S+: old")

    def test_locks_and_expiry_are_refused(self) -> None:
        for name in (self.name, self.in_eu):
            for words in (("lock", name, "k", "--", "true"), ("elect", name, "k", "--", "true"), ("elect", name, "k", "--observe")):
                self.assertIn("each region would have its own owner", self.cli(*words, code=1))
        self.assertIn("expiry", self.cli("kv", "put", self.name, "k", "v", "--ttl", "1m", code=1))

    def test_a_bulk_delete_spares_what_it_has_not_seen(self) -> None:
        self.eu.commit(lightcone.put("a1", ""), lightcone.add("a2", 5), lightcone.put("b", ""))
        self.converge()
        with self.partitioned():
            self.assertIn("2 keys deleted", self.cli("kv", "delete", self.name, "--prefix", "a"))
            self.us.add("a2", 1)
        self.assertEqual(list(self.us.scan()), [(b"a2", b"1"), (b"b", b"")])

    def test_a_bulk_delete_names_the_stock_that_stops_it(self) -> None:
        self.eu.commit(lightcone.put("s1", ""), lightcone.add("s2", 5, min=0), lightcone.put("s3", ""))
        self.assertRegex(self.cli("kv", "delete", self.name, "--prefix", "s", code=1), "(?s)key 's2'.*stock.*fix the cause")

    def test_names_resolve_without_a_catalog_quorum(self) -> None:
        with self.partitioned():
            wait(lambda: not self.nodes["us"].admin.ClusterStatus(pb.ClusterStatusRequest()).catalog_leader, 60)
            self.assertEqual(self.json("kv", "put", self.name, "k", "v", region="us")["home"], self.in_us)
            self.assertEqual(self.connect("us").get("k"), b"v")
            self.assertIsInstance(self.connect("us", self.in_eu).get_partial(["k"], shard_timeout=0.2)[0], lightcone.Missing)


class PageTest(ActiveCase):
    """Long region names make rows much larger on the wire than in a shard's response."""

    REGIONS = ("eu", "us", "x" * 60, "y" * 60)

    def test_pages_fit_into_the_default_message_size(self) -> None:
        regions = (*self.REGIONS[2:], "eu")
        self.cli("keyspace", "create", "p", "--everywhere", "--homes", ",".join(regions), "--shards", 1)
        wait(lambda: all(self.cluster.shards("p@eu", node) for node in self.cluster.nodes))
        keys = [b"%05d" % number for number in range(10000)]
        with self.partitioned():
            for region in regions:
                db = self.connect(region, "p")
                for start in range(0, len(keys), 1000):
                    db.commit(*(lightcone.put(key, b"" if region == "eu" else bytes(150)) for key in keys[start:start + 1000]))
        wait(lambda: len(next(db.scan(keys[-1])).others) == 2, 120)
        row = self.json("kv", "get", "p", "00000")
        self.assertEqual((row["value"], [it["home"][0] for it in row["others"]]), ("", ["y", "x"]))
        data = self.nodes["eu"].data_service
        for reverse in (False, True):
            pages = list(data.Scan(pb.ScanRequest(keyspace="p@eu", page_rows=10000, reverse=reverse)))
            self.assertEqual([row.key for page in pages for row in page.rows if row.others], sorted(keys, reverse=reverse))
        page = transact(data, "p@eu", scan=pb.TransactScan(limit=10000)).rows
        rest = transact(data, "p@eu", scan=pb.TransactScan(limit=10000, start=page.resume)).rows
        self.assertEqual([row.key for row in (*page.scanned, *rest.scanned) if row.others], keys)


class FollowerTest(ActiveCase):
    REGIONS = ("eu", "eu", "eu", "us")

    def test_followers_serve_concurrent_values(self) -> None:
        self.conflict()
        leader = self.cluster.leader_of(self.cluster.shards(self.in_eu, self.nodes["eu"])[0].id, self.nodes["eu"])
        follower = next(node for node in self.cluster.nodes[:3] if node is not leader)

        def is_served() -> bool:
            response = follower.data_service.Read(pb.ReadRequest(keyspace=self.in_eu, keys=[b"k"], consistency=pb.CONSISTENCY_ANY))
            return response.header.certificate.method == pb.CERTIFICATE_METHOD_APPLIED and [it.value for it in response.rows[0].others] == [b"old"]
        wait(is_served, 60, "a follower read")
        self.eu.put("k", "mine")
        self.assertEqual(self.eu.get("k", consistency="session"), b"mine")


class CLibraryTest(ActiveCase):
    def test_the_home_stays_when_its_node_fails(self) -> None:
        self.conflict()
        words = [str(ROOT / "bazel-bin/tests/cluster/regions/homes_client"), self.name, self.nodes["us"].rpc, self.nodes["eu"].rpc]
        with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as client:
            assert client.stdout is not None
            home = client.stdout.readline()
            self.nodes[home.strip().partition("@")[2]].kill()
            self.assertEqual((client.communicate("\n", timeout=60)[0], client.returncode), (home, 0))


class PlacesTest(unittest.TestCase):
    def test_a_node_without_a_home_lists_the_nearest_first(self) -> None:
        far = f"127.0.0.1:{free_ports(1)[0]}"
        cluster = Cluster(3, advertise=[(far, None), None, None])
        nodes = place(cluster, ("eu", "us", "ap"))
        self.enterContext(wires(200, {far: nodes["eu"].peer}))
        self.enterContext(cluster).found(deadline=90)
        cli("keyspace", "create", "carts", "--everywhere", "--homes", "eu,us", address=nodes["ap"].rpc)
        calls = data_calls(nodes["ap"].channel, "carts")
        wait(lambda: all(homes(refusal(calls[method])) == ["carts@us", "carts@eu"] for method in ("Read", "Watch")), 60)

    def test_only_a_user_with_a_grant_learns_the_homes(self) -> None:
        cluster = SecureCluster(1)
        place(cluster, ("eu",))
        self.enterContext(cluster).found()
        for line in ("keyspace create carts --everywhere", "keyspace create other", "grant add ann writer carts", "grant add bob writer other"):
            cli("--certs", str(cluster.root), *line.split(), address=cluster.addresses)
        for user, expected in (("ann", ("INVALID_ARGUMENT", ["carts@eu"])), ("bob", ("PERMISSION_DENIED", []))):
            certs = cluster.pki.client(user)
            for method, call in data_calls(self.enterContext(cluster.channel(certs)), "carts").items():
                error = refusal(call)
                self.assertEqual((error.status, homes(error)), expected, method)
            done = cli("--certs", str(certs), "kv", "put", "carts", "k", "v", address=cluster.addresses, check=False)
            self.assertEqual((done.returncode, "no grant" in done.stderr), (0, False) if user == "ann" else (1, True))
