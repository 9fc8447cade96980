// SPDX-License-Identifier: Apache-2.0
// A round comes each second, and sooner when the catalog has changed or leaders have to go.
#include "controlplane/node/node_operations.h"

#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/node/health/node_health.h"
#include "controlplane/node/homes/node_homes.h"
#include "controlplane/node/node_core_internal.h"
#include "controlplane/node/node_detour.h"
#include "controlplane/node/node_limits.h"
#include "controlplane/node/recovery/node_recovery.h"
#include "controlplane/operations/operations.h"
#include "controlplane/operations/operations_load.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_resign.h"
#include "dataplane/replica/replica_room.h"

#include <stdio.h>
#include <string.h>

#define MS          UINT64_C(1000000)
#define SECOND      (1000 * MS)
#define SOON_NS     (100 * MS)
#define PROPOSAL_NS (3 * SECOND)
#define CEDE_NS     (10 * SECOND)  // beyond the configured pause
// The gossip wakes the loop every 100 ms, so a longer gap is a turn of over 200 ms.
#define SLOW_GAP_NS (300 * MS)
enum { SLOW_SECONDS = 10, PAYLOAD_SIZE_MAX = 1 << 16, MIB_SHIFT = 20, PERCENT_MAX = 100 };

struct node_operations {
    struct router_call call;  // first
    struct node_core *core;
    struct operations *operations;
    struct operations_replicas replicas;
    struct operations_orders orders;
    struct buf payload;
    bool proposing;
    uint64_t round_ns;  // of the latest
    uint64_t heartbeat_due_ns;
    struct operations_health told;
    uint32_t free_percent;
    uint32_t size_cursor;  // position in the catalog of the next shard whose size is reported
    uint64_t woken_ns;
    struct node_stall {
        uint64_t second;
        uint64_t ns;
    } stalls[SLOW_SECONDS];
};

static bool is_running(const struct node_core *core) {
    return core->config.operates && !node_core_is_migrating(core);
}

static struct node_id leader_of(void *ctx, struct shard_id shard, uint64_t *out_term) {
    const struct node_core *core = ctx;
    const struct replica *replica = replica_table_find(core->table, shard);
    return replica != NULL ? replica_leader(replica, out_term) : (struct node_id){0};
}

static uint64_t round_trip_ns(void *ctx, struct node_id node) {
    const struct node_core *self = ctx;
    return support_steady_distance_ns(&self->support, node);
}

static bool hand_over(void *ctx, struct shard_id shard, struct node_id to) {
    const struct node_core *core = ctx;
    struct replica *replica = replica_table_find(core->table, shard);
    return replica != NULL && replica_transfer(replica, to) == STATUS_OK;
}

void node_core__operations_init(struct node_core *self) {
    struct node_operations *made = mem_alloc(sizeof(*made));
    made->core = self;
    made->operations = operations_create(self->config.self.id, self->catalog, self->started_ns);
    made->replicas = (struct operations_replicas){self, leader_of, hand_over,
                                                  node_core__is_link_broken, round_trip_ns};
    made->free_percent = PERCENT_MAX;
    buf_init(&made->payload, PAYLOAD_SIZE_MAX);
    self->operations = made;
    node_core__load_create(self, made->operations);
}

void node_core__operations_deinit(struct node_core *self) {
    if (self->operations == NULL) { return; }
    node_core__load_destroy(self);
    node_core__quotas_deinit(self);
    mem_free(self->retain.histories);
    operations_destroy(self->operations->operations);
    buf_deinit(&self->operations->payload);
    mem_free(self->operations);
}

void node_core_set_free_percent(struct node_core *self, uint32_t percent) {
    if (percent == 0) { percent = 1; }  // to peers, 0 means below the reserve
    self->operations->free_percent = percent < PERCENT_MAX ? percent : PERCENT_MAX;
}

// --- The heartbeat -------------------------------------------------------------------------------

