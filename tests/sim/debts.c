// SPDX-License-Identifier: Apache-2.0
// Most debts are the data store's, and half of them stall it. Several nodes may be in debt at once.
#include "tests/sim/debts.h"

#include "dataplane/base/checksum.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/sim/world.h"

#define MS UINT64_C(1000000)

enum { STEP_MS_MAX = 60, LASTS_MS_MAX = 5000, DEBT_MIN = 400, DEBT_STALLS = 1000 };

static void end_debt(struct sim_world *world, struct sim_node *node) {
    if (world->debts.until_ns[node->position] == 0) { return; }
    world->debts.until_ns[node->position] = 0;
    sim_engine_set_debt(node->data_engine, 0);
    sim_engine_set_debt(node->log_engine, 0);
    SIM_NOTE(world, node, SIM_TRACE_FAULT, "debt", 0, 0, 0);
}

static void begin_debt(struct sim_world *world) {
    struct sim_debts *self = &world->debts;
    struct sim_node *node = &world->nodes[prng_below(&self->prng, world->plan.node_count)];
    const bool of_data = prng_chance(&self->prng, 7, 8);
    const uint64_t debt = prng_between(&self->prng, DEBT_MIN, 2 * DEBT_STALLS - DEBT_MIN);
    const uint64_t most_ms = LASTS_MS_MAX >> prng_below(&self->prng, 6);
    self->until_ns[node->position] = world->now_ns + prng_between(&self->prng, 10, most_ms) * MS;
    world->seen.faults[SIM_FAULT_DEBT] = true;
    self->stalls += of_data && debt >= DEBT_STALLS;
    sim_engine_set_debt(of_data ? node->data_engine : node->log_engine, (uint32_t)debt);
    SIM_NOTE(world, node, SIM_TRACE_FAULT, "debt", debt, of_data, 0);
}

static void on_step(struct sim_world *world, struct sim_event *event) {
    struct sim_debts *self = &world->debts;
    const uint64_t step_ns = prng_between(&self->prng, 1, STEP_MS_MAX * MS);
    sim_world_put(world, event, world->now_ns + step_ns);
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        if (self->until_ns[i] <= world->now_ns) { end_debt(world, &world->nodes[i]); }
    }
    if (prng_below(&self->prng, world->plan.debt_every_ns) < step_ns) { begin_debt(world); }
}

void sim_debts_start(struct sim_world *world) {
    struct sim_debts *self = &world->debts;
    if (world->plan.debt_every_ns == 0) { return; }
    prng_init(&self->prng, hash64(SLICE_LITERAL("debts"), world->plan.seed));
    self->step.fire = on_step;
    sim_world_put(world, &self->step, world->now_ns);
}

void sim_debts_stop(struct sim_world *world) {
    sim_world_cancel(world, &world->debts.step);
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        end_debt(world, &world->nodes[i]);
    }
}

bool sim_debts_any(const struct sim_world *world) {
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        if (world->debts.until_ns[i] != 0) { return true; }
    }
    return false;
}
