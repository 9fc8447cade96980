// SPDX-License-Identifier: Apache-2.0
// Takes off this node what the catalogue has removed: erased keyspaces, and former nodes.
//
// A sweep begins at each start and with each removal, and stores nothing: it finds what is left. It
// removes a few replicas at a time, so that the other shards keep their turns. Open replicas and
// recorded ranges name their keyspace; a closed log is found by the catalogue's list of erased
// shards. The keys go last, in case a crash has left some without their shard.
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/node_core_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/obs/log.h"

enum { PAUSE_NS = 5000000, REMOVAL_COST = 32, STEP_BUDGET = 8 * REMOVAL_COST };

// Each part of a step returns true when it has nothing left to do.
struct step {
    struct node_core *core;
    int32_t budget;
};

static bool erase_open(struct step *self) {
    struct node_core *core = self->core;
    bool done = true;
    for (uint32_t i = replica_table_count(core->table); i > 0 && self->budget > 0; i--) {
        const struct shard_descriptor *shard =
            replica_descriptor(replica_table_at(core->table, i - 1));
        if (!catalog_key_is_erased(core->catalog, bytes_slice(shard->start))) { continue; }
        done = false;  // its last entries may have opened a right half
        self->budget -= REMOVAL_COST;
        core->erase.count += replica_table_remove(core->table, shard->id) == STATUS_OK;
    }
    return done;
}

static void erase_closed(struct step *self, struct shard_id id) {
    struct node_core *core = self->core;
    const struct log_store *log = raftlog_store(core->config.log);
    const struct state_machine *machine = apply_machine(core->apply);
    struct log_bounds bounds = {0};
    const bool logged = log->bounds(log->ctx, id, &bounds) != STATUS_OK || bounds.last_index > 0 ||
                        bounds.hard_state.term > 0;
    self->budget--;
    if (!logged && !apply_is_ranged(core->apply, id) && !apply_has_state(core->apply, id)) {
        return;
    }
    self->budget -= REMOVAL_COST;
    core->erase.count++;
    ASSERT(!shard_id_equal(id, SHARD_CATALOG));
    ASSERT_SLOW(replica_table_find(core->table, id) == NULL);
    machine->remove(machine->ctx, id);
    log->remove(log->ctx, id, UINT64_MAX);
}

static bool erase_ranged(struct step *self) {
    struct node_core *core = self->core;
    struct shard_id id;
    for (uint32_t i = 0; self->budget > 0 && (id = apply_ranged_at(core->apply, i)).v != 0;) {
        if (catalog_key_is_erased(core->catalog, apply_range(core->apply, id).start)) {
            erase_closed(self, id);
        } else {
            i++;
        }
    }
    return self->budget > 0;
}

static bool erase_listed(struct step *self) {
    struct node_core *core = self->core;
    for (; self->budget > 0; core->erase.position++) {
        const struct shard_id id = catalog_erased_shard_at(core->catalog, core->erase.position);
        if (id.v == 0) { return true; }
        erase_closed(self, id);
    }
    return false;
}

static void erase_range(struct step *self, uint32_t low, uint32_t high) {
    struct node_core *core = self->core;
    if (low == high) { return; }
    ASSERT(catalog_keyspace_by_id(core->catalog, low) == NULL);
    ASSERT_SLOW(catalog_keyspace_is_erased(core->catalog, high - 1));
    uint8_t start[SHARD_KEYSPACE_PREFIX_SIZE];
    uint8_t end[SHARD_KEYSPACE_PREFIX_SIZE];
    shard_keyspace_prefix(low, start);
    shard_keyspace_prefix(high, end);
    apply_erase(core->apply, slice_make(start, sizeof(start)), slice_make(end, sizeof(end)));
    // The strict ids after the last keyspace form at most two ranges, which are usually empty.
    if (shard_is_strict(low) && core->erase.gap == catalog_keyspace_count(core->catalog)) {
        return;
    }
    self->budget -= REMOVAL_COST;
}

// Erases the keys between one keyspace that is held and the next.
static bool erase_keys(struct step *self) {
    struct node_core *core = self->core;
    const uint32_t count = catalog_keyspace_count(core->catalog);
    for (; core->erase.gap <= count && self->budget > 0; core->erase.gap++) {
        const struct catalog_gap gap = catalog_erased_before(core->catalog, core->erase.gap);
        for (uint32_t i = 0; i < CATALOG_GAP_RANGES; i++) {
            erase_range(self, gap.low[i], gap.high[i]);
        }
    }
    return core->erase.gap > count;
}

static void on_step(void *ctx) {
    struct node_core *self = ctx;
    struct step step = {self, STEP_BUDGET};
    // A copy that has changed in this turn is taken in first.
    if (self->catalog_dirty || !erase_open(&step) ||
        !(erase_ranged(&step) && erase_listed(&step) && erase_keys(&step))) {
        timer_by(&self->timers, &self->erase.timer, env_now(self->config.env) + PAUSE_NS);
    } else if (self->erase.count > 0) {
        LOG_INFO("node.erased", LOG_U64("replicas", self->erase.count));
        self->erase.count = 0;
    }
}

static void forget_former_nodes(struct node_core *self) {
    for (uint32_t i = self->heard_count; i > 0; i--) {
        if (!catalog_node_is_removed(self->catalog, self->heard[i - 1].node)) { continue; }
        self->heard[i - 1] = self->heard[--self->heard_count];
    }
    for (uint32_t i = self->support.peer_count; i > 0; i--) {
        const struct node_id node = self->support.peers[i - 1].node;
        if (!catalog_node_is_removed(self->catalog, node)) { continue; }
        replica_table_remove_peer(self->table, node);
        hlc_skew_remove_peer(&self->skew, node.v);
    }
}

void node_core__take_removals(struct node_core *self) {
    const uint64_t version = catalog_removal_version(self->catalog);
    forget_former_nodes(self);
    if (version == self->erase.version) { return; }
    timer_stop(&self->timers, &self->erase.timer);
    self->erase =
        (struct node_erase){{.fire = on_step, .ctx = self}, version, .count = self->erase.count};
    if (version != 0) { timer_by(&self->timers, &self->erase.timer, TIMER_AT_ONCE); }
}

bool node_core_is_erasing(const struct node_core *self) {
    return heap_has(&self->erase.timer.node);
}
