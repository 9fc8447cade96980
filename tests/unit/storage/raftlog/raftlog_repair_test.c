// SPDX-License-Identifier: Apache-2.0
// The Raft log on segment files with bad sectors: flipped bits and temporary I/O errors.
#include "dataplane/obs/log.h"
#include "dataplane/obs/metrics.h"
#include "tests/lib/test.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/sim/disk/sim_log.h"
#include "tests/unit/storage/raftlog/raftlog_fixture.h"

#include <stdint.h>

#define FIRST "000001.seg"
enum { CHECKPOINT = 0, HARD_STATE = 1, ENTRY = 3, LAST = 40, TERM = 2, CEILING = 900 };

static struct sim_log disk;
static struct fixture f;

static void maintain(void) {
    raftlog_turn(f.log);
    for (uint32_t i = 0; seglog_wants_maintain(disk.log) || seglog_wants_prepare(disk.log); i++) {
        assert_in_range(i, 0, 100);
        assert_int_equal(seglog_maintain(disk.log), STATUS_OK);
        seglog_prepare(disk.log);
    }
}

// Shard A gets four groups: a membership, most entries, the last one, and its vote.
static int create(void **state) {
    (void)state;
    sim_log_init(&disk, sim_engine_create(&(struct sim_engine_options){.deferred = true}), 1 << 20);
    f = (struct fixture){.engine = &disk.engine, .immediate = true};
    assert_int_equal(try_open(&f), STATUS_OK);
    maintain();
    submit_config(&f, A, 1, 1, "members");
    raftlog_turn(f.log);
    submit(&f, A, 2, LAST - 1, 1);
    raftlog_turn(f.log);
    submit(&f, A, LAST, LAST, TERM);
    raftlog_turn(f.log);
    submit_hard_state(&f, A, TERM);
    raftlog_turn(f.log);
    return 0;
}

static int destroy(void **state) {
    (void)state;
    raftlog_destroy(f.log);
    sim_log_deinit(&disk);
    engine_close(disk.model);
    return 0;
}

TEST_FIXTURE(create, destroy);

static enum status restart(void) {
    raftlog_destroy(f.log);
    if (disk.log != NULL) { engine_close(seglog_engine(disk.log)); }
    f.log = NULL;
    disk.log = NULL;
    enum status st = sim_log_open(&disk, disk.dir, &disk.log);
    if (st == STATUS_OK) { st = try_open(&f); }
    if (st == STATUS_OK) { raftlog_turn(f.log); }
    return st;
}

static void checkpoint(uint64_t index) {
    f.store->checkpoint(f.store->ctx, A, &(struct log_checkpoint){index, {CEILING}, {1}});
    raftlog_turn(f.log);
}

static struct sim_sectors sectors_of(uint8_t kind, uint8_t index) {
    const uint8_t key[17] = {[7] = (uint8_t)A.v, kind, [16] = index};
    struct engine_cursor *cursor = engine_cursor_create(f.engine, ENGINE_LOG);
    engine_cursor_seek(cursor, slice_make(key, kind == ENTRY ? 17 : 9));
    engine_cursor_destroy(cursor);
    return sim_dir_last_read(disk.dir);
}

static void spoil(struct sim_sectors sectors, bool unreadable) {
    sectors.unreadable = unreadable;
    (void)sim_dir_set_bad(disk.dir, sectors);
}

static void spoil_sector(uint64_t sector, bool unreadable) {
    spoil((struct sim_sectors){sectors_of(ENTRY, 1).file, sector, .count = 1}, unreadable);
}

static void assert_nothing_forgotten(void) {
    const struct log_bounds bounds = bounds_of(&f, A);
    assert_int_equal(bounds.damaged_from, 0);
    assert_int_equal(bounds.hard_state.term, TERM);
    assert_int_equal(bounds.last_index, LAST);
    assert_int_equal(f.store->term(f.store->ctx, A, LAST), TERM);
    assert_int_equal(bounds.base_ceiling.v, bounds.trim_index == LAST ? CEILING : 0);
    assert_memberships(&f, A, "1=members ");
}

TEST(test_any_bad_sector_is_survived_after_a_clean_stop) {
    for (uint64_t i = 0, count = 1; i < 2 * count; i++) {
        checkpoint(LAST);
        assert_int_equal(raftlog_write_now(f.log), STATUS_OK);
        assert_int_equal(seglog_seal(disk.log), STATUS_OK);
        count = sim_dir_get(disk.dir, FIRST).size / SEGLOG_SECTOR_SIZE;
        spoil_sector(i / 2, i % 2 == 1);
        for (int starts = 0; starts < 2; starts++) {
            assert_int_equal(restart(), STATUS_OK);
            assert_nothing_forgotten();
        }
        (void)destroy(state);
        (void)create(state);
    }
}

// Disks and the page cache fail in units of 4 KiB, and a summary shares one with the last group.
TEST(test_any_bad_page_is_survived_after_a_clean_stop) {
    enum { PAGE = 4096 / SEGLOG_SECTOR_SIZE };
    for (uint64_t page = 0, count = 1; page * PAGE < count; page++) {
        checkpoint(LAST);
        assert_int_equal(raftlog_write_now(f.log), STATUS_OK);
        assert_int_equal(seglog_seal(disk.log), STATUS_OK);
        count = sim_dir_get(disk.dir, FIRST).size / SEGLOG_SECTOR_SIZE;
        spoil((struct sim_sectors){sectors_of(ENTRY, 1).file, page * PAGE, .count = PAGE}, true);
        assert_int_equal(restart(), STATUS_OK);
        assert_nothing_forgotten();
        (void)destroy(state);
        (void)create(state);
    }
}

