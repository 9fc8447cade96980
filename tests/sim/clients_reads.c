// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/clients_reads.h"

#include "dataplane/base/minmax.h"
#include "tests/sim/world.h"
#include "txn/gateway/gateway_partial.h"

#include <inttypes.h>

static struct slice key_of(const struct sim_world *world, uint32_t key, uint8_t out[SIM_KEY_SIZE]) {
    return key % 2 == 0 ? sim_load_key(world, key / 2, 'D', 0, out)
                        : sim_restored_key(world, key / 2, out);
}

// --- The writer ---

static bool ask_write(struct sim_actor *actor) {
    struct sim_world *world = actor->call.world;
    struct sim_reads *self = &world->scenarios.reads;
    if (self->write_count == SIM_READ_WRITES_MAX) { return false; }
    struct sim_read_write *write = &self->writes[self->write_count];
    write->txn = sim_actor_id(actor);
    write->shards = (uint32_t)prng_between(&actor->prng, 1, (1U << world->plan.shard_count) - 1);
    uint8_t keys[SIM_SHARDS_MAX][SIM_KEY_SIZE];
    struct command_mutation puts[SIM_SHARDS_MAX];
    struct command_commit commit = {.txn = write->txn, .mutations = puts};
    for (uint32_t shard = 0; shard < world->plan.shard_count; shard++) {
        if ((write->shards >> shard & 1) == 0) { continue; }
        puts[commit.mutation_count++] =
            (struct command_mutation){COMMAND_PUT, .key = key_of(world, 2 * shard, keys[shard])};
    }
    sim_call_set_commit(&actor->call, &commit);
    return true;
}

static void told_write(struct sim_actor *actor, const struct router_result *result) {
    struct sim_reads *self = &actor->call.world->scenarios.reads;
    if (result == NULL || result->status != STATUS_OK) { return; }
    struct sim_read_write *write = &self->writes[self->write_count++];
    write->ts = result->certificate.timestamp;
    write->acknowledged_ns = actor->call.world->now_ns;
}

// --- Readers ---

void sim_reads_turn(struct sim_node *node) {
    struct sim_world *world = node->world;
    struct sim_reads *self = &world->scenarios.reads;
    if (world->plan.read_age_ms == 0 || !node->up) { return; }
    const struct catalog_keyspace *keyspace =
        catalog_keyspace_by_id(node_core_catalog(node->core), world->keyspace);
    if (keyspace == NULL || keyspace->policy.max_read_age_ms == 0) {
        self->unlimited_ns = world->now_ns;
    }
    const uint64_t true_us = sim_true_wall_us(world);
    self->lag_us = max_u64(self->lag_us, true_us - min_u64(true_us, sim_node_wall_us(node)));
}

static bool ask_read(struct sim_actor *actor) {
    static const enum command_consistency levels[] = {COMMAND_STRONG, COMMAND_ANY, COMMAND_ANY,
                                                      COMMAND_SESSION};
    struct sim_world *world = actor->call.world;
    struct sim_read *read = &((struct sim_reader *)actor)->read;
    if (world->scenarios.reads.read_count + SIM_READERS > SIM_READS_MAX) { return false; }
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        sim_reads_turn(&world->nodes[i]);
    }
    struct command_snapshot snapshot = {.consistency = levels[prng_below(&actor->prng, 4)]};
    if (snapshot.consistency == COMMAND_SESSION) {
        snapshot.at_least = world->scenarios.reads.writes[0].ts;
    }
    *read = (struct sim_read){.end = 2 * world->plan.shard_count,
                              .is_strong = snapshot.consistency == COMMAND_STRONG,
                              .begun_ns = world->now_ns,
                              .begun_wall_us = sim_true_wall_us(world)};
    if (prng_chance(&actor->prng, 1, 3)) {
        read->first = 2 * (uint32_t)prng_below(&actor->prng, world->plan.shard_count);
        read->end = read->first + 1;
    }
    uint8_t space[SIM_READ_KEYS_MAX][SIM_KEY_SIZE];
    struct slice keys[SIM_READ_KEYS_MAX] = {0};
    for (uint32_t key = read->first; key < read->end; key++) {
        keys[key] = key_of(world, key, space[key]);
    }
    struct codec_writer w = sim_call_set(&actor->call, COMMAND_READ, keys[read->first]);
    command_read_encode(
        &w, &(struct command_read){snapshot, read->end - read->first, keys + read->first});
    w = codec_rewrite(&actor->call.key_high);
    codec_put_raw(&w, keys[read->end - 1]);
    const bool is_partial = world->plan.partial_reads && prng_chance(&actor->prng, 3, 4);
    actor->call.partial_ms = is_partial ? 4U << prng_below(&actor->prng, 8) : 0;
    return true;
}

static bool is_in_gap(struct slice gaps, struct slice key) {
    struct codec_reader r;
    codec_reader_init(&r, gaps);
    for (struct gateway_gap gap; gateway_gap_next(&r, &gap);) {
        if (slice_compare(gap.start, key) <= 0 && slice_compare(key, gap.end) < 0) { return true; }
    }
    return false;
}

