// SPDX-License-Identifier: Apache-2.0
// Collections have no catalog. So the statement is prepared repeatedly, and each table that SQLite
// reports as missing is looked up as a collection.
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/text.h"
#include "api/tools/query/query_internal.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/tables.h"
#include "dataplane/codec/json_scan.h"
#include "txn/collection/collection_rejection.h"

#include <stdarg.h>
#include <string.h>

enum { FLUSH_NS = 100000000, MS_NS = 1000000, PLAN_DEPTH_MAX = 32 };

static const char NO_TABLE[] = "no such table: ";
static const char NO_COLUMN[] = "no such column: ";

// --- Errors

enum status query__fail(struct query *self, enum status st, const char *hint, const char *format,
                        ...) {
    struct query_report *report = self->report;
    if (report->err.status != STATUS_OK) { return report->err.status; }
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(report->err.message, sizeof(report->err.message), format, arguments);
    va_end(arguments);
    if (hint == NULL && st == STATUS_SNAPSHOT_TOO_OLD) {
        hint = "a query must start and end within the keyspace's retention period";
    }
    (void)snprintf(report->hint, sizeof(report->hint), "%s", hint != NULL ? hint : "");
    report->err.status = st;
    return st;
}

enum status query__fail_memory(struct query *self) {
    char size[TEXT_SIZE];
    return query__fail(self, STATUS_RESOURCE_EXHAUSTED,
                       "select fewer rows or columns, add a LIMIT, create an index in the order of "
                       "the ORDER BY or GROUP BY, or raise --memory",
                       "the query needs more than %s of memory",
                       text_format_size(self->options->memory_max, size));
}

static enum status fail_column(struct query *self, const char *name) {
    struct buf hint;
    buf_init(&hint, TEXT_BUF_MAX);
    const char *dot = strchr(name, '.');
    text_addf(&hint,
              "only indexed fields are columns: read another field as doc->>'%.80s'%s, and put "
              "text in single quotes",
              dot != NULL ? dot + 1 : name, dot != NULL ? ", a nested one as doc->>'$.a.b'" : "");
    for (const struct query_table *table = self->tables; table != NULL; table = table->next) {
        text_addf(&hint, "; %.80s has", table->name);
        for (int i = QUERY_COLUMN_KEY; i < table->column_count; i++) {
            text_add_string(&hint, i > QUERY_COLUMN_KEY ? ", " : " ");
            query__table_add_name(table, i, &hint);
        }
    }
    const enum status st =
        query__fail(self, STATUS_INVALID_ARGUMENT, text_string(&hint), "%s%s", NO_COLUMN, name);
    buf_deinit(&hint);
    return st;
}

static enum status fail_read_only(struct query *self) {
    return query__fail(self, STATUS_INVALID_ARGUMENT,
                       "to change documents, use `lightcone doc` or a client library",
                       "a query is read-only, and must begin with SELECT, WITH, VALUES or EXPLAIN");
}

// Returns what follows the prefix, or NULL.
static const char *after(const char *text, const char *prefix) {
    return strncmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : NULL;
}

static enum status fail_sqlite(struct query *self, int code) {
    const char *message = sqlite3_errmsg(self->db);
    if (code == SQLITE_NOMEM) { return query__fail_memory(self); }
    if (code == SQLITE_TOOBIG) {
        return query__fail(self, STATUS_RESOURCE_EXHAUSTED,
                           "a value or a sorted row may take an eighth of --memory, up to 128 MiB",
                           "%s", message);
    }
    if (after(message, NO_COLUMN) != NULL) { return fail_column(self, after(message, NO_COLUMN)); }
    return query__fail(self, STATUS_INVALID_ARGUMENT, NULL, "%s", message);
}

bool query__continues(void *query) {
    struct query *self = query;
    const struct query_options *options = self->options;
    const uint64_t now_ns = progress_now_ns();
    if (now_ns - self->flushed_ns > FLUSH_NS) {
        self->flushed_ns = now_ns;
        query_output_flush(options->output);
    }
    if (options->is_interrupted != NULL && options->is_interrupted()) {
        (void)query__fail(self, STATUS_CANCELLED, NULL, "the query was interrupted");
    } else if (self->deadline_ns != 0 && now_ns > self->deadline_ns) {
        (void)query__fail(self, STATUS_DEADLINE_EXCEEDED,
                          "raise --timeout, or see with EXPLAIN whether an index would help",
                          "the query timed out");
    } else if (options->output->write_error != 0) {
        (void)query__fail(self, STATUS_IO, NULL, "%s", strerror(options->output->write_error));
    }
    return self->report->err.status == STATUS_OK;
}

