// SPDX-License-Identifier: Apache-2.0
// No answer to a merge depends on an undecided transaction. All requests go to key "a" at node 1,
// its leader. Most cases run twice: the undecided transaction commits, or it aborts.
#include "tests/lib/test.h"
#include "tests/unit/txn/router/router_world.h"
#include "txn/command/command_merge.h"

#include <string.h>

enum { REQUESTS_MAX = 64, DEADLINE_MS = 3000, OLD = 10, MIDDLE = 20, YOUNG = 30 };

struct request {
    struct world_call call;
    struct world_part part;
    struct buf merge;
};

static struct world *world;
static struct request requests[REQUESTS_MAX];
static uint32_t request_count;

static int setup(void **state) {
    (void)state;
    world = world_create_led();
    request_count = 0;
    return 0;
}

static int teardown(void **state) {
    (void)state;
    world_destroy(world);
    for (uint32_t i = 0; i < request_count; i++) {
        world_call_deinit(&requests[i].call);
        buf_deinit(&requests[i].merge);
    }
    return 0;
}

TEST_FIXTURE(setup, teardown);

static void run(void) {
    world_run(world, 30);
}

static struct command_merge add(int64_t amount) {
    return (struct command_merge){COMMAND_MERGE_COUNTER, .amount = amount};
}

static struct command_merge withdraw(int64_t amount) {
    return (struct command_merge){COMMAND_MERGE_COUNTER, .amount = -amount, .has_min = true};
}

static struct command_merge assign(const char *number) {
    return (struct command_merge){COMMAND_MERGE_COUNTER, .element = slice_from_string(number),
                                  .assigns = true};
}

static struct command_merge insert(const char *element) {
    return (struct command_merge){COMMAND_MERGE_SET, .element = slice_from_string(element)};
}

static struct request *new_request(void) {
    assert_true(request_count < REQUESTS_MAX);
    struct request *self = &requests[request_count++];
    *self = (struct request){.part = {.id = request_count, .attempt = 1, .key = KEY("a")}};
    buf_init(&self->merge, COMMAND_MERGE_SIZE_MAX);
    return self;
}

static struct request *new_merge(struct command_merge merge) {
    struct request *self = new_request();
    struct codec_writer w;
    codec_writer_init(&w, &self->merge);
    command_merge_encode(&w, &merge);
    self->part.merges = true;
    self->part.value = buf_slice(&self->merge);
    return self;
}

static struct request *mutate(struct request *self, struct command_mutation mutation) {
    const struct command_commit body = {.mutations = &mutation, .mutation_count = 1};
    world_commit(world_node(world, 1), &self->call, self->part.id, DEADLINE_MS, &body);
    return self;
}

static struct request *commit(struct command_merge merge) {
    struct request *self = new_merge(merge);
    return mutate(self,
                  (struct command_mutation){COMMAND_MERGE, KEY("a"), .value = self->part.value});
}

static struct request *send_prepare(struct request *self, uint64_t begin) {
    self->part.begin.v = hlc_from_wall(1700000000000000).v + begin;
    world_prepare(world_node(world, 1), &self->call, &self->part, DEADLINE_MS);
    return self;
}

static struct request *prepare(struct command_merge merge, uint64_t begin) {
    return send_prepare(new_merge(merge), begin);
}

static void expect(const struct request *self, enum status status) {
    run();
    assert_int_equal(self->call.ended, 1);
    assert_int_equal(self->call.status, status);
}

static void expect_waiting(const struct request *self) {
    run();
    assert_int_equal(self->call.ended, 0);
}

static const struct request *prepared(const struct request *self) {
    expect(self, STATUS_OK);
    assert_int_equal(world_answer(&self->call).state, COMMAND_TXN_PREPARED);
    return self;
}

static void expect_aborted(const struct request *self, enum command_txn_reason reason) {
    expect(self, STATUS_OK);
    assert_int_equal(world_answer(&self->call).state, COMMAND_TXN_ABORTED);
    assert_int_equal(world_answer(&self->call).reason, reason);
}

