// SPDX-License-Identifier: Apache-2.0
// Completed commits and cutoffs on a shard. Both stores of the fixture must agree on every entry.
#include "dataplane/base/cluster_version.h"
#include "tests/lib/test.h"
#include "tests/unit/txn/apply/absorb_fixture.h"
#include "txn/command/command_completion.h"

#define SCHEMA   KEY("\2users\0\2schema\0")
#define DOCUMENT KEY("\2users\0\2doc\0\25\7")

TEST_FIXTURE(setup, teardown);

// --- Requests and attempts ---

static struct command_mutation put(struct slice key) {
    return (struct command_mutation){COMMAND_PUT, key, .value = SLICE_LITERAL("1")};
}

static struct slice encode(uint64_t id, struct command_commit commit) {
    commit.txn = fixture_id(id);
    struct codec_writer w = codec_rewrite(&lazy.payload);
    command_commit_encode(&w, &commit);
    return buf_slice(&lazy.payload);
}

static struct slice writing(uint64_t id, struct command_mutation mutation) {
    return encode(id, (struct command_commit){.mutation_count = 1, .mutations = &mutation});
}

static struct slice complete(struct slice request, struct command_attempt attempt) {
    struct codec_writer w = codec_rewrite(&eager.payload);
    assert_int_equal(command_complete(&w, request, &attempt, NULL), STATUS_OK);
    return buf_slice(&eager.payload);
}

static struct slice reject(struct slice request, uint32_t code) {
    struct codec_writer w = codec_rewrite(&eager.payload);
    command_reject(&w, request, COMMAND_REJECTION_CODE | code);
    return buf_slice(&eager.payload);
}

// An insert of "a" with one unique entry.
static struct slice insert(uint64_t id, struct slice entry) {
    const struct command_mutation writes[] = {put(KEY("a")), put(entry)};
    const struct command_condition absent[] = {{COMMAND_ABSENT, .key = KEY("a")},
                                               {COMMAND_ABSENT, .key = entry}};
    const struct command_commit commit = {.mutation_count = 2, .mutations = writes};
    return complete(writing(id, writes[0]),
                    (struct command_attempt){&commit, absent, .assumption_count = 2});
}

static struct slice relying(uint64_t id, char letter, struct hlc_ts schema_at) {
    return complete(writing(id, put(letter_key(letter))),
                    (struct command_attempt){.schema_at = schema_at});
}

static struct command_outcome run(struct slice commit) {
    const struct apply_result result = submit('a', commit);
    assert_int_not_equal(result.status, STATUS_INVALID_ARGUMENT);
    assert_int_not_equal(result.status, STATUS_ABORTED_RETRY);
    return fixture_outcome(&result);
}

static struct command_txn_answer answer_of(struct apply_result result, enum status expected) {
    struct codec_reader r;
    struct command_txn_answer answer;
    assert_int_equal(result.status, expected);
    codec_reader_init(&r, result.payload);
    assert_int_equal(command_txn_answer_decode(&r, &answer), STATUS_OK);
    return answer;
}

static struct command_txn_answer prepare_part(uint64_t attempt, struct slice part) {
    const struct slice anchors[] = {KEY("a"), KEY("z")};
    struct codec_writer w = codec_rewrite(&message);
    command_prepare_encode(&w, &(struct command_prepare){.txn = command_commit_mutations(part).txn,
                                                         .attempt = {attempt, 7},
                                                         .begin = lazy.clock,
                                                         .known_everywhere = true,
                                                         .participant_count = 2,
                                                         .participants = anchors,
                                                         .part = part});
    return answer_of(submit('a', buf_slice(&message)), STATUS_OK);
}

TEST(test_a_failed_assumption_leaves_the_id_open) {
    (void)commit(1, OPS(PUT("e", "taken")));
    const struct command_txn_answer answer =
        answer_of(submit('a', insert(2, KEY("e"))), STATUS_ABORTED_RETRY);
    assert_int_equal(answer.reason, COMMAND_REASON_ASSUMPTION);
    assert_int_equal(answer.failed_condition, 1);
    assert_true(slice_equal(answer.key, KEY("e")));
    assert_int_equal(outcome_of('a', 2), STATUS_NOT_FOUND);
    assert_string_equal(fixture_get(&lazy, "a"), "-");
    assert_int_equal(run(insert(2, KEY("f"))).status, STATUS_OK);
}

