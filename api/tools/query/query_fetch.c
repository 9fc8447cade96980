// SPDX-License-Identifier: Apache-2.0
// SQLite joins with nested loops, and asks for one value at a time. To save round trips, a probe
// that is not cached takes along others that are likely to follow. The snapshot is fixed, so a
// cached page is always right, and a wrong guess only wastes a request.
#include "api/toolkit/base/text.h"
#include "api/tools/query/query_internal.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/tables.h"
#include "dataplane/codec/tuple.h"

#include <string.h>

enum { GROWTH = 4, FINDS_MAX = 64, CACHE_SHARE = 4 };
enum { LONE_GETS_MAX = 4, NEIGHBORS_MIN = 50, NEIGHBORS_PER_USE_MAX = 16 };

// Some rows of a page. Its key is a probe, followed by the cursor that the page begins after.
struct query_cached {
    struct table_handle hh;
    struct query_page *page;
    uint64_t row, row_end;
    size_t size;        // what it adds to the cache; only one entry counts its page
    uint64_t *counter;  // of its first use, if it was read ahead
    uint8_t key[];
};

// The requests of one round trip. All keys share one get.
struct batch {
    struct query_table *table;
    struct query_read reads[FINDS_MAX + 2];
    struct slice read_probes[FINDS_MAX + 2];
    struct slice values[FINDS_MAX + 2][QUERY_TERMS_MAX];
    size_t read_count;
    struct query_read *get;
    struct query_read *neighbors;  // the last two reads, or NULL
    struct lc_doc_key keys[QUERY_PAGE_ROWS_MAX];
    struct slice key_probes[QUERY_PAGE_ROWS_MAX];
    uint32_t probe_count;
};

// --- The cache

static size_t cache_size_max(const struct query *query) {
    return query->options->memory_max / CACHE_SHARE;
}

static struct query_cached *find_cached(const struct query_table *table, struct slice key) {
    struct query_cached *cached = NULL;
    HASH_FIND(hh, table->cache, key.data, key.size, cached);
    return cached;
}

void query__fetch_clear_cache(struct query_table *table) {
    struct query_cached *cached = table->cache;
    HASH_CLEAR(hh, table->cache);
    while (cached != NULL) {
        struct query_cached *next = cached->hh.next;
        table->query->cache_size -= cached->size;
        query_page_release(cached->page);
        sqlite3_free(cached);
        cached = next;
    }
}

static void clear_caches(const struct query *query) {
    for (struct query_table *it = query->tables; it != NULL; it = it->next) {
        query__fetch_clear_cache(it);
    }
}

static void add_cached(struct query_table *table, struct slice key, struct query_cached *rows) {
    if (key.size == 0 || find_cached(table, key) != NULL) { return; }
    struct query_cached *cached = sqlite3_malloc64(sizeof(*cached) + key.size);
    if (cached == NULL) { return; }
    *cached = *rows;
    rows->size = 0;
    memcpy(cached->key, key.data, key.size);
    cached->size += sizeof(*cached) + key.size;
    cached->page->references++;
    table->query->cache_size += cached->size;
    HASH_ADD_KEYPTR(hh, table->cache, cached->key, key.size, cached);
}

// --- Batches

static bool is_listed(const struct slice *probes, size_t count, struct slice probe) {
    for (size_t i = 0; i < count; i++) {
        if (slice_equal(probes[i], probe)) { return true; }
    }
    return false;
}

static void add_to_batch(struct batch *self, struct slice probe) {
    const struct query_table *table = self->table;
    const struct lc_snapshot snapshot = {LC_AT, .at = table->query->report->snapshot};
    struct lc_doc_key key;
    if (query__probe_key(probe, &key)) {
        if (self->get == NULL) {
            self->get = &self->reads[self->read_count++];
            self->get->get = (struct lc_doc_get){0, table->name, self->keys, 0, snapshot};
        }
        uint32_t *count = &self->get->get.key_count;
        if (*count == table->keys_max || is_listed(self->key_probes, *count, probe)) { return; }
        self->keys[*count] = key;
        self->key_probes[(*count)++] = probe;
    } else {
        const size_t at = self->read_count;
        if (at >= FINDS_MAX || is_listed(self->read_probes, at, probe)) { return; }
        struct lc_doc_find *find = &self->reads[self->read_count++].find;
        *find = query__probe_find(table, probe, self->values[at]);
        find->snapshot = snapshot;
        find->limit = find->count_only ? 0 : table->page_rows;
        self->read_probes[at] = probe;
    }
    self->probe_count++;
}

static void add_ahead(struct batch *self, const struct slice *probes, size_t count, size_t max) {
    for (size_t i = 0; i < count && self->probe_count < max && self->read_count < FINDS_MAX; i++) {
        if (find_cached(self->table, probes[i]) == NULL) { add_to_batch(self, probes[i]); }
    }
}