static void resolve(const struct request *self, bool commits) {
    world_resolve(world_node(world, 1), &new_request()->call, &self->part,
                  commits ? COMMAND_DECIDE_COMMIT : COMMAND_DECIDE_ABORT,
                  commits ? world_answer(&self->call).timestamp : HLC_ZERO);
}

static struct slice value(void) {
    struct request *read = new_request();
    bool found = false;
    world_read(world_node(world, 1), &read->call, KEY("a"), NULL);
    expect(read, STATUS_OK);
    return world_row(&read->call, &found);
}

static void expect_stored(const char *text) {
    assert_true(slice_equal(value(), slice_from_string(text)));
}

// `second` waits until `first` is resolved, and then ends with the status.
static void race(struct command_merge first, bool commits, struct command_merge second,
                 enum status status) {
    const struct request *undecided = prepared(prepare(first, MIDDLE));
    const struct request *waiter = commit(second);
    expect_waiting(waiter);
    resolve(undecided, commits);
    expect(waiter, status);
}

// Regression: a bounded counter refused a withdrawal after the deposit was acknowledged.
TEST(test_merge_withdrawal_waits_for_a_prepared_deposit) {
    race(add(100), false, withdraw(30), STATUS_CONDITION_FAILED);
    race(add(100), true, withdraw(30), STATUS_OK);
    expect_stored("70");
}

// Regression: a withdrawal was refused because of another one that later aborted.
TEST(test_merge_withdrawal_waits_for_a_prepared_withdrawal) {
    expect(commit(add(100)), STATUS_OK);
    race(withdraw(80), false, withdraw(30), STATUS_OK);
    race(withdraw(50), true, withdraw(30), STATUS_CONDITION_FAILED);
    expect_stored("20");
}

// The prepared withdrawal may commit at a later timestamp, where its bound must still hold.
// Regression: a merge could commit ahead of a prepared one and violate its bound.
TEST(test_merge_respects_a_prepared_bound) {
    expect(commit(add(100)), STATUS_OK);
    race(withdraw(80), true, add(-30), STATUS_OK);
    expect_stored("-10");
}

// Regression: an acknowledged merge was lost when a concurrent one hit the 64-bit limit.
TEST(test_merge_overflow_waits) {
    expect(commit(add(INT64_MAX - 10)), STATUS_OK);
    race(add(7), true, add(7), STATUS_FAILED_PRECONDITION);
    race(add(-7), true, add(7), STATUS_OK);
    race(add(3), false, add(3), STATUS_OK);
    expect_stored("9223372036854775807");
}

// Regression: merges of two types on an absent key were both acknowledged; one was lost.
TEST(test_merge_another_type_waits) {
    race(insert("x"), false, add(1), STATUS_OK);
    mutate(new_request(), (struct command_mutation){COMMAND_DELETE, .key = KEY("a")});
    race(insert("x"), true, add(1), STATUS_FAILED_PRECONDITION);
    expect_stored("\1x");
}

// Leaves space for exactly two more elements of one byte.
static void fill_set(void) {
    enum { COUNT = 256, SIZE = SHARD_VALUE_SIZE_MAX / COUNT - 2 };
    uint8_t element[SIZE] = {'a'};
    struct buf set;
    struct codec_writer w;
    buf_init(&set, SHARD_VALUE_SIZE_MAX);
    codec_writer_init(&w, &set);
    for (uint32_t i = 0; i < COUNT; i++) {
        element[1] = (uint8_t)i;
        codec_put_slice(&w, slice_make(element, i == 0 ? SIZE - 4 : SIZE));
    }
    expect(commit((struct command_merge){COMMAND_MERGE_SET, .element = buf_slice(&set),
                                         .assigns = true}),
           STATUS_OK);
    buf_deinit(&set);
}

// Regression: an acknowledged merge was lost when a concurrent one filled the set.
TEST(test_merge_full_set_drops_nothing) {
    fill_set();
    race(insert("ww"), false, insert("x"), STATUS_OK);
    const struct request *last = prepared(prepare(insert("y"), MIDDLE));
    expect(commit(insert("x")), STATUS_OK);
    expect(commit(insert("too long")), STATUS_FAILED_PRECONDITION);
    const struct request *waiter = commit(insert("z"));
    expect_waiting(waiter);
    resolve(last, true);
    expect(waiter, STATUS_FAILED_PRECONDITION);
    const struct slice set = value();
    assert_int_equal(set.size, SHARD_VALUE_SIZE_MAX);
    assert_memory_equal(set.data + set.size - 4, "\1x\1y", 4);
}

