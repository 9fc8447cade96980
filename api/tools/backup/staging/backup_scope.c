// SPDX-License-Identifier: Apache-2.0
#include "api/tools/backup/staging/backup_scope.h"

#include "api/client/admin.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/range.h"
#include "api/tools/backup/live/backup_live.h"
#include "dataplane/base/mem.h"
#include "txn/command/command_records.h"

#include <string.h>

#define PROGRESS_KEY SLICE_LITERAL("\0lightcone-restore-progress")

static void set_bounds(struct backup_scope *self, struct slice start, struct slice end) {
    self->start_size = start.size;
    self->end_size = end.size;
    if (start.size > 0) { memcpy(self->start, start.data, start.size); }
    if (end.size > 0) { memcpy(self->end, end.data, end.size); }
}

enum cli_exit backup_scope_parse(struct cli *cli, struct backup_scope *out) {
    *out = (struct backup_scope){0};
    if (!args_has(&cli->args, "prefix")) { return CLI_OK; }
    struct range range;
    enum cli_exit exit = range_init_prefix(cli, &range);
    if (exit != CLI_OK) { return exit; }
    if (range.start.size == 0 || range.start.size > sizeof(out->start)) {
        exit = cli_usage(cli, "--prefix must have 1 to %zu bytes; omit it to restore all keys",
                         sizeof(out->start));
    } else {
        set_bounds(out, buf_slice(&range.start), buf_slice(&range.end));
    }
    range_deinit(&range);
    return exit;
}

bool backup_scope_contains(const struct backup_scope *self, struct slice key) {
    return slice_compare(key, backup_scope_start(self)) >= 0 &&
           (self->end_size == 0 || slice_compare(key, backup_scope_end(self)) < 0);
}

bool backup_scopes_equal(const struct backup_scope *a, const struct backup_scope *b) {
    return slice_equal(backup_scope_start(a), backup_scope_start(b)) &&
           slice_equal(backup_scope_end(a), backup_scope_end(b));
}

struct backup_manifest backup_scope_cuts(const struct backup_scope *self,
                                         const struct backup_manifest *of) {
    struct backup_manifest view = *of;
    while (view.cut_count > 0 &&
           slice_compare(bytes_slice(view.cuts[0]), backup_scope_start(self)) <= 0) {
        view.cuts++;
        view.cut_count--;
    }
    while (view.cut_count > 0 &&
           !backup_scope_contains(self, bytes_slice(view.cuts[view.cut_count - 1]))) {
        view.cut_count--;
    }
    return view;
}

// --- Sources

struct filter {
    struct store_source source;  // first
    struct store_source *input;
    bool owns_input;
    const struct backup_scope *range;
    // Returns whether to show the row, which it may change.
    bool (*admit)(struct filter *self, struct store_row *row);
    bool has_peeked;
    struct store_row peeked;
    bool doubts;
    uint8_t outcome[COMMAND_FACT_VALUE_SIZE_MAX];
};

static enum status next(struct store_source *source, struct store_row *out, struct err *err) {
    struct filter *self = (struct filter *)source;
    enum status st = STATUS_OK;
    if (self->has_peeked) {
        self->has_peeked = false;
        *out = self->peeked;
        return st;
    }
    do {
        st = self->input->next(self->input, out, err);
    } while (st == STATUS_OK && out->key.size > 0 && !self->admit(self, out));
    return st;
}

enum status backup_scope_peek(struct store_source *rows, struct store_row *out, struct err *err) {
    struct filter *self = (struct filter *)rows;
    const enum status st = next(rows, out, err);
    self->has_peeked = st == STATUS_OK;
    self->peeked = *out;
    return st;
}

static void rewind_filter(struct store_source *source) {
    struct filter *self = (struct filter *)source;
    self->has_peeked = false;
    self->input->rewind(self->input);
}

static void close_filter(struct store_source *source) {
    struct filter *self = (struct filter *)source;
    if (self->owns_input) { self->input->close(self->input); }
    mem_free(self);
}

static struct store_source *open_filter(struct filter filter) {
    struct filter *self = mem_alloc(sizeof(*self));
    *self = filter;
    self->source = (struct store_source){next, rewind_filter, close_filter};
    return &self->source;
}

static bool admit_staged(struct filter *self, struct store_row *row) {
    return backup_scope_is_all(self->range) || !slice_equal(row->key, PROGRESS_KEY);
}

static bool admit_row(struct filter *self, struct store_row *row) {
    return backup_scope_contains(self->range, row->key) && admit_staged(self, row);
}

static bool admit_record(struct filter *self, struct store_row *row) {
    const struct backup_scope *range = self->range;
    const struct command_record record = {.key = row->key, .value = row->value};
    struct command_fact fact;
    // The import skips removed records, and reports damaged ones.
    if (command_fact_decode(&record, &fact) != STATUS_OK) { return true; }
    if (fact.topic != 0) { return backup_scope_contains(range, fact.start); }
    const bool is_inside =
        backup_scope_contains(range, fact.start) &&
        (range->end_size == 0 ||
         (fact.end.size > 0 && slice_compare(fact.end, backup_scope_end(range)) <= 0));
    if (self->doubts && !is_inside) {
        fact.request_hash = COMMAND_HASH_DOUBTFUL;
        row->value = command_fact_value(&fact, self->outcome);
    }
    return command_fact_overlaps(&fact, backup_scope_start(range), backup_scope_end(range));
}

