// SPDX-License-Identifier: Apache-2.0
// Splits in the store: ranges and epochs, outcomes on both sides, replays, snapshots, old records.
#include "dataplane/base/mark.h"
#include "tests/unit/txn/apply/apply_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define KEY(text) SLICE_LITERAL("\0\0\0\1" text)
#define END       SLICE_LITERAL("\0\0\0\2")
#define HOUR_US   (UINT64_C(3600) * 1000 * 1000)

enum { LEFT = 16, RIGHT = 17, THIRD = 18, RIGHT_INDEX = 10 };

static struct fixture f;
static struct fixture other;  // a second store
static struct buf message;

static struct shard_id id(uint64_t shard) {
    return (struct shard_id){shard};
}

static void open_store(struct fixture *self, struct engine *engine) {
    const struct hlc_ts clock = self->clock;
    fixture_open(self, engine);
    self->clock = hlc_larger(self->clock, clock);
    apply_set_epoch(self->apply, id(LEFT), 1);
    apply_set_range(self->apply, id(LEFT), KEY(""), END);
}

static int setup(void **state) {
    (void)state;
    mark_reset_all();
    f = other = (struct fixture){0};
    open_store(&f, sim_engine_create(&(struct sim_engine_options){0}));
    open_store(&other, sim_engine_create(&(struct sim_engine_options){0}));
    buf_init(&message, 1 << 20);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    fixture_close(&f);
    fixture_close(&other);
    engine_close(f.engine);
    engine_close(other.engine);
    buf_deinit(&message);
    return 0;
}

static uint64_t epoch_of(uint64_t shard) {
    return apply_range(f.apply, id(shard)).epoch;
}

static struct log_entry next_entry(uint64_t shard, uint64_t epoch, struct slice payload) {
    f.clock.v++;
    return (struct log_entry){.index = f.machine->applied(f.machine->ctx, id(shard)) + 1,
                              .term = 1,
                              .shard_epoch = epoch,
                              .timestamp = f.clock,
                              .kind = LOG_ENTRY_COMMAND,
                              .cluster_version = fixture_version,
                              .payload = payload};
}

static struct apply_result apply_in(uint64_t shard, uint64_t epoch, struct slice payload) {
    const struct log_entry entry = next_entry(shard, epoch, payload);
    struct apply_result result;
    f.machine->apply(f.machine->ctx, id(shard), &entry, &result);
    f.machine->end(f.machine->ctx);
    return result;
}

// Returns the timestamp of the outcome.
static uint64_t commit(uint64_t shard, uint64_t txn, const struct op *ops) {
    const struct apply_result result =
        apply_in(shard, epoch_of(shard), fixture_commit(&f, fixture_id(txn), ops));
    assert_int_equal(result.status, STATUS_OK);
    return fixture_outcome(&result).timestamp.v;
}

static enum status split_as(uint64_t shard, struct slice key, uint64_t right, bool lives_here) {
    const struct log_entry entry = next_entry(shard, epoch_of(shard), SLICE_EMPTY);
    const struct state_split order = {&entry, &(struct shard_split){id(right), .key = key},
                                      RIGHT_INDEX,
                                      .base = lives_here ? SLICE_LITERAL("base") : SLICE_EMPTY};
    struct apply_result result;
    f.machine->split(f.machine->ctx, id(shard), &order, &result);
    f.machine->end(f.machine->ctx);
    return result.status;
}

static void split(uint64_t shard, struct slice key, uint64_t right) {
    assert_int_equal(split_as(shard, key, right, true), STATUS_OK);
}

static void has_range(const struct fixture *store, uint64_t shard, struct shard_range wanted) {
    const struct shard_range range = apply_range(store->apply, id(shard));
    assert_int_equal(range.epoch, wanted.epoch);
    assert_true(slice_equal(range.start, wanted.start) && slice_equal(range.end, wanted.end));
}

// Prepares a put of "x", which is its anchor too.
static void prepare(uint64_t shard, uint64_t txn) {
    const struct slice anchors[] = {KEY("x"), KEY("zz")};
    struct codec_writer w;
    buf_reset(&message);
    codec_writer_init(&w, &message);
    command_prepare_encode(
        &w, &(struct command_prepare){
                .txn = fixture_id(txn),
                .attempt = {1, 7},
                .begin = f.clock,
                .request_hash = 1,
                .sent_hash = 2,
                .known_everywhere = true,
                .participant_count = 2,
                .participants = anchors,
                .part = fixture_commit(&f, fixture_id(txn), OPS(PUT("x", "prepared")))});
    (void)apply_in(shard, epoch_of(shard), buf_slice(&message));
    assert_int_equal(apply_txn_state(f.apply, id(shard), fixture_id(txn)), COMMAND_TXN_PREPARED);
}