// Seven versions of a full set fit the limit.
static void overtake(bool in_flight) {
    fill_set();
    expect(commit(insert("x")), STATUS_OK);
    const struct request *late = prepared(prepare(insert("y"), MIDDLE));
    const struct request *last = NULL;
    for (uint32_t i = 0; i < 7; i++) {
        last = commit(insert("x"));
        if (!in_flight) { expect(last, STATUS_OK); }
    }
    const struct request *waiter = commit(insert("x"));
    expect(last, STATUS_OK);
    expect_waiting(waiter);
    expect_aborted(prepare(insert("x"), YOUNG), COMMAND_REASON_LOCKED);
    resolve(late, true);
    expect(waiter, STATUS_OK);
    const struct slice set = value();
    assert_memory_equal(set.data + set.size - 4, "\1x\1y", 4);
}

TEST(test_merge_overtakes_a_prepared_one_up_to_a_limit) {
    overtake(false);
}

TEST(test_merge_counts_overtaking_merges_in_flight) {
    overtake(true);
}

TEST(test_merge_with_a_certain_result_does_not_wait) {
    expect(commit(add(100)), STATUS_OK);
    const struct request *first = prepare(withdraw(40), OLD);
    const struct request *hopeless = commit(withdraw(101));
    const struct request *second = prepare(withdraw(40), YOUNG);
    expect(commit(withdraw(20)), STATUS_OK);
    expect(hopeless, STATUS_CONDITION_FAILED);
    expect(commit(insert("x")), STATUS_FAILED_PRECONDITION);
    expect_aborted(prepare(withdraw(81), YOUNG), COMMAND_REASON_TYPE);
    assert_int_equal(participant_stats(world_node(world, 1)->participant).locks.waits, 0);
    resolve(prepared(second), true);
    resolve(prepared(first), true);
    expect_stored("0");
}

TEST(test_merge_older_prepare_waits_and_younger_dies) {
    const struct request *deposit = prepared(prepare(add(100), MIDDLE));
    const struct request *older = prepare(withdraw(30), OLD);
    struct request *alone = new_merge(withdraw(30));
    alone->part.alone = true;
    send_prepare(alone, YOUNG);
    const struct request *younger = prepare(withdraw(30), YOUNG);
    expect_aborted(younger, COMMAND_REASON_LOCKED);
    assert_true(slice_equal(world_answer(&younger->call).key, KEY("a")));
    assert_true(txn_id_equal(world_answer(&younger->call).holder, world_txn_id(deposit->part.id)));
    expect_waiting(older);
    expect_waiting(alone);
    resolve(deposit, true);
    prepared(older);
    prepared(alone);
    // The refusal is durable: a late copy does not prepare, although the money is there now.
    struct request *copy = new_request();
    copy->part = younger->part;
    expect_aborted(send_prepare(copy, YOUNG), COMMAND_REASON_SUPERSEDED);
}

// The second copy is refused at the leader while the first is in flight.
TEST(test_merge_refusal_spares_a_prepared_copy) {
    commit(add(100));
    const struct request *first = prepare(withdraw(30), YOUNG);
    prepare(add(1), OLD);
    struct request *copy = new_request();
    copy->part = first->part;
    prepared(send_prepare(copy, YOUNG));
    prepared(first);
}

TEST(test_merge_counts_merges_in_flight) {
    expect(commit(add(100)), STATUS_OK);
    const struct request *undecided = prepare(withdraw(40), MIDDLE);
    const struct request *fits = commit(withdraw(40));
    const struct request *waiter = commit(withdraw(40));
    expect(fits, STATUS_OK);
    expect_waiting(waiter);
    resolve(prepared(undecided), false);
    expect(waiter, STATUS_OK);
    expect_stored("20");
}

