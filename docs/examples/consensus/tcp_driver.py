# SPDX-License-Identifier: Apache-2.0
"""Runs a node on loopback TCP, with one record per line. Delivery is best effort, since the protocol retransmits."""
import asyncio
import contextlib
from collections.abc import Callable, Sequence

from kv_machine import Reply, Request
from sans_io import Node
from wire_format import Record, decode, encode

HOST = "127.0.0.1"
LINE_SIZE_MAX = 8 << 20  # enough for the largest snapshot
TICK_SECONDS = 0.025  # slower than in the simulator, to allow for disk syncs
RECONNECT_SECONDS = 0.2


class Driver:
    def __init__(self, node: Node, ports: Sequence[int], persist: Callable[[], None] = lambda: None) -> None:
        self.node = node
        self.ports = ports
        self.persist = persist
        self.replicas: dict[int, asyncio.StreamWriter] = {}
        # The last request on each connection. Routing by client ID would let a replayed request divert the reply.
        self.callers: dict[asyncio.StreamWriter, str] = {}
        self.stepped = asyncio.Event()

    async def listen(self) -> asyncio.Server:
        return await asyncio.start_server(self._read, HOST, self.ports[self.node.id], limit=LINE_SIZE_MAX)

    async def run(self, until: Callable[[], bool] = lambda: False) -> None:
        """Stops at the first error, such as a failure to persist."""
        peers = [peer for peer in range(len(self.ports)) if peer != self.node.id]
        tasks = [asyncio.create_task(job) for job in (self._flush(until), self._tick(), *map(self._connect, peers))]
        done, running = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        for task in running:
            task.cancel()
        done.pop().result()

    async def _flush(self, until: Callable[[], bool]) -> None:
        while not until():
            await self.stepped.wait()
            self.stepped.clear()
            self.persist()  # No vote may leave before it is durable.
            for to, record in self.node.drain():
                self._send(to, record)

    async def _tick(self) -> None:
        while True:
            await asyncio.sleep(TICK_SECONDS)
            self.node.tick()
            self.stepped.set()

    async def _connect(self, peer: int) -> None:
        while True:
            with contextlib.suppress(OSError):
                reader, self.replicas[peer] = await asyncio.open_connection(HOST, self.ports[peer], limit=LINE_SIZE_MAX)
                await self._read(reader, self.replicas[peer])
            await asyncio.sleep(RECONNECT_SECONDS)

    async def _read(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Closes the connection at the first malformed or oversized line."""
        with contextlib.closing(writer), contextlib.suppress(OSError, ValueError):
            async for line in reader:
                record = decode(line)
                if isinstance(record, Request):
                    self.callers[writer] = record.digest
                self.node.receive(record)
                self.stepped.set()
        self.callers.pop(writer, None)

    def _send(self, to: int, record: Record) -> None:
        if isinstance(record, Reply):
            writers = [writer for writer, digest in self.callers.items() if digest == record.request_digest]
        else:
            writers = [self.replicas[to]] if to in self.replicas else []
        for writer in writers:
            if not writer.is_closing() and writer.transport.get_write_buffer_size() < LINE_SIZE_MAX:
                writer.write(encode(record).encode() + b"\n")
