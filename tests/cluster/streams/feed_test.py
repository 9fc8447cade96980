#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""`lightcone feed send` to a web server, a file and a mock of Kafka, all of this test's own."""
import base64
import collections
import fcntl
import hmac
import http.server
import itertools
import json
import os
import shutil
import signal
import subprocess
import threading
import time
import types
import unittest

from active_case import ActiveCase
from cluster import LIGHTCONE, shard_space, wait
from kafka_mock import REQUEST_TIMED_OUT, TOPIC_AUTHORIZATION_FAILED, Kafka
from peak_memory import check_peak
from slow_sync import SlowDisk
from stubs import pb
from topic_case import TopicCase, put

SECRET = os.urandom(32)
KEYS = [b"%c%d" % (first, number) for first in b"aiz" for number in range(4)]


class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        size = int(self.headers["content-length"])
        body = self.rfile.read(size)
        if len(body) < size:
            return
        content = f"{self.headers['webhook-id']}.{self.headers['webhook-timestamp']}.".encode() + body
        is_signed = self.headers["webhook-signature"] == "v1," + base64.b64encode(hmac.digest(SECRET, content, "sha256")).decode()
        self.server.headers = self.headers
        status = self.server.respond(body) if is_signed and self.headers["content-type"] == "application/json" else 401
        if status == 204 and self.headers["webhook-id"] not in self.server.ids:
            self.server.ids.add(self.headers["webhook-id"])
            self.server.events += json.loads(body)
        self.send_response(status)
        if status == 429:
            self.send_header("retry-after", "3600")
        self.end_headers()

    def log_message(self, *_):
        pass


def resolved(events):
    return max((int(it["timestamp"]) for it in list(events) if it["kind"] == "resolved"), default=0)


def changes(events):
    return [(it["kind"], it["key"], it.get("value")) for it in events if it["kind"] != "resolved"]


def histories(events):
    """Returns the values of each key, as a receiver that drops duplicates sees them. Checks the resolved timestamps."""
    newest, values, floor = {}, collections.defaultdict(list), 0
    for it in events:
        timestamp = int(it["timestamp"])
        if it["kind"] == "resolved":
            assert timestamp >= floor, it
            floor = timestamp
            continue
        assert timestamp > floor, it
        if timestamp > newest.get(it["key"], 0):
            newest[it["key"]] = timestamp
            values[it["key"].encode()].append(it.get("value"))
    return values


