// SPDX-License-Identifier: Apache-2.0
// Makes a document of the cells of a record. A cell stays a string unless an index or the user
// declares its type. A dotted name nests only beside a declared path, because "Price excl.
// VAT" is one name.
#include "api/toolkit/formats/rows_columns.h"

#include "api/toolkit/base/document.h"
#include "api/toolkit/base/json_text.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/field_value.h"
#include "api/toolkit/formats/rows_internal.h"
#include "dataplane/base/mem.h"

#include <stdlib.h>
#include <string.h>

struct rows_column {
    size_t position;
    struct slice path;
    const struct rows_field *field;  // that it is, or that lies inside it; NULL = none
    bool is_indexed;
    bool nests;
};

static struct slice first_name(struct slice path) {
    const uint8_t *dot = memchr(path.data, '.', path.size);
    return dot != NULL ? slice_make(path.data, (size_t)(dot - path.data)) : path;
}

static struct rows_column column_of(const struct rows_collection *collection, size_t position,
                                    struct slice name) {
    struct rows_column column = {.position = position, .path = name};
    for (size_t i = 0; i < collection->field_count; i++) {
        const struct rows_field *field = &collection->fields[i];
        const struct slice path = slice_from_string(field->path);
        const bool is_inside = name.size <= path.size && document_paths_overlap(name, path);
        if (is_inside && column.field == NULL) { column.field = field; }
        column.is_indexed |= is_inside && !field->is_from_user;
        column.nests |= first_name(name).size < name.size && first_name(path).size < path.size &&
                        slice_equal(first_name(name), first_name(path));
    }
    return column;
}

// Plain columns keep their order, and come first.
static int by_place(const void *left, const void *right) {
    const struct rows_column *a = left;
    const struct rows_column *b = right;
    if (a->nests != b->nests) { return a->nests ? 1 : -1; }
    return a->nests ? slice_compare(a->path, b->path)
                    : (a->position > b->position) - (a->position < b->position);
}

static enum status check_overlaps(const struct rows_columns *self, struct err *err) {
    for (size_t i = 0; i < self->count; i++) {
        const struct rows_column *it = &self->items[i];
        for (size_t k = 0; it->nests && k < i; k++) {
            const struct slice other = self->items[k].path;
            if (!document_paths_overlap(it->path, other)) { continue; }
            return err_set(err, STATUS_INVALID_ARGUMENT,
                           "the column \"%.*s\" lies inside the column \"%.*s\"; remove one",
                           rows__shown(it->path), (const char *)it->path.data, rows__shown(other),
                           (const char *)other.data);
        }
    }
    return STATUS_OK;
}

// Gives an indexed path the column "Email" if there is no "email", as for the key. Otherwise a
// unique index would accept any number of duplicates. Returns false if no column holds the path.
static bool claim_column(struct rows_columns *self, const struct rows_collection *collection,
                         const char *path) {
    for (size_t i = 0; i < self->count; i++) {
        if (document_paths_overlap(self->items[i].path, slice_from_string(path))) { return true; }
    }
    for (struct rows_column *it = self->items; it < self->items + self->count; it++) {
        if (it->field != NULL || !rows__is_similar(it->path, path)) { continue; }
        *it = column_of(collection, it->position, slice_from_string(path));
        return true;
    }
    return false;
}

static enum status declare_key(struct rows *rows, const struct rows_field *field, struct err *err) {
    if (field == NULL || !field->is_from_user) { return STATUS_OK; }
    if (rows->options.key.count > 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "--types: the type of \"%.60s\" comes from the template of --key",
                       field->path);
    }
    if (field->is_array ||
        (field->type != COLLECTION_TYPE_STRING && field->type != COLLECTION_TYPE_INTEGER &&
         field->type != COLLECTION_TYPE_INT64)) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "--types: the key column \"%.60s\" must be string, integer or int64",
                       field->path);
    }
    rows->key_field = field;
    return STATUS_OK;
}

enum status rows__columns_init(struct rows_columns *self, struct rows *rows,
                               const struct csv_record *names, struct err *err) {
    const struct rows_collection *collection = rows->options.collection;
    *self = (struct rows_columns){.items = mem_alloc_array(names->count + 1, sizeof(*self->items))};
    for (size_t i = 0; i < names->count; i++) {
        const struct slice name = csv_trim(csv_field(names, i));
        if (name.size > 0) { self->items[self->count++] = column_of(collection, i, name); }
    }
    for (size_t i = 0; i < collection->field_count; i++) {
        const char *path = collection->fields[i].path;
        if (claim_column(self, collection, path)) { continue; }
        if (collection->fields[i].is_from_user) {
            return err_set(err, STATUS_INVALID_ARGUMENT, "--types: there is no column \"%.60s\"",
                           path);
        }
        if (rows->lacking_field == NULL) { rows->lacking_field = path; }
    }
    size_t kept = 0;
    for (const struct rows_column *it = self->items; it < self->items + self->count; it++) {
        const bool is_key = rows__is_key_column(rows->table, it->position);
        if (is_key && declare_key(rows, it->field, err) != STATUS_OK) {
            return STATUS_INVALID_ARGUMENT;
        }
        if (it->is_indexed || !is_key) { self->items[kept++] = *it; }
    }
    self->count = kept;
    qsort(self->items, self->count, sizeof(*self->items), by_place);
    return check_overlaps(self, err);
}

void rows__columns_deinit(struct rows_columns *self) {
    mem_free(self->items);
}

static enum status write_cell(const struct rows_column *column, const struct csv_record *record,
                              const struct csv_dialect *dialect, struct buf *out, struct err *err) {
    const struct rows_field *field = column->field;
    const struct slice cell = csv_field(record, column->position);
    const bool is_parent = field != NULL && column->path.size < strlen(field->path);
    const bool is_string =
        field == NULL || (field->type == COLLECTION_TYPE_STRING && !field->is_array && !is_parent);
    // As for PostgreSQL, only quotes make an empty string. Otherwise a unique index would take
    // empty cells for duplicates.
    const bool is_empty =
        is_string ? cell.size == 0 && !record->quoted[column->position] && !dialect->copy
                  : csv_trim(cell).size == 0;
    if (record->is_null[column->position] || (field != NULL && is_empty)) {
        text_add_string(out, "null");
    } else if (is_string) {
        json_text_quote(out, cell);
    } else if (!is_parent) {
        return (field->is_array ? field_value_convert_array : field_value_convert)(field->type,
                                                                                   cell, out, err);
    } else if (document_check(cell, err) == STATUS_OK) {
        document_add_compact(out, cell);
    } else {
        return STATUS_INVALID_ARGUMENT;
    }
    return STATUS_OK;
}

enum status rows__columns_write(const struct rows_columns *self, const struct csv_record *record,
                                const struct csv_dialect *dialect, struct buf *out,
                                struct err *err) {
    struct document_builder builder = {.out = out};
    for (const struct rows_column *it = self->items; it < self->items + self->count; it++) {
        document_builder_member(&builder, it->path, it->nests);
        if (write_cell(it, record, dialect, out, err) == STATUS_OK) { continue; }
        err_wrap(err, "column \"%.*s\"%s", rows__shown(it->path), (const char *)it->path.data,
                 it->is_indexed ? ", which is indexed" : "");
        return STATUS_INVALID_ARGUMENT;
    }
    document_builder_finish(&builder);
    return STATUS_OK;
}
