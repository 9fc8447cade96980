# SPDX-License-Identifier: Apache-2.0
"""Makes each call of the schema at one node of a cluster that is cut in two, and names the result in the words of docs/reference/partitions.md."""
import dataclasses
import json
import os
import threading
from collections.abc import Callable, Iterator
from typing import Any

import grpc

from cluster import Node, put_request
from stubs import generated_id, pb, rpc

KEYS = [b"alice", b"zoe"]  # one in each shard: "old" before the cut, "newest" after it
ADDED = b"bob"  # written after the cut
WORDS = {"DEADLINE_EXCEEDED": "times out", "UNAVAILABLE": "times out", "UNKNOWN_OUTCOME": "unknown",
         "FAILED_PRECONDITION": "refused", "ALREADY_EXISTS": "refused", "NOT_LEADER": "refused"}


class Refusal(Exception):
    """An ErrorDetail that came in a reply of a stream."""


@dataclasses.dataclass
class Side:
    node: Node
    before: int  # a timestamp from before the cut, and one from after it
    after: int
    shop: int  # the id of that keyspace
    token: int  # the id of one that can be revoked
    timeout: float

    def call(self, service: str, method: str, **fields: Any) -> Any:
        kind = pb.DESCRIPTOR.services_by_name[service].methods_by_name[method].input_type.name
        return getattr(getattr(rpc, f"{service}Stub")(self.node.channel), method)(getattr(pb, kind)(**fields), timeout=self.timeout)

    def snapshot(self, mode: str) -> dict[str, Any]:
        """Returns the fields of a read for a mode as the page words it."""
        name, _, detail = mode.partition(", ")
        more: dict[str, dict[str, int]] = {
            "": {},
            "token from before the partition": {"at_least": self.before}, "token from during the partition": {"at_least": self.after},
            "a time before the partition": {"at": self.before}, "a time during the partition": {"at": self.after},
            "bound longer than the partition": {"max_staleness_us": 3600 * 10**6}, "bound shorter than the partition": {"max_staleness_us": 1},
        }
        return {"keyspace": "shop", "consistency": "CONSISTENCY_" + name.strip("`"), **more[detail]}


def state(values: Any) -> str:
    return "/".join(sorted({value.decode() for value in values}))


def batch(side: Side, **item: Any) -> Any:
    request = pb.BatchRequest(items=[pb.BatchItem(timeout_ms=int(1000 * side.timeout), **item)])
    (response,) = side.node.data_service.Batch(iter([request]), timeout=side.timeout + 60)
    if response.replies[0].HasField("error"):
        raise Refusal(response.replies[0].error.status)
    return response.replies[0]


def transact(side: Side, *requests: dict[str, Any]) -> list[Any]:
    stream = (pb.TransactRequest(**fields) for fields in ({"begin": {"keyspace": "shop"}}, *requests, {"commit": {}}))
    responses = []
    for response in side.node.data_service.Transact(stream, timeout=side.timeout):
        if response.HasField("error"):
            raise Refusal(response.error.status)
        responses.append(response)
    return responses


def read(side: Side, method: str, mode: str) -> str:
    fields = side.snapshot(mode)
    if method == "Count":
        return {2: "old", 3: "newest"}[side.call("Data", "Count", **fields).count]
    if method == "Scan":
        return state(row.value for page in side.call("Data", "Scan", **fields) for row in page.rows)
    response = batch(side, read={"keys": KEYS, **fields}).read if method == "Batch" else side.call("Data", method, keys=KEYS, **fields)
    return state(row.value for row in response.rows)


def commit(side: Side, method: str, mode: str) -> str:
    """Writes to other keyspaces, so that the reads of `shop` stay as they are."""
    request = put_request("lonely" if "only voter" in mode else "notes", b"a%d" % side.node.number, b"v", txn_id=generated_id())
    if mode == "several shards":
        request.mutations.add(put={"key": b"z%d" % side.node.number})
    response = batch(side, commit=request).commit if method == "Batch" else side.node.data_service.Commit(request, timeout=side.timeout)
    return "works" if response.result == pb.COMMIT_RESULT_COMMITTED else str(response)


