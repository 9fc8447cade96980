// SPDX-License-Identifier: Apache-2.0
// The life of a table:
//
//   active --full, or write_oldest--> frozen --the store has it--> retired --last cursor--> freed
//
// While a table is frozen, the active one grows past its size instead of blocking the writer, which
// is expected to pause (engine_buffer_is_full). A batch that cannot be buffered drains both tables
// and goes directly to the store.
#include "storage/engine/write_buffer.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "storage/engine/engine_fault.h"
#include "storage/engine/write_buffer_internal.h"

enum {
    TABLE_RECORDS = 16384,  // also make a table full, which bounds the time to write it
    // Hard limits, as multiples of the table size.
    ACTIVE_FACTOR = 2,
    MEMORY_FACTOR = 5,
};

static void lock(pthread_mutex_t *mutex) {
    const int rc = pthread_mutex_lock(mutex);
    ASSERT(rc == 0);
}

static void unlock(pthread_mutex_t *mutex) {
    const int rc = pthread_mutex_unlock(mutex);
    ASSERT(rc == 0);
}

// --- With the mutex held ---

static void set_table(struct write_buffer *self, int index, struct write_table *table) {
    self->tables[index] = table;
    atomic_fetch_add(&self->generation, 1);
}

static size_t size_of(const struct write_buffer *self, int index) {
    return self->tables[index] != NULL ? write_table_size(self->tables[index]) : 0;
}

static bool active_is_full(const struct write_buffer *self) {
    const struct write_table *active = self->tables[WRITE_BUFFER_ACTIVE];
    return active != NULL && (write_table_size(active) >= self->table_size ||
                              write_table_sequence(active) >= TABLE_RECORDS);
}

static void try_freeze(struct write_buffer *self) {
    struct write_table *active = self->tables[WRITE_BUFFER_ACTIVE];
    if (active == NULL || self->tables[WRITE_BUFFER_FROZEN] != NULL) { return; }
    set_table(self, WRITE_BUFFER_FROZEN, active);
    set_table(self, WRITE_BUFFER_ACTIVE, NULL);
}

static bool accepts(const struct write_buffer *self, size_t cost) {
    if (self->failed || cost == SIZE_MAX) { return false; }
    return size_of(self, WRITE_BUFFER_ACTIVE) + cost <= ACTIVE_FACTOR * self->table_size &&
           atomic_load(&self->memory) + cost <= MEMORY_FACTOR * self->table_size;
}

// --- Writing to the store ---

// One batch, because the store may flush between any two.
static enum status store_table(struct write_buffer *self, const struct write_table *table) {
    for (enum engine_family family = 0; family < ENGINE_FAMILY_COUNT; family++) {
        for (const struct write_entry *entry = write_table_seek(table, family, SLICE_EMPTY), *next;
             entry != NULL; entry = next) {
            next = write_entry_read_ahead(entry);
            struct write_record record;
            const bool found = write_entry_read(entry, UINT32_MAX, &record);
            ASSERT(found);
            write_buffer__copy_record(self->store_batch, &record);
        }
        if (MUTANT(BUFFER_IN_PARTS)) { (void)!engine_write(self->store, self->store_batch, false); }
    }
    const enum status st = engine_write(self->store, self->store_batch, false);
    engine_batch_clear(self->store_batch);
    return st;
}

// The caller holds store_mutex.
static enum status store_oldest(struct write_buffer *self) {
    lock(&self->mutex);
    try_freeze(self);
    struct write_table *table = self->tables[WRITE_BUFFER_FROZEN];
    unlock(&self->mutex);
    if (table == NULL) { return STATUS_OK; }

    const enum status st = store_table(self, table);
    if (st == STATUS_OK && !MUTANT(BOUND_NOT_RAISED)) { id_bounds_raise(self->bounds, table); }

    lock(&self->mutex);
    self->failed = st != STATUS_OK;
    if (st == STATUS_OK) { set_table(self, WRITE_BUFFER_FROZEN, NULL); }
    if (active_is_full(self)) { try_freeze(self); }
    unlock(&self->mutex);
    if (st == STATUS_OK) { write_table_release(table); }
    return st;
}

void write_buffer_write_oldest(struct engine *buffer) {
    struct write_buffer *self = write_buffer__of(buffer);
    lock(&self->store_mutex);
    (void)store_oldest(self);
    unlock(&self->store_mutex);
}

