// SPDX-License-Identifier: Apache-2.0
// Compressed chunks, and chunks that are compared before those in front of them are written.
#include "dataplane/base/checksum.h"
#include "dataplane/codec/codec.h"
#include "storage/snapshot/snapshot.h"
#include "tests/lib/test.h"
#include "tests/sim/disk/sim_engine.h"

#include <stdio.h>

enum { KIND = 't', RECORDS = 200, VALUE_WORDS = 32, CHUNK_SIZE = 4096, CHUNKS_MAX = 32 };
enum { PLAIN = 1, COMPRESSED = 2 };

static const struct snapshot_span SPAN = {
    ENGINE_LOCAL, {(const uint8_t *)"a", 1}, {(const uint8_t *)"z", 1}};
static struct engine *from;
static struct engine *to;
static struct snapshot_ingest *ingest;
static struct buf chunks[CHUNKS_MAX];
static uint32_t chunk_count;

static enum status accept_record(void *ctx, uint32_t span, struct slice key, struct slice value) {
    (void)ctx, (void)span, (void)key, (void)value;
    return STATUS_OK;
}

static void begin(void) {
    snapshot_ingest_destroy(ingest);
    ingest =
        snapshot_ingest_create(&(struct snapshot_range){to, KIND, &SPAN, 1}, accept_record, NULL);
}

static int setup(void **state) {
    (void)state;
    from = sim_engine_create(&(struct sim_engine_options){0});
    to = sim_engine_create(&(struct sim_engine_options){0});
    ingest = NULL;
    chunk_count = 0;
    begin();
    return 0;
}

