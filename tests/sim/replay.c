// SPDX-License-Identifier: Apache-2.0
// Two state machines apply each log side by side. One ends its turn after every entry, and restarts
// now and then, which clears its caches. The other applies long batches, like a replica that is
// catching up. Neither collects garbage, so their stores must be identical after each batch.
#include "tests/sim/replay.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/shard/shard_range.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/sim/world.h"

#include <inttypes.h>

enum { SINGLE, BATCHED, MACHINE_COUNT };
enum { BATCH_ENTRIES_MEAN = 48, BATCHES_PER_RESTART = 4 };

struct replay {
    struct sim_world *world;
    struct prng prng;
    struct engine *stores[MACHINE_COUNT];
    struct apply *machines[MACHINE_COUNT];
};

static struct apply *open_machine(const struct sim_world *world, struct engine *store) {
    const struct sim_checks *checks = &world->checks;
    struct apply *apply = apply_create(store);
    apply_set_kept(apply, sim_outcomes_kept_us(&world->plan));
    for (uint32_t i = 0; i < checks->shard_count; i++) {
        const struct sim_shard_record *it = &checks->shards[i];
        if (it->first_start == NULL) { continue; }
        apply_set_epoch(apply, it->id, 1);
        apply_set_range(apply, it->id, bytes_slice(it->first_start), bytes_slice(it->first_end));
    }
    return apply;
}

static void restart(struct replay *self, int which) {
    apply_destroy(self->machines[which]);
    self->machines[which] = open_machine(self->world, self->stores[which]);
}

// Returns the index after which the log of a split's right half begins.
static uint64_t base_index(const struct sim_shard_record *record) {
    uint64_t index = 0;
    while (record != NULL && index < record->count && record->entries[index].owner == NULL) {
        index++;
    }
    return index;
}

// STATUS_NOT_CACHED: the entry absorbs a shard whose log must be applied first.
static struct apply_result apply_entry(struct replay *self, int which, struct shard_id shard,
                                       const struct log_entry *entry) {
    const struct state_machine *machine = apply_machine(self->machines[which]);
    const struct slice command = entry->kind == LOG_ENTRY_COMMAND ? entry->payload : SLICE_EMPTY;
    struct apply_result result = {0};
    struct shard_split split;
    struct shard_absorb absorb;
    if (shard_split_decode(command, &split) == STATUS_OK) {
        const uint64_t base = base_index(sim_checks_find(&self->world->checks, split.right));
        const struct state_split order = {entry, &split, base, .base = SLICE_LITERAL("base")};
        machine->split(machine->ctx, shard, &order, &result);
    } else if (!shard_absorb_decode(command, &absorb) ||
               entry->shard_epoch != machine->range(machine->ctx, shard).epoch) {
        machine->apply(machine->ctx, shard, entry, &result);
    } else if (machine->ceded(machine->ctx, absorb.right)) {
        machine->absorb(machine->ctx, shard, entry, absorb.right);
    } else {
        result.status = STATUS_NOT_CACHED;
    }
    if (which == SINGLE) { machine->end(machine->ctx); }
    return result;
}

static struct state_digest_slice digest_of(struct apply *apply, struct shard_id shard,
                                           uint32_t size_max) {
    const struct state_machine *machine = apply_machine(apply);
    struct state_digest *state = machine->digest_open(apply, shard);
    struct state_digest_slice slice;
    const enum status st = machine->digest_next(apply, state, size_max, &slice);
    ASSERT(st == STATUS_OK);
    machine->digest_close(apply, state);
    return slice;
}

// The record of the GC threshold and pins includes a local estimate of garbage, so the product's
// digest of the metadata stands in for it.
static uint64_t state_sum(const struct replay *self, int which, struct shard_id shard) {
    const struct engine *store = self->stores[which];
    return sim_engine_digest(store) -
           sim_engine_digest_range(store, ENGINE_LOCAL, SLICE_LITERAL("\x19"),
                                   SLICE_LITERAL("\x1A")) +
           digest_of(self->machines[which], shard, 1).spans.of[STATE_SPAN_METADATA];
}

static bool end_batch_and_compare(struct replay *self, struct shard_id shard) {
    apply_machine(self->machines[BATCHED])->end(self->machines[BATCHED]);
    if (prng_chance(&self->prng, 1, BATCHES_PER_RESTART)) { restart(self, SINGLE); }
    return state_sum(self, SINGLE, shard) == state_sum(self, BATCHED, shard);
}

