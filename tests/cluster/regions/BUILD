# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_binary")
load("//tests/harness:suite.bzl", "cluster_suite")

lightcone_cc_binary(
    name = "homes_client",
    srcs = ["homes_client.c"],
    deps = [
        "//api/client",
        "//dataplane/base",
    ],
)

cluster_suite(
    extra_data = {
        "distance_test": ["//tests/bench:load"],
        "homes_data_test": [":homes_client"],
    },
    full = [
        "dev_distance_test",
        "distance_test",
        "homes_backup_test",
        "homes_restore_test",
        "read_replicas_test",
    ],
    slow = {
        "homes_admin_test": [
            "CrashTest",
            "GrantTest",
            "LossTest",
            "MembershipTest",
            "OpeningTest",
            "SettingsTest.test_homes_are_renamed_deleted_and_restored_together",
            "SettingsTest.test_unsupported_settings_are_refused",
        ],
        "homes_data_test": [
            "CLibraryTest",
            "FeaturesTest",
            "FollowerTest",
            "PageTest",
            "PlacesTest",
        ],
        "regions_test": [
            "DataTest",
            "FeaturesTest",
            "OperationsTest",
        ],
    },
)
