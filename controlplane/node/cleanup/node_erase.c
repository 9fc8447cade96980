// SPDX-License-Identifier: Apache-2.0
// Removes the replicas and keys of erased keyspaces from this node.
//
// A sweep begins at each start and with each removal, and stores nothing: it finds what is left. It
// removes a few replicas at a time, so that the other shards keep their turns. Open replicas and
// recorded ranges name their keyspace; a closed log is found by the catalog's list of erased
// shards. The keys go last, in case a crash has left some without their shard.
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/cleanup/node_cleanup_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/obs/log.h"
#include "txn/apply/apply_index.h"

enum { PAUSE_NS = 5000000, REMOVAL_COST = 32, STEP_BUDGET = 8 * REMOVAL_COST };

// Each part of a step returns true when it has nothing left to do.
struct step {
    struct node_core *core;
    int32_t budget;
};

static bool erase_open(struct step *self) {
    const struct node_host *host = node_host(self->core);
    bool done = true;
    for (uint32_t i = replica_table_count(host->table); i > 0 && self->budget > 0; i--) {
        const struct shard_descriptor *shard =
            replica_descriptor(replica_table_at(host->table, i - 1));
        if (!catalog_key_is_erased(host->catalog, bytes_slice(shard->start))) { continue; }
        done = false;  // its last entries may have opened a right half
        self->budget -= REMOVAL_COST;
        host->cleanup->erase.count += replica_table_remove(host->table, shard->id) == STATUS_OK;
    }
    return done;
}

static void erase_closed(struct step *self, struct shard_id id) {
    const struct node_host *host = node_host(self->core);
    const struct log_store *log = raftlog_store(host->log);
    const struct state_machine *machine = apply_machine(host->apply);
    struct log_bounds bounds = {0};
    const bool logged = log->bounds(log->ctx, id, &bounds) != STATUS_OK || bounds.last_index > 0 ||
                        bounds.hard_state.term > 0;
    self->budget--;
    if (!logged && !apply_is_ranged(host->apply, id) && !apply_has_state(host->apply, id)) {
        return;
    }
    self->budget -= REMOVAL_COST;
    host->cleanup->erase.count++;
    ASSERT(!shard_id_equal(id, SHARD_CATALOG));
    ASSERT_SLOW(replica_table_find(host->table, id) == NULL);
    machine->remove(machine->ctx, id);
    log->remove(log->ctx, id, UINT64_MAX);
}

static bool erase_ranged(struct step *self) {
    const struct node_host *host = node_host(self->core);
    struct shard_id id;
    for (uint32_t i = 0; self->budget > 0 && (id = apply_ranged_at(host->apply, i)).v != 0;) {
        if (catalog_key_is_erased(host->catalog, apply_range(host->apply, id).start)) {
            erase_closed(self, id);
        } else {
            i++;
        }
    }
    return self->budget > 0;
}

static bool erase_listed(struct step *self) {
    const struct node_host *host = node_host(self->core);
    for (; self->budget > 0; host->cleanup->erase.position++) {
        const struct shard_id id =
            catalog_erased_shard_at(host->catalog, host->cleanup->erase.position);
        if (id.v == 0) { return true; }
        erase_closed(self, id);
    }
    return false;
}

static void erase_range(struct step *self, uint32_t low, uint32_t high) {
    const struct node_host *host = node_host(self->core);
    if (low == high) { return; }
    ASSERT(catalog_keyspace_by_id(host->catalog, low) == NULL);
    ASSERT_SLOW(catalog_keyspace_is_erased(host->catalog, high - 1));
    uint8_t start[SHARD_KEYSPACE_PREFIX_SIZE];
    uint8_t end[SHARD_KEYSPACE_PREFIX_SIZE];
    shard_keyspace_prefix(low, start);
    shard_keyspace_prefix(high, end);
    apply_erase(host->apply, slice_make(start, sizeof(start)), slice_make(end, sizeof(end)));
    apply_index_drop(host->apply, low, high);
    // The strict ids after the last keyspace form at most two ranges, which are usually empty.
    if (shard_is_strict(low) && host->cleanup->erase.gap == catalog_keyspace_count(host->catalog)) {
        return;
    }
    self->budget -= REMOVAL_COST;
}

// Erases the keys between one keyspace that is held and the next.
static bool erase_keys(struct step *self) {
    const struct node_host *host = node_host(self->core);
    const uint32_t count = catalog_keyspace_count(host->catalog);
    for (; host->cleanup->erase.gap <= count && self->budget > 0; host->cleanup->erase.gap++) {
        const struct catalog_gap gap =
            catalog_erased_before(host->catalog, host->cleanup->erase.gap);
        for (uint32_t i = 0; i < CATALOG_GAP_RANGES; i++) {
            erase_range(self, gap.low[i], gap.high[i]);
        }
    }
    return host->cleanup->erase.gap > count;
}

static void on_step(void *ctx) {
    struct node_core *self = ctx;
    const struct node_host *host = node_host(self);
    struct step step = {self, STEP_BUDGET};
    // A copy that has changed in this turn is taken in first.
    if (node_host_catalog_is_dirty(self) || !erase_open(&step) ||
        !(erase_ranged(&step) && erase_listed(&step) && erase_keys(&step))) {
        timer_by(host->timers, &host->cleanup->erase.timer, env_now(host->env) + PAUSE_NS);
    } else if (host->cleanup->erase.count > 0) {
        LOG_INFO("node.erased", LOG_U64("replicas", host->cleanup->erase.count));
        host->cleanup->erase.count = 0;
    }
}

void node_erase_check(struct node_core *self) {
    const struct node_host *host = node_host(self);
    const uint64_t version = catalog_removal_version(host->catalog);
    if (version == host->cleanup->erase.version) { return; }
    timer_stop(host->timers, &host->cleanup->erase.timer);
    host->cleanup->erase = (struct node_erase){
        {.fire = on_step, .ctx = self}, version, .count = host->cleanup->erase.count};
    if (version != 0) { timer_by(host->timers, &host->cleanup->erase.timer, TIMER_AT_ONCE); }
}

bool node_erase_is_running(const struct node_core *self) {
    return heap_has(&node_host(self)->cleanup->erase.timer.node);
}
