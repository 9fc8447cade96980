// SPDX-License-Identifier: Apache-2.0
// Topics: from which version on, how many, and that deltas carry them.
#include "tests/unit/controlplane/catalog/catalog_kit.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

static enum status create(struct catalog *catalog, uint32_t keyspace, uint32_t number) {
    char name[CATALOG_NAME_SIZE_MAX];
    struct buf command;
    struct codec_writer w;
    (void)snprintf(name, sizeof(name), "%063u", number);
    buf_init(&command, 1024);
    codec_writer_init(&w, &command);
    catalog_create_topic_encode(&w,
                                &(struct catalog_create_topic){keyspace, slice_from_string(name)});
    const enum status st = kit_apply(catalog, buf_slice(&command)).status;
    buf_deinit(&command);
    return st;
}

static void test_catalog_topics_are_gated_bounded_and_spread(void **state) {
    (void)state;
    enum { FULL = CATALOG_ALL_TOPICS_MAX / CATALOG_TOPICS_MAX };
    struct catalog *catalog = kit_cluster(1);
    assert_int_equal(create(catalog, 1, 0), STATUS_FAILED_PRECONDITION);
    assert_int_equal(kit_raise(catalog, 3, 1).status, STATUS_OK);
    assert_int_equal(create(catalog, 1, 0), STATUS_NOT_FOUND);
    for (uint32_t id = 1; id <= FULL + 1; id++) {
        char name[16];
        (void)snprintf(name, sizeof(name), "k%u", id);
        const struct catalog_create_keyspace keyspace = kit_keyspace(name, 1);
        assert_int_equal(kit_create(catalog, &keyspace).status, STATUS_OK);
        for (uint32_t i = 0; i <= CATALOG_TOPICS_MAX; i++) {
            const bool fits = id <= FULL && i < CATALOG_TOPICS_MAX;
            assert_int_equal(create(catalog, id, i), fits ? STATUS_OK : STATUS_RESOURCE_EXHAUSTED);
        }
    }
    assert_int_equal(create(catalog, 1, 0), STATUS_ALREADY_EXISTS);
    struct catalog *copy = catalog_create();
    struct buf delta;
    struct codec_writer w;
    buf_init(&delta, 300 << 10);
    codec_writer_init(&w, &delta);
    catalog_encode_delta(catalog, 0, &w);
    assert_int_equal(catalog_apply_delta(copy, buf_slice(&delta)), STATUS_OK);
    assert_int_equal(catalog_digest(copy), catalog_digest(catalog));
    assert_int_equal(catalog_keyspace_by_id(copy, FULL)->topic_count, CATALOG_TOPICS_MAX);
    buf_deinit(&delta);
    catalog_destroy(copy);
    catalog_destroy(catalog);
}

static enum status delete_topic(struct catalog *catalog, uint32_t topic) {
    struct buf command;
    buf_init(&command, 1024);
    struct codec_writer w = codec_rewrite(&command);
    catalog_delete_topic_encode(&w, &(struct catalog_delete_topic){1, .topic = topic});
    const enum status st = kit_apply(catalog, buf_slice(&command)).status;
    buf_deinit(&command);
    return st;
}

static void test_a_deleted_topic_frees_its_slot_but_not_its_id(void **state) {
    (void)state;
    struct catalog *catalog = kit_cluster(1);
    const struct catalog_create_keyspace keyspace = kit_keyspace("k", 1);
    struct catalog_alter_topic limit = {1, 1, CATALOG_SET_DELIVERIES_MAX, COMMAND_TOPIC_DEFAULT};
    limit.settings.deliveries_max = 3;
    assert_int_equal(kit_raise(catalog, 10, 1).status, STATUS_OK);
    assert_int_equal(kit_create(catalog, &keyspace).status, STATUS_OK);
    for (uint32_t i = 0; i < CATALOG_TOPICS_MAX; i++) {
        assert_int_equal(create(catalog, 1, i), STATUS_OK);
    }
    assert_int_equal(delete_topic(catalog, 2), STATUS_FAILED_PRECONDITION);
    struct buf command;
    buf_init(&command, 256);
    struct codec_writer w = codec_rewrite(&command);
    catalog_alter_topic_encode(&w, &limit);
    assert_int_equal(kit_apply(catalog, buf_slice(&command)).status, STATUS_FAILED_PRECONDITION);
    buf_deinit(&command);
    assert_int_equal(kit_raise(catalog, 11, 1).status, STATUS_OK);
    assert_int_equal(delete_topic(catalog, 2), STATUS_OK);
    assert_false(catalog_topic_settings(catalog, 1, 2 + CATALOG_TOPICS_MAX).deleted);
    assert_int_equal(create(catalog, 1, 1), STATUS_OK);
    assert_int_equal(delete_topic(catalog, 2), STATUS_OK);  // a late duplicate
    assert_true(catalog_topic_settings(catalog, 1, 2).deleted);
    assert_int_equal(catalog_topic_at(catalog_keyspace_by_id(catalog, 1), 1),
                     2 + CATALOG_TOPICS_MAX);
    catalog_destroy(catalog);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_deleted_topic_frees_its_slot_but_not_its_id),
        cmocka_unit_test(test_catalog_topics_are_gated_bounded_and_spread),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
