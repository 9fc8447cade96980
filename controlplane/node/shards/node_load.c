// SPDX-License-Identifier: Apache-2.0
// Feeds each finished second of txn/heat to the operations, and searches each hot shard for a split
// key. node_split.c carries out the split; this file then transfers the right half.
#include "controlplane/node/shards/node_load.h"

#include "controlplane/catalog/catalog_range.h"
#include "controlplane/catalog/catalog_settings.h"
#include "controlplane/node/shards/node_split.h"
#include "controlplane/operations/operations_load.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/obs/log.h"
#include "dataplane/obs/metrics.h"
#include "dataplane/replica/replica_range.h"
#include "txn/heat/heat.h"
#include "txn/heat/heat_followers.h"

#include <string.h>

#define MS                  UINT64_C(1000000)
#define SECOND              (1000 * MS)
#define ROUND_NS_MAX        (10 * SECOND)
#define TRANSFER_RETRY_NS   (20 * MS)
#define TRANSFER_TIMEOUT_NS (5 * SECOND)  // after that, the leader balancer takes over

struct hot {
    struct shard_id shard;
    uint64_t epoch;
    uint64_t round_ns;  // when the search's current round began
    struct heat_search *search;
    enum heat_verdict verdict;
    struct bytes *key;  // of the verdict
};

struct node_load {
    struct node_lane *lane;
    struct node_load_config config;
    struct operations_history *history;
    uint64_t second;  // the next to be measured
    uint32_t hot_count;
    struct hot hot[NODE_HOT_SHARDS_MAX];
    struct {
        struct timer timer;
        struct shard_id shard;
        struct node_id to;
        uint64_t deadline_ns;
    } transfer;
    struct metric *shares[CATALOG_KEYSPACES_MAX];  // of cross-shard commits; may be NULL
};

static uint64_t busy_ns(const struct node_load *self) {
    return catalog_setting(self->config.catalog, CATALOG_KEY_RANGES_BUSY_MS) * MS;
}

// --- Hot shards

static bool is_hot(const struct node_load *self, const struct shard_descriptor *shard) {
    if (!operations_is_prominent(self->config.operations, shard->id)) { return false; }
    const struct operations_usage usage = operations_usage_of(self->config.operations, shard);
    return usage.known && usage.load >= operations_hot_load(self->config.operations);
}

// Returns NULL if the shard has cooled down, changed its range or lost its leadership.
static const struct shard_descriptor *still_hot(const struct node_load *self,
                                                const struct hot *hot) {
    const struct shard_descriptor *shard = catalog_shard(self->config.catalog, hot->shard);
    return shard != NULL && shard->epoch == hot->epoch && is_hot(self, shard) ? shard : NULL;
}

static void forget(struct node_load *self, struct hot *hot) {
    heat_search_stop(self->lane->heat, hot->search);
    bytes_unref(hot->key);
    *hot = self->hot[--self->hot_count];
}

static void track(struct node_load *self, const struct shard_descriptor *shard, uint64_t now_ns) {
    for (uint32_t i = 0; i < self->hot_count; i++) {
        if (shard_id_equal(self->hot[i].shard, shard->id)) { return; }
    }
    if (self->hot_count == NODE_HOT_SHARDS_MAX) { return; }
    self->hot[self->hot_count++] = (struct hot){
        shard->id, shard->epoch, now_ns, .search = heat_search_start(self->lane->heat, shard->id)};
}

static void update_hot_shards(struct node_load *self, uint64_t now_ns) {
    for (uint32_t i = self->hot_count; i > 0; i--) {
        struct hot *hot = &self->hot[i - 1];
        if (still_hot(self, hot) == NULL) {
            forget(self, hot);
        } else if (now_ns - hot->round_ns >= min_u64(ROUND_NS_MAX, busy_ns(self) / 2)) {
            hot->round_ns = now_ns;
            bytes_unref(hot->key);
            hot->verdict = heat_search_round(hot->search, &hot->key);
        }
    }
    struct shard_id prominent[OPERATIONS_PROMINENT_MAX];
    const uint32_t count = operations_prominent(self->config.operations, prominent);
    for (uint32_t i = 0; i < count; i++) {
        const struct shard_descriptor *shard = catalog_shard(self->config.catalog, prominent[i]);
        if (shard != NULL && is_hot(self, shard)) { track(self, shard, now_ns); }
    }
}

