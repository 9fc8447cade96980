// SPDX-License-Identifier: Apache-2.0
// A purge's walk passes a segment only once its garbage is gone.
#include "tests/lib/test.h"
#include "tests/unit/txn/apply/apply_fixture.h"
#include "txn/apply/apply_sweep.h"

static enum status finish(struct apply_purge_walk *walk, const struct fixture *f) {
    const struct apply_purge_scope scope = {f->closed, 2, {7, 1}};
    enum status st = STATUS_OK;
    struct err err;
    for (int i = 0; st == STATUS_OK && walk->done_count < scope.count; i++) {
        assert_in_range(i, 0, 100);
        st = apply_purge_step(walk, f->engine, &scope, &err);
    }
    return st;
}

static int count_versions(const struct fixture *f) {
    int count = 0;
    struct engine_cursor *cursor = engine_cursor_create(f->engine, ENGINE_VERSION);
    for (engine_cursor_seek(cursor, SLICE_EMPTY); engine_cursor_valid(cursor);
         engine_cursor_next(cursor)) {
        count++;
    }
    engine_cursor_destroy(cursor);
    return count;
}

TEST(test_a_purge_fails_until_the_filter_drops_the_garbage) {
    for (uint64_t size = 1; size <= 1024; size *= 2) {
        struct fixture f = {0};
        fixture_open(&f, sim_engine_create(&(struct sim_engine_options){0}));
        apply_set_range(f.apply, (struct shard_id){1}, SLICE_LITERAL("\0\0\0\1"),
                        SLICE_LITERAL("\0\0\0\2"));
        (void)fixture_run(&f, 1, OPS(PUT("a", "1"), PUT("b", "1"), PUT("c", "1"), PUT("d", "1")));
        f.closed = fixture_run(&f, 1, OPS(DELETE("b"), PUT("c", "2"), DELETE("d"))).timestamp;
        (void)fixture_run(&f, 1, OPS(DELETE("a")));
        fixture_flush(&f);
        struct apply_purge_walk walk = {.segment_size = size};
        assert_int_equal(finish(&walk, &f), STATUS_UNAVAILABLE);
        assert_int_equal(count_versions(&f), 8);

        struct codec_writer w = codec_rewrite(&f.payload);
        command_retain_encode(&w,
                              &(struct command_retain){COMMAND_RETAIN_FRONTIER, .at = f.closed});
        assert_int_equal(fixture_apply(&f, 1, buf_slice(&f.payload)).status, STATUS_OK);
        fixture_flush(&f);
        for (int retries = 0; finish(&walk, &f) != STATUS_OK; retries++) {
            assert_in_range(retries, 0, 1);
        }
        assert_int_equal(count_versions(&f), 3);
        assert_string_equal(fixture_get(&f, "c"), "2");
        apply_purge_walk_deinit(&walk);
        fixture_close(&f);
        engine_close(f.engine);
    }
}
