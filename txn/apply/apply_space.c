// SPDX-License-Identifier: Apache-2.0
// What is kept by transaction lies in spaces: kind | be64 name | id. A shard writes to its open
// space. A SPLIT closes that one, both halves list it, and nothing is written there afterwards; so
// a split copies nothing. Receipts have lists of their own (apply_receipt_store.c).
//
// Closed spaces in the legacy format have their own rules (legacy/apply_legacy_space.c).
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "txn/apply/apply_internal.h"

#include <string.h>

uint64_t apply__space_name(struct shard_id shard, uint64_t epoch) {
    return epoch == 1 ? shard.v : shard.v + (epoch + 1) * SHARD_SPLIT_ID_MAX;
}

struct slice apply__space_key(uint8_t kind, uint64_t name, struct txn_id txn,
                              uint8_t out[APPLY_OUTCOME_KEY_SIZE]) {
    (void)apply__shard_key(kind, (struct shard_id){name}, out);
    memcpy(out + APPLY_SHARD_KEY_SIZE, txn.v, sizeof(txn.v));
    return slice_make(out, APPLY_OUTCOME_KEY_SIZE);
}

static struct slice start_of(uint8_t kind, uint64_t name, uint8_t out[APPLY_SHARD_KEY_SIZE]) {
    return apply__shard_key(kind, (struct shard_id){name}, out);
}

enum status apply__space_read(struct apply *self, uint8_t kind, uint64_t name, struct txn_id txn,
                              struct buf *out) {
    uint8_t key[APPLY_OUTCOME_KEY_SIZE];
    const enum status st = apply__read_id(self, apply__space_key(kind, name, txn, key), out);
    if (st != STATUS_OK && st != STATUS_NOT_FOUND) {
        FATAL("cannot read the data store: %s", status_text(st));
    }
    return st;
}

// --- Lists ---

// Behind many tombstones it assumes the largest possible id, which only costs lookups.
bool apply__space_largest(struct apply *self, uint8_t kind, uint64_t name,
                          struct txn_id *io_largest) {
    ENGINE_MAY_BLOCK("one seek per split or merge");
    uint8_t high[APPLY_OUTCOME_KEY_SIZE];
    memset(high, 0xFF, sizeof(high));
    const struct slice prefix = start_of(kind, name, high);
    uint8_t end[APPLY_SHARD_KEY_SIZE];
    uint64_t steps = (uint64_t)4 * ENGINE_SKIPS_MAX;
    struct engine_cursor *cursor = engine_cursor_create_limited(
        self->engine, ENGINE_LOCAL, start_of(kind, name + 1, end), &steps);
    engine_cursor_seek_for_prev(cursor, slice_make(high, sizeof(high)));
    const bool valid = engine_cursor_valid(cursor);
    if (!valid && engine_cursor_status(cursor) == STATUS_NOT_CACHED) {
        engine_cursor_seek(cursor, prefix);  // the tombstones may belong to the space before
        const bool any = engine_cursor_valid(cursor) || engine_cursor_status(cursor) != STATUS_OK;
        if (any) { memset(io_largest->v, 0xFF, sizeof(io_largest->v)); }
        engine_cursor_destroy(cursor);
        return any;
    }
    if (!valid && engine_cursor_status(cursor) != STATUS_OK) {
        FATAL("cannot read the data store: %s", status_text(engine_cursor_status(cursor)));
    }
    const struct slice key = valid ? engine_cursor_key(cursor) : SLICE_EMPTY;
    const bool found = key.size == sizeof(high) && slice_has_prefix(key, prefix);
    if (found && memcmp(key.data + prefix.size, io_largest->v, sizeof(io_largest->v)) > 0) {
        memcpy(io_largest->v, key.data + prefix.size, sizeof(io_largest->v));
    }
    engine_cursor_destroy(cursor);
    return found;
}

void apply__space_load(struct apply *self, struct apply_shard *shard) {
    struct apply_receipt_spaces *receipts = &shard->receipts;
    if (shard->ingest != NULL) {
        shard->has_legacy = shard->ingest->seen.has_legacy;
        receipts->has_own = shard->ingest->seen.has_receipts;
        receipts->largest = shard->ingest->seen.largest;
        return;
    }
    struct txn_id largest = {0};
    shard->has_legacy = apply__space_largest(self, APPLY_LOCAL_OUTCOME, shard->space, &largest) ||
                        apply__space_largest(self, APPLY_LOCAL_TXN, shard->space, &largest);
    receipts->largest = (struct txn_id){0};
    receipts->has_own =
        shard->held.receipts.are_used &&
        apply__space_largest(self, APPLY_LOCAL_RECEIPTS, shard->space, &receipts->largest);
}

bool apply__space_is_inherited(const struct apply *self, struct shard_id owner, uint64_t epoch) {
    const uint64_t name = apply__space_name(owner, epoch);
    return apply__legacy_space_is_listed(self, name, owner) ||
           apply__receipts_users(self, name, owner) > 0;
}

void apply__space_close(struct apply *self, struct apply_shard *shard) {
    apply__receipts_close(self, shard);
    apply__legacy_space_close(self, shard);
}

