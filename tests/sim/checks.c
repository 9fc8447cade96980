// SPDX-License-Identifier: Apache-2.0
// Each replica's log is walked as far as it is applied and held against what was applied first at
// that place anywhere: this one comparison finds lost and forked history of every kind. A replica
// that comes back after a crash is walked again from where its log begins.
#include "tests/sim/checks.h"

#include "controlplane/catalog/catalog_merge.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "dataplane/replica/replica_range.h"
#include "tests/sim/damage.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/sim/invariants.h"
#include "tests/sim/sectors.h"
#include "tests/sim/store_writer.h"
#include "tests/sim/world.h"
#include "txn/apply/apply_remnant.h"

#include <inttypes.h>
#include <string.h>

enum { WALK_MAX = 256, CHECK_ONE_OF = 16, SWEEP_ONE_OF = 64, CLOCK_AHEAD_US_MAX = 8000000 };

void sim_checks_init(struct sim_checks *self, struct sim_world *world) {
    memset(self, 0, sizeof(*self));  // unoptimized, a compound literal would overflow the stack
    self->world = world;
}

void sim_checks_deinit(struct sim_checks *self) {
    for (uint32_t i = 0; i < self->shard_count; i++) {
        struct sim_shard_record *record = &self->shards[i];
        for (uint64_t k = 0; k < record->count; k++) {
            log_entry_unref(&record->entries[k]);
        }
        mem_free(record->entries);
        bytes_unref(record->first_start);
        bytes_unref(record->first_end);
    }
}

struct sim_shard_record *sim_checks_record(struct sim_checks *self, struct shard_id id) {
    for (uint32_t i = 0; i < self->shard_count; i++) {
        if (shard_id_equal(self->shards[i].id, id)) { return &self->shards[i]; }
    }
    if (self->shard_count == SIM_CHECK_SHARDS_MAX) {
        sim_fail(self->world, "more shards than were created: %" PRIu64, id.v);
        return &self->shards[0];
    }
    struct sim_shard_record *record = &self->shards[self->shard_count++];
    record->id = id;
    return record;
}

void sim_checks_boot(struct sim_checks *self, struct sim_node *node) {
    node->last_hlc = 0;
    for (uint32_t i = 0; i < self->shard_count; i++) {
        self->shards[i].open[node->position] = false;
        self->shards[i].back[node->position] = true;
        self->shards[i].walked[node->position] = 0;
        self->shards[i].commits[node->position] = 0;
        self->shards[i].terms[node->position] = 0;
        self->shards[i].marks[node->position] = 0;
    }
}

static void note_whole(void *ctx, struct replica *replica) {
    struct sim_checks *self = ctx;
    struct sim_shard_record *record = sim_checks_record(self, replica_shard(replica));
    struct replica_frontiers f;
    replica_frontiers(replica, &f);
    // A replica with no durable or applied entry has no state to lose, and may reopen by snapshot.
    const bool blank = f.durable == 0 && f.applied == 0;
    record->whole[self->node->position] = (f.health == RAFT_WHOLE && !blank) || f.snapshot_staged;
}

void sim_checks_crash(struct sim_checks *self, struct sim_node *node) {
    for (uint32_t i = 0; i < self->shard_count; i++) {
        self->shards[i].whole[node->position] = false;
    }
    self->node = node;
    if (node->core != NULL) { replica_table_each(node_core_table(node->core), note_whole, self); }
}

static void note_removal(struct sim_checks *self, struct sim_shard_record *record) {
    uint32_t position = self->node->position;
    struct sim_removal *removals = record->removals[position];
    uint32_t *count = &record->removal_count[position];
    SIM_NOTE(self->world, self->node, SIM_TRACE_ROLE, "removed", record->id.v,
             record->incarnations[position], 0);
    if (*count == SIM_REMOVALS_MAX) {  // the oldest is durable by now, or the check is too strict
        memmove(removals, removals + 1, (SIM_REMOVALS_MAX - 1) * sizeof(*removals));
        *count -= 1;
    }
    removals[(*count)++] = (struct sim_removal){record->removed[position],
                                                sim_engine_sequence(self->node->log_engine)};
    record->removed[position] = record->incarnations[position];
    self->removals++;
}

