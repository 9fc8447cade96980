// SPDX-License-Identifier: Apache-2.0
// The leader limits what one entry stores. At 128 MiB, an entry may change 16 large sets.
#include "tests/lib/test.h"
#include "tests/unit/txn/router/router_world.h"
#include "txn/command/command_merge.h"
#include "txn/crdt/crdt.h"

#include <string.h>

enum { SETS = 17, HOME_KEYS = 300, CALLS_MAX = 128, DEADLINE_MS = 3000, KEY_SIZE = 6 };

static struct world *world;
static struct world_call calls[CALLS_MAX];
static uint32_t call_count;
static struct hlc_ts prepared_at[CALLS_MAX];  // by id

static int setup(void **state) {
    (void)state;
    world_memory_mb = 128;
    world = world_create_led();
    call_count = 0;
    return 0;
}

static int teardown(void **state) {
    (void)state;
    world_destroy(world);
    for (uint32_t i = 0; i < call_count; i++) {
        world_call_deinit(&calls[i]);
    }
    return 0;
}

TEST_FIXTURE(setup, teardown);

static struct slice key(uint32_t set) {
    static uint8_t keys[2 * SETS][KEY_SIZE];
    memcpy(keys[set], KEY("a").data, KEY_SIZE - 1);
    keys[set][KEY_SIZE - 1] = (uint8_t)set;
    return slice_make(keys[set], KEY_SIZE);
}

static struct codec_writer writer(struct buf *buf) {
    buf_init(buf, 2 << 20);
    return codec_rewrite(buf);
}

static struct world_call *submit(enum command_kind kind, struct buf payload) {
    assert_true(call_count < CALLS_MAX);
    struct world_call *call = &calls[call_count++];
    world_send(world_node(world, 1), call, kind, key(0), buf_slice(&payload));
    buf_deinit(&payload);
    return call;
}

static const struct world_call *expect(const struct world_call *call, enum status status) {
    for (uint32_t ms = 0; call->ended == 0 && ms < DEADLINE_MS; ms++) {
        world_run(world, 1);
    }
    assert_int_equal(call->status, status);
    return call;
}

static struct buf merges(uint64_t id, uint32_t first, uint32_t count, struct command_merge merge) {
    struct buf value;
    struct codec_writer w = writer(&value);
    command_merge_encode(&w, &merge);
    struct command_mutation mutations[SETS];
    for (uint32_t i = 0; i < count; i++) {
        mutations[i] =
            (struct command_mutation){COMMAND_MERGE, key(first + i), .value = buf_slice(&value)};
    }
    struct buf out;
    w = writer(&out);
    command_commit_encode(&w, &(struct command_commit){.txn = world_txn_id(id),
                                                       .mutations = mutations,
                                                       .mutation_count = count});
    buf_deinit(&value);
    return out;
}

static struct buf inserts(uint64_t id, uint32_t first, uint32_t count) {
    return merges(id, first, count,
                  (struct command_merge){COMMAND_MERGE_SET, .element = SLICE_LITERAL("x")});
}

static struct world_call *fill(uint32_t set) {
    uint8_t element[4090] = {0};
    struct buf value;
    struct codec_writer w = writer(&value);
    for (uint32_t i = 0; i < 256; i++) {
        element[0] = (uint8_t)i;
        codec_put_slice(&w, slice_make(element, sizeof(element)));
    }
    const struct command_merge assign = {COMMAND_MERGE_SET, .element = buf_slice(&value),
                                         .assigns = true};
    struct world_call *call = submit(COMMAND_COMMIT, merges(1000 + set, set, 1, assign));
    buf_deinit(&value);
    return call;
}

static void fill_first(uint32_t count) {
    for (uint32_t i = 0; i < count; i++) {
        expect(fill(i), STATUS_OK);
    }
}

static struct world_call *commit(uint64_t id, uint32_t first, uint32_t count) {
    return submit(COMMAND_COMMIT, inserts(id, first, count));
}

static struct hlc_ts begin(void) {
    return hlc_from_wall(1700000000000000);
}

static struct world_call *prepare(uint64_t id, uint32_t first, uint32_t count) {
    const struct slice anchors[] = {key(first), KEY("other")};
    struct buf part = inserts(id, first, count);
    struct buf payload;
    struct codec_writer w = writer(&payload);
    command_prepare_encode(&w, &(struct command_prepare){.txn = world_txn_id(id),
                                                         .attempt = {1, 0},
                                                         .begin = begin(),
                                                         .request_hash = id,
                                                         .participant_count = 2,
                                                         .participants = anchors,
                                                         .part = buf_slice(&part)});
    buf_deinit(&part);
    return submit(COMMAND_PREPARE, payload);
}

