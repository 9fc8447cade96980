// SPDX-License-Identifier: Apache-2.0
// Merges commute, so a state of the key is a set of committed operations: one bit for each.
#include "tests/sim/merge_checker.h"

#include <stddef.h>

// The operations from the creation of the key until its expiry.
struct window {
    uint32_t ops;
    bool expires;
};

// In timestamp order. An empty window follows the last one that expires.
struct windows {
    struct window items[MERGE_HISTORY_OPS_MAX + 1];
    uint32_t count;
};

static uint32_t committed_in(const struct merge_history *self, uint64_t start, uint64_t end) {
    uint32_t ops = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        if (self->ops[i].commit_ts >= start && self->ops[i].commit_ts < end) { ops |= 1U << i; }
    }
    return ops;
}

static struct windows windows_of(const struct merge_history *self) {
    struct windows windows = {0};
    for (uint64_t start = 1; start != UINT64_MAX;) {
        struct merge_op creator = {.commit_ts = UINT64_MAX};
        for (const struct merge_op *op = self->ops; op < self->ops + self->count; op++) {
            if (op->commit_ts >= start && op->commit_ts < creator.commit_ts) { creator = *op; }
        }
        const uint64_t end = creator.ttl != 0 ? creator.commit_ts + creator.ttl : UINT64_MAX;
        windows.items[windows.count++] =
            (struct window){committed_in(self, start, end), creator.ttl != 0};
        start = end;
    }
    return windows;
}

static __int128_t sum_of(const struct merge_history *self, uint32_t state) {
    __int128_t sum = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        if ((state >> i & 1) != 0) { sum += self->ops[i].amount; }
    }
    return sum;
}

static enum merge_answer answer_in(const struct merge_history *self, uint32_t state, bool expires,
                                   const struct merge_op *op) {
    if (state != 0 && !expires && op->ttl != 0) { return MERGE_DOES_NOT_FIT; }
    for (uint32_t i = 0; i < self->count; i++) {
        if ((state >> i & 1) != 0 && self->ops[i].is_set != op->is_set) {
            return MERGE_DOES_NOT_FIT;
        }
    }
    const __int128_t sum = sum_of(self, state) + op->amount;
    if (sum < INT64_MIN || sum > INT64_MAX) { return MERGE_DOES_NOT_FIT; }
    return sum < op->min || sum > op->max ? MERGE_OUT_OF_BOUNDS : MERGE_OK;
}

static const char *check_commit(const struct merge_history *self, const struct windows *windows,
                                const struct merge_op *op) {
    const uint32_t own = 1U << (op - self->ops);
    const struct window *window = windows->items;
    while ((window->ops & own) == 0) {
        window++;
    }
    const uint32_t state = committed_in(self, 1, op->commit_ts + 1) & window->ops;
    if (answer_in(self, state & ~own, window->expires, op) != MERGE_OK) {
        return "a merge committed that had to fail";
    }
    const bool wrong = op->returns && op->answer == MERGE_OK && op->value != sum_of(self, state);
    return wrong ? "an increment returned a wrong value" : NULL;
}

// The state must have every commit acknowledged before the call, and may have the concurrent ones.
static bool is_justified(const struct merge_history *self, const struct windows *windows,
                         const struct merge_op *refused) {
    uint32_t required = 0;
    uint32_t allowed = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        const struct merge_op *op = &self->ops[i];
        if (op->commit_ts == 0 || op->begin_ns > refused->end_ns) { continue; }
        allowed |= 1U << i;
        if (op->answer == MERGE_OK && op->end_ns < refused->begin_ns) { required |= 1U << i; }
    }
    for (uint32_t i = windows->count; i-- > 0;) {
        const struct window window = windows->items[i];
        const uint32_t least = required & window.ops;
        const uint32_t most = allowed & window.ops;
        for (uint32_t state = least; state <= most; state++) {
            if ((state & least) == least && (state & ~most) == 0 &&
                answer_in(self, state, window.expires, refused) == refused->answer) {
                return true;
            }
        }
        if (least != 0) { break; }  // earlier windows had expired before the call
    }
    return false;
}

static const char *check_op(const struct merge_history *self, const struct windows *windows,
                            const struct merge_op *op) {
    const bool refused = op->answer == MERGE_OUT_OF_BOUNDS || op->answer == MERGE_DOES_NOT_FIT;
    if (op->commit_ts != 0) {
        if (refused) { return "a refused merge committed"; }
        return check_commit(self, windows, op);
    }
    if (op->answer == MERGE_OK) { return "an acknowledged merge did not commit"; }
    return refused && !is_justified(self, windows, op) ? "no committed state justifies a refusal"
                                                       : NULL;
}

const char *merge_history_check(const struct merge_history *self) {
    const struct windows windows = windows_of(self);
    for (uint32_t i = 0; i < self->count; i++) {
        const char *violation = check_op(self, &windows, &self->ops[i]);
        if (violation != NULL) { return violation; }
    }
    return sum_of(self, windows.items[windows.count - 1].ops) == self->final
               ? NULL
               : "the value is not the sum of its merges";
}