// Removals that never became durable may be undone by a crash: the replica is back, with its log,
// and what had taken its place in memory alone is not. The log store writes in order: whatever a
// successor made durable, the tombstone before it is durable too.
void sim_checks_lost(struct sim_checks *self, struct sim_node *node, uint64_t kept) {
    uint32_t position = node->position;
    for (uint32_t i = 0; i < self->shard_count; i++) {
        struct sim_shard_record *record = &self->shards[i];
        const struct sim_removal *removals = record->removals[position];
        uint32_t *count = &record->removal_count[position];
        while (*count > 0 && removals[*count - 1].gone_at >= kept) {
            *count -= 1;
            record->removed[position] = removals[*count].before;
            record->incarnations[position] = 0;
        }
        // A replica that has lived in memory alone has promised nothing, and is forgotten.
        if (record->unwritten[position] &&
            (record->opened_at[position] >= kept || !record->had_term[position])) {
            record->incarnations[position] = 0;
        }
    }
}

void sim_checks_replaced(struct sim_checks *self, struct sim_node *node) {
    sim_checks_boot(self, node);
    for (uint32_t i = 0; i < self->shard_count; i++) {
        self->shards[i].incarnations[node->position] = 0;
        self->shards[i].removed[node->position] = 0;
        self->shards[i].removal_count[node->position] = 0;
        self->shards[i].whole[node->position] = false;
    }
}

void sim_checks_sent(struct sim_checks *self, const struct sim_node *node, struct shard_id shard,
                     uint64_t incarnation) {
    for (uint32_t i = 0; i < self->shard_count; i++) {
        const struct sim_shard_record *record = &self->shards[i];
        if (!shard_id_equal(record->id, shard)) { continue; }
        if (incarnation > record->removed[node->position]) { return; }
        sim_fail(self->world,
                 "shard %" PRIu64 ": node %u speaks as incarnation %" PRIu64 ", which was removed",
                 shard.v, node->id.v, incarnation);
    }
}

// --- Log matching, and the frontiers along the log ---

static void first_applied(struct sim_checks *self, struct sim_shard_record *record,
                          const struct log_entry *entry) {
    bool writes = entry->timestamp.v != 0;
    sim_wall_clocks_entry(self->node, record->id, entry);
    if (writes && !hlc_before(record->closed, entry->timestamp)) {
        sim_fail(self->world,
                 "shard %" PRIu64 ": entry %" PRIu64 " commits at %" PRIu64 ", but %" PRIu64
                 " was closed before",
                 record->id.v, entry->index, entry->timestamp.v, record->closed.v);
    }
    // A new leader may know less of closed than entries it inherited say: no order among those.
    const char *wrong = NULL;
    if (writes && !hlc_before(record->timestamp, entry->timestamp)) { wrong = "timestamp falls"; }
    if (hlc_before(entry->ceiling, record->entry_ceiling)) { wrong = "ceiling falls"; }
    if (writes && !hlc_before(entry->closed, entry->timestamp)) { wrong = "closed is above it"; }
    if (hlc_before(entry->ceiling, entry->timestamp)) { wrong = "ceiling is below it"; }
    if (wrong != NULL) {
        sim_fail(self->world, "shard %" PRIu64 ", entry %" PRIu64 ": %s", record->id.v,
                 entry->index, wrong);
    }
    record->timestamp = hlc_larger(record->timestamp, entry->timestamp);
    record->entry_ceiling = entry->ceiling;
    if (!sim_checks_is_renewal(record, entry)) { record->last_change = entry->index; }
    if (record->count == record->capacity) {
        record->capacity = record->capacity == 0 ? 256 : 2 * record->capacity;
        record->entries = mem_realloc(record->entries, record->capacity * sizeof(*record->entries));
    }
    // A copy, because a reference would keep the node's memory allocated.
    struct log_entry *copy = &record->entries[record->count++];
    log_entry_ref(copy, entry);
    log_entry_seal(copy);
}

