# SPDX-License-Identifier: Apache-2.0
"""Each message of each call is in turn lost, delayed, refused, or met by a frozen node. Writes apply once, and streams neither skip nor repeat."""
import collections
import concurrent.futures
import contextlib
import os
import queue
import threading
import time

import grpc

from case import BATCHED, LONG, MIB, SHORT, add, emit, for_clients, put
from cluster import free_ports, wait
from collection_calls import CLIENTS, Collection
from relay import Message, Relay
from stubs import pb

IGNORED = ("Check", "MapGet")  # The client need not wait for these.


def refusal(status, action, **more):
    return lambda message: message.refuse(status, action, **more)


def delay(message):
    time.sleep(3.5)  # longer than a first attempt may take
    message.forward()


def harms_of(message):
    harms = {"lost": Message.lose, "late": delay, "frozen": lambda it: it.call.relay.freeze(it)}
    if message.method == "Hello":
        return harms
    if message.is_request:
        harms.update(unavailable=refusal("UNAVAILABLE", "NEXT_NODE"), overloaded=refusal("OVERLOADED", "SAME_NODE", retry_after_ms=5),
                     unheard_of=refusal("A_FUTURE_STATUS", "NEXT_NODE"))
        if message.commits():
            harms.update(conflict=refusal("ABORTED_RETRY", "RUN_AGAIN"), full=refusal("NO_SPACE", "NEXT_NODE"))
    elif message.method in ("Scan", "Watch", "Subscribe", "Observe"):
        harms.update(drained=refusal("UNAVAILABLE", "NEXT_NODE"), stalled=refusal("DEADLINE_EXCEEDED", "NEXT_NODE"))
    elif message.method in ("Commit", "DocWrite", "Batch", "Acquire") or message.method == "Transact" and message.body.HasField("committed"):
        harms.update(unknown=refusal("UNKNOWN_OUTCOME", "RESOLVE"))
    return harms


def is_heartbeat(message):
    if message.method == "Subscribe":
        return not (message.body.topic or message.body.answers if message.is_request else message.body.effects)
    return message.method == "Watch" and not message.is_request and not message.body.changes


class Plan:
    """A rule that numbers the messages, and harms one."""

    def __init__(self, place=None, harm=None):
        self.seen, self.has_harmed, self.before_harm = {}, False, lambda: None
        self._place, self._harm, self._counts, self._mutex = place, harm, collections.Counter(), threading.Lock()

    def __call__(self, message):
        if message.method in IGNORED or is_heartbeat(message):
            return message.forward()
        with self._mutex:
            kind = message.method, "request" if message.is_request else "response"
            self._counts[kind] += 1
            self.seen[place := (*kind, self._counts[kind])] = message
            self.has_harmed |= place == self._place
        if place != self._place:
            return message.forward()
        self.before_harm()
        return self._harm(message)


