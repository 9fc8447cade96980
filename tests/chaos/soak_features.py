# SPDX-License-Identifier: Apache-2.0
"""The features that the soak adds. They have keyspaces of their own, and check each answer at once."""
import random
import time
from collections.abc import Callable
from typing import Any, cast

import grpc
import lightcone

from all_features import PointsInTime, command, unique
from all_homes import Homes
from all_workload import DEADLINE, GROUPS, TIMEOUT, Feature, Workload
from cluster import detail, put_request
from secure import SecureCluster
from stubs import pb

# Never reached, but every request is counted.
OPTIONS = {"provenance": True, "max_size": 1 << 40, "max_ops": 10**6, "max_bandwidth": 1 << 30}


def persist(load: Workload, call: Callable[[], Any]) -> Any:
    """Repeats the call until a fault no longer prevents it."""
    end = time.monotonic() + DEADLINE
    while True:
        with load.tolerating_faults():
            return call()
        assert time.monotonic() < end, f"a call has kept failing for {DEADLINE} s"
        time.sleep(0.5)


class Pacing(Feature):
    """Keeps the run at about one core. On a busy machine it slows the clients further, since they would otherwise only time out."""
    clients, pause = 1, 0
    FASTEST, SLOWEST = 2.5, 10

    def __init__(self, load: Workload) -> None:
        super().__init__(load)
        load.pace = self.FASTEST
        next(it for it in load.features if isinstance(it, Homes)).pause = 0.4  # It reads all orders ever made.

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        start = time.monotonic()
        time.sleep(0.2)
        is_late = time.monotonic() - start > 0.25
        self.load.pace = min(max(self.load.pace * (1.1 if is_late else 0.98), self.FASTEST), self.SLOWEST)


class Erasures(Feature):
    """Each restore in place leaves a deleted keyspace, whose replicas would pile up for a day."""
    clients, pause = 1, 3.0

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        deleted = chance.choice(self.load.cluster.nodes).admin.KeyspaceList(pb.KeyspaceListRequest(deleted=True), TIMEOUT).keyspaces
        for number in sorted(it.id for it in deleted if it.name == PointsInTime.TARGET)[:-1]:  # The last restore may still be running.
            command(self.load, "keyspace", "erase", PointsInTime.TARGET, "--id", number)
            self.load.count("erasures")


class Access(Feature):
    """Admits a new user with a token or a certificate, and locks it out again. Also makes the shared commits those of an ordinary user."""
    goals, clients, pause = ("revoked tokens", "revoked certificates", "removed grants"), 1, 2.0
    NAME = "guests"
    turn = 0

    def __init__(self, load: Workload) -> None:
        super().__init__(load)
        self.cluster = cast(SecureCluster, load.cluster)
        self.cluster.create(self.NAME, shards=1, options=OPTIONS)
        self.nodes = self.cluster.node_ids()
        load.history.user, load.certs = "app", str(self.cluster.pki.client("app"))
        self.confirm("grant", "add", "app", "writer", "*")

    def confirm(self, *words: object) -> Any:
        """Repeats a change until all nodes have it."""
        def attempt() -> Any:
            answer = command(self.load, *words)
            if answer["nodes_behind"]:
                raise lightcone.Unavailable(f"not confirmed: {answer}")
            return answer
        return persist(self.load, attempt)

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        self.turn += 1
        user, goal, (number, node) = f"guest{self.turn}", self.goals[self.turn % 3], chance.choice(list(self.nodes.items()))
        has_token = goal == "revoked tokens"
        certs = self.cluster.pki.anonymous() if has_token else self.cluster.pki.client(user)
        token = persist(self.load, lambda: node.admin.TokenCreate(pb.TokenCreateRequest(user=user), TIMEOUT)) if has_token else None
        self.confirm("grant", "add", user, "writer", self.NAME, "--prefix", "own")

        def write(key: bytes) -> str:
            try:
                with lightcone.connect(f"lightcone://{node.rpc}/{self.NAME}", timeout=TIMEOUT, certs=certs, token=token and token.secret) as own:
                    own.put(key, user)
                    version = next(iter(own.history(key)))
                    assert [it.user.encode() for it in version.writers] == [version.value], f"the wrong user: {version}"
                    return "OK"
            except (lightcone.PermissionDenied, lightcone.Unauthenticated) as error:
                return error.status

        def expect(key: bytes, status: str) -> None:
            found = persist(self.load, lambda: write(key))
            assert found == status, f"{goal}: {user} got {found} instead of {status} for {key!r} at node {node.number}"

        def revoke(method: str, request: Any, status: str) -> bool:
            """A repeated call may find nothing left to revoke, and then confirms nothing."""
            def attempt() -> bool:
                call = getattr(chance.choice(self.cluster.nodes).admin, method).future(request, TIMEOUT)
                return call.code() != grpc.StatusCode.NOT_FOUND and number not in call.result().nodes_behind
            if is_confirmed := persist(self.load, attempt):
                expect(b"own", status)
            return bool(is_confirmed)

        expect(b"own", "OK")
        expect(b"other", "PERMISSION_DENIED")
        if token and revoke("TokenRevoke", pb.TokenRevokeRequest(id=token.token.id), "UNAUTHENTICATED"):
            self.load.count(goal)
        elif goal == "revoked certificates":
            self.confirm("cert", "revoke", certs / "client.crt")
            expect(b"own", "UNAUTHENTICATED")
            self.load.count(goal)
        is_valid = goal == "removed grants"
        if revoke("GrantRemove", pb.GrantRemoveRequest(user=user), "PERMISSION_DENIED" if is_valid else "UNAUTHENTICATED") and is_valid:
            self.load.count(goal)
        for entry in node.admin.RevocationList(pb.RevocationListRequest(), TIMEOUT).revocations[:-3]:
            command(self.load, "cert", "revoked", "--remove", entry.id)


