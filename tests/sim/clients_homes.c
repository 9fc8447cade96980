// SPDX-License-Identifier: Apache-2.0
// Transaction n of a group puts the value n and adds 2^n, so a read shows whose writes survive.
// Most transactions go to the newest group. Older groups fall quiet, so later writes do not repair
// a divergence.
#include "tests/sim/clients_homes.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "tests/sim/world.h"
#include "txn/command/command_merge.h"
#include "txn/crdt/crdt.h"

#include <inttypes.h>

enum { WRITES_MAX = SIM_HOME_SLOT_COUNT - HOME_TXNS_MAX + 1, TXNS_PER_GROUP = 20, LETTERS = 6 };

// The first letter spreads a group over shards and scan pages.
struct slice sim_home_key(uint32_t keyspace, uint32_t group, uint32_t slot,
                          uint8_t out[SIM_KEY_SIZE]) {
    uint32_t size = SHARD_KEYSPACE_PREFIX_SIZE;
    shard_keyspace_prefix(keyspace, out);
    out[size++] = (uint8_t)('a' + (group + slot) % LETTERS);
    out[size++] = (uint8_t)group;
    out[size++] = (uint8_t)slot;
    return slice_make(out, size);
}

// --- Snapshots ---

void sim_home_load_expect(struct sim_world *world, uint32_t home, uint32_t source) {
    for (uint32_t i = 0; i < SIM_HOME_GROUPS; i++) {
        world->home_load.groups[i].known[home] = world->home_load.groups[i].known[source];
    }
}

uint32_t sim_home_required(const struct sim_world *world, uint32_t group, uint32_t home) {
    const uint32_t homes = world->homes.operator.drained[home] | 1U << home;
    uint32_t required = 0;
    for (uint32_t i = 0; i < SHARD_HOME_NUMBERS; i++) {
        if ((homes >> i & 1) != 0) { required |= world->home_load.groups[group].known[i]; }
    }
    return required;
}

void sim_home_ask_snapshot(struct sim_call *call, const struct sim_home_snapshot *snapshot,
                           enum command_consistency consistency) {
    uint8_t space[SIM_HOME_SLOT_COUNT][SIM_KEY_SIZE];
    struct slice keys[SIM_HOME_SLOT_COUNT + 1];
    for (uint32_t slot = 0; slot < SIM_HOME_SLOT_COUNT; slot++) {
        keys[slot] = sim_home_key(snapshot->keyspace, snapshot->group, slot, space[slot]);
    }
    keys[SIM_HOME_SLOT_COUNT] = slice_make(space[0], SHARD_KEYSPACE_PREFIX_SIZE);
    struct codec_writer w = sim_call_set(call, COMMAND_READ, keys[SIM_HOME_SLOT_COUNT]);
    command_read_encode(
        &w, &(struct command_read){{.consistency = consistency}, SIM_HOME_SLOT_COUNT + 1, keys});
}

struct values {
    uint64_t digest;
    uint32_t writers;
};

static void take_value(void *ctx, const struct crdt_value *value) {
    struct values *self = ctx;
    self->digest = hash64(value->value, self->digest + value->ts.v + value->home + value->type);
    if (value->value.size == 1 && value->value.data[0] < HOME_TXNS_MAX) {
        self->writers |= 1U << value->value.data[0];
    }
}

static int64_t number_of(struct slice value) {
    int64_t number = 0;
    const enum status st = command_merge_number(value, true, &number);
    ASSERT(st == STATUS_OK);
    return number;
}

static void take_row(struct sim_home_snapshot *self, uint32_t slot, const struct command_row *row) {
    struct values values = {self->digest + slot, 0};
    take_value(&values, &(struct crdt_value){.value = row->value});
    const enum status st = crdt_each_other(row, take_value, &values);
    ASSERT(st == STATUS_OK);
    self->digest = values.digest;
    if (slot < HOME_TXNS_MAX) { self->view.receipts |= 1U << slot; }
    if (slot == SIM_HOME_REGISTER) { self->view.items[HOME_REGISTER] = values.writers; }
    if (slot == SIM_HOME_STOCK) { self->view.stock = number_of(row->value); }
    if (slot == SIM_HOME_COUNTER) {
        self->view.items[HOME_COUNTER] = (uint32_t)number_of(row->value);
    }
    for (size_t i = 1; slot == SIM_HOME_SET && i < row->value.size; i += 2) {
        ASSERT(row->value.data[i] == HOME_ELEMENT_A || row->value.data[i] == HOME_ELEMENT_B);
        self->view.items[row->value.data[i]] = 1;
    }
}

