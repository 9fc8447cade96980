// SPDX-License-Identifier: Apache-2.0
// Entries and scans behind more garbage than a turn may walk, on RocksDB with a write buffer.
#include "dataplane/base/cluster_version.h"
#include "dataplane/base/mark.h"
#include "dataplane/shard/shard_range.h"
#include "storage/engine/engine_view.h"
#include "storage/engine/rocksdb_engine.h"
#include "storage/engine/write_buffer.h"
#include "storage/mvcc/mvcc_skip.h"
#include "tests/lib/fake_jobs.h"
#include "tests/lib/mvcc_checks.h"
#include "tests/lib/test.h"
#include "tests/unit/storage/engine/scratch_dir.h"
#include "tests/unit/txn/apply/apply_fixture.h"
#include "txn/apply/apply_reads.h"
#include "txn/command/command_act.h"
#include "txn/outbox/outbox.h"

#include <stdio.h>
#include <string.h>

#define ONE          ((struct shard_id){1})
#define KEY(text)    SLICE_LITERAL("\0\0\0\1" text)
#define RECORD(text) SLICE_LITERAL("\x13\0\0\1" text)

enum { STEPS = 100, MANY = 3 * ENGINE_SKIPS_MAX };

static struct scratch_dir dir;
static struct engine *store;
static struct fixture f;
static struct fixture leader;  // sends snapshots
static struct fake_jobs jobs;
static struct buf message;

static void open_fixture(struct fixture *self, struct engine *engine) {
    fixture_open(self, engine);
    apply_set_range(self->apply, ONE, KEY(""), KEY("z"));
}

static int setup(void **state) {
    (void)state;
    char path[600];
    struct err err;
    scratch_dir_init(&dir);
    scratch_dir_join(&dir, "data", path, sizeof(path));
    const struct rocksdb_engine_options options = {ROCKSDB_ENGINE_DATA, path,
                                                   .create_if_missing = true};
    assert_int_equal(rocksdb_engine_open(&options, &store, &err), STATUS_OK);
    rocksdb_engine_stop_compacting(store);
    open_fixture(&f, write_buffer_create(store, 8 << 20));
    open_fixture(&leader, sim_engine_create(&(struct sim_engine_options){0}));
    fake_jobs_init(&jobs);
    apply_set_jobs(f.apply, &jobs.port);
    apply_begin_turn(f.apply, STEPS);
    buf_init(&message, 1 << 20);
    mark_reset_all();
    return 0;
}

static int teardown(void **state) {
    (void)state;
    fixture_close(&f);
    fixture_close(&leader);
    while (jobs.count > 0) {
        fake_jobs_done(&jobs);
    }
    write_buffer_discard(f.engine);
    engine_close(store);
    engine_close(leader.engine);
    scratch_dir_deinit(&dir);
    buf_deinit(&message);
    return 0;
}

TEST_FIXTURE(setup, teardown);

// --- Garbage ---

enum garbage {
    DELETED_KEYS,
    TOMBSTONES,
    BUFFERED_TOMBSTONES,
    SHORT_RUNS,
    REMOVED_RANGE,
    GARBAGE_COUNT
};

static void write_batch(struct engine *engine, struct engine_batch *batch) {
    assert_int_equal(engine_write(engine, batch, false), STATUS_OK);
    engine_batch_destroy(batch);
}

// Fills the keys that start with "g".
static void add_garbage(enum engine_family family, enum garbage kind) {
    struct engine *engine = kind == BUFFERED_TOMBSTONES ? f.engine : store;
    struct engine_batch *batch = engine_batch_create(engine);
    uint8_t encoded[2][MVCC_KEY_SIZE_MAX];
    const struct hlc_ts ts = {1};
    for (int i = 0; i < MANY; i++) {
        const uint8_t bytes[] = {0, 0, 0, 1, 'g', (uint8_t)(i >> 8), (uint8_t)i};
        const struct slice key = slice_make(bytes, sizeof(bytes));
        if (kind == DELETED_KEYS || kind == REMOVED_RANGE || (kind == SHORT_RUNS && i % 90 == 0)) {
            mvcc_delete(batch, key, ts, ts);
        } else {
            engine_remove(batch, family,
                          slice_make(encoded[0], mvcc_key_encode(key, ts, encoded[0])));
        }
    }
    if (kind == REMOVED_RANGE) {
        engine_remove_range(batch, family,
                            slice_make(encoded[0], mvcc_key_encode(KEY("g"), ts, encoded[0])),
                            slice_make(encoded[1], mvcc_key_encode(KEY("h"), ts, encoded[1])));
    }
    write_batch(engine, batch);
}

