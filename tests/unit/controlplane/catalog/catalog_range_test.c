// SPDX-License-Identifier: Apache-2.0
// Splits in the catalogue: ids, reports in and out of order, and the first range of a shard.
#include "controlplane/catalog/catalog_range.h"

#include "dataplane/base/mark.h"
#include "tests/lib/test.h"
#include "tests/unit/controlplane/catalog/catalog_kit.h"

#include <stddef.h>
#include <stdint.h>

#define KEY(text) SLICE_LITERAL("\0\0\0\1" text)

static struct catalog *catalog;
static struct buf bytes;

// Shards 16 and 17 meet at 0x80.
static int setup(void **state) {
    (void)state;
    struct catalog_create_keyspace keyspace = kit_keyspace("some", 2);
    keyspace.split_count = 1;
    keyspace.splits = (const struct slice[]){SLICE_LITERAL("\x80")};
    catalog = kit_cluster(3);
    buf_init(&bytes, 1 << 16);
    return kit_create(catalog, &keyspace).status != STATUS_OK;
}

static int teardown(void **state) {
    (void)state;
    catalog_check(catalog);
    catalog_destroy(catalog);
    buf_deinit(&bytes);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static struct codec_writer writer(void) {
    struct codec_writer w;
    buf_reset(&bytes);
    codec_writer_init(&w, &bytes);
    return w;
}

static struct kit_answer take_id(void) {
    struct codec_writer w = writer();
    catalog_take_id_encode(&w);
    return kit_apply(catalog, buf_slice(&bytes));
}

static enum status report(uint64_t right, struct slice key, uint64_t epoch) {
    struct codec_writer w = writer();
    catalog_report_split_encode(
        &w, &(struct shard_split){{right}, key, {2}, 1, .members = {{{2}, SHARD_VOTER}}}, epoch,
        (struct shard_origin){0});
    return kit_apply(catalog, buf_slice(&bytes)).status;
}

static void begin_with_ids(void) {
    assert_int_equal(take_id().status, STATUS_FAILED_PRECONDITION);
    assert_int_equal(kit_raise(catalog, CLUSTER_VERSION_MIN, 3).status, STATUS_OK);
    assert_int_equal(take_id().id, 18);
    assert_int_equal(take_id().id, 19);
}

TEST(test_reports_count_once_and_in_their_order) {
    begin_with_ids();
    assert_int_equal(report(20, KEY("m"), 2), STATUS_FAILED_PRECONDITION);
    assert_int_equal(report(19, KEY("t"), 3), STATUS_FAILED_PRECONDITION);
    assert_int_equal(report(18, KEY("\x80"), 2), STATUS_FAILED_PRECONDITION);
    assert_int_equal(report(18, KEY("m"), 2), STATUS_OK);
    assert_int_equal(report(19, KEY("t"), 3), STATUS_OK);
    const uint64_t version = catalog_version(catalog);
    assert_int_equal(report(18, KEY("m"), 2), STATUS_OK);
    assert_int_equal(catalog_version(catalog), version);
    assert_int_equal(mark_count("catalog.split.repeated"), 1);
    const uint64_t wanted[][2] = {{16, 2}, {18, 3}, {19, 3}, {17, 1}};
    const struct shard_descriptor *shard = NULL;
    for (size_t i = 0; i < 4; i++) {
        shard = shard_map_next_of(catalog_shard_map(catalog), 1, shard);
        assert_int_equal(shard->id.v, wanted[i][0]);
        assert_int_equal(shard->epoch, wanted[i][1]);
    }
}

TEST(test_a_copy_knows_the_first_ranges) {
    begin_with_ids();
    assert_int_equal(report(18, KEY("\xc0"), 2), STATUS_OK);
    assert_int_equal(report(19, KEY("m"), 2), STATUS_OK);
    struct catalog *copy = catalog_copy(catalog);
    uint8_t end[SHARD_KEYSPACE_PREFIX_SIZE];
    assert_true(catalog_shard(copy, (struct shard_id){18})->split_off);
    assert_true(
        slice_equal(catalog_first_range(copy, catalog_shard(copy, (struct shard_id){16}), end).end,
                    KEY("\x80")));
    assert_true(
        slice_equal(catalog_first_range(copy, catalog_shard(copy, (struct shard_id){17}), end).end,
                    SLICE_LITERAL("\0\0\0\2")));
    catalog_destroy(copy);
}

TEST(test_a_copy_knows_which_keyspaces_were_restored) {
    const struct catalog_create_keyspace early = kit_keyspace("restoring-a-01234567", 2);
    const struct catalog_create_keyspace late = kit_keyspace("restoring-b-01234567", 2);
    assert_int_equal(kit_create(catalog, &early).id, 2);
    assert_int_equal(kit_raise(catalog, CLUSTER_VERSION_MIN, 3).status, STATUS_OK);
    assert_int_equal(kit_create(catalog, &late).id, 3);
    struct catalog *copy = catalog_create();
    struct codec_writer w = writer();
    catalog_encode_delta(catalog, 0, &w);
    assert_int_equal(catalog_apply_delta(copy, buf_slice(&bytes)), STATUS_OK);
    assert_false(catalog_keyspace_by_id(copy, 2)->restored);  // older nodes reject the flag
    assert_true(catalog_keyspace_by_id(copy, 3)->restored);
    catalog_destroy(copy);
}
