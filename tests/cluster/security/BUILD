# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_binary")
load("//tests/harness:suite.bzl", "cluster_suite")

lightcone_cc_binary(
    name = "visit",
    srcs = ["visit.c"],
    visibility = ["//tests/cluster:__subpackages__"],
    deps = [
        "//api/client",
        "//dataplane/base",
    ],
)

cluster_suite(
    extra_data = {
        "audited_grants_test": ["users_test.py"],
        "encryption_test": [
            "//:docs/how-to/encryption.md",
            "//tests/chaos:fixtures",
        ],
        "least_privilege_test": ["users_test.py"],
        "sso_test": ["//:docs/how-to/single-sign-on.md"],
        "tls_client_test": [":visit"],
        "users_test": ["//:docs/how-to/access-control.md"],
    },
    slow = {
        "audited_grants_test": [
            "BackupTest",
            "LossTest",
        ],
        "encryption_test": [
            "FaultTest",
            "KeyTest",
        ],
        "least_privilege_test": [
            "NoGrantTest",
            "PredecessorTest",
            "RunnerTest",
        ],
        "sso_test": [
            "CommandsTest",
            "FilesTest",
            "ProvidersTest",
            "WithoutSsoTest",
        ],
        "tls_client_test": ["ChangeTest"],
        "tls_test": ["ChangeTest.test_the_ca_is_exchanged_under_load"],
    },
)
