# SPDX-License-Identifier: Apache-2.0
# The root package holds no code, only the files outside other packages that tests read.
package(default_visibility = ["//tests:__subpackages__"])

exports_files(
    [
        ".clang-format",
        "LICENSE",
        "README.md",
        "WORKSPACE",
    ] + glob(["docs/**/*.md"]),
    visibility = ["//tests:__subpackages__"],
)

[filegroup(
    name = name,
    srcs = glob(
        [folder + "/**"],
        exclude = [
            "**/__pycache__/**",
            "**/node_modules/**",
        ],
    ),
    visibility = [
        "//deploy/reference:__pkg__",
        "//tests:__subpackages__",
    ],
) for name, folder in {
    "clients": "api/clients",
    "examples": "docs/examples",
    "reference": "docs/reference",
}.items()]
