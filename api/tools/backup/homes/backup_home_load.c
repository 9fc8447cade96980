// SPDX-License-Identifier: Apache-2.0
// A home cannot assign a counter, so counters are written as increments, and a stock's deposit is
// shared among the homes. Increments are not idempotent: a resumed load reads the staging keyspace
// beside the source, and writes only the difference.
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/progress.h"
#include "api/toolkit/bulk/bulk.h"
#include "api/toolkit/session/home.h"
#include "api/tools/backup/homes/backup_homes_internal.h"
#include "api/tools/backup/live/backup_live.h"
#include "txn/collection/collection_key.h"
#include "txn/collection/collection_schema.h"
#include "txn/command/command_merge.h"
#include "txn/crdt/crdt.h"

#include <string.h>

enum { OUTSTANDING = 8192, RETRY_MS = 120000 };

struct loading {
    struct backup_home_load *load;
    bool knows_stocks;
    struct pipeline *pipeline;
    struct backup_throttle throttle;
    struct err *err;
};

static bool is_counter(const struct store_row *row) {
    return row->type == LC_COUNTER || row->type == LC_GROW_COUNTER;
}

static bool says_stocks(const struct backup_manifest *backup) {
    return json_is_true(json_object_get(json_object_get(backup->definition, "home"), "stocks"));
}

// A log may continue a backup that was taken before the cluster was upgraded.
static bool knows_stocks(const struct backup_restore *spec) {
    return says_stocks(spec->of) && says_stocks(spec->base != NULL ? spec->base : spec->of);
}

static void decide_stock(struct loading *self, struct store_row *row) {
    const struct args *args = &self->load->cli->args;
    if (self->knows_stocks || row->stock || row->type != LC_COUNTER ||
        slice_has_prefix(row->value, SLICE_LITERAL("-"))) {
        return;
    }
    const char *prefix = NULL;
    for (size_t i = 0; (prefix = args_list(args, "stocks", i)) != NULL; i++) {
        row->stock |= slice_has_prefix(row->key, slice_from_string(prefix));
    }
    self->load->unknown_counters += !row->stock;
}

// A stock is negative if a removed home and its successor have both sold the same share.
static void empty_if_oversold(const struct loading *self, struct store_row *row) {
    ARENA_SCOPE;
    if (!row->stock || !slice_has_prefix(row->value, SLICE_LITERAL("-"))) { return; }
    cli_warn_always(self->load->cli, "warning: stock %s was oversold to %.*s, and is restored as 0",
                    arena_escape(row->key), (int)row->value.size, (const char *)row->value.data);
    row->value = SLICE_LITERAL("0");
}

// --- Rows that are too large for one home

// Commits in the home at *place or, while that is full, in a later one.
static enum status commit_in_any(struct loading *self, const struct lc_mutation *mutation,
                                 size_t *place) {
    const struct backup_homes *homes = self->load->homes;
    for (; *place < homes->count; ++*place) {
        struct session home = *self->load->session;
        struct lc_reply reply;
        enum status st = home_resolve(&home, homes->items[*place].name, self->err);
        if (st != STATUS_OK) { return st; }
        const struct lc_commit commit = {home.keyspace, .mutations = mutation, .mutation_count = 1};
        st = lc_commit_wait(home.client, &commit, RETRY_MS, &reply);
        if (st != STATUS_OK && st != STATUS_FAILED_PRECONDITION) {
            (void)err_set(self->err, st, "%.*s", (int)reply.result.message.size,
                          (const char *)reply.result.message.data);
        }
        lc_reply_free(&reply);
        if (st != STATUS_FAILED_PRECONDITION) { return st; }
    }
    return err_set(self->err, STATUS_FAILED_PRECONDITION,
                   "a set or counter is too large for so few homes: list more with --homes, or "
                   "restore one home into an ordinary keyspace");
}

