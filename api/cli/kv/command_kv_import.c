// SPDX-License-Identifier: Apache-2.0
// Writes a file in many commits. Rows that were imported before a failure stay. Running the import
// again is safe: rows that are already there are skipped, or with --replace written again.
#include "api/client/lightcone_collection.h"
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/document.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/bulk/bulk.h"
#include "api/toolkit/bulk/expiry.h"
#include "api/toolkit/bulk/held_indexes.h"
#include "api/toolkit/formats/rows_file.h"
#include "api/toolkit/session/key_types.h"
#include "api/toolkit/session/lifetime.h"
#include "api/toolkit/session/range.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/cluster_version.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/plural.h"
#include "dataplane/shard/shard_keyspace.h"

#include <inttypes.h>
#include <string.h>

enum { SMALL_FILE_SIZE = 1 << 20, TYPES_MAX = 1000 };

#define TYPES "string, integer, int64, number, boolean or time"

struct import {
    struct rows_file file;
    struct pipeline *pipeline;
    struct keyset keys;
    struct keyset contents;  // of keys with their values, unless the last row may win
    uint64_t window;         // the most that either set may hold
    bool has_forgotten;      // they were emptied
    bool last_wins;          // by the option, or because the file is a sequence of puts
    bool is_home;
    struct lifetime ttl;      // of rows that name no end
    uint64_t default_ttl_ms;  // the keyspace's, if those rows get it; 0 = none
    uint64_t ending_count;    // rows that name a time to end at
    uint64_t unnamed_count;   // plain values that name no end
    uint64_t typed_count;
    uint64_t repeated_count;  // rows whose key came before in the file
    struct pipeline_stats stats;
    double seconds;
    struct expiry expiry;
    uint64_t expired_count;  // skipped, because writing them would delete live keys
    struct buf prefix;       // of the documents, with --collection
    struct rows_collection collection;
    struct rows_field *types;  // of --types
    size_t type_count;
    bool may_have_indexes;  // the keyspace, and so the file's entries and schemas are held back
    struct held_indexes held;
};

// Sets whether the key came before. ALREADY_EXISTS if it did with a different row, which would be
// lost.
static enum status note_key(struct import *self, const struct rows_row *row, bool *out_repeats,
                            struct err *err) {
    if (max_u64(self->keys.count, self->contents.count) >= self->window) {
        pipeline_drain(self->pipeline);  // so that the rows of a key stay in order
        keyset_clear(&self->keys);
        keyset_clear(&self->contents);
        self->has_forgotten = true;
    }
    *out_repeats = !keyset_add(&self->keys, row->key);
    const uint64_t traits = row->type ^ row->expires_at ^ self->file.rows.fields_hash;
    const uint64_t content = self->last_wins ? 0 : hash64(row->value, hash64(row->key, traits));
    if (!self->last_wins && keyset_add(&self->contents, slice_make(&content, sizeof(content))) &&
        *out_repeats) {
        ARENA_SCOPE;
        return err_set(err, STATUS_ALREADY_EXISTS,
                       "an earlier, different row has the same key %.80s; choose a unique --key "
                       "or --key-column, or let the last row win with --last-wins",
                       key_quote(row->key));
    }
    self->repeated_count += *out_repeats;
    return STATUS_OK;
}

static struct lifetime note_end(struct import *self, const struct rows_row *row) {
    self->ending_count += row->expires_at != 0;
    self->unnamed_count += row->type == 0 && !row->names_end;
    self->typed_count += row->type != 0 && !row->names_end;
    return row->names_end ? (struct lifetime){LIFETIME_UNTIL, row->expires_at} : self->ttl;
}

static bool has_failed(void *ctx) {
    return pipeline_stats(ctx).failed;
}

#define NO_EXPIRY "keys of an active-active keyspace cannot expire"

static enum status check_for_home(const struct rows_row *row, struct err *err) {
    if (row->expires_at != 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "line %" PRIu64 ": " NO_EXPIRY, row->line);
    }
    if (row->type != LC_COUNTER && row->type != LC_GROW_COUNTER) { return STATUS_OK; }
    return err_set(
        err, STATUS_INVALID_ARGUMENT,
        "line %" PRIu64
        ": a counter cannot be imported into an active-active keyspace, because imports in two "
        "regions would add up; use `kv incr`",
        row->line);
}

