// SPDX-License-Identifier: Apache-2.0
// Which entries in flight a read may pass, and which prepares and commits the leader refuses as
// stale. Node 1 leads the shard.
#include "dataplane/base/mark.h"
#include "tests/lib/test.h"
#include "tests/unit/txn/router/router_world.h"
#include "txn/command/command_merge.h"

enum { CALLS_MAX = 32, DEADLINE_MS = 5000 };

static struct world *world;
static struct world_node *leader;
static struct world_call calls[CALLS_MAX];
static uint32_t call_count;

static struct world_call *next_call(void) {
    assert_true(call_count < CALLS_MAX);
    return &calls[call_count++];
}

static void run(void) {
    world_run(world, 8);
}

static struct hlc_ts now(void) {
    return hlc_now(&leader->hlc, env_wall_us(&leader->env));
}

static void mutate(struct command_mutation mutation) {
    struct world_call *call = next_call();
    world_commit(leader, call, call_count, DEADLINE_MS,
                 &(struct command_commit){.mutations = &mutation, .mutation_count = 1});
    run();
}

static void put(struct slice key) {
    mutate((struct command_mutation){COMMAND_PUT, key, .value = SLICE_LITERAL("x")});
}

static int setup(void **state) {
    (void)state;
    world = world_create_led();
    leader = world_node(world, 1);
    call_count = 0;
    put(KEY("a"));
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

static void hang_disks(bool hang) {
    for (uint32_t id = 1; id <= WORLD_REPLICAS; id++) {
        world_node(world, id)->disk_hangs = hang;
    }
    run();
}

static struct world_call *read_now(struct slice key) {
    struct world_call *call = next_call();
    world_read(leader, call, key, &(struct command_read){.snapshot.at = now()});
    run();
    return call;
}

static bool has_row(const struct world_call *call) {
    assert_int_equal(call->ended, 1);
    assert_int_equal(call->status, STATUS_OK);
    bool found = false;
    (void)world_row(call, &found);
    return found;
}

static struct world_part part_of(uint64_t id, struct slice key) {
    return (struct world_part){id, 1, now(), key, SLICE_LITERAL("y"), .home = true};
}

static struct world_call *prepare(struct world_part part) {
    struct world_call *call = next_call();
    world_prepare(leader, call, &part, DEADLINE_MS);
    run();
    return call;
}

static void commit(struct world_part part, const struct world_call *prepared) {
    assert_int_equal(world_answer(prepared).state, COMMAND_TXN_PREPARED);
    world_resolve(leader, next_call(), &part, COMMAND_DECIDE_COMMIT,
                  world_answer(prepared).timestamp);
    run();
}

TEST(test_pass_only_writes_of_other_keys) {
    const struct world_part resolved = part_of(100, KEY("c"));
    const struct world_part proposed = part_of(101, KEY("d"));
    const struct world_call *first = prepare(resolved);
    put(KEY("f"));
    hang_disks(true);
    put(KEY("b"));
    commit(resolved, first);
    const struct world_call *second = prepare(proposed);
    mutate((struct command_mutation){COMMAND_DELETE_RANGE, KEY("e"), .value = KEY("g")});
    const struct hlc_ts before = now();
    const struct world_call *passing = read_now(KEY("a"));
    assert_true(has_row(passing));
    assert_int_equal(mark_count("participant.read_passes_writes"), 1);
    assert_true(hlc_before(before, passing->certificate.timestamp));
    const struct world_call *of_put = read_now(KEY("b"));
    const struct world_call *of_resolved = read_now(KEY("c"));
    const struct world_call *of_proposed = read_now(KEY("d"));
    const struct world_call *of_range = read_now(KEY("f"));
    hang_disks(false);
    commit(proposed, second);
    world_run(world, 200);
    assert_true(has_row(of_put));
    assert_true(has_row(of_resolved));
    assert_true(has_row(of_proposed));
    assert_false(has_row(of_range));
}

TEST(test_pass_keeps_timestamps_of_strong_reads_in_order) {
    struct world_call *call = next_call();
    hang_disks(true);
    put(KEY("b"));
    world_read(leader, call, KEY("a"), &(struct command_read){.snapshot.at_least = now()});
    run();
    assert_int_equal(call->ended, 0);  // the next plain read would be served below the put
    hang_disks(false);
    assert_true(has_row(call));
}

TEST(test_pass_no_merge_of_the_key) {
    struct buf merge;
    buf_init(&merge, COMMAND_MERGE_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&merge);
    command_merge_encode(&w, &(struct command_merge){COMMAND_MERGE_COUNTER, .amount = 1});
    struct world_part part = part_of(100, KEY("c"));
    part.merges = true;
    part.value = buf_slice(&merge);
    hang_disks(true);
    mutate((struct command_mutation){COMMAND_MERGE, KEY("b"), .value = part.value});
    const struct world_call *prepared = prepare(part);
    const struct world_call *of_commit = read_now(KEY("b"));
    const struct world_call *of_prepare = read_now(KEY("c"));
    hang_disks(false);
    commit(part, prepared);
    buf_deinit(&merge);
    assert_true(has_row(of_commit));
    assert_true(has_row(of_prepare));
}

TEST(test_pass_nothing_before_an_expiry) {
    mutate((struct command_mutation){COMMAND_PUT, KEY("a"),
                                     .expiry = {COMMAND_EXPIRES_AFTER, .ttl_ms = 50}});
    hang_disks(true);
    put(KEY("b"));
    world_run(world, 50);
    const struct world_call *call = read_now(KEY("a"));
    assert_int_equal(call->ended, 0);
    hang_disks(false);
    assert_false(has_row(call));
}

static void on_done(struct replica_proposal *proposal,
                    const struct replica_proposal_result *result) {
    (void)proposal;
    (void)result;
}

TEST(test_pass_no_untracked_entry) {
    static struct replica_proposal proposal;
    const struct command_mutation removal = {COMMAND_DELETE, .key = KEY("a")};
    struct buf entry;
    buf_init(&entry, COMMAND_PAYLOAD_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&entry);
    command_commit_encode(&w, &(struct command_commit){.txn = world_txn_id(100),
                                                       .mutations = &removal,
                                                       .mutation_count = 1});
    hang_disks(true);
    put(KEY("b"));
    proposal =
        (struct replica_proposal){buf_slice(&entry), .shard_epoch = WORLD_EPOCH, .done = on_done};
    assert_int_equal(replica_propose(replica_table_find(leader->table, WORLD_LEFT), &proposal),
                     STATUS_OK);
    buf_deinit(&entry);
    put(KEY("c"));
    const struct world_call *call = read_now(KEY("a"));
    hang_disks(false);
    assert_false(has_row(call));
}

// Claimants are older than all prepares.
static void claim(uint64_t id, enum command_claim_kind kind) {
    const struct command_claim request = {.kind = kind,
                                          .txn = world_txn_id(id),
                                          .begin = {calls[0].certificate.timestamp.v + id},
                                          .lease_ms = kind == COMMAND_CLAIM_TAKE ? DEADLINE_MS : 0,
                                          .key = KEY("a")};
    world_claim(leader, next_call(), &request, DEADLINE_MS);
    run();
}

static struct world_part update_of(uint64_t id) {
    struct world_part part = part_of(id, KEY("a"));
    part.updates = true;
    part.snapshot = now();
    return part;
}

TEST(test_stale_prepare_leaves_the_line_of_claimants) {
    claim(100, COMMAND_CLAIM_TAKE);
    claim(101, COMMAND_CLAIM_TAKE);
    claim(102, COMMAND_CLAIM_TAKE);
    const struct world_call *call = prepare(update_of(200));
    claim(100, COMMAND_CLAIM_RELEASE);
    assert_int_equal(call->ended, 0);
    struct world_call *write = next_call();
    world_put(leader, write, 101, KEY("a"), SLICE_LITERAL("z"));
    run();
    claim(101, COMMAND_CLAIM_RELEASE);
    assert_int_equal(call->ended, 1);
    assert_int_equal(mark_count("participant.stale_prepare"), 1);
    const struct command_txn_answer answer = world_answer(call);
    assert_int_equal(answer.state, COMMAND_TXN_ABORTED);
    assert_int_equal(answer.reason, COMMAND_REASON_READ);
    assert_true(slice_equal(answer.key, KEY("a")));
    assert_int_equal(answer.timestamp.v, write->certificate.timestamp.v);
}

TEST(test_stale_prepare_of_a_committed_id_goes_to_the_log) {
    const struct world_part part = update_of(200);
    world_put(leader, next_call(), part.id, KEY("a"), SLICE_LITERAL("z"));
    run();
    claim(100, COMMAND_CLAIM_TAKE);
    const struct world_call *call = prepare(part);
    claim(100, COMMAND_CLAIM_RELEASE);
    assert_int_equal(world_answer(call).reason, COMMAND_REASON_OTHER_REQUEST);
}

static struct world_call *commit_update(uint64_t id, struct hlc_ts snapshot) {
    const struct command_span read = {KEY("a"), SLICE_EMPTY};
    const struct command_mutation write = {COMMAND_PUT, KEY("a"), .value = SLICE_LITERAL("y")};
    struct world_call *call = next_call();
    world_commit(leader, call, id, DEADLINE_MS,
                 &(struct command_commit){.snapshot = snapshot,
                                          .reads = &read,
                                          .read_count = 1,
                                          .mutations = &write,
                                          .mutation_count = 1});
    run();
    return call;
}

TEST(test_stale_commit_does_not_hold_up_the_next_claimant) {
    claim(100, COMMAND_CLAIM_TAKE);
    const struct world_call *loser = commit_update(200, now());
    const struct world_call *winner = commit_update(100, now());
    assert_int_equal(loser->ended, 0);
    hang_disks(true);
    claim(100, COMMAND_CLAIM_RELEASE);
    const bool has_read = read_now(KEY("a"))->ended == 1;
    hang_disks(false);
    assert_true(has_read);
    assert_int_equal(mark_count("participant.stale_commit"), 1);
    assert_int_equal(loser->status, STATUS_ABORTED_RETRY);
    struct codec_reader r;
    struct command_txn_answer answer;
    codec_reader_init(&r, buf_slice(&loser->result));
    assert_int_equal(command_txn_answer_decode(&r, &answer), STATUS_OK);
    assert_int_equal(answer.reason, COMMAND_REASON_READ);
    assert_true(slice_equal(answer.key, KEY("a")));
    assert_int_equal(answer.timestamp.v, winner->certificate.timestamp.v);
}

TEST(test_commit_that_has_waited_for_an_unused_claim_succeeds) {
    claim(100, COMMAND_CLAIM_TAKE);
    const struct world_call *call = commit_update(200, now());
    claim(100, COMMAND_CLAIM_RELEASE);
    assert_int_equal(call->ended, 1);
    assert_int_equal(call->status, STATUS_OK);
}

TEST(test_stale_commit_of_a_committed_id_gets_its_outcome) {
    const struct hlc_ts snapshot = now();
    const struct world_call *first = commit_update(200, snapshot);
    claim(100, COMMAND_CLAIM_TAKE);
    const struct world_call *retry = commit_update(200, snapshot);
    claim(100, COMMAND_CLAIM_RELEASE);
    assert_int_equal(retry->status, STATUS_OK);
    assert_int_equal(retry->certificate.timestamp.v, first->certificate.timestamp.v);
}

TEST(test_stale_commit_follows_a_later_attempt_in_flight) {
    claim(100, COMMAND_CLAIM_TAKE);
    const struct world_call *stale = commit_update(200, now());
    (void)commit_update(100, now());
    hang_disks(true);
    world_put(leader, next_call(), 200, KEY("b"), SLICE_LITERAL("z"));
    run();
    claim(100, COMMAND_CLAIM_RELEASE);
    const uint32_t ended = stale->ended;
    hang_disks(false);
    assert_int_equal(ended, 0);
    assert_int_equal(stale->status, STATUS_INVALID_ARGUMENT);
}
