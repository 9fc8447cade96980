load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "fake_jobs",
    testonly = True,
    hdrs = ["fake_jobs.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/port",
        "//storage/engine",
    ],
)

lightcone_cc_library(
    name = "fake_log",
    testonly = True,
    srcs = ["fake_log.c"],
    hdrs = ["fake_log.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/port",
    ],
)

lightcone_cc_library(
    name = "receiver",
    hdrs = ["receiver.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//txn/command",
    ],
)

lightcone_cc_library(
    name = "mvcc_checks",
    testonly = True,
    srcs = ["mvcc_checks.c"],
    hdrs = ["mvcc_checks.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//storage/engine",
        "//storage/mvcc",
    ],
)

lightcone_cc_library(
    name = "violations",
    testonly = True,
    srcs = ["violations.c"],
    hdrs = ["violations.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//storage/engine:write_buffer",
        "//storage/seglog",
        "//txn/homes",
    ],
)

lightcone_cc_library(
    name = "test",
    testonly = True,
    srcs = ["test.c"],
    hdrs = ["test.h"],
    visibility = ["//visibility:public"],
    deps = ["//deploy/bazel/sys:cmocka"],
)