TEST(test_a_failed_assumption_aborts_only_its_own_prepare) {
    (void)commit(1, OPS(PUT("e", "taken")));
    const struct command_txn_answer answer = prepare_part(1, insert(2, KEY("e")));
    assert_int_equal(answer.state, COMMAND_TXN_ABORTED);
    assert_int_equal(answer.reason, COMMAND_REASON_ASSUMPTION);
    assert_int_equal(answer.failed_condition, 1);
    assert_int_equal(prepare_part(2, insert(2, KEY("f"))).state, COMMAND_TXN_PREPARED);
}

TEST(test_every_attempt_of_a_request_gets_the_first_outcome) {
    const struct hlc_ts first = run(insert(1, KEY("e"))).timestamp;
    assert_int_equal(run(insert(1, KEY("f"))).timestamp.v, first.v);
    assert_string_equal(fixture_get(&lazy, "f"), "-");
    assert_int_equal(run(writing(1, put(KEY("a")))).timestamp.v, first.v);
    assert_int_equal(run(reject(writing(1, put(KEY("a"))), 3)).status, STATUS_OK);
    assert_int_equal(submit('a', reject(writing(1, put(KEY("b"))), 3)).status,
                     STATUS_INVALID_ARGUMENT);
}

TEST(test_a_completed_retry_gets_the_outcome_of_the_plain_request) {
    const struct hlc_ts first = run(writing(1, put(KEY("a")))).timestamp;
    assert_int_equal(run(insert(1, KEY("e"))).timestamp.v, first.v);
    assert_string_equal(fixture_get(&lazy, "e"), "-");
}

TEST(test_a_rejection_is_the_outcome_of_its_request) {
    assert_int_equal(run(reject(writing(1, put(KEY("a"))), 3)).status, STATUS_CONDITION_FAILED);
    send_snapshot('a');
    restart();
    const struct command_outcome outcome = run(insert(1, KEY("e")));
    assert_int_equal(outcome.status, STATUS_CONDITION_FAILED);
    assert_int_equal(outcome.failed_condition, COMMAND_REJECTION_CODE | 3);
    assert_string_equal(fixture_get(&lazy, "a"), "-");
}

TEST(test_failures_keep_their_positions_in_the_request) {
    const struct command_condition absent = {COMMAND_ABSENT, .key = KEY("b")};
    const struct command_attempt attempt = {NULL, &absent, .assumption_count = 1};
    struct slice request =
        fixture_commit(&lazy, fixture_id(1), OPS(ABSENT("c"), PUT("a", "1"), CONSUME("d", 5)));
    struct command_outcome outcome = run(complete(request, attempt));
    assert_int_equal(outcome.status, STATUS_CONDITION_FAILED);
    assert_int_equal(outcome.failed_condition, 2);

    // The client's condition is judged before the assumption.
    (void)commit(2, OPS(PUT("b", "1")));
    request = fixture_commit(&lazy, fixture_id(3), OPS(ABSENT("c"), ABSENT("b"), PUT("a", "1")));
    outcome = run(complete(request, attempt));
    assert_int_equal(outcome.status, STATUS_CONDITION_FAILED);
    assert_int_equal(outcome.failed_condition, 1);
}

// --- Cutoffs ---

static struct hlc_ts cutoff_of(char at) {
    return apply_fence(eager.apply, shard_of(at))->cutoff;
}

static enum status order(char at, struct command_fence_order fence_order) {
    struct codec_writer w = codec_rewrite(&message);
    command_fence_order_encode(&w, &fence_order);
    return submit(at, buf_slice(&message)).status;
}

static enum status raise_cutoff(char at, struct hlc_ts cutoff) {
    return order(at, (struct command_fence_order){COMMAND_FENCE_CUTOFF, .at = cutoff});
}

static struct hlc_ts ahead(void) {
    return hlc_add_us(lazy.clock, COMMAND_CUTOFF_LEAD_US);
}

static struct hlc_ts refusal_of(char at, struct slice commit) {
    const struct command_txn_answer answer = answer_of(submit(at, commit), STATUS_ABORTED_RETRY);
    assert_int_equal(answer.reason, COMMAND_REASON_CUTOFF);
    return answer.timestamp;
}

