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
