// SPDX-License-Identifier: Apache-2.0
// node_cleanup.h - removes what deleted keyspaces, topics, shards and rows leave on a node.
// Thread:     the shard loop, unless a section says otherwise.
#pragma once

#include "controlplane/node/host/node_host.h"
#include "txn/apply/apply_sweep.h"

// --- Purging deleted data
// Brings a node's replicas and Raft logs past the data that a purge is to remove.
// Invariants: it only asks for what could happen anyway: retention, pins and the needs of lagging
//             replicas are respected.
// Ownership:  the caller owns the struct, and leaves its private fields zero at first.
// See:        docs/internals/protocols/retention.md; tests/cluster/admin/erasure_test.py

struct node_purge {
    struct apply_purge_scope scope;
    uint64_t removal_version;
    // Private.
    struct node_purge_log *logs;  // that have yet to be truncated
    uint32_t log_count;
    uint32_t log_capacity;
    bool has_listed;
    uint64_t flush_due_ns;
    uint32_t flushes;
};

// Poll these in order. They return STATUS_UNAVAILABLE and the reason until they have succeeded.
NODISCARD enum status node_purge_shards(struct node_purge *self, struct node_core *core,
                                        struct err *err);
NODISCARD enum status node_purge_logs(struct node_purge *self, struct node_core *core,
                                      struct err *err);
// Asks for a flush, at growing intervals.
void node_purge_flush(struct node_purge *self, struct node_core *core);
void node_purge_deinit(struct node_purge *self);

// --- Deleting a topic
// The sequence of requests that deletes a topic only if it is empty.
// Invariants: no committed message is discarded. The caller may stop after any request.
// Ownership:  the caller owns the struct, and does not move it.
// Thread:     pure.
// See:        docs/internals/protocols/outbox.md; tests/sim/topic_deletion_test.c

enum node_topic_phase {
    NODE_TOPIC_COUNT,  // so that a topic with a backlog is never closed
    NODE_TOPIC_CLOSE,
    NODE_TOPIC_FENCE,
    NODE_TOPIC_RECOUNT,
    NODE_TOPIC_FINISH,
    NODE_TOPIC_REOPEN,  // after a failure
    NODE_TOPIC_DONE,
};

struct node_topic_deletion {
    // Read-only.
    enum node_topic_phase phase;
    struct err err;    // when done; FAILED_PRECONDITION = the topic is not empty
    uint64_t version;  // of the catalog, with the closure and finally with the deletion
    // Private.
    struct shard_homes homes;
    uint32_t home;  // index of the one being counted or fenced
    uint32_t topic;
    bool renewing;
    uint64_t renew_ns;
    struct command_outbox next;
    uint8_t key[SHARD_KEY_SIZE_MAX];
    uint8_t end[SHARD_KEYSPACE_PREFIX_SIZE];
    struct command_tally tallies[COMMAND_TOPICS_MAX];
};

void node_topic_deletion_init(struct node_topic_deletion *self, uint32_t keyspace, uint32_t topic);
// Takes the result of catalog_siblings. The topic must be empty in all of them.
void node_topic_deletion_init_homes(struct node_topic_deletion *self, struct shard_homes homes,
                                    uint32_t topic);
// Writes the payload of the next request, and returns a call with its kind and key.
struct router_call node_topic_deletion_request(struct node_topic_deletion *self, uint64_t now_ns,
                                               struct codec_writer *w);
void node_topic_deletion_on_result(struct node_topic_deletion *self,
                                   const struct router_result *result);
// Returns whether a shard led here may still have messages of a deleted topic.
bool node_core_is_clearing_topics(const struct node_core *self);

// --- Shard tombstones
// Drops the Raft log's tombstones of shards that no longer exist.
// Invariants: a tombstone goes only when no catalog version from the GC version on, no local SPLIT
//             and no split request can bring its shard back.
// See:        docs/internals/protocols/replication.md; tests/sim/tombstones_test.c

enum {
    NODE_TOMBSTONES_RECENT_IDS = 8192,  // keep theirs, since splits in progress use such ids
    NODE_TOMBSTONES_BATCH = 256,
};

// Returns whether tombstones wait for this flush.
bool node_tombstones_flush_begin(struct node_core *core);
void node_tombstones_flush_done(struct node_core *core, bool flushed);
// Drops some of those whose flush has succeeded.
void node_tombstones_drop_batch(struct node_core *core);
// Returns whether the catalog is older than one by which tombstones were dropped.
bool node_tombstones_catalog_is_stale(struct node_core *core);
// Returns whether the id may have had a tombstone here. The catalog must not be stale.
bool node_tombstones_may_be_dropped(const struct node_core *core, struct shard_id shard);

// --- For the core

struct node_cleanup *node_cleanup_create(struct node_core *core);
void node_cleanup_destroy(struct node_cleanup *self);
// The router must exist from the start to the stop.
void node_cleanup_start(struct node_core *core);
void node_cleanup_stop(struct node_core *core);
void node_cleanup_turn(struct node_core *core);
// Starts to remove erased keyspaces, if the catalog has new ones.
void node_erase_check(struct node_core *self);
bool node_erase_is_running(const struct node_core *self);
void node_core__orphans_check(struct node_core *self);
enum status node_core__on_orphan(struct node_core *self, struct slice body);
// Takes one step in flattening merged shards, and schedules the next.
void node_core__flatten(void *ctx);