// The halves of a shard inherit its time, so a large load needs one wait, not one per split.
static bool has_lasted(const struct node_load *self, const struct shard_descriptor *shard) {
    return operations_usage_of(self->config.operations, shard).hot_ns >= busy_ns(self);
}

// Returns NOT_HOT if the shard can split now.
static enum operations_obstacle obstacle_of(const struct node_load *self, const struct hot *hot,
                                            const struct shard_descriptor *shard) {
    const struct catalog *catalog = self->config.catalog;
    if (hot->verdict == HEAT_HOT_KEY) { return OPERATIONS_HOT_KEY; }
    if (hot->verdict == HEAT_SEQUENTIAL) { return OPERATIONS_SEQUENTIAL; }
    if (hot->verdict == HEAT_SPANNING ||
        operations_blocks_split(self->config.operations, shard->id)) {
        return OPERATIONS_SPANNING;
    }
    if (!catalog_setting(catalog, CATALOG_KEY_SPLITS) ||
        !catalog_setting(catalog, CATALOG_KEY_LEADERS)) {
        return OPERATIONS_DISABLED;
    }
    if (catalog_shard_count(catalog) >= CATALOG_SPLIT_SHARDS_MAX) { return OPERATIONS_SHARD_LIMIT; }
    const struct replica *replica = replica_table_find(self->lane->table, shard->id);
    struct err err;
    if (replica == NULL || !node_splits_are_allowed(self->lane->splits, replica) ||
        replica_may_split(replica, &err) != STATUS_OK) {
        return OPERATIONS_CHANGING;
    }
    // The start of a scan may lie outside the shard, or not be a valid key.
    const struct shard_range range = shard_range_of(shard);
    if (hot->verdict != HEAT_SPLITS || !shard_range_splits_at(&range, bytes_slice(hot->key)) ||
        command_key_check(bytes_slice(hot->key), &err) != STATUS_OK) {
        return OPERATIONS_OBSERVING;
    }
    if (operations_right_leader(self->config.operations, shard).v == 0) {
        return OPERATIONS_NO_SPARE_NODE;
    }
    return has_lasted(self, shard) ? OPERATIONS_NOT_HOT : OPERATIONS_OBSERVING;
}

uint32_t node_load_hot_shards(const struct node_load *self,
                              struct node_hot_shard out[NODE_HOT_SHARDS_MAX]) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < self->hot_count; i++) {
        const struct shard_descriptor *shard = still_hot(self, &self->hot[i]);
        if (shard == NULL) { continue; }
        const enum operations_obstacle obstacle = obstacle_of(self, &self->hot[i], shard);
        const uint32_t load = operations_usage_of(self->config.operations, shard).load;
        const bool awaits_split = obstacle <= OPERATIONS_CHANGING && has_lasted(self, shard) &&
                                  operations_right_leader(self->config.operations, shard).v != 0;
        out[count++] = (struct node_hot_shard){
            .shard = shard,
            .load_percent = (uint32_t)min_u64(load / OPERATIONS_LOAD_PER_PERCENT, 100),
            .obstacle = obstacle != OPERATIONS_NOT_HOT ? obstacle : OPERATIONS_OBSERVING,
            .awaits_split = awaits_split,
            .key = bytes_slice(self->hot[i].key)};
    }
    return count;
}

// --- Splits

struct bytes *node_load_split_key(struct node_load *self, struct shard_id *out_shard,
                                  struct node_id *out_to) {
    // Until then, heartbeats may not show the load that the previous split has moved.
    if (env_now(self->lane->env) < self->transfer.deadline_ns) { return NULL; }
    for (uint32_t i = 0; i < self->hot_count; i++) {
        struct hot *hot = &self->hot[i];
        const struct shard_descriptor *shard = still_hot(self, hot);
        if (shard == NULL || obstacle_of(self, hot, shard) != OPERATIONS_NOT_HOT) { continue; }
        hot->verdict = HEAT_UNDECIDED;  // one attempt per round
        *out_shard = shard->id;
        *out_to = operations_right_leader(self->config.operations, shard);
        return bytes_ref(hot->key);
    }
    return NULL;
}

// The right half first has to elect this node.
static void on_transfer_due(void *ctx) {
    struct node_load *self = ctx;
    const uint64_t now_ns = env_now(self->lane->env);
    struct replica *replica = replica_table_find(self->lane->table, self->transfer.shard);
    if (replica == NULL || now_ns >= self->transfer.deadline_ns) { return; }
    if (!replica_is_ready(replica) || replica_transfer(replica, self->transfer.to) != STATUS_OK) {
        timer_by(&self->lane->timers, &self->transfer.timer, now_ns + TRANSFER_RETRY_NS);
    }
}

