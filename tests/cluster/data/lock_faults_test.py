#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Fencing under faults: owners of one key, by the command, Python and JavaScript, are frozen beyond their ttl while clocks jump and leaders die.

The owners are careless: they write on after their loss. Each sends its token to a receiver, and commits to a key of the lock's shard and to one
of another shard on the condition that the lock names it. The keyspace's own history, from Watch, judges what was taken.
LIGHTCONE_LOCK_ROUNDS sets how often the faults are gone through.
"""
import collections
import contextlib
import itertools
import os
import signal
import subprocess
import sys
import threading
import unittest

import grpc

from cluster import LIGHTCONE, ROOT, Cluster, put, wait
from stubs import pb

sys.path += [str(ROOT / "tests/clients/libraries"), str(ROOT / "api/clients/python")]
import lightcone  # noqa: E402
from library_case import NODE, node_project  # noqa: E402

ROUNDS = int(os.environ.get("LIGHTCONE_LOCK_ROUNDS", 1))
TTL_MS = 1500
HOUR_MS = 3600_000

# Each prints "WHAT TOKEN OWNER": `write` goes to the receiver, `committed` and `refused` tell of commits.
SHELL = """trap : TERM
while :; do for key in near zfar; do
    echo "write $LIGHTCONE_FENCE $LIGHTCONE_OWNER"
    if said=$("$0" --format json txn run "$KS" - 2>&1 <<<"assert lock $LIGHTCONE_OWNER"$'\\n'"put $key $LIGHTCONE_OWNER"); then
        echo "committed $LIGHTCONE_FENCE $LIGHTCONE_OWNER"
    elif [[ $said == *CONDITION_FAILED* ]]; then
        echo "refused $LIGHTCONE_FENCE $LIGHTCONE_OWNER"
    fi
    sleep 0.05
done; done"""
PYTHON = """import itertools, os, time, lightcone
db = lightcone.connect(os.environ["URL"])
lock = db.lock("lock", ttl=int(os.environ["TTL_MS"]) / 1000)
def say(what):
    os.write(1, f"{what} {lock.token} {lock.owner}\\n".encode())
