// SPDX-License-Identifier: Apache-2.0
// Two requests under one id go out within a moment of each other. Each puts a key of its own into
// every shard that it was drawn to write, so the stores tell afterwards which of them committed.
#include "tests/sim/clients_ids.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "tests/sim/actor.h"
#include "tests/sim/world.h"
#include "txn/command/command_id.h"

#include <string.h>

enum { KEY_SIZE = 12 };
#define APART_NS_MAX UINT64_C(300000000)
#define AGAIN_NS     UINT64_C(50000000)

static struct txn_id id_of(const struct sim_ids *self, uint32_t pair) {
    const uint64_t parts[2] = {hash64_u64(self->world->plan.seed ^ UINT64_C(0x696473)), pair + 1};
    struct txn_id id;
    memcpy(id.v, parts, sizeof(id.v));
    return id;
}

static struct slice key_of(const struct sim_ids *self, uint32_t pair, uint32_t request,
                           uint32_t shard, uint8_t out[KEY_SIZE]) {
    uint32_t size = 0;
    for (; size < SHARD_KEYSPACE_PREFIX_SIZE; size++) {
        out[size] =
            (uint8_t)(self->world->keyspace >> (8 * (SHARD_KEYSPACE_PREFIX_SIZE - 1 - size)));
    }
    out[size++] = (uint8_t)('a' + shard);
    out[size++] = 'I';
    out[size++] = (uint8_t)('0' + (self->pairs[pair].same ? 0 : request));
    out[size++] = (uint8_t)(pair >> 8);
    out[size++] = (uint8_t)pair;
    return slice_make(out, size);
}

// --- Requests ---

static uint64_t limit_budget(const struct sim_ids *self, uint64_t budget_ns) {
    const uint64_t after_ns = self->world->now_ns - self->begun_ns + APART_NS_MAX;
    return sim_plan_budget(&self->world->plan, after_ns, budget_ns);
}

static void send(struct sim_ids *self, uint32_t which, struct sim_node *gateway) {
    struct sim_call *call = &self->calls[which].call;
    const uint64_t most = self->world->plan.deadline_ns_max;
    call->budget_ns = limit_budget(self, prng_between(&self->prng, most / 4, most));
    self->under_way++;
    sim_call_begin(call, gateway, prng_below(&self->prng, APART_NS_MAX));
}

// The puts begin at any of the shards and go round: the first key decides which is the home.
static void encode_commit(struct sim_ids *self, uint32_t which) {
    struct sim_call *call = &self->calls[which].call;
    const uint32_t pair = self->count - 1;
    const uint32_t shards = self->world->plan.shard_count;
    const uint32_t first = (uint32_t)prng_below(&self->prng, shards);
    uint8_t keys[SIM_SHARDS_MAX][KEY_SIZE];
    struct command_mutation puts[SIM_SHARDS_MAX];
    struct command_commit commit = {.txn = id_of(self, pair), .mutations = puts};
    for (uint32_t i = 0; i < shards; i++) {
        const uint32_t shard = (first + i) % shards;
        if ((self->pairs[pair].shards[which] >> shard & 1) == 0) { continue; }
        const uint32_t at = commit.mutation_count++;
        const struct slice key = key_of(self, pair, which, shard, keys[at]);
        puts[at] = (struct command_mutation){COMMAND_PUT, key, .value = SLICE_LITERAL("id")};
    }
    // Only this request writes the key, so the condition fails.
    const struct command_condition exists = {COMMAND_EXISTS,
                                             .key = puts[commit.mutation_count - 1].key};
    if (which == 0 && self->pairs[pair].has_condition) {
        commit.condition_count = 1;
        commit.conditions = &exists;
    }
    sim_call_set_commit(call, &commit);
    if (!self->pairs[pair].is_registered) { return; }
    uint8_t id_key[COMMAND_ID_KEY_SIZE];
    struct codec_writer w = codec_rewrite(&call->payload);
    command_registration_encode(
        &w,
        &(struct command_registration){
            .user = 1 + which, .key = command_id_key(self->world->keyspace, commit.txn, id_key)});
    command_commit_encode(&w, &commit);
    ASSERT(w.status == STATUS_OK);
}

