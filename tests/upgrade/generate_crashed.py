# SPDX-License-Identifier: Apache-2.0
"""Writes data/VERSION-COMMIT-crashed.tar.xz for each release that has none, with that release's own binaries.

usage: tests/harness/run tests/upgrade/generate_crashed.py

Three nodes are killed with undecided cross-shard transactions, while the third has a diverging Raft log and an old catalog.
Nothing depends on timing. Each node leads one shard, and a proxy drops the messages between them that would settle matters (`drops`).
"""
import base64
import contextlib
import json
import pathlib
import shutil
import tempfile
import time
from typing import Any

import grpc

from cluster import TOLERATE_SLOW_DISK, Cluster, Node, wait
from crashed import DEADLINE, LOST, Commit, check_data, check_outcomes, check_recovered, equal, wait_until_served
from generate_data import pack, write
from peer_filter import PEER_REQUEST, PeerFilter
from ports import free_ports
from stored import DAY_MS, TIMEOUT, admin, archive_of, cluster_at, command, unpack
from stubs import pb
from versions import RELEASES, Former

CATALOG = 1
PREFIXES = A, M, Z = b"a", b"m", b"z"  # The first, second and third node lead the shards with these keys.
STUCK = b"stuck-"  # starts the ID of a transaction whose requests do not reach other nodes
PASSED = b"passed-by-the-filter"  # in a value, exempts the prepare that carries it
# Without a long lease, a busy machine moves leaders, and a node that leads two participants needs no network to decide.
SETTINGS = f"support_duration_ms: 2000\n{TOLERATE_SLOW_DISK}"
COMMITTED, CONDITION_FAILED, UNANSWERED = pb.COMMIT_RESULT_COMMITTED, pb.COMMIT_RESULT_CONDITION_FAILED, 0
NONE, PREPARED, RESOLVED, REJECTED = pb.TXN_STATE_NONE, pb.TXN_STATE_PREPARED, pb.TXN_STATE_COMMITTED, pb.TXN_STATE_ABORTED


def drops(message: bytes) -> bool:
    return LOST in message or (message[0] == PEER_REQUEST and STUCK in message and PASSED not in message)


def tables(node: Node) -> set[pathlib.Path]:
    return set((node.data / "data").glob("*.sst"))