// A regular file is checked in a first pass. The import itself reports rows that are malformed.
static enum cli_exit precheck_for_home(struct cli *cli, const struct import *self) {
    static const char hint[] = "nothing was imported";
    if (self->ttl.kind == LIFETIME_FOR) {
        return cli_fail_text(cli, STATUS_INVALID_ARGUMENT, "--ttl: " NO_EXPIRY, hint);
    }
    if (self->file.owned == NULL || self->file.size == 0) { return CLI_OK; }
    struct rows_file file;
    enum cli_exit exit =
        rows_file_open(cli, "", self->file.path, args_text(&cli->args, "format"), &file);
    if (exit != CLI_OK) { return exit; }
    file.rows.options.collection = self->file.rows.options.collection;
    struct rows_row row;
    struct err err = {0};
    bool end = false;
    while (exit == CLI_OK && rows_next(&file.rows, &row, &end, &err) == STATUS_OK && !end) {
        if (check_for_home(&row, &err) != STATUS_OK) {
            exit = rows_file_fail(cli, &file, &err, hint);
        }
    }
    rows_file_close(&file);
    return exit;
}

// An export of a keyspace without a default TTL does not mark its keys as permanent.
static enum status check_permanent(const struct import *self, const struct rows_row *row,
                                   struct err *err) {
    if (self->default_ttl_ms == 0 || row->type != 0 || row->names_end ||
        !rows_may_be_export(&self->file.rows)) {
        return STATUS_OK;
    }
    char text[TEXT_SIZE];
    const char *ttl = lifetime_format_ttl(self->default_ttl_ms, text);
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "line %" PRIu64
                   ": the row has no expiry time, but would get the keyspace's default TTL; keep "
                   "such rows with --ttl never, or let them expire with --ttl %s",
                   row->line, ttl);
}

// Only in an export does that column set the expiry time. Elsewhere, the rows would outlive it.
static enum status check_expiry_column(const struct import *self, struct err *err) {
    if (self->ttl.kind != LIFETIME_DEFAULT ||
        self->file.rows.warnings.entries[WARNINGS_EXPIRY_COLUMN].count == 0) {
        return STATUS_OK;
    }
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "the column \"expires_at\" would set no expiry time; to apply it, use the "
                   "columns that `kv export` writes, and to treat it as data, pass --ttl never or "
                   "--ttl DURATION");
}

// Sets *out_end at the end of the file.
static enum status next_row(struct import *self, struct rows_row *out_row, bool *out_end,
                            struct err *err) {
    const enum status st = rows_next(&self->file.rows, out_row, out_end, err);
    if (st != STATUS_OK || *out_end) { return st; }
    if (check_expiry_column(self, err) != STATUS_OK) { return STATUS_INVALID_ARGUMENT; }
    return self->is_home ? check_for_home(out_row, err) : check_permanent(self, out_row, err);
}

// Clears *out_taken if the pipeline has failed.
static enum status put_row(struct import *self, const struct rows_row *row, bool *out_taken,
                           struct err *err) {
    bool expired = false;
    bool repeats = false;
    enum status st = expiry_check(&self->expiry, row->key, row->expires_at, &expired, err);
    if (st == STATUS_OK && !expired) { st = note_key(self, row, &repeats, err); }
    if (st != STATUS_OK) { return st; }
    self->expired_count += expired;
    if (expired) { return STATUS_OK; }
    const struct pipeline_row put = {row->key,
                                     row->value,
                                     row->line,
                                     (enum lc_merge_type)row->type,
                                     .repeats = repeats,
                                     .lifetime = note_end(self, row),
                                     .deadline = row->expires_at};
    *out_taken = pipeline_put(self->pipeline, &put);
    return STATUS_OK;
}

// Imports the rows that were held back, but belong to no collection after all.
static enum status put_strays(struct import *self, struct err *err) {
    enum status st = STATUS_OK;
    for (bool end = false, taken = true; st == STATUS_OK && !end && taken;) {
        struct rows_row row;
        st = held_indexes_next_stray(&self->held, &row, &end, err);
        if (st == STATUS_OK && !end && (st = put_row(self, &row, &taken, err)) != STATUS_OK) {
            err_wrap(err, "line %" PRIu64, row.line);
        }
    }
    return st;
}