TEST(test_a_shard_takes_its_first_cutoff_when_a_commit_relies_on_a_schema) {
    (void)run(
        writing(1, (struct command_mutation){COMMAND_DELETE_RANGE, KEY(""), .value = KEY("b")}));
    assert_false(command_fence_is_used(apply_fence(eager.apply, shard_of('a'))));
    const struct hlc_ts cutoff = refusal_of('a', relying(2, 'a', lazy.clock));
    assert_int_equal(cutoff.v, lazy.clock.v);
    restart();
    assert_int_equal(run(relying(2, 'a', cutoff)).status, STATUS_OK);
}

TEST(test_a_cutoff_refuses_older_schemas) {
    assert_int_equal(raise_cutoff('a', HLC_ZERO), STATUS_OK);
    const struct hlc_ts read = lazy.clock;
    const struct hlc_ts committed = run(relying(1, 'a', read)).timestamp;
    const struct hlc_ts cutoff = ahead();
    assert_int_equal(raise_cutoff('a', cutoff), STATUS_OK);
    assert_int_equal(raise_cutoff('a', read), STATUS_OK);  // a late order
    assert_int_equal(refusal_of('a', relying(2, 'a', read)).v, cutoff.v);
    assert_int_equal(prepare_part(1, relying(2, 'a', read)).reason, COMMAND_REASON_CUTOFF);
    assert_int_equal(run(relying(1, 'a', read)).timestamp.v, committed.v);
    assert_int_equal(run(relying(2, 'a', COMMAND_SCHEMA_CHECKED)).status, STATUS_OK);
    assert_int_equal(run(writing(3, put(KEY("a")))).status, STATUS_OK);
    lazy.clock = cutoff;
    assert_int_equal(run(relying(4, 'a', cutoff)).status, STATUS_OK);
}

TEST(test_a_commit_cannot_precede_the_schema_that_it_has_read) {
    assert_int_equal(raise_cutoff('a', HLC_ZERO), STATUS_OK);
    (void)refusal_of('a', relying(1, 'a', ahead()));
}

TEST(test_raising_a_cutoff_waits_for_the_prepares_below_it) {
    assert_int_equal(raise_cutoff('a', HLC_ZERO), STATUS_OK);
    assert_int_equal(prepare_part(1, relying(1, 'a', lazy.clock)).state, COMMAND_TXN_PREPARED);
    assert_int_equal(prepare_part(1, relying(2, 'b', COMMAND_SCHEMA_CHECKED)).state,
                     COMMAND_TXN_PREPARED);
    prepare(3, 1, "cz");
    const struct hlc_ts cutoff = ahead();
    assert_int_equal(raise_cutoff('a', cutoff), STATUS_ABORTED_RETRY);
    restart();
    assert_int_equal(cutoff_of('a').v, cutoff.v);
    assert_int_equal(raise_cutoff('a', cutoff), STATUS_ABORTED_RETRY);
    assert_int_equal(resolve('a', 1, 1, COMMAND_DECIDE_COMMIT), COMMAND_TXN_COMMITTED);
    assert_int_equal(raise_cutoff('a', cutoff), STATUS_OK);
}

TEST(test_a_change_that_misses_its_cutoff_can_try_again) {
    struct command_attempt change = {.schema_at = COMMAND_SCHEMA_CHECKED,
                                     .commit_before = lazy.clock};
    const struct apply_result late = submit('a', complete(writing(1, put(SCHEMA)), change));
    assert_int_equal(answer_of(late, STATUS_ABORTED_RETRY).reason, COMMAND_REASON_ASSUMPTION);
    change.commit_before = ahead();
    assert_int_equal(prepare_part(1, complete(writing(1, put(SCHEMA)), change)).until.v,
                     change.commit_before.v);
}

static int teardown_old_leader(void **state) {
    fixture_version = CLUSTER_VERSION_MAX;
    return teardown(state);
}