void apply__kind_clear(struct apply *self, uint8_t kind, uint64_t first, uint64_t end) {
    uint8_t low[APPLY_SHARD_KEY_SIZE];
    uint8_t high[APPLY_SHARD_KEY_SIZE];
    engine_clear(self->engine, self->batch, ENGINE_LOCAL, start_of(kind, first, low),
                 start_of(kind, end, high));
}

void apply__spaces_leave(struct apply *self, struct apply_shard *shard) {
    apply__receipts_leave(self, shard);
    apply__legacy_spaces_leave(self, shard);
}

// --- All spaces as one ---

struct source {
    uint64_t name;
    struct engine_cursor *cursor;
    uint8_t prefix[APPLY_SHARD_KEY_SIZE];
    struct apply__age age;  // of receipts
};

struct merged {
    struct engine_cursor cursor;  // first
    uint8_t key[APPLY_OUTCOME_KEY_SIZE];
    const struct source *at;  // NULL = behind the last record
    struct bytes *lineage;    // may be NULL
    struct bytes *evaluated;  // by it, unless the open space has the id
    uint64_t kept_us;
    struct buf receipts;  // of all sources
    bool shows_gaps;
    enum status status;
    uint32_t count;
    struct source sources[];  // the newest first
};

// Returns the id at which the source stands; NULL at its end.
static const uint8_t *id_of(struct merged *self, const struct source *source) {
    if (!engine_cursor_valid(source->cursor)) {
        if (self->status == STATUS_OK) { self->status = engine_cursor_status(source->cursor); }
        return NULL;
    }
    const struct slice key = engine_cursor_key(source->cursor);
    if (!slice_has_prefix(key, slice_make(source->prefix, sizeof(source->prefix)))) { return NULL; }
    if (key.size == APPLY_OUTCOME_KEY_SIZE) { return key.data + APPLY_SHARD_KEY_SIZE; }
    self->status = STATUS_CORRUPT;
    return NULL;
}

static void choose_id(struct merged *self) {
    uint8_t *chosen = self->key + APPLY_SHARD_KEY_SIZE;
    self->at = NULL;
    for (uint32_t i = 0; i < self->count; i++) {
        const uint8_t *id = id_of(self, &self->sources[i]);
        if (id == NULL || (self->at != NULL && memcmp(id, chosen, sizeof(struct txn_id)) >= 0)) {
            continue;
        }
        memcpy(chosen, id, sizeof(struct txn_id));
        self->at = &self->sources[i];
    }
    if (self->status != STATUS_OK) { self->at = NULL; }
}

static bool is_at_id(struct merged *self, const struct source *source) {
    const uint8_t *id = id_of(self, source);
    return id != NULL && memcmp(id, self->key + APPLY_SHARD_KEY_SIZE, sizeof(struct txn_id)) == 0;
}

static void leave_id(struct merged *self) {
    for (uint32_t i = 0; i < self->count; i++) {
        if (is_at_id(self, &self->sources[i])) { engine_cursor_next(self->sources[i].cursor); }
    }
}

static bool needs_lineage(const struct merged *self) {
    return self->lineage != NULL && self->at != NULL && self->at != self->sources;
}

static void evaluate(struct merged *self) {
    struct apply_stored *stored = mem_alloc_array(self->count, sizeof(*stored));
    uint32_t count = 0;
    for (const struct source *it = self->at; it < self->sources + self->count; it++) {
        if (!is_at_id(self, it)) { continue; }
        stored[count++] =
            (struct apply_stored){it->name, bytes_copy(engine_cursor_value(it->cursor))};
    }
    bytes_unref(self->evaluated);
    self->evaluated =
        apply__lineage_evaluate(self->lineage, self->key[0], self->kept_us, stored, count);
    mem_free(stored);
}

static bool has_receipts(const struct merged *self) {
    return self->key[0] == APPLY_LOCAL_RECEIPTS;
}

static void merge_receipts(struct merged *self) {
    buf_reset(&self->receipts);
    for (uint32_t i = 0; i < self->count && self->status == STATUS_OK; i++) {
        if (!is_at_id(self, &self->sources[i])) { continue; }
        self->status = apply__receipts_merge(
            &self->receipts, engine_cursor_value(self->sources[i].cursor), &self->sources[i].age);
    }
    if (self->status != STATUS_OK) { self->at = NULL; }
}

static void choose(struct merged *self) {
    for (choose_id(self); needs_lineage(self); choose_id(self)) {
        evaluate(self);
        if (self->evaluated != NULL || self->shows_gaps) { return; }
        leave_id(self);
    }
    if (has_receipts(self) && self->at != NULL) { merge_receipts(self); }
}

static void merged_seek(struct engine_cursor *cursor, struct slice key) {
    struct merged *self = (struct merged *)cursor;
    uint8_t own[APPLY_OUTCOME_KEY_SIZE];
    ASSERT(key.size >= APPLY_SHARD_KEY_SIZE && key.size <= sizeof(own));
    memcpy(own, key.data, key.size);
    for (uint32_t i = 0; i < self->count; i++) {
        memcpy(own, self->sources[i].prefix, APPLY_SHARD_KEY_SIZE);
        engine_cursor_seek(self->sources[i].cursor, slice_make(own, key.size));
    }
    choose(self);
}

