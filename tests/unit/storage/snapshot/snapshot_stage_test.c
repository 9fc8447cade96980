// SPDX-License-Identifier: Apache-2.0
// Streams of unrelated stores meet in one stage: the spans stay, and the last stream alone shows.
#include "dataplane/base/prng.h"
#include "storage/snapshot/snapshot.h"
#include "tests/sim/disk/sim_engine.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

static const struct snapshot_span SPANS[] = {
    {ENGINE_LOCAL, {(const uint8_t *)"a", 1}, {(const uint8_t *)"b", 1}},
    {ENGINE_VERSION, {(const uint8_t *)"a", 1}, {(const uint8_t *)"b", 1}},
};

// Returns a store with runs of records and of gaps, some longer than what is removed key by key.
static struct engine *random_store(struct prng *prng) {
    struct engine *engine = sim_engine_create(&(struct sim_engine_options){0});
    struct engine_batch *batch = engine_batch_create(engine);
    const uint32_t run = prng_chance(prng, 1, 2) ? 5 : 500;
    bool there = true;
    for (uint32_t i = 0; i < 2000; i++) {
        const uint8_t key[] = {'a', (uint8_t)(i % 1000 >> 8), (uint8_t)(i % 1000)};
        const struct slice value = prng_chance(prng, 1, 50) ? SLICE_EMPTY : SLICE_LITERAL("usual");
        if (there) { engine_put(batch, SPANS[i / 1000].family, slice_make(key, 3), value); }
        there = there != prng_chance(prng, 1, run);
    }
    assert_int_equal(engine_write(engine, batch, false), STATUS_OK);
    engine_batch_destroy(batch);
    return engine;
}

static uint64_t digest(const struct engine *engine) {
    return sim_engine_digest_range(engine, ENGINE_LOCAL, SPANS[0].start, SPANS[0].end) +
           3 * sim_engine_digest_range(engine, ENGINE_VERSION, SPANS[1].start, SPANS[1].end);
}

static enum status accept(void *ctx, uint32_t span, struct slice key, struct slice value) {
    (void)ctx, (void)span, (void)key, (void)value;
    return STATUS_OK;
}

// Sends at most that many chunks, each in brief first. Returns how many had to be sent whole.
static uint32_t send_spans(struct engine *from, const struct snapshot_stage *stage, uint64_t chunks,
                           const struct snapshot_span *spans, struct slice own_end) {
    struct state_export *export =
        snapshot_export_open(&(struct snapshot_range){from, 't', spans, 2}, SLICE_EMPTY);
    struct snapshot_ingest *ingest = snapshot_ingest_create(
        &(struct snapshot_range){stage->engine, 't', spans, 2}, accept, NULL);
    snapshot_ingest_ignore_from(ingest, 1, own_end);
    assert_int_equal(snapshot_ingest_on_stage(ingest, stage), STATUS_OK);
    uint32_t whole = 0;
    for (bool last = false; !last && chunks > 0; chunks--) {
        struct buf chunk;
        struct buf brief;
        enum state_brief verdict = STATE_DIFFERS;
        buf_init(&chunk, 1 << 16);
        buf_init(&brief, 1 << 16);
        assert_int_equal(snapshot_export_next(export, 200, &chunk, &last), STATUS_OK);
        assert_int_equal(snapshot_export_brief(export, &brief), STATUS_OK);
        assert_int_equal(snapshot_ingest_brief(ingest, buf_slice(&brief), &verdict), STATUS_OK);
        if (verdict != STATE_SAME) {
            assert_int_equal(snapshot_ingest_chunk(ingest, buf_slice(&chunk)), STATUS_OK);
            whole++;
        }
        assert_int_equal(snapshot_ingest_is_complete(ingest), last);
        buf_deinit(&chunk);
        buf_deinit(&brief);
    }
    snapshot_ingest_destroy(ingest);
    snapshot_export_close(export);
    return whole;
}

