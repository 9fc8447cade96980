# SPDX-License-Identifier: Apache-2.0
"""The features that run together. They only act and record; all_checkers.py decides what is right."""
import base64
import json
import pathlib
import random
import subprocess
import time
from typing import Any

import lightcone

from all_checkers import FENCED
from all_client import Part, rows_of
from all_history import Change, Commit, Consume, Delivery, Done, Emit, Hold, Read, Restore, Row, View, WatchBatch, Writer, Written
from all_homes import Homes
from all_ledger import Ledgers
from all_workload import GROUPS, KEYSPACE, TIMEOUT, CommandFailed, Feature, Workload
from cluster import LIGHTCONE, Node, cli
from stubs import pb

TOPIC = "jobs"
LOCK = b"b/lock"


def unique(chance: random.Random) -> bytes:
    return b"%016x" % chance.getrandbits(64)


def scan(node: Node, keyspace: str, prefix: bytes, **options: int) -> tuple[View, int]:
    request = pb.ScanRequest(keyspace=keyspace, start=prefix, end=prefix + b"\xff", one_snapshot=True, **options)
    pages = list(node.data_service.Scan(request, timeout=TIMEOUT if prefix else 5 * TIMEOUT))
    rows = [row for page in pages for row in page.rows]
    assert [row.key for row in rows] == sorted({row.key for row in rows}), f"a scan is out of order: {rows}"
    return View(prefix, rows_of(rows)), pages[0].header.certificate.timestamp


def writers_of(version: Any) -> list[Writer]:
    return [Writer(it.txn_id, it.note, it.user) for it in version.writers]


def command(load: Workload, *words: object) -> Any:
    done = cli("--format", "json", *map(str, words), address=load.cluster.addresses, check=False, timeout=600)
    text = f"{' '.join(map(str, words))}: exit code {done.returncode} {' '.join(done.stderr.split())}"
    if done.returncode == 0:
        load.note(text)
        return json.loads(done.stdout)
    assert done.returncode in (1, 3) and not any(word in done.stderr for word in ("other rows", "rows differ", "damaged")), text
    raise CommandFailed(text)


class Registers(Feature):
    goals, keys = ("registers",), (b"register0", b"register1")

    def parts(self, chance: random.Random, group: bytes) -> list[Part]:
        key = group + chance.choice(self.keys)
        return [lightcone.delete(key) if chance.random() < 0.2 else lightcone.put(key, unique(chance))]


class Counters(Feature):
    """The bounds are tight, and its own clients crowd one counter, so that results often depend on undecided merges."""
    goals, keys, clients, pause = ("counters", "refusals"), (b"counter",), 2, 0.5

    def parts(self, chance: random.Random, group: bytes) -> list[Part]:
        return [lightcone.add(group + b"counter", chance.choice((-3, -2, -1, 1, 2, 3)), min=0, max=9)]

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        key, amount = GROUPS[-1] + b"counter", chance.choice((-5, 5))
        db.commit(*self.parts(chance, chance.choice(GROUPS[:-1])), lightcone.add(key, amount, min=0, max=9))
        db.add(key, -amount, min=0, max=9)


class Sets(Feature):
    goals, keys = ("sets",), (b"set",)

    def parts(self, chance: random.Random, group: bytes) -> list[Part]:
        merge = {"key": group + b"set", "type": pb.MERGE_TYPE_SET, "element": b"%d" % chance.randrange(12), "remove": chance.random() < 0.4}
        return [lightcone.Mutation(merge=merge)]


class Ttls(Feature):
    """Most keys expire before their next write. Those with a TTL of 30 minutes or a day are there for wrong clocks to expire."""
    goals, keys = ("ttls", "expiries"), tuple(b"ttl%d" % number for number in range(6))

    def parts(self, chance: random.Random, group: bytes) -> list[Part]:
        key = group + chance.choice(self.keys)
        put = lightcone.put(key, unique(chance), ttl=chance.choice((0.05, 0.3, 1, 3, 6, 1800, 86400)))
        return [put, lightcone.absent(key)] if chance.random() < 0.2 else [put]


