// SPDX-License-Identifier: Apache-2.0
// Jobs read and compare several chunks of a snapshot at a time, within a bounded amount of memory.
#include "tests/lib/fake_jobs.h"
#include "tests/lib/test.h"
#include "tests/unit/txn/apply/apply_fixture.h"
#include "txn/apply/apply_transfers.h"

#include <stdio.h>
#include <string.h>

#define ONE ((struct shard_id){1})

enum { KEYS = 40, CHUNKS_MAX = 128, LARGE_SIZE = 200000 };

static struct fixture from;
static struct fixture to;
static struct fake_jobs jobs;
static struct bytes *chunks[CHUNKS_MAX];
static uint32_t chunk_count;

static void open_side(struct fixture *side) {
    fixture_open(side, sim_engine_create(&(struct sim_engine_options){0}));
    apply_set_range(side->apply, ONE, SLICE_LITERAL("\0\0\0\1"), SLICE_LITERAL("\0\0\0\2"));
}

static int setup(void **state) {
    (void)state;
    open_side(&from);
    open_side(&to);
    fake_jobs_init(&jobs);
    chunk_count = 0;
    return 0;
}

static int teardown(void **state) {
    (void)state;
    fixture_close(&from);
    fixture_close(&to);
    while (jobs.count > 0) {
        assert_true(job_is_abandoned(jobs.items[0]));
        fake_jobs_done(&jobs);
    }
    engine_close(from.engine);
    engine_close(to.engine);
    while (chunk_count > 0) {
        bytes_unref(chunks[--chunk_count]);
    }
    return 0;
}

TEST_FIXTURE(setup, teardown);

// Exports one record per chunk. Returns the number of turns, each of which collects one job.
static uint32_t export_values(size_t size) {
    static char value[LARGE_SIZE + 1];
    memset(value, 'v', size);
    value[size] = '\0';
    for (int i = 0; i < KEYS; i++) {
        char key[16];
        (void)snprintf(key, sizeof(key), "k%03d", i);
        (void)fixture_run(&from, 1, OPS(PUT(key, value)));
        from.machine->end(from.apply);
    }
    apply_set_jobs(from.apply, &jobs.port);
    struct state_export *export = from.machine->export_open(from.apply, ONE);
    from.machine->export_compress(from.apply, export);
    struct buf chunk;
    buf_init(&chunk, 1 << 20);
    uint32_t turns = 0;
    for (bool last = false; !last;) {
        const enum status st = from.machine->export_next(from.apply, export, 500, &chunk, &last);
        if (st == STATUS_NOT_CACHED) {
            turns++;
            assert_in_range(apply_read_ahead_size(from.apply), 4 * 500, 20 * 500);
            fake_jobs_finish(&jobs);
            continue;
        }
        assert_int_equal(st, STATUS_OK);
        assert_true(chunk_count < CHUNKS_MAX);
        assert_in_range(chunk.size, 1, 1000);
        chunks[chunk_count++] = buf_steal(&chunk);
    }
    from.machine->export_close(from.apply, export);
    assert_int_equal(apply_read_ahead_size(from.apply), 0);
    buf_deinit(&chunk);
    apply_set_jobs(from.apply, NULL);
    apply_set_jobs(to.apply, &jobs.port);
    to.machine->ingest_begin(to.apply, ONE);
    return turns;
}

struct ingestion {
    uint32_t taken;
    uint32_t announced;
    uint32_t turn_count;
    uint32_t taken_max;  // in any turn
};

// Returns the status with which the turn ended.
static enum status turn(struct ingestion *self) {
    const uint32_t before = self->taken;
    enum status st = STATUS_OK;
    while (st == STATUS_OK && self->taken < chunk_count) {
        while (self->announced < chunk_count &&
               to.machine->ingest_ahead(to.apply, ONE, chunks[self->announced])) {
            self->announced++;
        }
        st = to.machine->ingest(to.apply, ONE, bytes_slice(chunks[self->taken]));
        self->taken += st == STATUS_OK;
    }
    self->turn_count++;
    if (self->taken - before > self->taken_max) { self->taken_max = self->taken - before; }
    return st;
}

static enum status ingest_all(struct ingestion *self) {
    enum status st = STATUS_OK;
    while ((st = turn(self)) == STATUS_NOT_CACHED) {
        fake_jobs_finish(&jobs);
        jobs.refuses = self->turn_count % 5 == 0;
    }
    to.machine->ingest_end(to.apply, ONE, from.index[0], SLICE_EMPTY);
    return st;
}

