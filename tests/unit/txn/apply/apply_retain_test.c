// SPDX-License-Identifier: Apache-2.0
// The frontier, its pins, the filter and the sweeps: the rules of
// docs/internals/protocols/retention.md.
#include "dataplane/base/mark.h"
#include "storage/engine/rocksdb_engine.h"
#include "tests/unit/storage/engine/scratch_dir.h"
#include "tests/unit/txn/apply/apply_fixture.h"
#include "txn/apply/apply_sweep.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#define KEY(text) SLICE_LITERAL("\0\0\0\1" text)
#define END       SLICE_LITERAL("\0\0\0\2")
#define ONE       ((struct shard_id){1})
#define SECOND_US UINT64_C(1000000)
#define HOUR_US   (3600 * SECOND_US)

static struct fixture f;
static struct fixture other;

static void open_store(struct fixture *self, struct engine *engine) {
    const struct hlc_ts clock = hlc_larger(self->clock, hlc_from_wall(100 * HOUR_US));
    const uint64_t next_id = self->next_id;
    fixture_open(self, engine);
    self->clock = clock;
    self->next_id = next_id;
    apply_set_range(self->apply, ONE, KEY(""), END);
}

static int setup(void **state) {
    (void)state;
    mark_reset_all();
    f = other = (struct fixture){0};
    open_store(&f, sim_engine_create(&(struct sim_engine_options){0}));
    open_store(&other, sim_engine_create(&(struct sim_engine_options){0}));
    return 0;
}

static int teardown(void **state) {
    (void)state;
    fixture_close(&f);
    fixture_close(&other);
    engine_close(f.engine);
    engine_close(other.engine);
    return 0;
}

// Loses all that is not flushed.
static void crash(struct fixture *self) {
    fixture_close(self);
    sim_engine_crash_at(self->engine, sim_engine_durable(self->engine));
    open_store(self, self->engine);
}

static uint64_t run(struct fixture *self, const struct op *ops) {
    const struct command_outcome outcome = fixture_run(self, 1, ops);
    assert_int_equal(outcome.status, STATUS_OK);
    self->machine->end(self->machine->ctx);
    return outcome.timestamp.v;
}

static enum status order_closed(struct fixture *self, struct command_retain order,
                                uint64_t closed) {
    struct codec_writer w;
    struct apply_result result;
    buf_reset(&self->payload);
    codec_writer_init(&w, &self->payload);
    command_retain_encode(&w, &order);
    self->clock.v++;
    self->machine->apply(self->machine->ctx, ONE,
                         &(struct log_entry){++self->index[0],
                                             1,
                                             apply_range(self->apply, ONE).epoch,
                                             self->clock,
                                             {closed},
                                             .kind = LOG_ENTRY_COMMAND,
                                             .cluster_version = fixture_version,
                                             .payload = buf_slice(&self->payload)},
                         &result);
    self->machine->end(self->machine->ctx);
    return result.status;
}

static enum status order(struct fixture *self, struct command_retain order) {
    return order_closed(self, order, self->clock.v);
}

static uint64_t frontier(struct fixture *self, uint64_t want) {
    assert_int_equal(order(self, (struct command_retain){COMMAND_RETAIN_FRONTIER, .at = {want}}),
                     STATUS_OK);
    return apply_gc(self->apply, ONE).v;
}

static enum status pin(uint64_t id, uint64_t at) {
    return order(&f,
                 (struct command_retain){COMMAND_RETAIN_PIN, {at}, id, HOUR_US, .owner = "a test"});
}

static uint64_t versions(const struct fixture *self) {
    uint64_t count = 0;
    struct engine_cursor *cursor = engine_cursor_create(self->engine, ENGINE_VERSION);
    for (engine_cursor_seek(cursor, SLICE_EMPTY); engine_cursor_valid(cursor);
         engine_cursor_next(cursor)) {
        count++;
    }
    engine_cursor_destroy(cursor);
    return count;
}

static uint64_t digest(const struct fixture *self) {
    uint64_t out = 0;
    assert_int_equal(fixture_digest_shard(self, ONE, &out), STATUS_OK);
    return out;
}

static void collect(struct fixture *self) {
    fixture_flush(self);
    (void)fixture_compact(self);
    (void)fixture_compact(self);
}

// --- The frontier

static void test_a_renewal_needs_the_previous_one(void **state) {
    (void)state;
    struct command_retain renewal = {COMMAND_RETAIN_PIN, {0}, 1, HOUR_US, .until_min = {1}};
    assert_int_equal(order(&f, renewal), STATUS_SNAPSHOT_TOO_OLD);
    assert_int_equal(pin(1, 0), STATUS_OK);
    renewal.until_min = hlc_add_us(f.clock, HOUR_US);
    assert_int_equal(order(&f, renewal), STATUS_OK);
    renewal.until_min.v = hlc_add_us(f.clock, HOUR_US).v + 1;
    assert_int_equal(order(&f, renewal), STATUS_SNAPSHOT_TOO_OLD);
    assert_int_equal(order(&f, renewal), STATUS_SNAPSHOT_TOO_OLD);  // the refusal renewed nothing
}

