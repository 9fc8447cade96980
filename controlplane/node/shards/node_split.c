// SPDX-License-Identifier: Apache-2.0
// Requests splits for an operator, by size and by load, and reports right halves that the catalog
// lacks.
//
// Any replica of a right half reports it: that it exists proves its SPLIT committed. A shard splits
// only when the catalog shows its epoch, so reports come in order, and nothing has to be stored.
#include "controlplane/node/shards/node_split.h"

#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/catalog/catalog_range.h"
#include "controlplane/catalog/catalog_settings.h"
#include "controlplane/node/cleanup/node_cleanup.h"
#include "controlplane/node/shards/node_load.h"
#include "controlplane/node/shards/node_merge.h"
#include "controlplane/node/shards/node_replicas.h"
#include "controlplane/node/shards/node_retention.h"
#include "controlplane/operations/operations_load.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_range.h"

#include <stdio.h>

#define MS UINT64_C(1000000)

enum {
    PAYLOAD_SIZE_MAX = 2 * SHARD_KEY_SIZE_MAX,
    REPORT_AGAIN_MS = 200,
    CALL_MS = 3000,
    // A part stays prepared while the slowest other part is sent, replicated and acknowledged, and
    // the decision is sent and replicated: 3.5 round trips, some of them between two other nodes.
    PAUSE_ROUND_TRIPS = 5,
    CALL_ROUND_TRIPS = 3,  // two for the id, one for the SPLIT
    BACKOFF_PAUSES = 4,    // a stuck transaction must not keep its shard paused most of the time
    CHECK_MS = 1000,   // and up to as much again: two shards that wait for each other must not meet
    CHECKS_MAX = 256,  // at shards that are not in use, each time
};

struct node_splits {
    struct node_lane *lane;
    struct node_splits_config config;
    struct timer check_timer;
    struct node_split_call call;
    struct shard_id shard;        // that is being split
    uint64_t epoch;               // for which its key is chosen
    struct job *search;           // for its quartiles; may be NULL
    struct apply_quartiles keys;  // found by it, while `sample` waits for the next check
    struct heat_search *sample;   // of its requests; may be NULL
    struct bytes *split_key;      // the key; NULL = no call is in progress
    struct node_id right_leader;  // of a split by load; otherwise 0
    uint32_t round;
    uint64_t backoff_until_ns;
    uint32_t position;  // in the table: the next check begins there
    struct timer report_timer;
    struct router_call report;
    struct buf payload;
    bool reporting;
};

// --- One split ---

static struct node_split_call *split_of(struct router_call *call) {
    return (struct node_split_call *)(void *)((char *)call -
                                              offsetof(struct node_split_call, call));
}

static void end(struct node_split_call *self, enum status st, const struct command_split *answer,
                struct slice text) {
    buf_deinit(&self->payload);
    self->done(self, st, answer, text);
}

static void on_answer(struct router_call *call, const struct router_result *result) {
    struct command_split answer = {0};
    const enum status st = result->status == STATUS_OK
                               ? command_split_decode(result->payload, &answer)
                               : result->status;
    end(split_of(call), st, &answer, result->detail);
}

static void on_id(struct router_call *call, const struct router_result *result) {
    struct node_split_call *self = split_of(call);
    struct catalog_result decoded = {0};
    const bool decided = catalog_result_decode(result->payload, &decoded) == STATUS_OK;
    if (!decided || result->status != STATUS_OK) {
        end(self, decided ? result->status : STATUS_UNAVAILABLE, NULL,
            decided ? decoded.detail
                    : SLICE_LITERAL("cannot allocate a shard id: the catalog has no quorum"));
        return;
    }
    struct codec_writer w = codec_rewrite(&self->payload);
    command_split_encode(&w, &(struct command_split){
                                 {decoded.id}, .key = self->at_middle ? SLICE_EMPTY : self->key});
    self->call = (struct router_call){COMMAND_SPLIT,
                                      self->key,
                                      .payload = buf_slice(&self->payload),
                                      .deadline_ns = self->deadline_ns,
                                      .done = on_answer,
                                      .epoch = self->epoch};
    router_start(self->owner->lane->router, &self->call);
}

