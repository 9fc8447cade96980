// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/actor.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "tests/sim/world.h"

#include <string.h>

#define AGAIN_NS UINT64_C(50000000)

struct sim_node *sim_draw_gateway(struct sim_world *world, struct prng *prng) {
    const uint32_t first = (uint32_t)prng_below(prng, world->plan.node_count);
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        struct sim_node *node = &world->nodes[(first + i) % world->plan.node_count];
        if (node->up && !sim_node_is_paused(node) && node_core_is_current(node->core)) {
            return node;
        }
    }
    return NULL;
}

struct slice sim_load_key(const struct sim_world *world, uint32_t shard, char letter,
                          uint16_t number, uint8_t out[SIM_KEY_SIZE]) {
    uint32_t size = 0;
    for (; size < SHARD_KEYSPACE_PREFIX_SIZE; size++) {
        out[size] = (uint8_t)(world->keyspace >> (8 * (SHARD_KEYSPACE_PREFIX_SIZE - 1 - size)));
    }
    out[size++] = (uint8_t)('a' + shard);
    out[size++] = (uint8_t)letter;
    out[size++] = (uint8_t)(number >> 8);
    out[size++] = (uint8_t)number;
    return slice_make(out, size);
}

struct slice sim_piece_end(struct sim_world *world, struct slice start, struct slice end) {
    const struct shard_map *map = catalog_shard_map(node_core_catalog(world->nodes[0].core));
    const struct slice border = bytes_slice(shard_map_find(map, start)->end);
    return slice_compare(border, end) < 0 ? border : end;
}

struct apply *sim_state_of(struct sim_world *world, struct slice key, struct shard_id *out_shard) {
    const struct shard_descriptor *shard =
        shard_map_find(catalog_shard_map(node_core_catalog(world->nodes[0].core)), key);
    ASSERT(shard != NULL);
    struct sim_node *node = sim_checks_holder(&world->checks, shard->id);
    ASSERT(node != NULL);
    *out_shard = shard->id;
    return node_core_apply(node->core);
}

bool sim_load_find(struct sim_world *world, uint32_t shard, char letter, uint16_t number,
                   struct mvcc_version *out) {
    uint8_t space[SIM_KEY_SIZE];
    const struct slice key = sim_load_key(world, shard, letter, number, space);
    struct shard_id id;
    return mvcc_read(apply_reader(sim_state_of(world, key, &id)), key, HLC_MAX, out) == STATUS_OK;
}

static void put(struct buf *buf, struct slice bytes) {
    buf_reset(buf);
    const enum status st = buf_append(buf, bytes);
    ASSERT(st == STATUS_OK);
}

struct codec_writer sim_call_set(struct sim_call *call, enum command_kind kind, struct slice key) {
    struct codec_writer w;
    call->call.kind = kind;
    put(&call->key, key);
    buf_reset(&call->key_high);
    buf_reset(&call->payload);
    codec_writer_init(&w, &call->payload);
    return w;
}

void sim_call_set_commit(struct sim_call *call, const struct command_commit *commit) {
    struct codec_writer w = sim_call_set(call, COMMAND_COMMIT, SLICE_EMPTY);
    struct slice low = SLICE_EMPTY;
    struct slice high = SLICE_EMPTY;
    command_commit_encode(&w, commit);
    const enum status st = command_commit_span(buf_slice(&call->payload), &low, &high);
    ASSERT(w.status == STATUS_OK && st == STATUS_OK);
    put(&call->key, low);
    put(&call->key_high, high);
}

struct txn_id sim_actor_id(struct sim_actor *self) {
    uint64_t parts[2];
    struct txn_id id;
    parts[0] = prng_between(&self->prng, 1, UINT64_MAX);
    parts[1] = prng_between(&self->prng, 1, UINT64_MAX);
    memcpy(id.v, parts, sizeof(id.v));
    return id;
}

static uint64_t limit_retry(const struct sim_actor *self, uint64_t budget_ns) {
    const struct sim_world *world = self->call.world;
    return sim_plan_budget(&world->plan, world->now_ns - self->first_try_ns, budget_ns);
}

