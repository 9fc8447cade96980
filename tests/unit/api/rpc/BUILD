# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library", "lightcone_cc_test")

# A plain gRPC client for tests.
lightcone_cc_library(
    name = "test_client",
    testonly = True,
    srcs = ["test_client.c"],
    hdrs = ["test_client.h"],
    deps = [
        "//api/rpc:core_init",
        "//dataplane/base",
        "//deploy/bazel/sys:grpc",
    ],
)

lightcone_cc_test(
    name = "keepalive_test",
    srcs = ["keepalive_test.c"],
    waits = True,
    deps = ["//api/rpc:keepalive"],
)

lightcone_cc_test(
    name = "rpc_test",
    srcs = ["rpc_test.c"],
    waits = True,
    deps = [
        ":test_client",
        "//api/proto:services_descriptor",
        "//api/proto:wire",
        "//api/rpc",
        "//dataplane/base",
        "//dataplane/loop",
        "//deploy/bazel/sys:protobuf_c",
        "//deploy/bazel/sys:pthread",
    ],
)

lightcone_cc_test(
    name = "poller_test",
    srcs = ["poller_test.c"],
    waits = True,
    deps = [
        ":test_client",
        "//api/rpc",
        "//dataplane/base",
        "//deploy/bazel/sys:pthread",
    ],
)

lightcone_cc_test(
    name = "gate_test",
    srcs = ["gate_test.c"],
    waits = True,
    deps = [
        ":test_client",
        "//api/rpc",
        "//dataplane/base",
    ],
)

lightcone_cc_test(
    name = "uploads_test",
    srcs = ["uploads_test.c"],
    waits = True,
    deps = [
        ":test_client",
        "//api/rpc",
        "//api/rpc:core_init",
        "//dataplane/base",
    ],
)
