// SPDX-License-Identifier: Apache-2.0
// Applies the entries of a shard merge. An ABSORB changes both shards in one batch, and moves no
// versions.
#include "txn/apply/apply_absorb.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "txn/apply/apply_backup.h"
#include "txn/apply/apply_garbage.h"
#include "txn/apply/apply_internal.h"
#include "txn/apply/apply_range.h"

#include <inttypes.h>

// --- CEDE ---

enum status apply_may_merge(struct apply *self, struct shard_id id, struct hlc_ts now,
                            struct err *err) {
    const struct command_held *held = &apply__shard(self, id)->held;
    if (held->fence.raised) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "the keyspace is fenced by restore %" PRIu32, held->fence.restore.id);
    }
    for (uint32_t i = 0; i < held->pin_count; i++) {
        const struct command_pin *pin = &held->pins[i];
        // A continuous backup never releases its pin, so the union takes that one over.
        if (hlc_before(pin->until, now) || command_pin_follows(pin)) { continue; }
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "shard %" PRIu64 " has pin %016" PRIx64 " (%s); see `pin list`", id.v,
                       pin->id, pin->owner);
    }
    return held->fence.sealed ? err_set(err, STATUS_FAILED_PRECONDITION,
                                        "the keyspace is being replaced or deleted")
                              : STATUS_OK;
}

enum status apply__cede(struct apply *self, struct apply_shard *shard, struct hlc_ts now,
                        struct hlc_ts left_gc) {
    if ((lock_table_count(shard->locks) > 0 && !MUTANT(CEDE_PREPARED)) ||
        (hlc_before(left_gc, shard->held.gc) && !MUTANT(CEDE_ABOVE_LEFT_GC)) ||
        apply_may_merge(self, shard->id, now, NULL) != STATUS_OK) {
        return STATUS_ABORTED_RETRY;
    }
    if (!apply__journal_is_small(self, shard)) { return STATUS_RESOURCE_EXHAUSTED; }
    shard->held.ceded = true;
    apply__held_put(self, shard);
    return STATUS_OK;
}

static bool port_ceded(void *ctx, struct shard_id id) {
    return apply__shard(ctx, id)->held.ceded;
}

// --- What is prepared on the left ---

struct pair {
    struct apply *apply;
    struct apply_shard *left;
    struct apply_shard *right;
    struct hlc_ts now;
    uint64_t left_space;  // before the ABSORB
    struct command_resolution *resolutions;
    uint32_t count;
};

static bool takes_part(const struct apply_shard *shard, const struct lock_holder *holder) {
    struct command_prepare_view prepare = command_prepare_of(holder->prepare);
    for (struct slice anchor; command_anchors_next(&prepare.participants, &anchor);) {
        if (slice_compare(anchor, bytes_slice(shard->range_start)) >= 0 &&
            shard_before_end(anchor, bytes_slice(shard->range_end))) {
            return true;
        }
    }
    return false;
}

static bool count_too_old(void *ctx, const struct lock_holder *holder) {
    struct pair *self = ctx;
    self->count +=
        !hlc_before(self->right->held.gc, holder->prepared) && !takes_part(self->right, holder);
    return true;
}

bool apply_may_absorb(struct apply *self, struct shard_id left, struct shard_id right) {
    struct pair pair = {.right = apply__shard(self, right)};
    lock_table_each(apply_locks(self, left), count_too_old, &pair);
    return pair.count == 0;
}

