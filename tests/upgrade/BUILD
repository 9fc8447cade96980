# SPDX-License-Identifier: Apache-2.0
load("@lightcone_rules//:defs.bzl", "cc_binary")
load("//deploy/bazel:defs.bzl", "COPTS")
load("//tests/harness:defs.bzl", "cluster_test")

exports_files(
    ["clock_shim.c"],
    visibility = ["//tests/chaos:__pkg__"],
)

filegroup(
    name = "former_files",
    srcs = [
        "former",
        "versions.txt",
    ],
    visibility = ["//tests:__subpackages__"],
)

cc_binary(
    name = "clock_shim.so",
    testonly = True,
    srcs = ["clock_shim.c"],
    copts = COPTS,
    linkshared = True,
    visibility = ["//tests/cluster:__subpackages__"],
)

cc_binary(
    name = "step_shim.so",
    testonly = True,
    srcs = ["step_shim.c"],
    copts = COPTS,
    linkshared = True,
)

VERSIONS = [
    "versions.py",
    ":former_files",
]

ARCHIVES = VERSIONS + glob(["data/*.tar.xz"]) + [
    "stored.py",
    ":clock_shim.so",
    "//tests/cluster/etcd:support",
]

cluster_test(
    name = "stored_test",
    data = ARCHIVES,
    slow = ["StoredTest.test_the_cluster_of_a_release_opens_upgrades_and_restarts_with_all_its_data"],
)

cluster_test(
    name = "migrate_test",
    data = ARCHIVES + [
        "crashed.py",
        ":step_shim.so",
    ],
    slow = [
        "InterruptionTest.test_a_full_disk_from_each_step",
        "SurvivorsTest",
        "WaitingTest.test_a_late_node_ends_the_wait",
        "WaitingTest.test_the_only_survivor_of_the_first_release_is_recovered",
        "WaitingTest.test_the_only_survivor_of_release_0_4_is_recovered",
    ],
)

cluster_test(
    name = "crashed_test",
    data = ARCHIVES + ["crashed.py"],
    shard_count = 5,
    tags = ["full"],
)

cluster_test(
    name = "package_test",
    src = "package_upgrade.py",
    data = VERSIONS + [
        "stored.py",
        "units.py",
        "//:docs/how-to/upgrade.md",
        "//dataplane/base:release_header",
        "//tests/chaos:fixtures",
        "//tests/cluster/etcd:support",
        "//tests/release/package:fixtures",
    ],
    tags = [
        "cpu:3",
        "external",
        "full",
        "qualify",
    ],
)

cluster_test(
    name = "capped_test",
    src = "upgrade_test.py",
    args = ["CappedTest"],
    data = VERSIONS,
)

cluster_test(
    name = "upgrade_test",
    args = ["UpgradeTest"],
    data = VERSIONS + ["//tests/bench:load"],
    shard_count = 4,
    tags = ["full"],
)

cluster_test(
    name = "collections_test",
    data = VERSIONS,
    tags = ["full"],
)

cluster_test(
    name = "digest_test",
    data = VERSIONS,
    tags = ["full"],
)

cluster_test(
    name = "libraries_test",
    data = VERSIONS,
    tags = [
        "external",
        "full",
        "qualify",
    ],
)

cluster_test(
    name = "followers_test",
    data = VERSIONS,
    tags = ["full"],
)

cluster_test(
    name = "merge_test",
    data = VERSIONS,
    tags = ["full"],
)

cluster_test(
    name = "jobs_test",
    data = VERSIONS,
    tags = ["full"],
)

cluster_test(
    name = "outcomes_test",
    data = VERSIONS,
    tags = ["full"],
)

cluster_test(
    name = "home_backup_test",
    data = VERSIONS,
    tags = ["full"],
)

cluster_test(
    name = "modes_test",
    data = ["peer_filter.py"],
    tags = ["full"],
)

cluster_test(
    name = "restores_test",
    data = VERSIONS + [
        "//tests/cluster/backup:backup_catalog_test.py",
        "//tests/cluster/backup:replace_test.py",
    ],
    tags = ["full"],
)

cluster_test(
    name = "years_test",
    src = "years",
    args = ["--writes=30000"],
    data = VERSIONS,
    tags = ["full"],
)