// Reads further ahead for as long as a good part of that gets used.
static void adapt_window(struct query_table *table) {
    if (table->ahead.read == 0) { return; }
    table->window = table->ahead.used * GROWTH >= table->ahead.read
                        ? (uint32_t)min_u64((uint64_t)table->window * GROWTH, QUERY_PAGE_ROWS_MAX)
                        : (uint32_t)max_u64(table->window / GROWTH, 2);
}

// Keys that are computed, or come from a subquery, cannot be guessed. But often they are sorted, or
// the collection is small. So their gets take along the documents on either side, for as long as
// those fit in the cache or get used.
static void add_neighbors(struct batch *self) {
    struct query_table *table = self->table;
    const struct query_usage *usage = &table->neighbors;
    if (++table->lone_gets <= LONE_GETS_MAX ||
        (table->neighbors_size > cache_size_max(table->query) &&
         usage->used * NEIGHBORS_PER_USE_MAX < usage->read)) {
        return;
    }
    const struct lc_doc_bound bound = {.key = self->keys[0], .exclusive = true};
    struct lc_doc_find find = {.collection = table->name,
                               .limit = usage->used * GROWTH > usage->read ? QUERY_PAGE_ROWS_MAX / 2
                                                                           : NEIGHBORS_MIN,
                               .snapshot = self->get->get.snapshot};
    self->neighbors = &self->reads[self->read_count];
    self->read_count += 2;
    self->neighbors[0].find = find;
    self->neighbors[0].find.lower = bound;
    find.reverse = true;
    self->neighbors[1].find = find;
    self->neighbors[1].find.upper = bound;
}

static enum status send_batch(struct batch *self) {
    struct query_table *table = self->table;
    struct query *query = table->query;
    const struct query_source *source = &query->options->source;
    struct query_round round = {self->reads, self->read_count, cache_size_max(query) / 2,
                                query__continues, query};
    for (bool has_cleared = false;;) {
        if (!query__continues(query)) { return query->report->err.status; }
        query->report->round_trips++;
        query->report->requests += round.count;
        struct err err = {0};
        const enum status st = source->read(source->ctx, &round, &err);
        if (st == STATUS_OK && self->reads[0].page != NULL) { return STATUS_OK; }
        // Try again with less.
        for (size_t i = 0; i < round.count; i++) {
            query_page_release(self->reads[i].page);
            self->reads[i].page = NULL;
        }
        round.count = 1;
        uint32_t *key_count = &self->reads[0].get.key_count;
        if (*key_count > 1 && (st == STATUS_RESOURCE_EXHAUSTED || st == STATUS_OK)) {
            *key_count = *key_count / 2;
            table->keys_max = *key_count;
        } else if (st != STATUS_OK) {
            return query__fail(query, st, NULL, "%s",
                               err.message[0] != '\0' ? err.message : status_text(st));
        } else if (has_cleared) {
            return query__fail_memory(query);
        } else {
            clear_caches(query);
            has_cleared = true;
        }
    }
}

static bool are_neighbors(const struct batch *self, const struct query_read *read) {
    return self->neighbors != NULL && read >= self->neighbors;
}

// Caches each document of a get, or of the neighbors, under its own key.
static void keep_documents(struct batch *self, const struct query_read *read) {
    struct query_table *table = self->table;
    struct query_cached rows = {.page = read->page, .size = read->page->size};
    struct query_probes probe;
    query__probes_init(&probe);
    for (; rows.row < read->page->count; rows.row++) {
        rows.row_end = rows.row + 1;
        if (are_neighbors(self, read)) {
            rows.counter = &table->neighbors.used;
            query__probes_set_key(&probe, read->page->rows[rows.row].key);
            add_cached(table, probe.items[0], &rows);
        } else {
            rows.counter = read > self->reads || rows.row > 0 ? &table->ahead.used : NULL;
            add_cached(table, self->key_probes[rows.row], &rows);
        }
    }
    query__probes_deinit(&probe);
}

// Caches all pages, the first one under `first_key` unless that is empty.
static void keep_batch(struct batch *self, struct slice first_key) {
    struct query_table *table = self->table;
    struct query *query = table->query;
    size_t size = 0;
    for (size_t i = 0; i < self->read_count; i++) {
        size += self->reads[i].page != NULL ? self->reads[i].page->size : 0;
    }
    if (query->cache_size + size > cache_size_max(query)) { clear_caches(query); }
    for (size_t i = 0; i < self->read_count; i++) {
        const struct query_read *read = &self->reads[i];
        struct query_page *page = read->page;
        if (page == NULL) { continue; }
        for (uint64_t k = 0; k < page->count && !read->find.count_only; k++) {
            query->report->documents += page->rows[k].json.size > 0;
        }
        if (are_neighbors(self, read)) {
            page->resume = SLICE_EMPTY;  // each of its rows is a probe's whole result
            table->neighbors.read += page->count;
            table->neighbors_size += page->size;
        }
        if (read == self->get && page->size > cache_size_max(query) / 2) {
            // With documents this large, the cache would drop a larger get before it is used.
            table->keys_max =
                (uint32_t)(page->count * (cache_size_max(query) / 2) / page->size) + 1;
        }
        if (read == self->get || are_neighbors(self, read)) {
            keep_documents(self, read);
        } else {
            add_cached(table, i == 0 ? first_key : self->read_probes[i],
                       &(struct query_cached){.page = page,
                                              .row_end = page->count,
                                              .size = page->size,
                                              .counter = i > 0 ? &table->ahead.used : NULL});
        }
    }
}