static void test_the_frontier_stays_below_closed_and_living_pins(void **state) {
    (void)state;
    const uint64_t first = run(&f, OPS(PUT("a", "1")));
    const uint64_t second = run(&f, OPS(PUT("a", "2")));
    const uint64_t third = run(&f, OPS(PUT("a", "3")));
    assert_int_equal(
        order_closed(&f, (struct command_retain){COMMAND_RETAIN_FRONTIER, .at = {third}}, first),
        STATUS_OK);
    assert_int_equal(apply_gc(f.apply, ONE).v, first);
    assert_int_equal(pin(1, first - 1), STATUS_SNAPSHOT_TOO_OLD);
    assert_int_equal(pin(1, 0), STATUS_OK);
    assert_int_equal(pin(2, second), STATUS_OK);
    fixture_flush(&f);
    crash(&f);
    assert_int_equal(frontier(&f, third), first);
    assert_int_equal(order(&f, (struct command_retain){COMMAND_RETAIN_UNPIN, .id = 1}), STATUS_OK);
    assert_int_equal(frontier(&f, third), second);
    f.clock = hlc_add_us(f.clock, HOUR_US);
    assert_int_equal(frontier(&f, third), third);
    assert_int_equal(frontier(&f, first), third);
    assert_int_equal(mark_count("apply.frontier_held"), 3);
    assert_int_equal(mark_count("apply.pin_too_late"), 1);
    assert_int_equal(mark_count("apply.pin_ended"), 1);
}

static void test_a_floor_overrides_only_the_pins_of_the_owner_that_it_names(void **state) {
    (void)state;
    const uint64_t first = run(&f, OPS(PUT("a", "1")));
    const uint64_t second = run(&f, OPS(PUT("a", "2")));
    const uint64_t third = run(&f, OPS(PUT("a", "3")));
    const struct command_retain follow = {
        COMMAND_RETAIN_PIN, {first}, 1, HOUR_US, .owner = SHARD_FOLLOW_PIN_OWNER "ann"};
    const struct command_retain floor = {
        COMMAND_RETAIN_FRONTIER, {third}, .owner = SHARD_FOLLOW_PIN_OWNER};
    assert_int_equal(order(&f, follow), STATUS_OK);
    assert_int_equal(pin(2, second), STATUS_OK);
    assert_int_equal(frontier(&f, third), first);
    assert_int_equal(order(&f, floor), STATUS_OK);
    assert_int_equal(apply_gc(f.apply, ONE).v, second);
    assert_int_equal(order(&f, follow), STATUS_SNAPSHOT_TOO_OLD);
}

static void test_a_shard_has_a_bounded_number_of_pins(void **state) {
    (void)state;
    for (uint64_t id = 1; id <= COMMAND_PINS_MAX; id++) {
        assert_int_equal(pin(id, 0), STATUS_OK);
    }
    assert_int_equal(pin(1000, 0), STATUS_RESOURCE_EXHAUSTED);
    assert_int_equal(pin(COMMAND_PINS_MAX, 0), STATUS_OK);
}

// The right half is shard 17.
static void split_at_m(void) {
    const struct log_entry entry = {
        ++f.index[0], 1, FIXTURE_EPOCH, {++f.clock.v}, .kind = LOG_ENTRY_COMMAND};
    struct apply_result result;
    f.machine->split(f.machine->ctx, ONE,
                     &(struct state_split){&entry, &(struct shard_split){{17}, .key = KEY("m")}, 10,
                                           .base = SLICE_LITERAL("base")},
                     &result);
}

static void test_the_right_half_has_frontier_and_pins(void **state) {
    (void)state;
    const uint64_t gc = frontier(&f, run(&f, OPS(PUT("x", "1"))));
    assert_int_equal(pin(7, 0), STATUS_OK);
    split_at_m();
    fixture_flush(&f);
    crash(&f);
    struct command_space space;
    apply_space(f.apply, (struct shard_id){17}, &space);
    assert_int_equal(space.held.gc.v, gc);
    assert_int_equal(space.held.pin_count, 1);
}

static bool is_due(uint64_t wall_us, uint64_t retention_us) {
    struct hlc_ts want;
    if (!apply_frontier_due(f.apply, ONE, wall_us, retention_us, &want)) { return false; }
    f.clock = hlc_larger(f.clock, hlc_from_wall(wall_us));
    (void)frontier(&f, want.v);
    return true;
}

