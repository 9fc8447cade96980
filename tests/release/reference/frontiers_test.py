# SPDX-License-Identifier: Apache-2.0
"""The traces in docs/internals/frontiers.md are excerpts of the transcripts that raft_script_test runs."""
import pathlib
import re
import unittest

ROOT = pathlib.Path(__file__).parents[3]


class FrontiersTest(unittest.TestCase):
    def test_each_trace_is_in_its_transcript(self) -> None:
        traces = re.findall(r"(?s)```text\n# (\S+)\n(.*?)```", (ROOT / "docs/internals/frontiers.md").read_text())
        self.assertEqual(len(traces), 3)
        for name, trace in traces:
            rest = re.sub(r"(?m)^(#.*|----|)\n", "", (ROOT / "tests/data/raft" / name).read_text())
            for excerpt in trace.split("...\n"):
                _, found, rest = f"\n{rest}".partition(f"\n{excerpt}")
                self.assertTrue(found, f"{name} lacks these lines, or has them in another order:\n{excerpt}")
