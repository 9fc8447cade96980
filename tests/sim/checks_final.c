// SPDX-License-Identifier: Apache-2.0
// The checks at the end of a run: replicas are equal, and where the catalog places them.
#include "controlplane/catalog/catalog_merge.h"
#include "dataplane/replica/replica_events.h"
#include "tests/lib/mvcc_checks.h"
#include "tests/sim/checks.h"
#include "tests/sim/damage.h"
#include "tests/sim/world.h"

#include <inttypes.h>

struct convergence {
    struct sim_checks *checks;
    const struct catalog *catalog;  // the newest
    uint64_t applied[SIM_CHECK_SHARDS_MAX];
    uint32_t replicas[SIM_CHECK_SHARDS_MAX];
    bool equal;
};

static void convergence_init(struct convergence *self, struct sim_checks *checks) {
    *self = (struct convergence){
        .checks = checks, .catalog = sim_newest_catalog(checks->world), .equal = true};
}

bool sim_checks_is_renewal(const struct sim_shard_record *record, const struct log_entry *entry) {
    struct command_retain retain;
    if (record->count == 0 || record->entries[record->count - 1].term != entry->term) {
        return false;
    }
    return entry->kind == LOG_ENTRY_EMPTY || entry->kind == LOG_ENTRY_DIGEST ||
           (entry->kind == LOG_ENTRY_COMMAND &&
            command_retain_decode(entry->payload, &retain) == STATUS_OK &&
            retain.action == COMMAND_RETAIN_FRONTIER && retain.at.v == 0);
}

// Shards with a read policy or a watcher renew their timestamps forever, so between regions there
// may be no instant at which all of them have nothing in flight.
static bool is_renewed(const struct sim_world *world, const struct sim_shard_record *record) {
    return record->keyspace == world->keyspace &&
           (world->plan.read_regions || world->plan.read_age_ms != 0 ||
            (world->plan.streams && world->plan.far_ns_max > 0));
}

static bool lacks_only_renewals(const struct sim_shard_record *record,
                                const struct replica *replica, const struct replica_frontiers *f) {
    for (uint64_t index = f->applied + 1; index <= f->last; index++) {
        const struct log_entry *entry = raft_entry(replica_raft(replica), index);
        if (entry == NULL || !sim_checks_is_renewal(record, entry)) { return false; }
    }
    return record->last_change > 0 && f->applied >= record->last_change &&
           f->applied >= record->awaited;
}

static void compare_applied(void *ctx, struct replica *replica) {
    struct convergence *self = ctx;
    struct sim_shard_record *record = sim_checks_record(self->checks, replica_shard(replica));
    struct replica_frontiers f;
    replica_frontiers(replica, &f);
    uint64_t *applied = &self->applied[record - self->checks->shards];
    uint32_t before = self->replicas[record - self->checks->shards]++;
    // The first may be one that holds nothing yet: it has nothing in common with the others.
    if (before == 0) { *applied = f.applied; }
    if (f.health != RAFT_WHOLE) { self->equal = false; }
    self->equal &= is_renewed(self->checks->world, record)
                       ? lacks_only_renewals(record, replica, &f)
                       : f.applied == *applied && f.applied == f.last;
}

static bool is_erased(const struct sim_checks *self, uint32_t position,
                      const struct catalog *catalog) {
    const struct sim_shard_record *record = &self->shards[position];
    return (shard_is_home(record->keyspace) || sim_swaps_own(self->world, record->keyspace)) &&
           catalog_keyspace_by_id(catalog, record->keyspace) == NULL &&
           catalog_absorbed(catalog, record->id) == NULL;
}

bool sim_checks_match_catalog(const struct sim_checks *self, const struct catalog *catalog) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < self->shard_count; i++) {
        count += !is_erased(self, i, catalog);
    }
    return count == catalog_shard_count(catalog) + catalog_absorbed_count(catalog);
}

// Each shard is where the newest catalogue places it, and nowhere else; nothing is on its way.
static bool all_placed(const struct convergence *self) {
    for (uint32_t i = 0; i < self->checks->shard_count; i++) {
        const struct shard_descriptor *at =
            catalog_shard(self->catalog, self->checks->shards[i].id);
        if (self->replicas[i] == 0 &&
            (catalog_absorbed(self->catalog, self->checks->shards[i].id) != NULL ||
             is_erased(self->checks, i, self->catalog))) {
            continue;
        }
        if (at == NULL || at->replica_count !=
                              self->replicas[i] +
                                  sim_homes_irreplaceable(self->checks->world, self->catalog, at)) {
            return false;
        }
        if (at->target_count > 0 || shard_descriptor_is_joint(at)) { return false; }
    }
    return sim_checks_match_catalog(self->checks, self->catalog);
}

bool sim_checks_converged(struct sim_checks *self) {
    for (uint32_t i = 0; i < self->world->plan.node_count; i++) {
        if (!self->world->nodes[i].up) { return false; }
    }
    struct convergence convergence;
    convergence_init(&convergence, self);
    if (convergence.catalog == NULL) { return false; }
    for (uint32_t i = 0; i < self->world->plan.node_count; i++) {
        self->node = &self->world->nodes[i];
        replica_table_each(node_core_table(self->node->core), compare_applied, &convergence);
    }
    return convergence.equal && all_placed(&convergence);
}

// As the product digests a shard, by reading all of it.
static void check_digest(struct sim_checks *self, const struct replica *replica,
                         uint64_t *io_digest) {
    const struct shard_descriptor *shard = replica_descriptor(replica);
    uint64_t digest = 0;
    enum status st = mvcc_digest(apply_store(node_core_apply(self->node->core)),
                                 bytes_slice(shard->start), bytes_slice(shard->end), &digest);
    if (st != STATUS_OK) {
        sim_fail(self->world, "shard %" PRIu64 ": node %u cannot be digested", shard->id.v,
                 self->node->id.v);
    } else if (*io_digest != 0 && *io_digest != digest) {
        sim_fail(self->world, "shard %" PRIu64 ": node %u ends with other data than another node",
                 shard->id.v, self->node->id.v);
    }
    self->digests++;
    *io_digest = digest;
}

static void look_at_digest(void *ctx, struct replica *replica) {
    struct sim_checks *self = ctx;
    struct sim_shard_record *record = sim_checks_record(self, replica_shard(replica));
    if (shard_id_equal(record->id, SHARD_CATALOG)) { return; }
    check_digest(self, replica, &record->last_digest);
}

void sim_checks_equality(struct sim_checks *self) {
    for (uint32_t i = 0; i < self->world->plan.node_count; i++) {
        self->node = &self->world->nodes[i];
        replica_table_each(node_core_table(self->node->core), look_at_digest, self);
    }
}

struct sim_node *sim_checks_holder(struct sim_checks *self, struct shard_id shard) {
    struct sim_node *holder = NULL;
    for (uint32_t i = 0; i < self->world->plan.node_count; i++) {
        self->node = &self->world->nodes[i];
        if (!self->node->up) { continue; }  // the steward has wiped it
        struct replica *replica = replica_table_find(node_core_table(self->node->core), shard);
        if (replica == NULL) { continue; }
        struct replica_frontiers f;
        replica_frontiers(replica, &f);
        // The driver may have just added a replica, which holds nothing yet.
        if (f.applied > 0) { return self->node; }
        holder = self->node;
    }
    return holder;
}
