# SPDX-License-Identifier: Apache-2.0
"""Users at real nodes with TLS: each method against each kind of caller, prefixes, streams that lose their grant, the audit."""
import hashlib
import os
import pathlib
import queue
import re
import signal
import subprocess
import tempfile
import unittest

import grpc
from google.protobuf import descriptor_pb2
from grpc_tools import protoc

from cluster import LIGHTCONE, ROOT, Cluster, get, put, put_request, serves, wait
from log_lines import line, lines, parse
from scrape import is_ready, page, series
from secure import SecureCluster, tls_dir
from stubs import pb

OK, DENIED, UNKNOWN = "passes", "PERMISSION_DENIED", "UNAUTHENTICATED"
DATA, OUTBOX, ADMIN = "lightcone.v1.Data/", "lightcone.v1.Outbox/", "lightcone.v1.Admin/"
POSITION = "0" * 19 + "1"
NONE = 999999  # the id of no node, shard or token


def methods():
    """Returns the descriptor of each method of each schema under its path."""
    folder = ROOT / "api/proto"
    with tempfile.NamedTemporaryFile() as out:
        assert protoc.main(["protoc", f"-I{folder}", f"--descriptor_set_out={out.name}", *(path.name for path in folder.glob("*.proto"))]) == 0
        files = descriptor_pb2.FileDescriptorSet.FromString(out.read()).file
    return {f"{file.package}.{service.name}/{method.name}": method for file in files for service in file.service for method in service.method}


METHODS = methods()


class Stream:
    """A call of any kind, with its messages sent and received one by one."""

    def __init__(self, caller, path, *requests):
        self.out = queue.Queue()
        answer = getattr(pb, METHODS[path].output_type.removeprefix(".lightcone.v1."), None)
        call = caller.channel.stream_stream(f"/{path}", lambda item: item if isinstance(item, bytes) else item.SerializeToString(),
                                            answer and answer.FromString)
        for request in requests:
            self.out.put(request)
        if not METHODS[path].client_streaming:
            self.out.put(None)
        self.call = call(iter(self.out.get, None), timeout=60, metadata=caller.metadata)
        self.call.add_callback(lambda: self.out.put(None))

    def ask(self, request):
        self.out.put(request)
        return next(self.call)

    def end(self):
        """Reads to the end, and returns the status with the messages."""
        messages = []
        try:
            for message in self.call:
                messages.append(message)
        except grpc.RpcError as error:
            return error.code().name, messages
        return error_in(messages[-1]) or "OK", messages


def error_in(message):
    """Returns the status of an error that Batch or Transact has put into a message."""
    if isinstance(message, pb.BatchResponse):
        message = message.replies[0]
    return message.error.status if isinstance(message, (pb.BatchReply, pb.TransactResponse)) else ""


class Caller:
    def __init__(self, channel, token=None):
        self.channel = channel
        self.metadata = [("authorization", f"Bearer {token}")] if token else []

    def call(self, path, request):
        return next(Stream(self, path, request).call)

    def status(self, path, *requests):
        """Returns the first status other than OK among the answers to the requests."""
        stream = Stream(self, path, *requests)
        try:
            return next(filter(None, (error_in(next(stream.call)) for _ in requests)), "OK")
        except grpc.RpcError as error:
            return error.code().name
        finally:
            stream.call.cancel()

    def verdict(self, path, *requests):
        status = self.status(path, *requests)
        assert status not in ("UNAVAILABLE", "DEADLINE_EXCEEDED", "UNIMPLEMENTED", "INTERNAL"), (path, status)
        return status if status in (DENIED, UNKNOWN) else OK


def write(key, **kind):
    return pb.Mutation(**(kind or {"put": pb.Put(key=key, value=b"v")}))


def commit(*mutations, keyspace="shop", **more):
    return pb.CommitRequest(keyspace=keyspace, txn_id=os.urandom(16), mutations=mutations, **more)


def read(*keys, keyspace="shop", **more):
    return pb.ReadRequest(keyspace=keyspace, keys=keys, **more)


def batch(**item):
    return pb.BatchRequest(items=[pb.BatchItem(tag=1, **item)])


def begin(keyspace="shop"):
    return pb.TransactRequest(begin=pb.TransactBegin(keyspace=keyspace))


def step(**request):
    return pb.TransactRequest(**request)


def effect(key):
    return pb.EffectRef(topic="mail", key=key, position=POSITION)


