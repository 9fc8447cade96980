// SPDX-License-Identifier: Apache-2.0
// The shapes of keys that gateways and replicas must agree on.
#include "txn/command/command_collection.h"

#include "tests/lib/test.h"

#define KEY(text) SLICE_LITERAL("\0\0\0\1" text)

TEST(test_only_a_name_and_the_word_schema_make_a_schema_key) {
    assert_true(command_is_schema_key(KEY("\2users\0\2schema\0")));
    assert_true(command_is_schema_key(KEY("\2\0\2schema\0")));
    assert_true(command_is_schema_key(KEY("\2a\0\377b\0\2schema\0")));
    assert_false(command_is_schema_key(KEY("\2users\0\2doc\0\2schema\0")));
    assert_false(command_is_schema_key(KEY("\2users\0\2schema\0\25\1")));
    assert_false(command_is_schema_key(KEY("\1users\0\2schema\0")));
    assert_false(command_is_schema_key(KEY("\2schema\0")));
}

TEST(test_documents_entries_and_schemas_are_keys_of_a_collection) {
    assert_true(command_is_collection_key(KEY("\2c\0\2doc\0")));
    assert_true(command_is_collection_key(KEY("\2c\0\2doc\0\25\7")));
    assert_true(command_is_collection_key(KEY("\2c\0\2index\0\25\1")));
    assert_true(command_is_collection_key(KEY("\2c\0\2index\0\34\1\0\0\0\0\0\0\0\2x\0")));
    assert_true(command_is_collection_key(KEY("\2c\0\2schema\0")));
    assert_false(command_is_collection_key(KEY("\2c\0\2doc\0\377s\0")));
    assert_false(command_is_collection_key(KEY("\2c\0\2index\0")));
    assert_false(command_is_collection_key(KEY("\2c\0\2index\0\24")));
    assert_false(command_is_collection_key(KEY("\2c\0\2index\0\2email\0")));
    assert_false(command_is_collection_key(KEY("\2c\0\2schema\0\25\1")));
    assert_false(command_is_collection_key(KEY("\2c\0")));
    assert_false(command_is_collection_key(KEY("\2c")));
    assert_false(command_is_collection_key(KEY("")));
}

static bool cuts(struct slice start, struct slice end) {
    return command_changes_collection(
        &(struct command_mutation){COMMAND_DELETE_RANGE, start, .value = end});
}

TEST(test_a_range_changes_a_collection_only_if_a_bound_cuts_it) {
    assert_false(cuts(KEY(""), KEY("z")));
    assert_false(cuts(KEY("\2c\0\2doc\0"), KEY("\2c\0\2schema\0\0")));
    assert_true(cuts(KEY("\2c\0\2doc\0\0"), KEY("z")));
    assert_true(cuts(KEY(""), KEY("\2c\0\2schema\0")));
    assert_true(slice_equal(command_collection_cut_by(KEY("\2c\0\2i")), KEY("\2c\0")));
}

TEST(test_the_key_of_an_outbox_message_is_not_written) {
    struct command_mutation mutation = {COMMAND_EMIT, .key = KEY("\2c\0\2doc\0\25\7")};
    assert_false(command_changes_collection(&mutation));
    mutation.kind = COMMAND_MERGE;
    assert_true(command_changes_collection(&mutation));
}
