// SPDX-License-Identifier: Apache-2.0
// SQLite has no type for times, and their spellings do not sort alike: as text, 2027-01-08T09:00Z
// is later than 2027-01-08 17:00. So a time column has a collation that compares instants. Its text
// is that of datetime(), which also sorts correctly once an expression has dropped the collation.
#include "api/toolkit/base/text.h"
#include "api/tools/query/query_internal.h"
#include "txn/collection/collection_rejection.h"

#include <string.h>
#include <time.h>

enum { SECOND_US = 1000000, TIME_SIZE_MAX = 64, MONTH_SIZE = 7, DATE_SIZE = 10 };
static const int64_t DAY_US = INT64_C(86400) * SECOND_US;

static bool parse_with(struct slice text, const char *suffix, int64_t *out_us) {
    char whole[2 * TIME_SIZE_MAX];
    const int size =
        snprintf(whole, sizeof(whole), "%.*s%s", (int)text.size, (const char *)text.data, suffix);
    return collection_time_parse(slice_make(whole, (size_t)size), out_us) != COLLECTION_FIT_NONE;
}

// A stored time's zone can move it by less than a day out of the years 1 to 9999.
static bool parse_edge(struct slice text, struct slice day, const char *neighbor, int64_t *out_us) {
    char moved[2 * TIME_SIZE_MAX];
    if (!slice_has_prefix(text, day)) { return false; }
    (void)snprintf(moved, sizeof(moved), "%s%.*s", neighbor, (int)(text.size - day.size),
                   (const char *)text.data + day.size);
    if (!parse_with(slice_from_string(moved), "Z", out_us)) { return false; }
    *out_us += *out_us < 0 ? -DAY_US : DAY_US;
    return true;
}

bool query__time_parse(struct slice text, int64_t *out_us) {
    if (collection_time_parse(text, out_us) != COLLECTION_FIT_NONE) { return true; }
    if (text.size < MONTH_SIZE || text.size > TIME_SIZE_MAX ||
        memchr(text.data, '\0', text.size) != NULL) {
        return false;
    }
    if (text.size == MONTH_SIZE) { return parse_with(text, "-01T00:00:00Z", out_us); }
    return parse_with(text, text.size == DATE_SIZE ? "T00:00:00Z" : "Z", out_us) ||
           parse_edge(text, SLICE_LITERAL("0000-12-31"), "0001-01-01", out_us) ||
           parse_edge(text, SLICE_LITERAL("10000-01-01"), "9999-12-31", out_us);
}

void query__time_format(struct buf *out, int64_t us) {
    const int fraction = (int)((us % SECOND_US + SECOND_US) % SECOND_US);
    const time_t seconds = (us - fraction) / SECOND_US;
    struct tm utc = {0};
    (void)gmtime_r(&seconds, &utc);
    text_addf(out, "%04d-%02d-%02d %02d:%02d:%02d", utc.tm_year + 1900, utc.tm_mon + 1, utc.tm_mday,
              utc.tm_hour, utc.tm_min, utc.tm_sec);
    if (fraction % 1000 != 0) {
        text_addf(out, ".%06d", fraction);
    } else if (fraction != 0) {
        text_addf(out, ".%03d", fraction / 1000);
    }
}

enum status query__time_refuse(struct query *self, struct slice text) {
    return query__fail(self, STATUS_INVALID_ARGUMENT,
                       "write a time as '2027-01-08', '2027-01-08 16:30' (UTC), "
                       "'2027-01-08T17:30:00+01:00', datetime('now', '-7 days') or "
                       "datetime(SECONDS, 'unixepoch')",
                       "cannot compare a time with '%s'", collection_show(text).text);
}

int query__time_compare(void *query, int a_size, const void *a, int b_size, const void *b) {
    const struct slice texts[2] = {slice_make(a, (size_t)a_size), slice_make(b, (size_t)b_size)};
    int64_t us[2] = {0};
    for (size_t i = 0; i < 2; i++) {
        // A collation cannot fail, so the query checks for an error before it prints a row.
        if (!query__time_parse(texts[i], &us[i])) { (void)query__time_refuse(query, texts[i]); }
    }
    return (us[0] > us[1]) - (us[0] < us[1]);
}

// --- Literals in calls of date functions

static bool is_null(struct query *self, const char *sql, struct slice literal) {
    sqlite3_stmt *statement = NULL;
    const bool result = sqlite3_prepare_v2(self->db, sql, -1, &statement, NULL) == SQLITE_OK &&
                        sqlite3_bind_text(statement, 1, (const char *)literal.data,
                                          (int)literal.size, SQLITE_STATIC) == SQLITE_OK &&
                        sqlite3_step(statement) == SQLITE_ROW &&
                        sqlite3_column_type(statement, 0) == SQLITE_NULL;
    (void)sqlite3_finalize(statement);
    return result;
}

// `position` is that of the first argument, where the time is at 0 and modifiers follow.
static enum status check_call(struct query *self, const struct query_token *open, int position) {
    for (const struct query_token *it = open + 1;
         it->kind != QUERY_TOKEN_END && it->depth > open->depth; it++) {
        if (it->depth > open->depth + 1) { continue; }
        position += query__token_is(it, ",");
        if (it->kind != QUERY_TOKEN_STRING || (it != open + 1 && !query__token_is(it - 1, ",")) ||
            (!query__token_is(it + 1, ",") && !query__token_is(it + 1, ")"))) {
            continue;
        }
        if (position == 0 &&
            is_null(self, "SELECT coalesce(date(?1), date(?1, 'auto'))", it->text)) {
            return query__fail(self, STATUS_INVALID_ARGUMENT,
                               "write 'now', '2027-01-08' or '2027-01-08 16:30:00+01:00'",
                               "SQLite's date functions do not know the time '%s'",
                               collection_show(it->text).text);
        }
        if (position > 0 && is_null(self, "SELECT date(2451545, ?1)", it->text)) {
            return query__fail(self, STATUS_INVALID_ARGUMENT,
                               "use seconds, minutes, hours, days, months or years, as in "
                               "'-7 days', or 'start of day', 'start of month' or 'weekday 1'",
                               "SQLite's date functions do not know the modifier '%s'",
                               collection_show(it->text).text);
        }
    }
    return STATUS_OK;
}

enum status query__time_check_literals(struct query *self, const struct query_token *tokens) {
    static const char *const functions[] = {"strftime", "date",      "time",
                                            "datetime", "julianday", "unixepoch"};
    enum status st = STATUS_OK;
    for (const struct query_token *it = tokens + 1; it->kind != QUERY_TOKEN_END; it++) {
        for (size_t i = 0; i < sizeof(functions) / sizeof(functions[0]) && st == STATUS_OK; i++) {
            if (query__token_is(it + 1, "(") && query__token_is(it, functions[i])) {
                st = check_call(self, it + 1, i == 0 ? -1 : 0);
            }
        }
    }
    return st;
}
