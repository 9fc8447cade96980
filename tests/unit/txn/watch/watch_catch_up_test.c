// SPDX-License-Identifier: Apache-2.0
// What it costs a watch to catch up, and the life of the change index.
#include "tests/lib/fake_jobs.h"
#include "tests/lib/test.h"
#include "tests/unit/txn/watch/watch_fixture.h"
#include "txn/apply/apply_index.h"
#include "txn/apply/apply_sweep.h"

enum { UPKEEP_MS = 100, HORIZON_MS = 4000 };

// Loses all that the replicas hold in memory for watches.
static void restart_with(struct changes_limits limits) {
    for (uint32_t i = 0; i < WORLD_REPLICAS; i++) {
        struct world_node *node = &world->nodes[i];
        changes_destroy(node->changes);
        node->changes = changes_create(&(struct changes_config){
            &node->env, &node->timers, node->table, node->apply, limits, &node->hlc});
    }
    mark_reset_all();
}

static void restart(void) {
    world_run(world, 50);
    restart_with((struct changes_limits){8000, 4, 1000, 30000000, 600000000});
}

static void restart_with_short_periods(void) {
    restart_with((struct changes_limits){8000, 4, 1000, UPKEEP_MS * UINT64_C(1000),
                                         HORIZON_MS * UINT64_C(1000)});
}

static uint64_t entry_count(uint32_t node) {
    return sim_engine_count_range(world_node(world, node)->engine, ENGINE_LOCAL,
                                  SLICE_LITERAL("\x29"), SLICE_LITERAL("\x2A"));
}

static bool is_indexed(uint32_t node, struct shard_id shard) {
    return apply_coverage(world_node(world, node)->apply, shard).watched.v != 0;
}

// Returns how many changes the watch delivers until it has resolved a timestamp.
static uint32_t count_up_to(uint64_t goal) {
    uint32_t count = 0;
    for (int ms = 0; watch_resolved(watch).v < goal; ms++) {
        assert_true(ms < 10000);
        world_run(world, 1);
        for (struct command_change change; watch_next(watch, &change);) {
            count++;
        }
    }
    return count;
}

// An index read takes a job per slice of its first bucket, so the filler gets buckets of its own.
static uint64_t write_old_filler(void) {
    (void)write_filler();
    world_run(world, 1100);
    return put(KEY("a"), "outside");
}

// Watches a large range at node 1 and disconnects. Returns the checkpoint, after which "34~4~1~2"
// happens within two seconds.
static uint64_t watch_and_leave(void) {
    (void)write_old_filler();
    (void)put_for(KEY("c"), "1", 2000);
    (void)put_for(KEY("h"), "2", 2000);
    open_expiring(1, 0);
    assert_string_equal(within(500), "");
    watch_close(watch);
    (void)put(KEY("d"), "3");
    (void)put_for(KEY("i"), "4", 1000);
    mark_reset_all();
    return resolved.v;
}

// A new reader visits a few versions to find out whether its range is small.
static void expect_no_scan(void) {
    assert_in_range(mark_count("changes.visit"), 0, FILLER_KEYS / 10);
    assert_int_equal(mark_count("changes.backfill"), 0);
}

// --- Resuming ---

TEST_FIXTURE(setup, teardown);

// Regression: ten missed changes cost a scan of the whole range.
TEST(test_a_resume_after_a_restart_reads_what_was_missed) {
    const uint64_t checkpoint = watch_and_leave();
    restart();
    for (uint32_t node = 1; node <= WORLD_REPLICAS; node++) {
        open_expiring(node, checkpoint);
        assert_string_equal(within(2000), "34~4~1~2");
        watch_close(watch);
    }
    expect_no_scan();
}

// Regression: only the serving replica buffered changes.
TEST(test_a_failover_needs_no_scan) {
    const uint64_t checkpoint = watch_and_leave();
    world->cut = 1;
    world_run(world, 60000);
    open_expiring(3, checkpoint);
    assert_string_equal(within(1000), "34~4~1~2");
    // The reader also visits a version for each second of its absence before it prefers the index.
    assert_in_range(mark_count("changes.visit"), 0, 60 + 10);
    assert_int_equal(mark_count("changes.backfill"), 0);
    assert_int_equal(mark_count("changes.read"), 10);
}

