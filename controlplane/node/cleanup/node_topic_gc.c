// SPDX-License-Identifier: Apache-2.0
// Removes the messages of deleted topics from the shards led here. Passes repeat until one finds
// nothing, and resume after a deletion, an election, a split or a merge. They need no durable
// state.
#include "controlplane/node/cleanup/node_cleanup_internal.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "txn/command/command_act.h"
#include "txn/outbox/outbox.h"

#include <string.h>

enum { STEP_RECORDS = 256, REST_TIMES = 100, STEP_NS = 1000000 };
#define PASS_NS UINT64_C(5000000000)

struct node_topic_gc {
    struct router_call call;  // first
    struct node_core *core;
    struct timer timer;
    struct buf acts;
    bool calling;
    bool needed;    // some keyspace has deleted a topic
    bool scanning;  // a pass is in progress
    bool clean;     // that pass, or else the last one, has found nothing left to do
    uint64_t catalog_version;
    uint64_t scope;            // a hash of the shards to scan: terms, epochs and deleted topics
    struct hlc_ts since;       // when the scope last changed
    uint32_t position;         // of the shard in the catalog
    struct command_effect at;  // the scan resumes after it; an empty key = at the shard's start
    uint8_t key[SHARD_KEY_SIZE_MAX];
};

static void rest(struct node_topic_gc *self, uint64_t ns) {
    timer_by(node_host(self->core)->timers, &self->timer,
             env_now(node_host(self->core)->env) + (ns < PASS_NS ? ns : PASS_NS));
}

// Returns the shard's keyspace if this node has to scan the shard.
static const struct catalog_keyspace *keyspace_to_scan(const struct node_core *core,
                                                       const struct shard_descriptor *shard) {
    const struct replica *replica = replica_table_find(node_host(core)->table, shard->id);
    const struct slice start = bytes_slice(shard->start);
    if (replica == NULL || !replica_is_leader(replica) || start.size < SHARD_KEYSPACE_PREFIX_SIZE) {
        return NULL;
    }
    const struct catalog_keyspace *keyspace =
        catalog_keyspace_by_key(node_host(core)->catalog, start);
    return catalog_has_deleted_topics(keyspace) ? keyspace : NULL;
}