static void compare(struct sim_checks *self, struct sim_shard_record *record,
                    const struct log_entry *entry) {
    self->applied++;
    if (entry->index == record->count + 1) {
        SIM_NOTE(self->world, self->node, SIM_TRACE_APPLY, "first", record->id.v, entry->index,
                 entry->timestamp.v);
        first_applied(self, record, entry);
        return;
    }
    if (entry->index > record->count) {
        sim_fail(self->world,
                 "shard %" PRIu64 ": node %u applied entry %" PRIu64 ", the one before nobody did",
                 record->id.v, self->node->id.v, entry->index);
        return;
    }
    const struct log_entry *first = &record->entries[entry->index - 1];
    if (!slice_equal(first->record, entry->record)) {
        sim_fail(self->world,
                 "shard %" PRIu64 ": node %u applied another entry %" PRIu64 ", of term %" PRIu64
                 ", than was applied first, of term %" PRIu64,
                 record->id.v, self->node->id.v, entry->index, entry->term, first->term);
    }
}

static void walk(struct sim_checks *self, struct sim_shard_record *record,
                 const struct replica_frontiers *f) {
    uint64_t *walked = &record->walked[self->node->position];
    if (*walked < f->trim) { *walked = f->trim; }
    // The log of a right half begins behind entries that never were.
    if (record->count == 0 && record->split_off && *walked > 0) {
        record->count = record->capacity = *walked;
        record->entries = mem_alloc_array(record->capacity, sizeof(*record->entries));
    }
    const struct log_store *log = raftlog_store(self->node->log);
    while (*walked < f->applied && !self->world->failed) {
        struct log_entry entries[WALK_MAX];
        uint32_t count = 0;
        enum status st = log->read(log->ctx, record->id, *walked + 1, f->applied + 1, WALK_MAX,
                                   UINT64_MAX, entries, &count);
        const bool rotted =
            (st == STATUS_CORRUPT || st == STATUS_IO) && sim_sectors_were_broken(self->node);
        if (rotted && *walked < record->count) {
            *walked += 1;
            continue;
        }
        if (st != STATUS_OK || count == 0) {
            sim_fail(self->world,
                     "shard %" PRIu64 ": node %u applied entry %" PRIu64 " and cannot read it: %s",
                     record->id.v, self->node->id.v, *walked + 1, status_name(st));
            return;
        }
        for (uint32_t i = 0; i < count; i++) {
            compare(self, record, &entries[i]);
            log_entry_unref(&entries[i]);
        }
        *walked += count;
    }
}

// --- Leaders and digests ---

static void check_leader(struct sim_checks *self, struct sim_shard_record *record,
                         const struct replica_frontiers *f) {
    uint32_t position = self->node->position;
    if (f->term < record->terms[position]) {
        sim_fail(self->world, "shard %" PRIu64 ": the term of node %u falls", record->id.v,
                 self->node->id.v);
    }
    record->terms[position] = f->term;
    record->had_term[position] |= f->term > 0;
    if (f->role != RAFT_LEADER || f->term >= SIM_TERMS_MAX) { return; }
    struct sim_leader *leader = &record->leaders[f->term];
    bool same = leader->node == self->node->id.v && leader->incarnation == f->incarnation;
    if (same) { return; }
    if (leader->node != 0) {
        sim_fail(self->world,
                 "shard %" PRIu64 ": nodes %u and %u both lead term %" PRIu64
                 ", as incarnations %" PRIu64 " and %" PRIu64,
                 record->id.v, leader->node, self->node->id.v, f->term, leader->incarnation,
                 f->incarnation);
    }
    *leader = (struct sim_leader){self->node->id.v, f->incarnation};
    record->leader_changes++;
    sim_storm_leads(&self->world->storm, self->node, record->id);
    SIM_NOTE(self->world, self->node, SIM_TRACE_ROLE, "leads", record->id.v, f->term, f->last);
}