static void test_a_silent_shard_gets_two_entries_and_ends_with_its_rows(void **state) {
    (void)state;
    assert_false(is_due(100 * HOUR_US, HOUR_US));
    (void)run(&f, OPS(PUT("a", "1"), PUT("b", "1")));
    (void)run(&f, OPS(PUT("a", "2"), DELETE("b")));
    uint32_t entries = 0;
    for (uint64_t us = 100 * HOUR_US; us < 200 * HOUR_US; us += 600 * SECOND_US) {
        entries += is_due(us, HOUR_US);
        fixture_flush(&f);
        if (us > 102 * HOUR_US) { crash(&f); }
    }
    assert_int_equal(entries, 2);
    collect(&f);
    assert_int_equal(sim_engine_count(f.engine), 3);  // the row, the applied index, the frontier
}

static void test_a_keyspace_that_keeps_all_forgets_only_outcomes(void **state) {
    (void)state;
    (void)run(&f, OPS(PUT("a", "1")));
    (void)run(&f, OPS(DELETE("a")));
    assert_false(is_due(123 * HOUR_US, 0));
    assert_true(is_due(125 * HOUR_US, 0));
    assert_false(is_due(1000 * HOUR_US, 0));
    collect(&f);
    assert_int_equal(versions(&f), 2);
    assert_int_equal(sim_engine_count(f.engine), 4);
}

// --- Decisions and digests

static enum status commit_on_read(struct fixture *self, uint64_t snapshot) {
    struct codec_writer w;
    buf_reset(&self->payload);
    codec_writer_init(&w, &self->payload);
    command_commit_encode(
        &w, &(struct command_commit){fixture_id(++self->next_id),
                                     {snapshot},
                                     .read_count = 1,
                                     .mutation_count = 1,
                                     .reads = &(struct command_span){.start = KEY("a")},
                                     .mutations =
                                         &(struct command_mutation){COMMAND_PUT, .key = KEY("z")}});
    return fixture_apply(self, 1, buf_slice(&self->payload)).status;
}

static void test_replicas_decide_alike_whether_they_have_compacted_or_not(void **state) {
    (void)state;
    struct fixture *both[] = {&f, &other};
    for (size_t i = 0; i < 2; i++) {
        struct fixture *self = both[i];
        const uint64_t put = run(self, OPS(PUT("a", "1"), PUT("b", "1")));
        const uint64_t gc = frontier(self, run(self, OPS(DELETE("a"), PUT("b", "2"))));
        if (i == 0) { collect(self); }
        assert_int_equal(versions(self), i == 0 ? 1 : 4);
        assert_int_equal(fixture_run(self, 1, OPS(VERSION_IS("a", gc))).status,
                         STATUS_CONDITION_FAILED);
        assert_int_equal(fixture_run(self, 1, OPS(AT_MOST("a", put))).status,
                         STATUS_CONDITION_FAILED);
        assert_int_equal(commit_on_read(self, put), STATUS_ABORTED_RETRY);
        assert_int_equal(commit_on_read(self, gc), STATUS_OK);
        (void)run(self, OPS(AT_MOST("a", gc), VERSION_IS("a", 0), PUT("a", "3")));
    }
    assert_int_equal(mark_count("apply.read_too_old"), 2);
    assert_int_equal(digest(&f), digest(&other));
}

// --- The filter

static void test_a_compaction_drops_nothing_that_a_crash_needs_again(void **state) {
    (void)state;
    const uint64_t gc = frontier(&f, run(&f, OPS(PUT("a", "1"))));
    const uint64_t second = run(&f, OPS(PUT("a", "2")));
    apply_flush_begin(f.apply);
    assert_int_equal(engine_flush(f.engine), STATUS_OK);
    f.clock = hlc_add_us(f.clock, 25 * HOUR_US);
    (void)frontier(&f, second);
    apply_flush_done(f.apply, true);
    assert_int_equal(fixture_compact(&f), 0);
    crash(&f);
    assert_int_equal(apply_gc(f.apply, ONE).v, gc);
    assert_int_equal(versions(&f), 2);
}

static void test_a_delete_goes_behind_the_versions_that_it_hides(void **state) {
    (void)state;
    for (uint64_t seed = 0; seed < 20; seed++) {
        struct prng prng;
        prng_init(&prng, seed);
        (void)run(&f, OPS(PUT("a", "1")));
        (void)frontier(&f, run(&f, OPS(DELETE("a"))));
        fixture_flush(&f);
        for (int i = 0; i < 100 && versions(&f) > 0; i++) {
            sim_engine_compaction_begin(f.engine, &prng);
            (void)sim_engine_compaction_end(f.engine);
            mvcc_reader_renew(apply_reader(f.apply));
            assert_string_equal(fixture_get(&f, "a"), "-");
        }
        assert_int_equal(versions(&f), 0);
    }
    assert_true(mark_count("mvcc.delete_hides_older") > 0);
}

// --- Snapshots

static void send_chunks(uint32_t size_max) {
    struct state_export *export = f.machine->export_open(f.machine->ctx, ONE);
    struct buf chunk;
    buf_init(&chunk, 1 << 20);
    for (bool last = false; !last; buf_reset(&chunk)) {
        assert_int_equal(f.machine->export_next(f.machine->ctx, export, size_max, &chunk, &last),
                         STATUS_OK);
        assert_int_equal(other.machine->ingest(other.machine->ctx, ONE, buf_slice(&chunk)),
                         STATUS_OK);
    }
    buf_deinit(&chunk);
    f.machine->export_close(f.machine->ctx, export);
}

