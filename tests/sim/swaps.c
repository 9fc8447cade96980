// SPDX-License-Identifier: Apache-2.0
// The operator creates a keyspace, fills it, and swaps it in through any node. After a failure it
// checks that the old keyspace accepts writes, and tries again. Clients resolve the name rarely, as
// open transactions and gateways with an old catalog do.
#include "tests/sim/swaps.h"

#include "controlplane/catalog/catalog_removal.h"
#include "dataplane/base/assert.h"
#include "dataplane/shard/shard_keyspace.h"
#include "tests/sim/damage.h"
#include "tests/sim/world.h"

#include <string.h>

#define MS    UINT64_C(1000000)
#define NAME  "swapped"
#define TOPIC SLICE_LITERAL("jobs")
enum { POLL_MS = 5, CATALOG_WAIT_MS = 5000, REFUSALS = 7, SHARDS = 2 };
enum { KEY_SIZE = SHARD_KEYSPACE_PREFIX_SIZE + 2, FILLED = 'f', WRITTEN = 'w' };

static struct slice key_of(uint32_t keyspace, uint32_t shard, char letter, uint8_t out[KEY_SIZE]) {
    shard_keyspace_prefix(keyspace, out);
    out[SHARD_KEYSPACE_PREFIX_SIZE] = (uint8_t)('a' + shard);
    out[SHARD_KEYSPACE_PREFIX_SIZE + 1] = (uint8_t)letter;
    return slice_make(out, KEY_SIZE);
}

static void ask_write(struct sim_actor *actor, uint32_t keyspace, char letter, uint32_t first_shard,
                      uint32_t count) {
    uint8_t keys[SHARDS][KEY_SIZE];
    struct command_mutation puts[SHARDS];
    for (uint32_t i = 0; i < count; i++) {
        puts[i] = (struct command_mutation){
            COMMAND_PUT, key_of(keyspace, first_shard + i, letter, keys[i]), .value = TOPIC};
    }
    sim_call_set_commit(
        &actor->call,
        &(struct command_commit){sim_actor_id(actor), .mutation_count = count, .mutations = puts});
}

static struct codec_writer ask_catalog(struct sim_swaps *self) {
    return sim_call_set(&self->actor.call, COMMAND_CATALOG, SLICE_EMPTY);
}

static uint32_t holder_in(const struct catalog *catalog) {
    const struct catalog_keyspace *holder =
        catalog != NULL ? catalog_keyspace_by_name(catalog, SLICE_LITERAL(NAME)) : NULL;
    return holder != NULL ? holder->id : 0;
}

// --- The name ---

static void check_topic(struct sim_world *world, const struct catalog *catalog, uint32_t keyspace) {
    const uint32_t topic = catalog_topic(catalog_keyspace_by_id(catalog, keyspace), TOPIC);
    if (topic == 0 || catalog_topic_settings(catalog, keyspace, topic).refusals_max != REFUSALS) {
        sim_fail(world, "swaps: the new keyspace lacks a topic or its settings");
    }
}

// Notes when the name has moved. The swap itself may never learn of it.
static void follow_name(struct sim_world *world) {
    struct sim_swaps *self = &world->scenarios.swaps;
    const struct catalog *catalog = sim_newest_catalog(world);
    const uint32_t next = self->generations[self->count].keyspace;
    if (next == 0 || holder_in(catalog) != next) { return; }
    if (!self->may_rename) { sim_fail(world, "swaps: a swap applied after it was undone"); }
    check_topic(world, catalog, next);
    world->seen.milestones[SIM_MILESTONE_SWAP] |= self->count > 0 && !world->clients_stop;
    self->may_rename = false;
    self->count++;
}

// Only a later version unseals a keyspace, and then the rename must fail.
static void check_seal(struct sim_world *world, const struct sim_swap_generation *generation) {
    if (generation->replaced != 0 && generation->leaked >= generation->replaced) {
        sim_fail(world, "swaps: a keyspace served a request between its seal and its replacement");
    }
}