static uint32_t send(struct engine *from, const struct snapshot_stage *stage, uint64_t chunks) {
    return send_spans(from, stage, chunks, SPANS, SPANS[1].end);
}

static void move(const struct snapshot_stage *stage) {
    struct bytes *next = NULL;
    do {
        assert_int_equal(snapshot_stage_move(stage, 500, &next), STATUS_OK);
    } while (next != NULL);
}

static void test_stage_ends_as_the_last_stream(void **state) {
    (void)state;
    struct prng prng;
    prng_init(&prng, 1);
    for (int round = 0; round < 100; round++) {
        const struct snapshot_stage stage = {random_store(&prng), .prefix = {'s'}};
        const uint64_t old = digest(stage.engine);
        uint64_t wanted = 0;
        for (int left = round % 4; left >= 0; left--) {
            struct engine *from = random_store(&prng);
            (void)send(from, &stage, left == 0 ? UINT64_MAX : prng_below(&prng, 100));
            assert_int_equal(digest(stage.engine), old);
            wanted = digest(from);
            engine_close(from);
        }
        for (int again = 0; again < 2; again++) {
            move(&stage);
            assert_int_equal(digest(stage.engine), wanted);
        }
        engine_close(stage.engine);
    }
}

static void test_stage_spares_the_next_stream_what_it_holds(void **state) {
    (void)state;
    struct prng prng;
    prng_init(&prng, 2);
    struct engine *from = random_store(&prng);
    const struct snapshot_stage stage = {sim_engine_create(&(struct sim_engine_options){0}),
                                         .prefix = {'s'}};
    assert_int_equal(send(from, &stage, 10), 10);
    assert_int_equal(send(from, &stage, 13), 3);
    engine_close(from);
    engine_close(stage.engine);
}

static void test_stage_drops_what_a_wider_stream_left(void **state) {
    (void)state;
    struct prng prng;
    prng_init(&prng, 3);
    const struct snapshot_span narrow[] = {
        {ENGINE_LOCAL, SLICE_LITERAL("a\1"), SLICE_LITERAL("a\2")},
        {ENGINE_VERSION, SLICE_LITERAL("a\1"), SLICE_LITERAL("a\2")}};
    struct engine *from = random_store(&prng);
    uint64_t digests[2];
    for (int wider = 0; wider < 2; wider++) {
        const struct snapshot_stage stage = {sim_engine_create(&(struct sim_engine_options){0}),
                                             .prefix = {'s'}};
        if (wider) { (void)send(from, &stage, UINT64_MAX); }
        (void)send_spans(from, &stage, UINT64_MAX, narrow, narrow[1].end);
        move(&stage);
        digests[wider] = digest(stage.engine);
        engine_close(stage.engine);
    }
    assert_int_equal(digests[0], digests[1]);
    engine_close(from);
}

static void test_stage_copies_the_records_of_a_neighbor(void **state) {
    (void)state;
    struct prng prng;
    prng_init(&prng, 4);
    const struct slice border = SLICE_LITERAL("a\2");
    for (int round = 0; round < 20; round++) {
        const struct snapshot_stage stage = {random_store(&prng), .prefix = {'s'}};
        struct engine *from = random_store(&prng);
        (void)send_spans(from, &stage, prng_below(&prng, 100), SPANS, border);
        (void)send_spans(from, &stage, UINT64_MAX, SPANS, border);
        struct engine_batch *batch = engine_batch_create(stage.engine);
        engine_remove_range(batch, ENGINE_VERSION, border, SPANS[1].end);
        assert_int_equal(engine_write(stage.engine, batch, false), STATUS_OK);
        engine_batch_destroy(batch);
        move(&stage);
        assert_int_equal(digest(stage.engine), digest(from));
        engine_close(from);
        engine_close(stage.engine);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_stage_ends_as_the_last_stream),
        cmocka_unit_test(test_stage_spares_the_next_stream_what_it_holds),
        cmocka_unit_test(test_stage_drops_what_a_wider_stream_left),
        cmocka_unit_test(test_stage_copies_the_records_of_a_neighbor),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
