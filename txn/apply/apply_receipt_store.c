// SPDX-License-Identifier: Apache-2.0
//   0x1E | be64 space | id -> a set of receipts
//   0x1F | be64 space | id -> the record of a prepared transaction (apply_record.c)
//   0x20 | be64 shard      -> ([u64 0 | u64 widened | u8 is_widened]
//                              | u64 name | largest id | u64 latest | slice start, end)*
//
// A shard writes to the space of its current epoch. A split or merge closes that space, and the
// resulting shards inherit it, so neither copies anything. A snapshot has only the receipts that
// count for its shard, and puts them all into the open space. A long list is shortened in the same
// way, in the background.
//
// Keys may be personal data, so a purge widens all receipts to every key. Its log entry only
// changes how they are read. Each replica then removes the keys at its own pace, by copying.
//
// Rejected: storing a receipt under its first key. A lookup by id would then need a second record,
// and ids that begin with the time would no longer be appended in order.
#include "dataplane/base/assert.h"
#include "dataplane/base/cluster_version.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "dataplane/shard/shard_recovery.h"
#include "txn/apply/apply_internal.h"
#include "txn/command/command_id.h"

#include <string.h>

// Watermarks per lifetime of a receipt, and requests per watermark while none arrives.
enum { WATERMARKS = 4, REQUESTS = 16, INHERITED_MAX = 2 };

static bool is_above(struct txn_id txn, struct txn_id other) {
    return memcmp(txn.v, other.v, sizeof(txn.v)) > 0;
}

// --- Lookups ---

static void merge(const struct apply_shard *shard, struct buf *set, struct slice stored,
                  const struct apply__age *age) {
    if (apply__receipts_merge(set, stored, age) != STATUS_OK) {
        FATAL("shard %llu: cannot decode a transaction", (unsigned long long)shard->id.v);
    }
}

static void read_space(struct apply *self, const struct apply_shard *shard,
                       const struct apply_inherited *space, struct txn_id txn, struct buf *set) {
    // Ids that begin with the time are mostly above the largest one of a space.
    if (!is_above(txn, space->largest) && apply__space_read(self, APPLY_LOCAL_RECEIPTS, space->name,
                                                            txn, &self->receipts) == STATUS_OK) {
        merge(shard, set, buf_slice(&self->receipts),
              &(struct apply__age){.start = space->start,
                                   .end = space->end,
                                   .widened = space->widened,
                                   .widens_all = space->is_widened});
    }
}

static struct apply_inherited open_space(const struct apply_shard *shard) {
    return (struct apply_inherited){shard->space, shard->receipts.largest,
                                    .widened = shard->held.receipts.widened};
}

bool apply__receipts_read(struct apply *self, const struct apply_shard *shard, struct txn_id txn,
                          struct buf *set) {
    const struct apply_receipt_spaces *spaces = &shard->receipts;
    if (spaces->has_own) {
        const struct apply_inherited own = open_space(shard);
        read_space(self, shard, &own, txn, set);
    }
    for (uint32_t i = 0; i < spaces->count; i++) {
        read_space(self, shard, &spaces->inherited[i], txn, set);
    }
    return set->size > 0;
}

struct slice apply__receipts_of(struct apply *self, const struct apply_shard *shard,
                                struct txn_id txn, struct hlc_ts now) {
    const struct slice stored = apply__id_get(self, shard, txn, APPLY_ID_RECEIPTS);
    buf_reset(&self->receipts);
    if (stored.size == 0) { return SLICE_EMPTY; }
    const struct apply__age age = apply__age_of(self, shard, apply__aging(self, shard, now));
    merge(shard, &self->receipts, stored, &age);
    return buf_slice(&self->receipts);
}

bool apply_commit_covers(struct apply *self, struct shard_id id, struct txn_id txn,
                         struct slice key) {
    const struct apply_shard *shard = apply__shard(self, id);
    return apply__receipts_commit_covers(apply__receipts_of(self, shard, txn, shard->timestamp),
                                         key);
}