for key in itertools.cycle(("near", "zfar")):
    say("write")
    try:
        db.commit(lightcone.put(key, lock.owner), when=[lock.condition])
        say("committed")
    except lightcone.ConditionFailed:
        say("refused")
    except lightcone.LightconeError:
        pass
    time.sleep(0.05)"""
JAVASCRIPT = """import { writeSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import * as lightcone from 'lightcone-db';
const db = await lightcone.connect(process.env.URL);
const lock = await db.lock('lock', { ttlMs: Number(process.env.TTL_MS) });
const say = (what) => writeSync(1, `${what} ${lock.token} ${lock.owner}\\n`);
for (;;) for (const key of ['near', 'zfar']) {
  say('write');
  await db.commit([lightcone.put(key, lock.owner)], { when: [lock.condition] })
    .then(() => say('committed'), (error) => error instanceof lightcone.ConditionFailed && say('refused'));
  await sleep(50);
}"""


class Receiver:
    """Reads what all owners write into one pipe, and takes a write unless it has seen a larger token."""

    def __init__(self):
        reading, self.pipe = os.pipe()
        self.tokens = {}   # of each owner, in the order of their first writes
        self.taken = []    # the owner of each write that was taken
        self.counts = collections.Counter()  # of (what, owner)
        self.thread = threading.Thread(target=self.read, args=(reading,), daemon=True)
        self.thread.start()

    def read(self, reading):
        largest = 0
        with open(reading) as lines:
            for what, token, owner in map(str.split, lines):
                if what == "write" and int(token) < largest:
                    what = "fenced"
                elif what == "write":
                    largest = int(token)
                    self.taken.append(owner)
                self.tokens.setdefault(owner, int(token))
                self.counts[what, owner] += 1

    def close(self):
        os.close(self.pipe)
        self.thread.join(60)


class Owner:
    def __init__(self, words, **more):
        self.process = subprocess.Popen(words, stdin=subprocess.DEVNULL, start_new_session=True, **more)
        self.name = None

    def send(self, number):
        os.killpg(self.process.pid, number)

    def close(self):
        if self.process.returncode is None:
            self.send(signal.SIGKILL)
            self.process.wait()


class LockFaultsTest(unittest.TestCase):
    keyspace = "jobs"

    def setUp(self):
        self.cluster = self.enterContext(Cluster()).found()
        self.cluster.create(self.keyspace, 2, splits=[b"z"])
        self.created = put(self.cluster.nodes[0], self.keyspace, b"begin", b"", 60).timestamp
        self.receiver = self.enterContext(contextlib.closing(Receiver()))

    def start(self, kind, ttl_ms=TTL_MS):
        words = {"command": [LIGHTCONE, "lock", self.keyspace, "lock", "--ttl", f"{ttl_ms}ms", "--grace", "1h", "--quiet",
                             "--", "bash", "-c", SHELL, LIGHTCONE],
                 "python": [sys.executable, "-B", "-c", PYTHON],
                 "javascript": [NODE, "--input-type=module", "-e", JAVASCRIPT]}[kind]
        environment = {**os.environ, "LIGHTCONE_ADDRESS": self.cluster.addresses, "KS": self.keyspace, "TTL_MS": str(ttl_ms),
                       "URL": f"lightcone://{self.cluster.addresses}/{self.keyspace}", "PYTHONPATH": str(ROOT / "api/clients/python")}
        folder = node_project() if kind == "javascript" else None
        return self.enterContext(contextlib.closing(Owner(words, env=environment, cwd=folder, stdout=self.receiver.pipe)))

    def await_turn(self, owner, known):
        """Waits until the owner, which is the next after `known` others, has written to both places."""
        wait(lambda: len(self.receiver.tokens) > known or owner.process.poll() is not None, 120, "the next owner")
        self.assertIsNone(owner.process.returncode, owner.process.args[0])
        owner.name = list(self.receiver.tokens)[known]
        wait(lambda: self.count("committed", owner) > 1 or self.count("refused", owner), 120, "the commits of the next owner")

    def count(self, what, owner):
        return self.receiver.counts[what, owner.name]

    def leader(self):
        node = self.cluster.nodes[0]
        return self.cluster.leader_of(self.cluster.shards(self.keyspace, node)[0].id, node)

    def row(self, node, timeout):
        return node.data_service.Read(pb.ReadRequest(keyspace=self.keyspace, keys=[b"lock"]), timeout=timeout).rows[0]

    def history(self):
        """Returns all changes of the keyspace in the order of their commits."""
        with lightcone.connect(f"lightcone://{self.cluster.addresses}/{self.keyspace}", timeout=120) as db:
            db.commit(lightcone.put("end", ""), lightcone.put("zend", ""))
            return list(itertools.takewhile(lambda change: change.key != b"end", db.watch(after=self.created)))

    def judge(self):
        """Returns how many commits named an owner."""
        takes, lock, writes = {}, None, 0
        for change in self.history():
            owner = change.value and change.value.decode()
            held = lock is not None and lock.value is not None and change.timestamp < lock.expires_at
            if change.key == b"lock":
                if owner and owner not in takes:
                    self.assertFalse(held, f"taken from a living owner: {lock} {change}")
                    takes[owner] = change.timestamp
                elif owner:
                    self.assertTrue(held and lock.value == change.value, f"kept after its end: {lock} {change}")
                lock = change
            elif change.key in (b"near", b"zfar"):
                self.assertTrue(held and lock.value == change.value, f"a write of another than the owner: {lock} {change}")
                writes += 1
        self.assertEqual(self.receiver.tokens, {owner: takes[owner] for owner in self.receiver.tokens})
        turns = [list(takes).index(owner) for owner in self.receiver.taken]
        self.assertEqual(turns, sorted(turns), "the receiver took a write of an earlier owner")
        return writes

    @contextlib.contextmanager
    def killed_leader(self):
        node = self.leader()
        node.kill()
        yield
        node.start()
        self.cluster.wait_until_whole(60)

    @staticmethod
    def shift(node, offset_ms):
        node.admin.DevClock(pb.DevClockRequest(offset_ms=offset_ms), timeout=60, wait_for_ready=True)

    @contextlib.contextmanager
    def shifted_leader(self, offset_ms):
        node = self.leader()
        self.shift(node, offset_ms)
        yield
        self.shift(node, 0)

    def await_refusals(self, owner):
        """Lets an owner that has been replaced go on, until the receiver and the commits to both shards have refused it."""
        fenced, refused = self.count("fenced", owner), self.count("refused", owner)
        owner.send(signal.SIGCONT)
        wait(lambda: self.count("fenced", owner) > fenced and self.count("refused", owner) > refused + 1, 120, "stale writes that are refused")
        owner.close()

    def test_no_write_of_an_earlier_owner_is_taken(self):
        kinds = itertools.cycle(("command", "python", "javascript"))
        faults = [fault for sign in ([1, -1] * ROUNDS)[:ROUNDS]
                  for fault in (contextlib.nullcontext(), self.killed_leader(), self.shifted_leader(sign * 2 * TTL_MS))]
        node_project()
        old = self.start(next(kinds))
        self.await_turn(old, 0)
        for known, fault in enumerate(faults, 1):
            old.send(signal.SIGSTOP)
            with fault:
                new = self.start(next(kinds), HOUR_MS if known == len(faults) else TTL_MS)
                self.await_turn(new, known)
                self.await_refusals(old)
            old = new

        # All clocks jump past the end of the lock. Its owner is awake, and has no reason to doubt.
        new = self.start(next(kinds))
        for node in self.cluster.nodes:
            self.shift(node, 2 * HOUR_MS)
        self.await_turn(new, len(faults) + 1)
        self.await_refusals(old)
        new.close()

        self.assertGreater(self.judge(), 0)
        totals = collections.Counter(what for what, _ in self.receiver.counts.elements())
        print(f"{len(self.receiver.tokens)} owners; {dict(totals)}", file=sys.stderr)

    def test_a_lock_outlasts_a_leader_that_falls_silent(self):
        # Neither the client's own look at the map, after 10 s, nor the end of its connection comes within this ttl.
        owner = self.start("command", 9900)
        self.await_turn(owner, 0)
        node = self.leader()
        other = next(item for item in self.cluster.nodes if item is not node)
        first = self.row(node, 60).version
        node.pause()

        def is_kept():
            with contextlib.suppress(grpc.RpcError):
                row = self.row(other, 1)
                self.assertEqual(row.value.decode(), owner.name)
                return row.version > first
            return False
        wait(is_kept, 60, "a keep by the next leader")


if __name__ == "__main__":
    unittest.main()
