# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

lightcone_cc_test(
    name = "access_table_test",
    srcs = ["access_table_test.c"],
    deps = [
        "//api/access",
        "//dataplane/base",
    ],
)

lightcone_cc_test(
    name = "audit_test",
    srcs = ["audit_test.c"],
    deps = [
        "//api/access",
        "//api/proto:lightcone",
        "//dataplane/obs",
    ],
)