// --- Writes ---

bool apply__use_receipts(struct apply *self, struct apply_shard *shard) {
    struct command_receipts *state = &shard->held.receipts;
    if (!state->have_keys && self->entry_version >= CLUSTER_VERSION_RECEIPT_KEYS) {
        state->coarse = state->are_used ? self->now : HLC_ZERO;
        state->are_used = state->have_keys = true;
        apply__held_put(self, shard);
    }
    if (!state->are_used && self->entry_version >= LOG_ENTRY_CLUSTER_VERSION_MIN) {
        state->are_used = true;
        apply__held_put(self, shard);
    }
    return state->are_used;
}

// The bound is generous, so that it is rarely stored.
static void await_watermark(struct apply *self, struct apply_shard *shard, struct hlc_ts up_to) {
    struct command_receipts *state = &shard->held.receipts;
    if (!hlc_before(state->awaited, up_to)) { return; }
    state->awaited = hlc_add_us(up_to, self->kept_us / WATERMARKS);
    if (state->due.v == 0) { state->due = hlc_add_us(self->now, self->kept_us / WATERMARKS); }
    apply__held_put(self, shard);
}

// Below cluster version 14, no purge removes a key from a receipt. So that keeps only enough of it
// to tell 256 parts of a shard apart, even with hexadecimal keys.
static struct slice kept_of(const struct apply_shard *shard, struct slice key) {
    enum { OWN_SIZE = 2 };
    if (shard->held.receipts.have_keys) { return key; }
    const size_t shared = max_u64(slice_common_prefix_size(key, bytes_slice(shard->range_start)),
                                  slice_common_prefix_size(key, bytes_slice(shard->range_end)));
    const size_t size = max_u64(shared, SHARD_KEYSPACE_PREFIX_SIZE) + OWN_SIZE;
    return slice_make(key.data, min_u64(key.size, size));
}

void apply__receipt_put(struct apply *self, struct apply_shard *shard, struct txn_id txn,
                        struct apply_receipt receipt, struct slice commit) {
    ASSERT(shard->held.receipts.are_used);
    if (commit.size > 0) {
        const enum status st = command_commit_span(commit, &receipt.first, &receipt.last);
        ASSERT(st == STATUS_OK);
        const bool has_one_key = receipt.last.data == receipt.first.data || MUTANT(FIRST_KEY_ONLY);
        receipt.first = kept_of(shard, receipt.first);
        receipt.last = has_one_key ? receipt.first : kept_of(shard, receipt.last);
    }
    (void)apply__receipts_of(self, shard, txn, self->now);
    apply__receipts_add(&self->receipts, receipt, &self->scratch);
    // One receipt for both would also cover all the keys between them.
    const struct slice id_key = command_registration_of(commit).key;
    if (id_key.size > 0) {
        receipt.first = receipt.last = id_key;
        apply__receipts_add(&self->receipts, receipt, &self->scratch);
    }
    uint8_t key[APPLY_OUTCOME_KEY_SIZE];
    engine_put(self->batch, ENGINE_LOCAL,
               apply__space_key(APPLY_LOCAL_RECEIPTS, shard->space, txn, key),
               buf_slice(&self->receipts));
    apply__id_put(self, shard, txn, APPLY_ID_RECEIPTS, buf_slice(&self->receipts));
    shard->receipts.has_own = true;
    if (is_above(txn, shard->receipts.largest)) { shard->receipts.largest = txn; }
    if (receipt.state == COMMAND_TXN_COMMITTED || hlc_before(self->now, receipt.begin)) {
        await_watermark(self, shard, hlc_larger(receipt.outcome.timestamp, receipt.begin));
    }
}

