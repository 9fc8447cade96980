# SPDX-License-Identifier: Apache-2.0
"""At startup, a node names the hooks that its libraries bypass, and serves all the same."""
import pathlib
import re
import struct
import subprocess
import unittest

from cluster import LIGHTCONED, Cluster
from log_lines import lines

DT_SONAME, DT_SYMBOLIC = 14, 16
PEEK, DELIVER = b"copy_first_into_buffer", b"maybe_complete_recv_message"


class HooksTest(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(1)
        self.node = self.cluster.nodes[0]
        self.folder = self.node.data.parent

    def unprotected(self):
        with self.cluster:
            self.cluster.found()
            warnings = lines(self.node, "daemon.unprotected")
        self.assertNotIn("could not be tested", str(warnings))
        return [it["hook"] for it in warnings]

    def rename(self, symbol):
        """Makes the node and its libraries disagree on a name."""
        self.node.program = self.folder / "lightconed"
        self.node.program.write_bytes(pathlib.Path(LIGHTCONED).read_bytes().replace(symbol, symbol.upper()))
        self.node.program.chmod(0o755)

    def test_the_supported_libraries_raise_no_alarm(self):
        self.assertEqual(self.unprotected(), [])

    def test_the_operators_grpc_experiments_are_kept(self) -> None:
        self.node.environment = {"GRPC_EXPERIMENTS": "no_such_experiment", "GRPC_VERBOSITY": "ERROR"}
        with self.cluster:
            self.cluster.found()
            self.assertIn("no_such_experiment", self.node.log_text())

    def test_a_renamed_peek_function(self):
        self.rename(PEEK)
        self.assertEqual(self.unprotected(), ["grpc_uploads"])

    def test_a_renamed_delivery_function(self):
        self.rename(DELIVER)
        self.assertEqual(self.unprotected(), ["grpc_uploads"])

    def test_a_renamed_accept_function(self):
        self.rename(b"\0accept4\0")
        self.assertEqual(self.unprotected(), ["grpc_accept"])

    def test_a_grpc_that_binds_its_own_functions(self):
        # DT_SYMBOLIC has the effect of -Bsymbolic-functions, without linking the library again.
        name, path = re.search(r"(libgrpc\.so\S*) => (\S+)", subprocess.check_output(["ldd", LIGHTCONED], text=True)).groups()
        start = int(re.search(r"offset (\w+)", subprocess.check_output(["readelf", "-d", path], text=True))[1], 16)
        library = bytearray(pathlib.Path(path).read_bytes())
        library[next(at for at in range(start, len(library), 16) if struct.unpack_from("q", library, at) == (DT_SONAME,))] = DT_SYMBOLIC
        (self.folder / name.upper()).write_bytes(library)
        self.rename(name.encode())  # The program's own search path may come first.
        self.node.environment = {"LD_LIBRARY_PATH": f"{self.folder}:{pathlib.Path(path).parent}"}
        self.assertEqual(self.unprotected(), ["grpc_uploads"])

    def test_a_rocksdb_with_other_thread_names(self):
        self.rename(b"rocksdb:low*")
        self.assertEqual(self.unprotected(), ["rocksdb_io"])