// --- Entries ---

static void next_turn(void) {
    f.machine->end(f.apply);
    fake_jobs_finish(&jobs);
    apply_begin_turn(f.apply, STEPS);
}

static struct slice commit(const struct op *ops) {
    return fixture_commit(&f, fixture_id(++f.next_id), ops);
}

static void expect_deferred(struct slice payload) {
    assert_int_equal(fixture_apply(&f, 1, payload).status, STATUS_NOT_CACHED);
    assert_true(f.machine->waits(f.apply, ONE));
    f.index[0]--;
    f.clock.v--;
}

static enum status apply_by_job(struct slice payload) {
    expect_deferred(payload);
    fake_jobs_finish(&jobs);
    next_turn();
    assert_false(f.machine->waits(f.apply, ONE));
    return fixture_apply(&f, 1, payload).status;
}

static struct slice prepare_part(struct slice part) {
    const struct slice anchors[] = {KEY("a"), KEY("z")};
    struct codec_writer w = codec_rewrite(&message);
    command_prepare_encode(&w, &(struct command_prepare){.txn = fixture_id(9999),
                                                         .attempt = {1, 7},
                                                         .begin = {1000},
                                                         .participant_count = 2,
                                                         .participants = anchors,
                                                         .part = part});
    return buf_slice(&message);
}

static struct slice prepare(const struct op *ops) {
    return prepare_part(fixture_commit(&f, fixture_id(9999), ops));
}

static struct slice resolve(struct hlc_ts at) {
    struct codec_writer w = codec_rewrite(&message);
    command_resolve_begin(&w, 1);
    command_resolution_encode(&w, &(struct command_resolution){.txn = fixture_id(9999),
                                                               .attempt = {1, 7},
                                                               .begin = {1000},
                                                               .decision = COMMAND_DECIDE_COMMIT,
                                                               .commit = at});
    return buf_slice(&message);
}

TEST(test_range_delete_behind_garbage_waits_for_a_job) {
    for (enum garbage kind = 0; kind < GARBAGE_COUNT; kind++) {
        (void)teardown(state);
        (void)setup(state);
        add_garbage(ENGINE_VERSION, kind);
        (void)fixture_run(&f, 1, OPS(PUT("a", "1"), PUT("i", "1"), PUT("y", "1")));
        assert_int_equal(apply_by_job(commit(OPS(DELETE_RANGE("a", "y")))), STATUS_OK);
        assert_int_equal(mark_count("apply.deferred"), 1);
        assert_string_equal(fixture_get(&f, "a"), "-");
        assert_string_equal(fixture_get(&f, "i"), "-");
        assert_string_equal(fixture_get(&f, "y"), "1");
    }
}

TEST(test_other_shards_apply_while_a_rejected_job_is_retried) {
    add_garbage(ENGINE_VERSION, DELETED_KEYS);
    (void)fixture_run(&f, 1, OPS(PUT("i", "1")));
    jobs.refuses = true;
    expect_deferred(commit(OPS(PUT("a", "1"), DELETE_RANGE("b", "y"))));
    assert_int_equal(fixture_run(&f, 2, OPS(ABSENT("z"), PUT("z", "1"))).status, STATUS_OK);
    assert_string_equal(fixture_get(&f, "a"), "-");
    assert_int_equal(f.machine->applied(f.apply, ONE), 1);
    jobs.refuses = false;
    assert_true(f.machine->waits(f.apply, ONE));
    assert_int_equal(jobs.accepted[JOB_URGENT], 1);
}

TEST(test_read_validation_finds_a_write_behind_garbage) {
    add_garbage(ENGINE_VERSION, DELETED_KEYS);
    const struct command_span span = {KEY("a"), KEY("y")};
    struct codec_writer w = codec_rewrite(&message);
    command_commit_encode(
        &w, &(struct command_commit){
                .txn = fixture_id(9999), .snapshot = f.clock, .read_count = 1, .reads = &span});
    (void)fixture_run(&f, 1, OPS(PUT("i", "1")));
    assert_int_equal(apply_by_job(buf_slice(&message)), STATUS_ABORTED_RETRY);
}