void node_splits_start(struct node_splits *self, struct node_split_call *call) {
    struct codec_writer w;
    call->owner = self;
    buf_init(&call->payload, PAYLOAD_SIZE_MAX);
    codec_writer_init(&w, &call->payload);
    catalog_take_id_encode(&w);
    call->call = (struct router_call){COMMAND_CATALOG, .payload = buf_slice(&call->payload),
                                      .deadline_ns = call->deadline_ns, .done = on_id};
    router_start(self->lane->router, &call->call);
}

// Any node may coordinate a transaction, so all peers count, not only the shard's members.
static uint64_t round_trip_ns(const struct node_splits *self) {
    uint64_t longest_ns = 0;
    for (uint32_t i = 0; i < self->config.support->peer_count; i++) {
        const uint64_t ns = distance_steady_ns(&self->config.support->peers[i].distance);
        if (ns > longest_ns) { longest_ns = ns; }
    }
    return longest_ns;
}

uint64_t node_splits_pause_ns(const struct node_splits *self) {
    return catalog_setting(self->config.catalog, CATALOG_KEY_RANGES_PAUSE_MAX_MS) * MS +
           PAUSE_ROUND_TRIPS * round_trip_ns(self);
}

// The catalog lists only the latest merges, and a node keeps a tombstone only if it was a member.
static bool was_absorbed(const struct node_splits *self, struct shard_id shard) {
    return catalog_absorbed(self->config.catalog, shard) != NULL ||
           (catalog_absorbed_count(self->config.catalog) >= CATALOG_ABSORBED_SPLITS_MAX &&
            node_replicas_bounds(self->lane->replicas, shard).removed_incarnation != 0);
}

enum status node_splits_may_split(struct node_splits *self, const struct shard_descriptor *shard,
                                  struct shard_id right, uint64_t *out_pause_ns, struct err *err) {
    const struct shard_descriptor *at = catalog_shard(self->config.catalog, shard->id);
    *out_pause_ns = node_splits_pause_ns(self);
    if (at == NULL || at->epoch != shard->epoch ||
        node_tombstones_catalog_is_stale(self->config.core)) {
        return STATUS_UNAVAILABLE;
    }
    // A late retry. The nodes would take the new right half for the old one, and erase its keys.
    if (was_absorbed(self, right) && !MUTANT(SPLIT_ID_REUSED)) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "the shard was split there, and has merged again");
    }
    if (node_tombstones_may_be_dropped(self->config.core, right) && !MUTANT(PRUNED_ID_REUSED)) {
        return err_set(err, STATUS_FAILED_PRECONDITION, "the split request is too old: try again");
    }
    if (catalog_merge_of(self->config.catalog, at) != NULL && !MUTANT(SPLIT_IN_MERGE)) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "a merge is in progress: wait for it or cancel it");
    }
    if (at->target_count == 0) { return STATUS_OK; }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "a membership change is in progress: wait for it or cancel it");
}

bool node_splits_are_allowed(const struct node_splits *self, const struct replica *replica) {
    const struct shard_descriptor *shard = replica_descriptor(replica);
    const struct shard_descriptor *at = catalog_shard(self->config.catalog, shard->id);
    return replica_is_ready(replica) && !shard_descriptor_is_empty(shard) && at != NULL &&
           at->epoch == shard->epoch && at->target_count == 0 &&
           catalog_merge_of(self->config.catalog, at) == NULL;
}

// --- By size and by load ---

static uint64_t now_ns(const struct node_splits *self) {
    return env_now(self->lane->env);
}