// --- Clients ---

static bool ask_client(struct sim_actor *actor) {
    struct sim_swap_client *self = (struct sim_swap_client *)actor;
    const struct sim_swaps *swaps = &actor->call.world->scenarios.swaps;
    follow_name(actor->call.world);
    if (swaps->count == 0) { return sim_actor_wait(actor, POLL_MS * MS * 10); }
    if (prng_chance(&actor->prng, 1, 3)) { self->generation = swaps->count - 1; }
    const struct sim_swap_generation *generation = &swaps->generations[self->generation];
    self->sealed = generation->sealed;
    self->must_fail = self->generation + 1 < swaps->count && !generation->may_leak;
    const uint32_t shard = (uint32_t)prng_below(&actor->prng, SHARDS);
    actor->budget_ns = 500 * MS + 8 * actor->call.world->plan.far_ns_max;
    if (prng_chance(&actor->prng, 3, 4)) {
        const bool spans = shard == 0 && prng_chance(&actor->prng, 1, 2);
        ask_write(actor, generation->keyspace, WRITTEN, shard, spans ? SHARDS : 1);
        return true;
    }
    uint8_t space[KEY_SIZE];
    const struct slice key = key_of(generation->keyspace, shard, FILLED, space);
    struct codec_writer w = sim_call_set(&actor->call, COMMAND_READ, key);
    command_read_encode(&w, &(struct command_read){{.consistency = COMMAND_STRONG}, 1, &key});
    return true;
}

static void told_client(struct sim_actor *actor, const struct router_result *result) {
    const struct sim_swap_client *self = (struct sim_swap_client *)actor;
    if (result == NULL || result->status != STATUS_OK) { return; }
    struct sim_swap_generation *generation =
        &actor->call.world->scenarios.swaps.generations[self->generation];
    if (self->sealed > generation->leaked) { generation->leaked = self->sealed; }
    check_seal(actor->call.world, generation);
    if (self->must_fail) {
        sim_fail(actor->call.world, "swaps: a replaced keyspace served a request that began later");
    }
    if (actor->call.call.kind != COMMAND_READ) { return; }
    struct codec_reader r;
    struct command_row row;
    codec_reader_init(&r, result->payload);
    if (command_read_row_decode(&r, &row) != STATUS_OK || !row.found) {
        sim_fail(actor->call.world, "swaps: a keyspace lacks a row that it was filled with");
    }
}

// --- One attempt ---

// Under faults, some deadlines are short enough to fail any phase.
static uint64_t draw_budget_ns(struct sim_swaps *self) {
    const struct sim_world *world = self->actor.call.world;
    return (10000 * MS + 40 * world->plan.far_ns_max) >>
           (world->clients_stop ? 0 : prng_between(&self->actor.prng, 2, 10));
}

static void begin(struct sim_swaps *self, const struct catalog *catalog) {
    struct catalog_alter_keyspace command = {self->generations[self->count].keyspace,
                                             CATALOG_ALTER_NAME, .name = NAME,
                                             .replaced = holder_in(catalog)};
    const uint32_t holder = self->count > 0 ? self->generations[self->count - 1].keyspace : 0;
    if (command.replaced != holder ||
        catalog_alter_keyspace_check(catalog, &command, &(struct err){0}) != STATUS_OK) {
        return;  // this node's catalog is old
    }
    command.deletion.since = hlc_from_wall(node_core_wall_us(self->actor.gateway->core));
    node_swap_init(&self->steps, &command);
    sim_fence_bind(&self->driver, self->actor.gateway);
    self->stage = SIM_SWAP_RUN;
}

static void end(struct sim_swaps *self) {
    struct sim_world *world = self->actor.call.world;
    const struct node_swap *steps = &self->steps;
    const bool crashed = steps->phase != NODE_SWAP_DONE;
    SIM_NOTE(world, self->driver.node, SIM_TRACE_FAULT, "swap", steps->command.keyspace,
             steps->phase, steps->err.status);
    sim_fence_drop(&self->driver);
    self->stage = crashed || steps->stays_sealed ? SIM_SWAP_UNSEAL : SIM_SWAP_PROBE;
}