static void resolve(uint64_t shard, uint64_t txn, enum command_decision decision) {
    struct codec_writer w;
    buf_reset(&message);
    codec_writer_init(&w, &message);
    command_resolve_begin(&w, 1);
    command_resolution_encode(
        &w, &(struct command_resolution){.txn = fixture_id(txn),
                                         .attempt = {1, 7},
                                         .begin = f.clock,
                                         .decision = decision,
                                         .commit = decision == COMMAND_DECIDE_COMMIT ? f.clock
                                                                                     : HLC_ZERO});
    assert_int_equal(apply_in(shard, epoch_of(shard), buf_slice(&message)).status, STATUS_OK);
}

// Counts outcomes and records, in whichever space.
static uint32_t records_in(const struct fixture *store) {
    struct engine_cursor *cursor = engine_cursor_create(store->engine, ENGINE_LOCAL);
    uint32_t count = 0;
    for (engine_cursor_seek(cursor, SLICE_LITERAL("\x11")); engine_cursor_valid(cursor);
         engine_cursor_next(cursor)) {
        count +=
            engine_cursor_key(cursor).data[0] == 0x11 || engine_cursor_key(cursor).data[0] == 0x14;
    }
    engine_cursor_destroy(cursor);
    return count;
}

static uint64_t digest_of(const struct fixture *store, uint64_t shard) {
    uint64_t digest = 0;
    assert_int_equal(fixture_digest_shard(store, id(shard), &digest), STATUS_OK);
    return digest;
}

static void send_snapshot(uint64_t shard) {
    const struct state_machine *to = other.machine;
    const struct shard_range range = apply_range(f.apply, id(shard));
    assert_true(to->is_free(to->ctx, id(shard), &range));
    to->rerange(to->ctx, id(shard), &range);
    to->ingest_begin(to->ctx, id(shard));
    struct state_export *export = f.machine->export_open(f.machine->ctx, id(shard));
    for (bool last = false; !last;) {
        buf_reset(&message);
        assert_int_equal(f.machine->export_next(f.machine->ctx, export, 100, &message, &last),
                         STATUS_OK);
        assert_int_equal(to->ingest(to->ctx, id(shard), buf_slice(&message)), STATUS_OK);
    }
    f.machine->export_close(f.machine->ctx, export);
    to->ingest_end(to->ctx, id(shard), f.machine->applied(f.machine->ctx, id(shard)),
                   SLICE_LITERAL("base"));
    assert_int_equal(digest_of(&other, shard), digest_of(&f, shard));
}

static void test_both_halves_know_the_outcomes_and_copy_none(void **state) {
    (void)state;
    const uint64_t first = commit(LEFT, 1, OPS(PUT("x", "1")));
    split(LEFT, KEY("m"), RIGHT);
    const uint64_t second = commit(RIGHT, 2, OPS(PUT("x", "2")));
    split(RIGHT, KEY("t"), THIRD);
    has_range(&f, LEFT, (struct shard_range){2, KEY(""), KEY("m")});
    has_range(&f, RIGHT, (struct shard_range){3, KEY("m"), KEY("t")});
    has_range(&f, THIRD, (struct shard_range){3, KEY("t"), END});
    assert_int_equal(commit(THIRD, 1, OPS(PUT("x", "1"))), first);
    assert_int_equal(commit(THIRD, 2, OPS(PUT("x", "2"))), second);
    assert_string_equal(fixture_get(&f, "x"), "2");
    struct command_outcome outcome;
    assert_int_equal(apply_outcome(f.apply, id(LEFT), fixture_id(1), &outcome), STATUS_OK);
    assert_int_equal(apply_outcome(f.apply, id(LEFT), fixture_id(2), &outcome), STATUS_NOT_FOUND);
    assert_int_equal(records_in(&f), 2);
}