// Starts with a row that has been read. Reads on until the file ends, a row is wrong or the
// pipeline has failed.
static enum status put_rows(struct import *self, struct rows_row row, struct progress *progress,
                            struct err *err) {
    struct rows *rows = &self->file.rows;
    rows->lines.input.gives_up = has_failed;
    rows->lines.input.ctx = self->pipeline;
    enum status st = STATUS_OK;
    for (bool end = false; st == STATUS_OK && !end; st = next_row(self, &row, &end, err)) {
        bool held = false;
        bool taken = true;
        if (self->may_have_indexes && rows_may_be_export(rows)) {
            st = held_indexes_offer(&self->held, &row, &held, err);
        }
        if (st == STATUS_OK && !held) { st = put_row(self, &row, &taken, err); }
        if (st != STATUS_OK) {
            err_wrap(err, "line %" PRIu64, row.line);
            return st;
        }
        if (!taken) { return STATUS_OK; }
        const uint64_t permille =
            self->file.size == 0 ? 0 : rows->lines.input.bytes_read * 1000 / self->file.size;
        progress_show(progress, rows->count, (uint32_t)permille);
    }
    return st == STATUS_OK ? put_strays(self, err) : st;
}

// --- Reports

static void add_warning(struct cli *cli, const char *text, json_t *list) {
    if (list == NULL) {
        cli_warn(cli, "warning: %s", text);
    } else {
        (void)json_array_append_new(list, json_string(text));
    }
}

// Adds the warnings to `list`, or prints them if that is NULL.
static void report_warnings(struct cli *cli, const struct import *self, json_t *list) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    for (enum warnings_kind kind = 0; kind < WARNINGS_COUNT; kind++) {
        buf_reset(&text);
        if (!warnings_describe(&self->file.rows.warnings, kind, &text)) { continue; }
        add_warning(cli, text_string(&text), list);
    }
    if (self->file.rows.lacking_field != NULL) {
        add_warning(cli,
                    arena_format("no column holds the indexed field \"%.100s\", so the documents "
                                 "lack it",
                                 self->file.rows.lacking_field),
                    list);
    }
    if (self->has_forgotten && args_flag(&cli->args, "replace")) {
        add_warning(cli,
                    "the input has more keys than --duplicate-window, so some duplicates may be "
                    "neither counted nor reported; the last row for each key wins",
                    list);
    }
    buf_deinit(&text);
}

// Returns how many rows of the file are now in the keyspace, or were superseded by later ones.
static uint64_t imported_count(const struct import *self) {
    return self->stats.rows + self->stats.existing_rows;
}

static void print_table(struct cli *cli, const struct import *self, const char *read_as) {
    const struct pipeline_stats *stats = &self->stats;
    char rows[TEXT_SIZE];
    char size[TEXT_SIZE];
    char rate[TEXT_SIZE];
    char elapsed[TEXT_SIZE];
    (void)fprintf(
        cli->out, "%s row%s, %s, in %s: %s rows/s\n", text_format_count(imported_count(self), rows),
        plural(imported_count(self)), units_format_size(stats->bytes, size),
        units_format_duration((uint64_t)(self->seconds * 1e9), elapsed),
        text_format_count((uint64_t)((double)imported_count(self) / self->seconds), rate));
    (void)fprintf(cli->out, "read as %s\n", read_as);
    if (stats->existing_rows > 0) {
        (void)fprintf(cli->out, "rows that were already there: %s\n",
                      text_format_count(stats->existing_rows, rows));
    }
    if (self->repeated_count > 0) {
        (void)fprintf(cli->out,
                      "%s distinct keys; duplicate rows: %s (the last row for each key wins)\n",
                      text_format_count(imported_count(self) - self->repeated_count, size),
                      text_format_count(self->repeated_count, rows));
    }
    if (self->ending_count > 0) {
        (void)fprintf(cli->out, "rows with their own expiry time: %s\n",
                      text_format_count(self->ending_count, rows));
    }
    if (self->expired_count > 0) {
        (void)fprintf(cli->out, "rows skipped because they have already expired: %s\n",
                      text_format_count(self->expired_count, rows));
    }
    if (self->held.held_count > 0) {
        (void)fprintf(cli->out, "index entries and schemas skipped: %s; indexes created: %s\n",
                      text_format_count(self->held.held_count, rows),
                      text_format_count(self->held.created_count, size));
    }
    if (stats->retries > 0) {
        (void)fprintf(cli->out, "retries: %s\n", text_format_count(stats->retries, rows));
    }
}

