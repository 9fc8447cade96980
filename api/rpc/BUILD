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
    name = "rpc",
    srcs = [
        "accept.c",
        "admission.c",
        "bridge.c",
        "call.c",
        "cluster.c",
        "core.c",
        "descriptors.c",
        "error.c",
        "health.c",
        "hooks.c",
        "listener.c",
        "metadata.c",
        "meter.c",
        "nested.c",
        "payload.c",
        "peer.c",
        "poller.c",
        "pool.c",
        "queue.c",
        "reflection.c",
        "rpc_internal.h",
        "server.c",
        "streams.c",
        "tls.c",
        "uploads.c",
    ],
    hdrs = [
        "admission.h",
        "bridge.h",
        "cluster.h",
        "gate.h",
        "hooks.h",
        "listener.h",
        "metadata.h",
        "nested.h",
        "peer.h",
        "rpc.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        ":core_init",
        "//api/proto:errors",
        "//api/proto:wire",
        "//dataplane/base",
        "//dataplane/base:fair_pool",
        "//dataplane/loop",
        "//dataplane/obs",
        "//dataplane/tls",
        "//dataplane/transport",
        "//deploy/bazel/sys:grpc",
        "//deploy/bazel/sys:openssl",
        "//deploy/bazel/sys:protobuf_c",
        "//deploy/bazel/sys:pthread",
    ],
)

lightcone_cc_library(
    name = "outbound",
    srcs = ["outbound.c"],
    hdrs = ["outbound.h"],
    visibility = ["//api/cli/etcd:__pkg__"],
    deps = [
        ":core_init",
        "//dataplane/base",
        "//deploy/bazel/sys:grpc",
        "//deploy/bazel/sys:protobuf_c",
    ],
)
