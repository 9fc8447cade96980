// SPDX-License-Identifier: Apache-2.0
#include "dataplane/codec/json_edit.h"

#include "tests/lib/test.h"

#include <string.h>

// JSON in these tests has single quotes.
struct text {
    char data[200];
};

static struct slice json(struct text *to, const char *text) {
    size_t size = 0;
    for (; text[size] != '\0'; size++) {
        to->data[size] = (char)(text[size] == '\'' ? '"' : text[size]);
    }
    return slice_make(to->data, size);
}
#define J(literal) json(&(struct text){{0}}, literal)

static void expect_output(struct buf *out, const char *expected) {
    if (!slice_equal(buf_slice(out), J(expected))) {
        fail_msg("got %.*s instead of %s", (int)out->size, (const char *)out->data, expected);
    }
    buf_deinit(out);
}

static void expect_patched(const char *target, const char *patch, const char *expected) {
    struct buf out;
    buf_init(&out, 1000);
    assert_int_equal(json_merge_patch(&out, J(target), J(patch)), STATUS_OK);
    expect_output(&out, expected);
}

TEST(test_json_a_patch_keeps_the_bytes_of_other_fields) {
    expect_patched("{ 'x' : 1.50 , 'a':1 , 'y':'\\u0041' }", "{'a':[null],'z':1,'b':2}",
                   "{ 'x' : 1.50 , 'a':[null] , 'y':'\\u0041','z':1,'b':2 }");
    expect_patched("{'a':1, 'b':2, 'c':3}", "{'a':null,'c':null}", "{ 'b':2}");
    expect_patched("{'a':1}", "{'a':null,'b':{'c':null,'d':{}}}", "{'b':{'d':{}}}");
    expect_patched("{'a':{'b':1e400,'c':2}}", "{'a':{'c':null}}", "{'a':{'b':1e400}}");
}

TEST(test_json_a_patch_does_not_uncover_a_duplicate) {
    expect_patched("{'a':1,'b':0,'\\u0061':2}", "{'a':null}", "{'b':0}");
    expect_patched("{'a':{'x':1},'a':{'y':2}}", "{'a':null,'a':{'z':3}}", "{'a':{'y':2,'z':3}}");
}

TEST(test_json_a_failed_patch_appends_nothing) {
    struct buf patch;
    struct buf out;
    buf_init(&patch, 10000);
    buf_init(&out, 8);
    assert_int_equal(json_merge_patch(&out, J("{'a':1}"), J("{'b':2}")), STATUS_RESOURCE_EXHAUSTED);
    expect_output(&out, "");
    for (int i = 0; i < 2 * JSON_EDIT_DEPTH_MAX + 1; i++) {
        const char *part = i < JSON_EDIT_DEPTH_MAX    ? "{'a':"
                           : i == JSON_EDIT_DEPTH_MAX ? "{}"
                                                      : "}";
        assert_int_equal(buf_append(&patch, J(part)), STATUS_OK);
    }
    buf_init(&out, 10000);
    assert_int_equal(json_merge_patch(&out, J("{}"), buf_slice(&patch)), STATUS_INVALID_ARGUMENT);
    expect_output(&out, "");
    buf_deinit(&patch);
}

static void expect_added(const char *target, const char *path, const char *amount,
                         const char *expected) {
    struct buf out;
    buf_init(&out, 1000);
    assert_int_equal(json_add(&out, J(target), J(path), J(amount), &(enum json_add_failure){0}),
                     STATUS_OK);
    expect_output(&out, expected);
}

static void expect_refused(const char *target, const char *path, const char *amount,
                           enum json_add_failure expected) {
    struct buf out;
    enum json_add_failure failure = JSON_ADD_TOO_DEEP;
    buf_init(&out, 1000);
    assert_int_equal(json_add(&out, J(target), J(path), J(amount), &failure),
                     STATUS_INVALID_ARGUMENT);
    assert_int_equal(failure, expected);
    expect_output(&out, "");
}

TEST(test_json_add_is_exact_for_integers) {
    expect_added("{'n': 9223372036854775806 }", "n", "1.0", "{'n': 9223372036854775807 }");
    expect_added("{'n':0.1}", "n", "0.2", "{'n':0.30000000000000004}");
    expect_added("{'n':5,'n':1}", "n", "-1.5", "{'n':5,'n':-0.5}");
    expect_refused("{'n':9223372036854775807}", "n", "1", JSON_ADD_OVERFLOW);
    expect_refused("{'n':-9223372036854775808}", "n", "-1", JSON_ADD_OVERFLOW);
    expect_refused("{'n':1e999}", "n", "0.5", JSON_ADD_OVERFLOW);
    expect_refused("{'n':9007199254740993}", "n", "0.5", JSON_ADD_INEXACT);
}

TEST(test_json_add_creates_what_is_missing) {
    expect_added("{ }", "n", "2", "{'n':2 }");
    expect_added("{'n':null}", "n", "2", "{'n':2}");
    expect_added("{'a':{'x':1}}", "a.b.c", "2", "{'a':{'x':1,'b':{'c':2}}}");
    expect_added("{'a':null,'z':0}", "a.b.'", "2", "{'a':{'b':{'\\'':2}},'z':0}");
    expect_refused("{'n':'1'}", "n", "1", JSON_ADD_NOT_NUMBER);
    expect_refused("{}", "n", "null", JSON_ADD_NOT_NUMBER);
    expect_refused("{'a':[]}", "a.b", "1", JSON_ADD_NOT_OBJECT);
    expect_refused("{'a':1}", "a.b", "1", JSON_ADD_NOT_OBJECT);
}

TEST(test_json_values_compare_regardless_of_spelling) {
    assert_true(
        json_same_value(J("{'b':0,'a':[1.0, 'é'],'b':2}"), J("{'b':2e0,'a':[1,'\\u00e9']}")));
    assert_true(json_same_value(SLICE_EMPTY, J("null")));
    assert_false(json_same_value(SLICE_EMPTY, J("0")));
    assert_false(json_same_value(J("{}"), J("{'a':null}")));
    assert_false(json_same_value(J("{'b':1}"), J("{'a':1}")));
    assert_false(json_same_value(J("[1,2]"), J("[1]")));
    assert_false(json_same_value(J("[1]"), J("[1,2]")));
    assert_false(json_same_value(J("'1'"), J("1")));
    assert_false(json_same_value(J("'ab'"), J("'a'")));
    assert_false(json_same_value(J("9007199254740993"), J("9007199254740992")));
}
