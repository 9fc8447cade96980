// SPDX-License-Identifier: Apache-2.0
// A cursor merges the two tables, each at a fixed sequence number, with a cursor of the store.
// Every source stands at its first key at or past the current one, in the direction of travel. The
// nearest key is shown, from the newest source that has it.
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "storage/engine/write_buffer_internal.h"

struct source {
    struct write_table *table;  // may be NULL
    uint32_t sequence;
    const struct write_entry *entry;  // NULL at the end
    struct write_record record;       // of the entry
};

struct cursor {
    struct engine_cursor base;  // first
    struct write_buffer *buffer;
    enum engine_family family;
    bool point;
    struct bytes *end;  // may be NULL
    uint64_t *steps;    // NULL = no limit
    uint32_t skips_max;

    uint64_t generation;
    struct source sources[WRITE_BUFFER_TABLE_COUNT];
    struct engine_cursor *store;

    bool backward;
    bool valid;
    bool over_limit;
    struct slice key;
    const struct source *shown;  // NULL for the store
    bool store_has_key;
};

static struct cursor *self_of(struct engine_cursor *base) {
    return (struct cursor *)(void *)base;
}

static const struct cursor *const_self_of(const struct engine_cursor *base) {
    return (const struct cursor *)(const void *)base;
}

// --- The view ---

static bool is_outdated(const struct cursor *self) {
    return self->generation != atomic_load(&self->buffer->generation);
}

static void view_tables(struct cursor *self) {
    if (is_outdated(self)) {
        struct write_table *tables[WRITE_BUFFER_TABLE_COUNT];
        self->generation = write_buffer__acquire(self->buffer, tables);
        for (int i = 0; i < WRITE_BUFFER_TABLE_COUNT; i++) {
            write_table_release(self->sources[i].table);
            self->sources[i].table = tables[i];
        }
    }
    for (int i = 0; i < WRITE_BUFFER_TABLE_COUNT; i++) {
        struct source *it = &self->sources[i];
        it->sequence = it->table != NULL ? write_table_sequence(it->table) : 0;
    }
}

// The tables come first: one that is retired in between is then seen twice, not missed. If the
// generation has changed, the store may be ahead of the tables, which would hide part of a batch.
static void ops_refresh(struct engine_cursor *base) {
    struct cursor *self = self_of(base);
    self->valid = false;
    do {
        view_tables(self);
        engine_cursor_refresh(self->store);
    } while (is_outdated(self));
}

// The tables end where the store's cursor ends. Like reach, this gives that cursor a new view.
static void ops_bound(struct engine_cursor *base, struct slice end) {
    struct cursor *self = self_of(base);
    if (self->store->ops->bound == NULL) { return; }
    ASSERT(self->end == NULL);
    self->end = bytes_copy(end);
    self->store->ops->bound(self->store, end);
    ops_refresh(base);
}

static void ops_lower_bound(struct engine_cursor *base, struct slice start) {
    engine_cursor_lower_bound(self_of(base)->store, start);
    ops_refresh(base);
}

static void ops_reach(struct engine_cursor *base, enum engine_reach reach) {
    engine_cursor_reach(self_of(base)->store, reach);
    ops_refresh(base);
}

static void ops_limit(struct engine_cursor *base, uint32_t skips_max, uint64_t *steps) {
    struct cursor *self = self_of(base);
    self->skips_max = skips_max;
    self->steps = steps;
    engine_cursor_limit(self->store, skips_max, steps);
}

// --- One table ---

static bool is_past_end(const struct cursor *self, struct slice key) {
    return self->end != NULL && slice_compare(key, bytes_slice(self->end)) >= 0;
}

static const struct write_entry *neighbor(const struct cursor *self, const struct source *source) {
    return self->backward
               ? write_table_before(source->table, self->family, write_entry_key(source->entry))
               : write_entry_next(source->entry);
}

// Skips entries that are newer than the view. A point cursor stays in the prefix of `from`.
static void source_settle(const struct cursor *self, struct source *source, struct slice from) {
    for (; source->entry != NULL; source->entry = neighbor(self, source)) {
        const struct slice key = write_entry_key(source->entry);
        if (is_past_end(self, key) ||
            (self->point && !slice_equal(write_table_prefix(self->family, key),
                                         write_table_prefix(self->family, from)))) {
            source->entry = NULL;
            return;
        }
        if (write_entry_read(source->entry, source->sequence, &source->record)) { return; }
    }
}

static const struct write_entry *find(const struct cursor *self, const struct write_table *table,
                                      struct slice key) {
    if (table == NULL || (self->point && !write_table_may_contain(table, self->family, key))) {
        return NULL;
    }
    if (self->backward && is_past_end(self, key)) {
        return write_table_before(table, self->family, bytes_slice(self->end));
    }
    const struct write_entry *entry = write_table_seek(table, self->family, key);
    if (!self->backward || (entry != NULL && slice_equal(write_entry_key(entry), key))) {
        return entry;
    }
    return write_table_before(table, self->family, key);
}

// --- Merging ---

// Negative if the cursor reaches `a` first.
static int compare(const struct cursor *self, struct slice a, struct slice b) {
    return self->backward ? slice_compare(b, a) : slice_compare(a, b);
}

