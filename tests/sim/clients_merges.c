// SPDX-License-Identifier: Apache-2.0
// All clients work on one key until its history is full. Each commit also puts a receipt on any
// shard, which makes most of them two-phase, and shows afterwards whether and when it committed.
#include "tests/sim/clients_merges.h"

#include "dataplane/base/assert.h"
#include "tests/sim/world.h"
#include "txn/command/command_merge.h"

enum { MERGED = 'Q', RECEIPT = 'R', ENCODED_ELEMENT_SIZE = 2 };
enum scenario { BOUNDS, OVERFLOW, TYPES, SCENARIO_COUNT };
enum { TICKS_PER_MS = 1000 << HLC_LOGICAL_BITS };

static uint32_t shard_of(const struct sim_world *world, uint16_t key) {
    return key / SCENARIO_COUNT % world->plan.shard_count;
}

static struct merge_op draw(struct prng *prng, enum scenario scenario) {
    struct merge_op op = {.amount = 1, .min = INT64_MIN, .max = INT64_MAX};
    op.is_set = scenario == TYPES && prng_chance(prng, 1, 2);
    if (op.is_set) { return op; }
    op.amount = (int64_t)prng_below(prng, 9) - 4;
    if (scenario == OVERFLOW) {
        op.amount *= INT64_MAX / 4;
    } else if (prng_chance(prng, 3, 4)) {
        op.min = 0;
        op.max = 6;
    }
    return op;
}

// Plain merges are mixed in: they share their locks, and may create a permanent counter.
static struct merge_op draw_increment(struct prng *prng, bool is_first) {
    struct merge_op op = draw(prng, BOUNDS);
    if (is_first) { op.amount = 3; }
    if (!is_first && prng_chance(prng, 1, 2)) { return op; }
    op.returns = prng_chance(prng, 3, 4);
    if (is_first || prng_chance(prng, 2, 3)) {
        op.ttl = (uint64_t)TICKS_PER_MS << prng_between(prng, 3, 10);
    }
    return op;
}

static void encode(const struct merge_op *op, uint8_t element, struct buf *out) {
    struct command_merge merge = {COMMAND_MERGE_SET, .element = slice_make(&element, 1)};
    if (!op->is_set) {
        merge = (struct command_merge){.type = COMMAND_MERGE_COUNTER,
                                       .has_min = op->min != INT64_MIN,
                                       .has_max = op->max != INT64_MAX,
                                       .amount = op->amount,
                                       .min = op->min,
                                       .max = op->max,
                                       .returns = op->returns};
    }
    if (op->ttl != 0) {
        merge.expiry =
            (struct command_expiry){COMMAND_EXPIRES_AFTER, .ttl_ms = op->ttl / TICKS_PER_MS};
    }
    struct codec_writer w;
    codec_writer_init(&w, out);
    command_merge_encode(&w, &merge);
    ASSERT(w.status == STATUS_OK);
}

static bool ask(struct sim_actor *actor) {
    struct sim_merge_client *client = (struct sim_merge_client *)actor;
    struct sim_world *world = actor->call.world;
    struct sim_merges *self = &world->merges;
    if (client->retries && sim_actor_retry(actor)) { return true; }
    if (self->count == SIM_MERGE_OPS_MAX) { return false; }
    const uint16_t number = self->count++;
    const uint16_t key = number / MERGE_HISTORY_OPS_MAX;
    struct merge_history *history = &self->keys[key];
    client->op = &history->ops[history->count++];
    const bool increments = key % 2 == 0;
    *client->op = increments ? draw_increment(&actor->prng, history->count == 1)
                             : draw(&actor->prng, (enum scenario)(key % SCENARIO_COUNT));
    client->op->begin_ns = world->now_ns;
    client->aborts = prng_chance(&actor->prng, 1, 6);
    self->receipt_shards[number] = (uint32_t)prng_below(&actor->prng, world->plan.shard_count);

    uint8_t keys[2][SIM_KEY_SIZE];
    struct buf merge;
    buf_init(&merge, COMMAND_MERGE_SIZE_MAX);
    encode(client->op, (uint8_t)history->count, &merge);
    const struct slice receipt =
        sim_load_key(world, self->receipt_shards[number], RECEIPT, number, keys[0]);
    const struct command_condition impossible = {.kind = COMMAND_EXISTS, .key = receipt};
    const struct command_mutation mutations[] = {
        {COMMAND_MERGE, sim_load_key(world, shard_of(world, key), MERGED, key, keys[1]),
         .value = buf_slice(&merge)},
        {COMMAND_PUT, receipt, .value = SLICE_EMPTY}};
    const struct command_commit commit = {.txn = sim_actor_id(actor),
                                          .conditions = &impossible,
                                          .condition_count = client->aborts ? 1 : 0,
                                          .mutations = mutations,
                                          .mutation_count = 2};
    sim_call_set_commit(&actor->call, &commit);
    buf_deinit(&merge);
    return true;
}

