// SPDX-License-Identifier: Apache-2.0
// Merges in the catalog: plans, reports, and the absorbed list in deltas, stores and snapshots.
#include "controlplane/catalog/catalog_merge.h"

#include "controlplane/catalog/catalog_range.h"
#include "controlplane/catalog/catalog_recover.h"
#include "controlplane/catalog/catalog_removal.h"
#include "tests/lib/test.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/unit/controlplane/catalog/catalog_kit.h"

#include <stdint.h>

#define KEY(text)     SLICE_LITERAL("\0\0\0\1" text)
#define END           SLICE_LITERAL("\0\0\0\2")
#define ID(id)        ((struct shard_id){id})
#define OK(call)      assert_int_equal(call, STATUS_OK)
#define REFUSED(call) assert_int_equal(call, STATUS_FAILED_PRECONDITION)

static struct engine *engine;
static struct catalog *catalog;
static struct catalog_machine *machine;
static const struct state_machine *port;
static uint64_t applied;
static struct buf bytes;

static void restart(void) {
    catalog_machine_destroy(machine);
    catalog_destroy(catalog);
    catalog = catalog_create();
    catalog_bootstrap(catalog, &(struct node_id){1}, 1, CLUSTER_VERSION_MIN);
    const struct catalog_machine_config config = {.catalog = catalog, .engine = engine};
    OK(catalog_machine_create(&config, &machine, NULL));
    port = catalog_machine_port(machine);
}

static struct codec_writer *writer(void) {
    static struct codec_writer w;
    w = codec_rewrite(&bytes);
    return &w;
}

static enum status apply(void) {
    const struct log_entry entry = {
        .index = ++applied, .term = 1, .kind = LOG_ENTRY_COMMAND, .payload = buf_slice(&bytes)};
    struct apply_result result;
    port->apply(port->ctx, SHARD_CATALOG, &entry, &result);
    return result.status;
}

// Shards 16 to 19 meet at "g", "n" and "t". Shard 20 is another keyspace.
static int setup(void **state) {
    (void)state;
    buf_init(&bytes, 1 << 20);
    engine = sim_engine_create(&(struct sim_engine_options){0, false});
    restart();
    const struct catalog_register_node node = kit_node(1, 1);
    catalog_register_node_encode(writer(), &node);
    OK(apply());
    struct catalog_create_keyspace keyspace = kit_keyspace("some", 4);
    keyspace.split_count = 3;
    keyspace.splits =
        (const struct slice[]){SLICE_LITERAL("g"), SLICE_LITERAL("n"), SLICE_LITERAL("t")};
    catalog_create_keyspace_encode(writer(), &keyspace);
    OK(apply());
    keyspace = kit_keyspace("other", 1);
    catalog_create_keyspace_encode(writer(), &keyspace);
    return apply() != STATUS_OK;
}