// What two nodes hold at one applied index must be the same.
static void compare_digest(struct sim_checks *self, struct sim_shard_record *record,
                           uint64_t applied, uint64_t digest) {
    struct sim_digest *slot = &record->digests[hash64_u64(applied) % SIM_DIGESTS_MAX];
    if (slot->applied == applied) {
        self->digests++;
        if (slot->digest != digest) {
            sim_fail(self->world,
                     "shard %" PRIu64 ": node %u holds other data at index %" PRIu64
                     " than another node",
                     record->id.v, self->node->id.v, applied);
        }
    }
    *slot = (struct sim_digest){applied, digest};
}

// What is kept by transaction, as txn/apply lays it out. Nodes drop what is old each in its own
// time: where anything gets so old, only the product's own digest, which skips it, can tell.
static uint64_t outcomes_sum(const struct sim_node *node, struct shard_id shard, uint8_t kind) {
    enum { KEY_SIZE = 1 + sizeof(uint64_t) };
    uint8_t from[KEY_SIZE] = {kind};
    uint8_t to[KEY_SIZE] = {kind};
    for (unsigned i = 0; i < sizeof(uint64_t); i++) {
        from[1 + i] = (uint8_t)(shard.v >> 8 * (sizeof(uint64_t) - 1 - i));
        to[1 + i] = (uint8_t)((shard.v + 1) >> 8 * (sizeof(uint64_t) - 1 - i));
    }
    return sim_data_digest(node, ENGINE_LOCAL, slice_make(from, KEY_SIZE),
                           slice_make(to, KEY_SIZE));
}

// The store's own running sum: cheap enough for every entry. A write buffer has none, so runs with
// one read the shard at every sixteenth index.
static void check_sum(struct sim_checks *self, struct sim_shard_record *record,
                      const struct replica *replica, uint64_t applied) {
    if (self->world->plan.buffer_table_size != 0 && applied % 16 != 0) { return; }
    const struct shard_descriptor *shard = replica_descriptor(replica);
    uint8_t low[MVCC_KEY_SIZE_MAX];
    uint8_t high[MVCC_KEY_SIZE_MAX];
    const struct slice end = bytes_slice(shard->end);
    const struct slice from =
        slice_make(low, mvcc_key_encode(bytes_slice(shard->start), HLC_MAX, low));
    const struct slice to =
        end.size > 0 ? slice_make(high, mvcc_key_encode(end, HLC_MAX, high)) : SLICE_EMPTY;
    // Replicas collect versions at their own times; the archive compares those. A snapshot also
    // omits what lies below the floor of a swap.
    const bool collects =
        sim_plan_collects(&self->world->plan) || sim_swaps_own(self->world, record->keyspace);
    const uint64_t versions =
        (collects ? 0 : sim_data_digest(self->node, ENGINE_VERSION, from, to)) +
        sim_data_digest(self->node, ENGINE_EFFECT, from, to);
    // After a split each store has outcomes in spaces of its own; the product's digest has them.
    const bool drops = self->world->plan.kept_us != 0 || shard->epoch > 1 || collects;
    static const uint8_t kinds[] = {0x11, 0x1E, 0x1F};  // legacy outcomes, receipts and prepares
    uint64_t outcomes = 0;
    for (size_t i = 0; i < sizeof(kinds) && !drops; i++) {
        outcomes += outcomes_sum(self->node, record->id, kinds[i]);
    }
    compare_digest(self, record, applied, versions + outcomes);
}