static void expect_prepared(uint64_t id, uint32_t first, uint32_t count) {
    const struct command_txn_answer answer =
        world_answer(expect(prepare(id, first, count), STATUS_OK));
    assert_int_equal(answer.state, COMMAND_TXN_PREPARED);
    prepared_at[id] = answer.timestamp;
}

// Commits the ids from 1 to `last` in one request, and returns how many were answered.
static uint32_t resolve(uint32_t last) {
    struct buf payload;
    struct codec_writer w = writer(&payload);
    command_resolve_begin(&w, last);
    for (uint32_t id = 1; id <= last; id++) {
        command_resolution_encode(&w,
                                  &(struct command_resolution){.txn = world_txn_id(id),
                                                               .attempt = {1, 0},
                                                               .begin = begin(),
                                                               .decision = COMMAND_DECIDE_COMMIT,
                                                               .commit = prepared_at[id]});
    }
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&expect(submit(COMMAND_RESOLVE, payload), STATUS_OK)->result));
    uint32_t count = 0;
    for (struct command_txn_answer it; command_txn_answer_decode(&r, &it) == STATUS_OK; count++) {
        assert_int_equal(it.state, COMMAND_TXN_COMMITTED);
    }
    return count;
}

TEST(test_too_many_large_sets_are_refused) {
    fill_first(SETS);
    assert_non_null(strstr(expect(commit(1, 0, SETS), STATUS_RESOURCE_EXHAUSTED)->detail,
                           "16 MiB on one shard; change fewer sets per commit"));
    expect(prepare(2, 0, SETS), STATUS_RESOURCE_EXHAUSTED);
    expect(commit(3, 0, SETS - 1), STATUS_OK);
}

TEST(test_a_retry_gets_its_outcome_after_the_sets_grew) {
    const struct hlc_ts first = expect(commit(2, 0, SETS), STATUS_OK)->certificate.timestamp;
    fill_first(SETS - 1);
    fill(SETS - 1);  // still in flight when the prepare is admitted
    expect_prepared(1, 0, SETS);
    expect_prepared(1, 0, SETS);
    assert_int_equal(resolve(1), 1);
    assert_int_equal(world_answer(expect(prepare(1, 0, SETS), STATUS_OK)).state,
                     COMMAND_TXN_COMMITTED);
    assert_int_equal(expect(commit(2, 0, SETS), STATUS_OK)->certificate.timestamp.v, first.v);
}

TEST(test_sets_are_measured_although_no_cache_holds_them_all) {
    const struct hlc_ts first = expect(commit(1, 0, SETS), STATUS_OK)->certificate.timestamp;
    fill_first(SETS);
    world_make_cold(world);
    expect(commit(2, 0, SETS), STATUS_RESOURCE_EXHAUSTED);
    assert_int_equal(expect(commit(1, 0, SETS), STATUS_OK)->certificate.timestamp.v, first.v);
    expect(commit(3, 0, SETS - 1), STATUS_OK);
}

TEST(test_resolutions_are_spread_over_entries) {
    fill_first(2 * SETS - 1);
    fill(2 * SETS - 1);  // still in flight, so the first transaction alone exceeds the limit
    expect_prepared(1, SETS, SETS);
    expect_prepared(2, 0, 12);
    for (uint32_t id = 3; id <= 7; id++) {
        expect_prepared(id, 9 + id, 1);
    }
    assert_int_equal(resolve(7), 1);
    assert_int_equal(resolve(7), 6);
    assert_int_equal(resolve(7), 7);
}

TEST(test_late_resolutions_count_newer_versions_once) {
    fill_first(13);
    expect_prepared(1, 0, 1);
    expect_prepared(2, 0, 1);
    expect_prepared(3, 1, 11);
    expect_prepared(4, 12, 1);
    for (uint32_t id = 5; id <= 7; id++) {
        expect(commit(id, 0, 1), STATUS_OK);
    }
    assert_int_equal(resolve(4), 3);
    assert_int_equal(resolve(4), 4);
}