def txn_status(side: Side, method: str, mode: str) -> str:
    fields = {"keyspace": "shop", "key": KEYS[0], "txn_id": generated_id(), "settle": "settle" in mode}
    response = batch(side, txn_status=fields).txn_status if method == "Batch" else side.call("Data", method, **fields)
    return "works" if response.known == fields["settle"] else str(response)


def watch(side: Side) -> str:
    stream = side.call("Data", "Watch", keyspace="shop", after=side.before, resolved_interval_ms=200)
    seen = []
    try:
        for response in stream:
            seen += [change.key for change in response.changes]
            if response.resolved >= side.after:
                return "works" if sorted(seen) == sorted([*KEYS, ADDED]) else f"resolved with {seen}"
    finally:
        stream.cancel()
    return "no result"


def subscribe(side: Side) -> str:
    over = threading.Event()

    def requests() -> Iterator[Any]:
        yield pb.SubscribeRequest(keyspace="shop", topic="mail")
        over.wait()
    stream = rpc.OutboxStub(side.node.channel).Subscribe(requests(), timeout=side.timeout)
    try:
        return "works" if any(response.effects for response in stream) else "no result"
    finally:
        stream.cancel()
        over.set()


def acquire(side: Side) -> str:
    response = side.call("Data", "Acquire", keyspace="notes", key=b"lock%d" % side.node.number, owner=os.urandom(10), ttl_ms=1000,
                         txn_id=generated_id())
    return "works" if response.token else str(response)


def observe(side: Side) -> str:
    stream = side.call("Data", "Observe", keyspace="notes", key=b"free")
    try:
        return "held" if next(stream).HasField("holder") else "works"
    finally:
        stream.cancel()


def put_document(node: Node, collection: str, value: str, timeout: float) -> Any:
    write = {"collection": collection, "key": {"text": "ann"}, "put": json.dumps({"state": value})}
    return node.data_service.DocWrite(pb.DocWriteRequest(keyspace="notes", writes=[write], txn_id=generated_id()), timeout=timeout)


def collection_call(side: Side, method: str, mode: str) -> str:
    """Each side changes a collection of its own, so that `people` stays as it is."""
    own = f"own{side.node.number}"
    people = {"keyspace": "notes", "collection": "people"}
    if method in ("DocGet", "DocFind"):
        keys = {"keys": [{"text": "ann"}]} if method == "DocGet" else {}
        response = side.call("Data", method, consistency="CONSISTENCY_" + mode.strip("`"), **people, **keys)
        return "/".join(json.loads(document.json)["state"] for document in response.documents if document.json)
    if method == "DocWrite":
        response = put_document(side.node, own, "new", side.timeout)
        return "works" if response.timestamp else str(response)
    if method == "IndexChange":
        index = {"name": "by_state", "fields": [{"path": "state", "type": "string"}]}
        response = side.call("Data", method, keyspace="notes", collection=own, create=index)
        return "works" if response.changed else str(response)
    response = side.call("Data", method, **people)
    return str(response) if (response.indexes if method == "IndexList" else response.problems) else "works"


def data_or_outbox(side: Side, method: str, mode: str) -> str:
    if method.startswith(("Doc", "Index")):
        return collection_call(side, method, mode)
    if mode.split(",")[0].isupper():
        return read(side, method, mode)
    if "shard" in mode:
        return commit(side, method, mode)
    if mode.startswith("an outcome"):
        return txn_status(side, method, mode)
    absent = {"topic": "mail", "key": b"none", "position": "0" * 19 + "1"}
    others: dict[str, Callable[[], str]] = {
        "Transact": lambda: state(row.value for row in transact(side, {"get": {"keys": KEYS}})[1].rows.rows),
        "Watch": lambda: watch(side),
        "Hello": lambda: "works" if side.call("Data", "Hello").cluster_id else "no result",
        "Acquire": lambda: acquire(side),
        "Observe": lambda: observe(side),
        "Subscribe": lambda: subscribe(side),
        "Show": lambda: state(it.effect.payload for it in side.call("Outbox", "Show", keyspace="shop", topic="mail").effects),
        "Tally": lambda: ("old", "newest")[side.call("Outbox", "Tally", keyspace="shop").topics[0].effects],
        "Amend": lambda: ("no result", "works")[side.call("Outbox", "Amend", keyspace="shop", amendment="AMENDMENT_SKIP", effects=[absent]).absent],
    }
    return others[method]()