static void merged_next(struct engine_cursor *cursor) {
    struct merged *self = (struct merged *)cursor;
    leave_id(self);
    choose(self);
}

static void merged_refresh(struct engine_cursor *cursor) {
    struct merged *self = (struct merged *)cursor;
    for (uint32_t i = 0; i < self->count; i++) {
        engine_cursor_refresh(self->sources[i].cursor);
    }
    self->at = NULL;
}

// The sources often stand in the same blocks. Without the cache, each would hold its own copies.
static void merged_reach(struct engine_cursor *cursor, enum engine_reach reach) {
    struct merged *self = (struct merged *)cursor;
    if (reach == ENGINE_REACH_BULK && self->count > 1) { return; }
    for (uint32_t i = 0; i < self->count; i++) {
        engine_cursor_reach(self->sources[i].cursor, reach);
    }
}

static bool merged_valid(const struct engine_cursor *cursor) {
    return ((const struct merged *)cursor)->at != NULL;
}

static struct slice merged_key(const struct engine_cursor *cursor) {
    return slice_make(((const struct merged *)cursor)->key, APPLY_OUTCOME_KEY_SIZE);
}

static struct slice merged_value(const struct engine_cursor *cursor) {
    const struct merged *self = (const struct merged *)cursor;
    if (has_receipts(self)) { return buf_slice(&self->receipts); }
    return needs_lineage(self) ? bytes_slice(self->evaluated)
                               : engine_cursor_value(self->at->cursor);
}

static enum status merged_status(const struct engine_cursor *cursor) {
    return ((const struct merged *)cursor)->status;
}

static void merged_destroy(struct engine_cursor *cursor) {
    struct merged *self = (struct merged *)cursor;
    for (uint32_t i = 0; i < self->count; i++) {
        engine_cursor_destroy(self->sources[i].cursor);
        bytes_unref(self->sources[i].age.start);
        bytes_unref(self->sources[i].age.end);
    }
    bytes_unref(self->evaluated);
    bytes_unref(self->lineage);
    buf_deinit(&self->receipts);
    mem_free(self);
}

static struct engine_cursor *merged_create(const struct apply *self, struct engine *store,
                                           const struct apply_shard *shard, uint8_t kind) {
    static const struct engine_cursor_ops ops = {.refresh = merged_refresh,
                                                 .reach = merged_reach,
                                                 .seek = merged_seek,
                                                 .next = merged_next,
                                                 .valid = merged_valid,
                                                 .key = merged_key,
                                                 .value = merged_value,
                                                 .status = merged_status,
                                                 .destroy = merged_destroy};
    const bool is_legacy = kind != APPLY_LOCAL_RECEIPTS;
    if (is_legacy ? shard->closed_count == 0 : !shard->held.receipts.are_used) { return NULL; }
    const uint32_t count = (is_legacy ? shard->closed_count : shard->receipts.count) + 1;
    struct merged *merged = mem_alloc(sizeof(*merged) + count * sizeof(merged->sources[0]));
    merged->cursor.ops = &ops;
    merged->count = count;
    merged->lineage = is_legacy ? bytes_ref(shard->lineage) : NULL;
    merged->kept_us = self->kept_us;
    buf_init(&merged->receipts, APPLY_RECEIPTS_SIZE_MAX);
    (void)start_of(kind, shard->space, merged->key);
    for (uint32_t i = 0; i < count; i++) {
        uint64_t name = shard->space;
        struct apply__age *age = &merged->sources[i].age;
        *age = apply__age_of(self, shard, apply__aging(self, shard, shard->timestamp));
        if (i > 0 && is_legacy) {
            name = shard->closed[i - 1].name;
        } else if (i > 0) {
            name = shard->receipts.inherited[i - 1].name;
            *age = apply__age_within(*age, &shard->receipts.inherited[i - 1]);
        }
        (void)bytes_ref(age->start);
        (void)bytes_ref(age->end);
        uint8_t high[APPLY_SHARD_KEY_SIZE];
        (void)start_of(kind, name, merged->sources[i].prefix);
        merged->sources[i].name = name;
        merged->sources[i].cursor =
            engine_cursor_create_below(store, ENGINE_LOCAL, start_of(kind, name + 1, high));
    }
    return &merged->cursor;
}

struct engine_cursor *apply__space_cursor(struct apply *self, const struct apply_shard *shard,
                                          uint8_t kind) {
    return merged_create(self, self->engine, shard, kind);
}

struct engine_cursor *apply__space_cursor_with_gaps(struct apply *self,
                                                    const struct apply_shard *shard, uint8_t kind) {
    struct engine_cursor *cursor = merged_create(self, apply_loop_store(self), shard, kind);
    if (cursor != NULL) { ((struct merged *)cursor)->shows_gaps = true; }
    return cursor;
}
