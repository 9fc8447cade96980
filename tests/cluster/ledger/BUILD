# SPDX-License-Identifier: Apache-2.0
load("//tests/harness:suite.bzl", "cluster_suite")

cluster_suite(
    data = [
        "bucket_case.py",
        "ledger_case.py",
    ],
    extra_data = {
        "crash_test": [
            "crash_states.py",
            "step_shim.c",
            "//tests/chaos:fixtures",
        ],
        "go_test": [
            "verifier.go",
            "//tests/clients/conformance:go",
        ],
    },
    full = [
        "crash_test",
        "damage_test",
        "go_test",
        "minio_test",
    ],
    slow = {
        "bucket_test": ["WriterTest"],
        "ledger_test": [
            "EventTest",
            "HomeTest",
            "RecoveryTest",
            "StallTest",
        ],
    },
)
