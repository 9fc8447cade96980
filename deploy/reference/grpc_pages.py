# SPDX-License-Identifier: Apache-2.0
"""The gRPC reference, from protoc's descriptor of lightcone.proto and the comments in it."""
import fnmatch
import subprocess
import tempfile
from typing import Any, NamedTuple

from google.protobuf.descriptor_pb2 import FileDescriptorSet  # type: ignore[import]

from page_kit import ROOT, Pages, inline, page, prose, table

SOURCE = "api/proto/lightcone.proto"
INTRO = """
The comments of `api/proto/lightcone.proto` describe every RPC and message of `lightcone.v1`. The packages install that
schema in `share/lightcone`, and a full reference in the folder `grpc` beside this page. See also
[writing a client](../how-to/write-a-client.md) and [errors](errors.md).
"""
# Each page's title, and patterns for its RPCs and types. Any other type goes on the first page that uses it.
TOPICS = {
    "common": ("Handshake, headers and errors", "Data.Hello ResponseHeader ErrorDetail"),
    "reads": ("Reads", "Data.Read"),
    "scans": ("Scans and counts", "Data.Scan Data.Count"),
    "commits": ("Commits", "Data.Commit Data.TxnStatus"),
    "mutations": ("Conditions and mutations", "Condition Mutation MergeType"),
    "documents": ("Documents", "Data.DocGet Data.DocWrite Data.DocFind"),
    "indexes": ("Indexes", "Data.Index*"),
    "transactions": ("Interactive transactions", "Data.Transact"),
    "batches": ("Batches", "Data.Batch"),
    "watch": ("Change streams and key history", "Data.Watch Admin.KeyHistory"),
    "locks": ("Locks", "Data.Acquire Data.Observe"),
    "outbox": ("Outbox delivery", "Outbox.*"),
    "topics": ("Outbox topics", "Admin.Topic*"),
    "cluster": ("Cluster management", "Admin.ClusterInit Admin.ClusterStatus Admin.ClusterUpgrade Admin.ClusterSettings Admin.OpList"),
    "nodes": ("Nodes", "Admin.NodeList Admin.NodeShow Admin.NodeChange"),
    "node-diagnostics": ("Node diagnostics", "Admin.NodeLog Admin.NodeInspect Admin.NodePurge"),
    "clocks": ("Clocks and fault injection", "Admin.NodeSkew Admin.NodeTrustClock Admin.Dev* SkewState"),
    "homes": ("Active-active keyspaces", "Admin.KeyspaceHomes"),
    "keyspaces": ("Keyspaces", "Admin.KeyspaceCreate Admin.KeyspaceList Admin.KeyspaceAlter Admin.KeyspaceDelete "
                               "Admin.KeyspaceRestore Admin.KeyspaceErase"),
    "shards": ("Shards and placement",
               "Admin.ShardList Admin.MapGet Admin.ShardPlace Admin.ShardCancel Admin.ShardSplit Admin.ShardMerge Admin.ShardTransferLeader"),
    "shard-status": ("Shard diagnostics", "Admin.ShardShow Admin.ShardHeat Admin.ShardTroubles"),
    "contention": ("Lock contention", "Admin.TxnList Admin.TxnWhy"),
    "tracing": ("Transaction tracing", "Admin.TxnTrace"),
    "jobs": ("Jobs", "Admin.Job*"),
    "backup": ("Backup and restore", "Admin.ShardRetain Admin.FollowerSet Admin.Record* Admin.KeyspaceFence"),
    "recovery": ("Recovery from quorum loss", "Admin.*UnsafeRecover Admin.NodeRescue ShardRecovery"),
    "access": ("Access control", "Admin.Grant* Admin.Token* Admin.WhoAmI"),
    "certificates": ("Certificate revocation", "Admin.CertRevoke Admin.RevocationList"),
}
# Field numbers in descriptor.proto, which make up the path of a comment.
MEMBER, MESSAGE, ENUM, SERVICE, ONEOF, SYNTAX = 2, 4, 5, 6, 8, 12


class Definition(NamedTuple):
    path: tuple[int, ...]
    proto: Any


def short(type_name: str) -> str:
    return type_name.rpartition(".")[2]