// Regression: merges in flight could overtake a transaction by 8 MiB on each of its sets.
TEST(test_the_sets_of_a_transaction_share_the_rewrite_limit) {
    fill_first(4);
    expect_prepared(1, 0, 4);
    const struct world_call *first = &calls[call_count];
    for (uint32_t i = 0; i < 12; i++) {
        commit(2 + i, i % 4, 1);
    }
    world_run(world, 30);
    uint32_t ended = 0;
    for (uint32_t i = 0; i < 12; i++) {
        ended += first[i].ended;
    }
    assert_int_equal(ended, 8);
    assert_int_equal(resolve(1), 1);
    expect(&first[11], STATUS_OK);
}

// Applies the mutation to `count` keys of a home.
static struct world_call *write_home(uint32_t first, uint32_t count,
                                     struct command_mutation mutation) {
    uint8_t keys[HOME_KEYS][KEY_SIZE];
    struct command_mutation mutations[HOME_KEYS];
    for (uint32_t i = 0; i < count; i++) {
        const uint8_t name[] = {
            0x10, 0, 0, 0x10, (uint8_t)((first + i) >> 8), (uint8_t)(first + i)};
        mutations[i] = mutation;
        mutations[i].key = slice_make(memcpy(keys[i], name, KEY_SIZE), KEY_SIZE);
    }
    struct buf payload;
    struct codec_writer w = writer(&payload);
    command_commit_encode(&w, &(struct command_commit){.txn = world_txn_id(1 + call_count),
                                                       .mutations = mutations,
                                                       .mutation_count = count});
    struct world_call *call = &calls[call_count++];
    world_send(world_node(world, 2), call, COMMAND_COMMIT, KEY("other"), buf_slice(&payload));
    buf_deinit(&payload);
    return call;
}

// Joins the state of a home that has seen this one's writes up to `seen`.
static struct world_call *join_state(uint32_t first, uint32_t count, struct hlc_ts seen,
                                     const struct crdt *state) {
    struct buf operand;
    struct codec_writer w = writer(&operand);
    crdt_join_encode(&w, &(struct crdt_join){.receiver.of = {HLC_MAX}, .sender.of = {seen, {1}}});
    crdt_encode(&w, state);
    struct buf value;
    w = writer(&value);
    command_merge_encode(&w, &(struct command_merge){COMMAND_MERGE_REGISTER,
                                                     .element = buf_slice(&operand),
                                                     .home_op = COMMAND_HOME_JOIN});
    struct world_call *call = write_home(
        first, count, (struct command_mutation){COMMAND_MERGE, .value = buf_slice(&value)});
    buf_deinit(&value);
    buf_deinit(&operand);
    return call;
}

static struct world_call *join(uint32_t count, struct hlc_ts seen) {
    return join_state(0, count, seen, &(struct crdt){0});
}

TEST(test_a_counter_counts_the_values_that_it_hides) {
    static const uint8_t hidden[60000];
    struct buf value;
    struct codec_writer w = writer(&value);
    command_merge_encode(&w, &(struct command_merge){COMMAND_MERGE_COUNTER, .amount = 1});
    const struct command_mutation add = {COMMAND_MERGE, .value = buf_slice(&value)};
    expect(write_home(0, HOME_KEYS, add), STATUS_OK);
    struct crdt other = {0};
    crdt_apply(&other,
               &(struct crdt_write){2, {1}, COMMAND_PUT, .value = {hidden, sizeof(hidden)}});
    for (uint32_t first = 0; first < HOME_KEYS; first += 15) {
        expect(join_state(first, 15, HLC_ZERO, &other), STATUS_OK);
    }
    expect(write_home(0, HOME_KEYS, add), STATUS_RESOURCE_EXHAUSTED);
    expect(write_home(0, HOME_KEYS / 2, add), STATUS_OK);
    crdt_deinit(&other);
    buf_deinit(&value);
}

TEST(test_a_join_counts_the_values_that_it_keeps) {
    static const uint8_t value[60000];
    const struct command_mutation put = {COMMAND_PUT, .value = {value, sizeof(value)}};
    struct hlc_ts last = HLC_ZERO;
    for (uint32_t first = 0; first < HOME_KEYS; first += 15) {
        last = expect(write_home(first, 15, put), STATUS_OK)->certificate.timestamp;
    }
    expect(join(HOME_KEYS, HLC_ZERO), STATUS_INVALID_ARGUMENT);
    expect(join(HOME_KEYS / 2, HLC_ZERO), STATUS_OK);
    expect(join(HOME_KEYS, last), STATUS_OK);
}
