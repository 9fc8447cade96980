// SPDX-License-Identifier: Apache-2.0
// A collection from release 0.5 has a unique index, and an upgrade excludes one node. That node has
// no guard, and cannot tell its exclusion from a partition.
#include "dataplane/base/cluster_version.h"
#include "tests/unit/txn/collection/collection_fixture.h"

enum { EXCLUDED = 3, OLD = CLUSTER_VERSION_COLLECTIONS - 1, TXN = 7 };

#define SCHEMA                                                                              \
    "{'format':1,'next':2,'indexes':[{'id':1,'name':'email','fields':[['email','string']]," \
    "'unique':true,'ready':true}],'dropped':[]}"

static bool are_commits_lost;

static bool drops(enum peer_message_type type, struct slice body) {
    struct command_request request;
    return type == PEER_CATALOG ||
           (are_commits_lost && type == PEER_REQUEST &&
            command_request_decode(body, &request) == STATUS_OK && request.kind == COMMAND_COMMIT);
}

static void as_upgraded(struct node_core_config *config) {
    config->founded_version = OLD;
}

// Node 1 leads the documents, and node 2 leads the entries and the schema.
static int setup_excluded(void **state) {
    const uint32_t version = fleet_version;
    fleet_version = OLD;
    (void)collection_setup_whole(state);
    fleet_version = version;
    fleet->configure = as_upgraded;
    for (uint32_t node = 1; node <= 3; node++) {
        fleet->nodes[node].versions = (struct node_versions){OLD, OLD};
    }
    split_at(KEY("\2c\0\2i"), RIGHT, 2);
    plant((struct command_mutation){COMMAND_PUT, SCHEMA_KEY, .value = json(SCHEMA)});
    are_commits_lost = false;
    fleet->drops = drops;
    fleet->nodes[EXCLUDED].deaf_to_shard = SHARD_CATALOG.v;
    return 0;
}

TEST_FIXTURE(setup_excluded, collection_teardown);

static void upgrade(void) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_raise_version_encode(
        &w, &(struct catalog_raise_version){CLUSTER_VERSION_COLLECTIONS, 3, {{1}, {2}, {3}}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    AWAIT(node_core_cluster_version(fleet->nodes[1].core) > OLD &&
          node_core_cluster_version(fleet->nodes[2].core) > OLD)
    assert_int_equal(catalog_cluster_version(fleet_catalog(fleet, EXCLUDED)), OLD);
}

static struct command_mutation put_bob(void) {
    return (struct command_mutation){COMMAND_PUT, doc_key("bob"), .value = json("{'email':'b'}")};
}

static struct request *start(uint32_t node, struct command_mutation mutation) {
    return start_commit(node, TXN,
                        (struct command_commit){.mutation_count = 1, .mutations = &mutation});
}

TEST(test_before_the_upgrade_a_node_without_a_fresh_catalog_takes_raw_writes) {
    fleet_run(fleet, 2 * SECOND);
    assert_false(node_core_is_fresh(fleet->nodes[EXCLUDED].core));
    expect_end(wait_for(start(EXCLUDED, put_bob())), STATUS_OK, "");
}

TEST(test_a_commit_that_validates_the_schema_cannot_omit_its_entries) {
    upgrade();
    const struct command_mutation bob = put_bob();
    const struct command_condition schema = {COMMAND_EXISTS, .key = SCHEMA_KEY};
    const struct command_commit commit = {
        .condition_count = 1, .conditions = &schema, .mutation_count = 1, .mutations = &bob};
    expect_end(wait_for(start_commit(EXCLUDED, TXN, commit)), STATUS_UNAVAILABLE, "");
    assert_false(stored(bob.key).found);
    expect_end(wait_for(start_commit(1, TXN, commit)), STATUS_OK, "");
    assert_true(stored(entry_key(1, "b")).found);
}

static void expect_refused_after_delay(uint32_t node) {
    are_commits_lost = true;
    struct request *put = start(node, put_bob());
    upgrade();
    are_commits_lost = false;
    // The gateway cannot know what became of its unanswered copies.
    expect_end(wait_for(put), STATUS_UNKNOWN_OUTCOME, "");
    assert_false(stored(doc_key("bob")).found);
    expect_end(wait_for(start(2, put_bob())), STATUS_OK, "");
    assert_true(stored(entry_key(1, "b")).found);
}

TEST(test_a_commit_from_before_the_exclusion_is_refused) {
    expect_refused_after_delay(EXCLUDED);
}

TEST(test_a_commit_from_before_its_own_gateway_was_upgraded_is_refused) {
    expect_refused_after_delay(2);
}

TEST(test_a_retry_across_the_upgrade_gets_its_outcome) {
    const struct request *first = wait_for(start(2, put_bob()));
    expect_end(first, STATUS_OK, "");
    upgrade();
    for (uint32_t node = 2; node <= EXCLUDED; node++) {
        const struct request *retry = wait_for(start(node, put_bob()));
        expect_end(retry, STATUS_OK, "");
        assert_int_equal(retry->timestamp.v, first->timestamp.v);
    }
}

TEST(test_the_excluded_node_still_writes_other_keys) {
    upgrade();
    const struct command_mutation other = {COMMAND_PUT, KEY("\2c\0\2cart\0"), .value = LOW};
    expect_end(wait_for(start(EXCLUDED, other)), STATUS_OK, "");
}

// The first range ends at a shard boundary. Only the pieces of the second one cut the collection.
TEST(test_a_range_delete_needs_the_guard_if_a_piece_cuts_a_collection) {
    upgrade();
    struct command_mutation range = {COMMAND_DELETE_RANGE, KEY("\1"), .value = KEY("\2c\0\2i")};
    expect_end(wait_for(start(EXCLUDED, range)), STATUS_UNAVAILABLE, "");
    range.value = KEY("z");
    expect_end(wait_for(start(1, range)), STATUS_OK, "");
    assert_false(stored(SCHEMA_KEY).found);
}

TEST(test_a_verified_index_stays_right_although_the_excluded_node_leads_its_documents) {
    lead(LEFT, EXCLUDED);
    upgrade();
    expect_end(wait_for(start_call(1, &(struct collection_call){.kind = COLLECTION_CALL_VERIFY})),
               STATUS_OK, "");
    expect_end(wait_for(start(EXCLUDED, put_bob())), STATUS_UNAVAILABLE, "");
    assert_false(stored(doc_key("bob")).found);
}
