# SPDX-License-Identifier: Apache-2.0
"""A fake cluster whose Admin responses are generated from the schema, so that the CLI's output is reproducible."""
import concurrent.futures
import functools
import zlib
from typing import Any, Optional

import grpc

from stubs import pb

FULL, EMPTY = 0, 1  # Any other seed mixes set and unset fields, and adds very large numbers.
KEY = b"\0\0\0\1"
TEXTS = {"cause": ["merged", "merging", "region", "other"], "severity": ["warning", "notice", "critical"], "check": ["leaders", "replication"]}


class CannedNode:
    """Serves as nodes 1 and 2. A value depends only on `seed` and the field's path, so new fields change no others."""

    def __init__(self) -> None:
        self.seed = FULL
        self.status: dict[str, Any] = {"cluster_version": 13}  # overrides fields of ClusterStatusResponse
        self.failure: Optional[tuple[grpc.StatusCode, str]] = None  # of every call but those that connecting needs
        self.requests: set[tuple[str, bytes]] = set()
        self.server = grpc.server(concurrent.futures.ThreadPoolExecutor(8))
        self.addresses = [f"127.0.0.1:{self.server.add_insecure_port('127.0.0.1:0')}" for _ in range(2)]
        methods = [*pb.DESCRIPTOR.services_by_name["Admin"].methods, pb.DESCRIPTOR.services_by_name["Data"].methods_by_name["Hello"]]
        self.server.add_generic_rpc_handlers([
            grpc.method_handlers_generic_handler(it.containing_service.full_name,
                                                 {it.name: grpc.unary_unary_rpc_method_handler(functools.partial(self.answer, it))})
            for it in methods])
        self.server.start()

    def answer(self, method: Any, request: bytes, context: Any) -> bytes:
        if method.name not in ("Hello", "MapGet"):
            self.requests.add((method.name, request))
            if self.failure and (method.name, request) != ("ClusterStatus", b""):
                context.abort(*self.failure)
        response = getattr(pb, method.output_type.name)()
        self.fill(response, method.name, 0)
        return bytes(response.SerializeToString())

    def fill(self, message: Any, path: str, index: int) -> None:
        message.SetInParent()
        required = self.required(message.DESCRIPTOR.name, index)
        for field in message.DESCRIPTOR.fields:
            here = f"{path}.{field.name}"
            count = 2 if self.seed == FULL or path == "MapGet" else 1 if self.seed == EMPTY else self.number(here) % 3
            if field.name in required:
                if required[field.name] is not None:
                    setattr(message, field.name, required[field.name])
            elif field.label != field.LABEL_REPEATED and field.message_type:
                self.fill(getattr(message, field.name), here, index)
            elif field.label != field.LABEL_REPEATED:
                setattr(message, field.name, self.value(field, here))
            elif field.message_type:
                for i in range(count):
                    self.fill(getattr(message, field.name).add(), f"{here}{i}", i)
            else:
                getattr(message, field.name).extend(self.value(field, f"{here}{i}") for i in range(count))
        if message.DESCRIPTOR.name == "ReplicaStatus" and not message.reachable:
            message.closed = message.closed_hold = message.ceiling = 0  # as on a real node

    def required(self, name: str, index: int) -> dict[str, Any]:
        """Returns the values without which the CLI could not connect, or would never finish. None leaves a field unset."""
        values: dict[str, dict[str, Any]] = {
            "HelloResponse": {"node": None, "serving": True},  # One server stands for both nodes.
            "ClusterStatusResponse": {"initialized": True, **self.status},
            "Node": {"id": index + 1, "rpc_address": self.addresses[index]},
            "Keyspace": {"id": index + 1, "name": "tu"[index]},
            "Shard": {"id": index + 1, "leader": 1, "start": KEY + b"m" * index, "end": b"\0\0\0\2" if index else KEY + b"m"},
            "ShardReplica": {"node": index + 1},
            "ReplicaStatus": {"node": index + 1, "term": 2 - index},
            "ShardListResponse": {"more": False},
            "ShardRetainResponse": {"next": b""},
            "Pin": {"id": index + 1},
            "HeatHistory": {"intervals": 2},
            "KeyspaceCreateResponse": {"homes": None} if self.seed % 2 == 0 else {},
            "KeyspaceAlterResponse": {"homes": None} if self.seed % 2 == 0 else {},
        }
        return {"cluster_id": bytes(range(16)), **values.get(name, {})}

    def number(self, path: str) -> int:
        return zlib.crc32(f"{path} {self.seed}".encode()) >> 4

    def value(self, field: Any, path: str) -> Any:
        number = self.number(path)
        if self.seed == EMPTY or (self.seed != FULL and number % 7 < 2):
            return {field.TYPE_STRING: "", field.TYPE_BYTES: b""}.get(field.type, 0)
        if field.enum_type:
            known = len(field.enum_type.values)
            return 1 if self.seed == FULL else number % (known + 1)
        if field.type == field.TYPE_STRING:
            texts = TEXTS.get(field.name, [f"{field.name}-{number % 100}"])
            return texts[0 if self.seed == FULL else number % len(texts)]
        if field.type == field.TYPE_BYTES:
            is_id = field.name in ("txn_id", "holder")
            return bytes([number % 2 + 1] * 16) if is_id else KEY + (b"\xff" if self.seed != FULL and number % 2 else b"key")
        if field.type == field.TYPE_FIXED64:
            return (1 << 62) + number * 4096
        if field.type == field.TYPE_UINT64 and self.seed != FULL and number % 7 == 2:
            return (1 << 53) + number
        if field.cpp_type in (field.CPPTYPE_INT32, field.CPPTYPE_INT64):
            return -number
        return True if field.type == field.TYPE_BOOL else number % 1000 + 1