class Sweeps:
    """A scenario gets a driver and a suffix for its keys. It returns a check of the stored result, which runs after any late commit."""

    def play(self, scenario, db, plan, second_rule=Message.forward):
        with contextlib.closing(Relay(self.stored.node.rpc, plan)) as first, contextlib.closing(Relay(self.stored.node.rpc, second_rule)) as second:
            second.thawed.clear()  # as in `standby`
            plan.before_harm = second.thawed.set
            db("connect", url=self.url(first, second), timeout_ms=120000)
            check = scenario(db, os.urandom(4).hex().encode())
            first.deliver_late()
            db("disconnect")
            check()

    def sweep(self, scenario, drivers=6, methods=None):
        def play(place, name, harm):
            db, plan = idle.get(), Plan(place, harm)
            try:
                self.play(scenario, db, plan)
            except AssertionError as error:
                db = self.start()
                failures.append(f"{place} {name}: {error}")
            finally:
                idle.put(db)
            return plan.has_harmed
        idle, failures, healthy = queue.SimpleQueue(), [], Plan()
        for _ in range(drivers):
            idle.put(db := self.start())
        self.play(scenario, db, healthy)
        plays = [(place, *harm) for place, message in healthy.seen.items() for harm in harms_of(message).items()
                 if (place[0] in methods if methods else place[0] != "Hello")]
        with concurrent.futures.ThreadPoolExecutor(drivers) as pool:
            harmed = sum(pool.map(play, *zip(*plays)))
        self.assertEqual(failures, [])
        self.assertGreater(harmed, len(plays) / 2)  # Streams do not always divide their data alike.

    def increment(self, db, suffix):
        self.assertEqual(db.increment(b"a" + suffix), 1)
        return lambda: self.assertEqual(self.stored.get(b"a" + suffix), b"1")

    def test_an_increment(self):
        self.sweep(self.increment)

    def test_a_commit_across_shards_and_a_read(self):
        def scenario(db, suffix):
            keys = [b"x" + suffix, b"a" + suffix]
            timestamp = db.commit(*map(add, keys))
            self.assertEqual(db("get", key=keys[0])["row"]["version"], timestamp)
            return lambda: self.assertEqual([self.stored.get(key) for key in keys], [b"1", b"1"])
        self.sweep(scenario)

    def test_a_transaction(self):
        def scenario(db, suffix):
            def body(ask):
                self.assertIsNone(ask("get", key=b"x" + suffix)["row"])
                ask("write", mutations=[emit(b"i" + suffix), put(b"x" + suffix), add(b"a" + suffix)])
            db.transact(body)
            return lambda: self.assertEqual((self.stored.get(b"a" + suffix), self.stored.messages().count((b"i" + suffix, b""))), (b"1", 1))
        self.sweep(scenario)

    def test_a_scan(self):
        def scenario(db, suffix):
            self.assertEqual([db.scan(limit=5), db.scan(reverse=True, limit=3)], [rows[:5], rows[:2:-1]])
            return lambda: None
        rows = [(bytes([letter]), b"v") for letter in b"abijxy"]
        self.stored.write(dict(rows))
        self.sweep(scenario)

    def test_the_sweep_notices_a_retry_under_a_new_id(self):
        def change_id(message):
            for commit in message.commits():
                commit.txn_id = os.urandom(16)
            message.forward()
        self.play(self.increment, db := self.start(), healthy := Plan())
        *_, request = (place for place, message in healthy.seen.items() if message.commits())
        with self.assertRaisesRegex(AssertionError, "b'2' != b'1'"):
            self.play(self.increment, db, Plan(request, Message.lose), change_id)


def on_commits(harm):
    return lambda message: (harm if message.commits() else Message.forward)(message)


def is_outcome(message):
    if message.is_request:
        return False
    if message.method == "Batch" and any(reply.HasField("commit") for reply in message.body.replies):
        return True
    return message.method == "Commit" or any(step.HasField("committed") for step in message.steps())


class Outcomes:
    """Faults that last."""

    def test_a_commit_that_is_reported_as_failed_cannot_apply_late(self):
        def lose(message):
            settles = any(getattr(commit, "settle", False) for commit in message.commits()) and not self.program
            (message.forward if settles else message.lose)()
        db = self.connect(relay := self.relay(on_commits(lose)), timeout_ms=SHORT)
        failure = self.fails("UNAVAILABLE DEADLINE_EXCEEDED UNKNOWN_OUTCOME", db.commit, add(b"x"), add(b"a"))
        if failure.status == "UNKNOWN_OUTCOME":
            self.assertIsNone(self.connect()("settle", txn_id=failure.txn_id, key=failure.key or b"x")["timestamp"])
        relay.deliver_late()
        self.assertEqual(self.stored.rows(), {})

    def test_an_unknown_outcome_can_be_settled_later(self):
        def cut_off(message):
            if is_outcome(message):
                relay.rule = Message.lose
            (message.lose if is_outcome(message) else message.forward)()
        for count, call in enumerate((lambda: db.commit(add(b"x")), lambda: db.transact(lambda ask: ask("write", mutations=[add(b"x")]))), 1):
            db = self.connect(relay := self.relay(cut_off), timeout_ms=SHORT)
            failure = self.fails("UNKNOWN_OUTCOME", call)
            timestamp = (other := self.connect())("settle", txn_id=failure.txn_id, key=failure.key or b"x")["timestamp"]
            self.assertEqual(other("get", key=b"x")["row"], {"value": b"%d" % count, "version": timestamp, "expires_at": 0})


