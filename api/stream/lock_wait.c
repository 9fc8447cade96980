// SPDX-License-Identifier: Apache-2.0
// The first waiter in a line reads the key once and then follows its changes, so renewals cause no
// reads. An expiry writes nothing, and is confirmed by a read. The others only look up their ids.
//
// A resent request may find the lock taken by its own earlier attempt, or by a successor. It
// therefore looks up its id before waiting, and again whenever its own owner appears. If the id has
// an outcome, the commit returns that.
//
// A distant waiter may hear of a release and the next owner together. It then commits in vain,
// because the leader gives turns only to gateways that have lost (participant_handoff.c).
#include "api/stream/lock_wait.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"

#include <string.h>

enum { REREAD_NS = 20000000, COMMIT_NS = 2000000000, EXPIRY_MARGIN_US = 1000 };
enum { SLEEP_US_MAX = 1000000 };  // the cluster's clock may jump ahead

// --- Values ---

static const char DIGITS[] = "0123456789abcdef";

void lock_value_init(struct lock_value *self, struct slice owner, struct slice text) {
    ASSERT(owner.size == LOCK_OWNER_SIZE);
    ASSERT(text.size <= LOCK_TEXT_SIZE_MAX);
    for (size_t i = 0; i < owner.size; i++) {
        self->data[2 * i] = (uint8_t)DIGITS[owner.data[i] >> 4];
        self->data[2 * i + 1] = (uint8_t)DIGITS[owner.data[i] & 0xf];
    }
    memcpy(self->data + LOCK_MARK_AT, LOCK_MARK, LOCK_OWNER_DIGITS - LOCK_MARK_AT);
    self->size = LOCK_OWNER_DIGITS;
    if (text.size == 0) { return; }
    self->data[self->size++] = ' ';
    memcpy(self->data + self->size, text.data, text.size);
    self->size += text.size;
}

struct slice lock_value_owner(const struct lock_value *self) {
    return slice_make(self->data, min_u64(self->size, LOCK_OWNER_DIGITS));
}

struct slice lock_value_text(const struct lock_value *self) {
    const size_t offset = min_u64(self->size, LOCK_OWNER_DIGITS + 1);
    return slice_make(self->data + offset, self->size - offset);
}

// --- Events ---

bool lock_wait_on_owner(struct lock_wait *self, struct slice owner) {
    if (self->id != LOCK_ID_UNUSED || !slice_equal(owner, lock_value_owner(&self->mine))) {
        return false;
    }
    self->id = LOCK_ID_UNCHECKED;
    return true;
}

static void learn(struct lock_wait *self, const struct command_row *row, struct hlc_ts at) {
    if (hlc_before(at, self->at)) { return; }
    const bool is_held = row->found && lock_value_has_form(row->value);
    const struct slice owner =
        is_held ? slice_make(row->value.data, LOCK_OWNER_DIGITS) : SLICE_EMPTY;
    if (self->turns == 0 || !slice_equal(owner, lock_value_owner(&self->holder))) {
        self->turns++;
        const bool is_mine = slice_equal(owner, lock_value_owner(&self->mine));
        (void)lock_wait_on_owner(self, owner);
        self->was_passed = self->turns > 1 && is_held && !is_mine;
    }
    self->at = at;
    self->state = is_held ? LOCK_HELD : row->found ? LOCK_FOREIGN : LOCK_FREE;
    self->expires = is_held ? row->expires : HLC_ZERO;
    self->holder.size = is_held ? min_u64(row->value.size, LOCK_VALUE_SIZE_MAX) : 0;
    if (is_held) { memcpy(self->holder.data, row->value.data, self->holder.size); }
}

void lock_wait_on_read(struct lock_wait *self, const struct command_row *row, struct hlc_ts at,
                       uint64_t now_ns) {
    if (self->state == LOCK_UNKNOWN) { self->at = HLC_ZERO; }
    learn(self, row, at);
    self->reread_ns = now_ns + REREAD_NS;
    ASSERT(self->state != LOCK_UNKNOWN);
}

void lock_wait_on_change(struct lock_wait *self, const struct command_row *row) {
    if (self->state != LOCK_UNKNOWN) { learn(self, row, row->version); }
}

void lock_wait_on_gap(struct lock_wait *self) {
    self->state = LOCK_UNKNOWN;
}

void lock_wait_on_id(struct lock_wait *self, bool has_outcome) {
    ASSERT(self->attempt == LOCK_UNTRIED);
    self->id = has_outcome ? LOCK_ID_USED : LOCK_ID_UNUSED;
}

void lock_wait_on_busy(struct lock_wait *self) {
    ASSERT(self->attempt == LOCK_TRYING);
    self->attempt = LOCK_TRIED;
    self->state = LOCK_UNKNOWN;
}

// --- Steps ---

static enum lock_step await_expiry(const struct lock_wait *self, uint64_t now_ns,
                                   struct hlc_ts clock, uint64_t *out_wake_ns) {
    uint64_t wake_ns = UINT64_MAX;
    if (self->expires.v == 0) {
        // Only a change can free it.
    } else if (hlc_before(clock, self->expires)) {
        const uint64_t left_us = hlc_wall_us(self->expires) - hlc_wall_us(clock);
        wake_ns = now_ns + 1000 * min_u64(left_us + EXPIRY_MARGIN_US, SLEEP_US_MAX);
    } else if (now_ns < self->reread_ns) {
        wake_ns = self->reread_ns;
    } else {
        return LOCK_READ;
    }
    *out_wake_ns = self->mine.size > 0 ? min_u64(wake_ns, self->until_ns) : wake_ns;
    return LOCK_SLEEP;
}

enum lock_step lock_wait_next(struct lock_wait *self, uint64_t now_ns, struct hlc_ts clock,
                              uint64_t *out_wake_ns) {
    ASSERT(self->attempt != LOCK_TRYING);
    const bool may_try = self->mine.size > 0 && self->attempt == LOCK_UNTRIED;
    const bool stands_by = may_try && now_ns < self->turn_ns;
    if (stands_by) {
        // Owners that come and go meanwhile have not passed it.
        self->state = LOCK_UNKNOWN;
        self->turns = 0;
        self->was_passed = false;
    }
    if (may_try && (self->state == LOCK_FREE || self->was_passed || self->id == LOCK_ID_USED ||
                    now_ns >= self->until_ns)) {
        self->attempt = LOCK_TRYING;
        return LOCK_COMMIT;
    }
    if (self->state == LOCK_UNKNOWN && !stands_by) { return LOCK_READ; }
    if (may_try && self->id == LOCK_ID_UNCHECKED) { return LOCK_CHECK_ID; }
    if (stands_by) {
        *out_wake_ns = min_u64(self->turn_ns, self->until_ns);
        return LOCK_STAND_BY;
    }
    if (self->state == LOCK_FOREIGN) { return LOCK_REFUSE; }
    if (self->attempt == LOCK_TRIED) { return LOCK_GIVE_UP; }
    return await_expiry(self, now_ns, clock, out_wake_ns);
}

uint64_t lock_wait_until_ns(uint64_t now_ns, uint32_t wait_ms, uint64_t deadline_ns) {
    const uint64_t left_ns = deadline_ns > now_ns ? deadline_ns - now_ns : 0;
    return now_ns + min_u64(wait_ms * UINT64_C(1000000), left_ns - min_u64(left_ns / 2, COMMIT_NS));
}
