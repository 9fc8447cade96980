// SPDX-License-Identifier: Apache-2.0
// The rules of docs/internals/protocols/followers.md.
#include "txn/apply/apply_follower.h"

#include "tests/lib/test.h"
#include "tests/unit/txn/apply/apply_fixture.h"

#define ONE       ((struct shard_id){1})
#define SECOND_US UINT64_C(1000000)
#define HOUR_US   (3600 * SECOND_US)

static struct fixture f;

static void open_store(struct engine *engine) {
    const struct hlc_ts clock = hlc_larger(f.clock, hlc_from_wall(100 * HOUR_US));
    const uint64_t next_id = f.next_id;
    fixture_open(&f, engine);
    f.clock = clock;
    f.next_id = next_id;
    apply_set_range(f.apply, ONE, SLICE_LITERAL("\0\0\0\1"), SLICE_LITERAL("\0\0\0\2"));
}

static int setup(void **state) {
    (void)state;
    f = (struct fixture){0};
    open_store(sim_engine_create(&(struct sim_engine_options){0}));
    return 0;
}

static int teardown(void **state) {
    (void)state;
    fixture_close(&f);
    engine_close(f.engine);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static void restart(void) {
    fixture_flush(&f);
    fixture_close(&f);
    sim_engine_crash_at(f.engine, sim_engine_durable(f.engine));
    open_store(f.engine);
}

static struct hlc_ts write_later(uint64_t after_us) {
    f.clock = hlc_add_us(f.clock, after_us);
    const struct command_outcome outcome = fixture_run(&f, 1, OPS(PUT("a", "1")));
    f.machine->end(f.machine->ctx);
    return outcome.timestamp;
}

static enum status apply_order(struct command_retain order) {
    struct codec_writer w = codec_rewrite(&f.payload);
    command_retain_encode(&w, &order);
    f.closed = f.clock;
    const enum status st = fixture_apply(&f, 1, buf_slice(&f.payload)).status;
    f.machine->end(f.machine->ctx);
    return st;
}

static struct command_retain order_for(enum command_retain_action action,
                                       struct command_follower follower) {
    return (struct command_retain){action,  follower.at,          follower.id,
                                   HOUR_US, .follower = follower, .lease_us = SECOND_US};
}

#define CLAIM(...) \
    apply_order(order_for(COMMAND_RETAIN_CLAIM, (struct command_follower){__VA_ARGS__}))
#define SAVE(...) \
    apply_order(order_for(COMMAND_RETAIN_SAVE, (struct command_follower){__VA_ARGS__}))

static enum status hold(enum command_retain_action action, struct hlc_ts as_of, struct hlc_ts at) {
    return apply_order((struct command_retain){action, .hold = {as_of, at, .journal = HLC_MAX}});
}

static uint64_t collect(void) {
    assert_int_equal(apply_order((struct command_retain){COMMAND_RETAIN_FRONTIER, .at = f.clock}),
                     STATUS_OK);
    return apply_gc(f.apply, ONE).v;
}

static const struct command_held *held(void) {
    return apply_held(f.apply, ONE);
}

TEST(test_the_oldest_follower_holds_the_threshold_until_it_leaves) {
    const struct hlc_ts first = write_later(1);
    const struct hlc_ts second = write_later(1);
    const struct hlc_ts third = write_later(1);
    assert_int_equal(CLAIM(2, .at = first), STATUS_OK);
    assert_int_equal(CLAIM(1, .at = third), STATUS_OK);
    assert_int_equal(collect(), first.v);
    assert_int_equal(SAVE(2, .at = second), STATUS_OK);
    restart();
    assert_int_equal(collect(), second.v);
    assert_int_equal(CLAIM(3, .at = first), STATUS_SNAPSHOT_TOO_OLD);
    assert_int_equal(apply_order((struct command_retain){COMMAND_RETAIN_UNPIN, .id = 2}),
                     STATUS_OK);
    restart();
    assert_int_equal(SAVE(2, .at = third), STATUS_SNAPSHOT_TOO_OLD);
    assert_int_equal(collect(), third.v);
    assert_false(apply_follower_has_expired(f.apply, ONE, f.clock));
    const struct hlc_ts last = write_later(HOUR_US);
    assert_true(apply_follower_has_expired(f.apply, ONE, f.clock));
    assert_int_equal(collect(), last.v);
    assert_int_equal(held()->followers.count, 0);
}

TEST(test_a_record_keeps_its_range_and_never_moves_back) {
    const struct hlc_ts first = write_later(1);
    const struct hlc_ts second = write_later(1);
    assert_int_equal(CLAIM(1, second, .state = SLICE_LITERAL("kept")), STATUS_OK);
    assert_int_equal(CLAIM(1, second, .end = SLICE_LITERAL("m")), STATUS_INVALID_ARGUMENT);
    assert_int_equal(SAVE(1, .at = first), STATUS_SNAPSHOT_TOO_OLD);
    struct command_retain resume =
        order_for(COMMAND_RETAIN_CLAIM, (struct command_follower){1, .at = f.clock});
    resume.resumes = true;
    assert_int_equal(apply_order(resume), STATUS_OK);
    const struct command_follower *stored = &held()->followers.items[0].follower;
    assert_int_equal(stored->at.v, second.v);
    assert_true(slice_equal(stored->state, SLICE_LITERAL("kept")));
}

TEST(test_a_rival_needs_a_higher_fence_or_the_end_of_the_lease) {
    assert_int_equal(CLAIM(1, .fence = 5, .process = 1), STATUS_OK);
    assert_int_equal(CLAIM(1, .fence = 5, .process = 2), STATUS_ALREADY_EXISTS);
    assert_int_equal(CLAIM(1, .process = 2), STATUS_ALREADY_EXISTS);
    assert_int_equal(CLAIM(1, .process = 0), STATUS_OK);
    assert_int_equal(SAVE(1, .fence = 5, .process = 1), STATUS_OK);
    assert_int_equal(CLAIM(1, .fence = 6, .process = 2), STATUS_OK);
    assert_int_equal(SAVE(1, .process = 1), STATUS_FAILED_PRECONDITION);
    (void)write_later(SECOND_US);
    assert_int_equal(CLAIM(1, .fence = 5, .process = 1), STATUS_FAILED_PRECONDITION);
    assert_int_equal(CLAIM(1, .process = 3), STATUS_OK);
    assert_int_equal(SAVE(1, .fence = 6, .process = 2), STATUS_FAILED_PRECONDITION);
}

TEST(test_a_record_replaces_its_pin_for_good) {
    const struct command_retain pin = {COMMAND_RETAIN_PIN, write_later(1), 1, HOUR_US,
                                       .effects = true};
    struct command_retain claim =
        order_for(COMMAND_RETAIN_CLAIM, (struct command_follower){1, pin.at, .effects = true});
    claim.until_min.v = 1;
    assert_int_equal(apply_order(claim), STATUS_SNAPSHOT_TOO_OLD);
    assert_int_equal(apply_order(pin), STATUS_OK);
    const struct hlc_ts journal = held()->journal.after;
    assert_int_equal(apply_order(claim), STATUS_OK);
    assert_int_equal(held()->pin_count, 0);
    assert_int_not_equal(journal.v, 0);
    assert_int_equal(held()->journal.after.v, journal.v);
    assert_int_equal(apply_order(pin), STATUS_FAILED_PRECONDITION);
}

TEST(test_a_keyspace_has_a_bounded_number_of_followers) {
    for (uint64_t id = 1; id <= COMMAND_FOLLOWERS_MAX; id++) {
        assert_int_equal(CLAIM(.id = id), STATUS_OK);
    }
    assert_int_equal(CLAIM(.id = 5000), STATUS_RESOURCE_EXHAUSTED);
    assert_int_equal(CLAIM(.id = 1), STATUS_OK);
    assert_int_equal(
        apply_order((struct command_retain){COMMAND_RETAIN_PIN, .id = 5000, .ttl_us = HOUR_US}),
        STATUS_OK);
}

TEST(test_a_copy_from_before_a_claim_releases_nothing) {
    const struct hlc_ts first = write_later(1);
    const struct hlc_ts claimed = write_later(1);
    const struct hlc_ts last = write_later(1);
    assert_int_equal(hold(COMMAND_RETAIN_HOLD, claimed, first), STATUS_OK);
    assert_int_equal(hold(COMMAND_RETAIN_MOVE, first, HLC_MAX), STATUS_OK);
    assert_int_equal(collect(), first.v);
    assert_int_equal(hold(COMMAND_RETAIN_MOVE, claimed, last), STATUS_OK);
    assert_int_equal(collect(), last.v);
    assert_int_equal(hold(COMMAND_RETAIN_HOLD, last, first), STATUS_SNAPSHOT_TOO_OLD);
}

static bool is_due(struct hlc_ts at) {
    return apply_hold_is_due(f.apply, ONE, &(struct command_hold){f.clock, at, .journal = HLC_MAX},
                             HOUR_US);
}

TEST(test_an_idle_shard_moves_its_hold_only_for_a_reason) {
    const struct hlc_ts written = write_later(1);
    const struct hlc_ts later = hlc_add_us(written, HOUR_US);
    assert_int_equal(hold(COMMAND_RETAIN_HOLD, written, written), STATUS_OK);
    assert_false(is_due(later));
    assert_true(is_due(HLC_MAX));
    const struct hlc_ts again = write_later(1);
    assert_true(is_due(later));
    assert_false(is_due(f.clock));
    assert_int_equal(collect(), written.v);  // as a purge or a merge asks for
    assert_true(is_due(again));
}

static enum status check(enum command_retain_action action, uint64_t id, struct hlc_ts at,
                         struct hlc_ts other) {
    return apply_order((struct command_retain){action, at, id, .until_min = other});
}

TEST(test_a_shard_remembers_that_it_lacked_a_completed_check) {
    const struct hlc_ts first = write_later(1);
    const struct hlc_ts lost = write_later(1);
    assert_int_equal(check(COMMAND_RETAIN_CHECK, 1, first, HLC_ZERO), STATUS_OK);
    assert_int_equal(check(COMMAND_RETAIN_CHECK, 1, first, first), STATUS_OK);
    assert_int_equal(held()->checks.missed.v, 0);
    assert_int_equal(check(COMMAND_RETAIN_CHECK, 1, f.clock, lost), STATUS_OK);
    assert_int_equal(check(COMMAND_RETAIN_CHECK, 2, f.clock, lost), STATUS_OK);
    restart();
    assert_int_equal(held()->checks.missed.v, lost.v);
}

TEST(test_a_missed_check_stops_the_earlier_followers_until_they_start_over) {
    const struct hlc_ts at = write_later(1);
    assert_int_equal(CLAIM(1, .at = at), STATUS_OK);
    assert_int_equal(CLAIM(2, .at = at), STATUS_OK);
    const struct hlc_ts lost = f.clock;
    assert_int_equal(check(COMMAND_RETAIN_CHECKED, 2, lost, HLC_ZERO), STATUS_OK);
    assert_int_equal(CLAIM(3, .at = at), STATUS_OK);
    assert_int_equal(check(COMMAND_RETAIN_CHECKED, 3, f.clock, lost), STATUS_OK);
    restart();
    assert_int_equal(check(COMMAND_RETAIN_CHECKED, 1, f.clock, HLC_ZERO), STATUS_SNAPSHOT_TOO_OLD);
    assert_int_equal(SAVE(2, .at = f.clock), STATUS_SNAPSHOT_TOO_OLD);
    assert_int_equal(CLAIM(2, .at = f.clock), STATUS_SNAPSHOT_TOO_OLD);
    assert_int_equal(CLAIM(.id = 2), STATUS_OK);
    struct command_retain old_chain =
        order_for(COMMAND_RETAIN_CLAIM, (struct command_follower){2, .at = at});
    old_chain.until_min = at;
    assert_int_equal(apply_order(old_chain), STATUS_SNAPSHOT_TOO_OLD);
    assert_int_equal(SAVE(2, .at = f.clock), STATUS_OK);
}