static void test_an_entry_counts_in_its_own_epoch_alone(void **state) {
    (void)state;
    split(LEFT, KEY("m"), RIGHT);
    assert_int_equal(
        apply_in(LEFT, 1, fixture_commit(&f, fixture_id(1), OPS(PUT("x", "late")))).status,
        STATUS_STALE_SHARD_MAP);
    assert_string_equal(fixture_get(&f, "x"), "-");
    assert_int_equal(split_as(LEFT, KEY("m"), THIRD, true), STATUS_INVALID_ARGUMENT);
    assert_int_equal(split_as(RIGHT, KEY("m"), THIRD, true), STATUS_INVALID_ARGUMENT);
}

static void test_a_split_counts_only_while_nothing_is_prepared(void **state) {
    (void)state;
    prepare(LEFT, 1);
    assert_int_equal(split_as(LEFT, KEY("m"), RIGHT, true), STATUS_ABORTED_RETRY);
    assert_false(apply_is_ranged(f.apply, id(RIGHT)));
    assert_int_equal(mark_count("apply.split_prepared"), 1);
    resolve(LEFT, 1, COMMAND_DECIDE_COMMIT);
    split(LEFT, KEY("m"), RIGHT);
    assert_int_equal(apply_txn_state(f.apply, id(RIGHT), fixture_id(1)), COMMAND_TXN_COMMITTED);
}

static void test_a_crash_leaves_both_halves_or_the_undivided_shard(void **state) {
    (void)state;
    const uint64_t first = commit(LEFT, 1, OPS(PUT("x", "1")));
    const uint64_t before = sim_engine_sequence(f.engine);
    for (uint64_t kept = before; kept <= before + 1; kept++) {
        split(LEFT, KEY("m"), RIGHT);
        assert_int_equal(sim_engine_sequence(f.engine), before + 1);
        fixture_close(&f);
        sim_engine_crash_at(f.engine, kept);
        open_store(&f, f.engine);  // tells the first range, as a node does
        assert_int_equal(epoch_of(LEFT), kept == before ? 1 : 2);
        assert_int_equal(apply_is_ranged(f.apply, id(RIGHT)), kept > before);
        assert_int_equal(slice_equal(apply_range(f.apply, id(LEFT)).end, KEY("m")), kept > before);
    }
    assert_int_equal(f.machine->applied(f.machine->ctx, id(RIGHT)), RIGHT_INDEX);
    assert_int_equal(commit(RIGHT, 1, OPS(PUT("x", "1"))), first);
}

static void test_a_right_half_that_lives_elsewhere_is_erased(void **state) {
    (void)state;
    (void)commit(LEFT, 1, OPS(PUT("a", "1"), PUT("x", "1")));
    assert_int_equal(split_as(LEFT, KEY("m"), RIGHT, false), STATUS_OK);
    assert_string_equal(fixture_get(&f, "a"), "1");
    assert_string_equal(fixture_get(&f, "x"), "-");
    assert_true(apply_is_free(f.apply, id(RIGHT), &(struct shard_range){2, KEY("m"), END}));
}

static void test_a_removed_half_leaves_the_other_whole(void **state) {
    (void)state;
    const uint64_t first = commit(LEFT, 1, OPS(PUT("a", "1"), PUT("x", "1")));
    split(LEFT, KEY("m"), RIGHT);
    f.machine->remove(f.machine->ctx, id(LEFT));
    assert_string_equal(fixture_get(&f, "a"), "-");
    assert_false(apply_is_free(f.apply, id(LEFT), &(struct shard_range){1, KEY(""), END}));
    apply_hold_nothing(f.apply, id(LEFT), KEY(""));
    f.machine->remove(f.machine->ctx, id(LEFT));
    assert_string_equal(fixture_get(&f, "x"), "1");
    assert_int_equal(commit(RIGHT, 1, OPS(PUT("a", "1"), PUT("x", "1"))), first);
    f.machine->remove(f.machine->ctx, id(RIGHT));
    assert_int_equal(records_in(&f), 0);
}

// Regression: a crash undid the removal of an incomplete replica, whose shard then split.
static void test_a_shard_that_gives_up_its_first_range_leaves_no_outcomes(void **state) {
    (void)state;
    (void)commit(LEFT, 1, OPS(PUT("a", "1"), PUT("x", "1")));
    apply_hold_nothing(f.apply, id(LEFT), KEY(""));
    f.machine->remove(f.machine->ctx, id(LEFT));
    assert_int_equal(records_in(&f), 0);
}

