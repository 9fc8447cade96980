// SPDX-License-Identifier: Apache-2.0
// The range of a shard as the store has it, and the SPLIT that changes it.
//
//   0x18 | be64 shard -> u8 format | varint epoch | slice start | slice end
//                        | [slice lineage, in format 2] | (u64 name, id)*
//
// The pairs are the closed spaces with their largest ids (apply_space.c). A shard without the
// record is in epoch 1, with the range that its keyspace was created with. The record changes in
// one batch with the applied index, so a replay checks each entry against the epoch of its time.
//
// No two shards of a store hold one key. A shard that cannot be given its keys yet holds none: it
// awaits a snapshot, in epoch 0.
#include "txn/apply/apply_range.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "dataplane/shard/shard_range.h"
#include "txn/apply/apply_absorb.h"
#include "txn/apply/apply_garbage.h"
#include "txn/apply/apply_internal.h"
#include "txn/apply/apply_remnant.h"

#include <string.h>

enum { RECORD_SIZE_MAX = 1 << 28, SPACE_SIZE = sizeof(uint64_t) + sizeof(struct txn_id) };
enum { FORMAT_LINEAGE = 2 };

// --- The record ---

static void note_ranged(struct apply *self, struct apply_shard *shard) {
    if (shard->ranged) { return; }
    shard->ranged = true;
    shard->removed = false;
    self->ranged =
        mem_realloc(self->ranged, (self->ranged_count + 1) * sizeof(struct apply_shard *));
    self->ranged[self->ranged_count++] = shard;
}

void apply__range_put(struct apply *self, struct apply_shard *shard) {
    // A restart derives the open space from the epoch in this record.
    ASSERT(shard->space == apply__space_name(shard->id, shard->epoch));
    uint8_t key[APPLY_SHARD_KEY_SIZE];
    struct buf value;
    struct codec_writer w;
    buf_init(&value, RECORD_SIZE_MAX);
    codec_writer_init(&w, &value);
    codec_put_u8(&w, shard->lineage != NULL ? FORMAT_LINEAGE : APPLY_LOCAL_FORMAT);
    codec_put_varint(&w, shard->epoch);
    codec_put_slice(&w, bytes_slice(shard->range_start));
    codec_put_slice(&w, bytes_slice(shard->range_end));
    if (shard->lineage != NULL) { codec_put_slice(&w, bytes_slice(shard->lineage)); }
    for (uint32_t i = 0; i < shard->closed_count; i++) {
        codec_put_u64(&w, shard->closed[i].name);
        codec_put_raw(&w, slice_make(shard->closed[i].largest.v, sizeof(struct txn_id)));
    }
    if (w.status != STATUS_OK) { FATAL("out of memory for the range of a shard"); }
    engine_put(self->batch, ENGINE_LOCAL, apply__shard_key(APPLY_LOCAL_RANGE, shard->id, key),
               buf_slice(&value));
    buf_deinit(&value);
    note_ranged(self, shard);
}

void apply__range_remove(struct apply *self, struct apply_shard *shard) {
    if (!shard->ranged) { return; }
    uint8_t key[APPLY_SHARD_KEY_SIZE];
    engine_remove(self->batch, ENGINE_LOCAL, apply__shard_key(APPLY_LOCAL_RANGE, shard->id, key));
    apply__spaces_leave(self, shard);
    for (uint32_t i = 0; i < self->ranged_count; i++) {
        if (self->ranged[i] == shard) { self->ranged[i] = self->ranged[--self->ranged_count]; }
    }
    bytes_unref(shard->range_start);
    bytes_unref(shard->range_end);
    shard->range_start = shard->range_end = NULL;
    shard->epoch = 0;
}

