# SPDX-License-Identifier: Apache-2.0
"""What the examples need of a client: calls and streams that go on at the next node. transact.py says how the stubs are made."""
import math
import os
import queue
import random
import sys
import threading
import time
from typing import Any, Callable, Iterator, Optional, Sequence

import grpc
import lightcone_pb2 as pb
import lightcone_pb2_grpc as rpc

TIMEOUT = 3
# No other node, and no later try, would answer otherwise.
FINAL = (grpc.StatusCode.NOT_FOUND, grpc.StatusCode.INVALID_ARGUMENT, grpc.StatusCode.FAILED_PRECONDITION, grpc.StatusCode.UNIMPLEMENTED)


def put(key: bytes, value: bytes) -> pb.Mutation:
    return pb.Mutation(put=pb.Put(key=key, value=value))


def add(key: bytes, amount: int, **bounds: pb.MergeBound) -> pb.Mutation:
    return pb.Mutation(merge=pb.Merge(key=key, type=pb.MERGE_TYPE_COUNTER, amount=amount, **bounds))


def ref(delivery: pb.WaitingEffect) -> pb.EffectRef:
    return pb.EffectRef(topic=delivery.effect.topic, key=delivery.effect.key, position=delivery.position)


def messages(call: Any) -> Iterator[Any]:
    """Yields the messages of a stream. A node sends one each second, so a longer silence ends the call."""
    try:
        while True:
            alarm = threading.Timer(TIMEOUT, call.cancel)
            alarm.start()
            try:
                message = next(call, None)
            finally:
                alarm.cancel()
            if message is None:
                return
            yield message
    finally:
        call.cancel()


class Client:
    def __init__(self, addresses: str, keyspace: str, patience: float = math.inf) -> None:
        """Gives a call up after `patience` seconds, with its last error: the outcome of a commit is unknown then."""
        self.addresses, self.keyspace, self.patience = addresses.split(","), keyspace, patience
        random.shuffle(self.addresses)
        self.channel = grpc.insecure_channel(self.addresses[0])

    def failed(self, error: grpc.RpcError) -> None:
        """Moves on to the next node, or raises an error that is final."""
        if error.code() in FINAL:
            raise error
        print(f"{self.addresses[0]}: {error.details()}", file=sys.stderr)
        self.addresses = self.addresses[1:] + self.addresses[:1]
        self.channel = grpc.insecure_channel(self.addresses[0])
        time.sleep(0.1)

    def call(self, ask: Callable[[rpc.DataStub], Any]) -> Any:
        end = time.monotonic() + self.patience
        while True:
            try:
                return ask(rpc.DataStub(self.channel))
            except grpc.RpcError as error:
                if time.monotonic() > end:
                    raise
                self.failed(error)

    def get(self, key: bytes) -> bytes:
        request = pb.ReadRequest(keyspace=self.keyspace, keys=[key])
        return self.call(lambda data: data.Read(request, timeout=TIMEOUT)).rows[0].value

    def commit(self, *mutations: pb.Mutation, when: Sequence[pb.Condition] = (), txn_id: bytes = b"") -> int:
        """Repeats the commit under one id until a node tells its outcome. Returns its timestamp, or 0 if a condition failed."""
        request = pb.CommitRequest(keyspace=self.keyspace, txn_id=txn_id or os.urandom(16), mutations=mutations, conditions=when)
        answer = self.call(lambda data: data.Commit(request, timeout=TIMEOUT))
        return answer.timestamp if answer.result == pb.COMMIT_RESULT_COMMITTED else 0

    def subscribe(self, topic: str, work: Callable[[pb.WaitingEffect], None]) -> None:
        """Calls `work` for each delivery, for ever. It is done when `work` returns, and refused when that raises ValueError."""
        while True:
            requests: queue.SimpleQueue[Optional[pb.SubscribeRequest]] = queue.SimpleQueue()
            requests.put(pb.SubscribeRequest(keyspace=self.keyspace, topic=topic, room=16))
            try:
                for batch in messages(rpc.OutboxStub(self.channel).Subscribe(iter(requests.get, None))):
                    for delivery in batch.effects:
                        answer = pb.Answer(effect=ref(delivery), done=True)
                        try:
                            work(delivery)
                        except ValueError as error:
                            answer.refused = str(error)
                        requests.put(pb.SubscribeRequest(answers=[answer]))
            except grpc.RpcError as error:
                self.failed(error)
            finally:
                requests.put(None)

    def scan(self, prefix: bytes, at: int = 0) -> list[pb.ScanRow]:
        """Returns the rows under a prefix at one snapshot: the present one, or that of a timestamp."""
        request = pb.ScanRequest(keyspace=self.keyspace, start=prefix, end=prefix + b"\xff", at=at, one_snapshot=True)
        return self.call(lambda data: [row for page in data.Scan(request, timeout=TIMEOUT) for row in page.rows])

    def watch(self, prefix: bytes, after: int = 0) -> Iterator[tuple[list[pb.Change], int]]:
        """Yields changes of whole commits, each once, with the timestamp that they reach. The first list is empty."""
        while True:
            held: list[pb.Change] = []
            request = pb.WatchRequest(keyspace=self.keyspace, start=prefix, end=prefix + b"\xff", after=after)
            try:
                for message in messages(rpc.DataStub(self.channel).Watch(request)):
                    held += message.changes
                    after = message.resolved
                    yield [change for change in held if change.timestamp <= after], after
                    held = [change for change in held if change.timestamp > after]
            except grpc.RpcError as error:
                self.failed(error)
