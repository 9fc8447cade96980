# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "data",
    srcs = glob([
        "*.c",
        "*.h",
    ]),
    hdrs = [
        "answers.h",
        "data.h",
        "directory.h",
        "records.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//api/access",
        "//api/homes:home_wire",
        "//api/proto:errors",
        "//api/proto:wire",
        "//api/rpc",
        "//dataplane/base",
        "//dataplane/codec:json",
        "//dataplane/hlc",
        "//dataplane/loop",
        "//dataplane/obs",
        "//dataplane/port",
        "//dataplane/shard",
        "//deploy/bazel/sys:protobuf_c",
        "//txn/collection",
        "//txn/collection:format",
        "//txn/command",
        "//txn/command:command_text",
        "//txn/gateway",
        "//txn/interactive",
        "//txn/router",
    ],
)