void sim_home_check_snapshot(struct sim_world *world, struct sim_home_snapshot *snapshot,
                             struct slice rows, uint32_t partial_homes) {
    struct sim_home_group *group = &world->home_load.groups[snapshot->group];
    struct home_view *view = &snapshot->view;
    struct codec_reader r;
    struct command_row row;
    codec_reader_init(&r, rows);
    for (uint32_t slot = 0; slot <= SIM_HOME_SLOT_COUNT; slot++) {
        const enum status st = command_read_row_decode(&r, &row);
        ASSERT(st == STATUS_OK);
        if (row.found) { take_row(snapshot, slot, &row); }
    }
    view->home = shard_home_number(snapshot->keyspace);
    view->partial_homes = crdt_progress_is_uniform(row.meta) ? 0 : partial_homes;
    view->may_discard = world->homes.operator.has_forced;
    view->may_oversell = world->homes.operator.has_named_heir;
    group->known[view->home] |= view->receipts;
    SIM_NOTE(world, NULL, SIM_TRACE_PHASE, "home shows", view->home, snapshot->group,
             view->receipts);
    const char *violation = home_history_check(&group->history, view);
    if (violation == NULL) { return; }
    sim_fail(world,
             "homes: %s: home %u, group %u, receipts %x of %x, register %x, counter %x, "
             "stock %" PRId64 ", partial %x",
             violation, view->home, snapshot->group, view->receipts, view->required,
             view->items[HOME_REGISTER], view->items[HOME_COUNTER], view->stock,
             view->partial_homes);
}

static void ask_read(struct sim_home_client *client, uint32_t keyspace) {
    const struct sim_home_load *self = &client->actor.call.world->home_load;
    struct prng *prng = &client->actor.prng;
    uint32_t group = self->issued / TXNS_PER_GROUP;
    ASSERT(group < SIM_HOME_GROUPS);
    if (prng_chance(prng, 1, 3)) { group = (uint32_t)prng_below(prng, group + 1); }
    const bool strong = prng_chance(prng, 3, 4);
    client->snapshot = (struct sim_home_snapshot){.keyspace = keyspace, .group = group};
    if (strong) {
        client->snapshot.view.required =
            sim_home_required(client->actor.call.world, group, shard_home_number(keyspace));
    }
    sim_home_ask_snapshot(&client->actor.call, &client->snapshot,
                          strong ? COMMAND_STRONG : COMMAND_ANY);
}

// --- Transactions ---

struct draft {
    const struct sim_home_snapshot *snapshot;
    struct prng *prng;
    uint8_t number;
    struct home_txn txn;
    struct command_commit commit;
    uint8_t keys[WRITES_MAX][SIM_KEY_SIZE];
    struct buf merges[WRITES_MAX];
    struct command_mutation writes[WRITES_MAX];
    struct command_span reads[WRITES_MAX];
};

static void add_write(struct draft *self, uint32_t slot, enum command_mutation_kind kind) {
    const uint32_t i = self->commit.mutation_count++;
    buf_init(&self->merges[i], COMMAND_MERGE_SIZE_MAX);
    self->writes[i] = (struct command_mutation){
        kind, sim_home_key(self->snapshot->keyspace, self->snapshot->group, slot, self->keys[i]),
        .value = kind == COMMAND_PUT ? slice_make(&self->number, 1) : SLICE_EMPTY};
}

static void add_merge(struct draft *self, uint32_t slot, struct command_merge merge) {
    const uint32_t i = self->commit.mutation_count;
    add_write(self, slot, COMMAND_MERGE);
    struct codec_writer w = codec_rewrite(&self->merges[i]);
    command_merge_encode(&w, &merge);
    self->writes[i].value = buf_slice(&self->merges[i]);
}

// Notes that the latest write clears the item.
static void note_clear(struct draft *self, enum home_item item) {
    self->txn.clears[item] = true;
    if (!self->txn.validates) { return; }
    self->commit.snapshot = self->snapshot->ts;
    self->reads[self->commit.read_count++].start =
        self->writes[self->commit.mutation_count - 1].key;
}

static void draw_register(struct draft *self) {
    self->txn.adds[HOME_REGISTER] = prng_chance(self->prng, 2, 3);
    add_write(self, SIM_HOME_REGISTER,
              self->txn.adds[HOME_REGISTER] ? COMMAND_PUT : COMMAND_DELETE);
    note_clear(self, HOME_REGISTER);
}