static enum status spread_counter(struct loading *self, const struct store_row *row,
                                  int64_t amount) {
    enum status st = STATUS_OK;
    for (size_t place = 0; st == STATUS_OK && amount != 0; place++) {
        int64_t part = amount > CRDT_AMOUNT_MAX ? CRDT_AMOUNT_MAX : amount;
        if (part < -CRDT_AMOUNT_MAX) { part = -CRDT_AMOUNT_MAX; }
        const struct lc_mutation add = {
            LC_MERGE, row->key, .merge = {row->type, .has_min = row->stock, .amount = part}};
        st = commit_in_any(self, &add, &place);
        amount -= part;
    }
    return st;
}

// Returns the size of the leading elements that one home can hold.
static size_t fitting_size(struct slice set) {
    struct codec_reader r;
    size_t fitting = 0;
    size_t counted = 0;
    codec_reader_init(&r, set);
    while (r.status == STATUS_OK && fitting < set.size) {
        counted += codec_get_slice(&r, set.size).size + CRDT_ITEM_OVERHEAD;
        if (counted > CRDT_HOME_SIZE_MAX) { break; }
        fitting = set.size - codec_remaining(&r);
    }
    return fitting;
}

static enum status spread_set(struct loading *self, const struct store_row *row, size_t fitting) {
    const struct lc_mutation first =
        lc_mutation_assign_until(row->key, row->type, slice_make(row->value.data, fitting), 0);
    size_t place = 0;
    enum status st = commit_in_any(self, &first, &place);
    struct codec_reader r;
    codec_reader_init(&r, slice_make(row->value.data + fitting, row->value.size - fitting));
    while (st == STATUS_OK && r.status == STATUS_OK && codec_remaining(&r) > 0) {
        const struct lc_mutation add = {LC_MERGE, row->key, codec_get_slice(&r, row->value.size),
                                        .merge.type = row->type};
        st = commit_in_any(self, &add, &place);
    }
    return st;
}

// --- Writing

// A home's own backup passes, or it could never be restored.
static bool brings_indexes(const struct loading *self, const struct store_row *row) {
    if (row->key.size > SHARD_USER_KEY_SIZE_MAX ||
        json_object_get(self->load->spec->of->definition, "home") != NULL) {
        return false;
    }
    uint8_t stored[SHARD_KEY_SIZE_MAX];
    shard_keyspace_prefix(1, stored);
    memcpy(stored + SHARD_KEYSPACE_PREFIX_SIZE, row->key.data, row->key.size);
    const struct collection_key key =
        collection_key_classify(slice_make(stored, SHARD_KEYSPACE_PREFIX_SIZE + row->key.size));
    struct collection_schema *schema = NULL;
    const bool has_indexes = key.kind == COLLECTION_KEY_SCHEMA &&
                             collection_schema_parse(key.root, row->value, &schema) == STATUS_OK &&
                             schema->index_count > 0;
    collection_schema_unref(schema);
    return has_indexes;
}

// `present` is the staging keyspace's row, or empty. A failed pipeline reports its own error.
static enum status write_row(struct loading *self, const struct store_row *row,
                             const struct store_row *present) {
    struct pipeline_row out = {row->key, row->value, .type = row->type, .stock = row->stock};
    if (row->expires_at != 0) {
        return err_set(self->err, STATUS_FAILED_PRECONDITION,
                       "the source has expiring keys, which an active-active keyspace cannot hold");
    }
    if (brings_indexes(self, row)) {
        return err_set(self->err, STATUS_FAILED_PRECONDITION,
                       "the source has a collection with indexes, which an active-active keyspace "
                       "cannot maintain: drop them, and restore a later backup");
    }
    backup_throttle(&self->throttle, row);
    if (is_counter(row)) {
        int64_t wanted = 0;
        int64_t has = 0;
        if (command_merge_number(row->value, true, &wanted) != STATUS_OK ||
            command_merge_number(present->value, is_counter(present), &has) != STATUS_OK ||
            __builtin_sub_overflow(wanted, has, &out.amount)) {
            return err_set(self->err, STATUS_CORRUPT, "a counter's value is not a number");
        }
        out.adds = true;
        if (wanted > CRDT_AMOUNT_MAX || wanted < -CRDT_AMOUNT_MAX) {
            return spread_counter(self, row, out.amount);
        }
    } else if (row->type == LC_SET || row->type == LC_GROW_SET) {
        const size_t fitting = fitting_size(row->value);
        if (fitting < row->value.size) { return spread_set(self, row, fitting); }
    }
    return pipeline_put(self->pipeline, &out) ? STATUS_OK : STATUS_CANCELLED;
}

