// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/text.h"
#include "api/tools/query/query_internal.h"
#include "dataplane/base/mem.h"

#include <string.h>

// A declared type gives its column an affinity, so that `customer = '7'` finds the integer 7. Keys
// have none if any of them is a string.
static const char *const declared_types[COLLECTION_TYPE_COUNT] = {
    [COLLECTION_TYPE_STRING] = "TEXT",     [COLLECTION_TYPE_INTEGER] = "INTEGER",
    [COLLECTION_TYPE_INT64] = "INTEGER",   [COLLECTION_TYPE_NUMBER] = "REAL",
    [COLLECTION_TYPE_BOOLEAN] = "BOOLEAN", [COLLECTION_TYPE_TIME] = "TEXT COLLATE TIME",
};
static const char JSON_TYPE[] = "JSON_TEXT";
static const char KEY_TYPE[] = "KEY_BLOB";
static const char NUMERIC_KEY_TYPE[] = "KEY_INTEGER";

static bool is_numeric(enum collection_type type) {
    return type == COLLECTION_TYPE_INTEGER || type == COLLECTION_TYPE_INT64 ||
           type == COLLECTION_TYPE_NUMBER;
}

static int find_path(const struct query_table *self, const char *path) {
    for (int i = QUERY_COLUMN_FIELDS; i < self->column_count; i++) {
        if (strcmp(self->columns[i].path, path) == 0) { return i; }
    }
    return -1;
}

static bool has_name(const struct query_table *self, const char *name) {
    for (int i = 0; i < self->column_count; i++) {
        if (sqlite3_stricmp(self->columns[i].name, name) == 0) { return true; }
    }
    return false;
}

// SQL ignores the case of names. One that is taken gets a prefix, as in "doc.key".
static void add_column(struct query_table *self, struct query_column column) {
    struct buf name;
    buf_init(&name, TEXT_BUF_MAX);
    for (int prefixes = 0; prefixes == 0 || has_name(self, text_string(&name)); prefixes++) {
        buf_reset(&name);
        for (int i = 0; i < prefixes; i++) {
            text_add_string(&name, "doc.");
        }
        text_add_string(&name, column.path);
    }
    column.name = mem_strdup(text_string(&name));
    self->columns[self->column_count++] = column;
    buf_deinit(&name);
}

static bool parse_field(const struct lc_index_field *field, struct query_column *out) {
    *out = (struct query_column){.path = field->path};
    return collection_type_parse(slice_from_string(field->type), &out->type, &out->is_array);
}

// If indexes disagree on a field's type, every value fits both, and the narrower type wins.
static void add_field(struct query_table *self, const struct lc_index_field *field) {
    struct query_column column;
    if (!parse_field(field, &column)) { return; }
    const int known = find_path(self, field->path);
    if (known < 0) {
        add_column(self, column);
        return;
    }
    struct query_column *old = &self->columns[known];
    if (old->is_array != column.is_array) { return; }
    if ((old->type == COLLECTION_TYPE_STRING && column.type == COLLECTION_TYPE_TIME) ||
        (old->type == COLLECTION_TYPE_NUMBER && is_numeric(column.type))) {
        old->type = column.type;
    }
}

static void add_index(struct query_table *self, const struct lc_index *definition) {
    struct query_index index = {definition, (uint8_t)(self->index_count + 1), .array_position = -1};
    for (uint32_t i = 0; i < definition->field_count; i++) {
        struct query_column field;
        if (!parse_field(&definition->fields[i], &field)) { return; }
        if (field.is_array) { index.array_position = (int)i; }
        const int at = find_path(self, field.path);
        const struct query_column *column = &self->columns[at];
        const bool agrees =
            column->is_array == field.is_array &&
            (column->type == field.type || (is_numeric(column->type) && is_numeric(field.type)));
        if (agrees && index.column_count == i && i <= QUERY_EQUALS_MAX) {
            index.columns[i] = at;
            index.types[i] = field.type;
            index.column_count++;
        }
    }
    self->indexes[self->index_count++] = index;
}

