// SPDX-License-Identifier: Apache-2.0
// Strict and record keyspaces, timestamp slots and service addresses.
#include "controlplane/catalog/catalog_homes.h"
#include "controlplane/catalog/catalog_orders.h"
#include "controlplane/catalog/catalog_recover.h"
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/catalog/catalog_slot.h"
#include "tests/lib/test.h"
#include "tests/unit/controlplane/catalog/catalog_kit.h"

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

static struct catalog *catalog;
static struct catalog *follower;
static struct buf encoded;
static struct codec_writer writer;

#define APPLY(encode, ...)                                           \
    (writer = codec_rewrite(&encoded), encode(&writer, __VA_ARGS__), \
     kit_apply(catalog, buf_slice(&encoded)).status)

static enum status join(uint32_t id) {
    struct catalog_register_node command = kit_node(id == 1 ? 1 : 0, id);
    command.node.region[0] = 'a';
    command.node.region[1] = '\0';
    return kit_register(catalog, &command).status;
}

static void follow(void) {
    writer = codec_rewrite(&encoded);
    catalog_encode_delta(catalog, catalog_version(follower), &writer);
    assert_int_equal(catalog_apply_delta(follower, buf_slice(&encoded)), STATUS_OK);
    assert_int_equal(catalog_digest(follower), catalog_digest(catalog));
    catalog_check(follower);
}

static int setup(void **state) {
    (void)state;
    catalog = catalog_create();
    follower = catalog_create();
    buf_init(&encoded, 1 << 20);
    catalog_bootstrap(catalog, &(struct node_id){1}, 1, 11);
    return join(1) != STATUS_OK;
}

