# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")

lightcone_cc_library(
    name = "raft",
    srcs = [
        "raft.c",
        "raft_action.c",
        "raft_catchup.c",
        "raft_check.c",
        "raft_config.c",
        "raft_events.c",
        "raft_lease.c",
        "raft_log.c",
        "raft_membership.c",
        "raft_message.c",
        "raft_message_check.c",
        "raft_on_append.c",
        "raft_on_append_reply.c",
        "raft_on_vote.c",
        "raft_on_vote_reply.c",
        "raft_patience.c",
        "raft_progress.c",
        "raft_propose.c",
        "raft_quorum.c",
        "raft_read.c",
        "raft_replicate.c",
        "raft_role.c",
        "raft_snapshot.c",
        "raft_tick.c",
        "raft_transfer.c",
    ],
    # The internal header is for the unit tests of the log ring, the window and the quorum arithmetic.
    hdrs = [
        "raft.h",
        "raft_internal.h",
        "raft_membership.h",
        "raft_patience.h",
        "raft_progress.h",
    ],
    visibility = ["//visibility:public"],
    deps = [
        "//dataplane/base",
        "//dataplane/codec",
        "//dataplane/port",
        "//dataplane/shard",
        "//dataplane/support",
    ],
)
