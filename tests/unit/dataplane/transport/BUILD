# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library", "lightcone_cc_test")

lightcone_cc_library(
    name = "mesh",
    testonly = True,
    srcs = ["mesh.c"],
    hdrs = ["mesh.h"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/loop",
        "//dataplane/transport",
        "//deploy/bazel/sys:cmocka",
        "//deploy/bazel/sys:uv",
    ],
)

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/port",
        "//dataplane/transport",
    ],
) for name in [
    "transport_frame_test",
    "transport_input_test",
    "transport_queue_test",
]]

[lightcone_cc_test(
    name = name,
    srcs = [name + ".c"],
    waits = True,
    deps = [
        ":mesh",
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/loop",
        "//dataplane/obs",
        "//dataplane/transport",
    ],
) for name in [
    "transport_bad_input_test",
    "transport_move_test",
    "transport_resolver_test",
    "transport_test",
]]

lightcone_cc_test(
    name = "transport_tls_test",
    srcs = ["transport_tls_test.c"],
    waits = True,
    deps = [
        ":mesh",
        "//api/toolkit/cert",
        "//dataplane/transport",
    ],
)

lightcone_cc_test(
    name = "transport_backoff_test",
    srcs = ["transport_backoff_test.c"],
    waits = True,
    deps = [
        ":mesh",
        "//dataplane/base",
        "//dataplane/transport",
    ],
)

lightcone_cc_test(
    name = "transport_respond_test",
    srcs = ["transport_respond_test.c"],
    waits = True,
    deps = [
        ":mesh",
        "//dataplane/base",
        "//dataplane/loop",
        "//dataplane/transport",
    ],
)