static void move_to(struct query_cursor *cursor, struct query_page *page, uint64_t row,
                    uint64_t row_end) {
    page->references++;
    query_page_release(cursor->page);
    cursor->page = page;
    cursor->row = row;
    cursor->row_end = row_end;
}

static void fill_batch(struct batch *self, const struct query_cursor *cursor,
                       const struct query_value *values, struct query_probes *guesses) {
    struct query_table *table = self->table;
    const struct query_probes *probes = &cursor->probes;
    if (cursor->page != NULL) {
        table->page_rows =
            (uint32_t)min_u64((uint64_t)table->page_rows * GROWTH, QUERY_PAGE_ROWS_MAX);
        add_to_batch(self, probes->items[cursor->probe]);
        self->reads[0].find.after = cursor->page->resume;
        return;
    }
    adapt_window(table);
    add_ahead(self, probes->items + cursor->probe, probes->count - cursor->probe,
              max_u64(table->window, QUERY_WINDOW_FIRST));
    if (values != NULL) {
        query__guess(cursor, values, guesses);
        query__probes_finish(guesses, false);
        add_ahead(self, guesses->items, guesses->count, table->window);
        if (self->get == self->reads && self->get->get.key_count == 1) { add_neighbors(self); }
    }
    table->ahead = (struct query_usage){.read = self->probe_count - 1};
}

// Most collections store UUIDs as strings. Asking once spares them a second key in each lookup.
enum status query__fetch_check_uuids(struct query_table *table, struct slice text) {
    if (table->has_checked_uuids) { return STATUS_OK; }
    struct buf first;
    buf_init(&first, TEXT_BUF_MAX);
    enum status st = STATUS_OK;
    if (query__value_parse_uuid(text, &first)) {
        memset(first.data + first.size - TUPLE_UUID_SIZE, 0, TUPLE_UUID_SIZE);
        struct batch *batch = mem_alloc(sizeof(*batch));
        batch->table = table;
        struct query_read *read = &batch->reads[batch->read_count++];
        // UUIDs sort after all other types.
        read->find =
            (struct lc_doc_find){.collection = table->name,
                                 .lower.key = lc_doc_key_tuple(buf_slice(&first)),
                                 .limit = 1,
                                 .snapshot = {LC_AT, .at = table->query->report->snapshot}};
        st = send_batch(batch);
        table->has_checked_uuids = true;
        table->has_uuid_keys =
            st == STATUS_OK && (read->page->count > 0 || read->page->resume.size > 0);
        query_page_release(read->page);
        mem_free(batch);
    }
    buf_deinit(&first);
    return st;
}

enum status query__fetch(struct query_cursor *cursor, const struct query_value *values) {
    struct query_table *table = cursor->table;
    buf_reset(&cursor->scratch);
    text_add(&cursor->scratch, cursor->probes.items[cursor->probe]);
    if (cursor->page != NULL) { text_add(&cursor->scratch, cursor->page->resume); }
    const struct slice key = buf_slice(&cursor->scratch);
    struct query_cached *cached = find_cached(table, key);
    if (cached != NULL) {
        if (cached->counter != NULL) { ++*cached->counter; }
        cached->counter = NULL;
        move_to(cursor, cached->page, cached->row, cached->row_end);
        return STATUS_OK;
    }
    struct batch *batch = mem_alloc(sizeof(*batch));
    struct query_probes guesses;
    query__probes_init(&guesses);
    guesses.has_uuid_keys = table->has_uuid_keys;
    batch->table = table;
    fill_batch(batch, cursor, values, &guesses);
    const enum status st = send_batch(batch);
    if (st == STATUS_OK) {
        // A scan that runs only once streams through.
        keep_batch(batch, cursor->page == NULL || table->search_count > 1 ? key : SLICE_EMPTY);
        struct query_page *page = batch->reads[0].page;
        move_to(cursor, page, 0, batch->get == batch->reads ? 1 : page->count);
    }
    for (size_t i = 0; i < batch->read_count; i++) {
        query_page_release(batch->reads[i].page);
    }
    query__probes_deinit(&guesses);
    mem_free(batch);
    return st;
}
