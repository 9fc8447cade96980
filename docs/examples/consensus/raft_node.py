# SPDX-License-Identifier: Apache-2.0
"""A replica on Lightcone's own Raft core, through raft_bridge.c. Reads go through the log, as they do in PBFT."""
import ctypes
import functools
import pathlib
import weakref
from ctypes import c_char_p, c_size_t, c_uint32, c_uint64, c_void_p
from dataclasses import dataclass

from kv_machine import Request
from sans_io import TICK_MS, Replica
from wire_format import Identity, Message, Record, decode, encode

LIBRARY = pathlib.Path(__file__).parent / "../../../bazel-bin/docs/examples/consensus/raft_bridge.so"
SEND = ctypes.CFUNCTYPE(None, c_uint32, c_void_p, c_size_t)


@functools.cache
def bridge() -> ctypes.CDLL:
    library = ctypes.CDLL(str(LIBRARY))
    library.bridge_create.argtypes = [c_uint32, c_uint32, c_uint64, SEND]
    library.bridge_create.restype = c_void_p
    library.bridge_destroy.argtypes = [c_void_p]
    library.bridge_propose.argtypes = [c_void_p, c_char_p]
    library.bridge_receive.argtypes = [c_void_p, c_uint32, c_char_p, c_size_t]
    library.bridge_tick.argtypes = [c_void_p, c_uint32]
    library.bridge_committed.argtypes = [c_void_p, c_uint64]
    library.bridge_committed.restype = c_char_p
    return library


@dataclass(frozen=True)
class RaftMessage(Message):
    data: bytes  # in the product's wire format


class RaftReplica(Replica):
    def __init__(self, identity: Identity, size: int, seed: int) -> None:
        super().__init__(identity, size)
        self.executed = 0
        self.asked: set[Request] = set()  # Only a replica that received a request replies to it.
        self.callback = SEND(self._on_send)  # must outlive the core
        self.core = bridge().bridge_create(self.id + 1, size, seed, self.callback)  # The core counts nodes from 1.
        weakref.finalize(self, bridge().bridge_destroy, self.core)

    def receive(self, record: Record) -> None:
        if isinstance(record, Request):
            self.asked.add(record)
            bridge().bridge_propose(self.core, encode(record).encode())
        elif isinstance(record, RaftMessage):
            bridge().bridge_receive(self.core, record.sender + 1, record.data, len(record.data))
            self._execute()

    def tick(self) -> None:
        bridge().bridge_tick(self.core, TICK_MS)

    def _on_send(self, to: int, data: int, size: int) -> None:
        self.send(to - 1, self.identity.sign(RaftMessage(ctypes.string_at(data, size))))

    def _execute(self) -> None:
        while (command := bridge().bridge_committed(self.core, self.executed + 1)) is not None:
            self.executed += 1
            self.on_execute(self.executed, command.decode())
            if command and isinstance(request := decode(command), Request):
                self.machine.execute(request)
                if request in self.asked:
                    self.asked.remove(request)
                    self.reply(request.sender)
