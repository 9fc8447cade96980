// SPDX-License-Identifier: Apache-2.0
// The replicas of this node: those that belong here are opened, those that were removed go.
//
// The catalog says where a shard lives; the store says which keys it holds here.
//
// - A shard with a record of its range opens by that, also before the catalog knows it.
// - One without it that began with its keyspace is in epoch 1, with its first range, and its log
//   brings the splits. It awaits a snapshot if another shard holds some of those keys here, or if
//   the shard has split before this replica got an entry.
// - One without it that was split off waits while a complete replica here holds its first key. Else
//   it awaits a snapshot.
// - One that was merged away opens if it has a log, since its neighbor may have yet to absorb it.
#include "controlplane/node/shards/node_replicas.h"

#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/catalog/catalog_range.h"
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/cleanup/node_cleanup.h"
#include "controlplane/node/recovery/node_recovery.h"
#include "controlplane/node/shards/node_members.h"
#include "controlplane/node/shards/node_merge.h"
#include "controlplane/node/shards/node_split.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_range.h"

enum { LAST_COPY_CHECK_NS = 500000000, STALE_CHECK_NS = 500000000 };

struct node_replicas {
    struct node_lane *lane;
    struct node_replicas_config config;
    uint64_t opened_version;   // of the catalog, up to which replicas were opened
    bool removal_waits;        // for a flush
    struct shard_id *refused;  // their logs cannot be trusted
    uint32_t refused_count;
};

// Until the survivor of a recovery has reported, any replica may be the last copy of its shard.
static bool keeps_replicas(const struct node_replicas *self, const struct shard_descriptor *at) {
    return node_core_is_rebuilding(self->config.core) ||
           shard_recovery_is_pending(at, &(struct shard_recovery){0});
}

// A committed configuration that lacks this incarnation, and is no older than the one that was to
// add it, proves that it was removed or that its addition was rolled back. That holds even if the
// replica never received the news.
bool node_replicas_is_removed(const struct node_replicas *self, const struct shard_descriptor *at,
                              uint64_t incarnation) {
    const struct shard_replica *mine = shard_descriptor_replica(at, self->lane->self);
    if (keeps_replicas(self, at)) { return false; }
    return at->config_epoch >= incarnation && (mine == NULL || mine->incarnation > incarnation);
}

struct log_bounds node_replicas_bounds(const struct node_replicas *self, struct shard_id shard) {
    const struct log_store *log = raftlog_store(self->config.log);
    struct log_bounds bounds = {0};
    const enum status st = log->bounds(log->ctx, shard, &bounds);
    ASSERT(st == STATUS_OK);  // they are in memory, and name any damage themselves
    return bounds;
}

static uint64_t written_by(const struct log_bounds *bounds) {
    const uint64_t written = bounds->hard_state.incarnation;
    // Written by a version that knew no incarnations: the first.
    return written == 0 && (bounds->last_index > 0 || bounds->hard_state.term > 0) ? 1 : written;
}

// A stale catalog may list a shard whose tombstone is gone. A new replica would vote a second time.
static bool may_be_forgotten(struct node_replicas *self, struct shard_id shard) {
    if (shard_id_equal(shard, SHARD_CATALOG) ||
        !node_tombstones_catalog_is_stale(self->config.core)) {
        return false;
    }
    const struct log_bounds bounds = node_replicas_bounds(self, shard);
    return written_by(&bounds) == 0 && !MUTANT(PRUNED_REOPENS);
}

// The incarnation that is to live here now; 0 = none. What the log holds may be newer than the
// catalog (it was opened because its leader contacted it), or older (it was removed meanwhile).
static uint64_t incarnation_here(struct node_replicas *self, const struct shard_descriptor *at) {
    const struct shard_replica *mine = shard_descriptor_replica(at, self->lane->self);
    struct log_bounds bounds = node_replicas_bounds(self, at->id);
    uint64_t wanted = mine == NULL ? 0 : mine->incarnation;
    uint64_t written = written_by(&bounds);
    if (keeps_replicas(self, at) && written > bounds.removed_incarnation) { return written; }
    uint64_t here = written > wanted ? written : wanted;
    return here > bounds.removed_incarnation ? here : 0;
}