static void take_value(struct sim_world *world, struct merge_op *op, struct slice payload) {
    struct codec_reader r;
    struct command_outcome outcome;
    codec_reader_init(&r, payload);
    if (command_outcome_decode(&r, &outcome) != STATUS_OK || outcome.counters.count != 1) {
        sim_fail(world, "merges: an increment returned no value");
    } else if (op->answer == MERGE_OK && op->value != outcome.counters.items[0].value) {
        sim_fail(world, "merges: a retry returned another value");
    } else {
        op->value = outcome.counters.items[0].value;
    }
}

static void told(struct sim_actor *actor, const struct router_result *result) {
    struct sim_merge_client *client = (struct sim_merge_client *)actor;
    struct sim_world *world = actor->call.world;
    const bool may_have_committed =
        result == NULL || result->status == STATUS_OK || result->status == STATUS_UNKNOWN_OUTCOME;
    client->retries = client->op->returns && may_have_committed && prng_chance(&actor->prng, 1, 2);
    if (client->op->answer == MERGE_UNKNOWN) { client->op->end_ns = world->now_ns; }
    if (result == NULL) { return; }
    if (result->status == STATUS_OK) {
        if (client->op->returns) { take_value(world, client->op, result->payload); }
        client->op->answer = MERGE_OK;
        world->seen.features[SIM_FEATURE_MERGES] = true;
    } else if (result->status == STATUS_FAILED_PRECONDITION) {
        client->op->answer = MERGE_DOES_NOT_FIT;
    } else if (result->status == STATUS_CONDITION_FAILED && !client->aborts) {
        client->op->answer = MERGE_OUT_OF_BOUNDS;
    }
}

void sim_merges_init(struct sim_world *world) {
    for (uint32_t i = 0; i < SIM_MERGE_CLIENTS; i++) {
        struct sim_actor *actor = &world->merges.clients[i].actor;
        *actor = (struct sim_actor){.ask = ask, .told = told};
        sim_actor_init(actor, world, "merges", i);
    }
}

void sim_merges_deinit(struct sim_world *world) {
    for (uint32_t i = 0; i < SIM_MERGE_CLIENTS; i++) {
        sim_actor_deinit(&world->merges.clients[i].actor);
    }
}

void sim_merges_start(struct sim_world *world) {
    for (uint32_t i = 0; i < SIM_MERGE_CLIENTS && world->plan.merges; i++) {
        sim_actor_start(&world->merges.clients[i].actor);
    }
}

static int64_t final_value(struct sim_world *world, uint16_t key) {
    struct mvcc_version version;
    if (!sim_load_find(world, shard_of(world, key), MERGED, key, &version)) { return 0; }
    if (version.kind == MVCC_SET) { return (int64_t)(version.value.size / ENCODED_ELEMENT_SIZE); }
    int64_t number = 0;
    const enum status st = command_merge_number(version.value, true, &number);
    ASSERT(st == STATUS_OK);
    return number;
}

void sim_merges_audit(struct sim_world *world) {
    struct sim_merges *self = &world->merges;
    for (uint16_t i = 0; i < self->count; i++) {
        struct mvcc_version receipt;
        if (sim_load_find(world, self->receipt_shards[i], RECEIPT, i, &receipt)) {
            self->keys[i / MERGE_HISTORY_OPS_MAX].ops[i % MERGE_HISTORY_OPS_MAX].commit_ts =
                receipt.ts.v;
        }
    }
    for (uint32_t key = 0; key < SIM_MERGE_KEYS && self->keys[key].count > 0; key++) {
        self->keys[key].final = final_value(world, (uint16_t)key);
        const char *violation = merge_history_check(&self->keys[key]);
        if (violation != NULL) { sim_fail(world, "merges: key %u: %s", key, violation); }
    }
}