static void print_json(struct cli *cli, const struct import *self, const char *read_as) {
    json_t *object = json_object();
    cli_json_string(object, "keyspace", args_operand(&cli->args, 0));
    cli_json_string(object, "format", rows_format_name(self->file.rows.format));
    cli_json_string(object, "read_as", read_as);
    cli_json_u64(object, "rows", imported_count(self));
    cli_json_u64(object, "keys", imported_count(self) - self->repeated_count);
    cli_json_u64(object, "repeated_keys", self->repeated_count);
    cli_json_u64(object, "rows_with_end", self->ending_count);
    cli_json_u64(object, "rows_ended", self->expired_count);
    cli_json_u64(object, "ends_left_out", self->file.rows.ends_left_out);
    cli_json_u64(object, "bytes", self->stats.bytes);
    cli_json_u64(object, "retries", self->stats.retries);
    (void)json_object_set_new(object, "seconds", json_real(self->seconds));
    (void)json_object_set_new(object, "rows_per_second",
                              json_real((double)imported_count(self) / self->seconds));
    report_warnings(cli, self, cli_json_array(object, "warnings"));
    cli_json_u64(object, "rows_existing", self->stats.existing_rows);
    cli_json_u64(object, "index_rows_skipped", self->held.held_count);
    cli_json_u64(object, "indexes_created", self->held.created_count);
    cli_print_json(cli, object);
}

// Names the rows that live longer or shorter than the file or the line suggests.
static void warn_of_ends(struct cli *cli, const struct import *self) {
    char text[TEXT_SIZE];
    if (self->file.rows.ends_left_out > 0) {
        cli_warn(cli, "rows whose \"expires_at\" was ignored because of --value-column: %" PRIu64,
                 self->file.rows.ends_left_out);
    }
    if (self->ttl.kind == LIFETIME_FOR && self->typed_count > 0) {
        cli_warn(cli,
                 "counters without \"expires_at\", sets and registers cannot have a TTL; rows "
                 "affected: %" PRIu64,
                 self->typed_count);
    }
    if (self->default_ttl_ms != 0 && self->unnamed_count > 0) {
        cli_warn(cli,
                 "rows that will expire after the keyspace's TTL of %s: %" PRIu64
                 "; use --ttl never to keep them",
                 lifetime_format_ttl(self->default_ttl_ms, text), self->unnamed_count);
    }
}

static void report(struct cli *cli, const struct import *self) {
    struct buf read_as;
    buf_init(&read_as, TEXT_BUF_MAX);
    rows_describe(&self->file.rows, &read_as);
    (cli->format == CLI_JSON ? print_json : print_table)(cli, self, text_string(&read_as));
    buf_deinit(&read_as);
}

// --- Running

// Looks at the keys from the first row's on, up to the end of the template's prefix. A small file
// would not repay that.
static uint64_t find_vacancy(const struct cli *cli, const struct import *self, struct slice first) {
    if (self->is_home || (self->file.size > 0 && self->file.size < SMALL_FILE_SIZE)) { return 0; }
    struct range prefix;
    buf_init(&prefix.start, TEXT_BUF_MAX);
    buf_init(&prefix.end, TEXT_BUF_MAX);
    text_add(&prefix.start, buf_slice(&self->prefix));
    if (self->prefix.size == 0) {
        key_template_prefix(&self->file.rows.options.key, &prefix.start);
    }
    range_prefix_end(buf_slice(&prefix.start), &prefix.end);
    const uint64_t snapshot = bulk_find_vacancy(cli->session, first, buf_slice(&prefix.end));
    range_deinit(&prefix);
    return snapshot;
}