static enum status decode(struct apply_shard *shard, struct slice value) {
    struct codec_reader r;
    codec_reader_init(&r, value);
    const uint8_t format = codec_get_u8(&r);
    if (format != APPLY_LOCAL_FORMAT && format != FORMAT_LINEAGE) { return STATUS_CORRUPT; }
    shard->epoch = codec_get_varint(&r);
    shard->space = apply__space_name(shard->id, shard->epoch);
    shard->range_start = bytes_copy(codec_get_slice(&r, SHARD_KEY_SIZE_MAX));
    shard->range_end = bytes_copy(codec_get_slice(&r, SHARD_KEY_SIZE_MAX));
    if (format == FORMAT_LINEAGE) {
        shard->lineage = bytes_copy(codec_get_slice(&r, RECORD_SIZE_MAX));
    }
    if (r.status != STATUS_OK) { return r.status; }
    shard->closed_count = (uint32_t)(codec_remaining(&r) / SPACE_SIZE);
    if (shard->closed_count > 0) {
        shard->closed = mem_alloc_array(shard->closed_count, sizeof(shard->closed[0]));
    }
    for (uint32_t i = 0; i < shard->closed_count; i++) {
        struct apply_space *space = &shard->closed[i];
        *space = (struct apply_space){.name = codec_get_u64(&r), .needed = true};
        memcpy(space->largest.v, codec_get_raw(&r, sizeof(struct txn_id)).data,
               sizeof(struct txn_id));
    }
    return codec_finish(&r);
}

void apply__range_load(struct apply *self, struct apply_shard *shard) {
    uint8_t key[APPLY_SHARD_KEY_SIZE];
    struct buf value;
    buf_init(&value, RECORD_SIZE_MAX);
    shard->space = shard->id.v;
    enum status st = engine_get(self->engine, ENGINE_LOCAL,
                                apply__shard_key(APPLY_LOCAL_RANGE, shard->id, key), &value);
    if (st == STATUS_OK) { st = decode(shard, buf_slice(&value)); }
    if (st != STATUS_OK && st != STATUS_NOT_FOUND) {
        FATAL("shard %llu: cannot read its range: %s", (unsigned long long)shard->id.v,
              status_text(st));
    }
    if (st == STATUS_OK) {
        note_ranged(self, shard);
        apply__receipts_load(self, shard);
    }
    buf_deinit(&value);
}

void apply__ranges_load(struct apply *self) {
    static const uint8_t bounds[] = {APPLY_LOCAL_RANGE, APPLY_LOCAL_RANGE + 1};
    struct engine_cursor *cursor =
        engine_cursor_create_below(self->engine, ENGINE_LOCAL, slice_make(bounds + 1, 1));
    for (engine_cursor_seek(cursor, slice_make(bounds, 1)); engine_cursor_valid(cursor);
         engine_cursor_next(cursor)) {
        const struct slice key = engine_cursor_key(cursor);
        if (key.data[0] != APPLY_LOCAL_RANGE) { break; }
        if (key.size != APPLY_SHARD_KEY_SIZE) { FATAL("a range record has an invalid key"); }
        (void)apply__shard(self,
                           (struct shard_id){__builtin_bswap64(codec_load_u64(key.data + 1))});
    }
    const enum status st = engine_cursor_valid(cursor) ? STATUS_OK : engine_cursor_status(cursor);
    if (st != STATUS_OK) { FATAL("cannot read the ranges of shards: %s", status_text(st)); }
    engine_cursor_destroy(cursor);
}

// --- Which shard holds which keys ---

static struct shard_range assigned_range(const struct apply_shard *shard) {
    return (struct shard_range){shard->epoch, bytes_slice(shard->range_start),
                                bytes_slice(shard->range_end)};
}

static struct shard_range range_of(const struct apply_shard *shard) {
    return shard->removed || shard->range_start == NULL ? (struct shard_range){0}
                                                        : assigned_range(shard);
}

struct shard_range apply_range(struct apply *self, struct shard_id shard) {
    return range_of(apply__shard(self, shard));
}

bool apply_is_ranged(const struct apply *self, struct shard_id shard) {
    const struct apply_shard *found = apply__find(self, shard);
    return found != NULL && found->ranged;
}

struct shard_id apply_ranged_at(const struct apply *self, uint32_t position) {
    return position < self->ranged_count ? self->ranged[position]->id : (struct shard_id){0};
}

