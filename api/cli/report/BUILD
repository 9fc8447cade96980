# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "report",
    srcs = [
        "report.c",
        "report_calls.c",
        "report_collect.c",
        "report_devices.c",
        "report_entry.c",
        "report_facts.c",
        "report_faults.c",
        "report_files.c",
        "report_html.c",
        "report_input.c",
        "report_internal.h",
        "report_leaders.c",
        "report_line.c",
        "report_missing.c",
        "report_outages.c",
        "report_partitions.c",
        "report_recoveries.c",
        "report_silences.c",
        "report_text.c",
        "report_window.c",
    ],
    hdrs = [
        "report.h",
        "report_files.h",
        "report_line.h",
        "report_window.h",
    ],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/base",
        "//api/cli/formats",
        "//api/timeline",
        "//dataplane/base",
        "//dataplane/hlc",
    ],
)
