// SPDX-License-Identifier: Apache-2.0
#include "controlplane/node/node_heartbeat.h"

#include "controlplane/node/clock/node_skew.h"
#include "controlplane/node/health/node_health.h"
#include "controlplane/node/recovery/node_recovery.h"
#include "controlplane/node/shards/node_load.h"
#include "controlplane/node/shards/node_members.h"
#include "controlplane/operations/operations_load.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/replica/replica_resign.h"
#include "dataplane/replica/replica_room.h"

#include <stdio.h>
#include <string.h>

#define MS          UINT64_C(1000000)
#define SECOND      (1000 * MS)
#define INTERVAL_NS (900 * MS)  // so that each update, a second after the last, finds one due
// The gossip wakes the loop every 100 ms, so a longer gap is a turn of over 200 ms.
#define SLOW_GAP_NS (300 * MS)
enum { SLOW_SECONDS = 10, MIB_SHIFT = 20, PERCENT_MAX = 100 };

struct node_heartbeats {
    struct node_lane *lane;
    struct node_heartbeats_config config;
    struct operations_replicas replicas;
    bool is_running;
    uint64_t due_ns;
    struct operations_health reported;
    uint32_t free_percent;
    bool is_encrypted;
    uint32_t size_cursor;  // position in the catalog of the next shard whose size is reported
    uint64_t woken_ns;
    struct node_stall {
        uint64_t second;
        uint64_t ns;
    } stalls[SLOW_SECONDS];
};

static struct node_id leader_of(void *ctx, struct shard_id shard, uint64_t *out_term) {
    const struct node_heartbeats *self = ctx;
    const struct replica *replica = replica_table_find(self->lane->table, shard);
    return replica != NULL ? replica_leader(replica, out_term) : (struct node_id){0};
}

static uint64_t round_trip_ns(void *ctx, struct node_id node) {
    const struct node_heartbeats *self = ctx;
    return support_steady_distance_ns(self->config.support, node);
}

static bool hand_over(void *ctx, struct shard_id shard, struct node_id to) {
    const struct node_heartbeats *self = ctx;
    struct replica *replica = replica_table_find(self->lane->table, shard);
    return replica != NULL && replica_transfer(replica, to) == STATUS_OK;
}

static bool is_link_broken(void *ctx, struct node_id a, struct node_id b) {
    const struct node_heartbeats *self = ctx;
    return node_detours_is_broken(self->config.detours, a, b);
}

struct node_heartbeats *node_heartbeats_create(struct node_lane *lane,
                                               const struct node_heartbeats_config *config) {
    struct node_heartbeats *self = mem_alloc(sizeof(*self));
    self->lane = lane;
    self->config = *config;
    self->replicas =
        (struct operations_replicas){self, leader_of, hand_over, is_link_broken, round_trip_ns};
    self->free_percent = PERCENT_MAX;
    return self;
}

void node_heartbeats_destroy(struct node_heartbeats *self) {
    mem_free(self);
}

void node_heartbeats_start(struct node_heartbeats *self) {
    self->is_running = true;
}

bool node_heartbeats_are_running(const struct node_heartbeats *self) {
    return self->is_running;
}

const struct operations_replicas *node_heartbeats_replicas(const struct node_heartbeats *self) {
    return &self->replicas;
}

// --- Health

void node_heartbeats_set_free_percent(struct node_heartbeats *self, uint32_t percent) {
    if (percent == 0) { percent = 1; }  // to peers, 0 means below the reserve
    self->free_percent = percent < PERCENT_MAX ? percent : PERCENT_MAX;
}

void node_heartbeats_set_encrypted(struct node_heartbeats *self) {
    self->is_encrypted = true;
}

// One stall counts a second at most: a process that was stopped once is not unhealthy.
void node_heartbeats_note_wake(struct node_heartbeats *self, uint64_t now_ns) {
    if (!self->is_running) { return; }
    const uint64_t gap = self->woken_ns != 0 ? now_ns - self->woken_ns : 0;
    self->woken_ns = now_ns;
    if (gap <= SLOW_GAP_NS) { return; }
    struct node_stall *stall = &self->stalls[now_ns / SECOND % SLOW_SECONDS];
    if (stall->second != now_ns / SECOND) { *stall = (struct node_stall){now_ns / SECOND, 0}; }
    stall->ns += gap < SECOND ? gap : SECOND;
}

