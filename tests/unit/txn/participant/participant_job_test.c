// SPDX-License-Identifier: Apache-2.0
// Reads that go off the loop: which ones do, and what may happen to a replica meanwhile. Tests that
// name a mutant fail with it (--config=mutants, LIGHTCONE_MUTANT).
#include "dataplane/base/mark.h"
#include "tests/lib/fake_jobs.h"
#include "tests/lib/test.h"
#include "tests/unit/txn/router/router_world.h"
#include "txn/participant/participant_internal.h"

#include <stddef.h>
#include <stdio.h>

static struct world *world;
static struct fake_jobs jobs;
static struct world_call call;
static uint64_t next_id;

static struct world_node *node(uint32_t id) {
    return world_node(world, id);
}

// --- A cache that holds everything, or nothing ---

static bool cold;
static struct engine_ops store_ops;
static const struct engine_ops *plain_store_ops;
static struct engine_cursor_ops cursor_ops;
static struct engine_cursor_ops cache_ops;

static bool cache_valid(const struct engine_cursor *cursor) {
    return !cold && cursor_ops.valid(cursor);
}

static enum status cache_status(const struct engine_cursor *cursor) {
    return cold ? STATUS_NOT_CACHED : cursor_ops.status(cursor);
}

static void set_reach(struct engine_cursor *cursor, enum engine_reach reach) {
    if (reach == ENGINE_REACH_CACHE) { cursor->ops = &cache_ops; }
}

static struct engine_cursor *with_reach(struct engine_cursor *cursor) {
    cursor_ops = *cursor->ops;
    cursor_ops.reach = set_reach;
    cache_ops = cursor_ops;
    cache_ops.valid = cache_valid;
    cache_ops.status = cache_status;
    cursor->ops = &cursor_ops;
    return cursor;
}

static struct engine_cursor *cursor_create(struct engine *engine, enum engine_family family) {
    return with_reach(plain_store_ops->cursor_create(engine, family));
}

static struct engine_cursor *point_cursor_create(struct engine *engine, enum engine_family family) {
    return with_reach(plain_store_ops->point_cursor_create(engine, family));
}

// --- Helpers ---

static void ends_with(enum status status) {
    for (uint32_t i = 0; i < 3200 && call.ended == 0; i++) {
        world_run(world, 1);
    }
    assert_int_equal(call.ended, 1);
    if (call.status != status) { fail_msg("%s: %s", status_name(call.status), call.detail); }
}

static struct world_call *fresh(void) {
    world_call_deinit(&call);
    return &call;
}

static struct hlc_ts put(struct slice key, const char *value) {
    struct world_call write;
    world_put(node(4), &write, next_id++, key, slice_from_string(value));
    while (write.ended == 0) {
        world_run(world, 1);
    }
    assert_int_equal(write.status, STATUS_OK);
    world_call_deinit(&write);
    return write.certificate.timestamp;
}

static void shows(const char *value) {
    ends_with(STATUS_OK);
    bool found = false;
    const struct slice row = world_row(&call, &found);
    assert_true(found && slice_equal(row, slice_from_string(value)));
}

// Starts a read of "a", which stops in a job.
static void read_cold(uint32_t gateway, struct command_snapshot snapshot) {
    world_read(node(gateway), fresh(), KEY("a"), &(struct command_read){.snapshot = snapshot});
    world_run(world, 5);
    assert_int_equal(call.ended, 0);
    assert_int_equal(jobs.count, 1);
}

// Puts keys b0000 and on into the store of node 1.
static void load(uint32_t count, bool deleted) {
    struct engine_batch *batch = engine_batch_create(apply_store(node(1)->apply));
    for (uint32_t i = 0; i < count; i++) {
        char key[24] = {0, 0, 0, 1};
        const int size = 4 + snprintf(key + 4, sizeof(key) - 4, "b%04u", i);
        mvcc_put_version(batch, slice_make(key, (size_t)size),
                         &(struct mvcc_version){
                             .ts = {5}, .prepared = {5}, .kind = deleted ? MVCC_DELETE : MVCC_PUT});
    }
    assert_int_equal(engine_write(apply_store(node(1)->apply), batch, false), STATUS_OK);
    engine_batch_destroy(batch);
}

