// SPDX-License-Identifier: Apache-2.0
// The survivors stopped at different times, so their ranges overlap and leave gaps. The epoch of a
// key grows with each split and merge, which makes the highest epoch the most recent copy:
//
//   1. Each shard id has one candidate: the shard itself if it has a quorum, or its longest log.
//   2. In descending order of epoch, each candidate claims the keys that are still free.
//   3. What nobody claims stays a shard of the lost nodes: unavailable, never empty.
//
// A shard keeps its first key for life. A copy whose first key has a newer copy thus takes part
// in step 2 as a donor: the keys that it claims become new shards. So does every remnant.
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/catalog/catalog_recover.h"
#include "controlplane/node/recovery/node_recovery_internal.h"
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/replica/replica_members.h"
#include "dataplane/replica/replica_range.h"
#include "dataplane/shard/shard_quorum.h"

#include <stdlib.h>
#include <string.h>

enum { EPOCH_LEAP = 64 };  // beyond what a node that has not answered may have heard of

// The copies of one shard.
struct group {
    const struct node_copy *begin;
    const struct node_copy *end;
};

struct work {
    struct node_layout *layout;
    bool *usable;  // by position in the inventory
    struct node_range *candidates;
    uint32_t count;
    uint32_t capacity;
};

static int compare(const struct bytes *a, const struct bytes *b) {
    return slice_compare(bytes_slice(a), bytes_slice(b));
}

static uint32_t keyspace_of(const struct bytes *start) {
    return start->size >= SHARD_KEYSPACE_PREFIX_SIZE ? shard_keyspace_of(bytes_slice(start)) : 0;
}

static bool is_included(const struct node_layout *self, const struct bytes *start) {
    const uint32_t keyspace = keyspace_of(start);
    return catalog_keyspace_by_id(self->catalog, keyspace) != NULL &&
           (self->keyspace == 0 || keyspace == self->keyspace);
}

// --- The copies of one shard ---

// By shard, and then the most up-to-date log first, by Raft's comparison.
static int compare_copies(const void *left, const void *right) {
    const struct node_copy *a = left;
    const struct node_copy *b = right;
    const uint64_t keys[][2] = {
        {a->shard.v, b->shard.v},       {b->last_term, a->last_term},
        {b->last_index, a->last_index}, {b->applied_epoch != 0, a->applied_epoch != 0},
        {a->node.v, b->node.v},         {a->source.v, b->source.v}};
    for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++) {
        if (keys[i][0] != keys[i][1]) { return keys[i][0] < keys[i][1] ? -1 : 1; }
    }
    return 0;
}

static void sort(struct node_inventory *inventory) {
    if (inventory->count == 0) { return; }
    qsort(inventory->copies, inventory->count, sizeof(*inventory->copies), compare_copies);
}

static struct group group_of(const struct node_layout *self, struct shard_id shard) {
    const struct node_copy *copies = self->inventory->copies;
    if (copies == NULL) { return (struct group){0}; }
    uint32_t low = 0;
    uint32_t high = 0;
    ARRAY_LOWER_BOUND(low, self->inventory->count, copies[low].shard.v < shard.v);
    ARRAY_LOWER_BOUND(high, self->inventory->count, copies[high].shard.v <= shard.v);
    return (struct group){copies + low, copies + high};
}

const struct node_copy *node_layout_best(struct node_layout *self, struct shard_id shard) {
    sort(self->inventory);
    const struct group group = group_of(self, shard);
    for (const struct node_copy *it = group.begin; it != group.end; it++) {
        if (it->kind == NODE_COPY_COMPLETE) { return it; }
    }
    return NULL;
}

static bool has_answered(const struct node_layout *self, struct node_id node) {
    return catalog_is_among(node, self->answered->nodes, self->answered->count);
}

// A node without a replica opens one when it is asked, unless it or the catalog knows better.
static bool votes(const struct node_layout *self, struct shard_id shard,
                  const struct raft_member *member) {
    const struct shard_descriptor *at = catalog_shard(self->catalog, shard);
    const struct shard_replica *listed =
        at != NULL ? shard_descriptor_replica(at, member->node) : NULL;
    if (!has_answered(self, member->node) || catalog_absorbed(self->catalog, shard) != NULL ||
        (at != NULL && at->config_epoch >= member->incarnation &&
         (listed == NULL || listed->incarnation != member->incarnation))) {
        return false;
    }
    const struct group group = group_of(self, shard);
    for (const struct node_copy *it = group.begin; it != group.end; it++) {
        if (!node_id_equal(it->node, member->node) || it->kind == NODE_COPY_ROUTE) { continue; }
        if (it->kind == NODE_COPY_REMOVED
                ? it->incarnation >= member->incarnation
                : it->kind == NODE_COPY_DAMAGED || it->incarnation != member->incarnation) {
            return false;
        }
    }
    return true;
}

