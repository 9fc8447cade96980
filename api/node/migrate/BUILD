# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "migrate",
    srcs = [
        "migrate.c",
        "migrate_identity.c",
        "migrate_identity.h",
    ],
    hdrs = ["migrate.h"],
    visibility = ["//visibility:public"],
    deps = [
        ":migrate_log",
        "//api/node:identity",
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/loop",
        "//storage/engine:ballast",
        "//storage/engine:rocksdb_engine",
        "//storage/seglog",
        "//storage/seglog:seglog_posix",
    ],
)

lightcone_cc_library(
    name = "migrate_log",
    srcs = ["migrate_log.c"],
    hdrs = ["migrate_log.h"],
    visibility = ["//tests:__subpackages__"],
    deps = [
        "//dataplane/base",
        "//storage/seglog",
    ],
)