static void test_snapshots_carry_all_spaces_as_one(void **state) {
    (void)state;
    for (uint64_t txn = 1; txn < 30; txn += 3) {
        (void)commit(LEFT, txn, OPS(PUT("a", "1"), PUT("x", "1")));
    }
    prepare(LEFT, 2);
    resolve(LEFT, 2, COMMAND_DECIDE_COMMIT);
    split(LEFT, KEY("m"), RIGHT);
    (void)commit(RIGHT, 5, OPS(PUT("y", "1")));
    resolve(RIGHT, 2, COMMAND_DECIDE_FORGET);
    apply_hold_nothing(other.apply, id(RIGHT), KEY("m"));
    // The undivided shard holds the keys until it has its own snapshot.
    assert_false(apply_is_free(other.apply, id(RIGHT), &(struct shard_range){2, KEY("m"), END}));
    send_snapshot(LEFT);
    send_snapshot(RIGHT);
    has_range(&other, RIGHT, (struct shard_range){2, KEY("m"), END});
    struct apply_txn_view view;
    apply_txn_look(other.apply, id(RIGHT), fixture_id(2), &view);
    assert_true(view.state == COMMAND_TXN_COMMITTED && view.forgotten);
    assert_string_equal(fixture_get(&other, "y"), "1");
}

// Lets a day pass in a shard, and collects twice.
static void age(uint64_t shard) {
    static uint64_t txn = 1000;
    for (int pass = 0; pass < 2; pass++) {
        f.clock = hlc_add_us(f.clock, 25 * HOUR_US);
        (void)apply_in(shard, epoch_of(shard),
                       fixture_commit(&f, fixture_id(txn++), OPS(PUT("q", "1"))));
        const uint64_t before = digest_of(&f, shard);
        (void)apply_collect(f.apply, 1000);
        fixture_flush(&f);
        (void)fixture_compact(&f);
        assert_int_equal(digest_of(&f, shard), before);
    }
}

static void test_a_closed_space_goes_when_no_half_needs_it(void **state) {
    (void)state;
    (void)commit(LEFT, 1, OPS(PUT("a", "1")));
    split(LEFT, KEY("m"), RIGHT);
    age(RIGHT);
    assert_int_equal(mark_count("apply.space_left"), 1);
    struct command_outcome outcome;
    assert_int_equal(apply_outcome(f.apply, id(LEFT), fixture_id(1), &outcome), STATUS_OK);
    age(LEFT);
    assert_int_equal(mark_count("apply.space_left"), 2);
    assert_int_equal(records_in(&f), 2);  // the latest commit of each
    assert_int_equal(apply_collect(f.apply, 1000), 0);
    assert_true(mark_count("apply.nothing_to_collect") > 0);
}

static void test_a_closed_space_goes_if_its_last_user_leaves_during_a_pass(void **state) {
    (void)state;
    (void)commit(LEFT, 1, OPS(PUT("a", "1")));
    (void)commit(LEFT, 2, OPS(PUT("a", "2")));
    split(LEFT, KEY("m"), RIGHT);
    f.clock = hlc_add_us(f.clock, 25 * HOUR_US);
    (void)commit(RIGHT, 3, OPS(PUT("x", "1")));
    assert_int_equal(apply_collect(f.apply, 1), 0);
    f.machine->remove(f.machine->ctx, id(LEFT));
    (void)apply_collect(f.apply, 1000);
    f.machine->remove(f.machine->ctx, id(RIGHT));
    assert_int_equal(records_in(&f), 0);
}

// FORGET comes to the anchor's half alone. Its record hides the inherited one, which must not
// return.
static void test_a_committed_record_waits_for_forget_in_one_half(void **state) {
    (void)state;
    split(LEFT, KEY("m"), RIGHT);
    prepare(RIGHT, 1);
    resolve(RIGHT, 1, COMMAND_DECIDE_COMMIT);
    split(RIGHT, KEY("t"), THIRD);
    age(RIGHT);
    age(THIRD);
    assert_int_equal(apply_txn_state(f.apply, id(RIGHT), fixture_id(1)), COMMAND_TXN_NONE);
    assert_int_equal(apply_txn_state(f.apply, id(THIRD), fixture_id(1)), COMMAND_TXN_COMMITTED);
    resolve(THIRD, 1, COMMAND_DECIDE_FORGET);
    age(THIRD);
    assert_int_equal(apply_txn_state(f.apply, id(THIRD), fixture_id(1)), COMMAND_TXN_NONE);
    assert_int_equal(records_in(&f), 2);
}