bool node_layout_has_quorum(const struct node_layout *self, const struct node_copy *copy) {
    struct shard_quorum quorum = {0};
    for (uint32_t i = 0; i < copy->members.count; i++) {
        const struct raft_member *member = &copy->members.members[i];
        shard_quorum_count(&quorum, member->role == RAFT_VOTER, member->outgoing,
                           votes(self, copy->shard, member));
    }
    return shard_quorum_is_reached(&quorum);
}

// A leader is about to step down, or a voter has changed since it answered: it may have carried out
// an earlier recovery, and lead the shard by now.
static bool is_unsettled(const struct node_layout *self, const struct node_copy *best) {
    // Replicas that missed the ABSORB may keep a leader forever.
    if (best->cedes && catalog_absorbed(self->catalog, best->shard) != NULL) { return false; }
    const struct group group = group_of(self, best->shard);
    for (const struct node_copy *it = group.begin; it != group.end; it++) {
        const struct raft_member *member = raft_membership_find(&best->members, it->node);
        if (it->kind >= NODE_COPY_REMOVED) { continue; }
        if (it->leads || (member != NULL && raft_member_votes(member) &&
                          it->incarnation < member->incarnation)) {
            return true;
        }
    }
    return false;
}

// --- Candidates ---

static bool *usable(const struct work *self, const struct node_copy *copy) {
    return &self->usable[copy - self->layout->inventory->copies];
}

static const struct node_copy *best_usable(const struct work *self, struct shard_id shard) {
    const struct group group = group_of(self->layout, shard);
    for (const struct node_copy *it = group.begin; it != group.end; it++) {
        if (*usable(self, it)) { return it; }
    }
    return NULL;
}

static bool is_usable(const struct node_layout *self, const struct node_copy *copy) {
    const struct shard_descriptor *at = catalog_shard(self->catalog, copy->shard);
    const bool accepted = copy->kind == NODE_COPY_BLANK && self->accepts_blank && at != NULL &&
                          at->epoch == 1 && at->config_epoch == 1;
    return (copy->kind == NODE_COPY_COMPLETE || accepted) && is_included(self, copy->start) &&
           compare(copy->start, copy->end) < 0;
}

// The catalog's descriptor stands unless a replica has applied a later range.
static struct node_range intact_range(const struct node_layout *self,
                                      const struct node_copy *best) {
    const struct shard_descriptor *at = catalog_shard(self->catalog, best->shard);
    struct node_range range = {best->shard, best->start, best->end, .copy = best};
    if (at != NULL) {
        range.end = at->end;
        range.epoch = at->epoch;
    }
    const struct group group = group_of(self, best->shard);
    for (const struct node_copy *it = group.begin; it != group.end; it++) {
        if (it->kind != NODE_COPY_COMPLETE || it->applied_epoch <= range.epoch) { continue; }
        range.end = it->applied_end;
        range.epoch = it->applied_epoch;
    }
    if (range.epoch == 0) { range.epoch = best->epoch; }
    return range;
}

static bool is_being_recovered(const struct node_layout *self, const struct shard_descriptor *at) {
    struct shard_recovery order;
    if (at == NULL || !shard_recovery_is_pending(at, &order) ||
        !has_answered(self, order.survivor)) {
        return false;
    }
    const struct group group = group_of(self, at->id);
    for (const struct node_copy *it = group.begin; it != group.end; it++) {
        if (node_id_equal(it->node, order.survivor) &&
            (it->kind == NODE_COPY_EMPTY || it->kind == NODE_COPY_DAMAGED)) {
            return false;
        }
    }
    return true;
}

static void add_candidate(struct work *self, struct node_range range) {
    ARRAY_RESERVE(self->candidates, self->count, self->capacity, 16);
    self->candidates[self->count++] = range;
}