class Commits(Feature):
    goals, clients, pause = ("commits", "conditions"), 3, 0.25

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        if chance.random() < 0.6:
            self.load.commit(chance, db)
            self.load.count("commits")
            return
        key = chance.choice(GROUPS) + chance.choice(Registers.keys + Ttls.keys[:2])
        value = db.get(key)
        time.sleep(chance.uniform(0, 0.1))
        self.load.commit(chance, db, lightcone.absent(key) if value is None else lightcone.equals(key, value))
        self.load.count("conditions")


class Transactions(Feature):
    goals, clients, pause = ("transactions",), 2, 0.45

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        def read(txn: lightcone.Transaction) -> list[View]:
            keys, prefix = chance.sample(self.load.keys, 3), chance.choice(self.load.keys)[:-1]
            views = [View(keys, rows_of(txn.get_rows(keys))), View(prefix, rows_of(txn.scan(prefix)))]
            time.sleep(chance.uniform(0, 0.1))
            return views
        with self.load.mix(chance) as parts:
            self.load.recorder.transact(db, read, parts, self.load.some_note(chance))
        self.load.count("transactions")


class Retries(Feature):
    """Sends a recent or an old commit again under its id, with another note."""
    goals, clients, pause = ("retries",), 1, 0.5

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        if answered := self.load.recorder.answered:
            request = chance.choice((answered[-1], chance.choice(answered)))
            db.commit(*request.mutations, when=request.conditions, txn_id=request.txn_id, note="again")
            self.load.count("retries")


class Reads(Feature):
    """Asks single nodes, without the client's failover and timestamp, which would hide a stale node."""
    goals: tuple[str, ...] = ("strong reads", "follower reads")
    clients, pause = 4, 0.22
    STRONG = (pb.CONSISTENCY_STRONG, pb.CONSISTENCY_STRONG_READ_INDEX, pb.CONSISTENCY_STRICT)

    def read(self, node: Node, span: list[bytes] | bytes, **options: int) -> None:
        start, is_strong = time.time(), options["consistency"] in self.STRONG
        if isinstance(span, bytes):
            view, timestamp = scan(node, KEYSPACE, span, **options)
        else:
            answer = node.data_service.Read(pb.ReadRequest(keyspace=KEYSPACE, keys=span, **options), timeout=TIMEOUT)
            view = View(span, {key: Row(row.value, row.expires_at) for key, row in zip(span, answer.rows) if row.found})
            timestamp = answer.header.certificate.timestamp
            if any(key.endswith(Ttls.keys) and row.version and not row.found for key, row in zip(span, answer.rows)):
                self.load.count("expiries")
        self.load.history.append(Read(view, options.get("at", timestamp), start, time.time(), is_strong, options.get("at_least", 0), node.number))
        self.load.count("strong reads" if is_strong else "follower reads")

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        modes = [{"consistency": mode} for mode in (*self.STRONG, pb.CONSISTENCY_STRONG, pb.CONSISTENCY_ANY)]
        if past := self.load.recorder.timestamps[-2000:]:
            modes += [{"consistency": pb.CONSISTENCY_AT, "at": chance.choice(past)}, {"consistency": pb.CONSISTENCY_SESSION, "at_least": past[-1]}]
        mode = chance.choice(modes)
        is_scan = mode["consistency"] != pb.CONSISTENCY_STRICT and chance.random() < 0.3
        span: list[bytes] | bytes = chance.choice(GROUPS) if is_scan else chance.sample(self.load.keys, chance.choice((1, 4, 24)))
        self.read(chance.choice(self.load.cluster.nodes), span, **mode)

    def is_finished(self) -> bool:
        for node in self.load.cluster.nodes:
            self.read(node, b"", consistency=pb.CONSISTENCY_STRONG)
            self.read(node, b"", consistency=pb.CONSISTENCY_ANY)
        return True


