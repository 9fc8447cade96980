# SPDX-License-Identifier: Apache-2.0
exports_files(
    ["count_results.py"],
    visibility = ["//tests/lint:__pkg__"],
)

exports_files(
    [
        "python",
        "quickstart",
    ],
    visibility = ["//tests:__subpackages__"],
)

filegroup(
    name = "monitoring_files",
    srcs = glob(["monitoring/*"]),
    visibility = ["//tests:__subpackages__"],
)

filegroup(
    name = "kubernetes_files",
    srcs = glob(["kubernetes/*"]),
    visibility = ["//tests:__subpackages__"],
)

filegroup(
    name = "units",
    srcs = glob(["debian/*.service"]),
    visibility = ["//tests:__subpackages__"],
)

filegroup(
    name = "toolchain_files",
    srcs = [
        "install-deps",
        "toolchain",
        "//deploy/bazel:run",
    ] + glob(["conda/*"]),
    visibility = ["//tests:__subpackages__"],
)
