// SPDX-License-Identifier: Apache-2.0
// The encoding of completed commits, and of the cutoff.
#include "txn/command/command_completion.h"

#include "dataplane/base/mem.h"
#include "tests/lib/test.h"
#include "txn/command/command_context.h"
#include "txn/command/command_fence.h"
#include "txn/command/command_id.h"

#include <string.h>

#define KEY(text) SLICE_LITERAL("\0\0\0\1" text)

static struct buf request;
static struct buf completed;
static struct command_condition exists;
static struct command_condition absent;
static struct command_mutation writes[2];
static struct command_commit sent;

static void encode_request(void) {
    struct command_stamp stamp;
    command_stamp_init(&stamp, SLICE_LITERAL("ann"), SLICE_LITERAL("note"));
    struct codec_writer w = codec_rewrite(&request);
    command_stamp_encode(&w, &stamp);
    command_registration_encode(&w, &(struct command_registration){7, KEY("12345678")});
    command_commit_encode(&w, &sent);
}

static int setup(void **state) {
    (void)state;
    buf_init(&request, COMMAND_PAYLOAD_SIZE_MAX);
    buf_init(&completed, COMMAND_PAYLOAD_SIZE_MAX);
    exists = (struct command_condition){COMMAND_EXISTS, .key = KEY("c")};
    absent = (struct command_condition){COMMAND_ABSENT, .key = KEY("u")};
    writes[0] = (struct command_mutation){COMMAND_PUT, KEY("d"), .value = SLICE_LITERAL("{}")};
    writes[1] = (struct command_mutation){COMMAND_PUT, KEY("u"), .value = SLICE_LITERAL("d")};
    sent = (struct command_commit){{{9}},
                                   .condition_count = 1,
                                   .conditions = &exists,
                                   .mutation_count = 1,
                                   .mutations = writes};
    encode_request();
    return 0;
}

