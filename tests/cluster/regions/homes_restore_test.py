# SPDX-License-Identifier: Apache-2.0
"""An active-active keyspace comes back as one, under its own name, and the restore says what was lost."""
import contextlib
import json
import pathlib
import re
import subprocess
import tempfile
from collections.abc import Iterator

import grpc
import lightcone
from active_case import ActiveCase, place
from backup_files import edited, remove_home_state
from cluster import LIGHTCONE, Cluster, Node, cli, wait
from grpc_proxy import Breakpoint
from stubs import pb, rpc

ROWS = {b"k": b"v", b"n": b"-3", b"seats": b"80", b"set": b"\1a\1b", b"sold-out": b"0"}
SALE = b"order-0000000042"


def sell(db: lightcone.Database) -> int:
    return db.commit(lightcone.add("seats", -1, min=0), lightcone.put("k", "v"), lightcone.emit("mails", "k", "us"), txn_id=SALE)


@contextlib.contextmanager
def definition_in(file: pathlib.Path) -> Iterator[dict]:
    with edited(file) as manifest:
        yield manifest["definition"]


def saved(follower: subprocess.Popen[str], timestamp: int) -> None:
    next(line for line in follower.stdout if int(json.loads(line).get("saved_until", 0)) >= timestamp)


class RestoreCase(ActiveCase):
    def setUp(self) -> None:
        super().setUp()
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.eu.create_topic("mails")
        self.cli("grant", "add", "ann", "writer", self.name)
        self.eu.commit(lightcone.add("n", -3), lightcone.add_element("set", "a"), lightcone.emit("mails", "k", "eu"))
        self.us.commit(lightcone.add("seats", 81, min=0), lightcone.add("sold-out", 0, min=0), lightcone.add_element("set", "b"))
        self.sold_at = sell(self.connect("us", self.in_us))

    def reconnect(self) -> None:
        self.eu, self.us = self.connect("eu"), self.connect("us")

    def erase(self) -> None:
        self.cli("keyspace", "delete", self.name)
        self.cli("keyspace", "erase", self.name)

    def restore(self, *words: object, **options: object) -> str:
        output = self.cli("backup", "restore", self.folder, "--into", self.name, *words, **options)
        self.reconnect()
        return output

    def show(self, region: str, dead: bool = False) -> list:
        request = pb.OutboxShowRequest(keyspace=f"{self.name}@{region}", topic="mails", dead=dead)
        effects = []
        while True:
            page = rpc.OutboxStub(self.nodes["eu"].channel).Show(request, timeout=60)
            effects += page.effects
            request.resume = page.resume
            if not page.resume:
                return effects

    def messages(self, region: str, dead: bool = False) -> list[bytes]:
        return sorted(it.effect.payload for it in self.show(region, dead))

    def check_rows(self, rows: dict[bytes, bytes] = ROWS) -> None:
        """The restore returns only when every home is complete, so there is nothing to wait for."""
        self.assertNotRegex(self.cli("keyspace", "show", self.name), "catching up|copying")
        self.assertEqual([dict(db.scan()) for db in (self.eu, self.us)], [rows, rows])

    def check_sells_once(self, seats: int = 80) -> None:
        with self.partitioned():
            for db in self.eu, self.us:
                db.add("seats", -seats // 2, min=0)
                self.assertRaises(lightcone.ConditionFailed, db.add, "seats", -1, min=0)
        self.assertEqual(self.us.get("seats"), b"0")
        self.eu.add("n", -1)
        self.assertRaisesRegex(lightcone.FailedPrecondition, "stock", self.eu.add, "sold-out", 1)

    def check_doubtful(self, txn_id: bytes) -> None:
        for more in [], ["--settle"]:
            self.assertIn("a restore may have lost its writes", self.cli("txn", "status", self.in_us, "seats", txn_id.hex(), *more, code=1))

    def spawn(self, *words: object, region: str = "eu", address: str = "") -> subprocess.Popen[str]:
        line = [LIGHTCONE, "--address", address or self.nodes[region].rpc, *map(str, words)]
        process = self.enterContext(subprocess.Popen(line, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True))
        self.addCleanup(process.kill)
        return process


class KeyspaceTest(RestoreCase):
    # Regression: each home became an unrelated ordinary keyspace with the whole stock.
    def test_it_returns_with_its_types_messages_outcomes_and_grants(self) -> None:
        self.assertIn("2 homes", self.cli("backup", "create", self.name, "--to", self.folder, "--alert-after", "1d"))
        self.assertEqual(self.cli("backup", "status").count(f"{self.name}@"), 2)
        self.cli("backup", "restore", self.folder, "--into", "granted")
        self.assertRegex(self.cli("grant", "list"), "ann.*granted")
        self.erase()
        output = self.restore()
        self.assertEqual(re.findall("homes in .*", output), ["homes in eu, us; stocks: 2"])
        self.assertNotIn("lost", output)
        self.check_rows()
        self.assertEqual(sell(self.connect("us", self.in_us)), self.sold_at)
        self.assertEqual([self.messages("eu"), self.messages("us")], [[b"eu"], [b"us"]])
        self.assertNotRegex(self.cli("grant", "list"), f"ann.*{self.name}")  # the erasure has removed it
        self.check_sells_once()

    # Regression: they were dropped silently.
    def test_messages_without_a_saved_topic_are_reported(self) -> None:
        self.cli("backup", "create", self.name, "--to", self.folder)
        for manifest in self.folder.glob("*/MANIFEST"):
            with definition_in(manifest) as definition:
                definition["topics"] = []
        self.erase()
        self.assertEqual(self.restore().count("skipping 1 message whose topic is not in the backup"), 2)

    def test_other_regions_get_each_message_once_and_all_outcomes(self) -> None:
        self.cli("backup", "create", self.name, "--to", self.folder)
        self.name = "x" * 50 + self.name
        self.restore("--homes", "eu,ap")
        self.assertEqual([self.messages("eu"), self.messages("ap")], [[b"eu", b"us"], []])
        for region in "eu", "ap":
            self.assertEqual(sell(self.connect(region, f"{self.name}@{region}")), self.sold_at)
        self.assertEqual(dict(self.connect("ap").scan()), ROWS)

    def test_a_point_in_time_comes_from_the_log_that_reaches_it(self) -> None:
        followers = []
        for name in self.in_us, self.in_eu:  # so the newest backup has the shorter log
            followers.append(self.spawn("--format", "json", "backup", "follow", name, "--to", self.folder, "--interval", "1s"))
            saved(followers[-1], 1)
        first = self.eu.commit(lightcone.emit("mails", "k", "eu2"), lightcone.add("late", 4, min=0))
        self.converge()
        saved(followers[1], first)
        followers[1].kill()
        moment = self.us.commit(lightcone.add("seats", -10, min=0), lightcone.emit("mails", "k", "us2"))
        saved(followers[0], self.us.commit(lightcone.put("k", "bad"), lightcone.emit("mails", "k", "bad")))
        followers[0].kill()
        self.erase()
        self.assertIn(f"home {self.in_eu} was last saved at", self.restore("--until", moment))
        self.check_rows(ROWS | {b"seats": b"70", b"late": b"4"})
        self.assertEqual([self.messages("eu"), self.messages("us")], [[b"eu", b"eu2"], [b"us", b"us2"]])
        self.eu.add("late", -1, min=0)
        self.check_sells_once(70)

    def test_an_interrupted_restore_counts_nothing_twice(self) -> None:
        counters = {b"%c%04d" % (letter, number): b"7" for letter in b"cz" for number in range(1500)}
        self.eu.commit(*(lightcone.add(key, 7) for key in counters))
        run = self.spawn("backup", "create", self.name, "--to", self.folder, "--rate", "2KB")
        wait(lambda: list(self.folder.glob("*/progress")), 60)
        run.kill()
        run.wait()
        self.cli("backup", "create", self.name, "--to", self.folder, "--resume")
        listed = self.json("backup", "list", self.folder)["backups"]
        self.assertEqual([(it["finished"], it["timestamp"]) for it in listed], [(True, listed[0]["timestamp"])] * 2)
        self.erase()
        for ending in "--abort", "--resume":
            run = self.spawn("backup", "restore", self.folder, "--into", self.name, "--rate", "2KB")
            wait(lambda: "restoring-" in self.cli("keyspace", "list"), 60)
            staging = next(it["name"] for it in self.json("keyspace", "list")["keyspaces"] if it["name"].startswith("restoring-"))
            wait(lambda: cli("kv", "get", staging, "c0000", address=self.nodes["eu"].rpc, check=False).returncode == 0, 60)
            run.kill()
            self.assertIn("already started", self.cli("backup", "restore", self.folder, "--into", self.name, code=1))
            self.cli("backup", "restore", *([self.folder] if ending == "--resume" else []), "--into", self.name, ending)
            self.assertNotIn("restoring-", self.cli("keyspace", "list"))
        self.reconnect()
        self.check_rows(ROWS | counters)

    def test_values_that_no_single_home_can_hold_are_spread(self) -> None:
        with self.partitioned():
            for db, letter in (self.eu, b"e"), (self.us, b"u"):
                db.add("huge", 10 ** 17)
                for number in range(50):
                    db.commit(lightcone.add_element("big", letter * 1000 + b"%d" % number))
        rows = dict(self.eu.scan())
        self.cli("backup", "create", self.name, "--to", self.folder)
        self.erase()
        self.assertIn("too large for so few homes", self.cli("backup", "restore", self.folder, "--into", self.name, "--homes", "eu", code=1))
        self.cli("backup", "restore", "--into", self.name, "--abort")
        self.restore()
        self.check_rows(rows)

    def test_an_ordinary_keyspace_becomes_active_active(self) -> None:
        self.converge()
        self.cli("backup", "restore", self.in_eu, "--from", "live", "--at", "now", "--into", f"{self.name}-plain")
        self.cli("backup", "create", f"{self.name}-plain", "--to", self.folder)
        self.assertIn("has --regions eu", self.cli("backup", "restore", self.folder, "--into", self.name, "--replace", code=1))
        self.restore("--replace", "--homes", "eu,us", "--stocks", "se", "--stocks", "so")
        self.check_rows()
        self.check_sells_once()


class FlakyStatus(Breakpoint):
    """Fails the ClusterStatus calls whose numbers are in `failing`."""

    def __init__(self, node: Node) -> None:
        super().__init__(node.rpc, lambda *_: False)
        self.calls, self.failing = 0, range(0)

    def service(self, details):
        if details.method.endswith("/ClusterStatus"):
            self.calls += 1
            if self.calls in self.failing:
                return grpc.unary_unary_rpc_method_handler(lambda _, context: context.abort(grpc.StatusCode.FAILED_PRECONDITION, "broken"))
        return super().service(details)


class MergeTest(RestoreCase):
    MERGED = {b"both": b"us", b"empty": b"", b"n": b"2", b"order": b"", b"seats": b"70", b"set": b"\1b\1c", b"sold-out": b"0"}

    def order(self) -> int:
        return self.connect("us", self.in_us).commit(lightcone.add("seats", -5, min=0), lightcone.put("order", ""), txn_id=b"order-0000000043")

    def prepare(self) -> None:
        self.eu.commit(lightcone.put("empty", ""), lightcone.put("from-eu", ""))
        self.converge()

    def diverge(self) -> int:
        """Both homes sell equally much, and delete what the other has written. Returns a time after that."""
        self.ordered_at = self.order()
        self.us.commit(lightcone.delete("n"), lightcone.delete("from-eu"), lightcone.remove_element("set", "a"))
        first = self.eu.commit(lightcone.add("seats", -5, min=0), lightcone.add("n", 2), lightcone.delete("k"), lightcone.add_element("set", "c"),
                               lightcone.put("both", "eu"))
        wait(lambda: self.us.put("both", "us") > first)
        return self.us.put("both", "us")

    def save_each(self) -> None:
        for region in "us", "eu":
            self.cli("backup", "create", f"{self.name}@{region}", "--to", self.folder, "--since", "last", region=region)

    # Regression: the writes that only another home had were lost, and their retries reported success.
    def test_backups_and_live_homes_are_merged(self) -> None:
        self.prepare()
        self.cli("backup", "create", self.name, "--to", self.folder)
        with self.partitioned():
            moment = self.diverge()
            self.save_each()
        self.assertEqual(dict(self.eu.scan()), self.MERGED)
        self.cli("backup", "verify", self.folder)
        self.cli("backup", "restore", self.folder, "--keyspace", self.in_us, "--into", "us-alone")
        self.assertEqual(list(dict(self.connect("us", "us-alone").scan())), b"both empty k order seats set sold-out".split())
        printed = self.cli("backup", "restore", self.name, "--from", "live", "--at", moment, "--into", "past", "--lossy")
        self.assertEqual(dict(self.connect("us", "past").scan()), self.MERGED)
        self.assertIn("1 left out: both", printed)
        self.assertNotIn("backup by", self.cli("pin", "list", self.in_us))
        self.erase()
        report = self.json("backup", "restore", self.folder, "--into", self.name, "--lossy")
        self.assertEqual((report["other_homes"][0]["merged"], report["concurrent_values"]), (True, [{"key": "both", "value": "eu"}]))
        self.reconnect()
        self.assertEqual(self.order(), self.ordered_at)
        self.check_rows(self.MERGED)
        self.check_sells_once(70)

    # Regression: a restore dropped concurrent values, and exited with 0.
    def test_concurrent_values_are_counted_and_dropped_only_on_request(self) -> None:
        with self.partitioned():
            for db, value in (self.eu, "eu"), (self.us, "us"):
                db.commit(*(lightcone.put(f"both{number}", value) for number in range(120)))
        self.cli("backup", "create", self.name, "--to", self.folder)
        restore = "backup", "restore", self.folder, "--into", self.name, "--replace"
        self.eu.put("later", "kept")
        self.assertIn("would lose 120;", self.cli(*restore, code=1))
        self.assertEqual(self.eu.get("later"), b"kept")
        report = self.json(*restore, "--resume", "--lossy")
        self.assertEqual((int(report["concurrent_value_count"]), len(report["concurrent_values"])), (120, 100))

    # Regression: a point-in-time restore lost a sale without listing it.
    def test_logs_are_merged(self) -> None:
        follow = ("--format", "json", "backup", "follow", "--to", self.folder, "--interval", "1s")
        followers = [self.spawn(*follow, name) for name in (self.in_eu, self.in_us)]
        for follower in followers:
            saved(follower, 1)
        self.prepare()
        with self.partitioned():
            moment = self.diverge()
        for follower in followers:
            saved(follower, moment)
            follower.kill()
        self.assertNotIn("lost", self.restore("--until", moment, "--replace", "--lossy"))
        self.check_rows(self.MERGED)

    # Regression: a failed ClusterStatus counted as an old cluster, so the backup or segment lacked the state that a merge needs.
    def test_a_follower_never_guesses_the_cluster_version(self) -> None:
        self.cli("backup", "create", self.in_us, "--to", self.folder)
        with FlakyStatus(self.nodes["eu"]) as proxy:
            follower = self.spawn("--format", "json", "backup", "follow", self.in_eu, "--to", self.folder, "--interval", "1s", address=proxy.address)
            saved(follower, 1)
            proxy.failing = range(proxy.calls + 2, proxy.calls + 8, 2)  # the catalog history makes this call too
            wait(lambda: proxy.calls >= proxy.failing.stop, 90)
            saved(follower, moment := self.eu.put("k", "v"))
            follower.kill()
        report = self.json("backup", "restore", self.folder, "--until", moment, "--into", "merged")
        self.assertTrue(report["other_homes"][0]["merged"])

    def test_a_home_that_cannot_be_merged_is_reported(self) -> None:
        self.prepare()
        with self.partitioned():
            self.diverge()
            self.save_each()
        manifest = next(it for it in self.folder.glob("*/MANIFEST") if json.loads(it.read_text())["keyspace"] == self.in_us)
        with definition_in(manifest) as definition:
            definition["home"]["detached"] = True
        for expected in "in up to 5 rows: both from-eu n order set\nunverified: 1 counter .*: seats\n", "could not be read":
            self.erase()
            printed = self.restore()
            self.assertEqual(len(re.findall(expected, printed)), 1, printed)
            self.check_doubtful(b"order-0000000043")
            self.assertRaises(lightcone.InvalidArgument, self.order)
            self.assertIn("committed at", self.cli("txn", "status", self.in_us, "seats", SALE.hex()))
            self.assertEqual((sell(self.connect("us", self.in_us)), self.us.get("seats")), (self.sold_at, b"75"))
            for rows in manifest.parent.glob("*.rows"):
                rows.write_text("damaged")

    # Regression: the restore did not say that a retry would apply twice.
    def test_lost_outcomes_are_reported(self) -> None:
        self.prepare()
        with self.partitioned():
            self.diverge()
            self.save_each()
        manifest = next(it for it in self.folder.glob("*/MANIFEST") if json.loads(it.read_text())["keyspace"] == self.in_us)
        for records in manifest.parent.glob("*.records"):
            records.write_text("damaged")
        self.assertNotIn("twice", self.restore("--replace", "--lossy"))  # the replaced home still has them
        self.assertEqual(self.order(), self.ordered_at)
        self.cli("keyspace", "delete", self.name)
        output = self.cli("--format", "json", "backup", "restore", self.folder, "--into", self.name, "--lossy")
        self.reconnect()
        self.check_rows(self.MERGED)
        self.assertGreater(self.order(), self.ordered_at)
        self.assertIn(f"outcomes of {self.in_us} are lost, so a retry of one of its commits may apply twice", output)
        self.assertTrue(json.JSONDecoder().raw_decode(output)[0]["other_homes"][0]["records_lost"])


class RemovedHomeTest(RestoreCase):
    # Regression: the restore was silent about the backup of a removed home, and failed on a negative stock.
    def test_an_oversold_stock_returns_empty(self) -> None:
        self.converge()
        self.nodes["eu"].kill()
        self.us.add("seats", -5, min=0)
        self.cli("backup", "create", self.in_us, "--to", self.folder, region="us")
        self.nodes["us"].kill()
        self.nodes["eu"].start()
        wait(lambda: cli("kv", "get", self.in_eu, "k", address=self.nodes["eu"].rpc, check=False).returncode == 0, 60)
        self.cli("keyspace", "alter", self.name, "--homes", "eu", "--force", "--heir", "eu")
        wait(lambda: cli("kv", "incr", self.name, "seats", "-80", "--min", "0", address=self.nodes["eu"].rpc, check=False).returncode == 0, 60)
        self.nodes["us"].start()
        self.cli("backup", "create", self.name, "--to", self.folder)
        advice = re.search("removed home .* lightcone (.*)", self.cli("backup", "restore", self.folder, "--into", "without-us"))[1]
        self.cli(*({"DIR": self.folder, "NAME": "removed"}.get(word, word) for word in advice.split()))
        self.assertEqual(self.connect("eu", "removed").get("seats"), b"75")
        wait(lambda: cli("keyspace", "restore", self.in_us, address=self.nodes["eu"].rpc, check=False).returncode == 0, 60)
        wait(lambda: self.eu.get("seats") == b"-5", 60)
        self.cli("backup", "create", self.name, "--to", self.folder)
        self.name += "-new"
        self.assertIn("stock seats was oversold to -5", self.restore("--homes", "eu,us"))
        self.check_rows(ROWS | {b"seats": b"0"})


class TornFence(Breakpoint):
    """Responds for one home as if an unsafe recovery had cut its fence short."""

    def __init__(self, node: Node, home: int) -> None:
        super().__init__(node.rpc, lambda *_: False)
        self.admin, self.home = node.admin, home

    def service(self, details):
        def fence(request, context):
            if request.keyspace_id == self.home:
                context.abort(grpc.StatusCode.FAILED_PRECONDITION, "restore again with --replace --swap")
            return self.admin.KeyspaceFence(request, timeout=60).SerializeToString()
        if details.method.endswith("/KeyspaceFence"):
            return grpc.unary_unary_rpc_method_handler(fence, pb.KeyspaceFenceRequest.FromString)
        return super().service(details)


class ReplaceTest(RestoreCase):
    def deliver(self, region: str) -> None:
        self.cli("outbox", "skip", f"{self.name}@{region}", "mails", "k", self.show(region)[0].position)

    def kill_restore(self, stops, *source: object) -> None:
        with Breakpoint(self.nodes["eu"].rpc, stops) as proxy:
            run = self.spawn("backup", "restore", *(source or [self.folder]), "--into", self.name, "--replace", address=proxy.address)
            self.assertTrue(proxy.reached.wait(90))
            run.kill()
            run.wait()

    def kill_after_swap(self, *source: object) -> None:
        def home() -> bytes:
            return self.cluster.shards(self.in_eu, self.nodes["eu"])[0].start

        def after_swap(method: str, _: bytes) -> bool:
            calls.append(method)
            if "KeyspaceAlter" not in calls[:-1]:
                return False
            wait(lambda: home() != old, 60, "the swap")  # A background call can arrive while it is still in progress.
            return True
        calls, old = [], home()
        self.kill_restore(after_swap, *source)

    # Regression: with nothing left to continue, --resume started a new restore.
    def test_a_resume_after_the_swap_keeps_later_writes(self) -> None:
        self.cli("backup", "create", self.name, "--to", self.folder)
        resume = ("--into", self.name, "--replace", "--resume")
        self.assertIn("omit --resume to start one", self.cli("backup", "restore", self.folder, *resume, code=1))
        live = (self.name, "--from", "live", "--at")
        past = (*live, self.eu.put("k", "v"))
        self.kill_after_swap(*past)
        self.connect("eu").put("k", "later")
        for source in [self.folder], past, (*live, "now"):
            self.assertRegex(self.cli("backup", "restore", *source, *resume, code=1), f"restore of {self.name} to .* has finished")
        self.assertEqual(self.connect("eu").get("k"), b"later")
        self.assertNotIn(f"restoring-{self.name}-", self.cli("keyspace", "list"))

    # Regression: a restored keyspace has a new ID, so the next restore doubled the messages that had moved.
    def test_repeated_restores_keep_one_copy_of_each_message(self) -> None:
        first = self.json("backup", "create", self.name, "--to", self.folder)["timestamp"]
        self.us.commit(lightcone.emit("mails", "later", "later"))
        self.cli("backup", "create", self.name, "--to", self.folder)
        self.erase()
        self.restore("--at", first)
        self.deliver("us")
        self.kill_restore(lambda method, _: method == "KeyspaceAlter")
        self.cli("backup", "restore", "--into", self.name, "--abort")
        self.converge()
        for options, expected in (((), [[b"later", b"us"], []]), (("--at", first), [[b"us"], [b"later"]]),
                                  *[((), [[b"later", b"us"], []])] * 2):
            self.restore("--replace", *options)
            self.assertEqual([self.messages("us"), self.messages("us", dead=True)], expected)
        self.assertEqual(self.messages("eu"), [b"eu"])

    # Regression: the consumer's writes were undone, but its message did not return.
    def test_consumed_messages_return_with_their_rows(self) -> None:
        self.cli("backup", "create", self.name, "--to", self.folder)
        for region in "eu", "us":
            self.deliver(region)
        self.restore("--replace", "--rows-only")
        self.assertEqual([self.messages("eu"), self.messages("us")], [[], []])
        self.assertEqual(self.json("backup", "restore", self.folder, "--into", self.name, "--replace")["requeued"], 2)
        self.assertEqual([self.messages("eu"), self.messages("us")], [[b"eu"], [b"us"]])

    # Regression: the message became pending, although the other home's backup had its consumer's writes.
    def test_a_consumed_message_of_an_older_backup_is_a_dead_letter(self) -> None:
        self.cli("backup", "create", self.in_us, "--to", self.folder)
        self.deliver("us")
        self.us.add("paid", 100)
        self.converge()
        self.cli("backup", "create", self.in_eu, "--to", self.folder)
        self.assertIn("they are dead letters in region us", self.restore("--replace"))
        self.assertEqual((self.us.get("paid"), self.messages("us"), self.messages("us", dead=True)), (b"100", [], [b"us"]))
        self.assertEqual(self.messages("eu"), [b"eu"])

    # Regression: the message that an earlier backup had brought back stayed pending, so its work was done twice.
    def test_a_message_is_pending_only_if_the_backup_has_it(self) -> None:
        first = self.json("backup", "create", self.name, "--to", self.folder)["timestamp"]
        self.deliver("us")
        self.cli("backup", "create", self.name, "--to", self.folder)
        for options, pending in [(("--at", first), [b"us"]), ((), [])] * 2:
            self.restore("--replace", *options)
            self.assertEqual((self.messages("eu"), self.messages("us")), ([b"eu"], pending))

    # Regression: they became pending in another home.
    def test_the_messages_of_a_removed_home_are_not_delivered_again(self) -> None:
        self.cli("backup", "create", self.name, "--to", self.folder)
        self.deliver("us")
        self.cli("keyspace", "alter", self.name, "--homes", "eu")
        printed = self.restore("--replace")
        self.assertEqual([self.messages("eu"), self.messages("eu", dead=True)], [[b"eu"], [b"us"]])
        self.assertIn("they are dead letters in region eu", printed)

    # Regression: the last outcomes and messages were copied after the swap, if the CLI lived that long.
    def test_a_cli_that_dies_around_the_swap_leaves_nothing_behind(self) -> None:
        def order() -> int:
            return self.connect("us", self.in_us).commit(lightcone.emit("mails", "k", "last"), txn_id=b"order-0000000044")
        self.cli("backup", "create", self.name, "--to", self.folder)
        ordered_at = order()
        self.kill_after_swap()
        self.cli("keyspace", "restore", self.name, "--name", f"{self.name}-old")
        self.cli("backup", "restore", "--into", f"{self.name}-old", "--abort")
        self.connect("us", f"{self.name}-old").put("k", "writable")
        self.kill_restore(lambda method, _: method == "KeyspaceAlter")
        late = cli("--timeout", "1s", "kv", "put", self.in_us, "k", "late", address=self.nodes["us"].rpc, check=False)
        self.assertNotEqual(late.returncode, 0)
        self.restore("--replace", "--resume")
        self.assertEqual((order(), self.messages("us"), self.messages("us", dead=True)), (ordered_at, [b"us"], [b"last"]))
        self.check_rows()

    # Regression: --swap gave up the outboxes of healthy homes. Without it, the refusal came only after the load.
    def test_a_target_fenced_by_another_restore_is_refused_at_once(self) -> None:
        self.cli("backup", "create", self.name, "--to", self.folder)
        self.deliver("us")
        self.us.commit(lightcone.emit("mails", "k", "later"))
        self.kill_restore(lambda method, _: method == "KeyspaceAlter")
        for more in ["--swap"], ["--effects", "keep"]:
            self.assertIn("another restore has fenced", self.restore("--replace", *more, code=1))
            self.assertIn("different time, source or options", self.restore("--replace", "--resume", *more, code=1))
        self.cli("backup", "restore", "--into", self.name, "--abort")
        self.assertNotIn(f"restoring-{self.name}-", self.cli("keyspace", "list"))
        self.restore("--replace", "--swap")
        self.assertEqual([self.messages("us"), self.messages("us", dead=True)], [[b"us"], [b"later"]])

    # Regression: its messages and outcomes stayed in the replaced keyspace, without a warning.
    def test_a_home_added_during_the_load_keeps_its_messages(self) -> None:
        self.add_home_at(lambda method, _: method == "ShardRetain")

    # Regression: only the CLI checked the homes, before it fenced them.
    def test_a_home_added_before_the_swap_keeps_its_messages(self) -> None:
        self.add_home_at(lambda method, message: method == "KeyspaceFence"
                         and pb.KeyspaceFenceRequest.FromString(message).action == pb.FENCE_ACTION_FENCE)

    def add_home_at(self, stops) -> None:
        self.cli("backup", "create", self.name, "--to", self.folder)
        options = ("--replace", "--effects", "keep")
        with Breakpoint(self.nodes["eu"].rpc, stops) as proxy:
            run = self.spawn("--timeout", "90s", "backup", "restore", self.folder, "--into", self.name, *options, address=proxy.address)
            self.assertTrue(proxy.reached.wait(90))
            self.cli("keyspace", "alter", self.name, "--homes", "eu,us,ap")
            self.connect("ap", f"{self.name}@ap").commit(lightcone.emit("mails", "k", "ap"))
            proxy.release()
            self.assertEqual(run.wait(90), 1, self.messages("eu"))
        self.restore(*options, "--resume")
        self.assertEqual(self.messages("eu"), [b"ap", b"eu"])

    # Regression: --swap failed with the advice to use --swap, and --abort hid that advice.
    def test_a_swap_gives_up_a_home_with_a_torn_fence(self) -> None:
        self.cli("backup", "create", self.name, "--to", self.folder)
        home = next(it["id"] for it in self.json("keyspace", "list")["keyspaces"] if it["name"] == self.in_us)
        with TornFence(self.nodes["eu"], home) as proxy:
            runs = [cli("backup", "restore", str(self.folder), "--into", self.name, "--replace", *more, address=proxy.address, check=False)
                    for more in ([], ["--abort"], ["--swap"])]
        self.assertEqual(runs[2].returncode, 0, runs[2].stderr)
        for run, text in zip(runs, ("--swap", "--swap", "stay in the replaced keyspace")):
            self.assertIn(text, run.stderr)
        self.reconnect()
        self.check_rows()

    # Regression: only the nearest home stayed pinned, so the others could lose their history before the resume.
    def test_a_failed_restore_keeps_all_live_homes_pinned(self) -> None:
        for db in self.eu, self.us:
            db.add("huge", 10 ** 17)
        self.converge()
        source = (self.name, "--from", "live", "--at", self.eu.put("k", "v"), "--homes", "eu")
        # Regression: an abort looked for the pins only in the target.
        for target in self.name, f"{self.name}-copy":
            self.assertIn("too large", self.cli("backup", "restore", *source, "--into", target, "--replace", code=1))
            self.assertIn("backup by", self.cli("pin", "list", self.in_us))
            self.cli("backup", "restore", "--into", target, "--abort")
            for home in self.in_eu, self.in_us:
                self.assertNotIn("backup by", self.cli("pin", "list", home))

    def test_a_fenced_target_resumes_from_its_own_past(self) -> None:
        self.converge()
        self.cli("keyspace", "create", "ordinary", "--no-strict", "--regions", "eu")
        self.cli("backup", "restore", self.in_eu, "--from", "live", "--at", "now", "--into", "ordinary", "--replace")
        for self.name, endings in (self.name, ["--resume"]), ("ordinary", ["--abort", "--resume"]):
            source = (self.name, "--from", "live", "--at", "now", "--homes", "eu,us")
            for ending in endings:
                self.kill_restore(lambda method, _: method == "KeyspaceAlter", *source)
                self.cli("backup", "restore", *source, "--into", self.name, "--replace", ending)
            self.reconnect()
            self.check_rows()

    def test_a_bad_deploy_is_undone(self) -> None:
        self.cli("backup", "create", self.name, "--to", self.folder)
        self.cli("outbox", "skip", self.in_eu, "mails", "k", self.show("eu")[0].position)
        home = self.connect("us", self.in_us)
        bad = (lightcone.add("seats", -30, min=0), lightcone.put("k", "bad"), lightcone.emit("mails", "k", "bad"))
        undone_at = home.commit(*bad, txn_id=b"bad-deploy-00001")
        self.assertIn("use --replace", self.cli("backup", "restore", self.folder, "--into", self.name, code=1))
        before = self.us
        self.assertIn("now dead letters: 1", self.restore("--replace"))
        self.assertRaises(lightcone.NotFound, before.put, "k", "late")
        self.check_rows()
        self.assertEqual(home.commit(*bad, txn_id=b"bad-deploy-00001"), undone_at)
        self.assertEqual([self.messages("eu"), self.messages("us"), self.messages("us", dead=True)], [[b"eu"], [b"us"], [b"bad"]])
        self.assertRegex(self.cli("grant", "list"), f"ann.*{self.name}")
        # A watch cannot continue from the old keyspace: it would miss what the restore removed.
        for name in self.in_eu, self.in_us:
            past = cli("--format", "json", "kv", "get", name, "k", "--at", str(undone_at), address=self.nodes["eu"].rpc, check=False)
            self.assertEqual(past.stderr.count("SNAPSHOT_TOO_OLD"), 1, past.stderr)
        self.check_sells_once()
        self.cli("keyspace", "restore", self.name, "--name", f"{self.name}-old")
        self.assertEqual(self.connect("us", f"{self.name}-old").get("k"), b"bad")

    def test_a_backup_alert_stays_in_its_region(self) -> None:
        self.cli("backup", "create", self.in_us, "--to", self.folder, "--alert-after", "1h")
        self.cli("backup", "create", self.name, "--to", self.folder)
        self.restore("--replace")
        self.assertRegex(self.cli("backup", "status"), f"(?s){self.in_eu} +none.*{self.in_us} +scheduled")

    def test_a_past_state_needs_no_backup(self) -> None:
        self.converge()
        moment = self.eu.put("k", "v")
        wait(lambda: self.us.put("k", "bad") > moment)
        self.cli("backup", "restore", self.name, "--from", "live", "--at", moment, "--into", self.name, "--replace")
        self.reconnect()
        self.check_rows()
        self.assertEqual(sell(self.connect("us", self.in_us)), self.sold_at)
        self.assertEqual([self.messages("eu"), self.messages("us")], [[b"eu"], [b"us"]])
        self.check_sells_once()

    # Regression: the undo brought back an order without its message, and delivered that of an order which it removed.
    def test_undoing_a_restore_returns_its_messages(self) -> None:
        self.converge()
        moment = self.eu.put("k", "v")
        self.eu.commit(lightcone.put("first", ""), lightcone.emit("mails", "first", "first"))
        report = self.json("backup", "restore", self.name, "--from", "live", "--at", moment, "--into", self.name, "--replace")
        self.connect("eu").commit(lightcone.put("second", ""), lightcone.emit("mails", "second", "second"))
        self.cli("keyspace", "restore", self.name, "--name", f"{self.name}-old")
        self.cli("backup", "restore", f"{self.name}-old", "--from", "live", "--at", report.get("previous", "now"), "--into", self.name, "--replace")
        self.reconnect()
        self.check_rows(ROWS | {b"first": b""})
        self.assertEqual([self.messages("eu"), self.messages("eu", dead=True)], [[b"eu", b"first"], [b"second"]])

    # Regression: commits between the copy of the outboxes and the swap lost their messages and outcomes.
    def test_commits_up_to_the_swap_keep_their_messages_and_outcomes(self) -> None:
        def order(db: lightcone.Database, number: int) -> int:
            return db.commit(lightcone.emit("mails", "k", str(number)), txn_id=b"%016d" % number)
        self.cli("backup", "create", self.name, "--to", self.folder)
        home = self.connect("us", self.in_us)
        run = self.spawn("backup", "restore", self.folder, "--into", self.name, "--replace", "--effects", "keep")
        times = []
        while run.poll() is None:
            times.append(order(home, len(times)))
        self.assertEqual(run.returncode, 0)
        self.assertEqual(self.messages("us"), sorted([b"us", *(b"%d" % number for number in range(len(times)))]))
        self.assertEqual([order(home, number) for number in range(len(times))], times)
        self.cli("keyspace", "restore", self.name, "--name", f"{self.name}-old")
        self.assertNotIn("backup by", self.cli("pin", "list", f"{self.name}-old@us"))


class ClusterTest(RestoreCase):
    def test_a_cluster_is_replaced_resumed_and_moved(self) -> None:
        self.cli("keyspace", "create", "shop")
        self.cli("backup", "create", "--all", "--to", self.folder)
        self.eu.put("k", "bad")
        self.spawn("backup", "follow", "--all", "--to", self.enterContext(tempfile.TemporaryDirectory()))  # must not pin the staging homes
        report = json.JSONDecoder().raw_decode(self.cli("--format", "json", "backup", "restore", self.folder, "--all", "--replace"))[0]
        self.assertEqual([(it["keyspace"], it.get("homes")) for it in report["keyspaces"]], [(self.name, ["eu", "us"]), ("shop", None)])
        self.reconnect()
        self.check_rows()
        self.eu.put("k", "kept")
        for options in ["--resume"], ["--resume", "--replace"]:
            self.assertEqual(self.cli("backup", "restore", self.folder, "--all", *options).count("skipping"), 2)
        self.assertEqual(self.eu.get("k"), b"kept")

        for region, options, home in ("us", [], "@us"), ("mars", ["--ignore-policy"], "@mars"), ("", ["--ignore-policy"], ""):
            other = Cluster(1)
            place(other, (region or '""',))
            with other, self.subTest(region):
                address = other.found().nodes[0].rpc
                if options:
                    self.assertIn("--homes", cli("backup", "restore", str(self.folder), "--all", address=address, check=False, timeout=180).stderr)
                cli("backup", "restore", str(self.folder), "--all", "--resume", *options, address=address, timeout=180)
                with lightcone.connect(f"lightcone://{address}/{self.name}{home}", timeout=60) as db:
                    self.assertEqual((sell(db), dict(db.scan())), (self.sold_at, ROWS))
                shown = rpc.OutboxStub(other.nodes[0].channel).Show(pb.OutboxShowRequest(keyspace=self.name + home, topic="mails"), timeout=60)
                self.assertEqual(sorted(it.effect.payload for it in shown.effects), [b"eu", b"us"])


class OlderBackupTest(RestoreCase):
    """The backups of release 0.3 say nothing about homes or stocks."""

    def test_stocks_are_named_by_the_operator(self) -> None:
        def rewrite() -> int:
            return self.connect("eu", self.in_eu).commit(lightcone.put("k", "v"), txn_id=b"order-0000000041")
        rewritten_at = rewrite()
        self.cli("backup", "create", "--all", "--to", self.folder)
        for file in self.folder.glob("*/MANIFEST"):
            remove_home_state(file)
        self.erase()
        self.assertRegex(self.cli("backup", "restore", self.folder, "--all"), "2 became plain counters.*--stocks PREFIX")
        # Regression: equal sales in two homes were lost without a word.
        self.assertRegex(self.restore("--replace", "--stocks", "s"), "unverified: 3 counters .*: n seats sold-out")
        self.check_rows()
        # Regression: the retry of such a sale reported success.
        self.assertRaises(lightcone.InvalidArgument, sell, self.connect("us", self.in_us))
        self.check_doubtful(SALE)
        self.assertEqual(rewrite(), rewritten_at)
        self.assertEqual([self.messages("eu"), self.messages("us")], [[b"eu"], [b"us"]])
        self.check_sells_once()


class LostRegionTest(RestoreCase):
    # Regression: one unreachable home made `backup create --all` save nothing.
    def test_the_rest_is_saved_and_restored(self) -> None:
        self.cli("keyspace", "create", "shop")
        self.cli("keyspace", "create", "us-only", "--regions", "us", "--voters", "1")
        earlier = self.json("backup", "create", "us-only", "--to", self.folder)["backup"]["id"]
        self.converge()
        self.nodes["us"].kill()
        missing = f"without {self.in_us}, us-only"
        self.assertIn(missing, self.cli("backup", "create", "--all", "--to", self.folder, code=4))
        self.cli("backup", "prune", self.folder, "--keep", "1")
        for verb in "list", "verify":
            self.assertIn(missing, self.cli("backup", verb, self.folder))
        self.assertEqual(self.json("backup", "list", self.folder)["cluster_backups"][0]["missing"], [self.in_us, "us-only"])
        refusal = self.cli("backup", "restore", self.folder, "--keyspace", self.name, "--into", self.name, "--replace", code=1)
        self.assertIn("--replace --swap", refusal)
        output = self.cli("backup", "restore", self.folder, "--all", "--replace", "--swap", code=4)
        for text in (f"--backup {earlier} --into us-only", f"home {self.in_us} could not be read", "lost: its outbox messages",
                     "region us has no live node"):
            self.assertIn(text, output)
        self.eu = self.connect("eu")
        self.assertEqual((dict(self.eu.scan()), self.messages("eu")), (ROWS, [b"eu"]))
        self.eu.add("seats", -80, min=0)
        self.cli("keyspace", "alter", self.name, "--homes", "eu,ap")
