// SPDX-License-Identifier: Apache-2.0
// The escrow method: the possible values of a key form an interval, and only its ends are checked.
// That may report DEPENDS where no subset of the amounts changes the result, which costs a wait.
// A value that does not decode is DEPENDS too: applying the merge reports the damage.
#include "txn/lock/lock_escrow.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mutant.h"
#include "dataplane/shard/shard.h"

static bool is_set(enum command_merge_type type) {
    return type == COMMAND_MERGE_SET || type == COMMAND_MERGE_GROW_SET;
}

struct lock_escrow_share lock_escrow_share_of(const struct command_merge *merge) {
    ASSERT(command_merge_shares(merge));
    const int64_t size = (int64_t)merge->element.size + CODEC_VARINT_SIZE_MAX;
    return (struct lock_escrow_share){.type = merge->type,
                                      .amount = is_set(merge->type) ? size : merge->amount,
                                      .min = merge->has_min ? merge->min : INT64_MIN,
                                      .max = merge->has_max ? merge->max : INT64_MAX};
}

void lock_escrow_init(struct lock_escrow *self) {
    *self = (struct lock_escrow){.lower_bound = INT64_MIN, .upper_bound = INT64_MAX};
}

void lock_escrow_add(struct lock_escrow *self, const struct lock_escrow_share *share,
                     bool may_follow) {
    const __int128_t down = share->amount < 0 ? share->amount : 0;
    const __int128_t up = share->amount > 0 ? share->amount : 0;
    self->types |= UINT32_C(1) << share->type;
    self->down += down;
    self->up += up;
    if (!may_follow || MUTANT(MERGE_BREAKS_PREPARED)) { return; }
    // A bound applies only to numbers that include the merge's own amount.
    if (share->min - up > self->lower_bound) { self->lower_bound = share->min - up; }
    if (share->max - down < self->upper_bound) { self->upper_bound = share->max - down; }
}

static enum lock_escrow_verdict decide_counter(const struct lock_escrow *self,
                                               const struct command_merge *merge, int64_t number) {
    const struct lock_escrow_share own = lock_escrow_share_of(merge);
    const __int128_t low = self->down + number + own.amount;
    const __int128_t high = self->up + number + own.amount;
    if (high < INT64_MIN || low > INT64_MAX) { return LOCK_ESCROW_FAILS; }
    // An overflow and a violated bound are different answers.
    if (low < INT64_MIN || high > INT64_MAX) { return LOCK_ESCROW_DEPENDS; }
    if (high < own.min || low > own.max) { return LOCK_ESCROW_FAILS; }
    if (low < own.min || high > own.max) { return LOCK_ESCROW_DEPENDS; }
    const bool breaks_another =
        (own.amount < 0 && low < self->lower_bound) || (own.amount > 0 && high > self->upper_bound);
    return breaks_another ? LOCK_ESCROW_DEPENDS : LOCK_ESCROW_SUCCEEDS;
}

static enum lock_escrow_verdict decide_set(const struct lock_escrow *self,
                                           const struct command_merge *merge, struct slice value) {
    const __int128_t size = self->up + value.size + lock_escrow_share_of(merge).amount;
    if (size <= SHARD_VALUE_SIZE_MAX) { return LOCK_ESCROW_SUCCEEDS; }
    // The others only add, so a set that is full stays full, and a member stays a member.
    struct buf merged;
    buf_init(&merged, SHARD_VALUE_SIZE_MAX + 2 * COMMAND_MERGE_ELEMENT_SIZE_MAX);
    const enum status st = command_merge_apply(merge, value, true, &merged);
    const size_t merged_size = merged.size;
    buf_deinit(&merged);
    if (merged_size > SHARD_VALUE_SIZE_MAX) { return LOCK_ESCROW_FAILS; }
    return st == STATUS_OK && merged_size == value.size ? LOCK_ESCROW_SUCCEEDS
                                                        : LOCK_ESCROW_DEPENDS;
}

enum lock_escrow_verdict lock_escrow_decide(const struct lock_escrow *self,
                                            const struct command_merge *merge, struct slice value,
                                            bool exists) {
    ASSERT(command_merge_shares(merge));
    ASSERT_IF(!exists, value.size == 0);
    const uint32_t other_types = self->types & ~(UINT32_C(1) << merge->type);
    if (other_types != 0) { return LOCK_ESCROW_DEPENDS; }
    if (merge->type == COMMAND_MERGE_REGISTER) { return LOCK_ESCROW_SUCCEEDS; }
    if (is_set(merge->type)) { return decide_set(self, merge, value); }
    int64_t number = 0;
    if (command_merge_number(value, exists, &number) != STATUS_OK) { return LOCK_ESCROW_DEPENDS; }
    return decide_counter(self, merge, number);
}
