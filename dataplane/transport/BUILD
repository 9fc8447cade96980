# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "transport",
    srcs = [
        "transport.c",
        "transport_address.c",
        "transport_connection.c",
        "transport_frame.c",
        "transport_handshake.c",
        "transport_input.c",
        "transport_internal.h",
        "transport_peer.c",
        "transport_queue.c",
        "transport_receive.c",
        "transport_resolver.c",
        "transport_secure.c",
        "transport_timer.c",
        "transport_tls.c",
    ],
    hdrs = [
        "transport.h",
        "transport_address.h",
        "transport_frame.h",
        "transport_input.h",
        "transport_queue.h",
        "transport_resolver.h",
        "transport_tls.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/loop",
        "//dataplane/obs",
        "//dataplane/port",
        "//dataplane/shard",
        "//dataplane/tls",
        "//deploy/bazel/sys:openssl",
        "//deploy/bazel/sys:pthread",
        "//deploy/bazel/sys:uv",
    ],
)