// Nothing in the simulator spoils a state unseen, so what replicas tell each other of one index is
// the same, whatever was written while they walked.
static void check_report(struct sim_checks *self, struct sim_shard_record *record,
                         const struct replica_frontiers *f) {
    uint64_t *seen = &record->reported[self->node->position];
    if (f->digest_index == 0 || f->digest_index == *seen) { return; }
    *seen = f->digest_index;
    struct sim_digest *slot = &record->reports[hash64_u64(f->digest_index) % SIM_REPORTS_MAX];
    if (slot->applied == f->digest_index && slot->digest != f->digest) {
        sim_fail(self->world,
                 "shard %" PRIu64 ": node %u reports another digest of index %" PRIu64
                 " than another node",
                 record->id.v, self->node->id.v, f->digest_index);
    }
    self->digests += slot->applied == f->digest_index;
    *slot = (struct sim_digest){f->digest_index, f->digest};
}

// --- Entry points ---

// A later incarnation is another replica; an earlier one must never come back.
static void check_identity(struct sim_checks *self, struct sim_shard_record *record,
                           const struct replica_frontiers *f) {
    uint32_t position = self->node->position;
    uint64_t known = record->incarnations[position];
    if (f->incarnation == known) { return; }
    if (f->incarnation < known || f->incarnation <= record->removed[position]) {
        sim_fail(self->world,
                 "shard %" PRIu64 ": incarnation %" PRIu64 " is back on node %u after %" PRIu64,
                 record->id.v, f->incarnation, self->node->id.v, known);
    }
    if (known != 0) { note_removal(self, record); }
    record->incarnations[position] = f->incarnation;
    record->opened_at[position] = sim_engine_sequence(self->node->log_engine);
    record->unwritten[position] = f->durable == 0;
    record->had_term[position] = false;
    record->whole[position] = false;
    record->walked[position] = 0;
    record->commits[position] = 0;
    record->terms[position] = 0;
}

// What was here a turn ago and is not any more was removed for good.
static void check_gone(struct sim_checks *self) {
    uint32_t position = self->node->position;
    for (uint32_t i = 0; i < self->shard_count; i++) {
        struct sim_shard_record *record = &self->shards[i];
        if (!record->seen[position] && record->open[position]) {
            // The log of a merged shard waits for a flush, so a crash may bring the replica back.
            if (replica_table_is_retiring(node_core_table(self->node->core), record->id)) {
                record->absorbed = true;
            } else {
                note_removal(self, record);
            }
            sim_workers_wake(self->node);
            record->incarnations[position] = 0;
        }
        record->open[position] = record->seen[position];
        record->seen[position] = false;
    }
}

// A node may set an outdated copy aside before its first turn. That state is not lost.
static bool has_remnant(const struct sim_node *node, struct shard_id shard) {
    const struct replica *replica = replica_table_find(node_core_table(node->core), shard);
    struct apply_remnant remnant;
    return apply_remnant_holding(node_core_apply(node->core),
                                 bytes_slice(replica_descriptor(replica)->start), &remnant);
}

// Only damage, or a comparison of digests, costs a whole replica its state; a crash does not.
static void check_whole(struct sim_checks *self, struct sim_shard_record *record,
                        const struct replica_frontiers *f) {
    uint32_t position = self->node->position;
    // A right half whose log never reached the disk has promised nothing.
    const bool unborn = record->split_off && f->last == 0;
    if (record->back[position] && record->whole[position] && f->health != RAFT_WHOLE && !unborn &&
        !self->node->damaged && !has_remnant(self->node, record->id)) {
        sim_fail(self->world,
                 "shard %" PRIu64 ": node %u was whole before its crash, and has lost its state",
                 record->id.v, self->node->id.v);
    }
    record->back[position] = false;
}

