# SPDX-License-Identifier: Apache-2.0
"""An interactive transaction through the generated gRPC stubs."""
import queue
from typing import Any

from stubs import pb


class Failed(Exception):
    """Carries the ErrorDetail of a transaction that cannot go on."""

    def __init__(self, error: Any) -> None:
        super().__init__(f"{error.status}: {error.message}")
        self.error = error


class Transaction:
    """One stream of a stock client. Requests are answered one after the other."""

    def __init__(self, stub: Any, timeout: float = 20, keyspace: str = "t", **more: Any) -> None:
        self.requests: queue.SimpleQueue[Any] = queue.SimpleQueue()
        self.answers = stub.Transact(iter(self.requests.get, None), timeout=timeout)
        try:
            begun = self.ask(begin=pb.TransactBegin(keyspace=keyspace, **more)).begun
        except BaseException:
            self.close()
            raise
        self.txn_id, self.begin = begun.txn_id, begun.begin

    def ask(self, **request: Any) -> Any:
        self.requests.put(pb.TransactRequest(**request))
        answer = next(self.answers)
        if answer.WhichOneof("response") == "error":
            raise Failed(answer.error)
        return answer

    def get(self, *keys: bytes) -> list[bytes | None]:
        return [row.value if row.found else None for row in self.rows(*keys).rows]

    def put(self, key: bytes, value: bytes) -> None:
        self.write(pb.Mutation(put=pb.Put(key=key, value=value)))

    def commit(self) -> Any:
        return self.ask(commit=pb.TransactCommit()).committed

    def close(self) -> None:
        self.requests.put(None)
        self.answers.cancel()

    def write(self, *mutations: Any) -> Any:
        return self.ask(write=pb.TransactWrite(mutations=mutations)).written

    def rows(self, *keys: bytes) -> Any:
        return self.ask(get=pb.TransactGet(keys=keys)).rows

    def scan(self, start: bytes = b"", end: bytes = b"", **more: Any) -> Any:
        return self.ask(scan=pb.TransactScan(start=start, end=end, **more)).rows

    def rollback(self) -> Any:
        return self.ask(rollback=pb.TransactRollback()).rolled_back