static void draw_counter(struct draft *self) {
    if (prng_chance(self->prng, 1, 4)) {
        add_write(self, SIM_HOME_COUNTER, COMMAND_DELETE);
        note_clear(self, HOME_COUNTER);
        return;
    }
    self->txn.adds[HOME_COUNTER] = true;
    add_merge(self, SIM_HOME_COUNTER,
              (struct command_merge){COMMAND_MERGE_COUNTER, .amount = INT64_C(1) << self->number});
}

static void draw_set(struct draft *self) {
    if (prng_chance(self->prng, 1, 8)) {
        add_write(self, SIM_HOME_SET, COMMAND_DELETE);
        note_clear(self, HOME_ELEMENT_A);
        self->txn.clears[HOME_ELEMENT_B] = true;
        return;
    }
    const uint8_t item = (uint8_t)prng_between(self->prng, HOME_ELEMENT_A, HOME_ELEMENT_B);
    const bool removes = prng_chance(self->prng, 1, 2);
    add_merge(self, SIM_HOME_SET,
              (struct command_merge){COMMAND_MERGE_SET, removes, .element = slice_make(&item, 1)});
    self->txn.adds[item] = !removes;
    if (removes) { note_clear(self, (enum home_item)item); }
}

static void draw_stock(struct draft *self) {
    const bool is_empty = self->snapshot->view.stock == 0;
    if (prng_chance(self->prng, 1, is_empty ? 4 : 16)) {
        add_write(self, SIM_HOME_STOCK, COMMAND_DELETE);
        self->txn.deletes_stock = true;
        return;
    }
    self->txn.stock = is_empty ? (int64_t)prng_between(self->prng, 1, 6)
                               : -(int64_t)prng_between(self->prng, 1, 2);
    add_merge(
        self, SIM_HOME_STOCK,
        (struct command_merge){COMMAND_MERGE_COUNTER, .has_min = true, .amount = self->txn.stock});
}

static void draw_mixed(struct draft *self) {
    if (prng_chance(self->prng, 1, 2)) {
        add_write(self, SIM_HOME_MIXED,
                  prng_chance(self->prng, 1, 3) ? COMMAND_PUT : COMMAND_DELETE);
        return;
    }
    struct command_merge merge = {
        .type = (enum command_merge_type)prng_between(self->prng, 1, COMMAND_MERGE_REGISTER)};
    if (command_merge_is_counter(&merge)) {
        merge.amount = 1;
        merge.has_min = merge.type == COMMAND_MERGE_COUNTER && prng_chance(self->prng, 1, 3);
    } else {
        merge.element = slice_make(&self->number, 1);
    }
    add_merge(self, SIM_HOME_MIXED, merge);
}

static void ask_commit(struct sim_home_client *client, struct home_history *history) {
    struct sim_world *world = client->actor.call.world;
    struct prng *prng = &client->actor.prng;
    struct draft draft = {&client->snapshot, prng, .number = (uint8_t)history->count};
    draft.commit = (struct command_commit){sim_actor_id(&client->actor), .reads = draft.reads,
                                           .mutations = draft.writes};
    draft.txn.validates = client->snapshot.ts.v != 0 && prng_chance(prng, 2, 3);
    add_write(&draft, draft.number, COMMAND_PUT);
    if (prng_chance(prng, 1, 3)) { draw_register(&draft); }
    if (prng_chance(prng, 1, 2)) { draw_counter(&draft); }
    if (prng_chance(prng, 1, 3)) { draw_set(&draft); }
    if (prng_chance(prng, 1, 3)) { draw_stock(&draft); }
    if (prng_chance(prng, 1, 5)) { draw_mixed(&draft); }
    sim_call_set_commit(&client->actor.call, &draft.commit);
    for (uint32_t i = 0; i < draft.commit.mutation_count; i++) {
        buf_deinit(&draft.merges[i]);
    }
    client->txn = home_history_add(history, draft.txn, &client->snapshot.view);
    client->committed = HLC_ZERO;
    world->home_load.issued++;
    world->home_load.allowance[client->region]--;
    SIM_NOTE(world, NULL, SIM_TRACE_PHASE, "home writes", client->snapshot.view.home,
             client->snapshot.group, client->txn);
}