// --- Preparing

static enum status add_table(struct query *self, const char *name, uint64_t at) {
    const struct query_source *source = &self->options->source;
    struct query_description found = {0};
    struct err err = {0};
    const enum status st = source->describe(source->ctx, name, at, &found, &err);
    if (st != STATUS_OK) {
        const char *hint = at != 0 ? "check the name, and whether the collection existed at --at"
                                   : "the names of collections are case-sensitive";
        return query__fail(self, st, st == STATUS_NOT_FOUND ? hint : NULL, "%s",
                           err.message[0] != '\0' ? err.message : status_text(st));
    }
    struct query_table *table = query__table_create(self, name, found.indexes);
    // A stored UNION takes the affinity of its first part, which would turn another's '007' into 7.
    table->has_numeric_keys = found.lacks_text_keys && !self->has_nested_compound;
    self->has_integer_table |= found.lacks_text_keys;
    LL_PREPEND(self->tables, table);
    self->report->snapshot = max_u64(self->report->snapshot, found.indexes.snapshot);
    const int code = sqlite3_create_module(self->db, table->name, &query__module, table);
    return code == SQLITE_OK ? STATUS_OK : fail_sqlite(self, code);
}

static bool has_table(const struct query *self, const char *name) {
    for (const struct query_table *table = self->tables; table != NULL; table = table->next) {
        if (sqlite3_stricmp(table->name, name) == 0) { return true; }
    }
    return false;
}

static enum status prepare(struct query *self, const char *sql, sqlite3_stmt **out) {
    enum status st = STATUS_OK;
    while (st == STATUS_OK && query__continues(self)) {
        const int code = sqlite3_prepare_v2(self->db, sql, -1, out, NULL);
        if (code == SQLITE_OK) { return STATUS_OK; }
        const char *missing = after(sqlite3_errmsg(self->db), NO_TABLE);
        if (missing == NULL || has_table(self, missing)) { return fail_sqlite(self, code); }
        char *name = mem_strdup(missing);
        st = add_table(self, name, self->options->at);
        mem_free(name);
    }
    return self->report->err.status;
}

// The query reads at the latest of its collections' snapshots, and needs their indexes as of then.
static enum status align_tables(struct query *self) {
    const uint64_t snapshot = self->report->snapshot;
    enum status st = STATUS_OK;
    for (struct query_table *table = self->tables, *next = NULL; table != NULL; table = next) {
        next = table->next;
        if (st != STATUS_OK || table->definitions.snapshot == snapshot) { continue; }
        (void)sqlite3_create_module(self->db, table->name, NULL, NULL);
        st = add_table(self, table->name, snapshot);
        // SQLite may disconnect the table only later, so it must stay allocated.
        LL_DELETE(self->tables, table);
        LL_PREPEND(self->retired, table);
    }
    return st;
}

// Checks that the text is one query, and returns where it begins, after any EXPLAIN.
static const char *find_query(struct query *self, const struct query_token *tokens,
                              bool *out_explains) {
    const struct query_token *first = tokens + 1;
    *out_explains = query__token_is(first, "EXPLAIN");
    first += *out_explains;
    if (*out_explains && query__token_is(first, "QUERY") && query__token_is(first + 1, "PLAN")) {
        first += 2;
    }
    if (!query__token_is(first, "SELECT") && !query__token_is(first, "WITH") &&
        !query__token_is(first, "VALUES")) {
        (void)fail_read_only(self);
        return NULL;
    }
    for (const struct query_token *it = first + 1; it->kind != QUERY_TOKEN_END; it++) {
        if (query__token_is(it - 1, ";") && !query__token_is(it, ";")) {
            (void)query__fail(self, STATUS_INVALID_ARGUMENT, NULL,
                              "expected one statement, but found several");
            return NULL;
        }
    }
    return (const char *)first->text.data;
}

// --- Parameters

