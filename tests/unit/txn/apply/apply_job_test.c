// SPDX-License-Identifier: Apache-2.0
// Digests, snapshots, sizes and middles that jobs read: as on the loop, and safe to give up.
#include "tests/lib/fake_jobs.h"
#include "tests/lib/test.h"
#include "tests/unit/txn/apply/apply_fixture.h"
#include "txn/apply/apply_reads.h"
#include "txn/crdt/crdt.h"

#include <stddef.h>
#include <stdio.h>
#include <string.h>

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

TEST_FIXTURE(setup, teardown);

TEST(test_digest_of_jobs_is_that_of_its_moment) {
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
        const enum status st = m->export_next(m->ctx, export, 20, out, &last);
        fake_jobs_finish(&jobs);  // the next chunk must not change this one's brief
        if (st == STATUS_NOT_CACHED) { continue; }
        assert_int_equal(st, STATUS_OK);
        assert_int_equal(m->export_brief(m->ctx, export, out), STATUS_OK);
    }
    m->export_close(m->ctx, export);
}

TEST(test_snapshot_of_jobs_has_the_same_bytes) {
    struct buf expected;
    struct buf got;
    export_all(&expected);
    apply_set_jobs(f.apply, &jobs.port);
    export_all(&got);
    assert_true(slice_equal(buf_slice(&got), buf_slice(&expected)));
    assert_true(jobs.accepted[JOB_CHUNK] > 10);
    buf_deinit(&expected);
    buf_deinit(&got);
}