void node_load_split_done(struct node_load *self, struct shard_id left, struct shard_id right,
                          struct node_id to) {
    const uint64_t now_ns = env_now(self->lane->env);
    MARK("node.split_by_load");
    LOG_INFO("node.split.by_load", LOG_U64("shard", left.v), LOG_U64("right", right.v),
             LOG_U64("to", to.v));
    operations_note_load_split(self->config.operations, right);
    self->transfer.shard = right;
    self->transfer.to = to;
    self->transfer.deadline_ns = now_ns + TRANSFER_TIMEOUT_NS;
    if (!node_id_equal(to, self->lane->self)) {
        timer_by(&self->lane->timers, &self->transfer.timer, now_ns);
    }
}

// --- Measuring

static void count_requests(void *ctx, struct shard_id shard, enum heat_class class,
                           double requests) {
    operations_count(ctx, shard, class, requests);
}

static void count_follower_reads(void *ctx, struct shard_id shard, double requests) {
    operations_count_follower_reads(ctx, shard, requests);
}

static void release_shares(struct node_load *self) {
    for (uint32_t i = 0; i < CATALOG_KEYSPACES_MAX; i++) {
        metric_release(self->shares[i]);
    }
}

// Only keyspaces with commits have a series. The others are released once the new ones are held.
static void publish_shares(struct node_load *self) {
    const struct catalog *catalog = self->config.catalog;
    const struct shard_map *map = catalog_shard_map(self->config.catalog);
    struct metric *shares[CATALOG_KEYSPACES_MAX] = {0};
    for (uint32_t i = 0; i < catalog_keyspace_count(catalog); i++) {
        const struct catalog_keyspace *keyspace = catalog_keyspace_at(catalog, i);
        double commits = 0;
        double crossing = 0;
        for (const struct shard_descriptor *shard = shard_map_next_of(map, keyspace->id, NULL);
             shard != NULL; shard = shard_map_next_of(map, keyspace->id, shard)) {
            const struct operations_usage usage =
                operations_usage_of(self->config.operations, shard);
            commits += usage.commits;
            crossing += usage.crossing;
        }
        if (commits <= 0) { continue; }
        shares[i] = metric_acquire(METRIC_txn_cross_shard_percent, keyspace->name, NULL);
        metric_set(shares[i], (int64_t)(100 * crossing / commits + 0.5));
    }
    release_shares(self);
    memcpy(self->shares, shares, sizeof(shares));
}

void node_load_measure(struct node_load *self, uint64_t now_ns) {
    const uint64_t current = now_ns / SECOND;
    if (self->lane->heat == NULL || self->second == current) { return; }
    if (current - self->second >= HEAT_SECONDS) { self->second = current - HEAT_SECONDS + 1; }
    for (; self->second < current; self->second++) {
        const struct heat_totals totals =
            heat_of_second(self->lane->heat, self->second, count_requests, self->config.operations);
        heat_follower_reads(self->lane->heat, self->second, count_follower_reads,
                            self->config.operations);
        operations_measure(
            self->config.operations,
            &(struct operations_second){self->second * SECOND, totals.busy_ns, totals.requests});
    }
    update_hot_shards(self, now_ns);
    publish_shares(self);
    // While the catalog catches up after a restart, old splits would look new.
    if (node_gossip_is_current(self->config.gossip)) { operations_history_record(self->history); }
}

const struct operations_history *node_load_history(const struct node_load *self) {
    return self->lane->heat != NULL ? self->history : NULL;
}

struct node_load *node_load_create(struct node_lane *lane, const struct node_load_config *config) {
    struct node_load *self = mem_alloc(sizeof(*self));
    self->lane = lane;
    self->config = *config;
    self->history = operations_history_create(config->operations);
    self->second = config->started_ns / SECOND;
    self->transfer.timer = (struct timer){.fire = on_transfer_due, .ctx = self};
    return self;
}

void node_load_destroy(struct node_load *self) {
    timer_stop(&self->lane->timers, &self->transfer.timer);
    while (self->hot_count > 0) {
        forget(self, &self->hot[0]);
    }
    release_shares(self);
    operations_history_destroy(self->history);
    mem_free(self);
}