# The callers that pass. Requests that would change the cluster name something that it lacks.
ADMINS = {"root", "admin"}
OPERATORS = ADMINS | {"operator", "node"}
WRITERS = ADMINS | {"writer", "writer's token"}
READERS = WRITERS | {"reader"}
USERS = OPERATORS | READERS | {"removed", "elsewhere"}
STRANGERS = {"nobody", "removed's token", "wrong token", "foreign"}
ROWS = [
    ("grpc.health.v1.Health/Check", USERS | STRANGERS, b""),
    ("grpc.health.v1.Health/Watch", USERS | STRANGERS, b""),
    ("grpc.reflection.v1.ServerReflection/ServerReflectionInfo", USERS, b"\x3a\x00"),
    ("grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", USERS, b"\x3a\x00"),
    (DATA + "Hello", USERS | STRANGERS, b""),
    (DATA + "Read", READERS, read(b"k")),
    (DATA + "Scan", READERS, pb.ScanRequest(keyspace="shop")),
    (DATA + "Count", READERS, pb.CountRequest(keyspace="shop")),
    (DATA + "Watch", READERS, pb.WatchRequest(keyspace="shop")),
    (DATA + "Observe", READERS, pb.ObserveRequest(keyspace="shop", key=b"lock")),
    (DATA + "Acquire", WRITERS, pb.AcquireRequest(keyspace="shop", key=b"lock", owner=bytes(10), ttl_ms=100, txn_id=b"2" * 16)),
    (DATA + "DocGet", READERS, pb.DocGetRequest(keyspace="shop", collection="c", keys=[pb.DocKey(text="k")])),
    (DATA + "DocFind", READERS, pb.DocFindRequest(keyspace="shop", collection="c")),
    (DATA + "DocWrite", WRITERS, pb.DocWriteRequest(keyspace="shop", writes=[pb.DocMutation(collection="c", key=pb.DocKey(text="k"), put="{}")])),
    (DATA + "IndexList", READERS, pb.IndexListRequest(keyspace="shop", collection="c")),
    (DATA + "IndexChange", WRITERS, pb.IndexChangeRequest(keyspace="shop", collection="c", drop="missing")),
    (DATA + "IndexVerify", READERS, pb.IndexVerifyRequest(keyspace="shop", collection="c")),
    (DATA + "IndexVerify", WRITERS, pb.IndexVerifyRequest(keyspace="shop", collection="c", repair=True)),
    (DATA + "Commit", WRITERS, commit(write(b"k"))),
    (DATA + "Commit", WRITERS, commit(write(b"k", put_expiring=pb.PutExpiring(key=b"k", expires_at=0)))),
    (DATA + "Commit", READERS, commit(conditions=[pb.Condition(key=b"k", exists=True)])),
    (DATA + "TxnStatus", READERS, pb.TxnStatusRequest(keyspace="shop", txn_id=b"1" * 16, key=b"k")),
    (DATA + "TxnStatus", WRITERS, pb.TxnStatusRequest(keyspace="shop", txn_id=b"1" * 16, key=b"k", settle=True)),
    (DATA + "Batch", READERS, batch(read=read(b"k"))),
    (DATA + "Batch", WRITERS, batch(commit=commit(write(b"k")))),
    (DATA + "Transact", READERS, begin(), step(get=pb.TransactGet(keys=[b"k"])), step(commit=pb.TransactCommit())),
    (DATA + "Transact", WRITERS, begin(), step(get=pb.TransactGet(keys=[b"k"], for_update=True)), step(rollback=pb.TransactRollback())),
    (DATA + "Transact", WRITERS, begin(), step(write=pb.TransactWrite(mutations=[write(b"k")]))),
    (OUTBOX + "Show", READERS, pb.OutboxShowRequest(keyspace="shop", topic="mail")),
    (OUTBOX + "Subscribe", WRITERS, pb.SubscribeRequest(keyspace="shop", topic="mail")),
    (OUTBOX + "Tally", READERS | OPERATORS, pb.OutboxTallyRequest(keyspace="shop")),
    (OUTBOX + "Amend", WRITERS, pb.OutboxAmendRequest(keyspace="shop", amendment=pb.AMENDMENT_SKIP, effects=[effect(b"k")])),
    (ADMIN + "KeyHistory", READERS, pb.KeyHistoryRequest(keyspace="shop", key=b"k")),
    (ADMIN + "NodeRescue", READERS, pb.NodeRescueRequest(keyspace="shop")),
    (ADMIN + "TopicList", READERS | OPERATORS, pb.TopicListRequest(keyspace="shop")),
    (ADMIN + "KeyspaceHomes", READERS | OPERATORS, pb.KeyspaceHomesRequest(keyspace="shop")),
    *((ADMIN + name, USERS, b"") for name in ("WhoAmI", "ClusterStatus", "MapGet", "KeyspaceList", "KeyspaceHomes", "TopicList")),
    *((ADMIN + name, OPERATORS, b"") for name in (
        "NodeList", "NodeShow", "NodeSkew", "OpList", "ShardList", "ShardShow", "ShardHeat", "ShardTroubles", "TxnList", "TxnWhy", "TxnTrace",
        "NodeLog", "NodeInspect", "RevocationList", "JobList",
        "GrantList", "TokenList", "ClusterSettings", "ShardRetain", "ShardUnsafeRecover", "ClusterUnsafeRecover")),
    (ADMIN + "NodeChange", OPERATORS, pb.NodeChangeRequest(nodes=[NONE], action=pb.NODE_ACTION_DRAIN, plan=True)),
    (ADMIN + "ShardPlace", OPERATORS, pb.ShardPlaceRequest(shard=NONE, plan=True)),
    (ADMIN + "ShardPlace", ADMINS, pb.ShardPlaceRequest(shard=NONE, plan=True).SerializeToString() + b"\x28\x00"),  # plan is taken back
    (ADMIN + "TokenList", ADMINS, pb.TokenListRequest(hashes=True)),
    *((ADMIN + name, ADMINS, b"") for name in ("RecordExport", "RecordImport")),
    (ADMIN + "ClusterSettings", ADMINS, pb.ClusterSettingsRequest(set=[pb.Setting(name="none", value="1")])),
    (ADMIN + "ShardRetain", ADMINS, pb.ShardRetainRequest(pin=pb.Pin())),
    (ADMIN + "ShardRetain", ADMINS, pb.ShardRetainRequest(release=1)),
    (ADMIN + "ClusterUnsafeRecover", ADMINS, pb.ClusterUnsafeRecoverRequest(confirm=1)),
    (ADMIN + "ShardUnsafeRecover", ADMINS, pb.ShardUnsafeRecoverRequest(shard=NONE, confirm=1)),
    *((ADMIN + name, ADMINS, b"") for name in (
        "ClusterInit", "ClusterUpgrade", "NodeChange", "KeyspaceCreate", "KeyspaceAlter", "KeyspaceDelete", "KeyspaceRestore", "KeyspaceErase",
        "TopicCreate", "TopicAlter", "ShardPlace", "ShardCancel", "ShardSplit", "ShardMerge", "ShardTransferLeader",
        "GrantAdd", "GrantRemove", "TokenCreate", "CertRevoke", "JobChange",
        "TopicDelete", "KeyspaceFence", "FollowerSet", "TokenRevoke", "NodeTrustClock", "NodePurge",
        "DevBlock", "DevClock")),
]


