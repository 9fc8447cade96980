# SPDX-License-Identifier: Apache-2.0
"""A node closes a connection that ignores its pings, but does not take its own pause for a client's silence."""
import socket
import struct
import time
import unittest

from cluster import Cluster
from http2 import ACK, PING, SETTINGS, WINDOW, begin, frame, frames

LONG = 25  # seconds; more than the node's keepalive timeout


class KeepaliveTest(unittest.TestCase):
    def connect(self, node):
        """Returns an established connection, and the kind and flags of each frame that it will receive."""
        connection = self.enterContext(socket.create_connection(tuple(node.rpc.rsplit(":", 1)), 240))
        connection.sendall(begin() + frame(PING, payload=bytes(8)))
        received = frames(self.enterContext(connection.makefile("rb")))
        for kind, flags, _, payload in received:
            if (kind, flags) == (PING, ACK):
                break
            if kind in (SETTINGS, PING) and flags != ACK:
                connection.sendall(frame(kind, ACK, payload=payload if kind == PING else b""))
        return connection, (each[:2] for each in received)

    def test_a_connection_is_pinged_before_it_is_closed(self):
        node = self.enterContext(Cluster(1)).found().nodes[0]
        (busy, busy_received), (_, silent_received) = self.connect(node), self.connect(node)
        time.sleep(LONG)
        node.pause()
        try:
            busy.sendall(frame(WINDOW, payload=struct.pack(">I", 1)))
            time.sleep(LONG)
        finally:
            node.resume()
        self.assertIn((PING, 0), busy_received)
        self.assertIn((PING, 0), list(silent_received))