class Calls(Sweeps, Outcomes):
    """These can share a Batch stream."""

    def test_the_action_tells_that_a_commit_may_have_been_applied(self):
        def cancel_and_refuse(message):
            if is_outcome(message):
                relay.rule = refusal("UNAVAILABLE", "NEXT_NODE")
            (refusal("CANCELLED", "RESOLVE") if is_outcome(message) else Message.forward)(message)
        for count, call in enumerate((lambda: db.commit(add(b"x")), lambda: db.transact(lambda ask: ask("write", mutations=[add(b"x")]))), 1):
            db = self.connect(relay := self.relay(cancel_and_refuse), timeout_ms=SHORT)
            self.fails("UNKNOWN_OUTCOME", call)
            self.assertEqual(self.stored.get(b"x"), b"%d" % count)

    def test_a_commit_that_times_out_keeps_the_nodes_explanation(self):
        def time_out(message):
            settles = any(commit.settle for commit in message.commits())
            (Message.forward if settles else refusal("UNKNOWN_OUTCOME", "RESOLVE", retry_after_ms=LONG))(message)
        db = self.connect(self.relay(on_commits(time_out)))
        self.assertIn("refused by the relay", self.fails("DEADLINE_EXCEEDED UNKNOWN_OUTCOME", db.commit, add(b"x")).message)

    def test_the_callers_own_id_is_not_spent(self):
        db, txn_id = self.connect(self.relay(on_commits(Message.lose)), timeout_ms=SHORT), os.urandom(16)
        self.assertEqual(self.fails("UNKNOWN_OUTCOME", db.commit, add(b"x"), txn_id=txn_id).txn_id, txn_id)
        self.connect().commit(add(b"x"), txn_id=txn_id)
        self.assertEqual(self.stored.rows(), {b"x": b"1"})

    def test_a_commit_that_reached_no_node_leaves_no_doubt(self):
        addresses = [f"127.0.0.1:{port}" for port in free_ports(2)]
        db = self.connect(*addresses, timeout_ms=SHORT)
        for call in (lambda: db.commit(add(b"x")), lambda: db.transact(lambda ask: ask("write", mutations=[add(b"x")]))):
            self.assertRegex(self.fails("UNAVAILABLE", call).message, "|".join(addresses))

    def test_a_final_refusal_is_not_retried(self):
        def deny(message):
            standby.open()
            message.refuse("PERMISSION_DENIED", "GIVE_UP")
        db = self.connect(relay := self.relay(on_commits(deny)), standby := self.standby())
        self.fails("PERMISSION_DENIED", db.commit, add(b"x"))
        self.fails("PERMISSION_DENIED", db.transact, lambda ask: ask("write", mutations=[add(b"x")]))
        self.assertEqual((sum(len(message.commits()) for message in relay.messages), self.stored.rows()), (2, {}))

    def test_an_overloaded_node_is_asked_again_after_its_time(self):
        def push_back(message):
            standby.open()
            times.append(time.monotonic())
            (refusal("OVERLOADED", "SAME_NODE", retry_after_ms=400) if len(times) == 1 else Message.forward)(message)
        times, standby = [], self.standby()
        self.connect(self.relay(on_commits(push_back)), standby).commit(add(b"x"))
        self.assertGreater(times[1] - times[0], 0.39)

    def test_a_retry_keeps_its_id_and_the_next_transaction_follows_the_commit(self):
        def body(ask):
            if ask("get", key=b"a")["row"] is None:
                self.stored.write({b"a": b"theirs"})
            ask("write", mutations=[put(b"x")])
        db = self.connect(relay := self.relay())
        self.assertEqual([db.transact(body)[1] for _ in range(2)], [2, 1])
        first, retry, following = (step.begin for it in relay.messages if it.is_request for step in it.steps() if step.HasField("begin"))
        responses = [step for it in relay.messages if not it.is_request for step in it.steps()]
        token, = (response.error.retry for response in responses if response.HasField("error"))
        self.assertEqual((retry.txn_id, retry.retry, following.retry, following.begin), (first.txn_id, token, b"", 0))
        self.assertGreaterEqual(following.hlc, min(response.committed.timestamp for response in responses if response.HasField("committed")))

    def test_a_scan_resumes_at_its_snapshot(self):
        def change_and_lose(message):
            self.stored.write({b"x": b"newer", b"j": None})
            message.lose()
        rows = [(bytes([letter]), b"v") for letter in b"abijxy"]
        self.stored.write(dict(rows))
        self.assertEqual(self.connect(self.relay(plan := Plan(("Scan", "response", 2), change_and_lose))).scan(), rows)
        self.assertTrue(plan.has_harmed)


