// SPDX-License-Identifier: Apache-2.0
// Proposes FRONTIER for the shards that this node leads. It is the one place where a clock decides
// what is forgotten, so a node whose time is unconfirmed proposes it only for homes.
#include "controlplane/node/shards/node_retention.h"

#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/clock/node_skew.h"
#include "controlplane/node/shards/node_followers.h"
#include "controlplane/node/shards/node_readers.h"
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "dataplane/base/tables.h"
#include "dataplane/replica/replica_room.h"
#include "dataplane/shard/shard_recovery.h"
#include "txn/apply/apply_follower.h"
#include "txn/command/command_meta.h"

enum {
    CHECK_NS = 1000000000,
    CHECKS_MAX = 256,  // at shards, each time; and proposals in progress
    PAYLOAD_SIZE_MAX = 64,
    RENEWALS_PER_RETENTION = 4,
};

struct node_retention {
    struct node_lane *lane;
    struct node_retention_config config;
    struct node_followers *followers;
    uint32_t position;  // in the table: the next check begins after it
    struct node_frontier *proposed;
    struct node_history *histories;
    uint32_t history_count;
    uint32_t history_capacity;
};

struct node_frontier {
    struct replica_proposal proposal;  // first
    struct node_retention *owner;
    struct shard_id shard;
    struct node_frontier *next;
};

uint64_t node_retention_us(const struct node_retention *self, struct slice key) {
    const struct catalog_keyspace *keyspace = catalog_keyspace_by_key(self->config.catalog, key);
    return keyspace != NULL ? keyspace->retention_ms * 1000 : 0;
}

// --- Manual compaction ---

void node_retention_report(struct node_retention *self, struct node_history history) {
    for (uint32_t i = self->history_count; i > 0; i--) {
        const uint32_t id = self->histories[i - 1].keyspace;
        if (id == history.keyspace || catalog_keyspace_by_id(self->config.catalog, id) == NULL) {
            self->histories[i - 1] = self->histories[--self->history_count];
        }
    }
    ARRAY_RESERVE(self->histories, self->history_count, self->history_capacity, 1);
    self->histories[self->history_count++] = history;
}

const struct node_history *node_retention_histories(const struct node_retention *self,
                                                    uint32_t *out_count) {
    *out_count = self->history_count;
    return self->histories;
}

struct node_history node_retention_history(const struct node_retention *self, uint32_t keyspace) {
    for (uint32_t i = 0; i < self->history_count; i++) {
        if (self->histories[i].keyspace == keyspace) { return self->histories[i]; }
    }
    return (struct node_history){0};
}

bool node_retention_is_overdue(struct node_retention *self,
                               const struct catalog_keyspace *keyspace) {
    if (keyspace == NULL || !keyspace->options.manual_compaction || keyspace->retention_ms == 0 ||
        catalog_keyspace_is_deleted(keyspace)) {
        return false;
    }
    const struct hlc_ts since =
        hlc_larger(node_retention_history(self, keyspace->id).compacted, keyspace->named_at);
    return hlc_wall_us(since) + keyspace->retention_ms * 1000 <
           node_clock_wall_us(self->config.clock);
}

// Leases write all the time, and nobody reads their history. In a shard of their own they need only
// the retention period. That makes puts with a lease cross-shard, so it waits until needed.
struct bytes *node_retention_lease_split_key(struct node_retention *self,
                                             const struct shard_descriptor *shard) {
    const struct slice start = bytes_slice(shard->start);
    if (!shard_key_has_record(start) || command_key_is_reserved(start)) { return NULL; }
    uint8_t room[COMMAND_RESERVED_SIZE];
    const uint32_t id = shard_keyspace_of(start);
    const struct slice key = command_reserved_start(id, room);
    const bool is_due =
        shard_descriptor_contains(shard, key) && node_retention_history(self, id).has_leases &&
        node_retention_is_overdue(self, catalog_keyspace_by_id(self->config.catalog, id));
    return is_due ? bytes_copy(key) : NULL;
}

// Returns how far compaction lets the GC threshold of the shard at `start` advance.
static struct hlc_ts gc_limit(const struct node_retention *self, struct slice start) {
    const struct catalog_keyspace *keyspace = catalog_keyspace_by_key(self->config.catalog, start);
    const bool is_kept =
        keyspace != NULL && keyspace->options.manual_compaction && !command_key_is_reserved(start);
    return is_kept ? node_retention_history(self, keyspace->id).compacted : HLC_MAX;
}

// --- Proposals ---

// After a failure, the next check proposes it again.
static void on_done(struct replica_proposal *proposal,
                    const struct replica_proposal_result *result) {
    struct node_frontier *self = (struct node_frontier *)proposal;
    (void)result;
    LL_DELETE(self->owner->proposed, self);
    mem_free(self);
}

static bool may_propose(const struct node_retention *self, struct shard_id shard) {
    uint32_t count = 0;
    for (const struct node_frontier *it = self->proposed; it != NULL; it = it->next) {
        if (shard_id_equal(it->shard, shard)) { return false; }
        count++;
    }
    return count < CHECKS_MAX;
}