// Returns the old generation if this attempt claims to have sealed it, at its newest known version.
static struct sim_swap_generation *sealed_generation(struct sim_swaps *self) {
    const struct node_swap *steps = &self->steps;
    for (uint32_t i = 0; steps->phase > NODE_SWAP_SEAL && i < self->count; i++) {
        struct sim_swap_generation *old = &self->generations[i];
        if (old->keyspace == steps->command.replaced && steps->unsealed == 0 &&
            steps->err.status == STATUS_OK && steps->command.replaced_version >= old->sealed) {
            return old;
        }
    }
    return NULL;
}

// Returns whether it has filled in a call.
static bool run(struct sim_swaps *self) {
    struct sim_world *world = self->actor.call.world;
    struct sim_node *node = self->actor.gateway = self->driver.node;
    struct fence_result result;
    if (sim_fence_is_lost(&self->driver)) {
        end(self);
        return false;
    }
    if (self->driver.job != NULL) {
        if (!sim_fence_poll(&self->driver, &result)) { return false; }
        node_swap_on_job(&self->steps, &result);
    }
    const struct catalog *catalog = node_core_catalog(node->core);
    if (sim_node_is_paused(node) ||
        (!node_swap_is_ready(&self->steps, catalog) && world->now_ns < self->wait_until_ns)) {
        return false;
    }
    struct codec_writer w = ask_catalog(self);
    struct fence_config job;
    const enum node_swap_request request = node_swap_request(&self->steps, catalog, &w, &job);
    struct sim_swap_generation *old = sealed_generation(self);
    if (old != NULL) { old->sealed = self->steps.command.replaced_version; }
    if (old != NULL && request == NODE_SWAP_NO_REQUEST) {
        old->replaced = old->sealed;
        check_seal(world, old);
    }
    if (request == NODE_SWAP_NO_REQUEST) { end(self); }
    if (request == NODE_SWAP_JOB) { sim_fence_begin(&self->driver, job, draw_budget_ns(self)); }
    if (request != NODE_SWAP_PROPOSAL) { return false; }
    self->actor.budget_ns = draw_budget_ns(self);
    if (self->steps.phase == NODE_SWAP_RENAME &&
        self->steps.command.keyspace == self->generations[self->count].keyspace) {
        self->may_rename = true;
        self->generations[self->count].may_be_bare |= self->steps.unmarked > 0;
        if (self->steps.unsealed > 0) { self->generations[self->count - 1].may_leak = true; }
    }
    return true;
}

static void told_step(struct sim_swaps *self, const struct router_result *result) {
    struct sim_world *world = self->actor.call.world;
    if (result == NULL || sim_fence_is_lost(&self->driver)) {
        end(self);
        return;
    }
    if (self->steps.phase == NODE_SWAP_UNDO && result->status == STATUS_OK) {
        world->seen.milestones[SIM_MILESTONE_SWAP_UNDONE] = true;
        follow_name(world);
        self->may_rename = false;
    }
    node_swap_on_proposal(&self->steps, result);
    self->wait_until_ns = world->now_ns + CATALOG_WAIT_MS * MS;
}

// --- The operator ---

static bool ask_creation(struct sim_swaps *self, const struct catalog *catalog) {
    const struct slice split = SLICE_LITERAL("b");
    struct catalog_create_keyspace command = {"restoring-t-00000000", .shard_count = SHARDS,
                                              .split_count = 1, .splits = &split};
    command.mode = self->actor.call.world->plan.strict ? SHARD_STRICT_TAG : 0;
    command.name[strlen(command.name) - 1] = (char)('0' + self->count);
    const struct catalog_keyspace *created =
        catalog_keyspace_by_name(catalog, slice_from_string(command.name));
    if (created != NULL) {
        self->generations[self->count].keyspace = created->id;
        self->stage = SIM_SWAP_FILL;
        return false;
    }
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        const struct node_id id = catalog_node_at(catalog, i)->id;
        if (sim_world_node(self->actor.call.world, id) != NULL) { continue; }
        command.unfit[command.unfit_count++] = id;
    }
    struct codec_writer w = ask_catalog(self);
    catalog_create_keyspace_encode(&w, &command);
    return true;
}

