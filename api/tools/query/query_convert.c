// SPDX-License-Identifier: Apache-2.0
// The SQL functions that query_rewrite.c inserts. A value that cannot be converted simply equals
// nothing. But any order would be arbitrary for it, so there it fails the query. An empty string,
// which an import makes of an empty cell, is then treated as missing.
#include "api/toolkit/base/text.h"
#include "api/tools/query/query_internal.h"
#include "txn/collection/collection_rejection.h"

#include <ctype.h>

enum { DATE_SIZE = 10 };

static void return_time(sqlite3_context *context, int64_t us, const char *zone) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    query__time_format(&text, us);
    text_add_string(&text, zone);
    query__value_return(context, &(struct query_value){QUERY_TEXT, .bytes = buf_slice(&text)});
    buf_deinit(&text);
}

static void refuse(sqlite3_context *context, sqlite3_value *value, const char *what,
                   const char *hint) {
    const char *text = (const char *)sqlite3_value_text(value);
    (void)query__fail(sqlite3_user_data(context), STATUS_INVALID_ARGUMENT, hint,
                      "cannot compare a field's value '%s' with a %s",
                      collection_show(slice_from_string(text != NULL ? text : "")).text, what);
    sqlite3_result_error(context, "type mismatch", -1);
}

static bool is_missing(const struct query_value *value) {
    return value->kind == QUERY_NULL || (value->kind == QUERY_TEXT && value->bytes.size == 0);
}

static void as_time(sqlite3_context *context, int count, sqlite3_value **arguments) {
    (void)count;
    const struct query_value value = query__value_of_sql(arguments[0]);
    int64_t us = 0;
    if (value.kind == QUERY_TEXT && query__time_parse(value.bytes, &us)) {
        return_time(context, us, "");
    } else {
        sqlite3_result_value(context, arguments[0]);
    }
}

// Other text that begins with a date, such as 2027-01-08/7, still sorts by that.
static void as_ordered_time(sqlite3_context *context, int count, sqlite3_value **arguments) {
    const struct query_value value = query__value_of_sql(arguments[0]);
    if (is_missing(&value)) { return; }
    const size_t size = value.bytes.size < DATE_SIZE ? value.bytes.size : DATE_SIZE;
    if (value.kind == QUERY_TEXT &&
        query__time_parse(slice_make(value.bytes.data, size), &(int64_t){0})) {
        as_time(context, count, arguments);
    } else {
        refuse(context, arguments[0], "time",
               "convert a Unix time with datetime(FIELD, 'unixepoch'), or skip all values that are "
               "not times with datetime(FIELD)");
    }
}

static void as_utc(sqlite3_context *context, int count, sqlite3_value **arguments) {
    (void)count;
    const struct query_value value = query__value_of_sql(arguments[0]);
    int64_t us = 0;
    if (value.kind == QUERY_TEXT &&
        collection_time_parse(value.bytes, &us) != COLLECTION_FIT_NONE) {
        return_time(context, us, "Z");
    } else {
        sqlite3_result_value(context, arguments[0]);
    }
}

static void return_number(sqlite3_context *context, sqlite3_value *argument, bool is_ordered) {
    const struct query_value value = query__value_of_sql(argument);
    if (is_ordered && is_missing(&value)) { return; }
    if (value.kind != QUERY_TEXT) {
        sqlite3_result_value(context, argument);
        return;
    }
    sqlite3_value *copy = sqlite3_value_dup(argument);
    if (copy == NULL) {
        sqlite3_result_error_nomem(context);
    } else if (sqlite3_value_numeric_type(copy) == SQLITE_TEXT && is_ordered) {
        refuse(context, copy, "number",
               "CAST(FIELD AS REAL) takes the leading digits of such text, or 0 if it has none");
    } else {
        sqlite3_result_value(context, copy);
    }
    sqlite3_value_free(copy);
}

static void as_number(sqlite3_context *context, int count, sqlite3_value **arguments) {
    (void)count;
    return_number(context, arguments[0], false);
}

static void as_ordered_number(sqlite3_context *context, int count, sqlite3_value **arguments) {
    (void)count;
    return_number(context, arguments[0], true);
}

// For a comparison with an integer in quotes.
static void as_digits(sqlite3_context *context, int count, sqlite3_value **arguments) {
    (void)count;
    const struct query_value value = query__value_of_sql(arguments[0]);
    const sqlite3_int64 whole = value.kind == QUERY_INTEGER || value.kind == QUERY_REAL
                                    ? sqlite3_value_int64(arguments[0])
                                    : 0;
    if (value.kind != QUERY_INTEGER && (value.kind != QUERY_REAL || value.real != (double)whole)) {
        sqlite3_result_value(context, arguments[0]);
        return;
    }
    char text[TEXT_SIZE];
    (void)snprintf(text, sizeof(text), "%lld", whole);
    query__value_return(context,
                        &(struct query_value){QUERY_TEXT, .bytes = slice_from_string(text)});
}

static void no_number(sqlite3_context *context, int count, sqlite3_value **arguments) {
    (void)count;
    const int type = sqlite3_value_type(arguments[0]);
    if (type == SQLITE_INTEGER || type == SQLITE_FLOAT) {
        refuse(context, arguments[0], "number in quotes",
               "remove the quotes, or compare as text with CAST(FIELD AS TEXT)");
    } else {
        sqlite3_result_value(context, arguments[0]);
    }
}

static void no_digits(sqlite3_context *context, int count, sqlite3_value **arguments) {
    (void)count;
    const struct query_value value = query__value_of_sql(arguments[0]);
    if (value.kind == QUERY_TEXT && query__spells_number(value.bytes)) {
        (void)query__fail(
            sqlite3_user_data(context), STATUS_INVALID_ARGUMENT,
            "write CAST(FIELD AS INTEGER) to match integer keys, "
            "or CAST(FIELD AS TEXT) to keep the text",
            "with UNION, EXCEPT or INTERSECT, the text '%s' would not match an integer key",
            collection_show(value.bytes).text);
        sqlite3_result_error(context, "type mismatch", -1);
    } else {
        sqlite3_result_value(context, arguments[0]);
    }
}

bool query__spells_number(struct slice text) {
    text = text_trim(text);
    size_t digits = 0;
    size_t points = 0;
    for (size_t i = text.size > 0 && (text.data[0] == '-' || text.data[0] == '+'); i < text.size;
         i++) {
        if (text.data[i] == '.') {
            points++;
        } else if (isdigit(text.data[i])) {
            digits++;
        } else {
            return false;
        }
    }
    return digits > 0 && points <= 1;
}

int query__convert_register(struct query *self) {
    static const struct {
        const char *name;
        void (*call)(sqlite3_context *context, int count, sqlite3_value **arguments);
    } functions[] = {{QUERY_AS_TIME, as_time},
                     {QUERY_AS_ORDERED_TIME, as_ordered_time},
                     {QUERY_AS_UTC, as_utc},
                     {QUERY_AS_NUMBER, as_number},
                     {QUERY_AS_ORDERED_NUMBER, as_ordered_number},
                     {QUERY_AS_DIGITS, as_digits},
                     {QUERY_NO_NUMBER, no_number},
                     {QUERY_NO_DIGITS, no_digits}};
    int failed = 0;
    for (size_t i = 0; i < sizeof(functions) / sizeof(functions[0]); i++) {
        failed |= sqlite3_create_function(self->db, functions[i].name, 1,
                                          SQLITE_UTF8 | SQLITE_DETERMINISTIC, self,
                                          functions[i].call, NULL, NULL);
    }
    return failed;
}