static void check_later(struct node_splits *self) {
    const uint64_t ms = CHECK_MS + env_random(self->lane->env) % CHECK_MS;
    timer_by(&self->lane->timers, &self->check_timer, now_ns(self) + ms * MS);
}

static void on_split_done(struct node_split_call *call, enum status st,
                          const struct command_split *answer, struct slice text) {
    struct node_splits *self = call->owner;
    if (st == STATUS_OK && self->right_leader.v != 0) {
        node_load_split_done(self->lane->load, self->shard, answer->right, self->right_leader);
    }
    if (st == STATUS_OK && self->right_leader.v == 0) { MARK("node.split_by_size"); }
    self->right_leader.v = 0;
    bytes_unref(self->split_key);
    self->split_key = NULL;
    if (st == STATUS_OK) {
        timer_by(&self->lane->timers, &self->check_timer, now_ns(self) + REPORT_AGAIN_MS * MS);
    } else if (st != STATUS_STALE_SHARD_MAP) {
        self->backoff_until_ns = now_ns(self) + BACKOFF_PAUSES * node_splits_pause_ns(self);
        char why[ERR_MESSAGE_SIZE];
        (void)snprintf(why, sizeof(why), "%.*s", (int)text.size, (const char *)text.data);
        LOG_WARN("node.split.put_off", LOG_U64("shard", self->shard.v), LOG_STATUS("status", st),
                 LOG_STR("why", why));
    }
}

static bool is_too_large(const struct node_splits *self, const struct replica *replica) {
    const struct shard_descriptor *shard = replica_descriptor(replica);
    const uint64_t size_max = catalog_setting(self->config.catalog, CATALOG_KEY_RANGES_SIZE_MAX_MB)
                              << 20;
    struct err err;
    uint64_t size = 0;
    if (!node_splits_are_allowed(self, replica) ||
        !apply_recent_size(self->lane->apply, shard->id, &size)) {
        return false;
    }
    // Receipts that both halves would keep are no reason to split: each move would copy them again.
    if (apply_receipts_follow_keys(self->lane->apply, shard->id)) {
        size += apply_receipts_size(self->lane->apply, shard->id);
    }
    return size > size_max && replica_may_split(replica, &err) == STATUS_OK;
}

static void start_split(struct node_splits *self, struct bytes *key) {
    const uint64_t timeout_ns =
        CALL_MS * MS + node_splits_pause_ns(self) + CALL_ROUND_TRIPS * round_trip_ns(self);
    self->split_key = key;
    self->call =
        (struct node_split_call){bytes_slice(key), self->epoch,
                                 .deadline_ns = now_ns(self) + timeout_ns, .done = on_split_done};
    node_splits_start(self, &self->call);
}

static void end_search(struct node_splits *self) {
    if (self->sample != NULL) { heat_search_stop(self->lane->heat, self->sample); }
    self->sample = NULL;
    apply_quartiles_release(&self->keys);
}

static void split_by_size(struct node_splits *self) {
    const struct replica *replica = replica_table_find(self->lane->table, self->shard);
    const struct apply_quartiles *keys = &self->keys;
    struct bytes *key = keys->middle;
    struct err err;
    if (self->sample != NULL) {
        key = heat_search_least_spanned(self->sample, keys->low, keys->middle, keys->high);
        // The start of a scan may not be a valid key.
        if (command_key_check(bytes_slice(key), &err) != STATUS_OK) { key = keys->middle; }
    }
    if (replica != NULL && is_too_large(self, replica) &&
        catalog_setting(self->config.catalog, CATALOG_KEY_SPLITS)) {
        start_split(self, bytes_ref(key));
    }
    end_search(self);
}

