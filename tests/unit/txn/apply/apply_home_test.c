// SPDX-License-Identifier: Apache-2.0
// Writes in a home, where they meet prepared transactions, retries and garbage collection.
#include "dataplane/base/checksum.h"
#include "dataplane/base/prng.h"
#include "tests/lib/test.h"
#include "tests/unit/txn/apply/apply_fixture.h"
#include "txn/apply/apply_sweep.h"
#include "txn/command/command_txn.h"
#include "txn/crdt/crdt.h"

#define KEY        SLICE_LITERAL("\x10\0\0\x10n")
#define COUNTER(n) ((struct command_merge){COMMAND_MERGE_COUNTER, .amount = (n)})
#define STOCK(n, op, list)                                                         \
    ((struct command_merge){COMMAND_MERGE_COUNTER, .has_min = true, .amount = (n), \
                            .home_op = (op), .homes = (list)})

static struct fixture f;
static struct buf operation;
static struct buf message;

static int setup(void **state) {
    (void)state;
    fixture_open(&f, sim_engine_create(&(struct sim_engine_options){0}));
    buf_init(&operation, 1 << 16);
    buf_init(&message, 1 << 16);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    fixture_close(&f);
    engine_close(f.engine);
    buf_deinit(&operation);
    buf_deinit(&message);
    return 0;
}

TEST_FIXTURE(setup, teardown);

// A merge without a type is a delete.
static struct slice commit_of(uint64_t id, struct command_merge merge) {
    struct codec_writer w = codec_rewrite(&operation);
    command_merge_encode(&w, &merge);
    const struct command_mutation mutation = {merge.type != 0 ? COMMAND_MERGE : COMMAND_DELETE, KEY,
                                              .value = buf_slice(&operation)};
    w = codec_rewrite(&f.payload);
    command_commit_encode(
        &w, &(struct command_commit){fixture_id(id), .mutation_count = 1, .mutations = &mutation});
    return buf_slice(&f.payload);
}

static enum status run(uint64_t id, struct command_merge merge) {
    const struct slice commit = commit_of(id, merge);
    struct codec_writer w = codec_rewrite(&message);
    command_named_encode(&w, command_commit_name(commit), commit);
    return fixture_apply(&f, 1, buf_slice(&message)).status;
}

static struct command_txn_answer answer_to_message(void) {
    struct codec_reader r;
    struct command_txn_answer answer;
    codec_reader_init(&r, fixture_apply(&f, 1, buf_slice(&message)).payload);
    assert_int_equal(command_txn_answer_decode(&r, &answer), STATUS_OK);
    return answer;
}

static struct command_txn_answer prepare(uint64_t id, struct command_merge merge) {
    const struct slice anchor = KEY;
    struct codec_writer w = codec_rewrite(&message);
    command_prepare_encode(&w, &(struct command_prepare){.txn = fixture_id(id),
                                                         .attempt = {id, 1},
                                                         .begin = f.clock,
                                                         .participant_count = 1,
                                                         .participants = &anchor,
                                                         .part = commit_of(id, merge)});
    return answer_to_message();
}

static void resolve(uint64_t id, struct hlc_ts at) {
    struct codec_writer w = codec_rewrite(&message);
    command_resolve_begin(&w, 1);
    command_resolution_encode(&w, &(struct command_resolution){.txn = fixture_id(id),
                                                               .attempt = {id, 1},
                                                               .begin = at,
                                                               .decision = COMMAND_DECIDE_COMMIT,
                                                               .commit = at});
    assert_int_equal(answer_to_message().state, COMMAND_TXN_COMMITTED);
}

static void assert_value(struct hlc_ts at, const char *expected) {
    struct mvcc_version version;
    f.machine->end(f.machine->ctx);
    assert_int_equal(mvcc_read(apply_reader(f.apply), KEY, at, &version), STATUS_OK);
    assert_true(slice_equal(version.value, slice_from_string(expected)));
}

