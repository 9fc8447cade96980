# SPDX-License-Identifier: Apache-2.0
# The generator and its inputs.
filegroup(
    name = "reference",
    srcs = glob(["*.py"]) + [
        "//:clients",
        "//api/cli:lightcone",
        "//api/node:reference_tables",
        "//api/proto:schemas",
    ],
    visibility = ["//tests:__subpackages__"],
)