// A shard in use is sampled until the next check, to see which keys its commits span.
static void on_quartiles(void *ctx, struct apply_quartiles keys) {
    struct node_splits *self = ctx;
    const struct shard_descriptor *shard = catalog_shard(self->config.catalog, self->shard);
    self->search = NULL;
    self->keys = keys;
    if (keys.middle == NULL) { return; }
    if (shard != NULL && self->lane->heat != NULL &&
        operations_usage_of(self->config.operations, shard).rate > 0) {
        MARK("node.size_split_sampled");
        self->sample = heat_search_start(self->lane->heat, self->shard);
    } else {
        split_by_size(self);
    }
}

// This bounds the growth of etcd's leases, so it ignores the setting for automatic splits.
static bool split_off_leases(struct node_splits *self) {
    uint32_t history_count = 0;
    (void)node_retention_histories(self->lane->retention, &history_count);
    for (uint32_t i = 0; history_count > 0 && i < replica_table_count(self->lane->table); i++) {
        const struct replica *replica = replica_table_at(self->lane->table, i);
        struct err err;
        if (!node_splits_are_allowed(self, replica)) { continue; }
        struct bytes *key =
            node_retention_lease_split_key(self->lane->retention, replica_descriptor(replica));
        if (key != NULL && replica_may_split(replica, &err) == STATUS_OK) {
            self->shard = replica_shard(replica);
            self->epoch = replica_descriptor(replica)->epoch;
            start_split(self, key);
            return true;
        }
        bytes_unref(key);
    }
    return false;
}

// Checks the shards in use, and a share of the others: a flush changes their size, too.
static void on_check(void *ctx) {
    struct node_splits *self = ctx;
    const uint32_t count = replica_table_count(self->lane->table);
    const uint32_t stride = count / CHECKS_MAX + 1;
    check_later(self);
    self->round++;
    if (self->sample != NULL) {
        split_by_size(self);
        return;
    }
    if (self->split_key != NULL || self->search != NULL || now_ns(self) < self->backoff_until_ns ||
        catalog_shard_count(self->config.catalog) >= CATALOG_SPLIT_SHARDS_MAX ||
        split_off_leases(self) || !catalog_setting(self->config.catalog, CATALOG_KEY_SPLITS)) {
        return;
    }
    struct bytes *median = node_load_split_key(self->lane->load, &self->shard, &self->right_leader);
    if (median != NULL) {
        self->epoch = catalog_shard(self->config.catalog, self->shard)->epoch;
        start_split(self, median);
        return;
    }
    for (uint32_t i = 0; i < count; i++) {
        self->position = (self->position + 1) % count;
        const struct replica *replica = replica_table_at(self->lane->table, self->position);
        const bool due =
            replica_is_in_use(replica) || self->position % stride == self->round % stride;
        if (!due || !is_too_large(self, replica)) { continue; }
        self->shard = replica_shard(replica);
        self->epoch = replica_descriptor(replica)->epoch;
        self->search = apply_middle_start(self->lane->apply, self->shard, on_quartiles, self);
        return;
    }
}

// --- Reports ---

static void on_reported(struct router_call *call, const struct router_result *result) {
    struct node_splits *self =
        (struct node_splits *)(void *)((char *)call - offsetof(struct node_splits, report));
    (void)result;  // the catalog shows whether it worked
    self->reporting = false;
}

static void report(struct node_splits *self, const struct shard_descriptor *right) {
    struct shard_split split = {right->id, bytes_slice(right->start),
                                .first_leader = right->leader};
    if (right->config_epoch != 1 || !shard_split_take_members(&split, right)) { return; }
    if (split.first_leader.v == 0) { split.first_leader = split.members[0].node; }
    const struct shard_descriptor *left = catalog_shard_holding(self->config.catalog, split.key);
    const struct shard_origin origin =
        replica_table_origin(self->lane->table, left != NULL ? left->id : right->id, right->id);
    struct codec_writer w = codec_rewrite(&self->payload);
    catalog_report_split_encode(&w, &split, right->epoch, origin);
    self->report =
        (struct router_call){COMMAND_CATALOG, .payload = buf_slice(&self->payload),
                             .deadline_ns = now_ns(self) + CALL_MS * MS, .done = on_reported};
    self->reporting = true;
    router_start(self->lane->router, &self->report);
}