// A heartbeat names one fault. A slow disk comes first, because safety margins depend on it and
// peers measure the clock themselves. A stalled store, which withholds liveness leases, counts as
// one.
static enum operations_fault fault_of(const struct node_heartbeats *self, uint64_t now_ns) {
    if (node_disk_state(self->config.disk) != NODE_DISK_OK || self->config.support->withhold) {
        return OPERATIONS_FAULT_DISK;
    }
    if (node_skew_state(self->config.clock) == HLC_SKEW_QUARANTINED || self->config.hlc->in_doubt) {
        return OPERATIONS_FAULT_CLOCK;
    }
    if (node_corruption_is_present(self->config.core)) { return OPERATIONS_FAULT_CORRUPT; }
    uint64_t stalled = 0;
    for (uint32_t i = 0; i < SLOW_SECONDS; i++) {
        stalled += self->stalls[i].second + SLOW_SECONDS > now_ns / SECOND ? self->stalls[i].ns : 0;
    }
    return stalled >= SLOW_SECONDS * SECOND / 2 ? OPERATIONS_FAULT_LOOP : OPERATIONS_HEALTHY;
}

// A full disk shows as no free space, so it leaves a wrong clock visible.
static struct operations_health own_health(const struct node_heartbeats *self, uint64_t now_ns) {
    const bool full = replica_table_room(self->lane->table) != REPLICA_ROOM_ENOUGH;
    struct operations_health health = {.boot = self->config.boot,
                                       .free_percent = full ? 0 : self->free_percent,
                                       .fault = fault_of(self, now_ns),
                                       .replicas = replica_table_count(self->lane->table),
                                       .is_encrypted = self->is_encrypted};
    health.replicas += node_last_copy_remnant_count(self->config.core);
    if (full && health.fault != OPERATIONS_FAULT_CLOCK) {
        const bool is_low = replica_table_is_ballast_low(self->lane->table);
        health.fault = is_low ? OPERATIONS_FAULT_BALLAST : OPERATIONS_FAULT_DISK;
    }
    return health;
}

struct operations_health node_heartbeats_health_of(const struct node_heartbeats *self,
                                                   struct node_id node) {
    if (node_id_equal(node, self->lane->self)) {
        return own_health(self, env_now(self->lane->env));
    }
    const struct operations_health *reported = operations_health_of(self->config.operations, node);
    return reported != NULL && node_health_hears(self->config.core, node)
               ? *reported
               : (struct operations_health){0};
}

const char *node_heartbeats_clock_fault(const struct node_heartbeats *self, struct node_id node) {
    if (node_id_equal(node, self->lane->self)) {
        if (node_skew_state(self->config.clock) == HLC_SKEW_QUARANTINED) { return "quarantined"; }
        return self->config.hlc->in_doubt ? "unconfirmed" : NULL;
    }
    const enum operations_fault fault = node_heartbeats_health_of(self, node).fault;
    const bool hidden = (fault == OPERATIONS_FAULT_DISK || fault == OPERATIONS_FAULT_BALLAST) &&
                        node_skew_state(self->config.clock) == HLC_SKEW_SYNCED &&
                        node_skew_wall_of(self->config.clock, node) == ROUTER_WALL_OFF;
    if (fault != OPERATIONS_FAULT_CLOCK && !hidden) { return NULL; }
    return node_skew_measurements(self->config.clock)->verdict.majority ? "quarantined"
                                                                        : "unconfirmed";
}

enum replica_fitness node_heartbeats_fitness(const struct node_heartbeats *self,
                                             struct node_id node) {
    if (!self->is_running) { return REPLICA_FIT; }
    const struct operations_health health = node_heartbeats_health_of(self, node);
    if (operations_is_impaired(&health)) { return REPLICA_IMPAIRED; }
    return health.fault == OPERATIONS_HEALTHY ? REPLICA_FIT : REPLICA_UNFIT_TO_LEAD;
}

