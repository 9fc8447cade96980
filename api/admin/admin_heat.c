// SPDX-License-Identifier: Apache-2.0
// admin_heat.c - the names behind the gauges: which shards and keys are busy here, and what is
// wrong with each shard. A node answers for itself; the CLI aggregates the responses.
#include "api/admin/admin_internal.h"
#include "controlplane/node/health/node_health.h"
#include "controlplane/node/node_operations.h"
#include "dataplane/loop/clock.h"

enum { HISTORY_RANGES_MAX = 128 };

struct sampling {
    struct admin_call *call;
    uint32_t keyspace;  // 0 = all
    Lightcone__V1__ShardHeatResponse response;
};

static void add_sample(void *ctx, const struct heat_sample *sample, double per_second) {
    struct sampling *self = ctx;
    const struct shard_descriptor *shard =
        catalog_shard(node_core_catalog(admin__core(self->call)), sample->shard);
    if (shard == NULL || (self->keyspace != 0 && admin__shard_keyspace(shard) != self->keyspace)) {
        return;
    }
    Lightcone__V1__HeatSample *out = ADMIN_NEW(self->call, heat_sample);
    out->shard = sample->shard.v;
    out->keyspace_id = admin__shard_keyspace(shard);
    out->writes = sample->writes;
    out->per_second = per_second;
    out->key = (ProtobufCBinaryData){sample->key_size, (uint8_t *)sample->key};
    out->key_is_cut = sample->key_is_cut;
    out->key_count = sample->key_count;
    self->response.samples[self->response.n_samples++] = out;
}

static void add_hot_shards(struct sampling *self) {
    struct node_hot_shard hot[NODE_HOT_SHARDS_MAX];
    const uint32_t count = node_core_hot_shards(admin__core(self->call), hot);
    self->response.hot_shards =
        admin__alloc(self->call, sizeof(Lightcone__V1__HotShard *[NODE_HOT_SHARDS_MAX]));
    for (uint32_t i = 0; i < count; i++) {
        const uint32_t keyspace = admin__shard_keyspace(hot[i].shard);
        if (self->keyspace != 0 && keyspace != self->keyspace) { continue; }
        Lightcone__V1__HotShard *out = ADMIN_NEW(self->call, hot_shard);
        out->shard = hot[i].shard->id.v;
        out->keyspace_id = keyspace;
        out->load_percent = hot[i].load_percent;
        out->reason = (char *)operations_obstacle_name(hot[i].obstacle);
        out->key = (ProtobufCBinaryData){hot[i].key.size, (uint8_t *)hot[i].key.data};
        self->response.hot_shards[self->response.n_hot_shards++] = out;
    }
}

static void add_range(void *ctx, const struct operations_range *range) {
    struct sampling *self = ctx;
    Lightcone__V1__HeatHistory *history = self->response.history;
    Lightcone__V1__HeatRange *out = ADMIN_NEW(self->call, heat_range);
    const size_t size = history->intervals * sizeof(uint32_t);
    out->keyspace = admin__text(self->call, range->keyspace->name);
    out->start = (ProtobufCBinaryData){range->start.size - SHARD_KEYSPACE_PREFIX_SIZE,
                                       (uint8_t *)range->start.data + SHARD_KEYSPACE_PREFIX_SIZE};
    out->rates = admin__alloc(self->call, size);
    out->shards = admin__alloc(self->call, size);
    out->splits = admin__alloc(self->call, size);
    out->merges = admin__alloc(self->call, size);
    for (uint32_t i = 0; i < history->intervals; i++) {
        const struct operations_cell *cell = &range->cells[i];
        out->rates[out->n_rates++] = (uint32_t)(cell->rate + 0.5F);
        out->shards[out->n_shards++] = cell->shards;
        if (cell->split) { out->splits[out->n_splits++] = i; }
        if (cell->merge) { out->merges[out->n_merges++] = i; }
    }
    history->ranges[history->n_ranges++] = out;
}

