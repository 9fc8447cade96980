// SPDX-License-Identifier: Apache-2.0
// The source here ignores a find's index and returns all documents, which is a valid superset. So
// these tests see each request, and that SQLite rechecks each constraint.
#include "api/toolkit/base/text.h"
#include "api/tools/query/query_internal.h"
#include "dataplane/base/mem.h"
#include "tests/lib/test.h"

#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#define INDEX(name, is_unique, ...)                                                         \
    {                                                                                       \
        name, (const struct lc_index_field[]){__VA_ARGS__},                                 \
            sizeof((struct lc_index_field[]){__VA_ARGS__}) / sizeof(struct lc_index_field), \
            is_unique, true                                                                 \
    }

static const struct lc_index indexes[] = {
    INDEX("email", true, {"email", "string"}),
    INDEX("history", false, {"customer", "integer"}, {"placed", "time"}),
    INDEX("city", false, {"address.city", "string"}, {"amount", "number"}),
    INDEX("tags", false, {"tags", "string[]"}),
    INDEX("big", false, {"big", "int64"}),
    INDEX("paid", false, {"paid", "boolean"}, {"key", "string"}),
    {"building", &(const struct lc_index_field){"note", "string"}, 1, false, false},
};

static const char *const documents[] = {
    ("{\"email\":\"ann@x\",\"customer\":7,\"placed\":\"2027-01-08T09:00:00Z\",\"amount\":5,"
     "\"tags\":[\"a\",\"b\"],\"big\":9007199254740993,\"paid\":true,\"note\":\"[]\"}"),
    "{\"customer\":7,\"placed\":\"2027-01-07T23:30:00.25-01:00\",\"tags\":\"b\",\"key\":\"k\"}",
    "{\n\"customer\":8.0,\"address\":{\"city\":\"=Oslo, \\\"N\\\"\"},\"amount\":0.1}",
};

// Collection "t" has the documents above. Collection "n" has `numbers` documents {"next": KEY + 1}.
static struct {
    uint64_t numbers;
    uint32_t keys_max;  // a larger get fails
    uint64_t clock;
    uint64_t pairs;  // calls of pair()
    struct buf log;
    char *printed;
    struct query_report report;
    struct query_options options;
    enum query_format format;
} fixture;

static enum status describe(void *ctx, const char *collection, uint64_t at,
                            struct query_description *out, struct err *err) {
    (void)ctx;
    const bool is_t = strcmp(collection, "t") == 0;
    if (!is_t && strcmp(collection, "n") != 0) { return err_set(err, STATUS_NOT_FOUND, "unknown"); }
    out->indexes = (struct lc_indexes){indexes, is_t ? sizeof(indexes) / sizeof(indexes[0]) : 0,
                                       .snapshot = at != 0 ? at : ++fixture.clock};
    return STATUS_OK;
}

static void log_bound(const char *sign, const struct lc_doc_bound *bound) {
    if (bound->json.size == 0) { return; }
    text_addf(&fixture.log, " %s%s", sign, bound->exclusive ? "" : "=");
    text_add(&fixture.log, bound->json);
}

static void log_read(const struct query_read *read) {
    const struct lc_doc_find *find = &read->find;
    if (fixture.log.size > 0) { text_add_string(&fixture.log, "; "); }
    if (read->get.key_count > 0) {
        text_addf(&fixture.log, "get %" PRIu32, read->get.key_count);
        return;
    }
    const char *whole = find->lower.key.form != 0 ? "digits" : find->count_only ? "count" : "all";
    text_add_string(&fixture.log, find->index != NULL ? find->index : whole);
    for (uint32_t i = 0; i < find->value_count; i++) {
        text_add_string(&fixture.log, " ");
        text_add(&fixture.log, find->values[i]);
    }
    log_bound(">", &find->lower);
    log_bound("<", &find->upper);
    if (find->reverse) { text_add_string(&fixture.log, " reverse"); }
}