static enum status write_rows(struct loading *self, struct store_source *staged) {
    struct backup_home_load *load = self->load;
    struct store_source *rows = load->spec->rows;
    const bool compares = load->resumes;
    struct store_row present = {0};
    struct store_row row;
    struct progress progress;
    progress_init(&progress, load->cli, "rows");
    enum status st = compares ? staged->next(staged, &present, self->err) : STATUS_OK;
    while (st == STATUS_OK && (st = rows->next(rows, &row, self->err)) == STATUS_OK &&
           row.key.size > 0) {
        decide_stock(self, &row);
        empty_if_oversold(self, &row);
        backup_row_digest(&load->rows, &row);
        load->stocks += row.stock;
        // Rows that this run has written may show up too.
        while (st == STATUS_OK && present.key.size > 0 && slice_compare(present.key, row.key) < 0) {
            st = staged->next(staged, &present, self->err);
        }
        if (st == STATUS_OK && !store_rows_equal(&present, &row)) {
            st = write_row(self, &row,
                           slice_equal(present.key, row.key) ? &present : &(struct store_row){0});
        }
        progress_show(&progress, load->rows.rows, 0);
    }
    progress_end(&progress);
    return st;
}

static enum status write_all(struct loading *self) {
    const struct backup_home_load *load = self->load;
    const struct pipeline_options options = {
        .outstanding_max = OUTSTANDING, .retry_ms = RETRY_MS, .yields = self->throttle.rate != 0};
    enum status st = bulk_create(load->cli, load->session, options, &self->pipeline, self->err);
    if (st != STATUS_OK) { return st; }
    struct store_source *staged = backup_live_open(load->session, NULL, SLICE_EMPTY);
    st = write_rows(self, staged);
    staged->close(staged);
    struct pipeline_failure failure;
    if (!pipeline_finish(self->pipeline, &failure) && (st == STATUS_OK || st == STATUS_CANCELLED)) {
        *self->err = failure.err;
        st = failure.err.status;
    }
    pipeline_destroy(self->pipeline);
    return st;
}

// --- Checking

static enum status read_back(struct loading *self) {
    const struct backup_home_load *load = self->load;
    struct store_source *staged = backup_live_open(load->session, NULL, SLICE_EMPTY);
    struct digest found = {0};
    struct store_row row;
    uint64_t stocks = 0;
    enum status st = STATUS_OK;
    while ((st = staged->next(staged, &row, self->err)) == STATUS_OK && row.key.size > 0) {
        backup_row_digest(&found, &row);
        stocks += row.stock;
    }
    staged->close(staged);
    if (st != STATUS_OK || (backup_digests_equal(&found, &load->rows) && stocks == load->stocks)) {
        return st;
    }
    return err_set(self->err, STATUS_CORRUPT,
                   "keyspace %s: its rows differ from those that were restored",
                   load->homes->items[0].name);
}

enum status backup_home_load(struct backup_home_load *self, struct err *err) {
    struct loading loading = {self, knows_stocks(self->spec), .throttle.rate = self->spec->rate,
                              .err = err};
    enum status st =
        self->resumes ? backup_home_converge(self->session, self->homes, err) : STATUS_OK;
    if (st == STATUS_OK) { st = write_all(&loading); }
    if (st == STATUS_OK) { st = backup_home_converge(self->session, self->homes, err); }
    return st == STATUS_OK ? read_back(&loading) : st;
}