static bool conflicts_with(const struct apply_shard *other, struct shard_id shard,
                           const struct shard_range *range) {
    const struct shard_range held = range_of(other);
    return !shard_id_equal(other->id, shard) && shard_range_overlaps(&held, range);
}

bool apply_is_free(const struct apply *self, struct shard_id shard,
                   const struct shard_range *range) {
    // After a merge and a split, a space may pass to a shard with none of its former owner's keys.
    if (apply__space_is_inherited(self, shard, range->epoch)) { return false; }
    // Shards in epoch 1 do not overlap one another.
    for (uint32_t i = 0; range->epoch == 1 && i < self->ranged_count; i++) {
        if (conflicts_with(self->ranged[i], shard, range)) { return false; }
    }
    for (const struct apply_shard *it = NULL;
         range->epoch > 1 && (it = apply__next(self, it)) != NULL;) {
        if (conflicts_with(it, shard, range)) { return false; }
    }
    return true;
}

bool apply_awaits_split(const struct apply *self, struct slice key) {
    for (const struct apply_shard *it = NULL; (it = apply__next(self, it)) != NULL;) {
        const struct shard_range held = range_of(it);
        if (held.epoch == 0 || it->hollow || shard_is_remnant(it->id)) { continue; }
        // A shard with that first key is absorbed before the union splits there.
        if (shard_range_splits_at(&held, key) ||
            (slice_equal(held.start, key) && !MUTANT(OPEN_BEFORE_ABSORB))) {
            return true;
        }
    }
    return false;
}

uint64_t apply_epoch_before(const struct apply *self, struct slice key) {
    for (const struct apply_shard *it = NULL; (it = apply__next(self, it)) != NULL;) {
        const struct shard_range held = range_of(it);
        if (held.epoch == 0 || shard_is_remnant(it->id)) { continue; }
        if (shard_range_splits_at(&held, key) || slice_equal(held.end, key)) { return held.epoch; }
    }
    return 0;
}

static bool overlaps_no_other(const struct apply *self, const struct apply_shard *shard) {
    const struct shard_range range = range_of(shard);
    return apply_is_free(self, shard->id, &range) || MUTANT(SNAPSHOT_ANY);
}

void apply__range_set(struct apply *self, struct apply_shard *shard,
                      const struct shard_range *range) {
    shard->epoch = range->epoch;
    shard->space = apply__space_name(shard->id, range->epoch);
    apply__change_range(self, shard, range->start, range->end);
    apply__range_put(self, shard);
}

void apply_hold_nothing(struct apply *self, struct shard_id id, struct slice start) {
    struct apply_shard *shard = apply__shard(self, id);
    ASSERT(!shard->ranged && start.size > 0);
    apply__forget_state(self, shard);
    apply__space_release(self, shard->space);
    apply__receipts_release(self, shard->space);
    apply__range_set(self, shard, &(struct shard_range){0, start, start});
    apply__become_hollow(self, shard);
}

static void vacate(struct apply *self, struct apply_shard *shard) {
    const struct slice start = bytes_slice(shard->range_start);
    apply__drop(self, shard);
    apply__range_set(self, shard, &(struct shard_range){0, start, start});
    apply__set_hollow(self, shard);
}

void apply_await_snapshot(struct apply *self, struct shard_id id) {
    ASSERT(apply__find(self, id) == NULL);
    apply__put_hollow(self, id);
    apply__write_batch(self);
}

void apply_vacate(struct apply *self, struct shard_id id) {
    struct apply_shard *shard = apply__shard(self, id);
    if (range_of(shard).epoch == 0) { return; }
    vacate(self, shard);
    apply__write_batch(self);
}