class Case(unittest.TestCase):
    """A cluster with the keyspaces shop and other. Each test has users of its own."""
    count = 1

    @classmethod
    def setUpClass(cls):
        cls.cluster = SecureCluster(cls.count, http=True)
        cls.node = cls.cluster.nodes[0]
        cls.audit = cls.cluster.path / "audit.log"
        cls.node.config.write_text(f"{cls.node.config.read_text()}audit: {{file: {cls.audit}}}\n")
        cls.enterClassContext(cls.cluster).found()
        cls.cluster.create("shop", shards=0, replicas=cls.count, splits=[b"ca/secret", b"eu/m", b"us/secret"])
        cls.cluster.create("other", shards=1, replicas=cls.count)
        for keyspace in ("shop", "other"):
            cls.node.admin.TopicCreate(pb.TopicCreateRequest(keyspace=keyspace, name="mail"), timeout=30)

    def grant(self, user, role, keyspace="", prefix=b""):
        request = pb.GrantAddRequest(user=user, role=pb.Role.Value(f"ROLE_{role.upper()}"), keyspace=keyspace, prefix=prefix)
        return self.node.admin.GrantAdd(request, timeout=30).grant.id

    def remove(self, user, grant=0):
        return self.node.admin.GrantRemove(pb.GrantRemoveRequest(user=user, id=grant), timeout=30)

    def token(self, user, **more):
        return self.node.admin.TokenCreate(pb.TokenCreateRequest(user=user, **more), timeout=30).secret

    def caller(self, folder=None, token=None, node=0):
        return Caller(self.enterContext(self.cluster.channel(folder or self.cluster.pki.anonymous(), node)), token)

    def user(self, name, *grant, node=0):
        if grant:
            self.grant(name, *grant)
        return self.caller(self.cluster.pki.client(name), node=node)

    def audited(self, event, **fields):
        wanted = {"event": event, **fields}
        return [item for item in parse(self.audit.read_text()) if wanted.items() <= item.items()]


class MethodsTest(Case):
    """Has a cluster of its own, since its many kinds of refusals fill the table of the audit."""

    def test_each_method_has_a_row(self):
        self.assertEqual({row[0] for row in ROWS}, set(METHODS))

    def test_each_method_against_each_caller(self):
        callers = {
            "root": self.caller(self.cluster.root), "admin": self.user("admin", "admin"), "operator": self.user("operator", "operator"),
            "node": self.caller(tls_dir(self.node)), "writer": self.user("writer", "writer", "shop"),
            "writer's token": self.caller(token=self.token("writer")), "reader": self.user("reader", "reader", "shop"),
            "elsewhere": self.user("elsewhere", "writer", "other"), "removed": self.user("removed", "admin"),
            "removed's token": self.caller(token=self.token("removed")), "nobody": self.caller(),
            "wrong token": self.caller(token=self.token("admin")[:-64] + "0" * 64),
            "foreign": self.caller(self.cluster.pki.client("root", cluster="another"), token=self.token("admin"))}
        self.assertEqual(set(callers), USERS | STRANGERS)
        self.assertEqual(callers["removed's token"].status(ADMIN + "NodeList", b""), "OK")
        self.remove("removed")
        for path, allowed, *requests in ROWS:
            with self.subTest(path=path, requests=requests):
                found = {name: caller.status(path, *requests) if name in STRANGERS - allowed else caller.verdict(path, *requests)
                         for name, caller in callers.items()}
                # So many wrong tokens may pass for a flood.
                found.update({name: UNKNOWN for name in ("wrong token", "removed's token") if found[name] == "RESOURCE_EXHAUSTED"})
                self.assertEqual(found, {name: OK if name in allowed else UNKNOWN if name in STRANGERS else DENIED for name in callers})