// Takes the first row, which shows what kind of file this is, or NULL if there is none.
static enum cli_exit open_pipeline(struct cli *cli, struct import *self,
                                   const struct rows_row *first) {
    const bool guards = !args_flag(&cli->args, "replace");
    const struct args *args = &cli->args;
    self->last_wins = args_flag(args, "last-wins") || rows_are_puts(&self->file.rows);
    const struct pipeline_options options = {
        .outstanding_max = (uint32_t)args_number(args, "outstanding"),
        .retry_ms = (uint32_t)args_number(args, "retry"),
        .yields = !args_has(args, "outstanding"),
        .guards = guards,
        .has_default_ttl = self->default_ttl_ms != 0,
        .vacant_at = guards && first != NULL ? find_vacancy(cli, self, first->key) : 0,
        .last_wins = self->last_wins,
        .defers_conflicts = self->last_wins && self->file.size > 0};  // a pipe may never end
    self->expiry = (struct expiry){cli->session, .timeout_ms = options.retry_ms + cli->timeout_ms};
    return bulk_open(cli, cli->session, options, &self->pipeline);
}

static void free_indexes(void *indexes) {
    lc_indexes_free(indexes);
}

static enum cli_exit add_type(struct cli *cli, struct import *self, const char *text) {
    struct rows_field field = {.is_from_user = true};
    const char *colon = strrchr(text, ':');
    if (colon == NULL || colon == text ||
        !collection_type_parse(slice_from_string(colon + 1), &field.type, &field.is_array)) {
        return cli_usage(cli, "--types: \"%.60s\": expected COLUMN:TYPE, where TYPE is " TYPES,
                         text);
    }
    field.path = arena_format("%.*s", (int)(colon - text), text);
    for (size_t i = 0; i < self->type_count; i++) {
        if (strcmp(self->types[i].path, field.path) == 0) {
            return cli_usage(cli, "--types: \"%.60s\" is given twice", field.path);
        }
    }
    if (self->type_count == TYPES_MAX) {
        return cli_usage(cli, "--types: at most %d columns", TYPES_MAX);
    }
    self->types[self->type_count++] = field;
    return CLI_OK;
}

// Only a comma after a colon ends an item, so that the name of a column may have one.
static enum cli_exit read_types(struct cli *cli, struct import *self) {
    if (args_has(&cli->args, "types") && !args_has(&cli->args, "collection")) {
        return cli_usage(cli, "--types requires --collection");
    }
    self->types = arena_alloc(TYPES_MAX, sizeof(*self->types));
    enum cli_exit exit = CLI_OK;
    const char *list = NULL;
    for (size_t i = 0; exit == CLI_OK && (list = args_list(&cli->args, "types", i)) != NULL; i++) {
        do {
            list += strspn(list, " ");
            size_t size = strcspn(list, ":");
            size += strcspn(list + size, ",");
            exit = add_type(cli, self, arena_format("%.*s", (int)size, list));
            list += size;
        } while (exit == CLI_OK && *list++ != '\0');
    }
    return exit;
}

// Finds the fields that CSV must convert. The arena owns them.
static enum cli_exit open_collection(struct cli *cli, struct import *self) {
    const struct lc_collection collection = {cli->session->keyspace,
                                             args_text(&cli->args, "collection"), cli->timeout_ms};
    if (collection.name == NULL) { return CLI_OK; }
    struct err err = {0};
    if (document_prefix(collection.name, &self->prefix, &err) != STATUS_OK) {
        return cli_usage(cli, "--collection: %s", err.message);
    }
    struct lc_indexes *indexes = arena_own(arena_alloc(1, sizeof(*indexes)), free_indexes);
    if (lc_index_list(cli->session->client, &collection, NULL, indexes, &err) != STATUS_OK) {
        return cli_fail_err(cli, &err, "nothing was imported");
    }
    size_t count = self->type_count;
    for (uint32_t i = 0; i < indexes->count; i++) {
        count += indexes->items[i].field_count;
    }
    struct rows_field *fields = arena_alloc(count + 1, sizeof(*fields));
    memcpy(fields, self->types, self->type_count * sizeof(*fields));
    self->collection = (struct rows_collection){buf_slice(&self->prefix), .fields = fields,
                                                .field_count = self->type_count};
    for (const struct lc_index *it = indexes->items; it < indexes->items + indexes->count; it++) {
        for (uint32_t i = 0; i < it->field_count; i++) {
            struct rows_field *field = &fields[self->collection.field_count];
            field->path = it->fields[i].path;
            self->collection.field_count += collection_type_parse(
                slice_from_string(it->fields[i].type), &field->type, &field->is_array);
        }
    }
    self->file.rows.options.collection = &self->collection;
    const struct key_types types = {cli->session->client, .collection = &collection};
    if (key_types_has(&types, LC_DOC_KEY_TEXT, &self->collection.has_text_keys, &err) !=
            STATUS_OK ||
        key_types_has(&types, LC_DOC_KEY_INTEGER, &self->collection.has_integer_keys, &err) !=
            STATUS_OK ||
        key_types_has_uuid(&types, &self->collection.has_uuid_keys, &err) != STATUS_OK) {
        return cli_fail_err(cli, &err, "nothing was imported");
    }
    return CLI_OK;
}