// The state machine forgets a shard with its replica, so each new replica describes it again.
void node_replicas_describe(struct node_replicas *self, struct shard_id shard,
                            const struct shard_descriptor *fallback) {
    const struct shard_descriptor *at = catalog_shard(self->config.catalog, shard);
    if (at == NULL) { at = catalog_absorbed(self->config.catalog, shard); }
    if (at == NULL) { at = fallback; }
    if (at == NULL || apply_is_ranged(self->lane->apply, shard)) { return; }
    uint8_t end[SHARD_KEYSPACE_PREFIX_SIZE];
    const struct shard_range range =
        at->split_off ? shard_range_of(at) : catalog_first_range(self->config.catalog, at, end);
    const struct state_machine *machine = apply_machine(self->lane->apply);
    const bool late =
        at->split_off || (at->epoch > 1 && node_replicas_bounds(self, shard).last_index == 0 &&
                          machine->applied(machine->ctx, shard) == 0);
    if ((late && !MUTANT(BLANK_MEMBER)) || !apply_is_free(self->lane->apply, shard, &range)) {
        MARK("node.holds_nothing");
        apply_hold_nothing(self->lane->apply, shard, range.start);
        return;
    }
    apply_set_epoch(self->lane->apply, shard, range.epoch);
    apply_set_range(self->lane->apply, shard, range.start, range.end);
}

// Returns whether the replica's keys are not known yet. It opens later, by its SPLIT or by need.
static bool must_wait(struct node_replicas *self, const struct shard_descriptor *at) {
    if (at->epoch == 1 || apply_is_ranged(self->lane->apply, at->id)) { return false; }
    // All replicas that may hold its keys have to be open first.
    if (self->opened_version != catalog_version(self->config.catalog)) { return true; }
    if (node_core__awaits_remnant(self->config.core, at)) { return true; }
    return at->split_off && !MUTANT(OPEN_BEFORE_SPLIT) &&
           apply_awaits_split(self->lane->apply, bytes_slice(at->start));
}

static bool is_refused(const struct node_replicas *self, struct shard_id shard) {
    for (uint32_t i = 0; i < self->refused_count; i++) {
        if (shard_id_equal(self->refused[i], shard)) { return true; }
    }
    return false;
}

// A corrupt replica stays closed, and stays on disk for inspection. Other shards are not affected.
// LIMIT: this lasts until the node is replaced. The incarnation that wrote the log is unknown, so
// no later one may take its place.
static void refuse_replica(struct node_replicas *self, struct shard_id shard) {
    LOG_ERROR("node.replica.refused", LOG_U64("shard", shard.v),
              LOG_STR("why", "cannot read its hard state"),
              LOG_STR("what_to_do", "move the shard's replica to another node"));
    self->refused = mem_realloc(self->refused, (self->refused_count + 1) * sizeof(*self->refused));
    self->refused[self->refused_count++] = shard;
}

// The routing map is not stored, and without a quorum the catalog cannot record a split or a merge.
// The right half of a split is already open (place_ranged).
static void route_unreported(struct node_replicas *self, const struct shard_descriptor *at) {
    const struct replica *replica = replica_table_find(self->lane->table, at->id);
    if (replica == NULL || replica_descriptor(replica)->epoch <= at->epoch) { return; }
    struct shard_map *map = catalog_shard_map(self->config.catalog);
    const struct shard_descriptor *next = shard_map_find(map, bytes_slice(at->end));
    if (next != NULL && !shard_id_equal(next->id, at->id) &&
        shard_descriptor_contains(replica_descriptor(replica), bytes_slice(at->end))) {
        participant_on_absorbed(self->lane->participant, at->id, next->id);
    }
    for (uint32_t i = 0; i < replica_table_count(self->lane->table); i++) {
        const struct shard_descriptor *here =
            replica_descriptor(replica_table_at(self->lane->table, i));
        if (here->epoch > at->epoch && here->replica_count > 0 &&
            !shard_descriptor_is_empty(here) &&
            shard_descriptor_contains(at, bytes_slice(here->start))) {
            (void)shard_map_put(map, here);
        }
    }
}

static void open_replica(struct node_replicas *self, const struct shard_descriptor *at,
                         uint64_t incarnation) {
    if (is_refused(self, at->id) || replica_table_is_retiring(self->lane->table, at->id)) {
        return;
    }
    bool first =
        at->config_epoch == 1 && !at->split_off && node_id_equal(at->leader, self->lane->self);
    enum status st = replica_table_open_as(self->lane->table, at, incarnation, first);
    if (st == STATUS_CORRUPT) {
        refuse_replica(self, at->id);
    } else if (st != STATUS_OK) {
        FATAL("shard %llu: cannot open its replica: %s", (unsigned long long)at->id.v,
              status_text(st));
    }
}