// Regression: each range was walked in full, so these took a hundred passes.
TEST(test_overlapping_reads_take_one_pass) {
    enum { KEYS = 100 };
    uint8_t keys[KEYS][6];
    struct command_span reads[KEYS];
    for (int i = 0; i < KEYS; i++) {
        const char name[] = {'k', (char)(KEYS - i), '\0'};
        (void)fixture_run(&f, 1, OPS(PUT(name, "1")));
        reads[i] =
            (struct command_span){shard_full_key(1, slice_from_string(name), keys[i]), KEY("y")};
    }
    struct command_commit all = {fixture_id(9998), f.clock, KEYS, .reads = reads};
    for (int round = 0; round < 2; round++) {
        next_turn();
        apply_begin_turn(f.apply, 10 * KEYS);
        struct codec_writer w = codec_rewrite(&message);
        command_commit_encode(&w, &all);
        assert_int_equal(fixture_apply(&f, 1, buf_slice(&message)).status,
                         round == 0 ? STATUS_OK : STATUS_ABORTED_RETRY);
        (void)fixture_run(&f, 1, OPS(PUT("x", "1")));
        all.txn = fixture_id(9999);
    }
}

TEST(test_point_read_over_collected_versions_waits_for_a_job) {
    struct engine_batch *batch = engine_batch_create(store);
    uint8_t key[MVCC_KEY_SIZE_MAX];
    for (struct hlc_ts ts = {1}; ts.v < 1000; ts.v++) {
        engine_remove(batch, ENGINE_VERSION, slice_make(key, mvcc_key_encode(KEY("g"), ts, key)));
    }
    write_batch(store, batch);
    (void)fixture_run(&f, 1, OPS(PUT("a", "1")));
    struct mvcc_version version;
    assert_int_equal(apply_try_read(f.apply, KEY("g"), HLC_MAX, &version), STATUS_NOT_CACHED);
    next_turn();
    assert_int_equal(apply_try_read(f.apply, KEY("g"), HLC_MAX, &version), STATUS_NOT_FOUND);
    for (int i = 0; i <= 100; i++) {
        (void)apply_collect(f.apply, 1);  // ages that result
    }
    assert_int_equal(apply_by_job(commit(OPS(ABSENT("g"), PUT("g", "1")))), STATUS_OK);
}

static struct slice put_records(uint64_t txn, struct slice value) {
    const struct command_mutation puts[] = {{COMMAND_PUT, RECORD("a"), .value = value},
                                            {COMMAND_PUT, RECORD("b"), .value = value}};
    struct codec_writer w = codec_rewrite(&f.payload);
    command_commit_encode(&w, &(struct command_commit){
                                  .txn = fixture_id(txn), .mutation_count = 2, .mutations = puts});
    return buf_slice(&f.payload);
}

TEST(test_overwriting_large_records_waits_for_a_job) {
    static const uint8_t bytes[STEPS << 10];
    const struct slice large = slice_make(bytes, sizeof(bytes));
    apply_set_range(f.apply, ONE, RECORD(""), RECORD("z"));
    assert_int_equal(fixture_apply(&f, 1, put_records(1, large)).status, STATUS_OK);
    next_turn();
    assert_int_equal(apply_by_job(put_records(2, large)), STATUS_OK);
    next_turn();
    assert_int_equal(apply_by_job(prepare_part(put_records(9999, SLICE_EMPTY))), STATUS_OK);
    assert_int_equal(apply_by_job(resolve(f.clock)), STATUS_OK);
    next_turn();
    assert_int_equal(fixture_apply(&f, 1, put_records(3, SLICE_EMPTY)).status, STATUS_OK);
    struct mvcc_version version;
    assert_int_equal(apply_try_read(f.apply, RECORD("b"), HLC_MAX, &version), STATUS_OK);
    assert_int_equal(command_meta_of(version.meta).version, 4);
}