// A value that is JSON has its JSON type, and any other is text.
static int bind(sqlite3_stmt *statement, int position, struct slice text) {
    struct buf scratch;
    buf_init(&scratch, TEXT_BUF_MAX);
    const struct slice json = json_scan_value(text);
    const struct query_value value = json.size == text.size && json.size > 0
                                         ? query__value_of_json(json, &scratch)
                                         : (struct query_value){QUERY_TEXT, .bytes = text};
    int code = SQLITE_OK;
    if (value.kind == QUERY_INTEGER) {
        code = sqlite3_bind_int64(statement, position, value.integer);
    } else if (value.kind == QUERY_REAL) {
        code = sqlite3_bind_double(statement, position, value.real);
    } else if (value.kind == QUERY_TEXT) {
        // NOLINTNEXTLINE(performance-no-int-to-ptr): SQLite's macro
        const sqlite3_destructor_type copies = SQLITE_TRANSIENT;
        code = sqlite3_bind_text(statement, position,
                                 value.bytes.size > 0 ? (const char *)value.bytes.data : "",
                                 (int)value.bytes.size, copies);
    }
    buf_deinit(&scratch);
    return code;
}

// A parameter without a name goes by its position.
static const char *parameter_name(sqlite3_stmt *statement, int position, char out[TEXT_SIZE]) {
    const char *name = sqlite3_bind_parameter_name(statement, position);
    (void)snprintf(out, TEXT_SIZE, "%d", position);
    return name != NULL ? name + 1 : out;
}

// Returns the value, if the "NAME=VALUE" is for this parameter.
static const char *value_for(sqlite3_stmt *statement, int position, const char *parameter) {
    const char *rest = after(parameter, parameter_name(statement, position, (char[TEXT_SIZE]){0}));
    return rest != NULL ? after(rest, "=") : NULL;
}

static enum status bind_all(struct query *self, sqlite3_stmt *statement, bool needs_all) {
    const struct query_options *options = self->options;
    const int count = sqlite3_bind_parameter_count(statement);
    for (size_t i = 0; i < options->parameter_count; i++) {
        int position = 1;
        while (position <= count &&
               value_for(statement, position, options->parameters[i]) == NULL) {
            position++;
        }
        if (position > count) {
            return query__fail(self, STATUS_INVALID_ARGUMENT, "--param city=Oslo sets :city",
                               "the statement has no parameter for --param %s",
                               collection_show(slice_from_string(options->parameters[i])).text);
        }
    }
    for (int position = 1; position <= count; position++) {
        const char *value = NULL;
        for (size_t i = options->parameter_count; i > 0 && value == NULL; i--) {
            value = value_for(statement, position, options->parameters[i - 1]);
        }
        if (value == NULL && needs_all) {
            return query__fail(self, STATUS_INVALID_ARGUMENT, NULL,
                               "a parameter has no value: add --param %.80s=VALUE",
                               parameter_name(statement, position, (char[TEXT_SIZE]){0}));
        }
        const int code = value != NULL ? bind(statement, position, slice_from_string(value)) : 0;
        if (code != SQLITE_OK) { return fail_sqlite(self, code); }
    }
    return STATUS_OK;
}

// --- Running

// Returns false at the end, and after any error.
static bool step(struct query *self, sqlite3_stmt *statement) {
    const int code = sqlite3_step(statement);
    if (code != SQLITE_ROW && code != SQLITE_DONE) { (void)fail_sqlite(self, code); }
    return code == SQLITE_ROW && query__continues(self);
}

// The headings come from the statement as it was written.
static void print_rows(struct query *self, sqlite3_stmt *statement, sqlite3_stmt *written,
                       const struct query_token *tokens) {
    const int count = sqlite3_column_count(statement);
    struct query_heading *headings = mem_alloc_array((size_t)count, sizeof(*headings));
    struct query_value *values = mem_alloc_array((size_t)count, sizeof(*values));
    bool has_row = step(self, statement);
    for (int i = 0; i < count; i++) {
        const char *type = sqlite3_column_decltype(written, i);
        headings[i].name = sqlite3_column_name(written, i);
        if (headings[i].name == NULL) {
            (void)query__fail_memory(self);
        } else {
            headings[i].shape =
                type != NULL ? query__table_shape(type) : query__shape_of(tokens, headings[i].name);
        }
    }
    if (self->report->err.status == STATUS_OK) {
        query_output_begin(self->options->output, headings, (size_t)count);
    }
    for (; has_row && self->report->err.status == STATUS_OK; has_row = step(self, statement)) {
        for (int i = 0; i < count; i++) {
            values[i] = query__value_of_sql(sqlite3_column_value(statement, i));
            // Reading a value can allocate, which must not turn it into an empty one.
            if (values[i].kind >= QUERY_TEXT && values[i].bytes.data == NULL &&
                sqlite3_column_bytes(statement, i) > 0) {
                (void)query__fail_memory(self);
            }
        }
        if (self->report->err.status != STATUS_OK) { break; }
        query_output_row(self->options->output, values);
        self->report->rows++;
    }
    mem_free(values);
    mem_free(headings);
}