static void scan(uint32_t limit, bool reverse) {
    world_scan(node(1), fresh(),
               &(struct command_scan){
                   .start = KEY("a"), .end = KEY("c"), .row_limit = limit, .reverse = reverse});
}

// The page must equal what the same scan gives without jobs.
static void scan_takes(uint32_t limit, bool reverse, uint32_t short_jobs, uint32_t long_jobs) {
    apply_set_jobs(node(1)->apply, NULL);
    scan(limit, reverse);
    ends_with(STATUS_OK);
    struct bytes *expected = bytes_copy(buf_slice(&call.result));
    fake_jobs_init(&jobs);
    apply_set_jobs(node(1)->apply, &jobs.port);
    scan(limit, reverse);
    fake_jobs_finish(&jobs);
    ends_with(STATUS_OK);
    assert_true(slice_equal(buf_slice(&call.result), bytes_slice(expected)));
    assert_int_equal(jobs.accepted[JOB_SHORT], short_jobs);
    assert_int_equal(jobs.accepted[JOB_LONG], long_jobs);
    bytes_unref(expected);
}

static void compact(uint32_t id) {
    apply_flush_begin(node(id)->apply);
    assert_int_equal(engine_flush(node(id)->engine), STATUS_OK);
    apply_flush_done(node(id)->apply, true);
    sim_engine_compaction_begin(node(id)->engine, NULL);
    assert_true(sim_engine_compaction_end(node(id)->engine) > 0);
}

static struct hlc_ts first;  // of the value "1" of "a"

static int setup(void **state) {
    (void)state;
    world = world_create_led();
    call = (struct world_call){0};
    next_id = 1;
    cold = true;
    fake_jobs_init(&jobs);
    plain_store_ops = node(1)->engine->ops;
    store_ops = *plain_store_ops;
    store_ops.cursor_create = cursor_create;
    store_ops.point_cursor_create = point_cursor_create;
    for (uint32_t id = 1; id <= WORLD_REPLICAS; id++) {
        node(id)->engine->ops = &store_ops;
        apply_set_jobs(node(id)->apply, &jobs.port);
    }
    first = put(KEY("a"), "1");
    world_run(world, 100);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    for (uint32_t id = 1; id <= WORLD_REPLICAS; id++) {
        node(id)->engine->ops = plain_store_ops;
    }
    world_destroy(world);
    world_read_offload_min = 0;
    while (jobs.count > 0) {
        // In a batch, each read is abandoned separately.
        assert_true(job_is_abandoned(jobs.items[0]) || jobs.items[0]->rank == JOB_CACHED);
        fake_jobs_done(&jobs);
    }
    world_call_deinit(&call);
    return 0;
}

TEST_FIXTURE(setup, teardown);

// --- Where a read runs ---

TEST(test_cached_read_needs_no_job) {
    cold = false;
    world_read(node(1), fresh(), KEY("a"), NULL);
    assert_int_equal(call.ended, 1);
    shows("1");
    assert_int_equal(mark_count("participant.job"), 0);
}

TEST(test_read_of_many_keys_wastes_no_lookups_on_the_loop) {
    struct slice keys[COMMAND_READ_KEYS_MAX];
    for (uint32_t i = 0; i < COMMAND_READ_KEYS_MAX; i++) {
        keys[i] = KEY("a");
    }
    cold = false;
    world_read(node(1), fresh(), KEY("a"),
               &(struct command_read){.keys = keys, .key_count = COMMAND_READ_KEYS_MAX});
    assert_false(node(1)->participant->cache.spent);
    assert_int_equal(jobs.accepted[JOB_SHORT], 1);
    fake_jobs_finish(&jobs);
    ends_with(STATUS_OK);
}

TEST(test_read_keeps_its_snapshot_while_writes_go_on) {
    for (uint32_t gateway = 1; gateway <= WORLD_NODES; gateway += 3) {
        (void)put(KEY("a"), "before");
        read_cold(gateway, (struct command_snapshot){0});
        assert_int_equal(jobs.items[0]->rank, JOB_SHORT);
        const struct hlc_ts later = put(KEY("a"), "after");
        fake_jobs_finish(&jobs);
        shows("before");
        assert_int_equal(call.certificate.method, COMMAND_METHOD_LEASE);
        assert_true(hlc_before(call.certificate.timestamp, later));
    }
}

