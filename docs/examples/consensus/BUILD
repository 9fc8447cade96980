# SPDX-License-Identifier: Apache-2.0
load("@lightcone_rules//:defs.bzl", "cc_binary")
load("//deploy/bazel:defs.bzl", "COPTS")

# Only tests may depend on this package, so none of it can end up in a node.
package(default_visibility = ["//tests/cluster/examples:__subpackages__"])

cc_binary(
    name = "raft_bridge.so",
    srcs = ["raft_bridge.c"],
    copts = COPTS + ["-Wno-missing-prototypes"],  # Its only caller is Python.
    linkshared = True,
    deps = [
        "//dataplane/base",
        "//dataplane/raft",
    ],
)

filegroup(
    name = "consensus",
    srcs = glob([
        "*.md",
        "*.py",
    ]) + [":raft_bridge.so"],
)
