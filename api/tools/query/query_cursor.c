// SPDX-License-Identifier: Apache-2.0
// Each collection is an eponymous virtual table, so the database never has a schema to write.
#include "api/toolkit/base/text.h"
#include "api/tools/query/query_internal.h"
#include "dataplane/base/mem.h"
#include "dataplane/codec/json_scan.h"
#include "txn/collection/collection_rejection.h"

#include <string.h>

// --- Tables

// lint: allow parameters: the signature is SQLite's
static int on_connect(sqlite3 *db, void *table, int count, const char *const *arguments,
                      sqlite3_vtab **out, char **out_error) {
    (void)count, (void)arguments, (void)out_error;
    struct query_table *self = table;
    struct buf sql;
    buf_init(&sql, TEXT_BUF_MAX);
    query__table_declare(self, &sql);
    const int code = sqlite3_declare_vtab(db, text_string(&sql));
    buf_deinit(&sql);
    *out = &self->base;
    return code;
}

static int on_disconnect(sqlite3_vtab *table) {
    (void)table;
    return SQLITE_OK;
}

static int on_find_function(sqlite3_vtab *table, int count, const char *name,
                            void (**out)(sqlite3_context *, int, sqlite3_value **),
                            void **out_ctx) {
    (void)out_ctx;
    if (count != 2) { return 0; }
    if (sqlite3_stricmp(name, "has") != 0) {
        return query__join_find_function(((struct query_table *)table)->query, name, out);
    }
    *out = query__value_has;
    return SQLITE_INDEX_CONSTRAINT_FUNCTION;
}

static int on_open(sqlite3_vtab *table, sqlite3_vtab_cursor **out) {
    struct query_cursor *self = mem_alloc(sizeof(*self));
    self->table = (struct query_table *)table;
    query__probes_init(&self->probes);
    buf_init(&self->scratch, TEXT_BUF_MAX);
    *out = &self->base;
    return SQLITE_OK;
}

static int on_close(sqlite3_vtab_cursor *cursor) {
    struct query_cursor *self = (struct query_cursor *)cursor;
    struct query *query = self->table->query;
    if (query->last_read == self) { query->last_read = NULL; }
    query_page_release(self->page);
    query__probes_deinit(&self->probes);
    buf_deinit(&self->scratch);
    mem_free(self);
    return SQLITE_OK;
}

// --- Searches

// Applies the column's affinity, as SQLite's own comparison will. The caller frees `*copy`.
static enum status take_value(struct query_cursor *self, uint32_t position, sqlite3_value *argument,
                              sqlite3_value **copy, struct query_value *out) {
    struct query *query = self->table->query;
    const struct query_term *term = &self->plan->terms[position];
    const struct query_column *column = &self->table->columns[term->column];
    *out = query__value_of_sql(argument);
    if (term->column == QUERY_COLUMN_KEY) {
        const enum status st = query__fetch_check_uuids(self->table, out->bytes);
        self->probes.has_uuid_keys = self->table->has_uuid_keys;
        if (st != STATUS_OK || !self->table->has_numeric_keys) { return st; }
    } else if (column->is_array || out->kind == QUERY_NULL) {
        return STATUS_OK;
    } else if (column->type == COLLECTION_TYPE_STRING) {
        // The number may equal several strings, whose entries are not in one order.
        const bool is_number = out->kind == QUERY_INTEGER || out->kind == QUERY_REAL;
        return is_number && self->plan->is_ordered && position < self->plan->equal_count
                   ? query__fail(query, STATUS_INVALID_ARGUMENT,
                                 "use CAST(... AS TEXT), or for a parameter --param 'NAME=\"7\"'",
                                 "%.80s is a string, and is compared with a number", column->name)
                   : STATUS_OK;
    }
    const bool is_time = column->type == COLLECTION_TYPE_TIME;
    if (is_time ? query__time_parse(out->bytes, &(int64_t){0}) : out->kind != QUERY_TEXT) {
        return STATUS_OK;
    }
    sqlite3_value_free(*copy);
    *copy = sqlite3_value_dup(argument);
    if (*copy == NULL || sqlite3_value_text(*copy) == NULL) { return query__fail_memory(query); }
    if (is_time) {
        return query__time_refuse(query,
                                  slice_from_string((const char *)sqlite3_value_text(*copy)));
    }
    (void)sqlite3_value_numeric_type(*copy);
    *out = query__value_of_sql(*copy);
    return STATUS_OK;
}

// Lists the probes for all values of the IN at `position`.
static enum status add_list(struct query_cursor *self, uint32_t position, sqlite3_value *list,
                            struct query_value *values) {
    struct query *query = self->table->query;
    sqlite3_value *item = NULL;
    sqlite3_value *copy = NULL;
    enum status st = STATUS_OK;
    int code = sqlite3_vtab_in_first(list, &item);
    for (; code == SQLITE_OK && st == STATUS_OK; code = sqlite3_vtab_in_next(list, &item)) {
        st = take_value(self, position, item, &copy, &values[position]);
        if (st == STATUS_OK && query__probes_add(&self->probes, self->plan, values) <= position) {
            // This probe ignores the list, so it covers all others.
            query__probes_reset(&self->probes);
            (void)query__probes_add(&self->probes, self->plan, values);
            break;
        }
        if (self->probes.text.size > query->options->memory_max / 8) {
            st = query__fail_memory(query);
        }
    }
    sqlite3_value_free(copy);
    return code == SQLITE_OK || code == SQLITE_DONE ? st : query__fail_memory(query);
}