def lines(path):
    return [json.loads(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []


class FeedTest(TopicCase):
    def setUp(self):
        super().setUp()
        self.server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver))
        self.events = self.server.events = []
        self.server.ids, self.server.respond = set(), lambda body: 204
        threading.Thread(target=self.server.serve_forever, args=(0.05,)).start()
        self.addCleanup(self.server.shutdown)
        (self.folder / "secret").write_bytes(base64.b64encode(SECRET))
        self.sink = ["--webhook", f"http://127.0.0.1:{self.server.server_port}/", "--secret-file", self.folder / "secret"]
        self.start = self.write(b"first")

    def write(self, *keys, value=b"v"):
        return self.commit(*(put(key, value) for key in keys)).timestamp

    def send(self, *words, **variables):
        settings = [f"{name}={value}" for name, value in variables.items()]
        return self.spawn("env", *settings, LIGHTCONE, "--address", self.cluster.addresses, "feed", "send", self.name, "search", *self.sink, *words,
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE)

    def begin(self, *words, **variables):
        return self.send("--after", self.start, *words, **variables)

    def reach(self, timestamp):
        wait(lambda: resolved(self.events) >= timestamp, 120, "the resolved timestamp")

    def ends(self, sender, code, text=""):
        said = sender.communicate(timeout=90)[1]
        self.assertEqual(sender.returncode, code, said)
        self.assertIn(text, said)

    def stop(self, sender):
        sender.terminate()
        self.ends(sender, 0)

    def says(self, sender, text):
        return next(line for line in sender.stderr if text in line)

    def pins(self):
        return json.loads(self.cli("--format", "json", "pin", "list", self.name).stdout)["pins"]

    def outlive_retention(self, timestamp):
        """Waits until another keyspace with the same retention has discarded the history after the timestamp."""
        witness = "witness-" + self.name[:50]
        self.cluster.create(witness, shards=1)
        for name in (self.name, witness):
            self.cli("keyspace", "alter", name, "--retention", "10s")
        later = self.node().data_service.Commit(pb.CommitRequest(keyspace=witness, mutations=[put(b"a")]), timeout=30).timestamp
        shard = self.cluster.shards(witness, self.node())[0].id
        wait(lambda: int(shard_space(shard, self.node().rpc)["gc"] or 0) >= max(later, timestamp), 60, "garbage collection")

    def test_rows_then_changes_in_the_json_of_watch(self):
        self.start = self.write(b"i1", b"i2", b"z")
        sender = self.begin("--scan", "--old", "--prefix", "i")
        self.commit(put(b"i1", b"\xff"), put(b"a"), pb.Mutation(delete=pb.Delete(key=b"i2")))
        self.client().put("i3", "brief", ttl=0.3)
        wait(lambda: any(it.get("expired") for it in list(self.events)), 60, "the expiry")
        self.reach(self.write(b"a"))
        self.stop(sender)
        watched = self.cli("--format", "json", "watch", self.name, "--scan", "--old", "--prefix", "i", "--after", self.start, "--until", "now")
        expected = [it for it in map(json.loads, watched.stdout.splitlines()) if it["kind"] != "resolved"]
        self.assertCountEqual([it for it in self.events if it["kind"] != "resolved"], expected)
        self.assertEqual([it["kind"] for it in self.events[:3]], ["row", "row", "resolved"])
        self.assertEqual(len(expected), 6)
        pin, = self.pins()
        self.assertEqual(pin["owner"], "backup follow by feed search")
        self.assertGreaterEqual(int(pin["at"]), resolved(self.events))

    def test_an_interrupted_scan_resumes_where_it_stopped(self):
        self.start = self.write(*(b"%04d" % number for number in range(2500)))
        self.server.respond = lambda body: 400 if b'"2400"' in body else 204
        sender = self.begin("--scan")
        self.says(sender, "refuses the event of key 2400")
        self.stop(sender)
        self.server.respond = lambda body: 204
        self.send()
        self.reach(self.start)
        counts = collections.Counter(key for _, key, _ in changes(self.events))
        self.assertEqual((len(counts), counts["2000"]), (2501, 1))

    def test_a_refusal_stalls_the_feed_and_a_size_limit_does_not(self):
        self.server.respond = lambda body: 413 if len(body) > 2000 else 400 if b"poison" in body else 204
        self.write(*(b"%d" % number for number in range(100)))
        refused = self.write(b"poison")
        last = self.write(b"z")
        sender = self.begin("--quiet")
        self.assertIn("HTTP 400", self.says(sender, "refuses the event of key poison"))
        self.stop(sender)
        self.assertEqual(len(changes(self.events)), 100)
        self.assertLess(int(self.pins()[0]["at"]), refused)
        self.server.respond = lambda body: 204
        self.send()
        self.reach(last)
        self.assertEqual(len(histories(self.events)), 102)

    def test_an_operator_skips_only_the_refused_events(self):
        self.server.respond = lambda body: 400 if b"poison" in body else 500 if b"crash" in body else 204
        self.write(b"a", value=b"poison")
        self.write(b"a", value=b"crash")
        last = self.write(b"a", b"z")
        ids = []
        for cause in ("HTTP 400", "HTTP 500"):
            sender = self.begin(*(["--skip", *ids] if ids else []))
            said = self.says(sender, "drop it with --skip")
            self.assertIn(cause, said)
            ids.append(said.split()[-1])
            self.stop(sender)
        sender = self.send("--skip", ",".join(ids), "--quiet")
        self.assertIn("of key 'a'", self.says(sender, f"skipped event {ids[1]}"))
        self.reach(last)
        self.assertEqual(histories(self.events), {b"a": ["v"], b"z": ["v"]})

    def test_requests_shrink_to_what_a_slow_webhook_finishes(self):
        stuck = threading.Event()
        self.addCleanup(stuck.set)
        self.server.respond = lambda body: 204 if len(json.loads(body)) <= 60 else stuck.wait() and 500
        last = self.write(*(b"%d" % number for number in range(100)))
        self.begin("--timeout", "2s")
        self.reach(last)
        self.assertEqual(len(histories(self.events)), 100)

    def test_requests_grow_again_for_a_webhook_that_is_always_slow(self):
        refused, accepted = [], []

        def respond(body):
            if b'"put"' not in body:
                return 204
            if 1 not in refused:
                refused.append(len(json.loads(body)))
                return 400
            time.sleep(1.1)
            accepted.append(len(json.loads(body)))
            return 204
        self.server.respond = respond
        self.write(*(b"%d" % number for number in range(100)))
        self.begin("--timeout", "2s")
        wait(lambda: len(accepted) >= 5, 60, "five requests")
        self.assertGreater(max(accepted), 2)

    def test_the_request_size_outlasts_a_batch(self):
        statuses = []
        self.server.respond = lambda body: statuses.append(413 if len(body) > 100000 else 204) or statuses[-1]
        for part in range(10):
            self.start = self.write(*(b"%d-%d" % (part, number) for number in range(500)), value=b"x" * 500)
        self.begin("--scan")
        self.reach(self.start)
        self.assertEqual(len(histories(self.events)), 5001)
        self.assertLessEqual(statuses.count(413), 7)  # three to find the limit; starting over for each batch would take 17

    def test_retry_after_pauses_the_requests_but_not_the_pin(self):
        requests = []
        self.server.respond = lambda body: requests.append(body) or 429
        (self.folder / "headers").write_text("# the gateway's key\nAuthorization: Bearer hidden\n")
        sender = self.begin("--header-file", self.folder / "headers", LIGHTCONE_JOB_FD=1)
        saves = (line for line in sender.stdout if line.startswith("position"))
        self.assertEqual(len(list(itertools.islice(saves, 3))), 3)
        self.stop(sender)
        self.assertEqual((len(requests), self.server.headers["authorization"]), (1, "Bearer hidden"))

    def test_an_interrupted_scan_starts_over_at_its_snapshot(self):
        for part in range(3):
            self.start = self.write(*(b"k%d-%d" % (part, number) for number in range(700)))
        self.server.respond = lambda body: 503 if self.events else 204
        sender = self.begin("--scan")
        self.says(sender, "HTTP 503")
        sender.kill()
        self.assertEqual(resolved(self.events), 0)
        last = self.write(b"k2-699", value=b"new")
        self.server.respond = lambda body: 204
        sender = self.send()
        self.reach(last)
        self.stop(sender)
        values = histories(self.events)
        self.assertEqual((len(values), values[b"k2-699"]), (2101, ["v", "new"]))
        self.events.clear()
        self.begin("--scan")
        self.reach(self.write(b"z"))
        self.assertEqual(changes(self.events), [("put", "z", "v")])

    def test_a_stopped_feed_outlasts_the_retention_until_its_pin_is_released(self):
        sender = self.begin()
        self.reach(self.start)
        self.stop(sender)
        last = [self.write(*KEYS, value=b"%d" % number) for number in range(3)][-1]
        self.outlive_retention(last)
        sender = self.begin()
        self.reach(last)
        self.assertEqual(histories(self.events), {key: ["0", "1", "2"] for key in KEYS})
        pin = self.pins()[0]["id"]
        self.assertRegex(self.cli("pin", "list", self.name).stdout, rf"(?m)^{pin} .* 1  feed search$")
        self.assertEqual(self.cli("pin", "release", self.name, pin, "--force").stdout, f"released pin {pin} (feed search)\n")
        self.ends(sender, 1, "position is lost: its pin expired or was released")
        shard = self.cluster.shards(self.name, self.node())[0].id
        wait(lambda: int(shard_space(shard, self.node().rpc)["gc"] or 0) > self.start, 60, "garbage collection")
        self.ends(self.begin(), 1, "position is lost")
        self.ends(self.send(), 1, "has no position")
        self.assertEqual(self.pins(), [])

    def test_a_replaced_keyspace_ends_the_feed(self):
        sender = self.begin()
        self.reach(self.start)
        self.cluster.create("replacement", shards=1)
        self.cli("keyspace", "alter", "replacement", "--name", self.name, "--replace", "--force")
        self.ends(sender, 1, "deleted")
        self.ends(self.begin(), 1, "position is lost")
        self.cli("keyspace", "delete", self.name)
        self.cluster.create(self.name, shards=1)
        self.events.clear()
        self.ends(self.begin(), 1, "position is lost")
        self.assertEqual(self.events, [])

    def test_a_feed_stays_with_its_keyspace_when_names_move(self):
        self.cluster.create("impostor", shards=1)
        self.start = self.write(b"a")
        sender = self.begin()
        self.reach(self.start)
        self.stop(sender)
        self.cli("keyspace", "alter", self.name, "--name", "renamed")
        self.cli("keyspace", "alter", "impostor", "--name", self.name)
        self.ends(self.begin(), 1, "position is lost: the keyspace got its name")
        self.name = "renamed"
        self.begin()
        self.reach(self.write(b"z"))
        self.assertEqual(changes(self.events), [("put", "z", "v")])

    def test_an_in_place_restore_arrives_as_changes(self):
        self.begin()
        self.reach(self.write(b"first", b"z", value=b"wrong"))
        self.cli("backup", "restore", self.name, "--from", "live", "--at", self.start, "--into", self.name, "--replace", timeout=120)
        self.reach(self.write(b"a"))
        self.assertEqual(histories(self.events), {b"first": ["wrong", "v"], b"z": ["wrong", None], b"a": ["v"]})

    def test_a_frozen_sender_yields_to_its_successor(self):
        former = self.begin(LIGHTCONE_FENCE=7)
        self.reach(self.start)
        former.send_signal(signal.SIGSTOP)
        successor = self.begin(LIGHTCONE_FENCE=8, LIGHTCONE_JOB_FD=1)
        last = self.write(b"a")
        self.reach(last)
        former.send_signal(signal.SIGCONT)
        self.ends(former, 1, "another sender has taken over")
        successor.terminate()
        reports = [line.split() for line in successor.communicate(timeout=60)[0].splitlines()]
        pin, = self.pins()
        self.assertEqual([int(it[2]) for it in reports if it[0] == "pin"], [int(pin["id"], 16)])
        self.assertGreaterEqual(max(int(it[1]) for it in reports if it[0] == "position"), last)
        self.assertGreaterEqual(int(pin["at"]), last)
        self.assertEqual([it["fence"] for it in self.events if it["kind"] == "put"][0], "8")
        self.assertEqual(self.events[0]["fence"], "7")

    def test_a_file_loses_only_its_torn_line(self):
        path = self.folder / "changes"
        path.write_text('{"kind":"put","value":"' + "x" * (3 << 20))
        self.sink = ["--file", path]
        last = self.write(b"a", b"z")
        self.begin("z")
        wait(lambda: resolved(lines(path)) >= last, 60, "the resolved timestamp")
        self.assertEqual(changes(lines(path)), [("put", "z", "v")])

    def test_a_frozen_sender_leaves_the_file_to_its_successor(self):
        path, disk = self.folder / "changes", SlowDisk()
        self.sink = ["--file", path]
        former = self.begin(LIGHTCONE_FENCE=1, **disk.preload({}))
        last = self.write(b"a")
        wait(lambda: resolved(lines(path)) >= last, 60, "the resolved timestamp")
        disk.set(600000, 0)
        size = path.stat().st_size
        wait(lambda: path.stat().st_size > size, 60, "a line that waits for its sync")
        former.send_signal(signal.SIGSTOP)
        fcntl.flock(self.enterContext(open(path)), fcntl.LOCK_SH)  # as a sender that froze before its sync
        last = self.write(b"z")
        self.send(LIGHTCONE_FENCE=2)
        wait(lambda: resolved(lines(path)) >= last, 60, "the successor")
        self.assertEqual(histories(lines(path)), {b"a": ["v"], b"z": ["v"]})

    def test_a_reader_that_locks_the_file_misses_nothing(self):
        path = self.folder / "changes"
        self.sink = ["--file", path]
        last = self.write(b"a")
        with open(path, "a+") as reader:
            fcntl.flock(reader, fcntl.LOCK_EX)
            self.says(self.begin(), "locked")
            fcntl.flock(reader, fcntl.LOCK_UN)
            wait(lambda: resolved(lines(path)) >= last, 60, "the resolved timestamp")
            self.assertIn('"key":"a"', reader.read())

    def test_wrong_options_are_named(self):
        self.ends(self.send(), 1, "pass `--after now`")
        self.ends(self.begin("--skip", "0123456789abcdef,z"), 2, "event IDs")
        self.ends(self.send("--after", 0), 2, "cannot start at 0")
        self.ends(self.send("--file", self.folder / "changes"), 2, "exactly one of")
        self.assertIn("without spaces", self.cli("feed", "send", self.name, "a b", *self.sink, "--after", "now", check=False).stderr)
        self.assertEqual(self.pins(), [])

    def use_kafka(self, settings):
        kafka = Kafka()
        self.addCleanup(kafka.close)
        # The mock checks no sequence numbers, so it needs one request at a time.
        (self.folder / "settings").write_text("max.in.flight=1\n" + settings)
        self.sink = ["--kafka", kafka.target, "--kafka-config", self.folder / "settings"]
        return kafka

    def read_kafka(self, kafka, timestamp):
        """Waits until every partition has resolved the timestamp, and returns the history of each key."""
        wait(lambda: kafka.read() and all(resolved(map(json.loads, it)) >= timestamp for it in kafka.partitions), 120, "all partitions")
        self.assertTrue(all(key.decode() == json.loads(value).get("key", "") for key, _, value in kafka.received))
        return {key: values for it in kafka.partitions for key, values in histories(map(json.loads, it)).items()}

    def test_a_value_that_is_too_large_for_kafka_holds_back_its_key(self):
        kafka = self.use_kafka("message.max.bytes=9000")
        self.write(b"big", value=b"x" * 10000)
        last = self.write(b"big", *KEYS)
        sender = self.begin()
        self.assertIn("raise message.max.bytes", self.says(sender, "the event of key big"))
        self.stop(sender)
        self.assertNotIn(b"big", [key for key, _, _ in kafka.read()])
        (self.folder / "settings").write_text("")
        self.send()
        self.assertEqual(self.read_kafka(kafka, last), {b"big": ["x" * 10000, "v"], **{key: ["v"] for key in KEYS}})

    def test_a_compacted_topic_forgets_deleted_keys(self):
        kafka = self.use_kafka("")
        self.write(b"a", b"i", b"z")
        self.commit(*(pb.Mutation(delete=pb.Delete(key=key)) for key in (b"a", b"z")))
        last = self.write(b"z", value=b"again")
        self.begin("--old")
        self.assertEqual(self.read_kafka(kafka, last), {b"a": ["v", None], b"i": ["v"], b"z": ["v", None, "again"]})
        self.assertEqual({key: json.loads(it)["value"] for key, it in kafka.compacted.items() if key}, {b"i": "v", b"z": "again"})

    def write_often(self, key, count):
        return [self.write(key, value=b"%d" % number) for number in range(count)][-1], [*map(str, range(count))]

    def test_a_hot_key_needs_no_round_trip_per_change(self):
        kafka = self.use_kafka("")
        last, values = self.write_often(b"hot", 500)
        kafka.delay(300)  # 500 round trips would outlast the wait
        self.begin()
        self.assertEqual(self.read_kafka(kafka, last), {b"hot": values})

    def test_a_hot_key_has_no_gap_after_a_rejection_or_a_timeout(self):
        kafka = self.use_kafka("message.max.bytes=9000\nmessage.timeout.ms=1000")
        sender = self.begin()
        self.read_kafka(kafka, self.start)
        sender.send_signal(signal.SIGSTOP)
        last, values = self.write_often(b"hot", 20)
        for error in (10, *[19] * 30):  # a batch that is too large, and then too few replicas
            kafka.fail_next(error)
        sender.send_signal(signal.SIGCONT)
        self.assertEqual(self.read_kafka(kafka, last), {b"hot": values})
        last, others = self.write_often(b"warm", 5)
        self.read_kafka(kafka, last)
        for _ in range(15):
            kafka.fail_next(19)
        last, more = self.write_often(b"warm", 20)
        self.says(sender, "cannot deliver")
        self.assertEqual(self.read_kafka(kafka, last)[b"warm"], others + more)
        self.write(b"big")
        self.write(b"big", value=b"x" * 10000)
        last = self.write(b"big", value=b"small")
        event = self.says(sender, "the event of key big").split()[-1]
        self.stop(sender)
        self.assertFalse(any(b"small" in value for _, _, value in kafka.read()))
        self.send("--skip", event)
        wait(lambda: kafka.read() and b"small" in kafka.compacted[b"big"], 60, "the change after the skipped one")

    def test_a_former_sender_overwrites_no_newer_record(self):
        kafka = self.use_kafka("")
        self.write_often(b"price", 30)
        for _ in range(3):  # two for the first resolved events
            kafka.delay_next(1500)
        former = self.begin(LIGHTCONE_FENCE=1)
        wait(lambda: kafka.read() and b"price" in kafka.compacted, 60, "the first record")
        former.send_signal(signal.SIGSTOP)
        self.write(b"price", value=b"newest")
        self.send(LIGHTCONE_FENCE=2)
        wait(lambda: kafka.read() and b"newest" in kafka.compacted[b"price"], 60, "the successor")
        former.send_signal(signal.SIGCONT)
        self.ends(former, 1, "another sender has taken over")
        last = self.write(b"z")
        wait(lambda: kafka.read() and all(resolved(map(json.loads, it)) >= last for it in kafka.partitions), 60, "all partitions")
        self.assertIn(b"newest", kafka.compacted[b"price"])

    def write_through_faults(self, strike=lambda turn: None):
        """Returns the last timestamp, and the expected history of each key."""
        sender, db, count = self.begin(), self.client(), 0

        def write_all(txn):
            for key in KEYS:
                txn.put(key, str(count))
        for turn in range(4):
            self.says(sender, "press Ctrl-C")
            victim = self.cluster.nodes[turn % 3]
            for step in range(20):
                db.transact(write_all)
                count += 1
                if step == 5:
                    strike(turn)
                    shards = self.cluster.shards(self.name, self.node())
                    self.cli("shard", *(("merge", shards[0].id) if turn % 2 else ("split", shards[0].id, "a2")), timeout=120)
                if step == 10:
                    victim.kill()
            sender.kill()
            victim.start()
            self.cluster.wait_until_whole()
            sender = self.send()
        return self.write(*KEYS), {key: [*map(str, range(count)), "v"] for key in KEYS}

    def test_a_webhook_gets_every_change_through_kills_splits_and_merges(self):
        last, expected = self.write_through_faults()
        self.reach(last)
        self.assertEqual(histories(self.events), expected)

    def test_kafka_gets_every_change_through_kills_splits_and_merges(self):
        kafka = self.use_kafka("")

        def strike(turn):
            kafka.bounce(turn % 3 + 1)
            kafka.fail_next((19, 7, 45)[turn % 3])  # too few replicas, a timeout, and a sequence number that ends the producer
        last, expected = self.write_through_faults(strike)
        self.assertEqual(self.read_kafka(kafka, last), expected)

    def restart_nodes(self, change_files):
        for node in self.cluster.nodes:
            node.kill()
        for node in self.cluster.nodes:
            change_files(node.data, f"{node.data}.copy")
            node.start()
        self.cluster.wait_until_whole(120)

    def test_a_reset_of_all_nodes_ends_the_feed_for_good(self):
        sender = self.begin()
        self.reach(self.start)
        self.restart_nodes(shutil.copytree)
        self.reach(self.client().put("a", "undone"))
        self.restart_nodes(lambda data, copy: (shutil.rmtree(data), shutil.move(copy, data)))
        self.ends(sender, 1, "position is lost: all nodes were reset")
        self.ends(self.begin(), 1, "position is lost: all nodes were reset")

    def test_a_file_and_a_topic_reveal_a_reset_that_the_feed_slept_through(self):
        kafka, path = self.use_kafka(""), self.folder / "changes"
        sinks = {"topic": self.sink, "file": ["--file", path], "unaffected": ["--file", path], "younger": ["--file", path]}

        def send(name):
            return self.command("feed", "send", self.name, name, *sinks[name], "--after", self.start, "--prefix", name,
                                stdout=subprocess.PIPE, stderr=subprocess.PIPE)

        def deliver(name, value):
            self.write(*(b"%s%d" % (name.encode(), number) for number in range(200)), value=value.encode())
            sender = send(name)
            wait(lambda: sum(it.get("value") == value and it["key"].startswith(name)
                             for it in lines(path) + [json.loads(it[2]) for it in kafka.read()]) >= 200, 60, "the changes")
            self.stop(sender)
        for name in "topic", "file", "unaffected":
            deliver(name, "kept")
        self.restart_nodes(shutil.copytree)
        for name in "topic", "file", "younger":
            deliver(name, "undone")
        self.restart_nodes(lambda data, copy: (shutil.rmtree(data), shutil.move(copy, data)))
        deliver("unaffected", "new")
        kafka.fail_fetches(REQUEST_TIMED_OUT, 1)
        for name in "topic", "file", "younger":
            self.ends(send(name), 1, "position is lost: all nodes were reset")
        path.unlink()
        self.ends(send("file"), 1, "position is lost: all nodes were reset")

    # Regression: it only warned, and so continued after a reset.
    def test_a_sender_that_cannot_read_its_topic_needs_consent_once_a_reset_is_possible(self):
        kafka = self.use_kafka("")

        def delivers(sender):
            last = self.write(b"later")
            wait(lambda: any(int(it["at"]) >= last for it in self.pins()), 60, "the delivery")
            self.stop(sender)
        sender = self.begin()
        self.read_kafka(kafka, self.start)
        self.stop(sender)
        kafka.fail_fetches(TOPIC_AUTHORIZATION_FAILED, 100)
        sender = self.send()
        self.assertIn("write_only=true", self.says(sender, "authoriz"))
        delivers(sender)
        self.restart_nodes(lambda data, copy: None)
        self.ends(self.send(), 1, "authoriz")
        kafka.withdraw_list_offsets()
        self.ends(self.send(), 1, "write_only=true")
        for value, cause in ("false", "supported"), ("yes", "true or false"):
            (self.folder / "settings").write_text(f"write_only={value}\n")
            self.ends(self.send(), 1, cause)
        (self.folder / "settings").write_text("max.in.flight=1\nwrite_only=true\n")
        delivers(self.send())

    def test_a_successors_events_are_no_sign_of_a_reset(self):
        kafka = self.use_kafka("")
        kafka.delay(300)
        former = self.begin()
        self.says(former, "Ctrl-C")
        former.send_signal(signal.SIGSTOP)
        kafka.delay(0)
        successor = self.send(LIGHTCONE_FENCE=1)
        self.read_kafka(kafka, self.write(b"a"))
        self.stop(successor)
        former.send_signal(signal.SIGCONT)
        self.ends(former, 1, "another sender has taken over")
        self.send()
        self.read_kafka(kafka, self.write(b"b"))

    def test_a_sender_keeps_its_lease_during_a_slow_request(self):
        arrived, released = threading.Event(), threading.Event()
        self.addCleanup(released.set)
        self.server.respond = lambda body: (arrived.set(), released.wait(90), 204)[-1]
        first = self.begin("--timeout", "90s")
        self.assertTrue(arrived.wait(60))
        self.ends(self.begin(), 1, "another sender is running")
        released.set()
        self.reach(self.write(b"later"))
        self.stop(first)

    def test_one_huge_commit_needs_little_memory(self):
        value, count = b"x" * (512 << 10), 600
        for number in range(count):
            self.start = self.write(b"k%d" % number, value=value)
        last = self.commit(pb.Mutation(delete_range=pb.DeleteRange(start=b"k", end=b"l"))).timestamp
        self.sink = ["--file", self.folder / "changes"]
        sender = self.begin("--old")
        wait(lambda: any(int(pin["at"]) >= last for pin in self.pins()), 240, "the commit")
        check_peak(self, types.SimpleNamespace(process=sender), 256)
        with open(self.folder / "changes") as file:
            self.assertEqual(len({it["key"] for it in map(json.loads, file) if it.get("old_value") == value.decode()}), count)


class HomeFeedTest(ActiveCase):
    def test_a_feed_follows_one_home_and_has_the_writes_of_all(self):
        path = self.nodes["eu"].config.with_name("changes")
        self.assertIn("full name", self.cli("feed", "send", self.name, "search", "--file", path, "--after", "now", code=1))
        sender = self.enterContext(subprocess.Popen(
            [LIGHTCONE, "--address", self.nodes["eu"].rpc, "feed", "send", self.in_eu, "search", "--file", path, "--after", "now", "--scan"]))
        self.addCleanup(sender.kill)
        wait(lambda: lines(path), 60, "the end of the scan")
        self.us.put("a", "remote")
        self.eu.put("z", "local")
        wait(lambda: len(changes(lines(path))) == 2, 60, "both writes")
        self.assertEqual(histories(lines(path)), {b"a": ["remote"], b"z": ["local"]})
        self.assertEqual(lines(path)[0]["home"], self.in_eu)


if __name__ == "__main__":
    unittest.main()