// Writes one key more than any commit could delete before cluster version 14.
static struct slice fill_and_delete(uint64_t txn, struct slice start, struct slice end) {
    struct engine_batch *batch = engine_batch_create(store);
    for (uint32_t i = 0; i <= COMMAND_OPS_MAX; i++) {
        uint8_t key[8];
        memcpy(key, start.data, 4);
        codec_store_u32(key + 4, __builtin_bswap32(i));
        mvcc_put_version(batch, slice_make(key, sizeof(key)),
                         &(struct mvcc_version){SLICE_EMPTY, {1}, {1}, .kind = MVCC_PUT});
    }
    write_batch(store, batch);
    apply_set_range(f.apply, ONE, start, end);
    next_turn();
    const struct command_mutation erase = {COMMAND_DELETE_RANGE, start, .value = end};
    struct codec_writer w = codec_rewrite(&f.payload);
    command_commit_encode(
        &w,
        &(struct command_commit){.txn = fixture_id(txn), .mutation_count = 1, .mutations = &erase});
    return buf_slice(&f.payload);
}

TEST(test_a_large_delete_needs_records_and_a_new_leader) {
    const uint8_t newest = fixture_version;
    fixture_version = CLUSTER_VERSION_14;
    assert_int_equal(apply_by_job(fill_and_delete(1, KEY(""), KEY("y"))),
                     STATUS_RESOURCE_EXHAUSTED);
    fixture_version = CLUSTER_VERSION_13;
    assert_int_equal(apply_by_job(fill_and_delete(2, RECORD(""), RECORD("y"))),
                     STATUS_RESOURCE_EXHAUSTED);
    fixture_version = CLUSTER_VERSION_14;
    assert_int_equal(apply_by_job(prepare_part(fill_and_delete(9999, RECORD(""), RECORD("y")))),
                     STATUS_OK);
    fixture_version = CLUSTER_VERSION_13;  // the next leader has yet to hear of the upgrade
    assert_int_equal(apply_by_job(resolve(f.clock)), STATUS_OK);
    fixture_version = newest;
    struct mvcc_version version;
    assert_int_equal(mvcc_read(apply_reader(f.apply), RECORD("\0\0\x27\x10"), f.clock, &version),
                     STATUS_NOT_FOUND);
}

TEST(test_prepare_and_commit_each_wait_for_their_walk) {
    add_garbage(ENGINE_VERSION, TOMBSTONES);
    (void)fixture_run(&f, 1, OPS(PUT("i", "1")));
    assert_int_equal(apply_by_job(prepare(OPS(DELETE_RANGE("a", "y")))), STATUS_OK);
    assert_int_equal(apply_by_job(resolve(f.clock)), STATUS_OK);
    assert_string_equal(fixture_get(&f, "i"), "-");
}

TEST(test_late_merge_reaches_all_newer_versions) {
    (void)fixture_apply(&f, 1, prepare(OPS(COUNT_UP("n"))));
    const struct hlc_ts prepared = f.clock;
    for (int i = 0; i < 2 * STEPS; i++) {
        next_turn();
        (void)fixture_run(&f, 1, OPS(COUNT_UP("n")));
    }
    assert_int_equal(apply_by_job(resolve(prepared)), STATUS_OK);
    struct mvcc_version version;
    int64_t number = 0;
    assert_int_equal(mvcc_read(apply_reader(f.apply), KEY("n"), f.clock, &version), STATUS_OK);
    assert_int_equal(command_merge_number(version.value, true, &number), STATUS_OK);
    assert_int_equal(number, 2 * STEPS + 1);
}

// Regression: an entry read a counter, wrote the batch with an earlier increment, and then added to
// the version that it had read first.
TEST(test_walk_sees_a_merge_of_the_same_turn) {
    const struct apply_query newest = {APPLY_WALK_VERSION, KEY("n"), .ts = HLC_MAX};
    (void)fixture_run(&f, 1, OPS(COUNT_UP("n")));
    assert_int_equal(apply__walk(f.apply, newest)->ts.v, f.clock.v);
}

// Regression: an ABSORB stored its proofs, and then repeated its reads outside the turn's budget.
TEST(test_cached_read_survives_a_write_of_proofs) {
    const struct apply_query newer = {APPLY_WALK_NEWER, KEY("n"), .ts = {1}};
    (void)fixture_run(&f, 1, OPS(COUNT_UP("n")));
    (void)apply_reader(f.apply);
    assert_int_equal(apply__walk(f.apply, newer)->count, 1);
    f.machine->set_proofs(f.apply, ONE, SLICE_LITERAL("proofs"));
    apply_begin_turn(f.apply, 0);
    apply__reads_begin(f.apply);
    assert_int_equal(apply__walk(f.apply, newer)->count, 1);
    assert_true(apply__reads_end(f.apply));
}