int query__cursor_settle(struct query_cursor *self, const struct query_value *values) {
    self->document = SLICE_EMPTY;
    self->columns_read = 0;
    while (self->probe < self->probes.count) {
        if (self->page == NULL || (self->row == self->row_end && self->page->resume.size > 0)) {
            if (query__fetch(self, values) != STATUS_OK) { return SQLITE_ERROR; }
        } else if (self->row == self->row_end) {
            query_page_release(self->page);
            self->page = NULL;
            self->probe++;
        } else if (self->plan->count_only || self->page->rows[self->row].json.size > 0) {
            break;
        } else {
            self->row++;
        }
    }
    return SQLITE_OK;
}

static int on_filter(sqlite3_vtab_cursor *cursor, int number, const char *description, int count,
                     sqlite3_value **arguments) {
    (void)description;
    struct query_cursor *self = (struct query_cursor *)cursor;
    self->plan = self->table->plans[number];
    count -= self->plan->has_join;
    self->table->search_count++;
    self->probe = 0;
    self->ordinal = 0;
    query_page_release(self->page);
    self->page = NULL;
    query__probes_reset(&self->probes);

    struct query_value values[QUERY_TERMS_MAX] = {0};
    sqlite3_value *copies[QUERY_TERMS_MAX] = {0};
    int list = -1;
    enum status st = STATUS_OK;
    for (int i = 0; i < count && st == STATUS_OK; i++) {
        if (self->plan->terms[i].op == QUERY_IN) {
            list = i;
        } else {
            st = take_value(self, (uint32_t)i, arguments[i], &copies[i], &values[i]);
        }
    }
    if (st == STATUS_OK && list >= 0) {
        st = add_list(self, (uint32_t)list, arguments[list], values);
    } else if (st == STATUS_OK) {
        (void)query__probes_add(&self->probes, self->plan, values);
    }
    query__probes_finish(&self->probes, list >= 0);
    self->is_hashed =
        st == STATUS_OK && self->plan->has_join && query__hash_search(self, arguments[count]);
    int code = self->table->query->report->err.status == STATUS_OK ? SQLITE_OK : SQLITE_ERROR;
    if (code == SQLITE_OK && !self->is_hashed) {
        code = query__cursor_settle(self, list >= 0 ? NULL : values);
    }
    for (int i = 0; i < count; i++) {
        sqlite3_value_free(copies[i]);
    }
    return code;
}

static int on_next(sqlite3_vtab_cursor *cursor) {
    struct query_cursor *self = (struct query_cursor *)cursor;
    self->ordinal++;
    if (self->is_hashed) {
        self->entry++;
        query__hash_settle(self);
        return SQLITE_OK;
    }
    self->row++;
    self->plan->hash.visits++;
    return query__cursor_settle(self, NULL);
}

static int on_eof(sqlite3_vtab_cursor *cursor) {
    const struct query_cursor *self = (struct query_cursor *)cursor;
    return self->probe == self->probes.count;
}

// --- Columns

// Unlike the key's column, it tells the string '["a",1]' from the tuple.
static struct query_value id_of(struct lc_doc_key key, struct buf *scratch) {
    if (key.form == LC_DOC_KEY_INTEGER) { return query__value_of_key(key, scratch); }
    return (struct query_value){key.form == LC_DOC_KEY_TEXT ? QUERY_TEXT : QUERY_BLOB,
                                .bytes = key.bytes};
}

static enum status field_of(struct query_cursor *self, const struct query_row *row,
                            const struct query_column *column, struct query_value *out) {
    if (self->document.size == 0) { self->document = json_scan_value(row->json); }
    if (self->document.size == 0) {
        const struct query_value key = query__value_of_key(row->key, &self->scratch);
        char number[TEXT_SIZE];
        (void)snprintf(number, sizeof(number), "%lld", (long long)key.integer);
        return query__fail(self->table->query, STATUS_CORRUPT, "put or delete that document",
                           "document %s of collection \"%.80s\" is not valid JSON",
                           key.kind == QUERY_INTEGER ? number : collection_show(key.bytes).text,
                           self->table->name);
    }
    const struct slice path = slice_from_string(column->path);
    *out =
        column->is_array
            ? (struct query_value){QUERY_TEXT, .bytes = query__value_elements(self->document, path,
                                                                              &self->scratch)}
            : query__value_of_field(column->type, json_find(self->document, path), &self->scratch);
    return STATUS_OK;
}

static int on_column(sqlite3_vtab_cursor *cursor, sqlite3_context *context, int column) {
    struct query_cursor *self = (struct query_cursor *)cursor;
    if (self->plan->count_only) {
        if (column != QUERY_COLUMN_ID) { return SQLITE_INTERNAL; }
        sqlite3_result_int64(context, (int64_t)self->ordinal);
        return SQLITE_OK;
    }
    const struct query_row *row = &self->page->rows[self->row];
    struct query_value value = {QUERY_TEXT, .bytes = row->json};
    if (column == QUERY_COLUMN_ID) {
        value = id_of(row->key, &self->scratch);
    } else if (column == QUERY_COLUMN_KEY) {
        value = query__value_of_key(row->key, &self->scratch);
    } else if (column != QUERY_COLUMN_DOC &&
               field_of(self, row, &self->table->columns[column], &value) != STATUS_OK) {
        return SQLITE_ERROR;
    }
    self->columns_read |= UINT64_C(1) << column % 64;
    self->table->query->last_read = self;
    query__value_return(context, &value);
    return SQLITE_OK;
}

const sqlite3_module query__module = {
    .iVersion = 1,
    .xConnect = on_connect,
    .xBestIndex = query__plan_choose,
    .xDisconnect = on_disconnect,
    .xOpen = on_open,
    .xClose = on_close,
    .xFilter = on_filter,
    .xNext = on_next,
    .xEof = on_eof,
    .xColumn = on_column,
    .xFindFunction = on_find_function,
};