static void take_outcome(struct sim_home_client *client, const struct router_result *result) {
    struct sim_world *world = client->actor.call.world;
    struct sim_home_group *group = &world->home_load.groups[client->snapshot.group];
    struct command_outcome outcome;
    struct codec_reader r;
    codec_reader_init(&r, result->payload);
    const bool refused =
        result->status == STATUS_CONDITION_FAILED || result->status == STATUS_FAILED_PRECONDITION;
    if (result->status == STATUS_INVALID_ARGUMENT || result->status == STATUS_CORRUPT) {
        sim_fail(world, "homes: a valid commit failed: %.*s", (int)result->detail.size,
                 (const char *)result->detail.data);
    } else if (refused && result->certificate.method != COMMAND_METHOD_NONE) {
        group->history.refused |= 1U << client->txn;
    } else if (result->status == STATUS_OK) {
        const enum status st = command_outcome_decode(&r, &outcome);
        ASSERT(st == STATUS_OK);
        if (client->committed.v != 0 && !hlc_equal(client->committed, outcome.timestamp)) {
            sim_fail(world, "homes: a retry committed again");
        }
        client->committed = outcome.timestamp;
        group->known[client->snapshot.view.home] |= 1U << client->txn;
        world->home_load.commits[client->region]++;
        world->seen.features[SIM_FEATURE_HOMES] |= !world->clients_stop;
    }
}

// --- Clients ---

static bool ask(struct sim_actor *actor) {
    struct sim_home_client *client = (struct sim_home_client *)actor;
    struct sim_world *world = actor->call.world;
    struct sim_home_load *self = &world->home_load;
    struct home_history *history = &self->groups[client->snapshot.group].history;
    if (self->allowance[client->region] == 0) { return false; }
    if (client->next == SIM_HOME_RETRIES && !sim_actor_retry(actor)) {
        client->next = SIM_HOME_READS;
    }
    if (client->next == SIM_HOME_RETRIES && !self->stays_local) { return true; }
    actor->gateway = sim_homes_gateway(world, client->region, &actor->prng);
    const uint32_t keyspace = actor->gateway != NULL ? sim_homes_of_node(actor->gateway) : 0;
    if (keyspace == 0) {
        sim_world_put(world, &actor->step, world->now_ns + UINT64_C(100000000));
        return false;
    }
    if (client->next == SIM_HOME_COMMITS && history->count < HOME_TXNS_MAX) {
        ask_commit(client, history);
    } else if (client->next != SIM_HOME_RETRIES) {
        ask_read(client, keyspace);
    }
    return true;
}

static void told(struct sim_actor *actor, const struct router_result *result) {
    struct sim_home_client *client = (struct sim_home_client *)actor;
    struct sim_world *world = actor->call.world;
    const bool ok = result != NULL && result->status == STATUS_OK;
    client->next = SIM_HOME_READS;
    actor->gateway = NULL;
    actor->rest_ns = 0;
    if (actor->call.call.kind == COMMAND_COMMIT) {
        if (result != NULL) { take_outcome(client, result); }
        if (prng_chance(&actor->prng, 1, ok ? 8 : 2)) { client->next = SIM_HOME_RETRIES; }
        // Spreads the transactions over the time with faults.
        if (!actor->outlasts) {
            actor->rest_ns = prng_below(&actor->prng, world->plan.fault_ns / 20);
        }
    } else if (ok) {
        client->snapshot.ts = result->certificate.timestamp;
        sim_home_check_snapshot(world, &client->snapshot, result->payload,
                                ~(1U << shard_home_number(client->snapshot.keyspace)));
        client->next = SIM_HOME_COMMITS;
    }
}

void sim_home_load_init(struct sim_world *world) {
    for (uint32_t i = 0; i < 2 * world->plan.region_count; i++) {
        struct sim_home_client *client = &world->home_load.clients[i];
        *client = (struct sim_home_client){{.ask = ask, .told = told}, .region = i / 2};
        sim_actor_init(&client->actor, world, "homes", i);
    }
}

void sim_home_load_deinit(struct sim_world *world) {
    for (uint32_t i = 0; i < 2 * world->plan.region_count; i++) {
        sim_actor_deinit(&world->home_load.clients[i].actor);
    }
}

void sim_home_load_start(struct sim_world *world, uint32_t txns, bool stays_local) {
    struct sim_home_load *self = &world->home_load;
    self->stays_local = stays_local;
    for (uint32_t i = 0; i < 2 * world->plan.region_count; i++) {
        struct sim_home_client *client = &self->clients[i];
        self->allowance[client->region] = txns / world->plan.region_count;
        self->commits[client->region] = 0;
        client->next = SIM_HOME_READS;
        client->actor.outlasts = stays_local;
        client->actor.budget_ns = stays_local ? UINT64_C(5000000000) : 0;
        sim_actor_start(&client->actor);
    }
}

bool sim_home_load_is_idle(struct sim_world *world) {
    for (uint32_t i = 0; i < 2 * world->plan.region_count; i++) {
        if (world->home_load.clients[i].actor.call.active) { return false; }
    }
    return true;
}
