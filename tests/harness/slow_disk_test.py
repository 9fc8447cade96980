# SPDX-License-Identifier: Apache-2.0
"""Which calls an emulated disk delays. The delays are endless, so that no time has to be measured."""
import os
import pathlib
import select
import subprocess
import sys
import tempfile
import unittest

from slow_sync import TRAP, SlowDisk

FOREVER = 10**7
SERVER = """
import ctypes, os, sys
table, log = (os.open(name, os.O_RDWR | os.O_CREAT) for name in ("1.sst", "1.seg"))
libc = ctypes.CDLL("libc.so.6")  # Its own functions bypass a preloaded library, as Go does.
for line in sys.stdin:
    print(eval(line), flush=True)
"""


class SlowDiskTest(unittest.TestCase):
    def start(self, environment):
        self.disk, folder = SlowDisk(), self.enterContext(tempfile.TemporaryDirectory())
        pathlib.Path(folder, "1.sst").write_bytes(b"abcdefgh")
        self.server = self.enterContext(subprocess.Popen([sys.executable, "-c", SERVER], cwd=folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                                         bufsize=0, env={**os.environ, **self.disk.preload(environment)}))
        self.addCleanup(self.server.kill)
        self.expect("0", "0", 0, 0, waits=False)

    def expect(self, call, result, sync_ms, read_ms, waits):
        self.disk.set(sync_ms, read_ms)
        self.server.stdin.write(f"{call}\n".encode())
        self.assertEqual(not select.select([self.server.stdout], [], [], 0.3 if waits else 60)[0], waits, call)
        self.disk.set(0, 0)
        self.assertEqual(self.server.stdout.readline().decode().strip(), result)

    def test_syncs_wait(self):
        self.start({})
        self.expect("os.fsync(table)", "None", FOREVER, 0, waits=True)
        self.expect("os.fdatasync(log)", "None", FOREVER, 0, waits=True)
        self.expect("os.fdatasync(log)", "None", 1, FOREVER, waits=False)
        self.expect("libc.fdatasync(log)", "0", FOREVER, 0, waits=False)

    def test_the_trap_also_catches_system_calls(self):
        self.start(TRAP)
        self.expect("libc.fsync(log)", "0", FOREVER, 0, waits=True)
        self.expect("libc.fdatasync(log)", "0", FOREVER, 0, waits=True)
        self.expect("os.fdatasync(log)", "None", FOREVER, 0, waits=True)

    def test_only_random_reads_of_tables_wait(self):
        self.start({})
        self.expect("os.pread(table, 2, 4)", "b'ef'", 0, FOREVER, waits=True)
        self.expect("os.pread(table, 2, 6)", "b'gh'", 0, FOREVER, waits=False)
        self.expect("os.pread(table, 2, 6)", "b'gh'", 0, FOREVER, waits=True)
        self.expect("os.pread(log, 2, 0)", "b''", 0, FOREVER, waits=False)
