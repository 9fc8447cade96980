// SPDX-License-Identifier: Apache-2.0
// Each case changes a correct history: a deposit of 100, then a withdrawal of 30.
#include "tests/sim/merge_checker.h"

#include "tests/lib/test.h"

#include <stddef.h>

static const struct merge_history correct = {
    {{100, 0, INT64_MAX, .begin_ns = 10, .end_ns = 20, .commit_ts = 15, .answer = MERGE_OK},
     {-30, 0, INT64_MAX, .begin_ns = 30, .end_ns = 40, .commit_ts = 35, .answer = MERGE_OK}},
    .count = 2,
    .final = 70};

TEST(test_checker_rejects_wrong_commits) {
    assert_null(merge_history_check(&correct));
    struct merge_history wrong[] = {correct, correct, correct, correct, correct};
    wrong[0].final = 100;
    wrong[1].ops[1].commit_ts = 14;
    wrong[2].ops[0].is_set = true;
    wrong[3].ops[1].answer = MERGE_OUT_OF_BOUNDS;
    wrong[4].ops[1].commit_ts = 0;
    wrong[4].final = 100;
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        assert_non_null(merge_history_check(&wrong[i]));
    }
}

TEST(test_checker_accepts_a_refusal_only_during_the_deposit) {
    struct merge_history history = correct;
    history.ops[1].commit_ts = 0;
    history.ops[1].answer = MERGE_OUT_OF_BOUNDS;
    history.final = 100;
    assert_non_null(merge_history_check(&history));
    history.ops[0].end_ns = 31;
    assert_null(merge_history_check(&history));
    history.ops[1].answer = MERGE_DOES_NOT_FIT;
    assert_non_null(merge_history_check(&history));
}

TEST(test_checker_rejects_a_refusal_for_an_aborted_or_later_merge) {
    struct merge_history history = correct;
    history.ops[history.count++] = (struct merge_op){
        -80, 0, INT64_MAX, .begin_ns = 21, .end_ns = 29, .answer = MERGE_OUT_OF_BOUNDS};
    assert_non_null(merge_history_check(&history));
    history.ops[2].end_ns = 31;
    assert_null(merge_history_check(&history));
    history.ops[1].commit_ts = 0;
    history.ops[1].answer = MERGE_UNKNOWN;
    history.final = 100;
    assert_non_null(merge_history_check(&history));
}

TEST(test_checker_follows_expiry_and_returned_values) {
    struct merge_history expiring = correct;
    expiring.ops[0].ttl = 21;
    expiring.ops[1].returns = true;
    expiring.ops[1].value = 70;
    expiring.final = 0;
    assert_null(merge_history_check(&expiring));
    struct merge_history wrong[] = {expiring, expiring, expiring, correct};
    wrong[0].final = 70;
    wrong[1].ops[0].ttl = 20;
    wrong[2].ops[1].value = 100;
    wrong[3].ops[1].ttl = 5;
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        assert_non_null(merge_history_check(&wrong[i]));
    }
}