static int compare_candidates(const void *left, const void *right) {
    const struct node_range *a = left;
    const struct node_range *b = right;
    if (a->epoch != b->epoch) { return a->epoch > b->epoch ? -1 : 1; }
    if (a->is_donated != b->is_donated) { return a->is_donated ? 1 : -1; }
    if (!a->is_donated) { return compare(a->start, b->start); }
    if (!hlc_equal(a->recency, b->recency)) { return hlc_before(b->recency, a->recency) ? -1 : 1; }
    return compare_copies(a->copy, b->copy);
}

// A remnant has no log to compare. A log has all the commits of those that are less up to date.
static struct hlc_ts recency_of(const struct node_layout *self, const struct node_copy *copy) {
    struct hlc_ts closed = copy->closed;
    const struct node_copy *end =
        shard_is_remnant(copy->shard) ? copy : group_of(self, copy->shard).end;
    for (const struct node_copy *it = copy; it != end; it++) {
        if (it->kind == NODE_COPY_COMPLETE) { closed = hlc_larger(closed, it->closed); }
    }
    return closed;
}

// Returns the copy whose log has to be committed before this one exists.
static const struct node_copy *source_of(const struct node_layout *self,
                                         const struct node_copy *copy) {
    const struct group group = group_of(self, copy->source);
    for (const struct node_copy *it = group.begin; it != group.end; it++) {
        if (node_id_equal(it->node, copy->node) && shard_id_equal(it->source, it->shard) &&
            it->kind == NODE_COPY_COMPLETE) {
            return it;
        }
    }
    return copy;
}

// A donor commits its whole log, so it must not be a member of a working group. A range beyond
// that of the shard's best log comes from entries that were overruled.
static bool may_donate(const struct work *self, const struct node_copy *copy) {
    const struct node_layout *layout = self->layout;
    if (copy->kind != NODE_COPY_COMPLETE || !is_usable(layout, copy)) { return false; }
    const struct node_copy *source = source_of(layout, copy);
    const struct node_copy *best = best_usable(self, source->shard);
    const struct shard_descriptor *at = catalog_shard(layout->catalog, source->shard);
    struct shard_recovery order;
    if (is_being_recovered(layout, at) && shard_recovery_of(at, &order)) {
        return !node_id_equal(order.survivor, copy->node) && source->epoch <= at->epoch;
    }
    if (best == NULL) { return true; }
    if (!node_layout_has_quorum(layout, best)) { return source->epoch <= best->epoch; }
    const struct raft_member *member = raft_membership_find(&best->members, copy->node);
    return (member == NULL || member->incarnation != source->incarnation) &&
           source->epoch <= intact_range(layout, best).epoch;
}

static void find_candidates(struct work *self) {
    const struct node_layout *layout = self->layout;
    self->count = 0;
    for (uint32_t i = 0; i < catalog_shard_count(layout->catalog); i++) {
        const struct shard_descriptor *at = catalog_shard_at(layout->catalog, i);
        if (is_included(layout, at->start) && is_being_recovered(layout, at)) {
            add_candidate(self,
                          (struct node_range){at->id, at->start, at->end, .epoch = at->epoch});
        }
    }
    for (uint32_t i = 0; i < layout->inventory->count; i++) {
        const struct node_copy *copy = &layout->inventory->copies[i];
        if (best_usable(self, copy->shard) != copy ||
            is_being_recovered(layout, catalog_shard(layout->catalog, copy->shard))) {
            if (!may_donate(self, copy)) { continue; }
            add_candidate(self,
                          (struct node_range){copy->shard, copy->start, copy->end, copy->epoch,
                                              NODE_FATE_RECOVERED, copy, .is_donated = true,
                                              .recency = recency_of(layout, copy)});
            continue;
        }
        add_candidate(self, node_layout_has_quorum(layout, copy)
                                ? intact_range(layout, copy)
                                : (struct node_range){copy->shard, copy->start, copy->end,
                                                      copy->epoch, NODE_FATE_RECOVERED, copy,
                                                      .unsettled = is_unsettled(layout, copy)});
    }
    if (self->count > 0) {
        qsort(self->candidates, self->count, sizeof(*self->candidates), compare_candidates);
    }
}

// --- Claims ---

// Returns the position of the first range that ends after the key.
static uint32_t position_after(const struct node_layout *self, const struct bytes *key) {
    uint32_t at = 0;
    ARRAY_LOWER_BOUND(at, self->count, compare(self->ranges[at].end, key) <= 0);
    return at;
}