// The store still shows 100, but the withdrawal will find only the deposit.
TEST(test_merge_counts_overwrites_in_flight) {
    const struct command_mutation overwrites[] = {
        {COMMAND_DELETE, .key = KEY("a")}, {COMMAND_DELETE_RANGE, KEY("a"), .value = KEY("b")}};
    for (uint32_t i = 0; i < 2; i++) {
        expect(commit(assign("100")), STATUS_OK);
        mutate(new_request(), overwrites[i]);
        const struct request *deposit = prepare(add(50), MIDDLE);
        const struct request *waiter = commit(withdraw(30));
        expect_waiting(waiter);
        resolve(prepared(deposit), true);
        expect(waiter, STATUS_OK);
        expect_stored("20");
    }
}

// Both prepares meet a lock at the leader, but none in the log.
TEST(test_merge_behind_a_lock_that_is_being_released) {
    expect(commit(add(100)), STATUS_OK);
    resolve(prepared(prepare(assign("0"), OLD)), true);
    const struct request *deposit = prepare(add(50), MIDDLE);
    expect_aborted(prepare(withdraw(30), YOUNG), COMMAND_REASON_LOCKED);
    prepared(deposit);
}

TEST(test_merge_waits_on_a_key_that_has_expired) {
    const struct command_mutation put = {COMMAND_PUT, KEY("a"), SLICE_LITERAL("plain"),
                                         .expiry = {COMMAND_EXPIRES_AFTER, .ttl_ms = 100}};
    expect(mutate(new_request(), put), STATUS_OK);
    world_run(world, 1000);
    race(add(100), true, withdraw(30), STATUS_OK);
}

// Short enough that nothing prepared is recovered before the expiry.
enum { TTL_MS = 250 };

static struct command_merge increment(int64_t amount, uint64_t ttl_ms) {
    return (struct command_merge){
        COMMAND_MERGE_COUNTER, .amount = amount, .returns = true,
        .expiry = {ttl_ms != 0 ? COMMAND_EXPIRES_AFTER : COMMAND_EXPIRES_NEVER, .ttl_ms = ttl_ms}};
}

static struct command_counter returned(const struct request *self) {
    expect(self, STATUS_OK);
    const struct command_outcome outcome = world_outcome(&self->call);
    assert_int_equal(outcome.counters.count, 1);
    return outcome.counters.items[0];
}

TEST(test_increment_waits_for_prepared_merges) {
    const struct request *undecided = prepared(prepare(add(100), MIDDLE));
    const struct request *waiter = commit(increment(1, 0));
    expect_waiting(waiter);
    resolve(undecided, true);
    assert_int_equal(returned(waiter).value, 101);
}

TEST(test_increment_second_creator_keeps_the_first_expiry) {
    const struct request *first = prepared(prepare(increment(1, 60000), MIDDLE));
    const struct request *second = commit(increment(1, 90000));
    expect_waiting(second);
    resolve(first, true);
    assert_int_equal(returned(second).value, 2);
    expect(commit(add(1)), STATUS_OK);
    assert_int_equal(returned(commit(increment(1, 0))).expires.v,
                     hlc_add_us(world_answer(&first->call).timestamp, 60000000).v);
}

TEST(test_increment_rejects_a_ttl_for_a_permanent_counter) {
    race(add(5), true, increment(1, TTL_MS), STATUS_FAILED_PRECONDITION);
    world_run(world, TTL_MS);
    expect_stored("5");
}

TEST(test_merge_resolved_late_stays_before_the_expiry) {
    expect(commit(increment(1, TTL_MS)), STATUS_OK);
    const struct hlc_ts expires = returned(commit(increment(1, TTL_MS))).expires;
    const struct request *late = prepared(prepare(add(10), MIDDLE));
    assert_int_equal(world_answer(&late->call).until.v, expires.v);
    world_run(world, TTL_MS);
    expect(commit(add(100)), STATUS_OK);
    resolve(late, true);
    expect_stored("100");
}

TEST(test_merge_bounds_hold_on_both_sides_of_the_expiry) {
    expect(commit(increment(100, TTL_MS)), STATUS_OK);
    race(withdraw(80), false, withdraw(30), STATUS_OK);
    world_run(world, TTL_MS);
    race(add(50), true, withdraw(30), STATUS_OK);
    expect_stored("20");
}
