// SPDX-License-Identifier: Apache-2.0
// Node 1 outlives all others, and rebuilds the cluster. Node 2 leads the catalogue and shard HIGH,
// and node 3 leads shard LOW, so a one-way partition leaves some of the survivor's logs behind.
#include "controlplane/catalog/catalog_orders.h"
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/catalog/catalog_settings.h"
#include "controlplane/node/health/node_health.h"
#include "controlplane/node/node_core.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_room.h"
#include "tests/lib/test.h"
#include "tests/sim/fleet_recovery.h"
#include "tests/unit/controlplane/catalog/catalog_kit.h"

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#define KEY(text) SLICE_LITERAL("\0\0\0\1" text)
#define CALL_NS   UINT64_C(3000000000)
#define DAY_US    INT64_C(86400000000)
enum { LOW = CATALOG_FIRST_DATA_SHARD, HIGH, SECOND = 1000, KEY_COUNT = 4 };

static struct fleet *fleet;
static struct fleet_plan plan;

// The last one is in HIGH, the others are in LOW.
static struct slice key(uint32_t index) {
    const struct slice keys[KEY_COUNT] = {KEY("a"), KEY("k"), KEY("t"), KEY("\xf0")};
    return keys[index];
}

static struct node_core *core(uint32_t node) {
    return fleet->nodes[node].core;
}

