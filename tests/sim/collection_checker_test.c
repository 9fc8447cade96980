// SPDX-License-Identifier: Apache-2.0
// The checker accepts a correct history, and finds each kind of fault that is planted in it.
#include "tests/sim/collection_checker.h"

#include "tests/lib/test.h"

#include <string.h>

// The index "u" is ready at 5. Operation 1 inserts document 1 at 10, operation 2 adds to it at 20,
// and operation 3 is rejected as a duplicate. A find at 15 returns the first version.
static struct model_history history;
static const struct model_document first = {true, .op = 1, .n = 1, .u = 7, .version = 10};
static const struct model_document second = {true, .op = 2, .n = 3, .u = 7};
static const struct model_schema schema = {1, 2, .ids[MODEL_U] = 1, .is_ready[MODEL_U] = true};

static void store(struct model_key key, uint64_t at, struct slice value) {
    model_history_add_version(
        &history,
        (struct model_version){key, at, .value = value.size > 0 ? bytes_copy(value) : NULL});
}

static void store_document(uint32_t number, uint64_t at, struct model_document document) {
    const struct model_text text = model_document_text(&document);
    store(model_document_key(number), at, slice_from_string(text.bytes));
}

static void store_entry(int32_t u, uint64_t at, uint32_t number) {
    const struct model_document document = {true, .u = u};
    const struct model_key primary = model_primary(number);
    store(model_derive(&schema, MODEL_U, &document, number).items[0].key, at,
          number != 0 ? model_key_slice(&primary) : SLICE_EMPTY);
}

static struct model_op *add_op(struct model_write write, enum model_end end, uint64_t at) {
    const struct model_op op = {{write}, 1, .end = end, .timestamp = at, .reason = "DUPLICATE"};
    const uint32_t number = model_history_add_op(&history, &op);
    return &history.ops[number - 1];
}

static int setup(void **state) {
    (void)state;
    history = (struct model_history){0};
    const struct model_text text = model_schema_text(&schema);
    store(model_schema_key(), 5, slice_from_string(text.bytes));
    store_document(1, 10, first);
    store_entry(7, 10, 1);
    store_document(1, 20, second);
    add_op((struct model_write){MODEL_INSERT, 1, .values = first}, MODEL_COMMITTED, 10);
    add_op((struct model_write){MODEL_UPDATE, 1, {.op = 2, .n = 2}, .patched = ""}, MODEL_UNKNOWN,
           0);
    add_op((struct model_write){MODEL_PUT, 2, .values = {true, 3, .u = 7}}, MODEL_REJECTED, 25);
    model_history_add_find(&history,
                           &(struct model_find){MODEL_U, 7, 7, .is_complete = true, .snapshot = 15,
                                                .count = 1, .numbers = {1}, .documents = {first}});
    return 0;
}

static int teardown(void **state) {
    (void)state;
    model_history_deinit(&history);
    return 0;
}

static void expect(const char *text) {
    const char *violation = model_history_check(&history);
    assert_non_null(violation);
    if (strstr(violation, text) == NULL) { fail_msg("%s", violation); }
}

TEST_FIXTURE(setup, teardown);

TEST(test_a_correct_history_passes) {
    assert_null(model_history_check(&history));
}

TEST(test_entries_have_the_documented_bytes) {
    const struct model_schema both = {.ids = {[MODEL_PU] = 3}};
    const struct model_document document = {true, .p = 2};
    const struct model_key key = model_derive(&both, MODEL_PU, &document, 9).items[0].key;
    assert_true(
        slice_equal(model_key_slice(&key), SLICE_LITERAL("\2c\0\2index\0\x15\3\x15\2\0\x15\x09")));
}

TEST(test_an_entry_that_is_missing_for_a_moment_fails) {
    store_entry(7, 12, 0);
    store_entry(7, 13, 1);
    expect("lacks an entry");
}

TEST(test_a_stale_entry_fails) {
    store_entry(8, 12, 1);
    expect("no document implies");
}

TEST(test_an_entry_with_another_expiry_fails) {
    history.versions[2].expires = 99;
    expect("expires at another time");
}

TEST(test_a_duplicate_fails) {
    history.ops[2].end = MODEL_UNKNOWN;
    store_document(2, 30, history.ops[2].writes[0].values);
    expect("unique value of another");
}

TEST(test_an_addition_that_applies_twice_fails) {
    store_document(1, 30, (struct model_document){true, .op = 2, .n = 5, .u = 7});
    expect("and also at");
}

TEST(test_a_wrong_sum_fails) {
    history.ops[1].writes[0].values.n = 1;
    expect("differs from its result");
}

TEST(test_a_lost_write_fails) {
    add_op((struct model_write){MODEL_DELETE, .number = 1}, MODEL_COMMITTED, 30);
    expect("differs from its result");
}

TEST(test_a_write_with_a_false_condition_fails) {
    history.ops[1].writes[0].if_version = 9;
    expect("CONDITION_FAILED");
}

TEST(test_a_wrong_returned_document_fails) {
    history.ops[1].writes[0].has_returned = true;
    history.ops[1].writes[0].returned = first;
    expect("returned another");
}

TEST(test_a_rejected_write_that_applies_fails) {
    store_document(2, 30, history.ops[2].writes[0].values);
    expect("failed, but applied");
}

TEST(test_a_rejection_without_cause_fails) {
    history.ops[2].writes[0].values.u = 8;
    expect("without cause");
}

TEST(test_an_unrequested_delete_fails) {
    store(model_document_key(1), 30, SLICE_EMPTY);
    expect("nobody deleted");
}

TEST(test_a_find_that_misses_a_document_fails) {
    history.finds[0].count = 0;
    expect("missed a document");
}

TEST(test_a_find_of_another_snapshot_fails) {
    history.finds[0].snapshot = 20;
    expect("wrong version");
}

TEST(test_a_stale_strong_find_fails) {
    history.finds[0].floors[1] = 20;
    expect("missed an acknowledged write");
}