static int teardown(void **state) {
    (void)state;
    catalog_check(catalog);
    catalog_machine_destroy(machine);
    catalog_destroy(catalog);
    machine = NULL;
    catalog = NULL;
    engine_close(engine);
    buf_deinit(&bytes);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static const struct shard_descriptor *shard(uint64_t id) {
    return catalog_shard(catalog, ID(id));
}

static enum status plan(uint64_t right, uint64_t epoch) {
    catalog_plan_merge_encode(writer(), ID(right), epoch);
    return apply();
}

static enum status cede(uint64_t right, uint64_t epoch) {
    catalog_report_cede_encode(writer(), ID(right), epoch);
    return apply();
}

static enum status merge(uint64_t left, uint64_t epoch, struct slice end) {
    catalog_report_merge_encode(writer(), ID(left), epoch, end);
    return apply();
}

static enum status cancel(uint64_t right) {
    catalog_cancel_shard_encode(writer(), &(struct catalog_cancel_shard){{right}});
    return apply();
}

static enum status split(uint64_t right, struct slice key, uint64_t epoch) {
    catalog_take_id_encode(writer());
    OK(apply());
    catalog_report_split_encode(
        writer(), &(struct shard_split){{right}, key, {1}, 1, .members = {{{1}, SHARD_VOTER}}},
        epoch, (struct shard_origin){0});
    return apply();
}

static void retire(enum catalog_retire_step step) {
    const uint64_t version = catalog_keyspace_by_id(catalog, 1)->version;
    catalog_retire_encode(writer(),
                          &(struct catalog_retire){step, 1, .deletion = {.version = version}});
    OK(apply());
}

static void follow(struct catalog *copy) {
    catalog_encode_delta(catalog, catalog_version(copy), writer());
    OK(catalog_apply_delta(copy, buf_slice(&bytes)));
    assert_int_equal(catalog_digest(copy), catalog_digest(catalog));
    assert_int_equal(shard_map_count(catalog_shard_map(copy)), catalog_shard_count(catalog));
}

static void assert_survives_restart_and_snapshot(void) {
    const uint64_t digest = catalog_digest(catalog);
    port->end(port->ctx);
    restart();
    assert_int_equal(catalog_digest(catalog), digest);
    struct state_export *export = port->export_open(port->ctx, SHARD_CATALOG);
    port->ingest_begin(port->ctx, SHARD_CATALOG);
    for (bool last = false; !last;) {
        buf_reset(&bytes);
        OK(port->export_next(port->ctx, export, 4096, &bytes, &last));
        OK(port->ingest(port->ctx, SHARD_CATALOG, buf_slice(&bytes)));
    }
    port->export_close(port->ctx, export);
    port->ingest_end(port->ctx, SHARD_CATALOG, applied, SLICE_EMPTY);
    assert_false(port->hollow(port->ctx, SHARD_CATALOG));
    assert_int_equal(catalog_digest(catalog), digest);
}

TEST(test_a_plan_needs_two_idle_neighbors) {
    REFUSED(plan(1, 1));
    REFUSED(plan(16, 1));
    REFUSED(plan(20, 1));
    REFUSED(plan(18, 2));
    assert_int_equal(plan(21, 1), STATUS_NOT_FOUND);
    OK(plan(18, 1));
    const uint64_t version = catalog_version(catalog);
    OK(plan(18, 1));
    REFUSED(plan(17, 1));
    REFUSED(plan(19, 1));
    assert_int_equal(catalog_version(catalog), version);
    OK(split(21, KEY("p"), 2));
    assert_int_equal(shard(18)->merge, SHARD_MERGE_NONE);
    retire(CATALOG_RETIRE_DELETE);
    REFUSED(plan(17, 1));
}

TEST(test_merges_need_their_cluster_version) {
    struct catalog *old = kit_cluster(1);
    const struct catalog_create_keyspace keyspace = kit_keyspace("some", 2);
    OK(kit_create(old, &keyspace).status);
    OK(kit_raise(old, 10, 1).status);
    catalog_plan_merge_encode(writer(), ID(17), 1);
    REFUSED(kit_apply(old, buf_slice(&bytes)).status);
    OK(kit_raise(old, 11, 1).status);
    OK(kit_apply(old, buf_slice(&bytes)).status);
    catalog_destroy(old);
}

TEST(test_only_a_planned_merge_can_be_canceled) {
    OK(plan(17, 1));
    OK(cancel(17));
    assert_int_equal(shard(17)->merge, SHARD_MERGE_NONE);
    OK(plan(18, 1));
    OK(cede(17, 1));  // the cancel came too late
    OK(plan(17, 1));
    REFUSED(cancel(17));
    assert_survives_restart_and_snapshot();
    assert_int_equal(shard(17)->merge, SHARD_MERGE_CEDED);
    assert_int_equal(shard(18)->merge, SHARD_MERGE_PLANNED);
}

TEST(test_reports_apply_once_and_in_order) {
    REFUSED(merge(16, 3, KEY("n")));
    REFUSED(merge(16, 2, KEY("t")));
    REFUSED(merge(19, 2, SLICE_LITERAL("\0\0\0\3")));
    OK(split(21, KEY("k"), 2));
    OK(merge(16, 3, KEY("k")));
    OK(merge(16, 4, KEY("n")));
    const uint64_t digest = catalog_digest(catalog);
    OK(merge(16, 3, KEY("k")));
    OK(merge(16, 4, KEY("n")));
    OK(cede(21, 2));
    catalog_report_shard_encode(
        writer(), &(struct catalog_report_shard){{21}, 5, {1}, 1, {{{1}, .incarnation = 1}}});
    assert_int_equal(apply(), STATUS_NOT_FOUND);
    assert_int_equal(catalog_digest(catalog), digest);
    OK(split(21, KEY("k"), 2));
    assert_null(shard(21));
    assert_int_equal(catalog_shard_count(catalog), 5);
    struct shard_map *map = catalog_shard_map(catalog);
    assert_false(shard_map_put(map, catalog_absorbed(catalog, ID(21))));
    assert_null(shard_map_by_id(map, ID(21)));
}

TEST(test_founding_shards_stay_until_erased) {
    OK(merge(17, 2, KEY("t")));
    OK(merge(16, 3, KEY("t")));
    uint8_t end[SHARD_KEYSPACE_PREFIX_SIZE];
    assert_true(slice_equal(catalog_first_range(catalog, shard(16), end).end, KEY("g")));
    assert_true(slice_equal(catalog_first_range(catalog, catalog_absorbed_at(catalog, 0), end).end,
                            KEY("n")));
    assert_int_equal(catalog_erased_shard_at(catalog, 0).v, 0);
    assert_survives_restart_and_snapshot();
    retire(CATALOG_RETIRE_DELETE);
    retire(CATALOG_RETIRE_ERASE);
    assert_survives_restart_and_snapshot();
    assert_int_equal(catalog_absorbed_count(catalog), 0);
    assert_int_equal(catalog_erased_shard_at(catalog, 0).v, 17);
    assert_int_equal(catalog_erased_shard_at(catalog, 1).v, 18);
}

TEST(test_neighbors_ignore_a_routing_map_that_is_ahead) {
    struct shard_descriptor merged = *shard(16);
    merged.end = shard(17)->end;
    merged.epoch = 2;
    assert_true(shard_map_put(catalog_shard_map(catalog), &merged));
    assert_ptr_equal(catalog_shard_holding(catalog, KEY("g")), shard(17));
    assert_ptr_equal(catalog_shard_before(catalog, KEY("n")), shard(17));
    assert_ptr_equal(catalog_shard_before(catalog, KEY("o")), shard(18));
    assert_null(catalog_shard_before(catalog, END));
    assert_null(catalog_right_neighbor(catalog, shard(19)));
}

TEST(test_a_merged_shard_inherits_the_recovery_time) {
    struct shard_recovery recovery = {{1}, 1, 100, .since = {77}};
    kit_encode_recover(writer(),
                       &(struct catalog_recover){
                           .shard = {17}, .epoch = 1, .config_epoch = 1, .recovery = recovery});
    OK(apply());
    REFUSED(plan(17, 1));
    struct shard_descriptor hint = *shard(16);
    hint.end = shard(17)->end;
    hint.epoch = 2;
    assert_true(shard_map_put(catalog_shard_map(catalog), &hint));
    OK(merge(16, 2, KEY("n")));
    assert_true(shard_recovery_of(shard_map_by_id(catalog_shard_map(catalog), ID(16)), &recovery));
    OK(merge(16, 3, KEY("t")));
    assert_survives_restart_and_snapshot();
    assert_true(shard_recovery_of(shard(16), &recovery));
    assert_int_equal(recovery.since.v, 77);
    assert_false(shard_recovery_is_pending(shard(16), &recovery));
}

TEST(test_copies_agree_however_many_merges_they_miss) {
    struct catalog *near = catalog_create();
    struct catalog *far = catalog_create();
    OK(merge(16, 2, KEY("n")));
    for (uint64_t i = 0; i < CATALOG_ABSORBED_SPLITS_MAX + 50; i++) {
        OK(split(21 + i, KEY("w"), 2 + 2 * i));
        if (i == 1) { follow(far); }
        if (i % 20 == 1) {
            follow(near);
            port->end(port->ctx);
        }
        OK(merge(19, 3 + 2 * i, END));
    }
    assert_int_equal(catalog_absorbed_count(catalog), CATALOG_ABSORBED_SPLITS_MAX + 1);
    assert_non_null(catalog_absorbed(catalog, ID(17)));
    REFUSED(split(21, KEY("w"), 2));
    assert_survives_restart_and_snapshot();
    follow(far);
    retire(CATALOG_RETIRE_DELETE);
    retire(CATALOG_RETIRE_ERASE);
    follow(near);
    catalog_destroy(near);
    catalog_destroy(far);
}
