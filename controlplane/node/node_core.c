// SPDX-License-Identifier: Apache-2.0
// node_core.c - composes the sans-IO parts of a node and routes events to them.
//
// The order of a turn matters: first whatever the catalogue brought (new replicas open), then the
// groups and the gateway until nothing is
// left to do at this instant, then one group commit for all shards.

#include "controlplane/node/node_core.h"

#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/catalog/node_epoch.h"
#include "controlplane/node/catalog/node_register.h"
#include "controlplane/node/catalog/node_stored_catalog.h"
#include "controlplane/node/cleanup/node_cleanup.h"
#include "controlplane/node/health/node_health.h"
#include "controlplane/node/homes/node_homes.h"
#include "controlplane/node/node_controller.h"
#include "controlplane/node/node_core_internal.h"
#include "controlplane/node/node_limits.h"
#include "controlplane/node/node_streams.h"
#include "controlplane/node/recovery/node_recovery.h"
#include "controlplane/node/shards/node_merge.h"
#include "controlplane/node/shards/node_readers.h"
#include "controlplane/node/shards/node_replicas.h"
#include "controlplane/node/shards/node_seal.h"
#include "controlplane/node/shards/node_stamps.h"
#include "dataplane/base/minmax.h"
#include "dataplane/replica/replica_recover.h"
#include "dataplane/replica/replica_room.h"
#include "txn/collection/collection.h"

enum {
    NODE_COLLECT_MAX = 200,  // kept outcomes looked at in one round of gossip
    CATALOG_NEWS_NS = 10000000,
};

void node_core_config_defaults(struct node_core_config *config) {
    *config = (struct node_core_config){
        .boot = 1,
        .turn_steps = 8192,
        .founded_version = CLUSTER_VERSION_MIN,
        .cluster_version = CLUSTER_VERSION_MIN,
        .spoken_version = CLUSTER_VERSION_MAX,
        .support_duration_ns = 700000000,
        .support_interval_ns = 100000000,
        .election_ns_min = 150000000,
        .resend_ns = 100000000,
        .clock_lead_us_max = 1000000,
        .clock_doubt_us = 600000000,
        .ceiling_window_us = 400000,
        .frontier_interval_ns = 20000000,
        .gossip_interval_ns = 100000000,
        .calls_max = 16384,
        .served_max = 16384,
        .txns_max = 8192,
        .recoveries_max = 4096,
        .queue_max = 2048,
        .trace_events = 1 << 12,
        .tells_waits = true,
        .operates = true,
        .samples_heat = true,
        .shard_pending_max = 4096,
        .shard_pending_size_max = 64 << 20,
        .digest_interval_ns = 10000000000,
        .digest_bytes_per_s = REPLICA_DIGEST_BYTES_PER_S,
        .dispatch = DISPATCH_LIMITS,
        .changes = CHANGES_LIMITS,
        .recovery_hold_us = UINT64_C(3600) * 1000 * 1000,
        .renewal_retention_us_min = UINT64_C(60) * 1000 * 1000,
    };
    node_memory_configure(config, 0);
}

void node_core__upkeep(void *ctx) {
    struct node_core *self = ctx;
    node_task_schedule(&self->tasks[NODE_TASK_UPKEEP],
                       env_now(self->config.env) + self->config.gossip_interval_ns);
    node_skew_turn(self->clock, true);
    if (node_core_is_migrating(self)) {
        raftlog_tick(self->config.log);
        node_detours_check(self->detours);
        return;
    }
    node_corruption_poll(self);
    (void)apply_collect(self->lane.apply, NODE_COLLECT_MAX);
    raftlog_tick(self->config.log);
    node_core__flatten(self);
    node_splits_begin_checks(self->lane.splits);
    node_readers_check(self->lane.readers);
    node_detours_check(self->detours);
    node_core__orphans_check(self);
    node_last_copy_drop_remnants(self);
    node_last_copy_release_keys(self);
    node_tombstones_drop_batch(self);
    node_core__infer_commits(self);
    if (node_epoch_is_due(self->epoch) && !node_core_is_rebuilding(self)) {
        node_epoch_propose(self->epoch, node_clock_epoch_time_us(self->clock));
    }
}

void node_core__open_shards(struct node_core *self) {
    apply_recover(self->lane.apply);
    self->host.opened_ns = env_now(self->config.env);
    node_gossip_restart_wait(self->gossip);  // clients wait for the catalog's epoch
    if (self->config.operates) { node_heartbeats_start(self->heartbeats); }
    for (enum node_task_id task = 0; task < NODE_TASK_COUNT; task++) {
        node_task_enable(&self->tasks[task], &self->task_timers);
    }
    node_replicas_place_again(self->lane.replicas);
}

void node_core_versions_kept(struct node_core *self, struct node_versions kept) {
    const bool was_migrating = node_core_is_migrating(self);
    node_version_kept(self->version, kept);
    if (was_migrating && !node_core_is_migrating(self)) { node_core__open_shards(self); }
}