static void reply_history(struct sampling *self) {
    const struct operations_history *history = node_core_load_history(admin__core(self->call));
    Lightcone__V1__HeatHistory *out = ADMIN_NEW(self->call, heat_history);
    out->interval_ms = OPERATIONS_INTERVAL_MS;
    out->intervals = operations_history_length(history);
    out->ranges = admin__alloc(self->call, sizeof(Lightcone__V1__HeatRange *
                                                  [HISTORY_RANGES_MAX + CATALOG_KEYSPACES_MAX]));
    self->response.history = out;
    operations_history_each(history, self->keyspace, HISTORY_RANGES_MAX, add_range, self);
    admin__reply(self->call, &self->response.base);
}

void admin__shard_heat(struct admin_call *call) {
    const Lightcone__V1__ShardHeatRequest *request = (const void *)call->request;
    struct sampling sampling = {.call = call, .response = LIGHTCONE__V1__SHARD_HEAT_RESPONSE__INIT};
    if (!admin__keyspace_asked(call, request->keyspace, 0, &sampling.keyspace)) { return; }
    if (request->history) {
        reply_history(&sampling);
        return;
    }
    add_hot_shards(&sampling);
    sampling.response.samples = admin__alloc(
        call, sizeof(Lightcone__V1__HeatSample *[HEAT_SECONDS][HEAT_SAMPLES_A_SECOND]));
    heat_each(node_core_heat(admin__core(call)), loop_monotonic_ns(), add_sample, &sampling);
    admin__reply(call, &sampling.response.base);
}

static bool take_oldest(void *ctx, const struct lock_holder *holder) {
    *(uint64_t *)ctx = hlc_wall_us(holder->prepared);
    return false;
}

static uint64_t lock_age_us(struct node_core *core, struct shard_id shard) {
    if (shard_id_equal(shard, SHARD_CATALOG)) { return 0; }
    const uint64_t now_us = node_core_wall_us(core);
    uint64_t prepared_us = now_us;
    lock_table_each(apply_locks(node_core_apply(core), shard), take_oldest, &prepared_us);
    return now_us > prepared_us ? now_us - prepared_us : 0;
}

static void describe(struct node_core *core, const struct node_hearing *hearing,
                     const struct shard_descriptor *shard, Lightcone__V1__ShardTrouble *out) {
    const struct replica *replica = replica_table_find(node_core_table(core), shard->id);
    struct node_trouble trouble;
    node_trouble_of(core, hearing, shard, &trouble);
    lightcone__v1__shard_trouble__init(out);
    out->shard = shard->id.v;
    out->keyspace_id = admin__shard_keyspace(shard);
    out->leads = replica != NULL && replica_is_leader(replica) && !trouble.leaderless;
    out->voters_short = trouble.voters_short;
    out->replication_lag = trouble.replication_lag;
    out->apply_lag = trouble.apply_lag;
    out->closed_age_us = trouble.closed_age_us;
    out->lock_age_us = out->leads ? lock_age_us(core, shard->id) : 0;
    out->slowest_us = heat_slowest_ns(node_core_heat(core), loop_monotonic_ns(), shard->id) / 1000;
}

void admin__shard_troubles(struct admin_call *call) {
    const Lightcone__V1__ShardTroublesRequest *request = (const void *)call->request;
    uint32_t keyspace = 0;
    if (!admin__keyspace_asked(call, request->keyspace, 0, &keyspace)) { return; }
    struct node_core *core = admin__core(call);
    const struct catalog *catalog = node_core_catalog(core);
    const uint32_t count = catalog_shard_count(catalog);
    struct node_hearing hearing;
    node_health_hearing(core, &hearing);
    Lightcone__V1__ShardTroublesResponse response = LIGHTCONE__V1__SHARD_TROUBLES_RESPONSE__INIT;
    Lightcone__V1__ShardTrouble *items = admin__alloc(call, count * sizeof(*items));
    response.shards = admin__alloc(call, count * sizeof(Lightcone__V1__ShardTrouble *));
    for (uint32_t i = 0; i < count; i++) {
        const struct shard_descriptor *shard = catalog_shard_at(catalog, i);
        if (keyspace != 0 && admin__shard_keyspace(shard) != keyspace) { continue; }
        describe(core, &hearing, shard, &items[i]);
        response.shards[response.n_shards++] = &items[i];
    }
    admin__reply(call, &response.base);
}