class PartialReads(Feature):
    """Records the keys that were not reported missing. The shortest timeout loses shards even without a fault."""
    goals, clients, pause = ("partial reads", "missing ranges"), 1, 0.3

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        node, keys, start = chance.choice(self.load.cluster.nodes), chance.sample(self.load.keys, 24), time.time()
        options = {"keyspace": KEYSPACE, "partial": True, "shard_timeout_ms": chance.choice((1, 100, 1000))}
        if chance.random() < 0.3:
            pages = list(node.data_service.Scan(pb.ScanRequest(**options), timeout=5 * TIMEOUT))
            rows, missing = rows_of(row for page in pages for row in page.rows), [page.missing for page in pages if page.HasField("missing")]
        else:
            pages = [node.data_service.Read(pb.ReadRequest(keys=keys, **options), timeout=TIMEOUT)]
            rows, missing = {key: Row(row.value, row.expires_at) for key, row in zip(keys, pages[0].rows) if row.found}, pages[0].missing
        if missing:
            self.load.count("missing ranges")
        if keys := [key for key in keys if not any(it.start <= key < (it.end or b"\xff") for it in missing)]:
            view, timestamp = View(keys, {key: rows[key] for key in keys if key in rows}), max(page.header.certificate.timestamp for page in pages)
            self.load.history.append(Read(view, timestamp, start, time.time(), True, 0, node.number))
            self.load.count("partial reads")


class ReadReplicas(Reads):
    """Reads at learners, and now and then moves them to another region."""
    goals, clients, pause = ("learner reads",), 1, 0.5
    due = 0.0

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        node = chance.choice(self.load.cluster.nodes)
        me, shards = node.admin.NodeShow(pb.NodeShowRequest(), timeout=TIMEOUT).node, self.load.cluster.shards(KEYSPACE, node)
        for shard in shards:
            roles = {it.node: it.role for it in shard.replicas}
            keys = [key for key in self.load.keys if shard.start[4:] <= key < (shard.end[4:] or b"\xff")]
            if roles.get(me.id) != pb.REPLICA_ROLE_VOTER and time.monotonic() > self.due:
                command(self.load, "keyspace", "alter", KEYSPACE, "--read-regions", me.region)
                self.due = time.monotonic() + 20
            if keys and roles.get(me.id) == pb.REPLICA_ROLE_LEARNER and not shard.targets:
                self.read(node, keys, consistency=pb.CONSISTENCY_ANY)
                self.load.count("learner reads")

    def is_finished(self) -> bool:
        return True


class Locks(Feature):
    """A holder releases its lock or abandons it, and then writes on until it is fenced off."""
    goals, keys, clients, pause = ("fenced writes", "stale holders"), (b"lock",), 2, 0.5

    def write(self, chance: random.Random, db: lightcone.Database, lock: lightcone.Lock) -> bool:
        try:
            self.load.commit(chance, db, lock.condition, lightcone.put(b"g" + FENCED, str(lock.token)))
            self.load.count("fenced writes")
        except lightcone.ConditionFailed as error:
            if error.key == lock.key:
                self.load.count("stale holders")
                return False
        time.sleep(chance.uniform(0, 0.5))
        return True

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        with self.load.connect(chance) as own:
            lock = own.lock(LOCK, ttl=3, wait=1)
            start = time.time()
            for _ in range(chance.randint(1, 4)):
                self.write(chance, db, lock)
            end = time.time()
            if lock.held:
                self.load.history.append(Hold(lock.key, lock.value, lock.token, start, end))
            if chance.random() < 0.7:
                lock.release()
        for _ in range(20):
            if not self.write(chance, db, lock):
                break


class Outbox(Feature):
    """Consumers postpone an effect, acknowledge it, or consume it in a commit, sometimes twice."""
    goals, keys, clients, drains = ("outbox", "deliveries", "consumes"), (b"consumed",), 2, True

    def __init__(self, load: Workload) -> None:
        super().__init__(load)
        admin = load.cluster.nodes[0].admin
        admin.TopicCreate(pb.TopicCreateRequest(keyspace=KEYSPACE, name=TOPIC), timeout=60)
        admin.TopicAlter(pb.TopicAlterRequest(keyspace=KEYSPACE, name=TOPIC, visibility_ms=5000), timeout=60)

    def parts(self, chance: random.Random, group: bytes) -> list[Part]:
        return [lightcone.emit(TOPIC, group + chance.choice((b"order", b"user")), unique(chance))]

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        for effect in db.consume(TOPIC, room=4):
            self.load.history.append(Delivery(Emit(effect.key, effect.payload), effect.id, effect.position, effect.timestamp, time.time()))
            self.load.count("deliveries")
            if chance.random() < 0.1:
                effect.later(0.2)
                continue
            with self.load.tolerating_faults():
                for _ in range(chance.choices((0, 1, 2), (16, 3, 1))[0]):
                    db.commit(lightcone.consume(effect), lightcone.add(chance.choice(GROUPS) + b"consumed", 1))
                    self.load.count("consumes")
            self.load.history.append(Done(Consume(effect.key, effect.position), time.time()))
            effect.done()

    def is_finished(self) -> bool:
        return not command(self.load, "outbox", "show", KEYSPACE, TOPIC, "--timeout", 60000)["effects"]