static struct slice merge_commit(uint64_t id, enum command_merge_type type, struct slice element) {
    struct codec_writer w = codec_rewrite(&message);
    command_merge_encode(&w, &(struct command_merge){type, .element = element});
    const struct command_mutation merge = {COMMAND_MERGE, KEY("n"), .value = buf_slice(&message)};
    w = codec_rewrite(&f.payload);
    command_commit_encode(&w, &(struct command_commit){
                                  .txn = fixture_id(id), .mutation_count = 1, .mutations = &merge});
    return buf_slice(&f.payload);
}

TEST(test_late_register_write_reads_no_newer_versions) {
    (void)fixture_apply(
        &f, 1, prepare_part(merge_commit(9999, COMMAND_MERGE_REGISTER, SLICE_LITERAL("old"))));
    const struct hlc_ts prepared = f.clock;
    for (int i = 0; i < 2 * STEPS; i++) {
        (void)fixture_apply(
            &f, 1, merge_commit(++f.next_id, COMMAND_MERGE_REGISTER, SLICE_LITERAL("new")));
        next_turn();
    }
    assert_int_equal(fixture_apply(&f, 1, resolve(prepared)).status, STATUS_OK);
    assert_string_equal(fixture_get(&f, "n"), "new");
}

// The entries add up to 240 KiB, and their versions to 7 MiB.
TEST(test_merges_into_a_large_set_count_their_results) {
    struct apply_result result;
    for (uint8_t i = 1; i <= 60; i++) {
        const uint8_t element[COMMAND_MERGE_ELEMENT_SIZE_MAX] = {i};
        result = fixture_apply(
            &f, 1, merge_commit(i, COMMAND_MERGE_SET, slice_make(element, sizeof(element))));
    }
    assert_int_equal(result.merged_size / COMMAND_MERGE_ELEMENT_SIZE_MAX, 60);
}

TEST(test_absorb_waits_for_the_walk_of_a_crossing_commit) {
    const struct shard_id right = {2};
    uint8_t cede[SHARD_MERGE_ENTRY_SIZE_MAX];
    apply_set_range(f.apply, right, KEY("z"), KEY("zz"));
    add_garbage(ENGINE_VERSION, TOMBSTONES);
    (void)fixture_run(&f, 1, OPS(PUT("i", "1")));
    assert_int_equal(apply_by_job(prepare(OPS(DELETE_RANGE("a", "y")))), STATUS_OK);
    assert_int_equal(fixture_apply(&f, 2, prepare(OPS(PUT("z", "1")))).status, STATUS_OK);
    assert_int_equal(fixture_apply(&f, 2, resolve(f.clock)).status, STATUS_OK);
    assert_int_equal(fixture_apply(&f, 2, shard_cede_encode(f.clock, cede)).status, STATUS_OK);
    for (int i = 0; i < 2; i++) {
        assert_true(f.machine->absorb_waits(f.apply, ONE, right));
        assert_string_equal(fixture_get(&f, "i"), "1");
    }
    next_turn();
    assert_false(f.machine->absorb_waits(f.apply, ONE, right));
    const struct log_entry entry = {
        .index = ++f.index[0], .shard_epoch = FIXTURE_EPOCH, .timestamp = {++f.clock.v}};
    f.machine->absorb(f.apply, ONE, &entry, right);
    assert_int_equal(lock_table_count(apply_locks(f.apply, ONE)), 0);
    assert_string_equal(fixture_get(&f, "i"), "-");
    assert_string_equal(fixture_get(&f, "z"), "1");
}

static void apply_to_both(struct slice payload) {
    assert_int_equal(fixture_apply(&f, 1, payload).status, STATUS_OK);
    assert_int_equal(fixture_apply(&leader, 1, payload).status, STATUS_OK);
}

static void expect_equal_replicas(void) {
    uint64_t digests[2] = {0};
    next_turn();
    leader.machine->end(leader.apply);
    apply_set_jobs(f.apply, NULL);
    assert_int_equal(fixture_digest_shard(&f, ONE, &digests[0]), STATUS_OK);
    assert_int_equal(fixture_digest_shard(&leader, ONE, &digests[1]), STATUS_OK);
    assert_int_equal(digests[0], digests[1]);
}