static struct query_page *answer(const struct query_read *read) {
    static struct lc_document found[QUERY_PAGE_ROWS_MAX];
    static char texts[QUERY_PAGE_ROWS_MAX][TEXT_SIZE];
    const bool is_get = read->get.key_count > 0;
    const bool is_t = strcmp(is_get ? read->get.collection : read->find.collection, "t") == 0;
    const uint64_t total = is_t ? sizeof(documents) / sizeof(documents[0]) : fixture.numbers;
    uint64_t next = 0;
    if (read->find.after.size > 0) { memcpy(&next, read->find.after.data, sizeof(next)); }
    if (read->find.lower.key.form == LC_DOC_KEY_TEXT) { next = total; }
    if (read->find.lower.key.form == LC_DOC_KEY_INTEGER) {
        next = (uint64_t)read->find.lower.key.integer + 1;
    }
    if (read->find.upper.key.form == LC_DOC_KEY_INTEGER) {
        next = (uint64_t)read->find.upper.key.integer - 1;
    }
    const uint64_t step = read->find.upper.key.form == LC_DOC_KEY_INTEGER ? UINT64_MAX : 1;
    const uint32_t limit = read->find.limit != 0 ? read->find.limit : QUERY_PAGE_ROWS_MAX;
    uint32_t count = 0;
    for (; is_get ? count < read->get.key_count : count < limit && next < total; count++) {
        const struct lc_doc_key key =
            is_get ? read->get.keys[count] : lc_doc_key_integer((int64_t)next);
        next += step;
        found[count] = (struct lc_document){.key = key};
        if (key.form != LC_DOC_KEY_INTEGER || (uint64_t)key.integer >= total) { continue; }
        (void)snprintf(texts[count], TEXT_SIZE, "{\"next\":%" PRId64 "}", key.integer + 1);
        found[count].json = slice_from_string(is_t ? documents[key.integer] : texts[count]);
    }
    const struct lc_doc_result result = {
        .documents = found,
        .document_count = read->find.count_only ? 0 : count,
        .count = count,
        .resume = slice_make(&next, !is_get && next < total ? sizeof(next) : 0)};
    return query_page_create(&result, read->find.count_only);
}

static enum status read_round(void *ctx, const struct query_round *round, struct err *err) {
    (void)ctx;
    if (round->reads[0].get.key_count > fixture.keys_max) {
        return err_set(err, STATUS_RESOURCE_EXHAUSTED, "too large");
    }
    for (size_t i = 0; i < round->count; i++) {
        struct query_read *read = &round->reads[i];
        const uint64_t at =
            read->get.key_count > 0 ? read->get.snapshot.at : read->find.snapshot.at;
        assert_int_equal(at, fixture.options.at != 0 ? fixture.options.at : fixture.clock);
        log_read(read);
        read->page = answer(read);
    }
    return STATUS_OK;
}

static int setup(void **state) {
    (void)state;
    memset(&fixture, 0, sizeof(fixture));
    buf_init(&fixture.log, TEXT_BUF_MAX);
    fixture.numbers = 5000;
    fixture.keys_max = UINT32_MAX;
    fixture.format = QUERY_CSV;
    fixture.options =
        (struct query_options){.memory_max = 32 << 20, .source = {NULL, describe, read_round}};
    return 0;
}