static int teardown(void **state) {
    (void)state;
    buf_deinit(&request);
    buf_deinit(&completed);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static struct slice complete(struct command_attempt attempt) {
    struct codec_writer w = codec_rewrite(&completed);
    assert_int_equal(command_complete(&w, buf_slice(&request), &attempt, NULL), STATUS_OK);
    assert_int_equal(command_commit_verify(buf_slice(&completed)), STATUS_OK);
    return buf_slice(&completed);
}

static struct command_condition last_condition(struct slice commit) {
    struct command_commit_reader reader;
    struct command_condition condition = {0};
    assert_int_equal(command_commit_open(&reader, commit), STATUS_OK);
    while (reader.conditions_left > 0) {
        assert_int_equal(command_commit_next_condition(&reader, &condition), STATUS_OK);
    }
    return condition;
}

TEST(test_an_attempt_keeps_the_identity_of_its_request) {
    struct command_commit commit = sent;
    commit.txn = (struct txn_id){{0}};
    commit.mutation_count = 2;
    const struct slice attempt =
        complete((struct command_attempt){&commit, &absent, 1, .schema_at = {50}});
    const struct command_completion completion = command_completion_of(attempt);
    assert_true(completion.has_hashes && !completion.moves_home);
    assert_int_equal(completion.request_hash, command_commit_name(buf_slice(&request)));
    assert_int_equal(completion.schema_at.v, 50);
    assert_int_equal(completion.assumption_count, 1);
    assert_true(slice_equal(command_stamp_of(attempt), command_stamp_of(buf_slice(&request))));
    assert_int_equal(command_registration_of(attempt).user, 7);
    assert_true(txn_id_equal(command_commit_mutations(attempt).txn, sent.txn));
    assert_int_equal(command_commit_mutations(attempt).mutation_count, 2);
    assert_int_equal(last_condition(attempt).kind, COMMAND_ABSENT);
}

TEST(test_a_snapshot_alone_leaves_the_request_as_it_is) {
    const struct slice attempt = complete((struct command_attempt){.schema_at = {50}});
    assert_true(command_has_completion(attempt));
    assert_false(command_completion_of(attempt).has_hashes);
    assert_true(
        slice_equal(command_commit_bare(attempt), command_commit_bare(buf_slice(&request))));
    assert_true(slice_equal(complete((struct command_attempt){0}), buf_slice(&request)));
}

TEST(test_assumptions_can_be_added_to_the_encoded_request) {
    const uint64_t expected = command_commit_name(
        complete((struct command_attempt){&sent, &absent, .assumption_count = 1}));
    const struct slice attempt =
        complete((struct command_attempt){NULL, &absent, .assumption_count = 1});
    assert_int_equal(command_commit_name(attempt), expected);
    assert_true(command_completion_of(attempt).has_hashes);
}

TEST(test_an_attempt_without_the_first_key_names_it_as_its_home) {
    const struct command_commit commit = {.mutation_count = 1, .mutations = &writes[1]};
    const struct slice attempt = complete((struct command_attempt){.commit = &commit});
    assert_true(command_completion_of(attempt).moves_home);
    assert_true(slice_equal(last_condition(attempt).key, KEY("d")));
    assert_true(command_completion_of(complete((struct command_attempt){
                                          .commit = &(struct command_commit){.mutation_count = 0}}))
                    .moves_home);
}

TEST(test_a_schema_change_assumes_that_it_commits_below_its_cutoff) {
    const struct slice attempt = complete((struct command_attempt){.commit_before = {70}});
    assert_int_equal(command_completion_of(attempt).assumption_count, 1);
    assert_int_equal(last_condition(attempt).kind, COMMAND_COMMIT_BEFORE);
    assert_int_equal(last_condition(attempt).ts.v, 70);
}

TEST(test_a_request_that_deletes_a_whole_keyspace_can_be_rejected) {
    writes[0] = (struct command_mutation){COMMAND_DELETE_RANGE, KEY(""),
                                          .value = SLICE_LITERAL("\0\0\0\2")};
    encode_request();
    struct codec_writer w = codec_rewrite(&completed);
    command_reject(&w, buf_slice(&request), COMMAND_REJECTION_CODE | 5);
    assert_int_equal(command_commit_verify(buf_slice(&completed)), STATUS_OK);
    assert_int_equal(command_completion_of(buf_slice(&completed)).rejection,
                     COMMAND_REJECTION_CODE | 5);
}

TEST(test_assumptions_count_toward_the_limit_of_operations) {
    struct command_condition *many = mem_alloc_array(COMMAND_OPS_MAX, sizeof(*many));
    for (uint32_t i = 0; i < COMMAND_OPS_MAX; i++) {
        many[i] = absent;
    }
    struct command_attempt attempt = {NULL, many, .assumption_count = COMMAND_OPS_MAX - 2};
    (void)complete(attempt);
    attempt.commit_before.v = 70;
    struct err err = {0};
    struct codec_writer w = codec_rewrite(&completed);
    assert_int_equal(command_complete(&w, buf_slice(&request), &attempt, &err),
                     STATUS_INVALID_ARGUMENT);
    assert_non_null(strstr(err.message, "10001 operations"));
    mem_free(many);
}

TEST(test_a_damaged_completion_is_corrupt) {
    const struct slice attempt =
        complete((struct command_attempt){NULL, &absent, 1, .schema_at = {50}});
    for (size_t size = 0; size < attempt.size; size++) {
        assert_int_equal(command_commit_verify(slice_make(attempt.data, size)), STATUS_CORRUPT);
    }
    const struct command_completion invalid[] = {{.assumption_count = 2},
                                                 {.moves_home = true},
                                                 {.rejects = true, .rejection = COMMAND_OPS_MAX}};
    for (size_t i = 0; i < sizeof(invalid) / sizeof(invalid[0]); i++) {
        struct codec_writer w = codec_rewrite(&completed);
        command_completion_encode(&w, &invalid[i]);
        command_commit_encode(&w, &sent);
        assert_int_equal(command_commit_verify(buf_slice(&completed)), STATUS_CORRUPT);
    }
}

TEST(test_a_fence_without_a_cutoff_has_no_bytes_for_it) {
    struct command_fence fence = {.topics_version = 3, .gap_count = 1, .gaps = {{{4}, {5}}}};
    struct codec_writer w = codec_rewrite(&completed);
    command_fence_encode(&w, &fence);
    const size_t size = completed.size;
    assert_int_equal(completed.data[size - 2 * sizeof(uint64_t) - 1], 1);
    fence.cutoff.v = 70;
    w = codec_rewrite(&completed);
    command_fence_encode(&w, &fence);
    assert_int_equal(completed.size, size + sizeof(uint64_t));
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&completed));
    command_fence_decode(&r, &fence);
    assert_int_equal(codec_finish(&r), STATUS_OK);
    assert_int_equal(fence.cutoff.v, 70);
    assert_int_equal(fence.gap_count, 1);
    assert_int_equal(fence.gaps[0].before.v, 5);
}