void apply__receipts_absorb(struct command_receipts *state, const struct command_receipts *right,
                            struct hlc_ts now) {
    const bool is_mixed =
        state->have_keys != right->have_keys && state->are_used && right->are_used;
    *state = (struct command_receipts){
        .are_used = state->are_used || right->are_used,
        .watermark = hlc_larger(state->watermark, right->watermark),
        .awaited = hlc_larger(state->awaited, right->awaited),
        .due = mvcc_sooner(state->due, right->due),
        .have_keys = state->have_keys || right->have_keys,
        .coarse = is_mixed ? now : hlc_larger(state->coarse, right->coarse),
        .widened = hlc_smaller(state->widened, right->widened),
        .purged = hlc_smaller(state->purged, right->purged)};
}

bool apply_receipts_follow_keys(struct apply *self, struct shard_id id) {
    const struct apply_shard *shard = apply__shard(self, id);
    const struct command_held *held = &shard->held;
    const struct hlc_ts coarse = hlc_larger(held->receipts.coarse, held->journal.imported);
    return held->receipts.have_keys &&
           (coarse.v == 0 ||
            apply__is_old(self->kept_us, coarse, apply__aging(self, shard, shard->timestamp)));
}

// --- The watermark ---

void apply__raise_watermark(struct apply *self, struct apply_shard *shard,
                            struct hlc_ts watermark) {
    struct command_receipts *state = &shard->held.receipts;
    if (!state->are_used || !hlc_before(state->watermark, watermark)) { return; }
    MARK("apply.watermark");
    // An idle shard must age past its inherited spaces, which may end at `awaited`.
    if (state->due.v != 0) { apply__note_writes(shard, self->now, self->now); }
    state->watermark = watermark;
    state->due = hlc_before(watermark, state->awaited)
                     ? hlc_add_us(watermark, self->kept_us / WATERMARKS)
                     : HLC_ZERO;
    apply__held_put(self, shard);
}

bool apply_watermark_due(struct apply *self, struct shard_id id, uint64_t wall_us) {
    struct apply_shard *shard = apply__shard(self, id);
    const struct hlc_ts now = hlc_from_wall(wall_us);
    const struct hlc_ts due = shard->held.receipts.due;
    if (due.v == 0 || hlc_before(now, due) ||
        !apply__is_old(self->kept_us / WATERMARKS / REQUESTS, shard->garbage.requested, now)) {
        return false;
    }
    shard->garbage.requested = now;
    return true;
}

// --- Inherited spaces ---

static bool has_inherited(const struct apply_shard *shard, uint64_t name) {
    for (uint32_t i = 0; i < shard->receipts.count; i++) {
        if (shard->receipts.inherited[i].name == name) { return true; }
    }
    return false;
}

// An empty end is above all keys.
static bool ends_by(const struct bytes *end, const struct bytes *other) {
    return other->size == 0 ||
           (end->size > 0 && slice_compare(bytes_slice(end), bytes_slice(other)) <= 0);
}

static bool starts_by(const struct bytes *start, const struct bytes *other) {
    return slice_compare(bytes_slice(start), bytes_slice(other)) <= 0;
}

struct apply__age apply__age_within(struct apply__age age, const struct apply_inherited *space) {
    age.widened = space->widened;
    age.widens_all = space->is_widened;
    if (space->is_widened || starts_by(age.start, space->start)) { age.start = space->start; }
    if (space->is_widened || ends_by(space->end, age.end)) { age.end = space->end; }
    return age;
}

static bool reads_alike(const struct apply_inherited *a, const struct apply_inherited *b) {
    return a->name == b->name && a->is_widened == b->is_widened;
}

static bool includes(const struct apply_inherited *self, const struct apply_inherited *other) {
    return reads_alike(self, other) && starts_by(self->start, other->start) &&
           ends_by(other->end, self->end);
}

static bool reaches(const struct apply_inherited *self, const struct apply_inherited *other) {
    return self->end->size == 0 || starts_by(other->start, self->end);
}

// A receipt then overlaps the joined range only if it overlaps one of them. Neither may be crossed.
static bool touches(const struct apply_inherited *a, const struct apply_inherited *b) {
    return reads_alike(a, b) && reaches(a, a) && reaches(b, b) && reaches(a, b) && reaches(b, a);
}