TEST(test_late_consume_searches_the_journal_in_a_job) {
    apply_to_both(commit(OPS(EMIT("a", "1", 0))));
    const struct hlc_ts emitted = f.clock;
    struct codec_writer w = codec_rewrite(&message);
    command_retain_encode(
        &w, &(struct command_retain){
                .action = COMMAND_RETAIN_PIN, .id = 7, .ttl_us = 1000000, .effects = true});
    apply_to_both(buf_slice(&message));
    apply_to_both(prepare(OPS(CONSUME("a", emitted.v))));
    const struct hlc_ts prepared = f.clock;
    for (int i = 0; i < 2 * STEPS; i++) {
        apply_to_both(commit(OPS(PUT("b", "1"))));
    }
    w = codec_rewrite(&message);
    command_act_encode(&w,
                       &(struct command_act){COMMAND_DONE, .effect = {KEY("a"), 1, {emitted, 0}}});
    apply_to_both(buf_slice(&message));
    assert_int_equal(apply_by_job(resolve(prepared)), STATUS_OK);
    (void)fixture_apply(&leader, 1, resolve(prepared));
    expect_equal_replicas();
}

// --- Scans ---

// Returns the negated status if the scan fails.
static int count_messages(struct fixture *on) {
    struct engine_cursor *cursor =
        engine_cursor_create_below(apply_loop_store(on->apply), ENGINE_EFFECT, SLICE_LITERAL("\1"));
    int count = 0;
    for (engine_cursor_seek(cursor, SLICE_LITERAL("\0")); engine_cursor_valid(cursor);
         engine_cursor_next(cursor)) {
        count++;
    }
    const enum status st = engine_cursor_status(cursor);
    engine_cursor_destroy(cursor);
    return st == STATUS_OK ? count : -(int)st;
}

TEST(test_scan_sees_what_is_written_into_a_gap) {
    add_garbage(ENGINE_EFFECT, TOMBSTONES);
    (void)fixture_run(&f, 1, OPS(EMIT("a", "1", 0)));
    assert_int_equal(count_messages(&f), -STATUS_NOT_CACHED);
    assert_int_equal(count_messages(&f), -STATUS_NOT_CACHED);
    fake_jobs_run(&jobs);
    for (int i = 0; i < 50; i++) {
        (void)fixture_run(&f, 1, OPS(EMIT("a", "1", 0), EMIT("i", "1", 0)));
    }
    fake_jobs_done(&jobs);
    (void)fixture_run(&f, 1, OPS(EMIT("g\5", "1", 0)));
    assert_int_equal(count_messages(&f), 102);
    assert_int_equal(jobs.accepted[JOB_URGENT], 1);
}

TEST(test_scan_reports_an_error_behind_tombstones) {
    const struct command_effect effect = {
        KEY("a"), 1, {fixture_run(&leader, 1, OPS(EMIT("a", "1", 0))).timestamp, 0}};
    uint8_t key[OUTBOX_KEY_SIZE_MAX];
    assert_int_equal(sim_engine_corrupt(spans_store(apply_store(leader.apply)), ENGINE_EFFECT,
                                        outbox_key_encode(&effect, key)),
                     STATUS_OK);
    sim_engine_set_tombstones(leader.engine, 1);
    apply_set_jobs(leader.apply, &jobs.port);
    apply_begin_turn(leader.apply, STEPS);
    assert_int_equal(count_messages(&leader), -STATUS_NOT_CACHED);
    fake_jobs_finish(&jobs);
    assert_int_equal(count_messages(&leader), -STATUS_CORRUPT);
}

static bool count_version(void *count, const struct mvcc_version *version) {
    (void)version;
    ++*(int *)count;
    return true;
}

static bool count_row(void *count, struct slice key, const struct mvcc_version *version) {
    (void)key;
    return count_version(count, version);
}

static void expect_scans_beside_garbage(struct mvcc_reader *reader, enum status expected) {
    int count = 0;
    const struct mvcc_scan forward = {KEY("a"), KEY("b"), f.clock, .visit = count_row,
                                      .ctx = &count};
    const struct mvcc_scan reverse = {KEY("i"),        KEY("j"),           f.clock,
                                      .reverse = true, .visit = count_row, .ctx = &count};
    struct mvcc_above above = {KEY("a"), KEY("b"), .visit = count_version, .ctx = &count};
    assert_int_equal(mvcc_scan(reader, &forward), expected);
    assert_int_equal(mvcc_scan(reader, &reverse), expected);
    assert_int_equal(mvcc_above(reader, &above), expected);
    above.alone = true;
    assert_int_equal(mvcc_above(reader, &above), expected);
    if (expected == STATUS_OK) { assert_int_equal(count, 4); }
    mvcc_reader_destroy(reader);
}

