// SPDX-License-Identifier: Apache-2.0
// Validating reads from memory spares the lookup, and never accepts a stale read.
#include "tests/lib/test.h"
#include "tests/unit/txn/apply/apply_fixture.h"
#include "txn/apply/apply_sweep.h"

#include <stddef.h>
#include <stdio.h>

#define KEY(text) SLICE_LITERAL("\0\0\0\1" text)

static const struct shard_id SHARD = {1};
static struct fixture replica;
static const struct engine_ops *store_ops;
static const struct engine_cursor_ops *cursor_ops;
static unsigned seeks;

static void counted_seek(struct engine_cursor *cursor, struct slice key) {
    seeks++;
    cursor_ops->seek(cursor, key);
}

static struct engine_cursor *counted_cursor(struct engine *engine, enum engine_family family) {
    static struct engine_cursor_ops ops;
    struct engine_cursor *cursor = store_ops->point_cursor_create(engine, family);
    cursor_ops = cursor->ops;
    ops = *cursor_ops;
    ops.seek = counted_seek;
    cursor->ops = &ops;
    return cursor;
}

static void open_replica(struct fixture *f) {
    static struct engine_ops ops;
    struct engine *store = sim_engine_create(&(struct sim_engine_options){0});
    store_ops = store->ops;
    ops = *store_ops;
    ops.point_cursor_create = counted_cursor;
    store->ops = &ops;
    fixture_open(f, store);
    apply_set_range(f->apply, SHARD, KEY("a"), KEY("m"));
}

static void close_replica(struct fixture *f) {
    fixture_close(f);
    engine_close(f->engine);
}

static int setup(void **state) {
    (void)state;
    open_replica(&replica);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    close_replica(&replica);
    return 0;
}

TEST_FIXTURE(setup, teardown);

// Commits a transaction that has read "a" on the first shard, or "m" on the second.
static enum status validate(struct fixture *f, uint64_t shard, struct hlc_ts snapshot) {
    const struct command_span read = {.start = shard == 1 ? KEY("a") : KEY("m")};
    const struct command_mutation put = {COMMAND_PUT, .key = shard == 1 ? KEY("b") : KEY("n")};
    struct codec_writer w = codec_rewrite(&f->payload);
    command_commit_encode(&w, &(struct command_commit){.txn = fixture_id(++f->next_id),
                                                       .snapshot = snapshot,
                                                       .read_count = 1,
                                                       .reads = &read,
                                                       .mutation_count = 1,
                                                       .mutations = &put});
    return fixture_apply(f, shard, buf_slice(&f->payload)).status;
}

static struct hlc_ts start_recording(struct fixture *f, uint64_t shard) {
    assert_int_equal(validate(f, shard, f->clock), STATUS_OK);
    return f->clock;
}

TEST(test_recent_decides_like_a_lookup_after_each_kind_of_write) {
    const struct op writes[] = {PUT("a", "1"), DELETE("a"), COUNT_UP("a"), DELETE_RANGE("a", "b")};
    for (size_t i = 0; i < sizeof(writes) / sizeof(writes[0]); i++) {
        const struct hlc_ts before = start_recording(&replica, 1);
        const struct hlc_ts written = fixture_run(&replica, 1, OPS(writes[i])).timestamp;
        seeks = 0;
        assert_int_equal(validate(&replica, 1, written), STATUS_OK);
        assert_int_equal(seeks, 0);
        assert_int_equal(validate(&replica, 1, before), STATUS_ABORTED_RETRY);
        assert_int_equal(seeks, 1);
    }
}

TEST(test_recent_covers_writes_before_the_first_read) {
    const struct hlc_ts before = replica.clock;
    (void)fixture_run(&replica, 1, OPS(PUT("a", "1")));
    assert_int_equal(validate(&replica, 1, before), STATUS_ABORTED_RETRY);
}

TEST(test_recent_covers_expiry) {
    (void)fixture_run(&replica, 1, OPS(PUT_UNTIL("a", "1", replica.clock.v + 10)));
    const struct hlc_ts before = start_recording(&replica, 1);
    replica.clock.v += 10;
    assert_int_equal(validate(&replica, 1, before), STATUS_ABORTED_RETRY);
}

// The second shard writes enough keys, all at older timestamps, to share a slot with "a".
TEST(test_recent_survives_a_lagging_shard) {
    enum { KEYS = 100000 };
    const struct hlc_ts lagging = start_recording(&replica, 2);
    replica.clock.v += KEYS;
    const struct hlc_ts before = start_recording(&replica, 1);
    const struct hlc_ts written = fixture_run(&replica, 1, OPS(PUT("a", "1"))).timestamp;
    replica.clock = lagging;
    for (int i = 0; i < KEYS; i++) {
        char key[16];
        (void)snprintf(key, sizeof(key), "z%06d", i);
        (void)fixture_run(&replica, 2, OPS(PUT(key, "")));
    }
    replica.clock = written;
    assert_int_equal(validate(&replica, 1, before), STATUS_ABORTED_RETRY);
}

static void install_snapshot(struct fixture *from) {
    const struct state_machine *source = from->machine;
    const struct state_machine *target = replica.machine;
    source->end(source->ctx);
    struct state_export *export = source->export_open(source->ctx, SHARD);
    target->ingest_begin(target->ctx, SHARD);
    for (bool last = false; !last;) {
        buf_reset(&from->payload);
        assert_int_equal(source->export_next(source->ctx, export, 4096, &from->payload, &last),
                         STATUS_OK);
        assert_int_equal(target->ingest(target->ctx, SHARD, buf_slice(&from->payload)), STATUS_OK);
    }
    source->export_close(source->ctx, export);
    target->ingest_end(target->ctx, SHARD, from->index[0], SLICE_LITERAL("base"));
    replica.index[0] = from->index[0];
    replica.clock = from->clock;
    replica.next_id = from->next_id;
}

// Until a sweep has found the expiry bound, every read is looked up.
static void sweep_up_to(struct hlc_ts gc) {
    replica.closed = gc;
    struct codec_writer w = codec_rewrite(&replica.payload);
    command_retain_encode(&w, &(struct command_retain){COMMAND_RETAIN_FRONTIER, .at = gc});
    assert_int_equal(fixture_apply(&replica, 1, buf_slice(&replica.payload)).status, STATUS_OK);
    replica.machine->end(replica.machine->ctx);
    fixture_flush(&replica);
    struct apply_sweep *sweep = apply_sweep_begin(replica.apply);
    assert_non_null(sweep);
    while (!apply_sweep_is_over(sweep)) {
        (void)apply_sweep_step(sweep);
    }
    apply_sweep_end(replica.apply, sweep);
    assert_int_equal(apply_expiry_bound(replica.apply, SHARD).v, 0);
}

TEST(test_recent_covers_a_snapshot) {
    struct fixture leader;
    open_replica(&leader);
    (void)start_recording(&leader, 1);
    const struct hlc_ts before = start_recording(&replica, 1);
    (void)fixture_run(&leader, 1, OPS(PUT("a", "1")));
    install_snapshot(&leader);
    close_replica(&leader);
    sweep_up_to(before);
    assert_int_equal(validate(&replica, 1, before), STATUS_ABORTED_RETRY);
}
