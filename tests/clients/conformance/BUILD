# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_binary")
load("//tests/harness:defs.bzl", "cluster_test")

lightcone_cc_binary(
    name = "driver_c",
    srcs = ["driver.c"],
    deps = [
        "//api/client/public",
        "//deploy/bazel/sys:jansson",
        "//deploy/bazel/sys:pthread",
    ],
)

filegroup(
    name = "go",
    srcs = [
        "build_go",
        "driver.go",
        "with_go",
    ],
    visibility = ["//tests:__subpackages__"],
)

FIXTURES = glob(["*.py"]) + [
    "driver.mjs",
    ":driver_c",
    ":go",
    "//tests/clients/libraries:fixtures",
]

CLIENTS = [
    "C",
    "Python",
    "Asyncio",
    "JavaScript",
    "Go",
]

# Only the full tier installs Go.
cluster_test(
    name = "calls_test",
    data = FIXTURES,
    slow = [
        "AsyncioTest",
        "GoTest",
    ] + ["Batched%sTest" % client for client in CLIENTS],
)

cluster_test(
    name = "history_test",
    data = FIXTURES,
    slow = ["%sTest" % client for client in CLIENTS[1:]] + ["Batched%sTest" % client for client in CLIENTS],
)

cluster_test(
    name = "collections_test",
    data = FIXTURES,
    slow = [
        "AsyncioTest",
        "GoTest",
        "MixedTest",
    ] + ["Batched%sTest" % client for client in CLIENTS[1:] if client != "JavaScript"],
)

cluster_test(
    name = "collections_damage_test",
    data = FIXTURES,
    slow = ["%sTest" % client for client in CLIENTS[2:]],
)

cluster_test(
    name = "greeting_test",
    data = FIXTURES,
    slow = [
        "AsyncioTest",
        "GoTest",
        "RoutingCliTest",
    ],
)

cluster_test(
    name = "reset_test",
    data = FIXTURES,
    slow = [
        "ElectionTest",
        "OtherClientsTest",
    ],
)

cluster_test(
    name = "batching_test",
    data = FIXTURES,
    slow = ["BatchedAsyncioTest", "BatchedGoTest"] + ["%sTest" % client for client in CLIENTS[1:]],
)

[
    cluster_test(
        name = name,
        data = FIXTURES + ["//tests/upgrade:former_files"],
        shard_count = shards,
        tags = ["full"],
    )
    for name, shards in [
        ("collections_model_test", 1),
        ("collections_released_test", 1),
        ("connection_test", 3),
        ("faults_test", 5),
        ("keepalive_test", 3),
        ("narrow_test", 4),
        ("released_test", 1),
        ("secure_test", 1),
        ("together_test", 2),
        ("token_file_test", 3),
    ]
]