static void send_in_place(void) {
    other.machine->ingest_begin(other.machine->ctx, ONE);
    send_chunks(1);
    other.machine->ingest_end(other.machine->ctx, ONE, f.index[0], SLICE_LITERAL("base"));
}

static enum status claim(uint64_t id) {
    return order(&f, (struct command_retain){COMMAND_RETAIN_CLAIM, f.clock, id, HOUR_US,
                                             .follower = {id, .at = f.clock}});
}

static void test_a_snapshot_has_what_counts_and_the_frontier(void **state) {
    (void)state;
    (void)run(&f, OPS(PUT("a", "1"), PUT("b", "1")));
    (void)frontier(&f, run(&f, OPS(PUT("a", "2"), DELETE("b"))));
    assert_int_equal(pin(1, 0), STATUS_OK);
    assert_int_equal(claim(2), STATUS_OK);
    send_in_place();
    fixture_flush(&other);
    crash(&other);
    assert_int_equal(versions(&other), 1);
    assert_int_equal(digest(&other), digest(&f));
    // Beside the state, with a crash before the stage is moved.
    assert_int_equal(order(&f, (struct command_retain){COMMAND_RETAIN_UNPIN, .id = 1}), STATUS_OK);
    assert_int_equal(order(&f, (struct command_retain){COMMAND_RETAIN_UNPIN, .id = 2}), STATUS_OK);
    (void)frontier(&f, run(&f, OPS(PUT("a", "3"))));
    assert_int_equal(claim(3), STATUS_OK);
    assert_true(other.machine->stage_begin(other.machine->ctx, ONE, NULL));
    send_chunks(1000);
    assert_true(other.machine->stage_seal(other.machine->ctx, ONE, NULL, f.index[0],
                                          SLICE_LITERAL("base")));
    fixture_flush(&other);
    crash(&other);
    assert_int_equal(other.machine->stage_move(other.machine->ctx, ONE, 1 << 20), STATUS_OK);
    assert_int_equal(digest(&other), digest(&f));
}

static enum status backup(uint64_t id, uint64_t saved, uint64_t ttl_us) {
    return order(&f, (struct command_retain){COMMAND_RETAIN_BACKUP, {saved}, id, .ttl_us = ttl_us});
}

// Regression: the backup alert depended on a pin, and cleared when that expired.
static void test_a_backup_status_stays_until_it_is_removed(void **state) {
    (void)state;
    const uint64_t saved = run(&f, OPS(PUT("a", "1")));
    assert_int_equal(backup(1, saved, HOUR_US), STATUS_OK);
    for (uint64_t id = 2; id <= COMMAND_BACKUPS_MAX; id++) {
        assert_int_equal(backup(10 + id, saved + id, 0), STATUS_OK);
    }
    assert_int_equal(backup(9, saved, 0), STATUS_RESOURCE_EXHAUSTED);
    f.clock = hlc_add_us(f.clock, 2 * COMMAND_PIN_TTL_US_MAX);
    assert_int_equal(backup(1, 0, HOUR_US), STATUS_OK);  // a run that fails
    send_in_place();
    fixture_flush(&other);
    crash(&other);
    const struct command_backup status = apply_backup_status(other.apply, ONE);
    assert_int_equal(status.saved.v, saved + 2);
    assert_int_equal(status.due.v, hlc_add_us((struct hlc_ts){saved}, HOUR_US).v);
    assert_int_equal(digest(&other), digest(&f));
    assert_int_equal(order(&f, (struct command_retain){COMMAND_RETAIN_UNPIN, .id = 12}), STATUS_OK);
    split_at_m();
    assert_int_equal(apply_backup_status(f.apply, ONE).saved.v, saved + 3);
    assert_int_equal(apply_backup_status(f.apply, (struct shard_id){17}).saved.v, 0);
}

// Both stores get a = 1 and a frontier; in `other`, a version that nobody wrote hides it.
static void rot(void) {
    const uint64_t ts = run(&f, OPS(PUT("a", "1")));
    (void)run(&other, OPS(PUT("a", "1")));
    (void)frontier(&f, run(&f, OPS(PUT("b", "1"))));
    (void)frontier(&other, run(&other, OPS(PUT("b", "1"))));
    struct engine_batch *batch = engine_batch_create(other.engine);
    mvcc_put(batch, KEY("a"), (struct hlc_ts){ts + 1}, (struct hlc_ts){ts + 1},
             SLICE_LITERAL("rot"));
    assert_int_equal(engine_write(other.engine, batch, false), STATUS_OK);
    engine_batch_destroy(batch);
    fixture_flush(&other);
}