static bool matches_replicas(const struct replay *self, const struct sim_shard_record *record,
                             uint64_t index) {
    const struct sim_digest *report = &record->reports[hash64_u64(index) % SIM_REPORTS_MAX];
    return report->applied != index ||
           digest_of(self->machines[SINGLE], record->id, UINT32_MAX).digest == report->digest;
}

// Applies as much of one log as it can. Returns whether that was anything.
static bool advance(struct replay *self, const struct sim_shard_record *record) {
    const struct state_machine *machine = apply_machine(self->machines[BATCHED]);
    // The catalog has another state machine, and a right half exists only after its split.
    if (record->first_start == NULL && !apply_is_ranged(machine->ctx, record->id)) { return false; }
    if (machine->hollow(machine->ctx, record->id)) { return false; }
    const uint64_t first = machine->applied(machine->ctx, record->id) + 1;
    uint64_t index = first;
    for (; index <= record->count && !self->world->failed; index++) {
        const struct log_entry *entry = &record->entries[index - 1];
        const struct apply_result single = apply_entry(self, SINGLE, record->id, entry);
        const struct apply_result batched = apply_entry(self, BATCHED, record->id, entry);
        if (single.status == STATUS_NOT_CACHED) { break; }
        const bool ends = index == record->count || prng_chance(&self->prng, 1, BATCH_ENTRIES_MEAN);
        const char *wrong = NULL;
        if (single.status != batched.status || !slice_equal(single.payload, batched.payload)) {
            wrong = "the result depends on batching or restarts";
        } else if (ends && !end_batch_and_compare(self, record->id)) {
            wrong = "the state depends on batching or restarts";
        } else if (!matches_replicas(self, record, index)) {
            wrong = "the state differs from that of the replicas";
        }
        if (wrong != NULL) {
            sim_fail(self->world, "replay of shard %" PRIu64 ", index %" PRIu64 ": %s",
                     record->id.v, index, wrong);
        }
    }
    machine->end(machine->ctx);
    return index > first;
}

// Many runs have no consistency checks, so this adds the digest of one replica's final state. It
// returns the index, or 0 if there is no replica.
static uint64_t report_final_state(struct sim_world *world, struct sim_shard_record *record) {
    if (shard_id_equal(record->id, SHARD_CATALOG)) { return 0; }
    const struct sim_node *holder = sim_checks_holder(&world->checks, record->id);
    if (holder == NULL) { return 0; }
    struct apply *apply = open_machine(world, holder->data);  // the node's own may be digesting
    const uint64_t index = apply_machine(apply)->applied(apply, record->id);
    if (index > 0) {
        record->reports[hash64_u64(index) % SIM_REPORTS_MAX] =
            (struct sim_digest){index, digest_of(apply, record->id, UINT32_MAX).digest};
    }
    apply_destroy(apply);
    return index;
}

void sim_replay_check(struct sim_world *world) {
    uint64_t final_indexes[SIM_CHECK_SHARDS_MAX] = {0};
    for (uint32_t i = 0; i < world->checks.shard_count; i++) {
        final_indexes[i] = report_final_state(world, &world->checks.shards[i]);
    }
    struct replay self = {.world = world};
    prng_init(&self.prng, world->plan.seed);
    for (int which = 0; which < MACHINE_COUNT; which++) {
        self.stores[which] = sim_engine_create(&(struct sim_engine_options){0});
        restart(&self, which);
    }
    for (bool advanced = true; advanced;) {
        advanced = false;
        for (uint32_t i = 0; i < world->checks.shard_count; i++) {
            advanced |= advance(&self, &world->checks.shards[i]);
        }
    }
    const struct state_machine *machine = apply_machine(self.machines[BATCHED]);
    for (uint32_t i = 0; i < world->checks.shard_count && world->losses.disasters == 0; i++) {
        const struct shard_id shard = world->checks.shards[i].id;
        if (machine->applied(machine->ctx, shard) < final_indexes[i]) {
            sim_fail(world, "replay of shard %" PRIu64 ": it did not reach the end", shard.v);
        }
    }
    for (int which = 0; which < MACHINE_COUNT; which++) {
        apply_destroy(self.machines[which]);
        engine_close(self.stores[which]);
    }
}
