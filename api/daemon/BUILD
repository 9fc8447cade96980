load("//deploy/bazel:defs.bzl", "lightcone_cc_binary", "lightcone_cc_library")

lightcone_cc_library(
    name = "daemon",
    srcs = [
        "daemon.c",
        "listeners.c",
        "listeners.h",
        "monitor.c",
        "monitor.h",
    ],
    hdrs = ["daemon.h"],
    visibility = ["//visibility:public"],
    deps = [
        ":process",
        "//api/access",
        "//api/admin",
        "//api/data",
        "//api/diagnostics",
        "//api/etcd",
        "//api/homes:home_lookup",
        "//api/http",
        "//api/node",
        "//api/proto:services_descriptor",
        "//api/rpc",
        "//api/rpc:core_init",
        "//api/stream",
        "//dataplane/base",
        "//dataplane/base:memory_shares",
        "//dataplane/loop",
        "//dataplane/obs",
        "//dataplane/transport",
        "//storage/engine:rocksdb_engine",
    ],
)

# Also for the command: what a program does first.
lightcone_cc_library(
    name = "process",
    srcs = ["process.c"],
    hdrs = ["process.h"],
    visibility = ["//visibility:public"],
)

lightcone_cc_library(
    name = "notify",
    srcs = ["notify.c"],
    hdrs = ["notify.h"],
    deps = ["//dataplane/obs"],
)

lightcone_cc_library(
    name = "cgroup",
    srcs = ["cgroup.c"],
    hdrs = ["cgroup.h"],
    deps = ["//dataplane/base"],
)

lightcone_cc_binary(
    name = "lightconed",
    srcs = [
        "allocator.c",
        "allocator.h",
        "certificates.c",
        "certificates.h",
        "crash.c",
        "crash.h",
        "main.c",
        "settings.c",
        "settings.h",
        "watch.c",
        "watch.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        ":cgroup",
        ":daemon",
        ":notify",
        ":process",
        "//api/diagnostics:retained_log",
        "//api/node:config",
        "//api/rpc:core_init",
        "//dataplane/base",
        "//dataplane/loop",
        "//dataplane/obs",
        "//dataplane/tls",
        "//deploy/bazel/sys:popt",
    ],
    whole_program = True,
)