static int teardown(void **state) {
    (void)state;
    buf_deinit(&fixture.log);
    mem_free(fixture.printed);
    assert_int_equal(sqlite3_memory_used(), 0);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static enum status try(const char *sql) {
    size_t size = 0;
    mem_free(fixture.printed);
    buf_reset(&fixture.log);
    struct query_output output = {open_memstream(&fixture.printed, &size),
                                  .format = fixture.format};
    struct query_options options = fixture.options;
    options.sql = sql;
    options.output = &output;
    const enum status st = query_run(&options, &fixture.report);
    assert_int_equal(fclose(output.file), 0);
    return st;
}

// Returns what the query prints, without the heading of CSV.
static const char *run(const char *sql) {
    if (try(sql) != STATUS_OK) { fail_msg("%s: %s", sql, fixture.report.err.message); }
    return fixture.format == QUERY_CSV ? strchr(fixture.printed, '\n') + 1 : fixture.printed;
}

static void assert_refused(const char *sql, const char *words) {
    if (try(sql) == STATUS_OK || (strstr(fixture.report.err.message, words) == NULL &&
                                  strstr(fixture.report.hint, words) == NULL)) {
        fail_msg("%s: expected \"%s\", got \"%s\"", sql, words, fixture.report.err.message);
    }
}

// --- The planner

TEST(test_conditions_become_the_narrowest_safe_requests) {
    static const char *const cases[][2] = {
        {"email = 'a\"b'", "email \"a\\\"b\""},
        {"email = 'a' AND customer = 7", "email \"a\""},
        {"email IS NULL", "email"},
        {"email = NULL", ""},
        {"email = 'a' COLLATE NOCASE", "all"},
        {"email IN (SELECT 'A' COLLATE NOCASE)", "all"},
        {"email LIKE 'a%'", "all"},
        {"email > '2027-01-08T09:00Z'", "email >\"2027-01-08T09:00Z\""},
        {"email > datetime('2027-01-08')", "all"},
        {"key = date('2027-01-08')", "get 1"},
        {"email = 5", "all"},
        {"email = 2 + 3", "email"},
        {"email > 'a' AND email <= 'c'", "email >\"a\" <=\"c\""},
        {"email = CAST(x'ff' AS TEXT)", ""},
        {"customer = '7'", "history 7"},
        {"customer = 7.0", "history 7"},
        {"customer = 7.5", ""},
        {"customer = 'x'", ""},
        {"customer IS NULL", "history null"},
        {"customer >= 6.5 AND customer < 8.5", "history >6 <=8"},
        {"customer > -6.5 AND customer < 'x'", "history >-7"},
        {"customer < 1e300", "history"},
        {"customer IN (8, 7, '7', NULL, 7.5)", "history 7; history 8"},
        {"customer = 7 AND placed >= '2027-01' AND placed < '2027-01-08T01:00+01'",
         "history 7 >=\"2027-01-01 00:00:00Z\" <\"2027-01-08 00:00:00Z\""},
        {"customer = 7 AND placed > '2027' COLLATE BINARY", "history 7"},
        {"placed > '2027-01-01'", "all"},
        {"big = 9007199254740993", "big 9007199254740993"},
        {"big >= 9223372036854775808", "big"},
        {"\"address.city\" = 'x' AND amount > 5", "city \"x\" >5"},
        {"\"address.city\" = 'x' AND amount = 9007199254740993", "city \"x\""},
        {"paid = true AND \"doc.key\" = 'k'", "paid true \"k\""},
        {"paid = 2", ""},
        {"has(tags, 'a')", "tags \"a\""},
        {"has(tags, '2027-01-01')", "all"},
        {"tags IS NULL", "all"},
        {"doc->>'email' = 'a'", "all"},
        {"key = 'a'", "get 1"},
        {"key = '[\"a\",1]'", "get 2"},
        {"key = 1", "get 1; digits"},
        {"key IN (1, 1.0, 2, '1', 'a')", "get 3; digits"},
        {"key > 1", "all"},
        {"customer = 7 ORDER BY placed DESC", "history 7 reverse"},
        {"1 ORDER BY customer DESC, placed DESC", "history reverse"},
        {"1 ORDER BY customer DESC, placed", "all"},
        {"1 ORDER BY customer NULLS LAST", "all"},
        {"1 ORDER BY email COLLATE NOCASE", "all"},
        {"1 ORDER BY key", "all"},
        {"customer IN (7, 8) ORDER BY customer DESC", "history 7; history 8"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        char sql[256];
        (void)snprintf(sql, sizeof(sql), "SELECT key FROM t WHERE %s", cases[i][0]);
        (void)run(sql);
        if (strcmp(text_string(&fixture.log), cases[i][1]) != 0) {
            fail_msg("%s: expected <%s>, got <%s>", sql, cases[i][1], text_string(&fixture.log));
        }
    }
}

TEST(test_sqlite_rechecks_every_constraint) {
    assert_string_equal(run("SELECT key FROM t WHERE customer = 8"), "2\n");
    assert_string_equal(run("SELECT key FROM t WHERE has(tags, 'b')"), "0\n1\n");
    assert_string_equal(run("SELECT key FROM t WHERE email = 'ann@x' OR customer = 7"), "0\n1\n");
}

TEST(test_explain_shows_the_index_and_its_bounds) {
    fixture.format = QUERY_TABLE;
    assert_string_equal(
        run("EXPLAIN SELECT n.doc FROM t JOIN n ON n.key = t.big WHERE customer = 7"
            " AND placed >= :since ORDER BY placed DESC"),
        "plan\n"
        "SEARCH t USING INDEX history (customer = 7 AND placed >= ?) IN REVERSE ORDER\n"
        "SEARCH n USING PRIMARY KEY (key = ?)\n");
    assert_string_equal(run("explain query plan SELECT count(*) FROM n"),
                        "plan\nSCAN n COUNTING ONLY\n");
    assert_int_equal(fixture.report.requests, 0);
}

TEST(test_pages_start_small_and_grow) {
    assert_string_equal(run("SELECT key FROM n LIMIT 1"), "0\n");
    assert_int_equal(fixture.report.documents, QUERY_PAGE_ROWS_MIN);
    assert_string_equal(run("SELECT sum(key) FROM n"), "12497500\n");
    assert_int_equal(fixture.report.round_trips, 8);
    assert_string_equal(run("SELECT count(*) FROM n"), "5000\n");
    assert_int_equal(fixture.report.documents, 0);
}

TEST(test_joins_read_ahead) {
    static const char chain[] = "SELECT count(*), sum(c.key - a.key) FROM n a JOIN n b ON b.key = "
                                "a.doc->>'next' JOIN n c ON c.key = b.doc->>'next'";
    assert_string_equal(run(chain), "4998,9996\n");
    assert_in_range(fixture.report.round_trips, 1, 50);
    // Computed keys cannot be guessed, whether they ascend, descend or jump.
    assert_string_equal(run("SELECT count(*) FROM n a JOIN n b ON b.key = 4999 - a.key"), "5000\n");
    assert_in_range(fixture.report.round_trips, 1, 50);
    assert_string_equal(run("SELECT count(*) FROM n a JOIN n b ON b.key = a.key + 1"), "4999\n");
    assert_in_range(fixture.report.round_trips, 1, 50);
    assert_string_equal(run("SELECT count(*) FROM n a JOIN n b ON b.key = a.key * 977 % 5000"),
                        "5000\n");
    assert_in_range(fixture.report.round_trips, 1, 250);
    // A get whose response would be too large is repeated with fewer keys.
    fixture.keys_max = 100;
    assert_string_equal(run("SELECT count(*) FROM n a JOIN n b USING (key)"), "5000\n");
    assert_in_range(fixture.report.round_trips, 50, 150);
    // An inner loop without an index comes from the cache.
    fixture.numbers = 200;
    assert_string_equal(run("SELECT count(*) FROM n a JOIN n b ON a.key + 0 = b.doc->>'next'"),
                        "199\n");
    assert_in_range(fixture.report.round_trips, 1, 6);
}

static void count_pair(sqlite3_context *context, int count, sqlite3_value **arguments) {
    (void)count, (void)arguments;
    fixture.pairs++;
    sqlite3_result_int(context, 1);
}

static int add_pair_function(sqlite3 *db, char **out_error, const sqlite3_api_routines *api) {
    (void)out_error, (void)api;
    return sqlite3_create_function(db, "pair", 2, SQLITE_UTF8, NULL, count_pair, NULL, NULL);
}

// Checks a join in which pair(a.key, b.key) comes first, and returns how many pairs it has tried.
static uint64_t pairs_of(const char *sql, const char *expected) {
    fixture.pairs = 0;
    assert_int_equal(sqlite3_auto_extension((void (*)(void))add_pair_function), SQLITE_OK);
    assert_string_equal(run(sql), expected);
    sqlite3_reset_auto_extension();
    return fixture.pairs;
}

// Regression: these tried every pair of documents.
TEST(test_joins_on_fields_without_an_index_are_hashed) {
    static const char *const cases[][2] = {
        {"SELECT count(*) FROM n a JOIN n b ON pair(a.key, b.key) AND "
         "b.doc->>'next' = a.doc->>'next'",
         "2000\n"},
        {"SELECT count(b.doc) FROM n a LEFT JOIN n b ON pair(a.key, b.key) AND "
         "a.key = b.doc->>'next'",
         "1999\n"},
        {"SELECT count(*) FROM n a CROSS JOIN n b WHERE pair(a.key, b.key) AND "
         "a.key BETWEEN 0 AND 99 AND (b.doc->>'$.next' == a.key)",
         "99\n"},
        {"SELECT sum((SELECT max(key) FROM n WHERE pair(a.key, key) AND "
         "doc->>'next' = a.key)) FROM n a",
         "1997001\n"},
        {"SELECT count(*) FROM n a CROSS JOIN n b ON pair(a.key, b.key) AND b.doc->>'no' = a.key",
         "0\n"},
        // The column's affinity turns the field into text.
        {"WITH a AS MATERIALIZED (SELECT CAST(key AS TEXT) AS key FROM n) SELECT count(*) "
         "FROM a CROSS JOIN n b ON pair(a.key, b.key) AND b.doc->>'next' = a.key",
         "1999\n"},
    };
    fixture.numbers = 2000;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        assert_in_range(pairs_of(cases[i][0], cases[i][1]), 1, 2 * fixture.numbers);
    }
    assert_string_equal(run("EXPLAIN SELECT 1 FROM n a LEFT JOIN n b ON b.doc->>'next' = a.key"),
                        "SCAN a\nSCAN b HASHED BY doc->>'next' LEFT-JOIN\n");
}

TEST(test_only_an_equality_that_must_hold_is_hashed) {
    static const char *const cases[][2] = {
        {"NOT (b.doc->>'next' = a.key)", "3541\n"},
        {"b.doc->>'next' = a.key OR a.key + b.key < 2", "61\n"},
        {"b.doc->>'next' = a.key IS FALSE", "3541\n"},
        {"0 BETWEEN 0 AND b.doc->>'next' = a.key", "60\n"},
        {"1 IS NOT b.doc->>'next' = a.key", "60\n"},
    };
    fixture.numbers = 60;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        char sql[256];
        (void)snprintf(sql, sizeof(sql), "SELECT count(*) FROM n a CROSS JOIN n b WHERE %s",
                       cases[i][0]);
        assert_string_equal(run(sql), cases[i][1]);
    }
}

