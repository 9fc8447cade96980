// SPDX-License-Identifier: Apache-2.0
// Flushes on a full disk that allows no compaction, and for scans. The schedule has its own, faster
// clock.
#include "controlplane/node/node_schedule.h"

#include "controlplane/catalog/catalog_orders.h"
#include "controlplane/catalog/catalog_removal.h"
#include "dataplane/replica/replica_debt.h"
#include "dataplane/replica/replica_room.h"
#include "storage/engine/write_buffer.h"
#include "tests/lib/test.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/sim/fleet.h"
#include "txn/apply/apply_sweep.h"
#include "txn/command/command_retain.h"

#include <stdint.h>

#define KEY SLICE_LITERAL("\0\0\0\1a")
enum { MINUTE = 60, HOUR = 3600, DAY = 24 * HOUR, FILES_TO_STALL = 38 };

static struct fleet *fleet;
static struct node_core *core;
static struct node_schedule schedule;
static uint64_t now_ns;

static void set_debt(uint32_t debt) {
    sim_engine_set_debt(fleet->nodes[1].data_engine, debt);
    fleet_run(fleet, 1000);
}

static int setup(void **state) {
    (void)state;
    fleet = fleet_create(1);
    core = fleet->nodes[1].core;
    fleet_run(fleet, 5000);
    assert_int_equal(fleet_keyspace(fleet, "some", 1), STATUS_OK);
    fleet_run(fleet, 1000);
    assert_int_equal(fleet_put(fleet, 1, KEY, 1), STATUS_OK);
    fleet->nodes[1].flushes = false;
    replica_table_set_room(node_core_table(core), REPLICA_ROOM_NONE, "full");
    set_debt(REPLICA_DEBT_SLOW);
    schedule =
        (struct node_schedule){.buffer = write_buffer_create(fleet->nodes[1].data_engine, 1 << 20),
                               .log_size = NODE_FLUSH_LOG_SIZE,
                               .period_ns = NODE_FLUSH_PERIOD_NS};
    node_schedule_note_flush(&schedule, core, now_ns);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    write_buffer_discard(schedule.buffer);
    fleet_destroy(fleet);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static uint32_t flushes_in(uint32_t seconds) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < seconds; i++) {
        now_ns += 1000000000;
        if (!node_schedule_wants_flush(&schedule, core, now_ns)) { continue; }
        node_schedule_note_flush(&schedule, core, now_ns);
        if (node_core_flush_begin(core)) { node_core_flush_done(core, true); }
        count++;
    }
    return count;
}

static void change_catalog(void) {
    const uint64_t version = catalog_version(node_core_catalog(core));
    const struct catalog_alter_keyspace alter = {
        .keyspace = 1, .sets = CATALOG_ALTER_RETENTION, .retention_ms = (DAY + version) * 1000};
    struct codec_writer w = fleet_writer(fleet);
    catalog_alter_keyspace_encode(&w, &alter);
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    assert_true(catalog_version(node_core_catalog(core)) > version);
}

static void advance_gc_threshold(void) {
    fleet_run(fleet, 5000);
    const struct hlc_ts now = hlc_add_us(HLC_ZERO, fleet_true_time_us(fleet));
    struct codec_writer w = fleet_writer(fleet);
    command_retain_encode(&w, &(struct command_retain){COMMAND_RETAIN_FRONTIER, .at = now});
    assert_int_equal(fleet_call(fleet, 1, COMMAND_RETAIN, KEY), STATUS_OK);
    assert_true(apply_sweep_needs_flush(node_core_apply(core)));
}

// Regression: each change restarted the backoff.
TEST(test_catalog_changes_do_not_fill_level0) {
    uint32_t count = 0;
    for (int hour = 0; hour < 4; hour++) {
        change_catalog();
        count += flushes_in(HOUR);
    }
    assert_in_range(count, 1, FILES_TO_STALL / 4);
    set_debt(0);
    assert_true(flushes_in(MINUTE) > 1);
    set_debt(REPLICA_DEBT_SLOW);
    assert_true(flushes_in(MINUTE) > 1);
}

