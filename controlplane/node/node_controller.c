// SPDX-License-Identifier: Apache-2.0
// A round comes each second, and sooner when the catalog has changed or leaders have to go.
#include "controlplane/node/node_controller.h"

#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/node/clock/node_skew.h"
#include "controlplane/node/homes/node_homes.h"
#include "controlplane/node/shards/node_load.h"
#include "controlplane/node/shards/node_split.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/obs/log.h"

#define MS          UINT64_C(1000000)
#define SECOND      (1000 * MS)
#define SOON_NS     (100 * MS)
#define PROPOSAL_NS (3 * SECOND)
#define CEDE_NS     (10 * SECOND)  // beyond the configured pause
enum { PAYLOAD_SIZE_MAX = 1 << 16 };

struct node_controller {
    struct router_call call;  // first
    struct node_lane *lane;
    struct node_controller_config config;
    struct operations_orders orders;
    struct buf payload;
    bool proposing;
    bool avoids_leading;  // it leads nothing that another node can
    uint64_t round_ns;    // of the latest
};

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

// The next round reads the outcome from the catalog.
static void proposed(struct router_call *call, const struct router_result *result) {
    struct node_controller *self = (struct node_controller *)call;
    self->proposing = false;
    if (result->status == STATUS_OK) { explain_orders(self->config.core, &self->orders); }
}

struct cede_call {
    struct router_call call;  // first
    struct node_controller *owner;
    struct operations_cede order;
    struct bytes *key;
};

static void on_cede_answer(struct router_call *call, const struct router_result *result) {
    struct cede_call *self = (struct cede_call *)call;
    operations_cede_answered(self->owner->config.operations, self->order.shard, result->status,
                             result->detail, env_now(self->owner->lane->env));
    bytes_unref(self->key);
    mem_free(self);
}

static void request_cede(struct node_controller *self, struct operations_cede order,
                         uint64_t now_ns) {
    const struct shard_descriptor *right = catalog_shard(self->config.catalog, order.shard);
    struct cede_call *made = mem_alloc(sizeof(*made));
    *made = (struct cede_call){.owner = self, .order = order, .key = bytes_ref(right->start)};
    made->call = (struct router_call){.kind = COMMAND_CEDE,
                                      .key = bytes_slice(made->key),
                                      .payload = slice_make(&made->order.timeouts, 1),
                                      .deadline_ns = now_ns + CEDE_NS +
                                                     node_splits_pause_ns(self->lane->splits),
                                      .done = on_cede_answer,
                                      .epoch = right->epoch};
    router_start(self->lane->router, &made->call);
}

static void reconcile(struct node_controller *self, uint64_t now_ns) {
    const struct replica *replica = replica_table_find(self->lane->table, SHARD_CATALOG);
    if (self->proposing || replica == NULL || !replica_is_ready(replica)) { return; }
    operations_reconcile(self->config.operations, &self->orders);
    for (uint32_t i = 0; i < self->orders.cede_count; i++) {
        request_cede(self, self->orders.cedes[i], now_ns);
    }
    struct codec_writer w = codec_rewrite(&self->payload);
    if (self->orders.states.count > 0) {
        self->orders.states.since = hlc_from_wall(node_clock_wall_us(self->config.clock));
        catalog_set_state_encode(&w, &self->orders.states);
    } else if (self->orders.retire.keyspace != 0) {
        catalog_retire_encode(&w, &self->orders.retire);
    } else if (self->orders.steer.count > 0) {
        catalog_steer_encode(&w, &self->orders.steer);
    } else if (self->orders.merge.v != 0) {
        const struct shard_descriptor *right =
            catalog_shard(self->config.catalog, self->orders.merge);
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
    router_start(self->lane->router, &self->call);
}

void node_controller_run_soon(struct node_controller *self) {
    node_task_schedule(self->config.task, self->round_ns + SOON_NS);
}

void node_controller_on_elected(struct node_controller *self) {
    if (self->avoids_leading) { node_controller_run_soon(self); }
}

static void run_round(void *ctx) {
    struct node_controller *self = ctx;
    const struct node_controller_config *config = &self->config;
    const uint64_t now_ns = env_now(self->lane->env);
    if (!node_heartbeats_are_running(config->heartbeats)) { return; }
    self->round_ns = now_ns;
    node_heartbeats_update(config->heartbeats, now_ns);
    node_load_measure(self->lane->load, now_ns);
    if (node_quotas_update(config->quotas)) { node_host_request_flush(config->core); }
    operations_tolerate_fault(config->operations,
                              node_disk_has_kept_leaders(config->disk) &&
                                  node_skew_state(config->clock) != HLC_SKEW_QUARANTINED);
    self->avoids_leading = operations_avoids_leading(config->operations);
    const bool is_urgent =
        self->avoids_leading && node_heartbeats_can_hand_over(config->heartbeats);
    node_task_schedule(config->task, now_ns + (is_urgent ? SOON_NS : SECOND));
    reconcile(self, now_ns);
    operations_lead(config->operations, node_heartbeats_replicas(config->heartbeats));
}

struct node_controller *node_controller_create(struct node_lane *lane,
                                               const struct node_controller_config *config) {
    struct node_controller *self = mem_alloc(sizeof(*self));
    self->lane = lane;
    self->config = *config;
    buf_init(&self->payload, PAYLOAD_SIZE_MAX);
    node_task_bind(config->task, run_round, self);
    return self;
}

void node_controller_destroy(struct node_controller *self) {
    buf_deinit(&self->payload);
    mem_free(self);
}