static void propose_order(struct node_retention *self, struct replica *replica,
                          const struct command_retain *order) {
    struct buf payload;
    struct codec_writer w;
    buf_init(&payload, PAYLOAD_SIZE_MAX);
    codec_writer_init(&w, &payload);
    command_retain_encode(&w, order);
    ASSERT(w.status == STATUS_OK);
    struct node_frontier *frontier = mem_alloc(sizeof(*frontier));
    *frontier = (struct node_frontier){{.payload = buf_slice(&payload),
                                        .shard_epoch = replica_descriptor(replica)->epoch,
                                        .in_reserve = true,
                                        .done = on_done},
                                       self,
                                       .shard = replica_shard(replica)};
    if (replica_propose(replica, &frontier->proposal) == STATUS_OK) {
        LL_PREPEND(self->proposed, frontier);
    } else {
        mem_free(frontier);
    }
    buf_deinit(&payload);
}

static void propose(struct node_retention *self, struct replica *replica,
                    enum command_retain_action action, struct hlc_ts want) {
    propose_order(self, replica, &(struct command_retain){action, .at = want});
}

// What a home committed on lagging time is younger than its timestamps say.
static uint64_t recent_jump_us(const struct node_retention *self, uint64_t retention_us) {
    return MUTANT(JUMP_AGES_HISTORY) ? 0
                                     : node_clock_recent_jump_us(self->config.clock, retention_us);
}

// The keyspaces with a recent unsafe recovery. Each pass lists them at most once.
struct recovered {
    bool is_listed;
    uint32_t *keyspaces;
    uint32_t count;
    uint32_t capacity;
};

static bool contains(const struct recovered *self, uint32_t keyspace) {
    for (uint32_t i = self->count; i > 0; i--) {
        if (self->keyspaces[i - 1] == keyspace) { return true; }
    }
    return false;
}

// The last consistent snapshot may become readable only through the recovery, and be older than the
// retention period by then. So all shards of the keyspace keep it for a while.
static bool is_held(struct node_retention *self, struct recovered *recovered, struct slice key) {
    if (self->config.recovery_hold_us == 0 || key.size < SHARD_KEYSPACE_PREFIX_SIZE) {
        return false;
    }
    const uint64_t wall_us = node_clock_wall_us(self->config.clock);
    for (uint32_t i = 0; !recovered->is_listed && i < catalog_shard_count(self->config.catalog);
         i++) {
        const struct shard_descriptor *shard = catalog_shard_at(self->config.catalog, i);
        struct shard_recovery recovery;
        if (!shard_recovery_of(shard, &recovery) ||
            shard->start->size < SHARD_KEYSPACE_PREFIX_SIZE ||
            hlc_wall_us(recovery.since) + self->config.recovery_hold_us < wall_us) {
            continue;
        }
        const uint32_t keyspace = shard_keyspace_of(bytes_slice(shard->start));
        if (contains(recovered, keyspace)) { continue; }
        ARRAY_RESERVE(recovered->keyspaces, recovered->count, recovered->capacity, 16);
        recovered->keyspaces[recovered->count++] = keyspace;
    }
    recovered->is_listed = true;
    return contains(recovered, shard_keyspace_of(key));
}

// A partitioned read replica or a survivor of an idle shard must have a snapshot in common with
// busy shards. Only an applied command gives it one that also survives a restart.
static bool needs_renewal(struct node_retention *self, const struct replica *replica,
                          uint64_t wall_us, uint64_t retention_us) {
    const struct shard_descriptor *shard = replica_descriptor(replica);
    const uint64_t period_us = retention_us / RENEWALS_PER_RETENTION;
    const struct hlc_ts latest = apply_latest(self->lane->apply, shard->id);
    uint64_t due_us = hlc_wall_us(latest) + period_us;
    if (retention_us == 0 || wall_us <= due_us) { return false; }
    // Renewals free no space, and would use up the ballast.
    if (replica_space_refusal(replica) != NULL) { return false; }
    if (node_readers_has_read_replicas(self->lane->readers, bytes_slice(shard->start))) {
        return true;
    }
    // A shard without any command counts from the creation of its keyspace.
    const struct catalog_keyspace *keyspace =
        catalog_keyspace_by_key(self->config.catalog, bytes_slice(shard->start));
    if (latest.v == 0 && keyspace != NULL) { due_us += hlc_wall_us(keyspace->named_at); }
    const uint64_t spread_us = hash64_u64(shard->id.v) % (period_us / 4 + 1);
    const bool has_neighbor = shard->start->size > SHARD_KEYSPACE_PREFIX_SIZE ||
                              shard->end->size > SHARD_KEYSPACE_PREFIX_SIZE;
    const uint64_t least_us = self->config.renewal_retention_us_min;
    return least_us != 0 && retention_us >= least_us && wall_us > due_us + spread_us &&
           has_neighbor && shard->replica_count > 1 &&
           !catalog_shard_is_deleted(self->config.catalog, shard);
}

