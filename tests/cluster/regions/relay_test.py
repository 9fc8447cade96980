#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""`lightcone dev relay` between plain sockets: delay, order, ends, its bound, and what it refuses."""
import concurrent.futures
import random
import select
import socket
import struct
import subprocess
import time
import unittest

from apart import start_relay
from cluster import LIGHTCONE, free_ports

PATIENCE = 60
NEVER = "600s"  # a delay that outlasts the test


def hello(port):
    """Returns the first frame of a node that advertises this port, without its checksum."""
    address = b"127.0.0.1:%d" % port
    body = b"LCONpeer" + struct.pack("<IB16sIIQQB", 1, 0, b"c" * 16, 1, 1, 1, 1, len(address)) + address
    return struct.pack("<IIBB", 2 + len(body), 0, 240, len(body)) + body


def receive(end, size=None):
    """Reads so many bytes, or all up to the end."""
    with end.makefile("rb") as stream:
        return stream.read(size)


class RelayTest(unittest.TestCase):
    def setUp(self):
        self.server = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        self.server.settimeout(PATIENCE)
        self.target = self.server.getsockname()[1]
        self.port, self.other, self.unused = free_ports(3)

    def relay(self, delay, *wires):
        relay = self.enterContext(start_relay("--delay", delay, *(wires or [f"{self.port}={self.target}"])))
        self.addCleanup(relay.kill)
        return relay

    def dial(self, port):
        near = self.enterContext(socket.create_connection(("127.0.0.1", port), timeout=PATIENCE))
        near.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return near

    def connect(self):
        near = self.dial(self.port)
        far = self.enterContext(self.server.accept()[0])
        far.settimeout(PATIENCE)
        return near, far

    def assert_takes(self, seconds, sender, receiver, data=b"ping"):
        begun = time.monotonic()
        sender.sendall(data)
        self.assertEqual(receive(receiver, len(data)), data)
        self.assertGreaterEqual(time.monotonic() - begun, seconds)

    def test_bytes_are_late_in_both_directions(self):
        self.relay("50ms")
        near, far = self.connect()
        for sender, receiver in [(far, near), (near, far), (near, far)]:
            self.assert_takes(0.05, sender, receiver)

    def test_the_end_travels_behind_the_last_byte(self):
        self.relay("50ms")
        near, far = self.connect()
        near.sendall(b"question")
        near.shutdown(socket.SHUT_WR)
        self.assertEqual(receive(far), b"question")
        far.sendall(b"last words")
        far.close()
        self.assertEqual(receive(near), b"last words")

    def test_a_sender_waits_for_a_receiver_that_does_not_read_and_loses_nothing(self):
        self.relay("1ms")
        near, far = self.connect()
        block, sent = random.randbytes(1 << 20), 0
        while select.select([], [near], [], 0.5)[1]:
            sent += near.send(block[sent % len(block):])
            self.assertLess(sent, 200 << 20, "the relay holds bytes without a bound")
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            received = pool.submit(receive, far)
            near.sendall(block[sent % len(block):])
            near.shutdown(socket.SHUT_WR)
            self.assertTrue(received.result() == block * (sent // len(block) + 1))

    def test_a_sender_learns_that_its_receiver_is_gone(self):
        self.relay("1ms")
        near, far = self.connect()
        far.close()
        with self.assertRaises(ConnectionError):
            for _ in range(1000):
                near.sendall(bytes(1 << 20))
        self.assert_takes(0.001, *self.connect())

    def test_a_target_that_refuses_ends_the_connection(self):
        self.relay(NEVER, f"{self.port}={self.unused}")
        self.assertEqual(receive(self.dial(self.port)), b"")

    def test_a_hello_chooses_the_delay_of_its_region(self):
        self.relay(NEVER, f"{self.port}={self.target}@us-east", f"{self.other}={self.unused}@ap-south")
        stranger, behind_stranger = self.connect()
        stranger.sendall(hello(self.unused))
        near, far = self.connect()
        greeting = hello(self.other)
        for piece in (greeting[:3], greeting[3:20], greeting[20:]):
            near.sendall(piece)
            time.sleep(0.02)
        self.assertEqual(receive(far, len(greeting)), greeting)
        self.assert_takes(0.095, near, far)
        self.assert_takes(0.095, far, near)
        self.assertEqual(select.select([behind_stranger], [], [], 0)[0], [])

    def test_what_is_no_hello_passes_with_the_plain_delay(self):
        self.relay("30ms", f"{self.port}={self.target}@us-east")
        for data in (b"GET / HTTP/1.1\r\n\r\n", hello(self.port).replace(b"LCON", b"ELSE"), struct.pack("<I", 4088) + bytes(9000)):
            self.assert_takes(0.03, *self.connect(), data)
        near, far = self.connect()
        near.sendall(b"cut")
        near.close()
        self.assertEqual(receive(far), b"cut")

    def test_a_signal_ends_it_with_bytes_under_way(self):
        relay = self.relay(NEVER)
        self.connect()[0].sendall(b"never delivered")
        relay.terminate()
        self.assertEqual(relay.wait(PATIENCE), 0)

    def test_it_names_what_it_refuses(self):
        wire = f"{self.port}={self.target}"
        cases = [([text], 2, "is not PORT=TARGET") for text in ("7", "7=", "=7", "0=7", "7=65536", "7=8x", "127.0.0.1:7=8")]
        cases += [([wire + "@mars"], 2, '"mars" is unknown'),
                  (["--delay", "10", wire], 2, "--delay"), (["--delay", "601s", wire], 2, "--delay"),
                  ([f"{self.port}={self.other}", f"{self.other}={self.port}"], 2, "the relay's own ports"),
                  ([f"{self.target}={self.unused}"], 1, f"port {self.target} of 127.0.0.1: address already in use")]
        for words, code, says in cases:
            done = subprocess.run([LIGHTCONE, "dev", "relay", *words], capture_output=True, text=True, timeout=PATIENCE, check=False)
            self.assertEqual((done.returncode, done.stdout), (code, ""), words)
            self.assertIn(says, done.stderr)


if __name__ == "__main__":
    unittest.main()