// Regression: a split discarded the buffer.
TEST(test_both_halves_of_a_split_keep_the_index) {
    struct world_call call;
    const uint64_t checkpoint = watch_and_leave();
    world_split(world_node(world, 1), &call, KEY("f\1"));
    world_run(world, 500);
    assert_int_equal(call.status, STATUS_OK);
    world_call_deinit(&call);
    for (int round = 0; round < 2; round++, restart()) {
        open_expiring(2, checkpoint);
        assert_string_equal(within(2000), "34~4~1~2");
        expect_no_scan();
        watch_close(watch);
    }
    struct apply *reloaded = apply_create(world_node(world, 2)->engine);
    const struct apply_coverage stored = apply_coverage(reloaded, WORLD_HALF);
    const struct apply_coverage live = apply_coverage(world_node(world, 2)->apply, WORLD_HALF);
    assert_int_not_equal(stored.watched.v, 0);
    assert_memory_equal(&stored, &live, sizeof(live));
    apply_destroy(reloaded);
}

TEST(test_a_feed_leaves_a_replica_that_has_to_scan) {
    const uint64_t checkpoint = watch_and_leave();
    world_run(world, 100);
    apply_index_drop(world_node(world, 3)->apply, 1, 2);
    assert_int_equal(entry_count(3), 0);
    open_expiring(3, checkpoint);
    assert_string_equal(within(20), "34");
    assert_true(mark_count("changes.visit") < FILLER_KEYS);
    assert_string_equal(within(2000), "~4~1~2");
}

// Regression: it cost a seek for each second in which the keyspace was written.
TEST(test_a_modest_range_does_not_pay_for_its_time_away) {
    enum { ROWS = 40, SECONDS = 80 };
    for (uint32_t i = 0; i < ROWS; i++) {
        (void)put(slice_make((uint8_t[]){0, 0, 0, 1, 'c', (uint8_t)i}, 6), ".");
    }
    const uint64_t checkpoint = watch_and_leave();
    for (uint32_t i = 0; i < SECONDS; i++) {
        (void)put(KEY("k"), ".");
        world_run(world, 1100);
    }
    restart();
    open_range(1, checkpoint, KEY("c\0"), KEY("e"));
    assert_string_equal(within(100), "3");
    assert_int_equal(mark_count("changes.index_entry"), 0);
    assert_in_range(mark_count("changes.visit"), ROWS, ROWS + 10);
}

enum { AWAY_SECONDS = 40 };

// Resumes a large range, after other ranges were written so many times in each second.
static void resume_beside(uint32_t writes_per_second) {
    const uint64_t checkpoint = watch_and_leave();
    for (uint32_t second = 0; second < AWAY_SECONDS; second++) {
        for (uint32_t i = 0; i < writes_per_second; i++) {
            (void)put(i % 2 == 0 ? KEY("a") : KEY("k"), ".");
        }
        (void)put(KEY("d"), ".");
        world_run(world, 1100);
    }
    const uint64_t last = put(KEY("d"), ".");
    world_run(world, 50);
    restart_with((struct changes_limits){1 << 20, FILLER_KEYS / 2, 1000, 30000000, 600000000});
    open_range(1, checkpoint, KEY("b"), KEY("j"));
    assert_int_equal(count_up_to(last), 5 + AWAY_SECONDS + 1);
    assert_true(mark_count("changes.index_entry") > AWAY_SECONDS);
}

// Regression: each shard of a quiet keyspace took up to two seeks per second of the backlog.
TEST(test_a_resume_steps_over_a_few_writes_of_other_ranges) {
    resume_beside(2);
    assert_int_equal(mark_count("changes.index_seek"), 0);
}

