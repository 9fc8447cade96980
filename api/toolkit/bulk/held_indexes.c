// SPDX-License-Identifier: Apache-2.0
// The file holds each row as its struct, its key and its value.
#include "api/toolkit/bulk/held_indexes.h"

#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/temp_file.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/index_change.h"
#include "api/toolkit/session/range.h"
#include "dataplane/base/assert.h"
#include "txn/collection/collection_key.h"
#include "txn/collection/collection_schema.h"

void held_indexes_init(struct held_indexes *self) {
    *self = (struct held_indexes){0};
    keyset_init(&self->roots);
    buf_init(&self->key, TEXT_BUF_MAX);
    buf_init(&self->row, TEXT_BUF_MAX);
}

void held_indexes_deinit(struct held_indexes *self) {
    if (self->file != NULL) { (void)fclose(self->file); }
    keyset_deinit(&self->roots);
    buf_deinit(&self->key);
    buf_deinit(&self->row);
}

// The result points into self->key.
static struct collection_key classify(struct held_indexes *self, struct slice key) {
    return collection_key_classify(range_full_key(0, key, &self->key));
}

// --- Holding

static enum status write_row(struct held_indexes *self, const struct rows_row *row,
                             struct err *err) {
    const enum status st = self->file == NULL ? temp_file_open(&self->file, err) : STATUS_OK;
    if (st != STATUS_OK) { return st; }
    (void)fwrite(row, sizeof(*row), 1, self->file);
    (void)fwrite(row->key.data, 1, row->key.size, self->file);
    if (row->value.size > 0) { (void)fwrite(row->value.data, 1, row->value.size, self->file); }
    self->held_count++;
    return ferror(self->file) != 0 ? temp_file_rewind(self->file, err) : STATUS_OK;
}

enum status held_indexes_offer(struct held_indexes *self, const struct rows_row *row,
                               bool *out_taken, struct err *err) {
    ASSERT(!self->is_reading);
    *out_taken = false;
    const struct collection_key key = classify(self, row->key);
    if (key.kind == COLLECTION_KEY_OTHER || key.kind == COLLECTION_KEY_DOCUMENT || row->type != 0) {
        return STATUS_OK;
    }
    if (key.kind == COLLECTION_KEY_SCHEMA) {
        struct collection_schema *schema = NULL;
        const enum status st = collection_schema_parse(key.root, row->value, &schema);
        collection_schema_unref(schema);
        if (st == STATUS_NOT_SUPPORTED) {
            return err_set(err, st, "the indexes of collection %s need a later release",
                           collection_show_root(key.root).text);
        }
        if (st != STATUS_OK) { return STATUS_OK; }
        (void)keyset_add(&self->roots, key.root);
    }
    *out_taken = true;
    return write_row(self, row, err);
}

// --- Reading back

static enum status read_row(struct held_indexes *self, struct rows_row *out, bool *out_end,
                            struct err *err) {
    *out_end = self->file == NULL;
    if (*out_end) { return STATUS_OK; }
    const enum status st = self->is_reading ? STATUS_OK : temp_file_rewind(self->file, err);
    self->is_reading = true;
    if (st != STATUS_OK) { return st; }
    *out_end = fread(out, sizeof(*out), 1, self->file) != 1;
    if (*out_end && ferror(self->file) == 0) { return STATUS_OK; }
    const size_t size = *out_end ? 0 : out->key.size + out->value.size;
    buf_reset(&self->row);
    if (*out_end || buf_reserve(&self->row, size) != STATUS_OK ||
        fread(self->row.data, 1, size, self->file) != size) {
        return err_set(err, STATUS_IO, "cannot read a temporary file");
    }
    out->key.data = self->row.data;
    out->value.data = self->row.data + out->key.size;
    return STATUS_OK;
}

enum status held_indexes_next_stray(struct held_indexes *self, struct rows_row *out_row,
                                    bool *out_end, struct err *err) {
    for (;;) {
        const enum status st = read_row(self, out_row, out_end, err);
        if (st != STATUS_OK || *out_end) { return st; }
        if (keyset_has(&self->roots, classify(self, out_row->key).root)) { continue; }
        self->held_count--;
        return STATUS_OK;
    }
}

// --- Creating the indexes

static const char *text_of(struct slice text) {
    return arena_format("%.*s", (int)text.size, text.size > 0 ? (const char *)text.data : "");
}

static const char *name_of(struct slice root) {
    struct lc_element *name = arena_alloc(1, sizeof(*name));
    const struct slice packed =
        slice_make(root.data + SHARD_KEYSPACE_PREFIX_SIZE, root.size - SHARD_KEYSPACE_PREFIX_SIZE);
    return lc_tuple_get(packed, 0, name) == STATUS_OK ? name->data : "";
}

// An outage would cost each further index a timeout.
static bool is_outage(enum status st) {
    return st == STATUS_DEADLINE_EXCEEDED || st == STATUS_UNAVAILABLE;
}

// Keeps the first failure, unless an outage follows it.
static void create_index(struct held_indexes *self, struct cli *cli, struct slice root,
                         const struct collection_index *index, struct err *failure) {
    ARENA_SCOPE;
    struct lc_index_field *fields = arena_alloc(index->field_count + 1, sizeof(*fields));
    for (uint32_t i = 0; i < index->field_count; i++) {
        const struct collection_field *it = &index->fields[i];
        fields[i] = (struct lc_index_field){text_of(it->path),
                                            collection_type_name(it->type, it->is_array)};
    }
    const struct lc_index definition = {text_of(index->name), fields, index->field_count,
                                        .unique = index->is_unique};
    struct index_change change = {name_of(root), .create = &definition};
    struct lc_reply reply;
    const enum status st = index_change_run(cli, &change, &reply);
    self->created_count += st == STATUS_OK && change.progress.changed;
    (void)session_end_reply(&reply, st, "",
                            failure->status == STATUS_OK || is_outage(st) ? failure : NULL);
}

static void create_indexes(struct held_indexes *self, struct cli *cli, const struct rows_row *row,
                           struct err *failure) {
    const struct collection_key key = classify(self, row->key);
    struct collection_schema *schema = NULL;
    if (key.kind != COLLECTION_KEY_SCHEMA ||
        collection_schema_parse(key.root, row->value, &schema) != STATUS_OK) {
        return;
    }
    for (uint32_t i = 0; i < schema->index_count && !is_outage(failure->status); i++) {
        create_index(self, cli, key.root, &schema->indexes[i], failure);
    }
    collection_schema_unref(schema);
}

enum cli_exit held_indexes_create(struct held_indexes *self, struct cli *cli) {
    struct err failure = {0};
    self->is_reading = false;
    for (bool end = self->roots.count == 0; !end && !is_outage(failure.status);) {
        struct rows_row row;
        if (read_row(self, &row, &end, &failure) != STATUS_OK) { break; }
        if (!end) { create_indexes(self, cli, &row, &failure); }
    }
    if (failure.status == STATUS_OK) { return CLI_OK; }
    return cli_fail_err(cli, &failure,
                        "all rows were imported, but not all indexes were created; fix the cause, "
                        "and run the import again");
}
