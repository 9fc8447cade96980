# SPDX-License-Identifier: Apache-2.0
"""What the generator of the stored data directories and their test share: the clock, and the queries whose answers are compared."""
import base64
import hashlib
import os
import pathlib
import subprocess
import sys
import time
from typing import Any, Iterable

from google.protobuf.json_format import MessageToDict  # type: ignore[import]

from cluster import Cluster, Node, get, wait
from stubs import pb, rpc
from versions import HERE, Former

sys.path.append(str(HERE.parent / "cluster/etcd"))
from etcd_client import EVERYTHING  # noqa: E402
from etcd_servers import EtcdCluster  # noqa: E402

DAY_MS = 86400000
TIMEOUT = 30
HOMES = "carts@region1", "carts@region2"


def archive_of(former: Former, nodes: int = 1) -> pathlib.Path:
    return HERE / "data" / f"{former.version:02}-{former.commit}{'-cluster' * (nodes > 1)}.tar.xz"


def written_at_s(former: Former) -> int:
    """Returns the start of 2024, or of 2027 for versions with etcd keyspaces, whose revisions need a later date."""
    return 1798761600 if former.version >= 12 else 1704067200


def cluster_at(former: Former, age_s: int, nodes: int = 1) -> Cluster:
    """Returns a cluster for which this version's directories were written so many seconds ago."""
    shim = (HERE.parents[1] / "bazel-bin/tests/upgrade/clock_shim.so").resolve(strict=True)
    environment = {"LD_PRELOAD": str(shim), "CLOCK_SHIM_OFFSET_S": str(written_at_s(former) + age_s - int(time.time()))}
    cluster = EtcdCluster(nodes) if former.version >= 12 else Cluster(nodes)
    for node in cluster.nodes:
        node.environment = environment
    return cluster


def etcd(cluster: Cluster) -> Any:
    assert isinstance(cluster, EtcdCluster)
    cluster.wait_until_served()
    return cluster.clients[0]


def command(program: str, node: Node, line: str) -> None:
    """Runs a CLI command with the node's clock, beside its data directory."""
    subprocess.run([program, "--address", node.rpc, *line.split()], cwd=node.data.parent, env={**os.environ, **node.environment},
                   stdout=subprocess.DEVNULL, timeout=120, check=True)


def plain(value: Any) -> Any:
    if isinstance(value, bytes):
        return value.decode("latin-1") if len(value) <= 100 else "sha256:" + hashlib.sha256(value).hexdigest()
    return MessageToDict(value) if hasattr(value, "DESCRIPTOR") else value


def pick(messages: Iterable[Any], fields: str) -> list[dict[str, Any]]:
    """Returns the named fields of each message as JSON values. Fields that later versions add stay out of the comparison."""
    return [{name: plain(getattr(message, name)) for name in fields.split()} for message in messages]


def rows(node: Node, version: int, keyspace: str, **options: Any) -> list[dict[str, Any]]:
    pages = node.data_service.Scan(pb.ScanRequest(keyspace=keyspace, **options), timeout=TIMEOUT)
    return pick((row for page in pages for row in page.rows), "key value version expires_at" + (" type" if version >= 5 else ""))


def messages(node: Node, dead: bool = False) -> list[Any]:
    found: list[Any] = []
    request = pb.OutboxShowRequest(keyspace="main", topic="mail", dead=dead)
    while True:
        page = rpc.OutboxStub(node.channel).Show(request, timeout=TIMEOUT)
        found += page.effects
        if not page.resume:
            return found
        request.resume = page.resume


def admin(node: Node, method: str, **fields: Any) -> Any:
    request = pb.DESCRIPTOR.services_by_name["Admin"].methods_by_name[method].input_type.name
    return getattr(node.admin, method)(getattr(pb, request)(**fields), timeout=TIMEOUT)


def outcomes(node: Node, keyspace: str, commits: list[str]) -> list[dict[str, Any]]:
    requests = [pb.CommitRequest.FromString(base64.b64decode(text)) for text in commits]
    for request in requests:
        request.keyspace = keyspace
    return pick((node.data_service.Commit(request, timeout=TIMEOUT) for request in requests), "txn_id result timestamp failed_condition")


