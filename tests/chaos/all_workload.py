# SPDX-License-Identifier: Apache-2.0
"""Runs features side by side on one keyspace, and tracks their progress."""
import collections
import contextlib
import random
import threading
import time
import traceback
from collections.abc import Callable, Iterable, Iterator

import grpc
import lightcone
from lightcone.call import may_repeat

from all_client import Part, Recorder, separate
from all_history import History, Note
from cluster import Cluster, detail, wait

KEYSPACE = "t"
GROUPS = [b"%c/" % letter for letter in b"abcdefgh"]  # Every feature has keys under each prefix, and so in most shards.
TIMEOUT = 6
PACED_MAX = 8
DEADLINE = 120  # for anything that must happen in a healthy cluster
TRANSIENT = {"UNAVAILABLE", "DEADLINE_EXCEEDED", "NOT_LEADER", "STALE_SHARD_MAP", "CLOCK_AHEAD", "OVERLOADED", "CANCELLED", "UNKNOWN_OUTCOME",
             "NO_SPACE"}


class CommandFailed(Exception):
    """The CLI gave up, as it may during a fault."""


class Feature:
    """Adds parts to the shared commits, runs clients of its own, or both."""
    goals: tuple[str, ...] = ()  # events that must keep happening, or the run is void
    keys: tuple[bytes, ...] = ()  # within each group, for readers and splits
    clients = 0  # threads that call `step`
    pause = 0.1  # mean seconds between two steps
    drains = False  # its clients keep running after the writers have stopped
    keyspace = KEYSPACE  # of its clients

    def __init__(self, load: "Workload") -> None:
        self.load = load

    def parts(self, chance: random.Random, group: bytes) -> list[Part]:
        """Returns mutations and conditions for a shared commit."""
        return []

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        raise NotImplementedError

    def is_finished(self) -> bool:
        """Polled after the last commit, in a healthy cluster."""
        return True


class Workload:
    pace = 1.0  # multiplies the pauses, but adds at most PACED_MAX to one
    is_held = False  # clients start no new steps
    certs: str | None = None  # of `history.user`

    def __init__(self, cluster: Cluster, seed: int, history: History, kinds: Iterable[type[Feature]]) -> None:
        self.cluster, self.seed, self.history = cluster, seed, history
        self.recorder = Recorder(history, KEYSPACE)
        self.counts: collections.Counter[str] = collections.Counter()
        self.stepping: list[Feature] = []  # once for each client that is in a step
        self.failures: list[str] = []
        self._reached: set[str] = set()
        self.cleanups = contextlib.ExitStack()  # for the processes of features
        self.features: list[Feature] = []
        for kind in kinds:  # A feature may look up earlier ones.
            self.features.append(kind(self))
        self.keys = [group + key for group in GROUPS for feature in self.features for key in feature.keys]

    def some_note(self, chance: random.Random) -> str:
        return chance.choice(("", f'"café"\n{chance.getrandbits(32)}'))

    def count(self, event: str) -> None:
        self.counts[event] += 1
        self._reached.add(event)

    def note(self, text: str) -> None:
        self.history.append(Note(time.time(), text))

    def connect(self, chance: random.Random, keyspace: str = KEYSPACE) -> lightcone.Database:
        nodes = chance.sample(self.cluster.nodes, len(self.cluster.nodes))
        return lightcone.connect(f"lightcone://{','.join(node.rpc for node in nodes)}/{keyspace}", timeout=TIMEOUT, certs=self.certs)

    @contextlib.contextmanager
    def mix(self, chance: random.Random) -> Iterator[list[Part]]:
        """Yields parts of several features, in one group or across groups. Counts them if the block commits."""
        groups = chance.choice((GROUPS, [chance.choice(GROUPS)]))
        offers = [(type(feature).__name__.lower(), parts) for feature in self.features if (parts := feature.parts(chance, chance.choice(groups)))]
        chosen = chance.sample(offers, min(chance.choice((1, 2, 2, 3, len(offers))), len(offers)))
        yield [part for _, parts in chosen for part in parts]
        for name, _ in chosen:
            self.count(name)

    def commit(self, chance: random.Random, db: lightcone.Database, *own: Part) -> None:
        """Commits the caller's parts together with those of other features."""
        with self.mix(chance) as parts:
            mutations, conditions = separate([*own, *parts])
            db.commit(*mutations, when=conditions, txn_id=chance.choice((None, chance.randbytes(16))), note=self.some_note(chance))

    @contextlib.contextmanager
    def tolerating_faults(self) -> Iterator[None]:
        """Swallows refusals, which the checkers verify, and the errors that a fault explains."""
        try:
            yield
        except lightcone.ConditionFailed:
            self.count("refusals")
        except lightcone.LightconeError as error:
            if not may_repeat(error) and error.status not in TRANSIENT:
                raise
            self.note(str(error))
        except grpc.RpcError as error:
            if (reason := detail(error)) and reason.status not in TRANSIENT:
                raise
            self.note(f"{error.code().name}: {error.details()}")
        except CommandFailed as error:
            self.note(str(error))

    def _client(self, feature: Feature, chance: random.Random, db: lightcone.Database, stop: threading.Event) -> None:
        try:
            while not stop.wait(chance.uniform(0, 2 * min(self.pace * feature.pause, feature.pause + PACED_MAX))):
                while self.is_held:
                    time.sleep(0.5)
                self.stepping.append(feature)
                with self.tolerating_faults():
                    feature.step(chance, db)
                self.stepping.remove(feature)
        except Exception:
            self.failures.append(f"{type(feature).__name__}: {traceback.format_exc(-3)}")

    @contextlib.contextmanager
    def clients(self, draining: bool) -> Iterator[None]:
        """Runs the clients of the features that drain, or of the others."""
        stop = threading.Event()
        with contextlib.ExitStack() as stack:
            for feature in self.features:
                for number in range(feature.clients if feature.drains == draining else 0):
                    chance = random.Random(f"{self.seed}/{type(feature).__name__}/{number}")
                    db = stack.enter_context(self.connect(chance, feature.keyspace))
                    thread = threading.Thread(target=self._client, args=(feature, chance, db, stop), daemon=True)
                    thread.start()
                    stack.callback(thread.join)
                    if draining:
                        stack.callback(db.close)  # ends its streams
            stack.callback(stop.set)
            yield

    def _wait_for(self, what: str, missing: Callable[[], list[str]], deadline: float) -> None:
        end = time.monotonic() + deadline
        while names := missing():
            assert time.monotonic() < end, f"{what}: {', '.join(names)}"
            time.sleep(0.1)

    def wait_for_progress(self, count: int, deadline: float) -> None:
        """The nemeses call this."""
        goal = len(self.recorder.timestamps) + count
        wait(lambda: len(self.recorder.timestamps) >= goal, max(deadline, DEADLINE), f"{count} more commits")

    def wait_for_goals(self, deadline: float = DEADLINE) -> None:
        """Fails unless every goal is reached again after the previous call."""
        self._wait_for("void, no progress", lambda: [goal for item in self.features for goal in item.goals if goal not in self._reached], deadline)
        self.forget_progress()

    def forget_progress(self) -> None:
        self._reached.clear()

    def finish(self) -> None:
        for feature in self.features:
            def missing() -> list[str]:
                with self.tolerating_faults():
                    if feature.is_finished():
                        return []
                return [type(feature).__name__]
            self._wait_for("did not finish", missing, DEADLINE)