static void test_a_compaction_under_way_takes_nothing_from_a_rebuilt_replica(void **state) {
    (void)state;
    rot();
    sim_engine_compaction_begin(other.engine, NULL);
    send_in_place();
    assert_int_equal(sim_engine_compaction_end(other.engine), 1);
    assert_int_equal(digest(&other), digest(&f));
}

// Goal: a filter that began before the rebuilding, or whose shard is hollow, drops nothing.
static void test_filters_keep_off_a_replica_that_is_replaced(void **state) {
    (void)state;
    (void)run(&other, OPS(PUT("a", "1")));
    (void)frontier(&other, run(&other, OPS(PUT("a", "2"))));
    fixture_flush(&other);
    (void)run(&f, OPS(PUT("a", "1")));
    (void)run(&f, OPS(PUT("a", "2")));
    send_in_place();  // of a replica that has not applied the frontier yet
    assert_int_equal(engine_flush(other.engine), STATUS_OK);
    assert_int_equal(fixture_compact(&other), 0);
    assert_int_equal(digest(&other), digest(&f));
}

static void test_a_snapshot_behind_the_filters_does_not_rely_on_their_material(void **state) {
    (void)state;
    (void)run(&other, OPS(PUT("a", "1")));
    (void)frontier(&other, run(&other, OPS(PUT("a", "2"))));
    fixture_flush(&other);
    (void)run(&f, OPS(PUT("a", "1")));
    (void)run(&f, OPS(PUT("a", "2")));
    sim_engine_compaction_begin(other.engine, NULL);
    assert_true(other.machine->stage_begin(other.machine->ctx, ONE, NULL));
    send_chunks(1000);
    assert_false(other.machine->stage_seal(other.machine->ctx, ONE, NULL, f.index[0],
                                           SLICE_LITERAL("base")));
    send_in_place();
    (void)sim_engine_compaction_end(other.engine);
    assert_int_equal(digest(&other), digest(&f));
    assert_int_equal(mark_count("apply.snapshot_behind_filter"), 1);
}

// --- Sweeps

static uint32_t stretches_behind;  // in the latest sweep_all
static uint32_t paused_s;

static uint64_t sweep_all(void) {
    uint64_t size = 0;
    stretches_behind = paused_s = 0;
    fixture_flush(&f);
    for (struct apply_sweep *sweep; (sweep = apply_sweep_begin(f.apply)) != NULL;
         apply_sweep_end(f.apply, sweep)) {
        while (!apply_sweep_is_over(sweep)) {
            const struct apply_sweep_segment segment = apply_sweep_step(sweep);
            size += segment.size;
            stretches_behind += segment.is_behind;
            paused_s += segment.pause_s;
        }
    }
    return size;
}

static void use_rocksdb(const char *dir) {
    char path[600];
    struct engine *engine = NULL;
    struct err err;
    (void)snprintf(path, sizeof(path), "%s/data", dir);
    assert_int_equal(
        rocksdb_engine_open(
            &(struct rocksdb_engine_options){ROCKSDB_ENGINE_DATA, path, .create_if_missing = true},
            &engine, &err),
        STATUS_OK);
    fixture_close(&f);
    engine_close(f.engine);
    open_store(&f, engine);
}

// Lets the hours pass as a node does: frontier, flush, sweeps. Returns how many entries that took.
static uint32_t stay_silent(uint64_t from_hour, uint64_t to_hour) {
    uint32_t entries = 0;
    for (uint64_t us = from_hour * HOUR_US; us < to_hour * HOUR_US; us += 60 * SECOND_US) {
        entries += is_due(us, HOUR_US);
        (void)sweep_all();
    }
    return entries;
}

static void test_a_silent_shard_follows_its_expiries_and_no_further(void **state) {
    (void)state;
    const uint64_t last = hlc_from_wall(110 * HOUR_US).v;
    (void)run(&f, OPS(PUT("a", "1"), PUT_UNTIL("b", "1", hlc_from_wall(104 * HOUR_US).v),
                      PUT_UNTIL("c", "1", last), PUT_UNTIL("d", "1", last + 1)));
    (void)run(&f, OPS(PUT("d", "2")));
    assert_int_equal(stay_silent(100, 105), 1);
    assert_int_equal(stay_silent(105, 106), 1);
    collect(&f);
    assert_int_equal(versions(&f), 3);
    crash(&f);
    assert_int_equal(stay_silent(106, 123), 1);
    assert_int_equal(apply_gc(f.apply, ONE).v, last);
    collect(&f);
    assert_int_equal(versions(&f), 2);
}