static void remove_at(struct apply_receipt_spaces *spaces, uint32_t at) {
    bytes_unref(spaces->inherited[at].start);
    bytes_unref(spaces->inherited[at].end);
    memmove(&spaces->inherited[at], &spaces->inherited[at + 1],
            (--spaces->count - at) * sizeof(*spaces->inherited));
    spaces->is_folding &= spaces->count > 0;
    spaces->folded = (struct txn_id){0};
}

// Keeps the list in the order of names, and thus of epochs. A union may have several ranges of one
// space, none of which includes or touches another.
static void add(struct apply_receipt_spaces *spaces, struct apply_inherited space) {
    for (uint32_t i = 0; i < spaces->count; i++) {
        const struct apply_inherited *other = &spaces->inherited[i];
        if (includes(other, &space)) { return; }
        if (!touches(other, &space)) { continue; }
        if (starts_by(other->start, space.start)) { space.start = other->start; }
        if (ends_by(space.end, other->end)) { space.end = other->end; }
    }
    (void)bytes_ref(space.start);
    (void)bytes_ref(space.end);
    for (uint32_t i = spaces->count; i-- > 0;) {
        if (includes(&space, &spaces->inherited[i])) { remove_at(spaces, i); }
    }
    spaces->inherited = mem_realloc(spaces->inherited, (spaces->count + 1) * sizeof(space));
    uint32_t at = spaces->count++;
    for (; at > 0 && spaces->inherited[at - 1].name > space.name; at--) {
        spaces->inherited[at] = spaces->inherited[at - 1];
    }
    spaces->inherited[at] = space;
    spaces->folded = (struct txn_id){0};
}

void apply__receipts_unload(struct apply_shard *shard) {
    while (shard->receipts.count > 0) {
        remove_at(&shard->receipts, 0);
    }
    mem_free(shard->receipts.inherited);
    shard->receipts.inherited = NULL;
}

static void store(struct apply *self, const struct apply_shard *shard) {
    uint8_t encoded[APPLY_SHARD_KEY_SIZE];
    const struct slice key = apply__shard_key(APPLY_LOCAL_INHERITED, shard->id, encoded);
    struct codec_writer w = codec_rewrite(&self->receipts);
    for (uint32_t i = 0; i < shard->receipts.count; i++) {
        const struct apply_inherited *space = &shard->receipts.inherited[i];
        if (space->widened.v != 0 || space->is_widened) {
            codec_put_u64(&w, 0);
            codec_put_u64(&w, space->widened.v);
            codec_put_u8(&w, space->is_widened);
        }
        codec_put_u64(&w, space->name);
        codec_put_raw(&w, slice_make(space->largest.v, sizeof(space->largest.v)));
        codec_put_u64(&w, space->latest.v);
        codec_put_slice(&w, bytes_slice(space->start));
        codec_put_slice(&w, bytes_slice(space->end));
    }
    if (w.status != STATUS_OK) { FATAL("out of memory for the range of a shard"); }
    if (shard->receipts.count == 0) {
        engine_remove(self->batch, ENGINE_LOCAL, key);
    } else {
        engine_put(self->batch, ENGINE_LOCAL, key, buf_slice(w.buf));
    }
}