static void look_back(void *ctx, struct replica *replica) {
    struct sim_checks *self = ctx;
    struct sim_shard_record *record = sim_checks_record(self, replica_shard(replica));
    if (!record->back[self->node->position]) { return; }
    struct replica_frontiers f;
    replica_frontiers(replica, &f);
    // A later incarnation begins hollow: the one that crashed was removed at the start.
    if (f.incarnation > record->incarnations[self->node->position]) { return; }
    check_whole(self, record, &f);
}

// The first message may already begin a snapshot, which takes the place of a state that is whole.
void sim_checks_back(struct sim_checks *self, struct sim_node *node) {
    self->node = node;
    bool any = false;
    for (uint32_t i = 0; i < self->shard_count; i++) {
        any = any || self->shards[i].back[node->position];
    }
    if (any) { replica_table_each(node_core_table(node->core), look_back, self); }
}

static void note_erased(void *ctx, struct replica *replica) {
    struct sim_checks *self = ctx;
    struct replica_frontiers f;
    replica_frontiers(replica, &f);
    if (!f.snapshot_in) { return; }
    sim_checks_record(self, replica_shard(replica))->back[self->node->position] = false;
}

// A snapshot offer can open the replica that it erases, so sim_checks_back never saw it complete.
// Replicas that earlier offers opened have been checked already.
void sim_checks_erased(struct sim_checks *self, struct sim_node *node) {
    self->node = node;
    replica_table_each(node_core_table(node->core), note_erased, self);
}

static void look(void *ctx, struct replica *replica) {
    struct sim_checks *self = ctx;
    struct sim_shard_record *record = sim_checks_record(self, replica_shard(replica));
    const uint64_t mark = replica_mark(replica);
    record->seen[self->node->position] = true;
    if (mark == record->marks[self->node->position] && !record->back[self->node->position]) {
        return;
    }
    record->marks[self->node->position] = mark;
    if (record->keyspace == 0) {
        const struct shard_descriptor *shard = replica_descriptor(replica);
        record->keyspace = sim_shard_keyspace(shard);
        if (record->keyspace != 0 && shard->epoch == 1) {
            record->first_start = bytes_ref(shard->start);
            record->first_end = bytes_ref(shard->end);
        }
    }
    struct replica_frontiers f;
    replica_frontiers(replica, &f);
    check_identity(self, record, &f);
    check_whole(self, record, &f);
    check_leader(self, record, &f);
    check_report(self, record, &f);
    if (f.health == RAFT_HOLLOW && !record->hollow[self->node->position]) {
        sim_workers_wake(self->node);
    }
    record->hollow[self->node->position] = f.health == RAFT_HOLLOW;
    bool *unstaged = &record->unstaged[self->node->position];
    *unstaged = f.health == RAFT_HOLLOW && (*unstaged || self->node->lacks_space);
    record->members[self->node->position] = *replica_members(replica);
    record->committed_members[self->node->position] = *replica_members_committed(replica);
    uint64_t *commit = &record->commits[self->node->position];
    if (f.commit < *commit && f.health == RAFT_WHOLE) {
        sim_fail(self->world, "shard %" PRIu64 ": the commit index of node %u falls", record->id.v,
                 self->node->id.v);
    }
    *commit = f.commit;
    const uint64_t sum = f.term + f.last + f.durable + f.commit + f.applied + (uint64_t)f.role;
    self->moved = self->moved || sum != record->sums[self->node->position];
    record->sums[self->node->position] = sum;
    // A replica that is not whole applies nothing, and its state is that of no index.
    if (f.health != RAFT_WHOLE) { return; }
    bool moved = record->walked[self->node->position] != f.applied || f.snapshot_in;
    record->split_off = replica_descriptor(replica)->split_off;
    walk(self, record, &f);
    bool catalog = shard_id_equal(record->id, SHARD_CATALOG);
    if (moved && !catalog) { check_sum(self, record, replica, f.applied); }
    // Published from now on: nothing more may commit at or below it.
    record->closed = hlc_larger(record->closed, f.closed);
}

