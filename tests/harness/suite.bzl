# SPDX-License-Identifier: Apache-2.0
"""A folder of cluster tests."""

load(":defs.bzl", "cluster_test")

def cluster_suite(data = [], extra_data = {}, full = [], shards = {}, slow = {}, tags = {}):
    """Declares a cluster_test for each *_test.py of the package. The dictionaries are keyed by test name.

    Args:
      data: what every test reads besides the harness.
      extra_data: what a single test also reads.
      full: the tests that only --full runs.
      shards: how many processes divide a test's cases.
      slow: the classes and cases of the other tests that only --full runs.
      tags: additional tags.
    """
    names = [file[:-len(".py")] for file in native.glob(["*_test.py"])]
    for name in full + extra_data.keys() + shards.keys() + slow.keys() + tags.keys():
        if name not in names:
            fail("%s.py does not exist" % name)
    for name in names:
        cluster_test(
            name = name,
            data = data + extra_data.get(name, []),
            shard_count = shards.get(name),
            slow = slow.get(name, []),
            tags = tags.get(name, []) + (["full"] if name in full else []),
            visibility = ["//tests:__subpackages__"],
        )