static void begin_pair(struct sim_ids *self, struct sim_node *gateway) {
    struct sim_ids_pair *pair = &self->pairs[self->count++];
    const uint32_t all = (UINT32_C(1) << self->world->plan.shard_count) - 1;
    *pair = (struct sim_ids_pair){.same = prng_chance(&self->prng, 1, 4)};
    for (uint32_t i = 0; i < SIM_IDS_REQUESTS; i++) {
        pair->shards[i] = 1 + (uint32_t)prng_below(&self->prng, all);
    }
    if (pair->same) { pair->shards[1] = pair->shards[0]; }
    // The others stand for requests from before an upgrade.
    pair->is_registered = self->count % 4 != 0 &&
                          node_core_cluster_version(gateway->core) >= CLUSTER_VERSION_REQUEST_IDS;
    pair->has_condition = pair->is_registered && !pair->same && self->count % 3 == 0;
    self->settling = false;
    self->begun_ns = self->world->now_ns;
    for (uint32_t i = 0; i < SIM_IDS_REQUESTS; i++) {
        encode_commit(self, i);
        struct sim_node *other = sim_draw_gateway(self->world, &self->prng);
        send(self, i, other != NULL ? other : gateway);
    }
}

static void settle(struct sim_ids *self, struct sim_node *gateway) {
    struct sim_call *call = &self->calls[0].call;
    const uint32_t pair = self->count - 1;
    const struct command_resolution item = {.txn = id_of(self, pair),
                                            .decision = COMMAND_DECIDE_SETTLE};
    uint8_t key[KEY_SIZE];
    self->settling = true;
    self->pairs[pair].settled_at = (uint32_t)prng_below(&self->prng, self->world->plan.shard_count);
    struct codec_writer w = sim_call_set(call, COMMAND_RESOLVE,
                                         key_of(self, pair, 0, self->pairs[pair].settled_at, key));
    command_resolve_begin(&w, 1);
    command_resolution_encode(&w, &item);
    ASSERT(w.status == STATUS_OK);
    call->settles_everywhere = true;
    send(self, 0, gateway);
}

// --- Answers ---

static void note_settled(struct sim_ids_pair *pair, const struct router_result *result) {
    struct codec_reader r;
    struct command_txn_answer answer;
    codec_reader_init(&r, result->payload);
    if (result->status != STATUS_OK || command_txn_answer_decode(&r, &answer) != STATUS_OK ||
        !answer.has_outcome) {
        return;
    }
    const bool committed = answer.outcome.status == STATUS_OK;
    pair->settled = committed ? SIM_IDS_COMMITTED : SIM_IDS_REFUSED;
}

static void call_done(struct sim_call *call, const struct router_result *result) {
    struct sim_ids_call *which = (struct sim_ids_call *)call;
    struct sim_ids *self = which->ids;
    struct sim_ids_pair *pair = &self->pairs[self->count - 1];
    const uint32_t request = (uint32_t)(which - self->calls);
    ASSERT(self->under_way > 0);
    self->under_way--;
    if (result != NULL && self->settling) {
        note_settled(pair, result);
    } else if (result != NULL && result->status == STATUS_OK) {
        self->world->seen.features[SIM_FEATURE_IDS] = true;
        pair->told[request] = SIM_IDS_COMMITTED;
        pair->at[request] = result->certificate.timestamp;
    } else if (result != NULL && result->status != STATUS_UNKNOWN_OUTCOME) {
        pair->told[request] = SIM_IDS_REFUSED;
        pair->is_rejected |= result->status == STATUS_CONDITION_FAILED;
        pair->mistaken |= pair->same && result->status == STATUS_INVALID_ARGUMENT;
    }
    if (self->under_way > 0) { return; }
    const uint64_t pause_ns = prng_between(&self->prng, 1, self->world->plan.think_ns_max + 1);
    sim_world_put(self->world, &self->step, self->world->now_ns + pause_ns);
}

static void on_step(struct sim_world *world, struct sim_event *event) {
    struct sim_ids *self =
        (struct sim_ids *)(void *)((char *)event - offsetof(struct sim_ids, step));
    if (world->clients_stop || self->count == SIM_IDS_MAX) { return; }
    struct sim_node *gateway = sim_draw_gateway(world, &self->prng);
    if (gateway == NULL) {
        sim_world_put(world, &self->step, world->now_ns + AGAIN_NS);
    } else if (self->count > 0 && !self->settling && limit_budget(self, UINT64_MAX) > 0 &&
               prng_chance(&self->prng, 1, 2)) {
        settle(self, gateway);
    } else {
        begin_pair(self, gateway);
    }
}