bool node_heartbeats_show_sound_clock(const struct node_heartbeats *self) {
    if (!self->is_running) { return true; }
    uint32_t count = 0;
    const struct node_heard *heard = node_gossip_heard(self->config.gossip, &count);
    for (uint32_t i = 0; i < count; i++) {
        const struct operations_health health = node_heartbeats_health_of(self, heard[i].node);
        if (health.boot != 0 && health.fault != OPERATIONS_FAULT_CLOCK) { return true; }
    }
    return false;
}

// --- Sending

static void count_leader(void *ctx, struct replica *replica) {
    struct operations_health *health = ctx;
    if (!replica_is_leader(replica)) { return; }
    health->leads += !shard_id_equal(replica_shard(replica), SHARD_CATALOG);
    health->movable += replica_has_other_voter(replica);
}

// A node that can send but not receive is as useless as a silent one.
static uint64_t unreachable_ns(const struct node_heartbeats *self, struct node_id node) {
    const struct node_link_status link = node_detours_status(self->config.detours, node);
    const uint64_t broken_ns = link.via.v != 0 ? 0 : link.broken_ns;
    return max_u64(node_health_silence_ns(self->config.core, node), broken_ns);
}

static void describe(const struct node_heartbeats *self, uint64_t now_ns,
                     struct operations_heartbeat *out) {
    *out = (struct operations_heartbeat){.health = own_health(self, now_ns)};
    replica_table_each(self->lane->table, count_leader, &out->health);
    uint32_t count = 0;
    const struct node_heard *heard = node_gossip_heard(self->config.gossip, &count);
    for (uint32_t i = 0; i < count; i++) {
        const uint64_t ago_ms = unreachable_ns(self, heard[i].node) / MS;
        out->heard[out->heard_count++] = (struct operations_heard){
            heard[i].node, ago_ms < UINT32_MAX ? (uint32_t)ago_ms : UINT32_MAX};
    }
    const struct node_watch *watches = node_members_watches(self->lane->members, &count);
    for (uint32_t i = 0; i < count && out->step_count < OPERATIONS_STEPS_MAX; i++) {
        const struct node_watch *watch = &watches[i];
        if (watch->progress.text[0] == '\0') { continue; }
        struct operations_step *step = &out->steps[out->step_count++];
        step->shard = watch->shard;
        (void)snprintf(step->text, sizeof(step->text), "%s", watch->progress.text);
    }
    operations_add_refusals(self->config.operations, out);
}

static void add_size(const struct node_heartbeats *self, struct shard_id shard,
                     struct operations_heartbeat *out) {
    const struct replica *replica = replica_table_find(self->lane->table, shard);
    if (replica == NULL || !replica_is_leader(replica)) { return; }
    uint64_t size = 0;
    uint64_t mib = 0;
    if (!shard_id_equal(shard, SHARD_CATALOG)) {
        if (!apply_recent_size(self->lane->apply, shard, &size)) { return; }
        mib = (size + apply_receipts_size(self->lane->apply, shard)) >> MIB_SHIFT;
    }
    out->sizes[out->size_count++] =
        (struct operations_size){shard, mib < INT32_MAX ? (uint32_t)mib : INT32_MAX, .size = size,
                                 .epoch = replica_descriptor(replica)->epoch};
}

static void add_obstacles(const struct node_heartbeats *self, struct operations_heartbeat *out) {
    struct node_hot_shard hot[NODE_HOT_SHARDS_MAX];
    const uint32_t count = node_load_hot_shards(self->lane->load, hot);
    for (uint32_t i = 0; i < out->size_count; i++) {
        for (uint32_t k = 0; k < count; k++) {
            if (!shard_id_equal(hot[k].shard->id, out->sizes[i].shard)) { continue; }
            out->sizes[i].obstacle = hot[k].obstacle;
            out->sizes[i].awaits_split = hot[k].awaits_split;
        }
    }
}