TEST(test_scans_go_by_their_length) {
    load(3000, false);
    for (int reverse = 0; reverse < 2; reverse++) {
        cold = false;
        scan_takes(10, reverse, 0, 0);
        scan_takes(5000, reverse, 0, 1);
        cold = true;
        scan_takes(10, reverse, 1, 0);
        scan_takes(5000, reverse, 1, 1);
    }
}

TEST(test_pages_after_a_long_one_pass_the_cache_by) {
    load(3000, false);
    scan_takes(1001, false, 1, 1);
    world_scan(node(1), fresh(), &(struct command_scan){.start = KEY("b1000"), .row_limit = 1000});
    assert_int_equal(jobs.items[0]->rank, JOB_LONG);
    fake_jobs_finish(&jobs);
    ends_with(STATUS_OK);
}

TEST(test_deleted_keys_count_as_a_long_walk) {
    load(3000, true);
    scan_takes(10, false, 1, 1);
    cold = false;
    load(3000, true);
    scan_takes(10, false, 0, 1);
    // The job has filled the span cache.
    scan_takes(10, false, 0, 0);
    scan_takes(10, true, 0, 0);
}

static void read_corrupt_row(void) {
    uint8_t key[MVCC_KEY_SIZE_MAX];
    const struct slice stored = slice_make(key, mvcc_key_encode(KEY("a"), first, key));
    assert_int_equal(sim_engine_corrupt(node(1)->engine, ENGINE_VERSION, stored), STATUS_OK);
    read_cold(1, (struct command_snapshot){0});
    fake_jobs_finish(&jobs);
}

static void run_with_jobs(void) {
    while (call.ended == 0) {
        world_run(world, 1);
        fake_jobs_finish(&jobs);
    }
}

TEST(test_damage_is_told_from_a_job) {
    read_corrupt_row();
    run_with_jobs();
    ends_with(STATUS_CORRUPT);
    assert_non_null(strstr(call.detail, "node 1 "));
    assert_non_null(strstr(call.detail, "docs/how-to/corruption.md"));
    world_read_within(node(1), fresh(), KEY("a"), NULL, 50);
    run_with_jobs();
    ends_with(STATUS_CORRUPT);
}

TEST(test_a_read_of_a_corrupt_row_reaches_the_next_leader) {
    read_corrupt_row();
    assert_int_equal(replica_transfer(replica_table_find(node(1)->table, WORLD_LEFT), node(2)->id),
                     STATUS_OK);
    run_with_jobs();
    ends_with(STATUS_OK);
}

TEST(test_full_queue_is_overloaded) {
    jobs.refuses = true;
    world_read(node(4), fresh(), KEY("a"), NULL);
    ends_with(STATUS_OVERLOADED);
    assert_non_null(strstr(call.detail, "read.waiting_max"));
    // The same between a short job and a long one.
    load(3000, true);
    jobs.refuses = false;
    scan(10, false);
    jobs.refuses = true;
    fake_jobs_finish(&jobs);
    ends_with(STATUS_OVERLOADED);
    assert_int_equal(mark_count("participant.jobs_overloaded"), 2);
}

// --- What happens meanwhile ---

// CHECKED_BEFORE
TEST(test_frontier_that_passes_the_snapshot_refuses_the_read) {
    read_cold(1, (struct command_snapshot){.consistency = COMMAND_AT, .at = first});
    const struct hlc_ts second = put(KEY("a"), "2");
    world_run(world, 100);
    world_frontier(world, WORLD_LEFT, second);
    compact(1);
    fake_jobs_finish(&jobs);
    ends_with(STATUS_SNAPSHOT_TOO_OLD);
}

// CHECKED_BEFORE
TEST(test_frontier_that_passes_a_strong_read_has_it_begin_anew) {
    read_cold(1, (struct command_snapshot){0});
    const struct hlc_ts second = put(KEY("a"), "2");
    world_run(world, 100);
    world_frontier(world, WORLD_LEFT, second);
    compact(1);
    fake_jobs_finish(&jobs);
    shows("2");
    assert_int_equal(mark_count("participant.job_outdated"), 1);
}

