# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_binary")
load("//tests/harness:defs.bzl", "cluster_test")

# What tls_client_test.py runs.
lightcone_cc_binary(
    name = "visit",
    srcs = ["visit.c"],
    deps = [
        "//api/client",
        "//dataplane/base",
    ],
)

# What a test reads besides the harness.
DATA = {
    "distance_test": ["//tests/bench:load"],
    "everyday_test": [
        "//:README.md",
        "//:docs/COMMAND.md",
    ],
    "expiry_command_test": ["//:docs/EXPIRY.md"],
    "found_test": [
        "//:docs/BACKUP.md",
        "//:docs/OPERATIONS.md",
    ],
    "lock_faults_test": ["//tests/libraries:fixtures"],
    "lock_test": ["//:docs/LOCKS.md"],
    "tls_client_test": [":visit"],
    "users_test": ["//:docs/USERS.md"],
}

TAGS = {
    "cold_test": ["full"],
    "debt_test": ["full"],
    "dev_distance_test": ["full"],
    "disk_test": ["full"],
    "distance_test": ["full"],
    "examples_test": ["full"],
    "hostile_test": ["full"],
    "lock_faults_test": ["full"],
}

SHARDS = {
}

[cluster_test(
    name = name,
    data = DATA.get(name, []),
    shard_count = SHARDS.get(name),
    tags = TAGS.get(name, []),
) for name in [file[:-len(".py")] for file in glob(["*_test.py"])]]