// --- Life ---

void sim_ids_init(struct sim_ids *self, struct sim_world *world) {
    *self = (struct sim_ids){.world = world, .step = {.fire = on_step}};
    prng_init(&self->prng, hash64_u64(world->plan.seed ^ UINT64_C(0x74776f696473)));
    for (uint32_t i = 0; i < SIM_IDS_REQUESTS; i++) {
        sim_call_init(&self->calls[i].call, world);
        self->calls[i].call.done = call_done;
        self->calls[i].ids = self;
    }
}

void sim_ids_deinit(struct sim_ids *self) {
    sim_world_cancel(self->world, &self->step);
    for (uint32_t i = 0; i < SIM_IDS_REQUESTS; i++) {
        sim_call_deinit(&self->calls[i].call);
    }
}

void sim_ids_start(struct sim_ids *self) {
    if (self->world->plan.ids) { sim_world_put(self->world, &self->step, self->world->now_ns + 1); }
}

// --- The judge ---

struct found {
    uint32_t shards;  // that hold the request's key
    bool open;        // it is prepared somewhere
};

static struct found look(struct sim_ids *self, uint32_t pair, uint32_t request) {
    struct sim_world *world = self->world;
    struct found found = {0};
    for (uint32_t shard = 0; shard < world->plan.shard_count; shard++) {
        uint8_t space[KEY_SIZE];
        const struct slice key = key_of(self, pair, request, shard, space);
        struct shard_id at;
        struct apply *apply = sim_state_of(world, key, &at);
        struct mvcc_version version;
        const enum status st = mvcc_read(apply_reader(apply), key, HLC_MAX, &version);
        ASSERT(st == STATUS_OK || st == STATUS_NOT_FOUND);
        found.shards |= (uint32_t)(st == STATUS_OK) << shard;
        found.open =
            found.open || lock_table_find(apply_locks(apply, at), id_of(self, pair)) != NULL;
    }
    return found;
}

static const char *judge(const struct sim_ids_pair *pair, const struct found found[2]) {
    if (pair->mistaken) { return "was taken for another request"; }
    const bool there[] = {found[0].shards != 0, found[1].shards != 0};
    for (uint32_t i = 0; i < SIM_IDS_REQUESTS; i++) {
        if (there[i] && found[i].shards != pair->shards[i]) { return "is there by half"; }
        if (!there[i] && pair->told[i] == SIM_IDS_COMMITTED) { return "was acknowledged"; }
        if (there[i] && pair->told[i] == SIM_IDS_REFUSED && !pair->same) { return "was refused"; }
        if (there[i] && pair->settled == SIM_IDS_REFUSED) { return "was settled"; }
    }
    if (pair->is_rejected && there[1]) { return "was rejected, and committed another request"; }
    if (pair->settled == SIM_IDS_COMMITTED && !there[0] && !there[1]) {
        return "was settled as committed";
    }
    const bool both = pair->told[0] == SIM_IDS_COMMITTED && pair->told[1] == SIM_IDS_COMMITTED;
    if (pair->same) {
        return both && !hlc_equal(pair->at[0], pair->at[1]) ? "committed twice" : NULL;
    }
    const bool meet = pair->is_registered || (pair->shards[0] & pair->shards[1]) != 0;
    return meet && there[0] && there[1] ? "committed for two requests" : NULL;
}

void sim_ids_audit(struct sim_ids *self) {
    for (uint32_t i = 0; i < self->count; i++) {
        const struct sim_ids_pair *pair = &self->pairs[i];
        const struct found found[] = {look(self, i, 0), look(self, i, 1)};
        if (found[0].open || found[1].open) { continue; }
        const char *wrong = judge(pair, found);
        if (wrong == NULL) { continue; }
        sim_fail(self->world,
                 "ids: pair %u %s: wanted %x and %x, found %x and %x, told %d and %d, settled %d "
                 "at %u",
                 i, wrong, pair->shards[0], pair->shards[1], found[0].shards, found[1].shards,
                 (int)pair->told[0], (int)pair->told[1], (int)pair->settled, pair->settled_at);
        return;
    }
}
