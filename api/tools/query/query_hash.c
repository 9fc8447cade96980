// SPDX-License-Identifier: Apache-2.0
// Hash joins. Once an inner loop has read the same rows often enough, they are sorted by the hash
// of the joined field. Its later searches return only the rows with their value's hash.
#include "api/toolkit/base/text.h"
#include "api/tools/query/query_internal.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"

#include <stdlib.h>
#include <string.h>

enum { MEMORY_SHARE = 4, VISITS_MIN = 1000, CAPACITY_MIN = 256 };

// Values that SQLite may call equal, under any affinity or as times, have the same hash. So a
// number is hashed as the text that it would be converted to. Returns false if memory runs out.
static bool hash_of(sqlite3_value *argument, uint64_t *out) {
    sqlite3_value *copy = sqlite3_value_dup(argument);
    if (copy == NULL) { return false; }
    const int type = sqlite3_value_numeric_type(copy);
    struct slice text = query__value_of_sql(copy).bytes;
    char digits[TEXT_SIZE];
    int64_t us = 0;
    if (type == SQLITE_INTEGER || type == SQLITE_FLOAT) {
        const double number = sqlite3_value_double(copy);
        text = slice_from_string(
            sqlite3_snprintf(sizeof(digits), digits, "%!.15g", number == 0 ? 0.0 : number));
    } else if (query__time_parse(text, &us)) {
        text = slice_make(&us, sizeof(us));
    }
    *out = hash64(text, 0);
    sqlite3_value_free(copy);
    return true;
}

void query__hash_clear(struct query_hash *self, struct query *query) {
    for (size_t i = 0; i < self->count; i++) {
        query_page_release(self->entries[i].page);
    }
    sqlite3_free(self->entries);
    mem_free(self->probes);
    query->hashed_size -= self->size;
    *self = (struct query_hash){.has_failed = self->has_failed};
}

// Adds the cursor's row. `*last_page` is the page that was counted last.
static bool add_row(struct query_hash *self, const struct query_cursor *cursor, uint64_t hash,
                    const struct query_page **last_page) {
    struct query *query = cursor->table->query;
    const size_t added = self->count < self->capacity ? 0 : self->capacity / 2 + CAPACITY_MIN;
    const size_t size =
        added * sizeof(*self->entries) + (cursor->page != *last_page ? cursor->page->size : 0);
    if (query->hashed_size + size > query->options->memory_max / MEMORY_SHARE) { return false; }
    if (added > 0) {
        void *entries =
            sqlite3_realloc64(self->entries, (self->capacity + added) * sizeof(*self->entries));
        if (entries == NULL) { return false; }
        self->entries = entries;
        self->capacity += added;
    }
    self->entries[self->count] =
        (struct query_hash_entry){hash, cursor->page, cursor->row, .ordinal = self->count};
    self->count++;
    self->size += size;
    query->hashed_size += size;
    cursor->page->references++;
    *last_page = cursor->page;
    return true;
}

// The ordinal keeps any order that the plan has promised.
static int compare_entries(const void *left, const void *right) {
    const struct query_hash_entry *a = left;
    const struct query_hash_entry *b = right;
    if (a->hash != b->hash) { return a->hash < b->hash ? -1 : 1; }
    return (a->ordinal > b->ordinal) - (a->ordinal < b->ordinal);
}

// SQLite itself extracts the field, so that the result is the one that the join compares.
static bool add_rows(struct query_hash *self, struct query_cursor *cursor, sqlite3_stmt *extract) {
    const struct query_page *last_page = NULL;
    bool fits = true;
    for (; fits && query__cursor_settle(cursor, NULL) == SQLITE_OK; cursor->row++) {
        if (cursor->probe == cursor->probes.count) { return true; }
        const struct slice json = cursor->page->rows[cursor->row].json;
        uint64_t hash = 0;
        fits = sqlite3_bind_text64(extract, 1, (const char *)json.data, json.size, SQLITE_STATIC,
                                   SQLITE_UTF8) == SQLITE_OK &&
               sqlite3_step(extract) == SQLITE_ROW &&
               (sqlite3_column_type(extract, 0) == SQLITE_NULL ||
                (hash_of(sqlite3_column_value(extract, 0), &hash) &&
                 add_row(self, cursor, hash, &last_page)));
        (void)sqlite3_reset(extract);
    }
    return false;
}

// Leaves the cursor at the start of its search.
static void build(struct query_hash *self, struct query_cursor *cursor) {
    struct query *query = cursor->table->query;
    const struct slice path = query->join_paths[cursor->plan->join];
    char *sql = sqlite3_mprintf("SELECT ?->>%.*s", (int)path.size, (const char *)path.data);
    sqlite3_stmt *extract = NULL;
    self->is_built = sql != NULL &&
                     sqlite3_prepare_v2(query->db, sql, -1, &extract, NULL) == SQLITE_OK &&
                     add_rows(self, cursor, extract);
    (void)sqlite3_finalize(extract);
    sqlite3_free(sql);
    query_page_release(cursor->page);
    cursor->page = NULL;
    cursor->probe = 0;
    if (!self->is_built) {
        self->has_failed = true;
        query__hash_clear(self, query);
    } else if (self->count > 0) {
        qsort(self->entries, self->count, sizeof(*self->entries), compare_entries);
    }
}

static size_t first_at_or_above(const struct query_hash *self, uint64_t hash) {
    size_t low = 0;
    for (size_t high = self->count; low < high;) {
        const size_t middle = low + (high - low) / 2;
        if (self->entries[middle].hash < hash) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

bool query__hash_search(struct query_cursor *cursor, sqlite3_value *value) {
    struct query_hash *self = &cursor->plan->hash;
    const struct slice probes = buf_slice(&cursor->probes.text);
    if (self->has_failed || probes.size == 0) { return false; }
    if (!slice_equal(probes, slice_make(self->probes, self->probes_size))) {
        query__hash_clear(self, cursor->table->query);
        self->probes = mem_alloc(probes.size);
        memcpy(self->probes, probes.data, probes.size);
        self->probes_size = probes.size;
    }
    if (!self->is_built && self->visits >= VISITS_MIN) { build(self, cursor); }
    if (!self->is_built || !hash_of(value, &cursor->hash)) { return false; }
    cursor->entry = first_at_or_above(self, cursor->hash);
    query__hash_settle(cursor);
    return true;
}

void query__hash_settle(struct query_cursor *cursor) {
    const struct query_hash *self = &cursor->plan->hash;
    query_page_release(cursor->page);
    cursor->page = NULL;
    cursor->document = SLICE_EMPTY;
    cursor->columns_read = 0;
    if (cursor->entry == self->count || self->entries[cursor->entry].hash != cursor->hash) {
        cursor->probe = cursor->probes.count;
        return;
    }
    cursor->page = self->entries[cursor->entry].page;
    cursor->page->references++;
    cursor->row = self->entries[cursor->entry].row;
}