class CrashWriter:
    def __init__(self, cluster: Cluster, former: Former) -> None:
        self.cluster, self.former, self.version = cluster, former, former.version
        self.first, self.second, self.third = cluster.nodes
        self.keyspaces = ["main", "strict"] if self.version >= 12 else ["main"]
        self.commits: list[Commit] = []
        self.wanted: list[tuple[Any, dict[bytes, int]]] = []  # each stuck request, and its state on the shards with these prefixes
        self.diverging: list[int] = []

    def shard(self, keyspace: str, prefix: bytes) -> int:
        return int([shard for shard in Cluster.shards(keyspace, self.first) if shard.start[4:] <= prefix][-1].id)

    def replica(self, node: Node, shard: int) -> Any:
        return next(it for it in admin(node, "ShardShow", shard=shard).replicas if it.node == self.ids[node])

    def lead(self, node: Node, shard: int) -> None:
        def leads() -> bool:
            for each in self.cluster.nodes:  # Only the leader accepts this.
                with contextlib.suppress(grpc.RpcError):
                    admin(each, "ShardTransferLeader", shard=shard, target_node=self.ids[node])
            return all(self.replica(each, shard).leader == self.ids[node] for each in self.cluster.nodes)
        wait(leads, DEADLINE, f"node {node.number} as the leader of shard {shard}")

    def prepare_cluster(self) -> None:
        self.ids = {node: number for number, node in self.cluster.node_ids().items()}
        if self.version >= 6:
            admin(self.first, "ClusterSettings", set=[{"name": name, "value": "off"} for name in ("balance", "leaders")])
        for keyspace in self.keyspaces:
            self.cluster.create(keyspace, 3, splits=[b"h", b"t"], strict=keyspace == "strict")
            for node, prefix in zip(self.cluster.nodes, PREFIXES):
                self.lead(node, self.shard(keyspace, prefix))
        if self.version >= 3:
            admin(self.first, "TopicCreate", keyspace="main", name="mail")
            wait(lambda: all(admin(node, "TopicList").topics for node in self.cluster.nodes), DEADLINE, "the topic")
        self.lead(self.third, CATALOG)
        for keyspace in self.keyspaces:  # Each stuck transaction deletes one of these rows on each of its shards.
            self.send(self.first, keyspace, [write(b"%s-old-%02d" % (prefix, it), b"old") for prefix in PREFIXES for it in range(30)])
        check_data(self.cluster.nodes, self.commits)

    def send(self, node: Node, keyspace: str, mutations: list[Any], result: int = COMMITTED, stuck: bool = False, **more: Any) -> Any:
        txn_id = (STUCK if stuck else b"plain-") + b"%010d" % len(self.commits)
        request, timestamp = pb.CommitRequest(keyspace=keyspace, txn_id=txn_id, mutations=mutations, **more), 0
        if result == UNANSWERED:
            error = node.data_service.Commit.future(request, timeout=1).exception()
            assert error is not None, f"{txn_id!r} was answered"
        else:
            answer = node.data_service.Commit(request, timeout=TIMEOUT)
            equal(answer.result, result, f"the result of {txn_id!r}")
            timestamp = answer.timestamp
        self.commits.append(Commit(base64.b64encode(request.SerializeToString()).decode(), result, timestamp, stuck))
        return request

    def part(self, keyspace: str, prefix: bytes, name: bytes, marker: bytes) -> list[Any]:
        """Returns one shard's share of a transaction. The counter shows if it is applied twice."""
        key = b"%s-%s" % (prefix, name)
        mutations = [write(key, marker + name), {"delete": {"key": b"%s-old-%02d" % (prefix, len(self.wanted))}},
                     {"merge": {"key": key + b"-counter", "type": pb.MERGE_TYPE_COUNTER, "amount": 1}}]
        if self.version >= 3 and keyspace == "main":
            mutations.append({"emit": {"topic": "mail", "key": key, "payload": key}})
        if self.version >= 10:
            mutations.append({"put_expiring": {"key": key + b"-expiring", "value": name, "ttl_ms": 3000 * DAY_MS}})
        return mutations

    def strand(self, node: Node, name: bytes, markers: dict[bytes, bytes], states: dict[bytes, int], result: int, **more: Any) -> None:
        """Sends a transaction with a part for each marker, which must stay in those states. The first part is its home."""
        for keyspace in self.keyspaces:
            mutations = [it for prefix, marker in markers.items() for it in self.part(keyspace, prefix, name, marker)]
            self.wanted.append((self.send(node, keyspace, mutations, result, stuck=True, **more), states))

    def strand_between_two(self, tag: bytes) -> None:
        """Each gateway leads a participant, which it reaches without the network."""
        self.strand(self.first, tag + b"-home-committed", {A: b"", M: PASSED}, {A: RESOLVED, M: PREPARED}, COMMITTED)
        self.strand(self.second, tag + b"-other-committed", {A: PASSED, M: b""}, {A: PREPARED, M: RESOLVED}, COMMITTED)
        self.strand(self.first, tag + b"-home-prepared", {A: b"", M: b""}, {A: PREPARED, M: NONE}, UNANSWERED)
        self.strand(self.second, tag + b"-other-prepared", {A: b"", M: b""}, {A: NONE, M: PREPARED}, UNANSWERED)
        self.strand(self.first, tag + b"-rejected", {A: b"", M: PASSED}, {A: REJECTED, M: PREPARED}, CONDITION_FAILED,
                    conditions=[{"key": b"a-missing", "exists": True}])

    def diverge(self) -> None:
        """The third node logs entries that it cannot replicate. The others then replace them without it."""
        self.diverging = [CATALOG, *(self.shard(keyspace, Z) for keyspace in self.keyspaces)]
        # The node that takes over the third shard can then decide its own parts of these three transactions. The other node cannot.
        self.strand(self.third, b"three-shards", {A: PASSED, M: PASSED, Z: b""}, {}, COMMITTED)
        for prefix in A, M:
            self.strand(self.third, b"tail-" + prefix, {prefix: PASSED, Z: LOST}, {}, UNANSWERED)
        for keyspace in self.keyspaces:
            self.send(self.third, keyspace, [write(b"z-tail-only", LOST * 2)], UNANSWERED)
        assert self.third.admin.KeyspaceCreate.future(pb.KeyspaceCreateRequest(name=LOST.decode(), replicas=3, shard_count=1), timeout=1).exception()
        admin(self.third, "DevBlock", nodes=[self.ids[self.first], self.ids[self.second]])
        for shard in self.diverging:
            wait(lambda: any(self.replica(node, shard).role == pb.RAFT_ROLE_LEADER for node in (self.first, self.second)), DEADLINE, "an election")
        for keyspace in self.keyspaces:
            shard = self.shard(keyspace, Z)
            for _ in range(self.replica(self.third, shard).last - self.replica(self.third, shard).commit):
                self.send(self.first, keyspace, [write(b"z-instead-%d" % len(self.commits), b"acknowledged")])

    def change_catalog(self) -> None:
        """The third node misses a new keyspace and a split. The change also makes the others flush."""
        before = [tables(node) for node in (self.first, self.second)]
        admin(self.first, "KeyspaceCreate", name="missed", replicas=3, shard_count=1)
        self.send(self.first, "missed", [write(b"key", b"acknowledged")])
        if self.version >= 6:
            command(self.former.built("lightcone"), self.first, f"shard split {self.shard('main', Z)} z-j")
        wait(lambda: all(tables(node) - old for node, old in zip((self.first, self.second), before)), DEADLINE, "a flush")
        time.sleep(5)  # for the flushes of the later catalog changes

    def state(self, request: Any, prefix: bytes) -> int:
        leader, shard = self.cluster.nodes[PREFIXES.index(prefix)], self.shard(request.keyspace, prefix)
        known = admin(leader, "TxnWhy", txn_id=request.txn_id)
        states = {it.shard: it.state for it in known.records} | {it.shard: PREPARED for it in known.holders}
        return int(states.get(shard, NONE))

    def check_states(self) -> None:
        for request, states in self.wanted:
            equal({prefix: self.state(request, prefix) for prefix in states}, states, f"the states of {request.txn_id!r}")
        prepared = {it.txn_id for node in (self.first, self.second) for it in admin(node, "TxnList").holders}
        self.commits = [commit._replace(undecided=commit.request.txn_id in prepared) for commit in self.commits]
        left = [request.keyspace for request, states in self.wanted if not states and request.txn_id in prepared]
        equal(sorted(left), sorted(self.keyspaces * 2), "the undecided transactions of the third shard")

    def everything(self) -> None:
        self.prepare_cluster()
        self.strand(self.third, b"all-prepared", {A: PASSED, M: PASSED}, {A: PREPARED, M: PREPARED}, COMMITTED)
        self.strand_between_two(b"flushed")
        self.diverge()
        self.change_catalog()
        flushed = tables(self.first), tables(self.second)
        self.strand_between_two(b"unflushed")
        self.check_states()
        for node in self.cluster.nodes:
            node.pause()
        assert (tables(self.first), tables(self.second)) == flushed, "the last transactions were flushed too"