class Settling(Feature):
    clients, drains = 1, True

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        self.load.recorder.settle(db)

    def is_finished(self) -> bool:
        return not self.load.recorder.unsettled


class Watches(Feature):
    """Follows the whole keyspace from the first commit to the last."""
    goals, clients, drains = ("watch batches",), 1, True
    resolved = 1

    def follow(self, db: lightcone.Database, prefix: bytes, until: int, writers: bool = True) -> None:
        for changes, resolved in db.watch(prefix, after=self.resolved, writers=writers, expirations=True).batches():
            self.load.history.extend([Written(it.timestamp, it.key, writers_of(it), "watch") for it in changes if writers])
            found = [Change(it.timestamp, it.key, None if it.value is None else Row(it.value, it.expires_at), it.expired) for it in changes]
            self.load.history.append(WatchBatch(prefix, self.resolved, resolved, found))
            self.resolved = resolved
            if changes:
                self.load.count(self.goals[0])
            if resolved >= until:
                break

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        self.follow(db, b"", 2**64)

    def is_finished(self) -> bool:
        return all(commit.timestamp <= self.resolved for commit in self.load.history.of(Commit))


class Replays(Watches):
    """Watches one group from a timestamp in the past."""
    goals, pause = ("replayed batches",), 2

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        if past := self.load.recorder.timestamps[-500:]:
            self.resolved = chance.choice(past)
            self.follow(db, chance.choice(GROUPS), past[-1], writers=chance.random() < 0.5)

    def is_finished(self) -> bool:
        return True


class Histories(Feature):
    """Records only resolved versions, because a merge can still join a newer one."""
    goals, clients, pause = ("histories",), 1, 0.5

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        key, resolved = chance.choice(self.load.keys), max(it.resolved for it in self.load.features if type(it) is Watches)
        for version in chance.choice(self.load.cluster.nodes).admin.KeyHistory(pb.KeyHistoryRequest(keyspace=KEYSPACE, key=key), TIMEOUT).versions:
            if version.timestamp <= resolved:
                self.load.history.append(Written(version.timestamp, key, writers_of(version), "history"))
                self.load.count("histories")


class Splits(Feature):
    goals, clients, pause = ("splits",), 1, 1.0

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        key, self.pause = chance.choice(self.load.keys) + chance.choice((b"", unique(chance))), 1
        shards = self.load.cluster.shards(KEYSPACE, chance.choice(self.load.cluster.nodes))
        for shard in shards:
            if shard.start[4:] < key < (shard.end[4:] or b"\xff"):
                command(self.load, "shard", "split", shard.id, key.decode())
                self.load.count("splits")
                self.pause = min(30, len(shards) / 2)  # Merges must keep up, or a long run slows down.


class Merges(Feature):
    """Leaves at least three shards, so that most commits span several."""
    goals, clients, pause = ("merges",), 1, 1.0

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        shards = self.load.cluster.shards(KEYSPACE, chance.choice(self.load.cluster.nodes))
        if len(shards) > 3:
            command(self.load, "shard", "merge", chance.choice(shards[:-1]).id)
            self.load.count("merges")


class Moves(Feature):
    goals, clients, pause = ("moves",), 1, 1.5

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        node = chance.choice(self.load.cluster.nodes)
        if shards := [shard for shard in self.load.cluster.shards(KEYSPACE, node) if not shard.targets]:
            shard = chance.choice(shards)
            members = [replica.node for replica in shard.replicas if replica.role == pb.REPLICA_ROLE_VOTER]
            if others := sorted(self.load.cluster.node_ids(node).keys() - members):
                leaving = members.pop(chance.randrange(len(members)))
                words = ["move", shard.id, "--from", leaving, "--to", others[0]]
                if any(replica.node == others[0] for replica in shard.replicas):  # only `place` promotes a read replica
                    words = ["place", shard.id, "--voters", ",".join(map(str, [*members, others[0]]))]
                command(self.load, "shard", *words, "--wait", "--wait-seconds", 30)
                self.load.count("moves")
                self.pause = 3


