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
    name = "crashed_test",
    data = ARCHIVES + ["crashed.py"],
    shard_count = 5,
    tags = ["full"],
)

[cluster_test(
    name = "package_%s_test" % commit,
    src = "package_upgrade.py",
    args = [commit],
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
) for commit in [
    "1cc20c6",
    "db2454d",
    "74287c2",
    "ae4b5e5",
]]

cluster_test(
    name = "capped_test",
    src = "upgrade_test.py",
    args = ["CappedTest"],
    data = VERSIONS,
)

cluster_test(
    name = "upgrade_test",
    args = [
        "UpgradeTest",
        "UnreleasedTest",
    ],
    data = VERSIONS + ["//tests/bench:load"],
    shard_count = 6,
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
    name = "home_clients_test",
    data = VERSIONS,
    tags = ["full"],
)

cluster_test(
    name = "modes_test",
    data = VERSIONS,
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
    name = "released_bundle_test",
    data = VERSIONS,
    tags = ["full"],
)

cluster_test(
    name = "years_test",
    src = "years",
    args = ["--writes=30000"],
    data = VERSIONS,
    tags = ["full"],
)
