// SPDX-License-Identifier: Apache-2.0
// Entries, and the ranges that find them. Every document has the key 7.
#include "txn/collection/collection_entries.h"

#include "tests/unit/txn/collection/format/format_kit.h"
#include "txn/collection/collection_key.h"
#include "txn/collection/collection_range.h"

#include <stdio.h>

static struct {
    struct collection_schema *schema;
    struct collection_source source;
    struct collection_entries entries, scratch;
    struct collection_range range;
    struct collection_rejection why;
} it;

static int setup(void **state) {
    (void)state;
    collection_entries_init(&it.entries);
    collection_entries_init(&it.scratch);
    collection_range_init(&it.range);
    it.schema = NULL;
    return 0;
}

static int teardown(void **state) {
    (void)state;
    collection_entries_deinit(&it.entries);
    collection_entries_deinit(&it.scratch);
    collection_range_deinit(&it.range);
    collection_schema_unref(it.schema);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static enum status derive(struct slice text) {
    it.source = (struct collection_source){it.schema, it.schema->indexes, L("\x15\7"), text};
    return collection_entries_of_new(&it.entries, &it.source, &it.why);
}

// Compares what follows the prefix in each entry.
static void expect_entries(const char *document, const char *expected) {
    char actual[300] = "";
    assert_int_equal(derive(J(document)), STATUS_OK);
    for (uint32_t i = 0; i < it.entries.count; i++) {
        const struct slice rest = collection_key_classify(it.entries.items[i].key).rest;
        (void)snprintf(actual + strlen(actual), 90, "%s%s", i > 0 ? " " : "",
                       collection_show_tuple(rest).text);
    }
    assert_string_equal(actual, (const char *)J(expected).data);
}

static void expect_refusal(struct slice document, const char *reason, const char *part) {
    assert_int_equal(derive(document), STATUS_INVALID_ARGUMENT);
    assert_int_equal(it.entries.count, 0);
    assert_string_equal(it.why.index, "i");
    expect_rejection(&it.why, reason, part);
}

static enum status match(struct slice low, struct slice key) {
    return collection_entries_match(&it.scratch, &it.source, low, key, &it.why);
}

TEST(test_entries_an_array_has_one_per_distinct_element) {
    it.schema = kit_schema(false, "a", "boolean", "t", "string[]", "z", "int64", NULL);
    expect_entries("{'a':true,'t':['y','x','\\u0079',null],'z':9007199254740993}",
                   "[true, null, 9007199254740993, 7] [true, 'x', 9007199254740993, 7] "
                   "[true, 'y', 9007199254740993, 7]");
    expect_entries("{'t':[]}", "[null, null, null, 7]");
    expect_entries("{'t':'x'}", "[null, 'x', null, 7]");
    expect_refusal(J("{'t':['x',['y']]}"), "WRONG_TYPE",
                   "index \"i\" of collection \"c\": \"t\" of document 7 must be a Unicode string, "
                   "not [\"y\"]");
    expect_refusal(J("{'z':9223372036854775808}"), "WRONG_TYPE", "a signed 64-bit integer");
    expect_refusal(J("{'a':[true]}"), "WRONG_TYPE", "use a type such as string[]");
    expect_refusal(J("[]"), "WRONG_TYPE", "document 7 is not a JSON object");
}

TEST(test_entries_a_unique_array_claims_each_element_along_its_path) {
    it.schema = kit_schema(true, "items.sku", "integer[]", NULL);
    expect_entries("{'items':[{'sku':2},{'sku':[1,2.0]},{},5]}", "[null, 7] 1 2");
    assert_false(it.entries.items[0].is_unique);
    assert_true(it.entries.items[1].is_unique);
    (void)collection_entry_reject_duplicate(&it.entries.items[2], L("\2a\0"), L("\x15\7"), &it.why);
    expect_rejection(&it.why, "DUPLICATE", "documents \"a\" and 7 cannot both have 2");
}

TEST(test_entries_only_distinct_elements_are_limited) {
    it.schema = kit_schema(false, "t", "integer[]", NULL);
    char text[20000] = "{\"t\":[0";
    size_t size = strlen(text);
    for (int i = 0; i < 3 * COLLECTION_ELEMENTS_MAX; i++) {
        size += (size_t)snprintf(text + size, 10, ",%d", i * 7 % COLLECTION_ELEMENTS_MAX);
    }
    (void)snprintf(text + size, 10, "]}");
    assert_int_equal(derive(S(text)), STATUS_OK);
    assert_int_equal(it.entries.count, COLLECTION_ELEMENTS_MAX);
    (void)snprintf(text + size, 10, ",-1]}");
    expect_refusal(S(text), "TOO_LONG", "more than 1000 distinct elements");
}

TEST(test_entries_a_loose_time_needs_the_mark_and_format_2) {
    it.schema = kit_schema(false, "t", "time", NULL);
    expect_entries("{'t':'1970-01-01T00:00:01Z'}", "[1000000, 7]");
    assert_false(it.entries.needs_raise);
    expect_entries("{'t':'1970-01-01 01:00:01+01'}", "[1000000, 7]");
    assert_true(it.entries.needs_raise);
    struct collection_schema *raised = collection_schema_raise(it.schema);
    collection_schema_unref(it.schema);
    it.schema = raised;
    expect_entries("{'t':'1970-01-01 01:00:01+01'}", "[1000000, 7]");
    assert_false(it.entries.needs_raise);
    collection_schema_unref(it.schema);
    const struct slice old = J("{'format':1,'next':2,'indexes':[{'id':1,'name':'i','fields':"
                               "[['t','time']],'unique':false,'ready':true}],'dropped':[]}");
    assert_int_equal(collection_schema_parse(ROOT, old, &it.schema), STATUS_OK);
    expect_refusal(J("{'t':'1970-01-01 01:00:01+01'}"), "WRONG_TYPE", "create a new index");
}

TEST(test_entries_a_rounded_number_can_only_be_removed) {
    it.schema = kit_schema(true, "n", "number", NULL);
    const struct slice document = J("{'n':9007199254740993}");
    expect_refusal(document, "INEXACT_NUMBER", "int64");
    assert_int_equal(collection_entries_of_stored(&it.entries, &it.source), STATUS_OK);
    assert_int_equal(it.entries.count, 1);
    const struct slice key = it.entries.items[0].key;
    assert_int_equal(match(key, key), STATUS_INVALID_ARGUMENT);
    expect_rejection(&it.why, "INEXACT_NUMBER", "document 7");
    it.source.text = J("{'n':9007199254740992}");
    assert_int_equal(match(key, key), STATUS_OK);
    it.source.text = J("{'n':'x'}");
    assert_int_equal(match(key, key), STATUS_NOT_FOUND);
    it.source.text = J("{'n'");
    assert_int_equal(match(key, key), STATUS_INVALID_ARGUMENT);
    expect_rejection(&it.why, "UNREADABLE_DOCUMENT", "document 7");
}

static enum status find(struct collection_query query) {
    return collection_range_of_index(&it.range, it.schema->indexes, &query, &it.why);
}

static bool holds(struct slice key) {
    return slice_compare(buf_slice(&it.range.start), key) <= 0 &&
           slice_compare(key, buf_slice(&it.range.end)) < 0;
}

// Returns a digit for each entry: 0 is out of range, 1 in range, and 2 also the document's match.
static const char *found(struct collection_query query, char digits[8]) {
    assert_int_equal(find(query), STATUS_OK);
    for (uint32_t i = 0; i < it.entries.count; i++) {
        const struct slice key = it.entries.items[i].key;
        const bool matches = match(buf_slice(&it.range.low), key) == STATUS_OK;
        digits[i] = "012"[holds(key) ? 1 + matches : 0];
    }
    return digits;
}
#define EXPECT_FOUND(expected, ...) \
    assert_string_equal(found((struct collection_query){__VA_ARGS__}, (char[8]){0}), expected)

TEST(test_range_a_document_matches_at_its_lowest_entry) {
    it.schema = kit_schema(false, "t", "string[]", NULL);
    const struct slice a = J("'a'");
    assert_int_equal(derive(J("{'t':[null,'','a','a\\u0000','b']}")), STATUS_OK);
    EXPECT_FOUND("21111", .value_count = 0);
    assert_false(holds(it.schema->indexes[0].prefix));
    EXPECT_FOUND("00200", .values = &a, .value_count = 1);
    EXPECT_FOUND("00211", .lower = {a, false});
    EXPECT_FOUND("00021", .lower = {a, true});
    EXPECT_FOUND("02100", .upper = {a, false});
    EXPECT_FOUND("02000", .upper = {a, true});
    struct buf cursor;
    buf_init(&cursor, 100);
    assert_int_equal(collection_cursor_encode(&cursor, it.entries.items[2].key), STATUS_OK);
    expect_bytes(buf_slice(&cursor), S("02630002696e6465780015010261001507"));
    EXPECT_FOUND("00011", .after = buf_slice(&cursor));
    EXPECT_FOUND("21000", .after = buf_slice(&cursor), .is_reverse = true);
    EXPECT_FOUND("00002", .after = buf_slice(&cursor), .lower = {J("'b'"), false});
    buf_deinit(&cursor);
}

static void expect_bad_find(struct collection_query query, const char *reason, const char *part) {
    assert_int_equal(find(query), STATUS_INVALID_ARGUMENT);
    expect_rejection(&it.why, reason, part);
}

TEST(test_range_bad_finds_are_refused) {
    it.schema = kit_schema(true, "n", "number", NULL);
    struct slice value = S(" 1 ");
    struct collection_query query = {.values = &value, .value_count = 1};
    assert_int_equal(find(query), STATUS_OK);
    assert_true(it.range.is_point);
    value = S("9007199254740993");
    expect_bad_find(query, "INEXACT_NUMBER", "int64");
    value = S("null");
    expect_bad_find(query, "WRONG_TYPE", "not a unique value");
    expect_bad_find((struct collection_query){.lower = {value}}, "WRONG_TYPE", "cannot bound");
    value = S("ann");
    expect_bad_find(query, "INVALID_JSON", "offset 0");
    query.upper.value = S("1");
    expect_bad_find(query, "", "too few");
    expect_bad_find((struct collection_query){.after = S("02630002696e646578001502")}, "",
                    "cursor");
    expect_bad_find((struct collection_query){.after = S("02630002696e646578001501zz")}, "",
                    "cursor");
}

TEST(test_range_of_documents_has_exact_bounds) {
    const struct slice seven = L("\0\0\0\1\2c\0\2doc\0\x15\7");
    const struct slice longer = L("\0\0\0\1\2c\0\2doc\0\x15\7\0");
    struct collection_query query = {.upper = {L("\x15\7"), false}};
    assert_int_equal(collection_range_of_documents(&it.range, ROOT, &query, NULL), STATUS_OK);
    assert_true(holds(seven) && !holds(longer));
    query = (struct collection_query){.lower = {L("\x15\7"), true}};
    assert_int_equal(collection_range_of_documents(&it.range, ROOT, &query, NULL), STATUS_OK);
    assert_true(!holds(seven) && holds(longer));
    uint8_t longest[SHARD_KEY_SIZE_MAX - sizeof("\0\0\0\1\2c\0\2doc")];
    memset(longest, 0x14, sizeof(longest));
    query.lower.value = slice_make(longest, sizeof(longest));
    assert_int_equal(collection_range_of_documents(&it.range, ROOT, &query, NULL), STATUS_OK);
    assert_int_equal(it.range.start.size, SHARD_KEY_SIZE_MAX);
    assert_int_equal(it.range.start.data[SHARD_KEY_SIZE_MAX - 1], 0x15);
}

TEST(test_entries_new_documents_must_be_objects) {
    struct slice value;
    assert_int_equal(collection_document_check(S(" {} "), &value, NULL), STATUS_OK);
    expect_bytes(value, S("{}"));
    assert_int_equal(collection_document_check(S("[1]"), NULL, &it.why), STATUS_INVALID_ARGUMENT);
    expect_rejection(&it.why, "INVALID_JSON", "not [1]");
    char deep[COLLECTION_DEPTH_MAX + 1];
    memset(deep, '[', sizeof(deep));
    assert_int_equal(collection_document_check(slice_make(deep, sizeof(deep)), NULL, &it.why),
                     STATUS_INVALID_ARGUMENT);
    expect_rejection(&it.why, "TOO_DEEP", "256 levels");
}
