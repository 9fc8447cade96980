// SPDX-License-Identifier: Apache-2.0
// node_internal.h - the struct behind node.h, shared by its files.
// Invariants: see node.h.
// Ownership:  see node.h.
// Thread:     see node.h.
// See:        api/node/README.md
#pragma once

#include "api/node/identity.h"
#include "api/node/node.h"
#include "api/node/node_mark.h"
#include "api/node/node_monitor.h"
#include "api/node/node_origin.h"
#include "api/node/node_room.h"
#include "controlplane/node/node_schedule.h"
#include "dataplane/loop/clock.h"
#include "dataplane/loop/pool.h"
#include "dataplane/loop/worker.h"
#include "storage/engine/rocksdb_engine.h"
#include "storage/seglog/seglog.h"
#include "txn/apply/apply_sweep.h"

enum { NODE_JOINERS_MAX = 64, NODE_PEERS_SIZE_MAX = 1 << 20 };

// A node that asked to join while this one had no identity, or whose id is being fetched from
// the catalogue.
struct node_joiner {
    struct catalog_node self;
    uint32_t version;  // the newest of the cluster's that it speaks
    struct transport_connection_id connection;
    struct node *node;
    struct router_call call;
    struct buf payload;
    bool asking;
    struct node_id given;  // 0 = not yet
};

// What an address of the join list has shown to a node without identity.
enum node_seed {
    NODE_SEED_SILENT,
    NODE_SEED_SELF,
    NODE_SEED_NOT_JOINING,  // answers, but has not asked this node to join
    NODE_SEED_READY,
    NODE_SEED_TAKEN,         // belongs to a cluster
    NODE_SEED_INCOMPATIBLE,  // it and this node have no cluster version in common
};

struct node_consent {
    uint64_t asked_ns;         // also names the round; 0 = this node has not asked
    uint64_t yields_until_ns;  // to another node
    struct transport_connection_id awaited[NODE_JOIN_MAX + NODE_JOINERS_MAX];  // 0 = it consented
    uint32_t awaited_count;
};

struct node_log_job {
    struct worker_job job;
    struct node *node;
    struct raftlog_group *group;
    enum status status;
    bool blocked;  // the last attempt found no space
    uint64_t retry_ns;
    uint64_t syncs_seen;
    uint64_t written_before;  // seglog_posix_written_size when the job was submitted
};

struct node_disks {
    struct worker_job job;  // fills the ballasts
    struct ballast *log;
    struct ballast *data;
    uint64_t log_target;
    uint64_t data_target;
    uint64_t log_free_size;
    uint64_t data_free_size;
    uint64_t data_size;
    uint64_t unflushed_size;
    uint64_t measure_ns;
    uint64_t update_ns;
    bool filling;
    bool was_short;
};

struct node_repair {
    struct worker_job job;
    struct node *node;
    struct worker *worker;
    const char *logged_obstacle;
    struct err failure;  // of the attempt at startup to replace the store
    uint64_t check_ns;
    uint64_t checks;
    uint32_t ready_checks;    // consecutive ones that found corruption and no obstacle
    _Atomic bool is_corrupt;  // data/CORRUPT exists; set on any thread
    bool is_redundant;        // data/REDUNDANT exists
    bool has_quarantine;
    bool is_immovable;
    bool is_due;  // see node__data_open
    bool running;
    bool succeeded;
};

struct node_segments_job {
    struct worker_job job;
    struct node *node;
    bool running;
};

struct node_segments {
    struct seglog_dir *dir;
    struct seglog *log;
    struct worker *preparer;
    struct node_segments_job maintain;
    struct node_segments_job prepare;
};

struct node_buffer_job {
    struct worker_job job;
    struct node *node;
    bool running;
};

struct node_flush_job {
    struct worker_job job;
    struct node *node;
    bool flushed;
    bool running;
};

struct node_sweep_job {
    struct worker_job job;
    struct node *node;
    struct apply_sweep *sweep;  // NULL = none is under way
    uint64_t due_ns;
    uint64_t pause_end_ns;  // for compacting small ranges
    bool running;
};

struct node_mark_job {
    struct worker_job job;
    struct node *node;
    struct hlc_ts mark;
    bool kept;
    bool running;
};

struct node_versions_job {
    struct worker_job job;
    struct node *node;
    struct node_versions versions;
    bool kept;
    bool running;
};

struct node_support_job {
    struct worker_job job;
    struct node *node;
    uint64_t record_ns;
    uint64_t due_ns;  // after a failure, no other write begins before
    bool kept;
    bool running;
};

