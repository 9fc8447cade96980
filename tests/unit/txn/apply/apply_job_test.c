// SPDX-License-Identifier: Apache-2.0
// Digests, snapshots, sizes and middles that jobs read: as on the loop, and safe to give up.
#include "tests/lib/fake_jobs.h"
#include "tests/unit/txn/apply/apply_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#define ONE ((struct shard_id){1})

static struct fixture f;
static struct fake_jobs jobs;
static const struct state_machine *m;

static void put(int number) {
    char key[16];
    (void)snprintf(key, sizeof(key), "k%03d", number);
    (void)fixture_run(&f, 1, OPS(PUT(key, "value")));
    m->end(m->ctx);
}

static int setup(void **state) {
    (void)state;
    fixture_open(&f, sim_engine_create(&(struct sim_engine_options){0}));
    fake_jobs_init(&jobs);
    m = f.machine;
    apply_set_range(f.apply, ONE, SLICE_LITERAL("\0\0\0\1"), SLICE_LITERAL("\0\0\0\2"));
    for (int i = 0; i < 100; i++) {
        put(i);
    }
    return 0;
}

static int teardown(void **state) {
    (void)state;
    fixture_close(&f);
    while (jobs.count > 0) {
        assert_true(job_is_abandoned(jobs.items[0]));
        fake_jobs_done(&jobs);
    }
    engine_close(f.engine);
    return 0;
}

static void test_digest_of_jobs_is_that_of_its_moment(void **state) {
    (void)state;
    uint64_t expected = 0;
    assert_int_equal(fixture_digest_shard(&f, ONE, &expected), STATUS_OK);
    apply_set_jobs(f.apply, &jobs.port);
    struct state_digest *view = m->digest_open(m->ctx, ONE);
    struct state_digest_slice slice = {0};
    for (int i = 0; !slice.last; i++) {
        assert_int_equal(m->digest_next(m->ctx, view, 2000, &slice), STATUS_NOT_CACHED);
        put(i);
        fake_jobs_finish(&jobs);
        jobs.refuses = i % 3 == 0;
        assert_int_equal(m->digest_next(m->ctx, view, 2000, &slice), STATUS_OK);
        jobs.refuses = false;
    }
    m->digest_close(m->ctx, view);
    assert_int_equal(slice.digest, expected);
    assert_true(jobs.accepted[JOB_LONG] > 10);
}

// Appends all chunks, each followed by its brief.
static void export_all(struct buf *out) {
    struct state_export *export = m->export_open(m->ctx, ONE);
    buf_init(out, 1 << 20);
    for (bool last = false; !last;) {
        const enum status st = m->export_next(m->ctx, export, 500, out, &last);
        fake_jobs_finish(&jobs);  // the next chunk must not change this one's brief
        if (st == STATUS_NOT_CACHED) { continue; }
        assert_int_equal(st, STATUS_OK);
        assert_int_equal(m->export_brief(m->ctx, export, out), STATUS_OK);
    }
    m->export_close(m->ctx, export);
}

static void test_snapshot_of_jobs_has_the_same_bytes(void **state) {
    (void)state;
    struct buf expected;
    struct buf got;
    export_all(&expected);
    apply_set_jobs(f.apply, &jobs.port);
    export_all(&got);
    assert_true(slice_equal(buf_slice(&got), buf_slice(&expected)));
    assert_true(jobs.accepted[JOB_SHORT] > 10);
    buf_deinit(&expected);
    buf_deinit(&got);
}

static void test_walks_may_be_closed_under_their_jobs(void **state) {
    (void)state;
    struct state_digest_slice slice;
    struct buf chunk = {0};
    bool last = false;
    apply_set_jobs(f.apply, &jobs.port);
    struct state_digest *view = m->digest_open(m->ctx, ONE);
    struct state_export *export = m->export_open(m->ctx, ONE);
    assert_int_equal(m->digest_next(m->ctx, view, 1 << 20, &slice), STATUS_NOT_CACHED);
    assert_int_equal(m->export_next(m->ctx, export, 500, &chunk, &last), STATUS_NOT_CACHED);
    m->digest_close(m->ctx, view);
    m->export_close(m->ctx, export);
    m->remove(m->ctx, ONE);
    assert_true(job_is_abandoned(jobs.items[0]) && job_is_abandoned(jobs.items[1]));
    fake_jobs_finish(&jobs);
}

static void keep_middle(void *ctx, struct bytes *key) {
    *(struct bytes **)ctx = key;
}

