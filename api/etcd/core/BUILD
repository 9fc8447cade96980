# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library", "lightcone_proto_c")

lightcone_proto_c(
    name = "schema",
    src = "etcd.proto",
    visibility = ["//visibility:public"],
)

lightcone_cc_library(
    name = "call",
    hdrs = ["etcd_call.h"],
    visibility = ["//visibility:public"],
    deps = [
        ":schema",
        "//dataplane/base",
        "//txn/command",
    ],
)

exports_files(["etcd.proto"])

lightcone_cc_library(
    name = "layout",
    srcs = ["etcd_layout.c"],
    hdrs = ["etcd_layout.h"],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/hlc",
        "//dataplane/shard",
        "//txn/command",
    ],
)

lightcone_cc_library(
    name = "etcd",
    srcs = [
        "etcd.c",
        "etcd_answer.c",
        "etcd_attach.c",
        "etcd_batches.c",
        "etcd_compact.c",
        "etcd_counts.c",
        "etcd_counts.h",
        "etcd_decide.c",
        "etcd_error.c",
        "etcd_keep_alive.c",
        "etcd_keeper.c",
        "etcd_kv.c",
        "etcd_kv_internal.h",
        "etcd_lease.c",
        "etcd_lease_index.c",
        "etcd_lease_prune.c",
        "etcd_lease_repair.c",
        "etcd_lease_store.c",
        "etcd_list.c",
        "etcd_plan.c",
        "etcd_retry.c",
        "etcd_revoke.c",
        "etcd_store.c",
        "etcd_write.c",
    ],
    hdrs = [
        "etcd.h",
        "etcd_error.h",
        "etcd_kv.h",
        "etcd_lease.h",
        "etcd_lease_internal.h",
        "etcd_store.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        ":call",
        ":layout",
        ":lease_rows",
        ":schema",
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/hlc",
        "//dataplane/obs",
        "//dataplane/port",
        "//dataplane/replica",
        "//dataplane/shard",
        "//deploy/bazel/sys:uthash",
        "//txn/apply",
        "//txn/command",
        "//txn/gateway",
        "//txn/router",
    ],
)

lightcone_cc_library(
    name = "watch",
    srcs = [
        "etcd_cursor.c",
        "etcd_hub.c",
        "etcd_source.c",
        "etcd_wait.c",
        "etcd_watch.c",
    ],
    hdrs = [
        "etcd_cursor.h",
        "etcd_source.h",
        "etcd_wait.h",
        "etcd_watch.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        ":call",
        ":etcd",
        "//dataplane/base",
        "//deploy/bazel/sys:uthash",
        "//txn/gateway",
        "//txn/watch",
    ],
)

lightcone_cc_library(
    name = "lease_rows",
    srcs = ["etcd_lease_rows.c"],
    hdrs = ["etcd_lease_rows.h"],
    visibility = ["//visibility:public"],
    deps = [
        ":layout",
        "//dataplane/base",
        "//txn/command",
    ],
)

lightcone_cc_library(
    name = "lock",
    srcs = [
        "etcd_election.c",
        "etcd_lock.c",
        "etcd_lock_internal.h",
        "etcd_lock_requests.c",
        "etcd_observe.c",
    ],
    hdrs = ["etcd_lock.h"],
    visibility = ["//visibility:public"],
    deps = [
        ":call",
        ":etcd",
        ":watch",
        "//dataplane/base",
        "//deploy/bazel/sys:uthash",
    ],
)
