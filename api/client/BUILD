# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "liveness",
    srcs = ["liveness.c"],
    hdrs = ["liveness.h"],
    visibility = ["//tests/unit/api/client:__pkg__"],
    deps = ["//dataplane/base"],
)

lightcone_cc_library(
    name = "url",
    srcs = ["url.c"],
    hdrs = ["url.h"],
    visibility = ["//visibility:public"],
    deps = ["//dataplane/base"],
)

# liblightcone. Always linked whole, since nothing in the shared library calls its entry points.
lightcone_cc_library(
    name = "client",
    srcs = glob(
        [
            "*.c",
            "*.h",
        ],
        exclude = [
            "liveness.*",
            "url.*",
        ],
    ),
    hdrs = glob(["lightcone*.h"]) + [
        "admin.h",
        "epoch.h",
        "history.h",
        "home_state.h",
        "pause.h",
        "stale.h",
        "watch_early.h",
        "watch_lazy.h",
    ],
    alwayslink = True,
    visibility = ["//visibility:public"],
    deps = [
        ":liveness",
        ":url",
        "//api/proto:errors",
        "//api/proto:lightcone",
        "//api/proto:methods",
        "//api/proto:wire",
        "//api/rpc:core_init",
        "//api/rpc:keepalive",
        "//dataplane/base",
        "//dataplane/base:lock_value",
        "//dataplane/codec",
        "//dataplane/codec:tuple",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//dataplane/tls",
        "//deploy/bazel/sys:grpc",
        "//deploy/bazel/sys:openssl",
        "//deploy/bazel/sys:pthread",
    ],
)