static bool ask_topic(struct sim_swaps *self, const struct catalog *catalog) {
    const struct catalog_keyspace *first =
        catalog_keyspace_by_id(catalog, self->generations[0].keyspace);
    const uint32_t topic = first != NULL ? catalog_topic(first, TOPIC) : 0;
    if (first == NULL || (self->stage == SIM_SWAP_SET_TOPIC && topic == 0)) { return false; }
    struct codec_writer w = ask_catalog(self);
    if (self->stage == SIM_SWAP_ADD_TOPIC) {
        catalog_create_topic_encode(&w, &(struct catalog_create_topic){first->id, TOPIC});
        return true;
    }
    struct catalog_alter_topic command = {first->id, topic, CATALOG_SET_REFUSALS_MAX,
                                          COMMAND_TOPIC_DEFAULT};
    command.settings.refusals_max = REFUSALS;
    catalog_alter_topic_encode(&w, &command);
    return true;
}

static bool ask_holder(struct sim_swaps *self) {
    if (self->count == 0) {
        self->stage = SIM_SWAP_BEGIN;
        return false;
    }
    const uint32_t holder = self->generations[self->count - 1].keyspace;
    if (self->stage == SIM_SWAP_PROBE) {
        ask_write(&self->actor, holder, WRITTEN, 0, SHARDS);
        return true;
    }
    struct codec_writer w = ask_catalog(self);
    catalog_alter_keyspace_encode(
        &w, &(struct catalog_alter_keyspace){holder, CATALOG_ALTER_NAME, .name = NAME});
    return true;
}

static bool ask_in_stage(struct sim_swaps *self, const struct catalog *catalog) {
    const uint32_t next = self->generations[self->count].keyspace;
    switch (self->stage) {
    case SIM_SWAP_CREATE:
        return ask_creation(self, catalog);
    case SIM_SWAP_FILL:
        ask_write(&self->actor, next, FILLED, 0, SHARDS);
        return true;
    case SIM_SWAP_ADD_TOPIC:
    case SIM_SWAP_SET_TOPIC:
        return ask_topic(self, catalog);
    case SIM_SWAP_BEGIN:
        if (next == 0) {  // an earlier attempt has applied after all
            self->stage = SIM_SWAP_PROBE;
        } else {
            begin(self, catalog);
        }
        return false;
    case SIM_SWAP_RUN:
        return run(self);
    case SIM_SWAP_UNSEAL:
    case SIM_SWAP_PROBE:
        return ask_holder(self);
    case SIM_SWAP_IDLE:
        break;
    }
    return false;
}

static bool ask(struct sim_actor *actor) {
    struct sim_swaps *self = (struct sim_swaps *)actor;
    struct sim_world *world = actor->call.world;
    follow_name(world);
    if (self->stage == SIM_SWAP_IDLE) {
        if (world->clients_stop || self->count == SIM_SWAPS_MAX) { return false; }
        self->stage = SIM_SWAP_CREATE;
    }
    actor->gateway = sim_draw_gateway(world, &actor->prng);
    actor->budget_ns = world->clients_stop ? SIM_FINAL_BUDGET_NS : 0;
    const bool is_usable = (world->broken >> actor->gateway->position & 1) == 0 &&
                           !sim_losses_is_outcast(actor->gateway);
    return (is_usable && ask_in_stage(self, node_core_catalog(actor->gateway->core))) ||
           sim_actor_wait(actor, POLL_MS * MS);
}

