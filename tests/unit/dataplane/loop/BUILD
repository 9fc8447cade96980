# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = [
        "//dataplane/base",
        "//dataplane/loop",
    ],
) for name in [
    "loop_test",
    "mailbox_test",
    "pool_test",
    "thread_test",
    "worker_test",
]]