// The versions that stay in the range are material for the snapshot.
void apply__rerange(struct apply *self, struct apply_shard *shard,
                    const struct shard_range *range) {
    apply__trim_remnants(self, range);
    for (struct apply_shard *it = NULL; (it = apply__next(self, it)) != NULL;) {
        const struct shard_range other = range_of(it);
        const bool is_absorbed = shard_range_has_absorbed(range, &other);
        if ((is_absorbed || it == shard) && shard_range_splits_at(&other, range->end)) {
            apply__leave_remnant(self, it, range->end);
        }
        if (is_absorbed) { vacate(self, it); }
    }
    const struct shard_range held = range_of(shard);
    if (held.epoch != 0 && range->end.size > 0 && shard_range_splits_at(&held, range->end)) {
        apply__erase(self, range->end, held.end);
    } else if (held.end.size > 0 && !slice_equal(held.end, range->end)) {
        apply__erase(self, held.end, range->end);
    }
    apply__space_clear(self, shard->space);
    apply__receipts_release(self, shard->space);
    apply__range_set(self, shard, range);
    ASSERT_SLOW(overlaps_no_other(self, shard));
}

// --- The port ---

static struct shard_range port_range(void *ctx, struct shard_id id) {
    return assigned_range(apply__shard(ctx, id));
}

static bool port_is_free(void *ctx, struct shard_id id, const struct shard_range *range) {
    if (apply__space_is_inherited(ctx, id, range->epoch)) { return false; }
    for (const struct apply_shard *it = NULL; (it = apply__next(ctx, it)) != NULL;) {
        const struct shard_range held = range_of(it);
        if (conflicts_with(it, id, range) && !shard_range_has_absorbed(range, &held) &&
            !shard_is_remnant(it->id)) {
            return false;
        }
    }
    return true;
}

static void port_rerange(void *ctx, struct shard_id id, const struct shard_range *range) {
    struct apply *self = ctx;
    struct apply_shard *shard = apply__shard(self, id);
    apply__rerange(self, shard, range);
    apply__forget_state(self, shard);
    apply__become_hollow(self, shard);
}

static void port_set_aside(void *ctx, struct shard_id id) {
    struct apply *self = ctx;
    struct apply_shard *shard = apply__shard(self, id);
    apply__leave_remnant(self, shard, bytes_slice(shard->range_start));
    vacate(self, shard);
    apply__write_batch(self);
}

static void port_proofs(void *ctx, struct shard_id id, struct buf *out) {
    ENGINE_MAY_BLOCK("when a replica opens, splits or merges");
    const struct apply *self = ctx;
    uint8_t key[APPLY_SHARD_KEY_SIZE];
    const enum status st =
        engine_get(self->engine, ENGINE_LOCAL, apply__shard_key(APPLY_LOCAL_PROOFS, id, key), out);
    if (st != STATUS_OK) { buf_reset(out); }
}

static void port_set_proofs(void *ctx, struct shard_id id, struct slice proofs) {
    struct apply *self = ctx;
    uint8_t key[APPLY_SHARD_KEY_SIZE];
    engine_put(self->batch, ENGINE_LOCAL, apply__shard_key(APPLY_LOCAL_PROOFS, id, key), proofs);
    apply__write_batch(self);
}

static enum status validate_split(const struct apply_shard *shard,
                                  const struct state_split *order) {
    const struct shard_range range = assigned_range(shard);
    if (order->entry->shard_epoch != shard->epoch) { return STATUS_STALE_SHARD_MAP; }
    if (!shard_range_splits_at(&range, order->split->key) ||
        shard_id_equal(order->split->right, shard->id)) {
        return STATUS_INVALID_ARGUMENT;
    }
    // A prepared part has one anchor, and one shard to end it.
    if (lock_table_count(shard->locks) > 0 && !MUTANT(SPLIT_PREPARED)) {
        MARK("apply.split_prepared");
        return STATUS_ABORTED_RETRY;
    }
    return STATUS_OK;
}

void apply__inherit(struct apply *self, const struct apply_shard *from, struct apply_shard *to,
                    const struct shard_range *range) {
    ASSERT(to != from);
    ASSERT(!to->ranged);
    ASSERT(to->closed_count == 0);
    if (from->closed_count > 0 && !MUTANT(RECORDS_LEFT)) {
        to->lineage = bytes_ref(from->lineage);
        to->closed_count = from->closed_count;
        to->closed = mem_alloc_array(from->closed_count, sizeof(from->closed[0]));
        for (uint32_t i = 0; i < from->closed_count; i++) {
            to->closed[i] = from->closed[i];
            to->closed[i].needed = true;
        }
    }
    apply__receipts_inherit(self, from, to);
    to->timestamp = from->timestamp;
    apply__range_set(self, to, range);
    apply__held_split(self, from, to);
    // They share files, from which versions below the GC threshold may already be gone.
    ASSERT(hlc_equal(to->held.gc, from->held.gc));
    ASSERT(to->held.pin_count == from->held.pin_count || MUTANT(PINS_NOT_SPLIT));
    to->expiry_bound = from->expiry_bound;
    to->has_shares = from->has_shares;
    to->expiry_bound_known = from->expiry_bound_known;
}