void apply__receipts_load(struct apply *self, struct apply_shard *shard) {
    uint8_t key[APPLY_SHARD_KEY_SIZE];
    struct buf value;
    buf_init(&value, APPLY_RECEIPTS_SIZE_MAX);
    enum status st = engine_get(self->engine, ENGINE_LOCAL,
                                apply__shard_key(APPLY_LOCAL_INHERITED, shard->id, key), &value);
    struct codec_reader r;
    for (codec_reader_init(&r, buf_slice(&value)); st == STATUS_OK && codec_remaining(&r) > 0;) {
        struct apply_inherited space = {.name = codec_get_u64(&r)};
        if (space.name == 0) {
            space.widened.v = codec_get_u64(&r);
            space.is_widened = codec_get_u8(&r) != 0;
            space.name = codec_get_u64(&r);
        }
        const struct slice largest = codec_get_raw(&r, sizeof(space.largest.v));
        space.latest.v = codec_get_u64(&r);
        space.start = bytes_copy(codec_get_slice(&r, SHARD_KEY_SIZE_MAX));
        space.end = bytes_copy(codec_get_slice(&r, SHARD_KEY_SIZE_MAX));
        st = r.status;
        if (st == STATUS_OK) {
            memcpy(space.largest.v, largest.data, largest.size);
            add(&shard->receipts, space);
        }
        bytes_unref(space.start);
        bytes_unref(space.end);
    }
    if (st != STATUS_OK && st != STATUS_NOT_FOUND) {
        FATAL("shard %llu: cannot read its range: %s", (unsigned long long)shard->id.v,
              status_text(st));
    }
    buf_deinit(&value);
}

// Returns the shard's inherited spaces, each within its range.
static struct apply_receipt_spaces narrowed(struct apply *self, const struct apply_shard *shard,
                                            bool widens) {
    const struct apply_receipt_spaces *spaces = &shard->receipts;
    struct apply_receipt_spaces list = {0};
    for (uint32_t i = 0; i < spaces->count; i++) {
        struct apply_inherited space = spaces->inherited[i];
        const struct apply__age age =
            apply__age_within(apply__age_of(self, shard, self->now), &space);
        if (!MUTANT(MERGE_REVIVES_RECEIPTS)) {
            space.start = age.start;
            space.end = age.end;
        }
        space.is_widened |= widens;
        add(&list, space);
    }
    return list;
}

void apply__receipts_widen(struct apply *self, struct apply_shard *shard, struct hlc_ts purged,
                           struct hlc_ts now) {
    struct command_receipts *state = &shard->held.receipts;
    // Below the threshold, a commit up to `purged` may still be prepared.
    if (!state->have_keys || !hlc_before(state->purged, purged) ||
        hlc_before(shard->held.gc, purged)) {
        return;
    }
    state->coarse = state->widened = now;
    state->purged = shard->held.gc;
    struct apply_receipt_spaces widened = narrowed(self, shard, true);
    widened.has_own = shard->receipts.has_own;
    widened.largest = shard->receipts.largest;
    apply__receipts_unload(shard);
    shard->receipts = widened;
    store(self, shard);
}

void apply__receipts_close(struct apply *self, struct apply_shard *shard) {
    const struct apply_receipt_spaces *spaces = &shard->receipts;
    if (!spaces->has_own && spaces->count == 0) { return; }
    struct apply_receipt_spaces closed = narrowed(self, shard, false);
    if (spaces->has_own) {
        add(&closed, (struct apply_inherited){shard->space, spaces->largest,
                                              hlc_larger(self->now, shard->held.receipts.awaited),
                                              shard->range_start, shard->range_end,
                                              .widened = shard->held.receipts.widened});
        apply__note_writes(shard, self->now, self->now);  // so that an idle shard ages past it
    }
    apply__receipts_unload(shard);
    shard->receipts = closed;
    store(self, shard);
}

void apply__receipts_inherit(struct apply *self, const struct apply_shard *from,
                             struct apply_shard *to) {
    if (from->receipts.count == 0 || MUTANT(RECEIPTS_LEFT)) { return; }
    for (uint32_t i = 0; i < from->receipts.count; i++) {
        add(&to->receipts, from->receipts.inherited[i]);
    }
    store(self, to);
}

uint32_t apply__receipts_users(const struct apply *self, uint64_t name, struct shard_id except) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < self->ranged_count; i++) {
        const struct apply_shard *shard = self->ranged[i];
        count += !shard_id_equal(shard->id, except) && has_inherited(shard, name);
    }
    return count;
}