bool sim_actor_retry(struct sim_actor *self) {
    self->is_retrying = limit_retry(self, UINT64_MAX) > 0;
    return self->is_retrying;
}

bool sim_actor_wait(struct sim_actor *self, uint64_t for_ns) {
    sim_world_put(self->call.world, &self->step, self->call.world->now_ns + for_ns);
    return false;
}

// Half of the calls follow the last answer at once, while other nodes know nothing of it yet.
static void on_done(struct sim_call *call, const struct router_result *result) {
    struct sim_actor *self = (struct sim_actor *)call;
    struct sim_world *world = call->world;
    if (self->told != NULL) { self->told(self, result); }
    const bool served = result != NULL && result->status == STATUS_OK;
    const uint64_t think_ns =
        self->think_ns_max != 0 ? self->think_ns_max : world->plan.think_ns_max;
    uint64_t pause_ns = prng_between(&self->prng, 1, think_ns + AGAIN_NS);
    if (served && prng_chance(&self->prng, 1, 2)) { pause_ns = 1; }
    sim_world_put(world, &self->step, world->now_ns + pause_ns + self->rest_ns);
}

static void on_step(struct sim_world *world, struct sim_event *event) {
    struct sim_actor *self =
        (struct sim_actor *)(void *)((char *)event - offsetof(struct sim_actor, step));
    if (world->clients_stop && !world->actors_go_on && !self->outlasts) { return; }
    struct sim_node *gateway = sim_draw_gateway(world, &self->prng);
    self->is_retrying = false;
    if (gateway == NULL) {
        sim_world_put(world, &self->step, world->now_ns + AGAIN_NS);
    } else if (self->ask(self)) {
        const uint64_t most = world->plan.deadline_ns_max;
        self->call.budget_ns =
            self->budget_ns != 0 ? self->budget_ns : prng_between(&self->prng, most / 4, most);
        if (self->is_retrying) {
            self->call.budget_ns = limit_retry(self, self->call.budget_ns);
        } else {
            self->first_try_ns = world->now_ns;
        }
        sim_call_begin(&self->call, self->gateway != NULL ? self->gateway : gateway, 0);
    }
}

void sim_actor_init(struct sim_actor *self, struct sim_world *world, const char *name,
                    uint32_t index) {
    sim_call_init(&self->call, world);
    self->call.done = on_done;
    self->step = (struct sim_event){.fire = on_step};
    prng_init(&self->prng, hash64(slice_make(name, strlen(name)), world->plan.seed) + index);
}

void sim_actor_deinit(struct sim_actor *self) {
    sim_world_cancel(self->call.world, &self->step);
    sim_call_deinit(&self->call);
}

void sim_actor_start(struct sim_actor *self) {
    sim_world_put(self->call.world, &self->step, self->call.world->now_ns + 1);
}

// --- Streams ---

bool sim_stream_is_open(const struct sim_stream *self) {
    return self->node != NULL && self->node->up && self->node->started_ns == self->node_started_ns;
}

static void on_stream_step(struct sim_world *world, struct sim_event *event) {
    struct sim_stream *self = (struct sim_stream *)event;
    sim_world_put(world, event, world->now_ns + AGAIN_NS);
    if (!sim_stream_is_open(self)) {
        self->node = sim_draw_gateway(world, &self->prng);
        if (self->node == NULL) { return; }
        self->node_started_ns = self->node->started_ns;
        sim_node_touch(self->node);
        self->open(self);
    } else if (!world->clients_stop && prng_chance(&self->prng, 1, 50)) {
        sim_node_touch(self->node);
        self->close(self);
        self->node = NULL;
    }
}

void sim_stream_start(struct sim_stream *self, struct sim_world *world, const char *name,
                      uint32_t index) {
    self->world = world;
    self->step.fire = on_stream_step;
    prng_init(&self->prng, hash64(slice_from_string(name), world->plan.seed) + index);
    sim_world_put(world, &self->step, world->now_ns + 1);
}