def restorable(cluster: Cluster) -> dict[str, Any]:
    """Reads the records of version 12 that a cluster backup preserves."""
    node, client = cluster.nodes[0], etcd(cluster)
    leases = sorted(it.ID for it in client.LeaseLeases().leases)
    return {
        "modes": {it.name: pick([it], "strict etcd") + pick([it.options], "provenance max_size max_ops max_bandwidth")
                  for it in admin(node, "KeyspaceList").keyspaces},
        "revocations": pick(admin(node, "RevocationList").revocations, "subject key_sha256 older_than_s"),
        "etcd keys": pick(client.Range(**EVERYTHING).kvs, "key value version lease"),
        "leases": [[it.ID, it.grantedTTL, *map(plain, it.keys)] for it in (client.LeaseTimeToLive(ID=lease, keys=True) for lease in leases)],
    }


def observe(cluster: Cluster, version: int, inputs: dict[str, Any]) -> dict[str, Any]:
    """Reads everything that a directory of this version holds. `inputs` has the commits to retry and the timestamp of a past snapshot."""
    node = cluster.nodes[0]
    if "followed" in inputs:
        wait(lambda: all(get(node, home, other.encode(), TIMEOUT) for home in HOMES for other in HOMES), 120, "replication between the homes")
    keyspaces = admin(node, "KeyspaceList").keyspaces
    ids = {keyspace.name: keyspace.id for keyspace in keyspaces}
    seen = {
        "cluster": plain(admin(node, "ClusterStatus").cluster_id),
        "keyspaces": pick(keyspaces, "id name replicas retention_ms ttl_ms" + (" policy" if version >= 6 else "")),
        "shards": pick(admin(node, "ShardList").shards, "id start end epoch"),
        "outcomes": outcomes(node, "main", inputs["commits"]),
        "rows": {name: rows(node, version, name) for name in ids},
        "past rows": rows(node, version, "main", consistency=pb.CONSISTENCY_AT, at=inputs["past"]),
        "history": [pick(admin(node, "KeyHistory", keyspace="main", key=key).versions, "kind timestamp size") for key in (b"both", b"counter")],
    }
    if version >= 3:
        seen["messages"] = pick(messages(node), "effect position id timestamp")
    if version >= 4:
        seen["dead letters"] = pick(messages(node, dead=True), "effect position id timestamp tries buried reason")
        seen["topics"] = pick(admin(node, "TopicList").topics, "keyspace name paused refusals_max visibility_ms bytes_max")
    if version >= 6:
        seen["settings"] = {item.name: item.value for item in admin(node, "ClusterSettings").settings if item.value != item.default_value}
    if version >= 7:
        seen["deleted keyspaces"] = pick(admin(node, "KeyspaceList", deleted=True).keyspaces, "id name")
    if version >= 8:
        seen["pins"] = pick(admin(node, "ShardRetain", keyspace_id=ids["main"]).pins, "id at until owner")
        seen["gc threshold"] = admin(node, "ShardRetain", keyspace_id=ids["collected"]).gc
    if version >= 9:
        seen["grants"] = pick(admin(node, "GrantList").grants, "id user role keyspace prefix by at")
        seen["tokens"] = pick(admin(node, "TokenList").tokens, "id user expires expired by at")
    if version >= 12:
        seen.update(restorable(cluster))
        seen["revisions"] = pick(etcd(cluster).Range(**EVERYTHING).kvs, "create_revision mod_revision")
        seen["name times"] = pick(keyspaces, "named_at previously_named_at")
        seen["writers"] = pick((writer for it in admin(node, "KeyHistory", keyspace="books", key=b"key").versions for writer in it.writers),
                               "txn_id user note")
        seen["backup status"] = pick(admin(node, "ShardRetain", keyspace_id=ids["main"]).backups, "id saved due")
        seen["restored outcomes"] = outcomes(node, "copy", inputs["copied"])
    if "followed" in inputs:
        reads = [node.data_service.Read(pb.ReadRequest(keyspace=home, keys=[b"conflict"]), timeout=TIMEOUT) for home in HOMES]
        seen["concurrent values"] = pick((other for read in reads for other in read.rows[0].others), "value")
    return seen