uint32_t apply__receipts_sharers(const struct apply *self, uint64_t name, struct shard_id user) {
    return 1 + apply__receipts_users(self, name, user);
}

void apply__receipts_release(struct apply *self, uint64_t name) {
    if (apply__receipts_users(self, name, (struct shard_id){0}) > 0) { return; }
    apply__kind_clear(self, APPLY_LOCAL_RECEIPTS, name, name + 1);
    apply__kind_clear(self, APPLY_LOCAL_PREPARED, name, name + 1);
}

static void drop(struct apply *self, struct apply_shard *shard, uint32_t at) {
    struct apply_receipt_spaces *spaces = &shard->receipts;
    const uint64_t name = spaces->inherited[at].name;
    remove_at(spaces, at);
    self->has_dropped_space = true;
    apply__receipts_release(self, name);
    store(self, shard);
}

void apply__receipts_leave(struct apply *self, struct apply_shard *shard) {
    while (shard->receipts.count > 0) {
        drop(self, shard, 0);
    }
    apply__receipts_unload(shard);
}

void apply__receipts_expire(struct apply *self, struct apply_shard *shard) {
    const struct command_receipts *state = &shard->held.receipts;
    for (uint32_t i = shard->receipts.count; i-- > 0;) {
        const struct hlc_ts latest = shard->receipts.inherited[i].latest;
        if (apply__is_old(self->kept_us, latest, apply__aging(self, shard, shard->timestamp)) &&
            !hlc_before(state->watermark, hlc_smaller(latest, state->awaited))) {
            MARK("apply.inherited_space_expired");
            drop(self, shard, i);
        }
    }
}

// --- Folding ---
// Moves and merges leave a shard with ever more spaces, full of duplicates and of the receipts of
// other shards. It then copies its own receipts out of all of them, as a snapshot would.

// A space stays until all its shards have copied it, so each one counts only its share. A balanced
// tree of splits thus stays below one space per shard. Unlike in a shard's size, a space that is
// listed twice counts twice, because lookups search it twice.
static bool is_folding(const struct apply *self, struct apply_shard *shard) {
    enum { WHOLE = 1 << 16 };
    struct apply_receipt_spaces *spaces = &shard->receipts;
    // A stage holds the differences from the open space.
    if (shard->staged || shard->hollow || shard_is_remnant(shard->id)) { return false; }
    if (spaces->is_purging) { return true; }
    if (spaces->count <= INHERITED_MAX) { return spaces->is_folding; }
    uint32_t shares = 0;
    for (uint32_t i = 0; !spaces->is_folding && i < spaces->count; i++) {
        shares += WHOLE / apply__receipts_sharers(self, spaces->inherited[i].name, shard->id);
        spaces->is_folding = shares > INHERITED_MAX * WHOLE;
    }
    return spaces->is_folding;
}

static void fold_one(struct apply *self, struct apply_shard *shard, struct txn_id txn,
                     struct slice stored, const struct apply__age *age) {
    struct apply_receipt_spaces *spaces = &shard->receipts;
    struct buf set;
    buf_init(&set, APPLY_RECEIPTS_SIZE_MAX);
    merge(shard, &set, stored, age);
    if (set.size > 0 && spaces->has_own) {
        const struct apply_inherited own = open_space(shard);
        read_space(self, shard, &own, txn, &set);
    }
    if (set.size > 0 && !apply_lookups_missed(self)) {
        uint8_t key[APPLY_OUTCOME_KEY_SIZE];
        engine_put(self->batch, ENGINE_LOCAL,
                   apply__space_key(APPLY_LOCAL_RECEIPTS, shard->space, txn, key), buf_slice(&set));
        spaces->has_own = true;
        if (is_above(txn, spaces->largest)) { spaces->largest = txn; }
    }
    buf_deinit(&set);
}

