# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:defs.bzl", "cluster_test")

cluster_test(
    name = "crash_test",
    data = [
        "crash_states.py",
        "ledger_case.py",
        "step_shim.c",
        "//tests/chaos:fixtures",
    ],
    tags = ["full"],
)

cluster_test(
    name = "damage_test",
    data = ["ledger_case.py"],
    tags = ["full"],
)

cluster_test(
    name = "go_test",
    data = [
        "ledger_case.py",
        "verifier.go",
        "//tests/conformance:go",
    ],
    tags = ["full"],
)