static void summarize(void) {
    seglog_request_summary(disk.log);
    maintain();
}

TEST(test_any_summarized_sector_is_survived_after_a_crash) {
    for (uint64_t i = 2, last = 1; i / 2 <= last; i++) {
        summarize();
        checkpoint(LAST);
        summarize();
        last = sectors_of(CHECKPOINT, 0).first;
        spoil_sector(i / 2, i % 2 == 1);
        for (int starts = 0; starts < 3; starts++) {
            assert_int_equal(restart(), STATUS_OK);
            assert_nothing_forgotten();
            if (starts == 1) { maintain(); }
        }
        (void)destroy(state);
        (void)create(state);
    }
}

TEST(test_a_group_that_is_lost_with_its_summary_fails_the_open) {
    summarize();
    summarize();
    struct sim_sectors vote_and_summary = sectors_of(HARD_STATE, 0);
    vote_and_summary.count++;
    spoil(vote_and_summary, false);
    assert_int_equal(restart(), STATUS_CORRUPT);
}

// Only the sector after the last group can show that no other group follows it.
TEST(test_a_temporary_error_at_startup_loses_nothing) {
    const uint64_t end = sectors_of(HARD_STATE, 0).first + 1;
    for (uint64_t sector = end + 4; sector-- > 0;) {
        spoil_sector(sector, true);
        assert_int_equal(restart(), sector <= end ? STATUS_IO : STATUS_OK);
        (void)sim_log_heal(&disk);
        assert_int_equal(restart(), STATUS_OK);
        assert_nothing_forgotten();
        assert_entries(&f, A, 2, LAST - 1, 1);
    }
}

TEST(test_a_temporary_error_while_reclaiming_keeps_the_segment) {
    assert_int_equal(seglog_seal(disk.log), STATUS_OK);
    spoil(sectors_of(ENTRY, LAST), true);
    maintain();
    assert_int_not_equal(sim_dir_get(disk.dir, FIRST).size, 0);
    (void)sim_log_heal(&disk);
    assert_int_equal(seglog_seal(disk.log), STATUS_OK);
    maintain();
    assert_int_equal(sim_dir_get(disk.dir, FIRST).size, 0);
    assert_entries(&f, A, LAST, LAST, TERM);
}

TEST(test_corrupt_metadata_is_reported_and_rewritten_from_memory) {
    const struct metric *errors = metric_of(METRIC_store_read_errors_total, NULL, NULL);
    const int64_t before = metric_value(errors);
    spoil(sectors_of(HARD_STATE, 0), false);
    assert_int_equal(seglog_seal(disk.log), STATUS_OK);
    maintain();
    assert_true(metric_value(errors) > before);
    assert_false(raftlog_repair(f.log));
    maintain();
    assert_int_equal(sim_dir_get(disk.dir, FIRST).size, 0);
    assert_int_equal(restart(), STATUS_OK);
    assert_nothing_forgotten();
}

TEST(test_trimming_an_unreadable_last_entry_keeps_its_ceiling) {
    spoil(sectors_of(ENTRY, LAST), true);
    assert_int_equal(read_status(&f, A, LAST, LAST + 1), STATUS_IO);
    assert_true(raftlog_repair(f.log));
    assert_int_equal(bounds_of(&f, A).unreadable_index, LAST);
    maintain();
    checkpoint(LAST);
    f.store->trim(f.store->ctx, A, LAST, TERM);
    maintain();
    assert_int_equal(bounds_of(&f, A).unreadable_index, 0);
    assert_int_equal(sim_dir_get(disk.dir, FIRST).size, 0);
    assert_int_equal(restart(), STATUS_OK);
    assert_nothing_forgotten();
}

TEST(test_a_flushed_entry_of_the_active_segment_is_repaired) {
    checkpoint(LAST - 1);
    spoil(sectors_of(ENTRY, LAST / 2), false);
    assert_int_equal(restart(), STATUS_OK);
    assert_nothing_forgotten();
    assert_bounds(&f, A, LAST - 1, LAST);
}

TEST(test_a_corrupt_entry_above_the_checkpoint_is_damage) {
    checkpoint(LAST - 1);
    assert_int_equal(seglog_seal(disk.log), STATUS_OK);
    spoil(sectors_of(ENTRY, LAST), false);
    assert_int_equal(restart(), STATUS_OK);
    assert_int_equal(bounds_of(&f, A).damaged_from, LAST);
}

TEST(test_a_lost_vote_fails_the_open) {
    checkpoint(LAST);
    submit_hard_state(&f, B, 1);
    raftlog_turn(f.log);
    spoil(sectors_of(HARD_STATE, 0), true);
    assert_int_equal(seglog_seal(disk.log), STATUS_OK);  // too late for a copy
    assert_int_equal(restart(), STATUS_IO);
}

// Otherwise a corrupt start record would take the log back to before the snapshot.
TEST(test_a_snapshot_removes_the_checkpoint) {
    static const uint8_t key[9] = {[7] = 7};
    struct buf value;
    buf_init(&value, 1024);
    checkpoint(LAST);
    assert_int_equal(engine_get(disk.model, ENGINE_LOG, slice_make(key, 9), &value), STATUS_OK);
    submit_base(&f, A, LAST + 10, TERM, SLICE_LITERAL("members"));
    raftlog_turn(f.log);
    assert_int_equal(engine_get(disk.model, ENGINE_LOG, slice_make(key, 9), &value),
                     STATUS_NOT_FOUND);
    buf_deinit(&value);
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
