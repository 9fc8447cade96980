# SPDX-License-Identifier: Apache-2.0
"""The soak in its cloud profile, cut down to one sample and a few faults."""
import json
import pathlib
import sys
import tempfile
import unittest
from unittest import mock

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "cluster/etcd"))

import soak_cloud  # noqa: E402
import soak_run  # noqa: E402
import soak_trends  # noqa: E402


class CloudSoakTest(unittest.TestCase):
    def test_all_features_run_and_the_loaded_rows_count_as_retained(self):
        samples = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "samples.jsonl")
        self.enterContext(mock.patch.multiple(soak_run, SAMPLES_MIN=1, SETTLE_S=1))
        self.enterContext(mock.patch.object(soak_cloud.LaggingWatch, "pause", 2))
        self.assertEqual(soak_run.run(1, 0, samples, soak_cloud.Cloud(sync_ms=5, megabytes=40)), [])
        sample = json.loads(samples.read_text())
        self.assertLess(sample["nodes"][0]["metrics"]['memory_used_bytes{owner="block_cache"}'], 10 << 20)
        self.assertGreater(sum(shard["history"] for shard in sample["shards"]["large"]), 20 * 10**6)
        table, failures = soak_trends.check([sample] * soak_trends.SAMPLES_MIN)
        print(*table, sep="\n")
        self.assertEqual(failures, [])