TEST(test_bounded_reader_stays_out_of_a_removed_neighbor) {
    add_garbage(ENGINE_VERSION, REMOVED_RANGE);
    (void)fixture_run(&f, 1, OPS(PUT("a", "1"), PUT("i", "1")));
    struct engine_view view;
    engine_view_init(&view, apply_store(f.apply), ENGINE_REACH_DISK);
    view.counts_skips = true;
    expect_scans_beside_garbage(mvcc_reader_create(&view.base), STATUS_NOT_CACHED);
    expect_scans_beside_garbage(mvcc_reader_create_bounded(&view.base), STATUS_OK);
}

TEST(test_midpoint_is_found_by_a_job) {
    struct bytes *key = NULL;
    (void)fixture_run(&f, 1, OPS(PUT("a", "1"), PUT("b", "1")));
    assert_false(apply_middle_poll(f.apply, ONE, &key));
    assert_false(apply_middle_poll(f.apply, ONE, &key));
    next_turn();
    assert_true(apply_middle_poll(f.apply, ONE, &key));
    assert_true(slice_equal(bytes_slice(key), KEY("b")));
    bytes_unref(key);
}

// --- Snapshots ---

static void send_chunks(void) {
    struct state_export *view = leader.machine->export_open(leader.apply, ONE);
    for (bool last = false; !last;) {
        enum state_brief verdict = STATE_DIFFERS;
        buf_reset(&message);
        buf_reset(&leader.payload);
        assert_int_equal(leader.machine->export_next(leader.apply, view, 1, &message, &last),
                         STATUS_OK);
        assert_int_equal(leader.machine->export_brief(leader.apply, view, &leader.payload),
                         STATUS_OK);
        const struct slice brief = buf_slice(&leader.payload);
        assert_int_equal(f.machine->ingest_brief(f.apply, ONE, brief, &verdict), STATUS_NOT_CACHED);
        fake_jobs_finish(&jobs);
        assert_int_equal(f.machine->ingest_brief(f.apply, ONE, brief, &verdict), STATUS_OK);
        if (verdict == STATE_SAME) { continue; }
        assert_int_equal(f.machine->ingest(f.apply, ONE, buf_slice(&message)), STATUS_NOT_CACHED);
        fake_jobs_finish(&jobs);
        assert_int_equal(f.machine->ingest(f.apply, ONE, buf_slice(&message)), STATUS_OK);
    }
    leader.machine->export_close(leader.apply, view);
    f.index[0] = leader.index[0];
    f.clock = leader.clock;
}

static void install_snapshot(void) {
    f.machine->ingest_begin(f.apply, ONE);
    send_chunks();
    f.machine->ingest_end(f.apply, ONE, f.index[0], SLICE_EMPTY);
}

TEST(test_snapshot_drops_the_results_of_jobs) {
    add_garbage(ENGINE_VERSION, TOMBSTONES);
    add_garbage(ENGINE_EFFECT, TOMBSTONES);
    (void)fixture_run(&f, 1, OPS(PUT("a", "1")));
    expect_deferred(commit(OPS(DELETE_RANGE("a", "y"))));
    assert_int_equal(count_messages(&f), -STATUS_NOT_CACHED);
    next_turn();
    (void)fixture_run(&leader, 1, OPS(PUT("i", "1"), EMIT("i", "1", 0)));
    install_snapshot();
    (void)count_messages(&f);
    next_turn();
    assert_int_equal(count_messages(&f), 1);
    assert_int_equal(apply_by_job(commit(OPS(DELETE_RANGE("a", "y")))), STATUS_OK);
    assert_string_equal(fixture_get(&f, "i"), "-");
}

static void diverge(void) {
    add_garbage(ENGINE_VERSION, TOMBSTONES);
    apply_to_both(commit(OPS(PUT("a", "1"), PUT("b", "1"), PUT("k", "1"), EMIT("a", "1", 0))));
    apply_to_both(prepare(OPS(PUT("p", "1"))));
    // Its outcome sorts first, so the chunk with the prepared record still matches.
    (void)fixture_apply(&f, 1, fixture_commit(&f, fixture_id(0), OPS(PUT("i", "1"))));
    next_turn();
    write_buffer_write_oldest(f.engine);
}