// As after the release of a pin, which does not change the catalog.
TEST(test_gc_gets_a_flush_after_a_long_wait) {
    (void)flushes_in(DAY);
    advance_gc_threshold();
    assert_int_equal(flushes_in(MINUTE), 1);
    assert_false(apply_sweep_needs_flush(node_core_apply(core)));
}

static void retire_keyspace(enum catalog_retire_step step) {
    const struct catalog_retire retire = {
        .step = step, .keyspace = 1, .deletion.version = catalog_version(node_core_catalog(core))};
    struct codec_writer w = fleet_writer(fleet);
    catalog_retire_encode(&w, &retire);
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
}

TEST(test_an_erase_gets_a_flush_after_a_long_wait) {
    (void)flushes_in(DAY);
    change_catalog();
    retire_keyspace(CATALOG_RETIRE_DELETE);
    retire_keyspace(CATALOG_RETIRE_ERASE);
    fleet_run(fleet, 1000);
    assert_int_equal(flushes_in(MINUTE), 1);
}

TEST(test_futile_gc_backs_off_until_the_catalog_changes) {
    uint32_t count = 0;
    for (int i = 0; i < FILES_TO_STALL; i++) {
        advance_gc_threshold();
        count += flushes_in(HOUR);
    }
    assert_in_range(count, 1, FILES_TO_STALL * 3 / 4);
    advance_gc_threshold();
    assert_int_equal(flushes_in(2 * MINUTE), 0);
    change_catalog();
    assert_int_equal(flushes_in(2 * MINUTE), 1);
}

// Regression: small entries, which take a sector each, used up the ballast before a flush was due.
TEST(test_a_log_that_is_low_on_ballast_gets_a_flush) {
    (void)flushes_in(HOUR);
    schedule.logged_size -= 512 << 10;
    assert_int_equal(flushes_in(MINUTE), 0);
    replica_table_set_room(node_core_table(core), REPLICA_ROOM_CRITICAL, "full");
    assert_int_equal(flushes_in(MINUTE), 1);
}

TEST(test_a_corrupt_store_is_not_flushed_for_a_catalog_change) {
    replica_table_set_room(node_core_table(core), REPLICA_ROOM_ENOUGH, "");
    set_debt(0);
    (void)flushes_in(2);
    change_catalog();
    schedule.is_corrupt = true;
    assert_int_equal(flushes_in(5), 0);
    schedule.is_corrupt = false;
    assert_int_equal(flushes_in(5), 1);
}

static void pass_old_versions(uint32_t count) {
    struct engine_cursor *cursor = engine_cursor_create(schedule.buffer, ENGINE_VERSION);
    for (uint32_t i = 0; i <= count; i++) {
        engine_cursor_seek(cursor, SLICE_LITERAL("\0"));
        assert_true(engine_cursor_valid(cursor));
    }
    engine_cursor_destroy(cursor);
}

static void write_burst(void) {
    schedule.logged_size -= 1 << 20;
    schedule.lull.logged_size -= 1 << 20;
}

TEST(test_scans_over_old_versions_get_a_flush_once_the_writes_have_ended) {
    enum { ENOUGH = 17000 };
    replica_table_set_room(node_core_table(core), REPLICA_ROOM_ENOUGH, "");
    set_debt(0);
    pass_old_versions(ENOUGH);
    assert_int_equal(flushes_in(2), 0);
    for (int i = 0; i < 2; i++) {
        write_burst();
        pass_old_versions(3 * ENOUGH);
        assert_int_equal(flushes_in(1), 0);
    }
    pass_old_versions(ENOUGH);
    assert_int_equal(flushes_in(2), 0);
    pass_old_versions(ENOUGH);
    assert_int_equal(flushes_in(1), 1);
    write_burst();
    for (int i = 0; i < 10; i++) {
        pass_old_versions(ENOUGH);
        assert_int_equal(flushes_in(1), 0);
    }
}