static void take_rows(struct sim_world *world, struct sim_read *read,
                      const struct router_result *result) {
    struct codec_reader r;
    int restored = -1;
    codec_reader_init(&r, result->payload);
    for (uint32_t key = read->first; key < read->end; key++) {
        uint8_t space[SIM_KEY_SIZE];
        struct command_row row;
        read->has_row[key] = result->gaps.size == 0 || codec_get_u8(&r) == 0;
        if (command_read_row_decode(&r, &row) != STATUS_OK ||
            read->has_row[key] == is_in_gap(result->gaps, key_of(world, key, space))) {
            sim_fail(world, "reads: the rows do not match the gaps");
            return;
        }
        if (!read->has_row[key]) { continue; }
        world->seen.milestones[SIM_MILESTONE_PARTIAL_READ] |= result->gaps.size > 0;
        read->versions[key] = row.found ? row.version : HLC_ZERO;
        if (key % 2 == 0) { continue; }
        const int value = row.found ? row.value.data[0] : 0;
        if (restored >= 0 && value != restored) {
            sim_fail(world, "reads: half of a restore is visible");
        }
        restored = value;
    }
}

static bool misses_write(const struct sim_reads *self, const struct sim_read *read,
                         uint64_t age_ns) {
    for (uint32_t i = 0; i < self->write_count; i++) {
        const struct sim_read_write *write = &self->writes[i];
        if (write->acknowledged_ns + age_ns >= read->begun_ns) { break; }
        for (uint32_t key = read->first; key < read->end; key += 2) {
            if (read->has_row[key] && (write->shards >> key / 2 & 1) != 0 &&
                hlc_before(read->versions[key], write->ts)) {
                return true;
            }
        }
    }
    return false;
}

// An old snapshot is fine if nothing was written since. A slow wall clock extends the limit.
static void check_age(struct sim_world *world, const struct sim_read *read) {
    const struct sim_reads *self = &world->scenarios.reads;
    const uint64_t age_us = world->plan.read_age_ms * UINT64_C(1000);
    if (age_us == 0 || self->unlimited_ns >= read->begun_ns) { return; }
    world->seen.milestones[SIM_MILESTONE_READ_AGE] = true;
    if (hlc_wall_us(read->snapshot) + age_us + self->lag_us < read->begun_wall_us &&
        misses_write(self, read, age_us * 1000)) {
        sim_fail(world, "reads: snapshot %" PRIu64 " exceeds the maximum read age",
                 read->snapshot.v);
    }
}

static void told_read(struct sim_actor *actor, const struct router_result *result) {
    struct sim_world *world = actor->call.world;
    struct sim_reads *self = &world->scenarios.reads;
    struct sim_read *read = &((struct sim_reader *)actor)->read;
    if (result == NULL || result->status != STATUS_OK) { return; }
    read->snapshot = result->certificate.timestamp;
    if (result->gaps.size > 0 && actor->call.partial_ms == 0) {
        sim_fail(world, "reads: an ordinary read has gaps");
    }
    take_rows(world, read, result);
    if (!read->is_strong) {
        check_age(world, read);
    } else if (misses_write(self, read, 0)) {
        sim_fail(world, "reads: a strong read misses an acknowledged write");
    }
    self->reads[self->read_count++] = *read;
}

// --- Phases ---

void sim_reads_start(struct sim_world *world) {
    const struct sim_plan *plan = &world->plan;
    struct sim_reads *self = &world->scenarios.reads;
    const bool reads = plan->partial_reads || plan->read_age_ms != 0 || plan->read_regions ||
                       plan->restore_every_ms != 0;
    const uint64_t rest_ns = plan->fault_ns / 100;
    self->writer = (struct sim_actor){.ask = ask_write, .told = told_write, .rest_ns = 2 * rest_ns};
    sim_actor_init(&self->writer, world, "writer", 0);
    if (reads || plan->backup_log) { sim_actor_start(&self->writer); }
    for (uint32_t i = 0; i < SIM_READERS; i++) {
        struct sim_actor *actor = &self->readers[i].actor;
        *actor = (struct sim_actor){.ask = ask_read, .told = told_read, .rest_ns = rest_ns};
        sim_actor_init(actor, world, "reader", i);
        if (reads) { sim_actor_start(actor); }
    }
}

void sim_reads_deinit(struct sim_world *world) {
    sim_actor_deinit(&world->scenarios.reads.writer);
    for (uint32_t i = 0; i < SIM_READERS; i++) {
        sim_actor_deinit(&world->scenarios.reads.readers[i].actor);
    }
}

void sim_reads_audit(struct sim_world *world) {
    const struct sim_reads *self = &world->scenarios.reads;
    for (uint32_t key = 0; key < 2 * world->plan.shard_count; key++) {
        uint8_t space[SIM_KEY_SIZE];
        struct shard_id shard;
        const struct slice full = key_of(world, key, space);
        struct mvcc_reader *store = apply_reader(sim_state_of(world, full, &shard));
        for (const struct sim_read *read = self->reads; read < self->reads + self->read_count;
             read++) {
            struct mvcc_version version;
            if (!read->has_row[key]) { continue; }
            const bool found = mvcc_read(store, full, read->snapshot, &version) == STATUS_OK;
            if (read->versions[key].v != (found ? version.ts.v : 0)) {
                sim_fail(world, "reads: key %u differs from snapshot %" PRIu64, key,
                         read->snapshot.v);
            }
        }
    }
}