static void test_middle_of_a_job_counts_while_the_range_stays(void **state) {
    (void)state;
    struct bytes *expected = apply_middle_key(f.apply, ONE);
    struct bytes *got = NULL;
    apply_set_jobs(f.apply, &jobs.port);
    assert_non_null(apply_middle_start(f.apply, ONE, keep_middle, &got));
    fake_jobs_finish(&jobs);
    assert_true(slice_equal(bytes_slice(got), bytes_slice(expected)));
    bytes_unref(got);
    bytes_unref(expected);
    assert_non_null(apply_middle_start(f.apply, ONE, keep_middle, &got));
    apply_set_range(f.apply, ONE, SLICE_LITERAL("\0\0\0\1"), SLICE_LITERAL("\0\0\0\1k010"));
    fake_jobs_finish(&jobs);
    assert_null(got);
    job_abandon(apply_middle_start(f.apply, ONE, NULL, NULL));
}

// Regression: the loop read every file's index to size shards, and lost its leaderships.
static void test_recent_size_is_that_of_a_job_for_the_present_range(void **state) {
    (void)state;
    const struct shard_id two = {2};
    uint64_t size = 0;
    apply_set_range(f.apply, two, SLICE_LITERAL("\0\0\0\2"), SLICE_LITERAL("\0\0\0\3"));
    apply_set_jobs(f.apply, &jobs.port);
    assert_false(apply_recent_size(f.apply, ONE, &size));
    assert_false(apply_recent_size(f.apply, two, &size));
    assert_int_equal(jobs.count, 1);
    fake_jobs_finish(&jobs);
    assert_true(apply_recent_size(f.apply, two, &size));
    assert_true(apply_recent_size(f.apply, ONE, &size));
    const uint64_t whole = size;
    assert_true(whole > 0 && whole == apply_size(f.apply, ONE));
    fake_jobs_finish(&jobs);

    // A split passes the job that measures the whole.
    assert_true(apply_recent_size(f.apply, ONE, &size));
    apply_set_range(f.apply, ONE, SLICE_LITERAL("\0\0\0\1"), SLICE_LITERAL("\0\0\0\1k010"));
    fake_jobs_finish(&jobs);
    jobs.refuses = true;
    assert_false(apply_recent_size(f.apply, ONE, &size));
    jobs.refuses = false;
    assert_false(apply_recent_size(f.apply, ONE, &size));
    fake_jobs_finish(&jobs);
    assert_true(apply_recent_size(f.apply, ONE, &size));  // and leaves a job for the teardown
    assert_in_range(size, 1, whole / 5);
}

static void foresee(const struct op *ops) {
    const struct log_entry entry = {.kind = LOG_ENTRY_COMMAND,
                                    .payload = fixture_commit(&f, fixture_id(7777), ops)};
    m->foresee(m->ctx, &entry, 1);
}

static void test_keys_that_entries_will_read_are_looked_up_ahead(void **state) {
    (void)state;
    apply_set_jobs(f.apply, &jobs.port);
    foresee(OPS(PUT("k001", "v")));
    m->foresee(m->ctx,
               &(struct log_entry){.kind = LOG_ENTRY_COMMAND, .payload = SLICE_LITERAL("?")}, 1);
    assert_int_equal(jobs.count, 0);
    foresee(OPS(EXISTS("k001"), PUT("k001", "v")));
    foresee(OPS(COUNT_UP("n")));
    foresee(OPS(COUNT_UP("m")));
    fake_jobs_finish(&jobs);
    assert_int_equal(jobs.accepted[JOB_SHORT], 2);
    // All of this store is cached: jobs become rare.
    for (int i = 0; i < 1000; i++) {
        foresee(OPS(COUNT_UP("n")));
        fake_jobs_finish(&jobs);
    }
    assert_in_range(jobs.accepted[JOB_SHORT], 9, 20);
    while (jobs.count == 0) {
        foresee(OPS(COUNT_UP("n")));  // for the teardown
    }
}

#define TEST(function) cmocka_unit_test_setup_teardown(function, setup, teardown)

int main(void) {
    const struct CMUnitTest tests[] = {
        TEST(test_digest_of_jobs_is_that_of_its_moment),
        TEST(test_snapshot_of_jobs_has_the_same_bytes),
        TEST(test_walks_may_be_closed_under_their_jobs),
        TEST(test_keys_that_entries_will_read_are_looked_up_ahead),
        TEST(test_middle_of_a_job_counts_while_the_range_stays),
        TEST(test_recent_size_is_that_of_a_job_for_the_present_range),
    };
    return cmocka_run_group_tests_name("apply_job", tests, NULL, NULL);
}
