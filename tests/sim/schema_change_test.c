// SPDX-License-Identifier: Apache-2.0
// An index is created while a writer relies on its cached schema, and one request is delayed. Each
// case needs one rule of docs/internals/protocols/schema-changes.md.
#include "tests/unit/txn/collection/collection_fixture.h"
#include "txn/gateway/gateway_cutoff.h"

enum { OUTSIDE = THIRD + 1, CHANGER = 1, WRITER = 2, RECEIVER = 3, CITY_ID = 2 };

static struct {
    enum command_kind kind;
    uint64_t shard;
    struct bytes *body;  // the first such request
} held;

static bool is_held(enum peer_message_type type, struct slice body) {
    struct command_request request;
    if (type != PEER_REQUEST || command_request_decode(body, &request) != STATUS_OK ||
        request.kind != held.kind || request.shard.v != held.shard) {
        return false;
    }
    if (held.body == NULL) { held.body = bytes_copy(body); }
    return true;
}

static void hold(enum command_kind kind, uint64_t shard) {
    held.kind = kind;
    held.shard = shard;
    fleet->drops = is_held;
}

static void deliver(uint32_t from) {
    fleet->drops = NULL;
    assert_int_equal(node_core_on_message(fleet->nodes[RECEIVER].core, (struct node_id){from},
                                          PEER_REQUEST, held.body, bytes_slice(held.body)),
                     STATUS_OK);
    fleet->nodes[RECEIVER].touched = true;
    bytes_unref(held.body);
    held.body = NULL;
}

static struct request *start_index(void) {
    static const struct collection_field_text field = {{(const uint8_t *)"city", 4},
                                                       {(const uint8_t *)"string", 6}};
    return start_call(
        CHANGER, &(struct collection_call){COLLECTION_CALL_CHANGE,
                                           .change.definition = {field.path, &field, 1, true}});
}

static struct request *start_put(const char *name, const char *text, uint32_t key_count) {
    const struct command_mutation puts[] = {{COMMAND_PUT, doc_key(name), .value = json(text)},
                                            {COMMAND_PUT, LOW, .value = json("1")}};
    return start_commit(WRITER, 0,
                        (struct command_commit){.mutation_count = key_count, .mutations = puts});
}

static void expect_indexed(struct request *put, struct request *change) {
    expect_end(wait_for(change), STATUS_OK, "");
    create_index("city", "city", "string", true);
    expect_end(wait_for(put != NULL ? put : start_put("bob", "{'city':'x'}", 1)), STATUS_OK, "");
    assert_true(stored(entry_key(CITY_ID, "x")).found);
}

// RECEIVER leads the schema's shard, and OUTSIDE, which has no key of the collection. The former
// also holds the range of the new index, so that adding it commits on one shard.
static int setup_writer(void **state) {
    (void)collection_setup_whole(state);
    split_at(KEY("\2c\0\2i"), RIGHT, WRITER);
    split_at(KEY("\2c\0\2index\0\x15\2"), THIRD, RECEIVER);
    split_at(KEY("\2d"), OUTSIDE, RECEIVER);
    create_index("email", "email", "string", true);
    warm_up(WRITER);
    for (int i = 0; i < 3; i++) {
        expect_end(wait_for(start_put("ann", "{}", 2)), STATUS_OK, "");
        fleet_run(fleet, SECOND);
    }
    return 0;
}

TEST_FIXTURE(setup_writer, collection_teardown);

TEST(test_a_writer_with_an_old_schema_is_refused) {
    expect_indexed(NULL, start_index());
}

// The last prepare decides the commit timestamp, and its shard gets no cutoff.
TEST(test_a_change_waits_for_a_writer_that_is_partly_prepared) {
    hold(COMMAND_PREPARE, OUTSIDE);
    struct request *put = start_put("bob", "{'city':'x'}", 2);
    AWAIT(held.body != NULL)
    fleet_run(fleet, 30);
    struct request *change = start_index();
    fleet_run(fleet, 80);  // enough for the change, but not for a recovery to abort the writer
    deliver(WRITER);
    expect_indexed(put, change);
}

// Meanwhile, the writer reads the old schema above the cutoff, and trusts it again.
TEST(test_a_change_that_arrives_after_its_cutoff_starts_again) {
    gateway_set_cutoff_lead(node_core_gateway(fleet->nodes[CHANGER].core), 200000);
    hold(COMMAND_COMMIT, THIRD);
    struct request *change = start_index();
    AWAIT(held.body != NULL)
    for (int i = 0; i < 5; i++) {
        fleet_run(fleet, 100);
        expect_end(wait_for(start_put("ann", "{}", 1)), STATUS_OK, "");
    }
    deliver(CHANGER);
    expect_indexed(NULL, change);
}