TEST(test_frontier_below_the_snapshot_repeats_only_a_history) {
    const struct hlc_ts second = put(KEY("a"), "2");
    world_run(world, 100);
    read_cold(1, (struct command_snapshot){0});
    world_frontier(world, WORLD_LEFT, first);
    fake_jobs_finish(&jobs);
    shows("2");
    assert_int_equal(mark_count("participant.job_outdated"), 0);
    world_versions(node(1), fresh(), KEY("a"), 10);
    world_frontier(world, WORLD_LEFT, second);
    fake_jobs_finish(&jobs);
    ends_with(STATUS_OK);
    assert_int_equal(mark_count("participant.job_outdated"), 1);
}

// EMPTIED_MEANWHILE: the replica is whole again when the job comes back.
TEST(test_replica_that_was_emptied_meanwhile_reads_again) {
    const struct state_machine *m = apply_machine(node(3)->apply);
    const uint64_t applied = m->applied(m->ctx, WORLD_LEFT);
    struct buf chunk;
    bool last = false;
    buf_init(&chunk, 1 << 20);
    struct state_export *export = m->export_open(m->ctx, WORLD_LEFT);
    assert_int_equal(m->export_next(m->ctx, export, 1 << 16, &chunk, &last), STATUS_NOT_CACHED);
    fake_jobs_finish(&jobs);
    assert_int_equal(m->export_next(m->ctx, export, 1 << 16, &chunk, &last), STATUS_OK);
    m->export_close(m->ctx, export);
    world_read(node(3), fresh(), KEY("a"),
               &(struct command_read){.snapshot.consistency = COMMAND_ANY});
    m->remove(m->ctx, WORLD_LEFT);
    fake_jobs_run(&jobs);
    m->ingest_begin(m->ctx, WORLD_LEFT);
    assert_int_equal(m->ingest(m->ctx, WORLD_LEFT, buf_slice(&chunk)), STATUS_NOT_CACHED);
    struct job *compare = jobs.items[--jobs.count];  // it overtakes the read
    compare->run(compare);
    compare->done(compare);
    assert_int_equal(m->ingest(m->ctx, WORLD_LEFT, buf_slice(&chunk)), STATUS_OK);
    m->ingest_end(m->ctx, WORLD_LEFT, applied, SLICE_LITERAL("base"));
    buf_deinit(&chunk);
    fake_jobs_done(&jobs);
    fake_jobs_finish(&jobs);
    shows("1");
}

// CONFIRMED_BEFORE
TEST(test_deposed_leader_gives_no_certificate) {
    world_read_within(node(1), fresh(), KEY("a"), NULL, 20000);
    fake_jobs_run(&jobs);
    world->cut = 1;
    world_run(world, 3000);
    (void)put(KEY("a"), "2");
    fake_jobs_done(&jobs);
    assert_int_equal(call.ended, 0);
    cold = false;
    world->cut = 0;
    shows("2");
}

TEST(test_split_meanwhile_sends_the_read_to_the_new_shard) {
    struct world_call split;
    (void)put(KEY("g"), "right");
    world_read(node(1), fresh(), KEY("g"), NULL);
    world_split(node(1), &split, KEY("f"));
    world_run(world, 100);
    assert_int_equal(split.status, STATUS_OK);
    world_call_deinit(&split);
    cold = false;
    fake_jobs_finish(&jobs);
    shows("right");
    assert_int_equal(call.certificate.shard.v, WORLD_HALF.v);
}

TEST(test_removed_replica_leaves_the_read_to_another) {
    read_cold(3, (struct command_snapshot){.consistency = COMMAND_ANY});
    assert_int_equal(replica_table_remove(node(3)->table, WORLD_LEFT), STATUS_OK);
    cold = false;
    fake_jobs_finish(&jobs);
    shows("1");
}

// --- Reads that end before their jobs ---

TEST(test_cancelled_read_abandons_its_job) {
    read_cold(1, (struct command_snapshot){0});
    router_cancel(node(1)->router, &call.call);
    ends_with(STATUS_CANCELLED);
    assert_true(job_is_abandoned(jobs.items[0]));
    // The next call has the same place, and is not answered by that job.
    (void)put(KEY("a"), "2");
    world_read(node(1), fresh(), KEY("a"), NULL);
    fake_jobs_run(&jobs);
    fake_jobs_done(&jobs);
    assert_int_equal(call.ended, 0);
    fake_jobs_finish(&jobs);
    shows("2");
    assert_int_equal(mark_count("participant.job_abandoned"), 1);
}

