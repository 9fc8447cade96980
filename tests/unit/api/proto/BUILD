# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

lightcone_cc_test(
    name = "wire_test",
    srcs = ["wire_test.c"],
    deps = [
        "//api/proto:lightcone",
        "//api/proto:wire",
        "//dataplane/base",
    ],
)

lightcone_cc_test(
    name = "errors_test",
    srcs = ["errors_test.c"],
    deps = [
        "//api/proto:errors",
        "//api/proto:lightcone",
    ],
)

lightcone_cc_test(
    name = "methods_test",
    srcs = ["methods_test.c"],
    deps = [
        "//api/proto:lightcone",
        "//api/proto:methods",
    ],
)