class GrantsTest(Case):
    def test_a_prefix_holds_for_each_field_with_a_key(self):
        app = self.user("keys", "writer", "shop", b"eu/")
        snapshot = put(self.node, "shop", b"eu/0", b"v").timestamp
        fine = write(b"eu/fine")

        def calls(key):
            mutations = [write(key), write(key, delete=pb.Delete(key=key)), write(key, merge=pb.Merge(key=key, type=pb.MERGE_TYPE_COUNTER)),
                         write(key, assign=pb.Assign(key=key, type=pb.MERGE_TYPE_REGISTER, value=b"v")),
                         write(key, put_expiring=pb.PutExpiring(key=key, ttl_ms=1000)),
                         write(key, emit=pb.Effect(topic="mail", key=key)), write(key, consume=effect(key))]
            condition = pb.Condition(key=key, absent=True)
            status = pb.TxnStatusRequest(keyspace="shop", txn_id=b"2" * 16, key=key)
            yield from ((DATA + "Commit", commit(fine, item)) for item in mutations)
            yield from ((DATA + "Batch", batch(commit=commit(fine, item))) for item in mutations)
            yield from ((DATA + "Transact", begin(), step(write=pb.TransactWrite(mutations=[fine, item]))) for item in mutations)
            yield DATA + "Commit", commit(fine, conditions=[condition])
            yield DATA + "Commit", commit(fine, reads=[pb.ReadSpan(start=key)], snapshot=snapshot)
            yield DATA + "Read", read(b"eu/fine", key)
            yield DATA + "Batch", batch(read=read(b"eu/fine", key))
            yield DATA + "TxnStatus", status
            yield DATA + "Batch", batch(txn_status=status)
            yield DATA + "Transact", begin(), step(get=pb.TransactGet(keys=[b"eu/fine", key]))
            yield DATA + "Transact", begin(), step(commit=pb.TransactCommit(conditions=[condition]))
            yield ADMIN + "KeyHistory", pb.KeyHistoryRequest(keyspace="shop", key=key)
            yield OUTBOX + "Amend", pb.OutboxAmendRequest(keyspace="shop", amendment=pb.AMENDMENT_SKIP, effects=[effect(b"eu/fine"), effect(key)])
            yield OUTBOX + "Show", pb.OutboxShowRequest(keyspace="shop", topic="mail", start=b"eu/", end=b"eu0", resume=bytes(10) + key)

        for key, expected in (b"eu/", OK), (b"eu/\xff\xff", OK), (b"eu", DENIED), (b"eu0", DENIED), (b"eu.\xff", DENIED):
            for call in calls(key):
                with self.subTest(call=call):
                    self.assertEqual(app.verdict(*call), expected)

    def test_a_range_that_is_granted_in_part_is_refused(self):
        app = self.user("ranges", "writer", "shop", b"eu/")
        self.grant("ranges", "writer", "*", b"eu0")
        snapshot = put(self.node, "shop", b"eu/0", b"v").timestamp

        def calls(**bounds):
            yield DATA + "Scan", pb.ScanRequest(keyspace="shop", **bounds)
            yield DATA + "Scan", pb.ScanRequest(keyspace="shop", reverse=True, limit=1, **bounds)
            yield DATA + "Count", pb.CountRequest(keyspace="shop", **bounds)
            yield DATA + "Watch", pb.WatchRequest(keyspace="shop", **bounds)
            yield DATA + "Transact", begin(), step(scan=pb.TransactScan(**bounds))
            yield OUTBOX + "Show", pb.OutboxShowRequest(keyspace="shop", topic="mail", **bounds)
            if all(bounds.values()):
                delete = pb.Mutation(delete_range=pb.DeleteRange(**bounds))
                yield DATA + "Commit", commit(delete)
                yield DATA + "Transact", begin(), step(write=pb.TransactWrite(mutations=[delete]))
                yield DATA + "Commit", commit(reads=[pb.ReadSpan(**bounds)], snapshot=snapshot)

        for start, end, expected in ((b"eu/", b"eu0", OK), (b"eu/a", b"eu1", OK), (b"eu/", b"eu1\0", DENIED), (b"eu", b"eu0", DENIED),
                                     (b"eu/", b"", DENIED), (b"", b"eu0", DENIED)):
            for call in calls(start=start, end=end):
                with self.subTest(call=call):
                    self.assertEqual(app.verdict(*call), expected)
        self.assertEqual(app.verdict(OUTBOX + "Subscribe", pb.SubscribeRequest(keyspace="shop", topic="mail")), DENIED)
        self.assertEqual(app.verdict(OUTBOX + "Tally", pb.OutboxTallyRequest(keyspace="shop")), DENIED)

    def test_a_refused_commit_names_its_field_and_applies_nothing(self):
        app = self.user("half", "writer", "shop", b"eu/")
        error = app.call(DATA + "Batch", batch(commit=commit(write(b"eu/half"), write(b"us/half")))).replies[0].error
        self.assertEqual((error.status, error.field, error.retryable), (DENIED, "mutations[1]", False))
        self.assertEqual(error.message, "user 'half' may not write this key of keyspace 'shop'")
        self.assertIsNone(get(self.node, "shop", b"eu/half"))

    def test_a_user_learns_of_its_own_keys_only(self):
        app = self.user("curious", "reader", "shop", b"eu/")
        shown = app.call(ADMIN + "MapGet", b"")
        self.assertEqual([item.name for item in shown.keyspaces], ["shop"])
        self.assertEqual(sorted((item.start[4:], item.end[4:]) for item in shown.shards), [(b"eu/", b"eu/m"), (b"eu/m", b"eu0")])
        self.assertEqual([item.name for item in app.call(ADMIN + "KeyspaceList", b"").keyspaces], ["shop"])
        self.assertEqual([item.keyspace for item in app.call(ADMIN + "TopicList", b"").topics], ["shop"])
        self.assertEqual({field.name for field, _ in app.call(ADMIN + "ClusterStatus", b"").ListFields()},
                         {"cluster_id", "initialized", "version", "cluster_version", "hlc", "served_by"})
        errors = [app.call(DATA + "Batch", batch(read=read(b"eu/", keyspace=name))).replies[0].error for name in ("other", "absent")]
        self.assertEqual((errors[0].status, errors[0]), (DENIED, errors[1]))
        self.grant("curious", "reader", "other")
        self.assertIn("other", [item.name for item in app.call(ADMIN + "MapGet", pb.MapGetRequest(since_version=shown.version)).keyspaces])
        self.remove("curious")
        self.assertEqual({field.name for field, _ in app.call(ADMIN + "MapGet", b"").ListFields()}, {"version", "cluster_id"})

    def test_a_grant_follows_a_replacement_and_an_old_id_is_not_found(self):
        self.cluster.create("live", shards=1, replicas=1).create("staged", shards=1, replicas=1)
        app = self.user("moved", "reader", "live")
        by_id = read(b"k", keyspace="", keyspace_id=app.call(ADMIN + "KeyspaceList", b"").keyspaces[0].id)
        self.assertEqual(app.status(DATA + "Read", by_id), "OK")
        watch = Stream(app, DATA + "Watch", pb.WatchRequest(keyspace="live"))
        next(watch.call)
        admin = self.user("mover", "admin")
        admin.call(ADMIN + "KeyspaceAlter", pb.KeyspaceAlterRequest(keyspace="staged", name="live", replace=True, by="somebody else"))
        self.assertEqual((app.status(DATA + "Read", by_id), watch.end()[0]), ("NOT_FOUND", "NOT_FOUND"))
        self.assertEqual(app.status(DATA + "Read", read(b"k", keyspace="live")), "OK")
        self.assertEqual(admin.call(ADMIN + "KeyspaceList", pb.KeyspaceListRequest(deleted=True)).keyspaces[0].deletion.by, "mover")

    def test_a_certificate_counts_before_a_token(self):
        self.grant("lender", "admin")
        both = self.caller(self.cluster.pki.client("borrower"), token=self.token("lender"))
        self.assertEqual(both.status(ADMIN + "NodeList", b""), DENIED)
        self.assertEqual(self.caller(self.cluster.pki.node("root")).status(ADMIN + "DevClock", b""), DENIED)
        self.assertEqual(self.caller(self.cluster.pki.node("lender")).status(DATA + "Read", read(b"k")), DENIED)

    def test_malformed_tokens_are_refused(self):
        self.grant("typo", "reader", "shop")
        token = self.token("typo")
        _, number, secret = token.split("_")
        self.assertEqual(self.caller(token=token).status(DATA + "Read", read(b"k")), "OK")
        for wrong in (token[:-1], token + "0", "lc_", "lc__" + secret, secret, f"lc_{int(number) + 2 ** 64}_{secret}", f"lc_{NONE}_{secret}"):
            with self.subTest(token=wrong):
                wait(lambda: self.caller(token=wrong).status(DATA + "Read", read(b"k")) == UNKNOWN, 10, "a refusal")

    def test_a_flood_of_wrong_tokens_keeps_no_right_one_out(self):
        self.grant("steady", "reader", "shop")
        right, wrong = self.caller(token=self.token("steady")), self.caller(token="lc_1_" + "0" * 64)
        ask = wrong.channel.unary_unary(f"/{ADMIN}WhoAmI")

        def floods():
            calls = [ask.future(b"", metadata=wrong.metadata, timeout=60) for _ in range(300)]
            self.assertEqual(right.status(DATA + "Read", read(b"k")), "OK")
            return {call.code().name for call in calls} == {UNKNOWN, "RESOURCE_EXHAUSTED"}
        wait(floods, 60, "a flood")
        self.assertGreater(series(self.node)['rpc_refused_total{reason="tokens"}'], 0)
        wait(lambda: wrong.status(ADMIN + "WhoAmI", b"") == UNKNOWN, 30, "the end of the flood")

    def test_the_command_works_with_one_prefix(self):
        self.grant("shell", "writer", "shop", b"eu/cli/")
        environment = {**os.environ, "LIGHTCONE_CERTS": str(self.cluster.pki.anonymous()), "LIGHTCONE_TOKEN": self.token("shell")}
        start = [LIGHTCONE, "--address", self.node.rpc]

        def run(*words, stdin="", fails=False):
            done = subprocess.run([*start, *words], input=stdin, env=environment, capture_output=True, text=True, timeout=60, check=False)
            self.assertEqual(done.returncode != 0, fails, done.stderr)
            return done.stderr if fails else done.stdout

        run("kv", "put", "shop", "eu/cli/1", "one")
        self.assertEqual(run("kv", "get", "shop", "eu/cli/1").strip(), "one")
        run("txn", "run", "shop", "-", stdin="get eu/cli/1\nput eu/cli/2 two\n")
        exported = run("kv", "export", "shop", "--prefix", "eu/cli/")
        run("kv", "delete", "shop", "--prefix", "eu/cli/")
        self.assertIsNone(get(self.node, "shop", b"eu/cli/2"))
        run("kv", "import", "shop", "-", stdin=exported)
        self.assertIn("two", run("kv", "scan", "shop", "--prefix", "eu/cli/"))
        run("txn", "run", "shop", "-", stdin="emit mail eu/cli/1 hello\n")
        self.assertEqual(run("outbox", "cancel", "shop", "mail", "eu/cli/1"), "1 canceled\n")
        self.assertIn("may not read all keys", run("kv", "scan", "shop", fails=True))
        self.assertIn("may not write", run("kv", "put", "shop", "us/1", "one", fails=True))
        self.assertIn("no grant", run("kv", "get", "other", "eu/cli/1", fails=True))
        self.assertIn("operator", run("node", "list", fails=True))
        self.assertIn("operator", run("cluster", "status", "--check", fails=True))
        with subprocess.Popen([*start, "watch", "shop", "--prefix", "eu/cli/", "--after", "1"], env=environment, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE) as watch:
            self.addCleanup(watch.kill)
            self.assertTrue(any("eu/cli/1" in text for text in watch.stdout))
            self.remove("shell")
            self.assertIn("token", watch.communicate(timeout=60)[1])

    # --- Streams

    def test_a_transaction_commits_nothing_that_it_may_no_longer_write(self):
        app = self.user("txn", "reader", "shop")
        self.grant("txn", "writer", "shop", b"us/")
        grant = self.grant("txn", "writer", "shop", b"eu/")
        streams = {key: Stream(app, DATA + "Transact") for key in (b"eu/txn", b"eu/idle", b"us/txn")}
        for key, stream in streams.items():
            stream.ask(begin())
            self.assertEqual(stream.ask(step(write=pb.TransactWrite(mutations=[write(key)]))).written, 1)
        self.remove("txn", grant)
        streams[b"eu/txn"].out.put(step(commit=pb.TransactCommit()))
        self.assertEqual((streams[b"eu/txn"].end()[0], streams[b"eu/idle"].end()[0]), (DENIED, DENIED))
        self.assertIsNone(get(self.node, "shop", b"eu/txn"))
        self.assertEqual(streams[b"us/txn"].ask(step(commit=pb.TransactCommit())).committed.result, pb.COMMIT_RESULT_COMMITTED)

    def test_a_scan_ends_in_the_middle(self):
        rows = 48
        for number in range(rows):
            put(self.node, "other", b"big/%02d" % number, bytes(1 << 20), timeout=60)
        self.grant("scanner", "reader", "shop")
        grant = self.grant("scanner", "reader", "other")
        scan = Stream(self.user("scanner"), DATA + "Scan", pb.ScanRequest(keyspace="other", start=b"big/", page_rows=1))
        next(scan.call)
        self.remove("scanner", grant)
        status, pages = scan.end()
        self.assertEqual(status, DENIED)
        self.assertLess(len(pages), rows - 1)

    def test_watches_and_subscriptions_get_nothing_that_is_written_later(self):
        grant = self.grant("follower", "writer", "shop")
        app = self.user("follower", "reader", "shop", b"us/")
        watch, kept = (Stream(app, DATA + "Watch", pb.WatchRequest(keyspace="shop", start=part + b"/", end=part + b"0")) for part in (b"eu", b"us"))
        subscription = Stream(app, OUTBOX + "Subscribe", pb.SubscribeRequest(keyspace="shop", topic="mail"))
        for stream in watch, kept, subscription:
            next(stream.call)
        self.remove("follower", grant)
        self.node.data_service.Commit(commit(write(b"eu/later"), write(b"us/later"), write(b"", emit=pb.Effect(topic="mail", key=b"eu/later"))))
        for stream in watch, subscription:
            status, messages = stream.end()
            self.assertEqual(status, DENIED)
            self.assertNotIn("eu/later", str(messages))
        self.assertTrue(any("us/later" in str(message) for message in kept.call))
        self.assertEqual(len(self.audited("audit.refused", user="follower", reason="grant_removed")), 2)

    def test_a_batch_refuses_items_and_ends_with_the_last_grant(self):
        grant = self.grant("batcher", "writer", "shop")
        stream = Stream(self.user("batcher", "reader", "shop"), DATA + "Batch")
        self.assertEqual(error_in(stream.ask(batch(commit=commit(write(b"b"))))), "")
        self.remove("batcher", grant)
        self.assertEqual(error_in(stream.ask(batch(commit=commit(write(b"b"))))), DENIED)
        self.assertEqual(error_in(stream.ask(batch(read=read(b"b")))), "")
        self.remove("batcher")
        self.assertEqual(stream.end(), (DENIED, []))

    def test_idle_streams_end_with_their_token(self):
        self.grant("brief", "writer", "shop")
        firsts = {DATA + "Batch": batch(read=read(b"k")), DATA + "Transact": begin(), DATA + "Watch": pb.WatchRequest(keyspace="shop"),
                  OUTBOX + "Subscribe": pb.SubscribeRequest(keyspace="shop", topic="mail"), ROWS[2][0]: ROWS[2][2]}

        def opened(token):
            caller = self.caller(token=token)
            streams = [Stream(caller, *first) for first in firsts.items()]
            for stream in streams:
                next(stream.call)
            return streams

        token = self.token("brief")
        revoked = opened(token)
        self.node.admin.TokenRevoke(pb.TokenRevokeRequest(id=int(token.split("_")[1])), timeout=30)
        for ttl_ms in 2000, 20000:
            try:
                expiring = opened(self.token("brief", ttl_ms=ttl_ms))
                break
            except grpc.RpcError as error:  # a busy machine took longer than the token lasts
                self.assertIn("expired", error.details())
        for streams, word in (revoked, "revoked"), (expiring, "expired"):
            for stream in streams:
                self.assertEqual(stream.end()[0], UNKNOWN)
                self.assertIn(word, stream.call.details())


