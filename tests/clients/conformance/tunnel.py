# SPDX-License-Identifier: Apache-2.0
"""A forwarded TCP port, which can be narrow, go down, or lead somewhere else."""
import contextlib
import socket
import threading
import time

from ports import free_ports


def endpoint(address):
    host, _, port = address.rpartition(":")
    return host, int(port)


class Tunnel:
    def __init__(self, target, address=None, bytes_per_second=None, is_open=True, on_download=lambda size, total: None):
        """The rate limits uploads. `on_download` gets the size of each chunk and its connection's total, and may wait or raise OSError."""
        self.address = address or f"127.0.0.1:{free_ports(1)[0]}"
        self.sent = 0  # bytes from clients
        self._target, self._rate, self._on_download = target, bytes_per_second, on_download
        self._listener = socket.create_server(endpoint(self.address))
        self._sockets, self._mutex, self._link = [], threading.Lock(), threading.Lock()
        self._opening = threading.Lock()
        if is_open:
            self.open()

    def open(self):
        """Until the first call, connections get no answer."""
        if self._opening.acquire(blocking=False):
            threading.Thread(target=self._accept, daemon=True).start()

    def lead_to(self, target):
        """Breaks all connections. Without a target, new ones break too."""
        with self._mutex:
            self._target = target
            while self._sockets:
                with contextlib.suppress(OSError), self._sockets.pop() as end:
                    end.shutdown(socket.SHUT_RDWR)

    def close(self):
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()
        self.lead_to(None)

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                self._join(self._listener.accept()[0])

    def _join(self, client):
        with self._mutex:
            node = socket.socket()
            self._sockets += [client, node]
            if self._target is None or node.connect_ex(endpoint(self._target)) != 0:
                client.close()
                return
            for source, sink in ((client, node), (node, client)):
                sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                threading.Thread(target=self._pump, args=[source, sink, source is client], daemon=True).start()

    def _pump(self, source, sink, is_upload):
        total = 0
        with contextlib.suppress(OSError):
            while data := source.recv(16384):
                if is_upload:
                    with self._link:
                        self.sent += len(data)
                        time.sleep(len(data) / self._rate if self._rate else 0)
                else:
                    self._on_download(len(data), total := total + len(data))
                sink.sendall(data)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)
