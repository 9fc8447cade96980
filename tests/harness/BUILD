# SPDX-License-Identifier: Apache-2.0
load(":defs.bzl", "script_test")

package(default_visibility = ["//tests:__subpackages__"])

exports_files(["run"])

filegroup(
    name = "launcher",
    srcs = [
        "cases.py",
        "run",
        "supervisor.py",
    ],
)

filegroup(
    name = "harness",
    srcs = glob(
        ["*.py"],
        exclude = ["*_test.py"],
    ) + [
        "//:clients",
        "//:examples",
        "//api/cli:lightcone",
        "//api/daemon:lightconed",
        "//api/proto:schemas",
    ],
)
