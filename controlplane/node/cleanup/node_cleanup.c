// SPDX-License-Identifier: Apache-2.0
// Starts and stops the cleanup tasks, and runs the small ones.
#include "controlplane/node/cleanup/node_cleanup_internal.h"
#include "controlplane/node/recovery/node_recovery.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/replica/replica_debt.h"
#include "dataplane/replica/replica_room.h"
#include "txn/apply/apply_absorb.h"

// --- Flattening

enum { STEP_IDS = 512, REST_TIMES = 3, REST_NS_MIN = 1000000 };

// Gives up to a quarter of the loop to flattening. A merged shard frees no outcomes until its copy
// is done, so the copy has to be faster than the commits.
void node_core__flatten(void *ctx) {
    struct node_core *self = ctx;
    const struct node_host *host = node_host(self);
    if (heap_has(&host->cleanup->flatten_timer.node)) { return; }  // resting
    const bool has_room = replica_table_room(host->table) == REPLICA_ROOM_ENOUGH;
    const uint64_t began_ns = env_now(host->env);
    const enum apply_flatten_step step = apply_flatten(host->apply, STEP_IDS, has_room);
    if (step == APPLY_FLATTEN_FLUSH) { node_host_request_flush(self); }
    if (step == APPLY_FLATTEN_IDLE || !has_room || replica_table_debt(host->table).slows) {
        return;
    }
    const uint64_t now_ns = env_now(host->env);
    const uint64_t rest_ns = max_u64(REST_TIMES * (now_ns - began_ns), REST_NS_MIN);
    timer_by(host->timers, &host->cleanup->flatten_timer, now_ns + rest_ns);
}

// --- Stalled topic deletions
// The catalog's leader reopens topics whose deletion has stalled for a whole period. Reopening too
// early is safe: it only makes that deletion fail.

enum { CHECK_NS = 250000000, COMMAND_SIZE_MAX = 32 };
#define PERIOD_NS UINT64_C(10000000000)

struct node_topic_reopen {
    struct router_call call;  // first
    struct node_core *core;
    struct timer timer;
    struct buf command;
    bool calling;
    uint64_t period_end_ns;
    // Catalog versions.
    uint64_t seen;
    uint64_t period_start;
    uint64_t expired;  // at least one period old
};

// Finds a closed topic that was last renewed at or before a catalog version.
static bool find_closed(const struct catalog *catalog, uint64_t version,
                        struct catalog_delete_topic *out) {
    for (uint32_t i = 0; i < catalog_keyspace_count(catalog); i++) {
        const struct catalog_keyspace *keyspace = catalog_keyspace_at(catalog, i);
        for (uint32_t slot = 0; slot < keyspace->topic_count; slot++) {
            const struct command_topic *topic = &keyspace->settings[slot];
            if (topic->closed == 0 || topic->renewed > version) { continue; }
            *out = (struct catalog_delete_topic){keyspace->id, catalog_topic_at(keyspace, slot),
                                                 .step = CATALOG_TOPIC_REOPEN};
            return true;
        }
    }
    return false;
}

static void on_reopened(struct router_call *call, const struct router_result *result) {
    (void)result;  // the next check retries
    ((struct node_topic_reopen *)call)->calling = false;
}

static void check(void *ctx) {
    struct node_topic_reopen *self = ctx;
    const struct node_host *host = node_host(self->core);
    struct catalog_delete_topic command;
    if (!find_closed(host->catalog, UINT64_MAX, &command)) { return; }
    const uint64_t now_ns = env_now(host->env);
    timer_by(host->timers, &self->timer, now_ns + CHECK_NS);
    if (now_ns >= self->period_end_ns) {
        self->expired = self->period_start;
        self->period_start = catalog_version(host->catalog);
        self->period_end_ns = now_ns + PERIOD_NS;
    }
    const struct replica *replica = replica_table_find(host->table, SHARD_CATALOG);
    if (self->calling || replica == NULL || !replica_is_ready(replica) ||
        !find_closed(host->catalog, self->expired, &command)) {
        return;
    }
    struct codec_writer w = codec_rewrite(&self->command);
    catalog_delete_topic_encode(&w, &command);
    ASSERT(w.status == STATUS_OK);
    self->calling = true;
    self->call = (struct router_call){COMMAND_CATALOG, .payload = buf_slice(&self->command),
                                      .deadline_ns = now_ns + PERIOD_NS, .done = on_reopened};
    router_start(host->router, &self->call);
}

