# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_test")

package(default_visibility = ["//tests/mutants:__pkg__"])

[lightcone_cc_test(
    name = name,
    srcs = ["seglog_test.c"],
    copts = copts,
    deps = [
        "//dataplane/base",
        "//storage/cipher",
        "//storage/seglog",
        "//tests/sim/disk",
        "//tests/sim/disk:sim_log",
    ],
) for name, copts in {
    "seglog_encrypted_test": ["-DENCRYPTED"],
    "seglog_test": [],
}.items()]

lightcone_cc_test(
    name = "seglog_posix_test",
    srcs = ["seglog_posix_test.c"],
    deps = [
        "//storage/seglog:seglog_posix",
        "//tests/unit/storage/engine:scratch_dir",
    ],
)