static uint64_t hash_scope(const struct node_core *core) {
    const struct node_host *host = node_host(core);
    uint64_t hash = 0;
    for (uint32_t i = 0; i < catalog_shard_count(host->catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(host->catalog, i);
        const struct catalog_keyspace *keyspace = keyspace_to_scan(core, shard);
        if (keyspace == NULL) { continue; }
        uint64_t term;
        (void)replica_leader(replica_table_find(host->table, shard->id), &term);
        hash += hash64(slice_make(keyspace->generations, sizeof(keyspace->generations)),
                       hash64_u64(shard->id.v) + term + shard->epoch);
    }
    return hash;
}

// Returns false if no pass is needed.
static bool begin_pass(struct node_topic_gc *self) {
    const uint64_t scope = hash_scope(self->core);
    if (scope == self->scope && self->clean) { return false; }
    if (scope != self->scope) { self->since = hlc_peek(node_host(self->core)->hlc, 0); }
    MARK("node.purge_pass");
    self->scope = scope;
    self->scanning = true;
    self->clean = true;
    return true;
}

// Returns whether an emit that was admitted before the deletion was known here may still commit.
static bool may_gain_messages(const struct node_topic_gc *self, struct shard_id shard) {
    const struct replica *replica = replica_table_find(node_host(self->core)->table, shard);
    struct apply *apply = node_host(self->core)->apply;
    struct replica_frontiers frontiers;
    replica_frontiers(replica, &frontiers);
    return !replica_is_ready(replica) ||
           (frontiers.pending > 0 && !hlc_before(self->since, apply_latest(apply, shard))) ||
           !hlc_before(self->since, lock_table_min_prepared(apply_locks(apply, shard)));
}

// Collects removals, and returns whether the shard has more records.
static bool scan(struct node_topic_gc *self, const struct shard_descriptor *shard,
                 const struct catalog_keyspace *keyspace) {
    struct codec_writer w = codec_rewrite(&self->acts);
    struct outbox_walk walk;
    uint32_t left = STEP_RECORDS;
    if (self->at.key.size == 0) { self->at.key = bytes_slice(shard->start); }
    outbox_walk_open(&walk, apply_effects(node_host(self->core)->apply, shard->id), self->at);
    if (may_gain_messages(self, shard->id)) { self->clean = false; }
    for (; left > 0; left--) {
        const enum status st = outbox_walk_next(&walk);
        if (st == STATUS_NOT_CACHED) {
            left = 0;
            break;
        }
        if (st != STATUS_OK) {
            self->clean = self->clean && st == STATUS_NOT_FOUND;
            break;
        }
        struct command_act act = {walk.at.topic >= COMMAND_TOPIC_DEAD ? COMMAND_DROP : COMMAND_DONE,
                                  .effect = walk.at};
        act.effect.topic %= COMMAND_TOPIC_DEAD;
        if (catalog_topic_is_deleted(keyspace, act.effect.topic)) {
            command_act_encode(&w, &act);
            self->clean = false;
        } else {
            walk.at.position = COMMAND_POSITION_LAST;
        }
    }
    self->at = walk.at;
    self->at.key.data = memmove(self->key, walk.at.key.data, walk.at.key.size);
    outbox_walk_close(&walk);
    if (w.status != STATUS_OK) { buf_reset(&self->acts); }
    return left == 0;
}

// The next pass retries what has failed.
static void on_removed(struct router_call *call, const struct router_result *result) {
    struct node_topic_gc *self = (struct node_topic_gc *)call;
    self->calling = false;
    rest(self, result->status == STATUS_OK ? STEP_NS : PASS_NS);
}

static void step(void *ctx) {
    struct node_topic_gc *self = ctx;
    const struct node_core *core = self->core;
    const struct node_host *host = node_host(core);
    const uint64_t began_ns = env_now(host->env);
    const struct shard_descriptor *shard = NULL;
    const struct catalog_keyspace *keyspace = NULL;
    if (!self->scanning && !begin_pass(self)) {
        if (self->needed) { rest(self, PASS_NS); }
        return;
    }
    while (keyspace == NULL && self->position < catalog_shard_count(host->catalog)) {
        shard = catalog_shard_at(host->catalog, self->position);
        keyspace = keyspace_to_scan(core, shard);
        if (keyspace != NULL && scan(self, shard, keyspace)) { break; }
        self->position++;
        self->at = (struct command_effect){0};
    }
    if (keyspace == NULL) {
        self->position = 0;
        self->at = (struct command_effect){0};
        self->scanning = false;
        if (self->needed) { rest(self, PASS_NS); }
        return;
    }
    struct codec_reader r = command_acts_open(buf_slice(&self->acts));
    struct command_act first;
    if (!command_acts_next(&r, &first)) {
        rest(self, STEP_NS + REST_TIMES * (env_now(host->env) - began_ns));
        return;
    }
    self->calling = true;
    self->call = (struct router_call){COMMAND_ACTS,
                                      first.effect.key,
                                      .payload = buf_slice(&self->acts),
                                      .deadline_ns = began_ns + PASS_NS,
                                      .done = on_removed,
                                      .epoch = shard->epoch};
    router_start(host->router, &self->call);
}

void node_topic_gc__turn(struct node_core *self) {
    const struct node_host *host = node_host(self);
    struct node_topic_gc *gc = host->cleanup->topic_gc;
    if (gc->catalog_version == catalog_version(host->catalog)) { return; }
    gc->catalog_version = catalog_version(host->catalog);
    if (gc->scanning) { gc->clean = false; }  // the positions of shards may have shifted
    gc->needed = false;
    for (uint32_t i = 0; i < catalog_keyspace_count(host->catalog) && !gc->needed; i++) {
        gc->needed = catalog_has_deleted_topics(catalog_keyspace_at(host->catalog, i));
    }
    if (gc->needed && !gc->calling) { rest(gc, STEP_NS); }
}

bool node_core_is_clearing_topics(const struct node_core *self) {
    const struct node_topic_gc *gc = node_host(self)->cleanup->topic_gc;
    return gc->scanning || !gc->clean || gc->scope != hash_scope(self);
}

void node_topic_gc__init(struct node_core *self) {
    struct node_topic_gc *gc = node_host(self)->cleanup->topic_gc = mem_alloc(sizeof(*gc));
    *gc = (struct node_topic_gc){.core = self, .timer = {.fire = step, .ctx = gc}};
    buf_init(&gc->acts, COMMAND_PAYLOAD_SIZE_MAX);
}

void node_topic_gc__deinit(struct node_core *self) {
    const struct node_host *host = node_host(self);
    struct node_topic_gc *gc = host->cleanup->topic_gc;
    if (gc == NULL) { return; }
    if (gc->calling) { router_cancel(host->router, &gc->call); }
    timer_stop(host->timers, &gc->timer);
    buf_deinit(&gc->acts);
    mem_free(gc);
    host->cleanup->topic_gc = NULL;
}
