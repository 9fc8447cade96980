// SPDX-License-Identifier: Apache-2.0
// A restore raises the fence, writes one shard after another, and lifts the fence. After a failed
// round it resumes as a new run through any node.
#include "tests/sim/restores.h"

#include "dataplane/base/assert.h"
#include "tests/sim/world.h"

#include <inttypes.h>

#define MS UINT64_C(1000000)
enum { FIRST_ID = 1000, POLL_MS = 5, RESTORED = 'U' };

struct slice sim_restored_key(const struct sim_world *world, uint32_t shard,
                              uint8_t out[SIM_KEY_SIZE]) {
    return sim_load_key(world, shard, RESTORED, 0, out);
}

static bool pause_until_next(struct sim_restores *self) {
    const uint64_t most_ns = self->actor.call.world->plan.restore_every_ms * MS;
    return sim_actor_wait(&self->actor, prng_between(&self->actor.prng, most_ns / 4, most_ns));
}

// --- Fence jobs ---

// Under faults, some deadlines are short enough to leave the keyspace partly fenced.
static void create_job(struct sim_restores *self, struct sim_node *node) {
    const struct sim_world *world = node->world;
    struct prng *prng = &self->actor.prng;
    const bool lifts = self->phase == SIM_RESTORE_LIFTING;
    const uint64_t budget_ns = (10000 * MS + 40 * world->plan.far_ns_max) >>
                               (world->clients_stop ? 0 : prng_between(prng, 1, 7));
    if (!lifts) { self->run = (struct command_restore){.id = FIRST_ID + self->count}; }
    const struct fence_config job = {
        .keyspace = world->keyspace,
        .goal = lifts ? FENCE_LIFT : FENCE_RAISE,
        .order = {.restore = self->run,
                  .decision = lifts ? COMMAND_FENCE_FINISH : COMMAND_FENCE_UNDECIDED},
        .random = (uint32_t)prng_next(prng)};
    sim_fence_bind(&self->driver, node);
    sim_fence_begin(&self->driver, job, budget_ns);
}

static void take_result(struct sim_restores *self, const struct fence_result *result) {
    struct sim_world *world = self->driver.node->world;
    SIM_NOTE(world, self->driver.node, SIM_TRACE_FAULT, "restore", self->run.id, self->phase,
             result->err.status);
    if (result->err.status != STATUS_OK) {
        self->phase = SIM_RESTORE_RAISING;
    } else if (self->phase == SIM_RESTORE_RAISING) {
        self->run = result->first.restore;
        self->phase =
            self->written < world->plan.shard_count ? SIM_RESTORE_WRITING : SIM_RESTORE_LIFTING;
    } else {
        self->gaps[self->count++] =
            (struct command_gap){result->first.frozen, result->first.reopened};
        self->written = 0;
        self->phase = SIM_RESTORE_IDLE;
        world->seen.milestones[SIM_MILESTONE_RESTORE] |= !world->clients_stop;
    }
}

// --- The client ---

static void ask_write(struct sim_restores *self) {
    uint8_t key[SIM_KEY_SIZE];
    const uint8_t number = (uint8_t)(self->count + 1);
    const struct command_mutation put = {
        COMMAND_PUT, sim_restored_key(self->actor.call.world, self->written, key),
        .value = {&number, 1}};
    sim_call_set_commit(&self->actor.call,
                        &(struct command_commit){sim_actor_id(&self->actor), .mutation_count = 1,
                                                 .mutations = &put, .restore = self->run});
}