static void take_catalog(struct node_core *self) {
    if (!node_catalog_is_dirty(self->group)) { return; }
    node_catalog_mark_clean(self->group);
    node_version_learn(self->version);
    node_gossip_forget_removed(self->gossip);
    node_skew_forget_removed(self->clock);
    const bool is_migrating = node_core_is_migrating(self);
    if (!is_migrating) {
        node_erase_check(self);
        node_replicas_place(self->lane.replicas);
        node_merges_advance(self->lane.merges);
    }
    node_catalog_add_peers(self->group);
    node_skew_update_peers(self->clock);
    node_controller_run_soon(self->controller);
    // Others wait to hear that this node has the news; a burst of changes is told once.
    const uint64_t soon = env_now(self->config.env) + CATALOG_NEWS_NS;
    node_task_schedule(&self->tasks[NODE_TASK_UPKEEP], soon);
    node_task_schedule(&self->tasks[NODE_TASK_GOSSIP], soon);
    if (!is_migrating) { node_register_check(self->registration); }
    node_stamps_refresh(self->lane.stamps);
    node_limits_set_rates(self->catalog, self->lane.gateway);
    if (self->config.catalog_changed != NULL) { self->config.catalog_changed(self->config.ctx); }
}

static bool ignores(const struct node_core *self, struct node_id peer) {
    return node_core__rebuild_ignores(self, peer) || catalog_node_is_gone(self->catalog, peer);
}

// Raft messages and requests may be for the catalog. Those for a closed shard find no replica.
static bool is_only_for_shards(enum peer_message_type type) {
    return type == PEER_TAKE || type == PEER_EFFECTS || type == PEER_WATCH ||
           type == PEER_CHANGES || type == PEER_HOMES || type == PEER_HOME_STATUS ||
           type == PEER_ORPHAN || type == PEER_BEAT;
}

static enum status deliver(struct node_core *self, struct node_id from, enum peer_message_type type,
                           struct bytes *owner, struct slice body) {
    if (node_core_is_migrating(self) && is_only_for_shards(type)) { return STATUS_OK; }
    switch (type) {
    case PEER_SUPPORT_REQUEST:
    case PEER_SUPPORT_REPLY:
    case PEER_LEADS:
    case PEER_RAFT:
    case PEER_FRONTIER:
    case PEER_SNAPSHOT:
    case PEER_SNAPSHOT_REPLY:
    case PEER_DIGEST:
    case PEER_DEBT:
        return replica_table_on_message(self->lane.table, from, type, owner, body);
    case PEER_REQUEST:
        return participant_on_request(self->lane.participant, from, body);
    case PEER_RESPONSE:
        return router_on_response(self->lane.router, from, body);
    case PEER_CATALOG:
        return node_gossip_on_message(self->gossip, from, body);
    case PEER_STATUS:
        return node_status_on_message(self->lane.status, from, body);
    case PEER_VERSION:
        return node_version_on_message(self->version, from, body);
    case PEER_BEAT:
        return node_heartbeats_on_message(self->heartbeats, from, body);
    case PEER_RECOVER:
        return node_core__on_recover(self, from, body);
    case PEER_HOME_STATUS:
        return node_core__on_home_status(self, from, body);
    case PEER_TAKE:
        return dispatch_on_take(node_streams_dispatch(self->streams), from, body);
    case PEER_EFFECTS:
        return subscriptions_on_page(node_streams_subscriptions(self->streams), from, body);
    case PEER_WATCH:
        return changes_on_watch(self->lane.changes, from, body);
    case PEER_HOMES:
        return homes_on_message(node_core_homes(self), from, body);
    case PEER_CHANGES:
        return watches_on_page(node_streams_watches(self->streams), from, body);
    case PEER_LINKS:
        return node_detours_on_links(self->detours, from, body);
    case PEER_ORPHAN:
        return node_core__on_orphan(self, body);
    case PEER_DETOUR:
    case PEER_DETOUR_URGENT:
    case PEER_JOIN:
    case PEER_ADDRESSES:
    case PEER_MESSAGE_TYPE_COUNT:
        break;
    }
    return STATUS_CORRUPT;
}

enum status node_core_on_message(struct node_core *self, struct node_id from,
                                 enum peer_message_type type, struct bytes *owner,
                                 struct slice body) {
    if (ignores(self, from)) { return STATUS_OK; }
    node_detours_note_heard(self->detours, from);
    if (type != PEER_DETOUR && type != PEER_DETOUR_URGENT) {
        return deliver(self, from, type, owner, body);
    }
    struct node_forwarded inner = {0};
    const enum status st = node_detours_on_envelope(self->detours, from, body, &inner);
    if (inner.origin.v == 0 || ignores(self, inner.origin)) { return st; }
    return deliver(self, inner.origin, inner.type, owner, inner.body);
}

