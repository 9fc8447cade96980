# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:defs.bzl", "cluster_test", "script_test")

filegroup(
    name = "fixtures",
    srcs = glob(["drill_*.py"]),
)

[script_test(
    name = name,
    src = name + ".py",
    data = [":fixtures"],
) for name in [
    "checker_test",
    "plan_test",
]]

# One seed of each disaster.
[cluster_test(
    name = "seed_%d_test" % seed,
    src = "drill.py",
    args = [
        "--seeds",
        str(seed),
    ],
    data = [":fixtures"],
    tags = ["full"],
) for seed in [
    17,
    20,
    25,
    27,
    28,
    30,
]]
