# SPDX-License-Identifier: Apache-2.0
"""What the generator of the stored data directories and their test share: the clock, and the queries whose answers are compared."""
import base64
import contextlib
import hashlib
import json
import os
import pathlib
import subprocess
import sys
import tarfile
import time
from typing import Any, Iterable, Iterator

import grpc
from google.protobuf.json_format import MessageToDict  # type: ignore[import]

import lightcone
from cluster import Cluster, Node, detail, get, wait
from stubs import pb, rpc
from versions import HERE, Former

sys.path.append(str(HERE.parent / "cluster/etcd"))
from etcd_client import EVERYTHING  # noqa: E402
from etcd_servers import EtcdCluster  # noqa: E402

DAY_MS = 86400000
TIMEOUT = 30
HOMES = "carts@region1", "carts@region2"
FEED_FILE = "feed.jsonl"
RUN_JOBS = "job run --secrets ."


def archive_of(former: Former, kind: str = "") -> pathlib.Path:
    """`kind` is empty for the single node, "cluster" or "crashed"."""
    return HERE / "data" / f"{former.version:02}-{former.commit}{kind and '-' + kind}.tar.xz"


def unpack(archive: pathlib.Path, cluster: Cluster, prefix: str = "") -> Any:
    """Extracts the files with this prefix into the cluster's folder, and returns expected.json."""
    with tarfile.open(archive) as files:
        files.extractall(cluster.directory.name, [entry for entry in files if entry.name.startswith(prefix)])
        expected = files.extractfile("expected.json")
        assert expected is not None
        return json.load(expected)


def written_at_s(former: Former) -> int:
    """Returns the start of 2024, or of 2027 for versions with etcd keyspaces, whose revisions need a later date."""
    return 1798761600 if former.version >= 12 else 1704067200


def clock_at(former: Former, age_s: int) -> dict[str, str]:
    """Returns the environment of a program for which this version's directories were written so many seconds ago."""
    shim = (HERE.parents[1] / "bazel-bin/tests/upgrade/clock_shim.so").resolve(strict=True)
    return {"LD_PRELOAD": str(shim), "CLOCK_SHIM_OFFSET_S": str(written_at_s(former) + age_s - int(time.time()))}


def cluster_at(former: Former, age_s: int, nodes: int = 1, **more: Any) -> Cluster:
    """Returns a cluster with that clock. `more` is passed to Cluster."""
    environment = clock_at(former, age_s)
    cluster = EtcdCluster(nodes, **more) if former.version >= 12 else Cluster(nodes, **more)
    for node in cluster.nodes:
        node.environment = environment
    return cluster


def wait_until_open(cluster: Cluster) -> None:
    """Waits until the started nodes have replaced their stored addresses, and all shards have leaders."""
    started = [node for node in cluster.nodes if node.process is not None]

    def has_new_addresses() -> bool:
        assert all(node.alive for node in started), "a node has exited"
        with contextlib.suppress(grpc.RpcError):
            return all({it.rpc_address for it in admin(node, "NodeList").nodes} >= {it.rpc for it in started} for node in started)
        return False
    wait(has_new_addresses, 120, "the new addresses")
    if started == cluster.nodes:
        cluster.wait_until_whole()


def etcd(cluster: Cluster) -> Any:
    assert isinstance(cluster, EtcdCluster)
    cluster.wait_until_served()
    return cluster.clients[0]


def command(program: str, node: Node, line: str) -> None:
    """Runs a CLI command with the node's clock, beside its data directory."""
    subprocess.run([program, "--address", node.rpc, *line.split()], cwd=node.data.parent, env={**os.environ, **node.environment},
                   stdout=subprocess.DEVNULL, timeout=120, check=True)


@contextlib.contextmanager
def running(program: str, node: Node, line: str) -> Iterator[None]:
    """Like `command`, for one that runs until it is stopped."""
    with subprocess.Popen([program, "--address", node.rpc, *line.split()], cwd=node.data.parent, env={**os.environ, **node.environment},
                          stdout=subprocess.DEVNULL) as process:
        try:
            yield
        finally:
            process.terminate()


def feed_events(node: Node) -> list[Any]:
    """Returns what the feed job has delivered."""
    path = node.data.parent / FEED_FILE
    return [json.loads(line) for line in path.read_bytes().split(b"\n")[:-1]] if path.exists() else []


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


def changes(node: Node, after: int) -> list[dict[str, Any]]:
    """Returns the changes of `main` from that timestamp until now."""
    now = node.data_service.Read(pb.ReadRequest(keyspace="main", keys=[b"both"]), timeout=TIMEOUT).header.hlc
    found: list[Any] = []
    stream = node.data_service.Watch(pb.WatchRequest(keyspace="main", after=after, resolved_interval_ms=200, expirations=True), timeout=TIMEOUT)
    for page in stream:
        found += page.changes
        if page.resolved >= now:
            break
    stream.cancel()
    return pick(sorted(found, key=lambda change: (change.timestamp, change.key)), "key timestamp value deleted expired expires_at")