static struct node_range *range_holding(const struct node_layout *self, const struct bytes *key) {
    const uint32_t at = position_after(self, key);
    return at < self->count && compare(self->ranges[at].start, key) <= 0 ? &self->ranges[at] : NULL;
}

// Inserts each part of the range that is still free.
static void claim(struct node_layout *self, struct node_range range) {
    struct bytes *key = range.start;
    for (uint32_t at = position_after(self, key); compare(key, range.end) < 0; at++) {
        const bool meets = at < self->count && compare(self->ranges[at].start, range.end) < 0;
        if (meets && compare(self->ranges[at].start, key) <= 0) {
            key = self->ranges[at].end;
            continue;
        }
        struct node_range part = range;
        part.start = key;
        part.end = meets ? self->ranges[at].start : range.end;
        part.is_new = key != range.start;
        part.unsettled |= range.fate == NODE_FATE_INTACT && meets;
        key = part.end;
        ARRAY_RESERVE(self->ranges, self->count, self->capacity, 16);
        memmove(&self->ranges[at + 1], &self->ranges[at], (self->count++ - at) * sizeof(part));
        self->ranges[at] = part;
        range.is_donated = false;  // later parts are cut off this one
    }
}

// A right half appears if its source is recovered, or has a quorum that committed the SPLIT.
static bool will_exist(const struct work *self, const struct node_copy *copy) {
    const struct node_layout *layout = self->layout;
    const struct node_copy *source = source_of(layout, copy);
    const struct node_copy *best = best_usable(self, source->shard);
    const struct shard_descriptor *at = catalog_shard(layout->catalog, source->shard);
    if (source == copy) { return true; }
    if (best != NULL && (node_layout_has_quorum(layout, best) || is_being_recovered(layout, at))) {
        return catalog_shard(layout->catalog, copy->shard) != NULL ||
               intact_range(layout, best).epoch >= copy->epoch;
    }
    return best == source;
}

// Remnants sort last in the inventory.
static bool is_behind_remnant(const struct node_layout *self, const struct node_range *range) {
    if (range->fate != NODE_FATE_RECOVERED) { return false; }
    const struct node_copy *copies = self->inventory->copies;
    for (uint32_t i = self->inventory->count; i > 0 && shard_is_remnant(copies[i - 1].shard); i--) {
        const struct node_copy *it = &copies[i - 1];
        if (it->epoch == range->epoch && compare(it->start, range->end) < 0 &&
            compare(range->start, it->end) < 0 &&
            hlc_before(recency_of(self, range->copy), it->closed)) {
            return true;
        }
    }
    return false;
}

// Returns false if a copy has turned out to be unusable, which may affect others.
static bool claim_all(struct work *self) {
    struct node_layout *layout = self->layout;
    bool settled = true;
    for (uint32_t i = 0; i < layout->inventory->count; i++) {
        self->usable[i] = self->usable[i] && will_exist(self, &layout->inventory->copies[i]);
    }
    find_candidates(self);
    layout->count = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        const struct node_range *it = &self->candidates[i];
        if (it->is_donated ||
            (range_holding(layout, it->start) == NULL && !is_behind_remnant(layout, it))) {
            claim(layout, *it);
            continue;
        }
        const struct group group = group_of(layout, it->shard);
        for (const struct node_copy *copy = group.begin; copy != group.end; copy++) {
            settled = settled && !*usable(self, copy);
            *usable(self, copy) = false;
        }
    }
    return settled;
}

// --- Epochs ---

static void mark_stale(struct node_layout *self, struct shard_id id, struct shard_range seen,
                       bool *stale) {
    uint32_t at = 0;
    ARRAY_LOWER_BOUND(at, self->count,
                      slice_compare(bytes_slice(self->ranges[at].end), seen.start) <= 0);
    for (; at < self->count && slice_compare(bytes_slice(self->ranges[at].start), seen.end) < 0;
         at++) {
        const struct node_range *it = &self->ranges[at];
        const bool same = shard_id_equal(id, it->shard) && seen.epoch == it->epoch &&
                          slice_equal(seen.end, bytes_slice(it->end));
        stale[at] |= seen.epoch >= it->epoch && !same;
    }
}

