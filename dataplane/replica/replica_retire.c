// SPDX-License-Identifier: Apache-2.0
// Removes the replicas of shards that were merged away. The store is not synced, so a crash may
// bring such a shard back, and the left neighbor then needs its log to absorb it again.
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "dataplane/replica/replica_split_internal.h"

bool replica_table_is_retiring(const struct replica_table *self, struct shard_id shard) {
    for (uint32_t i = 0; i < self->retiring_count; i++) {
        if (shard_id_equal(self->retiring[i].shard, shard)) { return true; }
    }
    return false;
}

static void remove_log(const struct replica_table *table, struct shard_id shard) {
    table->config.log->remove(table->config.log->ctx, shard, UINT64_MAX);
}

static void remove_after_flush(struct replica_table *table, struct shard_id shard) {
    if (replica_table_is_retiring(table, shard)) { return; }
    if (MUTANT(LOG_DROPPED_EARLY)) { remove_log(table, shard); }
    table->retiring =
        mem_realloc(table->retiring, (table->retiring_count + 1) * sizeof(*table->retiring));
    table->retiring[table->retiring_count++] = (struct replica_retiring){.shard = shard};
}

void replica__retire(struct replica *self) {
    remove_after_flush(self->table, self->descriptor.id);
    replica__close(self);
}

enum status replica_table_retire(struct replica_table *self, struct shard_id shard) {
    struct replica *replica = replica_table_find(self, shard);
    if (replica != NULL && !replica__may_go(replica)) { return STATUS_UNAVAILABLE; }
    if (replica != NULL) { replica__close(replica); }
    remove_after_flush(self, shard);
    return STATUS_OK;
}

// --- Making room for a snapshot of the union ---

static bool is_absorbed(const struct replica *self, const struct shard_range *by) {
    if (self->machine->range == NULL) { return false; }
    const struct shard_range held = self->machine->range(self->machine->ctx, self->descriptor.id);
    return shard_range_has_absorbed(by, &held);
}

bool replica__absorbed_must_replay(struct replica_table *table, const struct shard_range *range) {
    for (uint32_t i = 0; i < table->count; i++) {
        struct replica *it = table->replicas[i];
        if (is_absorbed(it, range) && replica__must_replay(it)) { return true; }
    }
    return false;
}

bool replica__holds_absorbed(const struct replica_table *table, const struct shard_range *range) {
    for (uint32_t i = 0; i < table->count; i++) {
        if (!table->replicas[i]->hollow && is_absorbed(table->replicas[i], range)) { return true; }
    }
    return false;
}

void replica__retire_absorbed(struct replica_table *table, const struct shard_range *range) {
    for (uint32_t i = table->count; i > 0; i--) {
        if (!is_absorbed(table->replicas[i - 1], range)) { continue; }
        MARK("replica.snapshot.evicts");
        const struct shard_id id = table->replicas[i - 1]->descriptor.id;
        replica__retire(table->replicas[i - 1]);
        if (table->config.ceded != NULL) { table->config.ceded(table->config.ctx, id); }
    }
}

// --- Flushes ---

void replica__retire_flush_begin(struct replica_table *table) {
    for (uint32_t i = 0; i < table->retiring_count; i++) {
        table->retiring[i].flushing = true;
    }
}

void replica__retire_flush_done(struct replica_table *table) {
    for (uint32_t i = table->retiring_count; i > 0; i--) {
        const struct replica_retiring it = table->retiring[i - 1];
        if (!it.flushing) { continue; }
        const struct state_machine *machine =
            table->config.machine_for(table->config.ctx, it.shard, NULL);
        machine->remove(machine->ctx, it.shard);
        remove_log(table, it.shard);
        table->retiring[i - 1] = table->retiring[--table->retiring_count];
    }
}
