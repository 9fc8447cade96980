# SPDX-License-Identifier: Apache-2.0
"""A relay on loopback in front of a node. It passes gRPC messages on, but for those that a test wants lost, late or refused."""
import collections
import queue
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

import grpc

from grpc_proxy import ASK_FOR_EPOCH, Proxy, forwarding_errors
from stubs import pb

Forward = Callable[[], bytes]  # Sends the request to the node and returns its answer. Of a stream of answers: returns the next one.
Rule = Callable[[Forward, Any], bytes]


class Step(NamedTuple):
    name: str  # of the method; for Transact with the kind of request, as in "Transact.commit"
    time: float
    metadata: dict[str, str]


class Relay(Proxy):
    def __init__(self, target: str) -> None:
        self.rules: dict[str, Iterator[Rule]] = collections.defaultdict(lambda: iter(()))  # by step; when they run out, it is passed on
        self.steps: list[Step] = []
        self.calls: collections.Counter[str] = collections.Counter()  # by method
        self.begins: list[Any] = []  # of transactions
        self.held: list[Forward] = []
        self.harms = 0
        super().__init__(target)

    def service(self, details: Any) -> Any:
        path, name = details.method, details.method.rpartition("/")[2]
        self.calls[name] += 1
        if name == "Transact":
            return grpc.stream_stream_rpc_method_handler(lambda requests, context: self._transact(path, requests, context))
        if name in ("Batch", "Scan", "Watch", "Subscribe", "Observe"):
            return grpc.stream_stream_rpc_method_handler(lambda requests, context: self._answers(path, name, requests, context))
        if name == "Hello":
            return grpc.unary_unary_rpc_method_handler(lambda _, context: self._step(name, lambda: self._hello(path, context), context))
        return grpc.unary_unary_rpc_method_handler(
            lambda request, context: self._step(name, lambda: self.node.unary_unary(path)(request, timeout=60), context))

    def _hello(self, path: str, context: Any) -> bytes:
        response, call = self.node.unary_unary(path).with_call(b"", timeout=60, metadata=ASK_FOR_EPOCH)
        context.send_initial_metadata(call.initial_metadata())
        return bytes(response)

    def _step(self, name: str, forward: Forward, context: Any) -> bytes:
        self.steps.append(Step(name, time.monotonic(), dict(context.invocation_metadata())))
        with forwarding_errors(context):
            return next(self.rules[name], self.passes)(forward, context)

    def _transact(self, path: str, requests: Iterator[bytes], context: Any) -> Iterator[bytes]:
        """Leaves the node's stream open when the client's ends, so that a commit can come late."""
        onward: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
        answers = self.node.stream_stream(path)(iter(onward.get, None))
        for request in requests:
            def forward(request: bytes = request) -> bytes:
                onward.put(request)
                return next(answers)
            decoded = pb.TransactRequest.FromString(request)
            if decoded.HasField("begin"):
                self.begins.append(decoded.begin)
            yield self._step("Transact." + decoded.WhichOneof("request"), forward, context)

    def _answers(self, path: str, name: str, requests: Iterator[bytes], context: Any) -> Iterator[bytes]:
        answers = self.node.stream_stream(path)(requests)
        context.add_callback(answers.cancel)
        for answer in answers:
            yield self._step(name, lambda: answer, context)

    # --- Rules ---

    def passes(self, forward: Forward, context: Any) -> bytes:
        return forward()

    def hides_nodes(self, forward: Forward, context: Any) -> bytes:
        """Removes the nodes from a shard map, so that liblightcone cannot bypass the relay."""
        answer = pb.MapGetResponse.FromString(forward())
        answer.ClearField("nodes")
        return bytes(answer.SerializeToString())

    def fails(self, forward: Forward, context: Any) -> bytes:
        """Loses the request, and ends the call as a proxy would: without a detail."""
        self.held.append(forward)
        self.harms += 1
        return context.abort(grpc.StatusCode.UNAVAILABLE, "the relay has lost it")

    def dies(self, forward: Forward, context: Any) -> bytes:
        """Loses the request, closes all connections, and listens no more."""
        self._server.stop(0)
        return self.fails(forward, context)

    def freezes(self, forward: Forward, context: Any) -> bytes:
        """Keeps the request, and says nothing until the client gives the call up."""
        self.held.append(forward)
        self.harms += 1
        ended = threading.Event()
        if context.add_callback(ended.set):
            ended.wait()
        return context.abort(grpc.StatusCode.CANCELLED, "the client has left")

    @staticmethod
    def after_the_answer(rule: Rule) -> Rule:
        """Makes a rule that loses the node's answer instead of the request."""
        def late(forward: Forward, context: Any) -> bytes:
            forward()
            return rule(forward, context)
        return late

    @staticmethod
    def overloaded(retry_after_ms: int, in_reply: bool = False) -> Rule:
        def refuse(forward: Forward, context: Any) -> bytes:
            detail = pb.ErrorDetail(status="OVERLOADED", message="too much in flight", retry_after_ms=retry_after_ms, retryable=True,
                                    action=pb.ACTION_SAME_NODE)
            if in_reply:
                return pb.TransactResponse(error=detail).SerializeToString()
            context.set_trailing_metadata([("lightcone-error-bin", detail.SerializeToString())])
            return context.abort(grpc.StatusCode.RESOURCE_EXHAUSTED, detail.message)
        return refuse
