# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library", "lightcone_descriptor_set", "lightcone_proto_c", "lightcone_proto_fields")

package(default_visibility = ["//visibility:public"])

# The schema as generated C; `:lightcone_proto` is the .proto itself, for other languages.
lightcone_proto_c(
    name = "lightcone",
    src = "lightcone.proto",
    visibility = ["//visibility:public"],
)

# What reflection tells: everything that the server speaks.
lightcone_descriptor_set(
    name = "services_descriptor",
    protos = [
        "health.proto",
        "lightcone.proto",
        "reflection.proto",
        "reflection_v1.proto",
    ],
    symbol = "services",
    visibility = ["//visibility:public"],
)

lightcone_proto_fields(
    name = "fields",
    src = "lightcone.proto",
    prefix = "PB",
)

# Protobuf's wire format by hand, for the hot path.
lightcone_cc_library(
    name = "wire",
    srcs = ["wire.c"],
    hdrs = [
        "wire.h",
        ":fields",
    ],
    visibility = ["//visibility:public"],
    deps = ["//dataplane/base"],
)

lightcone_cc_library(
    name = "methods",
    srcs = ["methods.c"],
    hdrs = [
        "method_list.h",
        "methods.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        ":lightcone",
        "//dataplane/base",
        "//deploy/bazel/sys:protobuf_c",
    ],
)

# The rules for a job's fields.
lightcone_cc_library(
    name = "job",
    srcs = ["job.c"],
    hdrs = [
        "job.h",
        "job_fields.h",
    ],
    visibility = ["//api:__subpackages__"],
    deps = [
        ":lightcone",
        "//dataplane/base",
        "//deploy/bazel/sys:protobuf_c",
    ],
)

# What a client does after an error.
lightcone_cc_library(
    name = "errors",
    srcs = ["errors.c"],
    hdrs = ["errors.h"],
    visibility = ["//visibility:public"],
    deps = ["//dataplane/base"],
)

filegroup(
    name = "schemas",
    srcs = glob(["*.proto"]),
    visibility = [
        "//deploy/reference:__pkg__",
        "//tests:__subpackages__",
    ],
)
