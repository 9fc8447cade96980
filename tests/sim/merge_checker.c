// SPDX-License-Identifier: Apache-2.0
// Merges commute, so a state of the key is a set of committed operations: one bit for each.
#include "tests/sim/merge_checker.h"

#include <stddef.h>

static __int128_t sum_of(const struct merge_history *self, uint32_t state) {
    __int128_t sum = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        if ((state >> i & 1) != 0) { sum += self->ops[i].amount; }
    }
    return sum;
}

static enum merge_answer answer_in(const struct merge_history *self, uint32_t state,
                                   const struct merge_op *op) {
    for (uint32_t i = 0; i < self->count; i++) {
        if ((state >> i & 1) != 0 && self->ops[i].is_set != op->is_set) {
            return MERGE_DOES_NOT_FIT;
        }
    }
    const __int128_t sum = sum_of(self, state) + op->amount;
    if (sum < INT64_MIN || sum > INT64_MAX) { return MERGE_DOES_NOT_FIT; }
    return sum < op->min || sum > op->max ? MERGE_OUT_OF_BOUNDS : MERGE_OK;
}

static bool holds_at_its_timestamp(const struct merge_history *self, const struct merge_op *op) {
    uint32_t earlier = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        const struct merge_op *other = &self->ops[i];
        if (other != op && other->commit_ts != 0 && other->commit_ts <= op->commit_ts) {
            earlier |= 1U << i;
        }
    }
    return answer_in(self, earlier, op) == MERGE_OK;
}

// The state must have every commit acknowledged before the call, and may have the concurrent ones.
static bool is_justified(const struct merge_history *self, const struct merge_op *refused) {
    uint32_t required = 0;
    uint32_t allowed = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        const struct merge_op *op = &self->ops[i];
        if (op->commit_ts == 0 || op->begin_ns > refused->end_ns) { continue; }
        allowed |= 1U << i;
        if (op->answer == MERGE_OK && op->end_ns < refused->begin_ns) { required |= 1U << i; }
    }
    for (uint32_t state = required; state <= allowed; state++) {
        if ((state & required) == required && (state & ~allowed) == 0 &&
            answer_in(self, state, refused) == refused->answer) {
            return true;
        }
    }
    return false;
}

static const char *check_op(const struct merge_history *self, const struct merge_op *op) {
    const bool refused = op->answer == MERGE_OUT_OF_BOUNDS || op->answer == MERGE_DOES_NOT_FIT;
    if (op->commit_ts != 0) {
        if (refused) { return "a refused merge committed"; }
        return holds_at_its_timestamp(self, op) ? NULL : "a merge committed that had to fail";
    }
    if (op->answer == MERGE_OK) { return "an acknowledged merge did not commit"; }
    return refused && !is_justified(self, op) ? "no committed state justifies a refusal" : NULL;
}

const char *merge_history_check(const struct merge_history *self) {
    uint32_t committed = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        const char *violation = check_op(self, &self->ops[i]);
        if (violation != NULL) { return violation; }
        if (self->ops[i].commit_ts != 0) { committed |= 1U << i; }
    }
    return sum_of(self, committed) == self->final ? NULL : "the value is not the sum of its merges";
}
