# SPDX-License-Identifier: Apache-2.0
"""Prints the instruction counts, and checks the measurement itself."""
import pathlib
import shutil
import tempfile
import unittest

import callgrind


class InstructionsTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.profiles = callgrind.measure()
        cls.counts = callgrind.totals(cls.profiles)

    def test_every_operation_is_counted(self):
        callgrind.report(self.profiles)
        self.assertEqual(list(self.counts), ["put", "get", "scan", "two_shard_commit"])

    def test_the_product_counts_and_the_harness_does_not(self):
        functions = set(self.profiles["put"])
        self.assertLessEqual({"gateway_start", "node_core_turn", "raftlog_group_write", "mvcc_put_version", "codec_get_u64"}, functions)
        self.assertEqual([name for name in functions if name.startswith(("fleet_", "sim_", "__mem", "malloc"))], [])

    def test_more_work_shows_and_another_environment_changes_nothing(self):
        copy = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "another name")
        shutil.copy(callgrind.WORKLOAD, copy)
        env = {"PADDING": "x" * 1001, "GLIBC_TUNABLES": "glibc.cpu.hwcaps=-AVX2,-AVX,-SSE4_2,-ERMS"}
        counts = callgrind.totals(callgrind.measure("105", workload=copy, env=env))  # 5% more rows per scan
        self.assertEqual([name for name in counts if counts[name] > 1.03 * self.counts[name]], ["scan"])
        self.assertEqual((counts["put"], counts["get"]), (self.counts["put"], self.counts["get"]))


class AttributionTest(unittest.TestCase):
    def test_a_utility_counts_only_when_the_product_calls_it(self):
        dump = """
            fl=/proc/self/cwd/txn/a.c fn=core 1:2 cfn=compare'core calls=1 1:20 cfn=disk'core calls=1 1:2200
            fl=/proc/self/cwd/dataplane/base/b.c fn=compare'core 1:20 fn=compare'disk'core 1:200
            fl=/proc/self/cwd/./txn/inlined.h fn=disk'core 1:1000 fi=/proc/self/cwd/tests/c.c 1:1000 cfn=compare'disk'core calls=1 1:200
        """
        self.assertEqual(callgrind.product_profile("\n".join(dump.split()).replace(":", " "), 2), {"core": 1, "compare": 10})

    def test_a_dump_without_product_code_is_an_error(self):
        with self.assertRaisesRegex(ValueError, "debug information"):
            callgrind.product_profile("fl=???\nfn=core\n0 100", 1)
