// SPDX-License-Identifier: Apache-2.0
// Stored entries are read by jobs. A read of several entries on the loop fails an assertion here.
#include "dataplane/base/mark.h"
#include "tests/lib/fake_jobs.h"
#include "tests/lib/test.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/unit/storage/raftlog/raftlog_fixture.h"

enum { LAST = 20, SHARDS = 200 };

static struct fake_jobs jobs;

static int setup_jobs(void **state) {
    (void)setup(state);
    struct fixture *f = *state;
    fake_jobs_init(&jobs);
    raftlog_set_jobs(f->log, &jobs.port);
    for (uint64_t id = 1; id <= SHARDS; id++) {
        submit(f, (struct shard_id){id}, 1, LAST, 1);
    }
    raftlog_turn(f->log);
    (void)engine_forbid_blocking(true);
    return 0;
}

static int teardown_jobs(void **state) {
    (void)engine_forbid_blocking(false);
    raftlog_set_jobs(((struct fixture *)*state)->log, NULL);
    fake_jobs_finish(&jobs);
    return teardown(state);
}

TEST_FIXTURE(setup_jobs, teardown_jobs);

static bool load(const struct fixture *f, struct shard_id shard, uint64_t low) {
    return f->store->load(f->store->ctx,
                          &(struct log_load){shard, low, LAST + 1, .is_urgent = false});
}

// Returns how many loads have finished when no further job starts.
static uint32_t finish_loads(const struct fixture *f) {
    uint32_t count = 0;
    for (raftlog_turn(f->log); jobs.count > 0; raftlog_turn(f->log)) {
        fake_jobs_finish(&jobs);
        for (struct shard_id id; f->store->take_loaded(f->store->ctx, &id);) {
            count++;
        }
    }
    return count;
}

TEST(test_a_load_serves_later_reads) {
    struct fixture *f = *state;
    assert_false(load(f, A, 5));
    assert_false(load(f, A, 6));
    jobs.refuses = true;
    assert_int_equal(finish_loads(f), 0);
    jobs.refuses = false;
    assert_int_equal(finish_loads(f), 1);
    assert_true(mark_count("raftlog.loaded") > 0);
    assert_true(load(f, A, 5) && load(f, A, LAST));
    assert_entries(f, A, 5, LAST, 1);
    assert_entries(f, A, 9, 12, 1);
    assert_false(load(f, A, 4));
}

TEST(test_a_truncation_invalidates_results_and_running_jobs) {
    struct fixture *f = *state;
    assert_false(load(f, A, 10));
    assert_int_equal(finish_loads(f), 1);
    assert_false(load(f, A, 1));
    raftlog_turn(f->log);
    fake_jobs_run(&jobs);
    submit(f, A, 8, LAST, 2);
    raftlog_turn(f->log);
    fake_jobs_done(&jobs);
    struct shard_id woken;
    assert_true(f->store->take_loaded(f->store->ctx, &woken));
    assert_int_equal(woken.v, A.v);
    assert_false(load(f, A, 8));
    assert_false(load(f, A, 10));
    assert_int_equal(finish_loads(f), 1);
    assert_entries(f, A, 8, LAST, 2);
}

TEST(test_entries_trimmed_under_a_job_are_not_called_unreadable) {
    struct fixture *f = *state;
    assert_false(load(f, A, 1));
    raftlog_turn(f->log);
    f->store->trim(f->store->ctx, A, 10, 1);
    assert_int_equal(finish_loads(f), 1);
    assert_false(raftlog_repair(f->log));
    assert_int_equal(read_status(f, A, 1, LAST), STATUS_NOT_FOUND);
    assert_false(load(f, A, 11));
}

TEST(test_a_read_gets_the_error_of_its_job) {
    struct fixture *f = *state;
    const uint8_t key[17] = {[7] = (uint8_t)A.v, 3, [16] = 5};
    assert_int_equal(sim_engine_corrupt(f->engine, ENGINE_LOG, slice_make(key, sizeof(key))),
                     STATUS_OK);
    assert_false(load(f, A, 1));
    assert_int_equal(finish_loads(f), 1);
    assert_int_equal(bounds_of(f, A).unreadable_index, 5);
    assert_int_equal(read_count(f, A, 1, LAST), 4);
    assert_true(load(f, A, 5));
    assert_int_equal(read_status(f, A, 5, LAST), STATUS_CORRUPT);
}

