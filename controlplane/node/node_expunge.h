// SPDX-License-Identifier: Apache-2.0
// node_expunge.h - brings a node's replicas and Raft logs past the data that a purge is to remove.
// Invariants: it only asks for what could happen anyway: retention, pins and the needs of lagging
//             replicas are respected.
// Ownership:  the caller owns the struct, and leaves its private fields zero at first.
// Thread:     the shard loop.
// See:        docs/internals/protocols/retention.md; tests/cluster/admin/erasure_test.py
#pragma once

#include "controlplane/node/node_core.h"
#include "txn/apply/apply_purge.h"

struct node_expunge {
    struct apply_purge_scope scope;
    uint64_t removal_version;
    // Private.
    struct node_expunge_log *logs;  // that have yet to be truncated
    uint32_t log_count;
    uint32_t log_capacity;
    bool has_listed;
    uint64_t flush_due_ns;
    uint32_t flushes;
};

// Poll these in order. They return STATUS_UNAVAILABLE and the reason until they have succeeded.
NODISCARD enum status node_expunge_shards(struct node_expunge *self, struct node_core *core,
                                          struct err *err);
NODISCARD enum status node_expunge_logs(struct node_expunge *self, struct node_core *core,
                                        struct err *err);
// Asks for a flush, at growing intervals.
void node_expunge_flush(struct node_expunge *self, struct node_core *core);
void node_expunge_deinit(struct node_expunge *self);

// node_topic_gc.c: returns whether a shard led here may still have messages of a deleted topic.
bool node_core_is_clearing_topics(const struct node_core *self);

// node_retention.c: proposes `want` as the GC threshold, if this node leads the shard and may do so.
// Returns for how many more microseconds the retention period forbids it; UINT64_MAX = forever.
uint64_t node_core__retain_up_to(struct node_core *self, struct replica *replica,
                                 struct hlc_ts want);