// The right shard has nothing prepared and never will, so its record is the decision.
static bool add_resolution(void *ctx, const struct lock_holder *holder) {
    struct pair *self = ctx;
    if (!takes_part(self->right, holder) || MUTANT(NO_CROSS)) { return true; }
    MARK("apply.absorb_resolves");
    struct command_resolution *item = &self->resolutions[self->count++];
    *item = (struct command_resolution){
        .txn = holder->txn,
        .attempt = holder->attempt,
        .begin = holder->begin,
        .decision = COMMAND_DECIDE_ABORT,
        .commit = apply__record_commit_of(self->apply, self->right, holder->txn, holder->attempt,
                                          self->now)};
    if (item->commit.v == 0) { return true; }
    item->decision = COMMAND_DECIDE_COMMIT;
    struct command_outcome outcome;
    if (apply__outcome_find(self->apply, self->right->id, holder->txn, self->now, &outcome) ==
            STATUS_OK &&
        hlc_equal(outcome.timestamp, item->commit)) {
        item->counters = outcome.counters;
    }
    return true;
}

static void find_crossing(struct pair *self) {
    self->resolutions =
        mem_alloc_array(lock_table_count(self->left->locks) + 1, sizeof(*self->resolutions));
    lock_table_each(self->left->locks, add_resolution, self);
}

static bool port_absorb_waits(void *ctx, struct shard_id id, struct shard_id right) {
    struct apply *self = ctx;
    struct apply_shard *left = apply__shard(self, id);
    if (apply__waits(self, left)) { return true; }
    struct pair pair = {self, left, apply__shard(self, right), .now = apply_latest(self, right)};
    self->applying = id;
    apply__reads_begin(self);
    find_crossing(&pair);
    const bool ready = apply__resolve_read(self, left, pair.resolutions, pair.count);
    mem_free(pair.resolutions);
    apply_merged_clear(&self->merged);
    if (!ready) { apply__defer(self, left); }
    return !ready;
}

// Otherwise the union would answer a probe for the right shard's part with the left one's record.
static void resolve_crossing(struct pair *self) {
    find_crossing(self);
    apply__resolve_unasked(self->apply, self->left, self->resolutions, self->count, self->now);
    mem_free(self->resolutions);
}

// Locks are loaded from the open space alone.
static bool move_prepared(void *ctx, const struct lock_holder *holder) {
    const struct pair *self = ctx;
    apply__record_move(self->apply, self->left, holder, self->left_space);
    return true;
}

// --- ABSORB ---

static void list_space(struct apply_shard *shard, const struct apply_space *space) {
    if (apply__space_find(shard, space->name) != NULL) { return; }
    shard->closed = mem_realloc(shard->closed, (shard->closed_count + 1) * sizeof(*space));
    shard->closed[shard->closed_count++] = *space;
}

// Returns the shard whose outcomes have aged further. Replicas may have deleted by its clock.
static const struct apply_shard *further_aged(const struct pair *self) {
    return hlc_before(apply__aging(self->apply, self->left, self->now),
                      apply__aging(self->apply, self->right, self->now))
               ? self->right
               : self->left;
}

// The batch holds only ids that were prepared, so the store knows the largest id of each space.
static void join_spaces(const struct pair *self) {
    apply__space_close(self->apply, self->left);
    apply__space_close(self->apply, self->right);
    apply__receipts_inherit(self->apply, self->right, self->left);
    const struct hlc_ts aging = MUTANT(ABSORB_AGES_OUTCOMES)
                                    ? self->now
                                    : apply__aging(self->apply, further_aged(self), self->now);
    struct bytes *lineage = apply__lineage_join(self->left, self->right, aging);
    bytes_unref(self->left->lineage);
    self->left->lineage = lineage;
    for (uint32_t i = 0; i < self->right->closed_count; i++) {
        list_space(self->left, &self->right->closed[i]);
    }
}

