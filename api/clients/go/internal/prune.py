# SPDX-License-Identifier: Apache-2.0
"""Reduces a descriptor set of the schema, from stdin to stdout, to the messages that the Go client uses.

Go has one protobuf registry per program. The file and its package are renamed, so that a program can also link its own stubs.
"""
import sys

from google.protobuf import descriptor_pb2  # type: ignore[import]

METHODS = {
    "Data": "Hello Read Scan Count Commit TxnStatus Batch Transact Watch Acquire Observe DocGet DocWrite DocFind IndexList IndexChange IndexVerify",
    "Outbox": "Show Subscribe Tally Amend",
    "Admin": "KeyspaceCreate TopicCreate TopicAlter KeyHistory ClusterStatus",
}
PACKAGE = "lightcone.goclient"


def main() -> None:
    files = descriptor_pb2.FileDescriptorSet.FromString(sys.stdin.buffer.read())
    schema, = files.file
    prefix = f".{schema.package}."
    messages = {message.name: message for message in schema.message_type}
    pending = [name for service in schema.service for method in service.method if method.name in METHODS.get(service.name, "").split()
               for name in (method.input_type, method.output_type)]
    used = set()
    while pending:
        name = pending.pop().removeprefix(prefix).partition(".")[0]
        if name not in used and name in messages:
            for message in (messages[name], *messages[name].nested_type):
                for field in filter(lambda it: it.type_name, message.field):
                    pending.append(field.type_name)
                    field.type_name = f".{PACKAGE}.{field.type_name.removeprefix(prefix)}"
        used.add(name)
    pruned = descriptor_pb2.FileDescriptorProto(
        name="lightcone/goclient.proto", package=PACKAGE, syntax=schema.syntax,
        options=descriptor_pb2.FileOptions(go_package="lightcone/internal/pb"),
        message_type=[it for it in schema.message_type if it.name in used], enum_type=[it for it in schema.enum_type if it.name in used])
    sys.stdout.buffer.write(descriptor_pb2.FileDescriptorSet(file=[pruned]).SerializeToString())


if __name__ == "__main__":
    main()
