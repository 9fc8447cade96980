// SPDX-License-Identifier: Apache-2.0
// The store's filter: compactions drop the versions, outcomes and records that no longer count.
//
// A compaction is durable at once, a memtable is not. So filters use a table of what a finished
// flush covers. The table does not change, but for one thing: a shard that is being replaced
// revokes its rows. A filter takes its view of the store before it reads a row, so a row that still
// stands vouches for the view.
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "storage/mvcc/mvcc_gc.h"
#include "txn/apply/apply_garbage.h"
#include "txn/apply/apply_internal.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

// The keys [low, high) of one family, as the store has them.
struct row {
    struct bytes *low;
    struct bytes *high;
    struct apply_horizon horizon;  // of versions
    struct apply__age age;         // of outcomes or records
    atomic_bool revoked;
};

struct rows {
    struct row *items;  // in key order, apart from one another
    uint32_t count;
    uint32_t capacity;
};

struct apply_filters {
    struct engine_filters base;  // first
    atomic_uint refs;
    struct rows versions;
    struct rows local;
};

// --- Rows ---

static void row_deinit(struct row *row) {
    bytes_unref(row->low);
    bytes_unref(row->high);
    bytes_unref(row->age.start);
    bytes_unref(row->age.end);
}

static void rows_deinit(struct rows *rows) {
    for (uint32_t i = 0; i < rows->count; i++) {
        row_deinit(&rows->items[i]);
    }
    mem_free(rows->items);
}

static struct row *add_row(struct rows *rows, struct slice low, struct slice high) {
    ARRAY_RESERVE(rows->items, rows->count, rows->capacity, 1);
    struct row *row = &rows->items[rows->count++];
    *row = (struct row){.low = bytes_copy(low), .high = bytes_copy(high)};
    return row;
}

static int by_low(const void *a, const void *b) {
    const struct row *x = a;
    const struct row *y = b;
    const int order = slice_compare(bytes_slice(x->low), bytes_slice(y->low));
    return order != 0 ? order
                      : hlc_before(y->age.now, x->age.now) - hlc_before(x->age.now, y->age.now);
}

// Of the shards that list one closed space, the one that is furthest behind decides.
static void sort_rows(struct rows *rows) {
    if (rows->count == 0) { return; }
    qsort(rows->items, rows->count, sizeof(*rows->items), by_low);
    uint32_t kept = 1;
    for (uint32_t i = 1; i < rows->count; i++) {
        if (slice_equal(bytes_slice(rows->items[i].low), bytes_slice(rows->items[kept - 1].low))) {
            struct hlc_ts *watermark = &rows->items[kept - 1].age.watermark;
            *watermark = hlc_smaller(*watermark, rows->items[i].age.watermark);
            row_deinit(&rows->items[i]);
        } else {
            memmove(&rows->items[kept++], &rows->items[i], sizeof(*rows->items));
        }
    }
    rows->count = kept;
}

static bool are_disjoint(const struct rows *rows) {
    for (uint32_t i = 1; i < rows->count; i++) {
        if (slice_compare(bytes_slice(rows->items[i - 1].high), bytes_slice(rows->items[i].low)) >
            0) {
            return false;
        }
    }
    return true;
}

// Returns the place of the first row that ends behind the key.
static uint32_t first_behind(const struct rows *rows, struct slice key) {
    uint32_t at = 0;
    ARRAY_LOWER_BOUND(at, rows->count, slice_compare(bytes_slice(rows->items[at].high), key) <= 0);
    return at;
}

static void unref(struct apply_filters *self) {
    if (self == NULL || atomic_fetch_sub(&self->refs, 1) > 1) { return; }
    rows_deinit(&self->versions);
    rows_deinit(&self->local);
    mem_free(self);
}

// --- One compaction ---

struct filter {
    struct engine_filter base;  // first
    struct apply_filters *table;
    const struct row *row;  // of the latest key
    enum engine_family family;
    struct mvcc_dropper dropper;
};