TEST(test_a_resume_seeks_past_many_writes_of_other_ranges) {
    resume_beside(40);
    assert_in_range(mark_count("changes.index_seek"), AWAY_SECONDS, UINT64_C(3) * AWAY_SECONDS);
    assert_in_range(mark_count("changes.index_entry"), 0, UINT64_C(5) * AWAY_SECONDS);
}

// Regression: the replica forgot after 3 s that the watch had started at the beginning.
TEST(test_a_watch_of_a_restored_keyspace_survives_a_pause) {
    const struct hlc_ts restored = {write_filler()};
    struct world_call call;
    struct buf order;
    buf_init(&order, 1024);
    struct codec_writer w = codec_rewrite(&order);
    command_fence_order_encode(
        &w, &(struct command_fence_order){.action = COMMAND_FENCE_CREATED, .at = restored});
    world_send(world_node(world, 1), &call, COMMAND_RETAIN, KEY("b"), buf_slice(&order));
    world_run(world, 100);
    assert_int_equal(call.status, STATUS_OK);
    world_call_deinit(&call);
    buf_deinit(&order);
    world_frontier(world, WORLD_LEFT, restored);
    restart();
    open_range(1, 1, KEY("b"), KEY("m"));
    world_run(world, 20000);
    assert_int_equal(count_up_to(restored.v), FILLER_KEYS);
}

// --- First watches ---

TEST(test_a_first_watch_at_a_recent_commit_needs_no_scan) {
    (void)write_filler();
    restart();
    const uint64_t after = put(KEY("c"), "0");
    (void)put(KEY("d"), "1");
    (void)put(KEY("c"), "2");
    assert_int_equal(entry_count(1), 0);
    open_at(1, after);
    assert_string_equal(within(100), "12");
    assert_int_equal(mark_count("changes.visit"), 0);
}

// Regression: each full window took another scan.
TEST(test_a_first_watch_into_the_past_scans_once) {
    const uint64_t last = write_filler();
    restart();
    open_at(1, 1);
    assert_int_equal(count_up_to(last), FILLER_KEYS);
    assert_in_range(mark_count("changes.visit"), FILLER_KEYS, FILLER_KEYS + FILLER_KEYS / 10);
}

// Regression: each window read all of them.
TEST(test_keys_with_one_expiry_time_are_read_in_few_passes) {
    open_expiring(1, 0);
    assert_string_equal(within(10), "");
    const struct hlc_ts expires = hlc_add_us((struct hlc_ts){write_old_filler()}, 20000000);
    uint64_t last = 0;
    for (uint32_t i = 0; i < FILLER_KEYS; i++) {
        const uint8_t key[] = {0, 0, 0, 1, 'g', (uint8_t)(i >> 8), (uint8_t)i};
        last = mutate((struct command_mutation){COMMAND_PUT,
                                                {key, sizeof(key)},
                                                SLICE_LITERAL("."),
                                                .expiry = {COMMAND_EXPIRES_AT, .at = expires}});
    }
    watch_close(watch);
    world_run(world, 21000);
    restart();
    open_expiring(1, last);
    assert_int_equal(count_up_to(expires.v), FILLER_KEYS);
    assert_in_range(mark_count("changes.index_entry"), FILLER_KEYS, UINT64_C(6) * FILLER_KEYS);
}

// Regression: each watcher got its own scan of the range.
TEST(test_watchers_share_a_scan) {
    enum { WATCHERS = 20 };
    struct watch *watches[WATCHERS];
    uint64_t times[WATCHERS];
    (void)write_old_filler();
    for (size_t i = 0; i < WATCHERS; i++) {
        times[i] = put(KEY("c"), LETTERS + i);
    }
    restart();
    // Each arrives later than the previous one, with an older checkpoint.
    for (size_t i = WATCHERS; i-- > 0;) {
        open_expiring(1, times[i] - 1);
        watches[i] = watch;
        world_run(world, 3);
    }
    world_run(world, 120);
    for (size_t i = 0; i < WATCHERS; i++) {
        watch = watches[i];
        resolved = watch_origin(watch);
        assert_string_equal(within(20), &"abcdefghijklmnopqrst"[i]);
    }
    assert_int_equal(mark_count("changes.backfill"), 1);
    assert_in_range(mark_count("changes.visit"), FILLER_KEYS, UINT64_C(2) * FILLER_KEYS);
}

