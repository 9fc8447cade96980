# SPDX-License-Identifier: Apache-2.0
"""A thin gRPC client of etcd's v3 API. It neither retries nor hides anything.

    client.Put(key=b"a", value=b"1")          # or client.Put(epb.PutRequest(...))
    client.Range(**prefix(b"a"), timeout=5)
    with client.watch(key=b"a") as stream:
        assert stream.receive().created
"""
import functools
import importlib
import queue
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator
from typing import Any, Optional

import grpc
from grpc_tools import protoc

from cluster import RECONNECT, ROOT

DEADLINE = 120
EVERYTHING = {"key": b"\0", "range_end": b"\0"}
# The request and response types of each method. None stands for METHODRequest or METHODResponse.
SERVICES: dict[str, dict[str, tuple[Optional[str], Optional[str]]]] = {
    "etcdserverpb.KV": {"Range": (None, None), "Put": (None, None), "DeleteRange": (None, None), "Txn": (None, None),
                        "Compact": ("CompactionRequest", "HeaderResponse")},
    "etcdserverpb.Watch": {"Watch": (None, None)},
    "etcdserverpb.Lease": {"LeaseGrant": (None, None), "LeaseRevoke": (None, "HeaderResponse"), "LeaseKeepAlive": (None, None),
                           "LeaseTimeToLive": (None, None), "LeaseLeases": ("Empty", None)},
    "etcdserverpb.Cluster": {"MemberList": (None, None)},
    "etcdserverpb.Maintenance": {"Status": ("Empty", None), "Alarm": (None, "HeaderResponse"), "Defragment": ("Empty", "HeaderResponse")},
    "etcdserverpb.Auth": {"Authenticate": (None, None), "AuthStatus": ("Empty", None)},
    "v3lockpb.Lock": {"Lock": (None, None), "Unlock": (None, "HeaderResponse")},
    "v3electionpb.Election": {"Campaign": (None, None), "Proclaim": (None, "HeaderResponse"), "Leader": (None, None),
                              "Observe": ("LeaderRequest", "LeaderResponse"), "Resign": (None, "HeaderResponse")},
}


def _generate() -> Any:
    with tempfile.TemporaryDirectory() as folder:
        if protoc.main(["protoc", f"-I{ROOT}/api/etcd/core", f"--python_out={folder}", "etcd.proto"]) != 0:
            raise RuntimeError("protoc failed")
        sys.path.insert(0, folder)
        module = importlib.import_module("etcd_pb2")
        sys.path.remove(folder)
        return module


epb = _generate()
METHODS = {name: (f"/{service}/{name}", getattr(epb, request or f"{name}Request"), getattr(epb, response or f"{name}Response"))
           for service, methods in SERVICES.items() for name, (request, response) in methods.items()}


def prefix(key: bytes) -> dict[str, bytes]:
    stem = key.rstrip(b"\xff")
    return {"key": key or b"\0", "range_end": stem[:-1] + bytes([stem[-1] + 1]) if stem else b"\0"}


class Stream:
    """A streaming call. A thread reads its responses as they arrive."""

    def __init__(self, start: Callable[[Iterator[Any]], Any], request_type: Any) -> None:
        self._type = request_type
        self._requests: queue.Queue[Any] = queue.Queue()
        self._responses: queue.Queue[Any] = queue.Queue()
        self.call = start(iter(self._requests.get, None))
        threading.Thread(target=self._read, daemon=True).start()

    def __enter__(self) -> "Stream":
        return self

    def __exit__(self, *exception: object) -> None:
        self.call.cancel()
        self.finish()

    def _read(self) -> None:
        try:
            for response in self.call:
                self._responses.put(response)
            self._responses.put(EOFError("the server ended the stream"))
        except grpc.RpcError as error:
            self._responses.put(error)

    def send(self, request: Any = None, **fields: Any) -> "Stream":
        self._requests.put(self._type(**fields) if request is None else request)
        return self

    def finish(self) -> None:
        """Closes the client's side only."""
        self._requests.put(None)

    def receive(self, timeout: float = DEADLINE) -> Any:
        """Returns the next response, or raises queue.Empty, grpc.RpcError or EOFError."""
        response = self._responses.get(timeout=timeout)
        if isinstance(response, Exception):
            self._responses.put(response)
            raise response
        return response

    def events(self, count: int) -> list[Any]:
        """Returns the events of the next responses, once there are at least `count`."""
        events: list[Any] = []
        while len(events) < count:
            response = self.receive()
            assert not response.canceled, response
            events += response.events
        return events


class Client:
    """Each unary method is an attribute. `metadata` goes with every call."""

    def __init__(self, address: str, credentials: Optional[grpc.ChannelCredentials] = None, server_name: str = "node.lightcone") -> None:
        options: list[tuple[str, Any]] = [*RECONNECT, ("grpc.max_receive_message_length", -1), ("grpc.enable_http_proxy", 0)]
        if credentials is None:
            self.channel = grpc.insecure_channel(address, options)
        else:
            self.channel = grpc.secure_channel(address, credentials, [*options, ("grpc.ssl_target_name_override", server_name)])
        self.metadata: list[tuple[str, str]] = []

    def __enter__(self) -> "Client":
        return self

    def __exit__(self, *exception: object) -> None:
        self.channel.close()

    def __getattr__(self, method: str) -> Callable[..., Any]:
        if method not in METHODS:
            raise AttributeError(method)
        return functools.partial(self.call, method)

    def future(self, method: str, request: Any = None, timeout: float = DEADLINE, **fields: Any) -> Any:
        """Starts a unary call. It waits for a connection until the timeout."""
        path, request_type, response_type = METHODS[method]
        start = self.channel.unary_unary(path, request_type.SerializeToString, response_type.FromString).future
        return start(request_type(**fields) if request is None else request, timeout=timeout, metadata=self.metadata, wait_for_ready=True)

    def call(self, method: str, request: Any = None, timeout: float = DEADLINE, **fields: Any) -> Any:
        return self.future(method, request, timeout, **fields).result()

    def stream(self, method: str) -> Stream:
        path, request_type, response_type = METHODS[method]
        start = self.channel.stream_stream(path, request_type.SerializeToString, response_type.FromString)
        return Stream(functools.partial(start, metadata=self.metadata, wait_for_ready=True), request_type)

    def watch(self, **fields: Any) -> Stream:
        """Opens a stream with one watch. The first response is `created`."""
        return self.stream("Watch").send(create_request=epb.WatchCreateRequest(**fields))

    def serves(self) -> bool:
        try:
            self.call("Range", key=b"health", timeout=5)
        except grpc.RpcError:
            return False
        return True