static bool disk_hangs(const struct sim_checks *self, const struct sim_node *node) {
    return node->group != NULL &&
           self->world->now_ns - node->sync_begun_ns > 5 * self->world->plan.disk_slow_ns;
}

static bool may_vote(const struct sim_checks *self, struct node_id id) {
    const struct sim_node *node = sim_world_node(self->world, id);
    return node != NULL && node->up && !disk_hangs(self, node) && !node->full_disk.log_blocked;
}

// Whether another could be elected: votes, too, have to become durable.
static bool has_others(const struct sim_checks *self, const struct raft_membership *members) {
    int32_t old_margin = 0;
    int32_t new_margin = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        const int32_t vote = may_vote(self, members->members[i].node) ? 1 : -1;
        old_margin += members->members[i].outgoing ? vote : 0;
        new_margin += members->members[i].role == RAFT_VOTER ? vote : 0;
    }
    return new_margin > 0 && (old_margin > 0 || !raft_membership_is_joint(members));
}

// A node whose disk hangs gives its leaderships away, or loses them with the support it no longer
// asks for (docs/internals/protocols/leases.md). The time in which it slept does not count,
// nor that in which nobody else could have led.
static void check_disk(struct sim_checks *self, struct sim_node *node) {
    const struct sim_plan *plan = &self->world->plan;
    const uint64_t now = self->world->now_ns;
    const bool hangs = disk_hangs(self, node);
    if (!hangs) { node->sick_ns = 0; }
    if (hangs && (node->sick_ns == 0 || node->sick_ns < node->paused_until_ns)) {
        node->sick_ns = now;
    }
    if (!hangs) { return; }
    const bool long_enough = now - node->sick_ns >= 4 * plan->support_ns + UINT64_C(1000000000);
    for (uint32_t i = 0; i < self->shard_count; i++) {
        const struct replica *replica =
            replica_table_find(node_core_table(node->core), self->shards[i].id);
        if (replica == NULL || !replica_is_leader(replica)) { continue; }
        if (!has_others(self, replica_members(replica))) {
            node->sick_ns = now;
            return;
        }
        if (long_enough) {
            sim_fail(self->world, "node %u leads shard %llu while its disk hangs", node->id.v,
                     (unsigned long long)self->shards[i].id.v);
        }
    }
}

// Clocks follow others, and what clients bring, by no more than the permitted lead, and start a
// little ahead of it. A node whose wall clock was set back goes on by the old one until a majority
// says which is right: what counts is how far any wall clock ever was ahead of the world's time,
// and how fast the monotonic clocks run that carry it on.
static void check_clock(struct sim_checks *self, struct sim_node *node) {
    const struct hlc_ts hlc = node_core_hlc(node->core)->last;
    if (hlc.v < node->last_hlc) { sim_fail(self->world, "node %u: its HLC falls", node->id.v); }
    node->last_hlc = hlc.v;
    const uint64_t now_us = self->world->now_ns / 1000;
    const uint64_t lead_us = sim_node_wall_us(node) - now_us;  // walls are of our years
    if (lead_us > self->wall_lead_us) { self->wall_lead_us = lead_us; }
    const uint64_t limit_us =
        now_us + self->wall_lead_us + now_us / 1000 * self->world->plan.rate_ppm / 1000;
    const uint64_t ahead_us = hlc_wall_us(hlc) > limit_us ? hlc_wall_us(hlc) - limit_us : 0;
    if (ahead_us <= CLOCK_AHEAD_US_MAX) { return; }
    sim_fail(self->world, "node %u: its HLC is %" PRIu64 " us ahead of all wall clocks", node->id.v,
             ahead_us);
}