class AuditTest(Case):
    def gaps(self, *paths):
        """Runs the check as the manual prints it."""
        check = re.search(r"^(awk .*) audit\.log$", (ROOT / "docs/how-to/access-control.md").read_text(), re.M)[1]
        done = subprocess.run(["sh", "-c", check + ' "$@"', "sh", *paths], capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode != 0, bool(done.stdout), done.stderr)
        return done.stdout.splitlines()

    def test_changes_are_recorded_with_their_result_and_looks_are_not(self):
        admin = self.user("clerk", "admin")
        admin.call(ADMIN + "GrantAdd", pb.GrantAddRequest(user="app", role=pb.ROLE_WRITER, keyspace="shop", prefix=b"eu/"))
        admin.status(ADMIN + "KeyspaceDelete", pb.KeyspaceRetireRequest(keyspace="absent"))
        admin.call(ADMIN + "ClusterSettings", b"")
        admin.call(ADMIN + "GrantList", b"")
        found = self.audited("audit.admin", user="clerk")
        self.assertEqual([(item["method"], item["target"], item["result"]) for item in found],
                         [("Admin.GrantAdd", "user:app role:ROLE_WRITER keyspace:shop prefix:eu/", "OK"),
                          ("Admin.KeyspaceDelete", "keyspace:absent", "NOT_FOUND")])
        self.assertRegex(found[0]["remote"], r"^127\.0\.0\.1:\d+$")
        self.assertEqual(lines(self.node, "audit.admin"), [])

    def test_a_merge_is_recorded(self):
        self.user("merger", "admin").status(ADMIN + "ShardMerge", pb.ShardMergeRequest(shard=NONE, right=NONE + 1))
        self.assertEqual([(item["method"], item["target"]) for item in self.audited("audit.admin", user="merger")],
                         [("Admin.ShardMerge", f"shard:{NONE} right:{NONE + 1}")])

    def test_refusals_are_summed_and_counted_without_their_keys(self):
        app = self.user("prober", "reader", "shop", b"eu/")
        before = series(self.node)['rpc_refused_total{reason="denied"}']
        for _ in range(20):
            self.assertEqual(app.status(DATA + "Read", read(b"us/private")), DENIED)
        self.assertEqual(series(self.node)['rpc_refused_total{reason="denied"}'], before + 20)
        first = self.audited("audit.refused", user="prober")[0]
        self.assertEqual([first[name] for name in ("method", "keyspace", "key", "reason", "count")],
                         ["Data.Read", "shop", hashlib.sha256(b"us/private").hexdigest()[:16], "needs_reader", "1"])
        wait(lambda: sum(int(item["count"]) for item in self.audited("audit.refused", user="prober")) == 20, 60, "the sum")
        self.assertLess(len(self.audited("audit.refused", user="prober")), 5)
        self.assertNotIn("us/private", self.audit.read_text() + self.node.log_text())

    def test_a_planted_token_is_in_no_log_and_no_file(self):
        self.grant("planted", "admin")
        token = self.token("planted")
        secret = token.split("_")[2]
        caller = self.caller(token=token)
        caller.call(DATA + "Commit", commit(write(b"planted")))
        caller.status(ADMIN + "GrantRemove", pb.GrantRemoveRequest(user=token))
        self.assertEqual(self.caller(token=f"lc_{NONE}_{secret}").status(ADMIN + "WhoAmI", b""), UNKNOWN)
        self.remove("planted")
        self.assertEqual(caller.status(ADMIN + "WhoAmI", b""), UNKNOWN)
        self.assertEqual(self.audited("audit.admin", user="planted")[0]["token"], token.split("_")[1])
        everything = b"".join(path.read_bytes() for path in self.cluster.path.rglob("*") if path.is_file())
        self.assertIn(hashlib.sha256(secret.encode()).digest(), everything)
        for form in secret.encode(), secret[:16].encode(), bytes.fromhex(secret):
            self.assertFalse(form in everything)

    def test_rotation_and_restart_leave_no_gap_and_a_cut_shows(self):
        old, cut = self.audit.with_suffix(".1"), self.audit.with_suffix(".cut")
        self.audit.rename(old)
        self.node.process.send_signal(signal.SIGHUP)
        wait(self.audit.exists, 30, "a new file")
        wait(lambda: self.grant("rotated", "reader", "shop") and self.audited("audit.admin"), 30, "a line in the new file")
        self.assertEqual(self.node.stop(), 0)
        self.assertEqual(parse(self.audit.read_text())[-1]["event"], "audit.closed")
        self.node.start()
        self.cluster.wait_until_whole()
        self.remove("rotated")
        self.assertEqual(len({item["boot"] for item in parse(self.audit.read_text())}), 2)
        self.assertEqual(self.gaps(old, self.audit), [])
        self.assertEqual(len(self.gaps(self.audit)), 1)
        text = old.read_text().splitlines(keepends=True)
        cut.write_text("".join(text[:1] + text[2:]))
        self.assertRegex("\n".join(self.gaps(cut, self.audit)), r"^boot \w+: n=3 follows n=1$")

    def test_with_auth_log_a_refusal_is_noted_and_passes(self):
        def set_auth(value):
            self.node.admin.ClusterSettings(pb.ClusterSettingsRequest(set=[pb.Setting(name="auth", value=value)]), timeout=30)

        app, nobody = self.user("early", "reader", "shop", b"eu/"), self.caller()
        set_auth("log")
        self.addCleanup(set_auth, "on")
        app.call(DATA + "Commit", commit(write(b"early"), keyspace="other"))
        self.assertEqual(nobody.call(DATA + "Read", read(b"early", keyspace="other")).rows[0].value, b"v")
        self.assertEqual(len(nobody.call(ADMIN + "MapGet", b"").keyspaces), 2)
        # A stream that is open goes on being counted, or the operator would take the grants for complete.
        open_batch = Stream(nobody, DATA + "Batch")
        for _ in range(3):
            before = series(self.node)['rpc_refused_total{reason="logged"}']
            self.assertEqual(error_in(open_batch.ask(batch(read=read(b"k")))), "")
            self.assertGreater(series(self.node)['rpc_refused_total{reason="logged"}'], before)
        streams = [Stream(caller, DATA + "Watch", pb.WatchRequest(keyspace="shop")) for caller in (app, nobody)]
        for stream in streams * 3:
            next(stream.call)
        self.assertTrue(self.audited("audit.refused", user="early", keyspace="other", reason="needs_writer", passed="true"))
        self.assertTrue(self.audited("audit.refused", user="-", method="Data.Read", keyspace="other", reason="anonymous", passed="true"))
        line(self.node, "access.not_enforced", level="warn")
        set_auth("on")
        self.assertEqual([stream.end()[0] for stream in streams], [DENIED, UNKNOWN])
        self.assertEqual([item.get("passed") for item in self.audited("audit.refused", user="early", reason="grant_removed")], ["true", None])
        self.assertEqual(nobody.status(DATA + "Read", read(b"early", keyspace="other")), UNKNOWN)