// Regression: scans ran in order of arrival.
TEST(test_a_one_key_watch_overtakes_a_large_scan) {
    const uint64_t after = write_filler();
    (void)put_for(KEY("h"), "1", 10);
    restart();
    open_expiring(1, after);
    assert_string_equal(within(3), "");
    open_range(1, after, KEY("h"), KEY("h\0"));
    assert_string_equal(within(7), "1~1");
    assert_true(mark_count("changes.visit") < FILLER_KEYS);
}

TEST(test_watchers_far_behind_do_not_starve_a_recent_one) {
    const uint64_t after = write_old_filler();
    (void)put(KEY("c"), "1");
    restart();
    open_expiring(1, after);
    struct watch *recent = watch;
    struct command_change change;
    // Each of them is further behind than all before it.
    for (uint64_t i = 0; !watch_next(recent, &change); i++) {
        assert_true(mark_count("changes.visit") < UINT64_C(2) * FILLER_KEYS);
        if (i % 10 == 0) { open_expiring(1, after - hlc_from_wall((i + 1) * 1000000).v); }
        world_run(world, 1);
    }
}

// --- Without an index ---

static void expect_a_catch_up_without_an_index(void) {
    (void)put_for(KEY("c"), "1", 100);
    const uint64_t last = write_filler();
    restart();
    open_expiring(1, 1);
    assert_int_equal(count_up_to(last), FILLER_KEYS + 2);
    for (uint32_t node = 1; node <= WORLD_REPLICAS; node++) {
        assert_int_equal(entry_count(node), 0);
        assert_false(is_indexed(node, WORLD_LEFT));
    }
}

TEST(test_a_full_disk_starts_no_index) {
    for (uint32_t i = 0; i < WORLD_REPLICAS; i++) {
        apply_sweep_set_full(world->nodes[i].apply, true);
    }
    expect_a_catch_up_without_an_index();
}

TEST(test_a_watch_of_one_key_starts_no_index) {
    open_range(1, 0, KEY("h"), KEY("h\0"));
    (void)put_for(KEY("h"), "1", 10);
    assert_string_equal(within(300), "1~1");
    assert_int_equal(entry_count(1), 0);
}

// Regression: a standby, or a key with many versions, indexed the whole shard.
TEST(test_a_watch_of_one_busy_key_scans_no_other) {
    const uint64_t after = write_filler();
    for (size_t i = 0; i < 50; i++) {
        (void)put_for(KEY("h"), LETTERS + i, 1000);
    }
    restart();
    open_range(1, after, KEY("h"), KEY("h\0"));
    assert_string_equal(within(6000), "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWX~X");
    assert_int_equal(mark_count("changes.backfill"), 0);
    for (uint32_t node = 1; node <= WORLD_REPLICAS; node++) {
        assert_false(is_indexed(node, WORLD_LEFT));
    }
}

TEST(test_a_failed_backfill_leaves_the_feed_to_another_replica) {
    const uint64_t last = write_filler();
    const struct hlc_ts at = {put(KEY("z"), "other shard")};
    const struct hlc_ts damaged = {put(KEY("h"), "1")};
    restart();
    uint8_t key[MVCC_KEY_SIZE_MAX];
    assert_int_equal(sim_engine_corrupt(world_node(world, 1)->engine, ENGINE_VERSION,
                                        slice_make(key, mvcc_key_encode(KEY("h"), damaged, key))),
                     STATUS_OK);
    open_range(1, last, KEY("b"), KEY("m"));
    assert_string_equal(within(1000), "1");
    assert_true(
        hlc_before(at, apply_coverage(world_node(world, 1)->apply, WORLD_LEFT).writes_after));
}

// --- The bounds of the index ---