// Finds the nearest key, which may be a removed one. An error in the store ends the cursor, since
// the unread key might have been nearer.
static void pick(struct cursor *self) {
    self->shown = NULL;
    self->valid = self->store_has_key = engine_cursor_valid(self->store);
    if (self->valid) { self->key = engine_cursor_key(self->store); }
    for (int i = WRITE_BUFFER_TABLE_COUNT - 1; i >= 0; i--) {
        const struct source *source = &self->sources[i];
        if (source->entry == NULL) { continue; }
        if (!self->valid && engine_cursor_status(self->store) != STATUS_OK) { return; }
        const int order = self->valid ? compare(self, source->record.key, self->key) : -1;
        if (order > 0) { continue; }
        self->store_has_key = self->store_has_key && order == 0;
        self->shown = source;
        self->key = source->record.key;
        self->valid = true;
    }
}

// Moves every source that is at the current key.
static void advance(struct cursor *self) {
    for (int i = 0; self->shown != NULL && i < WRITE_BUFFER_TABLE_COUNT; i++) {
        struct source *source = &self->sources[i];
        if (source->entry != NULL && slice_equal(source->record.key, self->key)) {
            source->entry = neighbor(self, source);
            source_settle(self, source, self->key);
        }
    }
    if (!self->store_has_key) { return; }
    if (self->backward) {
        engine_cursor_prev(self->store);
    } else {
        engine_cursor_next(self->store);
    }
}

static void settle(struct cursor *self) {
    uint32_t skips = 0;
    self->over_limit = false;
    for (pick(self); self->shown != NULL && self->shown->record.removed; pick(self)) {
        // The last step is for the move itself.
        if (self->steps != NULL && (skips++ == self->skips_max || *self->steps <= 1)) {
            self->over_limit = true;
            self->valid = false;
            return;
        }
        if (self->steps != NULL) { --*self->steps; }
        advance(self);
    }
}

// The store moves last, because the key may point into its cursor.
static void seek(struct cursor *self, struct slice key, bool backward) {
    self->backward = backward;
    for (int i = 0; i < WRITE_BUFFER_TABLE_COUNT; i++) {
        struct source *source = &self->sources[i];
        source->entry = find(self, source->table, key);
        source_settle(self, source, key);
    }
    if (backward) {
        engine_cursor_seek_for_prev(self->store, key);
    } else {
        engine_cursor_seek(self->store, key);
    }
    settle(self);
}

static void step(struct cursor *self, bool backward) {
    ASSERT(self->valid);
    if (backward != self->backward) {
        seek(self, self->key, backward);
        if (!self->valid) { return; }
    }
    advance(self);
    settle(self);
}

static void ops_seek(struct engine_cursor *base, struct slice key) {
    struct cursor *self = self_of(base);
    if (self->valid && !self->point && self->family == ENGINE_VERSION) {
        atomic_fetch_add_explicit(&self->buffer->reseeks, 1, memory_order_relaxed);
    }
    seek(self, key, false);
}

static void ops_seek_for_prev(struct engine_cursor *base, struct slice key) {
    seek(self_of(base), key, true);
}

static void ops_next(struct engine_cursor *base) {
    step(self_of(base), false);
}

static void ops_prev(struct engine_cursor *base) {
    step(self_of(base), true);
}

static bool ops_valid(const struct engine_cursor *base) {
    return const_self_of(base)->valid;
}

static struct slice ops_key(const struct engine_cursor *base) {
    ASSERT(const_self_of(base)->valid);
    return const_self_of(base)->key;
}

static struct slice ops_value(const struct engine_cursor *base) {
    const struct cursor *self = const_self_of(base);
    ASSERT(self->valid);
    return self->shown != NULL ? self->shown->record.value : engine_cursor_value(self->store);
}

static enum status ops_status(const struct engine_cursor *base) {
    const struct cursor *self = const_self_of(base);
    return self->over_limit ? STATUS_NOT_CACHED : engine_cursor_status(self->store);
}

static void ops_destroy(struct engine_cursor *base) {
    struct cursor *self = self_of(base);
    for (int i = 0; i < WRITE_BUFFER_TABLE_COUNT; i++) {
        write_table_release(self->sources[i].table);
    }
    engine_cursor_destroy(self->store);
    bytes_unref(self->end);
    mem_free(self);
}

static struct engine_cursor *create(struct engine *base, enum engine_family family, bool point) {
    static const struct engine_cursor_ops ops = {
        .refresh = ops_refresh,
        .bound = ops_bound,
        .lower_bound = ops_lower_bound,
        .reach = ops_reach,
        .limit = ops_limit,
        .seek = ops_seek,
        .seek_for_prev = ops_seek_for_prev,
        .next = ops_next,
        .prev = ops_prev,
        .valid = ops_valid,
        .key = ops_key,
        .value = ops_value,
        .status = ops_status,
        .destroy = ops_destroy,
    };
    struct cursor *self = mem_alloc(sizeof(*self));
    self->base.ops = &ops;
    self->buffer = write_buffer__of(base);
    self->family = family;
    self->point = point;
    self->store = point ? engine_point_cursor_create(self->buffer->store, family)
                        : engine_cursor_create(self->buffer->store, family);
    ops_refresh(&self->base);
    return &self->base;
}

struct engine_cursor *write_buffer__cursor_create(struct engine *base, enum engine_family family) {
    return create(base, family, false);
}

struct engine_cursor *write_buffer__point_cursor_create(struct engine *base,
                                                        enum engine_family family) {
    return create(base, family, true);
}
