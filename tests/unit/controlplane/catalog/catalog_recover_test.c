// SPDX-License-Identifier: Apache-2.0
// The order of a recovery: what it fences, what it refuses, and what ends it.
#include "controlplane/catalog/catalog_recover.h"

#include "controlplane/catalog/catalog_removal.h"
#include "tests/lib/test.h"
#include "tests/unit/controlplane/catalog/catalog_kit.h"

#include <stdint.h>

enum { SHARD = CATALOG_FIRST_DATA_SHARD, EPOCH = SHARD_RECOVERY_LEAP + 1 };

static struct catalog *catalog;
static struct catalog_recover order;

static const struct shard_descriptor *shard(void) {
    return catalog_shard(catalog, (struct shard_id){SHARD});
}

// Node 1 holds the catalogue, and all three the shard.
static int setup(void **state) {
    (void)state;
    catalog = catalog_create();
    catalog_bootstrap(catalog, &(struct node_id){1}, 1, 7);
    for (uint32_t i = 1; i <= 3; i++) {
        const struct catalog_register_node node = kit_node(i == 1 ? 1 : 0, i);
        assert_int_equal(kit_register(catalog, &node).status, STATUS_OK);
    }
    const struct catalog_create_keyspace keyspace = kit_keyspace("some", 1);
    assert_int_equal(kit_create(catalog, &keyspace).status, STATUS_OK);
    order = (struct catalog_recover){
        {SHARD}, 1, 1, {2, {{2}, {3}}}, {{1}, 1, EPOCH, 4, 17, {5}, "ada", .reason = "fire"}};
    return 0;
}

static int teardown(void **state) {
    (void)state;
    catalog_check(catalog);
    catalog_destroy(catalog);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static enum status send(struct catalog_recover command) {
    struct buf bytes;
    struct codec_writer w;
    buf_init(&bytes, 1 << 12);
    codec_writer_init(&w, &bytes);
    kit_encode_recover(&w, &command);
    const enum status st = kit_apply(catalog, buf_slice(&bytes)).status;
    buf_deinit(&bytes);
    return st;
}

// Goal: an order that cannot be right changes nothing.
TEST(test_recover_is_guarded) {
    const uint64_t digest = catalog_digest(catalog);
    struct catalog_recover wrong[] = {order, order, order, order, order};
    wrong[0].config_epoch++;
    wrong[1].gone.nodes[0].v = 1;
    wrong[2].recovery.survivor.v = 2;
    wrong[3].gone.nodes[0].v = 9;
    wrong[4].shard = SHARD_CATALOG;
    assert_int_equal(send(wrong[0]), STATUS_FAILED_PRECONDITION);
    assert_int_equal(send(wrong[1]), STATUS_FAILED_PRECONDITION);
    assert_int_equal(send(wrong[2]), STATUS_INVALID_ARGUMENT);
    assert_int_equal(send(wrong[3]), STATUS_NOT_FOUND);
    assert_int_equal(send(wrong[4]), STATUS_NOT_FOUND);
    assert_int_equal(catalog_digest(catalog), digest);
}

// Goal: only the survivor's report ends the order; fence and record stay, and reach followers.
TEST(test_recover_fences_and_waits_for_the_survivor) {
    struct shard_recovery record;
    assert_int_equal(send(order), STATUS_OK);
    assert_true(shard_recovery_is_pending(shard(), &record));
    assert_true(catalog_node_is_gone(catalog, (struct node_id){3}));
    struct catalog_recover rival = order;
    rival.recovery.last_index++;
    assert_int_equal(send(rival), STATUS_FAILED_PRECONDITION);
    const struct catalog_register_node back = kit_node(3, 3);
    assert_int_equal(kit_register(catalog, &back).status, STATUS_FAILED_PRECONDITION);
    const struct catalog_place_shard place = {{SHARD}, 1, 1, {{{1}, SHARD_VOTER}}};
    assert_int_equal(kit_place(catalog, &place).status, STATUS_FAILED_PRECONDITION);
    struct catalog_report_shard report = {{SHARD}, 2, {2}, 1, {{{2}, SHARD_VOTER, 1, false}}};
    assert_int_equal(kit_report(catalog, &report).status, STATUS_FAILED_PRECONDITION);
    report =
        (struct catalog_report_shard){{SHARD}, EPOCH, {1}, 1, {{{1}, SHARD_VOTER, EPOCH, false}}};
    assert_int_equal(kit_report(catalog, &report).status, STATUS_OK);
    assert_false(shard_recovery_is_pending(shard(), &record));
    assert_int_equal(send(order), STATUS_OK);

    struct catalog *follower = catalog_create();
    struct buf delta;
    struct codec_writer w;
    buf_init(&delta, 1 << 12);
    codec_writer_init(&w, &delta);
    catalog_encode_delta(catalog, 0, &w);
    assert_int_equal(catalog_apply_delta(follower, buf_slice(&delta)), STATUS_OK);
    assert_true(catalog_node_is_gone(follower, (struct node_id){2}));
    assert_true(shard_recovery_of(catalog_shard(follower, shard()->id), &record));
    assert_string_equal(record.reason, "fire");
    assert_int_equal(record.last_index, 17);
    buf_deinit(&delta);
    catalog_destroy(follower);
}