TEST(test_walks_may_be_closed_under_their_jobs) {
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

static void keep_middle(void *ctx, struct apply_quartiles keys) {
    *(struct apply_quartiles *)ctx = keys;
}

TEST(test_middle_of_a_job_counts_while_the_range_stays) {
    struct bytes *expected = apply_middle_key(f.apply, ONE);
    struct apply_quartiles got = {0};
    apply_set_jobs(f.apply, &jobs.port);
    assert_non_null(apply_middle_start(f.apply, ONE, keep_middle, &got));
    fake_jobs_finish(&jobs);
    assert_true(slice_equal(bytes_slice(got.middle), bytes_slice(expected)));
    assert_true(slice_compare(bytes_slice(got.low), bytes_slice(expected)) < 0);
    assert_true(slice_compare(bytes_slice(got.high), bytes_slice(expected)) > 0);
    apply_quartiles_release(&got);
    bytes_unref(expected);
    assert_non_null(apply_middle_start(f.apply, ONE, keep_middle, &got));
    apply_set_range(f.apply, ONE, SLICE_LITERAL("\0\0\0\1"), SLICE_LITERAL("\0\0\0\1k010"));
    fake_jobs_finish(&jobs);
    assert_null(got.middle);
    job_abandon(apply_middle_start(f.apply, ONE, NULL, NULL));
}

// Regression: the loop read every file's index to size shards, and lost its leaderships.
TEST(test_recent_size_is_that_of_a_job_for_the_present_range) {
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

// --- Entries that miss every cache ---

enum { COLD_ENTRIES = 100 };

static struct log_entry entries[COLD_ENTRIES];
static struct bytes *payloads[COLD_ENTRIES];

static void add_entry(uint32_t i, const struct op *ops) {
    payloads[i] = bytes_copy(fixture_commit(&f, fixture_id(7000 + i), ops));
    entries[i] = (struct log_entry){.kind = LOG_ENTRY_COMMAND, .payload = bytes_slice(payloads[i])};
}

static void make_cold(void) {
    sim_engine_set_misses(f.engine, 1);
    apply_set_jobs(f.apply, &jobs.port);
    apply_begin_turn(f.apply, 100);
}

// Returns how often the entry was deferred. All jobs of a round run at the same time.
static uint32_t apply_cold(uint32_t i) {
    uint32_t rounds = 0;
    enum status st;
    (void)engine_forbid_blocking(true);
    while ((st = fixture_apply(&f, 1, entries[i].payload).status) == STATUS_NOT_CACHED) {
        assert_true(m->waits(m->ctx, ONE));
        f.index[0]--;
        f.clock.v--;
        if (i == 0 && rounds == 0) { m->foresee(m->ctx, ONE, entries, COLD_ENTRIES); }
        for (uint32_t count = jobs.count; count > 0; count--) {
            fake_jobs_run(&jobs);
            fake_jobs_done(&jobs);
        }
        assert_true(++rounds < 1000);
    }
    (void)engine_forbid_blocking(false);
    assert_int_equal(st, STATUS_OK);
    bytes_unref(payloads[i]);
    return rounds;
}

TEST(test_entries_behind_a_deferred_one_are_read_in_parallel) {
    for (uint32_t i = 0; i < COLD_ENTRIES; i++) {
        char key[16];
        (void)snprintf(key, sizeof(key), "k%03u", i);
        add_entry(i, OPS(EXISTS(key), PUT(key, "new")));
    }
    make_cold();
    m->foresee(m->ctx, ONE, entries, COLD_ENTRIES);
    assert_int_equal(jobs.count, 0);  // nothing has missed yet
    uint32_t rounds = 0;
    for (uint32_t i = 0; i < COLD_ENTRIES; i++) {
        rounds += apply_cold(i);
    }
    assert_in_range(rounds, 1, COLD_ENTRIES / 10);
    assert_string_equal(fixture_get(&f, "k099"), "new");
}

// Returns whether a commit that has read the key at `snapshot` makes the shard prefetch it.
static bool prefetches_read(struct slice key, struct hlc_ts snapshot) {
    const struct command_span read = {.start = key};
    const struct command_mutation write = {COMMAND_PUT, .key = key};
    struct codec_writer w = codec_rewrite(&f.payload);
    command_commit_encode(&w, &(struct command_commit){fixture_id(1), snapshot, .read_count = 1,
                                                       .mutation_count = 1, .reads = &read,
                                                       .mutations = &write});
    m->foresee(m->ctx, ONE,
               &(struct log_entry){.kind = LOG_ENTRY_COMMAND, .payload = buf_slice(&f.payload)}, 1);
    fake_jobs_finish(&jobs);
    struct mvcc_version version;
    return apply_try_read(f.apply, key, HLC_MAX, &version) == STATUS_OK;
}

TEST(test_a_read_that_is_known_to_be_valid_is_not_prefetched) {
    const struct hlc_ts before = f.clock;
    (void)apply__recent_is_unchanged(f.apply, SLICE_LITERAL("\0\0\0\1k"),
                                     before);  // starts recording
    put(50);
    put(51);
    add_entry(1, OPS(EXISTS("k001")));
    make_cold();
    (void)apply_cold(1);
    assert_true(prefetches_read(SLICE_LITERAL("\0\0\0\1k050"), before));
    assert_false(prefetches_read(SLICE_LITERAL("\0\0\0\1k051"), f.clock));
    fake_jobs_finish(&jobs);
}

// Returns whether a commit that requires the key to be absent makes the shard prefetch it.
static bool prefetches_absent(struct slice key, bool is_cached) {
    const struct command_condition absent = {COMMAND_ABSENT, .key = key};
    struct codec_writer w = codec_rewrite(&f.payload);
    command_commit_encode(
        &w, &(struct command_commit){fixture_id(1), .condition_count = 1, .conditions = &absent});
    sim_engine_set_misses(f.engine, is_cached ? 0 : 1);
    m->foresee(m->ctx, ONE,
               &(struct log_entry){.kind = LOG_ENTRY_COMMAND, .payload = buf_slice(&f.payload)}, 1);
    fake_jobs_finish(&jobs);
    sim_engine_set_misses(f.engine, 1);
    struct mvcc_version version;
    return apply_try_read(f.apply, key, HLC_MAX, &version) == STATUS_NOT_FOUND;
}

TEST(test_an_absent_key_is_prefetched_only_if_the_cache_cannot_tell) {
    add_entry(1, OPS(EXISTS("k001")));
    make_cold();
    (void)apply_cold(1);
    assert_true(prefetches_absent(SLICE_LITERAL("\0\0\0\1x"), false));
    assert_false(prefetches_absent(SLICE_LITERAL("\0\0\0\1y"), true));
    fake_jobs_finish(&jobs);
}

// Returns whether the shard starts a job to look up the ID of a commit that may be a retry.
static bool prefetches_id(uint64_t id, bool is_cached) {
    const uint64_t before = jobs.accepted[JOB_URGENT];
    const struct slice payload = fixture_commit(&f, fixture_id(id), OPS(PUT("a", "1")));
    sim_engine_set_misses(f.engine, is_cached ? 0 : 1);
    m->foresee(m->ctx, ONE, &(struct log_entry){.kind = LOG_ENTRY_COMMAND, .payload = payload}, 1);
    fake_jobs_finish(&jobs);
    return jobs.accepted[JOB_URGENT] > before;
}

TEST(test_an_id_is_prefetched_only_if_the_cache_cannot_tell) {
    payloads[1] = bytes_copy(fixture_commit(&f, fixture_id(0), OPS(PUT("a", "1"))));
    entries[1].payload = bytes_slice(payloads[1]);
    make_cold();
    (void)apply_cold(1);
    assert_true(prefetches_id(1, false));
    assert_false(prefetches_id(2, true));
}

TEST(test_an_entry_may_read_more_than_any_cache_holds) {
    enum { KEYS = 24 };
    static char value[1000000];
    memset(value, 'v', sizeof(value) - 1);
    char keys[KEYS][8];
    struct op conditions[KEYS + 1] = {0};
    for (int i = 0; i < KEYS; i++) {
        (void)snprintf(keys[i], sizeof(keys[i]), "big%02d", i);
        assert_int_equal(fixture_run(&f, 1, OPS(PUT(keys[i], value))).status, STATUS_OK);
        conditions[i] = EXISTS(keys[i]);
    }
    add_entry(1, conditions);
    make_cold();
    assert_in_range(apply_cold(1), 2, KEYS);
    fake_jobs_finish(&jobs);
}

#define PLAIN  SLICE_LITERAL("\0\0\0\1")
#define HOME   SLICE_LITERAL("\x10\0\0\x10")
#define RECORD SLICE_LITERAL("\x13\0\0\1")

enum { WRITES_MAX = 50 };

// Returns a commit that applies the mutation to `count` keys.
static struct slice write_keys(struct slice keyspace, uint32_t first, uint32_t count,
                               struct command_mutation mutation) {
    static uint8_t keys[WRITES_MAX][6];
    static struct command_mutation mutations[WRITES_MAX];
    for (uint32_t i = 0; i < count; i++) {
        memcpy(keys[i], keyspace.data, keyspace.size);
        keys[i][4] = (uint8_t)(1 + ((first + i) >> 8));
        keys[i][5] = (uint8_t)(first + i);
        mutations[i] = mutation;
        mutations[i].key = slice_make(keys[i], sizeof(keys[i]));
    }
    struct codec_writer w = codec_rewrite(&f.payload);
    command_commit_encode(&w, &(struct command_commit){.txn = fixture_id(++f.next_id),
                                                       .mutation_count = count,
                                                       .mutations = mutations});
    return buf_slice(&f.payload);
}

// The result lives until the next call.
static struct command_mutation merge_of(struct command_merge merge) {
    static struct buf value;
    buf_deinit(&value);
    buf_init(&value, 1024);
    struct codec_writer w = codec_rewrite(&value);
    command_merge_encode(&w, &merge);
    return (struct command_mutation){COMMAND_MERGE, .value = buf_slice(&value)};
}

// From jemalloc, which a sanitizer replaces.
int mallctl(const char *name, void *old, size_t *old_size, void *new, size_t new_size)
    __attribute__((weak));
size_t sanitized_heap_size(void) __asm__("__sanitizer_get_current_allocated_bytes")
    __attribute__((weak));

static int64_t heap_size(void) {
    if (mallctl == NULL) { return (int64_t)sanitized_heap_size(); }
    uint64_t allocated = 0;
    uint64_t freed = 0;
    size_t size = sizeof(uint64_t);
    assert_int_equal(mallctl("thread.allocated", &allocated, &size, NULL, 0), 0);
    assert_int_equal(mallctl("thread.deallocated", &freed, &size, NULL, 0), 0);
    return (int64_t)(allocated - freed);
}

static void note_heap(void *out, struct shard_id shard, struct slice key, struct hlc_ts ts) {
    (void)shard, (void)key, (void)ts;
    *(int64_t *)out = heap_size();
}

static void expect_small_copies(struct slice keyspace, struct command_mutation write) {
    static const uint8_t bytes[60000];
    const struct command_mutation put = {COMMAND_PUT, .value = {bytes, sizeof(bytes)}};
    for (uint32_t i = 0; i < WRITES_MAX; i++) {
        assert_int_equal(fixture_apply(&f, 1, write_keys(keyspace, i, 1, put)).status, STATUS_OK);
        m->end(m->ctx);
    }
    const struct slice commit = write_keys(keyspace, 0, WRITES_MAX, write);
    const int64_t before = heap_size();
    int64_t during = INT64_MAX;
    apply_set_observer(f.apply, &(struct apply_observer){.ctx = &during, .written = note_heap});
    assert_int_equal(fixture_apply(&f, 1, commit).status, STATUS_OK);
    assert_true(during < before + WRITES_MAX * (int64_t)sizeof(bytes) / 10);
}

TEST(test_an_assignment_keeps_no_old_values) {
    expect_small_copies(PLAIN,
                        merge_of((struct command_merge){COMMAND_MERGE_SET, .assigns = true}));
}

static void open_home(void) {
    apply_set_range(f.apply, ONE, HOME, SLICE_LITERAL("\x10\0\0\x11"));
    const struct command_mutation count =
        merge_of((struct command_merge){COMMAND_MERGE_COUNTER, .amount = 1});
    assert_int_equal(fixture_apply(&f, 1, write_keys(HOME, WRITES_MAX, 1, count)).status,
                     STATUS_OK);
}

TEST(test_a_delete_in_a_home_keeps_no_old_values) {
    open_home();
    expect_small_copies(HOME, (struct command_mutation){.kind = COMMAND_DELETE});
}

TEST(test_a_join_keeps_no_values_that_it_removes) {
    struct buf join;
    buf_init(&join, 1024);
    struct codec_writer w = codec_rewrite(&join);
    crdt_join_encode(&w,
                     &(struct crdt_join){.receiver.of = {HLC_MAX}, .sender.of = {HLC_MAX, {1}}});
    open_home();
    expect_small_copies(
        HOME, merge_of((struct command_merge){COMMAND_MERGE_REGISTER, .element = buf_slice(&join),
                                              .home_op = COMMAND_HOME_JOIN}));
    buf_deinit(&join);
}

TEST(test_a_record_that_misses_is_read_once) {
    apply_set_range(f.apply, ONE, RECORD, SLICE_LITERAL("\x13\0\0\2"));
    payloads[1] =
        bytes_copy(write_keys(RECORD, 0, 1, (struct command_mutation){.kind = COMMAND_PUT}));
    entries[1].payload = bytes_slice(payloads[1]);
    make_cold();
    assert_int_equal(apply_cold(1), 1);
    assert_int_equal(jobs.accepted[JOB_URGENT], 1);
}

TEST(test_an_id_that_misses_overtakes_the_prefetches) {
    payloads[1] = bytes_copy(fixture_commit(&f, fixture_id(0), OPS(PUT("a", "1"))));
    entries[1].payload = bytes_slice(payloads[1]);
    make_cold();
    for (uint32_t i = 0; i < 2000; i++) {
        const struct slice key = slice_make(&i, sizeof(i));
        apply__prefetch_query(f.apply, &(struct apply_query){APPLY_WALK_EFFECT, .start = key});
    }
    assert_in_range(apply_cold(1), 1, 4);
    fake_jobs_finish(&jobs);
}

TEST(test_a_removed_replica_leaves_no_page) {
    const struct slice key = SLICE_LITERAL("\0\0\0\1k099");
    struct mvcc_version version;
    make_cold();
    assert_int_equal(apply_try_read(f.apply, key, HLC_MAX, &version), STATUS_NOT_CACHED);
    fake_jobs_finish(&jobs);
    // A compaction drops the version without telling the cache.
    uint8_t encoded[MVCC_KEY_SIZE_MAX];
    struct engine_batch *batch = engine_batch_create(f.engine);
    engine_remove(batch, ENGINE_VERSION,
                  slice_make(encoded, mvcc_key_encode(key, f.clock, encoded)));
    assert_int_equal(engine_write(f.engine, batch, false), STATUS_OK);
    engine_batch_destroy(batch);
    sim_engine_set_misses(f.engine, 0);
    m->remove(m->ctx, ONE);
    assert_int_equal(apply_try_read(f.apply, key, HLC_MAX, &version), STATUS_NOT_FOUND);
}