// A ceded shard serves again unless a working neighbor is about to absorb it.
static void settle_merge(struct node_layout *self, uint32_t at, bool *stale) {
    struct node_range *it = &self->ranges[at];
    const struct node_range *left = at > 0 ? &self->ranges[at - 1] : NULL;
    if (it->copy == NULL || left == NULL) { return; }
    if (it->copy->cedes && left->fate == NODE_FATE_LOST) { it->fate = NODE_FATE_RECOVERED; }
    if (it->fate != NODE_FATE_RECOVERED) { return; }
    stale[at] |= it->copy->cedes && left->fate != NODE_FATE_INTACT;
    it->unsettled |= left->fate == NODE_FATE_INTACT && left->copy != NULL &&
                     shard_id_equal(left->copy->absorbs, it->shard) &&
                     (stale[at] || !it->copy->cedes);
}

// Returns whether the copy is a right half that only an unapplied SPLIT stands for. That entry has
// no effect if a transaction turns out to be prepared.
static bool is_tentative(const struct node_copy *copy) {
    return !shard_id_equal(copy->source, copy->shard) && copy->last_index == REPLICA_RIGHT_INDEX;
}

// Returns the tentative right half that ends the copy's range, or NULL.
static const struct node_copy *tentative_half_of(const struct node_layout *self,
                                                 const struct node_copy *left) {
    if (left->epoch == left->applied_epoch) { return NULL; }
    for (uint32_t i = 0; i < self->inventory->count; i++) {
        const struct node_copy *it = &self->inventory->copies[i];
        if (is_tentative(it) && node_id_equal(it->node, left->node) &&
            shard_id_equal(it->source, left->source) && compare(it->start, left->end) == 0) {
            return it;
        }
    }
    return NULL;
}

// Both halves of a tentative split get a new epoch, so that the survivor can make the cut itself.
static void settle_split(struct node_layout *self, uint32_t at, bool *stale) {
    const struct node_range *it = &self->ranges[at];
    if (it->fate != NODE_FATE_RECOVERED) { return; }
    const struct node_copy *half = tentative_half_of(self, it->copy);
    stale[at] |= half != NULL || is_tentative(it->copy);
    struct node_range *right = half != NULL ? range_holding(self, half->start) : NULL;
    // Its members may be a quorum, but of a shard that may never exist.
    if (right != NULL && right->copy == half && catalog_shard(self->catalog, half->shard) == NULL) {
        right->fate = NODE_FATE_RECOVERED;
    }
}

// A node that has absorbed a shard never opens it again, so such a shard continues under a new id.
// Nodes report their tombstones only for the shards that the catalog lists.
static bool may_have_tombstone(const struct node_layout *self, const struct node_range *range) {
    if (range->is_new || range->copy == NULL || range->copy->kind != NODE_COPY_COMPLETE) {
        return false;
    }
    if (shard_is_remnant(range->shard)) { return true; }
    const struct group group = group_of(self, range->shard);
    for (const struct node_copy *it = group.begin; it != group.end; it++) {
        if (it->kind == NODE_COPY_REMOVED && it->incarnation == UINT64_MAX) { return true; }
    }
    // A right half that the catalog has yet to record cannot have merged.
    const struct shard_descriptor *holder =
        catalog_shard_holding(self->catalog, bytes_slice(range->start));
    return catalog_shard(self->catalog, range->shard) == NULL &&
           (holder == NULL || holder->epoch >= range->epoch);
}

