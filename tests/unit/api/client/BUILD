# SPDX-License-Identifier: Apache-2.0
load("@lightcone_rules//:defs.bzl", "sh_test")
load("//deploy/bazel:defs.bzl", "lightcone_cc_library", "lightcone_cc_test")

lightcone_cc_library(
    name = "world",
    testonly = True,
    srcs = ["world.c"],
    hdrs = ["world.h"],
    deps = [
        "//api/client",
        "//api/rpc",
        "//dataplane/base",
        "//tests/unit/api/data:fake_node",
    ],
)

lightcone_cc_test(
    name = "client_test",
    srcs = ["client_test.c"],
    waits = True,
    deps = [
        "//api/client",
        "//api/proto:lightcone",
        "//dataplane/base",
        "//tests/unit/api/data:fake_node",
    ],
)

lightcone_cc_test(
    name = "client_read_test",
    srcs = ["client_read_test.c"],
    waits = True,
    deps = [":world"],
)

lightcone_cc_test(
    name = "client_nodes_test",
    srcs = ["client_nodes_test.c"],
    waits = True,
    deps = [
        ":world",
        "//api/client",
        "//api/proto:lightcone",
    ],
)

lightcone_cc_test(
    name = "client_place_test",
    srcs = ["client_place_test.c"],
    waits = True,
    deps = [
        ":world",
        "//dataplane/base",
        "//dataplane/loop",
    ],
)

lightcone_cc_test(
    name = "client_commit_test",
    srcs = ["client_commit_test.c"],
    waits = True,
    deps = [":world"],
)

lightcone_cc_test(
    name = "client_txn_test",
    srcs = ["client_txn_test.c"],
    waits = True,
    deps = [
        ":world",
        "//dataplane/base",
    ],
)

lightcone_cc_test(
    name = "client_shared_test",
    srcs = ["client_shared_test.c"],
    waits = True,
    deps = [":world"],
)

lightcone_cc_test(
    name = "client_misuse_test",
    srcs = ["client_misuse_test.c"],
    waits = True,
    deps = [":world"],
)

lightcone_cc_test(
    name = "client_refusal_test",
    srcs = ["client_refusal_test.c"],
    waits = True,
    deps = [":world"],
)

lightcone_cc_test(
    name = "client_expiry_test",
    srcs = ["client_expiry_test.c"],
    deps = [
        "//api/client",
        "//api/proto:lightcone",
    ],
)

lightcone_cc_test(
    name = "client_lock_test",
    srcs = ["client_lock_test.c"],
    waits = True,
    deps = [
        ":world",
        "//deploy/bazel/sys:pthread",
    ],
)

lightcone_cc_test(
    name = "liveness_test",
    srcs = ["liveness_test.c"],
    deps = ["//api/client:liveness"],
)

PUBLIC = [
    "//api/client/public:include/lightcone.h",
    "//api/client/public:liblightcone.so.0",
    "public_abi.txt",
]

sh_test(
    name = "public_test",
    srcs = ["public_test.sh"],
    args = ["$(location %s)" % file for file in PUBLIC],
    data = PUBLIC,
    tags = ["ci"],  # needs clang
)