static bool ask(struct sim_actor *actor) {
    struct sim_restores *self = (struct sim_restores *)actor;
    struct sim_world *world = actor->call.world;
    if (self->phase == SIM_RESTORE_IDLE) {
        if (world->clients_stop || self->count == SIM_RESTORES_MAX) { return false; }
        self->phase = SIM_RESTORE_RAISING;
    }
    actor->gateway = sim_draw_gateway(world, &actor->prng);
    if ((world->broken >> actor->gateway->position & 1) != 0 ||
        sim_losses_is_outcast(actor->gateway)) {
        return sim_actor_wait(actor, POLL_MS * MS);
    }
    if (self->phase == SIM_RESTORE_WRITING) {
        actor->budget_ns = world->clients_stop ? SIM_FINAL_BUDGET_NS : 0;
        ask_write(self);
        return true;
    }
    struct fence_result result;
    if (self->driver.job == NULL) { create_job(self, actor->gateway); }
    if (sim_fence_poll(&self->driver, &result)) { take_result(self, &result); }
    return self->phase == SIM_RESTORE_IDLE ? pause_until_next(self)
                                           : sim_actor_wait(actor, POLL_MS * MS);
}

static void told(struct sim_actor *actor, const struct router_result *result) {
    struct sim_restores *self = (struct sim_restores *)actor;
    if (result == NULL) { return; }
    self->written += result->status == STATUS_OK;
    if (self->written == actor->call.world->plan.shard_count) { self->phase = SIM_RESTORE_LIFTING; }
    // A delayed request of an abandoned run has taken over.
    if (result->status == STATUS_FAILED_PRECONDITION) { self->phase = SIM_RESTORE_RAISING; }
}

// --- Phases ---

void sim_restores_start(struct sim_world *world) {
    struct sim_restores *self = &world->scenarios.restores;
    self->actor = (struct sim_actor){.ask = ask, .told = told, .outlasts = true};
    sim_actor_init(&self->actor, world, "restores", 0);
    if (world->plan.restore_every_ms != 0) { (void)pause_until_next(self); }
}

void sim_restores_deinit(struct sim_world *world) {
    sim_fence_drop(&world->scenarios.restores.driver);
    sim_actor_deinit(&world->scenarios.restores.actor);
}

static bool is_idle(struct sim_world *world) {
    return world->scenarios.restores.phase == SIM_RESTORE_IDLE;
}

bool sim_restores_finish(struct sim_world *world) {
    return is_idle(world) || sim_await(world, is_idle, "restore finished");
}

static bool is_within_restore(const struct sim_restores *self, struct hlc_ts ts) {
    for (uint32_t i = 0; i < self->count; i++) {
        if (hlc_before(self->gaps[i].after, ts) && hlc_before(ts, self->gaps[i].before)) {
            return true;
        }
    }
    return false;
}

static void audit_store(struct sim_world *world, struct engine *store) {
    struct engine_cursor *cursor = engine_cursor_create(store, ENGINE_VERSION);
    for (engine_cursor_seek(cursor, SLICE_EMPTY); engine_cursor_valid(cursor);
         engine_cursor_next(cursor)) {
        uint8_t key[SHARD_KEY_SIZE_MAX];
        size_t size = 0;
        struct hlc_ts ts;
        const enum status st = mvcc_key_decode(engine_cursor_key(cursor), key, &size, &ts);
        ASSERT(st == STATUS_OK);
        if (shard_keyspace_of(slice_make(key, size)) != world->keyspace) { continue; }
        const bool is_restored = key[SHARD_KEYSPACE_PREFIX_SIZE + 1] == RESTORED;
        if (!is_restored && is_within_restore(&world->scenarios.restores, ts)) {
            sim_fail(world, "restores: a client committed within a restore, at %" PRIu64, ts.v);
        }
    }
    engine_cursor_destroy(cursor);
}

void sim_restores_audit(struct sim_world *world) {
    const struct sim_restores *self = &world->scenarios.restores;
    const struct sim_reads *reads = &world->scenarios.reads;
    if (self->count == 0) { return; }
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        audit_store(world, world->nodes[i].data);
    }
    for (uint32_t i = 0; i < reads->read_count; i++) {
        if (is_within_restore(self, reads->reads[i].snapshot)) {
            sim_fail(world, "restores: a client read within a restore");
        }
    }
    for (uint32_t shard = 0; shard < world->plan.shard_count; shard++) {
        struct mvcc_version version;
        if (!sim_load_find(world, shard, RESTORED, 0, &version) ||
            version.value.data[0] != self->count) {
            sim_fail(world, "restores: a shard lacks the last restore");
        }
    }
}