struct node_rebuild_job {
    struct worker_job job;
    struct node *node;
    struct catalog_rebuild order;
    struct err result;
    bool running;
};

struct node_peers_job {
    struct worker_job job;
    struct node *node;
    struct buf bytes;  // of the file
    bool running;
};

// Where the others are: what has to be told, kept and found out.
struct node_peers {
    struct node_peers_job job;
    struct node_origins origins;
    struct hlc_ts opened;  // the clock's mark that this boot found
    struct hlc_ts told;    // and the latest that the others know
    uint64_t mark_due_ns;  // when they hear of another one
    bool is_told;          // the table, to every peer that can be reached
    bool is_kept;          // on the disk, or with the job
    bool is_pruned;        // nodes that are gone have been cut off
    uint64_t seek_due_ns;
    uint64_t seek_wait_ns;
};

// The nodes of the catalogue, as told to the log.
struct node_roster_item {
    struct node_id node;
    uint64_t addresses;  // a hash of both
};
struct node_roster {
    bool begun;
    uint64_t version;  // of the catalogue
    uint32_t count;
    struct node_roster_item items[CATALOG_NODES_MAX];
};

struct node_revoked {
    uint64_t version;       // of the list that is enforced
    struct bytes *unsaved;  // the file's next contents, or NULL
    struct bytes *saving;   // the flusher's, while it runs
};

enum { NODE_MIGRATION_TEXT_SIZE = 320 };

// What the log has said about the migration.
struct node_migration_log {
    bool is_migrating;
    uint64_t check_ns;
    uint64_t repeat_ns;
    char text[NODE_MIGRATION_TEXT_SIZE];
};

struct node_reads {
    struct pool *pool;
    _Atomic uint64_t cached;  // blocks that short jobs found in the cache
    _Atomic uint64_t read;    // and did not
};

struct node {
    struct node_options options;
    char data_dir[NODE_PATH_SIZE_MAX];
    struct identity *identity;
    struct keyring *keyring;                        // NULL = the node is not encrypted
    struct err key_failure;                         // of the last node_encryption_reload
    _Atomic enum status reloads[NODE_FILES_COUNT];  // see node_verdict_note_reload
    struct catalog_node self;
    struct join_cluster cluster;
    struct loop *loop;
    struct worker *log_writer;
    struct worker *store_writer;
    struct worker *flusher;
    struct worker *metadata_writer;
    struct worker *sweeper;
    struct node_reads reads;
    struct node_jobs *jobs;  // NULL until the catalog has a job
    struct transport *transport;
    struct node_segments segments;
    struct engine *log_engine;
    struct engine *data_store;
    struct engine *data_engine;  // the write buffer in front of data_store
    struct raftlog *log;
    struct node_core *core;
    struct env env;      // of the core's clock, once there is a core
    struct env machine;  // of the machine's clock
    int64_t dev_clock_ms;
    struct node_mark mark;
    struct node_log_job log_job;
    struct node_buffer_job buffer_job;
    struct node_flush_job flush_job;
    struct node_sweep_job sweep_job;
    struct node_rewrite *rewrites;  // see node_rewrite.h; NULL until the first purge
    struct node_mark_job mark_job;
    struct node_versions_job versions_job;
    struct node_support_job support_job;
    struct node_rebuild_job rebuild_job;
    enum node_disk_state disk;  // as told to the log
    enum replica_room room;
    bool many_files;  // beside the limit; as told to the log
    struct node_disks space;
    struct node_repair repair;
    struct node_schedule schedule;
    struct loop_sleeps sleeps;
    uint64_t entries_seen;  // of the raft log, at the end of the last turn
    uint64_t started_ns;
    uint64_t housekeeping_due_ns;
    uint64_t join_due_ns;
    uint32_t join_rounds;
    uint32_t join_refused_version;  // of the last cluster that this node could not join; 0 = none
    // by place in the join list; 0 = none
    struct transport_connection_id join_dialled[NODE_JOIN_MAX];
    enum node_seed join_ended[NODE_JOIN_MAX];  // as the end of its latest connection has shown
    struct node_peers peers;
    struct node_roster roster;
    struct node_revoked revoked;
    struct node_events events;
    struct node_migration_log migration;
    struct node_joiner joiners[NODE_JOINERS_MAX];
    uint32_t joiner_count;
    struct node_consent consent;
    bool loop_started;
    bool stopping;  // no group goes to the log writer any more
};

// node_consent.c
void node__consent_ask(struct node *self);
void node__on_vote(struct node *self, struct transport_connection_id from, struct join_vote vote);
// FAILED_PRECONDITION while another node may be bootstrapping.
NODISCARD enum status node__check_not_yielding(const struct node *self, struct err *err);
// FAILED_PRECONDITION unless all nodes that were asked have consented, and recently.
NODISCARD enum status node__check_consent(const struct node *self, struct err *err);

