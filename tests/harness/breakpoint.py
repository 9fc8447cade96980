# SPDX-License-Identifier: Apache-2.0
"""A gRPC proxy that stops a client at a chosen request."""
import concurrent.futures
import contextlib
import threading
from collections.abc import Callable, Iterator
from typing import Any

import grpc


class Breakpoint(grpc.GenericRpcHandler):
    """Forwards to a node. Holds each request for which `stops(method, message)` is true, until `release`. Held requests are lost at the exit."""

    def __init__(self, node: str, stops: Callable[[str, bytes], bool]) -> None:
        self.reached = threading.Event()
        self._released = threading.Event()
        self._stops = stops
        self._channel = grpc.insecure_channel(node)
        self._server = grpc.server(concurrent.futures.ThreadPoolExecutor(32), handlers=[self])
        self.address = f"127.0.0.1:{self._server.add_insecure_port('127.0.0.1:0')}"

    def __enter__(self) -> "Breakpoint":
        self._server.start()
        return self

    def __exit__(self, *details: object) -> None:
        self._server.stop(None)
        self._channel.close()
        self.release()

    def release(self) -> None:
        self._released.set()

    def _requests(self, method: str, messages: Iterator[bytes]) -> Iterator[bytes]:
        with contextlib.suppress(grpc.RpcError):
            for message in messages:
                if self._stops(method.rsplit("/", 1)[1], message):
                    self.reached.set()
                    self._released.wait()
                yield message

    def service(self, details: Any) -> Any:
        def forward(messages: Iterator[bytes], context: Any) -> Iterator[bytes]:
            call = self._channel.stream_stream(details.method)(self._requests(details.method, messages), timeout=min(context.time_remaining(), 600))
            context.add_callback(call.cancel)
            try:
                yield from call
            except grpc.RpcError:
                context.set_trailing_metadata(call.trailing_metadata())
                context.abort(call.code(), call.details())
        return grpc.stream_stream_rpc_method_handler(forward)