class Faults(Calls):
    def test_a_greeting(self):
        self.sweep(self.increment, methods=["Hello"])

    def test_a_watch(self):
        def scenario(db, suffix):
            db("watch", name="watch", prefix=suffix)
            for value in (b"1", b"2", b"3"):
                timestamp = self.stored.write({suffix: value})
                self.assertEqual(db.next("watch"), {"key": suffix, "value": value, "timestamp": timestamp})
            db("close", on="watch")
            return lambda: None
        self.sweep(scenario)

    def test_a_lock(self):
        def scenario(db, suffix):
            token = db("lock", name="lock", key=suffix, text="mine", ttl_ms=LONG, wait_ms=0)["token"]
            self.assertEqual([bool(db.get(suffix, at=at)) for at in (token - 1, token)], [False, True])
            db("close", on="lock")
            return lambda: self.assertIsNone(self.stored.get(suffix))
        self.sweep(scenario, methods=["Acquire", "Commit", "Batch"])

    def test_a_consumer(self):
        def scenario(db, suffix):
            topic = f"t{suffix.decode()}"
            self.stored.node.admin.TopicCreate(pb.TopicCreateRequest(keyspace=self.stored.name, name=topic), timeout=120)
            self.stored.node.admin.TopicAlter(pb.TopicAlterRequest(keyspace=self.stored.name, name=topic, visibility_ms=4000), timeout=120)
            self.stored.emit(b"k", b"k", topic=topic)
            db("consume", name="jobs", topic=topic, room=1)
            for payload in (b"0", b"1"):
                self.assertEqual(db.next("jobs")["payload"], payload)
                db("answer", on="jobs", how="done")
            db("close", on="jobs")
            return lambda: self.assertEqual(self.stored.messages(topic), [])
        self.sweep(scenario)

    def test_a_watch_that_breaks_inside_a_commit_shows_it_once(self):
        db, keys = self.connect(self.relay(plan := Plan(("Watch", "response", 2), Message.lose))), [b"a%d" % number for number in range(8)]
        db("watch", name="watch", prefix=b"a")
        self.stored.write({key: bytes(MIB) for key in keys})
        self.stored.write({b"az": b""})
        self.assertEqual(sorted(db.next("watch")["key"] for _ in range(9)), [*keys, b"az"])
        self.assertIn(len(plan.seen["Watch", "response", 1].body.changes), range(1, 8))

    def test_a_lock_is_renewed_until_another_owner_has_the_key(self):
        db = self.connect()
        db("lock", name="lock", key=b"lock", text="", ttl_ms=4000, wait_ms=LONG)
        first = db("get", key=b"lock")["row"]
        wait(lambda: db("get", key=b"lock")["row"]["version"] > first["expires_at"], 120, "renewals beyond the first TTL")
        self.assertEqual(db("held", on="lock"), {"held": True})
        self.stored.write({b"lock": b"f" * 32})
        wait(lambda: not db("held", on="lock")["held"], 120, "the loss")
        db("close", on="lock")
        self.assertEqual(self.stored.get(b"lock"), b"f" * 32)

    def test_a_distant_waiter_gets_a_busy_lock(self):
        def compete(competitor):
            while not stop.is_set():
                competitor("lock", name="lock", key=b"lock", text="competitor", ttl_ms=LONG, wait_ms=LONG)
                turns.append(stop.wait(0.1))
                competitor("close", on="lock")
        stop, turns, pool = threading.Event(), [], self.enterContext(concurrent.futures.ThreadPoolExecutor())
        for _ in range(3):
            self.addCleanup(pool.submit(compete, self.connect(client="JavaScript")).result)
        self.addCleanup(stop.set)
        wait(lambda: len(turns) > 6, 120, "the competitors")
        db = self.connect(self.relay(lambda message: time.sleep(0.2 * message.is_request) or message.forward()))
        token = db("lock", name="lock", key=b"lock", text="far", ttl_ms=LONG, wait_ms=150000)["token"]
        self.assertEqual(db("get", key=b"lock")["row"]["version"], token)
        db("close", on="lock")

    def test_a_lock_is_lost_while_renewals_get_no_answer(self):
        db = self.connect(relay := self.relay())
        db("lock", name="lock", key=b"lock", text="", ttl_ms=2000, wait_ms=LONG)
        relay.rule = lambda message: is_outcome(message) or message.forward()
        wait(lambda: self.stored.get(b"lock") is None, 120, "the expiry")
        self.assertEqual(db("held", on="lock"), {"held": False})

    def test_a_lock_that_expires_before_its_answer_is_not_held(self):
        def outlast(message):
            if not is_taken and (is_outcome(message) or message.method == "Acquire" and not message.is_request):
                is_taken.append(competitor("lock", name="lock", key=b"lock", text="competitor", ttl_ms=LONG, wait_ms=LONG))
            message.forward()
        competitor, is_taken = self.connect(), []
        self.fails("LOCK_BUSY", self.connect(self.relay(outlast)), "lock", name="lock", key=b"lock", text="", ttl_ms=100, wait_ms=0)
        self.assertTrue(self.stored.get(b"lock").endswith(b" competitor"))


