# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:defs.bzl", "script_test")

[script_test(
    name = name,
    src = src,
    args = args,
    data = glob(["*.py"]) + [
        "//docs/examples/consensus",
        "//tests/harness:ports.py",
    ],
    tags = tags,
) for name, src, args, tags in [
    ("pbft_rules_test", "pbft_rules_test.py", [], []),
    ("pbft_mutants_test", "pbft_mutants_test.py", [], ["full"]),
    ("seeded_runs_test", "seeded_runs_test.py", ["-Slow"], []),
    ("seeded_runs_test_slow", "seeded_runs_test.py", ["Slow"], ["full", "qualify"]),
    ("bft_config_test", "bft_config_test.py", ["-Slow"], []),
    ("bft_config_test_slow", "bft_config_test.py", ["Slow"], ["full"]),
]]