static int teardown(void **state) {
    (void)state;
    follow();
    catalog_destroy(catalog);
    catalog_destroy(follower);
    buf_deinit(&encoded);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static void upgrade(void) {
    assert_int_equal(kit_raise(catalog, CLUSTER_VERSION_MIN, catalog_node_next(catalog) - 1).status,
                     STATUS_OK);
}

static uint32_t create(const char *name, uint8_t tag) {
    struct catalog_create_keyspace command = kit_keyspace(name, 2);
    command.mode = tag == SHARD_HOME_TAG ? 0 : tag;
    command.homes[0] = tag == SHARD_HOME_TAG ? 'a' : '\0';
    const struct kit_answer answer = kit_create(catalog, &command);
    assert_int_equal(answer.status, STATUS_OK);
    assert_int_equal(answer.id >> 24, tag);
    return (uint32_t)answer.id;
}

TEST(test_modes_have_preconditions) {
    struct catalog_create_keyspace command = {"t", .shard_count = 1, .mode = SHARD_RECORD_TAG};
    assert_non_null(strstr(kit_create(catalog, &command).detail, "cluster upgrade"));
    upgrade();
    command.ttl_ms = 1000;
    assert_non_null(strstr(kit_create(catalog, &command).detail, "lease"));
    command.mode = SHARD_HOME_TAG;
    assert_int_equal(kit_create(catalog, &command).status, STATUS_INVALID_ARGUMENT);
    command.mode = SHARD_STRICT_TAG;
    command.homes[0] = 'a';
    assert_non_null(strstr(kit_create(catalog, &command).detail, "cannot be strict"));
    command.homes[0] = '\0';
    assert_int_equal(kit_create(catalog, &command).id, 0x12000001);
    assert_int_equal(catalog_keyspace_at(catalog, 0)->ttl_ms, 1000);
    const struct catalog_alter_keyspace alter = {create("r", SHARD_RECORD_TAG), CATALOG_ALTER_TTL,
                                                 .ttl_ms = 1000};
    assert_int_equal(APPLY(catalog_alter_keyspace_encode, &alter), STATUS_INVALID_ARGUMENT);
}

static enum status replace(uint32_t old, uint32_t fresh) {
    const struct catalog_alter_keyspace alter = {fresh, CATALOG_ALTER_NAME, .name = "t",
                                                 .replaced = old};
    follow();
    return APPLY(catalog_alter_keyspace_encode, &alter);
}

TEST(test_a_name_never_loses_its_mode) {
    upgrade();
    const uint32_t records = create("r", SHARD_RECORD_TAG);
    const uint32_t strict = create("s", SHARD_STRICT_TAG);
    assert_int_equal(replace(create("t", 0), strict), STATUS_OK);
    assert_int_equal(replace(strict, create("u", 0)), STATUS_FAILED_PRECONDITION);
    assert_int_equal(replace(strict, records), STATUS_OK);
    assert_int_equal(replace(records, create("v", SHARD_STRICT_TAG)), STATUS_FAILED_PRECONDITION);
}

static bool is_swept(uint32_t id) {
    for (uint32_t position = 0; position <= catalog_keyspace_count(catalog); position++) {
        const struct catalog_gap gap = catalog_erased_before(catalog, position);
        for (uint32_t i = 0; i < CATALOG_GAP_RANGES; i++) {
            if (id >= gap.low[i] && id < gap.high[i]) { return true; }
        }
    }
    return false;
}

static void erase(uint32_t id) {
    struct catalog_retire command = {CATALOG_RETIRE_DELETE, id,
                                     .deletion.version =
                                         catalog_keyspace_by_id(catalog, id)->version};
    assert_int_equal(APPLY(catalog_retire_encode, &command), STATUS_OK);
    command.step = CATALOG_RETIRE_ERASE;
    command.deletion.version = catalog_version(catalog);
    assert_int_equal(APPLY(catalog_retire_encode, &command), STATUS_OK);
}

TEST(test_exactly_the_erased_ids_are_swept) {
    enum { COUNT = 12 };
    static const uint8_t tags[] = {SHARD_RECORD_TAG, 0, SHARD_HOME_TAG, SHARD_STRICT_TAG};
    uint32_t ids[COUNT];
    upgrade();
    for (uint32_t i = 0; i < COUNT; i++) {
        ids[i] = create((char[]){(char)('a' + i), '\0'}, tags[i % sizeof(tags)]);
        assert_int_equal(catalog_siblings(catalog, i + 1).keyspaces[0], ids[i]);
    }
    for (uint32_t step = 0; step < COUNT; step++) {
        erase(ids[step * 5 % COUNT]);
        follow();
        for (uint32_t i = 0; i < COUNT; i++) {
            assert_int_equal(is_swept(ids[i * 5 % COUNT]), i <= step);
            assert_int_equal(catalog_keyspace_is_erased(catalog, ids[i * 5 % COUNT]), i <= step);
        }
        assert_false(is_swept(shard_mode_keyspace(SHARD_STRICT_TAG, COUNT + 1)));
        assert_false(is_swept(shard_mode_keyspace(SHARD_RECORD_TAG, COUNT + 1)));
    }
}

// --- Nodes ---

static uint32_t slot_of(uint32_t id) {
    uint32_t slot = 0;
    follow();
    return catalog_node_slot(follower, (struct node_id){id}, &slot) ? slot : UINT32_MAX;
}

static void decommission(uint32_t id) {
    const struct catalog_set_state command = {
        .count = 1, .items = {{{id}, CATALOG_NODE_LIVE, CATALOG_NODE_DECOMMISSIONED, 0}}};
    assert_int_equal(APPLY(catalog_set_state_encode, &command), STATUS_OK);
    assert_int_equal(slot_of(id), UINT32_MAX);
}

static void replace_node_9_of_64(void) {
    for (uint32_t id = 2; id <= CATALOG_NODES_MAX; id++) {
        assert_int_equal(join(id), STATUS_OK);
    }
    assert_int_equal(join(65), STATUS_RESOURCE_EXHAUSTED);
    decommission(9);
    assert_int_equal(join(65), STATUS_OK);
    assert_true(catalog_node_is_gone(catalog, (struct node_id){9}));
}

static void assert_all_slots_used(void) {
    uint64_t used = 0;
    for (uint32_t i = 0; i < CATALOG_NODES_MAX; i++) {
        used |= UINT64_C(1) << slot_of(catalog_node_at(catalog, i)->id.v) % CATALOG_SLOT_COUNT;
    }
    assert_int_equal(used, UINT64_MAX);
}

TEST(test_a_node_takes_a_free_slot_and_keeps_it) {
    upgrade();
    replace_node_9_of_64();
    assert_all_slots_used();
    assert_int_equal(slot_of(65), 9);
    decommission(3);
    decommission(4);
    assert_int_equal(join(66), STATUS_OK);
    struct catalog_register_node moved = kit_node(65, 65);
    moved.node.latitude_microdegrees++;
    assert_int_equal(kit_register(catalog, &moved).status, STATUS_OK);
    assert_int_equal(slot_of(65), 9);

    const struct catalog_rebuild order = {
        .token = 1,
        .first_new_node = 128 + 9,
        .recovery = {.survivor = {65}, .incarnation = 1, .epoch = UINT64_C(1) << 40}};
    struct shard_map *kept = shard_map_create();
    assert_int_equal(APPLY(kit_encode_rebuild, &order, kept), STATUS_OK);
    shard_map_destroy(kept);
    assert_int_equal(join(order.first_new_node), STATUS_OK);
    assert_int_equal(slot_of(1), UINT32_MAX);
    assert_int_equal(slot_of(65), 9);
    assert_int_equal(slot_of(order.first_new_node), 10);
}

TEST(test_an_upgrade_separates_the_slots) {
    replace_node_9_of_64();
    assert_int_equal(slot_of(1), UINT32_MAX);
    assert_int_equal(catalog_node(catalog, (struct node_id){65})->slot_shift, 0);
    upgrade();
    assert_all_slots_used();
}

TEST(test_a_rebuild_upgrades_and_separates_the_slots) {
    replace_node_9_of_64();
    const struct catalog_rebuild order = {
        .token = 1,
        .first_new_node = 1000,
        .recovery = {.survivor = {65}, .incarnation = 1, .epoch = UINT64_C(1) << 40},
        .kept = {2, {{1}, {65}}}};
    struct catalog *next = catalog_copy(catalog);
    catalog_begin_generation(next, &order, SHARD_CATALOG);
    assert_int_equal(APPLY(catalog_replace_encode, next), STATUS_OK);
    catalog_destroy(next);
    assert_int_equal(catalog_cluster_version(catalog), CLUSTER_VERSION_MIN);
    assert_in_range(slot_of(1), 0, CATALOG_SLOT_COUNT - 1);
    assert_int_not_equal(slot_of(1), slot_of(65));
}

TEST(test_service_addresses_follow_the_registration) {
    static const char *const addresses[] = {"a:1", "b:2", ""};
    struct catalog_register_node command = kit_node(1, 1);
    (void)snprintf(command.node.services[1], CATALOG_ADDRESS_SIZE_MAX, "a:1");
    assert_int_equal(kit_register(catalog, &command).status, STATUS_FAILED_PRECONDITION);
    upgrade();
    for (size_t i = 0; i < sizeof(addresses) / sizeof(addresses[0]); i++) {
        (void)snprintf(command.node.services[1], CATALOG_ADDRESS_SIZE_MAX, "%s", addresses[i]);
        assert_int_equal(kit_register(catalog, &command).status, STATUS_OK);
        follow();
        assert_string_equal(catalog_node_at(follower, 0)->services[1], addresses[i]);
    }
    command.node.services[0][0] = 'a';
    assert_int_equal(kit_register(catalog, &command).status, STATUS_INVALID_ARGUMENT);
}
