// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/document.h"

#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/field_value.h"
#include "tests/lib/test.h"

#define UUID "00112233-4455-6677-8899-aabbccddeeff"

struct buffers {
    struct buf a;
    struct buf b;
    struct buf text;
};

static int setup(void **state) {
    static struct buffers buffers;
    buf_init(&buffers.a, TEXT_BUF_MAX);
    buf_init(&buffers.b, TEXT_BUF_MAX);
    buf_init(&buffers.text, TEXT_BUF_MAX);
    *state = &buffers;
    return 0;
}

static int teardown(void **state) {
    struct buffers *buffers = *state;
    buf_deinit(&buffers->a);
    buf_deinit(&buffers->b);
    buf_deinit(&buffers->text);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static void expect(struct buf *text, const char *expected) {
    assert_string_equal(text_string(text), expected);
    buf_reset(text);
}

static struct slice parse(struct buf *out, const char *typed) {
    buf_reset(out);
    assert_int_equal(document_key_parse(slice_from_string(typed), out, NULL), STATUS_OK);
    return buf_slice(out);
}

TEST(test_a_printed_key_reads_back) {
    static const struct {
        const char *typed, *tuple, *text, *json;
    } cases[] = {
        {"7", "[7]", "7", "7"},
        {"-7", "[-7]", "-7", "-7"},
        {"\"7\"", "[\"7\"]", "\"7\"", "\"7\""},
        {"007", "[\"007\"]", "007", "\"007\""},
        {"-0", "[\"-0\"]", "-0", "\"-0\""},
        {"1.5", "[\"1.5\"]", "1.5", "\"1.5\""},
        {"null", "[\"null\"]", "null", "\"null\""},
        {"\"ann\"", "[\"ann\"]", "ann", "\"ann\""},
        {"\"\"", "[\"\"]", "\"\"", "\"\""},
        {" a", "[\" a\"]", "\" a\"", "\" a\""},
        {"a\\b", "[\"a\\\\b\"]", "\"a\\\\b\"", "\"a\\\\b\""},
        {"\"[1]\"", "[\"[1]\"]", "\"[1]\"", "\"[1]\""},
        {"('eu', 7)", "[\"eu\",7]", "[\"eu\",7]", "[\"eu\",7]"},
        {"[[1]]", "[[1]]", "[[1]]", "[[1]]"},
        {"[true]", "[true]", "[true]", "[true]"},
        {"9007199254740993", "[{\"int\":\"9007199254740993\"}]", "9007199254740993",
         "{\"int\":\"9007199254740993\"}"},
        {"{\"bytes\":\"00\"}", "[{\"bytes\":\"00\"}]", "{\"bytes\":\"00\"}", "{\"bytes\":\"00\"}"},
    };
    struct buffers *it = *state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        const struct slice primary = parse(&it->a, cases[i].typed);
        assert_true(tuple_text_format(primary, &it->text));
        expect(&it->text, cases[i].tuple);
        document_key_add_text(&it->text, primary);
        expect(&it->text, cases[i].text);
        assert_true(document_key_add_json(&it->text, primary));
        expect(&it->text, cases[i].json);
        assert_true(slice_equal(parse(&it->b, cases[i].text), primary));
        buf_reset(&it->b);
        assert_int_equal(document_key_of_json(slice_from_string(cases[i].json), &it->b, NULL),
                         STATUS_OK);
        assert_true(slice_equal(buf_slice(&it->b), primary));
    }
}

TEST(test_a_malformed_key_is_refused) {
    static const char *const keys[] = {"[1", "[]", "\"a", "{id}", "\xff", "\"a\",1"};
    struct buffers *it = *state;
    for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++) {
        assert_int_equal(document_key_parse(slice_from_string(keys[i]), &it->a, NULL),
                         STATUS_INVALID_ARGUMENT);
    }
}

TEST(test_twins_are_mutual) {
    static const char *const pairs[][2] = {{"7", "\"7\""},
                                           {"9007199254740993", "\"9007199254740993\""},
                                           {UUID, "{\"uuid\":\"" UUID "\"}"}};
    struct buffers *it = *state;
    for (size_t i = 0; i < 2 * sizeof(pairs) / sizeof(pairs[0]); i++) {
        buf_reset(&it->b);
        assert_true(document_key_twin(parse(&it->a, pairs[i / 2][i % 2]), &it->b));
        assert_true(slice_equal(buf_slice(&it->b), parse(&it->a, pairs[i / 2][1 - i % 2])));
    }
    assert_false(document_key_twin(parse(&it->a, "007"), &it->b));
    assert_false(document_key_twin(parse(&it->a, "[7,8]"), &it->b));
}