// node_bootstrap.c
void node__on_join(void *ctx, struct transport_connection_id from, struct bytes *owner,
                   struct slice body);
void node__on_join_closed(void *ctx, struct transport_connection_id id, enum status why);
NODISCARD enum status node__take_identity(struct node *self, const struct join_cluster *cluster,
                                          struct err *err);
void node__send_welcome(struct node *self, struct transport_connection_id to, struct node_id id);
// Asks the next address of the join list; no effect once there is an identity.
void node__join_on_time(struct node *self, uint64_t now_ns);
// Brings the core to life under self->cluster.
enum status node__start_core(struct node *self, struct err *err);

// node_encryption.c
// Opens the identity and the keyring, before any store: there, a wrong key looks like corruption.
NODISCARD enum status node__open_encrypted(struct node *self, struct err *err);
// NULL if the node is not encrypted.
const struct cipher *node__cipher(const struct node *self);

// node_peers.c
void node__on_peer(void *ctx, struct node_id peer, bool is_up);
void node__on_address(void *ctx);
bool node__is_removed(void *ctx, struct node_id node);
void node__on_refused(void *ctx, struct node_id peer, enum transport_refusal refusal);
enum status node__on_addresses(struct node *self, struct node_id from, struct slice body);
// What the data directory remembers of where the others were.
void node__peers_load(struct node *self);
void node__peers_on_time(struct node *self, uint64_t now_ns);

// node_revoked.c
void node__revoked_load(struct node *self);
// Enforces the catalog's revocations, unless the node knows newer ones.
void node__revoked_follow(struct node *self);
// The steps of a write. The second blocks, on any thread; the third returns false if it failed.
void node__revoked_save_begin(struct node *self);
void node__revoked_save(struct node *self);
bool node__revoked_save_done(struct node *self);

// node_roster.c
void node__tell_joined(const struct node *self);
void node__tell_started(const struct node *self);
void node__roster_turn(struct node *self);

// node_migration.c
// Says what a migrating node is waiting for, and the remedy.
void node__migration_describe(const struct node *self, char out[NODE_MIGRATION_TEXT_SIZE]);
void node__migration_on_time(struct node *self, uint64_t now_ns);

// node_reads.c
NODISCARD enum status node__reads_open(struct node *self, struct err *err);
// Sets the metrics of the pool; on any thread.
void node__reads_measure(struct node *self);

// node_jobs.c
void node__jobs_destroy(struct node_jobs *self);

// node_space.c
void node__space_init(struct node *self);
void node__space_deinit(struct node *self);
void node__space_turn(struct node *self, uint64_t now_ns);
// Returns whether to retry the write of a small file that ended with `status`. On any thread.
bool node__make_space(struct node *self, enum status status);

// node_repair.c
// Opens the data store, or sets repair.is_due if it must be replaced. In that case, call it again
// once the log is open.
NODISCARD enum status node__data_open(struct node *self, struct rocksdb_engine_options *options,
                                      struct err *err);
void node__repair_on_time(struct node *self, uint64_t now_ns);

// node_sweep.c
void node__sweep_on_time(struct node *self, uint64_t now_ns);
// Ends the sweep under way, while its thread is not at work.
void node__sweep_end(struct node *self);

// node_rewrite.c
enum { NODE_REWRITES_MAX = 8 };
void node__rewrites_destroy(struct node *self);

// node_flush.c
void node__flush_on_time(struct node *self, uint64_t now_ns);
// Makes the clock's mark durable when the core wants it.
void node__mark_on_time(struct node *self);
// The same with the cluster's versions, in the identity.
void node__versions_on_time(struct node *self);
// The same with the record of support.
void node__support_on_time(struct node *self, uint64_t now_ns);

// node_log.c
// Opens the store beneath the Raft log. Creates it for a new node, and for --unsafe-rebuild-log.
NODISCARD enum status node__log_open(struct node *self, uint64_t index_size, struct err *err);
// Makes the log of a stopped node tolerate a bad sector. Best effort.
void node__log_finish(struct node *self);
// Fills the new log for --unsafe-rebuild-log. Before the log is open, only checks that it may.
NODISCARD enum status node__log_rebuild(struct node *self, struct err *err);
void node__log_close(struct node *self);
void node__log_turn(struct node *self);

// node_buffer.c
NODISCARD enum status node__buffer_open(struct node *self, uint64_t memtable_size, struct err *err);
void node__buffer_turn(struct node *self);