class PartitionTest(Case):
    count = 3

    def test_a_node_that_is_cut_off_follows_once_it_is_reached(self):
        apart = self.cluster.nodes[2]
        near, far = self.user("split", "writer", "shop", node=1), self.user("split", node=2)
        put(apart, "shop", b"k", b"v")
        stale = read(b"k", consistency=pb.CONSISTENCY_ANY)
        stream = Stream(far, DATA + "Batch")
        self.assertEqual(error_in(stream.ask(batch(read=stale))), "")
        ids = {node: number for number, node in self.cluster.node_ids().items()}
        apart.admin.DevBlock(pb.DevBlockRequest(nodes=[ids[node] for node in self.cluster.nodes[:2]]), timeout=30)

        def removed():
            try:
                self.assertEqual(list(self.remove("split").nodes_behind), [ids[apart]])
            except grpc.RpcError as error:  # the catalogue's leader was cut off, and an attempt may have counted
                return error.code() == grpc.StatusCode.NOT_FOUND
            return True
        wait(removed, 90, "the removal")
        wait(lambda: near.status(DATA + "Read", stale) == DENIED, 30, "a refusal in the majority")
        self.assertEqual(far.status(DATA + "Read", stale), "OK")
        apart.admin.DevBlock(pb.DevBlockRequest(), timeout=30)
        self.assertEqual(stream.end(), (DENIED, []))
        self.assertEqual(far.status(DATA + "Read", stale), DENIED)

    def test_a_node_that_starts_alone_enforces_what_it_confirmed(self):
        # Regression: it refused all users until the catalog had a quorum.
        app = self.user("former", "reader", "shop")
        self.grant("lasting", "reader", "shop")
        put(self.node, "shop", b"k", b"v")
        self.assertEqual(self.node.stop(), 0)
        self.node.start()
        self.cluster.wait_until_whole()
        self.assertEqual(list(self.remove("former").nodes_behind), [])
        for node in self.cluster.nodes:
            node.kill()
        self.node.start()
        stale, root, lasting = read(b"k", consistency=pb.CONSISTENCY_ANY), self.caller(self.cluster.root), self.user("lasting")
        try:
            def refusal_for_root():
                stream = Stream(root, DATA + "Read", read(b"k", keyspace="absent"))
                self.assertEqual(stream.end()[0], "UNAVAILABLE")
                return stream.call.details()
            wait(lambda: "catalog may be out of date" in refusal_for_root(), 60, "an answer to root")
            for caller in app, lasting:
                grpc.channel_ready_future(caller.channel).result(60)
            self.assertEqual(app.status(DATA + "Read", stale), DENIED)
            self.assertEqual(lasting.status(DATA + "Read", stale), "OK")
        finally:
            for node in self.cluster.nodes[1:]:
                node.start()
            self.cluster.wait_until_whole()
        wait(lambda: lasting.status(DATA + "Read", stale) == "OK", 60, "a read by a user")
        self.assertEqual(app.status(DATA + "Read", stale), DENIED)

    def test_a_node_without_its_store_says_that_it_refuses_users(self):
        alone, others = self.cluster.nodes[2], self.cluster.nodes[:2]
        app = self.user("patient", "reader", "shop", node=2)
        stale = read(b"k", consistency=pb.CONSISTENCY_ANY)

        def findings():
            request = pb.ClusterStatusRequest(health=pb.HEALTH_SCOPE_NODE)
            return {it.check: it.severity for it in alone.admin.ClusterStatus(request, timeout=30, wait_for_ready=True).findings}
        for node in self.cluster.nodes:
            node.kill()
        for marker in "REDUNDANT", "CORRUPT":
            (alone.data / "data" / marker).touch()
        alone.start()
        try:
            wait(lambda: "refuses users" in page(alone, "/readyz")[1], 60, "the cause in /readyz")
            self.assertEqual((page(alone, "/readyz")[0], findings()["grants"], serves(alone)), (503, "critical", False))
            grpc.channel_ready_future(app.channel).result(60)
            stream = Stream(app, DATA + "Read", stale)
            self.assertEqual((stream.end()[0], stream.call.details()), ("UNAVAILABLE", "the node does not know the grants yet"))
        finally:
            for node in others:
                node.start()
            self.cluster.wait_until_whole(120)
        wait(lambda: is_ready(alone) and app.status(DATA + "Read", stale) == "OK", 120, "a read by a user")
        self.assertNotIn("grants", findings())

    def test_enforcing_grants_names_the_nodes_that_are_down(self):
        down = self.cluster.nodes[2]
        number = next(number for number, node in self.cluster.node_ids().items() if node is down)

        def set_auth(value):
            request = pb.ClusterSettingsRequest(set=[pb.Setting(name="auth", value=value)])
            return list(self.node.admin.ClusterSettings(request, timeout=30).nodes_behind)
        self.assertEqual(set_auth("log"), [])
        down.kill()
        try:
            self.assertEqual(set_auth("on"), [number])
        finally:
            down.start()
            self.cluster.wait_until_whole()