static void told(struct sim_actor *actor, const struct router_result *result) {
    struct sim_swaps *self = (struct sim_swaps *)actor;
    struct sim_swap_generation *next = &self->generations[self->count];
    actor->rest_ns = 0;
    if (self->stage == SIM_SWAP_RUN) {
        told_step(self, result);
        return;
    }
    if (result == NULL || self->stage == SIM_SWAP_CREATE) { return; }
    const bool exists =
        self->stage == SIM_SWAP_ADD_TOPIC && result->status == STATUS_ALREADY_EXISTS;
    if (result->status != STATUS_OK && !exists) { return; }
    if (self->stage == SIM_SWAP_FILL) {
        next->filled = result->certificate.timestamp;
        self->stage = self->count == 0 ? SIM_SWAP_ADD_TOPIC : SIM_SWAP_BEGIN;
    } else if (self->stage != SIM_SWAP_PROBE) {
        self->stage++;
    } else if (next->keyspace != 0) {
        self->stage = SIM_SWAP_BEGIN;
    } else {
        self->stage = SIM_SWAP_IDLE;
        actor->rest_ns = prng_below(&actor->prng, actor->call.world->plan.swap_every_ms * MS);
    }
}

// --- Phases ---

void sim_swaps_start(struct sim_world *world) {
    struct sim_swaps *self = &world->scenarios.swaps;
    self->actor = (struct sim_actor){.ask = ask, .told = told, .outlasts = true};
    sim_actor_init(&self->actor, world, "swaps", 0);
    if (world->plan.swap_every_ms != 0) { sim_actor_start(&self->actor); }
    for (uint32_t i = 0; i < SIM_SWAP_CLIENTS; i++) {
        struct sim_actor *client = &self->clients[i].actor;
        *client = (struct sim_actor){.ask = ask_client, .told = told_client};
        sim_actor_init(client, world, "swap clients", i);
        if (world->plan.swap_every_ms != 0) { sim_actor_start(client); }
    }
}

void sim_swaps_deinit(struct sim_world *world) {
    struct sim_swaps *self = &world->scenarios.swaps;
    sim_fence_drop(&self->driver);
    sim_actor_deinit(&self->actor);
    for (uint32_t i = 0; i < SIM_SWAP_CLIENTS; i++) {
        sim_actor_deinit(&self->clients[i].actor);
    }
}

static bool is_idle(struct sim_world *world) {
    return world->scenarios.swaps.stage == SIM_SWAP_IDLE;
}

void sim_swaps_settle(struct sim_world *world) {
    if (is_idle(world)) { return; }
    (void)sim_await(world, is_idle, "swap finished, and its keyspace writable");
}

bool sim_swaps_are_placing(const struct sim_world *world) {
    return world->scenarios.swaps.stage == SIM_SWAP_CREATE;
}

bool sim_swaps_own(const struct sim_world *world, uint32_t keyspace) {
    return world->plan.swap_every_ms != 0 && keyspace > world->keyspace && !shard_is_home(keyspace);
}

void sim_swaps_audit(struct sim_world *world) {
    const struct sim_swaps *self = &world->scenarios.swaps;
    for (uint32_t i = 0; i < self->count * SHARDS; i++) {
        const struct sim_swap_generation *generation = &self->generations[i / SHARDS];
        const bool is_last = i / SHARDS + 1 == self->count;
        if (!is_last &&
            catalog_keyspace_is_erased(sim_newest_catalog(world), generation->keyspace)) {
            continue;
        }
        uint8_t key[KEY_SIZE];
        struct shard_id shard;
        struct apply *state =
            sim_state_of(world, key_of(generation->keyspace, i % SHARDS, FILLED, key), &shard);
        const struct command_fence *fence = apply_fence(state, shard);
        if (hlc_before(apply_gc(state, shard), generation->filled)) {
            sim_fail(world, "swaps: a keyspace can be read from before it was filled");
        }
        if (!generation->may_be_bare && hlc_before(fence->created, generation->filled)) {
            sim_fail(world, "swaps: a keyspace cannot be watched from its beginning");
        }
        if (is_last && fence->sealed) { sim_fail(world, "swaps: the last keyspace is sealed"); }
    }
}
