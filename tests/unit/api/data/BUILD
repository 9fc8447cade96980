# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library", "lightcone_cc_test")

# A node whose gateway keeps its rows in memory: defines gateway_start and gateway_cancel.
lightcone_cc_library(
    name = "fake_node",
    testonly = True,
    srcs = [
        "fake_collection.c",
        "fake_node.c",
        "fake_rate.c",
    ],
    hdrs = ["fake_node.h"],
    alwayslink = True,
    visibility = ["//tests:__subpackages__"],
    deps = [
        "//api/data",
        "//api/proto:lightcone",
        "//api/rpc",
        "//dataplane/base",
        "//dataplane/loop",
        "//txn/collection",
        "//txn/command",
    ],
)

lightcone_cc_test(
    name = "directory_test",
    srcs = ["directory_test.c"],
    deps = ["//api/data"],
)

lightcone_cc_test(
    name = "doc_decode_test",
    srcs = ["doc_decode_test.c"],
    deps = [
        "//api/data",
        "//dataplane/base",
    ],
)

lightcone_cc_test(
    name = "data_test",
    srcs = ["data_test.c"],
    waits = True,
    deps = [
        ":fake_node",
        "//api/proto:lightcone",
        "//dataplane/base",
        "//dataplane/loop",
        "//tests/unit/api/rpc:test_client",
    ],
)

lightcone_cc_test(
    name = "batch_test",
    srcs = ["batch_test.c"],
    waits = True,
    deps = [
        ":fake_node",
        "//api/proto:errors",
        "//api/proto:wire",
        "//dataplane/base",
        "//tests/unit/api/rpc:test_client",
    ],
)

lightcone_cc_test(
    name = "transact_test",
    srcs = ["transact_test.c"],
    waits = True,
    deps = [
        ":fake_node",
        "//api/proto:lightcone",
        "//dataplane/base",
        "//dataplane/loop",
        "//tests/unit/api/rpc:test_client",
    ],
)

lightcone_cc_test(
    name = "age_test",
    srcs = ["age_test.c"],
    waits = True,
    deps = [
        ":fake_node",
        "//api/client",
        "//dataplane/loop",
        "//dataplane/obs",
    ],
)
