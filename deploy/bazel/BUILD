# SPDX-License-Identifier: Apache-2.0
# Conditions for select(); the macros are in defs.bzl.
package(default_visibility = ["//visibility:public"])

exports_files([
    "proto_fields.py",
    "run",
])

config_setting(
    name = "asan",
    define_values = {"sanitizer": "address"},
)

config_setting(
    name = "tsan",
    define_values = {"sanitizer": "thread"},
)

config_setting(
    name = "fuzz",
    define_values = {"fuzzer": "yes"},
)

config_setting(
    name = "no_lto",
    define_values = {"lto": "no"},
)

config_setting(
    name = "amd64_release",
    constraint_values = ["@platforms//cpu:x86_64"],
    define_values = {"lto": "yes"},
)

# deploy/release/bazel-arm64 only replaces the compiler, so Bazel still reports the host's CPU.
config_setting(
    name = "cross_release",
    constraint_values = ["@platforms//cpu:x86_64"],
    define_values = {
        "cross": "yes",
        "lto": "yes",
    },
)

config_setting(
    name = "static_grpc",
    define_values = {"grpc": "static"},
)
