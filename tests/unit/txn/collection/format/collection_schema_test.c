// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/txn/collection/format/format_kit.h"

#define SCHEMA(format, next, indexes, dropped) \
    "{'format':" #format ",'next':" #next ",'indexes':[" indexes "],'dropped':[" dropped "]}"
#define INDEX(id, name, type, ready, more)                                        \
    "{'id':" #id ",'name':'" name "','fields':[['t','" type "']],'unique':false," \
    "'ready':" #ready more "}"
#define MARK ",'loose_times':true"
#define OLD  INDEX(3, "i", "time", false, MARK)

// Releases the old schema.
static struct collection_schema *expect_text(struct collection_schema *old,
                                             struct collection_schema *schema, const char *text) {
    expect_bytes(schema->text, J(text));
    collection_schema_unref(old);
    return schema;
}

TEST(test_schema_steps_print_what_release_0_5_reads) {
    struct collection_schema *it = kit_schema(false, "t", "time", NULL);
    expect_bytes(it->key, L("\0\0\0\1\2c\0\2schema\0"));
    expect_bytes(it->indexes[0].prefix, L("\0\0\0\1\2c\0\2index\0\x15\1"));
    it = expect_text(NULL, it, SCHEMA(1, 2, INDEX(1, "i", "time", false, MARK), ""));
    it = expect_text(it, collection_schema_complete(it, 1),
                     SCHEMA(1, 2, INDEX(1, "i", "time", true, MARK), ""));
    it = expect_text(it, collection_schema_drop(it, 1), SCHEMA(1, 2, "", "1"));
    it = expect_text(it, collection_schema_forget(it, (uint64_t[]){7, 1}, 2), SCHEMA(1, 2, "", ""));
    it = expect_text(it, collection_schema_raise(it), SCHEMA(2, 2, "", ""));
    collection_schema_unref(it);
    collection_schema_unref(expect_text(NULL, kit_schema(false, "t", "int64", NULL),
                                        SCHEMA(2, 2, INDEX(1, "i", "int64", false, ""), "")));
}

TEST(test_schema_other_values_are_not_schemas) {
    const char *const texts[] = {"",
                                 "[]",
                                 "{'format':1}",
                                 "{'format':3}",
                                 SCHEMA(1, 3, OLD, ""),
                                 SCHEMA(1, 4, OLD "," OLD, ""),
                                 SCHEMA(1, 4, OLD, "3"),
                                 SCHEMA(1, 4, "7", ""),
                                 SCHEMA(1, 4, INDEX(1, "i", "int64", true, ""), ""),
                                 SCHEMA(2, 4, INDEX(1, "i", "uuid", true, ""), "")};
    struct collection_schema *schema = NULL;
    for (size_t i = 0; i < sizeof(texts) / sizeof(*texts); i++) {
        assert_int_equal(collection_schema_parse(ROOT, J(texts[i]), &schema), STATUS_CORRUPT);
    }
    assert_int_equal(collection_schema_parse(ROOT, J(SCHEMA(3, 1, "", "")), &schema),
                     STATUS_NOT_SUPPORTED);
}

// Returns the kind of the step from a fixed schema, or -1 if it is refused.
static int step_to(const char *text, const char *stored) {
    struct collection_schema *old = NULL;
    struct collection_step step;
    struct collection_rejection why;
    assert_int_equal(collection_schema_parse(ROOT, J(SCHEMA(1, 4, OLD, "1,2")), &old), STATUS_OK);
    const enum status st = collection_schema_check_step(old, J(text), &step, &why);
    collection_schema_unref(old);
    if (st != STATUS_OK) {
        expect_rejection(&why, "", "create_index");
        return -1;
    }
    expect_bytes(step.after->text, J(stored != NULL ? stored : text));
    collection_schema_unref(step.after);
    return (int)step.kind;
}