// Expired receipts are rewritten too, because a compaction may not drop them yet.
static void rewrite_one(struct apply *self, const struct apply_shard *shard, struct slice key,
                        struct slice stored) {
    buf_reset(&self->receipts);
    merge(shard, &self->receipts, stored,
          &(struct apply__age){.widened = shard->held.receipts.widened});
    if (!slice_equal(stored, buf_slice(&self->receipts))) {
        engine_put(self->batch, ENGINE_LOCAL, key, buf_slice(&self->receipts));
    }
}

static void end_fold(struct apply *self, struct apply_shard *shard) {
    struct apply_receipt_spaces *spaces = &shard->receipts;
    if (spaces->count > 0) {
        MARK("apply.inherited_space_folded");
        drop(self, shard, 0);
        return;
    }
    spaces->is_purging = false;
    spaces->rewritten = shard->held.receipts.widened;
    spaces->folded = (struct txn_id){0};
}

// Folds the first inherited space, or else rewrites the open one. Returns false after a read error.
static bool fold_some(struct apply *self, struct apply_shard *shard, uint32_t count) {
    struct apply_receipt_spaces *spaces = &shard->receipts;
    const bool is_open = spaces->count == 0;
    const uint64_t name = is_open ? shard->space : spaces->inherited[0].name;
    struct apply__age age = apply__age_of(self, shard, apply__aging(self, shard, shard->timestamp));
    if (!is_open) { age = apply__age_within(age, &spaces->inherited[0]); }
    uint8_t first[APPLY_OUTCOME_KEY_SIZE];
    uint8_t high[APPLY_SHARD_KEY_SIZE];
    const struct slice end =
        apply__shard_key(APPLY_LOCAL_RECEIPTS, (struct shard_id){name + 1}, high);
    struct engine_cursor *cursor =
        engine_cursor_create_below(apply_loop_store(self), ENGINE_LOCAL, end);
    engine_cursor_seek(cursor, apply__space_key(APPLY_LOCAL_RECEIPTS, name, spaces->folded, first));
    apply_lookups_begin(self);
    bool has_more = false;
    for (; engine_cursor_valid(cursor) && slice_compare(engine_cursor_key(cursor), end) < 0;
         engine_cursor_next(cursor)) {
        ASSERT(engine_cursor_key(cursor).size == APPLY_OUTCOME_KEY_SIZE);
        struct txn_id txn;
        memcpy(txn.v, engine_cursor_key(cursor).data + APPLY_SHARD_KEY_SIZE, sizeof(txn.v));
        // After a miss, the rest of the slice only starts its own lookups.
        if (!apply_lookups_missed(self)) { spaces->folded = txn; }
        has_more = count-- == 0;
        if (has_more) { break; }
        if (is_open) {
            rewrite_one(self, shard, engine_cursor_key(cursor), engine_cursor_value(cursor));
        } else {
            fold_one(self, shard, txn, engine_cursor_value(cursor), &age);
        }
    }
    const enum status st = engine_cursor_status(cursor);
    engine_cursor_destroy(cursor);
    if (apply_lookups_end(self) && !has_more && st == STATUS_OK) { end_fold(self, shard); }
    apply__write_batch(self);
    return st == STATUS_OK || st == STATUS_NOT_CACHED;
}

bool apply__receipts_fold(struct apply *self, uint32_t count_max) {
    // A purge also concerns the shards that have never split or merged.
    for (struct apply_shard *it = NULL; (it = apply__next(self, it)) != NULL;) {
        if (it->receipts.is_purging && is_folding(self, it) && fold_some(self, it, count_max)) {
            return true;
        }
    }
    uint32_t *position = &self->flattening.fold_position;
    for (uint32_t i = 0; i < self->ranged_count; i++) {
        struct apply_shard *shard = self->ranged[*position % self->ranged_count];
        if (is_folding(self, shard) && fold_some(self, shard, count_max)) { return true; }
        ++*position;
        if (shard->receipts.count > INHERITED_MAX) { break; }  // counting the shards takes time
    }
    return false;
}