// The right GC threshold is higher only if the shard ceded to a neighbor that has merged since.
static void join_held(const struct pair *self) {
    struct command_held *held = &self->left->held;
    const struct command_held *right = &self->right->held;
    if (!MUTANT(ABSORB_KEEPS_GC)) { held->gc = hlc_larger(held->gc, right->gc); }
    held->merged = self->now;
    apply__receipts_absorb(&held->receipts, &right->receipts, self->now);
    held->gaps = apply__gaps_at(self->apply, further_aged(self), self->now);
    apply__pins_absorb(held, right);
    apply__hold_absorb(&held->hold, &right->hold);
    held->checks.seen = hlc_smaller(held->checks.seen, right->checks.seen);
    held->checks.missed = hlc_larger(held->checks.missed, right->checks.missed);
    apply__journal_absorb(self->apply, self->left, self->right, self->now);
    apply__fence_absorb(&held->fence, &right->fence, self->now);
    apply__held_put(self->apply, self->left);
}

static struct apply_horizon lower_horizon(struct apply_horizon a, struct apply_horizon b) {
    if (MUTANT(ABSORB_KEEPS_HORIZON)) { return a; }
    return (struct apply_horizon){hlc_smaller(a.gc, b.gc), hlc_smaller(a.timestamp, b.timestamp),
                                  true, hlc_smaller(a.aging, b.aging),
                                  hlc_smaller(a.watermark, b.watermark)};
}

// Until the next flush, a crash brings both shards back. A sweep finds the expiry times again.
static void join_garbage(const struct pair *self) {
    struct apply_garbage *left = &self->left->garbage;
    const struct apply_garbage *right = &self->right->garbage;
    *left = (struct apply_garbage){
        .flushing = lower_horizon(left->flushing, right->flushing),
        .flushed = lower_horizon(left->flushed, right->flushed),
        .used = {.gc = hlc_larger(left->used.gc, right->used.gc),
                 .timestamp = hlc_larger(left->used.timestamp, right->used.timestamp)},
    };
    apply__note_writes(self->left, (struct hlc_ts){1}, self->now);
}

static void join_ranges(const struct pair *self) {
    const struct slice boundary = bytes_slice(self->right->range_start);
    ASSERT(slice_equal(boundary, bytes_slice(self->left->range_end)));
    apply__forget_stage(self->apply, self->left);
    apply__range_set(self->apply, self->left,
                     &(struct shard_range){max_u64(self->left->epoch, self->right->epoch) + 1,
                                           bytes_slice(self->left->range_start),
                                           bytes_slice(self->right->range_end)});
    // Only now does a left shard that never split count as listing the spaces.
    apply__spaces_leave(self->apply, self->right);
    apply__forget_state(self->apply, self->right);
    apply__range_set(self->apply, self->right, &(struct shard_range){0, boundary, boundary});
    apply__put_hollow(self->apply, self->right->id);
}

static void port_absorb(void *ctx, struct shard_id id, const struct log_entry *entry,
                        struct shard_id right) {
    struct apply *self = ctx;
    struct apply_shard *left = apply__shard(self, id);
    struct pair pair = {self, left, apply__shard(self, right), .now = entry->timestamp,
                        .left_space = left->space};
    ENGINE_MAY_BLOCK("once per shard merge, for the transactions that are prepared then");
    ASSERT(!left->hollow && !left->held.ceded && entry->shard_epoch == left->epoch);
    ASSERT(!pair.right->hollow && pair.right->held.ceded);
    ASSERT(hlc_before(pair.right->timestamp, entry->timestamp));
    self->applying = id;
    self->effects_at = entry->timestamp;
    resolve_crossing(&pair);
    join_spaces(&pair);
    join_held(&pair);
    join_garbage(&pair);
    apply__index_absorb(self, left, pair.right);
    join_ranges(&pair);
    lock_table_each(left->locks, move_prepared, &pair);
    ASSERT(left->applied + 1 == entry->index);
    left->applied = entry->index;
    left->timestamp = entry->timestamp;
    self->largest = hlc_larger(self->largest, left->timestamp);
    apply__commit(self, left);
    apply__become_hollow(self, pair.right);
}

void apply__absorb_port(struct state_machine *port) {
    port->ceded = port_ceded;
    port->absorb_waits = port_absorb_waits;
    port->absorb = port_absorb;
}