static const struct row *row_of(struct filter *self, enum engine_family family, struct slice key) {
    const struct rows *rows =
        family == ENGINE_VERSION ? &self->table->versions : &self->table->local;
    if (self->row == NULL || family != self->family ||
        slice_compare(key, bytes_slice(self->row->high)) >= 0) {
        const uint32_t at = first_behind(rows, key);
        self->row = at < rows->count ? &rows->items[at] : NULL;
        self->family = family;
    }
    const bool holds = self->row != NULL && slice_compare(key, bytes_slice(self->row->low)) >= 0;
    return holds && !atomic_load(&self->row->revoked) ? self->row : NULL;
}

static bool drops(struct engine_filter *base, enum engine_family family, struct slice key,
                  struct slice value) {
    struct filter *self = (struct filter *)base;
    const struct row *row =
        family == ENGINE_VERSION || family == ENGINE_LOCAL ? row_of(self, family, key) : NULL;
    if (row == NULL) { return false; }
    if (family == ENGINE_LOCAL) { return apply__is_forgotten(&row->age, key.data[0], value); }
    self->dropper.sieve.gc = row->horizon.gc;
    self->dropper.now = row->horizon.timestamp;
    return mvcc_dropper_drops(&self->dropper, key, value);
}

static void destroy(struct engine_filter *base) {
    struct filter *self = (struct filter *)base;
    if (self->dropper.view != NULL) { engine_cursor_destroy(self->dropper.view); }
    unref(self->table);
    mem_free(self);
}

static struct engine_filter *create(struct engine_filters *base, struct engine *engine) {
    struct filter *self = mem_alloc(sizeof(*self));
    self->base = (struct engine_filter){drops, destroy};
    self->table = (struct apply_filters *)base;
    atomic_fetch_add(&self->table->refs, 1);
    if (self->table->versions.count > 0) {
        self->dropper.view = engine_point_cursor_create(engine, ENGINE_VERSION);
    }
    return &self->base;
}

// --- The table ---

static void add_space(struct rows *rows, uint8_t kind, uint64_t name, struct apply__age age) {
    uint8_t low[APPLY_SHARD_KEY_SIZE];
    uint8_t high[APPLY_SHARD_KEY_SIZE];
    struct row *row = add_row(rows, apply__shard_key(kind, (struct shard_id){name}, low),
                              apply__shard_key(kind, (struct shard_id){name + 1}, high));
    row->age = (struct apply__age){age.kept_us, age.now, bytes_ref(age.start), bytes_ref(age.end),
                                   .watermark = age.watermark};
}

// A dead record may hide an older one in a closed space, so it stays while a crash could bring
// that space back.
static void add_shard(struct apply_filters *table, const struct apply *self,
                      struct apply_shard *shard) {
    struct apply_horizon horizon = shard->garbage.flushed;
    // Filters never run ahead of the state: whatever resets a state also revokes its horizon.
    ASSERT(!hlc_before(shard->held.gc, horizon.gc));
    ASSERT(!hlc_before(shard->timestamp, horizon.timestamp));
    if (MUTANT(FILTER_UNFLUSHED) && horizon.gc.v != 0) { horizon.gc = shard->held.gc; }
    if (MUTANT(OUTCOMES_UNFLUSHED)) { horizon.aging = horizon.timestamp = shard->timestamp; }
    struct apply__age age = apply__age_of(self, shard, horizon.aging);
    age.watermark = horizon.watermark;
    // A crash would bring back a shard that has dropped a space, perhaps with an older horizon.
    for (uint32_t i = 0; i < shard->receipts.count && !self->has_dropped_space; i++) {
        add_space(&table->local, APPLY_LOCAL_RECEIPTS, shard->receipts.inherited[i].name, age);
    }
    if (shard->held.receipts.are_used && horizon.timestamp.v != 0) {
        add_space(&table->local, APPLY_LOCAL_RECEIPTS, shard->space, age);
    }
    // An outcome that won a merge may expire before the one that lost, which must stay hidden.
    if (shard->lineage != NULL && !MUTANT(FILTER_IGNORES_MERGE) &&
        !apply__is_old(self->kept_us, shard->held.merged, age.now)) {
        age.now = HLC_ZERO;
    }
    for (uint32_t i = 0; i < shard->closed_count && !self->has_dropped_space; i++) {
        add_space(&table->local, APPLY_LOCAL_OUTCOME, shard->closed[i].name, age);
    }
    if (horizon.timestamp.v == 0) { return; }
    shard->garbage.used.gc = hlc_larger(shard->garbage.used.gc, horizon.gc);
    shard->garbage.used.timestamp = hlc_larger(shard->garbage.used.timestamp, horizon.timestamp);
    add_space(&table->local, APPLY_LOCAL_OUTCOME, shard->space, age);
    if (shard->closed_count == 0 && !horizon.has_closed) {
        add_space(&table->local, APPLY_LOCAL_TXN, shard->space, age);
    }
    if (horizon.gc.v == 0) { return; }
    struct apply__spans spans;
    apply__spans(shard, &spans);
    if (!apply__has_span(&spans, APPLY_SPAN_VERSIONS)) { return; }
    const struct snapshot_span *span = &spans.items[APPLY_SPAN_VERSIONS];
    add_row(&table->versions, span->start, span->end)->horizon = horizon;
}

