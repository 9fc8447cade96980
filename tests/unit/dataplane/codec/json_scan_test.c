// SPDX-License-Identifier: Apache-2.0
#include "dataplane/codec/json_scan.h"

#include "dataplane/base/mem.h"
#include "tests/lib/test.h"

#include <string.h>

#define S slice_from_string

static void expect_text(struct slice actual, const char *expected) {
    if (!slice_equal(actual, S(expected))) {
        fail_msg("got %.*s instead of %s", (int)actual.size, (const char *)actual.data, expected);
    }
}

static void expect_error(const char *text, enum json_cause cause, size_t offset) {
    struct json_scan scan = {0};
    assert_int_equal(json_scan(&scan, S(text)), STATUS_INVALID_ARGUMENT);
    assert_string_equal(json_cause_text(scan.cause), json_cause_text(cause));
    assert_int_equal(scan.offset, offset);
}

TEST(test_json_errors_have_a_cause_and_an_offset) {
    expect_error(" ", JSON_CAUSE_TRUNCATED, 1);
    expect_error("[1,]", JSON_CAUSE_VALUE, 3);
    expect_error("NaN", JSON_CAUSE_VALUE, 0);
    expect_error("\xef\xbb\xbf{}", JSON_CAUSE_VALUE, 0);
    expect_error("{'a':1}", JSON_CAUSE_NAME, 1);
    expect_error("{\"a\" 1}", JSON_CAUSE_COLON, 5);
    expect_error("[1}", JSON_CAUSE_COMMA, 2);
    expect_error("01", JSON_CAUSE_NUMBER, 1);
    expect_error("[1.]", JSON_CAUSE_NUMBER, 3);
    expect_error("\"a\nb\"", JSON_CAUSE_CONTROL, 2);
    expect_error("\"\\x\"", JSON_CAUSE_ESCAPE, 2);
    expect_error("\"\\u12g4\"", JSON_CAUSE_ESCAPE, 5);
    expect_error("\"0123456789abcdefgh\xed\xa0\x80\"", JSON_CAUSE_UTF8, 19);
    expect_error("{} x", JSON_CAUSE_TRAILING, 3);
}

// A reader of a stream relies on this to ask for more.
TEST(test_json_every_prefix_of_an_object_is_truncated) {
    const struct slice text = S("{\"a\" : [true,null,-1.5e+3,\"\\u00e9\\n😀\"], \"b\":{}}");
    for (size_t size = 0; size < text.size; size++) {
        struct json_scan scan = {0};
        assert_int_equal(json_scan(&scan, slice_make(text.data, size)), STATUS_INVALID_ARGUMENT);
        assert_int_equal(scan.cause, JSON_CAUSE_TRUNCATED);
    }
    struct json_scan scan = {.is_prefix = true};
    assert_int_equal(json_scan(&scan, S(" [1] junk")), STATUS_OK);
    expect_text(scan.value, "[1]");
}

TEST(test_json_depth_is_limited_only_on_request) {
    const size_t depth = 100000;
    char *text = mem_alloc(2 * depth);
    memset(text, '[', depth);
    memset(text + depth, ']', depth);
    assert_int_equal(json_scan_value(slice_make(text, 2 * depth)).size, 2 * depth);
    struct json_scan scan = {.depth_max = 256};
    assert_int_equal(json_scan(&scan, slice_make(text + depth - 256, 512)), STATUS_OK);
    assert_int_equal(json_scan(&scan, slice_make(text + depth - 257, 514)),
                     STATUS_INVALID_ARGUMENT);
    assert_int_equal(scan.cause, JSON_CAUSE_TOO_DEEP);
    text[2 * depth - 1] = '}';
    assert_int_equal(json_scan_value(slice_make(text, 2 * depth)).size, 0);
    mem_free(text);
}

TEST(test_json_lookups_follow_the_last_duplicate) {
    struct json_lookup lookups[] = {{.path = S("a.b")}, {.path = S("a.c")},   {.path = S("a")},
                                    {.path = S("n.x")}, {.path = S("l.x.y")}, {.path = S("c")}};
    struct json_scan scan = {.lookups = lookups, .lookup_count = 6};
    assert_int_equal(json_scan(&scan, S("{\"a\":{\"b\":1,\"c\":2},\"n\":5,\"l\":[{\"x\":1}],"
                                        "\"\\u0061\": {\"c\": 1.50 },\"a.b\":3}")),
                     STATUS_OK);
    expect_text(lookups[0].value, "");
    expect_text(lookups[1].value, "1.50");
    expect_text(lookups[2].value, "{\"c\": 1.50 }");
    expect_text(lookups[3].value, "");
    expect_text(lookups[4].value, "[{\"x\":1}]");
    expect_text(lookups[4].rest, "x.y");
    expect_text(lookups[5].value, "");
    expect_text(json_find(scan.value, S("l.x")), "");
    expect_text(json_find(scan.value, S("n")), "5");
}

TEST(test_json_a_lone_surrogate_is_valid_but_has_no_content) {
    struct buf out;
    buf_init(&out, 100);
    const struct slice lone = json_scan_value(S("\"a\\ud83d\\u0041\""));
    assert_int_equal(json_unquote(&out, lone), STATUS_INVALID_ARGUMENT);
    assert_int_equal(out.size, 0);
    assert_int_equal(json_unquote(&out, S("\"\\ud83d\\uDE00\\u00e9\\t\"")), STATUS_OK);
    expect_text(buf_slice(&out), "😀é\t");
    buf_reset(&out);
    assert_int_equal(json_quote(&out, S("é/\"\\\n\x1f")), STATUS_OK);
    expect_text(buf_slice(&out), "\"é/\\\"\\\\\\n\\u001f\"");
    buf_deinit(&out);
}