static void check_replica(struct node_retention *self, struct replica *replica, uint64_t wall_us,
                          struct recovered *recovered) {
    const struct shard_descriptor *shard = replica_descriptor(replica);
    struct hlc_ts want;
    if (!replica_is_ready(replica) || shard_descriptor_is_empty(shard)) { return; }
    const uint64_t retention_us = node_retention_us(self, bytes_slice(shard->start));
    if (shard_key_is_in_home(bytes_slice(shard->start))) {
        wall_us -= min_u64(wall_us, recent_jump_us(self, retention_us));
    } else if (!node_clock_status(self->config.clock).confirmed) {
        return;
    }
    if (self->lane->gateway != NULL && apply_watermark_due(self->lane->apply, shard->id, wall_us)) {
        gateway_raise_watermark(self->lane->gateway, shard->id);
    }
    const struct command_hold *first = node_followers_first_hold(self->followers, shard);
    if (first != NULL && apply_hold_is_due(self->lane->apply, shard->id, first, retention_us) &&
        may_propose(self, shard->id)) {
        propose_order(self, replica, &(struct command_retain){COMMAND_RETAIN_MOVE, .hold = *first});
    }
    // A shard at its limit keeps everything, but its outcomes still expire.
    const struct hlc_ts limit = gc_limit(self, bytes_slice(shard->start));
    const bool may_advance = hlc_before(apply_gc(self->lane->apply, shard->id), limit);
    if (apply_frontier_due(self->lane->apply, shard->id, wall_us, may_advance ? retention_us : 0,
                           &want) &&
        may_propose(self, shard->id) && !is_held(self, recovered, bytes_slice(shard->start))) {
        // Neither writes nor expiries pull the GC threshold into the retention period.
        ASSERT_IF(retention_us == 0 || retention_us > wall_us, want.v == 0);
        ASSERT_IF(want.v != 0, !hlc_before(hlc_from_wall(wall_us - retention_us), want));
        propose(self, replica, COMMAND_RETAIN_FRONTIER, hlc_smaller(want, limit));
    } else if ((needs_renewal(self, replica, wall_us, retention_us) ||
                apply_follower_has_expired(self->lane->apply, shard->id, hlc_from_wall(wall_us))) &&
               may_propose(self, shard->id)) {
        propose(self, replica, COMMAND_RETAIN_FRONTIER, HLC_ZERO);
    }
}

uint64_t node_retention_advance(struct node_retention *self, struct replica *replica,
                                struct hlc_ts want) {
    const struct slice start = bytes_slice(replica_descriptor(replica)->start);
    const uint64_t retention_us = node_retention_us(self, start);
    if (retention_us == 0) { return UINT64_MAX; }
    const uint64_t jump_us = shard_key_is_in_home(start) ? recent_jump_us(self, retention_us) : 0;
    const uint64_t due_us = hlc_wall_us(want) + 1 + retention_us + jump_us;
    const uint64_t wall_us = node_clock_wall_us(self->config.clock);
    if (wall_us < due_us) { return due_us - wall_us; }
    if (!replica_is_ready(replica) || !may_propose(self, replica_shard(replica))) { return 0; }
    node_skew_turn(self->config.clock, true);
    if (node_clock_status(self->config.clock).confirmed &&
        node_skew_may_coordinate(self->config.clock, NULL) &&
        node_gossip_is_current(self->config.gossip)) {
        propose(self, replica, COMMAND_RETAIN_FRONTIER, want);
    }
    return 0;
}

void node_retention_widen_receipts(struct node_retention *self, struct replica *replica,
                                   struct hlc_ts purged) {
    if (replica_is_ready(replica) && may_propose(self, replica_shard(replica))) {
        propose(self, replica, COMMAND_RETAIN_WIDEN, purged);
    }
}

// The catalog that a start finds may show a retention that has been made longer since.
static void on_time(void *ctx) {
    struct node_retention *self = ctx;
    const uint64_t now_ns = env_now(self->lane->env);
    node_task_schedule(self->config.task, now_ns + CHECK_NS);
    node_skew_turn(self->config.clock,
                   true);  // after a pause, the last check of the clock is stale
    const uint64_t wall_us = node_clock_wall_us(self->config.clock);
    if (!node_skew_may_coordinate(self->config.clock, NULL) ||
        !node_gossip_is_current(self->config.gossip)) {
        return;
    }
    const uint32_t count = replica_table_count(self->lane->table);
    struct recovered recovered = {0};
    for (uint32_t i = 0; i < count && i < CHECKS_MAX; i++) {
        self->position = (self->position + 1) % count;
        check_replica(self, replica_table_at(self->lane->table, self->position), wall_us,
                      &recovered);
    }
    mem_free(recovered.keyspaces);
    node_followers_expire(self->followers);
}

struct node_retention *node_retention_create(struct node_lane *lane,
                                             const struct node_retention_config *config) {
    struct node_retention *self = mem_alloc(sizeof(*self));
    self->lane = lane;
    self->config = *config;
    self->followers = node_followers_create(lane);
    node_task_bind(config->task, on_time, self);
    return self;
}

void node_retention_destroy(struct node_retention *self) {
    node_followers_destroy(self->followers);
    mem_free(self->histories);
    mem_free(self);
}