TEST(test_deadline_of_another_gateway_ends_the_job) {
    world_read_within(node(4), fresh(), KEY("a"), NULL, 200);
    ends_with(STATUS_DEADLINE_EXCEEDED);
    world_run(world, 200);
    participant_on_time(node(1)->participant);
    assert_true(job_is_abandoned(jobs.items[0]));
    assert_int_equal(participant_stats(node(1)->participant).served, 0);
}

// The teardown looks at the jobs.
TEST(test_node_may_end_with_jobs_under_way) {
    static struct world_call other;
    read_cold(4, (struct command_snapshot){0});
    world_read(node(1), &other, KEY("a"), NULL);
    world_forget_map(node(1));
    assert_int_equal(other.status, STATUS_CANCELLED);
    assert_int_equal(jobs.count, 2);
    world_call_deinit(&other);
}

// --- Batches ---

enum { BATCH_MIN = 3, GETS_MAX = 8 };

static struct get {
    struct participant_exec exec;  // first
    struct buf payload;
    uint32_t answers;
    enum status status;
    struct bytes *value;
} reads[GETS_MAX];

static void get_done(struct participant_exec *exec, const struct command_response *response) {
    struct get *self = (struct get *)(void *)exec;
    self->answers++;
    self->status = response->status;
    if (response->status == STATUS_OK) {
        bool found = false;
        self->value = bytes_copy(world_row(&(struct world_call){.result = exec->rows}, &found));
    }
    participant_finish(exec);
}

// Starts a strong read at node 1 without ending the turn.
static void start_get(uint32_t index, struct slice key) {
    struct get *self = &reads[index];
    self->exec = (struct participant_exec){
        .participant = node(1)->participant, .done = get_done, .lasting = true};
    buf_init(&self->payload, 256);
    struct codec_writer w = codec_rewrite(&self->payload);
    command_read_encode(&w, &(struct command_read){.keys = &key, .key_count = 1});
    const struct command_request request = {
        .kind = COMMAND_READ,
        .shard = WORLD_LEFT,
        .epoch = replica_descriptor(replica_table_find(node(1)->table, WORLD_LEFT))->epoch,
        .budget_us = 20000000,
        .payload = buf_slice(&self->payload)};
    assert_false(participant_execute(&self->exec, &request, &(struct command_response){0}));
}

static void get_in_one_turn(uint32_t count) {
    for (uint32_t i = 0; i < count; i++) {
        start_get(i, KEY("a"));
    }
    world_turn(node(1));
}

static void gets_show(uint32_t from, uint32_t until, const char *value) {
    for (uint32_t i = from; i < until; i++) {
        assert_int_equal(reads[i].answers, 1);
        assert_int_equal(reads[i].status, STATUS_OK);
        assert_true(slice_equal(bytes_slice(reads[i].value), slice_from_string(value)));
    }
}

static int setup_batches(void **state) {
    world_read_offload_min = BATCH_MIN;
    (void)setup(state);
    cold = false;
    return 0;
}

static int teardown_batches(void **state) {
    for (uint32_t i = 0; i < GETS_MAX; i++) {
        if (reads[i].exec.participant != NULL) { participant_finish(&reads[i].exec); }
        buf_deinit(&reads[i].payload);
        bytes_unref(reads[i].value);
        reads[i] = (struct get){0};
    }
    return teardown(state);
}

TEST_WITH(test_gets_of_a_turn_share_a_job_and_keep_their_snapshots, setup_batches,
          teardown_batches) {
    (void)put(KEY("b"), "other");
    start_get(2, KEY("b"));
    assert_int_equal(participant_deadline_ns(node(1)->participant), world->now_ns);
    get_in_one_turn(2);
    (void)put(KEY("a"), "2");
    fake_jobs_finish(&jobs);
    gets_show(0, 2, "1");
    gets_show(2, 3, "other");
    assert_int_equal(jobs.accepted[JOB_CACHED], 1);
    assert_int_equal(jobs.accepted[JOB_SHORT], 0);
    assert_int_equal(mark_count("participant.batched_read_on_loop"), 0);
}