static const char *hint_after(const struct import *self) {
    if (self->held.held_count > 0) {
        return "the rows before that line were imported, but no indexes; fix it, and run the "
               "import again";
    }
    return imported_count(self) > 0 ? "the rows before that line were imported"
                                    : "nothing was imported; lightcone help kv import";
}

static enum cli_exit import_rows(struct cli *cli, const struct session *session,
                                 struct import *self) {
    struct input *input = &self->file.rows.lines.input;
    struct err err = {0};
    input_verify_gzip(input, cli);
    if (input_status(input, &err) != STATUS_OK) {
        return rows_file_fail(cli, &self->file, &err, "nothing was imported");
    }
    self->file.rows.options.records = shard_has_records(session->keyspace);
    self->is_home = session->home != NULL;
    self->may_have_indexes = !self->is_home && !self->file.rows.options.records &&
                             session->cluster_version >= CLUSTER_VERSION_COLLECTIONS;
    enum cli_exit exit = open_collection(cli, self);
    if (exit == CLI_OK && self->is_home) { exit = precheck_for_home(cli, self); }
    if (exit != CLI_OK) { return exit; }
    if (self->ttl.kind == LIFETIME_DEFAULT &&
        lifetime_default_ms(session, &self->default_ttl_ms, &err) != STATUS_OK) {
        return cli_fail_err(cli, &err, NULL);
    }
    const uint64_t begin_ns = progress_now_ns();
    struct rows_row first;
    bool is_empty = false;
    enum status st = next_row(self, &first, &is_empty, &err);
    const bool has_rows = st == STATUS_OK && !is_empty;
    exit = open_pipeline(cli, self, has_rows ? &first : NULL);
    if (exit != CLI_OK) { return exit; }
    struct progress progress;
    progress_init(&progress, cli, "rows");
    if (has_rows) { st = put_rows(self, first, &progress, &err); }
    progress_end(&progress);
    exit = bulk_close(cli, self->pipeline, &self->stats);
    self->seconds = (double)(progress_now_ns() - begin_ns) / 1e9;
    if (exit != CLI_OK) { return exit; }
    self->expired_count += self->stats.skipped_rows;
    self->ending_count -= self->stats.skipped_rows;
    self->repeated_count -= self->stats.skipped_rows - self->stats.skipped_keys;
    report_warnings(cli, self, NULL);
    warn_of_ends(cli, self);
    if (st != STATUS_OK) { return rows_file_fail(cli, &self->file, &err, hint_after(self)); }
    exit = held_indexes_create(&self->held, cli);
    if (exit == CLI_OK) { report(cli, self); }
    return exit;
}

static enum cli_exit run(struct cli *cli) {
    struct import self = {.window = args_number(&cli->args, "duplicate-window"),
                          .ttl = lifetime_ttl(cli)};
    enum cli_exit exit = read_types(cli, &self);
    if (exit != CLI_OK) { return exit; }
    exit = rows_file_open(cli, "", args_operand(&cli->args, 1), args_text(&cli->args, "format"),
                          &self.file);
    if (exit != CLI_OK) { return exit; }
    const struct session_options options = {.route = SESSION_LEADERS,
                                            .keyspace = args_operand(&cli->args, 0),
                                            .background = !args_has(&cli->args, "outstanding")};
    exit = session_connect(cli, &options);
    if (exit == CLI_OK) {
        lifetime_accept_no_ttl(self.ttl);
        keyset_init(&self.keys);
        keyset_init(&self.contents);
        buf_init(&self.prefix, TEXT_BUF_MAX);
        held_indexes_init(&self.held);
        exit = import_rows(cli, cli->session, &self);
        held_indexes_deinit(&self.held);
        buf_deinit(&self.prefix);
        keyset_deinit(&self.keys);
        keyset_deinit(&self.contents);
    }
    rows_file_close(&self.file);
    return exit;
}