// Returns the first number at or above the middle, which may lack its last digits.
static unsigned long middle_number(void) {
    const size_t prefix_size = SHARD_KEYSPACE_PREFIX_SIZE + strlen("a/long/prefix/");
    char text[] = "00000";
    struct bytes *key = apply_middle_key(f.apply, id(LEFT));
    assert_non_null(key);
    assert_in_range(key->size, prefix_size + 1, prefix_size + strlen(text));
    memcpy(text, key->data + prefix_size, key->size - prefix_size);
    bytes_unref(key);
    return strtoul(text, NULL, 10);
}

// Adjacent keys of one person differ only after the whole address.
static void test_the_middle_keeps_no_whole_address(void **state) {
    (void)state;
    for (unsigned i = 0; i < 31 * 3; i++) {
        char key[48];
        (void)snprintf(key, sizeof(key), "user/%c.name@example.org/%u", 'A' + i / 3, i % 3);
        (void)commit(LEFT, 1 + i, OPS(PUT(key, "1")));
    }
    struct bytes *key = apply_middle_key(f.apply, id(LEFT));
    assert_true(slice_equal(shard_user_key(bytes_slice(key)), SLICE_LITERAL("user/Q")));
    bytes_unref(key);
}

static void test_the_middle_key_halves_small_and_large_shards(void **state) {
    (void)state;
    assert_null(apply_middle_key(f.apply, id(LEFT)));
    (void)commit(LEFT, 1, OPS(PUT("a/long/prefix/00000", "1")));
    (void)commit(LEFT, 2, OPS(PUT("a/long/prefix/00000", "2")));
    assert_null(apply_middle_key(f.apply, id(LEFT)));
    for (unsigned i = 1; i <= 12000; i++) {
        char key[32];
        (void)snprintf(key, sizeof(key), "a/long/prefix/%05u", i);
        (void)commit(LEFT, 2 + i, OPS(PUT(key, "1")));
        if (i == 1) { assert_int_equal(middle_number(), 1); }
        if (i == 100) { assert_in_range(middle_number(), 48, 52); }
    }
    assert_in_range(middle_number(), 5900, 6100);
}

// Goal: a crash may bring a closed space back, so what hides its records stays until the next
// flush.
static void test_a_dead_record_stays_until_its_closed_spaces_are_durably_gone(void **state) {
    (void)state;
    (void)commit(LEFT, 1, OPS(PUT("a", "1")));
    split(LEFT, KEY("m"), RIGHT);
    resolve(RIGHT, 2, COMMAND_DECIDE_ABORT);
    f.clock = hlc_add_us(f.clock, 25 * HOUR_US);
    (void)commit(RIGHT, 3, OPS(PUT("x", "1")));
    apply_flush_begin(f.apply);
    assert_int_equal(engine_flush(f.engine), STATUS_OK);
    (void)apply_collect(f.apply, 1000);
    assert_int_equal(mark_count("apply.space_left"), 1);
    apply_flush_done(f.apply, true);
    assert_int_equal(fixture_compact(&f), 0);
    fixture_flush(&f);
    assert_int_equal(fixture_compact(&f), 1);
}

int main(void) {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_an_entry_counts_in_its_own_epoch_alone),
        TEST(test_a_split_counts_only_while_nothing_is_prepared),
        TEST(test_a_crash_leaves_both_halves_or_the_undivided_shard),
        TEST(test_a_right_half_that_lives_elsewhere_is_erased),
        TEST(test_a_removed_half_leaves_the_other_whole),
        TEST(test_a_shard_that_gives_up_its_first_range_leaves_no_outcomes),
        TEST(test_a_closed_space_goes_if_its_last_user_leaves_during_a_pass),
        TEST(test_the_middle_key_halves_small_and_large_shards),
        TEST(test_the_middle_keeps_no_whole_address),
    };
    const struct CMUnitTest legacy[] = {
        TEST(test_both_halves_know_the_outcomes_and_copy_none),
        TEST(test_snapshots_carry_all_spaces_as_one),
        TEST(test_a_closed_space_goes_when_no_half_needs_it),
        TEST(test_a_committed_record_waits_for_forget_in_one_half),
        TEST(test_a_dead_record_stays_until_its_closed_spaces_are_durably_gone),
    };
    int failed = 0;
    FIXTURE_RUN_BOTH(failed, tests);
    return failed + cmocka_run_group_tests(legacy, NULL, NULL);
}
