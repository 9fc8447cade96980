# SPDX-License-Identifier: Apache-2.0
"""The gRPC proxy that tests put between a client and a node."""
import concurrent.futures
import contextlib
import threading
from collections.abc import Callable, Iterator
from typing import Any, TypeVar

import grpc

SIZES = [("grpc.max_receive_message_length", 20 << 20)]
Self = TypeVar("Self")
ASK_FOR_EPOCH = [("lightcone-epoch", "0" * 16)]  # A client that gets none with Hello makes an extra call, for the node's release.


class Proxy(grpc.GenericRpcHandler):
    """Listens on `address` and forwards every call to `target`. Subclasses inject faults by overriding `on_request` or `serve`."""

    def __init__(self, target: str) -> None:
        self.node = grpc.insecure_channel(target, options=SIZES)
        self._server = grpc.server(concurrent.futures.ThreadPoolExecutor(64), handlers=[self], options=SIZES)
        self.address = f"127.0.0.1:{self._server.add_insecure_port('127.0.0.1:0')}"
        self._server.start()

    def __enter__(self: Self) -> Self:
        return self

    def __exit__(self, *details: object) -> None:
        self.close()

    def close(self) -> None:
        self._server.stop(0).wait()
        self.node.close()

    def service(self, details: Any) -> Any:
        return grpc.stream_stream_rpc_method_handler(lambda requests, context: self.serve(details.method, requests, context))

    def on_request(self, method: str, message: bytes) -> None:
        """Runs before a request is forwarded."""

    def serve(self, path: str, requests: Iterator[bytes], context: Any) -> Iterator[bytes]:
        """Yields the responses of one call."""
        def forwarded() -> Iterator[bytes]:
            with contextlib.suppress(grpc.RpcError):
                for message in requests:
                    self.on_request(path.rpartition("/")[2], message)
                    yield message
        is_greeting = path.endswith("/Hello")
        call = self.node.stream_stream(path)(forwarded(), timeout=min(context.time_remaining(), 600), metadata=ASK_FOR_EPOCH if is_greeting else ())
        context.add_callback(call.cancel)
        if is_greeting:
            context.send_initial_metadata(call.initial_metadata() or ())
        with forwarding_errors(context):
            yield from call


class Breakpoint(Proxy):
    """Holds each request for which `stops(method, message)` is true, until `release`. Closing the proxy drops the held requests."""

    def __init__(self, target: str, stops: Callable[[str, bytes], bool]) -> None:
        self.reached = threading.Event()
        self._released = threading.Event()
        self._stops = stops
        super().__init__(target)

    def close(self) -> None:
        super().close()
        self.release()

    def release(self) -> None:
        self._released.set()

    def on_request(self, method: str, message: bytes) -> None:
        if self._stops(method, message):
            self.reached.set()
            self._released.wait()


@contextlib.contextmanager
def forwarding_errors(context: Any) -> Iterator[None]:
    """Ends the client's call with the node's error."""
    try:
        yield
    except grpc.RpcError as error:
        context.set_trailing_metadata(error.trailing_metadata())
        context.abort(error.code(), error.details())