def admin(side: Side, method: str) -> str:
    """The keyspaces and shards that it names are made by partition_test.py."""
    fields: dict[str, dict[str, Any]] = {
        "ClusterSettings": {"set": [{"name": "splits", "value": "off"}]},
        "NodeChange": {"nodes": [3], "action": "NODE_ACTION_DECOMMISSION"},
        "NodeTrustClock": {"node": side.node.number},
        "KeyspaceCreate": {"name": "fresh", "replicas": 1},
        "KeyspaceAlter": {"keyspace": "notes", "retention_ms": 86400000},
        "KeyspaceDelete": {"keyspace": "to-delete"},
        "KeyspaceRestore": {"keyspace": "to-restore"},
        "KeyspaceErase": {"keyspace": "to-erase"},
        "KeyspaceFence": {"keyspace_id": side.shop},
        "TopicCreate": {"keyspace": "notes", "name": "fresh"},
        "TopicDelete": {"keyspace": "notes", "name": "old", "force": True},
        "TopicAlter": {"keyspace": "shop", "name": "mail", "refusals_max": 5},
        "ShardShow": {"shard": 16},
        "ShardPlace": {"shard": 18, "voters": [1]},
        "ShardCancel": {"shard": 19},
        "ShardUnsafeRecover": {"shard": 16, "gone": [1, 2] if side.node.number == 3 else [3]},
        "ClusterUnsafeRecover": {"gone": [1, 2] if side.node.number == 3 else [3]},
        "ShardSplit": {"shard": 17, "key": b"x"},
        "ShardMerge": {"shard": 24, "right": 25},
        "ShardRetain": {"keyspace_id": side.shop},
        "FollowerSet": {"keyspace_id": side.shop, "pin": {"id": 1, "follower": {}}, "ttl_ms": 1, "claim": True},
        "ShardTransferLeader": {"shard": 16, "target_node": 2},
        "TxnWhy": {"txn_id": generated_id()},
        "TxnTrace": {"txn_id": generated_id()},
        "NodeRescue": {"keyspace": "shop"},
        "KeyHistory": {"keyspace": "shop", "key": KEYS[0]},
        "RecordExport": {"keyspace_id": side.shop, "at": 1},
        "RecordImport": {"keyspace_id": side.shop},
        "GrantAdd": {"user": "bob", "role": "ROLE_OPERATOR"},
        "GrantRemove": {"user": "ann"},
        "TokenCreate": {"user": "bob"},
        "TokenRevoke": {"id": side.token},
        "JobChange": {"action": "JOB_ACTION_CREATE", "name": "nightly", "spec": {"kind": "JOB_KIND_BACKUP", "destination": "/backups"}},
        "CertRevoke": {"add": {"subject": "user/bob", "key_sha256": "0" * 64}},
    }
    try:
        side.call("Admin", method, **fields.get(method, {}))
    except grpc.RpcError as error:
        # No move is waiting to be cancelled, and only the catalogue's leader can say so.
        if (method, error.details()) != ("ShardCancel", "no operation is under way"):
            raise
    return "works"


def outcome(side: Side, service: str, method: str, mode: str) -> set[str]:
    """Returns the words of the page that fit what happened."""
    try:
        return {admin(side, method) if service == "Admin" else data_or_outbox(side, method, mode)}
    except Refusal as error:
        status = str(error)
    except grpc.RpcError as error:
        details = [value for key, value in error.trailing_metadata() or () if key == "lightcone-error-bin"]
        if not details:  # the client's own clock has run out, which says nothing of the effect
            return {"times out", "unknown"} if error.code() == grpc.StatusCode.DEADLINE_EXCEEDED else {error.details()}
        status = pb.ErrorDetail.FromString(details[0]).status
    if status == "UNAVAILABLE" and method in ("Watch", "Subscribe"):
        return {"ends"}
    return {WORDS.get(status, status)}