static void test_an_expired_version_counts_until_the_frontier_has_passed_it(void **state) {
    (void)state;
    const uint64_t end = f.clock.v + 100;
    struct fixture *both[] = {&f, &other};
    for (int i = 0; i < 2; i++) {
        (void)run(both[i], OPS(PUT("a", "old")));
        (void)run(both[i], OPS(PUT_UNTIL("a", "new", end)));
        both[i]->clock.v = end + 100;
        (void)frontier(both[i], end - 1);
    }
    collect(&f);
    assert_int_equal(versions(&f), 1);
    assert_int_equal(digest(&f), digest(&other));
    for (int i = 0; i < 2; i++) {
        (void)run(both[i], OPS(VERSION_IS("a", end)));
        (void)frontier(both[i], end);
    }
    collect(&f);
    assert_int_equal(versions(&f), 0);
    assert_int_equal(versions(&other), 2);
    for (int i = 0; i < 2; i++) {
        (void)run(both[i], OPS(VERSION_IS("a", 0)));
    }
    assert_int_equal(digest(&f), digest(&other));
}

static void test_a_shard_that_splits_under_its_sweep_keeps_its_expiries(void **state) {
    (void)state;
    const struct hlc_ts end = hlc_from_wall(104 * HOUR_US);
    struct hlc_ts want;
    (void)frontier(&f, run(&f, OPS(PUT_UNTIL("x", "1", end.v))));
    fixture_flush(&f);
    struct apply_sweep *sweep = apply_sweep_begin(f.apply);
    split_at_m();
    while (!apply_sweep_is_over(sweep)) {
        (void)apply_sweep_step(sweep);
    }
    apply_sweep_end(f.apply, sweep);
    assert_true(apply_frontier_due(f.apply, (struct shard_id){17}, 106 * HOUR_US, HOUR_US, &want));
    assert_int_equal(want.v, end.v);
}

// Goal: a node that falls silent flushes no more, so its last flush has to count for every shard.
// Regression: a shard that became due behind others was not swept until the next flush.
static void test_a_shard_that_falls_due_while_others_wait_is_swept(void **state) {
    (void)state;
    (void)frontier(&f, run(&f, OPS(PUT("a", "1"), PUT("x", "1"))));
    fixture_flush(&f);
    split_at_m();
    fixture_flush(&f);
    uint32_t sweeps = 0;
    for (struct apply_sweep *sweep; (sweep = apply_sweep_begin(f.apply)) != NULL; sweeps++) {
        apply_sweep_end(f.apply, sweep);
    }
    assert_int_equal(sweeps, 2);
}

static void compact_nothing(struct engine *engine, enum engine_family family, struct slice first,
                            struct slice last) {
    (void)engine, (void)family, (void)first, (void)last;
}

static uint32_t pressure_calls;

static void fail_first_compaction(struct engine *engine, struct engine_pressure *out) {
    (void)engine;
    *out = (struct engine_pressure){.background_errors = pressure_calls++ > 0};
}

static void test_a_failed_sweep_is_retried_without_a_write(void **state) {
    (void)state;
    static struct engine_ops ops;
    for (int i = 0; i < 4100; i++) {
        (void)run(&f, OPS(PUT("a", "1")));
    }
    (void)frontier(&f, run(&f, OPS(PUT("a", "2"))));
    const struct engine_ops *original = f.engine->ops;
    ops = *original;
    pressure_calls = 0;
    ops.pressure = fail_first_compaction;
    ops.compact = compact_nothing;
    f.engine->ops = &ops;
    (void)sweep_all();
    f.engine->ops = original;
    assert_int_equal(stretches_behind, 2);
}

static uint64_t freed_per_compaction;

static void rewrite_256_mib(struct engine *engine, struct engine_pressure *out) {
    (void)engine;
    const uint64_t calls = pressure_calls++;
    *out = (struct engine_pressure){.files_size = UINT32_MAX - calls * freed_per_compaction,
                                    .requested_size = calls << 28};
}

// Returns whether a sweep has removed the garbage.
static bool collects_new_garbage(void) {
    for (int i = 0; i < 4100; i++) {
        (void)run(&f, OPS(PUT("a", "1")));
    }
    (void)frontier(&f, run(&f, OPS(PUT("a", "2"))));
    (void)sweep_all();
    return versions(&f) < 4100;
}

// Regression: the sweeps of a small keyspace rewrote its large neighbors without a break.
static void test_small_compactions_pause_after_rewriting_much_for_little(void **state) {
    (void)state;
    static struct engine_ops ops;
    const struct engine_ops *original = f.engine->ops;
    ops = *original;
    ops.pressure = rewrite_256_mib;
    freed_per_compaction = 0;
    f.engine->ops = &ops;
    assert_true(collects_new_garbage());
    assert_int_equal(paused_s, 48);
    freed_per_compaction = 12 << 20;
    assert_true(collects_new_garbage());
    assert_int_equal(paused_s, 0);

    apply_sweep_set_pause(f.apply, true);
    assert_false(collects_new_garbage());
    apply_sweep_set_pause(f.apply, false);
    struct apply_sweep *retry = apply_sweep_begin(f.apply);  // without a write or a flush
    while (!apply_sweep_is_over(retry)) {
        (void)apply_sweep_step(retry);
    }
    apply_sweep_end(f.apply, retry);
    assert_true(versions(&f) < 4100);

    apply_sweep_set_pause(f.apply, true);
    apply_sweep_set_full(f.apply, true);
    assert_true(collects_new_garbage());
    f.engine->ops = original;
}

