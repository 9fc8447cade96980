# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

# Also for clients: what a process does once.
lightcone_cc_library(
    name = "core_init",
    srcs = ["core_init.c"],
    hdrs = ["core_init.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//deploy/bazel/sys:grpc",
        "//deploy/bazel/sys:pthread",
    ],
)

lightcone_cc_library(
    name = "keepalive",
    srcs = ["keepalive.c"],
    hdrs = ["keepalive.h"],
    visibility = ["//visibility:public"],
    deps = ["//dataplane/base"],
)

lightcone_cc_library(
    name = "rpc",
    srcs = glob(
        [
            "*.c",
            "*_internal.h",
        ],
        exclude = [
            "core_init.c",
            "keepalive.c",
            "outbound.c",
        ],
    ),
    hdrs = [
        "admission.h",
        "nested.h",
        "rpc.h",
        "setup.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        ":core_init",
        ":keepalive",
        "//api/proto:errors",
        "//api/proto:wire",
        "//controlplane/catalog:epoch_list",
        "//dataplane/base:fair_pool",
        "//dataplane/base",
        "//dataplane/loop",
        "//dataplane/obs",
        "//dataplane/tls",
        "//dataplane/transport",
        "//deploy/bazel/sys:grpc",
        "//deploy/bazel/sys:openssl",
        "//deploy/bazel/sys:protobuf_c",
        "//deploy/bazel/sys:pthread",
    ],
    alwayslink = True,  # only gRPC calls reads.c
)

lightcone_cc_library(
    name = "outbound",
    srcs = ["outbound.c"],
    hdrs = ["outbound.h"],
    visibility = ["//api/tools/etcd:__pkg__"],
    deps = [
        ":core_init",
        "//dataplane/base",
        "//deploy/bazel/sys:grpc",
        "//deploy/bazel/sys:protobuf_c",
    ],
)