TEST_WITH(test_a_cutoff_stops_unguarded_commits_even_if_the_leader_has_missed_the_upgrade, setup,
          teardown_old_leader) {
    fixture_version = CLUSTER_VERSION_COLLECTIONS - 1;
    assert_int_equal(prepare_part(1, writing(1, put(DOCUMENT))).state, COMMAND_TXN_PREPARED);
    assert_int_equal(raise_cutoff('a', HLC_ZERO), STATUS_ABORTED_RETRY);
    (void)resolve('a', 1, 1, COMMAND_DECIDE_COMMIT);
    assert_int_equal(raise_cutoff('a', HLC_ZERO), STATUS_OK);
    (void)refusal_of('a', writing(2, put(DOCUMENT)));
    (void)refusal_of('a', writing(2, put(SCHEMA)));
    (void)refusal_of('a', writing(2, (struct command_mutation){COMMAND_DELETE, .key = SCHEMA}));
    const struct command_attempt change = {.schema_at = COMMAND_SCHEMA_CHECKED};
    assert_int_equal(run(complete(writing(2, put(SCHEMA)), change)).status, STATUS_OK);
}

TEST_WITH(test_no_later_leader_admits_a_copy_of_a_refused_unguarded_commit, setup,
          teardown_old_leader) {
    assert_int_equal(prepare_part(1, writing(1, put(DOCUMENT))).reason, COMMAND_REASON_CUTOFF);
    restart();
    fixture_version = CLUSTER_VERSION_COLLECTIONS - 1;
    (void)refusal_of('a', writing(1, put(DOCUMENT)));
}

TEST(test_a_range_delete_raises_the_cutoff_if_it_may_cover_a_collection) {
    assert_int_equal(raise_cutoff('a', HLC_ZERO), STATUS_OK);
    const struct hlc_ts read = lazy.clock;
    (void)commit(1, OPS(DELETE_RANGE("a", "c")));
    assert_int_equal(cutoff_of('a').v, read.v);
    struct command_mutation range = {COMMAND_DELETE_RANGE, KEY("\2u"), .value = KEY("\2v")};
    const struct hlc_ts deleted = run(writing(2, range)).timestamp;
    restart();
    assert_int_equal(refusal_of('a', relying(3, 'a', read)).v, deleted.v);

    range.key = KEY("");
    assert_int_equal(prepare_part(1, writing(4, range)).state, COMMAND_TXN_PREPARED);
    const struct hlc_ts committed = lazy.clock = ahead();
    (void)resolve('a', 4, 1, COMMAND_DECIDE_COMMIT);
    assert_int_equal(cutoff_of('a').v, committed.v);
}

TEST(test_a_restore_may_write_schemas_and_raises_the_cutoff_when_it_ends) {
    const struct command_restore restore = {2, 1};
    const struct command_mutation schema = put(SCHEMA);
    assert_int_equal(raise_cutoff('a', HLC_ZERO), STATUS_OK);
    const struct hlc_ts read = lazy.clock;
    assert_int_equal(
        order('a', (struct command_fence_order){COMMAND_FENCE_RAISE, .restore = restore}),
        STATUS_OK);
    assert_int_equal(
        order('a', (struct command_fence_order){COMMAND_FENCE_FREEZE, restore, .at = lazy.clock}),
        STATUS_OK);
    const struct hlc_ts reopened = run(encode(1, (struct command_commit){.mutation_count = 1,
                                                                         .mutations = &schema,
                                                                         .restore = restore}))
                                       .timestamp;
    assert_int_equal(outcome_of('a', 1), STATUS_OK);
    assert_int_equal(order('a', (struct command_fence_order){COMMAND_FENCE_LIFT, restore, reopened,
                                                             .decision = COMMAND_FENCE_FINISH}),
                     STATUS_OK);
    assert_int_equal(refusal_of('a', relying(2, 'a', read)).v, reopened.v);
}

TEST(test_a_cutoff_survives_splits_merges_and_snapshots) {
    const struct hlc_ts cutoff = ahead();
    assert_int_equal(raise_cutoff('a', HLC_ZERO), STATUS_OK);
    assert_int_equal(raise_cutoff('m', cutoff), STATUS_OK);
    assert_int_equal(split('p'), STATUS_OK);
    merge('m');
    send_snapshot('a');
    restart();
    assert_int_equal(cutoff_of('a').v, cutoff.v);
    assert_int_equal(cutoff_of('p').v, cutoff.v);
}

TEST(test_a_merge_with_a_shard_without_a_cutoff_raises_it) {
    assert_int_equal(raise_cutoff('a', HLC_ZERO), STATUS_OK);
    merge('z');
    assert_int_equal(cutoff_of('z').v, 0);
    merge('m');
    assert_int_equal(cutoff_of('z').v, lazy.clock.v);
}