// Writes at least the batches that were buffered before the call.
static enum status drain(struct write_buffer *self) {
    enum status st = STATUS_OK;
    lock(&self->store_mutex);
    for (int i = 0; i < WRITE_BUFFER_TABLE_COUNT && st == STATUS_OK; i++) {
        st = store_oldest(self);
    }
    unlock(&self->store_mutex);
    return st;
}

// --- The engine ---

static bool try_buffer(struct write_buffer *self, const struct engine_batch *batch) {
    const size_t cost = write_buffer__batch_cost(batch);
    lock(&self->mutex);
    const bool accepted = accepts(self, cost);
    if (accepted && cost > 0) {
        if (self->tables[WRITE_BUFFER_ACTIVE] == NULL) {
            set_table(self, WRITE_BUFFER_ACTIVE,
                      write_table_create(self->table_size, &self->memory));
        }
        write_buffer__batch_add_to(batch, self->tables[WRITE_BUFFER_ACTIVE]);
        if (active_is_full(self)) { try_freeze(self); }
    }
    unlock(&self->mutex);
    return accepted;
}

static enum status ops_write(struct engine *base, struct engine_batch *batch, bool sync) {
    struct write_buffer *self = write_buffer__of(base);
    if (!sync && try_buffer(self, batch)) { return STATUS_OK; }
    enum status st = drain(self);
    if (st == STATUS_OK) { st = engine_write(self->store, write_buffer__batch_spill(batch), sync); }
    id_bounds_clear(self->bounds);
    return st;
}

static enum status ops_flush(struct engine *base) {
    struct write_buffer *self = write_buffer__of(base);
    const enum status st = MUTANT(FLUSH_PASSES_BUFFER) ? STATUS_OK : drain(self);
    if (st != STATUS_OK && st != STATUS_NO_SPACE) {
        FATAL("cannot write to the data store: %s", status_text(st));
    }
    return st == STATUS_OK ? engine_flush(self->store) : st;
}

uint64_t write_buffer__acquire(struct write_buffer *self,
                               struct write_table *out_tables[WRITE_BUFFER_TABLE_COUNT]) {
    lock(&self->mutex);
    for (int i = 0; i < WRITE_BUFFER_TABLE_COUNT; i++) {
        out_tables[i] = write_table_acquire(self->tables[i]);
    }
    const uint64_t generation = atomic_load(&self->generation);
    unlock(&self->mutex);
    return generation;
}

static bool table_get(const struct write_table *table, enum engine_family family, struct slice key,
                      struct write_record *out) {
    if (table == NULL || !write_table_may_contain(table, family, key)) { return false; }
    const struct write_entry *entry = write_table_seek(table, family, key);
    return entry != NULL && slice_equal(write_entry_key(entry), key) &&
           write_entry_read(entry, UINT32_MAX, out);
}

static inline enum status get(struct engine *base, enum engine_family family, struct slice key,
                              struct buf *out_value, enum engine_reach reach) {
    struct write_buffer *self = write_buffer__of(base);
    struct write_record record;
    enum status st = STATUS_NOT_FOUND;
    lock(&self->mutex);
    const bool found = table_get(self->tables[WRITE_BUFFER_ACTIVE], family, key, &record) ||
                       table_get(self->tables[WRITE_BUFFER_FROZEN], family, key, &record);
    if (found && !record.removed) {
        buf_reset(out_value);
        st = buf_append(out_value, record.value);
    }
    unlock(&self->mutex);
    if (found) { return st; }
    st = family == ENGINE_LOCAL ? id_bounds_check(self->bounds, key, reach) : STATUS_OK;
    if (st != STATUS_OK) { return st; }
    return reach == ENGINE_REACH_CACHE ? engine_get_cached(self->store, family, key, out_value)
                                       : engine_get(self->store, family, key, out_value);
}

static enum status ops_get(struct engine *base, enum engine_family family, struct slice key,
                           struct buf *out_value) {
    engine_assert_may_block();  // even if this key is buffered
    return get(base, family, key, out_value, ENGINE_REACH_DISK);
}

static enum status ops_get_cached(struct engine *base, enum engine_family family, struct slice key,
                                  struct buf *out_value) {
    return get(base, family, key, out_value, ENGINE_REACH_CACHE);
}

