# SPDX-License-Identifier: Apache-2.0
filegroup(
    name = "former_files",
    srcs = [
        "former",
        "versions.txt",
    ],
    visibility = ["//tests:__subpackages__"],
)