struct query_table *query__table_create(struct query *query, const char *name,
                                        struct lc_indexes definitions) {
    size_t columns_max = QUERY_COLUMN_FIELDS;
    for (uint32_t i = 0; i < definitions.count; i++) {
        columns_max += definitions.items[i].field_count;
    }
    struct query_table *self = mem_alloc(sizeof(*self));
    *self = (struct query_table){
        .query = query,
        .name = mem_strdup(name),
        .definitions = definitions,
        .columns = mem_alloc_array(columns_max, sizeof(struct query_column)),
        .indexes = mem_alloc_array(definitions.count + 1, sizeof(struct query_index)),
        .page_rows = QUERY_PAGE_ROWS_MIN,
        .keys_max = QUERY_PAGE_ROWS_MAX,
        .window = QUERY_WINDOW_FIRST,
    };
    add_column(self, (struct query_column){.path = "lightcone.id"});
    add_column(self, (struct query_column){.path = "key"});
    add_column(self, (struct query_column){.path = "doc"});
    for (uint32_t i = 0; i < definitions.count; i++) {
        const struct lc_index *index = &definitions.items[i];
        for (uint32_t k = 0; index->ready && k < index->field_count; k++) {
            add_field(self, &index->fields[k]);
        }
    }
    for (uint32_t i = 0; i < definitions.count; i++) {
        if (definitions.items[i].ready) { add_index(self, &definitions.items[i]); }
    }
    return self;
}

void query__table_destroy(struct query_table *self) {
    query__fetch_clear_cache(self);
    for (int i = 0; i < self->column_count; i++) {
        mem_free(self->columns[i].name);
    }
    for (size_t i = 0; i < self->plan_count; i++) {
        query__hash_clear(&self->plans[i]->hash, self->query);
        sqlite3_free(self->plans[i]);
    }
    lc_indexes_free(&self->definitions);
    mem_free(self->plans);
    mem_free(self->indexes);
    mem_free(self->columns);
    mem_free(self->name);
    mem_free(self);
}

static void add_quoted(struct buf *out, const char *name) {
    text_add_string(out, "\"");
    for (; *name != '\0'; name++) {
        text_add(out, *name == '"' ? SLICE_LITERAL("\"\"") : slice_make(name, 1));
    }
    text_add_string(out, "\"");
}

void query__table_declare(const struct query_table *self, struct buf *out) {
    text_addf(out, "CREATE TABLE x(\"%s\" HIDDEN PRIMARY KEY, key %s, doc %s",
              self->columns[QUERY_COLUMN_ID].name,
              self->has_numeric_keys ? NUMERIC_KEY_TYPE : KEY_TYPE, JSON_TYPE);
    for (int i = QUERY_COLUMN_FIELDS; i < self->column_count; i++) {
        const struct query_column *column = &self->columns[i];
        text_add_string(out, ", ");
        add_quoted(out, column->name);
        text_addf(out, " %s", column->is_array ? JSON_TYPE : declared_types[column->type]);
    }
    text_add_string(out, ") WITHOUT ROWID");
}

void query__table_add_name(const struct query_table *self, int column, struct buf *out) {
    static const char plain[] = "0123456789_abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
    const char *name = self->columns[column].name;
    const size_t size = strlen(name);
    if (strspn(name, plain) == size && name[0] > '9' &&
        (column == QUERY_COLUMN_KEY || !sqlite3_keyword_check(name, (int)size))) {
        text_add_string(out, name);
    } else {
        add_quoted(out, name);
    }
}

enum query_shape query__table_shape(const char *declared_type) {
    if (strcmp(declared_type, JSON_TYPE) == 0) { return QUERY_SHAPE_JSON; }
    if (strcmp(declared_type, KEY_TYPE) == 0 || strcmp(declared_type, NUMERIC_KEY_TYPE) == 0) {
        return QUERY_SHAPE_KEY;
    }
    return strcmp(declared_type, declared_types[COLLECTION_TYPE_BOOLEAN]) == 0 ? QUERY_SHAPE_BOOLEAN
                                                                               : QUERY_SHAPE_PLAIN;
}