static void test_an_urgent_sweep_compacts_small_garbage_once(void **state) {
    (void)state;
    struct scratch_dir dir;
    scratch_dir_init(&dir);
    use_rocksdb(dir.path);
    (void)run(&f, OPS(PUT("a", "1")));
    (void)frontier(&f, run(&f, OPS(PUT("a", "2"))));
    (void)sweep_all();
    assert_int_equal(versions(&f), 2);
    apply_sweep_urge(f.apply, ONE);
    (void)sweep_all();
    assert_int_equal(versions(&f), 1);
    apply_sweep_urge(f.apply, ONE);
    assert_int_equal(sweep_all(), 0);
    teardown(NULL);
    scratch_dir_deinit(&dir);
    setup(NULL);
}

static void test_a_pin_holds_expiries_back_without_entries(void **state) {
    (void)state;
    (void)run(&f, OPS(PUT_UNTIL("a", "1", hlc_from_wall(102 * HOUR_US).v)));
    (void)stay_silent(100, 102);
    assert_int_equal(
        order(&f,
              (struct command_retain){COMMAND_RETAIN_PIN, {0}, 1, 5 * HOUR_US, .owner = "a test"}),
        STATUS_OK);
    assert_int_equal(stay_silent(102, 106), 0);
    assert_int_equal(stay_silent(106, 108), 1);
}

static void test_a_snapshot_has_expiries_but_nothing_that_has_expired(void **state) {
    (void)state;
    const uint64_t end = f.clock.v + 100;
    (void)run(&f, OPS(PUT_UNTIL("a", "1", end), PUT_UNTIL("b", "1", end + 100)));
    f.clock.v = end;
    (void)frontier(&f, end);
    send_in_place();
    assert_int_equal(versions(&other), 1);
    assert_int_equal(digest(&other), digest(&f));
}

static void test_keys_that_only_expire_leave_rocksdb_without_a_write(void **state) {
    enum { KEYS = 10000 };
    struct scratch_dir dir;
    char key[16];
    (void)state;
    scratch_dir_init(&dir);
    use_rocksdb(dir.path);
    for (uint64_t i = 0; i < KEYS + KEYS / 2; i++) {
        (void)snprintf(key, sizeof(key), "s%05d", (int)(i % KEYS));
        (void)run(&f, OPS(PUT_UNTIL(key, "session", hlc_from_wall(102 * HOUR_US + i).v)));
        if (i % 3000 == 0) { fixture_flush(&f); }
    }
    (void)stay_silent(100, 103);
    assert_int_equal(versions(&f), KEYS);
    assert_in_range(stay_silent(103, 104), 1, 2);
    assert_int_equal(versions(&f), 0);
    teardown(NULL);
    scratch_dir_deinit(&dir);
    setup(NULL);
}

// Overwrites the first keys, and sweeps the versions that this hides.
static void overwrite_and_sweep(int count) {
    char key[16];
    for (int i = 0; i < count; i++) {
        (void)snprintf(key, sizeof(key), "k%05d", i);
        (void)run(&f, OPS(PUT(key, "value")));
    }
    (void)frontier(&f, f.clock.v);
    (void)sweep_all();
}

static void test_sweeps_are_behind_when_half_is_dead(void **state) {
    enum { KEYS = 20000 };
    struct scratch_dir dir;
    (void)state;
    scratch_dir_init(&dir);
    use_rocksdb(dir.path);
    overwrite_and_sweep(KEYS);
    overwrite_and_sweep(KEYS - KEYS / 10);
    assert_int_equal(versions(&f), KEYS);
    assert_int_equal(stretches_behind, 0);
    overwrite_and_sweep(KEYS);
    assert_int_equal(versions(&f), KEYS);
    assert_int_equal(stretches_behind, 1);
    teardown(NULL);
    scratch_dir_deinit(&dir);
    setup(NULL);
}

static void test_sweeps_leave_what_is_alive_in_rocksdb(void **state) {
    enum { KEYS = 10000 };
    struct scratch_dir dir;
    struct command_space space;
    char key[16];
    (void)state;
    scratch_dir_init(&dir);
    use_rocksdb(dir.path);
    for (int i = 0; i < 2 * KEYS; i++) {
        (void)snprintf(key, sizeof(key), "q%05d", i % KEYS);
        (void)run(&f, OPS(i < KEYS ? PUT(key, "queued") : DELETE(key), PUT("hot", key)));
        if (i % 3000 == 0) { fixture_flush(&f); }
    }
    assert_int_equal(sweep_all(), 0);
    (void)frontier(&f, f.clock.v);
    const uint64_t before = digest(&f);
    assert_true(sweep_all() > 0);
    assert_int_equal(versions(&f), 1);
    assert_int_equal(digest(&f), before);
    assert_int_equal(sweep_all(), 0);
    apply_space(f.apply, ONE, &space);
    assert_in_range(space.census.alive, 1, 64);
    assert_true(space.outcomes_size > 100000 && space.versions_size < 20000);
    assert_true(is_due(125 * HOUR_US, HOUR_US));
    assert_true(sweep_all() > 0);
    apply_space(f.apply, ONE, &space);
    assert_true(space.outcomes_size < 20000);
    assert_string_equal(fixture_get(&f, "hot"), key);
    teardown(NULL);
    scratch_dir_deinit(&dir);
    setup(NULL);
}