// After a failure, writers must not pause: their next write reports it.
static bool ops_buffer_is_full(struct engine *base) {
    struct write_buffer *self = write_buffer__of(base);
    lock(&self->mutex);
    const bool full = active_is_full(self) && !self->failed;
    unlock(&self->mutex);
    return full;
}

enum write_buffer_state write_buffer_state(struct engine *buffer) {
    struct write_buffer *self = write_buffer__of(buffer);
    enum write_buffer_state state = WRITE_BUFFER_EMPTY;
    lock(&self->mutex);
    if (self->tables[WRITE_BUFFER_FROZEN] != NULL) {
        state = self->failed ? WRITE_BUFFER_FILLING : WRITE_BUFFER_READY;
    } else if (self->tables[WRITE_BUFFER_ACTIVE] != NULL) {
        state = WRITE_BUFFER_FILLING;
    }
    unlock(&self->mutex);
    return state;
}

size_t write_buffer_size(struct engine *buffer) {
    struct write_buffer *self = write_buffer__of(buffer);
    lock(&self->mutex);
    const size_t size = size_of(self, WRITE_BUFFER_ACTIVE) + size_of(self, WRITE_BUFFER_FROZEN);
    unlock(&self->mutex);
    return size;
}

uint64_t write_buffer_reseeks(struct engine *buffer) {
    return atomic_load_explicit(&write_buffer__of(buffer)->reseeks, memory_order_relaxed);
}

static uint64_t ops_approximate_size(struct engine *base, enum engine_family family,
                                     struct slice start, struct slice end) {
    return engine_approximate_size(write_buffer__of(base)->store, family, start, end);
}

static void ops_pressure(struct engine *base, struct engine_pressure *out) {
    engine_pressure(write_buffer__of(base)->store, out);
}

static bool ops_take_fault(struct engine *base, struct engine_fault *out) {
    return engine_take_fault(write_buffer__of(base)->store, out);
}

static uint32_t ops_debt(struct engine *base) {
    return engine_debt(write_buffer__of(base)->store);
}

static uint32_t ops_memtable_percent(struct engine *base) {
    return engine_memtable_percent(write_buffer__of(base)->store);
}

// Filters read the store itself. Their cursors would keep tables alive for a whole compaction.
static void ops_set_filters(struct engine *base, struct engine_filters *filters) {
    engine_set_filters(write_buffer__of(base)->store, filters);
}

static void ops_compact(struct engine *base, enum engine_family family, struct slice first,
                        struct slice last) {
    struct write_buffer *self = write_buffer__of(base);
    (void)drain(self);  // the next write reports an error
    engine_compact(self->store, family, first, last);
}

void write_buffer_discard(struct engine *buffer) {
    struct write_buffer *self = write_buffer__of(buffer);
    for (int i = 0; i < WRITE_BUFFER_TABLE_COUNT; i++) {
        write_table_release(self->tables[i]);
    }
    id_bounds_destroy(self->bounds);
    engine_batch_destroy(self->store_batch);
    (void)pthread_mutex_destroy(&self->mutex);
    (void)pthread_mutex_destroy(&self->store_mutex);
    mem_free(self);
}

// If the store refuses the tables, it is left as after a crash.
static void ops_close(struct engine *base) {
    (void)drain(write_buffer__of(base));
    write_buffer_discard(base);
}

struct engine *write_buffer_create(struct engine *store, size_t table_size) {
    static const struct engine_ops ops = {
        .close = ops_close,
        .get = ops_get,
        .get_cached = ops_get_cached,
        .batch_create = write_buffer__batch_create,
        .cursor_create = write_buffer__cursor_create,
        .point_cursor_create = write_buffer__point_cursor_create,
        .write = ops_write,
        .flush = ops_flush,
        .approximate_size = ops_approximate_size,
        .pressure = ops_pressure,
        .take_fault = ops_take_fault,
        .debt = ops_debt,
        .memtable_percent = ops_memtable_percent,
        .buffer_is_full = ops_buffer_is_full,
        .set_filters = ops_set_filters,
        .compact = ops_compact,
    };
    struct write_buffer *self = mem_alloc(sizeof(*self));
    self->base.ops = &ops;
    self->store = store;
    self->bounds = id_bounds_create(store);
    self->table_size = table_size;
    self->mutex = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    self->store_mutex = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    self->store_batch = engine_batch_create(store);
    return &self->base;
}