class LargeCommits:
    # Regression: liblightcone took a refused Batch stream as proof that a commit with a call of its own was not applied.
    def test_a_refused_stream_says_nothing_about_another_call(self):
        def refuse_stream(message):
            if message.method != "Commit" or message.is_request:
                return message.forward()
            detail = pb.ErrorDetail(status="UNAUTHENTICATED", message="the token has expired").SerializeToString()
            stream = next(it.call for it in relay.messages if it.method == "Batch")
            stream.end(grpc.StatusCode.UNAUTHENTICATED, trailers=[("lightcone-error-bin", detail)])
            self.assertTrue(has_ended.wait(120))
        db, has_ended = self.connect(relay := self.relay(refuse_stream)), threading.Event()
        self.addCleanup(has_ended.set)
        db.get(b"x")
        self.fails("UNKNOWN_OUTCOME", db.commit, put(b"x", bytes(MIB)))
        self.assertEqual(self.stored.get(b"x"), bytes(MIB))


class ResumingByKey:
    # Regression: liblightcone resumed with an empty range, which the node rejects.
    def test_a_reverse_scan_that_breaks_after_its_first_key_is_complete(self):
        def cut_short(message):
            message.body.more, message.body.resume = True, b"a"
            message.forward()
            message.call.end(grpc.StatusCode.UNAVAILABLE)
        self.stored.write({b"a": b"", b"ab": b""})
        db = self.connect(self.relay(plan := Plan(("Scan", "response", 1), cut_short)))
        self.assertEqual((db.scan(b"a", reverse=True), plan.has_harmed), ([(b"ab", b""), (b"a", b"")], True))


class Collections:
    play, sweep = Sweeps.play, Sweeps.sweep

    def test_the_calls_of_a_collection(self):
        def scenario(db, suffix):
            users = Collection(db, name := suffix.decode())
            users.insert(1, {"n": 0})
            self.assertEqual([users.update(1, add={"n": 1}), users.keys()], [{"n": 1}, [1]])
            db.transact(lambda ask: Collection(ask, name).update(1, add={"n": 1}))
            return lambda: self.assertEqual(self.stored.get(b"\x02%b\x00\x02doc\x00\x15\x01" % suffix), b'{"n":2}')
        self.sweep(scenario)


for_clients(globals(), Faults)
for_clients(globals(), ResumingByKey, ("C",), "ResumingByKey")
for_clients(globals(), Calls, BATCHED)
for_clients(globals(), LargeCommits, ("C",), "LargeCommits")
for_clients(globals(), Collections, [*CLIENTS, *(f"Batched{client}" for client in CLIENTS)], "Collections")