TEST(test_snapshot_replaces_what_lies_behind_tombstones) {
    diverge();
    install_snapshot();
    assert_int_equal(lock_table_count(apply_locks(f.apply, ONE)), 1);
    expect_equal_replicas();
}

TEST(test_staged_snapshot_is_installed_before_the_first_turn) {
    diverge();
    assert_true(f.machine->stage_begin(f.apply, ONE, NULL));
    send_chunks();
    assert_string_equal(fixture_get(&f, "i"), "1");
    assert_true(f.machine->stage_seal(f.apply, ONE, NULL, f.index[0], SLICE_EMPTY));
    fixture_close(&f);
    open_fixture(&f, f.engine);
    apply_recover(f.apply);
    assert_int_equal(lock_table_count(apply_locks(f.apply, ONE)), 1);
    expect_equal_replicas();
}

// Returns how often the move had to wait.
static int install_staged(void) {
    int waits = 0;
    assert_true(f.machine->stage_begin(f.apply, ONE, NULL));
    send_chunks();
    assert_true(f.machine->stage_seal(f.apply, ONE, NULL, f.index[0], SLICE_EMPTY));
    for (int i = 0; f.machine->hollow(f.apply, ONE); i++) {
        assert_true(i < 100);
        next_turn();
        waits += f.machine->stage_move(f.apply, ONE, 1 << 20) == STATUS_NOT_CACHED;
    }
    return waits;
}

TEST(test_stage_is_moved_past_the_tombstones_of_an_earlier_one) {
    apply_to_both(commit(OPS(PUT("a", "1"))));
    leader.next_id = f.next_id;
    for (int i = 0; i < 2 * STEPS; i++) {
        (void)fixture_run(&leader, 1, OPS(PUT("b", "1")));
    }
    assert_int_equal(install_staged(), 0);
    for (int i = 0; i < 2; i++) {
        (void)fixture_run(&leader, 1, OPS(PUT("c", "1")));
        assert_true(install_staged() > 0);
    }
    expect_equal_replicas();
}

// --- Dead spans ---

static struct slice validate(struct hlc_ts snapshot) {
    const struct command_span span = {KEY("a"), KEY("y")};
    struct codec_writer w = codec_rewrite(&message);
    command_commit_encode(&w, &(struct command_commit){.txn = fixture_id(++f.next_id),
                                                       .snapshot = snapshot,
                                                       .read_count = 1,
                                                       .reads = &span});
    return buf_slice(&message);
}

static void cache_dead_span(void) {
    add_garbage(ENGINE_VERSION, DELETED_KEYS);
    assert_int_equal(apply_by_job(validate(f.clock)), STATUS_OK);
    assert_int_equal(fixture_apply(&f, 1, validate(f.clock)).status, STATUS_OK);
}

TEST(test_validation_skips_dead_rows_but_not_a_late_commit) {
    cache_dead_span();
    const struct hlc_ts before = f.clock;
    assert_int_equal(fixture_apply(&f, 1, prepare(OPS(PUT("g\5", "1")))).status, STATUS_OK);
    assert_int_equal(fixture_apply(&f, 1, resolve(f.clock)).status, STATUS_OK);
    assert_int_equal(fixture_apply(&f, 1, validate(before)).status, STATUS_ABORTED_RETRY);
    assert_int_equal(fixture_run(&f, 1, OPS(DELETE_RANGE("a", "y"))).status, STATUS_OK);
    assert_string_equal(fixture_get(&f, "g\5"), "-");
    // The row is in a span again, but that must not hide it from the older snapshot.
    assert_int_equal(fixture_apply(&f, 1, validate(f.clock)).status, STATUS_OK);
    assert_int_equal(fixture_apply(&f, 1, validate(before)).status, STATUS_ABORTED_RETRY);
}

TEST(test_snapshot_cuts_dead_spans) {
    for (int staged = 0; staged < 2; staged++) {
        (void)teardown(state);
        (void)setup(state);
        cache_dead_span();
        for (int i = 0; i < 3; i++) {
            (void)fixture_run(&leader, 1, OPS(PUT("i", "1")));
        }
        if (staged) {
            (void)install_staged();
        } else {
            install_snapshot();
        }
        assert_string_equal(fixture_get(&f, "i"), "1");
        assert_null(mvcc_spans_violation(apply_store(f.apply)));
    }
}