// Every shard map keeps the highest epoch that it has seen for a key. So a range that differs from
// one that any node has seen with its epoch or a later one gets an epoch above all of them.
static void raise_epochs(struct node_layout *self) {
    bool *stale = mem_alloc_array(self->count + 1, sizeof(*stale));
    uint64_t epoch = 0;
    uint64_t next_id = catalog_shard_next(self->catalog);
    for (uint32_t i = 0; i < catalog_shard_count(self->catalog); i++) {
        const struct shard_descriptor *it = catalog_shard_at(self->catalog, i);
        if (!is_included(self, it->start)) { continue; }
        mark_stale(self, it->id, shard_range_of(it), stale);
        epoch = max_u64(epoch, it->epoch);
    }
    for (uint32_t i = 0; i < self->inventory->count; i++) {
        const struct node_copy *it = &self->inventory->copies[i];
        if (!is_included(self, it->start)) { continue; }
        const struct shard_range seen = {it->applied_epoch, bytes_slice(it->start),
                                         bytes_slice(it->applied_end)};
        mark_stale(self, it->shard, seen, stale);
        epoch = max_u64(epoch, it->epoch);
    }
    // A survivor passes through one epoch for each range that it cuts off.
    for (uint32_t i = 0; i < self->count; i++) {
        struct node_range *it = &self->ranges[i];
        const bool needs_id = may_have_tombstone(self, it);
        stale[i] |= needs_id;
        settle_merge(self, i, stale);
        settle_split(self, i, stale);
        if (needs_id && it->fate == NODE_FATE_RECOVERED) { it->is_new = it->is_donated = true; }
        epoch += it->is_new;
    }
    for (uint32_t i = 0; i < self->count; i++) {
        struct node_range *it = &self->ranges[i];
        const struct shard_descriptor *at = catalog_shard(self->catalog, it->shard);
        const bool lost = it->fate == NODE_FATE_LOST;
        const bool cut = it->is_new || (it->fate != NODE_FATE_INTACT &&
                                        compare(it->end, lost ? at->end : it->copy->end) != 0);
        if (it->is_new) { it->shard.v = next_id++; }
        if (cut || (it->fate == NODE_FATE_RECOVERED && stale[i])) {
            it->epoch = epoch + EPOCH_LEAP;
        }
    }
    mem_free(stale);
}

// --- The layout ---

static void claim_lost(struct node_layout *self) {
    for (uint32_t i = 0; i < catalog_shard_count(self->catalog); i++) {
        const struct shard_descriptor *at = catalog_shard_at(self->catalog, i);
        if (!is_included(self, at->start)) { continue; }
        claim(self,
              (struct node_range){at->id, at->start, at->end, at->epoch, .fate = NODE_FATE_LOST});
    }
}

static void note_unused(struct node_layout *self) {
    for (uint32_t i = 0; i < self->inventory->count; i++) {
        const struct node_copy *copy = &self->inventory->copies[i];
        if (copy->kind != NODE_COPY_COMPLETE || copy->applied_epoch == 0) { continue; }
        for (uint32_t at = position_after(self, copy->start);
             at < self->count && compare(self->ranges[at].start, copy->applied_end) < 0; at++) {
            struct node_range *it = &self->ranges[at];
            if (it->fate == NODE_FATE_LOST && it->unused == NULL) { it->unused = copy; }
        }
    }
}

void node_layout_compute(struct node_layout *self) {
    sort(self->inventory);
    struct work work = {self, .usable = mem_alloc_array(self->inventory->count + 1, sizeof(bool))};
    for (uint32_t i = 0; i < self->inventory->count; i++) {
        const struct node_copy *copy = &self->inventory->copies[i];
        work.usable[i] = is_usable(self, copy) && !shard_is_remnant(copy->shard);
    }
    while (!claim_all(&work)) {}
    mem_free(work.usable);
    mem_free(work.candidates);
    claim_lost(self);
    raise_epochs(self);
    note_unused(self);
    for (uint32_t i = 1; i < self->count; i++) {
        ASSERT(compare(self->ranges[i - 1].end, self->ranges[i].start) <= 0);
    }
}

void node_layout_deinit(struct node_layout *self) {
    mem_free(self->ranges);
    self->ranges = NULL;
    self->count = self->capacity = 0;
}

struct span {
    const struct bytes *start;
    const struct bytes *end;
};

static void widen(struct span *self, const struct bytes *start, const struct bytes *end) {
    if (compare(start, self->start) < 0) { self->start = start; }
    if (compare(end, self->end) > 0) { self->end = end; }
}

// Returns the keys that change together with the range.
static struct span reach_of(const struct node_layout *self, const struct node_range *range) {
    struct span span = {range->start, range->end};
    const struct shard_descriptor *first =
        catalog_shard_holding(self->catalog, bytes_slice(range->start));
    widen(&span, first->start, first->end);
    // The recovery of a neighbor removes that copy, so its plan has to name it.
    if (range->unused != NULL) { widen(&span, range->unused->start, range->unused->applied_end); }
    if (range->fate == NODE_FATE_RECOVERED) {
        const struct node_copy *source = source_of(self, range->copy);
        widen(&span, source->start, source->applied_end);
        widen(&span, range->copy->start, range->copy->end);
    }
    return span;
}

