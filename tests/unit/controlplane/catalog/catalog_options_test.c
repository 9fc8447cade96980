// SPDX-License-Identifier: Apache-2.0
// The provenance setting and the limits of keyspaces.
#include "controlplane/catalog/catalog_orders.h"
#include "tests/lib/test.h"
#include "tests/unit/controlplane/catalog/catalog_kit.h"

enum { MIB = 1 << 20 };

static const struct shard_options ALL = {true, MIB, 20, 30, false};
static struct catalog *catalog;
static struct buf encoded;

static int setup(void **state) {
    (void)state;
    catalog = catalog_create();
    buf_init(&encoded, MIB);
    catalog_bootstrap(catalog, &(struct node_id){1}, 1, 11);
    struct catalog_register_node node = kit_node(1, 1);
    return kit_register(catalog, &node).status != STATUS_OK;
}

static int teardown(void **state) {
    (void)state;
    catalog_destroy(catalog);
    buf_deinit(&encoded);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static void upgrade(void) {
    assert_int_equal(kit_raise(catalog, 12, 1).status, STATUS_OK);
}

static struct kit_answer create(const char *name, struct shard_options options) {
    struct catalog_create_keyspace command = kit_keyspace(name, 1);
    command.options = options;
    return kit_create(catalog, &command);
}

static enum status alter(struct catalog_alter_keyspace command) {
    struct codec_writer w = codec_rewrite(&encoded);
    catalog_alter_keyspace_encode(&w, &command);
    return kit_apply(catalog, buf_slice(&encoded)).status;
}
#define ALTER(...) alter((struct catalog_alter_keyspace){__VA_ARGS__})

// Looks at another node's copy, to cover the encoding too.
static void expect(const char *name, struct shard_options wanted) {
    struct catalog *copy = catalog_create();
    struct codec_writer w = codec_rewrite(&encoded);
    catalog_encode_delta(catalog, 0, &w);
    assert_int_equal(catalog_apply_delta(copy, buf_slice(&encoded)), STATUS_OK);
    const struct shard_options found =
        catalog_keyspace_by_name(copy, slice_from_string(name))->options;
    catalog_destroy(copy);
    assert_int_equal(found.provenance, wanted.provenance);
    assert_int_equal(found.max_size, wanted.max_size);
    assert_int_equal(found.max_ops, wanted.max_ops);
    assert_int_equal(found.max_bandwidth, wanted.max_bandwidth);
    assert_int_equal(found.manual_compaction, wanted.manual_compaction);
}

TEST(test_options_need_the_version_and_valid_values) {
    assert_int_equal(create("t", ALL).status, STATUS_FAILED_PRECONDITION);
    assert_int_equal(create("t", (struct shard_options){0}).status, STATUS_OK);
    assert_int_equal(ALTER(1, .sets = CATALOG_ALTER_MAX_OPS | CATALOG_ALTER_TTL),
                     STATUS_FAILED_PRECONDITION);
    upgrade();
    assert_int_equal(ALTER(1, CATALOG_ALTER_MAX_SIZE, .options.max_size = MIB - 1),
                     STATUS_INVALID_ARGUMENT);
    assert_int_equal(ALTER(1, CATALOG_ALTER_MAX_OPS, .options.max_ops = SHARD_LIMIT_MAX + 1),
                     STATUS_INVALID_ARGUMENT);
    expect("t", (struct shard_options){0});
}

TEST(test_each_option_changes_alone) {
    upgrade();
    struct catalog_create_keyspace command = kit_keyspace("t", 1);
    command.options = ALL;
    command.mode = SHARD_STRICT_TAG;
    command.ttl_ms = 1000;
    const uint32_t id = (uint32_t)kit_create(catalog, &command).id;
    assert_int_equal(ALTER(id, CATALOG_ALTER_NAME, .name = "u"), STATUS_OK);
    expect("u", ALL);
    assert_int_equal(ALTER(id, CATALOG_ALTER_MAX_OPS, .options.max_ops = 7), STATUS_OK);
    expect("u", (struct shard_options){true, MIB, 7, 30, false});
    assert_int_equal(ALTER(id, .sets = CATALOG_ALTER_PROVENANCE), STATUS_OK);
    expect("u", (struct shard_options){false, MIB, 7, 30, false});
    assert_int_equal(ALTER(id, .sets = CATALOG_ALTER_OPTIONS & ~CATALOG_ALTER_COMPACTION),
                     STATUS_OK);
    expect("u", (struct shard_options){0});
}

TEST(test_a_replacement_inherits_the_options_that_it_lacks) {
    upgrade();
    assert_int_equal(create("t", ALL).status, STATUS_OK);
    assert_int_equal(create("u", (struct shard_options){.max_ops = 7}).status, STATUS_OK);
    assert_int_equal(
        ALTER(2, CATALOG_ALTER_NAME | CATALOG_ALTER_MAX_BANDWIDTH, .name = "t", .replaced = 1),
        STATUS_OK);
    expect("t", (struct shard_options){true, MIB, 7, 0, false});
}

TEST(test_manual_compaction_needs_the_version_and_records) {
    upgrade();
    const struct shard_options manual = {.manual_compaction = true};
    struct catalog_create_keyspace command = kit_keyspace("t", 1);
    command.mode = SHARD_RECORD_TAG;
    const uint32_t id = (uint32_t)kit_create(catalog, &command).id;
    assert_int_equal(ALTER(id, CATALOG_ALTER_COMPACTION, .options = manual),
                     STATUS_FAILED_PRECONDITION);
    assert_int_equal(kit_raise(catalog, CLUSTER_VERSION_13, 1).status, STATUS_OK);
    expect("t", (struct shard_options){0});
    assert_int_equal(ALTER(id, CATALOG_ALTER_COMPACTION, .options = manual), STATUS_OK);
    expect("t", manual);
    assert_int_equal(create("u", manual).status, STATUS_INVALID_ARGUMENT);
}