// The rows of EXPLAIN QUERY PLAN are an ID, its parent's, and in the fourth column the text.
static void print_plan(struct query *self, sqlite3_stmt *statement) {
    int parents[PLAN_DEPTH_MAX];
    int depth = 0;
    struct buf line;
    buf_init(&line, TEXT_BUF_MAX);
    query_output_begin(self->options->output, &(struct query_heading){.name = "plan"}, 1);
    while (step(self, statement)) {
        while (depth > 0 && parents[depth - 1] != sqlite3_column_int(statement, 1)) {
            depth--;
        }
        const char *detail = (const char *)sqlite3_column_text(statement, 3);
        buf_reset(&line);
        text_addf(&line, "%*s", 2 * depth, "");
        query__plan_explain(&line, detail != NULL ? detail : "");
        query_output_row(self->options->output,
                         &(struct query_value){QUERY_TEXT, .bytes = buf_slice(&line)});
        self->report->rows++;
        if (depth < PLAN_DEPTH_MAX) { parents[depth++] = sqlite3_column_int(statement, 0); }
    }
    buf_deinit(&line);
}

static void run(struct query *self, const struct query_token *tokens) {
    bool explains = false;
    const char *start = find_query(self, tokens, &explains);
    if (start == NULL || query__sandbox_open(self) != STATUS_OK) { return; }
    self->has_collated_in = query__has_collated_in(tokens);
    self->has_nested_compound = query__has_nested_compound(tokens);
    struct buf sql;
    buf_init(&sql, TEXT_BUF_MAX);
    text_add_string(&sql, explains ? "EXPLAIN QUERY PLAN " : "");
    text_add_string(&sql, start);
    sqlite3_stmt *written = NULL;
    enum status st = prepare(self, text_string(&sql), &written);
    if (st == STATUS_OK && self->tables != NULL && self->tables->next != NULL) {
        (void)sqlite3_finalize(written);
        written = NULL;
        st = align_tables(self);
        if (st == STATUS_OK) { st = prepare(self, text_string(&sql), &written); }
    }
    struct buf changed;
    buf_init(&changed, TEXT_BUF_MAX);
    sqlite3_stmt *rewritten = NULL;
    if (st == STATUS_OK && query__rewrite(self, text_string(&sql), &changed)) {
        st = prepare(self, text_string(&changed), &rewritten);
    }
    sqlite3_stmt *statement = rewritten != NULL ? rewritten : written;
    if (st == STATUS_OK && !sqlite3_stmt_readonly(statement)) { st = fail_read_only(self); }
    if (st == STATUS_OK) { st = query__time_check_literals(self, tokens); }
    if (st == STATUS_OK) { st = bind_all(self, statement, !explains); }
    if (st == STATUS_OK && explains) {
        print_plan(self, statement);
    } else if (st == STATUS_OK) {
        print_rows(self, statement, written, tokens);
    }
    (void)sqlite3_finalize(rewritten);
    (void)sqlite3_finalize(written);
    buf_deinit(&changed);
    buf_deinit(&sql);
}

static void destroy_tables(struct query_table *table) {
    while (table != NULL) {
        struct query_table *next = table->next;
        query__table_destroy(table);
        table = next;
    }
}

enum status query_run(const struct query_options *options, struct query_report *report) {
    *report = (struct query_report){0};
    struct query self = {options, report, .flushed_ns = progress_now_ns()};
    if (options->timeout_ms != 0) {
        self.deadline_ns = self.flushed_ns + (uint64_t)options->timeout_ms * MS_NS;
    }
    if (strlen(options->sql) > QUERY_SQL_SIZE_MAX) {
        return query__fail(&self, STATUS_INVALID_ARGUMENT, NULL, "the statement exceeds 1 MiB");
    }
    struct query_token *tokens = query__tokenize(options->sql);
    run(&self, tokens);
    mem_free(tokens);
    query__sandbox_close(&self);
    destroy_tables(self.tables);
    destroy_tables(self.retired);
    query_output_end(options->output, report->err.status == STATUS_OK);
    if (options->output->write_error != 0) { (void)query__continues(&self); }
    return report->err.status;
}