TEST(test_a_join_that_does_not_fit_in_memory_reads_again) {
    fixture.numbers = 30000;
    fixture.options.memory_max = 4 << 20;
    assert_int_equal(pairs_of("SELECT sum(b.key) FROM n a CROSS JOIN n b ON pair(a.key, b.key) AND "
                              "b.doc->>'next' = a.key WHERE a.key < 4",
                              "3\n"),
                     4 * fixture.numbers);
}

TEST(test_all_collections_use_the_latest_snapshot) {
    assert_string_equal(run("SELECT count(*) FROM t JOIN n USING (key)"), "3\n");
    assert_int_equal(fixture.report.snapshot, 2);
    fixture.options.at = 99;
    assert_string_equal(run("SELECT count(*) FROM t JOIN n USING (key)"), "3\n");
}

// --- Times

TEST(test_times_compare_as_instants) {
    static const char *const noon = "noon=2027-01-08T13:00+01";
    static const char *const cases[][2] = {
        {"placed >= datetime('2027-01-15 17:00', '-7 days')", ""},
        {"placed >= datetime('2027-01-15 09:00', '-7 days')", "0\n"},
        {"datetime('2027-01-08 09:00') = placed", "0\n"},
        {"placed >= '2027-01-08'", "0\n1\n"},
        {"placed < '2027-01-08'", ""},
        {"placed = '2027-01-08T10:00:00.000+01:00'", "0\n"},
        {"placed IN ('2027-01-08 00:30:00.250000', '2027-01-08T09:00Z')", "0\n1\n"},
        {"placed BETWEEN '2027-01-08T00:30' AND '2027-01-08 00:31'", "1\n"},
        {"doc->>'placed' >= datetime('2027-01-08 17:00')", ""},
        {"t.doc->>'placed'>='2027-01-08'AND 1", "0\n1\n"},
        {"NOT (json_extract(doc, '$.placed') NOT BETWEEN '2027-01-08' AND :noon)", "0\n1\n"},
        {"date('2027-01-08') <> doc->>'email'", "0\n"},
        {"1 GROUP BY key HAVING max(placed) >= '2027-01-08T10:00+01:00'", "0\n"},
        {"key IN (SELECT key FROM (SELECT key, max(placed) placed FROM t GROUP BY 1) WHERE "
         "placed = '2027-01-08T09:00Z')",
         "0\n"},
        {"doc->>'placed' || '' = '2027-01-08T09:00:00Z'", "0\n"},
        {"doc->>'placed' >= date('2027-01-08')", "0\n1\n"},
        {"date(placed) = '2027-01-08'", "0\n1\n"},
        {"coalesce(placed, '') > datetime('2027-01-08 00:30')", "0\n1\n"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        char sql[256];
        (void)snprintf(sql, sizeof(sql), "SELECT key FROM t WHERE %s", cases[i][0]);
        fixture.options.parameters = &noon;
        fixture.options.parameter_count = strstr(sql, ":noon") != NULL;
        assert_string_equal(run(sql), cases[i][1]);
    }
    (void)run("SELECT sum(doc->>'placed' < '2027-01-08 01:00') FROM t");
    assert_string_equal(fixture.printed, "sum(doc->>'placed' < '2027-01-08 01:00')\n1\n");
    assert_string_equal(run("SELECT placed FROM t"),
                        "2027-01-08 09:00:00\n2027-01-08 00:30:00.250\n\n");
    assert_string_equal(
        run("WITH a AS MATERIALIZED (SELECT key, placed FROM t), b(x) AS MATERIALIZED (VALUES "
            "('2027-01-08T09:00Z'), ('2027-01-01')) SELECT key FROM b CROSS JOIN a ON placed = x"),
        "0\n");
}

// Returns a statement over documents with the given values in their field "v".
static const char *over(const char *values, const char *condition) {
    static char sql[512];
    (void)snprintf(sql, sizeof(sql),
                   "WITH d AS (SELECT key k, json_object('v', value) j FROM json_each('[%s]')) "
                   "SELECT group_concat(k, '') FROM (SELECT k, j, j->>'v' AS v FROM d) WHERE %s",
                   values, condition);
    return sql;
}

TEST(test_fields_that_spell_numbers_compare_as_numbers) {
    static const char *const limit = "limit=1000";
    static const char *const cases[][2] = {
        {"j->>'v' > 1000", "134\n"},
        {"j->>'v' <= :limit", "0\n"},
        {"1000.5 < j->>'v'", "134\n"},
        {"v > -5", "0134\n"},
        {"json_extract(j, '$.v') NOT BETWEEN 10 * 10 AND 5000", "04\n"},
        {"j->>'v' = 90", "0\n"},
        {"j->>'v' <> 90", "1234\n"},
        {"j->>'v' IN (90, 2000)", "03\n"},
        {"j->>'v' = 9007199254740993", "4\n"},
        {"j->>'v' = 9007199254740992", "\n"},
        {"j->>'v' = '90'", "0\n"},
        {"j->>'v' = '2000'", "3\n"},
        {"'2000' <> v", "0124\n"},
        {"j->>'v' IN ('x', '90', '2000')", "03\n"},
        {"j->>'v' = 9 || 0", "0\n"},
        {"coalesce(j->>'v', 0) < 100", "05\n"},
        {"k = 0 AND strftime('%H', '2027-01-08 08:00') < 9", "0\n"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        fixture.options.parameters = &limit;
        fixture.options.parameter_count = strstr(cases[i][0], ":limit") != NULL;
        assert_string_equal(
            run(over("\"90\",\"4900\",\"\",2000,\"9007199254740993\",null", cases[i][0])),
            cases[i][1]);
    }
    assert_string_equal(run(over("\"n/a\",5", "j->>'v' = 5")), "1\n");
    assert_refused(over("\"1,234\"", "j->>'v' > 5"), "'1,234' with a number");
    assert_string_equal(run(over("7.0,7.5,\"07\"", "j->>'v' = '7'")), "0\n");
    assert_refused(over("7.5", "j->>'v' = '7.50'"), "number in quotes");
    assert_refused(over("8", "j->>'v' > '7'"), "number in quotes");
}

TEST(test_fields_are_ordered_as_times_or_refused) {
    assert_string_equal(run(over("\"\",\"2027-01-07/1\",\"2027-01-09\"", "v < '2027-01-08'")),
                        "1\n");
    assert_string_equal(run("SELECT json_array(strftime('%Y-%m-%dT%H:%M:%SZ'))->>0 = "
                            "CURRENT_TIMESTAMP"),
                        "1\n");
    assert_string_equal(run(over("5,\"2027-01-08\"", "j->>'v' = '2027-01-08'")), "1\n");
    assert_refused(over("1799000000", "j->>'v' > datetime('now')"), "'1799000000' with a time");
    assert_refused(over("\"8.1.2027\"", "j->>'v' > '2027-01-01'"), "'8.1.2027' with a time");
}

TEST(test_date_functions_read_every_spelling_that_an_index_accepts) {
    static const char times[] = "\"2027-01-08 00:30:00+01\",\"2027-01-08T00:30:00+0100\","
                                "\"2027-01-07t23:30:00z\",\"2027-01-08\"";
    assert_string_equal(run(over(times, "date(j->>'v') = '2027-01-07'")), "012\n");
    assert_string_equal(run(over(times, "strftime('%H', v, '+1 hour') = '00'")), "012\n");
    assert_string_equal(run(over(times, "julianday(v) IS NOT NULL")), "0123\n");
    assert_string_equal(
        run("WITH date(d) AS (VALUES (86400)) SELECT date(d, 'unixepoch') FROM date"),
        "1970-01-02\n");
}

TEST(test_every_stored_time_reads_back_from_its_text) {
    static const char *const times[] = {"0001-01-01T00:00:00+23:59", "1969-12-31T23:59:59.999999Z",
                                        "2024-02-29T12:00:00.001Z", "9999-12-31T23:59:59-23:59"};
    for (size_t i = 0; i < sizeof(times) / sizeof(times[0]); i++) {
        int64_t us = 0;
        int64_t again = 0;
        assert_true(query__time_parse(slice_from_string(times[i]), &us));
        buf_reset(&fixture.log);
        query__time_format(&fixture.log, us);
        assert_true(query__time_parse(buf_slice(&fixture.log), &again));
        assert_true(again == us);
    }
}

TEST(test_mistakes_that_would_give_a_wrong_answer_are_refused) {
    assert_refused("SELECT key FROM t WHERE placed > 'yesterday'", "time with 'yesterday'");
    assert_refused("SELECT key FROM t WHERE placed > 1700000000", "time with '1700000000'");
    assert_refused("SELECT key FROM t WHERE customer = 7 AND placed > date('2027-01-08') - 7",
                   "time with '2020'");
    assert_refused("SELECT count(*) FROM t WHERE placed < '2027-02-30'", "time with '2027-02-30'");
    assert_string_equal(fixture.printed, "");
    assert_refused("SELECT key FROM t WHERE placed > datetime('now', '-1 week')", "'-1 week'");
    assert_refused("SELECT strftime('%Y', 'today')", "'today'");
    assert_string_equal(run("SELECT strftime('%Y', '86400', 'unixepoch', '+1 year')"), "1971\n");
    assert_refused("SELECT key FROM t WHERE tags = 'a'", "has(COLUMN, VALUE)");
    assert_refused("SELECT key FROM t WHERE note = 'x'", "doc->>'note'");
    assert_refused("SELECT key FROM t WHERE \"note\" = 'x'", "placed, \"address.city\"");
    assert_refused("SELECT key FROM t WHERE \"address.city\" = 2 + 3 ORDER BY amount", "a string");
    assert_refused("SELECT * FROM users", "unknown");
}

// --- Output and parameters

TEST(test_each_format_keeps_values_exact) {
    static const char sql[] = "SELECT key, big, paid, amount, \"address.city\" city, tags, '' key "
                              "FROM t WHERE key <> 1";
    assert_string_equal(run(sql), "0,9007199254740993,true,5.0,,\"[\"\"a\"\",\"\"b\"\"]\",\"\"\n"
                                  "2,,,0.1,\"'=Oslo, \"\"N\"\"\",[],\"\"\n");
    fixture.format = QUERY_TABLE;
    assert_string_equal(run(sql),
                        "key               big  paid  amount  city        tags       key\n"
                        "  0  9007199254740993  true     5.0  NULL        [\"a\",\"b\"]\n"
                        "  2              NULL  NULL     0.1  =Oslo, \"N\"  []\n");
    fixture.format = QUERY_JSON;
    assert_string_equal(run(sql),
                        "[\n{\"key\":0,\"big\":9007199254740993,\"paid\":true,\"amount\":5.0,"
                        "\"city\":null,\"tags\":[\"a\",\"b\"],\"key:7\":\"\"},\n"
                        "{\"key\":2,\"big\":null,\"paid\":null,\"amount\":0.1,"
                        "\"city\":\"=Oslo, \\\"N\\\"\",\"tags\":[],\"key:7\":\"\"}\n]\n");
    assert_string_equal(run("SELECT 1 WHERE 0"), "[]\n");
    assert_refused("SELECT json(iif(key = 0, '1', 'x')) a FROM t", "malformed");
    assert_string_equal(fixture.printed, "[\n{\"a\":1}\n");
    fixture.format = QUERY_JSONL;
    assert_string_equal(run("SELECT x'00ff' a, 1e999 b, char(27) c"),
                        "{\"a\":\"x'00ff'\",\"b\":9e999,\"c\":\"\\u001b\"}\n");
    assert_null(strstr(run("SELECT doc FROM t WHERE key = 2"), "\n\""));
}

TEST(test_the_expression_decides_what_is_json) {
    static const char *const cases[][2] = {
        {"doc->'tags'", "[\"a\",\"b\"]"},
        {"doc->'note'", "\"[]\""},
        {"doc->>'note'", "\"[]\""},
        {"doc->'tags'->>0", "\"a\""},
        {"json_array(big)", "[9007199254740993]"},
        {"json_array(1) || ''", "\"[1]\""},
        {"coalesce(doc->'none', '{}')", "{}"},
        {"(SELECT json_group_array(key) FROM t)", "[0,1,2]"},
        {"(SELECT max(n.doc) FROM n WHERE key = 1)", "{\"next\":2}"},
    };
    static const char *const statements[] = {
        "SELECT ", " AS v FROM t WHERE key = 0 ORDER BY random()",
        "WITH w AS MATERIALIZED (SELECT 1, ", " v FROM t WHERE key = 0) SELECT w.v AS v FROM w"};
    fixture.format = QUERY_JSONL;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        char sql[256];
        char expected[TEXT_SIZE];
        (void)snprintf(expected, sizeof(expected), "{\"v\":%s}\n", cases[i][1]);
        for (size_t k = 0; k < 4; k += 2) {
            (void)snprintf(sql, sizeof(sql), "%s%s%s", statements[k], cases[i][0],
                           statements[k + 1]);
            assert_string_equal(run(sql), expected);
        }
    }
    assert_string_equal(run("SELECT json_array(1) ORDER BY 1"), "{\"json_array(1)\":[1]}\n");
}

TEST(test_parameters_have_their_json_types) {
    const char *const parameters[] = {"a=7", "b=\"7\"", "c=007", "d=null", "e=", "6=1.5"};
    fixture.options.parameters = parameters;
    fixture.options.parameter_count = 6;
    assert_string_equal(run("SELECT quote(:a) || quote(@b) || quote($c) || quote(:d), :e, ?"),
                        "7'7''007'NULL,\"\",1.5\n");
    assert_refused("SELECT :a", "no parameter for --param b=");
    fixture.options.parameter_count = 1;
    assert_refused("SELECT :a, :ab", "--param ab=VALUE");
}

// --- The sandbox

static const char *const forbidden[] = {
    "ATTACH 'query_test.db' AS other",
    "VACUUM INTO 'query_test.db'",
    "PRAGMA temp_store = FILE",
    "CREATE TABLE x(a)",
    "CREATE TEMP VIEW x AS SELECT 1",
    "CREATE VIRTUAL TABLE x USING fts5(a)",
    "BEGIN",
    "WITH x AS (SELECT 1) DELETE FROM t",
    "WITH x AS (SELECT 1) UPDATE sqlite_master SET name = ''",
    "SELECT load_extension('query_test.db')",
    "SELECT fts3_tokenizer('simple')",
    "SELECT * FROM pragma_database_list",
    "SELECT * FROM sqlite_stmt",
};

TEST(test_only_one_query_is_accepted) {
    for (size_t i = 0; i < sizeof(forbidden) / sizeof(forbidden[0]); i++) {
        assert_refused(forbidden[i], "");
    }
    assert_refused("INSERT INTO t VALUES (1)", "read-only");
    assert_refused("EXPLAIN PRAGMA temp_store = FILE", "read-only");
    assert_refused(" -- nothing", "must begin with SELECT");
    assert_refused("SELECT 1; SELECT 2", "several");
    assert_string_equal(run("/* ; */ SELECT ''';' AS [;] ;; -- ; x"), "\"'';\"\n");
}

// The check of the first word is only for its message.
TEST(test_the_database_itself_refuses_writes_and_files) {
    struct query_output output = {.file = stdout};
    fixture.options.output = &output;
    struct query query = {&fixture.options, .report = &fixture.report};
    assert_int_equal(query__sandbox_open(&query), STATUS_OK);
    for (size_t i = 0; i < sizeof(forbidden) / sizeof(forbidden[0]); i++) {
        if (sqlite3_exec(query.db, forbidden[i], NULL, NULL, NULL) == SQLITE_OK) {
            fail_msg("%s was accepted", forbidden[i]);
        }
    }
    // Without the authorizer, there is still no way to a file.
    assert_int_equal(sqlite3_set_authorizer(query.db, NULL, NULL), SQLITE_OK);
    (void)sqlite3_limit(query.db, SQLITE_LIMIT_ATTACHED, 1);
    assert_int_equal(sqlite3_exec(query.db, forbidden[0], NULL, NULL, NULL), SQLITE_CANTOPEN);
    assert_int_not_equal(access("query_test.db", F_OK), 0);
    query__sandbox_close(&query);
}

#define ENDLESS "WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c) "

static bool has_read_much(void) {
    return fixture.report.requests > 3;
}

TEST(test_limits_stop_a_query) {
    assert_refused(ENDLESS "SELECT x, zeroblob(9999) FROM c ORDER BY -x", "more than 32");
    assert_int_equal(fixture.report.err.status, STATUS_RESOURCE_EXHAUSTED);
    assert_refused("SELECT zeroblob(5000000)", "an eighth of --memory");
    fixture.options.is_interrupted = has_read_much;
    assert_refused("SELECT sum(key) FROM n", "interrupted");
    fixture.options.timeout_ms = 50;
    assert_refused(ENDLESS "SELECT max(x) FROM c", "timed out");
}

TEST(test_the_cache_stays_within_the_memory_limit) {
    fixture.numbers = 100000;
    (void)sqlite3_memory_highwater(1);
    assert_string_equal(run("SELECT count(*) FROM n a JOIN n b USING (key)"), "100000\n");
    assert_in_range(sqlite3_memory_highwater(1), 4 << 20, 10 << 20);
}