void node_core_on_durable(struct node_core *self, const struct log_completion *items,
                          uint32_t count) {
    replica_table_on_durable(self->lane.table, items, count);
}

static uint64_t requests_deadline_ns(const struct node_core *self) {
    return min_u64(participant_deadline_ns(self->lane.participant),
                   router_deadline_ns(self->lane.router));
}

uint64_t node_core_deadline_ns(const struct node_core *self) {
    uint64_t at = min_u64(replica_table_deadline_ns(self->lane.table), requests_deadline_ns(self));
    at = min_u64(at, gateway_deadline_ns(self->lane.gateway));
    at = min_u64(at, collection_deadline_ns(self->lane.collections));
    at = min_u64(at, timers_deadline_ns(&self->lane.timers));
    at = min_u64(at, timers_deadline_ns(&self->task_timers));
    return min_u64(at, node_disk_deadline_ns(self->disk));
}

void node_core_on_time(struct node_core *self) {
    uint64_t now = env_now(self->config.env);
    replica_table_on_time(self->lane.table);
    participant_on_time(self->lane.participant);
    router_on_time(self->lane.router);
    gateway_on_time(self->lane.gateway);
    node_skew_turn(self->clock, false);
    node_heartbeats_note_wake(self->heartbeats, now);
    (void)timers_fire(&self->task_timers, now);
}

// What waits for entries to be applied, or for locks that went with them, has just been served
// them. Once a turn: what waits on is due again within the time of a turn.
static bool wake_requests(struct node_core *self) {
    if (requests_deadline_ns(self) > env_now(self->config.env)) { return false; }
    participant_on_time(self->lane.participant);
    router_on_time(self->lane.router);
    return true;
}

void node_core_turn(struct node_core *self) {
    apply_begin_turn(self->lane.apply, self->config.turn_steps);
    node_disk_turn(self->disk);
    node_skew_turn(self->clock, false);
    (void)collection_on_time(self->lane.collections);  // once, so that its calls can yield
    bool again = true;
    for (uint32_t pass = 0; again; pass++) {
        participant_turn(self->lane.participant);
        take_catalog(self);
        if (!node_core_is_migrating(self)) {
            node_seal_turn(self->lane.seal);
            node_cleanup_turn(self);
            node_core__homes_turn(self);
        }
        replica_table_turn(self->lane.table);
        node_skew_complete(self->clock);
        const bool woke = pass == 0 && wake_requests(self);
        const bool fired =
            self->lane.timers.count > 0 &&
            timers_fire(&self->lane.timers, pass == 0 ? env_now(self->config.env) : TIMER_AT_ONCE);
        // What the answers of this turn decide goes into this turn's group commit.
        again = gateway_turn(self->lane.gateway) || woke || fired ||
                node_catalog_is_dirty(self->group) ||
                participant_wants_turn(self->lane.participant);
    }
    raftlog_turn(self->config.log);
}

uint64_t node_core_support_wanted(struct node_core *self) {
    return support_record_wanted(&self->support, env_now(self->config.env));
}

bool node_core_flush_begin(struct node_core *self) {
    self->flush_covers_shards = !node_core_is_migrating(self);
    if (self->flush_covers_shards) { apply_flush_begin(self->lane.apply); }
    const bool saved = node_stored_catalog_write(self->stored_catalog);
    const bool grants = node_grants_flush_begin(self->grants);
    const bool wanted =
        (self->flush_covers_shards && node_tombstones_flush_begin(self)) || self->wants_flush;
    self->wants_flush = false;
    const bool begins = replica_table_flush_begin(self->lane.table) || saved || grants || wanted;
    if (!begins) { apply_flush_done(self->lane.apply, false); }
    return begins;
}

void node_core_flush_done(struct node_core *self, bool flushed) {
    // It installs the compaction filters, which drop the garbage of the shards.
    apply_flush_done(self->lane.apply, flushed && self->flush_covers_shards);
    node_grants_flush_done(self->grants, flushed);
    if (flushed) {
        replica_table_checkpoint(self->lane.table);
        replica_table_repair(self->lane.table);
    }
    replica_table_flush_done(self->lane.table, flushed);
    node_tombstones_flush_done(self, flushed);
    // The log indexes every entry in memory, and that index has a budget.
    enum { ENTRIES_KEPT = 65536 };
    struct engine *log = self->config.log_engine;
    if (flushed && log != NULL && engine_memtable_percent(log) >= 100) {
        replica_table_shrink_logs(self->lane.table, ENTRIES_KEPT);
    }
    node_replicas_flush_done(self->lane.replicas);
}

bool node_core_flush_wanted(const struct node_core *self) {
    return replica_table_flush_wanted(self->lane.table) || self->wants_flush ||
           node_grants_flush_wanted(self->grants);
}