TEST(test_unused_results_delay_no_urgent_load_and_others_only_for_a_while) {
    struct fixture *f = *state;
    for (uint64_t id = 1; id <= SHARDS; id++) {
        assert_false(load(f, (struct shard_id){id}, 1));
    }
    uint32_t count = finish_loads(f);
    assert_in_range(count, A.v, SHARDS / 2);
    const struct log_load urgent = {{SHARDS}, 1, LAST, .is_urgent = true};
    assert_false(f->store->load(f->store->ctx, &urgent));
    assert_int_equal(finish_loads(f), 1);
    assert_entries(f, urgent.shard, 1, LAST - 1, 1);
    for (int ticks = 0; count < SHARDS; ticks++) {
        assert_in_range(ticks, 0, 10);
        raftlog_tick(f->log);
        count += finish_loads(f);
    }
}

TEST(test_results_that_were_read_make_room_at_once) {
    struct fixture *f = *state;
    for (uint64_t id = 1; id <= SHARDS; id++) {
        assert_false(load(f, (struct shard_id){id}, 1));
    }
    for (uint64_t id = 1; id <= SHARDS; id++) {
        (void)finish_loads(f);
        assert_true(load(f, (struct shard_id){id}, 1));
        assert_entries(f, (struct shard_id){id}, 1, LAST, 1);
    }
}

TEST(test_a_removed_shard_abandons_its_loads) {
    struct fixture *f = *state;
    assert_false(load(f, A, 10));
    raftlog_turn(f->log);
    assert_false(load(f, A, 1));
    f->store->remove(f->store->ctx, A, 1);
    assert_int_equal(finish_loads(f), 0);
}

// --- Logs of several loads ---

enum { LONG_LAST = 40000 };

static void lengthen(struct fixture *f, struct shard_id shard) {
    for (uint64_t low = LAST + 1; low <= LONG_LAST; low += LAST) {
        f->done_count = 0;
        submit(f, shard, low, low + LAST - 1, 1);
        raftlog_turn(f->log);
    }
}

static bool load_for(const struct fixture *f, uint32_t peer, struct shard_id shard, uint64_t low) {
    return f->store->load(f->store->ctx,
                          &(struct log_load){shard, low, LONG_LAST + 1, .peer = {peer}});
}

TEST(test_a_reader_that_keeps_reading_waits_only_once) {
    struct fixture *f = *state;
    lengthen(f, A);
    assert_false(load_for(f, 2, A, 1));
    uint32_t count = finish_loads(f);
    for (uint64_t low = 1; low <= LONG_LAST;) {
        assert_true(load_for(f, 2, A, low));
        low += read_count(f, A, low, low + LAST);
        count += finish_loads(f);
    }
    const uint64_t size =
        f->store->size_after(f->store->ctx, A, 0) + LONG_LAST * sizeof(struct log_entry);
    assert_in_range(count, (size >> 20) + 1, (size >> 20) + 2);
}

TEST(test_entries_beyond_the_wanted_ones_are_loaded_but_not_kept) {
    struct fixture *f = *state;
    for (uint64_t id = 1; id <= SHARDS; id++) {
        const struct shard_id shard = {id};
        assert_false(f->store->load(f->store->ctx, &(struct log_load){shard, 1, .high = 3}));
        assert_int_equal(finish_loads(f), 1);
        assert_true(load(f, shard, LAST));
        assert_entries(f, shard, 1, 2, 1);
    }
}

TEST(test_a_slow_peer_leaves_room_for_another) {
    struct fixture *f = *state;
    for (uint64_t id = 2; id <= SHARDS; id++) {
        assert_false(load_for(f, 2, (struct shard_id){id}, 1));
    }
    assert_in_range(finish_loads(f), 1, SHARDS / 2);
    assert_false(load_for(f, 3, (struct shard_id){1}, 1));
    assert_int_equal(finish_loads(f), 1);
    assert_true(load_for(f, 3, (struct shard_id){1}, 1));
}
