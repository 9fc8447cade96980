# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

[lightcone_cc_test(
    name = source[:-len(".c")],
    srcs = [
        source,
        "format_kit.h",
    ],
    data = ["release_0_5.txt"],
    deps = [
        "//dataplane/base",
        "//txn/collection:format",
    ],
) for source in glob(["*_test.c"])]