static void reopen_turn(struct node_core *self) {
    const struct node_host *host = node_host(self);
    if (host->cleanup->reopen->seen == catalog_version(host->catalog)) { return; }
    host->cleanup->reopen->seen = catalog_version(host->catalog);
    check(host->cleanup->reopen);
}

static void reopen_init(struct node_core *self) {
    struct node_topic_reopen *reopen = node_host(self)->cleanup->reopen =
        mem_alloc(sizeof(*reopen));
    *reopen = (struct node_topic_reopen){.core = self, .timer = {.fire = check, .ctx = reopen}};
    buf_init(&reopen->command, COMMAND_SIZE_MAX);
}

static void reopen_deinit(struct node_core *self) {
    const struct node_host *host = node_host(self);
    struct node_topic_reopen *reopen = host->cleanup->reopen;
    if (reopen == NULL) { return; }
    if (reopen->calling) { router_cancel(host->router, &reopen->call); }
    timer_stop(host->timers, &reopen->timer);
    buf_deinit(&reopen->command);
    mem_free(reopen);
    host->cleanup->reopen = NULL;
}

// --- Orphaned replicas
// Removes orphans: replicas whose addition was rolled back. An orphan cannot tell a rollback from
// a stale catalog, so it asks the leader to commit the current members under the epoch that was to
// add it. The usual rule then removes it (node_core__is_removed).
//
//   PEER_ORPHAN  varint shard | varint incarnation

#define ORPHAN_CHECK_NS UINT64_C(1000000000)

static void ask_members(void *ctx, struct replica *replica) {
    const struct node_host *host = node_host(ctx);
    const uint64_t incarnation = replica_incarnation(replica);
    const struct shard_descriptor *at = catalog_shard(host->catalog, replica_shard(replica));
    if (at == NULL || incarnation <= at->config_epoch) { return; }
    struct codec_writer w = codec_rewrite(host->scratch);
    codec_put_varint(&w, at->id.v);
    codec_put_varint(&w, incarnation);
    ASSERT(w.status == STATUS_OK);
    for (uint32_t i = 0; i < at->replica_count; i++) {
        if (node_id_equal(at->replicas[i].node, host->id)) { continue; }
        env_send(host->env, at->replicas[i].node, PEER_ORPHAN, buf_slice(host->scratch));
    }
}

void node_core__orphans_check(struct node_core *self) {
    const struct node_host *host = node_host(self);
    const uint64_t now_ns = env_now(host->env);
    if (now_ns < host->cleanup->orphans_due_ns) { return; }
    host->cleanup->orphans_due_ns = now_ns + ORPHAN_CHECK_NS;
    replica_table_each(host->table, ask_members, self);
}

enum status node_core__on_orphan(struct node_core *self, struct slice body) {
    struct codec_reader r;
    codec_reader_init(&r, body);
    const struct shard_id shard = {codec_get_varint(&r)};
    const uint64_t incarnation = codec_get_varint(&r);
    if (codec_finish(&r) != STATUS_OK) { return STATUS_CORRUPT; }
    struct replica *replica = replica_table_find(node_host(self)->table, shard);
    const struct shard_descriptor *at = catalog_shard(node_host(self)->catalog, shard);
    if (replica == NULL || !replica_is_leader(replica) || at == NULL || at->target_count > 0 ||
        node_core_is_rebuilding(self)) {
        return STATUS_OK;
    }
    struct raft_membership next = *replica_members(replica);
    if (next.config_epoch >= incarnation || raft_membership_is_joint(&next)) { return STATUS_OK; }
    next.config_epoch++;
    (void)!replica_propose_membership(replica, &next);  // the orphan asks again
    return STATUS_OK;
}

// --- Lifecycle

struct node_cleanup *node_cleanup_create(struct node_core *core) {
    struct node_cleanup *self = mem_alloc(sizeof(*self));
    self->flatten_timer = (struct timer){.fire = node_core__flatten, .ctx = core};
    return self;
}

void node_cleanup_destroy(struct node_cleanup *self) {
    mem_free(self->tombstones);
    mem_free(self);
}

void node_cleanup_start(struct node_core *core) {
    node_topic_gc__init(core);
    reopen_init(core);
}

void node_cleanup_stop(struct node_core *core) {
    const struct node_host *host = node_host(core);
    reopen_deinit(core);
    node_topic_gc__deinit(core);
    timer_stop(host->timers, &host->cleanup->erase.timer);
    timer_stop(host->timers, &host->cleanup->flatten_timer);
}

void node_cleanup_turn(struct node_core *core) {
    node_topic_gc__turn(core);
    reopen_turn(core);
}
