# SPDX-License-Identifier: Apache-2.0
"""A gRPC proxy that shows each message to a rule, which can pass it on, lose it, delay it or answer it with an error."""
import queue
import threading

import grpc

from grpc_proxy import Proxy
from stubs import pb

METHODS = {method.name: method for service in pb.DESCRIPTOR.services_by_name.values() for method in service.methods}
CODES = {"OVERLOADED": "RESOURCE_EXHAUSTED", "ABORTED_RETRY": "ABORTED", "UNKNOWN_OUTCOME": "UNKNOWN"}


class Message:
    def __init__(self, call, is_request, data):
        self.call, self.method, self.is_request = call, call.method, is_request
        self._data, self.body = data, None
        if schema := METHODS.get(call.method):
            self.body = getattr(pb, (schema.input_type if is_request else schema.output_type).name).FromString(data)

    def items(self, kind):
        """Returns the requests of that kind in a Batch message."""
        items = self.body.items if self.method == "Batch" and self.is_request else []
        return [getattr(item, kind) for item in items if item.HasField(kind)]

    def steps(self):
        """Returns the requests or responses of transactions in this message."""
        if self.method != "Batch":
            return [self.body] if self.method == "Transact" else []
        if self.is_request:
            return [request for item in self.items("transact") for request in item.requests]
        return [response for reply in self.body.replies for response in reply.transact.responses]

    def commits(self):
        """Returns the requests in this message that can write."""
        if not self.is_request:
            return []
        if self.method in ("Commit", "DocWrite", "Acquire"):
            return [self.body]
        return self.items("commit") + self.items("doc_write") + [step for step in self.steps() if step.HasField("commit")]

    def forward(self):
        """Passes the message on, with any changes to `body`."""
        data = self._data if self.body is None else self.body.SerializeToString()
        (self.call.to_node if self.is_request else self.call.to_client).put(data)

    def lose(self):
        """Ends the call as a proxy would, without a detail. A lost commit can still reach the node: see `Relay.deliver_late`."""
        if self.commits():
            self.call.relay.hold(self)
        self.call.end(grpc.StatusCode.UNAVAILABLE, "the relay has lost a message")

    def refuse(self, status, action, **more):
        """Answers as a node would. A request does not reach the node."""
        detail = pb.ErrorDetail(status=status, action=f"ACTION_{action}", message="refused by the relay", retryable=action != "GIVE_UP", **more)
        if self.method == "Batch":
            tags = [item.tag for item in (self.body.items if self.is_request else self.body.replies)]
            self.call.to_client.put(pb.BatchResponse(replies=[{"tag": tag, "error": detail} for tag in tags]).SerializeToString())
        elif self.method == "Transact":
            self.call.to_client.put(pb.TransactResponse(error=detail).SerializeToString())
            self.call.end(grpc.StatusCode.OK)
        else:
            code = getattr(grpc.StatusCode, CODES.get(status, status), grpc.StatusCode.UNAVAILABLE)
            self.call.end(code, detail.message, [("lightcone-error-bin", detail.SerializeToString())])


class Call:
    def __init__(self, relay, path, requests, context):
        self.relay, self.method, self.metadata = relay, path.rpartition("/")[2], dict(context.invocation_metadata())
        self.to_node, self.to_client = queue.SimpleQueue(), queue.SimpleQueue()
        self.is_held = False  # The node's side stays open after the client has gone.
        self._has_ended, self.node_done = False, threading.Event()
        self._unanswered = threading.Semaphore()
        metadata = [item for item in self.metadata.items() if item[0] != "user-agent"]
        timeout = context.time_remaining() if self.method == "Acquire" and context.time_remaining() < 3600 else None
        self._responses = relay.node.stream_stream(path)(iter(self.to_node.get, None), metadata=metadata, timeout=timeout)
        if not context.add_callback(self._client_has_gone):
            self._client_has_gone()
        threading.Thread(target=self._pump_requests, args=[requests], daemon=True).start()
        threading.Thread(target=self._pump_responses, daemon=True).start()

    def end(self, code, text="", trailers=()):
        self._has_ended = True
        self.to_client.put((code, text, trailers))

    def headers(self):
        return self._responses.initial_metadata()

    def _client_has_gone(self):
        self.end(grpc.StatusCode.CANCELLED)
        self._unanswered.release()
        if not self.is_held:
            self._responses.cancel()
            self.to_node.put(None)

    def _pump_requests(self, requests):
        try:
            for data in requests:
                if self.method == "Transact":  # One at a time, so that a refusal arrives in its request's place.
                    self._unanswered.acquire()
                if self._has_ended:
                    return
                self.relay.handle(Message(self, True, data))
        except grpc.RpcError:
            return
        if not self.is_held and not self._has_ended:
            self.to_node.put(None)

    def _pump_responses(self):
        try:
            for data in self._responses:
                if not self._has_ended:
                    self.relay.handle(Message(self, False, data))
                self._unanswered.release()
        except grpc.RpcError:
            pass
        self.node_done.set()
        self.relay.thawed.wait()
        self.end(self._responses.code(), self._responses.details() or "", self._responses.trailing_metadata() or ())


class Relay(Proxy):
    passes_epoch = True  # with Hello; no other response keeps its headers

    def __init__(self, target, rule=Message.forward):
        self.rule, self.messages, self._held, self._errors = rule, [], [], []
        self.thawed = threading.Event()
        self.thawed.set()
        super().__init__(target)

    def close(self):
        self.thawed.set()
        super().close()
        if self._errors:
            raise self._errors[0]

    def serve(self, path, requests, context):
        call = Call(self, path, requests, context)
        while isinstance(item := call.to_client.get(), bytes):
            if call.method == "Hello" and self.passes_epoch:
                context.send_initial_metadata(call.headers())
            yield item
        code, text, trailers = item
        context.set_trailing_metadata(trailers)
        context.set_code(code)
        context.set_details(text)

    def handle(self, message):
        self.thawed.wait()
        if message.method == "MapGet" and not message.is_request:
            message.body.ClearField("nodes")  # Otherwise liblightcone would bypass the relay.
        self.messages.append(message)
        try:
            self.rule(message)
        except Exception as error:  # This is not the test's thread.
            self._errors.append(error)

    def requests(self, method):
        return [message.body for message in self.messages if message.is_request and message.method == method]

    def hold(self, message):
        message.call.is_held = True
        self._held.append(message)

    def freeze(self, message):
        """Keeps this message and all later ones, including health checks."""
        self.thawed.clear()
        if message.commits():
            self.hold(message)

    def deliver_late(self):
        """Lets the node process the commits that the client has given up on."""
        self.rule = Message.forward
        self.thawed.set()
        while self._held:
            message = self._held.pop()
            message.forward()
            message.call.to_node.put(None)
            assert message.call.node_done.wait(120), "the node did not answer a late request"
