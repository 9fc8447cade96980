// SPDX-License-Identifier: Apache-2.0
// The schema cache: writes avoid the schema's shard, and still never miss a change.
#include "tests/unit/txn/collection/collection_fixture.h"

enum { TRUST_MS = 60 * SECOND };

static uint32_t document_count;

static struct request *insert_through(uint32_t node, struct slice text) {
    const char *name = (const char *)printed("%u", document_count++).data;
    return wait_for(start_write(
        node, 0, (struct collection_write){COLLECTION_INSERT, doc_key(name), .json = text}));
}

// Tells whether an update that changes no entry involves the schema's shard.
static bool update_spans_shards(void) {
    const struct gateway *gateway = node_core_gateway(fleet->nodes[2].core);
    const uint64_t before = gateway_stats(gateway).two_phase;
    const struct collection_write write = {COLLECTION_UPDATE, doc_key("ann"), .json = json("{}")};
    expect_end(wait_for(start_write(2, 0, write)), STATUS_OK, "");
    return gateway_stats(gateway).two_phase > before;
}

static int setup_warm(void **state) {
    (void)collection_setup(state);
    create_index("email", "email", "string", true);
    insert("ann", json("{'email':'a'}"));
    warm_up(2);
    assert_false(update_spans_shards());
    return 0;
}

TEST_FIXTURE(setup_warm, collection_teardown);

TEST(test_a_gateway_with_an_old_schema_maintains_a_new_index) {
    create_index("city", "city", "string", true);
    expect_end(insert_through(2, json("{'city':'x'}")), STATUS_OK, "");
    assert_true(stored(entry_key(2, "x")).found);
    assert_true(update_spans_shards());
    warm_up(2);
    assert_false(update_spans_shards());
}

TEST(test_a_dropped_index_rejects_nothing_and_gets_no_entries) {
    drop_index("email");
    expect_end(insert_through(2, json("{'email':1}")), STATUS_OK, "");
    expect_end(insert_through(2, json("{'email':'b'}")), STATUS_OK, "");
    assert_string_equal(entries(), "");
}

TEST(test_a_deleted_collection_gets_no_entries) {
    expect_end(run_mutation((struct command_mutation){COMMAND_DELETE_RANGE, ROOT,
                                                      .value = KEY("\2c\0\xff")}),
               STATUS_OK, "");
    expect_end(insert_through(2, json("{'email':'b'}")), STATUS_OK, "");
    assert_string_equal(entries(), "");
}

TEST(test_trust_ends_after_a_minute_unless_it_is_used) {
    for (int i = 0; i < 4; i++) {
        fleet_run(fleet, TRUST_MS / 3);
        assert_false(update_spans_shards());
    }
    fleet_run(fleet, TRUST_MS + SECOND);
    assert_true(update_spans_shards());
}

// Only a load gives the shard a cutoff before its first index.
TEST_WITH(test_a_busy_name_is_trusted_on_one_shard_and_misses_no_index, collection_setup_whole,
          collection_teardown) {
    const struct shard_id shard =
        gateway_shard_of(node_core_gateway(fleet->nodes[1].core), ROOT)->id;
    struct apply *apply = node_core_apply(fleet->nodes[1].core);
    for (int i = 0; i < 32; i++) {
        if (i == 8) { assert_int_equal(apply_fence(apply, shard)->cutoff.v, 0); }
        expect_end(insert_through(2, json("{}")), STATUS_OK, "");
    }
    assert_int_not_equal(apply_fence(apply, shard)->cutoff.v, 0);
    create_index("city", "city", "string", true);
    expect_end(insert_through(2, json("{'city':'x'}")), STATUS_OK, "");
    assert_true(stored(entry_key(1, "x")).found);
}

TEST_WITH(test_a_cached_absence_does_not_hide_a_first_index, collection_setup,
          collection_teardown) {
    insert("ann", json("{}"));
    warm_up(2);
    assert_false(update_spans_shards());
    create_index("email", "email", "string", true);
    const struct command_mutation bob = {COMMAND_PUT, doc_key("bob"),
                                         .value = json("{'email':'b'}")};
    expect_end(wait_for(start_commit(
                   2, 0, (struct command_commit){.mutation_count = 1, .mutations = &bob})),
               STATUS_OK, "");
    assert_true(stored(entry_key(1, "b")).found);
}