class BeforeTest(unittest.TestCase):
    def test_only_root_and_nodes_pass_without_a_catalogue(self):
        with SecureCluster(1) as cluster:
            def status(folder, path, token=None):
                with cluster.channel(folder) as channel:
                    grpc.channel_ready_future(channel).result(60)
                    return Caller(channel, token).status(ADMIN + path, b"")

            self.assertEqual(status(tls_dir(cluster.nodes[0]), "ClusterStatus"), "OK")
            self.assertEqual(status(tls_dir(cluster.nodes[0]), "ClusterInit"), DENIED)
            self.assertEqual(status(cluster.pki.client("app"), "ClusterInit"), "UNAVAILABLE")
            self.assertEqual(status(cluster.pki.anonymous(), "ClusterInit"), "UNAVAILABLE")
            self.assertEqual(status(cluster.pki.anonymous(), "ClusterInit", "lc_1_" + "0" * 64), "UNAVAILABLE")
            self.assertEqual(status(cluster.root, "ClusterInit"), "OK")

    def test_a_plain_node_refuses_tokens_and_audits_into_its_log(self):
        with Cluster(1, extra="log: {level: warn}") as cluster:
            node = cluster.found().create("shop", shards=1, replicas=1).nodes[0]
            token = node.admin.TokenCreate(pb.TokenCreateRequest(user="app"), timeout=30).secret
            self.assertEqual(Caller(node.channel, token).status(DATA + "Commit", put_request("shop", b"k", b"v")), UNKNOWN)
            self.assertEqual(Caller(node.channel, "of-a-proxy").status(DATA + "Read", read(b"k")), "OK")
            for _ in range(50):
                node.admin.DevClock(pb.DevClockRequest(), timeout=30)
            self.assertEqual(len(lines(node, "audit.admin", user="-", method="Admin.DevClock")), 50)
            self.assertTrue(lines(node, "audit.refused", reason="token_in_plain"))
            self.assertNotIn(token[-64:], node.log_text())

    def test_a_node_does_not_start_without_its_audit_file(self):
        with Cluster(1, extra=f"audit: {{file: {pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / 'absent/audit.log'}}}") as cluster:
            self.assertEqual(cluster.nodes[0].process.wait(60), 1)
            self.assertIn("audit.file: cannot open", cluster.nodes[0].log_text())


if __name__ == "__main__":
    unittest.main()