TEST(test_the_index_follows_the_gc_threshold) {
    restart_with_short_periods();
    open_at(1, 0);
    assert_string_equal(within(10), "");
    const uint64_t first = write_filler();
    (void)put(KEY("c"), "1");
    (void)put(KEY("x"), "2");
    world_run(world, UINT64_C(2) * UPKEEP_MS);
    assert_int_equal(entry_count(2), FILLER_KEYS + 2);
    watch_close(watch);
    world_frontier(world, WORLD_LEFT, (struct hlc_ts){first});
    world_run(world, UINT64_C(3) * UPKEEP_MS);
    assert_int_equal(entry_count(2), 2);
    assert_true(mark_count("changes.trimmed") > 0);
    restart();
    open_at(2, first);
    assert_string_equal(within(200), "12");
    expect_no_scan();
}

TEST(test_the_index_ends_when_no_watcher_can_resume) {
    open_at(1, 0);
    assert_string_equal(within(10), "");
    watch_close(watch);
    world_run(world, 50);
    restart_with_short_periods();
    world_run(world, UINT64_C(10) * UPKEEP_MS);
    const uint64_t at = put(KEY("c"), "1");
    (void)put(KEY("d"), "2");
    (void)put(KEY("x"), "3");
    world_frontier(world, WORLD_LEFT, (struct hlc_ts){at});
    world_run(world, UINT64_C(2) * UPKEEP_MS);
    assert_false(is_indexed(1, WORLD_LEFT));
    assert_true(is_indexed(1, WORLD_RIGHT));
    world_run(world, UINT64_C(7) * HORIZON_MS);  // the right shard keeps all its history
    assert_false(is_indexed(1, WORLD_RIGHT));
    assert_int_equal(mark_count("changes.index_ended"), UINT64_C(2) * WORLD_REPLICAS);
    (void)put(KEY("c"), "4");
    assert_int_equal(entry_count(1), 0);
}

TEST(test_an_expiry_beyond_the_horizon_is_indexed_in_time) {
    (void)write_filler();
    restart_with_short_periods();
    open_expiring(1, 0);
    assert_string_equal(within(10), "");
    const uint64_t checkpoint = put_for(KEY("c"), "1", UINT64_C(2) * HORIZON_MS);
    assert_string_equal(within(100), "1");
    assert_int_equal(entry_count(1), 1);
    open_expiring(1, checkpoint);
    assert_string_equal(within(UINT64_C(2) * HORIZON_MS - 200), "");
    assert_true(entry_count(1) > 1);
    assert_string_equal(within(200), "~1");
}

// --- Expiry times in a reader's own pages ---

TEST(test_an_expiry_inside_the_page_of_its_write_is_not_skipped) {
    const struct world_part part = {1000, 1, world_node(world, 1)->hlc.last, KEY("e"),
                                    .value = SLICE_LITERAL("1")};
    struct world_call calls[2];
    open_expiring(1, 0);
    world_prepare(world_node(world, 1), &calls[0], &part, 1000);
    (void)put_for(KEY("c"), "2", 10);
    world_run(world, 20);
    (void)put(KEY("d"), "3");
    world_resolve(world_node(world, 1), &calls[1], &part, COMMAND_DECIDE_COMMIT,
                  world_answer(&calls[0]).timestamp);
    assert_string_equal(within(200), "12~23");
    assert_true(mark_count("changes.page_rebuilt") > 0);
    world_call_deinit(&calls[0]);
    world_call_deinit(&calls[1]);
}

// --- Jobs ---

static struct fake_jobs jobs;

static void use_jobs(void) {
    fake_jobs_init(&jobs);
    for (uint32_t i = 0; i < WORLD_REPLICAS; i++) {
        apply_set_jobs(world->nodes[i].apply, &jobs.port);
        sim_engine_set_misses(world->nodes[i].engine, 1);
    }
}

static void expect_only_with_jobs(const char *expected) {
    assert_string_equal(within(5000), "");
    assert_false(watch_is_stalled(watch));
    for (int ms = 0; *expected != '\0'; ms++) {
        assert_true(ms < 2000);
        fake_jobs_finish(&jobs);
        const char *got = within(1);
        assert_memory_equal(got, expected, strlen(got));
        expected += strlen(got);
    }
}