TEST(test_schema_a_client_may_take_one_step) {
    assert_int_equal(step_to(" " SCHEMA(1.0, 4, OLD, "1, 2"), NULL), COLLECTION_STEP_NONE);
    assert_int_equal(step_to(SCHEMA(1, 5, OLD "," INDEX(4, "j", "string", false, ""), "1,2"), NULL),
                     COLLECTION_STEP_ADD);
    assert_int_equal(step_to(SCHEMA(1, 4, INDEX(3, "i", "time", true, MARK), "1,2"), NULL),
                     COLLECTION_STEP_COMPLETE);
    assert_int_equal(step_to(SCHEMA(1, 4, "", "1,2,3"), NULL), COLLECTION_STEP_DROP);
    assert_int_equal(step_to(SCHEMA(1, 4, OLD, "2"), NULL), COLLECTION_STEP_FORGET);
    assert_int_equal(step_to(SCHEMA(2, 4, OLD, "1,2"), NULL), COLLECTION_STEP_RAISE);
}

// The Go client of release 0.5 drops the members that it does not know.
TEST(test_schema_a_lost_mark_is_restored) {
    assert_int_equal(
        step_to(SCHEMA(1, 4, INDEX(3, "i", "time", false, ""), "2"), SCHEMA(1, 4, OLD, "2")),
        COLLECTION_STEP_FORGET);
}

TEST(test_schema_other_changes_are_refused) {
    const char *const texts[] = {"{}",
                                 SCHEMA(1, 5, OLD, "1,2"),
                                 SCHEMA(1, 4, "", "1,2"),
                                 SCHEMA(1, 4, "", "2,3"),
                                 SCHEMA(1, 4, OLD, "1,2,2"),
                                 SCHEMA(2, 4, OLD, "1"),
                                 SCHEMA(1, 4, INDEX(3, "i", "string", false, ""), "1,2"),
                                 SCHEMA(1, 4, INDEX(3, "j", "time", false, ""), "1,2"),
                                 SCHEMA(1, 4, INDEX(3, "i", "time", true, ""), "1"),
                                 SCHEMA(1, 5, OLD "," INDEX(4, "j", "string", true, ""), "1,2"),
                                 SCHEMA(1, 5, OLD "," INDEX(4, "i", "string", false, ""), "1,2"),
                                 SCHEMA(1, 5, INDEX(2, "j", "string", false, "") "," OLD, "1")};
    for (size_t i = 0; i < sizeof(texts) / sizeof(*texts); i++) {
        assert_int_equal(step_to(texts[i], NULL), -1);
    }
}

TEST(test_schema_definitions_are_checked) {
    struct collection_field_text fields[] = {{S("a..b"), S("string[]")}, {S("c"), S("text")}};
    struct collection_definition definition = {S(""), fields, 2, false};
    struct collection_rejection why;
    assert_int_equal(collection_definition_check(&definition, &why), STATUS_INVALID_ARGUMENT);
    expect_rejection(&why, "", "the name");
    definition.name = S("i");
    assert_int_equal(collection_definition_check(&definition, &why), STATUS_INVALID_ARGUMENT);
    expect_rejection(&why, "", "\"a..b\" is not a path");
    fields[0].path = S("a.b");
    assert_int_equal(collection_definition_check(&definition, &why), STATUS_INVALID_ARGUMENT);
    expect_rejection(&why, "", "unknown type \"text\"");
    fields[1].type = S("time[]");
    assert_int_equal(collection_definition_check(&definition, &why), STATUS_INVALID_ARGUMENT);
    expect_rejection(&why, "", "only one array field");
}

TEST(test_schema_the_number_of_indexes_is_limited) {
    struct collection_schema *schema = kit_schema(false, "a", "string", NULL);
    struct collection_schema *next = NULL;
    struct collection_field_text field = {S("a"), S("string")};
    struct collection_definition definition = {S("i"), &field, 1, false};
    assert_int_equal(collection_schema_add(schema, &definition, &next, NULL),
                     STATUS_ALREADY_EXISTS);
    assert_true(collection_definition_matches(&definition, &schema->indexes[0]));
    field.type = S("string[]");
    assert_false(collection_definition_matches(&definition, &schema->indexes[0]));
    for (uint32_t i = 1; i < COLLECTION_INDEXES_MAX; i++) {
        const uint8_t name = (uint8_t)i;
        definition.name = slice_make(&name, 1);
        assert_int_equal(collection_schema_add(schema, &definition, &next, NULL), STATUS_OK);
        collection_schema_unref(schema);
        schema = next;
    }
    definition.name = S("last");
    assert_int_equal(collection_schema_add(schema, &definition, &next, NULL),
                     STATUS_FAILED_PRECONDITION);
    collection_schema_unref(schema);
}
