// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/text.h"
#include "api/tools/backup/homes/backup_homes.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "txn/crdt/crdt.h"

#include <inttypes.h>

// Finds the smallest key that is left, which is empty at the end.
static enum status advance(struct backup_home_join *self, struct err *err) {
    self->key = SLICE_EMPTY;
    for (struct backup_home_input *it = self->inputs; it != self->inputs + self->count; it++) {
        const enum status st = it->has_row ? STATUS_OK : it->rows->next(it->rows, &it->row, err);
        if (st != STATUS_OK) { return st; }
        it->has_row = true;
        if (it->row.key.size > 0 &&
            (self->key.size == 0 || slice_compare(it->row.key, self->key) < 0)) {
            self->key = it->row.key;
        }
    }
    return STATUS_OK;
}

static void note_concurrent(void *ctx, const struct crdt_value *other) {
    struct backup_home_join *self = ctx;
    backup_key_list_add(&self->concurrent, self->key, &other->value);
}

// A home without the key takes part too: it has deleted the entries that its vector covers.
static enum status join_key(struct backup_home_join *self, struct store_row *out, struct err *err) {
    struct crdt joined = {0};
    struct crdt_vector seen = {0};
    uint64_t version = 0;
    enum status st = STATUS_OK;
    for (size_t i = 0; i < self->count && st == STATUS_OK; i++) {
        struct backup_home_input *it = &self->inputs[i];
        const struct crdt_vector *vector = crdt_progress_at(&it->progress, self->key);
        struct crdt entries = {0};
        if (slice_equal(it->row.key, self->key)) {
            st = backup_home_entries(&it->row, it->progress.home, &entries);
            version = max_u64(version, it->row.version);
            it->has_row = false;
        }
        if (st == STATUS_OK) { (void)crdt_join_states(&joined, &seen, &entries, vector); }
        crdt_vector_raise(&seen, vector);
        crdt_deinit(&entries);
    }
    const struct command_row row =
        crdt_to_row(&joined, 0, (struct hlc_ts){version}, &self->scratch);
    *out = (struct store_row){self->key,
                              row.value,
                              version,
                              (enum lc_merge_type)row.type,
                              .gone = !row.found,
                              .stock = crdt_is_stock(&row)};
    if (st == STATUS_OK) { st = crdt_each_other(&row, note_concurrent, self); }
    crdt_deinit(&joined);
    return st == STATUS_OK ? st : err_set(err, st, "cannot decode the replication state of a row");
}

static enum status next(struct store_source *source, struct store_row *out, struct err *err) {
    struct backup_home_join *self = (struct backup_home_join *)source;
    struct backup_home_input *first = &self->inputs[0];
    enum status st = STATUS_OK;
    do {
        *out = (struct store_row){0};
        st = first->progress.count > 0 ? advance(self, err)
                                       : first->rows->next(first->rows, out, err);
        if (st == STATUS_OK && self->key.size > 0) { st = join_key(self, out, err); }
    } while (st == STATUS_OK && out->gone);
    return st;
}

static void rewind_join(struct store_source *source) {
    struct backup_home_join *self = (struct backup_home_join *)source;
    for (struct backup_home_input *it = self->inputs; it != self->inputs + self->count; it++) {
        it->rows->rewind(it->rows);
        it->has_row = false;
    }
    backup_key_list_reset(&self->concurrent);
}

static void close_join(struct store_source *source) {
    struct backup_home_join *self = (struct backup_home_join *)source;
    for (size_t i = 0; i < self->count; i++) {
        crdt_progress_deinit(&self->inputs[i].progress);
    }
    backup_key_list_reset(&self->concurrent);
    buf_deinit(&self->scratch);
}

void backup_home_join_init(struct backup_home_join *self, const struct backup_manifest *of,
                           struct store_source *rows) {
    *self = (struct backup_home_join){{next, rewind_join, close_join}, .count = 1};
    self->inputs[0].rows = rows;
    (void)backup_home_progress(of, &self->inputs[0].progress);
    buf_init(&self->scratch, TEXT_BUF_MAX);
}

bool backup_home_join_add(struct backup_home_join *self, const struct backup_manifest *of,
                          struct store_source *rows) {
    ASSERT(self->count < SHARD_HOME_NUMBERS);
    ASSERT(!self->inputs[0].has_row);
    if (self->inputs[0].progress.count == 0 ||
        !backup_home_progress(of, &self->inputs[self->count].progress)) {
        return false;
    }
    self->inputs[self->count++].rows = rows;
    return true;
}

uint64_t backup_home_join_position(const struct backup_home_join *self, uint32_t home) {
    uint64_t position = 0;
    for (size_t i = 0; i < self->count && self->inputs[i].progress.count > 0; i++) {
        const struct crdt_vector reached = crdt_progress_min(&self->inputs[i].progress);
        position = max_u64(position, reached.of[shard_home_number(home)].v);
    }
    return position;
}

// No write can create a concurrent value at will, so a restore cannot keep them.
enum status backup_home_join_check(const struct backup_home_join *self, struct cli *cli, bool lossy,
                                   struct err *err) {
    const struct backup_key_list *values = &self->concurrent;
    if (values->count == 0) { return STATUS_OK; }
    struct buf keys;
    buf_init(&keys, TEXT_BUF_MAX);
    for (size_t i = 0; i < json_array_size(values->items) && i < BACKUP_KEYS_PRINTED; i++) {
        text_addf(&keys, " %.60s", backup_json_text(json_array_get(values->items, i), "key"));
    }
    if (values->count > BACKUP_KEYS_PRINTED) { text_add_string(&keys, " ..."); }
    if (lossy) {
        cli_warn_always(cli,
                        "warning: of concurrent values, only the newest is restored; %" PRIu64
                        " left out:%s; --format json lists up to 100",
                        values->count, text_string(&keys));
    } else {
        (void)err_set(
            err, STATUS_FAILED_PRECONDITION,
            "a restore keeps only the newest of concurrent values, and would lose %" PRIu64
            "; --lossy accepts that; keys:%.100s",
            values->count, text_string(&keys));
    }
    buf_deinit(&keys);
    return lossy ? STATUS_OK : STATUS_FAILED_PRECONDITION;
}