static void assert_arrived(void) {
    uint64_t digests[2];
    apply_set_jobs(to.apply, NULL);
    assert_false(to.machine->hollow(to.apply, ONE));
    assert_int_equal(fixture_digest_shard(&from, ONE, &digests[0]), STATUS_OK);
    assert_int_equal(fixture_digest_shard(&to, ONE, &digests[1]), STATUS_OK);
    assert_int_equal(digests[0], digests[1]);
}

TEST(test_a_turn_moves_several_chunks) {
    struct ingestion ingestion = {0};
    const uint32_t turns = export_values(400);
    assert_true(chunk_count >= KEYS);
    assert_in_range(turns, 1, chunk_count / 4);
    assert_int_equal(ingest_all(&ingestion), STATUS_OK);
    assert_in_range(ingestion.turn_count, 1, chunk_count / 4);
    assert_arrived();
}

TEST(test_few_chunks_wait_expanded_if_they_are_large) {
    struct ingestion ingestion = {0};
    (void)export_values(LARGE_SIZE);
    while (ingestion.taken < chunk_count - KEYS / 2) {
        assert_int_equal(turn(&ingestion), STATUS_NOT_CACHED);
        fake_jobs_finish(&jobs);
    }
    ingestion.taken_max = 0;
    assert_int_equal(ingest_all(&ingestion), STATUS_OK);
    assert_in_range(ingestion.taken_max, 2, (1 << 20) / LARGE_SIZE + 4);
    assert_arrived();
}

TEST(test_a_corrupt_chunk_fails_in_its_place) {
    struct ingestion ingestion = {0};
    (void)export_values(400);
    chunks[5]->data[chunks[5]->size - 1] ^= 1;
    assert_int_equal(ingest_all(&ingestion), STATUS_CORRUPT);
    assert_int_equal(ingestion.taken, 5);
    assert_true(to.machine->hollow(to.apply, ONE));
}

TEST(test_compared_chunks_do_not_count_until_they_are_written) {
    (void)export_values(1);
    assert_in_range(chunk_count, 2, 16);
    assert_int_equal(turn(&(struct ingestion){0}), STATUS_NOT_CACHED);
    fake_jobs_finish(&jobs);
    to.machine->ingest_end(to.apply, ONE, from.index[0], SLICE_EMPTY);
    assert_true(to.machine->hollow(to.apply, ONE));
}

TEST(test_a_transfer_may_start_over_under_its_job) {
    struct ingestion ingestion = {0};
    (void)export_values(400);
    assert_int_equal(turn(&(struct ingestion){0}), STATUS_NOT_CACHED);
    to.machine->ingest_begin(to.apply, ONE);
    assert_true(job_is_abandoned(jobs.items[0]));
    assert_int_equal(ingest_all(&ingestion), STATUS_OK);
    assert_arrived();
}

TEST(test_expanded_chunks_count_as_memory_until_the_transfer_ends) {
    struct ingestion ingestion = {0};
    (void)export_values(LARGE_SIZE);
    while (ingestion.taken < chunk_count - KEYS / 2) {
        assert_int_equal(turn(&ingestion), STATUS_NOT_CACHED);
        fake_jobs_finish(&jobs);
    }
    assert_in_range(apply_read_ahead_size(to.apply), 2 * LARGE_SIZE, 2 << 20);
    assert_int_equal(turn(&ingestion), STATUS_NOT_CACHED);
    to.machine->ingest_begin(to.apply, ONE);
    assert_int_equal(apply_read_ahead_size(to.apply), 0);
}

// These values shrink to a thousandth, so the bytes that have arrived say nothing.
TEST(test_the_percentage_follows_the_records_however_well_they_compress) {
    struct ingestion ingestion = {0};
    (void)export_values(LARGE_SIZE);
    assert_int_equal(apply_ingest_percent(to.apply, ONE), 0);
    while (turn(&ingestion) == STATUS_NOT_CACHED) {
        const uint32_t percent = ingestion.taken < KEYS ? 100 * ingestion.taken / KEYS : 100;
        assert_in_range(apply_ingest_percent(to.apply, ONE) + 20, percent, percent + 30);
        fake_jobs_finish(&jobs);
    }
    assert_in_range(apply_ingest_percent(to.apply, ONE), 80, 99);
}