// A holder counts on a grant only while the granter stands by it or is quiet after a boot. And a
// boot of this instant would be quiet for as long as any promise still binds.
static void check_support(struct sim_checks *self, struct sim_node *node) {
    const struct sim_plan *plan = &self->world->plan;
    const struct support *own = node_core_support(node->core);
    const uint64_t now_ns = sim_node_mono_ns(node);
    uint64_t bound_until_ns = node->boot > 1 ? support_quiet_until_ns(own) : 0;
    for (uint32_t i = 0; i < own->peer_count; i++) {
        const struct support_peer *peer = &own->peers[i];
        if (peer->granted_until_ns > bound_until_ns) { bound_until_ns = peer->granted_until_ns; }
        struct sim_node *holder = sim_world_node(self->world, peer->node);
        if (holder == NULL || !holder->up) { continue; }
        const struct support *other = node_core_support(holder->core);
        const struct support_peer *held = support_find(other, node->id);
        const uint64_t epoch = held == NULL ? 0 : held->held_epoch;
        if (support_held_until(other, node->id, epoch) <= sim_node_mono_ns(holder)) { continue; }
        if (support_granted(own, holder->id, now_ns) != epoch && !support_boot_quiet(own, now_ns)) {
            sim_fail(self->world, "node %u counts on support that node %u has ended", holder->id.v,
                     node->id.v);
        }
    }
    if (bound_until_ns > now_ns + plan->support_ns && bound_until_ns > now_ns + node->record_ns) {
        sim_fail(self->world, "node %u is bound for longer than its next boot would be quiet",
                 node->id.v);
    }
}

static void record_new_entries(void *ctx, struct replica *replica) {
    struct sim_checks *self = ctx;
    struct sim_shard_record *record = sim_checks_record(self, replica_shard(replica));
    struct replica_frontiers f;
    replica_frontiers(replica, &f);
    if (f.durable < f.applied) { f.applied = f.durable; }
    if (f.health != RAFT_WHOLE || f.applied <= record->count) { return; }
    record->split_off = replica_descriptor(replica)->split_off;
    walk(self, record, &f);
}

void sim_checks_before_trim(struct sim_checks *self, struct sim_node *node) {
    self->node = node;
    replica_table_each(node_core_table(node->core), record_new_entries, self);
}

void sim_checks_turn(struct sim_checks *self, struct sim_node *node) {
    check_disk(self, node);
    if (self->world->plan.far_ns_max != 0) { check_support(self, node); }
    self->node = node;
    self->moved = false;
    replica_table_each(node_core_table(node->core), look, self);
    check_gone(self);
    if (self->moved) { sim_splits_check(node); }
    uint64_t version = catalog_version(node_core_catalog(node->core));
    if (version > self->catalog_version) { self->catalog_version = version; }
    if (self->moved && self->moves++ % CHECK_ONE_OF == 0) {
        replica_table_check(node_core_table(node->core));
        sim_invariants_check_spans(node);
    }
    if (self->moved && self->moves % SWEEP_ONE_OF == 0) { sim_invariants_check(node); }
    check_clock(self, node);
}

const struct sim_shard_record *sim_checks_find(const struct sim_checks *self,
                                               struct shard_id shard) {
    for (uint32_t i = 0; i < self->shard_count; i++) {
        if (shard_id_equal(self->shards[i].id, shard)) { return &self->shards[i]; }
    }
    return NULL;
}

bool sim_checks_is_hollow(const struct sim_checks *self, const struct sim_node *node,
                          struct shard_id shard) {
    const struct sim_shard_record *record = sim_checks_find(self, shard);
    return record != NULL && record->hollow[node->position];
}

bool sim_checks_was_replaced(struct sim_checks *self, const struct sim_node *node,
                             struct shard_id shard, uint64_t term) {
    const struct sim_leader *leaders = sim_checks_record(self, shard)->leaders;
    if (term >= SIM_TERMS_MAX || leaders[term].node != node->id.v) { return false; }
    for (uint64_t later = term + 1; later < SIM_TERMS_MAX; later++) {
        if (leaders[later].node != 0) { return true; }
    }
    return false;
}