TEST_WITH(test_small_batch_is_answered_in_its_turn, setup_batches, teardown_batches) {
    get_in_one_turn(BATCH_MIN - 1);
    gets_show(0, BATCH_MIN - 1, "1");
}

TEST_WITH(test_small_batches_are_offloaded_only_after_a_large_one, setup_batches,
          teardown_batches) {
    get_in_one_turn(BATCH_MIN);
    for (uint32_t i = 0; i < 20; i++) {
        world_read(node(1), fresh(), KEY("a"), NULL);
        assert_int_equal(call.ended, i >= 8);
        fake_jobs_finish(&jobs);
        shows("1");
    }
}

TEST_WITH(test_rejected_batch_is_answered_in_its_turn, setup_batches, teardown_batches) {
    jobs.refuses = true;
    get_in_one_turn(BATCH_MIN);
    gets_show(0, BATCH_MIN, "1");
}

TEST_WITH(test_batch_leaves_cache_misses_to_short_jobs, setup_batches, teardown_batches) {
    cold = true;
    get_in_one_turn(BATCH_MIN);
    fake_jobs_finish(&jobs);
    gets_show(0, BATCH_MIN, "1");
    assert_int_equal(jobs.accepted[JOB_SHORT], BATCH_MIN);
}

TEST(test_queued_job_holds_no_large_rows) {
    cold = false;
    load(2000, false);
    scan(2000, false);
    assert_int_equal(jobs.count, 1);
    assert_int_equal(((struct participant_job *)(void *)jobs.items[0])->walk.rows.capacity, 0);
    fake_jobs_finish(&jobs);
    ends_with(STATUS_OK);
}

TEST_WITH(test_batch_holds_few_large_values, setup_batches, teardown_batches) {
    static char large[100000];
    memset(large, 'x', sizeof(large) - 1);
    (void)put(KEY("a"), large);
    get_in_one_turn(GETS_MAX);
    (void)put(KEY("a"), "later");
    fake_jobs_finish(&jobs);
    gets_show(0, GETS_MAX, large);
    assert_int_equal(mark_count("participant.batched_read_on_loop"), 2);
    assert_int_equal(jobs.accepted[JOB_SHORT], 0);
}

TEST_WITH(test_canceled_gets_leave_the_rest_of_their_batch, setup_batches, teardown_batches) {
    get_in_one_turn(4);
    participant_finish(&reads[0].exec);
    fake_jobs_run(&jobs);
    participant_finish(&reads[1].exec);
    fake_jobs_done(&jobs);
    assert_int_equal(reads[0].answers + reads[1].answers, 0);
    gets_show(2, 4, "1");
}

// CHECKED_BEFORE
TEST_WITH(test_batch_below_the_gc_threshold_is_read_again, setup_batches, teardown_batches) {
    get_in_one_turn(BATCH_MIN);
    const struct hlc_ts second = put(KEY("a"), "2");
    world_run(world, 100);
    world_frontier(world, WORLD_LEFT, second);
    compact(1);
    fake_jobs_finish(&jobs);
    world_turn(node(1));
    fake_jobs_finish(&jobs);
    gets_show(0, BATCH_MIN, "2");
}

// CONFIRMED_BEFORE
TEST_WITH(test_batch_of_a_deposed_leader_is_not_served, setup_batches, teardown_batches) {
    get_in_one_turn(BATCH_MIN);
    fake_jobs_run(&jobs);
    world->cut = 1;
    world_run(world, 3000);
    fake_jobs_done(&jobs);
    world->cut = 0;
    world_run(world, 1000);
    for (uint32_t i = 0; i < BATCH_MIN; i++) {
        assert_int_equal(reads[i].status, STATUS_NOT_LEADER);
    }
}

// The teardown returns the first batch after the participant is freed.
TEST_WITH(test_node_may_end_with_batches_queued_and_under_way, setup_batches, teardown_batches) {
    get_in_one_turn(BATCH_MIN);
    start_get(BATCH_MIN, KEY("a"));
    assert_int_equal(jobs.count, 1);
    assert_true(participant_wants_turn(node(1)->participant));
}