static void publish(struct apply *self, struct apply_filters *table) {
    engine_set_filters(self->engine, table != NULL ? &table->base : NULL);
    unref(self->filters);
    self->filters = table;
}

void apply_flush_begin(struct apply *self) {
    apply__flatten_before_flush(self);
    self->has_dropped_space = false;
    self->flushes_begun++;
    for (struct apply_shard *it = NULL; (it = apply__next(self, it)) != NULL;) {
        if (!it->hollow) {
            it->garbage.flushing = (struct apply_horizon){
                it->held.gc, it->timestamp, it->closed_count > 0,
                apply__aging(self, it, it->timestamp), it->held.receipts.watermark};
        }
    }
}

void apply_flush_done(struct apply *self, bool flushed) {
    if (!flushed) { return; }
    self->flushes_done = self->flushes_begun;
    struct apply_filters *table = mem_alloc(sizeof(*table));
    table->base.create = create;
    atomic_init(&table->refs, 1);
    for (struct apply_shard *it = NULL; (it = apply__next(self, it)) != NULL;) {
        ASSERT(!hlc_before(it->garbage.flushing.gc, it->garbage.flushed.gc));
        ASSERT(!hlc_before(it->garbage.flushing.timestamp, it->garbage.flushed.timestamp));
        it->garbage.flushed = it->garbage.flushing;
        add_shard(table, self, it);
    }
    sort_rows(&table->versions);
    sort_rows(&table->local);
    // Otherwise one shard's GC threshold would decide about the records of another.
    ASSERT_SLOW(are_disjoint(&table->versions));
    ASSERT_SLOW(are_disjoint(&table->local));
    publish(self, table);
    self->flushed_since = true;
}

void apply__filters_revoke(struct apply *self, struct apply_shard *shard) {
    shard->garbage = (struct apply_garbage){.used = shard->garbage.used};
    if (self->filters == NULL) { return; }
    struct apply__spans spans;
    apply__spans(shard, &spans);
    for (uint32_t i = 0; i < APPLY_SPAN_COUNT; i++) {
        if (!apply__span_kinds[i].is_filtered || !apply__has_span(&spans, i)) { continue; }
        const struct snapshot_span *span = &spans.items[i];
        struct rows *rows =
            span->family == ENGINE_VERSION ? &self->filters->versions : &self->filters->local;
        for (uint32_t k = first_behind(rows, span->start);
             k < rows->count && slice_compare(bytes_slice(rows->items[k].low), span->end) < 0;
             k++) {
            atomic_store(&rows->items[k].revoked, true);
        }
    }
}

void apply__filters_end(struct apply *self) {
    if (self->filters != NULL) { publish(self, NULL); }
}