void node_layout_narrow(struct node_layout *self, const struct shard_descriptor *shard) {
    struct span span = {shard->start, shard->end};
    for (struct span before = {0}; before.start != span.start || before.end != span.end;) {
        before = span;
        for (uint32_t i = 0; i < self->count; i++) {
            const struct span reach = reach_of(self, &self->ranges[i]);
            if (compare(reach.start, span.end) < 0 && compare(span.start, reach.end) < 0) {
                widen(&span, reach.start, reach.end);
            }
        }
    }
    const uint32_t first = position_after(self, span.start);
    self->count = position_after(self, span.end) - first;
    memmove(self->ranges, self->ranges + first, self->count * sizeof(*self->ranges));
}

void node_layout_abandon(struct node_layout *self, uint32_t keyspace) {
    struct node_layout before = *self;
    self->ranges = mem_alloc_array(self->capacity, sizeof(*self->ranges));
    self->count = 0;
    for (uint32_t i = 0; i < before.count; i++) {
        if (keyspace_of(before.ranges[i].start) == keyspace) { continue; }
        self->ranges[self->count++] = before.ranges[i];
    }
    for (uint32_t i = 0; i < catalog_shard_count(self->catalog); i++) {
        const struct shard_descriptor *at = catalog_shard_at(self->catalog, i);
        if (keyspace_of(at->start) != keyspace) { continue; }
        const struct node_range *was = range_holding(&before, at->start);
        const bool intact = was->fate == NODE_FATE_INTACT && compare(was->end, at->end) >= 0;
        claim(self, (struct node_range){at->id, at->start, at->end, at->epoch,
                                        .fate = intact ? NODE_FATE_INTACT : NODE_FATE_LOST});
    }
    node_layout_deinit(&before);
    note_unused(self);
}

// --- Descriptors ---

// A descriptor that the catalog knows keeps its members until the shard reports others.
static struct shard_descriptor describe(const struct node_layout *self,
                                        const struct node_range *range) {
    const struct shard_descriptor *at =
        range->fate == NODE_FATE_LOST
            ? catalog_shard_holding(self->catalog, bytes_slice(range->start))
            : catalog_shard(self->catalog, range->shard);
    struct shard_descriptor shard = {.config_epoch = 1, .replica_count = 1};
    if (at != NULL) {
        shard = *at;
    } else if (range->fate == NODE_FATE_INTACT) {
        shard.config_epoch = range->copy->members.config_epoch;
        shard.replica_count = replica_members_describe(&range->copy->members, shard.replicas);
    } else {
        shard.replicas[0] = (struct shard_replica){range->copy->node, .incarnation = 1};
    }
    if (at == NULL || range->is_new) { shard.split_off = true; }
    shard.id = range->shard;
    shard.start = range->start;
    shard.end = range->end;
    shard.epoch = range->epoch;
    shard.map_version = 1;
    return shard;
}

static bool is_unchanged(const struct node_layout *self, const struct node_range *range) {
    const struct shard_descriptor *at = catalog_shard(self->catalog, range->shard);
    return range->fate != NODE_FATE_RECOVERED && at != NULL && at->epoch == range->epoch &&
           compare(at->end, range->end) == 0;
}

void node_layout_describe(const struct node_layout *self, const struct shard_recovery *order,
                          struct shard_map *out) {
    for (uint32_t i = 0; i < self->count; i++) {
        const struct node_range *it = &self->ranges[i];
        if (is_unchanged(self, it)) { continue; }
        struct shard_descriptor shard = describe(self, it);  // keys are borrowed
        struct bytes *record = NULL;
        shard.merge = SHARD_MERGE_NONE;  // a replica that stays ceded reports it again
        if (it->fate != NODE_FATE_INTACT) { shard.targets_epoch = shard.target_count = 0; }
        if (it->fate == NODE_FATE_RECOVERED) {
            struct shard_recovery recovery = *order;
            recovery.survivor = it->copy->node;
            recovery.incarnation = it->is_new ? 1 : it->copy->incarnation;
            recovery.donor.v = it->is_donated ? it->copy->source.v : 0;
            recovery.last_term = it->copy->last_term;
            recovery.last_index = it->copy->last_index;
            shard.recovery = record = shard_recovery_record(&recovery);
        } else if (it->fate == NODE_FATE_LOST) {
            shard.recovery = NULL;
        }
        (void)shard_map_put(out, &shard);
        bytes_unref(record);
    }
}