static const struct args_option options[] = {
    {.name = "format",
     .kind = ARGS_CHOICE,
     .placeholder = "FORMAT",
     .help = "format of the input file: " ROWS_FORMATS,
     .fallback = "auto",
     .choices = ROWS_FORMATS},
    DOCUMENT_OPTION_COLLECTION("import each row as a document of this collection; in CSV and TSV, "
                               "indexed fields get their declared types"),
    {.name = "types",
     .kind = ARGS_LIST,
     .placeholder = "COLUMN:TYPE[,...]",
     .help = "with --collection, the types of CSV or TSV columns, which are otherwise "
             "strings unless they are indexed: " TYPES ", or an array such as string[]"},
    ROWS_FILE_OPTIONS,
    {.name = "replace",
     .kind = ARGS_FLAG,
     .help = "overwrite existing rows that differ from those of the file"},
    {.name = "last-wins",
     .kind = ARGS_FLAG,
     .help = "allow duplicate keys in the file; the last row wins"},
    LIFETIME_TTL_OPTION(
        "TTL for rows without an \"expires_at\" field (default: the keyspace's TTL; if it has "
        "one, key/value rows require this option)"),
    {.name = "duplicate-window",
     .kind = ARGS_NUMBER,
     .placeholder = "N",
     .help =
         "number of keys to remember for finding duplicates; each takes up to 64 bytes of memory",
     .fallback = "16000000",
     .number_min = 1,
     .number_max = 1000000000000},
    {.name = "outstanding",
     .kind = ARGS_NUMBER,
     .placeholder = "N",
     .help = "maximum number of rows in flight; unless you set it, commits are also small, which "
             "keeps latency low for other clients",
     .fallback = "4096",
     .number_min = 1,
     .number_max = PIPELINE_OUTSTANDING_MAX},
    {.name = "retry",
     .kind = ARGS_NUMBER,
     .placeholder = "DURATION",
     .unit = UNITS_MS,
     .bare_unit = UNITS_MS,
     .help =
         "how long to retry a row, with the same transaction id, before the import fails; a bare "
         "number means milliseconds",
     .fallback = "1m",
     .number_min = 0,
     .number_max = 86400000},
};

const struct cli_command commands_kv_import = {
    .noun = "kv",
    .verb = "import",
    .operands = "KEYSPACE FILE|-",
    .summary = "import rows from a file",
    .details =
        "Detects and reports the file format, including gzip compression. CSV and TSV "
        "files need a key column. A single remaining column becomes the value, and several become "
        "a JSON object. JSON lines and JSON arrays contain either {\"key\": ..., \"value\": ...} "
        "rows, as written by `kv export`, or arbitrary objects with a key field. The debian format "
        "reads the paragraphs of a Packages file. Without --replace, no existing row is changed: "
        "equal rows are skipped, so a rerun is safe, and a different one fails the import. So do "
        "two different rows for one key, except with --last-wins or key/value lines. For this "
        "command, --format sets the input format. For a JSON summary, put --format json before "
        "the command: lightcone --format json kv import ...",
    .examples = "  lightcone kv import users users.jsonl\n"
                "  lightcone kv import users users.csv --key-column email\n"
                "  lightcone kv import shop orders.csv --key '[\"order\", {id}]'\n"
                "  lightcone kv import shop orders.csv --collection orders --types cents:integer\n"
                "  lightcone kv import shop orders.txt --backslashes copy --no-header\n"
                "  apt-cache dumpavail | lightcone kv import packages - --format debian\n"
                "  lightcone kv export a - | lightcone kv import b -\n",
    .operand_min = 2,
    .operand_max = 2,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .uses_data = true,
    .run = run,
};