// Joins a counter that home 1 has incremented by 1 at each timestamp up to `at`.
static void join(uint64_t id, uint64_t known, uint64_t at) {
    struct crdt_share share = {COMMAND_MERGE_COUNTER, 1, {at}, .amounts = {0, (int64_t)at}};
    struct codec_writer w = codec_rewrite(&message);
    crdt_join_encode(&w,
                     &(struct crdt_join){.receiver.of = {HLC_MAX, {known}}, .sender.of[1] = {at}});
    crdt_encode(&w, &(struct crdt){.shares = &share, .share_count = 1});
    assert_int_equal(
        run(id, (struct command_merge){COMMAND_MERGE_REGISTER, .element = buf_slice(&message),
                                       .home_op = COMMAND_HOME_JOIN}),
        STATUS_OK);
}

TEST(test_a_late_merge_is_in_all_newer_versions) {
    join(1, 0, 100);
    const struct hlc_ts early = prepare(2, COUNTER(20)).timestamp;
    assert_int_equal(run(3, COUNTER(3)), STATUS_OK);
    f.machine->end(f.machine->ctx);
    resolve(2, early);
    assert_value(early, "120");
    assert_value(HLC_MAX, "123");
}

TEST(test_limits_count_prepared_merges) {
    assert_int_equal(prepare(1, COUNTER(CRDT_AMOUNT_MAX)).state, COMMAND_TXN_PREPARED);
    const struct command_txn_answer refusal = prepare(2, COUNTER(1));
    assert_int_equal(refusal.reason, COMMAND_REASON_TYPE);
    assert_int_equal(refusal.rejection, COMMAND_REJECTED_HOME_LIMIT);
    assert_int_equal(run(3, COUNTER(-1)), STATUS_OK);
}

TEST(test_a_prepared_sale_holds_its_stock) {
    assert_int_equal(run(1, STOCK(1, COMMAND_HOME_STOCK, 1)), STATUS_OK);
    assert_int_equal(prepare(2, STOCK(-1, COMMAND_HOME_STOCK, 1)).state, COMMAND_TXN_PREPARED);
    assert_int_equal(prepare(3, STOCK(-1, COMMAND_HOME_STOCK, 1)).reason, COMMAND_REASON_LOCKED);
}

TEST(test_only_the_final_attempt_records_a_lack_of_rights) {
    assert_int_equal(run(1, STOCK(4, COMMAND_HOME_STOCK, 3)), STATUS_OK);
    assert_int_equal(run(2, STOCK(-3, COMMAND_HOME_STOCK, 3)), STATUS_ABORTED_RETRY);
    // This reason makes the gateway borrow.
    assert_int_equal(prepare(5, STOCK(-3, COMMAND_HOME_STOCK, 3)).reason, COMMAND_REASON_READ);
    assert_int_equal(run(3, STOCK(-3, COMMAND_HOME_STOCK_FINAL, 3)), STATUS_CONDITION_FAILED);
    assert_int_equal(run(4, STOCK(20, COMMAND_HOME_STOCK, 3)), STATUS_OK);
    assert_int_equal(run(3, STOCK(-3, COMMAND_HOME_STOCK, 3)), STATUS_CONDITION_FAILED);
    assert_int_equal(run(2, STOCK(-3, COMMAND_HOME_STOCK, 3)), STATUS_OK);
    assert_int_equal(run(2, STOCK(-3, COMMAND_HOME_STOCK, 7)), STATUS_OK);
    assert_value(HLC_MAX, "21");
}

static void set_range(void) {
    apply_set_range(f.apply, (struct shard_id){1}, SLICE_LITERAL("\x10\0\0\x10"),
                    SLICE_LITERAL("\x10\0\0\x11"));
}

static void raise_gc(void) {
    struct codec_writer w = codec_rewrite(&message);
    f.closed = f.clock;
    command_retain_encode(&w, &(struct command_retain){COMMAND_RETAIN_FRONTIER, .at = f.clock});
    assert_int_equal(fixture_apply(&f, 1, buf_slice(&message)).status, STATUS_OK);
    f.machine->end(f.machine->ctx);
    fixture_flush(&f);
}

// Leaves a counter that only the store knows of.
static void join_and_restart(void) {
    join(1, 0, 100);
    f.machine->end(f.machine->ctx);
    const struct hlc_ts clock = f.clock;
    fixture_close(&f);
    fixture_open(&f, f.engine);
    f.clock = clock;
    set_range();
}