// Reports the busiest shards every time, and the others in turn.
static void add_sizes(struct node_heartbeats *self, struct operations_heartbeat *out) {
    struct shard_id prominent[OPERATIONS_PROMINENT_MAX];
    const uint32_t prominent_count = operations_prominent(self->config.operations, prominent);
    for (uint32_t i = 0; i < prominent_count; i++) {
        add_size(self, prominent[i], out);
    }
    const uint32_t count = catalog_shard_count(self->config.catalog);
    for (uint32_t i = 0; i < count && out->size_count < OPERATIONS_SIZES_MAX; i++) {
        self->size_cursor = (self->size_cursor + 1) % count;
        const struct shard_id shard = catalog_shard_at(self->config.catalog, self->size_cursor)->id;
        if (!operations_is_prominent(self->config.operations, shard)) {
            add_size(self, shard, out);
        }
    }
    if (self->lane->heat == NULL) { return; }
    for (uint32_t i = 0; i < out->size_count; i++) {
        if (!operations_needs_partner(self->config.operations, out->sizes[i].shard)) { continue; }
        out->sizes[i].partner =
            heat_partner(self->lane->heat, env_now(self->lane->env), out->sizes[i].shard);
    }
    add_obstacles(self, out);
    operations_report_load(self->config.operations, out);
}

static void send_heartbeat(struct node_heartbeats *self,
                           const struct operations_heartbeat *heartbeat) {
    struct codec_writer w = codec_rewrite(self->config.scratch);
    operations_heartbeat_encode(&w, heartbeat);
    ASSERT(w.status == STATUS_OK);
    for (uint32_t i = 0; i < catalog_node_count(self->config.catalog); i++) {
        const struct node_id node = catalog_node_at(self->config.catalog, i)->id;
        if (node_id_equal(node, self->lane->self) || !node_health_hears(self->config.core, node)) {
            continue;
        }
        env_send(self->lane->env, node, PEER_BEAT, buf_slice(self->config.scratch));
    }
}

// Sends a heartbeat each second, and at once when the health changes.
void node_heartbeats_update(struct node_heartbeats *self, uint64_t now_ns) {
    struct operations_heartbeat heartbeat;
    describe(self, now_ns, &heartbeat);
    const bool due = now_ns >= self->due_ns;
    if (due) {
        self->due_ns = now_ns + INTERVAL_NS;
        add_sizes(self, &heartbeat);
    }
    if (due || memcmp(&heartbeat.health, &self->reported, sizeof(heartbeat.health)) != 0) {
        send_heartbeat(self, &heartbeat);
    }
    self->reported = heartbeat.health;
    operations_hear(self->config.operations, self->lane->self, &heartbeat, now_ns);
    operations_look(self->config.operations, &self->replicas, now_ns);
}

bool node_heartbeats_can_hand_over(const struct node_heartbeats *self) {
    return self->reported.movable > 0;
}

// --- Receiving

bool node_heartbeats_are_complete(const struct node_heartbeats *self) {
    for (uint32_t i = 0; i < catalog_node_count(self->config.catalog) && self->is_running; i++) {
        const struct node_id node = catalog_node_at(self->config.catalog, i)->id;
        if (node_health_hears(self->config.core, node) &&
            operations_boot(self->config.operations, node) == 0) {
            return false;
        }
    }
    return true;
}

// No request refreshes the leader hint of an idle shard. Heartbeats have no terms, so a hint keeps
// its term, and a local replica that knows a leader takes precedence.
static void refresh_leader_hints(struct node_heartbeats *self, struct node_id from,
                                 const struct operations_heartbeat *heartbeat) {
    struct shard_map *map = catalog_shard_map(self->config.catalog);
    for (uint32_t i = 0; i < heartbeat->size_count; i++) {
        const struct shard_descriptor *shard = shard_map_by_id(map, heartbeat->sizes[i].shard);
        if (shard == NULL || !shard_descriptor_has_node(shard, from)) { continue; }
        uint64_t term = 0;
        const struct node_id known = leader_of(self, shard->id, &term);
        if (known.v == 0 || node_id_equal(known, from)) {
            shard_map_note_leader(map, shard->id, from, shard->term);
        }
    }
}

enum status node_heartbeats_on_message(struct node_heartbeats *self, struct node_id from,
                                       struct slice body) {
    struct operations_heartbeat heartbeat;
    const enum status st = operations_heartbeat_decode(body, &heartbeat);
    if (st == STATUS_OK) {
        operations_hear(self->config.operations, from, &heartbeat, env_now(self->lane->env));
        if (heartbeat.has_load) { refresh_leader_hints(self, from, &heartbeat); }
    }
    return st;
}