class Backups(Feature):
    """Takes a full or an incremental backup, and no other until that one has been restored and read."""
    goals, clients, pause = ("restores",), 1, 1.0
    backup: Any = None
    start = 0.0

    def erase_copies(self, node: Node) -> None:
        for deleted in (False, True):
            for keyspace in node.admin.KeyspaceList(pb.KeyspaceListRequest(deleted=deleted), timeout=TIMEOUT).keyspaces:
                if "copy-" in keyspace.name:
                    command(self.load, "keyspace", "erase" if deleted else "delete", keyspace.name)

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        directory, name = pathlib.Path(self.load.cluster.directory.name) / "backups", f"copy-{unique(chance).decode()}"
        node, self.pause = chance.choice(self.load.cluster.nodes), 1
        self.erase_copies(node)
        if self.backup is None:
            self.start = time.time()
            self.backup = command(self.load, "backup", "create", KEYSPACE, "--to", directory, *chance.choice(((), ("--since", "last"))))["backup"]
        command(self.load, "backup", "restore", directory, "--backup", self.backup["id"], "--into", name)
        view, read_at = scan(node, name, b"")
        self.load.history.append(Restore(self.start, int(self.backup["timestamp"]), read_at, view.rows, LOCK))
        self.load.count("restores")
        self.backup, self.pause = None, min(25, 3 * self.load.counts["restores"])  # A restore costs more with every split.


class PointsInTime(Feature):
    """Follows the keyspace into an encrypted log, and restores past commits from it, in place over the previous one."""
    goals, clients, pause = ("points in time",), 1, 1.0
    TARGET = "past"
    until = 0

    def __init__(self, load: Workload) -> None:
        super().__init__(load)
        folder = pathlib.Path(load.cluster.directory.name)
        (folder / "key").write_bytes(base64.b64encode(bytes(32)))
        self.store = [str(folder / "followed"), "--key-file", str(folder / "key")]
        load.cluster.create(self.TARGET, shards=0, splits=GROUPS[3:4])
        self.follow()

    def follow(self) -> None:
        words = [LIGHTCONE, "--address", self.load.cluster.addresses, "backup", "follow", KEYSPACE, "--interval", "2s", "--to", *self.store]
        self.follower = self.load.cleanups.enter_context(subprocess.Popen(words, stderr=subprocess.DEVNULL))
        self.load.cleanups.callback(self.follower.kill)

    def saved(self) -> range:
        backups = command(self.load, "backup", "list", *self.store)["backups"]
        assert self.follower.poll() is None and len(backups) <= 1, f"the log has broken off: {backups}"
        return range(int(backups[0]["timestamp"]), int(backups[0]["restorable_until"])) if backups else range(0)

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        saved, self.pause = self.saved(), 1
        self.until = self.until or chance.choice([at for at in self.load.recorder.timestamps if at in saved][-100:] or [0])
        if not self.until:
            return
        command(self.load, "backup", "restore", *self.store, "--until", self.until, "--into", self.TARGET, "--replace", "--resume")
        view, read_at = scan(chance.choice(self.load.cluster.nodes), self.TARGET, b"")
        self.load.history.append(Restore(0, self.until, read_at, view.rows, LOCK))
        self.load.count("points in time")
        self.until, self.pause = 0, min(25, 3 * self.load.counts["points in time"])
        if chance.random() < 0.5:
            self.follower.kill()
            self.follower.wait()
            self.follow()

    def is_finished(self) -> bool:
        return max(self.load.recorder.timestamps) in self.saved()


# Features finish in this order.
ALL = (Registers, Counters, Sets, Ttls, Commits, Transactions, Retries, Locks, Settling, Outbox, Watches, Replays, Reads, PartialReads,
       ReadReplicas, Histories, Splits, Merges, Moves, Backups, PointsInTime, Ledgers, Homes)