static void assert_delete_records_the_share(void) {
    assert_int_equal(run(2, (struct command_merge){0}), STATUS_OK);
    join(3, 100, 101);
    assert_value(HLC_MAX, "1");
}

TEST(test_a_delete_finds_shares_after_a_restart) {
    join_and_restart();
    assert_delete_records_the_share();
}

TEST(test_a_delete_finds_shares_after_a_sweep) {
    join_and_restart();
    raise_gc();
    struct apply_sweep *sweep = apply_sweep_begin(f.apply);
    assert_non_null(sweep);
    while (!apply_sweep_is_over(sweep)) {
        (void)apply_sweep_step(sweep);
    }
    apply_sweep_end(f.apply, sweep);
    assert_delete_records_the_share();
}

TEST(test_a_deleted_counter_outlives_garbage_collection) {
    set_range();
    join(1, 0, 100);
    assert_int_equal(run(2, (struct command_merge){0}), STATUS_OK);
    raise_gc();
    assert_int_equal(fixture_compact(&f), 1);
    (void)fixture_compact(&f);
    join(3, 100, 101);
    assert_value(HLC_MAX, "1");
}

// Joins a large item of another home, which has seen some of the earlier writes.
static struct command_merge random_join(struct prng *prng, struct slice data) {
    static const uint8_t types[] = {CRDT_PLAIN, COMMAND_MERGE_REGISTER, COMMAND_MERGE_SET};
    const uint8_t home = (uint8_t)prng_between(prng, 1, 2);
    struct crdt_item item = {types[prng_below(prng, 3)], home, f.clock, data};
    struct crdt_join join = {.receiver.of = {HLC_MAX}};
    for (int i = 0; i < 3; i++) {
        join.sender.of[i].v = f.clock.v - prng_below(prng, 6);
    }
    join.receiver.of[home].v = f.clock.v - prng_below(prng, 4);
    join.news.of[home] = f.clock;
    struct crdt_share share = {COMMAND_MERGE_COUNTER, home, f.clock, .amounts = {0}};
    share.amounts[home] = 7;
    const uint64_t parts = prng_below(prng, 4);
    struct codec_writer w = codec_rewrite(&message);
    crdt_join_encode(&w, &join);
    crdt_encode(&w, &(struct crdt){.items = &item,
                                   .item_count = parts != 0,
                                   .shares = &share,
                                   .share_count = parts == 1});
    return (struct command_merge){COMMAND_MERGE_REGISTER, .element = buf_slice(&message),
                                  .home_op = COMMAND_HOME_JOIN};
}

// An entry keeps only a part of each old version. The hash is what whole versions lead to.
TEST(test_writes_over_large_versions_store_the_same_bytes) {
    struct prng prng;
    prng_init(&prng, 1);
    uint64_t hash = 0;
    f.clock.v = 1000;
    for (uint64_t id = 1; id <= 5000; id++) {
        const uint8_t bytes[2000] = {(uint8_t)prng_below(&prng, 4)};
        const struct slice data = slice_make(bytes, prng_between(&prng, 1, sizeof(bytes)));
        const struct command_merge join = random_join(&prng, data);
        const struct command_merge writes[] = {
            {0},
            COUNTER(1),
            {COMMAND_MERGE_COUNTER, .amount = 2, .resets = true},
            {COMMAND_MERGE_REGISTER, .element = data},
            {COMMAND_MERGE_SET, .element = data},
            {COMMAND_MERGE_SET, .assigns = true},
        };
        const uint64_t choice = prng_below(&prng, 12);
        const enum status st = run(id, choice < 6 ? writes[choice] : join);
        assert_true(st == STATUS_OK || st == STATUS_FAILED_PRECONDITION);
        struct mvcc_version version;
        f.machine->end(f.machine->ctx);
        (void)!mvcc_read_stored(apply_reader(f.apply), KEY, HLC_MAX, &version);
        hash = hash64(version.meta, hash64(version.value, hash + 16UL * st + version.kind));
    }
    assert_int_equal(hash, UINT64_C(0x729CE7CE39B3D83F));
}