TEST(test_layouts_change_only_whitespace) {
    struct buffers *it = *state;
    const struct slice json =
        SLICE_LITERAL(" {\"a b\\\"\" :\n[1.50e0, {}],\t\"c\":\"\xc2\x9b\"}\n");
    document_add_line(&it->text, json);
    expect(&it->text, "{\"a b\\\"\":[1.50e0,{}],\"c\":\"\xc2\x9b\"}");
    document_add_line(&it->text, SLICE_LITERAL("{\"a\": 1}"));
    expect(&it->text, "{\"a\": 1}");
    document_add_safely(&it->text, json);
    expect(&it->text, "{\"a b\\\"\":[1.50e0,{}],\"c\":\"\\u009b\"}");
    document_add_indented(&it->text, json);
    expect(&it->text, "{\n  \"a b\\\"\": [\n    1.50e0,\n    {}\n  ],\n  \"c\": \"\\u009b\"\n}");
}

TEST(test_what_is_no_document_becomes_base64) {
    struct buffers *it = *state;
    text_add_string(&it->text, "{");
    document_add_key_member(&it->text, SLICE_LITERAL("x"));
    document_add_member(&it->text, "document", SLICE_LITERAL("{}},"));
    expect(&it->text, "{\"key_base64\":\"eA==\",\"document_base64\":\"e319LA==\"");
}

TEST(test_paths_build_nested_objects) {
    static const char *const paths[] = {"a.b.c", "a.b.d", "a.bb.c", "a.e", "ab", "f.g"};
    struct buffers *it = *state;
    struct document_builder builder = {.out = &it->text};
    document_builder_member(&builder, SLICE_LITERAL("x.y"), false);
    text_add_string(&it->text, "null");
    for (size_t i = 0; i < sizeof(paths) / sizeof(paths[0]); i++) {
        document_builder_member(&builder, slice_from_string(paths[i]), true);
        text_addf(&it->text, "%zu", i);
    }
    document_builder_finish(&builder);
    expect(&it->text, "{\"x.y\":null,\"a\":{\"b\":{\"c\":0,\"d\":1},\"bb\":{\"c\":2},\"e\":3},"
                      "\"ab\":4,\"f\":{\"g\":5}}");
}

TEST(test_cells_get_their_declared_types) {
    static const struct {
        const char *type, *cell, *json;  // NULL = refused
    } cases[] = {
        {"string", " 007\"", "\" 007\\\"\""},
        {"int64", " +09223372036854775807 ", "9223372036854775807"},
        {"integer", "-5.0", "-5"},
        {"integer", "0", "0"},
        {"integer", "5.000", NULL},
        {"integer", "5.5", NULL},
        {"integer", "1,234", NULL},
        {"integer", "-", NULL},
        {"int64", "1.23457E+15", NULL},
        {"number", "-.50", "-0.50"},
        {"number", "5.", "5"},
        {"number", "1.5E+3", "1.5E+3"},
        {"number", "1e", NULL},
        {"number", "3,5", NULL},
        {"number", "NaN", NULL},
        {"boolean", "TRUE", "true"},
        {"boolean", "f", "false"},
        {"boolean", "2", NULL},
        {"time", " 2030-01-01 00:00+01 ", "\"2030-01-01 00:00+01\""},
        {"string[]", "[\"a\", \"b\"]", "[\"a\",\"b\"]"},
        {"string[]", "{a,\"b, \\\"c\",NULL,\"NULL\"}", "[\"a\",\"b, \\\"c\",null,\"NULL\"]"},
        {"string[]", "{}", "[]"},
        {"integer[]", "{1, 2}", "[1,2]"},
        {"integer[]", "{1,x}", NULL},
        {"string[]", "{a,}", NULL},
        {"string[]", "{{a}}", NULL},
        {"string[]", "{\"a\":1}", NULL},
        {"string[]", "a,b", NULL},
    };
    struct buffers *it = *state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        enum collection_type type = COLLECTION_TYPE_STRING;
        bool is_array = false;
        assert_true(collection_type_parse(slice_from_string(cases[i].type), &type, &is_array));
        buf_reset(&it->text);
        const enum status st = (is_array ? field_value_convert_array : field_value_convert)(
            type, slice_from_string(cases[i].cell), &it->text, NULL);
        assert_int_equal(st, cases[i].json != NULL ? STATUS_OK : STATUS_INVALID_ARGUMENT);
        if (cases[i].json != NULL) { expect(&it->text, cases[i].json); }
    }
}
