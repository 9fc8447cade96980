// SPDX-License-Identifier: Apache-2.0
// Commits and counts take turns. The counts also meet the keys of all other loads.
#include "tests/sim/clients_counts.h"

#include "dataplane/base/assert.h"
#include "tests/sim/world.h"

#include <inttypes.h>

static void ask_commit(struct sim_counts *self, const struct sim_world *world) {
    uint8_t keys[SIM_SHARDS_MAX][SIM_KEY_SIZE];
    struct command_mutation puts[SIM_SHARDS_MAX];
    struct command_commit commit = {.txn = sim_actor_id(&self->actor), .mutations = puts};
    const uint32_t all = (UINT32_C(1) << world->plan.shard_count) - 1;
    self->written = (uint32_t)prng_between(&self->actor.prng, 1, all);
    self->commits++;
    for (uint32_t shard = 0; shard < world->plan.shard_count; shard++) {
        if ((self->written >> shard & 1) == 0) { continue; }
        puts[commit.mutation_count++] = (struct command_mutation){
            COMMAND_PUT, sim_load_key(world, shard, 'C', self->commits, keys[shard]),
            .value = SLICE_EMPTY};
    }
    sim_call_set_commit(&self->actor.call, &commit);
}

static void ask_count(struct sim_counts *self, const struct sim_world *world) {
    struct prng *prng = &self->actor.prng;
    struct sim_count *count = &self->counts[self->count];
    uint8_t start[SIM_KEY_SIZE];
    uint8_t end[SIM_KEY_SIZE];
    count->first = (uint32_t)prng_below(prng, world->plan.shard_count);
    count->last = (uint32_t)prng_between(prng, count->first, world->plan.shard_count - 1);
    count->strong = prng_chance(prng, 3, 4);
    const struct command_scan scan = {
        .snapshot = {.consistency = count->strong ? COMMAND_STRONG : COMMAND_ANY},
        .start = sim_shard_start(world, count->first, start),
        .end = sim_shard_start(world, count->last + 1, end),
        .row_limit = 1};
    struct codec_writer w = sim_call_set(&self->actor.call, COMMAND_COUNT_ROWS, scan.start);
    command_scan_encode(&w, &scan);
    ASSERT(w.status == STATUS_OK);
}

static bool ask(struct sim_actor *actor) {
    struct sim_counts *self = (struct sim_counts *)actor;
    if (self->count == SIM_COUNTS_MAX) { return false; }
    (actor->call.call.kind == COMMAND_COMMIT ? ask_count : ask_commit)(self, actor->call.world);
    return true;
}

static void told(struct sim_actor *actor, const struct router_result *result) {
    struct sim_counts *self = (struct sim_counts *)actor;
    if (result == NULL || result->status != STATUS_OK) { return; }
    const struct hlc_ts at = result->certificate.timestamp;
    if (actor->call.call.kind == COMMAND_COMMIT) {
        for (uint32_t shard = 0; shard < SIM_SHARDS_MAX; shard++) {
            if ((self->written >> shard & 1) == 0) { continue; }
            self->acknowledged[shard] = hlc_larger(self->acknowledged[shard], at);
        }
        return;
    }
    struct sim_count *count = &self->counts[self->count++];
    struct codec_reader r;
    codec_reader_init(&r, result->payload);
    count->rows = codec_get_varint(&r);
    count->snapshot = at;
    for (uint32_t shard = count->first; count->strong && shard <= count->last; shard++) {
        if (!hlc_before(at, self->acknowledged[shard])) { continue; }
        sim_fail(actor->call.world, "counts: a strong count lies below an acknowledged commit");
    }
}

void sim_counts_init(struct sim_counts *self, struct sim_world *world) {
    *self = (struct sim_counts){.actor = {.ask = ask, .told = told}};
    sim_actor_init(&self->actor, world, "counts", 0);
}

static bool add_row(void *rows, struct slice key, const struct mvcc_version *version) {
    (void)key;
    (void)version;
    ++*(uint64_t *)rows;
    return true;
}

void sim_counts_audit(struct sim_counts *self) {
    struct sim_world *world = self->actor.call.world;
    for (const struct sim_count *count = self->counts; count < self->counts + self->count;
         count++) {
        uint64_t rows = 0;
        uint8_t keys[2][SIM_KEY_SIZE];
        const struct slice end = sim_shard_start(world, count->last + 1, keys[1]);
        struct mvcc_scan scan = {.start = sim_shard_start(world, count->first, keys[0]),
                                 .ts = count->snapshot,
                                 .visit = add_row,
                                 .ctx = &rows};
        for (; slice_compare(scan.start, end) < 0; scan.start = scan.end) {
            struct shard_id id;
            scan.end = sim_piece_end(world, scan.start, end);
            const enum status st =
                mvcc_scan(apply_reader(sim_state_of(world, scan.start, &id)), &scan);
            ASSERT(st == STATUS_OK);
        }
        if (rows == count->rows) { continue; }
        sim_fail(world,
                 "counts: %" PRIu64 " rows were counted at %" PRIu64 ", %" PRIu64 " are there",
                 count->rows, count->snapshot.v, rows);
        return;
    }
}