// --- Gaps in the log of a home

static void pass_minutes(struct fixture *self, uint32_t count) {
    for (uint32_t i = 0; i < count; i++) {
        self->clock = hlc_add_us(self->clock, 60 * SECOND_US);
        (void)frontier(self, 0);
    }
}

static void commit_in_home(uint64_t id) {
    const struct command_mutation put = {COMMAND_PUT, .key = SLICE_LITERAL("\x10\0\0\x10key")};
    struct codec_writer w = codec_rewrite(&f.payload);
    command_commit_encode(
        &w, &(struct command_commit){fixture_id(id), .mutation_count = 1, .mutations = &put});
    assert_int_equal(fixture_apply(&f, 1, buf_slice(&f.payload)).status, STATUS_OK);
}

static bool keeps_outcome(struct fixture *self, uint64_t id) {
    struct command_outcome outcome;
    collect(self);
    return apply_outcome(self->apply, ONE, fixture_id(id), &outcome) == STATUS_OK;
}

static void test_the_outcomes_of_a_home_outlast_jumps_and_then_expire(void **state) {
    (void)state;
    const struct slice start = SLICE_LITERAL("\x10\0\0\x10");
    const struct slice end = SLICE_LITERAL("\x10\0\0\x11");
    apply_set_range(f.apply, ONE, start, end);
    apply_set_range(other.apply, ONE, start, end);
    for (uint64_t id = 1; id <= 4; id++) {
        commit_in_home(id);
        f.clock = hlc_add_us(f.clock, 100 * HOUR_US);
        pass_minutes(&f, 23 * 60);
        assert_true(keeps_outcome(&f, id));
    }
    assert_false(keeps_outcome(&f, 1));
    send_in_place();
    assert_true(keeps_outcome(&other, 4));
    assert_int_equal(digest(&other), digest(&f));
    pass_minutes(&f, 26 * 60);
    commit_in_home(5);
    pass_minutes(&f, 24 * 60 + 1);
    assert_false(keeps_outcome(&f, 5));
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_a_renewal_needs_the_previous_one),
        TEST(test_the_frontier_stays_below_closed_and_living_pins),
        TEST(test_a_floor_overrides_only_the_pins_of_the_owner_that_it_names),
        TEST(test_a_shard_has_a_bounded_number_of_pins),
        TEST(test_the_right_half_has_frontier_and_pins),
        TEST(test_a_silent_shard_gets_two_entries_and_ends_with_its_rows),
        TEST(test_a_keyspace_that_keeps_all_forgets_only_outcomes),
        TEST(test_replicas_decide_alike_whether_they_have_compacted_or_not),
        TEST(test_a_compaction_drops_nothing_that_a_crash_needs_again),
        TEST(test_a_delete_goes_behind_the_versions_that_it_hides),
        TEST(test_a_snapshot_has_what_counts_and_the_frontier),
        TEST(test_a_backup_status_stays_until_it_is_removed),
        TEST(test_a_compaction_under_way_takes_nothing_from_a_rebuilt_replica),
        TEST(test_filters_keep_off_a_replica_that_is_replaced),
        TEST(test_a_snapshot_behind_the_filters_does_not_rely_on_their_material),
        TEST(test_a_silent_shard_follows_its_expiries_and_no_further),
        TEST(test_an_expired_version_counts_until_the_frontier_has_passed_it),
        TEST(test_a_shard_that_splits_under_its_sweep_keeps_its_expiries),
        TEST(test_a_shard_that_falls_due_while_others_wait_is_swept),
        TEST(test_a_pin_holds_expiries_back_without_entries),
        TEST(test_a_failed_sweep_is_retried_without_a_write),
        TEST(test_a_snapshot_has_expiries_but_nothing_that_has_expired),
        TEST(test_keys_that_only_expire_leave_rocksdb_without_a_write),
        TEST(test_small_compactions_pause_after_rewriting_much_for_little),
        TEST(test_an_urgent_sweep_compacts_small_garbage_once),
        TEST(test_sweeps_are_behind_when_half_is_dead),
        TEST(test_sweeps_leave_what_is_alive_in_rocksdb),
        TEST(test_the_outcomes_of_a_home_outlast_jumps_and_then_expire),
    };
    int failed = 0;
    FIXTURE_RUN_BOTH(failed, tests);
    return failed;
}
