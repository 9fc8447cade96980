# SPDX-License-Identifier: Apache-2.0
# The lint reads the whole tree in place, which Bazel cannot declare: hence `local` (no sandbox) and
# `external` (never answered from a cache). WORKSPACE is the anchor by which it finds the tree.
load("@lightcone_rules//:defs.bzl", "sh_test")

sh_test(
    name = "tidy_tree_test",
    size = "medium",
    srcs = ["tidy_tree_test.sh"],
    args = [
        "$(location tidy.py)",
        "$(location //:WORKSPACE)",
    ],
    data = [
        "manual.py",
        "signposts.py",
        "tidy.py",
        "//:WORKSPACE",
    ],
    tags = [
        "external",
        "local",
    ],
)

# The lint itself, on one bad example per rule and on a clean tree.
sh_test(
    name = "tidy_rules_test",
    size = "small",
    srcs = ["run_python.sh"],
    args = ["$(location tidy_rules.py)"],
    data = [
        "manual.py",
        "signposts.py",
        "tidy.py",
        "tidy_rules.py",
        "//:.clang-format",
    ],
)

# deploy/count_results.py decides what "passed" means, so it is tested too.
sh_test(
    name = "count_results_test",
    size = "small",
    srcs = ["run_python.sh"],
    args = ["$(location count_results_cases.py)"],
    data = [
        "count_results_cases.py",
        "//deploy:count_results.py",
    ],
)

filegroup(
    name = "page_checks",
    srcs = [
        "manual.py",
        "signposts.py",
    ],
    visibility = ["//tests/release/reference:__pkg__"],
)
