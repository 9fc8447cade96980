# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

lightcone_cc_test(
    name = "notify_test",
    srcs = ["notify_test.c"],
    deps = ["//api/daemon:os"],
)

lightcone_cc_test(
    name = "cgroup_test",
    srcs = ["cgroup_test.c"],
    deps = [
        "//api/daemon:os",
        "//tests/unit/storage/engine:scratch_dir",
    ],
)

lightcone_cc_test(
    name = "host_share_test",
    srcs = ["host_share_test.c"],
    deps = [
        "//api/daemon:host_share",
        "//tests/unit/storage/engine:scratch_dir",
    ],
)

lightcone_cc_test(
    name = "sizing_test",
    srcs = ["sizing_test.c"],
    deps = ["//api/daemon:sizing"],
)