// Returns false while the replica has to stay for a flush or a recovery.
static bool remove_if_removed(struct node_replicas *self, const struct shard_descriptor *at) {
    const struct replica *replica = replica_table_find(self->lane->table, at->id);
    if (replica == NULL || !node_replicas_is_removed(self, at, replica_incarnation(replica))) {
        return true;
    }
    if (node_last_copy_must_stay(self->config.core, at->id)) {
        node_core__place_within(self->config.core, LAST_COPY_CHECK_NS);
        return false;
    }
    const bool removed =
        (shard_id_equal(at->id, SHARD_CATALOG) || !node_core__owes_donation(self->config.core)) &&
        node_last_copy_save(self->config.core, at->id) &&
        replica_table_remove(self->lane->table, at->id) == STATUS_OK;
    self->removal_waits = self->removal_waits || !removed;
    return removed;
}

// The log's tombstone is synced, the removal of the state is not: a crash may have undone it.
// place_ranged handles shards with a record of their range.
static void remove_leftover(struct node_replicas *self, const struct shard_descriptor *at) {
    if (shard_id_equal(at->id, SHARD_CATALOG) || is_refused(self, at->id) ||
        node_replicas_bounds(self, at->id).removed_incarnation == 0 ||
        incarnation_here(self, at) != 0 || !apply_has_state(self->lane->apply, at->id) ||
        must_wait(self, at)) {
        return;
    }
    MARK("node.leftover_state");
    const struct state_machine *machine = apply_machine(self->lane->apply);
    node_replicas_describe(self, at->id, NULL);
    machine->remove(machine->ctx, at->id);
}

static void place_replica(struct node_replicas *self, const struct shard_descriptor *at) {
    if (replica_table_find(self->lane->table, at->id) == NULL) {
        remove_leftover(self, at);
        if (incarnation_here(self, at) == 0 || must_wait(self, at)) { return; }
        // An older incarnation may have a SPLIT to apply before it goes.
        const struct log_bounds bounds = node_replicas_bounds(self, at->id);
        if (at->epoch > 1 && written_by(&bounds) > bounds.removed_incarnation) {
            open_replica(self, at, written_by(&bounds));
        }
    }
    if (!remove_if_removed(self, at) || replica_table_find(self->lane->table, at->id) != NULL) {
        return;
    }
    const uint64_t incarnation = incarnation_here(self, at);
    if (incarnation == 0 || must_wait(self, at)) { return; }
    open_replica(self, at, incarnation);
    // Removed while this node was away: opened only to be removed properly.
    (void)remove_if_removed(self, at);
}

// Returns whether the log has entries and no membership. The shard is then no right half, and only
// the catalog knows its members: a replica that opens without them would never campaign.
static bool lacks_members(struct node_replicas *self, struct shard_id id) {
    const struct log_store *log = raftlog_store(self->config.log);
    struct log_membership found[LOG_MEMBERSHIPS_MAX];
    uint32_t count = 0;
    if (log->memberships(log->ctx, id, found, &count) != STATUS_OK) { return false; }
    for (uint32_t i = 0; i < count; i++) {
        bytes_unref(found[i].owner);
    }
    return count == 0 && node_replicas_bounds(self, id).last_index > 0;
}

// Opens a right half that the catalog does not show here yet. Its log names the members.
static void open_unreported(struct node_replicas *self, struct shard_id id, uint64_t incarnation) {
    const struct shard_range range = apply_range(self->lane->apply, id);
    struct shard_descriptor at = {id, bytes_copy(range.start), bytes_copy(range.end), range.epoch,
                                  .split_off = true};
    MARK("node.opens_unreported");
    open_replica(self, &at, incarnation);
    shard_descriptor_deinit(&at);
    node_splits_report(self->lane->splits, false);
}

// Handles the shards with a record of their range that are not open. A crash may have undone the
// removal of one, which would then hold its keys for ever.
static void place_ranged(struct node_replicas *self) {
    const struct state_machine *machine = apply_machine(self->lane->apply);
    struct shard_id id;
    for (uint32_t i = 0; (id = apply_ranged_at(self->lane->apply, i)).v != 0;) {
        if (replica_table_find(self->lane->table, id) != NULL || is_refused(self, id) ||
            replica_table_is_retiring(self->lane->table, id) || shard_is_remnant(id)) {
            i++;
            continue;
        }
        const struct shard_descriptor *at = catalog_shard(self->config.catalog, id);
        const struct log_bounds bounds = node_replicas_bounds(self, id);
        const uint64_t written = written_by(&bounds) > 1 ? written_by(&bounds) : 1;
        if (at != NULL ? incarnation_here(self, at) == 0 : written <= bounds.removed_incarnation) {
            MARK("node.leftover_range");
            machine->remove(machine->ctx, id);
            continue;
        }
        if (at == NULL && !machine->hollow(machine->ctx, id) && !lacks_members(self, id)) {
            open_unreported(self, id, written);
        }
        i++;
    }
}