class Strict(Feature):
    """Timestamps follow real time, although successive calls use different shards and gateways, and pass no timestamp on."""
    goals, clients, pause = ("strict commits", "strict reads"), 1, 0.3
    NAME = "strict"
    latest = 0

    def __init__(self, load: Workload) -> None:
        super().__init__(load)
        load.cluster.create(self.NAME, shards=0, splits=GROUPS[3::3], strict=True, options=OPTIONS)
        self.known = dict.fromkeys(GROUPS, (0, b""))
        self.unanswered: set[tuple[bytes, bytes]] = set()

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        for key in chance.sample(GROUPS, 2):  # without a pause, which would cover up the clocks' offsets
            service, value = chance.choice(self.load.cluster.nodes).data_service, unique(chance)
            if chance.random() < 0.6:
                self.unanswered.add((key, value))
                at = service.Commit(put_request(self.NAME, key, value), TIMEOUT).timestamp
                self.unanswered.remove((key, value))
                assert at > self.latest, f"a commit at {at} follows one at {self.latest}"
                self.load.count("strict commits")
            else:
                row, = service.Read(pb.ReadRequest(keyspace=self.NAME, keys=[key]), TIMEOUT).rows
                at, value = row.version, row.value
                is_new = at > self.known[key][0] and (key, value) in self.unanswered
                assert is_new or (at, value) == self.known[key], f"{key!r} is {row}, but was {self.known[key]}"
                self.load.count("strict reads")
            self.known[key], self.latest = (at, value), max(at, self.latest)


class Limits(Feature):
    """Overwrites large values, and runs into its quota and its rate limit in turn. A refused write leaves no trace.

    The retention is short, so the disks show a trend unless garbage is collected and Raft logs are truncated.
    """
    goals, clients, pause = ("limited writes", "QUOTA_EXCEEDED", "RATE_LIMITED"), 1, 0.25
    NAME, KEYS, VALUE_SIZE = "tenant", 40, 32 << 10
    due = 0.0

    def __init__(self, load: Workload) -> None:
        super().__init__(load)
        load.cluster.create(self.NAME, shards=1)
        self.hashes = {b"%d" % number: 0 for number in range(self.KEYS)}  # of the acknowledged values
        self.unanswered: set[int] = set()
        chance = random.Random(load.seed)
        for key in self.hashes:
            persist(load, lambda: self.write(chance, load.cluster.nodes[0].data_service, key))
        self.alter("--retention", "10s", "--max-bandwidth", "80kB")

    def alter(self, *words: str) -> None:
        command(self.load, "keyspace", "alter", self.NAME, *words)

    def write(self, chance: random.Random, service: Any, key: bytes) -> str:
        value = chance.randbytes(self.VALUE_SIZE)
        try:
            service.Commit(put_request(self.NAME, key, value), TIMEOUT)
        except grpc.RpcError as error:
            if (refusal := detail(error)) and refusal.reason in self.goals:
                return str(refusal.reason)
            self.unanswered.add(hash(value))
            raise
        self.hashes[key] = hash(value)
        return "limited writes"

    def step(self, chance: random.Random, db: lightcone.Database) -> None:
        node, keys = chance.choice(self.load.cluster.nodes), chance.sample(list(self.hashes), 12)
        if time.monotonic() > self.due:
            self.alter("--max-size", "1MiB")
            self.due = time.monotonic() + 40
        self.load.count(outcome := self.write(chance, node.data_service, keys[0]))
        if outcome == "QUOTA_EXCEEDED":
            self.alter("--max-size", "none")
            rows = node.data_service.Read(pb.ReadRequest(keyspace=self.NAME, keys=keys), TIMEOUT).rows  # exceeds the rate
            wrong = [key for key, row in zip(keys, rows) if hash(row.value) not in {self.hashes[key], *self.unanswered}]
            assert not wrong, f"a refused write was applied, or an acknowledged one was lost: {wrong}"
            self.load.count(self.write(chance, node.data_service, b"0"))
