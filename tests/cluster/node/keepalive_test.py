# SPDX-License-Identifier: Apache-2.0
"""A node closes a connection that ignores its pings, but does not take its own pause for a client's silence."""
import socket
import struct
import time
import unittest

from cluster import Cluster

SETTINGS, PING, WINDOW_UPDATE, ACK = 4, 6, 8, 1
LONG = 25  # seconds; more than the node's keepalive timeout


class Connection:
    def __init__(self, address):
        host, port = address.split(":")
        self.socket = socket.create_connection((host, int(port)), timeout=240)
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        self.send(SETTINGS, 0, b"")
        self.send(PING, 0, bytes(8))
        for kind, flags, payload in self.frames():
            if (kind, flags) == (PING, ACK):
                break
            if kind in (SETTINGS, PING) and flags != ACK:
                self.send(kind, ACK, payload if kind == PING else b"")

    def send(self, kind, flags, payload):
        self.socket.sendall(len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, 0) + payload)

    def receive(self, size):
        data = b""
        while len(data) < size and (more := self.socket.recv(size - len(data))):
            data += more
        return data

    def frames(self):
        """Ends when the node closes the connection."""
        while header := self.receive(9):
            yield header[3], header[4], self.receive(int.from_bytes(header[:3], "big"))

    def kinds(self):
        return (frame[:2] for frame in self.frames())


class KeepaliveTest(unittest.TestCase):
    def test_a_connection_is_pinged_before_it_is_closed(self):
        node = self.enterContext(Cluster(1)).found().nodes[0]
        busy, silent = Connection(node.rpc), Connection(node.rpc)
        self.addCleanup(busy.socket.close)
        self.addCleanup(silent.socket.close)
        time.sleep(LONG)
        node.pause()
        try:
            busy.send(WINDOW_UPDATE, 0, struct.pack(">I", 1))
            time.sleep(LONG)
        finally:
            node.resume()
        self.assertIn((PING, 0), busy.kinds())
        self.assertIn((PING, 0), list(silent.kinds()))
