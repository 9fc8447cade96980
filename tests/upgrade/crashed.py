# SPDX-License-Identifier: Apache-2.0
"""What the generator of the crashed clusters and their test share: the requests, and the checks after a restart.

The expected data follows from the requests and the rules of the protocol. It is not a recording of a release's answers.
"""
import base64
import collections
import contextlib
from typing import Any, NamedTuple

import grpc

from cluster import Cluster, Node, wait
from stored import TIMEOUT, admin, messages
from stubs import pb

LOST = b"lost-in-the-tail"  # is in every log entry that only the isolated node has
DEADLINE = 120


class Commit(NamedTuple):
    text: str  # the CommitRequest, in base64
    result: int  # the CommitResult that it must have after a restart; 0 if it must abort, and its client got no answer
    timestamp: int  # as acknowledged before the crash; 0 if it was not
    undecided: bool  # whether a shard still has it prepared

    @property
    def request(self) -> Any:
        return pb.CommitRequest.FromString(base64.b64decode(self.text))


def equal(found: object, wanted: object, what: str) -> None:
    assert found == wanted, f"{what}:\n  found  {found}\n  wanted {wanted}"


def state_after(commits: list[Commit]) -> tuple[dict[str, dict[bytes, bytes]], list[bytes]]:
    """Returns the rows of each keyspace, and the payloads of the outbox messages."""
    rows: dict[str, dict[bytes, bytes]] = collections.defaultdict(dict)
    payloads = []
    for request in (commit.request for commit in commits if commit.result == pb.COMMIT_RESULT_COMMITTED):
        keyspace = rows[request.keyspace]
        for mutation in request.mutations:
            kind = mutation.WhichOneof("kind")
            change = getattr(mutation, kind)
            if kind == "delete":
                del keyspace[change.key]
            elif kind == "merge":
                keyspace[change.key] = b"%d" % (int(keyspace.get(change.key, 0)) + change.amount)
            elif kind == "emit":
                payloads.append(change.payload)
            else:
                keyspace[change.key] = change.value
    return rows, sorted(payloads)


def scan(node: Node, keyspace: str, consistency: int) -> dict[bytes, bytes]:
    pages = node.data_service.Scan(pb.ScanRequest(keyspace=keyspace, consistency=consistency), timeout=TIMEOUT)
    return {row.key: row.value for page in pages for row in page.rows}


def wait_until_served(nodes: list[Node], commits: list[Commit]) -> None:
    def serves(node: Node, keyspace: str) -> bool:
        with contextlib.suppress(grpc.RpcError):
            return bool(scan(node, keyspace, pb.CONSISTENCY_STRONG))
        return False
    keyspaces = state_after(commits)[0]
    wait(lambda: all(serves(node, keyspace) for node in nodes for keyspace in keyspaces), DEADLINE, "a scan of every keyspace at every node")


def check_data(nodes: list[Node], commits: list[Commit]) -> None:
    """Each node has all of every committed transaction, once, and nothing of the others."""
    rows, payloads = state_after(commits)
    for node in nodes:
        equal({it.name for it in admin(node, "KeyspaceList").keyspaces}, set(rows), f"the keyspaces of node {node.number}")
        for keyspace, wanted in rows.items():
            equal(scan(node, keyspace, pb.CONSISTENCY_STRONG), wanted, f"{keyspace} at node {node.number}")
            wait(lambda: scan(node, keyspace, pb.CONSISTENCY_ANY) == wanted, DEADLINE, f"node {node.number}'s own copy of {keyspace}")
        if payloads:
            equal(sorted(it.effect.payload for it in messages(node)), payloads, f"the messages at node {node.number}")


def check_outcomes(node: Node, commits: list[Commit]) -> None:
    """A lookup and a retry both give the outcome, at the acknowledged timestamp. All versions of a transaction have that timestamp."""
    for commit in commits:
        request = commit.request
        what = f"{request.txn_id.decode()} in {request.keyspace}"
        lookup = pb.TxnStatusRequest(keyspace=request.keyspace, txn_id=request.txn_id, key=request.mutations[0].put.key)
        status = node.data_service.TxnStatus(lookup, timeout=TIMEOUT)
        equal((status.result, status.pending), (commit.result, False), f"the status of {what}")
        if commit.result:
            retried = node.data_service.Commit(request, timeout=TIMEOUT)
            equal((retried.result, retried.timestamp), (commit.result, commit.timestamp), f"the retry of {what}")
        if commit.result == pb.COMMIT_RESULT_COMMITTED:
            keys = [mutation.put.key for mutation in request.mutations if mutation.HasField("put")]
            found = node.data_service.Read(pb.ReadRequest(keyspace=request.keyspace, keys=keys), timeout=TIMEOUT).rows
            equal({status.timestamp, *(row.version for row in found if row.found)}, {commit.timestamp}, f"the timestamps of {what}")


def check_recovered(nodes: list[Node], commits: list[Commit]) -> None:
    """The undecided transactions really were undecided: a leader has had to recover each of them since it started."""
    def is_recovered(txn_id: bytes) -> bool:
        return any(event.kind == pb.TRACE_KIND_RECOVERING for node in nodes for event in admin(node, "TxnTrace", txn_id=txn_id).events)
    for txn_id in (commit.request.txn_id for commit in commits if commit.undecided):
        wait(lambda: is_recovered(txn_id), DEADLINE, f"the recovery of {txn_id.decode()}")
    wait(lambda: not any(admin(node, "TxnList").holder_count for node in nodes), DEADLINE, "the release of all locks")


def check_replicas_agree(cluster: Cluster) -> None:
    """All nodes have the same shards, and the three replicas of each compute the same new digest."""
    node = cluster.nodes[0]

    def ranges(each: Node) -> list[tuple[int, bytes, bytes]]:
        return [(shard.id, shard.start, shard.end) for shard in admin(each, "ShardList").shards]

    def replicas(shard: Any) -> Any:
        return admin(node, "ShardShow", shard=shard.id).replicas

    def agrees(keyspace: str, shard: Any, after: int) -> bool:
        digests = [(it.digest_index, it.digest) for it in replicas(shard)]
        assert len(set(digests)) == len(dict(digests)), f"the replicas of shard {shard.id} differ: {digests}"
        if len(digests) == 3 and len(set(digests)) == 1 and digests[0][0] > after:
            return True
        nudge = pb.CommitRequest(keyspace=keyspace, mutations=[{"delete": {"key": shard.start[4:] + b"\0"}}])
        node.data_service.Commit(nudge, timeout=TIMEOUT)  # Idle shards compute no digest.
        return False
    wait(lambda: all(ranges(each) == ranges(node) for each in cluster.nodes), DEADLINE, "the same shards at all nodes")
    waiting = [(keyspace.name, shard, max(it.commit for it in replicas(shard)))
               for keyspace in admin(node, "KeyspaceList").keyspaces for shard in Cluster.shards(keyspace.name, node)]

    def all_agree() -> bool:
        waiting[:] = [item for item in waiting if not agrees(*item)]
        return not waiting
    wait(all_agree, DEADLINE, "a digest from every replica")
    for each in cluster.nodes:  # A replica that differs is rebuilt, and would then agree.
        assert "replica.digest.differs" not in each.log_text() and "apply.contradiction" not in each.log_text(), f"see the log of node {each.number}"
