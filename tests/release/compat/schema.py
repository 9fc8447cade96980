# SPDX-License-Identifier: Apache-2.0
"""The facts of the protobuf descriptors on which messages on the wire and generated code depend."""
import pathlib
import tempfile
from typing import Any, Iterator

from google.protobuf.descriptor_pb2 import FileDescriptorSet  # type: ignore[import]
from grpc_tools import protoc


def enum_facts(scope: str, enums: Any) -> Iterator[str]:
    return (f"enum {scope}.{enum.name} {value.name} = {value.number}" for enum in enums for value in enum.value)


def message_facts(scope: str, messages: Any) -> Iterator[str]:
    for message in messages:
        name = f"{scope}.{message.name}"
        yield f"message {name}"
        for field in message.field:
            repeated = "repeated " if field.label == field.LABEL_REPEATED else ""
            kind = field.type_name or field.Type.Name(field.type).removeprefix("TYPE_").lower()
            oneof = f" in oneof {message.oneof_decl[field.oneof_index].name}" if field.HasField("oneof_index") else ""
            yield f"message {name} {field.number}: {repeated}{kind} {field.name}{oneof}, JSON {field.json_name}"
        for span in message.reserved_range:
            yield from (f"message {name} {number}: reserved" for number in range(span.start, span.end))
        yield from enum_facts(name, message.enum_type)
        yield from message_facts(name, message.nested_type)


def facts(folder: pathlib.Path) -> Iterator[str]:
    with tempfile.NamedTemporaryFile() as out:
        if protoc.main(["protoc", f"-I{folder}", f"--descriptor_set_out={out.name}", *(path.name for path in folder.glob("*.proto"))]) != 0:
            raise RuntimeError("protoc failed")
        files = FileDescriptorSet.FromString(out.read()).file
    for file in files:
        yield f"file {file.name} {file.syntax} {file.package}"
        yield from (f"file {file.name} option {option.name} = {value}" for option, value in file.options.ListFields())
        yield from enum_facts(file.package, file.enum_type)
        yield from message_facts(file.package, file.message_type)
        for service in file.service:
            for rpc in service.method:
                request, response = "stream " * rpc.client_streaming + rpc.input_type, "stream " * rpc.server_streaming + rpc.output_type
                yield f"rpc {file.package}.{service.name}.{rpc.name}({request}) returns ({response})"
