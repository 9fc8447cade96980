# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

_FORMAT = [
    "collection_entries",
    "collection_key",
    "collection_range",
    "collection_rejection",
    "collection_schema",
    "collection_step",
    "collection_value",
]

# The stored format: pure functions, which the tools use too.
lightcone_cc_library(
    name = "format",
    srcs = glob([name + ".c" for name in _FORMAT]),
    hdrs = glob(
        [name + ".h" for name in _FORMAT],
        allow_empty = True,  # not every source has a header
    ),
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec:json",
        "//dataplane/codec:tuple",
        "//dataplane/shard",
        "//txn/command",
    ],
)

lightcone_cc_library(
    name = "collection",
    srcs = glob(
        ["*.c"],
        exclude = [name + ".c" for name in _FORMAT],
    ),
    hdrs = glob(["*.h"]),
    visibility = ["//visibility:public"],
    deps = [
        ":format",
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/codec:json",
        "//dataplane/codec:tuple",
        "//dataplane/hlc",
        "//dataplane/port",
        "//dataplane/shard",
        "//txn/command",
        "//txn/command:command_text",
        "//txn/gateway",
        "//txn/interactive",
        "//txn/router",
    ],
)