static void end_jobs(void) {
    restart();
    fake_jobs_finish(&jobs);
}

// Regression: the loop read the values, and stalled other keyspaces for seconds.
TEST(test_values_that_miss_the_cache_are_read_by_jobs) {
    open_at(1, 0);
    const uint64_t first = put(KEY("c"), "1");
    (void)put(KEY("c"), "2");
    watch_close(watch);
    use_jobs();
    open_at(1, first - 1);
    expect_only_with_jobs("12");
    assert_true(mark_count("changes.page_job") > 0);
    watch_close(watch);
    end_jobs();
}

// Regression: a feed read one value at a time, and could not catch up with a faster writer.
TEST(test_a_feed_that_misses_the_cache_prefetches) {
    const uint64_t last = write_filler();
    world_run(world, 50);
    restart_with((struct changes_limits){1 << 20, 100, 1000, 30000000, 600000000});
    use_jobs();
    open_at(1, 1);
    uint32_t count = 0;
    for (int ms = 0; watch_resolved(watch).v < last; ms++) {
        assert_true(ms < 10000);
        fake_jobs_finish(&jobs);
        world_run(world, 1);
        for (struct command_change change; watch_next(watch, &change);) {
            count++;
        }
    }
    assert_int_equal(count, FILLER_KEYS);
    assert_true(jobs.accepted[JOB_URGENT] >= 4);
    watch_close(watch);
    end_jobs();
}

TEST(test_scans_and_the_index_are_read_by_jobs) {
    const uint64_t after = write_filler();
    (void)put(KEY("c"), "1");
    restart();
    use_jobs();
    jobs.refuses = true;
    open_at(1, after);
    assert_string_equal(within(1000), "");
    jobs.refuses = false;
    assert_int_equal(mark_count("changes.visit") + mark_count("changes.index_entry"), 0);
    expect_only_with_jobs("1");
    assert_true(mark_count("changes.index_entry") > 0);
    watch_close(watch);
    end_jobs();
}

// The job saw the version, but a compaction could have dropped it first.
TEST(test_a_page_from_below_a_new_gc_threshold_is_dropped) {
    const uint64_t first = put(KEY("c"), "1");
    const uint64_t second = put(KEY("c"), "2");
    (void)put(KEY("c"), "3");
    use_jobs();
    open_at(1, first - 1);
    assert_string_equal(within(100), "");
    fake_jobs_run(&jobs);
    world_frontier(world, WORLD_LEFT, (struct hlc_ts){second});
    fake_jobs_done(&jobs);
    assert_string_equal(within(100), "");
    assert_true(watch_is_too_old(watch));
    end_jobs();
}

// Regression: a full window was freed in one turn.
TEST(test_a_large_window_is_bounded_and_freed_by_a_job) {
    (void)write_filler();
    restart();
    use_jobs();
    open_at(1, 1);
    for (int ms = 0; ms < 400; ms++) {
        fake_jobs_finish(&jobs);
        world_run(world, 1);
    }
    assert_in_range(changes_memory_size(world_node(world, 1)->changes), 3500, 4500);
    watch_close(watch);
    world_run(world, 10);
    fake_jobs_finish(&jobs);
    world_run(world, 4000);
    assert_int_equal(changes_memory_size(world_node(world, 1)->changes), 0);
    assert_int_equal(jobs.count, 1);
    end_jobs();
}

// Regression: eight index reads could occupy all four reader threads.
TEST(test_watches_leave_reader_threads_to_other_work) {
    const uint64_t checkpoint = watch_and_leave();
    restart();
    use_jobs();
    for (int i = 0; i < 8; i++) {
        open_at(1, checkpoint);
    }
    world_run(world, 20);
    assert_in_range(jobs.count, 1, 3);
    for (int ms = 0; ms < 100; ms++, world_run(world, 1)) {
        if (jobs.count == 0) { continue; }
        const uint64_t before = mark_count("changes.index_entry");
        fake_jobs_run(&jobs);
        assert_true(mark_count("changes.index_entry") == before || jobs.items[0]->rank == JOB_LONG);
        fake_jobs_done(&jobs);
    }
    assert_true(mark_count("changes.index_entry") > 0);
    end_jobs();
}