def newest_epoch(node: Node, known: int = 0) -> int | None:
    """Returns None if the known epoch is not in the cluster's history."""
    try:
        _, call = node.admin.MapGet.with_call(pb.MapGetRequest(), timeout=TIMEOUT, metadata=[("lightcone-epoch", f"{known:016x}")])
    except grpc.RpcError as error:
        assert detail(error).reason == "WRONG_CLUSTER", error
        return None
    return int(dict(call.initial_metadata()).get("lightcone-epoch", f"{known:x}"), 16)


def etcd_history(cluster: Cluster, revisions: list[int]) -> list[str]:
    """Returns the value of `history` at each revision, or the error."""
    def read(revision: int) -> str:
        try:
            return str(plain(etcd(cluster).Range(key=b"history", revision=revision).kvs[0].value))
        except grpc.RpcError as error:
            return str(error.details())
    return [read(revision) for revision in revisions]


def collection_from_rows(db: lightcone.Database) -> dict[str, Any]:
    """Below version 14, a cluster has no collection calls. Index 1 is on the email, and index 2 on the city and the age."""
    def find(*prefix: Any) -> list[Any]:
        return [documents[lightcone.unpack(primary)] for _, primary in db.scan(("users", "index", *prefix))]
    documents = {lightcone.unpack(key)[2:]: json.loads(value) for key, value in db.scan(("users", "doc"))}
    expected = {((1, it["email"]) if "email" in it else (1, None, *key), key) for key, it in documents.items()}
    expected |= {((2, it["city"], it.get("age"), *key), key) for key, it in documents.items()}
    entries = {(lightcone.unpack(key)[2:], lightcone.unpack(primary)) for key, primary in db.scan(("users", "index"))}
    return {"by city": find(2, "Oslo"), "by email": find(1, "ada@flushed.example"), "problems": len(expected ^ entries)}


def collection(node: Node) -> dict[str, Any]:
    with lightcone.connect(f"lightcone://{node.rpc}/people", timeout=TIMEOUT) as db:
        if admin(node, "ClusterStatus").cluster_version < 14:
            return collection_from_rows(db)
        users = db.collection("users")
        return {"by city": [found.value for found in users.find("city", "Oslo")],
                "by email": [found.value for found in users.find("email", "ada@flushed.example")], "problems": len(users.verify())}


def restorable(cluster: Cluster, version: int) -> dict[str, Any]:
    """Reads the records from version 12 on that a cluster backup preserves."""
    node, client = cluster.nodes[0], etcd(cluster)
    leases = sorted(it.ID for it in client.LeaseLeases().leases)
    options = "provenance max_size max_ops max_bandwidth" + (" manual_compaction" if version >= 13 else "")
    seen = {
        "modes": {it.name: pick([it], "strict etcd") + pick([it.options], options)
                  for it in admin(node, "KeyspaceList").keyspaces if it.name != "lightcone-jobs"},
        "revocations": pick(admin(node, "RevocationList").revocations, "subject key_sha256 older_than_s"),
        "etcd keys": pick(client.Range(**EVERYTHING).kvs, "key value version lease"),
        "leases": [[it.ID, it.grantedTTL, *map(plain, it.keys)] for it in (client.LeaseTimeToLive(ID=lease, keys=True) for lease in leases)],
    }
    if version >= 13:
        seen["job definitions"] = pick(admin(node, "JobList").jobs, "name spec")
        seen["collection"] = collection(node)
    return seen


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
        seen.update(restorable(cluster, version))
        seen["revisions"] = pick(etcd(cluster).Range(**EVERYTHING).kvs, "create_revision mod_revision")
        seen["name times"] = pick(keyspaces, "named_at previously_named_at")
        seen["writers"] = pick((writer for it in admin(node, "KeyHistory", keyspace="books", key=b"key").versions for writer in it.writers),
                               "txn_id user note")
        seen["backup status"] = pick(admin(node, "ShardRetain", keyspace_id=ids["main"]).backups, "id saved due")
        seen["restored outcomes"] = outcomes(node, "copy", inputs["copied"])
    if version >= 13:
        seen["jobs"] = pick(admin(node, "JobList").jobs, "id paused created by status")
        late = (pb.CommitRequest(keyspace="main", txn_id=tag.ljust(16), mutations=[{"put": {"key": b"settled"}}])
                for tag in (b"flushed", b"unflushed"))
        seen["settled IDs"] = [node.data_service.Commit.future(request, timeout=TIMEOUT).code().name for request in late]
        seen["changes"] = changes(node, inputs["past"])
        seen["known epochs"] = [newest_epoch(node, epoch) is not None for epoch in (inputs["epoch"], inputs["epoch"] - 1)]
        seen["etcd history"] = etcd_history(cluster, inputs["revisions"])
    if "followed" in inputs:
        reads = [node.data_service.Read(pb.ReadRequest(keyspace=home, keys=[b"conflict"]), timeout=TIMEOUT) for home in HOMES]
        seen["concurrent values"] = pick((other for read in reads for other in read.rows[0].others), "value")
    return seen