// Reports one at random: a report that the catalog refuses must not hold up the others.
static void on_report_due(void *ctx) {
    struct node_splits *self = ctx;
    const struct replica *chosen = NULL;
    uint64_t count = 0;
    struct shard_id id;
    for (uint32_t i = 0; (id = apply_ranged_at(self->lane->apply, i)).v != 0; i++) {
        const struct replica *replica = replica_table_find(self->lane->table, id);
        if (replica == NULL || catalog_shard(self->config.catalog, id) != NULL) { continue; }
        if (env_random(self->lane->env) % ++count == 0) { chosen = replica; }
    }
    if (chosen == NULL) { return; }
    timer_by(&self->lane->timers, &self->report_timer, now_ns(self) + REPORT_AGAIN_MS * MS);
    if (!self->reporting) { report(self, replica_descriptor(chosen)); }
}

void node_splits_report(struct node_splits *self, bool first) {
    const uint64_t at_ns = now_ns(self) + (first ? 0 : REPORT_AGAIN_MS * MS);
    timer_by(&self->lane->timers, &self->report_timer, at_ns);
}

void node_splits_on_split(struct node_splits *self, const struct shard_descriptor *left,
                          const struct shard_descriptor *right) {
    struct shard_map *map = catalog_shard_map(self->config.catalog);
    // A node that replays an old SPLIT knows better already.
    if (shard_map_put(map, left)) { (void)shard_map_put(map, right); }
    participant_on_split(self->lane->participant, left->id);
    node_splits_report(self, node_id_equal(right->leader, self->lane->self));
    // The catalog may have removed the right half while this node was away.
    if (catalog_shard(self->config.catalog, right->id) != NULL) {
        node_replicas_place_again(self->lane->replicas);
    }
    if (catalog_absorbed_count(self->config.catalog) > 0) {
        node_merges_advance_soon(self->lane->merges);
    }
}

enum replica_split_outcome node_splits_outcome(const struct node_splits *self,
                                               const struct shard_split *split,
                                               const struct log_entry *entry) {
    const struct shard_descriptor *right = catalog_shard(self->config.catalog, split->right);
    if (right == NULL) { right = catalog_absorbed(self->config.catalog, split->right); }
    if (right != NULL && right->origin.term == entry->term &&
        hlc_equal(right->origin.timestamp, entry->timestamp)) {
        return REPLICA_SPLIT_COMMITTED;
    }
    // The epoch of a key only grows.
    const struct shard_descriptor *holder = catalog_shard_holding(self->config.catalog, split->key);
    return holder != NULL && holder->epoch > entry->shard_epoch ? REPLICA_SPLIT_OBSOLETE
                                                                : REPLICA_SPLIT_UNKNOWN;
}

// --- Lifecycle ---

void node_splits_begin_checks(struct node_splits *self) {
    if (!heap_has(&self->check_timer.node)) { check_later(self); }
}

struct node_splits *node_splits_create(struct node_lane *lane,
                                       const struct node_splits_config *config) {
    struct node_splits *self = mem_alloc(sizeof(*self));
    self->lane = lane;
    self->config = *config;
    self->check_timer = (struct timer){.fire = on_check, .ctx = self};
    self->report_timer = (struct timer){.fire = on_report_due, .ctx = self};
    buf_init(&self->payload, PAYLOAD_SIZE_MAX);
    return self;
}

void node_splits_destroy(struct node_splits *self) {
    timer_stop(&self->lane->timers, &self->check_timer);
    timer_stop(&self->lane->timers, &self->report_timer);
    if (self->search != NULL) { job_abandon(self->search); }
    end_search(self);
    buf_deinit(&self->payload);
    mem_free(self);
}