static void make_right(struct apply *self, const struct apply_shard *left,
                       const struct state_split *order) {
    struct apply_shard *right = apply__shard(self, order->split->right);
    // Locks are not handed over, so the right half could not resolve a prepared transaction.
    ASSERT(lock_table_count(left->locks) == 0 || MUTANT(SPLIT_PREPARED));
    right->applied = order->index;
    apply__inherit(
        self, left, right,
        &(struct shard_range){left->epoch + 1, order->split->key, bytes_slice(left->range_end)});
    apply__put_base(self, right->id, order->base);
    apply__put_applied(self, right);
    apply__index_cover(self, right, left->coverage);
    if (self->observer.split != NULL) {
        self->observer.split(self->observer.ctx, left->id, order->split->key, right->id);
    }
}

// The left half ends up without state, so no replica keeps a state that its log does not explain.
static void donate(struct apply *self, struct apply_shard *left, const struct state_split *order) {
    apply__abort_prepared(self, left, order->entry->timestamp);
    ASSERT(slice_compare(bytes_slice(left->range_start), order->split->key) <= 0);
    apply__advance(self, left, order->entry->timestamp);
    // The rest goes into one batch.
    apply__commit(self, left);
    apply__space_close(self, left);
    left->garbage.census = (struct command_census){0};
    make_right(self, left, order);
    if (shard_is_remnant(left->id)) {
        const struct shard_range given = apply_range(self, order->split->right);
        apply__trim_remnants(self, &given);
    } else {
        apply__range_set(self, left,
                         &(struct shard_range){left->epoch + 1, bytes_slice(left->range_start),
                                               order->split->key});
        vacate(self, left);
    }
    apply__write_batch(self);
}

static void port_split(void *ctx, struct shard_id id, const struct state_split *order,
                       struct apply_result *out) {
    struct apply *self = ctx;
    struct apply_shard *left = apply__shard(self, id);
    ASSERT(!left->hollow);
    self->now = order->entry->timestamp;
    if (order->donates) {
        donate(self, left, order);
        *out = (struct apply_result){.status = STATUS_OK};
        return;
    }
    ASSERT(order->entry->index == left->applied + 1);
    *out = (struct apply_result){.status = validate_split(left, order)};
    left->applied = order->entry->index;
    apply__advance(self, left, order->entry->timestamp);
    if (out->status != STATUS_OK) {
        apply__commit(self, left);
        return;
    }
    ASSERT_SLOW(overlaps_no_other(self, left));
    const struct slice key = order->split->key;
    apply__space_close(self, left);
    left->garbage.census = (struct command_census){0};
    // A right half that is here already holds no keys, and takes a snapshot.
    if (order->base.size > 0 && !apply_is_ranged(self, order->split->right)) {
        make_right(self, left, order);
        self->splitting = true;
    } else {
        apply__erase(self, key, bytes_slice(left->range_end));
    }
    apply__forget_stage(self, left);
    apply__range_set(self, left,
                     &(struct shard_range){left->epoch + 1, bytes_slice(left->range_start), key});
    self->splitting = false;
    // Both ranges and the applied index go into one batch, so a crash cannot leave half a split.
    apply__commit(self, left);
    ASSERT_SLOW(overlaps_no_other(self, left));
}

void apply__range_port(struct state_machine *port) {
    port->range = port_range;
    port->split = port_split;
    port->is_free = port_is_free;
    port->rerange = port_rerange;
    port->set_aside = port_set_aside;
    port->proofs = port_proofs;
    port->set_proofs = port_set_proofs;
}
