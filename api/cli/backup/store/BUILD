# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "store",
    srcs = [
        "backup_cipher.c",
        "backup_store.c",
        "backup_store_directory.c",
        "backup_store_s3.c",
        "s3_client.c",
        "s3_config.c",
        "s3_error.c",
        "s3_lock.c",
        "s3_pool.c",
        "s3_sign.c",
        "s3_xml.c",
    ],
    hdrs = [
        "backup_cipher.h",
        "backup_store.h",
        "s3_client.h",
        "s3_config.h",
        "s3_error.h",
        "s3_lock.h",
        "s3_pool.h",
        "s3_sign.h",
        "s3_xml.h",
    ],
    visibility = ["//api/cli:__subpackages__"],
    deps = [
        "//api/cli/base",
        "//api/cli/formats",
        "//dataplane/base",
        "//dataplane/codec",
        "//deploy/bazel/sys:curl",
        "//deploy/bazel/sys:expat",
        "//deploy/bazel/sys:jansson",
        "//deploy/bazel/sys:openssl",
    ],
)