class Reference:
    def __init__(self, file: Any) -> None:
        self.file = file
        self.comments = {tuple(at.path): at.leading_comments + at.trailing_comments for at in file.source_code_info.location}
        self.definitions = {f"{service.name}.{rpc.name}": Definition((SERVICE, i, MEMBER, k), rpc)
                            for i, service in enumerate(file.service) for k, rpc in enumerate(service.method)}
        for kind, protos in ((MESSAGE, file.message_type), (ENUM, file.enum_type)):
            self.definitions |= {proto.name: Definition((kind, i), proto) for i, proto in enumerate(protos)}
        self.roots = {name: topic for topic, (_, patterns) in TOPICS.items()
                      for pattern in patterns.split() for name in fnmatch.filter(self.definitions, pattern)}
        self.topic_of: dict[str, str] = {}  # in reading order
        for name, topic in self.roots.items():
            self.place(name, topic)
        for name, (path, _) in self.definitions.items():
            if name not in self.topic_of:
                raise ValueError(f"add {name} to TOPICS in deploy/reference/grpc_pages.py")
            if not self.comments[path]:
                raise ValueError(f"describe {name} in {SOURCE}")

    def place(self, name: str, topic: str) -> None:
        """Assigns a definition to a page, followed by the types that it uses."""
        if name not in self.definitions or name in self.topic_of or self.roots.get(name, topic) != topic:
            return
        self.topic_of[name] = topic
        path, proto = self.definitions[name]
        used = [proto.input_type, proto.output_type] if path[0] == SERVICE else [field.type_name for field in getattr(proto, "field", ())]
        for type_name in used:
            self.place(short(type_name), topic)

    def link(self, name: str, topic: str) -> str:
        file = "" if self.topic_of[name] == topic else f"{self.topic_of[name]}.md"
        return f"[{name}]({file}#{name.lower().replace('.', '')})"

    def field_type(self, message: Any, field: Any) -> str:
        name = short(field.type_name)
        for nested in message.nested_type:
            if nested.name == name and nested.options.map_entry:
                return "map of " + " to ".join(self.field_type(message, part) for part in nested.field)
        text: str = self.link(name, self.topic_of[message.name]) if name else field.Type.Name(field.type).removeprefix("TYPE_").lower()
        return f"repeated {text}" if field.label == field.LABEL_REPEATED else text

    def describe(self, name: str) -> list[str]:
        path, proto = self.definitions[name]
        blocks = [f"{'##' if name in self.roots else '###'} {name}", prose(self.comments[path])]
        if path[0] == SERVICE:
            request, response = (self.link(short(each), self.topic_of[name]) for each in (proto.input_type, proto.output_type))
            return [*blocks, f"- Request: {'stream of ' * proto.client_streaming}{request}\n"
                             f"- Response: {'stream of ' * proto.server_streaming}{response}"]
        if path[0] == ENUM:
            values = ((f"`{value.name}`", str(value.number), inline(self.comments[(*path, MEMBER, i)])) for i, value in enumerate(proto.value))
            return [*blocks, table(("Value", "#", "Description"), values)]
        fields = ((f"`{field.name}`", str(field.number), self.field_type(proto, field), inline(self.comments[(*path, MEMBER, i)]))
                  for i, field in enumerate(proto.field))
        blocks.append(table(("Field", "#", "Type", "Description"), fields) or "No fields.")
        for i, oneof in enumerate(proto.oneof_decl):
            members = ", ".join(f"`{field.name}`" for field in proto.field if field.HasField("oneof_index") and field.oneof_index == i)
            blocks.append(prose(f"Oneof `{oneof.name}`: {members}. {self.comments[(*path, ONEOF, i)]}"))
        return blocks

    def topic_page(self, topic: str) -> str:
        blocks = [block for name, home in self.topic_of.items() if home == topic for block in self.describe(name)]
        return page(SOURCE, TOPICS[topic][0], "This page is part of the [gRPC API reference](README.md).", *blocks)

    def index(self) -> str:
        services = ((f"`{self.file.package}.{each.name}`", inline(self.comments[SERVICE, i])) for i, each in enumerate(self.file.service))
        topics = ((f"[{title}]({topic}.md)", ", ".join(f"`{name}`" for name, home in self.roots.items() if home == topic))
                  for topic, (title, _) in TOPICS.items())
        return page(SOURCE, "gRPC API reference",
                    "These pages describe every RPC and message. The Debian package installs the schema as\n`/usr/share/lightcone/lightcone.proto`. "
                    "See also the [overview](../grpc.md) and [errors](../errors.md).",
                    table(("Service", "Description"), services), "## Conventions", prose(self.comments[(SYNTAX,)]),
                    "## Topics", table(("Topic", "Contents"), topics))

    def overview(self) -> str:
        rows = []
        for topic, (title, _) in TOPICS.items():
            if rpcs := [name for name, home in self.roots.items() if home == topic and self.definitions[name].path[0] == SERVICE]:
                rows.append((title, ", ".join(f"`{name}`" for name in rpcs)))
        return page(SOURCE, "gRPC API", INTRO, table(("Topic", "RPCs"), rows))


def load() -> Reference:
    with tempfile.NamedTemporaryFile() as out:
        subprocess.run(["protoc", "--include_source_info", f"--descriptor_set_out={out.name}", SOURCE], cwd=ROOT, check=True)
        return Reference(FileDescriptorSet.FromString(out.read()).file[0])


def generate() -> Pages:
    return {"grpc.md": load().overview()}


def full() -> Pages:
    reference = load()
    return {"grpc/README.md": reference.index()} | {f"grpc/{topic}.md": reference.topic_page(topic) for topic in TOPICS}