struct store_source *backup_scope_open(const struct backup_scope *self,
                                       const struct session *session,
                                       struct backup_manifest *snapshot) {
    struct store_source *rows = backup_live_open(session, snapshot, SLICE_EMPTY);
    if (backup_scope_is_all(self)) { return rows; }
    backup_live_limit(rows, backup_scope_start(self), backup_scope_end(self));
    return open_filter(
        (struct filter){.input = rows, .owns_input = true, .range = self, .admit = admit_row});
}

struct store_source *backup_scope_open_staged(const struct backup_scope *self,
                                              const struct session *staging) {
    return open_filter((struct filter){.input = backup_live_open(staging, NULL, SLICE_EMPTY),
                                       .owns_input = true,
                                       .range = self,
                                       .admit = admit_staged});
}

struct store_source *backup_scope_rows(const struct backup_scope *self, struct store_source *rows) {
    return open_filter((struct filter){.input = rows, .range = self, .admit = admit_row});
}

struct store_source *backup_scope_records(const struct backup_scope *self,
                                          struct store_source *records, bool doubts) {
    return open_filter(
        (struct filter){.input = records, .range = self, .admit = admit_record, .doubts = doubts});
}

// --- The progress row

enum status backup_scope_get(const struct session *session, struct slice key, struct buf *out,
                             struct err *err) {
    const struct lc_read read = {session->keyspace, &key, .key_count = 1};
    struct lc_reply reply;
    lc_set_typed_reads(session->client);
    enum status st = lc_read_wait(session->client, &read, CALL_RETRY_MS, &reply);
    const bool found = st == STATUS_OK && reply.result.row_count == 1 && reply.result.rows[0].found;
    if (found && out != NULL) { text_add(out, reply.result.rows[0].value); }
    st = session_end_reply(&reply, st, "", err);
    return st == STATUS_OK && !found ? STATUS_NOT_FOUND : st;
}

static enum status decode(struct slice value, struct backup_progress *out, struct err *err) {
    struct codec_reader r;
    codec_reader_init(&r, value);
    const struct slice start = codec_get_slice(&r, sizeof(out->range.start));
    const struct slice end = codec_get_slice(&r, sizeof(out->range.end));
    set_bounds(&out->range, start, end);
    out->filled = codec_get_u8(&r) != 0;
    out->rows = codec_get_varint(&r);
    out->rows_expired = codec_get_varint(&r);
    out->bytes = codec_get_varint(&r);
    if (codec_finish(&r) == STATUS_OK) { return STATUS_OK; }
    return err_set(err, STATUS_NOT_SUPPORTED,
                   "the restore was started by another program, or by a newer release");
}

enum status backup_progress_read(const struct session *session, uint32_t keyspace,
                                 struct backup_progress *out, struct err *err) {
    *out = (struct backup_progress){0};
    if (shard_is_home(keyspace) || shard_has_records(keyspace)) { return STATUS_OK; }
    struct session staging = *session;
    struct buf value;
    staging.keyspace = keyspace;
    buf_init(&value, TEXT_BUF_MAX);
    enum status st = backup_scope_get(&staging, PROGRESS_KEY, &value, err);
    if (st == STATUS_OK) { st = decode(buf_slice(&value), out, err); }
    buf_deinit(&value);
    return st == STATUS_NOT_FOUND ? STATUS_OK : st;
}

static enum status commit(const struct session *staging, struct lc_mutation mutation,
                          struct err *err) {
    const struct lc_commit request = {staging->keyspace, .mutations = &mutation,
                                      .mutation_count = 1};
    struct lc_reply reply;
    const enum status st = lc_commit_wait(staging->client, &request, CALL_RETRY_MS, &reply);
    return session_end_reply(&reply, st, "", err);
}

enum status backup_progress_write(const struct session *staging,
                                  const struct backup_progress *progress, struct err *err) {
    struct codec_writer w;
    struct buf value;
    buf_init(&value, TEXT_BUF_MAX);
    codec_writer_init(&w, &value);
    codec_put_slice(&w, backup_scope_start(&progress->range));
    codec_put_slice(&w, backup_scope_end(&progress->range));
    codec_put_u8(&w, progress->filled);
    codec_put_varint(&w, progress->rows);
    codec_put_varint(&w, progress->rows_expired);
    codec_put_varint(&w, progress->bytes);
    const enum status st =
        commit(staging, lc_mutation_put_until(PROGRESS_KEY, buf_slice(&value), 0), err);
    buf_deinit(&value);
    return st;
}

enum status backup_progress_delete(const struct session *staging, struct err *err) {
    return commit(staging, (struct lc_mutation){LC_DELETE, .key = PROGRESS_KEY}, err);
}
