# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_binary")

lightcone_cc_binary(
    name = "tables",
    srcs = ["tables.c"],
    deps = [
        "//api/node:config",
        "//controlplane/catalog",
        "//dataplane/base",
        "//dataplane/obs",
    ],
)

# The generator and its inputs.
filegroup(
    name = "reference",
    srcs = glob(["*.py"]) + [
        ":tables",
        "//api/cli:lightcone",
        "//api/proto:schemas",
    ],
    visibility = ["//tests:__subpackages__"],
)