static void set(enum catalog_key setting, uint64_t value) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_set_encode(&w, &(struct catalog_set){1, {{setting, value}}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
}

static void lead(uint64_t shard, uint32_t node) {
    for (uint32_t id = 1; id <= 3; id++) {
        struct replica *replica = fleet_replica(fleet, id, shard);
        if (id == node || !replica_is_leader(replica)) { continue; }
        assert_int_equal(replica_transfer(replica, (struct node_id){node}), STATUS_OK);
    }
    fleet_run(fleet, SECOND);
    assert_true(replica_is_leader(fleet_replica(fleet, node, shard)));
}

static void put_all(uint32_t through, uint64_t value) {
    for (uint32_t i = 0; i < KEY_COUNT; i++) {
        assert_int_equal(fleet_put(fleet, through, key(i), value), STATUS_OK);
    }
}

static void expect_all(uint32_t through, uint64_t value) {
    for (uint32_t i = 0; i < KEY_COUNT; i++) {
        assert_int_equal(fleet_get(fleet, through, key(i)), value);
    }
}

static int teardown(void **state) {
    (void)state;
    fleet_plan_deinit(&plan);
    if (fleet != NULL) { fleet_destroy(fleet); }
    fleet = NULL;
    return 0;
}

TEST_FIXTURE(NULL, teardown);

// Starts a fresh cluster whose keys all have the value 1.
static void begin(bool flushes) {
    (void)teardown(NULL);
    fleet = fleet_create(3);
    fleet->nodes[1].flushes = flushes;
    set(CATALOG_KEY_LEADERS, 0);
    set(CATALOG_KEY_CATALOG_GROW_AFTER_MS, SECOND);
    set(CATALOG_KEY_CATALOG_VOTERS_MAX, 3);
    assert_int_equal(fleet_keyspace(fleet, "some", 2), STATUS_OK);
    fleet_run(fleet, SECOND);
    put_all(1, 1);
    lead(SHARD_CATALOG.v, 2);
    lead(HIGH, 2);
    lead(LOW, 3);
}

static void crash(uint32_t node) {
    fleet_stop(fleet, node);
    fleet_start(fleet, node);
}

static void lose_all_but(uint32_t survivor, bool crashes) {
    for (uint32_t id = 1; id <= fleet->count; id++) {
        if (id != survivor && core(id) != NULL) { fleet_stop(fleet, id); }
    }
    if (crashes) { crash(survivor); }
    fleet_run(fleet, 4 * SECOND);
}

static enum status make_plan(uint32_t survivor) {
    struct catalog_gone gone = {.count = 0};
    for (uint32_t id = 1; id <= fleet->count; id++) {
        if (id != survivor && fleet->nodes[id].fleet != NULL) { gone.nodes[gone.count++].v = id; }
    }
    return fleet_plan(fleet, survivor, SHARD_CATALOG, &gone, &plan);
}

static void expect_refusal(uint32_t survivor, const char *words) {
    assert_int_equal(make_plan(survivor), STATUS_FAILED_PRECONDITION);
    if (strstr(plan.result.message, words) == NULL) {
        fail_msg("\"%s\" lacks \"%s\"", plan.result.message, words);
    }
}

static uint32_t lost_count(void) {
    return fleet_plan_count(&plan, NODE_FATE_LOST);
}

static struct hlc_ts complete_until(uint32_t index) {
    return fleet_plan_range(&plan, key(index))->copy->closed;
}

static void confirm(uint32_t survivor) {
    if (make_plan(survivor) != STATUS_OK) { fail_msg("%s", plan.result.message); }
    assert_int_equal(fleet_confirm(fleet, &plan), STATUS_OK);
}

static void finish(uint32_t survivor) {
    fleet->nodes[survivor].flushes = true;
    for (uint32_t ms = 0; !fleet_is_recovered(fleet, survivor); ms += FLEET_STEP_MS) {
        assert_true(ms < 20 * SECOND);
        fleet_run(fleet, FLEET_STEP_MS);
    }
}

static void rebuild(uint32_t survivor, bool crashes) {
    lose_all_but(survivor, crashes);
    confirm(survivor);
    finish(survivor);
}

// Two nodes join, and then serve the value without the survivor. Returns the second.
static uint32_t expect_repair(uint32_t survivor, uint64_t value) {
    assert_int_equal(lost_count(), 0);
    expect_all(survivor, value);
    assert_int_not_equal(fleet_join(fleet, survivor), 0);
    const uint32_t joined = fleet_join(fleet, survivor);
    fleet_run(fleet, 8 * SECOND);
    fleet_stop(fleet, survivor);
    fleet_run(fleet, 2 * SECOND);
    expect_all(joined, value);
    fleet_start(fleet, survivor);
    fleet_run(fleet, 2 * SECOND);
    put_all(survivor, value + 1);
    assert_non_null(fleet_replica(fleet, joined, SHARD_CATALOG.v));
    assert_int_equal(catalog_digest(fleet_catalog(fleet, joined)),
                     catalog_digest(fleet_catalog(fleet, survivor)));
    return joined;
}

static void on_split(struct node_split_call *call, enum status status,
                     const struct command_split *answer, struct slice text) {
    (void)call;
    (void)status;
    (void)answer;
    (void)text;
}

static void split(uint32_t through, struct slice at, uint32_t run_ms) {
    static struct node_split_call call;
    call = (struct node_split_call){at, .deadline_ns = fleet->now_ns + CALL_NS, .done = on_split};
    node_core_split(core(through), &call);
    fleet_run(fleet, run_ms);
}

// Moves a shard of the three initial nodes from node 1 to node 4.
static void move_away(uint64_t shard, uint32_t run_ms) {
    assert_int_equal(fleet_join(fleet, 2), 4);
    fleet_run(fleet, SECOND);
    struct codec_writer w = fleet_writer(fleet);
    catalog_place_shard_encode(
        &w, &(struct catalog_place_shard){
                {shard}, 1, 3, {{{2}, SHARD_VOTER}, {{3}, SHARD_VOTER}, {{4}, SHARD_VOTER}}});
    assert_int_equal(fleet_order(fleet, 2), STATUS_OK);
    fleet_run(fleet, run_ms);
}

static void miss(uint32_t node) {
    fleet->nodes[1].deaf_to = node;
    fleet_run(fleet, 3 * SECOND);
}

// --- Tests ---

TEST(test_rebuild_is_refused_with_its_cause) {
    begin(true);
    assert_int_equal(fleet_join(fleet, 1), 4);
    fleet_run(fleet, SECOND);
    fleet_stop(fleet, 2);
    fleet_stop(fleet, 3);
    fleet_run(fleet, 4 * SECOND);
    expect_refusal(1, "node 4 is not gone");
    fleet->nodes[4].side = 1;
    crash(1);
    expect_refusal(1, "has just started");
    fleet_run(fleet, 4 * SECOND);
    assert_int_equal(
        fleet_plan(fleet, 1, SHARD_CATALOG, &(struct catalog_gone){2, {{2}, {3}}}, &plan),
        STATUS_FAILED_PRECONDITION);
    assert_non_null(strstr(plan.result.message, "--gone 2,3,4"));
    confirm(1);
    expect_refusal(1, "in progress");
    finish(1);
    expect_refusal(1, "has its quorum");
}

TEST(test_rebuild_that_was_not_stored_changes_nothing) {
    begin(true);
    lose_all_but(1, false);
    assert_int_equal(make_plan(1), STATUS_OK);
    node_core_rebuild_begin(core(1), &plan.plan);
    fleet_start(fleet, 2);
    assert_int_equal(fleet_get(fleet, 2, key(0)), UINT64_MAX);
    node_core_rebuild_stored(core(1), NULL);
    fleet_run(fleet, 3 * SECOND);
    put_all(1, 2);
}

// Goal: the keyspace and its rows exist only in the logs, and the plan still shows them.
TEST(test_rebuild_commits_the_whole_log) {
    begin(false);
    const struct hlc_ts before = hlc_from_wall(fleet_true_time_us(fleet));
    fleet_run(fleet, SECOND);
    put_all(1, 2);
    put_all(1, 3);
    rebuild(1, true);
    assert_int_equal(fleet_plan_count(&plan, NODE_FATE_RECOVERED), 2);
    assert_true(hlc_before(before, complete_until(0)));
    assert_int_not_equal(shard_map_find(catalog_shard_map(fleet_catalog(fleet, 1)), key(0))->term,
                         0);
    (void)expect_repair(1, 3);
}

TEST(test_rebuild_continues_after_a_crash_at_any_step) {
    bool finished = false;
    for (uint32_t ms = 0; !finished; ms += 4 * FLEET_STEP_MS) {
        begin(true);
        miss(2);
        split(3, key(1), SECOND);
        lose_all_but(1, false);
        confirm(1);
        fleet_run(fleet, ms);
        finished = fleet_is_recovered(fleet, 1);
        crash(1);
        finish(1);
        expect_all(1, 1);
        put_all(1, 2);
        assert_int_equal(catalog_shard_count(fleet_catalog(fleet, 1)), 4);
        assert_int_equal(catalog_version(fleet_catalog(fleet, 1)) >> 32, 1);
    }
}

// Goal: ids that the survivor never saw are not reused, even by a command that races the rebuild.
TEST(test_rebuild_gives_no_id_twice) {
    begin(true);
    fleet->nodes[1].side = 1;
    assert_int_equal(fleet_join(fleet, 2), 4);
    struct codec_writer w = fleet_writer(fleet);
    catalog_create_keyspace_encode(&w,
                                   &(struct catalog_create_keyspace){"unseen", .shard_count = 1});
    assert_int_equal(fleet_order(fleet, 2), STATUS_OK);
    lose_all_but(1, false);
    confirm(1);
    assert_int_equal(fleet_keyspace(fleet, "new", 1), STATUS_OK);
    const struct catalog *catalog = fleet_catalog(fleet, 1);
    assert_true(catalog_keyspace_by_name(catalog, SLICE_LITERAL("new"))->id > 2);
    assert_null(catalog_shard(catalog, (struct shard_id){HIGH + 1}));
    assert_true(catalog_node_is_gone(catalog, (struct node_id){4}));
}

// Goal: the others have dropped node 1 from the catalogue's group, and return too late.
TEST(test_rebuild_ignores_former_peers) {
    begin(true);
    assert_int_equal(fleet_join(fleet, 1), 4);
    fleet->nodes[1].side = 1;
    fleet_run(fleet, 70 * SECOND);
    put_all(2, 7);
    confirm(1);
    fleet->nodes[1].side = 0;
    crash(1);
    finish(1);
    assert_false(node_health_hears(core(1), (struct node_id){2}));
    (void)expect_repair(1, 1);
    expect_all(2, 7);
}

TEST(test_rebuild_during_a_split) {
    uint32_t splits = 0;
    for (uint32_t step = 0; step < 24; step++) {
        begin(true);
        split(3, key(1), step / 2 * FLEET_STEP_MS);
        rebuild(1, step % 2 == 1);
        splits += catalog_shard_count(fleet_catalog(fleet, 1)) - 3;
        (void)expect_repair(1, 1);
    }
    assert_in_range(splits, 1, 23);
}

// Goal: two splits are known only to the replicas, or only to the catalogue. The replicas win.
TEST(test_rebuild_adopts_the_ranges_of_its_replicas) {
    for (uint32_t variant = 0; variant < 4; variant++) {
        const uint32_t unheard = 2 + variant / 2;
        begin(true);
        miss(unheard);
        split(3, key(1), 2 * SECOND);
        split(3, key(2), 2 * SECOND);
        assert_int_equal(catalog_shard_count(fleet_catalog(fleet, 1)), unheard == 2 ? 3 : 5);
        rebuild(1, variant % 2 == 1);
        assert_int_equal(catalog_shard_count(fleet_catalog(fleet, 1)), unheard == 2 ? 5 : 3);
        if (variant % 2 == 1) { crash(1); }
        finish(1);
        const uint32_t joined = expect_repair(1, 1);
        split(joined, KEY("c"), 2 * SECOND);
        assert_int_equal(catalog_shard_count(fleet_catalog(fleet, 1)), unheard == 2 ? 6 : 4);
        expect_all(joined, 2);
    }
}

// Goal: until the survivor has removed its replica, the shard is kept, as the plan says.
TEST(test_rebuild_during_a_move) {
    bool lost = false;
    for (uint32_t ms = 0; !lost; ms += FLEET_STEP_MS) {
        begin(true);
        move_away(LOW, ms);
        rebuild(1, false);
        lost = lost_count() > 0;
        assert_int_equal(fleet_get(fleet, 1, key(0)), lost ? UINT64_MAX : 1);
        assert_int_equal(fleet_put(fleet, 1, key(3), 2), STATUS_OK);
    }
}

// Goal: after the crash the left half spans its old range again, but the right half has moved away.
TEST(test_rebuild_plans_for_a_removed_right_half) {
    begin(true);
    fleet->nodes[1].flushes = false;
    split(3, key(1), SECOND);
    move_away(HIGH + 1, 2 * SECOND);
    rebuild(1, true);
    assert_int_equal(lost_count(), 1);
    assert_int_equal(fleet_get(fleet, 1, key(0)), 1);
    assert_int_equal(fleet_get(fleet, 1, key(1)), UINT64_MAX);
}

// Goal: the survivor got the left half by a snapshot, and neither the right half nor its report.
// Release 0.3 wrote this command, and its logs may still be replayed.
TEST(test_rebuild_leaves_no_gap_between_shards) {
    begin(true);
    lose_all_but(1, false);
    assert_int_equal(make_plan(1), STATUS_OK);
    plan.plan.order.kept.count = 0;
    struct catalog *catalog = catalog_copy(fleet_catalog(fleet, 1));
    struct shard_map *kept = shard_map_create();
    struct shard_descriptor left = *catalog_shard(catalog, (struct shard_id){LOW});
    left.end = bytes_copy(key(1));
    left.epoch++;
    catalog_rebuild_keep(kept, &left, &plan.plan.order.recovery);
    struct codec_writer w = fleet_writer(fleet);
    kit_encode_rebuild(&w, &plan.plan.order, kept);
    for (size_t size = 0; size < fleet->payload.size; size++) {
        assert_int_equal(
            catalog_apply(catalog, slice_make(fleet->payload.data, size), &fleet->answer),
            STATUS_INVALID_ARGUMENT);
    }
    assert_int_equal(catalog_apply(catalog, buf_slice(&fleet->payload), &fleet->answer), STATUS_OK);
    const uint64_t digest = catalog_digest(catalog);
    assert_int_equal(catalog_apply(catalog, buf_slice(&fleet->payload), &fleet->answer), STATUS_OK);
    assert_int_equal(catalog_digest(catalog), digest);
    assert_int_equal(catalog_shard_count(catalog), 4);
    for (uint32_t i = 0; i < KEY_COUNT; i++) {
        assert_int_equal(shard_map_find(catalog_shard_map(catalog), key(i))->replica_count,
                         i == 0 ? 1 : 3);
    }
    bytes_unref(left.end);
    shard_map_destroy(kept);
    catalog_destroy(catalog);
}

static void on_commit(struct router_call *call, const struct router_result *result) {
    (void)call;
    (void)result;
}

// Starts to write 2 to one key of each shard, through node 2.
static void commit_across_shards(uint32_t run_ms) {
    static struct router_call call;
    const uint64_t value = 2;
    const struct command_mutation puts[] = {
        {.kind = COMMAND_PUT, .key = key(0), .value = slice_make(&value, sizeof(value))},
        {.kind = COMMAND_PUT, .key = key(3), .value = slice_make(&value, sizeof(value))}};
    struct codec_writer w = fleet_writer(fleet);
    command_commit_encode(
        &w, &(struct command_commit){.txn = {{[15] = 1}}, .mutation_count = 2, .mutations = puts});
    call = (struct router_call){COMMAND_COMMIT,
                                key(0),
                                key(3),
                                .payload = buf_slice(&fleet->payload),
                                .deadline_ns = fleet->now_ns + CALL_NS,
                                .done = on_commit};
    gateway_start(node_core_gateway(core(2)), &call);
    fleet->nodes[2].touched = true;
    fleet_run(fleet, run_ms);
}

TEST(test_rebuild_resolves_prepared_transactions) {
    uint32_t commits = 0;
    for (uint32_t step = 0; step < 16; step++) {
        begin(true);
        commit_across_shards(step / 2 * FLEET_STEP_MS);
        rebuild(1, step % 2 == 1);
        const uint64_t value = fleet_get(fleet, 1, key(0));
        assert_in_range(value, 1, 2);
        assert_int_equal(fleet_get(fleet, 1, key(3)), value);
        commits += value == 2;
        put_all(1, 3);
    }
    assert_in_range(commits, 1, 15);
}

// Goal: a transaction is partial, but not at the time that the plan names.
TEST(test_rebuild_names_a_consistent_time) {
    begin(true);
    miss(3);
    commit_across_shards(SECOND);
    rebuild(1, true);
    assert_int_equal(fleet_get(fleet, 1, key(0)), 1);
    assert_int_equal(fleet_get(fleet, 1, key(3)), 2);
    const struct command_snapshot snapshot = {
        .consistency = COMMAND_AT, .at = hlc_smaller(complete_until(0), complete_until(3))};
    assert_int_equal(fleet_get_at(fleet, 1, key(0), snapshot), 1);
    assert_int_equal(fleet_get_at(fleet, 1, key(3), snapshot), 1);
}

enum { RETENTION_MS = 10 * SECOND, HOLD_MS = 2 * RETENTION_MS };

static void keep_history(struct node_core_config *config) {
    config->recovery_hold_us = HOLD_MS * UINT64_C(1000);
    config->renewal_retention_us_min = RETENTION_MS * UINT64_C(1000);
}

static void begin_with_renewals(void) {
    begin(true);
    fleet->configure = keep_history;
    for (uint32_t id = 1; id <= 3; id++) {
        crash(id);
    }
    fleet_run(fleet, 4 * SECOND);
    struct codec_writer w = fleet_writer(fleet);
    catalog_alter_keyspace_encode(
        &w,
        &(struct catalog_alter_keyspace){1, CATALOG_ALTER_RETENTION, .retention_ms = RETENTION_MS});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
}

static void set_room(enum replica_room room) {
    for (uint32_t id = 1; id <= 3; id++) {
        replica_table_set_room(node_core_table(core(id)), room, "full");
    }
}

// Regression: renewals used up the ballast.
TEST(test_renewals_pause_on_full_disks) {
    begin_with_renewals();
    fleet_run(fleet, 2 * RETENTION_MS);
    set_room(REPLICA_ROOM_RESERVE);
    fleet_run(fleet, SECOND);
    struct apply *apply = node_core_apply(core(1));
    const struct shard_id shard = {HIGH};
    const struct hlc_ts latest = apply_latest(apply, shard);
    fleet_run(fleet, RETENTION_MS);
    assert_int_equal(apply_latest(apply, shard).v, latest.v);
    set_room(REPLICA_ROOM_ENOUGH);
    fleet_run(fleet, RETENTION_MS);
    assert_true(hlc_before(latest, apply_latest(apply, shard)));
}

TEST(test_the_named_time_stays_readable_beside_an_idle_shard) {
    begin_with_renewals();
    assert_int_equal(fleet_keyspace(fleet, "new", 2), STATUS_OK);
    for (uint32_t ms = 0; ms < 5 * RETENTION_MS; ms += SECOND) {
        assert_int_equal(fleet_put(fleet, 1, key(0), 2), STATUS_OK);
        fleet_run(fleet, SECOND);
    }
    // The shards of the new keyspace are not due yet.
    assert_int_equal(apply_latest(node_core_apply(core(1)), (struct shard_id){HIGH + 1}).v, 0);
    rebuild(1, true);
    const struct command_snapshot snapshot = {
        .consistency = COMMAND_AT, .at = hlc_smaller(complete_until(0), complete_until(3))};
    put_all(1, 3);
    fleet_run(fleet, RETENTION_MS + 2 * SECOND);
    assert_int_equal(fleet_get_at(fleet, 1, key(0), snapshot), 2);
    assert_int_equal(fleet_get_at(fleet, 1, key(3), snapshot), 1);
    fleet_run(fleet, HOLD_MS);
    assert_int_equal(fleet_get_at(fleet, 1, key(0), snapshot), UINT64_MAX);
}

TEST(test_rebuild_trusts_the_clock_unless_it_is_quarantined) {
    for (int64_t days = -3; days <= 3; days += 6) {
        begin(true);
        fleet->nodes[1].wall_offset_us = days * DAY_US;
        fleet_run(fleet, 3 * SECOND);
        lose_all_but(1, false);
        expect_refusal(1, "quarantined");
        lose_all_but(1, true);
        assert_false(node_core_clock_status(core(1)).confirmed);
        rebuild(1, false);
        assert_true(node_core_clock_status(core(1)).confirmed);
        assert_int_equal(node_core_wall_us(core(1)), node_core_machine_time_us(core(1)));
        put_all(1, 2);
        expect_all(1, 2);
    }
}

// Goal: by a new node, or by the same one, which has flushed nothing since the first time.
TEST(test_rebuild_twice) {
    for (uint32_t same = 0; same < 2; same++) {
        begin(true);
        rebuild(1, false);
        fleet->nodes[1].flushes = false;
        const uint32_t joined = expect_repair(1, 1);
        const uint32_t survivor = same ? 1 : joined;
        rebuild(survivor, true);
        (void)expect_repair(survivor, 2);
    }
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