// A right half without a record of its range opens when its SPLIT is replayed.
static void place_absorbed(struct node_replicas *self, const struct shard_descriptor *at) {
    if (replica_table_find(self->lane->table, at->id) != NULL) { return; }
    const struct log_bounds bounds = node_replicas_bounds(self, at->id);
    const bool logged = written_by(&bounds) > bounds.removed_incarnation;
    if (logged && (!at->split_off || apply_is_ranged(self->lane->apply, at->id))) {
        open_replica(self, at, written_by(&bounds));
    } else if (logged || apply_has_state(self->lane->apply, at->id)) {
        node_merges_note_absorbed(self->lane->merges, at->id);
    }
}

void node_replicas_place_again(struct node_replicas *self) {
    self->opened_version = 0;
    node_catalog_mark_dirty(self->config.group);
}

void node_replicas_place(struct node_replicas *self) {
    const uint32_t count = catalog_shard_count(self->config.catalog);
    const uint64_t seen = self->opened_version;
    self->opened_version = catalog_version(self->config.catalog);
    for (uint32_t i = 0; i < catalog_absorbed_count(self->config.catalog); i++) {
        const struct shard_descriptor *at = catalog_absorbed_at(self->config.catalog, i);
        if (at->map_version > seen) { place_absorbed(self, at); }
    }
    if (count > 0) { place_ranged(self); }
    for (uint32_t i = 0; i < count; i++) {
        const struct shard_descriptor *at = catalog_shard_at(self->config.catalog, i);
        if (at->map_version <= seen) { continue; }
        if (may_be_forgotten(self, at->id)) {
            node_core__place_within(self->config.core, STALE_CHECK_NS);
            continue;
        }
        place_replica(self, at);
        if (seen == 0) { route_unreported(self, at); }
        node_core__recover_here(self->config.core, at);
        node_members_watch(self->lane->members, at->id);
    }
}

// A new replica replaces older copies of its keys. If it stems from a recovery that this node has
// not heard of, that recovery may have chosen one of them as a donor.
static bool may_replace_donor(const struct node_replicas *self, const struct shard_descriptor *at,
                              uint64_t incarnation) {
    return !shard_id_equal(at->id, SHARD_CATALOG) &&
           ((replica_table_find(self->lane->table, at->id) != NULL &&
             node_core__predates_recovery(at, incarnation)) ||
            node_core__owes_donation(self->config.core));
}

const struct shard_descriptor *node_replicas_wanted(struct node_replicas *self,
                                                    struct shard_id shard, uint64_t incarnation) {
    const struct shard_descriptor *at = catalog_shard(self->config.catalog, shard);
    // If no survivor has the union, the right shard must come from the node that still has it.
    if (at == NULL && replica_table_is_stuck_on(self->lane->table, shard)) {
        at = catalog_absorbed(self->config.catalog, shard);
    }
    if (at == NULL) { return NULL; }
    if (is_refused(self, shard) || replica_table_is_retiring(self->lane->table, shard) ||
        may_be_forgotten(self, shard) || must_wait(self, at)) {
        return NULL;
    }
    bool placed = shard_descriptor_has_node(at, self->lane->self) ||
                  shard_descriptor_target(at, self->lane->self) != NULL;
    bool removed = node_replicas_is_removed(self, at, incarnation) && !MUTANT(TOMBSTONE_IGNORED);
    if (!placed || removed || may_replace_donor(self, at, incarnation)) { return NULL; }
    return node_last_copy_save(self->config.core, shard)
               ? at
               : NULL;  // an older incarnation is about to go
}

bool node_replicas_has_refused(const struct node_replicas *self) {
    for (uint32_t i = 0; i < self->refused_count; i++) {
        const struct shard_descriptor *shard =
            catalog_shard(self->config.catalog, self->refused[i]);
        if (shard != NULL && shard_descriptor_has_node(shard, self->lane->self)) { return true; }
    }
    return false;
}

bool node_replicas_removal_waits(const struct node_replicas *self) {
    return self->removal_waits;
}

void node_replicas_flush_done(struct node_replicas *self) {
    if (self->removal_waits) { node_replicas_place_again(self); }
    self->removal_waits = false;
}

struct node_replicas *node_replicas_create(struct node_lane *lane,
                                           const struct node_replicas_config *config) {
    struct node_replicas *self = mem_alloc(sizeof(*self));
    self->lane = lane;
    self->config = *config;
    return self;
}

void node_replicas_destroy(struct node_replicas *self) {
    mem_free(self->refused);
    mem_free(self);
}