// Regression: one job read a whole bucket, however large.
TEST(test_an_index_read_pauses_inside_a_bucket) {
    const uint64_t checkpoint = watch_and_leave();
    const uint64_t last = write_filler();
    restart();
    use_jobs();
    open_at(1, checkpoint);
    uint32_t count = 0;
    for (int ms = 0; watch_resolved(watch).v < last; ms++) {
        assert_true(ms < 10000);
        while (jobs.count > 0) {
            const uint64_t before = mark_count("changes.index_entry");
            fake_jobs_run(&jobs);
            assert_in_range(mark_count("changes.index_entry") - before, 0, 5);
            fake_jobs_done(&jobs);
        }
        world_run(world, 1);
        for (struct command_change change; watch_next(watch, &change);) {
            count++;
        }
    }
    assert_int_equal(count, FILLER_KEYS + 2);
    assert_true(mark_count("changes.index_entry") >= FILLER_KEYS);
    end_jobs();
}

// Regression: the trim wrote the purged keys back, as tombstones.
TEST(test_a_purge_cancels_a_running_trim) {
    (void)watch_and_leave();
    world_run(world, 50);
    restart_with_short_periods();
    for (uint32_t i = 0; i < WORLD_REPLICAS; i++) {
        struct apply *apply = world->nodes[i].apply;
        assert_true(apply_set_coverage(apply, WORLD_LEFT, (struct apply_coverage){0}));
        assert_true(apply_set_coverage(apply, WORLD_RIGHT, (struct apply_coverage){0}));
    }
    use_jobs();
    world_run(world, UPKEEP_MS + 10);
    fake_jobs_run(&jobs);
    for (uint32_t i = 0; i < WORLD_REPLICAS; i++) {
        apply_index_drop(world->nodes[i].apply, 1, 2);
    }
    fake_jobs_done(&jobs);
    assert_int_equal(mark_count("changes.trimmed"), 0);
    end_jobs();
}

static char replied[8];  // the values of all pages

static bool note_reply(struct world *self, const struct world_letter *letter) {
    (void)self;
    struct command_changes page;
    if (letter->type != PEER_CHANGES) { return false; }
    assert_int_equal(command_changes_decode(bytes_slice(letter->body), &page), STATUS_OK);
    struct codec_reader r;
    codec_reader_init(&r, page.rows);
    for (struct command_change change; command_change_next(&r, &change);) {
        assert_true(strlen(replied) + 1 < sizeof(replied));
        replied[strlen(replied)] = (char)change.now.value.data[0];
    }
    return true;
}

static void request_page(uint64_t number, uint64_t after, struct slice end) {
    struct buf body;
    buf_init(&body, 1024);
    struct codec_writer w = codec_rewrite(&body);
    command_watch_encode(&w, &(struct command_watch){1, number, WORLD_LEFT, KEY("b"), end,
                                                     .after.ts.v = after, .page_size = 1000});
    assert_int_equal(
        changes_on_watch(world_node(world, 1)->changes, (struct node_id){4}, buf_slice(&body)),
        STATUS_OK);
    buf_deinit(&body);
    world_run(world, 100);
}

// Regression: the gateway knew of a split before the replica, and got both halves in one feed.
TEST(test_a_narrowed_feed_gets_no_page_of_its_old_range) {
    const uint64_t after = put(KEY("c"), "1") - 1;
    (void)put(KEY("h"), "2");
    world_run(world, 100);
    use_jobs();
    world->lose = note_reply;
    request_page(1, after, KEY("m"));
    assert_int_equal(jobs.count, 1);
    request_page(2, after, KEY("f"));
    fake_jobs_finish(&jobs);
    world_run(world, 10);
    assert_string_equal(replied, "1");
    end_jobs();
}