static int teardown(void **state) {
    (void)state;
    while (chunk_count > 0) {
        buf_deinit(&chunks[--chunk_count]);
    }
    snapshot_ingest_destroy(ingest);
    engine_close(from);
    engine_close(to);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static void fill(struct engine *engine, uint32_t step, bool is_random) {
    struct engine_batch *batch = engine_batch_create(engine);
    for (uint32_t i = 0; i < RECORDS; i++) {
        char key[16];
        uint64_t value[VALUE_WORDS];
        (void)snprintf(key, sizeof(key), "k%04u", i * step);
        for (uint64_t word = 0; word < VALUE_WORDS; word++) {
            value[word] = is_random ? hash64_u64((uint64_t)i * VALUE_WORDS + word + 1) : i;
        }
        engine_put(batch, ENGINE_LOCAL, slice_from_string(key), slice_make(value, sizeof(value)));
    }
    assert_int_equal(engine_write(engine, batch, false), STATUS_OK);
    engine_batch_destroy(batch);
}

// Returns the size of all chunks.
static size_t export_all(uint32_t size_max, uint32_t first_compressed) {
    struct state_export *export =
        snapshot_export_open(&(struct snapshot_range){from, KIND, &SPAN, 1}, SLICE_LITERAL("meta"));
    size_t size = 0;
    for (bool last = false; !last; chunk_count++) {
        assert_true(chunk_count < CHUNKS_MAX);
        if (chunk_count == first_compressed) { snapshot_export_compress(export); }
        buf_init(&chunks[chunk_count], 1 << 20);
        assert_int_equal(snapshot_export_next(export, size_max, &chunks[chunk_count], &last),
                         STATUS_OK);
        size += chunks[chunk_count].size;
    }
    snapshot_export_close(export);
    return size;
}

static void assert_arrived(void) {
    assert_true(snapshot_ingest_is_complete(ingest));
    assert_int_equal(sim_engine_digest_range(to, SPAN.family, SPAN.start, SPAN.end),
                     sim_engine_digest_range(from, SPAN.family, SPAN.start, SPAN.end));
}

static void ingest_all(void) {
    for (uint32_t i = 0; i < chunk_count; i++) {
        assert_int_equal(snapshot_ingest_chunk(ingest, buf_slice(&chunks[i])), STATUS_OK);
    }
    assert_arrived();
}

// Seals the payload as a compressed chunk, which must be refused without a trace.
static void assert_refused(struct slice payload, uint8_t kind) {
    struct buf chunk;
    buf_init(&chunk, 1 << 20);
    assert_int_equal(codec_seal(&chunk, COMPRESSED, kind, payload), STATUS_OK);
    begin();
    assert_int_equal(snapshot_ingest_chunk(ingest, buf_slice(&chunk)), STATUS_CORRUPT);
    assert_int_equal(sim_engine_count(to), 0);
    buf_deinit(&chunk);
}

static struct slice first_payload(void) {
    return slice_make(chunks[0].data + CODEC_ENVELOPE_SIZE, chunks[0].size - CODEC_ENVELOPE_SIZE);
}

TEST(test_repetitive_records_shrink) {
    fill(from, 1, false);
    assert_in_range(export_all(CHUNK_SIZE, 0), 1, sizeof(uint64_t) * VALUE_WORDS * RECORDS / 4);
    ingest_all();
}

TEST(test_a_chunk_that_would_grow_is_sent_as_it_is) {
    fill(from, 1, true);
    struct engine_batch *batch = engine_batch_create(from);
    engine_remove_range(batch, ENGINE_LOCAL, SLICE_LITERAL("k0001"), SPAN.end);
    assert_int_equal(engine_write(from, batch, false), STATUS_OK);
    engine_batch_destroy(batch);
    (void)export_all(CHUNK_SIZE, 0);
    assert_int_equal(chunks[0].data[0], PLAIN);
    ingest_all();
}

TEST(test_compression_may_begin_in_the_middle) {
    fill(from, 1, false);
    (void)export_all(CHUNK_SIZE, 3);
    for (uint32_t i = 0; i < chunk_count; i++) {
        assert_int_equal(chunks[i].data[0], i < 3 ? PLAIN : COMPRESSED);
    }
    ingest_all();
}

TEST(test_every_flipped_bit_is_noticed) {
    fill(from, 1, false);
    (void)export_all(CHUNK_SIZE, 0);
    for (size_t bit = 0; bit < 8 * chunks[0].size; bit++) {
        chunks[0].data[bit / 8] ^= (uint8_t)(1U << bit % 8);
        begin();
        assert_int_not_equal(snapshot_ingest_chunk(ingest, buf_slice(&chunks[0])), STATUS_OK);
        chunks[0].data[bit / 8] ^= (uint8_t)(1U << bit % 8);
    }
    assert_int_equal(sim_engine_count(to), 0);
}

// Random values are stored in the frame as they are, so zstd cannot notice the change.
TEST(test_damage_before_the_outer_checksum_is_noticed) {
    fill(from, 1, true);
    struct engine_batch *batch = engine_batch_create(from);
    static const uint8_t zeros[1024];
    engine_put(batch, ENGINE_LOCAL, SLICE_LITERAL("b"), slice_make(zeros, sizeof(zeros)));
    assert_int_equal(engine_write(from, batch, false), STATUS_OK);
    engine_batch_destroy(batch);
    (void)export_all(CHUNK_SIZE, 0);
    assert_int_equal(chunks[0].data[0], COMPRESSED);
    chunks[0].data[chunks[0].size / 2] ^= 1;
    assert_refused(first_payload(), KIND);
}

TEST(test_a_wrong_size_or_kind_is_refused) {
    fill(from, 1, false);
    (void)export_all(CHUNK_SIZE, 0);
    const struct slice payload = first_payload();
    assert_refused(payload, KIND + 1);
    for (size_t size = 0; size < payload.size; size++) {
        assert_refused(slice_make(payload.data, size), KIND);
    }
    const uint32_t size = codec_load_u32(payload.data);
    const uint32_t claims[] = {0, 1, size - 1, size + 1, 18 << 20, (18 << 20) + 1, UINT32_MAX};
    for (size_t i = 0; i < sizeof(claims) / sizeof(claims[0]); i++) {
        codec_store_u32(chunks[0].data + CODEC_ENVELOPE_SIZE, claims[i]);
        assert_refused(payload, KIND);
    }
}

TEST(test_chunks_may_be_compared_before_any_is_written) {
    struct engine_batch *batches[CHUNKS_MAX];
    fill(from, 3, false);
    fill(to, 4, true);
    (void)export_all(CHUNK_SIZE, 0);
    const uint32_t count = chunk_count;
    for (uint32_t i = 0; i < count; i++) {
        batches[i] = engine_batch_create(to);
        assert_int_equal(snapshot_ingest_compare(ingest, buf_slice(&chunks[i]), batches[i]),
                         STATUS_OK);
    }
    for (uint32_t i = 0; i < count; i++) {
        assert_false(snapshot_ingest_is_complete(ingest));
        assert_int_equal(snapshot_ingest_write(ingest, batches[i]), STATUS_OK);
        engine_batch_destroy(batches[i]);
    }
    assert_arrived();
}