// One stall counts a second at most: a process that was stopped once is not unhealthy.
void node_core__note_wake(struct node_core *core, uint64_t now_ns) {
    struct node_operations *self = core->operations;
    if (!is_running(core)) { return; }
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
static enum operations_fault fault_of(const struct node_operations *self, uint64_t now_ns) {
    const struct node_core *core = self->core;
    if (core->disk != NODE_DISK_OK || core->support.withhold) { return OPERATIONS_FAULT_DISK; }
    if (core->skew_state == HLC_SKEW_QUARANTINED || core->hlc.in_doubt) {
        return OPERATIONS_FAULT_CLOCK;
    }
    if (node_corruption_is_present(core)) { return OPERATIONS_FAULT_CORRUPT; }
    uint64_t stalled = 0;
    for (uint32_t i = 0; i < SLOW_SECONDS; i++) {
        stalled += self->stalls[i].second + SLOW_SECONDS > now_ns / SECOND ? self->stalls[i].ns : 0;
    }
    return stalled >= SLOW_SECONDS * SECOND / 2 ? OPERATIONS_FAULT_LOOP : OPERATIONS_HEALTHY;
}

// A full disk shows as no free space, so it leaves a wrong clock visible.
static struct operations_health own_health(const struct node_operations *self, uint64_t now_ns) {
    const struct node_core *core = self->core;
    const bool full = replica_table_room(core->table) != REPLICA_ROOM_ENOUGH;
    struct operations_health health = {.boot = core->config.boot,
                                       .free_percent = full ? 0 : self->free_percent,
                                       .fault = fault_of(self, now_ns),
                                       .replicas = replica_table_count(core->table)};
    health.replicas += node_last_copy_remnant_count(core);
    if (full && health.fault != OPERATIONS_FAULT_CLOCK) {
        const bool is_low = replica_table_is_ballast_low(core->table);
        health.fault = is_low ? OPERATIONS_FAULT_BALLAST : OPERATIONS_FAULT_DISK;
    }
    return health;
}

bool node_core_exchanges_health(const struct node_core *self) {
    return is_running(self);
}

struct operations_health node_core_health_of(const struct node_core *self, struct node_id node) {
    if (node_id_equal(node, self->config.self.id)) {
        return own_health(self->operations, env_now(self->config.env));
    }
    const struct operations_health *told = operations_health_of(self->operations->operations, node);
    return told != NULL && node_health_hears(self, node) ? *told : (struct operations_health){0};
}

const char *node_core_clock_fault(struct node_core *self, struct node_id node) {
    if (node_id_equal(node, self->config.self.id)) {
        if (self->skew_state == HLC_SKEW_QUARANTINED) { return "quarantined"; }
        return self->hlc.in_doubt ? "unconfirmed" : NULL;
    }
    const enum operations_fault fault = node_core_health_of(self, node).fault;
    const bool hidden = (fault == OPERATIONS_FAULT_DISK || fault == OPERATIONS_FAULT_BALLAST) &&
                        self->skew_state == HLC_SKEW_SYNCED &&
                        node_core__wall_of(self, node) == ROUTER_WALL_OFF;
    if (fault != OPERATIONS_FAULT_CLOCK && !hidden) { return NULL; }
    return self->skew.verdict.majority ? "quarantined" : "unconfirmed";
}

enum replica_fitness node_core__fitness(void *ctx, struct node_id node) {
    const struct node_core *self = ctx;
    if (self->operations == NULL || !is_running(self)) { return REPLICA_FIT; }
    const struct operations_health health = node_core_health_of(self, node);
    if (operations_is_impaired(&health)) { return REPLICA_IMPAIRED; }
    return health.fault == OPERATIONS_HEALTHY ? REPLICA_FIT : REPLICA_UNFIT_TO_LEAD;
}

static void count_leader(void *ctx, struct replica *replica) {
    struct operations_health *health = ctx;
    if (!replica_is_leader(replica)) { return; }
    health->leads += !shard_id_equal(replica_shard(replica), SHARD_CATALOG);
    health->movable += replica_has_other_voter(replica);
}

// A node that can send but not receive is as useless as a silent one.
static uint64_t unreachable_ns(const struct node_core *core, struct node_id node) {
    const struct node_link_status link = node_core_link_status(core, node);
    const uint64_t broken_ns = link.via.v != 0 ? 0 : link.broken_ns;
    return max_u64(node_health_silence_ns(core, node), broken_ns);
}

static void describe(const struct node_operations *self, uint64_t now_ns,
                     struct operations_heartbeat *out) {
    struct node_core *core = self->core;
    *out = (struct operations_heartbeat){.health = own_health(self, now_ns)};
    replica_table_each(core->table, count_leader, &out->health);
    for (uint32_t i = 0; i < core->heard_count; i++) {
        const uint64_t ago_ms = unreachable_ns(core, core->heard[i].node) / MS;
        out->heard[out->heard_count++] = (struct operations_heard){
            core->heard[i].node, ago_ms < UINT32_MAX ? (uint32_t)ago_ms : UINT32_MAX};
    }
    for (uint32_t i = 0; i < core->watch_count && out->step_count < OPERATIONS_STEPS_MAX; i++) {
        const struct node_watch *watch = &core->watches[i];
        if (watch->progress.text[0] == '\0') { continue; }
        struct operations_step *step = &out->steps[out->step_count++];
        step->shard = watch->shard;
        (void)snprintf(step->text, sizeof(step->text), "%s", watch->progress.text);
    }
    operations_add_refusals(self->operations, out);
}

static void add_size(struct node_core *core, struct shard_id shard,
                     struct operations_heartbeat *out) {
    const struct replica *replica = replica_table_find(core->table, shard);
    if (replica == NULL || !replica_is_leader(replica)) { return; }
    uint64_t size = 0;
    uint64_t mib = 0;
    if (!shard_id_equal(shard, SHARD_CATALOG)) {
        if (!apply_recent_size(core->apply, shard, &size)) { return; }
        mib = (size + apply_receipts_size(core->apply, shard)) >> MIB_SHIFT;
    }
    out->sizes[out->size_count++] =
        (struct operations_size){shard, mib < INT32_MAX ? (uint32_t)mib : INT32_MAX, .size = size,
                                 .epoch = replica_descriptor(replica)->epoch};
}

// Reports the busiest shards every time, and the others in turn.
static void add_sizes(struct node_operations *self, struct operations_heartbeat *out) {
    struct node_core *core = self->core;
    struct shard_id prominent[OPERATIONS_PROMINENT_MAX];
    const uint32_t prominent_count = operations_prominent(self->operations, prominent);
    for (uint32_t i = 0; i < prominent_count; i++) {
        add_size(core, prominent[i], out);
    }
    const uint32_t count = catalog_shard_count(core->catalog);
    for (uint32_t i = 0; i < count && out->size_count < OPERATIONS_SIZES_MAX; i++) {
        self->size_cursor = (self->size_cursor + 1) % count;
        const struct shard_id shard = catalog_shard_at(core->catalog, self->size_cursor)->id;
        if (!operations_is_prominent(self->operations, shard)) { add_size(core, shard, out); }
    }
    if (!node_core__measures_load(core)) { return; }
    for (uint32_t i = 0; i < out->size_count; i++) {
        if (!operations_needs_partner(self->operations, out->sizes[i].shard)) { continue; }
        out->sizes[i].partner =
            heat_partner(core->heat, env_now(core->config.env), out->sizes[i].shard);
    }
    operations_report_load(self->operations, out);
}

static void send_heartbeat(struct node_core *core, const struct operations_heartbeat *beat) {
    struct codec_writer w = codec_rewrite(&core->scratch);
    operations_heartbeat_encode(&w, beat);
    ASSERT(w.status == STATUS_OK);
    for (uint32_t i = 0; i < catalog_node_count(core->catalog); i++) {
        const struct node_id node = catalog_node_at(core->catalog, i)->id;
        if (node_id_equal(node, core->config.self.id) || !node_health_hears(core, node)) {
            continue;
        }
        env_send(core->config.env, node, PEER_BEAT, buf_slice(&core->scratch));
    }
}

// Sends a heartbeat each second, and at once when the health changes.
static void look(struct node_operations *self, uint64_t now_ns) {
    struct operations_heartbeat beat;
    describe(self, now_ns, &beat);
    const bool due = now_ns >= self->heartbeat_due_ns;
    if (due) {
        self->heartbeat_due_ns = now_ns + SECOND - SOON_NS;
        add_sizes(self, &beat);
    }
    if (due || memcmp(&beat.health, &self->told, sizeof(beat.health)) != 0) {
        send_heartbeat(self->core, &beat);
    }
    self->told = beat.health;
    operations_hear(self->operations, self->core->config.self.id, &beat, now_ns);
    operations_look(self->operations, &self->replicas, now_ns);
}

const struct operations *node_core_operations(struct node_core *self) {
    if (!is_running(self)) { return NULL; }
    look(self->operations, env_now(self->config.env));
    return self->operations->operations;
}

const struct operations *node_core__operations(const struct node_core *self) {
    return self->operations->operations;
}

uint64_t node_core_left_ms(const struct node_core *self, const struct catalog_keyspace *keyspace) {
    return operations_left_ms(self->operations->operations, keyspace);
}

bool node_core_has_heartbeats(const struct node_core *self) {
    for (uint32_t i = 0; i < catalog_node_count(self->catalog) && is_running(self); i++) {
        const struct node_id node = catalog_node_at(self->catalog, i)->id;
        if (node_health_hears(self, node) &&
            operations_boot(self->operations->operations, node) == 0) {
            return false;
        }
    }
    return true;
}

// No request refreshes the leader hint of an idle shard. Heartbeats have no terms, so a hint keeps
// its term, and a local replica that knows a leader takes precedence.
static void refresh_leader_hints(struct node_core *self, struct node_id from,
                                 const struct operations_heartbeat *beat) {
    struct shard_map *map = catalog_shard_map(self->catalog);
    for (uint32_t i = 0; i < beat->size_count; i++) {
        const struct shard_descriptor *shard = shard_map_by_id(map, beat->sizes[i].shard);
        if (shard == NULL || !shard_descriptor_has_node(shard, from)) { continue; }
        uint64_t term = 0;
        const struct node_id known = leader_of(self, shard->id, &term);
        if (known.v == 0 || node_id_equal(known, from)) {
            shard_map_note_leader(map, shard->id, from, shard->term);
        }
    }
}

enum status node_core__on_beat(struct node_core *self, struct node_id from, struct slice body) {
    struct operations_heartbeat beat;
    const enum status st = operations_heartbeat_decode(body, &beat);
    if (st == STATUS_OK) {
        operations_hear(self->operations->operations, from, &beat, env_now(self->config.env));
        if (beat.has_load) { refresh_leader_hints(self, from, &beat); }
    }
    return st;
}

// --- The controller ------------------------------------------------------------------------------

static void explain_orders(const struct node_core *core, const struct operations_orders *orders) {
    if (orders->states.count == 0 && orders->retire.keyspace != 0 &&
        orders->retire.step == CATALOG_RETIRE_ERASE) {
        LOG_INFO("keyspace.erased", LOG_U64("keyspace", orders->retire.keyspace),
                 LOG_STR("by", ""));
        node_home_log_erased(core, orders->retire.keyspace, "");
    }
    for (uint32_t i = 0; i < orders->states.count; i++) {
        const struct catalog_state_item *item = &orders->states.items[i];
        LOG_INFO("operations.node", LOG_U64("subject", item->node.v),
                 LOG_STR("from", catalog_node_state_name(item->from)),
                 LOG_STR("to", catalog_node_state_name(item->to)));
    }
    for (uint32_t i = 0; i < orders->steer.count; i++) {
        const struct catalog_place_shard *place = &orders->steer.items[i].place;
        LOG_INFO("operations.shard", LOG_U64("shard", place->shard.v),
                 LOG_STR("order", place->target_count > 0 ? "place" : "cancel"),
                 LOG_STR("cause", operations_cause_name(orders->causes[i])));
    }
    if (orders->merge.v != 0) {
        LOG_INFO("operations.shard", LOG_U64("shard", orders->merge.v), LOG_STR("order", "merge"),
                 LOG_STR("cause", orders->merges_back ? "cross_shard" : "cold"));
    }
}

// The next round sees in the catalog what became of it.
static void proposed(struct router_call *call, const struct router_result *result) {
    struct node_operations *self = (struct node_operations *)call;
    self->proposing = false;
    if (result->status == STATUS_OK) { explain_orders(self->core, &self->orders); }
}

struct cede_call {
    struct router_call call;  // first
    struct node_operations *owner;
    struct operations_cede order;
    struct bytes *key;
};

static void on_cede_answer(struct router_call *call, const struct router_result *result) {
    struct cede_call *self = (struct cede_call *)call;
    operations_cede_answered(self->owner->operations, self->order.shard, result->status,
                             result->detail, env_now(self->owner->core->config.env));
    bytes_unref(self->key);
    mem_free(self);
}

static void request_cede(struct node_operations *self, struct operations_cede order,
                         uint64_t now_ns) {
    const struct shard_descriptor *right = catalog_shard(self->core->catalog, order.shard);
    struct cede_call *made = mem_alloc(sizeof(*made));
    *made = (struct cede_call){.owner = self, .order = order, .key = bytes_ref(right->start)};
    made->call =
        (struct router_call){.kind = COMMAND_CEDE,
                             .key = bytes_slice(made->key),
                             .payload = slice_make(&made->order.timeouts, 1),
                             .deadline_ns = now_ns + CEDE_NS + node_core__pause_ns(self->core),
                             .done = on_cede_answer,
                             .epoch = right->epoch};
    router_start(self->core->router, &made->call);
}

static void reconcile(struct node_operations *self, uint64_t now_ns) {
    const struct replica *replica = replica_table_find(self->core->table, SHARD_CATALOG);
    if (self->proposing || replica == NULL || !replica_is_ready(replica)) { return; }
    operations_reconcile(self->operations, &self->orders);
    for (uint32_t i = 0; i < self->orders.cede_count; i++) {
        request_cede(self, self->orders.cedes[i], now_ns);
    }
    struct codec_writer w = codec_rewrite(&self->payload);
    if (self->orders.states.count > 0) {
        self->orders.states.since = hlc_from_wall(node_core_wall_us(self->core));
        catalog_set_state_encode(&w, &self->orders.states);
    } else if (self->orders.retire.keyspace != 0) {
        catalog_retire_encode(&w, &self->orders.retire);
    } else if (self->orders.steer.count > 0) {
        catalog_steer_encode(&w, &self->orders.steer);
    } else if (self->orders.merge.v != 0) {
        const struct shard_descriptor *right =
            catalog_shard(self->core->catalog, self->orders.merge);
        catalog_plan_merge_encode(&w, right->id, right->epoch);
    } else {
        return;
    }
    ASSERT(w.status == STATUS_OK);
    self->call = (struct router_call){.kind = COMMAND_CATALOG,
                                      .payload = buf_slice(&self->payload),
                                      .deadline_ns = now_ns + PROPOSAL_NS,
                                      .done = proposed};
    self->proposing = true;
    router_start(self->core->router, &self->call);
}

void node_core__operations_hurry(struct node_core *self) {
    node_core__schedule(self, NODE_TASK_OPERATIONS, self->operations->round_ns + SOON_NS);
}

void node_core__operations_on_time(void *ctx) {
    struct node_core *self = ctx;
    const uint64_t now_ns = env_now(self->config.env);
    struct node_operations *operations = self->operations;
    if (!is_running(self)) { return; }
    operations->round_ns = now_ns;
    look(operations, now_ns);
    node_core__load_measure(self, now_ns);
    node_core__quotas_update(self);
    operations_tolerate_fault(operations->operations, self->disk == NODE_DISK_SLOW &&
                                                          self->disk_kept_leaders &&
                                                          self->skew_state != HLC_SKEW_QUARANTINED);
    self->shy = operations_avoids_leading(operations->operations);
    node_core__schedule(self, NODE_TASK_OPERATIONS,
                        now_ns + (self->shy && operations->told.movable > 0 ? SOON_NS : SECOND));
    reconcile(operations, now_ns);
    operations_lead(operations->operations, &operations->replicas);
}