def reset(cluster: Cluster, archive: pathlib.Path) -> None:
    for node in cluster.nodes:
        node.close()
        shutil.rmtree(node.data)
    unpack(archive, cluster)


def inspect_alone(writer: CrashWriter) -> None:
    """Starts each node without the others, so that it shows its logs and its catalog as they are stored."""
    def is_shown() -> bool:
        with contextlib.suppress(grpc.RpcError):
            logs[node] = [writer.replica(node, shard) for shard in writer.diverging]
            return all(replica.present for replica in logs[node])
        return False
    logs: dict[Node, list[Any]] = {}
    for node in writer.cluster.nodes:
        stored = b"".join(path.read_bytes() for path in (node.data / "log").iterdir())
        equal(LOST in stored, node is writer.third, f"whether the log of node {node.number} has the lost entries")
        node.start()
        wait(is_shown, DEADLINE, f"the replicas of node {node.number}")
        later = {it.name for it in admin(node, "KeyspaceList").keyspaces} - set(writer.keyspaces)
        equal(later, set() if node is writer.third else {"missed"}, f"the later keyspaces of node {node.number}")
        node.close()
    for shard, first, second, third in zip(writer.diverging, *logs.values()):
        is_replaced = all(other.term > third.term and other.last > third.commit for other in (first, second))
        assert third.last > third.commit and is_replaced, f"the logs of shard {shard} do not diverge: {first, second, third}"


def recover(cluster: Cluster, commits: list[Commit]) -> None:
    """The release itself must find the transactions undecided, and give the answers that the test expects of later releases."""
    for node in cluster.nodes:
        node.start()
    cluster.wait_until_whole(DEADLINE)
    check_recovered(cluster.nodes, commits)
    wait_until_served(cluster.nodes, commits)
    check_outcomes(cluster.nodes[2], commits)
    check_data(cluster.nodes, commits)


def generate(former: Former) -> None:
    advertised = [f"127.0.0.1:{port}" for port in free_ports(3)]
    cluster = cluster_at(former, 0, 3, extra=SETTINGS, advertise=[(peer, None) for peer in advertised])
    for node in cluster.nodes:
        node.program = former.built("lightconed")
    with contextlib.ExitStack() as stack:
        filters = [stack.enter_context(contextlib.closing(PeerFilter(address, node.peer, drops))) for node, address in zip(cluster.nodes, advertised)]
        writer = CrashWriter(stack.enter_context(cluster).found(), former)
        writer.everything()
        for node in cluster.nodes:
            node.close()
        folder, archive = pathlib.Path(cluster.directory.name), pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()), "archive")
        (folder / "expected.json").write_text(json.dumps({"commits": writer.commits, "isolated": writer.ids[writer.third]}, indent=1))
        pack(folder, archive)
        reset(cluster, archive)
        inspect_alone(writer)
        reset(cluster, archive)
        for it in filters:
            it.drops = lambda message: False
        recover(cluster, writer.commits)
        shutil.copyfile(archive, archive_of(former, "crashed"))


if __name__ == "__main__":
    for release in RELEASES:
        if not archive_of(release, "crashed").exists():
            generate(release)
            print(archive_of(release, "crashed").name, flush=True)
