load("//deploy/bazel:defs.bzl", "lightcone_cc_binary", "lightcone_cc_library")

lightcone_cc_library(
    name = "daemon",
    srcs = [
        "daemon.c",
        "monitor.c",
        "monitor.h",
    ],
    hdrs = ["daemon.h"],
    visibility = ["//visibility:public"],
    deps = [
        ":os",
        ":process",
        "//api/access",
        "//api/admin",
        "//api/data",
        "//api/diagnostics",
        "//api/etcd",
        "//api/homes:home_lookup",
        "//api/http",
        "//api/node",
        "//api/node:config",
        "//api/proto:services_descriptor",
        "//api/rpc",
        "//api/sso",
        "//api/stream",
        "//dataplane/base",
        "//dataplane/base:commit",
        "//dataplane/base:memory_shares",
        "//dataplane/loop",
        "//dataplane/obs",
        "//dataplane/transport",
        "//storage/engine",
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

# allocator.c and crash.c affect the whole process, so only lightconed links them.
lightcone_cc_library(
    name = "os",
    srcs = [
        "cgroup.c",
        "listeners.c",
        "notify.c",
    ],
    hdrs = ["os.h"],
    deps = [
        "//dataplane/base",
        "//dataplane/obs",
        "//dataplane/transport",
    ],
)

lightcone_cc_library(
    name = "host_share",
    srcs = ["host_share.c"],
    hdrs = ["host_share.h"],
    visibility = ["//tests/unit/api/daemon:__pkg__"],
    deps = [
        "//api/node:config",
        "//dataplane/base",
    ],
)

lightcone_cc_library(
    name = "sizing",
    srcs = ["sizing.c"],
    hdrs = ["sizing.h"],
    deps = [
        "//api/node:config",
        "//api/rpc",
        "//dataplane/base",
    ],
)

lightcone_cc_binary(
    name = "lightconed",
    srcs = [
        "allocator.c",
        "certificates.c",
        "crash.c",
        "main.c",
        "migration.c",
        "migration.h",
        "settings.c",
        "settings.h",
        "watch.c",
        "watch.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        ":daemon",
        ":host_share",
        ":os",
        ":process",
        ":sizing",
        "//api/diagnostics:retained_log",
        "//api/node:config",
        "//api/node:identity",
        "//api/node/migrate",
        "//dataplane/base",
        "//dataplane/loop",
        "//dataplane/obs",
        "//dataplane/tls",
        "//deploy/bazel/sys:popt",
    ],
    whole_program = True,
)

# Only the release builds for amd64 have it.
exports_files(["cxx_backport.c"])
